"""Stored subscriptions and their balances, as operators and clients meet them."""

import json
import signal

from classic_consumer import FIRST, Member
from classic_groups import fill, topic_with
from classic_producer import Producer
from differing_members import store_tagged, tags
from harness import case, check, same, until
from shards import Shards
from streams import Consumer
from streams_of_clusters import subscribed

USAGE, NOT_FOUND, CONFLICT = 2, 3, 4


def pairs(server, *options):
    return [(one["group"], one["topic"]) for one in server.json("subscription", "list", *options)]


def filters(server):
    return sorted(one["expression"] for row in server.json("subscription", "list") for one in row["filters"])


def lag(server, group="g"):
    return server.json("group", "describe", group)["lag"]


def balance(server, topic="t", group="g"):
    """The parts that are not 0, after a check that they add up."""
    (parts,) = [one for one in server.json("group", "describe", group)["balances"] if one.pop("topic") == topic]
    same(sum(parts.values()), 2 * parts["offered"], f"the sum of {parts}")
    return {part: messages for part, messages in parts.items() if messages}


def states(server, message_id):
    trace = server.lines("message", "trace", message_id, "--topic", "t")[0]
    return {one["group"]: one["state"] for one in trace["groups"]}


@case("subscriptions: a declared one has lag and keeps messages before any consumer runs", gate=True)
def _(context):
    server = context.server("--broker.retention.check_interval=1s")
    for name in ("t", "unread"):
        topic_with(server, 0, "--retention-messages", 2, "--keep-unconsumed", "1h", name=name)
    server.ctl("group", "create", "g")
    same(server.json("subscription", "create", "g", "t")["result"], "created")
    same(server.json("subscription", "create", "g", "t", "--from", "latest")["result"], "exists")
    for name in ("t", "unread"):
        fill(server, 5, name)

    same(server.json("subscription", "list", "--unread"), ["unread"])
    until(lambda: server.json("topic", "describe", "unread")["queueStates"][0]["messages"] == 2, 30, "retention")
    same(balance(server), {"offered": 5, "waiting": 5})
    same(len(server.receive("t", "g", 5)), 5)


