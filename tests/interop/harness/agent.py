"""The driver's end of an agent process, and the three kinds of clients that live in one."""
import base64
import collections
import concurrent.futures
import contextlib
import itertools
import json
import os
import re
import subprocess
import threading
import time

HELLO_SECONDS = 60
CALL_SECONDS = 40
REQUEST_TIMEOUT_MS = 5000  # the clients' default of 3 s is short for four languages on two cores
AWAIT_MS = 2000


class AgentError(Exception):
    """The client under test reported a failure."""


# Python opens its telemetry stream in the callback of its route query. An answer that is there before the callback is registered makes it do so on
# the caller's thread, which has no event loop: the stream is never opened, and the client throws the answer away. A push consumer then gives up after 10 s, and
# stumbles while cleaning up; a producer or simple consumer asks again when it is used, and its call fails when that happens twice. Here the call is made again.
LOST_STREAM = {"python": re.compile(r"AttributeError: 'NoneType' object has no attribute 'shutdown'$|failed to fetch topic:\S+ route\.$")}
LOST_STREAM_LOGGED = b"query topic raise exception, 'NoneType' object has no attribute 'stream_write'"  # else the server gave no route
TRIES = 3

Call = collections.namedtuple("Call", "line future tries")

# `at`: when the driver had it; `wall_ms`: when the client had it, by the wall clock; `fails`: what its listener will say.
Message = collections.namedtuple("Message", "handle message_id topic body tag keys properties attempt group at wall_ms fails channel transaction_id", defaults=[None, None])
Receipt = collections.namedtuple("Receipt", "message_id recall_handle transaction")


def to_message(fields, fails=False):
    return Message(fields.get("handle"), fields["message_id"], fields["topic"], base64.b64decode(fields["body"] or ""),
                   fields.get("tag"), sorted(fields["keys"]), fields["properties"], fields["attempt"], fields.get("message_group"),
                   time.monotonic(), fields["at_ms"], fails, fields.get("channel"), fields.get("transaction_id"))


class Agent:
    """One process with clients of one language. Calls may come from any thread."""

    _numbers = itertools.count(1)

    def __init__(self, language, logs, tls=False, environment=None):
        self.language = language.name
        number = next(Agent._numbers)
        home = logs / f"agent-{number}-{language.name}"  # the clients log below the home directory
        home.mkdir(parents=True)
        command = [part.replace("{home}", str(home)) for part in language.command] + (["--tls"] if tls else [])
        self._client_log = home / "logs" / "rocketmq_python" / "rocketmq_client.log"
        self._stderr = open(home / "stderr.log", "wb")
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._stderr,
                                        env={**os.environ, **language.environment, **(environment or {}), "HOME": str(home)})
        self._write = threading.Lock()
        self._state = threading.Condition()
        self._calls = {}
        self._deliveries = collections.defaultdict(list)
        self._hello = concurrent.futures.Future()
        self._ids = itertools.count(1)
        self._closing = False
        threading.Thread(target=self._read, name=f"agent-{number}", daemon=True).start()
        self.hello = self._hello.result(HELLO_SECONDS)

    def _read(self):
        for line in self.process.stdout:
            value = json.loads(line)
            event = value.get("event")
            if event == "hello":
                self._hello.set_result(value)
            elif event == "delivery":
                with self._state:
                    self._deliveries[value["client"]].append(to_message(value["message"], value["fails"]))
                    self._state.notify_all()
            else:
                self._answered(value)
        ended = AgentError(f"the {self.language} agent has ended")
        with self._state:
            calls, self._calls = list(self._calls.values()), {}
        for call in calls:
            call.future.set_exception(ended)
        if not self._hello.done():
            self._hello.set_exception(ended)

    def _answered(self, value):
        with self._state:
            call = self._calls.pop(value["id"])
            again = not value["ok"] and call.tries > 1 and self._lost_its_stream(value["error"])
            if again:
                self._calls[value["id"]] = call._replace(tries=call.tries - 1)
        if again:
            with contextlib.suppress(OSError):  # its output ends, too, and with it the call
                self._write_line(call.line)
        elif value["ok"]:
            call.future.set_result(value)
        else:
            call.future.set_exception(AgentError(f"{self.language}: {value['error']}"))

    def _lost_its_stream(self, error):
        known = LOST_STREAM.get(self.language)
        return known is not None and known.search(error) is not None and LOST_STREAM_LOGGED in self._client_log.read_bytes()

    def _write_line(self, line):
        with self._write:
            self.process.stdin.write(line)
            self.process.stdin.flush()

    def submit(self, op, client, **arguments):
        """Starts a call; the future gives the reply or raises AgentError."""
        future = concurrent.futures.Future()
        with self._state:
            number = next(self._ids)
            line = json.dumps({"id": number, "op": op, "client": client, **arguments}).encode() + b"\n"
            self._calls[number] = Call(line, future, TRIES)
        try:
            self._write_line(line)
        except OSError:
            raise AgentError(f"the {self.language} agent has ended") from None
        return future

    def call(self, op, client, timeout=CALL_SECONDS, **arguments):
        try:
            return self.submit(op, client, **arguments).result(timeout)
        except concurrent.futures.TimeoutError:
            raise AgentError(f"{self.language}: no answer to {op} within {timeout} s") from None

    def deliveries(self, client):
        with self._state:
            return list(self._deliveries[client])

    def wait_deliveries(self, client, condition, seconds):
        """Waits until `condition` holds for the list of deliveries so far; returns the list and whether it holds."""
        deadline = time.monotonic() + seconds
        with self._state:
            while True:
                seen = list(self._deliveries[client])
                if condition(seen):
                    return seen, True
                left = deadline - time.monotonic()
                if left <= 0:
                    return seen, False
                self._state.wait(left)

    def kill(self):
        """kill -9: the clients have no chance to say goodbye."""
        self.process.kill()
        self.process.wait()
        self._stderr.close()


