"""Several shards: topics on some of them, that move, and a shard that is to go."""
import concurrent.futures
import signal
import subprocess
import threading
import time

from grpc_calls import MESSAGING, call
from harness import case, check, free_address, same, until

MOVE_SECONDS = 30  # far more than it takes


class Shards:
    """An offset service, a registry through which everything goes, and shards, each of one broker."""

    def __init__(self, context, *names, registry_flags=(), offset_flags=()):
        self.context = context
        self.offset = context.server(*offset_flags, role="offset")
        self.registry = context.server("--registry.route_mode=gateway", "--registry.offset_endpoints=" + self.offset.endpoint, *registry_flags, role="registry")
        self.ctl, self.json, self.receive = self.registry.ctl, self.registry.json, self.registry.receive
        self.brokers = {name: self.add(name) for name in names}

    def add(self, name, *flags):
        broker = self.context.server("--broker.shard=" + name, "--broker.offset_endpoints=" + self.offset.endpoint, "--broker.registries=" + self.registry.endpoint,
                                     "--broker.route_lifetime=1s", *flags, role="broker", endpoint=free_address())
        until(lambda: any(shard["name"] == name and shard["serving"] for shard in self.registry.cluster()["shards"]), 10, f"shard {name} is known")
        return broker

    def places(self, topic):
        """How many messages of the topic each shard holds."""
        found = {}
        for queue in self.json("topic", "describe", topic)["queueStates"]:
            found[queue["shard"]] = found.get(queue["shard"], 0) + queue["messages"]
        return found


@case("a new shard takes messages of new topics at once, and of old ones when told; nothing moves", gate=True)
def _(context):
    shards = Shards(context, "a", registry_flags=["--server.loops=1"])  # Each loop takes the shards in a turn of its own.
    shards.ctl("topic", "create", "old")
    shards.ctl("topic", "create", "ordered", "--type", "fifo")
    sent = {shards.json("send", "old", f"early-{i}")["messageId"] for i in range(6)}
    shards.add("b")
    same(shards.json("topic", "create", "new")["shards"], ["a", "b"], "shards of a new topic")
    for i in range(6):
        shards.ctl("send", "new", f"{i}")
    sent |= {shards.json("send", "old", f"late-{i}")["messageId"] for i in range(6)}
    same(shards.places("new"), {"a": 3, "b": 3}, "messages of the new topic")
    same(shards.places("old"), {"a": 12}, "messages of the old one")
    check("no shard 'c'" in shards.ctl("topic", "update", "old", "--shards", "a,c", status=2), "it is named")
    check("because of its message groups" in shards.ctl("topic", "update", "ordered", "--shards", "a,b", status=2), "says why")
    shards.ctl("topic", "update", "old", "--shards", "a,b")
    until(lambda: len(shards.places("old")) == 2, 10, "the new shard holds the topic")
    sent |= {shards.json("send", "old", f"last-{i}")["messageId"] for i in range(6)}
    same(shards.places("old"), {"a": 15, "b": 3}, "messages of the old one, now on both")
    same({one["messageId"] for one in shards.receive("old", "g", len(sent))}, sent, "every message")


@case("message groups move to another shard while messages come, and every consumer group gets them in their order")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "ordered", "--type", "fifo", "--queues", 2, "--shards", "a")
    stop, sent, failed = threading.Event(), [], []

    def keep_sending():
        while not stop.is_set():
            done = shards.registry.run_ctl("send", "ordered", f"{len(sent)}", "--message-group", "customer")
            if done.returncode:
                failed.append(done.stderr)
            else:
                sent.append(len(sent))

    sender = threading.Thread(target=keep_sending)
    sender.start()
    try:
        until(lambda: len(sent) > 10, MOVE_SECONDS, "some are on the old shard")
        held = shards.json("receive", "ordered", "--group", "slow", "--max", 3, "--invisible", "10s")
        same([one["body"] for one in held], ["0", "1", "2"], "the first ones")
        shards.ctl("topic", "update", "ordered", "--shards", "b")
        until(lambda: shards.places("ordered").get("b"), MOVE_SECONDS, "the new shard takes messages")
        check("lacks" in shards.ctl("topic", "describe", "ordered"), "why the old one still holds some")
        known = len(sent)
        until(lambda: len(sent) > known + 10, MOVE_SECONDS, "some more are on the new shard")
    finally:
        stop.set()
        sender.join()
    same(failed, [], "sends that failed")
    for group in ("fresh", "slow"):  # the slow one gets nothing until the first three are visible again
        same([int(one["body"]) for one in shards.receive("ordered", group, len(sent), wait="20s")], sent, group)
    check("new groups" in shards.ctl("topic", "describe", "ordered"), "why it does still")
    same([int(one["body"]) for one in shards.receive("ordered", "newcomer", len(sent))], sent, "a group that comes after the move")
    shards.ctl("shard", "drain", "a")
    shards.brokers["a"].stop(signal.SIGKILL)
    shards.ctl("send", "ordered", "more", "--message-group", "customer")
    same([one["body"] for one in shards.receive("ordered", "slow", 1)], ["more"], "without the old shard")


@case("a send of fulmarctl outlives the crash of its shard, also with a message group", gate=True)
def _(context):
    shards = Shards(context, "a")
    broker = shards.brokers["a"]
    shards.ctl("send", "t", "first", "--message-group", "customer")
    broker.freeze()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        sends = [pool.submit(shards.ctl, "send", "t", "late", *flags) for flags in ([], ["--message-group", "customer"])]
        check(shards.registry.run_ctl("--timeout", "1s", "send", "t", "impatient").returncode != 0, "the shard holds sends up")
        broker.stop(signal.SIGKILL)
        broker.start()
    for send in sends:
        send.result()
    same([one["body"] for one in shards.receive("t", "g", 3)].count("late"), 2, "messages")


