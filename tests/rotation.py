"""Runs slices, and keeps their record up to date."""

import contextlib
import dataclasses
import datetime
import os
import pathlib
import random
import time
from collections.abc import Iterator

import freeze
import last_runs
import report
import run
import slices
from last_runs import Failure, Run
from report import LOGS, ROOT, Record
from slices import LIMIT_SECONDS, Slice

# The record is committed, so it must not name the folders of one machine.
PLACES = {"$ROOT": str(ROOT), "$HOME": str(pathlib.Path.home())}


def portable(command: str) -> str:
    for name, folder in PLACES.items():
        command = command.replace(f"{folder}/", f"{name}/")
    return command


def local(command: str) -> str:
    for name, folder in PLACES.items():
        command = command.replace(f"{name}/", f"{folder}/")
    return command


@contextlib.contextmanager
def seed_for(one: Slice) -> Iterator[None]:
    """Each run of a slice makes other choices than the last one, unless the caller has set FULMAR_SEED.

    The gate has the usual seed, as in the CI.
    """
    given = os.environ.get("FULMAR_SEED")
    own = report.USUAL_SEED if one == slices.GATE else random.SystemRandom().randrange(1, 1 << 31)
    os.environ["FULMAR_SEED"] = given or str(own)
    try:
        yield
    finally:
        if not given:
            del os.environ["FULMAR_SEED"]


def present_code() -> str | None:
    """The commit that has the code of the checkout, if one has."""
    return None if last_runs.changed_files(ROOT) else last_runs.last_change(ROOT)


def check_committed() -> None:
    if changed := last_runs.changed_files(ROOT):
        raise SystemExit(
            f"tools/test: a slice is recorded for a commit, but these files differ from it:\n{changed}\n"
            "Commit them first. `tools/test PART` tests changes that are not committed, and records nothing."
        )


def not_recorded(name: str) -> Record:
    why = "the checkout changed during the run, so nobody knows which code was tested"
    return Record("FAIL", f"{name} is not recorded", why, again=f"tools/test --slice {name}")


def head() -> str:
    return last_runs.git(ROOT, "rev-parse", "--short=12", "HEAD")


def repeat(failure: Failure, log: pathlib.Path, limit: float) -> Record:
    started, command = time.monotonic(), local(failure.again)
    print(f"== again: {command}", flush=True)
    status, _, records = run.watch(["bash", "-c", command], log, limit)
    word, text = ("FAIL", "it still fails") if status else ("PASS", "")
    if len(records) == 1 and records[0].name.endswith(report.NO_TEST):
        word, text = "PASS", "there is no such case any more"
    elif not status and (skipped := [record for record in records if record.word == "SKIP"]):
        word, text = "SKIP", skipped[0].text
    return Record(word, failure.case, text, time.monotonic() - started, command, report.short(log))


def repeat_each(one: Slice, failures: list[Failure]) -> dict[Failure, Record]:
    """Runs each alone, with its own seed."""
    deadline, by_command = time.monotonic() + LIMIT_SECONDS, {}
    for failure in failures:
        if failure.again not in by_command:
            log = LOGS / "slices" / one.name / f"again-{len(by_command) + 1}.log"
            by_command[failure.again] = repeat(failure, log, max(deadline - time.monotonic(), 0))
    return {failure: dataclasses.replace(by_command[failure.again], name=failure.case) for failure in failures}


def open_failures(one: Slice) -> list[Failure]:
    last = last_runs.read(ROOT).get(one.name)
    return last.open_failures if last else []


def failure_of(record: Record) -> Failure:
    return Failure(record.name, portable(record.again) if record.is_case else "", skipped=record.word == "SKIP")


