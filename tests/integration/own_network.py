"""A network that only one case sees, with an address that servers take for another machine's."""

import fcntl
import os
import socket
import struct

from harness import Context, Skip

ELSEWHERE = "10.9.0.1"
SIOCSIFFLAGS, SIOCSIFADDR, IFF_UP = 0x8914, 0x8916, 1


def enter_own_network(context: Context) -> None:
    """Moves this thread, and so all that it starts, into the network until the case ends."""
    outside = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    context.stack.callback(os.close, outside)
    try:
        os.unshare(os.CLONE_NEWNET)
    except PermissionError as error:
        raise Skip("no right to make a network") from error
    context.stack.callback(os.setns, outside)
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
        address = struct.pack("16sH2x4s16x", b"lo:1", socket.AF_INET, socket.inet_aton(ELSEWHERE))
        fcntl.ioctl(control, SIOCSIFADDR, address)
