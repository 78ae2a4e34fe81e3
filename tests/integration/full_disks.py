"""Replicas whose disks are full. Each has a small one of its own."""

import functools
import signal

from classic_client import Client
from harness import case, check, same, until
from replicas import Cluster
from small_disks import on_own_disk

TINY_SEGMENTS = ["--broker.log.segment_bytes=2MiB", "--offset.log.segment_bytes=1MiB"]
on_small_disk = functools.partial(on_own_disk, 48)


class SmallDiskCluster(Cluster):
    """The servers of the role `small` have small disks."""

    def __init__(self, context, *flags, small="broker", **options):
        self.small = small
        super().__init__(context, *flags, **options)

    def server(self, role, address, *flags):
        if role != self.small:
            return super().server(role, address, *flags)
        return on_small_disk(self.context, *TINY_SEGMENTS, *flags, role=role, endpoint=address)


@case(
    "while two of three replicas have no disk space, sends are refused and consumers go on, and everything names the disks"
)
def _(context):
    cluster = SmallDiskCluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    sent = cluster.send(5, "before")
    leader = cluster.leader()
    full = [place for place in range(3) if place != leader]
    for place in full:
        cluster.brokers[place].disk.fill()
    (context.dir / "body").write_bytes(b"x" * 100_000)

    def refused():
        done = cluster.registry.run_ctl("--timeout", "5s", "send", "t", "--file", context.dir / "body")
        if done.returncode == 0:
            sent.add("x" * 100_000)
            counts.append(1)
        return done.stderr if done.returncode else None

    counts = []
    text = until(refused, 60, "a send is refused")
    named = f"replicas {full[0] + 1}, {full[1] + 1}"
    check("disk space" in text and named in text, text)

    got = cluster.receive("g", 5 + len(counts))
    same(set(got), sent, "everything that was stored is delivered and acknowledged")
    same(cluster.registry.json("receive", "t", "--group", "g", "--wait", "1s"), [], "acknowledgements count")
    same(cluster.leader(), leader, "the leader stays")

    disks = {number: one["diskFull"] for number, one in cluster.replicas().items()}
    same(disks, {place + 1: place != leader for place in range(3)}, "fulmarctl shard list")
    check("FULL" in cluster.ctl("shard", "list"), "as a table")
    findings = cluster.registry.run_ctl("--output", "json", "doctor", "t").stdout
    for place in full:
        check(
            f"the disk of replica {place + 1} of shard-0 at {cluster.brokers[place].listen} is full" in findings,
            findings,
        )
    server = cluster.brokers[leader]
    check(
        named
        in until(
            lambda: "disk" in server.http("/healthz")[1] and server.http("/healthz")[1],
            10,
            "the leader's /healthz says it",
        ),
        "who is full",
    )
    until(lambda: "disk" in cluster.brokers[full[0]].http("/healthz")[1], 10, "that of a full follower, too")
    same(server.http("/healthz")[0], 200, "a restart would not help")
    until(
        lambda: server.metric("fulmar_log_sends_refused{") == 1 and server.metric("fulmar_replication_disk_full{") == 2,
        10,
        "metrics",
    )
    check(server.metric("fulmar_replication_disk_free_bytes{") > 1 << 20, "the leader has space")

    for place in full:
        cluster.brokers[place].disk.free()
    until(lambda: cluster.registry.run_ctl("send", "t", "after").returncode == 0, 30, "sends go on by themselves")
    same(cluster.receive("g", 1), ["after"], "what comes next")


@case("a leader whose disk fills up hands over before it must refuse a send, and cluster status names the disk")
def _(context):
    cluster = SmallDiskCluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    sent = cluster.send(5, "before")
    old = cluster.leader()

    cluster.brokers[old].disk.fill()

    until(lambda: cluster.leader() != old, 30, "another replica leads")
    (context.dir / "body").write_bytes(b"x" * 500_000)
    for _ in range(12):  # more than the full one had prepared
        cluster.ctl("send", "t", "--file", context.dir / "body")
    same(set(cluster.receive("g", 17)), sent | {"x" * 500_000}, "everything is delivered")
    named = f"the disk of replica {old + 1} of shard-0 at {cluster.brokers[old].listen} is full"
    until(lambda: [one["what"] for one in cluster.registry.cluster()["troubles"]] == [named], 20, "cluster status")


