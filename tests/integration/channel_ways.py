"""Channels by streams, HTTP, the classic protocol and the C++ client, and through mirror, archive and backup."""

import signal
import time

import classic_consumer
import streams
from archive import archived
from classic_port import SUCCESS
from classic_producer import Producer as ClassicProducer
from classic_producer import batch_of
from cpp_client import agent_of, call, delivered, fails, on_both_protocols, stored
from harness import case, check, free_address, same, until
from message_client import HTTP, Caller, http_of
from mirror_check import checked, ids
from mirror_moves import StandIn, mirroring, succeeds
from mirror_moves import fails as mirror_fails
from promise_table.grpc_wire import Channel, decode
from restored_topics import copy
from shards import Shards
from whole_restores import back_up

# isort: split
from agent import Producer, PushConsumer, SimpleConsumer
from cpp_agent import message

ATTEMPT, CHANNEL = 16, 21  # of SystemProperties
FIRST, END, OFFSET, LAST, TIME = range(1, 6)  # of ChannelStart
RETRY = 1  # of Settle
CHATS = {"ann": ["a1", "a2", "a3"], "bob": ["b1", "b2"]}
HOUR_MS = 3_600_000


def with_lite_topic(server):
    server.ctl("topic", "create", "t", "--type", "lite")
    return server


def send_chats(server):
    for channel, bodies in CHATS.items():
        streams.store(server, streams.batch(bodies, system={CHANNEL: channel}))


def by_channel(messages):
    channels: dict[str, list[str]] = {}
    for one in messages:
        channels.setdefault(one["channel"], []).append(one["body"])
    return channels


def read(server, topic, count):
    return by_channel(server.json("receive", topic, f"--group=all-{topic}", "--max", count, "--ack", "--wait=30s"))


def check_has_chats(server, topic):
    server.ctl("group", "create", f"all-{topic}", "--channels", "all")
    same(read(server, topic, 5), CHATS)


def subscribe(consumer, *channels, topic="t", **start):
    call(consumer, "add_channels", topic=topic, channels=channels, **start)


def texts(messages):
    return [one.body.decode() for one in messages]


def add_channel(server, client, channel):
    calls = Channel(server.endpoint, "apache.rocketmq.v2.MessagingService", client)
    (answer,) = calls.call("SyncLiteSubscription", {2: {2: "t"}, 3: {2: "g"}, 4: channel})
    same(decode(answer[1][0])[1], [20000], answer)


@case("channel ways: a stream through a gateway publishes, gets only its channels, and pauses one", gate=True)
def _(context):
    server = with_lite_topic(Shards(context, "a", "b").registry)
    send_chats(server)
    same(streams.publish(server, streams.batch("x", system={CHANNEL: "no name"}))[1].code, 40020)
    consumer = streams.Consumer(server, {"x-mq-client-id": "me"})

    def pause_next(seconds):
        batch = decode(next(one[2][0] for one in iter(consumer.receive, None) if one[2]))
        (only,) = map(decode, batch[3])
        system = decode(only[3][0])
        consumer.send({2: {1: batch[1][0], 2: RETRY, 7: {1: seconds}}})
        return only[4], system[CHANNEL], system[ATTEMPT]

    add_channel(server, "me", "ann")
    began = time.monotonic()
    same([pause_next(1), pause_next(3600)], [([b"a1"], [b"ann"], [1])] * 2)
    check(time.monotonic() - began >= 0.99, "the pause has ended early")
    add_channel(server, "me", "bob")
    same(consumer.take(2), CHATS["bob"])


@case("channel ways: a stream hands back the message of a channel that it has lost, and uses no attempt")
def _(context):
    server = with_lite_topic(context.server())
    server.ctl("group", "create", "g", "--channels", "exclusive", "--max-attempts", 1)
    send_chats(server)
    loser, winner = (streams.Consumer(server, {"x-mq-client-id": name}) for name in ("loser", "winner"))
    add_channel(server, "loser", "bob")
    same(loser.take(1, settle=False), ["b1"])
    add_channel(server, "winner", "bob")

    loser.send({2: {1: loser.handles[0], 2: RETRY}})

    same(winner.take(2), CHATS["bob"])


