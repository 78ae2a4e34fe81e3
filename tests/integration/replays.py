"""A replay repeats all that it promises, and a reset says what it skips."""

import datetime
import re
import time

import classic_consumer as classic
from channel_operations import fill as fill_channels
from channel_operations import lags, take, with_topic
from classic_consumer import Consumer, Member
from classic_groups import MQADMIN_RESET, fill, offsets, reset, restart, rows, topic_with
from classic_port import SUCCESS
from classic_producer import Producer
from classic_tools import Tool
from harness import case, check, same, until
from shards import Shards
from wrong_clocks import Clock

CONFLICT = 4
RESET = ("group", "reset-offset", "g", "--topic", "t")


def fetch_ahead(member, offset):
    """Pulls as a lite pull consumer's thread does, until nothing comes. Returns the offsets of the messages."""
    got = []
    while (pulled := member.pull("t", offset, most=10)).code != classic.NOTHING_NEW:
        check(pulled.code in (SUCCESS, classic.MOVED, classic.PULL_AGAIN), pulled)
        got, offset = got + offsets(pulled.messages), pulled.next
    return got


def replaying(server, count=50):
    """A lite pull consumer that has finished all messages, and whose group is then moved to the beginning."""
    topic_with(server, count)
    member = Member(server, "g", ["t"], lite=True)
    member.consume(count)
    reset(server, "earliest")
    return member


def now():
    """A time after all messages so far, and before the next ones."""
    time.sleep(0.01)  # store times are whole milliseconds
    moment = datetime.datetime.now(datetime.UTC).isoformat()
    time.sleep(0.01)
    return moment


@case("replays: the old offset of a consumer that fetches ahead does not end its replay", gate=True)
def _(context):
    server = context.server()
    member = replaying(server)
    fetch_ahead(member, 50)

    member.save("t", 50)
    same(rows(server, "lag"), [50], "after the old offset")
    same(member.save("t", 10), (SUCCESS, ""), "an offset of the replay")
    member.leave()

    same(offsets(Member(server, "g", ["t"], "c2", lite=True).consume(40)), list(range(10, 50)), "its successor")
    same(rows(server, "lag"), [0])


@case("replays: a quick consumer gets its last message once it has saved an offset of the replay")
def _(context):
    server = context.server()
    member = replaying(server)
    same(fetch_ahead(member, 50), list(range(49)))

    member.start_pull("t", 49, wait_ms=20_000)
    member.save("t", 49)

    same(offsets(member.pulled(49, requests_since=1).messages), [49], "the pull that waited")
    same(member.save("t", 50), (SUCCESS, ""))
    same(rows(server, "lag"), [0])


@case("replays: nothing is held back in a queue that has grown")
def _(context):
    server = context.server()
    member = replaying(server)
    fill(server, 1)

    same(fetch_ahead(member, 50), list(range(51)))
    member.save("t", 50)
    same(rows(server, "lag"), [51], "after the old offset")
    member.save("t", 51)
    same(rows(server, "lag"), [0])


@case("replays: offsets of messages that were fetched before the reset do not count for the replay")
def _(context):
    server = context.server()
    topic_with(server, 50)
    member = Member(server, "g", ["t"], lite=True)
    member.poll(most=2)
    fetch_ahead(member, 2)
    reset(server, "earliest")
    fetch_ahead(member, 50)

    for offset in (2, 20, 50):
        member.save("t", offset)
        same(rows(server, "cursor"), [0], f"after the old offset {offset}")


@case("replays: a replay of one message is not ended by the old offset, but by a newer one")
def _(context):
    server = context.server()
    member = replaying(server, count=1)
    same(fetch_ahead(member, 1), [0])

    member.save("t", 1)
    same(rows(server, "lag"), [1])
    fill(server, 1)
    same(fetch_ahead(member, 1), [1])
    member.save("t", 2)
    same(rows(server, "lag"), [0])


@case("replays: the old offset of another member does not count for the one that replays")
def _(context):
    for lite in (False, True):
        server = context.server()
        topic_with(server, 20)
        earlier = Member(server, "g", ["t"], lite=lite)
        earlier.consume(20)
        reset(server, "earliest")
        later = Consumer(server, "g", ["t"], "c0", lite=lite).heartbeat()
        same(fetch_ahead(later, later.take("t")), list(range(20)))

        earlier.save("t", 20)
        same(rows(server, "lag"), [20])
        later.save("t", 20)
        same(rows(server, "lag"), [0])


@case("replays: an old offset does not count after a restart of the server either")
def _(context):
    server = context.server()
    replaying(server)
    restart(server)
    member = Consumer(server, "g", ["t"], lite=True).heartbeat()
    same(fetch_ahead(member, 50), [0])

    member.save("t", 50)
    same(rows(server, "lag"), [50])
    member.save("t", 1)
    same(fetch_ahead(member, 1), list(range(1, 50)))


