"""The console's port: the bridge, logins, guards and limits. tests/console has the page."""

import base64
import contextlib
import gzip
import hmac
import http.client
import os
import re
import socket
import ssl
import time

import grpc_calls
from console_client import LISTEN, PATHS, SECRET, USERS, WRITABLE, Api, bodies, console_of, encoded, message, with_users
from documents import run_page
from harness import case, check, same, until


def connect(server):
    host, port = console_of(server).split(":")
    return socket.create_connection((host, int(port)), timeout=60)


def head(method, *headers):
    return "\r\n".join(
        [f"POST {PATHS[method]} HTTP/1.1", "Host: localhost", "Content-Type: application/json", *headers, "", ""]
    ).encode()


def statuses(connection):
    """Of all answers until the server ends the connection."""
    with connection, connection.makefile("rb") as stream:
        return [int(status) for status in re.findall(rb"HTTP/1.1 (\d+)", stream.read())]


def exchange(server, request):
    connection = connect(server)
    connection.sendall(request)
    return statuses(connection)


@case("console: every block of docs/http-api.md can be pasted, and prints what the page says", gate=True)
def _(context):
    server = context.server(LISTEN, WRITABLE)
    run_page(context, server, "http-api.md", f"{context.bin}:{os.environ['PATH']}", console_of(server))


@case("console: it changes nothing until console.read_only is false", gate=True)
def _(context):
    api = Api(context.server(LISTEN))
    for method in PATHS:
        answer = api.request(method)
        reads = re.match("List|Describe|Find|Trace|Get|Rank|Explain|Preview|Search", method)
        if method in ("Report", "ForwardRetry"):
            check(answer.status in (403, 404), method, "is for servers")
        else:
            same(b"console.read_only" in answer.body, not reads, method)
    api("CreateTopic", 403, topic={"name": "orders"})
    same(api("ListTopics"), {"topics": []})


@case("console: other web sites, other host names and forms are refused", gate=True)
def _(context):
    api = Api(context.server(LISTEN, WRITABLE, "--console.url=https://ops.example.com/fulmar/"))
    refused = [
        (403, {"Origin": "https://other.example"}),
        (403, {"Origin": "null"}),
        (403, {"Origin": "http://127.0.0.1:1"}),
        (403, {"Origin": "http://ops.example.com", "Host": "localhost"}),
        (403, {"Origin": "http://other.example", "Host": "other.example"}),
        (403, {"Host": "127.0.0.1.other.example"}),
        (415, {"Content-Type": "text/plain; application/json"}),
        (415, {"Content-Type": "application/x-www-form-urlencoded"}),
    ]
    for status, headers in refused:
        same(api.request("CreateTopic", '{"topic": {"name": "orders"}}', headers=headers).status, status, headers)
    preflight = api.request("CreateTopic", None, "OPTIONS")
    same((preflight.status, preflight.headers["Access-Control-Allow-Origin"]), (405, None))
    same(api.request("ListTopics", None, "GET").status, 404)
    check(b"console.url" in api.request("/", None, "GET", {"Host": "other.example"}).body, "the remedy")
    for headers in (
        {"Origin": f"http://{api.address}"},
        {"Host": "[::1]:80"},
        {"Origin": "https://ops.example.com", "Host": "ops.example.com"},
    ):
        same(api.request("ListTopics", headers=headers).json, {"topics": []}, headers)
    same(api.request("/apache.rocketmq.v2.MessagingService/AckMessage").status, 404, "other services")


@case("console: GET calls the methods without side effects, and a compressed request is told why it fails", gate=True)
def _(context):
    server = context.server(LISTEN, WRITABLE, with_users(context))
    operator = Api(server, "operator")
    operator("CreateGroup", group={"name": "billing"})

    def get(method, query, api=operator, headers=None):
        return api.request(f"{PATHS[method]}?connect=v1&{query}", None, "GET", headers)

    same(len(get("GetAccess", "encoding=json&message=%7B%7D").json["users"]), 5)
    same(get("PreviewRetryDeadLetters", "encoding=json&message=%7B%22group%22:+%22billing%22%7D").status, 200)
    same(get("PreviewRetryDeadLetters", "encoding=proto&base64=1&message=CgdiaWxsaW5n").status, 200)
    same(get("PreviewRetryDeadLetters", "encoding=proto&base64=1&message=%%%").status, 400)
    same(get("GetAccess", "encoding=xml").status, 415)
    same(get("GetAccess", "encoding=json", Api(server, "viewer")).status, 403)
    same(get("GetAccess", "encoding=json", Api(server)).status, 401)
    for headers in ({"Origin": "https://other.example"}, {"Sec-Fetch-Site": "cross-site"}):
        same(get("GetAccess", "encoding=json", headers=headers).status, 403, headers)
    same(get("DeleteGroup", "encoding=json&message=%7B%22name%22:%22billing%22%7D").status, 404)
    packed = operator.request(
        "DescribeGroup", gzip.compress(b'{"name": "billing"}'), headers={"Content-Encoding": "gzip"}
    )
    check(packed.status == 415 and "'gzip'" in packed.json["message"], packed.body)
    operator("DescribeGroup", name="billing")