@case("channel ways: HTTP sends to channels, and receives them in a group that gets all", gate=True)
def _(context):
    server = with_lite_topic(context.server(HTTP))
    server.ctl("group", "create", "all", "--channels", "all")
    http = Caller(http_of(server))
    for channel, bodies in CHATS.items():
        http.send("t", *bodies, channel=channel)
    for wrong in ({}, {"channel": "no name"}, {"channel": "c", "messageGroup": "m"}, {"channel": "c", "delay": "9s"}):
        http("send", 400, topic="t", messages=[{"body": "x", **wrong}])

    same(by_channel(http.take("t", "all", 5)), CHATS)
    same(http.receive("t", "shared", wait="0s"), [])


@case("channel ways: classic clients send and see the channel, and their dead letters keep it", gate=True)
def _(context):
    server = with_lite_topic(context.server())
    producer = ClassicProducer(server)
    in_bob = [(body.encode(), {"__LITE_TOPIC": "bob"}) for body in CHATS["bob"]]
    for refused in (
        producer.offer("t", b"x"),
        producer.offer("other", b"x", __LITE_TOPIC="ann"),
        producer.offer("t", b"x", __LITE_TOPIC="no name"),
        producer.offer("t", b"x", __LITE_TOPIC="ann", DELAY=1),
        producer.offer("t", b"x", __LITE_TOPIC="ann", __SHARDINGKEY="k"),
        producer.offer("t", batch_of([*in_bob, (b"x", {})]), batch="true"),
    ):
        check(refused.code != SUCCESS and "channel" in refused.remark, refused)
    sent = [producer.store("t", body.encode(), queue, __LITE_TOPIC="ann") for queue, body in enumerate(CHATS["ann"])]
    producer.store("t", batch_of(in_bob), batch="true")
    check_has_chats(server, "t")

    (queue,) = {int(one.fields["queueId"]) for one in sent}
    server.ctl("group", "create", "g")
    member, tool = (classic_consumer.Consumer(server, group, ["t"]).heartbeat() for group in ("g", "TOOLS_CONSUMER"))
    same(tool.pull("t", 0, queue).messages[0].properties["__LITE_TOPIC"], "ann")
    for one in (member, classic_consumer.Consumer(server, "new", ["t"]).heartbeat()):
        pulled = one.pull("t", 0, queue)
        check("--channels all" in pulled.remark, pulled)
    server.ctl("group", "update", "g", "--channels", "all")
    first = until(lambda: member.pull("t", 0, queue).messages, 30, "the group may pull")[0]
    same(member.send_back(first, delay_level=-1), (SUCCESS, ""))
    server.ctl("dlq", "redrive", "g")
    same(read(server, "t", 1), {"ann": ["a1"]})


@on_both_protocols("channels keep their order, and one that is paused or has failed holds up no other", gate=True)
def _(context, agent):
    server = with_lite_topic(context.server())
    server.ctl("group", "create", "g", "--retry-delays", "1h")
    producer = Producer(agent, server.endpoint, "t")
    consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, threads=1, fail_tag="bad")
    stuck = [
        message("t", "paused", channel="p", properties={"pause_ms": str(HOUR_MS)}),
        message("t", "failed", channel="f", tag="bad"),
    ]
    stored(producer, stuck + [message("t", f"{name}{i}", channel=name) for i in range(50) for name in "pfabx"])
    subscribe(consumer, *"pfab")

    seen = sorted(texts(delivered(consumer, 102)), key=lambda body: body[0])
    same(seen, [*(f"{name}{i}" for name in "ab" for i in range(50)), "failed", "paused"])

    call(consumer, "remove_channels", topic="t", channels=["a"])
    briefly = message("t", "again", channel="b", properties={"pause_ms": "100"})
    stored(producer, [message("t", "unwanted", channel="a"), briefly])
    same({(one.body, one.attempt) for one in delivered(consumer, 105)[102:]}, {(b"again", 1)})


