"""The table of promises (tests/promise_table), with real clients."""

import contextlib
import functools

from agent import AgentError
from context import wait_until
from promise_table import cell, page
from promise_table.table import GO, HTTP, LITE, ORDERED, PUSH, SIMPLE, STREAM
from promise_table.wire_consumers import PAUSE, Loop, consumer
from scenario import scenario

LANGUAGES = {"java", "java-classic", "go-classic"}
PATIENCE = 120  # classic clients ask for routes every 30 s, and share the queues anew every 20 s


class Polling(Loop):
    """The application around a simple consumer or a lite pull consumer."""

    def __init__(self, client, column, wish):
        self.client, self.column = client, column
        super().__init__(wish)

    def step(self):
        try:
            messages = self.client.receive(maximum=1, invisible_ms=60_000)
        except AgentError:  # a quota, or a change of leader
            self.stopping.wait(PAUSE)
            return
        for message in messages:
            if not self.listen(message):
                self.client.change_invisible(message, 1000)
            elif self.column == SIMPLE:
                with contextlib.suppress(AgentError):  # a full topic may have dropped it meanwhile
                    self.client.ack(message)

    def leave(self):
        self.client.stop()


def real_consumer(c, agents, stage, column, wish):
    if column in (STREAM, HTTP):  # they need no client library
        return consumer(stage, column, wish)
    agent = agents[{PUSH: "java", SIMPLE: "java", GO: "go-classic"}.get(column, "java-classic")]
    names = (wish.group, wish.topic, wish.filter, agent)
    if wish.channel:
        client = (c.simple if column == SIMPLE else c.push)(*names, lite=True)
        client.subscribe(wish.channel)
        return Polling(client, column, wish) if column == SIMPLE else client
    if column in (SIMPLE, LITE):
        return Polling(c.simple(*names, sql=wish.sql), column, wish)
    return c.push(*names, sql=wish.sql, fail_attempts=wish.fail_attempts, ordered=column == ORDERED, default_start=True)


def stage_of(c):
    http = c.cluster.open_http()[0]
    agents = {language: c.own_agent(language) for language in sorted(LANGUAGES)}
    # Dozens of clients that start while Java loads their classes would miss their own time limits.
    topic = c.topic()
    for agent in agents.values():
        c.producer(topic, agent=agent).send(topic, b"first")
    # On a shard where a group has no place, topics that nobody reads count as its lag (broker/groups/first_lags.h).
    c.cluster.control("topic", "delete", topic, "--force")
    return cell.Stage(
        c.cluster.binaries, c.cluster.endpoint, http, functools.partial(real_consumer, c, agents), PATIENCE
    )


@scenario(LANGUAGES, own_server=True, together=True, standalone=True, alone=True)
def promises(c):
    """Every cell of docs/promises.md that needs no cluster."""
    c.cluster.kill()
    c.cluster.processes[0].command += cell.SERVER_FLAGS
    c.cluster.start()
    cell.check_none(cell.run_rows(stage_of(c), [row for row in page.ROWS if not row.shards]))


@scenario(LANGUAGES, own_server=True, together=True, replicas=True)
def promises_of_a_cluster(c):
    """The other cells, behind a gateway."""

    def add_shard(name):
        c.cluster.add_shard(name)
        wait_until(lambda: name in str(c.cluster.control("shard", "list")), "the registry does not know the shard")

    c.cluster.await_registries()
    cell.check_none(cell.run_cluster_rows(stage_of(c), page.ROWS, add_shard))
