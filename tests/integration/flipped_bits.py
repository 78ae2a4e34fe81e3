"""A flipped bit in any file is repaired without an operator. Only damage without a good copy waits for one."""

import itertools
import json
import pathlib
import shutil
import time
from collections.abc import Iterator

from changing_members import SECONDS, Machines, Peer
from classic_client import Client
from harness import Context, Server, case, check, free_address, same, until
from storage import HEADER_BYTES, flip, segments
from wrong_clocks import Clock

BLOCK_BYTES = 4096
SMALL = ("--broker.log.segment_bytes=1MiB", "--broker.log.cache_bytes=1MiB", "--offset.log.segment_bytes=1MiB")
# The first two are segments.
LOG_FILES = ("closed", "open", "raft.state", "committed", "begin", "members")
INDEX_FILES = ("*.sst", "MANIFEST-*", "CURRENT", "OPTIONS-*", "IDENTITY")


def scrubs(interval: str) -> list[str]:
    return [f"--{part}.log.scrub_interval={interval}" for part in ("broker", "offset")]


def count(server: Server, event: str) -> int:
    return sum(one["event"] == event for one in server.events())


def repairs(server: Server) -> float:
    return server.metric("fulmar_log_repairs_total")


def findings(server: Server) -> dict[str, str]:
    said = json.loads(server.run_ctl("--output", "json", "cluster", "health").stdout or "{}")
    return {one["code"]: one["text"] for one in said.get("problems", ())}


def file_of(server: Server, part: str, kind: str) -> pathlib.Path:
    if kind in ("closed", "open"):
        return segments(server, part)[0 if kind == "closed" else -1]
    folder = server.data / part / ("log" if kind in LOG_FILES else "index")
    return max(folder.glob(kind), key=lambda path: (path.stat().st_size, path.name))


