"""The page for Prometheus: what stands on it, that it follows what happens, that its form is right."""
import re
import shutil
import subprocess

from harness import ROOT, case, check, same, until

# What an operator needs: traffic, latency per RPC, sync, parked, in flight, lag, disk, RocksDB, process.
WANTED = """fulmar_broker_messages_in_total fulmar_broker_bytes_in_total fulmar_broker_messages_out_total fulmar_broker_bytes_out_total
    fulmar_rpc_duration_seconds_bucket fulmar_rpc_requests_total fulmar_log_sync_duration_seconds_bucket fulmar_log_sync_batch_records_bucket
    fulmar_log_sync_batch_bytes_bucket fulmar_broker_parked_receives fulmar_broker_in_flight_messages fulmar_broker_group_lag_messages
    fulmar_broker_group_oldest_message_age_seconds
    fulmar_ledger_entries fulmar_ledger_begins_total fulmar_ledger_completed_total fulmar_ledger_refused_total
    fulmar_log_disk_bytes fulmar_index_disk_bytes fulmar_index_memtable_bytes fulmar_broker_serving fulmar_log_fault fulmar_grpc_connections
    fulmar_loop_longest_step_seconds fulmar_loop_longest_step_cpu_seconds fulmar_loop_stalls_total
    process_resident_memory_bytes process_cpu_seconds_total process_open_fds""".split()


def with_traffic(context, *flags):
    server = context.server(*flags)
    server.ctl("topic", "create", "t", "--queues", 1)
    for _ in range(3):
        server.ctl("send", "t", "x" * 100)
    server.json("receive", "t", "--group", "g", "--max", 1, "--ack")
    server.json("receive", "t", "--group", "g", "--max", 1)
    return server


@case("every series that an operator needs is on the metrics page", gate=True)
def _(context):
    server = with_traffic(context)
    until(lambda: server.metric("fulmar_broker_in_flight_messages") >= 1, 5, "the gauges are renewed")
    page = server.http("/metrics")[1]
    for name in WANTED:
        check(any(line.startswith((name + "{", name + " ")) for line in page.splitlines()), name, "is missing")
    check('rpc="SendMessage"' in page or 'method="SendMessage"' in page, "latency per RPC")
    same(server.http("/healthz"), (200, "ok\n"), "/healthz")
    same(server.http("/nothing")[0], 404, "unknown page")


@case("metrics follow what happens")
def _(context):
    server = with_traffic(context)
    same(server.metric("fulmar_broker_messages_in_total"), 3.0, "messages in")
    same(server.metric("fulmar_broker_messages_out_total"), 2.0, "messages out")
    check(server.metric("fulmar_broker_bytes_in_total") >= 300, "bytes in")
    same(server.metric("fulmar_broker_acknowledged_total"), 1.0, "acknowledged")
    until(lambda: server.metric('fulmar_broker_group_lag_messages{group="g"') == 2, 5, "lag")
    until(lambda: server.metric("fulmar_broker_in_flight_messages") == 1, 5, "in flight")


@case("what was deleted is gone from the metrics page")
def _(context):
    server = with_traffic(context)
    server.ctl("topic", "create", "u")
    server.ctl("send", "u", "x")
    server.json("receive", "u", "--group", "g", "--ack")

    def lines(label):
        return [line for line in server.http("/metrics")[1].splitlines() if label in line]

    until(lambda: lines('topic="t"') and lines('group="g"'), 5, "they are there")
    server.ctl("topic", "delete", "t")
    until(lambda: not lines('topic="t"'), 10, "the topic is gone")
    check(lines('topic="u"') and lines('group="g"'), "others stay")
    server.ctl("group", "delete", "g")
    until(lambda: not lines('group="g"'), 10, "the group is gone")


@case("the number of series per group and topic has a cap; the rest is counted as other")
def _(context):
    server = context.server("--metrics.max_series=3")
    for i in range(6):
        server.ctl("send", f"t{i}", "x")
        server.json("receive", f"t{i}", "--group", f"g{i}")
    until(lambda: server.metric("fulmar_broker_group_lag_messages") == 6, 5, "the sum is right")
    series = [line for line in server.http("/metrics")[1].splitlines() if line.startswith("fulmar_broker_group_lag_messages{")]
    check(len(series) <= 4 and any("other" in line for line in series), series)


