"""Go's ordered listener gives a queue up without releasing its lock."""

import time

from classic_consumer import Member
from harness import case, check, same, until
from streams import MESSAGE_GROUP, Consumer, batch, store

LEASE_SECONDS = 60


@case("abandoned locks: a stream gets the queue when the lock ends, in order, although its owner stays in the group")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "fifo", "--queues", 2)
    store(server, batch(list("01234"), system={MESSAGE_GROUP: "k"}))
    member = Member(server, "g", ["t"])
    locked_at = time.monotonic()
    same(member.lock("t", 0, 1), [0, 1])
    (dropped,) = (queue for queue in (0, 1) if member.pull("t", 0, queue).messages)
    stream = Consumer(server)
    until(lambda: len(member.members()) == 2, 30, "the stream is a member")

    member.save("t", 2, dropped)

    for _ in range(2):
        same(member.heartbeat().lock("t", 1 - dropped), [1 - dropped], "the queue that it keeps")
        while response := stream.receive(LEASE_SECONDS / 3):
            same(response[2], [], "while its listener may be at work")
    same(stream.take(3), list("234"))
    check(time.monotonic() - locked_at > LEASE_SECONDS - 1, "the lock ended early")
    stream.finish()
