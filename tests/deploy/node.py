"""Stands in for the kubelet of control_plane.py, so that the chart's pods run without an image or a container engine.

Each pod is a host of network.py. Its containers are processes with the command, variables and volumes that the API
server says. They run as root, without limits. A service is only a name for the addresses of its pods.
"""

import base64
import contextlib
import pathlib
import re
import subprocess
import threading
import urllib.error
from typing import Any, Self

from containers import ROOT
from network import Host, Network

type Json = dict[str, Any]

IMAGE_VARIABLES = dict(re.findall(r"(FULMAR_SERVER_\w+)=(\S+)", (ROOT / "docker/Dockerfile").read_text()))
# A container sees the machine's programs and libraries, wherever they are, but nothing of these folders.
OWN_FOLDERS = {"etc", "data", "backup", "run", "var"}
ENTER = 'for one in $FOLDERS; do mount --rbind "${one%:*}" "$0/${one#*:}"; done; exec chroot "$0" env -i "$@"'


def put(folder: pathlib.Path, files: dict[str, str]) -> None:
    """No reader sees half a file."""
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (folder / "new").write_text(text)
        (folder / "new").replace(folder / name)


class Pod:
    """Runs one pod in a thread of its own."""

    def __init__(self, node: Node, pod: Json) -> None:
        self.node, self.metadata, self.spec = node, pod["metadata"], pod["spec"]
        self.name: str = self.metadata["name"]
        self.root, self.log = node.logs / self.name, node.logs / f"{self.name}.log"
        self.host = node.host_of(self.name)
        self.ending = threading.Event()
        self.thread = threading.Thread(target=self._live)

    def field(self, path: str) -> str:
        if found := re.fullmatch(r"metadata\.(\w+)\['(.*)'\]", path):
            return str(self.metadata.get(found[1], {}).get(found[2], ""))
        return str(self.metadata[path.removeprefix("metadata.")])

    def files_of(self, source: Json) -> dict[str, str]:
        """Of a volume, or of a source of a projected one. There, later sources overwrite earlier ones."""
        if "projected" in source:
            return {name: text for one in source["projected"]["sources"] for name, text in self.files_of(one).items()}
        if "downwardAPI" in source:
            return {one["path"]: self.field(one["fieldRef"]["fieldPath"]) for one in source["downwardAPI"]["items"]}
        for kind in {"secret", "configMap"} & set(source):
            wanted = source[kind]
            data = self.node.data(kind, wanted.get("secretName") or wanted["name"], wanted.get("optional", False))
            return {one["path"]: data[one["key"]] for one in wanted["items"]} if data and "items" in wanted else data
        return {}

    def variables(self, container: Json) -> dict[str, str]:
        found = IMAGE_VARIABLES | {"PATH": str(self.node.images[container["image"]])}
        found |= {"GRPC_DNS_RESOLVER": "native"}  # gRPC's own resolver would wait for a DNS server.
        found |= {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(self.node.kubernetes.port)}
        for one in container.get("env", []):
            match one.get("valueFrom"):
                case None:
                    value = one.get("value", "")
                case {"fieldRef": {"fieldPath": path}}:
                    value = self.field(path)
                case {"secretKeyRef": {"name": name, "key": key}}:
                    value = self.node.data("secret", name)[key]
                case {"configMapKeyRef": {"name": name, "key": key, "optional": True}}:
                    value = self.node.data("configMap", name, optional=True).get(key, "")
                case other:
                    raise NotImplementedError(other)
            found[one["name"]] = value
        return found

    def mount(self, container: Json) -> None:
        volumes = {one["name"]: one for one in self.spec.get("volumes", [])}
        for mount in container.get("volumeMounts", []):
            folder, volume = self.root / mount["mountPath"].lstrip("/"), volumes[mount["name"]]
            if mount["mountPath"].endswith("/serviceaccount"):
                files = self.node.account(self.spec["serviceAccountName"])
            else:
                files = self.files_of(volume)
            put(folder, files)

    def command(self, container: Json, *words: str) -> list[str]:
        """Returns what runs these words in the container. Only in the test's own network can it reach Kubernetes."""
        variables = self.variables(container)
        folders = {one: one.name for one in pathlib.Path("/").iterdir() if one.is_dir() and one.name not in OWN_FOLDERS}
        claims = {one["name"]: one.get("persistentVolumeClaim") for one in self.spec.get("volumes", [])}
        for mount in container.get("volumeMounts", []):
            if claim := claims[mount["name"]]:
                folders[self.node.logs / claim["claimName"]] = mount["mountPath"].lstrip("/")
        for source, target in folders.items():
            source.mkdir(exist_ok=True)
            (self.root / target).mkdir(parents=True, exist_ok=True)
        mounts = " ".join(f"{source}:{target}" for source, target in folders.items())
        host = [] if self.spec.get("automountServiceAccountToken") else ["nsenter", f"--net={self.host.namespace}"]
        enter = ["env", f"FOLDERS={mounts}", "unshare", "--mount", "sh", "-ec", ENTER, str(self.root)]
        expanded = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in words]
        return [*host, *enter, *(f"{name}={value}" for name, value in variables.items()), *expanded]

    def execute(self, *words: str) -> subprocess.CompletedProcess[str]:
        """As `kubectl exec` does."""
        command = self.command(self.spec["containers"][0], *words)
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)

    def passes(self, probe: Json) -> bool:
        words = (
            probe["exec"]["command"] if "exec" in probe else ["fulmar", "health", "--service", probe["grpc"]["service"]]
        )
        return self.execute(*words).returncode == 0

    def report(self, phase: str, ready: bool = False) -> None:
        conditions = [{"type": "Ready", "status": str(ready), "lastTransitionTime": "2000-01-01T00:00:00Z"}]
        path = f"{self.node.path}/pods/{self.name}"
        while not self.ending.is_set():
            with contextlib.suppress(urllib.error.HTTPError):  # A controller has changed or deleted it meanwhile.
                pod = self.node.kubernetes.api(path)
                if pod["metadata"]["uid"] == self.metadata["uid"]:
                    pod["status"] |= {"phase": phase, "conditions": conditions}
                    self.node.kubernetes.api(f"{path}/status", pod, method="PUT")
                return

    def run(self, container: Json) -> bool:
        """Returns whether the container has succeeded."""
        self.mount(container)
        command = self.command(container, *container.get("command", ["fulmar"]), *container.get("args", []))
        probes = [container[name] for name in ("startupProbe", "livenessProbe", "readinessProbe") if name in container]
        with open(self.log, "ab") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
            try:
                while process.poll() is None and not self.ending.wait(0.5):
                    self.mount(container)
                    if probes and self.passes(probes[0]):
                        del probes[0]
                        if not probes:
                            self.report("Running", ready=True)
            finally:
                process.kill() if self.node.closing.is_set() else process.terminate()
        return process.returncode == 0

    def _live(self) -> None:
        try:
            while not (done := all(map(self.run, self.spec.get("initContainers", []) + self.spec["containers"]))):
                if self.spec["restartPolicy"] == "Never" or self.ending.wait(1):
                    break
            self.report("Succeeded" if done else "Failed")
        except Exception as error:  # noqa: BLE001  (the test raises it)
            self.node.errors.append(error)


