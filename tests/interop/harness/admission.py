"""Lets scenarios begin only while the machine has processor time to spare.

Most of them wait, so many can run at once. But a dozen that start their JVMs together miss each other's deadlines.
"""

import contextlib
import os
import pathlib
import threading
import time
from collections.abc import Iterator

MOST_RUNNABLE = 3 * len(os.sched_getaffinity(0))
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
        """One scenario always runs, so a machine that is busy with other work only makes the run slow."""
        with self._door:
            while self._running and is_busy():
                pass
            self._running.add(ticket := object())
        try:
            yield
        finally:
            self._running.remove(ticket)
