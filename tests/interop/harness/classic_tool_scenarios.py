"""Beyond sending and consuming: request and reply, look-ups of programs, and RocketMQ's own mqadmin, unmodified."""

import base64
import re
import subprocess
import time

import install
from classic_consuming_scenarios import listen, send_some
from classic_scenarios import CLASSIC_JAVA, PATIENCE, classic_send
from context import Failure, check, has_all, ids
from scenario import scenario

CLIENT_VERSION = "V" + install.CLASSIC.replace(".", "_")  # as mqadmin prints it
TOOL_TRIES, TOOL_SECONDS = 5, 120  # each command starts a virtual machine, beside many others


def check_replies(c, topic):
    listen(c, c.group(), topic, replies=True)
    producers = [c.producer(agent=c.own_agent()) for _ in range(2)]

    answers = [
        producer.submit(topic, f"question {number}".encode(), how="request")
        for number, producer in enumerate(producers * 5)
    ]

    for number, answer in enumerate(answers):
        reply = base64.b64decode(answer.result(2 * PATIENCE)["reply"]).decode()
        check(reply == f"question {number}"[::-1], f"the reply to question {number} is {reply!r}")


@scenario(CLASSIC_JAVA, standalone=True)
def classic_requests_are_replied_to(c):
    """producer.request() returns what a consumer of the topic has replied, and every requester gets its own reply."""
    check_replies(c, c.topic(kind="mixed"))


@scenario(CLASSIC_JAVA, own_server=True, replicas=True, direct=True)
def classic_requests_are_replied_to_on_several_shards(c):
    """A reply finds its requester through whichever shard and registry it is sent."""
    c.cluster.add_shard("shard-1")
    check_replies(c, c.topic(queues=1))


@scenario(CLASSIC_JAVA, standalone=True, alone=True)
def classic_programs_look_things_up(c):
    """Offsets and times of a queue, and a message by its place, its id and its key, as the Java client asks for them."""
    topic, producer = c.topic(kind="mixed"), c.producer()
    before_ms = time.time() * 1000
    sent = [classic_send(c, producer, topic, how="queue", queue=1, keys=[f"k{number}"]) for number in range(3)]
    answer, expected = sent[1]

    looked = producer.agent.call(
        "look",
        producer.name,
        topic=topic,
        queue=1,
        key="k1",
        message_id=expected.message_id,
        offset_message_id=answer["offset_message_id"],
    )

    offsets = [looked[name] for name in ("min_offset", "max_offset", "offset_of_begin", "offset_of_now")]
    check(offsets == [0, 3, 0, 3], f"offsets {offsets}")
    check(0 <= looked["earliest_ms"] - before_ms + 1 < 60_000, f"the first message came at {looked['earliest_ms']}")
    for how in ("by_place", "by_id"):
        check(
            looked[how]["message_id"] == expected.message_id
            and base64.b64decode(looked[how]["body"]) == expected.body
            and looked[how]["queue"] == 1,
            f"{how} finds {looked[how]}",
        )
    check(
        [found["message_id"] for found in looked["by_key"]] == [expected.message_id],
        f"by_key finds {looked['by_key']}",
    )


class Mqadmin:
    """The tool as people run it."""

    def __init__(self, c, server=None):
        *java, _ = c.pool.languages[c.lang].command  # without the agent; the tool lies beside it
        self._java = [part.replace("{home}", str(c.cluster.directory)) for part in java]
        if server:  # a RocketMq, whose folder version 4 needs
            self._java.insert(1, f"-Drocketmq.home.dir={c.cluster.directory / 'rocketmq'}")
        self._server = server or c.cluster.endpoints[0]

    def __call__(self, command, *options):
        """What it prints. It gives up after some seconds, most of which it needs itself on a busy machine: then once more."""
        for _ in range(TOOL_TRIES):
            done = subprocess.run(
                [
                    *self._java,
                    "org.apache.rocketmq.tools.command.MQAdminStartup",
                    command,
                    "-n",
                    self._server,
                    *options,
                ],
                capture_output=True,
                text=True,
                timeout=TOOL_SECONDS,
                check=False,
            )
            text = done.stdout + done.stderr
            if "RemotingTimeoutException" not in text:
                break
        check("Exception" not in text, f"mqadmin {command} {' '.join(options)}: {text[:2000]}")
        return text


def row(text, *beginning):
    """The columns of the line that begins with these; titles have no blanks in front of them."""
    for line in text.splitlines():
        columns = line.split()
        if columns[: len(beginning)] == list(beginning):
            return columns
    check(False, f"no line begins with {beginning}: {text}")
    return []


