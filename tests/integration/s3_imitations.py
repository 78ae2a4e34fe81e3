"""Imitations of object storages, in memory. They check the key's id, but no signature; s3_servers.py does that."""

import contextlib
import http.server
import re
import threading
import urllib.parse
from xml.sax.saxutils import escape

from s3_servers import USER, environment_for


def element(name, *content):
    return f"<{name}>{''.join(content)}</{name}>"


def error(status, code):
    return status, element("Error", element("Code", code), element("Message", "refused")).encode(), {}


class Bucket(contextlib.ExitStack):
    """The bucket `backups`, as Amazon documents it."""

    page_names = 1000

    def __init__(self):
        super().__init__()
        self.objects, self.parts, self.environment = {}, {}, {}

    def __enter__(self):
        bucket, lock = self, threading.Lock()

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def respond(self):
                body = self.rfile.read(int(self.headers["Content-Length"] or 0))
                with lock:
                    status, content, headers = bucket.answer(self, body)
                self.send_response_only(status)
                for name, value in {"Content-Length": len(content), "ETag": '"tag"', **headers}.items():
                    self.send_header(name, str(value))
                self.end_headers()
                self.wfile.write(b"" if self.command == "HEAD" else content)

            do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = respond

        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)
        self.environment = environment_for(f"http://127.0.0.1:{server.server_port}")
        return self

    def answer(self, request, body):
        """Returns the status, the body, and more headers."""
        path, _, query = request.path.partition("?")
        bucket, _, key = urllib.parse.unquote(path).removeprefix("/").partition("/")
        if f"Credential={USER}/" not in (request.headers["Authorization"] or ""):
            return error(403, "InvalidAccessKeyId")
        if bucket != "backups":
            return error(404, "NoSuchBucket")
        query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
        if request.command in ("PUT", "POST"):
            return self.write(key, query, body)
        if request.command == "DELETE":
            return self.delete(key)
        if not key:
            return 200, self.list_page(query).encode(), {}
        if key not in self.objects:
            return error(404, "NoSuchKey")
        if asked := re.fullmatch(r"bytes=(\d+)-(\d+)", request.headers["Range"] or ""):
            return self.read(self.objects[key], int(asked[1]), int(asked[2]))
        return 200, self.objects[key], {}

    def write(self, key, query, body):
        result = ""
        if "uploads" in query:
            self.parts[key], result = {}, element("InitiateMultipartUploadResult", element("UploadId", "1"))
        elif "partNumber" in query:
            self.parts[key][int(query["partNumber"])] = body
        elif "uploadId" in query:
            self.objects[key] = b"".join(part for _, part in sorted(self.parts.pop(key).items()))
            result = element("CompleteMultipartUploadResult")
        else:
            self.objects[key] = body
        return 200, result.encode(), {}

    def delete(self, key):
        self.objects.pop(key, None)
        return 204, b"", {}

    def read(self, content, first, last):
        if first >= len(content):
            return error(416, "InvalidRange")
        last = min(last, len(content) - 1)
        return 206, content[first : last + 1], {"Content-Range": f"bytes {first}-{last}/{len(content)}"}

    def list_page(self, query):
        prefix, after = query["prefix"], self.place_in(query)
        below = ("".join(key[len(prefix) :].partition("/")[:2]) for key in self.objects if key.startswith(prefix))
        names = sorted({prefix + name for name in below if prefix + name > after})
        page = names[: min(self.page_names, int(query.get("max-keys", 1000)))]
        rows = [
            element("CommonPrefixes", element("Prefix", escape(name)))
            if name.endswith("/")
            else element("Contents", element("Key", escape(name)))
            for name in page
        ]
        end = [element("IsTruncated", "true"), self.place_after(page[-1])] if page != names else []
        return element("ListBucketResult", *(end or [element("IsTruncated", "false")]), *rows)

    def place_in(self, query):
        return query.get("continuation-token") or query.get("start-after", "")

    def place_after(self, name):
        return element("NextContinuationToken", escape(name))


class AlibabaOss(Bucket):
    """It ignores a range that goes beyond the object's end, and sends the whole object with status 200."""

    def read(self, content, first, last):
        return super().read(content, first, last) if last < len(content) else (200, content, {})


class WithoutTokens(Bucket):
    """It cuts a list off without a token for the rest."""

    page_names = 2

    def place_after(self, name):
        return ""


class WithMarkers(WithoutTokens):
    """It knows only the first version of the call for lists."""

    def place_in(self, query):
        return query.get("marker", "")

    def place_after(self, name):
        return element("NextMarker", escape(name))


class WithOnePage(Bucket):
    """It gives only the first page of any list."""

    def place_in(self, query):
        return ""

    def place_after(self, name):
        return ""


class WithWrongRanges(Bucket):
    """Each range begins at the object's first byte."""

    def read(self, content, first, last):
        return super().read(content, 0, last - first)


class BehindFirewall(Bucket):
    """It refuses requests without a User-Agent."""

    def answer(self, request, body):
        return super().answer(request, body) if request.headers["User-Agent"] else error(403, "Blocked")


class FailingOnParts(Bucket):
    """Fails all requests once the upload of a large object has begun."""

    def answer(self, request, body):
        return error(503, "ServiceUnavailable") if self.parts else super().answer(request, body)


class WithoutDeleting(Bucket):
    def delete(self, key):
        return error(403, "AccessDenied")
