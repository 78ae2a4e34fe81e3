"""Failed messages: handing them back, their attempts, who gets the retries, and dead letters that are sent again."""

import json
import time

from access import ACL, NOT_ALLOWED, NOT_FOUND, as_user
from classic_client import Client
from classic_consumer import NOT_FOUND as NO_SUCH_MESSAGE
from classic_consumer import SEND_BACK, Consumer, Member
from classic_port import NO_PERMISSION, SECRET, SUCCESS
from grpc_calls import call
from harness import case, check, same, until
from shards import Shards

DEAD = -1  # as a delay level
FULL_DISK = ["--broker.disk.refuse_bytes=1000000GiB", "--broker.disk.warn_bytes=1000000GiB"]


def always(message):
    return True


def with_messages(context, *bodies, topic=(), group=()):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1, *topic)
    server.ctl("group", "create", "g", *group)
    Client(server).store("t", bodies)
    return server


def fail_all(server, count, topic="t", user=None, **send_back):
    member = Member(server, "g", [topic], user=user)
    member.consume(count, fails=always, **send_back)
    member.leave()


def receive(server, count, topic="t", group="g"):
    got = server.json("receive", topic, "--group", group, "--max", count, "--ack", "--wait", "20s")
    same(len(got), count, "messages")
    return got


def received(server, count, topic="t", group="g"):
    return [one["body"] for one in receive(server, count, topic, group)]


def send_copy(server, body, retries, most, level):
    """As Java does after a refusal, and when an ordered listener gives up."""
    properties = f"RETRY_TOPIC\1t\2DELAY\1{level}\2"
    counts = {"reconsumeTimes": str(retries), "maxReconsumeTimes": str(most)}
    return Client(server).try_send("%RETRY%g", body, properties=properties, **counts)[0]


def check_unanswered(server, position, topic="t", **options):
    go = Consumer(server, "g", language="GO", **options)
    go.send(SEND_BACK, group="g", originTopic=topic, offset=position, delayLevel=0)
    go.socket.settimeout(1.5)
    try:
        answer = go.answer()
    except TimeoutError:
        until(lambda: "failed_message_not_taken_back" in server.text(), 20, "the log says so")
        return
    check(False, "the Go client would take this for a success:", answer)


@case("retries: a Go client gets no refusal of a failed message, which it would take for a success", gate=True)
def _(context):
    server = with_messages(context, b"m")
    message = Member(server, "g", ["t"]).consume(1)[0]
    server.stop()
    server.flags += FULL_DISK
    server.start()
    until(lambda: Client(server).try_send("t", b"more")[0] != SUCCESS, 20, "the disk counts as full")

    check_unanswered(server, message.position)

    check("refuse_bytes" in Consumer(server, "g").send_back(message)[1], "Java is told why")
    message.position += 1
    same(Consumer(server, "g", language="GO").send_back(message)[0], NO_SUCH_MESSAGE, "what is gone blocks nobody")


@case("retries: the lag counts them, and a gRPC member gets those of a classic one under their topics", gate=True)
def _(context):
    server = with_messages(context, b"1", b"2", group=["--retry-delays", "1s"])
    server.ctl("send", "u", "of u")
    member = Consumer(server, "g", ["t", "u"]).heartbeat()
    for topic in ("t", "u"):
        pulled = member.pull(topic, member.take(topic))
        for message in pulled.messages:
            same(member.send_back(message, delay_level=18 if message.body == b"2" else 0)[0], SUCCESS)
        member.save(topic, pulled.next)
    server.stop()
    server.start()

    same(server.json("group", "describe", "g")["lag"], 3, "the lag")
    got = receive(server, 1)
    same([(one["topic"], one["body"], one["attempt"], one["properties"]) for one in got], [("t", "1", 2, {})])
    same(received(server, 1, "u"), ["of u"])
    same(server.json("group", "describe", "g")["lag"], 1, "the one that is due in two hours")
    until(lambda: server.metric("fulmar_broker_group_lag") == 1, 30, "the metric says the same")
    same(Consumer(server, "g").take("%RETRY%g"), 2, "where a classic member would go on")


@case("retries: a classic consumer has the attempts of its group, or fewer if it says so", gate=True)
def _(context):
    server = with_messages(context, b"m")
    for of_group, of_client, attempts in ((2, 16, 2), (2, 5, 2), (5, 0, 1), (17, 1, 2)):
        group = f"g-{of_group}-{of_client}"
        server.ctl("group", "create", group, "--max-attempts", of_group)
        Member(server, group, ["t"]).consume(attempts, fails=always, delay_level=1, max_retries=of_client)
        same(len(server.lines("dlq", "list", group)), 1, f"dead letters of {group}")


