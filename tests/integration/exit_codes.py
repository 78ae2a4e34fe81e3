"""Exit code 0 of a status command means that it is safe to act on it."""

import shutil
import signal
import subprocess

from cluster_status import CONFLICT, DEGRADED, DOWN
from harness import case, check, free_address, same, until
from replicas import FILL_SECONDS, Cluster, replicas
from shards import Shards

FULL = "--broker.disk.refuse_bytes=1000TiB"


def await_problem(server, code, status):
    def found():
        return [one for one in server.cluster()["troubles"] if one["code"] == code]

    problem = until(found, FILL_SECONDS, f"cluster status says {code}")[0]
    until(lambda: server.run_ctl("cluster", "status").returncode == status, FILL_SECONDS, f"it exits with {status}")
    return problem


@case("exit codes: a full replica does not count for node check, and refused sends are down")
def _(context):
    cluster = Cluster(context)
    leader = cluster.leader()
    first, second = (broker for place, broker in enumerate(cluster.brokers) if place != leader)

    def make_full(broker):
        broker.stop()
        broker.flags.append(FULL)
        broker.start()

    make_full(first)
    until(lambda: any(one["diskFull"] for one in cluster.replicas().values()), 30, "the leader knows it")
    check("is full" in cluster.ctl("node", "check", second.listen, status=CONFLICT), "why")
    make_full(second)
    await_problem(cluster.registry, "majority_full", DOWN)
    await_problem(context.server(FULL), "leader_full", DOWN)


@case("exit codes: cluster status names a lost majority, and the replicas that are missing after the recovery")
def _(context):
    cluster = Cluster(context)
    cluster.send(1, "m")
    left = cluster.brokers[cluster.leader()]
    lost = [broker for broker in cluster.brokers if broker is not left]
    for broker in lost:
        broker.stop(signal.SIGKILL)
        shutil.rmtree(broker.data)
    until(lambda: "has no leader" in str(cluster.registry.cluster()["shards"]), FILL_SECONDS, "the leader gives up")
    for broker in lost:
        broker.launch()
    check("fulmar recover" in await_problem(cluster.registry, "majority_lost", DOWN)["remedy"], "the remedy")

    for broker in cluster.brokers:
        broker.stop(signal.SIGKILL)
    recover = ["recover", "broker", "--data", left.data, "--broker.replicas=" + replicas(cluster.addresses)]
    context.fulmar(*recover, "--confirm", context.fulmar(*recover, status=1).split("--confirm")[-1].strip())
    left.start()
    await_problem(cluster.registry, "replica_not_back", DEGRADED)

    for broker in lost:
        shutil.rmtree(broker.data)
        broker.launch()
    until(lambda: cluster.registry.cluster()["healthy"], FILL_SECONDS, "all are back")


@case("exit codes: cluster check covers a shard that came later and fails without one; no offset service is down")
def _(context):
    shards = Shards(context, "a")
    same(shards.json("cluster", "check")["shards"], 1, "shards")
    later = shards.add("b")
    same(shards.json("--timeout", "30s", "cluster", "check")["shards"], 2, "shards")

    later.stop()
    check("shard b" in shards.ctl("--timeout", "2s", "cluster", "check", status=5), "which one")

    later.start()
    shards.ctl("--timeout", "50s", "shard", "drain", "b")
    same(shards.json("cluster", "check")["shards"], 1, "shards in use")
    later.stop()
    until(lambda: shards.registry.run_ctl("cluster", "check").returncode == 0, 30, "a drained shard is not missed")

    shards.offset.stop()
    await_problem(shards.registry, "offset_away", DOWN)


@case("exit codes: support-bundle fails without a server or without the right, and so does output to a full disk")
def _(context):
    done = context.run_program("fulmarctl", "-e", free_address(), "--timeout", "300ms", "support-bundle", "bundle")
    same((done.returncode, done.stdout), (5, ""), "no server")
    acl = context.write("acl.yaml", "users: {}")
    said = context.server(f"--security.acl={acl}").ctl("support-bundle", context.dir / "bundle", status=6)
    check("lacks the status" in said, said)
    with open("/dev/full", "wb") as full:
        command = [context.bin / "fulmarctl", "-e", context.server().endpoint, "cluster", "status"]
        same(subprocess.run(command, stdout=full, stderr=full, check=False).returncode, 1, "exit status")
