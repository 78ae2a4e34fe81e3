"""What a program changes or asks while its C++ client runs, and compressed bodies."""

import contextlib
import functools
import signal
import time

from cpp_client import (
    SECONDS,
    Producer,
    PushConsumer,
    SimpleConsumer,
    agent_of,
    call,
    delivered,
    fails,
    message,
    on_both_protocols,
    stored,
)
from cpp_client_order import StallingLine
from cpp_client_streams import total
from harness import case, check, free_address, port_of, same, until
from replicas import Cluster
from shards import Shards


def bodies(deliveries):
    return sorted(got.body.decode() for got in deliveries)


@on_both_protocols("subscriptions change while a consumer runs, and a wrong one changes nothing", gate=True)
def _(context, agent):
    server = context.server()
    producer = Producer(agent, server.endpoint, timeout_ms=SECONDS * 1000)
    consumer = PushConsumer(agent, server.endpoint, "g", {"a": "old"})
    fails(lambda: call(consumer, "subscribe", subscriptions={"a": "n >"}, sql=True), "ILLEGAL_FILTER_EXPRESSION")
    fails(lambda: call(consumer, "unsubscribe", topic="b"), "no subscription to topic 'b'")
    call(consumer, "subscribe", subscriptions={"b": "*"})
    stored(producer, [message("a", "1", tag="old"), message("b", "2")])
    same(bodies(delivered(consumer, 2)), ["1", "2"])

    call(consumer, "unsubscribe", topic="b")
    call(consumer, "subscribe", subscriptions={"a": "new"})
    stored(producer, [message("b", "3"), message("a", "4", tag="old"), message("a", "5", tag="new")])

    same(bodies(delivered(consumer, 3)), ["1", "2", "5"])
    same(call(consumer, "status")["status"], "")
    simple = SimpleConsumer(agent, server.endpoint, "g", {"empty": "*"}, await_ms=30_000)
    call(simple, "subscribe", subscriptions={"b": "*"})
    call(simple, "unsubscribe", topic="empty")
    same(bodies(simple.receive()), ["3"], "what the push consumer has left")


@case("C++ client: a paused consumer leaves its prefetch to the others at no cost, and goes on when resumed", gate=True)
def _(context):
    server = context.server()
    with agent_of(context) as agent:
        producer = Producer(agent, server.endpoint, timeout_ms=SECONDS * 1000)
        stored(producer, [message("t", i) for i in range(50)])
        paused = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, threads=1)
        delivered(paused, 1)

        call(paused, "pause")
        paused.release()

        other = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
        same({got.attempt for got in delivered(other, 49)}, {1}, "attempts")
        other.stop()
        producer.send("t", b"later")
        same(len(paused.deliveries()), 1)
        call(paused, "resume")
        same(delivered(paused, 2)[1].body, b"later")


@on_both_protocols("a consumer that is paused or busy misses nothing that its new filter takes", gate=True)
def _(context, agent):
    server = context.server()
    producer = Producer(agent, server.endpoint, timeout_ms=SECONDS * 1000)
    for topic, options in {"paused": {}, "busy": {"prefetch": 1}}.items():
        changing = PushConsumer(agent, server.endpoint, topic, {topic: "a"}, hold=True, **options)
        other = PushConsumer(agent, server.endpoint, topic, {topic: "b"})
        if topic == "paused":
            call(changing, "pause")
        else:
            stored(producer, [message(topic, "old", tag="a")])
            delivered(changing, 1)

        call(changing, "subscribe", subscriptions={topic: "a || c"})

        for tag in "cb":
            stored(producer, [message(topic, tag, tag=tag) for _ in range(16)])
        delivered(other, 16)
        call(changing, "resume")
        changing.release()
        seen, _ = changing.wait(lambda seen: bodies(seen).count("c") >= 16, SECONDS)
        same(bodies(seen).count("c"), 16, topic)


@case("C++ client: leaving a topic and coming back while a listener runs costs no attempt", gate=True)
def _(context):
    server = context.server()
    with agent_of(context) as agent:
        stored(Producer(agent, server.endpoint, timeout_ms=SECONDS * 1000), [message("t", i) for i in range(20)])
        consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, threads=1)
        delivered(consumer, 1)

        call(consumer, "unsubscribe", topic="t")
        call(consumer, "subscribe", subscriptions={"t": "*"})
        consumer.release()

        same([got.attempt for got in delivered(consumer, 20)], [1] * 20, "attempts")


