"""All scenes with their rows, and the targets. A row's name is its own and that of its interface: "plain / http"."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from turns.loads import LOADS, PEERS

from scenes import jobs, steps
from scenes.stage import Row, Scene, Stage, Step
from scenes.steps import create, ctl, fill, fulmar, listing, metric, restart, stored, trickle
from scenes.ways import HALF_HOUR, INTERFACES, Amount, Send, Take, broadcast, part, pop_classic, times, whole

FAILING = f"--retry-delays={HALF_HOUR}"
CHANNELS = "--channels=all"
FAST_CHECKS = "--broker.retention.check_interval=1s"
# A group may have ten times as many waiting retries as this. A million must leave room for new messages.
ROOM = "--broker.receive.max_in_flight_per_group=200000"
BULK, TINY = Send(batch=500), Send(batch=500, body_bytes=16)
TAKE_BULK, FAIL_BULK = Take(batch=1000), Take("retry", batch=1000)
ONE, TAKE_ONE = Send(batch=1), Take(batch=1)
TENTH = part(10)
LOT = part(1000)  # how many messages have the lot 0
HOUR_MS = 3_600_000
PAIRS = 5
KEY_COUNTS = (10, 1000, 100_000)
PUSH_INTERFACES = ("official", "library")

# The sections of the manual that describe each interface as such.
PAGES = {
    "official": "",
    "stream": "stream#publishing, stream#consuming",
    "library": "cpp-client#sending, cpp-client#receiving",
    "classic": "from-rocketmq#what-producers-send, classic-groups#retries",
    "http": "http-messages#send-receive-and-acknowledge, http-messages#more-time-or-giving-a-message-back",
    "fulmarctl": "shell#sending-many-messages, shell#messages-as-json, shell#acknowledge-by-hand, fulmarctl send, "
    "fulmarctl receive, fulmarctl ack, fulmarctl give-back",
}


def everywhere(
    name: str,
    covers: str,
    before: Sequence[Step],
    *work: Step,
    then: Sequence[Step] = (),
    lacks: str = "",
    single: bool = False,
    bad: bool = False,
) -> Iterator[Scene]:
    """Makes a scene for each interface that has the feature. Single messages and clients in Python get fewer."""
    for via in INTERFACES:
        if via not in lacks:
            size = (20 if via == "fulmarctl" else 500) if single else 5000 if via in INTERFACES[3:] else 20_000
            base = "single" if single else "plain"
            yield Scene(size, via, [*before, Row(name, f"{covers}, {PAGES[via]}", work, then, bad=bad, base=base)])


def command(line: str, covers: str = "", *checks: Step, builds: bool = False) -> Row:
    """A row of one command, which it covers and after which it is named."""
    name = " ".join(word for word in line.split()[:2] if word.isascii() and word.replace("-", "").isalpha())
    name = name.removesuffix(" t")
    return Row(name, f"fulmarctl {name}, {covers}", [ctl(line)], checks, "fulmarctl", builds=builds)


def named(name: str, row: Row) -> Row:
    return replace(row, name=name)


def usual_days() -> Iterator[Scene]:
    """Messages of each kind are sent, and then received and acknowledged."""
    plain, marked, taken = [create()], Send(properties=True), Take(messages=LOT)
    yield from everywhere("plain", "", plain, Send(), Take())
    yield from everywhere("single", "", plain, ONE, TAKE_ONE, single=True)
    yield from everywhere("keys and properties", "", plain, replace(marked, keys=whole), Take())
    for name, covers, kind, group in [
        ("message groups", "topics#message-groups", "fifo", "--order=fifo"),
        ("channels", "topics#lite-topics, channels#who-gets-a-channel", "lite", CHANNELS),
        ("priorities", "topics#priority", "priority", ""),
    ]:
        yield from everywhere(name, covers, [create(f"--type={kind}", group)], Send(kind, message_groups=1000), Take())
    for name, covers, topic in [
        ("time to live", "topics#time-to-live", "--message-ttl=1h"),
        ("dedup window", "topics#dedup-window, shell#repeating-a-send", "--dedup-window=1h"),
        ("capacity", "topics#full-topics", "--max-messages=100000000"),
        ("quota", "topics#quotas", "--quota-messages=100000000"),
        ("topic's retention", "topics#retention", "--retention-messages=100000000"),
    ]:
        yield from everywhere(name, covers, [create(topic)], Send(), Take())
    yield from everywhere("compacted", "topics#compacted-topics", [create("--compact=on")], Send(keys=2**60), Take())
    for name, covers, option, take in [
        ("tag filter", "subscriptions#filters", "--tag=tag-0", replace(taken, tag="tag-0")),
        ("SQL filter", "sql-filters#cost", "--sql='lot = 0'", replace(taken, sql="lot = 0")),
    ]:
        yield from everywhere(name, covers, [create(subscription=option)], marked, take, lambda stage: stage.size)
    clients = [create(group="--mode=broadcast"), fill("--topic=t", clients=4)]
    yield from everywhere("broadcast", "subscriptions#broadcast", clients, Send(), broadcast(4), lacks="fulmarctl")

    timed, later = [create("--type=delay")], replace(ONE, type="delay")
    yield from everywhere("delayed", "topics#delayed-messages", timed, later, TAKE_ONE, single=True)
    recall = replace(later, delay_ms=HOUR_MS, then="recall")
    yield from everywhere("recall", "fulmarctl recall", timed, recall, lacks="http", single=True, bad=True)
    commit, money = replace(ONE, type="transaction", then="commit"), [create("--type=transaction")]
    yield from everywhere("transactions", "fulmarctl transaction commit", money, commit, TAKE_ONE, single=True)
    once, no_ledger = replace(TAKE_ONE, ledger=True), "classic http fulmarctl"
    yield from everywhere("ledger", "ledger#*", plain, ONE, once, lacks=no_ledger, single=True)
    pop = Row("POP", "from-rocketmq#pop", [Send(), pop_classic], [metric("acknowledged_total")], bad=False)
    yield Scene(2000, "classic", [create(), pop])

    fails, dies = replace(TAKE_ONE, outcome="retry"), replace(TAKE_ONE, outcome="dead-letter")
    yield from everywhere("all fail", "", [create(group=FAILING)], ONE, fails, single=True, bad=True)
    dead, no_call = [metric("dead_letters_total")], "http fulmarctl"
    yield from everywhere("all die", "retries#dead-letters", plain, ONE, dies, then=dead, lacks=no_call, single=True)


def failing_backlog(what: str, covers: str, kind: str, group: str, size: int) -> Scene:
    """A consumer's database is down, so that a whole backlog waits for its retry."""
    waits, light = [metric("group_retry_messages")], Row("", covers, [trickle(kind)], base="single", neighbour="")
    parts: list[Row | Step] = [
        create(f"--type={kind}", f"{FAILING} {group}"),
        replace(light, name=f"{what}: new ones, none waiting", bad=False, net=True),
        replace(TINY, type=kind),
        Row(f"{what}: all fail", f"{covers}, retries#who-gets-a-retry", [FAIL_BULK], waits, builds=True),
        replace(light, name=f"{what}: new ones beside waiting retries", net=True),
        named(f"{what}: group why", command("group why t", "on-call#how-to-read-the-answer")),
        named(f"{what}: group describe", command("group describe t", "subscriptions#the-balance")),
        named(f"{what}: group deliveries", command("group deliveries t", "on-call#messages-that-a-group-has-begun")),
        Row(f"{what}: a restart with waiting retries", covers, [restart()], waits, neighbour=""),
        Row(f"{what}: group deliver-now", "fulmarctl group deliver-now", [steps.deliver_now], via="fulmarctl"),
    ]
    return Scene(size, "stream", parts, [ROOM])


