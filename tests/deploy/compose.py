"""deploy/compose.yaml on a real Docker engine: the whole cluster by one command, an official client, and one broker less."""
import json
import os
import subprocess
import tempfile
import urllib.request

import containers
import docker_engine
import image
from containers import ROOT, run, wait_until

PROJECT = "fulmar-compose-test"
PORTS = {"FULMAR_PORT": "28181", "FULMAR_SECOND_PORT": "28182", "PROMETHEUS_PORT": "28190"}
IMAGE, PROMETHEUS = "localhost/fulmar:compose-test", "localhost/prometheus:test"
PROCESSES = 6  # registries, offset service, brokers
START_SECONDS = 120


def compose(*words):
    """With Debian's docker-compose, which wants to know the version of the format; today's ignores it."""
    environment = {**os.environ, **PORTS, "FULMAR_TAG": image.VERSION, "PROMETHEUS_IMAGE": PROMETHEUS}
    folder = ROOT / "deploy"
    text = 'version: "3.9"\n' + (folder / "compose.yaml").read_text()
    # It takes the relative paths of a file on standard input from the working directory, even with --project-directory.
    return run("docker-compose", "-p", PROJECT, "-f", "-", *words, env=environment, input=text, cwd=folder)


def give_to_docker(tag, name):
    run("sh", "-c", f"podman save {tag} | docker load && docker tag {tag} {name}")


def make_prometheus():
    """Out of Debian's package."""
    with tempfile.TemporaryDirectory() as folder:
        dockerfile = f"{folder}/Dockerfile"
        with open(dockerfile, "w", encoding="utf-8") as file:
            file.write("FROM debian:bookworm-slim\nRUN apt-get update && apt-get install -y --no-install-recommends prometheus && mkdir /prometheus && chmod 777 /prometheus\n"
                       "USER nobody\nENTRYPOINT [\"prometheus\"]\n")
        containers.build(dockerfile, folder, PROMETHEUS)


def seen_by_prometheus():
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{PORTS['PROMETHEUS_PORT']}/api/v1/query?query=sum(up)", timeout=5) as page:
            result = json.load(page)["data"]["result"]
            return int(result[0]["value"][1]) if result else 0
    except OSError:
        return 0


def await_start(condition, what):
    wait_until(condition, START_SECONDS, what, lambda: compose("logs", "--tail", "20"))


def one_command_starts_a_cluster_that_goes_on_without_a_broker(binaries):
    image.make_of(binaries, IMAGE)
    make_prometheus()
    docker_engine.run_beside(lambda: check_cluster(binaries))


def check_cluster(binaries):
    give_to_docker(IMAGE, f"fulmar:{image.VERSION}")
    give_to_docker(PROMETHEUS, PROMETHEUS)
    endpoint = f"127.0.0.1:{PORTS['FULMAR_PORT']}"
    ctl = [binaries / "fulmarctl", "--endpoint", endpoint]
    try:
        compose("up", "-d")
        await_start(lambda: subprocess.run([*ctl, "cluster", "check"], capture_output=True, check=False).returncode == 0, "a message gets through")
        image.send_and_receive(endpoint)
        await_start(lambda: seen_by_prometheus() == PROCESSES, "Prometheus sees every process")
        compose("kill", "broker-1")
        image.send_and_receive(endpoint)
        compose("stop")
        ended = compose("ps", "-q").split()
        status = run("docker", "inspect", "--format", "{{.Name}} {{.State.ExitCode}}", *ended).splitlines()
        assert len([line for line in status if line.endswith(" 0")]) >= PROCESSES - 1, f"how they ended: {status}"
    finally:
        compose("down", "-v")


TESTS = [one_command_starts_a_cluster_that_goes_on_without_a_broker]
