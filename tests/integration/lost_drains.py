"""A drain outlives the data of the offset service."""

import shutil

from harness import case, check, same, until
from shards import MOVE_SECONDS, Shards


def drain(shards, name):
    check("is empty" in shards.ctl("shard", "drain", name), "the drain ends")
    await_marks(shards, f"{name} drained")


def await_marks(shards, text):
    for broker in shards.brokers.values():
        marks = broker.data / "drained-shards"
        until(lambda marks=marks: marks.exists() and text in marks.read_text(), MOVE_SECONDS, "the broker has noted it")


def lose_offset_data(context, shards, backup=None):
    shards.offset.listen = shards.offset.endpoint
    shards.offset.stop()
    shutil.rmtree(shards.offset.data)
    if backup:
        context.fulmar("restore", "--from", backup, "--data", shards.offset.data)


def give_up(shards, *names):
    """The offset service stops waiting for these shards, so their history can part from the others'."""
    for name in names:
        accept = ("shard", "accept-loss", name)
        until(lambda accept=accept: shards.offset.run_ctl(*accept).returncode == 0, MOVE_SECONDS, f"{name} is missed")

    shards.offset.await_recovery()
    until(lambda: shards.registry.run_ctl("group", "list").returncode == 0, MOVE_SECONDS, "the registry reaches it")


def shards_of_new_topics(shards, prefix):
    """From the first moment at which the service takes any."""
    found = set()
    for number, kind in enumerate(("normal", "fifo", "fifo", "normal")):
        create = ("topic", "create", f"{prefix}-{number}", "--type", kind)
        until(lambda create=create: shards.registry.run_ctl(*create).returncode == 0, MOVE_SECONDS, "a new topic")
        found |= set(shards.json(*create)["shards"])
    return found


def restart_brokers(shards):
    for broker in shards.brokers.values():
        broker.stop()
        broker.launch()


@case("lost drains: an empty offset service puts no topic on a drained shard, until the drain is cancelled")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "old")
    drain(shards, "b")
    lose_offset_data(context, shards)
    restart_brokers(shards)
    shards.offset.start()

    same(shards_of_new_topics(shards, "first"), {"a"}, "shards")
    until(shards.brokers["b"]._serving, MOVE_SECONDS, "the drained shard is back")
    same(shards_of_new_topics(shards, "second"), {"a"}, "shards")

    shards.offset.ctl("shard", "drain", "b", "--cancel")
    await_marks(shards, "b in-use")
    shards.offset.stop()
    shards.offset.start()
    same(shards_of_new_topics(shards, "third"), {"a", "b"}, "shards after the cancellation")


@case("lost drains: an offset service from before a drain puts no topic on the removed shard")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "ordered", "--type", "fifo", "--shards", "b")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    drain(shards, "b")
    shards.brokers["b"].stop()
    shards.brokers["a"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()
    for _ in range(2):  # for longer than a service waits that was not restored
        shards.ctl("topic", "create", "early", status=5)
    shards.brokers["a"].start()

    same(shards_of_new_topics(shards, "new"), {"a"}, "shards")
    shards.ctl("send", "ordered", "one", "--message-group", "customer")
    same([one["body"] for one in shards.receive("ordered", "g", 1)], ["one"], "the moved topic stays moved")


@case("lost drains: new topics wait while a restored offset service has a deleted topic on the removed shard")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "deleted", "--shards", "b")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    shards.ctl("topic", "delete", "deleted", "--force")
    drain(shards, "b")
    shards.brokers["b"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()

    def refusal():
        done = shards.registry.run_ctl("topic", "create", "new")
        check(done.returncode != 0, "it must not be placed yet")
        return done.stderr

    until(lambda: "topic 'deleted' is still there" in refusal(), MOVE_SECONDS, "it says why")
    give_up(shards, "b")
    shards.offset.ctl("topic", "delete", "deleted", "--force")
    same(shards_of_new_topics(shards, "new"), {"a"}, "shards")
