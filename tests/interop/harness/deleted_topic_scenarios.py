"""Clients that go on running while their topic is deleted."""

import time

from agent import AgentError
from context import check, wait_until
from scenario import ALL, CLASSIC, scenario

ROUTES_ARE_OLD_SECONDS = 35  # Clients ask for their routes every 30 s.
SEND_SECONDS, RESUME_SECONDS = 20, 90


def refusal_of(producer, topic):
    """The error of a send, or nothing if it has succeeded. One that hangs raises an exception."""
    try:
        producer.submit(topic, b"later").result(SEND_SECONDS)
    except AgentError as error:
        return str(error)
    return None


@scenario(ALL | CLASSIC, standalone=True, direct=True, gateway=True)
def running_clients_leave_a_deleted_topic_deleted(c):
    """Their sends fail, and they go on by themselves when the topic is brought back."""
    topic, group = c.topic(), c.group()
    producer, consumer = c.producer(topic), c.push(group, topic)
    producer.submit(topic, b"first").result(RESUME_SECONDS)
    wait_until(consumer.deliveries, "the first message does not come", RESUME_SECONDS)

    c.cluster.control("topic", "delete", topic, "--force")
    for pause in (1, ROUTES_ARE_OLD_SECONDS):
        time.sleep(pause)
        refusal = refusal_of(producer, topic)
        check("fulmarctl topic undelete" in str(refusal), f"a send to the deleted topic says {refusal}")
    check(topic not in [one["name"] for one in c.cluster.control("topic", "list")], "a client has created the topic")

    c.cluster.control("topic", "undelete", topic)
    wait_until(lambda: not refusal_of(producer, topic), "the producer does not go on", RESUME_SECONDS)
    wait_until(
        lambda: any(one.body == b"later" for one in consumer.deliveries()),
        "the consumer does not go on",
        RESUME_SECONDS,
    )
