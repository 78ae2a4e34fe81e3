"""A verdict names the member or queue that does not move, while messages keep coming and its neighbours keep up."""

import concurrent.futures
import contextlib
import itertools
import shlex
import threading
import time

from classic_consumer import FIRST, Member
from classic_producer import Producer
from harness import case, check, same, until
from insight import consuming, standalone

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


def working(*members):
    return repeating(lambda: [member.heartbeat().poll() for member in members])


def verdicts(api, wanted):
    """Returns the first cause of each group, once all have the wanted code. None may be blamed for anything else."""
    found = {}

    def are_judged():
        for group, code in wanted.items():
            causes = api.figures(group)["causes"]
            blames = [cause["code"] for cause in causes if cause["severity"] != "NOTE"]
            if blames == ["no_consumers"]:
                return False  # they are still starting
            check(set(blames) <= {code}, group, "is blamed for", causes)
            if blames:
                found[group] = causes[0]
        time.sleep(0.5)  # sets the rate
        return all(group in found for group, code in wanted.items() if code)

    until(are_judged, SECONDS, f"the verdicts {wanted}")
    return found


def run_remedy(server, cause):
    server.ctl(*shlex.split(cause["remedy"].split("`")[1])[1:])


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
            check("b-hanging has not got past offset 0 in queue 2 of orders" in why and "Add consumers" not in why, why)
            same(found["differs"]["arguments"]["queue"], "2")
            same(api("ListDeliveries", group="hangs", max=1)["deliveries"][0]["queue"], POISONED, "the first row")
            run_remedy(server, found["holds"])
        run_remedy(server, found["hangs"])
        until(lambda: not api.causes("hangs"), SECONDS, "the classic group keeps up again")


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
        until(lambda: api.causes("holds") == ["unacknowledged"], 12, "the holder is named before the usual wait")
        until(lambda: api.causes("hangs") == ["stuck_after_skip"], SECONDS, "the skip has not helped")
        why = server.ctl("group", "why", "hangs")
        check("Restart the client" in why and "group skip" not in why and "offset" not in why, why)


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
