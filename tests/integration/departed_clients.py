"""What is left of a classic client that has gone does not bring back what an operator has deleted since."""

import signal

from classic_consumer import UNREGISTER, Member
from classic_groups import fill
from classic_port import SUCCESS
from classic_producer import Producer
from harness import case, same, until
from shards import MOVE_SECONDS, Shards


@case("departed clients: a new leader does not bring back the subscription or the group of one", gate=True)
def _(context):
    shards = Shards(context, "a")
    shards.ctl("topic", "create", "t", "--queues", 1)
    fill(shards.registry, 1)
    members = [Member(shards.registry, group, ["t"]) for group in ("unsubscribed", "deleted")]
    for member in members:
        member.consume(1)
        same(member.ask(UNREGISTER, clientID=member.client, consumerGroup=member.group), (SUCCESS, ""))
    shards.ctl("subscription", "delete", "unsubscribed", "t", "--force")
    shards.ctl("group", "delete", "deleted", "--force")

    shards.brokers["a"].close()
    shards.brokers["a"].start()

    # This call follows whatever the gateway repeats for the client.
    for member in members:
        until(lambda member=member: Producer.offer(member, "t", b"m").code == SUCCESS, MOVE_SECONDS, "a send")
    same([one["name"] for one in shards.json("group", "list")], ["unsubscribed"])
    same([one for one in shards.json("group", "describe", "unsubscribed")["queueStates"] if one["topic"] == "t"], [])


@case("departed clients: a deleted subscription stays away, whenever the server dies", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1)
    fill(server, 1)
    groups = ("before", "after")
    members = [Member(server, group, ["t"]) for group in groups]
    for member in members:
        member.consume(1)

    for group in groups:
        server.ctl("subscription", "delete", group, "t", "--force")
        server.stop(signal.SIGKILL)
        server.start()

    for group in groups:
        same([one for one in server.json("group", "describe", group)["queueStates"] if one["topic"] == "t"], [], group)
