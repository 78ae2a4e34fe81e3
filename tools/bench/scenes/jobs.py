"""The steps of slow jobs, which real clients do, and those of fair groups."""

import concurrent.futures
import functools
import json
import time
import types
from collections.abc import Callable
from typing import Any

import cpp_agent
import install
from context import AgentPool
from jobs import CLIENTS, LISTENERS, Crew
from turns.processes import ROOT, Failure, say

from scenes.stage import Stage, Step, expect
from scenes.ways import NAME

__all__ = ["CLIENTS"]

JOINED_JOBS, JOINED_JOB_MS, JOIN_MS = 600, 3000, 5000
KILLED_JOBS, KILLED_JOB_MS = 400, 2000
BEGUN = 2000  # So many messages of a backlog are received.
SEARCHED = 1000  # A quiet key's message is looked for among so many.

type MakeCrew = Callable[..., Any]


@functools.cache
def languages_of(clients: tuple[str, ...]) -> Any:
    logs = ROOT / "build" / "logs" / "interop"
    logs.mkdir(parents=True, exist_ok=True)
    names = sorted({*clients} - {"cpp", "exec"})
    ready, missing = install.install_all(names, ROOT / "build" / "interop", logs) if names else ({}, {})
    for name, reason in missing.items():
        say(f"{name} is left out: {reason}")
    return ready


def install_clients(stage: Stage) -> None:
    languages_of(tuple(stage.options.clients))


def with_each_client(stage: Stage, figure: str, measure: Callable[[MakeCrew], float]) -> int:
    """The clients work side by side, once all their processes have started. Returns their number."""
    languages = languages_of(tuple(stage.options.clients)) | {"cpp": cpp_agent.language(stage.options.load.parent)}
    clients = [one for one in stage.options.clients if one in languages or one == "exec"]
    place = stage.context.dir
    cluster = types.SimpleNamespace(binaries=stage.context.bin, endpoints=[stage.server.endpoint], directory=place)
    pool, threads = AgentPool(languages, place), concurrent.futures.ThreadPoolExecutor(len(clients))

    crews = []

    def run(client: str) -> float:
        def make_crew(name: str, *more: object, **settings: object) -> Any:
            crews.append(crew := Crew(cluster, pool, client, f"{name}-{client}", *more, **settings))
            return crew

        return measure(make_crew)

    try:
        for client in languages.keys() & clients:
            pool.shared(client)
        for client, value in zip(clients, threads.map(run, clients), strict=True):
            stage.figures[f"{client}, {figure}"] = value
    finally:
        for crew in crews:
            crew.close()
        pool.close()
        threads.shutdown()
    return len(clients)


def wait_until(crew: Any, condition: Callable[[], object], pause: float = 0.05) -> None:
    """The time limit of the row closes the crew, which ends a wait that is in vain."""
    while not condition():
        if crew.is_closed.wait(pause):
            raise Failure(f"{crew.name} has not finished")


def time_until_done(crew: Any) -> float:
    """Returns the milliseconds from the start of the first job to the end of the last."""
    wait_until(crew, crew.is_done, pause=2)
    jobs = crew.deliveries()
    return float(jobs[-1].wall_ms + crew.work_ms - jobs[0].wall_ms)


def with_joining_workers(stage: Stage) -> int:
    """In the ideal, no listener is ever idle from the moment at which its worker is told to start."""
    count = min(stage.size, JOINED_JOBS)

    def measure(make_crew: MakeCrew) -> float:
        with make_crew("joined", JOINED_JOB_MS) as crew:
            crew.send(count)
            wait_until(crew, crew.start().deliveries)
            time.sleep(max(0, (crew.deliveries()[0].wall_ms + JOIN_MS) / 1000 - time.time()))
            crew.start_together(2)
            alone_ms = count * JOINED_JOB_MS / LISTENERS
            ideal_ms = max(JOINED_JOB_MS, min(alone_ms, JOIN_MS + (alone_ms - JOIN_MS) / 3))
            return time_until_done(crew) / ideal_ms

    return count * with_each_client(stage, "against the ideal", measure)


def with_a_kill(stage: Stage) -> int:
    """One of two groups loses its only worker when half of its jobs have begun, and a successor starts at once."""
    count = min(stage.size, KILLED_JOBS)

    def measure(make_crew: MakeCrew) -> float:
        settings = {"work_ms": KILLED_JOB_MS, "group": ["--max-attempts=3"]}
        with make_crew("calm", **settings) as calm, make_crew("killed", **settings) as killed:
            calm.send(count)
            killed.send(count)
            victim = killed.start(killable=True)
            calm.start()
            wait_until(killed, lambda: len(victim.deliveries()) >= count / 2, pause=0.5)
            victim.kill()
            killed.start()
            ratio = time_until_done(killed) / time_until_done(calm)
            expect(f"dead letters of {killed.name}", len(killed.dead_letters()), 0)
            return ratio

    return 2 * count * with_each_client(stage, "against no kill", measure)


def receive(stage: Stage, count: int) -> list[str]:
    """Returns the tags of the next messages."""
    lines = stage.ctl("receive", NAME, f"--group={NAME}", f"--max={count}", "--ack").splitlines()
    expect("messages received", len(lines), count)
    return [json.loads(line).get("tag", "") for line in lines]


def begin_backlog(stage: Stage) -> None:
    receive(stage, min(BEGUN, stage.size // 2))


def find_quiet_key(key: str) -> Step:
    """A step that sends a message with this option behind a backlog that the group has begun."""

    def step(stage: Stage) -> None:
        begin_backlog(stage)
        stage.ctl("send", NAME, "quiet", "--tag=quiet", key)
        tags = receive(stage, min(SEARCHED, stage.size // 2))
        stage.figures["position"] = [*tags, "quiet"].index("quiet") + 1

    return step
