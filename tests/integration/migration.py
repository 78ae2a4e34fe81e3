"""Who may migrate data of the formats 1 to 3, and what a crash or a full disk does to a migration."""

import contextlib
import functools
import hashlib
import itertools
import shutil
import signal
import subprocess
import time

from changing_members import SECONDS, Machines, Peer
from harness import ROOT, SMALL_SEGMENTS, Server, case, check, free_address, same, until
from lost_drains import await_marks, shards_of_new_topics
from promises import OLDEST_RUNNING_FORMAT, RELEASED
from released import KEEP, MIGRATE, check_everything, take, unpack
from released_clusters import (
    KEEP_MESSAGES,
    WITH_SHARDS,
    OldShards,
    bucket_in,
    check_shards,
    check_two_ids,
    finalize,
    numbered,
    restore,
)
from released_programs import last_release
from small_disks import ServerOnDisk, small_disk
from tier import FLAGS

TWO_WAYS = ("0.4.0", "cluster finalize", "--migrate")
FAULTS = {"kill -9": "FULMAR_KILLING_WRITE", "a full disk": "FULMAR_FIRST_FULL_WRITE"}
HIT = "hit write:"


def contents(folder):
    return {path: path.is_file() and hashlib.sha1(path.read_bytes()).hexdigest() for path in folder.rglob("*")}


def check_names_both_ways(text, format_version):
    for words in (f"format version {format_version}", *TWO_WAYS):
        check(words in text, f"{words!r} is missing in: {text[-1000:]}")


def check_refuses(server, format_version):
    """The server has been launched."""
    server.may_fail = True
    check(server.wait_end() > 0, "it has not failed:", server.text()[-1000:])
    check_names_both_ways(server.text(), format_version)


def check_unchanged(folder, before):
    after = contents(folder)
    same(
        sorted(str(path) for path in before.keys() | after.keys() if before.get(path) != after.get(path)), [], "changes"
    )


class OldPeers(Machines):
    """Peers on the data folders in `folder`. They are only launched."""

    def __init__(self, context, folder, numbers):
        self.context, self.folder, self.all = context, folder, [Peer(number) for number in numbers]

    def launch(self, *flags):
        for peer in self.all:
            peer.launch(self.context, self.all, KEEP_MESSAGES, *flags, data=self.folder / str(peer.number))
        return [peer.server for peer in self.all]

    def check_whole(self, group="g-new"):
        self.await_well()
        same(len(set(take(self.registry, "t-peers", group, 10))), 10, "all messages")

    def check_rest(self):
        rest = take(self.registry, "t-peers", "g-peers", 6)
        same((len(rest), self.registry.json("group", "describe", "g-peers")["lag"]), (6, 0), "the rest of the group")


def old_peers(context, format_version):
    if format_version == 2:
        return OldPeers(context, unpack(context, "b80f9d7-peers"), (1, 2, 3))
    return OldPeers(context, unpack(context, "b80f9d7") / "peers", (1, 2, 4))


def peers_refuse_and_migrate(format_version, context):
    peers = old_peers(context, format_version)
    before = contents(peers.folder)

    for server in peers.launch():
        check_refuses(server, format_version)
    check_unchanged(peers.folder, before)

    servers = peers.launch(MIGRATE)
    peers.check_whole()
    same(peers.registry.cluster()["formatVersion"], OLDEST_RUNNING_FORMAT)
    for server in servers:
        server.stop()
    peers.launch()
    peers.check_whole("g-later")
    peers.check_rest()


@case("migration: separate services refuse old data, name both ways, and change no byte", gate=True)
def _(context):
    for commit in WITH_SHARDS:
        folder = unpack(context, f"{commit}-shards")
        before = contents(folder)
        broker_flags = ("--broker.shard=a", f"--broker.offset_endpoints={free_address()}")

        check_refuses(Server(context, role="offset", data=folder / "offset").launch(), RELEASED[commit])
        check_refuses(Server(context, *broker_flags, role="broker", data=folder / "a").launch(), RELEASED[commit])

        check_unchanged(folder, before)


@case("migration: without an index, no leader serves old data, and the health names both ways")
def _(context):
    peers = old_peers(context, 3)
    for index in peers.folder.glob("*/*/index"):
        shutil.rmtree(index)

    servers = peers.launch()

    def says():
        return next((text for server in servers if MIGRATE in (text := server.run_ctl("cluster", "status").stdout)), "")

    check_names_both_ways(until(says, SECONDS, "the status says why nobody serves"), 3)
    check(servers[0].run_ctl("--timeout=2s", "send", "t-peers", "refused").returncode != 0, "it takes a message")
    for server in servers:
        server._serving()  # That finds the port of its metrics.
    check_names_both_ways(
        "".join(text for status, text in (one.http("/healthz") for one in servers) if status != 200), 3
    )
    for server in servers:
        server.stop()
    for server in peers.launch():
        check_refuses(server, 3)
    peers.launch(MIGRATE)
    peers.check_whole()
    peers.check_rest()


