"""The container of docs/install.md, as a server behind a forwarded port."""

import re
import types

from classic_consumer import ROUTE
from classic_port import SUCCESS
from classic_producer import Producer
from cpp_client import SimpleConsumer, agent_of
from harness import ROOT, case, free_address, port_of, same

# isort: split
from slow_line import SlowLine


@case("port mapping: with the manual's container, routes lead clients to the outer port", gate=True)
def _(context):
    command = re.search(r"docker run .*", (ROOT / "docs/install.md").read_text())[0]
    published, outer = re.search(r"-p (\S+):8081 ", command)[1], free_address()
    variables = {name: value.replace(published, outer) for name, value in re.findall(r"-e (\w+)=(\S+)", command)}
    server = context.server(environment=variables)
    line = SlowLine(port_of(outer), port_of(server.endpoint), None)
    try:
        producer = Producer(types.SimpleNamespace(endpoint=outer))
        producer.store("t", b"x")

        same(producer.ask(ROUTE, topic="t"), (SUCCESS, ""), "a route")
        same(set(re.findall(r"127\.0\.0\.1:\d+", producer.body.decode())), {outer}, "the addresses in the route")
        with agent_of(context) as agent:
            same([one.body for one in SimpleConsumer(agent, outer, "g", {"t": "*"}).receive()], [b"x"], "over gRPC")
    finally:
        line.close()
