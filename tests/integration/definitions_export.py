"""`fulmarctl export` writes a file from which `apply` makes the same definitions."""

from console_client import settings_of
from harness import case, check, same
from insight import ShardsWithConsole, standalone

TOPICS = [
    {
        "name": "shop%orders",
        "type": "TOPIC_TYPE_FIFO",
        "queues": 3,
        "shards": ["b"],
        "durability": "DURABILITY_ASYNC",
        "replication": "REPLICATION_LEADER",
        "messageTtl": "1.500s",
        "dedupWindow": "600s",
        "fairKey": "null",
        "quota": {"messages": 7, "bytes": 1 << 40},
        "retention": {"time": "1209600s", "messages": 8, "bytes": 9, "unconsumed": "2419200s"},
        "capacity": {"messages": 10, "bytes": 11, "overflow": "OVERFLOW_SLOW_DOWN"},
    },
    {"name": "null", "retention": {"latestOfKey": True}},
    {"name": "-dash", "type": "TOPIC_TYPE_PRIORITY", "queues": 2},
    {"name": "%DLQ%billing", "retention": {"time": "60s"}},
    {"name": "%RETRY%billing", "queues": 1},
    {"name": "007"},
    {"name": "chats", "type": "TOPIC_TYPE_LITE"},
]
GROUPS = [
    {
        "name": "billing",
        "order": "DELIVERY_ORDER_FIFO",
        "from": "START_FROM_LATEST",
        "maxAttempts": 3,
        "retryDelays": ["0s", "90s"],
        "suspended": True,
        "mode": "CONSUME_MODE_BROADCAST",
        "quota": {"messages": 5, "bytes": 6},
    },
    {"name": "from-the-start", "from": "START_FROM_EARLIEST"},
    {"name": "update"},
    {"name": "jobs", "order": "DELIVERY_ORDER_FAIR", "maxPerKey": 2, "maxPerMember": 12},
    {"name": "browsers", "channels": "CHANNEL_MODE_EXCLUSIVE"},
]


def definitions(api):
    all_of_them = api("ListTopics")["topics"] + api("ListGroups")["groups"]
    return [{key: one[key] for key in one.keys() - {"topicId", "version", "created"}} for one in all_of_them]


def paths_in(samples):
    return {
        path
        for sample in samples
        for key, value in sample.items()
        for path in ([(key, inner) for inner in value] if isinstance(value, dict) else [(key,)])
    }


@case("export: applied to an empty cluster, the file gives the same definitions, with every setting", gate=True)
def _(context):
    for kind, samples in (("Topic", TOPICS), ("Group", GROUPS)):
        same(settings_of(kind) - paths_in(samples), set(), f"settings of a {kind} that this test lacks")
    old, new = ShardsWithConsole(context, "a", "b"), ShardsWithConsole(context, "a", "b")
    new.ctl("apply", context.write("empty.yaml", old.ctl("export")))
    for topic in TOPICS:
        old.api("CreateTopic", topic=topic)
    for group in GROUPS:
        old.api("CreateGroup", group=group)

    text = old.ctl("export")
    for _ in range(2):
        new.ctl("apply", context.write("definitions.yaml", text))

    same(definitions(new.api), definitions(old.api))
    same(new.ctl("export"), text)
    same(old.api("GetDefinitionsFile")["yaml"], text, "the console's file")
    alone, _ = standalone(context)
    anywhere = old.ctl("export", "--without-shards")
    same(old.api("GetDefinitionsFile", withoutShards=True)["yaml"], anywhere, "the console's file without shards")
    alone.ctl("apply", context.write("anywhere.yaml", anywhere))
    same(alone.ctl("export", "--without-shards"), anywhere, "on other shards")


def with_plain_and_changed(context):
    """Returns a server and two exports: of defaults, and of the same objects with every setting changed."""
    server, api = standalone(context)
    api.topic("shop%orders", "FIFO", queues=3)
    api.topic("null", queues=4)
    for group in GROUPS:
        api("CreateGroup", group={"name": group["name"]})
    plain = server.ctl("export")
    for topic in TOPICS[:2]:
        api("UpdateTopic", topic={key: topic[key] for key in topic.keys() - {"shards"}})
    for group in GROUPS:
        api("UpdateGroup", group=group)
    return server, plain, server.ctl("export")


@case("export: applying it undoes every later setting, and a file without `exact` undoes none", gate=True)
def _(context):
    server, plain, changed = with_plain_and_changed(context)

    for text in (plain, changed, plain):
        server.ctl("apply", context.write("definitions.yaml", text))
        same(server.ctl("export"), text)
    check("updated" not in server.ctl("apply", context.write("again.yaml", plain)), "a repeat changes nothing")

    server.ctl("apply", context.write("changed.yaml", changed))
    released = context.write("released.yaml", plain[plain.index("topics:") :])
    server.ctl("apply", released)
    check(server.json("group", "describe", "billing")["suspended"], "the suspension has ended")
    same(server.json("topic", "describe", "shop%orders")["messageTtlSeconds"], 1.5)
    check("exact: true" in server.ctl("apply", released, "--prune", status=2), "it says what is missing")
    check("true or false" in server.ctl("apply", context.write("wrong.yaml", "exact: very"), status=2), "it says why")


@case("export: apply names what was created since, deletes it only with --prune, and keeps dead letters")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api("CreateGroup", group={"name": "billing"})
    path = context.write("definitions.yaml", server.ctl("export"))
    for name in ("-later", "%DLQ%billing"):
        api.topic(name)
    api("CreateGroup", group={"name": "audit"})
    for group in ("audit", "billing"):
        api("CreateSubscription", group=group, topic="orders")
    before = server.ctl("export")

    said = server.run_ctl("apply", path).stderr
    for extra in ("topic -later", "group audit", "subscription billing orders"):
        check(f"{extra} is not in the file" in said, said)
    same(server.ctl("export"), before)

    server.ctl("apply", path, "--prune")
    server.ctl("topic", "delete", "%DLQ%billing")
    same(server.ctl("export"), path.read_text())

    server.ctl("topic", "update", "orders", "--queues", 2)
    check("topic orders: " in server.ctl("apply", path, status=2), "queues that have grown are no success")
