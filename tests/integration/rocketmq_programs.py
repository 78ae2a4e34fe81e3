"""What scripts and programs that were written for RocketMQ expect of a cluster."""

import json

from classic_consumer import ROUTE, Consumer
from classic_port import SUCCESS
from classic_producer import Producer
from harness import case, check, same
from shards import Shards

GET_CLUSTER, UPDATE_STATIC_TOPIC, NO_SUCH_TOPIC = 106, 513, 17


@case("rocketmq programs: the cluster has the name that it is given, in lists, routes and messages", gate=True)
def _(context):
    name = "--server.cluster_name=Shop-1"
    shards = Shards(context, registry_flags=[name])
    shards.add("a", name)
    for server in (context.server(name), shards.registry):
        Producer(server).store("t", b"x")
        tool = Consumer(server, "g", ["t"])

        same(tool.pull("t", 0).messages[0].properties["CLUSTER"], "Shop-1", "where replies go")
        same(tool.ask(GET_CLUSTER), (SUCCESS, ""))
        same(list(json.loads(tool.body)["clusterAddrTable"]), ["Shop-1"], "the list of clusters")
        same(tool.ask(ROUTE, topic="Shop-1_REPLY_TOPIC"), (SUCCESS, ""))
        check(b'"cluster":"Shop-1"' in tool.body, tool.body)

    wrong = context.run_fulmar("config", "--check", "--server.cluster_name=a b")
    check(wrong.returncode != 0 and "letters, digits" in wrong.stderr, wrong)


@case("rocketmq programs: Streams finds that its topic is missing, and creates it as a static one", gate=True)
def _(context):
    topic = "count-ROCKETMQ-COUNT-00005-shuffleTopic"
    for automatic in ("true", "false"):
        streams = Consumer(context.server(f"--definitions.auto_create_topics={automatic}"), "count")

        same(streams.ask(ROUTE, topic=topic)[0], NO_SUCH_TOPIC, "the first answer")
        same(streams.ask(UPDATE_STATIC_TOPIC, b"{}", topic=topic, readQueueNums=8, writeQueueNums=8), (SUCCESS, ""))
        same(len(streams.queues(topic)), 8, "its queues")
