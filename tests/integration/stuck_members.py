"""A verdict names the member or queue that does not move, while messages keep coming and its neighbours keep up."""

import concurrent.futures
import contextlib
import itertools
import os
import subprocess
import threading
import time

from classic_consumer import FIRST, Consumer, Member
from classic_pop import ACK, CHANGE_INVISIBLE, Popper
from classic_producer import Producer
from console_client import Api
from harness import case, check, same, until
from insight import ShardsWithConsole, consuming, standalone

SECONDS = 90
QUEUES, POISONED = 4, 2


@contextlib.contextmanager
def repeating(step, pause=0.5):
    """Runs `step` again and again on a thread. Its failure is that of the case."""
    stop = threading.Event()

    def run():
        while not stop.wait(pause):
            step()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(run)
        try:
            yield
        finally:
            stop.set()
        running.result()


def sending(server, topic, pause=0.25):
    producer, numbers = Producer(server), itertools.count()

    def send():
        number = next(numbers)
        producer.store(topic, f"order {number}".encode(), number % QUEUES)

    return repeating(send, pause)


class HangingMember(Member):
    """Its listener never returns from the first message of one queue. Like Java's, it fetches on meanwhile."""

    hangs = True

    def _save(self, topic, queue):
        self.save(topic, 0 if self.hangs and queue == POISONED else self.offsets[topic, queue], queue)

    def _drop(self, topic, queue):
        if self.offsets.pop((topic, queue), None) is not None and queue == POISONED:
            self.hangs = False  # the server has moved it on


class OrderedHangingMember(Member):
    """Its listener never returns, so it finishes nothing in that queue after a skip either."""

    def _save(self, topic, queue):
        if queue != POISONED:
            super()._save(topic, queue)


class SlowMember(Member):
    """Fetches all that it can, and has one thread, which takes the messages in the order of their fetching."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.fetched = []

    def _save(self, topic, queue):
        pass

    def finish_one(self):
        self.fetched += self.poll()
        if self.fetched:
            done = self.fetched.pop(0)
            self.save(done.topic, done.offset + 1, done.queue)


class LockingMember(Member):
    """Keeps the lock of one queue, but does not read it."""

    def rebalance(self):
        super().rebalance()
        self.offsets.pop(("orders", POISONED), None)


class WaitingMember(Member):
    """While it gets no messages, it saves its offsets only as often as a waiting pull ends."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.saved = {}

    def _save(self, topic, queue):
        if time.monotonic() > self.saved.setdefault((topic, queue), time.monotonic()) + 20:
            del self.saved[topic, queue]
            super()._save(topic, queue)

    def poll(self):
        for message in super().poll():
            time.sleep(3)  # until its next report
            self.save(message.topic, message.offset + 1, message.queue)


def working(*members):
    return repeating(lambda: [member.heartbeat().poll() for member in members])


def verdicts(api, wanted, never=()):
    """Returns the first cause of each group, once all have the wanted code. None may be blamed for anything else, or
    get a note with one of the codes `never`."""
    found = {}

    def are_judged():
        for group, code in wanted.items():
            causes = api.figures(group)["causes"]
            blames = [cause["code"] for cause in causes if cause["severity"] != "NOTE"]
            if blames == ["no_consumers"]:
                return False  # they are still starting
            check(set(blames) <= {code}, group, "is blamed for", causes)
            check(not any(cause["code"] in never for cause in causes), group, "has the causes", causes)
            if blames:
                found[group] = causes[0]
        time.sleep(0.5)  # sets the rate
        return all(group in found for group, code in wanted.items() if code)

    until(are_judged, SECONDS, f"the verdicts {wanted}")
    return found


def run_printed(server, command):
    """Runs a command as somebody would who pastes it into a shell."""
    variables = {**os.environ, "PATH": str(server.context.bin), "FULMAR_ENDPOINT": server.endpoint}
    done = subprocess.run(["/bin/sh", "-c", command], env=variables, capture_output=True, text=True, check=False)
    check(done.returncode == 0, command, done.stderr)
    return done.stdout


def run_remedy(server, cause):
    return run_printed(server, cause["remedy"].split("`")[1])


