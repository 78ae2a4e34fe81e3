"""A member is an id and a data folder."""

import shutil

from changing_members import LOGS, SECONDS, Machines, Peer
from harness import case, check, same, until


def start_on(context, cluster, peer, data):
    peer.launch(context, cluster.all, data=data)
    return peer.server


@case("replaced folders: an old disk does not vote beside a replica that is behind, and says why")
def _(context):
    cluster = Machines(context, form=Peer)
    lost, leader, behind = cluster.all
    old_disk = lost.server.data
    lost.kill()
    new_disk = start_on(context, cluster, lost, context.dir / "new disk").data
    cluster.await_well()
    cluster.lead_with(leader)
    behind.kill()
    leader.server.ctl("send", "t", "newest")
    for peer in (lost, leader):
        peer.kill()

    returned = start_on(context, cluster, lost, old_disk)
    start_on(context, cluster, behind, behind.server.data)

    until(lambda: "was started empty and filled again" in returned.text(), SECONDS, "the old disk stops")
    check(behind.server.run_ctl("--timeout", "5s", "send", "t", "forked").returncode != 0, "nobody leads")
    lost.kill()
    start_on(context, cluster, lost, new_disk)
    same([one["body"] for one in behind.server.receive("t", "g", 1)], ["newest"])


@case("replaced folders: a machine that was replaced does not join again, also with an empty folder")
def _(context):
    cluster = Machines(context, form=Peer)
    old, former = cluster.all[0], list(cluster.all)
    old.kill()
    new = cluster.start_successor(old, 4)
    cluster.registry.ctl("node", "replace", old.host, new.host)
    shutil.rmtree(old.server.data)

    again = old.launch(context, former, data=old.server.data).server

    check(again.wait_end(SECONDS) != 0 and "its id is retired" in again.text(), again.text())
    for log in LOGS.values():
        same(sorted(cluster.members(log)), [2, 3, 4], f"the members of {log}")
