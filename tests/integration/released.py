"""What released versions stored opens, and what they offered is still there. released/README.md says what the data holds."""

import collections
import functools
import json
import pathlib
import re
import subprocess
import time

import promises
from harness import case, check, same
from promises import NEWEST_FORMAT, OLDEST_RUNNING_FORMAT
from wrong_clocks import Clock

RELEASED = pathlib.Path(__file__).resolve().parent / "released"
# Messages older than retention allows would go at the first look.
KEEP = ["--broker.retention.time=876000h", "--broker.log.segment_bytes=4MiB", "--offset.log.segment_bytes=4MiB"]
MIGRATE = "--migrate"


def unpack(context, version):
    data = context.dir / version
    data.mkdir()
    (archive,) = RELEASED.glob(f"{version}.tar.*")
    subprocess.run(["tar", "-xf", archive, "-C", data], check=True)
    return data


def bodies(messages):
    return [message["body"] for message in messages]


def take(server, topic, group, count):
    """The bodies of so many messages, each acknowledged. Unlike `Server.receive`, it does not wait for further ones."""
    got = []
    while len(got) < count:
        more = server.json(
            "receive", topic, "--group", group, "--max", min(32, count - len(got)), "--ack", "--wait=30s"
        )
        check(more, f"only {got} of {count} came")
        got += bodies(more)
    return got


def check_notes(server):
    same(bodies(server.receive("t-notes", "g-reset", 4)), [f"note {n}" for n in range(7, 11)])
    same(len(server.lines("dlq", "list", "g-orphan")), 1, "dead letters of a deleted topic")
    same(server.json("group", "describe", "g-again")["lag"], 1, "the dead letter that was given back")
    [origin] = {letter["originTopic"] for letter in server.lines("dlq", "list", "g-again")}
    same(take(server, origin, "g-again", 1), ["note 1"])
    server.ctl("dlq", "retry", "g-again")
    same(take(server, origin, "g-again", 1), ["note 2"], "the other dead letter")
    same(server.json("group", "describe", "g-again")["lag"], 0)


def check_subscriptions(server):
    same(sorted(bodies(server.receive("t-subs", "g-declared", 3))), ["sub 1", "sub 2", "sub 3"])
    [balance] = server.json("group", "describe", "g-settled")["balances"]
    same((balance["offered"], balance["acknowledged"], balance["dead"]), (3, 1, 2), "the balance")
    server.ctl("dlq", "retry", "g-settled")
    same(server.json("group", "describe", "g-settled")["lag"], 1, "the dead letter that was not dismissed")
    same(bodies(server.receive("t-subs", "g-settled", 1)), ["sub 2"])


def check_channels_and_filters(server, format_version):
    read = ("receive", "t-lite", "--group", "g-lite", "--channel", "ch0", "--max", 8, "--ack", "--wait", "5s")
    same(bodies(server.json(*read) + server.json(*read[:-1], "1s")), ["lite 4", "lite 6"])
    same(server.json("topic", "describe", "t-lite")["offsetsCountIn"], "queue" if format_version == 3 else "channel")
    [subscription] = server.json("subscription", "list", "--group", "g-filter")
    same([one["expression"] for one in subscription["filters"] if one["declared"]], ["t2"], "declared filters")


def since(first):
    """This release, and all later ones."""
    commits = list(promises.RELEASED)
    return commits[commits.index(first) :]


def data_opens(version, finalized, context):
    data = unpack(context, version)
    server = context.server(*KEEP, data=data)
    same(server.cluster()["formatVersion"], OLDEST_RUNNING_FORMAT)
    if finalized:
        same(server.json("cluster", "finalize"), {"formatVersion": NEWEST_FORMAT, "raised": True})
    check_everything(context, server, version)


