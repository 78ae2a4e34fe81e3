"""How `fulmarctl receive --exec` owns its programs, which messages it takes, and when it gives up."""

import contextlib
import os
import pathlib
import signal
import subprocess
import time
import types

from changing_members import Machines, Peer
from classic_producer import Producer
from harness import case, check, free_address, same, until
from shards import Shards
from shell_consumers import FAILED, has_ended, jobs, lag, lines_of, work, worker

# It ignores signals, notes its process, and writes its message to `state` when the test lets it.
STEP = """
trap '' TERM INT HUP
echo $$ >>"began-$1"
until [ -e "go-$1" ] || [ -e go ] || [ ! -e step ]; do sleep 0.02; done
echo "$1" >>state
"""
# Three processes leave the group or the session of the shell, and one of them loses its parent at once.
SCATTERING_JOB = """
trap '' TERM INT HUP
body=$(cat)
(setsid sh -c 'echo $$ >>"began-$0"; while [ -e step ] && [ ! -e go ]; do sleep 0.2; done' "$body" &)
timeout 600 env --ignore-signal=TERM setsid --fork --wait sh step "$body"
"""


def ordered_jobs(server, *bodies, attempts=17):
    options = ["--order=fifo", "--retry-delays=1s", f"--max-attempts={attempts}"]
    jobs(server, "--type=fifo", "--queues=1", group_options=options)
    server.ctl("send", "jobs", "--lines", "--message-group=order-17", stdin="\n".join(bodies))
    server.context.write("step", STEP)
    server.context.write("job", SCATTERING_JOB)


def await_processes(context, body, count=2):
    """The processes of the next run for this message."""
    until(lambda: len(lines_of(context, f"began-{body}")) >= count, 60, f"the program for {body} runs")
    processes = lines_of(context, f"began-{body}")
    (context.dir / f"began-{body}").unlink()
    return processes


def await_end(processes):
    until(lambda: all(map(has_ended, processes)), 20, f"the processes {processes} end")


def children_of(parent):
    children = []
    for status in pathlib.Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):
            if f"\nPPid:\t{parent}\n" in status.read_text(errors="replace"):
                children.append(int(status.parent.name))
    return children


def family_of(parent):
    return [parent, *(one for child in children_of(parent) for one in family_of(child))]


def signal_all(processes, number):
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, number)


def take(server, count):
    """So many messages, as another member of the group gets them."""
    got = server.json("receive", "jobs", "--group=g", "--ack", "--max", count, "--wait=30s")
    same(len(got), count, "the messages for another member")
    return got


def dead_letters(server):
    return len(server.lines("dlq", "export", "g"))


@contextlib.contextmanager
def releasing(context):
    """Ends the steps that a failed case has left."""
    try:
        yield
    finally:
        (context.dir / "go").touch()


def named_like(process):
    """What `pkill fulmarctl` and `pkill -f 'fulmarctl .*receive'` would find among its family."""

    def has_name(one):
        with contextlib.suppress(OSError):
            return any(b"fulmarctl" in pathlib.Path(f"/proc/{one}", name).read_bytes() for name in ("comm", "cmdline"))
        return False

    return list(filter(has_name, family_of(process.pid)))


KILLS = {
    "the worker": lambda process: process.kill(),
    "the worker's process group": lambda process: os.killpg(process.pid, signal.SIGKILL),
    "all processes with the worker's name": lambda process: signal_all(named_like(process)[::-1], signal.SIGKILL),
    "the guard": lambda process: signal_all(children_of(process.pid), signal.SIGKILL),
}


def check_nothing_survives(context, kill):
    server = context.server()
    ordered_jobs(server, "placed", "paid")
    with releasing(context), worker(server, "sh job", "--follow") as process:
        processes = await_processes(context, "placed")
        kill(process)
        await_end(processes)
    with worker(server, "sh job", "--follow"):
        until(lambda: lag(server) == 0, 90, "another worker finishes the messages")
    same(lines_of(context, "state")[-1], "paid")


for victim, how in KILLS.items():
    case(f"shell workers: no descendant of a program survives kill -9 of {victim}", gate=victim == "the guard")(
        lambda context, how=how: check_nothing_survives(context, how)
    )


