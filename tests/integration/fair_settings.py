"""The settings for fair delivery and for what a member holds, and the keys that a backlog is shown by."""

import json

from classic_producer import Producer
from classic_tools import UPDATE_GROUP, Tool
from harness import NOT_FINAL, Context, Server, case, check, same, until
from message_client import HTTP, Caller, http_of
from shards import Shards

USAGE, CONFLICT = 2, 4


def send_of(server: Server, tenant: str, count: int) -> None:
    server.ctl("send", "t", "--lines", "--property", f"tenant={tenant}", stdin="job\n" * count)


def fair_group(server: Server, *topic_flags: str) -> None:
    server.ctl("topic", "create", "t", "--fair-key", "tenant", *topic_flags)
    server.ctl("group", "create", "g", "--order", "fair")
    server.ctl("subscription", "create", "g", "t")


def backlog_by_key(server: Server) -> dict[str, int]:
    answer = json.loads(server.run_ctl("--output", "json", "group", "why", "g").stdout)
    keys = [key for reading in answer["figures"]["readings"] for key in reading["keys"]]
    return {key["key"]: int(key["waiting"]) + int(key["atWork"]) for key in keys}


def await_backlog(server: Server, wanted: dict[str, int]) -> None:
    until(lambda: backlog_by_key(server) == wanted, 20, f"the keys are {wanted}")


def settings(server: Server) -> tuple[str, str, int, int]:
    topic, group = server.json("topic", "describe", "t"), server.json("group", "describe", "g")
    return topic["fairKey"], group["order"], group["maxPerKey"], group["maxPerMember"]


@case("fair settings: they are shown, outlast RocketMQ's tools, a deletion and a restart, and are switched off")
def _(context: Context) -> None:
    server = context.server()
    server.ctl("topic", "create", "t", "--fair-key", "tenant")
    server.ctl("group", "create", "g", "--order", "fair", "--max-per-key", 3, "--max-per-member", 5)
    server.ctl("topic", "create", "t", status=CONFLICT)
    server.ctl("group", "create", "g", "--order", "fair", "--max-per-key", 3, status=CONFLICT)

    tool = Tool(server)
    tool.text(UPDATE_GROUP, {"groupName": "g", "consumeMessageOrderly": False, "retryMaxTimes": 3})
    same(tool.set_queues("t", 8)[0], 0)
    for kind, name in (("topic", "t"), ("group", "g")):
        server.ctl(kind, "delete", name)
        server.ctl(kind, "undelete", name)
    server.stop()
    server.start()

    same(settings(server), ("tenant", "fair", 3, 5))
    check("the property tenant" in server.ctl("topic", "describe", "t"), "the topic's text")
    check("at most 3 at work" in server.ctl("group", "describe", "g"), "the group's text")
    server.ctl("topic", "update", "t", "--fair-key", "message-group")
    server.ctl("group", "update", "g", "--order", "concurrent", "--max-per-key", 0, "--max-per-member", 0)
    same(settings(server), ("message-group", "concurrent", 0, 0))


@case("fair settings: impossible ones are refused with the reason", gate=True)
def _(context: Context) -> None:
    server = context.server()
    server.ctl("group", "create", "limited", "--order", "fair", "--max-per-key", 1)
    for command, reason in {
        "group create g --max-per-key 2": "--order fair",
        "group update limited --order fifo": "--max-per-key 0",
        "group create g --order fair --mode broadcast": "broadcast",
        "group create g --max-per-member 1000001": "1000000",
        "topic create t --type lite --fair-key tenant": "channels",
        "topic create t --type priority --fair-key tenant": "priorities",
        "topic create t --fair-key TAGS": "no user property",
        "topic create t --fair-key a=b": "name of a property",
    }.items():
        check(reason in (said := server.ctl(*command.split(), status=USAGE)), command, said)


@case("fair settings: they are refused until the upgrade is final", gate=True)
def _(context: Context) -> None:
    server = context.server(NOT_FINAL)
    server.ctl("topic", "create", "t")
    server.ctl("group", "create", "g")
    commands = [
        "topic create new --fair-key tenant",
        "topic update t --fair-key tenant",
        "group create new --order fair",
        "group update g --max-per-member 4",
    ]

    for command in commands:
        done = server.run_ctl(*command.split())
        check(done.returncode != 0 and "fulmarctl cluster finalize" in done.stderr, command, done.stderr)
    server.ctl("cluster", "finalize")

    for command in commands:
        server.ctl(*command.split())


@case("fair keys: every protocol's messages are shown under their key, also with a rebuilt index", gate=True)
def _(context: Context) -> None:
    server = context.server(HTTP)
    fair_group(server)
    send_of(server, "grpc", 40)
    server.ctl("send", "t", "no property")
    Caller(http_of(server)).send("t", "a", "b", "c", properties={"tenant": "größe <b>"})
    producer = Producer(server)
    for queue in range(4):
        producer.store("t", b"job", queue, tenant="classic")
    producer.store("t", b"job", tenant="timer", TIMER_DELAY_MS=1)
    producer.end(producer.half("t", b"job", tenant="half"))
    wanted = {"grpc": 40, "classic": 4, "größe <b>": 3, "": 1, "timer": 1, "half": 1}

    server.ctl("receive", "t", "--group", "g", "--invisible", "1h")
    await_backlog(server, wanted)
    check("größe <b>" in (said := server.run_ctl("group", "why", "g").stdout), said)

    server.stop()
    context.fulmar("index", "rebuild", "--data", server.data)
    server.start()
    server.ctl("receive", "t", "--group", "g", "--invisible", "1h")
    await_backlog(server, wanted)


@case("fair keys: a redriven dead letter gets its key again")
def _(context: Context) -> None:
    server = context.server("--broker.receive.min_invisible_duration=1s")
    fair_group(server)
    server.ctl("group", "create", "fails", "--max-attempts", 1)
    send_of(server, "acme", 1)
    server.ctl("receive", "t", "--group", "fails", "--invisible", "1s")
    until(lambda: server.lines("dlq", "list", "fails"), 20, "it is a dead letter")

    server.ctl("dlq", "redrive", "fails")

    server.ctl("receive", "t", "--group", "g", "--invisible", "1h")
    await_backlog(server, {"acme": 2})


@case("fair keys: the counts of a key are summed over the shards")
def _(context: Context) -> None:
    registry = Shards(context, "a", "b").registry
    fair_group(registry)
    for _ in range(6):
        send_of(registry, "busy", 10)
    send_of(registry, "quiet", 2)

    await_backlog(registry, {"busy": 60, "quiet": 2})
