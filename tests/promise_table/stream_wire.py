"""Calls of fulmar.stream.v1, each on a connection of its own. Messages are those of grpc_wire."""

import collections
import ctypes
import select
import socket
import struct
import time
import urllib.parse
import uuid

import harness  # noqa: F401  (it makes `health` importable)
from health import ACK, DATA, END_HEADERS, END_STREAM, HEADERS, PING, RST_STREAM, SETTINGS, frame, text

from promise_table.grpc_wire import INITIAL_WINDOW_SIZE, WINDOW, WINDOW_UPDATE, decode, encode

OK, CANCELLED, INVALID_ARGUMENT, NOT_FOUND, RESOURCE_EXHAUSTED = 0, 1, 3, 5, 8
UNIMPLEMENTED, UNAVAILABLE, UNAUTHENTICATED = 12, 14, 16
DONE, RETRY, DEAD_LETTER, KEEP = range(4)
FIRST_WINDOW, FRAME_BYTES = 65535, 16384

End = collections.namedtuple("End", "status code text")  # gRPC's status, and the protocol's code or 0


class _Field(ctypes.Structure):
    _fields_ = (("name", ctypes.c_char_p), ("value", ctypes.c_char_p), ("rest", ctypes.c_size_t * 3))


def _decode_headers(blocks):
    """All header blocks of a connection, by libnghttp2."""
    library, inflater, fields = ctypes.CDLL("libnghttp2.so.14"), ctypes.c_void_p(), {}
    final, emit = 1, 2
    library.nghttp2_hd_inflate_new(ctypes.byref(inflater))
    for block in blocks:
        field, flags, rest = _Field(), ctypes.c_int(), block
        while not flags.value & final:
            used = library.nghttp2_hd_inflate_hd2(
                inflater, ctypes.byref(field), ctypes.byref(flags), rest, ctypes.c_size_t(len(rest)), 1
            )
            assert used >= 0, block
            if flags.value & emit:
                fields[field.name.decode()] = field.value.decode()
            rest = rest[used:]
        library.nghttp2_hd_inflate_end_headers(inflater)
    library.nghttp2_hd_inflate_del(inflater)
    return fields


class Stream:
    """`window`: so many bytes may arrive before grant(). `end` is set when the server has ended the call."""

    def __init__(self, endpoint, method, metadata=(), window=WINDOW):
        host, port = endpoint.split(":")
        self._socket = socket.create_connection((host, int(port)), timeout=60)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input, self._data, self._blocks, self.end = bytearray(), bytearray(), [], None
        self.trailers = {}
        self._room = [FIRST_WINDOW, FIRST_WINDOW]  # to send: on the connection, and on the stream
        headers = {
            ":method": "POST",
            ":scheme": "http",
            ":authority": endpoint,
            ":path": method if method.startswith("/") else "/fulmar.stream.v1.StreamService/" + method,
            "content-type": "application/grpc",
            "x-mq-client-id": uuid.uuid4().hex,
            **dict(metadata),
        }
        self._socket.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, window))
            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW))
            + frame(
                HEADERS, END_HEADERS, 1, b"".join(b"\0" + text(name) + text(value) for name, value in headers.items())
            )
        )

    def send(self, *requests, seconds=60):
        """False: the server has taken nothing more for `seconds`."""
        bodies = (one if isinstance(one, bytes) else encode(one) for one in requests)
        rest = memoryview(b"".join(struct.pack(">xI", len(body)) + body for body in bodies))
        while rest and not self.end:
            if size := min(len(rest), FRAME_BYTES, *self._room):
                self._write(frame(DATA, 0, 1, bytes(rest[:size])))
                rest, self._room = rest[size:], [room - size for room in self._room]
            elif not self._read(seconds):
                return False
        return True

    def receive(self, seconds=60):
        """The next response; None after the end, or when none has come in time."""
        deadline = time.monotonic() + seconds
        while len(self._data) < (end := 5 + int.from_bytes(self._data[1:5], "big")):
            if self.end or not self._read(max(0, deadline - time.monotonic())):
                return None
        response = decode(bytes(self._data[5:end]))
        del self._data[:end]
        return response

    def grant(self):
        self._write(frame(WINDOW_UPDATE, 0, 1, struct.pack(">I", WINDOW)))

    def finish(self):
        """Closes the client's side, and returns the remaining responses."""
        self._write(frame(DATA, END_STREAM, 1, b""))
        responses = list(iter(self.receive, None))
        self.drop()
        return responses

    def drop(self):
        self._socket.close()

    def _write(self, data):
        try:
            self._socket.sendall(data)
        except ConnectionError:
            pass  # the next read finds the end

    def _read(self, seconds):
        waiting = select.poll()
        waiting.register(self._socket, select.POLLIN)
        if not waiting.poll(1000 * seconds):
            return False
        try:
            data = self._socket.recv(1 << 20)
        except ConnectionError:
            data = b""
        if not data:
            self.end = End(UNAVAILABLE, 0, "the connection is lost")
        self._input += data
        while len(self._input) >= (end := 9 + int.from_bytes(self._input[:3], "big")) and not self.end:
            self._take(*struct.unpack(">BBI", self._input[3:9]), bytes(self._input[9:end]))
            del self._input[:end]
        return True

    def _take(self, kind, flags, stream, payload):
        if kind in (SETTINGS, PING) and not flags & ACK:
            self._write(frame(kind, ACK, 0, payload if kind == PING else b""))
        if kind == SETTINGS:
            self._room[1] += (
                dict(struct.iter_unpack(">HI", payload)).get(INITIAL_WINDOW_SIZE, FIRST_WINDOW) - FIRST_WINDOW
            )
        elif kind == WINDOW_UPDATE:
            self._room[stream] += int.from_bytes(payload, "big")
        elif kind == DATA:
            self._data += payload
        elif kind == RST_STREAM:
            self.end = End(CANCELLED, 0, f"reset with {payload.hex()}")
        elif kind == HEADERS:
            self._blocks.append(payload)
            if flags & END_STREAM:
                fields = self.trailers = _decode_headers(self._blocks)
                said = urllib.parse.unquote(fields.get("grpc-message", ""))
                self.end = End(int(fields["grpc-status"]), int(fields.get("fulmar-v2-code", 0)), said)
