"""What a server that other machines can reach refuses, and the settings that open it."""

import datetime
import ssl
import subprocess
import types

import grpc_calls
from classic_client import Client
from classic_port import GET_ROUTE, NO_PERMISSION, SECRET, SUCCESS
from harness import Server, case, check, same, until
from message_client import Caller
from own_network import ELSEWHERE, enter_own_network

USERS = f"""
users:
  app: {{secret: {SECRET}, pub: [t], sub: [t], groups: [g], create: true}}
  operator: {{secret: {SECRET}, admin: true}}
  fulmar: {{secret: {SECRET}, service: true}}
"""
ROLES = ("standalone", "registry", "broker", "offset")
PORTS = ("server.listen", "server.classic_listen", "http.listen", "console.listen")
DELETE_TOPIC = 215


def users(context):
    return f"--security.acl={context.write('users.yaml', USERS)}"


def signed_as(context, user):
    return ["--access-key", user, "--secret-file", context.write("secret", SECRET)]


def audited(server):
    return [event for event in server.events() if event["event"] == "admin_call"]


@case("closed: without users, no role starts beyond loopback, and the check names both ways on", gate=True)
def _(context):
    enter_own_network(context)
    starts = [(role, "server.listen") for role in ROLES] + [("standalone", port) for port in PORTS[1:]]
    for role, port in starts:
        for host in ("0.0.0.0", "[::]", ELSEWHERE):
            for command in ([role, "--data", "data"], ["config", "--check"]):
                error = context.fulmar(*command, f"--{port}={host}:8081", status=2)

                check(all(text in error for text in (port, "fulmar secure", "security.open: true")), command, error)
    check(not (context.dir / "data").exists(), "a refused start has written data")
    for way_on in ("--security.open=true", users(context)):
        context.fulmar("config", "--check", "--listen", "0.0.0.0:8081", way_on)
    context.fulmar("config", "--check", "--metrics", "0.0.0.0:9464")


@case("closed: an open server says so, and audits changes", gate=True)
def _(context):
    enter_own_network(context)
    local = context.server("--security.open=true")
    server = context.server("--security.open=true", endpoint=f"{ELSEWHERE}:8081")

    for one in (local, server):
        one.ctl("topic", "create", "t")
        one.ctl("topic", "list")
        same(Client(one).ask(DELETE_TOPIC, topic="t")[0], SUCCESS, "mqadmin's deletion")

    for command in (["cluster", "status"], ["cluster", "health"], ["doctor"]):
        check("may read, send and delete everything" in server.run_ctl(*command).stdout, command)
        check("may read, send and delete everything" not in local.run_ctl(*command).stdout, command)
    server.ctl("cluster", "status")
    same(
        [(event["method"].rpartition("/")[2], event["from"]) for event in audited(server)],
        [("CreateTopic", ELSEWHERE), ("DELETE_TOPIC_IN_BROKER", ELSEWHERE)],
    )
    same(audited(local), [], "on loopback")


@case("closed: users on other machines need TLS on every port, unless one setting allows plaintext", gate=True)
def _(context):
    enter_own_network(context)
    flags = [users(context), "--http.listen=0.0.0.0:9481"]
    app, trusting = signed_as(context, "app"), ssl._create_unverified_context()

    def in_plaintext(server, host):
        server.endpoint = f"{host}:8081"
        sent = server.run_ctl(*app, "send", "t", "x")
        route = Client(server).ask(GET_ROUTE, user="app", topic="t")
        return sent, route, Caller(f"{host}:9481", "app").request("/v1/send", '{"topic":"t","messages":[{"body":"x"}]}')

    strict = context.server(*flags, endpoint="0.0.0.0:8081")
    sent, route, posted = in_plaintext(strict, ELSEWHERE)
    check(sent.returncode != 0 and "security.allow_plaintext" in sent.stderr, sent.stderr)
    check(route[0] == NO_PERMISSION and "need TLS" in route[1], route)
    same(posted.status, 403)
    strict.ctl(*app, "--tls", "--insecure-skip-verify", "send", "t", "x")
    over_tls = Caller(f"{ELSEWHERE}:9481", "app", tls=trusting)
    same(over_tls.request("/v1/send", '{"topic":"t","messages":[{"body":"x"}]}').status, 200)

    def check_taken(server, host):
        sent, route, posted = in_plaintext(server, host)
        same((sent.stderr, route[0], posted.status), ("", SUCCESS, 200), host)

    check_taken(strict, "127.0.0.1")
    strict.stop()
    check_taken(context.server(*flags, "--security.allow_plaintext=true", endpoint="0.0.0.0:8081"), ELSEWHERE)


