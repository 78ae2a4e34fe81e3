"""A team without a client library. It sends over HTTP, and its members are HTTP callers or shell workers."""

from workers import HttpProducer, HttpWorker, ShellWorker

from . import steps
from .team import Team, expression

KINDS = ["http", "exec"]


class WorkerTeam(Team):
    def __init__(self, site, kind, seed):
        super().__init__(site, kind, seed)
        del self.topics[1:]
        self.traffic.start_producer = lambda: site.adopt(HttpProducer(site.http_addresses))

    def start_member(self, killable=False, **options):
        [(topic, tags)] = self.reads.items()
        wish = (self.group, topic, expression(tags))
        if self.language == "http":
            member = HttpWorker(self.site.http_addresses, *wish, **options)
        else:
            member = ShellWorker(self.site.cluster, *wish, **options)
        return self.join(self.site.adopt(member), options)

    def draw_steps(self, long):
        return [steps.begin, *self.random.sample(STEPS, len(STEPS) if long else 3)]


STEPS = [
    Team.roll_out,
    steps.add_tag,
    steps.scale_to_zero,
    steps.kill_consumer,
    steps.kill_leader,
    steps.add_queues,
    steps.reset_back,
    steps.reset_forward,
    steps.fail_once,
]
