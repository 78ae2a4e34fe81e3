"""A body that only resembles UTF-8 is binary for every command and port."""

import base64

from dead_letter_views import let_die
from harness import case, check, same
from message_client import HTTP, Caller, http_of

# A surrogate as Java's modified UTF-8 writes it, two overlong forms, and a number beyond Unicode.
BODIES = [b"\xed\xa0\x80", b"\xe0\x80\xaf", b"\xf0\x80\x80\xaf", b"\xf4\x90\x80\x80"]


def binary_bodies(messages):
    same([one.get("body") for one in messages], [None] * len(messages), "bodies as text")
    return [base64.b64decode(one["bodyBase64"]) for one in messages]


@case("binary bodies: surrogates and overlong forms are no text in any output", gate=True)
def _(context):
    server = context.server(HTTP)
    server.ctl("topic", "create", "t", "--queues", 1)
    server.ctl("group", "create", "g", "--max-attempts", 1)
    for body in BODIES:
        (context.dir / "body").write_bytes(body)
        server.ctl("send", "t", "--key", "k", "--file", context.dir / "body")
    let_die(server, "t", "g", len(BODIES))

    same(binary_bodies(server.receive("t", "commands", len(BODIES))), BODIES, "receive")
    same(binary_bodies(Caller(http_of(server)).take("t", "http", len(BODIES))), BODIES, "HTTP")
    same(sorted(binary_bodies(server.lines("message", "find", "t", "--key", "k"))), sorted(BODIES), "message find")
    same(sorted(binary_bodies(server.lines("dlq", "export", "g"))), sorted(BODIES), "dlq export")
    same(server.ctl("message", "find", "t", "--key", "k").count("(binary)"), len(BODIES), "the table")
    # The harness fails on output that is not UTF-8.
    check(server.ctl("receive", "t", "--group", "people", "--max", len(BODIES)), "receive for people")
