"""What befalls the whole cluster, with the procedures of docs/repair.md. All teams keep their traffic and members."""

import concurrent.futures
import contextlib
import json
import re
import shutil
import subprocess
import time

import faults
import server
from context import SECONDS, check, wait_until
from launcher import free_port

from . import holidays, newcomers, sickness, steps
from .clock import DAY, library, write_shift
from .flipped_bits import flip_bit_in_index, flip_bit_in_log
from .judge import LONGEST_SECONDS, Judge, Sent, misdirected
from .remedies import number_in
from .shortages import run_short_of_descriptors
from .team import Team

SMALL_DISK_BYTES = 128 << 20
FLOOD_BYTES = 240 << 10  # of each message; four fill one of the log's files
FREES_SECONDS = 7 * 60  # docs/repair.md promises six minutes


class Operator:
    def __init__(self, site, teams, random):
        self.site, self.cluster, self.teams, self.random = site, site.cluster, teams, random

    def command(self, *arguments):
        self.site.note("operator", f"fulmarctl {' '.join(map(str, arguments))}")
        done = self.site.run(*arguments)
        check(done.returncode == 0, f"fulmarctl {' '.join(map(str, arguments))}: exit {done.returncode}: {done.stderr}")
        return done.stdout

    def offline(self, *arguments):
        done = self.cluster.offline(*arguments)
        self.site.note("operator", f"fulmar {' '.join(map(str, arguments))}: {done.stdout}{done.stderr}")
        check(done.returncode == 0, f"fulmar {arguments[0]}: exit {done.returncode}: {done.stderr}")

    def each_team(self, do):
        with concurrent.futures.ThreadPoolExecutor(len(self.teams)) as threads:
            list(threads.map(do, self.teams))

    def any_replica(self):
        """Of the first shard or of the offset service."""
        stores = [one for one in self.cluster.processes if one.role != "registry" and one.name != "shard-1"]
        return self.random.choice(stores)

    def address(self, process):
        return self.cluster.address(process.health_port)

    def start(self, *processes):
        self.cluster.start(processes)
        self.site.await_servers()

    def restart_with(self, process, **variables):
        process.stop(SECONDS)
        process.environment = variables
        self.start(process)
        process.environment = {}

    def troubles(self):
        return [
            one["code"] for one in json.loads(self.site.run("cluster", "status").stdout or "{}").get("troubles", ())
        ]

    def mark(self):
        """Returns each team's first message that may be lost from now on. The one before the next may be under way."""
        return {team: team.traffic.next_number - 1 for team in self.teams}

    def go_on_from(self, first_lost):
        self.each_team(lambda team: team.after_restore(first_lost[team]))


def apply_export(operator):
    file = operator.cluster.directory / "export.yaml"
    file.write_text(operator.command("export"))
    operator.command("apply", file)
    check(operator.command("export") == file.read_text(), "applying an export has changed it")


def prune_definitions(operator):
    """The file names a team's group, but not the subscriptions that its members have made. These are away meanwhile."""
    teams = [team for team in operator.teams if type(team) is Team]
    if not teams:
        return
    team, file = operator.random.choice(teams), operator.cluster.directory / "pruned.yaml"
    topic = team.random.choice(sorted(team.reads))
    newcomers.close_group(team)
    steps.lose_oldest_messages(team, topic)
    team.command("group", "create", team.group, "--retry-delays", "1s")
    team.scale(team.size)
    team.catch_up()
    team.scale(0)
    team.traffic.burst(24, topic)
    head, title, subscriptions = operator.command("export").partition("\nsubscriptions:\n")
    others, found = re.subn(rf'(?m)^  "?{team.group}"?:\n(?:    .*\n)+', "", subscriptions)
    check(found, f"the export has no subscription of {team.group} that could be left out: {subscriptions}")
    file.write_text(head + (title + others if others.strip() else "\n"))
    operator.command("apply", file, "--prune")
    team.scale(team.size)


def rebuild_index(operator):
    victim = operator.any_replica()
    victim.stop(SECONDS)
    operator.offline("index", "rebuild", *victim.options())
    operator.start(victim)


def change_leader(operator):
    before = operator.site.leader()
    operator.command("shard", "transfer", "shard-0")
    check(operator.cluster.leader() is not before, "the command has ended, but the leader is the same")


def maintain(operator):
    victim = operator.any_replica()
    operator.command("node", "check", operator.address(victim))
    victim.wanted = False
    operator.command("node", "drain", operator.address(victim))
    check(victim.wait_end(SECONDS) == 0, "the drained server has failed")
    operator.start(victim)


def lose_disk(operator):
    victim = operator.any_replica()
    faults.without_its_disk(operator.cluster, victim)
    operator.start(victim)


