"""Who creates a topic or group by using its name, and that nobody brings a deleted topic back in that way."""

import itertools
import json
import shutil

from classic_consumer import LOCK, QUERY_OFFSET, ROUTE, Consumer
from classic_pop import ASSIGN, Popper
from classic_port import SUCCESS
from classic_producer import Producer
from harness import case, check, same, until
from message_client import HTTP
from user_calls import EVERYTHING, User, gateway_and_broker, users_flag

TOPIC_NOT_EXIST, GROUP_NOT_EXIST = 17, 24
USERS = {"plain": EVERYTHING, "maker": f"{EVERYTHING}, create: true"}


def names(server, kind):
    return {one["name"] for one in server.json(kind, "list")}


def announce(user, topic, group):
    subscription = {"group": {"name": group}, "subscriptions": [{"topic": {"name": topic}, "expression": {"type": 1}}]}
    with user.settings(clientType="SIMPLE_CONSUMER", subscription=subscription) as stream:
        return stream.await_text("status")


def send(user, topic):
    message = {
        "topic": {"name": topic},
        "systemProperties": {"messageId": "1", "messageType": "NORMAL"},
        "body": "eA==",
    }
    return user.call("SendMessage", messages=[message])


def classic(user, topic, group):
    return Popper(user.server, group, [topic], user=user.name).heartbeat()


def pop(user, topic, group):
    consumer = classic(user, topic, group)
    consumer.start_pop(topic, wait_ms=0)
    return consumer.answer()[1]


def assign(user, topic, group):
    asked = {"topic": topic, "consumerGroup": group, "clientId": "c1"}
    return classic(user, topic, group).ask(ASSIGN, json.dumps(asked).encode())[1]


def lock(user, topic, group):
    asked = {"consumerGroup": group, "clientId": "c1", "mqSet": [{"topic": topic, "queueId": 0}]}
    return Consumer(user.server, group, user=user.name).ask(LOCK, json.dumps(asked).encode())[1]


def query_offset(user, topic, group):
    return classic(user, topic, group).ask(QUERY_OFFSET, consumerGroup=group, topic=topic, queueId=0)[1]


def save_offset(user, topic, group):
    queue = {"topic": {"name": topic}, "id": 0}
    return user.call("UpdateOffset", group={"name": group}, messageQueue=queue, offset=0)


RECEIVES = {
    "receive": User.receive,
    "stream": User.consume,
    "http-receive": lambda user, topic, group: user.http("receive", topic=topic, group=group, wait="0s"),
    "pop": pop,
}
USES_OF_TOPICS = {
    "route": lambda user, topic: user.call("QueryRoute", topic={"name": topic}),
    "assignment": lambda user, topic: user.call("QueryAssignment", topic={"name": topic}, group={"name": "g"}),
    "send": send,
    "publish": User.publish,
    "http-send": lambda user, topic: user.http("send", topic=topic, messages=[{"body": "x"}]),
    "classic-send": lambda user, topic: Producer(user.server, user=user.name).offer(topic, b"x").remark,
    "classic-assignment": lambda user, topic: assign(user, topic, "g"),
    **{name: lambda user, topic, use=use: use(user, topic, "g") for name, use in RECEIVES.items()},
}
USES_OF_GROUPS = {
    **RECEIVES,
    "settings": announce,
    "offset": save_offset,
    "classic-offset": query_offset,
    "classic-save": lambda user, topic, group: Consumer(user.server, group, user=user.name).save(topic, 0)[1],
    "classic-lock": lock,
    "classic-send-back": lambda user, topic, group: (
        Producer(user.server, user=user.name).offer(f"%RETRY%{group}", b"x", RETRY_TOPIC=topic).remark
    ),
    "classic-pull": lambda user, topic, group: classic(user, topic, group).pull(topic, 0).remark,
}


def check_rights(operator, server):
    """Every use of a missing name at `server` is refused without the right, and creates it with the right."""
    operator.ctl("topic", "create", "t")
    operator.ctl("group", "create", "g")
    plain, maker = User(server, "plain"), User(server, "maker")
    uses = [("topic", name, use) for name, use in USES_OF_TOPICS.items()]
    uses += [
        ("group", name, lambda user, group, use=use: use(user, "t", group)) for name, use in USES_OF_GROUPS.items()
    ]
    uses = [(kind, name, use) for kind, name, use in uses if server.role != "broker" or "http" not in name]
    for kind, name, use in uses:
        refusal = use(plain, f"no-{name}")
        check(f"fulmarctl {kind} create no-{name}" in refusal and "add `create: true`" in refusal, name, refusal)
        use(maker, f"yes-{name}")
    for kind, name, _ in uses:
        until(lambda kind=kind, name=name: f"yes-{name}" in names(operator, kind), 10, f"{name} creates a {kind}")
    same([name for kind in ("topic", "group") for name in names(operator, kind) if "no-" in name], [])


@case("creation by use: it takes the right create, in every protocol", gate=True)
def _(context):
    server = context.server(users_flag(context, **USERS), HTTP)
    check_rights(server, server)


@case("creation by use: it takes the right create through a gateway too")
def _(context):
    gateway, _ = gateway_and_broker(context, users_flag(context, **USERS))
    check_rights(gateway, gateway)


@case("creation by use: a broker that asks the registry for a client does not lend them its own right")
def _(context):
    check_rights(*gateway_and_broker(context, users_flag(context, **USERS)))


