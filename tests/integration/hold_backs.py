"""What a shard holds back, as `fulmarctl group why` shows it."""

import contextlib
import json
import os
import pathlib
import subprocess

from archive import load_program
from console_client import LISTEN, WRITABLE, Api
from harness import Server, Skip, case, check, same, until
from insight import consuming


def server_with_backlog(context, flag):
    server = context.server(LISTEN, WRITABLE, flag)
    api = Api(server)
    api.topic("orders")
    api.group("billing", "orders")
    api.send("orders", *map(str, range(300)))
    return server, api


@case("hold-backs: group why says that the consumers have as many messages as they may", gate=True)
def _(context):
    server, api = server_with_backlog(context, "--broker.receive.max_in_flight_per_group=2")
    with consuming(server, "orders", "billing", "--invisible=10m"):
        until(lambda: "too_many_out" in api.causes("billing"), 30, "the cause, as the console gets it")
        why = server.ctl("group", "why", "billing")
        check("no new ones of orders" in why and "broker.receive.max_in_flight_per_group" in why, why)
        check("TOO_MANY_OUT" in api.figures("billing")["readings"][0]["heldBack"], "the field")


@case("hold-backs: group why does not blame the group's quota for that of a client")
def _(context):
    server, api = server_with_backlog(context, "--broker.quota.client_messages=1")
    with consuming(server, "orders", "billing", "--ack"):
        until(lambda: "quota of a consumer's user or client" in server.ctl("group", "why", "billing"), 30, "the cause")
        check("quota" not in api.causes("billing"), "the group has no quota")


@contextlib.contextmanager
def memory_limit(limit_bytes):
    """A control group inside that of this process."""
    own = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    mount, setting = ("memory", "memory.limit_in_bytes") if "memory" in own else ("", "memory.max")
    group = pathlib.Path("/sys/fs/cgroup", mount, own[mount].lstrip("/"), f"fulmar-test-{os.getpid()}")
    with contextlib.ExitStack() as stack:
        try:
            group.mkdir()
            stack.callback(group.rmdir)
            (group / setting).write_text(str(limit_bytes))
        except OSError as error:
            raise Skip(f"cannot limit the memory of a control group: {error!r}") from error
        yield group


class ContainedServer(Server):
    def __init__(self, context, group):
        super().__init__(context)
        self.group = group

    def command(self):
        return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(self.group), *super().command()]

    def peak_bytes(self):
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) << 10

    def load(self, *arguments):
        """Returns how many messages `fulmar-bench` has sent or settled."""
        command = [load_program(self.context), "--output=json", *arguments, "--endpoint", self.endpoint]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        same(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)["messages"]


@case("hold-backs: in 512 MiB, five groups fail a million messages each, and a sixth gets them all", sanitized=False)
def _(context):
    limit, messages = 512 << 20, 1_000_000
    failing = [f"failing-{number}" for number in range(5)]
    backlog = ["--topic=orders", f"--messages={messages}"]
    with memory_limit(limit) as group, contextlib.ExitStack() as stack:
        server = ContainedServer(context, group).launch()
        stack.callback(server.stop)
        until(server._serving, 60, "the server serves")
        server.ctl("topic", "create", "orders", "--type=fifo")
        for name in (*failing, "healthy"):
            server.ctl("group", "create", name, "--retry-delays=30m")
        server.load("produce", *backlog, "--type=fifo", "--message-groups=0", "--body-bytes=20", "--batch=1000")

        for name in failing:
            failed = server.load("consume", *backlog, f"--group={name}", "--outcome=retry", "--patience=2s")
            check(0 < failed < messages, name, failed)
        with consuming(server, "orders", failing[0]):
            until(lambda: "memory for waiting work" in server.ctl("group", "why", failing[0]), 30, "the cause")
        check(server.peak_bytes() < limit * 3 // 4, server.peak_bytes())
        server.stop()
        server.start()

        same(server.load("consume", *backlog, "--group=healthy"), messages)
        check(server.peak_bytes() < limit * 3 // 4, server.peak_bytes())
