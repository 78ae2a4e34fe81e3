"""A team that does jobs for tenants in a fair group. One tenant floods it, members are slow, and a job kills them."""

import base64
import random
import types

from agent import AgentError
from context import check
from jobs import KILLS, MOST_HELD, most_crashes

from . import steps
from .judge import Sent, misjudged, starved
from .team import Team
from .traffic import TAGS, Traffic

LANGUAGES = ["java", "go", "cpp"]
TENANTS = 6
FLOOD = 250
JOB_MS = 1000  # of slow members
GRACE_MS = 500  # On a busy machine, a process lives so long after its listener has got the killing job.
ATTEMPTS = 3


class TenantTraffic(Traffic):
    """The judge does not learn of its keys, because they promise no order."""

    has_message_groups = False  # Otherwise, a property is the key.

    def store(self, one, tenant=None):
        tenant = tenant or f"tenant-{self.random.randrange(TENANTS)}"
        self.submit(
            one, **({"message_group": tenant} if self.has_message_groups else {"properties": {"tenant": tenant}})
        )
        return True

    def send_for(self, tenant, count, tag=TAGS[0]):
        """Returns the numbers of the messages that were stored. One that kills is not owed."""
        numbers = set()
        for _ in range(count):
            one = Sent(self.take_number(), self.topics[0], tag)
            with self.site.undisturbed():
                try:
                    self.store(one, tenant)
                except AgentError:  # The client may still wait for a server that has just come back.
                    continue
            numbers.add(one.number)
            self.sent += [one] * (tag != KILLS)
        return numbers


class JobTeam(Team):
    traffic_kind = TenantTraffic

    def __init__(self, site, seed):
        chance = random.Random(f"{seed}/kind of jobs")
        super().__init__(site, chance.choice(LANGUAGES), seed, name="jobs", is_ordered=False)
        self.reads = {self.topics[0]: set(TAGS)}
        self.traffic.has_message_groups = chance.random() < 0.5
        if self.traffic.has_message_groups:
            self.topic_type = "fifo"
        else:
            self.topic_settings = ("--fair-key", "tenant")
        self.group_settings = ("--order", "fair", *chance.choice([(), ("--max-per-key", 8), ("--max-per-member", 30)]))

    def draw_steps(self, long):
        """Its own steps come first, while its members still take every tag."""
        usual = [step for step in steps.QUICK if step is not steps.add_queues]
        usual += [] if self.traffic.has_message_groups else [steps.add_queues, steps.add_shard]
        own = [flood_one_tenant, slow_down, send_killing_job] if long else [flood_one_tenant]
        return [steps.begin, *own, *self.random.sample(usual, len(usual) if long else 1)]

    def lose_leader(self):
        with self.site.alone():
            self.site.restart(self.site.leader())


def flood_one_tenant(team):
    """Quiet tenants send behind a flood. The leader that has stored it all is not the one that delivers it."""
    team.scale(0)
    flood = team.traffic.send_for("noisy", FLOOD)
    quiet = set().union(*(team.traffic.send_for(f"quiet-{number}", 1) for number in range(3)))
    team.lose_leader()
    team.scale(team.size)
    team.catch_up()
    late = starved(team.judge.processed, flood, quiet)
    check(not late, "; ".join(late))


def slow_down(team):
    """The only member needs a second for each job. It holds little, and so it does under the next leader."""
    team.scale(0)
    for number in range(TENANTS):
        team.traffic.send_for(f"tenant-{number}", FLOOD // 4)
    slow = team.start_member(work_ms=JOB_MS)

    def watch():
        """Another team may kill a leader too, whose successor does not know who holds the earlier messages."""
        enough = len(slow.deliveries()) + 60

        def is_watched():
            held = team.site.ask("group", "describe", team.group)["inFlight"]
            check(held <= 2 * MOST_HELD, f"a slow member holds {held} messages")
            return [f"the slow member has begun only {len(slow.deliveries())} jobs"] * (len(slow.deliveries()) < enough)

        team.wait(is_watched)

    watch()
    team.lose_leader()
    watch()
    team.start_member()
    team.stop_member(slow)
    team.scale(team.size)


def forget_unfinished(team, member):
    """A listener reports a job when it begins. Those that were still at work in the crash must come again."""
    begun = member.deliveries()
    crash_ms = max(one.wall_ms for one in begun)
    finished = [one for one in begun if one.wall_ms + JOB_MS <= crash_ms + GRACE_MS and one.tag != KILLS]
    team.listeners[team.listeners.index(member)] = types.SimpleNamespace(name=member.name, deliveries=finished.copy)


def send_killing_job(team):
    """A supervisor starts the only member again and again. The leader is killed during the search."""

    def dead_letters():
        return [
            int(base64.b64decode(one["bodyBase64"]).split()[0]) for one in team.command("dlq", "export", team.group)
        ]

    team.scale(0)
    team.command("group", "update", team.group, "--max-attempts", ATTEMPTS)
    team.traffic.burst(20, team.topics[0])
    team.traffic.send_for("tenant-0", 5)
    killers = set()
    while not killers:
        killers = team.traffic.send_for("tenant-0", 1, KILLS)
    team.traffic.burst(20, team.topics[0])
    most, crashes, loses_leader_at = 2 * most_crashes(MOST_HELD, ATTEMPTS), 0, team.random.randint(1, ATTEMPTS - 1)

    def has_ended(member):
        return member.agent.process.poll() is not None

    while not dead_letters() and crashes <= most:
        team.command("group", "suspend", team.group)  # Otherwise, the job could end the member during its start.
        member = team.start_member(killable=True, exit_tag=KILLS, work_ms=JOB_MS)
        team.command("group", "resume", team.group)
        team.wait(lambda member=member: ["the killing job waits"] * (not has_ended(member) and not dead_letters()), 2)
        crashes += has_ended(member)
        if has_ended(member):
            team.members.remove(member)
            team.site.kill(member)
            forget_unfinished(team, member)
        if crashes == loses_leader_at:
            team.lose_leader()

    wrong = misjudged(dead_letters(), min(killers), crashes, most)
    check(not wrong, "; ".join(wrong))
    team.command("dlq", "dismiss", team.group)
    team.command("group", "update", team.group, "--max-attempts", 17)
    team.scale(team.size)
    team.roll_out()
