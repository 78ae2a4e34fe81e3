"""What every official client must be able to do, each written once for all languages.

A scenario is a function of a Context that raises when something does not hold. Waiting is always
for a condition with a deadline; where the promise is that something does *not* come, the wait ends
with something else that comes later than it would have.
"""
import contextlib
import os
import pathlib
import subprocess
import time

import server
from agent import AgentError
from context import SECONDS, check, check_nothing_left, check_same, has_all, ids, receive_one, receive_until
from scenario import OFFICIAL, WITH_RUST, scenario
from traffic import TLS_BY_DEFAULT, Traffic

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]
# The body limit is 4 MiB; Node.js receives at most 4 MiB of message, so with room for the properties.
LARGE_BODY = 4 * 1024 * 1024 - 8 * 1024
STOP_SECONDS = 8  # below server.shutdown_grace: nothing may need all of it
# Languages whose clients let an empty property value through.
EMPTY_VALUES = {"go", "node"}


# The slow ones come first: the runner starts them in this order.


@scenario(own_server=True, gateway=True, gate=("standalone",), routes=True)
def survives_restart(c):
    """Clients go on by themselves after kill -9 and restart of the server or of one service, and nothing acknowledged is lost."""
    with Traffic(c) as traffic:
        processes = c.cluster.processes
        rounds = [processes] + ([[process] for process in processes] if len(processes) > 1 else [])
        for victims in rounds * (5 if c.long else 1):
            traffic.wait(c.random.random())  # at any moment of the traffic
            settled = traffic.broken_off()
            c.cluster.kill(victims)
            serving = c.cluster.start(victims)
            went_on = traffic.went_on(serving, 15, "SERVING")
            c.note += f"{'; ' if c.note else 'went on after: '}{'' if victims is processes else victims[0].name + ': '}{went_on}"
            traffic.until(lambda: len(traffic.sent_since(serving)) >= 20, serving + SECONDS, "20 sends after SERVING")
            traffic.check_settled(settled, serving)
    traffic.check_settled(settled, serving)


@scenario(own_server=True, routes=True)
def server_stops_gracefully(c):
    """SIGTERM under connected clients: parked receives are answered, the server ends with success; restarted, all goes on."""
    agent = c.own_agent()
    topic, simple_group, push_group = c.topic(), c.group(), c.group()
    push = c.push(push_group, topic, agent=agent, hold=True)
    producer = c.producer(topic, agent=agent)
    held = c.send(producer, topic)
    _, came = push.wait(has_all([held]), SECONDS)
    check(came, "the message did not come to the push consumer")
    simple = c.simple(simple_group, topic, agent=agent, await_ms=20000)
    acked = receive_one(simple, SECONDS)
    parked = simple.submit_receive()
    time.sleep(1)  # gives it the time to park; a receive that comes too late is a fault of the machine, not of the server
    stopping = time.monotonic()
    c.cluster.stop(STOP_SECONDS)
    c.note = f"stopped after {time.monotonic() - stopping:.1f} s"
    answer = simple.received(parked, 30 if c.lang == "cpp" else 5)  # our library asks again until its wait is over
    check(not answer, f"the parked receive was answered with {len(answer)} messages")
    push.release()  # The listener ends while there is no server: its acknowledgement has to wait.
    serving = c.cluster.start()
    sent = None
    while sent is None:
        check(time.monotonic() < serving + 15, "no send within 15 s after SERVING")
        try:
            sent = c.send(producer, topic)
        except AgentError:
            time.sleep(0.1)
    seen = []
    while sent.message_id not in ids(seen):
        check(time.monotonic() < serving + SECONDS, "the simple consumer does not go on")
        try:
            seen += simple.receive()
        except AgentError:
            time.sleep(0.1)
    check(acked.message_id not in ids(seen), "an acknowledged message came again after an orderly stop")
    _, came = push.wait(has_all([held, sent]), serving + SECONDS - time.monotonic())
    check(came, "the push consumer does not go on")


@scenario(gateway=True)
def slow_listener_sees_its_message_once(c):
    """The server renews the invisibility of a pushed message while its client lives."""
    topic, group = c.topic(), c.group()
    consumer = c.push(group, topic, hold=True)
    sent = c.send(c.producer(topic), topic)
    seen, came = consumer.wait(has_all([sent]), SECONDS)
    check(came, "the message did not come")
    seen, twice = consumer.wait(lambda seen: len(seen) > 1, server.AUTO_RENEW_SECONDS * 1.2)
    check(not twice, f"the message came again, attempts {[m.attempt for m in seen]}, while its listener was running")
    consumer.release()


