"""Slow jobs: how much a member holds, and what a crash costs. The checks count jobs, and leave times to the benchmark."""

import concurrent.futures
import math
import time

import server
from context import SECONDS, check, wait_until
from jobs import (
    CLIENTS,
    KILLS,
    LISTENERS,
    MOST_HELD,
    Crew,
    most_at_work,
    most_crashes,
    number_of,
    rounds_of,
    usually_at_work,
)
from scenario import scenario

ATTEMPTS = 3


def crew_of(c, work_ms, **settings):
    c.cluster.await_registries()
    return Crew(c.cluster, c.pool, c.lang, c.name("jobs"), work_ms, **settings)


def impatient_server(binaries, folder, _):
    """It notices a crash after 3 s instead of 25."""
    return server.Cluster("standalone", binaries, folder, broker_settings={"client": {"silence": "3s"}})


def await_jobs(worker, count):
    wait_until(lambda: len(worker.deliveries()) >= count, f"a worker has not begun {count} jobs", 2 * SECONDS)


def check_attempts(crew):
    again = sorted({number_of(one) for one in crew.deliveries() if one.attempt > 1 and one.tag != KILLS})
    check(not again, f"{len(again)} innocent jobs have lost an attempt, such as {again[:5]}")


def await_end(crew):
    wait_until(crew.is_done, "jobs are left", 4 * SECONDS)


@scenario(CLIENTS, own_server=True, cluster=impatient_server, standalone=True, long=True)
def a_message_that_kills_takes_no_other_with_it(c):
    """One message ends the process each time. It is found in few rounds, and its 100 neighbours survive."""
    with crew_of(c, 1000, topic=["--queues=1"], group=[f"--max-attempts={ATTEMPTS}"]) as crew:
        crew.send(10)
        [killer] = crew.send(1, KILLS)
        crew.send(90)
        most, deadline = most_crashes(MOST_HELD, ATTEMPTS), time.monotonic() + 10 * SECONDS

        crew.start(killable=True)
        while not crew.is_done():
            check(time.monotonic() < deadline, f"jobs are left after {len(crew.workers)} lives of the worker")
            if crew.workers[-1].has_crashed():
                check(len(crew.workers) <= most, f"it has caused {len(crew.workers)} crashes")
                crew.start(killable=True)
            time.sleep(0.5)

        check(crew.dead_letters() == [killer], f"{crew.dead_letters()} are dead letters instead of {killer}")
        crashes, rounds = crew.numbers().count(killer), rounds_of(crew.deliveries(), crew.work_ms)
        c.note = f"{crashes} crashes, {rounds} rounds"
        check_attempts(crew)
        check(crashes >= ATTEMPTS, f"it has had only {crashes} attempts")
        check(rounds <= 100 // LISTENERS + 2 * most, f"the jobs took {rounds} rounds")


@scenario(CLIENTS, own_server=True, cluster=impatient_server, standalone=True)
def an_innocent_kill_costs_little(c):
    """The successor needs few more rounds than the jobs do, and none of them has lost an attempt."""
    with crew_of(c, 1000, group=[f"--max-attempts={ATTEMPTS}"]) as crew:
        crew.send(200)
        victim = crew.start(killable=True)
        await_jobs(victim, 3 * LISTENERS)

        victim.kill()
        successor = crew.start()
        await_end(crew)

        jobs, repeated = successor.deliveries(), len(crew.numbers()) - crew.sent
        rounds = rounds_of(jobs, crew.work_ms)
        c.note = f"{repeated} jobs again, {rounds} rounds for {len(jobs)}"
        check(repeated <= 2 * LISTENERS, f"{repeated} jobs were done twice")
        most_rounds = math.ceil(len(jobs) / LISTENERS) + math.ceil(math.log2(MOST_HELD))
        check(rounds <= most_rounds, f"{len(jobs)} jobs took {rounds} rounds instead of {most_rounds}")
        check_attempts(crew)
        check(not crew.dead_letters(), f"{crew.dead_letters()} are dead letters")


@scenario(CLIENTS, standalone=True, gateway=True)
def work_goes_to_whoever_can_do_it(c):
    """A slow worker holds little and stays busy. Two that join get work, and its stop leaves the rest to them."""
    with crew_of(c, 2000) as crew:
        crew.send(500)
        first, held = crew.start(), []

        def has_done_four_rounds():
            held.append(crew.described()["inFlight"])
            check(held[-1] <= MOST_HELD, f"a worker with {LISTENERS} listeners holds {held[-1]} jobs")
            time.sleep(0.4)
            return len(first.deliveries()) >= 4 * LISTENERS

        wait_until(has_done_four_rounds, "the first worker gets too few jobs", 2 * SECONDS)
        newcomers = crew.start_together(2)
        for newcomer in newcomers:
            await_jobs(newcomer, LISTENERS)
        before_stop = first.deliveries()
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            stop = thread.submit(first.stop)
            await_end(crew)
        stop.result()

        begun = len(first.deliveries()) - len(before_stop)
        c.note = f"held {max(held)}, began {begun} after its stop"
        check(begun <= MOST_HELD, f"the first worker began {begun} jobs after it was told to stop")
        for jobs in (before_stop, *(newcomer.deliveries() for newcomer in newcomers)):
            busy = usually_at_work(jobs, crew.work_ms)
            check(busy >= 0.9 * LISTENERS, f"only {busy} of {LISTENERS} listeners were busy")
        check_attempts(crew)


@scenario(CLIENTS, standalone=True)
def many_listeners_stay_busy(c):
    """A worker with 64 listeners, which the server cannot know of, gets work for all of them."""
    threads = 64
    with crew_of(c, 5000) as crew:  # On a busy machine, starting so many programs takes seconds.
        crew.send(10 * threads)
        worker = crew.start(threads)
        await_jobs(worker, 6 * threads)

        busy = usually_at_work(worker.deliveries()[2 * threads :], crew.work_ms)
        c.note = f"{busy} busy"
        check(busy >= 0.9 * threads, f"only {busy} of {threads} listeners were busy")


@scenario(CLIENTS, standalone=True, gateway=True, gate=("standalone go",))
def a_member_holds_the_number_that_its_group_sets(c):
    """With `--max-per-member 3`, each of two workers has three jobs at a time, and never more."""
    with crew_of(c, 300, group=["--max-per-member=3"]) as crew:
        crew.send(600)
        workers = crew.start_together(2)
        for worker in workers:
            await_jobs(worker, 12)

        most = [most_at_work(worker.deliveries(), crew.work_ms) for worker in workers]
        check(most == [3, 3], f"the workers had {most} jobs at a time")
