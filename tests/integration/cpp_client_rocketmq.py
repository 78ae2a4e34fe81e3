"""The C++ client against a real RocketMQ 5: one broker with its gRPC proxy."""

import json
import pathlib
import re
import shutil
import sys
import time
import types

from cpp_client import (
    SECONDS,
    Producer,
    PushConsumer,
    SimpleConsumer,
    agent_of,
    call,
    delivered,
    fails,
    message,
    stored,
)
from harness import ROOT, Skip, case, check, same, until

sys.path.append(str(ROOT / "tools" / "bench"))
import peer
from context import Failure
from rocketmq import ask

CREATE_TOPIC, GET_ROUTE, CREATE_GROUP = 17, 105, 200
TOPICS = {"plain": "NORMAL", "simple": "NORMAL", "lines": "FIFO", "later": "DELAY", "halves": "TRANSACTION"}
SETTINGS = {
    "bindAddress": "127.0.0.1",
    "brokerIP2": "127.0.0.1",
    "mappedFileSizeCommitLog": 16 << 20,
    "maxHashSlotNum": 1000,
    "maxIndexNum": 100_000,
    "waitTimeMillsInSendQueue": 20_000,
    "osPageCacheBusyTimeOutMills": 20_000,
    "autoCreateTopicEnable": "false",
    "enablePropertyFilter": "true",
    "recallMessageEnable": "true",
    "transactionCheckInterval": 2000,
}


class SmallRocketMq(peer.Peer):
    """Set up to start quickly, not to be fast."""

    def command(self, heap, main, *arguments):
        java, *rest = super().command(heap, main, *arguments)
        return [java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", *rest]

    def start(self, name, *arguments):
        settings = {**SETTINGS, "haListenPort": peer.free_port()}
        with open(f"{self.directory}/{name}.conf", "a") as file:
            file.writelines(f"{key}={value}\n" for key, value in settings.items())
        return super().start(name, *arguments)

    def make_topic(self):
        port = re.search(r"listenPort=(\d+)", pathlib.Path(self.directory, "broker.conf").read_text())[1]
        broker = types.SimpleNamespace(name="RocketMQ", health_port=int(port))
        queues = {"readQueueNums": 2, "writeQueueNums": 2, "perm": 6}
        usual = {"defaultTopic": "TBW102", "topicFilterType": "SINGLE_TAG", "order": "false", **queues}
        retries = {"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [1000] * 18}}
        for name, kind in TOPICS.items():
            ask(broker, CREATE_TOPIC, topic=name, attributes=f"+message.type={kind}", **usual)
            group = {"groupName": name, "consumeMessageOrderly": kind == "FIFO", "groupRetryPolicy": retries}
            ask(broker, CREATE_GROUP, json.dumps(group).encode())
        until(self.has_routes, SECONDS, "the name server knows the topics")

    def has_routes(self):
        """The broker tells the name server of a topic only after it has answered."""
        names = types.SimpleNamespace(name="the name server", health_port=int(self.names.rpartition(":")[2]))
        try:
            return [ask(names, GET_ROUTE, topic=name) for name in TOPICS]
        except Failure:
            return None


def fields_filters_and_retries(agent, endpoint, producer):
    fields = {"tag": "a", "keys": ["k"]}
    sent = stored(producer, [message("plain", i, properties={"n": str(i)}, **fields) for i in range(50)])
    consumer = PushConsumer(agent, endpoint, "plain", {"plain": "n >= 45"}, sql=True, fail_attempts=1)
    yield
    seen = delivered(consumer, 10)
    same(sorted((int(got.body), got.attempt) for got in seen), [(i, n) for i in range(45, 50) for n in (1, 2)])
    same({got.message_id for got in seen}, {one["message_id"] for one in sent[45:]})
    same({(got.tag, *got.keys) for got in seen}, {("a", "k")})
    consumer.stop()


def order(agent, endpoint, producer):
    stored(producer, [message("lines", i, message_group="g") for i in range(3)])
    consumer = PushConsumer(agent, endpoint, "lines", {"lines": "*"}, fail_attempts=1)
    yield
    same([int(got.body) for got in delivered(consumer, 6)], [0, 0, 1, 1, 2, 2])


def delay_and_recall(agent, endpoint, producer):
    due_ms = int(time.time() * 1000) + 15_000
    producer.recall("later", producer.send("later", b"recalled", deliver_at_ms=due_ms).recall_handle)
    producer.send("later", b"kept", deliver_at_ms=due_ms + 2000)
    consumer = PushConsumer(agent, endpoint, "later", {"later": "*"})
    yield
    same([(got.body, got.wall_ms > due_ms) for got in delivered(consumer, 1)], [(b"kept", True)])


def transactions(agent, endpoint, producer):
    producer.end(producer.send("halves", b"undone", half=True), commit=False)
    producer.end(producer.send("halves", b"committed", half=True), commit=True)
    producer.send("halves", b"forgotten", half=True)
    consumer = PushConsumer(agent, endpoint, "halves", {"halves": "*"})
    yield
    seen, _ = consumer.wait(lambda seen: len({got.body for got in seen}) >= 2, SECONDS)
    same({got.body for got in seen}, {b"committed", b"forgotten"})


def simple_consumer(agent, endpoint, producer):
    stored(producer, [message("simple", i, tag=tag) for i, tag in enumerate("aba")])
    consumer = SimpleConsumer(agent, endpoint, "simple", {"simple": "a"}, await_ms=20_000)
    yield
    first, second = (consumer.receive(maximum=1)[0] for _ in range(2))
    same({first.body, second.body}, {b"0", b"2"})
    consumer.change_invisible(first, 60_000)
    consumer.ack(first)
    call(consumer, "dead_letter", handle=second.handle)
    check(not SimpleConsumer(agent, endpoint, "simple", {"simple": "a"}, await_ms=0).receive(), "a message is left")
    fails(lambda: producer.send("unknown", b"x"), "TOPIC_NOT_FOUND", endpoint)


@case(f"C++ client: it works with RocketMQ {peer.VERSION}", sanitized=False)
def _(context):
    if not shutil.which("mvn"):
        raise Skip("mvn is not installed (tools/install-deps java)")
    with SmallRocketMq(context.dir) as rocketmq, agent_of(context) as agent:
        producer = Producer(agent, rocketmq.endpoint, *TOPICS, checker=["commit"], timeout_ms=SECONDS * 1000)
        checks = (fields_filters_and_retries, order, delay_and_recall, transactions, simple_consumer)
        # Each sends up to its `yield` and checks after it, so that their waits overlap.
        for steps in [one(agent, rocketmq.endpoint, producer) for one in checks] * 2:
            next(steps, None)
