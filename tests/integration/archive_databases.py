"""The archive with databases as users have them: few rights, a pooler, locks, constraints, a silent connection."""

import contextlib
import json
import pathlib
import re
import select
import signal
import socket
import socketserver
import subprocess
import threading
import types

from archive import Archive, archived, numbered, send_all, stored
from harness import ROOT, Skip, case, check, free_address, port_of, same, until
from shards import Shards

# isort: split
from slow_line import LossyLine

LETTERS = "%DLQ%fulmar-archive"


@contextlib.contextmanager
def ended(process):
    try:
        yield process
    finally:
        process.kill()
        process.wait()


class Relay(socketserver.ThreadingTCPServer):
    """In front of the database. A connection that carries the word `last` stays open, but passes nothing on any more."""

    def __init__(self, database):
        super().__init__(("127.0.0.1", 0), None)
        self.port, self.last, self.closing = int(database.port), None, threading.Event()
        self.uri = database.uri.replace(database.port, str(self.server_address[1]))
        threading.Thread(target=self.serve_forever).start()

    def finish_request(self, request, client_address):
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)) as database:
            while not self.closing.is_set():
                for side in select.select([request, database], [], [], 0.2)[0]:
                    if not (data := side.recv(1 << 16)):
                        return
                    if self.last and self.last in data:
                        self.last = None
                        self.closing.wait()
                    (database if side is request else request).sendall(data)

    def server_close(self):
        self.closing.set()
        self.shutdown()
        super().server_close()


@contextlib.contextmanager
def pgbouncer(context, database):
    places = (pathlib.Path("/usr/sbin/pgbouncer"), ROOT / "build/tools/postgresql/usr/sbin/pgbouncer")
    program = next((place for place in places if place.exists()), None)
    if program is None:
        raise Skip("PgBouncer is not installed: tools/install-deps postgresql")
    port = free_address().split(":")[1]
    settings = context.write(
        "pgbouncer.ini",
        f"[databases]\npostgres = host=127.0.0.1 port={database.port} user=fulmar\n"
        f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n"
        "pool_mode = transaction\nserver_round_robin = 1\nmin_pool_size = 3\n",
    )
    with ended(database.start_beside(program, settings)):
        yield database.uri.replace(database.port, port)


def says_stalled(server):
    return "@archive-stalled" in json.dumps(server.json("group", "describe", "fulmar-archive"))


@case("archive: the rights of the manual are enough, and a transfer that lacks anything fails at once", gate=True)
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        send_all(server, "t", ["one"])
        database.ask("CREATE USER archive")
        limited = database.uri.replace("fulmar@", "archive@")
        check("archive prepare" in archive.set(database=limited).once(status=1), "the remedy")
        archive.set(database=database.uri).run("prepare", json_output=False)
        check("permission denied" in archive.set(database=limited).once(status=1), "the reason")
        database.ask("".join(re.findall(r"GRANT .*;", (ROOT / "docs/archive.md").read_text())))

        check("'typo' does not exist" in archive.set(topics="typo,t").once(status=1), "the topic")

        same(database.bodies(), ["one"], "rows of the other topic")
        check("typo" not in server.ctl("topic", "list"), "the misspelled topic was created")
        same(
            [queue["lag"] for queue in server.json("group", "describe", "fulmar-archive")["queueStates"]],
            [0] * 4,
            "lag",
        )
        archive.set(topics="t", table="Wrong").once(status=2)
        archive.set(database=database.uri, table="order").once()
        same(database.ask('SELECT body FROM "order"'), [["one"]], "rows of a table with a reserved name")
        check("FILTER" in archive.set(sql="amount >> 3").once(status=1), "the filter")
        archive.start().await_health(503, "FILTER")


@case("archive: of several hosts, it writes to the first that is no standby, and reads from any")
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        sent = send_all(server, "t", ["one"])
        standby = context.stack.enter_context(database.standby())
        hosts = f"127.0.0.1:{standby.port},127.0.0.1:{database.port}"

        archive.set(database=f"postgresql://fulmar@{hosts}/postgres").once()

        same(database.bodies(), sent, "rows")
        until(standby.count, 60, "the standby has the row")
        same(archive.set(database=standby.uri).total("rows"), 1, "rows that the status reads at the standby")


@case("archive: one that has never reached its database shows in the status of the cluster")
def _(context):
    server, nowhere = Shards(context, "a").registry, types.SimpleNamespace(uri=f"postgresql://{free_address()}/none")
    with ended(Archive(context, server, nowhere, "--archive.topics=t", "--archive.timeout=1s").start().process):
        until(lambda: "archive_stalled" in json.dumps(server.cluster()), 60, "the status names it")
        server.ctl("cluster", "status", status=7)


