"""Runs the official RocketMQ clients against Fulmar. See README.md.

The scenarios of a mode run in threads and not in workers of xdist, because they share a server and one agent for each language. With workers, each would
start its own, and twelve sets of JVMs are too many for a small machine.
"""
import concurrent.futures
import dataclasses
import functools
import os
import pathlib
import random
import signal
import subprocess
import sys
import threading
import traceback

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "harness"))
import cpp_agent  # noqa: E402
import install  # noqa: E402
import main_job  # noqa: E402
import faults  # noqa: E402
import server  # noqa: E402
import group_scenarios, client_scenarios, failover_scenarios, order_scenarios, lossy_scenarios, broadcast_scenarios, consuming_scenarios, held_scenarios, transaction_scenarios, scenarios  # noqa: E402,E401,F401  pylint: disable=unused-import
from admission import Admission  # noqa: E402
from context import AgentPool, Context  # noqa: E402
from report import LOGS, ROOT, Case, Report, Skip, command_line, logs_of_run  # noqa: E402
from scenario import SCENARIOS, Scenario  # noqa: E402
import channel_scenarios, closing_scenarios, ecosystem_scenarios, remedy_scenarios, retry_scenarios, rolling_scenarios, signing_in_scenarios, token_scenarios, zone_scenarios  # noqa: E402,F401  pylint: disable=unused-import
import fair_scenarios, http_scenarios, job_scenarios, ledger_scenarios, memory_scenarios, promise_scenarios, sink_scenarios  # noqa: E402,E401,F401  pylint: disable=unused-import
import classic_cluster_scenarios, classic_consuming_scenarios, classic_scenarios, classic_tool_scenarios  # noqa: E402,E401,F401  pylint: disable=unused-import
import dead_machine_scenarios, definition_scenarios, deleted_topic_scenarios, fixture_scenarios, machine_scenarios, migration_scenarios, mirror_scenarios, operator_scenarios, spring_scenarios, stream_scenarios  # noqa: E402,E401,F401  pylint: disable=unused-import
from year import life  # noqa: E402

LANGUAGES = ["java", "go", "node", "python", "cpp"]
CLASSIC_LANGUAGES = ["java-classic", "java-classic-4", "go-classic", "spring"]  # clients of RocketMQ's older protocol, in scenarios of their own
LONG_LANGUAGES = ["rust"]
PROGRAMS = ["exec", "http"]  # `fulmarctl receive --exec` and callers of the HTTP port, which need no agent
OLDER = {"java": "java-older", "spring": "spring-older"}  # each runs what the gate runs with the newer client, but not in the gate
YEAR = "year"  # in the place of a mode; each year draws its own
MODES = ["standalone", "split", "gateway", "replicas", "replicas-direct", YEAR]
TOGETHER = "all"  # in the place of a language
PARALLEL = 12  # most scenarios wait most of the time
PARALLEL_WITH_REPLICAS = 7  # each has eight servers, and judges how long clients pause


def pytest_addoption(parser):
    add = parser.getgroup("fulmar").addoption
    add("--mode", choices=MODES, action="append", help="only this one (may be repeated)")
    add("--lang", default="", help=f"comma-separated; default: all, {' and '.join(LONG_LANGUAGES)} in the long form only")
    add("--scenario", action="append", help="only this one (may be repeated)")
    add("--slow", action="store_true", help="only the scenarios that the short form leaves out, each in its short form")
    add("--as", dest="label", help="only the run that the output names so: a language, a pair such as java-go, or all")
    add("--previous", type=pathlib.Path, help="directory of an earlier fulmar, from which an upgrade begins")
    add("--previous-commit", help="the same, built from this commit by tools/build-released")
    add("--parallel", type=int, help=f"scenarios at once; default: {PARALLEL}, with replicas {PARALLEL_WITH_REPLICAS}")
    add("--years", type=int, default=1, help="in the mode year: so many, with the seeds from --seed on")
    add("--step", action="append", help="in the mode year: only the steps and emergencies with this name, of those that the seed draws (may be repeated)")
    add("--team", action="append", help="in the mode year: only the team with this name, whatever the seed draws (may be repeated)")
    add("--install-only", action="store_true", help="install the clients and stop")


def released_binaries(commit):
    """None if that commit cannot be built; the output says why."""
    built = subprocess.run([ROOT / "tools" / "build-released", commit], stdout=subprocess.PIPE, text=True, check=False)
    return pathlib.Path(built.stdout.strip()) if built.returncode == 0 else None


def languages_of(s):
    return s.languages | {older for newer, older in OLDER.items() if newer in s.languages and s.gate}


