"""Lasting refusals and transactions without a producer give a notice and a metric that name the client."""

import contextlib
import datetime
import re
import socket
import ssl
import struct
import time

import streams
from access import certificate
from classic_consumer import HEARTBEAT, UNREGISTER, Consumer, Member
from classic_pop import Popper
from classic_port import SUCCESS
from classic_producer import SEND, Producer
from console_client import LISTEN, SECRET, USERS, WRITABLE, Api, message, with_users
from harness import case, check, port_of, same, until
from insight import ShardsWithConsole, consuming, standalone
from message_health import PARKS_SOON, await_problems
from promise_table.stream_wire import RESOURCE_EXHAUSTED, UNIMPLEMENTED, Stream
from stuck_members import repeating, run_remedy, verdicts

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


@case("refusals: group why and group top name those of a group, and do not say that no consumer is there")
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
    rows = [line.split() for line in server.ctl("group", "top").splitlines()[1:-1]]
    same({row[0]: row[-1] for row in rows}, {"billing": "receives_refused", "absent": "no_consumers"}, "group top")


@case("refusals: a classic member that has lost its right is said to be refused, and not to hang")
def _(context):
    server = context.server(LISTEN, WRITABLE, with_users(context))
    api = Api(server, "operator")
    api.topic("orders")
    api.group("billing", "orders")
    member = Member(server, "billing", ["orders"], user="app")
    Api(server, "app").send("orders", *"x" * 40)
    member.take("orders", 0)
    same(len(member.pull("orders", 0).messages + member.pull("orders", 32).messages), 40)
    context.write("users.yaml", USERS.replace('sub: ["*"]', "sub: [other]"))

    def is_refused_for_long():
        member.pull("orders", 40)
        fronts = [front for reading in api.figures("billing")["readings"] for front in reading["fronts"]]
        since = [datetime.datetime.fromisoformat(front["since"]).timestamp() for front in fronts]
        time.sleep(0.5)  # sets the rate
        return refusals(api) and since and time.time() - since[0] > 20

    until(is_refused_for_long, 90, "it has stood for longer than a member may")
    same(api.causes("billing"), ["receives_refused"])


class OddCall(Stream):
    def ends_after(self, data):
        """Sends these bytes as they are, and returns gRPC's status."""
        self._write(struct.pack(">I", len(data))[1:] + struct.pack(">BBI", 0, 0, 1) + data)
        self.finish()
        return self.end.status


def counts_what_it_cannot_read(server, api):
    def counted(call, reason):
        labels = f'call="{call}",group="",reason="{reason}",topic=""'
        return server.metric(f"fulmar_refused_calls_total{{{labels}}}")

    too_large, compressed = struct.pack(">BI", 0, 100 << 20), struct.pack(">BI", 1, 1) + b"x"
    methods = {
        "/apache.rocketmq.v2.MessagingService/SendMessage": "send",
        "/apache.rocketmq.v2.MessagingService/ReceiveMessage": "receive",
        "/apache.rocketmq.v2.MessagingService/QueryRoute": "prepare",
        "/fulmar.messages.v1.MessageService/Send": "send",
        "/fulmar.stream.v1.StreamService/Publish": "send",
    }
    for method, call in methods.items():
        for data, reason, status in (
            (too_large, "PAYLOAD_TOO_LARGE", RESOURCE_EXHAUSTED),
            (compressed, "BAD_REQUEST", UNIMPLEMENTED),
        ):
            before = counted(call, reason)
            same(OddCall(server.endpoint, method).ends_after(data), status, method)
            same(counted(call, reason), before + 1, f"{reason} of {method}")
    same(api("GetHealth")["allIsWell"], True, "after stray calls")

    for _ in range(MANY):
        OddCall(server.endpoint, next(iter(methods)), {"x-mq-client-id": "uploader"}).ends_after(too_large)
    health = server.run_ctl("cluster", "health").stdout
    for words in ("PAYLOAD_TOO_LARGE", "uploader (127.0.0.1)", "a message has at most"):
        check(words in health, words, health)


@case("refusals: requests that are too large or compressed count, although no method gets them", gate=True)
def _(context):
    counts_what_it_cannot_read(*standalone(context))


def is_cut(connection, data):
    with connection, contextlib.suppress(ConnectionError):
        connection.sendall(data)
        same(connection.recv(1), b"", "the answer")


def counts_what_it_cuts(server, api):
    too_large = struct.pack(">II", 17 << 20, 100)
    is_cut(Producer(server).socket, too_large)  # as the first frame, it does not begin like a classic one
    is_cut(Producer(server).socket, struct.pack(">II", 6, 2) + b"{]")
    Producer(server).socket.close()  # a load balancer's check
    same(server.metric('fulmar_refused_calls_total{call="prepare",group="",reason="BAD_REQUEST"'), 2)
    same(api("GetHealth")["allIsWell"], True, "after stray calls")

    for _ in range(MANY):
        is_cut(Producer(server, client="uploader").heartbeat().socket, too_large)
    health = server.run_ctl("cluster", "health")
    for words in ("uploader (127.0.0.1)", "its connection is closed", "at most 16777216 are allowed"):
        check(health.returncode == 7 and words in health.stdout, words, health)


@case("refusals: classic connections that are closed without an answer count", gate=True)
def _(context):
    counts_what_it_cuts(*standalone(context))


@case("refusals: connections that are turned away count, such as those without the TLS that a server demands")
def _(context):
    server = context.server(*certificate(context, "tls"), "--server.tls.mode=only")
    for _ in range(MANY):
        is_cut(Producer(server).socket, b"\0")

    health = server.run_ctl("--tls", f"--ca={context.dir}/tls.crt", "cluster", "health")

    check(health.returncode == 7 and "plaintext on a TLS listener" in health.stdout, health)
    check("for example 127.0.0.1" in health.stdout, health)


