"""Copies, changed locations and missing objects: a bucket is restored whole or not at all, and no copy harms it."""

import shutil
import signal

from classic_client import Client
from harness import case, check, same, until
from replicas import Cluster, replicas
from s3_servers import storage
from tier import FLAGS, SECONDS, await_moved, await_uploaded, check_whole, fill, pieces, tiered

SHORT_RETENTION = ["--broker.retention.bytes=2MiB", "--broker.retention.check_interval=100ms"]


def restore(context, objects, source, name, *flags, **options):
    arguments = ("restore", "--from", source, "--data", context.dir / name, *flags)
    return context.fulmar(*arguments, environment=objects.environment, **options)


def start(context, objects, name, *flags):
    return context.server(*FLAGS, *flags, data=context.dir / name, environment=objects.environment)


def folder_of(server):
    def logged():
        return [event["folder"] for event in server.events() if event["event"] == "object_storage_in_use"]

    return until(logged, SECONDS, "it names its folder")[-1]


def filled(context, objects):
    server = tiered(context, objects)
    bodies = fill(server, 120)
    await_moved(server, 3)
    await_uploaded(objects, bodies[-1])
    return server, bodies


def await_independent(server):
    await_moved(server, 3)
    until(lambda: server.metric("fulmar_tier_elsewhere_bytes") == 0, SECONDS, "it needs no earlier folder")


@case("bucket: after a change of the location, the new one alone restores every message")
def _(context):
    with storage(context) as objects:
        server, bodies = filled(context, objects)
        server.stop()
        server.flags.append("--broker.tier.location=s3://backups/new")
        bodies += fill(server.start(), 5)
        await_uploaded(objects, bodies[-1], "new")
        await_independent(server)
        server.stop(signal.SIGKILL)
        for old in objects.find("live/"):
            old.unlink()

        restore(context, objects, "s3://backups/new/shard-0", "restored")

        check_whole(context.server(data=context.dir / "restored", environment=objects.environment), bodies)


@case("bucket: a restore without the first objects is refused, unless it is told to be partial")
def _(context):
    with storage(context) as objects:
        filled(context, objects)[0].stop()
        pieces(objects)[0].unlink()

        said = restore(context, objects, "s3://backups/live/shard-0", "restored", status=1)

        check("lacks the pieces from position 0 to" in said, said)
        restore(context, objects, "s3://backups/live/shard-0", "restored", "--partial")
        start(context, objects, "restored")


@case("bucket: copies from a backup, from the bucket and of the data folder delete nothing of the original")
def _(context):
    with storage(context) as objects:
        original, bodies = filled(context, objects)
        context.fulmar("backup", "--data", original.data, "--to", "backup", environment=objects.environment)
        restore(context, objects, "backup", "first", "--apply-retention")
        restore(context, objects, "s3://backups/live/shard-0", "second", "--apply-retention")
        before, folders = set(pieces(objects)), {folder_of(original)}

        def run_copy(name):
            copy = start(context, objects, name, *SHORT_RETENTION)
            fill(copy, 60)
            until(lambda: not list(copy.data.glob(f"broker/log/segments/{0:020}.seg")), SECONDS, "its retention works")
            for _ in range(4):  # rounds of uploads, in which it would remove pieces
                uploaded = copy.metric("fulmar_tier_uploaded_bytes_total")
                fill(copy, 1)
                until(lambda was=uploaded: copy.metric("fulmar_tier_uploaded_bytes_total") > was, SECONDS, "a round")
            copy.stop()
            same(before - set(pieces(objects)), set(), f"deleted by the {name} copy")
            return folder_of(copy)

        folders |= {run_copy("first"), run_copy("second")}
        same(len(folders), 3, "folders")
        said = restore(context, objects, "s3://backups/live/shard-0", "which", status=1)
        check(all(folder in said for folder in folders), said)

        original.stop()
        shutil.copytree(original.data, context.dir / "third")
        run_copy("third")
        check_whole(original.start(), bodies)


@case("bucket: a survivor that was behind goes on in the same location, and its history is the one that is restored")
def _(context):
    with storage(context) as objects:

        class TieredCluster(Cluster):
            def broker(self, address, *flags):
                broker = super().broker(address, *flags)
                broker.environment = objects.environment
                return broker

        cluster = TieredCluster(context, *FLAGS)
        cluster.ctl("topic", "create", "t", "--queues", 1)
        until(lambda: Client(cluster.registry).try_pull("t", 0)[0] == 19, SECONDS, "the registry is ready")
        bodies, place = fill(cluster.registry, 120), (cluster.leader() + 1) % 3
        left = cluster.brokers[place]
        await_moved(left, 3)
        until(lambda: cluster.follows(place), SECONDS, "it has everything")
        left.stop()
        await_uploaded(objects, fill(cluster.registry, 10)[-1])
        for broker in cluster.brokers:
            broker.close()
        recover = ["recover", "broker", "--data", left.data, "--broker.replicas=" + replicas(cluster.addresses)]
        asked = context.fulmar(*recover, environment=objects.environment, status=1)
        context.fulmar(*recover, "--confirm", asked.split("--confirm")[-1].strip(), environment=objects.environment)

        bodies += fill(left.start(), 3)
        await_uploaded(objects, bodies[-1])
        await_independent(left)
        left.stop(signal.SIGKILL)
        shutil.rmtree(left.data)
        restore(context, objects, "s3://backups/live/shard-0", left.data.name, "--replica", place + 1)

        check_whole(left.start(), bodies)


@case("bucket: objects that vanish while their segments are on the disk are uploaded again")
def _(context):
    with storage(context) as objects:
        server = context.server(*(flag for flag in FLAGS if "local_bytes" not in flag), environment=objects.environment)
        server.ctl("topic", "create", "t", "--queues", 1)
        bodies = fill(server, 70)
        await_uploaded(objects, bodies[-1])

        for piece in pieces(objects):
            piece.unlink()

        until(lambda: "objects_vanished" in server.text(), 30, "it notices")
        for body in (bodies[0], bodies[35], bodies[-1]):
            await_uploaded(objects, body)
        restore(context, objects, "s3://backups/live/shard-0", "restored")
        check_whole(start(context, objects, "restored"), bodies)


@case("bucket: a restore warns of the folder of a broker that has started empty")
def _(context):
    with storage(context) as objects:
        for _ in range(2):
            await_uploaded(objects, fill(tiered(context, objects), 1)[0])
        check(
            "empty disk" in restore(context, objects, "s3://backups/live/shard-0", "restored", status=1), "the warning"
        )
