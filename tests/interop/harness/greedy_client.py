"""A client that makes a server hold as much memory as it can: HTTP/2 by hand, since no gRPC library lets its user do that.

It only ever talks to the server that a scenario has started for it, over one connection at a time.
"""

import contextlib
import select
import socket

HEADERS, DATA, RST_STREAM, SETTINGS, GOAWAY, WINDOW_UPDATE = 1, 0, 3, 4, 7, 8
END_STREAM, END_HEADERS, ACK = 1, 4, 1
INITIAL_WINDOW_SIZE = 4
FRAME = 16 * 1024
SECONDS = 20  # within which each whole call must end
PATIENCE = 2  # a server that takes no more bytes for so long holds the client back

MESSAGING = "/apache.rocketmq.v2.MessagingService/"


def field(number, value):
    """One field of a protobuf message: bytes, text or a number."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    value = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(value)) + value


def varint(value):
    out = bytearray()
    while value > 127:
        out.append(value & 127 | 128)
        value >>= 7
    return bytes(out + bytes([value]))


def literal(text):
    """HPACK without tables and Huffman codes."""
    head = bytes([len(text)]) if len(text) < 127 else b"\x7f" + varint(len(text) - 127)
    return head + text.encode()


class Refused(Exception):
    """The server has ended the call or the connection, or takes no more of it."""


class GreedyClient:
    def __init__(self, endpoint, reads=True):
        """With `reads` False the server may send no byte of an answer's body."""
        host, port = endpoint.rsplit(":", 1)
        self._socket = socket.create_connection((host, int(port)), timeout=SECONDS)
        self._next, self._room, self._room_of, self._ended = 1, 65535, {}, set()
        self._initial, self._rest = 65535, b""
        settings = b"" if reads else INITIAL_WINDOW_SIZE.to_bytes(2, "big") + bytes(4)
        self._socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self._frame(SETTINGS, 0, 0, settings))
        while self._initial == 65535:
            self._read(SECONDS)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._socket.close()

    @staticmethod
    def _frame(kind, flags, stream, payload):
        return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload

    def open(self, path, client_id="greedy", **metadata):
        """Begins a call and returns its number."""
        stream, self._next = self._next, self._next + 2
        fields = {
            ":method": "POST",
            ":scheme": "http",
            ":path": path,
            ":authority": "test",
            "content-type": "application/grpc",
            "te": "trailers",
            "x-mq-client-id": client_id,
            "x-mq-language": "JAVA",
            "x-mq-client-version": "5.0.7",
            "x-mq-protocol": "v2",
            **metadata,
        }
        self._room_of[stream] = self._initial
        self._send(
            self._frame(
                HEADERS,
                END_HEADERS,
                stream,
                b"".join(b"\0" + literal(name) + literal(value) for name, value in fields.items()),
            )
        )
        return stream

    def say(self, stream, message, announced=None, last=True):
        """Sends a message, of which more bytes may be announced than come."""
        data = b"\0" + (announced or len(message)).to_bytes(4, "big") + message
        for at in range(0, len(data), FRAME):
            part = data[at : at + FRAME]
            while stream not in self._ended and min(self._room, self._room_of[stream]) < len(part):
                if not select.select([self._socket], [], [], PATIENCE)[0]:
                    raise Refused("the server takes no more")
                self._read(SECONDS)
            if stream in self._ended:
                raise Refused("the call has ended")
            self._room -= len(part)
            self._room_of[stream] -= len(part)
            self._send(self._frame(DATA, END_STREAM if last and at + FRAME >= len(data) else 0, stream, part))

    def call(self, path, message, **options):
        """One whole call; returns when it has ended, however."""
        stream = self.open(path, **options)
        with contextlib.suppress(Refused):
            self.say(stream, message)
        self.await_end(stream)

    def await_end(self, stream):
        while stream not in self._ended:
            self._read(SECONDS)

    def _send(self, data):
        try:
            self._socket.sendall(data)
        except OSError as error:
            raise Refused(f"the connection has ended: {error}") from None
        while select.select([self._socket], [], [], 0)[0]:
            self._read(0)

    def _read(self, seconds):
        self._socket.settimeout(seconds or None)
        try:
            more = self._socket.recv(1 << 16)
        except TimeoutError:
            raise RuntimeError(f"the server says nothing within {seconds} s") from None
        except OSError as error:
            raise Refused(f"the connection has ended: {error}") from None
        finally:
            self._socket.settimeout(SECONDS)
        if not more:
            raise Refused("the connection has ended")
        self._rest += more
        while len(self._rest) >= 9 and len(self._rest) >= 9 + int.from_bytes(self._rest[:3], "big"):
            size = int.from_bytes(self._rest[:3], "big")
            self._take(self._rest[3], self._rest[4], int.from_bytes(self._rest[5:9], "big"), self._rest[9 : 9 + size])
            self._rest = self._rest[9 + size :]

    def _take(self, kind, flags, stream, payload):
        if kind == SETTINGS and not flags & ACK:
            for at in range(0, len(payload), 6):
                if int.from_bytes(payload[at : at + 2], "big") == INITIAL_WINDOW_SIZE:
                    self._initial = int.from_bytes(payload[at + 2 : at + 6], "big")
            self._socket.sendall(self._frame(SETTINGS, ACK, 0, b""))
        elif kind == WINDOW_UPDATE:
            more = int.from_bytes(payload, "big")
            if stream == 0:
                self._room += more
            elif stream in self._room_of:
                self._room_of[stream] += more
        elif kind == GOAWAY:
            raise Refused("the server wants no more of this connection")
        elif kind == DATA and payload:
            self._socket.sendall(self._frame(WINDOW_UPDATE, 0, 0, len(payload).to_bytes(4, "big")))
        if kind == RST_STREAM or kind in (HEADERS, DATA) and flags & END_STREAM:
            self._ended.add(stream)
            self._room_of.pop(stream, None)
