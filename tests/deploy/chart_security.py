"""The chart's users and certificates, with real Helm, a real API server, and real servers in the pods of node.py."""

import contextlib
import json
import pathlib
import re
import shlex
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

import promises
import pytest
import stranger
from chart import CHART, pod_of, refusal, render, values
from containers import run
from harness import check, same, until
from helm_upgrades import HELM_3, HELM_4, Release, releases
from network import own_network
from node import Node, Pod

SECONDS = 300
WAIT = ["--wait", f"--timeout={SECONDS}s"]
OLD_IMAGE = {"image": {"tag": "previous"}}
CLUSTER = {"mode": "cluster", "registry": {"replicas": 2}, "broker": {"replicas": 3}}
EVERY_PORT = {"http": {"enabled": True}, "console": {"enabled": True, "readOnly": False}}
OWN_USERS = {"acl": {"existingSecret": "users", "jobsSecret": "operator"}}
SECRETS = ["authority", "tls", "users", "admin", "app"]

TESTS = []


def test[Test](function: Test) -> Test:
    TESTS.append(function)
    return function


class Running:
    """The release `fulmar`, whose pods run."""

    def __init__(self, release: Release, node: Node, released_chart: pathlib.Path) -> None:
        self.release, self.node, self.released_chart = release, node, released_chart

    def helm(self, *words: object) -> str:
        return str(self.release.call(self.release.helm, *words))

    def kubectl(self, *words: object) -> str:
        return str(self.release.call("kubectl", *words))

    def upgrade(self, *options: object, chart: pathlib.Path = CHART, **some: object) -> str:
        """Installs it the first time. Returns what Helm prints."""
        said = self.helm("upgrade", "--install", "fulmar", chart, *(values(**some) if some else []), *options, *WAIT)
        self.await_pods()
        return said

    def await_pods(self) -> None:
        for name in self.kubectl("get", "statefulsets", "-o", "name").split():
            self.kubectl("rollout", "status", name, f"--timeout={SECONDS}s")

    def shell(self, command: str) -> str:
        """Runs a command of the manual."""
        command = command.replace("NAMESPACE", self.release.namespace).replace("NAME", "fulmar")
        kubeconfig = f"KUBECONFIG={self.release.kubernetes.kubeconfig}"
        return run("env", kubeconfig, "bash", "-eo", "pipefail", "-c", command, cwd=self.node.logs)

    def apply_without_helm(self, **some: object) -> None:
        """Follows the steps that README.md gives for `helm template`. Argo CD takes them in the same order."""
        (steps,) = re.findall(r"(?:    .*\n)*    .*--show-only.*\n(?:    .*\n)*", (CHART / "README.md").read_text())
        (self.node.logs / "values.yaml").write_text(json.dumps(some))
        steps = steps.replace("helm template", f"{self.release.helm} template --kube-version 1.34")
        self.shell(steps.replace("RELEASE", "fulmar").replace("helm/fulmar", shlex.quote(str(CHART))))
        self.await_pods()

    def change_users(self, old: str, new: str) -> None:
        """With the commands of README.md."""
        read, write = re.findall(r"^    (kubectl .*NAME-users.*)$", (CHART / "README.md").read_text(), re.MULTILINE)
        self.shell(read)
        file = self.node.logs / "acl.yaml"
        file.write_text(file.read_text().replace(old, new, 1))
        self.shell(write)

    def server(self) -> Pod:
        return next(pod for pod in self.node.servers() if pod.name in ("fulmar-0", "fulmar-registry-0"))

    def ctl(self, *words: str) -> str:
        done = self.server().execute("fulmarctl", "--timeout=30s", *words)
        check(done.returncode == 0, words, done.stderr)
        return done.stdout

    def secrets(self) -> dict[str, dict[str, str]]:
        found = {name: self.node.data("secret", f"fulmar-{name}", optional=True) for name in SECRETS}
        return {name: data for name, data in found.items() if data}

    def credentials(self) -> list[str]:
        """Returns the options of fulmarctl for the user app."""
        secret = self.node.logs / "app.secret"
        secret.write_text(self.secrets()["app"]["secret"])
        return ["--tls", "--insecure-skip-verify", "--access-key=app", f"--secret-file={secret}"]

    def pod_ids(self) -> set[str]:
        return {pod.metadata["uid"] for pod in self.node.servers()}

    def check_closed(self, binaries: pathlib.Path) -> None:
        stranger.check_closed(binaries, [pod.host for pod in self.node.servers()], self.ctl)


