"""What clients see when servers with replicas lose one of them: as little as can be."""
import collections
import contextlib
import itertools
import os
import subprocess
import threading
import time

from context import SECONDS, check, in_parallel, receive_until
from faults import FAULTS, frozen, killed, one_name, out_of_disk, stopped
from order_scenarios import History, trade
from report import Skip
from scenario import scenario
from traffic import Traffic

SLOWEST = 10  # seconds; the figures of quiet machines are in docs/guarantees.md#when-a-server-fails
LONG_POLL = 10
ROUND_SECONDS = 40
MOVE_SECONDS = 120  # the old shard takes messages for 35 s after the definition has changed


def handed_over(cluster, _):
    cluster.control("shard", "transfer", "shard-0")
    return lambda: None


def await_followers(c, traffic):
    traffic.until(lambda: len(c.cluster.replicas()) == 3 and all(one["active"] and one["lag"] < 100 for one in c.cluster.replicas()),
                  time.monotonic() + SECONDS, "all replicas follow")


@scenario(own_server=True, replicas=True, direct=True, gate=("replicas java", "replicas go"))
def goes_on_without_the_leader(c):
    """A shard of three loses its leader again and again, killed, frozen, stopped or by request: clients go on without a failed send, and nothing is lost."""
    gaps, longest = {}, {}
    with Traffic(c) as traffic:
        for number in range(50 if c.long else 4):
            leader = traffic.until_some(c.cluster.leader, SECONDS, "the shard has a leader")
            await_followers(c, traffic)
            traffic.await_consumer()
            traffic.wait(c.random.random())
            how = (killed, frozen, killed, stopped, killed, handed_over)[number % 6] if c.long else (killed, frozen, stopped, handed_over)[number]
            settled = traffic.broken_off()
            gone = time.monotonic()
            back = how(c.cluster, leader)
            went_on = traffic.went_on(time.monotonic() if how is handed_over else gone, SLOWEST, f"the leader was {how.__name__}")
            gaps.setdefault(how.__name__, []).append(went_on)
            longest[how.__name__] = max(longest.get(how.__name__, 0), traffic.longest_send(gone))
            back()
            traffic.check_settled(settled, gone)
    for how, times in gaps.items():
        sends, receives = sorted(one.send for one in times), sorted(one.receive for one in times)
        c.note += f"{'; ' if c.note else ''}{how} {len(times)}: send p50 {sends[len(times) // 2]:.1f} max {sends[-1]:.1f} s, "
        c.note += f"receive p50 {receives[len(times) // 2]:.1f} max {receives[-1]:.1f} s, longest send {longest[how]:.1f} s"
    check(traffic.sent, "nothing was sent")


@scenario(own_server=True, replicas=True)
def goes_on_without_a_registry(c):
    """Clients that know two registries go on without a failed send while one of them is gone, whichever it is. Node.js takes only one address, so it gets a
    name that has both."""
    registries = [process for process in c.cluster.processes if process.role == "registry"]
    endpoint = ";".join(c.cluster.endpoints)
    if c.lang == "node":
        if not c.cluster.has_own_world:
            raise Skip("no right to give two addresses one name")
        endpoint = one_name("registries.test", c.cluster.free_port(), [registry.health_port for registry in registries], c.cluster.directory / "hosts")
    with Traffic(c, endpoint) as traffic:
        for registry, how in itertools.product(registries, (killed, stopped)):
            gone = time.monotonic()
            back = how(c.cluster, registry)
            went_on = traffic.went_on(gone, SLOWEST, f"{registry.name} was {how.__name__}")
            c.note += f"{'; ' if c.note else ''}{registry.name} {how.__name__}: {went_on}, longest send {traffic.longest_send(gone):.1f} s"
            back()


@scenario(own_server=True, replicas=True, direct=True)
def hears_of_messages_on_every_shard(c):
    """A simple consumer of a topic on two shards, with long polls, has each message at once, whichever shard got it; also after the topic has moved to one."""
    c.cluster.add_shard("shard-1")
    topic = c.topic()
    producer, consumer = c.producer(topic), c.simple(c.group(), topic, await_ms=LONG_POLL * 1000)
    for moved in (False, True):
        if moved:
            c.cluster.control("topic", "update", topic, "--shards", "shard-1")
        delays = []
        for _ in range(8):
            receive = consumer.submit_receive()
            time.sleep(0.3)  # mostly enough for it to wait already
            sent = time.monotonic()
            body = c.send(producer, topic).body
            messages = consumer.received(receive)
            while not messages:
                messages = consumer.receive()
            delays.append(time.monotonic() - sent)
            check([message.body for message in messages] == [body], "another message came")
            consumer.ack(messages[0])
        check(sorted(delays)[-2] < LONG_POLL / 2, f"messages came after {', '.join(f'{delay:.1f}' for delay in delays)} s, with polls of {LONG_POLL} s")
        c.note += f"{', moved: ' if moved else ''}up to {max(delays):.1f} s"


