"""Groups with classic members: where they start, resets, locks and lag."""

import json
import select
import time

import classic_consumer as classic
from classic_client import Client
from classic_consumer import Consumer, Member
from classic_port import NO_PERMISSION, SUCCESS
from harness import case, check, same, until
from replicas import Cluster
from shards import Shards

QUICK_RETENTION = "--broker.retention.check_interval=100ms"
JAVA_4_9_8, CONNECTIONS, MQADMIN_RESET = 409, 203, 222
SEARCH_OFFSET, MIN_OFFSET = 29, 31


def topic_with(server, count, *flags, name="t", queues=1):
    server.ctl("topic", "create", name, "--queues", queues, *flags)
    fill(server, count, name)


def fill(server, count, topic="t", queue=0, **more):
    client = Client(server)
    for number in range(count):
        same(client.try_send(topic, b"%d" % number, queue, **more), (SUCCESS, ""), "a send")


def offsets(messages):
    return [message.offset for message in messages]


def rows(server, field, group="g", topic="t"):
    return [row[field] for row in server.json("group", "describe", group)["queueStates"] if row["topic"] == topic]


def await_oldest(server, offset, topic="t", queue=0):
    def oldest():
        return server.json("topic", "describe", topic)["queueStates"][queue]["minOffset"]

    until(lambda: oldest() == offset, 30, f"{topic} begins at {offset}")


def reset(server, to):
    server.ctl("group", "reset-offset", "g", "--topic", "t", "--to", to)


def restart(server):
    server.stop()
    server.start()


def receive(server, *flags, topic="t", wait="1s"):
    done = server.run_ctl("--output", "json", "receive", topic, "--group", "g", "--wait", wait, *flags)
    return [json.loads(line) for line in done.stdout.splitlines()]


@case("classic groups: a member behind an overflow goes on at the oldest message", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0, "--max-messages", 5, "--overflow", "drop-oldest")
    member = Member(server, "g", ["t"])
    member.poll()
    fill(server, 20)
    await_oldest(server, 15)
    same(offsets(member.poll()), [15, 16, 17, 18, 19], "the first pull")


@case("classic groups: running members follow a reset, and their old offsets do not undo it", gate=True)
def _(context):
    for lite in (False, True):
        server = context.server()
        topic_with(server, 16)
        member = Member(server, "g", ["t"], lite=lite)
        member.consume(16)
        reset(server, "earliest")
        member.save("t", 16)
        same(rows(server, "cursor"), [0], "after an old offset")
        same(offsets(member.consume(16)), list(range(16)), "again")

        fill(server, 10)
        same(len(member.pull("t", 16).messages), 10, "fetched")
        member.start_pull("t", 26, wait_ms=20000)
        reset(server, "latest")
        same(member.pulled(26).code, classic.MOVED, "it must drop what it has fetched")
        same(member.pull("t", 26).code, classic.NOTHING_NEW, "at the new place")
        member.save("t", 17)
        same(rows(server, "cursor"), [26], "after an old offset")
        same(offsets(member.pull("t", 3, most=2).messages), [3, 4], "a seek")
        same(member.save("t", 5), (SUCCESS, ""), "an offset after the seek")


@case("classic groups: a member that does not pull is told of a reset, also of one by mqadmin")
def _(context):
    server = context.server()
    topic_with(server, 4, queues=2)
    queue = '{"brokerName":"shard-0","queueId":0,"topic":"t"'
    for language, table in (("JAVA", "{" + queue + "}:1}"), ("CPP", "[" + queue + ',"offset":1}]')):
        member = Member(server, language, ["t"], language=language)
        member.consume(4)
        same(member.ask(MQADMIN_RESET, group=language, topic="t", timestamp=0, queueId=0, offset=1), (SUCCESS, ""))
        (told,) = until(lambda member=member: member.told(classic.RESET), 30, "the request of the server")
        same(told.body.decode(), '{"offsetTable":' + table + "}")
        same(offsets(member.consume(3)), [1, 2, 3])


@case("classic groups: a queue that is added while the group is away counts, and is read from its start", gate=True)
def _(context):
    server = context.server(QUICK_RETENTION)
    topic_with(server, 1, "--retention-messages", 20)
    member = Member(server, "g", ["t"])
    member.consume(1)
    member.leave()
    server.ctl("topic", "update", "t", "--queues", 2)
    fill(server, 24, queue=1)
    await_oldest(server, 4, queue=1)
    same(rows(server, "lag"), [0, 20], "the lag")
    restart(server)
    same(Consumer(server, "g", ["t"]).heartbeat().take("t", 1), 4, "the start")


