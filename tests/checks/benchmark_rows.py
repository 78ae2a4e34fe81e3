#!/usr/bin/env python3
"""Each feature of the manual has a row for its bad day in tools/bench/features, or a reason why it has no row.

The features are the sections of the pages for users and operators, and the commands of fulmarctl.
Also shows that a difference would be noticed.
"""

import fnmatch
import pathlib
import re
import sys
from collections.abc import Callable
from dataclasses import replace

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tools" / "bench"), str(ROOT / "tools" / "manual")]
from pages import anchor_of
from scenes.reasons import REASONS
from scenes.rows import ROWS, TARGETS

WITHOUT_FEATURES = ("Start", "Internals", "Reference")  # parts of docs/README.md


def read(page: str) -> str:
    return (ROOT / "docs" / f"{page}.md").read_text(encoding="utf-8")


def features_of(read: Callable[[str], str]) -> set[str]:
    parts = [part for part in read("README").split("\n## ")[1:] if not part.startswith(WITHOUT_FEATURES)]
    pages = re.findall(r"^\| \[[^]]*\]\(([\w-]+)\.md\)", "".join(parts), re.MULTILINE)
    sections = {
        f"{page}#{anchor_of(title)}" for page in pages for title in re.findall(r"(?m)^## (.+)", read(page)) or [""]
    }
    commands = set(re.findall(r"(?m)^#+ (fulmarctl .+)", read("commands")))
    return sections | {one for one in commands if not any(other.startswith(f"{one} ") for other in commands)}


def problems(features: set[str], rows: dict, reasons: dict[str, str]) -> list[str]:
    found = []

    def named_by(texts) -> set[str]:
        patterns = {pattern.strip() for text in texts for pattern in text.split(",")} - {""}
        found.extend(f"the manual has no {one}" for one in patterns if not fnmatch.filter(features, one))
        return {feature for pattern in patterns for feature in fnmatch.filter(features, pattern)}

    timed, excused = named_by(row.covers for row in rows.values()), named_by(reasons.values())
    at_worst = named_by(row.covers for row in rows.values() if row.bad)
    found += [f"{one} has neither a row nor a reason" for one in features - timed - excused]
    found += [f"{one} has a row, but none for its bad day" for one in timed - at_worst]
    found += [f"{one} has both a row and a reason" for one in timed & excused]
    needed = {name for target in TARGETS for name in (target.row, target.against) if name}
    return sorted({*found, *(f"a target needs the row {name}" for name in needed - rows.keys())})


def main() -> None:
    features = features_of(read)
    if found := problems(features, ROWS, REASONS):
        sys.exit("\n".join([*found, "rows and reasons are in tools/bench/scenes"]))

    def with_more(page: str, text: str) -> set[str]:
        return features_of(lambda name: read("topics" if name == "planted" else name) + (text if name == page else ""))

    planted = {
        "a new section": (with_more("topics", "\n## Planted\n"), ROWS, REASONS),
        "a new page": (with_more("README", "\n## More\n| [Planted](planted.md) | |\n"), ROWS, REASONS),
        "a new command": (with_more("commands", "\n#### fulmarctl topic plant\n"), ROWS, REASONS),
        "a section that is gone": (features - {"topics#priority"}, ROWS, REASONS),
        "a missing row": (features, {name: row for name, row in ROWS.items() if "POP" not in name}, REASONS),
        "a missing bad day": (features, {name: replace(row, bad=False) for name, row in ROWS.items()}, REASONS),
        "a needless reason": (features, ROWS, REASONS | {"Planted.": "topics#priority"}),
    }
    if unnoticed := [name for name, fault in planted.items() if not problems(*fault)]:
        sys.exit(f"these planted faults are not noticed: {', '.join(unnoticed)}")
    print(f"all {len(features)} features of the manual have one of {len(ROWS)} rows, or a reason")


if __name__ == "__main__":
    main()
