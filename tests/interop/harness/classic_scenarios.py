"""RocketMQ's classic clients, which speak the older remoting protocol, on the same port as the others."""

import time

from agent import AgentError
from context import Sent, check, check_same, has_all, receive_until
from scenario import CLASSIC, scenario

CLASSIC_JAVA = CLASSIC - {"go-classic"}

# What reads here what classic clients have sent: another protocol, another language.
READER = "python"
PATIENCE = 60
ROUTE_SECONDS = 3


def reader(c, topic, group=None):
    return c.simple(group or c.group(), topic, agent=c.pool.shared(READER))


def sent_by(answer, body, options):
    return Sent(
        answer["message_id"],
        body,
        options.get("tag"),
        sorted(options.get("keys", [])),
        options.get("properties", {}),
        None,
        None,
    )


def classic_send(c, producer, topic, body=None, **options):
    """The answer of the agent, which tells more than the official clients of today do, and what is to arrive."""
    body = body if body is not None else c.random.randbytes(c.random.randint(1, 2000))
    begun = time.monotonic()
    try:
        answer = producer.submit(topic, body, **options).result(PATIENCE)
    except AgentError as error:
        # Its own call for the route has a limit of seconds, which a busy machine may need. An answer comes sooner.
        if "No route info" not in str(error) or time.monotonic() < begun + ROUTE_SECONDS:
            raise
        answer = producer.submit(topic, body, **options).result(PATIENCE)
    return answer, sent_by(answer, body, options) if "message_id" in answer else None


@scenario(CLASSIC, standalone=True, direct=True, gate=("standalone",))
def classic_messages_reach_everybody(c):
    """What a classic producer sends in any way reaches a gRPC consumer with every byte and field."""
    topic = c.topic(kind="mixed")
    producer, consumer = c.producer(), reader(c, topic)
    sent = [
        classic_send(c, producer, topic, how=how, tag="red", keys=["k1", "k2"], properties={"colour": "blau"})[1]
        for how in ("sync", "async")
    ]
    # Clients compress bodies from 4 KiB on.
    sent.append(classic_send(c, producer, topic, body=b"compressible " * 20_000)[1])
    classic_send(c, producer, topic, body=b"one way", how="one_way")

    seen = receive_until(
        consumer, lambda seen: has_all(sent)(seen) and any(m.body == b"one way" for m in seen), PATIENCE
    )

    for expected in sent:
        check_same(next(m for m in seen if m.message_id == expected.message_id), expected)
    check(len(seen) == len(sent) + 1, f"{len(seen)} messages came, {len(sent) + 1} were sent")


@scenario(CLASSIC, standalone=True, direct=True, gate=("standalone",))
def classic_batches_arrive_whole(c):
    """Each message of a batch arrives once."""
    topic = c.topic(kind="mixed")
    producer, consumer = c.producer(), reader(c, topic)

    classic_send(c, producer, topic, body=b"one of many", how="batch", count=20)

    seen = receive_until(consumer, lambda seen: len(seen) >= 20, PATIENCE)
    check(
        {m.body for m in seen} == {b"one of many"} and len({m.message_id for m in seen}) == 20,
        f"{len(seen)} messages with {len({m.message_id for m in seen})} ids",
    )


@scenario(CLASSIC, standalone=True, direct=True, gate=("standalone",))
def classic_delays_are_kept(c):
    """A message with delay level 2 comes after its five seconds, not before."""
    topic = c.topic(kind="mixed")
    producer, consumer = c.producer(), reader(c, topic)

    began = time.time()
    _, sent = classic_send(c, producer, topic, delay_level=2)
    message = receive_until(consumer, has_all([sent]), PATIENCE)[0]

    check_same(message, sent)
    check(message.wall_ms / 1000 - began >= 5, f"it came after {message.wall_ms / 1000 - began:.2f} s")


