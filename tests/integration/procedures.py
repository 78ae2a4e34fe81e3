"""The manual's procedures for emergencies, on three peers.

A step's command is taken from the page, with the test's addresses and paths. It must print every text that the step has
in double quotes. What a step says in words, such as stopping a server, the test does itself.
"""

import functools
import os
import re
import shlex
import shutil
import subprocess

from changing_members import SECONDS, Machines, Peer
from full_disks import TINY_SEGMENTS, on_small_disk
from harness import NO_SECOND_PORT, ROOT, SMALL_SEGMENTS, Server, case, check, same, until
from peers import await_voters, bodies_of
from s3_imitations import Bucket


def steps_below(page, heading):
    """The text of each numbered step, by its number."""
    section = re.split(rf"(?m)^#+ {re.escape(heading)}\n", (ROOT / "docs" / page).read_text())[1].split("\n#")[0]
    return {int(number): text for number, text in re.findall(r"(?m)^(\d+)\. (.*\n(?: .*\n|\n)*)", section)}


def quoted_in(step):
    return re.findall(r'"([^"]+)"', " ".join(step.split()))


def lines_to_type(step):
    return re.findall(r"(?m)^ {8}(.*)$", step)


class Procedure:
    """The numbered steps below one heading. As a context, it fails if a step's command was left out."""

    def __init__(self, cluster, page, heading):
        self.cluster, self.name = cluster, f"{page}, {heading}"
        self.steps, self.environment = steps_below(page, heading), {}
        self.left = {number for number in self.steps if self.command(number)}
        self.words = {"/backup": cluster.context.dir / "backup", "127.0.0.1:8081": cluster.all[0].address}
        for number, machine in enumerate(cluster.all, 5):
            self.words |= {f"10.0.0.{number}": machine.host, f"10.0.0.{number}:8081": machine.address}

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        check(error or not self.left, f"{self.name}: the test lacks the steps {self.left}")

    def command(self, number):
        return shlex.split(" ".join(re.findall(r"(?m)^ {8}(.*?)\\?$", self.steps[number])))

    def missing(self, number, output):
        quoted = quoted_in(self.steps[number])
        texts = [" ".join(str(self.words.get(word, word)) for word in text.split()) for text in quoted]
        return [text for text in texts if text not in output]

    def config_of(self, machine):
        keys = {"listen": machine.address, "data": machine.server.data}
        keys["peers"] = f"[{', '.join(f'{one.number}@{one.address}' for one in self.cluster.all)}]"
        lines = [f"server.{key}: {value}" for key, value in keys.items()]
        lines += [flag.removeprefix("--").replace("=", ": ") for flag in (*SMALL_SEGMENTS, *self.cluster.flags)]
        return self.cluster.context.write(f"fulmar-{machine.number}.yaml", "\n".join(lines))

    def attempt(self, number, machine):
        self.left.discard(number)
        words = self.words | {"/etc/fulmar/fulmar.yaml": self.config_of(machine)}
        program, *arguments = (words.get(word, word) for word in self.command(number))
        endpoint = {"FULMAR_ENDPOINT": machine.address} if "ctl" in program else {}
        return subprocess.run(
            [self.cluster.context.bin / program if program.startswith("fulmar") else program, *arguments],
            env={**os.environ, **NO_SECOND_PORT, **self.environment, **endpoint},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=2 * SECONDS,
            check=False,
        )

    def run(self, number, *machines):
        """Once on each of these machines, or on the first one. Each quoted text must come from one of them."""
        done = [self.attempt(number, machine) for machine in machines or self.cluster.all[:1]]
        output = "".join(one.stdout for one in done)
        same([one.returncode for one in done], [0] * len(done), f"{self.name}, step {number}:\n{output}")
        same(self.missing(number, output), [], f"missing in {self.name}, step {number}:\n{output}")
        return output

    def wait(self, number):
        """Repeats the command of a step that only looks."""
        outputs = []

        def shows_it():
            outputs.append(self.attempt(number, self.cluster.all[0]).stdout)
            return not self.missing(number, outputs[-1])

        try:
            until(shows_it, SECONDS, f"{self.name}, step {number}")
        except AssertionError as error:
            raise AssertionError(f"{error}:\n{outputs[-1]}") from None


def peers_with_a_message(context):
    cluster = Machines(context, form=Peer)
    cluster.registry.ctl("topic", "create", "orders")
    cluster.registry.ctl("send", "orders", "kept")
    return cluster


def back_up(cluster):
    cluster.context.fulmar("backup", "--data", cluster.all[0].server.data, "--to", cluster.context.dir / "backup")


def lose_disk(machine):
    machine.kill()
    shutil.rmtree(machine.server.data)
    machine.server.data.mkdir()


def check_message_is_kept(cluster):
    same(bodies_of(cluster.all[0].server.receive("orders", "billing", 1)), ["kept"], "the messages")


