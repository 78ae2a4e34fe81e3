"""Groups after `fulmar restore` and `fulmar recover`, while the offset service has kept their newer progress."""

import re
import shutil
import signal

from classic_client import Client
from harness import case, check, same, until
from replicas import FILL_SECONDS, Cluster, replicas
from shards import MOVE_SECONDS, Shards
from storage import HEADER_BYTES, flip, segments


def send_in_order(server, topic, bodies):
    for body in bodies:
        arguments = ("send", topic, body, "--message-group", "m")
        until(lambda arguments=arguments: server.run_ctl(*arguments).returncode == 0, FILL_SECONDS, "a send")


def bodies_of(server, topic, group, count):
    got = server.json("receive", topic, "--group", group, "--max", count, "--ack", "--wait", "20s")
    return [message["body"] for message in got]


def restore(context, broker):
    same(broker.stop(), 0, "status")
    shutil.rmtree(broker.data)
    context.fulmar("restore", "--from", context.dir / "copy", "--data", broker.data)
    broker.start()


def recover_command(cluster, broker):
    return ["recover", "broker", "--data", broker.data, "--broker.replicas=" + replicas(cluster.addresses)]


@case("after a restore, idle groups get every new message, also in a topic that the backup does not know", gate=True)
def _(context):
    broker = Shards(context, "a").brokers["a"]
    broker.ctl("topic", "create", "known", "--type", "fifo", "--queues", 1)
    broker.ctl("group", "create", "concurrent", "--order", "concurrent")
    broker.ctl("topic", "describe", "known")
    context.fulmar("backup", "--data", broker.data, "--to", context.dir / "copy")
    broker.ctl("topic", "create", "later", "--type", "fifo", "--queues", 1)
    topics, groups, new = ("known", "later"), ("concurrent", "ordered"), ["new-1", "new-2", "new-3"]
    for topic in topics:
        send_in_order(broker, topic, ["lost-1", "lost-2"])
        for group in groups:
            bodies_of(broker, topic, group, 2)

    restore(context, broker)
    for topic in topics:
        send_in_order(broker, topic, new)
    reported = [event["group"] for event in broker.events() if event["event"] == "progress_taken_back"]
    broker.stop(signal.SIGKILL)
    broker.start()

    for topic in topics:
        for group in groups:
            same(bodies_of(broker, topic, group, 3), new, f"{group} in {topic}")
    same(sorted(reported), sorted(2 * groups), "what the log reports")


@case("after a restore of the shard that a topic has left, ordered groups do not wait for its lost messages")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "fifo", "--queues", 1, "--shards", "a")
    send_in_order(shards.registry, "t", ["kept"])
    context.fulmar("backup", "--data", shards.brokers["a"].data, "--to", context.dir / "copy")
    send_in_order(shards.registry, "t", ["lost"])
    shards.ctl("topic", "update", "t", "--shards", "b")
    until(lambda: "topic_closed_here" in shards.brokers["a"].text(), MOVE_SECONDS, "the topic has moved")
    send_in_order(shards.registry, "t", ["moved"])

    restore(context, shards.brokers["a"])

    same(bodies_of(shards.registry, "t", "g", 2), ["kept", "moved"], "received")


@case("recover ranks the survivors by term before entry, and says when a copy is damaged")
def _(context):
    cluster = Cluster(context, "--broker.log.segment_bytes=1MiB")
    cluster.ctl("topic", "create", "t", "--queues", 1)
    old = cluster.leader()
    Client(cluster.brokers[old]).store("t", [context.random.randbytes(300_000) for _ in range(5)])
    cluster.brokers[old].stop(signal.SIGKILL)
    until(lambda: cluster.registry.run_ctl("send", "t", "later").returncode == 0, FILL_SECONDS, "another one leads")
    new = cluster.leader()
    for broker in cluster.brokers:
        broker.close()
    flip(segments(cluster.brokers[old])[0], HEADER_BYTES + 100_000)

    said = {place: context.fulmar(*recover_command(cluster, cluster.brokers[place]), status=1) for place in (old, new)}

    check("highest term" in said[old], said[old])
    terms = {place: int(re.search(r"ends with term (\d+), entry \d+", text)[1]) for place, text in said.items()}
    check(terms[new] > terms[old], terms)
    others = ", ".join(str(place + 1) for place in range(3) if place != old)
    check(f"other replicas ({others})" in said[old], said[old])
    same(["DAMAGED" in said[place] for place in (old, new)], [True, False], "damage")


@case("shard commands fail for a mistyped id, and neither give nor take the vote of a replica that is down")
def _(context):
    cluster = Cluster(context)
    down = (cluster.leader() + 1) % 3
    until(lambda: cluster.follows(down), FILL_SECONDS, "it follows")
    for command in (["remove", "shard-0", 9], ["promote", "shard-0", 9], ["replace", "shard-0", 9, down + 1]):
        check("has no replica 9" in cluster.ctl("shard", *command, status=3), command)
    cluster.brokers[down].stop()
    until(lambda: not cluster.replicas()[down + 1]["active"], FILL_SECONDS, "it is silent")

    cluster.ctl("--timeout", "2s", "shard", "add", "shard-0", down + 1, status=5)
    same(cluster.replicas()[down + 1]["role"], "follower", "its role")
    cluster.ctl("shard", "add", "shard-0", down + 1, "--learner")
    cluster.ctl("--timeout", "2s", "shard", "promote", "shard-0", down + 1, status=5)
    same(cluster.replicas()[down + 1]["role"], "learner", "its role")
