"""Lasting refusals and transactions without a producer give a notice and a metric that name the client."""

import streams
from classic_consumer import HEARTBEAT, Member
from classic_pop import Popper
from classic_port import SUCCESS
from classic_producer import SEND, Producer
from console_client import LISTEN, SECRET, WRITABLE, Api, message
from harness import case, check, same, until
from insight import ShardsWithConsole, standalone
from message_health import PARKS_SOON, await_problems

MANY = 20  # so many refusals are lasting at once


def refusals(api):
    named = [(one["code"], one["arguments"]) for one in api("GetHealth")["problems"] if "reason" in one["arguments"]]
    return {(code, of["topic"], of["group"], of["reason"]): int(of["calls"]) for code, of in named}


def send_without_group(api, times):
    for _ in range(times):
        check(api("SendMessage", messages=[message("ordered", "x", messageType="NORMAL")])["status"]["code"] != "OK")


def is_refused_in_every_protocol(server, api):
    api.topic("ordered", "FIFO")
    for topic in ("classic", "one-way", "streamed", "read"):
        api.topic(topic)
    send_without_group(api, 1)
    health = api("GetHealth")
    same(health["allIsWell"], True, f"after one stray call: {health['problems']}")
    same(server.metric('fulmar_refused_calls_total{call="send"'), 1)

    send_without_group(api, MANY - 1)
    producer = Producer(server, client="till-7").heartbeat()
    member, popper = Member(server, "pulls", ["read"]), Popper(server, "pops", {"read": "a = = 1"}, sql=True)
    for _ in range(MANY):
        producer.offer("classic", b"x", DELAY="soon", TIMER_DELIVER_MS="soon")
        producer._is_one_way = True
        producer.send(SEND, b"", a="producers", b="one-way", e=0, f=0, i="", m="false")
        producer._is_one_way = False
        member.pull("read", 0, queue=99)
        popper.start_pop("read", shard=api("GetHealth")["status"]["shards"][0]["name"])
        popper.answer()
        streams.publish(server, streams.batch([b""], topic="streamed"))
        streams.Consumer(server, topic="read", group="streams", filter={1: 2, 2: "a = = 1"}).finish()

    found = until(lambda: len(now := refusals(api)) >= 7 and now, 30, "seven notices")
    same(
        {key[:3]: calls for key, calls in found.items()},
        {
            **{("sends_refused", topic, ""): MANY for topic in ("ordered", "classic", "one-way", "streamed")},
            **{("receives_refused", "read", group): MANY for group in ("pulls", "pops", "streams")},
        },
    )
    health = server.run_ctl("cluster", "health")
    check(health.returncode == 7 and "from till-7 (127.0.0.1)" in health.stdout, health)
    check("Sends to classic are refused" in server.run_ctl("doctor").stdout, "the doctor")
    check('client="till-7 (127.0.0.1)"' in server.http("/metrics")[1], "the metric")


@case("refusals: a server counts them in every protocol, and one stray call gives no notice", gate=True)
def _(context):
    is_refused_in_every_protocol(*standalone(context))


@case("refusals: group why names those of its group, and does not say that no consumer is there")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.send("orders", "a")
    for group in ("billing", "absent"):
        api.group(group, "orders")
    for _ in range(MANY):
        streams.Consumer(server, topic="orders", group="billing", filter={1: 2, 2: "a >"}).finish()

    until(lambda: api.causes("billing") == ["receives_refused"], 30, "the refusal as the only cause")
    check("Receives of billing from orders are refused" in server.ctl("group", "why", "billing"), "group why")
    same(api.causes("absent"), ["no_consumers"])


@case("refusals: what a gateway passes on is counted once")
def _(context):
    cluster = ShardsWithConsole(context, "shard-0")
    first = Producer(cluster.registry)
    until(lambda: first.ask(HEARTBEAT, b'{"clientID": "first"}')[0] == SUCCESS, 30, "classic clients are served")
    is_refused_in_every_protocol(cluster.registry, cluster.api)


@case("refusals: clients without a right or with a wrong secret are named, also if each call is a new client")
def _(context):
    users = f"""users:
  operator: {{secret: {SECRET}, admin: true}}
  shop: {{secret: {SECRET}, pub: [parcels], sub: [orders], groups: [shop]}}
"""
    server = context.server(LISTEN, WRITABLE, f"--security.acl={context.write('users.yaml', users)}")
    api = Api(server, "operator")
    api.topic("orders")
    login = ["--access-key=shop", f"--secret-file={context.write('secret', SECRET)}"]
    wrong = ["--access-key=shop", f"--secret-file={context.write('wrong', 'not-' + SECRET)}"]

    def are_named():
        server.run_ctl(*login, "send", "orders", "x")
        server.run_ctl(*login, "receive", "orders", "--group=billing")
        server.run_ctl(*wrong, "send", "orders", "x")
        return {(code, reason) for code, _, _, reason in refusals(api)} >= {
            ("sends_refused", "UNAUTHORIZED"),
            ("receives_refused", "UNAUTHORIZED"),
            ("callers_refused", "UNAUTHORIZED"),
        }

    until(are_named, 90, "three notices")
    health = api.request("GetHealth").body.decode()
    check("(shop, 127.0.0.1)" in health and SECRET not in health + server.http("/metrics")[1], health)


@case("refusals: a transaction whose producer has gone for good is named until somebody ends it")
def _(context):
    server = context.server(LISTEN, WRITABLE, *PARKS_SOON)
    api = Api(server)
    server.ctl("send", "payments", "x", "--half")
    same(api("GetHealth")["allIsWell"], True, "while its producer may come back")

    [notice] = await_problems(api, "overdue_transactions")

    [transaction] = server.json("transaction", "list")
    same((notice["arguments"]["topic"], notice["arguments"]["message"]), ("payments", transaction["messageId"]))
    client = notice["arguments"]["client"]
    check(
        client != "?" and server.metric(f'fulmar_broker_overdue_transaction_age_seconds{{client="{client}"') > 30,
        notice,
    )
    check("Transactions stay open" in server.run_ctl("doctor").stdout, "the doctor")
    server.ctl("transaction", "rollback", transaction["id"])
    await_problems(api)
    same(server.metric("fulmar_broker_overdue_transaction_age_seconds"), 0)
