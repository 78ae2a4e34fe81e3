"""`fulmar throwaway`: the server for the tests of applications."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import select
import signal
import statistics
import subprocess
import sys
import time

from classic_producer import Producer
from fixture_scenarios import write_files_of_the_page
from harness import SLOWNESS, case, check, run_ctl, same, until

DEFINITIONS = "topics: {orders: {type: fifo, queues: 3}}\nsubscriptions: {billing: {orders: {}}}\ngroups: {billing: {}}"


def environment_of(context, **more):
    (context.dir / "tmp").mkdir(exist_ok=True)
    return {**os.environ, "PATH": f"{context.bin}:{os.environ['PATH']}", "TMPDIR": str(context.dir / "tmp"), **more}


def folders(context):
    return list(context.dir.glob("tmp/*"))


def processes(context):
    """The ids of all processes that have this case's TMPDIR."""
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            if f"TMPDIR={context.dir}/tmp\0".encode() in path.read_bytes():
                found.append(int(path.parent.name))
    return found


def await_nothing_left(context):
    until(lambda: not processes(context) and not folders(context), 30, "no process and no folder is left")


class Throwaway(subprocess.Popen):
    def __init__(self, context, *flags, environment=None, **options):
        command = [context.bin / "fulmar", "throwaway", *flags]
        environment = environment_of(context, **environment or {})
        super().__init__(command, stdout=subprocess.PIPE, text=True, env=environment, cwd=context.dir, **options)
        self.bin = context.bin

    def __exit__(self, *error):
        self.kill()
        super().__exit__(*error)

    def ready(self):
        check(select.select([self.stdout], [], [], 120)[0], "it prints nothing")
        self.endpoint, self.url, self.console = self.stdout.readline().split()
        return self

    def ctl(self, *arguments):
        done = run_ctl(self.bin, self.endpoint, "--output", "json", *arguments)
        check(done.returncode == 0, done.stderr)
        return [json.loads(line) for line in done.stdout.splitlines()]


@case("throwaway: it has its definitions, serves all protocols, is small, and removes its folder", gate=True)
def _(context):
    with Throwaway(context, "--definitions", context.write("definitions.yaml", DEFINITIONS)) as server:
        server.ready()
        check("orders" in str(server.ctl("subscription", "list")), "the subscription is there")
        until(lambda: len(list(context.dir.glob("tmp/*/*/log/segments/*.free"))) == 2, 60, "both logs have a spare")
        used = sum(path.stat().st_blocks * 512 for path in context.dir.glob("tmp/**/*"))
        check(used < 30 << 20, f"it uses {used} bytes")

        Producer(server).store("large", b"classic")
        largest = context.write("largest", "x" * (4 << 20))
        for _ in range(3):
            server.ctl("send", "large", "--file", largest)
        sizes = []
        while len(sizes) < 4:
            sizes += [len(one["body"]) for one in server.ctl("receive", "large", "--group", "g", "--wait", "20s")]
        same(sorted(sizes), [7, *[4 << 20] * 3])

        server.terminate()
        same((server.wait(60), folders(context), processes(context), server.stdout.read()), (0, [], [], ""))


@case("throwaway: several run at once, whatever the environment says of a real server", gate=True)
def _(context):
    profiles = context.write("profiles.yaml", "default: {tls: true}")
    real = {"FULMAR_SERVER_DATA": "real", "FULMAR_SECURITY_ACL": "real.yaml", "FULMAR_TOKEN": "real"}
    environment = real | {"FULMAR_PROFILES": str(profiles)}
    flags = ["--definitions", context.write("definitions.yaml", DEFINITIONS)]
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(Throwaway(context, *flags, environment=environment)) for _ in range(3)]
        same(len({server.ready().endpoint for server in servers}), 3, "endpoints")
        same(len(folders(context)), 3, "folders")
        check(not (context.dir / "real").exists(), "it has used the real folder")
    await_nothing_left(context)


