"""The console of a registry, and one behind a proxy."""

import contextlib
import http.server
import itertools
import signal
import threading

from browser import opened
from console_client import LISTEN, SECRET, WRITABLE, Api, with_users
from harness import case, free_address, until
from insight import ShardsWithConsole
from playwright.sync_api import expect
from replicas import Cluster


@case("with a silent shard, pages show the rest, name what is missing, and show nothing unknown as 0")
def _(context):
    cluster = ShardsWithConsole(context, "east", "west")
    for shard in cluster.brokers:
        cluster.api.topic(f"in-{shard}", shards=[shard])
        cluster.api.send(f"in-{shard}", f"from the {shard}", keys=["4711"])
        cluster.api.group("billing", f"in-{shard}")
    context.neighbours.await_traffic()
    cluster.brokers["west"].process.send_signal(signal.SIGSTOP)
    with opened(context, cluster.api.address) as tab:
        tab.sees("A part of the cluster does not serve.", "No answer from west.")
        tab.sees("≥ 1", within=tab.row("billing"))
        tab.sees("?", within=tab.box("Dead letters"))
        tab.screenshot("silent-shard")
        tab.go("topics")
        expect(tab.row("in-west")).to_have_text("in-westNormal?????")
        tab.go("messages?key=4711")
        tab.sees("from the east", "No answer from west.")
        tab.go("groups?name=billing")
        tab.sees("in-east", "No answer from west.")
        tab.sees("in-east≥ 1?≥ 1", within=tab.page.get_by_role("region", name="Balance"))
        tab.sees("≥", within=tab.box("Longest wait"))
        cluster.brokers["west"].process.send_signal(signal.SIGCONT)
        expect(tab.box("Lag")).to_have_text("Lag2")


@case("replicas are shown, one is made the leader, and a lost one comes with its remedy")
def _(context):
    cluster = Cluster(context)
    cluster.registry.stop()
    cluster.registry.flags += [LISTEN, WRITABLE]
    api = Api(cluster.registry.start())
    old = cluster.leader()
    new = (old + 1) % 3
    with opened(context, api.address, "cluster", expected="400|503|504") as tab:
        tab.sees("Every process serves.")
        tab.click("Make leader", within=tab.row(cluster.brokers[new].listen))
        tab.confirm("Change the leader")
        until(lambda: cluster.leader() == new, 30, "the new leader")
        tab.click("Make leader", within=tab.row(cluster.brokers[old].listen))
        cluster.brokers[old].close()
        tab.click("Change the leader")
        expect(tab.dialog.get_by_role("alert")).to_be_visible()
        tab.click("Cancel")
        tab.sees("Degraded", "Does not answer", "fulmarctl shard replace")
        tab.screenshot("lost-replica")


@case("a lost majority is one notice, and each replica has one state")
def _(context):
    cluster = Cluster(context)
    cluster.registry.stop()
    cluster.registry.flags += [LISTEN, WRITABLE]
    api = Api(cluster.registry.start())
    context.neighbours.await_traffic()
    survivor = cluster.brokers[cluster.leader() - 1]
    for broker in cluster.brokers:
        if broker is not survivor:
            broker.close()
    with opened(context, api.address) as tab:
        tab.sees("shard-0 has no leader", "No answer from shard-0.", "does not serve:")
        expect(tab.main.locator(".notice")).to_have_count(1)
        tab.screenshot("lost-majority")
        tab.go("cluster")
        replicas = tab.page.get_by_role("region", name="Replicas of shard-0")
        for broker in cluster.brokers:
            state = "Does not serve" if broker is survivor else "Does not answer"
            tab.sees(f"{state}{broker.listen}?", within=replicas)
        expect(replicas).not_to_contain_text("Make leader")
        expect(tab.main.locator(".notice")).to_have_count(1)
        tab.screenshot("lost-majority-cluster")


@contextlib.contextmanager
def proxy(address, apis):
    """Serves them in turn under /fulmar/."""
    turns = itertools.cycle(apis)

    class Handler(http.server.BaseHTTPRequestHandler):
        def pass_on(self):
            body = self.rfile.read(int(self.headers["Content-Length"] or 0))
            headers = {name.title(): value for name, value in self.headers.items() if name != "Host"}
            answer = next(turns).request(self.path.removeprefix("/fulmar"), body, self.command, headers)
            with contextlib.suppress(ConnectionError):
                self.send_response_only(answer.status)
                for name, value in answer.headers.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(answer.body)

        do_GET = do_POST = pass_on

    with http.server.ThreadingHTTPServer(("127.0.0.1", int(address.split(":")[1])), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


@case("behind a proxy that it was not told of, the page says what to set")
def _(context):
    address, api = free_address(), Api(context.server(LISTEN))
    with proxy(address, [api]), opened(context, f"{address}/fulmar", expected="403") as tab:
        tab.sees("set console.url")


@case("one login works at two registries behind a proxy with a path")
def _(context):
    address, users = free_address(), with_users(context)
    offset = context.server(users, role="offset").endpoint
    flags = [
        users,
        LISTEN,
        WRITABLE,
        f"--console.url=http://{address}/fulmar/",
        f"--registry.offset_endpoints={offset}",
    ]
    registries = [context.server(*flags, role="registry") for _ in range(2)]
    known = ",".join(registry.endpoint for registry in registries)
    context.server(users, f"--broker.offset_endpoints={offset}", f"--broker.registries={known}", role="broker")
    for registry in registries:
        until(
            lambda registry=registry: Api(registry, "viewer").request("RankTopics").json.get("missing") == [],
            30,
            "the shard",
        )
    with proxy(address, map(Api, registries)), opened(context, f"{address}/fulmar", expected="404") as tab:
        tab.log_in("operator", SECRET)
        tab.click("Messages", "link")
        tab.click("Send a message")
        tab.fill("Topic", "orders")
        tab.fill("Body", "through the proxy")
        tab.click("Send 1 message")
        tab.click("Create the topic and send")
        tab.click("Show the message", "link")
        tab.sees("through the proxy", "Producer", within=tab.dialog)
