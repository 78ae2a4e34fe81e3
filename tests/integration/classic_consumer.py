"""A classic consumer at the level of the protocol. It has no thread: each request is made when a case asks for it.

`Consumer` has one method for each request. `Member` also keeps its queues and offsets, as the Java client does.
"""

import base64
import dataclasses
import hmac
import json
import re
import select
import struct

from classic_port import SECRET, SUCCESS, Connection
from harness import check, same, until

PULL, QUERY_OFFSET, SAVE_OFFSET, MAX_OFFSET, HEARTBEAT, UNREGISTER, SEND_BACK = 11, 14, 15, 30, 34, 35, 36
LIST_MEMBERS, LOCK, UNLOCK, ROUTE, LITE_PULL = 38, 41, 42, 105, 361
MEMBERS_CHANGED, RESET = 40, 220  # requests of the server
NOT_AVAILABLE, NOTHING_NEW, PULL_AGAIN, MOVED, NOT_FOUND = 14, 19, 20, 21, 22
FIRST, LAST = "CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_LAST_OFFSET"


@dataclasses.dataclass
class Message:
    topic: str
    queue: int
    offset: int
    position: int
    sys_flag: int
    reconsume_times: int
    body: bytes
    properties: dict


@dataclasses.dataclass
class Pulled:
    code: int
    remark: str
    next: int  # where the client goes on; after a refusal, where it was
    messages: list


@dataclasses.dataclass
class Request:
    """What the server has asked of the client."""

    code: int
    opaque: int
    fields: dict
    body: bytes


def messages_of(stored):
    """The messages in the body of an answer."""
    messages = []
    while stored:
        size, magic, queue, offset, position, flag = struct.unpack_from(">II4xi4xqqi", stored)
        at = 72 + 12 * (flag & 0x30).bit_count()  # either host may have an IPv6 address
        times, body_size = struct.unpack_from(">i8xI", stored, at)
        body, rest = stored[at + 16 : at + 16 + body_size], stored[at + 16 + body_size : size]
        width = 1 if magic == 0xDAA320A7 else 2
        end = width + int.from_bytes(rest[:width], "big")
        properties = dict(pair.split("\1", 1) for pair in rest[end + 2 :].decode().split("\2") if pair)
        messages.append(Message(rest[width:end].decode(), queue, offset, position, flag, times, body, properties))
        stored = stored[size:]
    return messages


