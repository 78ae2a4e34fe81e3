"""Delayed messages: never early, not lost, and taken back exactly."""
import time

from agent import AgentError
from context import SECONDS, check, check_same, has_all, in_parallel, receive_one, receive_until
from scenario import scenario

LATE_MS = 5000  # of a busy machine, and Python's client knows whole seconds only


def in_ms(milliseconds):
    return int(time.time() * 1000) + milliseconds


def recalled(producer, topic, sent):
    """Whether the message was taken back. Python's client takes a refusal with MESSAGE_NOT_FOUND for an answer without an id."""
    try:
        return producer.recall(topic, sent.recall_handle) == sent.message_id
    except AgentError:
        return False


def check_times(messages, due):
    """Returns by how much the latest was late."""
    late = [message.wall_ms - due[message.message_id] for message in messages]
    check(min(late) >= 0, f"a message came {-min(late):.1f} ms early")
    check(max(late) < LATE_MS, f"a message came {max(late):.0f} ms late")
    return max(late)


@scenario(gate=("standalone",))
def delayed_message_comes_at_its_time(c):
    """To the millisecond where the client can say it, never early; a time in the past is now."""
    topic, simple_group, push_group = c.topic(kind="delay"), c.group(), c.group()
    simple, push, producer = c.simple(simple_group, topic), c.push(push_group, topic), c.producer(topic)
    due, sent = {}, []
    for delay in (4321, 1500, 2777, -60000, 3050):
        at = in_ms(delay)
        now = in_ms(0)
        sent.append(c.send(producer, topic, deliver_at_ms=at))
        due[sent[-1].message_id] = max(at, now)
    seen = receive_until(simple, has_all(sent), SECONDS)
    pushed, came = push.wait(has_all(sent), SECONDS)
    check(came, f"{len(pushed)} of {len(sent)} messages were pushed")
    for message in seen:
        check_same(message, next(one for one in sent if one.message_id == message.message_id))
    c.note = f"at most {check_times(seen + pushed, due):.0f} ms late"


@scenario(gateway=True)
def recalled_message_never_comes(c):
    """A delayed message can be taken back until it comes, also twice; then no more."""
    topic, group = c.topic(kind="delay"), c.group()
    producer, consumer = c.producer(topic), c.simple(group, topic)
    taken_back, kept = c.send(producer, topic, deliver_at_ms=in_ms(8000)), c.send(producer, topic, deliver_at_ms=in_ms(9100))
    for _ in range(2):  # a client that missed the answer asks again
        check(producer.recall(topic, taken_back.recall_handle) == taken_back.message_id, "another message was recalled")
    check_same(receive_one(consumer, SECONDS), kept)  # due after the other one
    check(not recalled(producer, topic, kept), "a message was recalled after its delivery")


@scenario()
def recall_at_the_last_moment_is_exact(c):
    """Of messages that are recalled just when they are due, each is either recalled or delivered."""
    topic, group = c.topic(kind="delay"), c.group()
    producer, consumer = c.producer(topic), c.simple(group, topic)
    due = (in_ms(3000) // 1000 + 1) * 1000  # a whole second, for Python
    sent = [c.send(producer, topic, deliver_at_ms=due) for _ in range(16)]
    outcome = {}

    def recall(number, one):
        time.sleep(max(0, due / 1000 + (number - 8) * 0.003 - time.time()))
        outcome[one.message_id] = recalled(producer, topic, one)

    in_parallel([lambda number=number, one=one: recall(number, one) for number, one in enumerate(sent)])
    last = c.send(producer, topic, deliver_at_ms=in_ms(1000))  # comes after all that was due
    seen = [m.message_id for m in receive_until(consumer, has_all([last, *(one for one in sent if not outcome[one.message_id])]), SECONDS)]
    both = [one for one in sent if outcome[one.message_id] and one.message_id in seen]
    check(not both, f"{len(both)} messages were recalled and delivered")
    c.note = f"{sum(outcome.values())} of {len(sent)} recalled"
