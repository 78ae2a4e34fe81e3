"""Clusters of standalone servers, which have one list of peers."""

import json
import pathlib
import re
import select
import signal
import subprocess

import classic_consumer as classic
from changing_members import (
    LOGS,
    NOT_FOUND,
    SECONDS,
    USAGE,
    Machines,
    Peer,
    Traffic,
    check_all_are_replaced,
    with_tls,
    with_users,
)
from classic_client import Client
from classic_consumer import Consumer
from classic_groups import CONNECTIONS
from harness import NO_SECOND_PORT, Server, case, check, free_address, port_of, same, until
from promise_table.stream_wire import Stream
from released_programs import last_release
from small_disks import need_mounts
from streams import batch


def await_voters(cluster, numbers):
    def voters(log):
        done = cluster.registry.run_ctl("shard", "list", log)
        members = cluster.members(log) if done.returncode == 0 else {}
        return sorted(number for number, (role, _) in members.items() if role != "learner")

    until(lambda: all(voters(log) == numbers for log in LOGS.values()), SECONDS, f"the replicas {numbers} vote")


def bodies_of(messages):
    return sorted(one["body"] for one in messages)


@case("peers: three servers with one list are a cluster, which goes on when any of them is killed", gate=True)
def _(context):
    cluster = Machines(context, form=Peer)
    with Traffic(cluster.registry) as traffic:
        for killed, other in zip(cluster.all, [*cluster.all[1:], cluster.all[0]], strict=True):
            traffic.use(other.server)
            cluster.lead_with(killed, other.server)

            killed.server.stop(signal.SIGKILL)

            traffic.await_more()
            killed.server.launch()
            cluster.await_well(other.server)


@case("peers: a classic Go consumer that moves from one to another stays one member, and is not sent back", gate=True)
def _(context):
    cluster = Machines(context, form=Peer)
    cluster.registry.ctl("group", "create", "g")

    def connect(peer):
        return Consumer(cluster.all[peer].server, "g", ["t"], start=classic.FIRST, language="GO")

    def clients():
        return cluster.registry.json("group", "describe", "g")["clients"]

    def offsets(pulled):
        return [message.offset for message in pulled.messages]

    for peer in range(3):
        connect(peer).queues("t")  # The answer comes once that server is ready.
    Client(cluster.registry).store("t", [b"%d" % number for number in range(10)])
    first, second = connect(0).heartbeat(), connect(1)
    until(lambda: first.take("t") == 0, SECONDS, "it gets the queue")
    same(offsets(first.pull("t", 0, most=2)), [0, 1], "at the first address")

    second.start_pull("t", 2, most=2)
    check(not select.select([second.socket], [], [], 0.2)[0], "the pull does not wait for the heartbeat")
    second.start_heartbeat()
    same(offsets(second.pulled(2, requests_since=1)), [2, 3], "at the second address")

    same(offsets(first.heartbeat().pull("t", 4, most=2)), [4, 5], "at the first address again")
    same(clients(), ["c1"], "the members")
    same(first.ask(CONNECTIONS, consumerGroup="g")[0], 0, "mqadmin's request")
    same(len(json.loads(first.body)["connectionSet"]), 1, "the consumers that mqadmin lists")
    late = connect(2).pull("t", 6)
    same((late.code, late.next), (classic.NOTHING_NEW, 6), "a pull whose heartbeat is late")

    twin = connect(1).heartbeat()
    second.heartbeat()
    same(clients(), ["c1", "c1 (duplicate id)"], "with a second connection to one address")
    for connection in (twin, first):
        connection.socket.close()
    until(lambda: clients() == ["c1"], SECONDS, "one connection is enough")
    second.socket.close()
    until(lambda: connect(2).ask(CONNECTIONS, consumerGroup="g")[0] != 0, SECONDS, "it leaves with its last connection")


@case("peers: a leader that is told to stop hands over first, and no send fails")
def _(context):
    cluster = Machines(context, form=Peer)
    leader = cluster.all[0]
    cluster.lead_with(leader)
    with Traffic(cluster.registry) as traffic:
        traffic.await_more()
        cluster.registry.ctl("node", "check", leader.address)

        cluster.registry.ctl("node", "drain", leader.address)

        same(leader.server.wait_end(), 0, "its exit code")
        traffic.await_more()
    check(cluster.registry.run_ctl("node", "check", cluster.all[1].address).returncode != 0, "the others are needed")


