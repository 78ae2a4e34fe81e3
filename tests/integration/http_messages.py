"""Sending and receiving over HTTP and JSON, and the same calls over gRPC. The table of promises has a column for them."""

import base64
import contextlib
import json
import os
import pathlib
import re
import select
import shutil
import socket
import ssl
import time
import zlib

import grpc_calls
from classic_producer import Producer
from console_client import SECRET, encoded, with_users
from documents import run_page
from harness import ROOT, SANITIZED, SLOWNESS, Skip, case, check, same, until
from issuers.own import OwnIssuer
from message_client import ADDRESS_ON_PAGE, HTTP, Caller, answer_on, handles, head, http_of, texts, whole_request
from shards import Shards
from tokens import SHOP, flags_for

SERVICE = "fulmar.messages.v1.MessageService/"
REFUSED = "fulmar_refused_calls_total"
WAITING = "fulmar_broker_parked_receives"


def started(context, *flags):
    server = context.server(HTTP, *flags)
    return server, Caller(http_of(server))


def refusal(answer):
    return answer.status, answer.json["reason"]


def resident_bytes(server):
    status = pathlib.Path(f"/proc/{server.process.pid}/status").read_text()
    return int(re.search(r"VmRSS:\s*(\d+)", status)[1]) << 10


@case("http: every command of docs/http-messages.md can be pasted, and prints what the page says", gate=True)
def _(context):
    path = f"{ROOT}/build/tools/bin:{os.environ['PATH']}"
    if not all(shutil.which(program, path=path) for program in ("grpcurl", "jq")):
        raise Skip("grpcurl or jq is not installed (tools/install-deps grpcurl)")
    server = context.server(HTTP)
    run_page(context, server, "http-messages.md", path, addresses={ADDRESS_ON_PAGE: http_of(server)})


@case("http: every type of message arrives with all its fields, and a repeated send counts once", gate=True)
def _(context):
    server, call = started(context)
    text, binary = 'é "\\ \n\0\x1f 😀', bytes(range(256))
    fields = {"messageId": "mine", "tag": "red", "keys": ["a", "b"], "properties": {"größe": "43"}}
    call("send", topic="t", messages=[{"body": text, **fields}, {"bodyBase64": encoded(binary), "properties": []}])
    first, second = call.take("t", "g", 2)
    same({name: first[name] for name in ("body", "attempt", *fields)}, {"body": text, "attempt": 1, **fields})
    same((base64.b64decode(second["bodyBase64"]), "body" in second), (binary, False))

    call.send("t", *"abc", messageGroup="k")
    same([(one["body"], one["messageGroup"]) for one in call.take("t", "g", 3)], [(body, "k") for body in "abc"])
    began = time.monotonic()
    call.send("t", "late", delay="500ms")
    server.ctl("recall", "t", call.send("t", "recalled", delay="1h")[0]["recallHandle"])
    same(texts(call.take("t", "g", 1)), ["late"])
    check(time.monotonic() - began >= 0.5, "it came early")

    halves = call("send", topic="t", transactional=True, messages=[{"body": "no"}, {"body": "yes"}])["results"]
    same(call.receive("t", "g", wait="0s"), [], "before the commit")
    for half, commit in zip(halves, (False, True), strict=True):
        call("end-transaction", topic="t", transactionId=half["transactionId"], commit=commit)
    same(texts(call.take("t", "g", 1)), ["yes"])

    producer = Producer(server)
    producer.store("t", zlib.compress(b"z" * 5000), 0, sys_flag=1)
    producer.store("t", b"\x78 damaged", 0, sys_flag=1)
    same(
        [(one["body"], one.get("compressed")) for one in call.take("t", "g", 2)],
        [("z" * 5000, None), ("x damaged", True)],
    )
    largest = context.random.randbytes(4 << 20)
    call("send", topic="t", messages=[{"bodyBase64": encoded(largest)}])
    check(base64.b64decode(call.take("t", "g", 1)[0]["bodyBase64"]) == largest, "the largest body has changed")

    server.ctl("topic", "create", "ranked", "--type", "priority")
    for priority in (0, 1):
        call.send("ranked", str(priority), priority=priority)
    same([one["priority"] for one in call.take("ranked", "g", 2)], [1, 0])

    server.ctl("topic", "create", "once", "--dedup-window", "1h")
    for _ in range(2):
        call.send("once", "named", messageId="order-17")
        call.send("once", "unnamed")
    same(sorted(texts(call.take("once", "g", 3))), ["named", "unnamed", "unnamed"])
    same(call.receive("once", "g", wait="0s"), [])


