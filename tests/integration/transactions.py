"""`fulmarctl transaction`: half messages listed and ended by an operator."""
import signal

from harness import case, check, same

USAGE, NOT_FOUND, CONFLICT = 2, 3, 4


@case("transaction lists half messages, commits and rolls back, each end for good, over a kill too", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "money", "--type", "transaction")
    server.ctl("topic", "create", "other", "--type", "mixed")
    sent = {body: server.json("send", "money", body, "--half", "--key", body) for body in ("paid", "undone", "open")}
    server.json("send", "other", "x", "--half")
    listed = {one["keys"][0]: one for one in server.json("transaction", "list", "--topic", "money")}
    same({body: one["messageId"] for body, one in listed.items()}, {body: one["messageId"] for body, one in sent.items()}, "listed")
    same((listed["paid"]["state"], listed["paid"]["checks"], listed["paid"]["bodyBytes"]), ("undecided", 0, 4), "one of them")
    same((len(server.json("transaction", "list")), len(server.json("transaction", "list", "--max", 3))), (4, 3), "of all topics, and at most so many")
    same(server.json("transaction", "list", "--parked"), [], "nobody was asked yet")
    same(server.json("receive", "money", "--group", "g", "--wait", "0s"), [], "none is delivered")
    server.stop(signal.SIGKILL)
    server.start()
    for _ in range(2):  # again is fine, and the other end is not, also for the next life of the server
        same(server.json("transaction", "commit", listed["paid"]["id"])["result"], "committed", "by the id of the list")
        check("rolled back" in server.ctl("transaction", "rollback", sent["undone"]["transactionId"]), "by the producer's id")
        check("committed" in server.ctl("transaction", "rollback", listed["paid"]["id"], status=CONFLICT), "it says why")
        server.ctl("transaction", "commit", sent["undone"]["transactionId"], status=CONFLICT)
        server.stop(signal.SIGKILL)
        server.start()
    same([one["body"] for one in server.json("receive", "money", "--group", "g", "--max", 9, "--ack", "--wait", "2s")], ["paid"], "delivered")
    same(server.lines("message", "get", sent["undone"]["messageId"])[0]["stage"], "rolled back", "its bytes stay")
    server.ctl("transaction", "resume", listed["open"]["id"])
    same([one["messageId"] for one in server.json("transaction", "list", "--topic", "money")], [sent["open"]["messageId"]], "what is left")
    check(sent["open"]["messageId"] in server.ctl("transaction", "list"), "text")


@case("transaction names what it does not know, and takes several ids")
def _(context):
    server = context.server()
    server.ctl("topic", "create", "money", "--type", "transaction")
    first, second = (server.json("send", "money", "x", "--half")["transactionId"] for _ in range(2))
    error = server.ctl("transaction", "commit", first, "shard-0:999999", second, status=NOT_FOUND)
    check("shard-0:999999" in error, error)
    same(len(server.json("receive", "money", "--group", "g", "--max", 2, "--ack")), 2, "the others are committed")
    for wrong in ("nowhere:1", "nonsense"):
        check(wrong in server.ctl("transaction", "rollback", wrong, status=NOT_FOUND), "it is named")
    check("nowhere" in server.ctl("transaction", "list", "--topic", "nowhere", status=NOT_FOUND), "an unknown topic is no empty list")
    for wrong in (["--message-group", "g"], ["--delay", "1s"], ["--priority", 1]):
        server.ctl("send", "money", "x", "--half", *wrong, status=USAGE)
    server.ctl("transaction", "commit", status=USAGE)
