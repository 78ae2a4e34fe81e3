"""Look-ups of stored messages and their traces, as `fulmarctl message` shows them."""
import datetime
import signal

from console_client import LISTEN, WRITABLE, Api, message
from harness import case, check, same, until

USAGE, NOT_FOUND, CONFLICT, INCOMPLETE = 2, 3, 4, 7


def ids(messages):
    return [message["messageId"] for message in messages]


def events(trace):
    return [(event["event"], event["group"], event["attempt"]) for event in trace["events"]]


@case("message get shows every copy of a message by its id: bodies, dead letters, what waits and what was recalled, over a kill")
def _(context):
    server = context.server("--broker.receive.min_invisible_duration=1s")
    server.ctl("group", "create", "g", "--max-attempts", 1)
    sent = server.json("send", "t", "a body", "--tag", "x", "--key", "k1", "--key", "k2", "--property", "p=v")["messageId"]
    got, = server.lines("message", "get", sent)
    same((got["topic"], got["body"], got["tag"], got["keys"], got["properties"], got["stage"], got["shard"]),
         ("t", "a body", "x", ["k1", "k2"], {"p": "v"}, "in queue", "shard-0"), "got")
    same(server.ctl("message", "get", sent, "--raw"), "a body", "--raw")
    text = server.ctl("message", "get", sent)
    check("a body" in text and "tag x" in text and "p = v" in text and "topic t" in text, text)
    server.json("receive", "t", "--group", "g", "--invisible", "1s")
    copies, = until(lambda: [both for both in [server.lines("message", "get", sent)] if len(both) == 2], 20, "the dead letter has the same id")
    same({copy["topic"] for copy in copies}, {"t", "%DLQ%g"}, "topics")
    same(ids(server.lines("message", "get", sent, "--topic", "t")), [sent], "--topic")

    server.ctl("topic", "create", "later", "--type", "delay")
    later = server.json("send", "later", "not yet", "--delay", "1h")
    server.stop(signal.SIGKILL)
    server.start()
    waiting, = server.lines("message", "get", later["messageId"])
    same((waiting["stage"], waiting["body"]), ("waits for its time", "not yet"), "delayed")
    check(waiting["due"] > waiting["storedAt"], waiting)
    server.ctl("recall", "later", later["recallHandle"])
    same(server.lines("message", "get", later["messageId"])[0]["stage"], "recalled", "recalled")
    # A kill may undo what was known of a message for the last flush interval: then it becomes a dead letter once more.
    same({copy["topic"] for copy in server.lines("message", "get", sent)}, {"t", "%DLQ%g"}, "after the kill")

    error = server.ctl("message", "get", "01NOSUCHMESSAGE", status=NOT_FOUND)
    check("01NOSUCHMESSAGE" in error and "retention" in error, error)
    check("nowhere" in server.ctl("message", "get", sent, "--topic", "nowhere", status=NOT_FOUND), "an unknown topic is named")
    server.ctl("message", "get", status=USAGE)


