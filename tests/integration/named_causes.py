"""The status, the health and the doctor name the true cause of a fault, and the machine that has it."""

import functools
import json
import shutil
import signal
import socketserver
import subprocess
import threading

from changing_members import SECONDS, Machines, Peer
from harness import ROOT, Server, Skip, case, check, run_ctl, same, until
from migration import old_peers
from released_programs import last_release
from remote_machines import PROXY, run
from shortages import HTTP2_GREETING, LimitedServer, await_trouble, crowd
from sick_cluster import SickCluster
from wrong_clocks import Clock, leaders

DEGRADED, DOWN = 7, 8


def named_by(ask, command):
    """Returns the exit code of `cluster status` or `cluster health`, and the codes and endpoints of its problems."""
    done = ask("--output", "json", "cluster", command)
    problems = json.loads(done.stdout or "{}").get("troubles" if command == "status" else "problems", ())
    of_servers = [one for one in problems if not one.get("ofMessages") and one["code"] != "open_to_everybody"]
    return done.returncode, {(one["code"], one["arguments"].get("endpoint")) for one in of_servers}


def await_named(ask, exit_code, *problems):
    """Waits until both commands name these problems and no other."""
    for command in ("status", "health"):
        said = []

        def is_named(command=command, said=said):
            said[:] = named_by(ask, command)
            return said == [exit_code, set(problems)]

        try:
            until(is_named, SECONDS, f"{command} names {problems}")
        except AssertionError as error:
            raise AssertionError(f"{error}: {said}") from None


@case("named causes: when the first endpoint is cut off, the others say that the shard serves", sanitized=False)
def _(context):
    cluster = SickCluster(context)
    ask = functools.partial(run_ctl, context.bin, ",".join(peer.listen for peer in cluster.peers))

    for peer in cluster.peers[1:]:
        run(*peer.machine.enter, "iptables", "-w", "-A", "INPUT", "-s", cluster.first.machine.host, "-j", "DROP")

    await_named(ask, DEGRADED, ("cut_off", cluster.first.listen))
    said = ask("doctor").stdout
    check(f"{cluster.first.listen} runs, but is cut off" in said and "replicas, 1 answers" not in said, said)
    alone = cluster.first.run_ctl("cluster", "status")
    check(alone.returncode == DOWN and "this server may be cut off" in alone.stdout, alone.stdout)

    for peer in cluster.peers[1:]:
        peer.close()
    code, problems = named_by(ask, "status")
    check(code == DOWN and ("shard_without_majority", None) in problems, "a true loss is hidden:", problems)


def peer_with_slow_syncs(context, number):
    """Its syncs take the time that the file `slow-NUMBER` says, as in failing_sync.cc."""
    environment = {
        "LD_PRELOAD": str(ROOT / "build/release/bin/libfulmar_failing_sync.so"),
        "FULMAR_SLOW_SYNC": str(context.dir / f"slow-{number}"),
        "FULMAR_FAILING_SYNC_DIR": str(context.dir),
    }
    return Peer(number, functools.partial(Server, environment=environment))


def check_frozen_disk_is_named(context, number):
    """The first peer leads."""
    cluster = Machines(context, form=functools.partial(peer_with_slow_syncs, context))
    cluster.lead_with(cluster.all[0])
    frozen = cluster.all[number - 1]

    context.write(f"slow-{number}", "600000 600000")

    def status_of_stall():
        cluster.registry.run_ctl("send", "t", "m")
        said = cluster.registry.run_ctl("cluster", "status").stdout
        return f"of shard-0 at {frozen.address} does not serve" in said and said

    said = until(status_of_stall, SECONDS, "the replica is left behind")
    check(f"of shard-0 at {frozen.address} is slow: a write takes up to" in said, said)
    check("start it empty" not in said, said)
    until(lambda: cluster.registry.run_ctl("send", "t", "m").returncode == 0, SECONDS, "the others take sends")
    frozen.server.stop(signal.SIGKILL)


