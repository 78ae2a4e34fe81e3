"""What the parts that were not restored, or were restored later, know of the time after a backup."""

import json
import shutil
import time

from classic_consumer import QUERY_OFFSET, Consumer
from classic_producer import COMMIT, ROLLBACK, Producer
from confirmed_drains import accept_loss, await_well, drain, expect, send
from harness import case, check, same, until
from lost_drains import give_up, lose_offset_data
from shards import MOVE_SECONDS, Shards


def restore(context, broker, backup):
    broker.stop()
    shutil.rmtree(broker.data)
    context.fulmar("restore", "--from", backup, "--data", broker.data)


@case("restored clusters: a registry that keeps running routes to the shards that a topic had left since the backup")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a,b")
    sent = set().union(*(send(shards, f"m{number}", 2) for number in range(6)))
    same(shards.places("t"), {"a": 6, "b": 6}, "messages")
    for name, server in {**shards.brokers, "offset": shards.offset}.items():
        context.fulmar("backup", "--data", server.data, "--to", name)
    expect(shards, sent)
    drain(shards)
    for name, broker in shards.brokers.items():
        restore(context, broker, name)
    lose_offset_data(context, shards, "offset")

    for server in (shards.offset, *shards.brokers.values()):
        server.start()

    expect(shards, sent)


@case("restored clusters: a registry that keeps running forgets a shard and a topic that are newer than the backup")
def _(context):
    shards = Shards(context, "a")
    broker = shards.brokers["a"]
    for name, server in (("a", broker), ("offset", shards.offset)):
        context.fulmar("backup", "--data", server.data, "--to", name)
    newer = shards.add("b")
    shards.ctl("topic", "create", "t", "--shards", "b")
    send(shards, "given up")
    newer.stop()
    restore(context, broker, "a")
    lose_offset_data(context, shards, "offset")

    shards.offset.start()
    broker.start()

    await_well(shards)
    until(lambda: shards.registry.run_ctl("send", "t", "x").returncode == 0, MOVE_SECONDS, "the name can be used")


@case("restored clusters: delayed messages that become due do not keep a deleted topic")
def _(context):
    shards = Shards(context, "a")
    broker = shards.brokers["a"]
    shards.ctl("topic", "create", "t", "--type", "delay")
    due = time.time() + 3
    shards.ctl("send", "t", "old", "--delay", "3s")
    broker.stop()
    shards.ctl("topic", "delete", "t", "--force")
    until(lambda: time.time() > due, 10, "it is due")

    broker.start()

    until(lambda: "topic_deleted_here" in broker.text(), MOVE_SECONDS, "the topic is deleted")


@case("restored clusters: a classic group whose offsets are lost does not begin at the end")
def _(context):
    shards = Shards(context)
    broker = shards.add("a", "--broker.retention.check_interval=100ms")
    shards.ctl("topic", "create", "t", "--queues", 1, "--retention-messages", 5)
    send(shards, "old", 6)
    until(lambda: shards.places("t") == {"a": 5}, MOVE_SECONDS, "the first message is gone")
    shards.ctl("topic", "update", "t", "--retention-messages", 0)
    first = Consumer(broker, "g", ["t"]).heartbeat()
    first.pull("t", 6, save=6)
    until(lambda: shards.json("subscription", "list"), MOVE_SECONDS, "the subscription is stored")
    first.leave()
    send(shards, "new")
    broker.stop()
    lose_offset_data(context, shards)
    shards.offset.start()

    broker.start()

    accept_loss(shards)
    await_well(shards)
    member = Consumer(broker, "g", ["t"]).heartbeat()
    same(member.ask(QUERY_OFFSET, consumerGroup="g", topic="t", queueId=0)[0], 0, "the answer")
    same(member.fields["offset"], "6", "where it goes on: at its stored start, in front of the new message")


@case("restored clusters: the data folder is neither a bucket nor the backup itself")
def _(context):
    context.fulmar("backup", "--data", context.server().data, "--to", "copy")
    for data, expected in (("s3://bucket/x", "a folder of this machine"), ("./copy/", "the backup itself")):
        done = context.run_fulmar("restore", "--from", "copy", "--data", data)
        check(done.returncode != 0 and expected in done.stderr, done.stderr)


def declare(shards):
    shards.ctl("group", "create", "g")
    shards.ctl("subscription", "create", "g", "t", "--from", "latest")


