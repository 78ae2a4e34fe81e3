"""Every page under traffic: accessible, no wider than the window, and photographed."""

import contextlib
import itertools
import math
import threading

from browser import opened
from classic_consumer import FIRST, Member
from harness import case, check, until
from insight import consuming, in_hours, standalone
from playwright.sync_api import expect
from shop import fail_all, order, with_orders

ROUTES = {
    "topics": "topics",
    "groups": "groups",
    "clients": "clients",
    "messages": "messages?topic=refunds",
    "dead-letters": "dead-letters",
    "dead-letters-of-group": "dead-letters?name=refunding",
    "waiting": "waiting",
    "cluster": "cluster",
    "access": "access",
    "topic": "topics?name=orders",
    "group": "groups?name=ledger",
    "overview": "overview",
    "message": "dead-letters?message=01A4C2F09B7E5D3300",
}


@contextlib.contextmanager
def traffic(server, api):
    stop = threading.Event()
    classic = Member(server, "billing", ["orders"], "10.0.3.17@billing-1", start=FIRST)

    def run():
        numbers = itertools.count(5000)
        for second in itertools.takewhile(lambda _: not stop.wait(1), itertools.count()):
            api.store([order(next(numbers)) for _ in range(round(24 + 8 * math.sin(second / 7)))])
            classic.heartbeat().poll()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        with consuming(server, "payments", "ledger", "--invisible=5s"):
            yield
    finally:
        stop.set()
        thread.join()


def busy_shop(context):
    server, api = standalone(context)
    with_orders(api, 60)
    for name, kind in (
        ("payments", "FIFO"),
        ("refunds", "NORMAL"),
        ("reminders", "DELAY"),
        ("invoices", "TRANSACTION"),
    ):
        api.topic(name, kind, queues=4)
    api.store([order(number, "payments", messageGroup="account-17") for number in range(4700, 4742)])
    api.store([order(4711 + number, "refunds", messageId=f"01A4C2F09B7E5D330{number}") for number in range(6)])
    for number in range(3):
        api.store([order(4720 + number, "reminders", deliveryTimestamp=in_hours(1 + number))])
        api.store([order(4730 + number, "invoices", messageType="TRANSACTION")])
    api.group("ledger", "payments", maxAttempts=1000)
    api.group("analytics", "orders")
    server.receive("refunds", "notifications", 6)
    fail_all(server, api, "refunding", "refunds", 6)
    return server, api


def tour(locale, theme, width):
    @case(f"every page looks right in {locale}, {theme}, at {width} px")
    def _(context):
        server, api = busy_shop(context)
        with (
            traffic(server, api),
            opened(context, api.address, "access", locale=locale, theme=theme, width=width) as tab,
        ):
            until(lambda: "inRate" in api.figures("billing")["backlog"], 30, "rates")
            for name, route in ROUTES.items():
                tab.go(route)
                expect(
                    tab.page.locator(
                        "canvas" if name in ("overview", "topic", "group") else "pre" if name == "message" else "tbody"
                    ).first
                ).to_be_visible()
                expect(tab.page.locator("[aria-busy=true]")).to_have_count(0)
                tab.screenshot(f"{name}-{locale}-{theme}-{width}")
                check(
                    tab.page.evaluate("document.documentElement.scrollWidth") <= width, name, "is wider than the window"
                )
                tab.check_accessible()


tour("en-US", "light", 1280)
tour("zh-CN", "dark", 1280)
tour("en-US", "dark", 390)
tour("zh-CN", "light", 390)
