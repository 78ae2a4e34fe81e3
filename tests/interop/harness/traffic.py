"""A producer, a simple and a push consumer that go on all the time while servers come and go, and what may be said of them."""
import collections
import dataclasses
import itertools
import threading
import time

from agent import AgentError, Producer, PushConsumer, SimpleConsumer
from context import SECONDS, Failure, check

TLS_BY_DEFAULT = {"java", "go"}


@dataclasses.dataclass
class WentOn:
    send: float
    receive: float
    push: float

    def __str__(self):
        return f"send {self.send:.1f} s, receive {self.receive:.1f} s, push {self.push:.1f} s"


@dataclasses.dataclass
class Call:
    """A send, with all that its client repeated."""
    begun: float
    ended: float
    error: str


class Traffic:
    """Runs while its block does; at the end everything that was acknowledged must have come to both consumers."""

    def __init__(self, c, endpoint=None, agent=None, **options):
        """`endpoint`: what the clients know, instead of one registry. `options`: of all three clients."""
        self.c = c
        agent = agent or c.own_agent(tls=c.long and c.lang in TLS_BY_DEFAULT)
        endpoint = endpoint or c.endpoint(agent)
        self.topic, self.ordered, simple_group, push_group = c.topic(), c.topic(kind="fifo"), c.group(), c.group()
        self.simple = SimpleConsumer(agent, endpoint, simple_group, {self.topic: "*"}, await_ms=1000, **options)
        self.push = PushConsumer(agent, endpoint, push_group, {self.topic: "*"}, **options)
        self.producer = Producer(agent, endpoint, self.topic, self.ordered, **options)
        # Two threads add to these, so others read copies. Use x.copy().items(): in list(x.items()) the garbage collector can let a thread in.
        self.calls = []
        self.begun = {}  # body -> time at which its send began
        self.sent = {}  # body -> time at which that was acknowledged
        self.failed = []  # what the producer said when it had given up
        self.received = collections.defaultdict(list)  # body -> when the simple consumer had it, and which attempt it was
        self.acked = {}  # body -> time at which its ack was answered
        self.ack_failed = set()  # bodies; the ack may have counted at a leader that went, and then they do not come again
        self.breaks = []  # times at which a server was taken away
        self._no_more, self._stop = threading.Event(), threading.Event()  # sends, receives
        self._threads = [threading.Thread(target=self._send), threading.Thread(target=self._receive)]

    def _call(self, topic, body, **options):
        begun, error = time.monotonic(), ""
        try:
            self.producer.send(topic, body, **options)
        except AgentError as why:  # not acknowledged: it may be stored or not
            error = str(why)
            self.failed.append(error)
        self.calls.append(Call(begun, time.monotonic(), error))
        return not error

    def _send(self):
        while not self._no_more.wait(0.02):
            body = f"{self.topic} {len(self.begun) + 1} ".encode() + self.c.random.randbytes(200)
            self.begun[body] = time.monotonic()
            if self._call(self.topic, body):
                self.sent[body] = time.monotonic()
            # Clients choose the queue of a message group by its name, and have no other one to repeat a send at. Nobody consumes these.
            if len(self.begun) % 4 == 0:
                self._call(self.ordered, body, message_group=f"group {len(self.begun) % 64}")

    def _receive(self):
        while not self._stop.is_set():
            try:
                for message in self.simple.receive(maximum=16, invisible_ms=3000):
                    self.received[message.body].append((time.monotonic(), message.attempt))
                    self._ack(message)
            except AgentError:
                self._stop.wait(0.1)

    def _ack(self, message):
        try:
            self.simple.ack(message)
        except AgentError:
            self.ack_failed.add(message.body)
            raise
        self.acked[message.body] = time.monotonic()

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        try:
            self.until(lambda: len(self.sent) >= 60 and len(self.acked) >= 40 and len(self.pushed()) >= 40, time.monotonic() + 60, "traffic before anything breaks")
        except BaseException:
            self._end()
            raise
        return self

    def __exit__(self, kind, *_):
        self._no_more.set()
        self._threads[0].join()
        try:
            if kind is None:
                self._check_all()
        finally:
            self._end()

    def _end(self):
        self._no_more.set()
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _check_all(self):
        def missing():
            return len(self.sent.keys() - set(list(self.received)))
        while before := missing():  # it acknowledges one message after the other, so on a busy machine it can be far behind
            self.until(lambda: missing() < before, time.monotonic() + SECONDS, f"the simple consumer gets the last {before} acknowledged messages")
        self.push.wait(lambda seen: self.sent.keys() <= {m.body for m in seen}, SECONDS)
        lost = self.sent.keys() - self.pushed()
        check(not lost, f"{len(lost)} of {len(self.sent)} acknowledged messages never reached the push consumer")
        invented = (self.received.keys() | self.pushed()) - self.begun.keys()
        check(not invented, f"{len(invented)} messages were delivered that nobody sent")

    def wait(self, seconds):
        self._stop.wait(seconds)

    def until(self, condition, deadline, what):
        """Returns when the condition held."""
        while not condition():
            check(time.monotonic() < deadline, f"not in time: {what}")
            self.c.cluster.check_alive()
            time.sleep(0.02)
        return time.monotonic()

    def until_some(self, ask, seconds, what):
        """The first answer that is one."""
        answers = []
        self.until(lambda: answers.append(ask()) or answers[-1], time.monotonic() + seconds, what)
        return answers[-1]

    def pushed(self):
        return {m.body for m in self.push.deliveries()}

    def await_consumer(self):
        """Until the simple consumer has done everything that was sent by now. So a message that a lost answer made its producer store twice has come twice."""
        known = set(self.sent)
        self.until(lambda: known <= {*list(self.acked), *list(self.ack_failed)}, time.monotonic() + SECONDS, "the simple consumer keeps up")

    def sent_since(self, moment):
        """What was acknowledged, of the sends that began later."""
        return {body for body, at in self.sent.copy().items() if self.begun[body] > moment}

    def went_on(self, since, seconds, what):
        """Waits until all three did so with a message sent after `since`, and says after how many seconds."""
        sends = self.until(lambda: self.sent_since(since), since + seconds, f"a send after {what}")
        receives = self.until(lambda: set(list(self.received)) & self.sent_since(since), since + seconds, f"the simple consumer has a message sent after {what}")
        pushes = self.until(lambda: self.pushed() & self.sent_since(since), since + seconds, f"the push consumer has a message sent after {what}")
        return WentOn(sends - since, receives - since, pushes - since)

    def longest_send(self, since, calls=40):
        """Of those that began since then and `calls` more; none may fail. It is not enough that one gets through: others may use an address that is gone."""
        count = len(self.calls) + calls
        self.until(lambda: len(self.calls) >= count, time.monotonic() + 2 * SECONDS, f"{calls} more sends have ended")
        ended = [call for call in list(self.calls) if call.ended > since]
        failed = [call for call in ended if call.error]
        if failed:
            raise Failure(f"{len(failed)} of {len(ended)} sends failed, the last one after {failed[-1].ended - since:.1f} s, first: {failed[0].error}")
        return max(call.ended - max(call.begun, since) for call in ended)

    def longest_pauses(self, since):
        """Since then: the longest send, and the longest times without a message for each consumer."""
        def longest(times):
            times = sorted([since, time.monotonic(), *(at for at in times if at > since)])
            return max(later - earlier for earlier, later in itertools.pairwise(times))
        return WentOn(max(call.ended - call.begun for call in list(self.calls) if call.ended > since),
                      longest(seen[0][0] for seen in list(self.received.values()) if seen), longest(message.at for message in self.push.deliveries()))

    def broken_off(self):
        """A server goes now. What was acknowledged more than a second before may not come again, except for the sake of an earlier one that went."""
        now = time.monotonic()
        self.breaks.append(now)
        return {body for body, at in self.acked.copy().items() if at < now - 1 and not any(abs(at - other) < 1 for other in self.breaks)}

    def check_settled(self, settled, since):
        again = [body for body in settled if any(at > since for at, _ in self.received[body])]
        story = again and {"sent": self.begun[again[0]] - since, "stored": self.sent.get(again[0], since) - since, "acknowledged": self.acked[again[0]] - since,
                           "received": [(at - since, attempt) for at, attempt in self.received[again[0]]], "breaks": [at - since for at in self.breaks]}
        check(not again, f"{len(again)} of {len(settled)} messages acknowledged more than 1 s before the break came again, first: {story}")
