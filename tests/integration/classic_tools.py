"""What RocketMQ's dashboard, its exporter and mqadmin ask, at the level of the protocol."""

import json
import re
import time
import types

from classic_client import Client
from classic_consumer import Consumer, Member, messages_of
from classic_port import ACL, GET_ROUTE, HEART_BEAT, SUCCESS
from harness import case, check, free_address, same, until
from replicas import Cluster

QUERY_MESSAGE, UPDATE_TOPIC, UPDATE_TOPICS, ALL_TOPICS, BROKER_CONFIG, RUNTIME = 12, 17, 18, 21, 26, 28
SEARCH_OFFSET, PUT_KV, GET_KV, CLUSTER, UPDATE_GROUP, ALL_GROUPS, TOPIC_STATS = 29, 100, 101, 106, 200, 201, 202
PROGRESS, UPDATE_GROUPS, SYSTEM_TOPICS, RUNNING_INFO, CONSUME_DIRECTLY = 208, 225, 304, 307, 309
STATISTIC, ALL_PROGRESS, PRODUCERS = 315, 317, 328
NO_SUCH_TOPIC = 17
TRACES = "RMQ_SYS_TRACE_TOPIC"
# The exporter shows nothing of a broker unless it can parse all of these.
RUNTIME_FORMS = {
    r"-?\d+": [
        *(f"msg{way}Total{day}" for way in ("Put", "Get") for day in ("TodayNow", "TodayMorning", "YesterdayMorning")),
        *(
            f"{pool}ThreadPoolQueue{what}"
            for pool in ("send", "pull", "query")
            for what in ("Size", "Capacity", "HeadWaitTimeMills")
        ),
        *("bootTimestamp", "brokerVersion", "commitLogMinOffset", "commitLogMaxOffset", "dispatchMaxBuffer"),
        *("dispatchBehindBytes", "pageCacheLockTimeMills", "getMessageEntireTimeMax", "putMessageEntireTimeMax"),
        *("putMessageTimesTotal", "putMessageSizeTotal", "startAcceptSendRequestTimeStamp"),
        *("earliestMessageTimeStamp", "remainTransientStoreBufferNumbs"),
    ],
    r"[\d.e-]+": ["commitLogDiskRatio", "consumeQueueDiskRatio", "putMessageAverageSize"],
    r"[-\d.]+ [-\d.]+ [-\d.]+": ["putTps", "getMissTps", "getTransferredTps", "getTotalTps", "getFoundTps"],
    r"Total : [1-9][\d.]+ MiB, Free : [\d.]+ MiB\.": ["commitLogDirCapacity"],
    r"\d+ B": ["remainHowManyDataToFlush"],
    "null": ["putMessageDistributeTime"],
}


class Tool(Client):
    def text(self, code, body=None, **fields):
        same(self.ask(code, json.dumps(body).encode() if body else b"", **fields), (SUCCESS, ""), f"request {code}")
        return self.body.decode()

    def json(self, code, **fields):
        return json.loads(self.text(code, **fields))

    def count(self, name, key):
        """Of the last day."""
        return self.json(STATISTIC, statsName=name, statsKey=key)["statsDay"]["sum"]

    def set_queues(self, topic, queues):
        return self.ask(UPDATE_TOPIC, topic=topic, readQueueNums=str(queues), writeQueueNums=str(queues))


def vip_of(address):
    host, port = address.split(":")
    return types.SimpleNamespace(endpoint=f"{host}:{int(port) - 2}")


@case("classic tools: counts and rates are those of the messages, also beyond metrics.max_series", gate=True)
def _(context):
    server = context.server("--metrics.max_series=0")
    tool, began_ms = Tool(server), int(time.time() * 1000)
    tool.store("t", [b"x" * 1000] * 5)
    stored_ms = time.time() * 1000
    tool.store("other", [b"y"])
    Member(server, "g", ["t"]).consume(5)
    tool.store("t", [b"x" * 1000] * 2)

    check(float(re.search(r'"topicPutTps":([\d.]+)', tool.text(TOPIC_STATS, topic="t"))[1]) > 0, tool.body)
    check(float(re.search(r'"consumeTps":([\d.]+)', tool.text(PROGRESS, consumerGroup="g"))[1]) > 0, tool.body)
    check(re.search(r'{"g":\[{"offsetTable".*"totalDiff":2,', tool.text(ALL_PROGRESS)), tool.body)
    check('"maxOffset":0' in tool.text(TOPIC_STATS, topic="%RETRY%unused"), tool.body)
    same([tool.count("TOPIC_PUT_NUMS", "t"), tool.count("GROUP_GET_NUMS", "t@g")], [7, 5])
    same([tool.count(name, "DefaultCluster") for name in ("BROKER_PUT_NUMS", "BROKER_GET_NUMS")], [8, 5])
    check(5000 < tool.count("GROUP_GET_SIZE", "t@g") < 7000 < tool.count("TOPIC_PUT_SIZE", "t") < 9800, tool.body)
    table = tool.json(RUNTIME)["table"]
    for form, names in RUNTIME_FORMS.items():
        same([name for name in names if not re.fullmatch(form, table.get(name, ""))], [], f"not like {form}")
    same((table["msgPutTotalTodayNow"], table["msgGetTotalTodayNow"]), ("8", "5"))
    check(began_ms <= int(table["earliestMessageTimeStamp"]) <= stored_ms, table)