@scenario({"java-classic"}, standalone=True, alone=True)
def mqadmin_works(c):
    """The commands that operators use daily, one after the other, and what they print."""
    mqadmin, topic, group = Mqadmin(c), c.name("t"), c.name("g")
    cluster = ["-c", "DefaultCluster"]

    shard = row(mqadmin("clusterList"), "DefaultCluster")
    check(shard[3] == c.cluster.endpoints[0] and shard[-1] == "true", f"clusterList: {shard}")
    name, address = shard[1], shard[3]
    check("health" in mqadmin("brokerStatus", "-b", address), "brokerStatus does not tell the health")

    check("success" in mqadmin("updateTopic", *cluster, "-t", topic, "-r", "4", "-w", "4"), "no topic was made")
    check(topic in mqadmin("topicList").split(), "topicList does not have it")
    check('"writeQueueNums":4' in mqadmin("topicRoute", "-t", topic), "topicRoute does not have four queues")
    check("success" in mqadmin("updateSubGroup", *cluster, "-g", group, "-r", "3"), "no group was made")

    producer = c.producer(group="mqadmin-producers")
    consumer = listen(c, group, topic)
    answer, sent = classic_send(c, producer, topic, keys=["order-7"])
    others = send_some(c, producer, topic, 7)
    seen, came = consumer.wait(has_all([sent, *others]), PATIENCE)
    check(came, f"{len(seen)} messages came")

    status = mqadmin("topicStatus", "-t", topic)
    stored = sum(int(row(status, name, str(queue))[3]) for queue in range(4))
    check(stored == 8 and time.strftime("%Y-") in status, f"topicStatus: {status}")
    connections = mqadmin("consumerConnection", "-g", group)
    check(
        "JAVA" in connections and CLIENT_VERSION in connections and topic in connections,
        f"consumerConnection: {connections}",
    )
    connections = mqadmin("producerConnection", "-g", "mqadmin-producers", "-t", topic)
    check(CLIENT_VERSION in connections, f"producerConnection: {connections}")

    queue, offset = answer["queue"], answer["offset"]
    for command, options in {
        "queryMsgById": ["-i", answer["offset_message_id"]],
        "queryMsgByUniqueKey": ["-i", sent.message_id],
        "queryMsgByOffset": ["-b", name, "-i", str(queue), "-o", str(offset)],
    }.items():
        found = mqadmin(command, "-t", topic, *options)
        check(
            re.search(rf"Queue Offset: +{offset}\n", found) and "[order-7]" in found and group in found,
            f"{command}: {found}",
        )
    check(sent.message_id in mqadmin("queryMsgByKey", "-t", topic, "-k", "order-7"), "queryMsgByKey does not find it")

    deadline = time.monotonic() + PATIENCE  # clients save their progress every five seconds
    while not re.search(r"Consume Diff Total: 0\n", progress := mqadmin("consumerProgress", "-g", group)):
        check(time.monotonic() < deadline, f"consumerProgress: {progress}")
    check(row(mqadmin("consumerProgress"), group)[1] == "1", "consumerProgress does not list the group with its member")

    reset = mqadmin("resetOffsetByTime", "-g", group, "-t", topic, "-s", "0")
    check(row(reset, name, str(queue))[2] == "0", f"resetOffsetByTime: {reset}")
    wanted = sorted(2 * ids([sent, *others]))
    seen, came = consumer.wait(lambda seen: sorted(ids(seen)) == wanted, PATIENCE)
    check(came, f"after the reset {len(seen)} messages had come, 16 were expected")
    for client in (consumer, producer):  # the consumer would make its group again
        client.stop()

    check("success" in mqadmin("deleteSubGroup", *cluster, "-g", group), "deleteSubGroup")
    check("success" in mqadmin("deleteTopic", *cluster, "-t", topic), "deleteTopic")
    check(topic not in mqadmin("topicList").split(), "the topic is still there")


@scenario({"java-classic"}, own_server=True, replicas=True, direct=True)
def mqadmin_works_with_clusters(c):
    """A registry tells the tool what it asks name servers for, and where the shards are."""
    mqadmin, topic, deadline = Mqadmin(c), c.name("t"), time.monotonic() + PATIENCE
    while True:
        try:
            name = row(mqadmin("clusterList"), "DefaultCluster")[1]
            break
        except Failure as failure:  # the registry has just started
            check("no broker is known here yet" in str(failure) and time.monotonic() < deadline, str(failure))
    check("success" in mqadmin("updateTopic", "-c", "DefaultCluster", "-t", topic, "-r", "2", "-w", "2"), "updateTopic")
    check(topic in mqadmin("topicList").split(), "topicList does not have it")

    answer, sent = classic_send(c, c.producer(), topic, keys=["order-7"])

    status = mqadmin("topicStatus", "-t", topic)
    check(row(status, name, str(answer["queue"]))[3] == "1", f"topicStatus: {status}")
    check(sent.message_id in mqadmin("queryMsgByKey", "-t", topic, "-k", "order-7"), "queryMsgByKey does not find it")


@scenario({"java-classic"}, own_server=True, replicas=True)
def mqadmin_sees_every_shard_through_a_registry(c):
    """It knows one address for two brokers, and asks each of them the same."""
    c.cluster.add_shard("shard-1")
    mqadmin, topic, group, producer = Mqadmin(c), c.topic(queues=1), c.group(), c.producer()
    consumer = listen(c, group, topic)
    answers, sent = zip(*(classic_send(c, producer, topic, how="queue", queue=n % 2, keys=["k"]) for n in range(6)))
    check(consumer.wait(has_all(sent), PATIENCE)[1], "not all messages came")
    consumer.stop()
    shards = ("shard-0", "shard-1")

    addresses = set(re.findall(r"127\.0\.0\.1:\d+", mqadmin("topicRoute", "-t", topic)))
    check(addresses == {c.cluster.endpoints[0]}, f"the route names {addresses}")
    status = mqadmin("topicStatus", "-t", topic)
    check([row(status, shard, "0")[3] for shard in shards] == ["3", "3"], f"topicStatus: {status}")
    progress = mqadmin("consumerProgress", "-g", group)
    check([row(progress, topic, shard)[3] for shard in shards] == ["3", "3"], f"consumerProgress: {progress}")
    found = mqadmin("queryMsgByKey", "-t", topic, "-k", "k")
    check(sorted(re.findall(r"^(\w{32,}) ", found, re.MULTILINE)) == sorted(ids(sent)), f"queryMsgByKey: {found}")
    found = mqadmin("queryMsgById", "-t", topic, "-i", answers[-1]["offset_message_id"])
    check(sent[-1].message_id in found, f"queryMsgById: {found}")
    reset = mqadmin("resetOffsetByTime", "-g", group, "-t", topic, "-s", "0")
    check([row(reset, shard, "0")[2] for shard in shards] == ["0", "0"], f"resetOffsetByTime: {reset}")
