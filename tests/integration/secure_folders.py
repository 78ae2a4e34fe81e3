"""`fulmar secure FOLDER`: what it makes, what a second run changes, and who accepts its certificates."""

import fcntl
import itertools
import os
import re
import shutil
import socket
import ssl
import stat
import subprocess

from harness import SMALL_SEGMENTS, Server, Skip, case, check, free_address, port_of, same, until

THREE = ("10.0.0.5", "10.0.0.6", "10.0.0.7")
SECONDS = 90


class Configured(Server):
    """A server that gets its addresses from its configuration."""

    def __init__(self, context, *words, before=()):
        super().__init__(context)
        self.words, self.before = words, before

    def command(self):
        return [*self.before, self.context.bin / "fulmar", *self.words, *SMALL_SEGMENTS]


def secure(context, *arguments, **options):
    return context.fulmar("secure", "cluster", *arguments, **options)


def files_of(context):
    folder = context.dir / "cluster"
    return {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}


def changed(context, before):
    return sorted(name for name, text in files_of(context).items() if before.get(name) != text)


def append(path, text):
    path.write_text(path.read_text() + text)


def start_single(context, *options):
    """Returns the server, which runs from the operator's folder, and its port."""
    address = free_address()
    secure(context, address, *options)
    words = ["standalone", "--config", "cluster/machines/127.0.0.1/fulmar.yaml", "--data=data", "--metrics="]
    return Configured(context, *words).start(), port_of(address)


def ctl(context, *arguments):
    return context.run_program("fulmarctl", *arguments, environment={"FULMAR_PROFILES": "cluster/profiles.yaml"})


def served_certificate(context, port, name="localhost"):
    """Python's default checks are the strict ones."""
    trust = ssl.create_default_context(cafile=context.dir / "cluster/ca.crt")
    with socket.create_connection(("127.0.0.1", port)) as line, trust.wrap_socket(line, server_hostname=name) as tls:
        return ssl.DER_cert_to_PEM_cert(tls.getpeercert(binary_form=True))


def check_modes(context):
    folder = context.dir / "cluster"
    found = {
        re.sub(r"10\.0\.0\.\d", "M", str(path.relative_to(folder))) + f" {stat.S_IMODE(path.stat().st_mode):o}"
        for path in (folder, *folder.rglob("*"))
    }
    private = [".lock", "acl.yaml", "admin.secret", "app.secret", "ca.key", "machines.yaml", "profiles.yaml"]
    of_machine = ["acl.yaml 640", "ca.crt 644", "fulmar.yaml 644", "tls.crt 644", "tls.key 640"]
    wanted = {". 700", "ca.crt 644", "machines 700", "machines/M 750"}
    same(found, wanted | {f"{name} 600" for name in private} | {f"machines/M/{one}" for one in of_machine})


@case("secure: only the operator can read the folder, and a machine gets no key but its own", gate=True)
def _(context):
    command = ["sh", "-c", 'umask 0 && exec "$@"', "sh", context.bin / "fulmar", "secure", "cluster", *THREE]

    said = subprocess.check_output(command, cwd=context.dir, text=True)

    check_modes(context)
    files = files_of(context)
    keys = [text for text in files.values() if "PRIVATE KEY" in text]
    same(len(set(keys)), len(keys), "different keys")
    secrets = re.findall(r"secret: '(\w{40})'", files["acl.yaml"])
    check(len(set(secrets)) == 3 and not any(secret in said for secret in secrets), "the secrets")


@case("secure: a second run changes no secret and no edited file, and hands out edited users", gate=True)
def _(context):
    secure(context, *THREE)
    first, folder = files_of(context), context.dir / "cluster"
    for again in ((), THREE[::-1]):
        same((secure(context, *again), changed(context, first)), ("No machine needs new files.\n", []))

    append(folder / "acl.yaml", context.run_program("fulmarctl", "acl", "new-user", "billing", "--pub=a").stdout)
    for name in ("machines/10.0.0.5/fulmar.yaml", "machines/10.0.0.6/acl.yaml", "profiles.yaml"):
        append(folder / name, "# mine\n")
    edited = files_of(context)
    said = secure(context, "10.0.0.8")

    old = [name for name in changed(context, edited) if "10.0.0.8" not in name]
    copies = ["10.0.0.5/acl.yaml", "10.0.0.6/fulmar.yaml", "10.0.0.7/acl.yaml", "10.0.0.7/fulmar.yaml"]
    same(old, ["machines.yaml", *(f"machines/{name}" for name in copies)])
    check(all("billing" in files_of(context)[f"machines/10.0.0.{n}/acl.yaml"] for n in (5, 7, 8)), "the new user")
    check("machines/10.0.0.6/acl.yaml was edited" in said and "scp -p cluster/machines/$m/acl.yaml " in said, said)


