"""Answers that are lost on their way: what was asked for has happened, and the client asks again."""
from agent import AgentError
from context import SECONDS, check, check_nothing_left, check_same, has_all, ids, receive_one, receive_until
from held_scenarios import in_ms
from scenario import scenario

# Clients ask again for a lost batch under its old attempt id only when their deadline has passed; that takes a whole long poll.
LOST_BATCH_SECONDS = 60
# Go's client names every attempt anew: while its connection holds, nobody can tell that it missed an answer.
REPEATS_ATTEMPTS = {"java", "node", "python", "cpp"}
NEWS_SECONDS = 5  # for what the relay has to say; the client may hear of it first


@scenario(languages=REPEATS_ATTEMPTS, lossy=True)
def lost_batch_is_pushed_again(c):
    """A push consumer that never heard the answer to its receive gets the same messages at once when it asks again, in order or not; a lost acknowledgement repeats nothing."""
    other_topic, other_group = c.topic(queues=1), c.group()
    other = c.push(other_group, other_topic)
    other_lost = c.lose("ReceiveMessage", other_group, how="silence")
    other_sent = c.send(c.producer(other_topic), other_topic)
    topic, group = c.topic(kind="fifo", queues=1), c.group(ordered=True)
    consumer, producer = c.push(group, topic), c.producer(topic)
    lost = c.lose("ReceiveMessage", group, how="silence")
    first = c.send(producer, topic, message_group="line")
    check(lost.wait(SECONDS) and other_lost.wait(SECONDS), "no answer to a receive was lost")
    lost = c.lose("AckMessage", group)
    second = c.send(producer, topic, message_group="line")
    seen, came = consumer.wait(has_all([first, second]), LOST_BATCH_SECONDS)
    check(came, f"{len(seen)} messages came")
    check(lost.wait(NEWS_SECONDS), "the answer to the acknowledgement was not lost")
    check(ids(seen) == [first.message_id, second.message_id], f"came as {[(m.message_id, m.attempt) for m in seen]}")
    seen, came = other.wait(has_all([other_sent]), LOST_BATCH_SECONDS)
    check(came and [m.attempt for m in seen] == [1], f"without message groups it came as {[(m.message_id, m.attempt) for m in seen]}")


@scenario(lossy=True, gateway=True)
def lost_answer_to_a_consumer_costs_no_order(c):
    """After a lost answer to a receive the same message comes first; after a lost answer to its acknowledgement the next one."""
    topic, group = c.topic(kind="fifo"), c.group(ordered=True)
    consumer, producer = c.simple(group, topic), c.producer(topic)
    first, second = (c.send(producer, topic, message_group="line") for _ in range(2))
    lost = c.lose("ReceiveMessage", group)
    try:
        came = consumer.receive(maximum=1, invisible_ms=2000)
        check(ids(came) in ([], [first.message_id]), f"{len(came)} messages came")  # some clients have asked again by themselves
    except AgentError:
        pass
    check(lost.wait(NEWS_SECONDS), "no answer to the receive was lost")
    again = receive_until(consumer, lambda seen: seen, SECONDS, ack=False, maximum=1)
    check(ids(again) == [first.message_id], "another message came first")
    lost = c.lose("AckMessage", group)
    try:
        consumer.ack(again[0])
    except AgentError:
        pass
    check(lost.wait(NEWS_SECONDS), "the answer to the acknowledgement was not lost")
    check_same(receive_one(consumer, SECONDS), second)
    check_nothing_left(consumer)


@scenario(lossy=True, gateway=True)
def lost_answer_to_a_producer_costs_nothing(c):
    """The client sends again, in order; a topic with a dedup window stores it once. A recall whose answer is lost is repeated."""
    topic, group = c.topic(kind="fifo", dedup_window="1m"), c.group(ordered=True)
    consumer, producer = c.simple(group, topic), c.producer(topic)
    lost = c.lose("SendMessage", topic)
    sent = [c.send(producer, topic, message_group="line") for _ in range(3)]
    check(lost.wait(NEWS_SECONDS), "no answer to a send was lost")
    seen = receive_until(consumer, has_all(sent), SECONDS)
    check(ids(seen) == [one.message_id for one in sent], f"{len(seen)} messages came, in order: {[one.message_id for one in sent] == sorted(set(ids(seen)), key=ids(seen).index)}")
    check_nothing_left(consumer)

    topic, group = c.topic(kind="delay"), c.group()
    consumer, producer = c.simple(group, topic), c.producer(topic)
    taken_back, kept = c.send(producer, topic, deliver_at_ms=in_ms(10000)), c.send(producer, topic, deliver_at_ms=in_ms(11100))
    lost = c.lose("RecallMessage", topic)
    try:
        producer.recall(topic, taken_back.recall_handle)
    except AgentError:
        pass
    check(lost.wait(NEWS_SECONDS), "the answer to the recall was not lost")
    check(producer.recall(topic, taken_back.recall_handle) == taken_back.message_id, "the second recall named another message")
    check_same(receive_one(consumer, SECONDS), kept)