@case("classic tools: the lists of topics and groups can be read, and written to another server")
def _(context):
    server = context.server("--broker.retention.time=5h")
    server.ctl("topic", "create", "ordered", "--type", "fifo", "--queues", 3)
    server.ctl("group", "create", "g", "--order", "fifo", "--max-attempts", 4, "--retry-delays", "2s,1m")
    second = context.server()
    tool, other = Tool(server), Tool(second)  # a server closes a new connection that stays silent
    tool.text(UPDATE_TOPIC, topic="any", attributes="+message.type=UNSPECIFIED")
    topics, groups = tool.json(ALL_TOPICS), tool.json(ALL_GROUPS)

    other.text(UPDATE_TOPICS, {"topicConfigList": list(topics["topicConfigTable"].values())})
    other.text(UPDATE_GROUPS, {"groupConfigList": list(groups["subscriptionGroupTable"].values())})

    same((other.json(ALL_TOPICS), other.json(ALL_GROUPS)), (topics, groups))
    same(
        [topics["topicConfigTable"][name]["attributes"]["message.type"] for name in ("any", "ordered")],
        ["MIXED", "FIFO"],
    )
    same(groups["subscriptionGroupTable"]["g"]["groupRetryPolicy"]["customizedRetryPolicy"]["next"][2:], [2000, 60000])
    for wrong in (7, [7], [[]], [{"topicName": "t", "perm": "x"}], [{"topicName": "t", "attributes": {"": 1}}]):
        body = json.dumps({"topicConfigList": wrong, "groupConfigList": wrong}).encode()
        check(all(tool.ask(code, body)[0] != SUCCESS for code in (UPDATE_TOPICS, UPDATE_GROUPS)), wrong)
    check("fileReservedTime=5\n" in tool.text(BROKER_CONFIG), tool.body)
    tool.text(HEART_BEAT, {"clientID": "me", "producerDataSet": [{"groupName": "p"}]})
    same([producer["clientId"] for producer in tool.json(PRODUCERS)["data"]["p"]], ["me"])


@case("classic tools: settings of the order take effect or are refused")
def _(context):
    server = context.server()
    tool = Tool(server)
    for is_ordered, order in ((False, "topic"), (True, "fifo"), (False, "topic")):
        tool.text(UPDATE_GROUP, {"groupName": "g", "consumeMessageOrderly": is_ordered})
        check(order in (said := server.json("group", "describe", "g")["order"]), said)

    same(tool.set_queues("t", 8)[0], SUCCESS)
    key = {"namespace": "ORDER_TOPIC_CONFIG", "key": "t"}
    tool.text(PUT_KV, value="shard-0:8", **key)
    check("updateTopic" in tool.ask(PUT_KV, value="shard-0:2", **key)[1], "other queues than the topic's were taken")
    tool.text(GET_KV, **key)
    same(tool.fields["value"], "shard-0:8")


@case("classic tools: a topic gets more queues until it has a message with a sharding key", gate=True)
def _(context):
    server = context.server()
    tool = Tool(server)
    same([tool.set_queues("t", queues) for queues in (2, 3)], [(SUCCESS, "")] * 2)
    tool.store("t", [b"done"])
    receive = ("receive", "t", "--group", "g", "--ack", "--wait", "20s", "--max")
    same(len(server.json(*receive, 1)), 1)
    tool.store("t", [b"waits"])

    same(tool.set_queues("t", 6), (SUCCESS, ""))
    same(server.json("topic", "update", "t", "--queues", 8)["type"], "mixed")

    same(tool.try_send("t", b"new", queue=7)[0], SUCCESS)
    same(sorted(message["body"] for message in server.json(*receive, 2)), ["new", "waits"])
    same(tool.try_send("t", b"ordered", properties="__SHARDINGKEY\1k\2")[0], SUCCESS)
    server.stop()
    check("would lose their order" in Tool(server.start()).set_queues("t", 9)[1], "mqadmin has added a queue")
    check("message groups" in server.ctl("topic", "update", "t", "--queues", 9, status=2), "so has fulmarctl")


@case("classic tools: looking at a topic does not create it, but consuming does", gate=True)
def _(context):
    server = context.server()
    tool = Tool(server)

    tool.text(GET_ROUTE, topic="typo")  # so far, it may be a consumer
    same(tool.ask(TOPIC_STATS, topic="typo")[0], NO_SUCH_TOPIC)
    tool.text(CLUSTER)
    same(tool.ask(GET_ROUTE, topic="typo")[0], NO_SUCH_TOPIC)

    same(tool.json(ALL_TOPICS)["topicConfigTable"], {})
    for kind in ("ordered", "broadcast", "lite"):
        member = Member(server, kind, [kind], **{kind: True})
        same(member.poll(), [])
        tool.text(GET_ROUTE, topic=kind)
        tool.store(kind, [b"first"])
        member.consume(1)
    tool.text(GET_ROUTE, topic="%DLQ%lite")  # as the mirror does before it copies dead letters
    Tool(server).text(SEARCH_OFFSET, topic="without-heartbeat", queueId="0", timestamp="0")


