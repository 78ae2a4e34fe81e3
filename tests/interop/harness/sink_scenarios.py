"""The calls of Flink's exactly-once sink, which commits each row once and never looks at the answer."""

from agent import AgentError
from classic_cluster_scenarios import await_replicas
from context import SECONDS, check
from scenario import scenario
from server import SIGNER

ROWS = 10


class Sink:
    def __init__(self, c):
        self.c, self.topic, self.written = c, c.name("t-signed"), []
        c.cluster.create_topic(self.topic)
        self.options = {"group": c.name("sink"), "checker": ["unknown"], **(SIGNER if c.cluster.knows_users else {})}
        self.writer = c.producer(**self.options)

    def write(self):
        rows = [self.writer.submit(self.topic, b"row", how="prepare").result(SECONDS) for _ in range(ROWS)]
        self.written += [row["message_id"] for row in rows]
        return rows

    def commit(self, rows):
        """With a producer of its own, which ends afterwards, as at the end of a job."""
        committer = self.c.producer(**self.options)
        first, *others = rows
        self.c.agent.call("commit", committer.name, sent=first)
        for row, call in [(row, self.c.agent.submit("commit", committer.name, sent=row)) for row in others]:
            try:
                call.result(SECONDS)
            except AgentError as error:
                # The sink commits one by one. Here the timeout of one call can close the connection under another.
                check("RemotingSendRequestException" in str(error), str(error))
                self.c.agent.call("commit", committer.name, sent=row)
        committer.stop()

    def check_all_arrive(self):
        reader = self.c.push(self.c.group(), self.topic)
        seen, _ = reader.wait(lambda seen: len(seen) >= len(self.written), SECONDS)
        reader.stop()
        self.writer.stop()
        check(
            sorted(one.message_id for one in seen) == sorted(self.written), f"{len(seen)} of {len(self.written)} rows"
        )


@scenario({"java-classic"}, own_server=True, gateway=True, gate=("standalone",))
def a_sink_commits_after_a_restart(c):
    """All servers are killed between a sink's writes and its checkpoint."""
    sink = Sink(c)
    rows = sink.write()
    c.cluster.kill()
    c.cluster.start()
    sink.commit(rows)
    sink.check_all_arrive()


@scenario({"java-classic"}, own_server=True, replicas=True)
def a_sink_commits_through_changes_of_leader(c):
    """Behind a gateway, as a user: one checkpoint comes just after the leader's death, and one while there is no majority."""
    sink = Sink(c)
    first, second = sink.write(), sink.write()
    brokers = [process for process in c.cluster.processes if process.role == "broker"]
    for rows, followers in ((first, 0), (second, 1)):
        leader = await_replicas(c)
        gone = [leader, *[broker for broker in brokers if broker is not leader][:followers]]
        c.cluster.kill(gone)
        sink.commit(rows)
        c.cluster.start(gone)
    await_replicas(c)
    sink.check_all_arrive()