@case("shell workers: no descendant of a program survives the loss of its message")
def _(context):
    server = context.server()
    ordered_jobs(server, "placed")
    with releasing(context), worker(server, "sh job", "--follow") as process:
        processes = await_processes(context, "placed")
        server.ctl("group", "skip", "g", "--topic=jobs", "--queue=0", "--offset=0")
        await_end(processes)
        same((process.poll(), lines_of(context, "state")), (None, []))


@case(
    "shell workers: what a program leaves running ends before its retry, or after a success with the worker", gate=True
)
def _(context):
    server = context.server()
    ordered_jobs(server, "placed", "paid")
    job = """
        for one in $(cat left-* 2>/dev/null); do if [ -e /proc/$one ]; then echo "$one" >>survivors; fi; done
        (setsid sleep 120 >/dev/null 2>&1 & echo $! >"left-$(cat)-$MESSAGE_ATTEMPT")
        [ -e left-placed-2 ]
    """
    with worker(server, job, "--follow", stderr=subprocess.PIPE) as process:
        until(lambda: lines_of(context, "left-paid-1") and lag(server) == 0, 60, "both messages are done")
        process.terminate()
        said = process.communicate(timeout=60)[1].decode()

    same(lines_of(context, "survivors"), lines_of(context, "left-placed-2"), "the processes that a later run has met")
    left = [path.read_text().strip() for path in context.dir.glob("left-*")]
    check(len(left) == 3 and all(map(has_ended, left)), left)
    check("left in the background" in said, said)


@case("shell workers: a program starts with no signal ignored or blocked", gate=True)
def _(context):
    server = context.server()
    ordered_jobs(server, "placed")
    work(server, "exec grep -E '^Sig(Ign|Blk)' /proc/self/status >masks")
    ordinary = (1 << 31) - 1  # The C library keeps the next ones for itself.
    same([int(line.split()[1], 16) & ordinary for line in lines_of(context, "masks")], [0, 0])


@case("shell workers: SIGTERM to all processes lets a program finish, and costs one that it ends no attempt", gate=True)
def _(context):
    server = context.server()
    ordered_jobs(server, "placed", "paid", attempts=1)
    context.write("wrapper", 'sh step "$(cat)" && true')

    def stop_during(command, body):
        with worker(server, command, "--follow") as process:
            await_processes(context, body, 1)
            signal_all(family_of(process.pid), signal.SIGTERM)
            (context.dir / f"go-{body}").touch()
            same(process.wait(60), -signal.SIGTERM)

    with releasing(context):
        stop_during('sh step "$(cat)" && echo next >>state', "placed")
        same((lines_of(context, "state"), lag(server)), (["placed", "next"], 1))
        # The wrapper dies of the signal, so nobody learns that its step has succeeded.
        stop_during("sh wrapper; echo never >>state", "paid")
    same(lines_of(context, "state"), ["placed", "next", "paid"])
    same([(one["body"], one["attempt"]) for one in take(server, 1)], [("paid", 1)])


def check_takes_only_for_free_slots(context, cluster, brokers, seconds):
    """A worker with two slots runs two programs, and others get all the remaining messages at their first attempt."""
    jobs(cluster, group_options=["--max-attempts=1"])
    context.write("step", STEP)
    bodies = [f"job-{number}" for number in range(8)]
    job = 'body=$(cat); while echo >>"ticks-$body"; do sleep 1; done & sh step "$body"; kill $!'

    def running():
        return [body for body in bodies if lines_of(context, f"began-{body}")]

    with releasing(context), worker(cluster, job, "--follow", "--parallel=2") as process:
        for number, body in enumerate(bodies):
            Producer(brokers[number % len(brokers)]).store("jobs", body.encode())
        until(lambda: len(running()) == 2, 60, "two programs run")
        # The worker asks now and then whether it still holds its messages, and each question lets another one come.
        until(lambda: all(len(lines_of(context, f"ticks-{body}")) > seconds for body in running()), 60, "they go on")
        others = take(cluster, 6)
        same({one["attempt"] for one in others}, {1})
        (context.dir / "go").touch()
        until(lambda: lag(cluster) == 0, 30, "the programs end")
        same(sorted(lines_of(context, "state") + [one["body"] for one in others]), bodies)
        same((process.poll(), dead_letters(cluster)), (None, 0))


@case("shell workers: a worker takes a message only for a free slot", gate=True)
def _(context):
    server = context.server()
    check_takes_only_for_free_slots(context, server, [server], seconds=0)


