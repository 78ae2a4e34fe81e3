"""Clients of a broadcast group that are gone keep their progress for a day, but raise no alarm."""

from classic_client import Client
from classic_consumer import Member
from harness import case, same, until


@case("departed clients: only a broadcast client that is there raises the alarm of losses")
def _(context):
    server = context.server("--broker.retention.check_interval=1s")
    server.ctl("topic", "create", "t", "--queues", 1, "--retention-time", "3s")
    server.ctl("group", "create", "g", "--mode", "broadcast")
    old, new = (Member(server, "g", ["t"], host + "@1") for host in ("old", "new"))
    old.poll()
    old.leave()

    def clients():
        new.heartbeat()
        return {one["clientId"]: one for one in server.json("group", "describe", "g")["broadcastClients"]}

    def all_are_removed():
        return not any(one["lag"] for one in clients().values())

    new.poll()
    until(lambda: not clients()["old@1"]["connected"], 40, "the old client is gone")
    Client(server).store("t", [b"1", b"2"])
    new.consume(2)
    until(all_are_removed, 40, "the retention removes what only the old client lacks")
    same(server.metric("fulmar_broker_lost_by_retention_total"), 0, "losses")

    Client(server).store("t", [b"3"])
    until(all_are_removed, 40, "the retention removes what the new client lacks too")
    same(server.metric("fulmar_broker_lost_by_retention_total"), 1, "losses")
