"""Lite topics as an operator meets them: settings, commands, verdicts, and all that must keep their channels."""

import json
import shutil
import signal

import tier
from backups import restored
from console_client import message
from grpc_calls import call
from harness import case, check, same, until
from insight import ShardsWithConsole, consuming, standalone
from released import KEEP, unpack
from remedies import place_of
from replicas import Cluster
from s3_servers import storage
from shards import Shards
from storage import segments
from streams import Consumer
from stuck_members import repeating, verdicts
from subscriptions import NOT_FOUND, USAGE, balance, states

CONFLICT, UNREACHABLE = 4, 5


def fill(server, counts, topic="t"):
    """Sends "a 0", "a 1" and so on to the channel "a"."""
    lines = [{"channel": name, "body": f"{name} {at}"} for name, count in counts.items() for at in range(count)]
    server.ctl("send", topic, "--from-json", stdin="\n".join(map(json.dumps, lines)))


def with_topic(server, counts, *settings):
    server.ctl("topic", "create", "t", "--type=lite", *settings)
    fill(server, counts)
    return server


def take(server, channel, count, topic="t", group="g"):
    got = server.json("receive", topic, "--group", group, "--channel", channel, "--max", count, "--ack", "--wait=20s")
    same({one["channel"] for one in got}, {channel}, "the channels of what came")
    return [one["body"] for one in got]


def channels(server, *options, topic="t"):
    return {one["name"]: one for one in server.json("channel", "list", topic, *options)["channels"]}


def lags(server, topic="t", group="g"):
    return {name: one["lag"] for name, one in channels(server, "--group", group, topic=topic).items()}


def idle_balance(server, topic="t", group="g"):
    """The rest of a channel becomes unread a moment after its last subscriber has left."""
    until(lambda: "waiting" not in balance(server, topic, group), 20, "no channel is read any more")
    return balance(server, topic, group)


def refused(server, command, reason, status=USAGE):
    said = server.ctl(*command.split(), status=status)
    check(reason in said, command, "says:", said)


def offsets(server, *command):
    return [one["offset"] for one in server.json(*command)]


@case("channel operations: offsets count within each channel, unless the topic is older than that", gate=True)
def _(context):
    server = context.server(*KEEP, data=unpack(context, "b80f9d7"))
    server.ctl("topic", "create", "new", "--type=lite", "--queues=1")
    server.ctl("group", "create", "everything", "--channels=all")
    for topic in ("t-lite", "new"):
        fill(server, {"a": 2}, topic)
        fill(server, {"b": 2}, topic)
    server.stop(signal.SIGKILL)
    server.start()

    for topic, scope, wanted, count in (("t-lite", "queue", [8, 9, 10], 11), ("new", "channel", [0, 1, 2], 5)):
        same(server.json("topic", "describe", topic)["offsetsCountIn"], scope)
        same(server.json("send", topic, "third", "--channel=b")["offset"], wanted[2], topic)
        same(offsets(server, "receive", topic, "--group=g", "--channel=b", "--max=3", "--ack"), wanted, topic)
        of_all = offsets(server, "receive", topic, "--group=everything", f"--max={count}", "--ack")
        same(sorted(of_all), list(range(count)), topic)


@case("channel operations: every replica goes on counting a channel whose messages are gone")
def _(context):
    cluster = Cluster(context, "--broker.retention.time=2s", "--broker.retention.check_interval=1s")
    server = with_topic(cluster.registry, {"idle": 6})
    server.ctl("topic", "create", "filler")
    first = cluster.leader()
    oldest = {broker: segments(broker)[0] for broker in cluster.brokers}

    def is_removed():
        server.ctl("send", "filler", stdin="x" * 500_000)
        return "retention_removes" in cluster.brokers[first].text()

    until(is_removed, 60, "retention removes the first segment")
    for broker in cluster.brokers:
        until(lambda one=broker: not oldest[one].exists(), 60, "the replica has removed it")
    for turn in (1, 2):
        cluster.lead_with((first + turn) % 3)
        same(server.json("send", "t", "later", "--channel=idle")["offset"], 5 + turn)