@case("classic groups: a member that asks for its offset as Java 5.0.0 does gets the start of its group")
def _(context):
    server = context.server()
    server.ctl("group", "create", "g", "--from", "earliest")
    topic_with(server, 8)
    question = {"consumerGroup": "g", "topic": "t", "queueId": 0, "setZeroIfNotFound": "false"}
    same(Consumer(server, "g").ask(classic.QUERY_OFFSET, **question)[0], classic.NOT_FOUND, "a tool")
    member = Consumer(server, "g", ["t"], lite=True, version=413).heartbeat()

    same(member.ask(classic.QUERY_OFFSET, **question), (SUCCESS, ""))

    same(member.fields["offset"], "0")


@case("classic groups: the client chooses the start only if neither group nor topic does", gate=True)
def _(context):
    server = context.server(QUICK_RETENTION)
    server.ctl("group", "create", "told", "--from", "earliest")
    server.ctl("group", "update", "told", "--max-attempts", 5)
    restart(server)
    topic_with(server, 8, "--retention-messages", 5)
    topic_with(server, 3, name="young")
    topic_with(server, 0, "--compact", "on", name="state")
    fill(server, 3, "state", properties="KEYS\1k\2")
    await_oldest(server, 3)
    await_oldest(server, 2, "state")
    server.ctl("group", "create", "untold")
    for group, topic, start in (("told", "t", 3), ("untold", "t", 8), ("new", "young", 0), ("new", "state", 2)):
        consumer = Consumer(server, group, [topic])
        same(consumer.take(topic), start, f"{group} in {topic} before a heartbeat, as with assign()")
        same(consumer.heartbeat().take(topic), start, f"{group} in {topic}")

    consumer = Consumer(server, "untold", ["t"]).heartbeat()
    same(consumer.pull("t", 8, save=-1).code, classic.NOTHING_NEW, "the first pull")
    fill(server, 2)
    same(Consumer(server, "untold", ["t"], "c2").heartbeat().take("t"), 8, "the next member, though nothing was saved")


@case("classic groups: a client's default skips nothing that was sent since the group was created", gate=True)
def _(context):
    server = context.server(QUICK_RETENTION)
    topic_with(server, 8, "--retention-messages", 5)
    await_oldest(server, 3)
    for group in ("push", "lite", "assigned"):
        server.ctl("group", "create", group)
    fill(server, 2)

    same(Consumer(server, "push", ["t"]).heartbeat().take("t"), 8, "a push consumer")
    for consumer in (Consumer(server, "lite", ["t"], lite=True).heartbeat(), Consumer(server, "assigned", lite=True)):
        pulled = consumer.pull("t", consumer.take("t"))
        same((pulled.code, pulled.next), (classic.MOVED, 8), "a pull at the end of the queue")
        same(len(consumer.pull("t", 8).messages), 2, "the next pull")


@case("classic groups: a consumer without a heartbeat learns where a topic begins that has had no message")
def _(context):
    consumer = Consumer(context.server(), "g")
    for code in (SEARCH_OFFSET, classic.MAX_OFFSET, MIN_OFFSET):
        same(consumer.ask(code, topic=f"new-{code}", queueId=0, timestamp=0), (SUCCESS, ""), code)
        same(consumer.fields["offset"], "0", code)


@case("classic groups: clients that take a refusal for a missing offset skip nothing", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 5)
    same(len(receive(server, "--max", 1, wait="20s")), 1, "a receiver is at work")
    for client in ({"version": JAVA_4_9_8}, {"language": "CPP"}):
        same(Consumer(server, "g", ["t"], **client).heartbeat().take("t"), -2, f"{client} asks again")
    same(Consumer(server, "g", ["t"], language="GO").heartbeat().take("t"), None, "Go understands a refusal")

    consumer = Consumer(server, "other", ["t"]).heartbeat()
    consumer.save("t", 2)
    for offset, save in ((5, -1), (-1, -1), (99, None)):
        pulled = consumer.pull("t", offset, save=save)
        same((pulled.code, pulled.next), (classic.MOVED, 2), f"a pull at {offset}")


@case("classic groups: receivers get nothing of a locked queue", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 3)
    member = Consumer(server, "g", ["t"]).heartbeat()
    same(member.lock("t", 0), [0], "the lock")
    member.socket.close()  # its listener may still be at work
    same(receive(server, wait="6s"), [], "while the lock lasts")
    Consumer(server, "g").unlock("t", 0)
    same(len(receive(server, "--max", 3, wait="20s")), 3, "afterwards")


