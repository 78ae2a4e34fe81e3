"""What a team does in a year. Each step begins and ends with running members and traffic."""

import concurrent.futures
import json
import time

from context import check

from .judge import STALL_SECONDS, Judge
from .team import expression
from .traffic import TAGS

FILTER_SECONDS = 120  # a filter counts for so long after its last member has left
NO_SUCH_COMMAND = 2  # an exit code of an older fulmarctl


def create_topics(team):
    kind = team.topic_type or ("fifo" if team.is_ordered else "normal")
    for topic in team.topics:
        team.command("topic", "create", topic, "--type", kind, "--shards", "shard-0", *team.topic_settings)
    team.has_moved = False
    team.topics_from = team.traffic.next_number


def ask_for_older_messages(team, topic):
    """Those from before the group's start may come from now on. Those of a deleted topic still may not."""
    team.judge.forbidden -= {
        one.number for one in team.traffic.sent if one.topic == topic and one.number >= team.topics_from
    }


def declare(team, topic):
    team.command("subscription", "create", team.group, topic, "--from", "latest")
    team.want(topic, team.reads[topic])


def found_group(team, declared):
    """Starts the group, its traffic and its members. A declared one has a backlog first, at which somebody may look."""
    team.command("group", "create", team.group, "--retry-delays", "1s", *team.group_settings)
    for topic in team.reads if declared else ():
        declare(team, topic)
    team.traffic.start()
    if declared:
        team.traffic.burst(24)
        if team.random.random() < 0.5:
            look(team)
    team.scale(team.size)


def begin(team):
    create_topics(team)
    found_group(team, declared=team.random.random() < 0.5)


def catch_up(team):
    team.catch_up()


def end(team):
    """Without traffic, each message group must be at its last message, and the balance must agree."""
    team.traffic.stop()
    team.catch_up()
    team.wait(lambda: team.outstanding(team.traffic.next_number) or team.unsettled(), pause=1)


# Rolling updates.


def lose_oldest_messages(team, topic):
    """Of a topic that no group reads. Its owner gives it a limit for a while."""

    def keeps_its_first_messages():
        queues = team.site.ask("topic", "describe", topic)["queueStates"]
        return not any(one["minOffset"] for one in queues)

    team.traffic.burst(12, topic)
    team.command("topic", "update", topic, "--retention-time", "1s")
    deadline = time.monotonic() + 2 * STALL_SECONDS
    while keeps_its_first_messages():
        check(time.monotonic() < max(deadline, team.site.back_since + STALL_SECONDS), f"nothing leaves {topic}")
        team.pass_time(0.5)
    team.command("topic", "update", topic, "--retention-time", "0")


def add_topic(team):
    """Rolls out a version that also reads a topic whose oldest messages are gone."""
    if len(team.reads) == len(team.topics):
        drop_topic(team)
    [topic] = set(team.topics) - set(team.reads)
    lose_oldest_messages(team, topic)
    team.reads[topic] = set(team.random.sample(TAGS, team.random.randint(2, 3)))
    if team.random.random() < 0.25:
        declare(team, topic)
    team.roll_out()


def drop_topic(team):
    if len(team.reads) == 1:
        add_topic(team)
    topic = team.random.choice(team.topics)
    team.give_up(topic)
    del team.reads[topic]
    team.roll_out()
    team.command("subscription", "delete", team.group, topic, "--force")
    team.judge.offered.pop(topic, None)
    ask_for_older_messages(team, topic)  # it may begin anew


def add_tag(team, topic=None):
    topic = topic or team.random.choice(sorted(team.reads))
    if len(team.reads[topic]) == len(TAGS):
        drop_tag(team, topic)
    team.reads[topic].add(team.random.choice(sorted(set(TAGS) - team.reads[topic])))
    team.roll_out()


