"""`fulmarctl send --lines`."""

import os
import pty
import select
import signal
import subprocess

from harness import case, check, same

FAILED, USAGE, NOT_FOUND = 1, 2, 3


def received(server, topic, count):
    return server.json("receive", topic, "--group", "g", "--max", count, "--ack", "--wait", "30s")


@case("fulmarctl send --lines: each line of a pipe or file is a message, and a message group keeps their order")
def _(context):
    server = context.server()
    lines = [str(number) for number in range(3000)]
    said = server.json("send", "many", "--lines", "--tag", "a", stdin="\n".join(lines) + "\n")
    same(said, {"topic": "many", "stored": 3000, "bytes": len("".join(lines)), "dropped": 0, "failed": 0})
    same({(one["body"], one["tag"]) for one in received(server, "many", 3000)}, {(line, "a") for line in lines})

    file = context.write("lines", "\r\n\n".join(lines[:50]))
    done = server.run_ctl("send", "ordered", "--lines", "--file", file, "--message-group", "m")
    same((done.stdout, done.stderr), ("stored 50 messages (90 B) in topic ordered\n", ""))
    same([one["body"] for one in received(server, "ordered", 50)], lines[:50], "in order")
    same(server.json("send", "many", "--lines")["stored"], 0, "of no input")


@case("fulmarctl send --lines: it stops at a line that fails and names it, and shows progress on a terminal")
def _(context):
    server = context.server()
    file = context.write("lines", f"first\n\n{'x' * 5_000_000}\nlast\n")
    done = server.run_ctl("send", "t", "--lines", "--file", file)
    check(done.returncode == USAGE and "line 3" in done.stderr and "stored 1 message " in done.stdout, done)
    check("more than the 4194304 bytes" in done.stderr and "sent nothing after line 3" in done.stdout, done)
    refused = server.ctl("send", "t", "--lines", "--priority", 1, stdin="a\nb\n", status=USAGE)
    check("line 1: MESSAGE_PROPERTY_CONFLICT_WITH_TYPE" in refused, refused)
    server.ctl("send", "t", "--lines", "body", status=USAGE)
    server.ctl("send", "t", "--lines", "--half", status=USAGE)
    server.ctl("send", "t", "--lines", "--file", context.dir / "none", status=NOT_FOUND)
    server.ctl("send", "t", "--lines", "--file", context.dir, status=FAILED)

    screen, terminal = pty.openpty()
    command = [context.bin / "fulmarctl", "--endpoint", server.endpoint, "send", "t", "--lines"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=terminal, bufsize=0) as sender:
        for _ in range(300):
            sender.stdin.write(b"a\n")
            if select.select([screen], [], [], 0.2)[0]:
                break
        result = sender.communicate(timeout=60)[0]
    os.close(terminal)
    shown = os.read(screen, 1000)
    os.close(screen)
    check(shown.startswith(b"send: ") and b"messages stored after" in shown, shown)
    check(result.startswith(b"stored ") and result.count(b"\n") == 1, result)


@case("fulmarctl send --lines: after a signal it says how far it got, and sends no half line")
def _(context):
    server = context.server()
    for stop in (signal.SIGINT, signal.SIGTERM):
        server.ctl("send", stop.name, "first")
        received(server, stop.name, 1)
        # Background jobs inherit an ignored SIGINT.
        command = ["env", "--default-signal", context.bin / "fulmarctl", "--endpoint", server.endpoint]
        command += ["send", stop.name, "--lines"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as sender:
            sender.stdin.write("a\nb\nhalf")
            sender.stdin.flush()
            same(len(received(server, stop.name, 2)), 2)
            sender.send_signal(stop)
            same(sender.wait(60), -stop)
            same(sender.stdout.read(), f"stored 2 messages (2 B) in topic {stop.name}; sent nothing after line 2\n")


@case("fulmarctl send --lines: learning the shard's epoch counts as no refusal", gate=True)
def _(context):
    server = context.server()
    server.ctl("topic", "create", "t", "--type", "fifo")

    server.ctl("send", "t", "--lines", "--message-group", "m", stdin="a\nb\n")

    same(server.metric("fulmar_refused_calls_total"), 0, "refusals")
