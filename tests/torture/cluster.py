"""Several processes that answer as one server. One of them at a time is killed or frozen, mostly the leader of the shard, and comes back while the
others go on."""
import json
import subprocess
import time

from launcher import START_SECONDS, ServerError, free_port
from server import Server

REPLICAS = 3
VICTIMS = ["leader"] * 4 + ["follower", "offset", "registry"]
FREEZE_CHANCE = 0.4
AWAY_SECONDS = (0.0, 4.0)  # with and without time for another one to lead
# Nobody else can lead so soon after a leader's last word, and by then whatever it said has arrived.
SILENCE_NS = 500_000_000


class Replicated:
    """It is used as a Server is. `events` are about the leader of the shard: what others go through is nobody's business."""

    def __init__(self, servers, entrance, directory, rng):
        """Clients and commands go to `entrance`, which is one of the `servers`."""
        self.servers, self.rng = servers, rng
        self.endpoint, self.log, self.control = entrance.endpoint, directory, entrance.control
        self.events = []
        self.victim, self.frozen = None, False

    def start(self):
        """Everything, or whoever is away."""
        if self.victim is None:
            self.events.append({"e": "start", "t": time.monotonic_ns()})
            for server in self.servers:
                server.start()
            return
        time.sleep(self.rng.uniform(*AWAY_SECONDS))
        if self.frozen:
            self.victim.thaw()
        else:
            self.victim.start()

    def wait_serving(self):
        """Until all serve, and the replicas of the shard have the same."""
        started = time.monotonic()
        for server in self.servers:
            server.wait_serving()
        while not self._whole():
            if time.monotonic() > started + START_SECONDS:
                raise ServerError(f"the shard does not get whole, see {self.log}: {self._shard()}")
            time.sleep(0.1)
        return time.monotonic() - started

    def _shard(self):
        try:
            return json.loads(self.control("shard", "list", "shard-0"))[0]
        except (RuntimeError, subprocess.TimeoutExpired) as error:
            return {"problem": str(error)}

    def _whole(self):
        shard = self._shard()
        return not shard["problem"] and all(one["active"] and one["lag"] < 100 for one in shard["replicas"])

    def leader(self):
        return next(one["endpoint"] for one in self._shard()["replicas"] if one["role"] == "leader")

    def draw_victim(self, leader):
        """Returns the server that goes next, and whether it is frozen instead of killed."""
        raise NotImplementedError

    def kill(self):
        """Takes one away."""
        leader = self.leader()
        self.victim, self.frozen = self.draw_victim(leader)
        if self.frozen:
            self.victim.freeze()
        else:
            self.victim.kill()
        if self.victim.endpoint == leader:
            now = time.monotonic_ns()
            self.events += [{"e": "kill", "t": now}, {"e": "start", "t": now + SILENCE_NS}]

    def is_alive(self):
        return all(server.is_alive() for server in self.servers)

    def close(self):
        for server in self.servers:
            server.close()


class Cluster(Replicated):
    """Three brokers, three offset services, and a registry that all goes through."""

    def __init__(self, binaries, directory, config, environment, rng):
        ports = {role: [free_port() for _ in range(REPLICAS)] for role in ("offset", "broker")}
        addresses = {role: [f"127.0.0.1:{port}" for port in some] for role, some in ports.items()}
        replicas = {role: [f"{number}@{address}" for number, address in enumerate(some, 1)] for role, some in addresses.items()}
        self.registry = Server(binaries, directory, {"registry": {"route_mode": "gateway", "offset_endpoints": addresses["offset"]}}, role="registry", name="registry")
        more = {"offset": {"replicas": replicas["offset"]},
                "broker": {"replicas": replicas["broker"], "offset_endpoints": addresses["offset"], "registries": [self.registry.endpoint]}}
        self.replicas = {role: [Server(binaries, directory, {role: config[role] | more[role]}, environment, role, f"{role}-{number}", port)
                                for number, port in enumerate(some, 1)] for role, some in ports.items()}
        super().__init__([*self.replicas["offset"], self.registry, *self.replicas["broker"]], self.registry, directory, rng)

    def draw_victim(self, leader):
        what = self.rng.choice(VICTIMS)
        candidates = {"leader": [one for one in self.replicas["broker"] if one.endpoint == leader],
                      "follower": [one for one in self.replicas["broker"] if one.endpoint != leader],
                      "offset": self.replicas["offset"], "registry": [self.registry]}[what]
        return self.rng.choice(candidates), self.rng.random() < FREEZE_CHANCE
