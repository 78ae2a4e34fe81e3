"""Topics with limits of their own: what they keep, and what happens when they are full."""

import signal
import threading
from typing import Any

from harness import Context, Server, case, check, same, until
from subscriptions import balance

FAILED, USAGE = 1, 2


def bodies(messages: list[dict[str, Any]]) -> list[str]:
    return [message["body"] for message in messages]


def queue_of(server: Server, topic: str) -> dict[str, Any]:
    return server.json("topic", "describe", topic)["queueStates"][0]


@case("limits of a topic are shown, changed one by one, and kept over a restart; what would do nothing is refused")
def _(context: Context) -> None:
    server = context.server()
    limits = "--retention-time 12h --retention-messages 1000 --keep-unconsumed 72h --max-bytes 5000000 --overflow drop-oldest"
    made = server.json("topic", "create", "t", *limits.split())
    same(
        made["retention"],
        {"seconds": 43200, "messages": 1000, "bytes": 0, "unconsumedSeconds": 259200, "compact": False},
        "retention",
    )
    same(made["capacity"], {"messages": 0, "bytes": 5000000, "overflow": "drop-oldest"}, "capacity")
    changed = server.json("topic", "update", "t", "--retention-time", 0, "--max-messages", 7)
    same((changed["retention"]["seconds"], changed["retention"]["messages"]), (0, 1000), "changed retention")
    same(changed["capacity"], {"messages": 7, "bytes": 5000000, "overflow": "drop-oldest"}, "changed capacity")
    server.stop()
    server.start()
    text = server.ctl("topic", "describe", "t")
    check("1000 messages, unconsumed messages for 72h" in text and "then drop-oldest" in text, "text:", text)
    same(server.json("topic", "update", "t", "--overflow", "archive")["capacity"]["overflow"], "archive", "policy")
    server.ctl("topic", "update", "t", "--overflow", "drop-all", status=USAGE)
    server.ctl("topic", "update", "t", "--retention-time", "1ms", status=USAGE)


@case("a topic keeps its newest messages only, and describe and consumers agree", gate=True)
def _(context: Context) -> None:
    server = context.server("--broker.retention.check_interval=100ms")
    server.ctl("topic", "create", "t", "--queues", 1, "--retention-messages", 3)
    for i in range(8):
        server.ctl("send", "t", i)
    until(lambda: queue_of(server, "t")["messages"] == 3, 10, "the others are removed")
    same(queue_of(server, "t")["minOffset"], 5, "first offset")
    same(bodies(server.receive("t", "g", 3)), ["5", "6", "7"], "received")


@case("a full topic refuses messages and says why, until its consumers have caught up", gate=True)
def _(context: Context) -> None:
    server = context.server()
    server.ctl("topic", "create", "t", "--max-messages", 2)
    server.ctl("send", "t", "a")
    server.ctl("send", "t", "b")
    done = server.run_ctl("--timeout", "3s", "send", "t", "c")
    check(
        done.returncode != 0 and "topic 't' is full" in done.stderr and "--max-messages" in done.stderr,
        "refused:",
        done.stderr,
    )
    server.receive("t", "g", 2)
    server.ctl("send", "t", "c")
    same(bodies(server.receive("t", "g", 1)), ["c"], "after that")


@case("under load and kill -9, drop-oldest removes the oldest messages only, counts them, and nothing else is missing")
def _(context: Context) -> None:
    limit, kills, producers = 40, 3, 3
    server = context.server("--broker.log.segment_bytes=1MiB")
    server.listen = server.endpoint  # for its next lives
    server.ctl("topic", "create", "t", "--queues", 1, "--max-messages", limit, "--overflow", "drop-oldest")
    sent: list[list[int]] = [[] for _ in range(producers)]
    enough = threading.Event()

    def send(producer: int) -> None:
        number = 0
        while not enough.is_set():
            number += 1
            if server.run_ctl("--timeout", "2s", "send", "t", f"{producer} {number}").returncode == 0:
                sent[producer].append(number)

    def wait_for_sends(count: int) -> None:
        wanted = sum(map(len, sent)) + count
        until(lambda: sum(map(len, sent)) >= wanted, 60, f"{count} more messages are sent")

    threads = [threading.Thread(target=send, args=(producer,)) for producer in range(producers)]
    for thread in threads:
        thread.start()
    try:
        for _ in range(kills):
            wait_for_sends(2 * limit)
            server.stop(signal.SIGKILL)
            server.start()
        first = server.json("topic", "describe", "t")
        wait_for_sends(limit)  # the last life drops, too
    finally:
        enough.set()
        for thread in threads:
            thread.join()
    until(lambda: queue_of(server, "t")["messages"] == limit, 10, "what was too much is removed")
    topic = server.json("topic", "describe", "t")
    same(
        topic["dropped"] - first["dropped"],
        topic["queueStates"][0]["minOffset"] - first["queueStates"][0]["minOffset"],
        "each dropped message is counted once",
    )
    same(server.metric("fulmar_broker_dropped_total{"), topic["dropped"], "metric")
    left = [tuple(map(int, body.split())) for body in bodies(server.receive("t", "g", limit))]
    same(server.json("receive", "t", "--group", "g", "--wait", "300ms"), [], "nothing more")
    for producer in range(producers):
        of_producer = [number for who, number in left if who == producer]
        check(of_producer, f"producer {producer} has no message left")
        newest = [number for number in sent[producer] if number >= of_producer[0]]
        missing = set(newest) - set(of_producer)
        same(missing, set(), f"missing of producer {producer}, though newer than {of_producer[0]}")


@case("limits and capacity of a topic with 2,000 groups count exactly for each, also after kill -9")
def _(context: Context) -> None:
    groups = 2000
    first, last = "t-group-0", f"t-group-{groups - 1}"
    server = context.server("--broker.retention.check_interval=100ms")
    fill = ["fill", "--topic", "t", "--topics", 1, "--groups", groups, "--messages", 1, "--in-flight", 128]
    filled = context.run_program("fulmar-bench", *fill, "--endpoint", server.endpoint, seconds=300)
    same(filled.returncode, 0, filled.stderr)

    def stored() -> int:
        return sum(queue["messages"] for queue in server.json("topic", "describe", "t-0")["queueStates"])

    server.ctl("topic", "update", "t-0", "--retention-messages", 10, "--keep-unconsumed", "1h")
    server.ctl("send", "t-0", "--lines", stdin="".join(f"{i}\n" for i in range(99)))
    server.receive("t-0", first, 100)
    server.ctl("topic", "update", "t-0", "--max-messages", 30, "--overflow", "drop-oldest")
    until(lambda: stored() == 30, 30, "the oldest messages are dropped")
    same(balance(server, "t-0", last), {"offered": 100, "dropped": 70, "waiting": 30}, "the last group")
    same(balance(server, "t-0", first), {"offered": 100, "acknowledged": 100}, "the group that has consumed")

    server.ctl("group", "reset-offset", "t-group-1", "--topic", "t-0", "--to", "latest")  # waits for all progress
    server.stop(signal.SIGKILL)
    server.start()
    same(
        balance(server, "t-0", last), {"offered": 100, "dropped": 70, "waiting": 30}, "the last group after the restart"
    )
    same(len(set(bodies(server.receive("t-0", last, 30)))), 30, "what was kept for it")

    server.ctl("topic", "delete", "t-0", "--force")
    until(lambda: not server.json("group", "describe", last)["balances"], 30, "its subscriptions end")
