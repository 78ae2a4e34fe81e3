"""The other steps of which scenes are made."""

import contextlib
import datetime
import json
import resource
import shlex
import signal
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from console_client import Api
from message_client import Caller, answer_on, http_of, whole_request
from turns.processes import Failure

from scenes.stage import Stage, Step, expect, wait_for
from scenes.ways import NAME, Amount, Send, Take, amount, whole

MIN_OFFSET = 31  # a request of the classic protocol
FILLERS = 250  # So many large messages fill three quarters of a segment.
FRESH = 10**8  # Messages from this number on have ids and message groups that no backlog has.


def words(stage: Stage, line: str) -> list[str]:
    """In a command, {size} is the size of the scene, {dir} its folder, and {data} and {endpoint} the server's."""
    places = {"dir": stage.context.dir, "data": stage.server.data, "endpoint": stage.server.endpoint}
    return [word.format(size=stage.size, **places) for word in shlex.split(line)]


def ctl(*lines: str) -> Step:
    return lambda stage: [stage.ctl(*words(stage, line)) for line in lines]


def fulmar(line: str) -> Step:
    return lambda stage: stage.fulmar(*words(stage, line))


def fill(line: str, **amounts: Amount) -> Step:
    def step(stage: Stage) -> None:
        numbers = [f"--{name}={amount(value, stage)}" for name, value in amounts.items()]
        stage.bench("fill", *words(stage, line), *numbers)

    return step


def create(topic: str = "", group: str = "", subscription: str = "", name: str = NAME) -> Step:
    """Makes a topic with these options, and a group of the same name that waits for its messages."""
    return ctl(
        f"topic create {name} {topic}",
        f"group create {name} {group}",
        f"subscription create {name} {name} --from=earliest {subscription}",
    )


def listing(line: str, key: str, count: Amount = whole) -> Step:
    """A command whose answer must name this key so many times."""

    def step(stage: Stage) -> None:
        expect(f"{key} in `{line}`", stage.ctl(*words(stage, line)).count(f'"{key}"'), amount(count, stage))

    return step


def metric(name: str, count: Amount = whole, exact: bool = True) -> Step:
    """Waits until the broker's metric has reached this number, without counting the neighbour."""

    def step(stage: Stage) -> None:
        def value() -> float:
            lines = [line for server in stage.running for line in server.http("/metrics")[1].splitlines()]
            ours = [line for line in lines if line.startswith(f"fulmar_broker_{name}") and "neighbour" not in line]
            return sum(float(line.split()[-1]) for line in ours)

        wait_for(lambda: value() >= amount(count, stage), 0.25)
        if exact:
            expect(name, value(), amount(count, stage))

    return step


def stored(count: Amount = whole, topic: str = NAME) -> Step:
    return lambda stage: expect(f"messages in {topic}", stage.offsets(topic), amount(count, stage))


def removed(count: Amount, topic: str = NAME) -> Step:
    return lambda stage: wait_for(lambda: stage.offsets(topic, request=MIN_OFFSET) >= amount(count, stage))


def restart(*flags: str) -> Step:
    def step(stage: Stage) -> None:
        stage.end(stage.server, signal.SIGTERM)
        stage.server.flags += flags
        stage.server.launch()
        wait_for(stage.server._serving)

    return step


def trickle(kind: str) -> Callable[[Stage], int]:
    """A hundred new messages a second are sent and acknowledged one by one, for up to three seconds."""

    def step(stage: Stage) -> int:
        count = min(300, stage.size)
        send = Send(kind, messages=count, first=FRESH + stage.offsets(NAME), batch=1, rate=100)
        with stage.background(*stage.load(*Take(messages=count, callers=1).command(stage))) as finish:
            send(stage)
            expect("new messages received", json.loads(finish())["messages"], count)
        return count

    return step


def send_due_together(stage: Stage, within_ms: int = 0) -> None:
    """Returns shortly before the messages are due. The row before it must have sent as many plain ones."""
    due = time.time() + 2 + 6 * stage.last_seconds
    Send("delay", batch=500, due_at_ms=round(due * 1000), due_within_ms=within_ms)(stage)
    if (left := due - 1 - time.time()) < 0:
        raise Failure("the machine was too slow to store all delayed messages before their time")
    time.sleep(left)


def send_due_out_of_order(stage: Stage) -> None:
    send_due_together(stage, within_ms=2000)


def await_release(stage: Stage) -> None:
    wait_for(lambda: stage.offsets(NAME) >= stage.size)


def fail_until_soon(stage: Stage) -> None:
    """Fails all messages, and returns when their retries are due."""
    seconds = 2 + stage.size // 25_000
    stage.ctl("group", "update", NAME, f"--retry-delays={seconds}s")
    Take("retry", batch=1000)(stage)
    time.sleep(seconds)


def deliver_now(stage: Stage) -> None:
    """One run of the command takes at most 10,000 messages."""
    report = json.loads(stage.ctl("group", "deliver-now", NAME, "--waiting"))
    expect("retries that are due now", report["messages"], min(stage.size, 10_000))


def delete_some(command: Callable[[int], str], most: Amount) -> Step:
    """Deletes for two seconds, because a single deletion can cost less than the server's own noise."""

    def step(stage: Stage) -> int:
        end, done = time.monotonic() + 2, 0
        while done == 0 or (done < amount(most, stage) and time.monotonic() < end):
            stage.ctl(*command(done).split())
            done += 1
        return done * stage.size

    return step


