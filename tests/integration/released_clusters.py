"""The buckets, shards, drains and handles of releases before 0.4.0 (released/README.md) are whole after a migration."""

import base64
import functools
import json
import shutil
import signal
import time

from classic_client import Client
from confirmed_drains import await_well, drain, expect, troubles
from harness import case, check, free_address, same, until
from kept_messages import LARGE, QUICK, outlive_retention
from lost_drains import await_marks, shards_of_new_topics
from promises import NEWEST_FORMAT, OLDEST_RUNNING_FORMAT
from released import KEEP, MIGRATE, take, unpack
from replicas import FILL_SECONDS, Cluster
from reset_handles import ACCEPTED, settle
from s3_imitations import Bucket
from shards import MOVE_SECONDS, Shards
from tier import FLAGS, await_moved, check_whole, fill
from wrong_clocks import Clock

LARGE_BODIES = [f"{number:>7} ".encode() * 5000 for number in range(120)]
WITH_SHARDS = ["3762089", "f34cc78"]
WITH_REPLICAS = ["3762089", "f34cc78", "af129d0"]
WITH_BUCKETS = ["3762089", "f34cc78", "af129d0", "b80f9d7", "98815aa"]
KEEP_MESSAGES = KEEP[0]


def numbered(*prefixes):
    """The bodies that `send` has given these prefixes."""
    return {f"{prefix}-{number}" for prefix in prefixes for number in range(5)}


def bucket_in(context, folder):
    objects = context.stack.enter_context(Bucket())
    files = [path for path in (folder / "bucket").rglob("*") if path.is_file()]
    objects.objects |= {str(path.relative_to(folder / "bucket")): path.read_bytes() for path in files}
    return objects


class OldShards(Shards):
    """A cluster on the data folders in `folder`. Only its offset service and its registry run at first."""

    def __init__(self, context, folder, *flags, environment=None):
        self.context, self.folder, self.flags, self.environment, self.brokers = context, folder, flags, environment, {}
        place = {"data": folder / "offset", "endpoint": free_address(), "environment": environment}
        self.offset = context.server(*flags, role="offset", **place)
        routes = ("--registry.route_mode=gateway", f"--registry.offset_endpoints={self.offset.endpoint}")
        self.registry = context.server(*routes, role="registry", endpoint=free_address())
        self.ctl, self.json, self.receive = self.registry.ctl, self.registry.json, self.registry.receive

    def broker_flags(self, name):
        others = (f"--broker.offset_endpoints={self.offset.endpoint}", f"--broker.registries={self.registry.endpoint}")
        return [f"--broker.shard={name}", *others, "--broker.route_lifetime=1s", KEEP_MESSAGES, *self.flags]

    def start(self, *names, flags=()):
        for name in names:
            place = {"data": self.folder / name, "endpoint": free_address(), "environment": self.environment}
            self.brokers[name] = self.context.server(*self.broker_flags(name), *flags, role="broker", **place)
        self.await_serving(*names)
        return self

    def await_serving(self, *names):
        def serving():
            return {shard["name"] for shard in self.registry.cluster()["shards"] if shard["serving"]}

        until(lambda: serving() >= set(names), MOVE_SECONDS, f"{names} serve")

    def replace(self, name, source):
        """Puts the restore of a backup or a bucket in the place of a data folder."""
        restore(self.context, self.folder, name, source, self.environment)

    def names(self, *command):
        done = self.registry.run_ctl("--output", "json", *command)
        return {one["name"] for one in json.loads(done.stdout)} if done.returncode == 0 else set()

    def expect_only(self, wanted, topic, group):
        """The group gets these messages, and no others."""
        until(lambda: self.registry.run_ctl("topic", "describe", topic).returncode == 0, MOVE_SECONDS, topic)
        same(set(take(self.registry, topic, group, len(wanted))), wanted, f"{topic} for {group}")
        same(self.json("receive", topic, "--group", group, "--wait", "1s"), [], f"more of {topic} for {group}")