@case("C++ client: a simple consumer starts its channels where it says, and pauses them", gate=True)
def _(context):
    server = with_lite_topic(context.server())
    with agent_of(context) as agent:
        producer = Producer(agent, server.endpoint, "t")
        consumer = SimpleConsumer(agent, server.endpoint, "g", {"t": "*"}, await_ms=30_000)
        offsets = [one["offset"] for one in stored(producer, [message("t", body, channel="c") for body in "abc"])]
        fails(lambda: subscribe(consumer, "c", topic="other"), "no subscription")
        fails(lambda: subscribe(consumer, "c", "no name"), "ILLEGAL_LITE_TOPIC")
        fails(lambda: subscribe(consumer, *map(str, range(10_001))), "QUOTA_EXCEEDED")
        for start, body in (((LAST, 1), "c"), ((FIRST, 0), "a"), ((OFFSET, offsets[1]), "b"), ((TIME, 1), "a")):
            subscribe(consumer, "c", start=start)
            (got,) = consumer.receive(1)
            same(got.body.decode(), body, start)
            consumer.ack(got)

        subscribe(consumer, "c", start=(END, 0))
        producer.send("t", b"d", channel="c")
        call(consumer, "pause_channel", handle=consumer.receive(1)[0].handle, invisible_ms=100)
        (again,) = consumer.submit_receive().result()["messages"]
        same((again["offset"], again["channel"], again["attempt"]), (offsets[2] + 1, "c", 1))


def check_prefetched_message_changes_hands(context, waits_seconds):
    server = Shards(context, "a").registry
    server.ctl("group", "create", "n%g", "--channels", "exclusive")
    for topic in "tu":
        server.ctl("topic", "create", f"n%{topic}", "--type", "lite")
    with agent_of(context, namespace="n", client_id="namesake") as agent:
        producer = Producer(agent, server.endpoint, "t", "u")
        loser = PushConsumer(agent, server.endpoint, "g", {"t": "*", "u": "*"}, threads=1, hold=True, checks_held=True)
        winner = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
        for topic in "tu":
            subscribe(loser, "c", topic=topic)
        producer.send("u", b"slow", channel="c")
        delivered(loser, 1)
        producer.send("t", b"prefetched", channel="c")
        until(lambda: call(loser, "status")["pending"] == 2, 30, "the message is prefetched")
        time.sleep(waits_seconds)

        subscribe(winner, "c")
        same(until(lambda: call(loser, "lost_channels")["channels"], 30, "the loser hears it"), ["t/c"])
        loser.release()
        producer.send("u", b"kept", channel="c")

        same([(one.body, one.attempt) for one in delivered(winner, 1)], [(b"prefetched", 1)])
        same(texts(delivered(loser, 2)), ["slow", "kept"])
        same(call(winner, "lost_channels")["channels"], [])


@case("C++ client: it hears of a lost channel through a gateway, and does not begin what it had prefetched", gate=True)
def _(context):
    check_prefetched_message_changes_hands(context, 0)


@case("C++ client: it also hands back a lost channel's message that it first has to ask the server about")
def _(context):
    check_prefetched_message_changes_hands(context, 4)  # It is sure of a prefetched message for 3 s.


@case("C++ client: a listener that gives up its lost channel uses no attempt")
def _(context):
    server = with_lite_topic(context.server())
    server.ctl("group", "create", "g", "--channels", "exclusive", "--max-attempts", 1)
    send_chats(server)
    with agent_of(context) as agent:
        loser = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, checks_held=True)
        winner = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
        subscribe(loser, "bob")
        delivered(loser, 1)

        subscribe(winner, "bob")
        until(lambda: call(loser, "lost_channels")["channels"], 30, "the loser hears it")
        loser.release()

        same(texts(delivered(winner, 2)), CHATS["bob"])


