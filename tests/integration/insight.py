"""InsightService and its commands: rankings, causes of lag, history, previews and searches."""

import contextlib
import datetime
import subprocess
import time

from classic_consumer import FIRST, Member
from classic_pop import set_mode
from console_client import LISTEN, WRITABLE, Api, bodies, encoded, message
from harness import case, check, same, until
from shards import Shards


class ShardsWithConsole(Shards):
    def __init__(self, context, *names):
        super().__init__(context, *names, registry_flags=[LISTEN, WRITABLE])
        self.api = Api(self.registry)


def standalone(context):
    server = context.server(LISTEN, WRITABLE, "--broker.receive.min_invisible_duration=1s")
    return server, Api(server)


@contextlib.contextmanager
def consuming(server, topic, group, *options):
    """A consumer that stays connected. Without --ack, it fails every message."""
    command = [
        server.context.bin / "fulmarctl",
        "--endpoint",
        server.endpoint,
        "receive",
        topic,
        "--group",
        group,
        "--follow",
        *options,
    ]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def in_hours(hours):
    return f"{datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=hours):%Y-%m-%dT%H:%M:%SZ}"


def all_pages(api, find, **search):
    texts, page = [], ""
    while True:
        found = api("SearchMessages", find={**find, "page": page}, **search)["found"]
        texts += bodies(found)
        if not (page := found["nextPage"]):
            return texts


@case("insight: group why tells apart the ways in which a group is stuck", gate=True)
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.topic("payments", "FIFO")
    api.send("orders", *map(str, range(300)))
    api.send("payments", "first", "second", "third", messageGroup="alice")
    api.group("suspended", "orders", suspended=True)
    api.group("no_consumers", "orders")
    api.group("quota", "orders", quota={"messages": 1})
    api.group("blocked", "payments", maxAttempts=1000)
    api.group("retries", "payments", maxAttempts=1000, order="DELIVERY_ORDER_CONCURRENT")
    with (
        consuming(server, "orders", "quota", "--ack"),
        consuming(server, "payments", "blocked", "--invisible=1s"),
        consuming(server, "payments", "retries", "--invisible=1s"),
    ):
        for name in ("suspended", "no_consumers", "quota", "blocked", "retries"):
            until(lambda name=name: api.causes(name) == [name], 30, f"the cause {name}")
        check("offset 0 in queue 0" in server.ctl("group", "why", "blocked"), "the message that blocks")
    check("fulmarctl group resume suspended" in server.ctl("group", "why", "suspended"), "the remedy")
    server.ctl("group", "why", "nobody", status=3)


@case("insight: classic consumers have rates, history and causes like all others")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.group("billing", "orders")
    api.group("hanging", "orders")
    members = [Member(server, group, {"orders": "new"}, start=FIRST) for group in ("billing", "hanging")]

    def works():
        api.send("orders", "a", tag="new")
        members[0].consume(1)
        time.sleep(0.2)  # sets the rate
        return api.figures("billing")["backlog"].get("doneRate", 0) > 0

    until(works, 60, "a rate")
    figures = api.figures("billing")
    same((figures["consumers"], figures["causes"], figures["readings"][-1]["filters"]), (1, [], ["new"]))
    until(lambda: api.causes("hanging") == ["stalled"], 90, "a consumer that does nothing")
    history = server.json("cluster", "history", "--group", "billing")["history"]
    same(history["lag"][0], "NaN", "before the start")
    check(any(rate != "NaN" and rate > 0 for rate in history["doneRate"]), "the rate is in the history")


@case("insight: what a classic consumer has handed back counts as lag, with its cause")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.send("orders", "a", "b")
    member = Member(server, "billing", ["orders"], start=FIRST)
    member.consume(2, fails=lambda _: True, delay_level=18)
    until(lambda: (api.lag("billing"), api.causes("billing")) == (2, ["retries"]), 30, "the waiting retries")


