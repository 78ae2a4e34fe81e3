"""`fulmar archive` with a PostgreSQL of its own: every message once, whatever dies."""

import contextlib
import copy
import json
import os
import pathlib
import pwd
import shutil
import signal
import subprocess

from classic_client import Client
from harness import ROOT, START_SECONDS, Server, Skip, case, check, free_address, same, until

PLACES = [
    place
    for top in (pathlib.Path("/"), ROOT / "build/tools/postgresql")
    for place in sorted(top.glob("usr/lib/postgresql/*/bin"))
] + [ROOT / "build/conda/bin"]


class Database:
    """PostgreSQL on a free port of 127.0.0.1. It refuses to run as root, so there it runs as nobody."""

    def __init__(self, context):
        self.bin = next((pathlib.Path(place) for place in PLACES if (pathlib.Path(place) / "postgres").exists()), None)
        if self.bin is None:
            raise Skip("PostgreSQL is not installed: tools/install-deps postgresql")
        self.folder = context.dir / "postgresql"
        self.folder.mkdir()
        self.port = free_address().split(":")[1]
        self.uri = f"postgresql://fulmar@127.0.0.1:{self.port}/postgres"
        self.log = open(context.dir / "postgresql.log", "ab")  # noqa: SIM115  pylint: disable=consider-using-with
        self.process = None
        if os.geteuid() == 0:
            context.dir.chmod(0o755)
            shutil.chown(self.folder, "nobody")
        self.copies = context.dir / "programs"
        if not self._may_run(self.bin / "postgres"):
            folders = subprocess.check_output(self._command("pg_config", "--pkglibdir", "--sharedir"), text=True)
            self.bin = self._copy(self.bin, *folders.splitlines())
        self._run(
            "initdb",
            "-D",
            self.folder / "data",
            "-U",
            "fulmar",
            "--auth=trust",
            "--encoding=UTF8",
            "--locale=C",
            "--no-sync",
        )

    def _may_run(self, program):
        """Whether the database's user can. They cannot if it was installed into a checkout that is closed to them."""
        try:
            subprocess.run([program, "--version"], check=False, timeout=60, **self._options())
        except PermissionError:
            return False
        return True

    def _copy(self, first, *others):
        """Returns the copy of `first`. All keep their places relative to each other, by which PostgreSQL finds them."""
        self.copies.mkdir(exist_ok=True)
        paths = [pathlib.Path(one).resolve() for one in (first, *others)]
        subprocess.run(["cp", "-R", "--parents", *paths, self.copies], check=True)
        subprocess.run(["chmod", "-R", "a+rX", self.copies], check=True)
        return self.copies / paths[0].relative_to("/")

    def start_beside(self, program, settings):
        """Starts a program that refuses to run as root, too, with its file of settings. Returns the process."""
        settings.chmod(0o644)
        return subprocess.Popen(
            [program if self._may_run(program) else self._copy(program), settings], **self._options()
        )

    def _command(self, program, *arguments):
        return [str(self.bin / program), *map(str, arguments)]

    def _options(self):
        """Of subprocess; the server writes into a folder of its own only."""
        user = (
            {}
            if os.geteuid() != 0
            else {"user": pwd.getpwnam("nobody").pw_uid, "group": pwd.getpwnam("nobody").pw_gid, "extra_groups": []}
        )
        return {"stdout": self.log, "stderr": self.log, "stdin": subprocess.DEVNULL, "cwd": self.folder, **user}

    def _run(self, program, *arguments):
        done = subprocess.run(self._command(program, *arguments), check=False, timeout=60, **self._options())
        check(done.returncode == 0, f"{program}: exit {done.returncode}, see {self.log.name}")

    def start(self):
        settings = {"port": self.port, "listen_addresses": "127.0.0.1", "unix_socket_directories": self.folder}
        flags = [part for name, value in settings.items() for part in ("-c", f"{name}={value}")]
        self.process = subprocess.Popen(
            self._command("postgres", "-D", self.folder / "data", *flags), **self._options()
        )
        until(
            lambda: (
                subprocess.run(
                    self._command("pg_isready", "-q", "-h", "127.0.0.1", "-p", self.port), check=False
                ).returncode
                == 0
            ),
            START_SECONDS,
            "PostgreSQL is ready",
        )

    def stop(self, sign=signal.SIGINT):
        self.process.send_signal(sign)
        self.process.wait(30)

    @contextlib.contextmanager
    def standby(self):
        """A second server that follows this one."""
        other = copy.copy(self)
        other.folder, other.port = self.folder / "standby", free_address().split(":")[1]
        other.uri = self.uri.replace(self.port, other.port)
        self._run("pg_basebackup", "-d", self.uri, "-D", other.folder / "data", "-R", "--checkpoint=fast", "--no-sync")
        other.start()
        try:
            yield other
        finally:
            other.stop()

    def ask(self, query):
        """Rows of text."""
        done = subprocess.run(
            self._command("psql", "-X", "-A", "-t", "-F", "\t", "-v", "ON_ERROR_STOP=1", self.uri, "-c", query),
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
        )
        check(done.returncode == 0, done.stderr)
        return [line.split("\t") for line in done.stdout.splitlines()]

    def bodies(self):
        return sorted(row[0] for row in self.ask("SELECT body FROM fulmar_messages"))

    def count(self):
        """Rows of the archive; None before it has made its tables."""
        if "fulmar_messages" not in str(self.ask("\\dt")):
            return None
        return int(self.ask("SELECT count(*) FROM fulmar_messages")[0][0])


