"""Pages show every setting with the value in force, take the units of fulmarctl, and export all definitions."""

import shlex

from browser import opened
from console_client import LISTEN, WRITABLE, Api
from harness import case, same


@case("settings: the page shows what removes messages, and the server's value where a topic has none")
def _(context):
    limits = ["--broker.quota.topic_messages=900", "--broker.quota.group_bytes=1MiB", "--broker.retention.bytes=10GiB"]
    server = context.server(LISTEN, WRITABLE, *limits)
    server.ctl("topic", "create", "plain", "--max-bytes=2MiB", "--keep-unconsumed=14d", "--replication=leader")
    server.ctl("topic", "create", "prices", "--compact=on")
    server.ctl("group", "create", "billing")
    with opened(context, Api(server).address, "topics?name=plain") as tab:
        settings = tab.page.get_by_role("region", name="Settings")
        tab.sees(
            "Keep messages for3d (the server's setting)",
            "the server keeps 10GiB of all topics together",
            "Capacity (unconsumed bytes)2MiB",
            "Keep unconsumed messages for14d",
            "ReplicationOn the leader before the answer",
            "Quota (messages / s)900 (the server's setting)",
            within=settings,
        )
        tab.screenshot("settings-in-force")
        tab.go("topics?name=prices")
        tab.sees("Until a later message has the same key", "latest of each keyYes", within=settings)
        tab.go("groups?name=billing")
        tab.sees("Quota (bytes / s)1MiB (the server's setting)", "classic consumers use their own", within=settings)


@case("settings: the dialog takes the units of fulmarctl, and means the same by them")
def _(context):
    server = context.server(LISTEN, WRITABLE)
    api = Api(server)
    for name in ("orders", "twin"):
        api.topic(name)
    typed = {
        "Keep messages for": "14d",
        "Time to live": "1d12h",
        "Dedup window": "1.1m",
        "Keep at most (bytes)": "10GiB",
        "Capacity (unconsumed bytes)": "1.5Gi",
        "Quota (bytes / s)": "60M",
    }
    with opened(context, api.address, "topics?name=orders") as tab:
        tab.click("Settings")
        for label, text in typed.items():
            tab.fill(label, text)
        command = shlex.split(tab.dialog.locator("pre").inner_text())
        tab.confirm("Change 6 settings")
        server.ctl(*("twin" if word == "orders" else word for word in command[1:]))
        orders, twin = (api("DescribeTopic", name=name)["topic"] for name in ("orders", "twin"))
        for field in ("retention", "messageTtl", "dedupWindow", "capacity", "quota"):
            same(orders[field], twin[field], field)
        same((orders["retention"]["time"], orders["retention"]["bytes"]), ("1209600s", str(10 << 30)))
        tab.go("topics")
        for choice, flags in (("For this cluster", []), ("Without shards, for another cluster", ["--without-shards"])):
            tab.click("Export definitions")
            same(tab.download(choice, "menuitem").decode(), server.ctl("export", *flags))
