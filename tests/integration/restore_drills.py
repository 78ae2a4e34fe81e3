"""A restore does no harm: neither to the backups of its original, nor to the messages that it brings back."""

import time

from backups import backed_up, listed, restored
from changing_members import SECONDS, Machines, Peer
from harness import case, check, same, until
from shards import Shards
from tier import check_whole, fill

DEGRADED, NO_ANSWER = 7, 5
QUICK_CHECKS = ("--broker.log.segment_bytes=1MiB", "--broker.retention.check_interval=1s")
WAITS = "fulmar_broker_retention_waits"


def troubles(server):
    return {one["code"]: one for one in server.cluster()["troubles"]}


def stored(server, topic="t"):
    return sum(queue["messages"] for queue in server.json("topic", "describe", topic)["queueStates"])


def await_checks_of_retention(server):
    """A leader says so only after a check, and a removal would follow within the next two."""
    until(lambda: "retention_waits" in troubles(server), SECONDS, "the status says that the retention waits")
    time.sleep(2.5)


@case("drills: a restored copy gets its original's target only with the consent for that generation", gate=True)
def _(context):
    server, bodies = backed_up(context)
    drill = restored(context)
    job = ("backup", "--data", drill.data, "--to", "backup")

    check("--take-over 1" in context.fulmar(*job, status=1), "the error names the option")

    same(listed(context), {1: "whole"}, "generations")
    fill(server, 1)
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    check("--take-over 2" in context.fulmar(*job, "--take-over", 1, status=1), "a number that was left in a job")

    context.fulmar(*job, "--take-over", 2)  # It lacks the last message of its original.

    bodies += fill(drill, 1)
    context.fulmar(*job)
    check("another history" in context.fulmar("backup", "--data", server.data, "--to", "backup", status=1), "why")
    check_whole(restored(context), bodies)


@case("drills: an old backlog stays until the operator agrees, and health says so", gate=True)
def _(context):
    _, bodies = backed_up(context)
    old = (*QUICK_CHECKS, "--broker.retention.time=1s")
    context.fulmar("restore", "--from", "backup", "--data", "paused")
    context.fulmar("restore", "--from", "backup", "--data", "agreed", "--apply-retention")
    server, agreed = (context.server(*old, data=context.dir / name) for name in ("paused", "agreed"))

    await_checks_of_retention(server)
    until(lambda: stored(agreed) < len(bodies), SECONDS, "the retention of the other copy")

    check_whole(server, bodies)
    health = server.run_ctl("cluster", "health")
    check(health.returncode == DEGRADED and "fulmarctl cluster resume-retention" in health.stdout, health.stdout)
    same(server.metric(WAITS), 1, "the metric")

    server.ctl("cluster", "resume-retention")

    until(lambda: stored(server) < len(bodies), SECONDS, "the retention goes on")
    server.stop()
    server.start().ctl("cluster", "resume-retention")
    same(troubles(server), {}, "troubles")


@case("drills: a topic's own limits wait too, also after a restart and with a leader that was filled later")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 2)
    bodies = fill(server, 10)
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    server.stop()
    first = Peer(1)
    context.fulmar("restore", "--from", "backup", "--data", "first")
    context.server(data=context.dir / "first").stop()
    cluster = Machines(context, *QUICK_CHECKS, form=Peer, first=first, data=context.dir / "first")
    cluster.lead_with(cluster.all[1])

    cluster.registry.ctl("topic", "update", "t", "--retention-messages", 1, "--force")

    await_checks_of_retention(cluster.registry)
    same(stored(cluster.registry), len(bodies), "messages")
    cluster.registry.ctl("cluster", "resume-retention")
    until(lambda: stored(cluster.registry) == 1, SECONDS, "the limit applies")
    cluster.lead_with(first)
    cluster.await_well()


@case("drills: a log without a backup is named once another one has one", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t")
    same(troubles(shards.registry), {}, "without any backup")

    for name, server in (("a", shards.brokers["a"]), ("offset", shards.offset)):
        context.fulmar("backup", "--data", server.data, "--to", name)

    def named():
        return [one["arguments"]["log"] for one in shards.registry.cluster()["troubles"]]

    until(lambda: named() == ["b"], SECONDS, "the status names the shard")
    check("no replica of b knows of a backup" in shards.ctl("cluster", "status"), "it is only a note")
    check("no replica of b knows of a backup" in shards.registry.run_ctl("doctor").stdout, "the doctor")
    context.fulmar("backup", "--data", shards.brokers["b"].data, "--to", "b")
    until(lambda: not named(), SECONDS, "the note goes")

    shards.brokers["b"].stop()
    until(lambda: "shard_away" in troubles(shards.registry), SECONDS, "the shard is missed")
    check("shard 'b'" in shards.ctl("cluster", "resume-retention", status=NO_ANSWER), "it has not heard of that")


@case("drills: a broker does not start on the backup of the offset service", gate=True)
def _(context):
    backed_up(context)
    context.fulmar("restore", "--from", "backup", "--log", "offset", "--data", "wrong")

    for role in ("broker", "standalone"):
        said = context.fulmar(role, "--data", "wrong", "--listen", "127.0.0.1:0", "--metrics", "", status=1)
        check("none of a shard" in said, said)

    (context.dir / "wrong/broker").mkdir()
    context.server(data=context.dir / "wrong")
