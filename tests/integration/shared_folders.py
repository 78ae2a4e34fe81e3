"""A broker is repaired while the offset service, which shares its data folder, goes on."""

from harness import case, check, free_address, same, until


def start(context):
    """Returns both servers. The group g has one message left."""
    offset = context.server(role="offset", endpoint=free_address())
    registry = context.server(f"--registry.offset_endpoints={offset.endpoint}", role="registry")
    others = [f"--broker.offset_endpoints={offset.endpoint}", f"--broker.registries={registry.endpoint}"]
    broker = context.server(*others, role="broker", data=offset.data, endpoint=free_address())
    until(lambda: broker.run_ctl("topic", "create", "t").returncode == 0, 30, "the topic is created")
    broker.ctl("send", "t", "read")
    broker.receive("t", "g", 1)
    broker.ctl("send", "t", "unread")
    return offset, broker


def check_both_have_everything(offset, broker):
    same(offset.stop(), 0, "the offset service's exit status")
    offset.start()
    broker.start()
    same([message["body"] for message in broker.receive("t", "g", 1)], ["unread"])
    same(sorted(message["body"] for message in broker.receive("t", "new", 2)), ["read", "unread"])


@case("shared folders: index rebuild --log leaves the other server's index alone")
def _(context):
    offset, broker = start(context)
    broker.stop()
    identities = [broker.data / log / "index/IDENTITY" for log in ("offset", "broker")]
    before = [path.read_text() for path in identities]
    rebuild = ["index", "rebuild", "--data", broker.data, *broker.flags]

    said = context.fulmar(*rebuild, status=1)
    check("--log broker" in said, said)
    context.fulmar(*rebuild, "--log", "offset", status=1)
    context.fulmar(*rebuild, "--log", "broker")

    same([path.read_text() in before for path in identities], [True, False], "which index is still the old one")
    check_both_have_everything(offset, broker)


@case("shared folders: restore --log replaces the subfolder that its refusal names")
def _(context):
    offset, broker = start(context)
    context.fulmar("backup", "--data", broker.data, "--to", context.dir / "backup")
    broker.stop()
    restore = ["restore", "--from", context.dir / "backup", "--data", broker.data, "--log", "broker"]

    said = context.fulmar(*restore, status=1)
    check(f"move {broker.data}/broker away" in said, said)
    (broker.data / "broker").rename(context.dir / "old")
    context.fulmar(*restore)

    check_both_have_everything(offset, broker)
