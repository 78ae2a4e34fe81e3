"""What classic producers send: transactions, chosen queues, topics with a type, batches, compressed bodies."""

import base64
import gzip
import hashlib
import signal
import struct
import time
import zlib

import grpc_calls
from classic_client import Client
from classic_port import ACL, NO_PERMISSION, SUCCESS
from classic_producer import RECALL, ROLLBACK, Producer, batch_of
from harness import case, check, same, until
from replicas import Cluster

SYSTEM_BUSY, COMPRESSED = 2, 1
QUICK_CHECKS = [
    "--broker.transaction.first_check=200ms",
    "--broker.transaction.check_interval=200ms",
    "--broker.transaction.max_checks=1000",
]
ROWS = [b"row %d" % number for number in range(10)]


def stored(server, topic, queue=0):
    return [body for _, body in Client(server).read(topic, queue)]


def await_stored(server, topic, bodies, queue=0):
    until(lambda: len(stored(server, topic, queue)) >= len(bodies), 30, f"queue {queue} of {topic} has its messages")
    same(stored(server, topic, queue), bodies, f"queue {queue} of {topic}")


def in_ms(seconds):
    return int((time.time() + seconds) * 1000)


@case("classic sends: after a restart, a half message is ended by its number, with the right to its topic", gate=True)
def _(context):
    server = context.server(f"--security.acl={context.write('acl.yaml', ACL)}")
    writer = Producer(server, user="app")
    undone, *numbers = [writer.half("t", body, 2) for body in [b"undone", *ROWS]]
    delayed = writer.store("t", b"delayed", 2, DELAY=18).number
    server.stop(signal.SIGKILL)
    server.start()

    same(Producer(server, user="powerless").end(undone), NO_PERMISSION, "a commit without the right")
    committer = Producer(server, "producers", user="app")
    same([committer.end(number, asked=True) for number in numbers * 2], [SUCCESS] * 20, "commits and their repeats")
    same(committer.end(undone, ROLLBACK), SUCCESS, "a rollback")
    for number in (undone, delayed, undone + 1, -1):
        check(committer.end(number) != SUCCESS, number, "was committed")
    same([message.body for message in Producer(server, "g", user="app").pull("t", 0, 2).messages], ROWS, "the queue")


@case("classic sends: one-way commits wait for the next leader, also when their producer has gone", gate=True)
def _(context):
    cluster = Cluster(context)
    cluster.ctl("topic", "create", "t", "--type", "transaction", "--queues", 1)
    producer = Producer(cluster.registry)
    until(lambda: producer.offer("ready", b"x").code == SUCCESS, 30, "the registry knows the shard")
    numbers = [producer.half("t", body) for body in ROWS]
    leader = cluster.leader()
    gone = [cluster.brokers[leader - 1], cluster.brokers[leader]]
    for broker in gone:
        broker.stop(signal.SIGKILL)

    for number in numbers:
        producer.end(number, one_way=True)
    check(producer.offer("ready", b"x").code != SUCCESS, "a shard without a majority took a message")
    producer.socket.close()
    gone[0].start()
    await_stored(cluster.registry, "t", ROWS)


@case("classic sends: the producer group is asked about a half message, its sender first, and nobody else", gate=True)
def _(context):
    server = context.server(f"--security.acl={context.write('acl.yaml', ACL)}", *QUICK_CHECKS)
    early = Producer(server, user="app").half("t", b"sent before the first heartbeat")
    server.stop()
    server.start()
    other_group = Producer(server, "others", client="other", user="app").heartbeat()
    no_right = Producer(server, client="powerless", user="powerless").heartbeat()
    member = Producer(server, client="member", user="app").heartbeat()
    until(lambda: early in member.questions(), 20, "a member that has sent nothing is asked")
    same(member.end(early, asked=True), SUCCESS, "its answer")

    sender = Producer(server, client="sender", user="app").heartbeat()
    number = sender.half("t", b"second")
    for _ in range(3):
        until(lambda: number in sender.questions(), 20, "the sender is asked")
    check(number not in member.questions(), "another member was asked while the sender was there")
    sender.socket.close()
    until(lambda: number in member.questions(), 20, "a member is asked when the sender has gone")
    same(other_group.questions() + no_right.questions(), [], "questions to others")


