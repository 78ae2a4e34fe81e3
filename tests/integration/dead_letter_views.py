"""What lists, exports and traces say about dead letters."""

import base64
import json
import subprocess
import zlib

from classic_producer import Producer
from console_client import LISTEN, SECRET, WRITABLE, Api, message
from denials import NOT_ALLOWED, as_user
from harness import case, check, same, until
from insight import ShardsWithConsole, standalone
from remedies import place_of

NO_ANSWER, INCOMPLETE = 5, 7
COMPRESSED = 1
SUPPORT = f"""
anonymous: {{admin: true, create: true, pub: ["*"], sub: ["*"], groups: ["*"]}}
users:
  support: {{secret: {SECRET}, view: true, sub: [orders]}}
  stranger: {{secret: {SECRET}, view: true, sub: [other]}}
  app: {{secret: {SECRET}, pub: ["*"], sub: ["*"], groups: ["*"], create: true}}
"""


def let_die(server, topic, group, count):
    """The next messages of the group become its dead letters."""
    for _ in range(count):
        server.ctl("receive", topic, "--group", group, "--max=1", "--invisible=1h")
        (held,) = server.json("group", "deliveries", group, "--topic", topic, "--held")
        server.ctl("group", "skip", group, *place_of(held), "--dead-letter")


def with_retried_order(context):
    """The message `paid` has died in the group shipping, was sent again, and was acknowledged."""
    server = context.server(f"--security.acl={context.write('users.yaml', SUPPORT)}", LISTEN, WRITABLE)
    api = Api(server)
    api.topic("orders")
    api.store([message("orders", "boots", {"card": "4111"}, messageId="paid", keys=["4711"])])
    let_die(server, "orders", "shipping", 1)
    server.ctl("dlq", "retry", "shipping")
    server.receive("orders", "shipping", 1)
    return server


@case("dead letters: whoever may read a topic sees that its dead message was processed later", gate=True)
def _(context):
    server = with_retried_order(context)
    support = as_user(context, "support")

    for options in ([], ["--topic", "orders"], support, [*support, "--topic", "orders"]):
        said = server.ctl("message", "trace", "paid", *options)
        check("for shipping: dead, then retried: acknowledged" in said, options, said)
        check("FULMAR_REDRIVE:" not in said, said)

    api = Api(server, "support")
    for traces in (api("TraceMessage", messageId="paid"), api("SearchTraces", messageId="paid")["found"]):
        copies = {one["message"]["message"]["topic"]["name"]: json.dumps(one) for one in traces["traces"]}
        same(set(copies), {"orders", "%DLQ%shipping", "%RETRY%shipping"})
        same([topic for topic, text in copies.items() if '"card"' in text or '"4711"' in text], ["orders"], "contents")
    same(len(api("FindMessages", messageId="paid")["messages"]), 1, "copies with their bodies")
    same(Api(server, "stranger")("TraceMessage", messageId="paid")["traces"], [])
    check("lacks the right 'view'" in server.ctl("topic", "list", *as_user(context, "app"), status=NOT_ALLOWED))


@case("dead letters: lists and exports say which still wait, and have the text of compressed bodies", gate=True)
def _(context):
    server, api = standalone(context)
    api.topic("orders")
    for tag in ("resent", "dismissed", "left"):
        api.send("orders", tag, tag=tag)
    text, packed = "text " * 2000, zlib.compress(b"text " * 2000)
    Producer(server).store("orders", packed, sys_flag=COMPRESSED)
    let_die(server, "orders", "g", 4)
    same({one["state"] for one in server.lines("dlq", "list", "g")}, {"waiting"})

    server.ctl("dlq", "retry", "g", "--tag", "resent")
    server.ctl("dlq", "dismiss", "g", "--tag", "dismissed")

    states = {"resent": "handled", "dismissed": "handled", "left": "waiting", None: "waiting"}
    for command in ("list", "export"):
        same({one["tag"]: one["state"] for one in server.lines("dlq", command, "g")}, states, command)
    same([line.split()[-1] for line in server.ctl("dlq", "list", "g").splitlines()], ["STATE", *states.values()])
    letter = server.lines("dlq", "export", "g")[-1]
    same((letter["compressed"], letter["body"], base64.b64decode(letter["bodyBase64"])), (True, text, packed))
    check(text in server.ctl("message", "get", letter["messageId"]), "message get does not unpack it")

    edited = letter | {"body": "edited"}
    check("differ" in server.ctl("send", "copies", "--from-json", stdin=json.dumps(edited), status=2))
    server.ctl("send", "copies", "--from-json", stdin=json.dumps(edited | {"bodyBase64": None}))
    same(server.receive("copies", "h", 1)[0]["body"], "edited")


@case(
    "dead letters: while a shard is away, lists and previews show the rest, name that shard, and say so by their exit code"
)
def _(context):
    cluster = ShardsWithConsole(context, "east", "west")
    server = cluster.registry
    cluster.api.topic("orders")
    for number in range(4):
        server.ctl("send", "orders", number)
    let_die(server, "orders", "g", 4)
    cluster.brokers["west"].stop()
    until(lambda: cluster.api("RankTopics")["missing"], 20, "the registry misses the shard")

    for command in (("dlq", "list", "g"), ("dlq", "export", "g"), ("message", "find", "orders")):
        done = server.run_ctl("--output", "json", *command)
        same((done.returncode, len(done.stdout.splitlines())), (INCOMPLETE, 2), command)
        check("shard 'west' were left out" in done.stderr, done.stderr)
    for dry_run in (["--dry-run"], []):
        server.ctl("group", "reset-offset", "g", "--topic=orders", "--to=earliest", *dry_run, status=NO_ANSWER)


@case("message find: a shard that stops in the middle of a search ends it with the page from which it goes on")
def _(context):
    cluster = ShardsWithConsole(context, "east")
    server, broker, total = cluster.registry, cluster.brokers["east"], 2500
    cluster.api.topic("orders")
    server.ctl("send", "orders", "--lines", stdin=("x" * 200 + "\n") * total)
    find = ["--output", "json", "message", "find", "orders", "--max", str(total)]
    command = [context.bin / "fulmarctl", "--endpoint", server.endpoint, *find]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as search:
        begin = search.stdout.read(1)  # The first page does not fit into the pipe, so the search waits here.
        broker.stop()
        until(lambda: cluster.api("RankTopics")["missing"], 20, "the registry misses the shard")
        rest, errors = search.communicate()
    check(search.returncode != 0 and b"to go on: --page " in errors, errors)
    page = errors.decode().split("to go on: --page ")[1].split()[0]

    broker.start()
    until(lambda: server.run_ctl(*find, "--page", page).returncode == 0, 20, "the shard is back")

    lines = (begin + rest).decode().splitlines() + server.run_ctl(*find, "--page", page).stdout.splitlines()
    same((len(lines), len({json.loads(line)["messageId"] for line in lines})), (total, total))
