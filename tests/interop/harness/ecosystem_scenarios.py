"""POP, message traces, and the calls of RocketMQ's dashboard and exporter, which are those of mqadmin's library.

Everything is signed by users and goes through the VIP port, as the dashboard and Java 4.3 do it.
"""

import contextlib
import json
import select
import subprocess
import time

from classic_scenarios import PATIENCE
from classic_tool_scenarios import TOOL_SECONDS, TOOL_TRIES, row
from context import check
from install import AGENTS
from scenario import scenario
from server import ACL, write_config

SECRET, CLUSTER = "a secret of the tools", ("-c", "DefaultCluster")
USERS = {
    "admin": {"secret": SECRET, "admin": True, "sub": ["*"], "groups": ["*"]},
    "app": {
        "secret": SECRET,
        "pub": ["t", "RMQ_SYS_TRACE_TOPIC"],
        "sub": ["t"],
        "groups": ["pulls", "pops"],
        "create": True,  # for the topic of the traces
    },
}
BODIES = [f"m{number}" for number in range(8)]


class Tools:
    """agents/java-tools."""

    def __init__(self, c, name_server):
        self.folder = c.cluster.directory
        java = [part.replace("{home}", str(self.folder)) for part in c.pool.languages[c.lang].command[:-1]]
        settings = [f"-Drocketmq.namesrv.addr={name_server}", "-Dcom.rocketmq.sendMessageWithVIPChannel=true"]
        command = [*java, *settings, AGENTS / "java-tools" / "ToolAgent.java", SECRET]
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=self.folder
        )

    def close(self):
        self._process.kill()
        self._process.communicate()

    def _run(self, words):
        print(json.dumps([str(word) for word in words]), file=self._process.stdin, flush=True)
        check(select.select([self._process.stdout], [], [], TOOL_SECONDS)[0], f"{words} does not end")
        return json.loads(self._process.stdout.readline())

    def __call__(self, *words):
        """What the command prints. On a busy machine the tool's own time may run out: then once more."""
        for _ in range(TOOL_TRIES):
            if "RemotingTimeoutException" not in (text := self._run(words)):
                break
        check("Exception" not in text, f"{words}: {text[:2000]}")
        return text

    def shows(self, wanted, *words):
        """Repeats the command until it prints all these texts, with any blanks between their words."""
        deadline = time.monotonic() + PATIENCE
        while True:
            text = " ".join(self._run(words).split())
            if all(part in text for part in wanted):
                return
            check(time.monotonic() < deadline, f"{words} does not show {wanted}: {text[:2000]}")
            time.sleep(1)

    def export(self, command, name):
        self(command, *CLUSTER, "-f", self.folder)
        return json.loads((self.folder / name).read_text())


def check_definitions(tools):
    topics = [{"topicName": "t", "readQueueNums": 2, "writeQueueNums": 2}]
    groups = [{"groupName": name, "retryMaxTimes": 1} for name in ("pulls", "pops")]
    tools("updateTopicList", *CLUSTER, "-f", write_config(tools.folder / "topics.json", topics))
    tools("updateSubGroupList", *CLUSTER, "-f", write_config(tools.folder / "groups.json", groups))
    tools("updateTopic", *CLUSTER, "-t", "t", "-r", 4, "-w", 4, "-o", "true", "-a", "+message.type=UNSPECIFIED")
    tools("setConsumeMode", *CLUSTER, "-t", "t", "-g", "pops", "-m", "POP")

    tools.shows(["[shard-0:4]"], "updateOrderConf", "-t", "t", "-m", "get")
    tools.shows(["retryMaxTimes = 1 "], "getConsumerConfig", "-g", "pops")
    tools.shows(["fileReservedTime = 72"], "getBrokerConfig", *CLUSTER)
    exported = tools.export("exportMetadata", "metadata.json")
    names = [sorted(exported[table]) for table in ("topicConfigTable", "subscriptionGroupTable")]
    check(names == [["t"], ["pops", "pulls"]], f"exportMetadata: {exported}")
    exported = tools.export("exportConfigs", "configs.json")
    check(exported["brokerConfigs"]["shard-0"]["maxMessageSize"] == "4194304", f"exportConfigs: {exported}")


def check_figures(tools, client):
    broker = row(tools("clusterList"), "DefaultCluster")[3]
    tools.shows(["t pops shard-0 3 ", "t pulls shard-0 3 ", "Diff Total: 0"], "brokerConsumeStats", "-b", broker)
    for group in ("pulls", "pops"):
        counts = row(tools("statsAll"), "t", group)
        check(counts[5:] == ["8", "8"], f"statsAll: {counts}")
    totals = row(tools("clusterList", "-m"), "DefaultCluster")
    check(int(totals[3]) + int(totals[5]) == 16, f"delivered yesterday and today: {totals}")
    exported = tools.export("exportMetrics", "metrics.json")
    check(exported["evaluateReport"]["shard-0"]["runtimeQuota"]["groupSize"] == 2, f"exportMetrics: {exported}")
    tools.shows([client, "Rebalance OK"], "consumerStatus", "-g", "pulls")
    tools.shows([client.split("@")[0]], "consumerProgress", "-g", "pulls", "-s", "true")
    tools.shows(["producer group (senders)"], "producer", "-b", broker)


def check_tools(c, name_server, *flags):
    c.cluster.kill()
    acl = write_config(c.cluster.directory / "users.yaml", {"users": ACL["users"] | USERS})
    for process in c.cluster.processes:
        process.command += [f"--security.acl={acl}", *flags]
    c.cluster.start()
    c.cluster.await_registries()
    with contextlib.closing(Tools(c, name_server)) as tools:
        tools.shows(["shard-0", "true"], "clusterList")
        if not c.cluster.is_direct:
            tools.shows(["CODE: 17"], "topicStatus", "-t", "typo")
        check_definitions(tools)
        client, *_ = [tools("consume", group, "t") for group in ("pulls", "pops", "pops")]
        first, *_ = [tools("send", "t", body) for body in BODIES]
        wanted = [f"{who}/{body}/0" for who in ("pulls/pulled", "pops/popped") for body in BODIES]
        tools.shows(wanted, "seen")
        check_figures(tools, client)
        tools.shows(["Pub senders", "Sub pulls", "Sub pops"], "queryMsgTraceById", "-i", first)

        tools.shows(["CR_SUCCESS"], "queryMsgByUniqueKey", "-t", "t", "-i", first, "-g", "pulls", "-d", client)
        check(sorted(seen := tools("seen").split()) == sorted([*wanted, wanted[0]]), f"delivered: {seen}")
        tools("send", "t", "bad")
        tools.shows(["pulls/pulled/bad/1", "pops/popped/bad/1"], "seen")
        tools.shows(["shard-0 0 0 1 "], "topicStatus", "-t", "%DLQ%pops")


@scenario({"java-classic"}, own_server=True, standalone=True)
def pop_traces_and_tools_work(c):
    """At the second port of a standalone server, where programs look for their name server by default."""
    second = c.cluster.address(c.cluster.free_port())
    check_tools(c, second, f"--server.classic_listen={second}")


@scenario({"java-classic"}, own_server=True, replicas=True, direct=True)
def pop_traces_and_tools_work_with_replicas(c):
    """The same through a registry."""
    check_tools(c, c.cluster.endpoint)
