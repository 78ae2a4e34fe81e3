"""What the console says when something is stuck, and the way out that it offers."""

import datetime
import re
import time

import grpc_calls
from browser import opened
from harness import case, check, same, until
from insight import consuming, standalone
from playwright.sync_api import expect
from shop import fail_all, order, with_orders


def acknowledge(server, topic, group, received):
    entry = {"messageId": received["messageId"], "receiptHandle": received["receiptHandle"]}
    request = {"topic": {"name": topic}, "group": {"name": group}, "entries": [entry]}
    answers, error = grpc_calls.call(
        server, "apache.rocketmq.v2.MessagingService/AckMessage", request, {"x-mq-client-id": "slow"}
    )
    check(answers and answers[0]["status"]["code"] == "OK", answers, error)


@case("stuck: what a consumer held before it ended is delivered again, and no acknowledged message with it")
def _(context):
    server, api = standalone(context)
    with_orders(api, 25)
    server.ctl("receive", "orders", "--group=billing", "--max=5", "--invisible=2h")
    server.receive("orders", "billing", 20)
    with consuming(server, "orders", "billing", "--ack"), opened(context, api.address, "groups?name=billing") as tab:
        tab.sees("without acknowledging it")
        check("group deliver-now billing" in server.ctl("group", "why", "billing"), "the remedy of group why")
        tab.click("Deliver again now")
        tab.sees("Only these messages come again")
        tab.screenshot("deliver-again")
        same(api.lag("billing"), 5)
        tab.click("Deliver 5 messages now")
        tab.confirm("Done")
        tab.sees("No message waits for this group.")
    same(server.json("group", "describe", "billing")["balances"][0]["offered"], 25)


@case("stuck: a slow consumer that fetches ahead is called slow")
def _(context):
    server, api = standalone(context)
    with_orders(api, 1)
    held = []

    def is_slow_for_long():
        api.store([order(number) for number in range(4)])
        held.extend(server.json("receive", "orders", "--group=billing", "--max=32", "--invisible=2h"))
        acknowledge(server, "orders", "billing", held.pop(0))
        time.sleep(0.5)  # sets the rate
        out_since = api.figures("billing")["readings"][-1].get("obstacle", {}).get("outSince")
        return out_since and time.time() - datetime.datetime.fromisoformat(out_since).timestamp() > 17

    with consuming(server, "idle", "billing"), opened(context, api.address, "groups?name=billing") as tab:
        until(is_slow_for_long, 120, "a message has been held for long")
        same(api.causes("billing"), ["too_slow"])
        tab.sees("the consumers finish only")


@case("stuck: a group whose messages all failed does not look healthy")
def _(context):
    server, api = standalone(context)
    with_orders(api, 3)
    fail_all(server, api, "shipping", "orders", 3)
    with opened(context, api.address) as tab:
        tab.sees("Has dead letters", within=tab.row("shipping"))
        tab.click("shipping", "link")
        tab.sees("3 dead letters wait for your decision.")
        expect(tab.main).not_to_contain_text("No message waits")
        tab.click("Show the dead letters", "link")
        tab.sees("Waiting", within=tab.row('"order": 4700'))


@case("stuck: the life of a message folds many attempts, and shows the filter of a group that did not get it")
def _(context):
    server, api = standalone(context)
    with_orders(api, 1)
    with consuming(server, "orders", "billing", "--invisible=1s"):
        until(lambda: api.figures("billing")["readings"][0].get("obstacle", {}).get("attempt", 0) > 5, 60, "attempts")
    with consuming(server, "orders", "picky", "--tag=paid"), opened(context, api.address) as tab:
        tab.fill("Search", "4700")
        tab.click(re.compile(r"orders.*\d\d:\d\d:\d\d.*4700"), "option")
        tab.sees("Filtered out", "Filter: paid", within=tab.box("picky"))
        expect(tab.box("billing")).not_to_contain_text("attempt 3")
        tab.screenshot("many-attempts")
        tab.click(re.compile(r"Show \d+ more events"))
        tab.sees("attempt 3", within=tab.box("billing"))


@case("stuck: a server that stops answering makes one notice")
def _(context):
    server, api = standalone(context)
    with_orders(api, 1)
    with opened(context, api.address, "groups?name=billing", expected="net::ERR_") as tab:
        expect(tab.page.locator("canvas").first).to_be_visible()
        server.stop()
        expect(tab.page.locator(".stale .stale").first).to_be_visible()
        expect(tab.main.get_by_role("alert")).to_have_count(1)


@case("stuck: a group's page shows what has become of its messages")
def _(context):
    server, api = standalone(context)
    with_orders(api, 20)
    server.ctl("receive", "orders", "--group", "billing", "--max", 7, "--ack")
    server.ctl("group", "reset-offset", "billing", "--topic", "orders", "--to", "latest")
    with opened(context, api.address) as tab:
        tab.click("Groups", "link")
        tab.click("billing", "link")
        tab.sees("Balance", "Offered", "Skipped by an operator", within=tab.main)
        expect(tab.main.get_by_role("row", name="orders 20 7 0 13")).to_be_visible()
        expect(tab.main).not_to_contain_text("Expired")
        tab.screenshot("balance")