@case("procedures: maintenance, a new index, a lost disk and a new machine go as the manual says")
def _(context):
    cluster = peers_with_a_message(context)
    last = cluster.all[2]

    with Procedure(cluster, "repair.md", "Maintenance") as procedure:
        procedure.run(1)
        procedure.run(2)
        last.server.wait_end()
        last.server.launch()
        procedure.wait(3)
    with Procedure(cluster, "repair.md", "Rebuild an index") as procedure:
        last.server.stop()
        procedure.run(2, last)
        last.server.launch()
        procedure.wait(3)
    with Procedure(cluster, "repair.md", "A lost disk") as procedure:
        lose_disk(last)
        procedure.wait(1)
        last.server.launch()
        procedure.wait(4)
        await_voters(cluster, [1, 2, 3])
    with Procedure(cluster, "repair.md", "A new machine with another address") as procedure:
        last.kill()
        cluster.all.reverse()  # the helper asks the last one, which must run
        new = cluster.start_successor(last, 4)
        cluster.all = [*reversed(cluster.all[1:]), new]
        procedure.left.remove(1)  # the same command, with free ports
        procedure.words["10.0.0.8"] = new.host
        procedure.run(2)
        procedure.wait(3)

    cluster.await_well()
    check_message_is_kept(cluster)


@case("procedures: the recovery from a lost majority goes as the manual says")
def _(context):
    cluster = peers_with_a_message(context)
    back_up(cluster)  # which waits until the survivor has the message
    for machine in cluster.all[1:]:
        lose_disk(machine)

    with Procedure(cluster, "lost-majority.md", "Recover") as procedure:
        cluster.all[0].server.stop()
        procedure.run(2, *cluster.all)
        for machine in cluster.all:
            machine.server.launch()
        procedure.wait(3)

    check_message_is_kept(cluster)


def check_restore(cluster):
    with Procedure(cluster, "restore.md", "Restore a backup") as procedure:
        for machine in cluster.all:
            machine.server.stop()
        procedure.run(3, *cluster.all)
        for machine in cluster.all:
            machine.server.launch()
        procedure.wait(4)
        check_message_is_kept(cluster)
        procedure.run(6)


@case("procedures: the restore of a backup goes as the manual says")
def _(context):
    cluster = peers_with_a_message(context)
    back_up(cluster)
    cluster.registry.ctl("send", "orders", "lost")

    check_restore(cluster)

    back_up(cluster)


@case("procedures: the restore of a snapshot goes as the manual says")
def _(context):
    cluster = peers_with_a_message(context)
    first = cluster.all[0]
    cluster.lead_with(first)
    first.server.stop()
    shutil.copytree(first.server.data, context.dir / "backup")
    first.server.launch()
    cluster.await_well()
    cluster.registry.ctl("send", "orders", "lost")

    check_restore(cluster)


@case("procedures: the restore of peers from their bucket goes as the manual says")
def _(context):
    bucket = context.stack.enter_context(Bucket())
    with_bucket = functools.partial(Server, environment=bucket.environment)
    flags = ("--broker.tier.location=s3://backups/production", "--broker.tier.upload_interval=1s")
    cluster = Machines(context, *flags, form=functools.partial(Peer, new_server=with_bucket))
    cluster.registry.ctl("topic", "create", "orders")
    cluster.registry.ctl("send", "orders", "kept")
    until(lambda: any(b"kept" in piece for piece in list(bucket.objects.values())), SECONDS, "it is uploaded")
    for machine in cluster.all:
        lose_disk(machine)

    with Procedure(cluster, "restore.md", "Restore a shard from the bucket") as procedure:
        procedure.environment = bucket.environment
        procedure.words["s3://messages/production/shard-0"] = "s3://backups/production/shard-0"
        procedure.words["/var/lib/fulmar"] = cluster.all[0].server.data
        procedure.run(2)
        for machine in cluster.all:
            machine.server.launch()
        procedure.wait(3)
        procedure.run(4)
        procedure.wait(5)
        check_message_is_kept(cluster)
        procedure.run(6)

    cluster.await_well()


@case("procedures: a deleted topic comes back as the manual says")
def _(context):
    cluster = peers_with_a_message(context)

    cluster.registry.ctl("topic", "delete", "orders")
    with Procedure(cluster, "topics.md", "Bring back") as procedure:
        check("orders" in procedure.run(1), "the topic is listed")
        procedure.run(2)
    check_message_is_kept(cluster)


@case("procedures: full disks get room as the manual says")
def _(context):
    flags = (*TINY_SEGMENTS, "--broker.retention.check_interval=1s")
    cluster = Machines(context, *flags, form=functools.partial(Peer, new_server=on_small_disk))
    cluster.registry.ctl("topic", "create", "orders")
    send = ("--timeout", "5s", "send", "orders", "--file", context.write("body", "x" * 500_000))
    until(lambda: "disk" in cluster.registry.run_ctl(*send).stderr, 2 * SECONDS, "a send is refused")

    with Procedure(cluster, "repair.md", "A full disk") as procedure:
        procedure.words["10GiB"] = "2MiB"
        procedure.wait(1)
        procedure.run(2)
        procedure.wait(3)

    cluster.registry.ctl(*send)
