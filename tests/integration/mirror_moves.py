"""`fulmar mirror` between a stand-in for RocketMQ and a real Fulmar. tests/interop does the same with a real RocketMQ."""

import collections
import contextlib
import json
import re
import shutil
import socketserver
import struct
import subprocess
import threading
import time
import zlib

from classic_client import Client
from harness import case, check, free_address, same, until
from shards import Shards


class StandIn(socketserver.ThreadingTCPServer):
    """A name server and a broker, as far as the mirror asks them. `bodies` has further answers by their codes."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), None)
        self.endpoint = f"127.0.0.1:{self.server_address[1]}"
        self.topics, self.positions, self.delay_offsets = {}, {}, {}
        self.groups, self.settings = {"g": {"groupName": "g"}}, {}
        self.brokers, self.producers, self.consumers, self.bodies = {"a": self}, {}, {}, {}
        self.queues = collections.defaultdict(list)
        threading.Thread(target=self.serve_forever).start()

    def server_close(self):
        self.shutdown()
        super().server_close()

    def topic(self, name, queues=1, **settings):
        self.topics[name] = {"readQueueNums": queues, "writeQueueNums": queues, "perm": 6} | settings

    def send(self, topic, bodies, queue=0, now=None, **properties):
        text = "".join(f"{name}\1{value}\2" for name, value in properties.items()).encode()
        messages, now = self.queues[topic, queue], now or time.time_ns() // 10**6
        for body in map(str.encode, bodies):
            head = (0xDAA320A7, zlib.crc32(body) & 0x7FFFFFFF, queue, len(messages), now, now, len(body))
            message = struct.pack(">IIi4xq12xq8xq20xI", *head) + body + b"\1t" + struct.pack(">H", len(text)) + text
            messages.append(struct.pack(">I", 4 + len(message)) + message)

    def answer(self, code, fields):
        """Code, fields and body."""
        queue = self.queues[fields.get("topic"), int(fields.get("queueId", 0))][:]
        if code == 11:
            offset = int(fields["queueOffset"])
            ends = {"nextBeginOffset": len(queue), "minOffset": 0, "maxOffset": len(queue)}
            return (0 if queue[offset:] else 19), ends, b"".join(queue[offset:])
        if code == 26:
            return 0, {}, "".join(f"{name}={value}\n" for name, value in self.settings.items()).encode()
        if code == 203 and fields["consumerGroup"] in self.consumers:
            return 0, {}, json.dumps(self.consumers[fields["consumerGroup"]]).encode()
        brokers = {name: {"brokerName": name, "brokerAddrs": {0: one.endpoint}} for name, one in self.brokers.items()}
        bodies = {
            106: {"brokerAddrTable": brokers},
            328: {"data": self.producers},
            21: {"topicConfigTable": self.topics},
            201: {"subscriptionGroupTable": self.groups},
            43: {"offsetTable": self.positions},
            45: {"offsetTable": self.delay_offsets},
        } | self.bodies
        return (
            (206 if code == 203 else 0),
            {"offset": len(queue) if code == 30 else 0},
            json.dumps(bodies.get(code, {})).encode(),
        )

    def finish_request(self, request, client_address):
        with contextlib.suppress(OSError), request.makefile("rb") as incoming:
            while sizes := incoming.read(8):
                size, header_size = struct.unpack(">II", sizes)
                asked = json.loads(incoming.read(size - 4)[:header_size])
                code, fields, body = self.answer(asked["code"], asked.get("extFields", {}))
                fields = {name: str(value) for name, value in fields.items()}
                header = json.dumps(asked | {"code": code, "flag": 1, "extFields": fields}).encode()
                request.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)


@contextlib.contextmanager
def mirroring(context, source, target, *flags):
    sides = [f"--mirror.source.endpoints={source.endpoint}", f"--mirror.target.endpoints={target.endpoint}"]
    command = [context.bin / "fulmar", "mirror", *sides, "--mirror.metrics=", *flags]
    with (
        open(context.dir / "mirror.log", "ab") as log,
        subprocess.Popen(command, cwd=context.dir, stdout=log, stderr=log) as mirror,
    ):
        try:
            yield
        finally:
            mirror.kill()


def succeeds(context, *flags):
    return context.fulmar("mirror", "status", "--wait", 90, *flags, seconds=120)


def fails(context, text, *flags):
    def does():
        done = context.run_fulmar("mirror", "status", "--wait", 5, *flags)
        same(done.returncode, 1, done.stdout)
        return text in done.stderr and done.stdout

    return until(does, 60, f"the status says {text}")


@case("mirror: RocketMQ may be turned off only after its delayed and half messages have come over", gate=True)
def _(context):
    server = context.server()
    with StandIn() as source:
        source.topic("t")
        source.send("SCHEDULE_TOPIC_XXXX", "ab", queue=17)
        source.send("RMQ_SYS_TRANS_HALF_TOPIC", "c")
        with mirroring(context, source, server):
            said = fails(context, "must keep running", "--final", "--output", "json")
            same(json.loads(said)["onlyInRocketMq"], {"delayed": 2, "undecided": 1}, "counts")

            source.send("t", "abc")
            source.delay_offsets[18] = 2
            source.topic("RMQ_SYS_TRANS_OP_HALF_TOPIC")
            source.send("RMQ_SYS_TRANS_OP_HALF_TOPIC", ["0,"])

            check("may be turned off" in succeeds(context, "--final"), "the answer")
    same([body for _, body in Client(server).read("t")], [b"a", b"b", b"c"], "copies")


@case("mirror: messages that will not be copied make the status fail, until their loss is accepted")
def _(context):
    server = context.server()
    with StandIn() as source:
        source.topic("t", 4, readQueueNums=2, perm=4)
        source.send("t", "abc", queue=3)
        for name in ("whole", "other"):
            source.topic(name)
            source.send(name, "d")
        source.positions["whole@g"] = {0: 0}
        with mirroring(context, source, server, "--mirror.topics=t,whole"):
            said = fails(context, "--accept-loss 3")
            check("raise readQueueNums" in said and "perm=4" in said, said)
            succeeds(context, "--group", "g")
            source.topic("t", 4)
            succeeds(context)
            same(len(list(Client(server).read("t", 3))), 3, "copies")
            check(
                "--accept-loss 1" in context.fulmar("mirror", "status", "--final", status=1, seconds=120),
                "the other topic",
            )
            succeeds(context, "--final", "--accept-loss", 1)


@case("mirror: a reset in Fulmar holds, also when the mirror starts again")
def _(context):
    server = context.server()
    lag = lambda: sum(queue["lag"] for queue in server.json("group", "describe", "g")["queueStates"])
    with StandIn() as source:
        source.topic("t")
        source.send("t", "abcde")
        source.positions["t@g"] = {0: 3}
        with mirroring(context, source, server):
            succeeds(context)
            same(lag(), 2, "lag")
            server.ctl("group", "reset-offset", "g", "--topic", "t", "--to", "earliest")
            source.send("t", "f")
            succeeds(context)
        with mirroring(context, source, server):
            said = succeeds(context)
    same(lag(), 6, "lag")
    check("was set back" in said, said)


@case("mirror: it notices a Fulmar that was restored or whose topic is new, also when the queue has grown again")
def _(context):
    server = context.server(endpoint=free_address())
    server.ctl("topic", "create", "t", "--queues", 1)
    context.fulmar("backup", "--data", server.data, "--to", "backup")

    def restore():
        server.stop()
        shutil.rmtree(server.data)
        context.fulmar("restore", "--from", "backup", "--data", server.data)
        server.start()

    def create_again():
        server.ctl("topic", "delete", "t", "--force")
        server.ctl("topic", "create", "t", "--queues", 1)

    with StandIn() as source:
        source.topic("t")
        source.send("t", "abc")
        for lose in (restore, create_again):
            with mirroring(context, source, server):
                succeeds(context)
                (checkpoint,) = (context.dir / "fulmar-mirror/topics").glob("*.json")
                until(lambda file=checkpoint: '"next":3' in file.read_text(), 60, "the checkpoint")
            same([body for _, body in Client(server).read("t") if body != b"own"], [b"a", b"b", b"c"], "copies")
            lose()
            Client(server).store("t", [b"own"] * (5 if lose is restore else 20))
            with mirroring(context, source, server):
                fails(context, checkpoint.name)
            checkpoint.unlink()


@case("mirror: priorities come along, and held messages reach their group under their own topic on any shard")
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "b")
    with StandIn() as source:
        source.topic("urgent", 4, attributes={"message.type": "PRIORITY"})
        source.send("urgent", ["high"], queue=3, _SYS_MSG_PRIORITY_=3)
        for name in ("t", "%RETRY%g_t"):
            source.topic(name)
            source.send(name, ["held"])
        source.positions |= {"t@g": {0: 1}, "%RETRY%g_t@g": {0: 0}}
        with mirroring(context, source, shards.registry):
            succeeds(context)

    urgent = shards.json("topic", "describe", "urgent")
    same((urgent["type"], [queue["queue"] for queue in urgent["queueStates"] if queue["messages"]]), ("priority", [3]))
    same([(one["topic"], one["body"]) for one in shards.receive("t", "g", 1)], [("t", "held")], "the held message")


@case("mirror: it goes on from a checkpoint that f34cc78 wrote", gate=True)
def _(context):
    written = (
        '{"ends":{"shard-0/0":3},"format":1,"queues":[{"begin":0,"broker":"a","lastMs":1798421928608,"lastOffset":2,'
        '"missed":0,"next":3,"number":0,"queue":0,"topic":"t"}]}'
    )
    (context.dir / "fulmar-mirror/topics").mkdir(parents=True)
    context.write("fulmar-mirror/topics/t.e47f9043.json", written)
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 1)
    Client(server).store("t", [b"a", b"b", b"c"])  # without origins, so only the checkpoint says that they are copies
    with StandIn() as source:
        source.topic("t")
        source.send("t", "abcde", now=json.loads(written)["queues"][0]["lastMs"])
        with mirroring(context, source, server):
            succeeds(context)
    same(b"".join(body for _, body in Client(server).read("t")), b"abcde", "copies")


@case("mirror: ordered groups keep the order of each queue, in FIFO topics and in others", gate=True)
def _(context):
    server = context.server()
    with StandIn() as source:
        source.groups["g"]["consumeMessageOrderly"] = True
        source.topic("ordered", 2, attributes={"message.type": "FIFO"})
        source.topic("plain", 2)
        for name in source.topics:
            source.send(name, "abc", queue=1)
            source.positions[f"{name}@g"] = {1: 0}
        with mirroring(context, source, server):
            succeeds(context)

    for name in source.topics:
        receive = ["receive", name, "--group", "g", "--wait", "1s"]
        same([one["body"] for one in server.json(*receive)], ["a"], f"the first message of {name}")
        same(server.json(*receive), [], "what comes before that is acknowledged")


@case("mirror: the status names other delay levels, a longer retention, and settings of groups that are left out")
def _(context):
    shards = Shards(context, "a")
    shards.add("b", "--broker.delay.levels=60s 1d", "--broker.retention.time=200h")
    with StandIn() as source:
        source.settings = {"messageDelayLevel": "1m 24h", "fileReservedTime": 168, "maxMessageSize": 4 << 20}
        source.groups["g"] |= {"retryQueueNums": 0, "retryMaxTimes": 3}
        source.topic("t")
        with mirroring(context, source, shards.registry):
            said = json.loads(succeeds(context, "--output", "json"))["differences"]
            text = succeeds(context)

    same(len(said), 3, said)
    for words in ("broker.delay.levels to '1m 24h'", "broker.retention.time to 168h", "retryQueueNums=0"):
        check(words in text, words, "is not in", text)


@case("mirror: a message that Fulmar refuses can be skipped, and no other is")
def _(context):
    server = context.server()
    with StandIn() as source:
        source.topic("t")
        source.send("t", ["a", "x" * (5 << 20), "b", "c"])
        source.positions["t@g"] = {0: 3}
        with mirroring(context, source, server):
            flag = re.search(r"--mirror\.skip=\S+", fails(context, "--mirror.skip="))[0]
        with mirroring(context, source, server, flag):
            check("mirror.skip leaves out message t/a/0/1/" in succeeds(context), "the status")

    same([body for _, body in Client(server).read("t")], [b"a", b"b", b"c"], "copies")
    same([one["body"] for one in server.receive("t", "g", 1)], ["c"], "what the group has not consumed")
    wrong = context.run_fulmar("mirror", "--mirror.skip=t/1")
    check(wrong.returncode != 0 and "expected TOPIC/BROKER" in wrong.stderr, wrong)
