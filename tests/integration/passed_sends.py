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
from classic_consumer import Consumer, Member
from classic_port import SUCCESS
from classic_producer import SEND, Producer, batch_of, text_of
from harness import case, check, same, until
from message_client import HTTP, Caller, http_of
from replicas import Cluster
from shards import Shards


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


def send_copy(server, body, failures):
    """As a consumer does that could not hand a message back. Returns whether it was answered with success."""
    text = text_of({"RETRY_TOPIC": "t", "DELAY": 1})
    fields = {"a": "producers", "b": "%RETRY%g", "e": 0, "f": 0, "g": time.time_ns() // 10**6, "i": text}
    return Producer(server).ask(SEND, body, **fields, j=failures, l=16)[0] == SUCCESS


def call_while_leader_dies(cluster, calls):
    """Returns the result of each. The leader replicates what they store, and is killed before it can answer."""
    leader = cluster.brokers[cluster.leader()]
    followers = [broker for broker in cluster.brokers if broker is not leader]
    # The followers find the leader's entries in their sockets when they go on, and their next leader commits them.
    for follower in followers:
        follower.process.send_signal(signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        answers = {name: pool.submit(call) for name, call in calls.items()}
        time.sleep(0.3)
        leader.stop(signal.SIGKILL)
        for follower in followers:
            follower.process.send_signal(signal.SIGCONT)
    return {name: answer.result() for name, answer in answers.items()}


@case("passed sends: what a killed leader has replicated but not answered is stored once, of every kind", gate=True)
def _(context):
    cluster = Cluster(context, registry_flags=[HTTP])
    registry, caller = cluster.registry, Caller(http_of(cluster.registry))
    cluster.ctl("topic", "create", "t", "--queues", 1, "--type", "mixed")
    cluster.await_ready()
    caller.send("t", "same", messageId="one-id")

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
    answers = call_while_leader_dies(cluster, sends)
    # A classic send waits only 2.5 s for a leader.
    answered = collections.Counter(["same", *(body for bodies, one in answers.items() if one for body in bodies)])
    cluster.ctl("send", "t", "last", "--delay", "2s")

    until(lambda: "last" in stored_bodies(registry), SECONDS, "all delays are over")
    stored = stored_bodies(registry)
    same(answered - stored, {}, "lost")
    same(stored - collections.Counter(["same", "last", *itertools.chain(*sends)]), {}, "stored twice")
    same(registry.json("transaction", "list"), [], "open transactions")


@case("passed sends: a send-back that a killed leader has replicated but not answered is stored once", gate=True)
def _(context):
    cluster = Cluster(context)
    registry = cluster.registry
    cluster.ctl("topic", "create", "t", "--queues", 1)
    cluster.ctl("group", "create", "g")
    cluster.await_ready()
    Client(registry).store("t", [b"first retry", b"first letter", b"retry", b"letter", b"last"])
    failed = {one.body.decode(): one for one in Member(registry, "g", ["t"]).consume(5)}

    def hand_back(body, level):
        return Consumer(registry, "g").send_back(failed[body], delay_level=level)[0] == SUCCESS

    check(hand_back("first retry", 1) and hand_back("first letter", -1), "the group has its two topics")
    calls = {
        "retry": lambda: hand_back("retry", 1),
        "letter": lambda: hand_back("letter", -1),
        "copy": lambda: send_copy(registry, b"copy", failures=1),
        "dead copy": lambda: send_copy(registry, b"dead copy", failures=17),
    }
    answers = call_while_leader_dies(cluster, calls)
    until(lambda: hand_back("last", 1), SECONDS, "there is a leader")

    def retries():
        return collections.Counter(one.body.decode() for one in Consumer(registry, "g").pull("%RETRY%g", 0).messages)

    until(lambda: "last" in retries(), SECONDS, "all delays are over")
    stored = retries() + stored_bodies(registry, "%DLQ%g")
    same([body for body, is_answered in answers.items() if is_answered and body not in stored], [], "lost")
    same([body for body, times in stored.items() if times > 1], [], "stored twice")


@case("passed sends: a send whose leader dies with it is not refused as if nothing were stored", gate=True)
def _(context):
    shards = Shards(context, "a")
    shards.ctl("send", "t", "first")
    shards.brokers["a"].freeze()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        send = pool.submit(shards.registry.run_ctl, "--timeout", "6s", "send", "t", "in doubt")
        check(shards.registry.run_ctl("--timeout", "2s", "send", "t", "m").returncode != 0, "the shard holds sends up")
        shards.brokers["a"].stop(signal.SIGKILL)

    check("SLAVE_PERSISTENCE_TIMEOUT" in send.result().stderr, send.result().stderr)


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
