"""Retries belong to their subscription: they count in its lag, and end with it."""

from classic_client import Client
from classic_consumer import FIRST, Consumer, Member
from classic_port import SUCCESS
from console_client import LISTEN, WRITABLE, Api
from harness import case, check, same, until
from retries import DEAD, always, received, send_copy
from shards import Shards

IN_A_SECOND, IN_TWO_HOURS = 1, 18  # as delay levels


def with_retries(context):
    """The group g has one retry of t that is due, one that is not, one dead letter of t, and one retry of u."""
    server = context.server(LISTEN, WRITABLE)
    for topic, bodies in (("t", [b"due", b"late", b"dead"]), ("u", [b"of u"])):
        server.ctl("topic", "create", topic, "--queues", 1)
        Client(server).store(topic, bodies)
    levels = {b"late": IN_TWO_HOURS, b"dead": DEAD}
    member = Consumer(server, "g", ["t", "u"], start=FIRST).heartbeat()
    for topic in ("t", "u"):
        pulled = member.pull(topic, member.take(topic))
        for message in pulled.messages:
            same(member.send_back(message, delay_level=levels.get(message.body, IN_A_SECOND))[0], SUCCESS)
        member.save(topic, pulled.next)
    member.leave()
    until(lambda: server.json("topic", "describe", "%RETRY%g")["queueStates"][0]["nextOffset"] == 2, 20, "two are due")
    return server


def lags(server):
    found = {}
    for queue in server.json("group", "describe", "g")["queueStates"]:
        if queue["lag"]:
            found[queue["topic"]] = found.get(queue["topic"], 0) + queue["lag"]
    return found


def lag_metric(server, topic):
    return server.metric(f'fulmar_broker_group_lag_messages{{group="g",topic="{topic}"')


@case("retry owners: retries count once, under their own topic, in every report", gate=True)
def _(context):
    server = with_retries(context)
    api = Api(server)

    same(lags(server), {"t": 2, "u": 1}, "group describe")
    until(lambda: [lag_metric(server, topic) for topic in ("t", "u", "%RETRY%g")] == [2, 1, 0], 20, "the metric")

    def shown():
        figures = api.figures("g")
        return int(figures["backlog"]["lag"]), [int(one["backlog"]["lag"]) for one in figures["readings"]]

    until(lambda: shown() == (3, [0, 2, 1]), 20, "the console")
    same(api.causes("g"), ["no_consumers"])


@case("retry owners: retries end with their subscription, and its dead letters wait for another one", gate=True)
def _(context):
    server = with_retries(context)

    server.ctl("subscription", "delete", "g", "t", "--force")

    same(lags(server), {"u": 1})
    for options in (["--dry-run"], []):
        said = server.run_ctl("dlq", "retry", "g", *options).stdout
        check("does not subscribe to topic 't'" in said and "subscription create g t" in said, said)
    server.ctl("subscription", "create", "g", "t", "--from", "latest")
    same(lags(server), {"u": 1}, "a new subscription inherits none")
    check("1 retried" in server.ctl("dlq", "retry", "g"), "the dead letter has stayed")
    same(lags(server), {"t": 1, "u": 1})
    same([one.body for one in Member(server, "g", ["t", "u"]).consume(2)], [b"of u", b"dead"])
    same(server.metric("fulmar_broker_expired"), 0, "nothing counts as expired")


@case("retry owners: retries end with their topic")
def _(context):
    server = with_retries(context)

    server.ctl("topic", "delete", "t", "--force")

    same(lags(server), {"u": 1})
    same([one.body for one in Member(server, "g", ["u"]).consume(1)], [b"of u"])


@case("retry owners: a deleted group leaves its dead letters, but no retries and no retry topic", gate=True)
def _(context):
    server = with_retries(context)

    server.ctl("group", "delete", "g", "--force")

    check("%RETRY%g" not in server.ctl("topic", "list"), "the retry topic is gone")
    server.ctl("group", "create", "g")
    same(len(server.lines("dlq", "list", "g")), 1, "dead letters")
    got = Member(server, "g", ["t"], start=FIRST).consume(3)
    same([(one.topic, one.body) for one in got], [("t", b"due"), ("t", b"late"), ("t", b"dead")])
    same(lags(server), {}, "nothing is left")


@case("retry owners: a shard refuses another one's dead letter if the group has left its topic, and the run goes on")
def _(context):
    shards = Shards(context, "a", "b")
    for topic, shard in (("t", "b"), ("u", "a")):
        shards.ctl("topic", "create", topic, "--queues", 1, "--shards", shard)
        shards.ctl("send", topic, "of " + topic)
    received(shards, 1)
    same(send_copy(shards.brokers["a"], b"astray", retries=1, most=0, level=3), SUCCESS)
    received(shards, 1, "u")
    properties, counts = "RETRY_TOPIC\1u\2DELAY\0013\2", {"reconsumeTimes": "1", "maxReconsumeTimes": "0"}
    same(Client(shards.brokers["a"]).try_send("%RETRY%g", b"later", properties=properties, **counts)[0], SUCCESS)
    shards.ctl("subscription", "delete", "g", "t", "--force")

    said = shards.registry.run_ctl("dlq", "retry", "g").stdout

    check("does not subscribe to topic 't'" in said and "1 retried" in said, said)
    same(received(shards, 1, "u"), ["later"])


@case("retry owners: group why names a topic that no member subscribes to any more")
def _(context):
    server = context.server(LISTEN, WRITABLE)
    for topic in ("t", "u"):
        server.ctl("topic", "create", topic, "--queues", 1)
    server.ctl("send", "t", "dies")
    old = Member(server, "g", ["t", "u"], "old", start=FIRST)
    old.consume(1, fails=always, delay_level=DEAD)
    old.leave()
    new = Consumer(server, "g", ["u"], "new")
    check("1 retried" in server.ctl("dlq", "retry", "g"), "the subscription is still there")
    api = Api(server)

    until(lambda: new.heartbeat() and api.causes("g") == ["not_subscribed"], 60, "the cause, for a retry alone")

    server.ctl("send", "t", "waits")
    check("fulmarctl subscription delete g t" in server.ctl("group", "why", "g"), "the remedy")
    server.ctl("subscription", "delete", "g", "t", "--force")
    until(lambda: api.causes("g") == [] and lags(server) == {}, 20, "nothing is left")
