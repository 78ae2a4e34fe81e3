"""A server that starts again by itself, in order to repair its data, stays where its clients know it."""

import urllib.request

from changing_members import SECONDS
from harness import case, run_ctl, same, until
from storage import flip
from throwaway import Throwaway, folders

FLAGS = ("--broker.index.memtable_bytes=1MiB", "--broker.log.scrub_interval=1s", "--logging.level=info")


@case("flipped bits: a throw-away server builds its index again, and keeps the ports that the system chose")
def _(context):
    log = context.dir / "throwaway.log"
    with open(log, "w") as errors, Throwaway(context, *FLAGS, stderr=errors) as server:
        server.ready().ctl("topic", "create", "t")
        lines = "".join(f"{number}\n" for number in range(20_000))

        def tables():
            run_ctl(context.bin, server.endpoint, "send", "t", "--lines", "--delay", "1h", stdin=lines)
            return list(folders(context)[0].glob("**/broker/index/*.sst"))

        table = min(until(tables, SECONDS, "the index has a table"))
        until(lambda: table.stat().st_size > 0, SECONDS, "the table is written")
        flip(table, table.stat().st_size // 3)

        until(lambda: "starting_again" in log.read_text(), SECONDS, "it starts again")
        until(lambda: run_ctl(context.bin, server.endpoint, "send", "t", "m").returncode == 0, SECONDS, "it serves")
        for url in (server.url + "/openapi.json", server.console):
            with urllib.request.urlopen(url, timeout=SECONDS) as answer:
                same(answer.status, 200, url)
