"""The class of docs/testing.md for Testcontainers, with the image, an official client and a classic one."""

import os
import pathlib
import shlex
import shutil
import sys
import tempfile

from containers import PODMAN, ROOT, run
from report import Skip

sys.path.insert(0, str(ROOT / "tests" / "interop" / "harness"))
import fixture_scenarios
import install

TESTCONTAINERS = "org.testcontainers:testcontainers:2.0.5"
ENGINE = shlex.join(map(str, PODMAN))
# It runs in namespaces of its own. With an empty /run, the only engine that Testcontainers can find is this one.
WITH_ENGINE = f"""
mount -t tmpfs tmpfs /run
ip link set lo up
{ENGINE} image exists "$IMAGE"
{ENGINE} system service --time 0 unix:///run/engine.sock &
until test -S /run/engine.sock; do kill -0 $!; sleep 0.1; done
DOCKER_HOST=unix:///run/engine.sock "$@"
"""
# Nothing is to come from a registry.
SETTINGS = {
    "TESTCONTAINERS_RYUK_DISABLED": "true",
    "TESTCONTAINERS_CHECKS_DISABLE": "true",
    "TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX": "localhost/",
}


def check(image):
    with tempfile.TemporaryDirectory() as folder:
        home = pathlib.Path(folder)
        languages, missing = install.install_all(["java", "java-classic"], ROOT / "build" / "interop", home)
        if missing:
            raise Skip("; ".join(missing.values()))
        folders = [ROOT / "build" / "interop" / name / "lib" for name in languages]
        jars = ":".join(f"{one}/*" for one in [fixture_scenarios.jars_of(TESTCONTAINERS), *folders])
        fixture_scenarios.write_files_of_the_page(home)
        assert f'"{image.removeprefix("localhost/")}"' in (home / "FulmarContainer.java").read_text(), "another image"
        shutil.copy(ROOT / "tests" / "deploy" / "UseContainer.java", home)
        run("javac", "-cp", jars, home / "FulmarContainer.java", home / "UseContainer.java")
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "--wd", home]
        java = ["java", install.SHORT_LIVED_JVM, f"-Duser.home={home}", "-cp", f".:{jars}", "UseContainer"]
        said = run(*unshare, "sh", "-ec", WITH_ENGINE, "sh", *java, env=os.environ | SETTINGS | {"IMAGE": image})
    assert "official: order 17" in said and "classic: SEND_OK" in said, said
