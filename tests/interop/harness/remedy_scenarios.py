"""What an operator sees of real clients, and does about single messages."""

import time

from classic_consuming_scenarios import listen
from classic_scenarios import PATIENCE, classic_send
from context import check, has_all, ids
from scenario import ALL, CLASSIC, scenario


def eventually(find, what):
    deadline = time.monotonic() + PATIENCE
    while not (found := find()):
        check(time.monotonic() < deadline, f"never: {what}")
        time.sleep(0.2)
    return found


def holder(c, group, messages):
    """The member that holds so many, as `client list` shows it."""

    def find():
        clients = c.cluster.control("client", "list", "--group", group)
        for client in clients:
            (own,) = [one for one in client["memberships"] if one["group"] == group]
            if own["holds"] == messages and own["topics"]:
                return client, own
        return None

    return eventually(find, f"a member holds {messages} messages")


def skip_first(c, group, *options):
    first = eventually(lambda: c.cluster.control("group", "deliveries", group), "a delivery is listed")[0]
    place = [word for part in ("topic", "shard", "queue", "offset") for word in (f"--{part}", str(first[part]))]
    c.cluster.control("group", "skip", group, *place, *options)


@scenario(ALL, gateway=True)
def a_hanging_consumer_is_listed_and_disconnected(c):
    """What it held goes to the group again. It lives, and so it goes on afterwards."""
    topic, group = c.topic(queues=1), c.group()
    producer = c.producer(topic)
    hanging = c.push(group, topic, "a || b", agent=c.own_agent(), hold=True)
    sent = c.send(producer, topic, tag="a")
    check(hanging.wait(len, PATIENCE)[1], "the consumer got nothing")
    client, own = holder(c, group, 1)
    check(client["addresses"] and client["language"] and client["version"], f"it is listed as {client}")
    check((own["kind"], own["topics"]) == ("push", [{"topic": topic, "filter": "a || b"}]), f"it is listed as {own}")
    (held,) = c.cluster.control("group", "deliveries", group)

    c.cluster.control("client", "disconnect", "--", client["id"])

    eventually(
        lambda: [one for one in c.cluster.control("group", "deliveries", group) if one != held], "it comes again"
    )
    hanging.release()
    later = c.send(producer, topic, tag="b")
    check(hanging.wait(has_all([sent, later]), 2 * PATIENCE)[1], "the consumer does not go on")
    c.note = f"{client['language']} {client['version']}"


@scenario(ALL, gateway=True)
def a_message_group_goes_on_when_its_poison_is_a_dead_letter(c):
    topic, group = c.topic(kind="fifo", queues=1), c.group(ordered=True, retry_delays="1h")
    producer = c.producer(topic)
    poison = c.send(producer, topic, tag="poison", message_group="key")
    later = [c.send(producer, topic, message_group="key") for _ in range(3)]
    consumer = c.push(group, topic, fail_tag="poison")
    check(consumer.wait(len, PATIENCE)[1], "the consumer got nothing")

    skip_first(c, group, "--dead-letter")

    seen, came = consumer.wait(has_all(later), PATIENCE)
    check(came and [one for one in ids(seen) if one != poison.message_id] == ids(later), f"it got {ids(seen)}")
    letter = c.cluster.control("dlq", "export", group)
    check(letter["messageId"] == poison.message_id, f"the dead letter is {letter}")


@scenario(CLASSIC, standalone=True, gateway=True)
def an_ordered_classic_listener_goes_on_when_its_poison_is_skipped(c):
    topic, group, producer = c.topic(kind="mixed", queues=1), c.group(), c.producer()
    poison = classic_send(c, producer, topic, tag="poison")[1]
    later = [classic_send(c, producer, topic)[1] for _ in range(3)]
    push = listen(c, group, topic, agent=c.own_agent(), ordered=True, fail_tag="poison")
    client, own = holder(c, group, 4)
    check(client["classic"] and topic in [one["topic"] for one in own["queues"]], f"it is listed as {client}")

    skip_first(c, group)

    seen, came = push.wait(has_all(later), 2 * PATIENCE)
    check(came and [one for one in ids(seen) if one != poison.message_id] == ids(later), f"it got {ids(seen)}")
    c.cluster.control("client", "disconnect", "--", client["id"])
    last = classic_send(c, producer, topic)[1]
    check(push.wait(has_all([last]), 3 * PATIENCE)[1], "the consumer does not go on after it was disconnected")
    c.note = f"{client['language']} {client['version']}"
    push.stop()
