"""What happens when servers are added to a running cluster: real processes, configured as the chart configures them."""

import contextlib
import pathlib
import subprocess
import tempfile

from containers import wait_until
from launcher import Process, free_address

READY_SECONDS = 60

TESTS = []


def test(function):
    TESTS.append(function)
    return function


class Cluster:
    """Servers by name. Each has an address before it runs."""

    def __init__(self, binaries, folder):
        self.fulmar, self.ctl = binaries / "fulmar", binaries / "fulmarctl"
        self.folder = pathlib.Path(folder)
        self.addresses = {}
        self.processes = {}

    def address(self, name):
        return self.addresses.setdefault(name, free_address())

    def start(self, role, name, **config):
        options = [f"--{key.replace('__', '.')}={value}" for key, value in config.items()]
        command = [
            self.fulmar,
            role,
            "--listen",
            self.address(name),
            "--data",
            self.folder / name,
            "--server.metrics=",
            *options,
        ]
        self.processes[name] = Process(name, self.folder / f"{name}.log")
        self.processes[name].spawn(command, {})

    def stop(self, name):
        self.processes[name].process.terminate()
        self.processes.pop(name).wait_end(READY_SECONDS)

    def is_ready(self, name):
        asked = [self.fulmar, "health", "--service", "ready", "--listen", self.address(name)]
        return subprocess.run(asked, capture_output=True, check=False).returncode == 0

    def wait_until_ready(self, *names):
        for name in names:
            wait_until(
                lambda name=name: self.is_ready(name),
                READY_SECONDS,
                f"{name} is ready",
                (self.folder / f"{name}.log").read_text,
            )

    def control(self, name, *words):
        """What fulmarctl says to one server, over a connection of its own."""
        command = [self.ctl, "--endpoint", self.address(name), "--timeout=3s", *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.returncode == 0, done.stdout + done.stderr


@contextlib.contextmanager
def cluster_of(binaries):
    with tempfile.TemporaryDirectory(prefix="fulmar-growth-") as folder:
        cluster = Cluster(binaries, folder)
        try:
            yield cluster
        finally:
            for process in cluster.processes.values():
                process.close()


def replicas(cluster, *names):
    return ",".join(f"{number}@{cluster.address(name)}" for number, name in enumerate(names, 1))


@test
def a_new_registry_is_ready_only_when_it_can_serve(binaries):
    """Brokers know its address before it runs. Clients that open new connections meet it as soon as it is ready."""
    with cluster_of(binaries) as cluster:
        registries = [f"registry-{number}" for number in range(3)]
        brokers = [f"broker-{number}" for number in range(3)]

        def start_registry(name):
            cluster.start(
                "registry", name, registry__offset_endpoints=cluster.address("offset"), registry__route_mode="gateway"
            )

        cluster.start("offset", "offset")
        start_registry(registries[0])
        for name in brokers:
            cluster.start(
                "broker",
                name,
                broker__replicas=replicas(cluster, *brokers),
                broker__offset_endpoints=cluster.address("offset"),
                broker__registries=",".join(map(cluster.address, registries)),
            )
        wait_until(
            lambda: cluster.control(registries[0], "send", "orders", "first")[0],
            READY_SECONDS,
            "the first message gets through",
        )

        for name in registries[1:]:
            start_registry(name)
            cluster.wait_until_ready(name)
            answers = [cluster.control(name, "send", "orders", f"{name} {number}") for number in range(10)]
            assert all(sent for sent, _ in answers), answers


@test
def new_replicas_join_the_offset_service_once_the_old_one_has_restarted(binaries):
    """The chart makes Kubernetes restart it by taking the new ones for ready as soon as they answer."""
    with cluster_of(binaries) as cluster:
        names = ["offset-0", "offset-1", "offset-2"]
        everybody = replicas(cluster, *names)
        cluster.start("offset", names[0])
        cluster.wait_until_ready(names[0])
        for name in names[1:]:
            cluster.start("offset", name, offset__replicas=everybody)

        cluster.stop(names[0])
        cluster.start("offset", names[0], offset__replicas=everybody)

        cluster.wait_until_ready(*names)
        _, said = cluster.control(names[0], "shard", "list")
        assert said.count("active") == len(names), said
