"""Sending and receiving through each interface. fulmar-bench draws all messages, and has the gRPC interfaces."""

import contextlib
import dataclasses
import http.client
import itertools
import json
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from classic_consumer import FIRST, Member
from classic_pop import Popper
from classic_producer import RECALL, Producer, batch_of
from message_client import http_of
from turns.processes import Failure

from scenes.stage import Stage, expect

INTERFACES = ("official", "stream", "library", "classic", "http", "fulmarctl")
NAME = "t"  # of the topic and the group, unless a step says otherwise
HALF_HOUR = "30m"

type Amount = int | Callable[[int], int]  # a number, or a function of the scene's size
type Drafts = list[dict[str, Any]]


def amount(value: Amount, stage: Stage) -> int:
    return value if isinstance(value, int) else value(stage.size)


def whole(size: int) -> int:
    return size


def part(divisor: int) -> Amount:
    return lambda size: math.ceil(size / divisor)


def times(factor: int) -> Amount:
    return lambda size: size * factor


def flags_of(load: Send | Take, stage: Stage) -> list[str]:
    """Each field is the option of fulmar-bench that has its name. Fields that are empty or 0 are left out."""
    values = {one.name: getattr(load, one.name) for one in dataclasses.fields(load) if one.name != "exact"}
    values = {name: value(stage.size) if callable(value) else value for name, value in values.items()}
    return [f"--{name.replace('_', '-')}={value}" for name, value in values.items() if value]


@dataclass(frozen=True)
class Send:
    """A step that sends. The fields are the options of `fulmar-bench produce`."""

    type: str = "normal"
    topic: str = NAME
    messages: Amount = whole
    first: Amount = 0
    batch: int = 32
    callers: int = 4
    body_bytes: int = 200
    message_groups: Amount = 0
    keys: Amount = 0
    tenants: Amount = 0
    properties: bool = False
    delay_ms: int = 0
    due_at_ms: int = 0
    due_within_ms: int = 0
    then: str = ""
    rate: int = 0
    exact: bool = True  # False: the server may refuse messages as too many.

    def command(self, stage: Stage) -> list[object]:
        return ["produce", f"--seed={stage.options.seed}", *flags_of(self, stage)]

    def __call__(self, stage: Stage) -> int:
        count = amount(self.messages, stage)
        if send := SENDS.get(stage.via):
            lines = stage.run(stage.options.load, *self.command(stage), "--via=print").splitlines()
            expect("messages sent", send(stage, self, [json.loads(line) for line in lines]), count)
            return count
        report = stage.bench(*self.command(stage), f"--via={stage.via}")
        expect("messages sent", report["messages"] + (0 if self.exact else report["refused"]), count)
        stage.figures["refused"] = report["refused"]
        return count


@dataclass(frozen=True)
class Take:
    """A step that receives. The fields are the options of `fulmar-bench consume`."""

    outcome: str = "ack"
    topic: str = NAME
    group: str = NAME
    messages: Amount = whole
    batch: int = 32
    callers: int = 4
    tag: str = ""
    sql: str = ""
    ledger: bool = False
    push: bool = False
    patience: str = "2m"
    exact: bool = True  # False: fewer messages may come.

    def command(self, stage: Stage) -> list[object]:
        return ["consume", f"--via={stage.via}", *flags_of(self, stage)]

    def __call__(self, stage: Stage) -> int:
        count = amount(self.messages, stage)
        take = TAKES.get(stage.via)
        got = take(stage, self, count) if take else stage.bench(*self.command(stage))["messages"]
        expect("messages received", got, count if self.exact else 0, count)
        return count


def check_classic(answer: tuple[int, str]) -> None:
    if answer[0] != 0:
        raise Failure(f"a classic request got {answer}")


def classic_properties(draft: dict[str, Any]) -> dict[str, str]:
    names = {
        "UNIQ_KEY": draft["messageId"],
        "TAGS": draft.get("tag"),
        "KEYS": " ".join(draft.get("keys", [])) or None,
        "__SHARDINGKEY": draft.get("messageGroup"),
        "__LITE_TOPIC": draft.get("channel"),
        "_SYS_MSG_PRIORITY_": draft.get("priority"),
        "TIMER_DELAY_MS": draft.get("delay", "").removesuffix("ms") or None,
    }
    return {name: str(value) for name, value in (names | draft.get("properties", {})).items() if value is not None}


def send_classic(stage: Stage, load: Send, drafts: Drafts) -> int:
    producer = Producer(stage.server)
    with producer.socket:
        for number, batch in enumerate(itertools.batched(drafts, load.batch)):
            pairs = [(draft["body"].encode(), classic_properties(draft)) for draft in batch]
            (body, properties), place = pairs[0], {"topic": load.topic, "queue": number % 4}
            if load.batch > 1:
                producer.store(body=batch_of(pairs), batch="true", **place)
            elif load.then == "commit":
                check_classic((producer.end(producer.half(body=body, **place, **properties)), "a commit"))
            else:
                sent = producer.store(body=body, **place, **properties)
                if load.then == "recall":
                    check_classic(producer.ask(RECALL, topic=load.topic, recallHandle=sent.fields["recallHandle"]))
    return len(drafts)


