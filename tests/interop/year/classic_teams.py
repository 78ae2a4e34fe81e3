"""Teams that use the classic Java client in other ways than with a push consumer of a clustering group."""

import re
import time

from context import check
from jobs import choose_pop

from . import steps
from .simple_team import Poller
from .team import Team
from .traffic import TAGS, Traffic

LANGUAGE = "java-classic"
OPENS_SECONDS = 90  # docs/scaling.md says 70


class ClassicTeam(Team):
    """It reads all tags of one topic."""

    def __init__(self, site, seed, is_ordered=False):
        super().__init__(site, LANGUAGE, seed, self.name, is_ordered)
        del self.topics[1:]
        [self.topic] = self.topics
        self.reads = {self.topic: set(TAGS)}

    def draw_steps(self, long):
        """Its own step is always among them."""
        return [
            steps.begin,
            *self.own_steps,
            *self.random.sample(self.usual_steps, len(self.usual_steps) if long else 1),
        ]

    def more_queues(self, **options):
        queues = self.site.ask("topic", "describe", self.topic)["queues"]
        return self.command("topic", "update", self.topic, "--queues", queues + 2, **options)


def replay_and_roll_out(team):
    """The members have fetched the whole replay, but their applications are still busy when they end."""
    team.traffic.burst(200)
    team.catch_up()
    team.wait(lambda: ["the members have not saved their offsets"] * (team.balances()[0]["waiting"] > 20))
    for member in team.members:
        member.seconds = 60
    team.since_ms = time.time() * 1000
    steps.reset(team, team.topic, "--to", "earliest")
    team.pass_time(8)
    team.scale(0)
    team.scale(team.size)


class PullTeam(ClassicTeam):
    name = "pull"
    own_steps = (replay_and_roll_out,)
    usual_steps = (Team.roll_out, steps.scale_to_zero, steps.kill_leader, steps.add_queues, steps.reset_forward)

    def start_member(self):
        return self.join(self.site.adopt(Poller(self)))


def check_pops(team):
    team.traffic.burst(8)
    team.catch_up()
    check(all("POP_CK" in one.properties for one in team.deliveries()), "the members pull instead of popping")


class PopTeam(ClassicTeam):
    name = "pop"
    own_steps = (check_pops,)
    usual_steps = (Team.roll_out, steps.kill_consumer, steps.kill_leader, steps.reset_back, steps.fail_once)

    def start_member(self, **options):
        if not self.listeners:
            choose_pop(self.site.entrance(), self.group, self.topic)
        return super().start_member(pop=True, **options)


def add_queues_under_broadcast(team):
    """A member that has just started asks for its next route after 30 s."""
    team.scale(0)
    team.scale(1)
    team.more_queues()
    steps.restart_producer(team)


def use_new_queues(team):
    def awaits_readers():
        described = team.site.ask("topic", "describe", team.topic)
        return described.get("awaitsReaders", False)

    began = time.monotonic()
    while awaits_readers():
        is_in_time = time.monotonic() < max(began, team.site.back_since) + OPENS_SECONDS
        check(is_in_time, "the new queues still take no sends")
        team.pass_time(2)
    steps.restart_producer(team)
    team.traffic.burst(48)
    queues = team.site.ask("topic", "describe", team.topic)["queueStates"]
    check(all(one["nextOffset"] for one in queues), f"some queues get no messages: {queues}")


class BroadcastTeam(ClassicTeam):
    """Its one member keeps its own offsets, and a new one begins at the end."""

    name, size = "broadcasting", 1
    holds_messages = False  # it has no subscription
    own_steps = (add_queues_under_broadcast,)
    usual_steps = (steps.kill_leader,)

    def draw_steps(self, long):
        return [begin_broadcast, *super().draw_steps(long)[1:], *[steps.add_shard, use_new_queues] * long]

    def start_member(self):
        return super().start_member(broadcast=True)

    def stop_member(self, member):
        self.give_up(self.topic)
        super().stop_member(member)

    def before_restore(self):
        self.judge.wanted.clear()
        self.scale(0)

    def unsettled(self):
        return []

    def shows_no_lag(self, why):
        return False

    def seems_well(self):
        return False


def begin_broadcast(team):
    steps.create_topics(team)
    steps.found_group(team, declared=False)


class SelectorTraffic(Traffic):
    def store(self, one):
        self.submit(one, how="key", key=one.message_group)
        return True


def change_with_backlog(team, change):
    """The members are suspended or stopped. If the command refuses, the team does what it says."""
    is_stopped = team.random.random() < 0.5
    team.scale(0) if is_stopped else team.command("group", "suspend", team.group)
    team.traffic.burst(60)
    if change() is None:
        team.traffic.stop()
        team.command("group", "resume", team.group)
        team.scale(team.size)
        team.wait(lambda: ["the command refuses"] * (change() is None), pause=2)
    steps.restart_producer(team)
    team.scale(0)
    team.command("group", "resume", team.group)
    team.scale(team.size)


def add_queues_with_backlog(team):
    change_with_backlog(team, lambda: team.more_queues(may_refuse=True))


def move_with_backlog(team):
    if steps.start_second_shard(team.site):
        team.has_moved = True
        move = ("topic", "update", team.topic, "--shards", "shard-1")
        change_with_backlog(team, lambda: team.command(*move, may_refuse=True))
        steps.leave_counts_behind(team)


def replay_across_change(team):
    """The replay must warn that keys have moved. The team then resets the group once more, as the warning says."""
    replay, said = ("group", "reset-offset", team.group, "--topic", team.topic, "--to", "earliest"), []

    def queues():
        described = team.site.ask("group", "describe", team.group)
        return [one for one in described["queueStates"] if one["topic"] == team.topic]

    steps.ask_for_older_messages(team, team.topic)
    steps.in_a_rush(team, lambda: said.append(team.site.run(*replay)))
    moved = re.search(r"--time (\S+)", said[0].stderr)
    check(said[0].returncode == 0 and moved, f"the replay does not say how to restore the order: {said[0].stderr}")
    ends = {one["queue"]: one["nextOffset"] for one in queues()}
    team.wait(lambda: [f"the replay has not ended: {one}" for one in queues() if one["cursor"] < ends[one["queue"]]])
    steps.reset(team, team.topic, "--time", moved[1])


class SelectorTeam(ClassicTeam):
    """Its producer chooses a queue for each key, and its listeners are ordered."""

    name, traffic_kind, topic_type = "selector", SelectorTraffic, "normal"
    own_steps = (add_queues_with_backlog,)
    usual_steps = (Team.roll_out, steps.scale_to_zero, steps.kill_leader, replay_across_change)

    def __init__(self, site, seed):
        super().__init__(site, seed, is_ordered=True)

    def draw_steps(self, long):
        return super().draw_steps(long) + [move_with_backlog] * long


def change_kind_of_client(team):
    """One member after the other, from the classic client to the gRPC one or back."""
    team.is_classic = not team.is_classic
    team.language = LANGUAGE if team.is_classic else "java"
    steps.in_a_rush(team, team.roll_out)


class MixedTeam(ClassicTeam):
    name = "mixed"
    own_steps = (change_kind_of_client, steps.fail_once, change_kind_of_client)
    usual_steps = (steps.kill_leader, steps.reset_back)


KINDS = [PullTeam, PopTeam, BroadcastTeam, SelectorTeam, MixedTeam]
