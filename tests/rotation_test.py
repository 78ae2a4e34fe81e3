"""The slices, their record and the rule for a release: tools/test and tools/release in a clone with imitated parts."""

import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

import last_runs
import parts
import slices
from report import RESULTS_VARIABLE, ROOT

NAMES = [one.name for one in slices.SLICES]
TOOLS = ["install-deps", "build", "build-console", "build-profiled", "build-released", "package"]
# Each part has two tests. The file build/planted/PART says what happens to the second: FAIL, SKIP, or a command.
RUNNER = """#!/usr/bin/env -S python3 -S
import os, pathlib, sys
if {"--build", "--install-only", "--only=the_image_is_built"} & set(sys.argv):
    sys.exit()
sys.path.insert(0, "tests")
import report
part = pathlib.Path(__file__).parent.name
planted = pathlib.Path("build/planted", part)
word, result = planted.read_text() if planted.exists() else "PASS", report.Report()
if word not in result.counts:
    word = "FAIL" if os.system(word) else "PASS"
if "--alone" in sys.argv and os.path.exists("build/planted/renamed"):
    sys.exit(result.finish())
if "--alone" not in sys.argv:
    result.line("PASS", "first")
again = report.command_line(f"tests/{part}/run", "--alone", LOG=report.ROOT / "log", CACHE=pathlib.Path.home() / "cache")
result.line(word, "second", again=again)
sys.exit(result.finish())
"""
# A few slices of real parts are enough, and much quicker.
FEW_SLICES = """
SLICES[:] = [BY_NAME[name] for name in ("console", "explore", "lint")]
GATE = Slice("gate", "", [parts.FUZZ])
BY_NAME = {one.name: one for one in [GATE, *SLICES]}
"""


class Clone(unittest.TestCase):
    more_of_slices = FEW_SLICES

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for name in (
            "tools/test",
            "tools/release",
            "tools/environment",
            "VERSION",
            ".gitignore",
            "tests/previous/release.toml",
        ):
            self.write(name, (ROOT / name).read_text())
        for path in ROOT.glob("tests/*.py"):
            self.write(f"tests/{path.name}", path.read_text())
        self.write("tests/slices.py", (ROOT / "tests/slices.py").read_text() + self.more_of_slices)
        self.write("tests/promises.py", f"{(ROOT / 'tests/promises.py').read_text()}\nunguarded = lambda *_: []")
        self.write(last_runs.PATH, "{}")
        for name in TOOLS:
            self.write(f"tools/{name}", "#!/bin/sh\n")
        for path in ROOT.glob("tests/*/run"):
            self.write(path.relative_to(ROOT), RUNNER)
        self.git("init")
        self.commit("the first commit")

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def git(self, *arguments):
        return last_runs.git(self.root, "-c", "user.name=test", "-c", "user.email=test@localhost", *arguments)

    def commit(self, message):
        self.git("add", ".")
        self.git("commit", "--allow-empty", "--message", message)
        return self.git("rev-parse", "--short=12", "HEAD")

    def change(self, message):
        self.write("code", message)
        return self.commit(message)

    def freeze(self):
        return self.commit(f"freeze\n\nFreeze: {(ROOT / 'VERSION').read_text()}")

    def call(self, *command, **variables):
        environment = {
            name: value for name, value in os.environ.items() if name not in ("FULMAR_SEED", RESULTS_VARIABLE)
        }
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.run(command, cwd=self.root, env=environment | variables, check=False, **pipes)

    def run_tests(self, *arguments, status=0, **variables):
        """Returns what ran, in its order."""
        done = self.call("tools/test", *arguments, **variables)
        self.assertEqual(done.returncode, status, done.stdout)
        self.said = done.stdout
        return re.findall(r"^== (?:the slice )?((?:what failed in the slice )?[\w-]+):", done.stdout, re.MULTILINE)

    def refusal(self):
        """The reasons for which tools/release refuses, once the record is committed."""
        self.commit("the record")
        said = self.call("tools/release").stdout
        return said.splitlines()[1:-1] if " is not ready:" in said else []

    def runs(self):
        return last_runs.read(self.root)


