#!/usr/bin/env python3
"""The written part of the manual stays short enough to be read: the pages of docs/ that docs/README.md lists outside
its section Reference. Code counts; comments, the targets of links and the rules of tables do not."""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools" / "manual"))
import pages

DOCS = ROOT / "docs"
MOST_WORDS = 40_000


def words_of(text):
    text = re.sub(r"\]\([^)]*\)", "]", pages.COMMENT.sub("", text))
    return sum(1 for word in text.split() if re.search(r"\w", word))


def main():
    assert words_of('# One\n<!-- no\nwords -->\n| [two](a.md "no word") |\n|---|\n```\nthree = 4\n```\n') == 4
    sections = pages.contents_of(DOCS / "README.md")
    del sections["Reference"]
    written = {page for rows in sections.values() for page in rows.values() if page.is_relative_to(DOCS)}
    counts = sorted((words_of(page.read_text(encoding="utf-8")), page.relative_to(ROOT)) for page in written)
    total = sum(words for words, _ in counts)
    if total > MOST_WORDS:
        print(*(f"{words:6,} {page}" for words, page in counts), sep="\n")
    print(f"{len(counts)} written pages have {total:,} words, and may have {MOST_WORDS:,}")
    return 0 if 0 < total <= MOST_WORDS else 1


if __name__ == "__main__":
    sys.exit(main())
