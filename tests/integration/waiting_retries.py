"""An ordered group whose database is down, so that every message waits for its retry."""

import os
import signal
import time
from collections.abc import Iterator

from changing_members import SECONDS, Machines, Peer
from harness import Context, Server, case, check, same, until
from promise_table.grpc_wire import decode, encode
from streams import MESSAGE_GROUP, Consumer, store

WAITING = int(os.environ.get("FULMAR_WAITING_RETRIES", "1000000"))
BATCH, BATCHES_IN_CALL = 1000, 20
# A group gets no new messages while ten times its limit wait.
ROOM = (
    "--broker.receive.max_in_flight_per_group=200000",
    "--broker.log.segment_bytes=64MiB",
    "--offset.log.segment_bytes=64MiB",
)
RETRY = 1  # of Settle.Action
WAITING_ID = b"0123456789abcdef0123456789abcdef"


def ordered_batches(first: int, end: int) -> Iterator[bytes]:
    """Each message has an id and a message group of its own."""
    one = encode({1: {3: {3: WAITING_ID, MESSAGE_GROUP: WAITING_ID}, 4: "x"}})
    for begin in range(first, end, BATCH):
        numbers = range(begin, min(begin + BATCH, end))
        yield b"".join(one.replace(WAITING_ID, b"%032x" % number) for number in numbers) + encode({2: "orders"})


def fail_all(server: Server, messages: int) -> None:
    server.ctl("topic", "create", "orders", "--type", "fifo", "--queues", 1)
    server.ctl("group", "create", "g", "--retry-delays", "30m")
    for first in range(0, messages, BATCH * BATCHES_IN_CALL):
        store(server, *ordered_batches(first, min(first + BATCH * BATCHES_IN_CALL, messages)))
    consumer = Consumer(server, topic="orders", max_messages=BATCH)
    while messages > 0:
        response = consumer.receive()
        check(response is not None, f"{messages} messages have not come: {consumer.end}")
        for batch in map(decode, response[2]):
            messages -= len(batch[3])
            consumer.send({2: {1: batch[1][0], 2: RETRY}})
    consumer.finish()


def pass_new_message(server: Server, body: str) -> None:
    def is_sent() -> bool:
        return bool(server.run_ctl("send", "orders", body, "--message-group", body).returncode == 0)

    until(is_sent, SECONDS, "the shard takes a message")
    got = server.json("receive", "orders", "--group", "g", "--max", 1, "--wait", "20s", "--ack")
    same([one["body"] for one in got], [body], "what the group gets while the others wait")


def elections(servers: list[Server]) -> int:
    return sum(event["event"] == "shard_leads" for server in servers for event in server.events())


@case("waiting retries: three peers with a million of them lose their leader, and elect exactly one", sanitized=False)
def _(context: Context) -> None:
    cluster = Machines(context, *ROOM, form=Peer)
    leader, *others = (peer.server for peer in cluster.all)
    cluster.lead_with(cluster.all[0])
    fail_all(leader, WAITING)
    pass_new_message(leader, "before")
    time.sleep(1)  # The next leader may repeat what was acknowledged within the last flush interval.
    before = elections(others)

    leader.stop(signal.SIGKILL)

    until(lambda: elections(others) > before, SECONDS, "another peer leads")
    for number in range(20):  # Meanwhile, the new leader writes all progress again.
        pass_new_message(others[0], f"after-{number}")
    same(elections(others) - before, 1, "the leaders since the kill")
