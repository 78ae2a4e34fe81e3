#!/usr/bin/env python3
"""docs/status-codes.md has every problem code of the source with its severity, and no other.

Also shows that a difference would be noticed.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = "docs/status-codes.md"
# The rows of admin::ProblemKind, and the constants of insight::Cause.
IN_SOURCE = re.compile(r'\{\s*"(\w+)",\s*(?:Severity::k|(?:v1::)?Finding::)(\w+),')
ON_PAGE = re.compile(r"^\| `(\w+)` \| (\w+) \| \S", re.MULTILINE)


def differences(source: str, page: str) -> list[str]:
    wanted = {(code, severity.lower()) for code, severity in IN_SOURCE.findall(source)}
    listed = set(ON_PAGE.findall(page.partition("\n## Problem codes\n")[2]))
    return [f"{PAGE} lacks {code} ({severity})" for code, severity in sorted(wanted - listed)] + [
        f"{PAGE} has {code} ({severity}), but the source does not" for code, severity in sorted(listed - wanted)
    ]


def main() -> None:
    files = [path for module in ("admin", "insight") for path in (ROOT / "services" / module).rglob("*")]
    source = "".join(
        path.read_text(encoding="utf-8") for path in files if path.suffix in (".cc", ".h") and "_test" not in path.stem
    )
    page = (ROOT / PAGE).read_text(encoding="utf-8")
    if found := differences(source, page):
        sys.exit("\n".join(found))
    planted = [
        (source + '{"planted", Severity::kNote, "text", "remedy"}', page),
        (source + 'constexpr Cause kPlanted{\n    "planted", v1::Finding::NOTE, "text", "remedy"};', page),
        (source, page + "| `planted` | note | It is not in the source |\n"),
        (source, page.replace("| degraded |", "| note |", 1)),
    ]
    if not all(differences(*pair) for pair in planted):
        sys.exit("a planted difference is not noticed")
    print(f"{PAGE} has all {len(set(IN_SOURCE.findall(source)))} problem codes")


if __name__ == "__main__":
    main()
