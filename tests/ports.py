"""Ports for servers whose address must be known before they start."""

import os
import random
import socket
import threading

# Below the range from which the kernel takes the ports of outgoing connections, so that a port
# stays ours while its server is down between kill and restart.
# Servers also take the port two below their own, which is never one of these.
PORTS = [port for port in range(10000, 32000) if port % 4 < 2]
# Each worker of pytest-xdist has a share of its own.
WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))


class Ports:
    """Hands out each port once. Who listens on it must set SO_REUSEADDR, as servers do."""

    def __init__(self):
        self._lock = threading.Lock()
        self._left = PORTS[WORKER % WORKERS :: WORKERS]
        random.SystemRandom().shuffle(self._left)  # runs with the same seed may be side by side

    def free(self):
        with self._lock:
            while True:
                port = self._left.pop()
                with socket.socket() as probe:
                    # A child that another thread starts just now keeps the probe open until its exec().
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    try:
                        probe.bind(("127.0.0.1", port))
                        return port
                    except OSError:
                        continue