class Archive:
    """`fulmar archive`, as `start()` and `kill()` find it."""

    def __init__(self, context, server, database, *flags):
        self.context, self.process, self.number = context, None, 0
        self.metrics = free_address()
        self.flags = [
            f"--archive.endpoints={server.endpoint}",
            f"--archive.database={database.uri}",
            f"--archive.metrics={self.metrics}",
            *flags,
        ]

    http, metric = Server.http, Server.metric

    def set(self, **settings):
        for name, value in settings.items():
            start = f"--archive.{name}="
            self.flags = [*(flag for flag in self.flags if not flag.startswith(start)), f"{start}{value}"]
        return self

    def once(self, status=0):
        """Runs it to its end, and returns what it logged."""
        done = self.context.run_fulmar("archive", *self.flags, "--archive.once=true", seconds=120)
        same(done.returncode, status, f"status of the archive, which said {done.stderr[-1500:]}")
        return done.stderr + done.stdout

    def total(self, column):
        return sum(queue[column] for queue in self.run("status", "--output", "json"))

    def await_health(self, status, text=""):
        def holds():
            with contextlib.suppress(OSError):
                answer = self.http("/healthz")
                return answer[0] == status and text in answer[1]

        until(holds, 60, f"/healthz says {status} {text}")

    def run(self, name, *arguments, json_output=True):
        """What another command says."""
        done = subprocess.run(
            [str(self.context.bin / "fulmar-archive"), name, *map(str, arguments), *self.flags],
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
        )
        check(done.returncode == 0, f"{name}: exit {done.returncode}: {done.stderr}")
        return json.loads(done.stdout) if json_output else done.stdout

    def start(self):
        with open(self.context.dir / "archive.log", "ab") as log:
            self.process = subprocess.Popen(
                [str(self.context.bin / "fulmar"), "archive", *self.flags],
                stdout=log,
                stderr=log,
                stdin=subprocess.DEVNULL,
            )
        return self

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        self.process.terminate()
        status = self.process.wait(30)
        same(status, 0, f"status of the archive, which said {(self.context.dir / 'archive.log').read_text()[-3000:]}")


