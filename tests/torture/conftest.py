"""Kills a server under load again and again and judges what clients saw. See README.md."""
import datetime
import functools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
import unittest

import pytest

import checker_test
import ctest
import library_load_test
import order_test
import series
from cluster import Cluster
from peers import Peers
from report import Case, Record, Skip, command_line, logs_of_run, short

HERE = pathlib.Path(__file__).resolve().parent
STEPS = ["checker", "simulation", "rounds", "planted", "disk"]
GATE_STEPS = ["checker", "rounds", "planted"]  # its unit tests have the simulation, and its integration tests a full disk
GATE_ROUNDS, SHORT_ROUNDS, LONG_ROUNDS = 10, 20, 280
GATE_WORKERS = 2  # its short series mostly wait for the last deliveries
ROUNDS_OF_A_LONG_SERIES = 10
# (power loss, progress.flush_interval in ms, cluster), in turn
KINDS = [(True, 100, None), (True, 0, None), (False, 100, None), (True, 100, Cluster), (True, 100, Peers)]
PLANTED_ATTEMPTS, PLANTED_ROUNDS, PLANTED_LATE_MS = 3, 4, 120
REAL_KINDS_OF_LOSS = {"lost", "offset reused", "reordered"}


def pytest_addoption(parser):
    add = parser.getgroup("fulmar").addoption
    add("--rounds", type=int, help=f"kills altogether; default {SHORT_ROUNDS}, with --gate {GATE_ROUNDS}, with --long {LONG_ROUNDS}")
    add("--series", type=int, help="of the step rounds, only the series with this number")


def pytest_xdist_auto_num_workers(config):
    """With 0, the cases run in the main process."""
    return GATE_WORKERS if config.option.gate and not config.option.list else 0


def pytest_sessionstart(session):
    options = session.config.option
    if unknown := set(options.only) - set(STEPS):
        raise pytest.UsageError(f"--only {', '.join(unknown)}: the steps are {', '.join(STEPS)}")
    options.only = options.only or (GATE_STEPS if options.gate else STEPS)
    options.rounds = options.rounds or (LONG_ROUNDS if options.long else GATE_ROUNDS if options.gate else SHORT_ROUNDS)
    from_main = getattr(session.config, "workerinput", None)
    options.logs = pathlib.Path(from_main["logs"]) if from_main else logs_of_run("torture", options)
    options.started, options.outcomes, options.planted = time.monotonic(), [], ""  # for write_results()


def pytest_configure_node(node):
    node.workerinput["logs"] = str(node.config.option.logs)


def pytest_cases(options):
    def case(step, name, run, log="", *more, quiet=False):
        return Case(name, run, again(options, step, *more), log, step=step, quiet=quiet)

    logs, simulation = options.logs, options.bin / "test" / "simulation_test"
    for module in (checker_test, order_test, library_load_test):
        for test in (test for suite in unittest.defaultTestLoader.loadTestsFromModule(module) for test in suite):
            yield case("checker", f"checker {test.id().split('.')[-1]}", test.debug, quiet=True)
    # Whole clusters in one thread, and the bugs that they must find; see tests/simulation/README.md. Without sanitizers it takes half a minute.
    yield case("simulation", "simulation", lambda: ctest.run_program("simulation", simulation, logs / "simulation.log", functools.partial(again, options, "simulation"), 600))
    yield case("planted", "the checker finds a server that answers before fdatasync", lambda: run_planted(options, logs), logs)
    for number, plan in enumerate(plans(options), 1):
        if options.series in (None, number):
            folder = logs / f"series-{number}"
            yield case("rounds", f"series {plan.name}, {plan.rounds} rounds, seed {plan.seed}", functools.partial(run_series, options, plan, folder), folder,
                       "--rounds", options.rounds, "--series", number)
    yield case("disk", "full disk", lambda: run_disk(options, logs / "disk"), logs / "disk")


def pytest_sessionfinish(session):
    options = session.config.option
    if options.long and options.outcomes:
        write_results(options, options.logs, options.outcomes, options.planted, time.monotonic() - options.started)


def again(options, step, *more, **environment):
    return command_line("tests/torture/run", "--bin", options.bin, "--only", step, *more, **environment)


