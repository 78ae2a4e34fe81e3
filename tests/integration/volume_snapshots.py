"""One replica that starts from a snapshot of its volume."""

import shutil
import signal

from grpc_calls import call
from harness import case, check, same, until
from replicas import FILL_SECONDS, Cluster


def hold_elections(cluster, count):
    def term():
        cluster.leader()
        return cluster.registry.json("shard", "list", "shard-0")[0]["term"]

    def has_elected():
        cluster.registry.run_ctl("shard", "transfer", "shard-0")  # the same replica may win
        return term() >= wanted

    if count > 0:
        wanted = term() + count
        until(has_elected, FILL_SECONDS, "elections")


def lose(context, end, elections=0):
    """The replica that has everything is started last, with a term that is higher by `elections`."""
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    sent = cluster.send(2, "before")
    leader = cluster.leader()
    intact, forgetful, behind = (cluster.brokers[(leader + step) % 3] for step in range(3))
    forgetful.stop()
    shutil.copytree(forgetful.data, context.dir / "snapshot")
    forgetful.start()
    behind.stop()
    hold_elections(cluster, elections)
    sent |= cluster.send(10, "acknowledged")
    forgetful.stop(end)
    intact.stop(end)
    shutil.rmtree(forgetful.data)
    (context.dir / "snapshot").rename(forgetful.data)
    forgetful.launch()
    behind.launch()
    until(lambda: cluster.registry.run_ctl("send", "t", "other").returncode == 0, FILL_SECONDS, "the two serve")

    if elections > 0:  # so that the two cannot elect each other
        behind.stop()
    intact.launch()
    if elections > 0:
        forgetful._serving()  # finds its ports
        until(lambda: "entries are lost" in forgetful.http("/healthz")[1], FILL_SECONDS, "one of them has stopped")
        behind.launch()
    return cluster, intact, sent


def go_on_alone(context, cluster, replica):
    for broker in cluster.brokers:
        broker.stop()
    recover = ("recover", "broker", "--data", replica.data, *replica.flags)
    context.fulmar(*recover, *context.fulmar(*recover, status=1).split()[-2:])
    replica.start()
    until(lambda: cluster.registry.run_ctl("send", "t", "after").returncode == 0, FILL_SECONDS, "it serves alone")


def await_trouble(cluster, code):
    def find():
        return next((one for one in cluster.registry.cluster()["troubles"] if one["code"] == code), None)

    return until(find, FILL_SECONDS, code)


def check_cause(cluster, reason, words):
    """Released registries and fulmarctl look for `words` instead."""
    answers, error = call(cluster.registry, "fulmar.admin.v1.AdminService/GetClusterStatus", {}, {})
    check(answers, error)
    causes = [one["causes"][0].get("reason") for one in answers[0]["services"] if words in one.get("problem", "")]
    same(set(causes), {reason}, "the cause")


def lose_and_recover(context, end):
    cluster, intact, sent = lose(context, end)

    until(lambda: "acknowledged entries are lost" in cluster.registry.run_ctl("cluster", "status").stdout, 60, "status")
    status = cluster.registry.run_ctl("cluster", "status")
    check(status.returncode == 7 and "with an empty folder" not in status.stdout, status)
    check_cause(cluster, "log_contradicted", "acknowledged entries are lost")
    intact._serving()  # finds its ports
    health = intact.http("/healthz")
    check(health[0] == 503 and "do not empty its folder" in health[1], health)

    said = context.fulmar("backup", "--data", intact.data, "--to", "backup", status=1, seconds=120)
    check("Nothing was published" in said, said)

    go_on_alone(context, cluster, intact)
    same(set(cluster.receive("g", len(sent) + 1)), sent | {"after"}, "messages")


@case("volume snapshots: the replica that has what the others lost stops, says so, and can go on alone")
def _(context):
    lose_and_recover(context, signal.SIGTERM)


@case("volume snapshots: it does so also after kill -9")
def _(context):
    lose_and_recover(context, signal.SIGKILL)


def with_two_stopped(context):
    cluster, intact, sent = lose(context, signal.SIGTERM, elections=4)
    trouble = await_trouble(cluster, "histories_differ")
    check("gets none by itself" in trouble["what"] and "empty no folder" in trouble["remedy"], trouble)
    return cluster, intact, sent


@case("volume snapshots: if the intact replica wins the election, the status says that a side must be chosen")
def _(context):
    cluster, intact, sent = with_two_stopped(context)
    go_on_alone(context, cluster, intact)
    same(set(cluster.receive("g", len(sent) + 1)), sent | {"after"}, "messages")


@case("volume snapshots: the two replicas that have stopped can be chosen, too")
def _(context):
    cluster, intact, _ = with_two_stopped(context)
    go_on_alone(context, cluster, next(broker for broker in cluster.brokers if broker is not intact))
    same(set(cluster.receive("g", 4)), {"before-0", "before-1", "other", "after"}, "messages")


@case("volume snapshots: a replica beside a running majority stops, and the remedy that it names works")
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    place = (cluster.leader() + 1) % 3
    forgetful = cluster.brokers[place]
    forgetful.stop()
    shutil.copytree(forgetful.data, context.dir / "snapshot")
    forgetful.start()
    sent = cluster.send(10, "acknowledged")
    until(lambda: cluster.follows(place), FILL_SECONDS, "it has everything")
    forgetful.stop()
    shutil.rmtree(forgetful.data)
    (context.dir / "snapshot").rename(forgetful.data)

    forgetful.launch()

    trouble = await_trouble(cluster, "replica_set_back")
    check("docs/lost-majority.md" in trouble["what"] and "with an empty one" in trouble["remedy"], trouble)
    check_cause(cluster, "log_set_back", "durable entries are gone")
    forgetful.stop()
    forgetful.data.rename(context.dir / "set-aside")
    forgetful.launch()
    until(forgetful._serving, FILL_SECONDS, "it is filled")
    cluster.check_filled(place, sent)
