"""One year: the seed draws a cluster, and deals steps to the teams, which take them side by side.

Holidays and emergencies follow.
"""

import concurrent.futures
import random
import subprocess
import threading
import time

import server
from context import Failure, check

from . import (
    cache_team,
    channel_team,
    classic_teams,
    emergencies,
    held_team,
    holidays,
    job_team,
    newcomers,
    remedies,
    simple_team,
    steps,
    worker_team,
)
from .shared_site import BROKER_SETTINGS, Site
from .team import Interrupted, Team

LANGUAGES = ["java", "go", "cpp", "java-classic", "go-classic"]
MODES = ["standalone", "standalone", "gateway", "gateway", "gateway", "split", "split", "replicas"]
PEERS = 0.3  # the share of the years that have three peers instead
PREVIOUS_FORMAT = 4
BEGINNING = threading.Lock()  # years begin one at a time, or a new JVM would not get enough processor time


def deal(chance, long, is_final, cures):
    """The steps of each language. A short year has every quick step once, and one remedy."""
    deck = 2 * steps.QUICK + steps.SLOW if long else list(steps.QUICK)
    deck += [] if is_final else [steps.finalize]
    deck += chance.sample(cures, len(cures) if long else min(1, len(cures)))
    chance.shuffle(deck)
    return {language: [steps.begin, *deck[place :: len(LANGUAGES)]] for place, language in enumerate(LANGUAGES)}


def draw_guests(site, languages, seed, takes_all, is_final):
    """The teams with other kinds of clients, as far as their language takes part and the programs are new enough.

    A short year has the channels, one team of workers, and one of the rest.
    """

    def some(teams, what):
        return teams if takes_all or not teams else [random.Random(f"{seed}/{what}").choice(teams)]

    guests = []
    language = random.Random(f"{seed}/language of channels").choice(channel_team.LANGUAGES)
    if language in languages and "channel" in site.run("--help").stdout:
        guests.append(channel_team.ChannelTeam(site, language, seed))
    if "cpp" in languages and "--exec" in site.run("receive", "--help").stdout:
        site.http_addresses = list(site.cluster.listen_for_http())
        guests += [worker_team.WorkerTeam(site, kind, seed) for kind in some(worker_team.KINDS, "kind of workers")]
    has_java = {"java", "java-classic"} <= set(languages)
    others = (
        [*classic_teams.KINDS, held_team.HeldTeam, simple_team.SimpleTeam, cache_team.CacheTeam] if has_java else []
    )
    can_be_fair = is_final and "--fair-key" in site.run("topic", "create", "--help").stdout
    if can_be_fair and {*job_team.LANGUAGES} <= set(languages):
        others.append(job_team.JobTeam)
    return guests + [kind(site, seed) for kind in some(others, "guest")]


def chosen(drawn, options):
    return [step for step in drawn if step.__name__ in (options.step or [step.__name__])]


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
            team.site.fail()
            team.note(f"FAILED: {error}")
            team.keep_evidence()
            kind = "ordered" if team.is_ordered else "concurrent"
            raise Failure(f"{team.name}, {kind}, in or after {team.step}: {str(error) or repr(error)}") from error


def side_by_side(mode, teams, steps_of):
    with concurrent.futures.ThreadPoolExecutor(len(teams)) as threads:
        jobs = [threads.submit(work, team, steps_of(team)) for team in teams]
    teams[0].site.cluster.check_alive()
    if failures := [str(job.exception()) for job in jobs if job.exception()]:
        raise Failure(f"{mode}: {' | '.join(failures)}")


def live_through(mode, operator, emergency):
    """Afterwards, every team must get what it is owed, and new messages too."""
    operator.site.note("operator", emergency.__name__.upper())
    for team in operator.teams:
        team.step = emergency.__name__
    try:
        emergency(operator)
    except Exception as error:
        raise Failure(f"{mode}: the operator, in {emergency.__name__}: {error}") from error
    operator.site.back_since = time.monotonic()

    def go_on(team):
        emergencies.keep_sending(team)

    go_on.__name__ = f"the time after {emergency.__name__}"
    side_by_side(mode, operator.teams, lambda _: [go_on])


