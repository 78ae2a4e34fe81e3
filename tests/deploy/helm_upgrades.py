"""Upgrades and rollbacks on a real API server, with Helm 4 and Helm 3. No pod runs.

Helm 4 applies on the server, which refuses to overwrite another writer's field, and refuses lists with a key twice.
Helm 3 sends the difference between two revisions, which deletes each field that the newer one leaves out.
"""

import contextlib
import json
import re
import shlex

import promises
import pytest
from chart import CHART, render, values
from containers import run
from control_plane import control_plane
from harness import check, same

HELM_4, HELM_3 = "helm", "helm3"
AUTOSCALER = "kube-controller-manager"
AUTOSCALING = {"autoscaling": {"enabled": True}}
BACKUP = {"schedule": "@daily", "bucket": "s3://backups/messages"}

TESTS = []


def test(function):
    TESTS.append(function)
    return function


class Release:
    """A cluster in a namespace of its own. `helm` is the program that manages it, and may be changed."""

    def __init__(self, kubernetes, helm, namespace):
        self.kubernetes, self.helm, self.namespace = kubernetes, helm, namespace

    def call(self, program, *words):
        return run(program, "--kubeconfig", self.kubernetes.kubeconfig, "--namespace", self.namespace, *words)

    def upgrade(self, tag, *options, chart=CHART, **some):
        """Installs it the first time. Returns what Helm prints. It is open, so that Helm waits for no job."""
        some |= {"security": {"open": True}} if chart == CHART else {}
        given = values(mode="cluster", image={"tag": tag}, **some)
        return self.call(self.helm, "upgrade", "--install", "--create-namespace", "fulmar", chart, *given, *options)

    def roll_back(self, *options):
        self.call(self.helm, "rollback", "fulmar", *options)

    def scale(self, component, count):
        self.call("kubectl", "scale", "statefulset", f"fulmar-{component}", f"--replicas={count}")

    def autoscale(self, count):
        """Writes what the controller of an autoscaler writes. The real one would need metrics of pods."""
        patch = ["--subresource=scale", "--type=merge", "--patch", json.dumps({"spec": {"replicas": count}})]
        self.call("kubectl", "patch", "statefulset", "fulmar-registry", f"--field-manager={AUTOSCALER}", *patch)

    def specs(self, group, kind):
        found = self.kubernetes.api(f"/apis/{group}/v1/namespaces/{self.namespace}/{kind}")["items"]
        return {one["metadata"]["name"].removeprefix("fulmar-"): one["spec"] for one in found}

    def expect(self, tag, **counts):
        """All servers must have the image with this tag, and the named components so many pods."""
        specs = self.specs("apps", "statefulsets")
        images = {one["template"]["spec"]["containers"][0]["image"] for one in specs.values()}
        same(images, {f"fulmar:{tag}"}, f"the images in {self.namespace}")
        found = {name: specs[name.replace("_", "-")]["replicas"] for name in counts}
        same(found, counts, f"the pods in {self.namespace}")

    def change_count(self, old_tag, tag, **some):
        """Upgrades to another number of pods than another writer has set. With Helm 4, that takes a further command."""
        if self.helm == HELM_4:
            try:
                self.upgrade(tag, **some)
            except AssertionError as refused:
                self.expect(old_tag)
                program, *words = shlex.split(re.search(r"kubectl -n .*'", str(refused))[0])
                self.call(program, *words)
            else:
                raise AssertionError("Helm 4 has overwritten another writer's number, so the chart need not refuse")
        self.upgrade(tag, **some)

    def variables(self):
        """Returns the lists of (name, value) of the containers, by OBJECT/CONTAINER."""
        specs = self.specs("apps", "statefulsets") | self.specs("apps", "deployments")
        specs |= {name: one["jobTemplate"]["spec"] for name, one in self.specs("batch", "cronjobs").items()}
        return {
            f"{name}/{container['name']}": [(one["name"], one.get("value")) for one in container.get("env", [])]
            for name, spec in specs.items()
            for kind in ("initContainers", "containers")
            for container in spec["template"]["spec"].get(kind, [])
        }


