"""fulmar.stream.v1 through a registry."""

import collections
import signal
import time

import streams
from harness import case, check, same, until
from promise_table.stream_wire import NOT_FOUND, OK, UNAVAILABLE, Stream
from replicas import Cluster
from shards import Shards
from streams import MESSAGE_GROUP, Consumer, batch, store


class OrderedPublisher:
    """Sends numbers to one message group, and repeats on a new stream what has no response."""

    def __init__(self, server):
        self.server, self.unanswered, self.sent = server, collections.deque(), []
        self.stream = Stream(server.endpoint, "Publish")

    def send(self, count):
        for _ in range(count):
            self.sent.append(str(len(self.sent)))
            self.unanswered.append(batch(self.sent[-1:], system={MESSAGE_GROUP: "line"}))
            self.stream.send(self.unanswered[-1])

    def flush(self):
        until(self._is_flushed, 60, "all is stored")

    def _is_flushed(self):
        while self.unanswered and self.stream.receive() is not None:
            self.unanswered.popleft()
        if self.unanswered:
            same(self.stream.end.status, UNAVAILABLE, self.stream.end)
            self.stream.drop()
            self.stream = Stream(self.server.endpoint, "Publish")
            self.stream.send(*self.unanswered)
        return not self.unanswered

    def check_order(self):
        consumer, seen = Consumer(self.server, group="auditor", invisible={1: 60}), {}
        while len(seen) < len(self.sent):
            seen |= dict.fromkeys(consumer.take(1))
        same(list(seen), self.sent, "the first copies")


def subscribed(server, **fields):
    consumer = Consumer(server, **fields)
    check(consumer.receive(), consumer.end)
    return consumer


@case("streams: a registry spreads batches over shards, and a consumer gets those of all", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    registry = shards.registry
    streams.check_round_trips(registry)
    shards.ctl("topic", "create", "wide", "--type", "normal", "--shards", "a,b")

    responses = store(registry, *(batch([f"m{n}"], "wide" if n == 1 else "", n) for n in range(1, 21)))

    same([one[1][0] for one in responses], list(range(1, 21)))
    same(shards.places("wide"), {"a": 10, "b": 10})
    same(len(set(Consumer(registry, topic="wide", window=1, max_messages=1).take(20))), 20)
    same({one[2][0] for one in store(registry, *[batch("x", "wide", shard="b")] * 4)}, {b"b"})
    same(len(Consumer(registry, topic="wide", group="other", shard="b").take(1)), 14)
    same(streams.publish(registry, batch("x", "wide", shard="typo"))[1][:2], (NOT_FOUND, 40400))
    same(Consumer(registry, topic="wide", shard="typo").await_end()[:2], (NOT_FOUND, 40400))


@case("streams: a registry passes refusals on")
def _(context):
    streams.check_refusals(Shards(context, "a").registry)


@case("streams: a registry holds slow readers and fast writers back")
def _(context):
    shards = Shards(context, "a")
    streams.check_slow_clients(shards.registry, shards.brokers["a"])


@case("streams: rights hold through a registry")
def _(context):
    acl = streams.acl_flag(context)
    offset = context.server(acl, role="offset").endpoint
    registry = context.server(acl, "--registry.offset_endpoints=" + offset, role="registry")
    context.server(
        acl, "--broker.offset_endpoints=" + offset, "--broker.registries=" + registry.endpoint, role="broker"
    )
    streams.check_rights(context, registry)


@case("streams: order and handles outlive a leader that is killed, frozen or stopped")
def _(context):
    cluster = Cluster(context)
    cluster.leader()
    publisher = OrderedPublisher(cluster.registry)
    for sign in (signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM):
        publisher.send(5)
        publisher.flush()
        consumer = Consumer(cluster.registry, group=sign.name, invisible={1: 600})
        consumer.take(1, settle=False)
        place = cluster.leader()
        old = cluster.brokers[place]

        publisher.send(20)
        old.process.send_signal(sign)
        publisher.send(20)

        same(consumer.await_end().status, UNAVAILABLE, sign.name)
        publisher.flush()
        same(Consumer(cluster.registry, group=sign.name, window=0).settle_and_finish(consumer.handles), [20000])
        old.close()
        old.start()
        until(lambda place=place: cluster.follows(place), 60, "the old leader follows")
    publisher.check_order()


@case("streams: the other shards go on while one is away, and it joins the stream when it is back")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "normal", "--shards", "a,b")
    store(shards.registry, batch(["held", "of b"], shard="b"))
    first = Consumer(shards.registry, window=1, max_messages=1, invisible={1: 600})
    left = {"held", "of b"} - set(first.take(1, settle=False))

    shards.brokers["b"].stop()
    same(first.await_end().status, UNAVAILABLE)
    consumer = subscribed(shards.registry)
    store(shards.registry, *[batch(["of a"])] * 4)
    same(consumer.take(4), ["of a"] * 4)
    same(Consumer(shards.registry, window=0).settle_and_finish(first.handles), [50002])

    shards.brokers["b"].start()
    same(set(consumer.take(1)), left)
    same(set(consumer.settle_and_finish(first.handles)), {20000})
    same(consumer.end.status, OK)


@case("streams: a publisher that names a shard hears whether its batch may be stored")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "normal", "--shards", "a,b")
    publisher = Stream(shards.registry.endpoint, "Publish")
    publisher.send(batch("x", shard="b"))
    check(publisher.receive(), publisher.end)
    consumer = subscribed(shards.registry, shard="a")

    shards.brokers["b"].freeze()
    publisher.send(batch("y", shard="b"), batch("z", shard="a"))
    same(consumer.take(1), ["z"], "both batches are passed on")
    shards.brokers["b"].close()
    same((publisher.finish(), publisher.end[:2]), ([], (UNAVAILABLE, 50402)))

    began = time.monotonic()
    until(lambda: streams.publish(shards.registry, batch("y", shard="b"))[1].code == 50002, 30, "it is not stored")
    check(time.monotonic() - began < 10, "it has waited for a leader")


@case("streams: batches go to the other shards if the registry finds only on connecting that one is away")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "normal", "--shards", "a,b")
    shards.brokers["b"].stop(signal.SIGKILL)

    responses = store(shards.registry, *[batch("x")] * 4)

    same({one[2][0] for one in responses}, {b"a"})


@case("streams: a registry that stops waits only briefly for a settlement at a frozen shard")
def _(context):
    shards = Shards(context, "a")
    store(shards.registry, batch("x"))
    consumer = Consumer(shards.registry)
    consumer.take(1, settle=False)
    shards.brokers["a"].freeze()
    consumer.send({2: {1: consumer.handles[0]}}, {2: {1: b"no handle"}})
    check(consumer.receive()[3], "the registry has answered the second, and so has passed the first on")

    began = time.monotonic()
    shards.registry.process.send_signal(signal.SIGTERM)

    same(consumer.await_end()[:2], (UNAVAILABLE, 50002))
    check(time.monotonic() - began >= 1, "it has not waited")
    same(shards.registry.wait_end(), 0)


@case("streams: a message group stays in order while its topic moves")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "fifo", "--shards", "a")
    publisher = OrderedPublisher(shards.registry)

    def has_moved():
        publisher.send(10)
        publisher.flush()
        return shards.places("t").get("b")

    check(not has_moved())
    shards.ctl("topic", "update", "t", "--shards", "b")
    until(has_moved, 60, "the new shard takes messages")
    publisher.check_order()
