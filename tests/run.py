"""Builds what some parts need, runs them, and adds up. The contract of a part is in README.md beside this file."""
import collections
import concurrent.futures
import contextlib
import dataclasses
import os
import re
import signal
import subprocess
import threading
import time

import promises
import report
from parts import GATE, TUTORIAL
from report import LOGS, ROOT, Record

LAST_LINE = re.compile(r"(\d+) passed, (\d+) failed(?:, (\d+) skipped)?")
STOP_SECONDS = 5  # for a runner to end what it has started
SLOWEST = 10


def prepare(parts):
    """Installs and builds all that the parts need before any of them runs, because tests that judge pauses fail beside compilers. Returns, by the name of a part, the
    record of what keeps it from running."""
    problems = {}

    def do(command, needed_by=(), log="", word="FAIL"):
        status = subprocess.run(command, cwd=ROOT, check=False).returncode
        if status == -signal.SIGINT:
            raise KeyboardInterrupt
        for part in needed_by if status != 0 else ():
            problems.setdefault(part.name, Record(word, "all tests", f"they need `{' '.join(command)}`, which failed", again=" ".join(command), log=log, is_case=False))

    def fetch():
        for want in dict.fromkeys(want for part in parts for want in part.wants):
            do(["tools/install-deps", want])
        for command in (command for part in parts for command in part.prepares):
            do(command)

    for need in dict.fromkeys(need for part in parts for need in part.needs):
        do(["tools/install-deps", need], [part for part in parts if need in part.needs], word="SKIP")
    parts = [part for part in parts if part.name not in problems]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        fetched = pool.submit(fetch)  # much of it waits for downloads
        for part in parts:
            for command in part.before_builds:
                do(command, [part])
        for preset in dict.fromkeys(preset for part in parts for preset in part.builds):
            users = [part for part in parts if preset in part.builds]
            do(["tools/build", preset, *dict.fromkeys(target for part in users for target in part.builds[preset])], users, f"build/logs/build-{preset}.log")
        fetched.result()
    for command in dict.fromkeys(tuple(command) for part in parts if part.name not in problems for command in part.after_builds):
        do(command, [part for part in parts if list(command) in part.after_builds])
    return problems