@contextlib.contextmanager
def archived(context, *flags, server=None):
    """A server, a database, and an archive that has not started."""
    database = Database(context)
    database.start()
    server = server or context.server()
    archive = Archive(context, server, database, *flags)
    try:
        yield server, database, archive
    finally:
        for process in (archive.process, database.process):
            if process and process.poll() is None:
                process.kill()
                process.wait()


def send_all(server, topic, bodies, **properties):
    """To the topic's first queue. Returns the bodies."""
    client, text = Client(server), "".join(f"{name}\1{value}\2" for name, value in properties.items())
    for body in bodies:
        same(client.try_send(topic, body.encode(), properties=text), (0, ""), "a send")
    return list(bodies)


def numbered(word, count):
    return [f"{word}{number}" for number in range(count)]


def load_program(context):
    """Beside the server, else of the release build: it only talks to servers, so any build will do."""
    return next(
        path for folder in (context.bin, ROOT / "build/release/bin") if (path := folder / "fulmar-bench").exists()
    )


def stored(server, topic):
    """How many messages the topic has."""
    return sum(queue["nextOffset"] for queue in server.json("topic", "describe", topic)["queueStates"])


@case("archive: every message is in the database once, however often the archive and the database die")
def _(context):
    kills, restarts, messages = (
        int(os.environ.get(name, default))
        for name, default in (("TEST_ARCHIVE_KILLS", 5), ("TEST_ARCHIVE_RESTARTS", 1), ("TEST_ARCHIVE_MESSAGES", 20000))
    )
    with archived(context, "--archive.topics=t") as (server, database, archive):
        server.ctl("topic", "create", "t")
        archive.start()
        load = subprocess.Popen(
            [
                str(load_program(context)),
                "send",
                "--endpoint",
                server.endpoint,
                "--topic",
                "t",
                "--duration",
                "600s",
            ],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        try:
            rows = lambda: int(database.ask("SELECT coalesce(sum(rows), 0) FROM fulmar_messages_sources")[0][0])
            until(lambda: "fulmar_messages_sources" in str(database.ask("\\dt")), 60, "the archive makes its tables")
            steps = ["kill"] * kills + ["restart"] * restarts
            context.random.shuffle(steps)
            for number, step in enumerate(steps, 1):
                least = number * messages // (len(steps) + 1)
                until(lambda least=least: rows() >= least, 120, f"rows before step {number}")
                if step == "kill":
                    archive.kill()
                    archive.start()
                else:
                    database.stop(context.random.choice([signal.SIGINT, signal.SIGQUIT]))
                    database.start()
            until(lambda: stored(server, "t") >= messages, 120, "enough messages")
        finally:
            load.terminate()
            load.wait()
        server.ctl("send", "t", "last")  # answered after the sends that the load has left under way
        total = stored(server, "t")
        until(lambda: rows() >= total, 120, f"{total} rows")
        same(
            database.ask("SELECT count(*), count(DISTINCT message_id) FROM fulmar_messages"),
            [[str(total), str(total)]],
            "rows and ids",
        )
        archive.stop()
        queues = archive.run("status", "--output", "json")
        same(
            (sum(queue["rows"] for queue in queues), sum(queue["behind"] for queue in queues)),
            (total, 0),
            "rows, and what is missing",
        )


@case("archive: after a restart of the database, it holds the lock of its group again, and ends without a warning")
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        server.ctl("send", "t", "before")
        archive.start()
        until(lambda: database.count() == 1, 60, "the first row")
        database.stop()
        database.start()
        server.ctl("send", "t", "after")
        until(lambda: database.count() == 2, 60, "the second row")
        locks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"
        until(lambda: database.ask(locks) == [["1"]], 10, "the lock of the group")
        archive.stop()
        check("CANCELLED" not in (context.dir / "archive.log").read_text(), "a regular end is logged as a fault")


@case("archive: a transfer of chosen messages ends by itself, and columns have what was sent", gate=True)
def _(context):
    flags = ["--archive.topics=orders", "--archive.sql=amount > 100", "--archive.once=true"]
    with archived(context, *flags) as (server, database, archive):
        server.ctl("topic", "create", "orders", "--type", "mixed")
        text = json.dumps({"who": 'Zoë "X"', "note": "a\nb\\c"}, ensure_ascii=False)
        server.ctl(
            "send",
            "orders",
            text,
            "--property",
            "amount=150",
            "--tag",
            "pay",
            "--key",
            'k"1',
            "--key",
            "k,2",
            "--message-group",
            "g",
        )
        server.ctl("send", "orders", "small", "--property", "amount=5")
        server.ctl("send", "orders", "plain", "--property", "amount=101")
        for _ in range(2):  # again: nothing is left to do
            same(archive.start().process.wait(60), 0, "status")
            same(database.count(), 2, "rows")
        row = database.ask(
            "SELECT body, body_json->>'who', tag, keys[1], keys[2], message_group, properties->>'amount' FROM fulmar_messages WHERE tag = 'pay'"
        )
        same(row, [[text, 'Zoë "X"', "pay", 'k"1', "k,2", "g", "150"]], "columns")


@case("archive: every character of a body arrives as it was sent, also those that mean something to COPY")
def _(context):
    bodies = [
        "".join(map(chr, range(1, 128))) + "ß订单🙂",
        "\\N",
        "\\.",
        "a\n\\.\nb",
        "a\r\n",
        "\\",
        "\t",
        "\\x41\\101",
    ]
    with archived(context, "--archive.topics=t", "--archive.once=true") as (server, database, archive):
        Client(server).store("t", [body.encode() for body in bodies])
        same(archive.start().process.wait(60), 0, "status")
        rows = database.ask("SELECT encode(convert_to(body, 'UTF8'), 'hex') FROM fulmar_messages ORDER BY queue_offset")
        same([bytes.fromhex(row[0]).decode() for row in rows], bodies, "bodies")


@case("archive: what the database rejects becomes a dead letter with its error, and the rest goes on", gate=True)
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        server.ctl("send", "t", "first")
        archive.start()
        until(lambda: database.count() == 1, 60, "the first row")
        database.ask("ALTER TABLE fulmar_messages ADD CONSTRAINT polite CHECK (body <> 'bad')")
        for body in ("bad", "second", "third"):
            server.ctl("send", "t", body)
        until(lambda: database.count() == 3, 60, "the good rows")
        letter = server.receive("%DLQ%fulmar-archive", "reader", 1)[0]
        same((letter["body"], letter["properties"]["ARCHIVE_TOPIC"]), ("bad", "t"), "dead letter")
        check("polite" in letter["properties"]["ARCHIVE_ERROR"], letter)


@case("archive: chosen rows are sent to a topic again, and a topic that is made anew is archived from its beginning")
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        archive.start()
        for number in range(5):
            server.ctl("send", "t", f"m{number}", "--key", f"k{number}")
        count = lambda: int(database.ask("SELECT coalesce(sum(rows), 0) FROM fulmar_messages_sources")[0][0])
        until(lambda: "fulmar_messages_sources" in str(database.ask("\\dt")) and count() == 5, 60, "rows")
        said = archive.run("replay", "--to", "again", "--where", "body IN ('m1', 'm3')", json_output=False)
        check("sent 2 messages" in said, said)
        same(sorted(message["body"] for message in server.receive("again", "g", 2)), ["m1", "m3"], "bodies")
        server.ctl("topic", "delete", "t", "--force")
        server.ctl("topic", "create", "t")
        server.ctl("send", "t", "new")
        until(
            lambda: database.ask("SELECT count(*) FROM fulmar_messages WHERE body = 'new'") == [["1"]],
            90,
            "the new topic's message",
        )


@case("archive: where its program is missing, the error says how to build it", gate=True)
def _(context):
    for program in ("fulmar", "fulmarctl"):
        done = context.run_program(context.install(context.bin / program, program), "archive")
        check(done.returncode != 0 and "tools/build release fulmar-archive" in done.stderr, done)
