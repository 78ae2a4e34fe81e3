"""Lets scenarios begin only while the machine has processor time to spare.

Most of them wait, so many can run at once. But a dozen that start their JVMs together miss each other's deadlines.
"""

import contextlib
import os
import pathlib
import threading
import time
from collections.abc import Iterator

MOST_RUNNABLE = 3 * (os.cpu_count() or 1)
ALWAYS_ADMITTED = 3  # so that a machine that is busy with other work does not make the run endless
SAMPLES, SAMPLE_SECONDS = 4, 0.05


def runnable_threads() -> int:
    """Of the whole machine, at this moment. The load average would be a minute late."""
    return int(pathlib.Path("/proc/loadavg").read_text().split()[3].partition("/")[0])


def is_busy() -> bool:
    for _ in range(SAMPLES):
        time.sleep(SAMPLE_SECONDS)
        if runnable_threads() > MOST_RUNNABLE:
            return True
    return False


class Admission:
    def __init__(self) -> None:
        self._door, self._running = threading.Lock(), set[object]()

    @contextlib.contextmanager
    def turn(self) -> Iterator[None]:
        with self._door:
            while len(self._running) >= ALWAYS_ADMITTED and is_busy():
                pass
            self._running.add(ticket := object())
        try:
            yield
        finally:
            self._running.remove(ticket)
