"""Dead letters that are given up, and those whose topic or shard has lost something."""

import json

from access import ACL, NOT_ALLOWED, as_user
from classic_client import Client
from harness import case, check, same, until
from lost_copies import back_up, fail_all, restart
from retries import DEAD, received
from shards import MOVE_SECONDS, Shards
from shortened_logs import restore


def with_dead_letters(context, **bodies):
    """Of group g in topic t, on each of the named shards."""
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", ",".join(bodies))
    shards.ctl("group", "create", "g")
    for name, own in bodies.items():
        Client(shards.brokers[name]).store("t", own)
        fail_all(shards.brokers[name], len(own), delay_level=DEAD)
    count = sum(map(len, bodies.values()))
    until(lambda: len(shards.registry.lines("dlq", "list", "g")) == count, MOVE_SECONDS, "dead letters")
    return shards


def total(shards, command, *flags):
    return shards.ctl("dlq", command, "g", *flags).splitlines()[-1]


@case("dismissed letters: those of all shards are given up once, and no retry sends them")
def _(context):
    shards = with_dead_letters(context, a=[b"1", b"2"], b=[b"3", b"4"])

    same(total(shards, "dismiss", "--dry-run"), "4 would be dismissed", "a preview")
    same(total(shards, "dismiss", "--tag", "other"), "0 dismissed", "a filter")
    same(total(shards, "dismiss", "--max", 3), "3 dismissed", "the first ones")

    same(total(shards, "retry"), "1 retried", "the rest")
    same(received(shards, 1), ["4"], "messages")
    same(total(shards, "dismiss"), "0 dismissed", "nothing is left")
    same(len(shards.registry.lines("dlq", "list", "g")), 4, "they can still be read")
    check("misspelt" in shards.ctl("dlq", "dismiss", "misspelt", status=3), "an unknown group is named")


@case("dismissed letters: they can be given up after their group was deleted", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1)
    Client(server).store("t", [b"1", b"2"])
    fail_all(server, 2, delay_level=DEAD)
    server.ctl("group", "delete", "g", "--force")

    said = [json.loads(line) for line in server.ctl("--output", "json", "dlq", "dismiss", "g").splitlines()]

    same([one["result"] for one in said], ["dismissed"] * 2, "results")
    same(total(server, "dismiss"), "0 dismissed", "again")


@case("dismissed letters: it takes an administrator, and the audit log names them", gate=True)
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    operator = as_user(context, "operator")
    server.ctl(*operator, "group", "create", "g")

    server.ctl(*as_user(context, "app"), "dlq", "dismiss", "g", status=NOT_ALLOWED)
    server.ctl(*operator, "dlq", "dismiss", "g")

    def users():
        calls = [one for one in server.events() if one["event"] == "admin_call"]
        return [one["user"] for one in calls if one["method"].endswith("DismissDeadLetters")]

    same(until(users, MOVE_SECONDS, "the audit log"), ["operator"], "who has dismissed")


@case("dismissed letters: dlq redrive does not create a deleted topic again")
def _(context):
    shards = with_dead_letters(context, a=[b"1"])
    shards.ctl("topic", "delete", "t", "--force")

    done = shards.registry.run_ctl("dlq", "redrive", "g")

    check(done.returncode != 0 and "its topic was deleted" in done.stdout, done)
    shards.ctl("topic", "describe", "t", status=3)
    shards.ctl("topic", "create", "t", "--type", "normal")
    same(total(shards, "redrive"), "1 redriven", "once it is there again")


@case("lost copies: dlq retry sends again what another shard has lost by a restore")
def _(context):
    shards = with_dead_letters(context, a=[b"1", b"2", b"3"])
    shards.ctl("topic", "update", "t", "--shards", "b")
    target = shards.brokers["b"]
    until(lambda: "b" in shards.places("t"), MOVE_SECONDS, "the topic has moved")
    back_up(context, target)
    same(total(shards, "retry"), "3 retried", "to the other shard")

    restore(context, target)
    until(lambda: not (target.data / "broker/log/restored").exists(), MOVE_SECONDS, "the other shard was told")

    until(lambda: shards.registry.run_ctl("cluster", "status").returncode == 0, MOVE_SECONDS, "everything serves")
    same(total(shards, "retry"), "3 retried", "again")
    same(sorted(received(shards, 3)), ["1", "2", "3"], "messages")
    target.stop()
    target.start()
    same(total(shards, "retry"), "0 retried", "a restart takes nothing back")


def retry_two_and_dismiss_three(shards):
    """Of five letters, it sends "1" and "4" again."""
    for command, count in (("retry", 1), ("dismiss", 2), ("retry", 1), ("dismiss", 1)):
        check(total(shards, command, "--max", count).startswith(f"{count} "), command)


def restore_and_await(context, shards, name):
    broker = shards.brokers[name]
    restore(context, broker)
    until(lambda: not (broker.data / "broker/log/restored").exists(), MOVE_SECONDS, "the other shard was told")
    until(lambda: shards.registry.run_ctl("cluster", "status").returncode == 0, MOVE_SECONDS, "everything serves")


@case(
    "dismissed letters: they stay dismissed when another shard is restored, and lost copies are sent again", gate=True
)
def _(context):
    shards = with_dead_letters(context, a=[b"1", b"2", b"3", b"4", b"5"])
    shards.ctl("topic", "update", "t", "--shards", "b")
    until(lambda: "b" in shards.places("t"), MOVE_SECONDS, "the topic has moved")
    back_up(context, shards.brokers["b"])
    retry_two_and_dismiss_three(shards)
    restart(shards.brokers["a"])

    restore_and_await(context, shards, "b")

    same(total(shards, "retry"), "2 retried", "after the restore")
    same(sorted(received(shards, 2)), ["1", "4"], "messages")
    shards.ctl("group", "reset-offset", "FULMAR_REDRIVE", "--topic", "%DLQ%g", "--to", "earliest")
    restart(shards.brokers["a"])
    same(total(shards.brokers["a"], "dismiss"), "5 dismissed", "after an operator has brought them back")


@case("dismissed letters: they stay dismissed when their shard is restored, but new ones at lost offsets wait")
def _(context):
    shards = with_dead_letters(context, a=[b"1", b"2", b"3", b"4"])
    broker = shards.brokers["a"]
    restart(broker)
    back_up(context, broker)
    Client(broker).store("t", [b"lost"])
    fail_all(broker, 1, delay_level=DEAD)
    retry_two_and_dismiss_three(broker)

    restore_and_await(context, shards, "a")
    Client(broker).store("t", [b"new"])
    fail_all(broker, 1, delay_level=DEAD)
    restart(broker)

    same(total(broker, "retry"), "3 retried", "after the restore")
    same(sorted(received(broker, 3)), ["1", "4", "new"], "messages")