@case("channel operations: a registry lists channels with lag, subscribers and next message, in pages", gate=True)
def _(context):
    shards = ShardsWithConsole(context, "a", "b")
    counts = {f"c{number}": 3 for number in range(12)}
    server = with_topic(shards.registry, counts, "--shards=b")
    same(take(server, "c1", 2), ["c1 0", "c1 1"])

    same(lags(server), counts | {"c1": 1})
    same(idle_balance(server), {"offered": 36, "acknowledged": 2, "unread": 34})
    first = server.json("channel", "list", "t", "--max=5")
    names = [one["name"] for one in first["channels"]]
    same((len(names), sorted([*names, *channels(server, "--page", first["nextPage"])])), (5, sorted(counts)))
    exact, *others = channels(server, "--search=c1")
    same((exact, sorted(others)), ("c1", ["c10", "c11"]))
    with consuming(server, "t", "g", "--channel=c1", "--channel=empty", "--invisible=10m"):
        (held,) = until(lambda: server.json("group", "deliveries", "g"), 20, "the consumer has the message")
        same(set(channels(server, "--group=g", "--subscribed")), {"c1", "empty"})
        (behind,) = channels(server, "--group=g", "--behind").values()
        same((behind["subscribers"], place_of(behind["next"])), ([held["clientId"]], place_of(held)))
        check("held for" in server.ctl("channel", "list", "t", "--group=g"), "the table lacks the next message")
        same(balance(server), {"offered": 36, "acknowledged": 2, "waiting": 1, "unread": 33})

    server.ctl("topic", "create", "plain")
    refused(server, "channel list plain", "lite")
    refused(server, "channel list nothing", "nothing", NOT_FOUND)
    refused(server, "channel list t --group nobody", "nobody", NOT_FOUND)
    refused(server, "channel list t --page nonsense", "page")
    for request in ({}, {"topic": "t", "which": 9}, {"topic": "t", "which": "BEHIND"}):
        shards.api("ListChannels", status=400, **request)
    shards.brokers["b"].stop()
    refused(server, "channel list t", "shard b", UNREACHABLE)


@case(
    "channel operations: a topic that an early client has created becomes lite by the command in the error", gate=True
)
def _(context):
    server = context.server()
    refused(server, "send t body --channel x", "topic update t --type lite")
    server.ctl("topic", "update", "t", "--type=lite")
    fill(server, {"x": 1, "y": 1})
    same(take(server, "x", 1), ["x 0"])


@case("channel operations: what a lite topic cannot do is refused with the reason", gate=True)
def _(context):
    server = with_topic(Shards(context, "a", "b").registry, {"x": 1}, "--shards=a")
    server.ctl("topic", "create", "plain", "--type=mixed")
    server.ctl("send", "plain", "body")
    same(len(server.json("topic", "create", "empty", "--type=lite")["shards"]), 1)
    server.ctl("group", "create", "everything", "--channels=all")
    server.ctl("group", "create", "everybody", "--mode=broadcast")
    for command, reason in {
        "topic create wide --type lite --shards a,b": "because of its channels",
        "topic update t --shards b": "stays with its channels",
        "topic update t --queues 8": "channels are spread",
        "topic update empty --queues 8": "channels are spread",
        "topic update empty --type fifo": "to or from lite",
        "topic update plain --type lite": "has had messages",
        "topic update t --compact on": "cannot be compacted",
        "topic update t --keep-unconsumed 1d": "never be read",
        "topic update t --max-messages 5": "never be read",
        "send t body": "channel",
        "send t body --channel a.b": "a.b",
        "send t body --channel x --delay 1s": "excludes",
        "send plain body --channel x": "lite",
        "receive t --group g": "add --channel NAME",
        "receive t --group g --exec cat": "add --channel NAME",
        "receive t --group g --channel x --tag red": "--channels all",
        "receive t --group everybody --channel x": "--channels all",
        "receive t --group everything --channel x": "all",
        "receive plain --group g --channel x": "lite",
    }.items():
        refused(server, command, reason)
    refused(server, "shard drain a", "lite topics", CONFLICT)
    refused(server, "subscription update g t --tag red", "--channels all", CONFLICT)
    refused(server, "group create everything", "other settings", CONFLICT)
    same(take(server, "x", 1), ["x 0"])
    same(server.receive("t", "everything", 1)[0]["channel"], "x")


