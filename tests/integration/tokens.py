"""Tokens of issuers, and quotas of users, as operators and plain gRPC programs meet them."""

import hmac
import json
import os
import shutil
import ssl
import subprocess
import time

import console_client
import message_client
from classic_port import Connection
from harness import ROOT, SMALL_SEGMENTS, Server, Skip, case, check, free_address, same, until
from issuers.oidc_provider import OidcProvider
from issuers.own import OwnIssuer, encoded

SECRET = "a-secret-of-the-tests"
SHOP = {"when": {"sub": "app"}, "pub": ["orders"], "sub": ["orders"], "groups": ["billing"], "create": True}
BOSS = {"when": {"groups": "operators"}, "admin": True}
NOT_ALLOWED = 6


def flags_for(context, issuer, *rules, entry=None, **users):
    """Of a server whose certificate is that of the issuer. `entry`: more keys for the issuer."""
    file = {"users": {"fulmar": {"secret": SECRET, "service": True}, **users}}
    acl = context.write("acl.yaml", json.dumps(file | {"issuers": {"company": issuer.entry(*rules, **(entry or {}))}}))
    return [f"--security.acl={acl}", f"--server.tls.certificate={issuer.certificate}", f"--server.tls.key={issuer.key}"]


class Holder:
    """Whoever has a token."""

    def __init__(self, server, issuer, token):
        self.server, self.token, self.authority = server, token, issuer.certificate
        file = server.context.write(f"token-{server.context.next_number()}", token + "\n")
        self.flags = ["--tls", "--ca", self.authority, "--token-file", file]

    def ctl(self, *arguments, **options):
        return self.server.ctl(*arguments, *self.flags, **options)

    def refusal(self):
        return self.ctl("cluster", "access", status=NOT_ALLOWED)

    def grpcurl(self, method, tls=True):
        """The call reads its requests from the process's input."""
        program = shutil.which("grpcurl", path=f"{ROOT}/build/tools/bin:{os.environ['PATH']}")
        if program is None:
            raise Skip("grpcurl is not installed (tools/install-deps grpcurl)")
        headers = ["-H", f"authorization: Bearer {self.token}", "-H", "x-mq-client-id: plain"]
        way = ["-cacert", self.authority] if tls else ["-plaintext"]
        command = [program, *way, "-max-time", "40", *headers, "-d", "@", self.server.endpoint, method]
        pipe = subprocess.PIPE
        return subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True)


def sends_and_receives(app):
    app.ctl("send", "orders", "an order")
    check("an order" in app.ctl("receive", "orders", "--group", "billing", "--ack", "--wait", "10s"), "it did not come")
    check("lacks the right 'pub" in app.ctl("send", "other", "x", status=NOT_ALLOWED), "another topic")


def cluster_with(context, issuer, flags):
    """Returns its registry, which passes all calls on, and its broker."""
    offset, registry = free_address(), free_address()
    flags = [*flags, f"--server.tls.authority={issuer.certificate}"]
    context.server(*flags, role="offset", endpoint=offset)
    gateway = context.server(*flags, f"--registry.offset_endpoints={offset}", role="registry", endpoint=registry)
    peers = [f"--broker.offset_endpoints={offset}", f"--broker.registries={registry}"]
    broker = context.server(*flags, *peers, role="broker")
    boss = Holder(gateway, issuer, issuer.token("ada", groups=["operators"]))
    until(lambda: gateway.run_ctl("cluster", "status", *boss.flags).returncode == 0, 20, "the cluster serves")
    return gateway, broker


@case("tokens: a token gives the rights of its rules to fulmarctl and the HTTP API, and appears nowhere", gate=True)
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        flags = flags_for(context, issuer, SHOP, BOSS, old={"secret": SECRET, "pub": ["orders"]})
        server = context.server(*flags, console_client.LISTEN, console_client.WRITABLE, "--logging.level=debug")
        app, boss = (Holder(server, issuer, one) for one in (issuer.token(), issuer.token("ada", groups=["operators"])))

        sends_and_receives(app)
        server.ctl(
            "--access-key", "old", "--secret-file", context.write("secret", SECRET), "send", "orders", "as before"
        )
        check("You are company/app." in app.ctl("cluster", "access"), "who the caller is")
        app.ctl("topic", "create", "more", status=NOT_ALLOWED)
        console_client.Api(server, headers={"Authorization": f"Bearer {boss.token}"}).topic("more")
        console_client.Api(server, headers={"Authorization": f"Bearer {app.token}"})("ListTopics", status=403)

        access = boss.ctl("cluster", "access", json_output=True)
        changes = [(event["user"], event["method"].rsplit("/")[-1]) for event in access["events"]]
        check(("company/ada", "CreateTopic") in changes and "company/app" not in dict(changes), changes)
        same([(one["name"], one["hasKeys"]) for one in access["issuers"]], [("company", True)])

        bundle = context.dir / "bundle.json"
        boss.ctl("support-bundle", bundle, "--log", server.log)
        shown = bundle.read_text() + server.text() + server.http("/metrics")[1] + json.dumps(access)
        for part in (*app.token.split(".")[1:], *boss.token.split(".")[1:]):
            check(part not in shown, "a part of a token is shown")


