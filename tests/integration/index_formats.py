"""The formats of a broker's index, alone and beside commits f34cc78 and af129d0, which know the first one and two."""

import shutil
import signal

from harness import NOT_FINAL, SMALL_SEGMENTS, Server, case, check, same, until
from released_programs import released_folder
from replicas import FILL_SECONDS, Cluster
from streams import MESSAGE_GROUP, Consumer, batch, store

REBUILT = "index_damaged_and_rebuilt"
SYNCS = 'fulmar_log_sync_duration_seconds_count{log="broker"}'
BATCH = 16


def older_program():
    folder = released_folder("f34cc78")
    return f"{folder}/fulmar"


class AnyVersion(Server):
    """Runs `program`, or this version with `index_format`."""

    program, index_format = None, "auto"

    def command(self):
        command = super().command()
        if self.program is None:
            return [*command, f"--broker.index.format={self.index_format}", NOT_FINAL]
        return ["env", "-u", "FULMAR_SERVER_CLASSIC_LISTEN", "-u", "FULMAR_CONSOLE_LISTEN", self.program, *command[1:]]

    def restart(self, program=None, index_format="auto", lose=None):
        """`lose`: a folder below the data folder that is deleted first."""
        if self.process:
            self.stop()
        if lose:
            shutil.rmtree(self.data / lose)
        self.program, self.index_format = program, index_format
        return self.start()

    def logged(self, name):
        return [event for event in self.events() if event["event"] == name]

    def await_event(self, name):
        return until(lambda: self.logged(name), FILL_SECONDS, f"{name} in {self.log}")

    def await_shown(self, index_format, blocking_replica=0):
        wanted = {f"fulmar_index_format {index_format}", f"fulmar_index_format_blocking_replica {blocking_replica}"}
        until(lambda: wanted <= set(self.http("/metrics")[1].splitlines()), FILL_SECONDS, f"the metrics {wanted}")

    def check_opened(self, index_format):
        same([event["format"] for event in self.logged("index_opened")], [index_format], "the format")
        same(self.logged(REBUILT), [])


class AnyVersions(Cluster):
    def __init__(self, context, program=None):
        self.program = program
        super().__init__(context)

    def server(self, role, address, *flags):
        server = AnyVersion(self.context, *SMALL_SEGMENTS, *flags, role=role, endpoint=address)
        server.program = self.program if role == "broker" else None
        return server

    def restart(self, place, **how):
        broker = self.brokers[place].restart(**how)
        until(lambda: self.leader() == place or self.follows(place), FILL_SECONDS, "it takes part")
        return broker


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


@case("index formats: a new server has format 3, and the setting changes it both ways without a rebuild", gate=True)
def _(context):
    server = AnyVersion(context, *SMALL_SEGMENTS).start()
    server.check_opened(3)
    messages = Messages(server)
    syncs = server.metric(SYNCS)
    messages.add_and_check()
    check(0 < server.metric(SYNCS) - syncs < BATCH, "messages share entries of the log, and so become runs")

    server.restart(index_format=1).check_opened(1)
    messages.add_and_check()
    server.restart().check_opened(1)
    server.restart(index_format=2).await_event("index_format_raised")
    messages.add_and_check()
    server.restart().check_opened(2)
    server.restart(index_format=3).await_event("index_format_raised")
    messages.add_and_check()
    server.restart().check_opened(3)
    server.stop(signal.SIGKILL)
    server.start().check_opened(3)
    messages.add_and_check()


@case(
    "index formats: message groups and keys go from commit af129d0 to format 3 and back without a rebuild", older=True
)
def _(context):
    old = f"{released_folder('af129d0')}/fulmar"
    server = AnyVersion(context, *SMALL_SEGMENTS).restart(old)
    messages = MessageGroups(server)

    server.restart().check_opened(2)
    for converted in (True, False):
        server.restart(index_format=3).await_event("index_format_raised")
        messages.add_and_check()
        if converted:
            server.restart(index_format=2).check_opened(2)
        same(len(server.restart(old).logged(REBUILT)), 0 if converted else 1, "rebuilds")
        messages.add_and_check()


@case("index formats: a replica of commit af129d0 gets message groups and keys from a leader with format 3", older=True)
def _(context):
    cluster = AnyVersions(context)
    messages = MessageGroups(cluster.registry)
    cluster.lead_with(0)

    broker = cluster.restart(1, program=f"{released_folder('af129d0')}/fulmar", lose="broker")
    broker.await_event("store_taken")
    cluster.lead_with(1)
    messages.add_and_check()


@case(
    "index formats: commit f34cc78 and this version open each other's index, and only format 2 is rebuilt", older=True
)
def _(context):
    old = older_program()
    server = AnyVersion(context, *SMALL_SEGMENTS).restart(old)
    messages = Messages(server)

    server.restart().check_opened(1)
    messages.add_and_check()
    same(server.restart(old).logged(REBUILT), [])
    messages.add_and_check()

    for converted in (True, False):
        server.restart(index_format=2).await_event("index_format_raised")
        messages.add_and_check()
        if converted:
            server.restart(index_format=1).await_shown(1)
        same(len(server.restart(old).logged(REBUILT)), 0 if converted else 1, "rebuilds")
        messages.add_and_check()


@case("index formats: both versions serve the restored backup of a server with format 3", older=True)
def _(context):
    old = older_program()
    server = AnyVersion(context, *SMALL_SEGMENTS).start()
    messages = Messages(server)
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    saved = list(messages.sent)

    for program in (old, None):
        restored = AnyVersion(context, *SMALL_SEGMENTS)
        context.fulmar("restore", "--from", "backup", "--data", restored.data)
        messages.server, messages.sent = restored.restart(program), list(saved)
        messages.add_and_check()
    restored.check_opened(3)


@case(
    "index formats: format 2 is refused while a replica runs commit f34cc78, and comes when it is upgraded", older=True
)
def _(context):
    cluster = AnyVersions(context, older_program())
    messages = Messages(cluster.registry)

    for place in (0, 1):
        cluster.restart(place, index_format=2).check_opened(1)
    for leader in (2, 0):
        cluster.lead_with(leader)
        messages.add_and_check()
    for broker in cluster.brokers[:2]:
        until(lambda broker=broker: "replica 3 has not said that it takes format 2" in broker.text(), 30, "it says why")
        same(broker.logged("index_format_raised"), [])
        broker.await_shown(1, blocking_replica=3)
    until(lambda: cluster.registry.run_ctl("cluster", "status").returncode == 0, FILL_SECONDS, "it is healthy")
    check("replica 3 has not said that it takes it" in cluster.ctl("cluster", "status"), "the status names it")
    cluster.restart(1).await_shown(1)  # with `auto`, nothing is refused
    cluster.restart(1, index_format=2)

    cluster.restart(2, index_format=2)
    for broker in cluster.brokers:
        broker.await_event("index_format_raised")
        broker.await_shown(2)
    messages.add_and_check()


@case("index formats: an empty replica of either version takes the index of a leader of either version", older=True)
def _(context):
    old = older_program()
    cluster = AnyVersions(context)
    messages = Messages(cluster.registry)
    cluster.lead_with(0)

    # Each begins empty, takes the index of the one before, and leads.
    for place, program, index_format in ((1, None, 3), (2, old, None), (0, None, 1)):
        broker = cluster.restart(place, program=program, lose="broker")
        broker.await_event("store_taken")
        check(not broker.logged("store_not_taken"), broker.text()[-2000:])
        if program is None:
            cluster.restart(place).check_opened(index_format)
        cluster.lead_with(place)
        messages.add_and_check()
