"""The commands of "A topic that was deleted by mistake" in docs/backup.md, taken from that page."""

import json
import re
import shlex
import subprocess
import time

from archive import archived
from harness import ROOT, case, check, free_address, same, until
from shards import MOVE_SECONDS, Shards


class Recipe:
    """Runs the page's commands with the paths and ports of a case."""

    def __init__(self, context, shards):
        self.context, self.shards = context, shards
        page = (ROOT / "docs/backup.md").read_text()
        section = page.split("## A topic that was deleted by mistake")[1].split("\n## ")[0].replace("\\\n", "")
        self.text = "\n".join(re.findall(r"^    (.*?)(?: &)?$", section, re.MULTILINE))
        self.rescue = None
        self.use("/backup/", f"{context.dir}/backup/")
        self.use("/var/tmp/", f"{context.dir}/")
        self.use("--generation 12", "--generation 1")
        self.use("CLUSTER:8081", shards.registry.endpoint)
        for port in (18081, 18091, 18101, 18111):
            self.use(f"127.0.0.1:{port}", free_address())

    def use(self, written, own):
        check(written in self.text, f"the page has no {written}")
        self.text = self.text.replace(written, own)

    def commands(self, part):
        found = [shlex.split(line) for line in self.text.splitlines() if part in line]
        check(found, f"the page has no {part}")
        return found

    def run(self, part):
        """Returns what the commands have said on standard error."""
        said = ""
        for program, *arguments in self.commands(part):
            if program == "rm":
                subprocess.run(" ".join([program, *arguments]), shell=True, check=True)
                continue
            done = self.context.run_program(program, *arguments, seconds=120)
            same(done.returncode, 0, f"{program} {arguments} said {done.stderr[-1000:]}")
            said += done.stderr
        return said

    def start(self, role):
        servers = []
        for _, _, *words in self.commands(f"fulmar {role} "):
            own = {}
            for flag in ("--data", "--listen", "--metrics"):
                own[flag] = words.pop(words.index(flag) + 1)
                words.remove(flag)
            servers.append(self.context.server(*words, role=role, data=own["--data"], endpoint=own["--listen"]))
        return servers

    def lose_and_rescue(self):
        for name, broker in self.shards.brokers.items():
            self.context.fulmar("backup", "--data", broker.data, "--to", f"backup/{name}")
        self.shards.ctl("topic", "delete", "orders", "--force")
        check("deleted by mistake" in self.run("fulmar restore"), "the restore names the page")
        self.run("rm ")
        self.start("offset")
        (self.rescue,) = self.start("registry")
        self.start("broker")

    def await_shards(self):
        def has_both():
            done = self.rescue.run_ctl("--output", "json", "topic", "describe", "orders")
            return done.returncode == 0 and len({one["shard"] for one in json.loads(done.stdout)["queueStates"]}) == 2

        until(has_both, MOVE_SECONDS, "both shards give their topic back")
        self.run("topic describe")

    def receive(self, count):
        program, *arguments = self.commands(" receive ")[0]
        output = self.context.dir / "received"
        with open(output, "wb") as file:
            process = subprocess.Popen([self.context.bin / program, "--output", "json", *arguments], stdout=file)
        try:
            until(lambda: output.read_text().count("\n") >= count, 60, f"{count} messages")
        finally:
            process.kill()
            process.wait()
        return [json.loads(line)["body"] for line in output.read_text().splitlines()]

    def send_back(self):
        with archived(self.context, server=self.rescue) as (_, database, _):
            self.use("postgresql:///rescue", shlex.quote(database.uri))
            self.use("--archive.once=true", "--archive.once=true --archive.metrics=" + free_address())
            for part in ("topic create", "fulmar archive", "archive replay"):
                self.run(part)


def send(shards, bodies, *flags):
    for body in bodies:
        shards.ctl("send", "orders", body, *flags)
    return list(bodies)


def moved_topic(context):
    shards = Shards(context, "shard-0", "shard-1")
    shards.ctl("topic", "create", "orders", "--type", "fifo", "--shards", "shard-0")
    sent = send(shards, ("1", "2", "3"), "--message-group", "m")
    shards.receive("orders", "app", 3)
    shards.ctl("topic", "update", "orders", "--shards", "shard-1")
    while not shards.places("orders").get("shard-1"):
        check(len(sent) < 200, "the topic does not move")
        sent += send(shards, [str(len(sent) + 1)], "--message-group", "m")
        time.sleep(0.2)
    return shards, sent


@case("deleted topics: one on two shards comes back although its retention and its time to live are over")
def _(context):
    shards = Shards(context, "shard-0", "shard-1")
    limits = ("--retention-time", "1s", "--retention-messages", 1, "--message-ttl", "1s")
    for broker in shards.brokers.values():  # or the cluster itself may delete them before the backup
        broker.stop()
        broker.flags.append("--broker.retention.check_interval=1h")
        broker.start()
    shards.ctl("topic", "create", "orders", *limits)
    sent = []
    until(lambda: sent.extend(send(shards, [str(len(sent))])) or min(shards.places("orders").values()) > 2, 60, "sends")
    recipe = Recipe(context, shards)
    recipe.lose_and_rescue()
    recipe.await_shards()
    time.sleep(32)  # a server with the default settings has deleted them now

    recipe.run("topic update")

    same(sorted(recipe.receive(len(sent))), sorted(sent), "messages")
    recipe.use(" --type fifo", "")
    recipe.send_back()
    same(sorted(one["body"] for one in shards.receive("orders", "g", len(sent))), sorted(sent), "back in the cluster")


@case("deleted topics: message groups that have moved come back in their order")
def _(context):
    shards, sent = moved_topic(context)
    recipe = Recipe(context, shards)
    recipe.lose_and_rescue()
    recipe.await_shards()

    recipe.run("topic update")

    same(recipe.receive(len(sent)), sent, "messages")
    recipe.send_back()
    same([one["body"] for one in shards.receive("orders", "g", len(sent))], sent, "back in the cluster")
