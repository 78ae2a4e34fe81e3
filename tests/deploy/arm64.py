"""The programs for arm64, under QEMU. release.py brings the image and the package."""

import os
import pathlib
import tempfile

import image
from containers import NEWER_SUITE, ROOT, SUITE, podman, run, wait_until
from launcher import standalone
from package import debian_with
from report import nested_environment

EMULATOR = "qemu-aarch64"
# The tests of what logs, indexes and backups hold, with their stored samples.
FORMAT_TESTS = ["common_test", "log_test", "raft_state_test", "index_test"]
# A program under the emulator cannot start itself again, and /proc does not describe it.
WITHOUT = "-*DeathTest.*:ProcessMetricsTest.*"
SLOW_SECONDS = 3600


def emulated(root, folder):
    """Fills the folder with scripts that run the programs of this file system, with its libraries alone."""
    folder.mkdir()
    for program in (root / "usr/bin").iterdir():
        script = folder / program.name
        script.write_text(f'#!/bin/sh\nexec {EMULATOR} -L "{root}" "{program}" "$@"\n')
        script.chmod(0o755)
    return folder


def unpack(name, root):
    container = podman("create", "--arch", "arm64", "--pull", "never", name).splitlines()[-1]
    try:
        root.mkdir()
        podman("export", "--output", root / "all.tar", container)
        run("tar", "-C", root, "-xf", root / "all.tar")
    finally:
        podman("rm", "-v", container)
    return root


def check_image(name, binaries):
    """`binaries`: the programs for x86-64, whose data it must open."""
    assert podman("image", "inspect", "--format", "{{.Architecture}}", name) == "arm64"
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary)
        programs = emulated(unpack(name, folder / "root"), folder / "bin")
        flags = ["--server.classic_listen=none", "--console.listen=none"]
        with standalone([programs / "fulmar"], folder, *flags) as (endpoint, _):
            image.send_and_receive(endpoint)
        both = nested_environment(FULMAR_OTHER_SERVER=str(programs / "fulmar"))
        for tested, cases in ((programs, "^the data of .* opens"), (binaries, "^other builds")):
            run("tests/integration/run", "--bin", tested, "--only", cases, env=both, seconds=SLOW_SECONDS)


def check_package(package):
    run("lintian", "--fail-on", "error", "--no-tag-display-limit", package)
    for suite in (SUITE, NEWER_SUITE):
        with debian_with(package, suite) as debian:
            debian.sh("dpkg --add-architecture arm64; apt-get update -q")
            debian.install("/packages/fulmar.deb qemu-user")
            first_message(debian)


def first_message(debian):
    fulmar, ctl = f"{EMULATOR} /usr/bin/fulmar", f"{EMULATOR} /usr/bin/fulmarctl --endpoint {debian.endpoint}"
    alone = "--metrics '' --console.listen=none --server.classic_listen=none"
    debian.sh(f"{fulmar} standalone --listen {debian.endpoint} {alone} --data /tmp/data >/tmp/log 2>&1 &")
    healthy = f"{fulmar} health --listen {debian.endpoint}"
    wait_until(lambda: debian.runs(healthy), image.START_SECONDS, "it serves", lambda: debian.sh("cat /tmp/log"))
    debian.sh(f"{ctl} send orders 'two pairs of boots'")
    assert "two pairs of boots" in debian.sh(f"{ctl} receive orders --group billing --ack")


def the_tests_of_stored_formats_pass_on_arm64(_):
    run("tools/install-deps", "arm64")
    run("tools/build", "arm64", *FORMAT_TESTS, seconds=SLOW_SECONDS)
    names = f"^({'|'.join(FORMAT_TESTS)})$"
    ctest = ["ctest", "--test-dir", ROOT / "build/arm64", "--output-on-failure", "-R", names]
    said = run(*ctest, env={**os.environ, "GTEST_FILTER": WITHOUT}, seconds=SLOW_SECONDS)
    assert f"0 tests failed out of {len(FORMAT_TESTS)}" in said, said


TESTS = [the_tests_of_stored_formats_pass_on_arm64]
