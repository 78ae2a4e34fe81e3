"""A user who is denied a topic does not get its messages as dead letters or retries."""

import base64

from classic_consumer import Consumer
from classic_pop import Popper
from classic_port import NO_PERMISSION, SUCCESS
from harness import case, check, same, until
from message_client import HTTP, Caller, http_of, texts
from user_calls import EVERYTHING, User, gateway_and_broker, users_flag

QUERY_MESSAGE, VIEW_MESSAGE = 12, 33
USERS = {
    "denied": f"{EVERYTHING}, create: true, deny: {{sub: [salaries]}}",
    "granted": 'sub: ["%DLQ%*"], groups: ["*"], create: true',
}
PAY, ORDER = "secret pay", "open order"
REFUSAL = "lacks the right 'sub' on topic 'salaries'"


def shows(answer, body):
    return body in answer or base64.b64encode(body.encode()).decode() in answer


def fail(server, topic, group, **how):
    """Hands back all that the topic's first queue holds."""
    consumer = Consumer(server, group, [topic]).heartbeat()
    consumer.take(topic)
    for message in consumer.pull(topic, 0).messages:
        same(consumer.send_back(message, **how), (SUCCESS, ""))
    consumer.leave()


def make_copies(server, topics, **how):
    for topic in topics:
        server.ctl("topic", "create", topic, "--queues", 1)
        server.ctl("send", topic, PAY if topic == "salaries" else ORDER, "--property", "pay=9", "--key", "k")
        fail(server, topic, "payroll", **how)


def pop(user, topic, group):
    consumer = Popper(user.server, group, [topic], user=user.name).heartbeat()
    consumer.start_pop(topic, wait_ms=1000)
    return f"{consumer.answer()[1]} {consumer.body}"


def classic_pull(user, topic, group):
    pulled = Consumer(user.server, group, [topic], user=user.name).pull(topic, 0)
    return f"{pulled.remark} {pulled.messages}"


READS = {
    "receive": User.receive,
    "pull": lambda user, topic, _: user.pull(topic, 0),
    "stream": User.consume,
    "http": lambda user, topic, group: user.http("receive", topic=topic, group=group, wait="1s"),
    "classic-pull": classic_pull,
    "pop": pop,
}


def check_reads(server):
    make_copies(server, ["salaries"], delay_level=-1)
    fail(server, "%DLQ%payroll", "second", delay_level=-1)
    for topic in ("%DLQ%payroll", "%DLQ%second"):
        for name, read in READS.items():
            refusal = read(User(server, "denied"), topic, f"denied-{name}")
            check(REFUSAL in refusal.replace("\\", "") and not shows(refusal, PAY), name, topic, refusal)
            answer = read(User(server, "granted"), topic, f"granted-{name}")
            check(shows(answer, PAY), name, topic, answer)
    looks = Consumer(server, "g", user="denied")
    same(looks.ask(QUERY_MESSAGE, topic="%DLQ%payroll", key="k")[0], NO_PERMISSION)
    same(looks.ask(VIEW_MESSAGE, topic="%DLQ%payroll", offset=0)[0], NO_PERMISSION)


@case("denied letters: no protocol delivers them, nor their own dead letters, and a grant needs no more", gate=True)
def _(context):
    server = context.server(users_flag(context, **USERS), HTTP)
    check_reads(server)
    audited = [event for event in server.events() if event["event"] == "access_denied"]
    check(any((event["user"], event["object"]) == ("denied", "topic 'salaries'") for event in audited), audited)


@case("denied letters: a gateway delivers none either")
def _(context):
    check_reads(gateway_and_broker(context, users_flag(context, **USERS))[0])


@case("denied letters: they wait for a member who may read them, cost no attempt, and tell a filter nothing")
def _(context):
    server = context.server(users_flag(context, **USERS), HTTP)
    make_copies(server, ["orders", "salaries", "stock"], delay_level=-1)
    denied, granted = (Caller(http_of(server), name) for name in USERS)
    server.ctl("group", "create", "readers", "--max-attempts", 1)

    same(texts(denied.take("%DLQ%payroll", "readers", 2)), [ORDER, ORDER])
    for _ in range(3):
        denied("receive", status=403, topic="%DLQ%payroll", group="readers")
    letters = granted.receive("%DLQ%payroll", "readers")
    same([(one["body"], one["attempt"]) for one in letters], [(PAY, 1)])

    puller = Consumer(server, "pullers", user="denied")
    first = puller.pull("%DLQ%payroll", 0)
    same(([one.body.decode() for one in first.messages], first.next), ([ORDER], 1), "a pull ends before it")
    same(puller.pull("%DLQ%payroll", 1).code, NO_PERMISSION)

    unmatched = {"type": "SQL", "expression": "pay > 100"}
    answer = User(server, "denied").receive("%DLQ%payroll", "guessers", filterExpression=unmatched)
    check("UNAUTHORIZED" in answer, answer)


@case("denied letters: a denial that comes while a receive waits holds for it")
def _(context):
    server = context.server(users_flag(context, denied=f"{EVERYTHING}, create: true"))
    server.ctl("group", "create", "payroll")
    consumer = Popper(server, "readers", ["%DLQ%payroll"], user="denied").heartbeat()
    consumer.start_pop("%DLQ%payroll", wait_ms=20000)
    until(lambda: server.metric("fulmar_broker_parked_receives") == 1, 10, "it waits")
    users_flag(context, **USERS)
    until(lambda: "file_taken" in server.text(), 10, "the denial holds")

    make_copies(server, ["salaries"], delay_level=-1)

    same((consumer.answer()[0], consumer.body), (NO_PERMISSION, b""))


@case("denied letters: the retries of a denied topic are refused to a member of their group")
def _(context):
    server = context.server(users_flag(context, **USERS))
    make_copies(server, ["salaries"], delay_level=1)
    until(lambda: server.json("topic", "describe", "%RETRY%payroll")["queueStates"][0]["messages"], 20, "it is due")

    for name in ("receive", "stream", "classic-pull"):
        refusal = READS[name](User(server, "denied"), "%RETRY%payroll", "payroll")
        check(REFUSAL in refusal.replace("\\", "") and not shows(refusal, PAY), name, refusal)

    check(PAY in classic_pull(User(server, "granted"), "%RETRY%payroll", "payroll"), "another member gets it")
