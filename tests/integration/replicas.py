"""Shards and the offset service as three processes each, of which any may go."""
import json
import shutil
import signal
import threading

from harness import SMALL_SEGMENTS, Server, case, check, free_address, same, until
from storage import HEADER_BYTES, flip, segments

FAILOVER_SECONDS = 20  # far more than it takes: a test machine may be busy
FILL_SECONDS = 60  # the same, of an empty replica, which waits some seconds for others that are empty, too


class Cluster:
    """An offset service, a registry through which everything goes, and a shard, of three replicas unless said otherwise."""

    def __init__(self, context, *flags, offsets=1, brokers=3, routes="gateway", registry_flags=()):
        """`flags`: of the brokers."""
        self.context, self.flags = context, flags
        addresses = [free_address() for _ in range(offsets)]
        self.offsets = [self.server("offset", address, "--offset.replicas=" + replicas(addresses)) for address in addresses]
        self.offset_flag = ",".join(addresses)
        self.registry = self.server("registry", free_address(), f"--registry.route_mode={routes}", "--registry.offset_endpoints=" + self.offset_flag, *registry_flags)
        self.addresses = [free_address() for _ in range(brokers)]
        self.brokers = [self.broker(address, "--broker.replicas=" + replicas(self.addresses)) for address in self.addresses]
        everybody = [*self.offsets, self.registry, *self.brokers]
        for server in everybody:
            server.launch()
        for server in everybody:
            until(server._serving, 60, f"{server.role} serves; {server.log}")  # pylint: disable=protected-access

    def server(self, role, address, *flags):
        return Server(self.context, *SMALL_SEGMENTS, *flags, role=role, endpoint=address)

    def broker(self, address, *flags):
        return self.server("broker", address, "--broker.offset_endpoints=" + self.offset_flag, "--broker.registries=" + self.registry.listen, *self.flags, *flags)

    def ctl(self, *arguments, **options):
        return self.registry.ctl(*arguments, **options)

    def replicas(self):
        """Of the shard, by id; what the leader says."""
        done = self.registry.run_ctl("--output", "json", "shard", "list", "shard-0")
        if done.returncode != 0:
            return {}
        shard = json.loads(done.stdout)[0]
        return {} if shard["problem"] else {replica["id"]: replica for replica in shard["replicas"]}

    def leader(self):
        """Its place among the brokers, once there is one."""
        def find():
            return next((one for one in self.replicas().values() if one["role"] == "leader"), None)
        endpoint = until(find, FAILOVER_SECONDS, "the shard has a leader")["endpoint"]
        return next(place for place, broker in enumerate(self.brokers) if broker.listen == endpoint)

    def await_ready(self):
        """Until then the registry refuses classic clients."""
        ask = ["health", "--listen", self.registry.listen, "--service", "ready"]
        until(lambda: self.context.run_fulmar(*ask).returncode == 0, FAILOVER_SECONDS, "the registry is ready")

    def lead_with(self, place):
        def leads():
            self.registry.run_ctl("shard", "transfer", "shard-0", place + 1)
            return self.leader() == place

        until(leads, FILL_SECONDS, "it leads")

    def follows(self, place):
        """Whether this broker has everything, and a vote."""
        own = self.replicas().get(place + 1)
        return own and own["role"] == "follower" and own["active"] and own["lag"] == 0

    def check_filled(self, place, sent):
        """This broker, which was filled anew, has everything, and makes a majority with the leader when the third one goes."""
        until(lambda: self.follows(place), FILL_SECONDS, "it has everything and votes")
        leader = self.leader()
        self.brokers[next(third for third in range(3) if third not in (place, leader))].stop(signal.SIGKILL)
        sent |= self.send(5, "after")
        same(set(self.receive("g", len(sent))), sent, "nothing is lost")

    def send(self, count, prefix):
        for number in range(count):
            self.ctl("send", "t", f"{prefix}-{number}")
        return {f"{prefix}-{number}" for number in range(count)}

    def receive(self, group, count):
        """All bodies, each acknowledged."""
        return [one["body"] for one in self.registry.receive("t", group, count)]


def replicas(addresses):
    return ",".join(f"{number}@{address}" for number, address in enumerate(addresses, 1))


