"""A team looks after its own topics and groups with the right `manage`, and sees nothing of the others."""

import itertools
import json
from collections.abc import Callable
from typing import Any

import grpc_calls
from console_client import LISTEN, PATHS, SECRET, WRITABLE, Api, bodies, encoded, message
from dead_letter_views import let_die
from denials import NOT_ALLOWED, as_user
from harness import Context, Server, case, check, same, until
from insight import consuming
from message_health import PARKS_SOON, park_transaction

Json = dict[str, Any]
# Says whether the call was allowed, and gives the whole answer or refusal as a text.
Call = Callable[[str, Json], tuple[bool, str]]

IN_USE = 4
OWN = 'manage: {topics: ["invoices*"], groups: ["billing*"]}'
# The cases prepare everything without credentials. Each name of the other team has "rival" in it.
USERS = f"""
anonymous: {{admin: true, pub: ["*"], sub: ["*"], groups: ["*"]}}
users:
  team: {{secret: {SECRET}, {OWN}, pub: ["invoices*"], sub: ["invoices*", orders], groups: ["billing*"]}}
  clerk: {{secret: {SECRET}, {OWN}}}
  denied: {{secret: {SECRET}, {OWN}, pub: ["*"], sub: ["*"], deny: {{sub: [salaries], groups: [billing-secret]}}}}
  support: {{secret: {SECRET}, view: true, sub: ["*"], deny: {{sub: [salaries]}}}}
  fulmar: {{secret: {SECRET}, service: true}}
"""

TOPIC, GROUP = {"topic": "rival-news"}, {"group": "rival-readers"}
LETTERS = [GROUP, {"group": "billing", "progressNamespace": "rival"}]
SUBSCRIPTIONS = [{**GROUP, "topic": "invoices"}, {"group": "billing", **TOPIC}]
FINDS = [TOPIC, {"topic": "%DLQ%rival-readers"}, {"topic": "%RETRY%rival-readers"}]
DELETED = [{"name": "rival-old"}, {"name": "rival-gone", "isGroup": True}]
# Every method must be here, with requests that the team may not make.
REFUSED: dict[str, list[Json]] = {
    "CreateTopic UpdateTopic": [{"topic": {"name": "rival-news"}}, {"topic": {"name": "orders"}}],
    "CreateGroup UpdateGroup": [{"group": {"name": "rival-readers"}}],
    "DescribeTopic ExplainTopic": [{"name": "rival-news"}, {"name": "%DLQ%rival-readers"}],
    "DescribeGroup ExplainGroup DeleteGroup": [{"name": "rival-readers"}],
    "DeleteTopic": [{"name": "rival-news"}, {"name": "orders"}, {"name": "%DLQ%rival-readers"}],
    "Purge": DELETED,
    "Undelete": [
        *DELETED,
        {"name": "rival-old", "newName": "invoices-2"},
        {"name": "invoices-old", "newName": "rival-news", "takeName": True},
        {"name": "invoices-old", "newName": "%DLQ%billing-2"},
        {"name": "billing-gone", "isGroup": True, "newName": "rival-readers", "takeName": True},
    ],
    "ResetGroupOffset PreviewReset": [{**names, "earliest": True} for names in (GROUP, *SUBSCRIPTIONS)],
    "CreateSubscription SetSubscriptionFilters": SUBSCRIPTIONS,
    "DeleteSubscription": SUBSCRIPTIONS[:1],
    "ListSubscriptions ListDeliveries ListClients": [GROUP],
    "SettleDeliveries": [GROUP, {"group": "billing", "action": "DEAD_LETTER", "deliveries": [TOPIC]}],
    "RetryDeadLetters PreviewRetryDeadLetters DismissDeadLetters": LETTERS,
    "RedriveDeadLetters PreviewRedriveDeadLetters": [*LETTERS, {"source": TOPIC, "to": "invoices"}],
    "FindMessages": FINDS,
    "SearchMessages": [{"find": one} for one in FINDS],
    "TraceMessage SearchTraces": [{**one, "messageId": "first"} for one in FINDS],
    "ListTransactions SearchTransactions": [TOPIC],
    "GetHistory": [TOPIC, GROUP, {}],
    "ListChannels": [TOPIC, {"topic": "invoices", **GROUP}],
    "GetClusterStatus ListReplicas GetAccess ResolveTransaction DisconnectClient ChangeReplicas TransferLeader": [{}],
    "DrainShard DrainNode SetLogLevel FinalizeCluster ResumeRetention AcceptLoss ForwardRetry Report": [{}],
    "ListTopics ListGroups ListDeleted RankTopics RankGroups GetHealth GetDefinitionsFile GetCaller": [],
}
# An administrator's answer to each of these has a name of the other team. The team's has the third text instead.
NARROWED: list[tuple[str, Json, str]] = [
    ("ListTopics", {}, "%DLQ%billing"),
    ("ListGroups", {}, "billing"),
    ("ListDeleted", {}, "billing-gone"),
    ("ListSubscriptions", {}, "orders"),
    ("ListSubscriptions", {"topic": "invoices"}, "billing"),
    ("RankTopics", {}, "invoices"),
    ("RankTopics", {"filter": "%"}, "%DLQ%billing"),
    ("RankGroups", {}, "billing"),
    ("RankGroups", {"order": "DEAD_LETTERS"}, "billing"),
    ("DescribeTopic", {"name": "invoices"}, "of another team"),
    ("ExplainTopic", {"name": "invoices"}, "billing"),
    ("ExplainTopic", {"name": "orders"}, "billing"),
    ("GetHealth", {}, "dead_letters"),
    ("GetDefinitionsFile", {}, "billing"),
    ("ListClients", {}, "billing"),
    ("FindMessages", {"key": "k"}, "%DLQ%billing"),
    ("SearchMessages", {"find": {"messageId": "first"}}, "%DLQ%billing"),
    ("TraceMessage", {"messageId": "first"}, "billing"),
    ("SearchTraces", {"messageId": "first", "topic": "invoices"}, "billing"),
    ("ListTransactions", {}, "invoices-open"),
    ("SearchTransactions", {}, "invoices-open"),
]


