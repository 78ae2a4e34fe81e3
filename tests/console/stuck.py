"""What the console says when something is stuck, and the way out that it offers."""

import re

import neighbours
import stuck_members
from browser import opened
from classic_consumer import FIRST, Member
from classic_pop import Popper
from harness import case, check, same, until
from insight import consuming, standalone
from playwright.sync_api import expect
from shop import fail_all, with_orders
from stuck_members import QUEUES, HangingMember, SlowMember, repeating, sending, working


def verdicts(api, wanted):
    """Waits for the wanted verdicts, and fails if a neighbour is blamed meanwhile."""
    return stuck_members.verdicts(api, {**wanted, neighbours.GRPC_GROUP: None, neighbours.CLASSIC_GROUP: None})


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


@case("stuck: of two consumers, the one that hangs is named, and its messages go to the other")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("billing", "orders")
    with (
        consuming(server, "orders", "billing", "--ack"),
        sending(server, "orders"),
        opened(context, api.address, "groups?name=billing") as tab,
    ):
        with consuming(server, "orders", "billing", "--invisible=1h"):
            cause = verdicts(api, {"billing": "unacknowledged"})["billing"]
            notice = tab.main.locator(".notice")
            tab.sees(f"The client {cause['arguments']['client']} has had a message", within=notice)
            tab.screenshot("one-of-two-hangs")
            tab.click("Deliver again now", within=notice)
            tab.sees(f"--client={cause['arguments']['client']}", within=tab.dialog)
            tab.click("Cancel")
        # As the notice advises, it is stopped first. Otherwise it would take new messages again.
        tab.click("Deliver again now", within=tab.main.get_by_role("region", name="Begun and not finished"))
        tab.click(re.compile(r"Deliver \d+ messages now"))
        tab.confirm("Done")
        until(lambda: api.lag("billing") < 10, 60, "the other consumer finishes them")


@case("stuck: a classic member that hangs on a message is named, and the skip works while it keeps fetching")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("billing", "orders")
    healthy = Member(server, "billing", ["orders"], "10.0.3.17@billing", start=FIRST)
    hanging = HangingMember(server, "billing", ["orders"], "10.0.3.18@billing", start=FIRST)
    with (
        working(healthy, hanging),
        sending(server, "orders"),
        opened(context, api.address, "groups?name=billing") as tab,
    ):
        verdicts(api, {"billing": "queue_stuck"})
        notice = tab.main.locator(".notice")
        tab.sees("10.0.3.18@billing has reported no progress from offset 0 in queue 2 of orders", within=notice)
        tab.screenshot("classic-member-hangs")
        tab.click("Skip the message", within=notice)
        tab.sees("already finished", within=tab.dialog)
        tab.screenshot("classic-skip")
        shown = api.lag("billing")
        until(lambda: api.lag("billing") > shown + 2, 60, "the member has fetched more")
        tab.click("Make 1 dead letter")
        tab.sees("The message is a dead letter.")
        tab.confirm("Done")
        expect(tab.main).not_to_contain_text("has reported no progress")


@case("stuck: a member that fails every message is named")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.group("billing", "orders")
    healthy, broken = (Member(server, "billing", ["orders"], f"10.0.3.{host}@billing") for host in (17, 18))
    with (
        working(healthy),
        repeating(lambda: broken.heartbeat().poll(lambda _: True)),
        sending(server, "orders"),
        opened(context, api.address, "groups?name=billing") as tab,
    ):
        until(lambda: api.causes("billing") == ["member_fails"], 60, "the failing member")
        tab.sees("10.0.3.18@billing has failed every new message of orders", within=tab.main.locator(".notice"))
        tab.screenshot("member-fails")


@case("stuck: classic members with different topics leave a queue without a reader")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    api.topic("refunds")
    api.group("billing", "orders")
    members = [Member(server, "billing", [topic], f"reads-{topic}", start=FIRST) for topic in ("orders", "refunds")]
    with working(*members), sending(server, "orders"), opened(context, api.address, "groups?name=billing") as tab:
        verdicts(api, {"billing": "queue_unread"})
        tab.sees("No member has read queue 2 of orders", "differ in their topics")
        tab.screenshot("queue-without-reader")


@case("stuck: slow consumers that fetch ahead are called slow, whether they receive or read by offset")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=QUEUES)
    for group in ("billing", "classic", "shell"):
        api.group(group, "orders")
    popper, held = Popper(server, "billing", ["orders"]), []

    def finish_one():
        held.extend(popper.heartbeat().pop("orders", wait_ms=0, invisible_ms=3_600_000))
        if held:
            popper.settle(held.pop(0))

    classic = SlowMember(server, "classic", ["orders"], start=FIRST)
    with (
        repeating(finish_one, 1),
        repeating(classic.finish_one, 1),
        consuming(server, "orders", "shell", "--exec=sleep 1"),
        sending(server, "orders"),
        opened(context, api.address, "groups?name=billing") as tab,
    ):
        verdicts(api, {"billing": "too_slow", "classic": "too_slow", "shell": "too_slow"})
        tab.sees("messages a second, and the consumers finish")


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
    with consuming(server, "orders", "picky", "--tag=paid", "--exec=true"), opened(context, api.address) as tab:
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