@case("insight: the preview of a reset changes nothing, and its numbers come true", gate=True)
def _(context):
    server, api = standalone(context)
    for kind in ("NORMAL", "FIFO"):
        api.topic(kind, kind)
        for number in range(10):
            api.send(kind, str(number), **({"messageGroup": str(number)} if kind == "FIFO" else {}))
        for options in (
            ["--max=2", "--ack"],
            ["--max=1", "--invisible=10m"],
            ["--max=3", "--ack"],
        ):  # 2 stays open, and 6 to 9
            server.ctl("receive", kind, "--group", kind, *options)
        reset = ["group", "reset-offset", kind, "--topic", kind]
        for target, wanted in (
            ("--to=earliest", ("5", "0")),
            ("--to=latest", ("0", "5")),
            ("--offset=7", ("0", "2")),
            ("--offset=4", ("2", "1")),
        ):
            preview = server.json(*reset, target, "--dry-run")
            same((preview["again"], preview["skipped"]), wanted, f"{kind} {target}")
        same(api.lag(kind), 5)
        server.ctl(*reset, "--offset=4")
        same(api.lag(kind), 5 + 2 - 1)
        server.ctl(*reset, "--time", preview["wayBack"])
        check(api.lag(kind) >= 8, "the way back")


@case("insight: health names a stalled archive, as cluster status does")
def _(context):
    cluster = ShardsWithConsole(context, "a")
    alone, its_api = standalone(context)
    for server, broker, api in ((alone, alone, its_api), (cluster.registry, cluster.brokers["a"], cluster.api)):
        api.topic("orders")
        api.group("fulmar-archive", "orders")
        api.group("fulmar-archive-sound", "orders")
        same(api("GetHealth")["problems"], [])
        archive = Member(broker, "fulmar-archive", ["orders"], "vault@7@archive-stalled")
        until(lambda server=server: "archive_stalled" in str(server.cluster()), 30, "the status names it")
        same(
            [(problem["code"], problem["arguments"]) for problem in api("GetHealth")["problems"]],
            [("archive_stalled", {"group": "fulmar-archive", "host": "vault"})],
        )
        same(archive.members(), [archive.client])


@case("insight: the marks of groups that pop are in no ranking")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.group("billing", "orders")
    set_mode(server, "billing", "orders", "POP")
    api.topic("shop%later")
    until(lambda: api("RankTopics", filter="later")["total"], 30, "the shard knows both")
    same([topic["name"] for topic in api("RankTopics", filter="%")["topics"]], ["shop%later"])


@case("insight: a topic lists the group that waits for it but has never connected")
def _(context):
    _, api = standalone(context)
    api("CreateGroup", group={"name": "billing"})
    for topic in ("orders", "parcels"):
        api.topic(topic)
        api.send(topic, "a", "b")
    api("CreateSubscription", group="billing", topic="orders")
    readings = api("ExplainTopic", name="orders")["readings"]
    same([(reading["group"], reading["backlog"]["lag"]) for reading in readings], [("billing", "2")])
    same(api("ExplainTopic", name="parcels")["readings"], [], "nobody reads this one")


@case("insight: receive --follow outlasts a quota that refuses it")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.send("orders", *["x" * 100] * 50)
    api.group("billing", "orders", quota={"bytes": 10})
    with consuming(server, "orders", "billing", "--ack", "--wait=1s"):
        until(lambda: server.metric('fulmar_broker_throttled_total{call="receive"') >= 2, 30, "a second refusal")
        same(api.causes("billing"), ["quota"])
        server.ctl("group", "update", "billing", "--quota-bytes=0")
        until(lambda: api.lag("billing") == 0, 30, "the rest")


@case("insight: rankings filter, sort and page")
def _(context):
    server, api = standalone(context)
    for name, count in (("Orders-eu", 1), ("orders-us", 3), ("parcels", 2)):
        api.topic(name)
        api.send(name, *"x" * count)
        api.group(f"of-{name}", name)
    for number in range(210):  # more than one slice of the shard
        api("CreateGroup", group={"name": f"idle-{number}"})

    def names(kind, *options):
        return [row["name"] for row in server.json(kind, "top", *options)[kind + "s"]]

    same(names("topic"), ["orders-us", "parcels", "Orders-eu"])
    same(names("topic", "--filter=ORDERS", "--by=name"), ["Orders-eu", "orders-us"])
    same(names("group", "--skip=1", "--max=1"), ["of-parcels"])
    same(names("group", "--skip=4294967295"), [])
    same(api("RankGroups")["total"], 213)
    check("of-parcels" in server.ctl("topic", "groups", "parcels"), "the groups of a topic")


