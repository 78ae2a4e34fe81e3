"""Clusters whose machines come and go. A machine is a loopback address with a registry, a broker and an offset service.

These are three processes, or one standalone server with peers.
"""

import contextlib
import json
import shutil
import signal
import subprocess
import threading

from classic_client import Client
from classic_port import SUCCESS
from harness import SMALL_SEGMENTS, Server, Skip, case, check, free_address, port_of, same, until

ROLES = ("offset", "registry", "broker")
LOGS = {"offset": "offset", "broker": "shard-0"}
SECONDS = 90  # far more than anything takes: a test machine may be busy
USAGE, NOT_FOUND = 2, 3
USERS = """anonymous: {admin: true, create: true, pub: ["*"], sub: ["*"], groups: ["*"]}
users:
  fulmar: {secret: SECRET-of-the-servers, service: true}
"""


class Machine:
    JOINS = ("--offset.replica.joins", "--broker.replica.joins")

    def __init__(self, number, new_server=Server, port=None):
        """`port`: that of its registry, if it is not to be any free one."""
        self.number, self.host, self.new_server = number, f"127.0.0.{number + 1}", new_server
        self.addresses = {role: f"{self.host}:{port_of(free_address())}" for role in ROLES}
        if port:
            self.addresses["registry"] = f"{self.host}:{port}"
        self.servers = {}

    def launch(self, context, machines, *flags, roles=ROLES, data=None):
        """`machines` are those that its lists name."""

        def named(role, with_ids=False):
            return ",".join((f"{one.number}@" if with_ids else "") + one.addresses[role] for one in machines)

        lists = [f"--{role}.replicas={named(role, with_ids=True)}" for role in LOGS]
        lists += [f"--{role}.offset_endpoints={named('offset')}" for role in ("registry", "broker")]
        lists += [f"--broker.registries={named('registry')}"]
        for role in roles:
            server = self.new_server(
                context, *SMALL_SEGMENTS, *lists, *flags, role=role, endpoint=self.addresses[role], data=data
            )
            server.endpoint, server.may_fail = server.listen, role != "registry"  # a replaced replica ends by itself
            self.servers[role] = server.launch()
        return self

    def kill(self):
        for server in self.servers.values():
            server.close()


class Peer(Machine):
    JOINS = ()

    def __init__(self, number, new_server=Server, port=None):
        super().__init__(number, new_server, port)
        self.address = self.addresses["registry"]
        self.addresses = dict.fromkeys(ROLES, self.address)

    def launch(self, context, machines, *flags, data=None):
        peers = ",".join(f"{one.number}@{one.address}" for one in machines)
        self.server = self.new_server(
            context, *SMALL_SEGMENTS, "--peers", peers, *flags, endpoint=self.address, data=data
        )
        self.server.endpoint, self.server.may_fail = self.address, True  # a replaced one ends by itself
        self.servers = dict.fromkeys(ROLES, self.server.launch())
        return self


class Machines:
    def __init__(self, context, *flags, numbers=(1, 2, 3), form=Machine, first=None, data=None):
        """`first` is a machine that exists already, and has this `data`."""
        self.context, self.flags, self.form = context, flags, form
        self.all = [first or form(numbers[0]), *map(form, numbers[1:])]
        for machine in self.all:
            machine.launch(context, self.all, *flags, data=data if machine is first else None)
        self.await_well()
        self.registry.ctl("topic", "create", "t", "--queues", 2)

    @property
    def registry(self):
        return self.all[-1].servers["registry"]

    def start_successor(self, old, number, **options):
        new = self.form(number)
        machines = [*(one for one in self.all if one is not old), new]
        new.launch(self.context, machines, *self.flags, *new.JOINS, **options)
        started = {server.listen for server in new.servers.values()}

        def answering():
            return {
                row["endpoint"] for row in self.status()["services"] if row["state"] not in ("SILENT", "never seen")
            }

        until(lambda: answering() >= started, SECONDS, "the status lists the new processes")
        return new

    def status(self, server=None):
        done = (server or self.registry).run_ctl("--output", "json", "cluster", "status")
        return json.loads(done.stdout) if done.stdout else {"services": [], "troubles": [done.stderr]}

    def await_well(self, server=None):
        """Afterwards, the cluster can lose a machine."""
        wanted = sorted(address for machine in self.all for address in machine.addresses.values())
        said = {}

        def is_well():
            said.update(self.status(server))
            troubles = [one for one in said["troubles"] if "archives" not in str(one) and "not final" not in str(one)]
            troubles += [row for row in said["services"] if row["state"] == "learner"]
            return not troubles and sorted(row["endpoint"] for row in said["services"]) == wanted

        try:
            until(is_well, SECONDS, "the status has exactly the present machines, no learner and no problem")
        except AssertionError as error:
            raise AssertionError(f"{error}: {said}") from None

    def members(self, log, server=None):
        """The role and the address of each replica, by its id."""
        replicas = (server or self.registry).json("shard", "list", log)[0]["replicas"]
        return {one["id"]: (one["role"], one["endpoint"]) for one in replicas if one["role"] != "none"}

    def lead_with(self, machine, server=None):
        for log in LOGS.values():
            transfer = ("shard", "transfer", log, machine.number)
            until(lambda do=transfer: (server or self.registry).run_ctl(*do).returncode == 0, SECONDS, "it leads")


