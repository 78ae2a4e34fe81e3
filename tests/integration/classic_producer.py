"""A classic producer at the level of the protocol."""

import dataclasses
import json
import struct
import uuid

from classic_consumer import HEARTBEAT, Consumer
from classic_port import SUCCESS
from harness import same

SEND, END_TRANSACTION, CHECK_TRANSACTION, RECALL = 310, 37, 39, 370
COMMIT, ROLLBACK = 8, 12
ONE_WAY = 2


@dataclasses.dataclass
class Sent:
    code: int
    remark: str
    fields: dict

    @property
    def number(self):
        """By which the producer ends a half message."""
        return int(self.fields["msgId"][-16:], 16)


def text_of(properties):
    return "".join(f"{name}\1{value}\2" for name, value in properties.items())


def batch_of(messages):
    """The body of a request, from pairs of a body and its properties."""
    batch = b""
    for body, properties in messages:
        text = text_of(properties).encode()
        batch += struct.pack(">I12xI", 22 + len(body) + len(text), len(body)) + body
        batch += struct.pack(">H", len(text)) + text
    return batch


class Producer(Consumer):
    """Like the Java client, it can send before its first heartbeat."""

    def __init__(self, server, group="producers", **options):
        super().__init__(server, group, **options)
        self._is_one_way = False

    def heartbeat(self):
        body = json.dumps({"clientID": self.client, "producerDataSet": [{"groupName": self.group}]}).encode()
        same(self.ask(HEARTBEAT, body), (SUCCESS, ""), "a heartbeat")
        return self

    def offer(self, topic, body, queue=0, sys_flag=0, batch="false", **properties):
        text = text_of({"UNIQ_KEY": uuid.uuid4().hex.upper(), **properties})
        code, remark = self.ask(SEND, body, a=self.group, b=topic, e=queue, f=sys_flag, i=text, m=batch)
        return Sent(code, remark, self.fields)

    def store(self, topic, body, queue=0, **options):
        sent = self.offer(topic, body, queue, **options)
        same((sent.code, sent.remark), (SUCCESS, ""), f"a send to {topic}")
        return sent

    def half(self, topic, body, queue=0, **options):
        """Its number."""
        return self.store(topic, body, queue, TRAN_MSG="true", PGROUP=self.group, **options).number

    def end(self, number, how=COMMIT, asked=False, one_way=False, **fields):
        """The code of the answer, if there is one."""
        self._is_one_way = one_way
        self.send(
            END_TRANSACTION,
            producerGroup=self.group,
            commitLogOffset=number,
            commitOrRollback=how,
            fromTransactionCheck=json.dumps(asked),
            bname="shard-0",
            **fields,
        )
        self._is_one_way = False
        return None if one_way else self.answer()[0]

    def questions(self):
        """The numbers of the half messages that it was asked about since the last call."""
        return [int(request.fields["commitLogOffset"]) for request in self.told(CHECK_TRANSACTION)]

    def _write(self, header, body):
        super()._write({**header, "flag": ONE_WAY} if self._is_one_way else header, body)