@case("classic tools: traces are stored under their usual name, and found by each message id", gate=True)
def _(context):
    tool = Tool(context.server())
    tool.text(GET_ROUTE, topic=TRACES)
    keys = " ".join(f"{number:032X}" for number in range(500))

    same(tool.try_send(TRACES, b"Pub\1", properties=f"KEYS\1{keys}\2"), (SUCCESS, ""))

    same(tool.ask(QUERY_MESSAGE, topic=TRACES, key=keys[-32:])[0], SUCCESS)
    same([message.body for message in messages_of(tool.body)], [b"Pub\1"])
    same(tool.json(SYSTEM_TOPICS)["topicList"], [TRACES])


@case("classic tools: the upper boundary of a time is the last message up to it")
def _(context):
    tool = Tool(context.server())
    tool.store("t", [b"before"])
    between = int(time.time() * 1000) + 1
    until(lambda: time.time() * 1000 > between + 2, 10, "the clock goes on")
    tool.store("t", [b"after"])

    for boundary, offset in (("LOWER", "1"), ("UPPER", "0")):
        tool.text(SEARCH_OFFSET, topic="t", queueId="0", timestamp=str(between), boundaryType=boundary)
        same(tool.fields["offset"], offset, boundary)


@case("classic tools: a question reaches the consumer that it names, without the administrator's signature")
def _(context):
    server = context.server(f"--security.acl={context.write('acl.yaml', ACL)}")
    tool, member = Tool(server), Consumer(server, "g", ["t"], user="app").heartbeat()
    same(tool.try_send("t", b"again", user="app")[0], SUCCESS)
    asked = {"user": "app", "consumerGroup": "g", "topic": "t", "msgId": tool.fields["msgId"]}

    for code, bodies in ((RUNNING_INFO, []), (CONSUME_DIRECTLY, [b"again"])):
        tool.send(code, clientId=member.client, **asked)
        (question,) = until(lambda its=code: member.told(its), 10, "the question")
        member.reply(question, b"its answer")

        same((tool.answer()[0], tool.body), (SUCCESS, b"its answer"))
        same([message.body for message in messages_of(question.body)], bodies)
        same({"AccessKey", "Signature"} & set(question.fields), set())
        check("no connected classic client" in tool.ask(code, clientId="absent", **asked)[1], code)


@case("classic tools: behind a gateway, each shard is asked for its counts, and a topic's own shard adds queues")
def _(context):
    cluster, shards = Cluster(context, brokers=1), ("shard-0", "shard-1")
    cluster.broker(free_address(), "--broker.shard=shard-1").start()
    cluster.ctl("topic", "create", "t", "--shards", ",".join(shards))
    cluster.ctl("topic", "create", "far", "--type", "mixed", "--shards", "shard-1")
    tool = Tool(cluster.registry)
    for place in (("t", "shard-0"), ("t", "shard-1"), ("t", "shard-1"), ("far", "shard-1")):
        until(lambda at=place: tool.try_send(at[0], b"x", bname=at[1])[0] == SUCCESS, 30, "a send")
    for topic in ("t", "far"):
        tool.text(GET_ROUTE, topic=topic)

    same([tool.count("TOPIC_PUT_NUMS", topic) for topic in ("t", "far", "t")], [1, 1, 2])
    same([tool.count("BROKER_PUT_NUMS", "DefaultCluster") for _ in shards], [1, 3])
    same(tool.set_queues("far", 8), (SUCCESS, ""))


@case("VIP port: each port has one, whose clients are told the main port", gate=True)
def _(context):
    first, second = free_address(), free_address()
    context.server(f"--server.classic_listen={second}", endpoint=first)

    for address in (first, second):
        client = Tool(vip_of(address))
        check(address in client.text(GET_ROUTE, topic="t"), client.body)
        client.store("t", [b"one"])
        same(int(client.fields["msgId"][8:16], 16), int(address.split(":")[1]), "the port in the message's id")


@case("VIP port: servers on neighbouring ports start in either order", gate=True)
def _(context):
    def events(server):
        return [event["event"] for event in server.events() if event.get("address") == below]

    address = free_address()
    below = vip_of(address).endpoint
    upper = context.server(f"--server.classic_listen={free_address()}", endpoint=address)

    lower = context.server("--broker.shard=lower", endpoint=below)

    same(events(upper), ["vip_port", "port_given_back"])
    same(upper.stop(), 0)
    same(events(upper.start()), ["vip_port_not_used"])
    same([Tool(server).json(RUNTIME)["table"]["shard"] for server in (upper, lower)], ["shard-0", "lower"])
    check("vip_port" not in lower.text(), "server.classic_listen=none has opened one")
