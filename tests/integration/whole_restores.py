"""`fulmar restore ROLE`: the same command on each machine restores a cluster from the folder of all logs."""

import json
import shutil
import time

from changing_members import LOGS, SECONDS, Machines, Peer
from harness import case, check, same, until
from released_peers import history_in
from s3_imitations import Bucket
from shards import Shards


def send(server, *bodies):
    for body in bodies:
        server.ctl("send", "t", body)
    return list(bodies)


def bodies_for(server, group, count):
    bodies = sorted(one["body"] for one in server.receive("t", group, count, wait="30s"))
    same(server.json("receive", "t", "--group", group, "--wait", "1s"), [], "further messages")
    return bodies


def restore(context, server, *flags, source="all", **options):
    """With the server's own command line. Returns what `Context.fulmar` does."""
    return context.fulmar("restore", *server.command()[1:], "--from", source, *flags, **options)


def back_up(context, servers, *flags, folder="all", **options):
    for name, server in servers.items():
        context.fulmar("backup", "--data", server.data, "--to", f"{folder}/{name}", *flags, **options)


def time_of_last(context, target):
    return json.loads(context.fulmar("backup", "list", "--from", target, "--output", "json"))[-1]["time"]


def processes_of(shards):
    return {"offset": shards.offset, **shards.brokers}


def start_again(shards):
    shards.offset.listen = shards.offset.endpoint
    for server in processes_of(shards).values():
        server.start()
    until(lambda: shards.registry.run_ctl("cluster", "status").returncode == 0, SECONDS, "everything serves")


@case("whole restores: peers replace their data, and the empty ones wait for the one that has it", gate=True)
def _(context):
    cluster = Machines(context, form=Peer)
    first, *others = [machine.server for machine in cluster.all]
    send(cluster.registry, "consumed")
    cluster.registry.receive("t", "g", 1)
    waiting = send(cluster.registry, "a", "b")
    back_up(context, {"cluster": others[0]})
    send(cluster.registry, "later")
    check("stop it first" in restore(context, first, "--replace", status=1), "a server that runs")
    for machine in cluster.all:
        machine.kill()
    check("--replace" in restore(context, others[0], status=1), "the data stays without that option")

    for server in (first, *others):
        said = restore(context, server, "--replace")

    check("loses the messages that this shard got after" in said and "Replica 1 gets the data" in said, said)
    for server in others:
        server.launch()
    until(lambda: all("listening" in server.text() for server in others), SECONDS, "the empty ones run")
    time.sleep(3)  # They would have chosen a leader by now.
    first.launch()
    cluster.await_well()
    same(bodies_for(cluster.registry, "g", 2), waiting, "messages")
    (old,) = first.data.glob("replaced-*")
    copy = ("restore-topic", "t", "--from", old, "--endpoint", first.endpoint, "--to", "rescued")
    check("copied 4 messages" in context.fulmar(*copy), "the old data is still there")


@case("whole restores: separate services with three replicas come back on new machines, from any replica")
def _(context):
    lost = Machines(context)
    sent = send(lost.registry, "a", "b", "c")
    back_up(context, {log: lost.all[0].servers[role] for role, log in LOGS.items()})
    for machine in lost.all:
        machine.kill()
        for server in machine.servers.values():
            shutil.rmtree(server.data, ignore_errors=True)

    for machine in lost.all:
        for role in LOGS:
            restore(context, machine.servers[role], "--replica", 3)
    for machine in lost.all:
        for server in machine.servers.values():
            server.launch()

    lost.await_well()
    same(bodies_for(lost.registry, "g", 3), sent, "messages")
    check("expected one of 1, 2, 3" in restore(context, lost.all[0].servers["broker"], "--replica", 4, status=1), "id")


