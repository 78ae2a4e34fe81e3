"""Judges what Fulmar is deployed with: Dockerfile, chart, alert rules, dashboards, compose file. See README.md."""

import argparse
import functools
import os
import pathlib
from collections.abc import Callable, Iterator

import alerts
import arm64
import chart
import chart_security
import client_package
import compose
import containers
import control_plane
import files
import growth
import helm_upgrades
import image
import kubernetes
import kubernetes_classic  # noqa: F401  (its tests join those of kubernetes)
import kubernetes_upgrade
import package
import pytest
import release
import service
from report import ROOT, Case, Skip, command_line

CLOSING = chart_security.an_open_cluster_is_upgraded_and_closed_under_traffic
WITH_PREVIOUS = [CLOSING, kubernetes_upgrade.a_released_chart_upgrades_under_traffic]
CHART_MODULES = (alerts, chart, growth, control_plane, helm_upgrades, chart_security, client_package, files)
CHART_TESTS = [*(test for module in CHART_MODULES for test in module.TESTS), CLOSING]
WITHOUT_CONTAINERS = [*CHART_TESTS, *package.TESTS, *arm64.TESTS]
GROUPS = {  # each is a slice, or part of one
    "chart": CHART_TESTS,
    "arm64": arm64.TESTS,
    "image": image.TESTS,
    "package": package.TESTS + package.INSTALL_TESTS,
    "service": service.TESTS,
    "release": release.TESTS,
    "compose": compose.TESTS,
    "kubernetes": kubernetes.TESTS,
    "kubernetes-upgrade": [kubernetes_upgrade.a_released_chart_upgrades_under_traffic],
}
containers_problem = functools.cache(containers.problem)
os.environ["PATH"] = f"{ROOT}/build/tools/deploy/bin:{os.environ['PATH']}"


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("fulmar").addoption
    add("--group", choices=GROUPS, help="only these tests, also if they need Docker or a real Kubernetes")
    add("--cluster", action="store_true", help="also a real Kubernetes, under traffic")
    add(
        "--previous",
        type=lambda text: pathlib.Path(text).resolve(),
        help="folder of the older release's programs; default: tools/build-released makes them",
    )


def run(test: Callable[..., object], options: argparse.Namespace) -> None:
    if test not in WITHOUT_CONTAINERS and (problem := containers_problem()):
        raise Skip(f"this machine runs no containers: {' '.join(problem.split())[:300]}")
    test(options.bin, *([options.previous] if test in WITH_PREVIOUS else []))


def pytest_cases(options: argparse.Namespace) -> Iterator[Case]:
    optional = {
        "compose": options.long,
        "service": options.long,
        "kubernetes": options.cluster,
        "kubernetes-upgrade": options.cluster,
    }
    for group in [options.group] if options.group else [name for name in GROUPS if optional.get(name, True)]:
        flags = [f"--group={group}", *(["--previous", options.previous] if options.previous else [])]
        for test in GROUPS[group]:
            name = test.__name__
            again = command_line("tests/deploy/run", *flags, "--bin", options.bin, "--only", name)
            yield Case(name, functools.partial(run, test, options), again)
