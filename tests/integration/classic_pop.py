"""Classic consumers that let the server assign their queues, and those among them that pop."""

import json
import signal

from classic_client import Client
from classic_consumer import MEMBERS_CHANGED, UNREGISTER, Consumer, messages_of
from classic_port import NO_PERMISSION, SECRET, SUCCESS, Connection
from harness import case, check, free_address, same, until
from replicas import Cluster

ASSIGN, SET_MODE, POP, ACK, CHANGE_INVISIBLE, NOTHING_CAME = 400, 401, 200050, 200051, 200053, 210
POPS = [("shard-0", -1, "POP")]


class Popper(Consumer):
    def assigned(self, topic, strategy="AVG"):
        """The shard, number and mode of each queue, once the server tells them."""
        asked = {"topic": topic, "consumerGroup": self.group, "clientId": self.client, "strategyName": strategy}
        until(lambda: self.ask(ASSIGN, json.dumps(asked).encode())[0] == SUCCESS, 30, "an assignment")
        return [
            (each["messageQueue"]["brokerName"], each["messageQueue"]["queueId"], each["mode"])
            for each in json.loads(self.body)["messageQueueAssignments"]
        ]

    def start_pop(self, topic, wait_ms=15000, invisible_ms=60000, shard="shard-0"):
        times = {"pollTime": wait_ms, "invisibleTime": invisible_ms}
        wanted = {"topic": topic, "exp": self.topics[topic], "expType": self._kind_of_filter(topic)}
        self.send(POP, consumerGroup=self.group, queueId=-1, maxMsgNums=32, bname=shard, **times, **wanted)

    def pop(self, topic, **options):
        self.start_pop(topic, **options)
        code, remark = self.answer()
        same(code, SUCCESS if self.body else NOTHING_CAME, remark)
        check({"popTime", "invisibleTime", "reviveQid", "restNum"} <= set(self.fields), self.fields)
        return messages_of(self.body)

    def settle(self, message, code=ACK, **more):
        checkpoint = message.properties["POP_CK"]
        shard = checkpoint.split()[5]
        return self.ask(code, consumerGroup=self.group, topic=message.topic, extraInfo=checkpoint, bname=shard, **more)[
            0
        ]


def set_mode(server, group, topic, mode):
    body = json.dumps({"topic": topic, "consumerGroup": group, "mode": mode}).encode()
    same(Connection(server).ask(SET_MODE, body), (SUCCESS, ""), "setConsumeMode")


