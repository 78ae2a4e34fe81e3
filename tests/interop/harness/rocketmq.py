"""A real RocketMQ, of the generation of the scenario's client, and `fulmar mirror` beside it."""

import base64
import hmac
import json
import pathlib
import re
import socket
import struct
import subprocess
import time

from context import check
from server import Process

START_SECONDS = 180
UPDATE_CONSUMER_OFFSET, GET_MAX_OFFSET, GET_BROKER_CLUSTER_INFO = 15, 30, 106
OPENS = [
    f"--add-opens=java.base/{name}=ALL-UNNAMED"
    for name in ("java.nio", "sun.nio.ch", "jdk.internal.ref", "jdk.internal.misc")
]


def broker_line(process):
    return socket.create_connection(("127.0.0.1", process.health_port), START_SECONDS)


def ask(process, code, body=b"", open_line=None, user=None, **fields):
    """The fields and the body of the answer to one request, which is signed if there is a user."""
    if user:
        fields["AccessKey"] = user["access_key"]
        signed = "".join(str(fields[name]) for name in sorted(fields)).encode() + body
        fields["Signature"] = base64.b64encode(hmac.digest(user["secret"].encode(), signed, "sha1")).decode()
    request = {"code": code, "flag": 0, "language": "JAVA", "opaque": 1, "version": 0}
    header = json.dumps(request | {"extFields": {name: str(value) for name, value in fields.items()}}).encode()
    with open_line.dup() if open_line else broker_line(process) as line:
        line.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)
        incoming = line.makefile("rb")
        answer = {"flag": 0}
        while not answer["flag"] & 1:  # the broker's own requests are passed over
            length, header_length = struct.unpack(">II", incoming.read(8))
            answer, body = json.loads(incoming.read(header_length)), incoming.read(length - 4 - header_length)
    check(answer["code"] == 0, f"{process.name} refuses the request {code}: {answer}")
    return answer.get("extFields", {}), body


