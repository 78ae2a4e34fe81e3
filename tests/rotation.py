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
def fresh_seed() -> Iterator[None]:
    """Each run of a slice makes other choices than the last one, unless the caller has set FULMAR_SEED."""
    given = os.environ.get("FULMAR_SEED")
    os.environ["FULMAR_SEED"] = given or str(random.SystemRandom().randrange(1, 1 << 31))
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


def run_slice(one: Slice) -> run.Outcome:
    check_committed()
    code, commit = present_code(), head()
    print(f"== the slice {one.name}: {one.what}", flush=True)
    # The gate has the usual seed, as in the CI.
    with contextlib.nullcontext() if one == slices.GATE else fresh_seed():
        outcome, seed = run.run_parts(one.parts, LOGS / "slices" / one.name, LIMIT_SECONDS), report.seed()
    outcome.table.insert(0, f"the slice {one.name}, with FULMAR_SEED={seed}:")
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
        failures=[Failure(bad.name, portable(bad.again)) for bad in outcome.records if bad.word != "PASS"],
    )
    last_runs.update(ROOT, one.name, lambda _: result)
    return outcome


def repeat_failure(failure: Failure, log: pathlib.Path, limit: float) -> Record:
    started, command = time.monotonic(), local(failure.again)
    print(f"== again: {command}", flush=True)
    status, _, records = run.watch(["bash", "-c", command], log, limit)
    skipped = [record.text for record in records if record.word == "SKIP"]
    word, text = ("FAIL", "it still fails") if status else ("SKIP", skipped[0]) if skipped else ("PASS", "")
    return Record(word, failure.case, text, time.monotonic() - started, command, report.short(log))


def repeat_failures(one: Slice, last: Run) -> run.Outcome:
    """Repeats each open failure alone, with its seed. The record notes those that pass now."""
    check_committed()
    code, commit, took = present_code(), head(), run.stopwatch()
    print(f"== what failed in the slice {one.name} on {last.commit}", flush=True)
    run.prepare(one.parts)  # if this fails, so do the cases
    deadline, by_command = time.monotonic() + LIMIT_SECONDS, {}
    for failure in last.open_failures:
        if failure.again not in by_command:
            log = LOGS / "slices" / one.name / f"again-{len(by_command) + 1}.log"
            by_command[failure.again] = repeat_failure(failure, log, max(deadline - time.monotonic(), 0))
    records = [dataclasses.replace(by_command[failure.again], name=failure.case) for failure in last.open_failures]
    table = [f"what failed in the slice {one.name}:", run.row("again", records, took())]
    if present_code() != code:
        return run.Outcome([*records, not_recorded(one.name)], table)

    def mend(failure: Failure) -> Failure:
        is_mended = failure in last.open_failures and by_command[failure.again].word == "PASS"
        return dataclasses.replace(failure, mended_in=commit) if is_mended else failure

    last_runs.update(ROOT, one.name, lambda now: dataclasses.replace(now, failures=list(map(mend, now.failures))))
    return run.Outcome(records, table)


def due() -> Iterator[run.Outcome]:
    runs = last_runs.read(ROOT)
    for one in slices.BY_NAME.values():
        if one.name in runs and runs[one.name].open_failures:
            yield repeat_failures(one, runs[one.name])
    yield run_slice(last_runs.oldest(runs))


def status() -> str:
    """A table of the record, and what --due and a release would do with it."""
    runs = last_runs.read(ROOT)
    lines = [f"{'slice':20}{'last run':12}{'commit':14}{'minutes':>7}  result"]
    for name, one in slices.BY_NAME.items():
        if not (last := runs.get(name)):
            lines.append(f"{name:20}{'never':35}({one.what})")
            continue
        counts = f"{last.passed} passed, {last.failed} failed, {last.skipped} skipped"
        lines.append(f"{name:20}{last.ended[:10]:12}{last.commit:14}{last.minutes:7.0f}  {counts}")
        for failure in last.failures:
            lines.append(
                f"    {f'passes alone on {failure.mended_in}' if failure.mended_in else 'open'}: {failure.case}"
            )
    failed = sum(len(last.open_failures) for last in runs.values())
    lines += [
        "",
        f"--due runs {f'the open failures ({failed}), and then ' if failed else ''}the slice {last_runs.oldest(runs).name}.",
    ]
    faults, missing = freeze.earliest_commits(ROOT)[1], freeze.missing(ROOT)
    lines.append(f"--full runs {', '.join(missing) or 'nothing'}.")
    lines += [f"No freeze holds: {fault}." for fault in faults]
    return "\n".join(lines if faults or missing else [*lines, "This commit can be released."])
