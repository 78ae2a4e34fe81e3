"""The packaged service under a real systemd, in a container."""

import contextlib
import os
import pathlib
import re
import shlex
import subprocess
import tempfile
import time

import promises
import stranger
from containers import PODMAN, make_base, podman, run, wait_until
from network import own_network
from package import START_SECONDS, Debian

COMMIT = promises.LAST_RELEASE
CONFIG = "/etc/fulmar/fulmar.yaml"
WITH_SYSTEMD = "localhost/fulmar-with-systemd"


def released_package(path, folder):
    """Today's package with the programs, units and scripts of the last release, and a lower number."""
    root = pathlib.Path(folder) / "released"
    programs = pathlib.Path(run("tools/build-released", COMMIT, seconds=7200).splitlines()[-1])
    run("dpkg-deb", "-R", path, root)
    for name in ("fulmar", "fulmarctl"):
        run("strip", "-o", root / "usr/bin" / name, programs / name)
        run("patchelf", "--set-rpath", "$ORIGIN/../lib/fulmar", root / "usr/bin" / name)
    places = {name: root / "usr/lib/systemd/system" / name for name in ("fulmar.service", "fulmar@.service")}
    places |= {f"debian/{name}": root / "DEBIAN" / name for name in ("postinst", "prerm", "postrm")}
    for name, place in places.items():
        place.write_text(run("git", "show", f"{COMMIT}:packaging/{name}") + "\n")
    control = root / "DEBIAN/control"
    control.write_text(re.sub(r"^(Version: .*-)\d+$", r"\g<1>0", control.read_text(), flags=re.MULTILINE))
    run("dpkg-deb", "-Znone", "-b", root, f"{folder}/released.deb")


def image_with_systemd(path):
    """It has what the package depends on, because its container reaches no mirror."""
    name = f"fulmar-systemd-{time.monotonic_ns()}"
    depends = run("dpkg-deb", "-f", path, "Depends")
    install = 'apt-get update -q && apt-get satisfy -y -q --no-install-recommends systemd "$0"'
    try:
        podman("run", "--name", name, "--network", "host", make_base(), "sh", "-ec", install, depends)
        podman("commit", name, WITH_SYSTEMD)
    finally:
        subprocess.run([*PODMAN, "rm", "-f", name], capture_output=True, check=False)
    return WITH_SYSTEMD


class Booted(Debian):
    def __init__(self, folder, image, host):
        self.host = host
        self.name, self.folder, self.endpoint = f"fulmar-service-{time.monotonic_ns()}", folder, "127.0.0.1:8081"
        options = ["--systemd=always", "--privileged", f"--network=ns:{host.namespace}", "-v", f"{folder}:/packages:ro"]
        podman("run", "-d", "--name", self.name, *options, image, "/lib/systemd/systemd")

    def await_serving(self):
        log = lambda: self.sh("journalctl -u fulmar -n 30 --no-pager")
        wait_until(lambda: self.runs(f"fulmar health --config {CONFIG}"), START_SECONDS, "the service serves", log)

    def running_version(self):
        return self.sh("/proc/$(systemctl show -P MainPID fulmar)/exe --version")

    def bodies(self, group):
        said = self.ctl("-o", "json", "receive", "orders", "--group", group, "--max", "32", "--wait", "3s")
        return sorted(re.findall(r'"body":"([^"]+)"', said))


@contextlib.contextmanager
def booted():
    """The container is another host in a network of the test's own."""
    path = run("env", "FULMAR_UNPROFILED=1", "tools/package", seconds=5400).splitlines()[-1]
    with tempfile.TemporaryDirectory() as folder:
        run("cp", path, f"{folder}/fulmar.deb")
        released_package(path, folder)
        os.chmod(folder, 0o755)
        image = image_with_systemd(path)
        with own_network() as network:
            debian = Booted(folder, image, network.add_host())
            try:
                wait_until(lambda: debian.runs("systemctl is-system-running"), START_SECONDS, "systemd has booted")
                yield debian
            finally:
                subprocess.run([*PODMAN, "rm", "-f", "-t", "1", debian.name], capture_output=True, check=False)


def the_service_is_installed_upgraded_and_restored_under_systemd(_):
    with booted() as debian:
        debian.sh("dpkg -i /packages/released.deb && systemctl enable --now fulmar")
        debian.await_serving()
        assert COMMIT in debian.running_version()
        debian.ctl("send", "orders", "before the upgrade")

        debian.sh("dpkg -i /packages/fulmar.deb")
        debian.await_serving()
        assert COMMIT not in debian.running_version(), "the upgrade has not restarted the service"
        debian.ctl("send", "orders", "before the backup")
        debian.sh("fulmar backup --data /var/lib/fulmar --to /backup")
        debian.ctl("send", "orders", "after the backup")

        debian.sh(f"systemctl stop fulmar && fulmar restore standalone --config {CONFIG} --from /backup --replace")
        # The server only reads the note of the last backup.
        assert debian.sh("find /var/lib/fulmar -user root ! '(' -name last-backup -perm -o+r ')'") == "", "root's files"
        debian.sh("systemctl start fulmar")
        debian.await_serving()
        assert debian.bodies("g") == ["before the backup", "before the upgrade"]

        # By default, systemd gives up after five starts within ten seconds.
        debian.sh(f"cp {CONFIG} /tmp/good && echo 'no.such.key: 1' >>{CONFIG} && systemctl restart fulmar || true")
        restarts = lambda: int(debian.sh("systemctl show -P NRestarts fulmar"))
        wait_until(lambda: restarts() > 7, START_SECONDS, "systemd goes on trying")
        debian.sh(f"cp /tmp/good {CONFIG}")
        debian.await_serving()


def an_upgrade_leaves_an_open_service_running_and_says_what_to_set(_):
    with booted() as debian:
        debian.sh(f"dpkg -i /packages/released.deb && echo 'server.listen: 0.0.0.0:8081' >>{CONFIG}")
        debian.sh("systemctl enable --now fulmar")
        debian.await_serving()
        debian.ctl("send", "orders", "before the upgrade")

        said = debian.sh("dpkg -i /packages/fulmar.deb")
        assert "security.open: true" in said and "systemctl restart fulmar.service" in said, said
        assert COMMIT in debian.running_version(), "the upgrade has restarted it"

        debian.sh(f"echo 'security.open: true' >>{CONFIG} && systemctl restart fulmar")
        debian.await_serving()
        assert COMMIT not in debian.running_version()
        assert debian.bodies("g") == ["before the upgrade"]


def the_service_is_closed_after_the_steps_of_its_page(binaries):
    with booted() as debian:
        debian.sh("dpkg -i /packages/fulmar.deb")
        debian.sh("cd /root\n" + stranger.steps_for_other_machines("packaging/README.md", debian.host))
        debian.await_serving()

        def ctl(*words):
            return debian.sh(f"FULMAR_PROFILES=/root/secrets/profiles.yaml fulmarctl {shlex.join(words)}")

        stranger.check_closed(binaries, [debian.host], ctl)


TESTS = [
    the_service_is_installed_upgraded_and_restored_under_systemd,
    an_upgrade_leaves_an_open_service_running_and_says_what_to_set,
    the_service_is_closed_after_the_steps_of_its_page,
]
