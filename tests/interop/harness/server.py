"""Starts, kills and restarts the servers under test, on ports that are free right now.

Everything that knows the command line or a configuration key of Fulmar is in this file.
"""
import contextlib
import functools
import json
import os
import pathlib
import subprocess
import time
import urllib.request

import faults
import health
import launcher
from launcher import START_SECONDS, free_port
from relay import Relay

# The protocol's usual minimum of 10 s would make every redelivery test slow.
MIN_INVISIBLE = "1s"
# How long a message delivered with auto_renew is invisible before the server has to renew it.
AUTO_RENEW_SECONDS = 10


class Process(launcher.Process):
    """One server process; kill() and start() again use the same ports and data."""

    def __init__(self, role, name, command, log, health_port, data):
        super().__init__(name, log)
        self.role, self.command, self.health_port, self.data = role, command, health_port, data
        self.gid = None  # in a world of its own: what tells its packets apart; its disk is small then, too
        self.wanted = False  # nobody has ended it
        self.number = None  # of a peer: its id
        self.enter = []  # the command that runs it in the network of another machine
        self.common_environment = {}  # of its cluster
        self.environment = {}  # from its next start on

    def options(self):
        return self.command[2:]

    def has_own_world(self):
        self.gid = self.health_port
        self.data.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={faults.DISK}", "tmpfs", self.data], check=True)

    def use(self, binaries):
        """From its next start on."""
        self.command[0] = str(binaries / "fulmar")

    def limit_hangs(self):
        """Of a registry, from its next start on: as docs/operations.md recommends."""
        self.command.append("--registry.hang_limit=1500ms")

    def use_certificate(self, certificate, key):
        """From its next start on."""
        self.command += [f"--server.tls.certificate={certificate}", f"--server.tls.key={key}"]

    def admit_only(self, administrator):
        """Of a standalone server, from its next start on."""
        rights = {"secret": administrator["secret"], "admin": True, "pub": ["*"], "sub": ["*"], "groups": ["*"]}
        acl = write_config(self.log.with_suffix(".acl"), {"users": {administrator["access_key"]: rights}})
        self.command.append(f"--security.acl={acl}")

    def use_issuer(self, issuer):
        """From its next start on, clients need a token of this issuer, whose certificate is that of the servers too. fulmarctl needs none."""
        everything = {"when": {"sub": "*"}, "pub": ["*"], "sub": ["*"], "groups": ["*"], "create": True}
        users = ACL | {"anonymous": {"admin": True}, "issuers": {"test": issuer.entry(everything)}}
        self.use_certificate(issuer.certificate, issuer.key)
        self.command += [f"--server.tls.authority={issuer.certificate}", f"--security.acl={write_config(self.log.with_suffix('.acl'), users)}"]

    def start(self):
        self.wanted = True
        self.spawn([*self.enter, *self.command], {"FULMAR_CONSOLE_LISTEN": "none", **self.common_environment, **self.environment}, group=self.gid)  # older versions would refuse the key in a file

    def wait_ready(self, metrics):
        """Asks at this address of its metrics, which also works for a server that takes only TLS."""
        deadline = time.monotonic() + START_SECONDS
        while self.is_alive() and time.monotonic() < deadline:
            with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{metrics}/readyz", timeout=START_SECONDS):
                return
            time.sleep(0.05)
        raise self.error("it did not get ready")

    def kill(self):
        self.wanted = False
        self.close()

    def stop(self, seconds):
        """SIGTERM; the process must end by itself in time, with success."""
        self.wanted = False
        self.process.terminate()
        if status := self.wait_end(seconds):
            raise self.error(f"it ended with status {status} after SIGTERM")