def fail_writes(operator):
    """The disk of one replica of the first shard answers with errors, until its server is restarted."""
    victim, trigger = operator.site.leader(), operator.cluster.directory / f"failing-{time.monotonic_ns()}"
    failure = {"FULMAR_FAILING_SYNC": str(trigger), "FULMAR_FAILING_SYNC_DIR": "/broker/log/"}
    operator.restart_with(victim, LD_PRELOAD=f"{library('shifted_clock')} {library('failing_sync')}", **failure)
    trigger.touch()
    wait_until(operator.troubles, "the status does not notice a failing disk")
    victim.kill()
    operator.start(victim)


def set_clock_ahead(operator):
    """Of one replica, by more than any retention of the year."""
    clock = operator.site.clock
    victim, file = operator.any_replica(), clock.new_file()
    operator.restart_with(victim, FULMAR_TEST_CLOCK=str(file))
    write_shift(file, clock.ahead + 400 * DAY)
    wait_until(lambda: "clock_differs" in operator.troubles(), "the status does not name the wrong clock")
    operator.each_team(lambda team: team.traffic.burst(12))
    write_shift(file, clock.ahead)
    operator.site.await_servers()


def replace_machine(operator):
    """The last peer, which no client knows."""
    cluster = operator.cluster
    old = cluster.processes.pop()
    old.kill()
    ports = {one.number: one.health_port for one in cluster.processes} | {old.number + 1: free_port()}
    new = cluster.peer(old.number + 1, ports)
    cluster.processes.append(new)
    new.start()
    wait_until(lambda: operator.address(new) in operator.site.run("cluster", "status").stdout, "it is not listed")
    operator.command("node", "replace", operator.address(old), operator.address(new))
    logs = operator.site.ask("shard", "list")
    members = {one["id"] for log in logs for one in log["replicas"] if one["role"] != "none"}
    check(old.number not in members, f"the command has ended, but the old machine is a member: {logs}")
    operator.site.await_servers()


def restore(operator):
    cluster = operator.cluster
    target, first_lost = cluster.directory / f"backup-{time.monotonic_ns()}", operator.mark()
    operator.offline("backup", "--data", operator.any_replica().data, "--to", target)
    operator.each_team(lambda team: team.during_lost_time())
    operator.each_team(lambda team: team.before_restore())
    cluster.kill()
    for process in cluster.processes:
        operator.offline("restore", "standalone", *process.options(), "--from", target, "--replace")
    cluster.start()
    operator.command("cluster", "resume-retention")
    operator.site.await_servers()
    operator.go_on_from(first_lost)


def lose_majority(operator):
    cluster, survivor, first_lost = operator.cluster, operator.any_replica(), operator.mark()
    operator.each_team(lambda team: team.during_lost_time())
    operator.each_team(lambda team: team.before_restore())
    for process in cluster.processes:
        process.kill() if process is survivor else faults.without_its_disk(cluster, process)
    for process in cluster.processes:
        operator.offline("recover", "standalone", *process.options(), "--survivors", survivor.number)
    operator.start(*cluster.processes)
    operator.go_on_from(first_lost)


def move_to_small_disks(operator):
    """The servers stay there."""
    cluster = operator.cluster
    for process in cluster.processes:
        if process.data.is_mount():
            continue
        process.stop(SECONDS)
        before = process.data.rename(process.data.with_suffix(".large"))
        process.data.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={SMALL_DISK_BYTES}", "tmpfs", process.data], check=True)
        shutil.copytree(before, process.data, ignore=shutil.ignore_patterns("replaced-*"), dirs_exist_ok=True)
        cluster.start([process])
    operator.site.await_servers()


def forget_group(operator):
    """Its backlog outlasts the retention and fills the disks. That may stop its topic, but no other, and lose nothing."""
    site, body, judge = operator.site, operator.cluster.directory / "record", Judge(wanted={("records", ""): 0})
    move_to_small_disks(operator)
    operator.command("topic", "create", "records")
    operator.command("group", "create", "audit")
    operator.command("subscription", "create", "audit", "records")

    def send():
        body.write_bytes(b"%d " % len(judge.sent) + operator.random.randbytes(FLOOD_BYTES))
        done = site.try_once("send", "records", "--file", body)
        if not done.returncode:
            judge.sent.append(Sent(len(judge.sent), "records", ""))
        return done

    def room():
        return min(shutil.disk_usage(process.data).free for process in operator.cluster.processes)

    unread, half = holidays.close_files(site), room() / 2
    while room() > half:
        wait_until(lambda: not send().returncode, "a send is refused although the disks have room")
    with contextlib.ExitStack() as pauses:
        for team in operator.teams:
            pauses.enter_context(team.traffic.paused())
            team.catch_up()
            team.before_holidays()
        holidays.pass_days(site, unread)
    lost = judge.miscounted(site.ask("group", "describe", "audit")["balances"])
    check(not lost, "; ".join(lost))
    holidays.await_report(site, "audit")

    while not (done := send()).returncode:
        check(len(judge.sent) * FLOOD_BYTES < SMALL_DISK_BYTES, "the disks have taken more than they can hold")
    wrong = misdirected(done.stderr, "audit")
    check(not wrong, "; ".join(wrong))
    operator.each_team(keep_sending)

    while missing := judge.outstanding(len(judge.sent)):
        got = operator.command("receive", "records", "--group", "audit", "--ack", "--max", 16, "--wait", "10s")
        check(got, "; ".join(missing))
        judge.processed += [number_in(json.loads(line)) for line in got.splitlines()]
    wait_until(lambda: not send().returncode, "the backlog is consumed, but its topic still refuses", FREES_SECONDS)
    operator.command("topic", "delete", "records", "--force", "--purge")