class RecordTest(Clone):
    def test_a_run_is_recorded_with_its_commit_seed_and_counts(self):
        self.run_tests("--slice", "lint", FULMAR_SEED="77")

        (name, run), commit = *self.runs().items(), self.git("rev-parse", "--short=12", "HEAD")
        self.assertEqual((name, run.commit, run.seed, run.passed, run.has_passed), ("lint", commit, 77, 2, True))

    def test_each_run_draws_its_own_seed(self):
        self.run_tests("--slice", "lint", "console")

        self.assertNotEqual(self.runs()["lint"].seed, self.runs()["console"].seed)

    def test_slices_come_due_in_turn(self):
        self.run_tests("--slice", "explore")

        self.assertEqual([self.run_tests("--due") for _ in range(3)], [["console"], ["lint"], ["explore"]])

    def test_a_failure_comes_first_until_it_passes_alone(self):
        self.write("build/planted/checks", "FAIL")
        self.run_tests("--slice", "lint", status=1)
        first = ["what failed in the slice lint", "again"]

        self.assertEqual([failure.case for failure in self.runs()["lint"].failures], ["checks: second"])
        self.assertEqual(self.run_tests("--due", status=1), [*first, "console"])
        self.assertIn(f"again: FULMAR_SEED={self.runs()['lint'].seed} LOG={self.root}/log ", self.said)
        self.write("build/planted/checks", "PASS")
        self.assertEqual(self.run_tests("--due"), [*first, "explore"])
        self.assertFalse(self.runs()["lint"].has_passed)
        self.assertEqual(self.run_tests("--due"), ["lint"])

    def test_a_skip_is_no_pass(self):
        self.write("build/planted/checks", "SKIP")
        self.run_tests("--slice", "lint", status=1)

        self.assertEqual([failure.case for failure in self.runs()["lint"].failures], ["checks: second"])
        self.assertIn("the slice lint: in its last run, 0 failed and 1 were skipped", self.refusal())

    def test_a_run_with_the_seed_of_a_failure_is_its_repetition(self):
        self.write("build/planted/checks", "test $FULMAR_SEED != 7")
        self.run_tests("--slice", "lint", status=1, FULMAR_SEED="7")
        self.write("build/planted/checks", "PASS")

        self.assertEqual(self.run_tests("--slice", "lint", FULMAR_SEED="7"), ["lint"])
        self.assertTrue(self.runs()["lint"].has_passed)

    def test_another_seed_does_not_erase_a_failure(self):
        self.write("build/planted/checks", "test $FULMAR_SEED != 7")
        self.run_tests("--slice", "lint", status=1, FULMAR_SEED="7")
        for _ in range(2):
            self.assertEqual(self.run_tests("--slice", "lint", status=1, FULMAR_SEED="8"), ["lint", "again"])
            (failure,) = self.runs()["lint"].open_failures
            self.assertRegex(failure.again, r"^FULMAR_SEED=7 LOG=\$ROOT/log ")
        self.write("build/planted/checks", "PASS")
        self.run_tests("--slice", "lint")

        self.assertTrue(self.runs()["lint"].has_passed)

    def test_the_failure_of_a_case_that_is_gone_ends(self):
        self.write("build/planted/checks", "FAIL")
        self.run_tests("--slice", "lint", status=1)
        self.write("build/planted/renamed", "")
        self.run_tests("--due")

        self.assertEqual(self.runs()["lint"].open_failures, [])

    def test_branches_that_have_run_neighbouring_slices_merge(self):
        self.run_tests("--slice", "lint")
        base = self.commit("the first record")
        self.run_tests("--slice", "console")
        theirs = self.commit("their record")
        self.git("reset", "--hard", base)
        self.run_tests("--slice", "explore")
        self.commit("our record")
        self.git("merge", "--no-edit", theirs)

        self.assertEqual(list(self.runs()), ["console", "explore", "lint"])

    def test_after_a_failed_build_the_whole_slice_comes_first(self):
        self.write("tools/build", "#!/bin/sh\nexit 1")
        self.commit("break the build")
        self.run_tests("--slice", "lint", status=1)
        self.git("checkout", "HEAD~", "--", "tools/build")
        self.commit("mend the build")

        self.assertEqual(self.run_tests("--due"), ["lint", "console"])

    def test_a_slice_that_takes_too_long_fails(self):
        self.write("tests/slices.py", f"{(self.root / 'tests/slices.py').read_text()}LIMIT_SECONDS = 1")
        self.commit("a short limit")
        self.write("build/planted/checks", "sleep 600")
        self.run_tests("--slice", "lint", status=1)

        self.assertEqual([failure.case for failure in self.runs()["lint"].failures], ["checks: its runner"])

    def test_the_record_names_no_folder_of_the_machine(self):
        self.write("build/planted/checks", "FAIL")
        self.run_tests("--slice", "lint", status=1, HOME="/home/somebody")

        self.assertIn(" LOG=$ROOT/log CACHE=$HOME/cache ", self.runs()["lint"].failures[0].again)

    def test_only_a_commit_is_recorded(self):
        self.write("code", "not committed")
        self.assertEqual(self.run_tests("--slice", "lint", status=1), [])
        self.commit("code")
        self.write("build/planted/checks", "echo more >code")

        self.assertEqual(self.run_tests("--slice", "lint", status=1), ["lint"])
        self.assertEqual(self.runs(), {})

    def test_an_interrupted_slice_is_not_recorded(self):
        self.write("build/planted/checks", "kill $(ps -o ppid= $PPID); sleep 600")
        self.run_tests("--slice", "console", "lint", status=143)

        self.assertEqual(list(self.runs()), ["console"])

    def test_an_edit_by_hand_is_noticed(self):
        self.write("build/planted/checks", "FAIL")
        self.run_tests("--slice", "lint", status=1)
        record = json.loads((self.root / last_runs.PATH).read_text())
        record["lint"].update(failed=0, failures=[])
        self.write(last_runs.PATH, json.dumps(record))

        self.assertEqual(self.run_tests("--slice", "console", status=1), [])
        self.assertIn("the entry of lint does not match its checksum", self.said)
        self.assertIn("does not match its checksum", self.refusal()[0])

    def test_the_gate_and_single_parts_leave_the_record_alone(self):
        self.run_tests("--gate")
        self.run_tests("fuzz")

        self.assertEqual(self.git("status", "--short"), "")


