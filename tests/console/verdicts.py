"""The start page does not say that all is well while messages are refused, are lost, or wait for a person."""

from browser import opened
from console_client import LISTEN, WRITABLE, Api
from harness import case, same, until
from insight import consuming, standalone
from message_health import PARKS_SOON, losses, overfill, park_transaction
from playwright.sync_api import expect
from refused_calls import send_without_group
from stuck_members import repeating


def is_not_well(tab, notices):
    expect(tab.main.locator(".notice")).to_have_count(notices)
    expect(tab.page.locator("body")).not_to_contain_text("All is well")


@case("verdict: a full topic is one notice, which leads to the setting that helps", gate=True)
def _(context):
    _, api = standalone(context)
    api.topic("orders", capacity={"messages": 5})
    same(overfill(api, "orders", 8), 3)
    with opened(context, api.address) as tab:
        tab.sees("orders is full on shard-0: it has refused a send")
        is_not_well(tab, 1)
        tab.click("Show the topic", "link")
        tab.click("Settings")
        tab.fill("Capacity (unconsumed messages)", "50")
        tab.confirm("Change 1 setting")
        expect(tab.main).not_to_contain_text("orders is full")
    same(overfill(api, "orders", 3), 0)


@case("verdict: expiring messages are shown calmly, and the group's page counts them")
def _(context):
    server, api = standalone(context)
    api.topic("prices", messageTtl="0.001s")
    api.send("prices", *"x" * 100)
    with consuming(server, "prices", "billing", "--ack"), opened(context, api.address) as tab:
        tab.sees("Messages of prices expire before billing finishes them: 100 so far")
        is_not_well(tab, 1)
        expect(tab.main.locator(".notice")).to_have_attribute("data-tone", "note")
        tab.sees("Messages expire", within=tab.row("billing"))
        tab.click("Show the group", "link")
        tab.sees("100", within=tab.row("Expired: the time to live was over"))
        expect(tab.main).not_to_contain_text("keeps up")


@case("verdict: a parked transaction waits for a person, and all is well after their decision")
def _(context):
    server = context.server(LISTEN, WRITABLE, *PARKS_SOON)
    park_transaction(server, "payments")
    with opened(context, Api(server).address) as tab:
        tab.sees("Transactions that no producer has decided wait for you: 1.")
        is_not_well(tab, 1)
        tab.click("Show the transactions", "link")
        tab.click("Commit")
        tab.confirm("Deliver the message")
        tab.sees("All is well")


@case("verdict: sends that are all refused are named with their client, and one stray send is not")
def _(context):
    _, api = standalone(context)
    api.topic("ordered", "FIFO")
    send_without_group(api, 1)
    with opened(context, api.address) as tab:
        tab.sees("All is well")
        with repeating(lambda: send_without_group(api, 1)):
            tab.sees("Sends to ordered are refused with MESSAGE_PROPERTY_CONFLICT_WITH_TYPE", "The client is told")
            is_not_well(tab, 1)
            tab.screenshot("refused-sends")


@case("verdict: a transaction whose producer has gone is named, and all is well after a decision")
def _(context):
    server = context.server(LISTEN, WRITABLE, *PARKS_SOON)
    server.ctl("send", "payments", "x", "--half")
    with opened(context, Api(server).address) as tab:
        tab.sees("Transactions stay open on shard-0")
        is_not_well(tab, 1)
        tab.screenshot("open-transaction")
        tab.click("Show the transactions", "link")
        tab.click("Commit")
        tab.confirm("Deliver the message")
        tab.sees("All is well")


@case("verdict: dropped messages are named in both languages, also on a phone")
def _(context):
    server, api = standalone(context)
    api.topic("orders", capacity={"messages": 5, "overflow": "OVERFLOW_DROP_OLDEST"})
    api.topic("parcels", capacity={"messages": 1})
    api.group("billing", "orders")
    overfill(api, "orders", 100)
    overfill(api, "parcels", 2)
    until(lambda: losses(api, "billing") == {("orders", "DROPPED"): 95}, 60, "the drops")
    with consuming(server, "orders", "billing", "--ack"):
        for locale, width, notice, reason in (
            ("en-US", 1280, "drops unconsumed messages when it is full: 95 so far", "Dropped: the topic was full"),
            ("zh-CN", 390, "会丢弃未消费的消息：目前共 95 条", "主题已满，被丢弃"),
        ):
            with opened(context, api.address, locale=locale, width=width) as tab:
                for name, route, text in (("overview", "overview", notice), ("group", "groups?name=billing", reason)):
                    tab.go(route)
                    tab.sees(text, "billing")
                    expect(tab.page.locator("[aria-busy=true]")).to_have_count(0)
                    tab.screenshot(f"dropping-{name}-{locale}-{width}")
                    same(tab.page.evaluate("document.documentElement.scrollWidth") <= width, True, "fits the window")
                    tab.check_accessible()
