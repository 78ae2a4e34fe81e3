"""Servers on free ports, fulmarctl, and the cases that the other files register."""
import contextlib
import dataclasses
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
import urllib.error
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "tests" / "interop" / "harness")]
import report  # noqa: E402
from ctest import SANITIZER_OPTIONS  # noqa: E402
from launcher import NO_SECOND_PORT, Process, free_address, run_ctl  # noqa: E402,F401
from report import Skip, command_line, seed  # noqa: E402

START_SECONDS = 60
SANITIZED = "ASAN_OPTIONS" in os.environ
LOGS = ROOT / "build" / "logs" / ("sanitizers" if SANITIZED else "integration")
SLOWNESS = 3 if SANITIZED else 1  # the same cases hold the release build to their times
SMALL_SEGMENTS = ["--broker.log.segment_bytes=8MiB", "--offset.log.segment_bytes=4MiB"]
NOT_FINAL = "--offset.first_format_version=4"  # for new clusters that the last release is to join or open


@dataclasses.dataclass
class Case:
    name: str
    function: object
    gate: bool
    older: bool


CASES = []


def case(name, gate=False, sanitized=True, older=False):
    """Registers a function as a test; `name` is the sentence that holds. `gate`: it is one of the quick tests that every change must pass.
    `sanitized`: it also exists for programs with a sanitizer. `older`: it runs the programs of the last release."""
    def register(function):
        if sanitized or not SANITIZED:
            CASES.append(Case(name, function, gate, older))
        return function
    return register


def port_of(address):
    return int(address.rpartition(":")[2])


def check(holds, *what):
    if not holds:
        raise AssertionError(" ".join(str(part) for part in what))


def same(actual, wanted, what=""):
    check(actual == wanted, f"{what}: got {actual!r}, wanted {wanted!r}")


def until(condition, seconds, what):
    """Waits for a condition that nothing announces; returns what it returned."""
    seconds *= SLOWNESS
    deadline = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        check(time.monotonic() < deadline, f"not within {seconds} s: {what}")
        time.sleep(0.02)


class Server(Process):
    """A `fulmar` role on free ports; stop() and kill() leave the data, start() goes on with it."""

    def __init__(self, context, *flags, role="standalone", data=None, environment=None, endpoint="127.0.0.1:0"):
        self.context, self.flags, self.role, self.environment, self.listen = context, list(flags), role, environment or {}, endpoint
        self.number = context.next_number()
        self.data = data or context.dir / f"data-{self.number}"
        super().__init__(role, context.dir / f"server-{self.number}.log")
        self.endpoint = self.metrics = None
        context.servers.append(self)

    def command(self):
        return [str(self.context.bin / "fulmar"), self.role, "--listen", self.listen, "--metrics", "127.0.0.1:0", "--data", str(self.data), *self.flags]

    def launch(self):
        """Starts the process without waiting for anything."""
        self.spawn(self.command(), {**NO_SECOND_PORT, **self.environment}, cwd=self.context.dir)
        return self

    def start(self):
        self.launch()
        until(self._serving, START_SECONDS, f"{self.role} serves; {self.log}")
        return self

    def _serving(self):
        check(self.process.poll() is None, f"{self.role} ended with status {self.process.poll()} at its start:\n{self.text()[-2000:]}")
        events = list(self.events())  # read once: one that says that it serves has said before where
        for event in events:
            if event["event"] == "listening":
                self.endpoint = event["address"]
                self.metrics = f"127.0.0.1:{event['metrics_port']}"
        return any(event["event"] == "serving" for event in events)

    def events(self):
        for line in self.text().splitlines():
            try:
                yield json.loads(line)
            except ValueError:
                continue

    def wait_end(self, seconds=30):
        return super().wait_end(seconds * SLOWNESS)

    def stop(self, sign=signal.SIGTERM):
        self.process.send_signal(sign)
        return self.wait_end()

    def ctl(self, *arguments, status=0, stdin="", json_output=False):
        """fulmarctl; its standard output, or with json_output what it says, one value per line."""
        done = self.run_ctl(*(["--output", "json"] if json_output else []), *arguments, stdin=stdin)
        check(done.returncode == status, f"fulmarctl {' '.join(map(str, arguments))[:200]}: exit {done.returncode}, wanted {status}: {done.stderr.strip()[:500]}")
        if not json_output:
            return done.stdout if status == 0 else done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()] if arguments[0] == "receive" else json.loads(done.stdout)

    def json(self, *arguments, **options):
        return self.ctl(*arguments, json_output=True, **options)

    def cluster(self, *options):
        """What `fulmarctl cluster status` says of this server's cluster, also when its exit code says that something is wrong."""
        done = self.run_ctl("--output", "json", *options, "cluster", "status")
        check(done.returncode in (0, 7, 8), f"cluster status: exit {done.returncode}: {done.stderr.strip()[:500]}")
        return json.loads(done.stdout)

    def await_recovery(self):
        """Until every shard has reported to an offset service that has lost data."""
        until(lambda: all(one["code"] != "offset_recovering" for one in self.cluster()["troubles"]), START_SECONDS, "all shards have reported")

    def receive(self, topic, group, count, wait="5s"):
        """So many messages in the order of their coming, each acknowledged. `wait`: for each answer."""
        got = []
        while len(got) < count:
            more = self.json("receive", topic, "--group", group, "--max", 32, "--ack", "--wait", wait)
            check(more, f"only {len(got)} of {count} came")
            got += more
        return got

    def lines(self, *arguments):
        """What a command says that prints one JSON value per line."""
        return [json.loads(line) for line in self.ctl("--output", "json", *arguments).splitlines()]

    def run_ctl(self, *arguments, stdin=""):
        return run_ctl(self.context.bin, self.endpoint, *arguments, stdin=stdin, seconds=60 * SLOWNESS)

    def http(self, path):
        """Status and text of a page of the metrics port."""
        try:
            with urllib.request.urlopen(f"http://{self.metrics}{path}", timeout=10) as page:
                return page.status, page.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def metric(self, start):
        """Sum of all series whose line begins so."""
        return sum(float(line.rsplit(" ", 1)[1]) for line in self.http("/metrics")[1].splitlines() if line.startswith(start))