@case(
    "secure: the steps to a new authority go only in their order, can be repeated, and keep other authorities",
    gate=True,
)
def _(context):
    context.fulmar("secure", "other", THREE[0])
    other, trusted = (context.dir / "other/ca.crt").read_text(), "machines/10.0.0.5/ca.crt"
    check("no authority to replace" in secure(context, "--authority=add", status=1), "an empty folder")
    secure(context, *THREE[:2])
    append(context.dir / "cluster" / trusted, other)
    first = files_of(context)

    for wrong, step in (("switch", "add"), ("drop", "switch"), ("add", "drop")):
        before = files_of(context)
        check(f"--authority {step}" in secure(context, "--authority", wrong, status=1), "the next step")
        same(changed(context, before), [], "after a refusal")
        said, after = secure(context, "--authority", step), files_of(context)
        if step != "drop":
            same(
                (secure(context, "--authority", step).splitlines()[-1], files_of(context)),
                (said.splitlines()[-1], after),
            )

    check_modes(context)
    last = files_of(context)
    same(last[trusted], other + last["ca.crt"], "what the machine trusts")
    same([name for name in first if name.endswith((".key", ".crt")) and first[name] == last[name]], [], "unchanged")
    same(secure(context, "--renew").count("Renewed"), 2, "certificates that the new authority renews")


@case("secure: a run that is killed before any of its files is finished by the next one")
def _(context):
    if not shutil.which("strace"):
        raise Skip("strace is not installed")
    calls = "?rename,?renameat,?renameat2"
    for number in itertools.count(1):
        killer = ["strace", "-o", os.devnull, "-e", f"inject={calls}:signal=KILL:when={number}"]
        command = [*killer, context.bin / "fulmar", "secure", "cluster", *THREE[:2]]
        if subprocess.run(command, cwd=context.dir, capture_output=True, check=False).returncode == 0:
            return check(number > 16, f"only {number} runs were killed")
        left = {name: text for name, text in files_of(context).items() if ".draft" not in name}

        said = secure(context, *THREE[:2])

        check("for m in 10.0.0.5 10.0.0.6; do ssh" in said, said)
        same([name for name in changed(context, left) if name in left], [], f"changed after kill {number}")
        check_modes(context)
        same(secure(context), "No machine needs new files.\n", "all fits together")
        verify = ["openssl", "verify", "-CAfile", "ca.crt", *(f"machines/{host}/tls.crt" for host in THREE[:2])]
        subprocess.run(verify, cwd=context.dir / "cluster", check=True, capture_output=True)
        shutil.rmtree(context.dir / "cluster")


@case("secure: a single server admits its two users over TLS, and takes a renewed certificate as it runs", gate=True)
def _(context):
    server, port = start_single(context)
    same(ctl(context, "--profile=app", "send", "orders", "boots").returncode, 0, "the application sends")
    check("boots" in ctl(context, "--profile=app", "receive", "orders", "--group=g", "--ack").stdout, "it receives")
    same([ctl(context, f"--profile={one}", "topic", "list").returncode for one in ("default", "app")], [0, 6])
    same(server.run_ctl("--tls", "--ca", context.dir / "cluster/ca.crt", "send", "orders", "x").returncode, 6)
    same(ctl(context, "--tls=false", "--timeout=2s", "topic", "list").returncode, 5, "in plaintext")

    for option in ("--renew", "--name=Messages.example"):
        before = files_of(context)
        secure(context, option)
        name = "machines/127.0.0.1/tls.crt"
        same([one for one in changed(context, before) if one != "machines.yaml"], [name])
        renewed = files_of(context)[name]
        until(lambda new=renewed: served_certificate(context, port) == new, SECONDS, "it is in use")

    served_certificate(context, port, "messages.example")
    same(ctl(context, "cluster", "check").returncode, 0, "the server goes on")


