"""Groups whose members differ, fail or die, and whose settings change: no good message is lost, delayed or overtaken."""

import contextlib
import time

from agent import PushConsumer
from context import SECONDS, check, has_all, ids, receive_until, wait_until
from held_scenarios import in_ms
from scenario import scenario


def await_all(consumer, sent, seconds=SECONDS):
    seen, came = consumer.wait(has_all(sent), seconds)
    check(came, f"{len(set(ids(sent)) - set(ids(seen)))} of {len(sent)} messages did not come")
    return seen


@scenario({"python"}, standalone=True)
def message_that_killed_a_consumer_comes_alone(c):
    """A few messages that were out at two consumers that died come one by one, so that a bad one takes no others with it."""
    topic, group = c.topic(queues=1), c.group(max_attempts=1)
    producer = c.producer(topic)
    sent = [c.send(producer, topic) for _ in range(4)]
    for _ in range(2):
        victim = c.push(group, topic, agent=c.own_agent(), hold=True)
        await_all(victim, sent, 3 * SECONDS)
        victim.agent.kill()
    victim = c.push(group, topic, agent=c.own_agent(), hold=True)
    _, came = victim.wait(bool, 3 * SECONDS)
    check(came, "nothing came again")
    seen, came = victim.wait(lambda seen: len(seen) > 1, 2)
    check(not came, f"{len(seen)} suspects came together")
    victim.agent.kill()

    seen = await_all(c.push(group, topic), sent, 3 * SECONDS)
    check({one.attempt for one in seen} == {1}, "a crash has used up an attempt")


@scenario({"go"}, standalone=True)
def what_a_second_broken_connection_lost_comes_again(c):
    """After the first, Go's client has no telemetry stream whose end would tell the server of the second."""
    topic, group = c.topic(queues=1), c.group()
    producer = c.producer(topic)
    with c.slow_line() as line:
        consumer = c.push(group, topic, agent=c.own_agent(), endpoint=line.endpoint)
        await_all(consumer, [c.send(producer, topic)])
        for body in (b"lost with the first", b"lost with the second"):
            line.breaks_at = body
            await_all(consumer, [c.send(producer, topic, body)], 2 * SECONDS)
            check(line.breaks_at is None, "the connection did not break")


@scenario(standalone=True, gateway=True)
def what_a_connection_lost_comes_again_if_its_end_is_noticed_late(c):
    """By then the consumer's receive waits on another connection, as if a proxy had only ended an idle stream."""
    topic, group, clock = c.topic(queues=1), c.group(), c.topic(kind="delay")
    producer = c.producer(topic, clock)
    with c.slow_line() as line:
        consumer = c.push(group, topic, agent=c.own_agent(), endpoint=line.endpoint)
        await_all(consumer, [c.send(producer, topic)])
        line.breaks_at, line.breaks_unnoticed = b"lost on the way", True
        lost = c.send(producer, topic, line.breaks_at)
        wait_until(lambda: line.breaks_at is None, "the connection did not break")
        later = c.send(producer, clock, deliver_at_ms=in_ms(3000))  # longer than an answer counts as on its way
        receive_until(c.simple(c.group(), clock), has_all([later]), SECONDS)
        # The dead stream of our library takes messages until its window is full.
        more = [c.send(producer, topic) for _ in range(4 if c.lang == "cpp" else 1)]
        await_all(consumer, more[-1:])
        line.tell_server()
        await_all(consumer, [lost, *more], 2 * SECONDS)


@scenario(standalone=True)
def rolling_update_that_adds_a_tag_loses_nothing(c):
    """The old member of a group passes over messages that only the new one takes."""
    topic, group = c.topic(queues=1), c.group()
    producer, old, new = c.producer(topic), c.simple(group, topic, "created"), c.simple(group, topic, "created || paid")
    receive_until(new, has_all([c.send(producer, topic, tag="paid")]), SECONDS)

    paid = [c.send(producer, topic, tag="paid") for _ in range(10)]
    receive_until(old, has_all([c.send(producer, topic, tag="created")]), SECONDS)

    receive_until(new, has_all(paid), SECONDS)


@scenario(standalone=True)
def messages_after_a_failing_one_keep_their_attempts(c):
    """A simple consumer stops at the message that fails. Only that one becomes a dead letter."""
    topic, group = c.topic(kind="fifo", queues=1), c.group(ordered=True, max_attempts=2)
    producer, consumer = c.producer(topic), c.simple(group, topic)
    bad, *good = (c.send(producer, topic, message_group="line") for _ in range(4))
    deadline = time.monotonic() + SECONDS

    while not (answer := consumer.receive(invisible_ms=2000)) or answer[0].message_id == bad.message_id:
        check(time.monotonic() < deadline, "the good messages never had their turn")

    check(answer[0].message_id == good[0].message_id, "a good message was left out")


