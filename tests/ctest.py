"""Runs the test executables of a build directory through ctest and counts single test cases."""
import functools
import json
import os
import re
import shutil
import subprocess
import xml.etree.ElementTree as xml

from report import LOGS, ROOT, Record, command_line, is_in_share, short

SANITIZER_OPTIONS = {
    "ASAN_OPTIONS": "detect_stack_use_after_return=1:strict_string_checks=1",
    "LSAN_OPTIONS": f"suppressions={ROOT}/tests/sanitizers/leaks_of_libraries.txt:print_suppressions=0",
    "UBSAN_OPTIONS": "print_stacktrace=1",
    # The libraries themselves are not instrumented: what they do with memory is not judged (cmake/tsan_absl.cc).
    "TSAN_OPTIONS": "ignore_noninstrumented_modules=1:second_deadlock_stack=1:halt_on_error=1",
}


def run(result, preset, label, prefix="", share=(1, 1)):
    """Runs what carries the label in build/<preset>. Google Test's own reports give the single cases."""
    build = ROOT / "build" / preset
    reports = build / "reports" / label
    shutil.rmtree(reports, ignore_errors=True)
    reports.mkdir(parents=True)
    junit = reports / "ctest.xml"
    listed = json.loads(subprocess.run(["ctest", "--test-dir", build, "-L", f"^{label}$", "--show-only=json-v1"],
                                       capture_output=True, text=True, check=True).stdout)
    names = [test["name"] for test in listed["tests"] if is_in_share(test["name"], share)]
    if not names:
        result.line("FAIL", f"{prefix}{label}", f"no test in build/{preset} carries this label")
        return
    sanitizers = {} if preset == "release" else SANITIZER_OPTIONS
    at_once = os.cpu_count() + (0 if sanitizers else 1)  # without sanitizers, the programs wait for a third of their time
    said = []
    with subprocess.Popen(
            ["ctest", "--test-dir", build, "-R", f"^({'|'.join(names)})$", "--output-on-failure", "--parallel", str(at_once),
             "--test-output-size-failed", str(1 << 26), "--output-junit", junit], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
            env={**sanitizers, **os.environ, "GTEST_OUTPUT": f"json:{reports}/"}) as process:
        for line in process.stdout:
            if re.match(r" *\d+/\d+ Test +#", line):  # a program has ended
                print(line, end="", flush=True)
            else:
                said.append(line)
    if process.returncode != 0:
        print("".join(said), flush=True)
    logs = LOGS / f"{label}-{preset}"
    logs.mkdir(parents=True, exist_ok=True)
    programs = {program.get("name"): program for program in xml.parse(junit).iter("testcase")}
    for name in names:
        program, log = programs[name], logs / f"{name}.log"
        log.write_text(program.findtext("system-out", ""))
        again = functools.partial(command_line, "ctest", "--test-dir", build, "--output-on-failure", "-R", f"^{name}$", **sanitizers)
        for record in records_of(prefix + name, reports / f"{name}.json", program.get("status") != "run", again, log):
            result.add(record)


def run_program(name, program, log, again, seconds, prefix=None, env=None):
    """Runs one Google Test program without ctest, and returns the records of its cases."""
    report = log.with_suffix(".json")
    report.unlink(missing_ok=True)
    with open(log, "wb") as output:
        try:
            status = subprocess.run([program, f"--gtest_output=json:{report}"], stdout=output, stderr=output, env=env, timeout=seconds, check=False).returncode
        except subprocess.TimeoutExpired:  # a failure of this program only, so that those beside it are still listed
            output.write(f"\nit was ended after {seconds} s\n".encode())
            status = 1
    if status != 0:
        print(log.read_text(errors="replace")[-5000:], flush=True)
    return list(records_of(name, report, status != 0 or not report.exists(), again, log, prefix))


def records_of(name, report, program_failed, again, log, prefix=None):
    """Yields the cases in Google Test's `report`. `again(**environment)` gives the command that runs the program. Names begin with `prefix`, by
    default with the program's."""
    failures = 0
    if report.exists():
        for suite in json.loads(report.read_text())["testsuites"]:
            for case in suite["testsuite"]:
                if case["status"] != "RUN":
                    continue
                own = f"{suite['name']}.{case['name']}"
                word = "FAIL" if case.get("failures") else "SKIP" if case["result"] == "SKIPPED" else "PASS"
                failures += word == "FAIL"
                said = " ".join(" ".join(failure["failure"] for failure in case.get("failures", [])).split())
                yield Record(word, (f"{name}: " if prefix is None else prefix) + own, said[:600], seconds=float(case["time"].rstrip("s")),
                             again=again(GTEST_FILTER=own), log=short(log), quiet=True)
    elif not program_failed:
        yield Record("PASS", name, quiet=True)  # a test that is not written with Google Test
    # A crash, a leak or a race outside of any case fails the program as a whole.
    if program_failed and failures == 0:
        yield Record("FAIL", name, "the program failed outside of its cases", again=again(), log=short(log))
