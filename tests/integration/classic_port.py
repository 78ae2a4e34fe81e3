"""What callers without credentials, or without rights, can make a server do through the protocol of the classic clients."""

import base64
import hmac
import json
import re
import select
import signal
import socket
import struct
import time

from harness import ROOT, SANITIZED, case, check, free_address, same, until

SEND_MESSAGE, PULL_MESSAGE, HEART_BEAT, LOCK_QUEUES, CHECK_CLIENT, GET_ROUTE = 10, 11, 34, 41, 46, 105
SUCCESS, NOT_SUPPORTED, NO_PERMISSION = 0, 3, 16
LARGEST = (16 << 20) - 1000  # of a body: a frame has at most 16 MiB
SECRET = "a-secret-of-the-tests"
ACL = f"users: {{powerless: {{secret: {SECRET}}}, app: {{secret: {SECRET}, pub: [t, DefaultCluster_REPLY_TOPIC], sub: [t], groups: [g], admin: true, create: true}}}}"
# What concerns the caller's own connection only, and what names a handle that nobody has given him.
NEEDS_NO_RIGHT = {"kUnregisterClient", "kCheckClientConfig", "kEndTransaction", "kRecallMessage"}


class Connection:
    """Speaks the remoting protocol: length, length of the header, header in JSON, body."""

    def __init__(self, server):
        host, port = server.endpoint.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=60)
        self.number, self.fields, self.body = 0, {}, b""  # of the last request and its answer

    def ask(self, code, body=b"", user=None, **fields):
        """The code and the remark of the answer."""
        self.send(code, body, user, **fields)
        return self.answer()

    def send(self, code, body=b"", user=None, secret=SECRET, **fields):
        self.number += 1
        if user:
            fields["AccessKey"] = user
            signed = "".join(fields[name] for name in sorted(fields)).encode() + body
            fields["Signature"] = base64.b64encode(hmac.digest(secret.encode(), signed, "sha1")).decode()
        request = {
            "code": code,
            "flag": 0,
            "language": "JAVA",
            "opaque": self.number,
            "version": 513,
            "extFields": fields,
        }
        header = json.dumps(request).encode()
        self.socket.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)

    def answer(self):
        size, header_size = struct.unpack(">II", self._take(8))
        answer = json.loads(self._take(header_size))
        self.fields, self.body = answer.get("extFields", {}), self._take(size - 4 - header_size)
        same(answer["opaque"], self.number, "the answer's number")
        return answer["code"], answer.get("remark", "")

    def _take(self, size):
        taken = b""
        while len(taken) < size:
            part = self.socket.recv(size - len(taken))
            check(part, "the server has closed the connection")
            taken += part
        return taken


def memory(server, kind):
    """VmRSS: now, VmHWM: at most so far. In MiB."""
    with open(f"/proc/{server.process.pid}/status", encoding="ascii") as status:
        return int(re.search(kind + r":\s+(\d+)", status.read())[1]) >> 10


def check_growth(mebibytes, limit):
    """Not under the address sanitizer, which keeps freed memory for a while."""
    check(mebibytes < limit or SANITIZED, f"{mebibytes} MiB more")


