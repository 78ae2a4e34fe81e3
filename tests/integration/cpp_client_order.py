"""Message groups keep their order through the C++ client, whatever happens to connections, leaders and rights."""

import collections
import concurrent.futures
import contextlib
import functools
import itertools
import signal
import time

from cpp_client import SECONDS, Producer, PushConsumer, agent_of, call, delivered, message, requests, send_all, stored
from cpp_client_streams import total
from harness import case, check, free_address, port_of, same, until
from replicas import Cluster

# isort: split
from slow_line import CuttableLine, SlowLine

SECRET = "a-secret-of-the-tests"
MEMBERS, STEPS = 3, 3  # each message group has so many messages
WORK_MS, BACKLOG = 400, 30  # a victim has work for 12 s
FAULT_SECONDS = 8  # a shard gives a stream's messages to others after 5 s


class StallingLine(SlowLine):
    """From the first bytes with `stalls_at` on, nothing passes towards the server. Only these bytes come later."""

    stalls_at, late = None, None

    def _pass(self, source, sink, rate):
        if rate:
            return super()._pass(source, sink, rate)
        with contextlib.suppress(OSError):
            while piece := source.recv(1 << 16):
                if self.late is None and self.stalls_at and self.stalls_at in piece:
                    self.late = functools.partial(sink.sendall, piece)
                if self.late is None:
                    sink.sendall(piece)
        return None


class ClusterWithUsers(Cluster):
    def __init__(self, context):
        self.context, self.topics = context, [["t", "other"] for _ in range(MEMBERS)]
        self.acl = self.write_rights()
        super().__init__(context)

    def write_rights(self):
        users = [
            f"  member-{number}: {{secret: {SECRET}, sub: {topics}, groups: [g]}}\n"
            for number, topics in enumerate(self.topics)
        ]
        draft = self.context.write("acl.draft", "anonymous: {service: true}\nusers:\n" + "".join(users))
        return draft.replace(draft.with_suffix(".yaml"))

    def server(self, role, address, *flags):
        return super().server(role, address, f"--security.acl={self.acl}", *flags)


class Member:
    """A push consumer with one thread, and with a process, a user and a line of its own."""

    def __init__(self, cluster, number, stack):
        self.cluster, self.number, self.freezes = cluster, number, []
        self.line = CuttableLine(port_of(free_address()), port_of(cluster.registry.endpoint), 10**9)
        stack.callback(self.line.close)
        agent = stack.enter_context(agent_of(cluster.context, access_key=f"member-{number}", secret=SECRET))
        self.consumer = PushConsumer(agent, self.line.endpoint, "g", {"t": "*"}, threads=1)

    def cut(self):
        self.line.cut()
        time.sleep(FAULT_SECONDS)
        self.line.is_cut = False

    def hear_nothing_while_the_leader_changes(self):
        self.line.hold_up(FAULT_SECONDS + 1)
        self._end_streams_by_rights()
        self.see_the_leader_change()

    def freeze(self):
        self.consumer.agent.process.send_signal(signal.SIGSTOP)
        self._end_streams_by_rights()
        time.sleep(FAULT_SECONDS + 3)
        self.freezes.append(time.time() * 1000)
        self.consumer.agent.process.send_signal(signal.SIGCONT)

    def see_the_leader_change(self):
        self.cluster.ctl("shard", "transfer", "shard-0")
        time.sleep(FAULT_SECONDS)

    def lose_another_right(self):
        self._end_streams_by_rights()
        time.sleep(FAULT_SECONDS + 3)

    def lose_the_right(self):
        self.cluster.topics[self.number].remove("t")
        self.cluster.write_rights()
        time.sleep(FAULT_SECONDS + 3)
        self.cluster.topics[self.number].insert(0, "t")
        self.cluster.write_rights()

    def _end_streams_by_rights(self):
        """The server notices that within 3 s."""
        self.cluster.topics[self.number][-1] += "x"
        self.cluster.write_rights()

    def excused_calls(self):
        """The first call after each freeze may go back, because it may have been checked before the freeze."""
        calls = self.consumer.deliveries()
        return [next((one for one in calls if one.wall_ms >= thawed), None) for thawed in self.freezes]


FAULTS = [
    Member.cut,
    Member.hear_nothing_while_the_leader_changes,
    Member.freeze,
    Member.see_the_leader_change,
    Member.lose_another_right,
    Member.lose_the_right,
]


def late_calls(members):
    """Stricter than the promise: the later message need not be acknowledged yet.

    A fault can take a message from a running listener. If that finishes after later messages, these must come again."""
    calls = [one for member in members for one in member.consumer.deliveries()]
    excused = [one for member in members for one in member.excused_calls()]
    counts = collections.Counter((one.group, int(one.body)) for one in calls)
    overtaken = {step for step, count in counts.items() if count > 1}
    last, late = {}, []
    for one in sorted(calls, key=lambda one: one.wall_ms):
        step = int(one.body)
        if step < last.get(one.group, 0):
            if one in excused:
                continue
            if (one.group, step - 1) not in overtaken:
                late.append(f"{one.group}/{step} after {last[one.group]}")
            overtaken.discard((one.group, step - 1))
        last[one.group] = step
    return late + [f"{group} ends on {step}" for group, step in last.items() if step != STEPS - 1]