@case("console: every method needs the same right as over gRPC")
def _(context):
    server = context.server(LISTEN, WRITABLE, with_users(context))
    for method, path in PATHS.items():
        same(Api(server).request(method).status, 401, f"{method} without a user")
        for user in () if method in ("Report", "ForwardRetry", "SendMessage") else ("app", "viewer", "operator"):
            _, error = grpc_calls.call(server, path[1:], {}, grpc_calls.signature(user, SECRET))
            same(Api(server, user).request(method).status == 403, "Unauthenticated" in error, f"{method} as {user}")


@case("console: the right view changes nothing, and shows messages only of the topics in sub", gate=True)
def _(context):
    server = context.server(LISTEN, WRITABLE, with_users(context))
    app, viewer, operator = (Api(server, user) for user in ("app", "viewer", "operator"))
    for topic in ("orders", "salaries"):
        operator.topic(topic, "MIXED")
        app.send(topic, f"of {topic}", keys=["4711"], messageId="AB")
        app.send(topic, "half", messageType="TRANSACTION")
    same(viewer("RankTopics")["total"], 2)
    app("RankTopics", 403)
    for method in ("DeleteTopic", "GetAccess", "SendMessage"):
        viewer(method, 403)
    same(operator("SendMessage", messages=[message("salaries", "x")])["status"]["code"], "UNAUTHORIZED")

    for api, topics in ((viewer, 1), (operator, 2)):
        same(len(api("FindMessages", key="4711")["messages"]), topics)
        same(len(api("TraceMessage", messageId="AB")["traces"]), topics)
        same(len(api("SearchTraces", messageId="AB")["found"]["traces"]), topics)
        same(len(api("ListTransactions")["transactions"]), topics)
        same(len(api("SearchTransactions")["found"]["transactions"]), topics)
    same(bodies(viewer("SearchMessages", find={"key": "4711"})["found"]), ["of orders"])
    for method in ("FindMessages", "TraceMessage", "SearchTraces", "ListTransactions", "SearchTransactions"):
        viewer(method, 403, topic="salaries")
    viewer("SearchMessages", 403, find={"topic": "salaries"})
    viewer("SearchMessages", 403, find={"key": "4711"}, bodyContains=encoded("sal"))


@case("console: a login holds at every server until it expires or the secret changes", gate=True)
def _(context):
    server, other = (context.server(LISTEN, with_users(context)) for _ in range(2))

    def holder(token):
        return Api(other, headers={"Authorization": f"Bearer {token}"})

    def token_until(expiry):
        mac = hmac.digest(SECRET.encode(), f"fulmar console/viewer/{expiry}".encode(), "sha256")
        return f"viewer/{expiry}/{base64.urlsafe_b64encode(mac).decode().rstrip('=')}"

    for user, secret in (
        ("viewer", "a-wrong-secret"),
        ("viewer", ""),
        ("nobody", SECRET),
        ("fulmar", SECRET),
        ("office", SECRET),
    ):
        answer = Api(server, user, secret).request("/session")
        same((answer.status, answer.headers["WWW-Authenticate"]), (401, None), user)
    token = Api(server, "viewer")("/session")["token"]
    expiry = int(token.split("/")[1])
    same(token, token_until(expiry))
    holder(token)("ListTopics")
    same(holder(token)("/session")["token"], "", "a token cannot prolong itself")
    for wrong in (
        token.replace("viewer", "operator"),
        token.replace(str(expiry), str(expiry + 1)),
        token[:-1],
        token_until(int(time.time()) - 1),
        "x",
    ):
        holder(wrong)("ListTopics", 401)
    context.write("users.yaml", USERS.replace(SECRET, "another-secret"))
    until(lambda: holder(token).request("ListTopics").status == 401, 30, "the token ends with its secret")


