"""Everything else that a user can do."""

import re
import shlex

from browser import opened
from classic_producer import Producer
from console_client import LISTEN, SECRET, USERS, WRITABLE, Api, with_users
from harness import case, same
from insight import consuming, in_hours, standalone
from playwright.sync_api import expect
from shop import fail_all, order, with_orders


@case("topics and groups are created, changed and deleted, and the command that a dialog shows works")
def _(context):
    server, api = standalone(context)
    with opened(context, api.address) as tab:
        for kind, label, text, field, stored, deletion in (
            ("topic", "Time to live", "2h", "messageTtl", "7200s", "Delete the topic and its messages"),
            ("group", "Retry delays", "1s,5m", "retryDelays", ["1s", "300s"], "Delete the group and its progress"),
        ):
            tab.go(f"{kind}s")
            tab.click(f"Create {kind}")
            tab.fill("Name", "shop%41|a")
            tab.confirm(f"Create {kind}")
            tab.click("Settings")
            tab.fill(label, "soon")
            tab.sees("Expected")
            tab.fill(label, text)
            tab.check_accessible()
            command = shlex.split(tab.dialog.locator("pre").inner_text())
            tab.confirm("Change 1 setting")
            same(api(f"Describe{kind.title()}", name="shop%41|a")[kind][field], stored)
            server.ctl(*command[1:])
            if kind == "group":
                tab.click("Suspend")
                tab.confirm("Stop deliveries")
                tab.sees("The group is suspended")
            tab.click("Delete")
            expect(tab.dialog.get_by_role("button", name=deletion)).to_be_disabled()
            tab.fill("Type shop%41|a to confirm", "shop%41|a")
            tab.click(deletion)
            tab.confirm("Done")
            api(f"Describe{kind.title()}", 404, name="shop%41|a")
            tab.sees("shop%41|a", within=tab.row("Bring back"))
            tab.check_accessible()
            tab.click("Bring back")
            tab.fill("Name", "again")
            tab.confirm("Bring it back as again")
            same(api(f"Describe{kind.title()}", name="again")[kind][field], stored)
        tab.click("Access", "link")
        tab.sees("shop%41|a", within=tab.row("DeleteTopic"))


@case("messages are listed, searched, followed live and sent")
def _(context):
    _, api = standalone(context)
    with_orders(api, 60)
    with opened(context, api.address, "topics?name=orders", expected="400") as tab:
        tab.click("Browse messages", "link")
        tab.click("Look for older messages")
        expect(tab.row("cents")).to_have_count(60)
        tab.fill("SQL filter", "region =")
        tab.click("Search")
        tab.sees("Please correct the input.")
        tab.fill("SQL filter", "region = 'eu'")
        tab.fill("Body contains", "boots")
        tab.click("Search")
        expect(tab.row("cents")).to_have_count(10)
        tab.click("Live", "switch")
        tab.sees("Messages as they arrive")
        api.store([order(6000)])
        tab.sees('"order": 6000')
        tab.click("Send a message")
        tab.fill("Body", "靴子 boots")
        tab.fill("Properties", "region=eu\nsum=1=1")
        tab.click("Send 1 message")
        tab.click("Show the message", "link")
        tab.sees("靴子 boots", "1=1", "console@127.0.0.1", within=tab.dialog)


@case("a message is found by the id of its place, and a key with many messages has pages")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.send("orders", *(f"part {number}" for number in range(130)), keys=["4711"])
    by_place = Producer(server).store("orders", b"from a classic producer").fields["msgId"]
    with opened(context, api.address, "messages?key=4711") as tab:
        for rows in (50, 100):
            expect(tab.row("part")).to_have_count(rows)
            tab.click("Look for older messages")
        expect(tab.row("part")).to_have_count(130)
        tab.fill("Search", by_place)
        tab.click(re.compile("from a classic producer"), "option")
        tab.sees("from a classic producer", "Producer", within=tab.dialog)


@case("a send asks before it creates a topic, says when it was dropped, and its command takes any body")
def _(context):
    server, api = standalone(context)
    api.topic("orders", capacity={"messages": 1, "overflow": "OVERFLOW_DROP_NEWEST"})
    with opened(context, api.address, "messages", expected="404") as tab:
        tab.click("Send a message")
        tab.fill("Topic", "odrers")
        tab.fill("Body", "-5 boots")
        tab.fill("Key", "-k")
        tab.click("Send 1 message")
        tab.sees("There is no topic odrers.", "Create the topic and send")
        tab.screenshot("mistyped-topic")
        tab.fill("Topic", "orders")
        tab.fill("Tag", "new")
        server.ctl(*shlex.split(tab.dialog.locator("pre").inner_text())[1:])
        tab.click("Send 1 message")
        tab.sees("The message was dropped.")
        expect(tab.dialog).not_to_contain_text("Show the message")
    same([(got["body"], got["keys"]) for got in server.receive("orders", "billing", 1)], [("-5 boots", ["-k"])])
    api("DescribeTopic", 404, name="odrers")