def failures() -> Iterator[Scene]:
    yield failing_backlog("ordered", "topics#message-groups", "fifo", "--order=fifo", 100_000)
    yield failing_backlog("unordered", "", "normal", "", 50_000)
    yield failing_backlog("channels", "topics#lite-topics, channels#who-gets-a-channel", "lite", CHANNELS, 20_000)
    yield failing_backlog("priorities", "topics#priority", "priority", "", 20_000)
    ordered, own_groups = create("--type=fifo", f"--order=fifo {FAILING}"), replace(TINY, type="fifo")

    behind = replace(own_groups, first=whole, message_groups=part(100))
    yield Scene(
        100_000,
        "stream",
        [
            *(ordered, replace(own_groups, messages=part(100)), replace(FAIL_BULK, messages=part(100)), behind),
            Row("ordered: new ones behind blocked ones", "", [trickle("fifo"), lambda stage: stage.size]),
        ],
    )

    commands = ("group delete t --force", "group undelete t", "group reset-offset t --topic=t --to=earliest")
    remedies = [named(f"ordered: {row.name}", row) for row in (command(line, builds=True) for line in commands)]
    yield Scene(100_000, "stream", [ordered, own_groups, FAIL_BULK, *remedies], [ROOM])

    due = Row("ordered: all retries fall due", "retries#who-gets-a-retry", [TAKE_BULK], [metric("redelivered_total")])
    yield Scene(50_000, "stream", [ordered, own_groups, steps.fail_until_soon, due])

    leader = Row(
        "ordered: three peers lose their leader", "", [steps.kill_the_leader], [metric("group_retry_messages")]
    )
    parts: list[Row | Step] = [ordered, own_groups, FAIL_BULK, steps.call_a_follower, leader]
    yield Scene(100_000, "stream", parts, [ROOM], peers=3)

    five = ["t", "b", "c", "d", "e"]
    lines = ("group create {} --order=fifo " + FAILING, "subscription create {} t --from=earliest")
    others = ctl(*(line.format(group) for group in five[1:] for line in lines))
    all_fail = Row("ordered: five groups fail in 512 MiB", "", [steps.fail_in_all(five)])
    yield Scene(100_000, "stream", [ordered, others, own_groups, all_fail], memory_mib=512)

    dies = Row("a backlog dies", "retries#dead-letters", [Take("dead-letter", batch=1000)], builds=True)
    dying: list[Row | Step] = [create(), BULK, replace(dies, then=[metric("dead_letters_total")])]
    back = "retries#giving-dead-letters-back"
    yield Scene(
        10_000,
        "stream",
        [
            *dying,
            named("dlq list", replace(command("dlq list t"), work=[listing("dlq list t --max={size}", "messageId")])),
            replace(command("dlq export t"), work=[listing("dlq export t", "bodyBase64")]),
            command("dlq dismiss t", "retries#giving-dead-letters-up"),
        ],
    )
    quietly: list[Step] = [create(), BULK, *dies.work, metric("dead_letters_total")]
    yield Scene(10_000, "stream", [*quietly, command("dlq retry t", back, Take())])
    yield Scene(10_000, "stream", [*quietly, command("dlq redrive t", back, stored(times(2)))])
    interim: list[Step] = [create(), ctl("topic delete t", "topic create t"), BULK, ctl("topic undelete t --replace")]
    yield Scene(10_000, "stream", [*interim, command("topic merge t", "topics#delete-and-bring-back", stored())])

    again: list[Step] = [ctl("group reset-offset t --topic=t --to=earliest"), Take(ledger=True)]
    repeats = Row("ledger: all are repeats", "ledger#*", again)
    yield Scene(5000, "official", [create(), BULK, Take(ledger=True), repeats])
    popped = Row("POP: all come again", "from-rocketmq#pop", [pop_classic], via="classic")
    yield Scene(2000, "stream", [create(), BULK, steps.fail_until_soon, popped])


