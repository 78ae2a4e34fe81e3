"""fulmar.stream.v1 with real processes. Rules that depend on time are tested in services/broker/stream."""

import gzip
import os
import pathlib
import signal
import time
import uuid

from access import ACL
from documents import run_page
from grpc_calls import signature
from harness import ROOT, SANITIZED, case, check, same, until
from promise_table.grpc_wire import decode, encode
from promise_table.stream_wire import (
    INVALID_ARGUMENT,
    NOT_FOUND,
    OK,
    RESOURCE_EXHAUSTED,
    UNAUTHENTICATED,
    UNAVAILABLE,
    Stream,
)

SECRET = "a-secret-of-the-tests"
ENCODING, TYPE, DELIVERY_TIME, MESSAGE_GROUP = 5, 6, 11, 17  # of SystemProperties
SUBSCRIBE = {
    "topic": 1,
    "group": 2,
    "filter": 3,
    "window": 4,
    "max_messages": 5,
    "max_bytes": 6,
    "invisible": 7,
    "shard": 8,
}


def batch(bodies, topic="t", sequence=0, shard="", system=()):
    messages = b"".join(encode({1: {3: {3: uuid.uuid4().hex, **dict(system)}, 4: body}}) for body in bodies)
    return messages + encode({field: value for field, value in {2: topic, 3: sequence, 4: shard}.items() if value})


def publish(server, *batches, metadata=()):
    """The responses, and the end."""
    stream = Stream(server.endpoint, "Publish", metadata)
    stream.send(*batches)
    return stream.finish(), stream.end


def store(server, *batches, metadata=()):
    responses, end = publish(server, *batches, metadata=metadata)
    same((len(responses), end.status), (len(batches), OK), end.text)
    return responses


class Consumer(Stream):
    def __init__(self, server, metadata=(), transport=(), **fields):
        super().__init__(server.endpoint, "Consume", metadata, **dict(transport))
        self.send({1: {SUBSCRIBE[name]: value for name, value in {"topic": "t", "group": "g", **fields}.items()}})
        self.handles = []

    def take(self, count, settle=True):
        """At least so many bodies."""
        bodies = []
        while len(bodies) < count:
            response = self.receive()
            check(response is not None, f"only {len(bodies)} of {count} came: {self.end}")
            for one in map(decode, response[2]):
                bodies += [decode(message)[4][0].decode() for message in one[3]]
                self.handles.append(one[1][0])
                if settle:
                    self.send({2: {1: one[1][0]}})
        return bodies

    def settle_and_finish(self, handles):
        """The codes of the answers."""
        self.send(*({2: {1: handle}} for handle in handles))
        return [decode(decode(settled)[2][0])[1][0] for response in self.finish() for settled in response[3]]

    def await_end(self):
        list(iter(self.receive, None))
        self.drop()
        return self.end


def check_round_trips(server):
    sent = [f"m{number}" for number in range(1024)]
    store(server, batch(sent[:1000]), batch(sent[1000:], topic=""))
    server.ctl("send", "t", "of v2")
    consumer = Consumer(server, max_messages=1024)
    same(sorted(consumer.take(1025, settle=False)), sorted([*sent, "of v2"]))
    same(consumer.settle_and_finish([*consumer.handles, b"no handle"]).count(20000), len(consumer.handles))
    same(consumer.end.status, OK)
    same(len(Consumer(server).finish()), 1, "responses when nothing is left")

    store(server, batch(["named"], "n"), metadata={"x-mq-namespace": "space"})
    same(server.receive("space%n", "g", 1)[0]["body"], "named")


