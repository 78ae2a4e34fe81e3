"""`apply --prune` keeps what clients have subscribed, and a deleted subscription can be brought back."""

import json
import signal
import time

from classic_consumer import FIRST, LAST, Member
from harness import case, check, same, until
from kept_messages import QUICK, SECONDS, first_offset, outlive_retention
from retry_owners import lags, with_retries
from shards import Shards

NOT_FOUND, CONFLICT = 3, 4
FILE = "exact: true\ntopics: {t: {queues: 2}}\ngroups: {g: {}}\n"


def send(server, prefix, count, *options):
    bodies = [f"{prefix}-{number}" for number in range(count)]
    for body in bodies:
        server.ctl("send", "t", body, *options)
    return bodies


def received(server, count, group="g"):
    return sorted(one["body"] for one in server.receive("t", group, count))


def await_stored_progress():
    """The acknowledgements of the last 100 ms before a deletion may come again."""
    time.sleep(2)


def subscribed(server):
    return sorted((one["group"], one["topic"]) for one in server.json("subscription", "list"))


@case("prune: a client's subscription stays, and one whose group or topic goes comes back with that", gate=True)
def _(context):
    server = context.server()
    path = context.write("definitions.yaml", FILE)
    server.ctl("apply", path)
    server.ctl("topic", "create", "extra")
    server.ctl("subscription", "create", "g", "extra")
    send(server, "done", 3)
    for group in ("g", "gone"):
        received(server, 3, group)
    waiting = send(server, "waits", 2)
    check("subscription g t" not in server.run_ctl("apply", path).stderr, "it is not announced for deletion")

    said = server.run_ctl("apply", path, "--prune")

    same(said.returncode, 0, said.stderr)
    check("subscription g t stays" in said.stderr, said.stderr)
    same(subscribed(server), [("g", "t")])
    server.ctl("group", "undelete", "gone")
    server.ctl("topic", "undelete", "extra")
    same(subscribed(server), [("g", "extra"), ("g", "t"), ("gone", "t")])
    for group in ("g", "gone"):
        same(received(server, 2, group), waiting, group)


@case("prune: applying the earlier file again gives a subscription its waiting messages, whatever its start", gate=True)
def _(context):
    for group, subscription in (("{}", "{from: latest}"), ("{}", "{from: 1s}"), ("{mode: broadcast}", "{}")):
        check_earlier_file_skips_nothing(context, FILE.replace("{g: {}}", f"{{g: {group}}}"), subscription)


def check_earlier_file_skips_nothing(context, file, subscription):
    server = context.server()
    earlier = context.write("earlier.yaml", file + f"subscriptions: {{g: {{t: {subscription}}}}}\n")
    server.ctl("apply", earlier)
    waiting = send(server, "waits", 2)
    server.ctl("apply", context.write("later.yaml", file), "--prune")
    same(subscribed(server), [])
    time.sleep(1)
    waiting += send(server, "meanwhile", 2)

    for _again in range(2):
        server.ctl("apply", earlier, "--prune")

    same(received(server, 4), sorted(waiting))


@case("prune: applying the earlier file again brings its topics and groups back, and else says how to", gate=True)
def _(context):
    server = context.server()
    text = "exact: true\ntopics: {t: {queues: 2}}\ngroups: {g: {from: latest}}\nsubscriptions: {g: {t: {}}}\n"
    earlier = context.write("earlier.yaml", text)
    empty = context.write("empty.yaml", "exact: true\ntopics: {}\ngroups: {}\n")
    server.ctl("apply", earlier)
    waiting = send(server, "waits", 2)
    server.ctl("apply", empty, "--prune")

    server.ctl("apply", earlier, "--prune")

    same(received(server, 2), waiting)
    waiting = send(server, "later", 2)
    server.ctl("topic", "delete", "t", "--force")
    warning = server.run_ctl("apply", earlier).stderr
    server.ctl(*warning.split("`")[1].split()[1:])
    same(received(server, 2), waiting)
    waiting = send(server, "last", 2)
    server.ctl("topic", "delete", "t", "--force")
    server.ctl("topic", "create", "t", "--queues", 2)
    warning = server.run_ctl("apply", earlier, "--prune").stderr
    server.ctl(*warning.split("`")[1].split()[1:])
    same(received(server, 2), waiting, "after somebody has created the name again")