class Traffic:
    """A gRPC producer, a classic producer and a consumer, which count what was acknowledged."""

    def __init__(self, registry):
        self.registry, self.sent, self.received, self.failures = registry, set(), set(), []
        self.ended, self.busy = threading.Event(), [threading.Lock() for _ in range(3)]
        steps = (self.send, self.send_classic, self.receive)
        self.threads = [
            threading.Thread(target=self.repeat, args=pair, daemon=True) for pair in zip(steps, self.busy, strict=True)
        ]
        for thread in self.threads:
            thread.start()

    def repeat(self, step, busy):
        number = 0
        while not self.ended.wait(0.1):
            number += 1
            with busy:
                step(number)

    def send(self, number):
        done = self.registry.run_ctl("--timeout", "30s", "send", "t", f"grpc-{number}")
        if done.returncode == 0:
            self.sent.add(f"grpc-{number}")
        else:
            self.failures.append(done.stderr)

    def send_classic(self, number):
        with contextlib.suppress(OSError):
            if Client(self.registry).try_send("t", f"classic-{number}".encode())[0] == SUCCESS:
                self.sent.add(f"classic-{number}")

    def receive(self, _):
        receive = ("receive", "t", "--group", "g", "--max", 32, "--ack", "--wait", "1s", "--invisible", "10s")
        done = self.registry.run_ctl("--output", "json", *receive)
        self.received.update(json.loads(line)["body"] for line in done.stdout.splitlines())

    def use(self, registry):
        self.registry = registry
        for busy in self.busy:
            with busy:  # No call to the former one is under way any more.
                pass

    def await_more(self):
        before = set(self.sent)
        kinds = {"grpc", "classic"}
        until(lambda: {body.split("-")[0] for body in self.received - before} == kinds, SECONDS, "new messages flow")

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        try:
            if error is None:
                sent = set(self.sent)
                until(lambda: self.received >= sent, SECONDS, "every acknowledged message is received")
                same(self.failures, [], "failed gRPC sends")
        finally:
            self.ended.set()
            for thread in self.threads:
                thread.join()


def with_users(context, secret="a"):
    return f"--security.acl={context.write(f'users-{secret}.yaml', USERS.replace('SECRET', secret + '-secret'))}"


def with_tls(context):
    if shutil.which("openssl") is None:
        raise Skip("openssl is not installed")
    names = ",".join(f"IP:127.0.0.{number}" for number in range(1, 10))
    certificate, key = context.dir / "tls.crt", context.dir / "tls.key"
    make = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-days",
        "30",
        "-subj",
        "/CN=fulmar",
    ]
    files = ["-addext", f"subjectAltName={names}", "-out", certificate, "-keyout", key]
    subprocess.run([*make, *files], check=True, capture_output=True)
    return [f"--server.tls.{name}" for name in (f"certificate={certificate}", f"authority={certificate}", f"key={key}")]


