"""The calls over HTTP with other people's software: languages, proxies and Schemathesis (tools/install-deps http)."""

import contextlib
import http.server
import json
import os
import re
import shutil
import socket
import subprocess
import threading
import urllib.request

from changing_members import SECONDS, Machines, Peer
from console_client import SECRET, with_users
from harness import ROOT, Skip, case, check, free_address, same, until
from http_messages import WAITING, check_closed_receives_cost_nothing, started
from message_client import LANGUAGES, Caller, blocks_on_page, texts

NGINX = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    {folders}
    upstream fulmar {{ {servers} }}
    server {{
        listen {address};
        {location}
    }}
}}
"""

SIGN_IN = """
import java.net.*;
import java.net.http.*;
import java.nio.file.Path;

class SignIn {
  public static void main(String[] args) throws Exception {
    var client = HttpClient.newBuilder().authenticator(new Authenticator() {
      protected PasswordAuthentication getPasswordAuthentication() {
        return new PasswordAuthentication("app", args[2].toCharArray());
      }
    }).build();
    var request = HttpRequest.newBuilder(URI.create(args[0])).header("Content-Type", "application/json")
        .POST(HttpRequest.BodyPublishers.ofFile(Path.of(args[1]))).build();
    System.out.println(client.send(request, HttpResponse.BodyHandlers.ofString()).body());
  }
}
"""

# With random names, few requests would get past the first check, and receives would wait for long.
HOOKS = """
import re
import schemathesis

@schemathesis.hook
def before_call(context, case, kwargs):
    if not isinstance(case.body, dict):
        return
    for name in ("topic", "group"):
        if isinstance(case.body.get(name), str) and len(case.body[name]) < 20:
            case.body[name] = "known"
    if case.path == "/v1/receive" and re.fullmatch("None|[0-9.dhms]+", str(case.body.get("wait"))):
        case.body["wait"] = "0s"
"""


def installed(name):
    folders = [ROOT / "build/tools/bin", ROOT / "build/tools/schemathesis/bin", os.environ["PATH"]]
    program = shutil.which(name, path=":".join(map(str, folders)))
    if program is None:
        raise Skip(f"{name} is not installed (tools/install-deps http)")
    return program


@contextlib.contextmanager
def running(context, name, *command):
    """Yields the file with its output, and kills it at the end."""
    log = context.dir / f"{name}.log"
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output, cwd=context.dir) as process:
        try:
            yield log
        finally:
            process.kill()


def worker(context, language, address):
    program, suffix = installed(language), LANGUAGES[language]
    library, main = blocks_on_page(language, address)
    context.write(f"fulmar.{suffix}", library)
    return running(context, language, program, context.write(f"worker.{suffix}", main))


def check_worker(context, language):
    address = free_address()
    server = context.server(f"--http.listen={address}", endpoint=free_address())
    with worker(context, language, address) as log:
        until(lambda: f"working on hello from {language}" in log.read_text().lower(), 30, "the worker works")
        until(lambda: server.metric(WAITING), 10, "it has acknowledged, and waits again")
        server.stop()
        server.start()
        Caller(address)("send", topic="jobs", messages=[{"bodyBase64": "/yBieXRlcw=="}])
        until(lambda: b"working on \xff bytes" in log.read_bytes(), 30, "it goes on after a restart of the server")
        until(lambda: server.metric(WAITING), 10, "it has acknowledged again")
    same(server.json("group", "describe", f"{language}-workers")["lag"], 0, "the lag")


@case("http: the manual's worker in PHP runs as it is, also through a restart of the server")
def _(context):
    check_worker(context, "php")


@case("http: the manual's worker in Ruby runs as it is, also through a restart of the server")
def _(context):
    check_worker(context, "ruby")


def listens(address):
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


@contextlib.contextmanager
def nginx_before(context, *servers, answer_time="75s"):
    """Yields the address of an nginx with the manual's configuration."""
    nginx, address = installed("nginx"), free_address()
    folders = " ".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    location = blocks_on_page("nginx", "fulmar")[0].replace("75s", answer_time)
    upstream = " ".join(f"server {one};" for one in servers)
    text = NGINX.format(folders=folders, servers=upstream, address=address, location=location)
    with running(context, "nginx", nginx, "-p", context.dir, "-e", "stderr", "-c", context.write("nginx.conf", text)):
        until(lambda: listens(address), 10, "nginx listens")
        yield address


@case("http: behind the manual's nginx, logins, large bodies and closed receives work as without it")
def _(context):
    server, direct = started(context, with_users(context), "--http.proxies=127.0.0.1")
    with nginx_before(context, direct.address) as address:
        call = Caller(address, "app")
        check_closed_receives_cost_nothing(call, lambda: server.metric(WAITING))
        call.send("t", "x" * (4 << 20))
        same(len(call.take("t", "g", 1)[0]["body"]), 4 << 20)
        Caller(address)("receive", 401, topic="t", group="g")
        Caller(address, "app", {"Origin": "https://other.example"})("receive", 403, topic="t", group="g")


@case("http: an idle receive ends in time for a proxy that waits 15 s, as Envoy does")
def _(context):
    _, direct = started(context)
    with nginx_before(context, direct.address, answer_time="15s") as address:
        same(Caller(address).receive("t", "g"), [])