@case("migration: an old single server gets peers only with --migrate")
def _(context):
    data, first = unpack(context, "3762089"), Peer(1)
    check_refuses(first.launch(context, [first, Peer(2), Peer(3)], *KEEP, data=data).server, 2)

    cluster = Machines(context, *KEEP, MIGRATE, form=Peer, first=first, data=data)

    first.kill()
    until(lambda: cluster.registry.run_ctl("send", "t", "new").returncode == 0, SECONDS, "the others go on")
    same(len(set(take(cluster.registry, "t-normal", "g-new", 40))), 40, "all messages")


@case("migration: the settings for old formats are refused by name, and those of 0.4.0 are taken", gate=True)
def _(context):
    for key, refused, taken in (
        ("offset.first_format_version", (1, 2, 3), (0, 4, 5)),
        ("broker.index.format", (1, 2), ("auto", 3)),
    ):
        for value in refused:
            done = context.run_fulmar("config", "--check", f"--{key}={value}")
            check(done.returncode != 0 and key in done.stderr, done)
        for value in taken:
            context.fulmar("config", "--check", f"--{key}={value}")


def last_release_opens(commit, context):
    data, old = unpack(context, commit), last_release()
    server = context.server(*KEEP, data=data)
    # A message's last attempt ran out long ago.
    until(lambda: len(server.lines("dlq", "list", "g-dead")) == 4, SECONDS, "the overdue message is a dead letter")
    same(server.stop(), 0, "its end")

    context.bin = old
    server = context.server(*KEEP, data=data)

    same(server.cluster()["formatVersion"], OLDEST_RUNNING_FORMAT)
    check_everything(context, server, commit)


@case("migration: peers that 0.4.0 has finalised are upgraded one by one, without --migrate", older=True)
def _(context):
    new, context.bin = context.bin, last_release()
    peers = old_peers(context, 2)
    servers = peers.launch()
    peers.check_whole()
    peers.registry.ctl("cluster", "finalize")

    context.bin = new
    for server in servers:
        server.stop()
        server.start()
        peers.check_whole(f"g{server.number}")

    peers.check_rest()
    finalize(peers.registry)


@case("migration: so are separate services", older=True)
def _(context):
    new, context.bin = context.bin, last_release()
    shards = OldShards(context, unpack(context, "3762089-shards")).start("a", "b", "c")
    until(lambda: "topic_deleted_here" in shards.brokers["b"].text(), SECONDS, "b follows the deletions")
    until(lambda: shards.registry.run_ctl("cluster", "finalize").returncode == 0, SECONDS, "0.4.0 finalises")

    context.bin = new
    for server in (*shards.brokers.values(), shards.offset, shards.registry):
        server.stop()
        server.start()

    shards.await_serving("a", "b", "c")
    check_shards(shards)
    finalize(shards.registry)


@case("migration: separate services that 0.4.0 has run without finalising need --migrate, and take it", older=True)
def _(context):
    new, context.bin = context.bin, last_release()
    shards = OldShards(context, unpack(context, "3762089-shards")).start("a", "c")
    shards.expect_only(numbered("new"), "again", "g")
    servers = [*shards.brokers.values(), shards.offset, shards.registry]
    for server in servers:
        server.stop()

    context.bin, shards.flags = new, [MIGRATE]
    for server in reversed(servers):
        if server is not shards.registry:
            check_refuses(server.launch(), 2)
            server.flags.append(MIGRATE)
        server.start()

    check_shards(shards.start("b"))


def meets_fault(server, fault, write, has_migrated):
    """Runs the server with the fault at that write, ends it, and says whether it has got so far."""
    usual, library = server.environment, ROOT / "build/release/bin/libfulmar_failing_writes.so"
    failing = {"LD_PRELOAD": str(library), "FULMAR_WRITES_DIR": str(server.data), FAULTS[fault]: str(write)}
    server.environment = usual | failing
    server.launch()
    server.environment = usual

    def is_over():
        with contextlib.suppress(AssertionError):  # The server may end at any moment.
            return HIT in server.text() or (server._serving() and has_migrated())
        return not server.is_alive()

    until(is_over, SECONDS, f"write {write}, or the end of the migration")
    if HIT in server.text() and server.is_alive():
        time.sleep(0.3)  # The server goes on for a moment with its full disk.
    if server.is_alive():
        server.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            server.process.wait(2 if HIT in server.text() else SECONDS)
        server.close()
    status, was_hit = server.process.returncode, HIT in server.text()
    check(
        status == 0 or (was_hit and status in (1, -signal.SIGKILL)), f"it ended with {status}:", server.text()[-1000:]
    )
    return was_hit


