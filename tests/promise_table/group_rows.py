"""Settings of consumer groups."""

import itertools
import time

from harness import check, same

from promise_table.cell import numbered
from promise_table.table import HTTP, LITE, NO_FAILURES, ORDERED, PUSH, SIMPLE, Section, limit

ROWS = Section("Settings of groups")
CONCURRENT = {"order": "concurrent"}


def fails_first(c, attempts):
    """The seconds between the deliveries."""
    c.start(fail_attempts=attempts)
    c.expect(*c.send("a") * (attempts + 1))
    same([one.attempt for one in c.deliveries()], list(range(1, attempts + 2)), "the attempts")
    same(c.dead_letters(), 0, "dead letters")
    return [later.at - earlier.at for earlier, later in itertools.pairwise(c.deliveries())]


def repeats(c):
    fails_first(c, 2)


def stays_in_the_lag(c):
    c.start()
    c.wait(*c.send("b", "c"))
    c.until(lambda: c.lag() == 1, "the lag counts the retry")
    same(sorted(c.seen()), ["b", "c"])


def retry_is_left(c):
    c.send("a")
    c.fail_elsewhere()
    stays_in_the_lag(c)


IN_PLACE = limit(
    [ORDERED],
    "An orderly listener repeats a message by itself, and its queue waits. Its own `suspendCurrentQueueTimeMillis` and `maxReconsumeTimes` apply.",
    repeats,
)
OWN_DELAY = limit([SIMPLE, HTTP], "The consumer chooses the delay itself, as its invisible time.", repeats)
NO_RETRIES = "A lite pull consumer does not read `%RETRY%GROUP`. The message counts in the lag until another kind of member gets it."


@ROWS.row("group --mode clustering")
def clustering(c):
    """Members share the messages."""
    c.start()
    if len(c.consumers) == 1:
        c.start()
    c.probe()
    c.expect()
    c.expect(*c.send(*numbered(6)))


@ROWS.row("group --mode broadcast", group={"mode": "broadcast"})
def broadcast(c):
    """Each member gets every message."""
    c.start()
    if len(c.consumers) == 1:
        c.start()
    c.probe()
    c.expect(*c.send("a", "b") * 2)
    for consumer in c.consumers:
        check({b"a", b"b"} <= {one.body for one in consumer.deliveries()}, "a member has missed a message")


@ROWS.row("group --from latest")
def from_latest(c):
    """A new group skips what was sent before it was created."""
    c.send("x", "y")
    c.group += "-new"
    c.ctl("group", "create", c.group, "--from", "latest")
    c.send("a", "b")
    c.start()
    c.expect("a", "b")


@ROWS.row(
    "group --order concurrent",
    topic={"type": "fifo"},
    group={**CONCURRENT, "retry-delays": ["1h"], "max-attempts": 1000},
    notes=[IN_PLACE, NO_FAILURES],
)
def concurrent(c):
    """A message group does not wait for a message that has failed."""
    c.start(fail_attempts=1000)
    c.wait(*c.send("a", __SHARDINGKEY="k"))
    c.wait(*c.send("b", __SHARDINGKEY="k"))


@ROWS.row(
    "group --max-attempts",
    "dlq list",
    group={**CONCURRENT, "max-attempts": 2, "retry-delays": ["1s"]},
    notes=[IN_PLACE, NO_FAILURES],
)
def max_attempts(c):
    """After its last attempt, a message is a dead letter."""
    c.start(fail_attempts=99)
    c.send("a", "b")
    c.until(lambda: c.dead_letters() == 2, "both are dead letters")
    c.expect(*"aabb")
    same(c.ctl("dlq", "list", c.group).count(f'"{c.topic}"'), 2, "dead letters that name their topic")


@ROWS.row(
    "group --retry-delays", group={**CONCURRENT, "retry-delays": ["3s"]}, notes=[OWN_DELAY, IN_PLACE, NO_FAILURES]
)
def retry_delays(c):
    """A failed message comes again after the group's delay."""
    (delay,) = fails_first(c, 1)
    check(2.5 < delay < 9.9, f"it came after {delay:.1f} s")  # the defaults are 1 s and 10 s


@ROWS.row("group --retry-exponential", "group update", group=CONCURRENT, notes=[OWN_DELAY, IN_PLACE, NO_FAILURES])
def growing_delays(c):
    """The delays double."""
    c.ctl("group", "update", c.group, "--retry-exponential", "2s,4s")
    first, second = fails_first(c, 2)
    check(first > 1.5 and 3.5 < second < 29, f"it came after {first:.1f} s and {second:.1f} s")


@ROWS.row("group --retry-delays", group={"retry-delays": ["3s"]}, notes=[limit([LITE], NO_RETRIES, retry_is_left)])
def retries_of_others(c):
    """A retry counts in the lag and arrives, even if the classic member that failed has left."""
    c.send("a")
    c.fail_elsewhere()
    same(c.lag(), 1, "the lag")
    c.start()
    c.expect("a")
    check(c.deliveries()[0].attempt > 1, "the earlier attempt does not count")


@ROWS.row("group --retry-delays", group={"retry-delays": ["3s"]})
def retries_of_receivers(c):
    """A retry keeps its count of attempts if the gRPC member that failed has left."""
    c.send("a")
    c.fail_elsewhere(PUSH)
    c.start()
    c.expect("a")
    check(c.deliveries()[0].attempt > 1, "the earlier attempt does not count")


def is_slowed(c, bodies):
    """They are four seconds' worth."""
    c.begin()
    began = time.monotonic()
    c.wait(*c.send(*bodies))
    c.expect(*c.send("last"))
    check(c.deliveries()[-1].at - began > 2, "the quota did not slow the group down")


@ROWS.row("group --quota-messages", group={"quota-messages": 2})
def delivery_quota(c):
    """Deliveries slow down to the quota, and none is lost."""
    is_slowed(c, numbered(8))


@ROWS.row("group --quota-bytes", group={"quota-bytes": 10_000})
def delivery_quota_in_bytes(c):
    """The same in bytes."""
    is_slowed(c, numbered(4, 10_000))
