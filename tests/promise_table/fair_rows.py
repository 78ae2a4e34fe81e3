"""Fair delivery, and the limits of what is held. A key is the property `tenant`."""

import json

import classic_consumer
from harness import check, same

from promise_table.cell import Cell, numbered
from promise_table.channel_rows import CLASSIC
from promise_table.table import LITE, Section, refused

ROWS = Section("Fair delivery")
TOPIC = {"fair-key": "tenant"}
NO_PULLS = "Classic consumers that read whole queues cannot take turns between keys, so their pulls fail. POP works."


def pull_is_refused(c: Cell) -> None:
    member = classic_consumer.Consumer(c.stage, c.group, [c.topic], lite=c.column == LITE).heartbeat()
    with member.socket:
        check("turns between keys" in member.pull(c.topic, 0).remark, "the refusal does not name the reason")


RECEIVERS_ONLY = [refused(CLASSIC, NO_PULLS, pull_is_refused)]


@ROWS.row("group --order fair", "topic --fair-key", topic=TOPIC, group={"order": "fair"}, notes=RECEIVERS_ONLY)
def quiet_key(c: Cell) -> None:
    """A quiet key does not wait for the backlog of a busy one."""
    busy = c.send(*numbered(80), tenant="busy")
    c.send("quiet", tenant="quiet")
    c.start()
    c.expect("quiet", *busy)
    check(c.seen().index("quiet") < len(busy) // 2, "the quiet key has waited")


@ROWS.row("group --max-per-key", topic=TOPIC, group={"order": "fair", "max-per-key": 1}, notes=RECEIVERS_ONLY)
def limit_of_a_key(c: Cell) -> None:
    """A key at its limit waits, and the others go on."""
    c.send("a1", tenant="a")
    held = json.loads(c.ctl("receive", c.topic, "--group", c.group, "--invisible", "1h", "--wait", "20s"))
    c.send("a2", "a3", tenant="a")
    c.start()
    c.wait(*c.send("b1", "b2", tenant="b"))
    same(sorted(c.seen()), ["b1", "b2"])
    c.ctl("ack", c.topic, held["receiptHandle"], "--group", c.group)
    c.expect("a2", "a3")


@ROWS.row("group --max-per-member", group={"max-per-member": 1})
def limit_of_a_member(c: Cell) -> None:
    """Everything arrives under the smallest limit, which applies only to gRPC push consumers and POP."""
    c.start()
    c.expect(*c.send(*numbered(6)))
