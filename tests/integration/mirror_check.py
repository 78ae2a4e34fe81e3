"""`fulmar mirror check` with a stand-in for RocketMQ, and a real Fulmar that takes what it writes."""

import json
import stat

from harness import case, check, free_address, same, until
from mirror_moves import StandIn, mirroring, succeeds

USAGE = 2
SETTINGS = {
    "brokerClusterName": "ShopCluster",
    "messageDelayLevel": "1s 5s 10s 90s 1d",
    "fileReservedTime": 168,
    "transactionTimeOut": 9000,
    "transactionCheckInterval": 60000,
    "transactionCheckMax": 5,
    "timerMaxDelaySec": 20 * 365 * 86400,
    "autoCreateTopicEnable": "false",
    "autoCreateSubscriptionGroup": "false",
    "defaultTopicQueueNums": 2,
}
PLAIN_ACL = """\ufeff# 用户\r
accounts:\r
  - accessKey: reporter\r
    secretKey: hush#12\r
    defaultTopicPerm: PUB\r
    topicPerms:\r
      - salaries=DENY  # 工资\r
  - {accessKey: operator, secretKey: hush-hush, admin: true}\r
"""


def checked(context, source, *flags):
    """Returns the result, after making sure that the exit code fits it and that no secret is printed."""
    flags = [*([f"--mirror.source.endpoints={source.endpoint}"] if source else []), *flags]
    text, done = (context.run_fulmar("mirror", "check", *flags, "--output", form) for form in ("text", "json"))
    check(done.stdout and "hush" not in text.stdout + text.stderr + done.stdout + done.stderr, text, done)
    said = json.loads(done.stdout)
    same((text.returncode, done.returncode), (1, 1) if said["decisions"] else (0, 0), text)
    check(all(f"[{one['id']}] {one['text']}" in text.stdout for one in said["decisions"]), text)
    return said


def ids(findings):
    return sorted({one["id"] for one in findings})


def signed(context, user, secret):
    return "--access-key", user, "--secret-file", context.write(f"{user}.secret", secret)