@case("peers: a server reaches its own shard without any connection, and counts each call once")
def _(context):
    tls = [*with_tls(context), "--server.tls.mode=only"]
    peer = Peer(1)
    server = peer.launch(context, [peer], with_users(context), *tls).server
    until(server._serving, SECONDS, "it serves")
    secure = ("--tls", "--ca", context.dir / "tls.crt")
    server.ctl(*secure, "topic", "create", "t")

    def local_sockets():
        files = pathlib.Path(f"/proc/{server.process.pid}/fd").iterdir()
        own = {found[1] for file in files if (found := re.fullmatch(r"socket:\[(\d+)\]", str(file.resolve().name)))}
        return sum(line.split()[6] in own for line in pathlib.Path("/proc/net/unix").read_text().splitlines())

    before = local_sockets()
    server.ctl(*secure, "send", "t", "hello")

    same(local_sockets(), before, "local sockets")
    same(server.metric('fulmar_rpc_requests_total{code="OK",rpc="SendMessage"}'), 1, "counted sends")
    check("hello" in server.ctl(*secure, "receive", "t", "--group", "g", "--ack"), "the message")


@case("peers: an operator's disconnect ends a producer's stream at the leader and at a follower")
def _(context):
    cluster = Machines(context, form=Peer)
    cluster.lead_with(cluster.all[0])
    for peer in cluster.all[:2]:
        stream = Stream(peer.server.endpoint, "Publish")
        stream.send(batch([b"first"]))
        check(stream.receive() is not None, stream.end)
        (client,) = peer.server.json("client", "list")

        peer.server.ctl("client", "disconnect", client["id"])

        check(stream.receive() is None and "disconnected" in str(stream.end), stream.end)


def check_standalone_grows(context, programs):
    """`programs`: the folder of those that write the data."""
    first = Peer(1)
    present, context.bin = context.bin, programs
    alone = context.server(endpoint=first.address)
    alone.ctl("topic", "create", "old", "--queues", 1)
    alone.ctl("send", "old", "consumed")
    alone.receive("old", "billing", 1)
    alone.ctl("send", "old", "waiting")
    alone.stop()
    context.bin = present

    cluster = Machines(context, form=Peer, first=first, data=alone.data)

    await_voters(cluster, [1, 2, 3])
    cluster.await_well()
    first.kill()
    until(lambda: cluster.registry.run_ctl("send", "old", "new").returncode == 0, SECONDS, "the others go on")
    same(sorted(set(bodies_of(cluster.registry.receive("old", "billing", 2)))), ["new", "waiting"], "the group goes on")
    check("consumed" in bodies_of(cluster.registry.receive("old", "another", 3)), "the oldest message is there")


@case("peers: a standalone server grows into a cluster with its messages and its groups' progress", gate=True)
def _(context):
    check_standalone_grows(context, context.bin)


@case("peers: a server that has run alone says that the others have not joined")
def _(context):
    first = Peer(1)
    alone = context.server(endpoint=first.address)
    alone.stop()

    server = first.launch(context, [first, Peer(2), Peer(3)], data=alone.data).server

    until(server._serving, SECONDS, "it serves")
    until(lambda: server.run_ctl("send", "t", "hello").returncode == 0, SECONDS, "it takes messages")
    missing = [one["arguments"] for one in server.cluster()["troubles"] if one["code"] == "replica_not_back"]
    same(sorted(one["replica"] for one in missing if one["log"] == "shard-0"), ["2", "3"], "who is missed")


@case("peers: a server with data of its own changes nothing in a cluster that its list names by mistake")
def _(context):
    cluster = Machines(context, form=Peer, numbers=(4, 5, 6))
    stranger = Peer(1)
    alone = context.server(endpoint=stranger.address)
    alone.ctl("topic", "create", "t", "--type", "fifo", "--queues", 1)
    alone.ctl("topic", "create", "theirs")
    alone.stop()

    server = stranger.launch(context, [stranger, *cluster.all[1:]], data=alone.data).server

    def is_told():
        return "belongs to another cluster" in server.run_ctl("cluster", "status").stdout

    until(is_told, SECONDS, "its status names the strangers")
    same([(one["name"], one["queues"]) for one in cluster.registry.json("topic", "list")], [("t", 2)], "our topics")
    cluster.await_well()


@case("peers: an empty server with the id of a running member is refused")
def _(context):
    cluster = Machines(context, form=Peer)
    twin = Peer(7)
    twin.number = 2

    server = twin.launch(context, [cluster.all[0], twin, cluster.all[2]]).server

    check(server.wait_end(SECONDS) != 0, "it ends with an error")
    check(f"is running at {cluster.all[1].address}" in server.text(), server.text()[-500:])
    cluster.await_well()
    same(cluster.all[1].server.process.poll(), None, "the owner's exit code")


@case("peers: so does one of version 0.4.0", older=True)
def _(context):
    check_standalone_grows(context, last_release())


