"""What a row works with in one column, and the runner of all cells."""

import collections
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import subprocess
import tempfile
import threading
import time
import traceback
from collections.abc import Callable

from classic_consumer import MAX_OFFSET
from classic_producer import Producer
from harness import check, same

from promise_table import wire_consumers
from promise_table.grpc_wire import Channel, decode
from promise_table.table import COLUMNS, JAVA, MIXED, PUSH

SERVER_FLAGS = ["--broker.retention.check_interval=300ms"]
QUEUES, MIN_OFFSET, PROBE = 2, 31, "probe"
CURSOR_FIELD, LAG_FIELD = 6, 7  # of GroupQueueState
AT_ONCE = 35


@dataclasses.dataclass
class Stage:
    """The servers, and the set of consumers."""

    binaries: pathlib.Path
    endpoint: str
    http: str  # the address of the port for messages
    consumer: Callable  # of the stage, a column and a Wish
    patience: float  # seconds
    shards: int = 1

    def ctl(self, *arguments, status=0):
        """What fulmarctl prints."""
        command = [self.binaries / "fulmarctl", "-e", self.endpoint, "--timeout", "30s", "-o", "json", *arguments]
        done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=300, check=False)
        same(done.returncode, status, f"the exit code of {arguments[:2]} ({(done.stderr + done.stdout)[:300]!r})")
        return done.stderr if status else done.stdout

    def shards_of(self, topic):
        if self.shards == 1:
            return {"shard-0"}
        asker = Producer(self)
        with asker.socket:
            return wire_consumers.shards_in_route(asker, topic)


