"""The checklist of docs/production.md, with the page's own settings and commands."""

import os
import re
import shutil
from unittest import mock

from changing_members import SECONDS, Machines, Peer, with_tls
from harness import ROOT, Skip, case, same, until
from procedures import Procedure

USERS = "users: {operator: {secret: of-the-operator, admin: true}, fulmar: {secret: of-the-servers, service: true}}"


def settings_of_page(files):
    block = re.search(r"```yaml\n(.*?)```", (ROOT / "docs/production.md").read_text(), re.DOTALL)[1]
    settings = dict(re.findall(r"(?m)^(\S+): (\S+)", block))
    return [f"--{key}={files.get(value, value)}" for key, value in settings.items()]


@case("production: three peers with the page's settings pass its checklist")
def _(context):
    if not shutil.which("curl"):
        raise Skip("curl is not installed")
    with_tls(context)
    certificate = context.dir / "tls.crt"
    files = {f"/etc/fulmar/tls/{name}": context.dir / name for name in ("tls.crt", "tls.key")}
    files |= {"/etc/fulmar/tls/ca.crt": certificate, "/etc/fulmar/acl.yaml": context.write("acl.yaml", USERS)}
    secret = context.write("secret", "of-the-operator")
    profile = f"default: {{tls: true, ca: {certificate}, access-key: operator, secret-file: {secret}}}"
    with mock.patch.dict(os.environ, FULMAR_PROFILES=str(context.write("profiles.yaml", profile))):
        cluster = Machines(context, *settings_of_page(files), form=Peer)
        first = cluster.all[0].server
        until(first._serving, SECONDS, "the first peer has named its port for metrics")
        with Procedure(cluster, "production.md", "Three peers") as checklist:
            checklist.words["/var/lib/fulmar"] = first.data
            checklist.words["http://10.0.0.5:9464/metrics"] = f"http://{first.metrics}/metrics"
            for number in range(1, 7):
                checklist.run(number)
            checklist.wait(7)
            checklist.wait(8)
            checklist.run(8)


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
