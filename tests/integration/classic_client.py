"""A quick client for cases that need thousands of messages, of which fulmarctl would send a few in a second."""

import struct

from classic_port import SUCCESS, Connection
from harness import same

SEND, PULL, SAVE_OFFSET, NOTHING_NEW, PULL_AGAIN, MOVED = 10, 11, 15, 19, 20, 21


class Client(Connection):
    def try_send(self, topic, body, queue=0, **more):
        """The code and the remark of the answer."""
        numbers = dict.fromkeys(("sysFlag", "bornTimestamp", "flag"), "0")
        return self.ask(SEND, body, producerGroup="p", topic=topic, queueId=str(queue), **numbers, **more)

    def store(self, topic, bodies):
        for body in bodies:
            same(self.try_send(topic, body), (SUCCESS, ""), "a send")

    def try_pull(self, topic, offset, queue=0):
        place = {"topic": topic, "queueId": str(queue), "queueOffset": str(offset)}
        return self.ask(PULL, consumerGroup="looks", maxMsgNums="32", sysFlag="0", **place)

    def read(self, topic, queue=0):
        """The offset and the body of each message of the queue."""
        offset = 0
        while (answer := self.try_pull(topic, offset, queue))[0] != NOTHING_NEW:
            same(answer[0] in (SUCCESS, PULL_AGAIN, MOVED), True, answer)
            offset, stored, at = int(self.fields["nextBeginOffset"]), self.body, 0
            while at < len(stored):
                size, its_offset, body_size = struct.unpack_from(">I16xq56xI", stored, at)
                yield its_offset, stored[at + 88 : at + 88 + body_size]
                at += size

    def consume(self, group, topic, offset, queue=0):
        """Moves the group there."""
        same(
            self.ask(SAVE_OFFSET, consumerGroup=group, topic=topic, queueId=str(queue), commitOffset=str(offset))[0],
            SUCCESS,
        )
