"""`fulmar secure kubernetes`, against an imitation of the API server that knows only Secrets."""

import base64
import copy
import itertools
import json
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from harness import case, check, same
from issuers.own import OwnIssuer

PATH = "/api/v1/namespaces/messages/secrets"
NAMES = ("--name", "m.messages.svc", "--name", "*.m-pods.messages.svc")
KEYS = {
    "m-authority": ["ca.crt", "ca.key"],
    "m-tls": ["ca.crt", "tls.crt", "tls.key"],
    "m-users": ["acl.yaml"],
    "m-admin": ["access-key", "ca.crt", "secret"],
    "m-app": ["access-key", "ca.crt", "secret"],
}


class Api(OwnIssuer):
    """`before_write` may hold a write up, or return a status with which it is refused."""

    def __init__(self, context):
        super().__init__(context.dir / "api")
        self.context, self.secrets, self.versions, self.lock = context, {}, itertools.count(), threading.Lock()
        self.before_write, self.conflicts = lambda: None, 0
        for name, text in {
            "token": "of-the-pod",
            "namespace": "messages",
            "ca.crt": self.certificate.read_text(),
        }.items():
            (self.directory / name).write_text(text)
        context.stack.enter_context(self)

    def answer(self, request):
        given = json.loads(request.rfile.read(int(request.headers.get("Content-Length", 0))) or "null")
        if request.headers["Authorization"] != "Bearer of-the-pod" or not request.path.startswith(PATH):
            return 401, {"message": "Unauthorized"}, {}
        if request.command == "GET":
            found = self.secrets.get(request.path.removeprefix(PATH + "/"))
            return (200, found, {}) if found else (404, {}, {})
        name = given["metadata"]["name"]
        path = PATH if request.command == "POST" else f"{PATH}/{name}"
        if request.headers["Content-Type"] != "application/json" or request.path != path:
            return 400, {}, {}
        if refusal := self.before_write():
            return refusal, {"message": "not now"}, {}
        with self.lock:
            version = self.secrets[name]["metadata"]["resourceVersion"] if name in self.secrets else None
            if version != given["metadata"].get("resourceVersion"):
                self.conflicts += 1
                return 409, {}, {}
            given["metadata"]["resourceVersion"] = str(next(self.versions))
            self.secrets[name] = given
        return (201 if request.command == "POST" else 200), given, {}

    def secure(self, *arguments, **options):
        place = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": self.origin.rpartition(":")[2]}
        command = ["secure", "kubernetes", "m", "--account", self.directory, *arguments]
        return self.context.fulmar(*command, environment=place, **options)

    def entries(self):
        return {name: sorted(secret["data"]) for name, secret in self.secrets.items()}

    def text(self, name, key):
        return base64.b64decode(self.secrets[name]["data"][key]).decode()

    def check_all_fits(self, host="m-0.m-pods.messages.svc"):
        same(self.entries(), KEYS)
        same(len({self.text(name, "ca.crt") for name in KEYS if name != "m-users"}), 1, "authorities")
        for user in ("admin", "app"):
            same(self.text(f"m-{user}", "access-key"), user)
            check(f"{user}: {{secret: '{self.text(f'm-{user}', 'secret')}'" in self.text("m-users", "acl.yaml"), user)
        files = [self.context.write(key, self.text("m-tls", key)) for key in ("ca.crt", "tls.crt")]
        verify = ["openssl", "verify", "-x509_strict", "-verify_hostname", host, "-CAfile", *files]
        subprocess.run(verify, check=True, capture_output=True)


