"""An action does what its dialog said, whatever happens while that is open."""

from browser import opened
from classic_consumer import FIRST, Member
from harness import case, same, until
from insight import consuming, standalone
from playwright.sync_api import expect
from shop import fail_all, order, with_orders


def fail_more(server, api, first, count):
    before = int(api.figures("shipping")["deadLetters"])
    api.store([order(first + number) for number in range(count)])

    def are_dead():
        server.ctl("receive", "orders", "--group=shipping", "--max=32", "--invisible=1s", "--wait=1s")
        return int(api.figures("shipping")["deadLetters"]) == before + count

    until(are_dead, 120, "more dead letters")


@case("preview: a selection outlasts newer dead letters, and only the previewed ones are sent again")
def _(context):
    server, api = standalone(context)
    with_orders(api, 5)
    fail_all(server, api, "shipping", "orders", 5)
    with opened(context, api.address, "dead-letters?name=shipping") as tab:
        tab.row('"order": 4701').get_by_role("checkbox").check()
        fail_more(server, api, 5000, 60)
        expect(tab.row('"order": 4701')).to_have_count(0)
        tab.click("Send the selected again")
        tab.click("Send 1 message again")
        tab.confirm("Done")
        same([got["keys"] for got in server.receive("orders", "shipping", 1)], [["4701"]])

        tab.click("Send again")
        tab.sees("Send 64 messages again", "fulmarctl dlq retry shipping --max 64")
        fail_more(server, api, 6000, 20)
        tab.click("Send 64 messages again")
        tab.sees("64 messages were sent again.")
        same((api.lag("shipping"), api.figures("shipping")["waitingDeadLetters"]), (64, "20"))


@case("preview: letters that have got the places of the previewed ones are left alone")
def _(context):
    server, api = standalone(context)
    with_orders(api, 2)
    fail_all(server, api, "shipping", "orders", 2)
    for first, action, confirm in (
        (5000, "Dismiss", "Dismiss 2 messages"),
        (6000, "Send again", "Send 2 messages again"),
    ):
        with opened(context, api.address, "dead-letters?name=shipping") as tab:
            tab.click(action)
            tab.sees(confirm)
            server.ctl("topic", "delete", "%DLQ%shipping", "--force")
            until(lambda: api.figures("shipping")["deadLetters"] == "0", 30, "the letters are gone")
            fail_more(server, api, first, 2)
            tab.click(confirm)
            tab.sees("0 messages were")
        same(api.figures("shipping")["waitingDeadLetters"], "2", action)


@case("preview: more dead letters than one request can name are all sent again")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    for _ in range(11):
        api.send("orders", *"x" * 100)
    Member(server, "shipping", ["orders"], start=FIRST).consume(1100, 120, fails=lambda _: True, delay_level=-1)
    with opened(context, api.address, "dead-letters?name=shipping") as tab:
        tab.click("Send again")
        tab.click("Send 1,100 messages again")
        tab.sees("1,100 messages were sent again.")
    same(api.figures("shipping")["waitingDeadLetters"], "0")


@case("preview: skipping everything keeps what comes later, and a replay repeats no more than it said")
def _(context):
    server, api = standalone(context)
    with_orders(api, 20)
    with opened(context, api.address, "groups?name=billing", width=390, expected="400") as tab:
        tab.click("Replay or skip")
        tab.click("The end: skip everything", "radio")
        tab.sees("20 are skipped")
        api.store([order(5000 + number) for number in range(7)])
        tab.sees("7 messages stay")
        tab.screenshot("skip-390")
        tab.page.route("**/ResetGroupOffset", lambda route: route.fulfill(status=400), times=1)
        tab.click("Skip 20 messages")
        tab.sees("That did not work.")
        api.store([order(6000)])
        tab.sees("8 messages stay")
        tab.click("Skip 20 messages")
        tab.sees("The group has moved.")
        same(api.lag("billing"), 8)

        tab.click("Move back…")
        tab.sees("Replay 20 messages")
        consumed = []

        def consume_first(route):
            consumed.extend(consumed or server.receive("orders", "billing", 8))
            route.continue_()

        tab.page.route("**/ResetGroupOffset", consume_first)
        tab.click("Replay 20 messages")
        tab.sees("This would now do more than the preview said", "Replay 28 messages")
        same(api.lag("billing"), 0)


@case("preview: a busy group is replayed if the user accepts what it finishes meanwhile")
def _(context):
    server, api = standalone(context)
    with_orders(api, 20)
    with consuming(server, "orders", "billing", "--ack"), opened(context, api.address, "groups?name=billing") as tab:

        def consume_one_more(route):
            api.store([order(5000)])
            until(lambda: api.lag("billing") == 0, 30, "the consumer")
            route.continue_()

        tab.click("Replay or skip")
        tab.click("The oldest message", "radio")
        tab.click("Also replay what the group finishes until I confirm", "checkbox")
        tab.page.route("**/ResetGroupOffset", consume_one_more)
        tab.click("Replay 20 messages")
        tab.sees("The group has moved.")
        until(lambda: server.metric('fulmar_broker_acknowledged_total{group="billing"') == 42, 30, "all of them twice")


@case("preview: skipping everything also skips the retries")
def _(context):
    server, api = standalone(context)
    with_orders(api, 3)
    fail_all(server, api, "shipping", "orders", 3)
    server.ctl("dlq", "retry", "shipping")
    api.store([order(5000)])
    with opened(context, api.address, "groups?name=shipping") as tab:
        tab.sees("4", within=tab.box("Lag"))
        tab.click("Replay or skip")
        tab.sees("%RETRY%shipping", within=tab.dialog.get_by_label("Topic", exact=True))
        tab.click("The end: skip everything", "radio")
        tab.click("Skip 4 messages")
        tab.sees("The group has moved.")
        same(api.lag("shipping"), 0)


@case("preview: the dead letters of a deleted group are listed")
def _(context):
    server, api = standalone(context)
    with_orders(api, 3)
    fail_all(server, api, "shipping", "orders", 3)
    api("DeleteGroup", name="shipping")
    with opened(context, api.address, "dead-letters") as tab:
        tab.sees("Group deleted", "3", within=tab.row("shipping"))
        tab.click("shipping", "link")
        tab.sees("The group was deleted, and its dead letters have stayed.", '"order": 4700')
        tab.screenshot("letters-of-deleted-group")
        api("CreateGroup", group={"name": "shipping"})
        tab.click("Send again")
        tab.click("Send 3 messages again")
        tab.sees("3 messages were sent again.")
