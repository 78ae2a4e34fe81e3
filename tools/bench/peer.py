"""RocketMQ, the peer that Fulmar's figures are held against: broker and gRPC proxy in one process, every message synced to disk before its answer."""
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
VERSION = "5.3.3"
START_SECONDS = 120
JAVA = ["java", "--add-opens=java.base/java.nio=ALL-UNNAMED", "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
        "--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED"]


def jars():
    """The published jars, fetched once."""
    target = ROOT / "build" / "bench" / "peer"
    if not list(target.glob("rocketmq-proxy-*.jar")):
        if shutil.which("mvn") is None:
            raise RuntimeError("mvn is not installed (tools/install-deps java)")
        subprocess.run(["mvn", "-B", "-q", "-f", ROOT / "tools" / "bench" / "peer" / "pom.xml",
                        "validate", "dependency:copy-dependencies", f"-DoutputDirectory={target}"], check=True)
    return target


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class Peer:
    """A server with one topic, `bench`, of four queues. `process` is the broker with its proxy; the name server beside it is idle."""
    TOPIC_ATTRIBUTES = ["-a", "+message.type=NORMAL"]  # for the proxy

    def __init__(self, directory, prefix=()):
        self.parent, self.prefix, self.processes = directory, list(prefix), []

    def __enter__(self):
        self.directory = tempfile.mkdtemp(prefix="fulmar-peer-", dir=self.parent)
        self.classpath = f"{jars()}/*"
        self.names, port = f"127.0.0.1:{free_port()}", free_port()
        self.endpoint = f"127.0.0.1:{port}"
        home = pathlib.Path(self.directory)
        try:
            self.start_servers(home, port)
            self.make_topic()
        except Exception:
            self.__exit__()
            raise
        return self

    def start_servers(self, home, port):
        (home / "conf").mkdir()
        (home / "conf" / "rmq-proxy.json").write_text(json.dumps(
            {"rocketMQClusterName": "DefaultCluster", "namesrvAddr": self.names, "grpcServerPort": port, "remotingListenPort": free_port(), "proxyMode": "LOCAL"}))
        (home / "names.conf").write_text(f"listenPort={self.names.split(':')[1]}\n")
        (home / "broker.conf").write_text(
            f"brokerClusterName=DefaultCluster\nbrokerName=peer\nbrokerId=0\nbrokerIP1=127.0.0.1\nlistenPort={free_port()}\nnamesrvAddr={self.names}\n"
            f"storePathRootDir={home}/store\nflushDiskType=SYNC_FLUSH\nautoCreateSubscriptionGroup=true\n")
        self.start("names", "256m", "org.apache.rocketmq.namesrv.NamesrvStartup", "-c", home / "names.conf")
        self.wait(self.names)
        self.process = self.start("broker", "2g", "org.apache.rocketmq.proxy.ProxyStartup", "-pm", "local", "-bc", home / "broker.conf", "-n", self.names)
        self.wait(self.endpoint)

    def __exit__(self, *_):
        for process in reversed(self.processes):
            process.send_signal(signal.SIGKILL)
            process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def command(self, heap, main, *arguments):
        return [*self.prefix, *JAVA, f"-Xmx{heap}", f"-Duser.home={self.directory}", f"-Drocketmq.namesrv.addr={self.names}", "-cp", self.classpath, main, *map(str, arguments)]

    def start(self, name, heap, main, *arguments):
        with open(f"{self.directory}/{name}.log", "wb") as log:
            process = subprocess.Popen(self.command(heap, main, *arguments), stdin=subprocess.DEVNULL, stdout=log, stderr=log, env={**os.environ, "ROCKETMQ_HOME": self.directory})
        self.processes.append(process)
        return process

    def wait(self, address):
        host, port = address.split(":")
        end = time.monotonic() + START_SECONDS
        while time.monotonic() < end and self.processes[-1].poll() is None:
            with socket.socket() as probe:
                if probe.connect_ex((host, int(port))) == 0:
                    return
            time.sleep(0.2)
        raise RuntimeError(f"RocketMQ does not listen on {address}")

    def admin(self, command, *arguments):
        return subprocess.run(self.command("128m", "org.apache.rocketmq.tools.command.MQAdminStartup", command, "-n", self.names, *arguments),
                              capture_output=True, text=True, check=False, env={**os.environ, "ROCKETMQ_HOME": self.directory})

    def make_topic(self):
        """The broker registers itself some time after it listens."""
        end = time.monotonic() + START_SECONDS
        while time.monotonic() < end:
            done = self.admin("updateTopic", "-c", "DefaultCluster", "-t", "bench", "-r", 4, "-w", 4, *self.TOPIC_ATTRIBUTES)
            if "create topic to" in done.stdout:
                return
            time.sleep(1)
        raise RuntimeError("RocketMQ takes no topic: " + (done.stdout + done.stderr).strip()[:200])


class ReplicatedPeer(Peer):
    """Three replicas of a broker, without a proxy. The name server is also the controller, which chooses their leader."""
    TOPIC_ATTRIBUTES = []  # followers of 5.3.3 lose all their topics when they copy one that has attributes

    def start_servers(self, home, port):
        self.controller, self.brokers = f"127.0.0.1:{port}", {}
        (home / "names.conf").write_text(
            f"bindAddress=127.0.0.1\nlistenPort={self.names.split(':')[1]}\nenableControllerInNamesrv=true\ncontrollerDLegerGroup=peer\n"
            f"controllerDLegerPeers=n0-{self.controller}\ncontrollerDLegerSelfId=n0\ncontrollerStorePath={home}/controller\n")
        self.start("names", "256m", "org.apache.rocketmq.namesrv.NamesrvStartup", "-c", home / "names.conf")
        self.wait(self.controller)
        for name in ("a", "b", "c"):
            port = free_port()
            (home / f"{name}.conf").write_text(
                f"brokerClusterName=DefaultCluster\nbrokerName=peer\nbrokerId=-1\nbrokerRole=SLAVE\nbrokerIP1=127.0.0.1\nbrokerIP2=127.0.0.1\nlistenPort={port}\n"
                f"bindAddress=127.0.0.1\nhaListenPort={free_port()}\nnamesrvAddr={self.names}\nenableControllerMode=true\ncontrollerAddr={self.controller}\n"
                f"allAckInSyncStateSet=true\nstorePathRootDir={home}/{name}\nflushDiskType=SYNC_FLUSH\n")
            self.brokers[f"127.0.0.1:{port}"] = self.start(name, "1g", "org.apache.rocketmq.broker.BrokerStartup", "-c", home / f"{name}.conf")
            self.wait(f"127.0.0.1:{port}")

    def leader(self):
        """Its process, once both others follow it."""
        end = time.monotonic() + START_SECONDS
        while time.monotonic() < end:
            said = self.admin("getSyncStateSet", "-a", self.controller, "-b", "peer").stdout
            if re.search(r"#SyncStateSetNums\s+3", said):
                return self.brokers[re.search(r"#MasterAddr\s+(\S+)", said)[1]]
        raise RuntimeError("RocketMQ's replicas do not follow: " + said.strip()[:200])
