"""GetHealth says that all is well only if no message is refused, is lost, or waits for a person."""

import re

from classic_producer import Producer
from console_client import LISTEN, WRITABLE, Api, message
from harness import ROOT, case, check, same, until
from insight import ShardsWithConsole, consuming, standalone

PARKS_SOON = [
    "--broker.transaction.first_check=200ms",
    "--broker.transaction.check_interval=200ms",
    "--broker.transaction.max_checks=1",
]


def await_problems(api, *codes):
    """Returns them, once the health has exactly these."""

    def has_them():
        health = api("GetHealth")
        return health if [problem["code"] for problem in health["problems"]] == list(codes) else None

    health = until(has_them, 60, f"the problems {codes}")
    same(health["allIsWell"], not codes, "all is well")
    return health["problems"]


def losses(api, group):
    return {(loss["topic"], loss["kind"]): int(loss["messages"]) for loss in api.figures(group)["losses"]}


def overfill(api, topic, count):
    """Returns how many of the sends were refused."""
    return sum(api("SendMessage", messages=[message(topic, "x")])["status"]["code"] != "OK" for _ in range(count))


def park_transaction(server, topic):
    """Its producer is asked, and does not answer."""
    producer = Producer(server).heartbeat()
    producer.half(topic, b"a payment")
    until(lambda: server.json("transaction", "list", "--parked"), 60, "the transaction is parked")


@case("health: a full topic and the sends that it refuses are one problem")
def _(context):
    server, api = standalone(context)
    api.topic("orders", capacity={"messages": 5})
    check("All is well" in server.ctl("cluster", "health"), "before the sends")

    same(overfill(api, "orders", 25), 20, "refused")

    full, refused = await_problems(api, "topic_full", "sends_refused")
    same((full["arguments"]["topic"], refused["arguments"]["calls"], refused["partOf"]), ("orders", "20", 0))
    done = server.run_ctl("cluster", "health")
    check(done.returncode == 7 and "orders is full" in done.stdout and "All is well" not in done.stdout, done)


@case("health: a topic that is full by its bytes is named until it has room again")
def _(context):
    server, api = standalone(context)
    api.topic("orders", capacity={"bytes": 1000})
    refused = overfill(api, "orders", 40)
    check(20 <= refused < 40, refused)

    full, _ = await_problems(api, "topic_full", "sends_refused")
    same(full["arguments"], {"topic": "orders", "shards": "shard-0", "limits": "max-bytes 1000", "limit": "1000"})

    server.receive("orders", "g", 40 - refused)
    await_problems(api, "sends_refused")


@case("health: a topic that has refused a large message is not full once it has stored a small one")
def _(context):
    _, api = standalone(context)
    api.topic("orders", capacity={"bytes": 1000})
    api.send("orders", "x" * 300)
    check(api("SendMessage", messages=[message("orders", "x" * 700)])["status"]["code"] != "OK", "it is refused")
    await_problems(api, "topic_full")

    api.send("orders", "x")

    await_problems(api)


@case("health: what a full topic drops does not count as done")
def _(context):
    server, api = standalone(context)
    server.ctl("topic", "create", "t", "--queues", 1, "--max-messages", 2, "--overflow", "drop-oldest")
    server.ctl("group", "create", "g")
    server.ctl("subscription", "create", "g", "t")

    def backlog():
        overfill(api, "t", 5)
        return api("ExplainGroup", name="g")["figures"]["backlog"]

    for _ in range(2):  # the first sample of a group only begins its count
        first = backlog().get("inRate", 0)
        until(lambda first=first: backlog().get("inRate", 0) != first, 60, "another sample")
    same(backlog()["doneRate"], 0, "done in a second")


@case("health: sends over a quota are named as such")
def _(context):
    _, api = standalone(context)
    api.topic("orders", quota={"bytes": 1})
    check(overfill(api, "orders", 25), "none was refused")
    check("over its quota" in await_problems(api, "sends_over_quota")[0]["remedy"], "the client's error is shown")


@case("health: what a full topic drops on two shards is one problem, and its group counts it", gate=True)
def _(context):
    cluster = ShardsWithConsole(context, "a", "b")
    api = cluster.api
    api.topic("orders", capacity={"messages": 5, "overflow": "OVERFLOW_DROP_OLDEST"})
    api.group("billing", "orders")
    for broker in cluster.brokers.values():
        producer = Producer(broker)
        for _ in range(25):
            producer.store("orders", b"x")

    until(lambda: losses(api, "billing") == {("orders", "DROPPED"): 40}, 60, "the group's count")
    cluster.receive("orders", "billing", 10)

    same(await_problems(api, "dropping")[0]["severity"], "DEGRADED")
    until(lambda: api.causes("billing") == ["dropping"], 30, "the group does not simply keep up")
    check(re.search(r"billing +orders +40 +dropped", cluster.ctl("group", "why", "billing")), "group why")
    api("DeleteTopic", name="orders")
    await_problems(api)


@case("health: expiring messages are a note, but not all is well", gate=True)
def _(context):
    server, api = standalone(context)
    api.topic("prices", messageTtl="0.001s")
    api.group("billing", "prices")
    api.send("prices", *"x" * 100)
    server.ctl("group", "describe", "billing")  # takes longer than they live

    with consuming(server, "prices", "billing", "--ack"):
        until(lambda: losses(api, "billing") == {("prices", "EXPIRED"): 100}, 60, "the group's count")

    same(await_problems(api, "expiring")[0]["severity"], "NOTE")


@case("health: retention that overtakes a group is named, also beyond the limit of metrics' series")
def _(context):
    server = context.server(LISTEN, WRITABLE, "--broker.retention.check_interval=50ms", "--metrics.max_series=0")
    api = Api(server)
    api.topic("orders", retention={"messages": 2})
    api.group("billing", "orders")
    api.send("orders", *"x" * 10)

    until(lambda: losses(api, "billing") == {("orders", "REMOVED"): 8}, 60, "the group's count")

    same(await_problems(api, "removing")[0]["arguments"]["group"], "billing")


@case("health: a parked transaction and a group without consumers wait for a person")
def _(context):
    server = context.server(LISTEN, WRITABLE, *PARKS_SOON)
    api = Api(server)
    park_transaction(server, "payments")
    await_problems(api, "parked_transactions")
    server.ctl("transaction", "commit", server.json("transaction", "list")[0]["id"])
    await_problems(api)

    api.group("billing", "payments")

    until(lambda: api("GetHealth")["troubledGroups"] == 1, 30, "the group is counted")
    same(api("GetHealth")["allIsWell"], False)


@case("health: the counts of losses pass every event of the shard on to the metrics", gate=True)
def _(context):
    events = set(re.findall(r"virtual void (On\w+)", (ROOT / "services/broker/api/shard_observer.h").read_text()))
    passed = set(re.findall(r"next_\.(On\w+)", (ROOT / "services/insight/loss_counts.h").read_text()))
    check(events, "no event was found")
    same(events - passed, set(), "missing in services/insight/loss_counts.h")


@case("health: a topic that waits for its archive is named as full, although its consumers keep up")
def _(context):
    server, api = standalone(context)
    server.ctl("topic", "create", "t", "--queues", 1, "--max-messages", 3, "--overflow", "archive")
    api.send("t", "a", "b", "c")
    server.receive("t", "g", 3)

    check(server.run_ctl("--timeout=2s", "send", "t", "d").returncode != 0, "the send is refused")

    until(lambda: "topic_full" in [one["code"] for one in api("GetHealth").get("problems", [])], 30, "the notice")