@case("insight: searches run backward, by text and over delayed messages, across shards and pages", gate=True)
def _(context):
    cluster = ShardsWithConsole(context, "a", "b")
    api = cluster.api
    api.topic("orders", queues=3)
    api.topic("later", "DELAY")
    for batch in range(6):
        api.send("orders", *(f"order {batch}-{number}" for number in range(100)))
    forward = all_pages(api, {"topic": "orders", "maxMessages": 1000})
    same(len(set(forward)), 600)
    same(all_pages(api, {"topic": "orders", "maxMessages": 70}, newestFirst=True), forward[::-1])
    same(
        all_pages(api, {"topic": "orders", "maxMessages": 2}, bodyContains=encoded("-42")),
        [text for text in forward if "-42" in text],
    )
    same(len(cluster.registry.lines("message", "find", "orders", "--contains=3-42", "--newest-first")), 1)
    for hours in (3, 1, 4, 2):
        api.store([message("later", f"in {hours} h", deliveryTimestamp=in_hours(hours))])
    found = api("SearchMessages", delayed=True, find={"maxMessages": 3})["found"]
    same((bodies(found), found["more"]), (["in 1 h", "in 2 h", "in 3 h"], True))
    same([len(cluster.registry.lines("message", "find", topic, "--delayed")) for topic in ("later", "orders")], [4, 0])


@case("insight: with a silent shard, answers have the rest and name what is missing")
def _(context):
    cluster = ShardsWithConsole(context, "a", "b")
    api = cluster.api
    for shard in "ab":
        api.topic(f"on-{shard}", shards=[shard])
        api.send(f"on-{shard}", shard, keys=["4711"])
        api.group("billing", f"on-{shard}")
    same(api.lag("billing"), 2)
    cluster.brokers["b"].freeze()

    topics = api("RankTopics")
    same([(topic["name"], topic["incomplete"]) for topic in topics["topics"]], [("on-a", False), ("on-b", True)])
    group = api("ExplainGroup", name="billing")
    same((group["figures"]["backlog"]["lag"], group["figures"]["incomplete"]), ("1", True))
    search = api("SearchMessages", find={"key": "4711"})
    same(bodies(search["found"]), ["a"])
    for answer in (topics, group, search, api("GetHistory"), api("ExplainTopic", name="on-b")):
        same([missing["shard"] for missing in answer["missing"]], ["b"])
    same(api("ExplainTopic", name="on-a")["missing"], [])
    same(api("GetHealth")["problems"][0]["severity"], "DOWN")
    done = cluster.registry.run_ctl("--timeout=30s", "topic", "top", "--filter=on-b")
    check("shard b is missing" in done.stderr and done.stdout.splitlines()[1].split() == ["on-b", *"????"], done)


@case("insight: a send without a route creates its topic and is stored, on whichever shard the topic comes", gate=True)
def _(context):
    api = ShardsWithConsole(context, "a", "b", "c").api
    for number in range(9):
        api.send(f"new-{number}", "first")
        same(bodies(api("FindMessages", topic=f"new-{number}")), ["first"])


@case("insight: fulmarctl warns that a broker answers only for its own shard")
def _(context):
    cluster = ShardsWithConsole(context, "a")
    alone, _ = standalone(context)
    for command in (["group", "top"], ["cluster", "health"]):
        check("answers only for the topics and groups on a;" in cluster.brokers["a"].run_ctl(*command).stderr, command)
        same([server.run_ctl(*command).stderr for server in (cluster.registry, alone)], ["", ""], command)


@case("insight: a restart does not make a stalled group look well")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.group("hanging", "orders")
    api.send("orders", "a")
    with contextlib.closing(Member(server, "hanging", ["orders"]).socket):
        until(lambda: api.causes("hanging") == ["stalled"], 90, "it is stalled")
    server.stop()
    server.start()
    api = Api(server)

    def is_stalled_again():
        check(not api("GetHealth").get("allIsWell"), "all is said to be well")
        return api.causes("hanging") == ["stalled"]

    with contextlib.closing(Member(server, "hanging", ["orders"]).socket):
        until(is_stalled_again, 90, "its verdict")