@case("channel operations: a group without channels is told so, all is well, and no metric names a channel")
def _(context):
    server, api = standalone(context)
    with_topic(server, {"chat-17": 3})
    server.ctl("group", "create", "g")
    server.ctl("subscription", "create", "g", "t")

    same((api.causes("g"), api.lag("g")), (["no_channels"], 0))
    ordinary = Consumer(server)
    until(lambda: api.figures("g")["consumers"], 20, "the consumer is there")
    check("fulmarctl group update g --channels all" in server.ctl("group", "why", "g"), "the remedy is missing")
    check("without a subscriber" in server.ctl("group", "describe", "g"), "unread is not explained")
    server.ctl("cluster", "health")
    server.ctl("doctor", "t")
    unread = 'fulmar_broker_group_balance_messages{group="g",part="unread"'
    until(lambda: server.metric(unread) == 3, 20, "the metric has the unread messages")
    same(server.metric("fulmar_broker_group_lag"), 0)
    check("chat-17" not in server.http("/metrics")[1], "a channel is a label")
    server.ctl("group", "update", "g", "--channels=all")
    same(list(ordinary.take(3)), [f"chat-17 {at}" for at in range(3)])
    same(api.causes("g"), [])
    ordinary.finish()


@case("channel operations: only groups with a stuck channel are blamed, however much stays unread")
def _(context):
    server, api = standalone(context)
    with_topic(server, {"old": 6}, "--queues=1")
    wanted = {"fine": None, "idle": None, "holds": "unacknowledged", "fails": "blocked"}
    for group in [*wanted, "late"]:
        api.group(group, "t", maxAttempts=1000)
    with (
        repeating(lambda: api.store([message("t", "x", liteTopic=name) for name in ["read", *["unread"] * 20]])),
        consuming(server, "t", "fine", "--channel=read", "--ack"),
        consuming(server, "t", "idle", "--channel=silent", "--ack"),
        consuming(server, "t", "holds", "--channel=read", "--invisible=10m"),
        consuming(server, "t", "fails", "--channel=read", "--exec=false"),
    ):
        verdicts(api, wanted)
        same((api.causes("fine"), api.causes("idle")), ([], []))
        check("only channels that have a subscriber" in server.ctl("group", "why", "idle"), "the lag is not explained")
        check("channel list t --group fails --behind" in server.ctl("group", "why", "fails"), "no way to the channel")

        def has_caught_up():
            check(set(causes := api.causes("late")) <= {"no_channels"}, "a new subscriber of old messages has", causes)
            return lags(server, group="late")["old"] == 0

        with consuming(server, "t", "late", "--channel=old", "--exec=sleep 0.3"):
            until(has_caught_up, 30, "the old messages are done")


