"""The format version of a cluster rises only when the operator finalises. Until then, the last release can take over."""

import shutil

from changing_members import Machines, Peer, Traffic
from checked_queues import MessageGroups, Messages
from harness import NOT_FINAL, SMALL_SEGMENTS, Server, case, check, same, until
from promises import NEWEST_FORMAT, OLDEST_RUNNING_FORMAT
from released import KEEP, unpack
from released_programs import last_release
from replicas import FILL_SECONDS, Cluster

CONFLICT = 4


class EitherVersion(Server):
    """Runs the program in the folder `programs`, or today's."""

    programs = None

    def command(self):
        own, *arguments = super().command()
        return [str(self.programs / "fulmar") if self.programs else own, *arguments, NOT_FINAL]

    def restart(self, programs=None, lose=None):
        """`lose`: a folder below the data folder that is deleted first."""
        if self.process:
            self.stop()
        if lose:
            shutil.rmtree(self.data / lose)
        self.programs = programs
        return self.start()

    def logged(self, name):
        return [event for event in self.events() if event["event"] == name]

    def await_event(self, name):
        return until(lambda: self.logged(name), FILL_SECONDS, f"{name} in {self.log}")


class EitherVersions(Cluster):
    """Its brokers begin with these programs."""

    def __init__(self, context, programs=None):
        self.programs = programs
        super().__init__(context)

    def server(self, role, address, *flags):
        server = EitherVersion(self.context, *SMALL_SEGMENTS, *flags, role=role, endpoint=address)
        server.programs = self.programs if role == "broker" else None
        return server

    def restart(self, place, **how):
        broker = self.brokers[place].restart(**how)
        until(lambda: self.leader() == place or self.follows(place), FILL_SECONDS, "it takes part")
        return broker


def troubles(server):
    return [trouble["code"] for trouble in server.cluster()["troubles"]]


@case("finalize: a new cluster has the newest version, and finalising it changes nothing", gate=True)
def _(context):
    server = context.server()
    same(server.json("cluster", "finalize"), {"formatVersion": NEWEST_FORMAT, "raised": False})
    until(lambda: troubles(server) == [], 20, "the status has nothing to say")
    until(lambda: server.metric("fulmar_format_version") == 2 * NEWEST_FORMAT, 10, "both logs show it")


@case("finalize: a migrated server has the subscriptions of its progress, and notes that it is not final", gate=True)
def _(context):
    server = context.server(*KEEP, data=unpack(context, "f34cc78"))

    def subscribed():
        return {(one["group"], one["topic"]): one["origin"] for one in server.json("subscription", "list")}

    wanted = {("g-normal", "t-normal"), ("g-fifo", "t-fifo")}
    until(lambda: wanted <= subscribed().keys(), 20, "the subscriptions of the old progress")
    same(subscribed()["g-fifo", "t-fifo"], "earlier progress")
    until(lambda: troubles(server) == ["upgrade_not_finalized"], 20, "the status says only this")
    check("cluster finalize" in server.run_ctl("doctor").stdout, "the doctor says so")

    same(server.json("cluster", "finalize"), {"formatVersion": NEWEST_FORMAT, "raised": True})

    until(lambda: troubles(server) == [], 20, "the status has nothing to say")


@case("finalize: it names a replica that is away, and can be repeated", gate=True)
def _(context):
    cluster = EitherVersions(context)
    messages = Messages(cluster.registry)
    cluster.lead_with(0)
    cluster.brokers[2].stop()
    refusal = cluster.ctl("cluster", "finalize", status=CONFLICT)
    check("replica 3 of shard-0" in refusal and "does not answer" in refusal, refusal)
    same(cluster.registry.cluster()["formatVersion"], OLDEST_RUNNING_FORMAT)

    cluster.restart(2)
    until(lambda: cluster.registry.run_ctl("cluster", "finalize").returncode == 0, FILL_SECONDS, "it is final")

    same([one["formatVersion"] for one in cluster.registry.cluster()["services"] if one["log"]], [NEWEST_FORMAT] * 4)
    cluster.lead_with(2)
    messages.add_and_check()


