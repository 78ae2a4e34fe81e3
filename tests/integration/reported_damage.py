"""A backup or an upload that meets damage has the server repair it. A bucket says why it cannot fence."""

from changing_members import SECONDS, Machines, Peer
from flipped_bits import SMALL, Messages, close_offset_segment, repairs, scrubs
from harness import Context, case, check, same, until
from s3_servers import storage
from storage import flip, segments
from tier import await_uploaded, fill, tiered


@case("reported damage: a backup that meets some has its running server repair it, and then succeeds")
def _(context: Context) -> None:
    cluster = Machines(context, *SMALL, *scrubs("0s"), form=Peer)
    server = cluster.all[0].server
    Messages(cluster.registry)
    close_offset_segment(cluster.registry)
    cluster.await_well()

    for part in ("broker", "offset"):
        backup = ("backup", "--data", server.data, "--to", context.dir / f"backup-{part}")
        until(lambda p=part: len(segments(server, p)) > 1, SECONDS, "this replica has closed a segment")
        path = segments(server, part)[0]
        before = path.read_bytes()
        flip(path, 500_000)

        refusal = context.fulmar(*backup, status=1)

        check(f"{path} is damaged" in refusal and "repeat the backup" in refusal, refusal)
        until(lambda p=path, b=before: p.read_bytes() == b, SECONDS, f"{path} has its bytes again")
        context.fulmar(*backup)


@case("reported damage: an upload that meets some has it repaired, and goes on")
def _(context: Context) -> None:
    with storage(context) as objects:
        cluster = Machines(context, *SMALL, *scrubs("0s"), form=Peer)
        machine = cluster.all[0]
        cluster.lead_with(machine)
        Messages(cluster.registry)
        cluster.registry.ctl("send", "m", "the last message")
        cluster.await_well()
        same(machine.server.stop(), 0, "the exit code")
        flip(segments(machine.server)[0], 500_000)
        machine.server.flags += ("--broker.tier.location=s3://backups/live", "--broker.tier.upload_interval=1s")
        machine.server.environment.update(objects.environment)

        machine.server.start()
        cluster.await_well()
        cluster.lead_with(machine)

        await_uploaded(objects, b"the last message")
        until(lambda: repairs(machine.server) == 1, SECONDS, "the repair is counted")


@case("fence: a restore from a shard's object storage refuses the flag with the way out, and changes nothing")
def _(context: Context) -> None:
    with storage(context) as objects:
        await_uploaded(objects, fill(tiered(context, objects), 3)[-1])
        restore = ("--from", "s3://backups/live/shard-0", "--data", context.dir / "new", "--fence")

        for role in ((), ("standalone",)):
            refusal = context.fulmar("restore", *role, *restore, status=1, environment=objects.environment)

            check("--fence cannot be used" in refusal and "keep the old servers from running" in refusal, refusal)
            check(not (context.dir / "new").exists(), "the data folder was made")
