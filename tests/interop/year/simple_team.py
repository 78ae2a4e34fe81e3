"""A team whose application asks for messages itself, with a simple consumer of gRPC."""

import threading

from agent import AgentError, SimpleConsumer

from . import steps
from .team import Team, expression

LANGUAGE = "java"
INVISIBLE_MS = 10_000
PAUSE_SECONDS = 0.3  # after each answer if it is slow, and after a call that has failed


class Poller:
    """A simple or lite pull consumer with the loop of its application, which pauses for `seconds` after each answer."""

    def __init__(self, team):
        subscriptions = {topic: expression(tags) for topic, tags in team.reads.items()}
        self.site, self.acknowledges, self.seconds = team.site, not team.is_classic, PAUSE_SECONDS * team.is_slow
        self.client = team.site.start(SimpleConsumer, team.language, team.group, subscriptions)
        self.name, self._seen, self._stops = self.client.name, [], threading.Event()
        self._thread = threading.Thread(target=self._poll, daemon=True)
        self._thread.start()

    def _poll(self):
        while not self._stops.wait(self.seconds):
            try:
                for message in self.client.receive(8, INVISIBLE_MS):
                    self._seen.append(message)
                    if self.acknowledges:
                        self.client.ack(message)
            except AgentError:  # the rest of that answer comes again
                self._stops.wait(PAUSE_SECONDS)

    def deliveries(self):
        return list(self._seen)

    def stop(self):
        self.kill()
        self.site.stop(self.client)

    def kill(self):
        self._stops.set()
        self._thread.join()


class SimpleTeam(Team):
    def __init__(self, site, seed):
        super().__init__(site, LANGUAGE, seed, name="simple")

    def start_member(self):
        return self.join(self.site.adopt(Poller(self)))

    def draw_steps(self, long):
        return [steps.begin, *self.random.sample(STEPS, len(STEPS) if long else 3)]


STEPS = [steps.add_topic, steps.add_tag, steps.scale_to_zero, steps.kill_leader, steps.reset_back, steps.reset_forward]
