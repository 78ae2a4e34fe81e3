"""Dead letters, retries and half messages that a restore loses, and what topics keep for those who are away."""

import shutil
import signal

from classic_client import Client
from classic_consumer import Member
from harness import NOT_FINAL, case, check, same, until
from kept_messages import QUICK, SECONDS, bodies_in, first_offset, outlive_retention
from released_programs import last_release
from retries import DEAD, always, received
from shards import Shards
from shortened_logs import restore

NEVER = 18  # as a delay level: two hours
SHORT_INVISIBLE = "--broker.receive.min_invisible_duration=1s"


class OnlyMember(Member):
    """Of group g in topic t. It needs no route, which a broker does not give."""

    def __init__(self, server):
        super().__init__(server, "g", ["t"])
        del self.topics["%RETRY%g"]

    def queues(self, topic):
        return range(1)


def fail_all(broker, count, delay_level):
    member = OnlyMember(broker)
    member.consume(count, fails=always, delay_level=delay_level)
    member.leave()


def shard_with_history(context, *group):
    """Group g has consumed "old", and has "1" and "2" left."""
    broker = Shards(context, "a").brokers["a"]
    broker.ctl("topic", "create", "t", "--queues", 1)
    broker.ctl("group", "create", "g", *group)
    Client(broker).store("t", [b"old"])
    same(received(broker, 1), ["old"], "consumed")
    broker.flags.append(SHORT_INVISIBLE)
    restart(broker)
    Client(broker).store("t", [b"1", b"2"])
    return broker


def restart(broker):
    same(broker.stop(), 0, "status")
    broker.start()


def back_up(context, broker):
    context.fulmar("backup", "--data", broker.data, "--to", context.dir / "copy")


def taken_back(broker):
    return {event["group"] for event in broker.events() if event["event"] == "progress_taken_back"}


def dead_letters(server):
    return len(server.ctl("--output", "json", "dlq", "list", "g").splitlines())


def let_die(broker, count):
    broker.ctl("receive", "t", "--group", "g", "--max", count, "--invisible", "1s")
    until(lambda: dead_letters(broker) == count, SECONDS, "dead letters")


@case("lost copies: after a restore a group gets what became dead letters since, and after a crash nothing", gate=True)
def _(context):
    broker = shard_with_history(context, "--max-attempts", 1)
    back_up(context, broker)
    let_die(broker, 2)
    received(broker, 3, group="healthy")
    broker.stop(signal.SIGKILL)
    broker.start()
    same(taken_back(broker), set(), "after a crash")

    restore(context, broker)

    same(received(broker, 2), ["1", "2"], "delivered again")
    same(taken_back(broker), {"g"}, "after the restore")
    restart(broker)
    Client(broker).store("t", [b"new"])
    same(received(broker, 1), ["new"], "the group goes back only once")


@case("lost copies: on an older snapshot of the volume, a classic member gets what it has handed back since", gate=True)
def _(context):
    broker = shard_with_history(context)
    broker.stop()
    shutil.copytree(broker.data, context.dir / "snapshot")
    fail_all(broker.start(), 2, delay_level=NEVER)
    broker.stop()
    shutil.rmtree(broker.data)
    (context.dir / "snapshot").rename(broker.data)

    same([one.body for one in OnlyMember(broker.start()).consume(2)], [b"1", b"2"], "delivered again")


def send_again_twice(context, command):
    broker = shard_with_history(context)
    fail_all(broker, 2, delay_level=DEAD)
    restart(broker)
    back_up(context, broker)
    broker.ctl("dlq", command, "g")

    restore(context, broker)
    broker.ctl("dlq", command, "g")

    same(received(broker, 2), ["1", "2"], "sent again")
    same(taken_back(broker), {"FULMAR_REDRIVE"}, "who went back")


@case("lost copies: dlq retry sends again what a restore has lost")
def _(context):
    send_again_twice(context, "retry")


@case("lost copies: dlq redrive sends again what a restore has lost")
def _(context):
    send_again_twice(context, "redrive")


@case("lost copies: a group with a long history of dead letters goes back about to the backup")
def _(context):
    broker = shard_with_history(context)
    broker.flags.append("--broker.progress.flush_interval=0")
    restart(broker)
    Client(broker).store("t", [b"%d" % offset for offset in range(3, 150)])
    member = OnlyMember(broker)
    member.consume(99, fails=always, most=1, delay_level=DEAD)
    back_up(context, broker)
    member.consume(50, fails=always, most=1, delay_level=DEAD)
    member.leave()

    restore(context, broker)

    first = int(received(broker, 1)[0])
    check(50 <= first <= 100, "the backup was made at 100, and the group went back to", first)


@case("lost copies: the error for a half message that is not there comes from its own shard")
def _(context):
    shards = Shards(context, "a", "b")
    for name, expected in (("a:999", "is not known"), ("b:999", "is not known"), ("c:999", "belongs to no shard")):
        said = shards.ctl("transaction", "commit", name, status=3)
        check(expected in said, said)


