"""The benchmarks at small sizes: what they count must be what the server has done."""

import json
import subprocess

from archive import load_program
from harness import ROOT, SLOWNESS, case, check, same
from replicas import Cluster
from streams import Consumer, batch, store
from subscriptions import balance


def end_to_end(context, server, *flags, status=0):
    command = [load_program(context), "--output=json", "end-to-end", "--endpoint", server.endpoint, *flags]
    command += ["--warm-up=0s", f"--duration={2 * SLOWNESS}s", "--rate=200", "--batch=10"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    same(done.returncode, status, done.stderr)
    return json.loads(done.stdout)


@case("bench: every message is counted once, over both protocols and TLS")
def _(context):
    server, sent = context.server(), 0
    tls = f"--ca={server.data}/tls/tls.crt"
    channels = (["--type=lite", "--push"], ["--type=lite", "--stream"])
    for flags in ([], ["--stream"], ["--stream", "--type=fifo", tls], ["--stream", "--type=delay"], *channels):
        report = end_to_end(context, server, "--check", *flags)
        sent += report["total_sent"]

        same([report.get(key) for key in ("lost", "repeated", "refused", "failures")], [0, 0, None, None], flags)
        same(server.metric("fulmar_broker_messages_in_total"), sent, flags)
        check(report["client_cpu_us_per_message"] > 0, report)


@case("bench: a message that another member takes counts as lost")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type=normal", "--queues=4")
    server.ctl("group", "create", "g", "--order=concurrent", "--from=earliest")
    rival = Consumer(server, window=1, max_messages=1)
    check(rival.receive(), rival.end)

    same(end_to_end(context, server, "--stream", "--check", "--topic=t", "--group=g", status=1)["lost"], 1)


@case("bench: --no-send only consumes")
def _(context):
    server = context.server()
    store(server, batch("abc"))

    end_to_end(context, server, "--stream", "--no-send", "--topic=t", "--group=g")

    same([server.metric(f"fulmar_broker_{name}_total") for name in ("messages_in", "acknowledged")], [3, 3])


@case("bench: a run over streams has settled all its messages when it ends")
def _(context):
    """Otherwise they stay invisible for a minute, and the next run waits behind them for its ordered messages."""
    cluster = Cluster(context)
    command = [load_program(context), "--output=json", "end-to-end", "--endpoint", cluster.registry.endpoint]
    command += ["--stream", "--type=fifo", "--topic=t", "--group=g", "--check", "--warm-up=0s", "--duration=50ms"]
    sent = 0
    for _ in range(40):
        done = subprocess.run([*command, "--batch=10"], capture_output=True, text=True, timeout=120, check=False)
        sent += json.loads(done.stdout)["total_sent"]

        same(balance(cluster.registry), {"offered": sent, "acknowledged": sent})


def features(context, *flags, load=None, status=0):
    """Returns the rows by their names, and the targets."""
    places = ["--bin", context.bin, "--older", context.bin, "--load", load or load_program(context)]
    command = [ROOT / "tools/bench/features", *places, "--out", context.dir / "report", "--scale=0.002", *flags]
    done = subprocess.run(command, capture_output=True, text=True, timeout=1200, check=False)
    same(done.returncode, status, [line for line in done.stderr.splitlines() if "µs each" not in line])
    (run,) = json.loads((context.dir / "report.json").read_text())["runs"]
    return {row["name"]: row for row in run["rows"]}, run["targets"]


for interfaces in ("official|library", "stream|classic", "http|fulmarctl"):

    @case(f"bench: each row of the features does its work, over {interfaces.replace('|', ' and ')}", sanitized=False)
    def _(context, interfaces=interfaces):
        rows, targets = features(context, f"--rows=/ ({interfaces})$")

        worst = [row["worst"] for row in rows.values()]
        same(worst, sorted(worst, reverse=True), "the order of the rows")
        check(all(row["worst"] > 0 or "cgroup" in row["skipped"] for row in rows.values()), rows)
        check(targets and all(target["values"] or "cgroup" in target["note"] for target in targets), targets)


@case("bench: a row that miscounts or runs out of time fails, and the others go on", sanitized=False)
def _(context):
    faulty = f"""#!/bin/sh
case "$*" in
  *consume*--via=library*) echo '{{"messages": 1}}' ;;
  *consume*--via=stream*) exec sleep 60 ;;
  *) exec "{load_program(context)}" "$@" ;;
esac
"""
    load = context.write_script("faulty-load", faulty)

    rows, _ = features(context, "--rows=^plain / (stream|library|http)", "--seconds=10", load=load, status=1)

    failures = [(name, row.get("failure")) for name, row in rows.items()]
    wanted = ["out of time after 10 s", "messages received: 1 instead of 40", None]
    same(failures, list(zip(["plain / stream", "plain / library", "plain / http"], wanted, strict=True)))
    report = context.dir / "report.json"
    beside = subprocess.check_output([ROOT / "tools/bench/features", "--compare", report, report], text=True)
    check("| `plain / stream` | after |" in beside, beside)


@case("bench: deliver-now takes ten thousand ordered retries in one run", sanitized=False)
def _(context):
    rows, _ = features(context, "--rows=^ordered: group deliver-now", "--scale=0.1")

    same(rows["ordered: group deliver-now / fulmarctl"]["size"], 10_000)
