"""Shell workers under real supervisors, with the files of docs/shell.md (tools/install-deps supervisors)."""

import contextlib
import os
import pathlib
import re
import signal
import subprocess

from harness import ROOT, Skip, case, same, until
from shell_consumers import has_ended, lag, lines_of
from shell_workers import await_end, await_processes, dead_letters, ordered_jobs, releasing

SYSTEMD = pathlib.Path("/lib/systemd/systemd")
SUPERVISOR = ROOT / "build/tools/supervisor/bin"
SUPERVISORD_SETTINGS = """
[supervisord]
nodaemon=true
childlogdir=%(here)s
[unix_http_server]
file=%(here)s/supervisor.sock
[supervisorctl]
serverurl=unix://%(here)s/supervisor.sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
"""
# A user's systemd needs a control group of its own, and the folder by which it knows that systemd has booted the machine.
# It gets both in namespaces, where it sees nothing else of either.
START_SYSTEMD = f"""
echo $$ >"$1/cgroup.procs"
exec unshare --cgroup --mount sh -ec '
    mount -t tmpfs none /run; mkdir -p /run/systemd/system
    mount -t tmpfs none /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup
    exec {SYSTEMD} --user --unit=basic.target'
"""


def file_of_the_page(server, name):
    page = (ROOT / "docs/shell.md").read_text()
    (text,) = re.findall(rf"^`{name}`:\n\n```ini\n(.*?)```", page, re.DOTALL | re.MULTILINE)
    for on_page, here in {
        "/srv/thumbnails": str(server.context.dir),
        "/usr/bin/fulmarctl": f"{server.context.bin}/fulmarctl --endpoint {server.endpoint}",
        "--group thumbnails": "--group g",
        "php make-thumbnail.php": "sh job",
    }.items():
        text = text.replace(on_page, here)
    return text


class Supervisor:
    """`control` is the command to which an action and the worker's name are added."""

    def __init__(self, control, ask_for_state, states, environment=None):
        self.control, self.ask_for_state, self.states, self.environment = control, ask_for_state, states, environment

    def begin(self, *action):
        words = [*self.control, *action, "thumbnails"]
        return subprocess.Popen(words, env=self.environment, stdout=subprocess.PIPE, text=True)

    def do(self, *action):
        return self.begin(*action).communicate(timeout=120)[0]

    def await_state(self, state):
        until(lambda: self.states[state] in self.do(*self.ask_for_state), 60, f"the worker is {state}")


@contextlib.contextmanager
def running(words, context, environment=None):
    with (
        open(context.dir / "supervisor.log", "w") as log,
        subprocess.Popen(words, cwd=context.dir, env=environment, stdout=log, stderr=log) as process,
    ):
        try:
            with releasing(context):
                yield
        finally:
            process.terminate()


@contextlib.contextmanager
def supervisord(server, more=""):
    if not SUPERVISOR.exists():
        raise Skip("supervisord is not installed (tools/install-deps supervisors)")
    context = server.context
    program = file_of_the_page(server, "thumbnails.conf") + "autostart=false\n" + more
    settings = context.write("supervisord.conf", SUPERVISORD_SETTINGS + program)
    states = {"stopped": "STOPPED", "stopping": "STOPPING", "given up": "EXITED"}
    with running([SUPERVISOR / "supervisord", "-c", settings], context):
        supervisor = Supervisor([SUPERVISOR / "supervisorctl", "-c", settings], ["status"], states)
        supervisor.await_state("stopped")
        yield supervisor


@contextlib.contextmanager
def control_group(name):
    mounts = [line.split() for line in pathlib.Path("/proc/mounts").read_text().splitlines()]
    try:
        group = next(pathlib.Path(mount[1], name) for mount in mounts if mount[2] == "cgroup2")
        group.mkdir()
    except (StopIteration, OSError) as error:
        raise Skip(f"cannot make a control group for systemd: {error!r}") from error
    try:
        yield group
    finally:
        until(lambda: "populated 0" in (group / "cgroup.events").read_text(), 60, "systemd leaves no process")
        for folder, _, _ in os.walk(group, topdown=False):
            os.rmdir(folder)


