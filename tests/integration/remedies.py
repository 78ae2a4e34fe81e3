"""Single deliveries and clients, as an operator sees and settles them."""

import contextlib
import json

from classic_client import Client
from classic_consumer import FIRST, Member
from classic_groups import topic_with
from classic_pop import Popper, set_mode
from classic_port import SUCCESS
from grpc_calls import MESSAGING, call, start
from harness import case, check, same, until
from insight import ShardsWithConsole, consuming, standalone
from shards import Shards
from streams import Consumer
from subscriptions import NOT_FOUND, USAGE, balance


def deliveries(server, *options):
    return server.json("group", "deliveries", "g", *options)


def place_of(delivery):
    return [word for part in ("topic", "shard", "queue", "offset") for word in (f"--{part}", delivery[part])]


@case("remedies: on two shards, only held messages come again, and one is skipped or becomes a dead letter", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    server = shards.registry
    server.ctl("topic", "create", "t", "--queues", 1)
    for number in range(8):
        server.ctl("send", "t", f"m{number}")
        if number == 1:
            server.receive("t", "g", 2)
    holder = Consumer(server, invisible={1: 600})
    held = holder.take(6, settle=False)
    listed = deliveries(server)
    same(({one["shard"] for one in listed}, {one["state"] for one in listed}, len(listed)), ({"a", "b"}, {"held"}, 6))
    (client,) = [one for one in server.json("client", "list", "--group", "g") if one["memberships"][0]["holds"]]
    same(
        (client["id"], client["addresses"], client["memberships"][0]["holds"]),
        (listed[0]["clientId"], ["127.0.0.1"], 6),
    )
    holder.finish()

    same(server.json("group", "deliver-now", "g", "--held", "--dry-run")["messages"], 6)
    server.ctl("group", "deliver-now", "g", "--client", "somebody else", status=NOT_FOUND)
    server.ctl("group", "skip", "g", *place_of(listed[0]))
    server.ctl("group", "skip", "g", *place_of(listed[1]), "--dead-letter")
    same(server.run_ctl("group", "skip", "g", *place_of(listed[1])).returncode, NOT_FOUND)
    same(server.json("group", "deliver-now", "g", "--held")["messages"], 4)

    again = [one["body"] for one in server.receive("t", "g", 4)]
    (letter,) = [json.loads(line)["body"] for line in server.ctl("dlq", "export", "g").splitlines()]
    check(len({*again, letter}) == 5 and {*again, letter} < set(held), again, letter, held)
    same(balance(server), {"offered": 8, "acknowledged": 6, "skipped": 1, "dead": 1})


@case("remedies: if a shard goes away after the preview, the refusal says what was done")
def _(context):
    shards = ShardsWithConsole(context, "a", "b")
    server, api = shards.registry, shards.api
    server.ctl("topic", "create", "t", "--queues", 1)
    for number in range(4):
        server.ctl("send", "t", f"m{number}")
    holder = Consumer(server, invisible={1: 600})
    holder.take(4, settle=False)
    listed = api("ListDeliveries", group="g")["deliveries"]
    holder.finish()
    shards.brokers["a"].stop()

    refusal = api("SettleDeliveries", status=503, group="g", action="DELIVER_NOW", deliveries=listed)

    done = sum(one["shard"] == "b" for one in listed)
    check(f"done to {done} of the messages, and is not confirmed" in refusal["message"], refusal)


@case("remedies: a classic member is listed with its queues, and its connection to a registry is closed")
def _(context):
    shards = Shards(context, "a")
    server = shards.registry
    topic_with(shards.brokers["a"], 3)
    until(lambda: Client(server).try_send("other", b"x", 0)[0] == SUCCESS, 20, "the registry serves classic clients")
    member = Member(server, "g", ["t"], "10.0.0.7@worker", start=FIRST)
    until(lambda: member.rebalance() or ("t", 0) in member.offsets, 20, "it has the queue")
    member.pull("t", 0)

    (client,) = server.json("client", "list", "--filter", "WORKER")
    same((client["classic"], client["addresses"], client["memberships"][0]["holds"]), (True, ["127.0.0.1"], 3))
    same([(one["state"], one["offset"], one["heldBehind"]) for one in deliveries(server)], [("fetched", 0, 2)])
    check("classic consumers" in server.run_ctl("group", "deliver-now", "g", "--held").stderr, "it cannot help")
    server.ctl("client", "disconnect", client["id"])

    member.socket.settimeout(20)
    with contextlib.suppress(ConnectionResetError):
        while member.socket.recv(4096):
            pass
    until(lambda: not server.json("client", "list", "--filter", "worker"), 20, "it is gone")


@case("remedies: wrong requests are refused with what was expected", gate=True)
def _(context):
    server, api = standalone(context)
    server.ctl("group", "create", "g")
    same(server.run_ctl("group", "deliver-now", "g").returncode, USAGE)
    same(server.run_ctl("group", "deliveries", "other").returncode, NOT_FOUND)
    same(server.run_ctl("client", "disconnect", "nobody").returncode, NOT_FOUND)
    listed = {"shard": "shard-0", "topic": "t", "state": "HELD", "mark": "4294967296", "queue": -1, "offset": "-5"}
    for request, text in (
        ({"deliveries": [listed]}, "action must be"),
        ({"action": "SKIP"}, "expected 1 to 100"),
        ({"action": "SKIP", "deliveries": [listed] * 101}, "expected 1 to 100"),
        ({"action": "SKIP", "deliveries": [{**listed, "mark": "0"}]}, "as ListDeliveries gave it"),
    ):
        refusal = api("SettleDeliveries", status=400, group="g", **request)
        check(text in refusal["message"], request, refusal)
    same(api("SettleDeliveries", group="g", action="SKIP", deliveries=[listed]).get("settled", 0), 0)


@case("remedies: a member that pops counts once, and a skip is not its progress")
def _(context):
    server, api = standalone(context)
    topic_with(server, 3)
    member = Popper(server, "g", ["t"]).heartbeat()
    set_mode(server, "g", "t", "POP")
    member.pop("t", invisible_ms=600_000)
    until(lambda: api.causes("g") == ["unacknowledged"], 60, "it hangs")
    same(api.figures("g")["consumers"], 1)

    server.ctl("group", "skip", "g", *place_of(deliveries(server)[0]))

    def is_sampled():
        return api("GetHistory", group="g")["history"]["lag"][-1] == 2

    until(is_sampled, 90, "the next sample")
    same((api.figures("g")["backlog"].get("doneRate", 0), api.causes("g")), (0, ["unacknowledged"]))


@case("remedies: a client that has said that it ends is not listed, although its stream stays open")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t")
    who, group = {"x-mq-client-id": "leaver"}, {"name": "g"}
    settings = {"clientType": "PUSH_CONSUMER", "subscription": {"group": group}}
    with start(server, MESSAGING + "Telemetry", who, 120) as stream:
        print(json.dumps({"settings": settings}), file=stream.stdin, flush=True)
        until(lambda: server.json("client", "list", "--group", "g"), 20, "it is listed")

        call(server, MESSAGING + "NotifyClientTermination", {"group": group}, who)

        same(server.json("client", "list", "--group", "g"), [])
        stream.kill()


@case("remedies: a message that expires while a consumer has it can still be kept as a dead letter")
def _(context):
    server, api = standalone(context)
    server.ctl("topic", "create", "t", "--queues", 1, "--message-ttl", "3s")
    api.group("idle", "t")
    api.group("g", "t")
    api.group("classic", "t")
    member = Member(server, "classic", ["t"])
    api.send("t", "late")
    server.ctl("receive", "t", "--group", "g", "--invisible=10m")
    member.pull("t", member.take("t"))
    until(lambda: "has_expired" in api.causes("idle"), 30, "it has expired")

    for group in ("g", "classic"):
        (listed,) = server.json("group", "deliveries", group)
        server.ctl("group", "skip", group, *place_of(listed), "--dead-letter")
        same([json.loads(line)["body"] for line in server.ctl("dlq", "export", group).splitlines()], ["late"], group)


@case("remedies: a dry run is refused where the command is, and a misspelled name is no success", gate=True)
def _(context):
    server, api = standalone(context)
    api.topic("t")
    server.ctl("group", "create", "g", "--mode", "broadcast")

    def are_both_refused(words, status, *command):
        for dry_run in (["--dry-run"], []):
            said = server.ctl("group", *command, *dry_run, status=status)
            check(words in said, command, said)

    are_both_refused("has no client", USAGE, "reset-offset", "g", "--topic", "t", "--to", "earliest")
    with consuming(server, "t", "g", "--invisible=1h"):
        until(lambda: api.send("t", "x") or deliveries(server), 20, "the client holds a message")
        held = deliveries(server)[0]
        for option in ("--topic", "--client"):
            are_both_refused("misspelled", NOT_FOUND, "deliver-now", "g", "--held", option, "misspelled")
            are_both_refused("must not be empty", USAGE, "deliver-now", "g", "--held", option, "")
            server.ctl("group", "deliveries", "g", option, "misspelled", status=NOT_FOUND)
        right = ["--topic", "t", "--client", held["clientId"]]
        same(server.json("group", "deliver-now", "g", "--waiting", *right)["messages"], 0, "with the right names")
        for dry_run in (["--dry-run"], []):
            server.ctl("group", "skip", "g", *place_of(held), "--dead-letter", *dry_run)
        same(len(server.lines("dlq", "list", "g")), 1, "a broadcast group has dead letters too")
