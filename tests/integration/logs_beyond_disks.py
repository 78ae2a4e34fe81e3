"""Replicas and restores whose disk holds only a small part of the log, because the rest is in object storage."""

import os
import re
import signal
import subprocess

from changing_members import Traffic
from classic_client import Client
from harness import case, check, free_address, same, until
from replicas import Cluster, replicas
from s3_imitations import Bucket
from s3_servers import storage
from small_disks import ServerOnDisk, small_disk
from tier import FLAGS, await_moved

DISK_MIB = 16
SECONDS = 180  # far more than anything takes: a test machine may be busy
TIERED = [*FLAGS, "--broker.tier.local_bytes=1MiB", "--broker.disk.warn_bytes=0", "--offset.log.segment_bytes=1MiB"]


class TieredCluster(Cluster):
    def __init__(self, context, objects):
        self.objects = objects
        super().__init__(context, *TIERED)
        for topic in ("old", "t"):
            self.ctl("topic", "create", topic, "--queues", 1)
        self.await_ready()

    def broker(self, address, *flags):
        broker = super().broker(address, *flags)
        broker.environment = self.objects.environment
        return broker

    def add_broker(self, disk, environment):
        """The fourth, which waits to be added."""
        self.addresses.append(free_address())
        flags = self.broker(self.addresses[-1], f"--broker.replicas={replicas(self.addresses)}").flags
        self.context.servers.pop()
        options = {"role": "broker", "endpoint": self.addresses[-1], "environment": environment}
        self.brokers.append(ServerOnDisk(self.context, disk, *flags, "--broker.replica.joins", **options).launch())
        until(lambda: 4 in self.replicas(), SECONDS, "the new replica is known")
        return self.brokers[-1]

    def replace(self, place):
        self.brokers[place].stop(signal.SIGKILL)
        self.leader()
        self.ctl("--timeout", "55s", "shard", "replace", "shard-0", place + 1, 4)


def fill(server, mebibytes):
    bodies = [server.context.random.randbytes(256 << 10) for _ in range(4 * mebibytes)]
    Client(server).store("old", bodies)
    return bodies


def check_old_messages(server, bodies):
    until(lambda: Client(server).try_pull("old", 0)[0] == 0, SECONDS, "the oldest message is served")
    check([body for _, body in Client(server).read("old")] == bodies, "other messages were read than were sent")


def await_all_moved(cluster, mebibytes):
    for broker in cluster.brokers:
        await_moved(broker, mebibytes - 4)


def check_never_full(server):
    same([event for event in server.events() if "disk_space" in event["event"] or "disk_full" in event["event"]], [])


@case(
    "a replica whose log is ten times its disk is replaced under traffic, and its successor serves the oldest messages"
)
def _(context):
    with storage(context) as objects, small_disk(context, DISK_MIB) as disk:
        cluster = TieredCluster(context, objects)
        bodies = fill(cluster.registry, 10 * DISK_MIB)
        await_all_moved(cluster, 10 * DISK_MIB)
        with Traffic(cluster.registry) as traffic:
            traffic.await_more()
            new = cluster.add_broker(disk, objects.environment)

            cluster.replace(cluster.leader())

            until(new._serving, SECONDS, "it serves")  # finds its ports
            copied = new.metric("fulmar_replication_received_bytes_total") + new.metric("fulmar_tier_read_bytes_total")
            check(copied < DISK_MIB << 20, f"{copied} bytes were copied")
            cluster.lead_with(3)
            traffic.await_more()
        check_old_messages(cluster.registry, bodies)
        same(cluster.leader(), 3, "the replica that has served them")
        check_never_full(new)


