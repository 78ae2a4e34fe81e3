"""Users and their rights: fulmarctl with credentials, its `acl` commands, and the processes of a cluster among each other."""
import json
import pathlib
import re
import resource
import signal
import subprocess
import time

from harness import ROOT, Server, case, check, same, until

USAGE, NOT_FOUND, NOT_ALLOWED = 2, 3, 6
ACL = """users:
  operator: {secret: a-secret-of-the-tests, admin: true}
  app: {secret: a-secret-of-the-tests, pub: [t], sub: [t], groups: [g], create: true}
  fulmar: {secret: a-secret-of-the-tests, service: true}
"""


def as_user(context, name, secret="a-secret-of-the-tests"):
    return "--access-key", name, "--secret-file", context.write(f"secret-of-{name}", secret)


@case("fulmarctl acl: a new user is a line for the file, which is shown and asked as the server takes it")
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    line = server.ctl("acl", "new-user", "reports", "--sub", "t", "--group", "reports*", "--from", "127.0.0.0/8")
    secret = json.loads(line.partition(":")[2])["secret"]
    check(len(secret) == 40 and secret not in server.ctl("acl", "new-user", "reports"), "a secret of its own")
    file = context.write("acl.yaml", ACL + line)
    for kind, name in (("topic", "t"), ("group", "reports")):
        server.ctl(*as_user(context, "operator"), kind, "create", name)

    check("reports" in server.ctl("acl", "show", file) and secret not in server.ctl("acl", "show", file), "shown")
    check(secret not in json.dumps(server.json("acl", "show", file)), "JSON")
    same(server.ctl("acl", "ask", file, "reports", "--sub", "t", "--group", "reports-1", "--from", "127.0.0.1"), "allowed\n", "asked")
    for more in (["--pub", "t"], ["--admin"], ["--from", "10.0.0.1"], ["--sub", "u"]):
        server.ctl("acl", "ask", file, "reports", *more, status=NOT_ALLOWED)
    server.ctl("acl", "ask", file, "nobody", status=NOT_FOUND)
    server.ctl("acl", "show", context.write("bad.yaml", "users: {a: {secret: short}}"), status=USAGE)

    receive = [*as_user(context, "reports", secret), "receive", "t", "--group", "reports"]
    until(lambda: server.run_ctl(*receive).returncode == 0, 5, "the new user is known")


