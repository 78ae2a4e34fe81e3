"""The fixtures of docs/testing.md, run from the text of that page."""

import os
import pathlib
import re
import shutil
import sys

import install
from context import check
from ledger_programs import REPOSITORY, run
from scenario import scenario

JUNIT = "org.junit.platform:junit-platform-console-standalone:6.1.3"


def write_files_of_the_page(folder):
    page = (REPOSITORY / "docs" / "testing.md").read_text()
    for name, text in re.findall(r"^`(\S+)`:\n\n```\w+\n(.*?)```", page, re.DOTALL | re.MULTILINE):
        (folder / name).write_text(text)


def jars_of(artifact):
    """The folder with this artifact of Maven and its dependencies. It is kept from run to run."""
    group, name, version = artifact.split(":")
    folder = REPOSITORY / "build" / "interop" / f"{name}-{version}"
    if not (folder / "lib").exists():
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "pom.xml").write_text(
            "<project><modelVersion>4.0.0</modelVersion><parent><groupId>fulmar</groupId><artifactId>parent</artifactId>"
            f"<version>0</version><relativePath>{install.PARENT_POM.relative_to(folder, walk_up=True)}</relativePath>"
            "</parent><artifactId>test</artifactId>"
            f"<dependencies><dependency><groupId>{group}</groupId><artifactId>{name}</artifactId>"
            f"<version>{version}</version></dependency></dependencies></project>"
        )
        install.copy_jars(folder / "install.log", folder, folder / "partial")
        (folder / "partial").rename(folder / "lib")
    return folder / "lib"


def run_pytest(language, home, environment):
    (packages,) = pathlib.Path(language.run_file[0]).parents[1].glob("lib/*/site-packages")
    environment |= {"PYTHONPATH": str(packages), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "HOME": str(home)}
    (home / "pytest.ini").touch()  # or it would look for one in the folders above
    elsewhere = home / "tmp"
    return "1 passed" in run([sys.executable, "-m", "pytest", home / "test_orders.py"], cwd=elsewhere, env=environment)


def run_junit(language, home, environment):
    *java, client = (word.replace("{home}", str(home)) for word in language.run_file)
    jars = f"{client}:{jars_of(JUNIT)}/*"
    run(["javac", f"-J{install.SHORT_LIVED_JVM}", "-cp", jars, "OrdersTest.java"], cwd=home)
    launcher = ["org.junit.platform.console.ConsoleLauncher", "execute", "--select-class=OrdersTest"]
    return " 1 tests successful" in run([*java, f".:{jars}", *launcher], cwd=home, env=environment)


def run_go_test(language, home, environment):
    for name in ("go.mod", "go.sum"):
        shutil.copy(language.directory / name, home)
    go, _, *flags = language.run_file
    command = [go, "test", *flags, "-vet=off", "-count=1", "-v", "orders_test.go"]
    return "--- PASS" in run(command, cwd=home, env=environment | language.environment | {"HOME": str(home)})


RUNNERS = {"python": run_pytest, "java": run_junit, "java-older": run_junit, "go": run_go_test}


@scenario(RUNNERS, standalone=True, gate=("standalone python",), alone=True)
def documented_fixture_runs(c):
    """The test in docs/testing.md passes with a throw-away server, and no folder of that is left."""
    home = c.cluster.directory / f"fixture-{c.lang}"
    (home / "tmp").mkdir(parents=True)
    write_files_of_the_page(home)
    environment = {**os.environ, "PATH": f"{c.cluster.binaries}:{os.environ['PATH']}", "TMPDIR": str(home / "tmp")}
    check(RUNNERS[c.lang](c.pool.languages[c.lang], home, environment), "no test has run")
    check(not list(home.glob("tmp/fulmar-*")), "the server's folder is left")