@case("secure kubernetes: a server runs with the Secrets, and a second run only renews for a new name", gate=True)
def _(context):
    api = Api(context)
    said = api.secure(*NAMES)
    api.check_all_fits()
    same(api.secrets["m-tls"]["type"], "kubernetes.io/tls")
    check(not re.search(r"\w{40}", said), "a secret is printed")
    api.secrets["m-tls"]["metadata"]["annotations"] = {"of": "somebody"}
    first = copy.deepcopy(api.secrets)

    api.secure(*NAMES)
    same(api.secrets, first, "after the same command")
    api.secure("--name", "more.example")

    for host in ("more.example", "m.messages.svc", "localhost"):
        api.check_all_fits(host)
    first["m-tls"]["data"]["tls.crt"] = api.secrets["m-tls"]["data"]["tls.crt"]
    first["m-tls"]["metadata"]["resourceVersion"] = api.secrets["m-tls"]["metadata"]["resourceVersion"]
    same(api.secrets, first, "all but the certificate")
    files = {"server.tls.certificate": ("m-tls", "tls.crt"), "server.tls.key": ("m-tls", "tls.key")}
    files["security.acl"] = ("m-users", "acl.yaml")
    server = context.server(*(f"--{key}={context.write(key, api.text(*place))}" for key, place in files.items()))
    login = ["--access-key=app", "--secret-file", context.write("secret", api.text("m-app", "secret"))]
    server.ctl("--tls", "--ca", context.dir / "ca.crt", *login, "send", "orders", "boots")


@case("secure kubernetes: after a failure between any two Secrets, the next run makes the rest", gate=True)
def _(context):
    api = Api(context)
    for count in range(len(KEYS)):
        api.secrets, api.before_write = {}, lambda most=count: len(api.secrets) == most and 403
        check("403, not now. The pod's service account" in api.secure(*NAMES, status=1), "the cause")
        made, api.before_write = copy.deepcopy(api.secrets), lambda: None

        api.secure(*NAMES)

        api.check_all_fits()
        same({name: api.secrets[name] for name in made}, made, f"the first {count}")


@case("secure kubernetes: two runs that want to write each Secret at the same time agree", gate=True)
def _(context):
    api = Api(context)
    for names, only in ((NAMES, "tls"), (NAMES, "users"), (("--name", "more.example"), "tls")):
        both, writes, conflicts = threading.Barrier(2, timeout=30), itertools.count(), api.conflicts
        api.before_write = lambda both=both, writes=writes: next(writes) < 2 and both.wait() and None

        with ThreadPoolExecutor(2) as pool:
            for done in [pool.submit(api.secure, *names, "--only", only) for _ in range(2)]:
                done.result()

        check(api.conflicts > conflicts, "the runs have not met")
    api.secure(*NAMES)
    api.check_all_fits("more.example")


@case("secure kubernetes: --only makes one half, and a certificate without its authority is left alone", gate=True)
def _(context):
    api = Api(context)
    api.secure("--only=users")
    login = ["access-key", "secret"]
    same(api.entries(), {"m-users": ["acl.yaml"], "m-admin": login, "m-app": login})
    api.secrets = {}
    api.secure("--only=tls", *NAMES)
    same(sorted(api.secrets), ["m-authority", "m-tls"])

    del api.secrets["m-authority"]
    before = copy.deepcopy(api.secrets)
    api.secure("--only=tls", *NAMES)
    check("m-authority/ca.crt is missing" in api.secure("--name=more.example", status=1), "the cause")
    same(api.secrets, before)


@case("secure kubernetes: bad input is named, and writes nothing", gate=True)
def _(context):
    api = Api(context)
    for arguments, cause in (([], "at least one --name"), (["--name=a b"], "'a b'"), (["--only=all"], "--only")):
        check(cause in api.secure(*arguments, status=2), arguments)
    account = ["--account", api.directory]
    check("Secret's name" in context.fulmar("secure", "kubernetes", "../m", *NAMES, *account, status=2), "a bad name")
    (api.directory / "token").write_text("another")
    check("401, Unauthorized" in api.secure(*NAMES, status=1), "a wrong token")
    (api.directory / "namespace").unlink()
    check("run this in a pod" in api.secure(*NAMES, status=1), "no account")
    same(api.secrets, {})
