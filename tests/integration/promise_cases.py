"""The table of promises (tests/promise_table), with consumers at the level of the protocols."""

from classic_producer import Producer
from harness import SLOWNESS, case, check, free_address, same, until
from message_client import HTTP, http_of
from promise_table import cell, page, wire_consumers
from replicas import Cluster


def stage_of(context, server):
    return cell.Stage(context.bin, server.endpoint, http_of(server), wire_consumers.consumer, patience=30 * SLOWNESS)


@case("promises: every cell of a standalone server holds", gate=True)
def _(context):
    stage = stage_of(context, context.server(HTTP, *cell.SERVER_FLAGS))
    cell.check_none(cell.run_rows(stage, [row for row in page.ROWS if not row.shards]))


@case("promises: every cell of a cluster holds", gate=True)
def _(context):
    cluster = Cluster(context, registry_flags=[HTTP])
    stage = stage_of(context, cluster.registry)

    def add_shard(name):
        cluster.broker(free_address(), f"--broker.shard={name}").start()
        until(lambda: name in cluster.registry.run_ctl("shard", "list").stdout, 30, "the registry knows the shard")

    cluster.leader()
    until(lambda: wire_consumers.shards_in_route(Producer(stage), "TBW102"), 30, "the registry gives routes")
    cell.check_none(cell.run_cluster_rows(stage, page.ROWS, add_shard))


@case("promises: every setting and command has a row, and docs/promises.md shows the rows", gate=True)
def _(context):
    offered = page.offered(lambda *arguments: context.run_program("fulmarctl", *arguments).stdout)
    same(offered - page.named(), set(), "without a row (see tests/promise_table/README.md)")
    same(page.named() - offered, set(), "named by a row, but unknown to fulmarctl")
    check(
        page.PATH.read_text() == page.text(), "the page is out of date: PYTHONPATH=tests python3 -m promise_table.page"
    )
