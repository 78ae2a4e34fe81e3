"""Consumers while the offset service has no leader."""

import json
import signal
import time

from classic_consumer import Member
from classic_pop import ASSIGN, POPS, Popper, set_mode
from classic_port import SUCCESS
from grpc_calls import call
from harness import SLOWNESS, case, check, free_address, same, until
from replicas import Cluster

CLIENTS_WAIT = 3 * SLOWNESS  # seconds; a Go push consumer then drops its queues, and Java's does not start


def assigned_queues(server, topic, group):
    request = {"topic": {"name": topic}, "group": {"name": group}}
    method = "apache.rocketmq.v2.MessagingService/QueryAssignment"
    answers, error = call(server, method, request, {"x-mq-client-id": "push"}, seconds=CLIENTS_WAIT)
    check(answers and answers[0]["status"]["code"] == "OK", f"the assignment of {group}:", answers, error)
    return [one["messageQueue"].get("id", 0) for one in answers[0]["assignments"]]


def assigned_modes(consumer):
    asked = {"topic": "t", "consumerGroup": consumer.group, "clientId": consumer.client, "strategyName": "AVG"}
    begun = time.monotonic()
    same(consumer.ask(ASSIGN, json.dumps(asked).encode())[0], SUCCESS, f"the assignment of {consumer.group}")
    check(time.monotonic() - begun < CLIENTS_WAIT, "it comes before the client gives up")
    return [one["mode"] for one in json.loads(consumer.body)["messageQueueAssignments"]]


def check_consumers_go_on(context, take_away):
    cluster = Cluster(context, offsets=3, brokers=1)
    registry = cluster.registry
    cluster.await_ready()
    cluster.ctl("topic", "create", "t", "--queues", 2)
    cluster.ctl("topic", "create", "ordered", "--type", "fifo", "--queues", 2)
    cluster.ctl("group", "create", "running", "--order", "fifo")
    sent = cluster.send(1, "before")
    same(set(cluster.receive("starting", 1)), sent, "before")
    same(assigned_queues(registry, "ordered", "running"), [0, 1], "before")
    set_mode(registry, "pops", "t", "POP")
    popper = Popper(registry, "pops", ["t"])
    popper.heartbeat()
    same(popper.assigned("t"), POPS, "before")
    until(
        lambda: [popper.settle(one) for one in popper.pop("t", wait_ms=500)] or not cluster.send(1, "pop"), 30, "a pop"
    )
    earlier = Member(registry, "pulls", ["t"], client="earlier")
    until(lambda: earlier.poll() or not cluster.send(1, "pull"), 30, "a pull")
    earlier.leave()

    take_away(cluster.offsets)
    sent = cluster.send(3, "after")

    for server in (registry, cluster.brokers[0]):
        same(assigned_queues(server, "ordered", "running"), [0, 1], "a running push consumer keeps its queues")
        same(assigned_queues(server, "t", "starting"), [-1], "one that starts gets its queues")
    same(assigned_modes(popper), ["POP"], "a classic consumer goes on popping")
    member = Member(registry, "pulls", ["t"], client="later")
    asker = Popper(registry, "pulls", ["t"], client="later")
    same(assigned_modes(asker), ["PULL", "PULL"], "a classic consumer that starts gets its queues")
    for name, receive in {
        "gRPC": lambda: cluster.receive("starting", 1),
        "pop": lambda: [one.body.decode() for one in popper.pop("t", wait_ms=500)],
        "pull": lambda: [one.body.decode() for one in member.poll()],
    }.items():
        got = set()
        until(lambda got=got, receive=receive: got.update(receive()) or got >= sent, 20, f"the messages by {name}")


@case("consumers of each kind go on and start while the offset service has lost its majority", gate=True)
def _(context):
    check_consumers_go_on(context, lambda offsets: [server.stop(signal.SIGKILL) for server in offsets[1:]])


@case("consumers of each kind go on and start while the offset service hangs")
def _(context):
    check_consumers_go_on(context, lambda offsets: [server.freeze() for server in offsets])


@case("consumers of each kind go on and start while the offset service refuses connections")
def _(context):
    check_consumers_go_on(context, lambda offsets: [server.stop(signal.SIGKILL) for server in offsets])


@case("a command works as soon as the only replica of the offset service is back")
def _(context):
    offset = context.server(role="offset", endpoint=free_address())
    registry = context.server(f"--registry.offset_endpoints={offset.endpoint}", role="registry")
    for _ in range(3):
        offset.stop()
        away = time.monotonic()
        while time.monotonic() < away + 2:  # The pause between the registry's attempts grows to its maximum.
            check("offset service" in registry.ctl("topic", "list", status=5), "the error names the service")
        offset.start()

        registry.ctl("topic", "list")
