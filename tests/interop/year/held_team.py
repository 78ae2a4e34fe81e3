"""A team whose messages wait for their time or for their transaction. Some of them are taken back."""

import time

from agent import Producer
from context import check

from . import steps
from .judge import Sent
from .team import Team
from .traffic import TAGS, Traffic, number_of

LANGUAGE = "java"
DELAY_MS, LONG_DELAY_MS = 2_000, 15_000


class HeldTraffic(Traffic):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.due_ms, self.cancelled = {}, set()

    def start_producer(self):
        """A transaction whose end has failed stays undecided."""
        return self.site.start(Producer, self.language, *self.topics, checker=["unknown"])

    def store(self, one):
        is_kept = self.random.random() < 0.7
        if self.random.random() < 0.5:
            transaction = self.submit(one, half=True)["transaction"]
            self.ask("end", transaction=transaction, commit=is_kept)
        else:
            self.due_ms[one.number] = int(time.time() * 1000) + (DELAY_MS if is_kept else LONG_DELAY_MS)
            due_there_ms = self.due_ms[one.number] + 1000 * self.site.clock.ahead
            handle = self.submit(one, deliver_at_ms=due_there_ms)["recall_handle"]
            if not is_kept:
                self.ask("recall", topic=one.topic, recall_handle=handle)
        if not is_kept:
            self.cancelled.add(one.number)
        return is_kept


class HeldTeam(Team):
    traffic_kind, topic_type = HeldTraffic, "mixed"
    topic_settings = ("--dedup-window", "2m")  # a recall would miss the copy that the client's own retry has stored

    def __init__(self, site, seed):
        super().__init__(site, LANGUAGE, seed, name="held", is_ordered=False)
        del self.topics[1:]
        [self.topic] = self.topics
        self.reads, self.judge.cancelled = {self.topic: set(TAGS)}, self.traffic.cancelled

    def outstanding(self, before):
        early = [
            number_of(one) for one in self.deliveries() if one.wall_ms < self.traffic.due_ms.get(number_of(one), 0)
        ]
        check(not early, f"the messages {early} came before their time")
        return super().outstanding(before)

    def before_holidays(self):
        """What still waits for its time becomes due when the days pass."""
        now_ms = time.time() * 1000
        self.traffic.due_ms = {number: min(due_ms, now_ms) for number, due_ms in self.traffic.due_ms.items()}

    def send_by_hand(self, *options):
        one = Sent(self.traffic.take_number(), self.topic, TAGS[0])
        return one, self.command("send", self.topic, f"{one.number} by hand", "--tag", one.tag, *options)[0]

    def draw_steps(self, long):
        return [steps.begin, decide_by_hand, *self.random.sample(STEPS, len(STEPS) if long else 2)]


def decide_by_hand(team):
    (kept, first), (dropped, second) = team.send_by_hand("--half"), team.send_by_hand("--half")
    with team.site.undisturbed():  # or the message would become due while a server is away
        recalled, delayed = team.send_by_hand("--delay", "10s")
        team.command("recall", team.topic, delayed["recallHandle"])
    team.command("transaction", "resume", first["transactionId"])
    team.command("transaction", "commit", first["transactionId"])
    team.command("transaction", "rollback", second["transactionId"])
    team.traffic.sent.append(kept)
    team.judge.cancelled.update([dropped.number, recalled.number])


STEPS = [Team.roll_out, steps.scale_to_zero, steps.kill_leader, steps.kill_server, steps.reset_back]