def check_refusals(server):
    for request, code, words in (
        (batch(["a"] * 1025, sequence=7), 41300, "batch 7: 1025 messages"),
        (batch([bytes(3 << 20)] * 3), 41300, "split it"),
        (batch([bytes((4 << 20) + 1)]), 41301, "body"),
        (batch(["a"], "other"), 40000, "open another one"),
        (b"\x0a\x7f", 40000, "no PublishRequest"),
    ):
        responses, end = publish(server, batch(["before"]), request, batch(["after"]))
        same((len(responses), end.status, end.code), (1, INVALID_ARGUMENT, code), end.text)
        check(words in end.text, end)
    same(Consumer(server).take(5), ["before"] * 5)
    same(publish(server, batch(["a"], topic=""))[1].code, 40000)
    same(publish(server, batch(["a"]), metadata={"x-mq-client-id": ""})[1].code, 40017)
    for fields, code in (
        ({"group": ""}, 40003),
        ({"filter": {1: 2, 2: "a >"}}, 40010),
        ({"invisible": {}}, 40011),
        ({"max_bytes": 1}, 40000),
    ):
        same(Consumer(server, **fields).await_end()[:2], (INVALID_ARGUMENT, code), fields)

    server.ctl("topic", "create", "slow", "--max-messages", 2)
    same(publish(server, batch("abc", "slow"))[1][:2], (INVALID_ARGUMENT, 41300), "a batch that can never fit")
    same(publish(server, batch("ab", "slow"), batch("c", "slow"))[1][:2], (RESOURCE_EXHAUSTED, 42900))
    consumer = Consumer(server, topic="slow")
    check(consumer.receive()[1], "it is not subscribed")
    server.ctl("topic", "delete", "slow", "--force")
    same(consumer.await_end()[:2], (NOT_FOUND, 40402))


def acl_flag(context, with_user=True):
    user = f"  streamer: {{secret: {SECRET}, pub: [t], sub: [t], groups: [g], create: true}}\n"
    return f"--security.acl={context.write('acl.yaml', ACL + user * with_user)}"


def check_rights(context, server):
    signed, refused = signature("streamer", SECRET), (UNAUTHENTICATED, 40100)
    same(publish(server, batch("a"))[1][:2], refused)
    same(publish(server, batch("a", "other"), metadata=signed)[1][:2], refused)
    for names in ({"topic": "other"}, {"group": "other"}):
        same(Consumer(server, signed, **names).await_end()[:2], refused, names)
    store(server, batch("a"), metadata=signed)
    consumer = Consumer(server, signed)
    same(consumer.take(1), ["a"])

    acl_flag(context, with_user=False)
    same(consumer.await_end()[:2], refused)


def check_slow_clients(server, broker):
    store(server, *[batch(["x" * 250_000])] * 64)
    consumer = Consumer(server, transport={"window": 100}, window=64)
    until(lambda: broker.metric('fulmar_rpc_requests_total{code="OK",rpc="Consume"') > 1, 30, "batches are under way")

    # The first batch waits for room in the topic, and so do all after it.
    server.ctl("topic", "create", "full", "--max-messages", 1, "--overflow", "slow-down")
    publisher = Stream(server.endpoint, "Publish")
    check(not publisher.send(*[batch(["x" * 20_000], "full")] * 1500, seconds=2) or publisher.end, "it took 30 MB")
    publisher.drop()

    check(broker.metric('fulmar_rpc_requests_total{code="OK",rpc="Consume"') < 32, "it delivers what nobody reads")
    consumer.grant()
    same(len(consumer.take(64)), 64)


@case("streams: messages go in and out, beside the official protocol, and are counted", gate=True)
def _(context):
    server = context.server()
    check_round_trips(server)
    same(server.metric('fulmar_rpc_requests_total{code="OK",rpc="Publish"'), 3)
    until(lambda: server.metric("fulmar_stream_open_streams") == 0, 10, "no stream is left")


@case("streams: what was answered survives a kill, and so do handles", gate=True)
def _(context):
    server = context.server()
    store(server, batch("abc"))
    first = Consumer(server)
    first.take(3, settle=False)
    store(server, batch("d", "second"))

    server.stop(signal.SIGKILL)
    server.start()

    same(set(Consumer(server, window=0).settle_and_finish(first.handles)), {20000})
    consumer = Consumer(server, topic="second")
    same(consumer.take(1), ["d"])
    same(server.stop(), 0)
    same(consumer.await_end()[:2], (UNAVAILABLE, 50002))


