"""Turns the figures of a run into ratios and verdicts, and those into Markdown."""

import math
import statistics
from collections.abc import Mapping, Sequence
from typing import Any

from turns.tables import number, table, with_spread

from scenes.rows import ROWS, TARGETS, Target
from scenes.stage import SHORTEST_STEP_MS, Figures

# The figures that are compared, with the least value that counts for plain messages. Below that, a figure is noise.
COMPARED = {"cpu_us": 0.0, "memory_mib": 0.0, "step_ms": SHORTEST_STEP_MS, "neighbour_ms": 10.0}
UNITS = {
    "cpu_us": "CPU time",
    "memory_mib": "memory, MiB",
    "step_ms": "longest step, ms",
    "neighbour_ms": "neighbour, ms",
}

type Samples = Mapping[str, Sequence[Figures]]  # by the name of the row; one for each time that it ran


def base_of(name: str) -> str:
    return f"{ROWS[name].base} / {name.rpartition(' / ')[2]}"


def problem_of(figures: Figures) -> str:
    return str(figures.get("failure") or figures.get("skipped", ""))


def middle_of(samples: Sequence[Figures]) -> Figures:
    """Returns the first sample with a problem, or else the one with the median CPU time."""
    spoilt = next((one for one in samples if problem_of(one)), None)
    return spoilt or sorted(samples, key=lambda one: one["cpu_us"])[len(samples) // 2]


def judged_rows(samples: Samples) -> list[Figures]:
    """Rows that have failed come first, and then the others by their highest ratio."""
    rows = []
    for name in samples:
        row, base = middle_of(samples[name]), middle_of(samples[base_of(name)])
        keys = [] if problem_of(row) or problem_of(base) else [key for key in COMPARED if key in row]
        least = COMPARED | {"neighbour_ms": max(COMPARED["neighbour_ms"], row.get("bare_sync_ms", 0))}
        ratios = {key: row[key] / max(base[key], least[key]) for key in keys}
        rows.append({"name": name, **row, "ratios": ratios, "worst": max(ratios.values(), default=0)})
    return sorted(rows, key=lambda row: -math.inf if "failure" in row else -row["worst"])


def judged_target(target: Target, samples: Samples) -> Figures:
    """Samples are paired in their order, so that a slow minute of the machine meets both rows."""
    ours, theirs = samples[target.row], samples.get(target.against, [])
    result: Figures = vars(target) | {"size": ours[0]["size"], "values": []}
    if spoilt := next((one for one in (*ours, *theirs) if problem_of(one)), None):
        return result | {"verdict": "missed" if "failure" in spoilt else "not measured", "note": problem_of(spoilt)}
    if target.figure not in ours[0]:
        return result | {"verdict": "not measured", "note": "that client was not chosen, or is not installed"}
    divisors = [one[target.figure] for one in theirs] or [1] * len(ours)
    values = [one[target.figure] / divisor for one, divisor in zip(ours, divisors, strict=True)]
    return result | {"values": values, "verdict": "met" if statistics.median(values) <= target.limit else "missed"}


def judged(scale: float, samples: Samples) -> Figures:
    targets = [target for target in TARGETS if {target.row, target.against or target.row} <= samples.keys()]
    return {"scale": scale, "targets": [judged_target(one, samples) for one in targets], "rows": judged_rows(samples)}


def cells_of(row: Figures) -> list[str]:
    """Each figure has its ratio in brackets, and the highest ratio is bold."""

    def cell(key: str) -> str:
        if key not in row["ratios"]:
            return number(row[key]) if key in row and not problem_of(row) else ""
        ratio = row["ratios"][key]
        return f"{number(row[key])} " + ("(**{}**)" if ratio == row["worst"] else "({})").format(number(ratio))

    notes = [f"**failed**: {row['failure']}" if "failure" in row else row.get("skipped") or row.get("step_of")]
    notes.append(row.get("neighbour_refused") and f"{row['neighbour_refused']} of the neighbour's sends failed")
    notes.append(row.get("election_ms") and f"after {number(row['election_ms'])} ms of elections")
    if row.get("bare_sync_ms", 0) > COMPARED["neighbour_ms"]:
        notes.append(f"a bare sync took {number(row['bare_sync_ms'])} ms")
    return [*map(cell, COMPARED), "; ".join(filter(None, notes)).replace("|", "/")]


def target_cells(target: Figures) -> list[str]:
    what = str(UNITS.get(target["figure"], target["figure"])) + f" against `{target['against']}`" * bool(
        target["against"]
    )
    value = with_spread(target["values"]) if target["values"] else ""
    verdict = ": ".join(filter(None, (target["verdict"], target.get("note")))).replace("|", "/")
    return [f"`{target['row']}`", f"{target['size']:,}", what, value, f"{target['limit']:g}", verdict]


HEAD = ["CPU, µs each", "Memory, MiB", "Longest step, ms", "Neighbour, ms", "Work of that step, or problem"]


def markdown(report: Any) -> str:
    text = f"# Features\n\n{report['version']}, with the seed {report['seed']}.\n\n"
    for run in report["runs"]:
        text += f"## At {run['scale']:g} times the usual size\n\n"
        text += table(["Target", "Size", "Figure", "Measured", "At most", "Verdict"], map(target_cells, run["targets"]))
        text += "In brackets is the ratio to plain messages of the same interface.\n\n"
        rows = ([f"`{row['name']}`", f"{row['size']:,}", *cells_of(row)] for row in run["rows"])
        text += table(["Row", "Size", *HEAD], rows)
    return text


def side_by_side(before: Any, after: Any, count: int = 10) -> str:
    """Shows the worst rows of each report beside the same rows of the other one."""
    text = "".join(
        f"{when}: {one['version']}, seed {one['seed']}.\n\n" for when, one in (("Before", before), ("After", after))
    )
    later_runs = {run["scale"]: run for run in after["runs"]}
    for earlier in before["runs"]:
        if later := later_runs.get(earlier["scale"]):
            sides = {"before": earlier["rows"], "after": later["rows"]}
            for when, rows in sides.items():
                text += f"## The worst rows {when}, at {earlier['scale']:g} times the usual size\n\n"
                lines = (
                    [f"`{worst['name']}`", side, *cells_of(row)]
                    for worst in rows[:count]
                    for side, others in sides.items()
                    for row in others
                    if row["name"] == worst["name"]
                )
                text += table(["Row", "When", *HEAD], lines)
    return text
