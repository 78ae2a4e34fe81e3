"""A dedup window holds for the whole topic, because every repeat of a send reaches the same shard."""

import base64
import signal

from cpp_client import SECONDS, Producer, agent_of, message, stored
from grpc_calls import MESSAGING, call
from harness import case, check, same, until
from promise_table.grpc_wire import encode
from promise_table.stream_wire import Stream
from shards import Shards
from streams import Consumer, store

COUNT, REPEATS = 5, 3
ME = {"x-mq-client-id": "me"}
WARNING = "Classic producers choose a shard for each attempt"


def on_two_shards(context, mode):
    shards = Shards(context, "a", "b", registry_flags=[f"--registry.route_mode={mode}"])
    shards.ctl("topic", "create", "t", "--shards", "a,b", "--dedup-window", "10m")
    until(lambda: len(shards.places("t")) == 2, SECONDS, "both have the topic")
    return shards


def repeated(sender):
    """The ids of its messages, each several times in a row."""
    return [f"{sender}-{number}" for number in range(COUNT) for _ in range(REPEATS)]


def stream_batch(message_id, shard=""):
    return encode({1: {3: {3: message_id}, 4: "body"}, 2: "t", **({4: shard} if shard else {})})


def queues_in_route(server):
    host, port = server.endpoint.rsplit(":", 1)
    request = {"topic": {"name": "t"}, "endpoints": {"scheme": "IPv4", "addresses": [{"host": host, "port": port}]}}
    answers, error = call(server, MESSAGING + "QueryRoute", request, {**ME, "x-mq-language": "JAVA"})
    check(answers, error)
    return answers[0]["messageQueues"]


def writable_shards(server):
    return {one["broker"]["name"] for one in queues_in_route(server) if "WRITE" in one["permission"]}


def send_officially(server, message_id, shard):
    properties = {"messageId": message_id, "messageType": "NORMAL"}
    one = {"topic": {"name": "t"}, "systemProperties": properties, "body": base64.b64encode(b"body").decode()}
    metadata = {**ME, "x-fulmar-shard": shard}
    answers, error = call(server, MESSAGING + "SendMessage", {"messages": [one]}, metadata)
    same([answer["status"]["code"] for answer in answers], ["OK"], error)


def every_producer_is_stored_once(context, mode):
    shards = on_two_shards(context, mode)
    registry = shards.registry

    # Official clients can choose any queue of the route, and some ignore its permission.
    queues = queues_in_route(registry)
    same({one["broker"]["name"] for one in queues if "WRITE" in one["permission"]}, {"a"}, "shards that take sends")
    ports = {address["port"] for one in queues for address in one["broker"]["endpoints"]["addresses"]}
    same(ports, {int(registry.endpoint.rsplit(":", 1)[1])}, "where clients are sent")
    for number, message_id in enumerate(repeated("official")):
        send_officially(registry, message_id, ("", "a", "b")[number % 3])
    store(registry, *(stream_batch(one, ("", "a", "b")[n % 3]) for n, one in enumerate(repeated("stream"))))
    for message_id in repeated("shell"):
        shards.ctl("send", "t", "body", "--message-id", message_id)
    for streams in (True, False):
        with agent_of(context, streams=streams) as agent:
            messages = [message("t", "body", message_id=one) for one in repeated(f"library-{streams}")]
            receipts = stored(Producer(agent, registry.endpoint), messages, window=1)
            same({one["shard"] for one in receipts}, {"a"}, "the shard in the receipts")

    same(shards.places("t"), {"a": 5 * COUNT, "b": 0})


@case("repeated sends: on two shards, those of every producer are stored once, through gateways", gate=True)
def _(context):
    every_producer_is_stored_once(context, "gateway")


@case("repeated sends: on two shards, those of every producer are stored once, with direct routes")
def _(context):
    every_producer_is_stored_once(context, "direct")


@case("repeated sends: they wait for their shard while it is away, and consumers still read the others")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t")
    until(lambda: len(shards.places("t")) == 2, SECONDS, "both have the topic")
    store(shards.registry, stream_batch("earlier", "b"))
    shards.ctl("topic", "update", "t", "--dedup-window", "10m")
    store(shards.registry, stream_batch("once"), metadata=ME)

    shards.brokers["a"].stop(signal.SIGKILL)
    same(writable_shards(shards.registry), {"a"})
    same(Consumer(shards.registry).take(1), ["body"], "what the other shard has")
    repeat = Stream(shards.registry.endpoint, "Publish", ME)
    repeat.send(stream_batch("once", "b"))
    shards.brokers["a"].start()

    same(len(repeat.finish()), 1, repeat.end)
    same(shards.places("t"), {"a": 1, "b": 1})


@case("repeated sends: one waits for its shard also if it is the first to find that the shard is away")
def _(context):
    shards = on_two_shards(context, "gateway")
    shards.brokers["a"].stop(signal.SIGKILL)

    publisher = Stream(shards.registry.endpoint, "Publish", ME)
    publisher.send(stream_batch("once"))
    until(lambda: "broker_unreachable" in shards.registry.text(), SECONDS, "the registry has tried the shard")
    shards.brokers["a"].start()

    same(len(publisher.finish()), 1, publisher.end)
    same(shards.places("t"), {"a": 1, "b": 0})


@case("repeated sends: a registry follows a window that was set through it before any shard has announced that")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t")
    same(writable_shards(shards.registry), {"a", "b"})
    for broker in shards.brokers.values():
        broker.stop(signal.SIGKILL)

    shards.ctl("topic", "update", "t", "--dedup-window", "10m")

    same(writable_shards(shards.registry), {"a"})


@case("repeated sends: a new topic with a window gets one shard, and commands warn of one with several", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    alone = shards.registry.run_ctl("topic", "create", "alone", "--dedup-window", "10m")
    spread = shards.registry.run_ctl("topic", "create", "t", "--shards", "a,b", "--dedup-window", "10m")

    same(len(shards.json("topic", "describe", "alone")["shards"]), 1)
    same((alone.returncode, alone.stderr), (0, ""))
    check(spread.returncode == 0 and WARNING in spread.stderr and "--shards a" in spread.stderr, spread)
    until(lambda: len(shards.places("t")) == 2, SECONDS, "both have the topic")
    same(shards.ctl("doctor").count(WARNING), 1)
    check(WARNING not in shards.ctl("doctor", "alone"), "only the topic that was named")
    shards.ctl("topic", "update", "t", "--shards", "a")
    check(WARNING not in shards.ctl("doctor", "t"), "the advice has helped")
