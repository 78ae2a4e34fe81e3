"""The extra connections of a crowded server are for callers that have shown their right to them."""

import json

from access import ACL, as_user
from access_calls import SECRET
from changing_members import SECONDS
from grpc_calls import MESSAGING, signature, start
from harness import case, check, until
from shortages import CROWD, HTTP2_GREETING, LimitedServer, crowd


@case("shortages: a client that calls itself a gateway is refused by a crowded server, and a real one is served")
def _(context):
    server = LimitedServer("--nofile=1024:1024", context, f"--security.acl={context.write('acl.yaml', ACL)}").start()
    server.ctl(*as_user(context, "operator"), "topic", "create", "t")

    def route_for(user):
        transport = ("-plaintext", "-user-agent", "fulmar-to-registry")
        metadata = signature(user, SECRET) | {"x-mq-client-id": "one"}
        with start(server, MESSAGING + "QueryRoute", metadata, transport=transport) as asking:
            return "".join(asking.communicate(json.dumps({"topic": {"name": "t"}})))

    check("messageQueues" in (said := route_for("app")), "the user gets no route from a server that has room:", said)
    with crowd((server.endpoint, HTTP2_GREETING)):
        until(lambda: "TOO_MANY_REQUESTS" in route_for("app"), SECONDS, f"the user is refused beside {CROWD} others")
        until(lambda: "messageQueues" in route_for("fulmar"), SECONDS, "a server gets the route")