@case("finalize: it names a replica of 0.4.0, which cannot join afterwards", older=True)
def _(context):
    old = last_release()
    cluster = EitherVersions(context, old)
    messages = Messages(cluster.registry)
    for place in (0, 1):
        cluster.restart(place)
    cluster.lead_with(0)
    refusal = cluster.ctl("cluster", "finalize", status=CONFLICT)
    check("replica 3 of shard-0" in refusal and "runs an older program" in refusal, refusal)
    cluster.restart(2)
    cluster.lead_with(0)
    cluster.ctl("cluster", "finalize")

    late = cluster.brokers[2]
    late.stop()
    shutil.rmtree(late.data / "broker")
    late.programs = old
    late.launch()

    cluster.brokers[0].await_event("replica_too_old")
    until(lambda: "start it with the newer program" in late.text(), FILL_SECONDS, "it is told why")
    check("process_too_old" in troubles(cluster.registry), cluster.registry.cluster())
    messages.add_and_check()
    cluster.restart(2, lose="broker")
    cluster.lead_with(2)
    messages.add_and_check()


@case("finalize: 0.4.0 opens the data and its index until then; afterwards it refuses, and nothing is lost", older=True)
def _(context):
    old = last_release()
    server = EitherVersion(context, *SMALL_SEGMENTS).start()
    queues = [Messages(server), MessageGroups(server)]
    for programs in (old, None):
        same(server.restart(programs).logged("index_damaged_and_rebuilt"), [])
        for queue in queues:
            queue.add_and_check()
    server.ctl("cluster", "finalize")
    queues[0].add_and_check()
    server.stop()

    server.programs, server.may_fail = old, True
    server.launch()
    until(lambda: "start the newer program" in server.text(), FILL_SECONDS, "it says why it does not serve")
    same(server.logged("serving"), [])

    server.restart()
    queues[0].add_and_check()


@case("finalize: until then, both versions serve a restored backup", older=True)
def _(context):
    server = EitherVersion(context, *SMALL_SEGMENTS).start()
    messages = Messages(server)
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    saved = list(messages.sent)

    for programs in (last_release(), None):
        restored = EitherVersion(context, *SMALL_SEGMENTS)
        context.fulmar("restore", "--from", "backup", "--data", restored.data)
        messages.server, messages.sent = restored.restart(programs), list(saved)
        messages.add_and_check()


@case("finalize: until then, an empty replica of either version takes the index of a leader of either", older=True)
def _(context):
    cluster = EitherVersions(context)
    queues = [Messages(cluster.registry), MessageGroups(cluster.registry)]
    cluster.lead_with(0)

    # Each begins empty, takes the index of the one before, and leads.
    for place, programs in ((1, None), (2, last_release()), (0, None)):
        broker = cluster.restart(place, programs=programs, lose="broker")
        broker.await_event("store_taken")
        check(not broker.logged("store_not_taken"), broker.text()[-2000:])
        cluster.lead_with(place)
        queues[0].add_and_check()
    queues[1].server = cluster.brokers[0]
    queues[1].add_and_check()


@case("finalize: peers of 0.4.0 upgrade under traffic, go back, upgrade again and are finalised", older=True)
def _(context):
    old = last_release()

    def new_server(*arguments, **options):
        server = EitherVersion(*arguments, **options)
        server.programs = old
        return server

    cluster = Machines(context, form=lambda number: Peer(number, new_server))
    with Traffic(cluster.registry) as traffic:
        for programs in (None, old, None):
            for place, peer in enumerate(cluster.all):
                other = cluster.all[place - 1].server
                traffic.use(other)
                peer.server.restart(programs)
                cluster.await_well(other)
                cluster.lead_with(peer, other)
                traffic.await_more()
            known = {one["newestFormatVersion"] for one in cluster.status()["services"]}
            same(known, {OLDEST_RUNNING_FORMAT if programs else NEWEST_FORMAT}, "the formats that the programs know")
        same(cluster.registry.json("cluster", "finalize"), {"formatVersion": NEWEST_FORMAT, "raised": True})
        traffic.await_more()

    everything = set()
    while more := cluster.registry.json("receive", "t", "--group", "new", "--max", 32, "--ack", "--wait", "3s"):
        everything |= {one["body"] for one in more}
    same(traffic.sent - everything, set(), "what a new group lacks")
