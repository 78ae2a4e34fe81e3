"""The manual's recipes for issuers against imitations of them, and `fulmarctl acl explain`."""

import hashlib
import http.client
import json
import ssl
import urllib.parse
import uuid

import console_client
from harness import case, check, free_address, same, until
from issuers.imitations import CLIENT_SECRET, IMITATIONS, Cognito, EntraId, Google, KeycloakImitation
from issuers.own import OwnIssuer, encoded
from tokens import BOSS, NOT_ALLOWED, SHOP, ClassicHolder, Holder, cluster_with, flags_for, sends_and_receives


def server_with_recipe(context, issuer, *flags, users=""):
    acl = context.write(f"acl-{context.next_number()}.yaml", users + issuer.file_of_users())
    tls = [f"--server.tls.certificate={issuer.certificate}", f"--server.tls.key={issuer.key}"]
    server = context.server(f"--security.acl={acl}", *tls, console_client.LISTEN, *flags)
    server.acl = acl
    until(lambda: sign_in_of(server)["tokenEndpoint"], 15, "the server has found the issuer's endpoints")
    return server


def sign_in_of(server):
    return console_client.Api(server).request("/session").json["issuers"][0]


def rights_of(holder):
    return holder.ctl("cluster", "access", json_output=True)["caller"]["user"]


def add_recipe_case(kind):
    @case(f"issuers: the recipe for {kind.heading} lets in an operator and a service", gate=kind is Cognito)
    def _(context):
        with kind(context.dir / "issuer") as issuer:
            server = server_with_recipe(context, issuer)

            same(rights_of(Holder(server, issuer, issuer.id_token()))["rights"], ["admin"], "the operator")
            service = rights_of(Holder(server, issuer, issuer.service_token()))
            same((service["rights"], service["sub"], service["groups"]), ([], ["orders"], ["billing"]), "the service")
            stranger = issuer.token("stranger", aud=issuer.setting("console_client"))
            check("no rule applies" in Holder(server, issuer, stranger).refusal(), "a stranger")


for imitation in IMITATIONS:
    add_recipe_case(imitation)


@case("issuers: audience_claim admits only the listed clients, and without it the refusal names that key")
def _(context):
    with Cognito(context.dir / "issuer") as issuer:
        another = Holder(server_with_recipe(context, issuer), issuer, issuer.service_token("another"))
        check("is for the audience 'another'" in another.refusal(), another.refusal())
        plain = Holder(context.server(*flags_for(context, issuer, SHOP)), issuer, issuer.service_token())
        check("has no claim aud" in plain.refusal() and "audience_claim" in plain.refusal(), plain.refusal())


@case("issuers: the largest token passes every way in, and one that leaves out its groups is told so", gate=True)
def _(context):
    with EntraId(context.dir / "issuer") as issuer:
        groups = [str(uuid.uuid4()) for _ in range(201)]
        members = SHOP | {"when": {"groups": groups[199]}, "view": True}
        denial = {"when": {"groups": groups[200], "roles": "app"}, "deny": {"pub": ["orders"]}}
        rules = [members, BOSS, denial, SHOP | {"when": {"roles": ["app", "other"]}}]
        flags = flags_for(context, issuer, *rules, entry={"console_client": issuer.setting("console_client")})
        gateway, _ = cluster_with(context, issuer, [*flags, console_client.LISTEN])
        token = issuer.member_of(groups[:200], filler="x" * 3500)
        check(16_000 < len(token) <= 16_384, len(token))

        sends_and_receives(Holder(gateway, issuer, token))
        console_client.Api(gateway, headers={"Authorization": f"Bearer {token}"})("ListTopics")
        header = {"producerGroup": "p", "queueId": "0", "sysFlag": "0", "bornTimestamp": "0", "flag": "0"}
        classic = ClassicHolder(gateway, issuer, token)
        until(lambda: classic.ask(105, topic="orders")[0] == 0, 20, "the registry is ready for classic clients")
        same(classic.ask(10, b"x", topic="orders", **header), (0, ""), "a classic send")

        for roles in ([], ["app"]):  # no rule applies; a denial might apply
            refusal = Holder(gateway, issuer, issuer.member_of(groups, roles=roles)).refusal()
            check("leaves out the claim groups" in refusal and "app roles" in refusal, refusal)
        Holder(gateway, issuer, issuer.member_of(groups, roles=["other"])).ctl("send", "orders", "x")


