"""Plays a scene on servers of its own, and measures its rows."""

import argparse
import contextlib
import json
import os
import pathlib
import signal
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from classic_consumer import MAX_OFFSET, Consumer
from console_client import LISTEN
from harness import Context, Server, Skip, free_address
from message_client import HTTP
from turns.fulmar import children_seconds
from turns.processes import Failure, cpu_seconds_of, memory_mib_of, say

# At the level debug, a server logs each step of 2 ms and more. Most rows would not fill a segment of the default size.
FLAGS = (HTTP, LISTEN, "--logging.level=debug", "--broker.log.segment_bytes=32MiB")
NEIGHBOUR = ("--rate=25", "--queues=1", "--connections=1", "--receives=1", "--body-bytes=200", "--warm-up=0s")
SHORTEST_STEP_MS = 2.0
SOMETHING_IS_WRONG = 7  # With this exit code, fulmarctl has done its work and reports a bad day.

# Does some work and checks it. It may return the number of messages or other things on which it has worked.
type Step = Callable[[Stage], object]
type Figures = dict[str, Any]


@dataclass(frozen=True)
class Row:
    """A measured part of a scene."""

    name: str
    covers: str  # the features of the manual, with commas between them
    work: Sequence[Step]  # The CPU time is divided by the number that the last step returns, or else by the size.
    then: Sequence[Step] = ()  # checks whose cost is not measured
    via: str = ""  # instead of the scene's interface
    bad: bool = True  # It shows a bad day.
    builds: bool = False  # Later rows need its work, so it also runs when it is not chosen.
    base: str = "plain"  # the row of the same interface with which it is compared
    neighbour: str = "normal"  # the type of the neighbour's messages; empty: there is no neighbour
    net: bool = False  # The work is so light that the CPU time of the servers at rest must be subtracted.


@dataclass(frozen=True)
class Scene:
    """Steps that follow each other on the same servers. Those that are no rows only prepare them."""

    size: int
    via: str
    parts: Sequence[Row | Step]
    flags: Sequence[str] = ()
    peers: int = 1
    memory_mib: int = 0  # the limit of the server's cgroup
    older: bool = False  # It runs the programs of --older.

    @property
    def rows(self) -> dict[str, Row]:
        return {self.name_of(part): part for part in self.parts if isinstance(part, Row)}

    def name_of(self, row: Row) -> str:
        return f"{row.name} / {row.via or self.via}"


def expect(what: str, got: float, least: float, most: float | None = None) -> None:
    """Without `most`, the number must be exactly `least`."""
    if not least <= got <= (least if most is None else most):
        raise Failure(f"{what}: {got:,.0f} instead of {least:,.0f}")


def wait_for(condition: Callable[[], object], pause: float = 0.1) -> None:
    """The time limit of the row ends a wait that is in vain."""
    while not condition():
        time.sleep(pause)


@contextlib.contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    def end(*_: object) -> None:
        raise Failure(f"out of time after {seconds:g} s")

    signal.signal(signal.SIGALRM, end)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


@contextlib.contextmanager
def memory_cgroup(name: str, mebibytes: int) -> Iterator[pathlib.Path]:
    """Makes a cgroup of version 1 or 2 without swap, and yields its list of processes."""
    root = pathlib.Path("/sys/fs/cgroup")
    is_first = (root / "memory" / "memory.limit_in_bytes").exists()
    group = root / "memory" / name if is_first else root / name
    limit, swap = ("memory.limit_in_bytes", "memory.swappiness") if is_first else ("memory.max", "memory.swap.max")
    with contextlib.ExitStack() as stack:
        try:
            group.mkdir()
            stack.callback(group.rmdir)
            with (group / limit).open("r+") as file:  # Outside a cgroup file system, this file is missing.
                file.write(str(mebibytes << 20))
            if (group / swap).exists():
                (group / swap).write_text("0")
        except OSError as error:
            raise Skip(f"this machine allows no cgroup: {error}") from error
        yield group / "cgroup.procs"


@contextlib.contextmanager
def bare_syncs(folder: pathlib.Path) -> Iterator[list[float]]:
    """Syncs a block as often as the neighbour sends, and yields the times in milliseconds, with the waits for a core.
    No server could have been faster at that moment."""
    times, over, pause = [0.0], threading.Event(), 1 / 25

    def repeat(file: int) -> None:
        while (begin := time.monotonic()) and not over.wait(pause):
            os.pwrite(file, bytes(4096), 0)
            os.fdatasync(file)
            times.append((time.monotonic() - begin - pause) * 1000)

    with (folder / "bare-syncs").open("wb") as file:
        thread = threading.Thread(target=repeat, args=[file.fileno()])
        thread.start()
        try:
            yield times
        finally:
            over.set()
            thread.join()