@case("replays: a reset says how many messages it has skipped, on all shards together", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 2)
    shards.ctl("group", "create", "g")
    shards.ctl("send", "t", "--lines", stdin="".join(f"{number}\n" for number in range(12)))
    same(len(shards.json("receive", "t", "--group", "g", "--ack", "--max", 5, "--wait", "20s")), 5)

    check("\n7 messages were skipped" in shards.ctl(*RESET, "--to", "latest"), "it does not say the number")
    same(shards.json(*RESET, "--to", "earliest")["skipped"], 0)
    same(shards.json(*RESET, "--time", now())["skipped"], 12)


@case("replays: going back to a time does not skip in queues that are further behind, unless it is forced", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 3, queues=2)
    now()  # The time that it offers must not be that of these messages too.
    fill(server, 4, queue=1)
    between = now()
    fill(server, 2)
    member = Consumer(server, "g", ["t"], start=classic.FIRST).heartbeat()
    member.save("t", fetch_ahead(member, member.take("t"))[-1] + 1)
    same(rows(server, "lag"), [0, 4])

    said = server.ctl(*RESET, "--time", between, status=CONFLICT)

    check("repeat 2 messages, but also skip 4" in said and "--force" in said, said)
    same(rows(server, "lag"), [0, 4])
    same(server.json(*RESET, "--time", re.search(r"--time (\S+),", said)[1])["skipped"], 0, "the time that it offers")
    same(server.json(*RESET, "--time", between, "--force")["skipped"], 4)
    same(rows(server, "lag"), [2, 0])


@case("replays: going back to a time does not skip what a channel without a reader holds")
def _(context):
    server = with_topic(context.server(), {"offline": 3, "online": 3}, "--queues=1")
    between = now()
    server.ctl("send", "t", "--lines", "--channel=online", stdin="".join(f"{number}\n" for number in range(9)))
    take(server, "online", 12)
    until(lambda: server.json("group", "describe", "g")["lag"] == 0, 20, "the group has no lag")

    said = server.ctl(*RESET, "--time", between, status=CONFLICT)

    check("repeat 9 messages, but also skip 3 that" in said, said)
    same(lags(server), {"offline": 3, "online": 0})


@case("replays: of a channel without a reader, only the messages before the time count as skipped", gate=True)
def _(context):
    server = with_topic(context.server(), {"offline": 3, "online": 3}, "--queues=1")
    between = now()
    fill_channels(server, {"offline": 3, "online": 2, "late": 4})
    take(server, "online", 5)

    check("repeat 2 messages, but also skip 3 that" in server.ctl(*RESET, "--time", between, status=CONFLICT), "count")
    same(server.json(*RESET, "--time", between, "--force")["skipped"], 3)

    [balance] = server.json("group", "describe", "g")["balances"]
    same((balance["skipped"], balance["offered"]), (3, 17))
    same(server.json(*RESET, "--time", between)["skipped"], 0, "a replay that only lies before unread messages")


@case("replays: a time skips nothing in a channel without a reader either if it has nothing to repeat")
def _(context):
    server = with_topic(context.server(), {"offline": 3, "online": 3}, "--queues=1")
    take(server, "online", 3)
    check("repeat 0 messages, but also skip 3" in server.ctl(*RESET, "--time", now(), status=CONFLICT), "it refuses")


@case("replays: mqadmin cannot skip a channel without a reader")
def _(context):
    server = with_topic(context.server(), {"offline": 3, "online": 3}, "--queues=1")
    take(server, "online", 3)

    def reset_to(seconds):
        return Tool(server).ask(MQADMIN_RESET, group="g", topic="t", timestamp=str(int(seconds * 1000)), isForce="true")

    check("repeat 0 messages, but also skip 3" in reset_to(time.time() + 60)[1], "it refuses")
    same(reset_to(0), (SUCCESS, ""))
    take(server, "offline", 3)


@case("replays: each change that can cost a backlog says how large that was", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1, "--type", "mixed", "--retention-messages", 100)
    for group in "gabcd":
        server.ctl("group", "create", group)
        server.ctl("subscription", "create", group, "t", "--from", "earliest")
    fill(server, 5)

    def warnings(*command):
        done = server.run_ctl(*command)
        same(done.returncode, 0, done.stderr)
        return sorted(re.findall(r"group (\w) had not consumed (\d+) messages of topic t", done.stderr))

    same(warnings("subscription", "delete", "a", "t"), [("a", "5")])
    for change in (["--order", "concurrent"], ["--mode", "broadcast"]):
        same(warnings("group", "update", "c", *change), [("c", "5")], change)
        same(warnings("group", "update", "c", *change), [], "the same setting again")
    same(warnings("subscription", "update", "b", "t", "--tag", "x"), [("b", "5")])
    same(warnings("subscription", "update", "b", "t", "--tag", "x"), [], "the same filter again")
    server.ctl("group", "delete", "b")
    same(warnings("group", "delete", "d"), [("d", "5")])
    same(warnings("topic", "update", "t", "--type", "normal"), [("g", "5")])
    same(warnings("topic", "update", "t", "--retention-messages", 200), [])
    for limit in (["--retention-messages", 50], ["--message-ttl", "1h"], ["--retention-time", "1h"]):
        same(warnings("topic", "update", "t", *limit), [("g", "5")], limit)
        same(warnings("topic", "update", "t", *limit), [], "the same limit again")
    same(warnings("topic", "delete", "t"), [("g", "5")])