@case("subscriptions: wrong names and starts are refused in words", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    server.ctl("group", "create", "g")
    for words, status, text in (
        (("create", "nobody", "t"), NOT_FOUND, "nobody"),
        (("create", "g", "nothing"), NOT_FOUND, "nothing"),
        (("create", "g", "t", "--from", "2999-01-01T00:00:00Z"), USAGE, "future"),
        (("create", "g", "%RETRY%g"), USAGE, "retries"),
        (("delete", "g", "t"), NOT_FOUND, "no subscription"),
        (("list", "--group", "nobody"), NOT_FOUND, "nobody"),
    ):
        refusal = server.ctl("subscription", *words, status=status)
        check(text in refusal, words, refusal)
    same(pairs(server), [])


@case("subscriptions: every kind of client makes one, and a deleted one leaves no lag", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 3, "--type", "normal")
    server.receive("t", "receiver", 3)
    Member(server, "classic", ["t"], start=FIRST).consume(3)
    stream = subscribed(server)
    until(lambda: pairs(server) == [("classic", "t"), ("g", "t"), ("receiver", "t")], 20, "all three are stored")
    check("in use" in server.ctl("subscription", "delete", "g", "t", status=CONFLICT))
    stream.finish()
    fill(server, 2)

    server.ctl("subscription", "delete", "receiver", "t")
    server.stop(signal.SIGKILL)
    server.start()

    same((lag(server, "receiver"), pairs(server, "--group", "receiver")), (0, []))
    same(lag(server, "classic"), 2)
    server.ctl("topic", "delete", "t", "--force")
    same(pairs(server), [])


@case("subscriptions: apply declares them, and export writes them for another cluster", gate=True)
def _(context):
    first, second = context.server(), context.server()
    text = "subscriptions: {g: {t: , u: {from: latest}}}\ntopics: {t: {}, u: {}}\ngroups: {g: {}}\n"
    for _ in range(2):
        first.ctl("apply", context.write("declared.yaml", text))
    same(pairs(first), [("g", "t"), ("g", "u")])

    second.ctl("apply", context.write("exported.yaml", first.ctl("export")))

    same(second.ctl("export"), first.ctl("export"))
    wrong = context.write("wrong.yaml", "subscriptions: {g: {t: {form: latest}}}\n")
    check("but no form" in first.ctl("apply", wrong, status=USAGE))


@case("subscriptions: filters are declared, exported and restored exactly, and wrong ones are refused", gate=True)
def _(context):
    first, second = context.server(), context.server()
    sql = "note = 'a \"b\" \\ ü'"
    text = json.dumps({"topics": {"t": {}}, "groups": {"g": {}}, "subscriptions": {"g": {"t": {}}}})
    first.ctl("apply", context.write("plain.yaml", text))
    without_filters = context.write("without.yaml", first.ctl("export"))

    first.ctl("subscription", "update", "g", "t", "--tag", "b||a", "--sql", sql)

    check("a || b (declared)" in first.ctl("subscription", "list"))
    second.ctl("apply", context.write("exported.yaml", first.ctl("export")))
    same(filters(second), ["a || b", sql])
    first.ctl("apply", context.write("plain.yaml", text))
    same(filters(first), ["a || b", sql], "a file that is not exact leaves them alone")
    first.ctl("apply", without_filters)
    same(filters(first), [])
    for wrong in (["--tag", "a|b"], ["--sql", "a >"], ["--tag", ""], [], ["--tag", "a", "--from-members"]):
        first.ctl("subscription", "update", "g", "t", *wrong, status=USAGE)
    listed = context.write("listed.yaml", "subscriptions: {g: {t: {tag: [a, b]}}}\n")
    check("a || b" in first.ctl("apply", listed, status=USAGE))
    first.ctl("group", "create", "other")
    check("has no subscription" in first.ctl("subscription", "update", "other", "t", "--tag", "a", status=NOT_FOUND))


@case("subscriptions: a look through a gateway leaves the backlog of a group without consumers", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "normal")
    shards.ctl("group", "create", "g")
    for broker in shards.brokers.values():
        store_tagged(broker, "p1", "r1", "p2")
    look = ("receive", "t", "--group", "g", "--max", 2, "--wait", "2s")

    same(len(shards.json(*look, "--tag", "r")), 2)
    same(shards.ctl(*look, "--tag", "x").count("queue"), 0)

    same((filters(shards.registry), lag(shards.registry)), ([], 6))
    same(sorted(one["body"] for one in shards.receive("t", "g", 4)), ["p1", "p1", "p2", "p2"])
    shards.ctl("group", "delete", "g")


@case("subscriptions: a rolling update that adds a topic has one start on both shards", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 1, "--retention-messages", 4)
    for broker in shards.brokers.values():
        fill(broker, 6)
    until(
        lambda: all(one["minOffset"] for one in shards.json("topic", "describe", "t")["queueStates"]), 30, "retention"
    )

    same(Member(shards.brokers["a"], "g", {"t": "*"}, "first").take("t", 0), 6)
    (made,) = until(lambda: shards.json("subscription", "list"), 10, "the subscription")
    fill(shards.brokers["b"], 2)

    check(made["from"] != "earliest", made)
    same(Member(shards.brokers["b"], "g", {"t": "*"}, "second").take("t", 0), 6)


@case("subscriptions: an operator ends the wait for a dropped tag, and deletes a dropped topic's", gate=True)
def _(context):
    server = context.server()
    for name in ("t", "u"):
        topic_with(server, 0, name=name)
    old = Member(server, "g", {"t": "a || b", "u": "*"}, "old")
    old.poll()
    until(lambda: pairs(server) == [("g", "t"), ("g", "u")], 10, "both are stored")
    new = Member(server, "g", {"t": "b"}, "new")
    refusal = server.ctl("subscription", "delete", "g", "u", status=CONFLICT)
    check(old.client in refusal and new.client not in refusal, refusal)
    old.leave()
    store_tagged(server, "a1", "b1")
    same(new.poll(), [])
    check("subscription update" in server.ctl("group", "why", "g"))

    server.ctl("subscription", "update", "g", "t", "--from-members")
    server.ctl("subscription", "delete", "g", "u")

    same([one.offset for one in new.consume(1, seconds=10)], [1])


@case("subscriptions: a shard that is added knows them, and the filters of members on other shards", gate=True)
def _(context):
    shards = Shards(context, "a")
    shards.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
    elsewhere = subscribed(shards.brokers["a"], filter=tags("b"))
    until(lambda: filters(shards.registry) == ["b"], 20, "its filter is stored")
    added = shards.add("b")
    shards.ctl("topic", "update", "t", "--shards", "a,b")
    store_tagged(added, "b1", "a1")
    until(lambda: lag(shards.registry) == 2, 20, "they count before anybody asks that shard")

    same(Consumer(added, filter=tags("a")).take(1), ["a1"])
    until(lambda: filters(shards.registry) == ["a", "b"], 20, "both shards have entered their filters")
    same(Consumer(added, filter=tags("b")).take(1), ["b1"])
    elsewhere.finish()
    until(lambda: balance(shards.registry) == {"offered": 2, "acknowledged": 2}, 20, "the balance")


@case("subscriptions: the balance adds up through a restart, and a trace says where a message stands", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0, "--type", "normal")
    for group in ("g", "idle"):
        server.ctl("group", "create", group)
        server.ctl("subscription", "create", group, "t")
    done, skipped = (server.json("send", "t", body)["messageId"] for body in "ab")
    server.json("receive", "t", "--group", "g", "--max", 1, "--ack")
    server.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "latest")
    held = server.json("send", "t", "c")["messageId"]
    server.json("receive", "t", "--group", "g", "--invisible", "1h")
    server.stop()
    server.start()

    same(balance(server), {"offered": 3, "acknowledged": 1, "skipped": 1, "waiting": 1})
    check("SKIPPED" in server.ctl("group", "describe", "g"))
    same(states(server, done), {"g": "acknowledged", "idle": "waiting"})
    same([states(server, one)["g"] for one in (skipped, held)], ["skipped", "in flight"])
    series = 'fulmar_broker_group_balance_messages{group="g",part="skipped"'
    until(lambda: server.metric(series) == 1, 20, "the metric")


