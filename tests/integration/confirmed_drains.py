"""A drain ends only on the word of the shard's own leader, and no topic is dropped on the offset service's word."""

import shutil
import signal
import subprocess

from classic_producer import Producer
from harness import case, check, free_address, same, until
from lost_drains import give_up, lose_offset_data
from replicas import FILL_SECONDS, Cluster
from shards import MOVE_SECONDS, Shards

REFUSED, WAITS, DEGRADED, DOWN = 4, 5, 7, 8


def send(shards, prefix, count=5, topic="t"):
    bodies = [f"{prefix}-{number}" for number in range(count)]
    shards.ctl("send", topic, "--lines", stdin="".join(body + "\n" for body in bodies))
    return set(bodies)


def expect(shards, bodies, topic="t", group="g"):
    """Repeats are allowed."""
    got = set()

    def has_all():
        if shards.registry.run_ctl("topic", "describe", topic).returncode == 0:
            more = shards.registry.json("receive", topic, "--group", group, "--max", 32, "--ack", "--wait", "1s")
            got.update(one["body"] for one in more)
        return got >= bodies

    until(has_all, MOVE_SECONDS, f"{group} gets {sorted(bodies)}")


def drain_says(shards, text, shard="a"):
    def says():
        done = shards.registry.run_ctl("--timeout", "2s", "shard", "drain", shard)
        check(done.returncode == WAITS, f"the drain must wait: {done}")
        return text in done.stderr

    until(says, MOVE_SECONDS, text)


def drain(shards, shard="a"):
    check("is empty" in shards.ctl("shard", "drain", shard), "the drain ends")


def troubles(shards):
    return {one["code"]: one for one in shards.registry.cluster()["troubles"] if one["severity"] != "note"}


def await_well(shards):
    until(lambda: not troubles(shards), MOVE_SECONDS, "nothing is wrong")


def accept_loss(shards, log="offset"):
    def is_named():
        return troubles(shards).get("data_lost", {}).get("arguments", {}).get("log") == log

    until(is_named, MOVE_SECONDS, f"the status says that {log} has lost data")
    shards.ctl("shard", "accept-loss", log)


def restart_registry(shards):
    shards.registry.listen = shards.registry.endpoint
    shards.registry.stop()
    shards.registry.start()


def await_holders(shards, open_shards, closed_shards, topic="t"):
    def holders():
        done = shards.registry.run_ctl("topic", "describe", topic)
        found = [one for one in shards.json("topic", "list") if one["name"] == topic] if done.returncode == 0 else []
        return [(one["shards"], one.get("closedShards", [])) for one in found] == [(open_shards, closed_shards)]

    until(holders, MOVE_SECONDS, f"{topic} is on {open_shards}, and closed on {closed_shards}")


def limits(shards):
    """Time to live and number of messages, as shard a has them."""
    topic = shards.brokers["a"].json("topic", "describe", "t")
    return topic["messageTtlSeconds"], topic["retention"]["messages"]


def replaced_after_backup(context):
    """The backup has an earlier topic of the same name, with other settings and another reader."""
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "b", "--retention-messages", 1)
    shards.ctl("receive", "t", "--group", "former", "--wait", "1s")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    shards.ctl("topic", "delete", "t", "--force")
    shards.ctl("topic", "create", "t", "--shards", "a", "--message-ttl", "1h")
    shards.ctl("receive", "t", "--group", "g", "--wait", "1s")
    return shards, send(shards, "m")


def await_readers(shards, *groups):
    def readers():
        return sorted(one["group"] for one in shards.json("subscription", "list"))

    until(lambda: readers() == sorted(groups), MOVE_SECONDS, f"the topic is read by {groups}")


@case("confirmed drains: a topic that was created again replaces its predecessor in a restored offset service")
def _(context):
    shards, sent = replaced_after_backup(context)
    shards.brokers["b"].stop()  # or it might have the predecessor for a moment, and speak for its reader

    lose_offset_data(context, shards, "copy")
    shards.offset.start()

    until(lambda: [one["shards"] for one in shards.json("topic", "list")] == [["a"]], MOVE_SECONDS, "it is replaced")
    shards.brokers["b"].start()
    await_holders(shards, ["a"], [])
    await_readers(shards, "g")
    await_well(shards)
    shards.ctl("topic", "update", "t", "--message-ttl", "30m")
    until(lambda: limits(shards) == (1800, 0), MOVE_SECONDS, "the change reaches the shard")
    expect(shards, sent | send(shards, "new"))


def created_again_after_backup(context, before, after):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", before)
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    shards.ctl("topic", "delete", "t", "--force")
    shards.ctl("topic", "create", "t", "--shards", after)
    sent = set().union(*(send(shards, f"old{number}", 2) for number in range(4)))
    lose_offset_data(context, shards, "copy")
    shards.offset.start()
    await_holders(shards, after.split(","), [])
    await_well(shards)
    drain_says(shards, "no group has consumed")
    sent |= send(shards, "during")
    expect(shards, sent)
    drain(shards)

    check(
        shards.brokers["a"].run_ctl("send", "t", "late").returncode != 0 or "a" not in shards.places("t"), "a took it"
    )
    later = send(shards, "after")
    shards.brokers["a"].stop()
    expect(shards, later)


