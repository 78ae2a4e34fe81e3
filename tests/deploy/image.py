"""The image: built from the real Dockerfile and run as it is deployed, with an official client."""
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
import time
import urllib.request

import containers
import stranger
import testcontainers_example
from containers import PODMAN, ROOT, podman, run, wait_until
from network import own_network
from report import Skip

sys.path.insert(0, str(ROOT / "tests" / "interop" / "harness"))
import agent  # noqa: E402
import install  # noqa: E402
from ports import Ports  # noqa: E402

VERSION = (ROOT / "VERSION").read_text().strip()
IMAGE = f"localhost/fulmar:{VERSION}"
PROGRAMS = ["fulmar", "fulmarctl", "fulmar-archive", "fulmar-bench"]
MAX_BYTES = 100 << 20
START_SECONDS, STOP_SECONDS = 60, 15
LANGUAGE = "python"

TESTS = []


def test(function):
    TESTS.append(function)
    return function


def make_of(programs, name):
    """An image of the programs in this folder, made as tools/release makes its own: a folder takes the place of the stage that compiles."""
    present = [programs / one for one in PROGRAMS if (programs / one).exists()]  # tools/build-released makes only the first two
    assert programs / "fulmar" in present, f"{programs} has no program fulmar"
    with tempfile.TemporaryDirectory() as stage:
        run("docker/make-root", f"{stage}/root-fs", f"{stage}/symbols", *present)
        run("buildah", "build", "--format=docker", f"--build-context=build={stage}", "-f", "docker/Dockerfile", "-t", name, stage)


@test
def the_image_is_built_from_a_clean_clone_and_small(_):
    revision = run("git", "rev-parse", "--short=12", "HEAD")
    with tempfile.TemporaryDirectory() as clone:
        run("git", "clone", "-q", ROOT, clone)
        started = time.monotonic()
        containers.build(f"{clone}/docker/Dockerfile", clone, IMAGE, "--build-arg", f"VERSION={VERSION}", "--build-arg", f"REVISION={revision}",
                         "--build-arg", f"DEBIAN={containers.make_base_with_rust()}")
    about = json.loads(podman("image", "inspect", IMAGE))[0]
    print(f"image: {about['Size'] / 1e6:.0f} MB, built in {time.monotonic() - started:.0f} s", flush=True)
    assert about["Size"] < MAX_BYTES, f"{about['Size']} bytes, at most {MAX_BYTES} are wanted"
    assert re.fullmatch(r"\d+:\d+", about["Config"]["User"]) and not about["Config"]["User"].startswith("0"), f"user {about['Config']['User']}"
    assert about["Config"]["Labels"]["org.opencontainers.image.version"] == VERSION
    said = podman("run", "--rm", "--network", "host", "--no-healthcheck", IMAGE, "--version")
    assert said == f"{VERSION} ({revision})", f"--version says {said}"


def send_and_receive(endpoint):
    """By an official client."""
    logs = ROOT / "build" / "logs" / "deploy" / time.strftime("%H%M%S")
    logs.mkdir(parents=True)
    languages, missing = install.install_all([LANGUAGE], ROOT / "build" / "interop", logs)
    if missing:
        raise Skip(missing[LANGUAGE])
    client = agent.Agent(languages[LANGUAGE], logs)
    try:
        agent.Producer(client, endpoint, "t").send("t", b"hello")
        consumer = agent.SimpleConsumer(client, endpoint, "g", {"t": "*"})
        deadline = time.monotonic() + START_SECONDS
        while not (messages := consumer.receive()):
            assert time.monotonic() < deadline, "the message does not come"
        assert messages[0].body == b"hello", messages
        consumer.ack(messages[0])
    finally:
        client.kill()


@test
def the_image_serves_as_it_is_deployed_and_ends_in_time(_):
    name = f"fulmar-test-{os.getpid()}"
    ports = Ports()
    listen, metrics, console = (f"127.0.0.1:{ports.free()}" for _ in range(3))
    hardened = ["--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges", "--memory", "512m", "--pids-limit", "200"]
    podman("run", "-d", "--name", name, *hardened, "--network", "host", "-e", f"FULMAR_SERVER_LISTEN={listen}", "-e", f"FULMAR_SERVER_METRICS={metrics}",
           "-e", "FULMAR_SERVER_CLASSIC_LISTEN=none", "-e", f"FULMAR_CONSOLE_LISTEN={console}", "-v", f"{name}:/data", IMAGE)
    try:
        wait_until(lambda: subprocess.run([*PODMAN, "healthcheck", "run", name], capture_output=True, check=False).returncode == 0, START_SECONDS, "healthy",
                   lambda: podman("logs", name))
        send_and_receive(listen)
        with urllib.request.urlopen(f"http://{console}/", timeout=10) as page:
            assert b"console.js" in page.read(), "the console's page is not in the image"
        said = podman("exec", name, "fulmarctl", "--endpoint", listen, "topic", "list")
        assert re.search(r"^t +mixed ", said, re.MULTILINE), said
        started = time.monotonic()
        podman("stop", "--time", STOP_SECONDS, name)
        status = podman("inspect", "--format", "{{.State.ExitCode}}", name)
        assert status == "0", f"ended with status {status} after {time.monotonic() - started:.1f} s"
    finally:
        subprocess.run([*PODMAN, "rm", "-f", "-v", name], capture_output=True, check=False)
        subprocess.run([*PODMAN, "volume", "rm", "-f", name], capture_output=True, check=False)


@test
def the_image_does_not_start_without_settings(_):
    done = subprocess.run([*PODMAN, "run", "--rm", "--network", "none", "--no-healthcheck", IMAGE], capture_output=True, text=True, timeout=START_SECONDS, check=False)
    assert done.returncode == 2 and "fulmar secure" in done.stderr and "FULMAR_SECURITY_OPEN=true" in done.stderr, done


@test
def the_image_is_closed_after_the_steps_of_its_page(binaries):
    name = f"fulmar-test-{os.getpid()}"
    with own_network() as network, tempfile.TemporaryDirectory() as folder:
        host = network.add_host()
        steps = stranger.steps_for_other_machines("docker/README.md", host)
        # The container is a host of its own, so it publishes nothing.
        steps = re.sub(r" -p \S+", "", steps).replace("--name fulmar", f"--name {name}").replace("fulmar-data:", f"{name}:")
        steps = steps.replace("docker run", shlex.join([*map(str, PODMAN), "run", "--pull=never", f"--network=ns:{host.namespace}"]))
        try:
            run("sh", "-ec", steps, cwd=folder)
            wait_until(lambda: subprocess.run([*PODMAN, "healthcheck", "run", name], capture_output=True, check=False).returncode == 0, START_SECONDS, "healthy",
                       lambda: podman("logs", name))
            ctl = ["env", f"FULMAR_PROFILES={folder}/secrets/profiles.yaml", binaries / "fulmarctl"]
            stranger.check_closed(binaries, [host], lambda *words: run(*ctl, *words))
        finally:
            subprocess.run([*PODMAN, "rm", "-f", "-v", name], capture_output=True, check=False)
            subprocess.run([*PODMAN, "volume", "rm", "-f", name], capture_output=True, check=False)


@test
def the_image_runs_in_testcontainers_as_the_manual_shows(_):
    testcontainers_example.check(IMAGE)