def floods() -> Iterator[Scene]:
    """Many messages come, fall due or go at once."""
    timers = "topics#delayed-messages"
    plain = Row("sends in batches", "", [replace(BULK, topic="p")], [stored(topic="p")], bad=False, builds=True)
    due = Row("delayed: all fall due", timers, [steps.await_release], [stored()], neighbour="delay")
    yield Scene(100_000, "official", [create(name="p"), create("--type=delay"), plain, steps.send_due_together, due])
    before, scattered = replace(plain, name="sends before timers"), replace(due, name="delayed: due out of order")
    topics = [create(name="p"), create("--type=delay")]
    yield Scene(100_000, "official", [*topics, before, steps.send_due_out_of_order, scattered])

    other = Send("delay", "z", messages=10, delay_ms=2 * HOUR_MS)
    found = [listing("message find z --delayed", "messageId", 10)]
    yield Scene(
        100_000,
        "official",
        [
            *(create("--type=delay"), create("--type=delay", name="z"), other),
            Row("delayed: a flood", timers, [replace(BULK, type="delay", delay_ms=HOUR_MS)], builds=True),
            Row("delayed: message find --delayed", "fulmarctl message find", found, via="fulmarctl"),
            named("delayed: topic describe", command("topic describe t")),
            Row("delayed: a restart", timers, [restart()], neighbour=""),
            named("delayed: topic delete", command("topic delete t --purge")),
        ],
    )

    window, dedup = create("--dedup-window=1h"), "topics#dedup-window, shell#repeating-a-send"
    without = replace(plain, name="dedup window: sends without one", builds=False)
    yield Scene(
        100_000, "official", [create(name="p"), window, without, Row("dedup window: sends", dedup, [BULK], [stored()])]
    )
    repeat, crowd = (
        replace(TINY, callers=1),
        replace(TINY, batch=1000, callers=200, first=whole, messages=times(4), exact=False),
    )
    repeated = Row("dedup window: all are repeats", dedup, [repeat], [metric("deduplicated_total")])
    yield Scene(50_000, "official", [window, repeat, repeated, Row("dedup window: 200 callers flood", dedup, [crowd])])

    yield Scene(50_000, "official", [create(), Row("200 callers flood", "", [crowd])])

    halves = "transactions#when-the-producer-does-not-decide"
    yield Scene(
        5000,
        "official",
        [
            create("--type=transaction"),
            Row(
                "transactions: all stay open",
                halves,
                [Send("transaction", batch=1, callers=64)],
                base="single",
                builds=True,
            ),
            replace(command("transaction list"), work=[listing("transaction list --max={size}", "messageId")]),
            Row("transactions: a restart", halves, [restart()], [metric("undecided_transactions")], neighbour=""),
            Row(
                "transactions: all are decided by hand",
                "fulmarctl transaction commit, fulmarctl transaction rollback",
                [steps.decide_all],
                [stored(part(2))],
                via="fulmarctl",
                base="single",
            ),
        ],
    )

    replaced: list[Step] = [replace(BULK, keys=part(100)), metric("compacted_total", part(2), exact=False)]
    expire: list[Step] = [ctl("topic update t --message-ttl=1s"), replace(TAKE_BULK, patience="1s", exact=False)]
    limit, gone = "--max-messages=5 --overflow=", steps.removed(part(2))
    refused, dropped = [replace(BULK, batch=5, exact=False)], (Send(batch=5, callers=32), gone)
    limited: list[tuple[int, list[Step], Row]] = [
        (100_000, [create("--compact=on")], Row("compacted: all are replaced", "topics#compacted-topics", replaced)),
        (
            100_000,
            [create(), BULK, steps.pause(1.1)],
            Row("time to live: all expire", "topics#time-to-live", expire, [metric("expired_total")]),
        ),
        (
            5000,
            [create(limit + "reject")],
            Row("capacity: all are refused", "topics#full-topics", refused, [steps.refusals]),
        ),
        (5000, [create(limit + "drop-oldest")], Row("capacity: all are dropped", "topics#full-topics", dropped)),
        (
            5000,
            [create("--quota-messages=1")],
            Row("quota: all are refused", "topics#quotas", refused, [steps.refusals]),
        ),
        (
            100_000,
            [create(), BULK],
            Row("topic's retention: all go", "topics#retention", [ctl("topic update t --retention-messages=1"), gone]),
        ),
    ]
    for size, first_steps, row in limited:
        yield Scene(size, "official", [*first_steps, row], [FAST_CHECKS])

    carry = [restart("--broker.retention.time=1s"), steps.await_removal]
    covers = "on-call#a-group-keeps-old-messages"
    carried = Row("retention: a stopped group keeps its backlog", covers, carry, [Take()], neighbour="")
    yield Scene(20_000, "official", [create(), ctl("topic create p"), steps.send_among_others, carried], [FAST_CHECKS])
    waiting = Row("many receives wait", "http-messages#send-receive-and-acknowledge", [steps.wait_over_http])
    yield Scene(1000, "http", [create(), replace(waiting, base="single")])


