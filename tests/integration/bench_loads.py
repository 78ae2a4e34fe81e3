"""`fulmar-bench end-to-end` at low rates: what it counts must be what the server has done."""

import json
import subprocess

from archive import load_program
from harness import SLOWNESS, case, check, same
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
