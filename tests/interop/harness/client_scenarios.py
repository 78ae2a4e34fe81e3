"""What one client does differently from the next, and what must come out the same for their users (docs/clients.md)."""

import collections
import itertools
import time

from agent import PushConsumer, SimpleConsumer
from context import SECONDS, check, check_nothing_left, check_same, has_all, ids, receive_until, wait_until
from held_scenarios import in_ms
from report import Skip
from scenario import scenario
from server import AUTO_RENEW_SECONDS

LARGEST_BODY = 4 * 1024 * 1024  # with its properties more than Node.js can receive
MANY_TOPICS = 8
SLOW_LINE = 4_800_000 // 8  # bytes a second
SLOW_SECONDS = 120  # for 20 MB on it
SILENCE_SECONDS = 25  # after a restart the server waits so long for the clients that it had


@scenario(standalone=True, large=True)
def large_messages_arrive_on_a_slow_line(c):
    """20 messages of 1 MB at 4.8 Mbit/s: no answer is larger than what arrives before its call's deadline."""
    topic, group = c.topic(), c.group()
    producer = c.producer(topic)
    sent = [c.send(producer, topic, body=bytes([number]) * 1_000_000) for number in range(20)]
    with c.slow_line(SLOW_LINE) as line:
        consumer = c.push(group, topic, endpoint=line.endpoint)
        seen, came = consumer.wait(has_all(sent), SLOW_SECONDS)
        check(came, f"{len(set(ids(seen)))} of {len(sent)} messages came")
        c.note = f"{len(seen)} deliveries in {seen[-1].at - seen[0].at:.0f} s"
        consumer.stop()


@scenario(gateway=True, routes=True)
def clients_of_many_topics_start(c):
    """Their settings are answered while they still ask for routes, where Node.js overlooks the answer."""
    topics = [c.topic(queues=1) for _ in range(MANY_TOPICS)]
    subscriptions, endpoint = dict.fromkeys(topics, "*"), c.endpoint(c.agent)
    began = time.monotonic()
    producer = c.producer(*topics)
    simple = SimpleConsumer(c.agent, endpoint, c.group(), subscriptions)
    push = PushConsumer(c.agent, endpoint, c.group(), subscriptions)
    c.note = f"all three after {time.monotonic() - began:.1f} s"
    sent = [c.send(producer, topic) for topic in topics]
    receive_until(simple, bool, SECONDS)  # of the topic that it asks for first
    seen, came = push.wait(has_all(sent), SECONDS)
    check(came, f"{len(seen)} of {len(sent)} messages came")


@scenario()
def retry_delays_are_those_of_the_server(c):
    """Delays of a day stop no push consumer, and shorter ones hold as soon as they are set, however the client reads them."""
    topic, group = c.topic(), c.group(retry_delays="24h")
    consumer, producer = c.push(group, topic, fail_tag="poison"), c.producer(topic)
    sent = [c.send(producer, topic, tag="poison") for _ in range(25)] + [
        c.send(producer, topic)
    ]  # more than Python has threads
    seen, came = consumer.wait(has_all(sent), SECONDS)
    check(came, f"{len(seen)} of {len(sent)} messages came")
    c.cluster.control("group", "update", group, "--retry-delays", "2s")
    late = c.send(producer, topic, tag="poison")
    seen, came = consumer.wait(lambda seen: ids(seen).count(late.message_id) >= 3, SECONDS)
    times = [m.wall_ms / 1000 for m in seen if m.message_id == late.message_id]
    gaps = [b - a for a, b in itertools.pairwise(times)]
    check(came and all(gap > 1.9 for gap in gaps), f"it came again after {gaps} s")
    c.note = f"pauses {', '.join(f'{gap:.1f}' for gap in gaps)} s"


@scenario(gateway=True)
def failing_message_holds_up_no_other_message_group(c):
    """A push consumer goes on with all other message groups, each in its order, while some fail."""
    topic, group = c.topic(kind="fifo", queues=2), c.group(ordered=True, retry_delays="1h")
    producer = c.producer(topic)
    stuck = [c.send(producer, topic, message_group="stuck", tag=tag) for tag in ("poison", "good")]
    for number in range(24):  # more than a client has threads
        c.send(producer, topic, message_group=f"stuck-{number}", tag="poison")
    lines = collections.defaultdict(list)
    for number in range(21):
        lines[number % 7].append(c.send(producer, topic, message_group=f"line-{number % 7}"))
    good = [one for line in lines.values() for one in line]
    consumer = c.push(group, topic, fail_tag="poison")  # now one answer could hold them all
    seen, came = consumer.wait(has_all(good), SECONDS)
    check(came, f"{len(seen)} messages came")
    for line in lines.values():
        wanted = ids(line)
        came_as = list(dict.fromkeys(one for one in ids(seen) if one in wanted))
        check(came_as == wanted, "a message group came out of order")
    check(stuck[1].message_id not in ids(consumer.deliveries()), "a message came before the one that failed")


