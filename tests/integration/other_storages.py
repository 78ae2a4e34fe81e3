"""Backups, tiered storage and `fulmar check-bucket` with storages that differ from Amazon's."""

import shutil
import signal

from harness import case, check, free_address, same, until
from s3_imitations import (
    AlibabaOss,
    BehindFirewall,
    FailingOnParts,
    WithMarkers,
    WithOnePage,
    WithoutDeleting,
    WithoutTokens,
    WithWrongRanges,
)
from s3_servers import environment_for, minio, seaweedfs, storage
from tier import SECONDS, await_moved, check_whole, fill, tiered

CHECK = ["check-bucket", "s3://backups/tried"]


def add_restore_case(kind, what):
    @case(f"other storages: a shard comes back from its backup and from its bucket if {what}", gate=kind is AlibabaOss)
    def _(context):
        with kind() as bucket:
            server = tiered(context, bucket)
            bodies = fill(server, 100)
            await_moved(server, 2)
            until(lambda: any(bodies[-1] in one for one in list(bucket.objects.values())), SECONDS, "all is uploaded")
            context.fulmar("backup", "--data", server.data, "--to", "s3://backups/copy", environment=bucket.environment)
            context.fulmar("backup", "verify", "--from", "s3://backups/copy", environment=bucket.environment)

            for source in ("s3://backups/live/shard-0", "s3://backups/copy"):
                server.stop(signal.SIGKILL)
                shutil.rmtree(server.data)
                context.fulmar("restore", "--from", source, "--data", server.data, environment=bucket.environment)
                check_whole(server.start(), bodies)


add_restore_case(AlibabaOss, "ranges beyond the end are ignored, as by Alibaba OSS")
add_restore_case(WithoutTokens, "lists are cut off without a token")
add_restore_case(WithMarkers, "lists have markers")
add_restore_case(WithoutDeleting, "nothing may be deleted")


@case("other storages: check-bucket passes what works, leaves nothing behind, and names what fails", gate=True)
def _(context):
    for kind in (BehindFirewall, AlibabaOss, WithoutTokens, WithMarkers):
        with kind() as bucket:
            check("can use s3://backups/tried" in context.fulmar(*CHECK, environment=bucket.environment), kind)
            same(bucket.objects, {}, "what is left")
    for kind, step, why in [
        (WithWrongRanges, "read a part of it", "are not those that were written"),
        (WithOnePage, "list a folder in several pages", "cuts the list off after 2 names"),
        (WithoutDeleting, "delete objects", "AccessDenied"),
    ]:
        with kind() as bucket:
            done = context.run_fulmar(*CHECK, environment=bucket.environment)
            check(done.returncode == 1 and done.stdout.endswith(f"FAILED  {step}\n") and why in done.stderr, done)
            check(kind is WithoutDeleting or not bucket.objects, "something is left")
    nowhere = environment_for(f"http://{free_address()}")
    check("expected s3://" in context.fulmar("check-bucket", "/backups", status=2, environment=nowhere), "a folder")


@case("other storages: check-bucket names the folder that it could not empty")
def _(context):
    with FailingOnParts() as bucket:
        done = context.run_fulmar(*CHECK, environment=bucket.environment)
        check(bucket.objects and "objects remain in s3://backups/tried/check-" in done.stderr, done)


@case("other storages: check-bucket passes MinIO and SeaweedFS, and names a wrong secret and a missing bucket")
def _(context):
    for kind in (minio, seaweedfs):
        with storage(context, context.dir / kind.__name__, kind) as objects:
            context.fulmar(*CHECK, environment=objects.environment, seconds=90)
            same(objects.find("tried", "/a"), [], "what is left")
            wrong = objects.environment | {"AWS_SECRET_ACCESS_KEY": "mistyped"}
            check("SignatureDoesNotMatch" in context.fulmar(*CHECK, status=1, environment=wrong), kind)
            if kind is minio:  # SeaweedFS makes the bucket
                missing = context.fulmar("check-bucket", "s3://other", status=1, environment=objects.environment)
                check("NoSuchBucket" in missing, missing)


@case("other storages: no segment leaves the disk until the storage has passed its check")
def _(context):
    with WithOnePage() as bucket:
        server = tiered(context, bucket)
        bodies = fill(server)

        until(lambda: any(bodies[-1] in one for one in list(bucket.objects.values())), SECONDS, "all is uploaded")
        until(lambda: server.metric("fulmar_tier_local_bytes") >= 6 << 20, SECONDS, "that round has ended")
        same((server.metric("fulmar_tier_moved_bytes"), server.metric("fulmar_tier_failing")), (0, 1))
        check("fails the check 'list a folder" in server.run_ctl("cluster", "status").stdout, "the status")

        bucket.place_in = lambda query: query.get("start-after", "")
        await_moved(server)
        check_whole(server, bodies)
