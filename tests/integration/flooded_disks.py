"""Giving up the topic that has filled a disk makes room, whatever else is in the log."""

import functools

from changing_members import SECONDS, Machines, Peer
from classic_client import Client
from classic_port import SUCCESS
from harness import case, check, until
from small_disks import on_own_disk

DISK_MIB, BODY = 96, 64 << 10
FLAGS = [
    "--broker.log.segment_bytes=4MiB",
    "--offset.log.segment_bytes=1MiB",
    "--broker.retention.check_interval=500ms",
    "--broker.disk.warn_bytes=0",
]


def check_flood_gives_way(server, neighbour_mib, *give_up):
    for topic in ("neighbour", "flood"):
        server.ctl("topic", "create", topic, "--queues", 1)
    client, kept = Client(server), [server.context.random.randbytes(BODY) for _ in range(16 * neighbour_mib)]
    client.store("neighbour", kept)

    def is_full():
        while client.try_send("flood", bytes(BODY))[0] == SUCCESS:
            pass
        return {"leader_full", "majority_full"} & {one["code"] for one in server.cluster()["troubles"]}

    until(is_full, SECONDS, "the status says that the disk is full")

    server.ctl("topic", *give_up)

    until(lambda: server.run_ctl("cluster", "status").returncode == 0, SECONDS, "everything serves")
    Client(server).store("t", [bytes(BODY)] * 16 * 8)
    check([body for _, body in Client(server).read("neighbour")] == kept, "the neighbour's messages have changed")


def check_on_one_server(context, neighbour_mib, *give_up, flags=()):
    server = on_own_disk(DISK_MIB, context, *FLAGS, *flags).start()
    server.ctl("topic", "create", "t")
    check_flood_gives_way(server, neighbour_mib, *give_up)


SHORTEN = ("update", "flood", "--retention-bytes", "1MiB")


@case("flooded disks: a limit frees the disk although the oldest segment is another topic's", gate=True)
def _(context):
    check_on_one_server(context, 3, *SHORTEN)


@case("flooded disks: so does a purge, behind a neighbour that has more than the flood")
def _(context):
    check_on_one_server(context, 48, "delete", "flood", "--purge")


@case("flooded disks: the same when a watermark has stopped the sends")
def _(context):
    check_on_one_server(context, 20, *SHORTEN, flags=["--broker.disk.refuse_bytes=24MiB"])


@case("flooded disks: all of three peers get their room back")
def _(context):
    new_server = functools.partial(on_own_disk, DISK_MIB)
    cluster = Machines(context, *FLAGS, form=lambda number: Peer(number, new_server))
    check_flood_gives_way(cluster.registry, 40, *SHORTEN)


@case("flooded disks: so does a follower whose segments end elsewhere than the leader's", gate=True)
def _(context):
    # With equal settings, the ends drift apart when a follower writes several entries at once. The sizes make it sure.
    def peer(number):
        size = f"--broker.log.segment_bytes={4096 if number == 1 else 4224}KiB"
        return Peer(number, lambda context, *flags, **options: on_own_disk(DISK_MIB, context, *flags, size, **options))

    cluster = Machines(context, *FLAGS, form=peer)
    cluster.lead_with(cluster.all[1])
    check_flood_gives_way(cluster.registry, 40, *SHORTEN)
