"""The messages of one team: a trickle all the time, and bursts when a step asks for them."""

import concurrent.futures
import threading

from agent import AgentError, Producer

from .judge import Sent

TAGS = ("a", "b", "c")
MESSAGE_GROUPS = 6
TRICKLE_SECONDS = 1.5
PADDING = b" " + bytes(range(256)) * 8  # fills the log's files, and stays below the size that clients compress


def number_of(message):
    return int(message.body.partition(b" ")[0])


class Traffic:
    """Sends one message at a time, so that the numbers are in the order in which the server has stored them."""

    def __init__(self, site, language, topics, is_ordered, random):
        self.site, self.language, self.topics, self.is_ordered, self.random = site, language, topics, is_ordered, random
        self.sent = []  # what the server has acknowledged
        self.next_number = 0
        self._sending, self._stopped = threading.Lock(), threading.Event()
        self._producer = self._trickle = None

    def start_producer(self):
        return self.site.start(Producer, self.language, *self.topics)

    def start(self):
        self._producer = self.start_producer()
        self._stopped.clear()
        self._trickle = threading.Thread(target=self._keep_sending, daemon=True)
        self._trickle.start()

    def stop(self):
        if self._trickle:
            self._stopped.set()
            self._trickle.join()
            self._trickle = None
            self.site.stop(self._producer)

    def burst(self, count, topic=None, tag=None):
        """Ends at the first send that fails, because each can take seconds while a server is away."""
        for _ in range(count):
            if not self._send(topic, tag):
                return

    def _keep_sending(self):
        while not self._stopped.wait(TRICKLE_SECONDS):
            self._send()

    def paused(self):
        """A context in which nothing is sent."""
        return self._sending

    def take_number(self):
        """For a message that somebody else sends."""
        with self._sending:
            self.next_number += 1
            return self.next_number - 1

    def message_group(self, tag):
        return f"k{self.random.randrange(MESSAGE_GROUPS)}" if self.is_ordered else None

    def store(self, one):
        """Returns whether the message is owed."""
        self.submit(one, **({"message_group": one.message_group} if one.message_group else {}))
        return True

    def submit(self, one, **options):
        return self._producer.submit(one.topic, b"%d" % one.number + PADDING, tag=one.tag, **options).result(120)

    def ask(self, what, **arguments):
        return self._producer.agent.call(what, self._producer.name, **arguments)

    def _send(self, topic=None, tag=None):
        with self._sending:
            topic, tag = topic or self.random.choice(self.topics), tag or self.random.choice(TAGS)
            one = Sent(self.next_number, topic, tag, self.message_group(tag))
            self.next_number += 1
            try:
                is_owed = self.store(one)
            except (AgentError, concurrent.futures.TimeoutError) as error:  # it may be stored, but is not owed
                self.site.note(self.language, f"the send of {one} failed: {str(error).splitlines()[:1]}")
                return False
            if is_owed:
                self.sent.append(one)
            return True
