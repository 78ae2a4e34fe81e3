"""Jobs that take their time, workers for them in any client, and what can be counted in the workers' deliveries.

The scenarios of jobs and of fair delivery use this, and so does tools/bench/features.
"""

import base64
import concurrent.futures
import contextlib
import json
import math
import statistics
import threading
import time
import types

import launcher
import rocketmq
from agent import AgentError, Producer, PushConsumer, SimpleConsumer
from context import check
from workers import Port, ShellWorker, seen

POP = "java-classic"
CLIENTS = ("java", "go", "node", "python", "cpp", POP, "exec")  # The server decides how much each of these holds.
LISTENERS = 20  # The official clients have so many by default.
MOST_HELD = 4 * LISTENERS  # by a member whose jobs take a second or more
TAG, KILLS = "job", "kills"
SET_MESSAGE_REQUEST_MODE = 401


def choose_pop(server, group, topic):
    mode = json.dumps({"topic": topic, "consumerGroup": group, "mode": "POP"})
    rocketmq.ask(server, SET_MESSAGE_REQUEST_MODE, mode.encode())


def number_of(message):
    return int(message.body)


def at_work(deliveries, work_ms):
    """For each job, how many were at work in its middle. A job lasts at least `work_ms`, so none is counted too long."""
    starts = sorted(one.wall_ms for one in deliveries)
    return [sum(abs(other - start) < 0.49 * work_ms for other in starts) for start in starts]


def most_at_work(deliveries, work_ms):
    starts = [one.wall_ms for one in deliveries]
    return max((sum(0 <= other - start < 0.98 * work_ms for other in starts) for start in starts), default=0)


def usually_at_work(deliveries, work_ms):
    return statistics.median(at_work(deliveries, work_ms))


def rounds_of(deliveries, work_ms):
    """The longest chain of jobs that ran one after the other. Pauses between them do not count."""
    rounds, end = 0, -math.inf
    for start in sorted(one.wall_ms for one in deliveries):
        if start >= end:
            rounds, end = rounds + 1, start + 0.98 * work_ms
    return rounds


def most_crashes(suspects, attempts):
    """A search that halves the suspects finds the message that kills, which then uses up its attempts."""
    return math.ceil(math.log2(suspects)) + attempts + 1


class Listeners(PushConsumer):
    """A push consumer with the interface of the other workers."""

    def has_crashed(self):
        return self.agent.process.poll() is not None

    def kill(self):
        self.agent.kill()


class Loop:
    """An application that asks for a job for each of its threads, and acknowledges them when all are done."""

    def __init__(self, receive, acknowledge, work_ms):
        self._seen, self._stops = [], threading.Event()
        threading.Thread(target=self._work, args=[receive, acknowledge, work_ms], daemon=True).start()

    def _work(self, receive, acknowledge, work_ms):
        while not self._stops.is_set():
            with contextlib.suppress(AgentError):  # Those messages come again.
                messages = receive()
                self._seen += messages
                time.sleep(work_ms / 1000)
                for message in messages:
                    acknowledge(message)

    def deliveries(self):
        return list(self._seen)

    def kill(self):
        self._stops.set()


