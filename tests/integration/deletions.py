"""Scripts that go on right after a change, while the shard hears of it a second late."""

import contextlib
import runpy
import signal

from harness import ROOT, case, check, free_address, port_of, same, until

SlowLine = runpy.run_path(str(ROOT / "tests" / "interop" / "harness" / "slow_line.py"))["SlowLine"]
LATE_SECONDS = 1


@contextlib.contextmanager
def cluster(context):
    """A registry, a broker, and the line from the offset service to that broker."""
    offset = context.server(role="offset")
    registry = context.server("--registry.offset_endpoints=" + offset.endpoint, role="registry")
    with contextlib.closing(SlowLine(port_of(free_address()), port_of(offset.endpoint), 1 << 30)) as line:
        broker = context.server(
            "--broker.offset_endpoints=" + line.endpoint,
            "--broker.registries=" + registry.endpoint,
            role="broker",
            endpoint=free_address(),
        )
        until(lambda: any(shard["serving"] for shard in registry.cluster()["shards"]), 10, "the shard is known")
        yield registry, broker, line


def bodies(registry, group, count):
    came = registry.json("receive", "t", "--group", group, "--max", count, "--ack", "--wait", "20s")
    return [message["body"] for message in came]


@case("what is sent right after a topic was deleted and made again does not go with the old topic")
def _(context):
    with cluster(context) as (registry, _broker, line):
        registry.ctl("topic", "create", "t", "--queues", 1)
        registry.ctl("send", "t", "old")
        line.hold_up(LATE_SECONDS)
        registry.ctl("topic", "delete", "t", "--force")
        registry.ctl("topic", "create", "t", "--queues", 1)
        registry.ctl("send", "t", "new")
        registry.ctl("topic", "describe", "t")  # the shard has heard everything
        same(bodies(registry, "g", 1), ["new"], "messages")


@case("a group that was deleted a moment ago starts anew")
def _(context):
    with cluster(context) as (registry, _broker, line):
        registry.ctl("topic", "create", "t", "--queues", 1)
        registry.ctl("send", "t", "first")
        same(bodies(registry, "g", 1), ["first"], "before")
        registry.ctl("send", "t", "second")
        line.hold_up(LATE_SECONDS)
        registry.ctl("group", "delete", "g", "--force")
        same(bodies(registry, "g", 2), ["first", "second"], "after")


@case("a deletion that a shard does not confirm succeeds, and warns")
def _(context):
    with cluster(context) as (registry, broker, _line):
        for kind in ("topic", "group"):
            for name in ("one", "two"):
                registry.ctl(kind, "create", name)
            done = registry.run_ctl("--timeout", "50s", kind, "delete", "one", "--force")
            same((done.returncode, done.stderr), (0, ""), "while the shard answers")
        broker.freeze()
        for kind in ("topic", "group"):
            done = registry.run_ctl("--timeout", "50s", kind, "delete", "two", "--force")
            same((done.returncode, done.stdout), (0, f"{kind} two deleted\n"), done.stderr)
            check("a shard has not confirmed the deletion" in done.stderr, done.stderr)
        broker.process.send_signal(signal.SIGCONT)