@case("stuck members: each way to stand still is named under traffic, and its remedy works")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.topic("refunds")
    wanted = {"holds": "unacknowledged", "loses": "unacknowledged", "hangs": "queue_stuck", "differs": "queue_unread"}
    for group in [*wanted, "healthy"]:
        api.group(group, "orders")
    members = [
        Member(server, "hangs", ["orders"], "a-healthy", start=FIRST),
        HangingMember(server, "hangs", ["orders"], "b-hanging", start=FIRST),
        Member(server, "differs", ["orders"], "a", start=FIRST),
        Member(server, "differs", ["refunds"], "b", start=FIRST),
        Member(server, "healthy", ["orders"], start=FIRST),
    ]
    with (
        working(*members),
        consuming(server, "orders", "holds", "--ack"),
        consuming(server, "orders", "loses", "--ack"),
        consuming(server, "orders", "loses", "--invisible=20s"),
        sending(server, "orders"),
    ):
        with consuming(server, "orders", "holds", "--invisible=1h"):
            found = verdicts(api, {**wanted, "healthy": None})
            holder = max(
                api("ListClients", group="holds")["clients"], key=lambda one: int(one["memberships"][0]["holds"])
            )
            same(found["holds"]["arguments"]["client"], holder["id"], "the client that is named")
            why = server.ctl("group", "why", "hangs")
            check("b-hanging has reported no progress from offset 0 in queue 2 of orders" in why, why)
            check("Add consumers" not in why, why)
            same(found["differs"]["arguments"]["queue"], "2")
            same(api("ListDeliveries", group="hangs", max=1)["deliveries"][0]["queue"], POISONED, "the first row")
            run_remedy(server, found["holds"])
        run_remedy(server, found["hangs"])
        until(lambda: not api.causes("hangs"), SECONDS, "the classic group keeps up again")


@case("stuck members: one that fails every new message is named, whatever its protocol, until it works or leaves")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    wanted = dict.fromkeys(("hands-back", "pops", "gives-back", "times-out"), "member_fails")
    for group in [*wanted, "some-fail"]:
        api.group(group, "orders")
    healthy, broken = (Member(server, "hands-back", ["orders"], name, start=FIRST) for name in ("healthy", "broken"))
    picky, popper = Member(server, "some-fail", ["orders"], start=FIRST), Popper(server, "pops", ["orders"], "popper")
    is_mended = threading.Event()

    def work():
        healthy.heartbeat().poll()
        broken.heartbeat().poll(lambda _: not is_mended.is_set())
        picky.heartbeat().poll(lambda message: message.offset % 2 == 0)
        for message in popper.heartbeat().pop("orders", wait_ms=0):
            popper.settle(message, ACK if is_mended.is_set() else CHANGE_INVISIBLE, invisibleTime=60_000)

    def are_named(groups):
        return [group for group in groups if "member_fails" in api.causes(group)]

    with (
        repeating(work),
        consuming(server, "orders", "gives-back", "--ack"),
        consuming(server, "orders", "times-out", "--ack"),
        sending(server, "orders"),
    ):
        with (
            consuming(server, "orders", "gives-back", "--exec=false"),
            consuming(server, "orders", "times-out", "--invisible=1s"),
        ):
            until(lambda: are_named([*wanted, "some-fail"]) == list(wanted), SECONDS, "the four failing members")
            for group in wanted:
                same(api.causes(group), ["member_fails"], f"the causes of {group}")
            why = server.ctl("group", "why", "hands-back")
            check("The client broken has failed every new message of orders" in why and "healthy" not in why, why)
            same(api("GetHealth")["allIsWell"], False)
        is_mended.set()
        until(lambda: not are_named(wanted), 45, "they work again, or have left")


@case("stuck members: one that still hangs after the remedy is named again")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    for group in ("hangs", "holds"):
        api.group(group, "orders")
    with (
        working(OrderedHangingMember(server, "hangs", ["orders"], start=FIRST)),
        consuming(server, "orders", "holds", "--ack"),
        consuming(server, "orders", "holds", "--invisible=1h"),
        sending(server, "orders"),
    ):
        found = verdicts(api, {"hangs": "queue_stuck", "holds": "unacknowledged"})
        for cause in found.values():
            run_remedy(server, cause)
        until(lambda: api.causes("holds") == ["unacknowledged"], 30, "the holder is named again")
        until(lambda: api.causes("hangs") == ["stuck_after_skip"], SECONDS, "the skip has not helped")
        why = server.ctl("group", "why", "hangs")
        check("restart the client" in why and "skip that one" in why and "offset" not in why, why)
        check("fetched" in run_remedy(server, api.figures("hangs")["causes"][0]), "the next message is listed")


