"""Settings of topics."""

import concurrent.futures
import json
import time

from classic_port import SUCCESS
from harness import check, same

from promise_table.cell import PROBE, numbered
from promise_table.group_rows import IN_PLACE
from promise_table.table import NO_FAILURES, Section

ROWS = Section("Settings of topics")
SYSTEM_BUSY = 2
EARLIEST = {"from": "earliest"}


@ROWS.row("topic --queues", "topic update", topic={"retention-messages": 4})
def added_queue(c):
    """A queue that is added while the group is away counts in its lag, and is read from its oldest message."""
    c.begin()
    c.stop()
    c.ctl("topic", "update", c.topic, "--queues", 3)
    sent = c.send(*numbered(6), queue=2)
    c.until(lambda: c.first_offset(2) == 2 and c.lag() == 4, "the lag is what the retention has left")
    c.start()
    c.expect(*sent[2:])


@ROWS.row("topic --durability sync", "topic --durability async", topic={"durability": "async"})
def durability(c):
    """Consumers get the same with either durability."""
    c.begin()
    c.ctl("topic", "update", c.topic, "--durability", "sync")
    c.expect(*c.send("a", "b"))


@ROWS.row("topic --replication quorum", "topic --replication leader", topic={"replication": "leader"}, shards=1)
def replication(c):
    """Consumers get the same with either kind of replication."""
    c.begin()
    c.ctl("topic", "update", c.topic, "--replication", "quorum")
    c.expect(*c.send("a", "b"))


@ROWS.row("topic --shards", topic={"shards": ["shard-1"]}, shards=2)
def shards(c):
    """Consumers find a topic on the shards that it names."""
    c.send_grpc("a")
    c.start()
    c.expect("a")
    same({one["shard"] for one in json.loads(c.ctl("topic", "describe", c.topic))["queueStates"]}, {"shard-1"})


@ROWS.row("topic --message-ttl", topic={"message-ttl": "2s"})
def time_to_live(c):
    """Expired messages are skipped."""
    c.send("x", "y", queue=0)
    time.sleep(2.01)
    c.start()
    c.until(lambda: c.send("new", queue=0) and "new" in c.seen(), "new messages arrive")
    same(set(c.seen()), {"new"})


@ROWS.row(
    "topic --message-ttl",
    group={"retry-delays": ["1s"], "order": "concurrent", "max-attempts": 12},
    notes=[IN_PLACE, NO_FAILURES],
)
def expiry_of_retries(c):
    """A failing message expires too, and does not become a dead letter."""
    c.start(fail_attempts=99)
    c.wait(*c.send("a"))
    c.ctl("topic", "update", c.topic, "--message-ttl", "1500ms")
    # A retry comes after a second.
    c.until(lambda: c.lag() == 0 and time.monotonic() - c.deliveries()[-1].at > 2, "the retries end")
    same(c.dead_letters(), 0, "dead letters")


@ROWS.row("topic --dedup-window", topic={"dedup-window": "10m"})
def dedup(c):
    """A repeated send arrives once."""
    c.start()
    c.send("a", "a", UNIQ_KEY="0A" * 16)
    c.expect("a", *c.send("b", "c"))


def offer_until_refused(c, size=0):
    """The bodies that were taken."""
    bodies = numbered(100, size)
    for count, body in enumerate(bodies):
        if (code := c.producer.offer(c.topic, body.encode(), count % 2).code) != SUCCESS:
            same(code, SYSTEM_BUSY, "the refusal")
            return bodies[:count]
    raise AssertionError("nothing was refused")


def refuses_for_a_while(c, size=0):
    taken = offer_until_refused(c, size)
    c.start()
    c.expect(*taken)
    body = "more".ljust(size, ".")
    c.until(lambda: c.producer.offer(c.topic, body.encode()).code == SUCCESS, "the topic takes messages again")
    c.expect(body)


@ROWS.row("topic --quota-messages", topic={"quota-messages": 1})
def send_quota(c):
    """Sends beyond the quota are refused, and exactly the others arrive."""
    refuses_for_a_while(c)


@ROWS.row("topic --quota-bytes", topic={"quota-bytes": 1000})
def send_quota_in_bytes(c):
    """The same in bytes."""
    refuses_for_a_while(c, 700)


