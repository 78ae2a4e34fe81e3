"""Installs the official clients and compiles their agents into build/interop/.

Each language is independent: what fails becomes a reason to skip it by name. A second run
finds its stamp (the hash of everything that went into the installation) and does nothing.
"""
import concurrent.futures
import dataclasses
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import threading
from typing import Callable

AGENTS = pathlib.Path(__file__).resolve().parent.parent / "agents"
JAVA_CLIENT = "rocketmq-client-java-"
CLASSIC = "5.5.1"  # the version of RocketMQ and its classic client
# Inlining and debug information take a third of the compiler's time. Programs that are built alike share what it has compiled.
GO_FLAGS = ["-trimpath", "-gcflags=all=-l -dwarf=false"]
PARENT_POM = AGENTS / "pom.xml"  # It requires the versions of Java and Maven, and names those of the plugins.
MAVEN = threading.Lock()  # two of them would write the same files of its repository
# Maven and javac end within seconds, before the JVM's second compiler has paid for itself.
SHORT_LIVED_JVM = "-XX:TieredStopAtLevel=1"
STEP_SECONDS = 1800  # some compile a lot, beside tests that go first


class Unavailable(Exception):
    """The language cannot be tested here; the text says why."""


@dataclasses.dataclass
class Language:
    name: str
    command: list[str]  # starts the agent
    environment: dict[str, str]
    snippet: str        # file in docs/snippets
    run_file: list[str]  # runs a program in the language
    directory: pathlib.Path | None = None  # where run_file must be called


def need(program):
    if path := shutil.which(program):
        return path
    raise Unavailable(f"{program} is not installed")


def step(log, command, cwd=None, env=None):
    with open(log, "ab") as output:
        output.write(f"$ {' '.join(map(str, command))}\n".encode())
        output.flush()
        try:
            code = subprocess.run(command, cwd=cwd, env={**os.environ, **(env or {})}, stdin=subprocess.DEVNULL,
                                  stdout=output, stderr=subprocess.STDOUT, timeout=STEP_SECONDS, check=False).returncode
        except subprocess.TimeoutExpired:
            code = f"no end after {STEP_SECONDS} s"
    if code != 0:
        raise Unavailable(f"'{command[0]} {command[1]}' failed ({code}), see {log}")


def fingerprint(source, patterns, *more):
    digest = hashlib.sha256("\0".join(more).encode())
    for path in sorted({p for pattern in patterns for p in source.rglob(pattern) if p.is_file()}):
        digest.update(path.relative_to(source).as_posix().encode() + b"\0" + path.read_bytes())
    return digest.hexdigest()


def version_of(command):
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout


def copy_jars(log, source, folder, *options):
    with MAVEN:
        step(log, [need("mvn"), "-B", "-q", "-f", source / "pom.xml", *options, "validate", "dependency:copy-dependencies", f"-DoutputDirectory={folder}"],
             env={"MAVEN_OPTS": f"{SHORT_LIVED_JVM} {os.environ.get('MAVEN_OPTS', '')}"})


def compile_java(log, jars, classes, *arguments):
    classes.mkdir(exist_ok=True)
    step(log, [need("javac"), "-d", classes, f"-J{SHORT_LIVED_JVM}", "-cp", f"{jars}/*", *arguments])


