"""A team whose topic is of the type lite. Each tag has channels of its own, which the members subscribe to."""

import collections

from agent import AgentError
from context import check

from . import steps
from .team import Team
from .traffic import MESSAGE_GROUPS, TAGS, Traffic, number_of

LANGUAGES = ["java", "go"]


def channel_of(tag, message_group):
    return f"{tag}-{message_group}"


class ChannelTraffic(Traffic):
    def message_group(self, tag):
        return channel_of(tag, super().message_group(tag))

    def store(self, one):
        self.submit(one, channel=one.message_group)
        return True


class ChannelTeam(Team):
    traffic_kind = ChannelTraffic
    holds_messages = False  # a channel without a subscriber holds nothing

    def __init__(self, site, language, seed):
        super().__init__(site, language, seed, name="channels", is_ordered=True)
        del self.topics[1:]
        self.topic, self.mode = self.topics[0], self.random.choice(["shared", "exclusive"])
        self.reads = {self.topic: set(TAGS[:-1])}
        self.owners = {}  # channel -> the member that subscribed last
        self.left = {}  # member and channel -> the first message that it may not get any more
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
        self.left.pop((member, channel), None)
        self.insist(member.subscribe, channel)
        self.owners[channel] = member

    def move(self, channel, member):
        """As when a browser connects to another server."""
        for other in self.members:
            if other is not member and channel in self.allowed[other]:
                self.insist(other.unsubscribe, channel)
                self.left[other, channel] = self.traffic.take_number()
        self.give(channel, member)

    def during_lost_time(self):
        for channel in self.channels():
            self.move(channel, self.random.choice(self.members))

    def before_holidays(self):
        self.judge.allow_removal(self.topic)

    def start_member(self, **options):
        member = self.start_listener({self.topic: "*"}, lite=True, **options)
        for channel in self.channels(self.random.sample(range(MESSAGE_GROUPS), MESSAGE_GROUPS // 2)):
            self.give(channel, member)
        return member

    def read_all_channels(self):
        for channel in self.channels() if self.members else ():
            if self.owners.get(channel) not in self.members:
                self.give(channel, self.random.choice(self.members))

    def catch_up(self, meanwhile=lambda: None):
        self.read_all_channels()
        super().catch_up(meanwhile)

    def outstanding(self, before):
        for member in self.listeners:
            strange = {one.channel for one in member.deliveries()} - self.allowed[member]
            check(not strange, f"{member.name} got {strange} without subscribing")
            for one in member.deliveries():
                is_late = number_of(one) > self.left.get((member, one.channel), number_of(one))
                check(not is_late, f"{member.name} got {number_of(one)} after it had left {one.channel}")
        return super().outstanding(before)

    def draw_steps(self, long):
        return [begin, *self.random.sample(STEPS, len(STEPS) if long else 3), *[lose_only_reader] * long]


def begin(team):
    team.command("topic", "create", team.topic, "--type", "lite", "--shards", "shard-0")
    retries = ["--retry-delays", "1s", "--max-attempts", 1000]  # a handover can be slow
    team.command("group", "create", team.group, *retries, "--channels", team.mode)
    team.want(team.topic, team.reads[team.topic])
    team.traffic.start()
    team.traffic.burst(24)
    team.scale(team.size)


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
    team.scale(team.size)


def lose_only_reader(team):
    """It crashes, and stays away for longer than a client may be silent."""
    team.scale(0)
    victim = team.start_member(killable=True)
    team.catch_up()
    team.site.kill(victim)
    team.members.remove(victim)
    team.pass_time(100)
    team.await_alarm()
    team.scale(team.size)


def leave_failing_server(team):
    """Its listener fails because the browsers have gone. They come back at another server."""
    faulty = team.start_member(fail_attempts=1000)
    own = [channel for channel in team.channels() if team.owners.get(channel) is faulty]
    for channel in own:
        team.move(channel, faulty)
    team.traffic.burst(24)
    team.wait(lambda: ["the faulty member gets nothing"] * (not faulty.deliveries()))
    for channel in own:
        team.move(channel, team.members[0])
    team.catch_up()
    failures = len(faulty.deliveries())
    team.traffic.burst(24)
    team.catch_up()
    team.pass_time(2)  # two delays of its group
    check(len(faulty.deliveries()) == failures, "a member retries in a channel that it has left")
    team.stop_member(faulty)


def replay_while_some_are_offline(team):
    """The time lies after messages that nobody has read."""
    team.scale(0)
    team.traffic.burst(24)
    middle = team.site.clock.now()
    team.traffic.burst(24)
    member = team.start_member()
    team.wait(lambda: ["the member gets nothing"] * (not member.deliveries()))
    skipped = steps.reset(team, team.topic, "--time", middle, may_refuse=True)
    team.scale(team.size)
    team.read_all_channels()
    team.pay(team.topic, skipped)


STEPS = [
    leave_failing_server,
    replay_while_some_are_offline,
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
