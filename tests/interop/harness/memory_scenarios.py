"""An official client works on while others take what memory they can get, on a server that has little."""

import contextlib
import pathlib
import re
import statistics
import threading
import time

from context import check, has_all, receive_until
from greedy_client import MESSAGING, GreedyClient, Refused, field
from scenario import scenario

MIB = 1 << 20
# What `ulimit -v` leaves: a server without work has mapped 320 MiB and uses 45 MiB of them.
ADDRESS_SPACE = 512 * MIB
MOST_RESIDENT = 256 * MIB  # as small a container as the chart makes
TIMES = 10  # the latency may be so many times the usual one
LEAST_USUAL = 0.010  # of seconds: below that, the machine decides
CALM_SENDS = 100


def long_names(endpoint, _):
    """Health checks with names of many MiB, which streams would keep."""
    for _ in range(3):
        with GreedyClient(endpoint) as client:
            client.call("/grpc.health.v1.Health/Watch", field(1, "x" * 60 * MIB))


def unread_descriptions(endpoint, _):
    """Questions to reflection whose answers are not read."""
    with GreedyClient(endpoint, reads=False) as client:
        for _ in range(16):
            stream = client.open("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")
            for _ in range(1000):
                client.say(stream, field(4, "apache.rocketmq.v2.MessagingService"), last=False)


def unfinished_requests(endpoint, _):
    """Of the first too much is announced; the others are as large as one may be, and each lacks its last byte."""
    with GreedyClient(endpoint) as client:
        for size in [60, *[12] * 10]:
            with contextlib.suppress(Refused):
                client.say(
                    client.open(MESSAGING + "SendMessage"), b"x" * (size * MIB - 1), announced=size * MIB, last=False
                )


def empty_messages(endpoint, _):
    """Two bytes each, which become large objects."""
    with GreedyClient(endpoint) as client:
        for _ in range(8):
            client.call(MESSAGING + "SendMessage", field(1, b"") * (2 * MIB))


def empty_entries(endpoint, _):
    with GreedyClient(endpoint) as client:
        for _ in range(8):
            client.call(MESSAGING + "AckMessage", field(3, b"") * (2 * MIB))


def new_client_ids(endpoint, _):
    """Each is a client that the server has to remember for a while, with the group that it names."""
    with GreedyClient(endpoint) as client:
        for number in range(20000):
            client.say(
                client.open(MESSAGING + "Heartbeat", f"{number}-".ljust(255, "x")),
                field(1, field(2, f"g-{number % 5000}".ljust(120, "x"))),
            )


def unread_messages(endpoint, topic):
    """Large messages are pulled and not read."""
    request = field(1, field(2, "greedy")) + field(2, field(1, field(2, topic)) + field(2, 0)) + field(4, 32)
    with GreedyClient(endpoint, reads=False) as client:
        for _ in range(500):
            client.say(client.open(MESSAGING + "PullMessage"), request)


def growing_settings(endpoint, _):
    """A telemetry stream whose answers, which repeat what the client says, are not read."""
    topics = b"".join(field(1, field(2, f"t-{number}".ljust(100, "x"))) for number in range(8000))
    settings = field(2, field(1, 1) + field(5, topics))
    with GreedyClient(endpoint, reads=False) as client:
        for _ in range(8):
            stream = client.open(MESSAGING + "Telemetry")
            for _ in range(16):
                client.say(stream, settings, last=False)


GREEDY = [
    long_names,
    unread_descriptions,
    unfinished_requests,
    empty_messages,
    empty_entries,
    new_client_ids,
    unread_messages,
    growing_settings,
]


def peak_resident(process):
    """Of bytes, since the process began."""
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s+(\d+) kB", status)[1]) * 1024


def be_greedy(endpoint, topic, failures):
    for one in GREEDY:
        try:
            one(endpoint, topic)
        except Refused:
            pass  # as it should be
        except (RuntimeError, OSError) as error:
            failures.append(f"{one.__name__}: {type(error).__name__}: {error}")


@scenario(languages={"python"}, own_server=True, standalone=True, alone=True)
def works_while_others_take_memory(c):
    """In little memory, the server outlives clients that take what they can get; beside them an official client loses nothing, and waits at most ten times as long."""
    c.cluster.kill()
    process = c.cluster.processes[0]
    process.command = ["prlimit", f"--as={ADDRESS_SPACE}", *process.command]
    c.cluster.start()
    topic, large, group = c.topic(), c.topic(queues=1), c.group()
    producer, consumer = c.producer(topic, large), c.simple(group, topic)
    for _ in range(8):
        c.send(producer, large, body=b"x" * 2 * MIB)
    sent = []

    def send():
        begun = time.monotonic()
        sent.append(c.send(producer, topic, body=b"hello"))
        return time.monotonic() - begun

    usual = statistics.median(send() for _ in range(CALM_SENDS))
    failures = []
    greedy = threading.Thread(target=be_greedy, args=[c.cluster.endpoint, large, failures])
    greedy.start()
    beside = []
    while greedy.is_alive():
        beside.append(send())
    check(not failures, "; ".join(failures))
    peak = peak_resident(process)
    c.note = f"median of a send: {usual * 1000:.1f} ms, beside greedy clients {statistics.median(beside) * 1000:.1f} ms ({len(beside)}); {peak // MIB} MiB at most"
    check(statistics.median(beside) <= TIMES * max(usual, LEAST_USUAL), c.note)
    check(peak <= MOST_RESIDENT, c.note)
    receive_until(consumer, has_all(sent), 60, maximum=32)