@case("mirror check: with the files that it writes, the mirror finds no difference", gate=True)
def _(context):
    with StandIn() as source:
        source.settings = SETTINGS | {"traceTopicEnable": "true"}
        source.topic("orders", 3, attributes={"message.type": "FIFO"}, order=True)
        source.topic("null", attributes={"message.type": "NORMAL"})
        policy = {"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [1, 1, 1500, 86_400_000]}}
        source.groups["g"] |= {"consumeMessageOrderly": True, "retryMaxTimes": 999, "groupRetryPolicy": policy}
        source.groups["p" * 120] = {"groupName": "p" * 120, "consumeEnable": False}

        said = checked(context, source, "--write", "out")
        same((ids(said["settings"]), said["decisions"]), (sorted(SETTINGS), []), "findings")
        applied, mirrored = context.server("--config", "out/fulmar.yaml"), context.server()
        applied.ctl("apply", context.dir / "out/definitions.yaml")
        for server, wanted in ((applied, []), (mirrored, sorted(one["text"] for one in said["settings"]))):
            with mirroring(context, source, server, data := f"--mirror.data=mirror-{server.number}"):
                same(json.loads(succeeds(context, data, "--output", "json"))["differences"], wanted, "differences")

    applied.ctl("topic", "delete", "RMQ_SYS_TRACE_TOPIC")
    same(applied.ctl("export"), mirrored.ctl("export"), "the definitions that the mirror makes by itself")


@case("mirror check: each thing that cannot move is left to decide, until it is accepted", gate=True)
def _(context):
    with StandIn() as source, StandIn() as other:
        source.brokers["b"] = other
        source.settings = {"maxMessageSize": 8 << 20, "enableLmq": "true", "messageDelayLevel": "1s"}
        source.settings |= {"transactionTimeOut": 1, "messageStorePlugIn": "hush", "aclEnable": "true"}
        other.settings = {"messageDelayLevel": "2s", "fileReservedTime": 100}
        source.topic("closed", perm=4)
        source.topic("lite", attributes={"message.type": "LITE"})
        source.topic("wide", 1025)
        source.groups |= {"n" * 121: {}, "tries": {"retryMaxTimes": 1000, "retryQueueNums": 0}}
        other.groups["g"]["consumeMessageOrderly"] = True
        source.producers = {
            "old": [{"language": "JAVA", "version": 252}],
            "new": [{"language": "JAVA", "version": 273}],
        }
        source.consumers["g"] = {
            "connectionSet": [{"language": "DOTNET", "version": 413}],
            "messageModel": "BROADCASTING",
            "subscriptionTable": {"closed": {"topic": "closed", "classFilterMode": True}},
        }
        mode = {"topic": "closed", "consumerGroup": "g", "mode": "POP"}
        source.bodies[402] = {"messageRequestModeMap": {"closed": {"g": mode}}}

        left = ids(checked(context, source, "--write", "out")["decisions"])

        wanted = "maxMessageSize enableLmq messageDelayLevel transactionTimeOut messageStorePlugIn aclEnable "
        wanted += "topic:closed:perm topic:lite:channels topic:wide:queues producer:old:client "
        wanted += f"group:{'n' * 121}:name group:tries:retryMaxTimes group:tries:retryQueueNums group:g:brokers "
        wanted += "group:g:pop consumer:g:client consumer:g:broadcast consumer:g:filter"
        same(left, sorted(wanted.split()), "decisions")
        accepted = [f"--accept={one}" for one in left if not one.startswith("topic:")]
        same(len(checked(context, source, *accepted)["decisions"]), 3, "what is not accepted")
        same(checked(context, source, *accepted, "--accept=topic:*")["decisions"], [], "decisions")

    server = context.server("--config", "out/fulmar.yaml")
    check(server.run_ctl("topic", "list").returncode != 0, "without RocketMQ's users, everybody is admitted")


@case("mirror check: converted users keep their secrets and refusals, in a file that only its owner reads", gate=True)
def _(context):
    files = ["--plain-acl", context.write("plain_acl.yml", PLAIN_ACL), "--write", "out"]
    with StandIn() as source:
        same(ids(checked(context, source, *files)["decisions"]), ["aclEnable"], "with a file that RocketMQ ignores")
        source.settings = {"aclEnable": "true"}
        secret = f"--mirror.source.secret_file={context.write('secret', 'hush-hush')}"
        stranger = checked(context, source, *files, "--mirror.source.access_key=stranger", secret)
        same(ids(stranger["decisions"]), ["plain_acl.yml"], "with a file that lacks the check's own user")
        same(checked(context, source, *files)["decisions"], [], "decisions")

    server, users = context.server("--config", "out/fulmar.yaml"), context.dir / "out/users.yaml"
    same(stat.S_IMODE(users.stat().st_mode), 0o600, "the mode")
    operator, reporter = signed(context, "operator", "hush-hush"), signed(context, "reporter", "hush#12")
    server.ctl(*operator, "apply", context.dir / "out/definitions.yaml")
    server.ctl(*operator, "send", "salaries", "a")
    server.ctl(*reporter, "send", "results", "a")
    check("lacks the right" in server.run_ctl(*reporter, "send", "salaries", "a").stderr, "the denial")

    users.write_text(edited := users.read_text() + "anonymous: {pub: [news]}\n")
    check("users.yaml has been edited" in context.fulmar("mirror", "check", *files, status=1), "a later run")
    same(users.read_text(), edited, "the edited file")


@case("mirror check: it keeps edited files, and writes what is new beside them", gate=True)
def _(context):
    definitions, beside = context.dir / "out/definitions.yaml", context.dir / "out/definitions.yaml.new"
    with StandIn() as source:
        source.topic("t")
        checked(context, source, "--write", "out")
        definitions.write_text(edited := definitions.read_text().replace("queues: 1", "queues: 8"))

        said = checked(context, source, "--write", "out")
        same((said["kept"], said["written"], said["decisions"]), (["out/definitions.yaml"], ["out/fulmar.yaml"], []))

        source.topic("newer", perm=4)
        said = checked(context, source, "--write", "out")
        same(ids(said["decisions"]), ["edited:definitions.yaml", "topic:newer:perm"], "decisions")
        same(definitions.read_text(), edited, "the edited file")

        definitions.write_text(beside.read_text().replace("queues: 1", "queues: 8"))
        same(ids(checked(context, source, "--write", "out")["decisions"]), ["topic:newer:perm"], "after the merge")
    check(not beside.exists(), "the new text stays beside the file")


@case("mirror check: what a proxy may check is a decision, and its users are converted", gate=True)
def _(context):
    entry = {"resource": "Topic:news", "actions": ["Pub"], "decision": "Allow"}
    with StandIn() as source:
        source.settings = {"enableControllerMode": "false", "authenticationEnabled": "false"}
        same(ids(checked(context, source)["decisions"]), ["proxy"], "without users")

        source.settings |= {"authenticationMetadataProvider": "Local", "authorizationMetadataProvider": "Local"}
        source.bodies[3005] = [{"username": "writer", "password": "hush-hush", "userType": "Normal"}]
        source.bodies[3010] = [{"subject": "User:writer", "policies": [{"policyType": "Custom", "entries": [entry]}]}]
        said = checked(context, source, "--write", "out")
        same((said["users"], ids(said["decisions"])), (1, ["proxy"]), "with users that the brokers only store")

    server, writer = context.server("--config", "out/fulmar.yaml"), signed(context, "writer", "hush-hush")
    server.ctl(*writer, "send", "news", "a")
    for sender in ([], writer):
        check(server.run_ctl(*sender, "send", "salaries", "a").returncode != 0, sender, "may send")


@case("mirror check: retry settings that classic consumers have ignored are left out, and left to decide", gate=True)
def _(context):
    policy = {"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [1000] * 18}}
    settings = {"classic": {"retryMaxTimes": 2}, "quick": {"groupRetryPolicy": policy}, "grpc": {"retryMaxTimes": 2}}
    settings["new"] = {"retryMaxTimes": 2}
    with StandIn() as source:
        source.topic("t")
        source.groups |= {name: {"groupName": name} | its for name, its in settings.items()}
        source.groups["g"]["retryMaxTimes"] = 16
        source.positions = {f"t@{name}": {0: 0} for name in source.groups}
        source.positions |= {f"%RETRY%{name}@{name}": {0: 0} for name in ("classic", "quick", "g")}
        del source.positions["t@new"]  # Its consumer is connected, and has saved no offset yet.
        source.consumers["new"] = {
            "connectionSet": [{"language": "JAVA", "version": 413}],
            "subscriptionTable": {topic: {"topic": topic} for topic in ("t", "%RETRY%new")},
        }

        said = checked(context, source, "--write", "out")
        applied, mirrored = context.server(), context.server()
        applied.ctl("apply", context.dir / "out/definitions.yaml")
        with mirroring(context, source, mirrored):
            succeeds(context)

    same(ids(said["decisions"]), [f"group:{name}:retries" for name in sorted(settings)], "decisions")
    for server in (applied, mirrored):
        groups = {name: server.json("group", "describe", name) for name in source.groups}
        same(
            {name: one["maxAttempts"] for name, one in groups.items()},
            {"g": 17, "classic": 17, "quick": 17, "new": 17, "grpc": 3},
        )
        same(groups["quick"]["retryDelaysSeconds"], groups["g"]["retryDelaysSeconds"], "the delays")


@case("mirror check: it names topics with requests, and so does the mirror after a restart")
def _(context):
    server = context.server()
    with StandIn() as source:
        for name in ("questions", "news"):
            source.topic(name, 2)
            source.send(name, "ab")
        source.send("questions", "c", queue=1, REPLY_TO_CLIENT="asker")

        same(ids(checked(context, source)["decisions"]), ["topic:questions:requests"], "decisions")
        with mirroring(context, source, server):
            succeeds(context)
            folder = context.dir / "fulmar-mirror/topics"
            until(lambda: any("requests" in file.read_text() for file in folder.glob("*.json")), 60, "the checkpoint")
        with mirroring(context, source, server):
            said = succeeds(context)

    same([line.split(":")[0] for line in said.splitlines() if "it has requests" in line], ["questions"], said)


@case("mirror check: users that the brokers store are converted, and those on which brokers differ are left to decide")
def _(context):
    users = {name: {"username": name, "password": "hush-hush"} for name in ("same", "changed", "partial")}
    with StandIn() as source, StandIn() as other:
        source.brokers["b"] = other
        source.settings = other.settings = {"authenticationEnabled": "true"}
        source.bodies[3005] = list(users.values())
        other.bodies[3005] = [users["same"], users["changed"] | {"password": "hush-hush-2"}]

        said = checked(context, source)

    same((said["users"], ids(said["decisions"])), (3, ["user:changed:twice", "user:partial:brokers"]), "the result")


@case("mirror check: what it could not read or understand is no success", gate=True)
def _(context):
    for option in ("--broker-conf", "--plain-acl"):
        error = context.fulmar(
            "mirror", "check", option, context.write("f", "# 空\r\n"), "--write", "out", status=USAGE
        )
        check("f:1: the file is empty" in error and not (context.dir / "out").exists(), error)
    check("names no server" in context.fulmar("mirror", "check", status=USAGE), "without anything to check")
    nobody = f"--mirror.source.endpoints={free_address()}"
    check("does not answer" in context.fulmar("mirror", "check", nobody, status=1), "without RocketMQ")

    conf = ["--broker-conf", context.write("broker.conf", "fileReservedTime=168\nmaxMessageSize=1 # hush\n")]
    alone = checked(context, None, *conf)
    same((ids(alone["settings"]), ids(alone["decisions"])), (["fileReservedTime"], ["broker.conf:2", "cluster"]))
    with StandIn() as source:
        source.settings = {"fileReservedTime": 72}
        same(ids(checked(context, source, *conf)["decisions"]), ["broker.conf:1", "broker.conf:2"], "decisions")
        source.settings["authenticationEnabled"] = "true"
        error = context.run_fulmar("mirror", "check", f"--mirror.source.endpoints={source.endpoint}")
        check(error.returncode != 0 and "of its users" in error.stderr, error)