def with_users(context: Context) -> str:
    return f"--security.acl={context.write('users.yaml', USERS)}"


def with_two_teams(server: Server) -> Api:
    """Each team has a dead letter from invoices, an open transaction, and something deleted."""
    api = Api(server)
    for topic in ("invoices", "orders", "rival-news", "invoices-old", "rival-old"):
        api.topic(topic)
    for topic in ("invoices", "orders", "rival-news"):
        api.store([message(topic, f"of {topic}", messageId="first", keys=["k"])])
    for topic in ("invoices-open", "rival-open"):
        api.topic(topic, "TRANSACTION")
        api.send(topic, "half", messageType="TRANSACTION")
    for group in ("billing", "rival-readers"):
        api("CreateGroup", group={"name": group})
        let_die(server, "invoices", group, 1)
        api("CreateSubscription", group=group, topic="orders")
    api.group("rival-ordered", "invoices", order="DELIVERY_ORDER_FIFO")
    api.group("rival-suspended", "rival-news", suspended=True)
    for group in ("billing-gone", "rival-gone"):
        api("CreateGroup", group={"name": group})
        api("DeleteGroup", name=group)
    for topic in ("invoices-old", "rival-old"):
        api("DeleteTopic", name=topic)
    return api


def over_http(server: Server, user: str | None) -> Call:
    def call(method: str, request: Json) -> tuple[bool, str]:
        answer = Api(server, user).request(method, json.dumps(request))
        is_internal = method in ("ForwardRetry", "Report")
        return answer.status != (404 if is_internal else 403), answer.body.decode()

    return call


def over_grpc(server: Server, user: str | None) -> Call:
    def call(method: str, request: Json) -> tuple[bool, str]:
        metadata = grpc_calls.signature(user, SECRET) if user else {}
        answers, error = grpc_calls.call(server, PATHS[method][1:], request, metadata)
        is_missing = method == "Report" and server.role == "registry"
        return "lacks the right" not in error and not is_missing, json.dumps(answers) + error

    return call


