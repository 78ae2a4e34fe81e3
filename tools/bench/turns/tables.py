"""Results as Markdown."""

import argparse
import os
import pathlib
import platform
import re
import statistics
import time
from collections.abc import Iterable, Mapping, Sequence

from turns.rounds import WARM, Series

Results = Mapping[str, Mapping[str, Series]]  # by load, then by system


def number(value: float) -> str:
    """Three significant digits."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.{0 if rounded >= 100 else 1 if rounded >= 10 else 2}f}"


def median(values: Sequence[float]) -> str:
    return number(statistics.median(values)) if values else "failed"


def with_spread(values: Sequence[float]) -> str:
    return median(values) + (f" ({number(min(values))}–{number(max(values))})" if len(values) > 1 else "")


def ratios(ours: Series, theirs: Series, figure: str) -> list[float]:
    """One for each round, so that a slow minute of the machine meets both sides."""
    return [one / other for one, other in zip(ours.of(figure), theirs.of(figure), strict=False)]


def verdict(values: Sequence[float], limit: float) -> str:
    if not values:
        return "failed"
    return "met" if max(values) <= limit else "missed" if min(values) > limit else "within the spread"


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    body = "".join(f"| {' | '.join(row)} |\n" for row in rows)
    return f"| {' | '.join(head)} |\n|{'---|' * len(head)}\n{body}\n" if body else ""


def remarks(results: Results) -> str:
    """What the check for losses found, and everything that makes a figure doubtful."""
    named = {f"{load}; {name}": series for load, row in results.items() for name, series in row.items()}
    sent, repeated = (sum(sum(series.of(figure)) for series in named.values()) for figure in ("messages", "repeated"))
    text = f"- All {sent:,.0f} messages behind these figures arrived; {repeated:,.0f} came again.\n" if sent else ""
    for name, series in named.items():
        if series.failure:
            text += f"- **{name}: {' '.join(series.failure.split())}**\n"
        elif (share := statistics.median(one.get("compiling", 0) for one in series.rounds)) > WARM:
            text += f"- {name}: the JVM's compilers still took {share:.0%} of the CPU time, which lowers the rate.\n"
        elif not all(one.get("deleting", 1) for one in series.rounds):
            text += f"- {name}: its log was not old enough to be deleting.\n"
    return text


def all_measured(results: Results) -> bool:
    return not any(series.failure for row in results.values() for series in row.values())


def machine() -> str:
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    return (
        f"{time.strftime('%Y-%m-%d')}, {len(os.sched_getaffinity(0))} cores ({model[1] if model else platform.machine()})"
        f" for servers and clients, load average {os.getloadavg()[0]:.1f} at the start."
    )


def turns(options: argparse.Namespace) -> str:
    limit = f", limited to {options.rate:,} messages a second" if options.rate else ""
    return f"Turns: {options.rounds} × {options.seconds} s{limit}."
