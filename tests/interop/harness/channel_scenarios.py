"""Lite topics with the lite consumers of the official clients. The body "red:2" is a message of the channel "red"."""

import hmac
import os
import pathlib
import re
import signal
import subprocess
import time

from agent import AgentError
from context import SECONDS, Failure, check, check_nothing_left, receive_one, receive_until, wait_until
from promise_table.grpc_wire import decode
from promise_table.stream_wire import Stream
from report import ROOT
from scenario import OFFICIAL, scenario
from server import AUTO_RENEW_SECONDS, SIGNER, Cluster
from token_scenarios import TOKEN_SECONDS, with_tokens

JAVAS = {"java", "java-older"}
LITE = OFFICIAL | JAVAS
SYNC_SECONDS = 30  # between two complete syncs of a client
NO_SETTINGS_YET = "exceed quota: 0"  # Python's simple consumer does not wait for them when it starts.


class LiteTopic:
    """A new topic with one queue, a group and a producer. All its clients get `options`."""

    def __init__(self, c, channels="shared", prefix="", **options):
        self.c, self.options = c, options
        self.name, self.group = c.name(f"t{prefix}"), c.name(f"g{prefix}")
        c.cluster.create_topic(self.name, "lite", queues=1)
        c.cluster.create_group(self.group, max_attempts=3, retry_delays="1s", channels=channels)
        self.producer = c.producer(self.name, **options)

    def send(self, *bodies, **options):
        for body in bodies:
            self.producer.send(self.name, body.encode(), channel=body.partition(":")[0], **options)
        return list(bodies)

    def push(self, *channels, **options):
        consumer = self.c.push(self.group, self.name, lite=True, **self.options | options)
        consumer.subscribe(*channels)
        return consumer

    def simple(self, *channels):
        consumer = self.c.simple(self.group, self.name, lite=True, **self.options)

        def has_subscribed():
            try:
                consumer.subscribe(*channels)
            except AgentError as error:
                check(NO_SETTINGS_YET in str(error), str(error))
                check_nothing_left(consumer)
                return False
            return True

        wait_until(has_subscribed, "the consumer does not learn its quota")
        return consumer

    def subscribed(self):
        """The server's row for each channel that has a subscriber."""
        listed = self.c.cluster.control("channel", "list", self.name, "--group", self.group, "--subscribed")
        return {row["name"]: row for row in listed["channels"]}

    def await_failures(self, count):
        def waiting():
            return self.c.cluster.control("group", "deliveries", self.group, "--waiting", "--max", count + 1)

        wait_until(lambda: len(waiting()) == count, f"the server has not heard of {count} failures")

    def await_acknowledgements(self):
        wait_until(lambda: not any(int(row["lag"]) for row in self.subscribed().values()), "the lag does not end")


def bodies_of(messages):
    return [one.body.decode() for one in messages]


def check_channels(messages, wanted):
    """Exactly these have come, in this order within each channel."""
    got = sorted(((one.channel, one.body.decode()) for one in messages), key=lambda pair: pair[0])
    owed = sorted(((body.partition(":")[0], body) for body in wanted), key=lambda pair: pair[0])
    check(got == owed, f"{got} came instead of {owed}")


def expect(consumer, *wanted):
    """The same for all that a push consumer has got since its start."""
    seen, _ = consumer.wait(lambda seen: len(seen) >= len(wanted), SECONDS)
    check_channels(seen, wanted)
    return seen


def check_refused(call, reason):
    try:
        call()
    except AgentError as error:
        check(reason in str(error), f"the refusal does not say {reason!r}: {error}")
    else:
        raise Failure(f"nothing was refused, but {reason!r} was expected")