@dataclass
class Stage:
    """The servers of a scene. Clients call `server`, and the CPU time of all counts."""

    options: argparse.Namespace
    context: Any
    size: int
    via: str
    server: Any = None
    figures: Figures = field(default_factory=dict)  # of the present row; steps may add their own
    ended_seconds: float = 0  # the CPU time of server processes that have ended
    last_seconds: float = 0  # how long the previous row took

    def start(self, scene: Scene) -> None:
        addresses = [free_address() for _ in range(scene.peers)]
        members = ",".join(f"{number}@{address}" for number, address in enumerate(addresses, 1))
        flags = [*FLAGS, *scene.flags, *([f"--peers={members}"] if scene.peers > 1 else [])]
        for address in addresses:
            self.server = Server(self.context, *flags, endpoint=address)
            if scene.memory_mib:
                group = self.context.stack.enter_context(memory_cgroup(self.context.dir.name, scene.memory_mib))
                joins = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group), *self.server.command()]
                self.server.command = joins.copy
            self.server.launch()
        wait_for(lambda: all(server._serving() for server in self.context.servers), 0.02)

    @property
    def running(self) -> list[Any]:
        """Fails if a server has ended by itself."""
        servers = [server for server in self.context.servers if server.process is not None]
        for server in servers:
            if not server.is_alive():
                raise Failure(f"a server has ended with status {server.process.returncode}")
        return servers

    def end(self, server: Any, how: signal.Signals) -> None:
        self.ended_seconds += cpu_seconds_of(server.pid)
        server.stop(how)
        server.process = None

    @contextlib.contextmanager
    def background(self, *command: object) -> Iterator[Callable[[], str]]:
        """Starts a program. Yields a function that closes its input, waits for its end and returns what it printed."""
        words, pipe = [str(word) for word in command], subprocess.PIPE
        with subprocess.Popen(words, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as child:

            def finish() -> str:
                printed, said = child.communicate()
                if child.returncode not in (0, SOMETHING_IS_WRONG):
                    raise Failure(f"{pathlib.Path(words[0]).name} failed: {said[-300:] or printed[-300:]}")
                return printed

            try:
                yield finish
            finally:
                child.kill()

    def run(self, *command: object) -> str:
        with self.background(*command) as finish:
            return finish()

    def load(self, *arguments: object) -> list[object]:
        """Returns a command of fulmar-bench for the server."""
        return [self.options.load, "--output=json", *arguments, f"--endpoint={self.server.endpoint}"]

    def bench(self, *arguments: object) -> Any:
        return json.loads(self.run(*self.load(*arguments)))

    def ctl(self, *arguments: object) -> str:
        common = [f"--endpoint={self.server.endpoint}", "--timeout=10m", "--output=json"]
        return self.run(self.context.bin / "fulmarctl", *common, *arguments)

    def fulmar(self, *arguments: object) -> None:
        """Runs a command of `fulmar`, whose CPU time counts as a server's."""
        before = children_seconds()
        self.run(self.context.bin / "fulmar", *arguments)
        self.ended_seconds += children_seconds() - before

    def offsets(self, topic: str, queues: int = 4, request: int = MAX_OFFSET) -> int:
        """Adds up the ends of the queues. That costs the server far less than a description or the metrics."""
        asker = Consumer(self.server, "")
        with asker.socket:
            answers = (asker.ask(request, topic=topic, queueId=queue) for queue in range(queues))
            return sum(int(asker.fields["offset"]) for code, _ in answers if code == 0)

    def cpu_seconds(self) -> float:
        return self.ended_seconds + sum(cpu_seconds_of(server.pid) for server in self.running)

    def cpu_share(self, seconds: float) -> float:
        """Returns the part of a core that the servers use during the next seconds."""
        before = self.cpu_seconds()
        time.sleep(seconds)
        return (self.cpu_seconds() - before) / seconds

    def come_to_rest(self, seconds: int, usual_share: float = 0) -> float:
        """Waits for work that follows an answer, such as the saving of progress. Very large servers never rest:
        then it returns the share of a core that they go on using, and otherwise 0."""
        shares = []
        for _ in range(8 * seconds):
            shares.append(self.cpu_share(1 / 8))
            if shares[-1] < usual_share + 0.2:
                return 0
        return statistics.median(shares)

    @contextlib.contextmanager
    def neighbour(self, kind: str) -> Iterator[None]:
        """Sends and receives a few messages in a topic of its own, and notes the longest time that one took."""
        name = f"neighbour-{kind}"
        self.ctl("topic", "create", name, f"--type={kind}", "--queues=1")
        before = self.offsets(name, 1)
        flags = [f"--type={kind}", f"--topic={name}", f"--group={name}", "--check", "--until-eof", "--duration=1m"]
        command = self.load("end-to-end", *NEIGHBOUR, *flags)
        with bare_syncs(self.context.dir) as syncs, self.background(*command) as finish:
            wait_for(lambda: self.offsets(name, 1) > before, 0.02)
            yield
            report = json.loads(finish())
        longest = max(report["latency"]["max"], report["send_latency"]["max"])
        self.figures["neighbour_ms"] = max(longest - self.figures.get("election_ms", 0), 0)
        self.figures["bare_sync_ms"] = max(syncs)
        self.figures["neighbour_refused"] = sum(report.get("refused", {}).values())

    @contextlib.contextmanager
    def meter(self, row: Row) -> Iterator[None]:
        """Notes CPU time, memory and the longest step. The memory is that of the largest server."""
        usual_share = self.come_to_rest(3)
        rest_share = self.cpu_share(min(2, self.size / 500)) if row.net else 0
        logs = {server.log: server.log.stat().st_size for server in self.running}
        for server in self.running:
            pathlib.Path(f"/proc/{server.pid}/clear_refs").write_text("5")  # The peak begins anew.
        begin, before = time.monotonic(), self.cpu_seconds()
        yield
        self.last_seconds = time.monotonic() - begin
        self.come_to_rest(30, usual_share)
        spent = self.cpu_seconds() - before
        spent = max(spent - rest_share * (time.monotonic() - begin), spent / 10)
        lines = [line for log, start in logs.items() for line in log.read_bytes()[start:].split(b"\n")[:-1]]
        steps = [json.loads(line) for line in lines if b'"long_step"' in line]
        longest = max(((step["cpu_us"] / 1000, step["work"]) for step in steps), default=(SHORTEST_STEP_MS, ""))
        self.figures |= {
            "cpu_us": spent / self.figures["items"] * 1e6,
            "seconds": self.last_seconds,
            "memory_mib": max(memory_mib_of(server.pid, "VmHWM") for server in self.running),
            "step_ms": longest[0],
            "step_of": longest[1],
        }

    def measure(self, row: Row) -> None:
        with self.neighbour(row.neighbour) if row.neighbour else contextlib.nullcontext(), self.meter(row):
            last = [step(self) for step in row.work][-1]
            self.figures["items"] = last if type(last) is int else self.size
        for step in row.then:
            step(self)


def reason_of(error: Exception) -> Figures:
    text = " ".join(str(error).split())[:400]
    if isinstance(error, Skip):
        return {"skipped": text}
    return {"failure": text if isinstance(error, (Failure, AssertionError)) else f"{type(error).__name__}: {text}"}


def play(scene: Scene, chosen: Collection[str], scale: float, options: argparse.Namespace) -> dict[str, Figures]:
    """Returns the figures of the chosen rows by their names. A row without figures has a `failure`, or is `skipped`."""
    waiting = [name for name in scene.rows if name in chosen]
    size, results = max(10, round(scene.size * scale)), dict[str, Figures]()
    context = Context(f"features {waiting[0]}", options.older if scene.older else options.bin)
    stage = Stage(options, context, size, scene.via)
    try:
        if context.bin is None:
            raise Skip("it needs --older")
        with time_limit(options.seconds):
            stage.start(scene)
        for part in scene.parts:
            if len(results) == len(waiting):
                break
            row = part if isinstance(part, Row) else Row("", "", [part], builds=True)
            name, stage.via, stage.figures = scene.name_of(row), row.via or scene.via, {}
            if name in waiting:
                try:
                    with time_limit(options.seconds):
                        stage.measure(row)
                    results[name] = stage.figures
                except Exception as error:
                    results[name] = stage.figures | reason_of(error)
                    if row.builds:
                        raise
                finally:
                    say(f"{name}, {size:,}: {summary_of(results.get(name, {}))}")
            elif row.builds:
                begin = time.monotonic()
                with time_limit(options.seconds):
                    for step in row.work:
                        step(stage)
                stage.last_seconds = time.monotonic() - begin
    except Exception as error:  # noqa: BLE001 - No scene may end the run.
        for name in waiting[len(results) :]:
            results[name] = {key: f"not run: {text}" for key, text in reason_of(error).items()}
            say(f"{name}, {size:,}: {summary_of(results[name])}")
    finally:
        context.close(keep=any("failure" in figures for figures in results.values()))
    return {name: {"size": size} | figures for name, figures in results.items()}


def summary_of(figures: Figures) -> str:
    if "cpu_us" not in figures or "failure" in figures:
        return str(figures.get("failure") or figures.get("skipped", "interrupted"))
    return "{cpu_us:.2f} µs each, {memory_mib:.0f} MiB, a step of {step_ms:.0f} ms, {seconds:.1f} s".format(**figures)
