"""Whatever a message holds is shown as it is, and stays text."""

import base64
import csv
import gzip
import io
import json
import zlib

from browser import opened
from console_client import message
from harness import case, check, same
from insight import standalone
from playwright.sync_api import expect

MARKUP = '<b id="markup">bold</b>'
LARGE = b"0123456 " * ((4 << 20) // 8 - 1) + b"the end."
BODIES = {
    "markup": MARKUP.encode(),
    "formula": b"=1+1",
    "arabic": "مرحبا بالعالم!".encode(),
    "gbk": "订单已发货".encode("gbk"),
    "number": b'{"id":9223372036854775807,"price":1.10}',
    "large": LARGE,
}


def with_bodies(context):
    _, api = standalone(context)
    api.topic("odd")
    for name, body in BODIES.items():
        api.store([message("odd", body, {MARKUP: MARKUP}, messageId=name, keys=["@SUM(1)", MARKUP], tag=MARKUP)])
    return api


@case("markup, right-to-left text, invalid UTF-8, 64-bit numbers, packed and 4 MiB bodies are shown correctly")
def _(context):
    api = with_bodies(context)
    for packer in (gzip, zlib):
        api.send("odd", packer.compress(packer.__name__.encode()), messageId=packer.__name__, bodyEncoding="GZIP")
    with opened(context, api.address, "messages?topic=odd") as tab:
        tab.sees(MARKUP, "=1+1", "(binary)", "(compressed)", "4 MiB")
        body = tab.page.get_by_role("region", name="Body")

        def shows(name, *texts):
            tab.go(f"messages?topic=odd&message={name}")
            tab.sees(*texts, within=body)

        shows("markup", MARKUP)
        expect(tab.page.locator("#markup")).to_have_count(0)
        shows("arabic", "مرحبا بالعالم!")
        expect(body).to_have_css("unicode-bidi", "plaintext")
        shows("number", '"id": 9223372036854775807', '"price": 1.10')
        shows("gbk", BODIES["gbk"].hex(" "))
        tab.dialog.get_by_text("GBK", exact=True).click()
        tab.sees("订单已发货", within=body)
        shows("large", "0123456")
        tab.click("64")
        tab.sees("the end.", within=body)
        check(tab.download("Download") == LARGE, "the download")
        shows("gzip", "gzip")
        shows("zlib", "zlib")


@case("exports have whole bodies, and no cell of the CSV is a formula")
def _(context):
    with opened(context, with_bodies(context).address, "messages?topic=odd") as tab:
        tab.click("Export 6")
        table = tab.download("CSV", "menuitem").decode("utf-8-sig")
        tab.click("Export 6")
        lines = [json.loads(line)["message"] for line in tab.download("JSON Lines", "menuitem").splitlines()]
    check(
        {line["systemProperties"]["messageId"]: base64.b64decode(line["body"]) for line in lines} == BODIES,
        "JSON Lines",
    )
    csv.field_size_limit(2 * len(LARGE))
    rows = {row["id"]: row for row in csv.DictReader(io.StringIO(table))}
    same((rows["formula"]["body"], rows["formula"]["keys"]), ("'=1+1", f"'@SUM(1) {MARKUP}"))
    same((rows["markup"]["body"], len(rows["large"]["body"])), (MARKUP, len(LARGE)))
    same((rows["gbk"]["encoding"], base64.b64decode(rows["gbk"]["body"])), ("base64", BODIES["gbk"]))
