"""What operators do to clusters by mistake: an offset service with older data, two brokers or two clusters of one name, a wrong folder."""

import signal

from grpc_calls import MESSAGING, call
from harness import SMALL_SEGMENTS, Server, case, check, free_address, same, until

PATIENCE = 60  # far more than it takes: a test machine may be busy


class Cluster:
    """An offset service, a registry through which everything goes, and brokers of one replica, all at addresses that stay."""

    def __init__(self, context, *shards, registry=None, offset_flags=()):
        self.context = context
        self.offset = self.server("offset", free_address(), *offset_flags).start()
        self.registry = (
            registry
            or self.server(
                "registry",
                free_address(),
                "--registry.route_mode=gateway",
                "--registry.offset_endpoints=" + self.offset.listen,
            ).start()
        )
        self.brokers = [self.broker(f"--broker.shard={shard}") for shard in shards or ("shard-0",)]
        for broker in self.brokers:
            broker.start()
        until(lambda: len(self.serving()) >= len(self.brokers), PATIENCE, "the brokers have announced themselves")

    def server(self, role, address, *flags, data=None):
        return Server(self.context, *SMALL_SEGMENTS, *flags, role=role, endpoint=address, data=data)

    def broker(self, *flags, address=None, data=None):
        return self.server(
            "broker",
            address or free_address(),
            "--broker.offset_endpoints=" + self.offset.listen,
            "--broker.registries=" + self.registry.listen,
            *flags,
            data=data,
        )

    def serving(self):
        return [one for one in self.registry.cluster()["shards"] if one["serving"]]

    def return_with(self, name, backup=None):
        """The offset service ends, and starts with another folder: an older copy, or nothing."""
        self.offset.stop()
        self.offset.data = self.context.dir / name
        if backup:
            self.context.fulmar("restore", "--from", backup, "--data", self.offset.data)
        self.offset.start()

    def receive(self, topic, group, wait="2s"):
        return sorted(
            one["body"]
            for one in self.registry.json("receive", topic, "--group", group, "--max", 32, "--wait", wait, "--ack")
        )


def told(server, *words):
    """Whether a line of its log has all these words."""
    return any(all(word in line for word in words) for line in server.text().splitlines())


@case("an offset service that returns with older data mixes no topics, and gets back what it has lost", gate=True)
def _(context):
    cluster = Cluster(context)
    cluster.registry.ctl("topic", "create", "old", "--queues", 1)
    cluster.registry.ctl("group", "create", "g")
    backup = context.dir / "copy"
    context.fulmar("backup", "--data", cluster.offset.data, "--to", backup)
    cluster.registry.ctl("topic", "create", "salaries", "--queues", 1)
    cluster.registry.ctl("send", "salaries", "salary")
    for name, copy in (("older", backup), ("nothing", None)):
        cluster.return_with(name, copy)
        news = "news-" + name
        create = ("topic", "create", news, "--queues", 1)
        until(
            lambda create=create: cluster.registry.run_ctl(*create).returncode == 0,
            PATIENCE,
            "a shard has made itself known",
        )
        cluster.registry.ctl("send", news, "news")
        same(cluster.receive(news, "r1"), ["news"], "no other topic's messages")
        until(
            lambda: "salaries" in cluster.registry.ctl("topic", "list"), PATIENCE, "the shard has reminded the service"
        )
        cluster.registry.ctl("topic", "create", "salaries", "--queues", 1)
        same(cluster.receive(news, "r2"), ["news"], "nothing was deleted")
        same(cluster.receive("salaries", "group-" + name), ["salary"], "nor here")
    cluster.registry.ctl("group", "suspend", "g")
    cluster.registry.ctl("send", "old", "x")
    same(cluster.receive("old", "g"), [], "a change after that counts")


@case("a shard goes on when the offset service has forgotten its claim, and acknowledgements stay")
def _(context):
    cluster = Cluster(context)
    cluster.registry.ctl("topic", "create", "t", "--queues", 1)
    cluster.registry.ctl("group", "create", "g")
    backup = context.dir / "copy"
    context.fulmar("backup", "--data", cluster.offset.data, "--to", backup)
    cluster.brokers[0].stop()
    cluster.brokers[0].start()
    cluster.registry.ctl("send", "t", "x")
    same(cluster.receive("t", "g", "20s"), ["x"], "before")
    cluster.return_with("older", backup)
    cluster.registry.ctl("send", "t", "y")
    same(cluster.receive("t", "g", "20s"), ["y"], "the first acknowledgement")
    until(lambda: told(cluster.brokers[0], "offset_service_has_older_data"), PATIENCE, "it was noticed")
    until(cluster.serving, PATIENCE, "it serves again")
    cluster.registry.ctl("send", "t", "z")
    same(cluster.receive("t", "g", "20s"), ["z"], "service goes on")
    cluster.brokers[0].stop(signal.SIGKILL)
    cluster.brokers[0].start()
    until(cluster.serving, PATIENCE, "it serves again")
    same(cluster.receive("t", "g"), [], "nothing comes twice")