@case("retries: only the ordered member of a group gives up at once")
def _(context):
    server = with_messages(context, b"m")
    server.ctl("send", "u", "m")
    same(Consumer(server, "g", client="ordered").lock("u", 0), [0])

    fail_all(server, 1)
    same(send_copy(server, b"concurrent", retries=2, most=2, level=4), SUCCESS)
    same(server.lines("dlq", "list", "g"), [], "of concurrent members")

    same(send_copy(server, b"Java 4", retries=2, most=2, level=5), SUCCESS)
    same(send_copy(server, b"Java 5", retries=3, most=2, level=5), SUCCESS)
    check("2 redriven" in server.ctl("dlq", "redrive", "g"), "of ordered ones")
    same(received(server, 3, group="other"), ["m", "Java 4", "Java 5"])


@case("retries: a message that expires between two attempts of a classic consumer does not come again")
def _(context):
    server = with_messages(context)
    member = Member(server, "g", ["t"])
    member.poll()
    server.ctl("send", "t", "brief", "--ttl", "4s")
    server.ctl("send", "t", "lasting")
    member.consume(2, fails=always, delay_level=2)  # 5 s

    same([one.body for one in member.consume(1)], [b"lasting"])


@case("retries: dead letters of a classic consumer name their origin, and redrive says who else gets them", gate=True)
def _(context):
    server = with_messages(context, b"m")
    received(server, 1, group="charge")
    fail_all(server, 1, delay_level=DEAD)
    letter = Consumer(server, "undertaker").pull("%DLQ%g", 0).messages[0].properties
    same((letter.get("RETRY_TOPIC"), letter.get("ORIGIN_MESSAGE_ID")), ("t", letter["UNIQ_KEY"]))

    done = server.run_ctl("dlq", "redrive", "g")

    check("1 redriven" in done.stdout and "too: charge." in done.stderr, done)
    same(receive(server, 1, group="charge")[0]["properties"], {"FULMAR_REDRIVE_COUNT": "1"})
    same(server.ctl("dlq", "retry", "g"), "0 retried\n", "it was sent already")


@case("retries: redrive warns of a compacted topic, and knows where the archive's dead letters came from")
def _(context):
    server = with_messages(context, topic=["--compact", "on"])
    server.ctl("topic", "create", "ordered", "--type", "fifo")
    server.ctl("topic", "create", "later", "--type", "delay")
    for topic, more in (("t", "ARCHIVE_ERROR=x"), ("ordered", "ARCHIVE_MESSAGE_GROUP=a"), ("later", "ARCHIVE_ERROR=x")):
        server.ctl("send", "%DLQ%g", "m", "--key", "k", "--property", "ARCHIVE_TOPIC=" + topic, "--property", more)
    check("3 of the dead letters were refused" in server.ctl("dlq", "retry", "g", status=1), "they are for redrive")

    done = server.run_ctl("dlq", "redrive", "g")

    check("3 redriven" in done.stdout and "topic t is compacted" in done.stderr, done)
    got = receive(server, 1, "ordered")[0]
    same((got["messageGroup"], got["properties"]), ("a", {"FULMAR_REDRIVE_COUNT": "1"}))


@case("retries: a dead letter that a full topic drops does not count as redriven")
def _(context):
    server = with_messages(context, b"dies", topic=["--max-messages", 1, "--overflow", "drop-newest"])
    fail_all(server, 1, delay_level=DEAD)
    until(lambda: server.json("send", "t", "fills").get("offset") == 1, 20, "the topic has room")

    said = server.run_ctl("dlq", "redrive", "g").stdout

    check("dropped" in said and "0 redriven" in said, said)
    check("1 retried" in server.ctl("dlq", "retry", "g"), "it is still there")


@case("retries: dlq retry gives dead letters to their group alone, by selection and rate, each once", gate=True)
def _(context):
    server = with_messages(context)
    same(server.ctl("dlq", "retry", "g"), "0 retried\n", "no message died")
    server.ctl("dlq", "retry", "unknown", status=NOT_FOUND)
    for i in range(6):
        server.ctl("send", "t", i, "--tag", "odd" if i % 2 else "even", "--property", f"number={i}")
    received(server, 6, group="charge")
    member = Member(server, "g", ["t"])
    member.consume(6, fails=always, delay_level=DEAD)

    def retry(*options):
        return [(one["offset"], one["result"]) for one in server.lines("dlq", "retry", "g", *options)]

    same(retry("--tag", "odd", "--max", 2, "--dry-run"), [(1, "would be retried"), (3, "would be retried")])
    same(retry("--property", "number=3"), [(3, "retried")])
    again = member.consume(1, fails=always, delay_level=DEAD)[0]
    same((again.body, again.reconsume_times, again.properties["RETRY_TOPIC"]), (b"3", 0, "t"), "at a classic member")
    member.leave()
    began = time.monotonic()
    same(retry("--rate", 4, "--max-redrives", 1), [(i, "retried") for i in (0, 1, 2, 4, 5)] + [(6, "held back")])
    check(time.monotonic() - began >= 1, "the rate")
    same(received(server, 5), ["0", "1", "2", "4", "5"], "at a gRPC member")
    same(server.json("group", "describe", "charge")["lag"], 0, "the other group")
    same([one["offset"] for one in server.lines("dlq", "redrive", "g", "--dry-run")], [6], "left for redrive")


