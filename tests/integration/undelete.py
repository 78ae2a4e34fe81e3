"""Deleted topics and groups come back whole, and a name changes hands only when every shard has confirmed it."""

import itertools
import re
import shlex
import shutil
import signal

from classic_consumer import Consumer, Member
from classic_group_changes import sent_to
from classic_groups import fill, topic_with
from confirmed_drains import accept_loss, await_well, drain_says
from harness import case, check, same, until
from lost_data import await_trouble
from lost_drains import give_up, lose_offset_data
from missed_changes import CutOff
from shards import MOVE_SECONDS, Shards

USAGE, NOT_FOUND, CONFLICT = 2, 3, 4


def gets(server, topic, group, *bodies):
    """The group gets these, and then has nothing left."""
    same(
        sorted(one["body"] for one in server.receive(topic, group, len(bodies))), sorted(bodies), f"{group} in {topic}"
    )
    same(server.json("receive", topic, "--group", group, "--wait", "1s"), [], f"what is left for {group}")


def half_read(server, *topic_flags):
    server.ctl("topic", "create", "t", *topic_flags)
    server.ctl("send", "t", "done")
    gets(server, "t", "g", "done")
    server.ctl("send", "t", "open")


def with_retry(server):
    """The message `again` waits in the retry topic of g, and `dead` among its dead letters."""
    server.ctl("group", "create", "g", "--max-attempts", 1)
    for number, body in enumerate(("again", "dead"), 1):
        server.ctl("send", "t", body, "--tag", body)
        server.ctl("receive", "t", "--group", "g", "--invisible", "1s")
        until(lambda number=number: len(server.lines("dlq", "list", "g")) == number, MOVE_SECONDS, "it dies")
    server.ctl("dlq", "retry", "g", "--tag", "again")


def deleted(server, kind):
    return [one["name"] for one in server.json(kind, "deleted")]


def kill_and_rebuild(context, server):
    server.stop(signal.SIGKILL)
    context.fulmar("index", "rebuild", "--data", server.data)
    server.start()


@case("undelete: a topic comes back after a kill, with progress, delayed and half messages", gate=True)
def _(context):
    server = context.server()
    half_read(server, "--type", "mixed")
    server.ctl("send", "t", "delayed", "--delay", "1s")
    half = server.json("send", "t", "half", "--half")["transactionId"]

    server.ctl("topic", "delete", "t", "--force")
    same((server.json("topic", "list"), server.json("subscription", "list")), ([], []), "what is listed")
    server.ctl("cluster", "health")
    check("(deleted)" not in str(server.http("/metrics")), "no metric names it")
    hidden = f"(deleted) {server.json('topic', 'deleted')[0]['id']}"
    for command in (("topic", "describe", hidden), ("send", hidden, "x"), ("receive", hidden, "--group", "g")):
        check(server.run_ctl(*command).returncode != 0, command, "reaches the deleted topic")
    kill_and_rebuild(context, server)
    server.ctl("topic", "undelete", "t")

    server.ctl("transaction", "commit", half)
    gets(server, "t", "g", "open", "delayed", "half")
    same(deleted(server, "topic"), [], "deleted topics")


@case("undelete: after a script has used the names again, the old ones come back under others", gate=True)
def _(context):
    server = context.server()
    half_read(server)
    for kind, name in (("group", "g"), ("topic", "t")):
        server.ctl(kind, "delete", name, "--force")
        server.ctl(kind, "create", name)
    server.ctl("send", "t", "new")
    gets(server, "t", "g", "new")

    check("--as" in server.ctl("topic", "undelete", "t", status=CONFLICT), "the error names the remedy")
    server.ctl("topic", "undelete", "t", "--as", "no name", status=USAGE)
    server.ctl("group", "undelete", "g", "--as", "old-g")
    server.ctl("topic", "undelete", "t", "--as", "old-t")
    kill_and_rebuild(context, server)

    pairs = sorted((one["group"], one["topic"]) for one in server.json("subscription", "list"))
    same(pairs, [("g", "t"), ("old-g", "old-t")], "subscriptions")
    gets(server, "old-t", "old-g", "open")
    gets(server, "t", "g")


def outlast_retention(server):
    """All segments that were written so far go, unless something in them is kept for longer."""
    fill_segments(server, "filler")
    until(lambda: not list(server.data.glob(f"broker/log/segments/{0:020}.seg")), MOVE_SECONDS, "the segments go")