@case("channel operations: lookups, handles, remedies, dead letters and workers keep the channel")
def _(context):
    server = with_topic(context.server("--broker.receive.min_invisible_duration=1s"), {"b": 1})
    server.ctl("send", "t", "--lines", "--channel=a", stdin="acknowledged\nskipped\ndead\nlast")
    receive = ("receive", "t", "--group=g", "--channel=a", "--invisible=10m")
    (first,) = server.json(*receive)
    server.ctl("give-back", "t", first["receiptHandle"], "--group=g")
    (again,) = server.json(*receive)
    same((again["body"], again["attempt"]), ("acknowledged", 2))
    same(server.json("group", "deliver-now", "g", "--held")["messages"], 1)
    server.ctl("ack", "t", server.json(*receive)[0]["receiptHandle"], "--group=g")
    for how in ([], ["--dead-letter"]):
        check("channel a" in server.ctl(*receive), "receive does not show the channel")
        server.ctl("group", "skip", "g", *place_of(channels(server, "--group=g")["a"]["next"]), *how)
    same(idle_balance(server), {"offered": 5, "acknowledged": 1, "skipped": 1, "dead": 1, "unread": 2})
    found = {one["body"]: states(server, one["messageId"])["g"] for one in server.lines("message", "find", "t")}
    same(found, {body: body for body in ("acknowledged", "skipped", "dead")} | {"last": "waiting", "b 0": "waiting"})

    for command in (
        f"message get {first['messageId']}",
        f"message trace {first['messageId']}",
        "message find t",
        "dlq list g",
    ):
        check("channel a" in server.ctl(*command.split()), command, "does not show the channel")
        same(server.lines(*command.split())[-1]["channel"], "a", command)
    retry = server.run_ctl("dlq", "retry", "g")
    check(retry.returncode != 0 and "redrive" in retry.stdout + retry.stderr, retry)
    server.ctl("send", "t", "--from-json", stdin=server.ctl("dlq", "export", "g"))
    server.ctl("dlq", "redrive", "g")
    said = server.ctl("receive", "t", "--group=g", "--channel=a", "--exec", 'echo "$MESSAGE_CHANNEL $(cat)"')
    same(said.splitlines(), ["a last", "a dead", "a dead"])


@case("channel operations: resets and their previews, suspension, and the start of a group hold for all channels")
def _(context):
    server = with_positions(context.server())
    server.ctl("group", "create", "new", "--from=latest")
    server.ctl("send", "t", "a 4", "--channel=a")
    same(take(server, "a", 1, group="new"), ["a 4"])
    server.ctl("group", "suspend", "g")
    same(server.json("receive", "t", "--group=g", "--channel=a", "--wait=1s"), [])
    server.ctl("group", "resume", "g")
    reset = ("group", "reset-offset", "g", "--topic=t")

    same(server.json(*reset, "--to=latest", "--dry-run")["skipped"], "6")
    same(server.json(*reset, "--to=earliest", "--dry-run")["again"], "4")
    server.ctl(*reset, "--to=latest")
    same(lags(server), {"a": 0, "b": 0, "c": 0})
    same(idle_balance(server), {"offered": 10, "acknowledged": 4, "skipped": 6})
    server.ctl(*reset, "--to=earliest")
    same(take(server, "b", 1), ["b 0"])
    same(lags(server), {"a": 5, "b": 1, "c": 3})
    server.ctl("subscription", "delete", "g", "t", "--force")
    same(take(server, "b", 1), ["b 0"])


@case("channel operations: dedup window, time to live, retention and quotas apply to a lite topic")
def _(context):
    server = with_topic(context.server(), {"b": 5}, "--dedup-window=1h", "--queues=1")
    server.ctl("send", "t", "expires", "--channel=a", "--ttl=1ms")
    for _ in range(2):
        server.ctl("send", "t", "once", "--channel=a", "--message-id=once")
    same(take(server, "a", 1), ["once"])
    same(idle_balance(server), {"offered": 7, "acknowledged": 1, "expired": 1, "unread": 5})

    server.ctl("topic", "update", "t", "--retention-messages=3")
    until(lambda: lags(server) == {"a": 0, "b": 1}, 60, "the oldest messages are removed")
    same(take(server, "b", 1), ["b 4"])
    same(idle_balance(server), {"offered": 7, "acknowledged": 2, "expired": 1, "removed": 4})

    server.ctl("topic", "update", "t", "--quota-bytes=1")
    server.ctl("group", "update", "g", "--quota-bytes=1")
    server.ctl("send", "t", "x" * 1000, "--channel=a")
    refused(server, "send t more --channel b", "quota", status=1)
    take(server, "a", 1)
    refused(server, "receive t --group g --channel a", "quota", status=1)