@scenario(gateway=True)
def killed_consumer_gives_its_message_back(c):
    """What a push consumer held when it was killed goes to another consumer of the group within 30 s."""
    topic, group = c.topic(), c.group()
    victim = c.own_agent()
    held = c.push(group, topic, agent=victim, hold=True)
    sent = c.send(c.producer(topic), topic)
    _, came = held.wait(has_all([sent]), SECONDS)
    check(came, "the message did not come to the first consumer")
    survivor = c.simple(group, topic)
    check_nothing_left(survivor)
    victim.kill()
    killed = time.monotonic()
    message = receive_one(survivor, 45)
    took = time.monotonic() - killed
    c.note = f"came back after {took:.1f} s"
    check_same(message, sent)
    check(took < 35, f"it took {took:.1f} s")


@scenario(gate=("standalone",))
def failing_listener_retries_then_dead_letters(c):
    """A failing listener gets the message again, later each time, up to the group's maximum; then it is a dead letter."""
    attempts = 3
    topic, group = c.topic(), c.group(max_attempts=attempts)
    consumer = c.push(group, topic, fail_attempts=1000)
    sent = c.send(c.producer(topic), topic, tag="doomed", keys=["k"], properties={"p": "v"})
    seen, came = consumer.wait(lambda seen: len(seen) >= attempts, 60)
    check(came, f"only {len(seen)} deliveries")
    check([m.attempt for m in seen] == list(range(1, attempts + 1)), f"attempts {[m.attempt for m in seen]}")
    for message in seen:
        check_same(message, sent)
    gaps = [(b.wall_ms - a.wall_ms) / 1000 for a, b in zip(seen, seen[1:])]
    check(all(gap > 0.5 for gap in gaps), f"retried without a pause: {gaps}")
    check(gaps[-1] > gaps[0], f"the backoff does not grow: {gaps}")
    reader = c.simple_when_routable(c.group(), f"%DLQ%{group}")
    dead = receive_one(reader, SECONDS)
    check(dead.body == sent.body, "the dead letter's body differs")
    check((dead.tag, dead.keys) == (sent.tag, sent.keys), f"the dead letter has tag {dead.tag} and keys {dead.keys}")
    check(dead.properties.items() >= sent.properties.items(), f"the dead letter has properties {dead.properties}")
    check(len(consumer.deliveries()) == attempts, "the dead letter was still delivered to its group")
    c.note = f"pauses {', '.join(f'{gap:.1f}' for gap in gaps)} s"


@scenario()
def listener_succeeds_on_retry(c):
    """A message whose listener failed twice is delivered a third time, and then is done."""
    topic, group = c.topic(), c.group()
    consumer = c.push(group, topic, fail_attempts=2)
    producer = c.producer(topic)
    sent = c.send(producer, topic)
    seen, came = consumer.wait(lambda seen: len(seen) >= 3, 60)
    check(came, f"only attempts {[m.attempt for m in seen]}")
    check([m.attempt for m in seen] == [1, 2, 3], f"attempts {[m.attempt for m in seen]}")
    check(ids(seen) == [sent.message_id] * 3, "another message came")
    # Had the success not counted, the next attempt would be due 10 s later by the default policy.
    seen, again = consumer.wait(lambda seen: len(seen) > 3, 12)
    check(not again, f"it came again after its success, attempts {[m.attempt for m in seen]}")


@scenario(WITH_RUST)
def unacknowledged_message_comes_again(c):
    """After the invisible time a message comes again, with growing attempts, and at last is a dead letter."""
    attempts = 3
    topic, group = c.topic(), c.group(max_attempts=attempts)
    consumer = c.simple(group, topic)
    sent = c.send(c.producer(topic), topic)
    seen = receive_until(consumer, lambda seen: len(seen) >= attempts, 60, ack=False, invisible_ms=2000)
    check([m.attempt for m in seen] == [1, 2, 3], f"attempts {[m.attempt for m in seen]}")
    for message in seen:
        check_same(message, sent)
    for earlier, later in zip(seen, seen[1:]):
        # The time of the earlier one is taken when its client has it, which on a busy machine is later than the server's.
        check(later.at - earlier.at > 1, f"came again {later.at - earlier.at:.1f} s after being made invisible for 2 s")
    check_nothing_left(consumer)  # waits as long as the last delivery was invisible
    reader = c.simple_when_routable(c.group(), f"%DLQ%{group}")
    deadline = time.monotonic() + SECONDS
    dead = []
    while not dead:  # The group's consumer goes on asking: the server may only then see that the time is over.
        check(time.monotonic() < deadline, "no dead letter came")
        check_nothing_left(consumer)
        dead = reader.receive()
    check(ids(dead) == [sent.message_id] and dead[0].body == sent.body, "the dead letter differs")


