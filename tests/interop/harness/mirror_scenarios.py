"""Moving from a real RocketMQ, as docs/mirror.md describes it."""

import collections
import concurrent.futures
import datetime
import json
import time

from agent import Producer
from classic_cluster_scenarios import await_replicas
from classic_consuming_scenarios import listen, send_some
from classic_scenarios import CLASSIC_JAVA, PATIENCE, READER, classic_send
from classic_tool_scenarios import Mqadmin
from context import check, has_all, ids, wait_until
from rocketmq import Mirror, RocketMq, ask, broker_line
from scenario import scenario
from server import write_identity

TOPIC, GROUP = "orders", "billing"
QUEUES = 3  # on each of RocketMQ's two brokers
ONE_PULL = 32  # what may be on its way when the mirror is killed
SEND, CREATE_TOPIC, HEARTBEAT, CREATE_GROUP, POP = 10, 17, 34, 200, 200050
CONSUMER = {"groupName": "idle", "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING"}


def send_orders(c, producer, count):
    """Half of them in message groups, each of which stays in one queue."""
    sent = []
    for number in range(count):
        order = (
            {"message_group": f"customer-{number % 7}", "how": "queue", "queue": number % 7 % 2} if number % 2 else {}
        )
        sent.append(classic_send(c, producer, TOPIC, tag="new", keys=[f"k{number}"], properties={"a": "ä"}, **order)[1])
    return sent


def check_exactly(c, group, sent, topic=TOPIC):
    """The group gets these messages in Fulmar, and no others. Returns the first delivery of each."""
    consumer = listen(c, group, topic, ordered=True)
    seen, came = consumer.wait(has_all(sent), PATIENCE)
    check(came, f"{group} lacks {len(set(ids(sent)) - set(ids(seen)))} of {len(sent)} messages")
    consumer.stop()
    seen, first = consumer.deliveries(), {}
    for message in seen:
        first.setdefault(message.message_id, message)
    others = [first[one].properties for one in first.keys() - ids(sent)]
    check(not others, f"{group} got {len(others)} messages that are not for it: {others[:3]}")
    # RocketMQ itself stores a delayed message again after a kill; that one has another origin.
    again = len(seen) - len({message.properties["FULMAR_MIRRORED"] for message in seen})
    check(again <= ONE_PULL, f"{again} messages were copied twice")
    c.note += f"{group}: {len(first)}, {again} twice; "
    return list(first.values())


def check_whole_and_in_order(seen, sent):
    numbers = {message.message_id: number for number, message in enumerate(sent)}
    of_group = collections.defaultdict(list)
    for message in seen:
        was = sent[numbers[message.message_id]]
        same = (message.body, message.tag, message.keys) == (was.body, was.tag, was.keys)
        check(same and was.properties.items() <= message.properties.items(), f"{was.message_id} differs")
        of_group[message.group].append(numbers[message.message_id])
    check(len(of_group) == 8, f"message groups: {list(of_group)}")
    check(all(order == sorted(order) for group, order in of_group.items() if group), "a message group lost its order")


def consume_at_source(c, source, producer):
    """The group consumes everything, but for one message that fails and waits for its retry. Returns both."""
    sent = send_orders(c, producer, 100)
    sent.append(classic_send(c, producer, TOPIC, tag="fails")[1])
    consumer = listen(c, GROUP, TOPIC, endpoint=source.endpoint, fail_tag="fails")
    check(consumer.wait(has_all(sent), 2 * PATIENCE)[1], "RocketMQ does not deliver")
    consumer.stop()
    source.store_begin_of_retries(GROUP)
    source.store_ends(TOPIC, QUEUES, GROUP)
    wait_until(lambda: source.consumed(TOPIC, GROUP) >= len(sent), "RocketMQ has not stored the position", PATIENCE)
    return sent, sent[-1]