class Crew:
    """A topic, a group of the same name, and its workers. A job's body is its number.

    `cluster` has the `binaries`, the `endpoints` and a `directory`. With `pulls`, the workers are simple consumers.
    """

    def __init__(self, cluster, pool, client, name, work_ms, topic=(), group=(), pulls=False, http_addresses=()):
        self.cluster, self.pool, self.client, self.name, self.work_ms = cluster, pool, client, name, work_ms
        self.endpoint, self.pulls, self.http_addresses = cluster.endpoints[0], pulls, http_addresses
        self.workers, self.sent, self._ends = [], 0, contextlib.ExitStack()
        self.is_closed = threading.Event()
        self.control("topic", "create", name, *topic)
        self.control("group", "create", name, "--from=earliest", *group)
        if client == POP:
            port = int(self.endpoint.rpartition(":")[2])
            choose_pop(types.SimpleNamespace(name=self.endpoint, health_port=port), name, name)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.is_closed.set()
        with contextlib.suppress(AgentError):  # An agent that has ended needs no stop.
            self._ends.close()

    def control(self, *arguments, stdin=""):
        """Returns the values that fulmarctl prints, of which each has a line."""
        done = launcher.run_ctl(self.cluster.binaries, self.endpoint, "--output=json", *arguments, stdin=stdin)
        check(done.returncode == 0, f"fulmarctl {arguments}: exit {done.returncode}: {done.stderr}")
        return [json.loads(line) for line in done.stdout.splitlines()]

    def _numbers(self, count):
        self.sent += count
        return range(self.sent - count, self.sent)

    def send(self, count, tag=TAG, **fields):
        """Returns the numbers of the jobs. `fields` are those of `fulmarctl send --from-json`."""
        numbers = self._numbers(count)
        lines = "".join(json.dumps({"body": str(number), "tag": tag, **fields}) + "\n" for number in numbers)
        self.control("send", self.name, "--from-json", stdin=lines)
        return numbers

    def send_with_client(self, **fields):
        """The same for one job, which the crew's own client sends."""
        if self.client == "exec":
            return self.send(1, **fields)[0]
        [number] = self._numbers(1)
        if self.client == "http":
            messages = [{"body": str(number), "tag": TAG, **fields}]
            check(Port(self.http_addresses, "").call("send", topic=self.name, messages=messages), "a send has failed")
        else:
            options = {name.replace("messageGroup", "message_group"): value for name, value in fields.items()}
            producer = self._borrow(Producer, self.name)
            producer.send(self.name, b"%d" % number, tag=TAG, **options)
        return number

    def _borrow(self, kind, *arguments, **options):
        """Starts a client in the shared agent. Nobody waits for its stop, which can take half a minute."""
        client = kind(self.pool.shared(self.client), self.endpoint, *arguments, **options)
        self._ends.callback(client.agent.submit, "stop", client.name)
        return client

    def start(self, threads=LISTENERS, killable=False):
        """A worker that is `killable` has a process of its own, which a job with the tag KILLS ends."""
        options = {"threads": threads, "work_ms": self.work_ms} | ({"exit_tag": KILLS} if killable else {})
        wish = (self.name, {self.name: "*"})
        options |= {"pop": True} if self.client == POP else {}
        if self.client == "exec":
            worker = ShellWorker(self.cluster, self.name, self.name, "*", **options)
            self._ends.callback(worker.kill)
        elif self.client == "http" or self.pulls:
            calls = self._http_calls(threads) if self.client == "http" else self._simple_calls(wish, threads)
            worker = Loop(*calls, self.work_ms)
            self._ends.callback(worker.kill)
        elif killable:
            agent = self.pool.fresh(self.client)
            self._ends.callback(agent.kill)
            worker = self._start_alone(agent, wish, options)
        else:
            worker = self._borrow(Listeners, *wish, **options)
        self.workers.append(worker)
        return worker

    def _start_alone(self, agent, wish, options):
        """A job can end the process before the agent has answered the start."""
        worker = Listeners.__new__(Listeners)
        try:
            worker.__init__(agent, self.endpoint, *wish, **options)
        except AgentError:
            if not any(one.tag == KILLS for one in worker.deliveries()):
                raise
        return worker

    def _simple_calls(self, wish, threads):
        consumer = self._borrow(SimpleConsumer, *wish)
        return lambda: consumer.receive(threads), consumer.ack

    def _http_calls(self, threads):
        port, names = Port(self.http_addresses, f"caller-{len(self.workers)}"), {"topic": self.name, "group": self.name}

        def receive():
            answer = port.call("receive", **names, maxMessages=threads, wait="2s") or {"messages": []}
            now_ms = time.time() * 1000
            return [
                seen(one["body"], self.name, TAG, one["attempt"], now_ms, False)._replace(handle=one["receiptHandle"])
                for one in answer["messages"]
            ]

        return receive, lambda message: port.call("acknowledge", **names, receiptHandles=[message.handle])

    def start_together(self, count):
        with concurrent.futures.ThreadPoolExecutor(count) as threads:
            return [job.result() for job in [threads.submit(self.start) for _ in range(count)]]

    def deliveries(self):
        """Those of all workers, in the order in which the jobs began."""
        return sorted(
            (one for worker in list(self.workers) for one in worker.deliveries()), key=lambda one: one.wall_ms
        )

    def numbers(self):
        return [number_of(one) for one in self.deliveries()]

    def described(self):
        return self.control("group", "describe", self.name)[0]

    def is_done(self):
        """Whether every job has begun, and the group has none left."""
        return len(set(self.numbers())) == self.sent and self.described()["lag"] == 0

    def dead_letters(self):
        return [int(base64.b64decode(one["bodyBase64"])) for one in self.control("dlq", "export", self.name)]
