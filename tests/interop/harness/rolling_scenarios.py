"""A service is rolled out with another filter, on a topic of two shards."""

import time

from classic_consuming_scenarios import listen
from context import check, ids, receive_until, wait_until
from scenario import scenario

LANGUAGES = {"java", "java-classic", "go", "go-classic", "cpp"}
PATIENCE = 120  # classic clients ask for routes every 30 s, and share the queues anew every 20 s
OLD, NEW = "created", "created || paid"
LONG_POLL_OF_ANOTHER_TOPIC = 15
SKIPS_NOTHING_AFTER_START = 25  # seconds


def filters_of(c, group):
    rows = c.cluster.control("subscription", "list")
    return {one["expression"] for row in rows if row["group"] == group for one in row["filters"]}


def balance_of(c, group, topic):
    return next(one for one in c.cluster.control("group", "describe", group)["balances"] if one["topic"] == topic)


@scenario(LANGUAGES, own_server=True, together=True, replicas=True)
def rolling_update_of_a_filter_on_two_shards_loses_nothing(c):
    """In one group for each language, two old members are replaced by new ones, one at a time, while messages come."""
    c.cluster.await_registries()
    c.cluster.add_shard("shard-1")
    wait_until(lambda: "shard-1" in str(c.cluster.control("shard", "list")), "the registry does not know the shard")
    topic = c.name("t")
    c.cluster.control("topic", "create", topic, "--type", "normal", "--queues", 2, "--shards", "shard-0,shard-1")
    agents = {language: c.own_agent(language) for language in sorted(LANGUAGES)}
    groups = {language: c.group() for language in agents}
    producer, sent = c.producer(topic, agent=agents["java"]), []
    members = {language: [] for language in agents}

    def start(expression):
        for language, agent in agents.items():
            members[language].append(listen(c, groups[language], topic, expression, agent=agent))

    def send(*tags):
        sent.extend(c.send(producer, topic, tag=tag) for tag in tags for _ in range(12))

    def missing(language):
        return set(ids(sent)) - {one.message_id for member in members[language] for one in member.deliveries()}

    start(OLD)
    start(OLD)
    send("created")
    wait_until(lambda: not any(map(missing, agents)), "the old members do not get their messages", PATIENCE)
    for replaced in range(2):
        start(NEW)
        wait_until(lambda: all(len(filters_of(c, one)) == 2 for one in groups.values()), "no new filter", PATIENCE)
        send("paid", "created")
        time.sleep(3)  # so that the old members come to these messages
        for language in agents:
            members[language][replaced].stop()
    send("paid", "created")

    wait_until(lambda: not any(map(missing, agents)), "messages never came", PATIENCE)
    queues = c.cluster.control("topic", "describe", topic)["queueStates"]
    check(len({one["shard"] for one in queues if int(one["nextOffset"])}) == 2, "one shard got all messages")
    for language, group in groups.items():
        wait_until(lambda group=group: not balance_of(c, group, topic)["waiting"], f"{language} has a lag", PATIENCE)
        balance = balance_of(c, group, topic)
        check(balance["acknowledged"] == balance["offered"] >= len(sent), f"the balance of {language}: {balance}")


@scenario({"java", "go"}, own_server=True, replicas=True)
def a_new_filter_counts_as_soon_as_its_consumer_has_started(c):
    """The old member must not skip what is sent before the new one's first receive."""
    topic, group = c.topic(), c.group()
    producer, old = c.producer(topic), c.push(group, topic, OLD)
    first = c.send(producer, topic, tag="created")
    check(old.wait(lambda seen: first.message_id in ids(seen), PATIENCE)[1], "the old member gets nothing")
    time.sleep(SKIPS_NOTHING_AFTER_START)

    new = c.push(group, topic, "paid", agent=c.own_agent())
    sent = [c.send(producer, topic, tag="paid") for _ in range(10)]

    check(new.wait(lambda seen: set(ids(sent)) <= set(ids(seen)), PATIENCE)[1], "messages never came")

    idle = c.simple(group, topic, "shipped", agent=c.own_agent())
    kept = c.send(producer, topic, tag="shipped")
    time.sleep(LONG_POLL_OF_ANOTHER_TOPIC)
    check(kept.message_id in ids(receive_until(idle, bool, PATIENCE)), "skipped before the first receive")
