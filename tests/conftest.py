"""What the parts that pytest runs have in common: their options, their end on a signal, and their report."""

import argparse
import os
import pathlib
import signal
from collections.abc import Generator, Iterable

import collector
import launcher
import pytest
from report import ROOT, Case, Record, Report, add_share, seed

COMPLETE = (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.NO_TESTS_COLLECTED)


class Hooks:
    @pytest.hookspec(firstresult=True)
    def pytest_cases(self, options: argparse.Namespace) -> Iterable[Case]:
        """The conftest.py of a part yields its cases, in the order in which they start."""


def pytest_addhooks(pluginmanager: pytest.PytestPluginManager) -> None:
    pluginmanager.add_hookspecs(Hooks)


def pytest_collect_file(file_path: pathlib.Path, parent: pytest.Collector) -> collector.Part | None:
    return collector.Part.from_parent(parent, path=file_path) if file_path.name == "run" else None


def pytest_addoption(parser: pytest.Parser) -> None:
    built = sorted(ROOT.glob("build/*/bin/fulmar"), key=lambda path: path.stat().st_mtime)
    add = parser.getgroup("fulmar").addoption
    add(
        "--bin",
        type=lambda text: pathlib.Path(text).resolve(),
        default=built[-1].parent if built else None,
        help="folder of fulmar and fulmarctl; default: the newest under build/",
    )
    add("--gate", action="store_true", help="only the quick tests that every change must pass")
    add("--long", action="store_true", help="the long form of the part, if it has one")
    add("--only", action="append", default=[], help="cases whose name matches this expression (may be repeated)")
    add("--older", choices=["none", "only"], help="leave out the cases that need the last release, or run only those")
    add_share(add)
    add("--seed", type=int, default=seed(), help="default: FULMAR_SEED, or the usual one")
    add("--list", action="store_true", help="print the cases and stop")


def pytest_configure(config: pytest.Config) -> None:
    options = config.option
    if options.gate and options.long:
        raise pytest.UsageError("--gate does not go with --long")
    if options.bin is None and not options.help:
        raise pytest.UsageError("no build/*/bin/fulmar: build it first, or name its folder with --bin")
    os.environ["FULMAR_SEED"] = str(options.seed)
    os.environ["PATH"] = f"{ROOT}/build/tools/bin:{os.environ['PATH']}"
    if not (hasattr(config, "workerinput") or options.list or options.collectonly):
        config.pluginmanager.register(Reporter(getattr(options, "name_prefix", "")))


def pytest_sessionstart(session: pytest.Session) -> None:
    def interrupt(*_: object) -> None:
        launcher.kill_all()  # at once, because a case may wait for its threads before it cleans up
        session.shouldstop = "a signal"  # in case its clean-up raises another error
        raise KeyboardInterrupt

    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, interrupt)


def pytest_runtestloop(session: pytest.Session) -> bool | None:
    if not session.config.option.list or session.testsfailed:
        return None
    print("\n".join(item.name for item in session.items), end="")
    return True


class Reporter(Report):
    """Prints the results as the runners of all parts do. With xdist, only the main process has one."""

    def pytest_report_teststatus(self) -> tuple[str, str, str]:
        return "", "", ""  # instead of pytest's dots

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when in ("setup", "teardown") and report.passed:
            return
        print(report.capstdout + report.capstderr, end="")
        for _, fields in report.user_properties:
            self.add(Record(**fields))
        if not report.user_properties:  # its process has crashed, for example
            self.line("FAIL", report.nodeid.partition("::")[2], report.longreprtext)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.line("FAIL", "the list of tests", report.longreprtext)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> Generator[None]:
        """A run that was cut short gets no result line, so that nobody takes it for a whole one."""
        yield
        if session.exitstatus in COMPLETE:
            session.exitstatus = self.finish() or session.exitstatus