def drop_tag(team, topic=None, ends_filter=True):
    """The deployment ends the old filter afterwards, so that the group need not wait for it."""
    topic = topic or team.random.choice(sorted(team.reads))
    if len(team.reads[topic]) == 1:
        add_tag(team, topic)
    tag = team.random.choice(sorted(team.reads[topic]))
    team.give_up(topic, [tag])
    team.reads[topic].remove(tag)
    team.roll_out()
    if ends_filter or team.declares_tags:  # a declared filter would never end by itself
        filters = ["--tag", expression(team.reads[topic])] if team.declares_tags else ["--from-members"]
        done = team.site.run("subscription", "update", team.group, topic, *filters)
        team.note(f"ends the old filter with {filters}: exit {done.returncode}")
        check(done.returncode in (0, NO_SUCH_COMMAND), f"fulmarctl subscription update: {done.stderr}")


def drop_tag_and_wait(team):
    drop_tag(team, ends_filter=False)


# Consumers and servers come and go.


def scale_to_zero(team, seconds=0):
    team.scale(0)
    team.traffic.burst(12)
    team.pass_time(seconds)
    if seconds or team.random.random() < 0.5:
        look(team)
    team.scale(team.size)


def scale_to_zero_for_long(team):
    scale_to_zero(team, FILTER_SECONDS + 10)


def forget_to_start(team):
    """The members stay away until health says so."""
    team.scale(0)
    team.traffic.burst(12)
    team.await_alarm()
    team.scale(team.size)


def in_a_rush(team, befall):
    """Calls `befall` while the members work through a backlog."""
    team.command("group", "suspend", team.group)
    team.traffic.burst(60, team.random.choice(sorted(team.reads)))

    def calls():
        return sum(len(member.deliveries()) for member in team.members)

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        # The backlog may be gone when the command returns. Some clients pause for long, and it befalls those at rest.
        enough, deadline = calls() + 8, time.monotonic() + 3
        thread.submit(team.site.cluster.control, "group", "resume", team.group)
        while calls() < enough and time.monotonic() < deadline:
            team.pass_time(0.003)
        befall()
    team.command("group", "resume", team.group)  # the first one may have lost its server


def kill_consumer(team):
    victim = team.start_member(killable=True)
    team.stop_member(team.members[0])
    in_a_rush(team, lambda: team.site.kill(victim))
    team.members.remove(victim)
    team.note(f"{victim.name} was killed")
    team.scale(team.size)


def crash(team, choose):
    """Kills the server that `choose` returns, and starts it again."""
    with team.site.alone():
        victim = choose()
        in_a_rush(team, lambda: team.site.restart(victim))


def kill_leader(team):
    crash(team, team.site.leader)


def kill_server(team):
    processes, place = team.site.cluster.processes, team.random.random()  # another team may have added a shard
    crash(team, lambda: processes[int(place * len(processes))])


# Topics grow.


def restart_producer(team):
    """It would learn of a new route only after 30 s."""
    team.traffic.stop()
    team.traffic.start()
    team.traffic.burst(24)


def add_queues(team):
    if team.is_ordered:  # the number of its queues is fixed
        return
    topic = team.random.choice(sorted(team.reads))
    team.command("topic", "update", topic, "--queues", team.site.ask("topic", "describe", topic)["queues"] + 2)
    restart_producer(team)


def start_second_shard(site):
    """Returns whether the cluster can have one."""
    if site.cluster.processes[0].role == "standalone":
        return False
    with site.alone():
        if not any(process.name == "shard-1" for process in site.cluster.processes):
            site.cluster.add_shard("shard-1")
            site.await_servers()
    return True


def leave_counts_behind(team):
    """As docs/limits.md says, the balance loses what ended on a shard that the topic has left."""
    team.judge.recount(team.traffic.take_number())


def add_shard(team):
    """Topics with message groups move to the second shard, and the others spread over both."""
    if team.has_moved or not start_second_shard(team.site):
        return
    team.has_moved = True
    for topic in team.topics:
        team.command("topic", "update", topic, "--shards", "shard-1" if team.is_ordered else "shard-0,shard-1")
    restart_producer(team)
    if team.is_ordered:
        leave_counts_behind(team)


