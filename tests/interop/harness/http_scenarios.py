"""PHP and Ruby, with the functions of docs/http-messages.md, among official and classic clients."""

import base64
import collections
import concurrent.futures
import contextlib
import itertools
import json
import shutil
import subprocess
import threading
import time

from agent import AgentError
from context import check, wait_until
from promise_table.wire_consumers import PAUSE, Loop
from report import Skip
from scenario import scenario

# isort: split
from message_client import LANGUAGES, blocks_on_page  # promise_table has made it importable

OFFICIAL, CLASSIC = "go", "java-classic"
KINDS = ("normal", "fifo", "delay", "priority", "commit", "rollback")
PATIENCE = 180  # classic clients ask for routes every 30 s

# Each makes one call for each line of its input.
DRIVERS = {
    "php": """
while ($line = fgets(STDIN)) {
    try { $answer = fulmar(...json_decode($line, true)); } catch (RuntimeException $e) { $answer = ['error' => $e->getMessage()]; }
    echo json_encode((object) $answer), "\\n";
}
""",
    "ruby": """
$stdout.sync = true
$stdin.each_line do |line|
  call, request = JSON.parse(line, symbolize_names: true)
  puts((fulmar(call, **request) rescue { error: $!.message }).to_json)
end
""",
}


class Script:
    def __init__(self, c, language, address):
        program = c.cluster.directory / f"{c.name(language)}.{LANGUAGES[language]}"
        program.write_text(blocks_on_page(language, address)[0] + DRIVERS[language])
        self.process = subprocess.Popen([language, program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __call__(self, call, **request):
        print(json.dumps([call, request]), file=self.process.stdin, flush=True)
        answer = json.loads(self.process.stdout.readline())
        # The old leader may have taken an acknowledgement that it could not answer.
        check("error" not in answer or "INVALID_RECEIPT_HANDLE" in answer["error"], answer.get("error"))
        return answer

    def close(self):
        self.process.kill()
        self.process.wait()

    def send(self, topic, kind, body):
        fields = {"fifo": {"messageGroup": str(id(self))}, "delay": {"delay": "1s"}, "priority": {"priority": 1}}
        is_half = kind in ("commit", "rollback")
        message = {"bodyBase64": base64.b64encode(body).decode(), **fields.get(kind, {})}
        result = self("send", topic=topic, transactional=is_half, messages=[message])["results"][0]
        if is_half:
            self("end-transaction", topic=topic, transactionId=result["transactionId"], commit=kind == "commit")


class ScriptReader(Loop):
    def __init__(self, script, group, topic):
        self.script, self.names, self.bodies = script, {"topic": topic, "group": group}, []
        super().__init__(None)

    def step(self):
        messages = self.script("receive", **self.names, maxMessages=32, wait="1s", invisibleTime="10s")["messages"]
        self.bodies += [
            one["body"].encode() if "body" in one else base64.b64decode(one["bodyBase64"]) for one in messages
        ]
        if messages:
            self.script("acknowledge", **self.names, receiptHandles=[one["receiptHandle"] for one in messages])

    def leave(self):
        pass


def send_official(producer, topic, kind, body):
    options = {
        "fifo": {"message_group": "official"},
        "delay": {"deliver_at_ms": int(1000 * time.time()) + 1000},
        "priority": {"priority": 1},
    }
    is_half = kind in ("commit", "rollback")
    receipt = producer.send(topic, body, **options.get(kind, {"half": True} if is_half else {}))
    if is_half:
        producer.end(receipt, kind == "commit")


def send_classic(producer, topic, kind, body):
    options = {
        "normal": {},
        "fifo": {"message_group": "classic"},
        "delay": {"delay_level": 1},
        "priority": {},  # the topic gives it one
    }
    producer.submit(topic, body, **options.get(kind, {"half": kind})).result(PATIENCE)


class Ledger:
    """What each sender has tried, and what was confirmed. Every second body is not text."""

    def __init__(self):
        self.tried, self.confirmed, self.rounds = {}, [], collections.Counter()
        self.is_done = threading.Event()

    def send(self, sender, send, topics, kind, number):
        """Whether it was confirmed."""
        body = f"{sender} {kind} {number} é".encode() + b"\xff" * (number % 2)
        self.tried[body] = (sender, kind, number)
        try:
            send(topics[kind == "priority"], kind, body)
        except AgentError as error:  # only of client libraries, which give up sooner
            print(f"{sender}, {kind}: {error}")
            return False
        self.confirmed.append(body)
        return True

    def keep_sending(self, sender, send, topics):
        for number in itertools.takewhile(lambda _: not self.is_done.wait(PAUSE), itertools.count()):
            confirmed = [self.send(sender, send, topics, kind, number) for kind in KINDS]
            self.rounds[sender] += all(confirmed)

    def await_rounds(self, senders):
        wanted = {sender: self.rounds[sender] + 5 for sender in senders}

        def is_reached():
            for sending in senders.values():
                check(not sending.done() or sending.result(), "a sender has ended")
            return all(self.rounds[sender] >= count for sender, count in wanted.items())

        wait_until(is_reached, "not every sender gets all types through", PATIENCE)

    def check_reader(self, name, bodies, keeps_order):
        wanted = {body for body in self.confirmed if self.tried[body][1] != "rollback"}
        wait_until(lambda: wanted <= set(bodies()), f"{name} lacks confirmed messages", PATIENCE)
        firsts = [self.tried.get(body) for body in dict.fromkeys(bodies())]
        check(all(one and one[1] != "rollback" for one in firsts), f"{name} got a changed or rolled back message")
        for sender in self.rounds if keeps_order else ():
            numbers = [one[2] for one in firsts if one[:2] == (sender, "fifo")]
            check(numbers == sorted(numbers), f"{name} got the message group of {sender} as {numbers}")


@scenario({OFFICIAL, CLASSIC}, own_server=True, together=True, replicas=True)
def php_and_ruby_exchange_every_type_through_a_failover(c):
    """PHP, Ruby, an official and a classic client each get all that the four have sent, while the leader is killed."""
    if not all(map(shutil.which, LANGUAGES)):
        raise Skip("PHP or Ruby is not installed (tools/install-deps http)")
    addresses = dict(zip(LANGUAGES, c.cluster.open_http(), strict=True))
    topics, ledger = [c.topic(kind="mixed"), c.topic(kind="priority")], Ledger()
    agents = {language: c.own_agent(language) for language in (OFFICIAL, CLASSIC)}
    groups = {name: [c.group(ordered=name != CLASSIC) for _ in topics] for name in (*LANGUAGES, *agents)}
    # A consumer that starts while Java loads its classes would miss its own time limits.
    producers = {name: c.producer(*topics, agent=agent, checker=["unknown"]) for name, agent in agents.items()}
    ledger.send(CLASSIC, lambda *what: send_classic(producers[CLASSIC], *what), topics, "normal", -1)

    with contextlib.ExitStack() as stack:

        def script(language):
            return stack.enter_context(contextlib.closing(Script(c, language, addresses[language])))

        readers = {}
        for name, own in groups.items():
            places = list(zip(own, topics, strict=True))
            if name in agents:
                pushed = [c.push(*place, agent=agents[name]) for place in places]
                readers[name] = lambda pushed=pushed: [one.body for each in pushed for one in each.deliveries()]
            else:
                loops = [ScriptReader(script(name), *place) for place in places]
                for loop in loops:
                    stack.callback(loop.stop)
                readers[name] = lambda loops=loops: [body for one in loops for body in one.deliveries() + one.bodies]

        sends = {language: script(language).send for language in LANGUAGES}
        sends[OFFICIAL] = lambda *what: send_official(producers[OFFICIAL], *what)
        sends[CLASSIC] = lambda *what: send_classic(producers[CLASSIC], *what)
        with concurrent.futures.ThreadPoolExecutor(len(sends)) as pool:
            senders = {name: pool.submit(ledger.keep_sending, name, send, topics) for name, send in sends.items()}
            try:
                ledger.await_rounds(senders)
                c.cluster.leader().kill()
                ledger.await_rounds(senders)
            finally:
                ledger.is_done.set()

        for name, bodies in readers.items():
            ledger.check_reader(name, bodies, keeps_order=name != CLASSIC)
        for group in (group for language in LANGUAGES for group in groups[language]):
            wait_until(lambda group=group: c.cluster.control("group", "describe", group)["lag"] == 0, "a lag is left")
    c.note = f"{len(ledger.confirmed)} of {len(ledger.tried)} sends were confirmed"
