"""Holidays last longer than the server's retention. Each team spends them in its own way, and all return together."""

import itertools
import random
import threading
import time

from context import SECONDS, check, wait_until

from . import steps
from .clock import DAY
from .judge import unreported
from .team import Interrupted

HOLIDAY_SECONDS = 4 * DAY  # the retention is three days by default
LEAP_SECONDS = DAY // 2  # replicas agree on a new time within a second, and refuse signatures that are a day off
FILLER_BYTES = 400 << 10
FILLERS = 6  # so many close two of the log's files


def offsets(site, topic, which):
    queues = site.ask("topic", "describe", topic)["queueStates"]
    return {(one["shard"], one["queue"]): one[which] for one in queues}


def close_files(site):
    """The retention removes only closed files, so each shard gets messages that nobody reads. Returns their topics."""
    body = site.cluster.directory / "filler"
    body.write_bytes(random.randbytes(FILLER_BYTES))
    shards = ["shard-0", *(one.name for one in site.cluster.processes if one.name == "shard-1")]
    topics = [f"unread-on-{shard}-day-{site.clock.ahead // DAY}" for shard in shards]
    for shard, topic in zip(shards, topics, strict=True):
        site.ask("topic", "create", topic, "--queues", 1, "--shards", shard)
        for _ in range(FILLERS):
            site.ask("send", topic, "--file", body)
    return topics


def pass_days(site, unread):
    """The retention must then remove the oldest messages of the topics `unread`."""
    for _ in range(HOLIDAY_SECONDS // LEAP_SECONDS):
        site.clock.advance(LEAP_SECONDS)
        time.sleep(1)
    site.note("clock", f"it is day {site.clock.ahead // DAY}")

    def is_cleaned():
        return all(any(offsets(site, topic, "minOffset").values()) for topic in unread)

    wait_until(is_cleaned, "the retention keeps old messages that nobody waits for", 2 * SECONDS)
    site.await_servers()


def announce(site, teams, restarts):
    """The days pass when each of the teams has called `spend`. `restarts`: a leader is killed first."""

    def begin():
        unread = close_files(site)
        if restarts:
            site.restart(site.leader())
        pass_days(site, unread)

    site.holidays = threading.Barrier(len(teams), begin)


def spend(team, first=lambda: None):
    """The team sends nothing from `first` on, until the days have passed."""
    with team.traffic.paused():
        first()
        team.before_holidays()
        try:
            team.site.holidays.wait()
        except threading.BrokenBarrierError:
            raise Interrupted from None


def await_report(site, group):
    deadline = time.monotonic() + SECONDS
    while complaints := unreported(site.health(), group):
        check(time.monotonic() < deadline, complaints[0])
        time.sleep(1)


def keep_working(team):
    spend(team, team.catch_up)


def leave_backlog(team):
    topic = team.random.choice(sorted(team.reads))
    team.traffic.burst(12, topic, min(team.reads[topic]))
    team.traffic.burst(12)
    spend(team)
    team.balances()
    await_report(team.site, team.group)


def stay_away(team):
    team.scale(0)
    leave_backlog(team)
    team.scale(team.size)


def stay_suspended(team):
    team.command("group", "suspend", team.group)
    leave_backlog(team)
    team.command("group", "resume", team.group)


def leave_dead_letters(team):
    if team.is_ordered:  # a letter that is given back would come after newer messages, as documented
        stay_away(team)
        return
    steps.make_dead_letters(team)
    spend(team)
    team.catch_up(meanwhile=lambda: team.command("dlq", "retry", team.group))


def outlast_own_limit(team):
    """The team has given a topic a limit. That ends the messages that wait, but only those of this topic."""
    topic, ends = team.random.choice(sorted(team.reads)), {}
    team.command("topic", "update", topic, "--retention-time", "1d")
    team.scale(0)
    first = team.traffic.take_number()
    team.traffic.burst(12, topic, min(team.reads[topic]))
    team.traffic.burst(12)

    def expect_removal():
        team.judge.outlive(topic, unseen_from=first)
        ends.update(offsets(team.site, topic, "nextOffset"))

    def is_removed():
        return all(ends[queue] <= oldest for queue, oldest in offsets(team.site, topic, "minOffset").items())

    spend(team, expect_removal)
    wait_until(is_removed, f"{topic} keeps messages beyond its own limit")
    team.command("topic", "update", topic, "--retention-time", "0")
    team.scale(team.size)


PLANS = [stay_away, stay_suspended, leave_dead_letters, outlast_own_limit]


def deal(teams, guests, long, chance):
    """In a long year, a team with push consumers takes each plan, and another one stays away once."""
    dealt = {team.name: [stay_away if team.holds_messages else keep_working] for team in guests}
    others = [plan for plan in (*PLANS, keep_working) if plan is not leave_dead_letters]
    deck = [leave_dead_letters, *chance.sample(others, len(others))]
    concurrent_first = sorted(chance.sample(teams, len(teams)), key=lambda team: team.is_ordered)
    for team, plan in zip(concurrent_first, itertools.cycle(deck)):
        dealt[team.name] = chance.sample(PLANS, len(PLANS)) if long else [plan]
    return dealt


def rounds(plans):
    """`plans` has a list for each team. Returns for each holiday what the teams do in it."""
    return [
        dict(zip(plans, row, strict=True)) for row in itertools.zip_longest(*plans.values(), fillvalue=keep_working)
    ]
