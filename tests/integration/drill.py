"""The worst days of a cluster, one after the other and under traffic, each repaired as the manual says."""

import contextlib
import functools
import itertools
import json
import shutil
import signal
import threading
import time

import tier
from archive import Archive, Database
from classic_client import Client
from harness import SMALL_SEGMENTS, Server, case, check, free_address, same, until
from replicas import replicas
from s3_servers import storage

SECONDS = 180


def patiently(condition, what):
    """For conditions that start a program each time."""
    return until(lambda: condition() or time.sleep(0.5), SECONDS, what)


class Site:
    """A registry, and three replicas of the offset service and of the shards a and b."""

    def __init__(self, context, objects):
        self.context, self.objects = context, objects
        offsets = self.replicated("offset")
        endpoints = ",".join(server.listen for server in offsets)
        self.registry = Server(
            context,
            "--registry.route_mode=gateway",
            "--registry.offset_endpoints=" + endpoints,
            role="registry",
            endpoint=free_address(),
        )
        flags = [*tier.FLAGS, "--broker.offset_endpoints=" + endpoints, "--broker.registries=" + self.registry.listen]
        self.shards = {name: self.replicated("broker", "--broker.shard=" + name, *flags) for name in "ab"}
        self.start(context.servers)
        self.await_whole()

    def replicated(self, role, *flags):
        addresses = [free_address() for _ in range(3)]
        flags = [*SMALL_SEGMENTS, *flags, f"--{role}.replicas={replicas(addresses)}"]
        return [
            Server(self.context, *flags, role=role, endpoint=address, environment=self.objects.environment)
            for address in addresses
        ]

    def start(self, servers):
        for server in servers:
            server.launch()
        for server in servers:
            until(server._serving, SECONDS, f"it serves; {server.log}")

    def fulmar(self, *arguments, **options):
        return self.context.fulmar(*arguments, environment=self.objects.environment, seconds=SECONDS, **options)

    def voters(self, shard):
        """Those that answer, the leader first."""
        done = self.registry.run_ctl("--output", "json", "shard", "list", shard)
        members = json.loads(done.stdout)[0]["replicas"] if done.returncode == 0 else []
        return [one for role in ("leader", "follower") for one in members if one["role"] == role and one["active"]]

    def await_level(self, shard):
        """The shard's brokers, the leader first, once all have the same log."""

        def level():
            voters = self.voters(shard)
            return [one["lag"] for one in voters] == [0, 0, 0] and voters

        return [self.shards[shard][one["id"] - 1] for one in patiently(level, f"the replicas of {shard} are level")]

    def await_status(self, code):
        patiently(lambda: self.registry.run_ctl("cluster", "status").returncode == code, f"cluster status says {code}")

    def await_whole(self):
        for shard in self.shards:
            self.await_level(shard)
        self.await_status(0)