# Operators.


def look(team):
    """Receives a message with one of the group's tags, and does not acknowledge it."""
    topic = team.random.choice(sorted(team.reads))
    tag = team.random.choice(sorted(team.reads[topic]))
    team.command("receive", topic, "--group", team.group, "--tag", tag, "--max", 4, "--wait", "1s", "--invisible", "1s")


def reset_back(team):
    topic = team.random.choice(sorted(team.reads))
    ask_for_older_messages(team, topic)
    in_a_rush(team, lambda: team.command("group", "reset-offset", team.group, "--topic", topic, "--to", "earliest"))


def reset(team, topic, *where, may_refuse=False):
    """Returns how many messages the command says that it has skipped."""
    said = team.command("group", "reset-offset", team.group, "--topic", topic, *where, may_refuse=may_refuse)
    return said[0].get("skipped", 0) if said else 0


def reset_forward(team):
    topic, skipped = team.random.choice(sorted(team.reads)), []
    in_a_rush(team, lambda: skipped.append(reset(team, topic, "--to", "latest")))
    team.pay(topic, *skipped)
    team.traffic.burst(12, topic)


def finalize(team):
    team.command("--timeout=20s", "cluster", "finalize")


# Failing listeners.


def try_faulty_version(team, fail_attempts, is_noticed):
    """One more member runs beside the others until `is_noticed(member)`."""
    faulty = team.start_member(fail_attempts=fail_attempts)

    def is_unnoticed():
        topic = min(team.reads)
        team.traffic.burst(6, topic, min(team.reads[topic]))
        return ["the faulty member gets too few messages"] * (not is_noticed(faulty))

    team.wait(is_unnoticed)
    team.stop_member(faulty)


def fail_once(team):
    try_faulty_version(team, 1, lambda faulty: sum(one.fails for one in faulty.deliveries()) >= 2)


def make_dead_letters(team):
    def has_two(_):
        listed = team.site.run("dlq", "list", team.group).stdout.splitlines()
        return sum(json.loads(line).get("state") != "handled" for line in listed) >= 2

    team.command("group", "update", team.group, "--max-attempts", 1)
    try_faulty_version(team, 1000, has_two)
    team.command("group", "update", team.group, "--max-attempts", 17)


def with_dead_letters(team, remedy):
    """Calls `remedy` until nothing is missing."""
    if team.is_ordered:  # a letter that is given back would come after newer messages, as documented
        fail_once(team)
        return
    make_dead_letters(team)
    team.catch_up(meanwhile=remedy)


def retry_dead_letters(team):
    with_dead_letters(team, lambda: team.command("dlq", "retry", team.group))


def use_names_again(team):
    """Deletes a group that has had retries, and perhaps its topics. Their successors must get nothing of theirs."""
    fail_once(team)
    team.catch_up()
    team.scale(0)
    team.traffic.stop()
    team.command("group", "delete", team.group, "--force")
    deletes_topics = team.random.random() < 0.5
    if deletes_topics:
        for topic in team.topics:
            team.command("topic", "delete", topic, "--force")
        create_topics(team)
    team.judge, team.listeners = Judge(team.traffic.sent), []
    team.judge.forbidden = {one.number for one in team.traffic.sent if deletes_topics or one.topic in team.reads}
    found_group(team, declared=not deletes_topics or team.random.random() < 0.5)


QUICK = [
    add_topic,
    drop_topic,
    add_tag,
    drop_tag,
    scale_to_zero,
    kill_consumer,
    kill_leader,
    add_queues,
    look,
    reset_back,
    reset_forward,
    fail_once,
    retry_dead_letters,
    use_names_again,
]
# These can make a group wait for a minute or two.
SLOW = [drop_tag_and_wait, scale_to_zero_for_long, forget_to_start, kill_server, add_shard, add_shard]
