"""The C++ client when its streams break, and when leaders of two versions take turns."""

import concurrent.futures
import contextlib
import functools
import signal

from bench_loads import end_to_end
from cpp_client import (
    SECONDS,
    Producer,
    PushConsumer,
    agent_of,
    delivered,
    message,
    on_both_protocols,
    requests,
    stored,
)
from harness import case, check, free_address, port_of, same, until
from streams import MESSAGE_GROUP, batch, store
from streams_of_versions import MixedCluster

# isort: split
from slow_line import SlowLine

GROUPS = 10


def in_groups(numbers):
    return [message("t", number, message_group=str(number % GROUPS)) for number in numbers]


def all_come_in_order(consumer, count):
    """A message may come again, but none before its predecessor."""
    seen, enough = consumer.wait(lambda seen: len({got.body for got in seen}) >= count, 2 * SECONDS)
    check(enough, f"only {len(seen)} of {count} came")
    firsts = list(dict.fromkeys(int(got.body) for got in seen))
    for group in range(GROUPS):
        same([number for number in firsts if number % GROUPS == group], list(range(group, count, GROUPS)))


def total(server, kind, name, field):
    return sum(one[field] for one in server.json(kind, "describe", name)["queueStates"])


@on_both_protocols("through kill -9, message groups keep their order and a dedup window stores each message once")
def _(context, agent):
    server = context.server(endpoint=free_address())
    server.ctl("topic", "create", "t", "--type=fifo", "--dedup-window=10m")
    producer = Producer(agent, server.endpoint, timeout_ms=2 * SECONDS * 1000)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        sending = pool.submit(stored, producer, in_groups(range(1000)))
        until(lambda: server.metric("fulmar_broker_messages_in_total") > 0, SECONDS, "the first are stored")
        server.stop(signal.SIGKILL)
        server.start()
        sending.result()
    stored(producer, in_groups([1000]))

    same(total(server, "topic", "t", "messages"), 1001)
    all_come_in_order(PushConsumer(agent, server.endpoint, "g", {"t": "*"}), 1001)


@case("C++ client: after kill -9, no message group waits because of an acknowledgement that the server has lost")
def _(context):
    server = context.server("--broker.client.silence=10m", "--broker.client.slow_silence=10m", endpoint=free_address())
    server.ctl("topic", "create", "t", "--type=fifo")
    count = 20_000  # so that the consumer is still at work when the server dies
    for first in range(0, count, 1000):
        store(server, batch(map(str, range(first, first + 1000)), system={MESSAGE_GROUP: "k"}))
    with agent_of(context) as agent:
        consumer = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
        check(consumer.wait(lambda seen: len(seen) >= 1000, SECONDS)[1], "the consumer is not at work")

        server.stop(signal.SIGKILL)
        before = len(consumer.deliveries())
        server.start()

        check(before < count - 100, "the consumer had finished before the crash")
        _, goes_on = consumer.wait(lambda seen: seen and int(seen[-1].body) >= before + 100, SECONDS)
        check(goes_on, f"the message group waits after {before} messages")


@case("C++ client: when a stream breaks, what the listener holds is kept, and the batch that was lost comes again")
def _(context):
    server = context.server()
    line = SlowLine(port_of(free_address()), port_of(server.endpoint), 10**9)
    with contextlib.closing(line), agent_of(context) as agent:
        producer = Producer(agent, server.endpoint)
        consumer = PushConsumer(agent, line.endpoint, "g", {"t": "*"}, hold=True)
        producer.send("t", b"held")
        delivered(consumer, 1)

        line.breaks_at = b"lost on the way"
        producer.send("t", b"lost on the way")
        delivered(consumer, 2)
        consumer.release()

        until(lambda: total(server, "group", "g", "lag") == 0, SECONDS, "both are acknowledged")
        same(line.breaks_at, None, "the line has broken")
        same([got.body for got in consumer.deliveries()], [b"held", b"lost on the way"])


@on_both_protocols("a consumer whose listeners are stuck leaves all but its prefetch to the others")
def _(context, agent):
    server = context.server()
    stored(Producer(agent, server.endpoint, timeout_ms=SECONDS * 1000), [message("t", i) for i in range(600)])
    stuck = PushConsumer(agent, server.endpoint, "g", {"t": "*"}, hold=True)
    delivered(stuck, 20)

    other = PushConsumer(agent, server.endpoint, "g", {"t": "*"})
    delivered(other, 600 - 256)
    stuck.stop()

    until(lambda: total(server, "group", "g", "lag") == 0, SECONDS, "all are acknowledged")
    same(sorted(int(got.body) for one in (stuck, other) for got in one.deliveries()), list(range(600)))


@case("C++ client: its streams keep the order while leaders of 0.4.0 and of today take turns", older=True)
def _(context):
    cluster = MixedCluster(context)
    cluster.ctl("topic", "create", "t", "--type=fifo")
    cluster.let_lead(cluster.NEW)
    sent = []
    with agent_of(context, ask_again_ms=1000) as agent:
        producer = Producer(agent, cluster.registry.endpoint, timeout_ms=SECONDS * 1000)
        consumer = PushConsumer(agent, cluster.registry.endpoint, "g", {"t": "*"})

        def more_pass_over_streams(leader, before):
            sent.extend(stored(producer, in_groups(range(len(sent), len(sent) + 2 * GROUPS))))
            all_come_in_order(consumer, len(sent))
            return all(requests(leader, rpc) > count for rpc, count in before.items())

        for place in (cluster.NEW, cluster.OLD, cluster.NEW):
            cluster.let_lead(place)
            leader = cluster.brokers[place]
            before = {rpc: requests(leader, rpc) for rpc in ("Publish", "Consume")}
            until(functools.partial(more_pass_over_streams, leader, before), 2 * SECONDS, "streams are used")


@case("C++ client: fulmar-bench --library counts what the server has stored, and misses none")
def _(context):
    server, sent = context.server(), 0
    for flags in ([], ["--type=fifo", f"--ca={server.data}/tls/tls.crt"], ["--type=delay"]):
        report = end_to_end(context, server, "--library", "--check", *flags)
        sent += report["total_sent"]

        same([report.get(key) for key in ("lost", "repeated", "refused", "failures")], [0, 0, None, None], flags)
        same(server.metric("fulmar_broker_messages_in_total"), sent, flags)
        check(report["client_cpu_us_per_message"] > 0, report)
