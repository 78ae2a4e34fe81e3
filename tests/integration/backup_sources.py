"""What a backup and a restore make of folders that are incomplete, restored, contradicted or changing."""

import json
import os
import shutil
import signal

from backups import LAST_BACKUP, backed_up, filled, listed, restored
from classic_client import Client
from harness import case, check, same, until
from lost_drains import drain, shards_of_new_topics
from replicas import FILL_SECONDS, Cluster
from shards import Shards
from storage import flip, segments
from tier import check_whole, fill

SMALL = "--broker.log.segment_bytes=1MiB"


def last_segment(folder):
    return max(folder.glob("broker/log/segments/*.seg"))


LOSSES = {
    "its last segment": lambda folder: last_segment(folder).unlink(),
    "the end of a segment": lambda folder: os.truncate(last_segment(folder), 100_000),
    "all entries of a segment": lambda folder: os.truncate(last_segment(folder), 4096),
    "its state": lambda folder: (folder / "broker/log/raft.state").unlink(),
}


def check_refused(context, data, lose, backup=True):
    """Without --partial, no command takes a copy of `data` that has this loss for whole."""
    number = context.next_number()
    copy = shutil.copytree(data, context.dir / f"copy-{number}")
    context.fulmar("backup", "verify", "--from", copy)
    lose(copy)
    context.fulmar("backup", "verify", "--from", copy, status=1)
    restore = ("restore", "--from", copy, "--data", f"restored-{number}")
    check("--partial" in context.fulmar(*restore, status=1), "the way on")
    done = context.run_fulmar(*restore, "--partial")
    check(done.returncode == 0 and "INCOMPLETE" in done.stderr, done.stderr)
    if backup:
        context.fulmar("backup", "--data", copy, "--to", f"backup-{number}", status=1)
    return copy


def await_state_in_last_segment(server):
    """raft.state has the committed end at byte 56."""
    base = int(segments(server)[-1].stem)
    state = server.data / "broker/log/raft.state"
    until(lambda: int.from_bytes(state.read_bytes()[56:64], "little") > base, 30, "the server notes its segment")


@case("backups: a copy of a stopped server's folder that has lost a part is refused")
def _(context):
    server, bodies = filled(context)
    server.stop()
    check_whole(restored(context, source=server.data), bodies)

    for lose in LOSSES.values():
        check_refused(context, server.data, lose)
    for folder in ("broker", "offset", "broker/log"):
        check_refused(context, server.data, lambda copy, folder=folder: shutil.rmtree(copy / folder))
    check_refused(context, server.data, lambda copy: [flip(copy / "offset/log/raft.state", at) for at in (20, 4116)])


@case("backups: a copy of a killed server's folder that has lost its end is refused", gate=True)
def _(context):
    server, bodies = filled(context)
    await_state_in_last_segment(server)
    server.stop(signal.SIGKILL)
    check_whole(restored(context, source=server.data), bodies)

    for loss in ("its last segment", "the end of a segment"):
        check_refused(context, server.data, LOSSES[loss])


@case("backups: a copy of a killed replica's folder that has lost its end is refused, also by a recovery")
def _(context):
    cluster = Cluster(context, SMALL)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    leader = cluster.brokers[cluster.leader()]
    fill(leader, 70)
    note = leader.data / "broker/log/committed"
    until(lambda: int(note.read_text().split()[2]) > int(segments(leader)[-1].stem) + 200_000, 30, "the commit note")
    for broker in (leader, *cluster.brokers):
        broker.stop(signal.SIGKILL)
    check("UNCHECKED" in context.run_fulmar("backup", "verify", "--from", leader.data).stderr, "a warning")

    check_refused(context, leader.data, lambda copy: (copy / "broker/log.damaged").mkdir(), backup=False)
    for loss in ("the end of a segment", "its last segment"):
        copy = check_refused(context, leader.data, LOSSES[loss], backup=False)
        check("lost entries" in context.fulmar("recover", "broker", "--data", copy, *leader.flags, status=1), "why")
    said = context.fulmar("backup", "--data", copy, "--to", "backup", status=1, seconds=120)
    check("had been committed" in said, said)


@case("backups: what an unfinished restore has left is no source", gate=True)
def _(context):
    backed_up(context)
    max(context.dir.glob("backup/pieces/broker-*")).unlink()
    context.fulmar("restore", "--from", "backup", "--log", "broker", "--data", "half", status=1)

    for command in (("restore", "--data", "r"), ("backup", "verify")):
        check("has not finished" in context.fulmar(*command, "--from", "half", status=1), "why")


def rows(context, target):
    return json.loads(context.fulmar("backup", "list", "--from", target, "--output", "json"))


def restore_in_place(context, server, *flags):
    server.listen = server.endpoint
    server.stop()
    shutil.rmtree(server.data)
    context.fulmar("restore", "--from", "backup", "--data", server.data, *flags)


