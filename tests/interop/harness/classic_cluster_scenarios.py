"""RocketMQ's classic clients with several shards, and while servers with replicas are killed."""

import collections
import time

from classic_consuming_scenarios import check_once, listen, send_some
from classic_flow import Flow
from classic_scenarios import CLASSIC_JAVA, PATIENCE, READER, classic_send
from context import SECONDS, check, has_all, ids
from faults import Balancer, killed, stopped
from report import Skip
from scenario import CLASSIC, scenario

ROUTE_PERIOD = 30  # clients ask for routes as often as this
SOON = 15  # seconds, on a machine that is busy with other scenarios: clearly before clients ask for routes
# Now and then it misses even the reset of a connection, and waits for the timeouts of the requests that were open there.
MISSES_ENDS = "java-classic-4"


class Traffic(Flow):
    """On a new topic, with two members."""

    def __init__(self, c, kind="mixed"):
        topic, group = c.topic(kind=kind), c.group()
        super().__init__(topic, c.producer(), [listen(c, group, topic) for _ in range(2)], c.random)


def await_replicas(c):
    """The leader, once all replicas follow it."""
    deadline = time.monotonic() + SECONDS
    while True:
        replicas = c.cluster.replicas()
        if len(replicas) == 3 and all(one["active"] and one["lag"] < 100 for one in replicas):
            return c.cluster.leader()
        check(time.monotonic() < deadline, f"the replicas do not follow: {replicas}")
        time.sleep(0.2)


@scenario(CLASSIC, own_server=True, replicas=True, direct=True, gate=("replicas java-classic",))
def classic_clients_go_on_without_a_leader(c):
    """The leader is killed: clients go on with the next one, whether the old one comes back or not, and nothing acknowledged is lost."""
    with Traffic(c) as traffic:
        for comes_back in (True, False):
            leader = await_replicas(c)
            gone = time.monotonic()
            leader.kill()
            if comes_back:
                c.cluster.start([leader])
            send, receive = traffic.went_on(gone, 2 * ROUTE_PERIOD + SECONDS)
            c.note += f"{'back at once' if comes_back else '; gone'}: send {send:.1f} s, receive {receive:.1f} s"
            waits_for_route = c.cluster.is_direct and (c.lang == "go-classic" or not comes_back)
            check(receive < SOON or waits_for_route or (c.cluster.is_direct and c.lang == MISSES_ENDS), c.note)
            if not comes_back:
                c.cluster.start([leader])
    c.note += f"; {len(traffic.sent)} sent, {sum(traffic.failed.values())} refused"


@scenario(CLASSIC_JAVA, own_server=True, replicas=True)
def classic_clients_go_on_without_the_leader_of_one_shard(c):
    """Two shards at the address of a registry: the queues of both go on within seconds."""
    c.cluster.add_shard("shard-1")
    with Traffic(c, kind="normal") as traffic:  # a mixed topic would be on one shard
        leader = await_replicas(c)
        gone = time.monotonic()
        leader.kill()
        send, receive = traffic.went_on(gone, ROUTE_PERIOD + SECONDS)
        c.note = f"send {send:.1f} s, receive {receive:.1f} s"
        check(receive < SOON, c.note)
    queues = c.cluster.control("topic", "describe", traffic.topic)["queueStates"]
    check(len({one["shard"] for one in queues if one["messages"]}) == 2, f"a shard has no messages: {queues}")


@scenario(CLASSIC, own_server=True, replicas=True, direct=True)
def classic_clients_go_on_without_a_registry(c):
    """Each registry is killed in turn. With direct routes nobody notices; else clients go on with another one when they have asked for a new route."""
    with Traffic(c) as traffic:
        for registry in [process for process in c.cluster.processes if process.role == "registry"]:
            gone = time.monotonic()
            registry.kill()
            send, receive = traffic.went_on(gone, 2 * ROUTE_PERIOD + SECONDS)
            time.sleep(ROUTE_PERIOD + 2)  # every client has asked for routes meanwhile
            c.note += f"{registry.name}: send {send:.1f} s, receive {receive:.1f} s; "
            traffic.went_on(time.monotonic(), SECONDS)
            c.cluster.start([registry])
    # On a busy machine, the client's own limit of three seconds for a send and its repeats may pass.
    few = sum(traffic.failed.values()) <= len(traffic.sent) / 100
    check(few or not c.cluster.is_direct, f"of {len(traffic.sent)} sends, these failed: {traffic.failed}")
    c.note += f"{len(traffic.sent)} sent, {sum(traffic.failed.values())} refused"


@scenario(CLASSIC, own_server=True, replicas=True, direct=True)
def classic_clients_go_on_at_once_behind_a_load_balancer(c):
    """With `registry.classic_address`, no client waits for a new route: not when the leader or a registry is killed and
    stays away, and not when a registry stops."""
    if not c.cluster.has_own_world:
        raise Skip("no right to have a network of its own")
    first, second = registries = [process for process in c.cluster.processes if process.role == "registry"]
    with Balancer(c.cluster.free_port()) as balancer:
        c.cluster.kill(registries)
        for registry in registries:
            registry.command.append(f"--registry.classic_address={c.cluster.address(balancer.port)}")
        c.cluster.start(registries)
        c.cluster.await_registries()
        balancer.lead_to(first)
        with Traffic(c) as traffic:
            for how, victim, other in ((killed, None, first), (killed, first, second), (stopped, second, first)):
                victim = victim or await_replicas(c)
                balancer.lead_to(other)
                gone = time.monotonic()
                mend = how(c.cluster, victim)
                send, receive = traffic.went_on(gone, 2 * ROUTE_PERIOD + SECONDS)
                c.note += f"{victim.role} {how.__name__}: send {send:.1f} s, receive {receive:.1f} s; "
                # Go does not give up the pulls of a broken connection before their own time is over.
                waits_for_pulls = c.lang == "go-classic" and how is killed and victim in registries
                is_soon = send < SOON and (receive < SOON or waits_for_pulls)
                check(is_soon or (c.lang == MISSES_ENDS and victim in registries), c.note)
                mend()
                c.cluster.await_registries()
    c.note += f"{len(traffic.sent)} sent, {sum(traffic.failed.values())} refused"


