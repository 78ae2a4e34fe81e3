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


def channel_of(tag, message_group):
    return f"{tag}-{message_group}"


class Traffic:
    """Sends one message at a time, so that the numbers are in the order in which the server has stored them."""

    def __init__(self, site, language, topics, is_ordered, random):
        self.site, self.language, self.topics, self.is_ordered, self.random = site, language, topics, is_ordered, random
        self.sent = []  # what the server has acknowledged
        self.next_number = 0
        self.has_channels = False  # in the place of message groups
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

    def _send(self, topic=None, tag=None):
        with self._sending:
            group = f"k{self.random.randrange(MESSAGE_GROUPS)}" if self.is_ordered else None
            topic, tag = topic or self.random.choice(self.topics), tag or self.random.choice(TAGS)
            field, group = ("channel", channel_of(tag, group)) if self.has_channels else ("message_group", group)
            one = Sent(self.next_number, topic, tag, group)
            self.next_number += 1
            options = {"tag": one.tag} | ({field: group} if group else {})
            try:
                self._producer.submit(one.topic, b"%d" % one.number + PADDING, **options).result(120)
            except (AgentError, concurrent.futures.TimeoutError) as error:  # it may be stored, but is not owed
                self.site.note(self.language, f"the send of {one} failed: {str(error).splitlines()[:1]}")
                return False
            self.sent.append(one)
            return True