class Node:
    """Runs the pods of one namespace. `images` has the folder of the programs for each image."""

    def __init__(self, kubernetes: Any, network: Network, namespace: str, images: dict[str, pathlib.Path]) -> None:
        self.kubernetes, self.network, self.namespace, self.images = kubernetes, network, namespace, images
        self.logs: pathlib.Path = kubernetes.directory.parent
        self.path = f"/api/v1/namespaces/{namespace}"
        self.hosts: dict[str, Host] = {}
        self.pods: dict[str, Pod] = {}
        self.errors: list[Exception] = []
        self.closing = threading.Event()
        self._thread = threading.Thread(target=self._watch)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.closing.set()
        self._thread.join()
        for pod in self.pods.values():
            pod.ending.set()
            pod.thread.join()
        if self.errors:
            raise ExceptionGroup("the node could not run a pod", self.errors)

    def host_of(self, pod: str) -> Host:
        if pod not in self.hosts:
            self.hosts[pod] = self.network.add_host()
        return self.hosts[pod]

    def servers(self) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if "subdomain" in pod.spec]

    def data(self, kind: str, name: str, optional: bool = False) -> dict[str, str]:
        """Of a secret or a config map."""
        try:
            data: dict[str, str] = self.kubernetes.api(f"{self.path}/{kind.lower()}s/{name}")["data"]
        except urllib.error.HTTPError:
            assert optional, f"there is no {kind} {name}"
            return {}
        return {key: base64.b64decode(text).decode() for key, text in data.items()} if kind == "secret" else data

    def account(self, name: str) -> dict[str, str]:
        token = self.kubernetes.token(self.namespace, name, audience=None)
        return {"token": token, "ca.crt": self.kubernetes.certificate.read_text(), "namespace": self.namespace}

    def names(self) -> str:
        """Returns the pods' /etc/hosts. It has those pods too that their StatefulSet has yet to start."""
        lines, domain = ["127.0.0.1 localhost"], f"{self.namespace}.svc.cluster.local"
        services = self.kubernetes.api(f"{self.path}/services")["items"]
        for one in self.kubernetes.api(f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets")["items"]:
            for number in range(one["spec"]["replicas"]):
                pod = f"{one['metadata']['name']}-{number}"
                labels = one["spec"]["template"]["metadata"]["labels"] | {"statefulset.kubernetes.io/pod-name": pod}
                names = [f"{pod}.{one['spec']['serviceName']}.{domain}"]
                for service in services:
                    if service["spec"]["selector"].items() <= labels.items():
                        names += [service["metadata"]["name"], f"{service['metadata']['name']}.{domain}"]
                lines += [f"{self.host_of(pod).address} {name}" for name in names]
        return "\n".join(lines) + "\n"

    def _watch(self) -> None:
        try:
            while not self.closing.wait(0.5):
                wanted = {one["metadata"]["uid"]: one for one in self.kubernetes.api(f"{self.path}/pods")["items"]}
                for uid in self.pods.keys() - wanted.keys():
                    self.pods[uid].ending.set()
                    self.pods.pop(uid).thread.join()
                new = {uid: Pod(self, wanted[uid]) for uid in wanted.keys() - self.pods.keys()}
                names = self.names()
                for pod in (self.pods | new).values():
                    put(
                        pod.root / "etc", {"hosts": names, "host.conf": "multi on\n", "nsswitch.conf": "hosts: files\n"}
                    )
                for pod in new.values():
                    pod.thread.start()
                self.pods = self.pods | new
        except Exception as error:  # noqa: BLE001  (the test raises it)
            self.errors.append(error)