@contextlib.contextmanager
def systemd(server, without=""):
    if not SYSTEMD.exists():
        raise Skip("systemd is not installed (tools/install-deps supervisors)")
    context = server.context
    units, runtime = context.dir / "units", context.dir / "run"
    units.mkdir()
    runtime.mkdir(mode=0o700)
    (units / "thumbnails.service").write_text(file_of_the_page(server, "thumbnails.service").replace(without, ""))
    for target in ("basic", "shutdown"):
        (units / f"{target}.target").write_text("[Unit]\nDefaultDependencies=no\n")
    (units / "exit.target").write_text("[Unit]\nDefaultDependencies=no\nWants=shutdown.target exit.service\n")
    (units / "exit.service").write_text(
        "[Unit]\nDefaultDependencies=no\nAfter=shutdown.target\nSuccessAction=exit-force\n"
    )
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(context.dir),
        "XDG_RUNTIME_DIR": str(runtime),
        "SYSTEMD_UNIT_PATH": str(units),
        "SYSTEMD_LOG_TARGET": "console",
    }
    states = {"stopped": "=dead", "stopping": "=stop-sigterm", "given up": "=failed"}
    with (
        control_group(context.dir.name) as group,
        running(["sh", "-ec", START_SYSTEMD, "sh", group], context, environment),
    ):
        until((runtime / "systemd/private").exists, 60, "systemd listens")
        supervisor = Supervisor(["systemctl", "--user"], ["show", "--property=SubState"], states, environment)
        supervisor.await_state("stopped")
        yield supervisor


def worker_above(process):
    while (status := pathlib.Path(f"/proc/{process}/status").read_text()).split()[1] != "fulmarctl":
        process = re.search(r"PPid:\t(\d+)", status)[1]
    return int(process)


def check_stops_and_kills(context, supervised):
    server = context.server()
    ordered_jobs(server, "placed", "paid", "shipped", attempts=3)
    with supervised(server) as supervisor:
        supervisor.do("start")
        processes = await_processes(context, "placed")
        stop = supervisor.begin("stop")
        supervisor.await_state("stopping")
        (context.dir / "go-placed").touch()
        stop.communicate(timeout=60)
        supervisor.await_state("stopped")
        same((lines_of(context, "state"), lag(server)), (["placed"], 2), "after an orderly stop")
        same(list(map(has_ended, processes)), [True, True], "the job's processes have ended")

        supervisor.do("start")
        processes = await_processes(context, "paid")
        os.kill(worker_above(processes[0]), signal.SIGKILL)
        await_end(processes)
        (context.dir / "go").touch()
        until(lambda: lag(server) == 0, 90, "the supervisor starts a worker that finishes the messages")
        same((lines_of(context, "state"), dead_letters(server)), (["placed", "paid", "shipped"], 0))

        context.write("job", "exit 127")
        for order in ("order-18", "order-19"):
            server.ctl("send", "jobs", "placed", "--message-group", order)
        supervisor.await_state("given up")


@case("supervised workers: a stop cuts off no job and a kill breaks no order, under supervisord")
def _(context):
    check_stops_and_kills(context, supervisord)


@case("supervised workers: a stop cuts off no job and a kill breaks no order, under supervisord with stopasgroup")
def _(context):
    check_stops_and_kills(context, lambda server: supervisord(server, "stopasgroup=true\n"))


@case("supervised workers: a stop cuts off no job and a kill breaks no order, under systemd")
def _(context):
    check_stops_and_kills(context, systemd)


@case("supervised workers: a stop cuts off no job and a kill breaks no order, under systemd's default KillMode")
def _(context):
    check_stops_and_kills(context, lambda server: systemd(server, without="KillMode=mixed"))