@case("channel operations: RocketMQ's admin service knows the type, and refuses questions about one channel")
def _(context):
    server = with_positions(context.server())
    names = {"topic": {"name": "t"}, "group": {"name": "g"}}

    def ask(method, about, **more):
        return call(server, "apache.rocketmq.v2.Admin/" + method, {about: names[about], **more}, {})[0][0]

    same(ask("DescribeTopicStatus", "topic")["topicMessageType"], "LITE")
    same({one["systemProperties"]["liteTopic"] for one in ask("QueryMessage", "topic")["messages"]}, {"a", "b", "c"})
    same(ask("QueryMessage", "topic", liteTopic="a")["status"]["code"], "BAD_REQUEST")
    for method in ("DescribeGroupAccumulation", "ListConsumerConnection"):
        same(ask(method, "group", liteTopic="a")["status"]["code"], "NOT_IMPLEMENTED", method)


def with_positions(server):
    """The group is in the middle of one channel and at the end of another, and has never read the third."""
    with_topic(server, {"a": 4, "b": 2, "c": 3})
    server.ctl("group", "create", "g", "--channels=exclusive")
    for channel in "ab":
        take(server, channel, 2)
    return server


def check_positions(server, topic="t", group="g"):
    same(server.json("group", "describe", group)["channels"], "exclusive")
    same({name: lag for name, lag in lags(server, topic, group).items() if name != "bulk"}, {"a": 2, "b": 0, "c": 3})
    same(take(server, "a", 2, topic, group) + take(server, "c", 1, topic, group), ["a 2", "a 3", "c 0"])
    same(idle_balance(server, topic, group).keys(), {"offered", "acknowledged", "unread"})
    same(idle_balance(server, topic, group)["acknowledged"], 7)


@case("channel operations: a deleted topic and group come back with their positions, and namesakes get none", gate=True)
def _(context):
    server = with_positions(context.server())
    server.ctl("group", "delete", "g", "--force")
    same(take(server, "a", 1), ["a 0"], "for a new group of that name")
    server.ctl("topic", "delete", "t", "--force")
    same(take(with_topic(server, {"a": 1}), "a", 1), ["a 0"], "from a new topic of that name")

    server.ctl("topic", "undelete", "t", "--as", "back")
    server.ctl("group", "undelete", "g", "--as", "again")

    check_positions(server, "back", "again")
    for kind, name in (("group", "again"), ("topic", "back")):
        server.ctl(kind, "delete", name, "--force")
        server.ctl(kind, "create", name)
        said = server.run_ctl(kind, "undelete", name, "--replace").stderr
        check("restart their consumers" in said, said)


@case("channel operations: a backup and a rebuilt index have the channels and the positions", gate=True)
def _(context):
    server = with_positions(context.server())
    server.stop()

    context.fulmar("backup", "--data", server.data, "--to", "backup")
    context.fulmar("index", "rebuild", "--data", server.data)

    check_positions(restored(context))
    check_positions(server.start())


@case("channel operations: channels and positions come back from object storage alone")
def _(context):
    with storage(context) as objects:
        server = with_positions(context.server(*tier.FLAGS, environment=objects.environment))
        bulk = [context.random.randbytes(20_000).hex() for _ in range(200)]
        server.ctl("send", "t", "--lines", "--channel=bulk", stdin="\n".join(bulk))
        tier.await_moved(server)
        same(take(server, "a", 1, group="other"), ["a 0"], "from the storage")
        tier.await_uploaded(objects, bulk[-1].encode())
        server.stop(signal.SIGKILL)
        shutil.rmtree(server.data)

        context.fulmar(
            "restore", "--from", "s3://backups/live/shard-0", "--data", server.data, environment=objects.environment
        )

        check_positions(server.start())
