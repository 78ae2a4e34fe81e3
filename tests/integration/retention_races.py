"""Commands that arrive while retention empties a segment: what a group is shown after them, it gets."""

import concurrent.futures
import signal

from harness import case, same, until
from kept_messages import SECONDS
from replicas import Cluster
from storage import segments

QUICK = ["--broker.log.segment_bytes=8MiB", "--broker.retention.check_interval=500ms", "--broker.retention.time=2s"]
MESSAGES = 20
KEEP = ["--keep-unconsumed", "1h"]
# Retention goes from the last name to the first, one queue at a time. So it has passed the other topics, also those of
# dead letters, while it carries these, which takes long enough for some commands.
BALLAST, BALLAST_QUEUES = ["%A1", "%A2", "%A3"], 1024
COMMANDS = {
    "reset": ["group", "reset-offset", "reset", "--topic", "reset", "--to", "earliest"],
    "late": ["subscription", "create", "late", "late", "--from", "earliest"],
    "awaited": ["topic", "update", "awaited", *KEEP],
    "longer": ["topic", "update", "longer", "--retention-time", "1h"],
}


def send(front, topic, count, body="m"):
    front.ctl("send", topic, "--lines", stdin="\n".join([body] * count))


def create(front, name, *limits, queues=1, messages=MESSAGES, subscribed=True):
    """A topic with messages, and a group of the same name."""
    front.ctl("topic", "create", name, "--queues", queues, *limits)
    front.ctl("group", "create", name)
    if subscribed:
        front.ctl("subscription", "create", name, name)
    send(front, name, messages)


def fill_a_segment(front, leader):
    """Returns the segment's file as soon as retention has begun to empty it."""
    first = segments(leader)[0]
    for name in BALLAST:
        create(front, name, *KEEP, queues=BALLAST_QUEUES, messages=BALLAST_QUEUES)
    front.ctl("topic", "create", "noise", "--queues", 1)
    send(front, "noise", 90, "x" * 100_000)
    until(lambda: leader.metric("fulmar_broker_carried_bytes_total"), SECONDS, "carrying begins")
    return first


def race(front, leader, interrupt):
    def lag_after_command(group):
        front.ctl(*COMMANDS[group])
        return front.json("group", "describe", group)["lag"]

    # Nobody waits for these messages.
    create(front, "reset", *KEEP)
    front.receive("reset", "reset", MESSAGES)
    create(front, "late", *KEEP, subscribed=False)
    create(front, "awaited")
    create(front, "longer")
    first = fill_a_segment(front, leader)
    with concurrent.futures.ThreadPoolExecutor(len(COMMANDS)) as pool:
        shown = dict(zip(COMMANDS, pool.map(lag_after_command, COMMANDS), strict=True))
    interrupt()
    until(lambda: not first.exists(), SECONDS, "the first segment goes")

    for group, lag in shown.items():
        got = front.json("receive", group, "--group", group, "--max", 32, "--ack", "--wait", "1s")
        same(len(got), lag, f"what the group {group} was shown")


@case("retention races: a reset, a new subscription and longer limits keep what they show")
def _(context):
    server = context.server(*QUICK)
    race(server, server, lambda: None)


@case("retention races: they also keep it when the leader is killed before the segment has gone")
def _(context):
    cluster = Cluster(context, *QUICK)
    leader = cluster.brokers[cluster.leader()]

    def kill():
        leader.stop(signal.SIGKILL)
        leader.start()
        cluster.leader()

    race(cluster.registry, leader, kill)


@case("retention races: a subscription that lengthens the time of dead letters keeps those that are listed")
def _(context):
    server = context.server(*QUICK)
    create(server, "failing", messages=1)
    server.ctl("group", "update", "failing", "--max-attempts", 1)
    server.ctl("receive", "failing", "--group", "failing", "--invisible", "10s")
    server.receive("%DLQ%failing", "undertaker", 1, wait="20s")
    first = fill_a_segment(server, server)

    server.ctl("topic", "create", "long", "--queues", 1, *KEEP)
    server.ctl("subscription", "create", "failing", "long")
    shown = server.lines("dlq", "list", "failing")
    until(lambda: not first.exists(), SECONDS, "the first segment goes")

    same(server.lines("dlq", "list", "failing"), shown, "its dead letters")