@case("named causes: a follower whose disk is frozen is named with that", sanitized=False)
def _(context):
    check_frozen_disk_is_named(context, 2)


@case("named causes: a leader whose disk is frozen is named with that", sanitized=False)
def _(context):
    check_frozen_disk_is_named(context, 1)


def issue_certificate(context, peer, days):
    """With 0 days, the certificate has expired a second later."""
    if shutil.which("openssl") is None:
        raise Skip("openssl is not installed")
    openssl = functools.partial(subprocess.run, shell=True, check=True, capture_output=True, cwd=context.dir)
    new_key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    if not (context.dir / "ca.crt").exists():
        openssl(f"openssl req -x509 {new_key} -subj /CN=authority -keyout ca.key -out ca.crt")
        openssl("openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out tls.key")
    request = f"openssl req -new -key tls.key -subj /CN=fulmar -addext subjectAltName=IP:{peer.host}"
    signing = f"openssl x509 -req -CA ca.crt -CAkey ca.key -copy_extensions copy -days {days} -out new.crt"
    openssl(f"{request} | {signing} && mv new.crt {peer.number}.crt")


def peer_with_certificate(context, number, environment=None):
    def new_server(*arguments, **options):
        files = {"certificate": f"{number}.crt", "key": "tls.key", "authority": "ca.crt"}
        flags = [f"--server.tls.{key}={context.dir / file}" for key, file in files.items()]
        return Server(*arguments, *flags, environment=environment, **options)

    peer = Peer(number, new_server)
    issue_certificate(context, peer, days=30)
    return peer


@case("named causes: a peer's certificate is named before it expires, and when nobody can connect because of it")
def _(context):
    cluster = Machines(context, form=functools.partial(peer_with_certificate, context))
    first, ask = cluster.all[0], cluster.registry.run_ctl

    issue_certificate(context, first, days=1)
    await_named(ask, 0, ("certificate_expires", first.address))
    check(f"the certificate of {first.address} expires at" in ask("doctor").stdout, "the doctor does not warn")

    first.server.stop()
    issue_certificate(context, first, days=0)
    until(lambda: ("process_silent", first.address) in named_by(ask, "status")[1], SECONDS, "it is missed")
    first.server.launch()
    await_named(ask, DEGRADED, ("certificate_expired", first.address))
    check(f"the certificate of {first.address} has expired at" in ask("doctor").stdout, "the doctor does not name it")
    ask_itself_first = functools.partial(run_ctl, context.bin, ",".join(peer.address for peer in cluster.all))
    await_named(ask_itself_first, DEGRADED, ("certificate_expired", first.address))

    issue_certificate(context, first, days=30)
    cluster.await_well()


@case(
    "named causes: a leader whose certificate expires hands over, is not ready, and does not count as a spare",
    sanitized=False,
)
def _(context):
    clock = Clock(context)
    cluster = Machines(context, form=functools.partial(peer_with_certificate, context, environment=clock.environment))
    first, second, _last = cluster.all
    ask = cluster.registry.run_ctl
    issue_certificate(context, first, days=1)
    await_named(ask, 0, ("certificate_expires", first.address))
    cluster.lead_with(first)
    first.server._serving()  # That finds the port of its metrics.
    until(lambda: first.server.http("/readyz")[0] == 200, SECONDS, "it is ready")

    clock.set_ahead(2 * 86400)

    until(lambda: first.server.http("/readyz")[0] == 503, SECONDS, "it is not ready")
    check("certificate has expired" in first.server.http("/readyz")[1], first.server.http("/readyz"))
    until(lambda: first.number not in leaders(cluster), SECONDS, "it hands over both logs")
    await_named(ask, DEGRADED, ("certificate_expired", first.address))
    check(ask("node", "check", second.address).returncode != 0, "a healthy peer may be stopped")
    issue_certificate(context, first, days=30)
    cluster.await_well()
    until(lambda: first.server.http("/readyz")[0] == 200, SECONDS, "it is ready again")


