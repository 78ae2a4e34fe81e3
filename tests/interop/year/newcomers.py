"""Steps in which the server has to guess where a consumer goes on. It may repeat messages, but must skip none."""

import contextlib
import time

from context import check

from . import steps
from .judge import Judge, names
from .traffic import TAGS

AWAY_SECONDS = steps.FILTER_SECONDS + 70  # the server may notice late that a member has gone
ALONE_SECONDS = 3  # so long works the first member without the second


def close_group(team):
    """Its successor starts at the oldest message, so only those of deleted topics stay forbidden."""
    team.scale(0)
    team.command("group", "delete", team.group, "--force", "--purge")
    team.judge, team.listeners = Judge(team.traffic.sent, forbidden=set(range(team.topics_from))), []


def create_group(team):
    """Nobody declares its subscriptions. It is owed what is sent from now on."""
    team.command("group", "create", team.group, "--retry-delays", "1s")
    for topic, tags in team.reads.items():
        team.want(topic, tags)


def create_group_early(team):
    """The group is created before its first consumer, for a topic whose oldest messages are gone."""
    topic = team.random.choice(sorted(team.reads))
    close_group(team)
    steps.lose_oldest_messages(team, topic)
    create_group(team)
    team.traffic.burst(24, topic)
    team.scale(team.size)


@contextlib.contextmanager
def reading(team, topic, tags):
    """Members that start meanwhile take only these tags of the topic."""
    usual, team.reads[topic] = team.reads[topic], set(tags)
    yield
    team.reads[topic] = usual


@contextlib.contextmanager
def without_reader(team, topic, tag):
    """The group may pass over these messages for now, so later ones of their message groups can come first."""
    team.judge.postpone(topic, tag)
    yield
    team.judge.end_postponement(topic, tag)


def start_one_by_one(team):
    """A new group has a backlog, and two members with different tags."""
    topic, late = team.random.choice(sorted(team.reads)), team.random.choice(TAGS)
    close_group(team)
    team.reads[topic] = set(TAGS)
    create_group(team)
    with without_reader(team, topic, late):
        for tag in 4 * TAGS:
            team.traffic.burst(2, topic, tag)
        with reading(team, topic, set(TAGS) - {late}):
            team.start_member()
        team.pass_time(ALONE_SECONDS)
        with reading(team, topic, [late]):
            team.start_member()
        team.catch_up()
    team.roll_out()


def send_for_long(team, topic, tag):
    deadline = time.monotonic() + AWAY_SECONDS
    while time.monotonic() < deadline:
        team.traffic.burst(1, topic, tag)
        team.pass_time(5)


def roll_back(team, topic, tag):
    """A version that lacks the tag runs for some minutes."""
    with reading(team, topic, team.reads[topic] - {tag}):
        team.roll_out()
    send_for_long(team, topic, tag)
    team.roll_out()
    team.catch_up()


def lose_only_worker(team, topic, tag):
    """The members have different tags, and one of them is down for some minutes."""
    old = list(team.members)
    with reading(team, topic, team.reads[topic] - {tag}):
        team.start_member()
    with reading(team, topic, [tag]):
        victim = team.start_member(killable=True)
    for member in old:
        team.stop_member(member)
    team.traffic.burst(4, topic, tag)
    team.catch_up()
    team.site.kill(victim)
    team.members.remove(victim)
    team.note(f"{victim.name} was killed")
    send_for_long(team, topic, tag)
    with reading(team, topic, [tag]):
        team.start_member()
    team.catch_up()
    team.roll_out()


def bring_filter_back(team):
    """Classic members with different filters block each other's queues, so they all change theirs."""
    topic = team.random.choice(sorted(team.reads))
    if len(team.reads[topic]) == 1:
        steps.add_tag(team, topic)
    tag = team.random.choice(sorted(team.reads[topic]))
    with without_reader(team, topic, tag):
        (roll_back if team.is_classic else lose_only_worker)(team, topic, tag)


def undelete_subscription(team):
    """It is deleted by mistake while its members are away. Older programs cannot bring it back."""
    if "undelete" not in team.site.run("subscription", "--help").stdout:
        return
    topic = team.random.choice(sorted(team.reads))
    team.scale(0)
    team.traffic.burst(12, topic)
    team.command("subscription", "delete", team.group, topic, "--force")
    team.traffic.burst(12, topic)
    check(names(str(team.command("subscription", "deleted")), team.group), "the deleted subscription is not listed")
    team.command("subscription", "undelete", team.group, topic)
    team.judge.recount(team.traffic.take_number())
    team.scale(team.size)


def deal(teams, long, chance):
    """For the teams with push consumers. In a short year, one of each protocol takes a quick step."""
    classic, others = [one for one in teams if one.is_classic], [one for one in teams if not one.is_classic]
    if long:
        usual = [create_group_early, bring_filter_back, undelete_subscription]
        return {one.name: [start_one_by_one] * (not one.is_classic) + usual for one in teams}
    kinds = ((classic, create_group_early), (others, start_one_by_one))
    return {chance.choice(some).name: [step] for some, step in kinds if some}
