"""The official Java lite client as a load, and a RocketMQ that can serve it."""

import json

from turns import install
from turns.peers import Client, RocketMq, java, lines
from turns.processes import Process, Site, free_address, port_of, run, settle
from turns.rounds import Figures, Load, System

NAME = "channels"  # of the topic and the group
BUSY_CHANNELS = 10_000  # With RocketMQ's default limits, a consumer of many busy channels stalls.


def java_system(site: Site, name: str, endpoint: str, metered: list[Process]) -> System:
    command = java(site, install.class_path("lite-client", "LiteTurns", "LiteResume"), "1g")
    client = Client(site, f"{name}-client", *command, "LiteTurns")

    def turn(load: Load) -> Figures:
        figures = client.turn(metered, load, endpoint=endpoint, topic=NAME)
        settle([*metered, client.process])
        return figures

    return turn


class LiteRocketMq(RocketMq):
    """The broker of tools/bench/versus in a newer version. Only a proxy in its own process serves lite topics."""

    def __init__(self, site: Site) -> None:
        self.site, self.timers, self.home = site, False, site.folder / "rocketmq"
        self.names, self.broker, self.endpoint = (free_address() for _ in range(3))
        site.write("rocketmq/META-INF/service/org.apache.rocketmq.store.ha.HAService", "LoopbackReplication")
        self._start(site, "namesrv.NamesrvStartup", "128m", {"listenPort": port_of(self.names)})
        broker = self._start(site, "broker.BrokerStartup", "2g", self._settings())
        self._admin("updateTopic", "-t", NAME, "-r", 4, "-w", 4, "-a", "+message.type=LITE")
        self._admin("updateSubGroup", "-g", NAME, "-o", "true", "--attributes", f"+lite.bind.topic={NAME}")
        self.metered = [broker, self._start_proxy()]
        self.version = f"RocketMQ {install.jar_version('lite-peer', 'rocketmq-broker')}"

    def _settings(self) -> dict[str, object]:
        lite = {"enableLmq": "true", "enableMultiDispatch": "true", "maxClientEventCount": BUSY_CHANNELS}
        return super()._settings() | lite

    def _command(self, main: str, heap: str) -> list[str]:
        jvm = java(self.site, f"{self.home}:{install.class_path('lite-peer', 'LoopbackReplication')}", heap)
        return ["env", f"ROCKETMQ_HOME={self.home}", *jvm, f"org.apache.rocketmq.{main}"]

    def _start(self, site: Site, main: str, heap: str, settings: dict[str, object]) -> Process:
        name = f"rocketmq-{main.split('.')[0]}"
        file = site.write(f"{name}.conf", lines(settings | {"bindAddress": "127.0.0.1"}))
        process = site.start(name, *self._command(main, heap), "-c", file)
        process.wait_for_log("boot success")
        return process

    def _admin(self, *arguments: object) -> None:
        run(*self._command("tools.command.MQAdminStartup", "128m"), *arguments, "-n", self.names, "-b", self.broker)

    def _start_proxy(self) -> Process:
        """It listens on all interfaces, and has no setting against that."""
        settings = {
            "proxyMode": "CLUSTER",
            "rocketMQClusterName": "DefaultCluster",
            "namesrvAddr": self.names,
            "localServeAddr": "127.0.0.1",
            "maxLiteRenewNumPerChannel": BUSY_CHANNELS,
            "grpcServerPort": port_of(self.endpoint),
            "remotingListenPort": port_of(free_address()),
        }
        self.site.write("rocketmq/conf/rmq-proxy.json", json.dumps(settings))
        proxy = self.site.start("rocketmq-proxy", *self._command("proxy.ProxyStartup", "1g"))
        proxy.wait_for_log("startup successfully")
        return proxy
