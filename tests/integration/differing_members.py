"""Groups whose members have different filters. Rules of time are in services/broker/delivery/group_filters_test.cc."""

import classic_consumer as classic
from classic_client import Client
from classic_consumer import Member
from classic_groups import fill, offsets, rows, topic_with
from classic_port import SUCCESS
from harness import case, check, same, until
from promise_table.stream_wire import RESOURCE_EXHAUSTED
from shards import Shards
from streams import Consumer, batch, store
from streams_of_clusters import subscribed

TAG, MOST_FILTERS = 1, 32


def tags(expression):
    return {1: 1, 2: expression}


def store_tagged(server, *bodies):
    """The first letter of a body is its tag."""
    store(server, *(batch([body], system={TAG: body[0]}) for body in bodies))


@case("filters: classic members lose nothing in a rolling update of their filter", gate=True)
def _(context):
    for sql, old_filter, new_filter in (
        (False, "created", "created || paid"),
        (True, "TAGS = 'created'", "TAGS IN ('created', 'paid')"),
    ):
        server = context.server()
        topic_with(server, 0, queues=4)
        old, new = (
            Member(server, "g", {"t": text}, name, sql=sql) for name, text in (("a", old_filter), ("b", new_filter))
        )
        same(old.poll() + new.poll(), [])
        for queue in range(4):
            fill(server, 5, queue=queue, properties="TAGS\1paid\2")

        new.consume(10)
        same(old.poll(), [])
        same(rows(server, "lag"), [5, 5, 0, 0], "while the old member has two queues")
        until(lambda its=server: "message_waits_for_other_member" in its.text(), 20, "the log says why")
        old.leave()
        new.consume(10)
        same(rows(server, "lag"), [0] * 4)


@case("filters: a lite pull member that takes all tags counts before it has a queue", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    old = Member(server, "g", {"t": "created"}, "a", lite=True)
    new = Member(server, "g", {"t": "*"}, "b", lite=True)
    same(old.poll() + new.poll(), [])
    fill(server, 5, properties="TAGS\1paid\2")

    same(old.poll(), [])
    old.leave()

    new.consume(5)


@case("filters: a classic member that has not announced its tags gets nothing that it would drop", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    old = Member(server, "g", {"t": "a"}, "old")
    new = Member(server, "g", {"t": "a || b"}, "new")
    same(old.take("t"), 0)
    store_tagged(server, "a1", "b1", "a2")

    reconnected = classic.Consumer(server, "g", {"t": "a"}, "old")

    same(offsets(reconnected.pull("t", 0).messages), [0])
    reconnected.save("t", 1)  # or the next member would not know this offset
    same(offsets(new.pull("t", 1).messages), [1, 2])


@case("filters: a classic member and a stream each get their own messages of one queue")
def _(context):
    server = context.server()
    topic_with(server, 0, "--type", "normal")
    member = Member(server, "g", {"t": "a"})
    stream = subscribed(server, filter=tags("b"))
    until(lambda: not member.poll() and ("t", 0) in member.offsets, 30, "its queue")
    store_tagged(server, "a1", "b1", "a2", "b2")

    got = member.consume(1)
    until(lambda: got.extend(member.poll()) or rows(server, "inFlight") != [0], 30, "the stream gets its turn")
    same(stream.take(2), ["b1", "b2"])
    got += member.consume(2 - len(got))

    same([message.body for message in got], [b"a1", b"a2"])


@case("filters: a stream with a full window keeps its filter for longer than one that has ended")
def _(context):
    server = context.server()
    topic_with(server, 0, "--type", "normal")
    busy = subscribed(server, filter=tags("a"), window=1)
    quick = subscribed(server, filter=tags("b"))
    store_tagged(server, "a0")
    same(busy.take(1, settle=False), ["a0"])
    subscribed(server, filter=tags("c")).finish()
    store_tagged(server, "a1", "a2", "c1")

    def has_skipped():
        same([stream.receive(0.5) for stream in (busy, quick)], [None, None])  # reading answers the server's pings
        return server.metric("fulmar_broker_filtered_total")

    until(has_skipped, 300, "the filter of the closed stream ends")

    busy.send({2: {1: busy.handles[0]}})
    same(sorted(busy.take(2)), ["a1", "a2"])
    check("filter_ended" in server.text(), "the log says so")


@case("filters: one filter too many is refused, and the other members miss nothing", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0, "--type", "normal")
    streams = [subscribed(server, filter=tags(f"tag{number}")) for number in range(MOST_FILTERS)]

    end = Consumer(server, filter=tags("another")).await_end()
    store(server, *(batch([str(number)], system={TAG: f"tag{number}"}) for number in range(MOST_FILTERS)))

    same((end.status, end.code), (RESOURCE_EXHAUSTED, 42900), end.text)
    same([stream.take(1) for stream in streams], [[str(number)] for number in range(MOST_FILTERS)])


@case("filters: a shard that a topic gets keeps the messages of members that come later", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    added = shards.brokers["b"]
    shards.ctl("topic", "create", "t", "--type", "normal", "--queues", 1, "--shards", "a")
    shards.ctl("topic", "update", "t", "--shards", "a,b")
    store_tagged(added, "b1", "a1")

    same(Consumer(added, filter=tags("a")).take(1), ["a1"])
    same(Consumer(added, filter=tags("b")).take(1), ["b1"])


@case("filters: a classic tag may hold a single bar, and a wrong filter is logged", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    for tag in ("a|b", "a", "c"):
        same(Client(server).try_send("t", tag.encode(), properties=f"TAGS\1{tag}\2")[0], SUCCESS)

    same([message.body for message in Member(server, "g", {"t": "a|b || c"}).consume(2)], [b"a|b", b"c"])
    same(Member(server, "wrong", {"t": "a >"}, sql=True).poll(), [])
    until(lambda: "filter_refused" in server.text(), 20, "the log says why")