@scenario(LITE, gateway=True)
def an_exclusive_channel_stays_with_its_last_subscriber(c):
    """The winner goes on at the loser's place, and the loser's next complete sync changes nothing."""
    topic = LiteTopic(c, "exclusive")
    loser = topic.push("red", "blue")
    synced = time.monotonic() + SYNC_SECONDS + 3
    expect(loser, *topic.send("red:0"))
    winner, sent = topic.push("red"), []
    if c.lang in JAVAS:
        wait_until(lambda: c.agent.call("channels", loser.name)["channels"] == ["blue"], "the loser is not told")
        check(c.agent.call("channels", winner.name)["channels"] == ["red"], "the winner was told, too")
    while not sent or time.monotonic() < synced:
        sent += topic.send(f"red:{len(sent) + 1}")
        expect(winner, *sent)
        time.sleep(1)
    loser.unsubscribe("red")  # Node.js would believe that it still has the channel.
    loser.subscribe("red")
    expect(loser, "red:0", *topic.send("red:back", "blue:0"))
    expect(winner, *sent)


@scenario(OFFICIAL)
def a_hanging_listener_cannot_keep_an_exclusive_channel(c):
    """The winner gets the message that the loser holds, and the loser gets nothing more when it wakes up."""
    topic = LiteTopic(c, "exclusive")
    loser = topic.push("red", "blue", hold=True)
    expect(loser, topic.send("red:0", "red:1")[0])
    winner = topic.push("red")
    expect(winner, "red:0", "red:1")
    loser.release()
    expect(loser, "red:0", topic.send("red:2", "blue:0")[1])
    wait_until(lambda: winner.deliveries()[-1].body == b"red:2", "the winner does not go on")


def check_goes_on(c, befall):
    topic = LiteTopic(c, agent=c.own_agent())
    # A complete sync would bring the subscription back, so this consumer is frozen until the server has shown it.
    frozen = c.own_agent()
    consumer = topic.push("red", agent=frozen)
    expect(consumer, *topic.send("red:0"))
    topic.await_acknowledgements()
    frozen.process.send_signal(signal.SIGSTOP)
    befall()
    check(list(topic.subscribed()) == ["red"], "the subscription is lost")
    frozen.process.send_signal(signal.SIGCONT)
    began = time.monotonic()
    for channel in ("blue", "red"):
        c.cluster.control("send", topic.name, f"{channel}:1", "--channel", channel)
    seen, _ = consumer.wait(lambda seen: "red:1" in bodies_of(seen), SECONDS)
    c.note = f"it went on after {time.monotonic() - began:.1f} s"
    check(bodies_of(seen) in (["red:0", "red:1"], ["red:0", "red:0", "red:1"]), f"{bodies_of(seen)} came")


@scenario(LITE, own_server=True, standalone=True, gateway=True)
def channels_stay_subscribed_over_a_restart(c):
    """All servers are killed, and know the subscription again before its client has said anything."""

    def restart():
        c.cluster.kill()
        c.cluster.start()
        c.cluster.await_registries()

    check_goes_on(c, restart)


@scenario(OFFICIAL, own_server=True, replicas=True, direct=True)
def channels_stay_subscribed_under_a_new_leader(c):
    """The same when another replica takes over."""

    def kill_leader():
        c.cluster.leader().kill()
        wait_until(c.cluster.leader, "there is no new leader")

    c.cluster.await_registries()
    check_goes_on(c, kill_leader)


@scenario(OFFICIAL, own_server=True, standalone=True, gateway=True)
def channels_outlast_the_token_that_subscribed(c):
    """A client that renews its token keeps its channels, and can add others."""
    with with_tokens(c) as (_, agent, options):
        topic = LiteTopic(c, agent=agent, **options)
        consumer = topic.push("red")
        expect(consumer, *topic.send("red:0"))
        time.sleep(TOKEN_SECONDS + 2)
        consumer.subscribe("blue")
        expect(consumer, "red:0", *topic.send("red:1", "blue:0"))