def expiry_in_the_prefetch(server, agent, own_ttl):
    """Of three message groups, each has a message that expires and one that is sent after that."""
    topic, ttl_seconds = f"own-{own_ttl}", 5
    server.ctl("topic", "create", topic, "--type=fifo", *([] if own_ttl else ["--message-ttl", f"{ttl_seconds}s"]))
    producer = Producer(agent, server.endpoint)
    ttl = {"ttl_ms": ttl_seconds * 1000} if own_ttl else {}
    stored(producer, [message(topic, "first", message_group=group, **ttl) for group in "xyz"])
    consumer = PushConsumer(agent, server.endpoint, "g", {topic: "*"}, hold=True, threads=1)
    delivered(consumer, 1)
    same(call(consumer, "status")["pending"], 3, "prefetched messages")
    time.sleep(ttl_seconds)

    consumer.release()
    stored(producer, [message(topic, "second", message_group=group) for group in "xyz"])

    seen, _ = consumer.wait(lambda seen: bodies(seen).count("second") == 3, SECONDS / 2)
    same(bodies(seen), ["first", "second", "second", "second"], topic)


@on_both_protocols("what expires in the prefetch reaches no listener, and does not hold up its message group")
def _(context, agent):
    server = context.server()
    server.ctl("group", "create", "g", "--retry-delays", "10m")
    for own_ttl in (True, False):
        expiry_in_the_prefetch(server, agent, own_ttl)


@case("C++ client: a registry tells consumers the time to live of their topic")
def _(context):
    with agent_of(context) as agent:
        expiry_in_the_prefetch(Cluster(context, brokers=1).registry, agent, own_ttl=False)


@case("C++ client: a frozen consumer does not begin what has expired on its way")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1)
    with agent_of(context) as agent:
        consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, threads=1)
        server.ctl("send", "t", "first")
        delivered(consumer, 1)
        agent.process.send_signal(signal.SIGSTOP)
        server.ctl("send", "t", "expires", "--ttl", "1s")
        time.sleep(4)  # so long that the consumer asks whether it still holds the message
        agent.process.send_signal(signal.SIGCONT)
        server.ctl("send", "t", "last")

        same([got.body for got in delivered(consumer, 2)], [b"first", b"last"], "messages")


@on_both_protocols("a message whose time to live was raised in the prefetch loses no attempt")
def _(context, agent):
    server, ttl_seconds = context.server(), 5
    server.ctl("topic", "create", "t", "--message-ttl", f"{ttl_seconds}s")
    server.ctl("group", "create", "g", "--max-attempts", 1)
    stored(Producer(agent, server.endpoint), [message("t", i) for i in range(10)])
    expiry = time.monotonic() + ttl_seconds
    consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, threads=1)
    delivered(consumer, 1)
    time.sleep(max(0, expiry - time.monotonic()))

    server.ctl("topic", "update", "t", "--message-ttl", "1h")
    consumer.release()

    same([got.attempt for got in delivered(consumer, 10)], [1] * 10, "attempts")


@case("C++ client: without streams, a new filter costs the prefetched messages no attempt", gate=True)
def _(context):
    server = context.server()
    server.ctl("group", "create", "g", "--max-attempts", 1)
    with agent_of(context, streams=False) as agent:
        sent = [message("t", f"{group}{step}", message_group=group, tag="a") for step in "01" for group in "wxyz"]
        stored(Producer(agent, server.endpoint, timeout_ms=SECONDS * 1000), sent)
        consumer = PushConsumer(agent, server.endpoint, "g", {"t": "a"}, hold=True, threads=1)
        delivered(consumer, 1)

        call(consumer, "subscribe", subscriptions={"t": "a || b"})
        consumer.release()

        same([got.attempt for got in delivered(consumer, 8)], [1] * 8, "attempts")


