"""The packets and system calls of a single send to three replicas (tools/bench/FIGURES.md)."""

import bisect
import collections
import contextlib
import pathlib
import re
import shutil
import subprocess
import time

from changing_members import Machines, Peer
from harness import Skip, case, check
from promise_table.stream_wire import Stream
from replicas import Cluster
from streams import batch

SENDS = 200
THREADS = ("data-plane", "broker-shard", "broker-writer")
# How often a thread waits depends on the load of the machine. Not every processor has epoll_wait.
UNCOUNTED = "futex,?epoll_wait,epoll_pwait,clock_gettime"


@contextlib.contextmanager
def traced(server, file):
    tasks = pathlib.Path(f"/proc/{server.process.pid}/task").iterdir()
    threads = [f"--attach={task.name}" for task in tasks if (task / "comm").read_text().strip() in THREADS]
    command = ["strace", "-ttt", f"--trace=!{UNCOUNTED}", f"--output={file}", *threads]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as strace:
        try:
            for _ in threads:
                if "attached" not in (said := strace.stderr.readline()):
                    raise Skip(f"strace may not watch the servers: {said}")
            yield
        finally:
            strace.terminate()
            strace.communicate()


def calls_of_a_send(file, starts):
    """Heartbeats and other periodic work add to some sends, so this is the lower quartile."""
    sends = [collections.Counter() for _ in range(len(starts) + 1)]
    for when, name in re.findall(r"^(?:\d+ +)?(\d+\.\d+) (\w+)\(", file.read_text(), re.MULTILINE):
        sends[bisect.bisect(starts, float(when))][name] += 1
    return sorted(sends[1:], key=collections.Counter.total)[len(starts) // 4]


def check_costs(context, entry, packets):
    """`packets` is the most that each server may send for a message that comes to `entry`."""
    if not shutil.which("strace"):
        raise Skip("strace is not installed (tools/install-deps faults)")
    files = {server: context.dir / f"{server.process.pid}.calls" for server in packets}
    stream, starts = Stream(entry.endpoint, "Publish"), []

    with contextlib.ExitStack() as tracers:
        for server, file in files.items():
            tracers.enter_context(traced(server, file))
        for _ in range(SENDS):
            starts.append(time.time())
            stream.send(batch([bytes(1024)]))
            check(stream.receive() is not None, stream.end)
            time.sleep(0.01)  # so that sends share no packets

    for server, most in packets.items():
        calls = calls_of_a_send(files[server], starts)
        # A server reads as many packets as it sends. Without asynchronous I/O, the writer also wakes the loop.
        disk = 0 if server.role == "registry" else 2 + calls["fdatasync"]
        check(0 < calls["sendmsg"] <= most and calls.total() <= 2 * most + disk, server.role, most, calls)


@case("a single replicated send needs no more packets and system calls than the protocol", sanitized=False)
def _(context):
    cluster = Cluster(context, "--server.loops=1")
    cluster.ctl("topic", "create", "t")
    leader = cluster.brokers[cluster.leader()]

    check_costs(context, cluster.registry, dict.fromkeys(cluster.brokers, 1) | {leader: 3, cluster.registry: 2})


@case("a single replicated send at a leading peer needs no more than at a broker", sanitized=False)
def _(context):
    cluster = Machines(context, "--server.loops=1", form=Peer)
    leader = cluster.all[0]
    cluster.lead_with(leader, leader.server)

    check_costs(context, leader.server, {peer.server: 1 for peer in cluster.all} | {leader.server: 3})
