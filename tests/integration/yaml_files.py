"""A file is used whole or refused with its line, and no error shows a secret."""

from harness import case, check, same, until

USAGE = 2


@case("yaml: a typo in the file of users shows its secret nowhere", gate=True)
def _(context):
    good = "anonymous: {admin: true}\nusers:\n"
    acl = context.write("acl.yaml", good)
    server = context.server(f"--security.acl={acl}")

    acl.write_text(good + "  billing: {secret:5d1f0a77c3aabb, pub: [invoices]}\n")

    until(lambda: "acl.yaml:3" in server.http("/healthz")[1], 30, "the line is named")
    server.ctl("support-bundle", context.dir / "bundle")
    for said in (server.http("/healthz"), server.text(), server.cluster(), (context.dir / "bundle").read_text()):
        check("5d1f0a77" not in str(said) and "a colon and a blank" in str(said), said)


@case("yaml: no part of a configuration is ignored", gate=True)
def _(context):
    for text, said in (
        ("logging.level: info\n---\nsecurity.acl: users.yaml\n", ":3: a second YAML document"),
        ("  logging.level: info\nsecurity.acl: users.yaml\n", ":2: a second YAML document"),
        ("{logging.level: info}\n, security.acl: users.yaml\n", ":2: "),
        ('server.data: "/data\nsecurity.acl: users.yaml\n', ":1: is not YAML: a quote"),
        ("security:\n  acl:\n", ":2: 'security.acl' has no value"),
        ("security:\n  acl: {}\n", ":2: 'security.acl' is a list or a map"),
        ("definitions:\n  auto_create_topics:\n", ":2: 'definitions.auto_create_topics' has no value"),
        ("archive: {database:postgresql://u:hush@h}\n", ":1: unknown key"),
    ):
        error = context.fulmar("config", "--check", "--config", context.write("f.yaml", text), status=USAGE)
        check(f"f.yaml{said}" in error and "hush" not in error, text, error)
    fine = "---\nbroker: {retention.time: 7d}\nserver:\n  advertise:\nbroker: {retention.bytes: 60Gi}\n---\n# end\n"
    values = context.fulmar("config", "--check", "--config", context.write("f.yaml", fine))
    check("time: 168h" in values and "bytes: 60GiB" in values, values)
    context.fulmar("config", "--check", "--config", context.write("f.yaml", values))


@case("yaml: apply and profiles refuse what they cannot use whole, before anything changes", gate=True)
def _(context):
    server = context.server()
    for rest, said in (
        ("---\ntopics: {b: {}}\n", ":4: a second YAML document"),
        ("topics: {b: {}}\n", ":3: this key is there twice"),
        ("  orders: fifo\n", ":3: expected a map such as {type: fifo}"),
        ("  orders:\n    type:fifo\n", ":4: expected a map"),
        ("  orders:\n    type:\n", ":4: 'type' needs a value"),
        ("  orders:\n\ttype: fifo\n", ":4: is not YAML: the line is indented with a tab"),
    ):
        error = server.ctl("apply", context.write("f.yaml", "topics:\n  a: {}\n" + rest), status=USAGE)
        check(f"f.yaml{said}" in error, rest, error)
    for empty in ("", "\ufeff# 主题\r\n\r\n", "---\n", "topics:\n", "{}"):
        error = server.ctl("apply", context.write("f.yaml", empty), status=USAGE)
        check("f.yaml:1: the file is empty" in error, empty, error)
    server.ctl("apply", context.write("f.yaml", server.ctl("export")))
    same(server.json("topic", "list"), [], "topics")

    server.ctl("apply", context.write("f.yaml", "topics:\n  a:\n  b: {message-ttl: 7d, max-bytes: 60Gi}\ngroups:\n"))
    topic = server.json("topic", "describe", "b")
    check(topic["messageTtlSeconds"] == 7 * 86400 and str(60 << 30) in str(topic), topic)

    profiles = {"FULMAR_PROFILES": context.write("p.yaml", "default: {output: json}\ndefault: {tls: true}\n")}
    done = context.run_program("fulmarctl", "-e", server.endpoint, "topic", "list", environment=profiles)
    check(done.returncode == USAGE and "p.yaml:2: " in done.stderr, done.stderr)


@case("yaml: sizes may have fractions and the decimal units of Kubernetes")
def _(context):
    def shown(size, status=0):
        file = context.write("sizes.yaml", f"broker:\n  retention:\n    bytes: {size}\n")
        return context.fulmar("config", "--check", "--config", file, status=status)

    for size, meant in (("1.5Gi", "1536MiB"), ("60G", "58593750KiB"), ("2.0000000001G", "2000000001")):
        check(meant in shown(size), size)
    for size in ("60GB", "900000000m", "900000000.5", "1.2.3G", ".Gi", "9223373T"):
        check("number of bytes" in shown(size, status=2), size)
