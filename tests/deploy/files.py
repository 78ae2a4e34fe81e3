"""Judges the files that Fulmar is deployed with: Dockerfile, chart, alert rules, dashboards."""
import json
import re
import subprocess
import tempfile

from launcher import free_address
from report import ROOT

CHART = ROOT / "helm" / "fulmar"
FILES = CHART / "files"
KUBERNETES = "1.34"
# Resources of others: no schema of them is at hand, so only Kubernetes' own part of them is judged.
FOREIGN = ("monitoring.coreos.com/", "cert-manager.io/", "gateway.networking.k8s.io/")
# What the chart must refuse, and a word of the sentence that says why.
REFUSED = [
    (["--set", "mode=many"], "mode"),
    (["--set", "zones.lookup=true,serviceAccount.create=false"], "serviceAccount"),
    (["--set", "brokers.replicas=1"], "brokers"),
    (["--set", "broker.replicas=2"], "replicas"),
    (["--set", "image.digest=latest"], "digest"),
    (["--set", "config.retention=72h"], "retention"),
    (["--set", "security.open=true,acl.existingSecret=x,acl.jobsSecret=y"], "contradict"),
    (["--set", "mode=cluster,tls.enabled=true,tls.existingSecret=x,tls.authority=false"], "authority"),
    (["--set", "acl.existingSecret=x"], "jobsSecret"),
    (["--set", "mode=cluster,shards=0"], "shards"),
    (["--set", "standalone.persistence.size=large"], "size"),
    (["--set", "standalone.resources.limits.memory=some"], "memory"),
    (["--set", "perShard.shard0.replicas=1"], "perShard"),
    (["--set", "standalone.persistence.size=10Gb"], "size"),
]

TESTS = []


def test(function):
    TESTS.append(function)
    return function


class Failed(Exception):
    pass


def command(*words, stdin=None, expect=0):
    """Its output; fails with it when it ends otherwise than expected."""
    done = subprocess.run([str(word) for word in words], cwd=ROOT, input=stdin, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300)
    if (done.returncode == 0) != (expect == 0):
        raise Failed(f"{' '.join(map(str, words))[:200]}: exit {done.returncode}\n{done.stdout[-3000:]}")
    return done.stdout


def render(*arguments, expect=0):
    return command("helm", "template", "release", CHART, "--kube-version", KUBERNETES, "--namespace", "messages", *arguments, expect=expect)


def judge(objects, expect=0):
    """Against the schemas of Kubernetes, which take no field that they do not know."""
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        file.write(objects)
        file.flush()
        return command("kubernetes-validate", "--strict", "--quiet", "-k", KUBERNETES, file.name, expect=expect)


def value_files():
    found = sorted((CHART / "ci").glob("*-values.yaml"))
    if not found:
        raise Failed("no values files in helm/fulmar/ci")
    return found


def documents(text):
    return [part for part in re.split(r"^---$", text, flags=re.M) if re.search(r"^kind:", part, flags=re.M)]


@test
def the_dockerfile_has_no_finding(_):
    # Versions are those of Debian 12, and each RUN is a step that a second build finds done.
    command("hadolint", "--ignore", "DL3008", "--ignore", "DL3059", "docker/Dockerfile")


@test
def yaml_files_are_well_formed(_):
    paths = [CHART / "values.yaml", CHART / "Chart.yaml", *value_files(), FILES / "alerts.yaml", *(ROOT / "deploy").rglob("*.yaml"),
             *(ROOT / "tests" / "deploy").glob("*.yaml")]
    rules = "{extends: relaxed, rules: {line-length: {max: 240}, commas: {max-spaces-after: -1}, colons: {max-spaces-after: -1}}}"
    command("yamllint", "--strict", "-d", rules, *paths)


@test
def the_chart_renders_objects_that_kubernetes_knows(_):
    for path in value_files():
        command("helm", "lint", "--strict", CHART, "-f", path)
        rendered = render("-f", path)
        known = [part for part in documents(rendered) if not re.search(rf"^apiVersion: ({'|'.join(FOREIGN)})", part, flags=re.M)]
        if len(known) < 4:
            raise Failed(f"{path.name} makes only {len(known)} objects")
        judge("\n---\n".join(known))
    slip = render().replace("readOnlyRootFilesystem", "readOnlyRootFileSystem")  # that a slip is found is part of the test
    if "readOnlyRootFileSystem" not in judge(slip, expect=1):
        raise Failed("the schemas find no slip")


@test
def the_chart_refuses_wrong_values(_):
    for arguments, word in REFUSED:
        said = render(*arguments, expect=1)
        if word not in said:
            raise Failed(f"{arguments[1]}: the refusal does not speak of {word}: {said[:500]}")