def check_sees_nothing_of_rival(team: Call, administrator: Call) -> None:
    same(set(" ".join(REFUSED).split()), set(PATHS) - {"SendMessage"}, "the methods that this case tries")
    before = administrator("GetDefinitionsFile", {}), administrator("ListDeleted", {})
    for methods, requests in REFUSED.items():
        for method, request in itertools.product(methods.split(), requests):
            allowed, text = team(method, request)
            check(not allowed, method, request, "was not refused:", text)
            for name in ("rival-news", "rival-readers", "rival-old", "rival-gone", "rival%"):
                if name.rstrip("%") in json.dumps(request):
                    text = text.replace(name, "")
            check("rival" not in text, method, request, text)
    same((administrator("GetDefinitionsFile", {}), administrator("ListDeleted", {})), before, "after the refusals")
    for method, request, own in NARROWED:
        until(lambda: "rival" in administrator(method, request)[1], 30, f"{method} has something to hide")  # noqa: B023
        text = team(method, request)[1]
        check("rival" not in text and own in text, method, request, text)
    allowed, text = team("UpdateTopic", {"topic": {"name": "invoices", "queues": 2}})
    check(allowed and "of another team" in text and "rival" not in text, "a change that would break an order:", text)


@case("teams: no method shows or changes what another team has, through the console's API", gate=True)
def _(context: Context) -> None:
    server = context.server(with_users(context), LISTEN, WRITABLE)
    with_two_teams(server)
    with consuming(server, "orders", "billing"), consuming(server, "orders", "rival-readers"):
        until(lambda: "billing" in json.dumps(Api(server)("ListClients")), 30, "the team's consumer has come")
        check_sees_nothing_of_rival(over_http(server, "team"), over_http(server, None))

        team = Api(server, "team")
        groups = team("RankGroups")
        totals = groups["totals"]
        same((groups["total"], totals["topics"], totals["waitingDeadLetters"]), (1, 2, "1"), "totals")
        same(totals["lag"], groups["groups"][0]["backlog"]["lag"], "the total lag")
        same(team("ListClients", filter="rival")["clients"], [], "a filter finds no other team's client")
    same([team("ExplainTopic", name=topic)["figures"]["groups"] for topic in ("invoices", "orders")], [3, 1], "readers")
    same(team("ExplainTopic", name="invoices")["figures"]["lag"], "0", "the lag of its own groups")
    same(set(team("GetHistory", topic="invoices")["history"]["lag"]), {"NaN"}, "the lag of all groups")
    check("rival-readers" in json.dumps(Api(server, "support")("ListGroups")), "the right view shows all groups")
    Api(server, "support")("UpdateGroup", group={"name": "billing"}, status=403)


@case("teams: the same holds over gRPC, at a registry and on a broker's own port")
def _(context: Context) -> None:
    acl = with_users(context)
    offset = context.server(acl, role="offset")
    flags = ["--registry.route_mode=gateway", f"--registry.offset_endpoints={offset.endpoint}", LISTEN, WRITABLE]
    registry = context.server(acl, *flags, role="registry")
    flags = [f"--broker.offset_endpoints={offset.endpoint}", f"--broker.registries={registry.endpoint}"]
    broker = context.server(acl, *flags, role="broker")
    until(lambda: any(shard["serving"] for shard in registry.cluster()["shards"]), 30, "the broker serves")
    with_two_teams(registry)
    with consuming(registry, "orders", "billing"), consuming(registry, "orders", "rival-readers"):
        until(lambda: "billing" in json.dumps(Api(registry)("ListClients")), 30, "the team's consumer has come")
        for server in (registry, broker):
            check_sees_nothing_of_rival(over_grpc(server, "team"), over_grpc(server, None))
    same(over_grpc(offset, "team")("DeleteGroup", {"name": "rival-readers"})[0], False, "at the offset service")
    team = as_user(context, "team")
    check("1 redriven" in registry.ctl("dlq", "redrive", "billing", *team), "a redrive through the registry")
    Api(registry, "team")("ResetGroupOffset", group="billing", earliest=True)
    check("this broker answers only" in broker.run_ctl("group", "top", *team).stderr, "a broker says that it is one")


