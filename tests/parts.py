"""The parts of the tests: what each needs, and which of them make the gate. README.md has the contract of a part."""

import dataclasses
from collections.abc import Sequence

import promises

Command = list[str]


@dataclasses.dataclass(frozen=True)
class Part:
    name: str
    what: str
    limit_seconds: int  # unless it runs with --long or in a slice
    builds: dict[str, list[str]] = dataclasses.field(default_factory=dict)  # the targets of each preset
    needs: Sequence[str] = ()  # parts of tools/install-deps without which this part is skipped
    wants: Sequence[str] = ()  # parts of tools/install-deps whose failure only skips something in it
    prepares: Sequence[Command] = ()  # they install or compile, and their failure only skips something
    before_builds: Sequence[Command] = ()  # the builds embed their results, so their failure fails this part
    after_builds: Sequence[Command] = ()  # they build more, and their failure fails this part
    programs: str = "release"  # the folder in build/ whose programs it tests
    folder: str = ""  # of its runner in tests/, if that is not its name
    arguments: Sequence[str] = ()  # of its runner

    def but(self, *arguments: str, **changes: object) -> Part:
        """The same part with further arguments for its runner, and with other values for some fields."""
        return dataclasses.replace(self, arguments=[*self.arguments, *arguments], **changes)


SERVER = ["fulmar", "fulmarctl", "fulmar-archive", "fulmar-bench"]
FOR_INTEGRATION = [*SERVER, "fulmar_integration_tests"]
FOR_INTEROP = [*SERVER, "client_agent", "client_hello_tls", "fulmar_failing_sync", "fulmar_shifted_clock"]
FOR_TORTURE = [*FOR_INTEROP, "fulmar-torture", "fulmar_powerloss"]
LANGUAGES = ["java", "go", "node", "python", "faults"]
INSTALL_CLIENTS = ["tests/interop/run", "--install-only"]
BUILD_LAST_RELEASE = ["tools/build-released", promises.LAST_RELEASE]
UPGRADE_FROM = ["--previous-commit", promises.LAST_RELEASE]

CHECKS = Part("checks", "layers, protocol tables, new files", 3600, {"dev": ["fulmar_generated"]}, ["lint", "node"])
UNIT = Part("unit", "tests beside the code, ASan + UBSan", 4800, {"dev": ["fulmar_unit_tests"]}, ["fuzz"])
INTEGRATION = Part(
    "integration",
    "a running server, from outside",
    4800,
    {"release": FOR_INTEGRATION},
    wants=["grpcurl", "postgresql", "s3", *LANGUAGES, "issuers", "http", "supervisors"],
)
PREVIOUS = dataclasses.replace(
    INTEGRATION,
    name="previous",
    what="the integration tests of the last release",
    builds={"release": SERVER},
    after_builds=[["tests/previous/run", "--build"]],
)
CONSOLE = Part(
    "console",
    "the web console in Chromium",
    1500,
    {"release": SERVER},
    ["browser"],
    ["issuers", "python", "spreadsheet"],
    before_builds=[["tools/build-console"]],
)
DEPLOY = Part(
    "deploy",
    "image, package, release, chart, alert rules",
    10800,
    {"release": SERVER},
    ["deploy", "node"],
    ["containers", "issuers", "release"],
)
INTEROP = Part(
    "interop",
    "official and classic clients",
    7200,
    {"release": FOR_INTEROP},
    wants=[*LANGUAGES, "http"],
    prepares=[INSTALL_CLIENTS],
)
TORTURE = Part("torture", "kill -9 and power loss under load", 900, {"release": [*FOR_TORTURE, "simulation_test"]})
EXPLORE = Part(
    "explore",
    "every seeded test with fresh seeds",
    2700,
    {"release": [*FOR_INTEROP, "fulmar_unit_tests"]},
    wants=[*LANGUAGES, "grpcurl"],
    prepares=[INSTALL_CLIENTS],
)
FUZZ = Part("fuzz", "every fuzz target, briefly", 600, {"dev": ["fulmar_fuzzers"]}, ["fuzz"])
SANITIZERS = Part(
    "sanitizers",
    "thread roles by clang, core under TSan, server under ASan",
    7200,
    {"release": FOR_INTEGRATION, "dev": ["fulmar_libraries", *FOR_INTEROP], "tsan": ["fulmar_core_tests", "fulmar"]},
    ["fuzz"],
    INTEGRATION.wants,
)

# What `tools/test PART` runs.
WHOLE = [
    CHECKS,
    UNIT,
    INTEGRATION.but(prepares=[BUILD_LAST_RELEASE]),
    PREVIOUS,
    CONSOLE,
    DEPLOY,
    INTEROP.but(*UPGRADE_FROM, prepares=[INSTALL_CLIENTS, BUILD_LAST_RELEASE]),
    TORTURE,
    EXPLORE,
    FUZZ,
    SANITIZERS,
]

# The first part needs only the programs of tools/quickstart, so a newcomer has its result at once.
TUTORIAL = Part(
    "tutorial",
    "the tutorial's commands on a running server",
    300,
    {"release": ["fulmar", "fulmarctl"]},
    folder="integration",
    arguments=["--only", "^docs/tutorial.md: .* with shorter waits"],
)

# What the README's command runs, in this order. None of it needs a linter or a second compiler.
USUAL = [
    TUTORIAL,
    UNIT.but(
        "--gate",
        what="tests beside the code, models, simulated clusters",
        limit_seconds=900,
        builds={"release": ["fulmar_unit_tests"]},
        needs=[],
    ),
    INTEGRATION.but("--gate", limit_seconds=1200, wants=["grpcurl", "postgresql"]),
    CONSOLE.but("--gate", wants=[]),
    TORTURE.but("--gate", limit_seconds=600, builds={"release": FOR_TORTURE}),
    INTEROP.but("--gate", limit_seconds=900, wants=LANGUAGES),
]
GATE = [
    *USUAL,
    CHECKS.but("--gate"),
    SANITIZERS.but(
        "--gate",
        what="changing leaders in the simulation, under ASan",
        limit_seconds=900,
        builds={"dev": ["simulation_test"]},
        wants=[],
    ),
]
