"""What the cluster says and refuses after one of its logs has lost data."""

import shutil

from confirmed_drains import await_well, troubles
from harness import case, check, same, until
from lost_drains import lose_offset_data
from shards import MOVE_SECONDS, Shards


def await_trouble(shards, code):
    return until(lambda: troubles(shards).get(code), MOVE_SECONDS, f"the status says {code}")


def start_on(broker, prepare):
    broker.stop()
    prepare(broker.data)
    broker.start()


def with_messages(context):
    shards = Shards(context, "a")
    shards.ctl("topic", "create", "t")
    shards.ctl("send", "t", "first")
    return shards, shards.brokers["a"]


@case("lost data: a shard that starts empty is named until its loss is accepted, also after restarts", gate=True)
def _(context):
    shards, broker = with_messages(context)

    start_on(broker, shutil.rmtree)

    check("fulmarctl shard accept-loss a" in await_trouble(shards, "data_lost")["remedy"], "the remedy")
    for command in (("cluster", "status"), ("cluster", "health")):
        done = shards.registry.run_ctl(*command)
        check(done.returncode != 0 and "accept-loss a" in done.stdout, command, done.stdout)
    check("accept-loss a" in shards.registry.run_ctl("doctor").stdout, "doctor names it")
    until(lambda: shards.offset.metric("fulmar_offset_logs_with_lost_data") == 1, MOVE_SECONDS, "the metric")
    shards.offset.listen = shards.offset.endpoint
    shards.offset.stop()
    shards.offset.start()
    await_trouble(shards, "data_lost")

    check("one of: a" in shards.registry.run_ctl("shard", "accept-loss", "b").stderr, "a wrong name is refused")
    shards.ctl("shard", "accept-loss", "a")
    await_well(shards)


@case("lost data: the notice ends when the shard is restored")
def _(context):
    shards, broker = with_messages(context)
    context.fulmar("backup", "--data", broker.data, "--to", "copy")
    start_on(broker, shutil.rmtree)
    await_trouble(shards, "data_lost")

    def restore(data):
        shutil.rmtree(data)
        context.fulmar("restore", "--from", "copy", "--data", data)

    start_on(broker, restore)

    await_well(shards)
    same([one["body"] for one in shards.receive("t", "g", 1)], ["first"], "the message")


@case("lost data: a shard that starts on a snapshot is named")
def _(context):
    shards, broker = with_messages(context)
    start_on(broker, lambda data: shutil.copytree(data, context.dir / "snapshot"))
    await_well(shards)
    for number in range(20):
        shards.ctl("send", "t", f"later {number}")
    start_on(broker, lambda data: None)  # The next claim tells the offset service how long the log is.
    await_well(shards)

    def go_back(data):
        shutil.rmtree(data)
        shutil.move(context.dir / "snapshot", data)

    start_on(broker, go_back)

    same(await_trouble(shards, "data_lost")["arguments"]["log"], "a", "the log")


def restart(shards, going_back=None):
    """Both logs stop first, so neither remembers more than it has stored."""
    shards.offset.listen = shards.offset.endpoint
    for server in (shards.brokers["a"], shards.offset):
        server.stop()
    if going_back:
        going_back()
    for server in (shards.offset, shards.brokers["a"]):
        server.start()


def check_snapshot_is_named(context, log):
    shards, broker = with_messages(context)
    shards.receive("t", "g", 1)
    data = (shards.offset if log == "offset" else broker).data
    restart(shards, lambda: shutil.copytree(data, context.dir / "snapshot"))
    await_well(shards)
    shards.ctl("send", "t", "later")
    shards.receive("t", "g", 1)
    restart(shards)  # Each claim tells one log how long the other is.
    shards.ctl("send", "t", "last")
    shards.receive("t", "g", 1)
    await_well(shards)

    def go_back():
        shutil.rmtree(data)
        shutil.move(context.dir / "snapshot", data)

    restart(shards, go_back)

    same(await_trouble(shards, "data_lost")["arguments"]["log"], log, "the log")
    shards.ctl("shard", "accept-loss", log)
    await_well(shards)
    restart(shards)
    await_well(shards)


@case("lost data: a shard on a snapshot is named although the offset service has restarted too", gate=True)
def _(context):
    check_snapshot_is_named(context, "a")


@case("lost data: an offset service on a snapshot is named although the shard has restarted too")
def _(context):
    check_snapshot_is_named(context, "offset")


@case("lost data: an empty offset service changes nothing while a shard is away, and messages flow", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a")
    shards.ctl("send", "t", "before")
    shards.receive("t", "g", 1)
    shards.brokers["a"].stop()  # With its next start, it surely hears of the other shard.
    shards.brokers["a"].start()
    await_well(shards)
    shards.brokers["b"].stop()
    lose_offset_data(context, shards)
    shards.offset.start()

    def waits_only_for_b():
        found = shards.registry.cluster()["troubles"]
        return [one["arguments"]["log"] for one in found if one["code"] == "offset_recovering"] == ["b"]

    until(waits_only_for_b, MOVE_SECONDS, "the service waits for the shard that no topic names")
    for change in (
        ("topic", "create", "u"),
        ("topic", "update", "t", "--queues", 8),
        ("group", "delete", "g", "--force"),
    ):
        refused = shards.offset.run_ctl(*change)
        check(refused.returncode != 0 and "accept-loss b" in refused.stderr, change, refused.stderr)
    shards.ctl("send", "t", "meanwhile")
    check("meanwhile" in [one["body"] for one in shards.receive("t", "g", 1)], "messages flow")

    shards.ctl("shard", "accept-loss", "b")
    shards.ctl("topic", "create", "u")
    same(await_trouble(shards, "data_lost")["arguments"]["log"], "offset", "the log that has lost data")
