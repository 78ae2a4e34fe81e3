"""A machine whose clock is wrong, or was."""

import datetime
import json
import struct
import time

from changing_members import LOGS, SECONDS, Machines, Peer
from harness import ROOT, Server, case, check, same, until

HOUR, YEAR = 3600, 400 * 86400
QUICK_RETENTION = "--broker.retention.check_interval=200ms"


class Clock:
    def __init__(self, context, seconds=0):
        self.path = context.dir / f"clock-{context.next_number()}"
        self.path.write_bytes(struct.pack("q", seconds))
        library = ROOT / "build/release/bin/libfulmar_shifted_clock.so"
        self.environment = {"LD_PRELOAD": str(library), "FULMAR_TEST_CLOCK": str(self.path)}

    def set_ahead(self, seconds):
        with open(self.path, "r+b") as file:
            file.write(struct.pack("q", seconds))


def peers_with_clocks(context):
    clocks = []

    def new_server(*arguments, **options):
        clocks.append(Clock(context))
        return Server(*arguments, environment=clocks[-1].environment, **options)

    return Machines(context, QUICK_RETENTION, form=lambda number: Peer(number, new_server)), clocks


def seconds_ahead(server):
    server._serving()  # That finds the port of its metrics.
    return server.metric("fulmar_clock_ahead_seconds")


def troubles(server):
    return {one["code"]: one for one in server.cluster()["troubles"]}


def age_of_new_message(server):
    sent = server.json("send", "t", "what time is it")["messageId"]
    get = ("--output", "json", "message", "get", sent)
    found = json.loads(until(lambda: server.run_ctl(*get).stdout, SECONDS, "a leader finds it"))  # one may hand over
    return time.time() - datetime.datetime.fromisoformat(found["storedAt"]).timestamp()


def leaders(cluster):
    return {number for log in LOGS.values() for number, (role, _) in cluster.members(log).items() if role == "leader"}


@case("wrong clocks: a leader whose clock jumps ahead releases and deletes nothing, and hands over", sanitized=False)
def _(context):
    cluster, clocks = peers_with_clocks(context)
    wrong, server = cluster.all[0], cluster.registry
    server.ctl("topic", "create", "kept", "--retention-time", "1h")
    server.ctl("topic", "create", "later", "--type", "delay")
    server.ctl("send", "kept", "waits for its consumer")
    server.ctl("send", "later", "waits for its time", "--delay", "1h")
    cluster.lead_with(wrong)

    clocks[0].set_ahead(YEAR)

    check(abs(age_of_new_message(wrong.server)) < 30, "a message has got the wrong time")
    trouble = until(lambda: troubles(server).get("clock_differs"), SECONDS, "the status names the clock")
    same(trouble["arguments"]["endpoint"], wrong.address, "the machine")
    check(abs(seconds_ahead(wrong.server) - YEAR) < 10, "the metric of the alert")
    until(lambda: "shard_electing" not in troubles(server) and leaders(cluster) <= {2, 3}, SECONDS, "others lead")
    same(server.json("receive", "later", "--group", "g", "--wait", "2s"), [], "delayed messages")
    same([one["body"] for one in server.receive("kept", "g", 1)], ["waits for its consumer"])
    clocks[0].set_ahead(0)
    cluster.await_well()
    check(abs(age_of_new_message(server)) < 30, "the wrong time has stayed")


@case("wrong clocks: a follower that starts behind is named, and moves no other", sanitized=False)
def _(context):
    cluster, clocks = peers_with_clocks(context)
    wrong = cluster.all[0].server
    wrong.close()
    clocks[0].set_ahead(-2 * HOUR)

    wrong.launch()

    trouble = until(lambda: troubles(cluster.registry).get("clock_differs"), SECONDS, "the status names the clock")
    same((trouble["arguments"]["endpoint"], trouble["arguments"]["direction"]), (wrong.endpoint, "behind"))
    same([seconds_ahead(one.server) for one in cluster.all[1:]], [0, 0], "the others")
    check(abs(age_of_new_message(cluster.registry)) < 30, "a message has got the wrong time")


def check_way_back(servers, await_well):
    asked = servers[-1]
    trouble = until(lambda: troubles(asked).get("store_times_ahead"), SECONDS, "the status names the store times")
    check(age_of_new_message(asked) < -YEAR / 2, "store times have gone back by themselves")
    flag = next(word for word in trouble["remedy"].split() if word.startswith("--"))

    for server in servers:
        server.stop()
        server.flags.append(flag)
        server.start()
        until(lambda: set(troubles(asked)) <= {"store_times_ahead"}, SECONDS, "it is back")

    await_well()
    check(abs(age_of_new_message(asked)) < 30, "the store times have not gone back")
    for server in servers:
        server.stop()
        server.flags.remove(flag)
        server.start()
        await_well()
    check(abs(age_of_new_message(asked)) < 30, "the wrong time has returned without the flag")
    same(len(asked.receive("t", "g", 4)), 4, "all messages")


@case("wrong clocks: a single server says that its store times lie in the future, and goes back", sanitized=False)
def _(context):
    clock = Clock(context, YEAR)
    server = context.server(QUICK_RETENTION, environment=clock.environment)
    server.ctl("send", "t", "from next year")
    clock.set_ahead(0)

    check_way_back([server], lambda: same(troubles(server), {}))

    server.ctl("topic", "update", "t", "--retention-time", "1s")
    queues = lambda: server.json("topic", "describe", "t")["queueStates"]
    until(lambda: sum(one["messages"] for one in queues()) <= 2, SECONDS, "messages get old again")


@case("wrong clocks: three peers that were all ahead go back", sanitized=False)
def _(context):
    cluster, clocks = peers_with_clocks(context)
    servers = [machine.server for machine in cluster.all]
    for seconds in (YEAR, 0):
        for clock in clocks:
            clock.set_ahead(seconds)
        until(lambda: not any(seconds_ahead(one) for one in servers), SECONDS, "they agree")
        if seconds:
            cluster.await_well()
            cluster.registry.ctl("send", "t", "from next year")

    check_way_back(servers, cluster.await_well)