def full_of(entry):
    """A JSON object as large as a frame allows."""
    return b'{"x":[' + b",".join([entry] * (LARGEST // (len(entry) + 1))) + b"]}"


def requests():
    """Name and number of each request that clients can make; a new one is judged without a word here."""
    text = (ROOT / "services/classic/wire/codes.h").read_text()
    of_clients = text[text.index("enum RequestCode") : text.index("// What the server asks")]
    return [(name, int(code)) for name, code in re.findall(r"(k\w+) = (\d+)", of_clients)]


@case("every request of classic clients refuses callers without credentials or rights", gate=True)
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    names = {"topic": "t", "consumerGroup": "g", "producerGroup": "p", "group": "g", "a": "p", "b": "t"}
    numbers = dict.fromkeys(
        ("queueId", "offset", "queueOffset", "commitOffset", "timestamp", "maxMsgNums", "sysFlag"), "0"
    )
    group = {"clientID": "c", "clientId": "c", "consumerGroup": "g", "consumerDataSet": [{"groupName": "g"}]}
    body = json.dumps(group).encode()

    for name, code in requests():
        connection = Connection(server)
        same(connection.ask(code, body, **names, **numbers)[0], NO_PERMISSION, f"{name} without credentials")
        said, remark = connection.ask(code, body, "powerless", **names, **numbers)
        is_refused = said in (NO_PERMISSION, NOT_SUPPORTED) or name in NEEDS_NO_RIGHT
        check(is_refused, name, "without rights:", said, remark)
        said, remark = connection.ask(code, body, "app", **names, **numbers)
        check(said != NO_PERMISSION, name, "with all rights:", said, remark)


@case(
    "guesses of a secret over new connections are answered in turn, as security.guesses_per_second says, and the user at once"
)
def _(context):
    each_second, guesses = 5, 25
    acl = "--security.acl=" + str(context.write("acl.yaml", ACL))
    server = context.server(acl, f"--security.guesses_per_second={each_second}")
    started = time.monotonic()

    guessers = [Connection(server) for _ in range(guesses)]
    for number, guesser in enumerate(guessers):
        guesser.send(HEART_BEAT, b'{"clientID":"c"}', "app", secret=f"guess-{number}")
    for _ in range(3):  # the first time, and when it is known
        same(Connection(server).ask(HEART_BEAT, b'{"clientID":"c"}', "app")[0], SUCCESS, "the user")
    user = time.monotonic() - started
    for guesser in guessers:
        same(guesser.answer()[0], NO_PERMISSION, "a guesser")
    guesser = time.monotonic() - started

    check(guesser >= (guesses - each_second) / each_second, f"all guesses were answered within {guesser:.1f} s")
    check(user < guesser, f"the user waited for {user:.1f} s")


@case("JSON of millions of empty parts, sent by classic clients without credentials or rights, takes no memory")
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    connection = Connection(server)
    same(connection.ask(HEART_BEAT, b'{"clientID":"c"}')[0], NO_PERMISSION, "it has no credentials")
    before = memory(server, "VmHWM")

    for code in (HEART_BEAT, LOCK_QUEUES, CHECK_CLIENT):
        for entry in (b"[]", b"{}", b"0"):
            same(connection.ask(code, full_of(entry))[0], NO_PERMISSION, f"request {code} with {entry}")
        check(
            connection.ask(code, full_of(b"[]"), "powerless")[0] != SUCCESS, f"request {code} by a user without rights"
        )

    check_growth(memory(server, "VmHWM") - before, 120)


CLIENT_MEMORY = 32  # MiB
LITTLE_MEMORY = [f"--server.client_memory_bytes={CLIENT_MEMORY}MiB", "--broker.log.cache_bytes=8MiB"]
# Otherwise the allocator keeps freed pages for ten seconds, and the resident memory says little about what is held.
FREES_AT_ONCE = {"MALLOC_CONF": "dirty_decay_ms:0"}


def gateway(context, environment=None):
    """A registry that passes classic clients on, and its broker."""
    offset = context.server(role="offset").endpoint
    flags = [*LITTLE_MEMORY, "--registry.offset_endpoints=" + offset]
    registry = context.server(*flags, role="registry", environment=environment)
    others = ["--broker.offset_endpoints=" + offset, "--broker.registries=" + registry.endpoint]
    broker = context.server(*LITTLE_MEMORY, *others, role="broker")
    until(lambda: Connection(registry).ask(GET_ROUTE, topic="t")[0] == SUCCESS, 30, "the registry is ready")
    return registry, broker


@case("what heartbeats of classic clients say counts as memory for clients, which has a limit")
def _(context):
    check_heartbeats_count(context.server(*LITTLE_MEMORY, environment=FREES_AT_ONCE))


@case("heartbeats of classic clients count at a registry too, which keeps them for the next leader")
def _(context):
    check_heartbeats_count(gateway(context, FREES_AT_ONCE)[0])


@case("one large message for hundreds of waiting pulls of classic clients takes no more memory than clients have")
def _(context):
    standalone = context.server(*LITTLE_MEMORY)
    for servers in ([standalone], gateway(context)):
        servers[0].ctl("topic", "create", "large", "--queues", 1)
        before = [memory(server, "VmHWM") for server in servers]
        pull = {"consumerGroup": "g", "topic": "large", "queueId": "0", "queueOffset": "0", "maxMsgNums": "1"}
        connections = []
        for _ in range(50):
            connection = Connection(servers[0])  # only now: one that stays silent is closed
            connections.append(connection)
            for _ in range(5):
                connection.send(PULL_MESSAGE, sysFlag="2", suspendTimeoutMillis="20000", **pull)
            same(connection.ask(CHECK_CLIENT, b"{}")[0], SUCCESS, "a call behind the pulls")

        servers[0].ctl("--timeout", "50s", "send", "large", "-", stdin="x" * (2 << 20))

        for connection in connections:
            check(select.select([connection.socket], [], [], 30)[0], "a pull got neither an answer nor an end")
        for server, its_before in zip(servers, before):
            check_growth(memory(server, "VmHWM") - its_before, 5 * CLIENT_MEMORY)
        for connection in connections:
            connection.socket.close()
        until(
            lambda s=servers[0], p=pull: Connection(s).ask(PULL_MESSAGE, sysFlag="0", **p)[0] == SUCCESS, 30, "it comes"
        )


def check_heartbeats_count(server):
    before = memory(server, "VmRSS")

    connections = []
    # The address sanitizer needs ten seconds for each, and its memory is not judged.
    for number in range(4 if SANITIZED else 20):
        groups = [{"groupName": f"{i}-" + "x" * 12_000} for i in range(1000)]
        connections.append(Connection(server))
        try:
            connections[-1].ask(HEART_BEAT, json.dumps({"clientID": f"c-{number}", "producerDataSet": groups}).encode())
        except AssertionError, OSError:
            continue  # closed, since it holds most
        server.ctl("send", "t", "others are served")

    check_growth(memory(server, "VmRSS") - before, 3 * CLIENT_MEMORY)
    check(server.metric("fulmar_classic_gave_way_total") > 0, "some were closed")


@case("doctor tries the address that classic clients are told")
def _(context):
    nobody = free_address()
    for flags, verdict, said in (([], "ok", "which answers"), ([f"--server.advertise={nobody}"], "warning", nobody)):
        server = context.server(*flags)
        server.ctl("topic", "create", "t")

        findings = json.loads(server.run_ctl("--output", "json", "doctor", "t").stdout)["findings"]

        finding = next(finding for finding in findings if "classic clients" in finding["what"])
        check(finding["verdict"] == verdict and said in finding["what"], finding)


@case("a classic producer that takes a small topic for a new one can send to each queue that it believes in", gate=True)
def _(context):
    def send(server, queue):
        connection, numbers = Connection(server), dict.fromkeys(("sysFlag", "bornTimestamp", "flag"), "0")
        code, remark = connection.ask(SEND_MESSAGE, b"x", producerGroup="p", topic="t", queueId=str(queue), **numbers)
        return connection.fields["queueId"] if code == SUCCESS else remark

    server, strict = context.server(), context.server("--definitions.auto_create_topics=false")
    for each in (server, strict):
        each.ctl("topic", "create", "t", "--queues", "2")

    # Keys that it spreads by their remainder come to the queue that they have with the right route, too.
    same([send(server, queue) for queue in range(4)], ["0", "1", "0", "1"], "the queues")
    same(send(server, 4), "topic 't' has queues 0 to 1, not 4", "beyond those of a new topic")
    same(send(strict, 2), "topic 't' has queues 0 to 1, not 2", "where there are no new topics")


@case(
    "a server that stops resets the connections of classic clients, also by a kill, and they get their last answers",
    gate=True,
)
def _(context):
    """Java 4.9 does not notice an orderly end, and would wait for the timeout of a request that has crossed it."""
    for how in (signal.SIGTERM, signal.SIGKILL):
        server = context.server()
        connection = Connection(server)
        connection.send(GET_ROUTE, topic="t")
        check(select.select([connection.socket], [], [], 60)[0], "no answer comes")

        server.stop(how)

        same(connection.answer(), (SUCCESS, ""), "the answer")
        try:
            ending = connection.socket.recv(1) or "an orderly end"
        except ConnectionResetError:
            ending = "a reset"
        same(ending, "a reset", how.name)


@case("a group gets the delays of RocketMQ's retry policies", gate=True)
def _(context):
    server = context.server()
    for policy, delays in (
        ({"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [1000, 2000, 3000, 9000]}}, "3s 9s"),
        (
            {"type": "EXPONENTIAL", "exponentialRetryPolicy": {"initial": 1000, "max": 5000, "multiplier": 3}},
            "1s 3s 5s",
        ),
        ({"type": 7, "customizedRetryPolicy": {"next": {"0": []}}}, "1s 3s 5s"),  # says nothing
    ):
        body = json.dumps({"groupName": "g", "groupRetryPolicy": policy}).encode()
        same(Connection(server).ask(200, body), (SUCCESS, ""), "the answer")
        described = server.ctl("group", "describe", "g")
        check(delays in described.replace(",", ""), described)


@case("server.classic_listen moves the second port of a standalone server or turns it off", gate=True)
def _(context):
    def second_ports(server):
        return [event["address"] for event in server.events() if event["event"].startswith("classic_port")]

    address = free_address()
    moved = context.server(f"--server.classic_listen={address}")
    same(second_ports(moved), [address])
    moved.endpoint = address
    same(Connection(moved).ask(GET_ROUTE, topic="t")[0], SUCCESS, "a route from the second port")
    same(second_ports(context.server("--server.classic_listen=none")), [])
    same(second_ports(context.server("--server.classic_listen=auto")), ["127.0.0.1:9876"], "taken, or at least tried")

    start = ["standalone", "--listen", "127.0.0.1:0", "--metrics", "", "--data", "other"]
    error = context.fulmar(*start, f"--server.classic_listen={address}", status=1)
    check("server.classic_listen" in error and address in error, error)
    error = context.fulmar(*start, "--server.classic_listen=9876", status=2)
    check("auto, none or HOST:PORT" in error, error)