@case("http: errors have a status and a reason, name what is wrong, and say when to try again", gate=True)
def _(context):
    server, call = started(context, "--definitions.auto_create_topics=false")
    server.ctl("topic", "create", "t", "--type", "normal")
    names = {"topic": "t", "group": "g"}
    for name, request, status, reason, said in [
        ("send", {"topic": "other", "messages": [{"body": "x"}]}, 404, "TOPIC_NOT_FOUND", "other"),
        ("send", {"topic": "t"}, 400, "BAD_REQUEST", "messages"),
        ("send", {"topic": "t", "messages": [{}]}, 400, "MESSAGE_BODY_EMPTY", "empty"),
        ("send", {"topic": "t", "messages": [{"body": "x"}, {"bdoy": "x"}]}, 400, "BAD_REQUEST", "messages[1].bdoy"),
        ("send", {"topic": "t", "messages": [{"body": "x", "bodyBase64": "eA=="}]}, 400, "BAD_REQUEST", "not both"),
        ("send", {"topic": "t", "messages": [{"bodyBase64": "%"}]}, 400, "BAD_REQUEST", "Base64"),
        ("send", {"topic": "t", "messages": [{"properties": {"a": 1}}]}, 400, "BAD_REQUEST", "properties.a"),
        ("send", {"topic": "t", "messages": [{"delay": "1s", "messageId": "a"}]}, 400, "BAD_REQUEST", "deliverAt"),
        ("send", {"topic": "t", "messages": [{"body": "x" * ((4 << 20) + 1)}]}, 413, "MESSAGE_BODY_TOO_LARGE", "body"),
        ("send", {"topic": "t", "messages": [{}] * 100_000}, 413, "PAYLOAD_TOO_LARGE", "values"),
        ("receive", {**names, "wait": 5}, 400, "BAD_REQUEST", "wait: expected a duration"),
        ("receive", {**names, "wait": "2m"}, 400, "ILLEGAL_POLLING_TIME", "60s"),
        ("receive", {**names, "sql": "a >"}, 400, "ILLEGAL_FILTER_EXPRESSION", ""),
        ("acknowledge", names, 400, "BAD_REQUEST", "receiptHandles"),
        ("change-invisible-time", {**names, "receiptHandles": ["x"]}, 400, "ILLEGAL_INVISIBLE_TIME", "missing"),
        ("end-transaction", {"topic": "t", "transactionId": "x"}, 400, "BAD_REQUEST", "commit"),
        ("end-transaction", {"topic": "t", "transactionId": "x", "commit": True}, 400, "INVALID_TRANSACTION_ID", ""),
        ("publish", {}, 404, "NOT_FOUND", "/openapi.json"),
    ]:
        answer = call.ask(name, **request)
        same((*refusal(answer), answer.headers["Retry-After"]), (status, reason, None), f"{name}: {answer.body}")
        check(said in answer.json["message"], answer.body)
    for body in (b"", b"{", b"[]", b'{"topic": "\xff"}', b"[" * 20_000):
        same(refusal(call.request("/v1/send", body)), (400, "BAD_REQUEST"), body[:20])
    same(call.request("/v1/send", verb="GET").headers["Allow"], "POST")

    call.send("t", "a")
    mixed = call("acknowledge", 207, **names, receiptHandles=["old", *handles(call.receive("t", "g"))])["results"]
    same([one.get("error", {}).get("reason") for one in mixed], ["INVALID_RECEIPT_HANDLE", None])

    server.ctl("topic", "create", "slow", "--quota-messages", 1)
    call.send("slow", *"abcdefghij")
    answer = call.ask("send", topic="slow", messages=[{"body": "x"}])
    same((*refusal(answer), answer.headers["Retry-After"]), (429, "TOO_MANY_REQUESTS", "1"))


def check_closed_receives_cost_nothing(call, waiting):
    """`waiting`: how many receives wait at the shards."""
    login = [f"{name}: {value}" for name, value in call.headers.items() if name == "Authorization"]
    with call.connect(whole_request("receive", *login, topic="t", group="g")):
        until(waiting, 10, "the receive waits")
    until(lambda: not waiting(), 5, "the receive has ended with its connection")
    call.send("t", "a")
    same([(one["body"], one["attempt"]) for one in call.take("t", "g", 1)], [("a", 1)])


