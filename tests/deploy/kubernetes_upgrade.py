"""The chart and the programs of the last release are upgraded to today's, in the cluster of kubernetes.py."""

import pathlib
import shutil

import kubernetes as cluster
import promises
from containers import ROOT, run, wait_until

COMMIT = promises.LAST_RELEASE
TAG = "previous"
WAIT = ["--wait", "--wait-for-jobs", "--timeout", f"{cluster.READY_SECONDS}s"]


def released_chart():
    folder = cluster.HOME / "released"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    run("git", "archive", "--output", folder / "chart.tar", COMMIT, "helm/fulmar")
    run("tar", "-C", folder, "-xf", folder / "chart.tar")
    return folder / "helm" / "fulmar"


def versions():
    """What the programs in the servers' pods say."""
    pods = cluster.kubectl("get", "pods", "-l", "statefulset.kubernetes.io/pod-name", "-o", "name").split()
    return {cluster.kubectl("exec", pod, "--", "fulmar", "--version") for pod in pods}


def upgrade():
    cluster.helm("upgrade", ROOT / "helm" / "fulmar", "-f", cluster.values_file(), *WAIT)
    cluster.ready()


def a_released_chart_upgrades_under_traffic(binaries, previous):
    """All values stay as they are, except the tag of the image. `previous`: the released programs, if they are built."""
    previous = previous or pathlib.Path(run("tools/build-released", COMMIT, seconds=7200).splitlines()[-1])
    old, new = (run(programs / "fulmar", "--version") for programs in (previous, binaries))
    assert COMMIT in old, f"{previous} has the programs of {old}, but the released chart is that of {COMMIT}"
    with cluster.running(binaries):
        cluster.script("load-image.sh", cluster.image_of(previous, TAG))
        cluster.helm("install", released_chart(), "-f", cluster.values_file(), "--set", f"image.tag={TAG}", *WAIT)
        traffic = cluster.Traffic(cluster.ADDRESS)
        try:
            wait_until(lambda: len(traffic.received) > 50, cluster.ARRIVE_SECONDS, "traffic flows")
            for what, step, version in (
                (f"upgrade from {COMMIT}", upgrade, new),
                (f"rollback to {COMMIT}", cluster.roll_back, old),
                ("the same upgrade again", upgrade, new),
            ):
                traffic.during(what, step, may_fail=False)
                assert versions() == {version}, f"after the {what}, the pods run {versions()}"
                cluster.helm("test")
            traffic.during("finalising", lambda: print(cluster.ctl("cluster", "finalize")), may_fail=False)
            print(cluster.ctl("cluster", "status"), flush=True)
            traffic.finish()
        finally:
            traffic.close()
