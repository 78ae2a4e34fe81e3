"""Groups whose members keep running while the leader, the shards of the topic or their own filter change."""

import signal

import classic_consumer as classic
from classic_consumer import Consumer, Member
from classic_groups import JAVA_4_9_8, QUICK_RETENTION, fill, offsets, receive, reset, rows, topic_with
from classic_port import SUCCESS
from grpc_calls import count_received
from harness import case, free_address, same, until
from shards import Shards

NO_SUBSCRIPTION = 24


def crash(server):
    server.stop(signal.SIGKILL)
    server.start()


def sent_to(consumer, offset):
    pulled = consumer.pull("t", offset)
    same(pulled.code, classic.MOVED, f"a pull at {offset}")
    return pulled.next


def announce(consumer, expression, version, kind="TAG"):
    subscription = {"topic": "t", "subString": expression, "expressionType": kind, "subVersion": version}
    return consumer.heartbeat(subscriptionDataSet=[subscription])


def pull_as_of(consumer, version, kind="TAG"):
    place = {"consumerGroup": "g", "topic": "t", "queueId": 0, "queueOffset": 0}
    consumer.send(classic.PULL, **place, maxMsgNums=32, sysFlag=0, subVersion=version, expressionType=kind)
    return consumer.pulled(0)


def await_messages_on(shards, shard, count, *flags):
    def has_them():
        shards.registry.run_ctl("send", "t", "new", *flags)
        return shards.places("t").get(shard, 0) >= count

    until(has_them, 60, f"{count} messages on {shard}")


@case("classic groups: a reset that a member has not followed outlasts the leader", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 6)
    Member(server, "g", ["t"]).consume(6)
    reset(server, "earliest")
    crash(server)

    consumer = Consumer(server, "g", ["t"])
    consumer.save("t", 6)
    same(rows(server, "cursor"), [0], "after an old offset")
    same(sent_to(consumer, 6), 0)
    same(offsets(consumer.pull("t", 0).messages), list(range(6)))
    same(consumer.save("t", 6), (SUCCESS, ""))


@case("classic groups: a new leader knows that members have offsets of a deleted topic", gate=True)
def _(context):
    for crashes_first in (False, True):
        server = context.server()
        topic_with(server, 0)
        server.ctl("group", "create", "each", "--mode", "broadcast")
        members = [Member(server, group, ["t"]) for group in ("g", "each")]
        same([member.poll() for member in members], [[], []])
        fill(server, 5)
        for member in members:
            member.consume(5)
        if crashes_first:
            server.stop()
            server.start()
        server.ctl("topic", "delete", "t", "--force")
        topic_with(server, 8)
        if not crashes_first:
            crash(server)

        same(sent_to(Consumer(server, "g", ["t"]), 5), 0, "before its heartbeat")
        same(Consumer(server, "each", ["t"]).pull("t", 5).messages, [], "broadcast, before its heartbeat")
        same(sent_to(Consumer(server, "each", ["t"]).heartbeat(), 5), 0, "broadcast")


@case("classic groups: locks outlast the leader, and released ones stay free")
def _(context):
    for how in (signal.SIGKILL, signal.SIGTERM):
        server = context.server()
        topic_with(server, 3, queues=2)
        owner = Consumer(server, "g", ["t"]).heartbeat()
        same(owner.lock("t", 1), [1])
        owner.unlock("t", 1)
        same(owner.lock("t", 0), [0])
        server.stop(how)
        server.start()

        same(receive(server), [], "a receiver")
        same(Consumer(server, "g", ["t"], "c2").heartbeat().lock("t", 0, 1), [1], "another member")
        same(Consumer(server, "g", ["t"]).lock("t", 0), [0], "the owner")