@case("server assignment: each queue goes to one member, as the clients' own strategies would have it", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--queues", 8)
    members = [Popper(server, "g", ["t", "%RETRY%g", "%RETRY%g_t"], name).heartbeat() for name in "abc"]

    def shares(*asked):
        return [[queue for _, queue, mode in member.assigned(*asked) if mode == "PULL"] for member in members]

    same(shares("t"), [[0, 1, 2], [3, 4, 5], [6, 7]])
    same(shares("t", "AVG_BY_CIRCLE"), [[0, 3, 6], [1, 4, 7], [2, 5]])
    same(shares("%RETRY%g"), [[0], [], []])
    same(shares("%RETRY%g_t"), [[], [], []])
    members.pop().leave()
    same(shares("new"), [[0, 1], [2, 3]], "a topic that is created now")


@case("POP: the mode outlasts a restart, is no listed topic, and goes with its group or topic")
def _(context):
    server = context.server()
    member = Popper(server, "g", ["t"]).heartbeat()
    same(len(member.assigned("t")), 4)
    member.told(MEMBERS_CHANGED)

    set_mode(server, "g", "t", "POP")

    until(lambda: member.told(MEMBERS_CHANGED), 10, "the member is told to ask again")
    server.stop(signal.SIGKILL)
    member = Popper(server.start(), "g", ["t"]).heartbeat()
    same(member.assigned("t"), POPS)
    check("%POP%" not in server.ctl("topic", "list"), "the mark is listed")
    server.ctl("topic", "describe", "%POP%gaf63da4c8601e926taf63e94c860202a3")  # the name is stored, so it must stay
    for end in (
        lambda: set_mode(server, "g", "t", "PULL"),
        lambda: (server.ctl("topic", "delete", "t", "--force", "--purge"), server.ctl("topic", "create", "t")),
        lambda: server.ctl("group", "delete", "g", "--force"),
    ):
        for group, topic in (("g", "t"), ("h", "u")):
            set_mode(server, group, topic, "POP")
        end()
        same(len(member.heartbeat().assigned("t")), 4)
        same(Popper(server, "h").assigned("u"), POPS, "another group in another topic")


@case("POP: a message at which its consumer is stuck becomes a dead letter, and the next one gets its turn", gate=True)
def _(context):
    server = context.server("--broker.receive.min_invisible_duration=1s")
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--max-attempts", 1)
    for body in ("slow", "next"):
        server.ctl("send", "t", body)
    member = Popper(server, "g", ["t"]).heartbeat()

    same([message.body for message in member.pop("t", invisible_ms=1000)], [b"slow", b"next"])

    same([message.body for message in member.pop("t")], [b"next"])
    until(lambda: server.metric("fulmar_broker_dead_letters_total"), 20, "the dead letter")


@case("POP: what is not acknowledged comes again, and at last becomes a dead letter", gate=True)
def _(context):
    server = context.server("--broker.receive.min_invisible_duration=2s", "--broker.receive.min_retry_delay=1ms")
    producer, member = Client(server), Popper(server, "g", {"t": "a"}).heartbeat()
    for body, tag in ((b"good", "a"), (b"unwanted", "b"), (b"bad", "a")):
        same(producer.try_send("t", body, properties=f"TAGS\1{tag}\2POP_CK\1copied\2")[0], SUCCESS)

    good, bad = member.pop("t", invisible_ms=1)
    same((good.body, bad.body, member.fields["invisibleTime"]), (b"good", b"bad", "2000"))
    same(member.settle(good), SUCCESS)
    shown = []
    for _ in range(17):
        (again,) = member.pop("t")
        check(member.settle(bad) != SUCCESS, "an older delivery was acknowledged")
        same(member.settle(again, CHANGE_INVISIBLE, invisibleTime=1), SUCCESS)
        shown.append(again.reconsume_times)

    same(shown, [*range(16), 15], "at 16, the Java client would acknowledge what has failed")
    until(lambda: server.metric("fulmar_broker_dead_letters_total"), 20, "the dead letter")
    same([letter.body for letter in Popper(server, "reader", ["%DLQ%g"]).pop("%DLQ%g")], [b"bad"])
    same(member.pop("t", wait_ms=0), [])
    same(member.members(), [member.client])


@case("POP: a member that has left or is gone takes no message with it", gate=True)
def _(context):
    server = context.server()
    leaves, dies, stays = (Popper(server, "g", ["t"], name).heartbeat() for name in "abc")
    for member in (leaves, dies):
        member.start_pop("t", wait_ms=20000)
    until(lambda: server.metric("fulmar_broker_parked_receives") == 2, 15, "both wait")

    same(leaves.ask(UNREGISTER, consumerGroup="g")[0], SUCCESS)
    dies.socket.close()
    until(lambda: "b" not in stays.members(), 10, "the server notices")
    Client(server).store("t", [b"one"])

    same([(message.body, message.reconsume_times) for message in stays.pop("t")], [(b"one", 0)])


@case("POP: a user needs the rights for the group and the topic, and no others")
def _(context):
    acl = f"users: {{app: {{secret: {SECRET}, sub: [t], groups: [g, h], create: true}}}}\n"
    acl += "anonymous: {pub: [t], create: true}"
    server = context.server(f"--security.acl={context.write('acl.yaml', acl)}")
    Client(server).store("t", [b"one"])
    member = Popper(server, "g", ["t", "other"], user="app")

    (message,) = member.pop("t")

    check(Popper(server, "h", user="app").settle(message) != SUCCESS, "another group has acknowledged it")
    same(member.settle(message), SUCCESS)
    same((member.queues("%RETRY%g_t"), member.assigned("%RETRY%g_t")), (range(1), []))
    member.start_pop("other")
    same(member.answer()[0], NO_PERMISSION)


@case("POP: through a gateway it reaches each shard, and a new leader takes the acknowledgement")
def _(context):
    cluster, shards = Cluster(context), ("shard-0", "shard-1")
    cluster.broker(free_address(), "--broker.shard=shard-1").start()
    leader = cluster.leader()
    cluster.ctl("topic", "create", "t", "--queues", 1, "--shards", ",".join(shards))
    producer = Client(cluster.registry)
    for shard in shards:
        until(lambda name=shard: producer.try_send("t", name.encode(), bname=name)[0] == SUCCESS, 30, "a send")
    member = Popper(cluster.registry, "g", ["t"]).heartbeat()
    same(member.assigned("t"), [(shard, 0, "PULL") for shard in shards])
    set_mode(cluster.registry, "g", "t", "POP")
    same(member.assigned("t"), [(shard, -1, "POP") for shard in shards])

    popped = [message for shard in shards for message in member.pop("t", shard=shard)]
    cluster.brokers[leader].stop(signal.SIGKILL)

    same([message.body.decode() for message in popped], list(shards))
    for message in popped:
        until(lambda its=message: member.settle(its) == SUCCESS, 30, "the acknowledgement")
    same(cluster.registry.json("group", "describe", "g")["lag"], 0)
