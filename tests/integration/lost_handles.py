"""What a client or an operator has kept from a lost history never names a message of the new one."""

import functools
import shutil

from harness import case, check, same
from reset_handles import ACCEPTED, INVALID_HANDLE, settle
from streams import Consumer


def restart(server):
    server.stop()
    server.start()


def with_snapshot(context):
    server = context.server()
    for topic, kind in (("t", "normal"), ("later", "delay"), ("halves", "transaction")):
        server.ctl("topic", "create", topic, "--type", kind, "--queues", 1)
    for group in ("g", "stream"):
        server.ctl("receive", "t", "--group", group, "--wait", "0s")
    server.stop()
    shutil.copytree(server.data, context.dir / "snapshot")
    return server


def start_on_snapshot(context, server):
    shutil.rmtree(server.data)
    shutil.copytree(context.dir / "snapshot", server.data)
    server.start()


def start_restored(context, server):
    shutil.rmtree(server.data)
    context.fulmar("restore", "--from", "snapshot", "--data", server.data)
    server.start()


def send_and_hold(server, body):
    """Returns a receipt handle and the handles of a stream."""
    server.ctl("send", "t", body)
    (message,) = server.json("receive", "t", "--group", "g", "--invisible", "10m", "--wait", "20s")
    consumer = Consumer(server, group="stream", invisible={1: 600})
    same(consumer.take(1, settle=False), [body])
    consumer.finish()
    return message["receiptHandle"], consumer.handles


def check_receipts(go_back, context):
    server = with_snapshot(context)
    go_back(context, server)
    lost, lost_batches = send_and_hold(server, "old")
    server.stop()

    go_back(context, server)
    new, new_batches = send_and_hold(server, "new")

    for when in ("at once", "after a restart"):
        check("INVALID_RECEIPT_HANDLE" in server.run_ctl("ack", "t", lost, "--group", "g").stderr, when)
        same(settle(server, "stream", lost_batches), {INVALID_HANDLE}, when)
        restart(server)
    server.ctl("ack", "t", new, "--group", "g")
    same(settle(server, "stream", new_batches), {ACCEPTED}, "the new handle")


def send_held(server):
    """Returns a recall handle, a transaction id, and the same transaction as SHARD:NUMBER."""
    recall = server.json("send", "later", "body", "--delay", "1h")["recallHandle"]
    server.ctl("send", "halves", "body", "--half")
    (half,) = server.json("transaction", "list")
    return recall, half["transactionId"], half["id"]


def check_held(go_back, context):
    # Both histories begin alike, so that their messages get the same positions.
    server = with_snapshot(context)
    go_back(context, server)
    lost_recall, *lost_ids = send_held(server)
    server.stop()

    go_back(context, server)
    recall, _, number = send_held(server)

    check("not known" in server.run_ctl("recall", "later", lost_recall).stderr, "the lost recall handle counts")
    for lost in lost_ids:
        check("not known" in server.run_ctl("transaction", "rollback", lost).stderr, lost, "counts")
    server.stop()
    context.fulmar("index", "rebuild", "--data", server.data, *server.flags)
    server.start()
    server.ctl("recall", "later", recall)
    server.ctl("transaction", "commit", number)
    same(len(server.receive("halves", "g", 1)), 1, "committed messages")


for loss, start, gate in (("a start on a snapshot", start_on_snapshot, True), ("a restore", start_restored, False)):
    for kind, check_kind in (("receipt handles", check_receipts), ("recall handles and transaction ids", check_held)):
        case(f"lost handles: after {loss}, earlier {kind} end nothing", gate)(functools.partial(check_kind, start))
