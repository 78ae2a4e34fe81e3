"""What the runners of all parts share: the seed, the level, and how they report tests (README.md has the contract)."""

import argparse
import dataclasses
import datetime
import json
import os
import pathlib
import re
import shlex
import shutil
import threading
import zlib
from collections.abc import Callable

ROOT = pathlib.Path(__file__).resolve().parents[1]
LOGS = ROOT / "build" / "logs"
RESULTS_VARIABLE = "FULMAR_TEST_RESULTS"  # names the file that gets one line of JSON for each test
NO_TEST = "the choice of tests"  # the name of the failure of a runner that has found nothing to run
KEPT_RUNS = 5
USUAL_SEED = 20261225  # so that one commit has one result, for everybody and for the CI; tests/explore tries others


class Skip(Exception):
    """The test cannot run on this machine; the text says why."""


class LimitMet(Exception):
    """The test has failed as expected; the text is the heading of a known limit (known_limits.py)."""


def seed():
    """FULMAR_SEED. The first process that finds none sets it, for itself and everything that it starts."""
    text = os.environ.get("FULMAR_SEED") or str(USUAL_SEED)
    if not (text.isascii() and text.isdigit() and int(text) < 1 << 64):
        raise SystemExit(f"FULMAR_SEED is {text!r}; expected a whole number from 0 to 2^64 - 1")
    os.environ["FULMAR_SEED"] = text
    return int(text)


def add_levels(parser, gate="the same tests", long="the same tests"):
    """Gives a runner --gate and --long, with these texts as their help."""
    levels = parser.add_mutually_exclusive_group()
    levels.add_argument("--gate", action="store_true", help=gate)
    levels.add_argument("--long", action="store_true", help=long)


def add_share(add_option):
    """Gives a runner --share, whose value is for is_in_share()."""

    def share(text):
        match = re.fullmatch(r"([1-9]\d*)/([1-9]\d*)", text)
        if not match or int(match[1]) > int(match[2]):
            raise argparse.ArgumentTypeError(f"expected a share such as 2/3, not {text!r}")
        return int(match[1]), int(match[2])

    add_option("--share", type=share, default=(1, 1), metavar="I/N", help="only the I-th of N shares of the tests")


def is_in_share(name, share):
    """It depends on the name alone, so a new test moves no other to a share that has just run."""
    number, count = share
    return zlib.crc32(name.encode()) % count == number - 1


def logs_of_run(part, options):
    """Makes and announces a folder for the logs of this run, and removes those of old runs."""
    logs = LOGS / part / f"run-{datetime.datetime.now().astimezone():%Y%m%d-%H%M%S}"
    if not options.list:
        for old in sorted(logs.parent.glob("run-*"))[:-KEPT_RUNS]:
            shutil.rmtree(old, ignore_errors=True)  # a run that starts beside this one removes them too
        logs.mkdir(parents=True, exist_ok=True)
        print(f"seed {options.seed}; servers from {options.bin}; logs in {logs}", flush=True)
    return logs


def short(word):
    """Paths inside the repository, as seen from its root."""
    inside = isinstance(word, pathlib.Path) and word.is_relative_to(ROOT)
    return str(word.relative_to(ROOT) if inside else word)


def command_line(*words, **environment):
    """What somebody types in the repository's root to run this with the present seed."""
    variables = [f"{name}={shlex.quote(str(value))}" for name, value in {"FULMAR_SEED": seed(), **environment}.items()]
    return " ".join([*variables, shlex.join(map(short, words))])


@dataclasses.dataclass
class Record:
    word: str  # PASS, FAIL or SKIP
    name: str
    text: str = ""
    seconds: float = 0
    again: str = ""  # the command that repeats this test alone
    log: str = ""
    quiet: bool = False  # a pass is counted but not printed
    is_case: bool = True  # otherwise a build or a whole runner has failed
    expected_failure: bool = False  # it counts as a pass, and the text says why it has to fail

    def __str__(self):
        took = f" ({self.seconds:.1f} s)" if self.seconds else ""
        lines = [
            f"{'XFAIL' if self.expected_failure else self.word} {self.name}{took}{': ' if self.text else ''}{self.text}"
        ]
        if self.word == "FAIL":
            lines += [f"     {label} {text}" for label, text in (("again:", self.again), ("log:  ", self.log)) if text]
        return "\n".join(lines)


@dataclasses.dataclass
class Case:
    """A test for pytest. `run` fails by raising. It returns nothing, a note, or the records of a program's tests."""

    name: str
    run: Callable[[], str | list[Record] | None]
    again: str
    log: pathlib.Path | str = ""
    gate: bool = True
    step: str = ""  # if set, --only chooses the case by this word instead of by its name
    quiet: bool = False
    older: bool = False  # it runs the programs of an older release, which take long to build


def read_records(path):
    return [Record(**json.loads(line)) for line in path.read_text().splitlines()]


def new_records(file):
    """Yields the records that a runner has appended to the open binary file since the last call."""
    while (line := file.readline()).endswith(b"\n"):
        yield Record(**json.loads(line))
    file.seek(-len(line), os.SEEK_CUR)


def nested_environment(**variables):
    """For a runner that a test starts. Its results are not those of the test's own runner."""
    return {name: value for name, value in os.environ.items() if name != RESULTS_VARIABLE} | variables


class Report:
    """Prints and counts the tests of one runner. Any thread may call it."""

    def __init__(self, prefix=""):
        seed()  # before the runner starts anything
        self.counts = {"PASS": 0, "FAIL": 0, "SKIP": 0}
        self._prefix, self._lock = prefix, threading.Lock()

    def line(self, word, name, text="", *, seconds=0, again="", log="", quiet=False):
        self.add(Record(word, name, text, seconds, again, short(log), quiet))

    def add(self, record):
        record = dataclasses.replace(record, name=self._prefix + record.name)
        with self._lock:
            self.counts[record.word] += 1
            if not (record.quiet and record.word == "PASS"):
                print(record, flush=True)
            if path := os.environ.get(RESULTS_VARIABLE):
                with open(path, "a", encoding="utf-8") as results:
                    results.write(json.dumps(dataclasses.asdict(record)) + "\n")

    def finish(self):
        """Prints the last line and returns the exit status."""
        if not any(self.counts.values()):
            self.add(Record("FAIL", NO_TEST, "it matches none", is_case=False))
        print("{PASS} passed, {FAIL} failed, {SKIP} skipped".format(**self.counts), flush=True)
        return 1 if self.counts["FAIL"] else 0
