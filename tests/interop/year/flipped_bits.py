"""Bits flip on the disk of a running server."""

import pathlib
from typing import Any

from context import wait_until

SEGMENT_HEADER_BYTES = 4096
FREQUENT_CHECKS = {f"FULMAR_{log}_LOG_SCRUB_INTERVAL": "2s" for log in ("BROKER", "OFFSET")}


def flip(path: pathlib.Path, offset: int) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 1]))


def await_event(operator: Any, victim: Any, event: str, path: pathlib.Path, offset: int) -> None:
    """Flips a bit, and waits until the server has dealt with it, or no longer needs the file."""
    before = victim.text().count(event)
    flip(path, offset)
    operator.site.note("disk", f"flips a bit in byte {offset} of {path}")
    operator.each_team(lambda team: team.traffic.burst(12))
    wait_until(lambda: victim.text().count(event) > before or not path.exists(), f"no {event} for {path}")
    operator.site.await_servers()


def flip_bit_in_index(operator: Any) -> None:
    victim = operator.any_replica()
    operator.restart_with(victim, **FREQUENT_CHECKS)
    table = max(victim.data.glob("*/index/*.sst"), key=lambda path: path.stat().st_mtime)
    # Its first half has no byte without a meaning.
    await_event(operator, victim, "starting_again", table, operator.random.randrange(table.stat().st_size // 2))


def flip_bit_in_log(operator: Any) -> None:
    """Of a replica of the first shard, which has others."""
    victim = operator.site.leader()
    operator.restart_with(victim, **FREQUENT_CHECKS)
    oldest = min((victim.data / "broker" / "log" / "segments").glob("*.seg"))
    await_event(
        operator,
        victim,
        "log_repaired",
        oldest,
        operator.random.randrange(SEGMENT_HEADER_BYTES, SEGMENT_HEADER_BYTES + 1000),
    )