def searches() -> Iterator[Scene]:
    """The whole of a backlog is searched, which is no longer in the server's cache."""
    sql, by_content = "lot = 0", "fulmarctl message find, lookups#by-key-time-or-content, lookups#long-searches"

    def find(option: str, count: Amount) -> Row:
        work = [listing(f"message find t --max=1000000 {option}", "messageId", count)]
        return Row(f"message find {option.partition('=')[0]}", by_content, work, via="fulmarctl")

    def look_up(name: str, covers: str, line: str) -> Row:
        return Row(name, covers, [steps.look_up_last(line)], via="fulmarctl")

    def filtered(name: str, via: str, batch: int) -> list[Row | Step]:
        group = ctl(f"group create {via}", f"subscription create {via} t --from=earliest --sql='{sql}'")
        take = Take(group=via, sql=sql, batch=batch, callers=1, messages=LOT)
        return [group, Row(name, "sql-filters#cost, subscriptions#filters", [take, lambda stage: stage.size], via=via)]

    yield Scene(
        100_000,
        "stream",
        [
            *(
                create(),
                Send(batch=300, body_bytes=1024, keys=whole, properties=True),
                restart(),
            ),
            *filtered("SQL filter: a cold backlog", "official", 32),
            restart(),  # The search and the consumer both begin with empty caches.
            find(f"--sql='{sql}'", LOT),
            *filtered("SQL filter: a cold backlog, one at a time", "http", 1),
            find("--tag=tag-0", LOT),
            find("--contains=NOWHERE", 0),
            look_up("message find --key", by_content, "message find t --key={key}"),
            look_up("message get", "fulmarctl message get, lookups#by-id", "message get {id}"),
            look_up(
                "message trace", "fulmarctl message trace, lookups#what-happened-to-a-message", "message trace {id}"
            ),
            command("group reset-offset t --topic=t --time=1h", "subscriptions#moving-a-group"),
        ],
    )
    backup = [fulmar("backup --data={data} --to={dir}/backup")]
    yield Scene(
        50_000,
        "stream",
        [
            *(create(), BULK, restart()),
            Row("fulmar backup", "backup#make-a-backup", backup, builds=True),
            Row("fulmar backup verify", "backup#see-what-you-have", [fulmar("backup verify --from={dir}/backup")]),
            Row(
                "fulmar restore",
                "backup#get-data-back, restore#restore-a-backup",
                [fulmar("restore --from={dir}/backup --data={dir}/restored")],
            ),
            Row(
                "fulmar restore-topic",
                "restore#copy-a-topic-from-a-backup",
                [fulmar("restore-topic t --to=copy --from={dir}/backup --endpoint={endpoint}")],
                [stored(topic="copy")],
            ),
        ],
    )