@scenario(lossy=True)
def end_of_an_idle_stream_repeats_nothing(c):
    """A proxy ends the telemetry stream on which nothing was said for a while. What the client works on does not come a second time."""
    topic, group, clock = c.topic(), c.group(), c.topic(kind="delay")
    consumer, producer = c.push(group, topic, hold=True), c.producer(topic, clock)
    sent = c.send(producer, topic)
    _, came = consumer.wait(has_all([sent]), SECONDS)
    check(came, "the message did not come")
    check(c.lose("Telemetry", group).wait(SECONDS), "the stream was not ended")
    later = c.send(producer, clock, deliver_at_ms=in_ms(1500 * AUTO_RENEW_SECONDS))  # by then a repeat would have come
    receive_until(c.simple(c.group(), clock), has_all([later]), SECONDS)
    check(ids(consumer.deliveries()) == [sent.message_id], f"it came {len(consumer.deliveries())} times")
    c.agent.call("release", consumer.name)


@scenario(large=True)
def large_message_holds_up_no_others(c):
    """A message that a client cannot receive leaves it the others, and comes to a consumer that can."""
    topic, group = c.topic(queues=1), c.group(retry_delays="5s")
    patient = {"request_timeout_ms": 20000}  # for Python: see Context.expect_large_bodies()
    consumer, producer = c.simple(group, topic, **(patient if c.lang == "python" else {})), c.producer(topic)
    small = [c.send(producer, topic)]
    large = c.send(producer, topic, body=bytes(LARGEST_BODY))
    small.append(c.send(producer, topic))
    if c.lang == "node":
        seen = receive_until(consumer, has_all(small), SECONDS)
        check(large.message_id not in ids(seen), "Node.js received more than 4 MiB")
        consumer.stop()
        if "python" not in c.pool.languages:
            raise Skip("its second half needs the Python client")
        consumer = c.simple(group, topic, agent=c.own_agent("python"), **patient)
        small = []
    seen = receive_until(consumer, has_all([*small, large]), SECONDS, invisible_ms=30000)
    check_same(next(m for m in seen if m.message_id == large.message_id), large)
    check_nothing_left(consumer)


@scenario(large=True)
def producer_is_asked_about_a_large_transaction(c):
    """Also a client that cannot receive the message is asked: without its body."""
    topic = c.topic(kind="transaction")
    producer = c.producer(topic, checker=["rollback"])
    sent = c.send(producer, topic, body=bytes(LARGEST_BODY), keys=["order-7"], half=True)
    seen, came = producer.wait(has_all([sent]), SECONDS)
    check(came, "it was not asked")
    check(seen[0].keys == ["order-7"], f"it was asked about {seen[0].keys}")
    check(
        len(seen[0].body) == (0 if c.lang == "node" else LARGEST_BODY),
        f"the question had a body of {len(seen[0].body)} bytes",
    )


@scenario(own_server=True, standalone=True)
def slow_listener_keeps_its_message_over_restarts(c):
    """What a listener works on comes to nobody else because the server stops, or is killed, and starts again."""
    topic, group, clock = c.topic(queues=1), c.group(), c.topic(kind="delay")
    consumer, producer = c.push(group, topic, hold=True), c.producer(topic, clock)
    sent = c.send(producer, topic)
    _, came = consumer.wait(has_all([sent]), SECONDS)
    check(came, "the message did not come")
    # Only its next receive tells the server that the answer has arrived, and the listener may be called before that.
    wait_until(lambda: c.cluster.control("cluster", "status")["shards"][0]["parkedReceives"], "it asks for no more")
    c.cluster.stop(SECONDS)
    c.cluster.start()
    wait_until(lambda: c.cluster.control("group", "describe", group)["clients"], "the consumer does not come back")
    time.sleep(2)  # a server that is killed at once knows no more than the one before it
    c.cluster.kill()
    c.cluster.start()
    other = c.simple(group, topic)
    later = c.send(
        producer, clock, deliver_at_ms=in_ms(1000 * (SILENCE_SECONDS + 10))
    )  # by then a repeat would have come
    receive_until(c.simple(c.group(), clock), has_all([later]), SECONDS + SILENCE_SECONDS)
    check_nothing_left(other)
    check(ids(consumer.deliveries()) == [sent.message_id], f"it came {len(consumer.deliveries())} times")
    c.agent.call("release", consumer.name)
    consumer.stop()
    check_nothing_left(other)  # its acknowledgement counts
