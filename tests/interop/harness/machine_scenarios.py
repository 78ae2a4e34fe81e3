"""Real clients of a cluster on three machines, which run either one server with peers or three separate services."""

import contextlib
import functools
import time

from agent import Producer
from classic_cluster_scenarios import ROUTE_PERIOD
from classic_consuming_scenarios import check_once, listen
from classic_flow import Flow
from classic_scenarios import classic_send
from context import SECONDS, check, ids
from machines import APPLICATION, FullCluster, MachineCluster, changing_members
from scenario import scenario
from traffic import TLS_BY_DEFAULT, Traffic

CLASSIC_CLIENTS = {"java-classic", "go-classic"}
OWN = {"own_server": True, "replicas": True}
OF_REPLACEMENTS = OWN | {"languages": TLS_BY_DEFAULT | CLASSIC_CLIENTS, "together": True, "alone": True, "long": True}


class Applications:
    """Producers and consumers of each kind, which sign their calls. All but the classic Go client speak TLS."""

    def __init__(self, c, running):
        self.c, self.official, self.classic = c, {}, {}
        for lang in sorted(TLS_BY_DEFAULT & c.pool.languages.keys()):
            self.official[lang] = running.enter_context(Traffic(c, agent=c.own_agent(lang, tls=True), **APPLICATION))
        for lang in sorted(CLASSIC_CLIENTS & c.pool.languages.keys()):
            agent, topic = c.own_agent(lang), c.topic(kind="mixed")
            # Go takes a name only as a URL.
            endpoint = ("http://" if lang == "go-classic" else "") + c.endpoint(agent)
            options = APPLICATION | {"endpoint": endpoint, "tls": lang != "go-classic"}
            flow = Flow(
                topic, Producer(agent, **options), [listen(c, c.group(), topic, agent=agent, **options)], c.random
            )
            self.classic[lang] = running.enter_context(flow)

    def await_more(self):
        now = time.monotonic()
        for lang, traffic in self.official.items():
            traffic.went_on(now, 2 * SECONDS, f"a replacement, with {lang}")
        for flow in self.classic.values():
            flow.went_on(now, 4 * ROUTE_PERIOD + SECONDS)

    def use(self, _):
        self.c.cluster.publish()


def check_replacements(c):
    with contextlib.ExitStack() as running:
        applications = Applications(c, running)
        begun = time.monotonic()
        changing_members.replace_all(c.cluster.machines, applications)
        for lang, traffic in applications.official.items():
            c.note += f"{lang}: {len(traffic.sent)} sent, longest {traffic.longest_pauses(begun)}; "
    for lang, traffic in applications.official.items():
        check(not traffic.failed, f"{len(traffic.failed)} sends of {lang} failed, first: {traffic.failed[:1]}")
    for lang, flow in applications.classic.items():
        came = flow.came()
        longest = max(came[one] - begun for one, (begun, _) in flow.sent.items())
        c.note += f"{lang}: {len(flow.sent)} sent, {flow.failed.total()} refused, latest after {longest:.1f} s; "
    c.cluster.check_log()


@scenario(cluster=functools.partial(FullCluster, changing_members.Peer), **OF_REPLACEMENTS)
def all_peers_are_replaced(c):
    """Three machines give way to ones with new addresses, with TLS, users and a log ten times the size of the disk. No
    healthy process restarts, nothing is lost, and no send of an official client fails."""
    check_replacements(c)


@scenario(cluster=functools.partial(FullCluster, changing_members.Machine), **OF_REPLACEMENTS)
def all_machines_with_separate_services_are_replaced(c):
    """The same with three processes on each machine."""
    check_replacements(c)


def check_one_member(c):
    topic, producer = c.topic(kind="mixed"), c.producer()
    groups = [c.group() for _ in range(3)]
    # The client asks for two routes at a time, so it would seldom move if its list had two entries.
    addresses = ";".join((2 * c.cluster.endpoints)[:3])
    plain = listen(c, groups[0], topic, endpoint=addresses)
    ordered = listen(c, groups[1], topic, endpoint=addresses, ordered=True)
    choosy = listen(c, groups[2], topic, "parity = 0", endpoint=addresses, sql=True)
    sent, end = [], time.monotonic() + 4 * ROUTE_PERIOD + 5

    while time.monotonic() < end:
        sent.append(classic_send(c, producer, topic, properties={"parity": str(len(sent) % 2)})[1])
        time.sleep(0.05)

    for consumer, wanted in ((plain, sent), (ordered, sent), (choosy, sent[::2])):
        check_once([consumer], wanted)
        unwanted = set(ids(consumer.deliveries())) - set(ids(wanted))
        check(not unwanted, f"{len(unwanted)} messages came that the filter does not take")
    for process in c.cluster.processes:
        check("duplicate_client_id" not in process.text(), f"{process.name} has taken one client for two")
    for group in groups:
        clients = c.cluster.control("group", "describe", group)["clients"]
        check(len(clients) == 1, f"the members are {clients}")
    c.note = f"{len(sent)} messages"


@scenario({"go-classic"}, cluster=functools.partial(MachineCluster, changing_members.Peer), **OWN)
def classic_go_is_one_member_at_all_peers(c):
    """The client moves to another of its addresses with each new route. Its group sees one member, no message comes
    twice, and its SQL filter holds."""
    check_one_member(c)


@scenario({"go-classic"}, **OWN)
def classic_go_is_one_member_at_all_registries(c):
    """The same with separate registries."""
    check_one_member(c)
