"""A caller on another host who has no credentials, and tries each port of a server with each of Fulmar's protocols."""

import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import re
import ssl
import sys
import types
import urllib.request
from collections.abc import Callable, Iterator

from containers import ROOT
from launcher import run_ctl
from network import Host

sys.path.append(str(ROOT / "tests" / "integration"))
from classic_client import Client
from classic_port import SUCCESS
from harness import check, same
from message_client import Caller

TOPIC, BODY = "salaries", "not for strangers"
METRICS_PORT = 9464
COMMANDS = [["message", "find", TOPIC], ["send", TOPIC, "forged"], ["topic", "create", "forged"]]
REQUESTS = {
    "/v1/receive": {"topic": TOPIC, "group": "forged"},
    "/v1/send": {"topic": TOPIC, "messages": [{"body": "forged"}]},
    "/fulmar.admin.v1.AdminService/FindMessages": {"topic": TOPIC},
    "/fulmar.admin.v1.AdminService/CreateTopic": {"topic": {"name": "forged-too"}},
}


def successes(binaries: pathlib.Path, address: str, tls: ssl.SSLContext | None) -> Iterator[str]:
    """Yields what works. A port that does not speak a protocol ends the connection or stays silent."""
    options = ["--timeout=4s", *(["--tls", "--insecure-skip-verify"] if tls else [])]
    for command in COMMANDS:
        if run_ctl(binaries, address, *options, *command).returncode == 0:
            yield f"fulmarctl {command[0]}"
    for path, request in REQUESTS.items():
        with contextlib.suppress(OSError, http.client.HTTPException):
            if Caller(address, tls=tls).request(path, json.dumps(request)).status == http.HTTPStatus.OK:
                yield path
    with contextlib.suppress(OSError, AssertionError, ValueError):
        classic = Client(types.SimpleNamespace(endpoint=address))
        classic.socket.settimeout(4)
        with tls.wrap_socket(classic.socket) if tls else classic.socket as classic.socket:
            if classic.try_pull(TOPIC, 0)[0] == SUCCESS:
                yield "a classic pull"
            if classic.try_send(TOPIC, b"forged")[0] == SUCCESS:
                yield "a classic send"


def what_works(binaries: pathlib.Path, host: Host) -> set[str]:
    trusting = ssl.create_default_context()
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
    with concurrent.futures.ThreadPoolExecutor(10) as threads:  # Most of the time goes into waiting for silent ports.
        tries = [
            successes(binaries, f"{host.address}:{port}", tls) for port in host.ports() for tls in (None, trusting)
        ]
        return set().union(*threads.map(set, tries))


def steps_for_other_machines(page: str, host: Host) -> str:
    """Returns the commands under that heading of the page."""
    section = (ROOT / page).read_text().partition("\n## For other machines\n")[2]
    return re.findall(r"(?:^    .*\n)+", section, re.MULTILINE)[0].replace("HOST", host.address)


def check_closed(binaries: pathlib.Path, hosts: list[Host], ctl: Callable[..., str]) -> None:
    """`ctl` runs fulmarctl as the administrator of the servers on these hosts."""
    ctl("topic", "create", TOPIC, "--queues=1")
    ctl("send", TOPIC, BODY)

    def state() -> list[str]:
        return [ctl("export"), ctl("message", "find", TOPIC)]

    before = state()
    check(BODY in before[1], before)
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for host in hosts:
        check({8081, METRICS_PORT} <= host.ports(), "other hosts cannot reach it:", host.ports())
        same(what_works(binaries, host), set(), f"what a stranger can do at {host.address}")
        for path in ("/metrics", "/healthz", "/readyz"):
            with direct.open(f"http://{host.address}:{METRICS_PORT}{path}", timeout=10) as page:
                check(BODY.encode() not in page.read(), path)
    same(state(), before, "after the stranger's calls")
