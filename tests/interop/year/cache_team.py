"""A team with a group of `--mode broadcast`. Its one member is replaced under the same host name."""

from . import steps
from .team import Team


def begin(team):
    steps.create_topics(team)
    team.command("group", "create", team.group, "--retry-delays", "1s", "--mode", "broadcast")
    team.traffic.start()
    team.scale(team.size)


class CacheTeam(Team):
    size = 1
    holds_messages = False  # an absent broadcast client holds nothing

    def __init__(self, site, seed):
        super().__init__(site, "java", seed, name="cache")

    def start_member(self):
        """Each client has a balance of its own."""
        member = super().start_member()
        self.judge.recount(self.traffic.take_number())
        return member

    def draw_steps(self, long):
        return [begin, steps.forget_to_start, *self.random.sample(STEPS, len(STEPS) if long else 1)]


STEPS = [steps.kill_leader, steps.add_queues, steps.reset_back]
