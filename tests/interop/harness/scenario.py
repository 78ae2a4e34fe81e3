"""What a scenario is, and the list of all of them."""
import dataclasses
from typing import Callable

OFFICIAL = frozenset({"java", "go", "node", "python"})
ALL = OFFICIAL | {"cpp"}  # with our own library
CLASSIC = frozenset({"java-classic", "java-classic-4", "go-classic"})  # clients of the older protocol
WITH_RUST = ALL | {"rust"}  # whose client has producers and simple consumers only


@dataclasses.dataclass(frozen=True)
class Scenario:
    name: str
    run: Callable
    languages: frozenset
    own_server: bool = False  # it kills the server
    cluster: Callable = None  # makes its own server from the programs and a folder, in the place of the mode's
    lossy: bool = False       # its server stands behind a relay that loses answers: Context.lose()
    together: bool = False    # runs once, with all languages at the same time: Context.languages
    gateway: bool = False     # runs in the short form of the mode gateway too
    routes: bool = False      # depends on what a client does with its routes, so the mode split runs it with every client
    standalone: bool = False  # runs in that mode alone, and where `direct` or `gateway` say: its clients stay on the way that they took, or know no gateway
    upgrades: bool = False    # its servers begin as those of --previous
    replicas: bool = False    # needs servers with replicas: runs in that mode alone
    direct: bool = False      # and in the short form of the mode replicas-direct
    long: bool = False        # runs in the long form, or when it is named
    large: bool = False       # has bodies of megabytes: see Context.expect_large_bodies()
    alone: bool = False       # takes so much processor time that it runs after the others, whose times it would spoil
    gate: tuple = ()          # which of its runs belong to the gate: "MODE" with all its languages but cpp, or "MODE LANGUAGE"


SCENARIOS: list[Scenario] = []


def scenario(languages=ALL, **options):
    """Registers the function below; slow ones come first, since the runner starts them in this order."""
    def register(function):
        SCENARIOS.append(Scenario(function.__name__, function, frozenset(languages), **options))
        return function
    return register
