"""Fetches the peers from Maven Central and the Go module proxy, and builds their load generators, in build/bench."""

import functools
import hashlib
import pathlib
import shutil
from collections.abc import Callable

from turns.processes import ROOT, run, say

SOURCES = ROOT / "tools" / "bench"
COPY_JARS = ["validate", "dependency:copy-dependencies"]


def built(name: str, inputs: list[pathlib.Path], command: Callable[[pathlib.Path], list[object]]) -> pathlib.Path:
    """Returns the folder that `command` fills. The command runs again only after an input has changed."""
    folder = ROOT / "build" / "bench" / name
    stamp = folder / hashlib.sha256(b"".join(path.read_bytes() for path in inputs)).hexdigest()
    if not stamp.exists():
        say(f"building {folder}, with the tools of `tools/install-deps java go`")
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        run(*command(folder), seconds=None)
        stamp.touch()
    return folder


def class_path(name: str, *classes: str) -> str:
    pom = SOURCES / name / "pom.xml"
    jars = built(name, [pom], lambda to: ["mvn", "-B", "-q", "-f", pom, *COPY_JARS, f"-DoutputDirectory={to}"])
    sources = [SOURCES / "java" / f"{one}.java" for one in ("Turn", *classes)]
    javac = ["javac", "-proc:none", "-cp", f"{jars}/*"]
    ours = built(f"{name}-classes", [pom, *sources], lambda to: [*javac, "-d", to, *sources])
    return f"{ours}:{jars}/*"


def jar_version(name: str, artifact: str) -> str:
    return next((ROOT / "build" / "bench" / name).glob(f"{artifact}-*.jar")).stem.removeprefix(f"{artifact}-")


@functools.cache
def kafka() -> str:
    return class_path("kafka", "KafkaTurns")


@functools.cache
def rocketmq() -> str:
    return class_path("peer", "ClassicTurns", "LoopbackReplication")


@functools.cache
def nats() -> pathlib.Path:
    """The folder with nats-server and nats-turns."""
    module = SOURCES / "nats"
    flags = ["-C", module, "-buildvcs=false"]
    go = ["env", "CGO_ENABLED=0", "go"]
    return built("nats", sorted(module.iterdir()), lambda to: [*go, "build", *flags, "-o", to, ".", "tool"])
