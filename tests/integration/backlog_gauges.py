"""What an autoscaler and an operator see of a backlog: its gauges, and whether more consumers would help."""

import signal
import time

from changing_members import SECONDS, Machines, Peer
from classic_consumer import FIRST
from console_client import LISTEN, WRITABLE, Api
from harness import case, check, same, until
from insight import consuming, standalone
from message_client import HTTP, Caller, handles, http_of
from stuck_members import SlowMember, repeating

AGE = "fulmar_broker_group_oldest_message_age_seconds"
DEAD_LETTERS = 'fulmar_broker_group_waiting_dead_letters{group="billing"}'
DELAYED = 'fulmar_broker_delayed_messages{topic="later"}'
LAG = 'fulmar_broker_group_lag_messages{group="billing",topic="t"}'
AGE_OF_BILLING = AGE + '{group="billing",topic="t"}'


def gauges(server):
    """Returns those of the four series that the server shows."""
    until(server._serving, SECONDS, "it says where its metrics are")
    samples = dict(line.rsplit(" ", 1) for line in server.http("/metrics")[1].splitlines())
    return {name: float(samples[name]) for name in (LAG, AGE_OF_BILLING, DEAD_LETTERS, DELAYED) if name in samples}


def await_leader(servers, wanted):
    """Returns the one server that shows any of the series, once it has the wanted figures."""

    def find():
        shown = [(server, figures) for server in servers if (figures := gauges(server))]
        return shown[0][0] if len(shown) == 1 and wanted.items() <= shown[0][1].items() else None

    return until(find, SECONDS, f"one server shows {wanted}")


@case("backlog gauges: they survive a killed leader and a restart of all, and go with their topic or group", gate=True)
def _(context):
    cluster = Machines(context, "--broker.receive.min_invisible_duration=1s", form=Peer)
    servers, ctl = [machine.server for machine in cluster.all], cluster.registry.ctl
    ctl("topic", "create", "later", "--type", "delay")
    ctl("group", "create", "billing", "--max-attempts", 1)
    ctl("send", "later", "--lines", "--delay", "1h", stdin="a\nb\nc\nd\n")
    ctl("send", "t", "--lines", stdin="a\nb\nc\n")
    with consuming(cluster.registry, "t", "billing", "--invisible=1s"):
        await_leader(servers, {DEAD_LETTERS: 3, LAG: 0, AGE_OF_BILLING: 0})
    ctl("group", "suspend", "billing")
    ctl("dlq", "dismiss", "billing", "--max", 1)
    before_send = time.monotonic()
    ctl("send", "t", "--lines", stdin="d\ne\nf\ng\nh\n")
    wanted = {LAG: 5, DEAD_LETTERS: 2, DELAYED: 4}
    old = await_leader(servers, wanted)
    until(lambda: gauges(old)[AGE_OF_BILLING] > 3, SECONDS, "the age grows")

    old.stop(signal.SIGKILL)

    others = [server for server in servers if server is not old]
    figures = until(lambda: gauges(others[0]) or gauges(others[1]), SECONDS, "the next leader's first figures")
    check(3 < figures[AGE_OF_BILLING] < time.monotonic() - before_send, figures)
    check(wanted.items() <= figures.items(), figures)

    for server in others:
        server.stop(signal.SIGKILL)
    for server in servers:
        server.launch()
    cluster.await_well()
    check(gauges(await_leader(servers, wanted))[AGE_OF_BILLING] > figures[AGE_OF_BILLING], "the age has grown")

    cluster.lead_with(next(one for one in cluster.all if not gauges(one.server)))
    leader = await_leader(servers, wanted)
    ctl("topic", "delete", "later", "--force")
    until(lambda: DELAYED not in gauges(leader), SECONDS, "the topic's series is gone")
    ctl("group", "delete", "billing", "--force")
    until(lambda: not gauges(leader), SECONDS, "the group's series are gone")


@case("backlog gauges: beyond the cap of series, counts add up and the oldest age is shown")
def _(context):
    server = context.server(LISTEN, WRITABLE, "--metrics.max_series=1")
    api, start = Api(server), time.monotonic()
    for name in "abcd":
        api.topic(name, "MIXED")
        api.group(name, name)
        api.send(name, "now")
        server.ctl("send", name, "later", "--delay", "1h")

    until(lambda: server.metric('fulmar_broker_delayed_messages{topic="other"}') == 3, 10, "the sum")
    until(lambda: server.metric(AGE + '{group="other"') > 2, 10, "the age")
    check(server.metric(AGE + '{group="other"') < time.monotonic() - start, "ages are not added up")


def await_limit(api, group, limit):
    end = time.monotonic() + 45
    while True:
        figures = api.figures(group)
        if found := [cause for cause in figures["causes"] if cause["arguments"].get("limit") == limit]:
            return found[0]
        check(time.monotonic() < end, "no cause has the limit", limit, figures["causes"], figures["readings"])
        time.sleep(0.5)  # sets the rate


@case("group why: more classic members are advised only while there are queues for them")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=2)
    for group in ("few", "enough"):
        api.group(group, "orders")
    for _ in range(4):
        api.send("orders", *"x" * 30)
    groups = {"a": "few", "b": "enough", "c": "enough", "d": "enough"}
    members = [SlowMember(server, group, ["orders"], client, start=FIRST) for client, group in groups.items()]

    def finish_one_each():
        for member in members:
            member.finish_one()

    with repeating(finish_one_each):
        check("More members help" in await_limit(api, "few", "members_with_queues")["remedy"], "the remedy")
        arguments = await_limit(api, "enough", "queues")["arguments"]
        same((arguments["members"], arguments["queues"]), ("3", "2"))
        check("More members cannot help" in server.ctl("group", "why", "enough"), "the text")


@case("group why: it names the member that holds everything while another has nothing")
def _(context):
    server = context.server(LISTEN, WRITABLE, HTTP)
    api, caller = Api(server), Caller(http_of(server))
    api.topic("orders")
    api.group("billing", "orders")
    api.send("orders", *"x" * 32)
    held = handles(caller.receive("orders", "billing", invisibleTime="5m"))

    def finish_one():
        caller("acknowledge", topic="orders", group="billing", receiptHandles=[held.pop(0)])

    with consuming(server, "orders", "billing", "--ack"), repeating(finish_one, 2):
        verdict = await_limit(api, "billing", "one_member")
    same(verdict["arguments"]["idle"], "1")
    check(verdict["arguments"]["holder"] in verdict["text"] and "cannot help" in verdict["remedy"], verdict)


@case("group why: more consumers are advised while all members are busy, and keys at their limit are named")
def _(context):
    server, api = standalone(context)
    api.topic("jobs", fairKey="tenant")
    api.group("busy", "jobs", maxPerMember=1)
    api.group("limited", "jobs", order="DELIVERY_ORDER_FAIR", maxPerKey=1)
    server.ctl("send", "jobs", "--lines", "--property", "tenant=acme", stdin="x\n" * 200)
    slow = ("--exec", "sleep 1", "--parallel", "4")

    with consuming(server, "jobs", "busy", *slow), consuming(server, "jobs", "limited", *slow):
        check("More consumers help" in await_limit(api, "busy", "members_busy")["remedy"], "the remedy")
        same(len(api.figures("busy")["readings"][0]["workers"]), 1, "the workers")
        await_limit(api, "limited", "keys")
        why = server.ctl("group", "why", "limited")
    check("--max-per-key" in why and "BUSIEST KEYS" in why and "acme" in why, why)