def replace_all(cluster, traffic):
    for number in (4, 5, 6):
        old = cluster.all[0]
        traffic.await_more()
        cluster.lead_with(old)
        if number != 5:  # The second one is replaced while it runs and leads.
            old.kill()
        new = cluster.start_successor(old, number)

        asked = cluster.all[-1].servers[ROLES[number % 3]]
        said = asked.json("--timeout", "50s", "node", "replace", old.host, new.host)

        wanted = [{"log": log, "old": old.number, "new": number} for log in LOGS.values()]
        same(said["replaced"], wanted, "what it has replaced")
        old.kill()
        cluster.all = [*cluster.all[1:], new]
        cluster.await_well()
        cluster.lead_with(new)
        traffic.use(cluster.registry)
        for machine in cluster.all:
            machine.servers["registry"].ctl("topic", "create", f"made-{number}-at-{machine.number}")
    traffic.await_more()
    for server in cluster.context.servers:
        same(server.log.read_text().count('"event":"listening"'), 1, f"starts in {server.log}")


def check_all_are_replaced(context, *flags, form=Machine):
    cluster = Machines(context, with_users(context), *flags, form=form)
    with Traffic(cluster.registry) as traffic:
        replace_all(cluster, traffic)


@case("node replace: all three machines give way to ones with new addresses under traffic, and nothing restarts")
def _(context):
    check_all_are_replaced(context)


@case("node replace: so they do with TLS between the servers")
def _(context):
    check_all_are_replaced(context, *with_tls(context))


@case("node replace changes nothing until every replica has a successor, and goes on after an interruption", gate=True)
def _(context):
    cluster = Machines(context)
    old = cluster.all[0]
    old.kill()
    new = cluster.start_successor(old, 4, roles=("offset", "registry"))
    replace = ("node", "replace", old.host, new.host)

    def refusal(*command):
        return cluster.registry.run_ctl("--timeout", "5s", *command).stderr

    until(lambda: "broker.replicas" in refusal(*replace), SECONDS, "it names the broker that is missing")
    same([sorted(cluster.members(log)) for log in LOGS.values()], [[1, 2, 3]] * 2, "the members")
    cluster.registry.ctl("node", "replace", new.host, new.host, status=USAGE)

    new.launch(context, [*cluster.all[1:], new], "--broker.replica.joins", roles=("broker",))
    command = [context.bin / "fulmarctl", "--endpoint", cluster.registry.endpoint, *replace]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as interrupted:
        check(any(line.startswith("[2/2]") for line in interrupted.stderr), "it shows its progress")
        interrupted.kill()
    cluster.registry.ctl(*replace)

    cluster.all = [*cluster.all[1:], new]
    cluster.await_well()
    for server in cluster.all[0].servers.values():
        for role, log in LOGS.items():
            addresses = {number: address for number, (_, address) in cluster.members(log, server).items()}
            same(addresses, {one.number: one.addresses[role] for one in cluster.all}, f"{log} at the {server.role}")
    check("no replica is left" in cluster.registry.ctl(*replace), "once more")


@case("a broker and a replica of the offset service restart with lists in which no other address is right any more")
def _(context):
    cluster = Machines(context)
    kept = cluster.all[2]
    for number in (4, 5):
        old = cluster.all[0]
        old.kill()
        new = cluster.start_successor(old, number)
        kept.servers["registry"].ctl("node", "replace", old.host, new.host)
        cluster.all = [*cluster.all[1:], new]
        cluster.await_well()
    cluster.registry.ctl("send", "t", "before")

    servers = [server for machine in cluster.all for server in machine.servers.values()]
    for server in servers:
        server.stop(signal.SIGKILL)
    for server in servers:
        server.launch()

    cluster.await_well()
    cluster.lead_with(kept)
    same([one["body"] for one in cluster.registry.receive("t", "g", 1)], ["before"], "the message")


@case("a replica of the offset service that moves to another address is found, and everybody follows it as the leader")
def _(context):
    cluster = Machines(context)
    moved, former = cluster.all[0], cluster.all[0].servers["offset"]
    former.stop()
    moved.addresses["offset"] = f"127.0.0.9:{port_of(free_address())}"
    moved.launch(context, cluster.all, roles=("offset",), data=former.data)

    cluster.await_well()
    cluster.lead_with(moved, cluster.all[1].servers["broker"])

    for machine in cluster.all:
        for role in ("registry", "broker"):
            machine.servers[role].ctl("topic", "create", f"{role}-{machine.number}")


def members_files(cluster):
    """In these, the replicas of the offset service keep each other's addresses."""
    return [machine.servers["offset"].data / "offset/log/members" for machine in cluster.all]


