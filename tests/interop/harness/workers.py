"""Programs without a client library: callers of the HTTP port, and `fulmarctl receive --exec`.

They have as much of the interface of an agent's clients as the year and the scenarios of jobs need.
"""

import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import shlex
import signal
import socket
import subprocess
import threading
import time

from agent import AgentError, Message

UNAVAILABLE = 5  # an exit code of fulmarctl
INVISIBLE = "10s"
PAUSE_SECONDS = 0.3  # after a call that has failed
NUMBERS = itertools.count(1)


def seen(body, topic, tag, attempt, wall_ms, fails):
    return Message(None, None, topic, body, tag, [], {}, attempt, None, None, wall_ms, fails)


class Port:
    """Calls one server after the other until one answers, as a load balancer would."""

    def __init__(self, addresses, name):
        self.addresses, self.name = itertools.cycle(addresses), name
        self.address, self.connection = next(self.addresses), None

    def call(self, what, **request):
        """The answer, or None if the call has failed."""
        self.connection = http.client.HTTPConnection(self.address, timeout=30)
        headers = {"Content-Type": "application/json", "x-mq-client-id": self.name}
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(self.connection):
            self.connection.request("POST", f"/v1/{what}", json.dumps(request), headers)
            response = self.connection.getresponse()
            if response.status == http.client.OK:
                return json.loads(response.read())
        self.address = next(self.addresses)
        return None

    def cut(self):
        with contextlib.suppress(OSError, AttributeError):
            self.connection.sock.shutdown(socket.SHUT_RDWR)


class HttpProducer:
    """It names its messages. Each attempt has another client name, as if another machine made it."""

    def __init__(self, addresses):
        self.name, self.port = f"http-producer-{next(NUMBERS)}", Port(addresses, "")

    def submit(self, topic, body, tag, message_group=None):
        message = {"bodyBase64": base64.b64encode(body).decode(), "tag": tag, "messageGroup": message_group or ""}
        message["messageId"] = f"message-{body.partition(b' ')[0].decode()}"
        result, deadline = concurrent.futures.Future(), time.monotonic() + 60
        while time.monotonic() < deadline:
            self.port.name = f"web-{next(NUMBERS) % 3}"
            if self.port.call("send", topic=topic, messages=[message]):
                result.set_result(None)
                return result
            time.sleep(PAUSE_SECONDS)
        result.set_exception(AgentError("no server has taken it for a minute"))
        return result

    def stop(self):
        pass

    kill = stop


class HttpWorker:
    def __init__(self, addresses, group, topic, tags, fail_attempts=0):
        self.name = f"http-worker-{next(NUMBERS)}"
        self.port, self.names, self.fail_attempts = (
            Port(addresses, self.name),
            {"topic": topic, "group": group},
            fail_attempts,
        )
        self._seen, self._stops, self._is_killed = [], threading.Event(), False
        self._thread = threading.Thread(target=self._work, args=[tags], daemon=True)
        self._thread.start()

    def _work(self, tags):
        while not self._stops.is_set():
            answer = self.port.call(
                "receive", **self.names, tag=tags, maxMessages=4, wait="1s", invisibleTime=INVISIBLE
            )
            if answer is None:
                self._stops.wait(PAUSE_SECONDS)
                continue
            for message in answer["messages"]:
                if self._is_killed or not self._process(message):
                    break  # the others come again, in their order

    def _process(self, message):
        """Returns whether the message is done."""
        fails, handles = message["attempt"] <= self.fail_attempts, [message["receiptHandle"]]
        body = base64.b64decode(message["bodyBase64"])
        self._seen.append(
            seen(body, self.names["topic"], message["tag"], message["attempt"], time.time() * 1000, fails)
        )
        if fails:
            self.port.call("change-invisible-time", **self.names, receiptHandles=handles, invisibleTime="1s")
            return False
        return bool(self.port.call("acknowledge", **self.names, receiptHandles=handles))

    def deliveries(self):
        return list(self._seen)

    def stop(self):
        self._stops.set()
        self._thread.join()

    def kill(self):
        self._is_killed = True
        self._stops.set()
        self.port.cut()


class ShellWorker:
    """Its job runs under `timeout`, which makes a process group of its own, and writes a line for each message."""

    def __init__(self, cluster, group, topic, tags, fail_attempts=0, threads=2, work_ms=0, exit_tag=None):
        self.name, self.topic, self.fail_attempts = f"shell-worker-{next(NUMBERS)}", topic, fail_attempts
        self._jobs = cluster.directory / f"{self.name}.jobs"
        self._jobs.touch()
        self._is_wanted = True
        job = (
            'read -r number _; echo "$number $MESSAGE_TAG $MESSAGE_ATTEMPT $(date +%s%N)" >>"$0"; '
            + f'[ "$MESSAGE_TAG" != {exit_tag} ] || {{ kill -KILL "$WORKER"; sleep 60; }}; ' * bool(exit_tag)
            + f"sleep {work_ms / 1000}; " * bool(work_ms)
            + f'[ "$MESSAGE_ATTEMPT" -gt {fail_attempts} ]'
        )
        command = ["sh", "-c", 'WORKER=$$ exec "$@"', "sh"]
        command += [cluster.binaries / "fulmarctl", "--endpoint", ",".join(cluster.endpoints), "receive", topic]
        command += ["--group", group, "--tag", tags, "--follow", "--parallel", str(threads)]
        command += ["--exec", shlex.join(["timeout", "60", "sh", "-c", job, str(self._jobs)])]
        self._command, self._log = command, cluster.directory / f"{self.name}.log"
        self._start()

    def _start(self):
        with open(self._log, "ab") as log:
            self._process = subprocess.Popen(self._command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def deliveries(self):
        """As a supervisor would, this also starts a worker again that has found no server at its start."""
        if self._is_wanted and self._process.poll() == UNAVAILABLE:
            self._start()
        lines = [line.split() for line in self._jobs.read_text().split("\n")[:-1]]
        return [
            seen(number.encode(), self.topic, tag, int(attempt), int(ns) / 1e6, int(attempt) <= self.fail_attempts)
            for number, tag, attempt, ns in lines
        ]

    def has_crashed(self):
        return self._process.poll() == -signal.SIGKILL

    def stop(self):
        self._is_wanted = False
        self._process.terminate()
        self._process.wait(90)

    def kill(self):
        self._is_wanted = False
        self._process.kill()
        self._process.wait()