@contextlib.contextmanager
def running(name: str, binaries: pathlib.Path, helm: str, previous: pathlib.Path | None = None) -> Iterator[Running]:
    images = {pod_of(render(), "")["containers"][0]["image"]: binaries, "fulmar:previous": previous or binaries}
    with own_network() as network, releases(name, binaries) as (both, released):
        (release,) = (one for one in both if one.helm == helm)
        kubernetes = release.kubernetes
        kubernetes.start_controllers("job")
        release.call("kubectl", "create", "namespace", release.namespace)
        with Node(kubernetes, network, release.namespace, images) as node:
            yield Running(release, node, released)


def config_of(**some: object) -> dict[str, str]:
    """Returns the keys for TLS and users that the chart gives to the first server."""
    objects = render(*(values(**some) if some else []))
    text = next(one for name, one in objects.items() if name.startswith("StatefulSet/"))["spec"]["template"]["metadata"]
    pattern = r"^(?:server\.tls|security)\.(mode|authority|acl|open|allow_plaintext): (.*)"
    return {
        key: value.split("/")[-1]
        for key, value in re.findall(pattern, text["annotations"]["fulmar.yaml"], re.MULTILINE)
    }


@test
def a_release_is_closed_unless_one_value_opens_it(_: pathlib.Path) -> None:
    closed = {"mode": "only", "authority": "ca.crt", "acl": "acl.yaml"}
    same(config_of(), closed)
    same(config_of(mode="cluster"), closed)
    same(config_of(tls={"existingSecret": "own"}), {"mode": "only", "acl": "acl.yaml"})
    same(config_of(security={"open": True}), {"open": "true"})
    same(config_of(config={"security.open": True}), {"open": "true"})
    same(config_of(security={"allowPlaintext": True}, **OWN_USERS), {"acl": "acl.yaml", "allow_plaintext": "true"})
    check(not [one for one in render().values() if one["kind"] == "Secret"], "the chart renders a secret")


@test
def values_that_may_have_plaintext_users_are_refused(_: pathlib.Path) -> None:
    """These rules need no cluster, so they hold wherever the chart is rendered."""
    own = {"enabled": True, "existingSecret": "own"}
    for mode in ("standalone", "cluster"):
        for tls in ({}, {"mode": "only"}, own, own | {"authority": True}, own | {"mode": "both"}):
            check("security.allowPlaintext=true" in refusal(*values(mode=mode, tls=tls, **OWN_USERS)), mode, tls)
            render(*values(mode=mode, tls=tls, security={"allowPlaintext": True}, **OWN_USERS))
    check("security.open=true" in refusal(*values(tls={"enabled": False})), "the defaults of the last release")


@test
def the_job_makes_only_what_the_operator_does_not_bring(_: pathlib.Path) -> None:
    def made(**some: Any) -> list[str]:
        """Returns the secrets that the job may read, and the option that limits it."""
        objects = render(*values(**some))
        if "Job/release-fulmar-secure" not in objects:
            return [name for name in objects if name.endswith("-secure")]
        (container,) = objects["Job/release-fulmar-secure"]["spec"]["template"]["spec"]["containers"]
        names = objects["Role/release-fulmar-secure"]["rules"][1]["resourceNames"]
        return [name.split("-")[-1] for name in names] + [one for one in container["args"] if "--only" in one]

    only = {"enabled": True, "mode": "only"}
    manager = {"certManager": {"enabled": True, "issuerRef": {"name": "company"}}}
    same(made(mode="cluster"), SECRETS)
    same(made(tls=only, **OWN_USERS), ["authority", "tls", "--only=tls"])
    for tls in ({"existingSecret": "own"}, manager):
        same(made(tls=tls), ["users", "admin", "app", "--only=users"])
        same(made(tls=tls | only, **OWN_USERS), [])
    same(made(security={"open": True}), [])


