"""Transactional messages: they come when they are committed, and whoever forgot to say so is asked."""
import time

from agent import AgentError
from context import SECONDS, check, check_nothing_left, check_same, has_all, receive_one, receive_until
from scenario import scenario
from server import MAX_CHECKS

# Their clients open a new telemetry stream only minutes after the server has restarted, so they cannot be asked before.
SLOW_STREAM = {"go", "python"}


def wait_checked(producer, sent, times=1):
    """Until the producer's checker was asked about the message so often."""
    seen, came = producer.wait(lambda seen: sum(m.message_id == sent.message_id for m in seen) >= times, SECONDS)
    check(came, f"asked {len(seen)} times")
    for message in seen:
        if message.message_id == sent.message_id:
            check_same(message, sent)


def wait_for_all_checks(c):
    """As long as it takes until a half message that nobody knows is parked."""
    other = c.topic(kind="transaction")
    c.send(c.producer(other, checker=["unknown"]), other, half=True)
    deadline = time.monotonic() + SECONDS
    while not c.cluster.control("transaction", "list", "--topic", other, "--parked"):
        check(time.monotonic() < deadline, "it is not parked")
        time.sleep(0.2)


@scenario()
def forgotten_transaction_is_parked_for_a_decision(c):
    """A producer that never knows is asked so often and not more; then fulmarctl transaction lists, resumes, commits and rolls back."""
    topic, group = c.topic(kind="transaction"), c.group()
    producer, consumer = c.producer(topic, checker=["unknown"]), c.simple(group, topic)
    sent = [c.send(producer, topic, half=True) for _ in range(3)]
    for one in sent:
        wait_checked(producer, one, MAX_CHECKS)

    def parked():
        return {row["messageId"]: row["id"] for row in c.cluster.control("transaction", "list", "--topic", topic, "--parked")}

    deadline = time.monotonic() + SECONDS
    while len(parked()) < len(sent):
        check(time.monotonic() < deadline, f"only {parked()} are parked")
        time.sleep(0.5)
    names = parked()
    check(set(names) == {one.message_id for one in sent}, f"others are parked: {names}")
    check(len(producer.deliveries()) == MAX_CHECKS * len(sent), f"asked {len(producer.deliveries())} times")
    check_nothing_left(consumer)
    c.cluster.control("transaction", "rollback", names[sent[0].message_id])
    c.cluster.control("transaction", "resume", names[sent[1].message_id])
    wait_checked(producer, sent[1], MAX_CHECKS + 1)
    c.cluster.control("transaction", "commit", names[sent[2].message_id])
    check_same(receive_one(consumer, SECONDS), sent[2])


@scenario(gateway=True, gate=("standalone",))
def producer_is_asked_until_it_knows(c):
    """An orphan is checked back; "unknown" is asked again, commit delivers, rollback does not."""
    topic, group = c.topic(kind="transaction"), c.group()
    committer = c.producer(topic, checker=["unknown", "commit"])
    consumer = c.simple(group, topic)
    sent = c.send(committer, topic, tag="t", keys=["k"], properties={"p": "v"}, half=True)
    wait_checked(committer, sent, 2)
    check_same(receive_one(consumer, SECONDS), sent)
    committer.stop()
    undoer = c.producer(topic, checker=["rollback"])
    undone = c.send(undoer, topic, half=True)
    wait_checked(undoer, undone)
    deadline = time.monotonic() + SECONDS
    while c.cluster.control("transaction", "list", "--topic", topic):
        check(time.monotonic() < deadline, "the roll back did not arrive")
        time.sleep(0.2)
    check_nothing_left(consumer)


@scenario()
def another_producer_answers_for_a_killed_one(c):
    """The producer is killed between its send and its end: another one of the same topic is asked, and its answer counts."""
    topic, group = c.topic(kind="transaction"), c.group()
    victim = c.own_agent()
    sent = c.send(c.producer(topic, agent=victim, checker=["unknown"]), topic, half=True)
    victim.kill()
    killed = time.monotonic()
    survivor, consumer = c.producer(topic, checker=["commit"]), c.simple(group, topic)
    wait_checked(survivor, sent)
    check_same(receive_one(consumer, SECONDS), sent)
    c.note = f"delivered {time.monotonic() - killed:.1f} s after the kill"


