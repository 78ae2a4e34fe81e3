"""RocketMQ's classic Java clients at the service of the chart, in the cluster of kubernetes.py."""

import contextlib
import json
import random
import time

import kubernetes as cluster
from containers import ROOT, run, wait_until
from image import agent, install

# image has put their folder on the path.
from classic_flow import Flow  # isort: skip

LANGUAGES = ["java-classic", "java-classic-4"]
SERVICE = f"{cluster.RELEASE}-fulmar.{cluster.NAMESPACE}.svc.cluster.local:8081"
SOON = 15  # seconds: clearly before a client asks for routes, which it does every 30
# Java 4.9 now and then misses the reset of a connection, and then waits for its open pulls.
LIMITS = {"java-classic": SOON, "java-classic-4": 30 + SOON}
# Names are looked up in the cluster, as a pod does. The mount is seen by this process only.
WITH_NAMES = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"']


def start_agent(name):
    logs = ROOT / "build" / "logs" / "kubernetes" / f"{time.strftime('%H%M%S')}-{name}"
    logs.mkdir(parents=True)
    languages, missing = install.install_all([name], ROOT / "build" / "interop", logs)
    assert not missing, missing
    language, names = languages[name], cluster.HOME / "state" / "cfg" / "resolv.conf"
    language.command = [str(cluster.SCRIPTS / "kx"), *WITH_NAMES, str(names), *language.command]
    language.environment |= cluster.environment()
    return agent.Agent(language, logs)


def leader():
    """Its pod, once both others follow it."""
    replicas = []

    def all_follow():
        replicas[:] = json.loads(cluster.ctl("--output", "json", "shard", "list", "shard-0"))[0]["replicas"]
        return sorted(one["role"] for one in replicas if one["active"]) == ["follower", "follower", "leader"]

    wait_until(all_follow, cluster.READY_SECONDS, "the replicas follow", lambda: str(replicas))
    return next(one["endpoint"].split(".")[0] for one in replicas if one["role"] == "leader")


def kill(pod, flow, limit):
    pid, gone = cluster.server_pid(pod), []

    def harm():
        gone.append(time.monotonic())
        cluster.kx("kill", "-9", pid)

    cluster.back_after(pod, harm)
    send, receive = flow.went_on(gone[0], cluster.READY_SECONDS)
    print(f"  kill -9 of {pod}: send {send:.1f} s, receive {receive:.1f} s", flush=True)
    assert receive < limit, f"after the kill of {pod}, messages were held up for {receive:.1f} s"


def upgrade(flow, limit, level):
    began, failed = time.monotonic(), flow.failed.total()
    values = cluster.values_file(routes="direct", config={"logging.level": level})
    cluster.helm("upgrade", ROOT / "helm" / "fulmar", "-f", values, "--wait", "--timeout", f"{cluster.READY_SECONDS}s")
    cluster.ready()
    flow.went_on(time.monotonic(), cluster.READY_SECONDS)
    waits = [at - flow.sent[one][0] for one, at in flow.came().items() if one in flow.sent and at > began]
    failed = flow.failed.total() - failed
    print(f"  upgrade: the slowest message took {max(waits):.1f} s; failed sends {failed}", flush=True)
    assert max(waits) < limit and not failed, f"{max(waits):.1f} s, {flow.failed}"


@cluster.test
def classic_clients_go_on_behind_the_service(binaries):
    """With direct routes, which by themselves would leave these clients at a pod that is gone."""
    run(ROOT / "tools" / "install-deps", "java")
    with cluster.running(binaries):
        cluster.install_chart(routes="direct")
        for name, level in zip(LANGUAGES, ("warn", "info"), strict=True):
            print(name, flush=True)
            with contextlib.ExitStack() as stack:
                clients, options = start_agent(name), {"tls": True, **cluster.APP}
                stack.callback(clients.kill)
                producer = agent.Producer(clients, SERVICE, **options)
                members = [
                    agent.PushConsumer(clients, SERVICE, cluster.GROUP, {cluster.TOPIC: "*"}, **options)
                    for _ in range(2)
                ]
                flow = stack.enter_context(Flow(cluster.TOPIC, producer, members, random.Random(0)))
                kill(leader(), flow, LIMITS[name])
                for number in range(2):
                    kill(f"{cluster.RELEASE}-fulmar-registry-{number}", flow, LIMITS[name])
                upgrade(flow, LIMITS[name], level)
            print(f"  {len(flow.sent)} messages acknowledged, none lost; failed sends: {dict(flow.failed)}", flush=True)
