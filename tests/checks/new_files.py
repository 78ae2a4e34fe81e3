#!/usr/bin/env python3
"""Formatters and linters for the files that older_files.txt does not name.

    tests/checks/new_files.py              checks them; --fix formats them
    tests/checks/new_files.py --all        also lints what the commit in linted.txt has passed
    tests/checks/new_files.py --mark       checks them, and then writes the present commit into linted.txt
    tests/checks/new_files.py --self-test  shows that each tool can find something

older_files.txt lists what is older than these rules and stays as it is. A file that moves keeps its line there.
"""

import argparse
import functools
import hashlib
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

import linted

ROOT = pathlib.Path(__file__).resolve().parents[2]
DATABASE = ROOT / "build" / "dev" / "compile_commands.json"
LINTERS = ROOT / "build" / "tools" / "lint" / "bin"
FORMATTER = shutil.which("clang-format-14") or LINTERS / "clang-format"  # version 14, too: see tools/install-deps
CLEAN = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "fulmar" / "tidy"
HUGE_PAGES = ["env", "GLIBC_TUNABLES=glibc.malloc.hugetlb=1"]  # as for the compilers
SHEBANGS = {b"python": ".py", b"bash": ".sh", b"/sh": ".sh"}


def kind_of(path):
    """The suffix; for programs without one, what their first line says."""
    if path.suffix:
        return path.suffix
    with open(path, "rb") as file:
        first = file.readline(100)
    return next((kind for word, kind in SHEBANGS.items() if first.startswith(b"#!") and word in first), "")


