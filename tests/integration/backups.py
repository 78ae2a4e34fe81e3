"""A backup is never replaced by something worse, and a restore is whole or fails."""

import fcntl
import json
import os
import shutil
import signal
import socket
import subprocess
import time

from access import ACL, certificate
from harness import Server, case, check, free_address, same, until
from replicas import Cluster, replicas
from s3_servers import environment_for
from storage import flip, segments
from tier import check_whole, fill

LAST_BACKUP = 'fulmar_backup_last_success_timestamp_seconds{log="broker"}'


def filled(context):
    server = context.server("--broker.log.segment_bytes=1MiB")
    server.ctl("topic", "create", "t", "--queues", 1)
    return server, fill(server, 70)


def backed_up(context):
    server, bodies = filled(context)
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    return server, bodies


def listed(context, log="broker", target="backup", **options):
    """The state of each generation."""
    rows = json.loads(context.fulmar("backup", "list", "--from", target, "--output", "json", **options))
    return {row["generation"]: row["state"] for row in rows if row["log"] == log}


def restored(context, *flags, source="backup", **options):
    data = context.dir / f"restored-{context.next_number()}"
    context.fulmar("restore", "--from", source, "--data", data, *flags, **options)
    return context.server(data=data)


def copy_as_earlier_versions(server, target):
    """Their layout is that of a data folder."""
    server.stop()
    for part in ("broker", "offset"):
        folder = f"{part}/log/segments"
        shutil.copytree(
            server.data / folder, target / folder, ignore=shutil.ignore_patterns("spare-*"), dirs_exist_ok=True
        )
    (target / "parts").write_text("broker\noffset\n")
    server.start()


@case("backups: generations are listed, verified and restored by their number, and the oldest ones go", gate=True)
def _(context):
    server, bodies = filled(context)
    same(server.metric(LAST_BACKUP), 0, "before the first one")
    begun, days = int(time.time()), {}
    for number in (1, 2, 3):
        days[number] = bodies = bodies + fill(server, 2)
        context.fulmar("backup", "--data", server.data, "--to", "backup", "--keep", 2)

    check(server.metric(LAST_BACKUP) >= begun, "the metric")
    same(listed(context), {2: "whole", 3: "whole"}, "generations")
    same(len(context.fulmar("backup", "list", "--from", "backup").splitlines()), 5, "a head, and two logs of each")
    check("generation 3 can be restored" in context.fulmar("backup", "verify", "--from", "backup"), "the newest")
    check(
        "no generation 1" in context.fulmar("backup", "verify", "--from", "backup", "--generation", 1, status=1), "gone"
    )
    check_whole(restored(context, "--generation", 2), days[2])
    check("no backup in" in context.fulmar("backup", "list", "--from", "nowhere", status=1), "a wrong name")
    check("--to is required" in context.fulmar("backup", "--data", server.data, status=2), "usage")


@case("backups: neither another cluster nor a shortened log overwrites a backup, and no backup a log", gate=True)
def _(context):
    server, bodies = backed_up(context)
    context.fulmar("restore", "--from", "backup", "--data", "shortened")
    bodies += fill(server, 3)
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    shortened = context.server(data=context.dir / "shortened")
    fill(shortened, 10)

    for other, why in ((context.server(), "does not continue"), (shortened, "another history")):
        check(why in context.fulmar("backup", "--data", other.data, "--to", "backup", status=1), why)
    check("holds a log" in context.fulmar("backup", "--data", server.data, "--to", "shortened", status=1), "why")

    context.fulmar("restore", "--from", "backup", "--data", "restored")
    check_whole(context.server(data=context.dir / "restored"), bodies)
    context.fulmar("backup", "--data", "restored", "--to", "backup", "--take-over", 2)


@case("backups: a restore fails without any one piece, no server starts on it, and it can be repeated", gate=True)
def _(context):
    _, bodies = backed_up(context)
    restore = ("restore", "--from", "backup", "--data", "restored")
    pieces = sorted(context.dir.glob("backup/pieces/*.seg"))
    check(len(pieces) >= 4, pieces)

    for piece in pieces:
        hidden = piece.rename(context.dir / "hidden")
        context.fulmar(*restore, status=1)
        hidden.rename(piece)
    said = context.fulmar("standalone", "--listen", "127.0.0.1:0", "--metrics", "", "--data", "restored", status=1)
    check("has not finished" in said, said)

    context.fulmar(*restore)
    check_whole(context.server(data=context.dir / "restored"), bodies)