@contextlib.contextmanager
def releases(name, binaries):
    """Yields a release for each Helm, and the chart of the last release of Fulmar."""
    for helm, version in ((HELM_4, "v4."), (HELM_3, "v3.")):
        check(
            run(helm, "version", "--short").startswith(version), f"{helm} is not {version} (tools/install-deps deploy)"
        )
    with control_plane(name, binaries) as (context, kubernetes):
        run("git", "archive", "--output", context.dir / "chart.tar", promises.LAST_RELEASE, "helm/fulmar")
        run("tar", "-C", context.dir, "-xf", context.dir / "chart.tar")
        yield [Release(kubernetes, helm, helm) for helm in (HELM_4, HELM_3)], context.dir / "helm" / "fulmar"


def env(*pairs):
    return [{"name": name, "value": value} for name, value in pairs]


@test
def helm_4_and_helm_3_render_the_same(_):
    for path in sorted((CHART / "ci").glob("*.yaml")):
        same(render("-f", path, helm=HELM_3), render("-f", path, helm=HELM_4), path.name)


@test
def helm_keeps_registries_that_were_scaled_by_hand_until_their_value_changes(binaries):
    with releases("scaled registries", binaries) as (both, released):
        for release in both:
            release.upgrade("a", chart=released, registry={"replicas": 2})
            release.scale("registry", 3)
            notes = release.upgrade("b", registry={"replicas": 2})
            release.expect("b", registry=3)
            check("scaled to 3" in notes, notes)

            release.upgrade("c", registry={"replicas": 2})
            release.roll_back()
            release.expect("b", registry=3)

            release.scale("registry", 1)
            release.upgrade("d", registry={"replicas": 2})
            release.expect("d", registry=1)

            release.change_count("d", "e", registry={"replicas": 4})
            release.expect("e", registry=4)

            # A rollback renders nothing, so the chart cannot prevent this conflict. UPGRADING.md names the flag.
            release.scale("registry", 5)
            if release.helm == HELM_4:
                with pytest.raises(AssertionError, match=r"conflict.*\.spec\.replicas"):
                    release.roll_back("1")
                release.roll_back("1", "--force-conflicts")
            else:
                release.roll_back("1")
            release.expect("a", registry=2)


@test
def helm_leaves_the_number_of_registries_to_their_autoscaler(binaries):
    with releases("autoscaler", binaries) as (both, _):
        for release in both:
            for tag, count in (("a", 2), ("b", 3), ("c", 4)):
                release.upgrade(tag, registry=AUTOSCALING)
                release.autoscale(count)
            release.roll_back()
            release.expect("b", registry=4)
            release.roll_back("1")
            release.expect("a", registry=4)
            release.upgrade("d", registry=AUTOSCALING)
            release.expect("d", registry=4)


@test
def helm_takes_no_registry_away_when_autoscaling_begins(binaries):
    with releases("autoscaling begins", binaries) as (both, _):
        for release in both:
            release.upgrade("a", registry={"replicas": 3})
            for tag in ("b", "c"):
                release.upgrade(tag, registry=AUTOSCALING)
                release.expect(tag, registry=3)
            release.autoscale(4)
            release.upgrade("d", registry=AUTOSCALING)
            release.expect("d", registry=4)

            release.change_count("d", "e", registry={"replicas": 3})
            release.expect("e", registry=3)


