"""A backup job goes on unchanged after its own server was restored or recovered, and a copy does not get its target."""

import shutil

from backup_sources import restore_in_place
from backups import backed_up, filled, listed, restored
from changing_members import Machines, Peer
from harness import case, check, same
from lost_majorities import recover, start_all
from s3_imitations import Bucket
from tier import check_whole, fill
from whole_restores import bodies_for, restore, send


def back_up(context, server, *flags, target="backup", **options):
    return context.fulmar("backup", "--data", server.data, "--to", target, *flags, seconds=120, **options)


def check_is_refused_as_copy(context, server, **options):
    said = back_up(context, server, status=1, **options)
    check("If this is a copy" in said and "--take-over" in said, said)


def kill_all(cluster):
    for machine in cluster.all:
        machine.kill()


@case("nightly backups: they go on after --replace, and after a lost disk, in a folder and in a bucket", gate=True)
def _(context):
    with Bucket() as objects:
        for target, options in (("backup", {}), ("s3://backups/nightly", {"environment": objects.environment})):
            server, bodies = filled(context)
            back_up(context, server, target=target, **options)

            for flags in (["--replace"], []):
                server.stop()
                if not flags:
                    shutil.rmtree(server.data)
                context.fulmar("restore", "--from", target, "--data", server.data, *flags, **options)
                bodies += fill(server.start(), 1)
                back_up(context, server, target=target, **options)

            same(listed(context, target=target, **options), dict.fromkeys((1, 2, 3), "whole"), "generations")
            check_whole(restored(context, source=target, **options), bodies)


@case("nightly backups: neither a drill nor a copy of the restored folder gets the target", gate=True)
def _(context):
    server, bodies = backed_up(context)
    context.fulmar("restore", "--from", "backup", "--data", "drill")
    context.fulmar("backup", "--data", "drill", "--to", "backup")  # It has no entry of its own yet.
    drill = context.server(data=context.dir / "drill")
    check_is_refused_as_copy(context, drill)
    drill.stop()
    context.fulmar("restore", "--from", "backup", "--data", "drill", "--replace")
    check_is_refused_as_copy(context, drill.start())

    restore_in_place(context, server)
    server.start().stop()
    shutil.copytree(server.data, context.dir / "copy")
    check_is_refused_as_copy(context, context.server(data=context.dir / "copy"))

    bodies += fill(server.start(), 1)
    back_up(context, server)
    check_whole(restored(context), bodies)


@case("nightly backups: the target goes with a server that moves, and with one that takes it over")
def _(context):
    old, _ = backed_up(context)
    old.stop()
    moved = context.server(data=old.data.rename(context.dir / "moved"))
    back_up(context, moved)
    context.fulmar("restore", "--from", "backup", "--data", old.data)
    check_is_refused_as_copy(context, old.start())

    back_up(context, old, "--take-over", 2)

    restore_in_place(context, moved)
    check_is_refused_as_copy(context, moved.start())
    restore_in_place(context, old)
    back_up(context, old.start())


@case("nightly backups: newer generations than the restored one are given up only with consent")
def _(context):
    server, bodies = backed_up(context)
    fill(server, 1)
    back_up(context, server)
    restore_in_place(context, server, "--generation", 1)

    said = back_up(context, server.start(), status=1)

    check("entries that this log lacks" in said and "--take-over 2" in said, said)
    back_up(context, server, "--take-over", 2)
    check_whole(restored(context), bodies)


@case("nightly backups: the chart's job knows its server on a new volume, but not in another namespace or cluster")
def _(context):
    def job(cluster="one", name="production/fulmar"):
        return {"environment": {"FULMAR_KUBERNETES_CLUSTER": cluster, "FULMAR_KUBERNETES_SERVER": name}}

    for cluster, target in (("one", "backup"), ("", "of-unknown-cluster")):
        server, _ = filled(context)
        back_up(context, server, target=target, **job(cluster))
        server.stop()
    on_new_volume = restored(context)

    check_is_refused_as_copy(context, on_new_volume, **job(cluster="another"))
    check_is_refused_as_copy(context, on_new_volume, **job(name="drill/fulmar"))
    check_is_refused_as_copy(context, restored(context, source=target), target=target, **job(cluster=""))
    back_up(context, on_new_volume, **job())


@case("nightly backups: they go on after a restore of peers that have taken turns, also on one that was filled")
def _(context):
    cluster = Machines(context, form=Peer)
    servers = [machine.server for machine in cluster.all]
    sent = send(cluster.registry, "a")
    for server in servers[1:]:
        back_up(context, server)
    kill_all(cluster)
    for server in servers:
        restore(context, server, "--replace", source="backup")
    start_all(cluster)
    sent += send(cluster.registry, "b")

    for server in (servers[1], servers[0]):
        back_up(context, server)

    kill_all(cluster)
    same(bodies_for(restored(context), "g", 2), sent, "messages")


@case("nightly backups: they go on after a recovery, also on a survivor that made none, but not on its recovered copy")
def _(context):
    cluster = Machines(context, form=Peer)
    *lost, survivor = (machine.server for machine in cluster.all)
    cluster.lead_with(cluster.all[2])
    sent = send(cluster.registry, "a")
    back_up(context, lost[0])
    kill_all(cluster)
    for server in lost:
        shutil.rmtree(server.data)

    home, survivor.data = survivor.data, shutil.copytree(survivor.data, context.dir / "copy")
    recover(context, survivor, 3)
    check_is_refused_as_copy(context, survivor.start())
    survivor.stop()
    survivor.data = home

    for server in (*lost, survivor):
        recover(context, server, 3)
    start_all(cluster)
    sent += send(cluster.registry, "b")
    for server in (survivor, lost[0]):
        back_up(context, server)

    kill_all(cluster)
    same(bodies_for(restored(context), "g", 2), sent, "messages")