def crowds() -> Iterator[Scene]:
    """A server has very many groups, clients or channels. The CPU time is for each of them."""
    made = fill("--topic=t --in-flight=256", topics=TENTH, groups=whole, messages=TENTH)
    deletion = Row("", "", [], via="fulmarctl", neighbour="", net=True)
    groups = steps.delete_some(lambda number: f"group delete t-group-{number}", part(20))
    topics = steps.delete_some(lambda number: f"topic delete t-{number}", part(20))
    pages = [steps.console("GetHealth", "RankTopics", "RankGroups", "GetHistory"), steps.scrape]
    file = "topics#keep-definitions-in-a-file"
    yield Scene(
        10_000,
        "official",
        [
            Row(
                "crowd: groups are created",
                "fulmarctl topic create, fulmarctl group create",
                [made],
                [metric("groups", exact=False)],
                base="single",
                builds=True,
            ),
            *(
                named(f"crowd: {row.name}", row)
                for row in [
                    *map(command, ("topic list", "topic top", "group list", "group top", "subscription list")),
                    *map(command, ("cluster status", "cluster health", "cluster history", "doctor")),
                    command("support-bundle {dir}/bundle.tar.gz"),
                    Row("console and metrics", "console#what-all-is-well-means", pages, via="http"),
                    Row("export", f"fulmarctl export, {file}", [steps.export], via="fulmarctl", builds=True),
                    command("apply {dir}/export.yaml", file),
                    Row("a restart", "", [restart()], neighbour=""),
                    replace(deletion, name="group delete", covers="fulmarctl group delete", work=[groups]),
                    replace(deletion, name="topic delete", covers="fulmarctl topic delete", work=[topics]),
                ]
            ),
        ],
    )

    come = fill("--topic=t --in-flight=256", groups=whole)
    cut: list[Step] = [
        ctl("topic update t --max-messages=10 --overflow=drop-oldest"),
        Send(messages=100, batch=5),
        steps.removed(100),
    ]
    yield Scene(
        2000,
        "official",
        [
            *(create(), Send(messages=200), come),
            *(
                named(f"many groups in a topic: {row.name}", row)
                for row in [
                    command("topic groups t"),
                    command("subscription create t-group-0 t --tag=a"),
                    Row("it drops messages", "topics#full-topics", [*cut, lambda stage: stage.size]),
                    command("topic update t --queues=10", "scaling#more-queues"),
                    command("topic delete t --force", builds=True),
                    command("topic deleted"),
                    command("topic undelete t"),
                ]
            ),
        ],
    )

    # A broadcast group can have a thousand clients, which is ten times this size.
    clients, wide = fill("--topic=t", clients=whole), "subscriptions#broadcast"

    def places(stage: Stage) -> int:
        return stage.size * 256

    yield Scene(
        100,
        "official",
        [
            *(create("--queues=256", "--mode=broadcast"), fill("--topic=t", messages=512)),
            *(
                replace(row, name=f"wide broadcast: {row.name}", work=[*row.work, places])
                for row in [
                    Row("the clients come", wide, [clients], builds=True),
                    command("group describe t"),
                    command("client list", "on-call#who-is-connected"),
                    command("group reset-offset t --topic=t --to=earliest"),
                    Row("a restart", wide, [restart(), clients], neighbour=""),
                    command("group suspend t", "subscriptions#suspension", builds=True),
                    command("group resume t", builds=True),
                    command("group update t --order=fifo"),
                    command("group delete t --force", builds=True),
                    command("group deleted"),
                    command("group undelete t", builds=True),
                    command("subscription delete t t --force", builds=True),
                    command("subscription deleted"),
                    command("subscription undelete t t"),
                ]
            ),
        ],
    )

    lite = "channels#look-at-channels"
    subscribe = fill("--topic=t --subscriptions=100", clients=part(100))
    yield Scene(
        20_000,
        "official",
        [
            *(
                create("--type=lite"),
                fill("--topic=t --type=lite --batch=10 --body-bytes=16", messages=whole, channels=whole),
            ),
            Row("channels: all get a subscriber", "channels#where-a-subscriber-begins", [subscribe], builds=True),
            replace(command("channel list t", lite), work=[listing("channel list t --group=t --max={size}", "name")]),
        ],
    )