@case("tokens: each kind of bad token is refused, and its holder and the log are told why")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer, OwnIssuer(context.dir / "stranger") as stranger:
        server = context.server(*flags_for(context, issuer, SHOP))
        claims = issuer.token().split(".")[1].encode()
        as_secret = encoded({"alg": "HS256", "kid": issuer.signing}) + b"." + claims
        as_secret += b"." + encoded(hmac.digest(json.dumps(issuer.published[0]).encode(), as_secret, "sha256"))
        elsewhere = {"kid": "unknown", "jku": f"{stranger.url}/keys"}
        for token, reason, words in [
            (stranger.token(), "token_issuer", f"is from '{stranger.url}'"),
            (issuer.token(aud="another"), "token_audience", "is for the audience 'another'"),
            (issuer.token(seconds=-1), "token_expired", "expired at"),
            (issuer.token(nbf=time.time() + 600), "token_early", "is not valid before"),
            ((encoded({"alg": "none"}) + b"." + claims + b".").decode(), "token_malformed", "has no signature"),
            (as_secret.decode(), "token_malformed", "is signed with 'HS256'"),
            (stranger.token(iss=issuer.url), "token_signature", "not that of the issuer 'company'"),
            (stranger.token(iss=issuer.url, header=elsewhere), "token_key", "does not publish"),
            (issuer.token(large="x" * 13_000), "token_malformed", "at most 16384 are allowed"),
            (issuer.token("nobody"), "token_without_rule", "no rule applies"),
        ]:
            time.sleep(0.1)  # the log has at most ten such lines a second
            refusal = Holder(server, issuer, token).refusal()
            check(words in refusal, refusal)
            last = [event for event in server.events() if event["event"] == "authentication_failed"][-1]
            check(last["reason"] == reason and words in last["why"], last)
            check(not any(part and part in refusal + server.text() for part in token.split(".")[1:]), "it is shown")
        same(stranger.asked, [], "calls of an address that is not in the file")

        app, method = Holder(server, issuer, issuer.token()), "fulmar.admin.v1.InsightService/GetCaller"
        check("company/app" in app.grpcurl(method).communicate("{}")[0], "grpcurl with TLS")
        check("without TLS" in app.grpcurl(method, tls=False).communicate("{}")[0], "grpcurl without TLS")
        check("only over TLS" in server.ctl("topic", "list", *app.flags[3:], status=2), "fulmarctl without TLS")


@case("tokens: a new key counts with its first call, known keys outlast their issuer, and health says so")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        gateway, broker = cluster_with(context, issuer, flags_for(context, issuer, SHOP, BOSS))
        boss = Holder(gateway, issuer, issuer.token("ada", groups=["operators"]))
        issuer.rotate()
        sends_and_receives(Holder(gateway, issuer, issuer.token()))

        issuer.is_away, asked, began = True, len(issuer.asked), time.monotonic()
        unknown = Holder(gateway, issuer, issuer.token(header={"kid": "unknown"}))
        calls = [unknown.grpcurl("fulmar.admin.v1.InsightService/GetCaller") for _ in range(20)]
        for call in calls:
            call.stdin.close()
        check(all("cannot be checked now" in call.stdout.read() and call.wait() for call in calls), "an unknown key")
        check(len(issuer.asked) - asked <= 1 + (time.monotonic() - began) / 2, issuer.asked[asked:])
        sends_and_receives(Holder(gateway, issuer, issuer.token(jti="a token that nobody has seen")))
        check("cannot fetch the keys of the issuer company" in gateway.run_ctl("cluster", "status", *boss.flags).stdout)
        check(gateway.http("/healthz")[0] == 200 and "status 503" in gateway.http("/healthz")[1], "/healthz")
        same((gateway.metric("fulmar_security_issuer_away"), broker.metric("fulmar_security_issuer_away")), (1, 0))

        issuer.is_away = False
        until(lambda: gateway.run_ctl("cluster", "status", *boss.flags).returncode == 0, 20, "the issuer is back")