def console(*methods: str, **request: object) -> Step:
    return lambda stage: [Api(stage.server)(method, **request) for method in methods]


def scrape(stage: Stage) -> None:
    expect("the status of /metrics", stage.server.http("/metrics")[0], 200)


def export(stage: Stage) -> None:
    stage.context.write("export.yaml", stage.ctl("export"))


def look_up_last(command: str) -> Step:
    """Runs a command in which {id} and {key} are those of the newest message."""

    def step(stage: Stage) -> None:
        last = Send(messages=1, first=stage.size - 1, keys=whole)
        draft = json.loads(stage.run(stage.options.load, *last.command(stage), "--via=print"))
        if draft["messageId"] not in stage.ctl(*command.format(id=draft["messageId"], key=draft["keys"][0]).split()):
            raise Failure(f"`{command}` has not found the message")

    return step


def decide_all(stage: Stage) -> None:
    """Commits half of the open transactions by the ids of their messages, and rolls the others back."""
    at_once = 10_000
    lines = stage.run(stage.options.load, *Send(body_bytes=1).command(stage), "--via=print").splitlines()
    ids = [json.loads(line)["messageId"] for line in lines]
    for how, half in (("commit", ids[::2]), ("rollback", ids[1::2])):
        for first in range(0, len(half), at_once):
            stage.ctl("transaction", how, *half[first : first + at_once])


def send_among_others(stage: Stage) -> None:
    """A backlog gets a small part of each segment, and the topic p the rest. Further messages seal the last one."""
    for first in range(0, stage.size, 10_000):
        Send(messages=min(10_000, stage.size - first), first=first, batch=500, body_bytes=16)(stage)
        Send(topic="p", messages=FILLERS, first=first, body_bytes=100_000, batch=10)(stage)
    Send(topic="p", messages=2 * FILLERS, first=FRESH, body_bytes=100_000, batch=10)(stage)


def await_removal(stage: Stage) -> None:
    removed(stage.offsets("p") - 2 * FILLERS, "p")(stage)


def wait_over_http(stage: Stage) -> None:
    """As many receives wait as the scene's size, and then each gets a message."""
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    caller, request = Caller(http_of(stage.server)), whole_request("receive", topic=NAME, group=NAME, wait="60s")
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(caller.connect(request)) for _ in range(stage.size)]
        metric("parked_receives", exact=False)(stage)
        stage.bench(*Send().command(stage))
        expect("messages received", sum(len(answer_on(one).json["messages"]) for one in connections), stage.size)


def end_to_end(load: Sequence[str], milliseconds: Amount = whole) -> Step:
    """One of the loads by which builds are compared. Sending and receiving go on side by side."""

    def step(stage: Stage) -> int:
        # On a busy machine, no message may come through in a shorter time.
        flags = ["--check", "--warm-up=0s", f"--duration={max(amount(milliseconds, stage), 500)}ms"]
        return int(stage.bench(*load, *flags)["total_sent"])

    return step


def fail_in_all(groups: Sequence[str]) -> Step:
    """The groups fail messages side by side, until they have failed all, or the server lets them wait."""

    def step(stage: Stage) -> int:
        load = Take("retry", batch=1000, callers=1, patience="3s")
        with contextlib.ExitStack() as stack:
            commands = [stage.load(*replace(load, group=group).command(stage)) for group in groups]
            ends = [stack.enter_context(stage.background(*command)) for command in commands]
            counts = [int(json.loads(finish())["messages"]) for finish in ends]
        for group, count in zip(groups, counts, strict=True):
            if count < stage.size and "too_many_retries" not in stage.ctl("group", "why", group):
                raise Failure(f"{group} got only {count:,} messages, and `group why` gives no reason")
        metric("group_retry_messages", sum(counts))(stage)
        return sum(counts)

    return step


def terms_of(stage: Stage, event: str) -> dict[int, object]:
    """Returns the servers that have logged this event of the shard, by the term."""
    return {one["term"]: server for server in stage.context.servers for one in server.events() if one["event"] == event}


def call_a_follower(stage: Stage) -> None:
    leaders = terms_of(stage, "shard_leads")
    stage.server = next(server for server in stage.running if server is not leaders[max(leaders)])


def kill_the_leader(stage: Stage) -> None:
    """Returns when the latest leader has served for three seconds, and notes how many leaders that took.
    It also notes how long the elections of the shard and the offset service took, which no load changes."""
    before, killed = terms_of(stage, "shard_leads"), time.time()
    stage.end(before[max(before)], signal.SIGKILL)

    def is_settled() -> bool:
        term = max(terms_of(stage, "shard_serves"))
        time.sleep(3 if term > max(before) else 0)
        leaders = terms_of(stage, "shard_leads")
        stage.figures["leaders"] = len(leaders) - len(before)
        return max(leaders) == term > max(before)

    wait_for(is_settled, 0.25)
    events = [one for server in stage.running for one in server.events()]
    times = [(one["event"], datetime.datetime.fromisoformat(one["time"]).timestamp() - killed) for one in events]
    stage.figures["election_ms"] = 1000 * max(
        min((after for event, after in times if event == name and after > 0), default=0)
        for name in ("shard_leads", "offset_service_leads")
    )


def pause(seconds: float) -> Step:
    return lambda _: time.sleep(seconds)


def refusals(stage: Stage) -> None:
    expect("messages refused", stage.figures["refused"], stage.size / 2, stage.size)
