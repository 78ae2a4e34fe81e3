"""All rows: the page that shows them, and what they must cover."""

import re

from harness import ROOT

from promise_table import channel_rows, command_rows, fair_rows, group_rows, message_rows, topic_rows
from promise_table.table import COLUMNS

SECTIONS = [message_rows.ROWS, topic_rows.ROWS, group_rows.ROWS, command_rows.ROWS, channel_rows.ROWS, fair_rows.ROWS]
ROWS = [row for section in SECTIONS for row in section]
PATH = ROOT / "docs" / "promises.md"
HEAD = """# Promises to every kind of consumer

What each kind of message, [setting](topics.md) and command means for each kind of consumer. **yes**: the promise holds. **limit**: the client
itself cannot keep it. **refused**: the command fails and says why. Numbers refer to the [notes](#notes).

This page is made from [tests](../tests/promise_table/README.md), which try the cells at the level of the protocols and with real clients.
[Known limits](limits.md#order-and-repeats) lists the events after which an order can still break.
"""


def _table(head, rows):
    return "".join(f"| {' | '.join(cells)} |\n" for cells in [head, ["---"] * len(head), *rows])


def _code(names):
    return ", ".join(f"`{name}`" for name in names)


def text():
    notes = list(dict.fromkeys(note.text for row in ROWS for note in row.notes))

    def cells(row):
        return [f"{note.word} ({notes.index(note.text) + 1})" if note else "yes" for note in map(row.note, COLUMNS)]

    parts = [HEAD, _table(["Column", "Consumer"], COLUMNS.items())]
    for section in SECTIONS:
        rows = [[_code(row.names), row.run.__doc__, *cells(row)] for row in section]
        parts += [f"## {section.title}\n", _table(["In `fulmarctl`", "Promise", *COLUMNS], rows)]
    parts += ["## Notes\n", "".join(f"{number}. {note}\n" for number, note in enumerate(notes, 1))]
    others = [[_code(names), why] for why, names in command_rows.WITHOUT_CONSUMERS.items()]
    return "\n".join([*parts, "## Commands without a row\n", _table(["Commands", "Why"], others)])


def named():
    lists = [*(row.names for row in ROWS), *command_rows.WITHOUT_CONSUMERS.values()]
    return {name for names in lists for name in names}


def offered(fulmarctl):
    """Its commands, and the options and choices for messages, topics and groups. `fulmarctl` returns what it prints."""
    commands = re.findall(r'"([^"]+)"\) place=', fulmarctl("completion", "bash"))
    names = {one for one in commands if not any(other.startswith(one + " ") for other in commands)}
    for command in (["send"], ["topic", "create"], ["topic", "update"], ["group", "create"], ["group", "update"]):
        for option, choices in re.findall(
            r"^  (?:-\w,)?(--(?!help)[\w-]+)(?: TEXT:\{(.*?)\})?", fulmarctl(*command, "--help"), re.MULTILINE
        ):
            is_switch = "off" in choices.split(",")
            names |= {
                f"{command[0]} {option} {choice}".strip() for choice in ([""] if is_switch else choices.split(","))
            }
    return names


if __name__ == "__main__":
    PATH.write_text(text())
