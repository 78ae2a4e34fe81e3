"""Groups with `--order fair`. Each scenario runs with both kinds of keys."""

from context import SECONDS, check, in_parallel, wait_until
from job_scenarios import await_end, await_jobs, crew_of
from jobs import CLIENTS, LISTENERS, most_at_work, number_of
from scenario import ALL, scenario

NEXT_DELIVERIES = 100  # A quiet key's message is among so many.
LIMIT = 3
# For each kind of key: the topic's setting, and the fields of a message with that key.
KEYS = {
    "--type=fifo": lambda key: {"messageGroup": key},
    "--fair-key=tenant": lambda key: {"properties": {"tenant": key}},
}


def position_of(crew, number):
    def has_come():
        numbers = crew.numbers()
        check(number in numbers or len(numbers) < crew.sent // 2, f"{crew.name}: a quiet key waits for the busy one")
        return number in numbers

    wait_until(has_come, f"{crew.name}: the job of a quiet key does not come", 2 * SECONDS)
    return crew.numbers().index(number)


def take_turns(c, setting, **options):
    """Quiet keys come next, whether their jobs are older than the worker or not. The busy key gets all listeners."""
    with crew_of(c, 1000, topic=[setting], group=["--order=fair"], **options) as crew:
        busy = crew.send(1000, **KEYS[setting]("busy"))
        quiet = [crew.send_with_client(**KEYS[setting](f"quiet-{number}")) for number in range(3)]

        await_jobs(crew.start(), LISTENERS)
        places = [position_of(crew, number) for number in quiet]
        late, begun = crew.send_with_client(**KEYS[setting]("late")), len(crew.numbers())
        places.append(position_of(crew, late) - begun)
        c.note += f"{places} "
        check(max(places) < NEXT_DELIVERIES, f"{setting}: the jobs of quiet keys came after {places} others")

        def is_shared():
            jobs = [[one for one in worker.deliveries() if number_of(one) in busy] for worker in crew.workers]
            most = [most_at_work(some, crew.work_ms) for some in (*jobs, jobs[0] + jobs[1])]
            return most[0] == most[1] == LISTENERS < most[2]

        crew.start()
        wait_until(is_shared, f"{setting}: the busy key does not get all listeners of two workers")


def keep_limit(c, setting, **options):
    """Each of two keys has three jobs at work, and never more, although they lie in several queues."""
    with crew_of(c, 300, topic=[setting], group=["--order=fair", f"--max-per-key={LIMIT}"], **options) as crew:
        crew.start_together(2)
        keys = {
            key: {*crew.send(15, **KEYS[setting](key)), crew.send_with_client(**KEYS[setting](key))} for key in "ab"
        }
        await_end(crew)

        for key, numbers in keys.items():
            most = most_at_work([one for one in crew.deliveries() if number_of(one) in numbers], crew.work_ms)
            check(most == LIMIT, f"{setting}: the key {key} had {most} jobs at work")
        check(len(crew.numbers()) == crew.sent, f"{setting}: jobs came twice: {sorted(crew.numbers())}")


def be_fair(c, **options):
    parts = [(part, setting) for part in (take_turns, keep_limit) for setting in KEYS]
    in_parallel([lambda part=part, setting=setting: part(c, setting, **options) for part, setting in parts])


@scenario(CLIENTS, standalone=True, gateway=True, gate=("standalone cpp",))
def workers_get_keys_in_turns(c):
    """A quiet key comes next, a lone busy key gets all workers, and the limit for a key holds."""
    be_fair(c)


@scenario(ALL, standalone=True)
def simple_consumers_get_keys_in_turns(c):
    """The same with simple consumers."""
    be_fair(c, pulls=True)


@scenario({"http"}, own_server=True, standalone=True, gateway=True)
def http_callers_get_keys_in_turns(c):
    """The same over HTTP."""
    be_fair(c, http_addresses=c.cluster.open_http())