@case("whole restores: each log gets its newest whole generation before the time, and the plan says so", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    servers = processes_of(shards)
    shards.ctl("topic", "create", "t")
    sent = send(shards, "1", "2", "3", "4")
    back_up(context, servers)
    before_deletion = time_of_last(context, "all/b")
    time.sleep(1)  # The times have whole seconds.
    shards.ctl("topic", "delete", "t", "--force")
    back_up(context, servers)
    (context.dir / "all/b/generations/0000000002.json").write_text("damaged")
    (context.dir / "all/notes.txt").write_text("no target")
    for server in servers.values():
        server.stop()

    plan = restore(context, shards.offset, "--dry-run")
    for part in ("a: generation 2", "b: generation 1", "NOT USED", "repeats the messages", "Nothing was changed"):
        check(part in plan, plan)
    broker = shards.brokers["a"]
    check("only of 'a', 'b', 'offset'" in restore(context, broker, "--broker.shard=c", status=1), "another shard")
    check("early enough" in restore(context, broker, "--at", "2001-01-01T00:00:00Z", status=1), "an early time")
    check("no time" in restore(context, broker, "--at", "yesterday", status=2), "a wrong time")
    check("server's role" in context.fulmar("restore", "--from", "all", "--data", "r", status=1), "without a role")
    context.fulmar("restore", "--from", "all/a", "--data", "r", "--replcae", status=2)
    shutil.copytree(context.dir / "all/a", context.dir / "all/staging")
    check("both all/a and all/staging" in restore(context, broker, status=1), "two targets of one log")
    shutil.rmtree(context.dir / "all/staging")

    for server in servers.values():
        restore(context, server, "--at", before_deletion, "--replace")

    start_again(shards)
    same(bodies_for(shards, "g", 4), sent, "messages")


@case("whole restores: a further shard is found in a subfolder of a target, and another copy there is not", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    sent = send(shards.registry, *"12345678")
    first = {"offset": shards.offset, "a": shards.brokers["a"]}
    for server in first.values():
        context.fulmar("backup", "--data", server.data, "--to", "all")
    back_up(context, {"b": shards.brokers["b"], "copy-of-a": shards.brokers["a"]})

    for server in processes_of(shards).values():
        server.stop()
    for server in processes_of(shards).values():
        said = restore(context, server, "--replace")

    check("b: generation 1 of all/b" in said and "copy-of-a" not in said, said)
    start_again(shards)
    same(bodies_for(shards.registry, "g", len(sent)), sent, "the messages")


@case("whole restores: the folder of all logs can be in a bucket", gate=True)
def _(context):
    with Bucket() as objects:
        shards = Shards(context, "a")
        bucket = {"environment": objects.environment}
        sent = send(shards, "1", "2")
        back_up(context, processes_of(shards), folder="s3://backups/all", **bucket)

        for server in processes_of(shards).values():
            server.stop()
            restore(context, server, "--replace", source="s3://backups/all/", **bucket)

        start_again(shards)
        same(bodies_for(shards, "g", 2), sent, "messages")
        copy = ("restore-topic", "t", "--from", "s3://backups/all", "--endpoint", shards.registry.endpoint)
        check("copied 2 messages" in context.fulmar(*copy, "--to", "u", **bucket), "a topic")


def back_up_with_cluster(context, name, server):
    """A new log stores its cluster in its first seconds."""

    def has_cluster():
        back_up(context, {name: server})
        return all(one and int(one["cluster"], 16) for one in history_in(context.dir / "all" / name).values())

    until(has_cluster, SECONDS, f"the backup of {name} names its cluster")


@case(
    "whole restores: a shard of another cluster is refused, and one that is newer than the service's backup is not",
    gate=True,
)
def _(context):
    shards, others = Shards(context, "a"), Shards(context, "a", "c")
    for cluster in (shards, others):
        cluster.ctl("topic", "create", "t")
        send(cluster, "1")
    back_up_with_cluster(context, "offset", shards.offset)

    for name, stranger in others.brokers.items():
        back_up(context, {name: stranger})
        said = restore(context, shards.offset, "--dry-run", status=1)
        check(f"'{name}' in all/{name} may be of another cluster" in said, said)
        shutil.rmtree(context.dir / "all" / name)

    shards.brokers["b"] = shards.add("b")
    shards.ctl("topic", "create", "newer", "--shards", "b")
    shards.ctl("send", "newer", "only this shard has it")
    for name, broker in shards.brokers.items():
        back_up_with_cluster(context, name, broker)
    restore(context, shards.offset, "--dry-run")
