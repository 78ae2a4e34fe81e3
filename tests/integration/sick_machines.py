"""Machines that answer, but have a slow disk, lose large packets, or are slow to greet."""

import contextlib
import json
import socket
import socketserver
import threading
import time

from changing_members import SECONDS, with_tls
from harness import SMALL_SEGMENTS, Server, case, check, free_address, port_of, same, until
from released_programs import last_release
from sick_cluster import Load, SickCluster


def await_recovery(cluster, load, usual):
    """tools/bench/sick measures how long that takes; a test machine may be busy."""
    until(cluster.has_handed_over, SECONDS, "both logs have another leader")
    until(lambda: load.rate_of_last(2) >= 0.8 * usual, SECONDS, f"sends are back at 80 % of {usual:.0f} a second")


def check_is_named(cluster, code, cause, metric):
    """The sick machine follows by now. Without a `cause`, its leader does not hear it, and `shard list` cannot say why."""

    def says(*command):
        return cluster.last.run_ctl(*command).stdout

    def troubles():
        found = json.loads(says("--output", "json", "cluster", "status") or "{}").get("troubles", ())
        return {one["arguments"]["endpoint"] for one in found if one["code"] == code}

    def is_listed():
        return any(cluster.first.listen in line and cause in line for line in says("shard", "list").splitlines())

    def is_in_metrics():
        return any(peer.metric(f'{metric}{{log="broker",peer="1"}}') for peer in cluster.peers)

    same(until(troubles, SECONDS, f"the status has {code}"), {cluster.first.listen}, "the machines that it names")
    until(lambda: code in says("--output", "json", "cluster", "health"), SECONDS, f"health has {code}")
    until(lambda: cause is None or is_listed(), SECONDS, "shard list names the cause")
    until(is_in_metrics, SECONDS, "the alert's metric names the replica")


def check_recovers_without_election(cluster):
    terms = cluster.terms()
    cluster.first.mend()
    cluster.await_well()
    until(lambda: cluster.first.http("/readyz")[0] == 200, SECONDS, "it takes clients again")
    same(cluster.terms(), terms, "the terms after the machine is mended")


@case("sick machines: a leader whose syncs take 1.5 s hands over, and is named", sanitized=False)
def _(context):
    cluster = SickCluster(context)
    with Load(body_bytes=200) as load:
        usual = load.usual_rate()

        cluster.first.slow_down(1500, 1500)

        await_recovery(cluster, load, usual)
        check_is_named(cluster, "replica_slow_disk", "slow disk", "fulmar_replication_slow_disk")
        check_recovers_without_election(cluster)


@case(
    "sick machines: beside peers of 0.4.0, a leader stays while it is well, and hands over when it is slow",
    sanitized=False,
    older=True,
)
def _(context):
    cluster = SickCluster(context, flags=["--offset.first_format_version=4"], older=last_release())
    with Load(body_bytes=200) as load:
        usual = load.usual_rate()
        time.sleep(8)  # By now, it would have blamed its network for the echoes that they refuse.
        check("leader_hands_over" not in cluster.first.text(), "it has handed over")

        cluster.first.slow_down(1500, 1500)

        await_recovery(cluster, load, usual)
        cluster.first.mend()


@case("sick machines: nobody hands over when all disks are slow", sanitized=False)
def _(context):
    cluster = SickCluster(context)
    with Load(body_bytes=200) as load:
        load.usual_rate()

        for peer in cluster.peers:
            peer.slow_down(300, 300)
        time.sleep(10)

        check(load.rate_of_last(5) > 0, "no send succeeds")
        same([peer.listen for peer in cluster.peers if "leader_hands_over" in peer.text()], [], "who has handed over")
        for peer in cluster.peers:
            peer.mend()


@case(
    "sick machines: of three peers, one that loses large packets gives up its leadership and its clients",
    sanitized=False,
)
def _(context):
    cluster = SickCluster(context)
    with Load(body_bytes=2000) as load:
        usual = load.usual_rate()
        check(cluster.clients_of_first() >= 3, "too few clients are connected to the leader")

        cluster.drop_large_packets()

        await_recovery(cluster, load, usual)
        check_is_named(cluster, "replica_bad_network", "bad network", "fulmar_replication_bad_network")
        until(lambda: cluster.clients_of_first() == 0, SECONDS, "the proxy takes its clients away")
        check_recovers_without_election(cluster)


@case(
    "sick machines: of five peers with TLS, a leader that loses large packets hands over without any traffic",
    sanitized=False,
)
def _(context):
    cluster = SickCluster(context, 5, tls=True)

    cluster.drop_large_packets()

    until(cluster.has_handed_over, SECONDS, "both logs have another leader")
    until(lambda: cluster.first.http("/readyz")[0] == 503, SECONDS, "it is not ready")
    check_is_named(cluster, "replica_bad_network", "bad network", "fulmar_replication_bad_network")


@case("sick machines: with TLS, a leader that loses large packets cannot connect again, but is named", sanitized=False)
def _(context):
    cluster = SickCluster(context, tls=True)
    with Load(body_bytes=2000) as load:
        usual = load.usual_rate()

        cluster.drop_large_packets()

        await_recovery(cluster, load, usual)
        check_is_named(cluster, "replica_bad_network", None, "fulmar_replication_bad_network")
        check("start it empty" not in cluster.last.run_ctl("cluster", "status").stdout, "the status blames its data")
        check_recovers_without_election(cluster)


def late_relay(context, target, seconds):
    """Returns an address whose connections reach `target` only after so long, as if that were starved of CPU time."""

    def carry(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def relay(client, *_):
        time.sleep(seconds)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port_of(target))) as server:
            threading.Thread(target=carry, args=[server, client], daemon=True).start()
            carry(client, server)

    listener = context.stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), relay))
    listener.daemon_threads = True
    threading.Thread(target=listener.serve_forever, args=[0.05], daemon=True).start()
    context.stack.callback(listener.shutdown)
    return f"127.0.0.1:{listener.server_address[1]}"


@case("sick machines: peers that need 4 s to greet each other form a cluster", sanitized=False)
def _(context):
    relays = {own: late_relay(context, own, seconds=4) for own in (free_address() for _ in range(3))}
    listed = ",".join(f"{number}@{relay}" for number, relay in enumerate(relays.values(), 1))
    flags = [*SMALL_SEGMENTS, *with_tls(context), "--peers", listed]
    peers = [Server(context, *flags, "--advertise", relay, endpoint=own).launch() for own, relay in relays.items()]

    for peer in peers:
        until(peer._serving, SECONDS, "it serves")
        peer.endpoint = peer.listen

    until(lambda: peers[0].run_ctl("topic", "create", "t").returncode == 0, SECONDS, "a topic is made")
    for peer in peers:
        until(lambda one=peer: one.run_ctl("send", "t", "hello").returncode == 0, SECONDS, "each peer passes a send on")
