"""Lite topics and their channels."""

from browser import opened
from channel_operations import fill
from harness import case, check, same
from insight import consuming, standalone
from playwright.sync_api import expect


@case("channels: a lite topic and its group are made, and a message is sent, shown and exported with its channel")
def _(context):
    server, api = standalone(context)
    with opened(context, api.address, "groups") as tab:
        tab.click("Create group")
        tab.fill("Name", "g")
        tab.dialog.get_by_label("Channels of lite topics").select_option("exclusive")
        tab.confirm("Create group")
        same(server.json("group", "describe", "g")["channels"], "exclusive")
        tab.go("topics")
        tab.click("Create topic")
        tab.fill("Name", "t")
        tab.dialog.get_by_label("Type", exact=True).select_option("lite")
        tab.confirm("Create topic")
        server.ctl("subscription", "create", "g", "t")
        tab.click("Send a message")
        tab.fill("Body", "hello")
        tab.fill("Channel", "chat-17")
        tab.sees("--channel chat-17")
        tab.click("Send 1 message")
        tab.click("Show the message", "link")
        tab.sees("Channelchat-17")
        tab.go("messages?topic=t")
        expect(tab.dialog).to_have_count(0)
        tab.sees("chat-17", within=tab.row("hello"))
        tab.click("Export 1")
        check(tab.download("CSV", "menuitem").endswith(b',"chat-17"\r\n'), "the export lacks the channel")
        tab.go("groups?name=g")
        tab.sees("--channels all", "Unread messages are in channels without a subscriber")
        tab.screenshot("channels-none-subscribed")


@case("channels: the list has pages and a search, and the message that blocks a channel is skipped there")
def _(context):
    server, api = standalone(context)
    api.topic("t", "LITE", queues=4)
    fill(server, {f"chat-{number}": 3 for number in range(25)})
    server.ctl("group", "create", "g")
    with (
        consuming(server, "t", "g", "--channel=chat-7", "--channel=silent", "--invisible=10m"),
        opened(context, api.address, "groups?name=g") as tab,
    ):
        tab.click("Channels", "link")
        rows = tab.page.get_by_role("region", name="Channels").locator("tbody tr")
        for button, count in (("Next page", 5), ("Previous page", 20)):
            tab.click(button)
            expect(rows).to_have_count(count)
        tab.screenshot("channels")
        tab.fill("Filter by name", "chat-2")
        expect(rows).to_have_count(6)
        tab.fill("Filter by name", "")
        for which, count in (("subscribed", 2), ("behind", 1)):
            tab.page.get_by_label("Which channels").select_option(which)
            expect(rows).to_have_count(count)
        tab.sees("chat-7", "fulmarctl@", "Attempt 1", "Show the message", within=rows)
        tab.screenshot("channels-behind")
        tab.click("Skip the message")
        tab.sees("chat-7 0", within=tab.dialog)
        tab.click("Make 1 dead letter")
        tab.confirm("Close")
        expect(rows.locator('[data-label="Lag"]')).to_have_text("2")