@case("tokens: a stream ends with its token, at a gateway and at a broker")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        servers = cluster_with(context, issuer, flags_for(context, issuer, SHOP, BOSS))
        sends_and_receives(Holder(servers[0], issuer, issuer.token()))
        token, end = issuer.token(seconds=10), time.monotonic() + 10
        subscribe = {"subscribe": {"topic": "orders", "group": "billing"}}
        streams = {
            "fulmar.stream.v1.StreamService/Consume": (json.dumps(subscribe), "Unavailable"),
            "fulmar.stream.v1.StreamService/Publish": ("", "Unavailable"),
            "apache.rocketmq.v2.MessagingService/Telemetry": ("", "Unauthenticated"),
        }
        calls = [(Holder(one, issuer, token).grpcurl(name), *streams[name]) for one in servers for name in streams]
        for call, request, _ in calls:
            call.stdin.write(request + "\n")
            call.stdin.flush()

        time.sleep(max(end + 3 - time.monotonic(), 0))  # grpcurl tells of the end only when its input ends
        for call, _, status in calls:
            said = call.communicate()[0]
            check(f"Code: {status}" in said and "expired" in said, call.args[-1], said)


@case("tokens: a server with peers passes a token on to its own shard, and takes none in plaintext")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        own, authority = free_address(), f"--server.tls.authority={issuer.certificate}"
        server = context.server(*flags_for(context, issuer, SHOP), authority, "--peers", f"1@{own}", endpoint=own)
        app = Holder(server, issuer, issuer.token())

        sends_and_receives(app)

        call = app.grpcurl("apache.rocketmq.v2.MessagingService/QueryRoute", tls=False)
        said = call.communicate(json.dumps({"topic": {"name": "orders"}}))[0]
        check("UNAUTHORIZED" in said and "TLS" in said, said)


class ClassicHolder(Connection):
    """A classic client with a token."""

    def __init__(self, server, issuer, token):
        super().__init__(server)
        tls = ssl.create_default_context(cafile=issuer.certificate)
        self.socket, self.token = tls.wrap_socket(self.socket, server_hostname="127.0.0.1"), token

    def send(self, code, body=b"", user=None, **fields):
        super().send(code, body, "token", SecurityToken=self.token, **fields)


@case("tokens: one that keeps being refused gives notices, and no way in shows it in them, a log or a bundle")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        flags = [console_client.LISTEN, message_client.HTTP, "--logging.level=debug"]
        server = context.server(*flags_for(context, issuer, SHOP, BOSS), *flags)
        boss = Holder(server, issuer, issuer.token("ada", groups=["operators"]))
        tokens, told = [issuer.token(), issuer.token(seconds=-60), issuer.token(aud="another")], []
        for token in tokens:
            bearer = {"Authorization": f"Bearer {token}"}
            over_http = message_client.Caller(message_client.http_of(server), headers=bearer)
            for _ in range(20):
                told += [
                    Holder(server, issuer, token).ctl("send", "other", "x", status=NOT_ALLOWED),
                    ClassicHolder(server, issuer, token).ask(105, topic="other"),
                    over_http.ask("send", topic="other", messages=[{"body": "x"}]).body,
                    console_client.Api(server, headers=bearer).request("ListTopics").body,
                ]

        health = server.run_ctl("cluster", "health", *boss.flags).stdout
        check("UNAUTHORIZED" in health and "NO_PERMISSION" in health and "company/app" in health, health)
        bundle = context.dir / "bundle.json"
        boss.ctl("support-bundle", bundle, "--log", server.log)
        shown = [
            told,
            health,
            bundle.read_text(),
            server.text(),
            server.http("/metrics"),
            boss.ctl("cluster", "access"),
        ]
        for token in (*tokens, boss.token):
            check(not any(part[-20:] in str(shown) for part in token.split(".")[1:]), "a part of a token is shown")