@case("message find lists by key, by time and by filter, page after page")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 3)
    sent = [server.json("send", "t", f"body {i}", "--tag", "even" if i % 2 == 0 else "odd", "--key", "all", "--key", f"k{i}")["messageId"] for i in range(10)]
    same(ids(server.lines("message", "find", "t")), sent, "by time the oldest first")
    same(ids(server.lines("message", "find", "t", "--key", "k7")), [sent[7]], "by key")
    same(ids(server.lines("message", "find", "t", "--key", "all")), sent[::-1], "by key the newest first")
    same(ids(server.lines("message", "find", "t", "--tag", "even")), sent[::2], "by tag")
    same(ids(server.lines("message", "find", "t", "--sql", "TAGS = 'odd'")), sent[1::2], "by SQL")
    times = {message["messageId"]: message["storedAt"] for message in server.lines("message", "find", "t")}
    same(ids(server.lines("message", "find", "t", "--from", times[sent[3]], "--to", times[sent[6]])), sent[3:6], "a span has its begin and not its end")
    same(server.lines("message", "find", "t", "--to", "1h"), [], "nothing is older than an hour")
    seen, page = [], []
    while True:
        done = server.run_ctl("--output", "json", "message", "find", "t", "--max", 4, *page)
        same(done.returncode, 0, done.stderr)
        seen.append(done.stdout.count("\n"))
        if "--page" not in done.stderr:
            break
        page = done.stderr.split("there may be more: ")[1].split()
    same(seen, [4, 4, 2], "pages")
    text = server.run_ctl("message", "find", "t", "--key", "all", "--max", 2)
    check("body 9" in text.stdout and "body 8" in text.stdout and "body 7" not in text.stdout and "--page" in text.stderr, text)
    (context.dir / "binary").write_bytes(bytes(range(256)) * 4)
    server.ctl("send", "t", "--file", context.dir / "binary", "--key", "binary")
    check("(binary)" in server.ctl("message", "find", "t", "--key", "binary"), "a body that is no text")
    check("'t2'" in server.ctl("message", "find", "t2", status=NOT_FOUND), "an unknown topic is named")
    server.ctl("message", "find", "t", "--from", "soon", status=USAGE)
    server.ctl("message", "find", "t", "--sql", "a >", status=USAGE)
    server.ctl("message", "find", "t", "--page", "x", status=USAGE)


@case("message trace tells who sent a message, who got it, which attempt was acknowledged, and what else became of it")
def _(context):
    server = context.server("--broker.receive.min_invisible_duration=1s")
    server.ctl("group", "create", "dies", "--max-attempts", 1)
    sent = server.json("send", "t", "x")["messageId"]
    server.json("receive", "t", "--group", "g", "--invisible", "1s")
    server.json("receive", "t", "--group", "g", "--ack", "--wait", "20s")
    server.json("receive", "t", "--group", "dies", "--invisible", "1s")
    until(lambda: server.json("group", "describe", "dies")["lag"] == 0, 20, "it is a dead letter")
    wanted = [("stored", "", 0), ("delivered", "g", 1), ("delivered", "g", 2), ("acknowledged", "g", 2), ("delivered", "dies", 1), ("dead-lettered", "dies", 0)]
    trace, = server.lines("message", "trace", sent, "--topic", "t")
    same(events(trace), wanted, "events")
    check(all("@fulmarctl@" in event["client"] for event in trace["events"][:5]), trace)
    dead, = server.lines("message", "trace", sent, "--topic", "%DLQ%dies")
    same(events(dead), [("stored", "", 0)], "the dead letter")

    server.ctl("topic", "create", "later", "--type", "delay")
    recalled, came = (server.json("send", "later", "x", "--delay", delay) for delay in ("1h", "100ms"))
    server.ctl("recall", "later", recalled["recallHandle"])
    same(server.json("receive", "later", "--group", "g", "--ack", "--wait", "20s")[0]["messageId"], came["messageId"], "delivered")
    same(events(server.lines("message", "trace", recalled["messageId"])[0]), [("stored", "", 0), ("recalled", "", 0)], "recalled")
    same(events(server.lines("message", "trace", came["messageId"])[0]),
         [("stored", "", 0), ("released", "", 0), ("delivered", "g", 1), ("acknowledged", "g", 1)], "delayed")

    server.stop()
    server.start()
    same(events(server.lines("message", "trace", sent, "--topic", "t")[0]), wanted, "after a restart")
    text = server.ctl("message", "trace", sent, "--topic", "t")
    check("ATTEMPT" in text and "acknowledged" in text, text)
    server.ctl("message", "trace", "01NOSUCHMESSAGE", status=NOT_FOUND)