@scenario()
def invisible_time_can_be_changed(c):
    """A longer time keeps a message away, a shorter one brings it back early; the newest handle acknowledges."""
    topic, group = c.topic(), c.group()
    consumer, producer = c.simple(group, topic), c.producer(topic)
    kept, control = c.send(producer, topic), c.send(producer, topic)
    first = {m.message_id: m for m in receive_until(consumer, has_all([kept, control]), SECONDS, ack=False, invisible_ms=5000)}
    consumer.change_invisible(first[kept.message_id], 60000)
    # The one left alone comes back after 5 s. By then the other would have, too.
    back = receive_one(consumer, SECONDS)
    check(back.message_id == control.message_id, "the message with the longer time came back early")
    check_nothing_left(consumer)
    changed = time.monotonic()
    consumer.change_invisible(first[kept.message_id], 1000)
    back = receive_one(consumer, SECONDS)
    check(back.message_id == kept.message_id and back.attempt == 2, f"{back.message_id} came, attempt {back.attempt}")
    check(time.monotonic() - changed < 20, "the shorter time had no effect")


@scenario(WITH_RUST)
def acknowledged_message_is_gone(c):
    """Of two messages received together the acknowledged one never comes again, the other does."""
    topic, group = c.topic(), c.group()
    consumer, producer = c.simple(group, topic), c.producer(topic)
    acked, left = c.send(producer, topic), c.send(producer, topic)
    seen = receive_until(consumer, has_all([acked, left]), SECONDS, ack=False, invisible_ms=3000)
    consumer.ack(next(m for m in seen if m.message_id == acked.message_id))
    back = receive_one(consumer, SECONDS)
    check(back.message_id == left.message_id and back.attempt == 2, f"{back.message_id} came, attempt {back.attempt}")
    check_nothing_left(consumer)


@scenario(WITH_RUST, gateway=True, large=True, gate=("standalone", "split", "gateway", "split cpp"), routes=True)
def sends_and_receives(c):
    """Bodies of every size, tags, keys and properties arrive as they were sent."""
    topic, group = c.topic(), c.group()
    producer = c.producer(topic)
    properties = {"plain": "value", "schlüssel-ключ": "übergrößen-значение-値-🐦", "quote": "\"'\\=,;", "long": "x" * 4000}
    if c.lang in EMPTY_VALUES:
        properties["empty"] = ""
    sent = [
        c.send(producer, topic, b"\0"),
        c.send(producer, topic, bytes(range(256)), tag="tag-1"),
        c.send(producer, topic, "Grüße 世界".encode(), keys=["key-1", "κλειδί", "key 3"]),
        c.send(producer, topic, properties=properties),
        c.send(producer, topic, b"all", tag="ταγ", keys=["k"], properties={"a": "1", "b": "2"}),
        c.send(producer, topic, c.random.randbytes(64 * 1024)),
        c.send(producer, topic, c.random.randbytes(LARGE_BODY), tag="large"),
    ]
    check(len({s.message_id for s in sent}) == len(sent), "message ids repeat")
    # Python's client turns the large body into text while the deadline of its receive runs: see Context.expect_large_bodies().
    consumer = c.simple(group, topic, request_timeout_ms=20000) if c.lang == "python" else c.simple(group, topic)
    seen = {m.message_id: m for m in receive_until(consumer, has_all(sent), SECONDS)}
    for one in sent:
        check_same(seen[one.message_id], one)
        check(seen[one.message_id].attempt == 1, f"attempt {seen[one.message_id].attempt} at the first delivery")
    check_nothing_left(consumer)


@scenario(gateway=True, large=True, gate=("standalone", "standalone cpp"))
def pushes(c):
    """A push consumer gets what was there before it and what is sent while it listens."""
    topic, group = c.topic(), c.group()
    producer = c.producer(topic)
    sent = [c.send(producer, topic, tag="t", keys=[f"k{i}"], properties={"i": str(i)}) for i in range(20)]
    consumer = c.push(group, topic)
    sent += [c.send(producer, topic) for _ in range(20)]
    sent.append(c.send(producer, topic, c.random.randbytes(LARGE_BODY)))
    seen, came = consumer.wait(has_all(sent), SECONDS)
    check(came, f"{len(seen)} of {len(sent)} messages came")
    by_id = {m.message_id: m for m in seen}
    for one in sent:
        check_same(by_id[one.message_id], one)


