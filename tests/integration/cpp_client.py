"""The C++ client against real servers. The interop scenarios cover what it shares with the official clients."""

import base64
import contextlib
import functools
import re
import signal
import subprocess
import time

from harness import ROOT, case, check, free_address, same, until

# isort: split
import cpp_agent
from agent import Agent, AgentError, Client, Producer, PushConsumer, SimpleConsumer
from cpp_agent import message, send_all
from released_programs import last_release

SECONDS = 60
PRINTED = {
    "hello": r"sent \w{34}\nreceived hello from C\+\+\n",
    "tour": r"sent 100\nrecalled \w{34}\ntransaction OK\naudited 100\nready: OK\nread 100\n",
}


@contextlib.contextmanager
def agent_of(context, **for_all):
    """`for_all`: options of each client that the agent starts."""
    agent = Agent(cpp_agent.language(context.bin), context.dir)
    agent.call = functools.partial(agent.call, **for_all)
    try:
        yield agent
    finally:
        agent.kill()
        for log in context.dir.glob("agent-*/stderr.log"):  # where a failed case keeps it
            log.rename(log.parent.with_suffix(".log"))


def on_both_protocols(name, gate=False):
    """Two cases of `function(context, agent)`. Only the one with streams is in the gate."""

    def register(function):
        def run(context, streams):
            with agent_of(context, streams=streams) as agent:
                function(context, agent)
                running = [one for one in context.servers if one.process.poll() is None]
                for rpc in ("Publish", "Consume"):
                    same(any(requests(one, rpc) for one in running), streams, f"whether {rpc} was used")

        case(f"C++ client: {name}, over streams", gate=gate)(functools.partial(run, streams=True))
        case(f"C++ client: {name}, by official calls")(functools.partial(run, streams=False))

    return register


def requests(server, rpc):
    counts = re.findall(rf'(?m)^fulmar_rpc_requests_total.*rpc="{rpc}".* (\S+)$', server.http("/metrics")[1])
    return sum(map(float, counts))


def call(client, op, **arguments):
    return client.agent.call(op, client.name, **arguments)


def fails(action, *words):
    try:
        action()
    except AgentError as error:
        check(all(word in str(error) for word in words), error, "lacks one of", words)
    else:
        raise AssertionError(f"no error with {words}")


def stored(producer, messages, **options):
    results = send_all(producer, messages, **options)
    same([one["error"] for one in results if "error" in one][:3], [], "sends that failed")
    return results


def delivered(consumer, count):
    seen, enough = consumer.wait(lambda seen: len(seen) >= count, SECONDS)
    check(enough, f"only {len(seen)} of {count} came")
    return seen


def run_example(name, program, server):
    done = subprocess.run([program, server.endpoint], capture_output=True, text=True, timeout=120, check=False)
    check(done.returncode == 0 and re.fullmatch(PRINTED[name], done.stdout), name, done)


def run_examples(binaries, server):
    for name in PRINTED:
        run_example(name, cpp_agent.program(binaries, f"client_{name}"), server)


@case("C++ client: the examples of docs/cpp-client.md are those that are built, and they work", gate=True)
def _(context):
    sources = " ".join(word for path in (ROOT / "docs/snippets/cpp").glob("*.cc") for word in path.read_text().split())
    blocks = re.findall(r"```cpp\n(.*?)```", (ROOT / "docs/cpp-client.md").read_text(), re.DOTALL)
    check(blocks, "the page has examples")
    for block in blocks:
        check(" ".join(block.split()) in sources, "not in docs/snippets/cpp:", block)
    run_examples(context.bin, context.server())


@case("C++ client: a program that was written against af129d0 compiles unchanged and works", gate=True)
def _(context):
    command = [cpp_agent.program(context.bin, "client_of_af129d0"), context.server().endpoint]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    check(done.returncode == 0, done)


def every_kind_arrives(agent, server):
    server.ctl("group", "create", "ordered", "--retry-delays", "1s")
    server.ctl("group", "create", "everybody", "--mode", "broadcast")
    server.ctl("topic", "create", "urgent", "--type", "priority")
    producer = Producer(agent, server.endpoint, "halves", checker=["commit"])
    both = [PushConsumer(agent, server.endpoint, "everybody", {"lines": "*"}) for _ in range(2)]
    ordered = PushConsumer(agent, server.endpoint, "ordered", {"lines": "a"}, fail_attempts=1)
    stored(producer, [message("lines", i, message_group="g", tag="a" if i < 2 else "b") for i in range(20)])
    stored(producer, [message("urgent", i, priority=i, ttl_ms=1 if i == 2 else 600_000) for i in range(4)])
    producer.end(producer.send("halves", b"undone", half=True), commit=False)
    producer.send("halves", b"forgotten", half=True)

    for one in both:
        same([int(got.body) for got in delivered(one, 20)], list(range(20)), "a member of a broadcast group")
    same([(int(got.body), got.attempt) for got in delivered(ordered, 4)], [(0, 1), (0, 2), (1, 1), (1, 2)], "retries")
    same(
        [got["body"] for got in server.json("receive", "halves", "--group", "g", "--wait", "30s")],
        ["forgotten"],
        "after the checker",
    )
    simple = SimpleConsumer(agent, server.endpoint, "simple", {"empty": "*", "urgent": "*"}, await_ms=30_000)
    first, second, third = simple.receive()
    same([first.body, second.body, third.body], [b"3", b"1", b"0"], "by priority, without the expired one")
    simple.ack(first)
    fails(lambda: simple.ack(first), "INVALID_RECEIPT_HANDLE")
    simple.change_invisible(second, 60_000)
    simple.ack(second)
    call(simple, "dead_letter", handle=third.handle)
    letters = SimpleConsumer(agent, server.endpoint, "g", {"%DLQ%simple": "*"}, await_ms=30_000)
    same([got["dead_letter_of"] for got in letters.submit_receive().result()["messages"]], ["urgent"], "dead letters")


