"""What all issuers share: a certificate, processes that end with the issuer, and calls over TLS."""

import contextlib
import json
import os
import pathlib
import signal
import ssl
import subprocess
import time
import urllib.parse
import urllib.request

from report import ROOT, Skip

INSTALLED = ROOT / "build" / "tools" / "issuers"
AUDIENCE = "fulmar"
START_SECONDS = 240


def openssl(*arguments, given=b""):
    return subprocess.run(["openssl", *map(str, arguments)], input=given, capture_output=True, check=True).stdout


def installed(path):
    if not (INSTALLED / "complete").exists():
        raise Skip("the issuers of tokens are not installed (tools/install-deps issuers)")
    return INSTALLED / path


class Issuer(contextlib.ExitStack):
    """Its certificate is its own authority, and suits any server on this machine."""

    def __init__(self, directory):
        super().__init__()
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)
        self.certificate, self.key = self.directory / "tls.crt", self.directory / "tls.key"
        openssl(
            *("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost"),
            *("-addext", "subjectAltName=IP:127.0.0.1", "-keyout", self.key, "-out", self.certificate),
        )
        self.url, self.processes = "", []

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def start(self):
        raise NotImplementedError

    def entry(self, *rules, **more):
        return {"url": self.url, "audience": AUDIENCE, "authority": str(self.certificate), "rules": rules, **more}

    def launch(self, name, *command, **environment):
        with open(self.directory.parent / f"{name}.log", "ab") as log:
            process = subprocess.Popen(
                list(map(str, command)),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, **environment},
                process_group=0,
            )
        self.processes.append(process)
        self.callback(process.wait)
        self.callback(lambda: process.poll() is None and os.killpg(process.pid, signal.SIGKILL))

    def call(self, url, *, form=None, body=None, token=None, method=None):
        """Returns the answer, as JSON if it is that."""
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        data = urllib.parse.urlencode(form).encode() if form else None
        if body is not None:
            data, headers["Content-Type"] = json.dumps(body).encode(), "application/json"
        trust = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.certificate))
        opener = urllib.request.build_opener(trust, urllib.request.ProxyHandler({}))
        with opener.open(urllib.request.Request(url, data, headers, method=method), timeout=60) as answer:
            text = answer.read().decode()
        return json.loads(text) if text.startswith(("{", "[")) else text

    def wait_for(self, url, token=None):
        deadline = time.monotonic() + START_SECONDS
        while True:
            with contextlib.suppress(OSError):
                return self.call(url, token=token)
            ended = [process.args[0] for process in self.processes if process.poll() is not None]
            assert not ended and time.monotonic() < deadline, f"{url} does not answer; ended: {ended}"
            time.sleep(0.2)