@case("lists are filtered, sorted and paged, and the keyboard and the switches work")
def _(context):
    _, api = standalone(context)
    for number in range(55):
        api.topic(f"topic-{number:02}")
    api.send("topic-42", "x")
    with opened(context, api.address, "topics") as tab:
        tab.click("Next page")
        expect(tab.row("topic-")).to_have_count(5)
        tab.click("Messages")
        tab.sees("topic-42", within=tab.row("topic-").first)
        tab.page.keyboard.press("/")
        tab.page.keyboard.insert_text("topic-07")
        expect(tab.page.get_by_role("option", name="topic-07")).to_have_attribute("data-combobox-selected", "true")
        tab.page.keyboard.press("Enter")
        tab.sees("No group consumes this topic.")
        tab.page.go_back()
        tab.fill("Filter by name", "IC-5")
        expect(tab.row("topic-")).to_have_count(5)
        tab.click("Switch between light and dark")
        tab.click("Local time")
        tab.sees("UTC")
        tab.click("中文")
        tab.sees("共 5 个")
        expect(tab.page.locator("html")).to_have_attribute("data-mantine-color-scheme", "dark")


@case("the message that blocks a group is one click away, and a chart leads to the messages of its time")
def _(context):
    server, api = standalone(context)
    api.topic("payments", "FIFO")
    api.send("payments", "the poison", "the next", messageGroup="alice")
    api.group("ledger", "payments", maxAttempts=1000)
    with (
        consuming(server, "payments", "ledger", "--invisible=3s"),
        opened(context, api.address, "groups?name=ledger") as tab,
    ):
        tab.sees("later messages must wait")
        tab.click("Show the message", "link")
        tab.sees("the poison", "alice", within=tab.dialog)
        tab.confirm("Close")
        chart = tab.page.locator(".u-over").first
        chart.drag_to(chart, source_position={"x": 20, "y": 50}, target_position={"x": 200, "y": 50})
        expect(tab.page.get_by_label("Until")).not_to_have_value("")


@case("selected dead letters are sent again, and those that fail are named")
def _(context):
    server, api = standalone(context)
    with_orders(api, 3)
    fail_all(server, api, "shipping", "orders", 3)
    with opened(context, api.address, "dead-letters?name=shipping") as tab:
        tab.row('"order": 4701').get_by_role("checkbox").check()
        tab.click("Send the selected again")
        tab.click("Send 1 message again")
        tab.confirm("Done")
        same([got["keys"] for got in server.receive("orders", "shipping", 1)], [["4701"]])
        api("DeleteTopic", name="orders")
        tab.sees("2", within=tab.box("Waiting"))
        tab.click("Send again")
        tab.sees("2 messages cannot be sent again.", "orders", within=tab.dialog)
        expect(tab.dialog.get_by_role("button", name="Send 0 messages again")).to_be_disabled()


@case("delayed messages are listed, and transactions are committed, rolled back and asked again")
def _(context):
    server, api = standalone(context)
    api.topic("orders", "MIXED")
    api.send("orders", "a reminder", deliveryTimestamp=in_hours(1))
    for key in ("wanted", "refused"):
        api.send("orders", key, keys=[key], messageType="TRANSACTION")
    with opened(context, api.address, "waiting") as tab:
        tab.sees("a reminder")
        for key, button, effect in (
            ("wanted", "Ask again", "Ask the producers"),
            ("refused", "Roll back", "Discard the message"),
            ("wanted", "Commit", "Deliver the message"),
        ):
            tab.click(button, within=tab.row(key))
            tab.confirm(effect)
        tab.sees("No open transactions")
    same([got["keys"] for got in server.receive("orders", "billing", 1)], [["wanted"]])


@case("users log in and out, see what their rights allow, and are asked again when their secret changes")
def _(context):
    server = context.server(LISTEN, WRITABLE, with_users(context))
    api = Api(server, "operator")
    with_orders(api, 1)
    api.topic("salaries")
    Api(server, "app").send("salaries", "a secret", messageId="HIDDEN")
    with opened(context, api.address, "groups?name=billing", expected="40[13]") as tab:
        tab.log_in("viewer", "a-wrong-secret")
        tab.sees("The login failed.")
        tab.log_in("app", SECRET)
        tab.sees("app needs the right view, manage or admin")
        tab.log_in("viewer", SECRET)
        expect(tab.page.get_by_role("button", name="Replay or skip")).to_be_disabled()
        tab.go("messages?topic=salaries")
        tab.sees("This is not allowed", "lacks the right 'sub'")
        tab.go("messages?key=4711&message=HIDDEN")
        tab.sees("None of your topics has a message with this id.", within=tab.dialog)
        expect(tab.dialog).not_to_contain_text("removed")
        tab.confirm("Close")
        tab.sees("Only the topics that you may read were searched.", within=tab.main)
        tab.click("Log out")
        tab.log_in("operator", SECRET)
        tab.click("Access", "link")
        tab.sees("view", within=tab.row("office"))
        expect(tab.row("Login")).to_have_count(3)
        context.write("users.yaml", USERS.replace(SECRET, "another-secret"))
        tab.sees("Log in with the same access key")


@case("a read-only console says how to allow changes, and a lost server leaves figures with their time")
def _(context):
    server = context.server(LISTEN)
    server.ctl("topic", "create", "orders")
    with opened(context, Api(server).address, "topics", expected="net::ERR|503") as tab:
        tab.page.get_by_role("button", name="Create topic").focus()
        tab.sees("--console.read_only=false", "orders")
        same(server.stop(), 0)
        tab.sees("There is no answer", "The figures below are from", "State unknown", "orders")
