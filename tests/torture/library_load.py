"""The C++ client library as a second kind of client: a producer and a push consumer that live through all kills.

The library repeats calls by itself, so this judges what an application sees, and not single calls."""

import concurrent.futures
import pathlib
import sys
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "interop" / "harness"))
import cpp_agent
from agent import Agent, AgentError, Producer, PushConsumer

TOPIC = GROUP = "torture-library"
LINES, PER_ROUND, PAUSE_SECONDS = 3, 24, 0.05
PATIENCE_SECONDS = 120  # a delivery that is lost with its server comes again after a minute


def line_of(number):
    """The message group; every second message has none."""
    return f"line-{number % LINES}" if number % 2 else ""


def violations(results, deliveries):
    """`results[n]` is the answer to the message with the body n; `deliveries` are pairs of id and n."""
    numbers = {one["message_id"]: number for number, one in enumerate(results) if "error" not in one}
    seen, last, late = set(), {}, []
    for _, number in deliveries:
        if number not in seen and (line := line_of(number)):
            if number < last.get(line, -1):
                late.append(f"{number} came after {last[line]}")
            last[line] = number
        seen.add(number)
    found = {
        "failed sends": [one["error"] for one in results if "error" in one],
        "lost": [f"message {number}" for number in numbers.values() if number not in seen],
        "invented": [f"{number} with the id {name}" for name, number in deliveries if numbers.get(name) != number],
        "reordered": late,
    }
    return {f"library: {kind}": sentences for kind, sentences in found.items() if sentences}


class LibraryLoad:
    def __init__(self, binaries, directory):
        self.agent = Agent(cpp_agent.language(binaries), directory)
        self.results, self.stop = [], threading.Event()
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        self.consumer = self.sending = None

    def start(self, target):
        target.control("topic", "create", TOPIC, "--type", "mixed")
        target.control("group", "create", GROUP, "--max-attempts", 1000, "--retry-delays", "1s")
        try:
            self.consumer = PushConsumer(self.agent, target.endpoint, GROUP, {TOPIC: "*"})
            producer = Producer(self.agent, target.endpoint, TOPIC, timeout_ms=PATIENCE_SECONDS * 1000)
        except AgentError as error:
            raise RuntimeError(error) from None
        self.sending = self.thread.submit(self._send, producer)

    def _send(self, producer):
        while not self.results or not self.stop.wait(PAUSE_SECONDS):
            numbers = range(len(self.results), len(self.results) + PER_ROUND)
            messages = [cpp_agent.message(TOPIC, number, message_group=line_of(number)) for number in numbers]
            self.results += cpp_agent.send_all(producer, messages)

    def judge(self, check):
        """After `stop` is set. Adds to the counts and violations of `check`."""
        if error := self.sending.exception():
            raise RuntimeError(error)
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            found = violations(self.results, [(one.message_id, int(one.body)) for one in self.consumer.deliveries()])
            if "library: lost" not in found or time.monotonic() > deadline:
                break
            time.sleep(0.2)
        check.violations.update(found)
        check.counts.update({"messages of the library": len(self.results)})

    def close(self):
        self.stop.set()
        self.agent.kill()
        self.thread.shutdown()
