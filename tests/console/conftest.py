"""The web console in Chromium, against real servers. See README.md; the contract is in tests/README.md."""

import argparse
import dataclasses
import importlib
import sys

from report import LOGS, ROOT, Case

sys.path += [str(ROOT / "tests/integration"), *map(str, ROOT.glob("build/tools/browser/lib/*/site-packages"))]
import browser
import collector
import harness
import neighbours
import pytest

WORKERS = 2  # each has a Chromium of its own
MODULES = [
    "sources",
    "jobs",
    "stuck",
    "remedies_pages",
    "verdicts",
    "previews",
    "settings_pages",
    "channel_pages",
    "fair_pages",
    "actions",
    "contents",
    "exports",
    "daily_work",
    "team_pages",
    "clusters",
    "sign_in",
    "looks",
]

# The cases use the harness of the integration tests, with logs of their own.
harness.LOGS = LOGS / "console"
harness.LOGS.mkdir(parents=True, exist_ok=True)
for module in MODULES:
    importlib.import_module(module)


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    return collector.workers(config, WORKERS)


def pytest_cases(options: argparse.Namespace) -> list[Case]:
    own = [one for one in harness.CASES if one.function.__module__ in MODULES]
    busy = [dataclasses.replace(one, function=neighbours.beside_neighbours(one.function)) for one in own]
    return [harness.for_pytest(one, "console", options.bin) for one in busy]


def pytest_sessionfinish() -> None:
    browser.running.close()