@on_both_protocols("order, broadcast, retries, priorities, expiry, a checker and dead letters")
def _(context, agent):
    every_kind_arrives(agent, context.server("--broker.transaction.first_check=2s"))


@case("C++ client: it works with the server of 0.4.0", older=True)
def _(context):
    with agent_of(context) as agent:
        new, context.bin = context.bin, last_release()
        server = context.server()
        run_examples(new, server)
        every_kind_arrives(agent, server)


@on_both_protocols("a bad message fails alone, and full topics slow batches down or say that they dropped", gate=True)
def _(context, agent):
    server = context.server()
    server.ctl("topic", "create", "small", "--max-messages", 5)
    server.ctl("topic", "create", "lossy", "--max-messages", 1, "--overflow", "drop-newest")
    producer = Producer(agent, server.endpoint, timeout_ms=SECONDS * 1000)
    results = send_all(producer, [message("t", i, tag="a|b" if i == 7 else "a") for i in range(50)])
    same([(i, one["error"][:19]) for i, one in enumerate(results) if "error" in one], [(7, "ILLEGAL_MESSAGE_TAG")])
    same(sum(one["messages"] for one in server.json("topic", "describe", "t")["queueStates"]), 49, "the others")
    # Only the server knows that this tag is too long.
    results = send_all(producer, [message("t", i, tag="a" * (20_000 if i == 7 else 1)) for i in range(50)])
    same([i for i, one in enumerate(results) if "error" in one], [7])
    same(sum(one["messages"] for one in server.json("topic", "describe", "t")["queueStates"]), 98, "the others")
    consumer = PushConsumer(agent, server.endpoint, "g", {"small": "*"})
    stored(producer, [message("small", i) for i in range(12)])
    same(sorted(int(got.body) for got in delivered(consumer, 12)), list(range(12)), "more than the topic holds")
    until(lambda: stored(producer, [message("lossy", "x")])[0]["dropped"], SECONDS, "a message is dropped")


@case("C++ client: over a quota, it waits as the server says and keeps its batches whole")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--quota-messages", 500)
    same(server.json("send", "t", "--lines", stdin="x\n" * 2000)["stored"], 2000)
    check(requests(server, "SendMessage") < 100, "it has repeated", requests(server, "SendMessage"), "calls")


