"""A team whose topic is of the type lite. Each tag has channels of its own, which the members subscribe to."""

import collections

from agent import AgentError, PushConsumer
from context import check

from . import steps
from .team import MEMBERS, Team
from .traffic import MESSAGE_GROUPS, TAGS, channel_of

LANGUAGES = ["java", "go"]


class ChannelTeam(Team):
    def __init__(self, site, language, seed):
        super().__init__(site, language, seed, name="channels")
        del self.topics[1:]
        self.topic, self.mode = self.topics[0], self.random.choice(["shared", "exclusive"])
        self.is_ordered = self.traffic.is_ordered = self.traffic.has_channels = True
        self.reads = {self.topic: set(TAGS[:-1])}
        self.owners = {}  # channel -> the member that subscribed last
        self.allowed = collections.defaultdict(set)  # member -> all channels that it has ever asked for

    def channels(self, numbers=range(MESSAGE_GROUPS)):
        return [channel_of(tag, f"k{number}") for tag in sorted(self.reads[self.topic]) for number in numbers]

    def insist(self, call, channel):
        """Another team may just have killed a server."""

        def fails():
            try:
                call(channel)
            except AgentError as error:
                return [f"{call.__name__} fails: {str(error).splitlines()[:1]}"]
            return []

        self.wait(fails)

    def give(self, channel, member):
        self.note(f"{member.name} subscribes to {channel}")
        if channel in self.allowed[member]:  # it may not have heard that it lost the channel
            self.insist(member.unsubscribe, channel)
        self.allowed[member].add(channel)
        self.insist(member.subscribe, channel)
        self.owners[channel] = member

    def start_member(self, **options):
        member = self.site.start(PushConsumer, self.language, self.group, {self.topic: "*"}, lite=True, **options)
        self.note(f"{member.name} has started with {options}")
        self.members.append(member)
        self.listeners.append(member)
        for channel in self.channels(self.random.sample(range(MESSAGE_GROUPS), MESSAGE_GROUPS // 2)):
            self.give(channel, member)
        return member

    def catch_up(self, meanwhile=lambda: None):
        """First, the members take the channels that have no reader."""
        for channel in self.channels() if self.members else ():
            if self.owners.get(channel) not in self.members:
                self.give(channel, self.random.choice(self.members))
        super().catch_up(meanwhile)

    def outstanding(self, before):
        for member in self.listeners:
            strange = {one.channel for one in member.deliveries()} - self.allowed[member]
            check(not strange, f"{member.name} got {strange} without subscribing")
        return super().outstanding(before)

    def draw_steps(self, long):
        return self.random.sample(STEPS, len(STEPS) if long else 3)


def begin(team):
    limits = ["--retention-time", "1h", "--dedup-window", "2m"]
    team.command("topic", "create", team.topic, "--type", "lite", "--shards", "shard-0", *limits)
    team.command("group", "create", team.group, "--retry-delays", "1s", "--channels", team.mode)
    team.want(team.topic, team.reads[team.topic])
    team.traffic.start()
    team.traffic.burst(24)
    team.scale(MEMBERS)


def hand_over(team):
    def shuffle():
        for channel in team.channels():
            team.give(channel, team.random.choice(team.members))

    steps.in_a_rush(team, shuffle)


def read_old_channels(team):
    """All their messages are owed, except those that a reset has skipped."""
    team.reads[team.topic].add(TAGS[-1])
    team.judge.wanted[team.topic, TAGS[-1]] = team.judge.wanted[team.topic, TAGS[0]]


def come_back_later(team):
    team.scale(0)
    team.traffic.burst(24)
    team.scale(MEMBERS)


STEPS = [
    hand_over,
    read_old_channels,
    come_back_later,
    Team.roll_out,
    steps.kill_consumer,
    steps.kill_leader,
    steps.reset_back,
    steps.reset_forward,
    steps.fail_once,
]
