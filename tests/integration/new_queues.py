"""A classic BROADCASTING consumer begins each new queue at its end, so it must find the queue before any message."""

import re

from classic_consumer import ROUTE, Member
from classic_producer import Producer
from harness import case, check, free_address, same, until
from shards import MOVE_SECONDS, Shards

NEVER, SOON = "--broker.route_lifetime=1h", "--broker.route_lifetime=200ms"


def read_by_broadcaster(server, shard, topic="t"):
    def version():
        return server.json("topic", "describe", topic)["version"]

    member, before = Member(shard, "caches", [topic], topic, broadcast=True), version()
    same(member.pull(topic, 0).messages, [])
    until(lambda: version() > before, MOVE_SECONDS, "the topic knows of its broadcaster")
    return member


def route_of(server):
    """Each shard's permission, and its queues for reading and for writing."""
    client = Producer(server)
    client.ask(ROUTE, topic="t")
    row = r'"brokerName":"([\w-]+)","perm":(\d),"readQueueNums":(\d+),"topicSysFlag":0,"writeQueueNums":(\d+)'
    return {name: tuple(map(int, numbers)) for name, *numbers in re.findall(row, client.body.decode())}


def send_some(server):
    for number in range(8):
        server.ctl("send", "t", number)


def restart(server, flag):
    server.close()
    server.flags = [*(one for one in server.flags if "route_lifetime" not in one), flag]
    server.start()


def await_opening(server, topic="t"):
    until(lambda: "awaitsReaders" not in server.json("topic", "describe", topic), MOVE_SECONDS, "all queues take sends")


def queues_grow(context, kind):
    server = context.server(NEVER, endpoint=free_address())
    server.ctl("topic", "create", "t", "--type", kind, "--queues", 2)
    member = read_by_broadcaster(server, server)
    same(member.poll(), [])

    done = server.run_ctl("topic", "update", "t", "--queues", 4)

    check(done.returncode == 0 and "take no sends yet" in done.stderr, done)
    same(route_of(server), {"shard-0": (6, 4, 2)})
    send_some(server)
    for queue in range(4):
        Producer(server).store("t", b"chosen", queue)
    member.consume(12)

    restart(server, SOON)
    await_opening(server)
    same(route_of(server), {"shard-0": (6, 4, 4)})
    send_some(server)
    check(all(one["messages"] for one in server.json("topic", "describe", "t")["queueStates"]), "a queue is empty")


@case("new queues: they can be read before they take sends, also after a restart", gate=True)
def _(context):
    queues_grow(context, "normal")


@case("new queues: the same holds for a mixed topic, as classic clients create it")
def _(context):
    queues_grow(context, "mixed")


@case("new queues: a message group that belongs in one is refused until then")
def _(context):
    server = context.server(NEVER)
    server.ctl("topic", "create", "t", "--type", "fifo", "--queues", 1)
    member = read_by_broadcaster(server, server)
    server.ctl("topic", "update", "t", "--queues", 4)

    answers = [Producer(server).offer("t", b"m", __SHARDINGKEY=f"key-{number}") for number in range(16)]

    refused = [one for one in answers if one.code]
    check(refused and all("take no sends yet" in one.remark for one in refused), answers)
    same(len(member.pull("t", 0).messages), len(answers) - len(refused))


@case("new queues: a priority topic keeps its levels until then")
def _(context):
    server = context.server(NEVER)
    server.ctl("topic", "create", "t", "--type", "priority", "--queues", 1)
    member = read_by_broadcaster(server, server)
    server.ctl("topic", "update", "t", "--queues", 5)
    server.ctl("send", "t", "urgent", "--priority", 4)
    same(len(member.pull("t", 0).messages), 1)


@case("new queues: without a broadcaster, they take sends at once")
def _(context):
    server = context.server(NEVER)
    server.ctl("topic", "create", "t", "--queues", 2)
    same(Member(server, "g", ["t"]).poll(), [])
    server.ctl("topic", "update", "t", "--queues", 4)
    same(route_of(server), {"shard-0": (6, 4, 4)})


def shard_joins(context, command, finally_on, *topic_flags):
    shards = Shards(context)
    a, b = shards.add("a", NEVER), shards.add("b", NEVER)
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "a", *topic_flags)
    member = read_by_broadcaster(shards, a)

    shards.ctl(*command)

    until(lambda: route_of(shards.registry) == {"a": (6, 1, 1), "b": (4, 1, 1)}, MOVE_SECONDS, "b can only be read")
    send_some(shards)
    same(len(member.pull("t", 0).messages), 8)

    for name in finally_on:
        restart({"a": a, "b": b}[name], SOON)
    await_opening(shards)

    def writable():
        return [name for name, (permission, *_) in route_of(shards.registry).items() if permission == 6]

    until(lambda: writable() == finally_on, MOVE_SECONDS, "the new routes")
    until(lambda: send_some(shards) or shards.places("t")["b"], MOVE_SECONDS, "b takes sends")


