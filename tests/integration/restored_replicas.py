"""Two histories of one log never mix, and a follower that takes nothing is reported."""

import shutil
import signal
import subprocess
import time

from cluster_status import CONFLICT, DEGRADED
from exit_codes import await_problem
from harness import case, check, same, until
from released_peers import history_in
from replicas import FILL_SECONDS, Cluster
from storage import HEADER_BYTES, flip, segments


def started(context, role):
    """A cluster with three replicas of this role, and these."""
    cluster = Cluster(context) if role == "broker" else Cluster(context, offsets=3, brokers=1)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    return cluster, cluster.brokers if role == "broker" else cluster.offsets


def restore(context, server, *flags):
    context.fulmar("backup", "--data", server.data, "--to", "backup", *flags)
    server.stop(signal.SIGKILL)
    shutil.rmtree(server.data)
    context.fulmar("restore", "--from", "backup", "--data", server.data)


def cluster_of(context, server):
    target = context.dir / f"backup-{time.monotonic_ns()}"
    context.fulmar("backup", "--data", server.data, "--to", target)
    return int(history_in(target)["broker"]["cluster"], 16)


def swap_folders(context, servers):
    for server in servers:
        server.stop()
    first = servers[0].data.rename(context.dir / "swapped")
    servers[1].data.rename(servers[0].data)
    first.rename(servers[1].data)
    for server in servers:
        server.launch()


def await_stranger(cluster):
    until(lambda: "of another cluster" in cluster.registry.run_ctl("cluster", "status").stdout, FILL_SECONDS, "why")


def await_well(cluster):
    until(lambda: cluster.registry.run_ctl("cluster", "status").returncode == 0, FILL_SECONDS, "all is well")


for each in ("broker", "offset"):

    @case(f"restored replicas: one {each} does not start beside others that have their data", gate=each == "broker")
    def _(context, role=each):
        cluster, (lost, *_) = started(context, role)
        sent = cluster.send(2, "before")
        restore(context, lost)

        lost.may_fail = True
        lost.launch()
        until(lambda: lost.process.poll() is not None or '"listening"' in lost.text(), FILL_SECONDS, "it decides")
        sent |= cluster.send(3, "after")

        same(lost.process.poll(), 1, "exit status")
        check("start it with an empty folder" in lost.text(), lost.text())
        same(set(cluster.receive("g", len(sent))), sent, "messages")

    @case(f"restored replicas: one {each} keeps what it has acknowledged when the others return with old data")
    def _(context, role=each):
        cluster, (restored, *others) = started(context, role)
        for other in others:
            other.stop(signal.SIGKILL)
        restore(context, restored, "--partial")  # no leader can say how far the log is
        restored.start()
        until(lambda: cluster.registry.run_ctl("send", "t", "first").returncode == 0, FILL_SECONDS, "it serves")
        cluster.registry.await_recovery()
        cluster.ctl("group", "create", "new")

        for other in others:
            other.may_fail = True
            other.launch()
        sent = {"first"} | cluster.send(5, "meanwhile")
        for other in others:
            until(lambda one=other: "another history" in one.text() or one.process.poll(), 30, "it gives up")
        check(any("another history" in other.text() for other in others), "the reason")
        cluster.ctl("cluster", "status", status=DEGRADED)

        for other in others:
            other.close()
            shutil.rmtree(other.data)
            other.launch()
        await_well(cluster)
        cluster.ctl("group", "describe", "new")
        same(set(cluster.receive("g", len(sent))), sent, "messages")


