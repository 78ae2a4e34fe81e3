"""`dlq redrive` copies the stored message: unchanged, in order, and only with the rights that a client would need."""

import signal
import subprocess

from access import ACL, NOT_ALLOWED, as_user
from classic_consumer import Consumer
from classic_port import SECRET
from classic_producer import Producer
from dismissed_letters import total, with_dead_letters
from harness import case, check, same, until
from retries import DEAD, fail_all, received, with_messages
from shards import MOVE_SECONDS


def stored_in(server, queue, offset):
    return Consumer(server, "looks").pull("t", offset, queue).messages


@case("redrives: classic messages come back as they were, into their queue and in their order", gate=True)
def _(context):
    server = context.server()
    for kind in ("normal", "fifo"):
        server.ctl("topic", "create", "t", "--type", kind, "--queues", 4)
        producer = Producer(server).heartbeat()
        odd = {"TAGS": "a|b", "CORRELATION_ID": "7", "lines": "one\ntwo", "long": "x" * 20_000}
        odd |= {"__SHARDINGKEY": "k"} if kind == "normal" else {}
        (queue,) = {int(producer.store("t", b"%d" % number, 2, **odd).fields["queueId"]) for number in range(8)}
        originals = stored_in(server, queue, 0)
        fail_all(server, 8, delay_level=DEAD)

        same(server.ctl("dlq", "redrive", "g").splitlines()[-1], "8 redriven")

        copies = stored_in(server, queue, 8)
        same([one.body for one in copies], [one.body for one in originals], f"in a {kind} topic")
        for copy, original in zip(copies, originals, strict=True):
            same(copy.properties, original.properties | {"FULMAR_REDRIVE_COUNT": "1"})
        server.ctl("topic", "delete", "t", "--force")


@case("redrives: a delayed classic message gets no message group, and retry topics are no destination", gate=True)
def _(context):
    server = with_messages(context, topic=["--type", "fifo"])
    Producer(server).heartbeat().store("t", b"late", TIMER_DELAY_MS=1)
    fail_all(server, 1, delay_level=DEAD)
    for own in ("%RETRY%g", "%DLQ%g"):
        check("cannot take" in server.run_ctl("dlq", "redrive", "g", "--to", own).stderr, own)

    server.ctl("dlq", "redrive", "g")

    original, copy = stored_in(server, 0, 0)
    same(copy.properties, original.properties | {"FULMAR_REDRIVE_COUNT": "1"})


@case("redrives: no letter overtakes one that a full topic has refused, and the next run goes on", gate=True)
def _(context):
    server = with_messages(context, b"0", b"1", b"2", topic=["--max-messages", 3])
    fail_all(server, 3, delay_level=DEAD)
    until(lambda: server.run_ctl("send", "t", "fills").returncode == 0, 20, "the topic has room")

    first = server.run_ctl("dlq", "redrive", "g")

    check(first.returncode == 1 and "2 redriven, 1 refused" in first.stdout and "repeat" in first.stderr, first)
    same(received(server, 3), ["fills", "0", "1"])
    until(lambda: "1 redriven" in server.run_ctl("dlq", "redrive", "g").stdout, 20, "the rest is sent")
    same(received(server, 1), ["2"])


@case("redrives: two runs at once send each letter once, and in order")
def _(context):
    bodies = [b"%d" % number for number in range(600)]
    server = with_messages(context, *bodies)
    fail_all(server, len(bodies), delay_level=DEAD)
    command = [context.bin / "fulmarctl", "--endpoint", server.endpoint, "dlq", "redrive", "g"]

    for run in [subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for _ in range(2)]:
        run.wait(60)
    server.ctl("dlq", "redrive", "g")

    same([one["body"].encode() for one in server.receive("t", "g", len(bodies))], bodies)
    same(server.json("group", "describe", "g")["lag"], 0)