class Run:
    """All scenarios of one mode."""

    def __init__(self, mode, options):
        self.mode, self.options, self.languages, self.logs = mode, options, options.installed, options.logs / mode
        self.scenarios = {}  # by the name of the case
        self.shared = self.start_error = None
        self.clusters, self.has_own_world = [], False
        self.pool = AgentPool(self.languages, self.logs)
        self.lossy_lock, self.lossy = threading.Lock(), None

    def cluster(self, name, lossy=False, previous=None):
        cluster = server.Cluster(self.mode, self.options.bin, self.logs / name, self.languages["python"].run_file[0] if lossy else None, previous,
                                 self.has_own_world)
        return self.start(cluster)

    def start(self, cluster):
        self.clusters.append(cluster)
        cluster.start()
        return cluster

    def cluster_for(self, name, lang, s):
        if s.cluster:
            older = {"previous": self.options.previous} if s.upgrades else {}
            return self.start(s.cluster(self.options.bin, self.logs / f"server-{name}-{lang}", self.has_own_world, **older))
        if s.own_server:
            return self.cluster(f"server-{name}-{lang}", s.lossy, self.options.previous if s.upgrades else None)
        if not s.lossy:
            return self.shared
        with self.lossy_lock:
            self.lossy = self.lossy or self.cluster("server-lossy", lossy=True)
            return self.lossy

    def close(self):
        self.pool.close()
        for cluster in list(self.clusters):
            cluster.close()

    def why_not(self, lang, s):
        """The reason why this machine cannot run the scenario, if there is one."""
        needed = lang.split("-") if s.name == "main_job" else [] if lang == TOGETHER else [lang]
        return next((self.options.missing[one] for one in needed + ["python"] * s.lossy if one not in (*self.languages, *PROGRAMS)), None)

    def unit(self, lang, s):
        if reason := self.why_not(lang, s):
            raise Skip(reason)
        if self.start_error:
            raise RuntimeError(f"the server did not start: {self.start_error}")
        context = cluster = None
        try:
            cluster = self.cluster_for(s.name, lang, s)
            context = Context(s.name.replace("_", "-"), lang, cluster, self.pool, self.options)
            if s.large:
                context.expect_large_bodies()
            s.run(context)
            cluster.check_alive()
            return context.note.partition("\n")[0]
        except Exception as error:
            if not isinstance(error, Skip):
                (self.logs / f"fail-{s.name}-{lang}.log").write_text(traceback.format_exc())
            raise
        finally:
            if context:
                context.close()
            if s.own_server and cluster:
                cluster.close()

    def case(self, lang, s):
        options, name = self.options, f"{self.mode} {lang} {s.name}"
        again = command_line("tests/interop/run", "--bin", options.bin, "--mode", self.mode, "--scenario", s.name, "--as", lang,
                             *(["--lang", options.lang] if options.lang else []), *(["--long"] if options.long else []),
                             *(["--previous", options.previous] if options.previous else []))
        self.scenarios[name] = lang, s
        return Case(name, functools.partial(self.unit, lang, s), again, self.logs, older=s.upgrades)

    def has_place_for(self, s):
        if s.long != self.options.slow and not self.options.long:
            return False
        if s.standalone:
            return self.mode == "standalone" or (s.direct and self.mode == "replicas-direct") or (s.gateway and self.mode == "gateway")
        if s.replicas or self.mode.startswith("replicas"):
            return s.replicas and (self.mode == "replicas" or (self.mode == "replicas-direct" and (s.direct or self.options.long)))
        return self.mode != "gateway" or s.gateway or self.options.long

    def units(self):
        """(label, scenario) of everything to run."""
        only = self.options.scenario
        for s in SCENARIOS:
            if s.name not in only if only else not self.has_place_for(s):
                continue
            wanted = [lang for lang in self.options.languages if lang in languages_of(s)]
            if s.together:
                wanted = [TOGETHER] if len(wanted) > 1 else []
            if self.mode == "split" and wanted and not (s.routes or only or self.options.long or self.options.gate):
                wanted = [random.Random(f"{self.options.seed}/{s.name}").choice(wanted)]  # all have run it in the mode standalone
            if self.options.gate:
                wanted = [lang for lang in wanted if (self.mode in s.gate and lang != "cpp") or f"{self.mode} {lang}" in s.gate]
            yield from ((lang, s) for lang in wanted)
        with_main_job = ["standalone"] if self.options.gate else ["standalone", "split", "gateway"] if self.options.long else ["standalone", "split"]
        if "main_job" in only if only else self.mode in with_main_job and not self.options.slow:
            ring = [lang for lang in self.options.languages if lang in LANGUAGES and not (self.options.gate and lang == "cpp")]
            for sender, receiver in main_job.pairs(ring, self.options.long):
                yield f"{sender}-{receiver}", Scenario("main_job", lambda c, a=sender, b=receiver: main_job.run(c, a, b), frozenset())

    def run(self, items):
        """Runs pytest's items of this mode, and reports each as soon as it ends."""
        units = {item: self.scenarios[item.name] for item in items if item.name in self.scenarios}
        if not units:
            return
        self.has_own_world = (self.mode.startswith("replicas") or (self.mode == YEAR and self.options.long)) and faults.own_world()
        try:
            if not all(s.own_server or self.why_not(lang, s) for lang, s in units.values()):
                self.shared = self.cluster("server")
        except Exception as error:
            self.start_error = str(error).partition("\n")[0]
        parallel = self.options.parallel or (PARALLEL_WITH_REPLICAS if self.mode.startswith("replicas") else PARALLEL)
        admission = Admission()

        def call(item):
            with admission.turn():
                return pytest.CallInfo.from_call(item.runtest, "call")

        for alone in (False, True):
            with concurrent.futures.ThreadPoolExecutor(1 if alone else parallel) as pool:
                jobs = {pool.submit(call, item): item for item, (_, s) in units.items() if s.alone == alone}
                for job in concurrent.futures.as_completed(jobs):
                    item = jobs[job]
                    item.ihook.pytest_runtest_logreport(report=pytest.TestReport.from_item_and_call(item, job.result()))
            self.pool.close()  # the shared agents still run the clients of all finished scenarios


