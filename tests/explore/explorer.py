"""Finds the seeded tests of a build, runs them with fresh seeds, and sorts what fails by its cause."""

import concurrent.futures
import contextlib
import dataclasses
import json
import math
import pathlib
import random
import re
import signal
import subprocess
import threading
import time

import ctest
import report

HANG_SECONDS = 1500  # a long year waits for three minutes at each new leader that follows a restore
MOST_LISTED = 100  # of more tests, only those that fail are named
USES_SEED = re.compile(r"FULMAR_SEED=\d+$", re.MULTILINE)  # sim::TestSeed() prints this when it is first called
SKIPS = re.compile(r"^(?:\[  SKIPPED \]|SKIP )", re.MULTILINE)
# A test that tries many seeds names the one that failed, sometimes with settings that make it try only this one.
HINT = re.compile(r"(?:FULMAR_[A-Z_]+=\w+ )*FULMAR_SEED=\d+(?: FULMAR_[A-Z_]+=\w+)*")
FAILURE = re.compile(r"^(\S+:\d+): Failure\n(.*?)(?=^\S+:\d+: Failure|^\[  FAILED|\Z)", re.MULTILINE | re.DOTALL)
# What Google Test says around a test's own words.
FRAME = re.compile(r"\s*(Value of:|Actual:|Expected|Google Test trace|Failed$|$)")
# A place in a source file, or else what differs from run to run: an id or a number.
PLACE_OR_NUMBER = re.compile(r"(\.(?:cc|h|py|rs):\d+)|\b(?:0x)?(?=[a-f]*\d)[0-9a-f]{6,}\b(?!\.\d)|\d+(?:\.\d+)?")
HANGS = "it does not end"
BUILD = "tools/build release fulmar fulmarctl client_agent fulmar_unit_tests"


@dataclasses.dataclass
class Run:
    settings: dict  # of the environment
    output: str
    seconds: float
    failed: bool


@dataclasses.dataclass
class Case:
    name: str
    command: list
    seeded: bool = False  # known to use the seed; other cases are left after their first run
    skipped: bool = False  # it cannot run here, and is not tried again
    started: int = 0
    runs: int = 0
    seconds: float = 0
    failures: dict = dataclasses.field(default_factory=dict)  # cause -> how often, and the quickest such run

    def run(self, settings):
        """Raises KeyboardInterrupt if Ctrl-C has ended the test, which may happen before this process hears of it."""
        environment = {**ctest.SANITIZER_OPTIONS, **report.nested_environment(), **settings}
        began = time.monotonic()
        try:
            done = subprocess.run(
                self.command,
                check=False,
                env=environment,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=HANG_SECONDS,
            )
            if done.returncode == -signal.SIGINT:
                raise KeyboardInterrupt
            output, failed = done.stdout, done.returncode != 0
            if done.returncode < 0:
                output += f"\nended by {signal.Signals(-done.returncode).name}".encode()
        except subprocess.TimeoutExpired as hang:
            output, failed = (hang.stdout or b"") + f"\n{HANGS}".encode(), True
        return Run(settings, output.decode(errors="replace"), time.monotonic() - began, failed)

    def note(self, run):
        self.runs += 1
        self.seconds += run.seconds
        self.seeded = self.seeded or bool(USES_SEED.search(run.output))
        self.skipped = self.skipped or bool(SKIPS.search(run.output))
        if run.failed:
            cause = cause_of(run.output)
            count, quickest = self.failures.get(cause, (0, run))
            self.failures[cause] = (count + 1, min(quickest, run, key=lambda one: one.seconds))

    def turn(self):
        """The case with the lowest goes next. One that takes 100 times as long as another gets a tenth of its runs."""
        return self.started * math.sqrt(self.seconds / self.runs) if self.runs else 0


def cases_of(build):
    """Each case of the Google Test programs that can read a seed, and the other tests that have the label `seeded`.
    Also returns the names of the tests that are not built."""
    if not (build / "CTestTestfile.cmake").exists():
        raise SystemExit(f"{build} is no build folder; `{BUILD}` makes build/release")
    listed = subprocess.run(["ctest", "--test-dir", build, "--show-only=json-v1"], capture_output=True, check=True)
    cases, missing = [], []
    for test in json.loads(listed.stdout)["tests"]:
        labels = next((one["value"] for one in test["properties"] if one["name"] == "LABELS"), [])
        program = build / "bin" / "test" / test["name"]
        if "command" not in test:
            missing += [test["name"]] if {"seeded", "unit"} & set(labels) else []
        elif "seeded" in labels:
            cases.append(Case(test["name"], test["command"], seeded=True))
        elif "unit" in labels and program.exists() and b"FULMAR_SEED" in program.read_bytes():
            cases += [
                Case(f"{program.name}: {name}", [program, f"--gtest_filter={name}"]) for name in names_in(program)
            ]
    return cases, missing


def names_in(program):
    suite = ""
    for line in subprocess.check_output([program, "--gtest_list_tests"], text=True, errors="replace").splitlines():
        word = line.split("#")[0].strip()
        if not line.startswith(" "):
            suite = word
        elif "DISABLED_" not in suite + word:
            yield suite + word