def restore(context, folder, name, source, environment=None):
    shutil.rmtree(folder / name, ignore_errors=True)
    context.fulmar("restore", "--from", source, "--data", folder / name, environment=environment)


def finalize(server):
    until(lambda: server.run_ctl("cluster", "finalize").returncode == 0, MOVE_SECONDS, "the upgrade is final")
    same(server.cluster()["formatVersion"], NEWEST_FORMAT)


def check_billing(server):
    check_whole(server, LARGE_BODIES)
    same(server.json("group", "describe", "billing")["lag"], 20, "the lag")


def bucket_is_restored(commit, context):
    folder = unpack(context, f"{commit}-bucket")
    objects = bucket_in(context, folder)
    before = dict(objects.objects)
    for name, source in (("of-bucket", "s3://backups/live/shard-0"), ("of-backup", folder / "backup")):
        restore(context, folder, name, source, objects.environment)
        server = context.server(KEEP_MESSAGES, data=folder / name, environment=objects.environment)
        check_billing(server)
        same(server.cluster()["formatVersion"], OLDEST_RUNNING_FORMAT)
        finalize(server)
        server.stop()
        check_billing(server.start())
    check(objects.objects == before, "a restore has changed the bucket")


def bucket_is_continued(commit, context):
    folder = unpack(context, f"{commit}-bucket")
    objects = bucket_in(context, folder)
    server = context.server(*FLAGS, KEEP_MESSAGES, data=folder / "data", environment=objects.environment)
    check_billing(server)

    more = fill(server, 60)
    await_moved(server, 5)
    until(lambda: any(more[-1] in piece for piece in list(objects.objects.values())), MOVE_SECONDS, "the upload")
    context.fulmar("backup", "--data", server.data, "--to", folder / "backup", environment=objects.environment)
    server.stop()

    for name, source in (("of-bucket", "s3://backups/live/shard-0"), ("of-backup", folder / "backup")):
        restore(context, folder, name, source, objects.environment)
        restored = context.server(KEEP_MESSAGES, data=folder / name, environment=objects.environment)
        check_whole(restored, LARGE_BODIES + more)


def check_shards(shards):
    """The data of KIND shards is whole, and the deletions and the drain that it holds have their effect."""
    for topic in ("t", "moved"):
        shards.expect_only(numbered("late", "later"), topic, "g")
    shards.expect_only(numbered("early", "earlier", "late", "later"), "t", "newcomer")
    until(lambda: "topic_deleted_here" in shards.brokers["b"].log.read_text(), MOVE_SECONDS, "b follows the deletions")
    shards.expect_only(numbered("new"), "again", "newcomer")
    same(shards.names("topic", "list"), {"t", "moved", "again"}, "topics")
    same(shards.names("group", "list"), {"g", "newcomer"}, "groups")
    same([one for one in shards.json("topic", "deleted") if not one.get("keptUntil")], [], "topics that are set aside")
    same(shards_of_new_topics(shards, "new"), {"a", "b"}, "the shards of new topics")


def shards_migrate(commit, context):
    shards = OldShards(context, unpack(context, f"{commit}-shards"), MIGRATE).start("a", "b", "c")

    check_shards(shards)
    await_well(shards)
    same(shards.registry.cluster()["formatVersion"], OLDEST_RUNNING_FORMAT)
    finalize(shards.registry)


def shards_are_restored(commit, context):
    folder = unpack(context, f"{commit}-shards")
    for name in ("offset", "a", "b", "c"):
        restore(context, folder, name, folder / "backup" / name)

    check_shards(OldShards(context, folder).start("a", "b", "c"))


def shard_returns_late(commit, from_backup, context):
    shards = OldShards(context, unpack(context, f"{commit}-shards"), MIGRATE).start("a", "c")
    shards.expect_only(numbered("new"), "again", "g")
    for server in (shards.offset, *shards.brokers.values()):
        server.stop()
        server.flags.remove(MIGRATE)
        server.start()
    if from_backup:
        shards.flags = ()
        shards.replace("b", shards.folder / "before-deletions/b")

    check_shards(shards.start("b"))


