"""Checks that need no browser."""

import re

from console_client import settings_of
from harness import ROOT, case, check, same


@case("every problem and every cause of lag has a Chinese text", gate=True)
def _(context):
    tables = "".join(
        (ROOT / "services" / name).read_text()
        for name in (
            "admin/problem_kinds.cc",
            "insight/lag_causes.cc",
            "insight/stuck_causes.cc",
            "insight/message_problems.cc",
        )
    )
    codes = set(re.findall(r'"(\w+)",\s+(?:Severity|v1::Finding)::', tables))
    translated = set(
        re.findall(r"^  (\w+): \[", (ROOT / "services/console/web/src/text/zh-findings.ts").read_text(), re.MULTILINE)
    )
    check(codes, "no code was found")
    same(codes ^ translated, set(), "codes that only one side has")


@case("every cause of lag and every problem of messages has a short label in both languages", gate=True)
def _(context):
    rules = "".join(path.read_text() for path in (ROOT / "services/insight").glob("*.cc"))
    codes = set(re.findall(r'"(\w+)",\s+v1::Finding::', rules))
    check("receives_refused" in codes, "the codes were not found")
    for language in ("en", "zh"):
        text = (ROOT / f"services/console/web/src/text/{language}.ts").read_text()
        labels = text.split("\n  causes: {\n")[1].split("\n  },")[0]
        same(codes ^ set(re.findall(r'^    (\w+): "', labels, re.MULTILINE)), set(), f"codes or labels in {language}")


@case("every setting of topics and groups has its place on the page", gate=True)
def _(context):
    text = (ROOT / "services/console/web/src/changes/fields.ts").read_text()
    shared, topic, group = re.split(r"^  (?:topic|group): \[$", text, flags=re.MULTILINE)
    for kind, rows in (("Topic", topic), ("Group", group)):
        shown = {tuple(re.findall(r"\w+", path)) for path in re.findall(r'path: \[(".*?)\]', shared + rows)}
        same(settings_of(kind) ^ shown, set(), f"settings of a {kind} that only the API or only fields.ts has")
