"""Channels of lite topics. A body begins with the one letter that names its channel."""

import json

import classic_consumer
from harness import check, same

from promise_table.message_rows import NO_ORDER
from promise_table.table import GO, HTTP, JAVA, LITE, MIXED, ORDERED, Section, limit, refused

ROWS = Section("Channels")
TOPIC = {"type": "lite"}
CLASSIC = [JAVA, GO, ORDERED, LITE, MIXED]
NO_CLASSIC = "Classic consumers cannot subscribe to channels. Their pulls fail unless the group has `--channels all`."
NO_HTTP = "The calls over HTTP cannot subscribe to channels. They get nothing unless the group has `--channels all`."
SUBSCRIBERS_ONLY = [refused(CLASSIC, NO_CLASSIC, None), limit([HTTP], NO_HTTP, None)]


def send(c, *bodies):
    for body in bodies:
        c.send(body, __LITE_TOPIC=body[0])
    return list(bodies)


def seen_in(c, channel):
    return [body for body in c.seen() if body[0] == channel]


def all_arrive(c):
    sent = send(c, "a1", "b1", "a2")
    c.start()
    c.expect(*sent)


@ROWS.row(
    "topic --type lite",
    "send --channel",
    "group --channels all",
    topic=TOPIC,
    group={"channels": "all", "retry-delays": ["1s"]},
    notes=[limit(NO_ORDER.columns, NO_ORDER.text, all_arrive)],
)
def all_channels(c):
    """Every channel arrives in order, and waits for a message that has failed."""
    send(c, "a1", "b1")
    c.send_grpc("a2", "--channel", "a")
    attempts = 1 if c.column == LITE else 2
    c.start(fail_attempts=attempts - 1)
    c.expect(*attempts * ["a1", "a2", "b1"])
    same(seen_in(c, "a"), sorted(attempts * ["a1", "a2"]), "the order")


def pull_is_refused(c):
    member = classic_consumer.Consumer(c.stage, c.group, [c.topic], lite=c.column == LITE).heartbeat()
    with member.socket:
        check("--channels all" in member.pull(c.topic, 0).remark, "the refusal does not name the remedy")


def arrives_with_all(c):
    send(c, "a1")
    c.start()
    c.ctl("group", "update", c.group, "--channels", "all")
    c.expect("a1")


@ROWS.row(
    "group --channels shared",
    topic=TOPIC,
    notes=[refused(CLASSIC, NO_CLASSIC, pull_is_refused), limit([HTTP], NO_HTTP, arrives_with_all)],
)
def subscribed_channels(c):
    """A member gets only its channels, in order. The others add no lag, and a later subscriber gets all of them."""
    send(c, "b1", "a1", "b2", "a2")
    c.start(channel="a")
    c.expect("a1", "a2")
    c.start(channel="b")
    c.expect("b1", "b2")
    same([[one.body for one in member.deliveries()] for member in c.consumers], [[b"a1", b"a2"], [b"b1", b"b2"]])


@ROWS.row(
    "group --channels exclusive", "channel list", topic=TOPIC, group={"channels": "exclusive"}, notes=SUBSCRIBERS_ONLY
)
def exclusive_channel(c):
    """Only the last subscriber has the channel, and goes on where the one before has stopped."""
    c.start(channel="a")
    c.expect(*send(c, "a1"))
    c.start(channel="a")
    c.expect(*send(c, "a2", "a3", "a4"))
    same([len(member.deliveries()) for member in c.consumers], [1, 3], "the deliveries of each")
    [row] = json.loads(c.ctl("channel", "list", c.topic, "--group", c.group))["channels"]
    same((row["name"], row["lag"], len(row["subscribers"])), ("a", 0, 1))


@ROWS.row("group reset-offset", topic=TOPIC, notes=SUBSCRIBERS_ONLY)
def reset_channels(c):
    """A reset moves every channel, also one without a subscriber."""
    c.start(channel="a")
    c.expect(*send(c, "b1", "a1")[1:])
    c.ctl("group", "reset-offset", c.group, "--topic", c.topic, "--to", "earliest")
    c.expect("a1")
    c.ctl("group", "reset-offset", c.group, "--topic", c.topic, "--to", "latest")
    c.start(channel="b")
    c.expect(*send(c, "b2"))
