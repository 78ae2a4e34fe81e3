"""A registry that stands still or stops must not keep its clients from going to another one."""

import concurrent.futures
import contextlib
import ctypes
import errno
import os
import pathlib
import selectors
import signal
import socket
import struct
import subprocess

from classic_port import GET_ROUTE, Connection
from harness import SANITIZED, Server, Skip, case, check, same, until

LIMIT = "--registry.hang_limit=5s"  # a busy test machine must not reach it
PTRACE_SEIZE, PTRACE_INTERRUPT = 0x4206, 0x4207
ALSO_THREADS = 0x40000000  # __WALL of waitpid(2)


def stop_thread(pid, name):
    """As a debugger does. Returns the id of the thread, whose end the caller must wait for."""
    tasks = pathlib.Path(f"/proc/{pid}/task").iterdir()
    thread = next(int(task.name) for task in tasks if (task / "comm").read_text().strip() == name)
    if any(ctypes.CDLL(None).ptrace(request, thread, None, None) for request in (PTRACE_SEIZE, PTRACE_INTERRUPT)):
        raise Skip("no right to trace")
    os.waitpid(thread, ALSO_THREADS)
    return thread


@case("a frozen registry with a hang limit ends and closes its connections; others go on")
def _(context):
    unlimited, working, frozen = (Server(context, *flags, role="registry").start() for flags in ([], [LIMIT], [LIMIT]))
    host, port = frozen.endpoint.split(":")
    with socket.create_connection((host, int(port)), timeout=30) as client:
        for server in (unlimited, frozen):
            server.process.send_signal(signal.SIGSTOP)

        same(frozen.wait_end(), -signal.SIGKILL, "its end")
        try:
            same(client.recv(1), b"", "the end of the connection")
        except ConnectionResetError:
            pass

    unlimited.process.send_signal(signal.SIGCONT)
    same([server.stop() for server in (unlimited, working)], [0, 0], "the others end when they are told to")


def freeze_when_it_serves(server):
    """Reads its log from a pipe, so that no time passes between the line and the signal."""
    server.process = subprocess.Popen(server.command(), stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
    check(any(b'"serving"' in line for line in server.process.stderr), "it serves")
    server.process.send_signal(signal.SIGSTOP)


@case("the hang limit holds from the moment that a registry says that it serves")
def _(context):
    registries = [Server(context, LIMIT, role="registry") for _ in range(12)]

    with concurrent.futures.ThreadPoolExecutor(len(registries)) as pool:
        list(pool.map(freeze_when_it_serves, registries))

    same({registry.wait_end() for registry in registries}, {-signal.SIGKILL}, "their ends")


@case("a registry whose network thread hangs says so and ends")
def _(context):
    registry = Server(context, LIMIT, role="registry").start()
    Connection(registry).ask(GET_ROUTE, topic="t")  # so the thread runs, and has its name

    thread = stop_thread(registry.process.pid, "data-plane")

    until(lambda: os.waitpid(thread, ALSO_THREADS | os.WNOHANG)[0], 30, "the thread ends with its process")
    same(registry.wait_end(), 1, "status")
    registry.process = None  # or its status would fail the case
    check(any(event["event"] == "process_hangs" for event in registry.events()), registry.text())


class FirstProcess(Server):
    """As in a container."""

    def command(self):
        return ["unshare", "--pid", "--fork", "--kill-child", *super().command()]


@case("a frozen registry that is the first process of a container does not stay frozen")
def _(context):
    if subprocess.run(["unshare", "--pid", "--fork", "true"], check=False).returncode:
        raise Skip("no right to make a namespace")
    registry = FirstProcess(context, LIMIT, role="registry").start()
    pid = int(subprocess.check_output(["pgrep", "-P", str(registry.process.pid)]))

    def is_stopped():
        return registry.process.poll() is None and ") T " in pathlib.Path(f"/proc/{pid}/stat").read_text()

    os.kill(pid, signal.SIGSTOP)

    until(is_stopped, 30, "it is frozen")
    until(lambda: not is_stopped(), 30, "it continues, or ends")


PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
GOAWAY = bytes([0, 0, 8, 7, 0, 0, 0, 0, 0])


def tiny_grpc_requests(count):
    """Each is one frame, with headers from HPACK's tables."""
    blocks = [b"\x83\x86\x84\x41\x01x", *[b"\x83\x86\x84\xbe"] * (count - 1)]
    return PREFACE + b"".join(struct.pack(">xHBBI", len(one), 1, 5, 2 * i + 1) + one for i, one in enumerate(blocks))


def tiny_classic_requests(count):
    """For the list of brokers, with the binary header."""
    header = struct.pack(">hbhiiii", 106, 0, 400, 1, 0, 0, 0)
    return (struct.pack(">II", 4 + len(header), 1 << 24 | len(header)) + header) * count


@case("a registry with a hang limit serves others while many clients send piles of tiny requests")
def _(context):
    limit, clients = ("1m", 2) if SANITIZED else ("3s", 64)
    for pile in (tiny_grpc_requests(80_000), tiny_classic_requests(80_000)):
        registry = Server(context, f"--registry.hang_limit={limit}", role="registry").start()
        other = Connection(registry)
        answer = other.ask(GET_ROUTE, topic="t")[0]
        host, port = registry.endpoint.split(":")
        with contextlib.ExitStack() as stack:
            for _ in range(clients):
                client = stack.enter_context(socket.create_connection((host, int(port)), timeout=30))
                client.send(pile)  # as much as the system takes

            for _ in range(2):
                same(other.ask(GET_ROUTE, topic="t")[0], answer, "the other client's answer")

            same(registry.process.poll(), None, "the registry's status")
            registry.close()


@case("a registry that sends its clients away does not let them in again")
def _(context):
    registry = Server(context, role="registry").start()
    host, port = registry.endpoint.split(":")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(socket.create_connection((host, int(port)), timeout=30)) for _ in range(200)]
        readable = stack.enter_context(selectors.DefaultSelector())
        for client in clients:
            readable.register(client, selectors.EVENT_READ)
            client.sendall(PREFACE)
            check(client.recv(1024), "the registry answers")

        registry.process.terminate()

        until(
            lambda: any(GOAWAY in key.fileobj.recv(1024) for key, _ in readable.select(1)),
            30,
            "the first client is sent away",
        )
        with socket.socket() as again:
            same(again.connect_ex((host, int(port))), errno.ECONNREFUSED, "its next connection")
    same(registry.wait_end(), 0, "status")
