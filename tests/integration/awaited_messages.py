"""With default settings, the retention deletes no message that somebody waits for, and says who keeps old ones."""

from classic_client import Client
from classic_consumer import FIRST, Member
from grpc_calls import count_received
from harness import case, check, same, until
from kept_messages import LARGE, QUICK, SECONDS, first_offset, outlive_retention
from s3_servers import storage
from small_disks import on_own_disk
from tier import await_moved, fill, pieces, tiered
from undelete import gets, with_retry

OVERDUE = "fulmar_broker_group_overdue_bytes"
DEGRADED = 7


def health(server):
    return server.run_ctl("cluster", "health").stdout


def subscribe(server, group, topic):
    server.ctl("topic", "create", topic, "--queues", 1)
    server.ctl("group", "create", group)
    server.ctl("subscription", "create", group, topic)


def send_until_refused(server, topic):
    """Returns how many were stored, and the error."""
    client = Client(server)
    for stored in range(1000):
        code, error = client.try_send(topic, LARGE)
        if code != 0:
            return stored, error
        server.ctl("topic", "list")  # This leaves the server some time to look at its disk.
    raise AssertionError(f"{topic} takes everything")


@case("awaited: a backlog outlasts the retention, is named, and goes with the command that health gives", gate=True)
def _(context):
    server = context.server(*QUICK)
    for group in ("billing", "forgotten"):
        subscribe(server, group, "orders")
    server.ctl("send", "orders", "precious")
    server.ctl("receive", "orders", "--group", "look")

    outlive_retention(server)

    gets(server, "orders", "billing", "precious")
    command = "subscription delete forgotten orders"
    until(lambda: command in health(server) and "billing orders" not in health(server), SECONDS, "it is named")
    check("look orders" not in health(server), "a look keeps nothing")
    same(server.run_ctl("cluster", "health").returncode, DEGRADED, "the exit code")
    until(lambda: server.metric(OVERDUE + '{group="forgotten",topic="orders"}') > 0, SECONDS, "the metric")

    server.ctl(*command.split())

    until(lambda: first_offset(server, "orders") == 1, SECONDS, "the message goes")
    until(lambda: "beyond the retention" not in health(server), SECONDS, "the notice goes")
    until(lambda: f"{OVERDUE}{{" not in server.http("/metrics")[1], SECONDS, "the metric goes")


@case("awaited: a BROADCASTING consumer keeps what it has not fetched for as long as it is connected")
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1)
    slow, stuck = (Member(server, "g", ["t"], name, broadcast=True, start=FIRST) for name in ("slow", "stuck"))
    same([slow.poll(), stuck.poll()], [[], []])
    server.ctl("send", "t", "precious")

    outlive_retention(server)

    same([one.body for one in slow.consume(1)], [b"precious"])
    slow.poll()
    until(lambda: "one of its BROADCASTING consumers" in health(server), SECONDS, "the group is named")
    same(first_offset(server, "t"), 0)
    server.stop()
    server.start()
    stuck = Member(server, "g", ["t"], "stuck", broadcast=True)
    outlive_retention(server)
    until(lambda: "one of its BROADCASTING consumers" in health(server), SECONDS, "the next leader names it")
    same(first_offset(server, "t"), 0)
    stuck.leave()
    until(lambda: first_offset(server, "t") == 1, SECONDS, "the message goes")


@case("awaited: a classic member that has left its broadcast group keeps nothing, though its process runs", gate=True)
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--mode", "broadcast")
    stays, leaves = (Member(server, "g", ["t"], name) for name in ("stays", "leaves"))
    same([stays.poll(), leaves.poll()], [[], []])
    other_group = Member(server, "other", [], "leaves")
    leaves.leave()
    server.ctl("send", "t", "m")
    stays.consume(1)

    def has_no_lag():
        other_group.heartbeat()
        stays.heartbeat()
        return server.json("group", "describe", "g")["lag"] == 0

    until(has_no_lag, 15, "only the member that stays counts")
    outlive_retention(server)
    until(lambda: first_offset(server, "t") == 1, SECONDS, "the message goes")


@case("awaited: a gRPC client that takes over the id of a classic broadcast member keeps its backlog", gate=True)
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--mode", "broadcast")
    classic = Member(server, "g", ["t"], "shared-id")
    same(classic.poll(), [])
    classic.leave()
    same(count_received(server, "shared-id"), 0)
    server.ctl("send", "t", "precious")

    outlive_retention(server)

    same(count_received(server, "shared-id"), 1)


def loses_backlog_during_restart(context, new_id):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--mode", "broadcast")
    stays, hangs = (Member(server, "g", ["t"], name) for name in ("stays", "hangs"))
    same([stays.poll(), hangs.poll()], [[], []])
    Client(server).store("t", [b"one", b"two"])
    stays.consume(2)
    hangs.leave()
    hangs.socket.close()

    def has_no_lag():
        stays.heartbeat()
        return server.json("group", "describe", "g")["lag"] == 0

    until(has_no_lag, SECONDS, "only the member that stays counts")
    outlive_retention(server)
    until(lambda: first_offset(server, "t") == 2, SECONDS, "the messages go")
    check("Retention removes" not in health(server), "a client that stays away raises no alarm")

    same(Member(server, "g", ["t"], new_id).poll(), [])

    until(lambda: "of t before g consumes them: 2 so far" in health(server), 20, "health tells the loss")


