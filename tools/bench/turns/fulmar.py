"""Fulmar's servers, and fulmar-bench as their load."""

import concurrent.futures
import json
import pathlib
import resource
import urllib.request
from typing import Any, Self

from turns.processes import PATIENCE_SECONDS, Failure, Process, Site, cpu_seconds, free_address, run, settle
from turns.rounds import RETENTION_BYTES, TOPICS, Figures, Load, figures_of

CLIENTS = {"stream": ["--stream"], "official": ["--receives=8"], "library": ["--library"]}
# These have a connection to each of three peers, and as many receives at each.
SPREAD_CLIENTS = {"stream-spread": ["--stream", "--receives=3"], "official-spread": ["--receives=9"]}
MOST_LAG = 4  # entries that may be on their way when a turn has ended


class Fulmar:
    """Servers from the folder `programs`; call standalone(), peers() or cluster() once.

    Clients call `endpoint`, and the CPU time of the processes in `metered` counts.
    """

    def __init__(self, site: Site, name: str, programs: pathlib.Path, retention_bytes: int = RETENTION_BYTES) -> None:
        self.site, self.name, self.programs = site, name, programs
        self.endpoint = free_address()
        self.processes: dict[str, Process] = {}  # by address
        self.metered: list[Process] = []
        self.brokers: list[str] = []  # the addresses of the shard's replicas
        self.metrics: dict[str, str] = {}  # by address
        self.flags = [f"--broker.retention.bytes={retention_bytes}", "--broker.retention.check_interval=500ms"]
        known = run(programs / "fulmar", "config", "--describe")
        self.flags += [f"--{key}=none" for key in ("server.classic_listen", "console.listen") if key in known]

    def standalone(self) -> Self:
        tls = [f"--server.tls.certificate={self.site.certificate}", f"--server.tls.key={self.site.key}"]
        self.metered = [self._start("standalone", self.endpoint, "--server.tls.mode=both", *tls)]
        return self._serving()

    def peers(self) -> Self:
        """Three of them, whose CPU time counts together. Clients call the one that leads the shard."""
        self.brokers = [free_address() for _ in range(3)]
        members = ",".join(f"{number}@{address}" for number, address in enumerate(self.brokers, 1))
        self.metered = [self._start("standalone", address, f"--peers={members}") for address in self.brokers]
        self.endpoint = self.brokers[0]
        self._serving()
        self.metered[0].wait_until(self._leader, "see a shard with all its replicas")
        self.endpoint = self._leader()
        return self

    def cluster(self, replicas: int) -> Self:
        """Clients call the gateway, and only its CPU time counts."""
        offsets, self.brokers = free_address(), [free_address() for _ in range(replicas)]
        members = ",".join(f"{number}@{address}" for number, address in enumerate(self.brokers, 1))
        self._start("offset", offsets)
        self.metered = [self._start("registry", self.endpoint, f"--registry.offset_endpoints={offsets}")]
        others = [f"--broker.offset_endpoints={offsets}", f"--broker.registries={self.endpoint}"]
        for address in self.brokers:
            self._start("broker", address, f"--broker.replicas={members}", *others)
        self._serving()
        self.metered[0].wait_until(self._leader, "see a shard with all its replicas")
        return self

    def direct(self) -> Self:
        """After cluster(): clients call the leader instead, and the CPU time of all brokers counts."""
        self.endpoint = self._leader()
        self.metered = [self.processes[address] for address in self.brokers]
        return self

    def whole(self) -> Self:
        """After cluster(): the CPU time of all servers counts."""
        self.metered = list(self.processes.values())
        return self

    def stop(self) -> None:
        """Lets all servers end by themselves, the last one first."""
        for process in reversed(self.processes.values()):
            process.stop()

    def finish_turn(self) -> None:
        """Lets the servers come to rest. Fails if a replica is still behind, because it has not spent its CPU time."""
        settle(list(self.processes.values()))
        lag = max((one["lag"] for one in self._replicas()), default=0) if len(self.brokers) > 1 else 0
        if lag > MOST_LAG:
            raise Failure(f"a replica of {self.name} has ended {lag:,} entries behind")

    def is_deleting(self) -> bool:
        """Whether retention has removed the first segment of each shard's log."""
        return not any(self.site.folder.glob(f"{self.name}-*/broker/log/segments/{0:020}.seg"))

    def ctl(self, *arguments: object) -> str:
        return run(self.programs / "fulmarctl", "--endpoint", self.endpoint, "--timeout=30s", *arguments)

    def metric(self, start: str) -> float:
        if not (values := self.series(start)):
            raise Failure(f"{self.name} has no metric that starts with {start}; see docs/metrics.md")
        return sum(values)

    def series(self, start: str) -> list[float]:
        """The values of the metrics whose lines start with this text."""
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with without_proxy.open(f"http://{self.metrics[self.endpoint]}/metrics", timeout=30) as page:
            return [float(line.split()[-1]) for line in page.read().decode().splitlines() if line.startswith(start)]

    def _start(self, role: str, address: str, *flags: str) -> Process:
        name = f"{self.name}-{role}-{len(self.processes)}"
        self.metrics[address] = free_address()
        places = ["--listen", address, "--metrics", self.metrics[address], "--data", self.site.folder / name]
        self.processes[address] = self.site.start(name, self.programs / "fulmar", role, *places, *self.flags, *flags)
        return self.processes[address]

    def _serving(self) -> Self:
        for process in self.processes.values():
            process.wait_for_log('"serving"')
        settle(list(self.processes.values()))
        return self

    def _replicas(self) -> list[dict[str, Any]]:
        return list(json.loads(self.ctl("--output=json", "shard", "list", "shard-0"))[0]["replicas"])

    def _leader(self) -> str:
        """Its address; empty until all other replicas follow it."""
        replicas = self._replicas()
        if sum(one["role"] == "follower" and one["active"] for one in replicas) < len(self.brokers) - 1:
            return ""
        return next((str(one["endpoint"]) for one in replicas if one["role"] == "leader"), "")


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Bench:
    """A system: fulmar-bench from the folder `programs`, as one of CLIENTS or SPREAD_CLIENTS."""

    def __init__(self, programs: pathlib.Path, server: Fulmar, client: str) -> None:
        self.server = server
        self.endpoints = server.brokers if client in SPREAD_CLIENTS else [server.endpoint]
        self.command = [programs / "fulmar-bench", "--output=json", "end-to-end", *(CLIENTS | SPREAD_CLIENTS)[client]]
        self.command += [f"--endpoint={','.join(self.endpoints)}", "--warm-up=0s"]

    def __call__(self, load: Load, topic: str = "") -> Figures:
        topic = topic or next(TOPICS)
        server, client = cpu_seconds(self.server.metered), children_seconds()
        report = self._run_beside_rival(load, topic) if load.drop else self._run(load, topic)
        client = children_seconds() - client
        self.server.finish_turn()
        return figures_of(report, cpu_seconds(self.server.metered) - server, client) | {
            "deleting": self.server.is_deleting(),
            "p50_ms": report["latency"]["p50"],
            "p99_ms": report["latency"]["p99"],
            "send_p99_ms": report["send_latency"]["p99"],
        }

    def _run(self, load: Load, topic: str) -> Any:
        flags = [f"--topic={topic}", f"--group={topic}", f"--duration={load.seconds * 1000:.0f}ms", "--check"]
        flags.append(f"--connections={load.connections * len(self.endpoints)}")
        for name in ("rate", "body_bytes", "batch", "in_flight", "max_ahead"):
            flags.append(f"--{name.replace('_', '-')}={getattr(load, name)}")
        if load.groups:
            flags += ["--type=fifo", f"--message-groups={load.groups}"]
        if load.delay_ms:
            flags += ["--type=delay", f"--delay={load.delay_ms}ms"]
        if load.tls:
            flags.append(f"--ca={self.server.site.certificate}")
        return json.loads(run(*self.command, *flags, seconds=load.seconds + PATIENCE_SECONDS))

    def _run_beside_rival(self, load: Load, topic: str) -> Any:
        """Another member of the group takes one message, which fulmar-bench must then miss."""
        self.server.ctl("topic", "create", topic, "--type=normal", "--queues=4")
        self.server.ctl("group", "create", topic, "--order=concurrent", "--from=earliest")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(self.server.ctl, "receive", topic, "--group", topic, "--max=1", "--ack", "--wait=20s")
            return self._run(load, topic)