@case("http: refusals are counted, also those that never reach the shard", gate=True)
def _(context):
    server, call = started(context)

    call.ask("send", topic="t", messages="no list")
    call.ask("send", topic="t", messages=[])
    call.request("/v1/receive", "{}", headers={"Content-Type": "text/plain"})

    lines = [line for line in server.http("/metrics")[1].splitlines() if line.startswith(REFUSED)]
    counts = {kind: sum(float(line.split()[-1]) for line in lines if kind in line) for kind in ('"send"', '"receive"')}
    same(counts, {'"send"': 2, '"receive"': 1}, lines)


@case("http: a receive whose connection closes before the answer uses up no attempt", gate=True)
def _(context):
    server, call = started(context)
    check_closed_receives_cost_nothing(call, lambda: server.metric(WAITING))

    call("send", topic="t", messages=[{"body": "\x01" * (1 << 20)}])
    with call.connect(whole_request("receive", topic="t", group="g")) as connection:
        same(connection.recv(12), b"HTTP/1.1 200", "the answer begins, and is too large for the system's buffers")
    same([one["attempt"] for one in call.receive("t", "g", wait="10s")], [1])


@case("http: a gateway serves all shards of a topic, also in one acknowledgement, and stops at once", gate=True)
def _(context):
    cluster = Shards(context, "a", "b", registry_flags=[HTTP, "--server.loops=2"])
    call = Caller(http_of(cluster.registry))
    cluster.ctl("topic", "create", "t", "--shards", "a,b")
    until(lambda: call.send("t", "first") and all(cluster.places("t").values()), 20, "both shards take messages")
    count, messages = sum(cluster.places("t").values()), []
    while len(messages) < count:
        messages += call.receive("t", "g")
    changed = call("change-invisible-time", topic="t", group="g", receiptHandles=handles(messages), invisibleTime="1m")
    same(call("acknowledge", topic="t", group="g", receiptHandles=handles(changed["results"]))["results"], [{}] * count)
    check_closed_receives_cost_nothing(call, lambda: sum(one.metric(WAITING) for one in cluster.brokers.values()))
    call.send("t", "x" * (2 << 20))
    same(len(call.take("t", "g", 1)[0]["body"]), 2 << 20)

    with call.connect(whole_request("receive", topic="t", group="g", wait="60s")) as connection:
        until(lambda: cluster.brokers["a"].metric(WAITING), 10, "the receive waits")
        same(cluster.registry.stop(), 0)
        same(answer_on(connection).json, {"messages": []})


@case("http: a server stops in time although a receive waits and another does not read its answer", gate=True)
def _(context):
    server, call = started(context)
    call.send("t", "\x01" * (1 << 20))
    with (
        call.connect(whole_request("receive", topic="t", group="g")) as unread,
        call.connect(whole_request("receive", topic="other", group="g", wait="60s")) as waiting,
    ):
        same(unread.recv(12), b"HTTP/1.1 200")
        until(lambda: server.metric(WAITING), 10, "the receive waits")
        server.process.terminate()
        same(server.wait_end(15), 0)
        check(answer_on(waiting).status in (200, 503), "the waiting receive gets no proper answer")


@case("http: the port is closed by default, and no web page can call it", gate=True)
def _(context):
    check("http_listening" not in context.server().text(), "a server has opened the port by itself")
    _, call = started(context)
    body = json.dumps({"topic": "t", "messages": [{"body": "x"}]})
    for status, headers in [
        (403, {"Origin": "https://other.example"}),
        (403, {"Origin": "null"}),
        (403, {"Origin": "http://rebound.example", "Host": "rebound.example"}),
        (415, {"Content-Type": "text/plain"}),
        (415, {"Content-Type": "application/x-www-form-urlencoded"}),
        (415, {"Content-Encoding": "gzip"}),
        (200, {"Host": "fulmar.shop.svc:9481", "Content-Type": "application/json; charset=utf-8"}),
    ]:
        same(call.request("/v1/send", body, headers=headers).status, status, headers)
    asked = call.request("/v1/send", verb="OPTIONS", headers={"Origin": "https://other.example"})
    same((asked.status, asked.headers["Access-Control-Allow-Origin"]), (405, None))
    same(len(call.receive("t", "g")), 1, "stored messages")


