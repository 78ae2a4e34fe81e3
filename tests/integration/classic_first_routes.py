"""The routes and answers that classic clients get from a registry that has just started."""

import signal

from classic_consumer import ROUTE, Consumer
from classic_producer import Producer
from harness import Server, case, check, free_address, until
from replicas import replicas


@case("classic first routes: a registry that has just started holds the request until it knows the route", gate=True)
def _(context):
    offset = context.server(role="offset", endpoint=free_address())
    registry = context.server("--registry.offset_endpoints=" + offset.listen, role="registry", endpoint=free_address())
    context.server(
        "--broker.offset_endpoints=" + offset.listen, "--broker.registries=" + registry.listen, role="broker"
    )
    until(lambda: registry.cluster()["shards"], 10, "the broker is known")
    registry.ctl("topic", "create", "t")

    for topic in ("t", "%RETRY%g"):
        registry.stop()
        registry.start()
        until(lambda: registry.cluster()["shards"], 10, "the broker is known again")
        client = Consumer(registry, "g", language="GO")
        answer = client.ask(ROUTE, topic=topic)
        check(answer[0] == 0 and b"shard-0" in client.body, topic, answer)


@case("classic first routes: a gateway that has just started takes the sends of clients that have a route", gate=True)
def _(context):
    offset = context.server(role="offset", endpoint=free_address())
    flags = ("--registry.offset_endpoints=" + offset.listen, "--registry.route_mode=gateway")
    gateway = context.server(*flags, role="registry", endpoint=free_address())
    context.server("--broker.offset_endpoints=" + offset.listen, "--broker.registries=" + gateway.listen, role="broker")
    until(lambda: gateway.cluster()["shards"], 10, "the broker is known")
    gateway.ctl("topic", "create", "t")

    for number, sign in enumerate((signal.SIGTERM, signal.SIGKILL)):
        gateway.stop(sign)
        gateway.start()
        sent = Producer(gateway, language="GO").store("t", b"early")
        check(int(sent.fields["queueOffset"]) == number, sent)


@case("classic first routes: Java gets the route of a topic whose shards are known, while others may still come")
def _(context):
    """A shard without a majority keeps the registry from being ready for half a minute."""
    offset = context.server(role="offset", endpoint=free_address())
    flags = ("--registry.offset_endpoints=" + offset.listen, "--registry.route_mode=gateway")
    gateway = context.server(*flags, role="registry", endpoint=free_address())
    lists = ("--broker.offset_endpoints=" + offset.listen, "--broker.registries=" + gateway.listen)
    context.server(*lists, role="broker")
    until(lambda: gateway.cluster()["shards"], 10, "the broker is known")
    gateway.ctl("topic", "create", "t")
    gateway.ctl("send", "t", "the broker has the topic")
    addresses = [free_address() for _ in range(3)]
    alone = ("--broker.shard=other", "--broker.replicas=" + replicas(addresses))
    Server(context, *lists, *alone, role="broker", endpoint=addresses[0]).launch()
    until(lambda: len(gateway.cluster()["shards"]) == 2, 20, "the other shard is known")
    gateway.stop()
    gateway.start()
    client = Consumer(gateway, "g")

    client.ask(ROUTE, topic="TBW102")
    answer = client.ask(ROUTE, topic="t")

    check(answer[0] == 0 and b"shard-0" in client.body, answer)
    ready = context.run_fulmar("health", "--listen", gateway.listen, "--service", "ready")
    check(ready.returncode != 0, "the route came only when the registry was ready")


@case("classic first routes: a registry without brokers says so")
def _(context):
    offset = context.server(role="offset", endpoint=free_address())
    registry = context.server("--registry.offset_endpoints=" + offset.listen, role="registry", endpoint=free_address())

    code, remark = Consumer(registry, "g").ask(ROUTE, topic="%RETRY%g")

    check(code != 0 and "no shard has announced itself" in remark, remark)


@case("classic first routes: a registry that lacks only the shard of a topic names that shard")
def _(context):
    offset = context.server(role="offset", endpoint=free_address())
    registry = context.server("--registry.offset_endpoints=" + offset.listen, role="registry", endpoint=free_address())
    lists = ("--broker.offset_endpoints=" + offset.listen, "--broker.registries=" + registry.listen)
    _, away = (context.server(f"--broker.shard={name}", *lists, role="broker") for name in ("near", "far"))
    until(lambda: len(registry.cluster()["shards"]) == 2, 10, "the brokers are known")
    registry.ctl("topic", "create", "t", "--shards", "far")
    away.stop()
    registry.stop()
    registry.start()

    def remark():
        return Consumer(registry, "g").ask(ROUTE, topic="t")[1]

    until(lambda: "topic 't' is on far, where no broker serves now" in remark(), 30, "the answer names the shard")