@case("throwaway: SIGKILL for its process group leaves nothing, during the start and after it", gate=True)
def _(context):
    with Throwaway(context, start_new_session=True) as server:
        until(lambda: folders(context), 60, "the folder")
        os.killpg(server.pid, signal.SIGKILL)
    with Throwaway(context, start_new_session=True) as server:
        os.killpg(server.ready().pid, signal.SIGKILL)
    await_nothing_left(context)


@case("throwaway: SIGKILL while it waits for its definitions leaves no fulmarctl", gate=True)
def _(context):
    with Throwaway(context, "--definitions", "/dev/stdin", stdin=subprocess.PIPE) as server:
        until(lambda: len(processes(context)) == 3, 60, "the server, the folder's keeper and fulmarctl")
        server.kill()
        await_nothing_left(context)


@case("throwaway: it outlives the thread that started it", gate=True)
def _(context):
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        server = thread.submit(lambda: Throwaway(context).ready()).result()
    with server:
        time.sleep(0.5)  # it looks for its parent five times meanwhile
        server.ctl("send", "t", "x")


@case("throwaway: it ends when its parent is killed, or has exited before it began", gate=True)
def _(context):
    start = "import subprocess, sys; subprocess.Popen(['fulmar', 'throwaway'])"
    options = {"env": environment_of(context), "stdout": subprocess.PIPE, "start_new_session": True}
    with subprocess.Popen([sys.executable, "-c", f"{start}; input()"], stdin=subprocess.PIPE, **options) as parent:
        check(parent.stdout.readline() and folders(context), "it has started")
        parent.kill()
        await_nothing_left(context)
    with subprocess.Popen([sys.executable, "-c", start], **options):
        await_nothing_left(context)


@case("throwaway: a start that fails says why, prints no address, and leaves nothing", gate=True)
def _(context):
    def refusal(*flags, **more):
        done = context.run_fulmar("throwaway", *flags, environment=environment_of(context, **more), seconds=120)
        same((done.stdout, folders(context), processes(context)), ("", [], []))
        check(done.returncode > 0, f"exit {done.returncode}")
        return done.stderr

    wrong = context.write("wrong.yaml", "topics:\n  orders: {type: fofi}")
    for said, wanted in (
        (refusal("--definitions", wrong), "(line 2)"),
        (refusal("--definitions", "missing.yaml"), "missing.yaml"),
        (refusal("--server.data=mine"), "fulmar standalone"),
        (refusal("--loging.level=info"), "--logging.level"),
        (refusal(TMPDIR=str(context.dir / "missing")), "TMPDIR"),
    ):
        check(wanted in said, said)


@case("throwaway: with users, it applies its definitions as the one that the environment names")
def _(context):
    users = context.write("users.yaml", "users: {ops: {secret: a-secret-for-this-test, admin: true}}")
    flags = [f"--security.acl={users}", "--definitions", context.write("definitions.yaml", DEFINITIONS)]
    user = {"FULMAR_ACCESS_KEY": "ops", "FULMAR_SECRET": "a-secret-for-this-test"}
    with Throwaway(context, *flags, environment=user) as server:
        check(run_ctl(context.bin, server.ready().endpoint, "topic", "list").returncode, "a stranger is let in")


@case("throwaway: it is ready within half a second")
def _(context):
    """A busy machine only adds time, so any nine starts in a row can prove it. A wait in the server would show in all."""
    flags, times = ["--definitions", context.write("definitions.yaml", DEFINITIONS)], []
    deadline = time.monotonic() + 120
    while len(times) < 9 or statistics.median(times[-9:]) >= 0.5 * SLOWNESS:
        check(time.monotonic() < deadline, "seconds:", *(f"{one:.2f}" for one in times))
        began = time.monotonic()
        with Throwaway(context, *flags) as server:
            server.ready()
            times.append(time.monotonic() - began)
        await_nothing_left(context)


@case("docs/testing.md: the script for Bash works, and its server ends with it", gate=True)
def _(context):
    write_files_of_the_page(context.dir)
    subprocess.run(
        ["bash", "-e", context.dir / "orders.sh"], cwd="/", env=environment_of(context), timeout=120, check=True
    )
    await_nothing_left(context)