class Cluster:
    """A standalone server, three peers, or the three services, some of them as replicas; `endpoint` is what clients are configured with.

    With `python`, an interpreter that has gRPC, a relay stands where the messages pass."""

    def __init__(self, mode, binaries: pathlib.Path, directory: pathlib.Path, python=None, previous=None, has_own_world=False, broker_settings=None):
        """`previous`: where the servers begin that another version was to take over from. `has_own_world`: faults.own_world() was called.
        `broker_settings` replace sections of BROKER_CONFIG."""
        self.broker_config = BROKER_CONFIG | (broker_settings or {})
        self.environment = {}  # of all its servers and offline commands, from their next start on
        self.binaries, self.directory, self.python, self.relay, self.has_own_world = binaries, directory, python, None, has_own_world
        directory.mkdir(parents=True)
        self.is_older = is_older(previous or binaries)
        self.knows_users = mode not in ("standalone", "peers")
        self.is_direct = mode in ("split", "replicas-direct")
        self.processes = standalone(self) if mode == "standalone" else peers(self) if mode == "peers" else split(self, mode)
        for process in self.processes:
            if previous:
                process.use(previous)
            if has_own_world:
                process.has_own_world()

    def address(self, port):
        return f"127.0.0.1:{port}"

    def passing(self, address):
        """What clients take for the address of a server that messages pass."""
        if self.python is None:
            return address
        port = free_port()
        self.relay, self.relay_port = Relay(self.python, self.address(port), address, self.directory / "relay.log"), port
        return self.address(port)

    def fulmar(self, role, arguments, health_port, name=None):
        name = name or role
        data = self.directory / name
        process = Process(role, name, [str(self.binaries / "fulmar"), role, *map(str, arguments), "--data", str(data)], self.directory / f"{name}.log", health_port, data)
        process.common_environment = self.environment
        return process

    def free_port(self):
        return free_port()

    def start(self, processes=None):
        """Starts these or all; returns the monotonic time at which they reported SERVING."""
        deadline = time.monotonic() + START_SECONDS
        for process in processes or self.processes:
            process.start()
        for process in processes or self.processes:
            process.wait_healthy(process.health_port, deadline - time.monotonic())
        if self.relay:
            health.wait("127.0.0.1", self.relay_port, deadline, lambda: self.relay.process.poll() is None)
        return time.monotonic()

    def add_shard(self, name, binaries=None):
        """One more broker, which is a shard of its own. `binaries`: those of another version."""
        port, like = free_port(), next(process for process in self.processes if process.role == "broker")
        values = json.loads((self.directory / f"{like.name}.yaml").read_text())
        values["broker"] |= {"shard": name, "replicas": []}
        config = write_config(self.directory / f"{name}.yaml", values)
        process = self.fulmar("broker", ["--listen", self.address(port), "--metrics", self.address(free_port()), "--config", config], port, name)
        if binaries:
            process.use(binaries)
        if self.has_own_world:
            process.has_own_world()
        self.processes.append(process)
        self.start([process])

    def peer(self, number, ports):
        """`ports`: those of all peers that it knows, by their ids."""
        config = write_config(self.directory / "fulmar.yaml", standalone_config(self))
        listed = ",".join(f"{one}@{self.address(port)}" for one, port in ports.items())
        arguments = ["--listen", self.address(ports[number]), "--metrics", self.address(free_port()), "--peers", listed, "--config", config]
        process = self.fulmar("standalone", arguments, ports[number], f"peer-{number}")
        process.number = number
        return process

    def offline(self, *arguments):
        """Runs a command of `fulmar` that needs no server."""
        return subprocess.run([self.binaries / "fulmar", *map(str, arguments)], capture_output=True, text=True, timeout=120, check=False,
                              env=os.environ | self.environment)

    def secure(self, name, *machines):
        """Runs `fulmar secure`, and returns the folder that it has made."""
        done = self.offline("secure", self.directory / name, *machines)
        if done.returncode != 0:
            raise RuntimeError(f"fulmar secure: {done.stderr}")
        return self.directory / name

    def listen_for_http(self):
        """From their next start on, the standalone server or the registries have a port for messages over HTTP. Returns them by these addresses."""
        servers = {self.address(free_port()): process for process in self.processes if process.role in ("standalone", "registry")}
        for address, process in servers.items():
            process.command.append(f"--http.listen={address}")
        return servers

    def open_http(self):
        """The same at once. Returns the addresses."""
        by_address = self.listen_for_http()
        addresses, servers = list(by_address), list(by_address.values())
        self.kill(servers)
        self.start(servers)
        self.await_registries()
        return addresses

    def await_registries(self):
        """Until they know the brokers. Those who were just started send clients of the classic protocol away, and some of these do not come again."""
        for process in self.processes:
            if process.role == "registry" and process.is_alive():
                health.wait("127.0.0.1", process.health_port, time.monotonic() + START_SECONDS, process.is_alive, "ready")

    def kill(self, processes=None):
        for process in processes or self.processes:
            process.kill()

    def close(self):
        self.kill()
        if self.relay:
            self.relay.close()

    def stop(self, seconds):
        """SIGTERM to one process after the other, those first that ask the others; each gets `seconds`."""
        for process in reversed(self.processes):
            process.stop(seconds)

    def check_alive(self):
        for process in self.processes:
            if process.wanted and not process.is_alive():
                raise RuntimeError(f"{process.name} has ended, see {process.log}")

    def status(self, registry):
        """What `fulmarctl cluster status` says there, whatever its exit code says of the cluster."""
        return json.loads(launcher.run_ctl(self.binaries, self.address(registry.health_port), "--output", "json", "cluster", "status").stdout)

    def replicas(self):
        """Of the shard, as its leader sees them; none while there is no leader."""
        shard = self.control("shard", "list", "shard-0")[0]
        return [] if shard["problem"] else shard["replicas"]

    def leader(self):
        """The process that leads the shard; None while there is none."""
        leads = [replica["endpoint"] for replica in self.replicas() if replica["role"] == "leader"]
        return next((process for process in self.processes if self.address(process.health_port) in leads), None)

    def control(self, *arguments):
        """Runs fulmarctl; its standard output, read as JSON where it is."""
        said = launcher.control(self.binaries, self.endpoint, *arguments)
        try:
            return json.loads(said)
        except ValueError:
            return said

    def create_topic(self, name, kind="normal", queues=4, dedup_window=None):
        self.control("topic", "create", name, "--type", kind, "--queues", queues, *(["--dedup-window", dedup_window] if dedup_window else []))

    def create_group(self, name, max_attempts=17, ordered=False, retry_delays=None, channels=None):
        """`ordered`: as the topic says."""
        self.control("group", "create", name, *([] if ordered else ["--order", "concurrent"]), "--max-attempts", max_attempts,
                     "--from", "earliest", *(["--retry-delays", retry_delays] if retry_delays else []), *(["--channels", channels] if channels else []))