@test
def without_any_values_a_release_is_closed_and_keeps_its_secrets(binaries: pathlib.Path) -> None:
    with running("closed by default", binaries, HELM_4) as release:
        notes = release.upgrade()
        release.helm("test", "fulmar")
        release.check_closed(binaries)
        same(release.kubectl("get", "roles,rolebindings", "-o", "name"), "", "what is left of the job's rights")

        secret, _, _ = (release.shell(line) for line in re.findall(r"kubectl .* get secret .*", notes))
        (release.node.logs / "printed").write_text(secret)
        as_app = ["--access-key=app", f"--secret-file={release.node.logs}/printed"]
        trusting = ["--tls", f"--ca={release.node.logs}/ca.crt"]
        service = f"--endpoint=fulmar.{release.release.namespace}.svc.cluster.local:8081"
        done = release.server().execute("FULMAR_PROFILES=", "fulmarctl", *trusting, service, *as_app, "send", "t", "x")
        same(done.returncode, 0, done.stderr)

        secrets, pods = release.secrets(), release.pod_ids()
        release.upgrade()
        same((release.secrets(), release.pod_ids()), (secrets, pods), "after an upgrade")
        release.helm("uninstall", "fulmar")
        release.kubectl("delete", "pod", "fulmar-0")
        release.upgrade()
        same(release.secrets(), secrets, "after a new installation")
        check(stranger.BODY in release.ctl("message", "find", stranger.TOPIC), "the message is gone")


@test
def a_closed_cluster_provisions_grows_and_is_backed_up(binaries: pathlib.Path) -> None:
    with running("closed cluster", binaries, HELM_3) as release:
        provisioning = {"topics": {"orders": {"queues": 2}}}
        cluster = {"mode": "cluster", "routes": "direct", "provisioning": provisioning, **EVERY_PORT}
        release.upgrade(**cluster)
        release.ctl("topic", "describe", "orders")
        secrets = release.secrets()

        backup = {"schedule": "@yearly", "existingClaim": "backups"}
        release.upgrade(**cluster, shards=2, broker={"replicas": 3}, backup=backup, finalizeUpgrades=True)
        release.helm("test", "fulmar")
        changed = [
            (name, key) for name, data in release.secrets().items() for key in data if data[key] != secrets[name][key]
        ]
        same(changed, [("tls", "tls.crt")], "what the names of the new shard have changed")
        release.kubectl("create", "job", "backup", "--from=cronjob/fulmar-backup-shard-0")
        release.kubectl("wait", "--for=condition=complete", "job/backup", f"--timeout={SECONDS}s")
        release.check_closed(binaries)


@test
def without_helm_an_open_release_is_stopped_and_a_new_one_keeps_its_secrets(binaries: pathlib.Path) -> None:
    """As under Argo CD, the chart cannot look into the cluster. No pod of the old release needs to start for this."""
    with running("helm template", binaries, HELM_4) as release:
        old = run(
            HELM_4, "template", "fulmar", release.released_chart, "--kube-version=1.34", "--no-hooks", "-n", HELM_4
        )
        (release.node.logs / "old.yaml").write_text(old)
        release.shell("kubectl apply -f old.yaml")
        pods = until(release.pod_ids, SECONDS, "the old pod is there")

        with pytest.raises(AssertionError, match="job"):
            release.apply_without_helm()
        said = [log.read_text() for log in release.node.logs.glob("fulmar-secure-*.log")]
        check(said and all("security.open" in text for text in said), said)
        same((release.pod_ids(), release.secrets()), (pods, {}), "after the refusal")

        release.apply_without_helm(security={"open": True}, **EVERY_PORT)
        release.ctl("topic", "create", stranger.TOPIC, "--queues=1")
        release.ctl("send", stranger.TOPIC, stranger.BODY)
        everything = {"a classic pull", "a classic send", *stranger.REQUESTS}
        everything |= {f"fulmarctl {words[0]}" for words in stranger.COMMANDS}
        same(stranger.what_works(binaries, release.server().host), everything, "what a stranger can do if it is open")

        release.apply_without_helm()
        secrets, pods = release.secrets(), release.pod_ids()
        same(list(secrets), SECRETS)
        release.apply_without_helm()
        same((release.secrets(), release.pod_ids()), (secrets, pods), "after it is applied again")


