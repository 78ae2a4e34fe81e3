"""Calls the port for messages over HTTP."""

import http.client
import json
import re
import socket

from console_client import SECRET, Answer, encoded
from harness import ROOT, check

HTTP = "--http.listen=127.0.0.1:0"
PAGE = ROOT / "docs" / "http-messages.md"
ADDRESS_ON_PAGE = "127.0.0.1:9481"
LANGUAGES = {"php": "php", "ruby": "rb"}  # of the page's programs, with the endings of their files


def http_of(server):
    return [event["address"] for event in server.events() if event["event"] == "http_listening"][-1]


def blocks_on_page(language, address):
    text = PAGE.read_text().replace(ADDRESS_ON_PAGE, address)
    return re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)


def texts(messages):
    return [message["body"] for message in messages]


def handles(messages):
    return [message["receiptHandle"] for message in messages]


class Caller:
    """Each request has a connection of its own."""

    def __init__(self, address, user=None, headers=None, tls=None):
        self.address, self.tls = address, tls
        self.headers = {"Content-Type": "application/json", **(headers or {})}
        if user:
            self.headers["Authorization"] = "Basic " + encoded(f"{user}:{SECRET}")

    def request(self, path, body="{}", verb="POST", headers=None):
        if self.tls:
            connection = http.client.HTTPSConnection(self.address, timeout=90, context=self.tls)
        else:
            connection = http.client.HTTPConnection(self.address, timeout=90)
        try:
            connection.request(verb, path, body, {**self.headers, **(headers or {})})
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read())
        finally:
            connection.close()

    def ask(self, call, **request):
        return self.request(f"/v1/{call}", json.dumps(request))

    def __call__(self, call, status=200, **request):
        answer = self.ask(call, **request)
        check(answer.status == status, f"{call}: {answer.status}, wanted {status}: {answer.body[:500]}")
        return answer.json

    def send(self, topic, *bodies, **fields):
        return self("send", topic=topic, messages=[{"body": body, **fields} for body in bodies])["results"]

    def receive(self, topic, group, **fields):
        return self("receive", topic=topic, group=group, **{"maxMessages": 32, **fields})["messages"]

    def take(self, topic, group, count):
        """So many messages, each acknowledged."""
        taken = []
        while len(taken) < count:
            more = self.receive(topic, group)
            check(more, f"only {len(taken)} of {count} came")
            self("acknowledge", topic=topic, group=group, receiptHandles=handles(more))
            taken += more
        return taken

    def connect(self, sent=b""):
        host, port = self.address.split(":")
        connection = socket.create_connection((host, int(port)), timeout=60)
        connection.sendall(sent)
        return connection


def head(call, *headers):
    lines = [f"POST /v1/{call} HTTP/1.1", "Host: fulmar", "Content-Type: application/json", *headers, "", ""]
    return "\r\n".join(lines).encode()


def whole_request(call, *headers, **request):
    body = json.dumps(request).encode()
    return head(call, *headers, f"Content-Length: {len(body)}") + body


def answer_on(connection):
    response = http.client.HTTPResponse(connection)
    response.begin()
    return Answer(response.status, response.headers, response.read())
