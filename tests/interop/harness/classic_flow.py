"""Classic clients that send and receive all the time while servers come and go, and when they went on."""

import collections
import threading
import time

from agent import AgentError
from classic_scenarios import PATIENCE
from context import check

SLOW = 0.9  # seconds for one message
IN_A_ROW = 40  # messages, which reach every queue


class Flow:
    """A producer and the members of a group, which go on until the end of the block. Then everything acknowledged must have come."""

    def __init__(self, topic, producer, members, random):
        self.topic, self.producer, self.members, self.random = topic, producer, members, random
        self.sent = {}  # message id -> when its send began, and when it was acknowledged
        self.failed = collections.Counter()
        self.hindered = 0.0  # when the last send ended that failed or was slow
        self._came_before = {}  # to members that were replaced
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._send)

    def _send(self):
        while not self._over.wait(0.02):
            begun = time.monotonic()
            try:
                answer = self.producer.submit(self.topic, self.random.randbytes(200)).result(PATIENCE)
                self.sent[answer["message_id"]] = (begun, time.monotonic())
                if time.monotonic() - begun > SLOW:
                    self.hindered = time.monotonic()
            except AgentError as why:
                self.hindered = time.monotonic()
                self.failed[str(why).split(", cost", maxsplit=1)[0]] += 1

    def came(self):
        """Message id -> when it came first."""
        first = dict(self._came_before)
        for message in (one for member in self.members for one in member.deliveries()):
            first[message.message_id] = min(message.at, first.get(message.message_id, message.at))
        return first

    def hand_over(self, producer, members):
        """These take the place of the present clients, as in a rolling update."""
        leaving, self.producer = (*self.members, self.producer), producer
        for client in leaving:
            client.stop()
        self._came_before, self.members = self.came(), members

    def went_on(self, gone, seconds):
        """Waits until all is well again after `gone`, in every queue. Returns the seconds until sends were quick and no
        longer failed, and until the last message that was held up had come."""
        deadline = gone + seconds

        def wait(condition, what):
            while not condition():
                check(time.monotonic() < deadline, f"after {seconds} s, {what}; failed: {self.failed}")
                time.sleep(0.05)

        wait(
            lambda: sum(begun > max(gone, self.hindered) for begun, _ in list(self.sent.values())) >= IN_A_ROW,
            "sends are hindered",
        )
        sending, first = max(self.hindered - gone, 0), dict(self.sent)
        wait(lambda: first.keys() <= self.came().keys(), "messages have not come")
        late = [at for one, at in self.came().items() if one in first and at - first[one][0] > SLOW]
        return sending, max([gone + sending, *late]) - gone

    def __enter__(self):
        self._thread.start()
        try:
            self.went_on(time.monotonic(), PATIENCE)
        except BaseException:
            self._over.set()
            raise
        return self

    def __exit__(self, kind, *_):
        self._over.set()
        self._thread.join()
        if kind is not None:
            return
        deadline = time.monotonic() + PATIENCE
        while missing := set(self.sent) - set(self.came()):
            check(time.monotonic() < deadline, f"{len(missing)} of {len(self.sent)} acknowledged messages did not come")
            time.sleep(0.1)
        for client in (self.producer, *self.members):
            client.stop()
