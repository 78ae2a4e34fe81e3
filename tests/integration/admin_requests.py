"""Requests of the admin API do what they say, and no more than their preview has said."""

import re

from classic_producer import Producer
from console_client import LISTEN, WRITABLE, Api, bodies, message, with_users
from harness import ROOT, case, check, same, until
from insight import ShardsWithConsole, all_pages, in_hours, standalone


def half_consumed(server, api):
    api.topic("orders")
    api.send("orders", *"x" * 10)
    server.ctl("receive", "orders", "--group=billing", "--max=5", "--ack")


@case("requests: a field that is false moves no group", gate=True)
def _(context):
    server, api = standalone(context)
    half_consumed(server, api)
    wrong = [
        {"topic": "orders", "latest": False},
        {"topic": "orders", "earliest": False},
    ]

    for method in ("ResetGroupOffset", "PreviewReset"):
        for fields in wrong:
            api(method, 400, group="billing", **fields)
    api("GetHistory", 400, topic="")
    api("CreateSubscription", 400, group="billing", topic="orders", undelete=False)

    same(api.lag("billing"), 5)
    api("ResetGroupOffset", group="billing", latest=True)
    same(api.lag("billing"), 0, "without a topic, in all of them")


@case("requests: no further flag can be chosen by its mere presence", gate=True)
def _(context):
    text = "".join(file.read_text() for file in (ROOT / "protos/fulmar").rglob("*.proto"))
    text = re.sub(r"^message \w+Response \{$.*?^\}", "", text, flags=re.DOTALL | re.MULTILINE)  # Callers send none.
    flags = {
        name for body in re.findall(r"oneof \w+ \{(.*?)\}", text, re.DOTALL) for name in re.findall(r"bool (\w+)", body)
    }
    known = {"earliest", "latest", "everything", "undelete"}
    same(flags, known, "refuse false for a new flag in a oneof, and test that here")


@case("requests: a choice that the server does not know changes no setting")
def _(context):
    _, api = standalone(context)
    api.topic("orders", durability="DURABILITY_ASYNC")
    api.group("billing", "orders")
    for field in ("durability", "replication", "type"):
        api("UpdateTopic", 400, topic={"name": "orders", field: 77})
    for field in ("order", "from", "mode"):
        api("UpdateGroup", 400, group={"name": "billing", field: 77})
    same(api("DescribeTopic", name="orders")["topic"]["durability"], "DURABILITY_ASYNC")


@case("requests: a reset does no more than its preview said, whatever happens in between", gate=True)
def _(context):
    cluster = ShardsWithConsole(context, "a")
    server, api = cluster.registry, cluster.api
    half_consumed(server, api)
    subject = {"group": "billing", "topic": "orders"}

    replay = api("PreviewReset", **subject, earliest=True)
    server.ctl("receive", "orders", "--group=billing", "--max=1", "--ack")
    refusal = api("ResetGroupOffset", 400, **subject, earliest=True, atMost=replay["limits"])
    check("would now repeat 6 messages" in refusal["message"], refusal)
    same(api.lag("billing"), 4)

    skip = api("PreviewReset", **subject, latest=True)
    server.ctl("send", "orders", "after the preview")
    api("ResetGroupOffset", 400, **subject, latest=True, atMost=skip["limits"])
    api("ResetGroupOffset", **subject, time=skip["end"], atMost=skip["limits"])
    same([got["body"] for got in server.receive("orders", "billing", 1)], ["after the preview"])


@case("requests: a search by key has pages, over shards, topics, batches and delayed messages", gate=True)
def _(context):
    cluster = ShardsWithConsole(context, "a", "b")
    api, sent = cluster.api, []
    for shard in cluster.brokers:
        for topic in (f"orders-{shard}", f"parcels-{shard}"):
            api.topic(topic, "MIXED", shards=[shard])
            batch, later = ([f"{topic} {kind} {number}" for number in range(130)] for kind in ("now", "later"))
            api.send(topic, *batch, keys=["4711"])
            for text in later[:3]:
                api.send(topic, text, keys=["4711"], deliveryTimestamp=in_hours(1))
            sent += batch + later[:3]

    same(sorted(all_pages(api, {"key": "4711", "maxMessages": 50})), sorted(sent))
    first = cluster.registry.run_ctl("message", "find", "orders-a", "--key=4711", "--max=100")
    page = first.stderr.split("there may be more: ")[1].split()
    same(len(cluster.registry.lines("message", "find", "orders-a", "--key=4711", "--max=100", *page)), 33)


@case("requests: the pages of a key go on beyond what a shard gives at once")
def _(context):
    _, api = standalone(context)
    api.topic("orders", queues=3)
    for batch in range(23):
        api.send("orders", *(f"{batch}-{number}" for number in range(100)), keys=["4711"])
    found = all_pages(api, {"key": "4711", "maxMessages": 333})
    same((len(found), len(set(found))), (2300, 2300))


@case("requests: the next page of a key tells a limited user nothing about hidden messages")
def _(context):
    server = context.server(LISTEN, WRITABLE, with_users(context))
    for topic in ("orders", "salaries"):
        Api(server, "operator").topic(topic)
        Api(server, "app").store([message(topic, topic, keys=["4711"]) for _ in range(3)])
    viewer, find = Api(server, "viewer"), {"key": "4711", "maxMessages": 2}

    same(viewer("FindMessages", **find)["nextPage"], "")
    same(viewer("SearchMessages", find=find)["found"]["nextPage"], "")
    same(all_pages(viewer, {**find, "topic": "orders"}), ["orders"] * 3)


@case("requests: a message is found by the offsetMsgId that its classic producer got", gate=True)
def _(context):
    cluster = ShardsWithConsole(context, "a")
    api = cluster.api
    for topic in ("orders", "parcels"):
        api.topic(topic, queues=2)
    producer = Producer(cluster.brokers["a"])
    ids = [producer.store("orders", b"%d" % number, number % 2).fields["msgId"] for number in range(5)]

    for number, by_place in enumerate(ids):
        for find in ({"messageId": by_place}, {"messageId": by_place, "topic": "orders"}):
            same(bodies(api("SearchMessages", find=find)["found"]), [str(number)])
    same(cluster.ctl("message", "get", ids[3], "--raw"), "3")
    check("stored" in cluster.ctl("message", "trace", ids[3]), "the trace")
    same(api("FindMessages", messageId=ids[3], topic="parcels")["messages"], [], "in another topic")
    same(api("FindMessages", messageId=f"{int(ids[3], 16) + 1:032X}")["messages"], [], "between two messages")


@case("requests: the dead letters of a deleted group are listed, and wait for a person")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.send("orders", *"abc")
    api.group("shipping", "orders", maxAttempts=1)

    def are_dead():
        server.ctl("receive", "orders", "--group=shipping", "--max=32", "--invisible=1s", "--wait=1s")
        return api.figures("shipping")["deadLetters"] == "3"

    until(are_dead, 60, "dead letters")
    server.ctl("dlq", "retry", "shipping", "--max=1")
    api("DeleteGroup", name="shipping")

    def listed(order):
        groups = api("RankGroups", order=order)["groups"]
        return [(one["name"], one["deleted"], one["deadLetters"], one["waitingDeadLetters"]) for one in groups]

    until(lambda: listed("DEAD_LETTERS") == [("shipping", True, "3", "2")], 30, "the list of dead letters")
    same(listed("NAME"), [], "the list of groups")
    same([problem["code"] for problem in api("GetHealth")["problems"]], ["dead_letters"])