def drain_survives(source, context):
    folder = unpack(context, "3762089-shards")
    (folder / "b/drained-shards").unlink()
    marks = folder / "a/drained-shards"
    marks.write_text(f"damaged\n{marks.read_text()}")
    if source != "data":
        restore(
            context,
            folder,
            "a",
            (folder / "a").rename(folder / "copy") if source == "snapshot" else folder / "backup/a",
        )
    restore(context, folder, "offset", folder / "before-drain/offset")
    shards = OldShards(context, folder, MIGRATE).start("a", "b")
    same(shards_of_new_topics(shards, "first"), {"a", "b"}, "the shards of new topics")
    await_marks(shards, "c", is_drained=True)

    for server in (*shards.brokers.values(), shards.offset):
        server.stop(signal.SIGKILL)
        (server.data / "drained-shards").unlink(missing_ok=True)
    restore(context, folder, "offset", folder / "before-drain/offset")
    for server in (shards.offset, *shards.brokers.values()):
        server.start()

    same(shards_of_new_topics(shards, "second"), {"a", "b"}, "the shards of new topics, without the files")


def check_two_ids(shards):
    """The later topic has the name, and a merge gives it every message of the earlier one."""
    until(lambda: shards.names("topic", "deleted") == {"t"}, MOVE_SECONDS, "the earlier topic is set aside")
    until(lambda: "set_aside" in troubles(shards), MOVE_SECONDS, "the status says so")
    shards.expect_only(numbered("new"), "t", "g")
    same(shards.json("topic", "merge", "t")["waiting"], 5, "merged messages")
    shards.expect_only(numbered("old"), "t", "g")
    shards.expect_only(numbered("old", "new"), "t", "slow")


def two_ids_lose_nothing(source, context):
    folder = unpack(context, "3762089-two-ids")
    environment = bucket_in(context, folder).environment
    restored = {
        "data": {},
        "backups": {name: folder / "backup" / name for name in ("offset", "a", "b")},
        "bucket": {"a": "s3://backups/live/a"},
    }
    for name, backup in restored[source].items():
        restore(context, folder, name, backup, environment)
    flags = [] if source == "backups" else [MIGRATE]
    shards = OldShards(context, folder, *flags, environment=environment).start("b").start("a", flags=FLAGS)

    check_two_ids(shards)
    drain(shards)
    await_well(shards)
    finalize(shards.registry)


@case("two ids: the retention spares the topic that is set aside, and it can come back under another name")
def _(context):
    folder = unpack(context, "3762089-two-ids")
    shards = OldShards(context, folder, MIGRATE, environment=bucket_in(context, folder).environment)
    shards.start("a", flags=[*FLAGS, *QUICK, "--broker.retention.keep_unconsumed=1s"])
    until(lambda: shards.names("topic", "deleted") == {"t"}, MOVE_SECONDS, "the earlier topic is set aside")

    Client(shards.brokers["a"]).store("filler", [LARGE] * 30)  # That closes the segment of the old messages.
    outlive_retention(shards.brokers["a"])

    shards.start("b")
    away = shards.brokers["a"]
    away.stop()
    away.flags = [*shards.broker_flags("a"), *FLAGS]
    away.start()
    shards.await_serving("a")
    shards.ctl("topic", "undelete", "t", "--as", "earlier")
    shards.expect_only(numbered("old"), "earlier", "slow")
    shards.expect_only(numbered("new"), "t", "g")


@case("old shards: a deletion takes nothing that its topic or group has got since")
def _(context):
    shards = OldShards(context, unpack(context, "3762089-deletions"), MIGRATE).start("a")

    until(lambda: shards.names("group", "list") == {"g-busy", "g-quiet"}, MOVE_SECONDS, "the groups in use are back")
    until(lambda: shards.names("topic", "deleted") == {"used", "delayed"}, MOVE_SECONDS, "two topics are set aside")

    expect(shards, numbered("new"), "busy", "g-busy")
    until(lambda: "g-quiet" in shards.ctl("subscription", "list"), MOVE_SECONDS, "the other subscription is back")
    same(shards.names("topic", "list"), {"busy", "quiet"}, "topics")
    for topic in ("used", "delayed"):
        shards.ctl("topic", "undelete", topic)
        expect(shards, {"new"}, topic, "newcomer")
    await_well(shards)