def stored_members(cluster):
    return [file.read_text() if file.exists() else "" for file in members_files(cluster)]


def use_and_kill(others):
    others.registry.ctl("topic", "create", "theirs")
    for machine in others.all:  # Their terms get ahead of ours.
        others.lead_with(machine)
    for machine in others.all:
        machine.kill()


def check_strangers_are_refused(context, cluster, others):
    cluster.registry.ctl("send", "t", "ours")
    lost = cluster.all.pop(0)
    lost.kill()

    with_data, without_secret = Machine(1), Machine(4)
    with_data.host, with_data.addresses = "127.0.0.8", Machine(7).addresses
    for role in LOGS:
        data = others.all[0].servers[role].data
        with_data.launch(context, [with_data, *cluster.all], with_users(context), roles=(role,), data=data)
    without_secret.launch(context, [*cluster.all, without_secret], with_users(context, "another"))

    def is_refused(role):
        is_member = any(f'"{with_data.addresses["offset"]}"' in text for text in stored_members(cluster))
        check(not is_member, "our offset service has taken the other cluster's replica for a member")
        return any("message_of_another_log" in machine.servers[role].text() for machine in cluster.all)

    for role in LOGS:
        until(lambda role=role: is_refused(role), SECONDS, "the refusal")

    for stranger in (with_data, without_secret):
        cluster.registry.ctl("--timeout", "5s", "node", "replace", lost.host, stranger.host, status=NOT_FOUND)
    for log in LOGS.values():
        same(sorted(cluster.members(log)), [1, 2, 3], f"the members of {log}")
    check("theirs" not in cluster.registry.ctl("topic", "list"), "our topics")
    same([one["body"] for one in cluster.registry.receive("t", "g", 1)], ["ours"], "our message")


@case("servers of another cluster, with their data or without our secret, are refused and harm nothing")
def _(context):
    others = Machines(context)
    use_and_kill(others)
    cluster = Machines(context, with_users(context))
    check_strangers_are_refused(context, cluster, others)


@case("servers of another cluster that have lost their files of members are refused too, and harm nothing")
def _(context):
    others = Machines(context)
    use_and_kill(others)
    for file in members_files(others):
        file.unlink(missing_ok=True)
    check_strangers_are_refused(context, Machines(context, with_users(context)), others)


@case("a registry that no list names gets the brokers; one that they do not find is unhealthy, and the status says why")
def _(context):
    cluster = Machines(context, numbers=(1,))
    offset = cluster.all[0].addresses["offset"]
    further = Server(context, f"--registry.offset_endpoints={offset}", role="registry").start()
    until(lambda: further.run_ctl("send", "t", "hello").returncode == 0, SECONDS, "a send through the new registry")
    further.stop()
    cluster.await_well()

    broker, astray, nowhere = cluster.all[0].servers["broker"], free_address(), free_address()
    registry = Server(context, f"--registry.offset_endpoints={nowhere}", role="registry", endpoint=astray).start()
    until(lambda: registry.http("/healthz")[0] == 503, SECONDS, "it is unhealthy without brokers")
    check("no broker announces itself" in str(cluster.status(registry)["troubles"]), "its status")

    broker.stop()
    broker.flags.append(f"--broker.registries={cluster.registry.listen},{astray}")
    broker.launch()
    until(lambda: registry.http("/healthz")[0] == 200, SECONDS, "it is healthy with them")
    named = f"registry at {astray} cannot reach the offset service at {nowhere}"
    until(lambda: named in str(cluster.status()["troubles"]), SECONDS, "the status names what it cannot reach")


@case("a broker that no registry answers is unhealthy and says why, but stays ready and live for Kubernetes")
def _(context):
    cluster = Machines(context, numbers=(1,))
    broker, registry = cluster.all[0].servers["broker"], cluster.registry
    until(broker._serving, SECONDS, "it serves")

    registry.stop()

    until(lambda: broker.http("/healthz")[0] == 503, SECONDS, "it is unhealthy")
    check(registry.listen in broker.http("/healthz")[1], "it names the registry")
    check(registry.listen in str(cluster.status(broker)["troubles"]), "so does the status")
    for service in ("ready", "live"):
        context.fulmar("health", "--listen", broker.listen, "--service", service)
    registry.launch()
    until(lambda: broker.http("/healthz")[0] == 200, SECONDS, "it is healthy again")
