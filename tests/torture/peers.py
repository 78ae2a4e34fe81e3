"""Three peers. The clients are at the first one, which mostly leads, so its calls take the way inside the process."""

import random
import time
from pathlib import Path

from cluster import FREEZE_CHANCE, REPLICAS, Replicated
from launcher import free_port
from server import Server

LEADS_CHANCE = 0.7  # that the peer of the clients is made the leader for a round
LEADER_CHANCE = 0.7  # that the victim is the leader


class Peers(Replicated):
    def __init__(self, binaries: Path, directory: Path, config: dict, environment: dict, rng: random.Random) -> None:
        ports = [free_port() for _ in range(REPLICAS)]
        peers = ",".join(f"{number}@127.0.0.1:{port}" for number, port in enumerate(ports, 1))
        servers = [
            Server(binaries, directory, config, environment, name=f"peer-{number}", port=port)
            for number, port in enumerate(ports, 1)
        ]
        for server in servers:
            server.command += ["--peers", peers]
        super().__init__(servers, servers[0], directory, rng)

    def wait_serving(self) -> float:
        seconds = super().wait_serving()
        if self.rng.random() < LEADS_CHANCE and self.leader() != self.endpoint:
            began = time.monotonic_ns()
            self.control("shard", "transfer", "shard-0", 1)
            ended = time.monotonic_ns()
            self.events += [{"e": "kill", "t": began, "until": ended}, {"e": "start", "t": ended}]
            super().wait_serving()
        return seconds

    def draw_victim(self, leader: str) -> tuple[Server, bool]:
        takes_leader = self.rng.random() < LEADER_CHANCE
        victim = self.rng.choice([one for one in self.servers if (one.endpoint == leader) == takes_leader])
        # The last answers of a frozen leader would reach its own clients among those of the next one. The checker
        # tells the two apart by time, so that leader is always killed.
        may_freeze = not (takes_leader and leader == self.endpoint)
        return victim, may_freeze and self.rng.random() < FREEZE_CHANCE