@case("C++ client: through cuts, freezes and changes of leaders and rights, no listener goes back in a message group")
def _(context):
    cluster = ClusterWithUsers(context)
    cluster.ctl("topic", "create", "t", "--type=fifo")
    cluster.ctl("group", "create", "g", "--max-attempts", 1000, "--retry-delays", "1s")
    names, sent = map(str, itertools.count()), set()
    with contextlib.ExitStack() as stack:
        producer = Producer(
            stack.enter_context(agent_of(context)), cluster.registry.endpoint, timeout_ms=SECONDS * 1000
        )
        members = [Member(cluster, number, stack) for number in range(MEMBERS)]

        def has_backlog(member):
            groups = itertools.islice(names, 10)
            more = [message("t", step, message_group=group) for group in groups for step in range(STEPS)]
            sent.update(one["message_id"] for one in stored(producer, more))
            if call(member.consumer, "status")["pending"] >= BACKLOG:
                return True
            # The others would take nearly all.
            for other in members:
                if other is not member:
                    call(other.consumer, "pause")
            return False

        for fault in context.random.sample(FAULTS, len(FAULTS)):
            victim = context.random.choice(members)
            until(lambda victim=victim: not call(victim.consumer, "status")["status"], SECONDS, "it is ready")
            call(victim.consumer, "work", ms=WORK_MS)
            until(lambda victim=victim: has_backlog(victim), SECONDS, "it has a backlog")
            for member in members:
                call(member.consumer, "resume")

            fault(victim)

            call(victim.consumer, "work", ms=0)
            until(lambda: time.sleep(0.5) or total(cluster.registry, "group", "g", "lag") == 0, 2 * SECONDS, "all done")
            same(late_calls(members)[:5], [], f"late calls after {fault.__name__}")

        same(sent - {one.message_id for member in members for one in member.consumer.deliveries()}, set(), "lost")
        check(any(call(member.consumer, "status")["dropped"] for member in members), "no fault has had an effect")


@case("C++ client: a burst of one message group is stored in order, in batches", gate=True)
def _(context):
    server, count = context.server(), 5000
    with agent_of(context) as agent:
        producer = Producer(agent, server.endpoint, timeout_ms=SECONDS * 1000)
        call(producer, "send", **message("t", "first", message_group="g"))

        results = stored(producer, [message("t", number, message_group="g") for number in range(count)], window=count)

    same([one["offset"] for one in results], list(range(1, count + 1)), "offsets")
    check(requests(server, "Publish") < count / 4, requests(server, "Publish"), "batches")


def no_late_copy(context, entry, broker, streams, meanwhile=lambda: None):
    line = StallingLine(port_of(free_address()), port_of(entry.endpoint), 10**9)
    entry.ctl("topic", "create", "t", "--type=fifo")
    with contextlib.closing(line), agent_of(context, streams=streams) as agent:
        producer = Producer(agent, f"{line.endpoint},{entry.endpoint}", timeout_ms=SECONDS * 1000)
        line.stalls_at = b"the old state"
        for body in ("first", "the old state", "the new state"):
            stored(producer, [message("t", body, message_group="g")])
        meanwhile()
        rpc = "Publish" if streams else "SendMessage"
        before = requests(broker, rpc)

        line.late()

        until(lambda: requests(broker, rpc) > before, SECONDS, "the shard has answered the late request")
    same([got["body"] for got in entry.receive("t", "g", 3)], ["first", "the old state", "the new state"])
    same(total(entry, "topic", "t", "messages"), 3, "stored messages")


for way, with_streams in (("over streams", True), ("by official calls", False)):

    @case(f"C++ client: a send that was given up is not stored after its successors, {way}")
    def _(context, streams=with_streams):
        server = context.server()
        no_late_copy(context, server, server, streams)

    @case(f"C++ client: a send that was given up is not stored after its successors, {way} and through a registry")
    def _(context, streams=with_streams):
        cluster = Cluster(context, brokers=1)
        no_late_copy(context, cluster.registry, cluster.brokers[0], streams)


@case("C++ client: a send that was given up is not stored by a later leader, which has never heard of its producer")
def _(context):
    cluster = Cluster(context, brokers=1)
    broker = cluster.brokers[0]

    def restart():
        broker.stop(signal.SIGKILL)
        broker.start()
        until(lambda: cluster.registry.cluster()["shards"][0]["serving"], SECONDS, "the registry knows the leader")

    no_late_copy(context, cluster.registry, broker, streams=False, meanwhile=restart)