@case("confirmed drains: a restored offset service knows the topic under another id, on another shard")
def _(context):
    created_again_after_backup(context, "b", "a")


@case("confirmed drains: a restored offset service knows the topic under another id, on both shards")
def _(context):
    created_again_after_backup(context, "a,b", "a,b")


def with_topic_after_backup(context):
    shards = Shards(context, "a", "b")
    context.fulmar("backup", "--data", shards.offset.data, "--to", "copy")
    shards.ctl("topic", "create", "t", "--shards", "a")
    return shards, send(shards, "m")


@case("confirmed drains: one right after a restore of the offset service waits for the topics that come back")
def _(context):
    shards, sent = with_topic_after_backup(context)
    lose_offset_data(context, shards, "copy")
    shards.offset.start()

    drain_says(shards, "no group has consumed its 5 messages")

    # The offset service refuses until a registry has found it again. From then on it can ask the shard, and waits.
    at_service = shards.offset.run_ctl("--timeout", "3s", "shard", "drain", "a")
    said = {REFUSED: "give --endpoint a registry", WAITS: "is not empty yet"}.get(at_service.returncode)
    check(said and said in at_service.stderr, at_service.returncode, at_service.stderr)
    expect(shards, sent)
    drain(shards)


@case("confirmed drains: one waits while the restored offset service has not heard another shard")
def _(context):
    shards, sent = with_topic_after_backup(context)
    shards.brokers["b"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()

    drain_says(shards, "shard 'b' has not reported")

    shards.brokers["b"].start()
    drain_says(shards, "no group has consumed its 5 messages")
    expect(shards, sent)
    drain(shards)


@case("confirmed drains: one that has waited for the offset service does not begin if its shard has gone meanwhile")
def _(context):
    shards, _ = with_topic_after_backup(context)
    shards.brokers["b"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()
    drain_says(shards, "shard 'b' has not reported")
    command = [context.bin / "fulmarctl", "--endpoint", shards.registry.endpoint, "shard", "drain", "a"]
    log = context.dir / "drain.log"
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as waiting:
        try:
            until(lambda: "shard 'b' has not reported" in log.read_text(), MOVE_SECONDS, "the drain waits")

            shards.brokers["a"].stop()

            until(lambda: "it has no serving leader" in log.read_text(), MOVE_SECONDS, "the drain misses its shard")
            shards.brokers["b"].start()
            shards.offset.await_recovery()
            same([one["shards"] for one in shards.json("topic", "list")], [["a"]], "shards of the topic")
        finally:
            waiting.kill()


@case("confirmed drains: a shard that is away is not called empty, and is missed after a restart of the registry")
def _(context):
    shards, sent = with_topic_after_backup(context)
    shards.brokers["a"].stop()
    lose_offset_data(context, shards, "copy")
    shards.offset.start()

    drain_says(shards, "would lose every message that only it has")

    restart_registry(shards)
    until(lambda: [one["serving"] for one in shards.registry.cluster()["shards"]] == [False, True], MOVE_SECONDS, "b")
    away = troubles(shards)["shard_away"]
    check(away["arguments"]["log"] == "a" and "shard drain" not in away["remedy"], away)
    shards.brokers["a"].start()
    expect(shards, sent)


@case("confirmed drains: a shard that is gone for good is given up by the manual, and delivers if it does come back")
def _(context):
    shards = Shards(context, "a", "b", "unused")
    shards.ctl("topic", "create", "t", "--type", "mixed", "--shards", "a")
    lost = send(shards, "lost")
    gone = shards.brokers["a"]
    gone.stop(signal.SIGKILL)
    gone.data.rename(context.dir / "disk")
    shards.brokers["unused"].stop()
    restart_registry(shards)
    until(lambda: shards.registry.run_ctl("cluster", "status").stdout.count("is away") == 2, MOVE_SECONDS, "both")

    shards.ctl("shard", "drain", "unused", "--no-wait")
    gone.start()
    accept_loss(shards, "a")
    drain(shards)
    gone.stop()

    await_well(shards)
    shards.ctl("send", "t", "ordered", "--message-group", "customer")
    expect(shards, {"ordered"})

    shutil.rmtree(gone.data)
    (context.dir / "disk").rename(gone.data)
    gone.start()
    await_holders(shards, ["b"], ["a"])
    expect(shards, lost)
    drain(shards)


def moved_twice(context):
    """Shard a is stopped with a definition that knows nothing of c."""
    shards = Shards(context, "a", "b", "c")
    shards.ctl("topic", "create", "t", "--shards", "a")
    shards.ctl("topic", "update", "t", "--shards", "b")
    await_holders(shards, ["b"], [])
    shards.brokers["a"].stop()
    shards.ctl("topic", "update", "t", "--shards", "c")
    await_holders(shards, ["c"], [])
    sent = send(shards, "m")
    shards.brokers["c"].stop()
    shards.brokers["b"].stop()
    lose_offset_data(context, shards)
    shards.offset.start()
    return shards, sent


@case("confirmed drains: an outdated definition that reaches an empty offset service first does not undo a move")
def _(context):
    shards, sent = moved_twice(context)
    shards.brokers["a"].flags = [*shards.brokers["a"].flags, "--broker.route_lifetime=10m"]  # it reports nothing yet
    shards.brokers["a"].start()
    until(lambda: shards.json("topic", "list"), MOVE_SECONDS, "a has given the topic back")

    shards.brokers["c"].start()
    shards.brokers["b"].start()

    await_holders(shards, ["c"], [])
    expect(shards, sent)


@case("confirmed drains: messages arrive although the offset service has changed an outdated definition meanwhile")
def _(context):
    shards, sent = moved_twice(context)
    shards.brokers["a"].start()
    give_up(shards, "b", "c")
    until(lambda: [one for one in shards.json("topic", "list") if not one.get("closedShards")], MOVE_SECONDS, "it left")
    shards.brokers["b"].start()

    shards.brokers["c"].start()

    await_holders(shards, ["b"], ["c"])
    drain_says(shards, "5 messages", shard="c")
    expect(shards, sent)
    drain(shards, "c")


@case("confirmed drains: two at once, of which one is cancelled, and a drained shard that is restored")
def _(context):
    shards = Shards(context, "a", "b", "c")
    shards.ctl("topic", "create", "t", "--shards", "a,b")
    sent = set().union(*(send(shards, f"m{number}", 2) for number in range(4)))
    same(sorted(shards.places("t")), ["a", "b"], "shards")
    first = shards.brokers["a"]
    context.fulmar("backup", "--data", first.data, "--to", "copy")
    for name in ("a", "b"):
        drain_says(shards, "no group has consumed", shard=name)
    check("only one in use" in shards.ctl("shard", "drain", "c", status=REFUSED), "the last one stays")
    shards.ctl("shard", "drain", "b", "--cancel")
    expect(shards, sent)
    drain(shards)
    await_holders(shards, ["c"], ["b"])

    first.stop()
    shutil.rmtree(first.data)
    context.fulmar("restore", "--from", "copy", "--data", first.data)
    first.start()

    drain(shards)
    check(first.run_ctl("send", "t", "late").returncode != 0 or "a" not in shards.places("t"), "a took it")
    first.stop()
    await_well(shards)
    expect(shards, send(shards, "after"))


@case("confirmed drains: a replicated shard with direct routes changes its leader during a drain and after it")
def _(context):
    cluster = Cluster(context, "--broker.route_lifetime=1s", routes="direct")
    cluster.broker(free_address(), "--broker.shard=b").start()
    cluster.ctl("topic", "create", "t", "--shards", "shard-0")
    cluster.ctl("topic", "create", "urgent", "--type", "priority", "--shards", "shard-0")
    sent = cluster.send(5, "m")
    cluster.ctl("send", "urgent", "now", "--priority", 3)
    drain_says(cluster, "no group has consumed its 5 messages", shard="shard-0")
    cluster.ctl("shard", "transfer", "shard-0")
    drain_says(cluster, "no group has consumed its 5 messages", shard="shard-0")
    expect(cluster, sent)
    expect(cluster, {"now"}, topic="urgent")
    drain(cluster, "shard-0")

    cluster.ctl("group", "create", "newcomer")
    old = cluster.leader()
    cluster.brokers[old].stop(signal.SIGKILL)
    until(lambda: cluster.leader() != old, FILL_SECONDS, "another leader")

    drain(cluster, "shard-0")
    same([event for one in cluster.brokers for event in one.events() if event["event"] == "topic_still_here"], [])


@case("confirmed drains: a drained shard takes no copy for a retry topic, and no dead letter of another shard")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("group", "create", "g")
    drain(shards)

    for name, is_taken in (("a", False), ("b", True)):
        producer = Producer(shards.brokers[name])
        for properties in ({}, {"RETRY_TOPIC": "%RETRY%g"}, {"RETRY_TOPIC": "elsewhere", "DELAY": "-1"}):
            sent = producer.offer("%RETRY%g", b"copy", **properties)
            same(sent.code == 0, is_taken, f"whether {name} takes a copy with {properties}: {sent.remark}")
    drain(shards)


@case("confirmed drains: a group that reads only on another shard holds up none", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    for topic, shard, group in (("t", "a", "g"), ("u", "b", "h")):
        shards.ctl("topic", "create", topic, "--shards", shard)
        expect(shards, send(shards, "m", topic=topic), topic, group)

    drain(shards)
