"""Redrives and searches through today's registry, while some brokers still run the last release."""

import functools
import json

from classic_client import Client
from harness import NOT_FINAL, Context, case, check, same, until
from lost_copies import fail_all
from released_programs import last_release
from retries import DEAD
from shards import MOVE_SECONDS, Shards


def mixed_shards(context: Context) -> Shards:
    """The shard "old" runs the last release. The shard "new" and everything else run today's programs."""
    shards = Shards(context, "new", offset_flags=[NOT_FINAL])
    today, context.bin = context.bin, last_release()
    shards.brokers["old"] = shards.add("old")
    context.bin = today
    return shards


def create_topic(shards: Shards, name: str, where: list[str], *flags: str) -> None:
    shards.ctl("topic", "create", name, "--queues", 1, "--shards", ",".join(where), *flags)
    until(lambda: sorted(shards.places(name)) == sorted(where), MOVE_SECONDS, f"{name} has its routes")


def with_letters(context: Context, **bodies: list[str]) -> Shards:
    """Group g has given up these messages of topic t, on each of the named shards."""
    shards = mixed_shards(context)
    create_topic(shards, "t", list(bodies))
    shards.ctl("group", "create", "g")
    for name, own in bodies.items():
        Client(shards.brokers[name]).store("t", [body.encode() for body in own])
        fail_all(shards.brokers[name], len(own), delay_level=DEAD)
    count = sum(map(len, bodies.values()))
    until(lambda: len(shards.registry.lines("dlq", "list", "g")) == count, MOVE_SECONDS, "dead letters")
    return shards


def redrive(shards: Shards, *flags: str) -> str:
    return str(shards.ctl("dlq", "redrive", "g", *flags).splitlines()[-1])


def numbered(prefix: str, count: int) -> list[str]:
    return [f"{prefix}-{number}" for number in range(count)]


@case("mixed releases: a redrive sends the letters of both shards once, and in their order", older=True)
def _(context: Context) -> None:
    letters = {name: numbered(name, 20) for name in ("old", "new")}
    shards = with_letters(context, **letters)

    check(redrive(shards, "--dry-run").startswith("40 would"), "the preview")
    same(redrive(shards), "40 redriven")

    got = [one["body"] for one in shards.receive("t", "g", 40)]
    same({name: [body for body in got if body.startswith(name)] for name in letters}, letters)
    same(redrive(shards), "0 redriven", "a second run")
    same(sum(shards.places("t").values()), 80, "originals and copies")


def check_redrive_across(source: str, target: str, context: Context) -> None:
    """A broker of 0.4.0 takes only the first letter of a run, both to store it and to mark it as sent."""
    letters = numbered(source, 40)
    shards = with_letters(context, **{source: letters})
    create_topic(shards, "elsewhere", [target], "--type", "normal", "--max-messages", "25")

    first = shards.registry.run_ctl("dlq", "redrive", "g", "--to", "elsewhere")

    check("25 redriven" in first.stdout and "repeat" in first.stderr, first)
    shards.ctl("topic", "update", "elsewhere", "--max-messages", 100)
    same(redrive(shards, "--to", "elsewhere"), "15 redriven")
    same(redrive(shards, "--to", "elsewhere"), "0 redriven", "a further run")
    same([one["body"] for one in shards.receive("elsewhere", "e", 40)], letters)
    same(shards.places("elsewhere"), {target: 40})


for way in (("old", "new"), ("new", "old")):
    case(f"mixed releases: letters go from the {way[0]} shard to the {way[1]} one, up to a refusal", older=True)(
        functools.partial(check_redrive_across, *way)
    )


def pages_of(shards: Shards, *search: str) -> tuple[list[str], str]:
    """Returns the bodies of all pages, and what the last one has said."""
    found: list[str] = []
    page: list[str] = []
    while True:
        done = shards.registry.run_ctl("--output", "json", "message", "find", "t", "--max", 7, *search, *page)
        same(done.returncode, 0, done.stderr)
        found += [json.loads(line)["body"] for line in done.stdout.splitlines()]
        if "--page" not in done.stderr:
            return found, done.stderr
        page = done.stderr.split("there may be more: ")[1].split()


@case("mixed releases: the pages of a search meet every message of both shards once", older=True)
def _(context: Context) -> None:
    shards = mixed_shards(context)
    create_topic(shards, "t", ["old", "new"])
    sent = numbered("m", 24)
    ids = []
    for number, body in enumerate(sent):
        broker = shards.brokers["old" if number % 3 else "new"]
        ids.append(broker.json("send", "t", body, "--key", "k", "--property", f"n={number}")["messageId"])

    same(pages_of(shards)[0], sent, "by time")
    same(pages_of(shards, "--key", "k")[0], sent[::-1], "by key")
    same(pages_of(shards, "--sql", "n > 3")[0], sent[4:], "by a filter")
    same([shards.registry.lines("message", "get", one)[0]["body"] for one in ids[:2]], sent[:2], "by id")


@case("mixed releases: a list of delayed messages repeats none, and says so if it cannot go on", older=True)
def _(context: Context) -> None:
    shards = mixed_shards(context)
    create_topic(shards, "t", ["old", "new"], "--type", "delay")
    sent = numbered("m", 24)
    for number, body in enumerate(sent):
        shards.brokers["old" if number % 3 else "new"].ctl("send", "t", body, "--delay", f"{number + 1}h")

    found, said = pages_of(shards, "--delayed")

    same(found, sent[:7], "the first page")
    check("more" in said, said)
    same([one["body"] for one in shards.registry.lines("message", "find", "t", "--delayed", "--max", 100)], sent)