def kept_logs(name):
    """Where the logs of a case stay if it fails."""
    return LOGS / "".join(c if c.isalnum() else "-" for c in name)[:80]


class Context:
    """What one case works with; its folder goes with it unless it fails."""

    def __init__(self, name, binaries, in_gate=False):
        self.name, self.bin, self.in_gate = name, binaries, in_gate
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="fulmar-integration-"))
        self.kept = kept_logs(name)
        self.random = random.Random(f"{seed()}/{name}")
        self.servers = []
        self.stack = contextlib.ExitStack()  # what must last as long as the servers
        self._number = 0

    def next_number(self):
        self._number += 1
        return self._number

    def server(self, *flags, **options):
        return Server(self, *SMALL_SEGMENTS, *flags, **options).start()

    def run_fulmar(self, *arguments, **options):
        return self.run_program("fulmar", *arguments, **options)

    def run_program(self, name, *arguments, environment=None, seconds=30):
        environment = {**(NO_SECOND_PORT if "standalone" in arguments else {}), **(environment or {})}
        return subprocess.run([str(self.bin / name), *map(str, arguments)], capture_output=True, text=True, timeout=seconds, check=False,
                              env={**os.environ, "XDG_DATA_HOME": str(self.dir), **environment}, cwd=self.dir, stdin=subprocess.DEVNULL)

    def fulmar(self, *arguments, status=0, **options):
        """Runs `fulmar` to its end; standard output, or standard error when a failure is wanted."""
        done = self.run_fulmar(*arguments, **options)
        check(done.returncode == status, f"fulmar {' '.join(map(str, arguments))}: exit {done.returncode}, wanted {status}: {(done.stderr + done.stdout).strip()[:1000]}")
        return done.stdout if status == 0 else done.stderr

    def write(self, name, text):
        path = self.dir / name
        path.write_text(text)
        return path

    def install(self, source, name):
        """Puts a program into the case's folder. A child process writes it: if this one did, the children that other threads start meanwhile would
        inherit the open file, and Linux runs no file that is open for writing."""
        subprocess.run(["install", "-m", "755", source, self.dir / name], check=True)
        return self.dir / name

    def check_outside_gate(self, needed):
        """Fails a case of the gate also on a machine that happens to have what the gate does not install."""
        check(not self.in_gate, f"a case of the gate cannot use {needed}, because the gate does not install that")

    def write_script(self, name, text):
        return self.install(self.write(f"{name}.sh", text), name)

    def close(self, keep):
        for server in self.servers:
            server.close()
        self.stack.close()
        if keep:
            shutil.rmtree(self.kept, ignore_errors=True)
            self.kept.mkdir(parents=True)
            for log in self.dir.glob("*.log"):
                shutil.copy(log, self.kept)
        shutil.rmtree(self.dir, ignore_errors=True)


def again(part, binaries, only, **environment):
    """The command that repeats some of these tests."""
    return command_line(f"tests/{part}/run", "--bin", binaries, "--only", only, **(SANITIZER_OPTIONS if SANITIZED else {}), **environment)


def run_case(one, binaries):
    context, failed = Context(one.name, binaries, one.gate), False
    try:
        one.function(context)
        for server in context.servers:  # a server that a case started and did not end is still well
            if server.process and server.process.poll() not in (None, 0, -signal.SIGKILL, -signal.SIGTERM):
                check(getattr(server, "may_fail", False), f"a server ended with status {server.process.poll()}: {server.text()[-1000:]}")
    except Exception as error:
        failed = not isinstance(error, (Skip, report.LimitMet))
        context.write("failure.log", traceback.format_exc())
        raise
    finally:
        context.close(failed)


def for_pytest(one, part, binaries):
    pattern = "^" + re.sub(r"[^\w ,:;/-]", ".", one.name) + "$"
    return report.Case(one.name, lambda: run_case(one, binaries), again(part, binaries, pattern), kept_logs(one.name), one.gate, older=one.older)