for each, name in (("broker", "shard-0"), ("offset", "offset")):

    @case(f"restored replicas: no {each} goes back behind a restore until the operator accepts the loss")
    def _(context, role=each, log=name):
        cluster = Cluster(context, offsets=1, brokers=1)
        server = (cluster.brokers if role == "broker" else cluster.offsets)[0]
        cluster.ctl("topic", "create", "t", "--queues", 1)
        sent = cluster.send(2, "before")
        context.fulmar("backup", "--data", server.data, "--to", "backup")
        server.stop()
        old = server.data.rename(context.dir / "old")
        context.fulmar("restore", "--from", "backup", "--data", server.data)
        server.start()
        await_well(cluster)
        cluster.ctl("group", "create", "since")
        server.stop()
        shutil.rmtree(server.data)
        old.rename(server.data)

        server.launch()

        way_out = f"shard accept-loss {log}"
        until(lambda: way_out in cluster.registry.run_ctl("cluster", "status").stdout, FILL_SECONDS, "the way out")
        cluster.brokers[0].ctl("shard", "accept-loss", log)
        await_well(cluster)
        same(set(cluster.receive("g", len(sent))), sent, "messages")


@case("restored replicas: a broker on the folder of another cluster is refused, and neither cluster is harmed")
def _(context):
    ours, theirs = Cluster(context, offsets=1, brokers=1), Cluster(context, offsets=1, brokers=1)
    ours.ctl("topic", "create", "t", "--queues", 1)
    theirs.ctl("topic", "create", "t", "--queues", 1)
    theirs.ctl("topic", "create", "only-theirs")
    sent = {ours: ours.send(2, "ours"), theirs: theirs.send(2, "theirs")}
    brokers = [ours.brokers[0], theirs.brokers[0]]
    for broker in brokers:
        until(lambda one=broker: cluster_of(context, one), FILL_SECONDS, "the shard has stored its cluster")

    swap_folders(context, brokers)
    await_stranger(ours)
    swap_folders(context, brokers)

    for cluster, bodies in sent.items():
        await_well(cluster)
        same(set(cluster.receive("g", len(bodies))), bodies, "messages")
    check("only-theirs" not in ours.ctl("topic", "list"), "our topics")


@case("restored replicas: running brokers take nothing from the offset service of another cluster, and give it nothing")
def _(context):
    ours, theirs = Cluster(context, offsets=1, brokers=3), Cluster(context, offsets=1, brokers=1)
    ours.ctl("topic", "create", "t", "--queues", 1)
    ours.ctl("topic", "create", "deleted-there", "--queues", 1)
    theirs.ctl("topic", "create", "t", "--queues", 2)
    theirs.ctl("topic", "create", "only-theirs")
    theirs.ctl("topic", "create", "deleted-there")
    theirs.ctl("topic", "delete", "deleted-there", "--force")
    sent = {ours: ours.send(2, "ours"), theirs: theirs.send(2, "theirs")}
    for broker in ours.brokers + theirs.brokers:
        until(lambda one=broker: cluster_of(context, one), FILL_SECONDS, "the shard has stored its cluster")
    exports = {cluster: cluster.ctl("export") for cluster in sent}
    services = [ours.offsets[0], theirs.offsets[0]]

    swap_folders(context, services)
    for cluster in sent:
        await_stranger(cluster)
    swap_folders(context, services)

    for cluster, bodies in sent.items():
        await_well(cluster)
        same(cluster.ctl("export"), exports[cluster], "the topics and groups")
        same(set(cluster.receive("g", len(bodies))), bodies, "messages")
    for _ in ours.brokers:  # The followers have heard the wrong service too.
        ours.ctl("shard", "transfer", "shard-0")
        ours.ctl("send", "deleted-there", "it is still here")
    await_well(ours)


@case("restored replicas: the notice of an empty start ends when the offset service has its own folder again")
def _(context):
    cluster = Cluster(context, offsets=1, brokers=1)
    service, broker = cluster.offsets[0], cluster.brokers[0]
    cluster.ctl("topic", "create", "t", "--queues", 1)
    sent = cluster.send(2, "before")
    until(lambda: cluster_of(context, broker), FILL_SECONDS, "the shard has stored its cluster")
    first = cluster_of(context, broker)
    service.stop()
    own = service.data.rename(context.dir / "own")
    service.start()
    until(lambda: cluster_of(context, broker) != first, FILL_SECONDS, "the shard has joined the empty service")
    cluster.registry.await_recovery()
    cluster.ctl("topic", "create", "meanwhile")
    cluster.ctl("send", "meanwhile", "hello")

    service.stop()
    shutil.rmtree(service.data)
    own.rename(service.data)
    service.start()

    until(lambda: "meanwhile" in cluster.registry.run_ctl("topic", "list").stdout, FILL_SECONDS, "it is given back")
    await_well(cluster)
    same(set(cluster.receive("g", len(sent))), sent, "messages")