def install_java(source, target, log, is_fresh, *maven_options):
    java = need("java")
    jars, classes = target / "lib", target / "classes"
    if not is_fresh:
        shutil.rmtree(jars, ignore_errors=True)
        copy_jars(log, source, jars, *maven_options)
        compile_java(log, jars, classes, source / "src" / "Agent.java")
    jar = next(jars.glob(JAVA_CLIENT + "*.jar")).stem
    # C1 only and a small heap: four agents share the machine with the servers, and none of them computes.
    return Language(target.name, [java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Duser.home={home}",
                             f"-Dinterop.client_version={jar.removeprefix(JAVA_CLIENT)}",
                             "-cp", f"{classes}:{jars}/*", "Agent"], {},
                    "Hello.java", [java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home={home}", "-cp", f"{jars}/*"])


def install_java_older(source, target, log, is_fresh):
    return install_java(source, target, log, is_fresh, "-Dclient.version=5.2.0")


def install_java_classic(source, target, log, is_fresh, version=CLASSIC, server=CLASSIC, main="ClassicAgent", options=()):
    """RocketMQ's classic client; one agent for all its versions. A RocketMQ of the version `server` comes into the folder of that name."""
    java = need("java")
    jars, classes = target / "lib", target / "classes"
    if not is_fresh:
        wanted = [(jars, version, ["-Pversion4"] if version.startswith("4") else [])] + (
            [(target / "server", server, ["-Pserver" if server.startswith("4") else "-Pserver,proxy"])] if server else [])
        for folder, its_version, profile in wanted:
            shutil.rmtree(folder, ignore_errors=True)
            copy_jars(log, source, folder, *profile, *options, f"-Dclassic.version={its_version}")
        compile_java(log, jars, classes, "-sourcepath", AGENTS / "java-classic" / "src", source / "src" / f"{main}.java")
    return Language(target.name, [java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Duser.home={home}",
                                  f"-Dinterop.language={target.name}", f"-Dinterop.client_version={version}",
                                  "-cp", f"{classes}:{jars}/*", main], {}, "", [], target)


def install_java_classic_4(source, target, log, is_fresh):
    return install_java_classic(source, target, log, is_fresh, "4.9.8", server="4.9.7")


def install_spring(source, target, log, is_fresh):
    return install_java_classic(source / "spring", target, log, is_fresh, "2.3.6", server=None, main="SpringAgent", options=[f"-Dclient.version={CLASSIC}"])


def install_spring_older(source, target, log, is_fresh):
    return install_java_classic(source / "spring", target, log, is_fresh, "2.3.1", server=None, main="SpringAgent")


def install_go(source, target, log, is_fresh):
    agent = target / "agent"
    go, env = need("go"), {"GOTOOLCHAIN": "local"}
    if not is_fresh:
        step(log, [go, "build", "-mod=readonly", *GO_FLAGS, "-o", agent, "."], cwd=source, env=env)
    # Its caches, when the home directory is another one.
    env |= {name: version_of([go, "env", name]).strip() for name in ("GOPATH", "GOCACHE")}
    return Language(target.name, [str(agent)], env, "hello.go", [str(go), "run", "-mod=readonly", *GO_FLAGS], source)


def install_node(source, target, log, is_fresh):
    node, npm = need("node"), need("npm")
    if not is_fresh:
        for name in ("package.json", "package-lock.json"):
            shutil.copy(source / name, target / name)
        step(log, [npm, "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--omit-lockfile-registry-resolved=true"],
             cwd=target)
    return Language("node", [node, str(source / "agent.js")],
                    {"INTEROP_NODE_MODULES": str(target / "node_modules"), "NODE_PATH": str(target / "node_modules")}, "hello.js", [node])


def install_python(source, target, log, is_fresh):
    venv = target / "venv"
    if not is_fresh:
        step(log, [sys.executable, "-m", "venv", "--clear", venv])
        step(log, [venv / "bin" / "pip", "install", "--no-deps", "--disable-pip-version-check",
                   "-r", source / "requirements.txt"])
    return Language("python", [str(venv / "bin" / "python"), str(source / "agent.py")], {},
                    "hello.py", [str(venv / "bin" / "python")])


def install_rust(source, target, log, is_fresh):
    if not is_fresh:
        step(log, [need("cargo"), "build", "--locked", "--manifest-path", source / "Cargo.toml", "--target-dir", target])
    return Language("rust", [str(target / "debug" / "interop-agent")], {}, "", [])


# What an installation is made of: the agents of Node.js and Python run as they stand.
INSTALLED = {"java": ["*"], "java-older": ["*"], "go": ["*"], "node": ["*.json"], "python": ["*.txt"], "rust": ["Cargo.*", "src/*"],
             "java-classic": ["*"], "java-classic-4": ["*"], "go-classic": ["*"], "spring": ["spring/pom.xml", "*Agent.java"],
             "spring-older": ["spring/pom.xml", "*Agent.java"]}
INSTALLERS: dict[str, Callable] = {
    "java": install_java, "java-older": install_java_older, "go": install_go, "node": install_node, "python": install_python, "rust": install_rust,
    "java-classic": install_java_classic, "java-classic-4": install_java_classic_4, "go-classic": install_go, "spring": install_spring,
    "spring-older": install_spring_older}
SOURCES = {"java-older": "java", "java-classic-4": "java-classic", "spring": ".", "spring-older": "."}  # where it is not the folder of the same name


def install(name, build, logs):
    """One language; raises Unavailable."""
    source, target = AGENTS / SOURCES.get(name, name), build / name
    target.mkdir(parents=True, exist_ok=True)
    log = logs / f"install-{name}.log"
    stamp = target / "installed"
    # The interpreter of the virtual environment and the node that ran npm are part of what was installed.
    inputs = fingerprint(source, INSTALLED[name], pathlib.Path(__file__).read_text(), PARENT_POM.read_text(), sys.version, shutil.which("node") or "")
    is_fresh = stamp.exists() and stamp.read_text() == inputs
    if not is_fresh:
        stamp.unlink(missing_ok=True)
        log.unlink(missing_ok=True)
    language = INSTALLERS[name](source, target, log, is_fresh)
    stamp.write_text(inputs)
    return language


def install_all(names, build, logs):
    """Returns the languages that can be tested, and for the others the reason."""
    ready, missing = {}, {}
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        jobs = {name: pool.submit(install, name, build, logs) for name in names}
    for name, job in jobs.items():
        try:
            ready[name] = job.result()
        except Unavailable as reason:
            missing[name] = str(reason)
    return ready, missing