@case("teams: the everyday jobs work through fulmarctl, and the changes are in the audit log", gate=True)
def _(context: Context) -> None:
    server = context.server(with_users(context), LISTEN, WRITABLE)
    api = with_two_teams(server)
    user = as_user(context, "team")

    def ctl(line: str, status: int = 0) -> str:
        done = server.run_ctl(*user, *line.split())
        said: str = done.stdout + done.stderr
        check(done.returncode == status and "rival" not in said and "lacks the right" not in said, line, said)
        return said

    for look in ("topic list", "topic top", "topic describe invoices", "subscription list --group billing"):
        check("invoices" in ctl(look), look)
    for look in ("group list", "group top", "group describe billing", "topic groups invoices", "group deleted"):
        check("billing" in ctl(look), look)
    for look in (
        "group why billing",
        "client list",
        "transaction list",
        "message trace first",
        "topic describe orders",
    ):
        ctl(look)
    ctl(f"apply {context.write('own.yaml', server.ctl('export', *user))}")
    check("manage-groups:billing*" in ctl("cluster access"), "the team is told its rights")

    ctl("topic create invoices-eu")
    ctl("topic update invoices-eu --retention-time 1h")
    ctl("group create billing-eu")
    ctl("group update billing-eu --max-attempts 3")
    ctl("subscription create billing-eu orders")
    ctl("subscription update billing-eu orders --tag paid")
    ctl("subscription delete billing-eu orders")
    api("CreateSubscription", group="rival-readers", topic="invoices-eu")
    check("invoices-eu" not in ctl("subscription list --unread"), "a topic that only another team reads")
    check("1 group(s) of other teams" in ctl("topic delete invoices-eu", IN_USE), "a topic that another team reads")
    check("1 group(s) of other teams" in ctl("topic delete invoices-eu --force"), "the warning")
    for line in ("topic undelete invoices-eu --as invoices-us", "group delete billing-eu", "group purge billing-eu"):
        ctl(line)

    ctl("group suspend billing")
    same(api.figures("billing")["suspended"], True)
    ctl("group resume billing")
    api.send("invoices", "second", "third")
    let_die(server, "invoices", "billing", 2)
    same(ctl("dlq list billing").count("waiting"), 3, "dead letters")
    check("third" in ctl("dlq export billing"), "their bodies")
    check("1 retried" in ctl("dlq retry billing --max 1"), "a retry")
    same([one["body"] for one in server.receive("invoices", "billing", 1)], ["of invoices"], "what was retried")
    check("1 redriven" in ctl("dlq redrive billing --max 1 --to invoices"), "a redrive")
    same([one["body"] for one in server.receive("invoices", "billing", 1)], ["second"], "what was redriven")
    check("1 dismissed" in ctl("dlq dismiss billing"), "the rest")
    check("4 messages would come again" in ctl("group reset-offset billing --topic invoices --to earliest --dry-run"))
    ctl("group reset-offset billing --topic invoices --to earliest")
    same(len(server.receive("invoices", "billing", 4)), 4, "a replay")

    same([event for event in server.events() if event["event"] == "access_denied"], [], "calls on the side")
    audited = {event["method"].rpartition("/")[2] for event in api("GetAccess")["events"] if event["user"] == "team"}
    check({"UpdateGroup", "DeleteTopic", "RetryDeadLetters", "ResetGroupOffset"} <= audited, audited)

    ctl("topic create invoices-asia")
    check("invoices-asia" in server.run_ctl(*user, "doctor").stdout, "the doctor names a topic that nobody reads")
    api("CreateSubscription", group="rival-readers", topic="invoices-asia")
    until(lambda: "invoices-asia" not in server.run_ctl(*user, "doctor").stdout, 30, "it counts the other team's group")


