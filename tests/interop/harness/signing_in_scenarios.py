"""The programs of docs/signing-in.md, against a server that `fulmar secure` has set up."""

import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess

import cpp_agent
import launcher
import ledger_programs
import server
import stream_scenarios
from context import SECONDS, check, wait_until
from install import GO_FLAGS, SHORT_LIVED_JVM
from report import ROOT, Skip
from scenario import scenario

DOCS = ROOT / "docs"
SECTIONS = {
    "java": "Java",
    "go": "Go",
    "node": "Node.js",
    "python": "Python",
    "cpp": "C++",
    "java-classic": "Classic Java",
    "java-classic-4": "Classic Java",
    "spring": "Spring",
}
SNIPPETS = {
    "Java": "Hello.java",
    "Go": "hello.go",
    "Node.js": "hello.js",
    "Python": "hello.py",
    "Python with channels": "answer.py",
}
OVER_HTTP = {"curl": "curl", "PHP": "php", "Ruby": "ruby"}  # the section, and the program that it needs
GREETING = r"(received|working on) (b')?hello from"
# What each program says about a certificate from another authority. Java takes it, as the page admits.
REFUSALS = {
    "Go": "context deadline exceeded",
    "Node.js": "unable to verify the first certificate|self-signed certificate in certificate chain",
    "Python": "CERTIFICATE_VERIFY_FAILED",
    "C++": "certificate verify failed",
    "Classic Java": "PKIX path",
    "Spring": "PKIX path",
    "curl": "SSL certificate problem",
    "PHP": "certificate verify failed",
    "Ruby": "certificate verify failed",
}


class SecureServer(server.Cluster):
    """It has the configuration that the command writes, with other ports and smaller files."""

    relay = None

    def __init__(self, binaries, directory, _):
        self.binaries, self.directory, self.environment = binaries, directory, launcher.NO_SECOND_PORT
        self.port, self.http_port, self.metrics = launcher.free_port(), launcher.free_port(), launcher.free_address()
        directory.mkdir(parents=True)
        self.folder = self.secure("secure", self.address(self.port))
        flags = ["--config", self.folder / "machines/127.0.0.1/fulmar.yaml", "--metrics", self.metrics]
        flags += [f"--{role}.log.segment_bytes=4MiB" for role in ("broker", "offset")]
        self.processes = [self.fulmar("standalone", [*flags, f"--http.listen={self.address(self.http_port)}"], None)]

    def start(self):
        self.processes[0].start()
        self.processes[0].wait_ready(self.metrics)

    def control(self, *arguments):
        return launcher.control(self.binaries, self.address(self.port), *server.as_admin(self.folder), *arguments)


def blocks(page, heading, language):
    """The code that stands directly below this heading."""
    section = re.search(rf"(?ms)^#+ {re.escape(heading)}\n(.*?)(?=^## |\Z)", (DOCS / page).read_text())[1]
    return re.findall(rf"(?s)```{language}\n(.*?)```", section)


def changed(text, diff):
    for hunk in diff.split("@@\n"):
        lines = hunk.splitlines(keepends=True)
        old, new = ("".join(line[1:] for line in lines if line[0] != left_out) for left_out in "+-")
        check(text.count(old) == 1, f"the program does not have these lines exactly once: {old}")
        text = text.replace(old, new)
    return text


def files_of(section):
    """By their names, as a reader has them who follows this section."""

    def shown(language):
        [block] = blocks("signing-in.md", section, language)
        return block

    match section:
        case "curl":
            return {}
        case "Classic Java":
            return {"HelloClassic.java": shown("java")}
        case "Spring":
            return {"HelloSpring.java": shown("java"), "application.properties": shown("properties")}
        case "PHP" | "Ruby":
            function, worker = blocks("http-messages.md", section, section.lower())
            suffix = {"PHP": "php", "Ruby": "rb"}[section]
            return {f"fulmar.{suffix}": changed(function, shown("diff")), f"worker.{suffix}": worker}
        case "C++":  # It is built with the servers.
            plain, signed = ((DOCS / "snippets/cpp" / name).read_text() for name in ("hello.cc", "hello_tls.cc"))
            check(changed(plain, shown("diff")) == signed, "the page's changes do not give hello_tls.cc")
            return {}
    name = SNIPPETS[section]
    return {name: changed((DOCS / "snippets" / name).read_text(), shown("diff"))}


def install_client(c, home):
    """Puts it where the page's commands look for it. Returns their environment."""
    language = c.pool.languages[c.lang]
    environment = os.environ | language.environment | {"HOME": str(home)}  # The clients log below that folder.
    match c.lang:
        case "cpp":
            (home / "hello_tls").symlink_to(cpp_agent.program(c.cluster.binaries, "client_hello_tls").resolve())
        case "go":
            for name in ("go.mod", "go.sum"):
                shutil.copy(language.directory / name, home)
            environment["GOFLAGS"] = shlex.join(["-mod=readonly", *GO_FLAGS])
        case "python":
            environment["PATH"] = f"{pathlib.Path(language.run_file[0]).parent}:{environment['PATH']}"
        case "node":
            pass
        case _:
            (home / "lib").symlink_to(ROOT / "build/interop" / c.lang / "lib")
            environment["JDK_JAVA_OPTIONS"] = f"{SHORT_LIVED_JVM} -XX:+UseSerialGC -Duser.home={home}"
    return environment


