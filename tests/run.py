"""Builds what the chosen parts need, runs them, and adds up. Called by tools/test; the contract is in README.md beside this file."""
import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import os
import re
import signal
import subprocess
import sys
import threading
import time

import kept_results
import promises
import report
from report import LOGS, ROOT, Record

LAST_LINE = re.compile(r"(\d+) passed, (\d+) failed(?:, (\d+) skipped)?")
LONG_LIMIT_SECONDS = 6 * 3600
STOP_SECONDS = 5  # for a runner to end what it has started
SLOWEST = 10


@dataclasses.dataclass
class Part:
    name: str
    what: str
    needs: list[str]  # parts of tools/install-deps without which this part is skipped
    wants: list[str]  # parts of tools/install-deps whose failure only skips something in it
    builds: dict[str, list[str]]  # the targets of each preset
    limit_seconds: int  # unless --long
    prepares: list[list[str]] = dataclasses.field(default_factory=list)  # commands that install or compile; their failure only skips something
    arguments: list[str] = dataclasses.field(default_factory=list)  # of its runner
    before_builds: list[list[str]] = dataclasses.field(default_factory=list)  # commands whose results the builds embed; their failure fails this part
    programs: str = "release"  # the folder in build/ whose programs it tests; "profiled" has those of packages and images
    folder: str = ""  # of its runner in tests/, if that is not its name
    only: str = ""  # an expression for its cases, if it does not leave the choice to --gate and --long


SERVER = ["fulmar", "fulmarctl", "fulmar-archive", "fulmar-bench"]
INTEGRATION = [*SERVER, "fulmar_integration_tests"]
INTEROP = [*SERVER, "client_agent"]
TORTURE = [*INTEROP, "fulmar-torture", "fulmar_powerloss"]
LANGUAGES = ["java", "go", "node", "python", "faults"]
CLIENTS = ["tests/interop/run", "--install-only"]
PREVIOUS = promises.RELEASED[-1]
FOR_ALL_INTEGRATION = ["grpcurl", "postgresql", "s3", *LANGUAGES, "issuers", "http"]
BUILD_RELEASED = [["tools/build-released", commit] for commit in promises.RELEASED[1:]]
CHECKS = Part("checks", "layers, protocol tables, new files", ["lint", "node"], [], {"dev": ["fulmar_generated"]}, 3600)
CONSOLE = Part("console", "the web console in Chromium", ["browser"], [], {"release": SERVER}, 1500, before_builds=[["tools/build-console"]])

# The first part needs only the programs of tools/quickstart, so a newcomer has its result at once.
TUTORIAL = Part("tutorial", "the tutorial's commands on a running server", [], [], {"release": ["fulmar", "fulmarctl"]}, 300,
                folder="integration", only="^docs/tutorial.md: .* with shorter waits")

# What the README's command runs, in this order. None of it needs a linter or a second compiler.
USUAL = [
    TUTORIAL,
    Part("unit", "tests beside the code, models, simulated clusters", [], [], {"release": ["fulmar_unit_tests"]}, 900),
    Part("integration", "a running server, from outside", [], ["grpcurl", "postgresql"], {"release": INTEGRATION}, 1200),
    CONSOLE,
    Part("torture", "kill -9 and power loss under load", [], [], {"release": TORTURE}, 600),
    Part("interop", "official and classic clients", [], LANGUAGES, {"release": INTEROP}, 900, [CLIENTS]),
]
GATE = [
    *USUAL,
    CHECKS,
    Part("sanitizers", "changing leaders in the simulation, under ASan", ["fuzz"], [], {"dev": ["simulation_test"]}, 900),
]
FULL = [
    CHECKS,
    Part("unit", "tests beside the code, ASan + UBSan", ["fuzz"], [], {"dev": ["fulmar_unit_tests"]}, 4800),
    Part("integration", "a running server, from outside", [], FOR_ALL_INTEGRATION, {"release": INTEGRATION}, 4800, BUILD_RELEASED, programs="profiled"),
    dataclasses.replace(CONSOLE, wants=["issuers", "python"]),
    Part("deploy", "image, package, release, chart, alert rules", ["deploy", "node"], ["containers", "issuers", "release"], {"release": SERVER}, 10800),
    Part("interop", "official and classic clients, upgrades", [], [*LANGUAGES, "http"], {"release": INTEROP}, 7200,
         [CLIENTS, ["tools/build-released", PREVIOUS]], ["--previous-commit", PREVIOUS], programs="profiled"),
    Part("torture", "kill -9 under load, simulated clusters", [], [], {"release": [*TORTURE, "simulation_test"]}, 900, programs="profiled"),
    Part("explore", "every seeded test with fresh seeds", [], LANGUAGES, {"release": [*INTEROP, "fulmar_unit_tests"]}, 2700, [CLIENTS]),
    Part("fuzz", "every fuzz target, briefly", ["fuzz"], [], {"dev": ["fulmar_fuzzers"]}, 600),
    Part("sanitizers", "thread roles by clang, core under TSan, server under ASan", ["fuzz"], FOR_ALL_INTEGRATION,
         {"release": INTEGRATION, "dev": ["fulmar_libraries", *INTEROP], "tsan": ["fulmar_core_tests", "fulmar"]}, 7200, BUILD_RELEASED),
]


