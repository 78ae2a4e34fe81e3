"""A random life of applications and their operator on two shards behind a registry, held against a model.

It has the rules that lie in front of a shard, where `shard_model_test` cannot see them. FULMAR_SEED repeats a run, and
FULMAR_MODEL_STEPS makes it longer.
"""

import base64
import itertools
import os
import random

from grpc_calls import MESSAGING, call
from harness import case, check, same, until
from shards import Shards

IN_USE = 4  # exit code of fulmarctl
SLOW_LINE = 256 << 10  # bytes a second
POLL_SECONDS, DEADLINE_SECONDS = 1, 6
LARGE = 200 << 10
KINDS = {
    "NORMAL": lambda _: {},
    "FIFO": lambda name: {"message_group": name},
    "DELAY": lambda _: {"delivery_timestamp": "2020-01-01T00:00:00Z"},
    "TRANSACTION": lambda _: {},
}


class Life:
    def __init__(self, context, seed):
        self.random = random.Random(seed)
        self.cluster = Shards(context, "a", "b")
        self.numbers = itertools.count()
        self.open = {}  # topic -> ids that its group has not finished; each topic has a group of the same name
        self.read = set()  # topics whose consumer is connected
        self.history = []

    def rpc(self, method, request, client="producer", seconds=30):
        answers, error = call(self.cluster.registry, MESSAGING + method, request, {"x-mq-client-id": client}, seconds)
        check(not error, method, error)
        return answers

    def ok(self, method, request, client="producer"):
        answer = self.rpc(method, request, client)[0]
        same(answer["status"]["code"], "OK", f"{method} {answer['status']}")
        return answer

    def shards_of(self, topic):
        queues = self.ok("QueryRoute", {"topic": {"name": topic}})["messageQueues"]
        return sorted({queue["broker"]["name"] for queue in queues})

    def send(self, topic, kind="NORMAL", size=10):
        name = f"M{next(self.numbers)}"
        system = {"message_id": name, "message_type": kind, **KINDS[kind](name)}
        message = {
            "topic": {"name": topic},
            "system_properties": system,
            "body": base64.b64encode(bytes(size)).decode(),
        }
        entry = self.ok("SendMessage", {"messages": [message]})["entries"][0]
        if kind == "TRANSACTION":
            end = {"message_id": name, "transaction_id": entry["transactionId"], "resolution": "COMMIT"}
            self.ok("EndTransaction", {"topic": {"name": topic}, **end})
        self.open[topic].add(name)
        return name

    def heartbeat(self, group):
        self.ok("Heartbeat", {"group": {"name": group}, "client_type": "SIMPLE_CONSUMER"}, f"of-{group}")

    def receive(self, topic, shard, group=None, **more):
        self.heartbeat(group or topic)
        queue = {"topic": {"name": topic}, "id": -1, "broker": {"name": shard}}
        request = {"group": {"name": group or topic}, "message_queue": queue, "batch_size": 32}
        request |= {"long_polling_timeout": f"{POLL_SECONDS}s"} | (more or {"invisible_duration": "600s"})
        answers = self.rpc("ReceiveMessage", request, f"of-{group or topic}", DEADLINE_SECONDS)
        return [answer["message"] for answer in answers if "message" in answer]

    def about(self, topic, message, group=None):
        system = message["systemProperties"]
        names = {"group": {"name": group or topic}, "topic": {"name": topic}}
        return names, {"receipt_handle": system["receiptHandle"], "message_id": system["messageId"]}

    def acknowledge(self, topic, message):
        names, entry = self.about(topic, message)
        self.ok("AckMessage", names | {"entries": [entry]}, f"of-{topic}")
        check(entry["message_id"] in self.open[topic], entry["message_id"], "came again")
        self.open[topic].remove(entry["message_id"])

    def new_topic(self, *options):
        topic = f"t{next(self.numbers)}"
        self.cluster.ctl("topic", "create", topic, "--queues", 1)
        self.cluster.ctl("group", "create", topic, *options)
        self.open[topic] = set()
        return topic

    def any_topic(self):
        return self.random.choice(sorted(self.open)) if self.open else self.new_topic()

    def a_producer_comes_before_its_topic(self):
        topic = f"t{next(self.numbers)}"
        self.shards_of(topic)
        self.open[topic] = set()
        self.cluster.ctl("group", "create", topic)
        for kind in self.random.sample(sorted(KINDS), 2):
            self.send(topic, kind)
        logged = [one["topic"] for one in self.cluster.registry.events() if one["event"] == "topic_created_for_route"]
        check(topic in logged, "the log does not name the new topic")

    def a_simple_consumer_asks_any_shard(self):
        """It gets what waits, wherever that is."""
        topic = self.random.choice([self.any_topic, self.new_topic])()
        for _ in range(self.random.choice([1, 1, 3])):
            self.send(topic)
        shard = self.random.choice(self.shards_of(topic))
        while self.open[topic]:
            messages = self.receive(topic, shard) or self.receive(topic, shard)  # twice, for a busy machine
            self.read.add(topic)
            check(messages, f"nothing came from shard {shard}, although {self.open[topic]} wait")
            for message in messages:
                self.acknowledge(topic, message)

    def large_messages_wait_for_a_slow_line(self):
        topic = self.any_topic()
        for _ in range(20):
            self.send(topic, size=LARGE)
        for shard in self.shards_of(topic):
            messages = self.receive(topic, shard)
            self.read.add(topic)
            size = sum(len(base64.b64decode(message["body"])) for message in messages)
            check(size <= DEADLINE_SECONDS * SLOW_LINE, f"an answer has {size} bytes")
            for message in messages:
                self.acknowledge(topic, message)

    def send_and_take(self, topic, group, **more):
        """The first message of a topic, from the shard that has it."""
        self.send(topic)
        self.open[topic].clear()
        shard = next(shard for shard, stored in self.cluster.places(topic).items() if stored)
        return self.about(topic, until(lambda: self.receive(topic, shard, group, **more), 20, "it comes")[0], group)

    def a_listener_fails_and_asks_for_the_delay_of_its_policy(self):
        hours = self.random.choice([1, 13, 24])
        topic = self.new_topic("--retry-delays", f"{hours}h")
        names, entry = self.send_and_take(topic, topic, auto_renew=True)
        self.read.add(topic)
        self.ok("ChangeInvisibleDuration", names | entry | {"invisible_duration": f"{hours * 3600}s"}, f"of-{topic}")

    def dead_letters_are_awaited_and_redriven(self):
        """Some have lost their topic to one that does not take them; the others come back all the same."""
        group = self.new_topic()
        self.shards_of(f"%DLQ%{group}")
        topics = [group, self.new_topic(), self.new_topic()]
        for topic in topics:
            names, entry = self.send_and_take(topic, group)
            self.ok("ForwardMessageToDeadLetterQueue", names | entry, f"of-{group}")
            del self.open[topic]
        refusing = self.random.sample(topics, 2)
        for topic in refusing:
            self.cluster.ctl("topic", "delete", topic, "--force")
            self.cluster.ctl("topic", "create", topic, "--type", "fifo")
        said = self.cluster.registry.run_ctl("dlq", "redrive", group).stdout
        check("1 redriven, 2 refused" in said, said)

    def the_operator_deletes(self):
        """What a connected consumer uses stays; else its next poll would get everything again."""
        topic, kind = self.any_topic(), self.random.choice(["topic", "group"])
        if topic in self.read:
            self.heartbeat(topic)
            for used in ("topic", "group"):
                self.cluster.ctl(used, "delete", topic, status=IN_USE)
            self.ok("NotifyClientTermination", {"group": {"name": topic}}, f"of-{topic}")
        # A heartbeat and a good-bye are answered when one shard has them.
        until(lambda: self.cluster.registry.run_ctl(kind, "delete", topic).returncode == 0, 20, "it can be deleted")
        del self.open[topic]

    def run(self, steps):
        events = [
            *[self.a_producer_comes_before_its_topic, self.the_operator_deletes] * 2,
            *[self.a_simple_consumer_asks_any_shard] * 4,
            *[self.a_listener_fails_and_asks_for_the_delay_of_its_policy] * 2,
            self.large_messages_wait_for_a_slow_line,
            self.dead_letters_are_awaited_and_redriven,
        ]
        while len(self.history) < steps:
            for event in self.random.sample(events, len(events)):
                self.history.append(event.__name__)
                event()


@case("applications and their operator on two shards see what the model says")
def _(context):
    seed = int(os.environ["FULMAR_SEED"])
    life = Life(context, seed)
    try:
        life.run(int(os.environ.get("FULMAR_MODEL_STEPS", "24")))
    except AssertionError as error:
        raise AssertionError(f"FULMAR_SEED={seed}, step {len(life.history)}, {life.history[-1]}: {error}") from error
