"""Exported messages can be used: by a program, and in a real spreadsheet."""

import base64
import csv
import io
import json
import re
import shutil
import subprocess
import xml.etree.ElementTree as xml
import zlib

from browser import opened
from console_client import message
from dead_letter_views import let_die
from harness import Skip, case, check, same
from insight import standalone

FORMULAS = ["=2+3", "+2", "-2+3", "@SUM(1)", " =2+3", "x;=2+3;y", "x\t=2+3\ty", "x\n=2+3\ny", 'x;"=2+3";y', "x;\n=2+3;"]
NUMBERS = ["007123", "1E5", "1.10", "1,000", "123456789012", "9223372036854775807", "5%", "$5", "(5)", "1 1/2"]
DATES = ["1/2", "2027-01-31", "2027-01-31T12:00:00", "12:30", "3 PM", "Mar 1", "TRUE", "#N/A"]
PLAIN = ["4711", "order-17", "01A4C2F09B7E5D33", '{"a":[1,-2]}', "订单;发货"]
TEXTS = [*FORMULAS, *NUMBERS, *DATES, *PLAIN, "'quoted", "x;'y"]
SEPARATORS = {"commas": "44", "semicolons": "59", "tabs": "9", "all three": "44/59/9"}


def unguarded(cell):
    """As the manual says it."""
    return re.sub(r"(^|[;\t\r\n])'", r"\1", cell)


def exported_texts(context):
    _, api = standalone(context)
    api.topic("odd")
    api.store([message("odd", text, keys=[text] if text.isprintable() else []) for text in reversed(TEXTS)])
    with opened(context, api.address, "messages?topic=odd") as tab:
        tab.click(f"Export {len(TEXTS)}")
        return tab.download("CSV", "menuitem")


def rows_of(table):
    return list(csv.DictReader(io.StringIO(table.decode("utf-8-sig"), newline="")))


@case("export: no separator makes a formula of a text, and a program gets each text back")
def _(context):
    table = exported_texts(context)

    bodies = [row["body"] for row in rows_of(table)]
    same(sorted(map(unguarded, bodies)), sorted(TEXTS))
    same(set(bodies) & set(TEXTS) - {"'quoted", "x;'y"}, set(PLAIN), "texts without an apostrophe")
    for separator in ",;\t":
        rows = csv.reader(io.StringIO(table.decode("utf-8-sig"), newline=""), delimiter=separator)
        same([cell for row in rows for cell in row if re.match(r"\s*[=+@-]", cell)], [], f"with {separator!r}")


def opened_in_calc(context, table, separators):
    """The cells of each row as (type, formula, text), once LibreOffice has guessed all that it can."""
    program = shutil.which("soffice")
    if program is None:
        raise Skip("LibreOffice Calc is not installed (tools/install-deps spreadsheet)")
    path = context.dir / "table.csv"
    path.write_bytes(table)
    guesses = f"CSV:{separators},34,76,1,,1033,false,true,false,false,false,0,true"
    profile = f"-env:UserInstallation={(context.dir / 'calc').as_uri()}"
    command = [program, profile, "--headless", f"--infilter={guesses}", "--convert-to", "fods", path]
    subprocess.run(command, cwd=context.dir, check=True, capture_output=True, timeout=300)

    def cell_of(element):
        named = {key.partition("}")[2]: value for key, value in element.attrib.items()}
        return named.get("value-type"), named.get("formula"), "\n".join("".join(line.itertext()) for line in element)

    return [cell_of(cell) for cell in xml.parse(path.with_suffix(".fods")).iterfind(".//{*}table-cell")]


@case("export: in LibreOffice Calc, text stays text, whatever separates the cells")
def _(context):
    control = opened_in_calc(context, b'"=2+3","007123"\r\n', SEPARATORS["commas"])
    same([(bool(formula), text) for _, formula, text in control], [(True, "5"), (False, "7123")], "without a guard")
    table = exported_texts(context)

    for name, separators in SEPARATORS.items():
        cells = opened_in_calc(context, table, separators)
        same([cell for cell in cells if cell[1]], [], f"formulas with {name}")
        same(
            {text for kind, _, text in cells if kind not in ("string", None)} - {"4711"}, set(), f"numbers with {name}"
        )
        if "44" in separators:
            same(set(NUMBERS + DATES + PLAIN) - {unguarded(text) for *_, text in cells}, set(), f"lost with {name}")


@case("export: dead letters have their original topic and their state, and compressed bodies are unpacked")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    text, lz4 = "text " * 2000, b"\x04\x22\x4d\x18 which no browser unpacks"
    api.send("orders", "plain", tag="dismissed")
    api.send("orders", zlib.compress(text.encode()), tag="zlib", bodyEncoding="GZIP")
    let_die(server, "orders", "acct", 2)
    api.send("%DLQ%acct", lz4, tag="lz4", bodyEncoding="GZIP")
    with opened(context, api.address, "dead-letters?name=acct") as tab:
        tab.sees("Waiting", within=tab.row("dismissed"))
        server.ctl("dlq", "dismiss", "acct", "--tag", "dismissed")
        tab.sees("Sent again or dismissed", within=tab.row("plain"))
        tab.click("Export 3")
        rows = {row["tag"]: row for row in rows_of(tab.download("CSV", "menuitem"))}
        tab.click("Export 3")
        lines = [json.loads(line) for line in tab.download("JSON Lines", "menuitem").splitlines()]

    def cells(tag):
        return [rows[tag][name] for name in ("original_topic", "state", "encoding", "body")]

    same(cells("dismissed"), ["orders", "handled", "text", "plain"])
    check(cells("zlib") == ["orders", "waiting", "text", text], rows["zlib"])
    same(cells("lz4"), ["", "waiting", "compressed+base64", base64.b64encode(lz4).decode()])
    same(sorted(line["deadLetterState"].split("_")[-1] for line in lines), ["HANDLED", "WAITING", "WAITING"])
