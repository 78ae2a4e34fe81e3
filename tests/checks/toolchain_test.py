"""The project's files require the versions of tools/toolchain.txt, and tools/install-toolchain provides them."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
ROWS = [line.split() for line in (ROOT / "tools/toolchain.txt").read_text().splitlines() if not line.startswith("#")]
REQUIRED = {tool: version for tool, version, _ in ROWS}
# Each row has a tool, the files that repeat its version, and the place in them.
REPEATED = [
    ("gcc", "cmake/Compiler.cmake", r"set\(FULMAR_OLDEST_GCC (\d+)\)"),
    ("cmake", "CMakeLists.txt", r"cmake_minimum_required\(VERSION (\d+\.\d+)\)"),
    ("python", ".python-version", r"(\S+)"),
    ("go", "*/go.mod", r"(?m)^go (\d+\.\d+)"),
    ("go", "tools/install-toolchain", r"GO_RELEASE=(\d+\.\d+)"),
    ("rust", "*/Cargo.toml", r'rust-version = "(.+)"'),
    ("node", "*/package.json", r'"node": ">=(\d+)"'),
    ("java", "*/pom.xml", r"<requireJavaVersion>\s*<version>(.+)</"),
    ("maven", "*/pom.xml", r"<requireMavenVersion>\s*<version>(.+)</"),
    ("maven", "tools/install-toolchain", r"MAVEN_RELEASE=(\d+\.\d+)"),
]
# This script plays a micromamba that has a new CMake. Its fourth argument is the folder to install into.
OFFERS_CMAKE = """mkdir -p "$4/bin"
printf '#!/bin/sh\\necho cmake version 99.1\\n' >"$4/bin/cmake"
chmod +x "$4/bin/cmake"
"""


def run(*words, **options):
    return subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options)


class Files(unittest.TestCase):
    def test_they_repeat_the_required_versions(self):
        for tool, files, place in REPEATED:
            with self.subTest(tool=tool, files=files):
                names = run("git", "ls-files", "-co", "--exclude-standard", files, cwd=ROOT).stdout.split()
                stated = {version for name in names for version in re.findall(place, (ROOT / name).read_text())}
                self.assertEqual(stated, {REQUIRED[tool]})

    def test_ruff_knows_the_version_of_python(self):
        self.assertIn(f'"py{REQUIRED["python"].replace(".", "")}"', (ROOT / "ruff.toml").read_text())

    def test_cmake_refuses_an_older_gcc(self):
        def configure(version):
            compiler = ["-DCMAKE_CXX_COMPILER_ID=GNU", f"-DCMAKE_CXX_COMPILER_VERSION={version}"]
            return run("cmake", *compiler, "-P", ROOT / "cmake/Compiler.cmake")

        self.assertEqual(configure(f"{REQUIRED['gcc']}.1.0").returncode, 0)
        refused = configure(f"{int(REQUIRED['gcc']) - 1}.9.0")
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn(f"needs GCC {REQUIRED['gcc']}", refused.stdout)


class Installing(unittest.TestCase):
    """The script runs in a folder of its own, where scripts on PATH play the machine's tools."""

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ("tools", "bin"):
            (self.root / folder).mkdir()
        for name in ("environment", "install-toolchain", "toolchain.txt"):
            shutil.copy(ROOT / "tools" / name, self.root / "tools")
        self.micromamba("echo no such package; exit 1")

    def program(self, name, script):
        (self.root / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.root / "bin" / name).chmod(0o755)

    def micromamba(self, script):
        self.program("micromamba", f'[ "$1" != --version ] || exec echo 2.9.0\n{script}')

    def shell(self, script):
        variables = {"PATH": f"{self.root}/bin:{os.defpath}", "HOME": str(self.root)}
        return run("bash", "-ec", script, cwd=self.root, env=variables)

    def test_a_tool_that_is_new_enough_is_left_alone(self):
        self.program("cargo", "")
        for version in (f"{REQUIRED['rust']}.0", "1.1000.0"):
            self.program("rustc", f"echo 'rustc {version} (20ddd0171 2026-11-25)'")

            done = self.shell("tools/install-toolchain rust")

            self.assertEqual((done.returncode, done.stdout), (0, ""))

    def test_an_older_tool_is_replaced_once(self):
        self.program("cmake", "echo cmake version 3.25.1")
        self.micromamba(OFFERS_CMAKE)

        done = self.shell("tools/install-toolchain cmake cmake; . tools/environment; cmake --version")

        self.assertRegex(done.stdout, r"\Ainstalling cmake into \S+\ncmake version 99.1\n\Z")

    def test_a_version_that_cannot_be_had_is_named_with_its_makers(self):
        self.program("cargo", "")
        self.program("rustc", "echo rustc 1.99.0")

        done = self.shell("tools/install-toolchain rust")

        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, rf"no such package\n.*could not get rust {REQUIRED['rust']} .* from rustup.rs")


if __name__ == "__main__":
    unittest.main()