@case("archive: a transfer that is interrupted, or whose group is suspended, does not exit with 0")
def _(context):
    with archived(context, "--archive.topics=t", "--archive.timeout=2s") as (server, _, archive):
        send_all(server, "t", ["one"])
        server.ctl("group", "create", "fulmar-archive")
        server.ctl("group", "suspend", "fulmar-archive")
        check("suspended" in archive.once(status=1), "the reason")

        archive.set(once="true", timeout="1h").start().await_health(503)
        archive.process.terminate()
        same(archive.process.wait(30), 1, "status")


@case("archive: through PgBouncer in transaction mode, one of two archives works, and no lock outlives them")
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive), pgbouncer(context, database) as uri:
        sent = send_all(server, "t", ["first"])
        archive.set(database=uri).start().await_health(200)
        standby = Archive(context, server, database, "--archive.topics=t").set(database=uri).start()
        with ended(standby.process):
            standby.await_health(503, "another archive")
            archive.kill()
            sent += send_all(server, "t", ["second"])
            standby.await_health(200)
            standby.stop()
        until(lambda: not database.ask("SELECT 1 FROM pg_locks WHERE locktype = 'advisory'"), 30, "the lock is free")
        for body in ("third", "fourth"):
            sent += send_all(server, "t", [body])
            archive.once()
        same(database.bodies(), sorted(sent), "rows")


@case("archive: a locked table shows in its health and its group, and afterwards every queue is read again")
def _(context):
    with archived(context, "--archive.topics=busy,quiet") as (server, database, archive):
        archive.set(timeout="10m").start().await_health(200)

        @contextlib.contextmanager
        def locked():
            with ended(
                subprocess.Popen([database.bin / "psql", "-Xq", database.uri], stdin=subprocess.PIPE, bufsize=0)
            ) as psql:
                psql.stdin.write(b"BEGIN; LOCK fulmar_messages IN SHARE MODE;\n")
                until(
                    lambda: database.ask("SELECT 1 FROM pg_locks WHERE mode = 'ShareLock' AND granted"), 30, "the lock"
                )
                yield

        with locked():
            send_all(server, "busy", ["x" * (1 << 20)] * 72)  # more than the archive reads ahead
            polls = lambda: server.metric('fulmar_rpc_requests_total{code="MESSAGE_NOT_FOUND",rpc="PullMessage"')
            before = polls()
            until(lambda: polls() >= before + 14, 60, "the seven empty queues end their polls, and find no room")
        send_all(server, "quiet", ["one"])
        until(lambda: database.count() == 73, 120, "all rows")

        archive.stop()
        archive.set(timeout="3s").start().await_health(200)
        with locked():
            send_all(server, "quiet", ["two"])
            archive.await_health(503, "lock")
            until(lambda: says_stalled(server), 60, "the group shows it")
            check(archive.metric("fulmar_archive_stalled_seconds") >= 3, "the metric")
        archive.await_health(200)
        until(lambda: not says_stalled(server), 60, "the group no longer shows it")
        same(database.count(), 74, "rows")


@case("archive: it gives up a connection that goes silent, takes its lock back, and ends when it is told to")
def _(context):
    with (
        archived(context, "--archive.topics=t", "--archive.timeout=3s") as (server, database, archive),
        Relay(database) as relay,
    ):
        archive.set(database=relay.uri).start().await_health(200)
        for body, last in (("between statements", b"COMMIT"), ("within COPY", b"within COPY")):
            relay.last = last
            send_all(server, "t", [body])
            archive.await_health(503, "answer")
            archive.await_health(200)
            until(lambda body=body: body in database.bodies(), 60, "its row")  # it is healthy before it has written
        same(database.bodies(), ["between statements", "within COPY"], "rows")

        archive.stop()
        archive.set(timeout="1h").start().await_health(200)
        relay.last = b"COMMIT"
        until(lambda: relay.last is None, 30, "silence")
        archive.stop()


