"""What all teams of a year share: the servers, the processes of their clients, and the diary."""

import contextlib
import json
import threading
import time

import launcher
from agent import AgentError
from context import SECONDS, check
from workers import UNAVAILABLE

from .clock import Clock
from .judge import OVERDUE

JAVA = {"java", "java-classic"}
# The retention has its default limits, but files are small, and it looks at them often.
BROKER_SETTINGS = {"log": {"segment_bytes": "1MiB"}, "retention": {"check_interval": "1s"}}


class Site:
    def __init__(self, cluster, pool, grace_seconds):
        """A client with a process of its own is killed if it has not stopped within `grace_seconds`."""
        self.cluster, self.pool, self.grace_seconds = cluster, pool, grace_seconds
        self.clock = Clock(cluster.directory)
        cluster.environment |= self.clock.environment()
        self.holidays = threading.Barrier(1)  # where the teams wait for days to pass
        self.has_failed = threading.Event()  # then the other teams stop, too
        self._turn, self._commands = threading.Condition(), 0  # how many are running
        self.back_since = 0.0  # when the last killed server served again
        self._began, self._clients = time.monotonic(), {}
        self._programs = set()  # the clients that need no agent
        self.http_addresses = []

    def note(self, who, text):
        with open(self.cluster.directory / "diary.log", "a", encoding="utf-8") as diary:
            diary.write(
                f"{time.strftime('%H:%M:%S', time.gmtime())} {time.monotonic() - self._began:6.1f} {who}: {text}\n"
            )

    def fail(self):
        self.has_failed.set()
        self.holidays.abort()

    @contextlib.contextmanager
    def alone(self):
        """No other team gives a command meanwhile, as nobody would while a server is away."""
        with self._turn:
            self._turn.wait_for(lambda: not self._commands)
            yield

    def try_once(self, *arguments):
        return launcher.run_ctl(self.cluster.binaries, self.cluster.endpoint, "--output", "json", *arguments)

    @contextlib.contextmanager
    def undisturbed(self):
        """No other team kills a server meanwhile."""
        with self._turn:
            self._commands += 1
        try:
            yield
        finally:
            with self._turn:
                self._commands -= 1
                self._turn.notify_all()

    def run(self, *arguments):
        """Runs fulmarctl until a server answers, and returns the finished process."""
        with self.undisturbed():
            deadline = time.monotonic() + SECONDS
            while True:
                done = self.try_once(*arguments)
                if done.returncode != UNAVAILABLE or time.monotonic() > deadline:
                    return done
                time.sleep(0.5)

    def ask(self, *arguments):
        """The same for a command that must succeed. Returns its output."""
        done = self.run(*arguments)
        check(done.returncode == 0, f"fulmarctl {' '.join(map(str, arguments))}: exit {done.returncode}: {done.stderr}")
        return json.loads(done.stdout)

    def health(self):
        return json.loads(self.run("cluster", "health").stdout or "{}")

    def start(self, kind, language, *arguments, killable=False, **options):
        """Starts a client, and tries again as a supervisor would. Java's share one process, because it is costly."""
        is_alone = killable or language not in JAVA
        endpoint = ";".join(self.cluster.endpoints) if "classic" in language else self.cluster.endpoint
        deadline = time.monotonic() + 2 * SECONDS
        while True:
            agent = self.pool.fresh(language) if is_alone else self.pool.shared(language)
            try:
                client = kind(agent, endpoint, *arguments, **options)
            except AgentError as error:
                self.note(language, f"a client did not start: {error}")
                if is_alone:
                    agent.kill()
                # A start without an answer may still succeed, and nobody would see what that client gets.
                if time.monotonic() > deadline or "no answer to start" in str(error):
                    raise
                time.sleep(1)
            else:
                self._clients[client] = is_alone
                return client

    def adopt(self, program):
        self._programs.add(program)
        return program

    def stop(self, client):
        if client in self._programs:
            client.stop()
            return
        is_alone = self._clients.pop(client)
        try:
            client.stop(self.grace_seconds if is_alone else 3 * SECONDS)
        except AgentError as error:
            self.note(client.agent.language, f"{client.name} did not stop cleanly: {error}")
        if is_alone:
            client.agent.kill()

    def kill(self, client):
        if client in self._programs:
            client.kill()
            return
        del self._clients[client]
        client.agent.kill()

    def close(self):
        for program in self._programs:
            program.kill()
        for client, is_alone in self._clients.items():
            if is_alone:
                client.agent.kill()
            else:
                with contextlib.suppress(AgentError):
                    client.agent.submit("stop", client.name)

    def await_servers(self):
        self.cluster.await_registries()
        deadline = time.monotonic() + 2 * SECONDS
        while (status := self.run("cluster", "status")).returncode != 0:
            troubles = json.loads(status.stdout)["troubles"] if status.stdout else [status.stderr]
            # Another team is about to merge that topic, or to consume that backlog.
            if troubles and all(any(code in str(one) for code in ("set_aside", *OVERDUE)) for one in troubles):
                return
            check(time.monotonic() < deadline, f"the cluster is not whole: {troubles}")
            time.sleep(0.1)

    def restart(self, victim):
        victim.kill()
        self.note(victim.name, "was killed")
        self.cluster.start([victim])
        self.await_servers()
        self.back_since = time.monotonic()

    def leader(self):
        """Of the first shard."""
        first = next(one for one in self.cluster.processes if one.role in ("standalone", "broker"))
        return self.cluster.leader() or first

    def entrance(self):
        """The server that takes a classic client's requests for that shard."""
        others = (one for one in self.cluster.processes if one.role in ("standalone", "registry"))
        return self.leader() if self.cluster.is_direct else next(others)
