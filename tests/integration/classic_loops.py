"""Classic clients on different event loops, in a standalone server and behind a gateway."""

import concurrent.futures
import json
import select

from classic_consumer import FIRST, MEMBERS_CHANGED, UNREGISTER, Consumer, Member
from classic_port import SUCCESS
from classic_producer import SEND, Producer, text_of
from classic_sends import QUICK_CHECKS
from event_loops import LOOPS, ManyLoops, check_loads, connections_of_loops
from harness import case, check, same, until
from known_limits import known_limit

SEND_REPLY, PUSH_REPLY, CONSUMERS, PRODUCERS, RUNNING_INFO = 325, 326, 203, 204, 307
SECONDS = 30


def one_on_each_loop(server, connect):
    """`connect` gets a client id. All earlier connections must have been closed."""
    until(lambda: server.metric("fulmar_classic_connections") == 0, SECONDS, "no connection is left")
    clients = [connect(f"c{number}").heartbeat() for number in range(LOOPS)]
    same(connections_of_loops(server, "classic"), [1] * LOOPS, "the connections of the loops")
    return clients


def close(clients):
    for client in clients:
        client.socket.close()


def await_request(client, code):
    return until(lambda: client.told(code), SECONDS, f"{client.client} gets the request {code}")[0]


def listed(tool, code, **fields):
    same(tool.ask(code, **fields), (SUCCESS, ""), "a list of connections")
    return [one["clientId"] for one in json.loads(tool.body)["connectionSet"]]


def check_members(server):
    members = one_on_each_loop(server, lambda client: Consumer(server, "g", ["t"], client))
    first, *_, last = members
    for member in members:
        same(sorted(member.members()), ["c0", "c1", "c2", "c3"], "the members")
        same(listed(member, CONSUMERS, consumerGroup="g"), ["c0", "c1", "c2", "c3"], "what mqadmin lists")
    until(lambda: last.lock("t", 0) == [0], SECONDS, "one gets the lock")
    same(first.lock("t", 0), [], "the lock of another member")

    first.send(RUNNING_INFO, consumerGroup="g", clientId="c3")
    last.reply(await_request(last, RUNNING_INFO), b"well")
    same((first.answer()[0], first.body), (SUCCESS, b"well"), "what the member has said")

    for member in members:
        member.told(MEMBERS_CHANGED)
    server.ctl("client", "disconnect", "c3")
    until(lambda: "c3" not in first.members(), SECONDS, "it has left")
    for member in members[:-1]:
        await_request(member, MEMBERS_CHANGED)
    close(members)


def check_transactions(server):
    *others, last = one_on_each_loop(server, lambda client: Producer(server, client=f"producer-{client}"))
    number = others[1].half("halves", b"half")
    until(lambda: number in others[1].questions(), SECONDS, "the sender is asked")
    for other in others:
        same(other.ask(UNREGISTER, producerGroup=other.group)[0], SUCCESS, "leaving")
    same(listed(last, PRODUCERS, producerGroup=last.group), [last.client], "who has not left")
    close(others)

    until(lambda: number in last.questions(), SECONDS, "the last producer is asked")
    same(last.end(number, asked=True), SUCCESS, "its answer")
    same([one.body for one in last.pull("halves", 0, wait_ms=20_000).messages], [b"half"], "what is committed")
    close([last])


def check_replies(server):
    replier, *requesters = one_on_each_loop(server, lambda client: Producer(server, client=f"asker-{client}"))
    # After a restart of the server, a client sends its requests long before its next heartbeat.
    returned = Producer(server, client="returned")
    request = text_of({"REPLY_TO_CLIENT": returned.client})
    same(returned.ask(SEND, b"?", a=returned.group, b="questions", e=0, f=0, i=request)[0], SUCCESS, "a request")

    def reply_to(requester):
        properties = text_of({"REPLY_TO_CLIENT": requester.client})
        replier.send(SEND_REPLY, b"42", a=replier.group, b="DefaultCluster_REPLY_TOPIC", e=0, f=0, i=properties)
        return await_request(requester, PUSH_REPLY)

    for requester in [*requesters, returned]:
        push = reply_to(requester)
        requester.reply(push)
        same((push.body, replier.answer()), (b"42", (SUCCESS, "")), "a reply")
        reply_to(requester)
        close([requester])
        check("has ended" in replier.answer()[1], "the replier does not hear that the requester has gone")
    close([replier])


def unchecked_halves(producer, topic, bodies):
    return [producer.half(topic, body, CHECK_IMMUNITY_TIME_IN_SECONDS=600) for body in bodies]


def halves_being_checked(producer, topic, bodies):
    """Returns at the moment at which a question arrives, which is when the shard begins to write that check."""
    numbers = [producer.half(topic, body) for body in bodies]
    producer.questions()  # The checks of these earlier questions may be written already.
    check(select.select([producer.socket], [], [], SECONDS)[0], "the producer is not asked")
    return numbers


def check_order(server, name, send_halves=unchecked_halves):
    """Commits are one-way, so only the order of the connection puts the messages in theirs."""
    producer, bodies = Producer(server, name, client=name).heartbeat(), [b"%d" % number for number in range(30)]
    for number in send_halves(producer, name, bodies):
        producer.end(number, one_way=True)
    member = Member(server, name, [name], f"{name}-member", start=FIRST)
    received = [one.body for one in member.consume(len(bodies), SECONDS)]
    same(sorted(received), sorted(bodies), f"the messages of {name}")
    same(received, bodies, f"the order of {name}")
    member.leave()


def check_all(context, server):
    server.ctl("topic", "create", "t")
    check_members(server)
    check_transactions(server)
    check_replies(server)
    with concurrent.futures.ThreadPoolExecutor(2 * LOOPS + 1) as pool:
        jobs = [pool.submit(check_order, server, f"ordered{number}") for number in range(2 * LOOPS)]
        for job in [pool.submit(check_loads, context, server), *jobs]:
            job.result()
    same(server.stop(), 0, "the server's exit code")


@case("loops: classic clients are dealt to all loops of a standalone server, and reach each other", gate=True)
def _(context):
    check_all(context, context.server(f"--server.loops={LOOPS}", *QUICK_CHECKS))


@case("loops: classic clients are dealt to all loops of a gateway and a broker, and reach each other", gate=True)
def _(context):
    cluster = ManyLoops(context, *QUICK_CHECKS, brokers=1)
    cluster.await_ready()
    check_all(context, cluster.registry)
    check_replies(cluster.brokers[0])


@case("loops: the commits of one connection keep their order while their transactions are being checked")
@known_limit("Commits overtake each other", r"^the order of checked\d+: got")
def _(context):
    server = context.server(f"--server.loops={LOOPS}", *QUICK_CHECKS)
    for number in range(40):  # A commit meets the write of its check in most rounds, but not in each.
        check_order(server, f"checked{number}", halves_being_checked)
