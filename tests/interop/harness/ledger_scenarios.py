"""The consumption ledger: the documented programs, and consumers that die and freeze at random while each business key is booked once."""
import collections
import contextlib
import signal
import sqlite3
import subprocess
import time

import ledger_programs
from context import check
from scenario import scenario

CONSUMER = ledger_programs.SNIPPETS / "consumer.py"
# Lets the consumer die at the worst moment, once for each key: it has booked, and nobody knows.
DIES_AFTER_BOOKING = {
    "    maybe_die_here()\n    # FAILED_PRECONDITION here": "    die_once(key)\n    # FAILED_PRECONDITION here",
    "def main():": """def die_once(key):
    if not os.path.exists(key):
        open(key, "x").close()
        os.kill(os.getpid(), signal.SIGKILL)


def main():""",
}
# The business key is written with the effect, and nobody looks whether it was there.
PLANTED_BUG = {"rowcount == 1:\n            maybe_die_here()": "rowcount >= 0:\n            maybe_die_here()"}


class Consumers:
    """Three copies of a consumer. Whoever dies is replaced."""

    def __init__(self, c, program, group, topic, home, death):
        self.c, self.database, self.deaths, self.kills, self.freezes = c, home / "shop.db", 0, 0, 0
        language = c.pool.languages["python"]
        self._command = [language.run_file[0], program, c.cluster.endpoint, c.cluster.endpoint, topic, group, self.database]
        self._options = {"cwd": home, "stdin": subprocess.DEVNULL, "env": ledger_programs.python_code(language, home) | {
            "LEASE_SECONDS": "2", "INVISIBLE_SECONDS": "3", "JITTER_SECONDS": "0.15", "DEATH": str(death)}}
        self._log = open(home / "consumers.log", "wb")
        self._all = [self._start() for _ in range(3)]

    def _start(self):
        return subprocess.Popen(self._command, stdout=self._log, stderr=self._log, **self._options)

    def replace_the_dead(self):
        for i, consumer in enumerate(self._all):
            if consumer.poll() is not None:  # by its own hand, at a step of its work
                self._all[i] = self._start()
                self.deaths += 1

    def trouble_one(self):
        i = self.c.random.randrange(len(self._all))
        if (draw := self.c.random.random()) < 0.2:
            self._all[i].send_signal(signal.SIGSTOP)  # wakes up after its lease, and must not book then
            time.sleep(2.5)
            self._all[i].send_signal(signal.SIGCONT)
            self.freezes += 1
        elif draw < 0.4:
            self._all[i].kill()
            self._all[i].wait()
            self._all[i] = self._start()
            self.kills += 1

    def entries(self):
        """What was booked: (key, amount), as often as it was."""
        if not self.database.exists():
            return []
        with contextlib.closing(sqlite3.connect(self.database, timeout=10)) as shop:
            try:
                return shop.execute("SELECT key, amount FROM entries ORDER BY id").fetchall()
            except sqlite3.OperationalError:  # no table yet
                return []

    def close(self):
        for consumer in self._all:
            consumer.kill()
            consumer.wait()
        self._log.close()


def book_all(c, program, home, keys, death, trouble=True):
    """Sends `keys` payments, some more than once, and lets the consumers work until nothing is left; what should be booked, and the consumers."""
    topic, group = c.topic(), c.group()
    producer = c.producer(topic)
    amounts = {f"order-{i}": c.random.randrange(1, 1000) for i in range(keys)}
    for key, amount in amounts.items():
        for _ in range(c.random.choice((1, 1, 2, 3))):  # producers repeat too
            c.send(producer, topic, str(amount).encode(), keys=[key])
    consumers = Consumers(c, program, group, topic, home, death)
    deadline = time.monotonic() + 600
    try:
        while len({key for key, _ in consumers.entries()}) < keys:
            check(time.monotonic() < deadline, "the bookings do not end")
            time.sleep(c.random.uniform(0.3, 1.5))
            consumers.replace_the_dead()
            if trouble:
                consumers.trouble_one()
        # Nothing is left for the group, so nothing can be booked any more.
        while c.cluster.control("group", "describe", group)["lag"] > 0:
            check(time.monotonic() < deadline, "the messages are not acknowledged")
            time.sleep(0.5)
            consumers.replace_the_dead()
    finally:
        consumers.close()
    entry = c.cluster.control("ledger", "get", group, "order-0")
    check(entry["state"] == "completed" and entry["token"] > 0, f"the ledger says {entry}")
    return amounts, consumers


def twice(entries):
    return [key for key, times in collections.Counter(key for key, _ in entries).items() if times > 1]


@scenario(languages={"python"})
def ledger_lets_each_effect_happen_once(c):
    """Consumers of docs/snippets/ledger die and freeze at random moments; each business key, sent up to three times, is booked exactly once."""
    home = c.cluster.directory / "ledger"
    home.mkdir()
    amounts, consumers = book_all(c, CONSUMER, home, 300 if c.long else 80, 0.06)
    entries = consumers.entries()
    check(consumers.deaths > 0, "nobody died: the test shows nothing")
    check(len(entries) == len(amounts) and dict(entries) == amounts, f"{len(entries)} entries for {len(amounts)} keys, twice: {twice(entries)}")
    c.note = f"{len(entries)} keys, {consumers.deaths} deaths, {consumers.kills} kills, {consumers.freezes} freezes"


@scenario(languages={"python"})
def ledger_alone_does_not_promise_it(c):
    """Consumers that die once after each booking: the documented transaction books once all the same; one that does not heed the business key, twice."""
    for name, changes, times in (("as documented", DIES_AFTER_BOOKING, 1), ("with a planted bug", DIES_AFTER_BOOKING | PLANTED_BUG, 2)):
        home = c.cluster.directory / f"ledger-{name.replace(chr(32), chr(45))}"
        home.mkdir()
        text = CONSUMER.read_text()
        for old, new in changes.items():
            check(text.count(old) == 1, f"consumer.py has no {old!r} now")
            text = text.replace(old, new)
        (home / "consumer.py").write_text(text)
        amounts, consumers = book_all(c, home / "consumer.py", home, 4, 0, trouble=False)
        booked = collections.Counter(consumers.entries())
        check(booked == {entry: times for entry in amounts.items()}, f"{name}: booked {booked}, wanted each {times} times")


@scenario(languages=ledger_programs.PROGRAMS, alone=True)
def documented_ledger_program_runs(c):
    """The ledger's program in docs/snippets begins, completes, and is told that it is done, as it is printed."""
    ledger_programs.check_program(c, ledger_programs.Plain(c.cluster.endpoint))
