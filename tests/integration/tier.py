"""Logs whose old segments are in object storage only."""

import functools
import http.server
import json
import pathlib
import shutil
import signal
import threading

from classic_client import Client
from harness import case, check, same, until
from replicas import FILL_SECONDS, Cluster
from s3_servers import KEYS, storage

FLAGS = [
    "--broker.tier.location=s3://backups/live",
    "--broker.tier.local_bytes=0",
    "--broker.tier.upload_interval=1s",
    "--broker.tier.cache_bytes=4MiB",
    "--broker.log.segment_bytes=1MiB",
    "--broker.log.cache_bytes=1MiB",
]
SECONDS = 90


def fill(server, count=200):
    """8 MB, by default. They look like what the storage says when something fails."""
    bodies = [b"<Error><Code>x</Code></Error>" + server.context.random.randbytes(40_000) for _ in range(count)]
    Client(server).store("t", bodies)
    return bodies


def await_moved(server, mebibytes=6):
    until(lambda: server.metric("fulmar_tier_moved_bytes") >= mebibytes << 20, SECONDS, f"segments move; {server.log}")


def check_whole(server, bodies):
    check([body for _, body in Client(server).read("t")] == bodies, "other messages were read than were sent")


def pieces(objects, location="live"):
    return objects.find(f"{location}/shard-0/", ".piece")


def await_uploaded(objects, body, location="live"):
    has_it = functools.cache(lambda piece: body in piece.read_bytes())
    until(lambda: any(map(has_it, pieces(objects, location))), SECONDS, "the last message is uploaded")


def state_of(server, group):
    """Without what a process counts from its start, and the versions, which a new offset service gives anew."""
    topic = server.json("topic", "describe", "t") | {"messagesIn": 0, "bytesIn": 0, "version": 0}
    return topic, server.json("group", "describe", group) | {"version": 0}


def tiered(context, objects, *flags):
    server = context.server(*FLAGS, *flags, environment=objects.environment)
    server.ctl("topic", "create", "t", "--queues", 1)
    return server


@case("tier: segments leave the disk and are read back, also after kill -9, for a new index and for a backup")
def _(context):
    with storage(context) as objects:
        server = tiered(context, objects)
        bodies = fill(server)
        check_whole(server, bodies)  # opens the files
        await_moved(server)

        on_disk = sum(file.stat().st_size for file in server.data.glob("broker/log/segments/*.seg"))
        check(on_disk < 4 << 20, f"{on_disk} bytes are on the disk")
        opened = pathlib.Path(f"/proc/{server.process.pid}/fd")
        until(
            lambda: not any(".seg (deleted)" in str(fd.resolve()) for fd in opened.iterdir()), 10, "the space is free"
        )
        bodies += fill(server, 50)
        server.stop(signal.SIGKILL)
        check_whole(server.start(), bodies)
        check(server.metric("fulmar_tier_read_bytes_total") >= 6 << 20, "nothing was read from the storage")
        same(server.stop(), 0, "exit status")
        context.fulmar("index", "rebuild", "--data", server.data, environment=objects.environment)
        check_whole(server.start(), bodies)
        context.fulmar("backup", "--data", server.data, "--to", context.dir / "copy", environment=objects.environment)
    context.fulmar("restore", "--from", context.dir / "copy", "--data", context.dir / "restored")
    check_whole(context.server(data=context.dir / "restored"), bodies)


@case("tier: a shard is restored from the bucket alone, and goes on there")
def _(context):
    with storage(context) as objects:
        server, bodies = tiered(context, objects), []
        for group in ("billing-first", "billing-second"):
            bodies += fill(server, 70)
            Client(server).consume(group, "t", len(bodies) - 9)
            await_uploaded(objects, bytes([5, 0, len(group)]) + group.encode())  # its progress: docs/formats.md
            await_uploaded(objects, bodies[-1])
            before = state_of(server, group)
            server.stop(signal.SIGKILL)
            shutil.rmtree(server.data)

            context.fulmar(
                "restore", "--from", "s3://backups/live/shard-0", "--data", server.data, environment=objects.environment
            )

            check_whole(server.start(), bodies)
            same(state_of(server, group), before, "the restored topic and group")
            same(before[1]["lag"], 9, "its lag")