@case("tokens: a classic pull or POP that waits brings nothing once the token has ended or its rule is gone")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        rules = [{"when": {"sub": name}, "sub": ["orders"], "groups": ["*"]} for name in ("ends", "removed")]
        server = context.server(*flags_for(context, issuer, SHOP | {"admin": True}, *rules))
        app, removed = (Holder(server, issuer, issuer.token(name)) for name in ("app", "removed"))
        app.ctl("topic", "create", "orders", "--queues", 1)
        pull = {"queueId": "0", "queueOffset": "0", "sysFlag": "2", "suspendTimeoutMillis": "20000"}
        pop = {"invisibleTime": "60000", "pollTime": "20000", "exp": "*"}
        waiting, ends = [], Holder(server, issuer, issuer.token("ends", seconds=4))
        for holder in (ends, removed):
            for code, fields in ((11, pull), (200050, pop)):
                waiting.append(ClassicHolder(server, issuer, holder.token))
                waiting[-1].send(code, consumerGroup=f"g{len(waiting)}", topic="orders", maxMsgNums="9", **fields)

        flags_for(context, issuer, SHOP, rules[0])
        for holder in (ends, removed):
            until(lambda one=holder: server.run_ctl("cluster", "access", *one.flags).returncode, 15, "it is refused")
        app.ctl("send", "orders", "a secret")

        for connection in waiting:
            check(connection.answer()[0] != 0 and b"a secret" not in connection.body, connection.body)


@case("quotas: what a classic consumer sends to its retry topic needs the right on its topic, and counts")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        server = context.server(*flags_for(context, issuer, SHOP | {"admin": True, "quota": {"bytes": "1KiB"}}))
        Holder(server, issuer, issuer.token()).ctl("topic", "create", "orders")
        app = ClassicHolder(server, issuer, issuer.token())
        header = {"producerGroup": "p", "queueId": "0", "sysFlag": "0", "bornTimestamp": "0", "flag": "0"}

        def send_back(topic):
            return app.ask(10, b"x" * 100_000, topic="%RETRY%billing", properties=f"RETRY_TOPIC\1{topic}\2", **header)

        check("lacks the right 'sub' on topic 'other'" in send_back("other")[1])
        same(send_back("orders"), (0, ""))
        check("is over its quota" in send_back("orders")[1])
        check("takes no batches" in app.ask(10, b"x", topic="%RETRY%billing", batch="true", **header)[1])


@case("quotas: a message that a classic consumer hands back by its position counts as sent")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        reader = SHOP | {"when": {"sub": "reader"}, "pub": [], "quota": {"bytes": "1KiB"}}
        server = context.server(*flags_for(context, issuer, SHOP, reader))
        app, reader = (ClassicHolder(server, issuer, issuer.token(name)) for name in ("app", "reader"))
        Holder(server, issuer, issuer.token()).ctl("send", "orders", "makes the topic")
        header = {"producerGroup": "p", "queueId": "0", "sysFlag": "0", "bornTimestamp": "0", "flag": "0"}
        same(app.ask(10, b"x" * 100_000, topic="orders", **header), (0, ""))
        failed = {"offset": str(int(app.fields["msgId"][-16:], 16)), "originTopic": "orders", "delayLevel": "1"}

        same(reader.ask(36, group="billing", **failed), (0, ""))
        check("is over its quota" in reader.ask(36, group="billing", **failed)[1])


@case("tokens: the servers of a cluster refuse issuers unless they call each other over TLS")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        server = Server(context, *SMALL_SEGMENTS, *flags_for(context, issuer, SHOP), role="registry").launch()
        server.may_fail = True
        check(server.wait_end() != 0 and "issuers need server.tls.authority" in server.text(), server.text())


@case("tokens: those of oidc-provider count by their scope")
def _(context):
    with OidcProvider(context.dir / "issuer", int(free_address().split(":")[1])) as issuer:
        server = context.server(*flags_for(context, issuer, SHOP | {"when": {"client_id": "shop", "scope": "send"}}))
        sends_and_receives(Holder(server, issuer, issuer.token("receive send")))
        check("no rule applies" in Holder(server, issuer, issuer.token("receive")).refusal(), "another scope")


@case("quotas: all clients of a user share its quota, with a token or a secret, also through a gateway")
def _(context):
    with OwnIssuer(context.dir / "issuer") as issuer:
        rights = {"pub": ["orders"], "create": True, "quota": {"bytes": "1KiB"}}
        flags = flags_for(context, issuer, {"when": {"sub": "app-*"}, **rights}, BOSS, old={"secret": SECRET, **rights})
        gateway, _ = cluster_with(context, issuer, flags)
        first, second, other = (
            Holder(gateway, issuer, issuer.token(f"app-{name}", jti=name + jti)).flags
            for name, jti in ("a1", "a2", "b1")
        )
        old = ["--access-key", "old", "--secret-file", context.write("secret", SECRET)]

        for one, again, user in ((first, second, "company/app-a"), (old, old, "old"), (other, other, "company/app-b")):
            gateway.ctl("send", "orders", "x" * 100_000, *one)  # each run of fulmarctl has a client id of its own
            done = gateway.run_ctl("send", "orders", "x", *again)
            check(done.returncode != 0 and f"user '{user}' is over its quota" in done.stderr, done.stderr)
