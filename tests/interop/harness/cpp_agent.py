"""The agent of our own C++ client, tests/client/agent.cc. It is built with the servers."""

import base64
import pathlib

from install import Language

RELEASE = pathlib.Path(__file__).resolve().parents[3] / "build" / "release" / "bin"


def program(binaries, name):
    """Beside the servers, or else of the release build."""
    beside = binaries / "test" / name
    return beside if beside.exists() else RELEASE / "test" / name


def language(binaries):
    return Language("cpp", [str(program(binaries, "client_agent"))], {}, "", [])


def message(topic, body, **more):
    return {"topic": topic, "body": base64.b64encode(str(body).encode()).decode(), **more}


def send_all(producer, messages, window=1000):
    """Asynchronously; for each its receipt, or {"error": text}."""
    return producer.agent.call("send_all", producer.name, timeout=180, messages=messages, window=window)["results"]
