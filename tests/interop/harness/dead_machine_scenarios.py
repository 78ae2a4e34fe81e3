"""Machines that fail without closing a connection. Every client is connected to the one that fails, which also leads."""

import contextlib
import functools
import http.client
import itertools
import threading
import time

from agent import Producer
from classic_consuming_scenarios import listen
from classic_flow import Flow
from context import SECONDS, check, wait_until
from remote_machines import HTTP_PROXY, RemoteCluster
from scenario import ALL, CLASSIC, scenario
from traffic import Traffic

# isort: split
from message_client import Caller, handles  # promise_table has made it importable

LONGEST_PAUSE = 15
# These clients wait 30 s for the answer to a pull, even if its connection has ended. The README says so.
LONGER_PAUSES = dict.fromkeys(["go-classic push", "java-classic-4 push"], 30 + LONGEST_PAUSE)
DEFAULT_TIMEOUT_MS = 3000
IN_A_ROW = 20  # messages, which show that a client has gone on


class HttpFlow:
    """A sender and a receiver with the default wait. They repeat a call that has failed, as the manual's examples do."""

    def __init__(self, c):
        self.caller, self.topic, self.group = Caller(HTTP_PROXY), c.topic(), c.group()
        self.sent, self.received, self.is_over = {}, {}, threading.Event()  # body -> time
        self.bodies = map(str, itertools.count())
        self.threads = [threading.Thread(target=self.repeat, args=[one]) for one in (self.send, self.receive)]

    def repeat(self, step):
        while not self.is_over.wait(0.05):
            with contextlib.suppress(OSError, AssertionError, http.client.HTTPException):
                step()

    def send(self):
        body = next(self.bodies)
        self.caller.send(self.topic, body)
        self.sent[body] = time.monotonic()

    def receive(self):
        messages = self.caller.receive(self.topic, self.group)
        self.received = {one["body"]: time.monotonic() for one in messages} | self.received
        if messages:
            self.caller("acknowledge", topic=self.topic, group=self.group, receiptHandles=handles(messages))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, *_):
        try:
            sent = set(self.sent)
            wait_until(lambda: kind or sent <= self.received.keys(), "messages over HTTP are lost", 2 * SECONDS)
        finally:
            self.is_over.set()


def successes_of(c, running):
    """For each client, a function that returns the times at which a send or a delivery has succeeded."""
    clients = {}
    for lang in sorted(ALL & c.pool.languages.keys()):
        one = running.enter_context(Traffic(c, agent=c.own_agent(lang), request_timeout_ms=DEFAULT_TIMEOUT_MS))
        clients[f"{lang} send"] = lambda one=one: list(one.sent.copy().values())
        clients[f"{lang} receive"] = lambda one=one: [seen[0][0] for seen in list(one.received.values()) if seen]
        clients[f"{lang} push"] = lambda one=one: [message.at for message in one.push.deliveries()]
    for lang in sorted(CLASSIC & c.pool.languages.keys()):
        agent, topic = c.own_agent(lang), c.topic(kind="mixed")
        options = {
            "request_timeout_ms": DEFAULT_TIMEOUT_MS // (4 if "java" in lang else 1)
        }  # That agent multiplies it.
        members = [listen(c, c.group(), topic, agent=agent, **options)]
        one = running.enter_context(Flow(topic, Producer(agent, c.endpoint(agent), **options), members, c.random))
        clients[f"{lang} send"] = lambda one=one: [ended for _, ended in list(one.sent.values())]
        clients[f"{lang} push"] = lambda one=one: list(one.came().values())
    over_http = running.enter_context(HttpFlow(c))
    clients["http send"] = lambda: list(over_http.sent.copy().values())
    clients["http receive"] = lambda: list(over_http.received.values())
    return clients


def await_all(clients, since):
    def waiting():
        return [name for name, times in clients.items() if sum(at > since for at in times()) < IN_A_ROW]

    while names := waiting():
        check(time.monotonic() < since + 3 * SECONDS, f"these clients do not go on: {names}")
        time.sleep(0.5)