@case("backups: a shard and the offset service go on with their shared target after either was restored from it")
def _(context):
    shards = Shards(context, "a")
    servers = {"broker": shards.brokers["a"], "offset": shards.offset}
    shards.ctl("topic", "create", "t", "--queues", 1)
    sent = []

    def send_and_back_up():
        body = str(len(sent))
        until(lambda: shards.registry.run_ctl("send", "t", body).returncode == 0, 60, "a send")
        sent.append(body)
        shards.offset.await_recovery()
        shards.ctl("group", "create", f"g{body}")
        for server in servers.values():
            newest = 2 * len(sent) - 2 + (server is shards.offset)
            context.fulmar("backup", "--data", server.data, "--to", "backup", "--take-over", newest)

    send_and_back_up()
    for log, server in servers.items():
        restore_in_place(context, server)
        server.start()
        send_and_back_up()
        send_and_back_up()
        context.fulmar("backup", "--data", server.data, "--to", f"own-{log}")
        same([row["log"] for row in rows(context, f"own-{log}")], [log], "logs in a new target")

        restore_in_place(context, server, "--log", log)
        same([path.parent.name for path in server.data.glob("*/log")], [log], "restored logs")
        server.start()
        send_and_back_up()

    same({one["body"] for one in shards.receive("t", "reader", len(sent))}, set(sent), "messages")
    said = context.fulmar("restore", "--from", "own-broker", "--log", "offset", "--data", "r", status=1)
    check("has no log 'offset'" in said, said)


@case("backups: a restored log counts as backed up at the time of its generation", gate=True)
def _(context):
    server, _ = backed_up(context)
    first = server.metric(LAST_BACKUP)
    check(first > 0, "the metric")
    fill(server, 1)
    context.fulmar("backup", "--data", server.data, "--to", "backup")

    restore_in_place(context, server, "--generation", 1)
    context.fulmar("backup", "--data", server.data, "--to", "copy")
    same(rows(context, "copy")[0]["time"], rows(context, "backup")[0]["time"], "the time of a copy of the copy")
    server.listen = "127.0.0.1:0"
    context.fulmar("backup", "--data", server.start().data, "--to", "backup", status=1)

    same(server.metric(LAST_BACKUP), first, "after a restore")
    server.stop()
    same(restored(context, source=server.data).metric(LAST_BACKUP), first, "after a restore from a snapshot")


@case("backups: a drain outlives the restore of a whole cluster with an older offset service")
def _(context):
    shards = Shards(context, "a", "b")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "offset-backup")
    drain(shards, "b")
    broker = shards.brokers["a"]
    context.fulmar("backup", "--data", broker.data, "--to", "backup")
    shards.brokers["b"].stop()

    shards.offset.listen = shards.offset.endpoint
    shards.offset.stop()
    shutil.rmtree(shards.offset.data)
    restore_in_place(context, broker)
    context.fulmar("restore", "--from", "offset-backup", "--data", shards.offset.data)
    shards.offset.start()
    broker.start()

    same(shards_of_new_topics(shards, "new"), {"a"}, "shards")


@case("backups: entries that a start from a snapshot has lost stay in the target, and nobody is told to give them up")
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    cluster.send(2, "before")
    leader = cluster.leader()
    intact, forgetful, behind = (cluster.brokers[(leader + step) % 3] for step in range(3))
    forgetful.stop()
    shutil.copytree(forgetful.data, context.dir / "snapshot")
    forgetful.start()
    behind.stop()
    cluster.send(10, "acknowledged")
    forgetful.stop()
    intact.stop()
    context.fulmar("backup", "--data", intact.data, "--to", "backup", "--partial", seconds=120)
    same(listed(context), {1: "unchecked"}, "generations")
    shutil.rmtree(forgetful.data)
    (context.dir / "snapshot").rename(forgetful.data)
    forgetful.launch()
    behind.launch()
    until(lambda: cluster.registry.run_ctl("send", "t", "other").returncode == 0, FILL_SECONDS, "the two serve")
    cluster.send(20, "later")
    intact.launch()

    said = context.fulmar("backup", "--data", behind.data, "--to", "backup", "--keep", 1, status=1, seconds=120)
    check("the last entries of the generation before" in said or "does not continue" in said, said)
    said = context.fulmar("backup", "--data", intact.data, "--to", "other", status=1, seconds=120)
    check("only copy" in said and "is behind" not in said, said)


@case("backups: a compacted topic is whole in each generation that was made while retention deleted segments")
def _(context):
    server = context.server(SMALL, "--broker.retention.bytes=3MiB", "--broker.retention.check_interval=20ms")
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("topic", "create", "state", "--queues", 1, "--compact", "on")
    latest, days = {}, []
    for day in range(6):
        for key in ("once", "often") if day == 0 else ("often",):
            latest[key] = f"{key}-{day}"
            server.ctl("send", "state", latest[key], "--key", key)
        last = fill(server, 60)[-1]
        context.fulmar("backup", "--data", server.data, "--to", "backup")
        days.append((set(latest.values()), last))
    until(lambda: int(segments(server)[0].stem) > 0, 60, "retention")

    for number, (state, last) in enumerate(days, 1):
        copy = restored(context, "--generation", number)
        found = {one["body"] for one in copy.lines("message", "find", "state")}
        check(state <= found, f"generation {number} has {found}")
        check(last in (body for _, body in Client(copy).read("t")), f"generation {number} lacks its last message")
        copy.stop()


@case("backups: the address of another storage is not taken for a folder")
def _(context):
    server = context.server()
    server.ctl("send", "t", "one")
    for target in ("gs://bucket/x", "S3://bucket/x", "s3:/bucket/x", "host:backups", "s3//bucket/x", "~/copies"):
        done = context.run_fulmar("backup", "--data", server.data, "--to", target)
        check(done.returncode != 0 and "expected a folder or s3://" in done.stderr, done.stderr)
    same(list(context.dir.glob("*:*")), [], "folders")
    done = context.run_fulmar("backup", "--data", server.data, "--to", server.data / "copies")
    check(done.returncode == 1 and "inside the data folder" in done.stderr, done.stderr)
    check(not (server.data / "copies").exists(), "nothing is written there")
