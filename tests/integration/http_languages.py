"""The calls over HTTP with other people's software: PHP, Ruby, nginx and Schemathesis (tools/install-deps http)."""

import contextlib
import os
import shutil
import socket
import subprocess

from console_client import with_users
from harness import ROOT, Skip, case, check, free_address, same, until
from http_messages import WAITING, check_closed_receives_cost_nothing, started
from message_client import LANGUAGES, Caller, blocks_on_page

NGINX = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    {folders}
    server {{
        listen {address};
        {location}
    }}
}}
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
    if case.path == "/v1/receive" and re.fullmatch("None|[0-9.hms]+", str(case.body.get("wait"))):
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


def check_worker(context, language):
    program, suffix = installed(language), LANGUAGES[language]
    address = free_address()
    server = context.server(f"--http.listen={address}", endpoint=free_address())
    library, worker = blocks_on_page(language, address)
    context.write(f"fulmar.{suffix}", library)
    with running(context, language, program, context.write(f"worker.{suffix}", worker)) as log:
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


@case("http: behind the manual's nginx, logins, large bodies and closed receives work as without it")
def _(context):
    nginx, address = installed("nginx"), free_address()
    server, direct = started(context, with_users(context), "--http.proxies=127.0.0.1")
    folders = " ".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    text = NGINX.format(folders=folders, address=address, location=blocks_on_page("nginx", direct.address)[0])
    with running(context, "nginx", nginx, "-p", context.dir, "-e", "stderr", "-c", context.write("nginx.conf", text)):
        until(lambda: listens(address), 10, "nginx listens")
        call = Caller(address, "app")
        check_closed_receives_cost_nothing(call, lambda: server.metric(WAITING))
        call.send("t", "x" * (4 << 20))
        same(len(call.take("t", "g", 1)[0]["body"]), 4 << 20)
        Caller(address)("receive", 401, topic="t", group="g")
        Caller(address, "app", {"Origin": "https://other.example"})("receive", 403, topic="t", group="g")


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