@case("C++ client: a pull consumer seeks, filters, commits, and its successor goes on from there")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "priority", "--queues", 2)

    def poll(consumer, wait_ms=30_000):
        return [int(base64.b64decode(got["body"])) for got in call(consumer, "poll", wait_ms=wait_ms)["messages"]]

    with agent_of(context) as agent:
        producer = Producer(agent, server.endpoint)
        stored(producer, [message("t", i, priority=i // 5, tag="b" if i == 1 else "a") for i in range(7)], window=1)
        first = Client(agent, "pull", server.endpoint, group="g", subscriptions={"t": "a"})
        low, _ = call(first, "queues")["queues"]
        same(call(first, "offsets", queue=low)["offsets"], [0, 5], "first and end")
        call(first, "assign", queue=low)
        same([poll(first), poll(first, 100)], [[0, 2, 3, 4], []], "of the assigned queue")
        call(first, "seek", queue=low, offset=3)
        same(poll(first), [3, 4], "after a seek")
        fails(lambda: call(first, "seek", queue=[low[0], 2], offset=0), "has no queue 2")
        stored(producer, [message("t", 7, priority=0, tag="a")])  # fetched ahead, but not polled
        call(first, "commit")
        first.stop()
        second = Client(agent, "pull", server.endpoint, group="g", subscriptions={"t": "a"})
        same(sorted(poll(second) + poll(second)), [5, 6, 7], "the rest")
        alone = Client(agent, "pull", server.endpoint, subscriptions={"t": "b"})
        same(poll(alone), [1], "without a group")
        fails(lambda: call(alone, "commit"), "without a group")


@case("C++ client: with the ledger, a key is processed once, also if that outlasts the lease or fails at first")
def _(context):
    server = context.server()
    with agent_of(context) as agent:
        producer = Producer(agent, server.endpoint)
        slow = PushConsumer(agent, server.endpoint, "slow", {"t": "*"}, hold=True, ledger_lease_ms=4000)
        failing = PushConsumer(agent, server.endpoint, "failing", {"t": "*"}, fail_attempts=1, ledger_lease_ms=600_000)
        stored(producer, [message("t", i, keys=["order-1"]) for i in range(3)])
        delivered(slow, 1)
        time.sleep(6)  # longer than the lease, and the second after which the others ask again
        slow.release()
        for group, consumer in (("slow", slow), ("failing", failing)):
            until(
                lambda group=group: (
                    not any(one["lag"] for one in server.json("group", "describe", group)["queueStates"])
                ),
                SECONDS,
                "all copies are acknowledged",
            )
            same(sum(not got.fails for got in consumer.deliveries()), 1, f"successful calls in the group {group}")


@case("C++ client: mutual TLS, credentials and namespaces work, and mistakes are explained")
def _(context):
    certificate, key = str(context.dir / "tls.crt"), str(context.dir / "tls.key")
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    names = ["-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key]
    subprocess.run([*request.split(), *names], capture_output=True, check=True)
    secret = "a-secret-of-the-tests"
    acl = f"users: {{app: {{secret: {secret}, pub: ['shop%t'], sub: ['shop%t'], groups: ['shop%g'], create: true}}}}"
    files = {"certificate": certificate, "key": key, "authority": certificate, "mode": "mutual"}
    flags = [f"--server.tls.{name}={value}" for name, value in files.items()]
    endpoint = context.server(f"--security.acl={context.write('acl.yaml', acl)}", *flags).endpoint
    tls = {"ca": certificate, "certificate": certificate, "key": key}
    right = {"tls": tls, "access_key": "app", "secret": secret, "namespace": "shop"}
    with agent_of(context) as agent:
        Producer(agent, endpoint, **right).send("t", b"x")
        same([got.topic for got in delivered(PushConsumer(agent, endpoint, "g", {"t": "*"}, **right), 1)], ["t"])
        fails(lambda: Producer(agent, endpoint, "t", **{**right, "secret": "wrong"}), "UNAUTHORIZED", endpoint)
        fails(lambda: SimpleConsumer(agent, endpoint, "other", {"t": "*"}, **right), "UNAUTHORIZED")
        fails(lambda: PushConsumer(agent, endpoint, "g", {"t": "a >"}, sql=True, **right), "ILLEGAL_FILTER_EXPRESSION")
        fails(lambda: Producer(agent, endpoint, timeout_ms=3000).send("t", b"x"), endpoint, "accepts plaintext")
        self_signed = context.server().endpoint
        fails(lambda: Producer(agent, self_signed, timeout_ms=3000, tls={}).send("t", b"x"), "that this client trusts")
        Producer(agent, self_signed, tls={"skip_verify": True}).send("t", b"x")


@case("C++ client: an error names the address that a broker advertises in vain")
def _(context):
    offset, nowhere = context.server(role="offset").endpoint, free_address()
    registry = context.server("--registry.route_mode=direct", f"--registry.offset_endpoints={offset}", role="registry")
    flags = [f"--broker.offset_endpoints={offset}", f"--broker.registries={registry.endpoint}"]
    context.server(*flags, f"--advertise={nowhere}", role="broker")
    with agent_of(context) as agent:
        producer = Producer(agent, registry.endpoint, "t", timeout_ms=3000)
        fails(lambda: producer.send("t", b"x"), f"no answer from {nowhere}", "server.advertise")


@on_both_protocols("producers and consumers go on at the next endpoint when one is killed or frozen")
def _(context, agent):
    offset = context.server(role="offset").endpoint
    registries = [context.server(f"--registry.offset_endpoints={offset}", role="registry") for _ in range(3)]
    endpoints = ",".join(one.endpoint for one in registries)
    context.server(f"--broker.offset_endpoints={offset}", f"--broker.registries={endpoints}", role="broker")
    until(lambda: all(one.run_ctl("send", "other", "x").returncode == 0 for one in registries), SECONDS, "all serve")
    producer = Producer(agent, endpoints, "t", timeout_ms=SECONDS * 1000)
    consumer = PushConsumer(agent, endpoints, "g", {"t": "*"})
    for registry, fault in zip(registries, (signal.SIGKILL, signal.SIGSTOP), strict=False):
        registry.process.send_signal(fault)
        ids = {one["message_id"] for one in stored(producer, [message("t", i) for i in range(10)])}
        _, all_came = consumer.wait(lambda seen, ids=ids: ids <= {got.message_id for got in seen}, SECONDS)
        check(all_came, "messages are missing after", fault.name)
    registries[1].stop(signal.SIGKILL)