@on_both_protocols("a simple consumer misses nothing that its new filter takes, and that costs no attempt")
def _(context, agent):
    server = context.server()
    producer = Producer(agent, server.endpoint)
    simple = SimpleConsumer(agent, server.endpoint, "g", {"t": "a"}, await_ms=30_000)
    other = PushConsumer(agent, server.endpoint, "g", {"t": "b"})
    stored(producer, [message("t", "a", tag="a")])

    call(simple, "subscribe", subscriptions={"t": "a || c"})

    for tag in "cb":
        stored(producer, [message("t", tag, tag=tag) for _ in range(8)])
    delivered(other, 8)
    got = []
    while len(got) < 9 and (more := simple.receive()):
        got += more
    same(bodies(got), ["a"] + ["c"] * 8)
    same({one.attempt for one in got}, {1}, "attempts")


@on_both_protocols("one filter too many is refused, and the consumer goes on with the one before")
def _(context, agent):
    server = context.server()
    push = PushConsumer(agent, server.endpoint, "push", {"t": "k || 0"})
    simple = SimpleConsumer(agent, server.endpoint, "simple", {"t": "k || 0"}, await_ms=30_000)
    for consumer in (push, simple):
        for number in range(1, 32):
            call(consumer, "subscribe", subscriptions={"t": f"k || {number}"})

        change = functools.partial(call, consumer, "subscribe", subscriptions={"t": "k || 32"})
        fails(change, "the subscription is not changed")

    stored(Producer(agent, server.endpoint), [message("t", "old", tag="31")])
    same(bodies(delivered(push, 1)), ["old"])
    same(bodies(simple.receive()), ["old"])


@case("C++ client: consumers say that a shard is away, and what that means for a change of their filter")
def _(context):
    cluster = Cluster(context, brokers=1)
    second, endpoint = cluster.broker(free_address(), "--broker.shard=shard-1"), cluster.registry.endpoint
    second.start()
    until(lambda: sum(one["serving"] for one in cluster.registry.cluster()["shards"]) == 2, SECONDS, "both serve")
    cluster.ctl("topic", "create", "t")
    with agent_of(context) as agent:
        push = PushConsumer(agent, endpoint, "g", {"t": "a"})

        second.stop(signal.SIGKILL)

        until(lambda: "it has no leader; see" in call(push, "status")["status"], SECONDS, "the status says it")
        for consumer in (push, SimpleConsumer(agent, endpoint, "h", {"t": "a"}, await_ms=1000)):
            change = functools.partial(call, consumer, "subscribe", subscriptions={"t": "b"})
            fails(change, "the subscription is changed, but shard 'shard-1'")
        second.start()
        until(lambda: call(push, "status")["status"] == "", SECONDS, "it is ready again")

        for broker in (second, *cluster.brokers):
            broker.stop(signal.SIGKILL)
        fails(lambda: call(push, "subscribe", subscriptions={"t": "c"}), "the subscription is not changed")
        check(call(push, "status")["status"], "it is ready without any shard")


@case("C++ client: a consumer keeps its filter through a long pause")
def _(context):
    server = context.server()
    with agent_of(context) as agent:
        paused, other = (PushConsumer(agent, server.endpoint, "g", {"t": tag}) for tag in "ab")
        call(paused, "pause")
        other.wait(bool, 150)  # a shard remembers a filter for 140 s

        stored(Producer(agent, server.endpoint), [message("t", tag, tag=tag) for tag in "ab"])
        delivered(other, 1)
        call(paused, "resume")

        same(bodies(delivered(paused, 1)), ["a"])


def users_with(secret):
    app = f"secret: {secret}, pub: [t], sub: [t], groups: [g], create: true"
    return f"anonymous: {{admin: true}}\nusers: {{app: {{{app}}}}}"


@on_both_protocols("status says when a secret is withdrawn, and a provider brings the new one")
def _(context, agent):
    def allow(secret):
        users = users_with(secret)
        return context.write("acl.draft", users).replace(context.dir / "acl.yaml")

    old, new = "the-first-secret-of-the-test", "the-second-secret-of-the-test"
    server = context.server(f"--security.acl={allow(old)}")
    user = {"access_key": "app", "secret": old, "provided": True}
    producer = Producer(agent, server.endpoint, **user)
    consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, **user)
    producer.send("t", b"before")
    until(lambda: total(server, "group", "g", "lag") == 0, SECONDS, "it is acknowledged")
    same(call(consumer, "status")["status"], "")

    allow(new)
    until(lambda: "UNAUTHORIZED" in call(consumer, "status")["status"], SECONDS, "the status says why")
    for client in (producer, consumer):
        call(client, "credentials", access_key="app", secret=new)

    producer.send("t", b"after")
    same(bodies(delivered(consumer, 2)), ["after", "before"])
    until(lambda: call(consumer, "status")["status"] == "", SECONDS, "it is ready again")


