"""What tools/release makes. Its image replaces that of image.py, and must pass the same test."""

import json
import pathlib
import re
import tempfile

import arm64
import image
import last_runs
from containers import ROOT, podman, run
from image import IMAGE, VERSION
from report import Skip

ARCHITECTURES = ["amd64", "arm64"]
NAME, ARM_NAME = (f"fulmar_{VERSION}_{one}" for one in ARCHITECTURES)
PACKAGE, ARM_PACKAGE = (f"fulmar_{VERSION}-1_{one}.deb" for one in ARCHITECTURES)
FILES = {
    PACKAGE,
    ARM_PACKAGE,
    f"libfulmar-dev_{VERSION}-1_amd64.deb",
    *(f"{name}.{kind}" for name in (NAME, ARM_NAME) for kind in ("image.tar", "symbols.tar.zst", "cdx.json")),
    f"fulmar-{VERSION}.tgz",
}
# Some of each kind: static, headers, shared, Rust, and the console's page. The libraries of the compilers follow.
COMPONENTS = {"librocksdb-dev", "libgrpc-dev", "nlohmann-json3-dev", "libssl3", "raft", "react"}
COMPONENTS |= {"libstdc++", "libgcc", "rust-std"}


def build_id(program):
    return re.search(r"Build ID: (\w+)", run("readelf", "-n", program))[1]


def check_bill_of_materials(bill):
    missing = COMPONENTS - {one["name"] for one in json.loads(bill)["components"]}
    assert not missing, f"the bill of materials lacks {missing}"
    for folder in (tempfile.gettempdir(), ROOT):
        assert f"{folder}/" not in bill, "the bill of materials names folders of the build"


def load(archive):
    """Returns the image's name."""
    return podman("load", "-q", "-i", archive).split()[-1]


def a_release_is_complete_and_its_image_serves(binaries):
    if last_runs.changed_files(ROOT):
        raise Skip("a release is made of a commit, and the checkout has changes")
    with tempfile.TemporaryDirectory() as folder:
        out, unpacked = pathlib.Path(folder) / "out", pathlib.Path(folder) / "package"
        run("tools/release", "--rehearse", "--out", out, seconds=7200)

        assert {path.name for path in out.iterdir()} == {*FILES, "SHA256SUMS"}
        checked = run("env", "-C", out, "sha256sum", "--check", "SHA256SUMS")
        assert set(checked.splitlines()) == {f"{name}: OK" for name in FILES}, checked
        for name in (NAME, ARM_NAME):
            check_bill_of_materials((out / f"{name}.cdx.json").read_text())
        objects = run("helm", "template", "--kube-version", "1.34.0", out / f"fulmar-{VERSION}.tgz")
        assert f"image: fulmar:{VERSION}" in objects.replace('"', ""), "the chart names the image of the release"

        run("dpkg-deb", "-x", out / PACKAGE, unpacked)
        run("tar", "-C", folder, "-xf", out / f"{NAME}.symbols.tar.zst")
        servers = [unpacked / "usr/bin/fulmar", f"{folder}/symbols/fulmar.debug", ROOT / "build/profiled/bin/fulmar"]
        assert len({build_id(server) for server in servers}) == 1, "all have the server that is tested"

        arm64.check_package(out / ARM_PACKAGE)
        arm64.check_image(load(out / f"{ARM_NAME}.image.tar"), binaries)

        podman("rmi", "-f", IMAGE)
        podman("tag", load(out / f"{NAME}.image.tar"), IMAGE)
    said = podman("run", "--rm", "--network", "host", "--no-healthcheck", IMAGE, "--version")
    assert said == f"{VERSION} ({run('git', 'rev-parse', '--short=12', 'HEAD')})", f"--version says {said}"
    image.the_image_serves_as_it_is_deployed_and_ends_in_time(binaries)


TESTS = [a_release_is_complete_and_its_image_serves]
