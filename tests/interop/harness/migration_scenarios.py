"""The whole move of docs/mirror.md, from a real RocketMQ with settings and users of its own."""

import json
import subprocess
import time

from agent import AgentError, Producer
from classic_consuming_scenarios import listen
from classic_scenarios import CLASSIC_JAVA, PATIENCE, classic_send
from context import check, wait_until
from mirror_scenarios import CREATE_GROUP, make_topic
from rocketmq import Mirror, RocketMq, ask
from scenario import scenario
from server import Cluster

CREATE_USER, CREATE_ACL = 3001, 3006
CLUSTER = "ShopCluster"
SECRETS = {"operator": "secret-of-the-operator", "shop-app": "7-chars", "reporter": "密码, #with: signs"}
USERS = {name: {"access_key": name, "secret": secret} for name, secret in SECRETS.items()}
OPERATOR = USERS["operator"]
SENDERS = USERS | {"impostor": {"access_key": "shop-app", "secret": "not-the-secret"}, "nobody": {}}
TOPICS = ["orders", "reminders", "salaries", "results"]

# By default, level 1 is one second, and level 19 is two hours.
SECONDS_OF_LEVEL = {1: 8, 19: 2}
LEVELS = "8s 9s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h 2s"

# As Windows saves it.
PLAIN_ACL = """\ufeff# 生产环境的用户
globalWhiteRemoteAddresses:

accounts:
  - accessKey: operator
    secretKey: secret-of-the-operator
    admin: true
  - accessKey: shop-app   # 商店
    secretKey: 7-chars
    whiteRemoteAddress:
    defaultTopicPerm: PUB|SUB
    defaultGroupPerm: DENY
    topicPerms:
      - salaries=DENY
      - results = SUB
    groupPerms:
      - billing=SUB
      - timers=SUB
      - curious=SUB
  - accessKey: reporter
    secretKey: "密码, #with: signs"
    defaultGroupPerm: SUB
    topicPerms:
      - salaries=SUB
      - results=PUB
    groupPerms:
      - payroll=DENY
""".replace("\n", "\r\n")

# The same for version 5, which stores its users.
POLICIES = {
    "shop-app": [
        ("Topic:*", ["Pub", "Sub"], "Allow"),
        ("Topic:sal*", ["Pub", "Sub"], "Deny"),
        ("Topic:results", ["Pub"], "Deny"),
        *((f"Group:{group}", ["Sub"], "Allow") for group in ("billing", "timers", "curious")),
    ],
    "reporter": [
        ("Topic:salaries", ["Sub"], "Allow"),
        ("Topic:results", ["Pub"], "Allow"),
        ("Group:*", ["Sub"], "Allow"),
        ("Group:payroll", ["Sub"], "Deny"),
    ],
}

# By group: its user and its topic.
READERS = {
    "billing": ("shop-app", "orders"),
    "timers": ("shop-app", "reminders"),
    "curious": ("shop-app", "salaries"),
    "unlisted": ("shop-app", "results"),
    "reports": ("reporter", "salaries"),
    "payroll": ("reporter", "salaries"),
    "sales": ("reporter", "orders"),
}
EXPECTED = {
    "taken": {
        "operator": TOPICS,
        "shop-app": ["orders", "reminders"],
        "reporter": ["results"],
        "impostor": [],
        "nobody": [],
    },
    "served": ["billing", "timers", "reports"],
    "order": list(range(20)),
    "levels": [19, 1],
    "early": [],
}


