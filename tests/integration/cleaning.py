"""Compacted topics, and segments that leave the disk although some of their messages stay."""

import pathlib
import shutil
import signal

from classic_client import Client
from harness import case, check, same, until
from replicas import FILL_SECONDS, Cluster

FLAGS = ["--broker.log.segment_bytes=1MiB", "--broker.retention.check_interval=1s"]
SECONDS = 90


def fill(server):
    """8 MiB of replaced messages, between a few that stay. Returns those, by topic, with their offsets."""
    server.ctl("topic", "create", "prices", "--queues", 1, "--compact", "on")
    server.ctl("topic", "create", "orders", "--queues", 1)
    for topic in ("prices", "orders"):
        until(lambda topic=topic: Client(server).try_pull(topic, 0)[0] == 19, SECONDS, "the topic is known")
    client, latest, orders = Client(server), {}, []
    for number in range(256):
        key, body = (number if number % 100 == 0 else 1 + number % 3), b"%4d" % number * 8192
        same(client.try_send("prices", body, properties=f"KEYS\x01k{key}\x02"), (0, ""), "a send")
        latest[key] = (number, body)
        if number % 16 == 0:
            orders.append(b"order %d" % number)
            client.store("orders", orders[-1:])
    return {"prices": sorted(latest.values()), "orders": list(enumerate(orders))}


def await_cleaned(broker):
    segments = pathlib.Path(broker.data) / "broker/log/segments"

    def is_cleaned():
        bases = [int(segment.stem) for segment in segments.glob("*.seg")]
        return bases and min(bases) > 6 << 20

    until(is_cleaned, SECONDS, "the old segments have left the disk")


def check_exactly(server, kept):
    for topic, messages in kept.items():
        found = list(Client(server).read(topic))
        check(found == messages, topic, [offset for offset, _ in found])


@case(
    "cleaning: the latest message of each key and other topics outlive their segments, kill -9 and a lost index",
    gate=True,
)
def _(context):
    server = context.server(*FLAGS)
    kept = fill(server)

    await_cleaned(server)

    same(server.metric("fulmar_broker_compacted_total"), 256 - len(kept["prices"]), "compacted")
    check_exactly(server, kept)
    server.stop(signal.SIGKILL)
    shutil.rmtree(pathlib.Path(server.data) / "broker/index")
    server.start()
    check_exactly(server, kept)
    check("has no key" in server.run_ctl("send", "prices", "no key").stderr, "a message without a key")
    refused = server.run_ctl("topic", "update", "prices", "--max-messages", 5)
    check("cannot be compacted" in refused.stderr, refused.stderr)


@case("cleaning: followers free their disks too, and a replica that is filled anew has what was carried")
def _(context):
    cluster = Cluster(context, *FLAGS)
    kept = fill(cluster.registry)
    for broker in cluster.brokers:
        await_cleaned(broker)

    new = cluster.leader()
    cluster.brokers[new].stop(signal.SIGKILL)
    shutil.rmtree(cluster.brokers[new].data)
    cluster.brokers[new].start()
    await_cleaned(cluster.brokers[new])
    until(lambda: cluster.follows(new), FILL_SECONDS, "it has everything again")
    check_exactly(cluster.registry, kept)

    cluster.ctl("shard", "transfer", "shard-0", new + 1)
    until(lambda: cluster.leader() == new, SECONDS, "it leads")
    check_exactly(cluster.registry, kept)