def single_server(commit, context, fails):
    server = Server(context, *SMALL_SEGMENTS, *KEEP, data=unpack(context, commit))
    was_hit = fails(server, lambda: True)
    check_after_fault(server.start())
    return was_hit


def check_after_fault(server):
    same(server.cluster()["formatVersion"], OLDEST_RUNNING_FORMAT)
    same(len(set(take(server, "t-normal", "g-new", 40))), 40, "all messages")
    same(len(set(take(server, "t-fifo", "g-fifo", 16))), 16, "the rest of a group")
    until(lambda: "g-normal" in server.ctl("subscription", "list"), SECONDS, "the subscription of the old progress")
    same(server.json("group", "describe", "g-normal")["lag"], 30, "the lag")


def broker_of(shards, name, *flags):
    place = {"data": shards.folder / name, "endpoint": free_address(), "environment": shards.environment}
    return Server(shards.context, *SMALL_SEGMENTS, *shards.broker_flags(name), *flags, role="broker", **place)


def broker_with_drain(context, fails):
    """Only this broker's file knows of the drain."""
    folder = unpack(context, "3762089-shards")
    restore(context, folder, "offset", folder / "before-drain/offset")
    (folder / "b/drained-shards").unlink()
    shards = OldShards(context, folder, MIGRATE)
    broker = shards.brokers["a"] = broker_of(shards, "a")
    was_hit = fails(broker, lambda: True)
    broker.start()
    await_marks(shards, "c", is_drained=True)
    same(shards_of_new_topics(shards.start("b"), "new"), {"a", "b"}, "the shards of new topics")
    return was_hit


def broker_with_two_ids(context, fails):
    folder = unpack(context, "3762089-two-ids")
    shards = OldShards(context, folder, MIGRATE, environment=bucket_in(context, folder).environment).start("b")
    broker = shards.brokers["a"] = broker_of(shards, "a", *FLAGS)
    was_hit = fails(broker, lambda: shards.names("topic", "deleted"))
    broker.start()
    check_two_ids(shards)
    return was_hit


def survives(migrate, fault, writes, context):
    """Gives `migrate` fresh data for each of the writes, until it makes fewer. Returns how many were hit."""
    for count, write in enumerate(writes):
        try:
            was_hit = migrate(context, lambda server, done, write=write: meets_fault(server, fault, write, done))
        except AssertionError as error:
            raise AssertionError(f"{fault} at write {write}: {error}") from error
        for server in context.servers:
            server.close()
            server.log.unlink()
        context.servers.clear()
        context.stack.close()
        for folder in filter(lambda path: path.is_dir(), context.dir.iterdir()):
            shutil.rmtree(folder)
        if not was_hit:
            return count
    return len(writes)


def survives_at_every_write(migrate, fault, context):
    hit = survives(migrate, fault, itertools.count(1), context)
    check(hit >= LEAST_WRITES, f"only {hit} writes were seen")


def survives_at_some_writes(migrate, fault, context):
    same(survives(migrate, fault, context.random.sample(range(1, LEAST_WRITES), 3), context), 3, "writes that were hit")


@case("migration: a server whose real disk is full migrates once it has space again")
def _(context):
    with small_disk(context, 64) as disk:
        shutil.copytree(unpack(context, "f34cc78"), disk.seen, dirs_exist_ok=True)
        disk.fill()
        server = ServerOnDisk(context, disk, *KEEP).launch()
        until(lambda: not server.is_alive() or "listening" in server.text(), SECONDS, "it runs or gives up")
        server.close()
        disk.free()

        check_everything(context, server.start(), "f34cc78", rebuilds=False)
        server.close()


LEAST_WRITES = 20
MIGRATIONS = {
    "a server of f34cc78": functools.partial(single_server, "f34cc78"),
    "a server of b80f9d7": functools.partial(single_server, "b80f9d7"),
    "a broker with a drain": broker_with_drain,
    "a broker with two ids": broker_with_two_ids,
}
for fault in FAULTS:
    for who, migrate in MIGRATIONS.items():
        case(f"migration: {who} survives {fault} at every write", sanitized=False)(
            functools.partial(survives_at_every_write, migrate, fault)
        )
    case(f"migration: a server survives {fault} at three writes", gate=True, sanitized=False)(
        functools.partial(survives_at_some_writes, MIGRATIONS["a server of f34cc78"], fault)
    )
for format_version in (2, 3):
    case(
        f"migration: peers refuse old data of format {format_version}, and take it with --migrate",
        gate=format_version == 3,
    )(functools.partial(peers_refuse_and_migrate, format_version))
for commit in (commit for commit, version in RELEASED.items() if version < OLDEST_RUNNING_FORMAT):
    case(f"migration: 0.4.0 opens the migrated data of {commit}", older=True)(
        functools.partial(last_release_opens, commit)
    )