@functools.cache
def is_older(binaries):
    """Whether these are the programs of 0.4.0 or earlier. They refuse `security.open` and the right `create`, and let clients bring a deleted topic back."""
    check = [binaries / "fulmar", "config", "--check", "--security.open=true"]
    return subprocess.run(check, capture_output=True, check=False).returncode != 0


def write_identity(directory):
    """A new certificate for this machine, which is its own authority. Returns its file and that of its key."""
    certificate, key = directory / "tls.crt", directory / "tls.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1",
                    "-keyout", key, "-out", certificate], check=True, capture_output=True)
    return certificate, key


def as_admin(folder):
    """The options of fulmarctl for servers that were secured with this folder."""
    return ["--tls", "--ca", folder / "ca.crt", "--access-key", "admin", "--secret-file", folder / "admin.secret"]


def write_config(path, values):
    """JSON is YAML."""
    path.write_text(json.dumps(values, indent=2) + "\n")
    return path


# Of the three services, which sign what they ask of each other. Clients without credentials may do what they want there, so that they share the
# servers with signed ones.
SIGNER = {"access_key": "signer", "secret": "the-signer's secret"}
ACL = {"users": {"fulmar": {"secret": "of the cluster itself", "service": True},
                 SIGNER["access_key"]: {"secret": SIGNER["secret"], "pub": ["t-signed-*"], "sub": ["t-signed-*"], "groups": ["g-signed-*"]}},
       "anonymous": {"pub": ["*"], "sub": ["*"], "groups": ["*"], "admin": True}}
