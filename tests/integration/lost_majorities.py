"""`fulmar recover ROLE --survivors`: stop, one command, and start, on each machine."""

import shutil

from changing_members import LOGS, SECONDS, Machines, Peer
from harness import case, check, same, until
from whole_restores import bodies_for, send


def recover(context, server, survivors, *flags, **options):
    return context.fulmar("recover", *server.command()[1:], "--survivors", survivors, *flags, **options)


def start_all(cluster):
    for machine in cluster.all:
        for server in set(machine.servers.values()):
            server.launch()

    def all_vote(log):
        roles = [role for role, _ in cluster.members(log).values()]
        return sorted(roles) == ["follower"] * (len(cluster.all) - 1) + ["leader"]

    cluster.await_well()
    until(lambda: all(map(all_vote, LOGS.values())), SECONDS, "all replicas vote again")


@case("lost majority: one of three peers is left, and the same command prepares each machine")
def _(context):
    cluster = Machines(context, form=Peer)
    empty, outdated, survivor = (machine.server for machine in cluster.all)
    cluster.lead_with(cluster.all[2])
    sent = send(cluster.registry, "a", "b")
    check("stop it first" in recover(context, survivor, 3, status=1), "a server that runs")
    for machine in cluster.all:
        machine.kill()
    shutil.rmtree(empty.data)
    check("just start them" in recover(context, survivor, "2,3", status=1), "a majority")
    check("not among the voters" in recover(context, survivor, "3,7", status=1), "a wrong id")
    check("no log" in recover(context, empty, 1, status=1), "a survivor without data")
    check("--replace" in recover(context, outdated, 3, status=1), "a survivor that was left out")

    for server in (empty, outdated, survivor) * 2:
        recover(context, server, 3, "--replace")

    start_all(cluster)
    same(bodies_for(cluster.registry, "g", 2), sent, "messages")
    (aside,) = outdated.data.glob("replaced-*")
    context.fulmar("backup", "verify", "--from", aside)


@case("lost majority: two of five are left, and go on with the better log, although one has missed changes of members")
def _(context):
    cluster = Machines(context, form=Peer, numbers=(1, 2, 3, 4, 5))
    behind, *lost, ahead = cluster.all
    cluster.lead_with(ahead)
    sent = send(cluster.registry, "both have it")
    behind.kill()
    for number in (2, 3):
        cluster.registry.ctl("shard", "add", "shard-0", number, "--learner")
        cluster.registry.ctl("shard", "promote", "shard-0", number)
    sent += send(cluster.registry, "only one has it")
    for machine in cluster.all:
        machine.kill()
    for machine in lost:
        shutil.rmtree(machine.server.data)

    for machine in cluster.all:
        recover(context, machine.server, "5,1")

    for machine in (behind, ahead):
        machine.server.launch()
    cluster.lead_with(behind)
    same(sorted(cluster.members("shard-0")), [1, 5], "the members that the one behind knows")
    for machine in (behind, ahead):
        machine.kill()
    start_all(cluster)
    same(bodies_for(cluster.registry, "g", 2), sent, "messages")


@case("lost majority: separate services recover with the command of their role")
def _(context):
    cluster = Machines(context)
    *lost, left = cluster.all
    cluster.lead_with(left)
    sent = send(cluster.registry, "a", "b")
    left.kill()
    check("answers" in recover(context, left.servers["broker"], 3, status=1), "the others still run")
    for machine in lost:
        machine.kill()
        for role in LOGS:
            shutil.rmtree(machine.servers[role].data)

    for machine in cluster.all:
        for role in LOGS:
            recover(context, machine.servers[role], 3)

    start_all(cluster)
    same(bodies_for(cluster.registry, "g", 2), sent, "messages")
