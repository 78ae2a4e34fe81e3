"""The remedies for single messages and clients, with the official Python client."""

import contextlib
import json
import sys
import time

from browser import opened
from classic_consumer import Member
from harness import ROOT, case, same, until
from insight import standalone
from playwright.sync_api import expect
from report import Skip
from shop import fail_all, order, with_orders
from true_verdicts import restart

sys.path.append(str(ROOT / "tests/interop/harness"))
import agent
import install

SECONDS = 60


@contextlib.contextmanager
def python_client(context):
    languages, missing = install.install_all(["python"], ROOT / "build/interop", context.dir)
    if missing:
        raise Skip(missing["python"])
    client = agent.Agent(languages["python"], context.dir)
    try:
        yield client
    finally:
        client.kill()


def bodies(consumer):
    return [one.body.decode() for one in consumer.deliveries()]


@case("remedy: a consumer that was killed is not said to be connected, also after a restart of the server")
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    api.group("billing", "orders")
    for restarts, causes in ((False, ["no_consumers"]), (True, ["new_leader"])):
        with python_client(context) as client:
            agent.PushConsumer(client, server.endpoint, "billing", {"orders": "*"})
            if restarts:
                api = restart(server)
            api.send("orders", "is finished")
            until(lambda api=api: api.lag("billing") == 0, SECONDS, "the consumer works")
        until(lambda api=api: api.figures("billing")["consumers"] == 0, 10, "its end")
        api.send("orders", "waits")
        until(lambda api=api, causes=causes: api.causes("billing") == causes, 20, f"the causes {causes}")


@case("remedy: a hanging consumer is named, and gives back what it holds and nothing else")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=1)
    api.send("orders", "hangs")
    with python_client(context) as client:
        hanging = agent.PushConsumer(client, server.endpoint, "billing", {"orders": "*"}, hold=True)
        hanging.wait(len, SECONDS)
        with opened(context, api.address, "groups?name=billing") as tab:
            tab.sees("without acknowledging it")
            tab.sees("127.0.0.1", "PYTHON", "Push consumer", within=tab.main.get_by_role("region", name="Consumers"))
            tab.screenshot("hanging")
            tab.click("Deliver again now")
            tab.sees("Only these messages come again", "--client=", within=tab.dialog)
            tab.click("Deliver 1 message now")
            tab.sees("1 message is ready for delivery again.")
            tab.confirm("Done")
            hanging.wait(lambda seen: len(seen) == 2, SECONDS)
            same(bodies(hanging), ["hangs", "hangs"])

            tab.click("Clients", "link")
            tab.fill("Filter by id, address, user, group or topic", "BILLING")
            tab.click("Disconnect")
            tab.screenshot("disconnect")
            tab.confirm("Close its connections")
            hanging.release()
            until(lambda: api.lag("billing") == 0, SECONDS, "the consumer is back, and finishes")
            tab.click("Access", "link")
            tab.sees("SettleDeliveries", "DisconnectClient")


@case("remedy: a poisonous ordered message becomes a dead letter, and its message group goes on")
def _(context):
    server, api = standalone(context)
    api.topic("payments", "FIFO", queues=1)
    api.group("ledger", "payments", maxAttempts=1000, retryDelays=["3600s"])
    api.send("payments", "the poison", messageGroup="alice", tag="poison")
    api.send("payments", "the next", messageGroup="alice")
    api.send("payments", "of bob", messageGroup="bob")
    with python_client(context) as client, opened(context, api.address, "groups?name=ledger") as tab:
        consumer = agent.PushConsumer(client, server.endpoint, "ledger", {"payments": "*"}, fail_tag="poison")
        notice = tab.main.locator(".notice")
        tab.click("Skip the message", within=notice)
        tab.sees("the poison", "--dead-letter", within=tab.dialog)
        tab.screenshot("skip")
        tab.click("Make 1 dead letter")
        tab.sees("The message is a dead letter.")
        tab.confirm("Done")
        until(lambda: api.lag("ledger") == 0, SECONDS, "the group goes on")
        same(sorted(body for body in bodies(consumer) if body != "the poison"), ["of bob", "the next"])
        tab.sees("1 dead letter waits for your decision.")


@case("remedy: a message that waits for its retry is retried now")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=1)
    api.group("billing", "orders", retryDelays=["3600s"])
    api.send("orders", "fails once")
    with python_client(context) as client, opened(context, api.address, "groups?name=billing") as tab:
        consumer = agent.PushConsumer(client, server.endpoint, "billing", {"orders": "*"}, fail_attempts=1)
        tab.click("Retry now")
        tab.click("Deliver 1 message now")
        tab.confirm("Done")
        tab.sees("No message waits for this group.")
        same([one.attempt for one in consumer.deliveries()], [1, 2])


@case("remedy: members that differ are named, and are not said to hang")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=1)
    with python_client(context) as client, opened(context, api.address, "groups?name=billing", expected="404") as tab:
        old = agent.SimpleConsumer(client, server.endpoint, "billing", {"orders": "paid"})
        old.receive()
        agent.PushConsumer(client, server.endpoint, "billing", {"orders": "new"})
        api.send("orders", "for the old one", tag="paid")
        tab.sees("may be waiting for a member with another filter", "'new'", "'paid'")
        expect(tab.main).not_to_contain_text("do not hang")


