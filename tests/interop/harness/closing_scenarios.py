"""An open cluster is upgraded and then closed, as docs/security.md says, while its clients go on."""

import contextlib
import functools
import re
import subprocess
import time
import urllib.request

import launcher
import server
from agent import Producer
from classic_consuming_scenarios import listen
from classic_flow import Flow
from classic_scenarios import PATIENCE
from context import SECONDS, check, wait_until
from remote_machines import METRICS_PORTS, RemoteCluster
from report import Skip
from scenario import scenario

LANGUAGES = {"java", "go", "java-classic"}
QUIET_SECONDS = 5
OPEN = "--security.open=true"
ANONYMOUS = "anonymous: {service: true}\n"


def metrics_of(process):
    return f"{process.host}:{METRICS_PORTS['standalone']}"


def anonymous_calls(process):
    with urllib.request.urlopen(f"http://{metrics_of(process)}/metrics", timeout=SECONDS) as page:
        return float(re.search(r"(?m)^fulmar_security_anonymous_total (\S+)$", page.read().decode())[1])


class Closing:
    """Each language has a producer and a consumer, which begin in plaintext and without credentials."""

    def __init__(self, c, running):
        self.c, self.cluster, self.groups, self.flows = c, c.cluster, {}, {}
        self.folder = self.secure()
        for language in sorted(LANGUAGES & c.pool.languages.keys()):
            topic, self.groups[language] = c.topic(kind="mixed"), c.group()
            flow = Flow(topic, *self.start_clients(c.own_agent(language), topic), c.random)
            self.flows[language] = running.enter_context(flow)

    def secure(self):
        return self.cluster.secure("secure", *(machine.host for machine in self.cluster.machines))

    def start_clients(self, agent, topic, **options):
        member = listen(self.c, self.groups[agent.language], topic, agent=agent, **options)
        return Producer(agent, self.cluster.endpoint, topic, **options), [member]

    def await_clients(self, since):
        for flow in self.flows.values():
            flow.went_on(since, PATIENCE)

    def roll(self, *added, removed=()):
        """Restarts one server after the other with today's program and other flags. FILES is its machine's folder."""
        for process in self.cluster.processes:
            files = str(self.folder / "machines" / process.host)
            process.stop(SECONDS)
            process.use(self.cluster.binaries)
            process.command = [word for word in process.command if word not in removed]
            process.command += [flag.replace("FILES", files) for flag in added]
            process.start()
            process.wait_ready(metrics_of(process))
            wait_until(self.cluster.is_well, f"the cluster is not well after {process.name} has got {added}", PATIENCE)
            self.await_clients(time.monotonic())

    def write_users(self, text):
        (self.folder / "acl.yaml").write_text(text)
        self.secure()  # It copies the file for each machine.

    def sign_clients_in(self):
        user = {"access_key": "app", "secret": (self.folder / "app.secret").read_text(), "tls": True}
        for language, flow in self.flows.items():
            flow.hand_over(*self.start_clients(self.c.own_agent(language, tls=True), flow.topic, **user))
        self.cluster.sign_in = server.as_admin(self.folder)
        self.await_clients(time.monotonic())

    def has_only_signed_calls(self):
        before = sum(map(anonymous_calls, self.cluster.processes))
        check(before > 0, "the servers have counted no call without credentials")
        self.await_clients(time.monotonic() + QUIET_SECONDS)
        return sum(map(anonymous_calls, self.cluster.processes)) == before

    def machines_that_serve_strangers(self):
        ways, topic = ([], ["--tls", "--insecure-skip-verify"]), next(iter(self.flows.values())).topic

        def serves(machine, way):
            command = [*way, "--timeout=3s", "message", "find", topic]
            return launcher.run_ctl(self.cluster.binaries, f"{machine.host}:8081", *command).returncode == 0

        return [machine.host for machine in self.cluster.machines if any(serves(machine, way) for way in ways)]


def check_step_is_named(cluster):
    command = [cluster.binaries / "fulmar", "config", "--check", *cluster.processes[0].options()]
    done = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, check=False)
    check(done.returncode != 0 and "security.open" in done.stderr, f"the check does not name the step: {done.stderr}")


@scenario(
    LANGUAGES,
    cluster=functools.partial(RemoteCluster, ["standalone"]),
    own_server=True,
    together=True,
    replicas=True,
    upgrades=True,
    alone=True,
)
def an_open_cluster_is_upgraded_and_then_closed(c):
    """Three peers of --previous get `security.open`, then TLS and users. No acknowledged message is lost."""
    if not c.previous or not server.is_older(c.previous):
        raise Skip("--previous or --previous-commit must name the programs of 0.4.0 or earlier")
    check_step_is_named(c.cluster)
    with contextlib.ExitStack() as running:
        closing = Closing(c, running)
        users = (closing.folder / "acl.yaml").read_text()
        closing.roll(OPEN)

        closing.roll("--server.tls.certificate=FILES/tls.crt", "--server.tls.key=FILES/tls.key")
        closing.write_users(users + ANONYMOUS)
        closing.roll("--server.tls.authority=FILES/ca.crt", "--security.acl=FILES/acl.yaml")
        closing.sign_clients_in()
        wait_until(closing.has_only_signed_calls, "calls without credentials go on", PATIENCE)
        check(len(closing.machines_that_serve_strangers()) == 3, "a server is closed too early")
        closing.write_users(users)
        wait_until(lambda: not closing.machines_that_serve_strangers(), "the servers stay open")
        closing.roll("--server.tls.mode=only", removed=[OPEN])

        check(not closing.machines_that_serve_strangers(), "a server is open again")
    c.note = "; ".join(
        f"{language}: {len(flow.sent)} messages, {flow.failed.total()} failed sends"
        for language, flow in closing.flows.items()
    )
