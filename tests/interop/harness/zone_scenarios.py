"""A cluster in three zones loses one."""

import time

from context import SECONDS, check
from failover_scenarios import SLOWEST, await_followers
from faults import Cut
from report import Skip
from scenario import scenario
from traffic import Traffic


@scenario(own_server=True, replicas=True, alone=True)
def goes_on_without_a_zone(c):
    """The zone with the leaders of both the shard and the offset service, and with one registry, is cut off from the
    others. Clients at the other registry go on without a failed send, and nothing is lost."""
    if not c.cluster.has_own_world:
        raise Skip("no right to cut links")
    own, other = (process for process in c.cluster.processes if process.role == "registry")
    with Traffic(c, c.cluster.address(own.health_port)) as traffic:
        for _ in range(10 if c.long else 2):
            await_followers(c, traffic)
            traffic.await_consumer()
            rows = c.cluster.status(own)["services"]
            leaders = {row["endpoint"] for row in rows if row["state"] == "leader"}
            zone = [other, *(one for one in c.cluster.processes if c.cluster.address(one.health_port) in leaders)]
            check(len(zone) == 3, f"not both logs have a leader: {rows}")
            rest = [process for process in c.cluster.processes if process not in zone]

            settled, gone = traffic.broken_off(), time.monotonic()
            cut = Cut([link for one in zone for two in rest for link in ((one, two), (two, one))])
            try:
                traffic.went_on(time.monotonic(), SLOWEST, "a zone was cut off")
                traffic.longest_send(gone)
                c.note += f"{'; ' if c.note else ''}{traffic.longest_pauses(gone)}"
            finally:
                cut.mend()
            traffic.check_settled(settled, gone)
            traffic.until(lambda: c.cluster.status(own)["healthy"], time.monotonic() + SECONDS, "the zone is back")