def prepare(parts):
    """Installs and builds all that the parts need before any of them runs, because tests that judge pauses fail beside compilers. Returns, by the name of a part, the
    record of what keeps it from running."""
    problems = {}

    def do(command, needed_by=(), log="", word="FAIL"):
        status = subprocess.run(command, cwd=ROOT, check=False).returncode
        if status == -signal.SIGINT:
            raise KeyboardInterrupt
        for part in needed_by if status != 0 else ():
            problems.setdefault(part.name, Record(word, "all tests", f"they need `{' '.join(command)}`, which failed", again=" ".join(command), log=log))

    def fetch():
        for want in dict.fromkeys(want for part in parts for want in part.wants):
            do(["tools/install-deps", want])
        for command in (command for part in parts for command in part.prepares):
            do(command)

    for need in dict.fromkeys(need for part in parts for need in part.needs):
        do(["tools/install-deps", need], [part for part in parts if need in part.needs], word="SKIP")
    parts = [part for part in parts if part.name not in problems]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        fetched = pool.submit(fetch)  # much of it waits for downloads
        for part in parts:
            for command in part.before_builds:
                do(command, [part])
        for preset in dict.fromkeys(preset for part in parts for preset in part.builds):
            users = [part for part in parts if preset in part.builds]
            do(["tools/build", preset, *dict.fromkeys(target for part in users for target in part.builds[preset])], users, f"build/logs/build-{preset}.log")
        fetched.result()
    if profiled := [part for part in parts if part.programs == "profiled"]:
        do(["tools/build-profiled"], profiled, "build/logs/build-profiled.log")
    return problems


