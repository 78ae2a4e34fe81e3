"""`fulmar restore --fence`: a cluster that replaces a lost one stops its servers, and nobody else does."""

import json
import re
import select
import shutil
import socket

import grpc_calls
from changing_members import SECONDS, Machine, Machines, Peer, with_tls, with_users
from harness import SMALL_SEGMENTS, Server, case, check, free_address, port_of, same, until
from peers import bodies_of
from procedures import lines_to_type, quoted_in, steps_below
from remote_machines import run
from secure_folders import THREE
from secure_machines import three_peers
from whole_restores import restore

SOME_ROUNDS = 4  # seconds, in each of which a new server calls the old ones


def restored(*options):
    """Makes servers whose folders come from the backups in `all`."""

    def new_server(context, *flags, **arguments):
        server = Server(context, *flags, **arguments)
        server.may_fail = True
        if server.role != "registry":
            restore(context, server, *options)
        return server

    return new_server


def restored_peer(context, *flags, options=("--fence",)):
    """A new cluster of one peer, which is quick to start."""
    peer = Peer(1, restored(*options))
    return peer.launch(context, [peer], *flags).server


def peers_with_a_backup(context, *flags):
    cluster = Machines(context, *flags, form=Peer)
    cluster.registry.ctl("send", "t", "kept")
    context.fulmar("backup", "--data", cluster.all[0].server.data, "--to", "all")
    return cluster


def serving(server):
    until(server._serving, SECONDS, f"it serves; {server.log}")
    return server


def await_event(server, name, address, why=""):
    def has_it():
        events = [one for one in server.events() if one["event"] == name and one["address"] == address]
        return any(why in one.get("why", "") for one in events)

    until(has_it, SECONDS, f"{name} for {address}; {server.log}")


def check_is_fenced(server):
    """It ends, and does not start again. Returns the files that it says to delete."""
    for _ in range(2):
        same(server.wait_end(SECONDS), 1, f"the exit status; {server.log}")
        said = server.text()
        check("this server was fenced" in said.splitlines()[-1], said[-1000:])
        server.launch()
    server.wait_end()
    check('"listening"' not in said, "it has listened after its restart")
    return re.search(r"and then delete (.*)", said.splitlines()[-1])[1].split(" and ")


def check_still_serves(cluster):
    same([machine.server.is_alive() for machine in cluster.all], [True] * len(cluster.all), "servers that run")
    cluster.registry.ctl("send", "t", "more")


@case("fence: a lost region with users and TLS is replaced by the manual's commands, and stops when it returns")
def _(context):
    site, new = three_peers(context), ("10.0.0.8", "10.0.0.9", "10.0.0.10")
    site.type("fulmar backup --data 10.0.0.5-data/fulmar --to backup")
    run("chmod", "-R", "a+rX", context.dir / "backup")
    site.type("fulmarctl send hello 'after the backup'")
    for host in THREE:
        site.machines[host].drop("10.0.0.1", *new)
    steps = {
        number: re.sub(r"10\.1\.0\.(\d)", lambda found: new[int(found[1]) - 5], text).replace(" /backup", " backup")
        for number, text in steps_below("restore.md", "A lost region").items()
    }

    site.type(*lines_to_type(steps[1]), *lines_to_type(steps[2]))
    for host in new:
        command = site.launch(host, *lines_to_type(steps[3]))
        same(command.wait_end(SECONDS), 0, command.text())
        check(all(text in command.text() for text in quoted_in(steps[3])), command.text())
    *start, status = lines_to_type(steps[4])
    site.type(*start)
    until(lambda: all(text in site.attempt(status).stdout for text in quoted_in(steps[4])), SECONDS, "it serves")
    site.check_has_message(new[1])
    check(all(site.servers[host].is_alive() for host in THREE), "the old servers run while they are cut off")

    for host in THREE:
        site.machines[host].connect()

    for host in THREE:
        check_is_fenced(site.servers[host])
    site.await_members(*new)
    login = "--tls --ca rescue/ca.crt --access-key admin --secret-file rescue/admin.secret"
    site.type(f"fulmar restore-topic hello --to saved --from 10.0.0.6-data/fulmar --endpoint {new[0]}:8081 {login}")
    check("after the backup" in site.type("fulmarctl receive saved --group g --max 2 --wait 30s"), "the saved message")


