"""What the gate must guard. It fails if no test of a promise has run, so that none drops out of it unnoticed."""

import pathlib
import re
import tomllib

OFFICIAL = ["java", "go", "node", "python"]
CLASSIC = ["java-classic", "java-classic-4", "go-classic"]
LAST_RELEASE = tomllib.loads((pathlib.Path(__file__).parent / "previous/release.toml").read_text())["commit"]
# The format version of each release, in the order of their coming.
RELEASED = {"9e0ce7a": 1, "f34cc78": 1, "af129d0": 1, "3762089": 2, "b80f9d7": 3, "98815aa": 4}
OLDEST_RUNNING_FORMAT, NEWEST_FORMAT = 4, 5

# For each part: a promise, and how the name of a test begins that guards it (a regular expression).
PROMISES = {
    "tutorial": {"the tutorial": "docs/tutorial.md:"},
    "unit": {
        "the rules of delivery": "shard_model_test:",
        "simulated clusters": "simulation_test:",
        "processes of two versions understand each other": "released_wire_test",
    },
    "integration": {
        **{f"the data of {commit}": f"the data of {commit}" for commit in RELEASED},
        "the keys and flags of the last release": "every key, command and flag of the last release",
        "a cluster refuses old data unharmed": "migration: .* refuse old data",
        "a migration survives a crash": "migration: .* survives kill -9",
        "a migration survives a full disk": "migration: .* survives a full disk",
        "old buckets and backups": "old buckets:",
        "old drains and deletions": "old shards:",
        "a topic with two ids": "two ids:",
        "the promises to every kind of consumer": "promises: every cell",
        "the stream API": "streams: what was answered survives a kill",
        "finalising an upgrade": "finalize:",
        "subscriptions and their balances": "subscriptions:",
        "a failed sync": "after fdatasync answered EIO",
        "a full disk": ".* full disk",
        "backups": "a backup of a running server",
        "the archive": "archive:",
        "grpcurl": "docs/grpcurl.md: every block",
    },
    "console": {f"job {number} of the console": f"job {number}:" for number in range(1, 6)},
    "torture": {
        "no loss under kill -9": r"series \d+: kill -9",
        "no loss when the power fails": r"series \d+: power loss",
        "no loss in a cluster": r"series \d+: cluster",
        "the checker can fail": "the checker finds",
    },
    "interop": {
        **{f"the client {client}": f"standalone {client} " for client in [*OFFICIAL, *CLASSIC, "spring", "cpp"]},
        **{f"{client} in the mode {mode}": f"{mode} {client} " for client in OFFICIAL for mode in ("split", "gateway")},
        **{f"{client} in a cluster": rf"replicas\S* {client} " for client in CLASSIC},
        "a year of ordinary life": "year ",
        "failover for official clients": r"replicas \S+ goes_on_without_the_leader",
        "failover for classic clients": r"replicas \S+ classic_clients_go_on_without_a_leader",
    },
    "checks": {
        "layers": "layers$",
        "linters and type checks": "new files are formatted",
        "types and linter of the page": "the page passes",
    },
    "sanitizers": {"no callback outlives its term": "asan: simulation_test:"},
}


def unguarded(part, names):
    """The promises of the part that none of these tests guards."""
    return [promise for promise, start in PROMISES[part].items() if not any(re.match(start, name) for name in names)]