@scenario(standalone=True)
def group_that_becomes_ordered_keeps_the_order_over_failures(c):
    """The consumer was started before, and each message fails once."""
    topic, group = c.topic(kind="fifo", queues=1), c.group(retry_delays="1s")
    producer, consumer = c.producer(topic), c.push(group, topic, fail_attempts=1)
    c.cluster.control("group", "update", group, "--order", "fifo")
    c.cluster.control("group", "suspend", group)  # so that one answer could have them all
    sent = [c.send(producer, topic, message_group="line") for _ in range(4)]
    c.cluster.control("group", "resume", group)

    seen, _ = consumer.wait(lambda seen: len(seen) >= 8, SECONDS)

    order = [ids(sent).index(one) for one in ids(seen)]
    check(order == [0, 0, 1, 1, 2, 2, 3, 3], f"the listener got {order}")


@scenario(standalone=True)
def ordered_group_keeps_the_order_of_a_queue(c):
    """Messages without a message group wait for one that fails until it is a dead letter."""
    topic, group = c.topic(queues=1), c.group(max_attempts=2, retry_delays="1s")
    c.cluster.control("group", "update", group, "--order", "fifo")
    producer = c.producer(topic)
    sent = [c.send(producer, topic, tag=tag) for tag in ["good"] * 5 + ["poison"] + ["good"] * 5]

    consumer = c.push(group, topic, fail_tag="poison")

    seen, _ = consumer.wait(lambda seen: len(seen) > len(sent), SECONDS)
    check(ids(seen) == ids(sent[:6] + sent[5:]), f"came as {[(m.tag, m.attempt) for m in seen]}")


@scenario(standalone=True)
def failing_normal_message_holds_up_nothing_beside_a_fifo_topic(c):
    """A consumer of both kinds of topics goes on with what came in the same answer."""
    ordered, topic, group = c.topic(kind="fifo"), c.topic(queues=1), c.group(ordered=True, retry_delays="1h")
    producer = c.producer(topic)
    sent = [c.send(producer, topic, tag=tag) for tag in ("poison", "good", "good")]

    await_all(PushConsumer(c.agent, c.endpoint(c.agent), group, {ordered: "*", topic: "*"}, fail_tag="poison"), sent)


@scenario({"java"}, own_server=True, standalone=True)
def messages_that_wait_for_a_retry_leave_room_for_others(c):
    """As many of them as the group may have out do not stop its other topic."""
    c.cluster.kill()
    c.cluster.processes[0].command.append("--broker.receive.max_in_flight_per_group=10")
    c.cluster.start()
    failing, healthy, group = c.topic(), c.topic(), c.group(retry_delays="1h")
    agent = c.own_agent()
    producer = c.producer(failing, healthy, agent=agent)
    consumer = PushConsumer(agent, c.endpoint(agent), group, {failing: "*", healthy: "*"}, fail_tag="poison")

    await_all(consumer, [c.send(producer, failing, tag="poison") for _ in range(10)])

    await_all(consumer, [c.send(producer, healthy)])


@scenario(standalone=True)
def latest_is_when_the_group_was_created(c):
    """What is sent between that moment and its first receive is for the group."""
    topic, group = c.topic(queues=1), c.name("g")
    producer = c.producer(topic)
    c.send(producer, topic)
    c.cluster.control("group", "create", group, "--from", "latest")
    sent = [c.send(producer, topic)]

    check(ids(receive_until(c.simple(group, topic), has_all(sent), SECONDS)) == ids(sent), "an older message came")


@scenario({"java"}, standalone=True)
def redrive_goes_past_a_dead_letter_that_is_refused(c):
    """The first dead letter has no message group, which the topic that they are sent to needs."""
    topic, again, group = c.topic(kind="mixed"), c.topic(kind="fifo"), c.group(max_attempts=1)
    producer, _ = c.producer(topic), c.push(group, topic, fail_tag="poison")
    sent = [c.send(producer, topic, tag="poison")]
    undertaker = c.simple_when_routable(c.group(), f"%DLQ%{group}")
    receive_until(undertaker, bool, SECONDS)
    sent.append(c.send(producer, topic, tag="poison", message_group="line"))
    receive_until(undertaker, bool, SECONDS)

    with contextlib.suppress(RuntimeError):  # its exit code tells of the first
        c.cluster.control("dlq", "redrive", group, "--to", again)

    seen = receive_until(c.simple(c.group(), again), bool, SECONDS)
    check([one.body for one in seen] == [sent[1].body], f"{len(seen)} messages came again")


@scenario({"java"}, standalone=True)
def topic_that_a_route_has_made_is_in_the_log(c):
    """So a misspelled name can be found."""
    topic, deadline = c.name("oders"), time.monotonic() + SECONDS

    c.producer(topic)

    while not any(
        "topic_created" in line and topic in line for line in c.cluster.processes[0].log.read_text().splitlines()
    ):
        check(time.monotonic() < deadline, "the log does not name it")
        time.sleep(0.2)
