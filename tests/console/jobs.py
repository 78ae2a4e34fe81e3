"""The five jobs that people come for, each from the start page."""

import re

from browser import opened
from harness import case, same
from insight import standalone
from neighbours import alone
from shop import fail_all, with_orders


@case("job 1: the start page says whether all is well, without a click", gate=True)
@alone
def _(context):
    _, api = standalone(context)
    with opened(context, api.address) as tab:
        tab.sees("All is well", "There are no topics yet", within=tab.main)
        with_orders(api, 20)
        tab.sees("1 group needs attention")
        tab.sees("No consumers", "20", within=tab.row("billing"))


@case("job 2: one click says why a group is behind, and the remedy is beside it", gate=True)
def _(context):
    server, api = standalone(context)
    with_orders(api, 20)
    server.ctl("group", "suspend", "billing")
    with opened(context, api.address) as tab:
        tab.click("billing", "link")
        tab.sees("The group is suspended")
        same(tab.clicks, 1)
        tab.click("Resume")
        tab.sees("fulmarctl group resume billing")
        tab.confirm("Resume deliveries")
        tab.sees("No consumer of the group is connected")
    server.receive("orders", "billing", 20)


@case("job 3: two clicks find order 4711, and what each group did with it", gate=True)
def _(context):
    server, api = standalone(context)
    with_orders(api, 20)
    server.receive("orders", "shipping", 20)
    with opened(context, api.address) as tab:
        tab.click("Search", "combobox")
        tab.page.keyboard.insert_text("4711")
        tab.click(re.compile("orders.*4711"), "option")
        same(tab.clicks, 2)
        tab.sees('"order": 4711', within=tab.dialog)
        tab.page.reload()  # the link has it all
        tab.sees("Delivered · attempt 1", "Acknowledged", within=tab.box("shipping"))
        tab.sees("Waiting", within=tab.box("billing"))


@case("job 4: four clicks send dead letters again, to the failed group only", gate=True)
def _(context):
    server, api = standalone(context)
    with_orders(api, 3)
    server.receive("orders", "billing", 3)
    fail_all(server, api, "shipping", "orders", 3)
    with opened(context, api.address) as tab:
        tab.click("Dead letters", "link")
        tab.sees("1 in all")
        tab.click("shipping", "link")
        tab.click("Send again")
        tab.sees("Only shipping gets these messages again")
        tab.click("Send 3 messages again")
        tab.sees("3 messages were sent again.")
        same(tab.clicks, 4)
        tab.confirm("Done")
        tab.sees("Sent again", within=tab.row('"order": 4700'))
    same(len(server.receive("orders", "shipping", 3)), 3)
    same(api.lag("billing"), 0)


@case("job 5: four clicks skip or replay, with a preview and a way back", gate=True)
def _(context):
    _, api = standalone(context)
    with_orders(api, 20)
    with opened(context, api.address) as tab:
        tab.click("billing", "link")
        tab.click("Replay or skip")
        tab.click("The end: skip everything", "radio")
        tab.sees("No message comes again, and 20 are skipped.")
        same(api.lag("billing"), 20, "after the preview")
        tab.click("Skip 20 messages")
        tab.sees("The group has moved.")
        same((tab.clicks, api.lag("billing")), (4, 0))
        tab.click("Move back…")
        tab.click("Replay 20 messages")
        tab.sees("The group has moved.")
        same(api.lag("billing"), 20)