def set_up_rocketmq(c, **settings):
    is_4 = c.lang == "java-classic-4"
    settings |= {"messageDelayLevel": LEVELS, "fileReservedTime": 168, "autoCreateTopicEnable": "false"}
    settings |= {"brokerClusterName": CLUSTER}
    source = RocketMq(c, None, OPERATOR, ["broker-a"], plain_acl=PLAIN_ACL if is_4 else None, **settings)
    (broker,) = source.brokers
    for topic in TOPICS:
        ordered = {"attributes": "+message.type=FIFO"} if topic == "orders" else {}
        make_topic(broker, topic, user=OPERATOR, **ordered)
    group = {"groupName": "billing", "consumeMessageOrderly": True, "retryMaxTimes": 5}
    ask(broker, CREATE_GROUP, json.dumps(group).encode(), user=OPERATOR)
    for name, entries in {} if is_4 else POLICIES.items():
        user = {"username": name, "password": SECRETS[name], "userType": "Normal"}
        ask(broker, CREATE_USER, json.dumps(user).encode(), user=OPERATOR, username=name)
        listed = [dict(zip(("resource", "actions", "decision"), entry, strict=True)) for entry in entries]
        acl = {"subject": f"User:{name}", "policies": [{"policyType": "Custom", "entries": listed}]}
        ask(broker, CREATE_ACL, json.dumps(acl).encode(), user=OPERATOR, subject=acl["subject"])
    return source


def is_taken(c, producer, topic, body):
    try:
        classic_send(c, producer, topic, body)
    except AgentError as error:
        check("timeout" not in str(error).lower(), f"a send is neither taken nor refused: {error}")
        return False
    return True


def send_in_order(c, producer, label):
    for number in range(20):
        classic_send(c, producer, "orders", f"{label} {number}".encode(), how="queue", queue=1)


def numbers_after(label, consumer):
    words = [message.body.decode().rsplit(" ", 1) for message in consumer.deliveries()]
    return [int(number) for beginning, number in words if beginning == label]


def measure_delays(c, producer, consumer, run):
    """Returns the seconds after which the message of each level came."""
    began, took = time.monotonic(), {}
    for level in SECONDS_OF_LEVEL:
        classic_send(c, producer, "reminders", f"{run} level {level}".encode(), delay_level=level)
    while len(took) < len(SECONDS_OF_LEVEL) and time.monotonic() < began + PATIENCE:
        for level in numbers_after(f"{run} level", consumer):
            took.setdefault(level, time.monotonic() - began)
        time.sleep(0.1)
    return took


def run_programs(c, endpoint, run):
    """Returns what they saw, and the numbers of the orders that had waited for the group billing."""
    consumers = {
        group: listen(c, group, topic, endpoint=endpoint, ordered=group == "billing", **USERS[user])
        for group, (user, topic) in READERS.items()
    }
    producers = {name: Producer(c.agent, endpoint, **user) for name, user in SENDERS.items()}
    taken = {
        name: [topic for topic in TOPICS if is_taken(c, producer, topic, f"{run} 0".encode())]
        for name, producer in producers.items()
    }
    send_in_order(c, producers["shop-app"], f"{run} order")
    wait_until(lambda: numbers_after(run, consumers["timers"]), "the group timers gets nothing", PATIENCE)
    took = measure_delays(c, producers["shop-app"], consumers["timers"], run)
    wait_until(lambda: len(numbers_after(f"{run} order", consumers["billing"])) >= 20, "orders are missing", PATIENCE)
    wait_until(lambda: numbers_after(run, consumers["reports"]), "the group reports gets nothing", PATIENCE)
    results = {
        "taken": taken,
        "served": [group for group, consumer in consumers.items() if consumer.deliveries()],
        "order": numbers_after(f"{run} order", consumers["billing"]),
        "levels": list(took),
        "early": [level for level, seconds in took.items() if seconds < SECONDS_OF_LEVEL[level]],
    }
    waited = numbers_after("waits", consumers["billing"])
    for client in (*consumers.values(), *producers.values()):
        client.stop()
    return results, waited