@case("classic sends: delayed and half messages keep their queue and their order, also in a rebuilt index", gate=True)
def _(context):
    server = context.server()
    producer = Producer(server)
    home = int(producer.store("keyed", b"first", __SHARDINGKEY="k").fields["queueId"])
    numbers = [producer.half("halves", body, 3) for body in ROWS]
    for queue, body in enumerate(ROWS):
        same(producer.store("chosen", body, 2, DELAY=1).fields["queueId"], "2", "the queue in the answer")
        producer.store("keyed", body, queue % 4, DELAY=1, __SHARDINGKEY="k")
    check("has queues 0 to 3" in producer.offer("chosen", b"x", 9, DELAY=1).remark, "a queue that is not there")
    server.stop()
    context.fulmar("index", "rebuild", "--data", server.data)
    producer = Producer(server.start())
    for number in numbers:
        producer.end(number, one_way=True)

    await_stored(server, "chosen", ROWS, 2)
    await_stored(server, "keyed", [b"first", *ROWS], home)
    await_stored(server, "halves", ROWS, 3)


@case("classic sends: topics of every type take messages of every kind, but a priority needs its type", gate=True)
def _(context):
    server = context.server()
    producer = Producer(server)
    kinds = {
        b"plain": {},
        b"key": {"__SHARDINGKEY": "k"},
        b"key of Go": {"SHARDING_KEY": "k"},
        b"lowest": {"_SYS_MSG_PRIORITY_": 0},
        b"due": {"TIMER_DELIVER_MS": in_ms(-0.05)},
        b"delayed": {"TIMER_DELAY_MS": 20},
    }
    for topic in ("normal", "fifo", "delay", "transaction", "priority", "mixed"):
        server.ctl("topic", "create", topic, "--type", topic)
        handle = producer.store(topic, b"recalled", DELAY=18).fields["recallHandle"]
        same(producer.ask(RECALL, topic=topic, recallHandle=handle), (SUCCESS, ""), "a recall")
        same(producer.end(producer.half(topic, b"half", 1)), SUCCESS, "a commit")
        queues = {body: producer.store(topic, body, 1, **kind).fields["queueId"] for body, kind in kinds.items()}
        same(
            {
                one["body"].encode()
                for one in server.json("receive", topic, "--group", "g", "--max", 7, "--ack", "--wait", "20s")
            },
            {*kinds, b"half"},
            topic,
        )
        urgent = producer.offer(topic, b"urgent", 1, _SYS_MSG_PRIORITY_=3)
        if topic == "priority":
            same((queues[b"plain"], urgent.fields["queueId"]), ("0", "3"), topic)
        else:
            same(queues[b"plain"], "1", topic)
            check(urgent.code and "send them to a topic of type priority" in urgent.remark, urgent)
    refusal = server.run_ctl("send", "fifo", "from a gRPC producer").stderr
    check("does not take normal messages: send them to a topic of type normal or mixed" in refusal, refusal)


@case(
    "classic sends: gRPC consumers keep the order of Go's sharding key, and of a chosen queue in a fifo topic",
    gate=True,
)
def _(context):
    server = context.server()
    producer = Producer(server)
    server.ctl("topic", "create", "fifo", "--type", "fifo")
    for queue, body in enumerate(ROWS):
        producer.store("mixed", body, queue % 4, SHARDING_KEY="k")
        producer.store("fifo", body, 2)
    for topic, group in (("mixed", "k"), ("fifo", "queue-2")):
        first = server.json("receive", topic, "--group", "g", "--max", 1)
        same([(one["body"], one.get("messageGroup")) for one in first], [("row 0", group)], topic)
        same(server.json("receive", topic, "--group", "g", "--wait", "100ms"), [], "while the first one is out")


@case("classic sends: batches of the C++ client are taken apart", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "mixed", "--queues", 1)
    batch = batch_of([(b"a", {}), (b"b", {"SHARDING_KEY": "k"}), (b"c", {})])
    for flag in ("true", "1"):
        Producer(server).store("t", batch, batch=flag)
        same(Client(server).try_send("t", batch, batch=flag), (SUCCESS, ""), "the long form of the header")
    Producer(server).store("t", batch, batch="0")
    same(stored(server, "t"), [b"a", b"b", b"c"] * 4 + [batch], "the queue")


