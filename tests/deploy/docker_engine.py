"""A Docker engine of the test's own, whose bridges, rules and images end with it."""

import concurrent.futures
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from unittest import mock

from containers import HERE, ROOT, wait_until
from report import LOGS, Skip

sys.path.append(str(ROOT / "tests" / "interop" / "harness"))
import faults

START_SECONDS, STOP_SECONDS = 60, 60


def settings(folder: pathlib.Path) -> dict[str, object]:
    return {
        "data-root": f"{folder}/data",
        "exec-root": f"{folder}/run",
        "pidfile": f"{folder}/pid",
        "hosts": [f"unix://{folder}/socket"],
        "runtimes": {"modest": {"path": str(HERE / "oci-runtime")}},
        "default-runtime": "modest",
        "exec-opts": ["native.cgroupdriver=cgroupfs"],
        "oom-score-adjust": 0,
    }


def serves() -> bool:
    return subprocess.run(["docker", "info"], capture_output=True, check=False).returncode == 0


def run_in_own_world(test: Callable[[], None], folder: pathlib.Path) -> None:
    if not faults.own_world():
        raise Skip("no right to make a network namespace")
    (folder / "daemon.json").write_text(json.dumps(settings(folder)))
    log = LOGS / "dockerd.log"
    with open(log, "wb") as output:
        engine = subprocess.Popen(["dockerd", "--config-file", folder / "daemon.json"], stdout=output, stderr=output)
    try:
        wait_until(lambda: engine.poll() is not None or serves(), START_SECONDS, "dockerd serves", log.read_text)
        assert engine.poll() is None, f"dockerd has ended: {log.read_text()[-2000:]}"
        test()
    finally:
        engine.terminate()
        engine.wait(STOP_SECONDS)


def run_beside(test: Callable[[], None]) -> None:
    """Runs the test in a thread whose network holds only the engine. Nothing can be downloaded there."""
    if not (shutil.which("dockerd") and shutil.which("docker-compose")):
        raise Skip("dockerd or docker-compose is not installed: tools/install-deps docker")
    with (
        tempfile.TemporaryDirectory(prefix="fulmar-docker-") as folder,
        mock.patch.dict(os.environ, DOCKER_HOST=f"unix://{folder}/socket"),
        concurrent.futures.ThreadPoolExecutor(1) as thread,
    ):
        thread.submit(run_in_own_world, test, pathlib.Path(folder)).result()
