"""The servers run out of file descriptors."""

import itertools
import os
import resource

from context import check, wait_until

ABOUT_DISKS = {"leader_full", "majority_full", "replica_full"}


def run_short_of_descriptors(operator):
    """One server can open nothing more, while the teams fill its segments. Nobody restarts it."""
    victim = operator.any_replica()
    before = resource.prlimit(victim.pid, resource.RLIMIT_NOFILE)
    used = {int(name) for name in os.listdir(f"/proc/{victim.pid}/fd")}
    first_free = next(number for number in itertools.count() if number not in used)
    resource.prlimit(victim.pid, resource.RLIMIT_NOFILE, (first_free, before[1]))
    try:
        operator.each_team(lambda team: team.traffic.burst(24))

        def is_named():
            troubles = set(operator.troubles())
            check(not troubles & ABOUT_DISKS, f"the status blames a disk: {troubles}")
            return "short_of_resources" in troubles

        wait_until(is_named, "the status does not name the shortage")
    finally:
        resource.prlimit(victim.pid, resource.RLIMIT_NOFILE, before)
    operator.site.await_servers()
