"""Each command and each kind of consumer in the manual takes part in the year, or has a reason here why it does not."""

import ast
import itertools
import pathlib
import re
import unittest

YEAR = pathlib.Path(__file__).resolve().parent
DOCS = YEAR.parents[2] / "docs"
RUNNERS = {"command", "offline", "run", "ask"}  # the methods that take the words of a command

REASONS = {
    "it changes nothing in a cluster": """
        topic groups, topic top, group list, group top, subscription list, channel list, client list, message get, message find,
        message trace, ledger get, transaction list, cluster check, cluster history,
        cluster access, doctor, acl show, acl ask, acl explain, acl new-user, support-bundle, completion, config, health,
        backup list, backup verify, check-bucket, self-test, mirror check, mirror status""",
    "it changes only what a server logs": "log-level",
    "it only writes certificates, users and configuration": "secure, secure kubernetes",
    "it starts a server": "standalone, registry, broker, offset, throwaway",
    "`node replace` makes the same calls": "shard add, shard promote, shard remove, shard replace",
    "it gives up data without a copy, so the judge could demand nothing": "shard accept-loss",
    "it writes only into a topic of its own, as any producer does": "restore-topic",
    "it is a consumer or producer that needs another system, and has a model of its own": "archive",
}
# For each column of docs/promises.md: words of the year's source that start such a consumer.
CONSUMERS = {
    "gRPC push": "PushConsumer",
    "gRPC simple": "class SimpleTeam",
    "stream": '"cpp"',
    "HTTP": "HttpWorker",
    "Java push": '"java-classic"',
    "Go push": '"go-classic"',
    "ordered": '"ordered"',
    "lite pull": "class PullTeam",
    "mixed": "class MixedTeam",
}
# For each section of docs/repair.md: the step that follows it, or why there is none.
EMERGENCIES = {
    "Commands that change a data folder": "def rebuild_index",
    "A shard or the offset service does not serve": "def lose_majority",
    "Replace a node": "def replace_machine",
    "A full disk": "def fill_disks",
    "A failing disk": "def fail_writes",
    "A slow disk": "def slow_down_disk",
    "A bad network": "def lose_large_packets",
    "A wrong clock": "def set_clock_ahead",
    "Rebuild an index": "def rebuild_index",
    "Mistakes": None,  # a server with a wrong configuration never joins
}


def sources():
    return [path.read_text() for path in sorted(YEAR.glob("*.py")) if not path.name.endswith("_test.py")]


def commands_in(page):
    """Those that do something themselves, without the program's name."""
    named = re.findall(r"^#+ fulmar(?:ctl)? (.+)$", page, re.MULTILINE)
    groups = {name.split()[0] for name in named if " " in name} - {"backup", "secure"}
    return set(named) - groups


def drawn_in(source):
    """The first one and two words of each command that it runs."""
    drawn = set()
    for call in ast.walk(ast.parse(source)):
        if isinstance(call, ast.Call) and getattr(call.func, "attr", None) in RUNNERS:
            given = [one.value for one in itertools.takewhile(lambda one: isinstance(one, ast.Constant), call.args)]
            words = [word for word in given if isinstance(word, str) and not word.startswith("-")]
            drawn |= {" ".join(words[:1]), " ".join(words[:2])}
    return drawn


def excused():
    return {" ".join(name.split()) for names in REASONS.values() for name in names.split(",")}


def unaccounted(page):
    return sorted(commands_in(page) - excused() - set().union(*map(drawn_in, sources())))


class CoverageTest(unittest.TestCase):
    page = (DOCS / "commands.md").read_text()

    def test_each_command_has_a_step_or_a_reason(self):
        self.assertEqual(unaccounted(self.page), [], "give each a step in tests/interop/year, or a reason in this file")

    def test_a_new_command_is_noticed(self):
        self.assertEqual(unaccounted(self.page + "\n### fulmarctl topic fold\n"), ["topic fold"])

    def test_no_reason_is_left_over(self):
        drawn = set().union(*map(drawn_in, sources()))
        self.assertEqual(sorted(excused() - commands_in(self.page) | excused() & drawn), [])

    def test_each_emergency_takes_part(self):
        self.assertEqual(re.findall(r"^## (.+)$", (DOCS / "repair.md").read_text(), re.MULTILINE), list(EMERGENCIES))
        self.assertEqual([step for step in EMERGENCIES.values() if step and step not in "".join(sources())], [])

    def test_each_kind_of_consumer_takes_part(self):
        table = (DOCS / "promises.md").read_text().partition("| Column | Consumer |\n")[2].partition("\n\n")[0]
        self.assertEqual([row.split("|")[1].strip() for row in table.splitlines()[1:]], list(CONSUMERS))
        self.assertEqual([kind for kind, words in CONSUMERS.items() if words not in "".join(sources())], [])


if __name__ == "__main__":
    unittest.main()