@case("streams: wrong and oversized requests end the stream with their reason")
def _(context):
    check_refusals(context.server())


@case("streams: rights hold for topic and group, and a stream ends with them")
def _(context):
    check_rights(context, context.server(acl_flag(context)))


@case("streams: slow readers and fast writers are held back")
def _(context):
    server = context.server()
    check_slow_clients(server, server)


@case("streams: an idle stream does not keep the memory of its last request")
def _(context):
    server, idle = context.server(), []
    padded = batch("a") + encode({99: bytes(6 << 20)})  # an unknown field, so that the log's cache stays empty

    def resident_mib_after(count):
        for _ in range(count):
            idle.append(Stream(server.endpoint, "Publish"))
            idle[-1].send(padded)
            check(idle[-1].receive(), idle[-1].end)
        pages = pathlib.Path(f"/proc/{server.process.pid}/statm").read_text().split()[1]
        return int(pages) * os.sysconf("SC_PAGESIZE") >> 20

    before, after = resident_mib_after(5), resident_mib_after(30)

    check(SANITIZED or after - before < 90, f"30 requests of 6 MiB have left {after - before} MiB")


@case("streams: a batch that waits for room is not stored after its client has given up")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--max-messages", 1, "--overflow", "slow-down")
    publisher = Stream(server.endpoint, "Publish")
    publisher.send(batch(["first"]), batch(["given up"]))
    check(publisher.receive(), publisher.end)

    publisher.drop()
    until(lambda: server.metric("fulmar_stream_open_streams") == 0, 10, "the server has noticed")
    consumer = Consumer(server)
    same(consumer.take(1), ["first"])
    publisher = Stream(server.endpoint, "Publish")
    publisher.send(batch(["repeated"]))

    same(consumer.take(1), ["repeated"])


@case("streams: a frozen registry loses its messages within seconds, and an idle one or a busy client keeps them")
def _(context):
    offset = context.server(role="offset").endpoint
    idle, frozen = (context.server(f"--registry.offset_endpoints={offset}", role="registry") for _ in range(2))
    registries = f"--broker.registries={idle.endpoint},{frozen.endpoint}"
    broker = context.server(f"--broker.offset_endpoints={offset}", registries, role="broker")
    holders = []
    for server, body in ((idle, "kept"), (broker, "kept directly"), (frozen, "freed")):
        store(server, batch([body]))
        holders.append(Consumer(server, window=1))
        same(holders[-1].take(1, settle=False), [body])

    frozen.freeze()

    same([one["body"] for one in broker.json("receive", "t", "--group=g", "--max=1", "--wait=30s")], ["freed"])
    for holder in holders[:2]:
        same(holder.settle_and_finish(holder.handles), [20000])


@case("streams: delayed and transactional messages get their handles")
def _(context):
    server = context.server()
    soon = {DELIVERY_TIME: {1: int(time.time()) + 1}}
    late = {DELIVERY_TIME: {1: int(time.time()) + 3600}}
    _, delayed, halves = store(
        server, batch(["due"], system=soon), batch("ab", system=late), batch(["no", "yes"], system={TYPE: 4})
    )

    server.ctl("recall", "t", delayed[4][1].decode())
    server.ctl("transaction", "rollback", halves[5][0].decode())
    server.ctl("transaction", "commit", halves[5][1].decode())

    same(sorted(Consumer(server).take(2)), ["due", "yes"])


@case("streams: unpacked bodies are spread over responses that the client can receive")
def _(context):
    server = context.server()
    bodies = [letter * 600_000 for letter in "abc"]
    store(server, batch([gzip.compress(body.encode()) for body in bodies], system={ENCODING: 2}))
    consumer = Consumer(server, max_bytes=1 << 20)

    check(sorted(consumer.take(3)) == bodies, "other bodies came")
    same(len(consumer.handles), 3)


@case("streams: every block of docs/stream.md can be pasted, and prints what the page says", gate=True)
def _(context):
    run_page(context, context.server(), "stream.md", f"{ROOT}/build/tools/bin:{os.environ['PATH']}")