@case("a push consumer does not replace the settings of a group that the offset service has lost", gate=True)
def _(context):
    cluster = Cluster(context)
    cluster.registry.ctl("topic", "create", "t", "--queues", 1)
    backup = context.dir / "copy"
    context.fulmar("backup", "--data", cluster.offset.data, "--to", backup)
    cluster.registry.ctl("group", "create", "g", "--mode", "broadcast", "--max-attempts", 5)
    cluster.brokers[0].freeze()
    cluster.return_with("older", backup)
    until(lambda: cluster.registry.run_ctl("group", "list").returncode == 0, PATIENCE, "the registry has found it")

    request = {"topic": {"name": "t"}, "group": {"name": "g"}}
    call(cluster.registry, MESSAGING + "QueryAssignment", request, {"x-mq-client-id": "c"}, 20)
    cluster.brokers[0].process.send_signal(signal.SIGCONT)

    until(lambda: "broadcast" in cluster.registry.ctl("group", "list"), PATIENCE, "the group is back as it was")


@case("a second broker that was started without --broker.shard is refused, and moves no group's position")
def _(context):
    cluster = Cluster(context)
    first = cluster.brokers[0]
    cluster.registry.ctl("topic", "create", "t", "--queues", 1)
    for number in range(5):
        cluster.registry.ctl("send", "t", number)
    second = cluster.broker().launch()
    until(
        lambda: told(second, "not_serving", first.listen, second.listen),
        PATIENCE,
        "the second one says why it does not serve",
    )
    until(lambda: told(first, "registry_problem", first.listen, second.listen), PATIENCE, "the first one hears of it")
    for number in range(5, 10):
        cluster.registry.ctl("send", "t", number)
    same(cluster.receive("t", "g"), [str(number) for number in range(10)], "all are on the first")
    second.stop()
    second.flags.append("--broker.shard=shard-1")
    second.data = context.dir / "second"
    second.start()
    until(lambda: len(cluster.serving()) == 2, PATIENCE, "it serves under its own name")
    cluster.registry.ctl("send", "t", "last")
    same(cluster.receive("t", "g"), ["last"], "the position is where it was")


@case("a broker that is given a standalone server as its registry says which setting is wrong")
def _(context):
    offset, standalone = context.server(role="offset"), context.server()
    flags = [f"--broker.offset_endpoints={offset.endpoint}", f"--broker.registries={standalone.endpoint}"]
    broker = Server(context, *flags, role="broker").launch()
    until(lambda: told(broker, "registry_problem", standalone.endpoint, "broker.registries"), PATIENCE, "it says so")


@case("a broker with an empty folder serves at once, and the old one has its positions when the mistake is corrected")
def _(context):
    cluster = Cluster(context)
    broker = cluster.brokers[0]
    cluster.registry.ctl("topic", "create", "t", "--queues", 1)
    broker.stop()
    broker.start()  # a higher term
    until(cluster.serving, PATIENCE, "it serves")
    for number in range(6):
        cluster.registry.ctl("send", "t", number)
    same(len(cluster.registry.receive("t", "g", 3)) >= 3, True, "some are consumed")
    rest = cluster.receive("t", "g")
    right = broker.data
    broker.stop()
    broker.data = context.dir / "mistyped"
    broker.start()
    until(cluster.serving, 20, "the empty one serves")
    for number in range(10):
        cluster.registry.ctl("send", "t", f"elsewhere-{number}")
    same(len(cluster.receive("t", "g", "20s")), 10, "all of them come")
    broker.stop()
    broker.data = right
    broker.start()
    until(cluster.serving, PATIENCE, "the old one serves")
    cluster.registry.ctl("send", "t", "next")
    same(cluster.receive("t", "g"), ["next"], f"neither skipped nor repeated; before: {rest}")


@case("two clusters that share a registry by mistake do not touch each other's messages")
def _(context):
    first = Cluster(context)
    first.registry.ctl("topic", "create", "t", "--queues", 1)
    second = Cluster(context, registry=first.registry)
    stranger, own = second.brokers[0], first.brokers[0]
    until(
        lambda: told(stranger, "registry_problem", own.listen, stranger.listen),
        PATIENCE,
        "the second one hears of the first",
    )
    until(
        lambda: told(own, "registry_problem", own.listen, stranger.listen),
        PATIENCE,
        "the first one hears of the second",
    )
    sent = [str(number) for number in range(9)]
    for body in sent:
        first.registry.ctl("send", "t", body)
    same(first.receive("t", "g"), sent, "everything is in one cluster")
    stranger.stop()
    first.registry.ctl("send", "t", "last")
    same(first.receive("t", "g"), ["last"], "a good-bye of the one is not the other's")


@case("a topic that was deleted and made again on one shard stays known while the offset service is away")
def _(context):
    cluster = Cluster(context, "shard-0", "shard-1")
    cluster.registry.ctl("topic", "create", "t", "--queues", 1)
    cluster.registry.ctl("send", "t", "before")
    cluster.registry.ctl("topic", "delete", "t")
    cluster.registry.ctl("topic", "create", "t", "--queues", 1, "--shards", "shard-0")
    cluster.registry.ctl("send", "t", "x")
    same(cluster.receive("t", "g", "20s"), ["x"], "the new one begins anew")
    other = cluster.brokers[1]
    other.stop()
    other.start()
    until(lambda: len(cluster.serving()) == 2, PATIENCE, "it has announced itself again")
    cluster.offset.stop()
    for _ in range(5):
        cluster.registry.ctl("send", "t", "y")
    same(len(cluster.receive("t", "g", "20s")), 5, "it is found")
    check(cluster.brokers[0].process.poll() is None, "lives")