@test
def helm_upgrades_the_autoscaled_registries_of_the_last_release(binaries):
    with releases("released autoscaler", binaries) as (both, released):
        for release in both:
            release.upgrade("a", chart=released, registry=AUTOSCALING)
            release.autoscale(2)
            release.upgrade("b", chart=released, registry=AUTOSCALING)
            release.upgrade("c", registry=AUTOSCALING)
            release.expect("c", registry=2)
            release.autoscale(4)

            # Helm 4 takes over the release of Helm 3, at first in the old way.
            release.helm = HELM_4
            for tag, options in (("d", []), ("e", ["--server-side=true"]), ("f", []), ("g", [])):
                release.upgrade(tag, *options, registry=AUTOSCALING)
                release.expect(tag, registry=4)
            release.autoscale(5)
            release.roll_back()
            release.expect("f", registry=5)


@test
def helm_upgrades_and_grows_a_shard_that_was_stopped_for_a_recovery(binaries):
    with releases("recovery", binaries) as (both, _):
        for release in both:
            release.upgrade("a", broker={"replicas": 3})
            release.scale("shard-0", 0)
            release.scale("shard-0", 3)
            release.upgrade("b", broker={"replicas": 3, "updateStrategy": {"type": "OnDelete"}})
            release.roll_back()
            release.expect("a", shard_0=3)

            # Kubernetes notes no owner for a stop, but it does for other numbers.
            release.scale("shard-0", 2)
            release.scale("shard-0", 3)
            release.change_count("a", "c", broker={"replicas": 5})
            release.expect("c", shard_0=5)


TWICE = env(("AWS_REGION", "first"), ("BUCKET", "in-$(AWS_REGION)"), ("AWS_REGION", "last"))
HELPER = {"image": "helper", "env": TWICE}
ARCHIVE = {"config": {"archive.topics": ["orders"]}, "extraEnv": TWICE}
SET_TWICE = {
    "commonLabels": {"team": "all"},
    "defaults": {
        "podLabels": {"team": "servers"},
        "extraEnv": env(("AWS_REGION", "servers"), ("ROW", "7"), ("FULMAR_ZONE_NAME", "row-$(ROW)")),
        "initContainers": [{"name": "before", **HELPER}],
        "sidecars": [{"name": "beside", **HELPER}],
    },
    "backup": BACKUP | {"extraEnv": env(("AWS_REGION", "backups"), ("FULMAR_KUBERNETES_SERVER", "mine"))},
    "archives": {"all": ARCHIVE, "nightly": ARCHIVE | {"schedule": "@daily"}},
}


def expect_the_last_values(release):
    found = release.variables()
    for container, wanted in {
        "shard-0/fulmar": {"AWS_REGION": "servers", "FULMAR_ZONE_NAME": "row-$(ROW)"},
        "shard-0/before": {"AWS_REGION": "last"},
        "shard-0/beside": {"AWS_REGION": "last"},
        "backup-shard-0/backup": {"AWS_REGION": "backups", "FULMAR_KUBERNETES_SERVER": "mine"},
        "archive-all/archive": {"AWS_REGION": "last"},
        "archive-nightly/archive": {"AWS_REGION": "last"},
    }.items():
        check(wanted.items() <= dict(found[container]).items(), release.namespace, container, found[container])


@test
def helm_gives_a_variable_that_is_set_twice_its_last_value(binaries):
    with releases("variables", binaries) as (both, _):
        for release in both:
            for tag in ("a", "b"):
                release.upgrade(tag, **SET_TWICE)
                expect_the_last_values(release)

            # Kubernetes expands $(NAME) only after the definition of NAME.
            found = {container: [name for name, _ in pairs] for container, pairs in release.variables().items()}
            same(found["shard-0/fulmar"][-2:], ["ROW", "FULMAR_ZONE_NAME"])
            same(found["archive-all/archive"], ["AWS_REGION", "BUCKET"])


@test
def helm_loses_no_variable_that_the_last_release_had_twice(binaries):
    with releases("released variables", binaries) as ((_, release), released):
        release.upgrade("a", chart=released, **SET_TWICE)
        for tag, helm in (("b", HELM_3), ("c", HELM_4)):
            release.helm = helm
            release.upgrade(tag, **SET_TWICE)
            expect_the_last_values(release)
            release.roll_back()
            expect_the_last_values(release)
