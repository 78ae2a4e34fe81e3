"""deploy/haproxy.cfg in a network of its own, before stand-ins for servers. Interop has it with real clients."""

import contextlib
import socket
import socketserver
import struct
import threading

from harness import Skip, case, same, until
from own_network import enter_own_network
from remote_machines import Proxy

PROMISED_SECONDS = 15
HOSTS = [f"127.0.0.{number}" for number in (5, 6, 7, 8)]


def serve(context, server):
    server.daemon_threads = True
    context.stack.enter_context(server)
    threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
    context.stack.callback(server.shutdown)


class StandIn:
    """It tells each client its host, and then keeps the connection open. Once frozen, it answers no check."""

    def __init__(self, context, host):
        self.host, self.is_frozen = host, False
        for port, answer in ((8081, self.greet), (9464, self.answer_check)):
            serve(context, socketserver.ThreadingTCPServer((host, port), answer))

    def greet(self, line, *_):
        with contextlib.suppress(OSError):
            line.sendall(self.host.encode())
            line.recv(1)

    def answer_check(self, line, *_):
        with contextlib.suppress(OSError):
            while line.recv(1000):
                if not self.is_frozen:
                    line.sendall(b"HTTP/1.0 200 OK\r\n\r\n")


def proxy_before_stand_ins(context):
    proxy = Proxy(context.dir)
    if proxy.program is None:
        raise Skip("HAProxy is not installed: tools/install-deps http")
    enter_own_network(context)
    context.stack.callback(proxy.close)
    return proxy, {host: StandIn(context, host) for host in HOSTS}


def clients(stack):
    """New connections through the proxy, by the host at which they end."""
    lines = {}
    with contextlib.suppress(OSError):
        for _ in range(6):
            line = stack.enter_context(socket.create_connection(("127.0.0.1", 8081), PROMISED_SECONDS))
            lines[line.recv(100).decode()] = line
    return lines


def await_hosts(context, hosts):
    def reach_them():
        with contextlib.ExitStack() as attempt:
            lines = clients(attempt)
            if sorted(lines) == hosts:
                context.stack.enter_context(attempt.pop_all())
                return lines
        return None

    return until(reach_them, 60, f"new clients reach {hosts}")


@case("proxy: a reload takes a new address, and clients from before it still leave a machine that dies")
def _(context):
    proxy, machines = proxy_before_stand_ins(context)
    proxy.write(HOSTS[:3])
    proxy.start()
    earlier = await_hosts(context, HOSTS[:3])[HOSTS[1]]

    proxy.write(HOSTS[1:])
    proxy.reload()
    later = await_hosts(context, HOSTS[1:])[HOSTS[1]]
    machines[HOSTS[1]].is_frozen = True

    for line in (earlier, later):
        with contextlib.suppress(ConnectionResetError):
            same(line.recv(1), b"", "the end of the connection")
    await_hosts(context, HOSTS[2:])


def name_server(addresses):
    """Answers questions for IPv4 addresses by the first label of their name."""

    def answer(request, client, _):
        query, line = request
        end = query.index(0, 12) + 5
        host = addresses[query[13 : 13 + query[12]].decode()] if query[end - 4 : end - 2] == b"\0\1" else None
        record = b"\xc0\x0c" + struct.pack("!HHIH", 1, 1, 5, 4) + socket.inet_aton(host) if host else b""
        line.sendto(query[:2] + struct.pack("!5H", 0x8180, 1, bool(host), 0, 0) + query[12:end] + record, client)

    return socketserver.UDPServer(("127.0.0.1", 53), answer)


@case("proxy: in a pod, it follows a registry to its new address without a reload")
def _(context):
    proxy, _ = proxy_before_stand_ins(context)
    addresses = {f"registry-{number}": HOSTS[number] for number in range(3)}
    serve(context, name_server(addresses))
    proxy.write([f"{pod}.fulmar.default.svc.cluster.local" for pod in addresses])
    proxy.config.write_text(proxy.config.read_text().replace("parse-resolv-conf", "nameserver own 127.0.0.1:53"))
    proxy.start(in_pod=True)
    await_hosts(context, HOSTS[:3])

    addresses["registry-0"] = HOSTS[3]

    await_hosts(context, HOSTS[1:])
