"""Failed messages that the server cannot take back, or that change the kind of their consumer."""

from classic_cluster_scenarios import await_replicas
from classic_consuming_scenarios import listen, send_some
from classic_scenarios import PATIENCE, READER
from context import SECONDS, check, has_all, wait_until
from scenario import scenario

FULL_DISK = ["--broker.disk.refuse_bytes=1000000GiB", "--broker.disk.warn_bytes=1000000GiB"]


def lag_of(c, group):
    return c.cluster.control("group", "describe", group)["lag"]


def check_all_succeed(push, sent):
    seen, came = push.wait(lambda seen: has_all(sent)([one for one in seen if not one.fails]), 2 * PATIENCE)
    failures = sum(one.fails for one in seen)
    check(came, f"messages that failed did not come again: {failures} failures, {len(seen) - failures} successes")


@scenario({"go-classic"}, standalone=True, own_server=True)
def classic_failures_outlive_a_full_disk(c):
    """The server cannot take failed messages back, and the listener gets each of them again all the same."""
    topic, group = c.topic(), c.group()
    sent = send_some(c, c.producer(), topic, 8)
    c.cluster.stop(SECONDS)
    for process in c.cluster.processes:
        process.command += FULL_DISK
    c.cluster.start()

    push = listen(c, group, topic, agent=c.own_agent(), fail_attempts=1)

    check_all_succeed(push, sent)


@scenario({"go-classic"}, own_server=True, replicas=True, direct=True)
def classic_failures_outlive_a_change_of_leader(c):
    """With direct routes, the client hands failed messages to the old leader until it asks for routes again."""
    topic, group = c.topic(), c.group(retry_delays="1s")
    await_replicas(c)
    producer = c.producer(topic, agent=c.pool.shared(READER))
    push = listen(c, group, topic, agent=c.own_agent(), fail_attempts=1)
    check_all_succeed(push, [c.send(producer, topic)])

    c.cluster.control("shard", "transfer", "shard-0")

    check_all_succeed(push, [c.send(producer, topic) for _ in range(12)])
    producer.stop()


@scenario({"go-classic", "java-classic"}, standalone=True, direct=True)
def classic_retries_reach_a_grpc_successor(c):
    """A gRPC consumer gets what failed in a classic one, fails with the last attempt, and gets it by `dlq retry`."""
    topic, group = c.topic(), c.group(max_attempts=2, retry_delays="20s")
    sent = send_some(c, c.producer(), topic, 8)
    classic = listen(c, group, topic, fail_attempts=1)

    def lags():
        queues = c.cluster.control("group", "describe", group)["queueStates"]
        return [sum(one[figure] for one in queues if one["topic"] == topic) for figure in ("lag", "waitingRetry")]

    wait_until(lambda: lags() == [8, 8], "the lag does not show the retries", PATIENCE)
    classic.stop()

    failing = c.push(group, topic, agent=c.pool.shared(READER), fail_attempts=2)
    seen, came = failing.wait(has_all(sent), PATIENCE)
    check(came and {(one.topic, one.attempt) for one in seen} == {(topic, 2)}, f"the successor got {seen}")
    wait_until(lambda: lag_of(c, group) == 0, "they do not become dead letters")
    failing.stop()

    mended = c.push(group, topic, agent=c.pool.shared(READER))
    c.cluster.control("dlq", "retry", group)
    check(mended.wait(has_all(sent), PATIENCE)[1], "the dead letters did not come back")
    wait_until(lambda: lag_of(c, group) == 0, "they are not acknowledged")
    mended.stop()
