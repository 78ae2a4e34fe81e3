"""What a user with the right `manage` sees and may do."""

from browser import opened
from console_client import LISTEN, SECRET, WRITABLE, console_of
from harness import Context, case, check, same, until
from playwright.sync_api import expect
from teams import USERS, with_two_teams

NEIGHBOUR = f'  app: {{secret: {SECRET}, pub: ["*"], sub: ["*"], groups: ["*"], create: true}}\n'
PAGES = {
    "overview": "billing",
    "topics": "invoices-old",
    "groups": "billing-gone",
    "dead-letters": "billing",
    "waiting": "invoices-open",
    "groups?name=billing": "orders",
    "topics?name=invoices": "Groups of other teams that also consume it: 2.",
}


@case("a team signs in, sees only its own, and is offered only what it may do")
def _(context: Context) -> None:
    server = context.server(f"--security.acl={context.write('users.yaml', USERS + NEIGHBOUR)}", LISTEN, WRITABLE)
    api = with_two_teams(server)
    with opened(context, console_of(server), "overview?login=1") as tab:
        tab.log_in("team", SECRET)
        tab.sees("Log out")
        for number, (route, own) in enumerate(PAGES.items()):
            tab.go(route)
            tab.sees(own, within=tab.main)
            text = tab.main.inner_text()
            check("rival" not in text and "weather" not in text, route, text)
            tab.screenshot(f"team-{number}")
        expect(tab.page.get_by_role("link", name="Cluster", exact=True)).to_have_count(0)
        expect(tab.main.get_by_role("button", name="Settings", exact=True)).to_be_enabled()

        tab.go("topics?name=orders")
        tab.sees("billing", within=tab.main)
        for action in ("Settings", "Delete", "Send a message"):
            expect(tab.main.get_by_role("button", name=action, exact=True)).to_be_disabled()
        expect(tab.main.get_by_role("button", name="Add a subscription")).to_be_enabled()
        tab.go("waiting")
        expect(tab.main.get_by_role("button", name="Commit")).to_be_disabled()

        tab.go("groups?name=billing")
        tab.click("Suspend")
        tab.dialog.locator("button[type=submit]").click()
        until(lambda: api.figures("billing")["suspended"], 30, "the group is suspended")
        expect(tab.dialog).to_have_count(0)
        tab.go("dead-letters?name=billing")
        tab.sees("of invoices")
        tab.click("Send again")
        tab.dialog.locator("button[type=submit]").click()
        until(lambda: api.figures("billing")["waitingDeadLetters"] == "0", 30, "the dead letter is retried")
        same(api.figures("rival-readers")["waitingDeadLetters"], "1", "the other team's dead letter")

    with opened(context, console_of(server), "topics?name=invoices&login=1", locale="zh-CN") as tab:
        tab.page.locator("input[autocomplete=username]").fill("team")
        tab.page.locator("input[type=password]").fill(SECRET)
        tab.page.keyboard.press("Enter")
        tab.sees("另有 2 个其他团队的消费者组订阅此主题。")
