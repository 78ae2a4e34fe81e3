"""One Chromium for all cases of a worker, and a tab that judges what happens in it."""

import contextlib
import functools
import re
import shutil

import harness
from harness import ROOT, same
from playwright.sync_api import expect, sync_playwright

PATIENCE_MS = 60_000
AXE = ROOT / "services/console/web/node_modules/axe-core/axe.min.js"

running = contextlib.ExitStack()
expect.set_options(timeout=PATIENCE_MS)


@functools.cache
def chromium():
    playwright = running.enter_context(sync_playwright())
    flags = ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    return running.enter_context(playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags))


class Tab:
    """Finds things by the words that a user sees, and counts the clicks."""

    def __init__(self, page, url):
        self.page, self.url, self.clicks = page, url, 0
        self.main, self.dialog = page.get_by_role("main"), page.get_by_role("dialog")

    @property
    def front(self):
        return self.dialog if self.dialog.count() else self.page

    def go(self, route):
        self.page.goto(f"{self.url}#/{route}")

    def click(self, name, role="button", within=None):
        self.clicks += 1
        (within or self.front).get_by_role(role, name=name, exact=True).first.click()

    def fill(self, label, text):
        self.front.get_by_label(label, exact=True).and_(self.page.locator("input, textarea")).fill(text)

    def sees(self, *texts, within=None):
        for text in texts:
            expect(within or self.page.locator("body")).to_contain_text(text)

    def row(self, text):
        return self.main.get_by_role("row").filter(has_text=text)

    def box(self, label):
        return self.page.get_by_role("group", name=label, exact=True)

    def confirm(self, name):
        """Clicks the last button of a dialog."""
        self.click(name, within=self.dialog)
        expect(self.dialog).to_have_count(0)

    def log_in(self, user, secret):
        self.fill("Access key", user)
        self.fill("Secret", secret)
        self.page.keyboard.press("Enter")

    def download(self, name, role="button"):
        with self.page.expect_download() as started:
            self.click(name, role)
        return started.value.path().read_bytes()

    def screenshot(self, name):
        self.page.screenshot(path=harness.LOGS / "screenshots" / f"{name}.png", full_page=not self.dialog.count())

    def check_accessible(self):
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate(AXE.read_text() + "; 0")
        found = self.page.evaluate(
            "axe.run({resultTypes: ['violations'], preload: false}).then((all) => all.violations)"
        )
        serious = [
            (one["id"], one["nodes"][0]["html"][:200], one["nodes"][0]["failureSummary"])
            for one in found
            if one["impact"] in ("serious", "critical")
        ]
        same(serious, [], f"axe at {self.page.url}")


@contextlib.contextmanager
def opened(context, address, route="", *, width=1280, locale="en-US", theme="light", expected=None, issuer=None):
    """`expected`: a pattern for the errors that the case provokes in the browser's log. `issuer`: another origin that the
    page may call, whatever its certificate is."""
    url, errors = f"http://{address}/", []
    context.neighbours.await_traffic()
    with chromium().new_context(
        viewport={"width": width, "height": 800},
        locale=locale,
        color_scheme=theme,
        reduced_motion="reduce",
        ignore_https_errors=issuer is not None,
    ) as profile:
        page = profile.new_page()
        page.set_default_timeout(PATIENCE_MS)
        page.on("console", lambda line: line.type == "error" and errors.append(f"{line.text} {line.location['url']}"))
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on(
            "request",
            lambda request: request.url.startswith((url, "blob:", issuer or url)) or errors.append(request.url),
        )
        tab = Tab(page, url)
        try:
            tab.go(route)
            yield tab
            tab.check_accessible()
        except Exception:
            context.write("browser.log", "\n".join(errors))
            page.screenshot(path=harness.LOGS / f"{context.kept.name}.png")
            raise
        same([error for error in errors if not (expected and re.search(expected, error))], [], "the browser's log")
