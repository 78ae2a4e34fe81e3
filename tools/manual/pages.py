"""Reads the links and anchors of Markdown pages, for the site, the generated pages and tests/checks."""

import collections
import os
import pathlib
import re
import urllib.parse
from dataclasses import dataclass

FENCED = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)
CODE = re.compile(r"`[^`\n]*`")
TARGET = re.compile(r"""\]\(([^)\s]+)(?: "[^"]*")?\)|^\[[^\]]+\]: +(\S+)$""", re.MULTILINE)


@dataclass(frozen=True)
class Link:
    line: int
    written: str
    file: pathlib.Path
    anchor: str


def without(pattern: re.Pattern[str], text: str) -> str:
    """Keeps the line breaks, so that line numbers stay right."""
    return pattern.sub(lambda found: "\n" * found[0].count("\n"), text)


def prose_of(page: pathlib.Path) -> str:
    return without(COMMENT, without(FENCED, page.read_text(encoding="utf-8")))


def links_of(page: pathlib.Path) -> list[Link]:
    """Those to files and pictures of the repository, not those to other sites."""
    text = without(CODE, prose_of(page))
    links = []
    for found in TARGET.finditer(text):
        written = found[1] or found[2]
        address = urllib.parse.urlsplit(written)
        if not address.scheme:
            file = os.path.normpath(page.parent / urllib.parse.unquote(address.path)) if address.path else page
            links.append(Link(text.count("\n", 0, found.start()) + 1, written, pathlib.Path(file), address.fragment))
    return links


def anchor_of(heading: str) -> str:
    """As code hosts make it: "Node.js and `npm`" becomes "nodejs-and-npm"."""
    words = re.sub(r"\]\([^)]*\)", "", heading.strip().lower())
    return re.sub(r"[^\w -]", "", words).replace(" ", "-")


def anchors_of(page: pathlib.Path) -> set[str]:
    text = prose_of(page)
    anchors = set(re.findall(r'<a id="([^"]+)"', text))
    headings = collections.Counter(map(anchor_of, re.findall(r"^#+ (.+)$", text, re.MULTILINE)))
    for anchor, count in headings.items():
        anchors |= {anchor, *(f"{anchor}-{number}" for number in range(1, count))}
    return anchors


def contents_of(page: pathlib.Path) -> dict[str, dict[str, pathlib.Path]]:
    """For each section of a table of contents, the titles and pages in the first column of its rows."""
    contents = {}
    for section in prose_of(page).split("\n## ")[1:]:
        rows = re.findall(r"^\| \[([^\]]+)\]\(([^)#]+)\)", section, re.MULTILINE)
        contents[section.split("\n")[0]] = {
            title: pathlib.Path(os.path.normpath(page.parent / to)) for title, to in rows
        }
    return contents