@case("backups: the replicas of a shard can take turns with one backup")
def _(context):
    cluster, bodies = Cluster(context, "--broker.log.segment_bytes=1MiB"), []
    cluster.ctl("topic", "create", "t", "--queues", 1)
    for broker in cluster.brokers:
        for _ in range(3):
            bodies.append(context.random.randbytes(200_000).hex().encode())
            cluster.ctl("send", "t", stdin=bodies[-1].decode())
        context.fulmar("backup", "--data", broker.data, "--to", "backup")

    same(listed(context), dict.fromkeys((1, 2, 3), "whole"), "generations")
    check_whole(restored(context), bodies)


@case("backups: a follower that has stopped following is refused, and a copy without a leader is no success")
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    cluster.send(5, "before")
    leader = cluster.leader()
    follower = cluster.brokers[(leader + 1) % 3]
    backup = ("backup", "--data", follower.data, "--to", "backup")
    context.fulmar(*backup, seconds=120)
    follower.freeze()
    cluster.send(5, "after")

    check("this replica is behind" in context.fulmar(*backup, status=1, seconds=120), "why")
    for broker in cluster.brokers:
        broker.stop(signal.SIGKILL)
    check("no leader" in context.fulmar(*backup, status=1, seconds=120), "why")
    same(listed(context), {1: "whole", 2: "unchecked"}, "generations")


@case("backups: a leader that was added a moment ago is found")
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    address = free_address()
    everybody = replicas([*cluster.addresses, address])
    cluster.broker(address, "--broker.replicas=" + everybody, "--broker.replica.joins").launch()
    cluster.ctl("shard", "add", "shard-0", 4)

    # It loses the election while the followers do not know its address, and the command then says to try again.
    def leads():
        done = cluster.registry.run_ctl("shard", "transfer", "shard-0", 4)
        check(done.returncode == 0 or "has won the election" in done.stderr, done.stderr)
        return done.returncode == 0

    until(leads, 60, "the new replica leads")

    for broker in cluster.brokers:
        context.fulmar("backup", "--data", broker.data, "--to", "backup", seconds=120)

    same(listed(context), dict.fromkeys((1, 2, 3), "whole"), "generations")


@case("backups: the leader is asked with the certificate and the user of the server")
def _(context):
    flags = [*certificate(context, "tls"), "--server.tls.authority=tls.crt", "--server.tls.mode=mutual"]
    addresses = [free_address() for _ in range(3)]
    flags += ["--security.acl=" + context.write("acl.yaml", ACL).name, "--offset.replicas=" + replicas(addresses)]
    servers = [Server(context, *flags, role="offset", endpoint=address).launch() for address in addresses]
    for server in servers:
        until(server._serving, 60, "it serves")

    context.fulmar("backup", "--data", servers[0].data, "--to", "backup", seconds=120)

    same(listed(context, "offset"), {1: "whole"}, "generations")


@case("backups: Ctrl-C ends a backup and a restore that wait for the storage")
def _(context):
    for arguments in (("backup", "--data", context.server().data, "--to"), ("restore", "--data", "new", "--from")):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            silent.settimeout(30)
            variables = os.environ | environment_for(f"http://127.0.0.1:{silent.getsockname()[1]}")
            command = [context.bin / "fulmar", *arguments, "s3://b/x"]
            with subprocess.Popen(command, env=variables, cwd=context.dir, stderr=subprocess.PIPE) as process:
                try:
                    with silent.accept()[0]:
                        process.send_signal(signal.SIGINT)
                        same(process.wait(10), 130, "exit status")
                    check(b"run the command again" in process.stderr.read(), "what to do")
                finally:
                    process.kill()


