"""Topics and groups come and go under clients that are at work."""

import time

from context import SECONDS, check, check_same, has_all, receive_one, receive_until
from scenario import scenario


@scenario(routes=True)
def first_message_of_any_kind_makes_its_topic(c):
    """A client may start before anybody made its topic, whatever it sends there; nothing has to be made by hand afterwards."""
    kinds = {
        "normal": dict,
        "ordered": lambda: {"message_group": "g"},
        "delayed": lambda: {"deliver_at_ms": int(time.time() * 1000) + 2000},
        "half": lambda: {"half": True},
    }
    for kind, options in kinds.items():
        topic, group = c.name(kind), c.group()
        producer = c.producer(topic, checker=["commit"])
        consumer = c.simple(group, topic)
        sent = c.send(producer, topic, **options())
        if kind == "half":
            producer.end(sent, commit=True)
        check_same(receive_one(consumer, SECONDS), sent)
        described = c.cluster.control("topic", "describe", topic)
        check(described["type"] == "mixed", f"{topic} is {described['type']}")
        check(
            c.cluster.control("topic", "update", topic, "--type", "normal")["type"] == "normal",
            "it gets the type that it should have",
        )


@scenario()
def what_consumers_use_is_not_deleted(c):
    """Their next poll would make group and topic anew, and everything would come again."""
    topic, group = c.topic(), c.group()
    producer, consumer = c.producer(topic), c.simple(group, topic)
    first = c.send(producer, topic)
    receive_until(consumer, has_all([first]), SECONDS)
    for kind, name in (("group", group), ("topic", topic)):
        try:
            c.cluster.control(kind, "delete", name)
        except RuntimeError as refused:
            check("exit 4" in str(refused) and "--force" in str(refused), str(refused))
        else:
            check(False, f"the {kind} is gone")
    second = c.send(producer, topic)
    seen = receive_until(consumer, has_all([second]), SECONDS)
    check(
        [m.message_id for m in seen] == [second.message_id],
        "the group got again what it had acknowledged",
    )
    consumer.stop()
    try:
        c.cluster.control("group", "delete", group)
    except RuntimeError as refused:
        # A call that a timer of the client makes while it stops can come behind its good-bye. The next client's must count.
        check("exit 4" in str(refused), str(refused))
        topic, group = c.topic(), c.group()
        sent, consumer = c.send(c.producer(topic), topic), c.simple(group, topic)
        receive_until(consumer, has_all([sent]), SECONDS)
        consumer.stop()
        c.cluster.control("group", "delete", group)
    c.cluster.control("topic", "delete", topic)


@scenario()
def dead_letters_can_be_awaited(c):
    """Who handles the dead letters of a group may start before there is one."""
    topic, group = c.topic(), c.group(max_attempts=1)
    reader = c.simple(c.group(), f"%DLQ%{group}")
    sent = c.send(c.producer(topic), topic)
    consumer = c.simple(group, topic)
    receive_until(consumer, lambda seen: len(seen) == 1, SECONDS, ack=False, invisible_ms=1000)
    check_same(receive_one(reader, SECONDS), sent)