@scenario(gate=("standalone",))
def tag_filter(c):
    """'a || b' lets the two tags through and nothing else, for simple and push consumers."""
    topic, simple_group, push_group = c.topic(), c.group(), c.group()
    simple = c.simple(simple_group, topic, "a || b")
    push = c.push(push_group, topic, "a || b")
    producer = c.producer(topic)
    wanted = []
    for tag in ("c", None, "a", "ab", "b", "c", "a", "A", "b"):
        one = c.send(producer, topic, **({"tag": tag} if tag else {}))
        wanted += [one] if tag in ("a", "b") else []
    seen = receive_until(simple, has_all(wanted), SECONDS)
    check(set(ids(seen)) == {w.message_id for w in wanted}, f"tags {[m.tag for m in seen]} came")
    check_nothing_left(simple)
    seen, came = push.wait(has_all(wanted), SECONDS)
    check(came, f"tags {[m.tag for m in seen]} were pushed")
    check(set(ids(seen)) == {w.message_id for w in wanted}, f"tags {[m.tag for m in seen]} were pushed")


@scenario()
def sql_filter(c):
    """An SQL expression lets through what it is TRUE for, for simple and push consumers; what it cannot tell stays away."""
    expression = "TAGS IN ('paid', 'sent') AND amount BETWEEN 100 AND 500.5 AND region STARTSWITH 'eu' AND missing IS NULL"
    topic, simple_group, push_group = c.topic(), c.group(), c.group()
    simple = c.simple(simple_group, topic, expression, sql=True)
    push = c.push(push_group, topic, expression, sql=True)
    producer = c.producer(topic)
    fits = {"amount": "100", "region": "eu-west"}
    wanted, others = [], [{"amount": "99.9"}, {"amount": "501"}, {"amount": "much"}, {"region": "us"}, {"missing": "not"}]
    for other in others:
        c.send(producer, topic, tag="paid", properties=fits | other)
        wanted.append(c.send(producer, topic, tag="sent", properties=fits | {"amount": str(100 + 80.1 * len(wanted))}))
        c.send(producer, topic, tag="lost", properties=fits)
        c.send(producer, topic, tag="paid", properties={"region": "eu"})
        c.send(producer, topic, properties=fits)
    seen = receive_until(simple, has_all(wanted), SECONDS)
    check(set(ids(seen)) == {w.message_id for w in wanted}, f"{[(m.tag, m.properties) for m in seen]} came")
    check_nothing_left(simple)
    seen, came = push.wait(has_all(wanted), SECONDS)
    check(came, f"only {[(m.tag, m.properties) for m in seen]} were pushed")
    check(set(ids(seen)) == {w.message_id for w in wanted}, f"{[(m.tag, m.properties) for m in seen]} were pushed")
    # A mistake is told when it is made, or at the first receive; not every client passes on the server's words.
    try:
        c.simple(c.group(), topic, "amount BETWEEN 100", sql=True).receive()
    except AgentError:
        return
    check(False, "a bad expression was taken")


@scenario(standalone=True)
def higher_priority_comes_first(c):
    """In a topic of type priority the higher number comes first and equal ones in the order of their sending."""
    topic, group = c.topic(kind="priority", queues=10), c.group()
    producer = c.producer(topic)
    lowest = 1 if c.lang == "node" else 0  # its client takes 0 for no priority
    sent = [(priority, c.send(producer, topic, priority=priority)) for priority in (3, lowest, 9, 3, 5, 9, lowest, 7, 40)]
    simple = c.simple(group, topic)
    seen = receive_until(simple, has_all([s for _, s in sent]), SECONDS)
    wanted = [s.message_id for _, s in sorted(sent, key=lambda one: -min(one[0], 9))]
    check(ids(seen) == wanted, f"came as {ids(seen)}, wanted {wanted}")


@scenario(standalone=True)
def expired_message_does_not_come(c):
    """A message whose property FULMAR_TTL_MS is over is passed over, the others come."""
    topic, group = c.topic(), c.group()
    producer = c.producer(topic)
    c.send(producer, topic, properties={"FULMAR_TTL_MS": "1"})
    kept = c.send(producer, topic, properties={"FULMAR_TTL_MS": "3600000"})
    simple = c.simple(group, topic)
    check_same(receive_one(simple, SECONDS), kept)
    check_nothing_left(simple)