class Consumer(Connection):
    """One connection of one client in one group.

    `topics`: names, or a dict from names to filters. `lite`: it is a lite pull consumer.
    """

    def __init__(
        self,
        server,
        group,
        topics=(),
        client="c1",
        *,
        broadcast=False,
        start=LAST,
        sql=False,
        lite=False,
        language="JAVA",
        version=513,
        user=None,
        secret=SECRET,
    ):
        super().__init__(server)
        self.group, self.client, self.broadcast, self.start, self.sql, self.lite = (
            group,
            client,
            broadcast,
            start,
            sql,
            lite,
        )
        self.topics = dict(topics) if isinstance(topics, dict) else dict.fromkeys(topics, "*")
        self.language, self.version, self.user, self.secret = language, version, user, secret
        self.requests = []  # of the server, oldest first

    def send(self, code, body=b"", **fields):
        self.number += 1
        fields = {name: str(value) for name, value in fields.items()}
        if self.user:
            fields["AccessKey"] = self.user
            signed = "".join(fields[name] for name in sorted(fields)).encode() + body
            fields["Signature"] = base64.b64encode(hmac.digest(self.secret.encode(), signed, "sha1")).decode()
        self._write({"code": code, "flag": 0, "opaque": self.number, "extFields": fields}, body)

    def ask(self, code, body=b"", **fields):
        self.send(code, body, **fields)
        return self.answer()

    def answer(self, requests_since=0):
        """The code and the remark of the answer to the last request, or to an earlier one. Others are passed over."""
        while (header := self._read()) is None or header["opaque"] != self.number - requests_since:
            pass
        return header["code"], header.get("remark", "")

    def told(self, code):
        """Takes the requests with this code that the server has sent so far. No answer may be outstanding."""
        while select.select([self.socket], [], [], 0)[0]:
            self._read()
        found = [request for request in self.requests if request.code == code]
        self.requests = [request for request in self.requests if request.code != code]
        return found

    def reply(self, request, body=b"", code=SUCCESS, **fields):
        self._write({"code": code, "flag": 1, "opaque": request.opaque, "extFields": fields}, body)

    def _write(self, header, body):
        header = json.dumps({**header, "language": self.language, "version": self.version}).encode()
        self.socket.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)

    def _read(self):
        """The header of an answer, or None after a request."""
        size, header_size = struct.unpack(">II", self._take(8))
        header = json.loads(self._take(header_size))
        fields, body = header.get("extFields", {}), self._take(size - 4 - header_size)
        if header["flag"] & 1 == 0:
            self.requests.append(Request(header["code"], header["opaque"], fields, body))
            return None
        self.fields, self.body = fields, body
        return header

    def _kind_of_filter(self, topic):
        return "SQL92" if self.sql and self.topics.get(topic, "*") != "*" else "TAG"

    def heartbeat(self, **changes):
        self.start_heartbeat(**changes)
        same(self.answer(), (SUCCESS, ""), "a heartbeat")
        return self

    def start_heartbeat(self, **changes):
        """`changes` replace what it says of its group."""
        group = {
            "groupName": self.group,
            "consumeType": "CONSUME_ACTIVELY" if self.lite else "CONSUME_PASSIVELY",
            "messageModel": "BROADCASTING" if self.broadcast else "CLUSTERING",
            "consumeFromWhere": self.start,
            "subscriptionDataSet": [
                {"topic": topic, "subString": text, "expressionType": self._kind_of_filter(topic), "subVersion": 1}
                for topic, text in self.topics.items()
            ],
            **changes,
        }
        self.send(HEARTBEAT, json.dumps({"clientID": self.client, "consumerDataSet": [group]}).encode())

    def leave(self):
        """Says so, and ends the connection. `socket.close()` is what a client does that is killed."""
        same(self.ask(UNREGISTER, clientID=self.client, consumerGroup=self.group), (SUCCESS, ""), "leaving")
        self.socket.close()

    def members(self):
        """Their client ids, or None while the server gives no list. Go then gets no answer, and waits for 3 s."""
        patience = self.socket.gettimeout()
        self.socket.settimeout(3 if self.language == "GO" else patience)
        try:
            code, _ = self.ask(LIST_MEMBERS, consumerGroup=self.group)
        except TimeoutError:
            if self.language != "GO":
                raise
            return None
        finally:
            self.socket.settimeout(patience)
        return json.loads(self.body)["consumerIdList"] if code == SUCCESS else None

    def queues(self, topic):
        """Their numbers, in a topic that is on one shard."""
        same(self.ask(ROUTE, topic=topic), (SUCCESS, ""), f"the route of {topic}")
        return range(max(map(int, re.findall(rb'"readQueueNums":(\d+)', self.body))))

    def take(self, topic, queue=0):
        """Where the client begins in the queue, or None if it is refused."""
        code, _ = self.ask(QUERY_OFFSET, consumerGroup=self.group, topic=topic, queueId=queue)
        if code == NOT_FOUND:
            return self._own_start(topic, queue)
        return int(self.fields["offset"]) if code == SUCCESS else None

    def _own_start(self, topic, queue):
        if self.start == FIRST or topic.startswith("%RETRY%"):
            return 0
        same(self.ask(MAX_OFFSET, topic=topic, queueId=queue), (SUCCESS, ""), "the end of a queue")
        return int(self.fields["offset"])

    def pull(self, topic, offset, queue=0, wait_ms=0, most=32, save=None):
        """`save`: an offset that the request saves as well."""
        self.start_pull(topic, offset, queue, wait_ms, most, save)
        return self.pulled(offset)

    def start_pull(self, topic, offset, queue=0, wait_ms=0, most=32, save=None):
        self.send(
            LITE_PULL if self.lite else PULL,
            consumerGroup=self.group,
            topic=topic,
            queueId=queue,
            queueOffset=offset,
            maxMsgNums=most,
            sysFlag=(1 if save is not None else 0) | (2 if wait_ms else 0) | (4 | 16 if self.lite else 0),
            commitOffset=save or 0,
            suspendTimeoutMillis=wait_ms,
            subscription=self.topics.get(topic, "*"),
            expressionType=self._kind_of_filter(topic),
        )

    def pulled(self, offset, requests_since=0):
        """The answer to `start_pull`."""
        code, remark = self.answer(requests_since)
        return Pulled(code, remark, int(self.fields.get("nextBeginOffset", offset)), messages_of(self.body))

    def save(self, topic, offset, queue=0):
        return self.ask(SAVE_OFFSET, consumerGroup=self.group, topic=topic, queueId=queue, commitOffset=offset)

    def lock(self, topic, *queues):
        """Those of the queues that it has got."""
        same(self.ask(LOCK, self._lock_body(topic, queues)), (SUCCESS, ""), "locking")
        return [each["queueId"] for each in json.loads(self.body)["lockOKMQSet"]]

    def unlock(self, topic, *queues):
        same(self.ask(UNLOCK, self._lock_body(topic, queues)), (SUCCESS, ""), "unlocking")

    def _lock_body(self, topic, queues):
        named = [{"topic": topic, "queueId": queue} for queue in queues]
        return json.dumps({"consumerGroup": self.group, "clientId": self.client, "mqSet": named}).encode()

    def send_back(self, message, delay_level=0, max_retries=16):
        """The code and the remark of the answer. Clients say 16 unless they are told otherwise."""
        topic = message.properties.get("RETRY_TOPIC", message.topic)
        return self.ask(
            SEND_BACK,
            group=self.group,
            originTopic=topic,
            offset=message.position,
            delayLevel=delay_level,
            maxReconsumeTimes=max_retries,
        )


