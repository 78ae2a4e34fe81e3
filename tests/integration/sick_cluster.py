"""Peers on machines with networks of their own, behind the shipped proxy, whose disk or network can fall sick."""

import contextlib
import http.client
import json
import pathlib
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any, Self

from changing_members import LOGS, SECONDS
from harness import ROOT, SMALL_SEGMENTS, Context, Server, Skip, check, until
from own_network import enter_own_network
from remote_machines import HTTP_PROXY, Proxy, RemoteMachine, run

NETWORK = "10.77.0"
LARGEST_PACKET = 1400
CLIENT_TIMEOUT = 3  # seconds, as in the official clients


class SickPeer(Server):
    def __init__(self, context: Context, machine: RemoteMachine, flags: Sequence[str], older: str | None) -> None:
        self.programs = pathlib.Path(older or context.bin)
        self.machine, self.slowness = machine, context.dir / f"slow-{machine.number}"
        environment = {
            "LD_PRELOAD": str(ROOT / "build/release/bin/libfulmar_failing_sync.so"),
            "FULMAR_SLOW_SYNC": str(self.slowness),
            "FULMAR_FAILING_SYNC_DIR": str(context.dir),
        } | ({} if older else {"FULMAR_SECURITY_OPEN": "true"})
        super().__init__(context, *flags, environment=environment, endpoint=f"{machine.host}:8081")
        self.endpoint, self.metrics = self.listen, f"{machine.host}:9464"

    def command(self) -> list[str]:
        places = ["--listen", self.listen, "--metrics", self.metrics, f"--http.listen={self.machine.host}:9481"]
        program = [str(self.programs / "fulmar"), self.role, "--data", str(self.data)]
        return [*self.machine.enter, *program, *places, *self.flags]

    def slow_down(self, least_ms: int, most_ms: int) -> None:
        self.slowness.write_text(f"{least_ms} {most_ms}")

    def mend(self) -> None:
        self.slowness.unlink(missing_ok=True)
        for peer in self.context.servers:
            peer.machine.connect()


class SickCluster:
    """Its first peer leads both logs. The others run the programs in `older`, if given. The proxy knows three."""

    def __init__(
        self, context: Context, size: int = 3, *, tls: bool = False, flags: Sequence[str] = (), older: str | None = None
    ) -> None:
        proxy = Proxy(context.dir)
        if proxy.program is None or shutil.which("iptables") is None:
            raise Skip("it needs HAProxy and iptables: tools/install-deps http faults")
        enter_own_network(context)
        run("ip", "link", "add", "lan", "up", "type", "bridge")
        run("ip", "address", "add", f"{NETWORK}.100/24", "dev", "lan")
        machines = [RemoteMachine("lan", NETWORK, number) for number in range(1, size + 1)]
        for machine in machines:
            context.stack.enter_context(machine.holder)
        hosts = [machine.host for machine in machines]
        peers = ",".join(f"{machine.number}@{machine.host}:8081" for machine in machines)
        flags = [*SMALL_SEGMENTS, "--peers", peers, *(certificate_flags(context, hosts) if tls else ()), *flags]
        self.peers = [
            SickPeer(context, machine, flags, older if machine.number > 1 else None).launch() for machine in machines
        ]
        self.first, self.last = self.peers[0], self.peers[-1]
        context.stack.callback(proxy.close)
        proxy.write(hosts[:3])
        proxy.start()
        self.await_well()
        self.last.ctl("topic", "create", "t")
        for log in LOGS.values():
            transfer = ("shard", "transfer", log, 1)
            until(lambda do=transfer: self.last.run_ctl(*do).returncode == 0, SECONDS, "the first peer leads")

        def is_up(number: int) -> bool:
            said = proxy.text()
            return said.count(f"fulmar_http/{number} is DOWN") == said.count(f"fulmar_http/{number} is UP")

        until(lambda: all(map(is_up, (1, 2, 3))), SECONDS, "the proxy gives clients to all three")

    def await_well(self) -> None:
        until(lambda: self.last.run_ctl("cluster", "status").returncode == 0, SECONDS, "everything serves")

    def clients_of_first(self) -> int:
        command = ["ss", "-Htn", "state", "established", "dst", f"{self.first.machine.host}:9481"]
        return len(subprocess.check_output(command).splitlines())

    def drop_large_packets(self) -> None:
        """Those from the first peer to the others. They vanish on arrival, so that the sender learns nothing."""
        for peer in self.peers[1:]:
            large = ["-m", "length", "--length", f"{LARGEST_PACKET + 1}:65535"]
            run(
                *peer.machine.enter,
                "iptables",
                "-w",
                "-A",
                "INPUT",
                "-s",
                self.first.machine.host,
                *large,
                "-j",
                "DROP",
            )

    def logs(self) -> dict[str, Any]:
        """What `fulmarctl shard list` says of each log that answers, by its name."""
        answers = [self.last.run_ctl("--output", "json", "shard", "list", log).stdout for log in LOGS.values()]
        return {log["shard"]: log for answer in answers for log in json.loads(answer or "[]")}

    def terms(self) -> dict[str, int]:
        return {name: log["term"] for name, log in self.logs().items()}

    def has_handed_over(self) -> bool:
        logs = self.logs().values()
        leaders = [one["id"] for log in logs for one in log["replicas"] if one["role"] == "leader"]
        return len(leaders) == len(LOGS) and 1 not in leaders


