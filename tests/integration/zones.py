"""What the commands, the API and the metrics say of zones."""

from harness import case, check, same, until
from replicas import Cluster


@case("zones: status, doctor and health name the zone whose loss would stop a shard, until a replica has left it")
def _(context):
    cluster = Cluster(context)

    def move(server, zone):
        server.stop()
        server.flags.append(f"--zone.name={zone}")
        server.start()

    def notes():
        return {one["code"]: one["what"] for one in cluster.registry.cluster()["troubles"]}

    same(notes(), {}, "without zones")
    move(cluster.brokers[0], "a")
    until(lambda: list(notes()) == ["zone_unknown"], 20, "the others are asked to name their zones")
    for server, zone in zip([*cluster.brokers[1:], *cluster.offsets, cluster.registry], "abcc", strict=True):
        move(server, zone)

    said = "shard-0 stops if the zone a fails: 2 of its 3 replicas are there, and 2 must run"
    until(lambda: notes() == {"zone_stops_log": said}, 20, "the zone is named")
    for command in (["cluster", "status"], ["cluster", "health"], ["doctor"]):
        check(said in cluster.registry.run_ctl(*command).stdout, command)
    same(sorted(one["zone"] for one in cluster.registry.cluster()["services"]), list("aabcc"))
    same(cluster.brokers[0].metric('fulmar_zone_info{zone="a"}'), 1)

    move(cluster.brokers[1], "c")
    until(lambda: notes() == {}, 20, "all is well")