@case("message trace says so when no trace is kept, and get when retention took the message")
def _(context):
    server = context.server("--broker.trace.bytes=0", "--broker.log.segment_bytes=1MiB", "--broker.retention.bytes=2MiB", "--broker.retention.check_interval=100ms")
    (context.dir / "body").write_bytes(context.random.randbytes(300_000))
    sent = [server.json("send", "t", "--file", context.dir / "body")["messageId"] for _ in range(20)]
    check("broker.trace.bytes" in server.ctl("message", "trace", sent[-1], status=CONFLICT), "the option is named")
    until(lambda: server.run_ctl("message", "get", sent[0]).returncode == NOT_FOUND, 20, "the oldest message goes")
    check("retention" in server.ctl("message", "get", sent[0], status=NOT_FOUND), "the reason is named")
    same(ids(server.lines("message", "get", sent[-1])), [sent[-1]], "the newest stays")


@case("a registry looks messages up on all shards, as if they were one")
def _(context):
    offset = context.server(role="offset")
    registry = context.server("--registry.offset_endpoints=" + offset.endpoint, role="registry")
    brokers = [context.server(f"--broker.shard={name}", "--broker.offset_endpoints=" + offset.endpoint, "--broker.registries=" + registry.endpoint, role="broker")
               for name in ("one", "two")]
    until(lambda: len(registry.cluster()["shards"]) == 2, 20, "both brokers have announced themselves")
    registry.ctl("topic", "create", "t", "--queues", 2)
    sent = []
    until(lambda: sent.append(registry.json("send", "t", f"{len(sent)}", "--key", "k")["messageId"])
          or len({message["shard"] for message in registry.lines("message", "find", "t")}) == 2 and len(sent) > 11, 60, "both shards have some")
    same(ids(registry.lines("message", "find", "t", "--max", 1000)), sent, "by time")
    same(ids(registry.lines("message", "find", "t", "--max", 1000, "--key", "k")), sent[::-1], "by key")
    for one in (sent[0], sent[-1]):
        same(ids(registry.lines("message", "get", one)), [one], "by id")
        same(events(registry.lines("message", "trace", one)[0]), [("stored", "", 0)], "trace")
    first = registry.run_ctl("-o", "json", "message", "find", "t", "--max", 5)
    rest = registry.lines("message", "find", "t", "--max", 1000, *first.stderr.split("there may be more: ")[1].split())
    same(ids(rest), sent[5:], "the next page goes on")
    brokers[0].stop()
    check("shard one is missing" in registry.ctl("message", "find", "t", status=INCOMPLETE), "a shard that is away is named")


@case("message find follows pages that end by their work, and says that nothing was found only after the last one")
def _(context):
    server = context.server(LISTEN, WRITABLE)
    api = Api(server)
    api.topic("t", queues=2)
    for number in range(70):
        api.store([message("t", "x" * (1 << 20), {"n": str(number)}, keys=["k"])])
    for search, number in (({}, 69), ({"key": "k"}, 0)):
        first = api("FindMessages", topic="t", filter={"type": "SQL", "expression": f"n = {number}"}, **search)
        check(not first["messages"] and first["more"] and first["nextPage"], first)
        options = [f"--{name}={value}" for name, value in search.items()]
        found = server.lines("message", "find", "t", "--sql", f"n = {number}", *options)
        same([one["properties"] for one in found], [{"n": str(number)}])
        same(server.run_ctl("message", "find", "t", "--sql", "n = 70", *options).stderr, "nothing found\n")


@case("message find --delayed lists more messages than a page has, though all are due together")
def _(context):
    server = context.server(LISTEN, WRITABLE)
    api = Api(server)
    due = f"{datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"
    for topic in ("other", "z"):
        api.topic(topic, "DELAY")
        for _ in range(3):
            api.send(topic, *map(str, range(500)), deliveryTimestamp=due)
    found = ids(server.lines("message", "find", "z", "--delayed", "--max", 5000))
    same((len(found), len(set(found))), (1500, 1500))