@case("a change of a group or topic waits for every shard, and succeeds without one that does not answer")
def _(context):
    # Each change gets its own cluster, because nothing waits for a shard once its lease at the registry has run out.
    for change in (["topic", "update", "t", "--queues", 2], ["group", "suspend", "g"]):
        shards = Shards(context, "a", "b")
        shards.ctl("group", "create", "g")
        shards.ctl("topic", "create", "t", "--queues", 1)
        shards.ctl("send", "t", "the registry knows its shards")
        shards.brokers["b"].freeze()
        began = time.monotonic()
        shards.ctl("--timeout", "50s", *change)
        check(time.monotonic() - began >= 3, change, "did not wait for the frozen shard")
        shards.brokers["b"].thaw()
    same([group["suspended"] for group in shards.json("group", "list")], [True], "suspended")


@case("a shard is drained: it takes nothing new, is consumed to its end, and can go")
def _(context):
    shards = Shards(context, "a", "b", registry_flags=["--server.loops=1"])  # Each loop takes the shards in a turn of its own.
    for topic in ("orders", "payments"):
        shards.ctl("topic", "create", topic)
    shards.ctl("topic", "create", "ordered", "--type", "fifo", "--shards", "a")
    sent = {shards.json("send", "orders", f"{i}")["messageId"] for i in range(8)}
    same(shards.places("orders"), {"a": 4, "b": 4}, "before")
    check("no shard 'z'" in shards.ctl("shard", "drain", "z", status=3), "it is named")
    with subprocess.Popen([str(context.bin / "fulmarctl"), "--endpoint", shards.registry.endpoint, "shard", "drain", "a"],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as drain:
        try:
            until(lambda: shards.json("topic", "describe", "orders")["shards"] == ["b"], MOVE_SECONDS, "the definition says so")
            same(shards.json("topic", "create", "new")["shards"], ["b"], "a new topic")
            sent |= {shards.json("send", "orders", f"late-{i}")["messageId"] for i in range(4)}
            until(lambda: "no group has consumed its 4 messages" in shards.ctl("topic", "describe", "orders"), MOVE_SECONDS, "it says what it waits for")
            check(drain.poll() is None, "it waits")
            same({one["messageId"] for one in shards.receive("orders", "billing", len(sent))}, sent, "every message")
            said, progress = drain.communicate(timeout=MOVE_SECONDS)
        finally:
            drain.kill()
    same(drain.returncode, 0, progress)
    check("is empty" in said and "still there" in progress, (said, progress))
    check("only one in use" in shards.ctl("shard", "drain", "b", status=4), "the last one stays")
    shards.brokers["a"].stop()
    for topic in ("orders", "ordered", "new"):
        shards.ctl("send", topic, "after", *(["--message-group", "g"] if topic == "ordered" else []))
    same([one["body"] for one in shards.receive("orders", "billing", 1)], ["after"], "it goes on without the shard")
    shards.ctl("shard", "drain", "a", "--cancel")
    same(shards.json("topic", "create", "newer")["shards"], ["a", "b"], "in use again")


@case("a broker that is asked for assignments names all shards, as Java's push consumers need it, and while no registry answers only what it is sure of")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "wide")
    shards.ctl("topic", "create", "narrow", "--shards", "a")
    shards.ctl("group", "create", "g")

    def assigned(topic):
        request = {"topic": {"name": topic}, "group": {"name": "g"}}
        answers, error = call(shards.brokers["a"], MESSAGING + "QueryAssignment", request, {"x-mq-client-id": "c"}, 20)
        same(error, "", "what grpcurl says")
        (answer,) = answers
        return answer["status"]["code"], [one["messageQueue"]["broker"]["name"] for one in answer.get("assignments", [])]

    same(assigned("wide"), ("OK", ["a", "b"]), "a topic on both")
    same(assigned("narrow"), ("OK", ["a"]), "a topic on one")
    for topic in ("wide", "narrow"):
        shards.ctl("send", topic, "so that the shard knows it")
        shards.ctl("send", topic, "on every shard")
    shards.registry.stop()
    same(assigned("narrow"), ("OK", ["a"]), "it knows that it is alone")
    same(assigned("wide"), ("HA_NOT_AVAILABLE", []), "there are others")


@case("a standalone server becomes a cluster on its data folder, and gets a second shard")
def _(context):
    alone = context.server(endpoint=free_address())
    alone.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
    alone.ctl("group", "create", "g", "--from", "earliest")
    alone.ctl("send", "t", "read")
    alone.receive("t", "g", 1)
    alone.ctl("send", "t", "unread")
    alone.stop()

    offset = context.server(role="offset", data=alone.data)
    registry = context.server(f"--registry.offset_endpoints={offset.endpoint}", role="registry", endpoint=alone.endpoint)
    others = [f"--broker.offset_endpoints={offset.endpoint}", f"--broker.registries={registry.endpoint}"]
    context.server(*others, role="broker", data=alone.data)
    context.server(*others, "--broker.shard=shard-1", role="broker")
    until(lambda: registry.run_ctl("topic", "update", "t", "--shards", "shard-0,shard-1").returncode == 0, MOVE_SECONDS, "both shards are known")
    registry.ctl("send", "t", "later")
    same(sorted(message["body"] for message in registry.receive("t", "g", 2)), ["later", "unread"])
