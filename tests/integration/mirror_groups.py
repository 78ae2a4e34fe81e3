"""The time in which some groups have moved to Fulmar and others are still in RocketMQ. FULMAR_SEED repeats a run."""

import collections
import contextlib
import itertools
import json
import os
import random
import re

from classic_consumer import Member
from classic_producer import Producer
from harness import case, check, same, until
from mirror_moves import StandIn, fails, mirroring, succeeds

QUEUES = 2


def lag(server, group):
    return sum(queue["lag"] for queue in server.json("group", "describe", group)["queueStates"])


def consume_all(server, group, topics):
    """Returns a classic consumer that is still a member, and the bodies that it has got."""
    member, got = Member(server, group, topics), []
    until(lambda: got.extend(member.poll()) or lag(server, group) == 0, 60, f"{group} consumes everything")
    return member, [message.body.decode() for message in got]


@case("mirror: a redrive and an early producer cost a group that has not moved no repeat", gate=True)
def _(context):
    server = context.server()
    with StandIn() as source:
        source.topic("t")
        source.groups["grpc"] = {"groupName": "grpc"}
        source.send("t", "ab")
        source.positions = {"t@g": {0: 2}, "t@grpc": {0: 2}}
        with mirroring(context, source, server):
            succeeds(context)
            Producer(server).store("t", b"direct")
            source.send("t", [f"copy {number}" for number in range(40)] + ["last"])
            source.positions = {"t@g": {0: 42}, "t@grpc": {0: 42}}
            said = succeeds(context, "--group", "g")

    check("group 'g' has not moved yet, so it waits for 1 or more" in said, said)
    same(consume_all(server, "g", ["t"])[1], ["direct", "last"], "what a classic consumer gets")
    same([one["body"] for one in server.receive("t", "grpc", 2)], ["direct", "last"], "a gRPC consumer")
    same(lag(server, "grpc"), 0, "its lag")


@case("mirror: the status refuses a switch that would repeat messages, until they are accepted")
def _(context):
    server = context.server()
    with StandIn() as source:
        source.topic("t")
        source.positions["t@g"] = {0: 0}
        with mirroring(context, source, server):
            succeeds(context)
            Producer(server).store("t", b"direct", __SHARDINGKEY="ann")
            source.send("t", "ab", __SHARDINGKEY="ann")
            source.send("t", "cd", __SHARDINGKEY="bob")
            source.positions["t@g"] = {0: 4}

            check("would get 2 messages again" in fails(context, "--accept-repeats 2", "--group", "g"), "the reason")
            succeeds(context, "--group", "g", "--accept-repeats", 2)

    same(consume_all(server, "g", ["t"])[1], ["direct", "a", "b"], "what keeps the order of its message group")


@case("mirror: the status names a group that was set forward in Fulmar, until it is as far in RocketMQ")
def _(context):
    server = context.server()
    with StandIn() as source:
        source.topic("t")
        source.send("t", "abcd")
        source.positions["t@g"] = {0: 1}
        with mirroring(context, source, server):
            check("further in Fulmar" not in succeeds(context), "a group that is level is named")
            server.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "latest")

            check("group 'g' is further in Fulmar" in succeeds(context), "the skip is not named")

            source.positions["t@g"] = {0: 4}
            check("further in Fulmar" not in succeeds(context), "a group that has caught up is named")


@case("mirror: a skip in RocketMQ takes nothing from a group that has moved", gate=True)
def _(context):
    server = context.server()
    with StandIn() as source:
        for name in ("t", "quiet"):
            source.topic(name)
            source.positions[f"{name}@g"] = {0: 0}
        source.send("t", "ab")
        with mirroring(context, source, server):
            succeeds(context)
            same(len(server.receive("t", "g", 2)), 2, "what it consumes in Fulmar")
            until(lambda: "groups that have moved: g" in context.fulmar("mirror", "status"), 60, "the status")
        for name in source.topics:
            source.send(name, "cde")
            source.positions[f"{name}@g"] = {0: len(source.queues[name, 0])}
        with mirroring(context, source, server):
            said = fails(context, "--accept-repeats 6", "--group", "g")
            same(lag(server, "g"), 6, "its lag")

            (context.dir / re.search(r"delete (\S+)", said)[1]).unlink()
            succeeds(context, "--group", "g")
            same(lag(server, "g"), 0, "its lag after it was handed back to the mirror")


@case("mirror: a skip in RocketMQ is not copied to a group whose consumer came while the mirror was away", gate=True)
def _(context):
    server = context.server()
    with StandIn() as source:
        source.topic("t")
        source.send("t", "a")
        source.positions["t@g"] = {0: 1}
        with mirroring(context, source, server):
            succeeds(context)
        member = Member(server, "g", ["t"])
        same(member.poll(), [], "it has nothing to do")
        member.leave()
        server.stop()
        server.start()
        source.send("t", "bc")
        source.positions["t@g"] = {0: 3}

        with mirroring(context, source, server):
            said = fails(context, "--accept-repeats 2", "--group", "g")
            same(lag(server, "g"), 2, "its lag")

            (context.dir / re.search(r"delete (\S+)", said)[1]).unlink()
            succeeds(context, "--group", "g")
            same(lag(server, "g"), 0, "its lag after it was handed back to the mirror")