def code_of_signed_sync(c, topic, group):
    """No official client gets this far without the rights."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    signature = hmac.new(SIGNER["secret"].encode(), now.encode(), "sha1").hexdigest()
    signed = f"MQv2-HMAC-SHA1 Credential={SIGNER['access_key']}, SignedHeaders=x-mq-date-time, Signature={signature}"
    method = "/apache.rocketmq.v2.MessagingService/SyncLiteSubscription"
    call = Stream(c.cluster.endpoint, method, {"x-mq-date-time": now, "authorization": signed})
    call.send({2: {2: topic}, 3: {2: group}, 4: "red"})
    return decode(call.finish()[0][1][0])[1][0]


@scenario(
    {"go"}, own_server=True, standalone=True, cluster=lambda binaries, folder, _: Cluster("gateway", binaries, folder)
)
def a_gateway_brings_subscriptions_to_the_shard_of_their_topic(c):
    """That shard demands the rights on both the topic and the group."""
    c.cluster.add_shard("shard-1")
    wait_until(lambda: "shard-1" in str(c.cluster.control("shard", "list")), "the registry does not know the shard")
    for topic, shard in (("t-signed-own", "shard-0"), ("t-other", "shard-1")):
        c.cluster.control("topic", "create", topic, "--type", "lite", "--shards", shard)
        consumer, producer = c.push(c.group(), topic, lite=True), c.producer(topic)
        consumer.subscribe(*"abc")
        for channel in "abc":
            producer.send(topic, channel.encode(), channel=channel)
        expect(consumer, *"abc")
    asked = [("t-signed-own", "g-signed-own"), ("t-other", "g-signed-own"), ("t-signed-own", "g-other")]
    codes = [code_of_signed_sync(c, *names) for names in asked]
    check(codes == [20000, 40100, 40100], f"the answers were {codes}")


@scenario(LITE)
def a_slow_channel_holds_up_no_other(c):
    """Not even one that was ready at the same moment. The slow message stays with its listener for as long as it takes."""
    topic = LiteTopic(c)
    c.cluster.control("group", "suspend", topic.group)
    consumer = topic.push("early", "slow", "late", hold_tag="slow")
    sent = topic.send("early:0") + topic.send("slow:0", tag="slow") + topic.send("late:0", "late:1", "early:1")
    topic.send("slow:1")
    c.cluster.control("group", "resume", topic.group)
    expect(consumer, *sent)
    time.sleep(AUTO_RENEW_SECONDS + 2)
    expect(consumer, *sent)
    consumer.release()
    expect(consumer, *sent, "slow:1")


@scenario(LITE, gateway=True)
def channels_end_with_their_client(c):
    """A goodbye ends the subscription. After a kill, the channel stays in the lag until another member subscribes, which
    gets the message that was being processed."""
    topic = LiteTopic(c)
    polite, victim = topic.push("blue"), topic.push("red", agent=c.own_agent(), hold=True)
    expect(victim, topic.send("red:0", "red:1")[0])
    victim.agent.kill()
    polite.stop()
    wait_until(lambda: "blue" not in topic.subscribed(), "a subscription outlasts its client's goodbye")
    wait_until(lambda: topic.subscribed()["red"]["subscribers"] == [""], "the killed client has not vanished")
    check(int(topic.subscribed()["red"]["lag"]) == 2, f"the lag lacks its messages: {topic.subscribed()}")
    expect(topic.push("red"), "red:0", "red:1")


@scenario(LITE)
def a_failed_message_blocks_its_channel_until_it_is_dead(c):
    """Each attempt waits for the group's delay. Redrive keeps the channel."""
    topic = LiteTopic(c)
    topic.send("red:0", tag="bad")
    consumer = topic.push("red", "blue", fail_tag="bad")
    seen = expect(consumer, *3 * ["red:0"], *topic.send("red:1", "blue:0"))
    failed = [one for one in seen if one.fails]
    check([one.attempt for one in failed] == [1, 2, 3], f"the attempts were {[one.attempt for one in failed]}")
    check(failed[2].wall_ms - failed[0].wall_ms > 1900, "the retries did not wait")
    letter = receive_one(c.simple_when_routable(c.group(), f"%DLQ%{topic.group}"), SECONDS)
    check_channels([letter], ["red:0"])
    consumer.unsubscribe("red")
    c.cluster.control("dlq", "redrive", topic.group)
    expect(topic.push("red"), "red:0")