def troubles(c, seconds, told, log):
    """One server after the other fails, now and then two of different services; none for long. `told` counts the faults, `log` has each."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        roles = c.random.sample(sorted({process.role for process in c.cluster.processes}), c.random.choice([1, 1, 2]))
        back = []
        for role in roles:
            victim = c.random.choice([process for process in c.cluster.processes if process.role == role])
            fault = c.random.choice([fault for fault in FAULTS if c.cluster.has_own_world or fault in (killed, stopped, frozen)])
            if fault is out_of_disk and role == "registry":
                continue  # it has none
            told[fault.__name__] += 1
            print(f"{time.strftime('%H:%M:%S')} {victim.name} {fault.__name__}", file=log, flush=True)
            back.append(fault(c.cluster, victim))
        time.sleep(c.random.uniform(0.5, 8))
        for mend in back:
            mend()
        time.sleep(c.random.uniform(0, 4))
    c.cluster.check_alive()


@scenario(own_server=True, together=True, replicas=True)
def loses_nothing_whatever_fails(c):
    """Brokers, offset service and registries are killed, frozen, cut off or without disk, in turn and at the same time, under traffic of all languages in
    message groups: everything that was acknowledged comes, in its order, though the members of a group take different tags, and its settings change."""
    count, repeats, gaps, told = 0, 0, [], collections.Counter()
    log = open(c.cluster.directory / "faults.log", "w", encoding="utf-8")  # pylint: disable=consider-using-with
    for _ in range(20 if c.long else 1):
        history, groups, over = History(c.topic(kind="fifo")), (c.group(ordered=True), c.group(ordered=True)), threading.Event()

        def trouble(over=over):
            try:
                troubles(c, ROUND_SECONDS, told, log)
            finally:
                over.set()

        def change_settings(over=over, groups=groups):
            for delays in itertools.cycle(["2s,10s", "1s"]):
                if over.wait(5):
                    return
                with contextlib.suppress(RuntimeError, subprocess.TimeoutExpired):  # who would take them is away
                    c.cluster.control("group", "update", groups[0], "--retry-delays", delays)
        producers = {lang: c.producer(history.topic, agent=c.own_agent(lang)) for lang in c.languages}
        judged = trade(c, history, producers, groups, lambda jobs=(trouble, change_settings): in_parallel(jobs),
                       lambda over=over: itertools.takewhile(lambda _: not over.is_set(), itertools.count()), time.monotonic() + ROUND_SECONDS + 150, differ=True)
        count, repeats = count + len(history.sent), repeats + judged.repeats
        stored = sorted(one.stored for one in history.sent)
        gaps += [(later - earlier) / 1000 for earlier, later in itertools.pairwise(stored)]
    longest = sorted(gaps)[-5:]
    c.note = f"{count} messages, 0 lost, 0 out of order, {repeats} repeats; {', '.join(f'{number} {what}' for what, number in told.items())}; longest without a stored message: {', '.join(f'{gap:.1f}' for gap in longest)} s"
    if not c.cluster.has_own_world:
        raise Skip(f"no right to cut links and fill disks; with the other faults: {c.note}")


@scenario(own_server=True, together=True, replicas=True, direct=True)
def moves_to_a_new_shard(c):
    """A topic moves to a shard that was just added, while all languages send to its message groups and receive from them: nothing is lost, all keep their
    order, and no client notices."""
    history, groups, over = History(c.topic(kind="fifo")), (c.group(ordered=True), c.group(ordered=True)), threading.Event()
    places = collections.Counter()

    def move():
        try:
            time.sleep(2)
            c.cluster.add_shard("shard-1")
            c.cluster.control("topic", "update", history.topic, "--shards", "shard-1")
            end = time.monotonic() + MOVE_SECONDS
            while places["shard-1"] < 100:
                check(time.monotonic() < end, f"the new shard gets too little: {places}")
                time.sleep(0.5)
                places.clear()
                for queue in c.cluster.control("topic", "describe", history.topic)["queueStates"]:
                    places[queue["shard"]] += queue["messages"]
        finally:
            over.set()
    producers = {lang: c.producer(history.topic, agent=c.own_agent(lang)) for lang in c.languages}
    judged = trade(c, history, producers, groups, move, lambda: itertools.takewhile(lambda _: not over.is_set(), itertools.count()), time.monotonic() + 2 * MOVE_SECONDS)
    c.note = f"{len(history.sent)} messages, 0 lost, 0 out of order, {judged.repeats} repeats; {', '.join(f'{count} on {shard}' for shard, count in sorted(places.items()))}"


def replace(c, traffic, processes, binaries):
    """One process after the other is stopped and goes on as the program in `binaries`."""
    for process in processes:
        traffic.await_consumer()
        settled, gone = traffic.broken_off(), time.monotonic()
        process.stop(SECONDS)
        process.use(binaries)
        c.cluster.start([process])
        check(os.path.samefile(f"/proc/{process.pid}/exe", binaries / "fulmar"), f"{process.name} is not the program in {binaries}")
        c.cluster.await_registries()
        await_followers(c, traffic)
        traffic.went_on(time.monotonic(), SECONDS, f"{process.name} was replaced")
        traffic.check_settled(settled, gone)


def roll(c, traffic, processes, binaries):
    replace(c, traffic, processes, binaries)
    check(not traffic.failed, f"{len(traffic.failed)} of {len(traffic.begun)} sends failed, first: {traffic.failed[:1]}")


@scenario(own_server=True, replicas=True, upgrades=True, languages={"go", "java"})
def rolls_through_an_upgrade(c):
    """Each server is stopped and started again, of the version at hand after the one of --previous, if that was given: no send fails, and what was
    acknowledged does not come again."""
    with Traffic(c) as traffic:
        roll(c, traffic, [one for one in c.cluster.processes if one.role != "registry"], c.cluster.binaries)
    c.note = f"{len(traffic.sent)} messages, no failed send" + ("" if c.previous else ", one version")


@scenario(own_server=True, replicas=True, upgrades=True, languages={"go", "java"})
def upgrades_from_an_older_server_and_goes_back(c):
    """All servers of a cluster of --previous become the version at hand, then the older one, and the newer one again, which is finalised. All under traffic:
    no send fails, nothing is lost, and in the end a new group gets what both versions have stored."""
    if not c.previous:
        raise Skip("no older server: --previous or --previous-commit must name one that can be built (tools/build-released says why not)")
    old, new = (subprocess.check_output([folder / "fulmar", "--version"], text=True).strip() for folder in (c.previous, c.cluster.binaries))
    check(old != new, f"the older server is the one at hand: {new}")
    with Traffic(c, ";".join(c.cluster.endpoints)) as traffic:
        # The same order both ways, so that each service is once newer and once older than the next.
        for binaries in (c.cluster.binaries, c.previous):
            roll(c, traffic, c.cluster.processes, binaries)
        roll(c, traffic, c.cluster.processes, c.cluster.binaries)
        check(c.cluster.control("--timeout=20s", "cluster", "finalize")["raised"], "the upgrade was final before")
        roll(c, traffic, [c.cluster.leader()], c.cluster.binaries)
    receive_until(c.simple(c.group(), traffic.topic), lambda seen: traffic.sent.keys() <= {message.body for message in seen}, 3 * SECONDS)
    c.note = f"from {old} to {new}, back, and for good: {len(traffic.sent)} messages, no failed send"


@scenario(own_server=True, replicas=True, upgrades=True, languages={"go", "java"})
def upgrades_two_shards_and_goes_back(c):
    """The same with a second shard, which has one replica. So sends can fail while it is replaced, but every acknowledged message arrives, and the
    balance of a new group has all that the topic stores."""
    if not c.previous:
        raise Skip("no older server: --previous or --previous-commit must name one that can be built (tools/build-released says why not)")
    c.cluster.add_shard("shard-1", c.previous)
    with Traffic(c, ";".join(c.cluster.endpoints)) as traffic:
        for binaries in (c.cluster.binaries, c.previous, c.cluster.binaries):
            replace(c, traffic, c.cluster.processes, binaries)
        check(c.cluster.control("--timeout=20s", "cluster", "finalize")["raised"], "the upgrade was final before")
        replace(c, traffic, [c.cluster.leader(), c.cluster.processes[-1]], c.cluster.binaries)
    queues = c.cluster.control("topic", "describe", traffic.topic)["queueStates"]
    check(len({one["shard"] for one in queues if one["messages"]}) == 2, f"a shard has no messages: {queues}")
    group, stored = c.group(), sum(one["messages"] for one in queues)
    receive_until(c.simple(group, traffic.topic), lambda seen: traffic.sent.keys() <= {message.body for message in seen}, 3 * SECONDS)
    [balance] = c.cluster.control("group", "describe", group)["balances"]
    check(balance["offered"] == balance["acknowledged"] + balance["waiting"] == stored, f"{stored} messages are stored: {balance}")
    c.note = f"{len(traffic.sent)} messages, {len(traffic.failed)} failed sends"
