"""The archive's places when offsets are used again, and when messages go before they are read."""

import shutil

from archive import archived, numbered, send_all
from classic_client import Client
from harness import case, check, free_address, same, until
from shards import Shards


def create(server, *flags, topic="t"):
    server.ctl("topic", "create", topic, "--queues", 1, *flags)


def await_left(server, topic, count):
    client = Client(server)
    until(lambda: len(list(client.read(topic))) == count, 60, f"{topic} keeps {count}")


def restore(context, server):
    server.stop()
    shutil.rmtree(server.data)
    context.fulmar("restore", "--from", "backup", "--data", server.data)
    server.start()


@case("archive: after a restore, it stores the new messages and none of the old ones again", gate=True)
def _(context):
    with archived(context, "--archive.topics=t", server=context.server(endpoint=free_address())) as (
        server,
        database,
        archive,
    ):
        create(server)
        sent = send_all(server, "t", numbered("kept", 20))
        context.fulmar("backup", "--data", server.data, "--to", "backup")
        sent += send_all(server, "t", numbered("lost", 5))
        archive.once()
        database.ask("DELETE FROM fulmar_messages WHERE queue_offset < 12")  # as users do with old rows

        restore(context, server)
        sent += send_all(server, "t", numbered("new", 8))
        same(archive.total("behind"), 8, "behind")
        archive.start()
        until(lambda: "new7" in database.bodies(), 60, "the new messages")
        restore(context, server)  # under the running archive, and to a shorter queue
        sent += send_all(server, "t", ["newest"])

        until(lambda: "newest" in database.bodies(), 60, "the newest message")
        same(database.bodies(), sorted(sent[12:]), "rows")
        same(archive.total("missed"), 0, "missed")


@case("archive: a topic that was created again is archived from its beginning, also with a filter", gate=True)
def _(context):
    with archived(context, "--archive.topics=t", "--archive.tags=paid") as (server, database, archive):
        create(server)
        sent = send_all(server, "t", numbered("old", 10), TAGS="paid")
        archive.once()
        server.ctl("topic", "delete", "t", "--force")
        create(server)
        sent += send_all(server, "t", numbered("new", 9), TAGS="paid")
        send_all(server, "t", ["other"])
        sent += send_all(server, "t", ["last"], TAGS="paid")

        archive.once()

        same(database.bodies(), sorted(sent), "rows")


@case("archive: a cluster, its copy and another cluster take turns at one table, and each message is there once")
def _(context):
    with archived(context, "--archive.topics=t", "--archive.tags=paid") as (original, database, archive):
        other = context.server()
        create(original)
        create(other)
        sent = send_all(original, "t", numbered("shared", 10), TAGS="paid")
        context.fulmar("backup", "--data", original.data, "--to", "backup")
        context.fulmar("restore", "--from", "backup", "--data", "copy")
        servers = [original, context.server(data=context.dir / "copy"), other]
        for turn in range(2):
            for server in reversed(servers):
                sent += send_all(server, "t", numbered(f"{server.number}-{turn}-", 12), TAGS="paid")
                send_all(server, "t", ["left out"])
            for server in servers:
                archive.set(endpoints=server.endpoint).once()

        same(database.bodies(), sorted(sent), "rows")
        same(database.ask("SELECT count(*) FROM fulmar_messages_sources"), [["3"]], "histories")


@case(
    "archive: expired messages are stored, and deleted ones are counted once, in the status and the exit code",
    gate=True,
)
def _(context):
    server = context.server("--broker.retention.check_interval=1s")
    with archived(context, "--archive.topics=ttl,few,keys", server=server) as (_, database, archive):
        create(server, "--message-ttl", "1ms", topic="ttl")
        create(server, "--retention-messages", 5, topic="few")
        create(server, "--compact", "on", topic="keys")
        send_all(server, "ttl", numbered("t", 20), TAGS="paid")
        send_all(server, "keys", ["a"], TAGS="paid", KEYS="a")
        send_all(server, "keys", ["b"], KEYS="b")
        send_all(server, "keys", numbered("k", 20), TAGS="paid", KEYS="k")
        send_all(server, "few", numbered("f", 30), TAGS="paid")
        await_left(server, "few", 5)
        await_left(server, "keys", 3)

        check("25 were deleted" in archive.set(older_than="1h", tags="paid").once(status=3), "before the young ones")
        check("19 were deleted" in archive.set(older_than="0s").once(status=3), "between the others")
        archive.once()

        counts = {
            queue["topic"]: (queue["rows"], queue["missed"]) for queue in archive.run("status", "--output", "json")
        }
        same(counts, {"ttl": (20, 0), "few": (5, 25), "keys": (2, 19)}, "stored and missed")
        send_all(server, "keys", ["replaces the place's last message"], TAGS="paid", KEYS="k")
        await_left(server, "keys", 3)
        archive.once()
        same(database.ask("SELECT count(*), sum(rows) FROM fulmar_messages_sources"), [["3", "28"]], "sources and rows")


@case("archive: tables without the columns that came after f34cc78 are continued, and keep their version", gate=True)
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        create(server)
        sent = send_all(server, "t", numbered("old", 5))
        archive.once()
        database.ask("ALTER TABLE fulmar_messages_sources DROP topic_key, DROP last_stored_ms, DROP missed")
        sent += send_all(server, "t", numbered("new", 3))

        same(archive.total("behind"), 3, "behind")
        archive.once()

        same(database.bodies(), sorted(sent), "rows")
        same(database.ask("SELECT source, version FROM fulmar_messages_sources, fulmar_messages_version"), [["1", "1"]])


@case("archive: a transfer fails while one shard of its topic is away, and stores what the others have")
def _(context):
    shards = Shards(context, "a", "b")
    with archived(context, "--archive.topics=t", "--archive.timeout=3s", server=shards.registry) as (
        server,
        database,
        archive,
    ):
        create(server)
        for name, broker in shards.brokers.items():
            send_all(broker, "t", [name])
        shards.brokers["b"].stop()

        check("shard 'b' has no leader" in archive.once(status=1), "the shard is named")
        same(database.bodies(), ["a"], "rows")

        shards.brokers["b"].start()
        archive.set(timeout="30s").once()
        same(database.bodies(), ["a", "b"], "rows")
        check("does not exist" in archive.set(topics="tt").once(status=1), "a misspelled topic")
