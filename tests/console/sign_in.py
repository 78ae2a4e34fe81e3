"""People sign in through Keycloak and through imitations of other issuers; zones on the page of the cluster."""

import time

import console_client
import neighbours
from browser import opened
from harness import case, check, free_address, until
from issuer_recipes import server_with_recipe
from issuers.imitations import CLIENT_SECRET, EntraId, Google, KeycloakImitation
from issuers.keycloak import CONSOLE_CLIENT, PASSWORD, Keycloak
from replicas import Cluster
from tokens import BOSS, SHOP, Holder, flags_for, sends_and_receives

TOKEN_SECONDS = 8


def sign_in(tab, person):
    tab.click("Sign in with company")
    tab.page.fill("#username", person)
    tab.page.fill("#password", PASSWORD)
    tab.page.keyboard.press("Enter")


@case("people sign in through Keycloak, stay signed in when tokens end and keys change, and are named in the history")
def _(context):
    with Keycloak(context.dir / "keycloak", int(free_address().split(":")[1])) as keycloak:
        rules = [BOSS | {"when": {"groups": "/operators"}}, SHOP | {"when": {"client_id": "billing"}}]
        entry = {"console_client": CONSOLE_CLIENT, "name_claim": "preferred_username"}
        flags = flags_for(context, keycloak, *rules, entry=entry, **neighbours.USER)
        server = context.server(*flags, console_client.LISTEN, console_client.WRITABLE)
        address = console_client.console_of(server)
        keycloak.add_console(f"http://{address}/", TOKEN_SECONDS)
        sends_and_receives(Holder(server, keycloak, keycloak.token()))

        with opened(context, address, "access", issuer=keycloak.origin) as tab:
            tab.sees("Sign in with company")
            tab.screenshot("sign-in")
            sign_in(tab, "ada")
            tab.sees("company/ada", within=tab.row("Login"))
            tab.sees("Answers", within=tab.row(keycloak.url))
            check("code=" not in tab.page.url, tab.page.url)

            keycloak.rotate()
            time.sleep(TOKEN_SECONDS + 31)  # until the first token counts no longer
            tab.go("topics")
            tab.click("Create topic")
            tab.fill("Name", "made-by-ada")
            tab.confirm("Create topic")
            tab.go("access")
            tab.sees("company/ada", within=tab.row("made-by-ada"))
            tab.screenshot("access-with-issuer")
            check("eyJ" not in tab.page.content() + server.text(), "a token is shown")
            tab.click("Log out")
            tab.sees("Sign in with company")

        with opened(context, address, issuer=keycloak.origin, width=390, expected="401") as tab:
            sign_in(tab, "guest")
            tab.sees("The login failed.", "of 'company/guest' is valid, but no rule applies")
            tab.screenshot("sign-in-refused")


@case("people sign in with elliptic keys and PSS, with 200 groups, and where the issuer wants a client secret")
def _(context):
    ways = [(KeycloakImitation, "ES256"), (KeycloakImitation, "PS384"), (EntraId, "RS512"), (Google, "RS256")]
    for kind, algorithm in ways:
        with kind(context.dir / algorithm, algorithm) as issuer:
            server = server_with_recipe(context, issuer, users=neighbours.USERS)
            if kind is EntraId:
                issuer.person["groups"] = [f"{number:036}" for number in range(200)]
            if kind is Google:
                issuer.person["seconds"] = 33  # three by its own claims, so that the page renews it soon

            with opened(context, console_client.console_of(server), "access", issuer=issuer.origin) as tab:
                tab.page.get_by_role("button", name="Sign in with").click()
                tab.sees("Answers", within=tab.row(issuer.url))
                if kind is Google:
                    time.sleep(3)  # until the first token is due
                    tab.page.reload()
                    tab.sees("google/ada@example.com", within=tab.row("Login"))
                    check("refresh_token" in issuer.grants, issuer.grants)
                    check(CLIENT_SECRET not in tab.page.content() + tab.page.evaluate("JSON.stringify(localStorage)"))
                check("eyJ" not in tab.page.content() + tab.page.url + server.text(), "a token is shown")
            server.stop()  # the neighbours move to the next one


@case("the page of the cluster shows zones, and says when losing one would stop a shard")
def _(context):
    cluster = Cluster(context, "--zone.name=zone-a")
    cluster.registry.stop()
    cluster.registry.flags += [console_client.LISTEN, "--zone.name=zone-b"]
    cluster.registry.start()
    until(lambda: "zone_stops_log" in str(cluster.registry.cluster()), 20, "the registry knows the brokers")
    with opened(context, console_client.console_of(cluster.registry), "cluster") as tab:
        tab.sees("shard-0 stops if the zone zone-a fails", "zone-b")
        tab.screenshot("zones")