class ReleaseTest(Clone):
    def test_a_release_needs_a_freeze_and_then_every_slice(self):
        everything = ["gate", "console", "explore", "lint"]
        self.assertEqual(self.run_tests("--full"), everything)
        self.assertEqual(self.run_tests("--full"), [])
        self.assertRegex("".join(self.refusal()), "^no commit has the trailer `Freeze: [^`]*`$")
        freeze = self.freeze()

        self.assertEqual(self.refusal(), [f"the slice {name}: it has not run since {freeze}" for name in everything])
        self.assertEqual(self.run_tests("--full"), everything)
        self.assertIn("not committed", self.call("tools/release").stdout)
        self.assertEqual(self.refusal(), [])

    def test_a_failure_stops_the_release_until_its_fix_has_repeated_the_gate_and_the_slice(self):
        self.freeze()
        self.write("build/planted/explore", "FAIL")
        self.run_tests("--full", status=1)
        self.assertEqual(self.refusal(), ["the slice explore: in its last run, 1 failed and 0 were skipped"])
        self.write("build/planted/explore", "PASS")
        self.change("a fix\n\nFound-by: explore")

        self.assertEqual(self.run_tests("--full"), ["gate", "explore", "again"])
        self.assertEqual(self.refusal(), [])

    def test_a_fix_repeats_a_slice_that_had_passed(self):
        self.freeze()
        self.run_tests("--full")
        fix = self.change("a fix\n\nFound-by: lint")

        self.assertEqual(self.refusal(), [f"the slice {name}: it has not run since {fix}" for name in ("gate", "lint")])

    def test_a_merge_is_judged_by_the_commits_that_it_brings(self):
        freeze = self.freeze()
        fix = self.change("a fix\n\nFound-by: lint")
        self.git("reset", "--hard", freeze)
        self.run_tests("--full")
        self.commit("the record")
        self.git("merge", "--no-edit", fix)

        self.assertEqual(self.refusal(), [f"the slice {name}: it has not run since {fix}" for name in ("gate", "lint")])

    def test_a_merge_that_changes_more_is_no_fix(self):
        freeze = self.freeze()
        fix = self.change("a fix\n\nFound-by: lint")
        self.git("reset", "--hard", freeze)
        self.git("merge", "--no-ff", "--no-commit", fix)
        merge = self.change("a merge with a feature")

        self.assertRegex(self.refusal()[0], f"^{merge} .* came after the freeze")

    def test_any_other_change_needs_a_new_freeze(self):
        for message in ("a feature", "a fix\n\nFound-by: no-such-slice"):
            self.freeze()
            self.assertEqual(len(self.run_tests("--full")), 4)
            self.assertEqual(self.refusal(), [])
            commit = self.change(message)
            self.run_tests("--full")

            self.assertRegex("".join(self.refusal()), f"^{commit} .* came after the freeze, but names no slice")

    def test_the_freeze_of_another_version_does_not_count(self):
        self.freeze()
        self.write("VERSION", "99.0.0\n")
        self.commit("the next version\n\nFound-by: gate")
        self.run_tests("--full")

        self.assertEqual(self.refusal(), ["no commit has the trailer `Freeze: 99.0.0`"])

    def test_a_pass_on_a_commit_that_was_rewritten_does_not_count(self):
        self.freeze()
        tested = self.change("a fix\n\nFound-by: lint")
        self.run_tests("--full")
        self.git("commit", "--amend", "--message", "another fix\n\nFound-by: lint")

        self.assertIn(f"the slice console: it passed on {tested}, which is not in this history", self.refusal())


