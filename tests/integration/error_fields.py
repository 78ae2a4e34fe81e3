"""Errors carry a reason for programs, and still have the words that name their cause."""

import re

from denials import write_users
from grpc_calls import MESSAGING, call, signature
from harness import case, check, same, until
from promise_table.grpc_wire import decode, encode
from promise_table.stream_wire import Stream
from shards import Shards
from streams import SECRET, Consumer, batch

ADMIN = "fulmar.admin.v1.AdminService/"
FENCE, REASON_OF_STATUS, MOST_FILTERS = 30, 1000, 32


def refusal_of(stream, *requests):
    """The reason in the trailers, and the text."""
    stream.send(*requests)
    stream.finish()
    return stream.trailers.get("fulmar-reason"), stream.end.text


def refusal_of_admin(server, method, request):
    return refusal_of(Stream(server.endpoint, f"/{ADMIN}{method}"), request)


def refusal_of_send(server, topic):
    """The same from the status of an official call."""
    stream = Stream(server.endpoint, f"/{MESSAGING}SendMessage")
    stream.send({1: {1: {2: topic}, 3: {3: "an-id"}, 4: "body"}})
    status = decode(stream.finish()[0][1][0])
    return b"".join(status[REASON_OF_STATUS]).decode(), status[2][0].decode()


def check_refusal(refusal, reason, words):
    """`words` must be in the text. A group in them is the number."""
    found = re.search(words, refusal[1])
    check(found, f"{words!r} is missing in {refusal[1]!r}")
    same(refusal[0], "=".join([reason, *found.groups()]), refusal[1])


def status_of(server, metadata=()):
    answers, error = call(server, ADMIN + "GetClusterStatus", {"onlyItself": True}, dict(metadata))
    check(answers, error)
    return answers[0]


@case("error fields: refusals of sends and consumers have them, at a shard and through a gateway", gate=True)
def _(context):
    shards = Shards(context, "a")
    shards.ctl("topic", "create", "t")
    shards.ctl("topic", "create", "limited", "--quota-messages", 1)
    shards.ctl("send", "t", "so that the gateway has a route")
    consumers = [Consumer(shards.brokers["a"], filter={1: 1, 2: f"tag{number}"}) for number in range(MOST_FILTERS)]
    for consumer in consumers:
        check(consumer.receive(), consumer.end)

    for server in (shards.brokers["a"], shards.registry):
        fenced = batch(["a"]) + encode({FENCE: {1: 7, 2: 1, 3: 0}})
        check_refusal(refusal_of(Stream(server.endpoint, "Publish"), fenced), "other_epoch", r"' with epoch (\d+)$")

        flood = [batch("abcdefghij", "limited")] * 2
        check_refusal(refusal_of(Stream(server.endpoint, "Publish"), *flood), "over_quota", r"try again in (\d+) ms")
        check_refusal(refusal_of_send(server, "limited"), "over_quota", r"try again in (\d+) ms")

        further = Consumer(server, filter={1: 1, 2: "one-more"})
        text = further.await_end().text
        check_refusal((further.trailers.get("fulmar-reason"), text), "too_many_filters", " different filters in ")


@case("error fields: what gateways, registries and fulmarctl must know of other shards has them", gate=True)
def _(context):
    shards = Shards(context, "a", "b")
    shards.ctl("topic", "create", "t", "--shards", "a")
    other = shards.brokers["b"]

    check_refusal(refusal_of_send(other, "t"), "topic_on_other_shards", "' is not on shard '")
    refusal = refusal_of_admin(other, "ResolveTransaction", {1: "a:1", 2: 1})
    check_refusal(refusal, "transaction_of_other_shard", "is not of shard")
    check_refusal(refusal_of_admin(shards.registry, "ChangeReplicas", {1: "a"}), "from_shard", "^shard '")

    shards.ctl("shard", "drain", "b")
    spread = {1: encode({1: "t", 7: "a"}) + encode({7: "b"})}
    check_refusal(refusal_of_admin(shards.registry, "UpdateTopic", spread), "shard_is_drained", "is being drained")


@case("error fields: the status of a cluster has them for a full disk and for the warnings of a process", gate=True)
def _(context):
    acl = write_users(context, 'pub: ["*", "wages=DENY"]')
    server = context.server(f"--security.acl={acl}", "--broker.disk.refuse_bytes=1000TiB")
    operator = signature("operator", SECRET)

    shard = until(
        lambda: next((one for one in status_of(server, operator)["shards"] if "problem" in one), None), 20, "full"
    )
    check_refusal((shard.get("problemReason"), shard["problem"]), "disk_below_limit", "broker.disk.refuse_bytes")
    (registry,) = (one for one in status_of(server, operator)["services"] if one["role"] == "registry")
    (cause,) = registry["causes"]
    same((cause["reason"], registry["problem"]), ("rights_doubtful", "doubtful rights: " + cause["detail"]))
