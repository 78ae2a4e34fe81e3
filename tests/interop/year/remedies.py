"""What an operator does to one team's group and topics. No command may cost more than it says."""

import base64
import contextlib

import server
from context import check

from . import steps
from .team import expression
from .traffic import TAGS, number_of


def number_in(printed):
    return int(base64.b64decode(printed["bodyBase64"]).partition(b" ")[0])


def settle_by_hand(team):
    """While no member runs, it takes four messages and does something else with each."""
    topic = team.random.choice(sorted(team.reads))
    own = ("--group", team.group)
    unwanted = set(TAGS) - team.reads[topic]

    def clear_the_way():
        """A guest skips nothing, so the messages that only members would skip hold up those behind them."""
        tags = ", ".join(f"'{tag}'" for tag in sorted(unwanted))  # `--tag` is refused for tags that the group skips.
        team.command("receive", topic, *own, "--sql", f"TAGS IN ({tags})", "--max", 8, "--ack", "--wait", "1s")

    def take():
        wish = ("--tag", expression(team.reads[topic]), "--max", 1, "--invisible", "10m", "--wait", "2s")
        taken = []

        def gets_nothing():
            taken.extend(team.command("receive", topic, *own, *wish))
            if not taken and team.is_ordered and unwanted:
                clear_the_way()
            return ["receive gets nothing"] * (not taken)

        team.wait(gets_nothing)
        return taken[0]

    team.scale(0)
    for tag in (*sorted(unwanted), min(team.reads[topic])):
        team.traffic.burst(12, topic, tag)
    with team.site.undisturbed():  # a crash would forget the last deliveries
        acknowledged = take()
        team.command("ack", topic, acknowledged["receiptHandle"], *own)
        skipped = take()
        [held] = team.command("group", "deliveries", team.group, "--held")  # it may be a retry, in another topic
        place = next(one for one in held if "fulmarctl" in one["clientId"])
        where = (f"--{key}={place[key]}" for key in ("topic", "shard", "queue", "offset"))
        team.command("group", "skip", team.group, *where)
        team.judge.excused.update(map(number_in, (acknowledged, skipped)))
        team.command("give-back", topic, take()["receiptHandle"], *own)
    take()
    team.command("group", "deliver-now", team.group, "--held")
    team.scale(team.size)


def replay_by_time(team):
    """The time lies within a backlog, so some queues may be ahead of it and others behind."""
    topic, skipped = team.random.choice(sorted(team.reads)), []
    team.command("group", "suspend", team.group)
    team.traffic.burst(12, topic)
    middle = team.site.clock.now()
    steps.in_a_rush(team, lambda: skipped.append(steps.reset(team, topic, "--time", middle, may_refuse=True)))
    team.pay(topic, *skipped)


def disconnect_member(team):
    def disconnect():
        # After another team's crash, the server may know no member yet. One that it knows may just have ended.
        for client in sorted(team.site.ask("group", "describe", team.group)["clients"])[:1]:
            team.note(f"disconnects {client}: exit {team.site.run('client', 'disconnect', client).returncode}")

    steps.in_a_rush(team, disconnect)


def redrive_dead_letters(team):
    steps.with_dead_letters(team, lambda: team.command("dlq", "redrive", team.group))


def dismiss_dead_letters(team):
    def dismiss():
        named = {one["messageId"] for one in team.command("dlq", "dismiss", team.group)}
        team.judge.excused.update(number_of(one) for one in team.deliveries() if one.message_id in named)

    steps.with_dead_letters(team, dismiss)


@contextlib.contextmanager
def by_mistake(team):
    """Consumers that go on under new names would repeat old messages. So the ordered ones stop, and so do those that
    must not get old messages."""
    if team.is_ordered or team.judge.forbidden:
        team.scale(0)
    yield
    team.judge.recount(team.traffic.take_number())
    team.scale(team.size)
    team.catch_up()


def newest_deleted(team, kind, name):
    [deleted] = team.command(kind, "deleted")
    return max((one for one in deleted if one["name"] == name), key=lambda one: one["deleted"])["id"]


def undelete_group(team):
    with by_mistake(team):
        team.command("group", "delete", team.group, "--force")
        its_id = newest_deleted(team, "group", team.group)
        team.traffic.burst(24)
        team.pass_time(3)
        team.command("group", "undelete", team.group, "--id", its_id, "--replace")
    for one in team.command("group", "deleted")[0]:
        if one["name"] == team.group:
            team.command("group", "purge", team.group, "--id", one["id"])


def create_again(team, topic):
    """Its producer goes on sending, but only older servers take that as a reason to create the topic."""
    team.traffic.burst(24, topic)
    if server.is_older(team.site.cluster.binaries):
        return
    check(team.site.run("topic", "describe", topic).returncode != 0, "a client has brought the deleted topic back")
    team.command("topic", "create", topic, "--type", team.topic_type or "normal")
    steps.restart_producer(team)
    team.traffic.burst(24, topic)


def undelete_topic(team):
    """Somebody creates the topic again for its producer. That of an ordered team stops, because a merge cannot keep the order."""
    topic = team.random.choice(sorted(team.reads))
    with by_mistake(team):
        if team.is_ordered:
            team.traffic.burst(12, topic)
            team.traffic.stop()
        team.command("topic", "delete", topic, "--force")
        its_id = newest_deleted(team, "topic", topic)
        if not team.is_ordered:
            create_again(team, topic)
        team.command("topic", "undelete", topic, "--id", its_id, "--replace")
        if any(one["name"] == topic and not one.get("keptUntil") for one in team.command("topic", "deleted")[0]):
            merged = team.site.run("topic", "merge", topic, "--force")
            check(merged.returncode in (0, steps.NO_SUCH_COMMAND), f"fulmarctl topic merge: {merged.stderr}")
        steps.restart_producer(team)
    for one in team.command("topic", "deleted")[0]:
        if one["name"] == topic:
            check(one.get("keptUntil"), f"a topic is still set aside after the merge: {one}")
            team.command("topic", "purge", topic, "--id", one["id"])


STEPS = [
    settle_by_hand,
    replay_by_time,
    disconnect_member,
    redrive_dead_letters,
    dismiss_dead_letters,
    undelete_group,
    undelete_topic,
]