@case("closed: a gateway takes no plaintext signature from another machine for its shard", gate=True)
def _(context):
    enter_own_network(context)
    peer = context.server(users(context), "--peers", "1@127.0.0.1:8081", endpoint="0.0.0.0:8081")
    near, far = (types.SimpleNamespace(endpoint=f"{host}:8081") for host in ("127.0.0.1", ELSEWHERE))
    peer.endpoint = near.endpoint
    until(lambda: peer.run_ctl(*signed_as(context, "app"), "send", "t", "x").returncode == 0, 30, "a send")

    same(Client(near).try_send("t", b"x", user="app")[0], SUCCESS)
    same(Client(far).try_send("t", b"x", user="app")[0], NO_PERMISSION)


@case("closed: servers with users do not call other machines in plaintext", gate=True)
def _(context):
    enter_own_network(context)
    peers = ["--listen", f"{ELSEWHERE}:8081", "--peers", f"1@{ELSEWHERE}:8081"]
    starts = [
        ["standalone", *peers],
        ["config", "--check", *peers],
        ["registry", f"--registry.offset_endpoints={ELSEWHERE}:8083"],
        ["broker", f"--broker.registries={ELSEWHERE}:8081"],
    ]
    for start in starts:
        error = context.fulmar(*start, users(context), status=2)

        check("server.tls.authority" in error and "security.allow_plaintext: true" in error, error)
    allowed = Server(context, users(context), "--security.allow_plaintext=true", *peers[2:], endpoint=peers[1]).start()
    until(lambda: allowed.run_ctl(*signed_as(context, "app"), "send", "t", "x").returncode == 0, 30, "a send")


@case("closed: a signature that is older than a day is refused", gate=True)
def _(context):
    server = context.server(users(context))

    def error_with(age):
        metadata = grpc_calls.signature("operator", SECRET, age)
        return grpc_calls.call(server, "fulmar.admin.v1.AdminService/ListTopics", {}, metadata)[1]

    same(error_with(datetime.timedelta(hours=14)), "")
    check("not within a day" in error_with(datetime.timedelta(hours=25)), "an old signature")


@case("closed: programs under --exec get no secret, and the check prints no password", gate=True)
def _(context):
    server = context.server(users(context))
    server.ctl(*signed_as(context, "app"), "send", "t", "x")
    variables = {"FULMAR_ENDPOINT": server.endpoint, "FULMAR_ACCESS_KEY": "app", "FULMAR_SECRET": SECRET}
    receive = ["receive", "t", "--group", "g", "--wait", "1s", "--exec", "env > seen"]

    done = context.run_program("fulmarctl", *receive, environment=variables)

    same(done.returncode, 0, done.stderr)
    seen = (context.dir / "seen").read_text()
    check("FULMAR_ENDPOINT=" in seen and SECRET not in seen, "the program's environment")
    for database in (f"postgresql://app:{SECRET}@db/orders", f"host=db password={SECRET}"):
        check(SECRET not in context.fulmar("config", "--check", f"--archive.database={database}"), database)


@case("closed: a throw-away server in a container needs no setting", gate=True)
def _(context):
    enter_own_network(context)
    command = [context.bin / "fulmar", "throwaway", "--server.listen=0.0.0.0:8081"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            Client(types.SimpleNamespace(endpoint=f"{ELSEWHERE}:8081")).store("t", [b"x"])
        finally:
            process.terminate()
