"""A shell as a consumer and producer: `receive --exec`, `ack`, `give-back`, and `send` with ids and JSON."""

import contextlib
import json
import os
import pathlib
import shlex
import signal
import subprocess
import zlib

from classic_producer import Producer
from harness import case, check, free_address, same, until
from shards import Shards

FAILED, USAGE, NOT_FOUND, NO_ANSWER = 1, 2, 3, 5
COMPRESSED = 1
SHORT_TIMES = "--broker.receive.min_invisible_duration=1s"


def jobs(server, *topic_options, group_options=()):
    server.ctl("topic", "create", "jobs", *topic_options)
    server.ctl("group", "create", "g", "--from", "earliest", *group_options)


def work(server, command, *options, status=0):
    """Runs the command in the case's folder for every message that is there."""
    command = f"cd {shlex.quote(str(server.context.dir))}; {command}"
    return server.ctl("receive", "jobs", "--group", "g", "--wait", "2s", "--exec", command, *options, status=status)


@contextlib.contextmanager
def worker(server, command, *options, stderr=None):
    # Background jobs inherit an ignored SIGINT.
    words = ["env", "--default-signal", server.context.bin / "fulmarctl", "--endpoint", server.endpoint]
    words += ["receive", "jobs", "--group", "g", "--exec", command, *options]
    with subprocess.Popen(words, cwd=server.context.dir, start_new_session=True, stderr=stderr) as process:
        try:
            yield process
        finally:
            process.kill()


def lines_of(context, name):
    path = context.dir / name
    return path.read_text().splitlines() if path.exists() else []


def has_ended(pid):
    with contextlib.suppress(OSError):
        return "zombie" in pathlib.Path("/proc", pid, "status").read_text()
    return True


def lag(server):
    return server.json("group", "describe", "g")["lag"]


@case("fulmarctl receive --ack: it acknowledges nothing that it could not write", gate=True)
def _(context):
    server = context.server(SHORT_TIMES)
    jobs(server)
    server.ctl("send", "jobs", "--lines", stdin="a\nb\nc\n")
    words = [context.bin / "fulmarctl", "--endpoint", server.endpoint, "receive", "jobs", "--group", "g", "--ack"]
    for options in (["--max", "3"], ["--follow", "--output", "json"]):
        with open("/dev/full", "w") as full:
            command = [*words, "--invisible", "1s", *options]
            done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, timeout=30, check=False)
        check(done.returncode == FAILED and "cannot write the output" in done.stderr, done)
    same(sorted(one["body"] for one in server.receive("jobs", "g", 3)), ["a", "b", "c"])


@case("fulmarctl receive --exec: the program gets the message as data, whatever it contains", gate=True)
def _(context):
    server = context.server()
    jobs(server)
    text = "$(touch ran) `touch ran`; ' \" 订单"
    body = text.encode() + bytes(range(256)) * 16_000
    (context.dir / "sent").write_bytes(body)
    options = ["--tag", "$(touch${IFS}ran)", "--key", "`id`", "--property", f"PATH={text}", "--message-id", "order-1"]
    server.ctl("send", "jobs", "--file", context.dir / "sent", *options)

    work(server, "cat >got; env >variables")

    check((context.dir / "got").read_bytes() == body, "the body has changed")
    variables = dict(line.split("=", 1) for line in lines_of(context, "variables") if line.startswith("MESSAGE_"))
    same(json.loads(variables.pop("MESSAGE_PROPERTIES")), {"PATH": text})
    wanted = {
        "ID": "order-1",
        "TOPIC": "jobs",
        "TAG": options[1],
        "GROUP": "",
        "CHANNEL": "",
        "ATTEMPT": "1",
        "KEYS": '["`id`"]',
    }
    same(variables, {f"MESSAGE_{name}": value for name, value in wanted.items()})
    check(not (context.dir / "ran").exists(), "the shell ran a part of the message")
    same(lag(server), 0)

    (context.dir / "got").unlink()
    producer = Producer(server)
    producer.store("jobs", zlib.compress(b"unpacked " * 1000), sys_flag=COMPRESSED)
    work(server, "cat >got")
    same((context.dir / "got").read_text(), "unpacked " * 1000)


@case("fulmarctl receive --exec: programs run side by side, and failures keep each message group's order", gate=True)
def _(context):
    server = context.server()
    jobs(server, "--type", "fifo", group_options=["--order", "fifo", "--retry-delays", "100ms"])
    sent = [{"messageGroup": group, "body": str(number)} for number in range(10) for group in "abcd"]
    server.ctl("send", "jobs", "--from-json", stdin="".join(json.dumps(one) + "\n" for one in sent))

    # No program goes on before one runs for each message group. Every fifth message fails once.
    wait = 'touch "has-$MESSAGE_GROUP"; until [ "$(ls has-* | wc -l)" = 4 ]; do sleep 0.02; done'
    fail = 'number=$(cat); [ $((number % 5)) != 2 ] || [ "$MESSAGE_ATTEMPT" = 2 ] || exit 7'
    said = work(server, f'{wait}; {fail}; echo "$number" >>"done-$MESSAGE_GROUP"', "--parallel", 4, status=FAILED)

    check("attempt 1: the program ended with exit code 7" in said and "8 of 48 runs failed" in said, said)
    for group in "abcd":
        same(lines_of(context, f"done-{group}"), [str(number) for number in range(10)], f"message group {group}")
    same(lag(server), 0)


