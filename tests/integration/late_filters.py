"""A filter that comes gets what its group has skipped. The rules are in delivery/filter_catch_up_test.cc."""

import json
import re
import signal

import classic_consumer as classic
from classic_client import Client
from classic_consumer import Consumer, Member
from classic_groups import fill, offsets, topic_with
from differing_members import store_tagged
from differing_scripts import script
from harness import case, same, until
from kept_messages import LARGE, QUICK, first_offset, outlive_retention
from message_client import HTTP, Caller, handles, http_of, texts
from shards import Shards
from subscriptions import filters
from undeleted_subscriptions import await_stored_progress
from wrong_clocks import HOUR, Clock

SECONDS = 20


def work(server, tag, count):
    """Returns the sorted bodies that a worker over HTTP has finished."""
    call, got = Caller(http_of(server)), []

    def has_all():
        messages = call.receive("t", "g", tag=tag, wait="1s")
        if messages:
            call("acknowledge", topic="t", group="g", receiptHandles=handles(messages))
        got.extend(texts(messages))
        return len(got) >= count

    until(has_all, SECONDS, f"{count} messages with the tag {tag}")
    return sorted(got)


def run_worker(server, tags):
    """Returns the sorted bodies that a member has finished in one run."""
    printed = server.ctl("receive", "t", "--group", "g", "--tag", tags, "--wait", "1s", "--exec", "cat; echo")
    return sorted(printed.split())


def lag(server):
    return server.json("group", "describe", "g")["lag"]


def problems(server, code):
    health = json.loads(server.run_ctl("--output", "json", "cluster", "health").stdout)
    return [one for one in health["problems"] if one["code"] == code]


@case("late filters: workers that start one after the other on a backlog each get theirs", gate=True)
def _(context):
    server = context.server(HTTP)
    server.ctl("topic", "create", "t", "--queues", 2)
    store_tagged(server, "a1", "b1", "c1", "a2", "b2", "c2")

    same(work(server, "a", 2), ["a1", "a2"])
    same(work(server, "b", 2), ["b1", "b2"])
    server.stop()
    server.start()
    same(work(server, "c", 2), ["c1", "c2"])

    same(lag(server), 0)