@case("kept for the absent: --keep-unconsumed waits for a broadcast client that is gone", gate=True)
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1, "--keep-unconsumed", "720h")
    server.ctl("group", "create", "g", "--mode", "broadcast")
    member = Member(server, "g", ["t"])
    member.poll()
    member.leave()
    restart(server)
    Client(server).store("t", [b"precious"])

    outlive_retention(server)

    same(bodies_in(server, "t"), [b"precious"], "kept")
    same(Member(server, "g", ["t"]).consume(1)[0].body, b"precious", "delivered")
    outlive_retention(server)
    until(lambda: not bodies_in(server, "t"), SECONDS, "it goes once it is consumed")


def dead_letter_of_kept_topic(context, *retention, flags=()):
    server = context.server(*QUICK, SHORT_INVISIBLE, *flags)
    server.ctl("topic", "create", "t", "--queues", 1, *retention)
    server.ctl("group", "create", "g", "--max-attempts", 1)
    Client(server).store("t", [b"precious"])
    let_die(server, 1)
    return server


@case("kept for the absent: dead letters stay as long as their topic says, unless they have limits of their own")
def _(context):
    server = dead_letter_of_kept_topic(context, "--keep-unconsumed", "720h")
    restart(server)

    outlive_retention(server)

    same(dead_letters(server), 1, "dead letters")
    server.ctl("topic", "update", "%DLQ%g", "--retention-time", "1s")
    until(lambda: dead_letters(server) == 0, SECONDS, "its own limit applies")


@case("kept for the absent: dead letters stay by their own --keep-unconsumed, before and after they are sent again")
def _(context):
    server = dead_letter_of_kept_topic(context, "--keep-unconsumed", "720h")
    same("the group's topics" in server.ctl("topic", "describe", "%DLQ%g"), True, "it shows what it inherits")

    server.ctl("topic", "update", "%DLQ%g", "--keep-unconsumed", "2160h")
    outlive_retention(server)
    same(dead_letters(server), 1, "dead letters that nobody has read")

    server.ctl("dlq", "redrive", "g")
    outlive_retention(server)
    same(dead_letters(server), 1, "dead letters that were sent again")


@case("kept for the absent: dead letters keep their time when their topic is deleted", gate=True)
def _(context):
    server = dead_letter_of_kept_topic(context, "--keep-unconsumed", "720h")

    server.ctl("topic", "delete", "t")
    outlive_retention(server)
    restart(server)
    outlive_retention(server)

    same(dead_letters(server), 1, "dead letters")


@case("kept for the absent: dead letters keep their time when their group is deleted")
def _(context):
    server = dead_letter_of_kept_topic(context)
    server.ctl("topic", "update", "t", "--retention-time", "720h")

    server.ctl("group", "delete", "g")
    server.ctl("topic", "delete", "t")
    outlive_retention(server)

    same(bodies_in(server, "%DLQ%g"), [b"precious"], "dead letters")


@case("kept for the absent: dead letters keep their time when their topic is deleted while their shard is away")
def _(context):
    shards = Shards(context)
    broker = shards.add("a", *QUICK, SHORT_INVISIBLE)
    broker.ctl("topic", "create", "t", "--queues", 1, "--keep-unconsumed", "720h")
    broker.ctl("group", "create", "g", "--max-attempts", 1)
    Client(broker).store("t", [b"precious"])
    let_die(broker, 1)
    same(broker.stop(), 0, "status")

    shards.ctl("topic", "delete", "t", "--force")
    outlive_retention(broker.start())

    # The group's latest progress went with the topic, so the message may have died once more.
    same(set(bodies_in(broker, "%DLQ%g")), {b"precious"}, "dead letters")
    same(first_offset(broker, "%DLQ%g"), 0, "the oldest one that is left")


@case("kept for the absent: dismissed letters keep their time only as long as their topic has it")
def _(context):
    server = dead_letter_of_kept_topic(context, "--keep-unconsumed", "720h")

    server.ctl("topic", "update", "t", "--keep-unconsumed", "1s")
    outlive_retention(server)
    same(dead_letters(server), 1, "a letter that waits for a decision")
    server.ctl("dlq", "dismiss", "g")

    until(lambda: first_offset(server, "%DLQ%g") == 1, SECONDS, "the shorter time applies")


@case("kept for the absent: dead letters keep their time through a visit of 0.4.0", older=True)
def _(context):
    server = dead_letter_of_kept_topic(context, "--keep-unconsumed", "720h", flags=[NOT_FINAL])
    server.ctl("topic", "delete", "t")
    newer = server.command()
    server.command = lambda: [last_release() / "fulmar", *newer[1:]]
    restart(server)
    same(dead_letters(server), 1, "dead letters in the older version")

    server.command = lambda: newer
    restart(server)
    outlive_retention(server)

    same(dead_letters(server), 1, "dead letters")
