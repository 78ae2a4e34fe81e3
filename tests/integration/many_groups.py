"""Commands about topics make no call for each group of the cluster."""

import contextlib
import socket
import socketserver
import threading

from harness import case, check, port_of


class CountingRelay(socketserver.ThreadingTCPServer):
    """Passes connections on to a server, and counts the bytes that their clients send."""

    daemon_threads = True

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.port, self.sent = port, 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, _address):
        with socket.create_connection(("127.0.0.1", self.port)) as server, contextlib.suppress(OSError):
            threading.Thread(target=self._answer, args=[server, request], daemon=True).start()
            while piece := request.recv(1 << 16):
                self.sent += len(piece)
                server.sendall(piece)

    @staticmethod
    def _answer(server, client):
        with contextlib.suppress(OSError):
            while piece := server.recv(1 << 16):
                client.sendall(piece)


@case("many groups: deleting a topic, the doctor and the list of unread topics do not ask for each group", gate=True)
def _(context):
    server = context.server()
    relay = CountingRelay(port_of(server.endpoint))

    def bytes_of_commands():
        server.ctl("topic", "create", "t")
        server.ctl("topic", "create", "unread")
        server.ctl("subscription", "create", "reader", "t")
        sent = {}
        for command in ("doctor", "subscription list --unread", "topic delete t"):
            relay.sent = 0
            done = context.run_program("fulmarctl", f"--endpoint=127.0.0.1:{relay.server_address[1]}", *command.split())
            check(done.returncode == 0, done)
            sent[command] = relay.sent
        return sent

    server.ctl("group", "create", "reader")
    among_few = bytes_of_commands()
    server.ctl("apply", context.write("groups.yaml", "groups:\n" + "".join(f"  g{i}: {{}}\n" for i in range(300))))
    among_many = bytes_of_commands()

    relay.shutdown()
    for command, few in among_few.items():
        check(among_many[command] < 2 * few, command, among_few, among_many)
