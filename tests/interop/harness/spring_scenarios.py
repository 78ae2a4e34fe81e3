"""Applications with rocketmq-spring-boot-starter. They take much processor time to start, so nothing runs beside them."""

import base64
import time

from classic_cluster_scenarios import ROUTE_PERIOD, Traffic, await_replicas
from classic_consuming_scenarios import listen
from classic_scenarios import PATIENCE, classic_send
from context import SECONDS, check, has_all, ids
from scenario import scenario


@scenario({"spring"}, standalone=True, alone=True, gate=("standalone",))
def spring_applications_work(c):
    """Template, listeners, transaction listener and sendAndReceive, on topics and groups that nobody has made."""
    topic, orders, questions = (c.name("unmade") for _ in range(3))
    listener = listen(c, c.name("g"), topic, "red")
    ordered = listen(c, c.name("g"), orders, ordered=True)
    replier = listen(c, c.name("g"), questions, replies=True)
    template = c.producer()

    def send(to, **options):
        return classic_send(c, template, to, **options)[1]

    send(topic, tag="blue")
    send(topic, tag="red", half="rollback")
    began_ms = time.time() * 1000
    delayed = send(topic, tag="red", how="delayed", seconds=3)
    wanted = [
        delayed,
        send(topic, tag="red"),
        send(topic, tag="red", half="commit"),
        send(topic, tag="red", half="unknown"),
    ]
    in_order = [send(orders, how="orderly", key="customer-7") for _ in range(30)]
    answer, _ = classic_send(c, template, questions, b"question", how="request")

    check(base64.b64decode(answer["reply"]) == b"noitseuq", f"the reply is {answer}")
    seen, _ = listener.wait(has_all(wanted), PATIENCE)
    check(
        sorted(one.body for one in seen) == sorted(one.body for one in wanted), f"{ids(seen)} came, not {ids(wanted)}"
    )
    check(seen[ids(seen).index(delayed.message_id)].wall_ms >= began_ms + 2999, "the delayed message came early")
    check(ids(ordered.wait(has_all(in_order), PATIENCE)[0]) == ids(in_order), "the order differs")
    for application in (listener, ordered, replier, template):
        application.stop()


@scenario({"spring"}, own_server=True, replicas=True, alone=True)
def spring_applications_go_on_when_servers_are_killed(c):
    """The leader and each registry are killed and started again, and nothing acknowledged is lost."""
    with Traffic(c) as traffic:
        for victim in (await_replicas(c), *(one for one in c.cluster.processes if one.role == "registry")):
            gone = time.monotonic()
            victim.kill()
            c.cluster.start([victim])
            send, receive = traffic.went_on(gone, ROUTE_PERIOD + SECONDS)
            c.note += f"{victim.role}: send {send:.1f} s, receive {receive:.1f} s; "