def stop(process):
    """Ends a runner and everything that it has started."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECONDS)
        os.killpg(process.pid, signal.SIGKILL)


def run(command, log, limit):
    """Runs the runner of a part, and returns the records of its tests. A runner that does not end properly adds a failure."""
    results = log.with_suffix(".jsonl")
    results.write_text("")
    environment = {**os.environ, "PATH": f"{ROOT}/build/tools/bin:{os.environ['PATH']}", report.RESULTS_VARIABLE: str(results)}
    deadline, last = time.monotonic() + limit, ""
    with open(log, "w", encoding="utf-8", buffering=1) as output, subprocess.Popen(
            command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", env=environment, start_new_session=True) as process:
        timer = threading.Timer(limit, stop, [process])
        timer.start()
        try:
            for line in process.stdout:
                print(line, end="", flush=True)
                output.write(line)
                last = line.strip() or last
            status = process.wait()
        finally:
            timer.cancel()
            stop(process)
    records = report.read_records(results)
    totals, counts = LAST_LINE.fullmatch(last), collections.Counter(record.word for record in records)
    if not totals:
        reason = f"no result within {limit} s" if time.monotonic() >= deadline else f"it ended with status {status} and without a result line"
        records.append(Record("FAIL", "its runner", reason))
    elif [int(total) for total in totals.groups("0")] != [counts[word] for word in ("PASS", "FAIL", "SKIP")]:
        records.append(Record("FAIL", "its runner", f"its last line, {last!r}, does not agree with the tests that it reported"))
    elif status != 0 and not counts["FAIL"]:
        records.append(Record("FAIL", "its runner", f"it ended with status {status} although nothing failed"))
    return [dataclasses.replace(one, again=one.again or report.command_line(*command), log=one.log or report.short(log)) for one in records]


def run_part(part, options):
    choice = ["--only", part.only] if part.only else ["--gate"] if options.gate else ["--long"] if options.long else []
    command = [ROOT / "tests" / (part.folder or part.name) / "run", "--bin", ROOT / "build" / part.programs / "bin", *choice, *part.arguments]
    records = run(command, LOGS / f"{part.name}.log", LONG_LIMIT_SECONDS if options.long else part.limit_seconds)
    if options.gate and (missing := promises.unguarded(part.name, [record.name for record in records])):
        records.append(Record("FAIL", "tests/promises.py", f"no test has run for: {'; '.join(missing)}"))
    return records


def stopwatch():
    """Returns a function that says how much time has passed, and how much processor time the children that have ended since took."""
    def now():
        times = os.times()
        return times.elapsed, times.children_user + times.children_system
    start = now()
    return lambda: "{:5.0f} s, {:5.0f} s of CPU".format(*(end - begin for begin, end in zip(start, now())))


def summary(records, table):
    """The end of the output. Its last line is the result."""
    slowest = sorted((record for record in records if record.seconds), key=lambda record: -record.seconds)[:SLOWEST]
    lines = ["", "The slowest tests:", *(f"{record.seconds:7.1f} s  {record.name}" for record in slowest)] if slowest else []
    lines += ["", *table, f"FULMAR_SEED={report.seed()}", ""]
    lines += [str(record) for word in ("SKIP", "FAIL") for record in records if record.word == word]
    counts = collections.Counter(record.word for record in records)
    return "\n".join([*lines, f"{counts['PASS']} passed, {counts['FAIL']} failed" + (f", {counts['SKIP']} skipped" if counts["SKIP"] else "")])


def arguments():
    parser = argparse.ArgumentParser(prog="tools/test", description="Installs what is missing, builds, and runs the tests. FULMAR_SEED=N makes other random choices than the usual ones.",
                                     epilog="parts: " + "; ".join(f"{part.name} ({part.what})" for part in FULL))
    parser.add_argument("parts", nargs="*", metavar="PART", help="only these parts, with all their tests unless --gate is given")
    parser.add_argument("--gate", action="store_true", help="what every change must pass: the tests that run without arguments, and then checks and sanitizers")
    parser.add_argument("--full", action="store_true", help="all parts, each with all tests of its short form; integration, interop and torture test the server of "
                        "tools/build-profiled. On the same code, it goes on with the parts that have no result yet, and repeats only those that you name")
    parser.add_argument("--status", action="store_true", help="with --full: run nothing, but show the results so far and which parts are missing")
    parser.add_argument("--long", action="store_true", help="the long form of each part")
    parser.add_argument("--fail-fast", action="store_true", help="stop after the first part that fails")
    options = parser.parse_intermixed_args()
    if options.gate and (options.full or options.long):
        parser.error("--gate does not go with --full or --long")
    if options.status and not options.full:
        parser.error("--status goes only with --full")
    usual = not (options.gate or options.full or options.long or options.parts)
    options.gate = options.gate or usual
    options.named = options.parts
    known = {part.name: part for part in (USUAL if usual else GATE if options.gate else FULL)}
    unknown = [name for name in options.parts if name not in known]
    if unknown:
        parser.error(f"no part {'of the gate ' if options.gate else ''}is called {unknown[0]!r}; there are {', '.join(known)}")
    options.parts = [part for name, part in known.items() if not options.parts or name in options.parts]
    if not options.full:  # the profiled server is compiled twice after every change
        options.parts = [dataclasses.replace(part, programs="release") for part in options.parts]
    return options


def stages(parts, options):
    """Divides the parts into those that are prepared together. That lets downloads run beside compilers, but delays the first result."""
    if options.full:
        return [[part] for part in parts]
    return [stage for stage in ([part for part in parts if part == TUTORIAL], [part for part in parts if part != TUTORIAL]) if stage]


def run_parts(parts, options, table):
    """Yields the name of each part with its records. Adds a row to the table for each part, and for each time that it installs and builds."""
    for stage in stages(parts, options):
        print(f"== installing and building for: {', '.join(part.name for part in stage)}; FULMAR_SEED={report.seed()}", flush=True)
        took = stopwatch()
        problems = prepare(stage)
        table.append(f"{'install and build':52}{took()}")
        for part in stage:
            print(f"== {part.name} ({parts.index(part) + 1} of {len(parts)}): {part.what}", flush=True)
            took = stopwatch()
            records = [problems[part.name]] if part.name in problems else run_part(part, options)
            table.append(row(part.name, records, took()))
            yield part.name, records
            if options.fail_fast and any(record.word == "FAIL" for record in records):
                return


def row(name, records, took):
    counts = collections.Counter(record.word for record in records)
    return f"{name:12} {counts['PASS']:6} passed {counts['FAIL']:4} failed {counts['SKIP']:4} skipped {took}"


def main():
    options, whole = arguments(), stopwatch()
    LOGS.mkdir(parents=True, exist_ok=True)
    kept = kept_results.KeptResults(ROOT, "full-long" if options.long else "full") if options.full else None
    repeats = options.named and not options.status
    results = {part.name: records for part in options.parts if kept and not repeats and (records := kept.of(part.name)) is not None}
    table = [row(name, records, "in an earlier run") for name, records in results.items()]
    for name, records in run_parts([] if options.status else [part for part in options.parts if part.name not in results], options, table):
        results[name] = records
        if kept:
            kept.keep(name, records)
    table.append(f"{'together':52}{whole()}")
    if kept:
        missing = [part.name for part in FULL if kept.of(part.name) is None]
        table.append(f"--full on {kept.state}: " + (f"still missing: {', '.join(missing)}" if missing else "every part has run"))
    everything = [dataclasses.replace(record, name=f"{name}: {record.name}") for name, records in results.items() for record in records]
    print(summary(everything, table), flush=True)
    return 1 if len(results) < len(options.parts) or any(record.word == "FAIL" for record in everything) else 0


if __name__ == "__main__":
    for number in (signal.SIGTERM, signal.SIGHUP):  # a part has a session of its own, which they do not reach
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
