"""RocketMQ's classic clients consume: alone, together, in order, and in one group with clients of the gRPC protocol."""

import collections
import signal
import time

from agent import AgentError, to_message
from classic_scenarios import CLASSIC_JAVA, PATIENCE, READER, classic_send, sent_by
from context import check, has_all, ids, wait_until
from scenario import CLASSIC, scenario


def listen(c, group, topic, expression="*", **options):
    """A push consumer. These clients give up their start when a busy machine lets them wait three seconds for a route, or lets another call of theirs
    do so, which closes the connection."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return c.push(group, topic, expression, **options)
        except AgentError as error:
            check(
                any(why in str(error) for why in ("RemotingTimeoutException", "RemotingSendRequestException"))
                and time.monotonic() < deadline,
                f"a consumer does not start: {error}",
            )


def send_some(c, producer, topic, count, **options):
    """Clients choose the queues in turn. Only the first send is waited for: the Go client notes the queues of its first
    route before their addresses, and fails the sends that come in between."""
    bodies = [f"{topic} {number} {c.random.random()}".encode() for number in range(count)]
    answers = [producer.submit(topic, bodies[0], **options)]
    answers[0].result(PATIENCE)
    answers += [producer.submit(topic, body, **options) for body in bodies[1:]]
    return [sent_by(answer.result(PATIENCE), body, options) for answer, body in zip(answers, bodies)]


def check_once(consumers, sent):
    """Waits until every message has come, and a moment for those that come again."""
    wanted = set(ids(sent))
    deadline = time.monotonic() + PATIENCE

    def came():
        return collections.Counter(one for consumer in consumers for one in ids(consumer.deliveries()) if one in wanted)

    while set(came()) != wanted:
        check(time.monotonic() < deadline, f"only {len(came())} of {len(wanted)} messages came")
        time.sleep(0.1)
    time.sleep(2)
    again = [one for one, times in came().items() if times > 1]
    check(not again, f"{len(again)} of {len(wanted)} messages came more than once")


@scenario(CLASSIC, standalone=True, direct=True, gate=("standalone", "replicas-direct"))
def classic_consumers_get_every_message(c):
    """A push consumer gets what clients of both protocols have sent, also before it started, with every byte and field."""
    topic, group = c.topic(kind="mixed"), c.group()
    producer, other = c.producer(), c.producer(topic, agent=c.pool.shared(READER))
    sent = [
        classic_send(c, producer, topic, tag="red", keys=["k1", "k2"], properties={"colour": "blau"})[1]
        for _ in range(5)
    ]
    foreign = c.send(other, topic, tag="red", keys=["k3"], properties={"colour": "gelb"})
    unwanted = c.send(other, topic, tag="blue")

    began = time.monotonic()
    push = listen(c, group, topic, "red || green")
    seen, came = push.wait(has_all(sent + [foreign]), PATIENCE)
    check(came, f"{len(seen)} messages came")
    c.note = f"first message {time.monotonic() - began:.1f} s after the start"

    by_id = {message.message_id: message for message in seen}
    check(unwanted.message_id not in by_id, "a message came that the filter does not take")
    check(
        by_id[foreign.message_id].body == foreign.body and by_id[foreign.message_id].tag == "red",
        "a message of the other protocol differs",
    )
    for one in sent:
        check(
            by_id[one.message_id].body == one.body and by_id[one.message_id].keys == one.keys,
            f"message {one.message_id} differs",
        )
    push.stop()


@scenario(CLASSIC, standalone=True, direct=True, gate=("standalone",))
def classic_failures_come_again(c):
    """A message that the listener refuses comes again after ten seconds, to this group only, and says that it is the second attempt."""
    topic = c.topic(kind="mixed")
    push, witness = listen(c, c.group(), topic, fail_attempts=1), listen(c, c.group(), topic)
    _, sent = classic_send(c, c.producer(), topic)

    seen, came = push.wait(lambda seen: len(seen) >= 2, PATIENCE)

    check(came, f"{len(seen)} attempts came")
    check([message.attempt for message in seen] == [1, 2], f"attempts {[message.attempt for message in seen]}")
    check(
        all(message.message_id == sent.message_id and message.body == sent.body for message in seen),
        "another message came",
    )
    check(
        seen[1].wall_ms - seen[0].wall_ms >= 9000, f"it came after {(seen[1].wall_ms - seen[0].wall_ms) / 1000:.1f} s"
    )
    check(ids(witness.deliveries()) == [sent.message_id], "another group saw the second attempt")
    push.stop()
    witness.stop()


@scenario(CLASSIC, standalone=True, direct=True)
def classic_members_share_the_queues(c):
    """Two members get each message once between them, and the one that stays gets all when the other leaves."""
    topic, group, producer = c.topic(kind="mixed", queues=8), c.group(), c.producer()
    first = listen(c, group, topic)
    check_once([first], send_some(c, producer, topic, 20))
    second = listen(c, group, topic)
    time.sleep(3)  # members change queues within two seconds
    sent = send_some(c, producer, topic, 40)
    check_once([first, second], sent)
    check(all(set(ids(one.deliveries())) & set(ids(sent)) for one in (first, second)), "one member got everything")
    first.stop()
    check_once([second], send_some(c, producer, topic, 20))
    second.stop()


@scenario(CLASSIC, standalone=True, direct=True, gate=("standalone",))
def classic_order_is_kept(c):
    """What a producer sends to one queue comes in this order to a listener that wants it."""
    topic, producer = c.topic(kind="mixed"), c.producer()
    push = listen(c, c.group(), topic, ordered=True)
    sent = [classic_send(c, producer, topic, how="queue", queue=number % 2)[1] for number in range(40)]

    seen, came = push.wait(has_all(sent), PATIENCE)

    check(came, f"{len(seen)} messages came")
    for queue in (0, 1):
        wanted = ids(sent)[queue::2]
        got = [one for one in ids(seen) if one in set(wanted)]
        check(got == wanted, f"queue {queue} came in another order")
    push.stop()


@scenario(CLASSIC, standalone=True, direct=True)
def both_kinds_share_a_group(c):
    """A service moves to the other protocol one instance at a time: each message comes once, whoever is there."""
    topic, group, producer = c.topic(kind="mixed", queues=8), c.group(), c.producer()
    classic = listen(c, group, topic)
    check_once([classic], send_some(c, producer, topic, 20))
    modern = listen(c, group, topic, agent=c.pool.shared(READER))
    time.sleep(3)
    sent = send_some(c, producer, topic, 40)
    check_once([classic, modern], sent)
    check(set(ids(classic.deliveries())) & set(ids(sent)), "the classic member got nothing any more")
    check(set(ids(modern.deliveries())) & set(ids(sent)), "the new member got nothing")
    classic.stop()
    check_once([modern], send_some(c, producer, topic, 20))
    classic = listen(c, group, topic)
    time.sleep(3)
    check_once([classic, modern], send_some(c, producer, topic, 40))
    modern.stop()
    check_once([classic], send_some(c, producer, topic, 20))
    classic.stop()


@scenario(CLASSIC, own_server=True, standalone=True, gate=("standalone",))
def classic_consumers_survive_a_kill(c):
    """After kill -9 of the server, a consumer goes on where its group was."""
    topic, group, producer = c.topic(kind="mixed"), c.group(), c.producer()
    push = listen(c, group, topic)
    before = [classic_send(c, producer, topic)[1] for _ in range(10)]
    seen, came = push.wait(has_all(before), PATIENCE)
    check(came, f"before the kill {len(seen)} messages came")
    time.sleep(11)  # clients save their offsets each 5 s, and not before 10 s
    c.cluster.kill()
    c.cluster.start()

    began = time.monotonic()
    after = []
    while not after:
        try:
            after.append(classic_send(c, producer, topic)[1])
        except AgentError:  # the client is still looking for its server
            check(time.monotonic() - began < PATIENCE, "the producer does not find its server again")
    seen, came = push.wait(has_all(after), PATIENCE)

    check(came, "nothing came after the kill")
    c.note = f"first message {time.monotonic() - began:.1f} s after the server was back"
    again = [one for one, times in collections.Counter(ids(seen)).items() if times > 1]
    check(not again, f"{len(again)} messages came again whose offset was saved")
    push.stop()


@scenario(CLASSIC_JAVA, standalone=True)
def classic_broadcast_and_sql_filters_work_over_tls(c):
    """Each member of a broadcast group gets every message that its SQL92 expression takes, and no other."""
    topic, group, producer = c.topic(kind="mixed"), c.name("g"), c.producer(tls=True)
    members = [listen(c, group, topic, "amount > 100", sql=True, broadcast=True, tls=True) for _ in range(2)]

    _, wanted = (
        classic_send(c, producer, topic, how="queue", queue=0, properties={"amount": amount})[1]
        for amount in ("99", "101")
    )

    for member in members:
        seen, _ = member.wait(has_all([wanted]), PATIENCE)
        check(ids(seen) == [wanted.message_id], f"{ids(seen)} came, not {wanted.message_id}")
        member.stop()


@scenario(CLASSIC, standalone=True)
def classic_consumers_go_on_after_an_overflow(c):
    """A consumer that has fallen behind in a topic that drops its oldest messages catches up while the producer sends."""
    topic, group, producer = c.topic(queues=1), c.group(), c.producer()
    c.cluster.control("topic", "update", topic, "--max-messages", 10, "--overflow", "drop-oldest")
    push = listen(c, group, topic)
    check_once([push], send_some(c, producer, topic, 1))
    c.cluster.control("group", "suspend", group)
    send_some(c, producer, topic, 40)
    c.cluster.control("group", "resume", group)

    sent = []
    for _ in range(60):
        sent += send_some(c, producer, topic, 1)
        time.sleep(0.2)

    came = set(ids(push.deliveries())) & set(ids(sent))
    check(len(came) >= 30, f"{len(came)} of 60 came while they were sent")
    push.stop()


@scenario(CLASSIC, standalone=True)
def classic_consumers_follow_a_reset(c):
    """A running consumer gets everything again after a reset to the beginning."""
    topic, group = c.topic(queues=2), c.group()
    push, sent = listen(c, group, topic), send_some(c, c.producer(), topic, 16)
    check_once([push], sent)

    c.cluster.control("group", "reset-offset", group, "--topic", topic, "--to", "earliest")

    began = time.monotonic()
    seen, _ = push.wait(lambda seen: len(seen) >= 32, PATIENCE)
    check(sorted(ids(seen)) == sorted(2 * ids(sent)), f"{len(seen)} deliveries of 16 messages")
    c.note = f"after {time.monotonic() - began:.1f} s"
    push.stop()


@scenario(CLASSIC_JAVA, standalone=True)
def a_lite_pull_consumer_finishes_its_replay(c):
    """It fetches the replay at once, and saves its old offset until the application polls again."""
    topic, group = c.topic(queues=1), c.group()
    consumer, sent = c.simple(group, topic), send_some(c, c.producer(), topic, 30)

    def lag():
        return c.cluster.control("group", "describe", group)["lag"]

    def finish():
        seen = []
        wait_until(lambda: seen.extend(consumer.receive()) or len(seen) >= 30, "not all messages came", PATIENCE)
        check(sorted(ids(seen)) == sorted(ids(sent)), f"{len(seen)} deliveries of 30 messages")
        wait_until(lambda: consumer.receive() or lag() == 0, "the lag stays", PATIENCE)

    finish()
    c.cluster.control("group", "reset-offset", group, "--topic", topic, "--to", "earliest")
    two_saves_later = time.monotonic() + 11
    while time.monotonic() < two_saves_later:
        check(lag() == 30, "the replay counts as done, although the application has got nothing of it")
        time.sleep(1)
    finish()
    consumer.stop()


@scenario(CLASSIC_JAVA, standalone=True)
def a_reset_frees_a_stuck_classic_consumer(c):
    """An ordered listener fails on and on, and its client has stopped pulling. A reset to the end gets it going."""
    topic, group, producer = c.topic(queues=1), c.group(), c.producer()
    for _ in range(11):  # clients fetch a thousand
        classic_send(c, producer, topic, body=b"bad", how="batch", count=100, tag="bad")
    push = listen(c, group, topic, ordered=True, fail_tag="bad")
    check(push.wait(lambda seen: len(seen) >= 5, PATIENCE)[1], "the listener is not called")

    c.cluster.control("group", "reset-offset", group, "--topic", topic, "--to", "latest")

    began = time.monotonic()
    check_once([push], send_some(c, producer, topic, 3))
    c.note = f"after {time.monotonic() - began:.1f} s"
    push.stop()


@scenario(CLASSIC_JAVA, standalone=True)
def receivers_respect_a_classic_lock(c):
    """An ordered classic member stalls in its first message. A gRPC member gets nothing until the queue is unlocked."""
    topic, group, producer = c.topic(kind="fifo", queues=1), c.group(ordered=True), c.producer()
    sent = [classic_send(c, producer, topic, message_group="key", tag="slow")[1] for _ in range(3)]
    agent = c.own_agent()
    classic = listen(c, group, topic, agent=agent, ordered=True, fail_tag="slow")
    check(classic.wait(len, PATIENCE)[1], "the classic member got nothing")
    modern = listen(c, group, topic, agent=c.pool.shared(READER))

    agent.process.send_signal(signal.SIGSTOP)
    early, _ = modern.wait(len, 30)  # the lock is at most 20 s old, and lasts for 60
    agent.process.send_signal(signal.SIGCONT)
    classic.stop()

    check(not early, f"{len(early)} messages of the locked queue went to the other member")
    seen, _ = modern.wait(has_all(sent), 2 * PATIENCE)
    check(ids(seen) == ids(sent), f"{len(seen)} messages came afterwards, or in another order")
    modern.stop()


@scenario(CLASSIC_JAVA, standalone=True)
def classic_pull_consumers_read_where_they_want(c):
    """The lite pull consumer seeks, and the older one names its offset. Both unpack zlib, LZ4 and zstd."""
    topic, agent = c.topic(queues=1), c.own_agent()
    producers = [c.producer(agent=agent, compression=kind) for kind in ("ZLIB", "LZ4", "ZSTD")]
    sent = [classic_send(c, producer, topic, c.random.randbytes(20) * 1000)[1] for producer in 2 * producers]

    for how in ("lite", "older"):
        pulled = agent.call("pull", how, endpoint=c.endpoint(agent), topic=topic, group=c.name("g"), offset=2, count=4)
        bodies = [to_message(fields).body for fields in pulled["messages"]]
        numbers = [next((at for at, one in enumerate(sent) if one.body == body), None) for body in bodies]
        check(numbers == [2, 3, 4, 5], f"the {how} consumer got the bodies of the messages {numbers}")


@scenario({"java-classic"}, standalone=True)
def classic_timers_can_be_recalled(c):
    """Of two messages for the same time, the one that was recalled never comes."""
    topic, producer = c.topic(kind="mixed", queues=1), c.producer()
    consumer = listen(c, c.group(), topic)
    due_ms = int(time.time() * 1000) + 20_000
    (answer, _), (_, kept) = (classic_send(c, producer, topic, deliver_at_ms=due_ms + later) for later in (0, 500))

    check(producer.recall(topic, answer["recall_handle"]) == answer["message_id"], "another message was recalled")

    seen, _ = consumer.wait(has_all([kept]), PATIENCE)
    check(ids(seen) == [kept.message_id] and seen[0].wall_ms >= due_ms, f"{ids(seen)} came")
    consumer.stop()


@scenario(CLASSIC, standalone=True, direct=True)
def classic_members_lose_nothing_in_a_rolling_update_of_their_filter(c):
    """Messages that only the new filter takes wait in the old member's queues, and come when that member has gone."""
    topic, group = c.topic(kind="mixed"), c.group()
    producer = c.producer()
    old, new = listen(c, group, topic, "created"), listen(c, group, topic, "created || paid")
    deadline = time.monotonic() + PATIENCE
    while not (old.deliveries() and new.deliveries()):
        check(time.monotonic() < deadline, "the members do not share the queues")
        send_some(c, producer, topic, 8, tag="created")
        time.sleep(0.5)

    paid = set(ids(send_some(c, producer, topic, 20, tag="paid")))
    later = set(ids(send_some(c, producer, topic, 20, tag="created")))  # these would take the old offsets past them
    while not later & set(ids(new.deliveries())):
        check(time.monotonic() < deadline, "the new member gets nothing from its own queues")
        time.sleep(0.1)
    old.stop()

    deadline = time.monotonic() + PATIENCE
    while missing := (paid | later) - set(ids(old.deliveries() + new.deliveries())):
        check(time.monotonic() < deadline, f"{len(missing)} messages never came")
        time.sleep(0.1)