@case("refusals: clients that gave up their handshake before the server could answer do not count")
def _(context):
    server = context.server(*certificate(context, "tls"), "--server.tls.mode=only")
    server.freeze()
    for _ in range(MANY):
        with socket.create_connection(("127.0.0.1", port_of(server.endpoint))) as line:
            line.setblocking(False)
            with contextlib.suppress(ssl.SSLWantReadError), tls_over(line) as tls:
                tls.do_handshake()
    server.thaw()

    server.ctl("--tls", f"--ca={context.dir}/tls.crt", "cluster", "health")

    same(server.metric('fulmar_grpc_connections_refused_total{reason="handshake"'), 0)


def tls_over(line):
    return ssl.create_default_context().wrap_socket(line, server_hostname="localhost", do_handshake_on_connect=False)


def with_gateway(context):
    cluster = ShardsWithConsole(context, "shard-0")
    first = Producer(cluster.registry)
    until(lambda: first.ask(HEARTBEAT, b'{"clientID": "first"}')[0] == SUCCESS, 30, "classic clients are served")
    return cluster


@case("refusals: what a gateway passes on is counted once")
def _(context):
    cluster = with_gateway(context)
    is_refused_in_every_protocol(cluster.registry, cluster.api)


@case("refusals: a gateway counts the requests that it cannot read")
def _(context):
    cluster = with_gateway(context)
    counts_what_it_cannot_read(cluster.registry, cluster.api)


@case("refusals: a gateway counts the classic connections that it closes")
def _(context):
    cluster = with_gateway(context)
    counts_what_it_cuts(cluster.registry, cluster.api)


def counted_refusals(server):
    """Those that name a topic. A gateway also refuses heartbeats while it starts."""
    return re.findall(r'fulmar_refused_calls_total\{.*topic="\w.*', server.http("/metrics")[1])


def consumers_end_without_refusals(server, api):
    api.topic("orders")
    api.group("billing", "orders")
    for end in (Consumer.leave, lambda member: member.socket.close()):
        member, popper = Member(server, "billing", ["orders"]), Popper(server, "pops", ["orders"], "c2").heartbeat()
        member.take("orders")
        for _ in range(MANY):
            member.start_pull("orders", 0, wait_ms=15_000)
            popper.start_pop("orders")
        member.take("orders")
        popper.ask(UNREGISTER, clientID=popper.client, consumerGroup=popper.group)
        popper.heartbeat().start_pop("orders")
        end(member)
        end(popper)
    with consuming(server, "orders", "official"):
        until(lambda: "official" in server.ctl("group", "list"), 30, "a waiting receive")
    until(lambda: api.figures("billing")["consumers"] == 0, 30, "the members are gone")
    api.send("orders", "waits")

    same(counted_refusals(server), [])
    same(api.causes("billing"), ["no_consumers"])


@case("refusals: consumers that leave or are killed while they wait are not refused")
def _(context):
    consumers_end_without_refusals(*standalone(context))


@case("refusals: consumers that end behind a gateway are not refused")
def _(context):
    cluster = with_gateway(context)
    consumers_end_without_refusals(cluster.registry, cluster.api)


@case("refusals: the waits of a new member of a broadcast group do not count, also behind a gateway")
def _(context):
    cluster = with_gateway(context)
    for server, api in (standalone(context), (cluster.registry, cluster.api)):
        api.topic("prices")
        server.ctl("group", "create", "caches", "--mode=broadcast")
        first = Member(server, "caches", ["prices"], "host@1")
        same(first.take("prices"), 0)
        api.send("prices", "unfinished")
        second = Consumer(server, "caches", ["prices"], "host@2")

        same(second.take("prices"), None, "before its heartbeat")
        same(second.heartbeat().take("prices"), 0, "where the first one stands")

        same(counted_refusals(server), [])


@case("refusals: the questions of the doctor do not count", gate=True)
def _(context):
    server = context.server(LISTEN, WRITABLE, with_users(context), "--definitions.auto_create_topics=false")
    Api(server, "operator").topic("parcels")
    secret = f"--secret-file={context.write('secret', SECRET)}"

    check("its route cannot be seen" in server.ctl("--access-key=operator", secret, "doctor"))
    check("has no route" in server.run_ctl("--access-key=app", secret, "doctor", "parcles").stdout)
    server.ctl("--access-key=app", secret, "doctor", "parcels")

    same(counted_refusals(server), [])
    refused = server.run_ctl("--access-key=viewer", secret, "receive", "parcels", "--group=billing")
    check(counted_refusals(server), refused)


@case("refusals: those of somebody else do not hide a member that hangs")
def _(context):
    server = context.server(LISTEN, WRITABLE, with_users(context))
    api = Api(server, "operator")
    api.topic("orders")
    api.group("billing", "orders")
    api.send("orders", "held")
    hanging = Popper(server, "billing", ["orders"], "hanging", user="app").heartbeat()
    same(len(hanging.pop("orders", invisible_ms=3_600_000)), 1)
    with repeating(hanging.heartbeat):
        verdicts(api, {"billing": "unacknowledged"})
        stranger = Consumer(server, "billing", ["orders"], "stranger", user="viewer")
        for _ in range(MANY):
            check("lacks the right 'groups' on group" in stranger.pull("orders", 0).remark)

        same(api.causes("billing"), ["receives_refused", "unacknowledged"])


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
    run_remedy(server, notice)
    same(len(server.receive("payments", "billing", 1)), 1)
    await_problems(api)
    same(server.metric("fulmar_broker_overdue_transaction_age_seconds"), 0)
