"""Clients that show tokens, and renew them as docs/tokens.md says."""

import contextlib
import time

from agent import AgentError
from classic_consuming_scenarios import listen
from classic_flow import Flow
from context import SECONDS, check, wait_until
from issuers.own import OwnIssuer
from scenario import ALL, scenario
from traffic import Traffic

TOKEN_SECONDS = 10
CLASSIC_JAVA = {"java-classic", "java-classic-4"}


@contextlib.contextmanager
def with_tokens(c, seconds=TOKEN_SECONDS):
    """Restarts the servers with an issuer. Gives that, an agent that speaks TLS, and the options of its clients."""
    with OwnIssuer(c.cluster.directory / "issuer") as issuer:
        c.cluster.stop(SECONDS)
        for process in c.cluster.processes:
            process.use_issuer(issuer)
        c.cluster.start()
        c.cluster.await_registries()
        agent = c.own_agent(tls=True, environment={"GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": str(issuer.certificate)})
        tls = {"tls": {"ca": str(issuer.certificate)} if c.lang == "cpp" else True}
        yield issuer, agent, {"token_file": str(issuer.keep_renewing(issuer.directory / "token", seconds)), **tls}


def check_refused(c, issuer, agent, options):
    topic, file = c.topic(), issuer.directory / "expired"
    file.write_text(issuer.token(seconds=-1))
    with contextlib.suppress(AgentError):
        c.producer(topic, agent=agent, **{**options, "token_file": str(file)}).submit(topic, b"x").result(SECONDS)
    queues = c.cluster.control("topic", "describe", topic)["queueStates"]
    check(not any(int(queue["nextOffset"]) for queue in queues), "a message with an expired token was stored")


@scenario(ALL, own_server=True, standalone=True, gateway=True)
def goes_on_while_tokens_end_and_keys_change(c):
    """Each token lasts ten seconds, and the issuer signs with a new key: no send fails, no consumer pauses, nothing is
    lost, and a producer is still asked about its transactions."""
    with with_tokens(c) as (issuer, agent, options):
        halves = c.topic(kind="transaction")
        # It only sends a heartbeat every ten seconds.
        slower = {"token_file": str(issuer.keep_renewing(issuer.directory / "longer", 1.6 * TOKEN_SECONDS))}
        checked = c.producer(halves, agent=agent, checker=["commit"], **options | slower)
        with Traffic(c, agent=agent, **options) as traffic:
            began = time.monotonic()
            traffic.wait(TOKEN_SECONDS + 2)
            issuer.rotate()
            traffic.wait(TOKEN_SECONDS + 2)
            traffic.longest_send(began)
            pauses = traffic.longest_pauses(began)
        again = len(traffic.push.deliveries()) - len(traffic.pushed())
        c.note = f"longest pauses: {pauses}; {again} of {len(traffic.sent)} were pushed again"
        check(max(pauses.send, pauses.receive, pauses.push) < TOKEN_SECONDS / 2, c.note)
        c.send(checked, halves, half=True)
        wait_until(checked.deliveries, "the producer is not asked about its transaction")
        check_refused(c, issuer, agent, options)


@scenario(CLASSIC_JAVA, own_server=True, standalone=True, gateway=True)
def classic_goes_on_while_tokens_end_and_keys_change(c):
    """The same for classic Java, whose pulls wait for 15 s."""
    with with_tokens(c, 2 * TOKEN_SECONDS) as (issuer, agent, options):
        topic = c.topic()
        member = listen(c, c.group(), topic, agent=agent, **options)
        with Flow(topic, c.producer(topic, agent=agent, **options), [member], c.random) as flow:
            flow.failed.clear()  # of its start
            issuer.rotate()
            time.sleep(2 * TOKEN_SECONDS + 2)
            flow.went_on(time.monotonic(), SECONDS)
            check(not flow.failed, f"sends failed: {flow.failed}")
        check_refused(c, issuer, agent, options)
