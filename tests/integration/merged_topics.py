"""`fulmarctl topic merge`, after a deleted topic has taken its name back from an interim one."""

import json
import time

from classic_consumer import Member
from classic_producer import Producer
from harness import SLOWNESS, case, check, same, until
from shards import Shards

REFUSED, NOT_FOUND = 4, 3


def bodies(messages):
    return [one["body"] for one in messages]


def with_interim(server, kind, fill, old=(), interim=()):
    server.ctl("topic", "create", "t", "--type", kind, *old)
    for group in ("quick", "slow"):
        server.ctl("group", "create", group)
        server.ctl("subscription", "create", group, "t")
    server.ctl("topic", "delete", "t")
    until(lambda: server.run_ctl("topic", "create", "t", "--type", kind, *interim).returncode == 0, 30, "the name")
    fill()
    server.ctl("topic", "undelete", "t", "--replace")


def check_waiting_and_delayed_arrive(server, broker, **places):
    delay = 12 * SLOWNESS  # The merge must fit into it.
    due = 0.0

    def fill():
        nonlocal due
        server.ctl("send", "t", "consumed by all")
        for group in ("quick", "slow"):
            server.receive("t", group, 1)
        for number in range(150):
            Producer(broker).store("t", f"waits {number}".encode())
        due = time.monotonic() + delay
        server.ctl("send", "t", "soon", "--delay", f"{delay}s", "--tag", "a", "--key", "k", "--property", "p=q")
        Producer(broker).store("t", b"classic, soon", TIMER_DELAY_SEC=str(delay))
        server.ctl("send", "t", "next week", "--delay", "168h")

    with_interim(server, "mixed", fill, **places)

    said = server.json("topic", "merge", "t")

    same((said["waiting"], said["delayed"]), (150, 3), "what it has sent")
    came = server.receive("t", "slow", 150)
    check(time.monotonic() >= due or not any("soon" in body for body in bodies(came)), "delayed ones have come at once")
    came += server.receive("t", "slow", 152 - len(came), wait=f"{delay + 8}s")
    check(time.monotonic() >= due, "delayed messages have come early")
    late = {one["body"]: one for one in came if "soon" in one["body"]}
    waiting = [body for body in bodies(came) if body not in late]
    same(waiting, [f"waits {number}" for number in range(150)], "one queue's order")
    same(sorted(late), ["classic, soon", "soon"])
    same((late["soon"]["tag"], late["soon"]["keys"], late["soon"]["properties"]["p"]), ("a", ["k"], "q"))
    same(server.json("receive", "t", "--group", "slow", "--wait", "1s"), [], "further messages")
    same([one["name"] for one in server.json("topic", "list")], ["t"], "topics")
    until(lambda: not server.cluster()["troubles"], 30, "nothing is set aside")
    server.ctl("topic", "merge", "t", status=NOT_FOUND)


@case("merged topics: unconsumed messages come at once, delayed ones at their time, and consumed ones not again")
def _(context):
    server = context.server()
    check_waiting_and_delayed_arrive(server, server)


@case("merged topics: the same if the two topics are on different shards")
def _(context):
    shards = Shards(context, "a", "b")
    check_waiting_and_delayed_arrive(
        shards.registry, shards.brokers["b"], old=["--shards", "a"], interim=["--shards", "b"]
    )


@case("merged topics: message groups need --force, keep their order, and are counted", gate=True)
def _(context):
    server = context.server()
    sent = [f"step {number}" for number in range(5)]
    with_interim(server, "fifo", lambda: [server.ctl("send", "t", one, "--message-group", "order") for one in sent])

    check("--force" in server.ctl("topic", "merge", "t", status=REFUSED), "the refusal names the flag")
    done = server.run_ctl("topic", "merge", "t", "--force")

    check(done.returncode == 0 and "5 of them may come after newer" in done.stderr, done)
    same(bodies(server.receive("t", "quick", 5)), sent)


@case("merged topics: what a full topic refuses stays, and the same command sends only that")
def _(context):
    server = context.server()
    sent = [f"message {number}" for number in range(6)]
    full = ["--max-messages", 4, "--queues", 1]
    with_interim(server, "normal", lambda: [server.ctl("send", "t", one) for one in sent], full, ["--queues", 1])

    done = server.run_ctl("topic", "merge", "t")
    check(done.returncode != 0 and "the rest is in topic 't-merging-" in done.stderr, done)
    server.ctl("topic", "update", "t", "--max-messages", 100)
    server.ctl("topic", "merge", "t")

    same(bodies(server.receive("t", "quick", 6)), sent)
    same(server.json("receive", "t", "--group", "quick", "--wait", "1s"), [], "further messages")


