"""Idle groups miss nothing when shards are added, emptied or restored, or the offset service loses its data."""

import shutil
import signal

from classic_client import Client
from harness import case, free_address, same, until
from shortened_logs import bodies_of

SECONDS = 60
NEW = ["new-1", "new-2", "new-3"]


def start(context, *shards):
    offset = context.server(role="offset", endpoint=free_address())
    registry = context.server("--registry.offset_endpoints=" + offset.endpoint, role="registry")
    flags = [
        "--broker.registries=" + registry.endpoint,
        "--broker.offset_endpoints=" + offset.endpoint,
        "--broker.route_lifetime=1s",
        "--broker.log.segment_bytes=1MiB",
        "--broker.retention.check_interval=100ms",
    ]
    return offset, *(
        context.server("--broker.shard=" + name, *flags, role="broker", endpoint=free_address()) for name in shards
    )


def send(broker, topic, bodies):
    for body in bodies:
        until(lambda body=body: Client(broker).try_send(topic, body.encode())[0] == 0, SECONDS, "a send")


def keep_for_group(broker):
    limits = ["--keep-unconsumed", "720h", "--retention-time", "1s"]
    broker.ctl("topic", "create", "t", "--queues", 1, "--shards", "a", *limits)
    broker.run_ctl("receive", "t", "--group", "g", "--wait", "1s")


def outlive_retention(broker, shard):
    broker.ctl("topic", "create", "clock", "--queues", 1, "--shards", shard, "--retention-time", "1s")
    send(broker, "clock", ["tick"])
    until(lambda: not list(Client(broker).read("clock")), SECONDS, "retention passes")


def expect_kept(broker, shard):
    outlive_retention(broker, shard)
    same([body.decode() for _, body in Client(broker).read("t")], NEW, "kept")

    def lag():
        return sum(queue["lag"] for queue in broker.json("group", "describe", "g")["queueStates"])

    until(lambda: lag() == len(NEW), SECONDS, "the lag shows")
    same(bodies_of(broker, "t", "g", len(NEW)), NEW, "received")
    until(lambda: not list(Client(broker).read("t")), SECONDS, "consumed messages go")


def replace_data(context, server, copy=None):
    server.stop()
    shutil.rmtree(server.data)
    if copy:
        context.fulmar("restore", "--from", context.dir / copy, "--data", server.data)
    server.start()


def back_up(context, server, copy):
    context.fulmar("backup", "--data", server.data, "--to", context.dir / copy)


@case("idle groups: --keep-unconsumed holds on a shard that the topic gets later", gate=True)
def _(context):
    _, a, b = start(context, "a", "b")
    keep_for_group(a)

    a.ctl("topic", "update", "t", "--shards", "a,b")
    send(b, "t", NEW)

    expect_kept(b, "b")


@case("idle groups: --keep-unconsumed holds when the only shard that they have asked is drained")
def _(context):
    _, a, b = start(context, "a", "b")
    keep_for_group(a)
    b.stop()

    a.ctl("shard", "drain", "a")
    a.stop()
    send(b.start(), "t", NEW)

    expect_kept(b, "b")


@case("idle groups: --keep-unconsumed holds on a shard that starts empty")
def _(context):
    _, a = start(context, "a")
    keep_for_group(a)

    replace_data(context, a)
    send(a, "t", NEW)

    expect_kept(a, "a")


@case("idle groups: --keep-unconsumed holds when the offset service loses its data while the shard is stopped")
def _(context):
    offset, a = start(context, "a")
    keep_for_group(a)
    send(a, "t", NEW)
    a.ctl("topic", "create", "noise", "--queues", 1, "--retention-time", "1s")
    Client(a).store("noise", [bytes(300_000)] * 8)
    until(lambda: "retention_removes_segments" in a.text(), SECONDS, "the first segment goes")

    a.stop(signal.SIGKILL)
    replace_data(context, offset)
    a.start()
    until(lambda: a.run_ctl("topic", "describe", "t").returncode == 0, SECONDS, "the topics are given back")

    expect_kept(a, "a")


@case("idle groups: a reset outlives a restore of the offset service while the shard is stopped", gate=True)
def _(context):
    offset, a = start(context, "a")
    a.ctl("topic", "create", "t", "--queues", 1)
    send(a, "t", NEW)
    a.ctl("group", "create", "g")
    a.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "latest")
    back_up(context, offset, "copy")
    a.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "earliest")
    send(a, "t", ["last"])

    a.stop()
    replace_data(context, offset, "copy")

    same(bodies_of(a.start(), "t", "g", 1), NEW[:1], "the first message")


@case("idle groups: nothing is skipped when an older, a newer and a third copy are restored in turn", gate=True)
def _(context):
    _, a = start(context, "a")
    a.ctl("topic", "create", "t", "--queues", 1)
    send(a, "t", ["shared"])
    back_up(context, a, "older")
    send(a, "t", NEW)
    back_up(context, a, "newer")
    replace_data(context, a, "older")
    send(a, "t", ["other-1", "other-2"])
    back_up(context, a, "third")
    same(bodies_of(a, "t", "g", 2), ["shared", "other-1"], "of the older copy")

    replace_data(context, a, "newer")
    same(bodies_of(a, "t", "g", 2), NEW[:2], "of the newer copy")
    a.stop()
    same(bodies_of(a.start(), "t", "g", 1), NEW[2:], "after a restart")

    replace_data(context, a, "third")
    same(bodies_of(a, "t", "g", 2), ["other-1", "other-2"], "of the third copy")