@case("classic groups: a lock that a member takes after it has left is named as the cause of the lag", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 3)
    leaving, staying = (Consumer(server, "g", ["t"], name).heartbeat() for name in ("c1", "c2"))
    leaving.leave()
    same(Consumer(server, "g", ["t"], "c1").lock("t", 0), [0], "its last rebalance")
    same(staying.lock("t", 0), [], "the other member's lock")

    [reading] = [one for one in server.json("group", "why", "g")["figures"]["readings"] if one["topic"] == "t"]

    same(reading["heldBack"], ["QUEUE_CHANGES_HANDS"])


@case("classic groups: members leave queues only to receivers of their own topics", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 1, queues=2)
    topic_with(server, 1, name="other")
    receive(server, "--max", 1, "--ack", topic="other", wait="20s")
    member = Consumer(server, "g", ["t"]).heartbeat()
    same(member.members(), ["c1"], "with a receiver of another topic")
    receive(server, "--max", 1, "--ack", wait="20s")
    until(lambda: len(member.members()) > 1, 20, "the receiver of this topic is listed")


@case("classic groups: broadcast consumers get every lock, and have no lag anywhere", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 3)
    topic_with(server, 3, name="unread")
    for client in ("c1", "c2"):
        Member(server, "g", ["t"], client, broadcast=True, ordered=True, start=classic.FIRST).consume(3, seconds=5)
    server.ctl("group", "create", "TOOLS_CONSUMER")
    until(lambda: rows(server, "lag", topic="unread") == [], 20, "the group is known to have had a member")
    restart(server)
    for group in ("g", "TOOLS_CONSUMER"):
        same(server.json("group", "describe", group)["lag"], 0, group)


@case("classic groups: with --mode broadcast each member gets every message", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 1, queues=2)
    server.ctl("group", "create", "g", "--mode", "broadcast")
    members = [Member(server, "g", ["t"], client, ordered=True) for client in ("one@1", "two@1")]
    same([member.poll() for member in members], [[], []], "what was sent before")
    for queue in (0, 1):
        fill(server, 3, queue=queue)
    for member in members:
        member.consume(6, seconds=5)
    reset(server, "earliest")
    for member in members:
        member.consume(7)


@case("classic groups: the numbers in a heartbeat of the C++ client are understood")
def _(context):
    server = context.server()
    server.ctl("group", "create", "g")
    consumer = Consumer(server, "g", ["t"], language="CPP").heartbeat(messageModel=0, consumeType=1, consumeFromWhere=4)
    same(consumer.ask(CONNECTIONS, consumerGroup="g"), (SUCCESS, ""))
    shown = json.loads(consumer.body)
    same(
        [shown["messageModel"], shown["consumeType"], shown["consumeFromWhere"]],
        ["BROADCASTING", "CONSUME_PASSIVELY", classic.FIRST],
    )


@case("classic groups: two processes with one client id are reported")
def _(context):
    server = context.server()
    topic_with(server, 0)
    server.ctl("group", "create", "g")
    first, second = Member(server, "g", ["t"]), Member(server, "g", ["t"])
    same(server.json("group", "describe", "g")["clients"], ["c1"], "it may have connected anew")
    first.heartbeat()
    check("c1 (duplicate id)" in server.run_ctl("doctor").stdout, "doctor says nothing")
    second.leave()
    same(server.json("group", "describe", "g")["clients"], ["c1"], "the one that stays")
    until(lambda: "duplicate_client_id" in {each["event"] for each in server.events()}, 10, "the warning")


@case("classic groups: tools may read the retries of a group and clone its offsets")
def _(context):
    server = context.server()
    topic_with(server, 1)
    Member(server, "g", ["t"]).consume(1, fails=lambda message: True, delay_level=1)
    same(offsets(Consumer(server, "TOOLS_CONSUMER").pull("%RETRY%g", 0, wait_ms=20000).messages), [0])
    same(Consumer(server, "clone").save("%RETRY%g", 1), (SUCCESS, ""))
    same(Consumer(server, "clone").pull("%RETRY%g", 0).code, NO_PERMISSION, "another group")
    same(rows(server, "cursor", topic="%RETRY%g"), [0], "the group's own place")