CREATING_ACL = ACL | {"anonymous": ACL["anonymous"] | {"create": True}}
# Small segments: several clusters start side by side, and each fills its spare segment with zeros first.
MAX_CHECKS = 3  # of a half message; then it is parked
BROKER_CONFIG = {"receive": {"min_invisible_duration": MIN_INVISIBLE, "auto_renew_duration": f"{AUTO_RENEW_SECONDS}s"},
                 "transaction": {"first_check": "2s", "check_interval": "2s", "max_checks": MAX_CHECKS},
                 "log": {"segment_bytes": "16MiB"}}
OFFSET_CONFIG = {"log": {"segment_bytes": "4MiB"}}


def standalone_config(cluster):
    return {"server": {"classic_listen": "none"}, "broker": cluster.broker_config, "offset": OFFSET_CONFIG}


def peers(cluster):
    """Clients know the first two, so that the third can be replaced."""
    ports = {number: free_port() for number in (1, 2, 3)}
    cluster.endpoints = [cluster.address(ports[1]), cluster.address(ports[2])]
    cluster.endpoint = cluster.endpoints[0]
    return [cluster.peer(number, ports) for number in ports]


def standalone(cluster):
    port, metrics = free_port(), free_port()
    listen = cluster.address(port)
    cluster.endpoint = cluster.passing(listen)
    cluster.endpoints = [cluster.endpoint]
    config = write_config(cluster.directory / "fulmar.yaml", standalone_config(cluster))
    return [cluster.fulmar("standalone", ["--listen", listen, "--metrics", cluster.address(metrics), "--config", config], port)]


def split(cluster, mode):
    """Offset service, broker and registry as processes of their own; clients know the registry only. In the mode "gateway" they never learn
    more: all goes through the registry. So it is in "replicas", where three processes are the offset service, three the broker, and two are registries; in
    "replicas-direct" clients talk to the brokers there."""
    count = 3 if mode.startswith("replicas") else 1
    port = {role: [free_port() for _ in range(count if role != "registry" else min(count, 2))] for role in ("offset", "broker", "registry")}
    listen = {role: [cluster.address(one) for one in some] for role, some in port.items()}
    replicas = {role: [f"{number}@{address}" for number, address in enumerate(some, 1)] if count > 1 else [] for role, some in listen.items()}
    passed = "broker" if cluster.is_direct else "registry"
    advertised = listen | {passed: [cluster.passing(address) if count == 1 else address for address in listen[passed]]}
    cluster.endpoint, cluster.endpoints = advertised["registry"][0], advertised["registry"]
    tls = {"server": {"tls": {"mode": "both"}}} if cluster.is_older else {}  # Today's servers have that by default.
    configs = {
        "offset": {"offset": OFFSET_CONFIG | {"replicas": replicas["offset"]}},
        "broker": tls | {"broker": cluster.broker_config | {"registries": listen["registry"], "offset_endpoints": listen["offset"],
                                                            "replicas": replicas["broker"]}},
        "registry": tls | {"registry": {"route_mode": "direct" if cluster.is_direct else "gateway", "offset_endpoints": listen["offset"]}},
    }
    security = {"security": {"acl": str(write_config(cluster.directory / "acl.yaml", ACL if cluster.is_older else CREATING_ACL))}}
    processes = []
    for role, values in configs.items():
        for number, address in enumerate(listen[role]):
            name = role if len(listen[role]) == 1 else f"{role}-{number + 1}"
            config = write_config(cluster.directory / f"{name}.yaml", security | values)
            arguments = ["--listen", address, "--advertise", advertised[role][number], "--metrics", cluster.address(free_port()), "--config", config]
            processes.append(cluster.fulmar(role, arguments, port[role][number], name))
    return processes