def pull_classic(stage: Stage, load: Take, count: int, client: str = "c1", broadcast: bool = False) -> int:
    topics, got = {load.topic: load.sql or load.tag or "*"}, 0
    member = Member(stage.server, load.group, topics, client, start=FIRST, sql=bool(load.sql), broadcast=broadcast)
    with member.socket:
        member.rebalance()
        offsets = {queue: offset for (topic, queue), offset in member.offsets.items() if topic == load.topic}
        while got < count:
            for queue, offset in offsets.items():
                pulled = member.pull(load.topic, offset, queue, most=load.batch, save=None if broadcast else offset)
                for message in pulled.messages if load.outcome != "ack" else []:
                    check_classic(member.send_back(message, -1 if load.outcome == "dead-letter" else 0))
                got, offsets[queue] = got + len(pulled.messages), pulled.next
        for queue, offset in {} if broadcast else offsets.items():
            check_classic(member.save(load.topic, offset, queue))
    return got


def pop_classic(stage: Stage) -> int:
    member, got = Popper(stage.server, NAME, [NAME], start=FIRST).heartbeat(), 0
    with member.socket:
        while got < stage.size:
            for message in member.pop(NAME):
                check_classic((member.settle(message), "an acknowledgement"))
                got += 1
    return got


@contextlib.contextmanager
def http_calls(stage: Stage, client: str = "") -> Iterator[Callable[..., Any]]:
    """All calls share one connection."""
    headers = {"Content-Type": "application/json"} | ({"x-mq-client-id": client} if client else {})
    with contextlib.closing(http.client.HTTPConnection(http_of(stage.server))) as connection:

        def call(name: str, **request: object) -> Any:
            connection.request("POST", f"/v1/{name}", json.dumps(request).encode(), headers)
            response = connection.getresponse()
            body = response.read()
            if response.status != 200:
                raise Failure(f"{name} got {response.status}: {body[:200]!r}")
            return json.loads(body)

        yield call


def send_http(stage: Stage, load: Send, drafts: Drafts) -> int:
    stored = 0
    for draft in drafts if load.type == "delay" else []:
        del draft["messageId"]  # The port refuses a chosen id together with a delay.
    with http_calls(stage) as call:
        for batch in itertools.batched(drafts, load.batch):
            results = call("send", topic=load.topic, messages=batch, transactional=load.then == "commit")["results"]
            for result in results if load.then == "commit" else []:
                call("end-transaction", topic=load.topic, transactionId=result["transactionId"], commit=True)
            stored += len(results)
    return stored


def take_http(stage: Stage, load: Take, count: int, client: str = "") -> int:
    place, got = {"topic": load.topic, "group": load.group}, 0
    wanted = {"maxMessages": load.batch, "sql": load.sql or None, "tag": load.tag or None}
    with http_calls(stage, client) as call:
        while got < count:
            handles = [message["receiptHandle"] for message in call("receive", **place, **wanted)["messages"]]
            if handles and load.outcome == "ack":
                call("acknowledge", **place, receiptHandles=handles)
            elif handles:
                call("change-invisible-time", **place, receiptHandles=handles, invisibleTime=HALF_HOUR)
            got += len(handles)
    return got


def send_ctl(stage: Stage, load: Send, drafts: Drafts) -> int:
    """Starts a process for each single message, and one for all messages that go in batches."""
    if load.batch > 1:
        file = stage.context.write("messages.jsonl", "".join(json.dumps(draft) + "\n" for draft in drafts))
        stage.ctl("send", load.topic, "--from-json", "--keep-ids", f"--file={file}")
        return len(drafts)
    for draft in drafts:
        flags = ["--half"] if load.then == "commit" else [f"--delay={draft['delay']}"] if "delay" in draft else []
        sent = json.loads(stage.ctl("send", load.topic, draft["body"], *flags))
        if load.then == "commit":
            stage.ctl("transaction", "commit", sent["messageId"])
        elif load.then == "recall":
            stage.ctl("recall", load.topic, sent["recallHandle"])
    return len(drafts)


def take_ctl(stage: Stage, load: Take, count: int) -> int:
    place, got = [load.topic, f"--group={load.group}"], 0
    flags = [f"--{name}={text}" for name, text in (("sql", load.sql), ("tag", load.tag)) if text]
    while got < count:
        is_bulk = load.batch > 1
        lines = stage.ctl(
            "receive", *place, *flags, *([f"--max={count - got}", "--ack"] if is_bulk else [])
        ).splitlines()
        for line in [] if is_bulk else lines:
            settle = ["ack"] if load.outcome == "ack" else ["give-back", f"--after={HALF_HOUR}"]
            stage.ctl(*settle, *place, json.loads(line)["receiptHandle"])
        got += len(lines)
    return got


def broadcast(clients: int) -> Callable[[Stage], int]:
    """A step in which each of the clients of `fulmar-bench fill` receives all messages."""

    def step(stage: Stage) -> int:
        load, names = Take(messages=times(clients), callers=clients), range(clients)
        if stage.via == "classic":
            return sum(pull_classic(stage, load, stage.size, f"c{name}", broadcast=True) for name in names)
        if stage.via == "http":
            return sum(take_http(stage, load, stage.size, f"host-{name}@fulmar-bench") for name in names)
        return load(stage)

    return step


SENDS = {"classic": send_classic, "http": send_http, "fulmarctl": send_ctl}
TAKES: dict[str, Callable[[Stage, Take, int], int]] = {
    "classic": pull_classic,
    "http": take_http,
    "fulmarctl": take_ctl,
}