@case("fulmarctl receive --exec: a signal lets the program finish, and kill -9 loses nothing", gate=True)
def _(context):
    server = context.server()
    jobs(server)
    job = 'body=$(cat); echo $$ >"began-$body"; until [ -e "go-$body" ]; do sleep 0.02; done; echo $body >>done'
    command = f"sh {context.write('job', job)} && true"  # The program is not the child of fulmarctl.

    def wait_for_program(body):
        until(lambda: lines_of(context, f"began-{body}"), 60, f"the program for {body} runs")
        return lines_of(context, f"began-{body}")[0]

    for stop in (signal.SIGINT, signal.SIGTERM):
        server.ctl("send", "jobs", stop.name)
        with worker(server, command, "--follow") as process:
            wait_for_program(stop.name)
            os.killpg(process.pid, stop)  # as Ctrl-C does
            with contextlib.suppress(subprocess.TimeoutExpired):
                check(process.wait(0.5) is None, "it did not wait for its program")
            (context.dir / f"go-{stop.name}").touch()
            same(process.wait(60), -stop)
        same(lag(server), 0, f"the lag after {stop.name}")

    server.ctl("send", "jobs", "killed")
    with worker(server, command, "--follow"):
        program = wait_for_program("killed")
    until(lambda: has_ended(program), 10, "the program ends with fulmarctl")
    (context.dir / "go-killed").touch()
    with worker(server, command, "--follow"):
        until(lambda: lag(server) == 0, 90, "another worker finishes the message")
    same(lines_of(context, "done"), ["SIGINT", "SIGTERM", "killed"])


@case("fulmarctl receive --exec: a message stays with a program that outlasts the invisible time and the server")
def _(context):
    server = context.server(endpoint=free_address())
    jobs(server)
    server.ctl("send", "jobs", "slow")
    with worker(server, "touch began; until [ -e go ]; do sleep 0.1; done") as process:
        until((context.dir / "began").exists, 30, "the program runs")
        for turn in range(4):
            if turn == 1:
                server.stop(signal.SIGKILL)
                server.start()
            same(server.json("receive", "jobs", "--group", "g", "--wait", "20s"), [], "what another member gets")
        (context.dir / "go").touch()
        same(process.wait(30), 0)
    same(lag(server), 0)


@case("fulmarctl receive --exec: a program is killed when its message has gone to another member")
def _(context):
    server = context.server()
    jobs(server)
    server.ctl("send", "jobs", "slow")
    with worker(server, "echo $$ >began; sleep 600", "--follow") as process:
        until(lambda: lines_of(context, "began"), 30, "the program runs")
        process.send_signal(signal.SIGSTOP)
        until(lambda: server.json("receive", "jobs", "--group", "g", "--ack"), 150, "another member gets the message")
        process.send_signal(signal.SIGCONT)
        until(lambda: has_ended(lines_of(context, "began")[0]), 30, "the program is killed")


@case("fulmarctl receive --exec: a mistyped command does not turn the backlog into dead letters")
def _(context):
    server = context.server()
    jobs(server, group_options=["--max-attempts", 1])
    server.ctl("send", "jobs", "--lines", stdin="a\n" * 100)
    work(server, "touch ran; if", status=USAGE)
    check(not (context.dir / "ran").exists(), "a command with a syntax error ran")
    check("stops this worker" in work(server, "no-such-program", status=FAILED), "it says why")
    same(len(server.receive("jobs", "g", 99, wait="30s")), 99, "the messages that are left")


@case("fulmarctl receive --exec: wrong usage, and a server that is gone, are no success")
def _(context):
    server = context.server()
    jobs(server)
    for options in (["--exec", " "], ["--exec", "true", "--ack"], ["--exec", "true", "--max", 2], ["--parallel", 2]):
        server.ctl("receive", "jobs", "--group", "g", *options, status=USAGE)
    server.ctl("receive", "jobs", "--group", "g", "--exec", "true", "--wait", "0s", status=USAGE)
    server.ctl("send", "jobs", "a")
    with worker(server, "touch began", "--wait", "5s") as process:
        until((context.dir / "began").exists, 30, "the program runs")
        server.stop(signal.SIGKILL)
        same(process.wait(90), NO_ANSWER)


