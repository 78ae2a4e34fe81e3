"""Broadcast groups: every consumer gets every message, and a restarted one goes on where it was."""
import collections
import time

from agent import AgentError
from context import SECONDS, check, check_nothing_left, has_all, ids, receive_until, wait_until
from scenario import scenario


def broadcast_group(c):
    name = c.name("g")
    c.cluster.control("group", "create", name, "--mode", "broadcast")
    return name


def await_clients(c, group, count):
    """A consumer's start can return before the server knows it, and a newcomer misses what the others have finished."""
    wait_until(lambda: sum(one["connected"] for one in c.cluster.control("group", "describe", group)["broadcastClients"]) == count,
               f"the server does not know {count} consumers")


def wait(consumer, sent, what):
    seen, came = consumer.wait(has_all(sent), SECONDS)
    check(came, f"{what}: {len(seen)} messages came, {len(sent)} were sent")


@scenario()
def broadcast_reaches_every_consumer(c):
    """Push and simple consumers of a broadcast group each get everything that is sent after they came, once, and a failure again."""
    topic = c.topic()
    producer = c.producer(topic)
    before = c.send(producer, topic)
    group = broadcast_group(c)
    first, second = c.push(group, topic), c.push(group, topic, fail_attempts=1)
    simple = c.simple(group, topic)
    await_clients(c, group, 3)
    sent = [c.send(producer, topic) for _ in range(20)]
    wait(first, sent, "the first push consumer")
    wait(second, sent, "the one whose listener fails at first")
    seen, again = second.wait(lambda seen: all(collections.Counter(ids(seen))[one.message_id] == 2 for one in sent), SECONDS)
    check(again, f"failed messages came again {len(seen) - len(sent)} times, not {len(sent)}")
    receive_until(simple, has_all(sent), SECONDS)
    check_nothing_left(simple)
    check(len(first.deliveries()) == len(sent), f"the first consumer got {len(first.deliveries())} messages, not {len(sent)}")
    wait_until(lambda: c.cluster.control("group", "describe", group)["lag"] == 0, "a newcomer would begin at the slowest consumer")
    late = c.simple(group, topic)
    check_nothing_left(late)
    for one in (first, second):
        check(before.message_id not in ids(one.deliveries()), "a message from before the group's creation came")
    clients = c.cluster.control("group", "describe", group)["broadcastClients"]
    check(sum(client["connected"] for client in clients) == 4, f"group describe shows {clients}")


@scenario(own_server=True)
def broadcast_consumer_goes_on_after_a_restart(c):
    """Of two consumers one is killed, and later the server: started again, each gets what it had not acknowledged and all that came meanwhile."""
    topic, group = c.topic(), broadcast_group(c)
    producer, witness = c.producer(topic), c.push(group, topic)
    victim = c.own_agent()
    held = c.push(group, topic, agent=victim, hold=True)
    await_clients(c, group, 2)
    sent = [c.send(producer, topic)]
    wait(held, sent, "before")
    wait(witness, sent, "the other one before")
    victim.kill()
    sent.append(c.send(producer, topic))
    successor = c.push(group, topic, agent=c.own_agent())
    wait(successor, sent, "after the restart of the consumer")
    c.cluster.kill()
    deadline = c.cluster.start() + SECONDS
    after = None
    while after is None:
        check(time.monotonic() < deadline, "the producer does not go on")
        try:
            after = c.send(producer, topic)
        except AgentError:  # it finds its server again by itself
            time.sleep(0.1)
    wait(successor, [*sent, after], "after the restart of the server")
    wait(witness, [*sent, after], "the other one after it")
