"""The background of every case: a topic with continuing traffic, and two groups that keep up with it."""

import contextlib
import http.client
import json
import os
import pathlib
import subprocess
import threading

from classic_consumer import FIRST, Consumer, Member
from classic_producer import Producer
from console_client import SECRET, WRITABLE, Api
from harness import check

TOPIC, GRPC_GROUP, CLASSIC_GROUP = "weather", "next-door-grpc", "next-door-classic"
PAUSE_SECONDS = 0.5
# Lets the neighbours into a server with a file of users.
USER = {"app": {"secret": SECRET, "pub": ["*"], "sub": ["*"], "groups": ["*"], "create": True}}
USERS = f"users: {json.dumps(USER)}\n"
# Cases stop servers and take rights away. The neighbours then try again, as real clients do.
SETBACKS = (AssertionError, OSError, ValueError, http.client.HTTPException, subprocess.TimeoutExpired)


class Neighbours:
    """They move in as soon as the case has started a server with a console, and leave when it ends."""

    def __init__(self, context):
        self.context, self.setback = context, None
        self.settled, self.leaving = threading.Event(), threading.Event()
        self.thread = threading.Thread(target=self._live, daemon=True)
        self.consumer, self.connections = None, []

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.leaving.set()
        self.thread.join(2 * PAUSE_SECONDS)  # it may wait for a frozen server, which is about to end
        self._hang_up()
        if self.consumer:
            self.consumer.kill()
            self.consumer.wait()

    def await_traffic(self):
        check(self.settled.wait(60), "the neighbours have no traffic:", repr(self.setback))

    def _live(self):
        attempt = 0
        while not self.leaving.wait(0.1):
            servers = [one for one in self.context.servers if one.endpoint and one.process.poll() is None]
            front = next((one for one in servers if any("console.listen" in str(flag) for flag in one.flags)), None)
            brokers = [one for one in servers if one.role in ("standalone", "broker")]
            if not front or not brokers:
                continue
            try:
                self._work(front, front if front in brokers else brokers[attempt % len(brokers)])
            except SETBACKS as error:
                self.setback, attempt = error, attempt + 1
                self._hang_up()
                self.leaving.wait(PAUSE_SECONDS)

    def _work(self, front, broker):
        users = next((flag.split("=", 1)[1] for flag in front.flags if flag.startswith("--security.acl=")), None)
        check(not users or SECRET in pathlib.Path(users).read_text(), "the file of users needs neighbours.USERS")
        user = {"user": "app", "secret": SECRET} if users else {}
        shard = next((flag.split("=")[1] for flag in broker.flags if flag.startswith("--broker.shard=")), None)
        if shard and not users and not self.consumer:
            front.run_ctl("topic", "create", TOPIC, "--shards", shard)
        producer = Producer(broker, client="station", **user)
        self.connections.append(producer)
        producer.store(TOPIC, b"dry")
        member = Member(broker, CLASSIC_GROUP, [TOPIC], "10.0.7.1@forecast", start=FIRST, **user)
        name_server = Consumer(front, CLASSIC_GROUP, **user)
        member.queues = name_server.queues  # a broker gives no routes
        self.connections += [member, name_server]
        api = Api(front, **user) if WRITABLE in front.flags and not users else None
        while not self.leaving.is_set():
            self._keep_consuming(front, {"FULMAR_ACCESS_KEY": "app", "FULMAR_SECRET": SECRET} if users else {})
            if api:
                api.send(TOPIC, "windy")
            producer.store(TOPIC, b"rain")
            if member.heartbeat().poll():
                self.settled.set()
            self.leaving.wait(PAUSE_SECONDS)

    def _keep_consuming(self, front, login):
        if self.consumer and self.consumer.poll() is None:
            return
        command = [self.context.bin / "fulmarctl", "--endpoint", front.endpoint, "receive", TOPIC]
        command += ["--group", GRPC_GROUP, "--follow", "--ack"]
        self.consumer = subprocess.Popen(
            command, env={**os.environ, **login}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def _hang_up(self):
        with contextlib.suppress(IndexError):
            while True:
                self.connections.pop().socket.close()


def alone(function):
    """Marks a case that is about a server without any topic."""
    function.is_alone = True
    return function


def beside_neighbours(function):
    def run(context):
        context.neighbours = Neighbours(context)
        if getattr(function, "is_alone", False):
            context.neighbours.settled.set()
            return function(context)
        with context.neighbours:
            return function(context)

    return run
