"""Servers that deal their connections to several event loops."""

import concurrent.futures
import json
import signal

from classic_client import Client
from harness import SANITIZED, case, check, same, until
from replicas import FAILOVER_SECONDS, Cluster
from streams import Consumer, batch, store

LOOPS = 4
RATE = 20 if SANITIZED else 200  # fulmar-bench takes messages for lost if a server falls three seconds behind


class ManyLoops(Cluster):
    def server(self, role, address, *flags):
        return super().server(role, address, f"--server.loops={LOOPS}", *flags)


def connections_of_loops(server, protocol="grpc"):
    lines = server.http("/metrics")[1].splitlines()
    return [int(line.split()[-1]) for line in lines if line.startswith(f"fulmar_{protocol}_loop_connections{{")]


def check_loads(context, server):
    """All at once, so that each loop has connections of several kinds."""
    loads = [[*api, f"--type={kind}"] for api in ([], ["--stream"]) for kind in ("normal", "fifo", "delay")]

    def run(number):
        """Its exit code is not judged: on a slow machine, all messages can come after the time that it measures."""
        flags = [f"--endpoint={server.endpoint}", f"--topic=t{number}", f"--group=g{number}", f"--connections={LOOPS}"]
        flags += ["--check", "--warm-up=0s", "--duration=2s", f"--rate={RATE}", "--batch=10", *loads[number]]
        done = context.run_program("fulmar-bench", "--output=json", "end-to-end", *flags, seconds=120)
        check(done.stdout, done.stderr)
        return json.loads(done.stdout)

    with concurrent.futures.ThreadPoolExecutor(len(loads)) as pool:
        for load, report in zip(loads, pool.map(run, range(len(loads))), strict=True):
            same([report.get(key) for key in ("lost", "repeated", "refused", "failures")], [0, 0, None, None], load)
            check(report["total_sent"] > 0, load)
    client = Client(server)
    client.store("t0", [b"classic"])
    same([body for _, body in client.read("t0")][-1], b"classic")


@case("loops: a standalone server deals its clients evenly, and lists and disconnects those of every loop", gate=True)
def _(context):
    server = context.server(f"--server.loops={LOOPS}")
    store(server, batch("a"))
    until(lambda: connections_of_loops(server) == [0] * LOOPS, 10, "no connection is left")
    consumers = {f"c{number}": Consumer(server, [("x-mq-client-id", f"c{number}")]) for number in range(2 * LOOPS)}
    until(lambda: connections_of_loops(server) == [2] * LOOPS, 10, "each loop has two")
    until(lambda: {one["id"] for one in server.json("client", "list")} >= consumers.keys(), 10, "all are listed")

    for name, consumer in consumers.items():
        server.ctl("client", "disconnect", name)
        consumer.await_end()
    check_loads(context, server)


@case("loops: every loop of a gateway finds the new leader", gate=True)
def _(context):
    cluster = ManyLoops(context)
    cluster.await_ready()
    check_loads(context, cluster.registry)
    old = cluster.leader()
    cluster.brokers[old].stop(signal.SIGKILL)
    until(lambda: cluster.leader() != old, FAILOVER_SECONDS, "another one leads")

    check_loads(context, cluster.registry)
