"""The chart: what its values do, and what an upgrade of a release would do, for which a small imitation of the API server knows the objects that are there."""

import contextlib
import http.server
import json
import pathlib
import re
import shutil
import tempfile
import threading
import typing

import promises
from containers import ROOT, run

CHART = ROOT / "helm" / "fulmar"
KUBERNETES = "1.34"
RELEASE, NAMESPACE = "release", "messages"
# The parts of an object that Kubernetes refuses to change, or that clients rely on.
LASTING = {
    "StatefulSet": ("serviceName", "podManagementPolicy", "selector", "volumeClaimTemplates"),
    "Service": ("clusterIP", "selector"),
}
CLIENTS = {"namespaceSelector": {"matchLabels": {"clients": "yes"}}}
RELEASED = pathlib.Path(__file__).with_name(
    "chart-0.1.0.json"
)  # of the first version: {values file: {kind/name: lasting parts}}

TESTS = []


def test(function):
    TESTS.append(function)
    return function


def render(*arguments, chart=CHART, helm="helm"):
    """The objects, by KIND/NAME."""
    text = run(helm, "template", RELEASE, chart, "--kube-version", KUBERNETES, "--namespace", NAMESPACE, *arguments)
    # The linters' Python, which tests/deploy/run puts first in PATH, has a YAML parser.
    objects = json.loads(
        run(
            "python3",
            "-c",
            "import json, sys, yaml; print(json.dumps([part for part in yaml.safe_load_all(sys.stdin) if part]))",
            input=text,
        )
    )
    return {f"{one['kind']}/{one['metadata']['name']}": one for one in objects}


def refusal(*arguments):
    try:
        render(*arguments)
    except AssertionError as refused:
        return str(refused)
    raise AssertionError(f"{arguments} is not refused")


def values(**some):
    """As an option of helm."""
    return ["--set-json", ",".join(f"{key}={json.dumps(value)}" for key, value in some.items())]


def pod_of(objects, name):
    return objects[f"StatefulSet/{RELEASE}-fulmar{name}"]["spec"]["template"]["spec"]


def lasting(objects):
    return {
        name: {key: one["spec"].get(key) for key in LASTING[one["kind"]]}
        for name, one in objects.items()
        if one["kind"] in LASTING
    }