VERIFIERS = {
    "verify.js": """
const options = {port: process.argv[2], host: "127.0.0.1", servername: "localhost", ALPNProtocols: ["h2"]};
const line = require("tls").connect({...options, ca: require("fs").readFileSync(process.argv[3])}, () => line.destroy());
""",
    "verify.go": """package main
import ("crypto/tls"; "crypto/x509"; "os")
func main() {
  roots := x509.NewCertPool()
  pem, _ := os.ReadFile(os.Args[2])
  roots.AppendCertsFromPEM(pem)
  if _, err := tls.Dial("tcp4", "localhost:"+os.Args[1], &tls.Config{RootCAs: roots}); err != nil { panic(err) }
}
""",
    "Verify.java": """import javax.net.ssl.*;
void main(String[] args) throws Exception {
  var roots = KeyStore.getInstance("PKCS12");
  roots.load(null, null);
  var factory = java.security.cert.CertificateFactory.getInstance("X.509");
  roots.setCertificateEntry("ca", factory.generateCertificate(new FileInputStream(args[1])));
  var trust = TrustManagerFactory.getInstance("PKIX");
  trust.init(roots);
  var tls = SSLContext.getInstance("TLS");
  tls.init(null, trust.getTrustManagers(), null);
  var line = (SSLSocket) tls.getSocketFactory().createSocket("localhost", Integer.parseInt(args[0]));
  var parameters = line.getSSLParameters();
  parameters.setEndpointIdentificationAlgorithm("HTTPS");
  line.setSSLParameters(parameters);
  line.startHandshake();
}
""",
}


@case("secure: Node.js, Go, Java, curl and OpenSSL's strict checks accept the certificate, only with its authority")
def _(context):
    if missing := [tool for tool in ("node", "go", "java", "curl", "openssl") if not shutil.which(tool)]:
        raise Skip(f"not installed: {missing}")
    _, port = start_single(context)
    context.fulmar("secure", "other", "127.0.0.1")
    for name, text in VERIFIERS.items():
        context.write(name, text)
    strict = "openssl verify -x509_strict -check_ss_sig -auth_level 3 -CAfile $1"
    commands = [
        f"{runner} {name} {port} $1" for runner, name in zip(("node", "go run", "java"), VERIFIERS, strict=True)
    ]
    commands.append(f"curl --noproxy '*' --cacert $1 --data '' https://127.0.0.1:{port}/")
    commands += [f"{strict} -purpose {use} cluster/machines/127.0.0.1/tls.crt" for use in ("sslserver", "sslclient")]

    for command, authority in itertools.product(commands, ("cluster", "other")):
        words = ["sh", "-c", command, "sh", f"{authority}/ca.crt"]
        done = subprocess.run(words, cwd=context.dir, capture_output=True, text=True, timeout=300, check=False)

        same(done.returncode == 0, authority == "cluster", f"{command} with {authority}: {done.stderr}")


@case("secure: a user in the environment overrides the profile's, with the secret", gate=True)
def _(context):
    start_single(context)
    user = {"FULMAR_ACCESS_KEY": "app", "FULMAR_SECRET": (context.dir / "cluster/app.secret").read_text()}
    variables = {"FULMAR_PROFILES": "cluster/profiles.yaml", **user}

    same(context.run_program("fulmarctl", "send", "t", "x", environment=variables).stderr, "")
    refused = context.run_program("fulmarctl", "topic", "delete", "t", environment=variables).stderr
    check("user 'app' lacks" in refused and "--force" not in refused, refused)


@case("secure: bad input and a damaged folder are named, and change nothing", gate=True)
def _(context):
    for arguments, cause in (
        ([], "FOLDER is required"),
        (THREE, "the folder comes before the machines"),
        (["cluster", "10.0.0.256"], "neither a host name nor an IP address"),
        (["cluster", "../up"], "neither a host name nor an IP address"),
        (["cluster", "a", "--name=b,IP:10.0.0.1"], "neither a host name nor an IP address"),
        (["cluster", "0.0.0.0"], "no address at which others can reach"),
        (["cluster", "a:1", "a:2"], "has the host of a:1"),
        (["cluster", "a", "localhost"], "only one of them is on loopback"),
        (["cluster", "--days=0"], "--days"),
    ):
        check(cause in context.fulmar("secure", *arguments, status=2), arguments)
    same(list(context.dir.iterdir()), [], "what is left")

    secure(context, *THREE)
    whole, folder = files_of(context), context.dir / "cluster"
    check("no such machine" in secure(context, "10.0.0.8", "--replace=10.0.0.9", status=2), "an unknown machine")
    for name, text, status in (
        ("acl.yaml", None, 1),
        ("ca.crt", None, 1),
        ("ca.key", None, 1),
        ("acl.yaml", "users: [", 2),
        ("ca.key", "damaged", 2),
        ("machines.yaml", "machines: 3", 2),
    ):
        (folder / name).unlink()
        if text:
            (folder / name).write_text(text)
        before = files_of(context)
        check(f"cluster/{name}" in secure(context, "10.0.0.8", status=status), name)
        same(changed(context, before), [], f"after the loss of {name}")
        (folder / name).write_text(whole[name])
    with open(folder / ".lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        check("held by another process" in secure(context, status=1), "two runs at once")
    folder.chmod(0o777)
    check("everybody may write" in secure(context, status=1), "an open folder")
