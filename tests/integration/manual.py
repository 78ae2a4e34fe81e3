"""The tutorial prints what it says, and the pages that repeat programs or their help are current."""

import os
import re
import subprocess

from harness import ROOT, SANITIZED, case, check

DOCS = ROOT / "docs"
MESSAGE_ID = re.compile(r"\b[0-9A-F]{34}\b")
TIME = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z")


def steps_of(page):
    """Each command, with the output that the page shows for it."""
    blocks = re.findall(r"```console\n(.*?)```", page, re.DOTALL)
    return [step.split("\n", 1) for block in blocks for step in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]]


def comparable(output, ids):
    """Without times, and with ids numbered as they first appear, so that a wrong message is still noticed."""
    numbered = MESSAGE_ID.sub(lambda found: f"ID{ids.setdefault(found[0], len(ids))}", output)
    return TIME.sub("TIME", numbered).split()


def follow(context, server, page):
    steps = steps_of(page)
    check(any("dlq retry" in command for command, _ in steps), "the tutorial does not reach the dead letters")
    environment = {**os.environ, "PATH": f"{context.bin}:{os.environ['PATH']}", "FULMAR_ENDPOINT": server.endpoint}
    shown_ids, real_ids = {}, {}
    for command, shown in steps:
        done = subprocess.run(
            ["bash", "-c", f"{command} 2>&1"], env=environment, capture_output=True, text=True, timeout=120, check=False
        )
        check(
            done.returncode == 0 and comparable(done.stdout, real_ids) == comparable(shown, shown_ids),
            f"$ {command}\nended with {done.returncode} and printed\n{done.stdout}but docs/tutorial.md says\n{shown}",
        )


# The gate runs this case as a part of its own, before all others.
@case("docs/tutorial.md: every command prints what the page says, with shorter waits")
def _(context):
    page = (DOCS / "tutorial.md").read_text().replace("--invisible 10s", "--invisible 1s")
    follow(context, context.server("--broker.receive.min_invisible_duration=1s"), page)


@case("docs/tutorial.md: every command prints what the page says, word for word")
def _(context):
    follow(context, context.server(), (DOCS / "tutorial.md").read_text())


@case("docs/commands.md is what the programs say for --help", gate=True)
def _(context):
    programs = ROOT / "build/release/bin" if SANITIZED else context.bin  # the sanitizers' build lacks one of them
    command = [ROOT / "tools/manual/write-commands", "--check", "--bin", programs]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    check(done.returncode == 0, done.stdout + done.stderr)


@case("docs/programs.md shows the programs that the tests of the official clients run", gate=True)
def _(context):
    shown = dict(re.findall(r"\(snippets/(\S+)\):\n\n```\w+\n(.*?)```", (DOCS / "programs.md").read_text(), re.DOTALL))
    for path in (DOCS / "snippets").glob("[Hh]ello.*"):
        check(shown.pop(path.name, None) == path.read_text(), f"docs/programs.md must show all of {path}")
    check(not shown, "not in docs/snippets:", *shown)
