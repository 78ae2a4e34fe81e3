"""Kafka, RocketMQ and NATS JetStream on the loopback interface, each with its own client.

Server and client run for all turns, so that JVMs stay warm. In each turn, a client reads three lines, and answers each
with a line of JSON:

    NAME=VALUE, with tabs between them   It creates the topic if that is missing, and connects.
    run                                  It sends, waits until everything has arrived, and reports as fulmar-bench does.
    close                                It disconnects.

Each log keeps RETENTION_BYTES. Kafka and NATS have a log for each topic, so all turns of a row use one topic.
"""

import collections
import contextlib
import dataclasses
import importlib
import json
import os
import select
import threading
from collections.abc import Mapping, Sequence
from typing import Any

from turns import install
from turns.processes import PATIENCE_SECONDS, Failure, Process, Site, free_address, port_of, run, settle
from turns.rounds import GIGABYTES_PER_SECOND, RETENTION_BYTES, TOPICS, Figures, Load, figures_of

ROCKETMQ_FILE_BYTES = 256 << 20


def java(site: Site, class_path: str, heap: str) -> list[str]:
    return [
        *importlib.import_module("peer").JAVA,  # has no types to check
        *(f"-Xms{heap}", f"-Xmx{heap}", "-XX:+AlwaysPreTouch"),  # or the first turns would pay for page faults
        "-XX:+UseTransparentHugePages",
        "-XX:-UseDynamicNumberOfCompilerThreads",  # the time of a thread that has ended cannot be read
        f"-Duser.home={site.folder}",
        *("-cp", class_path),
    ]


def lines(settings: Mapping[str, object], separator: str = "\n") -> str:
    return separator.join(f"{name}={value}" for name, value in settings.items())


class Client:
    """A load generator that follows the protocol above."""

    def __init__(self, site: Site, name: str, *command: object) -> None:
        self.site, self.command, self.process = site, command, site.start(name, *command, piped=True)

    def turn(self, servers: Sequence[Process], load: Load, **settings: object) -> Figures:
        """The time of just-in-time compilers is left out, because it ends some time after a start."""
        self.site.need_space(load.seconds * GIGABYTES_PER_SECOND)
        if self.process.child.poll() is not None:  # it failed in another row
            self.process = self.site.start(f"{self.process.name}-again", *self.command, piped=True)
        common = dataclasses.asdict(load) | {
            "topic": next(TOPICS),
            "duration_ms": round(load.seconds * 1000),
            "max_ahead": load.max_ahead,
            "retention_bytes": RETENTION_BYTES,
            "replicas": len(servers),
            "drop": int(load.drop),
            "ca": self.site.certificate if load.tls else "",
        }
        self._ask(lines(common | settings, "\t"))
        both = (servers, [self.process])
        before = {one: (one.cpu_seconds(), one.compiler_seconds()) for side in both for one in side}
        report = self._ask("run", load.seconds)
        total = [sum(one.cpu_seconds() - before[one][0] for one in side) for side in both]
        compiling = [sum(one.compiler_seconds() - before[one][1] for one in side) for side in both]
        self._ask("close")
        figures = figures_of(report, total[0] - compiling[0], total[1] - compiling[1])
        if "messages_per_batch" in report:
            figures["batch"] = report["messages_per_batch"]
        if "deleting" in report:
            figures["deleting"] = report["deleting"]
        return figures | {"compiling": sum(compiling) / sum(total)}

    def _ask(self, line: str, seconds: float = 0) -> Any:
        commands, answers = self.process.child.stdin, self.process.child.stdout
        assert commands and answers
        with contextlib.suppress(BrokenPipeError):
            commands.write(f"{line}\n".encode())
        if select.select([answers], [], [], seconds + PATIENCE_SECONDS)[0] and (answer := answers.readline()):
            return json.loads(answer)
        self.process.kill()
        raise Failure(f"{self.process.name} gave no answer; see {self.process.log}")


def classic_client(site: Site, name: str = "classic-client") -> Client:
    return Client(site, name, *java(site, install.rocketmq(), "1g"), "ClassicTurns")


class RowTopic:
    """Names the topic of the current row, and that of the row before, which the client deletes."""

    def __init__(self) -> None:
        self.row: Load | None = None
        self.name = ""

    def settings(self, load: Load) -> dict[str, object]:
        row, replaces = dataclasses.replace(load, seconds=0), ""
        if row != self.row:
            self.row, self.name, replaces = row, next(TOPICS), self.name
        return {"topic": self.name, "replaces": replaces}


