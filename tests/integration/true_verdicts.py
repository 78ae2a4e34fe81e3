"""A verdict states only what was seen, also while servers restart, and the commands that it prints work."""

import time

from classic_consumer import FIRST, Member
from classic_pop import CHANGE_INVISIBLE, Popper
from classic_producer import Producer
from console_client import LISTEN, WRITABLE, Api
from harness import case, check, same, until
from insight import consuming, standalone
from message_client import HTTP, Caller, handles, http_of
from shards import Shards
from stuck_members import QUEUES, SECONDS, SlowMember, repeating, run_printed, run_remedy, sending, verdicts, working


def restart(server):
    server.listen = server.endpoint
    server.stop()
    return Api(server.start())


def causes_during(api, group, seconds):
    """The codes of all causes that the group has at some time."""
    seen, end = set(), time.monotonic() + seconds
    while time.monotonic() < end:
        seen.update(api.causes(group))
        time.sleep(0.5)  # sets the rate
    return seen


def two_shards(context):
    cluster = Shards(context, "a", "b", registry_flags=[LISTEN, WRITABLE, HTTP])
    cluster.api = Api(cluster.registry)
    cluster.api.topic("orders", queues=QUEUES)
    cluster.api.group("billing", "orders")
    for broker in cluster.brokers.values():
        until(lambda broker=broker: Producer(broker).offer("orders", b"first").code == 0, 30, "the topic")
    return cluster


@case("true verdicts: a registry that has just started misses no shard, unless one is away")
def _(context):
    cluster = two_shards(context)
    for _ in range(3):
        same(restart(cluster.registry)("GetHealth")["problems"], [])
        same(restart(cluster.registry).lag("billing"), 2)
    cluster.brokers["b"].stop()
    problem = restart(cluster.registry)("GetHealth")["problems"][0]
    same((problem["code"], problem["arguments"]["log"]), ("shard_away", "b"))


@case("true verdicts: after a restart, consumers are missed only when they have had the time to come back")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.group("billing", "orders")
    api.send("orders", "waits")
    same(api.causes("billing"), ["no_consumers"])
    api = restart(server)
    same(api("GetHealth")["allIsWell"], False)
    same(causes_during(api, "billing", 30), {"new_leader"})
    until(lambda: api.causes("billing") == ["no_consumers"], 30, "the verdict")


@case("true verdicts: nobody is blamed while a shard is away")
def _(context):
    cluster = two_shards(context)
    cluster.brokers["b"].stop()
    waiting = Member(cluster.brokers["a"], "billing", ["orders"], start=FIRST)
    with repeating(waiting.heartbeat), sending(cluster.brokers["a"], "orders"):
        same(causes_during(cluster.api, "billing", 40), {"measuring"})


@case("true verdicts: a consumer that works through long batches is not said to leave a shard unread")
def _(context):
    cluster = two_shards(context)
    caller, batch = Caller(http_of(cluster.registry)), []

    def finish_one():
        if not batch:
            batch.extend(handles(caller.receive("orders", "billing", invisibleTime="5m")))
        caller("acknowledge", topic="orders", group="billing", receiptHandles=[batch.pop(0)])

    for _ in range(2):
        cluster.api.send("orders", *"x" * 32)
    finish_one()
    with (
        sending(cluster.brokers["a"], "orders", 1),
        sending(cluster.brokers["b"], "orders", 1),
        repeating(finish_one, 1),
    ):
        same(causes_during(cluster.api, "billing", 75) - {"falling_behind", "measuring"}, {"too_slow"})


@case("true verdicts: a group that catches up slowly is not called too slow")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.group("billing", "orders")
    api.send("orders", *"x" * 1000)
    member = SlowMember(server, "billing", ["orders"], start=FIRST)

    def gain_one():
        api.send("orders", *"x" * 15)
        for _ in range(16):
            member.finish_one()

    with repeating(gain_one, 1):
        seen = verdicts(api, {"billing": "behind"})["billing"]["arguments"]
    check(int(seen["messages"]) < int(seen["before"]), seen)


@case("true verdicts: a group that becomes slow after a backlog is called slow, also beside a retry")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("billing", "orders")
    api.send("orders", *"x" * 500)
    popper, held = Popper(server, "billing", ["orders"]), []

    def finish_one():
        held.extend(popper.heartbeat().pop("orders", wait_ms=0, invisible_ms=3_600_000))
        if held:
            popper.settle(held.pop(0))

    with sending(server, "orders"):
        with repeating(finish_one, 0.03):
            until(lambda: time.sleep(0.5) or api.lag("billing") < 3, SECONDS, "the end of the backlog")
        with repeating(finish_one, 1):
            verdicts(api, {"billing": "too_slow"}, never=["catching_up"])
        popper.settle(held.pop(0), CHANGE_INVISIBLE, invisibleTime=60_000)
        with repeating(finish_one, 1):
            same(causes_during(api, "billing", 6), {"too_slow"})