@scenario(CLASSIC, standalone=True, direct=True)
def classic_topics_are_created_by_their_first_message(c):
    """Nobody has made the topic, and the message group is that of the sharding key."""
    topic = c.name("unmade")
    producer = c.producer()

    _, sent = classic_send(c, producer, topic, message_group="customer-7")

    message = receive_until(reader(c, topic), has_all([sent]), PATIENCE)[0]
    check_same(message, sent)
    check(message.group == "customer-7", f"its message group is {message.group!r}")


@scenario(CLASSIC, standalone=True, direct=True, gate=("standalone",))
def classic_consumers_get_what_others_send(c):
    """A classic push consumer gets the messages of a gRPC producer, and those that failed once more."""
    topic, group = c.topic(kind="mixed"), c.name("g")
    producer = c.producer(topic, agent=c.pool.shared(READER))
    sent = [c.send(producer, topic, tag="red", keys=["k1", "k2"], properties={"colour": "blau"}) for _ in range(3)]

    consumer = c.push(group, topic, fail_attempts=1)
    seen, complete = consumer.wait(
        lambda seen: {m.message_id for m in seen if not m.fails} == {s.message_id for s in sent}, 2 * PATIENCE
    )

    check(complete, f"these came: {[(m.message_id, m.attempt) for m in seen]}")
    for expected in sent:
        first, second = sorted((m for m in seen if m.message_id == expected.message_id), key=lambda m: m.attempt)[:2]
        for message in (first, second):
            check(
                message.body == expected.body
                and message.tag == "red"
                and message.keys == ["k1", "k2"]
                and message.properties.get("colour") == "blau",
                f"{message} is not what was sent",
            )
        check(first.topic == second.topic == topic, f"its topic was {first.topic}, then {second.topic}")
        check((first.attempt, second.attempt) == (1, 2), f"attempts {first.attempt} and {second.attempt}")
    consumer.stop()


@scenario(CLASSIC_JAVA, standalone=True, direct=True, gate=("standalone",))
def classic_transactions_end_as_their_producer_says(c):
    """Committed half messages arrive, rolled back ones do not, and a producer that did not know is asked again."""
    topic = c.topic(kind="mixed")
    producer, consumer = c.producer(checker=["commit"]), reader(c, topic)
    classic_send(c, producer, topic, half="rollback")
    _, committed = classic_send(c, producer, topic, half="commit")
    _, unknown = classic_send(c, producer, topic, half="unknown")

    seen = receive_until(consumer, has_all([committed, unknown]), 2 * PATIENCE)

    for expected in (committed, unknown):
        check_same(next(m for m in seen if m.message_id == expected.message_id), expected)
    check(len(seen) == 2, f"{len(seen)} messages came instead of two")
    asked = [m.properties["UNIQ_KEY"] for m in producer.deliveries()]
    check(asked == [unknown.message_id], f"the producer was asked about {asked}")
    if c.lang in CLASSIC_JAVA:
        listened, _ = c.push(c.name("classic"), topic).wait(has_all([committed, unknown]), 2 * PATIENCE)
        named = {m.transaction_id for m in listened}
        check(named == {committed.message_id, unknown.message_id}, f"a classic consumer sees the transactions {named}")


@scenario(CLASSIC, standalone=True, direct=True)
def classic_order_is_that_of_the_chosen_queue(c):
    """An ordered classic consumer gets the messages of one queue as they were sent there."""
    topic = c.topic(kind="mixed")
    producer = c.producer()
    for number in range(20):
        answer, _ = classic_send(c, producer, topic, body=b"%d" % number, how="queue", queue=2)
        check(answer["queue"] == 2, f"message {number} went to queue {answer['queue']}")

    consumer = c.push(c.name("g"), topic, ordered=True)
    seen, complete = consumer.wait(lambda seen: len(seen) >= 20, 2 * PATIENCE)

    check(
        complete and [m.body for m in seen] == [b"%d" % number for number in range(20)],
        f"these came: {[m.body for m in seen]}",
    )
    consumer.stop()
