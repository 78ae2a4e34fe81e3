"""The command line of tools/test."""

import argparse
import signal
import sys
from collections.abc import Iterable

import parts
import report
import rotation
import run
import slices

LONG_LIMIT_SECONDS = 6 * 3600


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/test",
        description="Installs what is missing, builds, and runs the tests. FULMAR_SEED=N sets all random choices.",
        epilog="parts: " + "; ".join(f"{part.name} ({part.what})" for part in parts.WHOLE),
    )
    add, add_choice = parser.add_argument, parser.add_mutually_exclusive_group().add_argument
    add("names", nargs="*", metavar="PART", help="only these parts, with all their tests unless --gate is given")
    add_choice("--gate", action="store_true", help="what every change must pass: the usual tests, checks, sanitizers")
    add_choice("--long", action="store_true", help="the long form of each part")
    add_choice("--due", action="store_true", help="the cases that failed in a slice, and then the oldest slice")
    add_choice("--slice", nargs="+", choices=slices.BY_NAME, metavar="NAME", help="these slices; --status lists them")
    add_choice("--full", action="store_true", help="every slice that has not passed since the freeze, or on this code")
    add_choice("--status", action="store_true", help="show the last run of each slice, and run nothing")
    add("--fail-fast", action="store_true", help="stop after the first part or slice that fails")
    add("--build-only", action="store_true", help="install and build what the parts need, and run nothing")
    options = parser.parse_intermixed_args()
    options.by_slices = options.due or options.slice or options.full
    if (options.by_slices or options.status) and (options.names or options.build_only):
        parser.error("--due, --slice, --full and --status do not go with parts or with --build-only")
    known = parts.GATE if options.gate else parts.WHOLE if options.long or options.names else parts.USUAL
    names = [part.name for part in known]
    if unknown := [name for name in options.names if name not in names]:
        parser.error(f"no part {'of the gate ' * options.gate}is called {unknown[0]!r}; there are {', '.join(names)}")
    options.parts = [part for part in known if part.name in (options.names or names)]
    if options.long:
        options.parts = [part.but("--long", limit_seconds=LONG_LIMIT_SECONDS) for part in options.parts]
    return options


def outcomes(options: argparse.Namespace) -> Iterable[run.Outcome]:
    if options.due:
        return rotation.due()
    if options.full:
        return rotation.full()
    if options.slice:
        return (rotation.run_slice(slices.BY_NAME[name]) for name in options.slice)
    outcome = run.run_parts(options.parts, fail_fast=options.fail_fast)
    outcome.table.append(f"FULMAR_SEED={report.seed()}")
    return [outcome]


def main() -> int:
    options, whole = arguments(), run.stopwatch()
    report.LOGS.mkdir(parents=True, exist_ok=True)
    if options.status:
        print(rotation.status())
        return 0
    if options.build_only:
        problems = run.prepare(options.parts).values()
        print(*problems, sep="\n")
        return int(any(problem.word == "FAIL" for problem in problems))
    everything, is_bad = run.Outcome(), False
    for outcome in outcomes(options):
        everything.records += outcome.records
        everything.table += outcome.table
        is_bad = bool(everything.count("FAIL") or (options.by_slices and everything.count("SKIP")))
        if is_bad and options.fail_fast:
            break
    print(run.summary(everything.records, [*everything.table, f"{'together':52}{whole()}"]), flush=True)
    return int(is_bad)


if __name__ == "__main__":
    for number in (signal.SIGTERM, signal.SIGHUP):  # a part has a session of its own, which they do not reach
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