def run(c, section, wanted, authority=None):
    """Runs the program until it has printed or logged what is wanted. `authority` replaces the one that it trusts."""
    home = c.cluster.directory / c.name("program")
    home.mkdir()

    def with_ports(text):
        return text.replace(":8081", f":{c.cluster.port}").replace(":9481", f":{c.cluster.http_port}")

    for name, text in files_of(section).items():
        (home / name).write_text(with_ports(text))
    [prepare], [command] = (blocks("signing-in.md", one, "sh") for one in ("Programs that sign in over TLS", section))
    prepare = prepare.replace("FOLDER", shlex.quote(str(c.cluster.folder)))
    if authority:
        prepare += f"cp {shlex.quote(str(authority))} ca.crt\n"
    script, output = prepare + with_ports(command), home / "output.log"
    with open(output, "w") as file:
        pipes = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
        program = subprocess.Popen(
            ["bash", "-e", "-c", script], cwd=home, env=install_client(c, home), process_group=0, **pipes
        )

    def has_said_it():
        has_ended = program.poll() is not None
        said = "".join(log.read_text(errors="replace") for log in home.rglob("*.log"))
        check(not authority or wanted == GREETING or not re.search(GREETING, said), f"{section} trusts any authority")
        is_said = re.search(wanted, said)
        check(is_said or not has_ended, f"{section} has ended without {wanted!r}: {output.read_text()[-500:]}")
        return is_said

    try:
        wait_until(has_said_it, f"{section} does not say {wanted!r}, see {output}", 3 * SECONDS)
        if wanted == GREETING and section not in ("Classic Java", "Spring", "PHP", "Ruby"):  # These go on for ever.
            check(program.wait(SECONDS) == 0, f"{section} has failed: {output.read_text()[-500:]}")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(program.pid, signal.SIGKILL)
        program.wait()


def check_authority(c, sections):
    other = c.cluster.secure("another", "127.0.0.1") / "ca.crt"
    for section in sections:
        run(c, section, REFUSALS.get(section, GREETING), other)
    if REFUSALS.keys() >= set(sections):
        topics = c.cluster.control("topic", "list")
        check("quickstart" not in topics and "jobs" not in topics, f"a call has reached the server: {topics}")


def section_of(c):
    return SECTIONS[c.lang.removesuffix("-older")]


def sections_over_http():
    if not all(map(shutil.which, [*OVER_HTTP.values(), "jq"])):
        raise Skip("curl, jq, PHP or Ruby is not installed (tools/install-deps http)")
    return list(OVER_HTTP)


SECURE = {"cluster": SecureServer, "own_server": True, "standalone": True}


@scenario(SECTIONS, gate=("standalone go", "standalone node", "standalone python", "standalone cpp"), **SECURE)
def documented_program_signs_in_over_tls(c):
    """It sends and receives as the application's user, with the changes and the command that the page shows."""
    run(c, section_of(c), GREETING)


@scenario(SECTIONS, **SECURE)
def documented_program_checks_the_authority(c):
    """It refuses a server whose certificate comes from another authority, unless the page says that it cannot."""
    check_authority(c, [section_of(c)])


@scenario({"python"}, **SECURE)
def documented_http_programs_sign_in_over_tls(c):
    """curl, PHP and Ruby refuse a server of another authority, and send and receive with their own."""
    check_authority(c, sections_over_http())
    for section in sections_over_http():
        run(c, section, GREETING)


@scenario({"python"}, **SECURE)
def documented_channel_program_signs_in_over_tls(c):
    """The answer of docs/channels.md arrives with the changes that the page shows."""
    c.cluster.control("topic", "create", "answers", "--type", "lite")
    c.cluster.control("group", "create", "frontends", "--channels", "exclusive")
    run(c, "Python with channels", "Fulmars spend most of their lives far out at sea")


class Signed:
    """How a program with generated stubs reaches a secure server: with the page's changes for its language."""

    def __init__(self, c):
        self.cluster, self.section = c.cluster, f"{c.lang.title()} stubs"
        secret = (c.cluster.folder / "app.secret").read_text().strip()
        self.environment = {"FULMAR_ACCESS_KEY": "app", "FULMAR_SECRET": secret}

    def copy(self, program, home):
        [diff] = blocks("signing-in.md", self.section, "diff")
        files = {program.name: changed(program.read_text(), diff).replace(":8081", f":{self.cluster.port}")}
        if program.suffix == ".go":
            [files["connect.go"]] = blocks("signing-in.md", self.section, "go")
        for name, text in files.items():
            (home / name).write_text(text)
        shutil.copy(self.cluster.folder / "ca.crt", home)
        return [home / name for name in files]


@scenario(ledger_programs.PROGRAMS, **SECURE)
def documented_stub_programs_sign_in_over_tls(c):
    """The programs of the ledger and of the stream API do their work as the application's user."""
    ledger_programs.check_program(c, Signed(c))
    if c.lang in stream_scenarios.PROGRAMS:
        stream_scenarios.check_program(c, Signed(c))