@case("merged topics: whatever else older messages can cost behind newer ones needs --force, and is counted")
def _(context):
    for settings, order, cost in [
        (["--compact", "on"], [], "replace newer values"),
        (["--max-messages", 20, "--overflow", "drop-oldest"], [], "push unconsumed messages out"),
        (["--retention-messages", 20], [], "push unconsumed messages out"),
        ([], ["--order", "fifo"], "come after newer messages for those"),
    ]:
        server = context.server()
        with_interim(server, "normal", lambda to=server: to.ctl("send", "t", "old", "--key", "k"), settings)
        server.ctl("group", "update", "slow", "--max-attempts", 5, *order)

        said = server.ctl("topic", "merge", "t", status=REFUSED)
        done = server.run_ctl("topic", "merge", "t", "--force")

        check(cost in said and "--force" in said, said)
        check(done.returncode == 0 and f"1 of them may {cost}" in done.stderr, done)


@case("merged topics: a group that has read only the interim topic gets what it has missed", gate=True)
def _(context):
    server = context.server()

    def fill():
        for group in ("idle", "running"):
            server.ctl("group", "create", group, "--from", "latest")
            server.ctl("subscription", "create", group, "t", "--tag", "a || b")
        server.ctl("subscription", "create", "slow", "t", "--tag", "a")
        server.ctl("send", "t", "merged", "--tag", "a")

    with_interim(server, "normal", fill, ["--queues", 1])
    Member(server, "running", {"t": "a"}).poll()
    server.ctl("send", "t", "since", "--tag", "b")

    done = server.run_ctl("topic", "merge", "t")

    check(done.returncode == 0 and "group slow had declared other filters" in done.stderr, done)
    listed = server.json("subscription", "list")
    declared = {one["group"]: part["expression"] for one in listed for part in one["filters"] if part["declared"]}
    same(declared, {"idle": "a || b", "running": "a || b"}, "the declared filters")
    same(server.json("group", "describe", "idle")["lag"], 2)
    same(bodies(server.receive("t", "idle", 2)), ["since", "merged"])


@case("merged topics: the retries of classic consumers are given up only with --force, and are counted")
def _(context):
    server = context.server()

    def fill():
        server.ctl("group", "update", "slow", "--retry-delays", "1h")
        server.ctl("subscription", "create", "slow", "t", "--from", "earliest")
        for number in range(3):
            server.ctl("send", "t", number)
        member = Member(server, "slow", ["t"])
        member.consume(3, fails=lambda message: True)
        member.leave()

    with_interim(server, "normal", fill)

    said = server.ctl("topic", "merge", "t", status=REFUSED)
    done = server.run_ctl("topic", "merge", "t", "--force")

    check("3 retries" in said and "--force" in said, said)
    check(done.returncode == 0 and "3 retries" in done.stderr, done)


@case("merged topics: health reports an unfinished merge, and names the command that ends it")
def _(context):
    server = context.server()

    def fill():
        same(server.json("subscription", "list"), [], "subscriptions to the interim topic")
        for number in range(6):
            server.ctl("send", "t", number)

    with_interim(server, "normal", fill, ["--max-messages", 4, "--queues", 1])

    check(server.run_ctl("topic", "merge", "t").returncode != 0, "the topic is full")
    server.receive("t", "slow", 4)

    def remedies():
        problems = json.loads(server.run_ctl("--output", "json", "cluster", "health").stdout)["problems"]
        return [one["remedy"] for one in problems if one["code"] == "merge_unfinished"]

    until(remedies, 20, "health reports the merge")
    [remedy] = remedies()
    server.ctl("topic", "update", "t", "--max-messages", 100)
    server.ctl(*remedy.split("`")[1].split()[1:])
    same(len(server.receive("t", "slow", 2)), 2)
    server.ctl("send", "accounts-merging-1", "of a topic that only has such a name")
    until(lambda: not remedies(), 20, "health reports it no longer")


@case("merged topics: a broadcast group among the subscribers does not stop it")
def _(context):
    server = context.server()

    def fill():
        server.ctl("send", "t", "merged")

    with_interim(server, "normal", fill)
    server.ctl("group", "update", "quick", "--mode", "broadcast")

    same(server.json("topic", "merge", "t")["waiting"], 1)
