"""The checklist of docs/production.md, with the page's own settings and commands, and emergencies of that cluster."""

import contextlib
import os
import re
import shutil
import subprocess
from unittest import mock

from changing_members import SECONDS, Machines, Peer
from harness import ROOT, Skip, case, check, same, until
from procedures import Procedure, back_up

USERS = "users: {operator: {secret: of-the-operator, admin: true%s}, fulmar: {secret: of-the-servers, service: true}}"
SECURE_SETTINGS = {
    "server.tls.certificate": "/etc/fulmar/tls/tls.crt",
    "server.tls.key": "/etc/fulmar/tls/tls.key",
    "server.tls.authority": "/etc/fulmar/tls/ca.crt",
    "server.tls.mode": "only",
    "security.acl": "/etc/fulmar/acl.yaml",
}


def settings_of_page(files):
    block = re.search(r"```yaml\n(.*?)```", (ROOT / "docs/production.md").read_text(), re.DOTALL)[1]
    settings = SECURE_SETTINGS | dict(re.findall(r"(?m)^(\S+): (\S+)", block))
    del settings["registry.classic_address"]  # The test has no proxy.
    return [f"--{key}={files.get(value, value)}" for key, value in settings.items()]


def certificate_commands():
    """Those of an operator with an authority of their own: one for the authority, and one for the servers."""
    if not shutil.which("openssl"):
        raise Skip("openssl is not installed")
    request = "openssl req -x509 -newkey rsa:3072 -nodes"
    for_servers = (
        f"{request} -days 365 -subj /CN=fulmar -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key"
        " -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth"
        " -addext subjectAltName=IP:127.0.0.2,IP:127.0.0.3,IP:127.0.0.4,IP:127.0.0.1"
    )
    return f"{request} -days 3650 -subj /CN=fulmar-authority -keyout ca.key -out ca.crt", for_servers


def shell(context, command):
    subprocess.run(command, shell=True, cwd=context.dir, check=True, capture_output=True)


@contextlib.contextmanager
def peers_for_production(context):
    """Yields the cluster, and the test's file for each one that the manual names."""
    for command in certificate_commands():
        shell(context, command)
    files = {f"/etc/fulmar/tls/{name}": context.dir / name for name in ("tls.crt", "tls.key", "ca.crt")}
    files["/etc/fulmar/acl.yaml"] = context.write("acl.yaml", USERS % "")
    files["/etc/fulmar/operator.secret"] = secret = context.write("secret", "of-the-operator")
    profile = f"default: {{tls: true, ca: {context.dir}/ca.crt, access-key: operator, secret-file: {secret}}}"
    with mock.patch.dict(os.environ, FULMAR_PROFILES=str(context.write("profiles.yaml", profile))):
        yield Machines(context, *settings_of_page(files), form=Peer), files


def allow(cluster, rights):
    cluster.context.write("acl.yaml", USERS % f", {rights}")


@case("production: three peers with the page's settings pass its checklist")
def _(context):
    if not shutil.which("curl"):
        raise Skip("curl is not installed")
    with peers_for_production(context) as (cluster, _):
        first = cluster.all[0].server
        until(first._serving, SECONDS, "the first peer has named its port for metrics")
        with Procedure(cluster, "production.md", "Three peers") as checklist:
            checklist.words["/var/lib/fulmar"] = first.data
            checklist.words["http://10.0.0.5:9464/metrics"] = f"http://{first.metrics}/metrics"
            for number in range(1, 7):
                checklist.run(number)
            checklist.run(7)
            until(lambda: first.metric("fulmar_backup_last_success_timestamp_seconds"), SECONDS, "it has a time")
            checklist.wait(8)
            checklist.run(8)


@case("production: a purged topic is copied from a backup as the manual says")
def _(context):
    with peers_for_production(context) as (cluster, files):
        asked = cluster.registry
        asked.ctl("topic", "create", "orders")
        allow(cluster, "pub: [orders], sub: [orders], groups: [billing]")
        for machine in cluster.all:
            until(lambda one=machine.server: "file_taken" in one.text(), SECONDS, "it has the new rights")
        asked.ctl("send", "orders", "kept")
        back_up(cluster)
        asked.ctl("topic", "delete", "orders", "--purge", "--force")
        cluster.await_well()

        with Procedure(cluster, "restore.md", "Copy a topic from a backup") as procedure:
            procedure.words |= files
            procedure.run(2)
            procedure.run(3)

        same([one["body"] for one in asked.receive("orders", "billing", 1)], ["kept"])