def certificate_flags(context: Context, hosts: Sequence[str]) -> list[str]:
    """The certificate is too large for a small packet, so a bad network also keeps new connections from starting."""
    certificate, key = context.dir / "tls.crt", context.dir / "tls.key"
    names = "subjectAltName=" + ",".join(f"IP:{host}" for host in hosts)
    make = ["openssl", "req", "-x509", "-newkey", "rsa:3072", "-nodes", "-subj", "/CN=fulmar", "-addext", names]
    subprocess.run([*make, "-out", certificate, "-keyout", key], check=True, capture_output=True)
    return [f"--server.tls.{name}" for name in (f"certificate={certificate}", f"authority={certificate}", f"key={key}")]


class Load:
    """Senders and a consumer, each on a lasting connection through the proxy. A sender never makes up for lost time."""

    SENDERS, PERIOD = 12, 0.1

    def __init__(self, body_bytes: int) -> None:
        self.body_bytes, self.is_over = body_bytes, threading.Event()
        self.sent: dict[str, float] = {}  # when each was acknowledged
        self.received: set[str] = set()
        steps = [self.send] * self.SENDERS + [self.receive]
        self.threads = [threading.Thread(target=self.repeat, args=[step], daemon=True) for step in steps]

    def __enter__(self) -> Self:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, error: object, *_: object) -> None:
        try:
            if error is None:
                sent = set(self.sent)
                until(lambda: self.received >= sent, SECONDS, "every acknowledged message is received")
        finally:
            self.is_over.set()
            for thread in self.threads:
                thread.join()

    def repeat(self, step: Callable[[http.client.HTTPConnection], None]) -> None:
        with contextlib.closing(http.client.HTTPConnection(HTTP_PROXY, timeout=CLIENT_TIMEOUT)) as line:
            due = time.monotonic()
            while not self.is_over.wait(max(0, due - time.monotonic())):
                due = time.monotonic() + self.PERIOD
                try:
                    step(line)
                except OSError, AssertionError, http.client.HTTPException:
                    line.close()

    @staticmethod
    def call(line: http.client.HTTPConnection, name: str, **request: object) -> Any:
        line.request("POST", f"/v1/{name}", json.dumps({"topic": "t", **request}), {"Content-Type": "application/json"})
        answer = line.getresponse()
        body = answer.read()
        check(answer.status == http.HTTPStatus.OK, body)
        return json.loads(body)

    def send(self, line: http.client.HTTPConnection) -> None:
        name = f"{threading.get_ident()}-{time.monotonic_ns()}"
        self.call(line, "send", messages=[{"body": name.ljust(self.body_bytes)}])
        self.sent[name] = time.monotonic()

    def receive(self, line: http.client.HTTPConnection) -> None:
        options = {"group": "g", "maxMessages": 32, "wait": "1s", "invisibleTime": "10s"}
        while not self.is_over.is_set() and (messages := self.call(line, "receive", **options).get("messages")):
            self.received |= {message["body"].rstrip() for message in messages}
            self.call(line, "acknowledge", group="g", receiptHandles=[one["receiptHandle"] for one in messages])
            if len(messages) < options["maxMessages"]:
                return

    def rate(self, begin: float, end: float) -> float:
        return sum(begin <= at < end for at in list(self.sent.values())) / (end - begin)

    def rate_of_last(self, seconds: float) -> float:
        now = time.monotonic()
        return self.rate(now - seconds, now)

    def usual_rate(self) -> float:
        until(lambda: self.received, SECONDS, "messages flow")
        time.sleep(3)
        return self.rate_of_last(3)