def flips(server: Server, part: str, kinds: tuple[str, ...], context: Context) -> Iterator[str]:
    """Stops the server, flips a bit in the first, a middle or the last block of a file, and launches it again."""
    for kind in kinds:
        for place in (0, 0.5, 1):
            same(server.stop(), 0, "the exit code")
            path = file_of(server, part, kind)
            size = len(path.read_bytes().rstrip(b"\0")) if path.suffix == ".seg" else path.stat().st_size
            block = int((size - 1) // BLOCK_BYTES * place) * BLOCK_BYTES
            offset = context.random.randrange(block, min(block + BLOCK_BYTES, size))
            flip(path, offset)
            server.launch()
            yield f"byte {offset} of {size} in {path}"
            if size <= BLOCK_BYTES:
                break


class Messages:
    """All that was acknowledged. Some of it is always still delayed, and the group `steady` keeps its progress."""

    def __init__(self, server: Server, large: int = 150) -> None:
        self.server, self.sent, self.groups = server, set(), 0
        self.steady: set[str] = set()
        server.ctl("topic", "create", "m", "--type", "mixed", "--queues", 2)
        self.send(large, size=16_000)
        self.send(1000, "--delay", "1s")

    def send(self, number: int, *options: str, size: int = 0) -> None:
        names = [str(len(self.sent) + one) for one in range(number)]
        self.server.ctl("send", "m", "--lines", *options, stdin="".join(f"{one} {'x' * size}\n" for one in names))
        self.sent.update(names)

    def send_more(self) -> None:
        self.send(3)
        self.send(3, "--delay", "1s")

    def receive(self, group: str, got: set[str]) -> None:
        missing = max(1, len(self.sent - got))
        options = ("--group", group, "--max", missing, "--ack", "--wait", "1s", "--invisible", "10s")
        lines = self.server.run_ctl("--output", "json", "receive", "m", *options).stdout.splitlines()
        got.update(json.loads(line)["body"].split()[0] for line in lines)

    def check_arrive(self, after: str, seconds: int = SECONDS) -> None:
        self.groups += 1
        for group, got in ((f"new-{self.groups}", set()), ("steady", self.steady)):
            until(lambda g=group, s=got: self.receive(g, s) or s == self.sent, seconds, f"{group} has all; {after}")
        self.send_more()


def close_offset_segment(server: Server) -> None:
    """Each reset writes the progress of all queues."""
    server.ctl("topic", "create", "wide", "--queues", 256)
    server.ctl("group", "create", "r" * 100)
    client = Client(server)
    for queue in range(256):
        client.try_send("wide", b"x", queue)
    ends = itertools.cycle(("latest", "earliest"))

    def is_closed() -> bool:
        server.ctl("group", "reset-offset", "r" * 100, "--topic", "wide", "--to", next(ends))
        return len(segments(server, "offset")) > 1

    until(is_closed, SECONDS, "the offset service begins its second segment")


def check_peers(context: Context, part: str, kinds: tuple[str, ...]) -> None:
    cluster = Machines(context, *SMALL, *scrubs("1s"), form=Peer)
    victim, messages = cluster.all[0], Messages(cluster.registry)
    if part == "offset" and "closed" in kinds:
        close_offset_segment(cluster.registry)
    for flipped in flips(victim.server, part, kinds, context):
        cluster.await_well()
        cluster.lead_with(victim)

        messages.check_arrive(flipped)

        cluster.await_well()
        check(victim.server.process.poll() is None, "it has ended after", flipped)
    # A backup verifies all of both logs.
    context.fulmar("backup", "--data", victim.server.data, "--to", context.dir / "backup")


def check_single(context: Context, part: str) -> None:
    server = context.server(*SMALL, *scrubs("1s"), endpoint=free_address())
    messages = Messages(server, large=10)
    for flipped in flips(server, part, (*INDEX_FILES, "raft.state"), context):
        messages.check_arrive(flipped)


for log in ("broker", "offset"):
    for what, files in (("log", LOG_FILES), ("index", INDEX_FILES)):
        case(f"flipped bits: with three peers, every message arrives after a flip in each file of the {log}'s {what}")(
            lambda context, part=log, kinds=files: check_peers(context, part, kinds)
        )
    case(f"flipped bits: with one server, every message arrives after a flip in each file of the {log}'s index")(
        lambda context, part=log: check_single(context, part)
    )


@case("flipped bits: a leader whose delivery meets damage repairs it at once, and goes on leading", gate=True)
def _(context: Context) -> None:
    cluster = Machines(context, *SMALL, *scrubs("0s"), form=Peer)
    leader = cluster.all[0].server
    until(leader._serving, SECONDS, "it has named the port of its metrics")
    cluster.lead_with(cluster.all[0])
    messages = Messages(cluster.registry)
    path = segments(leader)[0]
    before = path.read_bytes()
    flip(path, 500_000)

    messages.check_arrive("a flip at the leader", seconds=40)  # An unreadable message would wait for a minute.

    check(path.read_bytes() == before, "the file has its bytes again")
    until(lambda: repairs(leader) == 1, SECONDS, "the repair is counted")
    same(leader.metric("fulmar_broker_unreadable_messages_total"), 0, "messages that had to wait")
    same(count(leader, "listening"), 1, "starts")


@case("flipped bits: delayed messages come although a table that begins with timers cannot be entered")
def _(context: Context) -> None:
    clock, sent = Clock(context, 0), 0
    flags = ("--broker.index.memtable_bytes=1MiB", *scrubs("0s"))
    server = context.server(*flags, endpoint=free_address(), environment=clock.environment)
    server.ctl("topic", "create", "later", "--type", "delay", "--queues", 1)
    # Timers that are due at the same time would share their rows.
    lines = "".join(json.dumps({"body": "x", "delay": f"{3600 + number % 100}s"}) + "\n" for number in range(50_000))

    def tables_of_timers() -> list[pathlib.Path]:
        """A table begins with three lengths, and then has its first key."""
        return [path for path in (server.data / "broker" / "index").glob("*.sst") if path.read_bytes()[3:5] == b"wt"]

    while not sent or not tables_of_timers():
        check(sent < 2_000_000, "no table begins with timers")
        if sent:
            server.start()
        server.ctl("send", "later", "--from-json", stdin=lines)
        sent += 50_000
        same(server.stop(), 0, "the exit code")
    flip(tables_of_timers()[0], 100)
    clock.set_ahead(7200)

    server.launch()

    def released() -> int:
        said = server.run_ctl("--output", "json", "topic", "describe", "later").stdout
        return int(json.loads(said)["queueStates"][0]["nextOffset"]) if said else 0

    until(lambda: time.sleep(0.5) or released() == sent, 2 * SECONDS, f"all {sent} are released")
    (damage,) = (one["damage"] for one in server.events() if one["event"] == "index_damaged")
    check("index: scan" in damage, "the scan itself has noticed it:", damage)


@case("flipped bits: a running server builds both indexes again that rot, and needs no supervisor")
def _(context: Context) -> None:
    server = context.server(*SMALL, *scrubs("1s"), endpoint=free_address())
    messages = Messages(server, large=10)
    for part in ("broker", "offset"):
        same(server.stop(), 0, "the exit code")
        server.start()
        table = file_of(server, part, "*.sst")

        flip(table, table.stat().st_size // 3)

        until(lambda: count(server, "listening") == 2, SECONDS, "it starts again by itself")
        messages.check_arrive(f"a flip in {table}")


@case("flipped bits: an index that has fallen back to before the log's begin is built again")
def _(context: Context) -> None:
    """RocksDB does that if it takes damage of its manifest for a torn write."""
    flags = (*SMALL, "--broker.retention.bytes=2MiB", "--broker.retention.check_interval=200ms")
    server = context.server(*flags)
    server.ctl("topic", "create", "unread")
    same(server.stop(), 0, "the exit code")
    index, first = server.data / "broker" / "index", segments(server)[0]
    earlier = shutil.copytree(index, context.dir / "earlier")
    server.start().ctl("send", "unread", "--lines", stdin=f"{'x' * 16_000}\n" * 300)
    until(lambda: not first.exists(), SECONDS, "the retention removes the first segment")
    messages = Messages(server, large=0)
    same(server.stop(), 0, "the exit code")
    shutil.rmtree(index)
    earlier.rename(index)

    server.start()

    messages.check_arrive("an earlier index")


@case("flipped bits: three peers with damage at different places lose nothing, running or stopped")
def _(context: Context) -> None:
    cluster = Machines(context, *SMALL, *scrubs("1s"), form=Peer)
    servers, messages = [peer.server for peer in cluster.all], Messages(cluster.registry, large=0)
    for _ in range(30):  # Each send is an entry of its own.
        messages.send(1, size=100_000)
    messages.check_arrive("nothing")
    for is_running in (True, False):
        paths = [segments(server)[1 if is_running else -1] for server in servers]
        if not is_running:
            for server in servers:
                same(server.stop(), 0, "the exit code")
        size = min(len(path.read_bytes().rstrip(b"\0")) for path in paths) - HEADER_BYTES

        for number, path in enumerate(paths):
            flip(path, HEADER_BYTES + size * (2 * number + 1) // 6)

        for server in () if is_running else servers:
            server.launch()
        until(lambda: all(count(one, "log_repaired") for one in servers), SECONDS, "each repairs its log")
        cluster.await_well()
        messages.check_arrive("flips at all three")
        same([count(one, "log_damaged_and_set_aside") for one in servers], [0, 0, 0], "logs that were given up")


@case("flipped bits: damage without a good copy is named by the status and by health, until a good one is back")
def _(context: Context) -> None:
    cluster = Machines(context, *SMALL, *scrubs("1s"), form=Peer)
    messages = Messages(cluster.registry)
    paths = [segments(peer.server)[0] for peer in cluster.all]
    # Otherwise, the first one could be repaired before the last one is damaged.
    for peer in cluster.all[:2]:
        same(peer.server.stop(), 0, "the exit code")
    for path in paths:
        flip(path, 500_000)
    for peer in cluster.all[:2]:
        peer.server.launch()

    def named() -> list[str]:
        return [str(one) for one in cluster.status()["troubles"] if "log_damaged" in str(one)]

    until(lambda: len(named()) == 3, SECONDS, "the status names all three")
    check(all(paths[0].name in one for one in named()), named())
    until(lambda: "log_damaged" in findings(cluster.registry), SECONDS, "health names it")

    flip(paths[1], 500_000)

    cluster.await_well()
    messages.check_arrive("one copy is good again")


@case("flipped bits: a single server names the damage that a delivery meets, and delivers the rest")
def _(context: Context) -> None:
    server = context.server(*SMALL, *scrubs("0s"))
    messages, got = Messages(server), set()
    flip(segments(server)[0], 500_000)

    until(lambda: messages.receive("g", got) or len(got) == len(messages.sent) - 1, SECONDS, "all others arrive")

    until(lambda: "log_damaged" in findings(server), SECONDS, "health names it")
    check(segments(server)[0].name in findings(server)["log_damaged"], findings(server))
    check(server.run_ctl("cluster", "status").returncode != 0, "the status is not well")


@case("flipped bits: a peer that has lost a segment gets a new log, and needs no supervisor")
def _(context: Context) -> None:
    cluster = Machines(context, *SMALL, *scrubs("1s"), form=Peer)
    victim = cluster.all[0]
    cluster.lead_with(victim)
    messages = Messages(cluster.registry)

    segments(victim.server)[0].unlink()

    until(lambda: count(victim.server, "log_damaged_and_set_aside"), SECONDS, "it leaves, and begins anew")
    cluster.await_well()
    cluster.lead_with(victim)
    messages.check_arrive("a lost segment")
