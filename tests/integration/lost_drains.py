"""A drain outlives the data of the offset service."""

import shutil

from harness import case, check, same, until
from released_programs import last_release
from shards import MOVE_SECONDS, Shards


def drain(shards, name):
    check("is empty" in shards.ctl("shard", "drain", name), "the drain ends")
    await_marks(shards, name, is_drained=True)


def await_marks(shards, name, is_drained):
    """Waits until the log of each broker has the mark, in the layout of services/index/FORMAT.md."""
    mark = bytes([0x0A, len(name)]) + name.encode() + (b"\x10\x01" if is_drained else b"") + b"\x18"
    for broker in shards.brokers.values():

        def has_it(broker=broker):
            return any(mark in path.read_bytes() for path in broker.data.glob("broker/log/segments/*.seg"))

        until(has_it, MOVE_SECONDS, "the broker has noted it")


def lose_offset_data(context, shards, backup=None):
    shards.offset.listen = shards.offset.endpoint
    shards.offset.stop()
    shutil.rmtree(shards.offset.data)
    if backup:
        context.fulmar("restore", "--from", backup, "--data", shards.offset.data)


def give_up(shards, *names):
    """The offset service stops waiting for these shards, so their history can part from the others'."""
    for name in names:
        accept = ("shard", "accept-loss", name)
        until(lambda accept=accept: shards.offset.run_ctl(*accept).returncode == 0, MOVE_SECONDS, f"{name} is missed")

    shards.offset.await_recovery()
    until(lambda: shards.registry.run_ctl("group", "list").returncode == 0, MOVE_SECONDS, "the registry reaches it")


def shards_of_new_topics(shards, prefix):
    """From the first moment at which the service takes any."""
    found = set()
    for number, kind in enumerate(("normal", "fifo", "fifo", "normal")):
        create = ("topic", "create", f"{prefix}-{number}", "--type", kind)
        until(lambda create=create: shards.registry.run_ctl(*create).returncode == 0, MOVE_SECONDS, "a new topic")
        found |= set(shards.json(*create)["shards"])
    return found


def restart_brokers(shards):
    for broker in shards.brokers.values():
        broker.stop()
        broker.launch()


@case("lost drains: an empty offset service puts no topic on a drained shard, until the drain is cancelled")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "old")
    drain(shards, "b")
    lose_offset_data(context, shards)
    restart_brokers(shards)
    shards.offset.start()

    same(shards_of_new_topics(shards, "first"), {"a"}, "shards")
    until(shards.brokers["b"]._serving, MOVE_SECONDS, "the drained shard is back")
    same(shards_of_new_topics(shards, "second"), {"a"}, "shards")

    shards.offset.ctl("shard", "drain", "b", "--cancel")
    await_marks(shards, "b", is_drained=False)
    shards.offset.stop()
    shards.offset.start()
    same(shards_of_new_topics(shards, "third"), {"a", "b"}, "shards after the cancellation")


@case("lost drains: an offset service from before a drain puts no topic on the removed shard")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "ordered", "--type", "fifo", "--shards", "b")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    drain(shards, "b")
    shards.brokers["b"].stop()
    shards.brokers["a"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()
    shards.ctl("topic", "create", "early", status=5)
    shards.brokers["a"].start()

    same(shards_of_new_topics(shards, "new"), {"a"}, "shards")
    shards.ctl("send", "ordered", "one", "--message-group", "customer")
    same([one["body"] for one in shards.receive("ordered", "g", 1)], ["one"], "the moved topic stays moved")


@case("lost drains: a topic that a restored offset service still has on the removed shard holds up no new one")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "deleted", "--shards", "b")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    shards.ctl("topic", "delete", "deleted", "--force")
    drain(shards, "b")
    shards.brokers.pop("b").stop()
    lose_offset_data(context, shards, "copy")
    restart_brokers(shards)
    shards.offset.start()

    same(shards_of_new_topics(shards, "new"), {"a"}, "shards")
    shards.ctl("topic", "delete", "deleted", "--force")


@case("lost drains: an offset service from before a cancellation uses the shard again")
def _(context):
    shards = Shards(context, "a", "b")
    drain(shards, "b")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    shards.ctl("shard", "drain", "b", "--cancel")
    await_marks(shards, "b", is_drained=False)
    lose_offset_data(context, shards, "copy")
    restart_brokers(shards)
    shards.offset.start()

    same(shards_of_new_topics(shards, "new"), {"a", "b"}, "shards")


def check_mixed(context, upgrade_first):
    """The processes of one role are upgraded before the drain, and the others afterwards. In the end, all go back."""
    new, old = context.bin, last_release()
    context.bin = old
    shards = Shards(context, "a", "b")
    shards.offset.listen = shards.offset.endpoint
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    programs = {"offset": old, "broker": old, upgrade_first: new}

    def start(role, *servers):
        context.bin = programs[role]
        for server in servers:
            server.start()

    def stop(*servers):
        for server in servers:
            server.stop()

    def check_restore(prefix):
        stop(*shards.brokers.values())
        lose_offset_data(context, shards, "copy")
        start("offset", shards.offset)
        start("broker", *shards.brokers.values())
        same(shards_of_new_topics(shards, prefix), {"a"}, f"shards of the {prefix} cluster")

    stop(shards.offset, *shards.brokers.values())
    start("offset", shards.offset)
    start("broker", *shards.brokers.values())
    same(shards_of_new_topics(shards, "early"), {"a", "b"}, "shards before the drain")
    drain(shards, "b")
    shards.brokers.pop("b").stop()

    check_restore("mixed")
    programs.update(offset=new, broker=new)
    check_restore("upgraded")
    programs.update(offset=old, broker=old)
    check_restore("older")


@case("lost drains: one survives restores while the brokers are newer than the offset service of 0.4.0", older=True)
def _(context):
    check_mixed(context, "broker")


@case("lost drains: one survives restores while the offset service is newer than the brokers of 0.4.0", older=True)
def _(context):
    check_mixed(context, "offset")