@case("the metrics page has the form that Prometheus reads; promtool agrees where it is installed")
def _(context):
    server = with_traffic(context)
    page = server.http("/metrics")[1]
    typed, seen = {}, set()
    for line in page.splitlines():
        if line.startswith("# TYPE "):
            _, _, name, kind = line.split()
            check(name not in typed, name, "is described twice")
            typed[name] = kind
        elif not line.startswith("#"):
            match = re.fullmatch(r'([a-z_:][a-z0-9_:]*)(\{(?:[a-z_]+="(?:[^"\\\n]|\\.)*",?)*\})? (\S+)', line)
            check(match, "no sample:", line)
            float(match[3])
            check(match[1] + (match[2] or "") not in seen, "twice:", line)
            seen.add(match[1] + (match[2] or ""))
            base = re.sub(r"_(bucket|sum|count)$", "", match[1])
            check(match[1] in typed or typed.get(base) in ("histogram", "summary"), "no TYPE for", line)
            if typed.get(match[1]) == "counter":
                check(match[1].endswith("_total"), "a counter's name ends in _total:", match[1])
    if shutil.which("promtool"):
        done = subprocess.run(["promtool", "check", "metrics"], input=page, capture_output=True, text=True, timeout=30, check=False)
        same((done.returncode, done.stdout + done.stderr), (0, ""), "promtool check metrics")


DOCS_HEAD = """# Metrics

Each server shows these metrics in Prometheus' format at `http://HOST:9464/metrics` (`server.metrics`). [alerts.md](alerts.md) says which of
them matter, and what to do. Topics and groups have series of their own, up to `metrics.max_series`; all others are counted together as
`other`. When a topic or group is deleted, its series disappear.

Only a shard's leader shows the gauges of groups and topics. They come from stored data, so the next leader shows the same, while counters begin at 0.
The [chart's query for KEDA](../helm/fulmar/README.md#scaling-consumers-by-their-backlog) shows how to bridge a change of leader.

`tests/integration/run --write-docs` makes this page from the code, and a test compares them.

| metric | type | labels | what |
|---|---|---|---|
"""
# A name with its help text behind it; before it, at times, what kind it is, and behind it its labels.
DECLARED = re.compile(r'(?:Add(Histogram)\()?"((?:fulmar|process)_\w+)",\s*"([^"]+)"(?=(.{0,160}))', re.S)
LABELS_OF_SERIES = {"messages_in": "topic", "bytes_in": "topic", "deduplicated": "topic", "compacted": "topic", "removed_early": "topic", "dropped": "topic", "labels": "group, topic"}


def page_of_all():
    """docs/metrics.md, as the sources say it."""
    rows = {}
    for path in sorted((ROOT / "services").rglob("*.cc")):
        text = re.sub(r'(?<!\\)"\s*\n\s*"', "", path.read_text())  # texts over several lines
        if path.name.endswith("_test.cc") or '"fulmar_' not in text and '"process_' not in text:
            continue
        for found in DECLARED.finditer(text):
            histogram, name, what, rest = found.groups()
            kind = "histogram" if histogram else "counter" if name.endswith("_total") else "gauge"
            own = re.match(r"[^;]*?\{(\{.*?\})\}", rest.split('"fulmar_')[0], re.S)
            labels = ", ".join(re.findall(r'\{"(\w+)", ', own[1])) if own else ""
            series = re.search(r"visit\(series\.(\w+), $", text[:found.start()])
            of_names = re.search(r'\(metrics, \{"(\w+)", $', text[:found.start()])  # a GaugeOfNames
            if of_names:
                labels = of_names[1]
            elif series:
                labels = LABELS_OF_SERIES.get(series[1], LABELS_OF_SERIES["labels"])
            elif re.match(r", labels\)", rest):
                labels = LABELS_OF_SERIES["labels"]
            rows[name] = f"| `{name}` | {kind} | {labels or '–'} | {what.rstrip('.')} |"
    return DOCS_HEAD + "\n".join(rows[name] for name in sorted(rows)) + "\n"


@case("docs/metrics.md is what the code says, and has every series of a server", gate=True)
def _(context):
    page = (ROOT / "docs" / "metrics.md").read_text()
    same(page, page_of_all(), "write it anew with tests/integration/run --write-docs")
    for name, kind in re.findall(r"^# TYPE (\w+) (\w+)", with_traffic(context).http("/metrics")[1], re.M):
        check(f"| `{name}` | {kind} |" in page, name, kind, "is missing")
