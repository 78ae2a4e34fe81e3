"""The format version of a cluster, which rises only when the operator finalises an upgrade."""

import shutil

from harness import SMALL_SEGMENTS, case, check, same, until
from index_formats import AnyVersion, AnyVersions, Messages, older_program
from promises import NEWEST_FORMAT
from released import KEEP, unpack
from replicas import FILL_SECONDS

CONFLICT = 4


def subscribed(server):
    return {(one["group"], one["topic"]): one["origin"] for one in server.json("subscription", "list")}


def troubles(server):
    return [trouble["code"] for trouble in server.cluster()["troubles"]]


@case("finalize: a new cluster has the newest version, and finalising it changes nothing", gate=True)
def _(context):
    server = context.server()
    same(server.json("cluster", "finalize"), {"formatVersion": NEWEST_FORMAT, "raised": False})
    until(lambda: troubles(server) == [], 20, "the status has nothing to say")
    until(lambda: server.metric("fulmar_format_version") == 2 * NEWEST_FORMAT, 10, "both logs show it")


@case("finalize: an upgraded server refuses subscriptions with the remedy, and derives them afterwards", gate=True)
def _(context):
    server = context.server(*KEEP, data=unpack(context, "f34cc78"))
    until(lambda: troubles(server) == ["upgrade_not_finalized"], 20, "the status says only this")
    check("cluster finalize" in server.run_ctl("doctor").stdout, "the doctor says so")
    check("cluster finalize" in server.ctl("subscription", "create", "g-fifo", "t-normal", status=CONFLICT))
    check("subscriptions" not in server.ctl("export"))
    until(lambda: server.metric("fulmar_index_format ") == 1, 10, "the index keeps its format")

    same(server.json("cluster", "finalize"), {"formatVersion": NEWEST_FORMAT, "raised": True})

    until(lambda: troubles(server) == [], 20, "the status has nothing to say")
    wanted = {("g-normal", "t-normal"), ("g-fifo", "t-fifo")}
    until(lambda: wanted <= subscribed(server).keys(), 20, "the subscriptions of the old progress")
    same(subscribed(server)["g-fifo", "t-fifo"], "earlier progress")
    until(lambda: server.metric("fulmar_index_format ") == 3, 20, "the index follows by itself")


@case("finalize: it names a replica that is away, and can be repeated", gate=True)
def _(context):
    cluster = AnyVersions(context)
    messages = Messages(cluster.registry)
    cluster.lead_with(0)
    cluster.brokers[2].stop()
    refusal = cluster.ctl("cluster", "finalize", status=CONFLICT)
    check("replica 3 of shard-0" in refusal and "does not answer" in refusal, refusal)
    same(cluster.registry.cluster()["formatVersion"], 1)

    cluster.restart(2)
    until(lambda: cluster.registry.run_ctl("cluster", "finalize").returncode == 0, FILL_SECONDS, "it is final")

    same([one["formatVersion"] for one in cluster.registry.cluster()["services"] if one["log"]], [NEWEST_FORMAT] * 4)
    cluster.lead_with(2)
    messages.add_and_check()


@case("finalize: it names a replica of f34cc78, which cannot join afterwards", older=True)
def _(context):
    old = older_program()
    cluster = AnyVersions(context, old)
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
    late.program = old
    late.launch()

    cluster.brokers[0].await_event("replica_too_old")
    until(lambda: "start it with the newer program" in late.text(), FILL_SECONDS, "it is told why")
    check("process_too_old" in troubles(cluster.registry), cluster.registry.cluster())
    messages.add_and_check()
    cluster.restart(2, lose="broker")
    cluster.lead_with(2)
    messages.add_and_check()


@case("finalize: f34cc78 opens the data until then; afterwards it refuses, and nothing is lost", older=True)
def _(context):
    old = older_program()
    server = AnyVersion(context, *SMALL_SEGMENTS).start()
    messages = Messages(server)
    server.restart(old)
    messages.add_and_check()
    server.restart().ctl("cluster", "finalize")
    messages.add_and_check()
    server.stop()

    server.program = old
    server.launch()
    until(lambda: "start the newer version" in server.text(), FILL_SECONDS, "it says why it does not serve")
    same(server.logged("serving"), [])

    server.restart()
    messages.add_and_check()