def retries_come_back(deleting, undeleting):
    @case(
        f"undelete: retries and dead letters outlast the deletion of {deleting}, and the return of {undeleting}",
        gate=True,
    )
    def _(context):
        retention = ("--broker.retention.time=1s", "--broker.retention.check_interval=200ms")
        server = context.server("--broker.receive.min_invisible_duration=1s", *retention)
        server.ctl("topic", "create", "t", "--retention-time", "1h")
        with_retry(server)
        steps = [(kind, "delete", kind[0], "--force") for kind in deleting.split(" and ")]
        steps += [(kind, "undelete", kind[0]) for kind in undeleting.split(" and ")]

        for step in steps[:-1]:
            server.ctl(*step)
            server.run_ctl("group", "describe", "g")  # This ends the retries of a deleted topic.
        outlast_retention(server)
        server.ctl(*steps[-1])

        gets(server, "t", "g", "again")
        server.ctl("dlq", "retry", "g")
        gets(server, "t", "g", "dead")


retries_come_back("topic", "topic")
retries_come_back("group", "group")
for orders in itertools.product(("topic and group", "group and topic"), repeat=2):
    retries_come_back(*orders)


@case("undelete: retries come back on a shard that was stopped while their topic went and their group came back")
def _(context):
    shards = Shards(context)
    broker = shards.add("a", "--broker.receive.min_invisible_duration=1s")
    with_retry(shards.registry)
    shards.ctl("group", "delete", "g", "--force")
    until(lambda: not shards.json("group", "deleted")[0]["awaitedShards"], MOVE_SECONDS, "the shard confirms it")
    check("nothing was changed" in shards.registry.run_ctl("shard", "accept-loss", "a").stderr, "it is not given up")
    broker.stop()
    shards.ctl("topic", "delete", "t", "--force")
    shards.ctl("group", "undelete", "g")
    broker.start()
    until(lambda: broker.run_ctl("group", "describe", "g").returncode == 0, MOVE_SECONDS, "the group is back")
    same(broker.json("receive", "%RETRY%g", "--group", "g", "--wait", "1s"), [], "retries of the deleted topic")

    shards.ctl("topic", "undelete", "t")

    gets(broker, "t", "g", "again")


def follow_remedy(shards):
    """Brings back what was set aside, and returns its new name."""
    command = shlex.split(re.search("`fulmarctl (.*?)`", await_trouble(shards, "set_aside")["remedy"])[1])
    shards.ctl(*command)
    await_well(shards)
    return command[-1]


@case("undelete: --replace takes the name back from a newer topic, and loses none of its messages")
def _(context):
    shards = Shards(context, "a", "b")
    half_read(shards)
    shards.ctl("topic", "delete", "t", "--force")
    shards.ctl("topic", "create", "t")
    shards.ctl("send", "t", "meanwhile")

    said = shards.registry.run_ctl("topic", "undelete", "t", "--replace").stderr
    check(all(warning in said for warning in ("set aside", "no order", "open retries")), said)

    gets(shards, "t", "g", "open")
    until(lambda: shards.offset.metric("fulmar_offset_set_aside") == 1, MOVE_SECONDS, "the metric")
    gets(shards, follow_remedy(shards), "g", "meanwhile")


@case("undelete: the topic of a shard that was given up is set aside when it returns, and a drain waits for that")
def _(context):
    shards = Shards(context, "a", "b")
    half_read(shards, "--shards", "a")
    shards.brokers["a"].stop()
    lose_offset_data(context, shards)
    shards.offset.start()
    give_up(shards, "a")
    shards.ctl("topic", "create", "t", "--shards", "b")
    shards.ctl("send", "t", "new")

    shards.brokers["a"].start()

    accept_loss(shards)
    await_trouble(shards, "set_aside")
    drain_says(shards, "set aside")
    drain_says(shards, "does not wait for deleted topics and groups")
    gets(shards, "t", "another", "new")
    gets(shards, follow_remedy(shards), "another", "done", "open")


@case("undelete: what a shard accepts while it is cut off from a deletion is set aside, even by --purge")
def _(context):
    shards = CutOff(context)
    shards.line.cut()
    shards.ctl("topic", "delete", "t", "--force", "--purge")
    shards.shard.ctl("send", "t", "late", "--message-group", "customer")
    shards.shard.stop()  # Or the break would have to last for 30 s.
    shards.shard.launch()

    shards.mend()

    gets(shards, follow_remedy(shards), "g", "late")


@case("undelete: a classic member of a broadcast group goes on where it was")
def _(context):
    server = context.server()
    topic_with(server, 0)
    server.ctl("group", "create", "each", "--mode", "broadcast")
    member = Member(server, "each", ["t"])
    same(member.poll(), [])
    fill(server, 5)
    member.consume(5)
    until(
        lambda: member.poll() == [] and server.json("group", "describe", "each")["lag"] == 0, MOVE_SECONDS, "it saves"
    )
    fill(server, 2)

    server.ctl("topic", "delete", "t", "--force")
    server.ctl("topic", "undelete", "t")

    same(sent_to(Consumer(server, "each", ["t"]).heartbeat(), 7), 5, "its offset")