@case("late filters: a classic member gets the tag that it adds, on every shard", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
    shards.ctl("group", "create", "g", "--from", "earliest")
    members = [Consumer(broker, "g", {"t": "p"}).heartbeat() for broker in shards.brokers.values()]

    def finish(member):
        pulled = member.pull("t", member.take("t"))
        member.save("t", pulled.next)
        return [one.body for one in pulled.messages]

    for broker, member in zip(shards.brokers.values(), members, strict=True):
        store_tagged(broker, "p1", "r1", "p2", "r2")
        same(finish(member), [b"p1", b"p2"])
    same(lag(shards.registry), 0)

    members[0].topics["t"] = "p || r"
    members[0].heartbeat()

    until(lambda: lag(shards.registry) == 4, SECONDS, "both shards go back")
    for member in members:
        member.topics["t"] = "p || r"
        same(finish(member.heartbeat()), [b"r1", b"r2"])
    same(lag(shards.registry), 0)


@case("late filters: a broadcast client's successor gets the tag that it adds, and nothing twice", gate=True)
def _(context):
    for kind in ("normal", "fifo"):
        server = context.server()
        server.ctl("topic", "create", "t", "--type", kind, "--queues", 1)
        server.ctl("group", "create", "g", "--mode", "broadcast")
        for body in ("p1", "r1", "p2", "r2"):
            server.ctl("send", "t", body, "--tag", body[0], *(["--message-group", body] if kind == "fifo" else []))
        same(run_worker(server, "p"), ["p1", "p2"])
        same(run_worker(server, "p"), [])
        server.stop()
        server.start()

        same(run_worker(server, "p || r"), ["r1", "r2"], kind)

        same(run_worker(server, "p || r"), [])


@case("late filters: a classic member of a broadcast group goes back for the tag that it adds", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--mode", "broadcast")
    store_tagged(server, "p1", "r1", "r2")
    old = Member(server, "g", {"t": "p"}, "old")
    same([one.body for one in old.consume(1)], [b"p1"])
    old.leave()

    same([one.body for one in Member(server, "g", {"t": "p || r"}, "new").consume(2)], [b"r1", b"r2"])


@case("late filters: after more than a day, health has the count for a broadcast group too", gate=True)
def _(context):
    clock = Clock(context)
    server = context.server(environment=clock.environment)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--mode", "broadcast")
    store_tagged(server, "r1", "r2", "p1")
    same(run_worker(server, "p"), ["p1"])
    clock.set_ahead(27 * HOUR)

    with script(server, "--tag", "p || r", "--exec", "true"):
        [problem] = until(lambda: problems(server, "filter_missed"), SECONDS, "health names them")

    same(problem["arguments"]["messages"], "2")


@case("late filters: after more than a day, health has the count and the command", gate=True)
def _(context):
    clock = Clock(context)
    server = context.server(HTTP, environment=clock.environment)
    server.ctl("topic", "create", "t", "--queues", 2)
    store_tagged(server, "r1", "r2", "r3", "p1")
    work(server, "p", 1)
    until(lambda: work(server, "p", 0) == [] and lag(server) == 0, SECONDS, "the others are skipped")
    clock.set_ahead(27 * HOUR)

    def missed():
        return problems(server, "filter_missed")

    same(work(server, "r", 0), [])
    [problem] = until(missed, SECONDS, "health names them")
    same(problem["arguments"]["messages"], "3")
    server.ctl(*re.search("`fulmarctl (.*)`", problem["remedy"])[1].split())

    same(work(server, "r", 3), ["r1", "r2", "r3"])
    until(lambda: not missed(), SECONDS, "the note ends")


@case("late filters: a subscription that comes back still knows what it has skipped", gate=True)
def _(context):
    server = context.server(HTTP)
    server.ctl("topic", "create", "t", "--queues", 2)
    store_tagged(server, "a1", "b1", "b2", "a2")
    work(server, "a", 2)
    until(lambda: work(server, "a", 0) == [] and lag(server) == 0, SECONDS, "the others are skipped")
    await_stored_progress()

    server.ctl("subscription", "delete", "g", "t", "--force")
    server.ctl("subscription", "undelete", "g", "t")

    same(work(server, "a", 0), [])
    same(work(server, "b", 2), ["b1", "b2"])


@case("late filters: after the retention, health says how many a returning worker has lost", gate=True)
def _(context):
    clock = Clock(context)
    limits = ("--broker.log.segment_bytes=1MiB", "--broker.retention.check_interval=100ms")
    server = context.server(HTTP, *limits, environment=clock.environment)
    for topic in ("t", "noise"):
        server.ctl("topic", "create", topic, "--queues", 1)

    def skip(*bodies):
        store_tagged(server, *bodies, "p")
        work(server, "p", 1)
        until(lambda: work(server, "p", 0) == [] and lag(server) == 0, SECONDS, "the others are skipped")

    skip("r1", "x1", "r2", "r3", "x2")
    Client(server).store("noise", [LARGE] * 8)
    clock.set_ahead(100 * HOUR)
    until(lambda: first_offset(server, "t") == 6, SECONDS, "the retention removes them")
    skip("r4")
    server.stop()
    server.start()
    same(problems(server, "filter_missed_removed"), [])

    same(work(server, "r", 1), ["r4"])

    [problem] = until(lambda: problems(server, "filter_missed_removed"), SECONDS, "health names them")
    same(problem["arguments"], {"group": "g", "topic": "t", "messages": "3"})


def check_absent_worker_is_named(server, lag_meanwhile):
    """The subscription has the filter of a worker for the tag `r`, which does not run."""
    with script(server, "--tag", "p", "--exec", "true"):
        store_tagged(server, "r1", "p1")
        until(lambda: lag(server) == lag_meanwhile, 10 * SECONDS, "the other worker has done what it can")
        outlive_retention(server)

        [problem] = until(lambda: problems(server, "absent_consumer_overdue"), SECONDS, "health names the group")
        same(first_offset(server, "t"), 0)
        server.ctl(*re.search("`fulmarctl (.*)`", problem["remedy"])[1].split())

        until(lambda: lag(server) == 0 and not problems(server, "absent_consumer_overdue"), SECONDS, "that ends")


@case("late filters: health names a declared tag that no worker has, with the command that ends it", gate=True)
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g")
    server.ctl("subscription", "create", "g", "t", "--tag", "p || r")

    check_absent_worker_is_named(server, lag_meanwhile=1)


@case("late filters: health names a worker whose filter has ended, with the command that gives it up")
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("receive", "t", "--group", "g", "--tag", "r", "--wait", "1s", "--exec", "true")

    check_absent_worker_is_named(server, lag_meanwhile=0)


@case("late filters: what a pull consumer's filter skips leaves the lag, also across a crash", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
    server.ctl("group", "create", "g", "--from", "earliest")
    member = Consumer(server, "g", {"t": "p"}, lite=True).heartbeat()
    store_tagged(server, "p1", "x1", "x2")
    pulled = member.pull("t", member.take("t"))
    same((offsets(pulled.messages), member.pull("t", pulled.next).next, lag(server)), ([0], 3, 3))
    member.save("t", 1)
    same(lag(server), 0)
    await_stored_progress()
    store_tagged(server, "x3", "x4")
    server.stop(signal.SIGKILL)
    server.start()

    member = Consumer(server, "g", {"t": "p"}, lite=True).heartbeat()
    store_tagged(server, "x5")
    same(member.pull("t", 5).next, 6)
    member.save("t", 1)

    same(lag(server), 0)
    member.topics["t"] = "p || x"
    member.heartbeat()
    until(lambda: lag(server) == 5, SECONDS, "a wider filter still gets them")


@case("late filters: the offset that a pull consumer repeats is no seek, and costs no skipped message", gate=True)
def _(context):
    for restarts in (False, True):
        server = context.server()
        server.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
        server.ctl("group", "create", "g", "--from", "earliest")
        member = Consumer(server, "g", {"t": "p"}, lite=True).heartbeat()
        store_tagged(server, "x1", "x2")
        same(member.pull("t", member.take("t")).next, 2)
        store_tagged(server, "p1", "x3")
        same((offsets(member.pull("t", 2).messages), lag(server)), ([2], 2))
        if restarts:
            server.stop()
            server.start()
            member = Consumer(server, "g", {"t": "p"}, lite=True).heartbeat()

        member.save("t", 0)

        same(lag(server), 2)
        member.save("t", 3)
        member.topics["t"] = "p || x"
        member.heartbeat()
        until(lambda server=server: lag(server) == 3, SECONDS, "a wider filter gets all that was skipped")


@case("late filters: what a pull consumer's filter skips leaves the lag after a reset too", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
    member = Consumer(server, "g", {"t": "p"}, lite=True).heartbeat()
    store_tagged(server, "p1", "p2", "x1", "x2")
    same(member.pull("t", member.take("t")).next, 4)
    member.save("t", 2)
    server.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "earliest")

    offset = 4
    for _pull in range(4):
        pulled = member.pull("t", offset)
        for one in pulled.messages:
            member.save("t", one.offset + 1)
        offset = pulled.next

    same((offset, lag(server)), (4, 0))


@case("late filters: a quick pull consumer's replay leaves the lag although only skipped messages are new", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "normal", "--queues", 1)
    member = Consumer(server, "g", {"t": "p"}, lite=True).heartbeat()
    store_tagged(server, "p1", "p2", "p3")
    offset = member.pull("t", member.take("t")).next
    member.save("t", offset)
    store_tagged(server, "x1")
    server.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "earliest")

    replayed = []
    for _save in range(2):
        for _pull in range(3):  # Java fetches all that it can get between two saves.
            pulled = member.pull("t", offset)
            replayed += [one.offset for one in pulled.messages]
            offset = pulled.next
        member.save("t", replayed[-1] + 1)

    same((replayed, lag(server)), ([0, 1, 2], 0))


@case("late filters: after a restart, Go's push consumer gets nothing that its SQL filter refuses", gate=True)
def _(context):
    server = context.server()
    topic_with(server, 0)
    wanted = {"t": "region = 'eu'"}
    same(Member(server, "g", wanted, sql=True, language="GO", start=classic.FIRST).poll(), [])
    until(lambda: filters(server) == list(wanted.values()), SECONDS, "the filter is stored")
    server.stop()
    server.start()
    for region in ("us", "eu"):
        fill(server, 1, properties=f"region\1{region}\2")

    for group, broadcast in (("g", False), ("each", True)):
        consumer = Consumer(server, group, wanted, group, sql=True, language="GO", broadcast=broadcast)

        def pull(consumer=consumer):
            """Go's push consumer names neither its filter nor the kind of that."""
            place = {"consumerGroup": consumer.group, "topic": "t", "queueId": 0, "queueOffset": 0, "commitOffset": 0}
            consumer.send(classic.PULL, **place, maxMsgNums=32, sysFlag=0, expressionType="TAG")
            return consumer.pulled(0)

        early = pull()
        same((early.messages, early.next), ([], 0), f"{group} before its heartbeat")
        consumer.heartbeat()
        same(offsets(pull().messages), [1], group)
