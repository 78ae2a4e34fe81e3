"""Rules of access that only hand-made calls can show."""

import contextlib
import datetime
import json
import socket
import sys
import time

from access import ACL, as_user
from grpc_calls import MESSAGING, call, signature, start
from harness import ROOT, case, check, same, until

sys.path.append(str(ROOT / "tests" / "interop" / "harness"))
from greedy_client import GreedyClient, Refused

SECRET = "a-secret-of-the-tests"
OFFSETS = "fulmar.offset.v1.OffsetService/"


@case("the streams of the cluster's own processes end when their user is removed")
def _(context):
    acl = "--security.acl=" + str(context.write("acl.yaml", ACL + f"  gone: {{secret: {SECRET}, service: true}}\n"))
    offset = context.server(acl, role="offset")
    registry = context.server(acl, "--registry.offset_endpoints=" + offset.endpoint, role="registry")
    registry.ctl(*as_user(context, "operator"), "group", "create", "g")  # for the watch to tell of
    announcement = {"shard": "s", "replica": 1, "term": 1, "endpoint": "127.0.0.1:1", "lease": "60s", "full": True}
    with (
        start(offset, OFFSETS + "WatchDefinitions", signature("gone", SECRET), 20) as watch,
        start(registry, "fulmar.registry.v1.RegistryService/Announce", signature("gone", SECRET), 20) as announce,
    ):
        watch.stdin.close()
        print(json.dumps(announcement), file=announce.stdin, flush=True)
        for stream in (watch, announce):
            check(stream.stdout.read(1) == "{", "no answer")

        context.write("acl.yaml", ACL)

        check("Unauthenticated" in watch.stderr.read(), "the watch was not ended")
        until(lambda: any(event["event"] == "file_taken" for event in registry.events()), 5, "the file is in force")
        time.sleep(5)  # the time within which the documentation says that it applies
        _, error = announce.communicate(json.dumps(announcement | {"leader": True, "term": 2}))
        check("Unauthenticated" in error, "it could still declare itself leader")


@case("a signature of the cluster's own processes is refused when it is days old")
def _(context):
    offset = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)), role="offset")

    same(call(offset, OFFSETS + "ListTopics", {}, signature("fulmar", SECRET))[1], "", "one of today")
    _, error = call(offset, OFFSETS + "ListTopics", {}, signature("fulmar", SECRET, datetime.timedelta(days=3)))
    check("Unauthenticated" in error, "an old one was accepted")


@case("of several service users, a process signs as the first one of the file")
def _(context):
    first, second = (f"  {name}: {{secret: {SECRET}, service: true}}\n" for name in ("zeta", "alpha"))
    offset = context.server("--security.acl=" + str(context.write("old.yaml", "users:\n" + first)), role="offset")
    both = "--security.acl=" + str(context.write("new.yaml", "users:\n" + first + second))
    registry = context.server(both, "--registry.offset_endpoints=" + offset.endpoint, role="registry")

    _, error = call(registry, "fulmar.admin.v1.AdminService/ListTopics", {}, signature("zeta", SECRET))

    same(error, "", "what the registry asks the offset service")


@case("wrong signatures that come together over one connection are answered slowly")
def _(context):
    guesses, each_second = 80, 20
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    began = time.monotonic()
    with GreedyClient(server.endpoint) as client:
        streams = [client.open(f"/{MESSAGING}Heartbeat", **signature("app", f"guess-{n}")) for n in range(guesses)]
        for stream in streams:
            with contextlib.suppress(Refused):  # the first ones are refused at once, by their headers
                client.say(stream, b"")
        for stream in streams:
            client.await_end(stream)
    took = time.monotonic() - began
    check(took >= (guesses - 2 * each_second) / each_second, f"{guesses} guesses were answered within {took:.1f} s")


@case("clients that never finish their request do not block the metrics port")
def _(context):
    server = context.server()
    host, port = server.metrics.split(":")
    with contextlib.ExitStack() as stack:
        for _ in range(16):
            stack.enter_context(socket.create_connection((host, int(port)))).sendall(b"GET /healthz HTTP/1.1\r\n")

        same(server.http("/healthz")[0], 200, "the page")
