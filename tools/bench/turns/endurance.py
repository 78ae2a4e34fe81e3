"""A long run at half the highest rate, while retention deletes and a second group reads far behind.

Its phases: fill the log until retention deletes; alone; with the reader; alone again.
"""

import argparse
import concurrent.futures
import dataclasses
import statistics
import time

from turns import tables
from turns.fulmar import Bench, Fulmar
from turns.processes import Failure, Site
from turns.rounds import Figures, Load, take_turn

TOPIC, READER = "long", "behind"
QUEUES = 4
RETAINED = 1.25  # times the reader's distance, so that it can fall back a little
ALONE = 0.1  # of the whole time, before the reader and again after it
FLAT = 1.1  # the most that flat memory grows
APPENDED = 'fulmar_log_appended_bytes_total{log="broker"'
KEPT = 'fulmar_log_disk_bytes{log="broker"'


@dataclasses.dataclass
class Reading:
    """The phase with the reader. The lists have a sample for each second."""

    figures: Figures = dataclasses.field(default_factory=dict)
    memory_mib: list[float] = dataclasses.field(default_factory=list)
    lag_messages: list[float] = dataclasses.field(default_factory=list)


def of_reader(server: Fulmar, metric: str) -> float:
    return server.metric(f'fulmar_broker_{metric}{{group="{READER}"')


def run_with_reader(bench: Bench, load: Load, first_message: float) -> Reading:
    """A quota holds the reader at the producer's rate, so that it stays as far behind as it began."""
    server, reading = bench.server, Reading()
    server.ctl("group", "create", READER, "--from=earliest", f"--quota-messages={load.rate}")
    server.ctl("group", "reset-offset", READER, f"--topic={TOPIC}", f"--offset={first_message / QUEUES:.0f}")
    flags = ["--no-send", f"--topic={TOPIC}", f"--group={READER}", "--duration=1000h"]
    reader = server.site.start("reader", *bench.command, *flags)
    reader.wait_until(lambda: server.series(f'fulmar_broker_group_lag_messages{{group="{READER}"'), "show a lag")
    pool = concurrent.futures.ThreadPoolExecutor()
    turn = pool.submit(take_turn, "with the reader", lambda load: bench(load, TOPIC), load)
    pool.shutdown(wait=False)
    end = time.monotonic() + load.seconds
    while not turn.done() and (left := end - time.monotonic()) > 0:
        time.sleep(min(left, 1))
        reading.memory_mib.append(server.metered[0].memory_mib("VmRSS"))
        reading.lag_messages.append(of_reader(server, "group_lag_messages"))
    reader.check_alive()
    reader.kill()
    reading.figures = turn.result()
    if not of_reader(server, "acknowledged_total"):
        raise Failure(f"the group that reads behind got nothing; see {reader.log}")
    return reading


def judged(reading: Reading, alone: list[Figures], peak_mib: float) -> str:
    third = max(len(reading.memory_mib) // 3, 1)
    early, late = statistics.median(reading.memory_mib[:third]), statistics.median(reading.memory_mib[-third:])
    p99, p99_alone = reading.figures["send_p99_ms"], [one["send_p99_ms"] for one in alone]
    rows = [
        ("peak memory, MiB", [peak_mib], 512),
        (f"memory with the reader, last third / first third ({late:.0f} / {early:.0f} MiB)", [late / early], FLAT),
        (
            f"p99 of sends with the reader ({p99:.1f} ms) / before and after ({p99_alone[0]:.1f}, {p99_alone[1]:.1f} ms)",
            [p99 / one for one in p99_alone],
            2,
        ),
    ]
    return tables.table(
        ["Long run", "Measured", "At most", "Target"],
        ([name, tables.with_spread(values), str(most), tables.verdict(values, most)] for name, values, most in rows),
    )


def measure(site: Site, options: argparse.Namespace) -> str:
    behind, seconds = options.behind_gb * 1e9, options.long_seconds
    retained = int(behind * RETAINED)
    site.need_space(retained / 1e9 + 2)
    server = Fulmar(site, "long", options.bin, retained)
    segment = min(256 << 20, max(retained // 32, 1 << 20))  # the default, unless the log is very small
    server.flags.append(f"--broker.log.segment_bytes={segment}")
    bench, begin = Bench(options.bin, server.standalone(), "stream"), time.monotonic()

    def phase(name: str, load: Load) -> Figures:
        return take_turn(name, lambda load: bench(load, TOPIC), load)

    filling: list[Figures] = []
    while server.metric(APPENDED) < retained + segment:
        filling.append(phase("filling", Load(options.seconds, options.rate)))
    rate = round(statistics.median(one["rate"] for one in filling) / 2)
    alone = [phase("alone", Load(seconds * ALONE, rate))]
    sent = sum(one["messages"] for one in filling + alone)
    message_bytes = server.metric(APPENDED) / sent
    load = Load(seconds * (1 - 2 * ALONE), rate)
    reading = run_with_reader(bench, load, sent - behind / message_bytes)
    read, overtaken = (of_reader(server, metric) for metric in ("acknowledged_total", "lost_by_retention_total"))
    alone.append(phase("alone again", Load(seconds * ALONE, rate)))
    lag_gb = [messages * message_bytes / 1e9 for messages in reading.lag_messages]
    kept = server.metric(KEPT)
    return judged(reading, alone, server.metered[0].memory_mib("VmHWM")) + (
        f"- The run took {time.monotonic() - begin:.0f} s, of which {seconds} s were at {rate:,} messages a second, half"
        f" the rate at which the log was filled. It wrote {server.metric(APPENDED) / 1e9:.2f} GB and kept {kept / 1e9:.2f}.\n"
        f"- The first group got every message, {reading.figures['rate']:,.0f} a second beside the reader.\n"
        f"- The reader took {read / load.seconds:,.0f} a second, {tables.with_spread(lag_gb)} GB behind."
        f" Retention deleted {overtaken:,.0f} messages before it had read them.\n"
    )
