"""The leader of the first shard falls sick. Messages must flow while it is, and the status must name it."""

import json
import subprocess
import time

from context import wait_until

from .clock import library


def last_replica(operator):
    """No client knows the address of the last peer, so the year needs no proxy that would move clients away from it."""
    return [
        one for one in operator.cluster.processes if one.role in ("standalone", "broker") and one.name != "shard-1"
    ][-1]


def lead_with(operator, process):
    replicas = operator.site.ask("shard", "list", "shard-0")[0]["replicas"]
    [number] = [one["id"] for one in replicas if one["endpoint"] == operator.address(process)]
    wait_until(lambda: not operator.site.run("shard", "transfer", "shard-0", number).returncode, "it does not lead")


def outlast(operator, victim, code):
    def is_named():
        troubles = json.loads(operator.site.run("cluster", "status").stdout or "{}").get("troubles", ())
        return any(one["code"] == code and one["arguments"]["endpoint"] == operator.address(victim) for one in troubles)

    def keep_sending(team):
        sent = len(team.traffic.sent)
        team.wait(lambda: team.traffic.burst(8) or ["no send succeeds"] * (len(team.traffic.sent) == sent))

    operator.each_team(keep_sending)
    wait_until(lambda: operator.cluster.leader() not in (None, victim), "the sick leader does not hand over")
    wait_until(is_named, f"the status does not say {code} of the sick machine")
    operator.each_team(keep_sending)


def slow_down_disk(operator):
    victim, trigger = last_replica(operator), operator.cluster.directory / f"slow-{time.monotonic_ns()}"
    slowness = {"FULMAR_SLOW_SYNC": str(trigger), "FULMAR_FAILING_SYNC_DIR": str(victim.data)}
    operator.restart_with(victim, LD_PRELOAD=f"{library('shifted_clock')} {library('failing_sync')}", **slowness)
    lead_with(operator, victim)
    trigger.write_text(operator.random.choice(["300 300", "1500 1500", "0 3000"]))
    try:
        outlast(operator, victim, "replica_slow_disk")
    finally:
        trigger.unlink()
    operator.site.await_servers()


def lose_large_packets(operator):
    """Those that it sends to the ports of other servers. The kernel tells its packets by their group id."""
    victim = last_replica(operator)
    victim.gid = victim.health_port
    operator.restart_with(victim)
    lead_with(operator, victim)
    ports = ",".join(str(one.health_port) for one in operator.cluster.processes if one is not victim)
    rule = ["OUTPUT", "-p", "tcp", "-m", "owner", "--gid-owner", str(victim.gid), "-m", "multiport", "--dports", ports]
    rule += ["-m", "length", "--length", "1401:65535", "-j", "DROP"]
    subprocess.run(["iptables", "-w", "-A", *rule], check=True)
    try:
        outlast(operator, victim, "replica_bad_network")
    finally:
        subprocess.run(["iptables", "-w", "-D", *rule], check=True)
    operator.site.await_servers()


def draw(mode, has_own_world):
    return [slow_down_disk, *[lose_large_packets] * has_own_world] if mode in ("peers", "replicas") else []