@scenario()
def programs_answer_for_their_own_transactions_only(c):
    """Two programs send to one topic, and each says "roll back" of what the other sent: what is committed comes, also when its sender was restarted."""
    topic, group = c.topic(kind="transaction"), c.group()
    stranger, victim = c.producer(topic, agent=c.own_agent(), checker=["rollback"]), c.own_agent()
    undone = [c.send(stranger, topic, half=True) for _ in range(2)]
    shop, consumer = c.producer(topic, checker=["commit"]), c.simple(group, topic)
    sent = [c.send(shop, topic, half=True) for _ in range(10)]
    seen = receive_until(consumer, has_all(sent), SECONDS)
    orphan = c.send(c.producer(topic, agent=victim, checker=["unknown"]), topic, half=True)
    shop.stop()
    victim.kill()
    wait_checked(stranger, orphan)
    wait_for_all_checks(c)
    c.producer(topic, agent=c.own_agent(), checker=["commit"])
    seen += receive_until(consumer, has_all([orphan]), SECONDS)
    check(not {m.message_id for m in seen} & {one.message_id for one in undone}, "a message was rolled back and delivered")


@scenario(own_server=True)
def transaction_outlives_the_server(c):
    """kill -9 of the server between send and end: both ends still count, and what was forgotten is checked by the next life."""
    topic, other = c.topic(kind="transaction"), c.topic(kind="transaction")
    producer = c.producer(topic, checker=["unknown"])
    committed, undone = c.send(producer, topic, half=True), c.send(producer, topic, half=True)
    # In a topic of its own: its producer would also answer for the others, should they be asked about first.
    forgetful = c.producer(other, checker=["commit"])
    forgotten = None if c.lang in SLOW_STREAM else c.send(forgetful, other, half=True)
    c.cluster.kill()
    c.cluster.start()
    deadline = time.monotonic() + SECONDS
    for one, commit in ((committed, True), (undone, False)):
        while True:
            try:
                producer.end(one, commit)
                break
            except AgentError:
                check(time.monotonic() < deadline, "no end is accepted")
                time.sleep(0.2)
    seen = receive_until(c.simple(c.group(), topic), has_all([committed]), SECONDS)
    check(undone.message_id not in {m.message_id for m in seen}, "a message was rolled back and delivered")
    if forgotten:
        check_same(receive_one(c.simple(c.group(), other), SECONDS), forgotten)


@scenario({"java", "node", "cpp"}, own_server=True)  # Go wants topics at its start, Python is in SLOW_STREAM
def producer_that_names_no_topic_is_asked(c):
    """It is known by the half message that it sent, also to a server that was killed since."""
    topic, group = c.topic(kind="transaction"), c.group()
    producer = c.producer(checker=["unknown", "commit"])
    sent = c.send(producer, topic, half=True)
    wait_checked(producer, sent)
    c.cluster.kill()
    c.cluster.start()
    check_same(receive_one(c.simple(group, topic), SECONDS), sent)


@scenario(gate=("standalone",))
def transaction_commits_or_rolls_back(c):
    """A half message comes after its commit, as it was sent; a rolled back one never."""
    topic, group = c.topic(kind="transaction"), c.group()
    producer, consumer = c.producer(topic, checker=["unknown"]), c.simple(group, topic)
    committed = c.send(producer, topic, tag="t", keys=["k1", "k2"], properties={"p": "v"}, half=True)
    undone = c.send(producer, topic, half=True)
    check_nothing_left(consumer)
    producer.end(undone, commit=False)
    producer.end(committed, commit=True)
    check_same(receive_one(consumer, SECONDS), committed)
    check_nothing_left(consumer)
