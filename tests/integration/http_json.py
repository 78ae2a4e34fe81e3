"""The same JSON over HTTP and in `fulmarctl send --from-json`."""

import datetime
import json

from harness import case, check, same
from http_messages import refusal, started
from message_client import texts

USAGE = 2
PAST = "2020-01-31T12:00:00.000Z"

# Each row has a topic, the fields as people write them, and the fields that must arrive.
READ = [
    ("t", '"body": "a", "message_group": "k", "message_id": "é 1"', {"messageGroup": "k", "messageId": "é 1"}),
    ("t", '"body_base64": "_w"', {"bodyBase64": "/w=="}),
    ("t", '"body": "a", "bodyBase64": null, "tag": null, "keys": null, "delay": null', {"tag": None, "keys": []}),
    ("t", '"body": "a", "properties": {"a": null, "b": "1"}', {"properties": {"b": "1"}}),
    ("t", '"body": "a", "properties": []', {"properties": {}}),
    ("t", '"body": "a", "deliver_at": "2020-01-31T13:00:00+01:00"', {"deliverAt": PAST}),
    ("t", '"body": "now", "delay": 0', {"body": "now"}),
    ("ranked", '"body": "a", "priority": "1"', {"priority": 1}),
    ("ranked", '"body": "a", "priority": 1.0', {"priority": 1}),
]

# Both must refuse these fields, with these words.
REFUSED = {
    '"priority": 1.5': "whole number",
    '"priority": ""': "whole number",
    '"priority": "nan"': "whole number",
    '"priority": "4294967297"': "whole number",
    '"delay": 5': "with a unit",
    '"delay": "5"': "with a unit",
    '"delay": "inf"': "with a unit",
    '"deliverAt": "infinite-future"': "a time such as",
    '"delay": "1s", "deliverAt": "2030-01-31T12:00:00Z"': "not both",
    '"delay": "1s", "messageId": "a"': "deliverAt instead of delay",
    '"keys": [null]': "a string",
    '"messagegroup": "k"': "messageGroup",
    r'"messageId": "ab\u0000cd"': "control character",
    r'"messageId": "a\nb"': "control character",
    r'"messageId": "a\u009b"': "control character",
}


def over_http(call, topic, fields):
    return call.request("/v1/send", f'\ufeff{{"topic": "{topic}", "messages": [{{{fields}}}]}}\r\n'.encode())


def as_line(server, topic, fields):
    return server.run_ctl("send", topic, "--from-json", "--keep-ids", stdin=f"\ufeff{{{fields}}}\r\n")


@case("json: HTTP and fulmarctl send --from-json read a message alike, as people write it", gate=True)
def _(context):
    server, call = started(context)
    server.ctl("topic", "create", "ranked", "--type", "priority")
    for topic, fields, wanted in READ:
        answer, done = over_http(call, topic, fields), as_line(server, topic, fields)
        same((answer.status, done.returncode), (200, 0), f"{fields}: {answer.body} {done.stderr}")
        same([{name: one.get(name) for name in wanted} for one in call.take(topic, "g", 2)], [wanted] * 2, fields)

    for fields, words in REFUSED.items():
        answer, done = (send(to, "t", f'"body": "a", {fields}') for send, to in ((over_http, call), (as_line, server)))
        same((answer.status, done.returncode), (400, USAGE), fields)
        check(words in answer.json["message"] and words in done.stderr, fields, answer.body, done.stderr)
    same(refusal(over_http(call, "t", r'"body": "a", "messageId": "\u001b"')), (400, "ILLEGAL_MESSAGE_ID"))
    check("control character" in server.ctl("send", "t", "a", "--message-id=a\nb", status=USAGE), "--message-id")
    server.ctl("send", "t", "--from-json", stdin=json.dumps({"body": "gets a new id", "messageId": "a\nb"}))
    same(texts(call.take("t", "g", 1)), ["gets a new id"])


@case("json: a delay may have days, and other calls take numbers and truth values in quotes", gate=True)
def _(context):
    server, call = started(context)
    began, fields = datetime.datetime.now(datetime.UTC), '"body": "late", "delay": "1d12h"'
    same((over_http(call, "t", fields).status, as_line(server, "t", fields).returncode), (200, 0))
    ended = datetime.datetime.now(datetime.UTC)
    delayed = server.lines("message", "find", "t", "--delayed")
    same(len(delayed), 2)
    for one in delayed:
        sent = datetime.datetime.fromisoformat(one["due"]) - datetime.timedelta(hours=36)
        check(began - datetime.timedelta(seconds=1) <= sent <= ended, one)

    (half,) = call("send", topic="t", transactional="true", messages=[{"body": "a"}])["results"]
    same(call.receive("t", "g", wait=0), [])
    call("end-transaction", topic="t", transaction_id=half["transactionId"], commit="true")
    same(texts(call.receive("t", "g", maxMessages="10", invisible_time="0.5d")), ["a"])
