"""Queues that a case fills step by step. After each step, a new group must read everything in order."""

from harness import check, same
from streams import MESSAGE_GROUP, Consumer, batch, store

BATCH = 16


class Messages:
    """One queue, which gets batches."""

    def __init__(self, server):
        self.server, self.sent = server, []
        server.ctl("topic", "create", "t", "--queues", 1)
        self.add_and_check()

    def add_and_check(self):
        """A new group reads all of them, in order. A send may be repeated after a change of the leader."""
        more = [f"m{len(self.sent) + number}" for number in range(BATCH)]
        self.server.ctl("send", "t", "--lines", stdin="\n".join(more))
        self.sent += more
        group, got = f"g{len(self.sent)}", {}
        self.server.ctl("group", "create", group, "--from", "earliest")
        while len(got) < len(self.sent):
            missing = min(32, len(self.sent) - len(got))
            came = self.server.json("receive", "t", "--group", group, "--max", missing, "--ack", "--wait", "10s")
            check(came, f"only {len(got)} of {len(self.sent)} came")
            got |= {one["body"]: None for one in came}
        same(list(got), self.sent)


class MessageGroups:
    """One ordered queue, where each addition fills a block of its message groups and one of the look-ups."""

    KEYS, EACH = 2, 1100

    def __init__(self, server):
        self.server, self.sent, self.rounds = server, {name: [] for name in "abcd"}, 0
        server.ctl("topic", "create", "o", "--queues", 1, "--type", "fifo")
        self.add_and_check()

    def add_and_check(self):
        """A new group gets each message group in order, and each key finds its message."""
        self.rounds += 1
        for name, sent in self.sent.items():
            more = [f"{name}{len(sent) + number}" for number in range(self.EACH)]
            padded = [body.ljust(2000) for body in more]
            system = {MESSAGE_GROUP: name}
            first = batch(padded[:1], "o", system=system | {self.KEYS: more[0]})
            store(self.server, first, batch(padded[1:600], "o", system=system), batch(padded[600:], "o", system=system))
            sent += more
        group = f"ordered{self.rounds}"
        self.server.ctl("group", "create", group, "--from", "earliest", "--order", "fifo")
        consumer = Consumer(self.server, topic="o", group=group)
        got = [body.rstrip() for body in consumer.take(sum(map(len, self.sent.values())))]
        consumer.drop()
        for name, sent in self.sent.items():
            same([body for body in got if body[0] == name], sent, name)
        for key in self.sent["a"][:: self.EACH]:
            check(key in self.server.ctl("message", "find", "o", "--key", key), key)
