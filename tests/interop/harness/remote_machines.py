"""Three machines with networks of their own, whose packets can be dropped, and the proxy of deploy/haproxy.cfg."""

import itertools
import os
import re
import shutil
import signal
import subprocess
import time

import health
import launcher
import server
from launcher import START_SECONDS
from report import ROOT, Skip

PORTS = {"standalone": 8081, "registry": 8081, "broker": 8082, "offset": 8083}
METRICS_PORTS = {"standalone": 9464, "registry": 9464, "broker": 9465, "offset": 9466}
PROXY, HTTP_PROXY = "127.0.0.1:8081", "127.0.0.1:9481"
_networks = itertools.count(1)


def run(*command):
    subprocess.run([str(word) for word in command], check=True)


class RemoteMachine:
    def __init__(self, bridge, network, number):
        self.number, self.host, self.processes = number, f"{network}.{number}", []
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo && exec cat"], **pipes)
        self.holder.stdout.readline()
        self.enter = ["nsenter", f"--net=/proc/{self.holder.pid}/ns/net"]
        cable = f"{bridge}-{number}"
        run("ip", "link", "add", cable, "type", "veth", "peer", "name", "eth0", "netns", self.holder.pid)
        run("ip", "link", "set", cable, "master", bridge, "up")
        run(*self.enter, "ip", "address", "add", f"{self.host}/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            run(*self.enter, "ip", "link", "set", device, "up")

    def drop(self, *others):
        """All packets from and to these hosts, or all hosts. Nobody is told, not even by a missing answer to ARP."""
        for other in others or ["0.0.0.0/0"]:
            run(*self.enter, "iptables", "-w", "-A", "INPUT", "-i", "eth0", "-s", other, "-j", "DROP")
            run(*self.enter, "iptables", "-w", "-A", "OUTPUT", "-o", "eth0", "-d", other, "-j", "DROP")

    def fail_health_checks(self):
        refuse = ["-p", "tcp", "--dport", METRICS_PORTS["registry"], "-j", "REJECT", "--reject-with", "tcp-reset"]
        run(*self.enter, "iptables", "-w", "-A", "INPUT", *refuse)

    def connect(self):
        run(*self.enter, "iptables", "-w", "-F")


class Proxy(launcher.Process):
    """HAProxy as its systemd unit runs it: a master that starts a new worker at each reload."""

    def __init__(self, directory):
        super().__init__("haproxy", directory / "haproxy.log")
        self.config = directory / "haproxy.cfg"
        self.program = shutil.which("haproxy", path=f"{ROOT}/build/tools/bin:/usr/sbin:{os.environ['PATH']}")

    def write(self, hosts):
        """Puts the addresses into the shipped file, as an operator does."""
        shipped = (ROOT / "deploy/haproxy.cfg").read_text()
        self.config.write_text(re.sub(r"10\.0\.0\.([567])", lambda found: hosts[int(found[1]) - 5], shipped))

    def start(self, *, in_pod=False):
        variable = ["KUBERNETES_SERVICE_HOST=127.0.0.1"] if in_pod else ["-u", "KUBERNETES_SERVICE_HOST"]
        self.spawn(["env", *variable, self.program, "-W", "-db", "-f", self.config], {})

    def reload(self):
        def workers():
            return self.text().count("New worker")

        before, deadline = workers(), time.monotonic() + START_SECONDS
        while workers() == before:
            if time.monotonic() > deadline:
                raise self.error("it has not reloaded")
            self.process.send_signal(signal.SIGUSR2)  # A master that has only just started ignores it.
            time.sleep(0.5)


class RemoteCluster(server.Cluster):
    """`roles` run on each machine, with the settings of docs/deploy.md. Clients know only the proxy."""

    endpoint, endpoints, relay = PROXY, (PROXY,), None

    def __init__(self, roles, binaries, directory, has_own_world, previous=None):
        self.roles, self.binaries, self.directory, self.has_own_world = roles, binaries, directory, has_own_world
        self.machines, self.processes, self.first_programs = [], [], previous or binaries
        self.environment = {}
        self.sign_in = []  # options of fulmarctl
        self.proxy = Proxy(directory)
        directory.mkdir(parents=True)

    def start(self, processes=None):
        if processes is None:
            self.build()
        for process in processes or self.processes:
            process.start()
        for process in processes or self.processes:
            health.wait(process.host, process.health_port, time.monotonic() + START_SECONDS, process.is_alive)
        self.await_registries()

    def build(self):
        if not self.has_own_world or self.proxy.program is None:
            raise Skip("it needs the right to make networks, and HAProxy (tools/install-deps http)")
        number = next(_networks)
        bridge, network = f"lan{number}", f"10.77.{number}"
        run("ip", "link", "add", bridge, "up", "type", "bridge")
        run("ip", "address", "add", f"{network}.100/24", "dev", bridge)
        self.machines = [RemoteMachine(bridge, network, one) for one in (1, 2, 3)]
        for machine, role in itertools.product(self.machines, self.roles):
            self.add(machine, role)
        self.proxy.write([machine.host for machine in self.machines])
        self.proxy.start()

    def lists(self):
        def named(role, with_ids=False):
            return ",".join(f"{one.number}@" * with_ids + f"{one.host}:{PORTS[role]}" for one in self.machines)

        if "standalone" in self.roles:
            return ["--peers", named("standalone", with_ids=True)]
        return [
            *(f"--{role}.replicas={named(role, with_ids=True)}" for role in ("broker", "offset")),
            *(f"--{role}.offset_endpoints={named('offset')}" for role in ("broker", "registry")),
            f"--broker.registries={named('registry')}",
        ]

    def add(self, machine, role):
        broker = {"log": server.BROKER_CONFIG["log"], "receive": {"min_invisible_duration": server.MIN_INVISIBLE}}
        config = server.write_config(self.directory / "fulmar.yaml", {"broker": broker, "offset": server.OFFSET_CONFIG})
        addresses = ["--listen", f"{machine.host}:{PORTS[role]}", "--metrics", f"{machine.host}:{METRICS_PORTS[role]}"]
        flags = [f"--http.listen={machine.host}:9481", f"--registry.classic_address={PROXY}", "--config", config]
        process = self.fulmar(role, [*addresses, *flags, *self.lists()], PORTS[role], f"{role}-{machine.number}")
        process.host, process.enter = machine.host, machine.enter
        process.use(self.first_programs)
        process.environment = {} if server.is_older(self.first_programs) else {"FULMAR_SECURITY_OPEN": "true"}
        machine.processes.append(process)
        self.processes.append(process)

    def await_registries(self):
        deadline = time.monotonic() + START_SECONDS
        for process in self.processes:
            if process.health_port == PORTS["registry"]:
                health.wait(process.host, process.health_port, deadline, process.is_alive, "ready")
        health.wait("127.0.0.1", PORTS["registry"], deadline, self.proxy.is_alive, "ready")

    def is_well(self):
        return launcher.run_ctl(self.binaries, self.endpoint, *self.sign_in, "cluster", "status").returncode == 0

    def clients_of(self, machine):
        """A line for each connection from the network of the clients."""
        ports = f"( dport = :{PORTS['registry']} or dport = :9481 )"
        command = ["ss", "-Htnp", "state", "established", "dst", machine.host, ports]
        return subprocess.check_output(command, text=True).splitlines()

    def close(self):
        self.kill()
        self.proxy.close()
        for machine in self.machines:
            machine.holder.kill()
            machine.holder.wait()
