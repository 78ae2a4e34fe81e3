"""Subscriptions, a group's first screen, the list of clients, the history, and what support staff see."""

import json

import neighbours
from browser import opened
from classic_consumer import FIRST, Member
from clusters import proxy
from console_client import SECRET, Answer, Api, console_of
from dead_letter_views import with_retried_order
from harness import case, check, free_address, same, until
from insight import consuming, standalone
from issuer_recipes import server_with_recipe
from issuers.imitations import EntraId
from playwright.sync_api import expect
from shop import with_orders

LOOKS = [("en-US", 1400), ("zh-CN", 1400), ("en-US", 1024), ("en-US", 390), ("zh-CN", 390)]
# The short words of a table that the browser has broken between two lines.
BROKEN_WORDS = """() => [...document.querySelectorAll("td")].flatMap((cell) => {
    const texts = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT), broken = [];
    while (texts.nextNode()) {
        if (texts.currentNode.parentElement.closest(".mono")) continue;
        for (const { 0: word, index } of texts.currentNode.data.matchAll(/[\\p{L}\\d.]{2,20}/gu)) {
            const range = new Range();
            range.setStart(texts.currentNode, index);
            range.setEnd(texts.currentNode, index + word.length);
            if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(word);
        }
    }
    return broken;
})"""


@case("subscriptions are made and deleted on the pages of groups and topics, and the history has them in words")
def _(context):
    server, api = standalone(context)
    with_orders(api, 7)
    api("CreateGroup", group={"name": "audit", "retryDelays": ["1s", "90s"]})
    api("CreateGroup", group={"name": "caches", "mode": "CONSUME_MODE_BROADCAST"})

    def subscribers():
        return [
            one["group"]
            for one in server.json("subscription", "list", "--topic", "orders")
            if one["origin"] == "operator"
        ]

    with opened(context, api.address, "groups?name=audit", expected="404") as tab:
        tab.click("Add a subscription")
        tab.fill("Topic", "misspelled")
        tab.click("Subscribe")
        tab.sees("This does not exist", within=tab.dialog)
        tab.fill("Topic", "orders")
        tab.click("The oldest message", "radio")
        tab.sees("fulmarctl subscription create audit orders --from earliest")
        tab.screenshot("subscribe")
        tab.click("Subscribe")
        tab.confirm("Done")
        expect(tab.box("Lag")).to_have_text("Lag7")
        tab.click("Set filters")
        tab.sees("fulmarctl subscription update audit orders --from-members")
        tab.fill("Tags to keep for the group", "refund || paid")
        tab.screenshot("set-filters")
        tab.click("Set the filters")
        tab.confirm("Done")
        expect(tab.row("paid || refund")).to_have_count(1)

        tab.go("topics?name=orders")
        tab.click("Add a subscription")
        tab.fill("Group", "caches")
        tab.click("Subscribe")
        tab.confirm("Done")
        same(subscribers(), ["audit", "caches"])
        tab.screenshot("subscriptions")
        for group, effect in (("audit", "7 messages wait"), ("caches", "0 messages wait")):
            tab.click("Unsubscribe", within=tab.row(group))
            tab.sees(effect, within=tab.dialog)
            tab.screenshot(f"unsubscribe-{group}")
            tab.click("Delete the subscription and its progress")
            tab.confirm("Done")
            expect(tab.row(group)).to_have_count(0)
        same(subscribers(), [])

        api("UpdateTopic", topic={"name": "orders", "messageTtl": "3600s", "retention": {"bytes": 1 << 30}})
        api("ResetGroupOffset", group="billing", topic="orders", time="2026-01-31T12:00:00Z")
        api("DisconnectClient", clientId='主机 "7"', status=404)
        tab.go("access")
        for words in (
            "Group: audit · Topic: orders · From the oldest message",
            "audit · Retry delays: 1s, 90s",
            "orders · Time to live: 1h · Keep at most (bytes): 1GiB",
            "Group: billing · Topic: orders · Time: 2026-0",
            'Client id: 主机 "7"',
        ):
            expect(tab.main.get_by_text(words)).to_be_visible()
        expect(tab.main.get_by_text("seconds: 3600")).to_be_hidden()
        tab.screenshot("history")
    for locale, width in LOOKS[1::3]:
        with opened(context, api.address, "access", locale=locale, width=width) as tab:
            tab.sees("消息有效期: 1h")
            tab.screenshot(f"history-{locale}-{width}")
            tab.go("groups?name=audit")
            tab.click("添加订阅")
            tab.screenshot(f"subscribe-{locale}-{width}")


