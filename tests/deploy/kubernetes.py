"""The chart in a real Kubernetes: one node with a kubelet, on this machine, in namespaces of its own, with no way out.

The scripts that start and end it are in k8s/. FULMAR_OPS names another folder to take them from.
"""
import contextlib
import functools
import json
import os
import pathlib
import shutil
import subprocess
import threading
import time

import image
import network
import stranger
from containers import ROOT, run, wait_until
from image import agent, install
from prometheus import Prometheus

SCRIPTS = pathlib.Path(os.environ.get("FULMAR_OPS", ROOT / "tests" / "deploy" / "k8s"))
HOME = ROOT / "build" / "kubernetes"
PROGRAMS = HOME / "programs"
# 1.34 accepts both cgroup v1 and Debian 12's containerd 1.6.
PACKAGES = ["kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "etcd", "coredns"]
RELEASE, NAMESPACE = "messages", "fulmar"
TAG = "tested"
NODE_PORT = 30881
ADDRESS = f"10.99.0.1:{NODE_PORT}"  # the node's, which stays when the service is made anew
TOPIC, GROUP = "orders", "billing"
LANGUAGE = "go"  # which talks TLS unless told otherwise
SECRET = "a-secret-of-the-tests"
APP = {"access_key": "app", "secret": SECRET}
USERS = {"users": {"operator": {"secret": SECRET, "admin": True, "pub": ["*"], "sub": ["*"], "groups": ["*"]},
                   "app": {"secret": SECRET, "pub": [TOPIC], "sub": [TOPIC], "groups": [GROUP]},
                   "fulmar": {"secret": SECRET, "service": True}}}
PODS = ["registry", "offset", "shard-0", "shard-1"]
VALUES = {
    "mode": "cluster",
    "tls": {"enabled": True, "mode": "only", "authority": True, "existingSecret": "certificate"},
    "acl": {"existingSecret": "users", "jobsSecret": "operator"},
    "image": {"registry": "localhost", "tag": TAG, "pullPolicy": "Never"},
    "service": {"type": "NodePort", "nodePort": NODE_PORT},
    "registry": {"replicas": 2, "persistence": {"enabled": False}},
    "offset": {"replicas": 3},
    "broker": {"replicas": 3},
    "defaults": {"persistence": {"storageClass": "local", "size": "1Gi"},
                 "extraVolumes": [{"name": "operator", "secret": {"secretName": "operator"}}],
                 "extraVolumeMounts": [{"name": "operator", "mountPath": "/etc/fulmar/operator"}]},
    "provisioning": {"topics": {TOPIC: {"type": "normal", "queues": 4}}, "groups": {GROUP: {"from": "earliest"}}},
}
READY_SECONDS = 240
SEND_EVERY_SECONDS, VISIT_EVERY_SECONDS = 0.02, 0.1
ARRIVE_SECONDS = 90

TESTS = []


def test(function):
    TESTS.append(function)
    return function


def environment():
    return {**os.environ, "KX_BIN": str(PROGRAMS / "bin"), "KX_STATE": str(HOME / "state")}


def script(name, *words, seconds=3000):
    return run(SCRIPTS / name, *words, seconds=seconds, env=environment())


def kx(*words, seconds=READY_SECONDS + 60):
    """Runs a command inside the cluster's network, where its addresses mean something."""
    return script("kx", *words, seconds=seconds)


def kubectl(*words, **options):
    return kx("kubectl", "-n", NAMESPACE, *words, **options)


def helm(command, *words):
    return kx("helm", "-n", NAMESPACE, command, RELEASE, *words)


class Traffic:
    """Official clients at work: one sends without pause, others connect for a single message, one receives and acknowledges. Whatever was acknowledged to a
    sender has to arrive."""

    def __init__(self, endpoint):
        logs = ROOT / "build" / "logs" / "kubernetes" / time.strftime("%H%M%S")
        logs.mkdir(parents=True)
        languages, missing = install.install_all([LANGUAGE], ROOT / "build" / "interop", logs)
        assert not missing, missing
        language = languages[LANGUAGE]
        language.command = [str(SCRIPTS / "kx"), *language.command]
        language.environment |= environment()
        self.agents = [agent.Agent(language, logs, tls=True) for _ in range(3)]
        self.endpoint, self.visitors = endpoint, 0
        self.producer = agent.Producer(self.agents[0], endpoint, TOPIC, **APP)
        self.consumer = agent.SimpleConsumer(self.agents[1], endpoint, GROUP, {TOPIC: "*"}, **APP)
        self.sent, self.failed, self.received, self.gap = set(), [], {}, (0.0, "")
        self._number = 0
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=loop, daemon=True) for loop in (self._send, self._visit, self._receive)]
        for thread in self._threads:
            thread.start()

    def _send(self):
        answered = time.monotonic()
        while not self._stopping.wait(SEND_EVERY_SECONDS):
            self._number += 1
            body = str(self._number)
            try:
                self.producer.send(TOPIC, body.encode())
            except agent.AgentError as error:
                self.failed.append(f"{time.strftime('%H:%M:%S')} {error}")
                continue
            self.sent.add(body)
            self.gap = max(self.gap, (time.monotonic() - answered, time.strftime("%H:%M:%S")))
            answered = time.monotonic()

    def _visit(self):
        """Each new producer opens connections of its own, to whichever pod the service names now."""
        while not self._stopping.wait(VISIT_EVERY_SECONDS):
            self.visitors += 1
            body = f"visitor {self.visitors}"
            try:
                producer = agent.Producer(self.agents[2], self.endpoint, TOPIC, **APP)
                try:
                    producer.send(TOPIC, body.encode())
                    self.sent.add(body)
                finally:
                    producer.stop()
            except agent.AgentError as error:
                self.failed.append(f"{time.strftime('%H:%M:%S')} {body}: {error}")

    def _receive(self):
        while not self._stopping.is_set():
            try:
                for message in self.consumer.receive():
                    body = message.body.decode()
                    self.received[body] = self.received.get(body, 0) + 1
                    self.consumer.ack(message)
            except agent.AgentError:
                continue  # it asks again; a message whose acknowledgement was lost comes again

    def missing(self):
        return [body for body in list(self.sent) if body not in self.received]

    def during(self, what, step, may_fail=True):
        """Runs a step of the operator, then waits until clients send and receive again, and says what they saw of it. `may_fail`: a send, beyond the client's
        own retries."""
        failed, self.gap, started = len(self.failed), (0.0, ""), time.monotonic()
        step()
        took, sent = time.monotonic() - started, len(self.sent)
        wait_until(lambda: len(self.sent) > sent + 10, ARRIVE_SECONDS, f"clients send again after: {what}")
        wait_until(lambda: len(self.missing()) < 50, ARRIVE_SECONDS, f"messages arrive again after: {what}")
        print(f"{what}: {took:.1f} s; longest wait for an answer to a send {self.gap[0]:.1f} s, until {self.gap[1]}; failed sends {len(self.failed) - failed}",
              *self.failed[failed:failed + 3], flush=True)
        assert may_fail or len(self.failed) == failed, f"sends failed during {what}: {self.failed[failed:]}"

    def finish(self):
        wait_until(lambda: not self.missing(), ARRIVE_SECONDS, "all that was acknowledged arrives")
        self._stopping.set()
        for thread in self._threads:
            thread.join(agent.CALL_SECONDS)
        repeats = sum(self.received.values()) - len(self.received)
        print(f"{len(self.sent)} messages acknowledged, 0 lost, {repeats} came more than once, {len(self.failed)} sends failed; {self.visitors} new producers", flush=True)

    def close(self):
        self._stopping.set()
        for one in self.agents:
            one.kill()


