"""A topic to which version 0.2.0 has given two ids opens from its data, its backups and its buckets."""

import pathlib
import shutil

from confirmed_drains import REFUSED, await_holders, await_well, drain, expect, restart_registry, send
from harness import case, check, until
from lost_drains import lose_offset_data
from released_programs import released_folder
from s3_imitations import Bucket
from shards import MOVE_SECONDS, Shards
from tier import FLAGS
from whole_restores import back_up, processes_of, restore


def with_two_ids(context, objects):
    """Shard a has the old topic, in a bucket too, and shard b has the new one. Returns the bodies of both."""
    shards = Shards(context, "a", "b")
    away = shards.brokers["a"]
    away.stop()
    away.flags, away.environment = [*away.flags, *FLAGS], objects.environment
    away.start().ctl("topic", "create", "t", "--shards", "a")
    old = send(away, "old")
    away.stop()
    lose_offset_data(context, shards)
    shards.offset.start()
    until(lambda: shards.registry.run_ctl("topic", "create", "t").returncode == 0, MOVE_SECONDS, "it is created again")
    away.start()
    await_holders(shards, ["b"], ["a"])
    last = max(old).encode()
    until(lambda: any(last in piece for piece in list(objects.objects.values())), MOVE_SECONDS, "the upload")
    return shards, old | send(shards, "new")


def check_opens(source, context):
    new, context.bin = context.bin, pathlib.Path(released_folder("3762089"))
    with Bucket() as objects:
        bucket = {"environment": objects.environment}
        shards, bodies = with_two_ids(context, objects)
        servers = processes_of(shards)
        back_up(context, servers, **bucket)
        for server in servers.values():
            server.stop()

        context.bin = new
        if source == "backups":
            for server in servers.values():
                restore(context, server, "--replace", **bucket)
        elif source == "bucket":
            shutil.rmtree(servers["a"].data)
            context.fulmar("restore", "--from", "s3://backups/live/a", "--data", servers["a"].data, **bucket)
        for server in servers.values():
            server.start()
        restart_registry(shards)

        expect(shards, bodies, group="before")
        check("two ids" in shards.ctl("cluster", "finalize", status=REFUSED), "finalising names what must end first")
        drain(shards)
        await_well(shards)
        shards.ctl("cluster", "finalize")
        expect(shards, {body for body in bodies if body.startswith("new")}, group="after")


@case("released twins: a topic with two ids has all its messages, from the data of 3762089", older=True)
def _(context):
    check_opens("data", context)


@case("released twins: a topic with two ids has all its messages, from the backups of 3762089", older=True)
def _(context):
    check_opens("backups", context)


@case("released twins: a topic with two ids has all its messages, from the bucket of 3762089", older=True)
def _(context):
    check_opens("bucket", context)
