"""A team: one service in one language, with a consumer group, two topics, and traffic of its own."""

import concurrent.futures
import json
import random
import time

from agent import PushConsumer
from context import check

from .judge import STALL_SECONDS, Judge, Stall
from .traffic import TAGS, Traffic, number_of

MEMBERS = 2
REFUSED = 4  # an exit code of fulmarctl
SLOW_MS = 100  # for each message
WHY_SECONDS = 8  # between two questions why the group is behind


class Interrupted(Exception):
    """Another team has failed."""


def expression(tags):
    return "*" if len(tags) == len(TAGS) else " || ".join(sorted(tags))


class Team:
    traffic_kind = Traffic
    size = MEMBERS
    topic_type = None  # if its order does not decide that
    topic_settings = group_settings = ()
    holds_messages = True  # its subscription does that while no member runs

    def __init__(self, site, language, seed, name=None, is_ordered=None):
        self.name = name = name or language
        self.site, self.language, self.random = site, language, random.Random(f"{seed}/{name}")
        self.group, self.topics = f"{name}-service", [f"{name}-orders", f"{name}-refunds"]
        self.is_classic = "classic" in language
        # Go's classic ordered listener never releases a queue, so each of its deployments would take minutes.
        drawn = self.random.random() < 0.6 and language != "go-classic"
        self.is_ordered = drawn if is_ordered is None else is_ordered
        self.is_slow = random.Random(f"{seed}/{name}/speed").random() < 0.25
        # Classic producers know no message groups.
        sender = "cpp" if self.is_ordered and self.is_classic and self.traffic_kind is Traffic else language
        chance = random.Random(f"{seed}/{name}/traffic")
        self.traffic = self.traffic_kind(site, sender, self.topics, self.is_ordered, chance)
        self.judge = Judge(self.traffic.sent)
        self.reads = {self.topics[0]: set(self.random.sample(TAGS, self.random.randint(2, 3)))}  # topic -> tags
        self.declares_tags = random.Random(f"{seed}/{language}/filters").random() < 0.5  # when it has dropped one
        self.members = []  # those that run
        self.listeners = []  # all that the present group has had
        self.since_ms = 0  # what its listeners have processed before then is owed again
        self.step = ""  # the name of the last one that it has begun
        self.topics_from = 0  # messages with lower numbers went to topics that were deleted
        self.has_moved = False  # its topics have taken the second shard

    def note(self, text):
        self.site.note(self.name, text)

    def command(self, *arguments, may_refuse=False):
        """Returns the objects that it prints, or None if it has refused and has named the flag that forces it."""
        said = f"fulmarctl {' '.join(map(str, arguments))}"
        self.note(said)
        done = self.site.run(*arguments)
        if may_refuse and done.returncode == REFUSED and "--force" in done.stderr:
            self.note(done.stderr.strip())
            return None
        check(done.returncode == 0, f"{said}: exit {done.returncode}: {done.stderr}")
        return [json.loads(line) for line in done.stdout.splitlines() if line.startswith(("{", "["))]

    # Deployments.

    def start_member(self, **options):
        """It has the topics and tags of `reads`. Classic members keep their default for ConsumeFromWhere."""
        subscriptions = {topic: expression(tags) for topic, tags in self.reads.items()}
        if self.is_classic:
            options |= {"default_start": True, "ordered": self.is_ordered}
        return self.start_listener(subscriptions, **options)

    def start_listener(self, subscriptions, **options):
        options = ({"work_ms": SLOW_MS} if self.is_slow else {}) | options
        return self.join(self.site.start(PushConsumer, self.language, self.group, subscriptions, **options), options)

    def join(self, member, options=""):
        self.note(f"{member.name} has started with {self.reads} {options}")
        self.members.append(member)
        self.listeners.append(member)
        return member

    def stop_member(self, member):
        """gRPC clients stop only when their waiting receives have ended, so messages shorten that."""
        self.members.remove(member)
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            stopping = thread.submit(self.site.stop, member)
            for _ in range(6):
                if not concurrent.futures.wait([stopping], 0.5).done:
                    self.traffic.burst(8)
        stopping.result()
        self.note(f"{member.name} has stopped")

    def scale(self, count):
        while len(self.members) < count:
            self.start_member()
            self.await_news()
        while len(self.members) > count:
            self.stop_member(self.members[0])

    def roll_out(self, **options):
        """Replaces one member after the other, each time with a while in which old and new ones run side by side."""
        for old in list(self.members):
            self.start_member(**options)
            self.await_news()
            self.traffic.burst(8)
            self.stop_member(old)

    def before_holidays(self):
        """Its traffic has paused."""

    # Restores, as docs/restore.md says.

    def during_lost_time(self):
        """What it does between a backup and its restore."""
        self.traffic.burst(8)

    def before_restore(self):
        if self.is_classic:
            self.scale(0)

    def after_restore(self, first_lost):
        lost = range(first_lost, self.traffic.take_number())
        self.judge.excused.update(lost)
        self.judge.cancelled.difference_update(lost)
        self.judge.recount(lost.stop)
        self.scale(self.size)

    # What the judge is told.

    def want(self, topic, tags):
        """These messages are owed from now on."""
        for tag in tags:
            self.judge.wanted.setdefault((topic, tag), self.traffic.next_number)
        self.note(f"wants {sorted(tags)} of {topic} from message {self.traffic.next_number} on")

    def give_up(self, topic, tags=TAGS):
        """No more of these are owed, but those that were sent so far must come first."""
        self.catch_up()
        for tag in tags:
            self.judge.wanted.pop((topic, tag), None)

    def pay(self, topic, announced):
        """A command has said that it skips so many messages. All others must come."""
        before = self.traffic.next_number
        self.wait(lambda: self.outstanding(0) or self.judge.unannounced(topic, before, announced))
        self.judge.wanted |= {key: before for key in self.judge.wanted if key[0] == topic}

    def await_news(self):
        """A topic or tag that is new to the group is owed from when the newest member has got a first message of it."""
        for topic, tags in self.reads.items():
            for tag in sorted(tag for tag in tags if (topic, tag) not in self.judge.wanted):

                def has_none(topic=topic, tag=tag):
                    if any((one.topic, one.tag) == (topic, tag) for one in self.members[-1].deliveries()):
                        return []
                    self.traffic.burst(1, topic, tag)
                    return [f"the new member gets no message of {topic} with the tag {tag}"]

                self.wait(has_none)
                self.want(topic, [tag])

    # What the judge says.

    def deliveries(self):
        seen = [one for listener in self.listeners for one in listener.deliveries()]
        return sorted((one for one in seen if one.wall_ms >= self.since_ms), key=lambda one: one.wall_ms)

    def outstanding(self, before):
        self.judge.processed = [number_of(one) for one in self.deliveries() if not one.fails]
        broken = self.judge.broken()
        check(not broken, "; ".join(broken[:3]))
        return self.judge.outstanding(before)

    def balances(self):
        described = self.site.ask("group", "describe", self.group)
        # In a broadcast group, a client that has gone keeps a balance of its own.
        balances = [one for one in described["balances"] if one.get("clientId", "") in ("", *described["clients"])]
        if self.has_moved:  # a shard that a topic has left no longer counts its messages
            self.judge.offered.clear()
        wrong = self.judge.miscounted(balances)
        check(not wrong, "; ".join(wrong))
        return balances

    def unsettled(self):
        return self.judge.unsettled(self.balances())

    def shows_no_lag(self, why):
        queues = why.get("description", {}).get("queues", [])
        return not why["missing"] and not any(int(queue["lag"]) for queue in queues)

    def seems_well(self):
        """What troubles other teams does not count."""
        health = self.site.health()
        return bool(health) and not health["problems"] and self.group not in health["troubledNames"]

    def await_alarm(self):
        """No member runs, and messages wait. A new leader may give the members some time to come back."""
        began = time.monotonic()
        while self.group not in self.site.health().get("troubledNames", ()):
            is_in_time = time.monotonic() < max(began, self.site.back_since) + 2 * STALL_SECONDS
            check(is_in_time, "no member runs and messages wait, but `cluster health` does not name the group")
            self.pass_time(1)

    def catch_up(self, meanwhile=lambda: None):
        """Waits until the listeners have processed all that is owed so far."""
        before = self.traffic.next_number

        def outstanding():
            meanwhile()
            return self.outstanding(before)

        self.wait(outstanding, is_lag=True)
        if self.listeners:
            self.balances()

    def wait(self, complaints, pause=0.5, is_lag=False):
        """Waits until `complaints` returns none, for as long as the judge allows. `is_lag`: they are about messages."""
        stall, verdict = Stall(time.monotonic()), None
        asked = stall.began
        while left := complaints():
            check(not verdict, f"{'; '.join(left[:3])}; {verdict}")
            self.pass_time(pause)
            if time.monotonic() > asked + WHY_SECONDS:
                why = self.site.ask("group", "why", self.group)  # it has no figures if no shard has answered
                causes = [one["code"] for one in why.get("figures", {}).get("causes", [])]
                causes += ["a server was away"] * bool(why["missing"] or self.site.back_since > asked)
                asked = time.monotonic()
                self.note(f"waits, because {left[0]}; causes: {causes}")
                is_hidden, seems_well = is_lag and self.shows_no_lag(why), is_lag and self.seems_well()
                verdict = stall.verdict(asked, causes, left, is_hidden, seems_well, self.site.back_since)

    def pass_time(self, seconds):
        if self.site.has_failed.wait(seconds):
            raise Interrupted

    def keep_evidence(self):
        """Writes down what was sent and seen, and what the servers say of the group."""
        lines = [f"wanted: {self.judge.wanted}", *map(str, self.traffic.sent)]
        for listener in self.listeners:
            lines += [
                f"{one.wall_ms:.1f} {listener.name}: {number_of(one)}, attempt {one.attempt}{', fails' * one.fails}"
                for one in listener.deliveries()
            ]
        for question in (["group", "describe", self.group], ["group", "why", self.group], ["subscription", "list"]):
            lines.append(self.site.run(*question).stdout)
        (self.site.cluster.directory / f"{self.name}.log").write_text("\n".join(lines))