class Kafka:
    """Each node is broker and controller. Syncing is a setting of the topic, and share groups are a kind of consumer."""

    def __init__(self, site: Site, nodes: int) -> None:
        self.name = f"kafka{nodes}"
        self.data = site.folder / self.name
        self.plain, self.secure, self.controllers = ([free_address() for _ in range(nodes)] for _ in range(3))
        self.topics: dict[tuple[bool, bool], RowTopic] = collections.defaultdict(RowTopic)
        files = [site.write(f"{self.name}-{node}.conf", lines(self._settings(site, node))) for node in range(nodes)]
        storage_tool = ["java", "-XX:TieredStopAtLevel=1", "-cp", install.kafka(), "kafka.tools.StorageTool"]
        for settings in files:
            run(*storage_tool, "format", "--cluster-id", "FulmarBenchVersusKafkA", "--config", settings)
        command = [*java(site, install.kafka(), "1g"), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
        self.servers = [site.start(settings.stem, *command, "kafka.Kafka", settings) for settings in files]
        self.client = Client(site, f"{self.name}-client", *command, "KafkaTurns")
        self.version = f"Kafka {install.jar_version('kafka', 'kafka-clients')}"
        for server, address in zip(self.servers, self.plain, strict=True):
            server.wait_for_port(address)

    def _settings(self, site: Site, node: int) -> dict[str, object]:
        nodes, controller = len(self.controllers), self.controllers[node]
        majority = nodes // 2 + 1
        return {
            "process.roles": "broker,controller",
            "node.id": node,
            "controller.quorum.voters": ",".join(f"{one}@{address}" for one, address in enumerate(self.controllers)),
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{self.plain[node]},SSL://{self.secure[node]},CONTROLLER://{controller}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": site.write("kafka.pem", site.key.read_text() + site.certificate.read_text()),
            "log.dirs": self.data / str(node),
            "auto.create.topics.enable": "false",
            "min.insync.replicas": majority,
            "offsets.topic.replication.factor": nodes,
            "share.coordinator.state.topic.replication.factor": nodes,
            "share.coordinator.state.topic.min.isr": majority,
            # The most that Kafka allows. By default, a partition has only 2,000 messages with its consumers.
            "group.share.partition.max.record.locks": 10_000,
            "group.share.max.partition.max.record.locks": 10_000,
            "log.retention.check.interval.ms": 500,
            # The default buffers are smaller than a batch.
            "socket.send.buffer.bytes": -1,
            "socket.receive.buffer.bytes": -1,
            "replica.socket.receive.buffer.bytes": -1,
            # These only shorten the time between turns.
            "offsets.topic.num.partitions": 1,
            "share.coordinator.state.topic.num.partitions": 1,
            "group.share.min.heartbeat.interval.ms": 500,
            "group.share.heartbeat.interval.ms": 500,
            "group.initial.rebalance.delay.ms": 0,
            "log.initial.task.delay.ms": 0,
            "log.segment.delete.delay.ms": 100,
        }

    def __call__(self, load: Load, synced: bool = False, shared: bool = False) -> Figures:
        endpoint = ",".join(self.secure if load.tls else self.plain)
        topic = self.topics[synced, shared].settings(load)
        figures = self.client.turn(
            self.servers, load, endpoint=endpoint, synced=int(synced), shared=int(shared), **topic
        )
        settle([*self.servers, self.client.process])
        return figures | {"deleting": not any(self.data.glob(f"*/{topic['topic']}-*/{0:020}.log"))}


class RocketMq:
    """A synced broker, its copies and its name server. The classic client sends batches, and needs no proxy."""

    def __init__(self, site: Site, nodes: int, timers: bool = False) -> None:
        self.timers = timers
        self.names, self.broker, self.home = free_address(), free_address(), site.folder / f"rocketmq{nodes}"
        site.write(f"{self.home.name}/META-INF/service/org.apache.rocketmq.store.ha.HAService", "LoopbackReplication")
        self._start(site, "namesrv.NamesrvStartup", "128m", {"listenPort": port_of(self.names)})
        roles = self._roles(nodes) if nodes > 1 else [{}]
        self.servers = [self._start(site, "broker.BrokerStartup", "2g", self._settings() | role) for role in roles]
        log = site.folder / "logs/rocketmqlogs/store.log"
        self.servers[0].wait_until(lambda: log.read_text().count("receive new connection") >= nodes - 1, "get slaves")
        self.client = classic_client(site, f"{self.home.name}-client")
        self.version = f"RocketMQ {install.jar_version('peer', 'rocketmq-broker')}"

    def _start(self, site: Site, main: str, heap: str, settings: dict[str, object]) -> Process:
        name = f"{self.home.name}-{main.split('.')[0]}{settings.get('brokerId', '')}"
        process = site.start(
            name,
            *java(site, f"{self.home}:{install.rocketmq()}", heap),
            f"-Drocketmq.home.dir={self.home}",
            "-Dtls.test.mode.enable=false",
            f"-Dtls.server.certPath={site.certificate}",
            f"-Dtls.server.keyPath={site.key}",
            f"org.apache.rocketmq.{main}",
            *("-c", site.write(f"{name}.conf", lines(settings | {"bindAddress": "127.0.0.1"}))),
        )
        process.wait_for_log("boot success")
        return process

    def _settings(self) -> dict[str, object]:
        return {
            "brokerName": "peer",
            "brokerIP1": "127.0.0.1",
            "brokerIP2": "127.0.0.1",
            "listenPort": port_of(self.broker),
            "namesrvAddr": self.names,
            "storePathRootDir": self.home / "store",
            "flushDiskType": "SYNC_FLUSH",
            "maxTransferCountOnMessageInMemory": 1024,
            # Under full load, let sends wait instead of refusing them.
            "brokerFastFailureEnable": "false",
            "osPageCacheBusyTimeOutMills": 20_000,
            "syncFlushTimeout": 20_000,
            # Its timers would take CPU time during the turns of the others.
            "timerWheelEnable": str(self.timers).lower(),
            "timerPrecisionMs": 100,  # the finest that it has
            # Delete expired files at once, at any hour, and never others.
            "mappedFileSizeCommitLog": ROCKETMQ_FILE_BYTES,
            "deleteWhen": ";".join(f"{hour:02}" for hour in range(24)),
            "cleanResourceInterval": 200,
            "deleteCommitLogFilesInterval": 0,
            "cleanFileForciblyEnable": "false",
        }

    def _roles(self, nodes: int) -> list[dict[str, object]]:
        """What the master and each slave add to the settings. The master answers when a majority has the message."""
        shared: dict[str, object] = {
            "totalReplicas": nodes,
            "inSyncReplicas": nodes // 2 + 1,
            "slaveTimeout": 20_000,
            "haTransferBatchSize": 1 << 20,  # the default is smaller than a batch
        }
        roles = [shared | {"brokerRole": "SYNC_MASTER", "haListenPort": port_of(free_address())}]
        for node in range(1, nodes):
            slave = {
                "brokerRole": "SLAVE",
                "brokerId": node,
                "listenPort": port_of(free_address()),
                "haListenPort": port_of(free_address()),
                "storePathRootDir": self.home / f"store{node}",
            }
            roles.append(shared | slave)
        return roles

    def __call__(self, load: Load) -> Figures:
        ended = threading.Event()
        threading.Thread(target=self._age_files, args=[ended], daemon=True).start()
        try:
            figures = self.client.turn(self.servers, load, endpoint=self.names, create_at=self.broker)
        finally:
            ended.set()
        settle([*self.servers, self.client.process])
        return figures | {"deleting": not (self.home / f"store/commitlog/{0:020}").exists()}

    def _age_files(self, ended: threading.Event) -> None:
        """RocketMQ deletes only by age, in hours. The last file is the next one, which is still empty."""
        while not ended.wait(0.5):
            for log in self.home.glob("store*/commitlog"):
                for old in sorted(log.iterdir())[: -RETENTION_BYTES // ROCKETMQ_FILE_BYTES - 1]:
                    with contextlib.suppress(FileNotFoundError):
                        os.utime(old, (1, 1))


class Nats:
    """JetStream with file storage and its default syncs, which sends do not wait for."""

    def __init__(self, site: Site, nodes: int) -> None:
        self.endpoints, self.routes = ([free_address() for _ in range(nodes)] for _ in range(2))
        self.servers = [self._start(site, f"nats{nodes}-{node}", node) for node in range(nodes)]
        self.topic = RowTopic()
        self.client = Client(site, f"nats{nodes}-client", install.nats() / "nats-turns")
        self.version = f"NATS {run(install.nats() / 'nats-server', '--version').split()[-1].removeprefix('v')}"
        for server in self.servers:
            server.wait_for_log("Server is ready" if nodes == 1 else "metadata leader")

    def _start(self, site: Site, name: str, node: int) -> Process:
        settings = {
            "server_name": name,
            "listen": self.endpoints[node],
            "jetstream": {"store_dir": str(site.folder / name)},
            "tls": {"cert_file": str(site.certificate), "key_file": str(site.key)},
            "allow_non_tls": True,
        }
        if len(self.routes) > 1:
            routes = [f"nats://{route}" for route in self.routes]
            settings["cluster"] = {"name": "versus", "listen": self.routes[node], "routes": routes}
        file = site.write(f"{name}.conf", json.dumps(settings, indent=1))
        return site.start(name, install.nats() / "nats-server", "-c", file)

    def __call__(self, load: Load) -> Figures:
        figures = self.client.turn(self.servers, load, endpoint=self.endpoints[0], **self.topic.settings(load))
        settle(self.servers)
        return figures
