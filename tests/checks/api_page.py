#!/usr/bin/env python3
"""docs/api.md says what the files in protos/ say. Also shows that a changed comment would be noticed."""

import pathlib
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]


def compare(protos):
    command = [ROOT / "tools" / "manual" / "write-api", "--check", "--protos", protos]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def a_new_comment_is_noticed():
    with tempfile.TemporaryDirectory() as folder:
        protos = shutil.copytree(ROOT / "protos", pathlib.Path(folder) / "protos")
        ledger = protos / "fulmar" / "ledger" / "v1" / "ledger.proto"
        ledger.write_text(ledger.read_text("utf-8").replace("  rpc ", '  // Takes "5 µs".\n  rpc ', 1), "utf-8")
        done = compare(protos)
    return done.returncode == 1 and '+Takes "5 µs".' in done.stdout


def main():
    if (done := compare(ROOT / "protos")).returncode != 0:
        sys.exit(done.stdout.strip())
    if not a_new_comment_is_noticed():
        sys.exit("tools/manual/write-api --check does not notice a new comment")
    print("docs/api.md is current")


if __name__ == "__main__":
    main()
