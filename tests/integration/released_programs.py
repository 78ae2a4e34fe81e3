"""The programs of the last release, for cases that mix versions."""

import pathlib
import subprocess

from harness import ROOT, Skip, check
from promises import LAST_RELEASE

may_build = True  # not in a run that leaves out the cases with older programs


def last_release():
    """The folder of its `fulmar` and `fulmarctl`. The case is skipped if they cannot be built."""
    check(may_build, "a case that runs the programs of the last release needs older=True, and cannot be in the gate")
    built = subprocess.run([ROOT / "tools/build-released", LAST_RELEASE], capture_output=True, text=True, check=False)
    if built.returncode != 0:
        raise Skip(f"commit {LAST_RELEASE} cannot be built: {built.stderr.strip()[-300:]}")
    return pathlib.Path(built.stdout.strip())
