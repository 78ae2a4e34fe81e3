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


def numbers_of(signature, size):
    """The two numbers of an elliptic signature in DER, as a token has them."""
    lines = openssl("asn1parse", "-inform", "DER", given=signature).decode().splitlines()
    return b"".join(int(line.rsplit(":", 1)[1], 16).to_bytes(size) for line in lines if "INTEGER" in line)


class OwnIssuer(Issuer):
    """`algorithm`: RS or PS with any hash, ES256 or ES384. `path` follows the host in its url."""

    def __init__(self, directory, algorithm="RS256", path=""):
        super().__init__(directory)
        self.algorithm, self.path, self.origin = algorithm, path, ""
        self.published, self.asked, self.is_away = [], [], False
        self.keys, self.signing = 0, ""

    def start(self):
        issuer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def respond(self):
                issuer.asked.append(self.path)
                status, value, headers = (503, {}, {}) if issuer.is_away else issuer.answer(self)
                body = json.dumps(value).encode()
                self.send_response(status)
                for name, text in {"Content-Type": "application/json", "Content-Length": len(body), **headers}.items():
                    self.send_header(name, str(text))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_POST = do_PUT = respond

            def log_message(self, *_):
                pass

        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.certificate, self.key)
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        self.origin = f"https://127.0.0.1:{server.server_port}"
        self.url = self.origin + self.path
        self.rotate()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)

    def discovery(self):
        return {"issuer": self.url, "jwks_uri": f"{self.origin}/keys"}

    def answer(self, request):
        """Returns the status, the body as JSON, and more headers."""
        if request.path == "/keys":
            return 200, {"keys": self.published}, {}
        if request.path == self.path.removesuffix("/") + "/.well-known/openid-configuration":
            return 200, self.discovery(), {}
        return 404, {}, {}

    def rotate(self):
        """Publishes a new key, and signs with it from now on."""
        self.keys += 1
        name = f"key-{self.keys}"
        file = self.directory / name
        if self.algorithm.startswith("ES"):
            curve, size = f"P-{self.algorithm[2:]}", int(self.algorithm[2:]) // 8
            openssl("genpkey", "-algorithm", "EC", "-pkeyopt", f"ec_paramgen_curve:{curve}", "-out", file)
            point = openssl("pkey", "-in", file, "-pubout", "-outform", "DER")[-2 * size :]
            key = {"kty": "EC", "crv": curve, "x": encoded(point[:size]).decode(), "y": encoded(point[size:]).decode()}
        else:
            openssl("genrsa", "-out", file, 2048)
            modulus = bytes.fromhex(openssl("rsa", "-in", file, "-noout", "-modulus").decode()[8:])
            key = {"kty": "RSA", "n": encoded(modulus).decode(), "e": "AQAB"}
        self.published.append({"kid": name, **key})
        self.signing = name

    def token(self, sub="app", seconds=3600, header=None, **claims):
        """The server takes it for so many seconds. A claim that is None is left out."""
        key, kind, bits = self.signing, self.algorithm[:2], int(self.algorithm[2:])
        claims = {"iss": self.url, "aud": AUDIENCE, "sub": sub, "exp": time.time() + seconds - CLOCK_SKEW, **claims}
        claims = {name: value for name, value in claims.items() if value is not None}
        text = encoded({"alg": self.algorithm, "kid": key, **(header or {})}) + b"." + encoded(claims)
        padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] if kind == "PS" else []
        signature = openssl("dgst", f"-sha{bits}", "-sign", self.directory / key, *padding, given=text)
        return (text + b"." + encoded(numbers_of(signature, bits // 8) if kind == "ES" else signature)).decode()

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