@case("restored replicas: receive --follow waits for a shard that cannot claim its progress")
def _(context):
    cluster = Cluster(context, offsets=1, brokers=1)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    output, said = context.dir / "received", context.dir / "said"
    words = ["--endpoint", cluster.registry.endpoint, "receive", "t", "--group", "g", "--follow", "--ack"]
    with open(output, "w") as out, open(said, "w") as errors:
        consumer = subprocess.Popen([context.bin / "fulmarctl", *words], stdout=out, stderr=errors)
    try:
        cluster.ctl("send", "t", "before")
        until(lambda: "before" in output.read_text(), FILL_SECONDS, "the first message")
        cluster.offsets[0].stop(signal.SIGKILL)
        cluster.brokers[0].stop(signal.SIGKILL)
        cluster.brokers[0].launch()
        until(lambda: "waiting" in said.read_text() or consumer.poll(), FILL_SECONDS, "a receive fails")
        cluster.offsets[0].start()
        await_well(cluster)
        cluster.ctl("send", "t", "after")
        until(lambda: "after" in output.read_text() or consumer.poll(), FILL_SECONDS, "the second message")
        check(consumer.poll() is None, said.read_text())
    finally:
        consumer.kill()
        consumer.wait()


@case("restored replicas: one gives way to an intact majority that starts just after it")
def _(context):
    cluster, (lost, *others) = started(context, "broker")
    context.fulmar("backup", "--data", lost.data, "--to", "backup")
    sent = cluster.send(5, "after the backup")
    for broker in cluster.brokers:
        broker.stop(signal.SIGKILL)
    shutil.rmtree(lost.data)
    context.fulmar("restore", "--from", "backup", "--data", lost.data)

    lost.may_fail = True
    lost.launch()
    time.sleep(1)  # the others are late
    for other in others:
        other.launch()

    same(lost.wait_end(), 1, "exit status")
    check("If this replica has served since" in lost.text(), lost.text())
    same(set(cluster.receive("g", len(sent))), sent, "messages")


@case("restored replicas: a follower that answers but takes nothing shows in the status, and node check omits it")
def _(context):
    flags = ("--broker.log.segment_bytes=1MiB", "--broker.log.cache_bytes=1MiB", "--broker.log.scrub_interval=0")
    cluster = Cluster(context, *flags)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    leader = cluster.brokers[cluster.leader()]
    stuck, third = (broker for broker in cluster.brokers if broker is not leader)
    stuck.stop()
    for _ in range(12):
        cluster.ctl("send", "t", stdin=context.random.randbytes(200_000).hex())
    for broker in (leader, third):  # nobody can give it this entry
        flip(segments(broker)[1], HEADER_BYTES + 1000)
    stuck.start()

    until(lambda: "takes no entries" in str(cluster.registry.cluster()["troubles"]), 30, "the status says it")
    same(await_problem(cluster.registry, "process_not_serving", DEGRADED)["arguments"]["endpoint"], stuck.listen, "who")
    cluster.ctl("node", "check", third.listen, status=CONFLICT)
    cluster.ctl("node", "check", stuck.listen)

    for broker in (leader, third):
        flip(segments(broker)[1], HEADER_BYTES + 1000)
    await_well(cluster)


@case("restored replicas: a folder that was restored for another replica names the option")
def _(context):
    _, (_, second, _) = started(context, "broker")
    restore(context, second)
    second.may_fail = True
    same(second.launch().wait_end(), 1, "exit status")
    check("--replica 2" in second.text(), second.text())