@case("archive: each message that breaks a constraint becomes one dead letter, and the others are stored", gate=True)
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        server.ctl("topic", "create", "t", "--queues", 1)
        archive.once()
        database.ask(
            "CREATE TABLE tags (tag text PRIMARY KEY); ALTER TABLE fulmar_messages ADD CHECK (body NOT LIKE 'bad%'), "
            "ADD CHECK ((body_json->>'amount')::numeric > 0), ADD FOREIGN KEY (tag) REFERENCES tags INITIALLY DEFERRED"
        )
        properties = dict.fromkeys(numbered("p", 128), "v") | {"lines": "a\nb"}
        bad = send_all(server, "t", ["bad and large"], **properties)
        bad += send_all(server, "t", [*numbered("bad", 300), '{"amount": -1}', '{"amount": "much"}'])
        bad += send_all(server, "t", ["unknown tag"], TAGS="unknown")
        good = send_all(server, "t", [*numbered("good", 30), '{"too small for jsonb": 1e-999999}'])

        archive.once(status=3)

        same(database.bodies(), sorted(good), "rows")
        same((stored(server, LETTERS), archive.total("rejected")), (len(bad), len(bad)), "dead letters")
        has = server.receive(LETTERS, "reader", 1)[0]["properties"]
        check(properties.items() <= (has | dict(json.loads(has["ARCHIVE_MORE"]))).items(), has)


@case(
    "archive: a table that rejects everything stops it, also when messages come one by one, until it is told to go on"
)
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        archive.start().await_health(200)
        database.ask("ALTER TABLE fulmar_messages ADD customer text NOT NULL")
        for count in range(1, 13):
            send_all(server, "t", ["m"])
            until(
                lambda count=count: archive.metric("fulmar_archive_rejected_total") >= min(count, 9),
                30,
                "a dead letter",
            )

        archive.await_health(503, "rejects every message")
        same(stored(server, LETTERS), 9, "dead letters")

        archive.stop()
        send_all(server, "t", ["m"] * 20)
        archive.set(max_rejected=0).once(status=3)
        same(stored(server, LETTERS), 32, "dead letters")


@case("archive: a replay into an archived topic sends each row once, also when it is interrupted and continued")
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        server.ctl("topic", "create", "t", "--queues", 1)
        sent = send_all(server, "t", numbered("m", 600))
        archive.start()
        until(lambda: database.count() == 600, 60, "rows")
        replay = ["replay", "--to", "t", "--where", "topic = 't'"]
        command = [context.bin / "fulmarctl", "archive", *replay, "--rate", "5", *archive.flags]
        with ended(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)) as first:
            until(lambda: database.count() > 602, 60, "copies are archived")
            first.send_signal(signal.SIGINT)
            said = first.communicate(timeout=30)[1]
            same(first.returncode, 1, said)

        archive.run(*replay, *said.split()[-2:], json_output=False)

        same(stored(server, "t"), 1200, "messages")
        until(lambda: database.bodies() == sorted(2 * sent), 60, "each message and its copy")


@case("archive: a replay stops at a send that may be stored, instead of repeating it")
def _(context):
    listen = free_address()
    with contextlib.closing(LossyLine(port_of(free_address()), port_of(listen), 1)) as line:
        behind_line = context.server(f"--advertise={line.endpoint}", endpoint=listen)
        with archived(context, "--archive.topics=t", server=behind_line) as (server, database, archive):
            for topic in ("t", "again"):
                server.ctl("topic", "create", topic, "--queues", 1)
            send_all(server, "t", numbered("m", 3))
            archive.once()
            archive.set(endpoints=line.endpoint)
            replay = ["replay", "--to", "again", "--where", "true", "--rate", "1", *archive.flags]
            command = [context.bin / "fulmar-archive", *replay]
            with ended(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)) as run:
                until(lambda: stored(server, "again") >= 1, 60, "the replay begins")
                line.loses = ["answers"]
                with contextlib.suppress(AssertionError):  # The first message may be the one without an answer.
                    until(lambda: stored(server, "again") >= 2, 3, "the next message is stored")
                line.mend()
                said = run.communicate(timeout=60)[1]

            check(stored(server, "again") <= database.count(), "a message is stored twice")
            check(run.returncode == 1 and "may be stored" in said, said)


@case("archive: a replay keeps odd keys and priorities, and reaches topics of every type")
def _(context):
    keys = ["a;b", "'x'", "'open", "NULL", "{\\}"]
    with archived(context, "--archive.topics=t") as (server, _, archive):
        server.ctl("topic", "create", "t", "--type", "priority")
        server.ctl("send", "t", "m", "--priority", 7, *(part for key in keys for part in ("--key", key)))
        archive.once()
        for kind in ("normal", "delay", "transaction", "priority"):
            server.ctl("topic", "create", kind, "--type", kind)
            archive.run("replay", "--to", kind, "--where", "true", json_output=False)
            same(server.receive(kind, "g", 1)[0]["keys"], keys, f"keys in the {kind} topic")
        same(server.json("topic", "describe", "priority")["queueStates"][7]["messages"], 1, "messages of level 7")
