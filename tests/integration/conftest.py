"""A running `fulmar` judged from outside. See README.md; the contract is in tests/README.md."""

import argparse
import functools
import importlib
import os
import pathlib
import re
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import collector
import ctest
import harness
import metrics_page
import pytest
import released_programs
from harness import LOGS, ROOT, SANITIZED
from report import Case, Record

for module in sorted((ROOT / "tests/integration").glob("*.py")):  # importing a module registers its cases
    if re.search(r"(?m)^ *@?case\(", module.read_text(encoding="utf-8")):
        importlib.import_module(module.stem)

SHARDS = 3  # of the Google Test program, side by side: mostly they wait
WORKERS = 4 if SANITIZED else 7  # without a sanitizer, cases wait for three quarters of their time
CONFIGURATION_HEAD = """# Configuration

All settings of the servers. You can set each of them in four ways; later rows of this table override earlier ones:

| Way | Example |
|---|---|
| default | see below |
| YAML file, given with `--config FILE` or the variable `FULMAR_CONFIG` | `broker: {log: {segment_bytes: 64MiB}}` or `broker.log.segment_bytes: 64MiB` |
| environment variable | `FULMAR_BROKER_LOG_SEGMENT_BYTES=64MiB` |
| flag | `--broker.log.segment_bytes=64MiB` |

- `--listen`, `--metrics`, `--data`, `--advertise` and `--peers` are short for `--server.listen` and so on.
- All servers of a cluster can use the same file. Each reads only what it needs.
- In the paths of certificates, keys and users, `$CONFIG_DIR` stands for the folder of the file.
- A server does not start with unknown keys or wrong values. It names all of them, each with the most similar key that exists.
- `fulmar config --check` prints the resulting values. `fulmar config --describe --yaml` prints a file with all defaults and comments.

`tests/integration/run --write-docs` makes this page from the program, and a test compares them.

"""


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("fulmar").addoption
    add("--write-docs", action="store_true", help="write docs/configuration.md and docs/metrics.md, and stop")


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> int | None:
    sanitizer = "tsan" if config.option.bin.parent.name == "tsan" else "asan"
    config.option.name_prefix = f"{sanitizer}: " if SANITIZED else ""
    if not config.option.write_docs:
        return None
    described = subprocess.check_output([config.option.bin / "fulmar", "config", "--describe"], text=True)
    (ROOT / "docs" / "configuration.md").write_text(CONFIGURATION_HEAD + described)
    (ROOT / "docs" / "metrics.md").write_text(metrics_page.page_of_all())
    return 0


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    return collector.workers(config, WORKERS)


def pytest_sessionstart(session: pytest.Session) -> None:
    options = session.config.option
    released_programs.may_build = options.older != "none" and not options.gate
    if not (options.only or options.list or hasattr(session.config, "workerinput")):
        shutil.rmtree(LOGS, ignore_errors=True)  # who repeats one failure still needs the logs of the others
    LOGS.mkdir(parents=True, exist_ok=True)


def run_gtest(binaries: pathlib.Path, shard: int) -> list[Record]:
    # The program only talks to servers, so that of any build will do.
    built = [folder / "test/integration_test" for folder in (binaries, ROOT / "build/release/bin")]
    program = next(filter(pathlib.Path.exists, built), None)
    harness.check(program, "it is not built (target fulmar_integration_tests)")
    shards = {"GTEST_TOTAL_SHARDS": str(SHARDS), "GTEST_SHARD_INDEX": str(shard)}
    environment = {**os.environ, **harness.NO_SECOND_PORT, "FULMAR_BIN": str(binaries), **shards}
    again = functools.partial(harness.again, "integration", binaries, "gtest")
    log = LOGS / f"integration_test-{shard}.log"
    return ctest.run_program(f"integration_test, part {shard}", program, log, again, 400, prefix="", env=environment)


def run_gtest_shards(binaries: pathlib.Path) -> list[Record]:
    """In threads of one case, because xdist would give neighbouring cases to the same worker."""
    with ThreadPoolExecutor(SHARDS) as pool:
        shards = pool.map(functools.partial(run_gtest, binaries), range(SHARDS))
        return [record for records in shards for record in records]


def pytest_cases(options: argparse.Namespace) -> Iterator[Case]:
    again = harness.again("integration", options.bin, "gtest")
    yield Case("integration_test", functools.partial(run_gtest_shards, options.bin), again, step="gtest")
    for one in harness.CASES:
        yield harness.for_pytest(one, "integration", options.bin)