@case("remedy: dead letters are filtered, all that match are exported, and the selected ones are dismissed")
def _(context):
    server, api = standalone(context)
    with_orders(api, 1)
    api.store([order(number) for number in range(4701, 4820)])
    fail_all(server, api, "shipping", "orders", 120)
    with opened(context, api.address, "dead-letters?name=shipping") as tab:
        export = tab.main.get_by_role("button", name="Export all that match")
        expect(export).to_be_visible()
        # While the page waits for more keys, its list is still that of the old filter.
        tab.page.clock.pause_at(time.time() + 30)
        tab.fill("SQL filter", "region = 'eu'")
        expect(export).to_have_count(0)
        expect(tab.main.get_by_role("button", name="Dismiss", exact=True)).to_be_disabled()
        tab.page.clock.resume()
        tab.click("Export all that match")
        exported = [json.loads(line) for line in tab.download("JSON Lines", "menuitem").splitlines()]
        same([one["message"]["userProperties"]["region"] for one in exported], ["eu"] * 60)
        tab.click("Select all that match")
        tab.click("Dismiss the selected")
        tab.screenshot("dismiss")
        tab.click("Dismiss 60 messages")
        tab.sees("60 messages were dismissed.")
        tab.confirm("Done")
        tab.sees("60", within=tab.box("Waiting"))
    same(len(server.lines("dlq", "retry", "shipping", "--property", "region=us")), 60)
    same(int(api.figures("shipping")["waitingDeadLetters"]), 0)


@case("remedy: a skip that would repeat more than its dialog says is refused, and shows the new number")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=1)
    api.group("billing", "orders")
    api.send("orders", "the poison")
    member = Member(server, "billing", ["orders"])
    member.rebalance()
    same(len(member.pull("orders", 0).messages), 1)
    with opened(context, api.address, "groups?name=billing", expected="400") as tab:
        tab.click("Skip the message", within=tab.main.get_by_role("row").filter(has_text="Fetched"))
        tab.dialog.get_by_role("checkbox").uncheck()
        tab.sees("No other message is skipped or repeated.", within=tab.dialog)
        api.send("orders", "comes meanwhile")
        same(len(member.pull("orders", 1).messages), 1)
        tab.click("Make 1 dead letter")
        tab.sees("nothing was changed", "Up to 1 later message", within=tab.dialog)
        same(api.lag("billing"), 2)
        tab.click("Make 1 dead letter")
        tab.sees("The message is a dead letter.")


@case("truth: a consumer that keeps its own progress is a reader whose lag is unknown")
def _(context):
    server, api = standalone(context)
    api.topic("prices", queues=1)
    member = Member(server, "caches", ["prices"], broadcast=True)
    member.poll()
    api.send("prices", "unread")
    with opened(context, api.address, "topics?name=prices") as tab:
        tab.click("caches", "link")
        tab.sees("only they know what waits for them")
        tab.sees("?", within=tab.box("Lag"))
        expect(tab.main).not_to_contain_text("No message waits")


@case("truth: messages that have expired in the lag of an absent group are named")
def _(context):
    _, api = standalone(context)
    api.topic("quotes", queues=1, messageTtl="1s")
    api.group("traders", "quotes")
    api.send("quotes", "stale")
    with opened(context, api.address, "groups?name=traders") as tab:
        tab.sees("have expired, and will not come")


@case("truth: a link with a topic opens the message of that topic, also if another has the same id")
def _(context):
    _, api = standalone(context)
    for topic in ("first", "second"):
        api.topic(topic)
        api.send(topic, f"body in {topic}", messageId="AB" * 16)
    for topic in ("first", "second"):
        with opened(context, api.address, f"messages?topic={topic}&message={'AB' * 16}") as tab:
            expect(tab.page.get_by_role("dialog")).to_contain_text(f"body in {topic}")
    api.topic("third")
    with opened(context, api.address, f"messages?topic=third&message={'AB' * 16}", expected="404") as tab:
        tab.sees("The topic third has no message with this id.")


@case("truth: a message's panel says where it stands now, and not what happened last")
def _(context):
    server, api = standalone(context)
    api.topic("orders", queues=1)
    for group in ("billing", "classic"):
        api.group(group, "orders")
    api.send("orders", "replayed")
    fail_all(server, api, "shipping", "orders", 1)
    [message] = server.lines("receive", "orders", "--group", "billing", "--ack")
    member = Member(server, "classic", ["orders"])
    with opened(context, api.address, f"messages?message={message['messageId']}") as tab:

        def badge(group, words):
            expect(tab.box(group).locator("[data-tone]").first).to_have_text(words)

        badge("billing", "Acknowledged")
        server.lines("group", "reset-offset", "billing", "--topic", "orders", "--to", "earliest")
        badge("billing", "Waiting")
        badge("shipping", "Became a dead letter")
        server.lines("dlq", "retry", "shipping")
        badge("shipping", "Waiting")
        member.consume(1, fails=lambda _: True, delay_level=1)
        member.consume(1)
        badge("classic", "Pulled and passed")
