"""Rights that deny, and patterns that do not do what they seem to."""

import console_client
from classic_port import Connection
from harness import case, check, same, until

SECRET = console_client.SECRET
NOT_ALLOWED = 6
ROLES = f"""
roles:
  all: {{pub: ["*"], sub: ["*"], groups: ["*"], view: true, create: true}}
users:
  operator: {{secret: {SECRET}, admin: true, roles: [all]}}
"""


def write_users(context, rights):
    return context.write("users.yaml", f"{ROLES}  app: {{secret: {SECRET}, {rights}}}\n")


def as_user(context, name):
    return ["--access-key", name, "--secret-file", context.write("secret", SECRET)]


@case("denials: a denial wins over a role in every protocol, in searches, and in the lists of rights", gate=True)
def _(context):
    acl = write_users(context, "roles: [all], deny: {pub: [salaries], sub: [salaries], groups: [payroll]}")
    server = context.server(f"--security.acl={acl}", console_client.LISTEN)
    app, operator = as_user(context, "app"), as_user(context, "operator")
    for topic in ("orders", "salaries"):
        server.ctl("send", topic, f"of {topic}", "--key", "k", *operator)

    server.ctl("send", "orders", "x", *app)
    check("of orders" in server.ctl("receive", "orders", "--group", "billing", "--max", 32, *app), "another topic")
    server.ctl("send", "salaries", "x", *app, status=NOT_ALLOWED)
    server.ctl("receive", "salaries", "--group", "billing", *app, status=NOT_ALLOWED)
    server.ctl("receive", "orders", "--group", "payroll", *app, status=NOT_ALLOWED)
    server.ctl("receive", "%DLQ%payroll", "--group", "billing", *app, status=NOT_ALLOWED)
    header = {"producerGroup": "p", "queueId": "0", "sysFlag": "0", "bornTimestamp": "0", "flag": "0"}
    check("lacks the right 'pub'" in Connection(server).ask(10, b"x", user="app", topic="salaries", **header)[1])

    api = console_client.Api(server, "app")
    same(console_client.bodies(api("FindMessages", key="k")), ["of orders"], "a search in all topics")
    api("FindMessages", topic="salaries", key="k", status=403)
    same(server.json("cluster", "access", *app)["caller"]["user"]["pub"], ["*", "!salaries"])
    check("* !payroll" in server.ctl("acl", "show", acl), "acl show")
    server.ctl("acl", "ask", acl, "app", "--sub", "salaries", status=NOT_ALLOWED)
    check("rights_doubtful" not in server.text(), "a warning about a good file")


@case("denials: a failed message cannot be sent back as one of a topic that the user may not read", gate=True)
def _(context):
    users = {
        "app": "roles: [all], deny: {sub: [eu%salaries, eu%elsewhere]}",
        "plain": 'groups: ["*"], sub: [salaries, stock]',
        "spaced": 'groups: ["*"], sub: ["eu%*"]',
    }
    lines = "".join(f"  {name}: {{secret: {SECRET}, {rights}}}\n" for name, rights in users.items())
    server = context.server(f"--security.acl={context.write('users.yaml', ROLES + lines)}")
    operator = as_user(context, "operator")
    for topic in ("eu%salaries", "eu%orders", "stock"):
        server.ctl("topic", "create", topic, *operator)

    def send_back(user, topic):
        header = {"producerGroup": "p", "topic": "%RETRY%eu%billing", "reconsumeTimes": "1", "maxReconsumeTimes": "0"}
        return Connection(server).ask(10, b"x", user=user, properties=f"RETRY_TOPIC\1{topic}\2", **header)

    for user, topic in (("app", "salaries"), ("app", "eu%salaries"), ("app", "elsewhere"), ("plain", "salaries")):
        check("lacks the right 'sub'" in send_back(user, topic)[1], user, topic)
    for user, topic in (("app", "orders"), ("spaced", "eu%orders"), ("plain", "stock"), ("spaced", "stock")):
        same(send_back(user, topic), (0, ""), f"{user} in {topic}")
    letters = server.json("receive", "%DLQ%eu%billing", "--group", "reader", "--max", 9, *operator)
    origins = [letter["deadLetterOf"]["topic"] for letter in letters]
    same(origins, ["eu%orders", "eu%orders", "stock", "eu%stock"], "the topics of the copies")


@case("denials: what looks like one denies; acl show, doctor and the log report it and patterns in vain", gate=True)
def _(context):
    acl = write_users(context, 'pub: ["*", "!salaries", "wages=DENY", "orders=PUB|SUB"], create: true')
    server = context.server(f"--security.acl={acl}")
    app, operator = as_user(context, "app"), as_user(context, "operator")

    server.ctl("send", "orders", "x", *app)
    for topic in ("salaries", "wages"):
        server.ctl("send", topic, "x", *app, status=NOT_ALLOWED)
    for told in (server.run_ctl("acl", "show", acl).stderr, server.text()):
        for words in (":6: entry 2 of pub counts as a denial", ":6: entry 4 of pub can never match"):
            check(words in told, words, told)
    doctor = server.ctl("doctor", *operator)
    check("entry 2 of pub counts as a denial" in doctor and "(and 2 more)" in doctor, doctor)
    server.ctl("cluster", "status", *operator)

    write_users(context, 'pub: ["*"], deny: {pub: [salaries, wages]}')
    until(lambda: "file of users" not in server.ctl("doctor", *operator), 15, "the warning has gone")
