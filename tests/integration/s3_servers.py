"""Object storages of others on loopback, which check signatures, and a small client to look into them."""

import contextlib
import dataclasses
import hashlib
import hmac
import http.client
import json
import os
import shutil
import ssl
import subprocess
import time
import urllib.parse
import xml.etree.ElementTree

from harness import ROOT, START_SECONDS, Skip, check, free_address, until

USER, SECRET, REGION = "backup", "secret/+=", "us-east-1"
KEYS = {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": SECRET}


def environment_for(url):
    """Whatever this machine has set is emptied, so that a program can reach nothing but `url`."""
    inherited = {name: "" for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")}
    return (
        inherited
        | KEYS
        | {
            "AWS_ENDPOINT_URL": url,
            "AWS_ENDPOINT_URL_S3": url,
            "AWS_REGION": REGION,
            "AWS_SHARED_CREDENTIALS_FILE": "no-such-file",
        }
    )


def signed(method, path, query, body, headers, service):
    stamp, content = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
    headers = dict(sorted({**headers, "x-amz-content-sha256": content, "x-amz-date": stamp}.items()))
    names, scope = ";".join(headers), f"{stamp[:8]}/{REGION}/{service}/aws4_request"
    request = [method, path, query, *(f"{name}:{value}" for name, value in headers.items()), "", names, content]
    text = "\n".join(["AWS4-HMAC-SHA256", stamp, scope, hashlib.sha256("\n".join(request).encode()).hexdigest()])
    key = f"AWS4{SECRET}".encode()
    for part in [*scope.split("/"), text]:
        key = hmac.digest(key, part.encode(), "sha256")
    proof = f"Credential={USER}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {proof}"}


class Storage:
    """`environment` has the variables with which programs find it."""

    def __init__(self, folder, certificates):
        self.folder, self.certificates, self.address, self.process = folder, certificates, free_address(), None
        self.environment = environment_for(f"{'https' if certificates else 'http'}://{self.address}")

    def call(self, method, path, body=b"", query="", headers=(), service="s3"):
        if self.certificates:
            trust = ssl.create_default_context(cafile=self.certificates / "public.crt")
            connection = http.client.HTTPSConnection(self.address, timeout=60, context=trust)
        else:
            connection = http.client.HTTPConnection(self.address, timeout=60)
        with contextlib.closing(connection):
            headers = signed(method, path, query, body, {"host": self.address, **dict(headers)}, service)
            connection.request(method, f"{path}?{query}" if query else path, body, headers)
            answer = connection.getresponse()
            content = answer.read()
        if answer.status >= 300:
            raise OSError(f"{method} {path}: {answer.status} {content[:300]}")
        return content

    def makes_bucket(self):
        check(self.process.poll() is None, "the object storage has ended; see storage.log")
        try:
            self.call("PUT", "/backups")
        except OSError:
            return False
        return True

    def find(self, prefix, suffix=""):
        """The first thousand objects, in the order of their names."""
        page = self.call("GET", "/backups", query="list-type=2&prefix=" + urllib.parse.quote(prefix, safe=""))
        keys = [key.text for key in xml.etree.ElementTree.fromstring(page).findall(".//{*}Key")]
        return [Object(self, key) for key in sorted(keys) if key.endswith(suffix)]


@dataclasses.dataclass(frozen=True)
class Object:
    """One of the bucket `backups`, with the methods of a path."""

    storage: Storage
    key: str

    @property
    def name(self):
        return self.key.rpartition("/")[2]

    def exists(self):
        return self in self.storage.find(self.key)

    def read_bytes(self):
        return self.storage.call("GET", f"/backups/{self.key}")

    def write_bytes(self, content):
        self.storage.call("PUT", f"/backups/{self.key}", content)

    def unlink(self):
        self.storage.call("DELETE", f"/backups/{self.key}")


def minio(found):
    certificates = found.certificates or found.folder / "none"
    return ["minio", "server", "--address", found.address, "--certs-dir", certificates, found.folder / "data"], {
        "MINIO_ROOT_USER": USER,
        "MINIO_ROOT_PASSWORD": SECRET,
        "MINIO_DOMAIN": "localhost",
        "MINIO_BROWSER": "off",
        "MINIO_UPDATE": "off",
    }


def seaweedfs(found):
    user = {"name": USER, "credentials": [{"accessKey": USER, "secretKey": SECRET}], "actions": ["Admin"]}
    (found.folder / "users.json").write_text(json.dumps({"identities": [user]}))
    parts = ("master", "volume", "filer", "s3")
    addresses = {f"{part}.{port}": free_address() for part in parts for port in ("port", "port.grpc")}
    ports = [f"-{flag}={address.split(':')[1]}" for flag, address in (addresses | {"s3.port": found.address}).items()]
    local = ["-ip=127.0.0.1", "-master.telemetry=false", "-master.peers=none", "-s3.port.iceberg=0"]
    small = ["-master.volumeSizeLimitMB=64", "-volume.max=32", "-dir=."]
    return ["weed", "server", "-s3", "-s3.config=users.json", *local, *small, *ports], {}


@contextlib.contextmanager
def storage(context, folder=None, kind=minio, certificates=None):
    """With the bucket `backups`. `certificates`: a folder with public.crt and private.key, for TLS."""
    context.check_outside_gate("a real object storage")
    found = Storage(folder or context.dir / "objects", certificates)
    found.folder.mkdir(exist_ok=True)
    (name, *arguments), variables = kind(found)
    program = shutil.which(name, path=f"{ROOT}/build/tools/s3/bin:{os.environ['PATH']}")
    if not program:
        raise Skip(f"no {name} to test with: tools/install-deps s3")
    variables |= {"HOME": found.folder, "PATH": os.defpath}
    with (
        open(context.dir / "storage.log", "wb") as log,
        subprocess.Popen([program, *arguments], stdout=log, stderr=log, env=variables, cwd=found.folder) as process,
    ):
        found.process = process
        try:
            until(found.makes_bucket, 2 * START_SECONDS, "the object storage answers")
            yield found
        finally:
            process.kill()