def explore(cases, seconds, runs, jobs):
    """Every case runs once, however short the time is. The seeded ones go on until the time is over."""
    deadline, lock, stopped = time.monotonic() + seconds, threading.Lock(), threading.Event()

    def is_due(case):
        more = case.seeded and case.runs and time.monotonic() < deadline and (runs is None or case.started < runs)
        return case.started == 0 or (more and not case.skipped)

    def work():
        while not stopped.is_set():
            with lock:
                case = min(filter(is_due, cases), key=Case.turn, default=None)
                if case is None and all(one.started == 0 or one.runs for one in cases):
                    return
                if case is not None:
                    case.started += 1
            if case is None:  # a first run is under way, and may turn out to be seeded
                stopped.wait(0.1)
                continue
            try:
                run = case.run({"FULMAR_SEED": str(random.SystemRandom().randrange(1, 1 << 31))})
            except KeyboardInterrupt:
                stopped.set()
            with lock:
                if stopped.is_set():
                    return
                known = len(case.failures)
                case.note(run)
                if len(case.failures) > known:
                    print(
                        f"found in {case.name}, seed {run.settings['FULMAR_SEED']}: {cause_of(run.output)}", flush=True
                    )

    # After Ctrl-C, what was found so far is still told.
    with contextlib.suppress(KeyboardInterrupt), concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        try:
            for worker in [pool.submit(work) for _ in range(jobs)]:
                worker.result()
        finally:
            stopped.set()


def cause_of(output):
    """The place of the first failure and its first words, without the numbers that differ from run to run."""
    failure = FAILURE.search(output)
    if not failure:  # a crash, or no Google Test
        lines = output.strip().splitlines() or ["no output"]
        telling = [line for line in lines if re.search(r"SUMMARY:|[Cc]heck.failed|panicked|^FAIL ", line)]
        return without_numbers(telling[0] if telling else lines[-1])
    text = HINT.sub("", failure[2])
    values = re.findall(r'^\s*(?:Which is|Actual): (?:{ )?"(.+?)(?:\\n|"$|"[, ])', text, re.MULTILINE)
    words = values or [line for line in text.splitlines() if not FRAME.match(line)] or [""]
    return f"{pathlib.PurePath(failure[1]).name}: {without_numbers(words[0].strip(' :'))}"


def without_numbers(text):
    masked = PLACE_OR_NUMBER.sub(lambda found: found[1] or "N", text)[:200]
    return "".join(letter if letter.isprintable() else "?" for letter in masked)


def shortest(case, cause, run):
    """The quickest run that fails for the same cause, and whether it did so twice."""
    failure = FAILURE.search(run.output)
    hints = HINT.findall(failure[2]) if failure else HINT.findall(run.output)[-1:]
    for settings in [*(dict(word.split("=") for word in hint.split()) for hint in hints[:1]), run.settings]:
        again = case.run(settings)
        if again.failed and cause_of(again.output) == cause:
            return again, True
    return run, False


def tell(cases, result, logs):
    """Reports each seeded case that never failed, and each cause of failures."""
    logs.mkdir(parents=True, exist_ok=True)
    seeded = [case for case in cases if case.seeded and case.runs and not case.skipped]
    for case in seeded:
        if not case.failures:
            result.line("PASS", case.name, f"{case.runs} runs", quiet=len(cases) > MOST_LISTED)
    if skipped := [case.name for case in cases if case.seeded and case.skipped]:
        result.line("SKIP", some_of(skipped), "the test says that it cannot run here")
    if unreached := [case.name for case in cases if not case.runs]:
        result.line("SKIP", some_of(unreached), "interrupted before the first run had ended")
    if cases and all(case.runs and not case.seeded and not case.failures for case in cases):
        result.line("FAIL", "the choice of tests", "none of them uses the seed")
    tell_failures(cases, result, logs)
    runs = [case.runs for case in seeded]
    print(f"{sum(runs)} runs of {len(runs)} seeded tests, at least {min(runs, default=0)} of each", flush=True)
    if unseeded := sum(1 for case in cases if case.runs and not case.seeded):
        print(f"tests that ran only once, because they do not use the seed: {unseeded}", flush=True)


def tell_failures(cases, result, logs):
    inherited = {name: value for name, value in report.nested_environment().items() if name.startswith("FULMAR_")}
    interrupted = False
    for case in cases:
        for number, (cause, (count, run)) in enumerate(case.failures.items(), 1):
            remark = " (not repeated)"
            if not interrupted and cause != HANGS:
                try:
                    run, repeats = shortest(case, cause, run)
                    remark = "" if repeats else " (its seed did not repeat it)"
                except KeyboardInterrupt:
                    interrupted = True
            log = logs / (re.sub(r"[^\w.]+", "-", case.name) + f"-{number}.log")
            log.write_text(run.output)
            again = report.command_line(*case.command, **{**inherited, **run.settings})
            result.line("FAIL", case.name, f"{count} of {case.runs} runs: {cause}{remark}", again=again, log=log)


def some_of(names):
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