@case("registry, broker and offset service work together where users are known, and a user has his rights at each of them", gate=True)
def _(context):
    acl = "--security.acl=" + str(context.write("acl.yaml", ACL))
    offset = context.server(acl, role="offset")
    registry = context.server(acl, "--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset.endpoint, role="registry")
    broker = context.server(acl, "--broker.offset_endpoints=" + offset.endpoint, "--broker.registries=" + registry.endpoint, role="broker")
    operator, app = as_user(context, "operator"), as_user(context, "app")
    until(lambda: registry.cluster(*operator)["shards"], 10, "the broker has announced itself")

    for role in (registry, broker):
        for topic in ("t", "u"):
            role.ctl(*operator, "topic", "create", topic)
        sent = json.loads(role.ctl("-o", "json", *app, "send", "t", "hello"))
        received = json.loads(role.ctl("-o", "json", *app, "receive", "t", "--group", "g", "--ack"))
        same(received["messageId"], sent["messageId"], f"received at the {role.role}")
        role.ctl(*app, "send", "u", "hello", status=NOT_ALLOWED)
        role.ctl(*app, "topic", "list", status=NOT_ALLOWED)
        role.ctl("send", "t", "hello", status=NOT_ALLOWED)
        check("access_denied" in role.text() and "admin_call" in role.text(), "the audit log")
        check("a-secret-of-the-tests" not in role.text(), "no secrets")

    context.write("acl.yaml", "users: {app: {secret: a-secret-of-the-tests}}")
    until(lambda: "no user has the right 'service'" in broker.http("/healthz")[1], 5, "a file that would part the cluster is refused")
    same(broker.http("/healthz")[0], 200, "the last good one holds")


@case("the right admin is all that an operator needs, for doctor and for cluster check, too")
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    operator = as_user(context, "operator")
    server.ctl(*operator, "topic", "create", "t")

    said = server.ctl(*operator, "doctor")
    check("PROBLEM" not in said and "topic 't'" in said, said)
    same(server.json(*operator, "cluster", "check")["shards"], 1, "a message went through")
    same(server.json(*operator, "--namespace", "eu", "cluster", "check")["shards"], 1, "in a namespace, too")
    server.ctl(*operator, "send", "t", "hello", status=NOT_ALLOWED)
    server.ctl(*as_user(context, "app"), "send", "fulmar-check", "hello", status=NOT_ALLOWED)


@case("a cluster check that is refused leaves no topic and no group behind")
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    server.ctl(*as_user(context, "app"), "cluster", "check", status=NOT_ALLOWED)
    for kind in ("topic", "group"):
        check("fulmar-check" not in server.ctl(*as_user(context, "operator"), kind, "list"), "a", kind, "was left")


@case("neither the log nor /healthz shows the secrets of a mistaken file of users, or of a client that has confused key and secret", gate=True)
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    context.write("acl.yaml", "users: {app: {secret: p4ss-word,REST}}")  # without quotes, the comma ends the secret
    until(lambda: "needs quotes" in server.http("/healthz")[1], 10, "the file is refused")
    secret_as_key = ["--access-key", "a-secret-of-the-tests", "--secret-file", context.write("secret", "operator")]
    server.ctl(*secret_as_key, "topic", "list", status=NOT_ALLOWED)

    until(lambda: "authentication_failed" in server.text(), 10, "it is logged")
    for secret in ("REST", "p4ss", "a-secret-of-the-tests"):
        check(secret not in server.text() + server.http("/healthz")[1], secret, "is shown")


@case("a cluster starts without credentials while everybody may do everything, and each process warns of that")
def _(context):
    acl = "--security.acl=" + str(context.write("acl.yaml", "anonymous: {service: true}"))
    offset = context.server(acl, role="offset")
    registry = context.server(acl, "--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset.endpoint, role="registry")
    broker = context.server(acl, "--broker.offset_endpoints=" + offset.endpoint, "--broker.registries=" + registry.endpoint, role="broker")
    until(lambda: registry.cluster()["shards"], 10, "the broker has announced itself")
    registry.ctl("send", "t", "hello")
    check(all("open_to_everybody" in one.text() for one in (offset, registry, broker)), "they warn")

    context.write("acl.yaml", ACL)
    app = as_user(context, "app")
    until(lambda: registry.run_ctl("send", "t", "hello").returncode == NOT_ALLOWED, 10, "users are known from now on")
    until(lambda: registry.run_ctl(*app, "send", "t", "hello").returncode == 0, 10, "the processes know each other by their signatures")


@case("the secret of the cluster's own processes can be replaced while they work")
def _(context):
    users = ACL.replace("  fulmar: ", "  old: ")
    old, new = "  old: {secret: a-secret-of-the-tests, service: true}\n", "  new: {secret: another-secret, service: true}\n"
    path = context.write("acl.yaml", users)
    acl = "--security.acl=" + str(path)
    offset = context.server(acl, role="offset")
    registry = context.server(acl, "--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset.endpoint, role="registry")
    broker = context.server(acl, "--broker.offset_endpoints=" + offset.endpoint, "--broker.registries=" + registry.endpoint, role="broker")
    app = as_user(context, "app")
    until(lambda: registry.run_ctl(*app, "send", "t", "hello").returncode == 0, 10, "the cluster works")

    # Both are known, then the new one comes first in the file, and then the old one goes.
    servers = (offset, registry, broker)
    for step, text in enumerate([users + new, users.replace(old, new + old), users.replace(old, new)], 1):
        context.write("acl.yaml", text)
        until(lambda step=step: all(sum(event["event"] == "file_taken" for event in one.events()) >= step for one in servers), 20, f"step {step} is in force")
        registry.ctl(*app, "send", "t", f"step {step}")
    check(not any("authentication_failed" in one.text() for one in servers), "no call was refused")


def certificate(context, name):
    """A standalone makes itself a pair that is its own authority."""
    maker = context.server()
    maker.stop()
    for kind in ("crt", "key"):
        context.write(f"{name}.{kind}", (maker.data / "tls" / f"tls.{kind}").read_text())
    return [f"--server.tls.certificate={context.dir}/{name}.crt", f"--server.tls.key={context.dir}/{name}.key"]


@case("a certificate or key that is empty or half written changes nothing: all processes go on with the last good pair until a new one comes")
def _(context):
    flags = [*certificate(context, "tls"), "--server.tls.mode=both", f"--server.tls.authority={context.dir}/tls.crt"]
    offset = context.server(*flags, role="offset")
    registry = context.server(*flags, "--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset.endpoint, role="registry")
    broker = context.server(*flags, "--broker.offset_endpoints=" + offset.endpoint, "--broker.registries=" + registry.endpoint, role="broker")
    servers = (offset, registry, broker)
    until(lambda: registry.cluster()["shards"], 10, "the broker has announced itself")
    good = {kind: (context.dir / f"tls.{kind}").read_text() for kind in ("crt", "key")}

    def refused(count):
        return all(sum(event["event"] == "file_refused" for event in server.events()) >= count for server in servers)

    for count, (kind, text) in enumerate([("key", ""), ("crt", ""), ("key", good["key"][:100]), ("crt", good["crt"][:200]), ("crt", good["crt"] + good["crt"][:200])]):
        context.write(f"tls.{kind}", text)
        until(lambda count=count: refused(count + 1), 20, f"a {kind} of {len(text)} bytes is refused")
        same([server.process.poll() for server in servers], [None] * 3, f"they live with a {kind} of {len(text)} bytes")
        until(lambda: "not in force" in broker.http("/healthz")[1], 20, "it is told")
        context.write(f"tls.{kind}", good[kind])
        until(lambda: "not in force" not in broker.http("/healthz")[1], 20, "it is well again")

    # New connections among them, too: whoever starts again is heard by the others.
    broker.stop()
    broker.start()
    registry.ctl("topic", "create", "t")
    until(lambda: registry.run_ctl("send", "t", "hello").returncode == 0, 20, "the cluster works")
    check(broker.metric("fulmar_security_certificate_expiry_timestamp_seconds") > time.time(), "the metric tells until when the certificate is good")


@case("with an authority the processes of a cluster call each other over TLS, and take nobody without its certificate for one of them")
def _(context):
    ours, foreign = certificate(context, "ours"), certificate(context, "foreign")
    common = ["--security.acl=" + str(context.write("acl.yaml", ACL)), "--server.tls.mode=only"]
    trust = f"--server.tls.authority={context.dir}/ours.crt"
    offset = context.server(*common, *ours, trust, role="offset")
    registry = context.server(*common, *ours, trust, "--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset.endpoint, role="registry")
    where = ["--broker.offset_endpoints=" + offset.endpoint, "--broker.registries=" + registry.endpoint]
    broker = context.server(*common, *ours, trust, *where, role="broker")
    tls = ["--tls", "--ca", context.dir / "ours.crt"]
    app, operator, service = ([*tls, *as_user(context, name)] for name in ("app", "operator", "fulmar"))

    until(lambda: registry.cluster(*operator)["shards"], 10, "the broker has announced itself")
    registry.ctl(*operator, "topic", "create", "t")
    sent = json.loads(registry.ctl("-o", "json", *app, "send", "t", "hello"))
    same(json.loads(registry.ctl("-o", "json", *app, "receive", "t", "--group", "g", "--ack"))["messageId"], sent["messageId"], "received")

    # Whoever has learnt the cluster's own secret is nobody without a certificate.
    registry.ctl(*service, "topic", "list", status=NOT_ALLOWED)
    registry.ctl(*service, "--certificate", context.dir / "ours.crt", "--certificate-key", context.dir / "ours.key", "topic", "list")
    stranger = Server(context, *common, *foreign, f"--server.tls.authority={context.dir}/foreign.crt", *where, "--broker.shard=theirs", role="broker").launch()
    until(lambda: "registry_problem" in stranger.text(), 10, "the stranger is refused")
    same([shard["name"] for shard in registry.cluster(*operator)["shards"]], ["shard-0"], "the shards")


@case("docs/security.md has the table of rights that the server uses", gate=True)
def _(context):
    wanted = context.fulmar("config", "--rights")
    check(wanted in (ROOT / "docs" / "security.md").read_text(), "docs/security.md needs this table:\n" + wanted)


@case("a server that is told to end goes on for server.shutdown_delay, not ready, and a second signal ends that")
def _(context):
    server = context.server("--server.shutdown_delay=5m")
    server.process.send_signal(signal.SIGTERM)
    until(lambda: "stopping" in server.text(), 10, "it was told")

    health = [context.bin / "fulmar", "health", "--listen", server.endpoint]
    until(lambda: subprocess.run([*health, "--service", "ready"], capture_output=True, check=False).returncode != 0, 10, "not ready")
    subprocess.run(health, capture_output=True, check=True)
    server.ctl("send", "t", "over a new connection")  # as Kubernetes still sends them
    same(server.stop(), 0)


@case("an empty ACL file, as a failed export leaves it, changes nothing")
def _(context):
    server = context.server("--security.acl=" + str(context.write("acl.yaml", ACL)))
    context.write("acl.yaml", "")
    until(lambda: "the file is empty" in server.http("/healthz")[1], 10, "it is refused")
    server.ctl(*as_user(context, "app"), "send", "t", "hello")


@case("a configuration file may have the line ends of any system, and a tab is named as the cause")
def _(context):
    for end in ("\n", "\r\n", "\r"):
        file = context.dir / "fulmar.yaml"
        file.write_bytes(end.join(["# ours", "server:", "  max_connections: 123", ""]).encode())
        check("max_connections: 123" in context.fulmar("config", "--check", "--config", file), f"lines that end with {end!r}")
    said = context.fulmar("config", "--check", "--config", context.write("fulmar.yaml", "server:\n\tmax_connections: 123\n"), status=USAGE)
    check("fulmar.yaml:2: " in said and "tab" in said, said)


@case("a crash leaves no core file, which would hold all secrets, unless server.core_files asks for one")
def _(context):
    most = resource.getrlimit(resource.RLIMIT_CORE)[1]  # what the system lets a server write; -1: all
    pattern = pathlib.Path("/proc/sys/kernel/core_pattern").read_text()

    def crash(*flags):
        """The limit that the server had, and the core files that it left."""
        server = Server(context, "--security.acl=" + str(context.write("acl.yaml", ACL)), *flags)
        server.may_fail, command = True, server.command()
        server.command = lambda: ["prlimit", f"--core={most if most >= 0 else 'unlimited'}:", *command]
        server.start()
        limits = pathlib.Path(f"/proc/{server.process.pid}/limits").read_text()
        server.stop(signal.SIGABRT)
        return re.search(r"Max core file size +(\S+)", limits)[1], [path for path in context.dir.glob("core*") if path.is_file()]

    limit, cores = crash()
    check(limit in ("0", "1") and not cores, "limit", limit, "files", cores)
    if most != 0:
        same(limit, "1", "with 0, Linux would still give the core to a program that the system names")
    limit, cores = crash("--server.core_files")
    if limit != "0" and pattern.startswith("core"):
        check(any(b"a-secret-of-the-tests" in core.read_bytes() for core in cores), "it was asked for")