@case("a server that starts on a full disk delivers what it has", gate=True)
def _(context):
    server = on_small_disk(context, "--broker.progress.flush_interval=0s").start()
    server.ctl("topic", "create", "t", "--queues", 1)
    for number in range(6):
        server.ctl("send", "t", str(number))
    server.disk.fill()

    for start in range(3):
        server.stop(signal.SIGKILL)
        server.disk.fill()
        server.start()
        got = [
            message["body"]
            for message in server.json("receive", "t", "--group", "g", "--max", 2, "--ack", "--wait", "5s")
        ]
        same(got, [str(2 * start), str(2 * start + 1)], f"after start {start}")

    server.disk.free()
    until(lambda: server.run_ctl("send", "t", "after").returncode == 0, 30, "sends go on by themselves")


@case("a server starts on a disk that has just the space that RocksDB would reserve for a manifest", gate=True)
def _(context):
    server = on_small_disk(context, role="offset").start()
    server.stop(signal.SIGKILL)

    server.disk.leave(4 << 20)

    server.start()


@case("watermarks: a disk that fills up is warned of, then sends are refused, and consumers go on")
def _(context):
    marks = ["--broker.disk.warn_bytes=20MiB", "--broker.disk.refuse_bytes=10MiB"]
    server = on_small_disk(context, *TINY_SEGMENTS, *marks).start()
    server.ctl("send", "t", "first")
    same(server.metric("fulmar_log_space_low"), 0, "the warning, with space")

    server.disk.leave(15 << 20)
    until(lambda: server.metric("fulmar_log_space_low") == 1, 20, "the warning")
    server.ctl("send", "t", "second")
    server.disk.leave(8 << 20)
    until(
        lambda: server.metric("fulmar_log_sends_refused") == server.metric("fulmar_replication_disk_full") == 1,
        20,
        "what the alert needs",
    )

    check("broker.disk.refuse_bytes" in Client(server).try_send("t", b"refused")[1], "the send is not refused")
    same(len(server.receive("t", "g", 2)), 2, "received")
    server.disk.free()
    until(lambda: Client(server).try_send("t", b"third")[0] == 0, 20, "sends go on")


@case("watermarks: the log leaves the protected space to others")
def _(context):
    server = on_small_disk(context, *TINY_SEGMENTS, "--broker.disk.protect_bytes=20MiB").start()
    client = Client(server)

    until(lambda: "no disk space" in client.try_send("t", bytes(500_000))[1], 60, "the disk counts as full")

    free = server.disk.free_bytes()
    check(18 << 20 < free < 23 << 20, f"{free} bytes are free")  # the index is one of the others
    until(lambda: server.metric("fulmar_log_space_exhausted") == 1, 20, "what the alert needs")


@case(
    "full disks: a leader that began while the offset service was full leaves progress that the next one keeps",
    sanitized=False,  # it creates up to 40,000 groups
)
def _(context):
    cluster = SmallDiskCluster(context, small="offset", brokers=1)
    broker, service = cluster.brokers[0], cluster.offsets[0]
    cluster.ctl("topic", "create", "t", "--queues", 1)
    cluster.send(1, "old")
    cluster.receive("g", 1)
    service.disk.fill()
    for batch in range(20):  # until its reserve is used up, too
        groups = context.write(
            "groups.yaml", "groups:\n" + "".join(f"  p{batch}x{number}{'x' * 110}: {{}}\n" for number in range(2000))
        )
        if cluster.registry.run_ctl("--timeout", "3s", "apply", groups).returncode != 0:
            break
    for number in range(6):
        cluster.registry.run_ctl("--timeout", "1s", "group", "create", f"last-{number}")
    broker.stop()
    broker.start()
    service.disk.free()
    until(lambda: cluster.registry.run_ctl("group", "create", "roomy").returncode == 0, 60, "the service has room")
    cluster.send(20, "new")
    cluster.receive("g", 20)
    until(
        lambda: broker.metric('fulmar_broker_progress_writes_total{result="stored"') > 0,
        60,
        "the service has the progress",
    )

    broker.stop()
    broker.start()

    check("progress_taken_back" not in broker.text(), "the group was set back")
