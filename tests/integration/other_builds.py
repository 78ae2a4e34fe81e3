"""The same sources, built with other libraries or for another processor, share data and clusters with this build.

The cases only exist where FULMAR_OTHER_SERVER names that build's `fulmar`.
"""

import os
import shutil
import signal

from checked_queues import MessageGroups, Messages
from harness import SMALL_SEGMENTS, Server, case, check, until
from replicas import FILL_SECONDS, Cluster

OTHER = os.environ.get("FULMAR_OTHER_SERVER")


class EitherBuild(Server):
    is_other = False

    def command(self):
        own, *arguments = super().command()
        return [OTHER if self.is_other else own, *arguments]

    def restart(self, is_other, sign=signal.SIGTERM, lose=None):
        """`lose`: a folder below the data folder that is deleted first."""
        if self.process:
            self.stop(sign)
        if lose:
            shutil.rmtree(self.data / lose)
        self.is_other = is_other
        return self.start()

    def has_logged(self, name):
        return any(event["event"] == name for event in self.events())


class BothBuilds(Cluster):
    def server(self, role, address, *flags):
        return EitherBuild(self.context, *SMALL_SEGMENTS, *flags, role=role, endpoint=address)


def each_goes_on_with_the_data_of_the_other(first_is_other, context):
    server = EitherBuild(context, *SMALL_SEGMENTS).restart(first_is_other)
    plain, ordered = Messages(server), MessageGroups(server)
    server.ctl("topic", "create", "later", "--type", "delay")
    for sign in (signal.SIGTERM, signal.SIGTERM, signal.SIGKILL, signal.SIGKILL):
        delayed = server.json("send", "later", "tomorrow", "--delay", "24h")
        server.restart(not server.is_other, sign)
        server.ctl("recall", "later", delayed["recallHandle"])
        plain.add_and_check()
        ordered.add_and_check()


def replicas_of_both_fill_each_other_and_lead(context):
    cluster = BothBuilds(context, offsets=3)
    plain, ordered = Messages(cluster.registry), MessageGroups(cluster.registry)
    for offset in cluster.offsets[:2]:
        offset.restart(is_other=True)
    cluster.lead_with(0)

    # Each begins empty, takes the index of the one before, and leads.
    for place, is_other in ((1, True), (2, False)):
        broker = cluster.brokers[place].restart(is_other, lose="broker")
        until(lambda place=place: cluster.follows(place), FILL_SECONDS, "it has everything")
        check(broker.has_logged("store_taken"), broker.text()[-2000:])
        cluster.lead_with(place)
        plain.add_and_check()
        ordered.add_and_check()


if OTHER:
    for name, is_other in (("this one", False), ("the other", True)):

        @case(f"other builds: each goes on with the data of the other, which {name} began")
        def _(context, is_other=is_other):
            each_goes_on_with_the_data_of_the_other(is_other, context)

    case("other builds: replicas of both fill each other, and lead in turn")(replicas_of_both_fill_each_other_and_lead)
