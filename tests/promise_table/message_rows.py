"""Kinds of messages. Each comes from a classic producer and from a gRPC one, if both can send it."""

import datetime
import time
import zlib

from classic_producer import ROLLBACK, batch_of
from harness import check, same

from promise_table.cell import numbered
from promise_table.table import GO, JAVA, LITE, MIXED, ORDERED, Section, limit

ROWS = Section("Messages")


@ROWS.row("send", "topic --type normal", "send --key", "send --property")
def plain(c):
    """A message arrives with its body, tag, keys and properties, and only once if nothing fails."""
    c.start()
    c.probe()
    c.send("a", "b", TAGS="red", KEYS="k1 k2", colour="blau")
    c.send_grpc("c", "--tag", "red", "--key", "k1", "--key", "k2", "--property", "colour=blau")
    c.expect("a", "b", "c")
    for one in c.deliveries():
        same((one.tag, one.keys, one.properties.get("colour"), one.attempt), ("red", ["k1", "k2"], "blau", 1))


@ROWS.row("topic --type mixed", topic={"type": "mixed"})
def all_kinds(c):
    """Messages of different kinds arrive from one topic, also batches and compressed bodies."""
    c.start()
    c.producer.store(c.topic, batch_of([(b"a", {}), (b"b", {})]), batch="true")
    c.producer.store(c.topic, zlib.compress(b"z" * 5000), 1, sys_flag=1)
    c.producer.end(c.producer.half(c.topic, b"half"))
    c.expect("a", "b", "z" * 5000, "half", *c.send("keyed", SHARDING_KEY="k"), *c.send("late", TIMER_DELAY_MS=50))


@ROWS.row("send --tag")
def tags(c):
    """A filter by tag selects messages; the others count as consumed."""
    c.send("x", "y", TAGS="grey")
    c.start(filter="red || blue")
    c.expect(*c.send("a", TAGS="red"), *c.send("b", "c", TAGS="blue"))


@ROWS.row("send --property")
def sql(c):
    """So does an SQL92 filter."""
    c.send("x", "y", size=1)
    c.start(filter="size > 5", sql=True)
    c.expect(*c.send("a", "b", size=9))


@ROWS.row("send --tag")
def rolling_update(c):
    """Members with different filters lose nothing: while a new filter is rolled out, its messages wait for it."""
    c.start(filter="old")
    c.expect(*c.send("a", "b", TAGS="old"))
    old = c.running()
    c.start(filter="old || new")
    c.until(lambda: len(c.filters()) == 2, "the new filter counts")
    sent = c.send("c", "d", "e", "f", TAGS="new") + c.send("g", "h", TAGS="old")
    time.sleep(0.5)  # so that the old members come to them
    c.stop(old)
    c.wait(*sent)
    c.until(lambda: c.lag() == 0, "the lag is 0")


def send_group(c):
    c.send("a", "b", __SHARDINGKEY="k")
    c.send_grpc("c", "--message-group", "k")


def group_arrives(c):
    send_group(c)
    c.start()
    c.expect(*"abc")


NO_ORDER = limit(
    [JAVA, GO, MIXED],
    "A concurrent classic listener processes the messages of a queue side by side. Use an orderly one.",
    group_arrives,
)


@ROWS.row(
    "send --message-group",
    "topic --type fifo",
    "group --order fifo",
    topic={"type": "fifo"},
    group={"order": "fifo", "retry-delays": ["1s"]},
    notes=[NO_ORDER],
)
def message_group(c):
    """A message group arrives in order, and waits for a message that has failed."""
    send_group(c)
    wanted = list("abc" if c.column == LITE else "aabbcc")
    c.start(fail_attempts=int(c.column != LITE))
    c.expect(*wanted)
    same(c.seen(), wanted, "the order")


@ROWS.row("send --delay", "send --deliver-at", "topic --type delay", "recall", topic={"type": "delay"})
def delayed(c):
    """A delayed message arrives when it is due, and a recalled one never."""
    c.begin()
    due, at = time.monotonic() + 0.99, datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=1)
    c.send("a", "b", DELAY=1)
    c.send_grpc("c", "--deliver-at", at.isoformat())
    began = time.monotonic()
    try:
        c.ctl("recall", c.topic, c.send_grpc("recalled", "--delay", "4s")["recallHandle"])
    except AssertionError as refusal:  # right only if a busy machine took that long
        check(time.monotonic() - began > 4, refusal)
        c.wait("recalled")
    c.expect(*"abc", *c.send("after", "it", TIMER_DELAY_SEC=4))
    check(all(one.at >= due for one in c.deliveries()[2:]), "a message came early")


@ROWS.row(
    "send --half",
    "topic --type transaction",
    "transaction commit",
    "transaction rollback",
    topic={"type": "transaction"},
)
def transactional(c):
    """A half message arrives only after its producer or an operator has committed it."""
    c.start()
    done, undone, stopped = (c.producer.half(c.topic, body) for body in (b"a", b"x", b"y"))
    transaction = c.send_grpc("b", "--half")["transactionId"]
    c.producer.end(undone, ROLLBACK)
    c.ctl("transaction", "rollback", f"shard-0:{stopped}")
    c.producer.end(done)
    c.expect("a")
    c.ctl("transaction", "commit", transaction)
    c.expect("b")


def all_priorities_arrive(c):
    low = c.send(*numbered(100), _SYS_MSG_PRIORITY_=0)
    c.send("a", _SYS_MSG_PRIORITY_=1)
    c.send_grpc("b", "--priority", 1)
    c.start()
    c.expect("a", "b", *low)


NO_PRIORITIES = limit(
    [JAVA, GO, ORDERED, LITE, MIXED],
    "Each priority is a queue, and classic clients read their queues side by side. All messages arrive.",
    all_priorities_arrive,
)


@ROWS.row("send --priority", "topic --type priority", topic={"type": "priority"}, notes=[NO_PRIORITIES])
def priority(c):
    """A higher priority overtakes the messages that wait."""
    all_priorities_arrive(c)
    check(
        {"a", "b"} <= set(c.seen()[:80]), "the last messages overtook too few:", c.seen()
    )  # listeners run side by side


@ROWS.row("send --ttl")
def own_time_to_live(c):
    """An expired message is skipped."""
    c.send("x", "y", FULMAR_TTL_MS=1)
    c.send_grpc("z", "--ttl", "1ms")
    time.sleep(0.01)
    c.start()
    c.expect(*c.send("a", "b", FULMAR_TTL_MS=3_600_000))
