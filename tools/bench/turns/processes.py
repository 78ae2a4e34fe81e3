"""The processes and files of a measurement, and what they use of the machine."""

import contextlib
import ctypes
import functools
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests"))
from ports import Ports

LOGS = ROOT / "build" / "logs" / "bench"
PATIENCE_SECONDS = 180
LIBC = ctypes.CDLL(None)
PORTS = Ports()


class Failure(Exception):
    """A measurement has no valid result."""


def say(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def free_address() -> str:
    return f"127.0.0.1:{PORTS.free()}"


def port_of(address: str) -> int:
    return int(address.rsplit(":", 1)[1])


def run(*command: object, seconds: float | None = PATIENCE_SECONDS) -> str:
    """Returns what a command prints."""
    words = [str(word) for word in command]
    try:
        done = subprocess.run(words, capture_output=True, text=True, timeout=seconds, check=False)
    except (OSError, subprocess.TimeoutExpired) as problem:
        raise Failure(str(problem)) from problem
    if done.returncode != 0:
        said = " ".join(f"{done.stderr[-1000:]} {done.stdout[-1000:]}".split())
        raise Failure(f"{pathlib.Path(words[0]).name} failed: {said}")
    return done.stdout


def cpu_seconds_of(pid: int) -> float:
    """User and system time of all threads, including those that have ended."""
    clock = ctypes.c_int()
    LIBC.clock_getcpuclockid(pid, ctypes.byref(clock))
    return time.clock_gettime(clock.value)


def memory_mib_of(pid: int, field: str) -> float:
    """VmRSS is the resident memory, and VmHWM its peak."""
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().split(f"{field}:")[1].split()[0]) / 1024


class Process:
    """A program that runs in the background. With `piped`, its input and output are pipes."""

    def __init__(self, name: str, command: Sequence[object], piped: bool) -> None:
        self.name, self.log = name, LOGS / f"{name}.log"
        LOGS.mkdir(parents=True, exist_ok=True)
        # The user's own settings must not change what is measured, or where it listens.
        environment = {key: value for key, value in os.environ.items() if not key.startswith("FULMAR_")}
        with open(self.log, "wb") as log:
            self.child = subprocess.Popen(
                [str(word) for word in command],
                stdin=subprocess.PIPE if piped else subprocess.DEVNULL,
                stdout=subprocess.PIPE if piped else log,
                stderr=log,
                env=environment,
                bufsize=0,
            )
        self.proc = pathlib.Path(f"/proc/{self.child.pid}")

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()

    def stop(self) -> None:
        """Asks it to end, and waits for that."""
        self.child.terminate()
        if self.child.wait(PATIENCE_SECONDS) != 0:
            self.check_alive()

    def check_alive(self) -> None:
        if self.child.poll() is not None:
            raise Failure(f"{self.name} ended with status {self.child.returncode}; see {self.log}")

    def wait_until(self, condition: Callable[[], object], what: str) -> None:
        end = time.monotonic() + PATIENCE_SECONDS
        while not condition():
            self.check_alive()
            if time.monotonic() > end:
                raise Failure(f"{self.name} did not {what} within {PATIENCE_SECONDS} s; see {self.log}")
            time.sleep(0.05)

    def wait_for_log(self, text: str) -> None:
        self.wait_until(lambda: text in self.log.read_text(), f"log {text}")

    def wait_for_port(self, address: str) -> None:
        def listens() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port_of(address))) == 0

        self.wait_until(listens, f"listen on {address}")

    def cpu_seconds(self) -> float:
        self.check_alive()
        return cpu_seconds_of(self.child.pid)

    def thread_seconds(self) -> dict[int, tuple[str, float]]:
        """The name and the CPU time of each thread that runs, by its id."""
        threads = {}
        for thread in self.proc.glob("task/*"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                nanoseconds = int((thread / "schedstat").read_text().split()[0])
                threads[int(thread.name)] = ((thread / "comm").read_text().strip(), nanoseconds / 1e9)
        return threads

    def compiler_seconds(self) -> float:
        """The part of cpu_seconds() that a JVM's just-in-time compilers took."""
        return sum(seconds for name, seconds in self.thread_seconds().values() if "CompilerThre" in name)

    def memory_mib(self, field: str) -> float:
        self.check_alive()
        return memory_mib_of(self.child.pid, field)


def cpu_seconds(processes: Iterable[Process]) -> float:
    return sum(process.cpu_seconds() for process in processes)


def settle(processes: Sequence[Process]) -> None:
    """Waits up to 3 s for work that a turn left behind, which would slow down the next system."""
    for _ in range(30):
        before = cpu_seconds(processes)
        time.sleep(0.1)
        if cpu_seconds(processes) - before < 0.02:
            break
    os.sync()


class Site(contextlib.ExitStack):
    """Owns a temporary folder and the processes that use it."""

    def __init__(self, parent: pathlib.Path | None) -> None:
        super().__init__()
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="fulmar-bench-", dir=parent)).resolve()
        self.callback(shutil.rmtree, self.folder)

    def start(self, name: str, *command: object, piped: bool = False) -> Process:
        process = Process(name, command, piped)
        self.callback(process.kill)
        return process

    def write(self, name: str, text: str) -> pathlib.Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def need_space(self, gigabytes: float) -> None:
        free = shutil.disk_usage(self.folder).free / 1e9
        if free < gigabytes:
            raise Failure(f"{self.folder} has {free:.1f} GB free but needs {gigabytes:.1f}; choose another --dir")

    @functools.cached_property
    def key(self) -> pathlib.Path:
        return self.write("key.pem", run("openssl", "genpkey", "-algorithm", "RSA"))

    @functools.cached_property
    def certificate(self) -> pathlib.Path:
        names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1"]
        return self.write("certificate.pem", run("openssl", "req", "-x509", "-key", self.key, *names))