class Client:
    _names = itertools.count(1)

    def __init__(self, agent, kind, endpoint, request_timeout_ms=REQUEST_TIMEOUT_MS, **options):
        self.agent, self.name = agent, f"{kind}-{next(Client._names)}"
        agent.call("start", self.name, kind=kind, endpoint=endpoint, request_timeout_ms=request_timeout_ms, timeout=60, **options)

    def stop(self, seconds=60):
        self.agent.call("stop", self.name, timeout=seconds)


class Producer(Client):
    def __init__(self, agent, endpoint, *topics, **options):
        """`checker`: what it answers when it is asked about a half message, one time after the other; deliveries() are the questions."""
        super().__init__(agent, "producer", endpoint, topics=topics, **options)

    def submit(self, topic, body, **options):
        """Of `options`: tag, keys, properties, message_group, channel, deliver_at_ms, priority, half (it waits for end())."""
        return self.agent.submit("send", self.name, topic=topic, body=base64.b64encode(body).decode(),
                                 **options)

    def send(self, *arguments, **options):
        try:
            answer = self.submit(*arguments, **options).result(CALL_SECONDS)
            return Receipt(answer["message_id"], answer.get("recall_handle"), answer.get("transaction"))
        except concurrent.futures.TimeoutError:
            raise AgentError(f"{self.agent.language}: no answer to send within {CALL_SECONDS} s") from None

    def end(self, sent, commit):
        self.agent.call("end", self.name, transaction=sent.transaction, commit=commit)

    def deliveries(self):
        return self.agent.deliveries(self.name)

    def wait(self, condition, seconds):
        return self.agent.wait_deliveries(self.name, condition, seconds)

    def recall(self, topic, handle):
        """Returns the id of the message that was taken back."""
        return self.agent.call("recall", self.name, topic=topic, recall_handle=handle)["message_id"]


class Consumer(Client):
    """With `lite=True` it is the client's lite consumer, and chooses channels of its one topic."""

    def subscribe(self, *channels, **start):
        for channel in channels:
            self.agent.call("subscribe_channel", self.name, channel=channel, **start)

    def unsubscribe(self, channel):
        self.agent.call("unsubscribe_channel", self.name, channel=channel)


class SimpleConsumer(Consumer):
    def __init__(self, agent, endpoint, group, subscriptions, await_ms=AWAIT_MS, sql=False, **credentials):
        super().__init__(agent, "simple", endpoint, group=group, subscriptions=subscriptions, await_ms=await_ms, sql=sql, **credentials)

    def submit_receive(self, maximum=16, invisible_ms=30000):
        """Starts a receive; `received` waits for its answer."""
        return self.agent.submit("receive", self.name, max=maximum, invisible_ms=invisible_ms)

    def received(self, future, seconds=CALL_SECONDS):
        try:
            return [to_message(fields) for fields in future.result(seconds)["messages"]]
        except concurrent.futures.TimeoutError:
            raise AgentError(f"{self.agent.language}: no answer to receive within {seconds} s") from None

    def receive(self, maximum=16, invisible_ms=30000):
        return self.received(self.submit_receive(maximum, invisible_ms))

    def ack(self, message):
        self.agent.call("ack", self.name, handle=message.handle)

    def change_invisible(self, message, milliseconds):
        self.agent.call("change_invisible", self.name, handle=message.handle, invisible_ms=milliseconds)


class PushConsumer(Consumer):
    def __init__(self, agent, endpoint, group, subscriptions, fail_attempts=0, hold=False, sql=False, **options):
        """The listener also fails for messages with the tag `fail_tag`, if that is given."""
        super().__init__(agent, "push", endpoint, group=group, subscriptions=subscriptions,
                         fail_attempts=fail_attempts, hold=hold, sql=sql, **options)

    def deliveries(self):
        return self.agent.deliveries(self.name)

    def wait(self, condition, seconds):
        return self.agent.wait_deliveries(self.name, condition, seconds)

    def release(self):
        self.agent.call("release", self.name)
