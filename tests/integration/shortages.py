"""Clients cannot use up what storage needs, and a shortage ends when its cause ends."""

import concurrent.futures
import contextlib
import functools
import http.client
import itertools
import json
import os
import resource
import shutil
import signal
import socket
import subprocess
import time

from changing_members import SECONDS, Machines, Peer
from classic_client import Client
from classic_port import SUCCESS
from harness import NO_SECOND_PORT, SMALL_SEGMENTS, Server, Skip, case, check, same, until
from message_client import HTTP, Caller, http_of
from small_disks import ServerOnDisk, SmallDisk, need_mounts

CROWD, BODY = 1100, 64 << 10
FLAGS = ["--broker.log.segment_bytes=1MiB", "--broker.index.memtable_bytes=1MiB"]
SEVERAL_SEGMENTS = 80  # bodies
HTTP2_GREETING = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
HTTP1_REQUEST = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
ABOUT_DISKS = {"leader_full", "majority_full", "replica_full"}


class LimitedServer(Server):
    def __init__(self, limit, context, *flags, **options):
        super().__init__(context, *SMALL_SEGMENTS, *flags, *FLAGS, **options)
        self.limit = limit

    def command(self):
        return ["prlimit", self.limit, *super().command()]


def own_hard_limit():
    """Also raises the soft limit of this process, which holds the crowds."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if hard < 4 * CROWD:
        raise Skip(f"only {hard} file descriptors are allowed")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return hard


@contextlib.contextmanager
def crowd(*ports):
    """Idle connections, in turn to each address, after they have said their greeting."""
    own_hard_limit()
    with contextlib.ExitStack() as stack:
        for address, greeting in itertools.islice(itertools.cycle(ports), CROWD):
            host, port = address.split(":")
            with contextlib.suppress(ConnectionError):
                stack.enter_context(socket.create_connection((host, int(port)), timeout=SECONDS)).sendall(greeting)
        yield


@contextlib.contextmanager
def without_descriptors(server, limit=None):
    """The running server can open no more. With a limit of 0, it cannot even replace those that it closes."""
    before = resource.prlimit(server.pid, resource.RLIMIT_NOFILE)
    used = {int(name) for name in os.listdir(f"/proc/{server.pid}/fd")}
    first_free = next(number for number in itertools.count() if number not in used)
    resource.prlimit(server.pid, resource.RLIMIT_NOFILE, (first_free if limit is None else limit, before[1]))
    yield
    resource.prlimit(server.pid, resource.RLIMIT_NOFILE, before)


def await_trouble(server, *codes):
    """Returns the troubles by their codes. None of them may blame a disk."""

    def found():
        done = server.run_ctl("cluster", "status")
        if done.returncode not in (7, 8):
            return None
        troubles = {one["code"]: one for one in server.cluster()["troubles"]}
        same(set(troubles) & ABOUT_DISKS, set(), "what the status says of disks")
        return troubles if set(codes) <= set(troubles) else None

    return until(found, SECONDS, f"the status says {codes}")


def await_well(server):
    until(lambda: server.run_ctl("cluster", "status").returncode == 0, SECONDS, "everything serves")


def check_no_disk_is_blamed(*servers):
    for server in servers:
        blamed = [one for one in server.events() if one["event"] == "disk_full" or "DATA_LOSS" in str(one)]
        same(blamed, [], "what the log says of disks")


def bodies(context):
    return [context.random.randbytes(BODY) for _ in range(SEVERAL_SEGMENTS)]


def store_patiently(client, sent):
    """Repeats each send until it is acknowledged, as a producer does."""
    for body in sent:
        until(lambda one=body: client.try_send("t", one)[0] == SUCCESS, SECONDS, "a send is acknowledged")


def check_has(server, sent):
    same(len(set(sent) - {body for _, body in Client(server).read("t")}), 0, "acknowledged messages that are missing")


@case("shortages: a server raises the soft limit of 1,024 descriptors, and serves beside 1,100 connections", gate=True)
def _(context):
    server = LimitedServer(f"--nofile=1024:{own_hard_limit()}", context).start()
    server.ctl("topic", "create", "t", "--queues", 1)
    with crowd((server.endpoint, HTTP2_GREETING)):
        until(lambda: server.metric("fulmar_grpc_connections ") >= CROWD, SECONDS, "the whole crowd is admitted")
        Client(server).store("t", bodies(context))
        server.ctl("cluster", "status")


@case("shortages: a crowd on all ports leaves the log its descriptors, and is refused clearly", gate=True)
def _(context):
    server = LimitedServer("--nofile=1024:1024", context, HTTP).start()
    server.ctl("topic", "create", "t", "--queues", 1)
    check("connections_reduced" in server.text(), "the server does not say that it admits fewer connections")
    client, sent, caller = Client(server), bodies(context), Caller(http_of(server))
    client.store("t", [b"first"])

    with crowd((server.endpoint, HTTP2_GREETING), (http_of(server), HTTP1_REQUEST)):
        said = await_trouble(server, "too_many_connections")["too_many_connections"]
        check("1024 file descriptors" in said["what"], said)
        client.store("t", sent)
        until(lambda: "1024 file descriptors" in server.run_ctl("send", "t", "m").stderr, SECONDS, "a send is refused")
        check("1024 file descriptors" in server.http("/healthz")[1], "/healthz names the limit")
        context.fulmar("health", "--listen", server.endpoint)
    await_well(server)

    with crowd((server.endpoint, HTTP2_GREETING)):
        await_trouble(server, "too_many_connections")
        answer = caller.ask("send", topic="t", messages=[{"body": "m"}])
        check(answer.status == 429 and b"1024 file descriptors" in answer.body, answer.status, answer.body)
    await_well(server)
    caller.send("t", "m")
    check_has(server, sent)
    check_no_disk_is_blamed(server)


@case("shortages: three crowded peers go on, and take a restarted one back")
def _(context):
    new_server = functools.partial(LimitedServer, "--nofile=1024:1024")
    cluster = Machines(context, form=lambda number: Peer(number, new_server))
    first, second, last = cluster.all
    cluster.lead_with(first)
    client, before, after = Client(last.server), bodies(context), bodies(context)
    store_patiently(client, [b"first"])

    with contextlib.ExitStack() as crowds:
        for peer in cluster.all:
            crowds.enter_context(crowd((peer.address, HTTP2_GREETING)))
        await_trouble(last.server, "too_many_connections")
        store_patiently(client, before)
        # Each server needs new connections now: the gateway to a new leader, and the restarted peer to both others.
        first.server.stop(signal.SIGKILL)
        store_patiently(client, after)
        first.server.start()
        cluster.lead_with(first)
        second.server.stop(signal.SIGKILL)
        store_patiently(client, [b"last"])
        second.server.start()

    cluster.await_well()
    check_has(last.server, [*before, *after, b"last"])
    check_no_disk_is_blamed(*(peer.server for peer in cluster.all))


@case("shortages: a running server without descriptors names the cause, and goes on when it has some", gate=True)
def _(context):
    server = context.server(*FLAGS)
    server.ctl("topic", "create", "t", "--queues", 1)
    client, sent = Client(server), bodies(context)
    client.store("t", [b"first"])

    with without_descriptors(server):
        check("file descriptors" in await_trouble(server, "short_of_resources")["short_of_resources"]["what"], "why")
        check("file descriptors" in server.run_ctl("cluster", "health").stdout, "health names the cause")
        check("file descriptors" in server.http("/healthz")[1], "/healthz names the cause")
    await_well(server)

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        with without_descriptors(server, limit=0):
            storing = thread.submit(store_patiently, client, sent)
            until(lambda: "log_short_of_resources" in server.text(), SECONDS, "the log meets the shortage")
            time.sleep(2)  # The log tries again in vain.
        storing.result()
    await_well(server)
    check_has(server, sent)
    check_no_disk_is_blamed(server)


@case("shortages: an old message that cannot be read for lack of a descriptor does not count as damaged")
def _(context):
    server = context.server(*FLAGS, "--broker.log.cache_bytes=1MiB", HTTP)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--from", "earliest")
    client, sent = Client(server), bodies(context)
    client.store("t", sent)
    consumer = http.client.HTTPConnection(http_of(server), timeout=SECONDS)
    request = json.dumps({"topic": "t", "group": "g", "maxMessages": 1, "wait": "2s"})
    consumer.request("GET", "/")  # so that it has its connection
    consumer.getresponse().read()
    with without_descriptors(server, limit=0):
        check("Too many open files" in client.try_pull("t", 0)[1], "the pull is told the cause")
        consumer.request("POST", "/v1/receive", request, {"Content-Type": "application/json"})
        came = json.load(consumer.getresponse())["messages"]  # Only new ones are in memory.

    same(server.metric("fulmar_broker_unreadable_messages_total"), 0, "unreadable messages")
    Caller(http_of(server)).take("t", "g", len(sent) - len(came))


@case("shortages: sends go on while the leader of three peers has no descriptors, and the status names it")
def _(context):
    cluster = Machines(context, *FLAGS, form=Peer)
    short, asked = cluster.all[0], cluster.registry
    cluster.lead_with(short)
    client, sent = Client(asked), bodies(context)
    store_patiently(client, [b"first"])

    with without_descriptors(short.server):
        store_patiently(client, sent)
        check(short.address in await_trouble(asked, "short_of_resources")["short_of_resources"]["what"], "who")
    cluster.await_well()

    cluster.lead_with(short)
    check_has(asked, sent)
    check_no_disk_is_blamed(*(peer.server for peer in cluster.all))


@case("shortages: a server whose limits cannot hold its settings says so at the start", sanitized=False)
def _(context):
    for limits, flags, words in (
        (["--nofile=256"], [], "256 file descriptors"),
        ([f"--as={1 << 30}"], ["--broker.log.cache_bytes=2GiB"], "broker.log.cache_bytes 2048 MiB"),
        ([f"--as={1 << 30}", f"--stack={2 << 30}"], [], "cannot start a thread"),
    ):
        command = ["prlimit", *limits, *Server(context, *flags).command()]
        environment = os.environ | NO_SECOND_PORT
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=SECONDS, check=False)
        check(done.returncode == 1 and words in done.stderr.splitlines()[-1], limits, done.returncode, done.stderr)


@case("shortages: in an address space of 512 MiB, a server outlives 64 senders of large messages", sanitized=False)
def _(context):
    server = LimitedServer(f"--as={512 << 20}", context).start()
    server.ctl("topic", "create", "t")

    def send(_):
        stored = 0
        for _ in range(8):
            with contextlib.suppress(AssertionError, ConnectionError):  # Who holds most is cut off.
                stored += Client(server).try_send("t", bytes(1 << 20))[0] == SUCCESS
        return stored

    with concurrent.futures.ThreadPoolExecutor(64) as threads:
        stored = sum(threads.map(send, range(64)))
    check(server.is_alive(), server.text()[-500:])
    check(stored >= 64, f"only {stored} were stored")
    check("caches_reduced" in server.text(), "the server does not say that it has reduced its caches")


@case("a disk with sectors of 16 KiB keeps what was acknowledged")
def _(context):
    need_mounts()
    if shutil.which("mkfs.xfs") is None:
        raise Skip("mkfs.xfs is not installed (tools/install-deps faults)")
    image, folder = context.write("disk.img", ""), context.dir / "disk"
    os.truncate(image, 1 << 30)
    folder.mkdir()
    attach = ["losetup", "--find", "--show", "--sector-size=16384", image]
    attached = subprocess.run(attach, capture_output=True, text=True, check=False)
    if attached.returncode:
        raise Skip(f"this machine makes no such disk: {attached.stderr.strip()}")
    device = attached.stdout.strip()
    context.stack.callback(subprocess.run, ["losetup", "--detach", device], check=False)
    script = 'mkfs.xfs -q -b size=16384 "$0" && mount "$0" "$1" && echo mounted && exec cat'
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    holder = subprocess.Popen(["unshare", "--mount", "sh", "-c", script, device, folder], text=True, **pipes)
    same(context.stack.enter_context(holder).stdout.readline(), "mounted\n", "the disk")
    server = ServerOnDisk(context, SmallDisk(folder, holder), *FLAGS).start()
    server.ctl("topic", "create", "t", "--queues", 1)
    sent = [b"%d" % number for number in range(100)] + bodies(context)

    Client(server).store("t", sent)

    server.stop(signal.SIGKILL)
    check_has(server.start(), sent)
