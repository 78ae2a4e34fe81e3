"""Turns the cases of a part into pytest's items."""

import dataclasses
import pathlib
import re
import time
import traceback
from collections.abc import Iterator
from typing import Any

import pytest
from report import Case, LimitMet, Record, Skip, is_in_share, short


def chosen(config: pytest.Config) -> list[Case]:
    """The cases of the part that --gate, --only, --older and --share leave."""
    options = config.option

    def is_named(case: Case) -> bool:
        return case.step in options.only if case.step else any(re.search(text, case.name) for text in options.only)

    return [
        case
        for case in config.hook.pytest_cases(options=options)
        if (is_named(case) or not options.only)
        and (case.gate or not options.gate)
        and options.older in (None, "only" if case.older else "none")
        and is_in_share(case.name, options.share)
    ]


def workers(config: pytest.Config, most: int) -> int:
    """How many processes run the chosen cases. With 0, they run in the main process."""
    count = len(chosen(config))
    return 0 if config.option.list or count <= 1 else min(count, most)


def describe(error: BaseException) -> str:
    """Says what went wrong, and at which lines of the tests."""
    frames = traceback.extract_tb(error.__traceback__)
    places = [f"{pathlib.Path(frame.filename).name}:{frame.lineno}" for frame in frames]
    places = [place for place in places if not place.startswith(("collector.py", "conftest.py", "harness.py"))]
    return f"{type(error).__name__}: {error}" + (f" ({', '.join(places)})" if places else "")


class Item(pytest.Item):
    def __init__(self, *, case: Case, **more: Any) -> None:
        super().__init__(**more)
        self.case = case

    def runtest(self) -> None:
        case, started, expected = self.case, time.monotonic(), False
        try:
            word, said = "PASS", case.run() or ""
        except Skip as reason:
            word, said = "SKIP", str(reason)
        except LimitMet as limit:
            word, said, expected = "PASS", f'the known limit "{limit}"', True
        except Exception as error:  # noqa: BLE001  (any error fails the case)
            word, said = "FAIL", describe(error)
        seconds = time.monotonic() - started
        own = Record(word, case.name, said, seconds, case.again, short(case.log), case.quiet, expected_failure=expected)
        records = said if isinstance(said, list) else [own]
        # Only plain values reach the main process from a worker of xdist.
        self.user_properties += [("record", dataclasses.asdict(record)) for record in records]
        if failed := [str(record) for record in records if record.word == "FAIL"]:
            pytest.fail("\n".join(failed), pytrace=False)
        if word == "SKIP":
            pytest.skip(said)


class Part(pytest.File):
    def collect(self) -> Iterator[Item]:
        return (Item.from_parent(self, name=case.name, case=case) for case in chosen(self.config))