class Services:
    """Groups that read the same two topics, and move one at a time. Only `keyed` has message groups."""

    def __init__(self, context, source, seed):
        self.context, self.source, self.random = context, source, random.Random(seed)
        self.server, self.numbers, self.sent = context.server(), itertools.count(), []
        self.got = {name: collections.Counter() for name in ("billing", "shipping", "mail")}
        self.moved, self.may_repeat = set(), collections.Counter()
        self.mirror = contextlib.ExitStack()
        self.bodies = collections.defaultdict(list)  # of RocketMQ's queues
        for topic in ("plain", "keyed"):
            source.topic(topic, QUEUES)
            for group in self.got:
                source.groups[group] = {"groupName": group}
                source.positions[f"{topic}@{group}"] = dict.fromkeys(range(QUEUES), 0)
        self.kill_mirror()
        succeeds(context)

    def kill_mirror(self):
        self.mirror.close()
        self.mirror.enter_context(mirroring(self.context, self.source, self.server))

    def send(self, directly):
        topic, key = self.random.choice(list(self.source.topics)), self.random.randrange(6)
        self.sent.append(body := f"{topic} {next(self.numbers)}")
        properties = {"__SHARDINGKEY": key} if topic == "keyed" else {}
        if directly:
            Producer(self.server).store(topic, body.encode(), key % QUEUES, **properties)
        else:
            self.source.send(topic, [body], key % QUEUES, **properties)
            self.bodies[topic, key % QUEUES].append(body)

    def places(self, group):
        return [
            (self.source.positions[f"{topic}@{group}"], queue, bodies) for (topic, queue), bodies in self.bodies.items()
        ]

    def consume_in_rocketmq(self, group, everything=False):
        for positions, queue, bodies in self.places(group):
            end = len(bodies) if everything else self.random.randint(positions[queue], len(bodies))
            self.got[group].update(set(bodies[positions[queue] : end]) - set(self.got[group]))
            positions[queue] = end

    def reset_in_rocketmq(self, group):
        """A group that has moved skips its backlog there. Another one goes back."""
        for positions, queue, bodies in self.places(group):
            positions[queue] = len(bodies) if group in self.moved else positions[queue] // 2

    def replay_in_fulmar(self, group):
        self.server.ctl("group", "reset-offset", group, "--topic", "plain", "--to", "earliest")
        if group in self.moved:
            self.may_repeat[group] += len(self.sent)

    def redrive(self, group):
        """A dead letter of a group that has moved goes to the topic again, where all groups get it."""
        self.sent.append(body := f"dead {next(self.numbers)}")
        Producer(self.server).store(f"%DLQ%{group}", body.encode(), RETRY_TOPIC="plain")
        self.server.ctl("dlq", "redrive", group)

    def consume_in_fulmar(self, group):
        member, bodies = consume_all(self.server, group, list(self.source.topics))
        self.got[group].update(bodies)
        succeeds(self.context, "--group", group)
        member.leave()

    def switch(self, group):
        def status(*flags):
            return self.context.run_fulmar(
                "mirror", "status", "--group", group, "--output", "json", *flags, seconds=120
            )

        done = status("--accept-repeats", len(self.sent))
        if done.returncode != 0:
            check("--accept-loss" in done.stderr and "was set back in RocketMQ" in done.stdout, done)
            self.consume_in_rocketmq(group, everything=True)
            done = status("--accept-repeats", len(self.sent))
        same(done.returncode, 0, done)
        for topic in json.loads(done.stdout)["topics"].values():
            announced = topic["groups"].get(group, {"moved": False, "repeats": 0, "replayed": 0})
            check(not announced["moved"], group, "counts as moved too early")
            self.may_repeat[group] += announced["repeats"] + announced["replayed"]
        # What a reset in RocketMQ has opened again is no repeat of the mirror's.
        for positions, queue, bodies in self.places(group):
            self.got[group] -= collections.Counter(bodies[positions[queue] :])
        self.moved.add(group)
        self.consume_in_fulmar(group)

    def step(self):
        for _ in range(self.random.randrange(12)):
            self.send(directly=self.random.random() < 0.1)
        group = self.random.choice(list(self.got))
        on_both_sides = [self.reset_in_rocketmq, self.replay_in_fulmar, lambda _: self.kill_mirror()]
        own = [self.consume_in_fulmar, self.redrive] if group in self.moved else [self.consume_in_rocketmq] * 4
        self.random.choice(on_both_sides + own)(group)
        if self.random.random() < 0.3:
            succeeds(self.context, "--accept-loss", 3 * len(self.sent), "--accept-repeats", 3 * len(self.sent))


@case("mirror: services that move in any order miss nothing, and repeat only what the status has announced")
def _(context):
    seed = int(os.environ["FULMAR_SEED"])
    with StandIn() as source:
        services = Services(context, source, seed)
        with services.mirror:
            for group in services.random.sample(list(services.got), 3):
                for _ in range(8):
                    services.step()
                services.switch(group)
            for _ in range(6):
                services.step()
            succeeds(context, "--accept-repeats", 3 * len(services.sent))
            for group in services.got:
                services.consume_in_fulmar(group)

    for group, got in services.got.items():
        same(sorted(set(services.sent) - set(got)), [], f"FULMAR_SEED={seed}: what {group} has missed")
        repeats = got.total() - len(got)
        check(repeats <= services.may_repeat[group], f"FULMAR_SEED={seed}: {group} got {repeats} again")