def await_lag(shards, lag):
    def has_it():
        done = shards.registry.run_ctl("--output", "json", "group", "describe", "g")
        return done.returncode == 0 and json.loads(done.stdout)["lag"] == lag

    until(has_it, MOVE_SECONDS, f"g has a lag of {lag}")


def with_shard_that_missed_a_group(context, backup):
    """Only the stopped shard a knows the broadcast group g. Returns the shards."""
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a,b")
    send(shards, "m")
    shards.brokers["b"].ctl("topic", "describe", "t")
    if backup:
        context.fulmar("backup", "--data", shards.offset.data, "--to", backup)
    shards.brokers["b"].stop()
    shards.ctl("group", "create", "g", "--mode", "broadcast")
    shards.brokers["a"].ctl("group", "describe", "g")
    shards.brokers["a"].stop()
    lose_offset_data(context, shards, backup)
    shards.offset.start()
    shards.brokers["b"].start()
    until(lambda: "t" in shards.offset.ctl("topic", "list").split(), 30, "the service knows the topic")
    return shards


def refusal_at_b(shards, group):
    return shards.brokers["b"].run_ctl("--timeout=8s", "receive", "t", "--group", group, "--wait", "1s").stderr


def expect_wait_for_shard_a(shards, has_started_empty=False):
    until(lambda: "shard 'a' has not reported" in refusal_at_b(shards, "g"), 30, "the refusal")
    check("shard 'a' has not reported" in shards.offset.run_ctl("group", "create", "g").stderr, "an operator waits too")
    shards.brokers["a"].start()
    if has_started_empty:
        accept_loss(shards)
    await_well(shards)
    shards.offset.ctl("group", "create", "declared")
    until(lambda: "has not reported" not in refusal_at_b(shards, "new"), 30, "a client creates a group")
    modes = {group["name"]: group["mode"] for group in shards.json("group", "list")}
    same(modes, {"g": "broadcast", "declared": "clustering", "new": "clustering"}, "groups")


@case("restored clusters: no client creates a group until every shard has given back those that it knows")
def _(context):
    shards = with_shard_that_missed_a_group(context, "copy")
    shards.offset.stop()
    shards.offset.start()

    expect_wait_for_shard_a(shards)

    shards.brokers["a"].stop()
    shards.offset.stop()
    shards.offset.start()

    def is_created():
        refusal_at_b(shards, "later")
        return "later" in shards.offset.ctl("group", "list")

    until(is_created, 30, "a later start waits for no shard")


@case("restored clusters: an empty offset service waits with groups for the shards that its topics name")
def _(context):
    shards = with_shard_that_missed_a_group(context, None)
    shards.offset.stop()
    shards.offset.start()

    expect_wait_for_shard_a(shards, has_started_empty=True)


@case("restored clusters: the wait for shards holds at a replica that has not seen the restore")
def _(context):
    shards = with_shard_that_missed_a_group(context, "copy")
    shards.offset.stop()
    (shards.offset.data / "offset/log/restored").unlink()  # as at a replica that the restored one has filled
    shards.offset.start()

    expect_wait_for_shard_a(shards)


def declared_again_without_a(context):
    """Shard a is stopped, and knows an earlier start than b, which has taken messages in between."""
    shards = Shards(context, "a", "b")
    knowing, other = shards.brokers["a"], shards.brokers["b"]
    shards.ctl("topic", "create", "t", "--shards", "a,b")
    shards.ctl("group", "create", "g")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    other.stop()
    declare(shards)
    knowing.ctl("group", "describe", "g")
    knowing.stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()
    other.start()
    give_up(shards, "a")
    sent = send(shards, "m")
    declare(shards)
    other.ctl("group", "describe", "g")
    return shards, sent


@case("restored clusters: the earlier start of a lost subscription also counts on a shard that never knew it")
def _(context):
    shards, sent = declared_again_without_a(context)

    shards.brokers["a"].start()

    await_lag(shards, len(sent))
    expect(shards, sent)