def doctor_of_server_with(context, certificate_command):
    """Starts a server with the certificate that the command makes, and returns what the doctor says of it."""
    if not (context.dir / "ca.crt").exists():
        shell(context, certificate_commands()[0])
    shell(context, certificate_command)
    files = [f"--server.tls.certificate={context.dir}/tls.crt", f"--server.tls.key={context.dir}/tls.key"]
    return context.server(*files, "--server.tls.mode=both").run_ctl("--tls", f"--ca={context.dir}/ca.crt", "doctor")


@case("production: doctor warns before a certificate expires, and names an expired one as the cause")
def _(context):
    _, for_servers = certificate_commands()
    said = doctor_of_server_with(context, for_servers.replace("-days 365", "-days 1"))
    check(said.returncode == 0 and re.search("warning +the certificate of .* expires at", said.stdout), said)

    request = "openssl req -new -key tls.key -subj /CN=fulmar -addext subjectAltName=IP:127.0.0.1"
    signing = "openssl x509 -req -CA ca.crt -CAkey ca.key -copy_extensions copy -days 0 -out tls.crt"
    said = doctor_of_server_with(context, f"{request} | {signing}")
    check(said.returncode == 1 and "certificate has expired at" in said.stdout and "--ca" not in said.stdout, said)


@case("production: doctor names a certificate that lacks the address as the cause", gate=True)
def _(context):
    _, for_servers = certificate_commands()
    said = doctor_of_server_with(context, for_servers.replace(",IP:127.0.0.1", ""))
    check(said.returncode == 1 and "does not have this address" in said.stdout and "--ca" not in said.stdout, said)


@case("production: a peer does not take a certificate that the others would refuse, but takes a renewed one", gate=True)
def _(context):
    authority, for_servers = certificate_commands()
    with peers_for_production(context) as (cluster, _):
        peer = cluster.all[0]

        def refusals():
            return [str(one) for one in cluster.status(peer.server)["troubles"] if "is not in force" in str(one)]

        def check_refused(command, reason):
            shell(context, command)
            until(lambda: any(reason in one for one in refusals()), SECONDS, f"the status says: {reason}")
            peer.server.ctl("topic", "list")  # It has a new connection, and checks the certificate.

        def check_taken(command, what):
            shell(context, command)
            until(lambda: not refusals(), SECONDS, f"{what} is in force")
            peer.server.ctl("topic", "list")

        check_refused(for_servers.replace("-CA ca.crt -CAkey ca.key", ""), "self-signed certificate")
        check_refused(for_servers.replace(",clientAuth", ""), "purpose")
        check_refused(for_servers.replace(f"IP:{peer.host},", ""), f"lacks this server's address {peer.host}")
        check_taken(for_servers, "the renewed certificate")

        shell(context, authority.replace("authority", "middle").replace("ca.", "middle.") + " -CA ca.crt -CAkey ca.key")
        check_refused(for_servers.replace("ca.", "middle."), "unable to get local issuer")
        check_taken("cat middle.crt >>tls.crt", "a certificate with its whole chain")

        shell(context, f"{authority} && {for_servers}")
        until(lambda: peer.server.run_ctl("topic", "list").returncode == 0, SECONDS, "a new authority is in force")


@case("production: doctor names each item that a plain server lacks", gate=True)
def _(context):
    server = context.server()
    server.ctl("cluster", "check")

    done = server.run_ctl("doctor", "--production")

    problems = [line.removeprefix("PROBLEM").strip() for line in done.stdout.splitlines() if line.startswith("PROBLEM")]
    wanted = [
        "these logs have fewer than three replicas: offset, shard-0",
        "the endpoint accepts plaintext",
        "callers without credentials may look into the cluster",
        "these shards can fill their disks: shard-0",
        "no backup is known of these logs: offset, shard-0",
    ]
    same((done.returncode, problems), (1, wanted))
