"""An issuer that signs whatever a test asks for."""

import base64
import http.server
import json
import ssl
import threading
import time

from issuers.base import AUDIENCE, Issuer, openssl

CLOCK_SKEW = 30  # seconds for which the server takes a token after its end


def encoded(value):
    return base64.urlsafe_b64encode(value if isinstance(value, bytes) else json.dumps(value).encode()).rstrip(b"=")


class OwnIssuer(Issuer):
    def __init__(self, directory):
        super().__init__(directory)
        self.published, self.asked, self.is_away = [], [], False
        self.keys, self.signing = 0, ""

    def start(self):
        issuer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                issuer.asked.append(self.path)
                discovery = {"issuer": issuer.url, "jwks_uri": f"{issuer.url}/keys"}
                body = json.dumps({"keys": issuer.published} if self.path == "/keys" else discovery).encode()
                self.send_response(503 if issuer.is_away else 200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.certificate, self.key)
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        self.url = f"https://127.0.0.1:{server.server_port}"
        self.rotate()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)

    def rotate(self):
        """Publishes a new key, and signs with it from now on."""
        self.keys += 1
        name = f"key-{self.keys}"
        openssl("genrsa", "-out", self.directory / name, 2048)
        modulus = bytes.fromhex(openssl("rsa", "-in", self.directory / name, "-noout", "-modulus").decode()[8:])
        self.published.append({"kty": "RSA", "kid": name, "n": encoded(modulus).decode(), "e": "AQAB"})
        self.signing = name

    def token(self, sub="app", seconds=3600, header=None, **claims):
        """The server takes it for so many seconds."""
        key = self.signing
        claims = {"iss": self.url, "aud": AUDIENCE, "sub": sub, "exp": time.time() + seconds - CLOCK_SKEW, **claims}
        text = encoded({"alg": "RS256", "kid": key, **(header or {})}) + b"." + encoded(claims)
        return (text + b"." + encoded(openssl("dgst", "-sha256", "-sign", self.directory / key, given=text))).decode()

    def keep_renewing(self, file, seconds):
        """Until the issuer ends, the file has a token of so many seconds, which is at most a second old."""

        def renew():
            file.with_suffix(".next").write_text(self.token(seconds=seconds))
            file.with_suffix(".next").replace(file)

        def go_on():
            while not over.wait(1):
                renew()

        renew()
        over, thread = threading.Event(), threading.Thread(target=go_on)
        thread.start()
        self.callback(thread.join)
        self.callback(over.set)
        return file