def plans(options):
    """Splits the rounds over series; each has a server and data of its own."""
    each = ROUNDS_OF_A_LONG_SERIES if options.rounds > SHORT_ROUNDS else -(-options.rounds // len(KINDS))
    left, number = options.rounds, 0
    while left > 0:
        power_loss, flush, cluster = KINDS[number % len(KINDS)]
        name = f"{number + 1}: {cluster.__name__.lower() + ', ' if cluster else ''}{'power loss' if power_loss else 'kill -9'}, progress.flush_interval {flush} ms"
        yield series.Plan(name, min(each, left), options.seed + number, power_loss, flush, early_kills=not cluster, cluster=cluster,
                          library=options.rounds > GATE_ROUNDS or not power_loss)
        left -= each
        number += 1


def run_series(options, plan, folder):
    outcome = series.run(plan, options.bin, folder)
    options.outcomes.append(outcome)
    if outcome.check is not None:
        print(outcome.check.report(), flush=True)
    first = "".join(f"; {kind}: {sentences[0]}" for kind, sentences in (outcome.check.violations if outcome.check else {}).items())
    text = outcome.problem or f"{outcome.check.counts['sends acknowledged']} sends acknowledged, {sum(map(len, outcome.check.violations.values()))} violations{first}"
    if not outcome.good:
        raise AssertionError(text)
    return text


def run_planted(options, logs):
    """The bug: answers before the bytes are synced. The checker must find it. The server itself may be first: when the end of a segment was lost
    and the next one was not, it refuses to start. Then the checker gets another chance."""
    for attempt in range(PLANTED_ATTEMPTS):
        plan = series.Plan("planted", PLANTED_ROUNDS, options.seed + attempt, late_sync_ms=PLANTED_LATE_MS, early_kills=False)
        outcome = series.run(plan, options.bin, logs / f"planted-{attempt + 1}")
        found = set(outcome.check.violations) & REAL_KINDS_OF_LOSS if outcome.check else set()
        if found:
            break
    text = ", ".join(f"{len(outcome.check.violations[kind])} {kind}" for kind in sorted(found)) if found else outcome.problem or "it found nothing"
    if not found:
        raise AssertionError(text)
    for folder in logs.glob("planted-*"):
        shutil.rmtree(folder, ignore_errors=True)
    options.planted = text
    return text


def run_disk(options, folder):
    unshare = ["unshare", "--mount", *([] if os.geteuid() == 0 else ["--map-root-user"])]
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode != 0:
        raise Skip("no right to mount")
    command = [*unshare, sys.executable, HERE / "full_disk.py", options.bin, folder]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, timeout=400)
    lines = re.findall(r"^(PASS|FAIL) (full disk: .*?): (.*)", done.stdout, re.M)
    if not lines or (done.returncode != 0 and all(word == "PASS" for word, _, _ in lines)):
        raise AssertionError(done.stdout.strip()[-500:] or f"status {done.returncode}")
    return [Record(*line, again=again(options, "disk"), log=short(folder)) for line in lines]


def write_results(options, logs, outcomes, planted, seconds):
    version = subprocess.run([options.bin / "fulmar", "--version"], capture_output=True, text=True, check=False).stdout.strip()
    totals = {}
    for outcome in outcomes:
        for name, count in (outcome.check.counts if outcome.check else {}).items():
            totals[name] = totals.get(name, 0) + count
    violations = sum(len(v) for o in outcomes if o.check for v in o.check.violations.values())
    rows = "\n".join(
        f"| {o.plan.name} | {o.plan.rounds} | {o.plan.seed} | {o.check.counts['sends acknowledged'] if o.check else '-'} | "
        f"{o.check.counts['deliveries'] if o.check else '-'} | {o.check.counts['acknowledgements undone inside the window'] if o.check else '-'} | "
        f"{o.check.widest_undone_ms if o.check else 0:.0f} | {max(o.restarts_ms, default=0):.0f} | "
        f"{sum(map(len, o.check.violations.values())) if o.check else '-'} {o.problem.splitlines()[0] if o.problem else ''}|" for o in outcomes)
    counts = "\n".join(f"| {name} | {count:,} |" for name, count in sorted(totals.items()))
    restarts = sorted(ms for o in outcomes for ms in o.restarts_ms)
    (logs / "RESULTS.md").write_text(f"""# A long run

Written by `tests/torture/run --long`. What the words mean: tests/torture/README.md.

{datetime.date.today()}, {version or 'unknown version'}, {os.cpu_count()} cores, {sum(o.plan.rounds for o in outcomes)} kills in {len(outcomes)} series, {seconds / 60:.0f} minutes: **{violations} violations**.

| over all series | |
|---|---|
{counts}
| restart until SERVING, median of {len(restarts)} | {restarts[len(restarts) // 2] if restarts else 0:.0f} ms |
| restart until SERVING, longest | {restarts[-1] if restarts else 0:.0f} ms |

The checker against a server that answers {PLANTED_LATE_MS} ms before fdatasync ({PLANTED_ROUNDS} rounds): {planted or 'not run'}.

| series | rounds | seed | sends acknowledged | deliveries | acks undone in the window | oldest of them, ms before the kill | longest restart, ms | violations |
|---|---|---|---|---|---|---|---|---|
{rows}
""")