@on_both_protocols("an acknowledgement that is refused for a wrong secret is repeated")
def _(context, agent):
    secret = "a-secret-of-the-tests"
    users = users_with(secret)
    server = context.server(f"--security.acl={context.write('acl.yaml', users)}")
    server.ctl("topic", "create", "t", "--type=fifo")
    user = {"access_key": "app", "secret": secret, "provided": True}
    stored(Producer(agent, server.endpoint, **user), [message("t", i, message_group="x") for i in range(3)])
    consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, **user)
    delivered(consumer, 1)

    call(consumer, "credentials", access_key="app", secret="wrong")
    consumer.release()
    until(lambda: "UNAUTHORIZED" in call(consumer, "status")["status"], SECONDS, "calls are refused")
    call(consumer, "credentials", access_key="app", secret=secret)

    until(lambda: total(server, "group", "g", "lag") == 0, SECONDS, "all are acknowledged")


@on_both_protocols("a consumer drops what it has prefetched for a group that was deleted")
def _(context, agent):
    server = context.server("--definitions.auto_create_groups=false")
    server.ctl("topic", "create", "t", "--type=fifo")
    server.ctl("group", "create", "g")
    stored(Producer(agent, server.endpoint), [message("t", i, message_group=f"of-{i}") for i in range(5)])
    consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, threads=1)
    delivered(consumer, 1)
    until(lambda: call(consumer, "status")["pending"] == 5, SECONDS, "all are prefetched")

    server.ctl("group", "delete", "g", "--force")
    until(lambda: call(consumer, "status")["status"] != "", SECONDS, "it has heard of that")
    consumer.release()

    until(lambda: call(consumer, "status")["pending"] == 0, SECONDS, "nothing is left")
    same(len(consumer.deliveries()), 1, "calls of the listener")


@case("C++ client: closing a consumer makes no duplicates for another one with its client id")
def _(context):
    server = context.server()
    with agent_of(context) as agent:
        stored(Producer(agent, server.endpoint), [message("t", i) for i in range(5)])
        staying = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, client_id="shared")
        delivered(staying, 5)
        other = PushConsumer(agent, server.endpoint, "g", {"t": "*"})

        PushConsumer(agent, server.endpoint, "h", {"u": "*"}, client_id="shared").stop()

        same(other.wait(bool, 4)[0], [], "what another member has got")
        staying.release()
        until(lambda: total(server, "group", "g", "lag") == 0, SECONDS, "all are acknowledged")
        same(len(staying.deliveries()), 5)


@on_both_protocols("closing a consumer takes nothing from a member with its client id in another process")
def _(context, agent):
    server = context.server()
    with agent_of(context) as elsewhere:
        stored(Producer(agent, server.endpoint), [message("t", i) for i in range(5)])
        staying = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, client_id="shared")
        delivered(staying, 5)
        other = PushConsumer(agent, server.endpoint, "g", {"t": "*"})

        PushConsumer(elsewhere, server.endpoint, "g", {"u": "*"}, client_id="shared").stop()

        same(other.wait(bool, 7)[0], [], "what another member has got")
        staying.release()
        until(lambda: total(server, "group", "g", "lag") == 0, SECONDS, "all are acknowledged")
        same(len(staying.deliveries()), 5)


@on_both_protocols("members with one client id are told apart behind a gateway, on each of two shards")
def _(context, agent):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "u", "--shards", "a")
    shards.ctl("topic", "create", "t", "--shards", "b")
    endpoint = shards.registry.endpoint
    with agent_of(context) as elsewhere:
        stored(Producer(agent, endpoint), [message("t", i) for i in range(5)])
        staying = PushConsumer(agent, endpoint, "g", {"t": "*"}, hold=True, client_id="shared")
        delivered(staying, 5)
        other = PushConsumer(agent, endpoint, "g", {"t": "*"}, client_id="other")

        PushConsumer(elsewhere, endpoint, "g", {"u": "*", "t": "*"}, client_id="shared").stop()

        same(other.wait(bool, 7)[0], [], "what another member has got")
        same(set(shards.json("group", "describe", "g")["clients"]), {"other", "shared"})
        staying.release()


