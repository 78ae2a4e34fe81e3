"""A send whose answer is lost stays with the shard that may have stored it, and is stored once."""

import concurrent.futures
import contextlib
import functools
import threading

from classic_client import Client
from classic_consumer import Member
from classic_port import SUCCESS
from cpp_client import SECONDS, Producer, agent_of, message, stored
from cpp_client_balancing import ThreeShards
from harness import case, free_address, port_of, same, until
from passed_sends import stored_bodies
from shards import Shards

# isort: split
from slow_line import LossyLine

PATIENT = {"timeout_ms": SECONDS * 1000, "request_timeout_ms": 1000}
SILENT_SECONDS = 8


def sending_both_ways(name):
    """Two cases of `function(context, agent)`."""

    def register(function):
        def run(context, streams):
            with agent_of(context, streams=streams) as agent:
                function(context, agent)

        case(f"C++ client: {name}, over streams")(functools.partial(run, streams=True))
        case(f"C++ client: {name}, by official calls")(functools.partial(run, streams=False))

    return register


def stays_with_silent_shard(context, agent, mode):
    with contextlib.closing(ThreeShards(context, mode)) as shards:
        producer = Producer(agent, shards.registry.endpoint, "t", **PATIENT)
        stored(producer, [message("t", number) for number in range(3)])
        shards.line.delay = SILENT_SECONDS
        threading.Timer(SILENT_SECONDS, setattr, [shards.line, "delay", 0]).start()

        stored(producer, [message("t", number) for number in range(30)])

        until(lambda: shards.line.delay == 0 and len(shards.places()) == 3, SECONDS, "c answers again")
        same(shards.places().total(), 33, "stored messages")


@sending_both_ways("what a silent shard has stored goes to no other, behind a gateway")
def _(context, agent):
    stays_with_silent_shard(context, agent, "gateway")


@sending_both_ways("what a silent shard has stored goes to no other, with direct routes")
def _(context, agent):
    stays_with_silent_shard(context, agent, "direct")


@sending_both_ways("a send without an answer follows its topic to another shard only if the old one lacks it")
def _(context, agent):
    front = free_address()
    shards = Shards(context, "a", "b", registry_flags=[f"--advertise={front}"])
    old, new = shards.brokers["a"], shards.brokers["b"]
    shards.ctl("topic", "create", "t", "--queues", 1, "--shards", "a")
    with (
        contextlib.closing(LossyLine(port_of(front), port_of(shards.registry.endpoint), 1)) as line,
        concurrent.futures.ThreadPoolExecutor() as pool,
    ):
        producer = Producer(agent, front, "t", **PATIENT)
        stored(producer, [message("t", "first")])
        line.loses = ["answers"]
        sends = [pool.submit(stored, producer, [message("t", "arrives")])]
        until(lambda: "arrives" in stored_bodies(old), SECONDS, "the old shard has it")
        line.loses = ["answers", "requests"]
        sends.append(pool.submit(stored, producer, [message("t", "gets lost")]))
        shards.ctl("topic", "update", "t", "--shards", "b")
        until(lambda: "has left" in Client(old).try_send("t", b"probe")[1], SECONDS, "the old shard closes")

        line.mend()

        same([send.result()[0]["shard"] for send in sends], ["a", "b"], "the shards in the receipts")
    bodies = stored_bodies(old) + stored_bodies(new)
    same([bodies["arrives"], bodies["gets lost"]], [1, 1], "how often they are stored")


@case("passed sends: a repeated send-back of a retry is not taken for the send-back that made this retry", gate=True)
def _(context):
    shards, listen = Shards(context), free_address()
    with contextlib.closing(LossyLine(port_of(free_address()), port_of(listen), 1)) as line:
        flags = [f"--broker.offset_endpoints={shards.offset.endpoint}", f"--advertise={line.endpoint}"]
        context.server(*flags, f"--broker.registries={shards.registry.endpoint}", role="broker", endpoint=listen)
        until(lambda: shards.registry.run_ctl("topic", "create", "t", "--queues", 1).returncode == 0, SECONDS, "t")
        shards.ctl("group", "create", "g")
        until(lambda: Client(shards.registry).try_send("t", b"m")[0] == SUCCESS, SECONDS, "a send")
        member = Member(shards.registry, "g", ["t"])
        member.consume(1, fails=bool, delay_level=1)
        retry = member.consume(1)[0]
        line.loses = ["requests"]
        threading.Timer(0.3, line.mend).start()

        same(member.send_back(retry, delay_level=1), (SUCCESS, ""), "handing it back again")

        same(member.consume(1)[0].reconsume_times, 2, "the next attempt")
