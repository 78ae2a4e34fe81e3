"""Each row of the table in docs/from-rocketmq.md#properties-and-fields is tried on a running server."""

import base64
import datetime
import itertools
import json
import re
import time
import zlib

import grpc_calls
from classic_consumer import MAX_OFFSET, NOT_FOUND, NOTHING_NEW, PULL, QUERY_OFFSET, Consumer, messages_of
from classic_groups import QUICK_RETENTION, await_oldest
from classic_pop import POP
from classic_port import GET_ROUTE, SUCCESS
from classic_producer import ROLLBACK, SEND, Producer, batch_of, text_of
from classic_sends import COMPRESSED, in_ms
from harness import ROOT, case, check, same, until

UPDATE_TOPIC, SEARCH_OFFSET, UPDATE_GROUP, RESET, SEND_REPLY, PUSHED_REPLY = 17, 29, 200, 222, 325, 326
LEVELS = "1s 90s 1d"
HOUR_MS = 3_600_000
PROBES = {}  # by the first three cells of a row, of whose names only the first counts
_numbers = itertools.count()


def rows():
    page = (ROOT / "docs/from-rocketmq.md").read_text().split("\n## Properties and fields\n")[1]
    cells = re.findall(r"(?m)^\| ([^|]+) \| (`[^|]+) \| ([a-z ]+) \|", page)
    return [(of, re.findall(r"`([^`]+)`", names), verdict) for of, names, verdict in cells]


def probe(of, verdict, *first_names):
    """Registers `function(trial, names)` for the rows that begin with these names."""

    def register(function):
        PROBES.update({(of, name, verdict): function for name in first_names})
        return function

    return register


class Trial:
    """A new topic, a new group, and a classic client of both."""

    def __init__(self, server):
        self.server, self.topic = server, f"t{next(_numbers)}"
        self.group = f"g-{self.topic}"
        self.client = Producer(server, self.group, client=f"c-{self.topic}")

    def create(self, *flags):
        self.server.ctl("topic", "create", self.topic, *flags)

    def store(self, body=b"x", queue=0, **properties):
        return self.client.store(self.topic, body, queue, **properties)

    def pulled(self, queue=0, topic=None):
        return self.client.pull(topic or self.topic, 0, queue).messages

    def bodies(self, queue=0):
        return [message.body for message in self.pulled(queue)]

    def await_message(self, number=0, topic=None):
        return until(lambda: self.pulled(topic=topic)[number:], 30, "the message comes")[0]

    def pull(self, **fields):
        usual = {"queueId": 0, "queueOffset": 0, "maxMsgNums": 32, "sysFlag": 4, "subscription": "*"}
        return self.client.ask(PULL, consumerGroup=self.group, topic=self.topic, **usual | fields)

    def pop(self, **fields):
        usual = {"queueId": -1, "maxMsgNums": 32, "invisibleTime": 60000, "pollTime": 500}
        return self.client.ask(POP, consumerGroup=self.group, topic=self.topic, **usual | fields)

    def answered(self):
        return [message.body for message in messages_of(self.client.body)]

    def update_topic(self, **fields):
        return self.client.ask(UPDATE_TOPIC, topic=self.topic, **{"readQueueNums": 2, "writeQueueNums": 2} | fields)

    def update_group(self, **settings):
        return self.client.ask(UPDATE_GROUP, json.dumps({"groupName": self.group} | settings).encode())

    def receive(self, count=9, *flags):
        """Through gRPC, without acknowledging."""
        return self.server.json("receive", self.topic, "--group", self.group, "--max", count, "--wait", "1s", *flags)

    def is_held_back(self):
        """Whether the group gets nothing more while its first message is not acknowledged."""
        same(len(self.receive(1)), 1, "the first receive")
        return not self.receive()

    def call(self, method, request):
        metadata = {"x-mq-client-id": self.client.client}
        return grpc_calls.call(self.server, grpc_calls.MESSAGING + method, request, metadata)[0]

    def grpc_send(self, body, **system):
        message = {"topic": {"name": self.topic}, "body": base64.b64encode(body).decode()}
        message["system_properties"] = {"message_id": body.hex(), **system}
        return self.call("SendMessage", {"messages": [message]})[0]["status"]

    def grpc_receive(self, queue=0, **fields):
        request = {"group": {"name": self.group}, "message_queue": {"topic": {"name": self.topic}, "id": queue}}
        request |= {"batch_size": 32, "invisible_duration": "60s", "long_polling_timeout": "1s"} | fields
        parts = self.call("ReceiveMessage", request)
        return [base64.b64decode(part["message"]["body"]) for part in parts if "message" in part]


