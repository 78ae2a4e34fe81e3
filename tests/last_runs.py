"""The record: the last run of each slice, in a file that is committed. Only tools/test writes it."""

import dataclasses
import fcntl
import hashlib
import json
import os
import pathlib
import subprocess
from collections.abc import Callable

import slices

PATH = "tests/record.json"


@dataclasses.dataclass(frozen=True)
class Failure:
    """A case that failed or was skipped."""

    case: str
    again: str  # the command that repeats it, with $ROOT and $HOME for folders; empty if only the whole slice does
    skipped: bool = False
    mended_in: str = ""  # the commit on which that command has passed since


@dataclasses.dataclass(frozen=True)
class Run:
    commit: str
    ended: str  # in UTC, as 2027-01-03T04:05:06.000007Z
    seed: int
    passed: int
    expected_failures: int  # which are among the passed
    failed: int
    skipped: int
    minutes: float  # of the tests
    minutes_to_build: float
    failures: list[Failure]

    @property
    def has_passed(self) -> bool:
        """Cases that are mended later do not change this: only a whole run passes a slice."""
        return self.passed > 0 and not self.failures

    @property
    def open_failures(self) -> list[Failure]:
        """A skip is none of these, because it says something about the machine, and not about the code."""
        return [failure for failure in self.failures if not (failure.mended_in or failure.skipped)]


def git(root: pathlib.Path, *arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=True).stdout.strip()


def changed_files(root: pathlib.Path) -> str:
    """What differs from the commit, apart from the record."""
    return git(root, "status", "--short", "--", f":!{PATH}")


def last_change(root: pathlib.Path) -> str:
    """The newest commit that changes more than the record."""
    return git(root, "log", "-1", "--format=%h", "--abbrev=12", "--", f":!{PATH}")


def checksum(name: str, fields: dict[str, object]) -> str:
    """It reveals an edit by hand or a wrong merge. It is no defence against somebody who wants to cheat."""
    return hashlib.sha256(json.dumps([name, fields], sort_keys=True).encode()).hexdigest()[:12]


def read(root: pathlib.Path) -> dict[str, Run]:
    """The runs by the names of their slices. Ends the program if tools/test has not written the file."""
    runs = {}
    try:
        for name, fields in json.loads((root / PATH).read_text(encoding="utf-8")).items():
            if fields is None:
                continue
            if fields.pop("checksum") != checksum(name, fields):
                raise ValueError(f"the entry of {name} does not match its checksum")
            runs[name] = Run(**{**fields, "failures": [Failure(**failure) for failure in fields["failures"]]})
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise SystemExit(f"{PATH} is not as tools/test wrote it ({error}); take it from a commit again") from None
    return runs


def update(root: pathlib.Path, name: str, change: Callable[[Run | None], Run]) -> None:
    """Replaces the run of one slice. Other slices may end at the same moment."""
    (root / "build").mkdir(exist_ok=True)
    with open(root / "build" / "record.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        runs = read(root)
        runs[name] = change(runs.get(name))
        entries: dict[str, object] = dict.fromkeys(slices.BY_NAME)
        for known in runs.keys() & entries.keys():
            fields = dataclasses.asdict(runs[known])
            entries[known] = {**fields, "checksum": checksum(known, fields)}
        unfinished = root / "build" / "record.new"
        # The empty lines let git merge two branches that have run neighbouring slices.
        text = json.dumps(entries, indent=2, ensure_ascii=False).replace(',\n  "', ',\n\n  "')
        unfinished.write_text(f"{text}\n", encoding="utf-8")
        os.replace(unfinished, root / PATH)


def oldest(runs: dict[str, Run]) -> slices.Slice:
    return min(slices.SLICES, key=lambda one: runs[one.name].ended if one.name in runs else "")
