"""The Debian package: what is in it, and what it does on a fresh Debian 12 and 13."""

import contextlib
import pathlib
import re
import subprocess
import tempfile
import time

from containers import NEWER_SUITE, PODMAN, ROOT, SUITE, make_base, podman, run, wait_until
from launcher import free_address

START_SECONDS = 60
PROGRAMS = ["fulmar", "fulmarctl", "fulmar-bench"]
OF_COMPILER = ["/usr/lib/fulmar/libstdc++.so.6", "/usr/lib/fulmar/libgcc_s.so.1"]
WANTED = [
    *(f"/usr/bin/{program}" for program in PROGRAMS),
    *(f"/usr/share/man/man1/{program}.1.gz" for program in PROGRAMS),
    "/usr/share/bash-completion/completions/fulmarctl",
    "/usr/share/zsh/vendor-completions/_fulmarctl",
    "/usr/share/fish/vendor_completions.d/fulmarctl.fish",
    "/usr/share/fulmar/fulmar.yaml",
    "/usr/share/doc/fulmar/changelog.gz",
    "/usr/share/doc/fulmar/copyright-of-libraries.gz",
    *OF_COMPILER,
    "/usr/lib/systemd/system/fulmar.service",
    "/usr/lib/systemd/system/fulmar@.service",
]
MAX_EXPOSURE = 20  # of 100, as `systemd-analyze security` counts

TESTS = []  # need no container
INSTALL_TESTS = []


def test(function):
    TESTS.append(function)
    return function


def package():
    """Builds it, once."""
    made = sorted((ROOT / "build" / "release" / "package").glob("fulmar_*.deb"))
    if not made or package.path != made[-1]:
        package.path = pathlib.Path(run("tools/package", seconds=5400).splitlines()[-1])
    return package.path


package.path = None


@test
def the_package_has_everything_and_lintian_finds_no_error(_):
    run("lintian", "--fail-on", "error", "--no-tag-display-limit", package())
    with tempfile.TemporaryDirectory() as folder:
        run("dpkg-deb", "-x", package(), folder)
        missing = [path for path in WANTED if not pathlib.Path(folder + path).is_file()]
        assert not missing, f"the package lacks {missing}"
        fulmar, config = f"{folder}/usr/bin/fulmar", f"{folder}/usr/share/fulmar/fulmar.yaml"
        in_force = run(fulmar, "config", "--check", "--config", config)
        assert "data: /var/lib/fulmar" in in_force, in_force[:500]
        # Each line of the file can be used by itself.
        text = pathlib.Path(config).read_text(encoding="utf-8")
        keys = re.findall(r"^#([a-z_.]+: .*)$", text, flags=re.MULTILINE)
        assert len(keys) > 50, f"only {len(keys)} options"
        pathlib.Path(config).write_text("\n".join(keys), encoding="utf-8")
        assert run(fulmar, "config", "--check", "--config", config) == run(fulmar, "config", "--check")
        completion = f"{folder}/usr/share/bash-completion/completions/fulmarctl"
        offered = run(
            "bash",
            "-c",
            f". {completion}; COMP_WORDS=(fulmarctl topic cr) COMP_CWORD=2; _fulmarctl; echo ${{COMPREPLY[*]}}",
        )
        assert offered == "create", offered


@test
def the_service_is_well_formed_and_confined(_):
    with tempfile.TemporaryDirectory() as folder:
        run("dpkg-deb", "-x", package(), folder)
        units = pathlib.Path(folder) / "usr" / "lib" / "systemd" / "system"
        for unit in ("fulmar.service", "fulmar@.service"):
            (units / unit).write_text((units / unit).read_text().replace("/usr/bin/fulmar", f"{folder}/usr/bin/fulmar"))
        (units / "fulmar@broker.service").symlink_to("fulmar@.service")
        for unit in ("fulmar.service", "fulmar@broker.service"):
            run("systemd-analyze", "verify", "--man=no", "--recursive-errors=no", units / unit)
        run("systemd-analyze", "security", "--offline=true", f"--threshold={MAX_EXPOSURE}", units / "fulmar.service")


def next_release(path, folder):
    """The same package with a higher number."""
    run("dpkg-deb", "-R", path, f"{folder}/next")
    control = pathlib.Path(folder) / "next" / "DEBIAN" / "control"
    control.write_text(re.sub(r"^(Version: .*-)\d+$", r"\g<1>99", control.read_text(), flags=re.MULTILINE))
    run("dpkg-deb", "-Znone", "-b", f"{folder}/next", f"{folder}/next.deb")


def install_test(function):
    INSTALL_TESTS.append(function)
    return function