class Years(Run):
    """The years of ordinary life, each with a seed and servers of its own. Their Java clients share two processes."""

    def __init__(self, mode, options):
        super().__init__(mode, options)
        self.logs = options.logs / f"{mode}-{options.seed}"  # the explorer starts several runs in one second
        self.pool = AgentPool(self.languages, self.logs)
        self.teams = [lang for lang in life.LANGUAGES if lang in options.languages]

    def units(self):
        if self.teams and not (self.options.scenario or self.options.slow):
            for seed in range(self.options.seed, self.options.seed + self.options.years):
                yield str(seed), Scenario("of_ordinary_life", life.live, frozenset(), own_server=True)

    def why_not(self, seed, s):
        return next((self.options.missing[lang] for lang in self.teams if lang not in self.languages), None)

    def unit(self, seed, s):
        if reason := self.why_not(seed, s):
            raise Skip(reason)
        return s.run(int(seed), self.options, self.teams, self.pool, self.logs / seed, self.clusters, self.has_own_world)

    def case(self, seed, s):
        options = self.options
        again = command_line("tests/interop/run", "--bin", options.bin, "--mode", self.mode, *(["--lang", options.lang] if options.lang else []),
                             *(["--long"] if options.long else []), *(f"--team={name}" for name in options.team or ()),
                             *(f"--step={name}" for name in options.step or ()), FULMAR_SEED=seed)
        return dataclasses.replace(super().case(seed, s), again=again, log=self.logs / seed)


def end_on_signals(run):
    """At once, and with what was started: the scenarios' threads would go on for minutes."""
    def end(number, _):
        run.close()
        os._exit(128 + number)
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, end)


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config):
    """Installs the clients. Returns an exit status if no scenario is to run."""
    options = config.option
    if options.help:
        return None
    if getattr(options, "numprocesses", None):  # xdist would run the cases without Run.run(), which prepares their servers and ends their agents
        raise pytest.UsageError("scenarios run in threads, not in workers of xdist: use --parallel instead of -n")
    every = LANGUAGES + CLASSIC_LANGUAGES + PROGRAMS + [*OLDER.values()] + LONG_LANGUAGES
    if options.list:
        for s in SCENARIOS:
            print(f"{s.name:45} {'together' if s.together else ' '.join(l for l in every if l in languages_of(s)):25} {s.run.__doc__}")
        print(f"{'main_job':45} {'pairs of languages':25} {main_job.__doc__.splitlines()[0]} ...")
        return 0
    named = options.lang.split(",") if options.lang else every if options.long else LANGUAGES + CLASSIC_LANGUAGES + PROGRAMS + [*OLDER.values()] * (not options.gate)
    options.languages = [lang for lang in every if lang in named and (options.mode != [YEAR] or lang in life.LANGUAGES)]
    known = {s.name for s in SCENARIOS} | {"main_job"}
    unknown = (set(named) - set(every)) | (set(options.scenario or []) - known)
    if unknown:
        print(f"unknown: {', '.join(sorted(unknown))} (see --list)")
        return Report().finish()
    (LOGS / "interop").mkdir(parents=True, exist_ok=True)
    print("installing the official clients (the first time takes a minute)", flush=True)
    # Python's gRPC also carries the relay.
    options.installed, options.missing = install.install_all(sorted({*options.languages, "python"} - {"cpp", *PROGRAMS}), ROOT / "build" / "interop", LOGS / "interop")
    for lang, reason in options.missing.items():
        print(f"{lang} cannot be tested here: {reason}")
    return int(bool(options.missing)) if options.install_only else None


def pytest_sessionstart(session):
    options = session.config.option
    options.installed["cpp"] = cpp_agent.language(options.bin)
    if options.previous_commit:
        options.previous = released_binaries(options.previous_commit)
    options.logs = logs_of_run("interop", options)
    options.runs = [(Years if mode == YEAR else Run)(mode, options) for mode in dict.fromkeys(options.mode or MODES)]


def pytest_cases(options):
    return [run.case(lang, s) for run in options.runs for lang, s in run.units() if options.label in (None, lang)]


def pytest_runtestloop(session):
    if session.config.option.collectonly:
        return None
    for run in session.config.option.runs:
        end_on_signals(run)
        try:
            with concurrent.futures.ThreadPoolExecutor(1) as thread:  # what it changes for itself and its children stays there
                thread.submit(run.run, session.items).result()
        finally:
            run.close()
    return True