@case("issuers: services get in by keys_url while discovery fails, and discovery_url brings the sign-in", gate=True)
def _(context):
    with KeycloakImitation(context.dir / "issuer") as issuer:
        inner, issuer.url = issuer.url, f"https://{free_address()}{issuer.path}"
        entry = {"console_client": "fulmar-console", "keys_url": f"{issuer.origin}/keys"}
        server = context.server(*flags_for(context, issuer, SHOP, BOSS, entry=entry), console_client.LISTEN)

        sends_and_receives(Holder(server, issuer, issuer.token()))
        until(lambda: "sign_in_unavailable" in server.text(), 10, "the log names what is missing")
        same((server.metric("fulmar_security_issuer_away"), sign_in_of(server)["tokenEndpoint"]), (0, ""))

        entry["discovery_url"] = f"{inner}/.well-known/openid-configuration"
        flags_for(context, issuer, SHOP, BOSS, entry=entry)
        until(lambda: sign_in_of(server)["tokenEndpoint"] == f"{issuer.origin}/token", 15, "people can sign in")


def code_for(issuer, verifier):
    """The form with which the page would fetch its tokens."""
    challenge = encoded(hashlib.sha256(verifier.encode()).digest()).decode()
    back = "http://127.0.0.1/"
    trust = ssl.create_default_context(cafile=issuer.certificate)
    connection = http.client.HTTPSConnection(issuer.origin.removeprefix("https://"), context=trust, timeout=30)
    query = urllib.parse.urlencode({"state": "s", "redirect_uri": back, "code_challenge": challenge})
    connection.request("GET", f"/authorize?{query}")
    code = urllib.parse.parse_qs(connection.getresponse().headers["Location"].partition("?")[2])["code"][0]
    connection.close()
    return {"grant_type": "authorization_code", "code": code, "code_verifier": verifier, "redirect_uri": back}


@case("issuers: with discovery_url, the server fetches the tokens, since browsers may not reach that host", gate=True)
def _(context):
    with KeycloakImitation(context.dir / "issuer") as issuer:
        entry = {"console_client": "fulmar-console"}
        server = context.server(*flags_for(context, issuer, SHOP, BOSS, entry=entry), console_client.LISTEN)

        def relay():
            form = urllib.parse.urlencode(code_for(issuer, "v" * 43))
            return console_client.Api(server).request("/session/token?issuer=company", form)

        same((sign_in_of(server)["isRelayed"], relay().status), (False, 404))

        entry["discovery_url"] = f"{issuer.url}/.well-known/openid-configuration"
        flags_for(context, issuer, SHOP, BOSS, entry=entry)

        until(lambda: (told := sign_in_of(server))["isRelayed"] and told["tokenEndpoint"], 15, "the page is told")
        answer = relay()
        check(answer.status == 200 and answer.json["id_token"], answer.body)