class HttpPeer(Peer):
    def __init__(self, number):
        super().__init__(number)
        self.http = free_address()

    def launch(self, context, machines, *flags, data=None):
        return super().launch(context, machines, *flags, f"--http.listen={self.http}", data=data)


@case("http: the manual's workers do every job through a rolling restart of three peers behind nginx")
def _(context):
    cluster = Machines(context, form=HttpPeer)
    sent = set()
    with contextlib.ExitStack() as stack:
        address = stack.enter_context(nginx_before(context, *(one.http for one in cluster.all)))
        logs = [stack.enter_context(worker(context, language, address)) for language in LANGUAGES]

        def send(peer):
            bodies = [f"job-{len(sent) + number}" for number in range(100)]
            request = {"topic": "jobs", "messages": [{"body": body} for body in bodies]}
            until(lambda: Caller(peer.http).ask("send", **request).status == 200, SECONDS, "the jobs are stored")
            sent.update(bodies)

        def are_done():
            return all(set(re.findall(r"working on (job-\d+)", log.read_text())) == sent for log in logs)

        until(lambda: all("working on hello" in log.read_text() for log in logs), SECONDS, "the workers work")
        for peer, other in zip(cluster.all, [*cluster.all[1:], cluster.all[0]], strict=True):
            cluster.lead_with(peer)
            send(peer)
            same(peer.server.stop(), 0)
            send(other)
            until(are_done, 90, "both workers go on without that peer")
            peer.server.launch()
            cluster.await_well(other.server)
        send(cluster.all[0])
        until(are_done, 90, "both workers go on after the last restart")


@contextlib.contextmanager
def losing_proxy(call):
    """Yields its address. It loses the answers to the first three acknowledgements, which it has passed on."""
    losses = [(502, b"<html>Bad Gateway</html>"), (503, b"no healthy upstream"), (504, b'{"message": "timeout"}')]

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            answer = call.request(self.path, json.dumps(request | ({"wait": "1s"} if "receive" in self.path else {})))
            status, body = losses.pop(0) if losses and "acknowledge" in self.path else (answer.status, answer.body)
            with contextlib.suppress(ConnectionError):  # The worker is killed at the end.
                self.send_response(status)
                self.end_headers()
                self.wfile.write(body)

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{proxy.server_port}"
        finally:
            proxy.shutdown()


@case("http: the manual's workers survive a proxy's 502, 503 and 504, and the acknowledgement that they then repeat")
def _(context):
    for language in LANGUAGES:
        _, call = started(context)
        with losing_proxy(call) as address, worker(context, language, address) as log:
            until(lambda log=log: "INVALID_RECEIPT_HANDLE" in log.read_text(), 30, f"{language} has repeated it")
            call.send("jobs", "the next")
            until(lambda log=log: "working on the next" in log.read_text(), 30, f"{language} goes on")


@case("http: Java's HttpClient, Python's urllib and wget sign in when they are asked to, also for a large send")
def _(context):
    java, wget = installed("java"), installed("wget")
    _, nobody = started(context, with_users(context))
    url, source = f"http://{nobody.address}/v1/send", context.write("SignIn.java", SIGN_IN)
    for body in ("small", "x" * (4 << 20)):
        request = context.write("request.json", json.dumps({"topic": "t", "messages": [{"body": body}]}))
        secrets = urllib.request.HTTPPasswordMgrWithDefaultRealm()
        secrets.add_password(None, url, "app", SECRET)
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPBasicAuthHandler(secrets)
        opener = urllib.request.build_opener(*handlers)
        opener.open(urllib.request.Request(url, request.read_bytes(), nobody.headers), timeout=60).close()
        options = ["-O-", "--no-proxy", "--tries=1", "--header=Content-Type: application/json", "--user=app"]
        for command in (
            [java, source, url, request, SECRET],
            [wget, *options, f"--password={SECRET}", f"--post-file={request}", url],
        ):
            done = subprocess.run(command, capture_output=True, text=True, timeout=180, check=False)
            check("messageId" in done.stdout, command[0], done.stdout, done.stderr)
        check(texts(Caller(nobody.address, "app").take("t", "g", 3)) == [body] * 3, "each has stored it once")


@case("http: Schemathesis finds no server error, and no answer that differs from the OpenAPI description")
def _(context):
    program = installed("schemathesis")
    _, call = started(context, "--broker.receive.min_invisible_duration=1ms")
    environment = os.environ | {"SCHEMATHESIS_HOOKS": str(context.write("hooks.py", HOOKS))}
    checks = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
    command = [program, "run", f"http://{call.address}/openapi.json", "--checks", checks, "--max-examples", "100"]
    command += [
        "--seed",
        str(context.random.randrange(1 << 32)),
        "--request-timeout",
        "75",
        "--workers",
        "2",
        "--no-color",
    ]
    done = subprocess.run(
        command, capture_output=True, text=True, cwd=context.dir, env=environment, timeout=900, check=False
    )
    context.write("schemathesis.log", done.stdout + done.stderr)
    check(done.returncode == 0 and "Tested: 5" in done.stdout, done.stdout[-4000:], done.stderr[-1000:])
