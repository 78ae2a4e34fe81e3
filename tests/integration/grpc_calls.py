"""Single calls through grpcurl, for cases that fulmarctl cannot make."""

import datetime
import hmac
import json
import os
import shutil
import subprocess

from harness import ROOT, Skip, same

MESSAGING = "apache.rocketmq.v2.MessagingService/"


def signature(user, secret, age=datetime.timedelta()):
    """The metadata with which a caller signs."""
    when = f"{datetime.datetime.now(datetime.UTC) - age:%Y%m%dT%H%M%SZ}"
    mac = hmac.new(secret.encode(), when.encode(), "sha1").hexdigest().upper()
    return {
        "x-mq-date-time": when,
        "authorization": f"MQv2-HMAC-SHA1 Credential={user}, SignedHeaders=x-mq-date-time, Signature={mac}",
    }


def start(server, method, metadata, seconds=30, transport=("-plaintext",)):
    """A call that reads its requests from the process's input, and lasts at least until that is closed."""
    program = shutil.which("grpcurl", path=f"{ROOT}/build/tools/bin:{os.environ['PATH']}")
    if program is None:
        raise Skip("grpcurl is not installed (tools/install-deps grpcurl)")
    headers = [word for name, value in metadata.items() for word in ("-rpc-header", f"{name}: {value}")]
    command = [program, *transport, "-max-time", str(seconds), *headers, "-d", "@", server.endpoint, method]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def call(server, method, request, metadata, seconds=30):
    """Its answers, and what grpcurl says of a failure."""
    text, error = start(server, method, metadata, seconds).communicate(json.dumps(request))
    answers = []
    while text := text.lstrip():
        answer, end = json.JSONDecoder().raw_decode(text)
        answers.append(answer)
        text = text[end:]
    return answers, error


def count_received(server, client_id):
    """How many messages of the topic t this client of the group g gets within a second."""
    request = {"group": {"name": "g"}, "messageQueue": {"topic": {"name": "t"}}, "batchSize": 32}
    request |= {"invisibleDuration": "60s", "longPollingTimeout": "1s"}
    parts, error = call(server, MESSAGING + "ReceiveMessage", request, {"x-mq-client-id": client_id})
    same(error, "", "a receive")
    return sum("message" in part for part in parts)
