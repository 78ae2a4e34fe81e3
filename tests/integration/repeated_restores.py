"""Restores and recoveries of clusters whose machines were replaced, in any order of starts, and by root."""

import os
import shutil
import time

from changing_members import LOGS, SECONDS, Machine, Machines, Peer
from harness import NO_SECOND_PORT, Skip, case, check, same, until
from whole_restores import back_up, restore, send

ROUNDS = int(os.environ.get("FULMAR_RESTORES", "4"))
NOBODY = 65534


def replace(cluster, old):
    """The lists of the others stay as they are."""
    old.kill()
    number = max(one.number for one in cluster.all) + 1
    cluster.all.remove(old)
    new = cluster.start_successor(old, number)
    cluster.all.append(new)
    cluster.registry.ctl("--timeout", "50s", "node", "replace", old.host, new.host)
    for machine in cluster.all:
        stored = next(machine.servers["broker"].data.glob("broker/**/members")).read_text()
        check(f'forgotten_registries: "{old.host}:' in stored, f"{machine.host} would miss it after a crash: {stored}")
    cluster.await_well()


def stores_of(machine):
    return list(dict.fromkeys(machine.servers[role] for role in LOGS))


def back_up_at(cluster, machine, folder):
    back_up(cluster.context, {one.role: one for one in stores_of(machine)}, folder=folder)


def stop(cluster, without_disks=()):
    for machine in cluster.all:
        machine.kill()
    for server in (one for machine in without_disks for one in stores_of(machine)):
        shutil.rmtree(server.data)


def start_in_any_order(cluster):
    servers = list(dict.fromkeys(one for machine in cluster.all for one in machine.servers.values()))
    for server in cluster.context.random.sample(servers, len(servers)):
        server.launch()
        time.sleep(cluster.context.random.choice([0, 0, 0.3, 1.5]))
    cluster.await_well()


def await_delivery(cluster, *bodies):
    missing = set(bodies)

    def have_come():
        got = cluster.registry.json("receive", "t", "--group", "g", "--max", len(missing), "--ack", "--wait", "5s")
        missing.difference_update(one["body"] for one in got)
        return not missing

    until(have_come, SECONDS, f"{bodies} are delivered")


def check_restore_after_replacement(context, form):
    cluster = Machines(context, form=form)
    replace(cluster, cluster.all[0])
    sent = send(cluster.registry, "a", "b")
    back_up_at(cluster, cluster.all[-1], "all")
    stop(cluster, without_disks=cluster.all)

    for server in (one for machine in cluster.all for one in stores_of(machine)):
        said = restore(context, server)
        check("Replica 2 gets the data" in said or "This is replica 2," in said, said)
        if set(form.JOINS) & set(server.flags):
            again = context.run_fulmar("restore", *server.command()[1:], "--from", "all", "--replace")
            check("with replica.joins" in again.stderr, "the warning")
            server.flags = [flag for flag in server.flags if flag not in form.JOINS]

    start_in_any_order(cluster)
    await_delivery(cluster, *sent)


@case("repeated restores: peers use the members that the backup names, and miss no replaced machine", gate=True)
def _(context):
    check_restore_after_replacement(context, Peer)


@case("repeated restores: so do separate services")
def _(context):
    check_restore_after_replacement(context, Machine)


@case("repeated restores: a backup from before a replacement is refused until a present replica is named")
def _(context):
    cluster = Machines(context, form=Peer)
    sent = send(cluster.registry, "a")
    back_up_at(cluster, cluster.all[1], "all")
    replace(cluster, cluster.all[0])
    stop(cluster)
    servers = [machine.server for machine in cluster.all]

    for server in servers:
        check("--replica 2" in restore(context, server, "--replace", status=1), "the advice")
        same(list(server.data.glob("replaced-*")), [], "what it has moved")
    for server in servers:
        restore(context, server, "--replace", "--replica", 2)

    for server in servers[1:]:
        server.launch()
    codes = lambda: {one["code"] for one in cluster.status()["troubles"] if isinstance(one, dict)}
    until(lambda: "log_without_data" in codes(), SECONDS, "the status says that the data is missing")
    servers[0].launch()
    cluster.await_well()
    await_delivery(cluster, *sent)


@case("repeated restores: a lost disk after a replacement does not bring the old machine back into the status")
def _(context):
    cluster = Machines(context, form=Peer)
    replace(cluster, cluster.all[0])
    emptied = cluster.all[0].server

    emptied.close()
    shutil.rmtree(emptied.data)
    emptied.launch()

    cluster.await_well(emptied)
    cluster.await_well()


def restore_all(cluster, folder):
    random = cluster.context.random
    back_up_at(cluster, random.choice(cluster.all), folder)
    stop(cluster, random.sample(cluster.all, random.randrange(4)))
    for machine in cluster.all:
        restore(cluster.context, machine.server, "--replace", "--apply-retention", source=folder)


def recover_leader(cluster, _):
    """Only the leader is sure to have the last message."""
    survivor = cluster.context.random.choice(cluster.all)
    cluster.lead_with(survivor)
    stop(cluster, [one for one in cluster.all if one is not survivor])
    for machine in cluster.all:
        cluster.context.fulmar("recover", *machine.server.command()[1:], "--survivors", survivor.number)


@case("repeated restores: one after the other, with recoveries and replaced machines between them, each serves")
def _(context):
    cluster = Machines(context, form=Peer)
    for number in range(ROUNDS):
        if number % 10 == 1:
            replace(cluster, context.random.choice(cluster.all))
        (sent,) = send(cluster.registry, f"before {number}")

        context.random.choice([restore_all, recover_leader])(cluster, f"backup-{number}")
        start_in_any_order(cluster)

        await_delivery(cluster, sent)
        for old in (one for machine in cluster.all for one in machine.server.data.glob("replaced-*")):
            shutil.rmtree(old)
        shutil.rmtree(context.dir / f"backup-{number}", ignore_errors=True)


@case("repeated restores: a replica that was once started empty needs no --replace in a recovery")
def _(context):
    cluster = Machines(context, form=Peer)
    cluster.lead_with(cluster.all[0])
    stop(cluster, cluster.all[1:])
    cluster.all[1].server.launch()
    until(lambda: "listening" in cluster.all[1].server.text(), SECONDS, "it runs")
    stop(cluster)

    for machine in cluster.all:
        context.fulmar("recover", *machine.server.command()[1:], "--survivors", 1)

    start_in_any_order(cluster)


@case("repeated restores: what root restores or rebuilds belongs to the owner of the data folder", gate=True)
def _(context):
    if os.geteuid() != 0:
        raise Skip("only root can run a server as another user")
    server = context.server()
    sent = send(server, "a")
    back_up(context, {"only for root": server})
    server.stop()
    shutil.rmtree(server.data)
    server.data.mkdir(mode=0o750)
    os.chown(server.data, NOBODY, NOBODY)
    (context.dir / "all").chmod(0o700)
    context.dir.chmod(0o755)
    program = context.install(context.bin / "fulmar", "fulmar")

    restore(context, server)
    restore(context, server, "--replace")
    context.fulmar("index", "rebuild", *server.command()[2:])

    same([path for path in server.data.rglob("*") if path.owner() == "root"], [], "files of root")
    server.spawn([program, *server.command()[1:]], NO_SECOND_PORT, user=NOBODY, group=NOBODY, cwd=context.dir)
    until(server._serving, SECONDS, "it serves as that user")
    same([one["body"] for one in server.receive("t", "g", 1, wait="1s")], sent, "messages")