@case("console: only a named proxy can speak for an address, and secrets from afar need TLS", gate=True)
def _(context):
    direct = context.server(LISTEN, with_users(context))
    proxied = context.server(LISTEN, with_users(context), "--console.proxies=127.0.0.1")
    office = {"X-Forwarded-For": "192.0.2.7", "X-Forwarded-Proto": "https"}
    Api(direct, "office", headers=office)("ListTopics", 401)
    Api(proxied, "office", headers=office)("ListTopics")
    Api(proxied, "office", headers={**office, "X-Forwarded-For": "192.0.2.7, 198.51.100.1"})("ListTopics", 401)
    refusal = Api(proxied, "office", headers={**office, "X-Forwarded-Proto": "http"})("ListTopics", 403)
    check("console.allow_plaintext" in refusal["message"], refusal)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE  # the server has signed its certificate itself
    tls.set_alpn_protocols(["h2", "http/1.1"])
    with contextlib.closing(http.client.HTTPSConnection(console_of(direct), context=tls, timeout=30)) as connection:
        for _ in range(2):
            connection.request("POST", PATHS["ListTopics"], "{}" + " " * 100_000, Api(direct, "viewer").headers)
            same(connection.getresponse().read(), b'{"topics":[]}\n')
        same(connection.sock.selected_alpn_protocol(), "http/1.1")


@case("console: changes and searches are audited without their contents, and polls once a minute", gate=True)
def _(context):
    server = context.server(LISTEN, WRITABLE)
    api = Api(server)
    api.topic("orders")
    for _ in range(10):
        api("RankTopics")
    for key in ("miller", "smith"):
        api("FindMessages", key=key)
    api.send("orders", "miller", keys=["miller"])
    until(lambda: "SendMessage" in server.text(), 10, "the last line")
    logged = [event["method"].split("/")[-1] for event in server.events() if event["event"] == "admin_call"]
    check(logged.count("RankTopics") in (1, 2) and logged.count("FindMessages") == 2, logged)
    check("miller" not in server.text(), "a key or body is in the log")
    events = server.json("cluster", "access")["events"]
    same([(event["method"], event["address"]) for event in events], [(PATHS["CreateTopic"], "127.0.0.1")])


@case("console: oversized and malformed requests are refused at once, and the largest message passes", gate=True)
def _(context):
    server = context.server(LISTEN, WRITABLE)
    chunked = head("ListTopics", "Transfer-Encoding: chunked", "Connection: close")
    same(exchange(server, head("SendMessage", "Content-Length: 9000000")), [413], "before its body")
    same(exchange(server, head("ListTopics", *["X-Filler: " + "x" * 100] * 400)), [431])
    same(exchange(server, chunked + (b"1000\r\n" + b" " * 4096 + b"\r\n") * 70), [413])
    same(exchange(server, chunked + b"0\r\nX-Trailer: " + b"x" * 70_000 + b"\r\n\r\n"), [413])
    same(exchange(server, b"no request\r\n\r\n"), [400])
    same(
        exchange(server, head("ListTopics", "Content-Length: 2") + b"{}" + chunked + b"1\r\n{\r\n1\r\n}\r\n0\r\n\r\n"),
        [200, 200],
    )
    api = Api(server)
    for wrong in ("{", '{"nmae": "x"}', "[" * 10_000, b'{"name": "\xff"}'):
        same(api.request("DescribeTopic", wrong).json["code"], "invalid_argument", wrong[:20])
    same(api.request("DescribeTopic", b"\xff", headers={"Content-Type": "application/proto"}).status, 400)
    api.topic("large")
    api.send("large", "x" * (4 << 20))
    check(bodies(api("FindMessages", topic="large")) == ["x" * (4 << 20)], "the body")


@case("console: slow requests end after their time, hold bounded memory, and delay neither others nor a stop")
def _(context):
    server = context.server(LISTEN, WRITABLE)
    slow_head = connect(server)
    slow_head.sendall(b"GET / HT")
    uploads = [connect(server) for _ in range(9)]
    answers = []
    for upload in uploads:  # Their heads count too.
        upload.sendall(head("SendMessage", f"Content-Length: {(8 << 20) - 4096}", "Expect: 100-continue"))
        answers.append(int(upload.recv(1000).split()[1]))
    same(answers, [100] * 8 + [429], "64 MiB in all")
    Api(server)("ListTopics")
    same(statuses(slow_head), [408])
    same([statuses(upload) for upload in uploads[:8]], [[408]] * 8)
    with connect(server) as upload:
        upload.sendall(head("SendMessage", f"Content-Length: {8 << 20}", "Expect: 100-continue"))
        check(b" 100 " in upload.recv(1000), "the memory is free again")
        same(server.stop(), 0)


@case("console: a wrong setting or a taken address stops the start and is named")
def _(context):
    start = ["standalone", "--listen", "127.0.0.1:0", "--metrics", "", "--data", "other"]
    taken = console_of(context.server(LISTEN))
    for flags in (
        [f"--console.listen={taken}"],
        [LISTEN, "--console.url=ops.example.com"],
        [LISTEN, "--console.proxies=a-name"],
    ):
        error = context.run_fulmar(*start, *flags)
        check(error.returncode != 0 and flags[-1][2:].split("=")[0] in error.stderr, flags, error.stderr)