@case("classic groups: a pull that is newer than the heartbeat skips nothing", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    fill(server, 3, properties="TAGS\1b\2")
    for language, version in (("JAVA", 7), ("CPP", "7")):
        consumer = announce(Consumer(server, "g", language=language), "a", version)
        same([len(pull_as_of(consumer, each).messages) for each in (0, 7, 8)], [0, 0, 3], language)

    announce(consumer, "TAGS = 'a'", 8, "SQL92")
    same(pull_as_of(consumer, 9, "SQL92").code, NO_SUBSCRIPTION, "clients cannot apply SQL themselves")
    announce(consumer, "TAGS = 'b'", 9, "SQL92")
    same(len(pull_as_of(consumer, 9, "SQL92").messages), 3)


@case("classic groups: a waiting pull skips nothing when the filter changes", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    consumer = announce(Consumer(server, "g"), "a", 1)
    consumer.start_pull("t", 0, wait_ms=5000)
    waiting = consumer.number
    fill(server, 3, properties="TAGS\1b\2")
    announce(consumer, "a || b", 2)
    consumer.number = waiting
    same(offsets(consumer.pull("t", consumer.pulled(0).next).messages), [0, 1, 2])


@case("classic groups: an SQL filter that Go's pull consumer calls a tag skips nothing", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    for size in (1, 7):
        fill(server, 1, properties=f"size\1{size}\2TAGS\1a\2")
    consumer = Consumer(server, "g", language="GO")

    def pull(expression):
        place = {"consumerGroup": "g", "topic": "t", "queueId": 0, "queueOffset": 0}
        consumer.send(classic.PULL, **place, maxMsgNums=32, sysFlag=4, subscription=expression, expressionType="TAG")
        return consumer.pulled(0)

    same(offsets(pull("a || b").messages), [0, 1], "tags need no heartbeat")
    same(pull("size > 5").next, 0, "before the heartbeat")
    announce(consumer, "size > 5", 1, "SQL92")
    same(offsets(pull("size > 5").messages), [1])


@case("classic groups: a registry without a leader makes Java 4 ask for its offset again")
def _(context):
    shards = Shards(context)
    same(Consumer(shards.registry, "g", ["t"], lite=True, version=JAVA_4_9_8).take("t"), -2)


@case("classic groups: a broadcast client gets a fifo topic that moves in order")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "fifo", "--queues", 1, "--shards", "a")
    shards.ctl("group", "create", "g", "--mode", "broadcast")
    old, new = (Consumer(shards.brokers[name], "g", ["t"], "host@1").heartbeat() for name in "ab")
    same(old.take("t"), 0)
    await_messages_on(shards, "a", 2, "--message-group", "k")
    shards.ctl("topic", "update", "t", "--shards", "b")
    same((new.lock("t", 0), new.take("t")), ([0], 0))
    await_messages_on(shards, "b", 1, "--message-group", "k")

    same(new.pull("t", 0, wait_ms=1000).messages, [], "while it lacks older messages")
    old.save("t", shards.places("t")["a"])
    same(offsets(until(lambda: new.pull("t", 0, wait_ms=1000, most=1).messages, 30, "the new messages")), [0])


@case("classic groups: whoever reads a topic begins at the oldest message of a shard that is added to it")
def _(context):
    shards = Shards(context, "a")
    added = context.server(
        "--broker.shard=b",
        "--broker.offset_endpoints=" + shards.offset.endpoint,
        "--broker.registries=" + shards.registry.endpoint,
        QUICK_RETENTION,
        role="broker",
        endpoint=free_address(),
    )
    first = shards.brokers["a"]
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "a", "--retention-messages", 3)
    shards.ctl("group", "create", "g", "--mode", "broadcast")
    for group in ("g", "stopped"):
        same(Consumer(first, group, ["t"], "classic").heartbeat().take("t"), 0)
    same(count_received(first, "grpc"), 0)
    shards.ctl("topic", "update", "t", "--shards", "a,b")
    fill(added, 5)
    until(lambda: shards.places("t").get("b") == 3, 30, "the queue is no longer young")
    until(lambda: rows(added, "lag", "stopped") == [3] and rows(added, "lag") == [3, 3], 20, "they have their places")

    same(count_received(added, "grpc"), 3, "gRPC")
    for group, client, start in (("g", "classic", 2), ("stopped", "classic", 2), ("g", "new", 2), ("new", "new", 5)):
        same(Consumer(added, group, ["t"], client).heartbeat().take("t"), start, f"{client} of {group}")


@case("classic groups: a broadcast client that starts again keeps its backlog on a shard that it reaches later")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 1)
    shards.ctl("group", "create", "g", "--mode", "broadcast")

    def join(shard, client):
        return Consumer(shards.brokers[shard], "g", ["t"], client).heartbeat()

    before = join("b", "host@1")
    same(before.take("t"), 0)
    same(join("a", "early@1").take("t"), 0)
    shards.ctl("topic", "update", "t", "--retention-time", "2h")
    until(lambda: len(rows(shards.brokers["b"], "lag")) == 2, 20, "the topic has arrived")
    fill(shards.brokers["b"], 3)
    before.leave()
    until(lambda: "host@1" not in join("b", "watcher").members(), 20, "the first process is gone")
    for client in ("host@2", "other@1"):
        same(join("a", client).take("t"), 0)
    known = len(rows(shards.brokers["b"], "lag"))
    shards.ctl("topic", "update", "t", "--retention-time", "1h")
    until(lambda: len(rows(shards.brokers["b"], "lag")) > known, 20, "the shard has heard of the readers elsewhere")
    same(join("b", "host@2").take("t"), 0)
