"""The programs of docs/snippets/ledger, with the code that they need made as their first lines say."""
import os
import pathlib
import platform
import shutil
import subprocess

from context import check
from install import PARENT_POM

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]
SNIPPETS = REPOSITORY / "docs" / "snippets" / "ledger"
PROTO = "fulmar/ledger/v1/ledger.proto"
TOOLS = REPOSITORY / "build" / "interop" / "ledger-tools"  # protoc's plugins, kept from run to run
GO_PLUGIN = "google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2"


def run(command, seconds=300, **options):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds, check=False, **options)
    check(done.returncode == 0, f"{' '.join(map(str, command))[:200]}: exit {done.returncode}: {(done.stderr + done.stdout).strip()[-500:]}")
    return done.stdout


class Plain:
    """How a program reaches a server without users: as it is printed, but for the address."""

    def __init__(self, endpoint):
        self.endpoint, self.environment = endpoint, {}

    def copy(self, program, home):
        """Returns the program's files."""
        text = program.read_text()
        check("127.0.0.1:8081" in text, f"{program.name} has another address now")
        (home / program.name).write_text(text.replace("127.0.0.1:8081", self.endpoint))
        return [home / program.name]


def python_code(language, home):
    """Makes the code; the environment in which programs find it."""
    run([language.run_file[0], "-m", "grpc_tools.protoc", "-I", REPOSITORY / "protos", f"--python_out={home}", f"--grpc_python_out={home}", PROTO])
    return {**os.environ, "HOME": str(home), "PYTHONPATH": str(home)}


def run_python(language, home, way):
    return run([language.run_file[0], *way.copy(SNIPPETS / "ledger.py", home)], env=python_code(language, home) | way.environment, cwd=home)


def run_go(language, home, way):
    environment = {**os.environ, **language.environment, "GOFLAGS": "-mod=readonly", "GOBIN": str(TOOLS)}
    go = language.run_file[0]
    # The agent's modules hold all that is needed but one plugin.
    for name in ("go.mod", "go.sum"):
        (home / name).write_text((language.directory / name).read_text().replace("module fulmar/interop/agent", "module example"))
    run([go, "install", "google.golang.org/protobuf/cmd/protoc-gen-go"], env=environment, cwd=home)
    if not (TOOLS / "protoc-gen-go-grpc").exists():
        run([go, "install", GO_PLUGIN], env=environment | {"GOFLAGS": ""}, cwd=TOOLS)
    mapped = f"M{PROTO}=example/ledgerpb"
    run(["protoc", "-I", REPOSITORY / "protos", "--go_out=.", "--go-grpc_out=.", f"--go_opt={mapped}", f"--go-grpc_opt={mapped}", "--go_opt=module=example",
         "--go-grpc_opt=module=example", PROTO], cwd=home, env=environment | {"PATH": f"{TOOLS}:{environment['PATH']}"})
    return run([go, "run", *way.copy(SNIPPETS / "ledger.go", home)], env=environment | way.environment, cwd=home)


def run_java(language, home, way):
    jars = language.run_file[-1]  # "folder/*"
    stub = next(pathlib.Path(jars).parent.glob("grpc-stub-*.jar")).stem
    version = stub.removeprefix("grpc-stub-")
    arch = {"x86_64": "linux-x86_64", "aarch64": "linux-aarch_64"}[platform.machine()]
    plugin = TOOLS / f"protoc-gen-grpc-java-{version}-{arch}.exe"
    if not plugin.exists():
        run([shutil.which("mvn"), "-B", "-q", "-f", PARENT_POM, "dependency:copy", f"-Dartifact=io.grpc:protoc-gen-grpc-java:{version}:exe:{arch}", f"-DoutputDirectory={TOOLS}"], cwd=TOOLS)
        plugin.chmod(0o755)
    generated = home / "gen"
    generated.mkdir()
    run(["protoc", "-I", REPOSITORY / "protos", f"--plugin=protoc-gen-grpc-java={plugin}", f"--java_out={generated}", f"--grpc-java_out={generated}", PROTO])
    [program] = way.copy(SNIPPETS / "Ledger.java", home)
    run([shutil.which("javac"), "-nowarn", "-d", home / "classes", "-cp", jars, program, *generated.rglob("*.java")])
    return run([*language.run_file[:-1], f"{home / 'classes'}:{jars}", "Ledger"], env=os.environ | way.environment, cwd=home)


PROGRAMS = {"python": run_python, "go": run_go, "java": run_java}


def check_program(c, way):
    home = c.cluster.directory / f"ledger-{c.lang}"
    home.mkdir()
    TOOLS.mkdir(parents=True, exist_ok=True)
    output = PROGRAMS[c.lang](c.pool.languages[c.lang], home, way)
    check("started with token" in output and "COMPLETED booked" in output, f"it printed {output!r}")
