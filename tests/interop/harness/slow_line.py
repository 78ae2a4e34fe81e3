"""A line to a server that carries little: bytes pass at a fixed rate, and hardly any of them wait on the way."""

import contextlib
import socket
import threading
import time

PIECE = 16 * 1024
BUFFER = 64 * 1024  # of each socket, so that the server feels how slow the line is


class SlowLine:
    """Listens on the first port and passes every connection on to the second; what the server says takes its time."""

    def __init__(self, port, target, bytes_per_second):
        self.endpoint, self._target, self._rate = f"127.0.0.1:{port}", target, bytes_per_second
        self._turn = threading.Lock()  # all connections share the line
        self._sockets = []
        self.breaks_at = None  # the next connection that would carry these bytes breaks instead
        self.breaks_unnoticed = False  # then only its client learns of that, and the server with tell_server()
        self._unnoticed = []
        self._listener = self._socket()
        self._listener.bind(("127.0.0.1", port))
        self._listener.listen()
        threading.Thread(target=self._accept, daemon=True).start()

    def _socket(self):
        made = socket.socket()
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER)
        self._sockets.append(made)
        return made

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                server = self._socket()
                server.connect(("127.0.0.1", self._target))
                self._sockets.append(client)
                threading.Thread(target=self._pass, args=[client, server, None], daemon=True).start()
                threading.Thread(target=self._pass, args=[server, client, self._rate], daemon=True).start()

    def _pass(self, source, sink, rate):
        with contextlib.suppress(OSError):
            while piece := source.recv(PIECE):
                if (fatal := self.breaks_at) and fatal in piece:
                    self.breaks_at = None
                    if self.breaks_unnoticed:
                        self._unnoticed.append(source)
                    break
                if rate:
                    with self._turn:
                        time.sleep(len(piece) / rate)
                sink.sendall(piece)
        self._end(end for end in (source, sink) if end not in self._unnoticed)

    @staticmethod
    def _end(sockets):
        for one in sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def tell_server(self):
        self._end(self._unnoticed)

    def hold_up(self, seconds):
        """What the server says from now on stays on the line for this time."""
        self._turn.acquire()
        threading.Timer(seconds, self._turn.release).start()

    def close(self):
        for one in self._sockets:
            one.close()


class CuttableLine(SlowLine):
    is_cut = False

    def _pass(self, source, sink, rate):
        if self.is_cut:
            self._end([source, sink])
        super()._pass(source, sink, rate)

    def cut(self):
        self.is_cut = True
        self._end([one for one in self._sockets if one is not self._listener])


class LossyLine(SlowLine):
    """Swallows what goes in the directions in `loses`, which are "requests" and "answers"."""

    loses = ()

    def _pass(self, source, sink, rate):
        with contextlib.suppress(OSError):
            while piece := source.recv(PIECE):
                if ("answers" if rate else "requests") not in self.loses:
                    sink.sendall(piece)
        self._end([source, sink])

    def mend(self):
        """Breaks the connections, which lack bytes now. New ones lose nothing."""
        self._end([one for one in self._sockets if one is not self._listener])
        self.loses = ()
