"""A network that only one test sees. The test's own thread is one of its hosts, and each server gets another."""

import contextlib
import dataclasses
import os
import subprocess
from collections.abc import Iterator

from containers import run
from report import Skip

PREFIX = "10.77.0"


@dataclasses.dataclass
class Host:
    address: str
    namespace: str  # a path such as /proc/PID/ns/net

    def ports(self) -> set[int]:
        """Returns the TCP ports on which other hosts can reach something."""
        lines = run("nsenter", f"--net={self.namespace}", "ss", "-Hltn").splitlines()
        places = [line.split()[3].rpartition(":") for line in lines]
        return {int(port) for host, _, port in places if not host.startswith(("127.", "[::1]", "[::ffff:127."))}


class Network:
    def __init__(self, stack: contextlib.ExitStack) -> None:
        self._stack, self._hosts = stack, 1

    def add_host(self) -> Host:
        self._hosts += 1
        address, link = f"{PREFIX}.{self._hosts}", f"host{self._hosts}"
        hold = ["unshare", "--net", "sh", "-c", "echo && exec cat"]  # The namespace lasts until its input ends.
        holder = self._stack.enter_context(subprocess.Popen(hold, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout and holder.stdout.readline(), "no namespace for a host"
        host = Host(address, f"/proc/{holder.pid}/ns/net")
        run("ip", "link", "add", link, "master", "switch", "up", "type", "veth", "peer", "eth0", "netns", holder.pid)
        inside = f"link set lo up\nlink set eth0 up\naddress add {address}/24 dev eth0\n"
        run("nsenter", f"--net={host.namespace}", "ip", "-batch", "-", input=inside)
        return host


@contextlib.contextmanager
def returning() -> Iterator[None]:
    """At its end, this thread is back in its present network."""
    with open("/proc/thread-self/ns/net") as present:
        try:
            yield
        finally:
            os.setns(present)


@contextlib.contextmanager
def own_network() -> Iterator[Network]:
    """Moves this thread, and so all that it starts, into a new network that has no way out."""
    with contextlib.ExitStack() as stack:
        if subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False).returncode != 0:
            raise Skip("no right to make a network")
        stack.enter_context(returning())
        os.unshare(os.CLONE_NEWNET)
        switch = f"link set lo up\nlink add switch up type bridge\naddress add {PREFIX}.1/24 dev switch\n"
        run("ip", "-batch", "-", input=switch)
        yield Network(stack)
