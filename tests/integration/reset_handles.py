"""Which handles a new leader honours when the group was reset, or its order was changed."""

import signal

from harness import case, same, until
from streams import MESSAGE_GROUP, Consumer, batch, publish, store
from streams_of_versions import MixedCluster

ACCEPTED, INVALID_HANDLE = 20000, 40013
BODIES = ["0", "1", "2"]


def fill(server, kind="normal"):
    server.ctl("topic", "create", "t", "--type", kind, "--queues", 1)
    store(server, *(batch([body], system={MESSAGE_GROUP: body} if kind == "fifo" else {}) for body in BODIES))


def hold(server, group):
    """The handles of all messages, which stay invisible."""
    consumer = Consumer(server, group=group, invisible={1: 600})
    same(sorted(consumer.take(len(BODIES), settle=False)), BODIES)
    consumer.finish()
    return consumer.handles


def reset(server, group):
    server.ctl("group", "reset-offset", group, "--topic", "t", "--to", "earliest")


def settle(server, group, handles):
    return set(Consumer(server, group=group, window=0).settle_and_finish(handles))


def check_handles(context, kind, how):
    server = context.server()
    fill(server, kind)
    old = {group: hold(server, group) for group in ("idle", "replayed", "later", "plain")}
    reset(server, "idle")
    reset(server, "replayed")
    new = hold(server, "replayed")

    server.stop(how)
    server.start()
    reset(server, "later")

    for group in ("idle", "replayed", "later"):
        same(settle(server, group, old[group]), {INVALID_HANDLE}, f"{kind}, {group}")
    same(settle(server, "replayed", new), {ACCEPTED}, "from after the reset")
    same(settle(server, "plain", old["plain"]), {ACCEPTED}, "without a reset")

    new = hold(server, "idle")
    server.stop()
    server.start()

    same(settle(server, "idle", old["idle"]), {INVALID_HANDLE}, "two leaders later")
    same(settle(server, "idle", new), {ACCEPTED}, "of the leader between them")
    same(sorted(one["body"] for one in server.receive("t", "later", len(BODIES))), BODIES)


@case("reset handles: later leaders refuse those from before a reset, and honour all others", gate=True)
def _(context):
    check_handles(context, "normal", signal.SIGKILL)


@case("reset handles: later leaders do the same for an ordered group, after a clean stop")
def _(context):
    check_handles(context, "fifo", signal.SIGTERM)


@case("reset handles: those that a change of order has voided stay void after a restart")
def _(context):
    server = context.server()
    fill(server, "fifo")
    old = hold(server, "g")
    server.ctl("group", "update", "g", "--order", "concurrent")
    server.stop()
    server.start()

    same(settle(server, "g", old), {INVALID_HANDLE})
    same(sorted(one["body"] for one in server.receive("t", "g", len(BODIES))), BODIES)


@case("reset handles: a transfer keeps them void, and 0.4.0 reads such progress", older=True)
def _(context):
    cluster = MixedCluster(context)
    registry = cluster.registry
    cluster.ctl("topic", "create", "t", "--type=normal", "--queues=1")  # before let_lead() asks for it
    cluster.let_lead(cluster.NEW)
    # Streams are not passed on to another leader.
    until(lambda: publish(registry, batch(["x"], topic="probe"))[0], 60, "the registry calls the new leader")
    fill(registry)
    old = hold(registry, "g")
    cluster.ctl("group", "reset-offset", "g", "--topic", "t", "--offset", 1)

    cluster.let_lead(1)
    same(until(lambda: settle(registry, "g", old), 60, "the registry calls the new leader"), {INVALID_HANDLE})

    cluster.let_lead(cluster.OLD)
    same(sorted(one["body"] for one in registry.receive("t", "g", 2, wait="20s")), BODIES[1:])
