"""Scripts that run `fulmarctl receive --ack --follow` in one group, each with a filter of its own."""

import contextlib
import json
import shlex
import subprocess

from differing_members import store_tagged
from harness import case, same, until
from subscriptions import filters

USAGE = 2
SECONDS = 20
WANTED = sorted(f"b{number}" for number in range(20))


@contextlib.contextmanager
def script(server, *options):
    """Yields a function that returns the sorted bodies that the script has printed, once that has begun to receive."""
    output = server.context.dir / f"script-{server.context.next_number()}"
    words = [server.context.bin / "fulmarctl", "--endpoint", server.endpoint, "--output", "json"]
    words += ["receive", "t", "--group", "g", "--follow", *([] if "--exec" in options else ["--ack"]), *options]

    def clients():
        return len(server.json("client", "list"))

    def bodies():
        return sorted(json.loads(line)["body"] for line in output.read_text().split("\n")[:-1])

    before = clients()
    with output.open("w") as file, subprocess.Popen(words, stdout=file) as process:
        try:
            until(lambda: clients() > before, SECONDS, "the script receives")
            yield bodies
        finally:
            process.kill()


def group_on(context, *flags, kind="normal"):
    server = context.server(*flags)
    server.ctl("topic", "create", "t", "--type", kind, "--queues", 2)
    server.ctl("group", "create", "g")
    server.ctl("subscription", "create", "g", "t")
    return server


def await_lag(server, lag):
    until(lambda: server.json("group", "describe", "g")["lag"] == lag, SECONDS, f"the lag is {lag}")


def check_second_gets_its_own(server, second=("--tag", "a || b"), lag=1):
    """The first script is ahead in the line for each message. No script takes the message `c`."""
    with script(server, "--tag", "a", "--wait", "25s") as first, script(server, *second, "--wait", "25s") as other:
        store_tagged(server, "c")
        for body in WANTED:
            store_tagged(server, body)

        until(lambda: other() == WANTED, SECONDS, "the second script gets its messages")

        same(first(), [])
        await_lag(server, lag)


@case("scripts: the one with the wider filter gets what the other one leaves out", gate=True)
def _(context):
    for kind in ("normal", "mixed"):
        server = group_on(context, kind=kind)

        check_second_gets_its_own(server)

        same(filters(server), [])
        same([one["body"] for one in server.receive("t", "g", 1)], ["c"], "what no script takes")


@case("scripts: one whose tag the members skip is refused, and gets its messages after the error's command", gate=True)
def _(context):
    server = group_on(context)
    store_tagged(server, "b1", "a1")
    with script(server, "--tag", "a", "--exec", "true"):
        await_lag(server, 0)

        refusal = server.ctl("receive", "t", "--group", "g", "--ack", "--tag", "b", status=USAGE)
        server.ctl(*shlex.split(refusal.split("`")[1])[1:])

        with script(server, "--tag", "b") as own:
            until(lambda: own() == ["b1"], SECONDS, "the script gets what was skipped")


@case("scripts: any other that may miss skipped messages is told, and gets them after the warning's command", gate=True)
def _(context):
    kinds = (("a", []), ("a", ["--tag", "b"]), ("a", ["--ack", "--sql", "TAGS = 'b'"]), (None, ["--ack", "--tag", "b"]))
    for member, options in kinds:
        server = group_on(context)
        store_tagged(server, "b1", "a1")
        receive = ("--output", "json", "receive", "t", "--group", "g", "--wait", "1s")
        with script(server, *(["--tag", member] if member else ["--sql", "TAGS = 'a'"]), "--exec", "true"):
            await_lag(server, 0)
            same(server.run_ctl(*receive, *(["--tag", "a"] if member else ["--sql", "TAGS = 'a'"])).stderr, "")

            warning = server.run_ctl(*receive, *options).stderr
            server.ctl(*shlex.split(warning.split("`")[1])[1:])

            with script(server, "--tag", "b") as own:
                until(lambda own=own: own() == ["b1"], SECONDS, f"{options} gets what was skipped")


@case("scripts: the second one can have an SQL filter")
def _(context):
    check_second_gets_its_own(group_on(context), ("--sql", "TAGS = 'b'"))


@case("scripts: the subscription can have the filters of both")
def _(context):
    for declared, lag in ((["--tag", "a || b"], 0), (["--tag", "a", "--sql", "TAGS = 'b'"], 1)):
        server = group_on(context)
        server.ctl("subscription", "update", "g", "t", *declared)

        check_second_gets_its_own(server, lag=lag)


@case("scripts: a large backlog of another guest holds a script up only while that guest is there")
def _(context):
    server = group_on(context, "--broker.receive.max_in_flight_per_group=2")
    look = ("receive", "t", "--group", "g", "--tag", "b", "--wait", "3s", "--ack")
    many = [f"b{number}" for number in range(100)]
    store_tagged(server, *many, "a1", "a2")
    taken = [one["body"] for one in server.json(*look)]

    with script(server, "--tag", "a") as first:
        until(lambda: first() == ["a1", "a2"], SECONDS, "the script gets past the backlog")
        with script(server, "--tag", "b") as second:
            until(lambda: sorted(second() + taken) == sorted(many), SECONDS, "the backlog is still there")
