"""The explorer finds rare failures, tells their causes apart, and names commands that repeat them."""

import contextlib
import io
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import explorer
import report

# Tries three seeds in a row, as the models do. Two of every eight fail, each in its own way.
MODEL = r"""
echo FULMAR_SEED=$FULMAR_SEED
for seed in $(seq $FULMAR_SEED $((FULMAR_SEED + ${FULMAR_WORLDS:-3} - 1))); do
  case $((seed % 8)) in 0) what="message $seed is lost" ;; 4) what="message $seed is late" ;; *) continue ;; esac
  printf 'a/model.cc:7: Failure\nValue of: well\n  Actual: false\nExpected: true\n'
  printf 'FULMAR_SEED=%s FULMAR_WORLDS=1\n%s\n[  FAILED  ] Model.Case\n' $seed "$what"
  exit 1
done
"""


def explored(script, runs):
    case, result = explorer.Case("a", ["sh", "-c", script]), mock.Mock()
    with tempfile.TemporaryDirectory() as logs, contextlib.redirect_stdout(io.StringIO()):
        explorer.explore([case], seconds=60, runs=runs, jobs=2)
        explorer.tell([case], result, pathlib.Path(logs))
    return case, result.line.call_args_list


class ExplorerTest(unittest.TestCase):
    def test_each_cause_is_told_once_with_the_one_seed_that_repeats_it(self):
        _, lines = explored(MODEL, runs=80)

        causes = sorted(line.args[2].split("runs: ")[1] for line in lines)
        self.assertEqual(causes, ["model.cc:7: message N is late", "model.cc:7: message N is lost"])
        for line in lines:
            self.assertIn("FULMAR_WORLDS=1", line.kwargs["again"].split()[:2])
            self.assertIn(line.args[2][-7:], subprocess.getoutput(line.kwargs["again"]))

    def test_a_seeded_test_gets_all_its_runs_and_another_one_only_the_first(self):
        self.assertEqual(explored("echo FULMAR_SEED=$FULMAR_SEED", runs=5)[0].runs, 5)
        self.assertEqual(explored("true", runs=5)[0].runs, 1)

    def test_a_test_that_skips_itself_has_not_passed(self):
        for words in ("[  SKIPPED ] A.B", "SKIP a: it needs grpcurl"):
            case, lines = explored(f"echo FULMAR_SEED=$FULMAR_SEED; echo '{words}'", runs=5)

            self.assertEqual((case.runs, [line.args[0] for line in lines]), (1, ["SKIP"]))

    def test_a_choice_without_a_seeded_test_is_called_so(self):
        _, lines = explored("true", runs=5)

        self.assertEqual([line.args for line in lines], [("FAIL", "the choice of tests", "none of them uses the seed")])

    def test_a_crash_is_a_failure(self):
        _, lines = explored("echo FULMAR_SEED=$FULMAR_SEED; echo check failed: 3 is 4; kill -9 $$", runs=2)

        self.assertEqual([line.args for line in lines], [("FAIL", "a", "2 of 2 runs: check failed: N is N")])

    def test_a_crash_without_a_word_is_named_by_its_signal(self):
        _, lines = explored("echo FULMAR_SEED=$FULMAR_SEED; echo all is well; kill -9 $$", runs=1)

        self.assertEqual(lines[0].args[2], "1 of 1 runs: ended by SIGKILL")

    def test_the_cause_of_a_list_of_problems_is_its_first_and_settings_may_precede_the_seed(self):
        output = 'b.cc:1: Failure\n  Actual: { "2 failed", "more" }, whose size is 2\nFULMAR_STORMS=1 FULMAR_SEED=5\n'

        self.assertEqual(explorer.cause_of(output), "b.cc:1: N failed")
        self.assertEqual(explorer.HINT.findall(output), ["FULMAR_STORMS=1 FULMAR_SEED=5"])

    def test_the_cause_of_a_comparison_is_the_text_that_was_compared(self):
        output = (
            'b.cc:1: Failure\nExpected equality of these values:\n  Storm()\n    Which is: "skips 171\\nmore"\n  ""\n'
        )

        self.assertEqual(explorer.cause_of(output), "b.cc:1: skips N")

    def test_ids_are_masked_and_places_are_not(self):
        self.assertEqual(explorer.cause_of("panicked at a.rs:17: id 7fa3bc\0"), "panicked at a.rs:17: id N?")

    def test_again_has_the_inherited_settings_and_the_last_seed_that_a_script_named(self):
        script = "echo trying FULMAR_SEED=$FULMAR_SEED; echo FULMAR_SEED=5 FULMAR_WORLDS=1; echo lost; exit 1"
        with mock.patch.dict(os.environ, FULMAR_STEPS="9"):
            _, lines = explored(script, runs=1)

        settings = set(lines[0].kwargs["again"].split(" sh ")[0].split())
        self.assertLessEqual({"FULMAR_SEED=5", "FULMAR_WORLDS=1", "FULMAR_STEPS=9"}, settings)

    def test_a_run_that_was_interrupted_neither_passes_nor_fails(self):
        with mock.patch("subprocess.run", return_value=mock.Mock(returncode=-signal.SIGINT)):
            _, lines = explored("true", runs=5)

        self.assertEqual([line.args[0] for line in lines], ["SKIP"])

    def test_a_failure_is_told_although_its_repetition_is_interrupted(self):
        with mock.patch("explorer.shortest", side_effect=KeyboardInterrupt):
            _, lines = explored("echo lost; exit 1", runs=1)

        self.assertEqual([line.args for line in lines], [("FAIL", "a", "1 of 1 runs: lost (not repeated)")])

    def test_programs_that_are_not_built_are_named(self):
        with tempfile.TemporaryDirectory() as folder:
            build = pathlib.Path(folder)
            self.assertRaisesRegex(SystemExit, "tools/build", explorer.cases_of, build)
            tests = f"add_test(a {build}/bin/test/a)\nset_tests_properties(a PROPERTIES LABELS unit)\n"
            (build / "CTestTestfile.cmake").write_text(tests)

            self.assertEqual(explorer.cases_of(build), ([], ["a"]))

    def test_no_google_test_reads_the_seed_by_itself_for_it_would_count_as_unseeded(self):
        sources = (file for top in ("services", "tests", "tools") for file in (report.ROOT / top).rglob("*.cc"))
        readers = [file.name for file in sources if b'getenv("FULMAR_SEED")' in file.read_bytes()]

        self.assertEqual(readers, ["test_seed.cc"])


if __name__ == "__main__":
    unittest.main()