def gets_the_newest(c, size=0):
    sent = c.send(*numbered(6, size), queue=0)
    c.until(lambda: c.first_offset() == 3, "the oldest are removed")
    c.start()
    c.expect(*sent[3:])


@ROWS.row("topic --retention-messages", "group --from earliest", topic={"retention-messages": 3}, group=EARLIEST)
def retention_by_count(c):
    """A new group gets all that is kept, and nothing older."""
    gets_the_newest(c)


@ROWS.row("topic --retention-bytes", topic={"retention-bytes": 35_000}, group=EARLIEST)
def retention_by_bytes(c):
    """The same in bytes."""
    gets_the_newest(c, 10_000)


@ROWS.row("topic --retention-time", topic={"retention-time": "1s"}, group=EARLIEST)
def retention_by_time(c):
    """The same by age."""
    c.send("x", queue=0)
    c.until(lambda: c.first_offset() == 1, "it is removed")
    c.ctl("topic", "update", c.topic, "--retention-time", "1h")
    c.send("a", "b")
    c.start()
    c.expect("a", "b")


@ROWS.row("topic --keep-unconsumed", topic={"retention-messages": 2, "keep-unconsumed": "1h"})
def keep_unconsumed(c):
    """The retention leaves what an absent group has not consumed."""
    c.begin()
    c.stop()
    sent = c.send(*numbered(8))
    c.until(lambda: c.first_offset() > 0, "the retention removes what was consumed")
    c.start()
    c.expect(*sent)


@ROWS.row("topic --compact", topic={"compact": "on"})
def compacted(c):
    """A new group gets the latest message of each key."""
    for body in ("a1", "b1", "a2", "c1", "a3"):
        c.send(body, KEYS=body[0])
    c.until(lambda: time.sleep(0.5) or c.ctl("message", "find", c.topic).count('"messageId"') == 3, "it is compacted")
    c.start()
    c.expect("b1", "c1", "a3")


@ROWS.row("topic --max-messages", "topic --overflow reject", topic={"max-messages": 4})
def full(c):
    """A full topic refuses sends until the group has consumed."""
    refuses_for_a_while(c)


@ROWS.row("topic --max-bytes", topic={"max-bytes": 4000})
def full_in_bytes(c):
    """The same in bytes."""
    refuses_for_a_while(c, 700)


@ROWS.row("topic --overflow slow-down", topic={"max-messages": 2, "overflow": "slow-down"})
def slow_down(c):
    """A send waits until the group has consumed."""
    c.send("a", "b")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        sending = pool.submit(c.send, "c")
        check(concurrent.futures.wait([sending], 0.3).not_done, "a send to a full topic did not wait")
        c.start()
        c.expect("a", "b", *sending.result())


@ROWS.row("topic --overflow archive", topic={"max-messages": 2, "overflow": "archive"}, group_prefix="fulmar-archive")
def waits_for_archive(c):
    """A send waits until the archive's group has consumed."""
    slow_down(c)


@ROWS.row("topic --overflow drop-newest", topic={"max-messages": 4, "overflow": "drop-newest"})
def drop_newest(c):
    """The oldest messages arrive, and consuming makes room."""
    sent = c.send(*numbered(8))
    c.start()
    c.expect(*sent[:4])
    c.until(lambda: c.send("more") and "more" in c.seen(), "new messages arrive")


@ROWS.row("topic --overflow drop-oldest", topic={"max-messages": 20, "overflow": "drop-oldest"})
def drop_oldest(c):
    """A group that has lost messages catches up while the producer goes on."""
    c.begin()
    c.ctl("group", "suspend", c.group)
    c.send("x", *[PROBE] * 25, queue=0)
    c.until(lambda: c.first_offset() > 1, "the oldest are dropped")
    c.ctl("group", "resume", c.group)
    c.until(lambda: c.send("new") and "new" in c.seen(), "new messages arrive")
    check("x" not in c.seen(), "a dropped message came")


@ROWS.row("topic --overflow drop-idle", topic={"max-messages": 20, "overflow": "drop-idle"})
def drop_idle(c):
    """The same."""
    drop_oldest(c)
