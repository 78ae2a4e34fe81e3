"""Backups in object storage: a server of others, which checks signatures."""

import contextlib
import subprocess
import urllib.error
import urllib.request

from harness import ROOT, START_SECONDS, Skip, case, check, free_address, same, until

SERVER = ROOT / "build/tools/bin/versitygw"
KEYS = {"AWS_ACCESS_KEY_ID": "backup", "AWS_SECRET_ACCESS_KEY": "secret/+="}


class Storage:
    """The variables with which programs find it."""

    def __init__(self, folder, address):
        self.folder, self.address, self.process = folder, address, None
        self.environment = {**KEYS, "AWS_ENDPOINT_URL_S3": f"http://{address}", "AWS_REGION": "us-east-1"}

    def answers(self):
        try:
            urllib.request.urlopen(f"http://{self.address}/", timeout=5).close()
        except urllib.error.HTTPError:
            return True
        except OSError:
            return False
        return True


@contextlib.contextmanager
def storage(context, folder=None):
    """With the bucket `backups`."""
    if not SERVER.exists():
        raise Skip("no object storage to test with: tools/install-deps s3")
    found = Storage(folder or context.dir / "objects", free_address())
    (found.folder / "backups").mkdir(parents=True)
    (context.dir / "about-objects").mkdir()
    command = [
        SERVER,
        "--port",
        found.address,
        "--access",
        KEYS["AWS_ACCESS_KEY_ID"],
        "--secret",
        KEYS["AWS_SECRET_ACCESS_KEY"],
        "posix",
        "--sidecar",
        context.dir / "about-objects",
        found.folder,
    ]
    with open(context.dir / "storage.log", "wb") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        found.process = process
        try:
            until(found.answers, START_SECONDS, "the object storage answers")
            yield found
        finally:
            process.kill()


@case("a server is restored from a backup in object storage alone, and a second backup brings only what is new")
def _(context):
    with storage(context) as objects:
        server = context.server()
        for number in range(3):
            server.ctl("send", "t", f"small-{number}")
        for _ in range(6):  # several segments of 8 MiB
            server.ctl("send", "t", "--file", context.write("large", "x" * (4 << 20)))
        copy = ("--data", server.data, "--to", "s3://backups/some/shard-0")
        context.fulmar("backup", *copy, environment=objects.environment)
        server.ctl("send", "t", "last")
        again = context.run_fulmar("backup", *copy, environment=objects.environment)
        same(again.returncode, 0, again.stderr)
        new = int(again.stderr.split("of which ")[1].split()[0])
        check(new < 12 << 10, f"{new} KiB were written again: {again.stderr}")
        server.stop()

        context.fulmar(
            "restore",
            "--from",
            "s3://backups/some/shard-0",
            "--data",
            context.dir / "restored",
            environment=objects.environment,
        )
        restored = context.server(data=context.dir / "restored")
        bodies = [message["body"] for message in restored.receive("t", "g", 10)]
        same(
            sorted(body for body in bodies if len(body) < 100),
            ["last", "small-0", "small-1", "small-2"],
            "small messages",
        )
        same([len(body) for body in bodies if len(body) > 100], [4 << 20] * 6, "large messages")


@case("object storage: wrong keys, a missing bucket and missing credentials end a backup with one sentence")
def _(context):
    with storage(context) as objects:
        server = context.server()
        server.ctl("send", "t", "m")
        wrong = {**objects.environment, "AWS_SECRET_ACCESS_KEY": "wrong"}
        for bucket, environment, said in (
            ("backups", wrong, "refuses these credentials"),
            ("nowhere", objects.environment, "NoSuchBucket"),
            (
                "backups",
                {"AWS_ACCESS_KEY_ID": "", "HOME": str(context.dir), "AWS_EC2_METADATA_SERVICE_ENDPOINT": ""},
                "AWS_ACCESS_KEY_ID",
            ),
        ):
            error = context.fulmar(
                "backup", "--data", server.data, "--to", f"s3://{bucket}/x", environment=environment, status=1
            )
            check(said in error and error.count("\n") <= 2, error)