@on_both_protocols("a broadcast consumer whose machine has died gets its unfinished messages first when it is back")
def _(context, agent):
    server = context.server()
    server.ctl("group", "create", "g", "--mode", "broadcast")
    line = StallingLine(port_of(free_address()), port_of(server.endpoint), 10**9)
    with contextlib.closing(line):
        producer = Producer(agent, server.endpoint)
        before = PushConsumer(agent, line.endpoint, "g", {"t": "*"}, hold=True)
        stored(producer, [message("t", "unfinished", message_group="customer")])
        delivered(before, 1)
        line.late = True  # nothing reaches the server any more, not even the end of the connection

        after = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
        stored(producer, [message("t", "later", message_group="customer")])

        same([got.body for got in delivered(after, 2)], [b"unfinished", b"later"])
        before.release()


@case("C++ client: a broadcast consumer reads a topic from its beginning that was created again on another shard")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("group", "create", "g", "--mode", "broadcast")
    shards.ctl("topic", "create", "t", "--shards", "a")
    with agent_of(context, client_id="me") as agent:
        PushConsumer(agent, shards.registry.endpoint, "g", {"t": "*"}).stop()
        shards.ctl("topic", "delete", "t", "--force")
        shards.ctl("topic", "create", "t", "--shards", "b")
        shards.ctl("send", "t", "first")

        again = PushConsumer(agent, shards.registry.endpoint, "g", {"t": "*"})

        same(bodies(delivered(again, 1)), ["first"])


@case("C++ client: a broadcast consumer does not begin at its neighbour's place in a topic that was created again")
def _(context):
    server = context.server()
    server.ctl("group", "create", "g", "--mode", "broadcast")
    with agent_of(context) as agent:
        neighbour = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
        PushConsumer(agent, server.endpoint, "g", {"t": "*"}).stop()
        server.ctl("topic", "delete", "t", "--force", "--purge")
        server.ctl("topic", "create", "t")
        server.ctl("send", "t", "first")
        same(bodies(delivered(neighbour, 1)), ["first"])
        neighbour.stop()

        again = PushConsumer(agent, server.endpoint, "g", {"t": "*"})

        same(bodies(delivered(again, 1)), ["first"])


@case("C++ client: a consumer with a client id keeps its place when it restarts in a group that has become broadcast")
def _(context):
    server = context.server()
    with agent_of(context, client_id="me") as agent:
        producer, namesake = Producer(agent, server.endpoint), PushConsumer(agent, server.endpoint, "g", {"t": "*"})
        first = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
        namesake.stop()
        server.ctl("group", "update", "g", "--mode", "broadcast")
        until(lambda: stored(producer, [message("t", "before")]) and first.wait(bool, 1)[0], SECONDS, "it gets one")
        first.stop()
        stored(producer, [message("t", "meanwhile")])

        second = PushConsumer(agent, server.endpoint, "g", {"t": "*"})

        until(lambda: "meanwhile" in bodies(second.deliveries()), SECONDS, "it gets what it has missed")


@case("C++ client: a member that is killed frees its messages, although another one with its client id stays")
def _(context):
    server = context.server()
    with agent_of(context, streams=False) as agent:
        stored(Producer(agent, server.endpoint), [message("t", i) for i in range(5)])
        PushConsumer(agent, server.endpoint, "g", {"u": "*"}, client_id="shared")
        with agent_of(context, streams=False) as elsewhere:
            delivered(PushConsumer(elsewhere, server.endpoint, "g", {"t": "*"}, hold=True, client_id="shared"), 5)

        delivered(PushConsumer(agent, server.endpoint, "g", {"t": "*"}), 5)


@on_both_protocols("compressed bodies take less room, and arrive as they were sent", gate=True)
def _(context, agent):
    server, body = context.server(), "boots and socks " * 10_000
    consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"})

    stored(Producer(agent, server.endpoint, compress=True, timeout_ms=SECONDS * 1000), [message("t", body)])

    check(bodies(delivered(consumer, 1)) == [body], "the listener has got another body")
    check([got["body"] for got in server.receive("t", "h", 1)] == [body], "fulmarctl has got another body")
    check(0 < server.metric("fulmar_broker_bytes_in_total") < len(body) / 10, "it is stored as it was")
