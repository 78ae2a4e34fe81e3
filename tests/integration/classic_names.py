"""Names in the requests of classic consumers that are odd, too long, or somebody else's."""

import json

from access import ACL, as_user
from classic_consumer import LOCK, Consumer, Member
from harness import case, check, same, until


@case("classic names: a group that does not exist gets no metrics, and its name harms nothing", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("send", "t", "m")

    same(len(Consumer(server, "two\nlines").pull("t", 0).messages), 1)
    series = [line for line in server.http("/metrics")[1].splitlines() if 'group="two' in line]
    server.ctl("topic", "delete", "t", "--force")

    server.ctl("send", "other", "the server still answers")
    same(series, [])


@case("classic names: a heartbeat's filter counts only in topics that its user may read", gate=True)
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    operator = as_user(context, "operator")
    server.ctl(*operator, "group", "create", "g")
    for topic in ("t", "foreign"):
        server.ctl(*operator, "topic", "create", topic)
        server.ctl(*operator, "subscription", "create", "g", topic)

    Member(server, "g", {"foreign": "forbidden", "t": "allowed"}, user="app")

    until(lambda: "allowed" in str(server.lines(*operator, "subscription", "list")), 30, "the filter is stored")
    check("forbidden" not in str(server.lines(*operator, "subscription", "list")), "a filter without the right")


@case("classic names: a lock needs the right to its topic, and a client id of bounded length", gate=True)
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    for topic in ("t", "foreign"):
        server.ctl(*as_user(context, "operator"), "topic", "create", topic)
    member = Member(server, "g", ["t"], user="app")

    same((member.lock("t", 0), member.lock("foreign", 0)), ([0], []))
    _, remark = member.ask(LOCK, json.dumps({"consumerGroup": "g", "clientId": "c" * 256}).encode())
    check("at most 255 bytes" in remark, remark)