def stop(process):
    """Ends a runner and everything that it has started."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECONDS)
        os.killpg(process.pid, signal.SIGKILL)


def watch(command, log, limit):
    """Runs a command for at most `limit` seconds. Returns its exit status, its last line, and the records of the tests that it has reported."""
    log.parent.mkdir(parents=True, exist_ok=True)
    results = log.with_suffix(".jsonl")
    results.write_text("")
    environment = {**os.environ, "PATH": f"{ROOT}/build/tools/bin:{os.environ['PATH']}", report.RESULTS_VARIABLE: str(results)}
    last = ""
    with open(log, "w", encoding="utf-8", buffering=1) as output, subprocess.Popen(
            command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", env=environment, start_new_session=True) as process:
        timer = threading.Timer(limit, stop, [process])
        timer.start()
        try:
            for line in process.stdout:
                print(line, end="", flush=True)
                output.write(line)
                last = line.strip() or last
            status = process.wait()
        finally:
            timer.cancel()
            stop(process)
    return status, last, report.read_records(results)


def run(command, log, limit):
    """Runs the runner of a part, and returns the records of its tests. A runner that does not end properly adds a failure."""
    deadline = time.monotonic() + limit
    status, last, records = watch(command, log, limit)
    totals, counts = LAST_LINE.fullmatch(last), collections.Counter(record.word for record in records)
    problem = ""
    if not totals:
        problem = f"no result within {limit} s" if time.monotonic() >= deadline else f"it ended with status {status} and without a result line"
    elif [int(total) for total in totals.groups("0")] != [counts[word] for word in ("PASS", "FAIL", "SKIP")]:
        problem = f"its last line, {last!r}, does not agree with the tests that it reported"
    elif status != 0 and not counts["FAIL"]:
        problem = f"it ended with status {status} although nothing failed"
    if problem:
        records.append(Record("FAIL", "its runner", problem, is_case=False))
    return [dataclasses.replace(one, again=one.again or report.command_line(*command), log=one.log or report.short(log)) for one in records]


def run_part(part, logs, limit):
    command = [ROOT / "tests" / (part.folder or part.name) / "run", "--bin", ROOT / "build" / part.programs / "bin", *part.arguments]
    records = run(command, logs / f"{part.name}.log", limit)
    if part in GATE and (missing := promises.unguarded(part.name, [record.name for record in records])):
        records.append(Record("FAIL", "tests/promises.py", f"no test has run for: {'; '.join(missing)}", is_case=False))
    return records


def stopwatch():
    """Returns a function that says how much time has passed, and how much processor time the children that have ended since took."""
    def now():
        times = os.times()
        return times.elapsed, times.children_user + times.children_system
    start = now()
    return lambda: "{:5.0f} s, {:5.0f} s of CPU".format(*(end - begin for begin, end in zip(start, now())))


def summary(records, table):
    """The end of the output. Its last line is the result."""
    slowest = sorted((record for record in records if record.seconds), key=lambda record: -record.seconds)[:SLOWEST]
    lines = ["", "The slowest tests:", *(f"{record.seconds:7.1f} s  {record.name}" for record in slowest)] if slowest else []
    lines += ["", *table, ""]
    lines += [str(record) for word in ("SKIP", "FAIL") for record in records if record.word == word]
    counts = collections.Counter(record.word for record in records)
    return "\n".join([*lines, f"{counts['PASS']} passed, {counts['FAIL']} failed" + (f", {counts['SKIP']} skipped" if counts["SKIP"] else "")])


def stages(parts):
    """Divides the parts into those that are prepared together. That lets downloads run beside compilers, but delays the first result."""
    return [stage for stage in ([part for part in parts if part == TUTORIAL], [part for part in parts if part != TUTORIAL]) if stage]


@dataclasses.dataclass
class Outcome:
    records: list[Record] = dataclasses.field(default_factory=list)  # each name begins with that of its part
    table: list[str] = dataclasses.field(default_factory=list)  # a row for each part, and for each time that it installed and built
    test_seconds: float = 0
    build_seconds: float = 0

    def count(self, word):
        return sum(record.word == word for record in self.records)


def run_parts(parts, logs=LOGS, limit=None, fail_fast=False):
    """`limit`: the seconds that the tests of all parts may take together. Without it, each part has its own limit."""
    outcome = Outcome()
    for stage in stages(parts):
        print(f"== installing and building for: {', '.join(part.name for part in stage)}; FULMAR_SEED={report.seed()}", flush=True)
        took, started = stopwatch(), time.monotonic()
        problems = prepare(stage)
        outcome.build_seconds += time.monotonic() - started
        outcome.table.append(f"{'install and build':52}{took()}")
        for part in stage:
            print(f"== {part.name} ({parts.index(part) + 1} of {len(parts)}): {part.what}", flush=True)
            took, started = stopwatch(), time.monotonic()
            seconds = max(round(limit - outcome.test_seconds), 0) if limit else part.limit_seconds
            records = [problems[part.name]] if part.name in problems else run_part(part, logs, seconds)
            outcome.test_seconds += time.monotonic() - started
            outcome.table.append(row(part.name, records, took()))
            outcome.records += [dataclasses.replace(record, name=f"{part.name}: {record.name}") for record in records]
            if fail_fast and outcome.count("FAIL"):
                return outcome
    return outcome


def row(name, records, took):
    counts = collections.Counter(record.word for record in records)
    return f"{name:12} {counts['PASS']:6} passed {counts['FAIL']:4} failed {counts['SKIP']:4} skipped {took}"
