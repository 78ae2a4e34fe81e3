"""Consumers of the C++ client miss no message when topics and members come and go."""

import base64

from harness import case, same, until

# isort: split
from cpp_client import SECONDS, agent_of, call, delivered, on_both_protocols, stored

# isort: split
from agent import AgentError, Client, Producer, PushConsumer
from cpp_agent import message


def polled(consumer, count):
    numbers = []

    def has_all():
        try:
            numbers.extend(
                int(base64.b64decode(got["body"])) for got in call(consumer, "poll", wait_ms=500)["messages"]
            )
        except AgentError as error:  # from the moment without a topic
            if "TOPIC_NOT_FOUND" not in str(error):
                raise
        return len(numbers) >= count

    until(has_all, SECONDS, f"{count} messages are polled")
    return sorted(numbers)


@case("C++ client: a pull consumer reads all of a topic that was created again, be it shorter or longer")
def _(context):
    server = context.server()
    with agent_of(context) as agent:
        producer = Producer(agent, server.endpoint)
        consumers = {}
        for topic, count in (("shorter", 3), ("longer", 9)):
            stored(producer, [message(topic, 100 + i) for i in range(5)])
            consumers[count] = Client(agent, "pull", server.endpoint, subscriptions={topic: "*"})
            polled(consumers[count], 5)
            server.ctl("topic", "delete", "--force", "--purge", topic)
            server.ctl("topic", "create", topic)
            stored(Producer(agent, server.endpoint), [message(topic, i) for i in range(count)])

        for count, consumer in consumers.items():
            same(polled(consumer, count), list(range(count)), "the messages of the new topic")


@on_both_protocols("closing makes no dead letters of prefetched messages")
def _(context, agent):
    server = context.server()
    server.ctl("group", "create", "g", "--max-attempts", 1)
    stored(Producer(agent, server.endpoint), [message("t", i) for i in range(100)])
    first = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True, close_in_listener=True)
    seen = list(delivered(first, 20))  # one for each thread

    first.stop()

    seen += delivered(PushConsumer(agent, server.endpoint, "g", {"t": "*"}), 80)
    same(sorted(int(got.body) for got in seen), list(range(100)), "what the two listeners have got")


@case("C++ client: with the ledger, each member of a broadcast group processes each key once")
def _(context):
    server = context.server()
    server.ctl("group", "create", "g", "--mode", "broadcast")
    with agent_of(context) as agent:
        both = [PushConsumer(agent, server.endpoint, "g", {"t": "*"}, ledger_lease_ms=600_000) for _ in range(2)]

        sent = [message("t", i, keys=[key], message_group="line") for i, key in enumerate("aabac")]
        stored(Producer(agent, server.endpoint), sent)

        for one in both:
            same([int(got.body) for got in delivered(one, 3)], [0, 2, 4], "the calls of a member's listener")