@case("new queues: so can those of a further shard", gate=True)
def _(context):
    shard_joins(context, ["topic", "update", "t", "--shards", "a,b"], ["a", "b"])


@case("new queues: so can those of the shard to which a topic with a dedup window moves")
def _(context):
    shard_joins(context, ["topic", "update", "t", "--shards", "b"], ["b"], "--dedup-window", "1m")


@case("new queues: so can those of the shard that takes over from a drained one")
def _(context):
    shard_joins(context, ["shard", "drain", "a", "--no-wait"], ["b"])


@case("new queues: the old shard takes sends for as long as routes name it")
def _(context):
    shards = Shards(context)
    a, _ = (shards.add(name, "--broker.route_lifetime=2s") for name in "ab")
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "a")
    read_by_broadcaster(shards, a)
    shards.ctl("topic", "update", "t", "--shards", "b")

    until(lambda: Producer(a).store("t", b"m") and route_of(shards.registry)["a"][0] == 4, MOVE_SECONDS, "the move")
    Producer(a).store("t", b"with an old route")


@case("new queues: a registry with direct routes passes sends on to the old shard")
def _(context):
    shards = Shards(context, registry_flags=["--registry.route_mode=direct"])
    a, _ = shards.add("a", NEVER), shards.add("b", NEVER)
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "a")
    member = read_by_broadcaster(shards, a)
    shards.ctl("topic", "update", "t", "--shards", "b")

    Producer(shards.registry).store("t", b"by the detour")
    send_some(shards)

    same(len(member.pull("t", 0).messages), 9)


@case("new queues: the wait counts only while each shard serves")
def _(context):
    shards = Shards(context)
    a, b = shards.add("a", SOON), shards.add("b", NEVER)
    for topic, places in {"t": "a", "wide": "a,b", "beside": "a"}.items():
        shards.ctl("topic", "create", topic, "--queues", 1, "--shards", places)
        read_by_broadcaster(shards, a, topic)
    b.stop()

    shards.ctl("topic", "update", "t", "--shards", "a,b")
    shards.ctl("topic", "update", "wide", "--queues", 2)
    shards.ctl("topic", "update", "beside", "--queues", 2)

    await_opening(shards, "beside")
    same([one["name"] for one in shards.json("topic", "list") if one.get("awaitsReaders")], ["t", "wide"])
    same(route_of(shards.registry)["a"], (6, 1, 1))
    restart(b, NEVER)
    until(lambda: route_of(shards.registry).get("b") == (4, 1, 1), MOVE_SECONDS, "b can only be read")


@case("new queues: a drain says what broadcasters may lose, and does not wait for those of other topics")
def _(context):
    shards = Shards(context, "a", "b")
    for topic in ("t", "other"):
        shards.ctl("topic", "create", topic, "--queues", 1, "--shards", "a")
    shards.ctl("group", "create", "caches")
    member = read_by_broadcaster(shards, shards.brokers["a"])
    send_some(shards)
    shards.ctl("send", "other", "for another group")
    shards.receive("other", "g", 1)
    shards.receive("t", "g", 8)
    member.pull("t", 8)

    drained = shards.registry.run_ctl("shard", "drain", "a", "--no-wait")

    check(drained.returncode == 0 and "have fetched its 8 messages on a" in drained.stderr, drained)
    until(lambda: "a" not in shards.places("other"), MOVE_SECONDS, "the other topic leaves")


@case("new queues: a declared subscription ends a drain's wait for the broadcasters of another shard")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "b")
    shards.ctl("topic", "create", "other", "--queues", 1, "--shards", "a")
    shards.ctl("group", "create", "caches")
    member = read_by_broadcaster(shards, shards.brokers["b"])
    shards.ctl("send", "other", "for another group")
    shards.receive("other", "g", 1)
    shards.ctl("shard", "drain", "a", "--no-wait")
    until(lambda: "never read anything" in shards.ctl("topic", "describe", "other"), MOVE_SECONDS, "the known limit")

    shards.ctl("subscription", "create", "caches", "t")

    until(lambda: "a" not in shards.places("other"), MOVE_SECONDS, "the other topic leaves")
    shards.ctl("subscription", "delete", "caches", "t", "--force")
    send_some(shards)
    same(len(member.pull("t", 0).messages), 8)