class Cluster(http.server.BaseHTTPRequestHandler):
    """Answers what helm asks when a template looks for StatefulSets."""

    objects: typing.ClassVar = {}

    def do_GET(self):  # pylint: disable=invalid-name
        found = [{"metadata": {}, **one} for one in self.objects.values() if one["kind"] == "StatefulSet"]
        versions = [
            {"name": name, "versions": [version], "preferredVersion": version}
            for name in ("apps", "policy")
            for version in [{"groupVersion": f"{name}/v1", "version": "v1"}]
        ]
        answers = {
            "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
            "/api": {"kind": "APIVersions", "versions": ["v1"]},
            "/apis": {"kind": "APIGroupList", "groups": versions},
            "/api/v1": self.kinds("v1", "ConfigMap", "Service", "ServiceAccount"),
            "/apis/apps/v1": self.kinds("apps/v1", "StatefulSet"),
            "/apis/policy/v1": self.kinds("policy/v1", "PodDisruptionBudget"),
            f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets": {
                "kind": "StatefulSetList",
                "apiVersion": "apps/v1",
                "metadata": {},
                "items": found,
            },
        }
        answer = answers.get(self.path.split("?")[0])
        body = json.dumps(
            answer or {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}
        ).encode()
        self.send_response(200 if answer else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    @staticmethod
    def kinds(version, *names):
        resources = [
            {
                "name": f"{name.lower()}s",
                "singularName": name.lower(),
                "namespaced": True,
                "kind": name,
                "verbs": ["get", "list"],
            }
            for name in names
        ]
        return {"kind": "APIResourceList", "groupVersion": version, "resources": resources}

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def installed(*arguments):
    """While this lasts, `render` with the options that it gives is an upgrade of a release with these values."""
    handler = type("Installed", (Cluster,), {"objects": render(*arguments)})
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server, tempfile.TemporaryDirectory() as folder:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        config = pathlib.Path(folder) / "config"
        config.write_text(
            json.dumps(
                {
                    "apiVersion": "v1",
                    "kind": "Config",
                    "current-context": "c",
                    "users": [{"name": "u", "user": {}}],
                    "clusters": [{"name": "c", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}],
                    "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
                }
            )
        )
        yield ["--dry-run=server", "--disable-openapi-validation", "--kubeconfig", config]
        server.shutdown()


@test
def nothing_that_lasts_changes_since_the_first_version(_):
    """Otherwise Kubernetes refuses the upgrade, or pods lose their volumes."""
    for name, released in json.loads(RELEASED.read_text()).items():
        now = lasting(render("-f", CHART / "ci" / name))
        for one, parts in released.items():
            assert now.get(one) == parts, f"{name}: {one} was {parts} and is {now.get(one)}"


@test
def values_of_the_last_release_are_enough(_):
    """`helm upgrade --reuse-values` puts the defaults of the old chart in the place of values.yaml."""
    with tempfile.TemporaryDirectory() as folder:
        old = pathlib.Path(folder) / "fulmar"
        shutil.copytree(CHART, old)
        (old / "values.yaml").write_text(run("git", "show", f"{promises.LAST_RELEASE}:helm/fulmar/values.yaml"))
        automatic = pathlib.Path(folder) / "automatic.yaml"  # Otherwise the old defaults are refused.
        automatic.write_text("tls: {enabled: auto, mode: auto, authority: auto}")
        for path in sorted((CHART / "ci").glob("*.yaml")):
            assert render("-f", automatic, "-f", path, chart=old) == render("-f", path), path.name


@test
def values_do_what_they_say(_):
    objects = render("-f", CHART / "ci" / "08-other-charts-values.yaml")
    registry, offset, first, second = (
        pod_of(objects, name) for name in ("-registry", "-offset", "-shard-0", "-shard-1")
    )
    server = {
        name: pod["containers"][0]
        for name, pod in (("registry", registry), ("offset", offset), ("first", first), ("second", second))
    }
    said = {
        "an empty map removes a default": ("nodeSelector" in registry, first["nodeSelector"])
        == (False, {"disk": "nvme"}),
        "a tag and a pull policy for one component": (
            server["registry"]["image"],
            server["registry"]["imagePullPolicy"],
        )
        == ("registry.example/fulmar:0.2.0", "Always"),
        "one time of a probe": server["offset"]["livenessProbe"]
        == {
            "grpc": {"port": 8081, "service": "live"},
            "periodSeconds": 10,
            "timeoutSeconds": 5,
            "failureThreshold": 20,
        },
        "a probe that is off": "startupProbe" not in server["offset"],
        "time to end after the server's own": first["terminationGracePeriodSeconds"] == 330,
        "both affinities": set(first["affinity"]) == {"nodeAffinity", "podAntiAffinity"},
        "no anti-affinity": "affinity" not in registry,
        "a shard of its own kind": (
            objects[f"StatefulSet/{RELEASE}-fulmar-shard-1"]["spec"]["replicas"],
            server["second"]["args"][0],
        )
        == (1, "broker"),
        "IPv6": {"name": "FULMAR_SERVER_LISTEN", "value": "[::]:8081"} in server["first"]["env"],
        "pull secrets by name and as a map": registry["imagePullSecrets"] == [{"name": "pull"}, {"name": "pull-more"}],
        "no storage class": objects[f"StatefulSet/{RELEASE}-fulmar-registry"]["spec"]["volumeClaimTemplates"][0][
            "spec"
        ]["storageClassName"]
        == "",
        "the namespace": {one["metadata"]["namespace"] for one in objects.values() if "labels" in one["metadata"]}
        == {"messaging", "monitoring"},
    }
    assert all(said.values()), [name for name, holds in said.items() if not holds]
    digest = "sha256:" + "0" * 64
    component = values(mode="cluster", image={"digest": digest}, registry={"image": {"tag": "0.2.0"}})
    images = [pod_of(render(*component), name)["containers"][0]["image"] for name in ("-registry", "-offset")]
    assert images == ["fulmar:0.2.0", f"fulmar@{digest}"], images


@test
def a_new_version_of_the_chart_restarts_no_pod(_):
    with tempfile.TemporaryDirectory() as folder:
        run("helm", "package", "--version", "9.9.9", "--destination", folder, CHART)
        newer = run(
            "helm",
            "template",
            RELEASE,
            f"{folder}/fulmar-9.9.9.tgz",
            "--kube-version",
            KUBERNETES,
            *values(mode="cluster"),
        )
    templates = [text.split("\n  template:\n")[1].split("\n---")[0] for text in newer.split("kind: StatefulSet")[1:]]
    assert len(templates) == 3 and not [text for text in templates if "9.9.9" in text], (
        "a pod knows the chart's version"
    )


@test
def a_registry_that_hangs_ends_only_if_there_is_another(_):
    for registry, limited in (({}, False), ({"replicas": 2}, True), ({"autoscaling": {"enabled": True}}, True)):
        objects = render(*values(mode="cluster", registry=registry))
        assert ("hang_limit" in str(objects[f"ConfigMap/{RELEASE}-fulmar-registry"])) == limited, registry


@test
def the_vip_port_is_two_below_that_of_the_service(_):
    ports = render(*values(service={"port": 9876}))[f"Service/{RELEASE}-fulmar"]["spec"]["ports"]
    assert [(port["port"], port["targetPort"]) for port in ports] == [(9876, "grpc"), (9874, "vip")], ports


@test
def classic_clients_are_told_the_service_unless_brokers_are_as_good(_):
    def config(**more):
        objects = render(*values(mode="cluster", service={"port": 9876}, **more))
        return str(objects[f"ConfigMap/{RELEASE}-fulmar-registry"])

    service = re.compile(rf"classic_address: {RELEASE}-fulmar\.[\w-]+\.svc\.cluster\.local:9876")
    assert service.search(config())
    assert service.search(config(routes="direct", broker={"replicas": 3}))
    assert "classic_address" not in config(routes="direct", broker={"replicas": 1})
    assert "classic_address: lb:81" in config(registry={"config": {"registry.classic_address": "lb:81"}})


@test
def an_upgrade_keeps_the_servers_that_there_are(_):
    cluster = {"mode": "cluster", "shards": 2, "broker": {"replicas": 3}}
    with installed(*values(**cluster)) as upgrade:
        for what, changes in {
            "would remove": {},
            "-shard-1": cluster | {"shards": 1},
            "1 of 3 replicas": cluster | {"broker": {}},
            "Larger volumes": cluster | {"offset": {"persistence": {"size": "5Gi"}}},
        }.items():
            said = refusal(*upgrade, *values(**changes))
            assert what in said, said
        assert f"StatefulSet/{RELEASE}-fulmar-shard-1" not in render(
            *upgrade, *values(**cluster | {"shards": 1, "allowRemoval": True})
        )
        same = render(
            *upgrade,
            *values(**cluster | {"global": {"storageClass": "fast"}, "offset": {"persistence": {"size": "2048Mi"}}}),
        )
        assert (
            "storageClassName"
            not in same[f"StatefulSet/{RELEASE}-fulmar-offset"]["spec"]["volumeClaimTemplates"][0]["spec"]
        ), "the class of volumes changes"
    with installed() as upgrade:
        assert "would remove" in refusal(*upgrade, *values(**cluster)), "one server is replaced by an empty cluster"


@test
def more_replicas_join_the_offset_service(_):
    """The old one must restart first, and does so only when the new ones are ready."""

    def service_that_says_ready(objects):
        command = pod_of(objects, "-offset")["containers"][0]["readinessProbe"]["exec"]["command"]
        return command[-1].removeprefix("--service=")

    more = values(mode="cluster", offset={"replicas": 3})
    with installed(*values(mode="cluster")) as upgrade:
        assert service_that_says_ready(render(*upgrade, *more)) == "live"
    with installed(*more) as upgrade:
        assert service_that_says_ready(render(*upgrade, *more)) == "ready"


@test
def more_registries_restart_no_broker(_):
    """And they know all brokers at once, because those have long been trying to reach them, by names that exist."""
    one, three = (render(*values(mode="cluster", registry={"replicas": replicas})) for replicas in (1, 3))
    name = f"StatefulSet/{RELEASE}-fulmar-shard-0"
    assert one[name]["spec"]["template"] == three[name]["spec"]["template"], "the brokers' pods change"
    config = one[f"ConfigMap/{RELEASE}-fulmar-shard-0"]["data"]["fulmar.yaml"]
    for ordinal in range(3):
        service = one[f"Service/{RELEASE}-fulmar-registry-{ordinal}"]
        assert "clusterIP" not in service["spec"], (
            "without an address of its own, the name exists only when the pod does"
        )
        assert f"- {service['metadata']['name']}.{NAMESPACE}.svc.cluster.local:8081\n" in config, config


@test
def more_registries_restart_no_broker_with_tls_either(_):
    def cluster(count):
        tls = {"enabled": True, "authority": True, "existingSecret": "tls"}
        return values(mode="cluster", tls=tls, registry={"replicas": count})

    def brokers(*arguments):
        return render(*arguments)[f"StatefulSet/{RELEASE}-fulmar-shard-0"]["spec"]["template"]

    assert brokers(*cluster(2)) == brokers(*cluster(3))
    with installed(*cluster(1)) as upgrade:
        assert brokers(*upgrade, *cluster(3)) == brokers(*cluster(1))


@test
def null_means_no_limits_and_off_stays_off(_):
    for mode, component, name in (("cluster", "broker", "-shard-0"), ("standalone", "standalone", "")):
        own = {component: {"resources": {"limits": None}}}
        objects = render(*values(mode=mode, config={"server.tls.mode": False}, **own))
        assert list(pod_of(objects, name)["containers"][0]["resources"]) == ["requests"], component
        assert 'server.tls.mode: "off"' in objects[f"ConfigMap/{RELEASE}-fulmar{name}"]["data"]["fulmar.yaml"]


@test
def config_takes_the_keys_of_the_console_and_wins(_):
    config = {"console.allow_plaintext": True, "console.read_only": True, "console.proxies": ["10.0.0.0/8"]}
    objects = render(*values(console={"enabled": True, "readOnly": False, "url": "https://ops"}, config=config))
    assert "console.allow_plaintext: true" in objects[f"ConfigMap/{RELEASE}-fulmar"]["data"]["fulmar.yaml"]
    env = {one["name"]: one.get("value") for one in pod_of(objects, "")["containers"][0]["env"]}
    found = [env[f"FULMAR_CONSOLE_{name}"] for name in ("READ_ONLY", "URL", "PROXIES")]
    assert found == ["true", "https://ops", "10.0.0.0/8"], env
    assert env["FULMAR_CONSOLE_LISTEN"].endswith(":9480"), env


@test
def the_port_for_http_is_open_only_on_request_and_only_where_clients_connect(_):
    def ports(objects, name):
        pod = objects[f"StatefulSet/{RELEASE}-fulmar{name}"]["spec"]["template"]
        names = [one["name"] for one in pod["spec"]["containers"][0]["ports"]]
        return "http" in names, "http.listen: 0.0.0.0:9481" in pod["metadata"]["annotations"]["fulmar.yaml"]

    closed = render()
    assert ports(closed, "") == (False, False) and "'http'" not in str(closed[f"Service/{RELEASE}-fulmar"])
    assert ports(render(*values(http={"enabled": True})), "") == (True, True)

    http = {"enabled": True, "port": 80, "nodePort": 30080}
    others = {"networkPolicy": {"enabled": True}, "config": {"http.proxies": ["10.0.0.0/8"]}}
    objects = render(*values(mode="cluster", http=http, service={"type": "NodePort"}, **others))
    assert [ports(objects, name) for name in ("-registry", "-shard-0")] == [(True, True), (False, False)]
    port = objects[f"Service/{RELEASE}-fulmar"]["spec"]["ports"][-1]
    assert port == {"name": "http", "port": 80, "targetPort": "http", "appProtocol": "https", "nodePort": 30080}, port
    assert {"port": "http"} in objects[f"NetworkPolicy/{RELEASE}-fulmar-clients"]["spec"]["ingress"][0]["ports"]


@test
def a_removal_that_was_allowed_allows_no_other(_):
    allowed = ("--set", "allowRemoval={shard-2:0,offset:3}")
    with installed(*values(mode="cluster", shards=3, offset={"replicas": 5})) as upgrade:
        render(*upgrade, *allowed, *values(mode="cluster", shards=2, offset={"replicas": 3}))
        assert "{shard-1:0}" in refusal(*upgrade, *allowed, *values(mode="cluster", shards=1, offset={"replicas": 3}))
        assert "{offset:1}" in refusal(*upgrade, *allowed, *values(mode="cluster", shards=2))


@test
def a_schedule_backs_up_every_log_beside_its_server(_):
    backup = {"schedule": "0 3 * * *", "bucket": "s3://b/messages/", "pod": 1}
    objects = render(*values(mode="cluster", shards=2, broker={"replicas": 3}, backup=backup))
    jobs = {name: one for name, one in objects.items() if one["kind"] == "CronJob"}
    assert len(jobs) == 3, jobs.keys()
    for part, ordinal in (("offset", 0), ("shard-0", 1), ("shard-1", 1)):
        template = jobs[f"CronJob/{RELEASE}-fulmar-backup-{part}"]["spec"]["jobTemplate"]["spec"]["template"]
        pod, server = template["spec"], f"{RELEASE}-fulmar-{part}-{ordinal}"
        (container,) = pod["containers"]
        assert container["args"] == ["backup", "--data=/data", f"--to=s3://b/messages/{part}", "--keep=7"]
        assert pod["volumes"][0]["persistentVolumeClaim"] == {"claimName": f"data-{server}"}
        env = {one["name"]: one for one in container["env"]}
        assert env["FULMAR_KUBERNETES_SERVER"]["value"].endswith(f"/{RELEASE}-fulmar-{part}")
        assert env["FULMAR_KUBERNETES_CLUSTER"]["valueFrom"]["configMapKeyRef"]["name"] == "kube-root-ca.crt"
        (beside,) = pod["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        assert list(beside["labelSelector"]["matchLabels"].values()) == [server]
        mounts = pod_of(objects, f"-{part}")["containers"][0]["volumeMounts"]
        assert container["volumeMounts"] == [one for one in mounts if one["name"] not in ("config", "admin")]
        for name, service in objects.items():
            if service["kind"] == "Service":
                assert not service["spec"]["selector"].items() <= template["metadata"]["labels"].items(), name

    long = render(*values(fullnameOverride="x" * 40, backup={"schedule": "@daily", "existingClaim": "backups"}))
    (job,) = (one for one in long.values() if one["kind"] == "CronJob")
    assert len(job["metadata"]["name"]) == 52
    assert "--to=/backup/standalone" in job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["args"]
    assert "needs one target" in refusal(*values(backup={"schedule": "@daily"}))
    assert "needs a volume" in refusal(*values(backup=backup, standalone={"persistence": {"enabled": False}}))


@test
def a_failing_archive_stays_visible(_):
    config = {"config": {"archive.topics": ["t"]}}
    archives = {"always": config, "nightly": config | {"schedule": "0 3 * * *"}}
    objects = render(*values(archives=archives, metrics={"serviceMonitor": {"enabled": True}}))
    assert objects[f"Service/{RELEASE}-fulmar-archive-always"]["spec"]["publishNotReadyAddresses"]
    job = objects[f"CronJob/{RELEASE}-fulmar-archive-nightly"]["spec"]["jobTemplate"]["spec"]
    assert (job["backoffLimit"], job["template"]["spec"]["restartPolicy"]) == (0, "Never")


@test
def an_archive_signs_in_as_the_charts_user_unless_it_has_its_own(_):
    def pod(config):
        archives = {"a": {"config": {"archive.topics": ["t"], **config}}}
        return render(*values(archives=archives))[f"Deployment/{RELEASE}-fulmar-archive-a"]["spec"]["template"]

    default = pod({})
    settings = default["metadata"]["annotations"]["fulmar.yaml"]
    for line in ("access_key: app", "secret_file: /etc/fulmar/app/secret", 'tls.mode: "on"'):
        assert f"archive.{line}\n" in settings, settings
    assert {"name": "app", "mountPath": "/etc/fulmar/app", "readOnly": True} in default["spec"]["containers"][0][
        "volumeMounts"
    ]
    assert f"{RELEASE}-fulmar-app" in str(default) and "fulmar-app" not in str(pod({"archive.access_key": "own"}))


@test
def a_network_policy_keeps_clients_away_from_the_servers_own_apis(_):
    def open_to_clients(**some):
        policy = render(*values(networkPolicy={"enabled": True, "clients": [CLIENTS]}, **some))[
            f"NetworkPolicy/{RELEASE}-fulmar-clients"
        ]["spec"]
        assert policy["ingress"] == [{"ports": [{"port": "grpc"}, {"port": "vip"}], "from": [CLIENTS]}], policy[
            "ingress"
        ]
        return policy["podSelector"]["matchExpressions"][0]["values"]

    name = f"{RELEASE}-fulmar"
    assert open_to_clients() == [name]
    assert open_to_clients(mode="cluster", routes="gateway", shards=2) == [f"{name}-registry"]
    assert open_to_clients(mode="cluster", routes="direct", shards=2) == [
        f"{name}-{component}" for component in ("registry", "shard-0", "shard-1")
    ]


@test
def an_upgrade_is_finalized_only_on_request_and_before_subscriptions_are_declared(_):
    def jobs(*arguments):
        return {name.split("-")[-1]: one for name, one in render(*arguments).items() if name.startswith("Job/")}

    def file_of(job):
        return job["spec"]["template"]["metadata"]["annotations"]["file.yaml"]

    plain = jobs("--set", "provisioning.topics.orders.queues=2")
    assert set(plain) == {"secure", "provisioning"} and "subscriptions" not in file_of(plain["provisioning"]), plain

    both = jobs("--set", "finalizeUpgrades=true,provisioning.subscriptions.billing.orders.from=earliest")
    assert "from: earliest" in file_of(both["provisioning"])
    assert both["finalize"]["spec"]["template"]["spec"]["containers"][0]["args"][-2:] == ["cluster", "finalize"]
    hook = both["finalize"]["metadata"]["annotations"]
    assert (hook["helm.sh/hook"], hook["helm.sh/hook-weight"]) == ("post-upgrade", "-1"), hook


@test
def a_hard_spread_waits_for_three_zones(_):
    objects = render("--set", "mode=cluster,zones.spread=hard")
    rules = [pod_of(objects, name)["topologySpreadConstraints"][0] for name in ("-shard-0", "-offset", "-registry")]
    assert [rule.get("minDomains") for rule in rules] == [3, 3, None], "only the registries have no majority to lose"


def pod_security_contexts(*arguments):
    """Of a cluster's servers and of their backup jobs."""
    objects = render("--set", "mode=cluster,backup.schedule=@daily,backup.bucket=s3://backups/all", *arguments).values()
    servers = [one["spec"] for one in objects if one["kind"] == "StatefulSet"]
    jobs = [one["spec"]["jobTemplate"]["spec"] for one in objects if one["kind"] == "CronJob"]
    assert servers and jobs
    return [one["template"]["spec"]["securityContext"] for one in servers + jobs]


@test
def servers_and_their_backup_jobs_have_one_selinux_level(_):
    def levels(*arguments):
        return {one.get("seLinuxOptions", {}).get("level") for one in pod_security_contexts(*arguments)}

    (level,) = levels()
    assert re.fullmatch(r"s0:c\d+,c\d+", level or ""), level
    assert levels("--namespace", "another") != {level}
    assert levels(*values(podSecurityContext={"seLinuxOptions": {"level": "s0:c1,c2"}})) == {"s0:c1,c2"}
    assert levels("--api-versions", "security.openshift.io/v1") == {None}
    assert "seLinuxOptions" not in pod_of(render(), "")["securityContext"], "without backups, nothing changes"


@test
def the_values_for_production_have_what_the_checklist_demands(_):
    (block,) = re.findall(r"```yaml\n(mode: cluster\n.*?)```", (ROOT / "docs/deploy.md").read_text(), re.DOTALL)
    with tempfile.NamedTemporaryFile("w") as file:
        print(block, file=file, flush=True)
        objects = render("--values", file.name, "--api-versions", "monitoring.coreos.com/v1")
    kinds = [one["kind"] for one in objects.values()]
    assert kinds.count("CronJob") == 2 and {"ServiceMonitor", "PrometheusRule"} <= set(kinds), kinds
    replicas = {name: one["spec"]["replicas"] for name, one in objects.items() if one["kind"] == "StatefulSet"}
    assert [count for name, count in replicas.items() if not name.endswith("-registry")] == [3, 3], replicas
    settings = json.dumps([one["data"] for one in objects.values() if one["kind"] == "ConfigMap"])
    assert all(word in settings for word in ("64GiB", "only", "acl")), settings


@test
def the_values_for_openshift_leave_user_group_and_level_to_the_project(_):
    (block,) = re.findall(r"^podSecurityContext: .*$", (ROOT / "docs/deploy.md").read_text(), re.MULTILINE)
    with tempfile.NamedTemporaryFile("w") as file:
        print(block, file=file, flush=True)
        for context in pod_security_contexts("--values", file.name):
            assert context["runAsNonRoot"] and not {"runAsUser", "runAsGroup", "fsGroup", "seLinuxOptions"} & set(
                context
            ), context
