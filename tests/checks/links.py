#!/usr/bin/env python3
"""Every link leads to a file and a heading that exist: in pages, in messages of the programs, and in alerts.

tests/checks/links.py              checks the repository; addresses of other sites are not visited
tests/checks/links.py --self-test  shows that each kind of broken link is found
"""

import functools
import pathlib
import re
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools" / "manual"))
import pages

ALERTS = "helm/fulmar/files/alerts.yaml"
CHART = "helm/fulmar/"
MENTION = re.compile(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?")
# As in: see "Larger volumes" in the chart's UPGRADING.md
CHART_SECTION = re.compile(r"""\\?"([A-Z][\w ]+)\\?" in (?:the chart's )?([A-Z]+\.md)""")
# The programs and the chart of the last release send users to these pages and headings.
RELEASED = [
    "docs/alerts.md#fulmarstalled",
    "docs/architecture.md#threads",
    "docs/archive.md#messages-that-the-database-rejects",
    "docs/archive.md#watching-it",
    "docs/backup.md#make-a-backup",
    "docs/backup.md#when-a-backup-fails",
    "docs/clients.md",
    "docs/console.md",
    "docs/cpp-client.md",
    "docs/deploy.md",
    "docs/deploy.md#on-openshift",
    "docs/formats.md",
    "docs/from-rocketmq.md#delays",
    "docs/grpcurl.md",
    "docs/http-api.md",
    "docs/http-messages.md",
    "docs/ledger.md",
    "docs/metrics.md",
    "docs/on-call.md#a-group-loses-messages",
    "docs/on-call.md#clients-are-refused",
    "docs/on-call.md#transactions-stay-open",
    "docs/operations.md",
    "docs/performance.md",
    "docs/production.md",
    "docs/repair.md#a-failing-disk",
    "docs/repair.md#a-full-disk",
    "docs/repair.md#a-shard-or-the-offset-service-does-not-serve",
    "docs/repair.md#a-wrong-clock",
    "docs/repair.md#rebuild-an-index",
    "docs/repair.md#replace-a-node",
    "docs/restore.md#a-log-that-has-lost-data-says-so",
    "docs/restore.md#after-a-restore",
    "docs/restore.md#restore-a-backup",
    "docs/restore.md#stop-waiting-for-a-shard",
    "docs/scaling.md#more-shards",
    "docs/security.md",
    "docs/shell.md",
    "docs/sql-filters.md",
    "docs/status-codes.md",
    "docs/storage.md#when-the-storage-fails",
    "docs/stream.md",
    "docs/tokens.md#keys",
    "docs/topics.md#what-is-set-aside",
    "docs/transactions.md#parked",
    "docs/upgrading.md#what-has-changed-since-030",
    "docs/zones.md#move-a-replica",
]

anchors_of = functools.cache(pages.anchors_of)


def problem_of(file, anchor):
    if not file.exists():
        return "there is no such file"
    if anchor and file.suffix == ".md" and anchor not in anchors_of(file):
        return f"{file.name} has no heading for #{anchor}"
    return None


def links_in_source(root, name):
    text = (root / name).read_text(encoding="utf-8", errors="replace")

    def link(found, file, anchor):
        return pages.Link(text.count("\n", 0, found.start()) + 1, found[0], root / file, anchor)

    links = [link(found, found[1], found[2]) for found in MENTION.finditer(text)] if "docs/" in text else []
    if name.startswith(CHART):
        links += [link(found, CHART + found[2], pages.anchor_of(found[1])) for found in CHART_SECTION.finditer(text)]
    if name == ALERTS:  # an operator looks an alert up by its name
        links += [link(found, "docs/alerts.md", found[1].lower()) for found in re.finditer(r"alert: (\w+)", text)]
    return links


def check(root, names, released=()):
    """Returns the number of links, and a line for each that is broken."""
    count = 0
    broken = [
        f"{link} is gone, but released versions name it"
        for link in released
        if problem_of(root / link.partition("#")[0], link.partition("#")[2])
    ]
    for name in names:
        for link in pages.links_of(root / name) if name.endswith(".md") else links_in_source(root, name):
            count += 1
            if problem := problem_of(link.file, link.anchor):
                broken.append(f"{name}:{link.line}: {link.written}: {problem}")
    return count, broken


def self_test():
    good = {
        "docs/a.md": '# A\n## Node.js, `npm`\n## A\n<a id="old"></a>\n```\n# code\n[x](gone.md)\n```\n`[x](gone.md)`\n',
        "docs/b.md": "[1](a.md#nodejs-npm) [2](a.md#a-1) [3](../docs/a.md#old) [4](https://example.com/gone.md)\n",
        "docs/alerts.md": "### Known\n",
        CHART + "UPGRADING.md": "## Larger volumes\n",
        CHART + "good.tpl": r'fail "see \"Larger volumes\" in UPGRADING.md, or docs/a.md#old"',
    }
    bad = {
        "docs/file.md": "[`x`](gone.md)",
        "docs/picture.md": "![x](gone.png)",
        "docs/anchor.md": "[x](a.md#code)",
        "docs/own.md": "[two\nlines](#gone)",
        "docs/reference.md": "[x]: gone.md",
        "page.cc": 'Error("see docs/gone.md")',
        "heading.cc": 'Error("see docs/a.md#gone")',
        CHART + "bad.tpl": r'fail "see \"Smaller volumes\" in UPGRADING.md"',
        ALERTS: "- alert: Known\n- alert: Unknown\n",
    }
    with tempfile.TemporaryDirectory() as folder:
        root = pathlib.Path(folder)
        for name, text in (good | bad).items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        _, broken = check(root, good | bad, ["docs/a.md", "docs/a.md#old", "docs/moved.md", "docs/a.md#moved"])
    assert [re.split("[: ]", line)[0] for line in broken] == ["docs/moved.md", "docs/a.md#moved", *bad], broken
    print(f"{len(broken)} kinds of broken links are found")
    return 0


def main():
    listed = subprocess.run(
        ["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    names = [name for name in listed.stdout.splitlines() if (ROOT / name).is_file()]
    count, broken = check(ROOT, [name for name in names if name != "tests/checks/links.py"], RELEASED)
    print(*broken, f"{count} links, {len(broken)} broken", sep="\n")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(self_test() if sys.argv[1:] == ["--self-test"] else main())
