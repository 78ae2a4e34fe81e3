"""Interop agent for the official Python client: executes the line protocol of
tests/interop/README.md on stdin and stdout."""
import base64
import importlib.metadata
import json
import os
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from rocketmq.grpc_protocol import FilterType
from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, LitePushConsumer, LiteSimpleConsumer, Message, MessageListener,
                      Producer, PushConsumer, SimpleConsumer, TransactionChecker, TransactionResolution)

out = os.fdopen(os.dup(1), "w", encoding="utf-8")
os.dup2(2, 1)  # Whatever a library prints must not mix with the protocol.
out_lock = threading.Lock()
tls = sys.argv[1:] == ["--tls"]
state_lock = threading.Lock()
clients = {}
holds = {}
views = {}
transactions = {}


def write(value):
    with out_lock:
        out.write(json.dumps(value) + "\n")
        out.flush()


def describe(message):
    if message.corrupted:
        raise RuntimeError(f"corrupted message {message.message_id}")
    return {
        "message_id": message.message_id,
        "topic": message.topic,
        "body": base64.b64encode(message.body).decode(),
        "tag": message.tag,
        "keys": sorted(message.keys),
        "properties": dict(message.properties),
        "attempt": message.delivery_attempt,
        "message_group": message.message_group,
        "channel": message.lite_topic,
        "at_ms": time.time() * 1000,
    }


class Listener(MessageListener):
    def __init__(self, start):
        self.start = start

    def consume(self, message):
        name = self.start["client"]
        failed = message.delivery_attempt <= self.start.get("fail_attempts", 0) or message.tag is not None and message.tag == self.start.get("fail_tag")
        write({"event": "delivery", "client": name, "fails": failed, "message": describe(message)})
        if message.tag is not None and message.tag == self.start.get("exit_tag"):
            os._exit(1)
        time.sleep(self.start.get("work_ms", 0) / 1000)
        if self.start.get("hold") or message.tag is not None and message.tag == self.start.get("hold_tag"):
            holds[name].wait()
        return ConsumeResult.FAILURE if failed else ConsumeResult.SUCCESS


class Checker(TransactionChecker):
    """Of the answers given at the start the next one for each message; the last one for ever."""

    def __init__(self, start):
        self.start, self.checks = start, {}

    def check(self, message):
        write({"event": "delivery", "client": self.start["client"], "fails": False, "message": describe(message)})
        answers = self.start["checker"]
        number = self.checks.get(message.message_id, 0)
        self.checks[message.message_id] = number + 1
        return {"unknown": TransactionResolution.TRANSACTION_RESOLUTION_UNSPECIFIED, "commit": TransactionResolution.COMMIT,
                "rollback": TransactionResolution.ROLLBACK}[answers[min(number, len(answers) - 1)]]


def seconds(milliseconds):
    return max(1, (milliseconds + 999) // 1000)  # This client knows whole seconds only.


class TokenFile(Credentials):
    def __init__(self, path):
        super().__init__("", "unused")
        self.path = path

    @property
    def ak(self):
        with open(self.path, encoding="ascii") as file:
            return file.read()


def start(r):
    credentials = TokenFile(r["token_file"]) if "token_file" in r else Credentials(r.get("access_key", ""), r.get("secret", ""))
    configuration = ClientConfiguration(r["endpoint"], credentials, "", seconds(r["request_timeout_ms"]))
    subscriptions = {topic: FilterExpression(text, FilterType.SQL if r.get("sql") else FilterType.TAG) for topic, text in r.get("subscriptions", {}).items()}
    holds[r["client"]] = threading.Event()
    if r["kind"] == "producer":
        client = Producer(configuration, r["topics"], checker=Checker(r) if "checker" in r else None, tls_enable=tls)
    elif r["kind"] == "simple" and r.get("lite"):
        client = LiteSimpleConsumer(min(subscriptions), configuration, r["group"], seconds(r["await_ms"]), tls_enable=tls)
    elif r["kind"] == "push" and r.get("lite"):
        client = LitePushConsumer(configuration, r["group"], min(subscriptions), Listener(r), tls_enable=tls)
    elif r["kind"] == "simple":
        client = SimpleConsumer(configuration, r["group"], subscriptions, seconds(r["await_ms"]), tls_enable=tls)
    elif r["kind"] == "push":
        client = PushConsumer(configuration, r["group"], Listener(r), subscriptions, consumption_thread_count=r.get("threads", 20), tls_enable=tls)
    else:
        raise ValueError(f"unknown kind {r['kind']}")
    client.startup()
    clients[r["client"]] = client


def send(client, r):
    message = Message()
    message.topic = r["topic"]
    message.body = base64.b64decode(r["body"])
    if "tag" in r:
        message.tag = r["tag"]
    for key in r.get("keys", []):
        message.keys = key  # The setter adds one key.
    for name, value in r.get("properties", {}).items():
        message.add_property(name, value)
    if "message_group" in r:
        message.message_group = r["message_group"]
    if "channel" in r:
        message.lite_topic = r["channel"]
    if "deliver_at_ms" in r:
        message.delivery_timestamp = -(-r["deliver_at_ms"] // 1000)
    if "priority" in r:
        message.priority = r["priority"]
    transaction = client.begin_transaction() if r.get("half") else None
    receipt = client.send(message, transaction)
    with state_lock:
        number = len(transactions) + 1
        transactions[number] = transaction
    return {"message_id": receipt.message_id, "recall_handle": receipt.recall_handle, "transaction": number}


def receive(client, r):
    messages = []
    for message in client.receive(r["max"], seconds(r["invisible_ms"])) or []:
        with state_lock:
            handle = len(views) + 1
            views[handle] = message
        messages.append({"handle": handle, **describe(message)})
    return {"messages": messages}


def execute(r):
    client = clients.get(r["client"])
    op = r["op"]
    if op == "start":
        return start(r)
    if op == "send":
        return send(client, r)
    if op == "end":
        transaction = transactions[r["transaction"]]
        (transaction.commit if r["commit"] else transaction.rollback)()
        return None
    if op == "recall":
        return {"message_id": client.recall_message(r["topic"], r["recall_handle"])}
    if op == "receive":
        return receive(client, r)
    if op == "ack":
        return client.ack(views[r["handle"]])
    if op == "change_invisible":
        return client.change_invisible_duration(views[r["handle"]], seconds(r["invisible_ms"]))
    if op == "subscribe_channel":
        return client.subscribe_lite(r["channel"])
    if op == "unsubscribe_channel":
        return client.unsubscribe_lite(r["channel"])
    if op == "release":
        return holds[r["client"]].set()
    if op == "stop":
        return client.shutdown()
    raise ValueError(f"unknown op {op}")


def answer(r):
    try:
        write({"id": r["id"], "ok": True, **(execute(r) or {})})
    except BaseException as error:  # The driver decides what an error means.
        traceback.print_exc()
        write({"id": r["id"], "ok": False, "error": f"{type(error).__name__}: {error}"})


write({"event": "hello", "language": "python", "tls": tls,
       "client_version": importlib.metadata.version("rocketmq-python-client")})
pool = ThreadPoolExecutor(64)
for line in sys.stdin:
    request = json.loads(line)
    if request["op"] == "exit":
        break
    pool.submit(answer, request)
out.flush()
os._exit(0)