@scenario(LITE, gateway=True)
def the_next_attempt_goes_to_the_new_subscriber(c):
    """The server knows of the failure, and the client that has failed never tries again."""
    for mode in ("exclusive", "shared"):
        topic = LiteTopic(c, mode)
        c.cluster.control("group", "update", topic.group, "--max-attempts", 2, "--retry-delays", "1h")
        old, new = topic.push("red", fail_attempts=1000), topic.push()
        sent = topic.send("red:0", "red:1")
        topic.await_failures(1)
        if mode == "shared":
            old.unsubscribe("red")
        new.subscribe("red")
        c.cluster.control("group", "deliver-now", topic.group, "--waiting")
        check([one.attempt for one in expect(new, *sent)] == [2, 1], "the failure was not counted once")
        expect(old, "red:0")


@scenario({"java", "go", "node"})
def failing_channels_do_not_fill_the_client(c):
    """More of them than its cache has room for. A healthy one goes on, and `group why` names the failures."""
    topic, failing = LiteTopic(c), [f"gone-{number}" for number in range(1100)]
    c.cluster.control("group", "update", topic.group, "--retry-delays", "1h")
    consumer = topic.push("healthy", *failing, fail_tag="bad")
    topic.send(*(f"{channel}:0" for channel in failing), tag="bad")
    topic.await_failures(len(failing))
    topic.send("healthy:0")
    check(consumer.wait(lambda seen: "healthy:0" in bodies_of(seen), SECONDS)[1], "the healthy channel waits")

    def causes():
        return {one["code"] for one in c.cluster.control("group", "why", topic.group)["figures"]["causes"]}

    wait_until(lambda: causes() & {"retries", "blocked"}, "`group why` does not name the failures")


@scenario({"java", "go", "node"}, gateway=True)
def a_channel_pauses_without_using_an_attempt(c):
    """The message comes again after the listener's own time, also if this was its last attempt."""
    topic = LiteTopic(c)
    c.cluster.control("group", "update", topic.group, "--max-attempts", 1, "--retry-delays", "1h")
    topic.send("red:0", "red:1")
    seen = expect(topic.push("red", pause_ms=1500), "red:0", "red:0", "red:1", "red:1")
    check({one.attempt for one in seen} == {1}, "a pause has used an attempt")
    check(seen[1].wall_ms - seen[0].wall_ms > 1400, "the pause was too short")


@scenario(JAVAS | {"node"}, gateway=True)
def a_channel_begins_where_its_subscriber_says(c):
    """Every option, in channels whose messages the group has finished."""
    topic, starts = LiteTopic(c), ["last", "min", "max", "offset", "tail", "time"]
    old = topic.send(*(f"{start}:0" for start in starts))
    first = topic.push(*starts)
    expect(first, *old)
    topic.await_acknowledgements()
    for start in starts:
        first.unsubscribe(start)
    topic.send(*(f"{start}:1" for start in starts))
    time.sleep(0.01)
    numbers = {"offset": 2, "tail": 1, "time": int(time.time() * 1000)}
    topic.send(*(f"{start}:2" for start in starts))
    second = topic.push()
    for start in starts:
        second.subscribe(start, start=start, number=numbers.get(start, 0))
    topic.send(*(f"{start}:3" for start in starts))
    begins = {"last": 1, "min": 0, "max": 3, "offset": 2, "tail": 2, "time": 2}
    expect(second, *(f"{start}:{number}" for start in starts for number in range(begins[start], 4)))


@scenario(LITE)
def subscribers_share_a_channel(c):
    """Together they get each message once, and in order."""
    topic = LiteTopic(c)
    members, sent = [topic.push("red"), topic.push("red")], []

    def both_have_some():
        sent.extend(topic.send(f"red:{len(sent)}"))
        return all(len(member.deliveries()) > 2 for member in members)

    wait_until(both_have_some, "one subscriber gets nothing")
    topic.await_acknowledgements()
    check_channels(sorted((one for member in members for one in member.deliveries()), key=lambda one: one.at), sent)