def check_shared(c, producer, topic, members):
    """After a member has joined, each message comes once and every member gets some. Returns how many."""
    time.sleep(3)  # members change queues within two seconds
    sent = send_some(c, producer, topic, 60)
    check_once(members, sent)
    shares = [len(set(ids(one.deliveries())) & set(ids(sent))) for one in members]
    check(min(shares) > 0, f"the members got {shares} messages")
    return shares


@scenario(CLASSIC, own_server=True, replicas=True, direct=True)
def classic_members_share_the_queues_of_all_shards(c):
    """Each queue of a topic on two shards has one reader, also while members come and go."""
    c.cluster.add_shard("shard-1")
    topic, group, producer = c.topic(queues=3), c.group(), c.producer()
    members = [listen(c, group, topic)]
    for _ in range(2):
        members.append(listen(c, group, topic))
        shares = check_shared(c, producer, topic, members)
    queues = c.cluster.control("topic", "describe", topic)["queueStates"]
    filled = collections.Counter(queue["shard"] for queue in queues if queue["messages"])
    check(filled == {"shard-0": 3, "shard-1": 3}, f"queues with messages: {filled}")
    members.pop(0).stop()
    time.sleep(3)
    check_once(members, send_some(c, producer, topic, 60))
    for member in members:
        member.stop()
    c.note = f"shares of {sum(shares)}: {shares}"


@scenario({"java-classic"}, own_server=True, replicas=True)
def clients_of_every_kind_share_a_group_on_several_shards(c):
    """Java is passed on by a registry, Go goes to the brokers, and a third member speaks gRPC: each message comes once."""
    c.cluster.add_shard("shard-1")
    topic, group, producer = c.topic(queues=3), c.group(), c.producer()
    members = [listen(c, group, topic)]
    for language in [one for one in ("go-classic", READER) if one in c.pool.languages]:
        members.append(listen(c, group, topic, agent=c.pool.shared(language)))
        c.note += f"{language} joins: {check_shared(c, producer, topic, members)}; "
    for member in members:
        member.stop()


@scenario(CLASSIC, own_server=True, replicas=True)
def classic_clients_go_on_when_a_shard_is_added(c):
    """Running clients lose nothing and no send fails, before and after they learn of the second shard."""
    with Traffic(c) as traffic:
        c.cluster.add_shard("shard-1")
        traffic.went_on(time.monotonic(), ROUTE_PERIOD / 2)
        traffic.went_on(time.monotonic() + ROUTE_PERIOD + 2, SECONDS)
    check(sum(traffic.failed.values()) <= len(traffic.sent) / 100, f"these sends failed: {traffic.failed}")


@scenario(CLASSIC_JAVA, own_server=True, replicas=True)
def classic_calls_reach_their_shard_through_a_registry(c):
    """Two shards at one address: locks, failures and transactions go to the one that has the queue."""
    c.cluster.add_shard("shard-1")
    producer = c.producer(checker=["commit"])
    spread, halves = c.topic(queues=2), c.topic(kind="transaction", queues=1)
    ordered = listen(c, c.group(), spread, ordered=True)
    failing = listen(c, c.group(), spread, fail_attempts=1)
    of_halves = listen(c, c.group(), halves)

    sent = [classic_send(c, producer, spread, how="queue", queue=number % 4)[1] for number in range(24)]
    ended = {
        (end, queue): classic_send(c, producer, halves, half=end)[1]
        for end in ("rollback", "commit", "unknown")
        for queue in range(2)  # producers take the shards in turn
    }

    seen, came = ordered.wait(has_all(sent), PATIENCE)
    check(came, f"{len(seen)} messages came in order")
    for queue in range(4):
        wanted = ids(sent)[queue::4]
        check([one for one in ids(seen) if one in wanted] == wanted, f"queue {queue} came in another order")
    seen, came = failing.wait(lambda seen: len(seen) >= 2 * len(sent), PATIENCE)
    attempts = sorted((one.message_id, one.attempt) for one in seen)
    check(attempts == sorted((one, n) for one in ids(sent) for n in (1, 2)), f"attempts: {attempts}")
    committed = [one for (end, _), one in ended.items() if end != "rollback"]
    seen, came = of_halves.wait(has_all(committed), PATIENCE)
    check(sorted(ids(seen)) == sorted(ids(committed)), f"of the transactions, {ids(seen)} came")
    for topic in (spread, halves):
        queues = c.cluster.control("topic", "describe", topic)["queueStates"]
        check(len({one["shard"] for one in queues if one["messages"]}) == 2, f"a shard has no messages: {queues}")