@on_both_protocols("its channels outlast a pause, a crash, and a server that has forgotten them")
def _(context, agent):
    server = with_lite_topic(context.server(endpoint=free_address()))
    producer = Producer(agent, server.endpoint, "t")
    consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
    subscribe(consumer, "c")

    def check_arrives(body):
        stored(producer, [message("t", body, channel="c")])
        check(consumer.wait(lambda seen: body in texts(seen), 60)[1], "nothing came after", body)

    call(consumer, "pause")
    call(consumer, "resume")
    check_arrives("a pause")
    server.stop(signal.SIGKILL)
    server.start()
    check_arrives("a crash")
    server.ctl("group", "delete", "g", "--force")
    check_arrives("the deletion of its group")
    call(consumer, "unsubscribe", topic="t")
    check('"c"' not in server.ctl("--output", "json", "channel", "list", "t", "--group", "g", "--subscribed"), "left")


@case("channel ways: the mirror copies lite topics and their groups, and says that positions stay")
def _(context):
    server = context.server()
    with StandIn() as source:
        source.topic("t", 2, attributes={"message.type": "LITE"})
        source.topic("plain")
        source.topic("%DLQ%g")
        source.groups["g"]["attributes"] = {"lite.bind.topic": "t", "lite.sub.model": "Exclusive"}
        source.groups["classic"] = {"groupName": "classic"}
        source.positions["t@classic"] = {0: 1}
        for queue, (channel, bodies) in enumerate(CHATS.items()):
            source.send("t", bodies, queue, __LITE_TOPIC=channel, INNER_MULTI_DISPATCH=f"%LMQ%$t${channel}")
        source.send("plain", ["stray"], __LITE_TOPIC="ann")
        source.send("%DLQ%g", ["dead"], __LITE_TOPIC="ann", RETRY_TOPIC="t")
        decisions = checked(context, source, "--write", "out")["decisions"]
        same(ids(decisions), ["group:classic:position", "topic:t:channels"])
        with mirroring(context, source, server, "--mirror.topics=t,plain"):
            check("positions in its channels are not copied" in succeeds(context), "the status is silent")

    check_has_chats(server, "t")
    same(server.receive("plain", "g", 1)[0]["properties"]["__LITE_TOPIC"], "ann")
    server.ctl("dlq", "redrive", "g")
    same(read(server, "t", 1), {"ann": ["dead"]})
    applied = context.server()
    applied.ctl("apply", context.dir / "out/definitions.yaml")
    for one in (server, applied):
        same(one.json("topic", "describe", "t")["type"], "lite")
        same(one.json("group", "describe", "g")["channels"], "exclusive")


@case("channel ways: the mirror waits at a topic of another type, and at a message without a channel")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t")
    with StandIn() as source:
        source.topic("t", attributes={"message.type": "LITE"})
        source.send("t", ["without"])
        with mirroring(context, source, server):
            mirror_fails(context, "another type")
            server.ctl("topic", "delete", "t", "--force")
            mirror_fails(context, "--mirror.skip=t/a/0/0/")


@case("channel ways: the archive says what its group needs, and a replay keeps the channels")
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        send_chats(with_lite_topic(server))
        said = archive.once(status=1)
        check("--channels all" in said, said)
        server.ctl("group", "update", "fulmar-archive", "--channels", "all")
        archive.once()
        same(database.ask("SELECT message_group FROM fulmar_messages WHERE body = 'b1'"), [["bob"]])

        server.ctl("topic", "create", "again", "--type", "lite")
        archive.run("replay", "--to", "again", "--where", "true", json_output=False)
        check_has_chats(server, "again")


@case("channel ways: a topic from a backup keeps its channels", gate=True)
def _(context):
    server = with_lite_topic(context.server())
    send_chats(server)
    back_up(context, {"server": server})
    server.ctl("topic", "create", "plain")

    check("would lose the channels" in copy(context, server, "t", "--to", "plain", status=1), "another type")
    copy(context, server, "t", "--to", "again")

    check_has_chats(server, "again")