@case("undelete: a purge and the end of its time are final, and namesakes need their id")
def _(context):
    server = context.server("--definitions.keep_deleted=6s")
    for flags in ([], [], ["--purge"]):
        server.ctl("topic", "create", "t")
        server.ctl("topic", "delete", "t", *flags)
    same(deleted(server, "topic"), ["t", "t"], "what is kept")
    check("--id" in server.ctl("topic", "purge", "t", status=CONFLICT), "it does not guess")
    server.ctl("topic", "purge", "t", "--id", server.json("topic", "deleted")[0]["id"])
    same(deleted(server, "topic"), ["t"], "what is kept")

    until(lambda: server.text().count("topic_purged_here") == 3, MOVE_SECONDS, "the shard frees all three")
    server.ctl("topic", "undelete", "t", status=NOT_FOUND)


def fill_segments(server, topic):
    server.ctl("send", topic, "--lines", stdin=("x" * 100_000 + "\n") * 250)


@case("undelete: what is deleted outlasts the segments of its records, and keeps to its retention")
def _(context):
    server = context.server("--broker.retention.check_interval=200ms")
    half_read(server)
    server.ctl("topic", "create", "short", "--retention-time", "3s")
    fill_segments(server, "short")
    for kind, name in (("topic", "short"), ("topic", "t"), ("group", "g")):
        server.ctl(kind, "delete", name, "--force")
    server.ctl("topic", "create", "filler", "--retention-time", "1s")
    fill_segments(server, "filler")

    def has_passed_deletions():
        return any(one["event"] == "retention_removes_segments" and one["below"] > 36e6 for one in server.events())

    until(has_passed_deletions, MOVE_SECONDS, "the segments go")
    kill_and_rebuild(context, server)
    for kind, name in (("topic", "short"), ("topic", "t"), ("group", "g")):
        server.ctl(kind, "undelete", name)

    gets(server, "t", "g", "open")
    gets(server, "short", "g")


@case("undelete: a name is reserved until its shard has confirmed the deletion, or was given up")
def _(context):
    shards = Shards(context, "a", "b")
    half_read(shards, "--shards", "a")
    shards.brokers["a"].stop()
    shards.ctl("topic", "delete", "t", "--force")
    create = ("topic", "create", "t", "--shards", "b")

    check("accept-loss a" in shards.registry.run_ctl(*create).stderr, "the error names the way out")
    check("accept-loss a" in await_trouble(shards, "name_reserved")["remedy"], "so does the status")
    shards.ctl("shard", "accept-loss", "a")
    shards.ctl(*create)

    shards.brokers["a"].start()
    await_well(shards)
    shards.ctl("topic", "undelete", "t", "--as", "old")
    gets(shards, "old", "g", "open")


@case("undelete: shards give deletions back to an offset service that has lost them")
def _(context):
    shards = Shards(context, "a", "b")
    half_read(shards)
    shards.ctl("group", "delete", "g", "--force")
    shards.ctl("topic", "delete", "t", "--force")
    shards.ctl("topic", "create", "t")
    shards.ctl("send", "t", "new")
    lose_offset_data(context, shards)
    shards.offset.start()
    accept_loss(shards)
    await_well(shards)

    shards.ctl("topic", "undelete", "t", "--as", "old")
    shards.ctl("group", "undelete", "g")

    gets(shards, "old", "g", "open")
    gets(shards, "t", "g", "new")


@case("undelete: a restored offset service gives a group no progress of a namesake that was purged")
def _(context):
    shards = Shards(context, "a")
    broker = shards.brokers["a"]
    shards.ctl("group", "create", "g")
    shards.ctl("send", "t", "for both")
    shards.ctl("group", "delete", "g")
    gets(shards, "t", "g", "for both")
    broker.stop()  # It writes all its progress.
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    broker.start()
    shards.ctl("group", "delete", "g", "--force", "--purge")
    shards.ctl("group", "undelete", "g")
    gets(broker, "other", "g")  # The shard has followed both changes.
    broker.stop()

    lose_offset_data(context, shards, "copy")
    shards.offset.start()
    broker.start()

    gets(broker, "t", "g", "for both")


@case("undelete: a shard that is restored from before a deletion gives no message to the wrong topic")
def _(context):
    shards = Shards(context, "a")
    broker = shards.brokers["a"]
    half_read(shards)
    context.fulmar("backup", "--data", broker.data, "--to", "copy")
    shards.ctl("topic", "delete", "t", "--force")
    shards.ctl("topic", "create", "t")
    broker.stop()
    shutil.rmtree(broker.data)
    context.fulmar("restore", "--from", "copy", "--data", broker.data)
    broker.start()

    shards.ctl("send", "t", "new")

    gets(shards, "t", "g", "new")
    shards.ctl("topic", "undelete", "t", "--as", "old")
    gets(shards, "old", "g", "open")
