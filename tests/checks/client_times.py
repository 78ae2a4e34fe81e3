#!/usr/bin/env python3
"""Checks that the manual states the times of services/broker/api/client_times.h.

A comment such as <!-- kSilenceMs --> stands right before each of them.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
UNITS = {"s": 1000, "minutes": 60_000, "hours": 3_600_000}


def wrong_times(text: str, times: dict[str, int]) -> list[str]:
    wrong = []
    for name, rest in re.findall(r"<!-- (k\w+Ms) -->(?=(.*))", text):
        stated = re.match(rf"(\d+) ({'|'.join(UNITS)})\b", rest)
        if not stated or int(stated[1]) * UNITS[stated[2]] != times.get(name):
            wrong.append(f"{name} is {times.get(name)} ms, not '{rest[:20]}'")
    return wrong


def main() -> None:
    header = (ROOT / "services/broker/api/client_times.h").read_text()
    times = {name: int(ms.replace("'", "")) for name, ms in re.findall(r"(k\w+Ms) = ([\d']+);", header)}
    manual = "\n".join(page.read_text() for page in sorted((ROOT / "docs").glob("*.md")))
    if not wrong_times("<!-- kSilenceMs -->1 s", times):
        sys.exit("a planted wrong time was not found")
    if wrong := wrong_times(manual, times):
        sys.exit("\n".join(wrong))
    print(f"the manual states {len(re.findall(r'<!-- k[A-Za-z]+Ms -->', manual))} times as the header has them")


if __name__ == "__main__":
    main()
