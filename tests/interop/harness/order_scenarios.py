"""Message groups in order: nothing passes an open message, whoever sends, receives, fails or is killed."""
import itertools
import pathlib
import sys
import threading
import time

from agent import AgentError
from context import SECONDS, check, check_nothing_left, has_all, ids, in_parallel, receive_one, receive_until
from scenario import scenario

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "torture"))
from order import OrderCheck, Sent, Taken  # noqa: E402

LINES = [f"line-{number}" for number in range(4)]  # message groups
TAGS = ["a", "b", "c"]                      # where members of a consumer group differ, each has several that take it
FILTERS = ["a || b", "b || c", "c || a"]
OPEN_MS = 300000                            # longer than any of these takes
PRINTS_AT_ONCE = ("go", "python")  # what these have told is told, also when they are killed at that moment


class History:
    """What the clients of one topic saw, as tests/torture/order.py judges it."""

    _answers = itertools.count()

    def __init__(self, topic):
        self.topic, self.sent, self.taken, self.pushes = topic, [], [], []

    def send(self, producer, line, key, give_up, **options):
        """Until the producer is told that it is stored, so maybe more than once."""
        one = Sent(line, key, begun=time.time() * 1000)
        self.sent.append(one)
        while one.stored is None:
            try:
                producer.send(self.topic, key.encode(), message_group=line, **options)
                one.stored = time.time() * 1000
            except AgentError as error:
                check(time.monotonic() < give_up, f"{key} cannot be sent: {error}")
                time.sleep(0.1)

    def receive(self, consumer, group, work_seconds=0.0, **options):
        messages, answer = consumer.receive(**options), next(self._answers)
        taken = [Taken(group, m.group, m.body.decode(), messages[0].wall_ms, answer, place) for place, m in enumerate(messages)]
        self.taken += taken
        for one, message in zip(taken, messages):
            time.sleep(work_seconds)
            one.ended = time.time() * 1000
            consumer.ack(message)

    def consume(self, consumer, group, stop, **options):
        while not stop.is_set():
            try:
                self.receive(consumer, group, **options)
            except AgentError:  # the server is away, or was killed before it could keep that the message was out
                stop.wait(0.1)

    def judge(self, groups):
        """`pushes`: push consumers with their group and whether their listeners never return."""
        pushed = [Taken(group, m.group, m.body.decode(), m.wall_ms, next(self._answers), ended=None if holds or m.fails else m.wall_ms)
                  for push, group, holds in self.pushes for m in push.deliveries()]
        return OrderCheck(list(self.sent), list(self.taken) + pushed, groups)


def check_order(judged):
    first = next(iter(judged.violations.items()), None)
    check(not first, f"{ {kind: len(all_of) for kind, all_of in judged.violations.items()} }, first {first and first[1][0]}")


def trade(c, history, clients, groups, trouble, numbers, give_up, differ=False):
    """All languages write to all message groups, each as long as `numbers` lasts, and receive from them, while there is trouble; ends when every consumer
    group has finished everything. `clients`: their producers. `differ`: push consumers of the first group take different tags."""
    shared, other = groups
    stop = threading.Event()
    filters = dict(zip(clients, itertools.cycle(FILTERS))) if differ and len(clients) > 1 else {}
    pushes = [(c.push(group, history.topic, filters.get(lang, "*") if group is shared else "*", agent=producer.agent), group, False)
              for lang, producer in clients.items() for group in ([shared, other] if lang == c.languages[0] else [shared])]
    history.pushes += pushes
    simples = [(c.simple(group, history.topic, agent=producer.agent, await_ms=1000), group) for producer, group in zip(clients.values(), (other, shared))]
    consumers = [threading.Thread(target=history.consume, args=[simple, group, stop], kwargs={"maximum": 3, "invisible_ms": 5000}) for simple, group in simples]

    def write(lang):
        for number in numbers():
            for line in LINES:
                history.send(clients[lang], line, f"{line} {lang} {number}", give_up, tag=TAGS[number % len(TAGS)])
                time.sleep(0.02)

    try:
        for consumer in consumers:
            consumer.start()
        in_parallel([trouble, *(lambda lang=lang: write(lang) for lang in c.languages)])
        while "lost" in (judged := history.judge({shared, other})).violations:  # so far: what was out at somebody who was killed comes after half a minute
            check(time.monotonic() < give_up, judged.violations["lost"][0])
            time.sleep(0.5)
    finally:
        stop.set()
        for consumer in consumers:
            consumer.join()
    check_order(judged)
    in_parallel([client.stop for client in [*clients.values(), *(push for push, _, _ in pushes), *(simple for simple, _ in simples)]])
    return judged


