#!/usr/bin/env python3
"""Holds the table in attacks.md against the tests: each row names some, and they are there.

    tests/checks/attacks.py              check
    tests/checks/attacks.py --self-test  show that each kind of mistake is found
"""
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests"))
import table_check  # noqa: E402

PAGE = ROOT / "tests" / "checks" / "attacks.md"
HEAD = "| attack | what holds against it | shown by |"
OPEN = "–"  # in the place of a test: nothing holds, and the row says what that means


def rows(page):
    table = page.partition(HEAD)[2].partition("\n\n")[0]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in table.splitlines()[2:]]


def problems(page, tests):
    found = rows(page)
    if not found:
        yield "there is no table of attacks"
    for attack, _, shown in found:
        names = re.findall(r"`([^`]+)`", shown)
        if not names and shown != OPEN:
            yield f"{attack}: names no test"
        yield from (f"{attack}: there is no test {name}" for name in names if name not in tests)


def everything():
    files = [*(ROOT / "services").rglob("*_test.cc"), *(ROOT / "tests").rglob("*_test.cc")]
    tests = {f"{suite}.{name}" for file in files for suite, name in re.findall(r"^TEST(?:_F|_P)?\((\w+),\s*(\w+)\)", file.read_text(), re.M)}
    return PAGE.read_text(), tests


def faults(page, tests):
    named = re.search(r"`(\w+Test\.\w+)`", page.partition(HEAD)[2])[1]
    return {
        "a test that is gone": (page, tests - {named}),
        "a row without a test": (re.sub(rf"`{re.escape(named)}`(, )?", "", page).replace("| – |", "| |"), tests),
        "no table": (page.replace(HEAD, ""), tests),
    }


if __name__ == "__main__":
    table_check.main(everything, problems, faults, lambda page, *_: f"{len(rows(page))} attacks")
