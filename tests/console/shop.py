"""The data of a small shop, for the cases to look at."""

import json

from console_client import message
from harness import until


def order(number, topic="orders", **system):
    body = json.dumps(
        {"order": number, "item": ["boots", "raincoat", "lantern"][number % 3], "cents": 995 * (1 + number % 7)}
    )
    return message(topic, body, {"region": ["eu", "us"][number % 2]}, keys=[str(number)], tag="new", **system)


def with_orders(api, count):
    """Orders from 4700 on, of which the group billing has consumed none."""
    api.topic("orders", queues=2)
    api.store([order(4700 + number) for number in range(count)])
    api.group("billing", "orders")


def fail_all(server, api, group, topic, count):
    """Lets the topic's messages become dead letters of a new group."""
    api.group(group, topic, maxAttempts=1)

    def are_dead():
        server.ctl("receive", topic, "--group", group, "--max=32", "--invisible=1s", "--wait=1s")
        return int(api.figures(group)["deadLetters"]) == count

    until(are_dead, 60, "dead letters")