@case("backups: a restore names a damaged file, and the next backup replaces it", gate=True)
def _(context):
    server, bodies = backed_up(context)
    server.stop()
    backup = ("backup", "--data", server.data, "--to", "backup", "--keep", 1)
    context.fulmar(*backup)
    for piece in sorted(context.dir.glob("backup/pieces/*.seg")):
        whole = piece.read_bytes()
        flip(piece, len(whole) - 10)
        for command in (("restore", "--data", "r"), ("backup", "verify")):
            said = context.fulmar(*command, "--from", "backup", status=1)
            check(str(piece.relative_to(context.dir)) in said, said)
        context.fulmar(*backup)
        same(piece.read_bytes() == whole, True, f"{piece.name} is repaired")

    piece.unlink()
    check("not verified" in context.run_fulmar(*backup, "--no-verify").stderr, "what was left out")
    check_whole(restored(context), bodies)


@case("backups: damage in the source fails the backup, also in its last segment, and the one before stays", gate=True)
def _(context):
    server, bodies = backed_up(context)
    new = fill(server, 3)
    server.stop()
    damaged = next(segment for segment in segments(server) if new[0] in segment.read_bytes())
    flip(damaged, damaged.read_bytes().index(new[0]))

    check(f"{damaged} is damaged" in context.fulmar("backup", "--data", server.data, "--to", "backup", status=1), "why")
    check_whole(restored(context), bodies)


@case("backups: the copy of a segment goes after retention, and no backup passes over a lost file", gate=True)
def _(context):
    server, _ = backed_up(context)
    backup = ("backup", "--keep", 1, "--data", server.data, "--to")
    first, copy = segments(server)[0], min(context.dir.glob("backup/pieces/broker-*"))
    server.stop()
    hidden = first.rename(context.dir / "hidden")
    server.start().stop()

    for target in ("backup", "another"):
        check(first.name in context.fulmar(*backup, target, status=1), "the missing file")
    check("INCOMPLETE" in context.run_fulmar(*backup, "another", "--partial").stderr, "a warning")
    for source in ("another", server.data):
        check("--partial" in context.fulmar("restore", "--from", source, "--data", "r", status=1), "a restore")

    hidden.rename(first)
    context.fulmar(*backup, "backup")
    server.flags += ["--broker.retention.bytes=2MiB", "--broker.retention.check_interval=100ms"]
    fill(server.start(), 30)
    until(lambda: not first.exists(), 60, "retention")
    context.fulmar(*backup, "backup")
    check(not copy.exists(), "the copy follows retention")


