"""A backup is never replaced by something worse, and a restore is whole or fails."""

import os
import signal
import socket
import subprocess

from harness import case, check, same, until
from replicas import Cluster
from s3_servers import environment_for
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