def live_on(mode, operator, plans, later_steps, options):
    """The holidays, and the steps in which the server has to guess."""
    teams = operator.teams
    for plan_of in holidays.rounds({team: chosen(plans[team.name], options) for team in teams}):
        holidays.announce(operator.site, teams, restarts=options.long and teams[0].random.random() < 0.5)
        side_by_side(mode, teams, lambda team, plan_of=plan_of: [plan_of[team], steps.catch_up])
    side_by_side(mode, teams, lambda team: [*chosen(later_steps.get(team.name, []), options), steps.catch_up])
    for emergency in chosen([emergencies.prune_definitions], options):
        live_through(mode, operator, emergency)


def draw_mode(chance, seed, programs):
    mode = chance.choice(MODES)
    its_help = subprocess.run([programs / "fulmar", "--help-all"], capture_output=True, text=True, check=False).stdout
    return "peers" if "--peers" in its_help and random.Random(f"{seed}/peers").random() < PEERS else mode


def live(seed, options, languages, pool, folder, clusters, has_own_world):
    """Returns a summary, or raises Failure. Its cluster is added to `clusters`, so that a signal can end it."""
    chance = random.Random(seed)
    mode, is_final = draw_mode(chance, seed, options.bin), not options.long or chance.random() < 0.8
    cluster = server.Cluster(mode, options.bin, folder, broker_settings=BROKER_SETTINGS)
    for process in cluster.processes:
        if not is_final and process.role in ("standalone", "offset"):
            process.command.append(f"--offset.first_format_version={PREVIOUS_FORMAT}")
    clusters.append(cluster)
    # Go's gRPC consumer needs almost half a minute to stop, so most supervisors do not wait for it.
    is_patient = options.long and random.Random(f"{seed}/supervisor").random() < 0.25
    site = Site(cluster, pool, grace_seconds=60 if is_patient else 2)
    can_undelete = "undelete" in site.run("topic", "--help").stdout
    dealt = deal(chance, options.long, is_final, remedies.STEPS * can_undelete)
    guests = draw_guests(site, languages, seed, options.long or options.team, is_final)
    dealt |= {team.name: team.draw_steps(options.long) for team in guests}
    hosts = [Team(site, language, seed) for language in languages]
    plans = holidays.deal(hosts, guests, options.long, random.Random(f"{seed}/holidays"))
    later_steps = newcomers.deal(hosts, options.long, random.Random(f"{seed}/newcomers"))
    teams = [team for team in hosts + guests if team.name in (options.team or [team.name])]
    check(teams, f"the seed has drawn no team called {options.team}")
    operator = emergencies.Operator(site, teams, random.Random(f"{seed}/operator"))
    try:
        with BEGINNING:
            cluster.start()
            site.await_servers()
            side_by_side(mode, teams, lambda team: dealt[team.name][:1])
        side_by_side(mode, teams, lambda team: [*chosen(dealt[team.name][1:], options), steps.catch_up])
        if not is_final:  # the team that was to do it may not take part
            operator.command("--timeout=20s", "cluster", "finalize")
        live_on(mode, operator, plans, later_steps, options)
        for emergency in chosen(emergencies.draw(mode, options.long, has_own_world, operator.random), options):
            live_through(mode, operator, emergency)
        side_by_side(mode, teams, lambda _: [steps.end])
    finally:
        for team in teams:
            team.traffic.stop()
        site.close()
        cluster.close()
    count, sent = sum(len(dealt[team.name]) for team in teams), sum(len(team.traffic.sent) for team in teams)
    return f"{mode} with {', '.join(team.name for team in teams)}; {count} steps, {sent} messages"