@case("true verdicts: a group that keeps up just below its quota has no cause")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("billing", "orders", quota={"messages": 12})
    with working(Member(server, "billing", ["orders"], start=FIRST)), sending(server, "orders", 0.1):
        same(causes_during(api, "billing", 25), set())


@case("true verdicts: their commands work in a shell, whatever the names are")
def _(context):
    server, api = standalone(context)
    api.topic("eu|orders", "FIFO")
    api.topic("refunds")
    api.send("eu|orders", "first", "second", messageGroup="alice")
    api.group("a|suspended", "eu|orders", suspended=True)
    for group in ("a|blocked", "a|not_subscribed", "a|unacknowledged"):
        api.group(group, "eu|orders", maxAttempts=1000)
    with (
        consuming(server, "eu|orders", "a|blocked", "--exec=false"),
        consuming(server, "refunds", "a|not_subscribed", "--ack"),
        consuming(server, "eu|orders", "a|unacknowledged", "--invisible=1h"),
    ):
        for code in ("suspended", "not_subscribed", "unacknowledged", "blocked"):
            until(lambda code=code: time.sleep(0.5) or api.causes(f"a|{code}") == [code], SECONDS, code)
            for command in server.ctl("group", "why", f"a|{code}").split("`")[1::2]:
                if command.startswith("fulmarctl"):
                    run_printed(server, command + (" --dead-letter" if " skip " in command else ""))
    [notice] = [one for one in api("GetHealth")["problems"] if one["code"] == "dead_letters"]
    check("a|blocked" in run_remedy(server, notice), notice)


@case("true verdicts: the position of a group that has changed to BROADCASTING is left over, and can be deleted")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    old = Member(server, "billing", ["orders"], "old")
    old.poll()
    old.leave()
    with working(Member(server, "billing", ["orders"], "new", broadcast=True)), sending(server, "orders"):
        run_remedy(server, verdicts(api, {"billing": "position_left_over"})["billing"])
        until(lambda: api.causes("billing") == ["untracked"], 30, "the end of the cause")
        same((causes_during(api, "billing", 6), api.lag("billing")), ({"untracked"}, 0))


@case("true verdicts: a classic member that has left a broadcast group does not put the others behind")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    server.ctl("group", "create", "caches", "--mode=broadcast")
    leaves, stays = (Member(server, "caches", ["orders"], client) for client in ("leaves", "stays"))
    leaves.poll()
    leaves.leave()
    with working(stays), sending(server, "orders"):
        same(causes_during(api, "caches", 22), set())


@case("true verdicts: the skip for a blocked client of a broadcast group works beside another client")
def _(context):
    server, api = standalone(context)
    api.topic("orders", "FIFO")
    server.ctl("group", "create", "caches", "--mode=broadcast", "--max-attempts=1000")
    with (
        consuming(server, "orders", "caches", "--exec=false"),
        consuming(server, "orders", "caches", "--exec=false"),
    ):

        def have_both_failed():
            api.send("orders", "fails", "waits", messageGroup="alice")
            time.sleep(0.5)  # sets the rate
            return len({one["clientId"] for one in api("ListDeliveries", group="caches")["deliveries"]}) == 2

        until(have_both_failed, SECONDS, "both clients")
        cause = verdicts(api, {"caches": "blocked"})["caches"]
        check("--client=" in cause["remedy"], cause)
        run_remedy(server, cause)


@case("true verdicts: members that differ are named once, although each shard knows other members")
def _(context):
    cluster = two_shards(context)
    members = [
        Member(broker, "billing", {"orders": tag}, shard + tag)
        for shard, broker in cluster.brokers.items()
        for tag in "xy"
    ]
    for member in members:
        member.pull("orders", member.take("orders"))
    same(cluster.api.causes("billing").count("members_differ"), 1)


@case("true verdicts: a registry that cannot reach the offset service is not said to be silent")
def _(context):
    cluster = Shards(context, "a")
    cluster.ctl("topic", "create", "orders")
    cluster.offset.stop()
    said = cluster.registry.run_ctl("topic", "describe", "orders").stderr
    check("offset service" in said and "no answer from" not in said, said)


@case("true verdicts: a transaction can be decided by the id of its message", gate=True)
def _(context):
    cluster = Shards(context, "a", "b")
    kept, dropped = (cluster.json("send", "payments", "x", "--half")["messageId"] for _ in range(2))
    cluster.ctl("transaction", "rollback", dropped)
    cluster.ctl("transaction", "commit", kept)
    cluster.ctl("transaction", "commit", dropped, status=3)
    same([one["messageId"] for one in cluster.receive("payments", "billing", 1)], [kept])
    same(cluster.json("transaction", "list"), [])
