"""A consumer for each column that makes the requests of the real client, with shorter pauses."""

import collections
import contextlib
import dataclasses
import json
import re
import threading
import time
import uuid
import zlib

from classic_consumer import MEMBERS_CHANGED, MOVED, ROUTE, Member
from classic_port import SUCCESS
from message_client import Caller

from promise_table.grpc_wire import Channel, decode, encode
from promise_table.stream_wire import DONE, RETRY, Stream
from promise_table.table import GO, HTTP, JAVA, LITE, ORDERED, PUSH, SIMPLE, STREAM

PAUSE, REBALANCE_SECONDS = 0.25, 1
MESSAGING = "apache.rocketmq.v2.MessagingService"

# `at`: by the monotonic clock.
Delivery = collections.namedtuple("Delivery", "topic body tag keys properties attempt at")


@dataclasses.dataclass
class Wish:
    """What an application asks of its client."""

    group: str
    topic: str
    filter: str = "*"
    sql: bool = False
    fail_attempts: int = 0  # its listener fails so many attempts of each message
    channel: str = ""  # of a lite topic


def subscribe_channel(server, client, wish):
    if wish.channel:
        with contextlib.closing(Channel(server.endpoint, MESSAGING, client)) as calls:
            [answer] = calls.call("SyncLiteSubscription", {2: {2: wish.topic}, 3: {2: wish.group}, 4: wish.channel})
        assert decode(answer[1][0])[1] == [20000], answer


class Loop:
    """Calls step() on a thread of its own, and leave() at the end."""

    def __init__(self, wish):
        self.wish, self.stopping = wish, threading.Event()
        self._seen, self._error = [], None
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self):
        try:
            while not self.stopping.is_set():
                self.step()
            self.leave()
        except Exception as error:  # noqa: BLE001  (the cell's thread raises it)
            self._error = error

    def listen(self, delivery):
        """Whether the listener succeeds."""
        self._seen.append(delivery)
        return delivery.attempt > self.wish.fail_attempts

    def deliveries(self):
        if self._error:
            raise self._error
        return list(self._seen)

    def stop(self):
        self.stopping.set()
        self._thread.join()


class Receiver(Loop):
    def __init__(self, server, column, wish):
        self.is_push, self.names = column == PUSH, {1: {2: wish.group}, 2: {2: wish.topic}}
        client = uuid.uuid4().hex
        self.channel = Channel(server.endpoint, MESSAGING, client)
        self.channel.call("Heartbeat", {1: self.names[1], 2: 2 if self.is_push else 3})
        subscribe_channel(server, client, wish)
        super().__init__(wish)

    def step(self):
        request = {
            1: self.names[1],
            2: {1: self.names[2]},
            3: {1: 2 if self.wish.sql else 1, 2: self.wish.filter},
            4: 32 if self.is_push else 1,  # batch size
            5: {1: 60},  # invisible seconds
            6: self.is_push,  # auto renew
            7: {2: 500_000_000},  # nanoseconds to wait
        }
        messages = [decode(part[2][0]) for part in self.channel.call("ReceiveMessage", request) if part[2]]
        for message in messages:
            system = decode(message[3][0])
            message_id, handle = system[3][0], system[12][0]
            if self.listen(self._delivery(message, system)):
                self.channel.call("AckMessage", {**self.names, 3: {1: message_id, 2: handle}})
            else:
                self.channel.call("ChangeInvisibleDuration", {**self.names, 3: handle, 4: {1: 1}, 5: message_id})
        if not messages:
            self.stopping.wait(PAUSE)

    @staticmethod
    def _delivery(message, system):
        return Delivery(
            topic=decode(message[1][0])[2][0].decode(),
            body=zlib.decompress(message[4][0]) if system[5][-1] == 2 else message[4][0],
            tag=b"".join(system[1]).decode(),
            keys=[key.decode() for key in system[2]],
            properties={entry[1][0].decode(): entry[2][0].decode() for entry in map(decode, message[2])},
            attempt=system[16][-1],
            at=time.monotonic(),
        )

    def leave(self):
        self.channel.call("NotifyClientTermination", {1: self.names[1]})
        self.channel.close()


class Streamer(Loop):
    def __init__(self, server, wish):
        self.server, self.client = server, uuid.uuid4().hex
        self._subscribe(wish)
        subscribe_channel(server, self.client, wish)
        super().__init__(wish)

    def _subscribe(self, wish):
        self.stream = Stream(self.server.endpoint, "Consume", {"x-mq-client-id": self.client})
        self.stream.send({1: {1: wish.topic, 2: wish.group, 3: {1: 2 if wish.sql else 1, 2: wish.filter}}})
        self.stream.receive()

    def step(self):
        response = self.stream.receive(PAUSE)
        for batch in map(decode, response[2] if response else ()):
            for index, message in enumerate(map(decode, batch[3])):
                message[1] = [encode({2: self.wish.topic})]
                action = DONE if self.listen(Receiver._delivery(message, decode(message[3][0]))) else RETRY
                self.stream.send({2: {1: batch[1][0], 2: action, 3: {1: index, 2: 1}}})
        if not response and self.stream.end and not self.stopping.wait(PAUSE):
            self.stream.drop()
            self._subscribe(self.wish)

    def leave(self):
        self.stream.finish()