@case("tier: wrong, short and missing objects and a storage that hangs are named, stop no sends, and lose nothing")
def _(context):
    with storage(context) as objects:
        server = tiered(context, objects)
        bodies = fill(server)
        await_moved(server)
        piece = next(piece for piece in pieces(objects) if bodies[0] in piece.read_bytes())
        whole, client = piece.read_bytes(), Client(server)

        for fault, said in (
            (lambda: piece.write_bytes(whole[:-1] + bytes([whole[-1] ^ 1])), "is not what was uploaded"),
            (lambda: piece.write_bytes(whole[:-100]), "ends too early"),
            (piece.unlink, "NoSuchKey"),
        ):
            fault()
            until(lambda said=said: said in client.try_pull("t", 0)[1], 30, said)
            check(piece.name in client.try_pull("t", 0)[1], "the object is not named")
        check(server.metric("fulmar_tier_read_failures_total") >= 3, "the failures are not counted")
        piece.write_bytes(whole)

        objects.process.send_signal(signal.SIGSTOP)
        waiting = [Client(server) for _ in range(6)]
        for number, reader in enumerate(waiting):
            reader.send(
                11, consumerGroup="g", topic="t", queueId="0", queueOffset=str(25 * number), maxMsgNums="1", sysFlag="0"
            )
        bodies += fill(server)  # which needs new segments
        same(server.stop(), 0, "exit status while the storage hangs")
        server.start()
        objects.process.send_signal(signal.SIGCONT)
        await_moved(server, 14)
        check_whole(server, bodies)


@case("tier: retention removes old messages from the bucket, too")
def _(context):
    with storage(context) as objects:
        server = tiered(context, objects, "--broker.retention.bytes=10MiB", "--broker.retention.check_interval=100ms")
        fill(server)
        await_moved(server)
        oldest = pieces(objects)[0]

        bodies = fill(server)

        until(lambda: not oldest.exists(), SECONDS, "the oldest piece is removed")
        check([body for _, body in Client(server).read("t")][-len(bodies) :] == bodies, "newer messages differ")


@case("tier: replicas upload each byte once, each reads it back, and one that lost its disk is filled from there")
def _(context):
    with storage(context) as objects:

        class TieredCluster(Cluster):
            def broker(self, address, *flags):
                broker = super().broker(address, *flags)
                broker.environment = objects.environment
                return broker

        cluster = TieredCluster(context, *FLAGS)
        cluster.ctl("topic", "create", "t", "--queues", 1)
        until(lambda: Client(cluster.registry).try_pull("t", 0)[0] == 19, SECONDS, "the registry is ready")
        bodies = fill(cluster.registry)
        for broker in cluster.brokers:
            await_moved(broker)
        uploaded = sum(broker.metric("fulmar_tier_uploaded_bytes_total") for broker in cluster.brokers)
        check(uploaded < 1.25 * sum(map(len, bodies)), f"{uploaded} bytes were uploaded")

        lost = cluster.leader()
        cluster.brokers[lost].stop(signal.SIGKILL)
        shutil.rmtree(cluster.brokers[lost].data)
        cluster.brokers[lost].start()

        until(lambda: cluster.follows(lost), FILL_SECONDS, "it has everything again")
        await_moved(cluster.brokers[lost], 5)
        check_whole(cluster.registry, bodies)


class MetadataService(http.server.BaseHTTPRequestHandler):
    """Of the test's own, on a free port of 127.0.0.1."""

    def do_PUT(self):
        self.say(self.path == "/latest/api/token" and self.headers["X-aws-ec2-metadata-token-ttl-seconds"] and "token")

    def do_GET(self):
        keys = {"AccessKeyId": KEYS["AWS_ACCESS_KEY_ID"], "SecretAccessKey": KEYS["AWS_SECRET_ACCESS_KEY"], "Token": ""}
        pages = {"": "broker\n", "broker": json.dumps(keys)}
        page = pages.get(self.path.removeprefix("/latest/meta-data/iam/security-credentials/"))
        self.say(self.headers["X-aws-ec2-metadata-token"] == "token" and page)

    def say(self, text):
        self.send_response_only(200 if text else 401)
        self.end_headers()
        self.wfile.write((text or "").encode())


@case("tier: credentials come from the instance metadata service, and what cannot work ends the start")
def _(context):
    with storage(context) as objects, http.server.HTTPServer(("127.0.0.1", 0), MetadataService) as service:
        objects.environment |= {
            "AWS_ACCESS_KEY_ID": "",
            "HOME": str(context.dir),
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": "",
        }
        start = ("standalone", "--listen", "127.0.0.1:0", "--metrics", "127.0.0.1:0", "--data", context.dir / "never")
        for location, said in (("/mnt/bucket", "expected s3://BUCKET/FOLDER"), ("s3://backups", "no credentials")):
            error = context.fulmar(
                *start, f"--broker.tier.location={location}", environment=objects.environment, status=1
            )
            check(said in error, error)
        objects.environment["AWS_EC2_METADATA_SERVICE_ENDPOINT"] = f"http://127.0.0.1:{service.server_port}"
        disabled = objects.environment | {"AWS_EC2_METADATA_DISABLED": "true"}
        check("no credentials for" in context.fulmar("check-bucket", "s3://backups/x", environment=disabled, status=1))
        threading.Thread(target=service.serve_forever).start()
        try:
            await_uploaded(objects, fill(tiered(context, objects), 1)[0])
        finally:
            service.shutdown()