@case("http: secrets, tokens and rights count as for other clients, also over gRPC and TLS", gate=True)
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        sender = {"secret": SECRET, "pub": ["orders"], "create": True}
        server, nobody = started(context, *flags_for(context, issuer, SHOP, sender=sender), "--http.proxies=127.0.0.1")
        order = {"topic": "orders", "messages": [{"body": "x"}]}
        same(refusal(nobody.ask("send", **order)), (401, "UNAUTHORIZED"))
        same(refusal(Caller(nobody.address, "stranger").ask("send", **order)), (401, "UNAUTHORIZED"))
        call = Caller(nobody.address, "sender")
        call("send", **order)
        same(refusal(call.ask("send", **order | {"topic": "other"})), (403, "FORBIDDEN"))
        same(refusal(call.ask("receive", topic="orders", group="billing")), (403, "FORBIDDEN"))
        afar = Caller(nobody.address, "sender", {"X-Forwarded-For": "192.0.2.7", "X-Forwarded-Proto": "http"})
        check("http.allow_plaintext" in afar("send", 403, **order)["message"], "a secret came without TLS")

        tls = ssl.create_default_context(cafile=issuer.certificate)
        holder = Caller(nobody.address, headers={"Authorization": "Bearer " + issuer.token()}, tls=tls)
        same(texts(holder.take("orders", "billing", 1)), ["x"])

        signed = grpc_calls.signature("sender", SECRET)
        same(len(grpc_calls.call(server, SERVICE + "Send", order, signed)[0][0]["results"]), 1)
        for request, metadata, code in [
            (order, {}, "Unauthenticated"),
            (order | {"topic": "x"}, signed, "PermissionDenied"),
        ]:
            check(code in grpc_calls.call(server, SERVICE + "Send", request, metadata)[1], "no error", code)
        check(SECRET not in server.text(), "a secret is in the log")


@case("http: every 401 has a challenge, and a request that only asks for it is no failure", gate=True)
def _(context):
    server, nobody = started(context, with_users(context))
    order = {"topic": "t", "messages": [{"body": "x"}]}

    answers = [nobody.ask("send", **order)]

    counted = (REFUSED, "fulmar_security_failures_total")
    lines = [line for line in server.http("/metrics")[1].splitlines() if line.startswith(counted)]
    check(not any(float(line.split()[-1]) for line in lines) and "authentication_failed" not in server.text(), lines)
    answers.append(Caller(nobody.address, "stranger").ask("send", **order))
    answers.append(Caller(nobody.address, headers={"Authorization": "Digest x"}).ask("send", **order))
    _, anonymous = started(
        context, f"--security.acl={context.write('open.yaml', 'anonymous: {pub: [news], create: true}')}"
    )
    anonymous.send("news", "x")
    answers.append(anonymous.ask("send", **order))
    for answer in answers:
        same((answer.status, answer.headers["WWW-Authenticate"]), (401, 'Basic realm="Fulmar", charset="UTF-8"'))


@case("http: a caller that finishes a slow upload before it reads still gets its challenge")
def _(context):
    _, nobody = started(context, with_users(context))
    with nobody.connect(head("send", "Content-Length: 5")) as connection:
        for _ in range(5):
            time.sleep(1)
            connection.sendall(b" ")
        same(answer_on(connection).status, 401)


@case("http: a caller may stop writing after its request, and may name the host in the target", gate=True)
def _(context):
    _, call = started(context)

    def ask_and_stop(name, **request):
        with call.connect(whole_request(name, topic="t", **request)) as connection:
            connection.shutdown(socket.SHUT_WR)
            return answer_on(connection).status

    same(ask_and_stop("send", messages=[{"body": "a"}]), 200)
    same(ask_and_stop("acknowledge", group="g", receiptHandles=handles(call.receive("t", "g"))), 200)
    body = json.dumps({"topic": "t", "messages": [{"body": "b"}]})
    same([call.request(f"HTTP://fulmar:9481{path}", body).status for path in ("/v1/send?a=/b", "")], [200, 404])


@case("http: chunks count against the memory as they arrive", gate=True)
def _(context):
    _, call = started(context, "--server.client_memory_bytes=16MiB", "--server.loops=1")
    body = json.dumps({"topic": "t", "messages": [{"body": "x"}]}).encode()

    def begin(stack):
        request = head("send", "Transfer-Encoding: chunked", "Expect: 100-continue")
        connection = stack.enter_context(call.connect(request))
        same(connection.recv(100), b"HTTP/1.1 100 Continue\r\n\r\n")
        return connection

    with contextlib.ExitStack() as stack:
        for connection in [begin(stack) for _ in range(20)]:
            connection.sendall(b"%x\r\n%b\r\n0\r\n\r\n" % (len(body), body))
            same(answer_on(connection).status, 200)
        unfinished = [begin(stack) for _ in range(3)]
        for connection in unfinished:
            connection.sendall(b"600000\r\n" + b" " * (6 << 20))
        refused = select.select(unfinished, [], [], 20)[0]
        check(refused, "18 MiB of unfinished requests are kept")
        same(refusal(answer_on(refused[0])), (429, "TOO_MANY_REQUESTS"))