class RocketMq:
    """A name server and its brokers. They end with the scenario's cluster."""

    def __init__(
        self,
        c,
        identity=None,
        administrator=None,
        brokers=("broker-a", "broker-b"),
        timers=False,
        plain_acl=None,
        **settings,
    ):
        """`identity`: files of certificate and key. With an `administrator`, brokers serve nobody else, unless version 4 gets the text of a `plain_acl`. `settings` go to broker.conf."""
        self._cluster, self._home = c.cluster, c.cluster.directory / "rocketmq"
        self._java = c.pool.languages[c.lang].command[0]
        self._jars = pathlib.Path(c.pool.languages[c.lang].directory) / "server" / "*"
        (self._home / "conf").mkdir(parents=True)
        for name in ("namesrv", "broker", "tools"):  # version 4 does not start without
            (self._home / "conf" / f"logback_{name}.xml").write_text("<configuration/>")
        self.plain_acl = self._home / "conf" / "plain_acl.yml"
        self._tls = []
        if identity:
            self._tls = [
                f"-Dtls.server.{name}Path={path}" for name, path in zip(("cert", "key"), identity, strict=True)
            ]
            self._tls.append("-Dtls.test.mode.enable=false")
        self._access = self._admit_only(administrator, c.lang) if administrator else {}
        if plain_acl:
            self.plain_acl.write_bytes(plain_acl.encode())
        port = c.cluster.free_port()
        self.endpoint = c.cluster.address(port)
        self.name_server = self._process("namesrv", "namesrv.NamesrvStartup", listenPort=port)
        self.brokers = [self._broker(name, timers, settings) for name in brokers]
        self.start(self.name_server)
        self.start(*self.brokers)

    def _admit_only(self, user, lang):
        """Returns the brokers' settings for it."""
        if lang == "java-classic-4":
            account = {"accessKey": user["access_key"], "secretKey": user["secret"], "admin": True}
            self.plain_acl.write_text(json.dumps({"accounts": [account]}))
            return {"aclEnable": "true"}
        settings = {"initAuthenticationUser": json.dumps({"username": user["access_key"], "password": user["secret"]})}
        for what in ("authentication", "authorization"):
            provider = f"org.apache.rocketmq.auth.{what}.provider.Local{what.title()}MetadataProvider"
            settings |= {f"{what}Enabled": "true", f"{what}MetadataProvider": provider}
        return settings

    def _broker(self, name, timers, settings):
        return self._process(
            name,
            "broker.BrokerStartup",
            brokerName=name,
            namesrvAddr=self.endpoint,
            brokerIP1="127.0.0.1",
            brokerIP2="127.0.0.1",
            listenPort=self._cluster.free_port(),
            haListenPort=self._cluster.free_port(),
            storePathRootDir=self._home / name,
            mappedFileSizeCommitLog=16 << 20,
            mappedFileSizeConsumeQueue=200_000,
            maxHashSlotNum=1000,
            maxIndexNum=100_000,
            timerWheelEnable=str(timers).lower(),
            flushConsumerOffsetInterval=500,
            waitTimeMillsInSendQueue=20_000,
            osPageCacheBusyTimeOutMills=20_000,
            diskMaxUsedSpaceRatio=95,
            registerNameServerPeriod=10_000,
            **self._access | settings,
        )

    def conf_of(self, name):
        return self._home / f"{name}.properties"

    def _process(self, name, main, **settings):
        config = self.conf_of(name)
        config.write_text(
            "".join(f"{key}={value}\n" for key, value in {"bindAddress": "127.0.0.1", **settings}.items())
        )
        return self._java_process(name, main, settings["listenPort"], "-c", str(config))

    def start_proxy(self, **settings):
        """A proxy that checks the users which the brokers store. Returns its address for classic clients.

        It listens on all interfaces, so it needs a network of the test's own.
        """
        port = self._cluster.free_port()
        settings |= {"proxyMode": "CLUSTER", "namesrvAddr": self.endpoint, "localServeAddr": "127.0.0.1"}
        settings |= {"grpcServerPort": self._cluster.free_port(), "remotingListenPort": port}
        for what in ("authentication", "authorization"):
            provider = f"org.apache.rocketmq.proxy.auth.Proxy{what.title()}MetadataProvider"
            settings |= {f"{what}Enabled": True, f"{what}MetadataProvider": provider}
        (config := self._home / "conf" / "rmq-proxy.json").write_text(json.dumps(settings))
        self.start(self._java_process("proxy", "proxy.ProxyStartup", port, "-pc", str(config)))
        return self._cluster.address(port)

    def _java_process(self, name, main, port, *arguments):
        command = [
            self._java,
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-Xmx512m",
            *OPENS,
            *self._tls,
            f"-Duser.home={self._home}",
            f"-Drocketmq.home.dir={self._home}",
            "-cp",
            str(self._jars),
            f"org.apache.rocketmq.{main}",
            *arguments,
        ]
        process = Process("rocketmq", name, command, self._home / f"{name}.log", port, self._home / name)
        self._cluster.processes.append(process)
        return process

    def _known_brokers(self):
        return ask(self.name_server, GET_BROKER_CLUSTER_INFO)[1]

    def start(self, *processes):
        deadline = time.monotonic() + START_SECONDS
        for process in processes:
            process.log.unlink(missing_ok=True)
            process.start()
        for process in processes:
            while not re.search(b"boot success|startup successfully", process.log.read_bytes()):
                check(process.is_alive() and time.monotonic() < deadline, f"RocketMQ does not start, see {process.log}")
                time.sleep(0.2)
        while not all(broker.name.encode() in self._known_brokers() for broker in self.brokers if broker.is_alive()):
            check(time.monotonic() < deadline, "RocketMQ's brokers do not register")
            time.sleep(0.2)

    def store_ends(self, topic, queues, group):
        """The group's positions are the ends of the queues. One after the other: of those that a client sends at once
        when it stops, a broker can lose some, if they are the group's first."""
        for broker in self.brokers:
            for queue in range(queues):
                end = ask(broker, GET_MAX_OFFSET, topic=topic, queueId=queue)[0]["offset"]
                ask(broker, UPDATE_CONSUMER_OFFSET, consumerGroup=group, topic=topic, queueId=queue, commitOffset=end)

    def store_begin_of_retries(self, group):
        """A classic push consumer does that only once it has found its topic of retries, which can take 20 s."""
        for broker in self.brokers:
            ask(broker, UPDATE_CONSUMER_OFFSET, consumerGroup=group, topic=f"%RETRY%{group}", queueId=0, commitOffset=0)

    def consumed(self, topic, group):
        """The sum of the group's positions, as the brokers have stored them."""
        files = [broker.data / "config" / "consumerOffset.json" for broker in self.brokers]
        try:
            # Version 5.5 also notes how far anybody has pulled.
            tables = "".join(file.read_text().partition('"pullOffsetTable"')[0] for file in files)
        except FileNotFoundError:  # not yet, or it is being replaced
            return 0
        rows = re.findall(rf'"{topic}@{group}":\s*{{(.*?)}}', tables, re.DOTALL)
        return sum(int(offset) for row in rows for offset in re.findall(r":\s*(\d+)", row))


class Mirror(Process):
    def __init__(self, c, source, name, *flags):
        data = c.cluster.directory / name
        self._mirror = [str(c.cluster.binaries / "fulmar"), "mirror"]
        command = [
            *self._mirror,
            f"--mirror.data={data}",
            f"--mirror.source.endpoints={source.endpoint}",
            f"--mirror.target.endpoints={','.join(c.cluster.endpoints)}",
            "--mirror.metrics=127.0.0.1:0",
            *flags,
        ]
        super().__init__("mirror", name, command, data.with_suffix(".log"), 0, data)
        c.cluster.processes.append(self)
        self.start()

    def status(self, *flags):
        command = [*self._mirror, "status", f"--mirror.data={self.data}", *flags]
        return subprocess.run(command, capture_output=True, text=True, timeout=2 * START_SECONDS, check=False)

    def catch_up(self):
        """What it says of each topic then."""
        done = self.status("--wait=90", "--output=json")
        check(done.returncode == 0, f"the mirror does not catch up: {done.stderr}")
        return json.loads(done.stdout)["topics"]