def longest_pause(times, since):
    times = sorted([since, *(at for at in times if at > since)])
    return max(later - earlier for earlier, later in itertools.pairwise(times))


def dead(cluster, machine):
    machine.drop()
    cluster.kill(machine.processes)
    return lambda: cluster.start(machine.processes)


def dead_after_a_reload(cluster, machine):
    """Its clients are still with the proxy's former worker, which checks no health."""
    cluster.proxy.reload()
    return dead(cluster, machine)


def cut_off(_, machine):
    machine.drop()


def frozen(_, machine):
    machine.drop()
    return with_frozen_processes(_, machine)


def with_frozen_processes(_, machine):
    """Its kernel still takes connections and packets."""
    for process in machine.processes:
        process.freeze()
    return lambda: [process.thaw() for process in machine.processes]


def cut_off_from_servers(cluster, machine):
    """Its clients still reach it."""
    machine.drop(*(other.host for other in cluster.machines if other is not machine))


def put_all_on(cluster, machine, clients):
    wait_until(cluster.is_well, "the cluster is not well", 2 * SECONDS)
    others = [other for other in cluster.machines if other is not machine]
    wait_until(lambda: f"fulmar/{machine.number} is DOWN" not in last_word(cluster, machine), "the proxy avoids it")
    for other in others:
        other.fail_health_checks()
    deadline = time.monotonic() + SECONDS
    while staying := [line for other in others for line in cluster.clients_of(other)]:
        check(time.monotonic() < deadline, f"clients stay at other machines: {staying}")
        time.sleep(0.2)
    for log in ("offset", "shard-0"):
        cluster.control("shard", "transfer", log, machine.number)
    await_all(clients, time.monotonic() + 3)
    for other in others:
        other.connect()
    wait_until(lambda: all("is UP" in last_word(cluster, one) for one in others), "the proxy avoids the others")


def last_word(cluster, machine):
    said = [line for line in cluster.proxy.text().splitlines() if f"Server fulmar/{machine.number} " in line]
    return said[-1] if said else ""


def check_clients_go_on(c, *faults):
    pauses = {}
    with contextlib.ExitStack() as running:
        clients = successes_of(c, running)
        for fault, machine in zip(faults, itertools.cycle(c.cluster.machines)):
            put_all_on(c.cluster, machine, clients)
            gone = time.monotonic()
            mend = fault(c.cluster, machine)
            await_all(clients, gone + LONGEST_PAUSE)
            pauses[fault.__name__] = {name: longest_pause(times(), gone) for name, times in clients.items()}
            machine.connect()
            if mend:
                mend()
    with open(c.cluster.directory / "pauses.txt", "w", encoding="utf-8") as table:
        for fault, of_clients in pauses.items():
            print(fault, *(f"{name} {seconds:.1f}" for name, seconds in of_clients.items()), sep="; ", file=table)
    c.note = "; ".join(
        f"{fault}: {min(each.values()):.1f} to {max(each.values()):.1f} s" for fault, each in pauses.items()
    )
    slow = {
        (fault, name): round(seconds)
        for fault, each in pauses.items()
        for name, seconds in each.items()
        if seconds > LONGER_PAUSES.get(name, LONGEST_PAUSE)
    }
    check(not slow, f"these pauses are longer than {LONGEST_PAUSE} s: {slow}")


ON_THREE_MACHINES = {"languages": ALL | CLASSIC, "together": True, "own_server": True, "replicas": True, "alone": True}


@scenario(cluster=functools.partial(RemoteCluster, ["standalone"]), **ON_THREE_MACHINES)
def clients_outlive_the_machine_of_a_peer(c):
    """Behind the proxy of the manual, every client goes on within 15 s, and no acknowledged message is lost."""
    check_clients_go_on(c, dead_after_a_reload, dead, cut_off, frozen, with_frozen_processes, cut_off_from_servers)


@scenario(cluster=functools.partial(RemoteCluster, ["offset", "registry", "broker"]), **ON_THREE_MACHINES)
def clients_outlive_a_machine_with_separate_services(c):
    """The same with three processes on each machine."""
    check_clients_go_on(c, dead_after_a_reload, dead, cut_off, frozen)
