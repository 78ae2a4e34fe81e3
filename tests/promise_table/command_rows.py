"""What operators do."""

import datetime
import json
import time

from harness import check, same

from promise_table.group_rows import CONCURRENT, NO_RETRIES, stays_in_the_lag
from promise_table.table import COLUMNS, LITE, ORDERED, Section, limit, refused

ROWS = Section("Commands")
ONE_ATTEMPT = {**CONCURRENT, "max-attempts": 1}

# What needs no row, and why.
WITHOUT_CONSUMERS = {
    "They make the settings above": [
        "topic create",
        "group create",
        "topic --force",
        "topic --replace",
        "group --replace",
        "apply",
    ],
    "They are for groups whose consumers do not read the topic": ["subscription create", "subscription delete"],
    "It decides only when the filters of departed consumers end": ["subscription update"],
    "It changes what is stored, not what is delivered": ["cluster finalize", "cluster resume-retention"],
    "It ends a notice or a wait after a loss of data, and changes no delivery": ["shard accept-loss"],
    "They concern only what is deleted already": [
        "topic deleted",
        "topic merge",
        "topic purge",
        "group deleted",
        "group purge",
        "subscription deleted",
    ],
    "They only read": [
        "topic list",
        "topic describe",
        "topic groups",
        "topic top",
        "group list",
        "group top",
        "group why",
        "group deliveries",
        "client list",
        "dlq export",
        "subscription list",
        "message get",
        "message find",
        "transaction list",
        "ledger get",
        "cluster status",
        "cluster health",
        "cluster history",
        "cluster access",
        "shard list",
        "node check",
        "doctor",
        "support-bundle",
        "export",
    ],
    "They are gRPC clients themselves": ["receive", "ack", "give-back", "cluster check", "archive"],
    "It concerns only `dlq retry`, `dlq redrive` and `shard drain`": ["dlq dismiss"],
    "They act on single deliveries and clients, which the tests of remedies try with each kind": [
        "group deliver-now",
        "group skip",
        "client disconnect",
    ],
    "They concern producers": [
        "send --file",
        "send --lines",
        "send --from-json",
        "send --keep-ids",
        "send --message-id",
        "transaction resume",
    ],
    "Consumers notice at most a change of leader, as with `shard transfer`": [
        "shard add",
        "shard promote",
        "shard remove",
        "shard replace",
        "node drain",
        "node replace",
    ],
    "They concern local files and logs": [
        "acl show",
        "acl ask",
        "acl explain",
        "acl new-user",
        "completion",
        "log-level",
    ],
}


@ROWS.row("group suspend", "group resume", "group --suspended", "group describe")
def suspend(c):
    """A suspended group gets nothing. It shows its members and its lag, and then goes on."""
    c.begin()
    c.ctl("group", "suspend", c.group)
    c.send("a", "b")
    time.sleep(1)  # for deliveries that must not happen
    described = json.loads(c.ctl("group", "describe", c.group))
    same((len(c.seen()), described["lag"], len(described["clients"])), (2, 2, len(c.consumers)), "seen, lag, members")
    c.ctl("group", "resume", c.group)
    c.expect("a", "b")


def replay_one_message_of_each_queue(c):
    c.begin()
    time.sleep(0.01)  # store times are whole milliseconds
    between = datetime.datetime.now(datetime.UTC).isoformat()
    time.sleep(0.01)
    c.expect(*c.send("a", "b"))
    c.ctl("group", "reset-offset", c.group, "--topic", c.topic, "--time", between)


def lag_ends_with_the_next_message(c):
    replay_one_message_of_each_queue(c)
    c.wait("a", "b")
    c.expect(*c.send("c", "d"))
    c.ctl("group", "reset-offset", c.group, "--topic", c.topic, "--to", "earliest")
    c.expect("first 0", "first 1", "a", "b", "c", "d")


ONE_MESSAGE = (
    "A [replay of a single message](limits.md#a-replay-stays-in-the-lag) stays in the lag until its queue gets another."
)


@ROWS.row("group reset-offset", notes=[limit([LITE], ONE_MESSAGE, lag_ends_with_the_next_message)])
def reset_back(c):
    """Running consumers go back to a time or to the beginning."""
    replay_one_message_of_each_queue(c)
    c.expect("a", "b")
    c.ctl("group", "reset-offset", c.group, "--topic", c.topic, "--to", "earliest")
    c.expect("first 0", "first 1", "a", "b")


@ROWS.row("group reset-offset")
def reset_forward(c):
    """Running consumers skip a backlog."""
    c.begin()
    c.ctl("group", "suspend", c.group)
    c.send("x", "y")
    c.ctl("group", "reset-offset", c.group, "--topic", c.topic, "--to", "latest")
    c.ctl("group", "resume", c.group)
    c.expect(*c.send("a", "b"))


