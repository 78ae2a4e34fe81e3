"""Silence may hand work to others, but it never hides a waiting message."""

import time

from channel_operations import channels, fill, take, with_topic
from console_client import LISTEN, WRITABLE, Api
from harness import case, check, same, until
from insight import consuming
from message_client import HTTP, Caller, handles, http_of, texts
from subscriptions import balance

NOT_WELL = 7
SHORT_SILENCE = ("--broker.client.silence=2s", "--broker.client.slow_silence=2s")
FROM_MEMBERS = ("subscription", "update", "g", "t", "--from-members")


def server_with_console(context, *flags):
    server = context.server(LISTEN, WRITABLE, *SHORT_SILENCE, *flags)
    return server, Api(server)


def subscribers(server, channel):
    return channels(server, "--group=g").get(channel, {}).get("subscribers")


def crash_a_reader(server, channel):
    with consuming(server, "t", "g", f"--channel={channel}", "--ack"):
        until(lambda: server.json("group", "list") and subscribers(server, channel), 20, "it has subscribed")
        until(lambda: channels(server, "--group=g")[channel]["lag"] == 0, 20, "it has read its channel")
    until(lambda: subscribers(server, channel) == [""], 30, "it counts as vanished")


@case("silent clients: a crashed reader's channel stays in the lag, and health names it", gate=True)
def _(context):
    server, api = server_with_console(context)
    with_topic(server, {"device": 1, "other": 1})
    server.ctl("group", "create", "g")
    crash_a_reader(server, "device")
    with consuming(server, "t", "g", "--channel=other", "--ack"):
        fill(server, {"device": 5})

        until(lambda: api.causes("g") == ["subscriber_vanished"], 30, "the cause is named")
        same(api.lag("g"), 5)
        health = server.run_ctl("cluster", "health")
        check(health.returncode == NOT_WELL and "(g)" in health.stdout, "health says", health.stdout)
        check(" ".join(FROM_MEMBERS) in server.ctl("group", "why", "g"), "the remedy is missing")

        same(take(server, "device", 5), [f"device {at}" for at in range(5)], "the next subscriber")
        fill(server, {"device": 1})
        until(lambda: balance(server, "t", "g").get("unread") == 1, 20, "a reader that said goodbye leaves no lag")
        same(api.causes("g"), [])


@case("silent clients: an operator ends the channels of a crashed reader, and their messages stay")
def _(context):
    server, api = server_with_console(context)
    with_topic(server, {"device": 1})
    server.ctl("group", "create", "g")
    crash_a_reader(server, "device")
    fill(server, {"device": 2})
    until(lambda: api.lag("g") == 2, 20, "they wait")

    server.ctl(*FROM_MEMBERS)

    until(lambda: api.lag("g") == 0, 20, "they count as unread")
    same(take(server, "device", 2), ["device 0", "device 1"])


@case("silent clients: a broadcast group whose clients are all down has their lag", gate=True)
def _(context):
    server, api = server_with_console(context)
    server.ctl("topic", "create", "t")
    server.ctl("group", "create", "g", "--mode=broadcast")
    with consuming(server, "t", "g", "--ack"):
        until(lambda: api.figures("g").get("readings"), 20, "the client has its place")
    until(lambda: not server.json("group", "describe", "g")["clients"], 30, "it counts as vanished")

    server.ctl("send", "t", "--lines", stdin="a\nb\nc")

    until(lambda: api.causes("g") == ["no_consumers"], 30, "the cause is named")
    same(api.lag("g"), 3)
    server.ctl("cluster", "health", status=NOT_WELL)
    until(lambda: server.metric("fulmar_broker_group_lag") == 3, 20, "the metric has the lag")


@case("silent clients: the jobs of a busy worker over HTTP wait for it, also through a restart")
def _(context):
    server = context.server(HTTP)
    server.ctl("topic", "create", "t")
    call = Caller(http_of(server))
    call.send("t", "long", tag="video")
    same(texts(call.receive("t", "g", tag="video", invisibleTime="1h")), ["long"])

    def send_mails_for(seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            call.send("t", "mail", tag="mail")
            call("acknowledge", topic="t", group="g", receiptHandles=handles(call.receive("t", "g", tag="mail")))
            time.sleep(1)

    server.stop()
    server.start()
    call = Caller(http_of(server))
    call.send("t", "waits", tag="video")
    send_mails_for(130)  # longer than the filter of a client with a session lasts
    call.send("t", "too", tag="video")
    send_mails_for(2)

    same(sorted(texts(call.receive("t", "g", tag="video"))), ["too", "waits"])
    check("filtered" not in str(balance(server, "t", "g")), "a job was skipped")


@case("silent clients: when an old filter holds a group up, the verdict has the command that ends it")
def _(context):
    server, api = server_with_console(context, HTTP)
    server.ctl("topic", "create", "t", "--type=fifo")
    call = Caller(http_of(server))
    same(call.receive("t", "g", tag="a || b", wait=0), [])
    for tag in "ab":
        call.send("t", tag, tag=tag, messageGroup="order-17")

    def is_named():
        same(call.receive("t", "g", tag="b", wait="1s"), [])
        return "waits_for_member" in api.causes("g")

    until(is_named, 90, "the cause is named")
    check("fulmarctl " + " ".join(FROM_MEMBERS) in server.ctl("group", "why", "g"), "the remedy is missing")

    server.ctl(*FROM_MEMBERS)

    same(texts(call.receive("t", "g", tag="b")), ["b"])


@case("silent clients: a broadcast client is missed in its topic, although another one reads another topic")
def _(context):
    server, api = server_with_console(context)
    server.ctl("group", "create", "g", "--mode=broadcast")
    for topic in ("t", "other"):
        server.ctl("topic", "create", topic)
    with consuming(server, "other", "g", "--ack"):
        with consuming(server, "t", "g", "--ack"):
            until(lambda: len(api.figures("g").get("readings", [])) == 2, 20, "both have their places")
        until(lambda: len(server.json("group", "describe", "g")["clients"]) == 1, 30, "it counts as vanished")

        server.ctl("send", "t", "--lines", stdin="a\nb\nc")

        until(lambda: api.causes("g") == ["not_subscribed"], 60, "the cause is named")
        same(api.lag("g"), 3)
        server.ctl("subscription", "delete", "g", "t", "--force")
        until(lambda: api.lag("g") == 0, 20, "the remedy works")
