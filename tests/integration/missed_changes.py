"""Groups and subscriptions that change while a shard is cut off or stopped, or that a restore takes back in part."""

import json

from confirmed_drains import expect, send
from harness import case, check, free_address, port_of, same, until
from lost_drains import lose_offset_data
from released import KEEP, unpack
from restored_clusters import await_lag, restore
from shards import MOVE_SECONDS, Shards

# isort: split
from slow_line import CuttableLine


class CutOff(Shards):
    """Shard a has the topic t, and reaches the offset service over `line`."""

    def __init__(self, context, *topic_flags):
        super().__init__(context)
        self.line = CuttableLine(port_of(free_address()), port_of(self.offset.endpoint), 10**9)
        flags = ("--broker.offset_endpoints=" + self.line.endpoint, "--broker.retention.check_interval=200ms")
        self.shard = self.brokers["a"] = self.add("a", *flags)
        self.ctl("topic", "create", "t", "--type", "fifo", "--queues", 1, *topic_flags)
        self.ctl("topic", "create", "spare", "--queues", 1, "--retention-messages", 2)
        self.shard.ctl("topic", "describe", "spare")

    def put(self, prefix):
        bodies = [f"{prefix}-{number}" for number in range(5)]
        self.ctl("send", "t", "--lines", "--message-group", "customer", stdin="\n".join(bodies) + "\n")
        return bodies

    def take(self, wait="1s"):
        done = self.shard.run_ctl(
            "--output", "json", "receive", "t", "--group", "g", "--max", 32, "--ack", "--wait", wait
        )
        return [json.loads(line)["body"] for line in done.stdout.splitlines()]

    def mend(self):
        self.line.is_cut = False
        self.ctl("topic", "delete", "spare", "--force")
        until(lambda: "topic_deleted_here" in self.shard.text(), MOVE_SECONDS, "the shard follows the service again")


def earlier_start_during_break(context, *command):
    shards = CutOff(context)
    sent = shards.put("old")
    shards.ctl("group", "create", "g", "--from", "latest")
    shards.shard.ctl("group", "describe", "g")
    shards.line.cut()
    shards.ctl(*command, "--from", "earliest")
    sent += shards.put("new")
    got = shards.take()

    shards.mend()

    until(lambda: got.extend(shards.take()) or len(got) >= len(sent), MOVE_SECONDS, "all messages")
    same(got, sent, "messages")


@case("missed changes: a subscription that is declared during a break counts from its start, in order")
def _(context):
    earlier_start_during_break(context, "subscription", "create", "g", "t")


@case("missed changes: so does the start that a group gets during a break", gate=True)
def _(context):
    earlier_start_during_break(context, "group", "update", "g")


@case("missed changes: retention waits for a subscription that is declared during a break, and the command warns")
def _(context):
    shards = CutOff(context, "--retention-messages", 2, "--keep-unconsumed", "1h")
    shards.ctl("group", "create", "g")
    shards.line.cut()
    declared = shards.registry.run_ctl("subscription", "create", "g", "t", "--from", "earliest")
    check(declared.returncode == 0 and "a shard has not confirmed it" in declared.stderr, declared)
    sent = shards.put("m")
    send(shards, "m", topic="spare")
    until(lambda: "m-0" not in shards.shard.ctl("message", "find", "spare"), MOVE_SECONDS, "retention has been at work")

    shards.mend()

    same(shards.take(), sent, "messages")


def skip_all(shards):
    shards.ctl("group", "create", "g")
    shards.ctl("subscription", "create", "g", "t", "--from", "earliest")
    shards.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "latest")


def declare_again(shards, *deleted):
    shards.ctl(*deleted, "--force")
    shards.ctl("group", "create", "g")
    shards.ctl("subscription", "create", "g", "t", "--from", "earliest")


def with_skipped_messages_on_b(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a,b")
    shards.brokers["a"].stop()
    sent = send(shards, "m")
    shards.brokers["a"].start()
    skip_all(shards)
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    return shards, sent


@case("missed changes: a shard that is restored from before a group was created again forgets the old group's reset")
def _(context):
    shards, sent = with_skipped_messages_on_b(context)
    context.fulmar("backup", "--data", shards.brokers["b"].data, "--to", "copy-of-b")
    declare_again(shards, "group", "delete", "g")
    await_lag(shards, len(sent))
    shards.brokers["a"].stop()
    restore(context, shards.brokers["b"], "copy-of-b")
    lose_offset_data(context, shards, "copy")

    shards.offset.start()
    for broker in shards.brokers.values():
        broker.start()

    expect(shards, sent)


@case("missed changes: a consumer does not undo the deletion of a subscription that a restore has taken back")
def _(context):
    shards, sent = with_skipped_messages_on_b(context)
    shards.brokers["b"].stop()
    declare_again(shards, "subscription", "delete", "g", "t")
    shards.brokers["a"].ctl("group", "describe", "g")
    shards.brokers["a"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()
    shards.brokers["b"].start()
    # With --exec it is a member. It ends with an error, because the other shard is away.
    shards.brokers["b"].run_ctl("receive", "t", "--group", "g", "--wait", "1s", "--exec", "true")
    until(lambda: shards.json("subscription", "list")[0]["filters"], MOVE_SECONDS, "the consumer's filter is stored")

    shards.brokers["a"].start()

    expect(shards, sent)


@case("missed changes: progress of format version 1 does not count for a group that was created again since")
def _(context):
    data = unpack(context, "af129d0")
    context.fulmar("backup", "--data", data, "--to", "copy")
    server = context.server(*KEEP, data=data)
    server.ctl("group", "delete", "g-normal", "--force")
    server.ctl("group", "create", "g-normal")
    server.ctl("subscription", "create", "g-normal", "t-normal", "--from", "earliest")
    stored = server.json("group", "describe", "g-normal")["lag"]
    server.stop()
    (server.data / "offset").rename(context.dir / "set-aside")
    context.fulmar("restore", "--from", "copy", "--log", "offset", "--data", server.data)

    server.start()

    until(lambda: server.json("group", "describe", "g-normal")["lag"] == stored, MOVE_SECONDS, f"a lag of {stored}")