@case("subscriptions: the clients of a broadcast group begin at a start that was chosen", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t")
    old = send(server, "old", 2)
    for group, options in (("plain", []), ("earliest", ["--from", "earliest"]), ("declared", []), ("latest", [])):
        server.ctl("group", "create", group, "--mode", "broadcast", *options)
    middle = send(server, "middle", 2)
    server.ctl("subscription", "create", "declared", "t", "--from", "1h")
    server.ctl("subscription", "create", "latest", "t", "--from", "latest")
    new = send(server, "new", 2)

    everything = old + middle + new
    for group, wanted in (("plain", middle + new), ("earliest", everything), ("declared", everything), ("latest", new)):
        lines = server.ctl("--output", "json", "receive", "t", "--group", group, "--max", 9, "--wait", "1s")
        same(sorted(json.loads(line)["body"] for line in lines.splitlines()), sorted(wanted), group)
    server.ctl("group", "create", "classic", "--mode", "broadcast")
    server.ctl("receive", "t", "--group", "classic", "--wait", "1s")
    for client in ("first", "second"):
        got = Member(server, "classic", ["t"], client, start=FIRST).consume(len(everything))
        same(sorted(one.body.decode() for one in got), sorted(everything), client)
    for group, wanted in (("classic", everything), ("declared", everything), ("latest", new)):
        for client, lite in (("push", False), ("lite", True)):
            member = Member(server, group, ["t"], client, start=LAST if lite else FIRST, lite=lite)
            member.start = FIRST  # The heartbeat of a lite pull consumer does not have this setting.
            got = member.consume(len(wanted))
            same(sorted(one.body.decode() for one in got), sorted(wanted), f"{client} in {group}")
    server.ctl("topic", "create", "state", "--compact", "on")
    server.ctl("send", "state", "value", "--key", "k")
    server.ctl("group", "create", "cache", "--mode", "broadcast")
    for _client in range(2):
        same([one["body"] for one in server.receive("state", "cache", 1)], ["value"])


@case("undelete: the subscription of a broadcast group, or of one that selects channels, comes back too", gate=True)
def _(context):
    for kind, mode, channel in (("normal", "broadcast", []), ("lite", "clustering", ["--channel", "c"])):
        server = context.server()
        server.ctl("topic", "create", "t", "--type", kind)
        send(server, "before", 2, *channel)
        server.ctl("group", "create", "g", "--mode", mode, "--from", "latest")
        receive = ("receive", "t", "--group", "g", "--ack", "--max", 9, "--wait", "1s", *channel)
        same(server.ctl(*receive).count("before"), 0)
        waiting = send(server, "waits", 2, *channel)
        server.ctl("subscription", "delete", "g", "t", "--force")
        waiting += send(server, "meanwhile", 2, *channel)

        server.ctl("subscription", "undelete", "g", "t")

        lines = server.ctl("--output", "json", *receive).splitlines()
        same(sorted(json.loads(line)["body"] for line in lines), sorted(waiting), mode)


@case("undelete: what the retention has removed meanwhile counts as lost, and health says so", gate=True)
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1)
    for group in ("begun", "idle", "whole"):
        server.ctl("group", "create", group)
        server.ctl("subscription", "create", group, "t")
    send(server, "done", 2)
    received(server, 2, "begun")
    send(server, "waits", 3)
    await_stored_progress()
    for group in ("begun", "idle"):
        server.ctl("subscription", "delete", group, "t", "--force")
    server.ctl("group", "delete", "whole")
    outlive_retention(server)
    until(lambda: first_offset(server, "t") == 5, SECONDS, "the messages go")

    for group in ("begun", "idle"):
        server.ctl("subscription", "undelete", group, "t")
    server.ctl("group", "undelete", "whole")

    for group, lost in (("begun", 3), ("idle", 5), ("whole", 5)):
        series = f'fulmar_broker_group_balance_messages{{group="{group}",part="removed",topic="t"}}'
        until(lambda series=series, lost=lost: server.metric(series) == lost, 10, f"the balance of {group}")
    until(lambda: "Retention removes messages of t" in server.run_ctl("cluster", "health").stdout, SECONDS, "health")


@case("undelete: a subscription comes back with its start, filters and progress on every shard", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    server = shards.registry
    server.ctl("topic", "create", "t", "--shards", "a,b", "--queues", 2)
    server.ctl("group", "create", "g")
    until(lambda: len(shards.places("t")) == 2, 20, "both have the topic")
    send(server, "before its start", 2, "--tag", "x")
    server.ctl("subscription", "create", "g", "t", "--from", "latest", "--tag", "x")
    send(server, "done", 6, "--tag", "x")
    received(server, 6)
    waiting = send(server, "waits", 3, "--tag", "x")
    await_stored_progress()
    before = server.json("subscription", "list")[0]

    server.ctl("subscription", "delete", "g", "t")
    same((subscribed(server), lags(server)), ([], {}))
    waiting += send(server, "meanwhile", 2, "--tag", "x")
    shards.brokers["a"].stop(signal.SIGKILL)
    shards.brokers["a"].start()
    [kept] = server.json("subscription", "deleted")
    check(kept["group"] == "g" and kept["keptUntil"] > kept["deleted"], kept)
    server.ctl("subscription", "undelete", "g", "t")

    def told(one):
        return one["from"], one["origin"], [each["expression"] for each in one["filters"] if each["declared"]]

    same([told(one) for one in server.json("subscription", "list")], [told(before)])
    until(lambda: lags(server) == {"t": 5}, 20, "what waited and what came since")
    same(received(server, 5), sorted(waiting))
    same(server.json("subscription", "deleted"), [])
    check("has a subscription" in server.ctl("subscription", "undelete", "g", "t", status=CONFLICT), "twice")


@case("undelete: a subscription comes back with its retries, also with those that were not due", gate=True)
def _(context):
    server = with_retries(context)
    await_stored_progress()
    server.ctl("subscription", "delete", "g", "t", "--force")
    same(lags(server), {"u": 1})

    server.ctl("subscription", "undelete", "g", "t")

    until(lambda: lags(server) == {"t": 2, "u": 1}, 20, "its retries are back")
    same(sorted(one.body for one in Member(server, "g", ["t", "u"]).consume(3)), [b"due", b"late", b"of u"])


@case("undelete: a subscription is not kept beyond its time, beyond a new one, or before format version 5")
def _(context):
    for flags in (["--definitions.keep_deleted=1s"], ["--offset.first_format_version=4"], []):
        server = context.server(*flags)
        server.ctl("topic", "create", "t")
        server.ctl("group", "create", "g")
        server.ctl("subscription", "create", "g", "t")
        said = server.run_ctl("subscription", "delete", "g", "t").stderr
        same("cannot be brought back" in said, "format" in str(flags), said)
        if not flags:
            server.ctl("subscription", "create", "g", "t")

        until(lambda server=server: server.json("subscription", "deleted") == [], 20, "nothing is kept")
        server.ctl("subscription", "undelete", "g", "t", status=NOT_FOUND if flags else CONFLICT)