class Traffic:
    """A producer and the group `busy`, which never stop, and what every group has got."""

    def __init__(self, registry):
        self.registry = registry
        self.stored = {"a": [], "b": []}  # the bodies that each shard has acknowledged
        self.at_risk = set()  # of these, what the manual does not promise
        self.got = {"busy": set(), "idle": set(), "new": set()}
        self.turn, self.over = threading.Lock(), threading.Event()
        self.threads = [threading.Thread(target=work) for work in (self.produce, self.consume)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        for thread in self.threads:
            thread.join()

    def produce(self):
        for number, shard in enumerate(itertools.cycle(self.stored)):
            if self.over.wait(0.2):
                return
            body = f"order-{number:06}"
            with self.turn:
                if self.registry.run_ctl("send", f"orders-{shard}", body).returncode == 0:
                    self.stored[shard].append(body)

    def consume(self):
        while not self.over.wait(0.5):
            self.receive("busy")

    def receive(self, group):
        for shard in self.stored:
            options = ["--group", group, "--max", 32, "--ack", "--wait", "100ms"]
            done = self.registry.run_ctl("--output", "json", "receive", f"orders-{shard}", *options)
            self.got[group] |= {json.loads(line)["body"] for line in done.stdout.splitlines()}
        return self.got[group]

    def promised(self):
        return {*self.stored["a"], *self.stored["b"]} - self.at_risk

    def await_more(self, shard, count):
        wanted = len(self.stored[shard]) + count
        until(lambda: len(self.stored[shard]) >= wanted, SECONDS, f"shard {shard} takes messages")

    def catch_up(self, group):
        wanted = self.promised()
        with contextlib.suppress(AssertionError):
            patiently(lambda: wanted <= self.receive(group), "")
        same(sorted(wanted - self.got[group]), [], f"what {group} never got")


def lose_disks(brokers):
    for broker in brokers:
        broker.close()
    for broker in brokers:
        shutil.rmtree(broker.data)


def lose_consumed_messages(site, traffic, shard, brokers, safe):
    """The groups consume beyond the first `safe` messages of the shard, and then these brokers lose their disks."""
    traffic.await_more(shard, 12)
    traffic.catch_up("idle")
    traffic.await_more(shard, 2)
    lose_disks(brokers)
    with traffic.turn:
        traffic.at_risk |= set(traffic.stored[shard][safe:])
    site.await_status(8)


def go_on_from(site, traffic, shard, first):
    """Starts the repaired replica and then the empty ones. The idle group comes only when another one leads."""
    site.start([first])
    reported = {event["group"] for event in first.events() if event["event"] == "progress_taken_back"}
    check("idle" in reported, "the loss is not reported", first.log)
    site.await_status(7)
    site.start([broker for broker in site.shards[shard] if broker is not first])
    traffic.await_more(shard, 10)
    site.await_whole()
    patiently(lambda: site.registry.run_ctl("shard", "transfer", shard).returncode == 0, "another one leads")
    traffic.catch_up("idle")


def lose_one_disk(site, traffic):
    """docs/repair.md, "Replace a node"."""
    leader = site.await_level("a")[0]
    lose_disks([leader])
    traffic.await_more("a", 5)
    site.await_status(7)
    site.start([leader])
    site.await_whole()


def lose_a_majority(site, traffic):
    """docs/lost-majority.md. The survivor is behind the others, and behind the bucket."""
    safe = len(traffic.stored["a"])
    *others, survivor = site.await_level("a")
    survivor.stop(signal.SIGKILL)
    lose_consumed_messages(site, traffic, "a", others, safe)

    recover = ["recover", "broker", "--data", survivor.data, *survivor.flags]
    warning = site.fulmar(*recover, status=1)
    check("LOST FOR EVER" in warning and "DAMAGED" not in warning, warning)
    site.fulmar(*recover, "--confirm", warning.split("--confirm")[-1].strip())
    go_on_from(site, traffic, "a", survivor)


def lose_a_shard(site, traffic):
    """docs/restore.md, "Restore a shard from the bucket". The last uploads never arrive."""
    safe, brokers = len(traffic.stored["b"]), site.shards["b"]
    has_last = functools.cache(lambda piece: traffic.stored["b"][safe - 1].encode() in piece.read_bytes())
    patiently(lambda: any(map(has_last, site.objects.find("live/b/", ".piece"))), "the bucket has these messages")
    site.objects.process.send_signal(signal.SIGSTOP)
    lose_consumed_messages(site, traffic, "b", brokers, safe)
    site.objects.process.send_signal(signal.SIGCONT)

    site.fulmar("restore", "--from", "s3://backups/live/b", "--data", brokers[0].data)
    go_on_from(site, traffic, "b", brokers[0])


def move_to_the_bucket(site, traffic):
    """From here on, the first messages are on no disk."""
    for shard in site.shards:
        traffic.await_more(shard, 5)
    traffic.catch_up("idle")
    for shard, brokers in site.shards.items():
        Client(site.await_level(shard)[0]).store("ballast", [site.context.random.randbytes(300_000)] * 12)
        for broker in brokers:
            tier.await_moved(broker, 1)


def check_archive(traffic, database):
    def rows():
        return [row[0] for row in database.ask("SELECT body FROM fulmar_messages")]

    with contextlib.suppress(AssertionError):
        patiently(lambda: traffic.got["new"] <= set(rows()), "")
    archived = rows()
    same(sorted(traffic.got["new"] - set(archived)), [], "not archived")
    same(sorted({body for body in traffic.promised() if archived.count(body) > 1}), [], "archived twice")


@case(
    "drill: one disk, a majority and a whole shard are lost; every group and the archive get what the manual promises"
)
def _(context):
    with storage(context) as objects, contextlib.ExitStack() as running:
        database = Database(context)
        database.start()
        running.callback(database.stop)
        site = Site(context, objects)
        # One topic on each, so that it is known where a message is. A send that the registry repeats is stored once.
        for shard in site.shards:
            site.registry.ctl("topic", "create", f"orders-{shard}", "--shards", shard, "--dedup-window", "1h")
        site.registry.ctl("topic", "create", "ballast", "--queues", 1)
        running.callback(Archive(context, site.registry, database, "--archive.topics=orders-a,orders-b").start().kill)

        with Traffic(site.registry) as traffic:
            for step in (move_to_the_bucket, lose_one_disk, lose_a_majority, lose_a_shard):
                step(site, traffic)

        for group in traffic.got:
            traffic.catch_up(group)
        for shard, bodies in traffic.stored.items():
            check(set(bodies) - traffic.got["new"], f"the drill has cost shard {shard} no message")
        check_archive(traffic, database)
        site.await_status(0)