def new_files():
    """The paths of new files below the repository, by kind."""
    listed = subprocess.run(
        ["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    older = set((ROOT / linted.OLDER).read_text().split())
    files = {kind: [] for kind in (".cc", ".h", ".py", ".rs", ".sh")}
    for name in sorted(set(listed.stdout.splitlines()) - older):
        if (ROOT / name).is_file() and (kind := kind_of(ROOT / name)) in files:
            files[kind].append(name)
    return files


def run(command, cwd=ROOT):
    """What a tool complains about; empty: nothing."""
    done = subprocess.run([str(part) for part in command], cwd=cwd, capture_output=True, text=True, check=False)
    return "" if done.returncode == 0 else (done.stdout + done.stderr).strip() or f"exit code {done.returncode}"


def format_cpp(files, fix=False, cwd=ROOT):
    return run([FORMATTER, *(["-i"] if fix else ["--dry-run", "--Werror"]), *files], cwd)


def format_python(files, fix=False, cwd=ROOT):
    ruff = [LINTERS / "ruff"]
    return run([*ruff, "format", *([] if fix else ["--check"]), *files], cwd) or run([*ruff, "check", *files], cwd)


def check_types(files, cwd=ROOT):
    """Programs are typed; tests need not be."""
    programs = [name for name in files if not name.startswith("tests/")]
    return (
        run([LINTERS / "mypy", "--strict", "--ignore-missing-imports", "--scripts-are-modules", *programs], cwd)
        if programs
        else ""
    )


def check_shell(files, cwd=ROOT):
    return run(["shellcheck", *files], cwd)


def compiler_of(entry):
    """With its options, but without the precompiled header, which would hide a forgotten include."""
    words = shlex.split(re.sub(r""" -include-pch ("[^"]*"|\S+)""", "", entry["command"]))
    return words[next(at for at, word in enumerate(words) if "clang++" in word) : words.index("-o")]


def digest(*parts):
    """The same in every clone."""
    return hashlib.sha256(repr(parts).replace(str(ROOT), "").encode()).hexdigest()


@functools.cache
def content_of(name):
    path = ROOT / name
    return hashlib.sha256(path.read_bytes().replace(bytes(ROOT), b"")).hexdigest() if path.is_file() else None


def inputs_of(entry):
    """Every file that the compiler reads for a batch; none if it fails."""
    read = subprocess.run([*compiler_of(entry), "-M", entry["file"]], capture_output=True, text=True, check=False)
    names = shlex.split(read.stdout.replace("\\\n", " "))[1:] if read.returncode == 0 else []
    return [name.removeprefix(f"{ROOT}/") for name in names]


def tidy_cpp(files, unjudged):
    """As the compiler sees them: in the batches of the build, of which only the lines of new files are judged. It takes
    the batches that `unjudged` needs. One that was clean on this machine is not judged again until it changes."""
    entries = json.loads(DATABASE.read_text())
    by_file = {entry["file"]: entry for entry in entries if "/batches/" in entry["file"]}
    sources = {batch: linted.includes_of(pathlib.Path(batch)) for batch in by_file}
    batches = [by_file[batch] for batch in linted.batches_for(ROOT, sources, unjudged)]
    lines = json.dumps([{"name": name} for name in files])
    compiler = next(word for entry in entries for word in entry["command"].split() if "clang++" in word)
    tidy = pathlib.Path(compiler).name.replace("clang++", "clang-tidy")  # of the compiler's version
    command = [*HUGE_PAGES, tidy, "--quiet", f"--line-filter={lines}", "--header-filter=.*"]
    CLEAN.mkdir(parents=True, exist_ok=True)
    version = subprocess.run([tidy, "--version"], capture_output=True, check=True).stdout
    judged = set(files)

    def judge(entry):
        batch = digest(version, content_of(linted.RULES), compiler_of(entry), content_of(entry["file"]))

        def verdict(inputs):
            return CLEAN / digest(batch, [(name, name in judged, content_of(name)) for name in inputs])

        # While none of the files has changed that a batch included last time, it includes the same ones.
        listed = CLEAN / f"{batch}.inputs"
        if listed.exists() and verdict(listed.read_text().splitlines()).exists():
            return ""
        inputs = inputs_of(entry)
        listed.write_text("\n".join(inputs))
        clean = verdict(inputs)
        if clean.exists():
            return ""
        # Most of what the libraries' headers have are templates that nobody uses.
        complaint = run([*command, entry["file"], "--", *compiler_of(entry)[1:], "-fdelayed-template-parsing"])
        if inputs and not complaint:
            clean.touch()
        return complaint

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return "\n".join(complaint for complaint in pool.map(judge, batches) if complaint)


def lint_rust(files):
    """Clippy sees whole crates; what it says of older files does not count."""
    complaints = []
    for manifest in {next(p / "Cargo.toml" for p in (ROOT / f).parents if (p / "Cargo.toml").exists()) for f in files}:
        command = ["cargo", "clippy", "--quiet", "--message-format=json", "--target-dir", ROOT / "build" / "clippy"]
        done = subprocess.run(command, cwd=manifest.parent, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            complaints.append(f"cargo clippy failed: {done.stderr}")
        for line in done.stdout.splitlines():
            message = json.loads(line).get("message", {})
            places = [str((manifest.parent / span["file_name"]).relative_to(ROOT)) for span in message.get("spans", [])]
            if set(places) & set(files):
                complaints.append(message["rendered"])
    return "\n".join(complaints) or run(["rustfmt", "--check", "--edition", "2024", *files])


def check(fix, passed):
    """The quick tools judge all new files. clang-tidy and clippy take minutes, so they leave out those in `passed`."""
    files = new_files()
    rust = [name for name in files[".rs"] if name not in passed]
    cpp, python = files[".cc"] + files[".h"], files[".py"]
    findings = [
        cpp and format_cpp(cpp, fix),
        cpp and tidy_cpp(cpp, [name for name in cpp if name not in passed]),
        python and format_python(python, fix),
        check_types(python),
        files[".sh"] and check_shell(files[".sh"]),
        rust and lint_rust(rust),
    ]
    found = [finding for finding in findings if finding]
    print("\n".join(found + [f"{sum(map(len, files.values()))} new files, {len(found)} tools complain"]))
    return not found


def self_test():
    samples = {
        "clang-format": ("a.cc", "int  a ;\n", format_cpp),
        "ruff format": ("a.py", "a = 'b'\n", format_python),
        "ruff check": ("b.py", "import os\n", format_python),
        "mypy": ("c.py", "def f(a):\n    return a\n", check_types),
        "shellcheck": ("a.sh", "#!/bin/sh\nrm $1\n", check_shell),
    }
    silent = []
    with tempfile.TemporaryDirectory() as folder:
        for tool, (name, text, judge) in samples.items():
            (pathlib.Path(folder) / name).write_text(text)
            if not judge([name], cwd=folder):
                silent.append(tool)
    print(f"{len(samples) - len(silent)} of {len(samples)} tools find something", *silent)
    return not silent


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--fix", action="store_true")
    parser.add_argument("--self-test", action="store_true")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--mark", action="store_true")
    options = parser.parse_args()
    if options.self_test:
        sys.exit(0 if self_test() else 1)
    head = linted.clean_head(ROOT) if options.mark else None
    if options.mark and (options.fix or not head):
        parser.error("--mark vouches for a commit, so commit your changes first, and leave out --fix")
    if not check(options.fix, set() if options.all else linted.passed(ROOT)):
        sys.exit(1)
    if head:
        linted.mark(ROOT, head)


if __name__ == "__main__":
    main()
