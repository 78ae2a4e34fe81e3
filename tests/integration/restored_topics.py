"""`fulmar restore-topic` copies a topic from a backup into a running cluster."""

import time

from access import as_user
from classic_client import Client
from harness import case, check, same, until
from released import unpack
from shards import MOVE_SECONDS, Shards
from tier import fill
from whole_restores import back_up

USERS = """users:
  operator: {secret: a-secret-of-the-tests, admin: true, pub: ["*"], sub: ["*"], groups: ["*"]}
  app: {secret: a-secret-of-the-tests, pub: ["*"]}
"""


def copy(context, server, topic, *flags, source="all", **options):
    return context.fulmar("restore-topic", topic, "--from", source, "--endpoint", server.endpoint, *flags, **options)


def received(server, topic, count, group="new"):
    messages = server.receive(topic, group, count, wait="30s")
    same(server.json("receive", topic, "--group", group, "--wait", "1s"), [], "further messages")
    return messages


def bodies(messages):
    return [one["body"] for one in messages]


@case("restored topics: a deleted one comes back with its ids, properties, delayed and committed messages", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "mixed", "--queues", 1)
    server.ctl("send", "other", "of another topic")
    server.ctl("send", "t", "plain", "--tag", "red", "--key", "k1", "--key", "k2", "--property", "size=9")
    server.ctl("send", "t", "grouped", "--message-group", "m")
    server.ctl("send", "t", "was due", "--delay", "1s")
    server.ctl("recall", "t", server.json("send", "t", "recalled", "--delay", "1h")["recallHandle"])
    server.ctl("send", "t", "still delayed", "--delay", "1h")
    for body in ("commit", "rollback", "open"):
        transaction = server.json("send", "t", body, "--half")["transactionId"]
        if body != "open":
            server.ctl("transaction", body, transaction)
    original = received(server, "t", 4, "g")
    server.ctl("topic", "delete", "t", "--force")
    back_up(context, {"server": server})

    plan = copy(context, server, "t", "--dry-run")
    for part in (
        "gets 4 messages",
        "1 that were still delayed",
        "1 half messages",
        "also those that they had consumed",
    ):
        check(part in plan, plan)
    server.ctl("topic", "describe", "t", status=3)
    copy(context, server, "t")

    def content(messages):
        fields = ("messageId", "body", "tag", "keys", "properties", "messageGroup")
        return sorted(([one.get(field) for field in fields] for one in messages), key=lambda row: row[0])

    same(content(received(server, "t", 4)), content(original), "messages")
    check("still delayed" in server.ctl("--output", "json", "message", "find", "t", "--delayed"), "it waits again")
    check("--append" in copy(context, server, "t", status=1), "a second copy")
    check("no topic 'u'" in copy(context, server, "u", status=1), "a wrong name")


@case("restored topics: message groups that have moved keep their order, and a missing shard is named")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "fifo", "--shards", "a")
    sent = []

    def send():
        sent.append(str(len(sent)))
        shards.ctl("send", "t", sent[-1], "--message-group", "m")

    send()
    shards.ctl("topic", "update", "t", "--shards", "b")
    until(lambda: send() or shards.places("t").get("b"), MOVE_SECONDS, "the topic moves")
    back_up(context, shards.brokers)

    copy(context, shards.registry, "t", "--to", "again")

    same(bodies(received(shards, "again", len(sent))), sent, "messages")
    same(shards.json("topic", "describe", "again")["type"], "fifo", "its type")
    check("also on shard 'a'" in copy(context, shards.registry, "t", "--to", "u", source="all/b", status=1), "why")
    check("INCOMPLETE" in copy(context, shards.registry, "t", "--to", "u", "--partial", source="all/b"), "the rest")


@case("restored topics: many messages are spread over the shards, and a copy goes on from a time")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t")
    lines = [str(number) for number in range(2500)]
    shards.ctl("send", "t", "--lines", stdin="\n".join(lines))
    time.sleep(1)
    since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    shards.ctl("send", "t", "last")
    back_up(context, shards.brokers)

    copy(context, shards.registry, "t", "--to", "u")
    copy(context, shards.registry, "t", "--to", "u", "--append", "--since", since)

    check(min(shards.places("u").values()) > 0, shards.places("u"))
    same(sorted(bodies(received(shards, "u", 2502))), sorted([*lines, "last", "last"]), "messages")


@case("restored topics: what retention has written again comes once and in order, and so does what a limit removed")
def _(context):
    server = context.server(
        "--broker.log.segment_bytes=1MiB", "--broker.retention.time=1s", "--broker.retention.check_interval=1s"
    )
    server.ctl("topic", "create", "kept", "--type", "mixed", "--queues", 1, "--retention-time", "1h")
    server.ctl("send", "kept", "0", "--delay", "1s")
    server.ctl("send", "kept", "waits", "--delay", "1h")
    server.receive("kept", "g", 1)
    server.ctl("topic", "create", "t", "--queues", 1)
    for number in (1, 2, 3):
        server.ctl("send", "kept", number)
        fill(server, 40)
    until(lambda: "retention_removes_segments" in server.text(), 60, "segments go")
    server.ctl("send", "kept", 4)
    server.ctl("topic", "create", "limited", "--queues", 1, "--retention-messages", 1)
    server.ctl("send", "limited", "--lines", stdin="1\n2\n3")
    until(lambda: len(list(Client(server).read("limited"))) == 1, 60, "the limit applies")
    server.stop()
    back_up(context, {"server": server})
    other = context.server()

    check("1 that were still delayed" in copy(context, other, "kept"), "the delayed message")
    copy(context, other, "limited")

    same([body for _, body in Client(other).read("kept")], [b"0", b"1", b"2", b"3", b"4"], "messages")
    same(bodies(received(other, "limited", 3)), ["1", "2", "3"], "messages")


@case("restored topics: priorities stay, and the copy needs an administrator")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "priority")
    for priority in (1, 5, 3):
        server.ctl("send", "t", priority, "--priority", priority)
    back_up(context, {"server": server})
    secured = context.server("--security.acl=" + str(context.write("acl.yaml", USERS)))

    copy(context, secured, "t", *as_user(context, "app"), status=1)
    copy(context, secured, "t", *as_user(context, "operator"))

    messages = secured.lines(*as_user(context, "operator"), "receive", "t", "--group", "g", "--max", 3)
    same(bodies(messages), ["5", "3", "1"], "messages")


@case("restored topics: a backup of version 0.2.0 is read")
def _(context):
    server = context.server()
    backup = unpack(context, "3762089") / "backup"
    context.fulmar("restore", "standalone", "--from", backup, "--data", "restored")
    original = context.server(data=context.dir / "restored")

    for topic in original.json("topic", "list"):
        name = topic["name"]
        if name.startswith("%"):
            continue
        said = copy(context, server, name, source=backup)
        stored = sum(queue["messages"] for queue in original.json("topic", "describe", name)["queueStates"])
        copied = sum(queue["messages"] for queue in server.json("topic", "describe", name)["queueStates"])
        check(copied >= stored, name, copied, stored, said)
