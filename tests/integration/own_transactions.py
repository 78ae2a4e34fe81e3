"""With users, a transaction is the business of the user who has begun it."""

import signal
import time

from classic_port import NO_PERMISSION, SUCCESS
from classic_producer import COMMIT, ROLLBACK, Producer
from harness import case, check, same, until
from message_client import HTTP, Caller, http_of
from replicas import Cluster
from user_calls import User, users_flag

USERS = {"ada": "pub: [t]", "bob": "pub: [t]"}
QUICK = ["--broker.transaction.first_check=1s", "--broker.transaction.check_interval=1s"]
QUIET_SECONDS = 4  # in which a producer who may be asked is asked several times
QUESTION = "recoverOrphanedTransactionCommand"


def begin(server, user):
    request = {"topic": "t", "transactional": True, "messages": [{"body": "x"}]}
    return Caller(http_of(server), user, {"x-mq-client-id": "sender"})("send", **request)["results"][0]["transactionId"]


def produce(user):
    return user.settings(clientType="PRODUCER", publishing={"topics": [{"name": "t"}]})


def checks(server):
    return [one["checks"] for one in server.json("transaction", "list")]


def check_only_owner_is_asked(server):
    """A stranger who calls themselves as the sender did is the hardest case."""
    with produce(User(server, "bob", client="sender")) as stranger:
        stranger.await_text("settings")
        time.sleep(QUIET_SECONDS)
        same(checks(server), [0], "questions that have counted")
        with produce(User(server, "ada", client="successor")) as successor:
            check(QUESTION in successor.await_text(QUESTION), "the user's other producer is asked")
        check(QUESTION not in str(stranger.answers), "another user was asked")


@case("own transactions: only producers of the same user are asked, also after a restart", gate=True)
def _(context):
    server = context.server(users_flag(context, **USERS), HTTP, *QUICK)
    server.ctl("topic", "create", "t", "--type", "transaction")
    begin(server, "ada")
    server.stop(signal.SIGKILL)
    server.start()

    check_only_owner_is_asked(server)


@case("own transactions: a new leader asks only producers of the same user")
def _(context):
    users = users_flag(context, **USERS)
    cluster = Cluster(context, users, *QUICK, registry_flags=[users, HTTP])
    cluster.await_ready()
    cluster.ctl("topic", "create", "t", "--type", "transaction")
    begin(cluster.registry, "ada")
    cluster.lead_with((cluster.leader() + 1) % 3)

    check_only_owner_is_asked(cluster.registry)


@case("own transactions: the same holds in a classic producer group, and after the index was built again")
def _(context):
    server = context.server(users_flag(context, **USERS), *QUICK)
    server.ctl("topic", "create", "t")
    number = Producer(server, user="ada").half("t", b"x")
    server.stop()
    context.fulmar("index", "rebuild", "--data", server.data)
    server.start()
    stranger = Producer(server, user="bob").heartbeat()
    time.sleep(QUIET_SECONDS)
    same(checks(server), [0], "questions that have counted")

    successor = Producer(server, user="ada").heartbeat()

    same(until(successor.questions, 20, "the user's other producer is asked")[0], number)
    same(stranger.questions(), [])
    same([stranger.end(number, how) for how in (COMMIT, ROLLBACK)], [NO_PERMISSION] * 2)
    same(successor.end(number, COMMIT), SUCCESS)


@case("own transactions: only their user or an administrator ends them", gate=True)
def _(context):
    server = context.server(users_flag(context, **USERS), HTTP)
    server.ctl("topic", "create", "t", "--type", "transaction")
    first, second = begin(server, "ada"), begin(server, "ada")

    for commit in (True, False):
        refusal = User(server, "bob").http("end-transaction", topic="t", transactionId=first, commit=commit)
        check(refusal.startswith("403") and "another user" in refusal, refusal)
    same(len(checks(server)), 2)

    Caller(http_of(server), "ada")("end-transaction", topic="t", transactionId=first, commit=True)
    server.ctl("transaction", "commit", second)
    same(len(server.receive("t", "g", 2)), 2)


@case("own transactions: one without a user is everybody's, and so are all once the users are gone")
def _(context):
    users = users_flag(context, **USERS)
    for before, user, after in (([], None, [users]), ([users], None, [users]), ([users], "ada", [])):
        server = context.server(*before, HTTP)
        server.ctl("topic", "create", "t", "--type", "transaction")
        its_id = begin(server, user)
        server.stop()
        server.flags = [*after, HTTP]
        server.start()

        with produce(User(server, "bob")) as other:
            check(QUESTION in other.await_text(QUESTION), before, user, after)
        Caller(http_of(server), "bob")("end-transaction", topic="t", transactionId=its_id, commit=True)


@case("own transactions: health reports one that waits while only another user's producer is there")
def _(context):
    server = context.server(users_flag(context, **USERS), HTTP, *QUICK)
    server.ctl("topic", "create", "t", "--type", "transaction")
    with produce(User(server, "bob")):
        begin(server, "ada")

        until(lambda: "Transactions stay open" in server.run_ctl("cluster", "health").stdout, 90, "a notice")
        same(checks(server), [0])
