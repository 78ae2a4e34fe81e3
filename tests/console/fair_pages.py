"""Fair groups: their settings, and the keys that have the backlog."""

from browser import opened
from fair_settings import send_of, settings
from harness import Context, case, same
from insight import standalone
from playwright.sync_api import expect

MARKUP = "<img src=x> `fulmarctl` **key**"


@case("fair: the settings are made in the forms, and the group's page shows the busiest keys as text")
def _(context: Context) -> None:
    server, api = standalone(context)
    with opened(context, api.address, "topics") as tab:
        tab.click("Create topic")
        tab.fill("Name", "t")
        tab.fill("Key for fair groups", "tenant")
        tab.confirm("Create topic")
        tab.sees("Key for fair groupsThe property tenant")
        tab.go("groups")
        tab.click("Create group")
        tab.fill("Name", "g")
        tab.dialog.get_by_label("Order", exact=True).select_option("fair")
        tab.fill("Limit for each key (fair groups)", "2")
        tab.fill("Limit for each push consumer", "8")
        tab.confirm("Create group")
        same(settings(server), ("tenant", "fair", 2, 8))

        send_of(server, "acme", 50)
        send_of(server, MARKUP, 7)
        server.ctl("send", "t", "no property")
        server.ctl("receive", "t", "--group", "g", "--max", 32, "--invisible", "1h")
        keys = tab.page.get_by_role("region", name="Keys with the largest backlog")
        expect(keys.get_by_role("row")).to_have_text(
            ["KeyTopicWaitingAt work", "acmet482", f"{MARKUP}t52", "Without a keyt01"], timeout=20_000
        )
        expect(keys.locator("img, code")).to_have_count(0)
        tab.check_accessible()
        tab.screenshot("fair-keys")

        tab.go("topics?name=t")
        tab.click("Settings")
        tab.fill("Key for fair groups", "message-group")
        tab.confirm("Change 1 setting")
        tab.sees("Key for fair groupsThe message group")

    with opened(context, api.address, "groups?name=g", locale="zh-CN") as tab:
        tab.sees("堆积最多的 Key", "acme", "无 Key")