def install_kubernetes():
    assert shutil.which("micromamba"), "put micromamba on PATH; it installs Kubernetes"
    shutil.rmtree(PROGRAMS, ignore_errors=True)
    run("micromamba", "create", "-q", "-y", "-p", PROGRAMS, "-c", "conda-forge", *PACKAGES)
    (PROGRAMS / "complete").touch()


@functools.cache
def image_of(programs, tag):
    name = f"localhost/fulmar:{tag}"
    image.make_of(programs, name)
    return name


@contextlib.contextmanager
def running(binaries):
    """A new cluster that has an image of these programs.

    The arguments "kube" and "real" are for scripts in FULMAR_OPS that offer several setups; those in k8s/ have only this one."""
    HOME.mkdir(parents=True, exist_ok=True)
    script("engine-setup.sh", "kube")
    if not (PROGRAMS / "complete").exists():
        install_kubernetes()
    script("pause-image.sh")
    tested = image_of(binaries, TAG)
    subprocess.run([SCRIPTS / "control-plane-down.sh"], env=environment(), capture_output=True, check=False)  # of a run that was cut off
    shutil.rmtree(HOME / "state", ignore_errors=True)  # its volumes, too
    script("control-plane-up.sh", "real")
    try:
        script("load-image.sh", "localhost/pause:kx", tested)
        script("local-pvs.sh", "16")
        kx("kubectl", "create", "namespace", NAMESPACE)
        make_secrets()
        yield
    finally:
        script("control-plane-down.sh")