@case("backups: a run waits for the lock of the target, or says that it is taken", gate=True)
def _(context):
    server, _ = backed_up(context)
    backup = ("backup", "--data", server.data, "--to", "backup")
    with open(context.dir / "backup/LOCK", "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        check("another backup" in context.fulmar(*backup, "--lock-wait", 0, status=1), "why")
        with subprocess.Popen([context.bin / "fulmar", *backup], cwd=context.dir, stderr=subprocess.PIPE) as waiting:
            first_line = waiting.stderr.readline()
            fcntl.flock(lock, fcntl.LOCK_UN)
            said = waiting.stderr.read()
    check(b"waiting" in first_line and waiting.returncode == 0, first_line, said)


@case("backups: the copy of an earlier version is generation 0, and stays when new ones come", gate=True)
def _(context):
    server, old = filled(context)
    copy_as_earlier_versions(server, context.dir / "backup")
    check("does not continue" in context.fulmar("backup", "--data", context.server().data, "--to", "backup", status=1))
    context.fulmar("backup", "verify", "--from", "backup")
    new = old + fill(server, 3)

    context.fulmar("backup", "--data", server.data, "--to", "backup", "--keep", 1)

    same(listed(context), {0: "unchecked", 1: "whole"}, "generations")
    check_whole(restored(context, "--generation", 0), old)
    check_whole(restored(context), new)
    fill(server, 1)
    copy_as_earlier_versions(server, context.dir / "backup")
    check("newer entries" in context.fulmar("restore", "--from", "backup", "--data", "r", status=1), "after going back")


@case("backups: a restore fails without the broker's or the offset service's log")
def _(context):
    server, bodies = backed_up(context)
    copy_as_earlier_versions(server, context.dir / "plain")
    for part in ("broker", "offset"):
        restore = ("restore", "--from", "plain", "--data", f"without-{part}")
        hidden = (context.dir / "plain" / part).rename(context.dir / "hidden")
        check(f"lacks its folder '{part}'" in context.fulmar(*restore, status=1), "why")
        context.fulmar(*restore, "--partial")
        hidden.rename(context.dir / "plain" / part)
    (context.dir / "plain/parts").unlink()  # as still earlier versions leave it
    context.fulmar("restore", "--from", "plain", "--data", "whole")

    for piece in context.dir.glob("backup/pieces/offset-*"):
        piece.unlink()
    context.fulmar("restore", "--from", "backup", "--data", "r", status=1)
    check_whole(restored(context, "--partial"), bodies)


def as_two_services(context, server):
    """Copies of the folders that a broker and an offset service of their own would have, for one target."""
    server.stop()
    for part in ("broker", "offset"):
        shutil.rmtree(context.dir / f"only-{part}", ignore_errors=True)
        shutil.copytree(server.data / part, context.dir / f"only-{part}" / part)
    return [("backup", "--data", f"only-{part}", "--to", "backup") for part in ("broker", "offset")]


@case("backups: a run is no success if the log that it takes over is damaged", gate=True)
def _(context):
    server, bodies = backed_up(context)
    broker, offset = as_two_services(context, server)
    piece = min(context.dir.glob("backup/pieces/broker-*"))

    for damage, flags in ((lambda: flip(piece, 9000), ()), (piece.unlink, ("--no-verify",))):
        damage()
        check(piece.name in context.fulmar(*offset, *flags, status=1), "the damaged file")
        context.fulmar(*offset, *flags, status=1)
        context.fulmar(*offset, *flags, "--partial")
        states = listed(context)
        same(states[max(states)], "incomplete", "the newest generation")
        context.fulmar(*broker)
        context.fulmar(*offset, *flags)
    check_whole(restored(context), bodies)


@case("backups: the run of one log does not hide that the newest manifest of the other is damaged", gate=True)
def _(context):
    server, bodies = filled(context)
    for _ in ("there is no other manifest", "there is an older one"):
        broker, offset = as_two_services(context, server)
        context.fulmar(*broker)
        flip(max(context.dir.glob("backup/generations/*")), 40)

        check("manifest" in context.fulmar(*offset, status=1), "why")
        context.fulmar("backup", "verify", "--from", "backup", status=1)
        context.fulmar("restore", "--from", "backup", "--data", "r", status=1)

        context.fulmar(*broker)
        check_whole(restored(context), bodies)
        bodies = bodies + fill(server.start(), 3)


@case("backups: a restore asks which generation while only generation 0 has one of the logs", gate=True)
def _(context):
    server, bodies = filled(context)
    copy_as_earlier_versions(server, context.dir / "backup")
    broker, offset = as_two_services(context, server)
    context.fulmar(*offset)

    for command in (("restore", "--data", "r"), ("backup", "verify")):
        check("has no log of the broker" in context.fulmar(*command, "--from", "backup", status=1), "why")
    context.fulmar("restore", "--from", "backup", "--data", "r", "--generation", 1)
    context.fulmar(*broker)
    check_whole(restored(context), bodies)


@case("backups: a restore warns of newer pieces that have no manifest", gate=True)
def _(context):
    server, _ = backed_up(context)
    copy_as_earlier_versions(server, context.dir / "backup")
    (context.dir / "backup/generations/0000000001.json").unlink()

    said = context.run_fulmar("restore", "--from", "backup", "--data", "r").stderr
    check("pieces of generation 1" in said and "restored log" in said, said)


@case("backups: a data folder that has lost one of its logs is refused", gate=True)
def _(context):
    server, _ = backed_up(context)
    server.stop()
    shutil.rmtree(server.data / "broker/log")

    backup = ("backup", "--data", server.data, "--to", "backup")
    check("broker/log is missing" in context.fulmar(*backup, status=1), "why")
    context.fulmar(*backup, "--partial")
    context.fulmar("backup", "verify", "--from", "backup", status=1)
