"""The wall clock of a year's servers, on which days can pass. The clients keep the real time."""

import datetime
import pathlib
import struct

LIBRARIES = pathlib.Path(__file__).resolve().parents[3] / "build/release/bin"
DAY = 86400


def library(name):
    return str(LIBRARIES / f"libfulmar_{name}.so")


def write_shift(file, seconds):
    """The servers have mapped the file, so it must never be truncated."""
    with open(file, "r+b", buffering=0) as opened:
        opened.write(struct.pack("q", seconds))


class Clock:
    def __init__(self, folder):
        self.ahead = 0  # of the real time, in seconds
        self._folder, self._files = folder, []

    def new_file(self):
        """For FULMAR_TEST_CLOCK. It follows this clock, but a step can give its servers a wrong time for a while."""
        file = self._folder / f"clock-{len(self._files)}"
        file.write_bytes(struct.pack("q", self.ahead))
        self._files.append(file)
        return file

    def environment(self):
        return {"LD_PRELOAD": library("shifted_clock"), "FULMAR_TEST_CLOCK": str(self.new_file())}

    def advance(self, seconds):
        self.ahead += seconds
        for file in self._files:
            write_shift(file, self.ahead)

    def now(self):
        """As fulmarctl takes a time."""
        now = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=self.ahead)
        return now.isoformat(timespec="milliseconds")