@scenario(own_server=True, together=True, gateway=True)
def message_groups_keep_one_order(c):
    """All languages send to and receive from the same message groups while a consumer and the server are killed: one order, nothing passes an open message."""
    topic, shared, other = c.topic(kind="fifo"), c.group(ordered=True), c.group(ordered=True)
    history = History(topic)
    victim = c.own_agent(next((lang for lang in PRINTS_AT_ONCE if lang in c.languages), c.languages[0]))
    held = c.push(shared, topic, agent=victim, hold=True)
    history.pushes.append((held, shared, True))
    producers = {lang: c.producer(topic, agent=c.own_agent(lang)) for lang in c.languages}
    give_up = time.monotonic() + 150
    history.send(producers[c.languages[0]], LINES[0], "first", give_up)
    _, came = held.wait(lambda seen: seen, SECONDS)
    check(came, "nothing came to the consumer that is to be killed")

    def kill():
        time.sleep(c.random.uniform(0.2, 1))
        victim.kill()
        time.sleep(c.random.uniform(0.2, 2))
        c.cluster.kill()
        c.cluster.start()

    judged = trade(c, history, producers, (shared, other), kill, lambda: range(40 if c.long else 12), give_up)
    c.note = f"{len(history.sent)} messages, {judged.repeats} repeats"


@scenario(languages={"python"})
def the_judge_of_order_finds_a_group_without_order(c):
    """The same history from a group that was made without order is found guilty."""
    topic, group = c.topic(kind="fifo"), c.group()
    history, stop = History(topic), threading.Event()
    producer = c.producer(topic)
    for number in range(20):
        history.send(producer, LINES[0], f"{number}", time.monotonic() + SECONDS)
    consumers = [threading.Thread(target=history.consume, args=[c.simple(group, topic), group, stop], kwargs={"maximum": 1, "work_seconds": 0.1}) for _ in range(2)]
    for consumer in consumers:
        consumer.start()
    deadline = time.monotonic() + SECONDS
    while "lost" in history.judge({group}).violations and time.monotonic() < deadline:
        time.sleep(0.2)
    stop.set()
    for consumer in consumers:
        consumer.join()
    violations = history.judge({group}).violations
    check(set(violations) == {"overtaken"}, f"found {dict(violations)}")


@scenario()
def open_message_holds_up_its_message_group_only(c):
    """While the first message of a message group is open the second does not come; other groups flow, and acknowledgements may come in any order."""
    topic, group = c.topic(kind="fifo"), c.group(ordered=True)
    producer, consumer = c.producer(topic), c.simple(group, topic)
    first, second = (c.send(producer, topic, message_group="open") for _ in range(2))
    held = receive_until(consumer, lambda seen: seen, SECONDS, ack=False, maximum=1, invisible_ms=OPEN_MS)
    check(ids(held) == [first.message_id] and held[0].group == "open", f"{ids(held)} came first, of {held[0].group}")
    others = [c.send(producer, topic, message_group=f"other-{n % 3}") for n in range(9)]
    seen = receive_until(consumer, has_all(others), SECONDS, ack=False, invisible_ms=OPEN_MS)
    check(len(seen) == len(others), f"{len(seen)} messages came, with {second.message_id}: {second.message_id in ids(seen)}")
    for message in reversed(seen):
        consumer.ack(message)
    check_nothing_left(consumer)
    consumer.ack(held[0])
    check(receive_one(consumer, SECONDS).message_id == second.message_id, "another message came")


@scenario(gateway=True, gate=("standalone",))
def failed_message_leaves_its_message_group_in_order(c):
    """A listener fails for one message of a message group until that is a dead letter; only then the next one comes."""
    topic, group = c.topic(kind="fifo"), c.group(ordered=True, max_attempts=2, retry_delays="1s")
    consumer = c.push(group, topic, fail_tag="poison")
    producer = c.producer(topic)
    sent = [c.send(producer, topic, message_group="line", tag=tag) for tag in ("good", "poison", "good")]
    seen, came = consumer.wait(has_all(sent), SECONDS)
    check(came, f"only {[(m.tag, m.attempt) for m in seen]} came")
    check(ids(seen) == [sent[i].message_id for i in (0, 1, 1, 2)], f"came as {[(m.tag, m.attempt) for m in seen]}")
    dead = receive_one(c.simple_when_routable(c.group(), f"%DLQ%{group}"), SECONDS)
    check(dead.body == sent[1].body, "another message is the dead letter")