class Debian:
    """A fresh Debian with the packages in /packages. Servers run as fulmar.service starts them."""

    def __init__(self, folder, endpoint, base):
        self.name, self.folder, self.endpoint = f"fulmar-package-{time.monotonic_ns()}", folder, endpoint
        podman(
            "run",
            "-d",
            "--init",
            "--name",
            self.name,
            "--network",
            "host",
            "-v",
            f"{folder}:/packages:ro",
            base,
            "sleep",
            "3600",
        )

    def sh(self, command, **options):
        return podman("exec", self.name, "sh", "-ec", command, **options)

    def install(self, packages):
        self.sh(f"DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends {packages}")

    def ctl(self, *words):
        return podman("exec", self.name, "fulmarctl", "--endpoint", self.endpoint, *words)

    def start(self):
        words = f"env FULMAR_CONSOLE_LISTEN=none fulmar standalone --config /etc/fulmar/fulmar.yaml --listen {self.endpoint} --metrics ''"
        self.sh(f"setpriv --reuid fulmar --regid fulmar --clear-groups {words} >>/tmp/log 2>&1 & echo $! >/tmp/pid")
        wait_until(
            lambda: self.runs(f"fulmar health --listen {self.endpoint}"),
            START_SECONDS,
            "it serves",
            lambda: self.sh("cat /tmp/log"),
        )

    def stop(self):
        self.sh("kill $(cat /tmp/pid)")
        wait_until(lambda: not self.runs("kill -0 $(cat /tmp/pid)"), START_SECONDS, "it ends")

    def runs(self, command):
        try:
            self.sh(command)
            return True
        except AssertionError:
            return False


@contextlib.contextmanager
def debian_with(path, suite=SUITE):
    """The package is in /packages/fulmar.deb, and not installed yet."""
    with tempfile.TemporaryDirectory() as folder:
        run("cp", path, f"{folder}/fulmar.deb")
        run("chmod", "-R", "a+rX", folder)
        debian = Debian(folder, free_address(), make_base(suite))
        try:
            debian.sh("apt-get update -q")
            yield debian
        finally:
            subprocess.run([*PODMAN, "rm", "-f", "-t", "1", debian.name], capture_output=True, check=False)


@install_test
def the_package_installs_upgrades_under_load_and_goes(_):
    with debian_with(package()) as debian:
        next_release(package(), debian.folder)
        started = time.monotonic()
        debian.install("/packages/fulmar.deb")
        debian.start()
        debian.ctl("send", "orders", "first")
        print(f"package: the first message after {time.monotonic() - started:.0f} s", flush=True)
        debian.sh("echo 'definitions.auto_create_queues: 7' >>/etc/fulmar/fulmar.yaml")

        send = f"n=0; while fulmarctl --endpoint {debian.endpoint} send orders m-$n; do n=$((n+1)); echo $n >/tmp/sent; done >/dev/null 2>&1"
        debian.sh(f"({send}) & sleep 0.1")
        wait_until(lambda: debian.runs("test -s /tmp/sent"), START_SECONDS, "messages are sent")
        debian.install("/packages/next.deb")
        assert "-99" in debian.sh("dpkg-query -W fulmar"), "upgraded"
        debian.stop()  # as the package does where systemd runs
        debian.start()
        sent = int(debian.sh("cat /tmp/sent"))
        messages = set()
        while more := debian.ctl(
            "-o", "json", "receive", "orders", "--group", "g", "--max", "32", "--ack", "--wait", "2s"
        ):
            messages |= set(re.findall(r'"body":"([^"]+)"', more))
        assert {"first", *(f"m-{number}" for number in range(sent))} <= messages, (
            f"{sent} were sent, {len(messages)} came"
        )
        assert "auto_create_queues: 7" in debian.sh("cat /etc/fulmar/fulmar.yaml"), "the configuration is kept"

        debian.stop()
        debian.sh("apt-get remove -y -q fulmar")
        debian.sh("test -d /var/lib/fulmar/broker && test -e /etc/fulmar/fulmar.yaml && ! command -v fulmar")
        debian.sh("apt-get purge -y -q fulmar")
        debian.sh("! test -e /var/lib/fulmar && ! test -e /etc/fulmar")


@install_test
def the_package_leads_to_the_first_message_on_debian_13(_):
    with debian_with(package(), NEWER_SUITE) as debian:
        assert debian.sh("cat /etc/debian_version").startswith("13.")
        debian.install("/packages/fulmar.deb")
        debian.start()
        debian.ctl("send", "orders", "two pairs of boots")
        assert "two pairs of boots" in debian.ctl("receive", "orders", "--group", "billing", "--ack")
        debian.sh("fulmar-bench --version")


@install_test
def the_programs_load_the_libraries_of_their_compiler_and_miss_no_symbol(_):
    with debian_with(package()) as debian:
        debian.install("/packages/fulmar.deb")
        for program in PROGRAMS:
            loaded = debian.sh(f"ldd -r /usr/bin/{program}").replace("/bin/../", "/")
            assert all(f"=> {library} " in loaded for library in OF_COMPILER), loaded
            assert "not found" not in loaded and "undefined symbol" not in loaded, loaded