def check_everything(context, server, version, rebuilds=True):
    data = context.dir / version
    types = {topic["name"]: topic["type"] for topic in server.json("topic", "list")}
    if version in since("b80f9d7"):
        check_channels_and_filters(server, promises.RELEASED[version])
        del types["t-lite"]
    if version in since("3762089"):
        check_subscriptions(server)
        types = {name: kind for name, kind in types.items() if not re.search("t-subs|g-settled", name)}
    if version in since("af129d0"):
        check_notes(server)
        types = {name: kind for name, kind in types.items() if not re.search("t-notes|g-again|g-orphan|t-again", name)}
    dead = types.pop("%DLQ%g-dead")
    same(
        types,
        {
            "t-normal": "normal",
            "t-fifo": "fifo",
            "t-delay": "delay",
            "t-tx": "transaction",
            "t-prio": "priority",
            "t-mixed": "mixed",
            **({} if version == "9e0ce7a" else {"t-compact": "normal", "t-last": "normal", "t-full": "normal"}),
        },
    )
    same(dead, "normal")
    same(server.json("topic", "describe", "t-mixed")["dedupWindowSeconds"], 86400)

    # Ten were acknowledged. Two were held for twelve hours, after which they come, too.
    held = server.json("group", "describe", "g-normal")["inFlight"]
    check(held in (0, 2), "held:", held)
    rest = server.receive("t-normal", "g-normal", 30 - held)
    same(len(set(bodies(rest))), 30 - held, "each once")
    everything = server.receive("t-normal", "g-new", 40)
    same(sorted(bodies(everything)), sorted(f"normal {n}" for n in range(1, 41)))
    one = next(message for message in everything if message["body"] == "normal 10")
    same((one["tag"], one["keys"], one["properties"]), ("tag1", ["key-10"], {"n": "10"}))

    groups = collections.defaultdict(list)
    for message in server.receive("t-fifo", "g-fifo", 16):
        groups[message["messageGroup"]].append(message["offset"])
    same(len(groups), 4, "message groups")
    check(all(offsets == sorted(offsets) for offsets in groups.values()), "out of order:", groups)

    handle = json.loads((data / "handle.json").read_text())
    server.ctl("recall", handle["topic"], handle["recallHandle"])
    half = json.loads((data / "half.json").read_text())
    server.ctl("transaction", "commit", half["transactionId"])
    same([message["messageId"] for message in server.receive("t-tx", "g-new", 1)], [half["messageId"]])

    mixed = server.receive("t-mixed", "g-new", 2)
    same(sorted(message["bodyBytes"] for message in mixed)[1], 3_000_000)
    check(
        any(
            "\u4e00" <= letter <= "\u9fff"
            for message in mixed
            if message["bodyBytes"] < 1000
            for letter in message["body"]
        ),
        "the Chinese text",
    )
    # A fourth message was held for twelve hours.
    dead = [letter["keys"][0] for letter in server.lines("dlq", "list", "g-dead")]
    check(dead in (["key-1", "key-5", "key-9"], ["key-1", "key-5", "key-9", "key-2"]), "dead letters:", dead)

    server.stop()
    server.start()
    same(
        [letter["keys"][0] for letter in server.lines("dlq", "list", "g-dead")],
        dead,
        "dead letters after another start",
    )

    if not rebuilds:
        return

    # A start reads only the end of the log. This decodes every record.
    server.stop()
    context.fulmar("index", "rebuild", "--data", server.data, *KEEP)
    server.start()
    same([letter["keys"][0] for letter in server.lines("dlq", "list", "g-dead")], dead, "with a new index")


def limits_hold(version, context):
    data = unpack(context, version)
    for group in ("g-as-stored", "g-rebuilt"):
        server = context.server(*KEEP, data=data)
        same(sorted(bodies(server.receive("t-compact", group, 3))), ["value 10", "value 11", "value 12"])
        same(bodies(server.receive("t-last", group, 5)), [f"last {n}" for n in range(8, 13)])
        refused = server.run_ctl("send", "t-full", "one too many")
        check(refused.returncode != 0 and "is full" in refused.stderr, "a send to t-full:", refused)
        server.stop()
        context.fulmar("index", "rebuild", "--data", data, *KEEP)


def backup_is_whole(version, context):
    backup = unpack(context, version) / "backup"
    context.fulmar("backup", "verify", "--from", backup)
    context.fulmar("restore", "--from", backup, "--data", "restored")
    plan = context.run_fulmar("restore", "standalone", "--from", backup, "--data", "other", "--dry-run")
    same((plan.returncode, plan.stderr), (0, ""), "its logs are known to be of one cluster")

    server = context.server(*KEEP, data=context.dir / "restored")
    same(server.json("cluster", "finalize"), {"formatVersion": NEWEST_FORMAT, "raised": True})
    check_everything(context, server, version)


def deleted_topic_comes_back(version, context):
    data = unpack(context, version)
    a_day_later = (data / "handle.json").stat().st_mtime + 24 * 3600
    clock = Clock(context, int(a_day_later - time.time()))
    server = context.server(*KEEP, "--definitions.keep_deleted=8760h", data=data, environment=clock.environment)
    server.ctl("topic", "undelete", "t-kept")
    same(len(server.receive("t-kept", "g-kept", 3)), 3)


@case("every key, command and flag of the last release is still there", gate=True)
def _(context):
    version = list(promises.RELEASED)[-1]
    keys = context.fulmar("config", "--describe")
    help_of = {}
    missing = []
    for line in (RELEASED / f"{version}.api").read_text().splitlines():
        kind, _, name = line.partition(" ")
        if kind == "key":
            if f"`{name}`" not in keys:
                missing.append(line)
            continue
        command, _, flag = name.partition(" --") if kind == "flag" else (name, "", "")
        if command not in help_of:
            done = context.run_program("fulmarctl", *command.split(), "--help")
            # A command that is gone would show the help of the one above it.
            is_its_own = re.search(rf"^Usage: fulmar\S*[ -]{command}\b", done.stdout, re.MULTILINE)
            help_of[command] = done.stdout if done.returncode == 0 and is_its_own else None
        if help_of[command] is None or (flag and not re.search(rf"--{flag}(?![\w-])", help_of[command])):
            missing.append(line)
    same(missing, [])


for commit in promises.RELEASED:
    case(f"the data of {commit} opens with everything in it", gate=True)(functools.partial(data_opens, commit, False))
    case(f"the data of {commit} has everything after finalising", gate=promises.LAST_RELEASE.startswith(commit))(
        functools.partial(data_opens, commit, True)
    )
for commit in since("f34cc78"):
    case(
        f"the limits of topics that {commit} stored still hold, also with an index made from its log",
        gate=commit == "f34cc78",
    )(functools.partial(limits_hold, commit))
for commit in since("3762089"):
    case(f"the backup that {commit} made is whole, and a restore of it has everything", gate=commit == "3762089")(
        functools.partial(backup_is_whole, commit)
    )
for commit in since("b80f9d7"):
    case(f"a topic that {commit} has deleted comes back with its progress", gate=True)(
        functools.partial(deleted_topic_comes_back, commit)
    )
