"""fulmar.stream.v1 in a cluster where some servers run the last release."""

from harness import case, same, until
from promise_table.stream_wire import OK, UNAVAILABLE
from released_programs import last_release
from replicas import Cluster
from streams import Consumer, batch, store


class MixedCluster(Cluster):
    """The offset service and the last broker are of the older version."""

    OLD, NEW = 2, 0  # places among the brokers

    def server(self, role, address, *flags):
        server = super().server(role, address, *flags)
        if role == "offset" or (role == "broker" and address == self.addresses[self.OLD]):
            command = [last_release() / "fulmar", *server.command()[1:]]
            server.command = lambda: command
        return server

    def let_lead(self, place):
        def leads():
            self.registry.run_ctl("shard", "transfer", "shard-0", place + 1)
            return self.leader() == place

        def is_called():
            probe = Consumer(self.registry, window=0)
            probe.finish()
            return probe.end.status == OK

        until(leads, 60, f"broker {place} leads")
        until(is_called, 60, "the registry has heard of the new leader")


@case("streams: a leader of 0.4.0 delivers exactly what they left open", older=True)
def _(context):
    cluster = MixedCluster(context)
    registry = cluster.registry
    cluster.ctl("topic", "create", "t", "--type=normal", "--queues=1")
    cluster.let_lead(cluster.NEW)
    store(registry, batch(["done"]))
    first = Consumer(registry)
    first.take(1, settle=False)
    same(first.settle_and_finish(first.handles), [20000])
    store(registry, batch(["invisible", "held", "untouched"]))
    patient = Consumer(registry, window=1, max_messages=1, invisible={1: 600})
    same(patient.take(1, settle=False), ["invisible"])
    holder = Consumer(registry, window=1, max_messages=1)
    same(holder.take(1, settle=False), ["held"])

    cluster.let_lead(cluster.OLD)

    same(holder.await_end().status, UNAVAILABLE)
    bodies = []

    def has_both():
        bodies.extend(one["body"] for one in registry.json("receive", "t", "--group=g", "--ack", "--wait=5s"))
        return len(bodies) >= 2

    until(has_both, 120, "what the stream held comes again")
    same(sorted(bodies), ["held", "untouched"])
    cluster.ctl("send", "t", "of the old leader")

    cluster.let_lead(cluster.NEW)

    last = Consumer(registry)
    same(last.take(1), ["of the old leader"])
    same(set(last.settle_and_finish(patient.handles)), {20000})
