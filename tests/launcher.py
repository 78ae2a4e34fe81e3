"""Starts, watches and ends the servers of tests and benchmarks. Each suite adds its own command lines."""

import contextlib
import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import health
from ports import Ports

START_SECONDS = 30
NO_SECOND_PORT = {  # or a server could get the clients of another
    "FULMAR_SERVER_CLASSIC_LISTEN": "none",
    "FULMAR_CONSOLE_LISTEN": "none",
}

free_port = Ports().free
_started: list[subprocess.Popen[bytes]] = []


class ServerError(RuntimeError):
    """A server did not start, or did not end as it should."""


def free_address() -> str:
    """For a server whose address others must know before it starts."""
    return f"127.0.0.1:{free_port()}"


def kill_all() -> None:
    """Kills every server that still runs. It does not wait, so a signal handler may call it."""
    for process in _started:
        process.kill()


class Process:
    """One server. It can be started again after its end, and then appends to the same log."""

    def __init__(self, name: str, log: pathlib.Path) -> None:
        self.name, self.log = name, log
        self.process: Any = None  # the Popen of the last start
        self._log_start = 0

    def spawn(self, command: Sequence[Any], environment: Mapping[str, str], **options: Any) -> None:
        """Does not wait for anything. `environment` is added to our own, and `options` go to Popen."""
        with open(self.log, "ab") as log:
            self._log_start = log.tell()
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env={**os.environ, **environment}, **options
            )
        _started.append(self.process)

    def is_alive(self) -> bool:
        return self.process is not None and self.process.poll() is None

    @property
    def pid(self) -> int:
        return self.process.pid

    def text(self) -> str:
        """What it has logged since its last start."""
        return self.log.read_bytes()[self._log_start :].decode(errors="replace") if self.log.exists() else ""

    def error(self, what: object) -> ServerError:
        return ServerError(f"{self.name}: {what}, see {self.log}\n{self.text()[-2000:]}")

    def wait_healthy(self, port: int, seconds: float = START_SECONDS) -> None:
        try:
            health.wait("127.0.0.1", port, time.monotonic() + seconds, self.is_alive)
        except (RuntimeError, TimeoutError) as reason:
            raise self.error(reason) from None

    def wait_end(self, seconds: float) -> int:
        """Returns its exit status. A server that does not end in time is killed."""
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.close()
            raise self.error(f"it did not end within {seconds} s") from None

    def freeze(self) -> None:
        """Returns once every thread has stopped. On a busy machine, some run on for a while after the signal."""
        self.process.send_signal(signal.SIGSTOP)
        with contextlib.suppress(ChildProcessError):  # it has ended
            os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def thaw(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def close(self) -> None:
        """Kills it if it runs."""
        if self.is_alive():
            self.process.kill()
            self.process.wait()


@contextlib.contextmanager
def standalone(program: Sequence[Any], folder: pathlib.Path, *flags: str) -> Iterator[tuple[str, int]]:
    """Runs `fulmar standalone` with its data and log in the folder. Yields its address and process id."""
    server, port = Process("standalone", folder / "server.log"), free_port()
    places = ["--listen", f"127.0.0.1:{port}", "--metrics", free_address(), "--data", folder / "data"]
    with contextlib.closing(server):
        server.spawn([*program, "standalone", *places, *flags], {})
        server.wait_healthy(port)
        yield f"127.0.0.1:{port}", server.pid


def run_ctl(
    binaries: pathlib.Path, endpoint: str, *arguments: object, stdin: str | bytes = "", seconds: int = 60
) -> Any:
    """Runs fulmarctl, and returns the finished process."""
    command = [str(binaries / "fulmarctl"), "--endpoint", endpoint, *map(str, arguments)]
    text = not isinstance(stdin, bytes)
    return subprocess.run(command, input=stdin, text=text, capture_output=True, timeout=seconds, check=False)


def control(binaries: pathlib.Path, endpoint: str, *arguments: object) -> str:
    """Returns what fulmarctl prints with `--output json`. Raises RuntimeError if it fails."""
    done = run_ctl(binaries, endpoint, "--output", "json", *arguments)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(done.args)}: exit {done.returncode}: {done.stderr.strip()}")
    return done.stdout