@case("shell workers: a worker takes a message only for a free slot, whichever shard has it")
def _(context):
    shards = Shards(context, "a", "b")
    check_takes_only_for_free_slots(context, shards.registry, list(shards.brokers.values()), seconds=8)


@case("shell workers: a worker that stops holds no message but those of its programs")
def _(context):
    server = context.server()
    jobs(server)
    context.write("step", STEP)
    server.ctl("send", "jobs", "slow")
    with releasing(context), worker(server, 'sh step "$(cat)"', "--follow") as process:
        await_processes(context, "slow", 1)
        process.terminate()
        server.ctl("send", "jobs", "--lines", stdin="a\nb\nc\n")
        same(sorted((one["body"], one["attempt"]) for one in take(server, 3)), [("a", 1), ("b", 1), ("c", 1)])
        (context.dir / "go").touch()
        same((process.wait(60), lines_of(context, "state"), lag(server)), (-signal.SIGTERM, ["slow"], 0))


@case("shell workers: a worker that stops keeps its message through a restart of the server")
def _(context):
    keep_through_a_restart(context, attempts=17)


@case("shell workers: it also keeps a message that has only one attempt")
def _(context):
    keep_through_a_restart(context, attempts=1)


@case("shell workers: it also keeps its message while the server is away for long")
def _(context):
    keep_through_a_restart(context, attempts=17, away_seconds=8)


def keep_through_a_restart(context, attempts, away_seconds=0):
    server = context.server(endpoint=free_address())
    ordered_jobs(server, "placed", attempts=attempts)
    with releasing(context), worker(server, "sh job", "--follow") as process:
        await_processes(context, "placed")
        process.terminate()
        same(server.json("receive", "jobs", "--group=g", "--wait=2s"), [], "what another member gets")
        server.stop()
        time.sleep(away_seconds)  # longer than the time that a client has for a new stream
        server.start()
        same(server.json("receive", "jobs", "--group=g", "--wait=10s"), [], "what another member gets")
        (context.dir / "go-placed").touch()
        same((process.wait(60), lines_of(context, "state")), (-signal.SIGTERM, ["placed"]))
    same((lag(server), dead_letters(server)), (0, 0))


@case("shell workers: a worker with the addresses of all peers keeps its message when its peer stops")
def _(context):
    cluster = Machines(context, form=Peer)
    first, leader, _ = cluster.all
    cluster.lead_with(leader, leader.server)
    ordered_jobs(leader.server, "placed", "paid")
    of_all = types.SimpleNamespace(context=context, endpoint=",".join(one.server.endpoint for one in cluster.all))
    with releasing(context), worker(of_all, "sh job", "--follow"):
        processes = await_processes(context, "placed")

        first.server.stop()

        same(leader.server.json("receive", "jobs", "--group=g", "--wait=10s"), [], "what another member gets")
        check(not any(map(has_ended, processes)), "the job was cut off")
        (context.dir / "go").touch()
        until(lambda: lines_of(context, "state") == ["placed", "paid"], 30, "both are done, in order")


@case("shell workers: a second restart repeats nothing that a busy worker has finished after the first")
def _(context):
    server = context.server(endpoint=free_address())
    ordered_jobs(server, "placed", "paid")
    server.ctl("send", "jobs", "long", "--message-group=another")
    with releasing(context), worker(server, "sh job", "--follow", "--parallel=2") as busy:
        await_processes(context, "placed")
        await_processes(context, "long")
        busy.terminate()
        server.stop()
        server.start()
        (context.dir / "go-placed").touch()
        same([one["body"] for one in take(server, 1)], ["paid"])
        same(server.json("receive", "jobs", "--group=g", "--wait=5s"), [])

        server.stop()
        server.start()

        same(server.json("receive", "jobs", "--group=g", "--wait=5s"), [], "what comes again")


@case("shell workers: a job that hangs is named, although its worker keeps asking for its message")
def _(context):
    server = context.server()
    ordered_jobs(server, "placed", "paid")
    with releasing(context), worker(server, "sh job", "--follow"):
        await_processes(context, "placed")

        until(lambda: "without acknowledging it" in server.ctl("group", "why", "g"), 60, "the worker is named")