@case("a shard of three replicas goes on when its leader is killed, frozen or stopped, and loses nothing that was acknowledged", gate=True)
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 2)
    sent = cluster.send(20, "before")
    same(set(cluster.receive("early", len(sent))), sent, "before")

    old = cluster.leader()
    cluster.brokers[old].stop(signal.SIGKILL)
    sent |= cluster.send(20, "killed")
    check(cluster.leader() != old, "another one leads")
    cluster.brokers[old].start()
    until(lambda: all(one["active"] and one["lag"] == 0 for one in cluster.replicas().values()), FAILOVER_SECONDS, "the old leader has caught up")

    frozen = cluster.leader()
    cluster.brokers[frozen].freeze()
    sent |= cluster.send(5, "frozen")
    cluster.brokers[frozen].process.send_signal(signal.SIGCONT)
    until(lambda: cluster.leader() != frozen, FAILOVER_SECONDS, "whoever was frozen follows")

    stopped = cluster.leader()
    same(cluster.brokers[stopped].stop(), 0, "status of an orderly end")
    sent |= cluster.send(5, "stopped")
    same(set(cluster.receive("late", len(sent))), sent, "everything that was acknowledged is there")


@case("a new leader takes sends through the gateway while it cannot claim its progress yet", gate=True)
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 2)
    sent = cluster.send(5, "before")
    old = cluster.leader()

    cluster.offsets[0].stop(signal.SIGKILL)
    cluster.brokers[old].stop(signal.SIGKILL)
    sent |= cluster.send(5, "claiming")

    cluster.offsets[0].start()
    cluster.leader()
    same(set(cluster.receive("g", len(sent))), sent, "everything that was acknowledged is there")


def with_messages_out(context):
    """A cluster, what was sent, and as much of it as a consumer holds now: all."""
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 2)
    sent = cluster.send(10, "first")
    return cluster, sent, cluster.registry.json("receive", "t", "--group", "g", "--max", 10, "--invisible", "5m", "--wait", "5s")


def check_each_once(cluster, held, sent):
    rest = cluster.registry.json("receive", "t", "--group", "g", "--max", 32, "--wait", "2s")
    same(sorted(one["body"] for one in held + rest), sorted(sent), "each once")


@case("fulmarctl node drain ends the process that it names, which hands over what it has; sends go on and nothing comes twice")
def _(context):
    cluster, sent, held = with_messages_out(context)
    old = cluster.leader()
    drained = cluster.brokers[old]
    check("this is " + drained.listen in cluster.ctl("node", "drain", drained.listen.replace("127.0.0.1", "0.0.0.0"), status=4), "another name")
    check("is stopping" in cluster.ctl("node", "drain", drained.listen), "said")
    same(drained.wait_end(), 0, "status")
    check(cluster.leader() != old, "another one leads")
    sent |= cluster.send(5, "after")
    check_each_once(cluster, held, sent)
    same(cluster.ctl("node", "drain", drained.listen, status=5).count(drained.listen) > 0, True, "nobody is there any more")
    for role in (cluster.registry, cluster.offsets[0]):
        role.ctl("node", "drain", role.listen)
        same(role.wait_end(), 0, role.role)


@case("leadership is handed over without delivering anything twice, and a replica is added and replaced while messages come")
def _(context):
    cluster, sent, held = with_messages_out(context)
    old = cluster.leader()
    cluster.ctl("shard", "transfer", "shard-0")
    check(cluster.leader() != old, "another one leads")
    check_each_once(cluster, held, sent)

    stop = threading.Event()
    failed = []

    def keep_sending():
        number = 0
        while not stop.is_set():
            done = cluster.registry.run_ctl("send", "t", f"meanwhile-{number}")
            if done.returncode:
                failed.append(done.stderr)
            else:
                sent.add(f"meanwhile-{number}")
            number += 1

    sender = threading.Thread(target=keep_sending)
    sender.start()
    try:
        address = free_address()
        every = replicas([*cluster.addresses, address])
        new = cluster.broker(address, "--broker.replicas=" + every, "--broker.replica.joins=true").launch()
        gone = cluster.leader()
        cluster.ctl("--timeout", "60s", "shard", "replace", "shard-0", gone + 1, 4)
    finally:
        stop.set()
        sender.join()
    check(not failed, failed)

    def members():
        return {number for number, one in cluster.replicas().items() if one["role"] != "none"}
    until(lambda: members() == {1, 2, 3, 4} - {gone + 1}, FAILOVER_SECONDS, "the old one is out and the new one in")
    cluster.brokers[gone].stop(signal.SIGKILL)
    cluster.brokers.append(new)
    # The new one counts: with it, one of two old ones may go.
    cluster.brokers[next(place for place in range(3) if place != gone)].stop(signal.SIGKILL)
    sent |= cluster.send(5, "last")
    same(set(cluster.receive("all", len(sent))), sent, "nothing is lost")


