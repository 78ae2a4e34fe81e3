"""No result depends on who a caller without a session seems to be."""

import json

import grpc_calls
from classic_port import SUCCESS
from classic_producer import ROLLBACK, Producer
from harness import case, check, same
from message_client import HTTP, Caller, http_of, texts
from shards import Shards

END = "apache.rocketmq.v2.MessagingService/EndTransaction"
LIKE_A_LIBRARYS = "01" + "AB" * 16


def named(server, name):
    return Caller(http_of(server), headers={"x-mq-client-id": name} if name else {})


def half(call, **fields):
    return call("send", topic="t", transactional=True, messages=[{"body": "x", **fields}])["results"][0][
        "transactionId"
    ]


def is_open(server):
    return bool(server.json("transaction", "list"))


@case("nameless callers: whoever has the id of a transaction rolls it back for good", gate=True)
def _(context):
    for server in (context.server(HTTP), Shards(context, "a", registry_flags=[HTTP]).registry):
        server.ctl("topic", "create", "t", "--type", "transaction")
        for sender, ender, fields in (("", "", {"messageId": "order-17"}), ("web-1", "web-2", {}), ("web-1", "", {})):
            request = {"topic": "t", "transactionId": half(named(server, sender), **fields)}

            named(server, ender)("end-transaction", **request, commit=False)

            check(not is_open(server), "it is still open", sender, ender, fields)
            named(server, sender)("end-transaction", status=400, **request, commit=True)


@case("nameless callers: over gRPC, only what may be a checker's answer is a vote")
def _(context):
    server = context.server(HTTP)
    server.ctl("topic", "create", "t", "--type", "transaction")
    for language, source, decides in (
        (None, "SOURCE_UNSPECIFIED", True),
        ("JAVA", "SOURCE_CLIENT", True),
        ("JAVA", "SOURCE_SERVER_CHECK", False),
        (None, "SOURCE_SERVER_CHECK", False),
        ("GOLANG", "SOURCE_UNSPECIFIED", False),
    ):
        its_id = half(named(server, "sender"))
        request = {"topic": {"name": "t"}, "transactionId": its_id, "resolution": "ROLLBACK", "source": source}
        metadata = {"x-mq-client-id": "other"} | ({"x-mq-language": language} if language else {})

        answers, error = grpc_calls.call(server, END, request, metadata)

        same([one["status"]["code"] for one in answers], ["OK"], error)
        same(is_open(server), not decides, f"{language} with {source}")
        server.ctl("transaction", "rollback", its_id)


@case("nameless callers: a classic producer of another group decides unless it answers a question")
def _(context):
    server = context.server()
    number, other = Producer(server, "sending").half("t", b"x"), Producer(server, "other", client="c2").heartbeat()

    same(other.end(number, ROLLBACK, asked=True), SUCCESS)
    check(is_open(server), "an answer has ended it")
    same(other.end(number, ROLLBACK), SUCCESS)
    check(not is_open(server), "it is still open")


@case("nameless callers: an id that the caller chose counts once, whatever its name and protocol", gate=True)
def _(context):
    for server in (context.server(HTTP), Shards(context, "a", registry_flags=[HTTP]).registry):
        server.ctl("topic", "create", "t", "--dedup-window", "1h")
        for its_id in ("order-17", LIKE_A_LIBRARYS):
            for name in ("web-1", "web-2", ""):
                named(server, name).send("t", its_id, messageId=its_id)
            server.ctl("send", "t", its_id, "--message-id", its_id)
            line = json.dumps({"body": its_id, "messageId": its_id})
            server.ctl("send", "t", "--from-json", "--keep-ids", stdin=line)
        named(server, "web-1").send("t", "another body", messageId="order-17")

        same(sum(queue["messages"] for queue in server.json("topic", "describe", "t")["queueStates"]), 3)
        same(sorted(texts(named(server, "").take("t", "g", 3))), [LIKE_A_LIBRARYS, "another body", "order-17"])
