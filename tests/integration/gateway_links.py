"""The connections from a registry to its brokers."""

from access import certificate
from harness import NOT_FINAL, case, check, free_address, same, until
from promise_table.grpc_wire import decode
from promise_table.stream_wire import OK, Stream
from released_programs import last_release
from shards import Shards
from streams import batch, publish, store


def check_round_trip(registry, body):
    registry.ctl("send", "t", body)
    same(
        [one["body"] for one in registry.json("receive", "t", "--group", "g", "--max", 1, "--ack", "--wait", "30s")],
        [body],
    )


def begin_receive(registry, **transport):
    path = {":path": "/apache.rocketmq.v2.MessagingService/ReceiveMessage"}
    call = Stream(registry.endpoint, "", path, **transport)
    call.send({1: {2: "g"}, 2: {1: {2: "big"}}, 3: {1: 1, 2: "*"}, 4: 32, 5: {1: 600}, 7: {1: 20}})
    return call


@case("gateway links: what slow consumers do not read counts as their memory, and stalls nobody else")
def _(context):
    shards = Shards(context, "a", "b")
    registry, body = shards.registry, bytes(3 << 20)
    shards.ctl("topic", "create", "big", "--type", "normal", "--shards", "a,b")
    slow = [begin_receive(registry, window=100) for _ in range(8)]  # together, more than a connection's window

    store(registry, *(batch([body], "big") for _ in slow))
    until(lambda: registry.metric("fulmar_grpc_held_bytes") > len(slow) * len(body), 60, "each has its answer")
    check_round_trip(registry, "of another client")

    for call in slow:
        call.grant()
        check([decode(message)[4][0] for part in call.finish() for message in part[2]] == [body], call.end)
        same(call.end.status, OK)


@case("gateway links: a broker is called by its name, and with the certificate and authority that are in force")
def _(context):
    certificate(context, "next")
    flags = [*certificate(context, "tls"), f"--server.tls.authority={context.dir}/tls.crt"]
    offset = context.server(*flags, role="offset")
    registry = context.server(
        *flags, "--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset.endpoint, role="registry"
    )
    address = free_address()
    where = ["--broker.offset_endpoints=" + offset.endpoint, "--broker.registries=" + registry.endpoint]
    name = "--server.advertise=" + address.replace("127.0.0.1", "localhost")
    broker = context.server(*flags, *where, name, "--server.tls.mode=mutual", role="broker", endpoint=address)
    until(lambda: any(shard["serving"] for shard in registry.cluster()["shards"]), 30, "the broker is known")
    check_round_trip(registry, "x" * 100_000)

    broker.stop()
    for kind in ("crt", "key"):
        context.write(f"tls.{kind}", (context.dir / f"next.{kind}").read_text())
    broker.start()

    until(lambda: publish(registry, batch("a", "other"))[1].status == OK, 60, "the broker is reached again")
    check_round_trip(registry, "with the new certificate")


@case("gateway links: brokers of 0.4.0 serve single calls and streams", older=True)
def _(context):
    shards = Shards(
        context, offset_flags=[NOT_FINAL], registry_flags=["--server.loops=1"]
    )  # Each loop takes its own turns.
    context.bin = last_release()
    for name in ("a", "b"):
        shards.add(name)
    shards.ctl("topic", "create", "t", "--type", "normal", "--shards", "a,b")

    for number in range(4):
        check_round_trip(shards.registry, f"m{number}")
    same(shards.places("t"), {"a": 2, "b": 2})
    same(publish(shards.registry, batch("a"))[1].status, OK)
    same(sum(shards.places("t").values()), 5, "messages")
