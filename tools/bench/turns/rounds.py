"""A load, and the rounds in which several systems take turns under it."""

import argparse
import dataclasses
import itertools
import pathlib
import signal
import sys
from collections.abc import Callable, Mapping
from typing import Any

from turns.processes import ROOT, Failure, say

TOPICS = (f"t{number}" for number in itertools.count())
WARM = 0.05  # the most that a warm JVM's compilers take of its CPU time
RETENTION_BYTES = 512 << 20  # every system deletes what is older
GIGABYTES_PER_SECOND = 1  # the free space that a turn needs


@dataclasses.dataclass(frozen=True)
class Load:
    seconds: float
    rate: int = 0  # messages a second; 0: as many as the consumer can take
    body_bytes: int = 1024
    batch: int = 128
    in_flight: int = 64  # batches
    connections: int = 1
    groups: int = 0  # message groups
    delay_ms: int = 0
    tls: bool = False
    drop: bool = False  # keeps one message from the consumer, to test the check for losses

    @property
    def max_ahead(self) -> int:
        """The producer waits while this many messages have not been received."""
        return 160 * max(self.batch, 128)


Figures = dict[str, float]
System = Callable[[Load], Figures]  # runs one turn


@dataclasses.dataclass
class Series:
    """The figures of one system in each round, or the reason why it has none."""

    rounds: list[Figures] = dataclasses.field(default_factory=list)
    failure: str = ""

    def of(self, figure: str) -> list[float]:
        return [] if self.failure else [one[figure] for one in self.rounds]


def figures_of(report: Mapping[str, Any], server_seconds: float, client_seconds: float) -> Figures:
    """Judges what a load generator reports, in the same way for every system."""
    sent = report["total_sent"]
    if report["lost"]:
        raise Failure(f"lost {report['lost']:,.0f} of {sent:,.0f} acknowledged messages")
    if problems := report.get("refused") or report.get("failures"):
        raise Failure(f"calls failed: {problems}")
    if not sent or not report["received_per_second"]:
        raise Failure("no message came through; raise --seconds or --rate")
    return {
        "messages": sent,
        "repeated": report["repeated"],
        "rate": report["received_per_second"],
        "server_us": server_seconds / sent * 1e6,
        "client_us": client_seconds / sent * 1e6,
    }


def take_turn(label: str, system: System, load: Load) -> Figures:
    figures = system(load)
    say(f"{label}: " + ", ".join(f"{name} {round(value, 2):,.10g}" for name, value in figures.items()))
    return figures


def warm_up(name: str, system: System, load: Load, limit_seconds: float) -> None:
    """Gives each system turns until its log is old enough to be deleting, and its JVM's compilers have little left to do."""
    seconds = 1.0
    while limit_seconds > 0:
        figures = take_turn(f"{name}, warm-up", system, dataclasses.replace(load, seconds=seconds))
        # At 1,000 messages a second, a log would need nine minutes to fill.
        if figures.get("compiling", 0) <= WARM and (load.rate or figures.get("deleting", 1)):
            return
        limit_seconds -= seconds
        seconds = min(5, max(limit_seconds, 1))


def take_turns(entries: Mapping[str, tuple[System, Load]], options: argparse.Namespace) -> dict[str, Series]:
    """Every other round runs backwards. A system that fails drops out, and the others go on."""
    results = {name: Series() for name in entries}
    for number in range(options.rounds + 1):
        for name in reversed(results) if number % 2 else results:
            if results[name].failure:
                continue
            try:
                if number == 0:
                    warm_up(name, *entries[name], options.warm_up)
                else:
                    results[name].rounds.append(take_turn(f"{name}, round {number}", *entries[name]))
            except Failure as failure:
                say(f"{name}: {failure}")
                results[name].failure = str(failure)
    return results


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"expected 1 or more, got {text}")
    return int(text)


def new_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    add, path = parser.add_argument, pathlib.Path
    add("--bin", type=path, default=ROOT / "build/release/bin", help="folder with fulmar, fulmarctl and fulmar-bench")
    add("--dir", type=path, help="folder on the disk that the servers use (default: the temporary folder)")
    add("--out", type=path, default=ROOT / "build/bench", help="folder for the results (default: build/bench)")
    add("--rounds", type=positive, default=3, help="turns of each system in each row (default: 3)")
    add("--seconds", type=positive, default=5, help="length of a turn (default: 5)")
    add("--warm-up", type=int, default=60, help="most seconds of load to warm up a system for a row (default: 60)")
    add("--rate", type=positive, default=0, help="messages a second (default: as many as each system can take)")
    return parser


def exit_with(main: Callable[[], bool]) -> None:
    """Runs a script so that it also stops its servers and deletes their data after SIGTERM."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(0 if main() else 1)
    except Failure as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        sys.exit("interrupted")