@scenario(standalone=True)
def suspended_group_gets_nothing(c):
    """Nothing comes while a group is suspended; its resumption brings what was sent meanwhile."""
    topic, group = c.topic(), c.group()
    producer, simple = c.producer(topic), c.simple(group, topic)
    first = c.send(producer, topic)
    check_same(receive_one(simple, SECONDS), first)
    c.cluster.control("group", "suspend", group)
    second = c.send(producer, topic)
    check_nothing_left(simple)
    c.cluster.control("group", "resume", group)
    check_same(receive_one(simple, SECONDS), second)


@scenario()
def dead_letter_is_redriven(c):
    """A dead letter comes to its group again when it is redriven, with all its parts and a count."""
    topic, group = c.topic(), c.group(max_attempts=1)
    producer, simple = c.producer(topic), c.simple(group, topic)
    sent = c.send(producer, topic, tag="tag", keys=["k"], properties={"p": "v"})
    receive_until(simple, has_all([sent]), SECONDS, ack=False, invisible_ms=10000)
    deadline = time.monotonic() + SECONDS
    while "redriven" not in str(c.cluster.control("dlq", "redrive", group)):
        check(time.monotonic() < deadline, "it is no dead letter yet")
        time.sleep(0.2)
    again = receive_one(simple, SECONDS)
    check(again.properties.get("FULMAR_REDRIVE_COUNT") == "1", f"properties {again.properties}")
    check((again.message_id, again.body, again.tag, again.keys, again.properties["p"]) ==
          (sent.message_id, sent.body, "tag", ["k"], "v"), "a part was lost")


@scenario()
def group_shares_and_groups_do_not(c):
    """Two consumers of one group share the messages; another group, by push, gets all of them too."""
    topic, shared, other = c.topic(), c.group(), c.group()
    push = c.push(other, topic)
    consumers = [c.simple(shared, topic), c.simple(shared, topic)]
    producer = c.producer(topic)
    started = time.monotonic()
    sent = [c.send(producer, topic) for _ in range(30)]
    seen = {0: [], 1: []}
    deadline = time.monotonic() + SECONDS
    while not has_all(sent)(seen[0] + seen[1]):
        check(time.monotonic() < deadline, f"only {len(seen[0])} and {len(seen[1])} messages came")
        for index, consumer in enumerate(consumers):
            for message in consumer.receive(maximum=4):
                consumer.ack(message)
                seen[index].append(message)
    both = ids(seen[0] + seen[1])
    check(set(both) == {s.message_id for s in sent}, "the two consumers have messages that nobody sent")
    check(seen[0] and seen[1], f"one consumer got everything: {len(seen[0])} and {len(seen[1])}")
    calm = time.monotonic() - started < 3  # else a retried send may have stored one twice
    check(not calm or len(both) == len(sent), f"{len(both)} deliveries of {len(sent)} messages in calm weather")
    pushed, came = push.wait(has_all(sent), SECONDS)
    check(came, f"the other group got {len(pushed)} of {len(sent)} messages")


@scenario(WITH_RUST, gateway=True)
def parked_receive_is_woken(c):
    """A receive that waits is answered by the message that comes, not by its deadline."""
    topic, group = c.topic(), c.group()
    consumer, producer = c.simple(group, topic, await_ms=15000), c.producer(topic)
    for _ in range(3):
        parked = consumer.submit_receive()
        time.sleep(0.5)  # gives it the time to park; a send that comes first only makes the test weaker
        sent = c.send(producer, topic)
        answered = time.monotonic()
        messages = consumer.received(parked)
        took = time.monotonic() - answered
        check(ids(messages) == [sent.message_id], f"{len(messages)} messages came")
        check(took < 5, f"it came {took:.1f} s after its send was answered")
        consumer.ack(messages[0])


@scenario(languages={"java", "go", "cpp"})  # Python gives the refusal to its caller, Node.js tries again without a pause
def burst_over_the_quota_gets_through(c):
    """A producer that is faster than its topic's quota is refused, waits as its settings say, and everything is stored at the quota's pace."""
    topic, rate, count = c.name("quota"), 20, 50
    c.cluster.control("topic", "create", topic, "--quota-messages", rate)
    producer = c.producer(topic)
    started = time.monotonic()
    sent = [c.send(producer, topic) for _ in range(count)]
    took = time.monotonic() - started
    check(took > (count - rate - 1) / rate, f"{count} messages in {took:.2f} s, {rate} a second are allowed")
    receive_until(c.simple(c.group(), topic), has_all(sent), SECONDS)


