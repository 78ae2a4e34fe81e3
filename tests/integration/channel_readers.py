"""Readers of channels that keep running while something happens to the server, by the calls of a lite push consumer."""

import uuid

from channel_operations import channels, fill, lags
from harness import case, check, free_address, same, until
from promise_table.grpc_wire import decode, encode
from promise_table.stream_wire import Stream

ADD, REMOVE, LIST = range(3)
OK = 20000
SYSTEM, BODY, HANDLE, ATTEMPT = 3, 4, 12, 16  # of Message and of SystemProperties


class Reader:
    """It makes no call by itself. So it is like the consumer for C#, whose timer for complete lists gets lost."""

    def __init__(self, server, language="JAVA"):
        self.server, self.headers = server, {"x-mq-client-id": uuid.uuid4().hex, "x-mq-language": language}

    def call(self, method, request):
        call = Stream(self.server.endpoint, f"/apache.rocketmq.v2.MessagingService/{method}", self.headers)
        call.send(request)
        return call.finish()

    def must(self, method, request):
        status = decode(self.call(method, request)[0][1][0])
        same(status[1][0], OK, f"{method}: {status}")

    def sync(self, action, *channels):
        names = b"".join(encode({4: name}) for name in channels)
        self.must("SyncLiteSubscription", encode({1: action, 2: {2: "t"}, 3: {2: "g"}}) + names)

    def receive(self):
        """Returns the system properties of each message by its body."""
        request = {1: {2: "g"}, 2: {1: {2: "t"}}, 4: 32, 6: 1, 7: {1: 1}, 8: uuid.uuid4().hex}
        messages = [decode(part[2][0]) for part in self.call("ReceiveMessage", request) if part.get(2)]
        return {one[BODY][0].decode(): decode(one[SYSTEM][0]) for one in messages}

    def read(self):
        got = self.receive()
        for system in got.values():
            self.must("AckMessage", {1: {2: "g"}, 2: {2: "t"}, 3: {2: system[HANDLE][0]}})
        return sorted(got)

    def fail(self, system, channel):
        request = {1: {2: "g"}, 2: {2: "t"}, 3: system[HANDLE][0], 5: system[ATTEMPT][0], 6: 1, 7: channel}
        self.must("ForwardMessageToDeadLetterQueue", request)


def with_group(context, *settings, flags=()):
    server = context.server(*flags, endpoint=free_address())
    server.ctl("topic", "create", "t", "--type=lite")
    server.ctl("group", "create", "g", *settings)
    return server


def await_cause(server, code):
    def found():
        return [one for one in server.json("group", "why", "g")["figures"]["causes"] if one["code"] == code]

    return until(found, 60, f"group why says {code}")[0]


@case("channel readers: a forward after one attempt is a failure, which counts once if it is repeated", gate=True)
def _(context):
    server = with_group(context, "--max-attempts=2", "--retry-delays=1h")
    reader = Reader(server)
    reader.sync(ADD, "a")
    fill(server, {"a": 2})
    first = reader.receive()["a 0"]

    reader.fail(first, "a")
    reader.fail(first, "a")

    listed = server.ctl("channel", "list", "t", "--group=g")
    check("waiting" in listed and "attempt 1" in listed, "the list does not show the failure:", listed)
    server.ctl("group", "deliver-now", "g", "--waiting")
    second = reader.receive()["a 0"]
    same(second[ATTEMPT], [2])
    reader.fail(second, "a")
    same(until(reader.read, 20, "the channel goes on"), ["a 1"])
    same([one["body"] for one in server.lines("dlq", "export", "g")], ["a 0"])


def restore(context, server, meanwhile):
    context.fulmar("backup", "--data", server.data, "--to", "backup")
    meanwhile()
    server.stop()
    context.fulmar("restore", "--from", "backup", "--data", server.data, "--replace")
    server.start()


def undelete(_, server, meanwhile):
    """The readers make a new group, which the old one replaces."""
    server.ctl("group", "delete", "g", "--force")
    meanwhile()
    server.ctl("group", "undelete", "g", "--replace")


def check_readers_decide(context, mode, befall):
    server = with_group(context, f"--channels={mode}")
    old, new = Reader(server), Reader(server)
    old.sync(ADD, "kept", "moved")

    def move():
        old.sync(REMOVE, "moved")
        new.sync(ADD, "moved", "young")

    befall(context, server, move)
    fill(server, {"kept": 1, "moved": 1, "young": 1})

    same(old.read(), [], "before its list")
    check("C#" in await_cause(server, "subscriber_vanished")["remedy"], "the remedy lacks the client without lists")
    new.sync(LIST, "moved", "young")
    old.sync(LIST, "kept")
    same((old.read(), new.read()), (["kept 0"], ["moved 0", "young 0"]))


for mode in ("shared", "exclusive"):
    for name, befall in {"a restore": restore, "an undelete": undelete}.items():
        case(f"channel readers: after {name}, {mode} channels go to those who list them", gate=mode == "exclusive")(
            lambda context, mode=mode, befall=befall: check_readers_decide(context, mode, befall)
        )


@case("channel readers: one for C# that was cut off has its channels again without a list")
def _(context):
    server = with_group(context, "--channels=exclusive")
    reader = Reader(server, "DOTNET")
    reader.sync(ADD, "a")
    same(reader.read(), [], "at its start")
    fill(server, {"a": 1})

    until(lambda: channels(server, "--group=g")["a"]["subscribers"] == [""], 60, "the reader has vanished")

    same((lags(server), reader.read()), ({"a": 1}, ["a 0"]))


@case("channel readers: a failure that one for C# never reports stays in the lag, and `group why` names the remedy")
def _(context):
    server = with_group(context)
    reader = Reader(server, "DOTNET")
    reader.sync(ADD, "a")
    fill(server, {"a": 2})
    same(list(reader.receive()), ["a 0"])

    def blamed():
        same(reader.receive(), {}, "while it holds the first message")
        return "deliver-now" in server.ctl("group", "why", "g")

    until(blamed, 120, "group why names the held message")
    same(lags(server), {"a": 2})
    server.ctl("group", "deliver-now", "g", "--held")
    same((reader.read(), reader.read()), (["a 0"], ["a 1"]))