def throughput() -> Iterator[Scene]:
    """Sends and receives go on side by side at the highest rate. The size is the duration in milliseconds."""
    flags = ["--broker.log.segment_bytes=256MiB", "--broker.retention.bytes=512MiB", FAST_CHECKS]

    def row(name: str, via: str, load: Sequence[str]) -> Row:
        return Row(f"full load: {name}", "", [steps.end_to_end(load)], via=via, bad=False, neighbour="")

    warm_up = steps.end_to_end(LOADS["1 KiB"], lambda size: min(size, 1000))
    plain, others = row("1 KiB", "stream", LOADS["1 KiB"]), row("batches of 128", "official", PEERS["batches"])
    ours = Scene(1000, "stream", [warm_up, plain, row("1,000 groups", "stream", LOADS["groups"]), others], flags)
    older = Scene(1000, "stream", [warm_up, named("full load: 1 KiB, older", plain)], flags, older=True)
    for pair in range(PAIRS):
        yield from (ours, older) if pair % 2 == 0 else (older, ours)


def slow_jobs() -> Iterator[Scene]:
    """Real clients work side by side. The rows have a figure for each client, and are compared with no other row."""
    for name, covers, size, step in [
        ("jobs: two workers join", "jobs#slow-jobs", jobs.JOINED_JOBS, jobs.with_joining_workers),
        ("jobs: a worker is killed", "retries#messages-that-kill-their-consumer", jobs.KILLED_JOBS, jobs.with_a_kill),
    ]:
        yield Scene(size, "clients", [jobs.install_clients, Row(name, covers, [step], base=name, neighbour="")])


