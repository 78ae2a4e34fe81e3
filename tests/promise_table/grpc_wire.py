"""gRPC calls with the standard library alone, one at a time. Hundreds of consumers cannot start grpcurl for each call.

A message is a dict from field numbers to values. Headers of answers are not decoded.
"""

import collections
import socket
import struct

import harness  # noqa: F401  (it makes `health` importable)
from health import ACK, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, PING, RST_STREAM, SETTINGS, frame, text

WINDOW_UPDATE, INITIAL_WINDOW_SIZE, WINDOW = 8, 4, 1 << 30


def _varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def encode(message):
    out = b""
    for field, value in message.items():
        if isinstance(value, int):
            out += _varint(field << 3) + _varint(value)
        else:
            data = encode(value) if isinstance(value, dict) else value.encode() if isinstance(value, str) else value
            out += _varint(field << 3 | 2) + _varint(len(data)) + data
    return out


def _take_varint(data, at):
    number = shift = 0
    while data[at] >= 128:
        number, shift, at = number | (data[at] & 127) << shift, shift + 7, at + 1
    return number | data[at] << shift, at + 1


def decode(data):
    """For each field the list of its values: numbers or bytes."""
    fields, at = collections.defaultdict(list), 0
    while at < len(data):
        key, at = _take_varint(data, at)
        value, at = ({1: 8, 5: 4}[key & 7], at) if key & 1 else _take_varint(data, at)
        if key & 7:
            value, at = data[at : at + value], at + value
        fields[key >> 3].append(value)
    return fields


class Channel:
    def __init__(self, endpoint, service, client):
        host, port = endpoint.split(":")
        self._socket = socket.create_connection((host, int(port)), timeout=60)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input, self._service, self._stream = self._socket.makefile("rb"), service, -1
        self._headers = {
            ":method": "POST",
            ":scheme": "http",
            ":authority": endpoint,
            "content-type": "application/grpc",
            "te": "trailers",
            "x-mq-client-id": client,
            "x-mq-language": "JAVA",
        }
        self._socket.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, WINDOW))
            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW))
        )

    def call(self, method, request):
        """The messages of the answer; none if gRPC has failed the call."""
        self._stream += 2
        headers = {":path": f"/{self._service}/{method}", **self._headers}
        block, body = b"".join(b"\0" + text(name) + text(value) for name, value in headers.items()), encode(request)
        self._socket.sendall(
            frame(HEADERS, END_HEADERS, self._stream, block)
            + frame(DATA, END_STREAM, self._stream, struct.pack(">xI", len(body)) + body)
        )
        data, messages = self._answer(), []
        while data:
            end = 5 + int.from_bytes(data[1:5], "big")
            messages.append(decode(data[5:end]))
            data = data[end:]
        return messages

    def _answer(self):
        data = b""
        while True:
            size, kind, flags, stream = struct.unpack(">IBBI", b"\0" + self._input.read(9))
            payload = self._input.read(size)
            if kind in (SETTINGS, PING) and not flags & ACK:
                self._socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind == GOAWAY or (kind == RST_STREAM and stream == self._stream):
                raise ConnectionError(f"the server ended the call with a frame of type {kind}: {payload}")
            elif stream == self._stream and kind in (DATA, HEADERS):
                data += payload if kind == DATA else b""
                if flags & END_STREAM:
                    return data

    def close(self):
        self._input.close()
        self._socket.close()
