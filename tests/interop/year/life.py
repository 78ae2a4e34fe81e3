"""One year: the seed draws a cluster, and deals the steps to the teams, which take them side by side."""

import concurrent.futures
import random
import threading

import server
from context import Failure

from . import channel_team, steps, worker_team
from .shared_site import BROKER_SETTINGS, Site
from .team import Interrupted, Team

LANGUAGES = ["java", "go", "cpp", "java-classic", "go-classic"]
MODES = ["standalone", "standalone", "gateway", "gateway", "gateway", "split", "split", "replicas"]
PREVIOUS_FORMAT = 2
BEGINNING = threading.Lock()  # years begin one at a time, or a new JVM would not get enough processor time


def deal(chance, long, is_final):
    """The steps of each language. A short year has every quick step once."""
    deck = 2 * steps.QUICK + steps.SLOW if long else list(steps.QUICK)
    deck += [] if is_final else [steps.finalize]
    chance.shuffle(deck)
    return {language: deck[place :: len(LANGUAGES)] for place, language in enumerate(LANGUAGES)}


def draw_channel_team(site, languages, seed):
    """None if its language takes no part, or if the programs are too old."""
    language = random.Random(f"{seed}/language of channels").choice(channel_team.LANGUAGES)
    if language not in languages or "channel" not in site.run("--help").stdout:
        return None
    return channel_team.ChannelTeam(site, language, seed)


def draw_worker_teams(site, languages, seed, long):
    """They take part whenever our own C++ client does, unless the programs are too old. A short year has one of them."""
    if "cpp" not in languages or "--exec" not in site.run("receive", "--help").stdout:
        return []
    site.http_addresses = list(site.cluster.listen_for_http())
    kinds = worker_team.KINDS if long else [random.Random(f"{seed}/kind of workers").choice(worker_team.KINDS)]
    return [worker_team.WorkerTeam(site, kind, seed) for kind in kinds]


def work(team, its_steps):
    """Before each step, the team waits until it has got all that it is owed."""
    for step in its_steps:
        try:
            team.catch_up()
            team.step = step.__name__
            team.note(team.step.upper())
            step(team)
        except Interrupted:
            return
        except Exception as error:
            team.site.has_failed.set()
            team.note(f"FAILED: {error}")
            team.keep_evidence()
            kind = "ordered" if team.is_ordered else "concurrent"
            raise Failure(f"{team.name}, {kind}, in or after {team.step}: {error}") from error


def side_by_side(mode, teams, steps_of):
    with concurrent.futures.ThreadPoolExecutor(len(teams)) as threads:
        jobs = [threads.submit(work, team, steps_of(team)) for team in teams]
    teams[0].site.cluster.check_alive()
    if failures := [str(job.exception()) for job in jobs if job.exception()]:
        raise Failure(f"{mode}: {' | '.join(failures)}")


def live(seed, options, languages, pool, folder, clusters):
    """Returns a summary, or raises Failure. Its cluster is added to `clusters`, so that a signal can end it."""
    chance = random.Random(seed)
    mode, is_final = chance.choice(MODES), not options.long or chance.random() < 0.8
    dealt = deal(chance, options.long, is_final)
    cluster = server.Cluster(mode, options.bin, folder, broker_settings=BROKER_SETTINGS)
    for process in cluster.processes:
        if not is_final and process.role in ("standalone", "offset"):
            process.command.append(f"--offset.first_format_version={PREVIOUS_FORMAT}")
    clusters.append(cluster)
    # Go's gRPC consumer needs almost half a minute to stop, so most supervisors do not wait for it.
    site = Site(cluster, pool, grace_seconds=60 if options.long and chance.random() < 0.25 else 2)
    teams = [Team(site, language, seed) for language in languages]
    if lite := is_final and draw_channel_team(site, languages, seed):
        teams.append(lite)
        dealt[lite.name] = lite.draw_steps(options.long)
    for workers in draw_worker_teams(site, languages, seed, options.long):
        teams.append(workers)
        dealt[workers.name] = workers.draw_steps(options.long)
    try:
        with BEGINNING:
            cluster.start()
            site.await_servers()
            side_by_side(mode, teams, lambda team: [channel_team.begin if team is lite else steps.begin])
        side_by_side(mode, teams, lambda team: [*dealt[team.name], steps.end])
    finally:
        for team in teams:
            team.traffic.stop()
        site.close()
        cluster.close()
    count = sum(len(dealt[team.name]) for team in teams)
    return f"{mode}{' with channels' if lite else ''}, {count} steps, {sum(len(team.traffic.sent) for team in teams)} messages"