class Cell:
    """A topic with two queues and a group. Bodies are text."""

    def __init__(self, stage, row, column, meeting):
        self.stage, self.row, self.column, self.ctl, self._meeting = stage, row, column, stage.ctl, meeting
        name = f"{row.run.__name__}-{column.replace(' ', '_')}"
        self.topic, self.group = f"t-{name}", f"{row.group_prefix}-{name}"
        self.consumers, self._running, self._wanted = [], [], collections.Counter()
        self.producer = None

    def run(self):
        """What has failed, or None."""
        self.producer = Producer(self.stage, self.group, client=self.topic).heartbeat()
        try:
            try:
                return self.row.test(self.column)(self)
            finally:
                self.stop()
        except Exception as error:  # noqa: BLE001  (the other cells go on)
            self._meeting.abort()
            lines = [one.lineno for one in traceback.extract_tb(error.__traceback__) if "_rows" in one.filename]
            return f"{self.row.run.__name__} / {self.column}: {type(error).__name__}: {error} (lines {lines})"
        finally:
            self.producer.socket.close()

    def start(self, **wish):
        wish = wire_consumers.Wish(self.group, self.topic, **wish)
        if self.column != MIXED:
            self._add(self.column, wish)
            return
        # A classic member that takes a queue over cuts retry delays short. So it first shows that it has its queues.
        expired = self.send(PROBE, PROBE, FULMAR_TTL_MS=1) if wish.fail_attempts else []
        time.sleep(0.01)
        self._add(JAVA, wish)
        self.until(lambda: not expired or self.cursors(), "the classic member reads")
        self._add(PUSH, wish)

    def _add(self, column, wish):
        self._running.append(self.stage.consumer(self.stage, column, wish))
        self.consumers.append(self._running[-1])

    def running(self):
        return list(self._running)

    def stop(self, only=None):
        for consumer in reversed(self.running() if only is None else only):
            self._running.remove(consumer)
            consumer.stop()

    def filters(self):
        """Those that count for the group."""
        rows = json.loads(self.ctl("subscription", "list"))
        return {one["expression"] for row in rows if row["group"] == self.group for one in row["filters"]}

    def send(self, *bodies, queue=None, **properties):
        """As a classic producer: to this queue, or to both in turn. Returns the bodies."""
        for turn, body in enumerate(bodies):
            self.producer.store(self.topic, body.encode(), turn % QUEUES if queue is None else queue, **properties)
        return list(bodies)

    def send_grpc(self, body, *options):
        return json.loads(self.ctl("send", self.topic, body, *options))

    def deliveries(self):
        """Of all its consumers so far, oldest first, without probes."""
        every = [one for consumer in self.consumers for one in consumer.deliveries() if one.body != PROBE.encode()]
        return sorted(every, key=lambda one: one.at)

    def seen(self):
        return [one.body.decode() for one in self.deliveries()]

    def until(self, condition, what):
        deadline = time.monotonic() + self.stage.patience
        while not condition():
            if time.monotonic() > deadline:
                raise AssertionError(f"never: {what}; lag {self.lag()}, seen {[one[:12] for one in self.seen()[-12:]]}")
            time.sleep(0.15)

    def wait(self, *bodies):
        """Until these have come, besides those of earlier calls."""
        self._wanted.update(bodies)
        while missing := self._missing():
            self.until(lambda: self._missing() < missing, f"{missing} more messages come")

    def _missing(self):
        return (self._wanted - collections.Counter(self.seen())).total()

    def expect(self, *bodies):
        """The same; and then the group has nothing left, and nothing else has come."""
        self.wait(*bodies)
        self.until(lambda: self.lag() == 0, "the lag is 0")
        same(dict(collections.Counter(self.seen()) - self._wanted), {}, "unwanted deliveries")
        check(all(one.topic == self.topic for one in self.deliveries()), "a message came under another topic")

    def begin(self):
        """Starts consumers, and gives the group a place in both queues."""
        self.start()
        self.expect(*self.send("first 0", "first 1"))

    def probe(self):
        """Sends until every consumer gets messages."""
        self.until(
            lambda: self.send(PROBE, PROBE) and all(one.deliveries() for one in self._running),
            "each consumer gets messages",
        )

    def lag(self):
        return self._over_queues(LAG_FIELD)

    def cursors(self):
        return self._over_queues(CURSOR_FIELD)

    def _over_queues(self, field):
        """None: the server does not say."""
        with contextlib.closing(Channel(self.stage.endpoint, "fulmar.admin.v1.AdminService", "operator")) as admin:
            answers = admin.call("DescribeGroup", {1: self.group})
        return sum(sum(decode(queue)[field]) for queue in answers[0][2]) if answers else None

    def first_offset(self, queue=0):
        return self._offset(MIN_OFFSET, self.topic, queue)

    def dead_letters(self):
        return self._offset(MAX_OFFSET, "%DLQ%" + self.group, 0)

    def _offset(self, code, topic, queue):
        self.producer.ask(code, topic=topic, queueId=queue)
        return int(self.producer.fields.get("offset", 0))

    def fail_elsewhere(self, column=JAVA):
        """Another member fails on the one message of the topic, and leaves."""
        member = wire_consumers.consumer(
            self.stage, column, wire_consumers.Wish(self.group, self.topic, fail_attempts=99)
        )
        try:
            self.until(member.deliveries, "another member fails")
        finally:
            member.stop()

    def once(self, *command):
        """In a cluster: runs fulmarctl when all columns have come here."""
        if self._meeting.wait() == 0:
            self.ctl(*command)
        self._meeting.wait()


def _cells(stage, row):
    only = os.environ.get("FULMAR_CELLS", "")
    columns = [one for one in COLUMNS if row.test(one) and re.search(only, f"{row.run.__name__} / {one}")]
    meeting = threading.Barrier(max(len(columns), 1))
    return [Cell(stage, row, column, meeting) for column in columns]


def run_rows(stage, rows):
    """Their cells side by side. Returns a line for each that has failed."""
    cells = [cell for row in rows for cell in _cells(stage, row)]
    if not cells:
        return []
    with tempfile.NamedTemporaryFile("w") as file:
        topics = {cell.topic: {"queues": QUEUES, **cell.row.topic} for cell in cells}
        json.dump({"topics": topics, "groups": {cell.group: cell.row.group for cell in cells}}, file)
        file.flush()
        stage.ctl("apply", file.name)
    with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
        return [failure for failure in pool.map(Cell.run, cells) if failure]


def run_cluster_rows(stage, rows, add_shard):
    """One row after the other, because their commands concern all topics."""
    failures = []
    for row in sorted((row for row in rows if row.shards), key=lambda row: row.shards):
        if row.shards > stage.shards:
            add_shard(f"shard-{stage.shards}")
            stage.shards += 1
        failures += run_rows(stage, [row])
    return failures


def check_none(failures):
    check(not failures, f"{len(failures)} cells fail:", "\n     ".join(failures))


def numbered(count, size=0):
    return [f"m{number}".ljust(size, ".") for number in range(count)]