@case("creation by use: without the right, the codes are those of a missing name, and there is no template route")
def _(context):
    users = users_flag(context, **USERS)
    for server in (context.server(users, HTTP), gateway_and_broker(context, users)[0]):
        server.ctl("topic", "create", "t")
        plain, consumer = User(server, "plain"), Consumer(server, "g", ["t"], user="plain").heartbeat()

        check("TOPIC_NOT_FOUND" in plain.call("QueryRoute", topic={"name": "u"}))
        check("CONSUMER_GROUP_NOT_FOUND" in plain.call("QueryAssignment", topic={"name": "t"}, group={"name": "g"}))
        check(plain.http("send", topic="u", messages=[{"body": "x"}]).startswith("404"))
        same([consumer.ask(ROUTE, topic=topic)[0] for topic in ("u", "TBW102")], [TOPIC_NOT_EXIST] * 2)
        same(consumer.pull("t", 0).code, GROUP_NOT_EXIST)
        same(Consumer(server, "g", user="maker").ask(ROUTE, topic="TBW102")[0], SUCCESS)
        same((names(server, "topic"), names(server, "group")), ({"t"}, set()))

        server.ctl("group", "create", "g")
        server.ctl("send", "t", "x")
        check(any(consumer.pull("t", 0, queue).messages for queue in consumer.queues("t")), "it goes on by itself")


@case("creation by use: a group's own topics need no right, and the switches forbid it for everybody")
def _(context):
    users = users_flag(context, **USERS)
    server = context.server(users, HTTP)
    for group in ("routed", "streamed", "classic"):
        server.ctl("group", "create", group)
    plain = User(server, "plain")

    check("'OK'" in plain.call("QueryRoute", topic={"name": "%DLQ%routed"}))
    check("subscribed" in plain.consume("%DLQ%streamed", "routed"))
    same(Consumer(server, "classic", user="plain").heartbeat().take("%RETRY%classic"), 0)
    check("add `create: true`" in plain.call("QueryRoute", topic={"name": "%DLQ%nobody"}))
    check("add `create: true`" in plain.consume("%DLQ%nobody", "routed"))

    strict = context.server(users, "--definitions.auto_create_topics=false", "--definitions.auto_create_groups=false")
    strict.ctl("topic", "create", "t")
    for user in (User(strict, "maker"), User(strict, "plain")):
        for refusal in (send(user, "u"), user.call("QueryRoute", topic={"name": "u"}), user.receive("t", "g")):
            check("NOT_FOUND" in refusal and "create: true" not in refusal, refusal)


@case("creation by use: a deleted topic stays deleted until an operator decides", gate=True)
def _(context):
    users = users_flag(context, **USERS)
    for server in (context.server(HTTP), gateway_and_broker(context, users)[0]):
        user = User(server, "maker")
        server.ctl("group", "create", "g")
        server.ctl("send", "t", "kept")
        server.ctl("topic", "delete", "t")
        until(lambda user=user: "undelete" in send(user, "t"), 10, "the shard has heard of the deletion")

        for name, use in USES_OF_TOPICS.items():
            refusal = use(user, "t")
            check(all(f"fulmarctl topic {way}" in refusal for way in ("undelete t", "create t")), name, refusal)

        server.ctl("topic", "undelete", "t")
        same([one["body"] for one in server.receive("t", "later", 1)], ["kept"])
        for flags in ([], ["--purge"]):
            server.ctl("topic", "delete", "t", "--force", *flags)
            until(lambda user=user: "was deleted" in send(user, "t"), 10, f"a refusal after topic delete {flags}")
            server.ctl("topic", "create", "t")
            until(lambda user=user: "'OK'" in send(user, "t"), 10, "a send to the new topic")


@case("creation by use: a deleted topic stays deleted after its purge or a renaming, also with a new index")
def _(context):
    server = context.server(HTTP)
    server.ctl("group", "create", "g")
    for topic in ("t", "u"):
        server.ctl("send", topic, "old")
        server.ctl("topic", "delete", topic)
    server.ctl("topic", "undelete", "u", "--as", "renamed")
    server.ctl("topic", "purge", "t")
    until(lambda: "topic_purged_here" in server.text(), 30, "the shard hears of the purge")

    for loses_index in (False, True):
        server.stop()
        if loses_index:
            shutil.rmtree(server.data / "offset" / "index")
        server.start()
        for topic, (name, use) in itertools.product(("t", "u"), USES_OF_TOPICS.items()):
            refusal = use(User(server, "maker"), topic)
            check(f"fulmarctl topic create {topic}" in refusal and "undelete" not in refusal, name, refusal)
    same(names(server, "topic"), {"renamed"})
    same([one["body"] for one in server.receive("renamed", "g", 1)], ["old"])


@case("creation by use: a registry with direct routes creates no topic for a classic send that the shard will refuse")
def _(context):
    users = users_flag(context, **USERS, reader='sub: ["*"], create: true')
    registry, _ = gateway_and_broker(context, users, routes="direct")

    for user in ("plain", "reader"):
        same(Producer(registry, user=user).offer(f"of-{user}", b"x").code, TOPIC_NOT_EXIST, user)
    Producer(registry, user="maker").store("of-maker", b"x")

    same(names(registry, "topic"), {"of-maker"})
