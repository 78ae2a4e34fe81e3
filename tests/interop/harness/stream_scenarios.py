"""The programs of docs/snippets/stream, with stubs that are generated as their first lines say."""

import os

from context import check
from ledger_programs import GO_PLUGIN, REPOSITORY, TOOLS, Plain, run
from scenario import scenario

PROTOS = ("fulmar/stream/v1/stream.proto", "apache/rocketmq/v2/definition.proto")
SNIPPETS = REPOSITORY / "docs" / "snippets" / "stream"


def run_python(language, home, way):
    python = language.run_file[0]
    run(
        [
            python,
            "-m",
            "grpc_tools.protoc",
            "-I",
            REPOSITORY / "protos",
            "--python_out=.",
            "--grpc_python_out=.",
            *PROTOS,
        ],
        cwd=home,
    )
    return run([python, *way.copy(SNIPPETS / "stream.py", home)], env=os.environ | way.environment, cwd=home)


def run_go(language, home, way):
    go, environment = (
        language.run_file[0],
        {**os.environ, **language.environment, "GOFLAGS": "-mod=readonly", "GOBIN": str(TOOLS)},
    )
    environment["PATH"] = f"{TOOLS}:{environment['PATH']}"
    TOOLS.mkdir(parents=True, exist_ok=True)
    for name in ("go.mod", "go.sum"):
        (home / name).write_text(
            (language.directory / name).read_text().replace("module fulmar/interop/agent", "module example")
        )
    run([go, "install", "google.golang.org/protobuf/cmd/protoc-gen-go"], env=environment, cwd=home)
    if not (TOOLS / "protoc-gen-go-grpc").exists():
        run([go, "install", GO_PLUGIN], env=environment | {"GOFLAGS": ""}, cwd=TOOLS)
    out = f"module=example,M{PROTOS[0]}=example/streampb,M{PROTOS[1]}=example/mqpb:."
    run(
        ["protoc", "-I", REPOSITORY / "protos", f"--go_out={out}", f"--go-grpc_out={out}", *PROTOS],
        env=environment,
        cwd=home,
    )
    return run([go, "run", *way.copy(SNIPPETS / "stream.go", home)], env=environment | way.environment, cwd=home)


PROGRAMS = {"python": run_python, "go": run_go}


def check_program(c, way):
    home = c.cluster.directory / f"stream-{c.lang}"
    home.mkdir()
    wanted = [f"received order {n}" for n in range(6)] + [f"stored batch {n}" for n in range(3)]
    for _ in range(2):  # the second run would get what the first has not acknowledged
        output = PROGRAMS[c.lang](c.pool.languages[c.lang], home, way)
        check(sorted(output.splitlines()) == wanted, f"it printed {output!r}")


@scenario(languages=PROGRAMS, alone=True)
def documented_stream_program_runs(c):
    """The stream API's program in docs/snippets publishes, consumes and acknowledges, as it is printed."""
    check_program(c, Plain(c.cluster.endpoint))
