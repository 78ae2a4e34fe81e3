"""Calls the HTTP API on the console's port of a server."""

import base64
import dataclasses
import http.client
import json
import re
import uuid

from harness import ROOT, check, same

LISTEN = "--console.listen=127.0.0.1:0"
WRITABLE = "--console.read_only=false"
SECRET = "a-secret-of-the-tests"
USERS = f"""
users:
  operator: {{secret: {SECRET}, admin: true, pub: [orders]}}
  viewer: {{secret: {SECRET}, view: true, sub: [orders]}}
  app: {{secret: {SECRET}, pub: ["*"], sub: ["*"], groups: ["*"], create: true}}
  office: {{secret: {SECRET}, view: true, from: [192.0.2.0/24]}}
  fulmar: {{secret: {SECRET}, service: true}}
"""


def _paths():
    text = "".join(file.read_text() for file in (ROOT / "protos/fulmar/admin/v1").glob("*.proto"))
    for service, body in re.findall(r"^service (\w+) \{(.*?)^\}", text, re.MULTILINE | re.DOTALL):
        for method in re.findall(r"^  rpc (\w+)\(", body, re.MULTILINE):
            yield method, f"/fulmar.admin.v1.{service}/{method}"


PATHS = {**dict(_paths()), "SendMessage": "/apache.rocketmq.v2.MessagingService/SendMessage"}


def settings_of(kind):
    """The paths in JSON of all that a request can set in a Topic or Group, but for its name."""
    text = (ROOT / "protos/fulmar/admin/v1/admin.proto").read_text()
    bodies_of = dict(re.findall(r"^message (\w+) \{\n(.*?)^\}", text, re.MULTILINE | re.DOTALL))

    def paths(message_name):
        for of_type, name, comment in re.findall(r"([\w.]+) (\w+) = \d+;(.*)", bodies_of[message_name]):
            key = re.sub(r"_(\w)", lambda letter: letter[1].upper(), name)
            if "answers only" not in comment:
                yield from [(key, *inner) for inner in paths(of_type)] if of_type in bodies_of else [(key,)]

    return set(paths(kind)) - {("name",)}


def console_of(server):
    return next(event["address"] for event in server.events() if event["event"] == "console_listening")


def with_users(context):
    return f"--security.acl={context.write('users.yaml', USERS)}"


def encoded(body):
    return base64.b64encode(body.encode() if isinstance(body, str) else body).decode()


def message(topic, body, properties=None, **system):
    return {
        "topic": {"name": topic},
        "body": encoded(body),
        "userProperties": properties or {},
        "systemProperties": {"messageId": uuid.uuid4().hex.upper(), **system},
    }


def bodies(found):
    return [base64.b64decode(stored["message"]["body"]).decode() for stored in found["messages"]]


@dataclasses.dataclass
class Answer:
    status: int
    headers: object
    body: bytes

    @property
    def json(self):
        return json.loads(self.body)


class Api:
    def __init__(self, server, user=None, secret=SECRET, headers=None):
        self.address = console_of(server)
        self.headers = {"Content-Type": "application/json", **(headers or {})}
        if user:
            self.headers["Authorization"] = "Basic " + encoded(f"{user}:{secret}")

    def request(self, path, body="{}", verb="POST", headers=None):
        """`path` may be the name of a method."""
        connection = http.client.HTTPConnection(self.address, timeout=60)
        try:
            connection.request(verb, PATHS.get(path, path), body, {**self.headers, **(headers or {})})
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read())
        finally:
            connection.close()

    def __call__(self, method, status=200, **request):
        answer = self.request(method, json.dumps(request))
        check(answer.status == status, f"{method}: {answer.status}, wanted {status}: {answer.body[:500]}")
        return answer.json

    def store(self, messages):
        status = self("SendMessage", messages=messages)["status"]
        same(status["code"], "OK", status["message"])

    def send(self, topic, *texts, **system):
        self.store([message(topic, text, **system) for text in texts])

    def topic(self, name, kind="NORMAL", queues=1, **settings):
        self("CreateTopic", topic={"name": name, "type": "TOPIC_TYPE_" + kind, "queues": queues, **settings})

    def group(self, name, topic, **settings):
        """Creates a group that waits for all messages of the topic."""
        self("CreateGroup", group={"name": name, **settings})
        self("ResetGroupOffset", group=name, topic=topic, earliest=True)

    def figures(self, group):
        return self("ExplainGroup", name=group)["figures"]

    def lag(self, group):
        return int(self.figures(group)["backlog"]["lag"])

    def causes(self, group):
        return [cause["code"] for cause in self.figures(group)["causes"]]