@case("classic sends: timers of ons-client wait for their time", gate=True)
def _(context):
    server = context.server()
    for body, seconds in ((b"in an hour", 3600), (b"soon", 0.2)):
        Producer(server).store("t", body, __STARTDELIVERTIME=in_ms(seconds))
    await_stored(server, "t", [b"soon"])


@case("classic sends: a repeat gets the first answer, also from a full topic and over another connection", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "mixed", "--dedup-window", "1m", "--max-messages", 2)
    producer = Producer(server)
    delayed = producer.store("t", b"later", UNIQ_KEY="D", DELAY=18).number
    for key in "AB":
        until(lambda key=key: producer.offer("t", b"x", UNIQ_KEY=key).code == SUCCESS, 10, "the topic has room")
    same(producer.offer("t", b"x", UNIQ_KEY="C").code, SYSTEM_BUSY, "a new message")
    for repeater in (producer, Producer(server).heartbeat()):
        same(repeater.store("t", b"x", UNIQ_KEY="B").fields["queueOffset"], "1", "the place of a repeat")
        same(repeater.store("t", b"later", UNIQ_KEY="D", DELAY=18).number, delayed, "the number of a repeat")
    same(Producer(server, "others").offer("t", b"x", UNIQ_KEY="B").code, SYSTEM_BUSY, "that of another program")


def received_as(server, language, topic):
    """The messages of one answer to a gRPC client, with their bodies as bytes."""
    request = {
        "group": {"name": language},
        "messageQueue": {"topic": {"name": topic}},
        "batchSize": 32,
        "invisibleDuration": "60s",
    }
    metadata = {"x-mq-client-id": language, "x-mq-language": language}
    parts, error = grpc_calls.call(server, grpc_calls.MESSAGING + "ReceiveMessage", request, metadata, seconds=60)
    same(error, "", "a receive")
    messages = [part["message"] for part in parts if "message" in part]
    for message in messages:
        message["body"] = base64.b64decode(message["body"])
        same(message["systemProperties"]["bodyDigest"]["checksum"], hashlib.md5(message["body"]).hexdigest().upper())
    return messages


@case("classic sends: a compressed body is unpacked for the gRPC clients that cannot do that", gate=True)
def _(context):
    server = context.server()
    producer = Producer(server)
    text = b"x" * 200
    packed = [
        gzip.compress(text),
        zlib.compress(text),
        b"\x04\x22\x4d\x18\x60\x40\x82" + struct.pack("<I", 1 << 31 | 200) + text + bytes(4),  # LZ4: a plain block
        b"\x28\xb5\x2f\xfd\x20\xc8" + (200 << 3 | 3).to_bytes(3, "little") + b"x",  # zstd: one byte, repeated
    ]
    for body in packed:
        producer.store("t", body, sys_flag=COMPRESSED)
    producer.store("t", packed[1])  # by the application itself
    for language, known in {"JAVA": 4, "PYTHON": 2, "HTTP": 1, "RUST": 0, "CPP": 0}.items():
        got = [(one["body"], one["systemProperties"]["bodyEncoding"]) for one in received_as(server, language, "t")]
        wanted = [(body, "GZIP") for body in packed[:known]] + [(text, "IDENTITY")] * (4 - known)
        same(got, [*wanted, (packed[1], "IDENTITY")], language)

    for body, name in ((packed[2][:-9], "lz4"), (packed[3][:-1], "zstd"), (zlib.compress(bytes(5 << 20)), "zlib")):
        producer.store("bad", body, sys_flag=COMPRESSED)
        (one,) = received_as(server, "HTTP", "bad")
        same((one["body"], one["systemProperties"]["bodyEncoding"]), (body, "IDENTITY"), "what cannot be unpacked")
        same(one["userProperties"], {"FULMAR_COMPRESSED": name})

    largest = bytes(4 << 20)
    producer.store("largest", zlib.compress(largest), sys_flag=COMPRESSED)
    (one,) = received_as(server, "HTTP", "largest")
    same(one["systemProperties"]["bodyEncoding"], "GZIP", "what Node.js could not receive unpacked")
    check(gzip.decompress(one["body"]) == largest, "it has another body")

    for _ in range(3):
        producer.store("large", zlib.compress(bytes(2 << 20)), sys_flag=COMPRESSED)
    answers = [received_as(server, "HTTP", "large") for _ in range(2)]
    same([[one["systemProperties"]["deliveryAttempt"] for one in answer] for answer in answers], [[1, 1], [1]])