@scenario(LITE)
def a_wildcard_group_gets_all_channels(c):
    """Also new ones, without subscribing, which is refused."""
    topic = LiteTopic(c, "all")
    sent = topic.send("red:0", "red:1")
    consumer = topic.push()
    expect(consumer, *sent)
    check_refused(lambda: consumer.subscribe("red"), "all")
    expect(consumer, *sent, *topic.send("new:0", "new:1", "red:2"))


def receive(consumer, *wanted):
    check_channels(receive_until(consumer, lambda seen: len(seen) >= len(wanted), SECONDS), wanted)


@scenario({"java", "python"}, gateway=True)
def simple_consumers_choose_channels(c):
    """They subscribe, take over, ask for more time and give messages back. In Java, that uses no attempt."""
    topic = LiteTopic(c, "exclusive")
    first = topic.simple("red", "blue")
    receive(first, *topic.send("other:0", "red:0", "red:1", "blue:0")[1:])
    second = topic.simple("red")
    topic.send("red:2")
    receive(first, *topic.send("blue:1"))
    second.change_invisible(receive_one(second, SECONDS, ack=False), 1000)
    again = receive_one(second, SECONDS, ack=False)
    check((again.body, again.attempt) == (b"red:2", 1 if c.lang == "java" else 2), f"{again} came")
    second.change_invisible(again, 120_000)
    second.ack(again)
    receive(second, *topic.send("red:3"))
    wildcard = LiteTopic(c, "all")
    receive(wildcard.simple(), *wildcard.send("red:0", "blue:0", "red:1"))


@scenario(LITE)
def bad_channels_are_refused(c):
    """The application learns why."""
    topic = LiteTopic(c)
    check_refused(lambda: topic.send("no.dots:0"), "no.dots")
    check_refused(lambda: topic.push("no.dots"), "no.dots")
    check_refused(lambda: c.push(c.group(), c.topic(), lite=True).subscribe("red"), "type")


@scenario(LITE, gateway=True, gate=("standalone",))
def each_client_gets_its_own_channels(c):
    """A subscriber gets all that is kept, in order, and after a break it goes on at its place. The clients sign."""
    topic = LiteTopic(c, prefix="-signed", **SIGNER)
    red = topic.send("r:0", "red:0", "red:1", "red:2")[1:]
    one, other = topic.push("red", "green"), topic.push("blue")
    check(sorted(topic.subscribed()) == ["blue", "green", "red"], "the server has other subscriptions")
    expect(other, *topic.send("blue:0"))
    expect(one, *red)
    one.unsubscribe("red")
    topic.send("red:3", "green:0")
    expect(one, *red, "green:0")
    one.subscribe("red")
    expect(one, *red, "green:0", "red:3")
    expect(other, "blue:0")


@scenario({"python"})
def documented_channel_program_runs(c):
    """The answer in docs/channels.md goes on at the right place in a second process."""
    text, page = (ROOT / "docs/snippets/answer.py").read_text(), (ROOT / "docs/channels.md").read_text()
    check(text in page, "docs/channels.md must show all of docs/snippets/answer.py")
    home = c.cluster.directory / "snippet-channels"
    home.mkdir()
    (home / "answer.py").write_text(text.replace("127.0.0.1:8081", c.cluster.endpoint))
    python = pathlib.Path(c.pool.languages["python"].run_file[0]).parent
    path = f"{c.cluster.binaries}:{python}:{os.environ['PATH']}"
    environment = {**os.environ, "HOME": str(home), "PATH": path, "FULMAR_ENDPOINT": c.cluster.endpoint}
    commands, shown = re.search(r"```sh\n(.*?)```.*?```text\n(.*?)```", page, re.DOTALL).groups()
    done = subprocess.run(
        ["bash", "-ec", commands], cwd=home, env=environment, capture_output=True, text=True, timeout=120, check=False
    )
    check(done.returncode == 0 and done.stdout.endswith(shown), f"it printed {done.stdout!r} and {done.stderr!r}")
