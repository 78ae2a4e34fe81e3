"""More queues or shards do not silently break the order that producers keep by choosing queues."""

from classic_consumer import Member
from classic_groups import fill, topic_with
from classic_port import SUCCESS
from classic_tools import Tool
from harness import case, check, same
from shards import Shards

CONFLICT = 4


def check_refused(server, *change):
    said = server.ctl("topic", "update", "t", *change, status=CONFLICT)
    check("group 'g'" in said and "catch up" in said and "--force" in said, said)


@case("growing topics: no queues are added while an ordered listener has a backlog, unless that is forced", gate=True)
def _(context):
    for kind in ("normal", "mixed"):
        server = context.server()
        topic_with(server, 5, "--type", kind)
        member = Member(server, "g", ["t"], ordered=True)
        member.poll(most=2)

        check_refused(server, "--queues", 2)
        check("catch up" in Tool(server).set_queues("t", 2)[1], "mqadmin has added a queue")

        same(server.json("topic", "describe", "t")["queues"], 1)
        member.consume(3)
        same(server.json("topic", "update", "t", "--queues", 2)["queues"], 2, "once it has caught up")
        same(Tool(server).set_queues("t", 3), (SUCCESS, ""))
        fill(server, 1)
        same(server.json("topic", "update", "t", "--queues", 4, "--force")["queues"], 4)


@case("growing topics: a backlog of a group with the order fifo stops more queues and shards, and no other change")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "a")
    for group, order in (("g", "fifo"), ("other", "concurrent")):
        shards.ctl("group", "create", group, "--order", order)
    shards.ctl("send", "t", "--lines", stdin="1\n2\n")
    for group in ("g", "other"):
        shards.ctl("receive", "t", "--group", group, "--ack", "--max", 1, "--wait", "20s")

    check_refused(shards, "--queues", 2)
    check_refused(shards, "--shards", "a,b")
    shards.ctl("topic", "update", "t", "--retention-time", "1h")

    shards.ctl("receive", "t", "--group", "g", "--ack", "--max", 1, "--wait", "20s")
    shards.ctl("topic", "update", "t", "--queues", 2, "--shards", "a,b")