@case("http: a gRPC receive that is given up ends at the shard, and namespaces keep topics apart", gate=True)
def _(context):
    server, call = started(context)
    with grpc_calls.start(server, SERVICE + "Receive", {}) as receiver:
        receiver.stdin.write(json.dumps({"topic": "t", "group": "g"}))
        receiver.stdin.close()
        until(lambda: server.metric(WAITING), 10, "the receive waits")
        receiver.kill()
    until(lambda: not server.metric(WAITING), 5, "the receive has ended")
    Caller(call.address, headers={"x-mq-namespace": "shop"}).send("t", "inside")
    same(call.receive("t", "g", wait="0s"), [])
    same(texts(call.take("shop%t", "g", 1)), ["inside"])


@case("http: oversized and half-sent requests are refused at once, in bounded memory", gate=True)
def _(context):
    server, call = started(context, with_users(context), "--server.client_memory_bytes=16MiB")
    login = "Authorization: Basic " + encoded(f"app:{SECRET}")
    for request, wanted in [
        (head("send", "Content-Length: 100"), (401, "UNAUTHORIZED")),
        (head("send", login, "Content-Length: 9000000"), (413, "PAYLOAD_TOO_LARGE")),
        (
            head("receive", login, "Transfer-Encoding: chunked") + b"50000\r\n" + b" " * 0x50000,
            (413, "PAYLOAD_TOO_LARGE"),
        ),
        (head("send", "X: " + "x" * 40_000), (431, "REQUEST_HEADER_FIELDS_TOO_LARGE")),
        (head("send", *["X: x"] * 200), (431, "REQUEST_HEADER_FIELDS_TOO_LARGE")),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", (400, "BAD_REQUEST")),
    ]:
        with call.connect(request) as connection:
            connection.settimeout(5 * SLOWNESS)
            same(refusal(answer_on(connection)), wanted, request[:100])

    before, half = resident_bytes(server), head("send", login, "Content-Length: 4000000") + b" " * 2_000_000
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(call.connect(half)) for _ in range(100)]
        same(refusal(answer_on(connections[-1])), (429, "TOO_MANY_REQUESTS"))
        check(SANITIZED or resident_bytes(server) - before < 64 << 20, "200 MB of half-sent requests are kept")
        Caller(call.address, "app").send("t", "small requests go on")
    large = {"topic": "t", "messages": [{"body": "x" * 4_000_000}]}
    until(lambda: Caller(call.address, "app").ask("send", **large).status == 200, 5, "the memory is free again")


@case("http: slow requests are refused in time, while idle connections and waiting receives stay")
def _(context):
    _, call = started(context)
    whole, began = whole_request("send", topic="t", messages=[{"body": "x"}]), time.monotonic()
    waiting = call.connect(whole_request("receive", topic="t", group="g", wait="60s"))
    idle = call.connect(whole_request("receive", topic="other", group="g", wait="0s"))
    same(answer_on(idle).status, 200)
    with waiting, idle, call.connect() as dripping, call.connect(whole[:-1]) as unfinished:
        for byte in whole[:18]:
            dripping.sendall(bytes([byte]))
            time.sleep(0.5)
        for connection, seconds in [(dripping, 10), (unfinished, 30)]:
            same(refusal(answer_on(connection)), (408, "REQUEST_TIMEOUT"))
            check(seconds <= time.monotonic() - began < seconds + 5 * SLOWNESS, "the refusal is not on time")
        idle.sendall(whole)
        same((answer_on(idle).status, texts(answer_on(waiting).json["messages"])), (200, ["x"]))


@case("http: the OpenAPI description has every call, with its required fields and comments", gate=True)
def _(context):
    _, call = started(context)
    description = call.request("/openapi.json", None, "GET").json
    same(
        list(description["paths"]),
        [f"/v1/{name}" for name in ("send", "receive", "acknowledge", "change-invisible-time", "end-transaction")],
    )
    receive = description["components"]["schemas"]["ReceiveRequest"]
    same(receive["required"], ["topic", "group"])
    check("The default is 12 s." in receive["properties"]["wait"]["description"], receive)
    answers = ("ReceiveResponse", "ReceivedMessage", "BatchResponse", "Result", "Error")
    always = ["messageId", "keys", "properties", "storedAt", "attempt", "receiptHandle"]
    same(
        [description["components"]["schemas"][name].get("required") for name in (*answers, "NewMessage")],
        [["messages"], always, ["results"], None, ["reason", "message"], None],
    )