def copy_while_all_is_killed(c, source, mirror, producer):
    sent = []
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for victim in (mirror, await_replicas(c), mirror):
            sending = pool.submit(send_orders, c, producer, 600)
            time.sleep(c.random.uniform(0.1, 0.5))  # at any moment
            victim.kill()
            victim.start()
            sent += sending.result()
    for process in (source.name_server, source.brokers[0]):
        process.kill()
    said = mirror.status("--wait=5")
    check(said.returncode == 1 and "RocketMQ's" in said.stderr, f"without RocketMQ, the status is {said}")
    source.start(source.name_server)
    source.start(source.brokers[0])
    mirror.catch_up()
    return sent + send_orders(c, Producer(c.agent, source.endpoint), 100)


def check_chosen_time(c, source, producer):
    send_some(c, producer, "news", 20)
    time.sleep(0.01)  # times count in milliseconds
    chosen = datetime.datetime.now(datetime.UTC).isoformat()
    newer = send_some(c, producer, "news", 20)
    mirror = Mirror(c, source, "mirror-of-news", "--mirror.topics=news", f"--mirror.from={chosen}")
    check(list(mirror.catch_up()) == ["news"], "other topics were copied, too")
    mirror.stop(PATIENCE)
    check_exactly(c, "readers", newer, "news")


@scenario(CLASSIC_JAVA, own_server=True, replicas=True, alone=True)
def a_cluster_of_rocketmq_moves_to_fulmar(c):
    """While RocketMQ, the mirror and Fulmar's leader are killed, every message is copied, and a group goes on where it was."""
    source = RocketMq(c)
    mqadmin = Mqadmin(c, source.endpoint)
    mqadmin("updateTopic", "-c", "DefaultCluster", "-t", TOPIC, "-r", str(QUEUES), "-w", str(QUEUES))
    mqadmin("updateSubGroup", "-c", "DefaultCluster", "-g", GROUP, "-r", "5")
    producer = Producer(c.agent, source.endpoint)
    consumed, failed = consume_at_source(c, source, producer)
    rest = [
        classic_send(c, producer, TOPIC, body=b"compressible " * 20_000)[1],
        classic_send(c, producer, TOPIC, delay_level=1)[1],
        classic_send(c, Producer(c.agent, source.endpoint, checker=["commit"]), TOPIC, half="commit")[1],
    ]
    dead = [classic_send(c, producer, f"%DLQ%{GROUP}")[1]]
    mirror = Mirror(c, source, "mirror")
    topics = mirror.catch_up()
    check(sorted(topics) == [f"%DLQ%{GROUP}", f"%RETRY%{GROUP}", TOPIC], f"it copies {sorted(topics)}")
    check(len(c.cluster.control("topic", "describe", TOPIC)["queueStates"]) == 2 * QUEUES, "the topic has other queues")
    check(c.cluster.control("group", "describe", GROUP)["maxAttempts"] == 17, "an ignored setting counts now")

    rest += copy_while_all_is_killed(c, source, mirror, producer)
    mirror.catch_up()

    seen = check_exactly(c, GROUP, [failed, *rest])
    retry = next(message for message in seen if message.message_id == failed.message_id)
    check((retry.attempt, retry.topic) == (2, TOPIC), f"the retry is attempt {retry.attempt} in {retry.topic}")
    check_whole_and_in_order(check_exactly(c, "auditors", consumed + rest), consumed + rest)
    check_exactly(c, "coroners", dead, f"%DLQ%{GROUP}")
    mirror.stop(PATIENCE)
    check(source.consumed(TOPIC, r"[^\"]*") == len(consumed), "the mirror has changed a position in RocketMQ")
    check_chosen_time(c, source, Producer(c.agent, source.endpoint))


@scenario(CLASSIC_JAVA, own_server=True, replicas=True, long=True, alone=True)
def a_cluster_of_rocketmq_moves_to_several_shards(c):
    """The same with two shards behind the registries, each of which has its part of the retries and dead letters."""
    c.cluster.add_shard("shard-1")
    a_cluster_of_rocketmq_moves_to_fulmar(c)