def tenants() -> Iterator[Scene]:
    """Groups take turns between the keys of a backlog."""
    covers, fair, keyed = "jobs#tenants", "--order=fair", "--fair-key=tenant"
    for key, topic, busy, quiet in [
        ("message group", "--type=fifo", replace(TINY, type="fifo", message_groups=1), "--message-group=quiet"),
        ("property", keyed, replace(TINY, tenants=1), "--property=tenant=quiet"),
    ]:
        row = Row(f"fair: a quiet {key} behind a busy one", covers, [jobs.find_quiet_key(quiet)], via="fulmarctl")
        yield Scene(100_000, "stream", [create(topic, fair), busy, row])

    for name, size in [("a backlog", 20_000), ("ten times that backlog", 200_000)]:
        row = Row(f"fair: {name} is begun", covers, [jobs.begin_backlog], via="fulmarctl", neighbour="")
        yield Scene(size, "stream", [create(keyed, fair), replace(TINY, tenants=whole), restart(), row])

    for keys in KEY_COUNTS:
        grouped = Send("fifo", message_groups=keys)
        scenes = [
            Scene(200_000, "stream", [create(topic, group), Row(name, covers, [send, Take()], neighbour="")])
            for name, topic, group, send in [
                (f"fair: {keys:,} message groups", "--type=fifo", fair, grouped),
                (f"ordered: {keys:,} message groups", "--type=fifo", "", grouped),
                (f"fair: {keys:,} tenants", keyed, fair, Send(tenants=keys)),
            ]
        ]
        yield from (*scenes, *reversed(scenes), *scenes)


def fast_consumers() -> Iterator[Scene]:
    """Push consumers do nothing but acknowledge a backlog, so their pace must not hold them back."""
    for via in PUSH_INTERFACES:
        row = Row("fast consumers", "", [Take(push=True)], via=via, bad=False, neighbour="")
        ours = Scene(200_000, "stream", [create(), BULK, row])
        older = Scene(200_000, "stream", [create(), BULK, named("fast consumers, older", row)], older=True)
        for pair in range(PAIRS):
            yield from (ours, older) if pair % 2 == 0 else (older, ours)


SCENES = [*usual_days(), *failures(), *floods(), *searches(), *crowds(), *throughput()]
SCENES += [*slow_jobs(), *tenants(), *fast_consumers()]
ROWS = {name: row for scene in SCENES for name, row in scene.rows.items()}


@dataclass(frozen=True)
class Target:
    """A limit for a figure of a row. With `against`, it limits the quotient of that figure in both rows."""

    row: str
    limit: float
    against: str = ""
    figure: str = "cpu_us"


TARGETS = [
    Target("ordered: new ones beside waiting retries / stream", 1.2, "ordered: new ones, none waiting / stream"),
    Target("delayed: all fall due / official", 4, "sends in batches / official"),
    Target("delayed: due out of order / official", 4, "sends before timers / official"),
    Target("dedup window: sends / official", 3, "dedup window: sends without one / official"),
    Target("message find --sql / fulmarctl", 2, "SQL filter: a cold backlog / official"),
    Target("dlq redrive / fulmarctl", 1.5, "dlq retry / fulmarctl"),
    Target("topic merge / fulmarctl", 1.5, "dlq retry / fulmarctl"),
    Target("crowd: topic delete / fulmarctl", 2, "crowd: group delete / fulmarctl"),
    Target("full load: batches of 128 / official", 1.5, "full load: 1 KiB / stream"),
    Target("full load: 1,000 groups / stream", 1.25, "full load: 1 KiB / stream"),
    Target("full load: 1 KiB / stream", 1.03, "full load: 1 KiB, older / stream"),
    Target("delayed: all fall due / official", 100, figure="neighbour_ms"),
    Target("ordered: three peers lose their leader / stream", 30, figure="step_ms"),
    Target("ordered: three peers lose their leader / stream", 1, figure="leaders"),
    Target("ordered: five groups fail in 512 MiB / stream", 512, figure="memory_mib"),
    *(Target("jobs: two workers join / clients", 1.2, figure=f"{one}, against the ideal") for one in jobs.CLIENTS),
    *(Target("jobs: a worker is killed / clients", 1.5, figure=f"{one}, against no kill") for one in jobs.CLIENTS),
    Target("fair: a quiet message group behind a busy one / fulmarctl", 100, figure="position"),
    Target("fair: a quiet property behind a busy one / fulmarctl", 100, figure="position"),
    *(
        Target(f"fair: {keys:,} {what} / stream", 1.1, f"ordered: {keys:,} message groups / stream")
        for keys in KEY_COUNTS
        for what in ("message groups", "tenants")
    ),
    Target(
        "fair: ten times that backlog is begun / fulmarctl", 1.25, "fair: a backlog is begun / fulmarctl", "memory_mib"
    ),
    *(
        Target(f"fast consumers / {via}", 1.03, f"fast consumers, older / {via}", figure)
        for via in PUSH_INTERFACES
        for figure in ("cpu_us", "seconds")
    ),
]