@scenario(routes=True)
def unknown_topic_and_group_are_created(c):
    """Nothing has to be declared: a topic exists when it is first asked for, a group when it first consumes."""
    topic = c.name("auto")
    consumer = c.simple(c.name("auto"), topic)
    check_nothing_left(consumer)  # from here on the group exists, so where a new group starts does not matter
    sent = c.send(c.producer(topic), topic)
    message = receive_one(consumer, SECONDS)
    check_same(message, sent)


@scenario()
def stops_gracefully(c):
    """Shutting a client down ends, and what it had not finished goes to the next one."""
    topic, group = c.topic(), c.group()
    agent = c.own_agent()
    producer, push = c.producer(topic, agent=agent), c.push(group, topic, agent=agent)
    sent = c.send(producer, topic)
    _, came = push.wait(has_all([sent]), SECONDS)
    check(came, "the message did not come")
    push.stop()
    late = c.send(producer, topic)
    producer.stop()
    consumer = c.simple(group, topic, agent=agent)
    seen = receive_until(consumer, has_all([late]), SECONDS)
    check_nothing_left(consumer)  # what the stopped listener had consumed would come back to the group
    check(ids(seen) == [late.message_id], f"{len(seen)} messages came")
    consumer.stop()


@scenario(WITH_RUST, gateway=True, gate=("gateway",))
def signed_clients_get_what_their_user_may(c):
    """With credentials a client sends and receives where its user may, and nowhere else; a server that knows no users ignores them, right or wrong."""
    topic, group = c.topic(), c.group()
    simple, producer = c.simple(group, topic, **server.SIGNER), c.producer(topic, **server.SIGNER)
    sent = c.send(producer, topic)
    check_same(receive_one(simple, SECONDS), sent)
    elsewhere = f"x{topic}"
    c.cluster.create_topic(elsewhere)
    check(c.send(c.producer(elsewhere), elsewhere), "without credentials it is open")
    for where, credentials in ((elsewhere, server.SIGNER), (topic, server.SIGNER | {"secret": "another secret"})):
        try:
            taken = bool(c.send(c.producer(where, **credentials), where))
        except AgentError:
            taken = False
        check(taken != c.cluster.knows_users, f"a message to {where} was {'taken' if taken else 'refused'}")


@scenario(OFFICIAL)
def documented_snippet_runs(c):
    """The program in docs/snippets sends and receives, as it is printed."""
    language = c.pool.languages[c.lang]
    home = c.cluster.directory / f"snippet-{c.lang}"
    home.mkdir()
    text = (REPOSITORY / "docs" / "snippets" / language.snippet).read_text()
    check("127.0.0.1:8081" in text and "quickstart" in text, "the snippet has another address or topic now")
    program = home / language.snippet
    program.write_text(text.replace("127.0.0.1:8081", c.cluster.endpoint).replace("quickstart", c.topic()))
    command = [part.replace("{home}", str(home)) for part in language.run_file] + [str(program)]
    environment = {**os.environ, **language.environment, "HOME": str(home)}  # the clients log below the home directory
    done = subprocess.run(command, cwd=language.directory or home, env=environment, stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=600, check=False)
    check(done.returncode == 0, f"exit {done.returncode}: {done.stderr.strip()[-300:]}")
    check("sent " in done.stdout and "received " in done.stdout and "hello from" in done.stdout, f"it printed {done.stdout!r}")


@scenario(languages=TLS_BY_DEFAULT, gateway=True, routes=True, gate=("gateway go",))
def speaks_tls_by_default(c):
    """Clients whose default is TLS work untouched on the same port, also with a registry and a broker that have no certificate and no TLS settings."""
    agent = c.own_agent(tls=True)
    check(agent.hello["tls"], "the agent was not started with TLS")
    topic, group, push_group = c.topic(), c.group(), c.group()
    push = c.push(push_group, topic, agent=agent)
    producer = c.producer(topic, agent=agent)
    sent = [c.send(producer, topic, tag="t") for _ in range(10)] + [c.send(producer, topic, c.random.randbytes(LARGE_BODY))]
    consumer = c.simple(group, topic, agent=agent)
    seen = {m.message_id: m for m in receive_until(consumer, has_all(sent), SECONDS)}
    for one in sent:
        check_same(seen[one.message_id], one)
    _, came = push.wait(has_all(sent), SECONDS)
    check(came, "the push consumer did not get all messages")
