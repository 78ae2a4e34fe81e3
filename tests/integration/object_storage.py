"""Backups in object storage: a server of others, which checks signatures."""

from harness import case, check, same
from s3_servers import storage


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
            ("backups", wrong, "SignatureDoesNotMatch"),
            ("nowhere", objects.environment, "NoSuchBucket"),
            (
                "backups",
                objects.environment | {"AWS_ACCESS_KEY_ID": ""},
                "AWS_ACCESS_KEY_ID",
            ),
        ):
            error = context.fulmar(
                "backup", "--data", server.data, "--to", f"s3://{bucket}/x", environment=environment, status=1
            )
            check(said in error and error.count("\n") <= 2, error)