def keep_sending(team):
    """New messages of the team must be stored, and come."""
    sent = len(team.traffic.sent)
    team.wait(lambda: team.traffic.burst(8) or ["no send succeeds"] * (len(team.traffic.sent) == sent))
    team.catch_up()


def fill_disks(operator):
    """A neighbour fills them, and is given up."""
    site, body = operator.site, operator.cluster.directory / "flood"
    move_to_small_disks(operator)
    body.write_bytes(operator.random.randbytes(FLOOD_BYTES))
    operator.command("topic", "create", "flood")

    def is_full():
        site.try_once("send", "flood", "--file", body)
        return "refuses sends" in site.run("cluster", "status").stdout

    wait_until(is_full, "the status does not say that the disks are full", 10 * SECONDS)
    operator.command("topic", "delete", "flood", "--force", "--purge")
    wait_until(lambda: not site.try_once("send", "relief", "body").returncode, "no room is freed", FREES_SECONDS)


def attach_wrong_volume(operator):
    """The offset service starts on the folder of another cluster, whose topics and groups have the same names."""
    cluster = operator.cluster
    service = next(one for one in cluster.processes if one.role == "offset")
    other = server.Cluster("gateway", cluster.binaries, cluster.directory / f"other-{time.monotonic_ns()}")
    other.environment |= cluster.environment
    theirs = next(one for one in other.processes if one.role == "offset")

    def has_cluster(data):
        target = other.directory / f"backup-{time.monotonic_ns()}"
        operator.offline("backup", "--data", data, "--to", target)
        logs = json.loads(max((target / "generations").glob("*.json")).read_text())["logs"].values()
        return all(int(one.get("history", {}).get("cluster", "0"), 16) for one in logs)

    try:
        other.start()
        other.await_registries()
        for topic in operator.site.ask("topic", "list"):
            if not topic["name"].startswith("%"):
                other.create_topic(topic["name"], queues=1)
        for process in other.processes + cluster.processes:
            if process.role != "registry":
                wait_until(lambda one=process: has_cluster(one.data), "a log does not store its cluster")
    finally:
        other.close()
    service.stop(SECONDS)
    own = service.data.rename(service.data.with_suffix(".own"))
    theirs.data.rename(service.data)
    service.start()
    wait_until(lambda: "of another cluster" in operator.site.run("cluster", "status").stdout, "no shard is refused")
    service.stop(SECONDS)
    shutil.rmtree(service.data)
    own.rename(service.data)
    operator.start(service)
    check("data_lost" not in operator.troubles(), "the status reports a loss, although there was none")


def drain_shard(operator):
    """If a team has added the second one. Its topics leave it, and stay away when the drain is cancelled."""
    shard = next((one for one in operator.cluster.processes if one.name == "shard-1"), None)
    if shard is None:
        return
    deadline = time.monotonic() + LONGEST_SECONDS
    # A topic that has only just moved there cannot go back yet. The command says so, and to run it again later.
    while "can come back when they are consumed" in operator.site.run("shard", "drain", "shard-1", "--no-wait").stderr:
        check(time.monotonic() < deadline, "a topic does not finish its move to the second shard")
        time.sleep(5)
    operator.command("shard", "drain", "shard-1", "--no-wait")
    operator.command("shard", "drain", "shard-1", "--cancel")
    for team in operator.teams:
        if team.has_moved:
            steps.leave_counts_behind(team)


def draw(mode, long, has_own_world, random):
    """A short year has one quick emergency. A long one has all that its cluster allows."""
    quick = [apply_export, rebuild_index] + [change_leader, maintain, lose_disk] * (mode in ("peers", "replicas"))
    if not long:
        return [random.choice(quick)]
    slow = {"standalone": [restore], "peers": [replace_machine, restore, lose_majority]}.get(mode, [drain_shard])
    slow += [attach_wrong_volume] * (mode in ("gateway", "split"))
    slow += [fail_writes] + [set_clock_ahead] * (mode in ("peers", "replicas"))
    slow += [run_short_of_descriptors]
    slow += [flip_bit_in_index] + [flip_bit_in_log] * (mode in ("peers", "replicas"))
    slow += sickness.draw(mode, has_own_world)
    drawn = random.sample(quick + slow, len(quick + slow))
    return drawn + [forget_group, fill_disks] * (has_own_world and mode in ("standalone", "peers"))