@case("a shard of five replicas goes on without two of them, the leader among these")
def _(context):
    cluster = Cluster(context, brokers=5)
    cluster.ctl("topic", "create", "t", "--queues", 2)
    sent = cluster.send(20, "before")
    leader = cluster.leader()
    for place in (leader, (leader + 1) % 5):
        cluster.brokers[place].stop(signal.SIGKILL)
    sent |= cluster.send(20, "after")
    same(set(cluster.receive("all", len(sent))), sent, "nothing is lost")


@case("a replica that lost its disk is filled by the others, and then counts like them", gate=True)
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 2)
    sent = cluster.send(20, "before")
    empty = (cluster.leader() + 1) % 3
    cluster.brokers[empty].stop(signal.SIGKILL)
    shutil.rmtree(cluster.brokers[empty].data)
    cluster.brokers[empty].start()
    cluster.check_filled(empty, sent)
    check(any(event["event"] == "store_taken" for event in cluster.brokers[empty].events()), "it got a copy of the leader's index")


@case("a shard of three is made of the backup of one of its replicas, when all have lost their disks")
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 2)
    sent = cluster.send(20, "before")
    context.fulmar("backup", "--data", cluster.brokers[cluster.leader()].data, "--to", context.dir / "copy")
    for broker in cluster.brokers:
        broker.stop(signal.SIGKILL)
        shutil.rmtree(broker.data)
    context.fulmar("restore", "--from", context.dir / "copy", "--data", cluster.brokers[1].data, "--replica", 2)
    for place in (1, 0, 2):
        cluster.brokers[place].start()
    cluster.check_filled(0, sent)


@case("a replica whose damaged log cannot be opened is filled by the others, and keeps the damaged files until then")
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 2)
    sent = cluster.send(20, "before")
    damaged = (cluster.leader() + 1) % 3
    broker = cluster.brokers[damaged]
    same(broker.stop(), 0, "status")
    flip(segments(broker)[0], 300)
    broker.start()
    check(any(event["event"] == "log_damaged_and_set_aside" for event in broker.events()), broker.text())
    cluster.check_filled(damaged, sent)
    until(lambda: not (broker.data / "broker" / "log.damaged").exists(), 5, "the damaged files go")


@case("what rots in a closed segment of one replica is found while it runs, never spread, and repaired by the others")
def _(context):
    cluster = Cluster(context, "--broker.log.segment_bytes=1MiB", "--broker.log.scrub_interval=1s")
    cluster.ctl("topic", "create", "t", "--queues", 1)
    (context.dir / "body").write_bytes(context.random.randbytes(200_000))
    sent = [cluster.registry.json("send", "t", "--file", context.dir / "body")["messageId"] for _ in range(12)]
    damaged = cluster.leader()
    broker = cluster.brokers[damaged]
    path = segments(broker)[1]
    before = path.read_bytes()
    flip(path, HEADER_BYTES + 100_000)
    until(lambda: path.read_bytes() == before, 60, "the file has its bytes again")
    check(path.name in broker.text(), broker.text()[-2000:])
    same(cluster.leader(), damaged, "who leads")
    got = cluster.registry.json("receive", "t", "--group", "g", "--max", 32, "--wait", "5s")
    same([one["messageId"] for one in got], sent, "all messages, from its own disk")


@case("a leader that loses the others says that a message may be stored, when it cannot know")
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    leader = cluster.brokers[cluster.leader()]
    cluster.send(1, "before")
    others = [broker for broker in cluster.brokers if broker is not leader]
    for broker in others:
        broker.freeze()
    done = leader.run_ctl("--timeout", "20s", "send", "t", "under way")
    for broker in others:
        broker.process.send_signal(signal.SIGCONT)
    check("SLAVE_PERSISTENCE_TIMEOUT" in done.stderr, done.stderr)
    cluster.send(1, "after")