@case("shell workers: a log that nobody reads any more cuts off no job")
def _(context):
    server = context.server()
    jobs(server)
    server.ctl("send", "jobs", "slow")
    job = 'test "$(cat)" = slow || exit 3; touch began; until [ -e go ]; do sleep 0.02; done; echo slow >>state'
    with releasing(context), worker(server, job, "--follow", "--parallel=2", stderr=subprocess.PIPE) as process:
        until((context.dir / "began").exists, 30, "the slow job runs")
        process.stderr.close()

        server.ctl("send", "jobs", "fails")

        until(lambda: any(one["attempt"] > 1 for one in server.json("group", "deliveries", "g")), 60, "it is retried")
        (context.dir / "go").touch()
        until(lambda: lines_of(context, "state") == ["slow"], 30, "the slow job ends")


@case("shell workers: jobs that are longer together than a message may be held all run once")
def _(context):
    server = context.server("--broker.receive.auto_renew_limit=30s")
    jobs(server, group_options=["--max-attempts=1"])
    server.ctl("send", "jobs", "--lines", stdin="\n".join("abcdefgh"))
    with worker(server, 'sleep 6; echo "$(cat)" >>state') as process:
        same(process.wait(180), 0)
    same((sorted(lines_of(context, "state")), dead_letters(server), lag(server)), (list("abcdefgh"), 0, 0))


@case("shell workers: one slot serves the backlogs of two shards in turn")
def _(context):
    shards = Shards(context, "a", "b")
    jobs(shards)
    for name, broker in shards.brokers.items():
        for _ in range(30):
            Producer(broker).store("jobs", name.encode())
    with worker(shards.registry, 'sleep 0.05; echo "$(cat)$MESSAGE_ATTEMPT" >>state', "--follow"):
        until(lambda: len(lines_of(context, "state")) >= 60, 90, "all messages are done")
    state = lines_of(context, "state")
    same(sorted(state), ["a1"] * 30 + ["b1"] * 30)
    same(set(state[:25]), {"a1", "b1"}, "the shards of the first messages")


@case("shell workers: a command that fails for everything stops its worker before it fills the dead letters", gate=True)
def _(context):
    server = context.server()
    jobs(server, group_options=["--max-attempts=1"])
    server.ctl("send", "jobs", "--lines", stdin="a\n" * 30)
    said = work(server, "exit 1", "--follow", "--parallel=3", status=FAILED)
    check("5 different messages in a row, which stops this worker" in said, said)
    take(server, 26)
    until(lambda: dead_letters(server) == 4, 10, "four dead letters")


@case("shell workers: with attempts to spare, a wrong command makes no dead letter at all")
def _(context):
    server = context.server()
    jobs(server, group_options=["--max-attempts=2", "--retry-delays=5s"])
    server.ctl("send", "jobs", "--lines", stdin="a\n" * 20)
    check("stops this worker" in work(server, "exit 1", "--follow", status=FAILED), "it says why")
    take(server, 20)
    same(dead_letters(server), 0)


@case("shell workers: odd exit codes, and bad messages that come back together, do not stop a worker")
def _(context):
    server = context.server()
    jobs(server, "--queues=1", group_options=["--max-attempts=2", "--retry-delays=3s"])
    codes = [127, 0, 141, 141, 0, 126, 0, 1, 1, 0, 127, 0, 1, 0]
    for code in codes:
        server.ctl("send", "jobs", code)
    with worker(server, 'exit "$(cat)"', "--follow") as process:
        until(lambda: dead_letters(server) == 8 or process.poll() is not None, 60, "the bad ones are dead letters")
        same(process.poll(), None)


@case("shell workers: a worker whose output is closed stops, and uses no attempt")
def _(context):
    server = context.server()
    jobs(server, group_options=["--max-attempts=1"])
    server.ctl("send", "jobs", "--lines", stdin="a\nb\n")
    reader, writer = os.pipe()
    os.close(reader)
    words = [context.bin / "fulmarctl", "-e", server.endpoint, "receive", "jobs", "--group=g", "--follow", "--exec=cat"]
    with open(writer, "wb") as closed:
        done = subprocess.run(words, stdout=closed, stderr=subprocess.PIPE, text=True, timeout=60, check=False)
    check(done.returncode == FAILED and "nobody reads the output" in done.stderr, done)
    take(server, 2)


@case("fulmarctl receive: control characters in what a producer has named do not reach the terminal", gate=True)
def _(context):
    server = context.server()
    jobs(server)
    Producer(server).store("jobs", b"a", p="x\n\x1b[2J")
    said = server.ctl("receive", "jobs", "--group=g")
    check("p = x\\x0a\\x1b[2J\n" in said and "\x1b" not in said, said)