@case("subscriptions: what a classic member hands back or gives up is not acknowledged", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 3)
    member = Member(server, "g", ["t"], start=FIRST)
    same(member.take("t"), 0)
    messages = member.pull("t", 0).messages
    member.send_back(messages[0], delay_level=18)
    member.send_back(messages[1], delay_level=-1)
    member.save("t", 3)

    same(balance(server), {"offered": 3, "acknowledged": 1, "dead": 1, "handedBack": 1})
    same(balance(server, "%RETRY%g"), {"offered": 1, "waiting": 1})


@case("subscriptions: a message whose copy a classic member sends itself is not acknowledged")
def _(context):
    server = context.server()
    topic_with(server, 3)
    member = Member(server, "g", ["t"], start=FIRST)
    same(member.take("t"), 0)
    for message, limit in zip(member.pull("t", 0).messages, (16, 0), strict=False):
        properties = f"RETRY_TOPIC\1t\2UNIQ_KEY\1{message.properties['UNIQ_KEY']}\2DELAY\00118\2"
        same(member.ask(310, message.body, a="p", b="%RETRY%g", e=0, f=0, i=properties, j=1, l=limit), (0, ""))
    member.save("t", 3)

    same(balance(server), {"offered": 3, "acknowledged": 1, "dead": 1, "handedBack": 1})

    for _ in range(2):  # as a producer that repeats a send
        Producer(server).store("t", b"twice", UNIQ_KEY="AB" * 16)
    for message in member.pull("t", 3).messages:
        properties = f"RETRY_TOPIC\1t\2UNIQ_KEY\1{'AB' * 16}\2"
        same(member.ask(310, message.body, a="p", b="%RETRY%g", e=0, f=0, i=properties, j=1, l=0), (0, ""))
    member.save("t", 5)
    same(balance(server), {"offered": 5, "acknowledged": 1, "dead": 3, "handedBack": 1})