@case("teams: managing gives no message and no topic that the user has no right to, and denials win", gate=True)
def _(context: Context) -> None:
    server = context.server(with_users(context), LISTEN, WRITABLE)
    api = with_two_teams(server)
    api.topic("salaries")
    api.store([message("salaries", "of salaries", {"sum": "9999"}, messageId="wage", keys=["k"])])
    let_die(server, "salaries", "billing", 1)
    team, clerk, denied, support = (Api(server, user) for user in ("team", "clerk", "denied", "support"))
    letters = "%DLQ%billing"

    # The group reads salaries, and the team may not.
    check("salaries" in team("ResetGroupOffset", group="billing", earliest=True, status=403)["message"], "a replay")
    clerk("FindMessages", topic="invoices", status=403)
    clerk("Undelete", name="invoices-old", newName="invoices-new", status=403)
    same(bodies(clerk("FindMessages", key="k")), ["of salaries", "of invoices"], "dead letters need no `sub`")
    for to in ("", "rival-news"):
        results = clerk("RedriveDeadLetters", group="billing", to=to)["results"]
        same([one["outcome"] for one in results], ["RETRY_OUTCOME_REFUSED"] * 2, "a redrive without `pub`")
    same([len(api("FindMessages", topic=one)["messages"]) for one in ("invoices", "rival-news")], [1, 1], "messages")

    for user in (denied, support):
        same(bodies(user("FindMessages", topic=letters)), ["of invoices"], "the dead letters that are shown")
        same(user("SearchMessages", find={"messageId": "wage"})["found"]["messages"], [])
        same(user("TraceMessage", messageId="wage")["traces"], [])
        user("SearchMessages", find={"topic": letters}, bodyContains=encoded("sal"), status=403)
    denied("RedriveDeadLetters", group="billing", to="invoices", status=403)
    denied("PreviewRetryDeadLetters", group="billing", properties={"sum": "9999"}, status=403)
    for method in ("PreviewRetryDeadLetters", "PreviewRedriveDeadLetters", "DismissDeadLetters"):
        text = json.dumps(denied(method, group="billing"))
        check("wage" in text and "9999" not in text, method, text)
    denied("CreateGroup", group={"name": "billing-secret"}, status=403)
    check("%DLQ%rival" not in json.dumps(denied("FindMessages", key="k")), "`sub` on all topics")
    denied("FindMessages", topic="%DLQ%rival-readers", status=403)


@case("teams: the health counts only the team's own parked transactions")
def _(context: Context) -> None:
    server = context.server(with_users(context), LISTEN, WRITABLE, *PARKS_SOON)
    team = Api(server, "team")

    park_transaction(server, "rival-open")
    same(team("GetHealth")["problems"], [], "with another team's transaction")
    (parked,) = Api(server)("ListTransactions")["transactions"]
    Api(server)("ResolveTransaction", id=parked["id"], resolution="RESOLUTION_ROLLBACK")
    park_transaction(server, "invoices-open")

    same([one["code"] for one in team("GetHealth")["problems"]], ["parked_transactions"], "with its own")


@case("teams: a page of subscriptions never ends with another team's group")
def _(context: Context) -> None:
    server = context.server(with_users(context), LISTEN, WRITABLE)
    api = Api(server)
    topics = [f"t{number}" for number in range(30)]
    for topic in topics:
        api.topic(topic)
    for group in [f"a-rival-{number}" for number in range(18)] + ["billing", "rival"]:
        api("CreateGroup", group={"name": group})
        for topic in topics:
            api("CreateSubscription", group=group, topic=topic)

    pages = [Api(server, "team")("ListSubscriptions")]
    while pages[-1]["nextPage"]:
        pages.append(Api(server, "team")("ListSubscriptions", page=pages[-1]["nextPage"]))

    same(sum(len(page["subscriptions"]) for page in pages), len(topics), "the team's subscriptions")
    check("rival" not in json.dumps(pages), pages)


@case("teams: fulmarctl acl makes, shows and asks about users who manage and create")
def _(context: Context) -> None:
    server = context.server()
    options = ["--manage-topic", "invoices*", "--manage-group", "billing*", "--create"]
    file = context.write("acl.yaml", "users:\n" + server.ctl("acl", "new-user", "team", *options))

    check("create manage-topics:invoices* manage-groups:billing*" in server.ctl("acl", "show", file), "the table")
    same(server.json("acl", "show", file)[0]["manage"], {"topics": ["invoices*"], "groups": ["billing*"]})
    server.ctl("acl", "ask", file, "team", "--manage-topic", "invoices", "--manage-group", "billing-eu", "--create")
    for option in ("--manage-topic", "--manage-group"):
        server.ctl("acl", "ask", file, "team", option, "orders", status=NOT_ALLOWED)