class Member(Consumer):
    """Joins at once, and shares the queues of one shard with the others. `ordered`: it locks them."""

    def __init__(self, *arguments, ordered=False, **options):
        super().__init__(*arguments, **options)
        self.ordered, self.offsets = ordered, {}  # by topic and queue: where the next pull begins
        if not self.lite and not self.broadcast:
            self.topics.setdefault("%RETRY%" + self.group, "*")
        self.heartbeat()

    def rebalance(self):
        members = [self.client] if self.broadcast else self.members()
        if members is None:
            return
        for topic in self.topics:
            queues = self.queues(topic)
            share = _share(queues, sorted(members), self.client)
            for queue in queues:
                if queue not in share or (self.ordered and not self.lock(topic, queue)):
                    self._drop(topic, queue)
                elif (topic, queue) not in self.offsets:
                    start = self._own_start(topic, queue) if self.broadcast else self.take(topic, queue)
                    if start is not None:
                        self.offsets[topic, queue] = start

    def _drop(self, topic, queue):
        if (topic, queue) not in self.offsets:
            return
        self._save(topic, queue)
        del self.offsets[topic, queue]
        if self.ordered:
            self.unlock(topic, queue)

    def _save(self, topic, queue):
        if not self.broadcast:
            self.save(topic, self.offsets[topic, queue], queue)

    def poll(self, fails=lambda message: False, most=32, **send_back):
        """Rebalances, and pulls once from each of its queues. Hands back what `fails`, and saves its offsets."""
        self.rebalance()
        got = []
        for (topic, queue), offset in list(self.offsets.items()):
            pulled = self.pull(topic, offset, queue, most=most)
            for message in filter(fails, pulled.messages):
                same(self.send_back(message, **send_back), (SUCCESS, ""), "handing a message back")
            got += pulled.messages
            self.offsets[topic, queue] = pulled.next
            if pulled.code == MOVED and not self.lite and not self.broadcast:
                self._drop(topic, queue)
            else:
                self._save(topic, queue)
        return got

    def consume(self, count, seconds=30, **options):
        """Polls until so many messages have come."""
        got = []
        until(
            lambda: got.extend(self.poll(**options)) or len(got) >= count,
            seconds,
            f"{count} messages for {self.client}",
        )
        check(len(got) == count, f"{len(got)} messages came instead of {count}")
        return got


def _share(queues, members, client):
    """Neighbouring queues, as the clients' default strategy gives them."""
    if client not in members:
        return []
    place, (each, more) = members.index(client), divmod(len(queues), len(members))
    return queues[place * each + min(place, more) :][: each + (place < more)]
