"""A backup is never replaced by something worse, and a restore is whole or fails."""

import os
import shutil
import signal
import socket
import subprocess

from harness import case, check, same, until
from replicas import Cluster
from s3_servers import environment_for
from storage import flip, segments
from tier import check_whole, fill


def backed_up(context):
    server = context.server("--broker.log.segment_bytes=1MiB")
    server.ctl("topic", "create", "t", "--queues", 1)
    bodies = fill(server, 70)
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    return server, bodies


@case("backups: neither another cluster nor a shortened log overwrites a backup, and no backup a log", gate=True)
def _(context):
    server, bodies = backed_up(context)
    context.fulmar("restore", "--from", "backup", "--data", "shortened")
    bodies += fill(server, 3)
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    shortened = context.server(data=context.dir / "shortened")
    fill(shortened, 10)

    for other in (context.server(), shortened):
        check("does not continue" in context.fulmar("backup", "--data", other.data, "--to", "backup", status=1), "why")
    check("holds a log" in context.fulmar("backup", "--data", server.data, "--to", "shortened", status=1), "why")

    context.fulmar("restore", "--from", "backup", "--data", "restored")
    check_whole(context.server(data=context.dir / "restored"), bodies)
    context.fulmar("backup", "--data", "restored", "--to", "backup")


@case("backups: a restore fails without any one segment, no server starts on it, and it can be repeated", gate=True)
def _(context):
    _, bodies = backed_up(context)
    restore = ("restore", "--from", "backup", "--data", "restored")
    segments = sorted(context.dir.glob("backup/*/log/segments/*.seg"))
    check(len(segments) >= 4, segments)

    for segment in segments:
        hidden = segment.rename(context.dir / "hidden")
        context.fulmar(*restore, status=1)
        hidden.rename(segment)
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
        until(lambda: [one["lag"] for one in cluster.replicas().values()] == [0] * 3, 30, "all have it")
        context.fulmar("backup", "--data", broker.data, "--to", "backup")

    context.fulmar("restore", "--from", "backup", "--data", "restored")
    check_whole(context.server(data=context.dir / "restored"), bodies)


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
    backup, restore = (
        ("backup", "--data", server.data, "--to", "backup"),
        ("restore", "--from", "backup", "--data", "r"),
    )
    for segment in sorted(context.dir.glob("backup/broker/log/segments/*.seg")):
        whole = segment.read_bytes()
        flip(segment, len(whole) - 1000)
        said = context.fulmar(*restore, status=1)
        check(str(segment.relative_to(context.dir)) in said, said)
        context.fulmar(*backup)
        check(segment.read_bytes().startswith(whole), f"{segment.name} is still damaged")

    flip(segment, 20)
    check("delete this file" in context.fulmar(*backup, status=1), "a damaged header")
    segment.unlink()
    check("not verified" in context.run_fulmar(*backup, "--no-verify").stderr, "what was left out")
    context.fulmar(*restore)
    check_whole(context.server(data=context.dir / "r"), bodies)


@case("backups: damage in the last segment of the source is not taken for its end")
def _(context):
    server = context.server()
    for body in ("the first", "the second", "the third"):
        server.ctl("send", "t", body)
    last = segments(server)[-1]
    flip(last, last.read_bytes().index(b"the first"))
    check(f"{last} is damaged" in context.fulmar("backup", "--data", server.data, "--to", "backup", status=1), "why")


@case("backups: the copy of a segment goes after retention, and stays when the source has lost the file", gate=True)
def _(context):
    server, _ = backed_up(context)
    backup = ("backup", "--data", server.data, "--to")
    first = segments(server)[0]
    copy = context.dir / "backup" / first.relative_to(server.data)
    server.stop()
    first.unlink()
    server.start().stop()

    check(first.name in context.fulmar(*backup, "backup", status=1), "the missing file")
    check("INCOMPLETE" in context.run_fulmar(*backup, "another").stderr, "a new target")

    shutil.copy(copy, first)
    context.fulmar(*backup, "backup")
    server.flags += ["--broker.retention.bytes=2MiB", "--broker.retention.check_interval=100ms"]
    fill(server.start(), 30)
    until(lambda: not first.exists(), 60, "retention")
    context.fulmar(*backup, "backup")
    check(not copy.exists(), "the copy follows retention")


@case("backups: a restore fails without the broker's or the offset service's folder")
def _(context):
    backed_up(context)
    for part in ("broker", "offset"):
        restore = ("restore", "--from", "backup", "--data", f"without-{part}")
        hidden = (context.dir / "backup" / part).rename(context.dir / "hidden")
        check(f"lacks its folder '{part}'" in context.fulmar(*restore, status=1), "why")
        context.fulmar(*restore, "--partial")
        hidden.rename(context.dir / "backup" / part)

    (context.dir / "backup/parts").unlink()  # as earlier versions leave it
    context.fulmar("restore", "--from", "backup", "--data", "whole")
