"""Secure clusters on machines with networks of their own, made by the manual's commands and those that it prints.

Stand-ins for ssh, scp and systemctl keep each machine's /etc/fulmar in a folder. The servers run as the package's do,
as a user who owns none of these files.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import time

from harness import ROOT, Skip, case, check, same, until
from own_network import enter_own_network
from procedures import lines_to_type, steps_below
from remote_machines import RemoteMachine, run
from secure_folders import SECONDS, THREE, Configured

USER = 10001
STAND_INS = rf"""
scp() {{
  host=${{*: -1}}; host=${{host#root@}}; mkdir -p -m 755 "${{host%:*}}"
  cp --preserve=mode "${{@:2:$#-2}}" "${{host%:*}}"  # With -p, scp keeps the owner and group of a file that is there.
}}
ssh() {{ host=${{1#root@}}; command=${{2//\/etc\/fulmar/$host}}; eval "${{command/chgrp fulmar/chgrp {USER}}}"; }}
systemctl() {{ touch "$host.$1"; }}
"""


def commands_in(text):
    return [line.strip() for line in text.replace("\\\n", "").splitlines() if line.startswith("    ")]


def commands_of(page, heading):
    return commands_in((ROOT / "docs" / page).read_text().split(f"# {heading}\n")[1].split("\n#")[0])


def await_port(server):
    """Nobody types the next command before that. The cluster need not serve yet."""
    until(lambda: '"listening"' in server.text(), SECONDS, f"it listens; {server.log}")


class Site:
    """The operator's shell, and the machines 10.0.0.5 to 10.0.0.10."""

    def __init__(self, context):
        if os.geteuid() != 0 or not shutil.which("ip"):
            raise Skip("it needs root and the program ip")
        enter_own_network(context)
        run("ip", "link", "add", "lan", "up", "type", "bridge")
        run("ip", "address", "add", "10.0.0.1/24", "dev", "lan")
        self.context, self.machines, self.servers, self.exports = context, {}, {}, []
        for number in range(5, 11):
            machine = self.machines[f"10.0.0.{number}"] = RemoteMachine("lan", "10.0.0", number)
            context.stack.enter_context(machine.holder)
        context.dir.chmod(0o755)

    def attempt(self, command):
        if command.startswith("export "):
            self.exports.append(command)
        script = ["bash", "-ec", "\n".join([STAND_INS, *self.exports, command])]
        environment = {**os.environ, "PATH": f"{self.context.bin}:{os.environ['PATH']}", "no_proxy": "*"}
        return subprocess.run(
            script, cwd=self.context.dir, env=environment, capture_output=True, text=True, timeout=300, check=False
        )

    def type(self, *commands):
        """Returns what the last command prints."""
        for command in commands:
            done = self.attempt(command)
            same(done.returncode, 0, f"{command}: {done.stdout}{done.stderr}")
            for mark in self.context.dir.glob("*.restart"):
                mark.unlink()
                self.start_service(mark.stem)
        return done.stdout

    def start_service(self, host):
        (command,) = re.findall(r"ExecStart=(.*)", (ROOT / "packaging/fulmar.service").read_text())
        server = self.servers[host] = self.launch(host, command)
        await_port(server)

    def launch(self, host, command):
        """A command that names no data folder gets the one of its configuration."""
        data = self.context.dir / f"{host}-data"
        run("install", "-d", "-o", USER, data)
        _, role, *words = shlex.split(command.replace("/etc/fulmar", host).replace("/var/lib", str(data)))
        user = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]
        before = [*self.machines[host].enter, "env", f"FULMAR_SERVER_DATA={data}/fulmar", *user]
        server = Configured(self.context, role, *words, before=before)
        server.may_fail = True  # A replaced one ends by itself.
        return server.launch()

    def members(self):
        done = self.attempt("fulmarctl --output json cluster status")
        rows = json.loads(done.stdout)["services"] if done.stdout else []
        is_whole = done.returncode == 0 and all(row["state"] != "learner" for row in rows)
        return sorted({row["endpoint"].split(":")[0] for row in rows}), is_whole

    def await_members(self, *hosts):
        until(lambda: self.members() == (sorted(hosts), True) or time.sleep(0.5), SECONDS, f"{hosts} are the cluster")

    def check_has_message(self, host):
        receive = f"fulmarctl --profile app --endpoint {host}:8081 receive hello --group at-{host[-1]} --wait 30s"
        check("two pairs of boots" in self.type(receive), f"the message at {host}")


@case("secure: three peers take a signed message after the manual's five commands; a peer is replaced, and one added")
def _(context):
    site, commands = Site(context), commands_of("deploy.md", "Three machines")
    same(len(commands), 5, "the commands")

    same(commands_in(site.type(commands[0])), commands[1:], "what it prints")
    site.type(*commands[1:])

    site.await_members(*THREE)
    site.check_has_message("10.0.0.7")
    stranger = "FULMAR_PROFILES= fulmarctl --endpoint 10.0.0.6:8081 --timeout 2s topic list"
    same([site.attempt(stranger + way).returncode for way in ("", " --tls --ca cluster/ca.crt")], [5, 6])

    site.servers["10.0.0.7"].close()
    manual = commands_of("repair.md", "A new machine with another address")
    *start, replace = commands_in(site.type(manual[0]))
    check(replace in manual, replace)
    site.type(*start)
    until(lambda: "10.0.0.8" in site.members()[0], SECONDS, "the status lists the new machine")
    site.type(replace)
    site.await_members("10.0.0.5", "10.0.0.6", "10.0.0.8")
    site.check_has_message("10.0.0.8")

    *start, _ = commands_in(site.type("fulmar secure cluster 10.0.0.9 --name messages.example"))
    site.type(*start)
    site.await_members("10.0.0.5", "10.0.0.6", "10.0.0.8", "10.0.0.9")
    greet = "openssl s_client -connect 10.0.0.5:8081 -CAfile cluster/ca.crt -verify_return_error </dev/null"
    until(lambda: not site.attempt(f"{greet} -verify_hostname messages.example").returncode, SECONDS, "the new name")


def three_peers(context):
    site = Site(context)
    site.type(*commands_of("deploy.md", "Three machines"))
    site.await_members(*THREE)
    return site


@case("secure: three peers get a new authority by the manual's commands, without a restart or a failed send")
def _(context):
    site = three_peers(context)
    shutil.copytree(context.dir / "cluster", context.dir / "before")
    (context.dir / "cluster/ca.key").unlink()

    def copy_to(host, copy):
        before = site.servers[host].text().count("file_taken")
        site.type(copy.replace(" ".join(THREE), host))
        until(lambda: site.servers[host].text().count("file_taken") > before, SECONDS, f"{host} takes the files")

    for step in steps_below("security.md", "Replace the authority").values():
        change, copy = lines_to_type(step)
        same(commands_in(site.type(change))[0], copy, "what it prints")
        for host in THREE:  # The machines differ for a while, as they do under a slow operator.
            copy_to(host, copy)
            site.type(*(f"fulmarctl --endpoint {one}:8081 send hello more" for one in THREE))

    trusts_old = "FULMAR_PROFILES=before/profiles.yaml fulmarctl --timeout 2s topic list"
    check(site.attempt(trusts_old).returncode != 0, "a client that trusts only the old authority")
    same((context.dir / "10.0.0.5/ca.crt").read_text().count("BEGIN CERTIFICATE"), 1, "trusted authorities")
    site.servers["10.0.0.7"].stop()
    site.start_service("10.0.0.7")  # Its new connections need the new authority on both sides.
    site.await_members(*THREE)
    site.check_has_message("10.0.0.7")


@case("secure: three peers on loopback take a message after the printed commands")
def _(context):
    site = Site(context)
    start, *first_use = commands_in(site.type("fulmar secure 'a trial' 127.0.0.2 127.0.0.3 127.0.0.4"))

    for words in site.type('fulmar() { echo "${*@Q}"; }; ' + start).splitlines():
        await_port(Configured(context, *shlex.split(words)).launch())
    site.type(*first_use)

    site.check_has_message("127.0.0.4")


def single_server(context):
    site = Site(context)
    site.type(*commands_in(site.type(commands_of("deploy.md", "On your own machines")[0])))
    return site


@case("secure: a single server grows to three peers by the lines and commands that are printed")
def _(context):
    site = single_server(context)

    advertise, peers, *start, _ = commands_in(site.type("fulmar secure cluster 10.0.0.6 10.0.0.7"))
    site.servers["10.0.0.5"].stop()
    site.type(f"printf '%s\\n' '{advertise}' '{peers}' >>10.0.0.5/fulmar.yaml")
    site.start_service("10.0.0.5")
    site.type(*start)

    site.await_members(*THREE)
    site.check_has_message("10.0.0.7")


@case("secure: a single server is split, and gets a second shard, by the manual's commands")
def _(context):
    site = single_server(context)
    site.servers["10.0.0.5"].stop()

    for command in commands_of("scaling.md", "More shards"):
        site.launch("10.0.0.5", command)

    until(lambda: "shard-1" in site.attempt("fulmarctl shard list").stdout, SECONDS, "the second shard is there")
    site.await_members("10.0.0.5")
    site.check_has_message("10.0.0.5")


@case("secure: separate services run by the manual's commands")
def _(context):
    site = Site(context)
    make, copy, start, *first_use = commands_of("deploy.md", "Three machines")
    site.type(make, copy, start.replace("restart", "stop"))

    for host in THREE:
        for command in commands_of("deploy.md", "Separate services"):
            site.launch(host, re.sub(r"(--(listen|advertise|metrics)) 10\.0\.0\.5", rf"\1 {host}", command))

    site.type(first_use[0])
    site.await_members(*THREE)
    site.type(first_use[1])
    site.check_has_message("10.0.0.6")