def send_raw(broker, topic, half=False, **properties):
    """Without a client, which would count as connected, and would decide its transactions."""
    properties |= {"UNIQ_KEY": f"{time.time_ns():032X}"} | ({"TRAN_MSG": "true", "PGROUP": "p"} if half else {})
    fields = {"producerGroup": "p", "topic": topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": 1, "flag": 0}
    text = "".join(f"{name}\1{value}\2" for name, value in properties.items())
    born = time.time_ns() // 10**6
    return ask(broker, SEND, b"m", **fields, queueId=1, sysFlag=4 * half, bornTimestamp=born, properties=text)[0]


def make_topic(broker, topic, read=2, write=2, **more):
    fields = {"defaultTopic": "TBW102", "perm": 6, "topicFilterType": "SINGLE_TAG", "order": "false"}
    ask(broker, CREATE_TOPIC, topic=topic, readQueueNums=read, writeQueueNums=write, **fields, **more)


def await_counts(mirror, **wanted):
    deadline = time.monotonic() + 2 * PATIENCE
    while not wanted.items() <= (said := json.loads(mirror.status("--output=json").stdout))["onlyInRocketMq"].items():
        check(time.monotonic() < deadline, f"wanted {wanted}, and the status is {said}")
        time.sleep(1)


def hold_messages(broker, count, seconds):
    """As a gRPC consumer does that ends without acknowledging them."""
    now = time.time_ns() // 10**6
    times = {"invisibleTime": 1000 * seconds, "pollTime": 5000, "bornTime": now}
    ask(broker, POP, consumerGroup=GROUP, topic=TOPIC, queueId=-1, maxMsgNums=count, initMode=0, **times)


@scenario(CLASSIC_JAVA, own_server=True, standalone=True, alone=True)
def the_mirror_says_when_rocketmq_may_be_turned_off(c):
    """It counts each kind of message that only RocketMQ has. Priorities and held messages come along."""
    is_5 = c.lang != "java-classic-4"
    source = RocketMq(c, brokers=["broker-a"], timers=is_5)
    (broker,) = source.brokers
    make_topic(broker, TOPIC, read=1)
    for _ in range(6):
        send_raw(broker, TOPIC)
    mirror = Mirror(c, source, "mirror")
    wait_until(lambda: "--accept-loss 6" in mirror.status("--wait=5").stderr, "unreadable ones do not count", PATIENCE)
    make_topic(broker, TOPIC)
    mirror.catch_up()
    if is_5:
        make_topic(broker, "urgent", 4, 4, attributes="+message.type=PRIORITY")
        send_raw(broker, "urgent", _SYS_MSG_PRIORITY_=3)
        hold_messages(broker, 2, seconds=10)

    said = mirror.status("--final", "--wait=300", "--output=json")
    check(said.returncode == 0, f"RocketMQ has nothing left, and the status is {said}")
    if is_5:
        check(json.loads(said.stdout)["topics"][f"%RETRY%{GROUP}"]["copied"] == 2, f"the held ones are missing: {said}")
        levels = [queue["messages"] for queue in c.cluster.control("topic", "describe", "urgent")["queueStates"]]
        check(levels == [0, 0, 0, 1], f"the levels have {levels}")
        hold_messages(broker, 3, seconds=3600)
        send_raw(broker, TOPIC, TIMER_DELAY_SEC=48 * 3600)
        await_counts(mirror, held=3, timers=1)

    for _ in range(2):
        send_raw(broker, TOPIC, DELAY=18)
    send_raw(broker, TOPIC, half=True)
    clients = {"producerDataSet": [{"groupName": "p"}], "consumerDataSet": [CONSUMER], "clientID": "idle"}
    with broker_line(broker) as line:
        ask(broker, HEARTBEAT, json.dumps(clients).encode(), line)
        await_counts(mirror, delayed=2, undecided=1, producerGroups=1, consumerGroups=1)
        said = mirror.status().stdout  # These requests have the version 0.
        for group in ("producer group 'p'", "consumer group 'idle'"):
            check(f"{group} has a Java client from before 4.3" in said, f"the status is {said}")
    said = mirror.status("--final")
    check(said.returncode == 1 and "must keep running" in said.stderr, f"the status is {said}")


@scenario(CLASSIC_JAVA, own_server=True, standalone=True, long=True, alone=True)
def the_mirror_signs_and_uses_tls_on_both_sides(c):
    """Each side has its own user. A wrong secret or an unknown authority is named, and nothing is copied."""
    users = {side: {"access_key": f"{side}-admin", "secret": f"secret-of-the-{side}"} for side in ("source", "target")}
    identity, target = write_identity(c.cluster.directory), c.cluster.processes[0]
    target.kill()
    target.use_certificate(*identity)
    target.admit_only(users["target"])
    target.start()
    source = RocketMq(c, identity, users["source"])
    sent = send_orders(c, Producer(c.agent, source.endpoint, **users["source"]), 50)
    flags = [f"--mirror.authority={identity[0]}"]
    for side, user in users.items():
        (secret := c.cluster.directory / side).write_text(user["secret"] + "\n")
        flags += [f"--mirror.{side}.{flag}" for flag in ("tls=on", f"access_key={side}-admin", f"secret_file={secret}")]

    for name, wrong, said in (
        ("no-authority", flags[1:], "certificate"),
        ("source-secret", [flag.replace(f"{secret.parent}/source", str(secret)) for flag in flags], "signature"),
        ("target-secret", [flag.replace(str(secret), f"{secret.parent}/source") for flag in flags], "secret is wrong"),
    ):
        mirror = Mirror(c, source, name, *wrong)
        deadline = time.monotonic() + PATIENCE
        while said not in (status := mirror.status().stderr).lower():
            check(time.monotonic() < deadline, f"{name}: the status is {status}")
            time.sleep(0.2)
        mirror.stop(PATIENCE)
    Mirror(c, source, "mirror", *flags).catch_up()

    seen, came = listen(c, GROUP, TOPIC, **users["target"]).wait(has_all(sent), PATIENCE)
    check(came and len(seen) == len(sent), f"{len(seen)} of {len(sent)} messages came")


@scenario({"java-classic"}, own_server=True, standalone=True, alone=True)
def the_mirror_keeps_the_order_of_fifo_topics_and_names_other_settings(c):
    """A gRPC push consumer gets in order what a selector sent to one queue. Delay levels and retention are compared."""
    source = RocketMq(c, brokers=["broker-a"], messageDelayLevel="1s 5s 10s 90s 1d", fileReservedTime=168)
    (broker,) = source.brokers
    make_topic(broker, TOPIC, attributes="+message.type=FIFO")
    ask(broker, CREATE_GROUP, json.dumps({"groupName": GROUP, "consumeMessageOrderly": True}).encode())
    producer = Producer(c.agent, source.endpoint)
    sent = [classic_send(c, producer, TOPIC, how="queue", queue=1)[1] for _ in range(20)]

    mirror = Mirror(c, source, "mirror")
    notes = mirror.catch_up()[TOPIC]["notes"]
    consumer = c.push(GROUP, TOPIC, agent=c.pool.shared("java" if "java" in c.pool.languages else READER))
    seen, _ = consumer.wait(has_all(sent), PATIENCE)

    check([one.message_id for one in seen] == [one.message_id for one in sent], "they came in another order")
    check(not notes, f"the status notes {notes}")
    said = mirror.status().stdout
    check("broker.delay.levels to '1s 5s 10s 90s 1d'" in said and "retention.time to 168h" in said, said)