def run_slice(one: Slice) -> run.Outcome:
    check_committed()
    code, commit, earlier = present_code(), head(), open_failures(one)
    print(f"== the slice {one.name}: {one.what}", flush=True)
    with seed_for(one):
        outcome, seed = run.run_parts(one.parts, LOGS / "slices" / one.name, LIMIT_SECONDS), report.seed()
    outcome.table.insert(0, f"the slice {one.name}, with FULMAR_SEED={seed}:")

    # Another seed may have passed a fault by, so an earlier failure stands until it passes with its own.
    failed = {record.name for record in outcome.records if record.word == "FAIL"}
    with_other_seeds = [failure for failure in earlier if not failure.again.startswith(f"FULMAR_SEED={seed} ")]
    repeated = repeat_each(
        one, [failure for failure in with_other_seeds if failure.again and failure.case not in failed]
    )
    outcome.records += [dataclasses.replace(bad, word="FAIL") for bad in repeated.values() if bad.word != "PASS"]

    if present_code() != code:
        outcome.records.append(not_recorded(one.name))
        return outcome
    result = Run(
        commit=commit,
        ended=f"{datetime.datetime.now(datetime.UTC):%Y-%m-%dT%H:%M:%S.%fZ}",
        seed=seed,
        passed=outcome.count("PASS"),
        expected_failures=sum(record.expected_failure for record in outcome.records),
        failed=outcome.count("FAIL"),
        skipped=outcome.count("SKIP"),
        minutes=round(outcome.test_seconds / 60, 1),
        minutes_to_build=round(outcome.build_seconds / 60, 1),
        failures=[failure_of(record) for record in outcome.records if record.word != "PASS"],
    )
    last_runs.update(ROOT, one.name, lambda _: result)
    return outcome


def run_failures(one: Slice, failures: list[Failure]) -> run.Outcome:
    """The record notes those that pass now."""
    check_committed()
    code, commit, took = present_code(), head(), run.stopwatch()
    print(f"== what failed in the slice {one.name}:", flush=True)
    run.prepare(one.parts)  # if this fails, so do the cases
    repeated = repeat_each(one, failures)
    records = list(repeated.values())
    table = [f"what failed in the slice {one.name}:", run.row("again", records, took())]
    if present_code() != code:
        return run.Outcome([*records, not_recorded(one.name)], table)

    def mend(failure: Failure) -> Failure:
        is_mended = failure in repeated and repeated[failure].word == "PASS"
        return dataclasses.replace(failure, mended_in=commit) if is_mended else failure

    last_runs.update(ROOT, one.name, lambda now: dataclasses.replace(now, failures=list(map(mend, now.failures))))
    return run.Outcome(records, table)


def due() -> Iterator[run.Outcome]:
    for one in slices.BY_NAME.values():
        if failures := open_failures(one):
            yield run_failures(one, failures) if all(failure.again for failure in failures) else run_slice(one)
    yield run_slice(last_runs.oldest(last_runs.read(ROOT)))


def full() -> Iterator[run.Outcome]:
    if not (missing := freeze.missing(ROOT)):
        print("Every slice has passed already; `tools/test --status` shows when.")
    for name in missing:
        yield run_slice(slices.BY_NAME[name])


def state_of(failure: Failure) -> str:
    return "skipped" if failure.skipped else f"passes alone on {failure.mended_in}" if failure.mended_in else "open"


def status() -> str:
    """A table of the record, and what --due and a release would do with it."""
    runs = last_runs.read(ROOT)
    lines = [f"{'slice':22}{'last run':12}{'commit':14}{'minutes':>7}  result"]
    for name, one in slices.BY_NAME.items():
        if not (last := runs.get(name)):
            lines.append(f"{name:22}{'never':35}({one.what})")
            continue
        counts = f"{last.passed} passed, {last.failed} failed, {last.skipped} skipped"
        lines.append(f"{name:22}{last.ended[:10]:12}{last.commit:14}{last.minutes:7.0f}  {counts}")
        lines += [f"    {state_of(failure)}: {failure.case}" for failure in last.failures]
    failed = sum(len(last.open_failures) for last in runs.values())
    first = f"the open failures ({failed}), and then " if failed else ""
    lines += ["", f"--due runs {first}the slice {last_runs.oldest(runs).name}."]
    lines.append(f"--full runs {', '.join(freeze.missing(ROOT)) or 'nothing'}.")
    return "\n".join([*lines, *(f"No freeze holds: {fault}." for fault in freeze.required_commits(ROOT)[1])])