def convert(c, source, folder, flags, expected):
    """Runs the check until nothing is left to decide but the `expected` things."""
    command = [c.cluster.binaries / "fulmar", "mirror", "check", f"--mirror.source.endpoints={source.endpoint}", *flags]
    command += ["--broker-conf", source.conf_of("broker-a"), "--write", folder, "--output", "json"]

    def decisions(*more):
        done = subprocess.run([*command, *more], capture_output=True, text=True, timeout=PATIENCE, check=False)
        check(done.stdout, f"the check fails: {done.stderr}")
        check(not any(secret in done.stdout + done.stderr for secret in SECRETS.values()), "a secret is printed")
        left = [one["id"] for one in json.loads(done.stdout)["decisions"]]
        check(done.returncode == (1 if left else 0), f"the check ends with {done}")
        return left

    if c.lang == "java-classic-4":
        check("aclEnable" in decisions(), "the check does not ask for plain_acl.yml")
        command += ["--plain-acl", source.plain_acl]
    check((left := decisions()) == expected, f"left to decide: {left}")
    check(not decisions(*(f"--accept={one}" for one in expected)), "they cannot be accepted")


def move_and_compare(c, source, endpoint, decisions):
    """`endpoint`: where programs call RocketMQ."""
    folder = c.cluster.directory / "converted"
    before, _ = run_programs(c, endpoint, "rocketmq")
    check(before == EXPECTED, f"RocketMQ gives {before}")
    send_in_order(c, Producer(c.agent, endpoint, **USERS["shop-app"]), "waits")
    (secret := c.cluster.directory / "secret").write_text(OPERATOR["secret"])
    flags = {
        side: [f"--mirror.{side}.access_key=operator", f"--mirror.{side}.secret_file={secret}"]
        for side in ("source", "target")
    }

    convert(c, source, folder, flags["source"], ["group:billing:retries", *decisions])
    target = c.cluster.processes[0]
    target.kill()
    target.command[target.command.index("--config") + 1] = str(folder / "fulmar.yaml")
    target.command.append("--server.classic_listen=none")
    c.cluster.start([target])
    as_operator = ["--access-key", "operator", "--secret-file", secret]
    c.cluster.control(*as_operator, "apply", folder / "definitions.yaml")
    mirror = Mirror(c, source, "mirror", *flags["source"], *flags["target"])
    mirror.catch_up()
    differences = json.loads(mirror.status("--output=json").stdout)["differences"]
    after, waited = run_programs(c, c.cluster.endpoint, "fulmar")

    check(after == before, f"Fulmar gives {after}, and RocketMQ gave {before}")
    check(waited == list(range(20)), f"of the orders that waited in RocketMQ, these came: {waited}")
    check(len(differences) == 1 and "retryMaxTimes" in differences[0], f"the mirror still finds {differences}")
    check(f'server.cluster_name: "{CLUSTER}"' in (folder / "fulmar.yaml").read_text(), "the name is not taken over")
    check('broker.retention.time: "168h"' in (folder / "fulmar.yaml").read_text(), "the retention is not taken over")
    kind = c.cluster.control(*as_operator, "topic", "describe", "orders")["type"]
    check(kind == ("mixed" if c.lang == "java-classic-4" else "fifo"), f"orders is {kind}")  # version 4 has no types


@scenario(CLASSIC_JAVA, own_server=True, standalone=True, alone=True)
def programs_get_the_same_results_after_a_checked_move(c):
    """Delay levels, order, retention and users with denials are checked, converted and mirrored."""
    source = set_up_rocketmq(c)
    move_and_compare(c, source, source.endpoint, [])


# The mode replicas gives the proxy a network of its own.
@scenario(
    {"java-classic"},
    own_server=True,
    replicas=True,
    long=True,
    alone=True,
    cluster=lambda binaries, folder, _: Cluster("standalone", binaries, folder),
)
def programs_get_the_same_results_after_a_move_from_behind_a_proxy(c):
    """The same where only a proxy checks the users, as RocketMQ recommends."""
    source = set_up_rocketmq(c, authenticationEnabled="false", authorizationEnabled="false")
    endpoint = source.start_proxy(rocketMQClusterName=CLUSTER, enableTopicMessageTypeCheck=False)
    move_and_compare(c, source, endpoint, ["proxy"])