@case("issuers: the server adds console_secret to a sign-in and to nothing else, and shows it nowhere", gate=True)
def _(context):
    with Google(context.dir / "issuer") as issuer:
        server = server_with_recipe(context, issuer, "--logging.level=debug")
        api, shown = console_client.Api(server), []

        def relay(form, status, name="google", **headers):
            answer = api.request(f"/session/token?issuer={name}", urllib.parse.urlencode(form), headers=headers)
            same(answer.status, status, answer.body)
            shown.append(answer.body.decode())
            return answer.json

        tokens = relay(code_for(issuer, "v" * 43), 200)
        renewed = relay({"grant_type": "refresh_token", "refresh_token": tokens["refresh_token"]}, 200)
        operator = Holder(server, issuer, renewed["id_token"])
        same(relay(code_for(issuer, "v" * 43) | {"code_verifier": "w" * 43}, 400), {"error": "invalid_grant"})
        relay(code_for(issuer, "") | {"code_verifier": ""}, 400)
        relay({"grant_type": "client_credentials"}, 400)
        relay(code_for(issuer, "v" * 43), 404, name="another")
        relay(code_for(issuer, "v" * 43), 403, Origin="https://other.example.com")
        same(issuer.grants, ["authorization_code", "refresh_token", "authorization_code"], "what the issuer was asked")

        bundle = context.dir / "bundle.json"
        operator.ctl("support-bundle", bundle, "--log", server.log)
        shown += [api.request("/session").body.decode(), operator.ctl("cluster", "access", json_output=True)]
        shown += [server.ctl("acl", "show", server.acl), server.json("acl", "show", server.acl)]
        server.acl.write_text(issuer.file_of_users().replace("7f3a", "7f3a-mistyped"))
        stale = {"grant_type": "refresh_token", "refresh_token": "stale"}
        until(lambda: relay(stale, 400)["error"] == "invalid_client", 15, "the issuer quotes the wrong secret")
        kept = bundle.read_text() + server.text() + server.http("/healthz")[1]
        check(CLIENT_SECRET[-12:] not in str(shown) + kept and "for-the-apis" not in str(shown), "a secret is shown")
        check(tokens["refresh_token"] not in kept and renewed["id_token"].split(".")[2] not in kept, "a token is shown")


@case("issuers: acl explain shows a token's issuer, key, claims, rules and rights as a server sees them", gate=True)
def _(context):
    with OwnIssuer(context.dir / "issuer", "ES256") as issuer:
        careful = {"when": {"sub": "*"}, "deny": {"sub": ["salaries"]}}
        server = context.server(*flags_for(context, issuer, SHOP, BOSS, careful))
        acl, token = context.dir / "acl.yaml", issuer.token(groups=["/operators"])

        text = server.ctl("acl", "explain", acl, "-", stdin=f"Bearer {token}\n")
        for words in (f"{issuer.url} (company)", "key-1, ES256", '"groups": ["/operators"]', "orders !salaries"):
            check(words in text, words, text)
        check("does not apply: groups is not operators" in text and token.split(".")[2] not in text, text)
        Holder(server, issuer, f"Bearer {token}").ctl("cluster", "access")  # the same text works with --token-file
        found = server.json("acl", "explain", acl, context.write("token", token))
        same([rule["applies"] for rule in found["rules"]], [True, False, True])
        same((found["user"]["accessKey"], found["user"]["deny"]["sub"]), ("company/app", ["salaries"]))

        signed = token.rpartition(".")[0]
        for bad, reason in [
            ("no-token", "token_malformed"),
            (issuer.token(iss=f"{issuer.url}/"), "token_issuer"),
            (issuer.token(header={"kid": "unknown"}), "token_key"),
            (f"{signed}.{issuer.token('other').split('.')[2]}", "token_signature"),
            (issuer.token(aud="another"), "token_audience"),
            (issuer.token("nobody"), "token_without_rule"),
        ]:
            done = server.run_ctl("--output", "json", "acl", "explain", acl, "-", stdin=bad)
            same((done.returncode, json.loads(done.stdout)["reason"]), (NOT_ALLOWED, reason))
            check(json.loads(done.stdout)["refusal"] in Holder(server, issuer, bad).refusal(), reason)
        check(token not in server.ctl("acl", "explain", acl, token, status=3), "the token in the place of its file")
        issuer.is_away = True
        check("status 503" in server.ctl("acl", "explain", acl, "-", stdin=token, status=5), "the issuer is away")