@case("an offset service of three replicas goes on when its leader is killed: definitions and progress are there", gate=True)
def _(context):
    cluster = Cluster(context, offsets=3)
    cluster.ctl("topic", "create", "t", "--queues", 2)
    sent = cluster.send(10, "one")
    same(set(cluster.receive("g", len(sent))), sent, "before")

    def leads(server):
        shard = server.json("shard", "list")[0]
        return any(one["role"] == "leader" and one["endpoint"] == server.listen for one in shard["replicas"])

    leader = until(lambda: next((server for server in cluster.offsets if leads(server)), None), FAILOVER_SECONDS, "the offset service has a leader")
    leader.stop(signal.SIGKILL)
    cluster.ctl("topic", "create", "after", "--queues", 1)
    # Whoever leads the shard next claims the progress from the new leader.
    cluster.brokers[cluster.leader()].stop(signal.SIGKILL)
    more = cluster.send(5, "two")
    same(set(cluster.receive("g", len(more))), more, "what was acknowledged before does not come again")


@case("a registry that was just started is ready when the brokers have announced themselves there, and not before")
def _(context):
    def is_ready(server):
        return context.run_fulmar("health", "--listen", server.listen, "--service", "ready").returncode == 0

    offset = context.server(role="offset", endpoint=free_address())
    registry = context.server("--registry.offset_endpoints=" + offset.listen, role="registry", endpoint=free_address())
    check(not is_ready(registry), "it knows nobody")
    broker = context.server("--broker.offset_endpoints=" + offset.listen, "--broker.registries=" + registry.listen, role="broker")
    until(lambda: registry.cluster()["shards"], 10, "the broker is known")
    registry.stop()
    registry.start()
    check(not is_ready(registry), "it knows nobody again")
    until(lambda: is_ready(registry), 12, "the broker has announced itself")
    same(registry.cluster()["shards"][0]["endpoint"], broker.endpoint, "whom it knows")


@case("index rebuild on one of three replicas, without their list, changes nothing and names the setting")
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--queues", 1)
    sent = cluster.send(5, "before")
    for broker in cluster.brokers[:2]:
        broker.stop()
        files = sorted(broker.data.rglob("*"))
        said = context.fulmar("index", "rebuild", "--data", broker.data, status=1)
        check("broker.replicas" in said, said)
        same(sorted(broker.data.rglob("*")), files, "its files")
        broker.start()
    cluster.lead_with(2)
    cluster.check_filled(0, sent)


@case("when shard transfer has succeeded, shard list at the same registry shows the new leader")
def _(context):
    cluster = Cluster(context)
    transfers = 0
    for _ in range(20):
        wanted = (cluster.leader() + 1) % 3 + 1
        if cluster.registry.run_ctl("shard", "transfer", "shard-0", wanted).returncode == 0:  # another may win
            shown = cluster.replicas()[wanted]
            check(shown["role"] == "leader" and shown["active"], shown)
            transfers += 1
    check(transfers, "no transfer succeeded")


@case("shard transfer to a replica that does not answer is refused, and the leader stays")
def _(context):
    cluster = Cluster(context)
    gone = (cluster.leader() + 1) % 3
    until(lambda: cluster.follows(gone), FILL_SECONDS, "it has everything")
    cluster.brokers[gone].stop(signal.SIGKILL)
    until(lambda: not cluster.replicas()[gone + 1]["active"], FAILOVER_SECONDS, "it is silent")
    term = cluster.registry.json("shard", "list", "shard-0")[0]["term"]
    done = cluster.registry.run_ctl("shard", "transfer", "shard-0", gone + 1)
    check(done.returncode == 5 and f"replica {gone + 1} of shard-0 does not answer" in str(done.stderr), done)
    same(cluster.registry.json("shard", "list", "shard-0")[0]["term"], term, "the term")


@case("shard list at a follower does not call the others silent, and says whom to ask")
def _(context):
    cluster = Cluster(context)
    leader = cluster.leader()
    until(lambda: cluster.follows((leader + 1) % 3), FILL_SECONDS, "it follows")
    follower = cluster.brokers[(leader + 1) % 3]
    done = follower.run_ctl("shard", "list")
    check(str(done.stdout).count("unknown") == 2 and "silent" not in str(done.stdout) and "Ask its leader" in str(done.stderr), done)
    same([one["lag"] for one in follower.json("shard", "list")[0]["replicas"]], [None] * 3, "lags")