@case("a replica that was away while more than its disk was written catches up")
def _(context):
    with storage(context) as objects, small_disk(context, DISK_MIB) as disk:
        cluster = TieredCluster(context, objects)
        bodies = fill(cluster.registry, 1)
        away = cluster.add_broker(disk, objects.environment)
        cluster.replace(0)
        cluster.lead_with(1)
        away.stop(signal.SIGKILL)
        bodies += fill(cluster.registry, 3 * DISK_MIB)
        await_moved(cluster.brokers[1], 3 * DISK_MIB - 4)

        away.launch()

        until(lambda: cluster.follows(3), SECONDS, f"it has everything; {away.log}")
        cluster.lead_with(3)
        check_old_messages(cluster.registry, bodies)
        check_never_full(away)


@case("a new replica that cannot read the bucket gets no vote and says why, and is filled once it can", gate=True)
def _(context):
    with Bucket() as objects, small_disk(context, DISK_MIB) as disk:
        cluster = TieredCluster(context, objects)
        bodies = fill(cluster.registry, DISK_MIB + 4)
        await_all_moved(cluster, DISK_MIB + 4)
        new = cluster.add_broker(disk, objects.environment | {"AWS_ACCESS_KEY_ID": "wrong"})

        def status():
            return cluster.registry.run_ctl("cluster", "status").stdout

        cluster.registry.run_ctl("--timeout", "2s", "shard", "add", "shard-0", 4)
        until(lambda: re.search("cannot be filled.*InvalidAccessKeyId", status()), SECONDS, "the status says why")
        same(cluster.replicas()[4]["role"], "learner", "its role")

        new.stop(signal.SIGKILL)
        new.environment = objects.environment
        new.launch()
        cluster.replace(0)
        cluster.lead_with(3)
        check_old_messages(cluster.registry, bodies)


def check_restore_fits(context, objects, source, bodies, name):
    with small_disk(context, DISK_MIB, name) as disk:

        def restore(*flags):
            command = [*disk.enter, context.bin / "fulmar", "restore", "--from", source, "--data", disk.folder, *flags]
            variables = os.environ | objects.environment
            return subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, check=False, env=variables)

        refused = restore()
        needs = re.search(r"needs (\d+) MiB.* nothing was copied.*--tier-location", refused.stderr)
        check(refused.returncode == 1 and needs, refused.stderr)
        check(0 < int(needs[1]) - len(bodies) // 4 < 8, refused.stderr)
        same(os.listdir(disk.seen), [], "what the refusal has left")

        done = restore("--tier-location", "s3://backups/live")
        same(done.returncode, 0, done.stderr)

        restored = ServerOnDisk(context, disk, *TIERED, environment=objects.environment).start()
        until(lambda: restored.metric("fulmar_tier_elsewhere_bytes") == 0, SECONDS, "it has a folder of its own")
        folder = re.search(r"writing s3://backups/(\S+);", done.stderr)[1]
        left = [key for key in list(objects.objects) if key.startswith(folder)]
        check(left, f"the restore has written nothing to {folder}")
        for key in left:
            objects.delete(key)
        check_old_messages(restored, bodies)
        restored.stop()


@case("a backup or a snapshot that is larger than the disk is refused with its size, and fits with a bucket", gate=True)
def _(context):
    with Bucket() as objects:
        server = context.server(*TIERED, environment=objects.environment)
        server.ctl("topic", "create", "old", "--queues", 1)
        bodies = fill(server, DISK_MIB + 4)
        await_moved(server, DISK_MIB)
        context.fulmar("backup", "--data", server.data, "--to", "copy", environment=objects.environment)
        server.stop()

        check_restore_fits(context, objects, context.dir / "copy", bodies, "from-backup")
        check_restore_fits(context, objects, server.data, bodies, "from-snapshot")

        restore = ("restore", "--from", "copy", "--data", "never", "--tier-location")
        for location, said in (("/mnt/bucket", "expected s3://BUCKET/FOLDER"), ("s3://nowhere/x", "NoSuchBucket")):
            error = context.fulmar(*restore, location, environment=objects.environment, status=1)
            check(said in error and not (context.dir / "never").exists(), error)
