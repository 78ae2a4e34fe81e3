"""Servers with users, and the calls of one user in every protocol. Callers without credentials are the operator."""

import json
import threading

import grpc_calls
from classic_port import SECRET
from harness import until
from message_client import HTTP, Caller, http_of
from shards import Shards

STREAM = "fulmar.stream.v1.StreamService/"
EVERYTHING = 'pub: ["*"], sub: ["*"], groups: ["*"]'


def users_flag(context, **users):
    """Writes the file of users, also anew."""
    lines = [f"  {name}: {{secret: {SECRET}, {rights}}}" for name, rights in {**users, "own": "service: true"}.items()]
    text = "\n".join([f"anonymous: {{admin: true, create: true, {EVERYTHING}}}", "users:", *lines, ""])
    return f"--security.acl={context.write('users.yaml', text)}"


def gateway_and_broker(context, users, routes="gateway"):
    """The registry and the broker of a cluster with one shard."""
    cluster = Shards(context, registry_flags=[users, HTTP, f"--registry.route_mode={routes}"], offset_flags=[users])
    broker = cluster.add("shard-0", users)
    ask = ["health", "--listen", cluster.registry.endpoint, "--service", "ready"]
    until(lambda: context.run_fulmar(*ask).returncode == 0, 30, "the registry is ready")
    return cluster.registry, broker


class Stream:
    """An open gRPC call. `answers` grows while it lasts."""

    def __init__(self, server, method, request, metadata):
        self.process, self.answers = grpc_calls.start(server, method, metadata, seconds=120), []
        self.process.stdin.write(json.dumps(request) + "\n")
        self.process.stdin.flush()
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self):
        text = ""
        for line in self.process.stdout:
            text += line
            if line == "}\n":
                self.answers.append(json.loads(text))
                text = ""

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def await_text(self, *words):
        """All that it has said, once that has one of the words."""
        until(lambda: any(word in str(self.answers) for word in words) or not self.reader.is_alive(), 30, words)
        return str(self.answers)


class User:
    """Each call returns the server's answer as text."""

    def __init__(self, server, name, client=None):
        self.server, self.name, self.client = server, name, client or f"client-of-{name}"

    def metadata(self):
        return {"x-mq-client-id": self.client, **grpc_calls.signature(self.name, SECRET)}

    def call(self, method, **request):
        return str(grpc_calls.call(self.server, grpc_calls.MESSAGING + method, request, self.metadata()))

    def http(self, call, **request):
        answer = Caller(http_of(self.server), self.name).ask(call, **request)
        return f"{answer.status} {answer.body.decode()}"

    def settings(self, **settings):
        return Stream(self.server, grpc_calls.MESSAGING + "Telemetry", {"settings": settings}, self.metadata())

    def consume(self, topic, group):
        """The stream ends after its first look for messages."""
        request = {"subscribe": {"topic": topic, "group": group}}
        return str(grpc_calls.call(self.server, STREAM + "Consume", request, self.metadata()))

    def publish(self, topic):
        message = {"systemProperties": {"messageId": "by-stream", "messageType": "NORMAL"}, "body": "eA=="}
        request = {"topic": topic, "sequence": 1, "messages": [message]}
        return str(grpc_calls.call(self.server, STREAM + "Publish", request, self.metadata()))

    def receive(self, topic, group, **more):
        request = {"group": {"name": group}, "messageQueue": {"topic": {"name": topic}, "id": -1}, "batchSize": 32}
        return self.call("ReceiveMessage", **request, invisibleDuration="60s", longPollingTimeout="1s", **more)

    def pull(self, topic, offset):
        queue = {"topic": {"name": topic}, "id": 0}
        return self.call("PullMessage", messageQueue=queue, offset=offset, batchSize=32, longPollingTimeout="1s")
