"""The three peers and the backup that releases since 0.3.0 have stored (released/README.md) open, and know who they are."""

import functools
import json

from changing_members import SECONDS, Peer
from harness import case, check, same, until
from promises import NEWEST_FORMAT, OLDEST_RUNNING_FORMAT, RELEASED
from released import KEEP, MIGRATE, bodies, since, unpack


def history_in(target):
    newest = max((target / "generations").glob("*.json"))
    return {name: copy.get("history") for name, copy in json.loads(newest.read_text())["logs"].items()}


def peers_serve(commit, context):
    folders = unpack(context, commit) / "peers"
    cluster = int((folders / "4/offset/log/members").read_text().split()[1])
    peers = [Peer(number) for number in (1, 2, 4)]
    flags = [MIGRATE] if RELEASED[commit] < OLDEST_RUNNING_FORMAT else []
    for peer in peers:
        peer.launch(context, peers, KEEP[0], *flags, data=folders / str(peer.number))
    server = peers[0].server

    until(lambda: server.run_ctl("cluster", "finalize").returncode == 0, SECONDS, "they are finalised")

    same(server.cluster()["formatVersion"], NEWEST_FORMAT)
    same(len(set(bodies(server.receive("t-peers", "g-peers", 6)))), 6, "the rest of the group")
    same(len(set(bodies(server.receive("t-peers", "g-new", 10)))), 10, "all messages")

    def clusters():
        context.fulmar("backup", "--data", server.data, "--to", "backup")
        return {history and int(history["cluster"], 16) for history in history_in(context.dir / "backup").values()}

    until(lambda: clusters() == {cluster}, SECONDS, "both logs have stored the cluster")


def backup_is_restored(commit, context):
    context.fulmar("restore", "--from", unpack(context, commit) / "backup", "--data", "first")
    server = context.server(*KEEP, data=context.dir / "first")
    server.ctl("cluster", "finalize")
    same(len(set(bodies(server.receive("t-normal", "g-new", 40)))), 40, "messages")
    server.stop()
    context.fulmar("backup", "--data", "first", "--to", "of-first")

    context.fulmar("restore", "--from", "of-first", "--data", "second")
    context.server(*KEEP, data=context.dir / "second").stop()
    context.fulmar("backup", "--data", "second", "--to", "of-second")

    parents, children = history_in(context.dir / "of-first"), history_in(context.dir / "of-second")
    for log, parent in parents.items():
        same(children[log]["parent"], parent["id"], f"the parent of {log}")
        check(children[log]["id"] != parent["id"], f"{log} has kept its history")


for commit in since("b80f9d7"):
    case(f"released peers: the three of {commit} serve, and keep their cluster when they are finalised", gate=True)(
        functools.partial(peers_serve, commit)
    )
    case(f"released peers: a restore of the backup of {commit} has everything, and each later one names its parent")(
        functools.partial(backup_is_restored, commit)
    )
