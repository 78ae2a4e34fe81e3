"""The rule for a release: a freeze, and then every slice. CONTRIBUTING.md describes it for people.

Run as a program, this prints what keeps the present commit from being released, and fails if anything does.
"""

import dataclasses
import pathlib
import subprocess
import sys

import last_runs
import slices
from last_runs import git


@dataclasses.dataclass(frozen=True)
class Commit:
    name: str
    subject: str
    freezes: list[str]  # the versions in its trailers `Freeze`
    found_by: list[str]  # the slices in its trailers `Found-by`


def log(root: pathlib.Path, *arguments: str) -> list[Commit]:
    """The newest commit comes first."""
    trailers = (f"%(trailers:key={key},valueonly,separator=%x20,unfold)" for key in ("Freeze", "Found-by"))
    lines = git(root, "log", "--topo-order", "--abbrev=12", f"--format=%h%x00{'%x00'.join(trailers)}%x00%s", *arguments)
    fields = (line.split("\0") for line in lines.split("\n") if line)
    return [
        Commit(name, subject, freezes.split(), found_by.replace(",", " ").split())
        for name, freezes, found_by, subject in fields
    ]


def changes_code(root: pathlib.Path, commit: Commit) -> bool:
    """A merge does so only if it differs from what git would have made of its parents."""
    return bool(git(root, "show", "--remerge-diff", "--format=", commit.name, "--", f":!{last_runs.PATH}"))


def is_ancestor(root: pathlib.Path, earlier: str, later: str) -> bool:
    """A commit is its own ancestor. One that the clone lacks has none, and is none."""
    command = ["git", "merge-base", "--is-ancestor", earlier, later]
    return subprocess.run(command, cwd=root, capture_output=True, check=False).returncode == 0


def required_commits(root: pathlib.Path) -> tuple[dict[str, list[str]], list[str]]:
    """For each slice, the commits that a pass must have tested; and the reasons why no freeze holds.

    Without a freeze, only passes on the present code count.
    """
    version = (root / "VERSION").read_text().strip()
    present = {name: [last_runs.last_change(root)] for name in slices.BY_NAME}
    freeze = next((commit for commit in log(root) if version in commit.freezes), None)
    if not freeze:
        return present, [f"no commit has the trailer `Freeze: {version}`"]
    required, faults = {name: [freeze.name] for name in slices.BY_NAME}, []
    for fix in (commit for commit in log(root, f"{freeze.name}..HEAD") if changes_code(root, commit)):
        if not fix.found_by or not set(fix.found_by) <= required.keys():
            faults.append(f"{fix.name} ({fix.subject}) came after the freeze, but names no slice in `Found-by`")
        for name in required.keys() & {slices.GATE.name, *fix.found_by}:
            required[name].append(fix.name)
    return (present, faults) if faults else (required, [])


def missing(root: pathlib.Path) -> dict[str, str]:
    """The slices that a release still needs, each with the reason."""
    runs, reasons = last_runs.read(root), {}
    for name, commits in required_commits(root)[0].items():
        run = runs.get(name)
        if not run:
            reasons[name] = "it has never run"
        elif not run.has_passed:
            reasons[name] = f"in its last run, {run.failed} failed and {run.skipped} were skipped"
        elif not is_ancestor(root, run.commit, "HEAD"):
            reasons[name] = f"it passed on {run.commit}, which is not in this history"
        elif untested := [commit for commit in commits if not is_ancestor(root, commit, run.commit)]:
            reasons[name] = f"it has not run since {untested[0]}"
    return reasons


def obstacles(root: pathlib.Path) -> list[str]:
    return [*required_commits(root)[1], *(f"the slice {name}: {why}" for name, why in missing(root).items())]


if __name__ == "__main__":
    found = obstacles(pathlib.Path(__file__).resolve().parents[1])
    print("\n".join(found), end="\n" * bool(found))
    sys.exit(1 if found else 0)
