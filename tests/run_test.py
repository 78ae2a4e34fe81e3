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
import parts
import promises
import report
import run
from previous import accepted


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
LIMIT = "Some tests fail"
LIMITS = f"""
import known_limits, report
def body(failure=""):
    assert not failure, failure
def expecting(heading, failure):
    return lambda: known_limits.known_limit(heading, "^the usual")(body)(failure)
def pytest_cases():
    runs = dict(met=expecting("{LIMIT}", "the usual failure"), gone=expecting("{LIMIT}", ""))
    runs.update(other=expecting("{LIMIT}", "another failure"), unknown=expecting("Some tests", "the usual failure"))
    return [report.Case(name, run, "") for name, run in runs.items()]
"""
MANY = """
import report
def pytest_cases():
    return [report.Case(str(number), lambda: None, "", older=number < 3) for number in range(20)]
"""


def records_of_pytest(*options, part=PART):
    """What tools/test makes of a part that pytest runs, and whose conftest.py has this text."""
    with tempfile.TemporaryDirectory() as root, contextlib.redirect_stdout(io.StringIO()):
        folder, page = pathlib.Path(root, "tests", "part"), pathlib.Path(root, "docs", "limits.md")
        folder.mkdir(parents=True)
        for path in (*report.ROOT.glob("tests/*.py"), *report.ROOT.glob("tests/*pytest*")):
            shutil.copy(path, folder.parent)
        (folder / "conftest.py").write_text(part)
        pathlib.Path(root, "build").mkdir()
        pathlib.Path(root, "build", "tools").symlink_to(report.ROOT / "build" / "tools")
        page.parent.mkdir()
        page.write_text(f"### {LIMIT}\n")
        return run.run(
            [shutil.copy(report.ROOT / "tests/torture/run", folder), "--bin=.", *options], folder / "log", 60
        )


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
        self.assertEqual(list(promises.PROMISES), [part.name for part in parts.GATE])
        self.assertEqual(promises.unguarded("checks", ["layers", "the page passes"]), ["linters and type checks"])

    def test_the_readmes_command_needs_no_linter_and_no_second_compiler(self):
        self.assertEqual({preset for part in parts.USUAL for preset in part.builds}, {"release"})
        self.assertFalse(
            {"lint", "fuzz", "tidy"} & {name for part in parts.USUAL for name in [*part.needs, *part.wants]}
        )

    def test_a_known_limit_is_expected_until_it_is_gone(self):
        records = {record.name: record for record in records_of_pytest("--numprocesses=0", part=LIMITS)}
        self.assertRegex(str(records["met"]), f'^XFAIL met .*: the known limit "{LIMIT}"$')
        self.assertEqual([record.word for record in records.values()], ["PASS", "FAIL", "FAIL", "FAIL"])
        self.assertIn("is gone", records["gone"].text)
        self.assertIn("another failure", records["other"].text)
        self.assertIn("has no limit called", records["unknown"].text)

    def test_shares_divide_the_cases_of_a_part(self):
        shares = [records_of_pytest("--numprocesses=0", f"--share={number}/2", part=MANY) for number in (1, 2)]
        self.assertEqual(sorted(int(record.name) for share in shares for record in share), list(range(20)))

    def test_cases_with_older_programs_can_run_apart(self):
        only, none = (records_of_pytest("--numprocesses=0", f"--older={how}", part=MANY) for how in ("only", "none"))
        self.assertEqual([int(record.name) for record in only + none], list(range(20)))
        self.assertEqual(len(only), 3)


class PreviousReleaseTest(unittest.TestCase):
    def release(self, text, cases='case = "a"'):
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "release.toml")
        path.write_text(f'commit = "abc"\n[[accepted]]\n{cases}\n{text}')
        return accepted.read(path)

    def test_only_the_listed_failure_of_a_listed_case_is_accepted(self):
        release = self.release('failure = "got 2"\ncorrected = "it wanted 1"')
        for said, wanted in (
            (("FAIL", "a", "got 2"), "PASS"),
            (("FAIL", "a", "got 3"), "FAIL"),
            (("FAIL", "b", "got 2"), "FAIL"),
            (("SKIP", "a", "got 2"), "SKIP"),
            (("PASS", "a"), "FAIL"),
            (("PASS", "b"), "PASS"),
        ):
            self.assertEqual(release.judge(report.Record(*said)).word, wanted, said)

    def test_a_case_whose_timing_decides_may_pass_but_not_fail_otherwise(self):
        release = self.release('failure = "got 2"\ncorrected = "it wanted 1"\nsometimes = true')
        said = (("PASS", "a"), ("FAIL", "a", "got 2"), ("FAIL", "a", "got 3"))
        self.assertEqual([release.judge(report.Record(*one)).word for one in said], ["PASS", "PASS", "FAIL"])

    def test_retired_cases_may_skip_themselves_only_for_the_listed_reason(self):
        release = self.release('failure = "not built"\nretired = "older programs"', cases='cases = ["a", "b"]')
        said = (("SKIP", "a", "not built"), ("FAIL", "b", "not built"), ("SKIP", "b", "no mount"), ("PASS", "a"))
        self.assertEqual([release.judge(report.Record(*one)).word for one in said], ["PASS", "PASS", "SKIP", "FAIL"])

    def test_nothing_is_accepted_for_another_reason(self):
        for text in (
            'failure = "x"',
            'failure = "x"\ndocumented = "y"',
            'corrected = "y"',
            'failure = ""\ngenerated = "y"',
        ):
            self.assertRaises(SystemExit, self.release, text)

    def test_the_real_list_can_be_read(self):
        self.assertRegex(accepted.read(report.ROOT / "tests/previous/release.toml").commit, "^[0-9a-f]{7,40}$")


class CiTest(unittest.TestCase):
    def ci(self, usual, rest):
        """The exit status and last line of .ci/run, if its two calls of tools/test do that."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(report.ROOT / ".ci", root / ".ci")
        (root / "tools").mkdir()
        script = f'#!/bin/sh\ncase "$*" in "") {usual};; "--gate checks sanitizers") {rest};; esac\n'
        (root / "tools/test").write_text(script)
        (root / "tools/test").chmod(0o755)
        done = subprocess.run([root / ".ci/run"], capture_output=True, text=True, check=False)
        return done.returncode, done.stdout.splitlines()[-1]

    def test_it_passes_only_if_both_calls_pass_everything(self):
        good = "echo 2 passed, 0 failed"
        self.assertEqual(self.ci(good, good), (0, "4 passed, 0 failed"))
        self.assertEqual(self.ci("echo 1 passed, 1 failed; exit 1", good), (1, "3 passed, 1 failed"))
        self.assertEqual(self.ci(good, "echo 1 passed, 0 failed, 1 skipped"), (1, "3 passed, 0 failed, 1 skipped"))
        self.assertEqual(self.ci(good, "echo crashed"), (1, "2 passed, 1 failed"))
        self.assertEqual(self.ci(good, "exit 1")[0], 1)

    def test_its_two_calls_are_the_whole_gate(self):
        self.assertEqual([part.name for part in parts.GATE if part not in parts.USUAL], ["checks", "sanitizers"])


if __name__ == "__main__":
    unittest.main()
