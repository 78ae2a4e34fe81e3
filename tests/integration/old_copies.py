"""A machine that is started on an old copy of a member's data, beside a cluster that has gone on."""

import shutil
import signal

from changing_members import LOGS, NOT_FOUND, SECONDS, USAGE, Machine, Machines, Traffic, with_users
from harness import case, check, same, until
from known_limits import known_limit


def copy_data(context, machine):
    """The folders, by role. Its servers are stopped meanwhile."""
    copies = {role: context.dir / f"copy-of-{role}" for role in LOGS}
    for role, copy in copies.items():
        machine.servers[role].stop()
        shutil.copytree(machine.servers[role].data, copy)
        machine.servers[role].launch()
    return copies


def start_copy(cluster, original, copies):
    """It has the id and the secret of the original, and an address of its own."""
    copy = Machine(7)
    copy.number = original.number
    others = [machine for machine in cluster.all if machine is not original]
    for role, data in copies.items():
        copy.launch(cluster.context, [copy, *others], *cluster.flags, roles=(role,), data=data)
    return copy


def go_on(cluster, traffic, name):
    """Both logs get entries that every member has confirmed."""
    cluster.registry.ctl("topic", "create", name)
    traffic.await_more()
    cluster.lead_with(cluster.all[-1])
    cluster.await_well()


def addresses(cluster):
    return {log: {number: address for number, (_, address) in cluster.members(log).items()} for log in LOGS.values()}


def check_is_no_successor(cluster, copy):
    for old in cluster.all[:2]:
        done = cluster.registry.run_ctl("--timeout", "5s", "node", "replace", old.host, copy.host)
        check(done.returncode in (USAGE, NOT_FOUND) and "nothing was changed" in done.stderr, done)


def check_doubled_id_is_named(cluster, copy):
    for old in cluster.all[:2]:
        refusal = cluster.registry.ctl("node", "replace", old.host, copy.host, status=USAGE)
        check("has the same id" in refusal, refusal)


def check_copy_beside_original(context, check_refusal):
    """`check_refusal` tries the copy as a successor, first while its original leads and then while that follows."""
    cluster = Machines(context, with_users(context))
    original = cluster.all[0]
    copies = copy_data(context, original)
    with Traffic(cluster.registry) as traffic:
        go_on(cluster, traffic, "since")
        cluster.lead_with(original)
        cluster.await_well()
        before = addresses(cluster)

        copy = start_copy(cluster, original, copies)
        for server in copy.servers.values():
            until(lambda server=server: server._serving() or server.metrics, SECONDS, "the copy listens")
        until(lambda: "copy of that data folder" in copy.servers["broker"].text(), SECONDS, "registries refuse it")
        traffic.await_more()

        same(addresses(cluster), before, "where the members are")
        for server in copy.servers.values():
            same(server.metric("fulmar_replication_received_messages_total"), 0, f"messages to the {server.role}")
        check_refusal(cluster, copy)

        cluster.lead_with(cluster.all[-1])
        cluster.registry.ctl("topic", "create", "later")
        traffic.await_more()
        check_refusal(cluster, copy)
        same([sorted(members) for members in addresses(cluster).values()], [[1, 2, 3]] * 2, "the members")

        for role in LOGS:
            original.servers[role].stop(signal.SIGKILL)

        for server in copy.servers.values():
            until(lambda server=server: "older copy" in server.text(), SECONDS, f"the {server.role} stops")
        traffic.await_more()
    check("since" in cluster.registry.ctl("topic", "list"), "the topic that the copy lacks")


@case("an old copy of a member is not called beside its original, stops in its place, and harms nothing")
def _(context):
    check_copy_beside_original(context, check_is_no_successor)


# While the original leads, the registries refuse the copy, so the status never lists it.
@case("an old copy of a member is refused as a successor because it has the same id")
@known_limit(
    "The status lists a copy of a replica only at times",
    r"(?s)node replace .*: exit 3, wanted 2: .*(no process of this cluster answers|has no successor) at 127\.0\.0\.8",
)
def _(context):
    check_copy_beside_original(context, check_doubled_id_is_named)


@case("an old copy of a member that has been replaced is not taken in again, and harms nothing")
def _(context):
    cluster = Machines(context, with_users(context))
    original = cluster.all[0]
    copies = copy_data(context, original)
    with Traffic(cluster.registry) as traffic:
        go_on(cluster, traffic, "since")
        original.kill()
        new = cluster.start_successor(original, 4)
        cluster.registry.ctl("--timeout", "50s", "node", "replace", original.host, new.host)
        cluster.all = [*cluster.all[1:], new]
        cluster.await_well()
        before = addresses(cluster)

        copy = start_copy(cluster, original, copies)

        for server in copy.servers.values():
            server.wait_end(SECONDS)
            check("removed" in server.text(), server.text()[-2000:])
        traffic.await_more()
        cluster.await_well()
        same(addresses(cluster), before, "where the members are")
    check("since" in cluster.registry.ctl("topic", "list"), "the topic that the copy lacks")
