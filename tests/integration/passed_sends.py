"""A gateway passes a send on again when its leader is gone, and the send is stored once."""

import collections
import concurrent.futures
import itertools
import signal
import threading
import time
import uuid

from changing_members import SECONDS, Machines, Peer
from classic_client import Client
from classic_port import SUCCESS
from classic_producer import SEND, Producer, batch_of, text_of
from harness import case, check, same, until
from message_client import HTTP, Caller, http_of
from replicas import Cluster


def stored_bodies(server, topic="t"):
    return collections.Counter(body.decode() for _, body in Client(server).read(topic))


def send_classically(server, body, batch=(), **properties):
    """Returns whether it was answered with success. A batch has no ids, like those of the Go client."""
    producer = Producer(server)
    text = text_of(properties if batch else {"UNIQ_KEY": uuid.uuid4().hex.upper(), **properties})
    payload = batch_of((one.encode(), {}) for one in batch) if batch else body.encode()
    born = time.time_ns() // 10**6
    fields = {"a": "producers", "b": "t", "e": 0, "f": 0, "g": born, "i": text, "m": "true" if batch else "false"}
    return producer.ask(SEND, payload, **fields)[0] == SUCCESS


@case("passed sends: what a killed leader has replicated but not answered is stored once, of every kind", gate=True)
def _(context):
    cluster = Cluster(context, registry_flags=[HTTP])
    registry, caller = cluster.registry, Caller(http_of(cluster.registry))
    cluster.ctl("topic", "create", "t", "--queues", 1, "--type", "mixed")
    cluster.await_ready()
    caller.send("t", "same", messageId="one-id")
    leader = cluster.brokers[cluster.leader()]
    followers = [broker for broker in cluster.brokers if broker is not leader]

    def commit():
        half = caller("send", topic="t", transactional=True, messages=[{"body": "half"}])["results"][0]
        return caller("end-transaction", topic="t", transactionId=half["transactionId"], commit=True) is not None

    sends = {
        ("grpc",): lambda: registry.ctl("--timeout", "50s", "send", "t", "grpc"),
        ("batch", "batch", "batch end"): lambda: caller.send("t", "batch", "batch", "batch end", messageId="b"),
        ("same",): lambda: caller.send("t", "same", messageId="one-id"),
        ("delayed",): lambda: caller.send("t", "delayed", delay="1s"),
        ("line 1", "line 2"): lambda: registry.ctl("send", "t", "--lines", stdin="line 1\nline 2\n"),
        ("ordered line",): lambda: registry.ctl("send", "t", "--lines", "--message-group=m", stdin="ordered line\n"),
        ("half",): commit,
        ("classic",): lambda: send_classically(registry, "classic"),
        ("classic delayed",): lambda: send_classically(registry, "classic delayed", DELAY=1),
        ("classic 1", "classic 2"): lambda: send_classically(registry, "", batch=("classic 1", "classic 2")),
    }
    # The followers find the leader's entries in their sockets when they go on, and their next leader commits them.
    for follower in followers:
        follower.process.send_signal(signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor(len(sends)) as pool:
        answers = {bodies: pool.submit(send) for bodies, send in sends.items()}
        time.sleep(0.3)
        leader.stop(signal.SIGKILL)
        for follower in followers:
            follower.process.send_signal(signal.SIGCONT)
    # A classic send waits only 2.5 s for a leader.
    answered = collections.Counter(
        ["same", *(body for bodies, one in answers.items() if one.result() for body in bodies)]
    )
    cluster.ctl("send", "t", "last", "--delay", "2s")

    until(lambda: "last" in stored_bodies(registry), SECONDS, "all delays are over")
    stored = stored_bodies(registry)
    same(answered - stored, {}, "lost")
    same(stored - collections.Counter(["same", "last", *itertools.chain(*sends)]), {}, "stored twice")
    same(registry.json("transaction", "list"), [], "open transactions")


@case("passed sends: HTTP callers of three peers are stored once through kills, stops and transfers of the leader")
def _(context):
    cluster = Machines(context, HTTP, form=Peer)
    cluster.registry.ctl("topic", "create", "once", "--queues", 1)
    stays, ended, sent = cluster.all[-1].server, threading.Event(), []

    def call(name):
        caller = Caller(http_of(stays))
        for number in itertools.takewhile(lambda _: not ended.wait(0.005), itertools.count()):
            if caller.ask("send", topic="once", messages=[{"body": f"{name}-{number}"}]).status == 200:
                sent.append(f"{name}-{number}")

    def await_more():
        before = len(sent)
        until(lambda: len(sent) > before + 40, SECONDS, "sends go on")

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        callers = [pool.submit(call, name) for name in range(8)]
        try:
            for turn, end in enumerate([signal.SIGKILL] * 4 + [signal.SIGTERM]):
                leader = cluster.all[turn % 2]
                cluster.lead_with(leader)
                await_more()
                leader.server.stop(end)
                await_more()
                leader.server.launch()
                cluster.await_well()
        finally:
            ended.set()
    for caller in callers:
        caller.result()

    stored = stored_bodies(stays, "once")
    same([body for body, times in stored.items() if times > 1], [], "stored twice")
    check(set(sent) <= set(stored), "an answered send is lost")
