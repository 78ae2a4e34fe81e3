"""A project outside the checkout gets the C++ client in each way of docs/cpp-client.md, and runs the examples."""

import contextlib
import os
import pathlib
import re
import shutil
import tempfile

from containers import ROOT, run
from launcher import standalone

PAGE = ROOT / "docs" / "cpp-client.md"
LAST_LINES = {"hello": "received hello from C++", "tour": "read 100"}
BUILD_SECONDS = 1800
AROUND = """cmake_minimum_required(VERSION 3.25)
project(outside CXX)
add_compile_options(-Wall -Wextra -Werror)
{}
add_executable(tour tour.cc)
target_link_libraries(tour PRIVATE Fulmar::client)
"""


def block(language, word):
    """Of the manual."""
    return next(text for text in re.findall(rf"```{language}\n(.*?)```", PAGE.read_text(), re.DOTALL) if word in text)


@contextlib.contextmanager
def project():
    with tempfile.TemporaryDirectory(prefix="fulmar-outside-") as folder:
        yield pathlib.Path(shutil.copytree(ROOT / "docs/snippets/cpp", folder, dirs_exist_ok=True))


def build(folder, lines, *options):
    (folder / "CMakeLists.txt").write_text(AROUND.format(lines))
    run("cmake", "-S", folder, "-B", folder / "build", "-G", "Ninja", *options)
    run("cmake", "--build", folder / "build", "--parallel", os.cpu_count(), seconds=BUILD_SECONDS)
    return [folder / "build" / name for name in LAST_LINES]


def run_examples(binaries, folder, programs):
    flags = ["--server.classic_listen=none", "--console.listen=none"]
    with standalone([binaries / "fulmar"], folder, *flags) as (endpoint, _):
        for program in programs:
            said = run(program, endpoint, seconds=120)
            assert LAST_LINES[program.name] in said, said


def the_cpp_client_works_from_its_package_with_cmake_and_pkg_config(binaries):
    package = run("tools/package-client", seconds=BUILD_SECONDS).splitlines()[-1]
    run("lintian", "--fail-on", "error", package)
    with project() as folder:
        run("dpkg-deb", "-x", package, folder / "root")
        programs = build(folder, block("cmake", "find_package"), f"-DCMAKE_PREFIX_PATH={folder}/root/usr")
        found = {**os.environ, "PKG_CONFIG_PATH": str(next(folder.glob("root/**/pkgconfig")))}
        run("sh", "-ec", f"cd {folder}; {block('sh', 'pkg-config')}", env=found)
        run_examples(binaries, folder, [*programs, folder / "hello"])


def the_cpp_client_works_from_a_git_url_without_the_servers_dependencies(binaries):
    with project() as folder:
        origin = folder / "fulmar.git"  # of the files as they are now, committed or not
        run("git", "init", "--bare", "--initial-branch=main", origin)
        git = [
            "git",
            f"--git-dir={origin}",
            f"--work-tree={ROOT}",
            "-c",
            "user.name=test",
            "-c",
            "user.email=test@test",
        ]
        run(*git, "add", "--all")
        run(*git, "commit", "--message=all")
        fetch, replaced = re.subn(r"GIT_REPOSITORY \S+", f"GIT_REPOSITORY {origin.as_uri()}", block("cmake", "Fetch"))
        assert replaced == 1, fetch
        programs = build(folder, re.sub(r"find_package.*\n", fetch, block("cmake", "find_package")))
        looked_for = re.findall(
            r"(?im)^\w*(?:rocksdb|cargo|npm|gtest)\w*", (folder / "build/CMakeCache.txt").read_text()
        )
        assert not looked_for, looked_for
        run_examples(binaries, folder, programs)


TESTS = [
    the_cpp_client_works_from_its_package_with_cmake_and_pkg_config,
    the_cpp_client_works_from_a_git_url_without_the_servers_dependencies,
]