@case("classic groups: what members pass over is counted as expired or filtered")
def _(context):
    server = context.server()
    topic_with(server, 3, "--message-ttl", "1ms")
    topic_with(server, 2, name="untagged")
    time.sleep(0.01)
    same(Member(server, "g", {"t": "*", "untagged": "red"}).poll(), [])
    same([server.metric(f"fulmar_broker_{what}_total") for what in ("expired", "filtered")], [3, 2])


@case("classic groups: a group of either kind that has only waited keeps its messages over a restart", gate=True)
def _(context):
    server = context.server(QUICK_RETENTION)
    for name in ("t", "pulled"):
        topic_with(server, 0, "--retention-messages", 1, "--keep-unconsumed", "1h", name=name)
    same(receive(server), [])
    same(Consumer(server, "c", ["pulled"]).heartbeat().take("pulled"), 0)
    restart(server)
    for name in ("t", "pulled"):
        fill(server, 8, name)
    topic_with(server, 8, "--retention-messages", 1, name="witness")
    await_oldest(server, 7, "witness")
    same([rows(server, "lag"), rows(server, "lag", "c", "pulled")], [[8], [8]], "the lags")


@case("classic groups: a running member reads a topic that is created again from its beginning", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 5)
    pulls_first, saves_first = Member(server, "g", ["t"]), Member(server, "h", ["t"])
    for member in (pulls_first, saves_first):
        member.consume(5)

    server.ctl("topic", "delete", "t", "--force")
    topic_with(server, 8)
    saves_first.save("t", 5)

    for member in (pulls_first, saves_first):
        same(offsets(member.consume(8)), list(range(8)), member.group)


@case("classic groups: only a consumer that may seek moves its group with an offset of its own", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 8)
    pushed = Member(server, "g", ["t"], start=classic.FIRST, language="GO")
    same(pushed.take("t"), 0, "where it begins")
    pushed.pull("t", 0, most=3)
    pushed.save("t", 3)

    for offset in (1, 6):
        pushed.save("t", offset)
        same(rows(server, "cursor"), [3], f"after the offset {offset}")
    told = pushed.pull("t", 6, save=6)
    same((told.code, told.next), (classic.MOVED, 3), "it has never got these")

    pulling = Member(server, "h", ["t"], start=classic.FIRST, language="GO", lite=True)
    same(pulling.take("t"), 0, "where it begins")
    same(offsets(pulling.pull("t", 6).messages), [6, 7], "a seek")
    pulling.save("t", 8)
    pulling.save("t", 1)
    same(pulling.take("t"), 1, "after a seek back")


@case("classic groups: a consumer that begins before its heartbeat repeats nothing", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 3)
    for group, start in (("early", "earliest"), ("late", "latest")):
        server.ctl("group", "create", group, "--from", start)
    fill(server, 4)

    for group, first in (("early", 0), ("late", 3)):
        consumer = Consumer(server, group, ["t"])
        same(offsets(consumer.pull("t", consumer.take("t"), most=2).messages), [first, first + 1], group)
        same(offsets(consumer.pull("t", first + 2, most=1, save=first + 2).messages), [first + 2], group)
        same(rows(server, "cursor", group), [first + 2], "the saved offset")


def await_no_members(server, group):
    onlooker = Consumer(server, group)
    until(lambda: onlooker.members() is None, 30, "the server has seen the end")


@case("classic groups: a member that connects again goes on where it was, before and after its heartbeat", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 10)
    for group, goes_on_at in (("answered", 4), ("answer-lost", 2)):
        first = Member(server, group, ["t"], start=classic.FIRST, language="GO")
        same(first.take("t"), 0, "where it begins")
        for offset in (0, 2):
            first.pull("t", offset, most=2)
        first.socket.close()

        again = Consumer(server, group, ["t"], start=classic.FIRST, language="GO")
        await_no_members(server, group)
        same(offsets(again.pull("t", goes_on_at, most=2).messages), [goes_on_at, goes_on_at + 1], group)
        again.heartbeat()
        same(offsets(again.pull("t", goes_on_at + 2, most=1).messages), [goes_on_at + 2], group)
        again.save("t", goes_on_at + 1)
        same(rows(server, "cursor", group), [goes_on_at + 1], "the saved offset")