def refused(answer, words):
    code, remark = (answer.code, answer.remark) if hasattr(answer, "code") else answer
    check(code != SUCCESS and words in remark, "expected a refusal with", words, "but got", code, remark)


def timers(ms):
    times = {"TIMER_DELIVER_MS": in_ms(ms / 1000), "__STARTDELIVERTIME": in_ms(ms / 1000)}
    return {"TIMER_DELAY_SEC": ms // 1000, "TIMER_DELAY_MS": ms} | times


def seconds_until_due(trial, sent, topic=None):
    """By what gRPC shows of the message that waits."""
    where = ["--topic", topic or trial.topic]
    text = trial.server.ctl("--output", "json", "message", "get", sent.fields["transactionId"], *where)
    due = re.search(r'"(?:deliver|due)\w*":\s*"([^"]+)"', text)
    check(due, text)
    return datetime.datetime.fromisoformat(due[1]).timestamp() - time.time()


@probe("message", "honoured", "TAGS")
def _(trial, names):
    trial.store(b"other", TAGS="blue")
    trial.store(TAGS="red", KEYS="a b", UNIQ_KEY="ID")
    got = trial.receive(9, "--tag", "red")
    same([(one["tag"], one["keys"], one["messageId"]) for one in got], [("red", ["a", "b"], "ID")])


@probe("message", "honoured", "DELAY")
def _(trial, names):
    for level, seconds in ((2, 90), (3, 86400), (19, 86400)):
        left = seconds_until_due(trial, trial.store(DELAY=level))
        check(seconds - 30 < left <= seconds, "level", level, "is due in", left)
    check("delay_level_beyond_last" in trial.server.log.read_text(), "the log names the missing level")
    refused(trial.client.offer(trial.topic, b"x", DELAY="soon"), "DELAY must be a whole number")


@probe("message", "honoured", "TIMER_DELAY_SEC")
def _(trial, names):
    for name in names:
        left = seconds_until_due(trial, trial.store(**{name: timers(HOUR_MS)[name]}))
        check(3570 < left <= 3600, name, "is due in", left)
        refused(trial.client.offer(trial.topic, b"x", **{name: "1.5"}), name)


@probe("message", "honoured", "TIMER_OUT_MS")
def _(trial, names):
    trial.store(TIMER_DELAY_SEC=1)
    came = trial.await_message().properties
    same(came["TIMER_DELAY_SEC"], "1", "what the consumer sees")
    check("recallHandle" not in trial.store(**came).fields, "it waits again")
    check("recallHandle" not in trial.store(**trial.await_message(1).properties).fields, "it waits at the next hop")
    check("recallHandle" not in trial.store(TIMER_DELAY_SEC=60, TIMER_OUT_MS=1).fields, "one from RocketMQ waits")
    for name, value in timers(HOUR_MS).items():
        check(seconds_until_due(trial, trial.store(**came | {name: value})) > 3570, "a new", name, "does not count")


@probe("message", "refused", "TIMER_DEL_UNIQKEY", "INNER_MULTI_DISPATCH")
def _(trial, names):
    trial.create()
    for name in names:
        refused(trial.client.offer(trial.topic, b"x", **{name: "y"}), name)
        refused(trial.client.offer(trial.topic, batch_of([(b"x", {}), (b"x", {name: "y"})]), batch="true"), name)
    same(trial.bodies(), [])


@probe("message", "honoured", "TRAN_MSG")
@probe("end of a transaction", "honoured", "commitOrRollback")
def _(trial, names):
    client = trial.client.heartbeat()
    client.half(trial.topic, b"patient", CHECK_IMMUNITY_TIME_IN_SECONDS=3600)
    undone = trial.store(b"undone", TRAN_MSG="TRUE", PGROUP=trial.group).number
    same(client.end(undone, ROLLBACK), SUCCESS)
    number = client.half(trial.topic, b"asked", CHECK_IMMUNITY_TIME_IN_SECONDS=1)
    same(until(client.questions, 30, "a question"), [number])
    Producer(trial.server, trial.group, client="another").heartbeat().end(number, ROLLBACK, asked=True)
    same(trial.bodies(), [])
    same(client.end(number, asked=True), SUCCESS)
    same(trial.bodies(), [b"asked"])
    # Clients take the transaction's id from a message with this property. If they send it on, it is no half message.
    delivered = trial.pulled()[0].properties
    same(delivered["TRAN_MSG"].lower(), "true")
    trial.store(b"sent on", **delivered)
    trial.store(b"half again", **delivered | {"TRAN_MSG": "true"})
    same(trial.bodies(), [b"asked", b"sent on"])


@probe("transactional message", "refused", "DELAY")
def _(trial, names):
    for name in names:
        delay = {name: (timers(HOUR_MS) | {"DELAY": 1})[name]}
        refused(trial.client.offer(trial.topic, b"x", TRAN_MSG="true", **delay), "transactional message cannot")


@probe("message", "honoured", "__SHARDINGKEY")
def _(trial, names):
    for queue, name in enumerate(names * 2):
        trial.store(b"%d" % queue, queue, **{name: "key"})
    check(trial.is_held_back(), "messages with one key come side by side")

    normal = Trial(trial.server)
    normal.create("--type", "normal")
    for queue, name in enumerate(names * 2):
        normal.store(b"%d" % queue, queue, **{name: "key"})
    check(normal.is_held_back(), "they come side by side in a normal topic")


@probe("message", "honoured", "_SYS_MSG_PRIORITY_")
def _(trial, names):
    trial.create("--type", "priority")
    trial.store(b"low", _SYS_MSG_PRIORITY_=1)
    trial.store(b"high", _SYS_MSG_PRIORITY_=8)
    same([one["body"] for one in trial.receive(1)], ["high"])


@probe("message", "honoured", "REPLY_TO_CLIENT")
def _(trial, names):
    asker = Producer(trial.server, client="asker").heartbeat()
    text = text_of({"REPLY_TO_CLIENT": "asker", "CORRELATION_ID": "17"})
    trial.client.send(SEND_REPLY, b"x", a="p", b="DefaultCluster_REPLY_TOPIC", i=text)
    (pushed,) = until(lambda: asker.told(PUSHED_REPLY), 30, "the reply")
    check("CORRELATION_ID\x0117" in pushed.fields["properties"], pushed)


@probe("message", "no effect", "WAIT", "TTL", "REAL_TOPIC")
def _(trial, names):
    for name in names:
        trial.store(name.encode(), 1, **{name: "false" if name == "WAIT" else 2})
    same(trial.bodies(1), [name.encode() for name in names])


@probe("send", "honoured", "queueId")
def _(trial, names):
    trial.store(batch_of([(b"a", {}), (b"b", {})]), 2, batch="true")
    same(trial.bodies(2), [b"a", b"b"])
    trial.store(zlib.compress(b"packed"), 3, sys_flag=COMPRESSED)
    check(trial.pulled(3)[0].sys_flag & COMPRESSED, "the consumer is told to unpack it")


@probe("send", "no effect", "defaultTopic")
def _(trial, names):
    same(trial.client.ask(SEND, b"x", a="p", b=trial.topic, c="other", d=1, e=3, k="true"), (SUCCESS, ""))
    same(trial.bodies(3), [b"x"])


@probe("batch as a whole", "refused", "DELAY")
def _(trial, names):
    for name in names:
        asked = {name: "true" if name == "TRAN_MSG" else 1}
        refused(trial.client.offer(trial.topic, batch_of([(b"x", {})]), batch="true", **asked), "as a whole")


@probe("send to a retry topic", "honoured", "RETRY_TOPIC")
def _(trial, names):
    trial.create()
    text = text_of({"RETRY_TOPIC": trial.topic, "DELAY": 1})
    for body, failures in ((b"again", 2), (b"dead", 3)):
        same(trial.client.ask(SEND, body, a="p", b=f"%RETRY%{trial.group}", i=text, j=failures, l=2), (SUCCESS, ""))
    again = trial.await_message(topic=f"%RETRY%{trial.group}")
    same((again.body, again.reconsume_times, again.properties["RETRY_TOPIC"]), (b"again", 2, trial.topic))
    same(trial.await_message(topic=f"%DLQ%{trial.group}").body, b"dead")


@probe("failed message", "honoured", "maxReconsumeTimes")
def _(trial, names):
    trial.store()
    same(trial.client.send_back(trial.await_message(), max_retries=0), (SUCCESS, ""))
    trial.await_message(topic=f"%DLQ%{trial.group}")


@probe("failed message", "honoured", "delayLevel")
def _(trial, names):
    for number, (level, seconds) in enumerate(((2, 90), (0, 86400))):
        sent = trial.store()
        same(trial.client.send_back(trial.await_message(number), delay_level=level), (SUCCESS, ""))
        left = seconds_until_due(trial, sent, f"%RETRY%{trial.group}")
        check(seconds - 30 < left <= seconds, "a retry with level", level, "is due in", left)


@probe("pull", "honoured", "queueOffset")
def _(trial, names):
    for body in (b"a", b"b", b"c"):
        trial.store(body, TAGS=body.decode(), letter=body.decode())
    for fields, wanted in (
        ({"queueOffset": 1, "maxMsgNums": 1}, [b"b"]),
        ({"maxMsgBytes": 1}, [b"a"]),
        ({"subscription": "c"}, [b"c"]),
        ({"subscription": "letter = 'b'", "expressionType": "SQL92"}, [b"b"]),
    ):
        same((trial.pull(**fields), trial.answered()), ((SUCCESS, ""), wanted), fields)
    trial = Trial(trial.server)
    trial.client.topics = {trial.topic: "*"}
    Consumer.heartbeat(trial.client)
    for _ in range(3):
        trial.store()
    trial.client.take(trial.topic)
    trial.pull()
    began = time.monotonic()
    same(trial.pull(queueOffset=3, sysFlag=7, commitOffset=2, suspendTimeoutMillis=500)[0], NOTHING_NEW)
    check(time.monotonic() - began > 0.4, "the pull waits")
    same(trial.client.take(trial.topic), 2, "the saved offset")


@probe("pull", "refused", "sysFlag")
def _(trial, names):
    refused(trial.pull(sysFlag=8), "filter classes")


@probe("pull", "no effect", "requestSource")
def _(trial, names):
    trial.store()
    same((trial.pull(**dict.fromkeys(names, 1)), trial.answered()), ((SUCCESS, ""), [b"x"]))


@probe("query for an offset", "honoured", "setZeroIfNotFound")
@probe("query for an offset", "no effect", "committed")
def _(trial, names):
    trial.store()
    queue = {"topic": trial.topic, "queueId": 0}
    same(trial.client.ask(QUERY_OFFSET, consumerGroup=trial.group, setZeroIfNotFound="false", **queue)[0], NOT_FOUND)
    for code, fields, offset in (
        (SEARCH_OFFSET, {"timestamp": in_ms(60), "boundaryType": "lower"}, "1"),
        (SEARCH_OFFSET, {"timestamp": in_ms(60), "boundaryType": "upper"}, "0"),
        (MAX_OFFSET, {"committed": "false"}, "1"),
    ):
        same((trial.client.ask(code, **queue, **fields), trial.client.fields["offset"]), ((SUCCESS, ""), offset))


@probe("reset", "refused", "isForce")
def _(trial, names):
    refused(trial.client.ask(RESET, group=trial.group, topic=trial.topic, timestamp=0, isForce="false"), "isForce")


@probe("pop", "honoured", "maxMsgNums")
def _(trial, names):
    for body in (b"a", b"b", b"c"):
        trial.store(body, letter=body.decode())
    wanted = {"exp": "letter <> 'a'", "expType": "SQL92"}
    same((trial.pop(maxMsgNums=1, invisibleTime=20000, **wanted), trial.answered()), ((SUCCESS, ""), [b"b"]))
    same(trial.client.fields["invisibleTime"], "20000")
    same((trial.pop(**wanted), trial.answered()), ((SUCCESS, ""), [b"c"]))
    began = time.monotonic()
    trial.pop(**wanted)
    check(not trial.answered() and time.monotonic() - began > 0.4, "the pop waits")


@probe("pop", "refused", "order")
def _(trial, names):
    refused(trial.pop(order="true"), "order of a queue")


@probe("pop", "no effect", "queueId")
def _(trial, names):
    for body in (b"a", b"b"):
        trial.store(body)
    same((trial.pop(**dict.fromkeys(names, 1)), trial.answered()), ((SUCCESS, ""), [b"a", b"b"]))


@probe("pop", "honoured", "initMode")
def _(trial, names):
    trial.create("--retention-messages", 3)
    for number in range(5):
        trial.store(b"%d" % number)
    await_oldest(trial.server, 2, trial.topic)
    trial.server.ctl("group", "create", "told", "--from", "earliest")
    trial.server.ctl("group", "create", "declared")
    trial.server.ctl("subscription", "create", "declared", trial.topic, "--from", "earliest")
    kept = [b"2", b"3", b"4"]
    for trial.group, mode, bodies in (("min", 0, kept), ("told", 1, kept), ("declared", 1, kept)):
        same((trial.pop(initMode=mode), trial.answered()), ((SUCCESS, ""), bodies), trial.group)
    trial.group = "max"
    trial.pop(initMode=1)
    same(trial.answered(), [], "a group that wants only new messages")
    for body in (b"a", b"b"):
        trial.store(body)
    same((trial.pop(initMode=1), trial.answered()), ((SUCCESS, ""), [b"a", b"b"]), "once the group has begun")

    young = Trial(trial.server)
    for body in (b"a", b"b"):
        young.store(body)
    same((young.pop(initMode=1), young.answered()), ((SUCCESS, ""), [b"a", b"b"]), "a queue with its first message")

    trial.server.ctl("group", "create", "created")
    trial.store(b"c")
    trial.group = "created"
    same((trial.pop(initMode=1), trial.answered()), ((SUCCESS, ""), [b"c"]), "what was sent since its creation")

    time.sleep(0.01)
    start_ms = in_ms(0)
    young.store(b"c")
    young.group = "timed"
    same((young.pop(initMode=2, initTime=start_ms), young.answered()), ((SUCCESS, ""), [b"c"]), "from a time")
    check("initTime" in young.pop(initMode=2)[1], "mode 2 was taken without a time")
    check("initMode 3 is not known" in young.pop(initMode=3)[1], "an unknown mode was taken")


@probe("every request", "refused", "ns")
def _(trial, names):
    trial.store()
    namespace = {"ns": "prod", "nsd": "true"}
    send = {"a": "p", "b": trial.topic, "e": 0, "f": 0, "i": "", "m": "false"}
    pull = {"consumerGroup": trial.group, "topic": trial.topic, "queueId": 0, "queueOffset": 0, "maxMsgNums": 1}
    answers = (
        trial.client.ask(SEND, b"x", **send, **namespace),
        trial.client.ask(PULL, sysFlag=0, **pull, **namespace),
        trial.pop(**namespace),
    )
    for code, remark in answers:
        check(code != SUCCESS and "setNamespaceV2" in remark, remark)
    same(trial.client.ask(GET_ROUTE, topic=trial.topic, **namespace)[0], SUCCESS, "a route")
    same(trial.bodies(), [b"x"])


@probe("topic", "honoured", "readQueueNums")
def _(trial, names):
    refused(trial.update_topic(readQueueNums=1), "queues to read")
    same(trial.update_topic(attributes="+message.type=FIFO"), (SUCCESS, ""))
    topic = trial.server.json("topic", "describe", trial.topic)
    same((topic["type"], len(topic["queueStates"])), ("fifo", 2))


@probe("topic", "refused", "perm")
def _(trial, names):
    for permission in (0, 2, 4):
        refused(trial.update_topic(perm=permission), "permission")


@probe("topic", "refused", "cleanup.policy")
def _(trial, names):
    for name in names:
        refused(trial.update_topic(attributes=f"+{name}=1"), name)


@probe("topic", "no effect", "queue.type")
def _(trial, names):
    refused(trial.update_topic(attributes="+queue.type=1"), "queue.type")
    for kind in ("SimpleCQ", "BatchCQ"):
        same(trial.update_topic(attributes=f"+queue.type={kind}"), (SUCCESS, ""))
    trial.store(batch_of([(b"a", {}), (b"b", {})]), batch="true")
    same(trial.bodies(), [b"a", b"b"])


@probe("topic", "no effect", "order")
def _(trial, names):
    same(trial.update_topic(order="true", topicFilterType="MULTI_TAG", topicSysFlag=1), (SUCCESS, ""))
    trial.store()
    same(trial.bodies(), [b"x"])


@probe("group", "honoured", "consumeEnable")
@probe("group", "differs", "retryMaxTimes")
def _(trial, names):
    policy = {"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [HOUR_MS, HOUR_MS, 1000]}}
    trial.store()
    same(trial.update_group(consumeEnable=False), (SUCCESS, ""))
    same(trial.bodies(), [], "what a suspended group gets")
    same(trial.update_group(retryMaxTimes=1, groupRetryPolicy=policy), (SUCCESS, ""))
    same(trial.client.send_back(trial.await_message()), (SUCCESS, ""))
    same(trial.client.send_back(trial.await_message(topic=f"%RETRY%{trial.group}")), (SUCCESS, ""))
    trial.await_message(topic=f"%DLQ%{trial.group}")


@probe("group", "honoured", "consumeMessageOrderly")
def _(trial, names):
    for topic_type, is_ordered in (("normal", True), ("mixed", True), ("mixed", False)):
        one = Trial(trial.server)
        one.create("--type", topic_type)
        one.store()
        one.store()
        same(one.update_group(consumeMessageOrderly=is_ordered), (SUCCESS, ""))
        same(one.is_held_back(), is_ordered, f"whether a {topic_type} topic keeps the order of a queue")


@probe("message", "honoured", "__LITE_TOPIC")
@probe("topic", "no effect", "lite.topic.expiration")
@probe("group", "no effect", "lite.bind.topic")
def _(trial, names):
    attributes = "+message.type=LITE,+lite.topic.expiration=15"
    same(trial.update_topic(attributes=attributes), (SUCCESS, ""))
    refused(trial.update_topic(readQueueNums=3, writeQueueNums=3), "lite topic")
    same(trial.update_group(attributes={"+lite.bind.topic": "other", "+lite.sub.wildcard": "true"}), (SUCCESS, ""))
    queue = int(trial.store(__LITE_TOPIC="ann").fields["queueId"])
    same([one.properties["__LITE_TOPIC"] for one in trial.pulled(queue)], ["ann"])


@probe("group", "honoured", "lite.sub.model")
def _(trial, names):
    for attributes, channels in (
        ({"+lite.sub.model": "Exclusive"}, "exclusive"),
        ({}, "exclusive"),
        ({"+lite.sub.wildcard": "true"}, "all"),
        ({"-lite.sub.wildcard": ""}, "shared"),
    ):
        same(trial.update_group(attributes=attributes), (SUCCESS, ""))
        same(trial.server.json("group", "describe", trial.group)["channels"], channels)


@probe("group", "refused", "retryQueueNums")
def _(trial, names):
    refused(trial.update_group(retryQueueNums=0), "retryQueueNums=0")
    refused(trial.update_group(attributes={"+lite.sub.client.quota": "5"}), "lite.sub.client.quota=5")
    refused(trial.update_group(attributes={"+lite.sub.reset.offset.exclusive": "true"}), "reset.offset")
    refused(trial.update_group(attributes={"+lite.sub.model": "Other"}), "model=Other")
    same(trial.update_group(retryQueueNums=2, attributes={}), (SUCCESS, ""))


@probe("group", "no effect", "consumeBroadcastEnable")
@probe("group", "no effect", "consumeFromMinEnable")
def _(trial, names):
    trial.store()
    same(trial.update_group(**dict.fromkeys(names, False)), (SUCCESS, ""))
    member = Consumer(trial.server, trial.group, [trial.topic], broadcast=True).heartbeat()
    same(len(member.pull(trial.topic, 0).messages), 1)


@probe("gRPC message", "honoured", "tag")
def _(trial, names):
    later = datetime.datetime.fromtimestamp(time.time() + 3600, datetime.UTC).isoformat()
    for body, fields in {
        b"other": {"tag": "b"},
        b"first": {"message_group": "g", "tag": "a"},
        b"second": {"message_group": "g", "tag": "a"},
        b"late": {"delivery_timestamp": later, "tag": "a"},
        b"half": {"message_type": "TRANSACTION", "tag": "a"},
    }.items():
        same(trial.grpc_send(body, **fields)["code"], "OK")
    tagged = {"filter_expression": {"type": "TAG", "expression": "a"}}
    same(trial.grpc_receive(batch_size=1, **tagged), [b"first"])
    same(trial.grpc_receive(**tagged), [], "what comes before an acknowledgement")
    both = trial.grpc_send(b"x", message_group="g", delivery_timestamp=later)
    same(both["code"], "MESSAGE_PROPERTY_CONFLICT_WITH_TYPE")
    urgent = Trial(trial.server)
    urgent.create("--type", "priority")
    for priority in (1, 8):
        urgent.grpc_send(b"%d" % priority, priority=priority)
    same(urgent.grpc_receive(batch_size=1), [b"8"])


@probe("gRPC message", "honoured", "lite_topic")
def _(trial, names):
    trial.create("--type", "lite", "--queues", 1)
    same(trial.update_group(attributes={"+lite.sub.wildcard": "true"}), (SUCCESS, ""))
    same(trial.grpc_send(b"x", lite_topic="ann")["code"], "OK")
    same(trial.await_message().properties["__LITE_TOPIC"], "ann")


@probe("gRPC receive", "honoured", "filter_expression")
def _(trial, names):
    for body in (b"a", b"b", b"c"):
        trial.store(body, letter=body.decode())
    wanted = {"filter_expression": {"type": "SQL", "expression": "letter <> 'a'"}, "batch_size": 1}
    for _ in range(2):
        same(trial.grpc_receive(attempt_id="same", auto_renew=True, **wanted), [b"b"], "a receive and its repeat")
    same(trial.grpc_receive(invisible_duration="10s", **wanted), [b"c"])
    same(trial.grpc_receive(long_polling_timeout="20s", **wanted), [b"c"], "after the invisible time")


@probe("gRPC receive", "no effect", "message_queue.id")
def _(trial, names):
    trial.store(queue=1)
    same(trial.grpc_receive(queue=2), [b"x"])


def try_rows(context, is_chosen):
    same(sorted((of, names[0], verdict) for of, names, verdict in rows()), sorted(PROBES), "rows and probes")
    flags = ["--broker.transaction.first_check=1h", QUICK_RETENTION]
    server = context.server(f"--broker.delay.levels={LEVELS}", *flags)
    failures = []
    for of, names, verdict in rows():
        try:
            if is_chosen(of):
                PROBES[of, names[0], verdict](Trial(server), names)
        except AssertionError as failure:
            failures.append(f"{of}, {names[0]}, {verdict}: {failure}")
    check(not failures, "\n".join(failures))


@case("RocketMQ's fields: each row about the classic protocol is true", gate=True)
def _(context):
    try_rows(context, lambda of: not of.startswith("gRPC"))


@case("RocketMQ's fields: each row about gRPC is true")
def _(context):
    try_rows(context, lambda of: of.startswith("gRPC"))


@case("RocketMQ's fields: a server does not start with delay levels that it cannot read", gate=True)
def _(context):
    for levels in ("", "1s 5", "1s,5s", "1h30m", "-1s", "1w", "99999d"):
        done = context.run_fulmar("config", "--check", f"--broker.delay.levels={levels}")
        check(done.returncode != 0 and "separated by spaces" in done.stderr, levels, done)