@case("fence: open peers stop, also one that joined after the backup, and serve again when the operator undoes it")
def _(context):
    old = peers_with_a_backup(context, "--server.shutdown_delay=10m")
    gone = old.all.pop(0)
    gone.kill()
    joined = old.start_successor(gone, 4)
    old.registry.ctl("node", "replace", gone.host, joined.host)
    old.all.append(joined)
    old.await_well()
    old.registry.ctl("send", "t", "later")

    new = restored_peer(context)

    marks = [mark for machine in old.all for mark in check_is_fenced(machine.server)]
    await_event(new, "old_server_fenced", joined.address)
    same(bodies_of(serving(new).receive("t", "g", 1)), ["kept"], "the new cluster's messages")
    new.stop()
    for mark in marks:
        (context.dir / mark).unlink()
    for machine in old.all:
        machine.server.launch()
    old.await_well()
    same(sorted(bodies_of(old.registry.receive("t", "g", 2))), ["kept", "later"], "the old cluster's messages")


@case("fence: separate services stop, and their registries are no longer ready")
def _(context):
    old = Machines(context, numbers=(1,))
    servers = old.all[0].servers
    for role in ("broker", "offset"):
        context.fulmar("backup", "--data", servers[role].data, "--to", f"all/{role}")

    new = Machine(1, restored("--fence"))
    new.launch(context, [new])

    for role in ("broker", "offset"):
        check_is_fenced(servers[role])
    registry = serving(servers["registry"])
    until(lambda: registry.http("/readyz")[0] == 503, SECONDS, "the old registry is not ready")


@case("fence: a drill and a copy of the new cluster's folder contact nobody, and deleting the note ends the calls")
def _(context):
    old = peers_with_a_backup(context)
    for machine in old.all:
        machine.kill()
    places = [(machine.host, port_of(machine.address)) for machine in old.all]
    listeners = [context.stack.enter_context(socket.create_server(place)) for place in places]

    def is_called():
        while waiting := select.select(listeners, [], [], 0)[0]:
            waiting[0].accept()[0].close()
        return bool(select.select(listeners, [], [], SOME_ROUNDS)[0])

    serving(restored_peer(context, options=()))
    same(select.select(listeners, [], [], SOME_ROUNDS)[0], [], "calls of a drill")
    new = serving(restored_peer(context))
    until(is_called, SECONDS, "the new cluster calls")
    new.stop()
    shutil.copytree(new.data, context.dir / "copy")
    is_called()
    copy = Peer(1)
    serving(copy.launch(context, [copy], data=context.dir / "copy").server)
    same(select.select(listeners, [], [], SOME_ROUNDS)[0], [], "calls of a copy")
    new.start()
    until(is_called, SECONDS, "the new cluster calls after its restart")
    for note in new.data.glob("*/fence.json"):
        note.unlink()
    until(lambda: not is_called(), SECONDS, "the calls end")


@case("fence: whoever has the backup, but not the servers' secret, stops nobody")
def _(context):
    old = peers_with_a_backup(context, with_users(context))

    strangers = [restored_peer(context), restored_peer(context, with_users(context, "other"))]

    for stranger in strangers:
        for machine in old.all:
            await_event(stranger, "old_server_not_fenced", machine.address)
    check_still_serves(old)
    restored_peer(context, with_users(context))
    for machine in old.all:
        check_is_fenced(machine.server)


@case("fence: without users, whoever lacks a certificate of the authority stops nobody")
def _(context):
    tls, old = [*with_tls(context), "--server.tls.mode=only"], Peer(1)
    serving(old.launch(context, [old], *tls).server)
    context.fulmar("backup", "--data", old.server.data, "--to", "all")

    stranger = restored_peer(context)
    await_event(stranger, "old_server_not_reached", old.address)
    history = int(json.loads((stranger.data / "broker/fence.json").read_text())["history"], 16)
    without_certificate = ("-cacert", context.dir / "tls.crt")
    call = grpc_calls.start(old.server, "fulmar.members.v1.FenceService/Fence", {}, transport=without_certificate)
    _, said = call.communicate(json.dumps({"histories": [str(history)]}))

    check("Unauthenticated" in said and old.server.is_alive(), said)
    restored_peer(context, *tls)
    check_is_fenced(old.server)


@case("fence: a single server needs its address named, and no server with another history stops", gate=True)
def _(context):
    old = context.server(endpoint=free_address())
    old.may_fail = True
    context.fulmar("backup", "--data", old.data, "--to", "all")
    others = [context.server(), restored()(context, *SMALL_SEGMENTS).start()]
    new = Server(context, *SMALL_SEGMENTS, endpoint=free_address())
    check("--old-servers" in restore(context, new, "--fence", status=1), "a backup without addresses")
    check("HOST:PORT" in restore(context, new, "--fence", "--old-servers=127.0.0.1", status=1), "a host without a port")
    named = [old.endpoint, new.listen, *(one.endpoint for one in others)]

    restore(context, new, "--fence", "--old-servers", ",".join(named))
    new.start()

    check_is_fenced(old)
    for server in (new, *others):
        await_event(new, "old_server_not_reached", server.endpoint, why="does not have the history")
        server.ctl("send", "t", "more")
    restore(context, old, "--replace")
    old.start()
