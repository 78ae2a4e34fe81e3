"""Debian's Prometheus inside the cluster of kubernetes.py: it scrapes the pods and evaluates the chart's alert rules."""

import json
import subprocess
import threading
import time

from containers import ROOT, run, wait_until

ADDRESS = "127.0.0.1:9090"  # in the cluster's own network
OF_THE_MACHINE = {"FulmarDiskLow", "FulmarDiskFillingUp", "FulmarSlowDisk"}
CALM_SECONDS = 90


def configuration(targets):
    return {
        "global": {"scrape_interval": "5s", "evaluation_interval": "5s"},
        "rule_files": [str(ROOT / "helm" / "fulmar" / "files" / "alerts.yaml")],
        "scrape_configs": [{"job_name": "pods", "file_sd_configs": [{"files": [str(targets)]}]}],
    }


def targets_of(endpoints):
    """What the Prometheus operator makes of the chart's ServiceMonitor."""
    for service in endpoints:
        labels = {"job": service["metadata"]["name"], "namespace": service["metadata"]["namespace"]}
        for subset in service.get("subsets", []):
            ports = [port["port"] for port in subset["ports"] if port["name"] == "metrics"]
            addresses = [f"{one['ip']}:{port}" for one in subset.get("addresses", []) for port in ports]
            yield {"labels": labels, "targets": addresses}


class Prometheus:
    """Ends with the cluster."""

    def __init__(self, home, namespace, inside, environment):
        """`inside`: the command that runs others in the cluster's network."""
        self.inside, self.environment = inside, environment
        self.frozen = set()  # the addresses of pods that the test has frozen
        program, config = home / "prometheus" / "usr" / "bin" / "prometheus", home / "state" / "prometheus.yaml"
        if not program.exists():  # installed, the package would start a server
            run("sh", "-c", 'cd "$0" && apt-get download prometheus && dpkg-deb -x prometheus_*.deb prometheus', home)
        config.write_text(json.dumps(configuration(targets := home / "state" / "targets.json")))
        flags = [f"--config.file={config}", f"--storage.tsdb.path={home}/state/tsdb", f"--web.listen-address={ADDRESS}"]
        with open(home / "state" / "log" / "prometheus.log", "wb") as log:
            self.process = subprocess.Popen([inside, program, *flags], env=environment, stdout=log, stderr=log)
        threading.Thread(target=self._discover, args=(namespace, targets), daemon=True).start()

    def _discover(self, namespace, targets):
        """Debian builds Prometheus without its client for Kubernetes."""
        ask = ["kubectl", "-n", namespace, "get", "endpoints", "-l", "app.kubernetes.io/component", "-o", "json"]
        while self.process.poll() is None:
            done = subprocess.run([self.inside, *ask], env=self.environment, capture_output=True, check=False)
            if done.returncode == 0:
                targets.with_suffix(".new").write_text(json.dumps(list(targets_of(json.loads(done.stdout)["items"]))))
                targets.with_suffix(".new").replace(targets)
            time.sleep(5)

    def query(self, expression):
        """The labels of each series; none while Prometheus does not answer."""
        curl = [
            "curl",
            "-sf",
            "--noproxy",
            "*",
            f"http://{ADDRESS}/api/v1/query",
            "--data-urlencode",
            f"query={expression}",
        ]
        done = subprocess.run([self.inside, *curl], env=self.environment, capture_output=True, check=False)
        assert self.process.poll() is None, "Prometheus has ended"
        return [one["metric"] for one in json.loads(done.stdout)["data"]["result"]] if done.returncode == 0 else []

    def alerts(self, expression="ALERTS"):
        return {one["alertname"] for one in self.query(expression) if not self._is_of_freeze(one)} - OF_THE_MACHINE

    def _is_of_freeze(self, alert):
        """A step during which its process is frozen lasts as long as the freeze, but takes hardly any CPU time."""
        if alert["alertname"] != "FulmarStalled" or alert["instance"].split(":")[0] not in self.frozen:
            return False
        cpu = f'fulmar_loop_longest_step_cpu_seconds{{instance="{alert["instance"]}"}}'
        return not self.query(f"max_over_time({cpu}[1d]) > 0.25")

    def await_calm(self, pods):
        """So many answer, and no alert is even pending."""
        wait_until(
            lambda: len(self.query("up == 1")) == pods and not self.alerts(),
            CALM_SECONDS,
            f"{pods} pods and no alert",
            lambda: f"{self.query('up == 1')} {self.query('ALERTS')}",
        )

    def fired(self):
        """Ever."""
        return self.alerts('max_over_time(ALERTS{alertstate="firing"}[1d])')
