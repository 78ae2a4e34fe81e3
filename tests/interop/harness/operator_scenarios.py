"""All that happens to a cluster over the years, one thing after the other, under an official client. The table of
docs/guarantees.md#when-a-server-fails comes from here."""

import contextlib
import functools
import ssl
import time

from context import SECONDS, check
from faults import frozen, killed, one_name, out_of_disk, stopped, without_its_disk
from report import Skip
from scenario import scenario
from server import write_identity
from traffic import Traffic

LONGEST_PAUSE = 4  # seconds
CLIENT_BACKOFF = 3  # seconds for which gRPC may avoid an address that failed: until then a second fault is not single
# If its question for queues fails, Go's push consumer drops them all, and asks again only after so many seconds.
GO_ASKS_AGAIN = 5
BULK = bytes(1 << 20)


class Operator:
    """Does things to the cluster, and notes what the client and `cluster status` make of each."""

    def __init__(self, c):
        self.c, self.cluster, self.traffic = c, c.cluster, None
        self.registries = self.processes("registry")
        self.certificate, self.key = write_identity(self.cluster.directory)
        self.rows, self.findings = [], []

    def processes(self, role):
        return [process for process in self.cluster.processes if process.role == role]

    def address(self, process):
        return self.cluster.address(process.health_port)

    def set_up(self):
        """Returns the endpoint for clients."""
        self.cluster.kill()
        for process in self.registries + self.processes("broker"):
            process.use_certificate(self.certificate, self.key)
        for registry in self.registries:
            registry.limit_hangs()
        self.cluster.start()
        self.cluster.await_registries()
        if self.c.lang != "node":
            return ";".join(self.cluster.endpoints)
        ports = [registry.health_port for registry in self.registries]
        return one_name("registries.test", self.cluster.free_port(), ports, self.cluster.directory / "hosts")

    def find(self, role, state):
        rows = self.cluster.status(self.registries[0])["services"]
        endpoint = next(row["endpoint"] for row in rows if row["role"] == role and row["state"] == state)
        return next(process for process in self.cluster.processes if self.address(process) == endpoint)

    def await_health(self, apart_from=None):
        def is_well(registry):
            status = self.cluster.status(registry)
            troubles = [one for one in status["troubles"] if one["code"] != apart_from]
            return not troubles and all(row["state"] != "learner" for row in status["services"])

        self.traffic.until_some(lambda: all(map(is_well, self.registries)), 2 * SECONDS, "the cluster is healthy")

    def await_trouble(self, asked, *words):
        def said():
            troubles = self.cluster.status(asked)["troubles"]
            return [one for one in troubles if one["remedy"] and all(word in one["what"] for word in words)]

        trouble = self.traffic.until_some(said, SECONDS, f"cluster status says {words}, and what to do")[0]
        return f"{trouble['what']}: {trouble['remedy']}"

    @contextlib.contextmanager
    def step(self, name):
        """Measures from before the block until the cluster is healthy again. The block may add to the list it gets."""
        began, failed, said = time.monotonic(), len(self.traffic.failed), []
        yield said
        self.await_health()
        self.traffic.went_on(time.monotonic(), SECONDS, name)
        pauses, failures = self.traffic.longest_pauses(began), self.traffic.failed[failed:]
        self.rows.append(f"{name} | {pauses} | {len(failures)} failed | {' '.join(said)}\n")
        (self.cluster.directory / "table.txt").write_text("".join(self.rows))
        own_wait = GO_ASKS_AGAIN if self.c.lang == "go" and name.endswith(hangs.__name__) else 0
        if failures or max(pauses.send, pauses.receive, pauses.push - own_wait) > LONGEST_PAUSE:
            self.findings.append(f"{name}: {pauses}, failed sends: {failures[:1]}")

    def fault(self, name, victim, how, *words):
        asked = next(registry for registry in self.registries if registry is not victim)
        with self.step(f"{name} {how.__name__}") as said:
            mend = how(self.cluster, victim)
            self.traffic.went_on(time.monotonic(), SECONDS, name)
            said.append(self.await_trouble(asked, self.address(victim), *words))
            self.traffic.went_on(time.monotonic(), SECONDS, name)
            mend()

    def full(self, cluster, victim):
        """For longer than the segments last that a broker has prepared."""
        mend = out_of_disk(cluster, victim)
        topic = self.c.topic()
        for _ in range(40 if victim.role == "broker" else 0):
            self.traffic.producer.send(topic, BULK)
            self.traffic.wait(0.1)
        return mend

    def upgrade(self):
        """From the version of --previous, if that was given."""
        self.await_health()
        with self.step("every process is upgraded"):
            for process in self.cluster.processes:
                self.await_health()
                self.cluster.control("node", "check", self.address(process))
                process.use(self.cluster.binaries)
                stopped(self.cluster, process)()
                self.cluster.await_registries()
            self.await_health(apart_from="upgrade_not_finalized")
            self.cluster.control("--timeout=20s", "cluster", "finalize")

    def renew_certificate(self):
        def all_show_it():
            wanted = self.certificate.read_text()
            shown = [ssl.get_server_certificate(("127.0.0.1", one.health_port)) for one in self.registries]
            return all(one == wanted for one in shown)

        with self.step("an empty key file, then a new certificate") as said:
            self.key.write_text("")
            said.append(self.await_trouble(self.registries[0], self.key.name))
            write_identity(self.cluster.directory)
            self.traffic.until_some(all_show_it, SECONDS, "new connections get the new certificate")

    def move_topics(self):
        def has_moved(topic):
            queues = self.cluster.control("topic", "describe", topic)["queueStates"]
            return sum(queue["messages"] for queue in queues if queue["shard"] == "shard-1") >= 50

        topics = (self.traffic.topic, self.traffic.ordered)
        with self.step("topics move to a new shard"):
            self.cluster.add_shard("shard-1")
            for topic in topics:
                self.cluster.control("topic", "update", topic, "--shards", "shard-1")
            for topic in topics:
                self.traffic.until_some(functools.partial(has_moved, topic), 3 * SECONDS, "the new shard gets messages")


def hangs(cluster, victim):
    """A frozen registry ends by itself, and its supervisor starts it again."""
    victim.wanted = False
    victim.freeze()

    def restart():
        check(not victim.is_alive(), "the frozen registry has not ended")
        cluster.start([victim])

    return restart


@scenario(own_server=True, replicas=True, upgrades=True, long=True, alone=True)
def lives_through_every_single_fault(c):
    """Kills, freezes, full and lost disks, an upgrade, new certificates and a move: none pauses the client for more
    than 4 s beyond its own timers, fails a send or loses a message, and `cluster status` says what has
    happened and what to do."""
    if not c.cluster.has_own_world:
        raise Skip("no right to mount small disks")
    operator = Operator(c)
    with Traffic(c, operator.set_up()) as operator.traffic:
        operator.upgrade()
        for role in ("broker", "offset"):
            for state in ("leader", "follower"):
                for how in (killed, frozen, without_its_disk):
                    operator.fault(f"{role} {state}", operator.find(role, state), how, "does not answer")
                operator.fault(f"{role} {state}", operator.find(role, state), operator.full, "is full")
        for how in (killed, hangs):
            for registry in operator.registries:
                operator.fault(registry.name, registry, how, "does not answer")
                operator.traffic.wait(CLIENT_BACKOFF)
        operator.renew_certificate()
        operator.move_topics()
    check(not operator.findings, "; ".join(operator.findings))
    c.note = f"{len(operator.traffic.sent)} messages; see {c.cluster.directory / 'table.txt'}"