class HttpWorker(Loop):
    def __init__(self, server, wish):
        self.call = Caller(server.http, headers={"x-mq-client-id": uuid.uuid4().hex})
        self.names = {"topic": wish.topic, "group": wish.group}
        super().__init__(wish)

    def step(self):
        wanted = {"sql" if self.wish.sql else "tag": self.wish.filter, "wait": "500ms", "invisibleTime": "60s"}
        messages = self.call.ask("receive", **self.names, **wanted).json.get("messages", [])
        for message in messages:
            about = {**self.names, "receiptHandles": [message["receiptHandle"]]}
            if self.listen(self._delivery(message)):
                self.call.ask("acknowledge", **about)
            else:
                self.call.ask("change-invisible-time", **about, invisibleTime="1s")
        if not messages:
            self.stopping.wait(PAUSE)

    def _delivery(self, message):
        fields = {name: message[name] for name in ("keys", "properties", "attempt")}
        return Delivery(self.wish.topic, message["body"].encode(), message.get("tag"), **fields, at=time.monotonic())

    def leave(self):
        pass  # there is no call for that


class ShardMember(Member):
    """Names its shard in each request."""

    def __init__(self, shard, *arguments, **options):
        self.shard = shard
        super().__init__(*arguments, **options)

    def send(self, code, body=b"", **fields):
        super().send(code, body, **{"bname": self.shard, **fields})

    def _lock_body(self, topic, queues):
        named = [{"topic": topic, "queueId": queue, "brokerName": self.shard} for queue in queues]
        return json.dumps({"consumerGroup": self.group, "clientId": self.client, "mqSet": named}).encode()


class Puller(Loop):
    def __init__(self, server, column, wish):
        self.server, self.column, self.client = server, column, uuid.uuid4().hex
        self.members, self.rebalance_at = {}, 0
        super().__init__(wish)

    def _rebalance(self):
        for shard in self.server.shards_of(self.wish.topic) - self.members.keys():
            self.members[shard] = ShardMember(
                shard,
                self.server,
                self.wish.group,
                {self.wish.topic: self.wish.filter},
                self.client,
                sql=self.wish.sql,
                lite=self.column == LITE,
                ordered=self.column == ORDERED,
                # With several shards, the real one goes to the brokers themselves.
                language="GO" if self.column == GO and self.server.shards == 1 else "JAVA",
            )
        for member in self.members.values():
            had = set(member.offsets)
            member.rebalance()
            if member.offsets.keys() - had and self.column in (JAVA, ORDERED):
                self.stopping.wait(2 * PAUSE)  # before its first pull in a queue
        self.rebalance_at = time.monotonic() + REBALANCE_SECONDS

    def step(self):
        if time.monotonic() >= self.rebalance_at or any(one.told(MEMBERS_CHANGED) for one in self.members.values()):
            self._rebalance()
            for member in self.members.values():
                for (topic, queue), offset in member.offsets.items():
                    member.save(topic, offset, queue)
        for member in self.members.values():
            for topic, queue in list(member.offsets):
                self._pull(member, topic, queue)
        self.stopping.wait(PAUSE)

    def _pull(self, member, topic, queue):
        offset = member.offsets[topic, queue]
        pulled = member.pull(topic, offset, queue, save=offset if offset > 0 and self.column != LITE else None)
        if not all(self._consume(member, message) for message in pulled.messages) or pulled.next == offset:
            return
        member.offsets[topic, queue] = pulled.next
        member.save(topic, pulled.next, queue)
        if pulled.code == MOVED and self.column != LITE:
            del member.offsets[topic, queue]
            self.rebalance_at = time.monotonic() + REBALANCE_SECONDS

    def _consume(self, member, message):
        """False: it was stopped first."""
        while not self.listen(self._delivery(message)):
            # Go takes any answer for success.
            if self.column != ORDERED and (member.send_back(message)[0] == SUCCESS or self.column == GO):
                break
            message.reconsume_times += 1
            if self.stopping.wait(PAUSE):
                return False
        return True

    @staticmethod
    def _delivery(message):
        properties = message.properties
        return Delivery(
            topic=properties["RETRY_TOPIC"] if message.topic.startswith("%RETRY%") else message.topic,
            body=zlib.decompress(message.body) if message.sys_flag & 1 else message.body,
            tag=properties.get("TAGS"),
            keys=properties.get("KEYS", "").split(),
            properties=properties,
            attempt=message.reconsume_times + 1,
            at=time.monotonic(),
        )

    def leave(self):
        for member in self.members.values():
            for topic, queue in member.offsets if member.ordered else ():
                member.unlock(topic, queue)
            if self.column == GO:
                member.socket.close()
            else:
                member.leave()


def shards_in_route(connection, topic):
    connection.ask(ROUTE, topic=topic)
    return set(re.findall(r'"brokerName":"([^"]+)"', connection.body.decode()))


def consumer(server, column, wish):
    if column == STREAM:
        return Streamer(server, wish)
    if column == HTTP:
        return HttpWorker(server, wish)
    return (Receiver if column in (PUSH, SIMPLE) else Puller)(server, column, wish)
