"""Messages that change hands: between shards, leaders, kinds of members, and topics of one name."""

import signal

from classic_consumer import Consumer, Member
from classic_port import SUCCESS
from classic_producer import COMMIT, END_TRANSACTION, Producer
from classic_sends import ROWS, await_stored, stored
from harness import case, check, same, until
from promise_table.table import PUSH
from promise_table.wire_consumers import Receiver, Wish
from replicas import Cluster
from retries import DEAD, always, fail_all, received, with_messages
from shards import Shards

MESSAGE_ILLEGAL, POP = 13, 200050


def bury(broker, body, key):
    """As an ordered listener does that gives up."""
    properties = f"RETRY_TOPIC\1t\2__SHARDINGKEY\1{key}\2"
    answer = Consumer(broker, "g").ask(310, body.encode(), a="p", b="%RETRY%g", e=0, f=0, i=properties, j=1, l=0)
    same(answer, (SUCCESS, ""), "a dead letter")


@case("handovers: dlq retry keeps the order of a message group whose dead letters are on two shards")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "fifo", "--queues", 1, "--shards", "b")
    for options in ([], ["--rate", 19]):  # large batches, and batches of one
        for number, shard in enumerate("bbaaba"):
            bury(shards.brokers[shard], str(number), "k")
            shards.ctl("topic", "list")  # so that no two die in one millisecond
        check("6 would be retried" in shards.ctl("dlq", "retry", "g", "--dry-run"), "the preview")

        check("6 retried" in shards.ctl("dlq", "retry", "g", *options), "each once")

        same(received(shards, 6), list("012345"))


@case("handovers: group describe lists a client of two shards once")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("group", "create", "g")
    members = [Member(broker, "g") for broker in shards.brokers.values()]
    for member in members:
        until(member.members, 20, "the shard knows its member")

    same(shards.json("group", "describe", "g")["clients"], ["c1"])


@case("handovers: the largest properties reach a classic consumer, also in a retry and a dead letter", gate=True)
def _(context):
    server = with_messages(context, group=["--retry-delays", "1s", "--max-attempts", 2])
    producer, value = Producer(server), "v" * 32700
    producer.store("t", b"k", k=value)
    producer.store("t", b"KEYS", KEYS=value)

    got = Member(server, "g", ["t"]).consume(4, fails=always) + Consumer(server, "other").pull("%DLQ%g", 0).messages

    same([len(one.properties.get(one.body.decode(), "")) for one in got], [len(value)] * 6)
    check(all(sum(len(k) + len(v) + 2 for k, v in one.properties.items()) < 1 << 15 for one in got), "too long")
    same(producer.offer("t", b"x", k=value + "v" * 15).code, MESSAGE_ILLEGAL, "without room for a retry")
    same(producer.ask(POP, consumerGroup="pops", topic="t", maxMsgNums=1, invisibleTime=60000)[0], SUCCESS)
    until(lambda: "classic_property_left_out" in server.text(), 20, "the log says what a pop has no room for")


@case("handovers: compaction keeps what a classic consumer has pulled, until it is done", gate=True)
def _(context):
    server = context.server("--broker.retention.check_interval=200ms")
    server.ctl("topic", "create", "t", "--queues", 1, "--compact", "on")
    producer, member = Producer(server), Member(server, "g", ["t"])
    producer.store("t", b"pulled", KEYS="k")
    (message,) = member.pull("t", member.take("t")).messages
    for body in (b"unread", b"latest"):
        producer.store("t", body, KEYS="k")
    until(lambda: member.save("t", 0) and server.metric("fulmar_broker_compacted_total"), 30, "a message is removed")

    same(member.send_back(message), (SUCCESS, ""), "handing it back")

    member.save("t", 1)
    until(lambda: stored(server, "t") == [b"latest"], 30, "it goes afterwards")


@case("handovers: a new topic gets no retries of a deleted one with its name")
def _(context):
    for is_classic in (False, True):
        server = with_messages(context, b"dead", group=["--retry-delays", "1s"])
        fail_all(server, 1, delay_level=DEAD)
        Producer(server).store("t", b"failed")
        member = Consumer(server, "g")
        same(member.send_back(member.pull("t", 1).messages[0]), (SUCCESS, ""))
        server.ctl("dlq", "retry", "g")
        server.ctl("topic", "delete", "t", "--force")
        server.ctl("topic", "create", "t", "--queues", 1)
        Producer(server).store("t", b"new")
        same(member.pull("t", 2).next, 0, "its offset belongs to the deleted topic")
        same(member.send_back(member.pull("t", member.take("t")).messages[0]), (SUCCESS, ""))
        member.save("t", 1)

        if is_classic:
            same([one.body for one in Member(server, "g", ["t"]).consume(1)], [b"new"])
        else:
            same(received(server, 1), ["new"])
        same(server.json("group", "describe", "g")["lag"], 0, "the lag")


def halves_at(server):
    producer = Producer(server)
    until(lambda: producer.offer("ready", b"x").code == SUCCESS, 30, "the shard takes messages")
    return producer, [producer.half("t", body) for body in ROWS]


@case("handovers: a former leader passes commits on, in their order", gate=True)
def _(context):
    cluster = Cluster(context, routes="direct")
    former = cluster.leader()
    producer, numbers = halves_at(cluster.brokers[former])
    cluster.ctl("shard", "transfer", "shard-0")
    until(lambda: cluster.leader() != former, 30, "another replica leads")

    same(producer.end(numbers[0]), SUCCESS, "a commit that waits for its answer")
    check(producer.end(-1) != SUCCESS, "the leader's refusal")
    for number in numbers[1:]:
        producer.end(number, one_way=True)
    producer.heartbeat().socket.close()

    await_stored(cluster.brokers[cluster.leader()], "t", ROWS)


@case("handovers: commits for shards that do not exist leave room for the others")
def _(context):
    cluster = Cluster(context, brokers=1)
    producer, numbers = halves_at(cluster.registry)
    stray = Producer(cluster.registry, client="stray")
    for number in range(300):
        stray.send(END_TRANSACTION, commitLogOffset=1, commitOrRollback=COMMIT, bname=f"other-{number}")
    stray.heartbeat()
    cluster.brokers[0].stop(signal.SIGKILL)

    for number in numbers:
        producer.end(number, one_way=True)
    check(producer.offer("ready", b"x").code != SUCCESS, "a shard without a broker took a message")
    cluster.brokers[0].start()

    await_stored(cluster.registry, "t", ROWS)


@case("handovers: a classic member that was silent does not repeat what gRPC members have finished")
def _(context):
    server = with_messages(context)
    member = Member(server, "g", ["t"])
    member.poll()
    receiver = Receiver(server, PUSH, Wish("g", "t"))
    try:
        Producer(server).store("t", b"m")
        until(lambda: server.json("group", "describe", "g")["lag"] == 0, 60, "the gRPC member gets the queue")

        pulled = member.pull("t", 0)

        same((pulled.messages, pulled.next), ([], 1))
    finally:
        receiver.stop()