@case("C++ client: a send that has failed is not stored after those of the next producer with its client id")
def _(context):
    server = context.server()
    line = StallingLine(port_of(free_address()), port_of(server.endpoint), 10**9)
    with contextlib.closing(line), agent_of(context, client_id="me") as agent:
        first = Producer(agent, line.endpoint, timeout_ms=3000)
        stored(first, [message("t", "first", message_group="g")])
        line.stalls_at = b"the old state"
        check("error" in send_all(first, [message("t", "the old state", message_group="g")])[0], "it was stored")
        stored(Producer(agent, server.endpoint), [message("t", "the new state", message_group="g")])
        before = requests(server, "Publish")

        line.late()

        until(lambda: requests(server, "Publish") > before, SECONDS, "the shard has answered the late request")
    same(total(server, "topic", "t", "messages"), 2, "stored messages")


@case("C++ client: ordered sends to a full topic that slows them down name the topic, and none is in doubt")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type=fifo", "--max-messages", 300, "--overflow", "slow-down")
    with agent_of(context) as agent:
        producer = Producer(agent, server.endpoint, timeout_ms=12_000)
        results = send_all(producer, [message("t", number, message_group="g") for number in range(1000)])

    errors = [one["error"] for one in results if "error" in one]
    check("topic 't' is full" in errors[0], errors[0])
    same([one for one in errors if "may be stored" in one][:1], [])


@case("C++ client: pipelined message groups keep their order while their topic moves and its leader is killed")
def _(context):
    cluster, groups, each = Cluster(context), 5, 200
    cluster.broker(free_address(), "--broker.shard=shard-1").start()
    until(lambda: sum(one["serving"] for one in cluster.registry.cluster()["shards"]) == 2, SECONDS, "both serve")
    cluster.ctl("topic", "create", "t", "--type=fifo", "--shards=shard-0")
    sent, is_over = [], False

    def send_on(producer):
        while not is_over:
            numbers = range(len(sent), len(sent) + each)
            sent.extend(stored(producer, [message("t", one, message_group=str(one % groups)) for one in numbers]))
            time.sleep(0.2)

    def has_moved():
        time.sleep(0.5)
        queues = cluster.registry.json("topic", "describe", "t")["queueStates"]
        return sending.done() or any(one["shard"] == "shard-1" and one["messages"] for one in queues)

    with agent_of(context) as agent, concurrent.futures.ThreadPoolExecutor() as pool:
        sending = pool.submit(send_on, Producer(agent, cluster.registry.endpoint, timeout_ms=SECONDS * 1000))
        try:
            until(lambda: sent or sending.done(), SECONDS, "the first are stored")
            cluster.brokers[cluster.leader()].stop(signal.SIGKILL)
            before = len(sent) + each
            until(lambda: len(sent) > before or sending.done(), SECONDS, "the next leader stores more")
            cluster.ctl("topic", "update", "t", "--shards=shard-1")
            until(has_moved, 2 * SECONDS, "the new shard stores")
        finally:
            is_over = True
        sending.result()

        consumer = PushConsumer(agent, cluster.registry.endpoint, "g", {"t": "*"})
        # Five groups take one message at a time, so a slow machine needs more than a minute for all.
        for count in (*range(1000, len(sent), 1000), len(sent)):
            delivered(consumer, count)
        seen, _ = consumer.wait(lambda seen: len({got.body for got in seen}) == len(sent), SECONDS)
    firsts = list(dict.fromkeys(int(got.body) for got in seen))
    for group in range(groups):
        check([one for one in firsts if one % groups == group] == list(range(group, len(sent), groups)), "group", group)


@case("C++ client: without streams, heartbeats keep a slow consumer's messages, and it drops them after a long cut")
def _(context):
    server, groups = context.server(), 30
    line = CuttableLine(port_of(free_address()), port_of(server.endpoint), 10**9)
    with contextlib.closing(line), agent_of(context, streams=False) as agent:
        more = [message("t", step, message_group=str(group)) for group in range(groups) for step in range(2)]
        stored(Producer(agent, server.endpoint), more)
        slow = PushConsumer(agent, line.endpoint, "g", {"t": "*"}, threads=1, hold=True)
        call(slow, "work", ms=3000)
        slow.release()
        delivered(slow, 10)  # longer than one heartbeat counts
        same(call(slow, "status")["dropped"], 0)
        quick = PushConsumer(agent, server.endpoint, "g", {"t": "*"})

        line.cut()
        until(lambda: time.sleep(1) or total(server, "group", "g", "lag") == 0, 2 * SECONDS, "the other has done all")

        until(lambda: call(slow, "status")["dropped"] > 0, SECONDS, "it drops the rest")
        calls = sorted(slow.deliveries() + quick.deliveries(), key=lambda one: one.wall_ms)
        for group in range(groups):
            steps = [int(one.body) for one in calls if one.group == str(group)]
            check(steps and steps == sorted(steps), f"the calls of message group {group} are {steps}")