class OldReplicas(Cluster):
    """Three brokers and three offset services on the data folders in `folder`."""

    def __init__(self, context, folder):
        self.folders = {role: iter(sorted(folder.glob(f"{role}-*"))) for role in ("offset", "broker")}
        super().__init__(context, KEEP_MESSAGES, offsets=3)

    def server(self, role, address, *flags):
        server = super().server(role, address, *flags)
        if role in self.folders:
            server.data, server.flags = next(self.folders[role]), [*server.flags, MIGRATE]
        return server


def replicas_migrate(commit, context):
    cluster = OldReplicas(context, unpack(context, f"{commit}-replicas"))
    late = {f"late-{number}" for number in range(6)}
    same(set(take(cluster.registry, "t-peers", "g-peers", 6)), late, "the rest of the group")

    def versions():
        return [one["formatVersion"] for one in cluster.registry.cluster()["services"] if one["log"]]

    until(lambda: versions() == [OLDEST_RUNNING_FORMAT] * 6, FILL_SECONDS, "every replica has migrated")
    for place, broker in enumerate(cluster.brokers):
        broker.stop()
        broker.flags.remove(MIGRATE)
        broker.start()
        cluster.lead_with(place)
        same(len(set(take(cluster.registry, "t-peers", f"g{place}", 10))), 10, "all messages")
    finalize(cluster.registry)


@case("old handles: those of 3762089 are valid after the migration, and after finalising", gate=True)
def _(context):
    folder = unpack(context, "3762089-handles")
    handles = json.loads((folder / "handles.json").read_text())
    batches = [bytes.fromhex(one) for one in handles["batches"]]
    same((base64.urlsafe_b64decode(handles["receipt"][:4])[0], batches[0][0]), (1, 4), "the versions of the handles")
    a_minute_later = (folder / "handles.json").stat().st_mtime + 60
    clock = Clock(context, int(a_minute_later - time.time()))
    server = context.server(data=folder / "data", environment=clock.environment)

    server.ctl("cluster", "finalize")
    server.stop()
    server.start()

    server.ctl("ack", "t", handles["receipt"], "--group", "g")
    same(settle(server, "stream", batches), {ACCEPTED}, "the batch")
    server.ctl("recall", "later", handles["recall"])
    server.ctl("transaction", "commit", handles["half"])


def register(name, function, *arguments, gate=False):
    case(name, gate=gate)(functools.partial(function, *arguments))


for commit in WITH_BUCKETS:
    is_first = commit == WITH_BUCKETS[0]
    register(f"old buckets: the bucket and the backup of {commit} restore", bucket_is_restored, commit, gate=is_first)
    register(f"old buckets: a server of {commit} goes on with its bucket and its backup", bucket_is_continued, commit)
for commit in WITH_SHARDS:
    register(f"old shards: those of {commit} migrate", shards_migrate, commit, gate=commit == "3762089")
    register(f"old shards: the backups of {commit} restore without --migrate", shards_are_restored, commit)
    register(f"old shards: one of {commit} returns late, and follows old deletions", shard_returns_late, commit, False)
    register(f"old shards: one of {commit} returns from an old backup", shard_returns_late, commit, True)
for source in ("data", "backup", "snapshot"):
    register(f"old shards: a drain in the {source} of a broker of 3762089 enters the logs", drain_survives, source)
for commit in WITH_REPLICAS:
    register(f"old replicas: those of {commit} migrate, and each leads without --migrate", replicas_migrate, commit)
for source in ("data", "backups", "bucket"):
    name = f"two ids: a topic has all its messages, from the {source} of 3762089"
    register(name, two_ids_lose_nothing, source, gate=source == "data")
