"""Several C++ clients of one program, with one client id, do not disturb each other."""

import signal

from classic_sends import QUICK_CHECKS
from cpp_client import Producer, PushConsumer, SimpleConsumer, agent_of, call, delivered, fails, message, stored
from harness import case, check, free_address, same, until
from shards import Shards

HALVES = 4


def prepare(producer, topic):
    for number in range(HALVES):
        producer.send(topic, b"%d" % number, half=True)


def await_committed(server, topic):
    got = server.json("receive", topic, "--group", "reader", "--max", HALVES, "--wait", "30s", "--ack")
    same(len(got), HALVES, f"committed messages of {topic}")


def only_the_sender_is_asked(context, server, crash):
    with agent_of(context, client_id="program") as agent:
        sender = Producer(agent, server.endpoint, "orders", checker=["unknown", "unknown", "commit"])
        other = Producer(agent, server.endpoint, "other", checker=["rollback"])
        PushConsumer(agent, server.endpoint, "g", {"other": "*"})

        prepare(sender, "orders")
        await_committed(server, "orders")
        prepare(sender, "orders")
        crash()
        await_committed(server, "orders")
        same(other.deliveries(), [], "questions to the producer of another topic")


@case("C++ namesakes: only a producer of the topic is asked about a transaction, also after a crash", gate=True)
def _(context):
    server = context.server(*QUICK_CHECKS, endpoint=free_address())

    def crash():
        server.stop(signal.SIGKILL)
        server.start()

    only_the_sender_is_asked(context, server, crash)


@case("C++ namesakes: only a producer of the topic is asked through a gateway")
def _(context):
    shards = Shards(context)
    broker = shards.add("a", *QUICK_CHECKS)

    def crash():
        broker.stop(signal.SIGKILL)
        broker.start()

    only_the_sender_is_asked(context, shards.registry, crash)


@case("C++ namesakes: another producer of the topic cannot roll a transaction back, but its sender can", gate=True)
def _(context):
    server = context.server(*QUICK_CHECKS)
    with agent_of(context, client_id="program") as agent:
        sender = Producer(agent, server.endpoint, "orders", checker=["unknown", "unknown", "commit"])
        other = Producer(agent, server.endpoint, "orders", checker=["rollback"])

        prepare(sender, "orders")
        await_committed(server, "orders")
        sender.stop()
        prepare(other, "orders")
        until(lambda: not server.json("transaction", "list"), 30, "the sender's rollback counts")


@case("C++ namesakes: a producer is asked about every topic that it has prepared for, and not about others")
def _(context):
    server = context.server(*QUICK_CHECKS)
    with agent_of(context, client_id="program") as agent:
        sender = Producer(agent, server.endpoint, "first", checker=["commit"])
        prepare(sender, "second")
        await_committed(server, "second")

        gone = Producer(agent, server.endpoint, "orders", checker=["unknown"])
        prepare(gone, "orders")
        gone.stop()
        prepare(sender, "first")
        await_committed(server, "first")
        same({one.topic for one in sender.deliveries()}, {"first", "second"}, "the topics of its questions")
        Producer(agent, server.endpoint, "orders", checker=["commit"])
        await_committed(server, "orders")


@case("C++ namesakes: after the sender has gone, the rollback of a producer that ran beside it is only noted")
def _(context):
    server = context.server(*QUICK_CHECKS)
    with agent_of(context, client_id="program") as agent:
        sender = Producer(agent, server.endpoint, "orders", checker=["unknown"])
        other = Producer(agent, server.endpoint, "orders", checker=["rollback"])
        prepare(sender, "orders")
        sender.stop()
        delivered(other, HALVES)
        other.stop()
    with agent_of(context) as agent:
        Producer(agent, server.endpoint, "orders", checker=["commit"])
        await_committed(server, "orders")


@case("C++ namesakes: a producer that starts again with its id rolls its earlier transactions back at once", gate=True)
def _(context):
    server = context.server(*QUICK_CHECKS)

    def await_rolled_back(what):
        until(lambda: not server.json("transaction", "list"), 30, f"the rollback of {what} counts")

    with agent_of(context, client_id="program") as agent:
        prepare(Producer(agent, server.endpoint, "orders", checker=["unknown"]), "orders")
    with agent_of(context, client_id="program") as agent:
        Producer(agent, server.endpoint, "orders")
        PushConsumer(agent, server.endpoint, "g", {"other": "*"})
        restarted = Producer(agent, server.endpoint, "orders", checker=["rollback"])
        await_rolled_back("the restarted program")
        restarted.stop()

        replaced = Producer(agent, server.endpoint, "orders", checker=["unknown"])
        prepare(replaced, "orders")
        replaced.stop()
        Producer(agent, server.endpoint, "orders", checker=["rollback"])
        await_rolled_back("the producer that replaces it")


@case("C++ namesakes: a producer of another topic is not asked, although it starts in the place of the sender")
def _(context):
    server = context.server(*QUICK_CHECKS)
    with agent_of(context, client_id="host@17@program") as agent:
        prepare(Producer(agent, server.endpoint, "orders", checker=["unknown"]), "orders")
    with agent_of(context, client_id="host@17@program") as agent:
        other = Producer(agent, server.endpoint, "other", checker=["rollback"])
        Producer(agent, server.endpoint, "orders", checker=["unknown", "unknown", "commit"])
        await_committed(server, "orders")
        same(other.deliveries(), [], "questions to the producer of another topic")


@case("C++ client: ordered sends stay pipelined when other topics have used up a connection")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "ordered", "--type", "fifo")
    with agent_of(context) as agent:
        producer = Producer(agent, server.endpoint)
        stored(producer, [message(f"topic-{number}", 0) for number in range(70)])

        burst = [message("ordered", number, message_group="g") for number in range(5000)]
        same([one["offset"] for one in stored(producer, burst, window=5000)], list(range(5000)), "offsets")
    calls = [line for line in server.http("/metrics")[1].splitlines() if 'rpc="SendMessage"' in line]
    count = sum(float(line.split()[-1]) for line in calls if line.startswith("fulmar_rpc_requests_total"))
    check(count < 100, count, "messages took a call of their own")


@case("C++ client: Create returns the refusal of one filter too many", gate=True)
def _(context):
    server = context.server()
    with agent_of(context) as agent:
        member = PushConsumer(agent, server.endpoint, "g", {"t": "tag-0"})
        for number in range(1, 32):
            call(member, "subscribe", subscriptions={"t": f"tag-{number}"})

        for kind in (PushConsumer, SimpleConsumer):
            fails(lambda kind=kind: kind(agent, server.endpoint, "g", {"t": "one-more"}), "different filters")
        PushConsumer(agent, server.endpoint, "g", {"t": "tag-31"})
