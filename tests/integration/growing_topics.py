"""More queues or shards do not silently break the order that producers keep by choosing queues."""

from classic_consumer import Member
from classic_groups import fill, topic_with
from classic_port import SUCCESS
from classic_producer import SEND, Producer, text_of
from classic_tools import Tool
from harness import case, check, same, until
from new_queues import SOON, restart
from shards import MOVE_SECONDS, Shards

CONFLICT = 4


def check_refused(server, *change):
    said = server.ctl("topic", "update", "t", *change, status=CONFLICT)
    check("group 'g'" in said and "catch up" in said and "--force" in said, said)


@case("growing topics: no queues are added while an ordered listener has a backlog, unless that is forced", gate=True)
def _(context):
    for kind in ("normal", "mixed"):
        server = context.server()
        topic_with(server, 5, "--type", kind)
        member = Member(server, "g", ["t"], ordered=True)
        member.poll(most=2)

        check_refused(server, "--queues", 2)
        check("catch up" in Tool(server).set_queues("t", 2)[1], "mqadmin has added a queue")

        same(server.json("topic", "describe", "t")["queues"], 1)
        member.consume(3)
        same(server.json("topic", "update", "t", "--queues", 2)["queues"], 2, "once it has caught up")
        same(Tool(server).set_queues("t", 3), (SUCCESS, ""))
        fill(server, 1)
        forced = server.run_ctl("topic", "update", "t", "--queues", 4, "--force")
        check(forced.returncode == 0 and "can overtake up to 1 that group g" in forced.stderr, forced)


@case("growing topics: a backlog of a group with the order fifo stops more queues and shards, and no other change")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "a")
    for group, order in (("g", "fifo"), ("other", "concurrent")):
        shards.ctl("group", "create", group, "--order", order)
    shards.ctl("send", "t", "--lines", stdin="1\n2\n")
    for group in ("g", "other"):
        shards.ctl("receive", "t", "--group", group, "--ack", "--max", 1, "--wait", "20s")

    check_refused(shards, "--queues", 2)
    check_refused(shards, "--shards", "a,b")
    shards.ctl("topic", "update", "t", "--retention-time", "1h")

    shards.ctl("receive", "t", "--group", "g", "--ack", "--max", 1, "--wait", "20s")
    shards.ctl("topic", "update", "t", "--queues", 2, "--shards", "a,b")


def with_stopped_listener(context, *topic_flags, names="ab"):
    """Its group has a backlog of three messages on shard a."""
    shards = Shards(context, *names)
    shards.ctl("topic", "create", "t", "--queues", 1, *topic_flags)
    shard, before = shards.brokers["a"], shards.json("topic", "describe", "t")["version"]
    member = Member(shard, "g", ["t"])
    until(lambda: member.lock("t", 0), MOVE_SECONDS, "a lock")
    member.save("t", 0)
    until(lambda: shards.json("topic", "describe", "t")["version"] > before, MOVE_SECONDS, "the topic knows of it")
    fill(shard, 3)
    member.unlock("t", 0)
    member.leave()
    return shards


@case("growing topics: an ordered listener that is not running stops more queues and shards", gate=True)
def _(context):
    shards = with_stopped_listener(context, "--shards", "a")

    check_refused(shards, "--queues", 2)
    check_refused(shards, "--shards", "a,b")

    forced = shards.registry.run_ctl("topic", "update", "t", "--shards", "a,b", "--force")
    check("can overtake up to 3" in forced.stderr and "leave its producers paused" in forced.stderr, forced)
    check("fulmarctl topic update" in Tool(shards.brokers["b"]).set_queues("t", 2)[1], "b cannot see the backlog")
    same(shards.json("topic", "describe", "t")["queues"], 1)


def listener_waits(context, before, *command):
    shards = with_stopped_listener(context, "--shards", before)
    a, b = shards.brokers["a"], shards.brokers["b"]
    shards.ctl(*command)
    until(lambda: Producer(b).offer("t", b"newer").code == SUCCESS, MOVE_SECONDS, "b takes a message")

    def pull(member):
        return member.pull("t", 0).messages if member.lock("t", 0) else []

    at_a, at_b, unordered = Member(a, "g", ["t"]), Member(b, "g", ["t"]), Member(b, "other", ["t"])
    until(lambda: unordered.pull("t", 0).messages, MOVE_SECONDS, "a concurrent listener does not wait")
    until(lambda: at_b.lock("t", 0), MOVE_SECONDS, "a lock on b")
    same(pull(at_b), [], "what overtakes the backlog")
    check_refused(shards, "--shards", "a")

    same(len(until(lambda: pull(at_a), MOVE_SECONDS, "the backlog")), 3)
    at_a.save("t", 3)
    same(len(until(lambda: pull(at_b), MOVE_SECONDS, "the newer message")), 1)


@case("growing topics: after a drain, an ordered listener finishes the old shard first", gate=True)
def _(context):
    listener_waits(context, "a", "shard", "drain", "a", "--no-wait")


@case("growing topics: it does the same when the topic stays on one of its shards")
def _(context):
    listener_waits(context, "a,b", "topic", "update", "t", "--shards", "b")


@case("growing topics: its backlog stops a drain that leaves two shards, and any change while a shard is away")
def _(context):
    shards = with_stopped_listener(context, "--shards", "a,b,c", names="abc")
    drain = ("shard", "drain", "c", "--no-wait")
    check("can overtake up to 3" in shards.ctl(*drain, status=CONFLICT), "the drain")
    starting = Member(shards.brokers["a"], "g", ["t"])
    check_refused(shards, "--shards", "a,b")
    starting.leave()
    for command in (drain, ("topic", "update", "t", "--queues", 2)):
        check("is not known" in shards.brokers["b"].ctl(*command, status=CONFLICT), "another shard's broker")

    shards.brokers["a"].stop()

    check("is not known" in shards.ctl("topic", "update", "t", "--queues", 2, status=CONFLICT), "says why")
    check("is not known" in shards.ctl(*drain, status=CONFLICT), "says why")
    shards.ctl(*drain, "--force")


@case("growing topics: a mixed topic with such a backlog stays on its shard when it becomes a normal one")
def _(context):
    shards = with_stopped_listener(context, "--shards", "a", "--type", "mixed")
    same(shards.json("topic", "update", "t", "--type", "normal")["shards"], ["a"])


@case("growing topics: a gateway sends classic message groups to their home, whichever route the producer has")
def _(context):
    shards = Shards(context)
    a, _ = (shards.add(name, "--broker.route_lifetime=1h") for name in "ab")
    shards.ctl("topic", "create", "t", "--type", "fifo", "--queues", 1, "--shards", "a")
    shards.ctl("topic", "update", "t", "--shards", "b")

    def send_to(shard):
        producer, properties = Producer(shards.registry), text_of({"__SHARDINGKEY": "k"})
        return producer.ask(SEND, b"m", a="p", b="t", e=0, f=0, i=properties, m="false", n=shard)

    same(send_to("b"), (SUCCESS, ""), "with the new route")
    same(shards.places("t"), {"a": 1, "b": 0})

    restart(a, SOON)
    until(lambda: send_to("a")[0] == SUCCESS and shards.places("t")["b"], MOVE_SECONDS, "b takes over")
