"""What befalls servers with replicas, each fault taken back after a while: killed, frozen, stopped, cut off, out of disk."""
import ctypes
import errno
import os
import pathlib
import shutil
import subprocess

NEW_MOUNTS, NEW_NETWORK = 0x20000, 0x40000000  # as unshare(2) calls them
DISK = "400m"


def own_world():
    """Gives this thread, and whatever it starts from now on, a network and mounts of its own, in which links can be cut and disks be small. Without the right
    to do so it stays in the common one, and returns False."""
    if ctypes.CDLL(None).unshare(NEW_MOUNTS | NEW_NETWORK) != 0:
        return False
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    return True


class Name:
    """In a world of one's own: a name whose addresses can change, as in DNS. `hosts`: where the file lies that has them."""

    def __init__(self, name, hosts):
        self.name, self.hosts, self.others = name, hosts, pathlib.Path("/etc/hosts").read_text()
        hosts.write_text(self.others)
        subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)

    def lead_to(self, addresses):
        with open(self.hosts, "r+") as file:  # a reader must never find it empty
            file.write(self.others + "".join(f"{address} {self.name}\n" for address in addresses))
            file.truncate()

    def remove(self):
        """Before its file goes, because nothing can be mounted on a deleted one."""
        subprocess.run(["umount", "--lazy", "/etc/hosts"], check=True)


def one_name(name, port, ports, hosts):
    """In a world of one's own: `name`:`port` leads to all of these ports of this machine, as a name with several addresses in DNS would to several machines."""
    addresses = [f"127.0.1.{number}" for number in range(1, len(ports) + 1)]
    for address, target in zip(addresses, ports):
        subprocess.run(["iptables", "-w", "-t", "nat", "-A", "OUTPUT", "-p", "tcp", "-d", address, "--dport", str(port), "-j", "DNAT",
                        "--to-destination", f"127.0.0.1:{target}"], check=True)
    Name(name, hosts).lead_to(addresses)
    return f"{name}:{port}"


class Balancer:
    """In a world of one's own: a port that leads to one process at a time, as a Kubernetes service does. Connections stay where they are."""

    def __init__(self, port):
        self.port, self._rule = port, None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._use(None)

    def lead_to(self, process):
        self._use(["OUTPUT", "-p", "tcp", "-d", "127.0.0.1", "--dport", str(self.port), "-j", "DNAT", "--to-destination", f"127.0.0.1:{process.health_port}"])

    def _use(self, rule):
        for how, which in (("-I", rule), ("-D", self._rule)):
            if which:
                subprocess.run(["iptables", "-w", "-t", "nat", how, *which], check=True)
        self._rule = rule


class Cut:
    """Nothing passes from one process to the ports of others. Each process has a group id of its own, which the kernel knows of every packet."""

    def __init__(self, links):
        """`links`: pairs of processes, from whom to whom."""
        self.rules = [["OUTPUT", "-p", "tcp", "-m", "owner", "--gid-owner", str(one.gid), "--dport", str(other.health_port), "-j", "DROP"] for one, other in links]
        for rule in self.rules:
            subprocess.run(["iptables", "-w", "-A", *rule], check=True)

    def mend(self):
        for rule in self.rules:
            subprocess.run(["iptables", "-w", "-D", *rule], check=True)


def killed(cluster, victim):
    victim.kill()
    return lambda: cluster.start([victim])


def stopped(cluster, victim):
    victim.stop(40)
    return lambda: cluster.start([victim])


def frozen(_, victim):
    victim.freeze()
    return victim.thaw


def cut_off(cluster, victim):
    others = [other for other in cluster.processes if other is not victim]
    return Cut([(victim, other) for other in others] + [(other, victim) for other in others]).mend


def deaf(cluster, victim):
    """It still reaches the others."""
    return Cut([(other, victim) for other in cluster.processes if other is not victim]).mend


def without_its_disk(cluster, victim):
    victim.kill()
    for entry in victim.data.iterdir():
        shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
    return lambda: cluster.start([victim])


def out_of_disk(_, victim):
    filler = victim.data / "filler"
    with open(filler, "wb") as file:
        while True:
            space = os.statvfs(victim.data)
            try:
                os.posix_fallocate(file.fileno(), 0, filler.stat().st_size + max(1, space.f_bavail * space.f_frsize))
                return filler.unlink
            except OSError as why:  # the victim writes, too, and took some of it
                if why.errno != errno.ENOSPC:
                    raise
                if os.statvfs(victim.data).f_bavail == 0:
                    return filler.unlink


FAULTS = [killed, killed, stopped, frozen, cut_off, deaf, out_of_disk]
