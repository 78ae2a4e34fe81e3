"""What a topic is told to keep, it keeps; where it cannot, the commands say so."""

import signal
import subprocess

from classic_client import Client
from classic_consumer import Member
from harness import case, check, same, until
from shards import MOVE_SECONDS, Shards
from shortened_logs import bodies_of

QUICK = ["--broker.log.segment_bytes=1MiB", "--broker.retention.check_interval=100ms", "--broker.retention.time=1s"]
LARGE = bytes(300_000)
SECONDS = 60


def first_offset(server, topic):
    return server.json("topic", "describe", topic)["queueStates"][0]["minOffset"]


def outlive_retention(server):
    """Returns when the server has deleted the segments of all that was sent before."""
    server.ctl("topic", "create", "noise", "--queues", 1)
    end = server.json("topic", "describe", "noise")["queueStates"][0]["nextOffset"]
    Client(server).store("noise", [LARGE] * 8)
    until(lambda: first_offset(server, "noise") > end + 3, SECONDS, "the server's retention passes")


def bodies_in(server, topic, queue=0):
    return [body for _, body in Client(server).read(topic, queue)]


@case("kept: a retention time beyond the server's holds, and describe counts what the limit of size takes", gate=True)
def _(context):
    server = context.server(*QUICK, "--broker.retention.bytes=6MiB")
    server.ctl("topic", "create", "long", "--queues", 1, "--retention-time", "720h")
    server.ctl("send", "long", "precious")
    outlive_retention(server)
    server.stop(signal.SIGKILL)
    outlive_retention(server.start())
    same(bodies_in(server, "long"), [b"precious"], "kept")

    Client(server).store("long", [LARGE] * 30)

    def is_counted():
        gone = first_offset(server, "long")
        told = f"has removed {gone} messages before their time" in server.ctl("topic", "describe", "long")
        return told and server.metric("fulmar_broker_removed_early_total") == gone

    until(is_counted, SECONDS, "the loss is counted")


@case("kept: the latest value of a key outlives added queues, and --compact off does not drop it unasked", gate=True)
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "prices", "--queues", 1, "--compact", "on")
    server.ctl("send", "prices", "1", "--key", "k")
    server.ctl("topic", "update", "prices", "--queues", 2)
    same(Client(server).try_send("prices", b"2", queue=1, properties="KEYS\x01k\x02"), (0, ""), "a send")
    outlive_retention(server)
    until(lambda: not bodies_in(server, "prices"), SECONDS, "the old value goes")

    off = ["topic", "update", "prices", "--compact", "off"]
    check("would lose them at once" in server.ctl(*off, status=4), "it says why")
    server.ctl(*off, "--retention-time", "720h")
    outlive_retention(server)
    same(bodies_in(server, "prices", 1), [b"2"], "the latest value")

    server.ctl("topic", "update", "prices", "--compact", "on", "--retention-time", "0")
    server.ctl(*off, "--force")
    until(lambda: not bodies_in(server, "prices", 1), SECONDS, "it goes when asked")


@case("kept: a compacted topic has one shard, which it neither leaves nor lets drain", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    homes = shards.json("topic", "create", "prices", "--compact", "on")["shards"]
    same(len(homes), 1, "shards of a compacted topic")
    other = "a" if homes == ["b"] else "b"
    shards.ctl("send", "prices", "1", "--key", "k")
    same(bodies_of(shards, "prices", "g", 1), ["1"], "consumed")
    shards.ctl("topic", "create", "spread")
    same([one["shard"] for one in shards.json("topic", "describe", "prices")["shardRetentions"]], homes, "passed on")

    check("compacted topics (prices)" in shards.ctl("shard", "drain", *homes, status=4), "the topic is named")
    for refused in (
        ["update", "prices", "--shards", other],
        ["update", "prices", "--shards", "a,b"],
        ["update", "spread", "--compact", "on"],
        ["create", "both", "--compact", "on", "--shards", "a,b"],
    ):
        check("compacted" in shards.ctl("topic", *refused, status=2), refused)

    same(shards.json("topic", "describe", "spread")["shards"], ["a", "b"], "the refused drain has moved nothing")
    same(bodies_of(shards, "prices", "new", 1), ["1"], "the state")


@case("kept: a drain waits for a topic's long retention, says so, and can be interrupted")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "audit", "--shards", "a", "--retention-time", "720h")
    shards.ctl("send", "audit", "1")
    same(bodies_of(shards, "audit", "g", 1), ["1"], "consumed")
    said = context.dir / "drain.log"
    command = [context.bin / "fulmarctl", "--endpoint", shards.registry.endpoint, "shard", "drain", "a"]

    with open(said, "wb") as output, subprocess.Popen(command, stdout=output, stderr=output) as drain:
        try:
            until(lambda: drain.poll() is not None or "for 720h" in said.read_text(), MOVE_SECONDS, "it says why")
        finally:
            drain.send_signal(signal.SIGINT)

    same(drain.returncode, 130, said.read_text())
    check("audit: it keeps" in shards.ctl("--timeout", "3s", "shard", "drain", "a", status=5), "it still waits")
    shards.ctl("topic", "update", "audit", "--retention-time", "0")
    check("is empty" in shards.ctl("shard", "drain", "a"), "it ends")


@case("kept: a full topic names the group that is behind, and a dropped send says so")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1, "--max-messages", 1)
    server.ctl("send", "t", "first")
    same(bodies_of(server, "t", "real", 1), ["first"], "consumed")
    server.ctl("receive", "t", "--group", "peek")

    refused = server.run_ctl("send", "t", "second").stderr
    check("Group 'peek' is furthest behind" in refused, refused)

    warned = server.run_ctl("topic", "update", "t", "--overflow", "drop-newest", "--keep-unconsumed", "1h").stderr
    check("in spite of --keep-unconsumed" in warned, warned)
    check(server.ctl("send", "t", "third").startswith("dropped "), "it says so")
    same(server.json("send", "t", "fourth")["dropped"], True, "in JSON")
    same(bodies_in(server, "t"), [b"first"], "stored")


@case("kept: a retry waits for as long as its topic would keep the message", gate=True)
def _(context):
    server = context.server(*QUICK)
    for name, setting in (("awaited", "--keep-unconsumed"), ("long", "--retention-time")):
        server.ctl("topic", "create", name, "--queues", 1, setting, "1h")
        server.ctl("send", name, "precious")
        member = Member(server, name, [name])
        same(member.send_back(member.consume(1)[0], delay_level=1), (0, ""), "handing it back")
        member.leave()
    until(
        lambda: server.json("topic", "describe", "%RETRY%long")["queueStates"][0]["nextOffset"], SECONDS, "both are due"
    )

    outlive_retention(server)

    for name in ("awaited", "long"):
        same(Member(server, name, [name]).consume(1)[0].body, b"precious", name)