@case("peers: a standalone server's data is refused under another id than 1, and stays whole")
def _(context):
    alone = context.server()
    alone.ctl("send", "t", "kept")
    alone.stop()
    own, others = free_address(), [free_address(), free_address()]
    start = ("standalone", "--listen", own, "--metrics", "", "--data", alone.data)

    said = context.fulmar(*start, "--peers", f"1@{others[0]},2@{own},3@{others[1]}", status=1)

    check("belongs to node 1" in said and "may be another server's folder" in said, said)
    same(bodies_of(alone.start().receive("t", "g", 1)), ["kept"], "the message")


@case("peers: a server finds its own entry by where that leads, and says so if it cannot", gate=True)
def _(context):
    own = free_address()
    server = context.server("--peers", f"7@localhost:{port_of(own)}", endpoint=own)
    same({row["endpoint"] for row in server.cluster()["services"]}, {f"localhost:{port_of(own)}"}, "its address")

    for flags, wanted in [
        (("--peers", "1@127.0.0.2:1,2@127.0.0.3:1,3@127.0.0.4:1"), "none of server.peers"),
        (("--peers", "1@127.0.0.2:1,1@127.0.0.3:1,3@127.0.0.4:1"), "has the id or the address of another one"),
        (("--peers", "127.0.0.2:1"), "ID@HOST:PORT"),
        (("--peers", "1@127.0.0.2:1", "--advertise", "127.0.0.3:1"), "server.advertise is 127.0.0.3:1"),
        (("--peers", "1@127.0.0.2:1,2@127.0.0.3:1,3@127.0.0.4:1", "--listen", "0.0.0.0:1"), "several of server.peers"),
    ]:
        said = context.fulmar("standalone", *flags, status=USAGE)
        check(wanted in said, said)


@case("peers: a separate broker finds its entry in the same way")
def _(context):
    port = port_of(free_address())
    replicas = f"--broker.replicas=7@127.0.0.2:{port},8@127.0.0.3:1,9@127.0.0.4:1"

    broker = Server(context, replicas, "--security.open=true", role="broker", endpoint=f"0.0.0.0:{port}").launch()

    until(lambda: f'"advertised":"127.0.0.2:{port}"' in broker.text(), SECONDS, "it has found its address")


@case("peers: a server waits for its name, and says so")
def _(context):
    need_mounts()
    port, hosts = port_of(free_address()), context.write("hosts", "")
    lookups = context.write("nsswitch.conf", "hosts: files\n")
    server = Server(context, "--peers", f"1@late.test:{port}", endpoint=f"127.0.0.1:{port}")
    mounts = f'mount --bind {hosts} /etc/hosts && mount --bind {lookups} /etc/nsswitch.conf && exec "$@"'
    for ends in (True, False):
        server.spawn(["unshare", "--mount", "sh", "-c", mounts, "sh", *server.command()], NO_SECOND_PORT)
        until(lambda: "waiting, because" in server.text() and "late.test" in server.text(), SECONDS, "it says why")
        if ends:
            same(server.stop(), 0, "it can be stopped meanwhile")

    hosts.write_text("127.0.0.1 late.test\n")

    until(server._serving, SECONDS, "it serves")


@case("peers: one that is frozen ends with registry.hang_limit, and /readyz outlasts the election")
def _(context):
    cluster = Machines(context, "--registry.hang_limit=1500ms", form=Peer)
    frozen, asked = cluster.all[0].server, cluster.registry
    asked._serving()
    cluster.lead_with(cluster.all[0])
    until(lambda: asked.http("/readyz")[0] == 200, SECONDS, "it is ready")

    frozen.freeze()

    same(frozen.wait_end(), -signal.SIGKILL, "its end")
    same(asked.http("/readyz")[0], 200, "a survivor")
    cluster.all[1].kill()
    until(lambda: asked.http("/readyz")[0] == 503, SECONDS, "one that is left alone sends clients elsewhere")


@case("peers: a deletion ends under each leader of the offset service", gate=True)
def _(context):
    cluster = Machines(context, form=Peer)
    for machine in cluster.all:
        cluster.registry.ctl("shard", "transfer", "offset", machine.number)

        cluster.registry.ctl("topic", "delete", "t")

        until(lambda: cluster.registry.run_ctl("topic", "undelete", "t").returncode == 0, SECONDS, "it comes back")


@case("peers: receive --follow goes on after a restart of the one that it asks")
def _(context):
    cluster = Machines(context, form=Peer)
    asked, output = cluster.all[0].server, context.dir / "received"
    words = ["--endpoint", asked.endpoint, "receive", "t", "--group", "g", "--follow", "--ack"]
    with open(output, "w") as file, subprocess.Popen([context.bin / "fulmarctl", *words], stdout=file) as consumer:
        try:
            for body in ("before", "after"):
                cluster.registry.ctl("send", "t", body)
                until(lambda body=body: body in output.read_text(), SECONDS, f"the message {body} the restart")
                asked.close()
                asked.launch()
                cluster.await_well()
        finally:
            consumer.kill()