@case("stuck members: a queue that is locked, given up or skipped, or has a new leader, makes no group slow")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    for group in ("locks", "hangs", "gives-up"):
        api.group(group, "orders")

    def await_rates():
        until(lambda: "doneRate" in api.figures("hangs")["backlog"], SECONDS, "the leader's first rates")

    locking = LockingMember(server, "locks", ["orders"], start=FIRST, ordered=True)
    hanging = OrderedHangingMember(server, "hangs", ["orders"], start=FIRST)
    giving_up = Member(server, "gives-up", ["orders"], start=FIRST)
    giving_up.rebalance = lambda: None
    giving_up.offsets = {("orders", queue): giving_up.take("orders", queue) for queue in range(QUEUES)}
    with sending(server, "orders"):
        await_rates()
        giving_up.pull("orders", giving_up.offsets.pop(("orders", POISONED)), POISONED, wait_ms=20_000)
        with working(locking, hanging, giving_up):
            found = verdicts(api, {"locks": "queue_unread", "hangs": "queue_stuck"}, never=["catching_up"])
            until(lambda: api.causes("gives-up") == ["queue_unread"], SECONDS, "the member is not blamed")
    server.stop()
    server.start()
    api = Api(server)
    with sending(server, "orders"):
        await_rates()
        hanging = OrderedHangingMember(server, "hangs", ["orders"], start=FIRST)
        with working(hanging):
            verdicts(api, {"hangs": "queue_stuck"}, never=["catching_up"])
        # Real clients pause in that queue for ten seconds after a skip.
        run_remedy(server, found["hangs"])
        hanging.rebalance, pause_ends = lambda: None, time.monotonic() + 10
        del hanging.offsets["orders", POISONED]
        with working(hanging):
            while time.monotonic() < pause_ends:
                check((causes := api.causes("hangs")) in (["measuring"], ["new_leader"]), "in the pause:", causes)
                time.sleep(0.1)  # sets the rate


@case("stuck members: one that has given up a queue and kept its lock is not blamed for it")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("billing", "orders")
    member = Member(server, "billing", ["orders"], start=FIRST, ordered=True)
    until(lambda: member.poll() or ("orders", POISONED) in member.offsets, 30, "its queues")
    member.rebalance = lambda: None
    with sending(server, "orders"):
        # It drops the answer to its last pull.
        check(member.pull("orders", member.offsets.pop(("orders", POISONED)), POISONED, wait_ms=20_000).messages)
        with working(member):
            verdicts(api, {"billing": "queue_unread"})


@case("stuck members: one that reads only one of two shards is not called slow")
def _(context):
    cluster = ShardsWithConsole(context, "shard-0", "shard-1")
    cluster.registry.ctl("topic", "create", "orders", "--queues", QUEUES)
    cluster.api.group("billing", "orders")
    near, far = cluster.brokers["shard-0"], cluster.brokers["shard-1"]
    for broker in (near, far):
        until(lambda broker=broker: Producer(broker).offer("orders", b"first").code == 0, 30, "the topic")
    member = Member(near, "billing", ["orders"], start=FIRST)
    member.queues = Consumer(cluster.registry, "billing").queues  # a broker gives no routes
    with working(member), sending(near, "orders"), sending(far, "orders"):
        cause = verdicts(cluster.api, {"billing": "queue_unread"}, never=["catching_up"])["billing"]
    same(cause["arguments"]["shard"], "shard-1")


@case("stuck members: those that notice a restart late are not blamed, and all is not well until they read again")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("billing", "orders")
    server.stop()
    server.start()
    api, member = Api(server), Member(server, "billing", ["orders"], start=FIRST)
    with sending(server, "orders"):
        # Go keeps sending heartbeats while it waits for the pulls that the last leader never answered.
        with repeating(member.heartbeat):
            waits_until = time.monotonic() + 33
            until(lambda: verdicts(api, {"billing": None}) or time.monotonic() > waits_until, SECONDS, "its pause")
            same(api.causes("billing"), ["new_leader"])
            same(api("GetHealth")["allIsWell"], False)
        with working(member):
            until(lambda: verdicts(api, {"billing": None}) or not api.causes("billing"), SECONDS, "it keeps up")


@case("stuck members: messages that a classic member's filter passes over do not wait for it")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("picky", "orders")
    member, lags = WaitingMember(server, "picky", {"orders": "rare"}, start=FIRST), [0]

    def has_saved_twice():
        figures = api.figures("picky")
        same(figures["causes"], [])
        lags.append(int(figures["backlog"]["lag"]))
        if len(lags) == 30:
            api.send("orders", "a rare one", tag="rare")
        time.sleep(0.5)  # sets the rate
        return sum(before > after + 20 for before, after in itertools.pairwise(lags)) >= 2

    with working(member), sending(server, "orders"):
        until(has_saved_twice, SECONDS, "two rounds")