def make_dead_letter(c):
    c.send("a")
    if c.column in (ORDERED, LITE):
        c.fail_elsewhere()
    else:
        c.start(fail_attempts=1)
        c.expect("a")
    c.until(lambda: c.dead_letters() == 1, "it is a dead letter")
    c.stop()


@ROWS.row("dlq redrive", group=ONE_ATTEMPT)
def redrive(c):
    """A dead letter arrives again, as a first attempt."""
    make_dead_letter(c)
    c.ctl("dlq", "redrive", c.group)
    c.start()
    c.expect("a")
    same(c.deliveries()[-1].attempt, 1, "the attempt")


def dead_letter_is_left(c):
    make_dead_letter(c)
    c.ctl("dlq", "retry", c.group)
    stays_in_the_lag(c)


@ROWS.row("dlq retry", group=ONE_ATTEMPT, notes=[limit([LITE], NO_RETRIES, dead_letter_is_left)])
def retry(c):
    """A dead letter arrives again, in its own group only."""
    make_dead_letter(c)
    c.ctl("dlq", "retry", c.group)
    c.start()
    c.expect("a")
    same(len(c.ctl("receive", c.topic, "--group", "other", "--max", 32).splitlines()), 1, "what another group gets")


@ROWS.row("message trace")
def trace(c):
    """A message's trace names the group that got it."""
    c.start()
    message = c.send_grpc("a")["messageId"]
    c.expect("a")
    check(c.group in c.ctl("message", "trace", message, "--topic", c.topic), "the trace does not name the group")


def deletion_in_use(c):
    """A topic or group is deleted while its consumers run."""
    c.begin()
    for kind, name in (("topic", c.topic), ("group", c.group)):
        check("--force" in c.ctl(kind, "delete", name, status=4), "the refusal names no remedy")
    c.expect(*c.send("a", "b"))


IN_USE = refused(COLUMNS, "Their next call would create it again. Stop them first, or use `--force`.", deletion_in_use)
ROWS.row("topic delete", "group delete", notes=[IN_USE])(deletion_in_use)


@ROWS.row("topic delete")
def topic_anew(c):
    """A group reads a topic that was deleted and created again from its beginning."""
    c.begin()
    c.stop()
    c.send("x", "y")
    c.ctl("topic", "delete", c.topic, "--force", "--purge")
    c.ctl("topic", "create", c.topic)
    c.send("a", "b")
    c.start()
    c.expect("a", "b")


@ROWS.row("group delete")
def group_anew(c):
    """A deleted group has lost its progress."""
    c.begin()
    c.stop()
    c.ctl("group", "delete", c.group, "--force")
    c.start()
    c.expect("first 0", "first 1")


def back_from_deletion(c, kind, name):
    c.begin()
    c.stop()
    c.send("a", "b")
    c.ctl(kind, "delete", name, "--force")
    c.ctl(kind, "undelete", name, "--replace")
    c.start()
    c.expect("a", "b")


@ROWS.row("topic undelete")
def topic_back(c):
    """A group goes on where it was in a topic that has come back."""
    back_from_deletion(c, "topic", c.topic)


@ROWS.row("group undelete")
def group_back(c):
    """A group that has come back goes on where it was."""
    back_from_deletion(c, "group", c.group)


@ROWS.row("subscription undelete")
def subscription_back(c):
    """A subscription that has come back goes on where it was."""
    c.begin()
    c.stop()
    c.send("a", "b")
    time.sleep(2)  # The acknowledgements of the last 100 ms before the deletion may come again.
    c.ctl("subscription", "delete", c.group, c.topic, "--force")
    c.ctl("subscription", "undelete", c.group, c.topic)
    c.start()
    c.expect("a", "b")


@ROWS.row("shard transfer", shards=1)
def transfer(c):
    """Consumers go on with the next leader. Behind a gateway, they get nothing twice."""
    c.begin()
    c.once("shard", "transfer", "shard-0")
    c.expect(*c.send("a", "b"))


@ROWS.row("shard drain", topic={"shards": ["shard-1"]}, shards=2)
def drain(c):
    """Consumers get what is left on the old shard, and follow the topic to the next."""
    c.start()
    c.send_grpc("a")
    c.expect("a")
    c.ctl("group", "suspend", c.group)
    c.send_grpc("left")
    c.once("shard", "drain", "shard-1", "--no-wait")
    c.until(lambda: "shard-0" in c.stage.shards_of(c.topic), "the topic moves")
    c.send_grpc("moved")
    c.ctl("group", "resume", c.group)
    c.expect("left", "moved")