@case("fulmarctl ack and give-back: a handle settles its message, on whichever shard that is", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    jobs(shards)
    for shard, body in (("a", b"x"), ("b", b"y")):  # fulmarctl would choose the shard itself
        Producer(shards.brokers[shard]).store("jobs", body)
    same(shards.places("jobs"), {"a": 1, "b": 1})

    def receive():
        return shards.json("receive", "jobs", "--group", "g", "--max", 2, "--invisible", "1h", "--wait", "20s")

    for one in receive():
        shards.ctl("give-back", "jobs", one["receiptHandle"], "--group", "g")
    again = receive()
    same(sorted((one["body"], one["attempt"]) for one in again), [("x", 2), ("y", 2)])
    for one in again:
        later = shards.json("give-back", "jobs", one["receiptHandle"], "--group", "g", "--after", "2h")
        shards.ctl("ack", "jobs", later["receiptHandle"], "--group", "g")
    same(lag(shards), 0)
    said = shards.ctl("ack", "jobs", "nonsense", "--group", "g", status=USAGE)
    check(said.startswith("fulmarctl: message not acknowledged: ") and "handle" in said.lower(), said)


@case("fulmarctl send --message-id: a dedup window stores a repeated command once, and other ids each", gate=True)
def _(context):
    server = context.server()
    jobs(server, "--dedup-window", "10m")
    for number in (1, 1, 2, 1):
        server.ctl("send", "jobs", "pay", "--message-id", f"order-{number}")
    got = server.json("receive", "jobs", "--group", "g", "--max", 4, "--wait", "1s")
    same(sorted(one["messageId"] for one in got), ["order-1", "order-2"])


@case("fulmarctl send --from-json: it sends again what receive and dlq export wrote", gate=True)
def _(context):
    server = context.server()
    jobs(server, group_options=["--max-attempts", 1])
    server.ctl("topic", "create", "copies", "--dedup-window", "10m")
    (context.dir / "binary").write_bytes(bytes(range(256)))
    server.ctl("send", "jobs", "--file", context.dir / "binary", "--tag", "t", "--key", "k", "--property", "p=订单")
    Producer(server).store("jobs", zlib.compress(b"text " * 2000), sys_flag=COMPRESSED)
    work(server, "false", status=FAILED)
    until(lambda: len(server.lines("dlq", "export", "g")) == 2, 10, "both are dead letters")
    letters = server.ctl("dlq", "export", "g")

    for _ in range(2):
        server.ctl("send", "copies", "--from-json", "--keep-ids", stdin=letters)
    text, binary = sorted(server.receive("copies", "h", 2), key=lambda one: one["body"] is None)
    same(text["body"], "text " * 2000)
    same((binary["bodyBytes"], binary["tag"], binary["keys"], binary["properties"]["p"]), (256, "t", ["k"], "订单"))
    same({text["messageId"], binary["messageId"]}, {json.loads(one)["messageId"] for one in letters.splitlines()})

    server.ctl("send", "copies", "--from-json", stdin=json.dumps(binary))
    (copy,) = server.receive("copies", "h", 1)
    check(copy["bodyBase64"] == binary["bodyBase64"] and copy["messageId"] != binary["messageId"], copy)


@case("fulmarctl send --from-json: it stops at a wrong line, and names it and the field")
def _(context):
    server = context.server()
    wrong = {
        "[]": "one JSON object",
        "[" * 100_000: "one JSON object",
        "{}": "'body'",
        '{"body": 7}': "'body'",
        '{"body": "a", "messagegroup": "m"}': "no field is called 'messagegroup'",
        '{"body": "a", "keys": [1]}': "'keys'",
        '{"body": "a", "properties": {"a": 1}}': "'properties'",
        '{"body": "a", "priority": 4294967297}': "'priority'",
        '{"body": "edited", "bodyBase64": "YQ=="}': "differ",
        '{"bodyBase64": "*"}': "Base64",
        '{"bodyBase64": "YQ==", "compressed": true}': "gzip or zlib",
        "x" * 17_000_000: "more than the 16777216 bytes",
    }
    for line, why in wrong.items():
        done = server.run_ctl("send", "t", "--from-json", stdin=f'\ufeff{{"body": "a"}}\r\n{line}\n{{"body": "c"}}\n')
        check(done.returncode == USAGE and "line 2: " in done.stderr and why in done.stderr, line[:80], done.stderr)
        check("stored 1 message " in done.stdout, done.stdout)
    server.ctl("send", "t", "--from-json", "--tag", "a", status=USAGE)
    server.ctl("send", "t", "a", "--message-id", "", status=USAGE)
    server.ctl("send", "t", "a", "--message-id", "1", "--delay", "1h", status=USAGE)


@case("fulmarctl: a misspelled group, an empty tag and a missing command are no success, and it says what fits")
def _(context):
    server = context.server()
    jobs(server)
    same(server.ctl("dlq", "export", "g"), "", "of a group without dead letters")
    for command in ("list", "export"):
        check("misspelled" in server.ctl("dlq", command, "misspelled", status=NOT_FOUND), "it names the group")
    for command in ("list", "export", "retry", "dismiss"):
        check("must not be empty" in server.ctl("dlq", command, "g", "--tag", "", status=USAGE), "it says why")
    check("  give-back " in server.ctl(status=USAGE), "it lists the commands")
    check("  describe " in server.ctl("group", status=USAGE), "it lists the commands for groups")