@case("stuck members: a pull consumer is not stuck at what an earlier leader has filtered out")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.group("picky", "orders")
    api.send("orders", *"x" * 5)
    offset = Consumer(server, "picky", {"orders": "rare"}, lite=True).heartbeat().pull("orders", 0).next
    server.stop()
    server.start()
    api, member = Api(server), Consumer(server, "picky", {"orders": "rare"}, lite=True)

    def send_and_pull():
        nonlocal offset
        api.send("orders", "a usual one")
        offset = member.heartbeat().pull("orders", offset).next  # it saves offsets only after messages

    with repeating(send_and_pull):
        watched_until = time.monotonic() + 40
        until(lambda: verdicts(Api(server), {"picky": None}) or time.monotonic() > watched_until, SECONDS, "its time")


@case("stuck members: messages do not come again for a group whose only consumer asks no more")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("frozen", "orders")
    api.send("orders", "the one that it hangs on")
    consumer = Popper(server, "frozen", ["orders"]).heartbeat()
    same(len(consumer.pop("orders", invisible_ms=5000)), 1)
    with repeating(consumer.heartbeat), sending(server, "orders"):
        until(lambda: time.sleep(0.5) or api.causes("frozen") == ["stalled"], SECONDS, "the verdict")
        why, health = server.ctl("group", "why", "frozen"), server.run_ctl("cluster", "health").stdout
    check(f"The consumers of this topic: {consumer.client}." in why, why)
    check("Groups that need attention: 1 (frozen)." in health, health)


@case("stuck members: one that is restarted under its old id is not blamed for the process before it")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    for group in ("hangs", "fails"):
        api.group(group, "orders")
    hanging = HangingMember(server, "hangs", ["orders"], "same-id", start=FIRST)
    failing = Member(server, "fails", ["orders"], "same-id", start=FIRST)
    with sending(server, "orders"):
        with working(hanging), repeating(lambda: failing.heartbeat().poll(lambda _: True)):
            wanted = [["queue_stuck"], ["member_fails"]]
            until(lambda: time.sleep(0.5) or [api.causes("hangs"), api.causes("fails")] == wanted, SECONDS, "both")
        for member in (hanging, failing):
            member.socket.close()
            until(lambda member=member: api.figures(member.group)["consumers"] == 0, 30, "its end")
        # They have fetched their first messages, and reported nothing yet.
        mended = [SlowMember(server, group, ["orders"], "same-id", start=FIRST) for group in ("hangs", "fails")]
        for member in mended:
            member.heartbeat().poll()
            causes = api.causes(member.group)
            check(not {"queue_stuck", "member_fails", "queue_unread", "stalled"} & set(causes), member.group, causes)


@case("stuck members: retries that pull consumers do not read are named as such")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.group("billing", "orders")
    api.send("orders", "the one that fails")
    pushed = Member(server, "billing", ["orders"], "push", start=FIRST)
    pushed.consume(1, fails=lambda _: True, delay_level=2)
    pushed.socket.close()
    with working(Member(server, "billing", ["orders"], "pull", start=FIRST, lite=True)), sending(server, "orders"):
        until(lambda: time.sleep(0.5) or api.causes("billing") == ["retries_unread"], SECONDS, "the verdict")


@case("stuck members: all is well while one message fails once and the rest moves")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    for group in ("hands-back", "times-out"):
        api.group(group, "orders")
    member, seen = Member(server, "hands-back", ["orders"], start=FIRST), set()

    def fails(message):
        return message.body == b"order 40" and message.reconsume_times == 0

    def are_retried():
        health = api("GetHealth")
        causes = {group: api.causes(group) for group in ("hands-back", "times-out")}
        check(health.get("allIsWell"), health["problems"], causes)
        seen.update(*causes.values())
        time.sleep(0.5)  # sets the rate
        return "retries" in seen and seen & {"unacknowledged", "left_behind"} and not any(causes.values())

    api.send("orders", "the one that times out")
    server.ctl("receive", "orders", "--group=times-out", "--max=1", "--invisible=25s")
    with (
        repeating(lambda: member.heartbeat().poll(fails)),
        consuming(server, "orders", "times-out", "--ack"),
        sending(server, "orders"),
    ):
        until(lambda: api.figures("times-out")["consumers"] > 0, SECONDS, "the consumer")
        until(are_retried, SECONDS, "both retries")


@case("stuck members: members that are slow and take their queues in turn are called slow")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("billing", "orders")
    api.send("orders", "a first one")
    for _ in range(QUEUES):
        api.send("orders", *"x" * 32)
    member = SlowMember(server, "billing", ["orders"], start=FIRST)
    with repeating(member.finish_one), sending(server, "orders"):
        verdicts(api, {"billing": "too_slow"})
        until(
            lambda: verdicts(api, {"billing": "too_slow"}) and member.fetched[0].queue == 2, SECONDS, "half of a turn"
        )
