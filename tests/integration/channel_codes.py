"""The protocol's own codes for channels. The official clients check most of these limits before they ask."""

from grpc_calls import MESSAGING, call
from harness import case, same
from promise_table.grpc_wire import decode, encode
from promise_table.stream_wire import Stream

OK, ILLEGAL_LITE_TOPIC, LITE_SUBSCRIPTION_QUOTA_EXCEEDED = 20000, 40020, 42902


def code_of_subscribing(server, *channels):
    call = Stream(server.endpoint, "/apache.rocketmq.v2.MessagingService/SyncLiteSubscription", {"x-mq-client-id": "c"})
    call.send(encode({2: {2: "t"}, 3: {2: "g"}}) + b"".join(encode({4: name}) for name in channels))
    return decode(call.finish()[0][1][0])[1][0]


@case("channel codes: a bad name or a full quota refuses the whole request", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "lite")
    same(code_of_subscribing(server, "good", "x" * 65), ILLEGAL_LITE_TOPIC)
    same(code_of_subscribing(server, *map(str, range(9_999))), OK)
    same(code_of_subscribing(server, "one", "too-many"), LITE_SUBSCRIPTION_QUOTA_EXCEEDED)
    same(code_of_subscribing(server, "x" * 64), OK)


@case("channel codes: a lite push consumer is told that there is one attempt, and others the group's number")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "lite")
    subscription = {"group": {"name": "g"}, "subscriptions": [{"topic": {"name": "t"}}]}
    for kind, attempts in {"LITE_PUSH_CONSUMER": 1, "LITE_SIMPLE_CONSUMER": 17, "PUSH_CONSUMER": 17}.items():
        settings = {"clientType": kind, "subscription": subscription}
        answers, _ = call(server, MESSAGING + "Telemetry", {"settings": settings}, {"x-mq-client-id": kind})
        same(answers[0]["settings"]["backoffPolicy"]["maxAttempts"], attempts, kind)