@case("redrives: a letter goes to the shard that has its topic now, also past one that is refused there")
def _(context):
    shards = with_dead_letters(context, a=[b"1", b"2"])
    shards.ctl("topic", "create", "elsewhere", "--type", "normal", "--queues", 1, "--shards", "b")
    shards.ctl("topic", "create", "compacted", "--type", "normal", "--compact", "on", "--shards", "b")
    until(lambda: shards.places("elsewhere") and shards.places("compacted"), MOVE_SECONDS, "the topics have routes")

    refused = shards.registry.run_ctl("dlq", "redrive", "g", "--to", "compacted")

    check("0 redriven, 2 refused" in refused.stdout and "key" in refused.stdout, refused)
    same(total(shards, "redrive", "--to", "elsewhere"), "2 redriven")
    same([one["body"] for one in shards.brokers["b"].receive("elsewhere", "e", 2)], ["1", "2"])
    same(total(shards, "redrive"), "0 redriven", "each once")


@case("redrives: many letters go to another shard in their order, and a refusal there stops the rest")
def _(context):
    bodies = [b"%d" % number for number in range(40)]
    shards = with_dead_letters(context, a=bodies)
    shards.ctl("topic", "create", "elsewhere", "--type", "normal", "--queues", 1, "--shards", "b", "--max-messages", 25)
    until(lambda: shards.places("elsewhere"), MOVE_SECONDS, "the topic has a route")

    first = shards.registry.run_ctl("dlq", "redrive", "g", "--to", "elsewhere")

    check("25 redriven" in first.stdout and "repeat" in first.stderr, first)
    shards.ctl("topic", "update", "elsewhere", "--max-messages", 100)
    same(total(shards, "redrive", "--to", "elsewhere"), "15 redriven")
    same([one["body"].encode() for one in shards.brokers["b"].receive("elsewhere", "e", len(bodies))], bodies)


@case("redrives: an admin needs the rights to read the letters and to send them, also through a registry", gate=True)
def _(context):
    reads = f"secret: {SECRET}, admin: true, sub: ['%DLQ%g'], groups: [FULMAR_REDRIVE]"
    users = f"  reader: {{{reads}}}\n  sender: {{{reads}, pub: [t]}}\n"
    acl = "--security.acl=" + str(context.write("acl.yaml", ACL + users))
    offset = context.server(acl, role="offset").endpoint
    flags = ("--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset)
    registry = context.server(acl, *flags, role="registry")
    flags = ("--broker.offset_endpoints=" + offset, "--broker.registries=" + registry.endpoint)
    broker = context.server(acl, *flags, role="broker")
    until(lambda: registry.cluster(*as_user(context, "operator"))["shards"], 10, "the broker has announced itself")
    registry.ctl(*as_user(context, "app"), "send", "t", "m")
    until(lambda: Consumer(registry, "g", user="app").take("t") is not None, 30, "it passes classic clients on")
    fail_all(registry, 1, user="app", delay_level=DEAD)

    for server in (broker, registry):
        for user in ("app", "operator"):
            server.ctl(*as_user(context, user), "dlq", "redrive", "g", status=NOT_ALLOWED)
        for flags in ([], ["--dry-run"]):
            done = server.run_ctl(*as_user(context, "reader"), "dlq", "redrive", "g", *flags)
            check(done.returncode == 1 and "1 refused" in done.stdout and "pub" in done.stdout, done)

    check("1 redriven" in registry.ctl(*as_user(context, "sender"), "dlq", "redrive", "g"), "with both")


@case("redrives: the command warns of a topic that drops its oldest messages, and of one that it creates")
def _(context):
    server = with_messages(context, b"1", b"2")
    fail_all(server, 2, delay_level=DEAD)
    server.ctl("topic", "update", "t", "--max-messages", 1, "--overflow", "drop-oldest")

    def warnings(*options):
        return server.run_ctl("dlq", "redrive", "g", *options).stderr

    check("drops older messages" in warnings("--dry-run"), "drop-oldest")
    check("A real run creates it" in warnings("--to", "new", "--dry-run"), "the dry run")
    check("new did not exist, and was created" in warnings("--to", "new"), "the real run")


@case("redrives: a shard that is away is named, and not the registry that says so")
def _(context):
    shards = with_dead_letters(context, a=[b"1"])
    shards.brokers["b"].stop(signal.SIGKILL)

    said = shards.registry.run_ctl("dlq", "redrive", "g").stderr

    check("shard 'b'" in said and "no answer from" not in said, said)
