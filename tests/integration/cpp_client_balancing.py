"""The strategies of the C++ client with three shards, of which one is well, slow, frozen or dead."""

import collections
import contextlib
import signal
import time

from cpp_client import SECONDS, Producer, PushConsumer, message, on_both_protocols, stored
from harness import check, free_address, port_of, same, until

# isort: split
from slow_line import SlowLine

STRATEGIES = ["round robin", "weighted random", "least active", "shortest response", "consistent hash"]
WEIGHTS = {"a": 1, "b": 3, "c": 2}
COUNT = 600
CHANCE = 70  # more than five standard deviations of any share of COUNT
DELAY_SECONDS = 0.5


class LateLine(SlowLine):
    """Each piece of an answer takes `delay` seconds."""

    delay = 0

    def _pass(self, source, sink, rate):
        with contextlib.suppress(OSError):
            while piece := source.recv(1 << 20):
                time.sleep(self.delay if rate else 0)
                sink.sendall(piece)
        self._end([source, sink])

    def _accept(self):
        while self._listener.fileno() >= 0:  # also after its server was away
            super()._accept()


class ThreeShards:
    """The shards a, b and c with the topic t. Everybody reaches c over a line that can be made slow."""

    def __init__(self, context, mode):
        offset = context.server(role="offset").endpoint
        flags = [f"--registry.route_mode={mode}", f"--registry.offset_endpoints={offset}"]
        self.registry = context.server(*flags, role="registry")
        flags = [f"--broker.offset_endpoints={offset}", f"--broker.registries={self.registry.endpoint}"]
        for name in "ab":
            context.server(*flags, f"--broker.shard={name}", role="broker")
        listen = free_address()
        self.line = LateLine(port_of(free_address()), port_of(listen), 10**9)
        flags += ["--broker.shard=c", f"--advertise={self.line.endpoint}"]
        self.c = context.server(*flags, role="broker", endpoint=listen)
        until(lambda: sum(one["serving"] for one in self.registry.cluster()["shards"]) == 3, SECONDS, "all serve")
        self.registry.ctl("topic", "create", "t")
        until(lambda: len(self.places()) == 3, SECONDS, "all have the topic")

    def places(self):
        found = collections.Counter()
        for queue in self.registry.json("topic", "describe", "t")["queueStates"]:
            found[queue["shard"]] += queue["messages"]
        return found

    @contextlib.contextmanager
    def slow(self):
        self.line.delay = DELAY_SECONDS
        yield
        self.line.delay = 0

    def close(self):
        self.line.close()


def strategies_keep_their_promises(context, agent, mode):
    with contextlib.closing(ThreeShards(context, mode)) as shards:
        options = {"weights": WEIGHTS, "timeout_ms": SECONDS * 1000, "request_timeout_ms": 10_000}
        producers = {
            name: Producer(agent, shards.registry.endpoint, "t", balancer=name, **options) for name in STRATEGIES
        }
        producers["failing over"] = Producer(agent, shards.registry.endpoint, "t", failover_ms=4000, **options)
        sent = []

        def homes(strategy, window=COUNT):
            """The shard of each key. No send may fail."""
            sent.extend(
                stored(producers[strategy], [message("t", i, keys=[str(i)]) for i in range(COUNT)], window=window)
            )
            return [one["shard"] for one in sent[-COUNT:]]

        def expect(chosen, wanted, leeway, what):
            got = [chosen.count(name) for name in "abc"]
            check(all(abs(a - b) <= (leeway if b else 0) for a, b in zip(got, wanted, strict=True)), what, got)

        hashed = homes("consistent hash")
        expect(hashed, [200, 200, 200], CHANCE, "consistent hash")
        with shards.slow():
            expect(homes("round robin"), [200, 200, 200], 0, "round robin")
            expect(homes("weighted random"), [100, 300, 200], CHANCE, "weighted random")
            same(homes("consistent hash"), hashed, "the homes of the keys")
            for strategy in ("least active", "shortest response"):
                share = homes(strategy, window=12).count("c")
                check(0 < share < COUNT / 6, strategy, f"gave the slow shard {share} of {COUNT}")
        same(shards.places(), collections.Counter(one["shard"] for one in sent), "what the shards hold")

        shards.c.stop(signal.SIGKILL)
        expect(homes("round robin"), [300, 300, 0], 10, "round robin without c")
        expect(homes("weighted random"), [150, 450, 0], CHANCE, "weighted random without c")
        moved = {(old, new) for old, new in zip(hashed, homes("consistent hash"), strict=True) if old != new}
        same(moved, {("c", "a"), ("c", "b")}, "moves of keys")
        for strategy in ("least active", "shortest response"):
            check("c" not in homes(strategy), strategy, "names the dead shard")

        shards.c.start()
        probes = [message("t", i) for i in range(3)]
        until(
            lambda: any(one["shard"] == "c" for one in stored(producers["failing over"], probes)), SECONDS, "c is back"
        )
        shards.c.freeze()
        expect(homes("failing over"), [300, 300, 0], 10, "round robin that may leave a frozen shard")
        shards.c.process.send_signal(signal.SIGCONT)

        consumer = PushConsumer(agent, shards.registry.endpoint, "g", {"t": "*"})
        ids = {one["message_id"] for one in sent}
        until(lambda: ids <= {got.message_id for got in consumer.deliveries()}, SECONDS, "every message is delivered")


@on_both_protocols("each strategy spreads as it promises over three shards, with direct routes, and no send fails")
def _(context, agent):
    strategies_keep_their_promises(context, agent, "direct")


@on_both_protocols("each strategy spreads as it promises over three shards, behind a gateway, and no send fails")
def _(context, agent):
    strategies_keep_their_promises(context, agent, "gateway")