@case("retries: the admin API retries chosen dead letters, refuses bad requests, and loses none on a full disk")
def _(context):
    server = with_messages(context, b"0", b"1")
    fail_all(server, 2, delay_level=DEAD)

    def ask(method="RetryDeadLetters", **request):
        answers, error = call(server, "fulmar.admin.v1.AdminService/" + method, {"group": "g", **request}, {})
        return error or [one["outcome"].removeprefix("RETRY_OUTCOME_") for one in answers[0]["results"]]

    places = [{"shard": "shard-0", "offset": offset} for offset in (1, 0, 99)]
    same(ask(only=places[:1]), ["RETRIED"])
    same(ask("PreviewRetryDeadLetters", only=places), ["RETRIED", "SENT_BEFORE"])
    for wrong in ({"page": "-1/0/0/shard-0"}, {"page": "x"}, {"max_messages": 1001}, {"only": [{"offset": -1}]}):
        check("InvalidArgument" in ask(**wrong), wrong)
    server.ctl("group", "create", "all", "--mode", "broadcast")
    check("FailedPrecondition" in ask(group="all"), "a broadcast group")
    server.stop()
    server.flags += FULL_DISK
    server.start()
    until(lambda: Client(server).try_send("t", b"more")[0] != SUCCESS, 20, "the disk counts as full")
    check("refuse_bytes" in ask(), "the reason")
    same(ask("PreviewRetryDeadLetters"), ["RETRIED"], "it is still to be sent")


@case("retries: with several shards, they reach a shard of their topic, which stays until they are done", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "b")
    shards.ctl("send", "t", "first")
    received(shards, 1)
    for name, broker in shards.brokers.items():
        same(send_copy(broker, b"died on " + name.encode(), retries=1, most=0, level=3), SUCCESS)
    check(send_copy(shards.brokers["a"], b"astray", retries=1, most=16, level=1) != SUCCESS, "no receiver asks there")

    check("2 would be retried" in shards.ctl("dlq", "retry", "g", "--dry-run"), "the preview")
    check("2 retried" in shards.ctl("dlq", "retry", "g"), "of both shards")
    same(shards.ctl("dlq", "retry", "g"), "0 retried\n", "each once")
    shards.ctl("topic", "update", "t", "--shards", "a")
    until(lambda: "has retries here" in shards.ctl("topic", "describe", "t"), 30, "the old shard waits")
    same(received(shards, 2), ["died on a", "died on b"])


@case("retries: behind a gateway, members need no right on the retry topic, and only admins retry", gate=True)
def _(context):
    trusted = f"  trusted: {{secret: {SECRET}, pub: [forbidden], sub: [forbidden], groups: [g], create: true}}\n"
    acl = "--security.acl=" + str(context.write("acl.yaml", ACL + trusted))
    offset = context.server(acl, role="offset").endpoint
    gateway = context.server(
        acl, "--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset, role="registry"
    )
    context.server(acl, "--broker.offset_endpoints=" + offset, "--broker.registries=" + gateway.endpoint, role="broker")
    operator, app = as_user(context, "operator"), as_user(context, "app")
    until(lambda: gateway.cluster(*operator)["shards"], 10, "the broker has announced itself")
    gateway.ctl(*app, "send", "t", "m")
    until(lambda: Consumer(gateway, "g", user="app").take("t") is not None, 30, "it passes classic clients on")
    member = Member(gateway, "g", ["t"], user="app")

    message = member.consume(2, fails=always, delay_level=1, max_retries=1)[0]
    same(member.pull("%RETRY%other", 0).code, NO_PERMISSION, "the retries of another group")
    gateway.ctl(*as_user(context, "trusted"), "send", "forbidden", "secret")
    reader = Consumer(gateway, "g", ["forbidden"], "reader", user="trusted").heartbeat()
    queues = reader.queues("forbidden")
    (message,) = (
        one for queue in queues for one in reader.pull("forbidden", reader.take("forbidden", queue), queue).messages
    )
    reader.leave()
    for named in ("forbidden", "t"):
        message.topic = named
        same(member.send_back(message)[0], NO_PERMISSION, "a message that it may not read")
    check_unanswered(gateway, message.position, topic="forbidden", user="app")
    member.leave()

    gateway.ctl(*app, "dlq", "retry", "g", status=NOT_ALLOWED)
    check("1 retried" in gateway.ctl(*operator, "dlq", "retry", "g"), "an operator")
    got = json.loads(gateway.ctl("-o", "json", *app, "receive", "t", "--group", "g", "--ack", "--wait", "20s"))
    same((got["topic"], got["body"]), ("t", "m"))


@case("retries: the preview of a reset does not count old retries, which do not come again", gate=True)
def _(context):
    server = context.server()
    server.ctl("send", "t", "m")
    Member(server, "g", ["t"]).consume(2, fails=always, delay_level=1, max_retries=1)

    same(server.json("group", "reset-offset", "g", "--topic", "", "--to", "earliest", "--dry-run")["again"], "1")