@case("peers: receive --follow moves to another of its endpoints when the one that it asks is killed or frozen")
def _(context):
    cluster = Machines(context, form=Peer)
    output, endpoints = context.dir / "received", ",".join(machine.address for machine in cluster.all)
    words = ["--endpoint", endpoints, "receive", "t", "--group", "g", "--follow", "--ack"]

    def gets(body):
        until(lambda: cluster.registry.run_ctl("send", "t", body).returncode == 0, SECONDS, "the others take it")
        until(lambda: body in output.read_text(), SECONDS, f"the message {body}")

    with open(output, "w") as file, subprocess.Popen([context.bin / "fulmarctl", *words], stdout=file) as consumer:
        try:
            gets("at-first")
            cluster.all[0].kill()
            gets("after-the-kill")
            cluster.all[0].server.launch()
            cluster.await_well()
            cluster.all[1].server.freeze()
            gets("after-the-freeze")
        finally:
            consumer.kill()


@case("peers: all three machines give way to ones with new addresses under traffic, with TLS and users")
def _(context):
    check_all_are_replaced(context, *with_tls(context), form=Peer)


@case("peers: node replace refuses a machine that it does not know, and goes on when the one that it asks has ended")
def _(context):
    cluster = Machines(context, form=Peer)
    old = cluster.all[0]
    new = cluster.start_successor(old, 4)
    await_voters(cluster, [1, 2, 3, 4])
    old.server.ctl("--timeout", "3s", "node", "replace", "127.0.0.9", new.host, status=NOT_FOUND)

    old.server.ctl("node", "replace", old.host, new.host)

    old.server.wait_end(SECONDS)
    cluster.all = [*cluster.all[1:], new]
    cluster.await_well()
    await_voters(cluster, [2, 3, 4])


@case("peers: node replace goes on by itself after a call has timed out")
def _(context):
    cluster = Machines(context, form=Peer)
    old, asked = cluster.all[0], cluster.all[1].server
    old.kill()
    new = cluster.start_successor(old, 4)
    command = [context.bin / "fulmarctl", "--endpoint", asked.endpoint, "node", "replace", old.host, new.host]

    asked.freeze()
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as replace:
        first_line = replace.stderr.readline()
        asked.process.send_signal(signal.SIGCONT)
        rest = replace.stderr.read()

    check(first_line.startswith("waiting:") and replace.returncode == 0, first_line, rest)
    await_voters(cluster, [2, 3, 4])


@case("peers: a server that has lost its disk is filled, a follower is backed up, and the last one recovers")
def _(context):
    cluster = Machines(context, form=Peer)
    cluster.registry.ctl("send", "t", "kept")
    emptied = cluster.all[0]
    emptied.kill()
    emptied.launch(context, cluster.all)
    cluster.await_well()
    await_voters(cluster, [1, 2, 3])
    cluster.lead_with(cluster.all[1])
    context.fulmar("backup", "--data", emptied.server.data, "--to", "backup")
    context.fulmar("backup", "verify", "--from", "backup")

    for machine in cluster.all:
        machine.kill()
    for log in LOGS:
        recover = ("recover", log, "--data", emptied.server.data, *emptied.server.flags)
        asked = context.run_fulmar(*recover)
        context.fulmar(*recover, "--confirm", re.search(r"--confirm[ =](\S+)", asked.stdout + asked.stderr)[1])
    emptied.server.launch()
    for machine in cluster.all[1:]:
        machine.launch(context, cluster.all)

    cluster.await_well()
    await_voters(cluster, [1, 2, 3])
    same(bodies_of(cluster.registry.receive("t", "g", 1)), ["kept"], "the message")


@case("peers: a broker of a second shard joins them as a process of its own")
def _(context):
    cluster = Machines(context, form=Peer)
    peers = ",".join(one.address for one in cluster.all)
    lists = (f"--broker.offset_endpoints={peers}", f"--broker.registries={peers}")
    context.server("--broker.shard=shard-1", *lists, role="broker", endpoint=free_address())
    create = ("topic", "create", "far", "--shards", "shard-1")
    until(lambda: cluster.registry.run_ctl(*create).returncode == 0, SECONDS, "the shard is known")

    for machine in cluster.all:
        machine.server.ctl("send", "far", machine.number)

    same(bodies_of(cluster.registry.receive("far", "g", 3)), ["1", "2", "3"], "the messages")
