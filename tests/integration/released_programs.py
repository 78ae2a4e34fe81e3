"""The programs of released commits, for cases that mix versions."""

import subprocess

from harness import ROOT, Skip, check

may_build = True  # not in a run that leaves out the cases with older programs


def released_folder(commit):
    """Where `fulmar` and `fulmarctl` of that commit are. The case is skipped if they cannot be built."""
    check(may_build, f"a case that runs the programs of {commit} needs older=True, and cannot be in the gate")
    built = subprocess.run([ROOT / "tools/build-released", commit], capture_output=True, text=True, check=False)
    if built.returncode != 0:
        raise Skip(f"commit {commit} cannot be built: {built.stderr.strip()[-300:]}")
    return built.stdout.strip()