@case("subscriptions: group why and doctor name members that differ", gate=True)
def _(context):
    server = context.server()
    for name in ("t", "u"):
        topic_with(server, 0, name=name)
    members = [Member(server, "g", {"t": "a"}, "old"), Member(server, "g", {"t": "a || b", "u": "*"}, "new")]
    for member in members:
        member.poll()

    for text in (server.ctl("group", "why", "g"), server.run_ctl("doctor").stdout):
        check("topics: t (old); t, u (new)" in text, text)
        check("filters in t: 'a" in text and "'a' (old)" in text, text)
    members[0].leave()
    check("differ" not in server.ctl("group", "why", "g"))


@case("subscriptions: group why names the filter of a member that has left, while messages wait for it")
def _(context):
    server = context.server()
    topic_with(server, 0)
    members = [Member(server, "g", {"t": tag}, tag) for tag in "ab"]
    for member in members:
        member.poll()
    members[1].leave()
    server.ctl("send", "t", "waits", "--tag", "b")

    check("'b' (its member has left" in server.ctl("group", "why", "g"))


@case("subscriptions: while a shard is away, a group's figures and searches say so")
def _(context):
    shards = Shards(context, "a", "b")
    registry = shards.registry
    ids = {}
    for name in "ab":
        registry.ctl("topic", "create", name, "--shards", name)
        ids[name] = registry.lines("send", name, "x")[0]["messageId"]
    registry.ctl("group", "create", "g")
    shards.brokers["b"].stop()

    for command in (["group", "describe", "g"], ["message", "get", ids["b"]], ["message", "trace", ids["b"]]):
        until(lambda one=command: "shard 'b' is not there now" in registry.run_ctl(*one).stderr, 15, command)
    for command in ("get", "trace"):
        found = registry.run_ctl("message", command, ids["a"])
        same((found.returncode, "shard 'b' is not there now" in found.stderr), (0, True))
    unread = registry.run_ctl("--output", "json", "subscription", "list", "--unread")
    same((unread.returncode, unread.stdout), (0, '["a"]\n'), "b may have readers that only its shard knows")
    check("1 topic(s) of missing shards" in unread.stderr, unread)
    for command in (["topic", "delete", "a"], ["group", "delete", "g"]):
        registry.ctl(*command)


@case("subscriptions: the lag of a group without any is only a metric, which is marked as a guess", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 4)
    server.ctl("group", "create", "g")
    until(lambda: server.metric('fulmar_broker_group_lag_messages{group="g"') == 4, 20, "the metric for autoscalers")
    same(server.metric('fulmar_broker_group_lag_is_guess{group="g"'), 1)
    same(lag(server), 0)
    check("All is well" in server.ctl("cluster", "health"))

    topic_with(server, 0, name="u")
    server.ctl("subscription", "create", "g", "u")

    until(lambda: server.metric('fulmar_broker_group_lag_messages{group="g"') == 0, 20, "the guess is over")
    same(server.metric("fulmar_broker_group_lag_is_guess"), 0)


@case("subscriptions: a trace says what a reset has skipped, and forgets an earlier group of that name", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
    done = server.json("send", "t", "done")["messageId"]
    server.receive("t", "g", 1)
    left = server.json("send", "t", "left")["messageId"]

    server.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "latest")
    same([states(server, one) for one in (done, left)], [{"g": "acknowledged"}, {"g": "skipped"}])

    server.ctl("group", "delete", "g", "--force")
    server.ctl("group", "create", "g", "--from", "latest")
    server.ctl("subscription", "create", "g", "t")
    same(states(server, done), {"g": "unknown"})


@case("subscriptions: what one classic member has passed and the next one has processed is acknowledged", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
    server.ctl("group", "create", "g", "--from", "earliest")
    for tag in "bcb":
        server.ctl("send", "t", tag, "--tag", tag)
    old = Member(server, "g", {"t": "a"}, "old")
    same(old.pull("t", old.take("t")).messages, [])
    old.socket.close()

    Member(server, "g", {"t": "a || b"}, "new").consume(2)

    same(balance(server), {"offered": 3, "acknowledged": 2, "filtered": 1})


@case("subscriptions: a topic that a classic member reads in the mode BROADCASTING is not called unread", gate=True)
def _(context):
    server = context.server()
    for topic in ("t", "other"):
        server.ctl("topic", "create", topic)

    member = Member(server, "g", ["t"], broadcast=True)
    member.poll()

    same(server.json("subscription", "list", "--unread"), ["other"])
