"""Expected failures: tests that demand the right result where docs/limits.md admits a wrong one."""

import contextlib
import re
from collections.abc import Iterator

from report import ROOT, LimitMet

PAGE = ROOT / "docs" / "limits.md"


def known_limit(heading: str, failure: str) -> contextlib._GeneratorContextManager[None]:
    """Decorates a test, or encloses the part of it that the limit with this heading makes fail.

    `failure` is an expression for what the test says then. The test fails if it says anything else, and if it succeeds.
    """
    if f"### {heading}" not in PAGE.read_text(encoding="utf-8").splitlines():
        raise AssertionError(f"docs/limits.md has no limit called {heading!r}, so no test may expect it")
    return _expecting(heading, failure)


@contextlib.contextmanager
def _expecting(heading: str, failure: str) -> Iterator[None]:
    try:
        yield
    except AssertionError as error:
        if not re.search(failure, str(error)):
            raise
        raise LimitMet(heading) from error
    raise AssertionError(f"the known limit {heading!r} is gone: remove it from docs/limits.md and from this test")