@case("classic groups: a Go member that forgets its saved offset goes on while its name changes", gate=True)
def _(context):
    """Go forgets the offsets of all other queues when it gives one up, and then pulls as if it had guessed."""
    server = context.server()
    topic_with(server, 10)
    first = Member(server, "g", ["t"], start=classic.FIRST, language="GO")
    first.pull("t", first.take("t"), most=2)
    first.socket.close()
    await_no_members(server, "g")

    again = Consumer(server, "g", ["t"], start=classic.FIRST, language="GO")
    same(offsets(again.pull("t", 2, most=2, save=-1).messages), [2, 3], "before its heartbeat")
    again.heartbeat()
    same(offsets(again.pull("t", 4, most=2, save=-1).messages), [4, 5], "after it")

    told = Consumer(server, "g", ["t"], "guesser").heartbeat().pull("t", 6, save=-1)
    same((told.code, told.next), (classic.MOVED, 0), "another member")


@case("classic groups: Go gets no answer instead of no list of members, for which it gives up its queues", gate=True)
def _(context):
    for server in (context.server(), Cluster(context, brokers=1).registry):
        server.ctl("group", "create", "g")
        until(lambda server=server: Client(server).try_send("t", b"m")[0] == SUCCESS, 30, "the shard serves")
        go = Consumer(server, "g", ["t"], language="GO")
        go.send(classic.LIST_MEMBERS, consumerGroup="g")

        same(Consumer(server, "g").members(), None, "Java is told")
        same(select.select([go.socket], [], [], 1)[0], [], "Go is not")
        same(go.heartbeat().members(), [go.client])


@case("classic groups: a connection without a heartbeat skips nothing that another member has fetched", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 10)
    for group, is_there, offset in (("there", True, 6), ("gone", False, 5)):
        other = Member(server, group, ["t"], start=classic.FIRST, language="GO")
        other.pull("t", other.take("t"), most=6)
        stale = Consumer(server, group, ["t"], "stale", language="GO")
        if not is_there:
            other.socket.close()
            await_no_members(server, group)
        stale.save("t", offset)
        told = stale.pull("t", offset, save=offset)
        same((told.code, told.next), (classic.MOVED, 0), group)
        same(rows(server, "cursor", group), [0], group)


@case("classic groups: another member's look at an empty queue lets no offset from elsewhere count", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    for group in ("announced", "unannounced"):
        server.ctl("group", "create", group, "--from", "earliest")
    Member(server, "announced", ["t"]).poll()
    server.stop()
    server.start()
    Consumer(server, "unannounced", ["t"]).pull("t", 0)
    fill(server, 8)

    for group in ("announced", "unannounced"):
        stale = Consumer(server, group, ["t"], "stale", language="GO")
        stale.save("t", 5)
        told = stale.pull("t", 5, save=5)
        same((told.code, told.next), (classic.MOVED, 0), group)


@case("classic groups: a broadcast client on another host goes on where the last one stopped", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--mode", "broadcast")
    server.ctl("send", "t", "done")
    before = Member(server, "g", ["t"], "pod-1@1")
    same([one.body for one in before.consume(1)], [b"done"], "the first one begins at the group's creation")
    before.save("t", 1)
    before.leave()
    server.ctl("send", "t", "meanwhile")

    same([one.body for one in Member(server, "g", ["t"], "pod-2@1").consume(1)], [b"meanwhile"])


@case("classic groups: the successor of a broadcast client whose machine has died gets what that has left")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--mode", "broadcast")

    def place(member):
        code, _ = member.ask(classic.QUERY_OFFSET, consumerGroup="g", topic="t", queueId=0)
        return member.fields["offset"] if code == SUCCESS else None

    silent = Consumer(server, "g", ["t"], "host@1").heartbeat()
    same(place(silent), "0", "where the first one begins")
    server.ctl("send", "t", "unfinished")

    successor = Consumer(server, "g", ["t"], "other-host@2").heartbeat()

    same(place(successor), "0", "its place")
    same([one.body for one in successor.pull("t", 0).messages], [b"unfinished"], "its messages")


@case("classic groups: a client that names no shards does not take the last running one for the only one")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 1)
    consumer = Consumer(shards.registry, "g", ["t"], language="GO")
    until(lambda: consumer.ask(classic.ROUTE, topic="t")[0] == SUCCESS, 20, "the registry knows its brokers")

    shards.brokers["b"].stop()

    until(
        lambda: consumer.ask(classic.ROUTE, topic="t")[0] == SUCCESS and b'"b"' not in consumer.body, 20, "it is gone"
    )
    check(shards.brokers["a"].endpoint.encode() in consumer.body, "a direct route", consumer.body)
    same(consumer.save("t", 0)[0], classic.NOT_AVAILABLE, "an offset that may be meant for either shard")