@case("a stuck message is on its group's first screen, and the page says how long a consumer can keep it")
def _(context):
    server, api = standalone(context)
    with_orders(api, 25)
    server.ctl("receive", "orders", "--group=billing", "--max=2", "--invisible=2h")
    with consuming(server, "orders", "billing", "--ack"):
        until(lambda: {"unacknowledged", "left_behind"} & set(api.causes("billing")), 60, "the group is stuck")
        for locale, width in LOOKS:
            with opened(context, api.address, "groups?name=billing", locale=locale, width=width) as tab:
                card = tab.main.get_by_role("region").filter(has_text="auto_renew_limit")
                tab.sees("three hours" if locale == "en-US" else "三小时", within=card)
                expect(card.locator("tbody tr").first).to_be_in_viewport(ratio=1 if width > 1000 else 0.1)
                tab.screenshot(f"first-screen-{locale}-{width}")


@case("the list of clients breaks no word, and counts the queues of a classic member")
def _(context):
    server, api = standalone(context)
    api.topic("stock", queues=4)
    api.topic("warehouse-movements", queues=16)
    topics = {"stock": "*", "warehouse-movements": "arrived || left"}
    member = Member(server, "replenishment", topics, "192.168.103.17@48211#173920485712345", start=FIRST)
    for locale, width in LOOKS:
        with opened(context, api.address, "clients", locale=locale, width=width) as tab:
            counted = tab.row("stock: 4 queues" if locale == "en-US" else "stock：4 个队列")
            until(lambda row=counted: member.heartbeat().poll() or row.count(), 60, "its queues, while it pulls")
            same(tab.page.evaluate(BROKEN_WORDS), [], f"in {locale} at {width} px")
            tab.screenshot(f"classic-client-{locale}-{width}")
            check(tab.page.evaluate("document.documentElement.scrollWidth") <= width, "it is wider than", width)


@case("support staff see that a dead message was sent again and acknowledged")
def _(context):
    server = with_retried_order(context)
    with opened(context, console_of(server), "overview?login=1") as tab:
        tab.log_in("support", SECRET)
        tab.sees("Log out")
        tab.go("messages?topic=orders&message=paid")
        expect(tab.box("shipping").locator(".state")).to_have_text("Acknowledged")


class ThroughSmallBuffers(Api):
    """Answers as nginx does to a header of more than 8 KiB."""

    def request(self, path, body="{}", verb="POST", headers=None):
        if len((headers or {}).get("Authorization", "")) <= 8192:
            return super().request(path, body, verb, headers)
        page = b"<html><body>Request Header Or Cookie Too Large</body></html>"
        return Answer(400, {"Content-Type": "text/html", "Content-Length": str(len(page))}, page)


@case("a token that a proxy refuses brings the status and the login form back, and is shown nowhere")
def _(context):
    address = free_address()
    with EntraId(context.dir / "issuer") as issuer:
        server = server_with_recipe(context, issuer, f"--console.url=http://{address}/fulmar/", users=neighbours.USERS)
        issuer.person["groups"] = [f"{number:036}" for number in range(170)]
        with (
            proxy(address, [ThroughSmallBuffers(server)]),
            opened(context, f"{address}/fulmar", issuer=issuer.origin, expected="400") as tab,
        ):
            sign_in = tab.page.get_by_role("button", name="Sign in with")
            sign_in.click()
            tab.sees("The login failed.", "HTTP 400", "which many proxies refuse")
            tab.screenshot("large-token")
            kept = json.dumps(tab.page.evaluate("[{...localStorage}, {...sessionStorage}]"))
            check("eyJ" not in tab.page.content() + kept + server.text(), "the token is shown or kept")

            del issuer.person["groups"]
            tab.page.reload()
            sign_in.click()
            tab.sees("Log out")
