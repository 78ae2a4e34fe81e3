"""Reads release.toml, and holds the results of the release's tests against it."""

import dataclasses
import pathlib
import re
import tomllib

from report import Record

REASONS = {
    "corrected": "it expects a wrong result",
    "generated": "it compares generated text",
    "retired": "it needs what only served still older releases",
}


@dataclasses.dataclass(frozen=True)
class Accepted:
    failure: str  # an expression for what the case says when it fails for this reason
    why: str
    sometimes: bool  # whether the case meets the wrong result depends on its timing
    words: tuple[str, ...]  # the results that count as that failure


@dataclasses.dataclass(frozen=True)
class Release:
    commit: str
    accepted: dict[str, Accepted]  # by the name of the case
    alone: list[str]

    def judge(self, record: Record) -> Record:
        if not (accepted := self.accepted.get(record.name)):
            return record
        if record.word == "PASS" and not accepted.sometimes:
            return dataclasses.replace(record, word="FAIL", text="it passes, so remove it from release.toml")
        if record.word in accepted.words and re.search(accepted.failure, record.text):
            return dataclasses.replace(record, word="PASS", text=accepted.why, expected_failure=True)
        return record


def read(path: pathlib.Path) -> Release:
    file, accepted = tomllib.loads(path.read_text(encoding="utf-8")), {}
    for entry in file.get("accepted", []):
        sometimes = entry.pop("sometimes", False)
        names = [entry.pop("case")] if "case" in entry else entry.pop("cases", [])
        reason = next((key for key in REASONS if set(entry) == {"failure", key} and all(entry.values())), None)
        if not (names and reason):
            raise SystemExit(
                f"{path.name}: {entry} needs exactly `case` or `cases`, `failure`, and one of {[*REASONS]}"
            )
        words = ("FAIL", "SKIP") if reason == "retired" else ("FAIL",)  # A case without its older program skips itself.
        accepted |= dict.fromkeys(
            names, Accepted(entry["failure"], f"{REASONS[reason]}: {entry[reason]}", sometimes, words)
        )
    return Release(file["commit"], accepted, file.get("alone", []))