@case("awaited: health tells what a broadcast client has lost during its restart", gate=True)
def _(context):
    loses_backlog_during_restart(context, "hangs")


@case("awaited: health tells what a broadcast client has lost during a restart that gives it a new id")
def _(context):
    loses_backlog_during_restart(context, "successor")


@case("awaited: dead letters and retries outlast the retention until they are handled", gate=True)
def _(context):
    server = context.server(*QUICK, "--broker.receive.min_invisible_duration=1s")
    server.ctl("topic", "create", "t")
    with_retry(server)

    outlive_retention(server)

    until(lambda: "`fulmarctl dlq dismiss g`" in health(server), SECONDS, "the dead letters are named")
    check("group reset-offset g --topic %RETRY%g --to latest" in health(server), "so are the retries")
    gets(server, "t", "g", "again")
    same([one["body"] for one in server.lines("dlq", "export", "g")], ["dead"], "the letter that waits")
    server.ctl("dlq", "dismiss", "g")
    until(lambda: not server.lines("dlq", "list", "g"), SECONDS, "it goes")


@case("awaited: declaring the subscription of a look makes it keep messages")
def _(context):
    server = context.server(*QUICK)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("receive", "t", "--group", "g", "--wait", "0s")
    until(lambda: server.json("subscription", "list"), SECONDS, "the look has its subscription")
    server.ctl("subscription", "create", "g", "t")
    server.ctl("send", "t", "precious")

    outlive_retention(server)

    gets(server, "t", "g", "precious")


@case("awaited: limits that the user sets remove a backlog, and the command says so", gate=True)
def _(context):
    server = context.server(*QUICK, "--broker.retention.keep_unconsumed=1s")
    subscribe(server, "g", "by-server")
    subscribe(server, "g", "by-topic")
    said = server.run_ctl("topic", "update", "by-topic", "--retention-time", "1s").stderr
    check("also removes messages that a group has not consumed" in said, said)
    for topic in ("by-server", "by-topic"):
        server.ctl("send", topic, "old")

    outlive_retention(server)

    until(lambda: first_offset(server, "by-server") == first_offset(server, "by-topic") == 1, SECONDS, "both go")


@case("awaited: a deleted topic keeps its day on a full disk, whose error names the purge that makes room")
def _(context):
    server = on_own_disk(64, context, *QUICK, "--broker.log.segment_bytes=2MiB").start()
    subscribe(server, "g", "t")
    server.ctl("send", "t", "precious")
    server.ctl("topic", "create", "large", "--queues", 1, "--retention-time", "1h")
    Client(server).store("large", [LARGE] * 100)
    for topic in ("t", "large"):
        server.ctl("topic", "delete", topic, "--force")
    server.ctl("topic", "create", "other", "--queues", 1, "--retention-time", "1h")

    _, error = send_until_refused(server, "other")

    check("`fulmarctl topic purge large`" in error, error)
    server.ctl("topic", "undelete", "t")
    gets(server, "t", "g", "precious")
    server.ctl("topic", "purge", "large")
    until(lambda: Client(server).try_send("other", LARGE)[0] == 0, SECONDS, "sends go on")


@case("awaited: when the disk runs short, the topic of a stopped group refuses sends, and the others go on")
def _(context):
    server = on_own_disk(96, context, *QUICK, "--broker.log.segment_bytes=2MiB").start()
    subscribe(server, "stopped", "orders")

    stored, error = send_until_refused(server, "orders")

    check("Group 'stopped' keeps" in error and "`fulmarctl subscription delete stopped orders`" in error, error)
    server.ctl("send", "other", "goes on")
    gets(server, "other", "g", "goes on")
    same(server.json("group", "describe", "stopped")["lag"], stored, "the backlog")
    server.ctl("subscription", "delete", "stopped", "orders")
    until(lambda: Client(server).try_send("orders", LARGE)[0] == 0, SECONDS, "sends go on")


@case("awaited: with object storage, a backlog waits in the bucket")
def _(context):
    with storage(context) as objects:
        server = tiered(context, objects, "--broker.retention.bytes=4MiB", "--broker.retention.check_interval=100ms")
        server.ctl("group", "create", "stopped")
        server.ctl("subscription", "create", "stopped", "t")
        bodies = fill(server)
        await_moved(server)
        oldest = pieces(objects)[0]

        until(lambda: "subscription delete stopped t" in health(server), SECONDS, "the group is named")

        check([body for _, body in Client(server).read("t")] == bodies, "messages are missing")
        same((oldest.exists(), server.metric("fulmar_broker_carried_bytes_total")), (True, 0), "where they wait")