def make_secrets():
    """A certificate that is its own authority, and users."""
    names = [f"{RELEASE}-fulmar", "localhost", f"*.{NAMESPACE}.svc.cluster.local", *(f"*.{RELEASE}-fulmar-{pods}-pods.{NAMESPACE}.svc.cluster.local" for pods in PODS)]
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30", "-subj", "/CN=fulmar",
        "-addext", "subjectAltName=" + ",".join(f"DNS:{name}" for name in names), "-keyout", HOME / "tls.key", "-out", HOME / "tls.crt")
    (HOME / "acl.yaml").write_text(json.dumps(USERS))
    kubectl("create", "secret", "generic", "certificate", f"--from-file={HOME}/tls.crt", f"--from-file={HOME}/tls.key", f"--from-file=ca.crt={HOME}/tls.crt")
    kubectl("create", "secret", "generic", "users", f"--from-file={HOME}/acl.yaml")
    kubectl("create", "secret", "generic", "operator", "--from-literal=access-key=operator", f"--from-literal=secret={SECRET}")


def ctl(*words, server="registry-0"):
    """fulmarctl of the image, as an administrator."""
    return kubectl("exec", f"{RELEASE}-fulmar-{server}", "--", "fulmarctl", "--tls", "--ca", "/etc/fulmar/tls/ca.crt", "--endpoint", "localhost:8081",
                   "--access-key", "operator", "--secret-file", "/etc/fulmar/operator/secret", *words)


def values_file(**changes):
    path = HOME / "values.json"  # JSON is YAML
    path.write_text(json.dumps(VALUES | changes))
    return path


def install_chart(**changes):
    helm("install", ROOT / "helm" / "fulmar", "-f", values_file(**changes), "--wait", "--wait-for-jobs", "--timeout", f"{READY_SECONDS}s")


def pod(component):
    return f"{RELEASE}-fulmar-{component}-0"


def server_pid(name):
    """Of the server in this pod, as the cluster's namespace counts."""
    return kx("sh", "-c", f"for pid in $(pgrep -f '^fulmar (registry|broker|offset) '); do grep -qz '^POD_NAME={name}$' /proc/$pid/environ && echo $pid; done; true")


def restarts(name):
    return int(kubectl("get", "pod", name, "-o", "jsonpath={.status.containerStatuses[0].restartCount}") or 0)