@case("replays: a deletion also counts what is in no lag")
def _(context):
    server = context.server()
    for topic, delayed in {"t": 3, "beside": 2}.items():
        server.ctl("topic", "create", topic, "--type", "mixed")
        server.ctl("send", topic, "unread")
        for _ in range(delayed):
            server.ctl("send", topic, "later", "--delay", "1h")
    said = server.run_ctl("topic", "delete", "t").stderr
    check("had 1 messages, and no group" in said and "had up to 3 delayed messages" in said, said)


@case("replays: mqadmin's replay does not skip in a queue that is behind")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 2)
    member = Member(server, "g", ["t"])
    same(member.poll(), [])
    Producer(server).store("t", b"waits", 0)
    between = int(datetime.datetime.fromisoformat(now()).timestamp() * 1000)
    Producer(server).store("t", b"done", 1)
    member.pull("t", 0, queue=1)
    member.save("t", 1, queue=1)

    said = Tool(server).ask(MQADMIN_RESET, group="g", topic="t", timestamp=str(between), isForce="true")[1]

    check("repeat 1 messages, but also skip 1" in said, said)


@case("replays: one across a change of queues says how many messages can be overtaken", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 5)
    server.ctl("group", "create", "g", "--order", "fifo")
    server.receive("t", "g", 5)
    same(server.run_ctl(*RESET, "--to", "earliest", "--dry-run").stderr, "")
    now()
    server.ctl("topic", "update", "t", "--queues", 2)
    now()
    fill(server, 2)
    server.receive("t", "g", 2)

    for flags in (["--dry-run"], []):
        said = server.run_ctl(*RESET, "--to", "earliest", *flags).stderr
        check("can overtake 5 from before that" in said, said)

    server.receive("t", "g", 7)
    same(server.run_ctl(*RESET, "--time", said.split()[-1]).stderr, "", "the remedy")
    same(server.json("group", "describe", "g")["lag"], 2)


@case("replays: the backlog of a lite topic includes the channels without a reader")
def _(context):
    server = with_topic(context.server(), {"offline": 3, "online": 2})
    take(server, "online", 2)

    for command in (("topic", "update", "t", "--message-ttl", "1h"), ("topic", "delete", "t", "--force")):
        said = server.run_ctl(*command).stderr
        check("group g had not consumed 3 messages" in said, said)

    with_topic(server, {"newer": 4})
    check("t had 4 messages" in server.run_ctl("topic", "undelete", "t", "--replace").stderr, "what is set aside")
    check("cannot move" in server.ctl("topic", "merge", "t", "--force", status=CONFLICT), "a merge")
    check("had not consumed 3 messages" in server.run_ctl("group", "delete", "g", "--force").stderr, "the group")


@case("replays: mqadmin does not skip on one shard while it may repeat on another")
def _(context):
    shards, clock = Shards(context, "a", "b"), Clock(context)
    shards.brokers["b"].stop()
    shards.brokers["b"].environment = clock.environment
    shards.brokers["b"].start()
    shards.ctl("topic", "create", "t", "--queues", 1)
    shards.ctl("group", "create", "g")
    shards.ctl("subscription", "create", "g", "t")
    Producer(shards.brokers["b"]).store("t", b"unprocessed")
    between = time.time() + 0.01

    def reset_to(seconds):
        tool = Tool(shards.brokers["b"])
        return tool.ask(MQADMIN_RESET, group="g", topic="t", timestamp=str(int(seconds * 1000)), isForce="true")

    clock.set_ahead(31)  # A younger time stands for `now`.

    check("on other shards, but also skip 1 that" in reset_to(between)[1], "it refuses")
    same(shards.json("group", "describe", "g")["lag"], 1)
    same(reset_to(0), (SUCCESS, ""), "a replay that skips nothing")
    same(reset_to(time.time() + 30), (SUCCESS, ""), "a skip to now")
    same(shards.json("group", "describe", "g")["lag"], 0)


@case("replays: one for BROADCASTING consumers is refused, and leaves no lag", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 5)
    member = Member(server, "g", ["t"], broadcast=True)
    member.poll()

    done = server.run_ctl(*RESET, "--to", "earliest")

    check(done.returncode != 0 and "keep their own offsets" in done.stderr, done)
    same(server.json("subscription", "list"), [])


@case("replays: one for BROADCASTING consumers that are stopped warns that it does not move them", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 5)
    member = Member(server, "g", ["t"], broadcast=True)
    member.poll()
    member.leave()

    until(lambda: "no reset moves them" in server.run_ctl(*RESET, "--to", "earliest", "--dry-run").stderr, 20, "warns")
    said = server.run_ctl(*RESET, "--to", "earliest").stderr

    server.ctl(*re.search(r"`fulmarctl (.*)`", said)[1].split())
    same(server.json("group", "describe", "g")["lag"], 0)