class RealSlicesTest(Clone):
    more_of_slices = ""

    def test_full_and_the_hosted_workflow_run_the_same_slices(self):
        self.assertEqual(self.run_tests("--full"), ["gate", *NAMES])
        self.assertEqual(json.loads(self.call("python3", "tests/slices.py").stdout), ["gate", *NAMES])
        self.assertIn("$(python3 tests/slices.py)", (ROOT / ".github/workflows/ci.yml").read_text())


class TableTest(unittest.TestCase):
    def arguments(self, folder, option):
        """The values that the slices give this option of a part's runner."""
        own = [part for one in slices.SLICES for part in one.parts if (part.folder or part.name) == folder]
        return {word.partition("=")[2] for part in own for word in part.arguments if word.startswith(f"{option}=")}

    def choices(self, folder, option):
        command = [ROOT / "tests" / folder / "run", "--bin=.", f"{option}=?"]
        said = subprocess.run(command, capture_output=True, text=True, check=False).stderr
        return set(re.findall(r"[\w-]+", said.partition("choose from")[2].partition(")")[0]))

    def test_every_part_is_in_a_slice(self):
        folders = {part.folder or part.name for one in slices.SLICES for part in one.parts}
        self.assertEqual(folders, {path.parent.name for path in ROOT.glob("tests/*/run")})

    def test_every_mode_group_and_sanitizer_is_in_a_slice(self):
        for folder, option in (("interop", "--mode"), ("deploy", "--group"), ("sanitizers", "--only")):
            self.assertEqual(self.arguments(folder, option), self.choices(folder, option))
        for folder in ("integration", "interop"):
            self.assertEqual(self.arguments(folder, "--older"), {"none", "only"})

    def test_no_slice_compiles_the_server_in_two_further_ways(self):
        for one in slices.SLICES:
            kinds = {kind for part in one.parts for kind in (*part.builds, part.programs)} - {"release"}
            kinds |= {"older" for part in one.parts if parts.BUILD_LAST_RELEASE in part.prepares}
            self.assertLessEqual(len(kinds), 1, one.name)

    def test_the_parts_of_a_slice_have_their_own_logs(self):
        for one in slices.BY_NAME.values():
            self.assertEqual(len({part.name for part in one.parts}), len(one.parts), one.name)

    def test_the_committed_record_is_as_the_runner_wrote_it(self):
        self.assertLessEqual(last_runs.read(ROOT).keys(), slices.BY_NAME.keys())


if __name__ == "__main__":
    unittest.main()