@case("named causes: a peer that was started from a copy of another's disk is named until it stops")
def _(context):
    cluster = Machines(context, form=Peer)
    first, original, last = cluster.all
    original.server.stop()
    data = shutil.copytree(original.server.data, context.dir / "copy")
    original.server.start()
    cluster.await_well()

    copy = Peer(original.number)
    copy.launch(context, [first, copy, last], data=data)

    def copies():
        problems = [one for one in cluster.registry.cluster()["troubles"] if one["code"] == "replica_copied"]
        return {(one["arguments"]["endpoint"], one["arguments"]["detail"]) for one in problems}

    same(until(copies, SECONDS, "the status names a copy"), {(original.address, copy.address)})
    copy.kill()
    cluster.await_well()

    copy.launch(context, cluster.all, f"--advertise={original.address}", data=data)
    same(until(copies, SECONDS, "the status names a copy"), {(original.address, "127.0.0.1")})
    copy.kill()
    cluster.await_well()


@case("named causes: the doctor says that a crowded server runs, and admits no more clients")
def _(context):
    server = LimitedServer("--nofile=1024:1024", context).start()
    server.ctl("topic", "create", "t", "--queues", 1)

    with crowd((server.endpoint, HTTP2_GREETING)):
        await_trouble(server, "too_many_connections")
        said = server.run_ctl("doctor", "t")

    check(said.returncode == 1 and "admits no more clients" in said.stdout, said.stdout)
    check("broker is missing" not in said.stdout and "that the server is running" not in said.stdout, said.stdout)


@case("named causes: the doctor does not ask whether a server runs that closes connections, as an overrun one does")
def _(context):
    closing = context.stack.enter_context(socketserver.TCPServer(("127.0.0.1", 0), socketserver.BaseRequestHandler))
    threading.Thread(target=closing.serve_forever, args=[0.05], daemon=True).start()
    context.stack.callback(closing.shutdown)

    for tls in ((), ("--tls",)):
        said = run_ctl(context.bin, f"127.0.0.1:{closing.server_address[1]}", *tls, "doctor").stdout
        check("too many connections" in said and "that the server is running" not in said, said)


@case("named causes: the doctor accepts the classic address of a proxy on each client's machine", sanitized=False)
def _(context):
    cluster = SickCluster(context, flags=[f"--registry.classic_address={PROXY}"])

    findings = cluster.last.json("doctor", "t")["findings"]

    same([one["verdict"] for one in findings if f"classic clients are sent to {PROXY}" in one["what"]], ["ok"])


@case("named causes: each log that awaits its migration is named once")
def _(context):
    peers = old_peers(context, 3)
    for index in peers.folder.glob("*/*/index"):  # With an index, a server would not even start.
        shutil.rmtree(index)

    ask = peers.launch()[0].run_ctl

    def waiting():
        problems = json.loads(ask("--output", "json", "cluster", "status").stdout or "{}").get("troubles", ())
        return sorted(one["arguments"]["log"] for one in problems if one["code"] == "awaits_migration")

    until(lambda: waiting() == ["offset", "shard-0"], SECONDS, "the status names both logs")
    code, problems = named_by(ask, "health")
    check(code == DOWN and ("awaits_migration", None) in problems, problems)
    check(("upgrade_not_finalized", None) not in problems, "it advises a command that is refused")


class ReleasedServer(Server):
    def command(self):
        return [str(last_release() / "fulmar"), *super().command()[1:]]


@case("named causes: finalising 0.4.0 in an old format raises it to format 4, and says what comes next", older=True)
def _(context):
    server = ReleasedServer(context, "--offset.first_format_version=3").start()
    server.ctl("topic", "create", "t")
    finalize = functools.partial(run_ctl, context.bin, server.endpoint, "cluster", "finalize")

    first, again = finalize(), finalize()

    check(first.returncode == 0 and "now has format version 4" in first.stdout, first)
    check("upgrade the servers" in first.stderr and "upgrade the servers" in again.stderr, first, again)
    check(again.returncode != 0, "nothing was left to finalise, but it has succeeded")
