"""Images built and containers run with Debian's own tools, as root, without a daemon and without asking a registry."""
import pathlib
import subprocess
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SUITE = "bookworm"
BASE = f"localhost/debian:{SUITE}-slim"  # what a Dockerfile means by debian:bookworm-slim, where that is here
NEWER_SUITE = "trixie"
PODMAN = ["podman", "--runtime", HERE / "oci-runtime", "--cgroup-manager", "cgroupfs", "--events-backend", "file"]
BUILDAH = ["buildah", "build", "--isolation", "chroot", "--pull-never", "--format", "docker", "--layers"]


def run(*words, seconds=600, cwd=ROOT, **options):
    """Its output; fails with that when it fails."""
    done = subprocess.run([str(word) for word in words], cwd=cwd, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=seconds, **options)
    if done.returncode != 0:
        raise AssertionError(f"{' '.join(map(str, words))[:300]}: exit {done.returncode}\n{done.stdout[-3000:]}")
    return done.stdout.strip()


def wait_until(condition, seconds, what, log=lambda: ""):
    """`log`: what to show besides when it takes too long."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}\n{log()[-3000:]}"
        time.sleep(0.2)


def podman(*words, **options):
    return run(*PODMAN, *words, **options)


def make_base(suite=SUITE):
    """Debian's smallest system, out of its packages; with the package sources and the certificates of this machine, which a build may need. Returns
    the name of the image."""
    base = BASE.replace(SUITE, suite)
    if subprocess.run([*PODMAN, "image", "exists", base], check=False).returncode == 0:
        return base
    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Codename: {SUITE}", "Created-By: Packages").splitlines()[0]
    with tempfile.TemporaryDirectory() as folder:
        system = pathlib.Path(folder) / "root"
        run("debootstrap", "--variant=minbase", "--include=ca-certificates", suite, system, mirror)
        run("sh", "-c", f"cp -rL /etc/apt/sources.list* /etc/apt/apt.conf.d {system}/etc/apt/ && cp -L /etc/ssl/certs/ca-certificates.crt {system}/etc/ssl/certs/ && "
                        f"rm -rf {system}/var/cache/apt/archives/*.deb {system}/var/lib/apt/lists/*")
        run("find", system / "etc" / "apt", "-type", "f", "-path", "*/sources.list*", "-exec", "sed", "-i", f"s/{SUITE}/{suite}/g", "{}", "+")
        run("sh", "-c", f"tar -C {system} -c . | podman import - {base}")
    return base


def make_base_with_rust():
    """Returns the name of an image that is the base with this machine's Rust. tests/systems/copy-rust says why."""
    name = f"{BASE}-rust-{run('rustc', '--version').split()[1]}"
    if subprocess.run([*PODMAN, "image", "exists", name], check=False).returncode != 0:
        with tempfile.TemporaryDirectory() as folder:
            run("tests/systems/copy-rust", folder)
            pathlib.Path(folder, "Dockerfile").write_text(f"FROM {make_base()}\nCOPY usr /usr\n")
            build(f"{folder}/Dockerfile", folder, name)
    return name


def problem():
    """Why images cannot be built and run on this machine; nothing when they can."""
    try:
        make_base()
        podman("run", "--rm", "--network", "host", BASE, "apt-get", "update")
    except Exception as failure:  # whatever it is, it is no fault of the image
        return f"{type(failure).__name__}: {failure}"
    return None


def cache_mounts():
    """What was compiled and fetched before need not be again; without them a build only takes longer."""
    mounts = []
    for source, target in ((run("ccache", "--get-config", "cache_dir"), "/root/.cache/ccache"), (pathlib.Path.home() / ".cargo" / "registry", "/root/.cargo/registry")):
        if pathlib.Path(source).is_dir():
            mounts += ["-v", f"{source}:{target}"]
    return mounts


def build(dockerfile, context, tag, *options):
    run(*BUILDAH, *cache_mounts(), "-f", dockerfile, "-t", tag, *options, context, seconds=7200)
