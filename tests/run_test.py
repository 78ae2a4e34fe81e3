"""The runner itself: a failure of any kind shows in the result, with the way to repeat it."""

import contextlib
import io
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import ctest
import promises
import report
import run


def records_of(program, limit=60):
    """What tools/test makes of a part whose runner is this program."""
    head = "import os, signal, sys; sys.path.insert(0, 'tests'); import ctest, report; r = report.Report()\n"
    with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stdout(io.StringIO()):
        return run.run([sys.executable, "-c", head + program], pathlib.Path(folder) / "part.log", limit)


def words_of(program):
    return [record.word for record in records_of(program)]


PART = """
import os, report
def skip(): raise report.Skip("why not")
def pytest_cases():
    runs = {"good": lambda: "a note", "bad": lambda: 1 / 0, "skipped": skip, "crash": lambda: os._exit(1)}
    runs["program"] = lambda: [report.Record("PASS", "first"), report.Record("FAIL", "second")]
    return [report.Case(name, run, f"repeat {name}") for name, run in runs.items()]
"""


def records_of_pytest(*options):
    """What tools/test makes of a part that pytest runs, and whose conftest.py is PART."""
    with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stdout(io.StringIO()):
        part = pathlib.Path(folder, "tests", "part")
        part.mkdir(parents=True)
        for path in (*report.ROOT.glob("tests/*.py"), report.ROOT / "tests/pytest.ini"):
            shutil.copy(path, part.parent)
        (part / "conftest.py").write_text(PART)
        return run.run([shutil.copy(report.ROOT / "tests/torture/run", part), "--bin=.", *options], part / "log", 60)


@mock.patch.dict(os.environ, FULMAR_SEED="77")
class RunnerTest(unittest.TestCase):
    def test_a_failure_ends_the_output_with_its_command_seed_and_log(self):
        records = records_of("r.line('FAIL', 'a', 'why', again=report.command_line('x', 'a b')); sys.exit(r.finish())")
        failure, again, log, last = run.summary(records, []).splitlines()[-4:]
        self.assertEqual((failure, last), ("FAIL a: why", "0 passed, 1 failed"))
        self.assertEqual(again.strip(), "again: FULMAR_SEED=77 x 'a b'")
        self.assertRegex(log, r"log: .*part\.log")

    def test_a_skip_is_named_and_counted(self):
        records = records_of("r.line('SKIP', 'a', 'why'); sys.exit(r.finish())")
        self.assertTrue(run.summary(records, []).endswith("SKIP a: why\n0 passed, 0 failed, 1 skipped"))

    def test_the_slowest_test_comes_first(self):
        records = [report.Record("PASS", name, seconds=len(name)) for name in ("a", "ccc", "bb")]
        self.assertRegex(run.summary(records, []), r"slowest tests:\n.* ccc\n.* bb\n.* a\n")

    def test_a_runner_that_does_not_end_properly_fails(self):
        self.assertEqual(words_of("r.line('PASS', 'a'); sys.exit(r.finish())"), ["PASS"])
        self.assertEqual(words_of("r.line('PASS', 'a')"), ["PASS", "FAIL"])
        self.assertEqual(words_of("r.line('PASS', 'a'); r.finish(); sys.exit(3)"), ["PASS", "FAIL"])
        self.assertEqual(words_of("sys.exit(r.finish())"), ["FAIL"])
        self.assertEqual(words_of("print('0 passed, 1 failed, 0 skipped')"), ["FAIL"])

    def test_pytest_reports_every_outcome_also_from_its_workers(self):
        records = {record.name: record for record in records_of_pytest("--numprocesses=1")}
        wanted = {"good": "PASS", "bad": "FAIL", "skipped": "SKIP", "crash": "FAIL", "first": "PASS", "second": "FAIL"}
        self.assertEqual({name: record.word for name, record in records.items()}, wanted)
        self.assertEqual(records["bad"].again, "repeat bad")

    def test_pytest_fails_if_it_runs_nothing(self):
        self.assertEqual([record.text for record in records_of_pytest("--only=nothing")], ["it matches none"])

    def test_a_runner_that_hangs_is_ended(self):
        self.assertEqual(records_of("signal.pause()", limit=0.2)[0].text, "no result within 0.2 s")

    def test_a_program_that_crashes_before_its_report_fails(self):
        (record,) = ctest.records_of("a", pathlib.Path("no-such.json"), True, again=lambda **_: "", log="")
        self.assertEqual((record.word, record.name), ("FAIL", "a"))

    def test_without_a_seed_every_program_of_a_part_gets_the_usual_one(self):
        del os.environ["FULMAR_SEED"]
        program = "r.line('PASS', os.popen('echo $FULMAR_SEED').read().strip()); r.finish()"
        self.assertEqual(records_of(program)[0].name, str(report.USUAL_SEED))

    def test_names_survive_the_shell(self):
        name = "a broker's $HOME; `id` (and *)"
        self.assertEqual(subprocess.getoutput(report.command_line("printf", "%s", name)), name)

    def test_a_promise_without_a_test_is_found(self):
        self.assertEqual(list(promises.PROMISES), [part.name for part in run.GATE])
        self.assertEqual(promises.unguarded("checks", ["layers"]), ["linters and type checks"])


if __name__ == "__main__":
    unittest.main()