@test
def helm_stops_a_release_that_is_open_or_has_plaintext_users(binaries: pathlib.Path) -> None:
    with releases("open releases", binaries) as (both, released):
        for release in both:
            for tag, some, value in (("a", {}, "security.open"), ("b", OWN_USERS, "security.allowPlaintext")):
                release.upgrade(tag, chart=released, **some)
                upgrade = [release.helm, "upgrade", "fulmar", CHART, "--set", "image.tag=new"]
                for given in (["--reuse-values"], ["--reset-then-reuse-values"], values(mode="cluster", **some)):
                    with pytest.raises(AssertionError, match=f"set {value}=true"):
                        release.call(*upgrade, *given)
                    release.expect(tag)

                    release.call(*upgrade, *given, "--set", f"{value}=true", "--no-hooks")
                    release.expect("new")
                    release.roll_back()
                    release.expect(tag)
                    check("security.open" not in str(release.specs("apps", "statefulsets")), "0.4.0 would refuse it")


class Sender(threading.Thread):
    """Sends numbers to the registries from another host, and notes those that were acknowledged."""

    def __init__(self, binaries: pathlib.Path, release: Running) -> None:
        super().__init__(daemon=True)
        registries = [f"{pod.host.address}:8081" for pod in release.node.servers() if "registry" in pod.name]
        self.command = [str(binaries / "fulmarctl"), "--endpoint", ",".join(registries)]
        self.options: list[str] = []
        self.sent: set[str] = set()
        self.failed: list[str] = []
        self.stopping = threading.Event()

    def run(self) -> None:
        while not self.stopping.wait(0.2):
            body = f"number-{len(self.sent) + len(self.failed)}"
            command = [*self.command, *self.options, "send", "orders", body]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            self.sent.add(body) if done.returncode == 0 else self.failed.append(done.stderr)

    def await_more(self, step: str) -> None:
        sent = len(self.sent)
        until(lambda: len(self.sent) > sent + 5, SECONDS, f"sends succeed after: {step}")
        print(f"{step}: {len(self.sent)} sends acknowledged so far, {len(self.failed)} failed", flush=True)


def an_open_cluster_is_upgraded_and_closed_under_traffic(binaries: pathlib.Path, previous: pathlib.Path | None) -> None:
    """By the steps of UPGRADING.md. `previous`: the programs of the last release, if they are built."""
    previous = previous or pathlib.Path(run("tools/build-released", promises.LAST_RELEASE, seconds=7200).split()[-1])
    steps = re.findall(r"^\d\. .*?`--set (\S+)`", (CHART / "UPGRADING.md").read_text(), re.MULTILINE)
    certificates, authority, only_tls, close = steps
    with running("closing", binaries, HELM_4, previous) as release, contextlib.ExitStack() as stack:
        release.upgrade(chart=release.released_chart, **CLUSTER, **OLD_IMAGE)
        sender = Sender(binaries, release)
        sender.start()
        stack.callback(sender.stopping.set)
        sender.await_more("the installation")

        def take(step: str) -> None:
            release.upgrade("--reuse-values", "--set", step)
            sender.await_more(step)

        take("image.tag=,security.open=true")
        release.helm("rollback", "fulmar", *WAIT)
        release.await_pods()
        sender.await_more("the rollback")
        for step in ("image.tag=,security.open=true", certificates, authority):
            take(step)
        sender.options = release.credentials()
        take(only_tls)
        release.change_users("users:", "anonymous: {service: true}\nusers:")
        take(close)
        release.change_users("anonymous: {service: true}\n", "")
        for pod in release.node.servers():
            until(lambda pod=pod: "file_taken" in pod.log.read_text(), SECONDS, f"{pod.name} has the new users")
        sender.await_more("the end of anonymous calls")
        sender.stopping.set()
        sender.join()

        received: set[str] = set()
        while more := release.ctl("receive", "orders", "--group=g", "--max=32", "--ack", "--wait=5s"):
            received |= set(re.findall(r"number-\d+", more))
        same(sender.sent - received, set(), "lost messages")
        same([text for text in sender.failed if re.search("authentic|right", text)], [], "refusals")
        release.check_closed(binaries)
