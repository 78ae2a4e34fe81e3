"""The control plane of Kubernetes, without a kubelet: its pods are scheduled, but never run."""

import json

from issuers.base import AUDIENCE, Issuer, installed

ADMIN_TOKEN = "the-token-of-the-administrator"
ISSUER_NAME = "https://kubernetes.default.svc.cluster.local"  # as most clusters have it; nobody calls it


class KubernetesApi(Issuer):
    def __init__(self, directory, free_port):
        super().__init__(directory)
        self.free_port, self.port = free_port, free_port()
        self.server, self.url = f"https://127.0.0.1:{self.port}", ISSUER_NAME
        self.kubeconfig = self.directory / "kubeconfig"

    def program(self, name, *flags):
        self.launch(name, installed(f"kubernetes/bin/{name}"), *flags)

    def start(self):
        etcd, peers = (f"http://127.0.0.1:{self.free_port()}" for _ in range(2))
        self.program(
            *("etcd", f"--data-dir={self.directory / 'etcd'}", "--unsafe-no-fsync", f"--listen-peer-urls={peers}"),
            *(f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}"),
        )
        (self.directory / "users.csv").write_text(f"{ADMIN_TOKEN},admin,admin,system:masters\n")
        self.program(
            *("kube-apiserver", f"--etcd-servers={etcd}", "--bind-address=127.0.0.1", f"--secure-port={self.port}"),
            *("--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--authorization-mode=RBAC"),
            *(f"--tls-cert-file={self.certificate}", f"--tls-private-key-file={self.key}"),
            *(f"--token-auth-file={self.directory / 'users.csv'}", "--service-cluster-ip-range=10.96.0.0/16"),
            *(f"--service-account-issuer={ISSUER_NAME}", f"--service-account-key-file={self.key}"),
            *(f"--service-account-signing-key-file={self.key}", "--disable-admission-plugins=TaintNodesByCondition"),
        )
        self.wait_for(f"{self.server}/readyz", ADMIN_TOKEN)
        cluster = {"server": self.server, "certificate-authority": str(self.certificate)}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": ADMIN_TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        }
        self.kubeconfig.write_text(
            json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "test", **config})
        )
        self.kubeconfig.chmod(0o600)

    def start_scheduling(self):
        self.program("kube-scheduler", *self.control_flags())
        self.start_controllers("deployment", "replicaset")

    def start_controllers(self, *more):
        names = ",".join(["statefulset", "serviceaccount", *more])
        self.program("kube-controller-manager", *self.control_flags(), f"--controllers={names}")

    def control_flags(self):
        return [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]

    def api(self, path, body=None, method=None):
        return self.call(self.server + path, body=body, token=ADMIN_TOKEN, method=method)

    def add_node(self, name, zone, **labels):
        labels |= {"kubernetes.io/hostname": name} | ({"topology.kubernetes.io/zone": zone} if zone else {})
        room = {"cpu": "16", "memory": "64Gi", "ephemeral-storage": "100Gi", "pods": "110"}
        status = {"capacity": room, "allocatable": room, "conditions": [{"type": "Ready", "status": "True"}]}
        self.api("/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": status})

    def add_account(self, namespace, name):
        self.api(f"/api/v1/namespaces/{namespace}/serviceaccounts", {"metadata": {"name": name}})

    def token(self, namespace, account, audience=AUDIENCE):
        """As a projected volume gets it. Without an audience, it is for the API server."""
        request = {"spec": {"audiences": [audience] if audience else [], "expirationSeconds": 600}}
        return self.api(f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token", request)["status"]["token"]

    def mount(self, namespace, account):
        """Returns a folder as pods of this account have it."""
        folder = self.directory / f"{namespace}-{account}"
        folder.mkdir()
        (folder / "token").write_text(self.token(namespace, account, audience=None))
        (folder / "ca.crt").write_bytes(self.certificate.read_bytes())
        return folder