@case("restored clusters: the earlier start of a lost subscription counts after a second restore")
def _(context):
    shards, sent = declared_again_without_a(context)
    shards.brokers["b"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()

    shards.brokers["a"].start()
    until(lambda: shards.json("subscription", "list"), MOVE_SECONDS, "a has given it back")
    shards.brokers["b"].start()

    expect(shards, sent)


@case("restored clusters: a shard that has gone back to an earlier start stays there through another restore")
def _(context):
    shards, sent = declared_again_without_a(context)
    context.fulmar("backup", "--data", shards.offset.data, "--to", "later")
    shards.brokers["a"].start()
    await_lag(shards, len(sent))

    shards.brokers["b"].stop()
    lose_offset_data(context, shards, "later")
    shards.offset.start()
    shards.brokers["b"].start()

    expect(shards, sent)


@case("restored clusters: a declared start outlasts the subscription that a consumer has made in its place")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a,b")
    shards.brokers["a"].stop()
    sent = send(shards, "m")
    shards.brokers["a"].start()
    shards.ctl("group", "create", "g", "--from", "latest")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    shards.brokers["b"].stop()
    shards.ctl("subscription", "create", "g", "t", "--from", "earliest")
    shards.brokers["a"].ctl("group", "describe", "g")
    shards.brokers["a"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()
    shards.brokers["b"].start()
    shards.brokers["b"].ctl("receive", "t", "--group", "g", "--wait", "1s")
    until(lambda: shards.json("subscription", "list"), MOVE_SECONDS, "the consumer has subscribed")

    shards.brokers["a"].start()

    expect(shards, sent)


@case("restored clusters: a shard that has missed the deletion of a subscription forgets its reset")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a")
    shards.ctl("group", "create", "g")
    shards.ctl("subscription", "create", "g", "t")
    sent = send(shards, "m")
    shards.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "latest")
    shards.brokers["a"].stop()
    shards.ctl("subscription", "delete", "g", "t", "--force")
    shards.ctl("subscription", "create", "g", "t")

    shards.brokers["a"].start()

    expect(shards, sent)


@case("restored clusters: a shard that has missed the deletion of a subscription follows the earlier start of the next")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a")
    sent = send(shards, "m")
    declare(shards)
    shards.brokers["a"].stop()
    shards.ctl("subscription", "delete", "g", "t", "--force")
    shards.ctl("subscription", "create", "g", "t", "--from", "earliest")

    shards.brokers["a"].start()

    await_lag(shards, len(sent))
    expect(shards, sent)


@case("restored clusters: a shard that has missed the deletion of a subscription does not bring its start back")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a,b")
    shards.ctl("group", "create", "g")
    shards.ctl("subscription", "create", "g", "t")
    shards.brokers["a"].stop()
    send(shards, "unwanted")
    shards.ctl("subscription", "delete", "g", "t", "--force")
    shards.ctl("subscription", "create", "g", "t", "--from", "latest")
    declared = shards.json("subscription", "list")

    shards.brokers["a"].start()

    await_lag(shards, 0)
    same(shards.json("subscription", "list"), declared, "subscriptions")


def restored_with_outlived_progress(context, delete):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a")
    sent = send(shards, "m")
    declare(shards)
    shards.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "latest")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    shards.ctl(*delete, "--force")
    shards.ctl("group", "create", "g")
    shards.ctl("subscription", "create", "g", "t", "--from", "earliest")
    await_lag(shards, len(sent))
    shards.brokers["a"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()

    shards.brokers["a"].start()

    expect(shards, sent)
    await_lag(shards, 0)
    shards.brokers["a"].stop()
    shards.brokers["a"].start()
    await_lag(shards, 0)


@case("restored clusters: the progress of a deleted subscription does not count for the next one")
def _(context):
    restored_with_outlived_progress(context, ("subscription", "delete", "g", "t"))


@case("restored clusters: the progress of a deleted group does not count for the next one")
def _(context):
    restored_with_outlived_progress(context, ("group", "delete", "g"))


@case("restored clusters: a classic producer's decision for a lost transaction ends no other one with its number")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "transaction")
    context.fulmar("backup", "--data", server.data, "--to", "copy")
    lost = Producer(server).store("t", b"lost", TRAN_MSG="true", PGROUP="of-the-lost-one")
    restore(context, server, "copy")
    server.start()
    producer = Producer(server)
    kept = producer.store("t", b"kept", TRAN_MSG="true", PGROUP=producer.group)

    for field in ("transactionId", "msgId"):  # as if the two had got the same position
        check(producer.end(kept.number, ROLLBACK, **{field: lost.fields["transactionId"]}) != 0, "it is refused")
    as_go_may = {"msgId": kept.fields["transactionId"], "transactionId": lost.fields["transactionId"]}
    same(producer.end(kept.number, COMMIT, **as_go_may), 0, "the commit")

    same([one["body"] for one in server.receive("t", "g", 1)], ["kept"], "messages")