@test
def the_server_takes_the_configuration_that_the_chart_writes(binaries):
    for path in value_files():
        texts = re.findall(r"^  fulmar\.yaml: \|\n((?:    .*\n|\n)+)", render("-f", path), flags=re.M)
        if not texts:
            raise Failed(f"{path.name}: no fulmar.yaml")
        for text in texts:
            with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
                file.write(re.sub(r"^    ", "", text, flags=re.M))
                file.flush()
                command(binaries / "fulmar", "config", "--check", "--config", file.name)


# A pod whose selector or name changes cannot be upgraded: Kubernetes refuses it. What stands here may only be added to.
@test
def names_and_selectors_stay_what_they_were(_):
    rendered = render("-f", CHART / "ci" / "02-cluster-values.yaml")
    names = re.findall(r"^kind: StatefulSet\nmetadata:\n  name: (\S+)", rendered, flags=re.M)
    if sorted(names) != ["release-fulmar-offset", "release-fulmar-registry", "release-fulmar-shard-0"]:
        raise Failed(f"the StatefulSets are called {names}")
    selectors = set(re.findall(r"^    matchLabels:\n((?:      .*\n)+)", rendered, flags=re.M))
    for name in names:
        wanted = f"      app.kubernetes.io/name: fulmar\n      app.kubernetes.io/instance: release\n      app.kubernetes.io/component: {name}\n"
        if wanted not in selectors:
            raise Failed(f"no selector is\n{wanted}but there are\n{''.join(sorted(selectors))}")


@test
def alerts_fire_when_they_should(_):
    command("promtool", "check", "rules", FILES / "alerts.yaml")
    command("promtool", "test", "rules", ROOT / "tests" / "deploy" / "alerts_test.yaml")


@test
def the_query_for_keda_counts_each_shard_once_through_changes_of_leader(_):
    query = re.search(r"query: \|\n(.*?)\n *threshold:", (CHART / "README.md").read_text(), re.S)[1]
    lags = {("shard-0", "a"): "40x4 stale", ("shard-0", "b"): "_x8 30x4 stale", ("shard-0", "c"): "_x12 30 0x4", ("shard-1", "d"): "2x20"}
    # At minute 7, the first shard has no leader. At minute 12, two of its replicas were scraped as leaders.
    wanted = {3: 42, 7: 42, 9: 32, 12: 32, 13: 2}
    series = 'fulmar_broker_group_lag_messages{{job="{}",instance="{}",group="billing",topic="orders"}}'
    case = {
        "interval": "1m",
        "input_series": [{"series": series.format(*replica), "values": values} for replica, values in lags.items()],
        "promql_expr_test": [{"expr": query, "eval_time": f"{minute}m", "exp_samples": [{"labels": "{}", "value": lag}]} for minute, lag in wanted.items()],
    }
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"tests": [case]}, file)
        file.flush()
        command("promtool", "test", "rules", file.name)


@test
def dashboards_and_alerts_ask_for_metrics_that_exist(_):
    command(FILES / "make-dashboards", "--check")
    sources = "".join(path.read_text() for path in (ROOT / "services").rglob("*.cc"))
    for path in [FILES / "alerts.yaml", *FILES.glob("dashboards/*.json")]:
        for name in set(re.findall(r"\b(?:fulmar|process)_[a-z_]+", path.read_text())):
            if f'"{re.sub("_(bucket|count|sum)$", "", name)}"' not in sources:
                raise Failed(f"{path.name} asks for {name}, which no server has")


@test
def every_alert_is_explained(_):
    text = (ROOT / "docs" / "alerts.md").read_text()
    for name in re.findall(r"- alert: (\w+)", (FILES / "alerts.yaml").read_text()):
        if f"### {name}\n" not in text:
            raise Failed(f"docs/alerts.md does not say what {name} means")


@test
def quickstart_starts_a_server_finds_it_again_and_stops_it(_):
    with tempfile.TemporaryDirectory(prefix="fulmar-quickstart-") as home:
        listen, metrics = free_address(), free_address()
        quickstart = ["env", f"FULMAR_HOME={home}", f"FULMAR_LISTEN={listen}", f"FULMAR_METRICS={metrics}", "FULMAR_SERVER_CLASSIC_LISTEN=none", "FULMAR_CONSOLE_LISTEN=127.0.0.1:0", "tools/quickstart"]
        try:
            steps = [(command(*quickstart), ["starting fulmar standalone", "hello at", "grpcurl", "The web console: http://127.0.0.1:", f"http://{metrics}/metrics", "Python ", "Node.js ", "Java ", "Go "]),
                     (command(*quickstart), ["already running", "hello at"])]
        finally:
            stopped = command(*quickstart, "--stop")
        steps += [(stopped, ["stopped"]), (command(*quickstart, "--stop"), ["no server"])]
        for said, words in steps:
            for word in words:
                if word not in said:
                    raise Failed(f"{word!r} is missing in:\n{said}")