def back_after(name, harm):
    """Does harm to a pod's process; returns when the kubelet has started it anew and it is ready."""
    before = restarts(name)
    harm()
    wait_until(lambda: restarts(name) > before, READY_SECONDS, f"{name} is restarted")
    kubectl("wait", "--for=condition=Ready", f"pod/{name}", f"--timeout={READY_SECONDS}s")


def run_out_of_memory(name):
    """Another process eats up what the container may have; the kernel is told to take the server first."""
    pid = server_pid(name)
    hog = ("import os,sys,time\n"
           "pid=sys.argv[1]\n"
           "line=[l for l in open(f'/proc/{pid}/cgroup') if ':memory:' in l][0].strip().split(':')[2]\n"
           "open(f'/proc/{pid}/oom_score_adj','w').write('1000')\n"
           "open(f'/sys/fs/cgroup/memory{line}/cgroup.procs','w').write(str(os.getpid()))\n"
           "held=[]\n"
           "while os.path.exists(f'/proc/{pid}'): held.append(b'x'*(1<<20)); time.sleep(0.001)\n")
    kx("sh", "-c", 'python3 -c "$0" "$1" || true', hog, pid)  # the kernel may take it after the server


def evict(name, expect):
    """Asks as `kubectl drain` does; `expect` is a word of the answer."""
    wish = HOME / "eviction.json"
    wish.write_text(json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": NAMESPACE}}))
    said = subprocess.run([SCRIPTS / "kx", "kubectl", "create", "--raw", f"/api/v1/namespaces/{NAMESPACE}/pods/{name}/eviction", "-f", wish],
                          env=environment(), text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60, check=False).stdout
    assert expect in said, f"evicting {name}: {said}"


def evict_all(component):
    """The budget lets one go at a time."""
    def uid():
        return kubectl("get", "pod", pod(component), "--ignore-not-found", "-o", "jsonpath={.metadata.uid}")
    evicted = uid()
    evict(pod(component), "Success")
    evict(f"{RELEASE}-fulmar-{component}-1", "disruption budget")
    # Its stateful set counts it as ready for as long as it takes to stop.
    wait_until(lambda: uid() not in ("", evicted), READY_SECONDS, f"{pod(component)} is replaced")
    kubectl("wait", "--for=condition=Ready", f"pod/{pod(component)}", f"--timeout={READY_SECONDS}s")
    ready()


def ready():
    for name in PODS[:-1]:
        kubectl("rollout", "status", f"statefulset/{RELEASE}-fulmar-{name}", f"--timeout={READY_SECONDS}s")


def scale(replicas):
    kubectl("scale", f"statefulset/{RELEASE}-fulmar-registry", f"--replicas={replicas}")
    ready()


def scale_out():
    """New registries serve as soon as they are ready."""
    scale(3)
    ctl("cluster", "check", server="registry-2")


def forget_the_values():
    """Without any value, Helm keeps those of the release. With a single one, it would replace the cluster."""
    pods = kubectl("get", "pods", "-l", "statefulset.kubernetes.io/pod-name", "-o", "jsonpath={.items[*].metadata.uid}")
    helm("upgrade", ROOT / "helm" / "fulmar", "--wait", "--timeout", f"{READY_SECONDS}s")
    assert pods == kubectl("get", "pods", "-l", "statefulset.kubernetes.io/pod-name", "-o", "jsonpath={.items[*].metadata.uid}"), "pods were replaced"
    try:
        helm("upgrade", ROOT / "helm" / "fulmar", "--set", "image.pullPolicy=Never")
    except AssertionError as refused:
        assert "would remove" in str(refused), refused
    else:
        raise AssertionError("helm has replaced the cluster by an empty server")


def freeze(name, prometheus):
    """As the first process of its container, a registry cannot kill itself: it continues, or ends when it does."""
    prometheus.frozen.add(kubectl("get", "pod", name, "-o", "jsonpath={.status.podIP}").strip())
    pid = server_pid(name)
    kx("kill", "-STOP", pid)
    wait_until(lambda: ") T " not in kx("sh", "-c", f"cat /proc/{pid}/stat; true"), 10, f"{name} is not frozen any more")
    ready()


def shrink_offset_service():
    """As UPGRADING.md says."""
    leader = next(f"offset-{number}" for number in range(3) if ctl("shard", "list", server=f"offset-{number}").count(" active ") == 3)
    ctl("shard", "transfer", "offset", "1", server=leader)
    for number in ("3", "2"):
        ctl("shard", "remove", "offset", number, server="offset-0")
    helm("upgrade", ROOT / "helm" / "fulmar", "-f", values_file(offset={"replicas": 1}, allowRemoval=True), "--wait", "--timeout", f"{READY_SECONDS}s")
    ready()
    kubectl("delete", "pvc", *(f"data-{RELEASE}-fulmar-offset-{number}" for number in (1, 2)))


def lose_brokers(prometheus):
    """One of three is a warning, two are critical; both end when the pods are back."""
    def keep(replicas):
        kubectl("scale", f"statefulset/{RELEASE}-fulmar-shard-0", f"--replicas={replicas}")
    keep(2)
    wait_until(lambda: prometheus.alerts() == {"FulmarReplicaMissing"}, READY_SECONDS, "the missing replica is noticed", lambda: str(prometheus.alerts()))
    keep(1)
    wait_until(lambda: "FulmarNotServing" in prometheus.fired(), READY_SECONDS, "the critical alert fires", lambda: str(prometheus.alerts()))
    keep(3)
    ready()


def grow_offset_service(**changes):
    helm("upgrade", ROOT / "helm" / "fulmar", "-f", values_file(**changes), "--wait", "--timeout", f"{READY_SECONDS}s")
    # Only its leader knows about the others.
    wait_until(lambda: any(ctl("shard", "list", server=f"offset-{number}").count(" active ") == 3 for number in range(3)), READY_SECONDS,
               "the offset service has three replicas")


def upgrade():
    helm("upgrade", ROOT / "helm" / "fulmar", "-f", values_file(config={"logging.level": "debug"}), "--wait", "--timeout", f"{READY_SECONDS}s")
    ready()


def add_shard():
    """And lets the topic use it."""
    helm("upgrade", ROOT / "helm" / "fulmar", "-f", values_file(shards=2), "--wait", "--timeout", f"{READY_SECONDS}s")
    ctl("topic", "update", TOPIC, "--shards", "shard-0,shard-1")


def roll_back():
    helm("rollback", "--wait", "--timeout", f"{READY_SECONDS}s")
    ready()


def reinstall():
    helm("uninstall", "--wait")
    install_chart(shards=2)


@test
def clients_go_on_whatever_the_operator_does(binaries):
    with running(binaries):
        install_chart()
        print(helm("test", "--logs")[-1200:], flush=True)
        prometheus = Prometheus(HOME, NAMESPACE, SCRIPTS / "kx", environment())
        prometheus.await_calm(pods=8)
        traffic = Traffic(ADDRESS)
        try:
            wait_until(lambda: len(traffic.received) > 50, ARRIVE_SECONDS, "traffic flows")
            found = ctl("doctor")
            assert f"classic clients are sent to {RELEASE}-fulmar.{NAMESPACE}.svc.cluster.local:8081 for shard-0, which answers" in found, found
            traffic.during("upgrade", upgrade, may_fail=False)
            traffic.during("rollback", roll_back, may_fail=False)
            for component in ("shard-0", "offset", "registry"):
                traffic.during(f"kill -9 of {pod(component)}", lambda name=pod(component): back_after(name, lambda: kx("kill", "-9", server_pid(name))))
            for name in (pod("registry"), f"{RELEASE}-fulmar-registry-1"):
                traffic.during(f"{name} frozen", lambda name=name: freeze(name, prometheus), may_fail=False)
            traffic.during("a broker out of memory", lambda: back_after(pod("shard-0"), lambda: run_out_of_memory(pod("shard-0"))))
            reason = kubectl("get", "pod", pod("shard-0"), "-o", "jsonpath={.status.containerStatuses[0].lastState.terminated.reason}")
            assert reason == "OOMKilled", f"the broker's last end was {reason}"
            for component in ("registry", "shard-0"):
                traffic.during(f"eviction of {component}", lambda component=component: evict_all(component))
            traffic.during("an upgrade without the values", forget_the_values, may_fail=False)
            traffic.during("registries scaled out", scale_out, may_fail=False)
            traffic.during("registries scaled in", lambda: scale(1), may_fail=False)
            scale(2)  # Upgrades keep this number, and clients need a second registry while one restarts.
            traffic.during("the offset service scaled in", shrink_offset_service, may_fail=False)
            prometheus.await_calm(pods=6)
            traffic.during("the offset service scaled out", grow_offset_service, may_fail=False)
            traffic.during("a second shard", add_shard)
            prometheus.await_calm(pods=11)
            assert not prometheus.fired(), f"alerts without a reason: {prometheus.fired()}"
            traffic.during("two brokers of three are away", lambda: lose_brokers(prometheus))
            prometheus.await_calm(pods=11)
            traffic.during("uninstalled, and installed again over the kept volumes", reinstall)
            traffic.finish()
        finally:
            traffic.close()


def host_of(name):
    """The pod, as this machine sees it."""
    pids = run("pgrep", "-f", "^fulmar standalone --config=/etc/fulmar/config/").split()
    (pid,) = (pid for pid in pids if f"POD_NAME={name}\0" in pathlib.Path(f"/proc/{pid}/environ").read_text())
    return network.Host(kubectl("get", "pod", name, "-o", "jsonpath={.status.podIP}"), f"/proc/{pid}/ns/net")


@test
def the_chart_is_closed_by_default_and_its_job_stops_an_open_release(binaries):
    """The values say only where the image and the volumes are."""
    name = f"{RELEASE}-fulmar"
    chart = [ROOT / "helm" / "fulmar", "--set", f"image.registry=localhost,image.tag={TAG},image.pullPolicy=Never",
             "--set", "defaults.persistence.storageClass=local,defaults.persistence.size=1Gi"]
    with running(binaries):
        kubectl("create", "configmap", name, "--from-literal=fulmar.yaml=server.listen: 0.0.0.0:8081")  # as an older chart has left it
        (HOME / "secure.yaml").write_text(helm("template", *chart, "--show-only", "templates/secure.yaml"))
        kubectl("apply", "-f", HOME / "secure.yaml")
        kubectl("wait", "--for=condition=failed", f"job/{name}-secure", f"--timeout={READY_SECONDS}s")
        assert "security.open" in kubectl("logs", f"job/{name}-secure", "-c", "installed")
        kubectl("delete", "configmap", name)

        helm("install", *chart, "--wait", "--timeout", f"{READY_SECONDS}s")
        helm("test")
        host, node = host_of(f"{name}-0"), (HOME / "state" / "super.pid").read_text().strip()
        with network.returning(), open(f"/proc/{node}/ns/net") as of_node:
            os.setns(of_node)
            stranger.check_closed(binaries, [host], lambda *words: kubectl("exec", f"{name}-0", "--", "fulmarctl", *words))


@test
def clients_reach_the_brokers_themselves(binaries):
    """With direct routes, from a pod."""
    with running(binaries):
        install_chart(routes="direct", shards=2, offset={"replicas": 1})
        grow_offset_service(routes="direct", shards=2)
        said = helm("test", "--logs")
        assert "through each of 2 shards" in said, said
        print(said[-100:], flush=True)
