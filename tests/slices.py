"""All tests outside the gate, cut into slices. Each runs within LIMIT_SECONDS on two cores, once it is built.

A slice needs at most one kind of build beyond `release`. Run as a program, this prints the names for the hosted workflow.
"""

import dataclasses
import json

import parts
from parts import BUILD_LAST_RELEASE, CHECKS, CONSOLE, DEPLOY, INSTALL_CLIENTS, INTEGRATION, INTEROP, PREVIOUS, Part

LIMIT_SECONDS = 40 * 60


@dataclasses.dataclass(frozen=True)
class Slice:
    name: str
    what: str
    parts: list[Part]


def shares(name: str, what: str, part: Part, count: int) -> list[Slice]:
    """Divides the tests of a part among several slices."""
    return [
        Slice(f"{name}-{number}", f"{what}, share {number} of {count}", [part.but(f"--share={number}/{count}")])
        for number in range(1, count + 1)
    ]


def clients(*arguments: str, **changes: object) -> Part:
    return INTEROP.but("--older=none", *arguments, **changes)


def upgrades(*arguments: str) -> Part:
    return INTEROP.but("--older=only", *parts.UPGRADE_FROM, *arguments, prepares=[INSTALL_CLIENTS, BUILD_LAST_RELEASE])


def profiled(part: Part) -> Part:
    return part.but(programs="profiled", after_builds=[["tools/build-profiled"]])


def deploy(group: str, *wants: str, **changes: object) -> Part:
    return DEPLOY.but(f"--group={group}", wants=wants, **changes)


def sanitizers(step: str, builds: dict[str, list[str]], **changes: object) -> Part:
    return parts.SANITIZERS.but(f"--only={step}", builds=builds, **changes)


def fresh_system(name: str, what: str, choice: str) -> Slice:
    """Making the system and compiling in it is the slice's build."""
    arguments = [choice, "--keep=build/systems"]
    builds, command = {"release": ["fulmar", "fulmarctl"]}, ["tests/systems/run", *arguments, "--build"]
    part = Part("systems", what, LIMIT_SECONDS, builds, ["containers"], after_builds=[command], arguments=arguments)
    return Slice(name, f"the README's commands on {what}", [part])


EVERY_WRITE = " at every write$"  # Each of these cases repeats a migration about a hundred times.
TODAY = INTEGRATION.but("--older=none", f"--only=^(?!.*{EVERY_WRITE})")
ONE_SERVER = ["--mode=standalone"]
SEPARATE = ["--mode=split", "--mode=gateway", "--mode=year"]
REPLICAS = ["--mode=replicas", "--mode=replicas-direct"]
SLOW = clients("--slow", wants=[*INTEROP.wants, "s3"])
RUST = INTEROP.but(
    "--long",
    "--lang=rust",
    "--mode=standalone",
    name="rust",
    folder="interop",
    prepares=[[*INSTALL_CLIENTS, "--lang=rust"]],
)
UNDER_ASAN = {"release": parts.FOR_INTEGRATION, "dev": parts.FOR_INTEROP}
UNDER_TSAN = {"release": parts.FOR_INTEGRATION, "tsan": ["fulmar_core_tests", "fulmar"]}
BUILD_IMAGE = ["tests/deploy/run", "--only=the_image_is_built"]
BUILD_ARM64 = ["tools/build", "arm64", "fulmar"]
BUILD_PACKAGES = [["tools/package"], ["env", "FULMAR_CROSS=arm64", "tools/package"]]

# Slices that have never run come due in this order.
SLICES = [
    Slice("integration", "every integration case", [TODAY]),
    Slice(
        "migration", "a kill and a full disk at every write of a migration", [INTEGRATION.but(f"--only={EVERY_WRITE}")]
    ),
    Slice("previous", "the integration tests of the last release, unchanged", [PREVIOUS]),
    Slice("clients", "every client on one server", [clients(*ONE_SERVER)]),
    Slice("clients-split", "every client on separate services, and a year", [clients(*SEPARATE)]),
    Slice("clients-replicas", "every client while replicas fail", [clients(*REPLICAS)]),
    Slice("clients-slow", "the slowest scenarios, and Rust's client", [SLOW, RUST]),
    Slice("console", "every page and action of the console", [CONSOLE]),
    Slice("explore", "every seeded test with fresh seeds", [parts.EXPLORE]),
    Slice(
        "chart",
        "chart, alerts, dashboards and the C++ client's package",
        [deploy("chart", "issuers", prepares=[BUILD_LAST_RELEASE])],
    ),
    Slice(
        "older",
        "clusters and data that the last release shares with today's programs",
        [
            INTEGRATION.but("--older=only", prepares=[BUILD_LAST_RELEASE]),
            upgrades("--mode=replicas"),
        ],
    ),
    Slice("faults", "every single fault and an upgrade, with each client", [upgrades("--slow")]),
    Slice(
        "fuzz",
        "the fuzzers, and clang's thread roles",
        [parts.FUZZ, sanitizers("roles", {"dev": ["fulmar_libraries"]}, wants=[])],
    ),
    Slice("lint", "the slow linters on all new files, and the manual's site", [CHECKS]),
    Slice("tsan", "the core and the event loops under TSan", [sanitizers("tsan", UNDER_TSAN, wants=[])]),
    *shares("asan-unit", "the unit tests under ASan and UBSan", parts.UNIT, 3),
    *shares("asan-integration", "the integration cases under ASan and UBSan", sanitizers("asan", UNDER_ASAN), 4),
    Slice("profiled-integration", "every integration case on the server of a release", [profiled(TODAY)]),
    Slice("profiled-clients", "every client on that server", [profiled(clients(*ONE_SERVER, *SEPARATE))]),
    Slice("profiled-replicas", "the same while replicas fail", [profiled(clients(*REPLICAS))]),
    Slice(
        "package",
        "the torture of that server, and its Debian package",
        [profiled(parts.TORTURE), profiled(deploy("package", "containers"))],
    ),
    Slice(
        "service",
        "the package is upgraded and restored under systemd",
        [deploy("service", "containers", prepares=[BUILD_LAST_RELEASE])],
    ),
    Slice(
        "image",
        "the image, built from a clean clone",
        [deploy("image", "containers", "java", after_builds=[BUILD_IMAGE])],
    ),
    Slice(
        "compose",
        "the compose file on a Docker engine",
        [deploy("compose", "containers", "docker", prepares=[[*INSTALL_CLIENTS, "--lang=python"]])],
    ),
    Slice("kubernetes", "the chart on a real kubelet", [profiled(deploy("kubernetes", "containers", "java"))]),
    Slice(
        "kubernetes-upgrade",
        "a released chart is upgraded on a real kubelet",
        [deploy("kubernetes-upgrade", "containers", prepares=[BUILD_LAST_RELEASE])],
    ),
    Slice("arm64", "the stored formats on arm64", [deploy("arm64", "arm64", after_builds=[BUILD_ARM64])]),
    Slice(
        "release", "the files of a release", [deploy("release", "containers", "release", after_builds=BUILD_PACKAGES)]
    ),
    fresh_system("debian-12", "a fresh Debian 12", "--debian=12"),
    fresh_system("debian-13", "a fresh Debian 13", "--debian=13"),
    fresh_system("conda", "another Linux with conda-forge", "--conda"),
]

# The gate never comes due, because the CI runs it for every change. But a release needs it in the record.
GATE = Slice("gate", "what every change must pass", parts.GATE)
BY_NAME = {one.name: one for one in [GATE, *SLICES]}

if __name__ == "__main__":
    print(json.dumps(list(BY_NAME)))
