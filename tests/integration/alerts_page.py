"""The manual's page of alerts is made from the rules, so that each alert is described in one place."""

import subprocess

from harness import ROOT, case, check


@case("docs/alerts.md is what the alert rules say", gate=True)
def _(_context):
    command = [ROOT / "tools/manual/write-alerts", "--check"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    check(done.returncode == 0, done.stdout + done.stderr)
