"""The three machines of tests/integration/changing_members.py, as a cluster for scenarios."""

import contextlib
import functools
import pathlib
import subprocess
import sys
import time

import health
import server
from faults import Name
from launcher import START_SECONDS, free_port
from report import Skip

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "integration"))
import changing_members
import harness
import logs_beyond_disks
from s3_servers import storage
from small_disks import on_own_disk

APPLICATION = {"access_key": "application", "secret": "the application's secret"}
USERS = {
    "anonymous": {"admin": True, "pub": ["old"], "sub": ["old"], "groups": ["looks"], "create": True},  # this test
    "users": {
        "fulmar": {"secret": "of the cluster itself", "service": True},
        APPLICATION["access_key"]: {"secret": APPLICATION["secret"], "pub": ["t-*"], "sub": ["t-*"], "groups": ["g-*"]},
    },
}
DISK_MIB = 32  # a peer's two empty logs and their indexes take 14
LOG_MIB = 10 * DISK_MIB


class MachineCluster(server.Cluster):
    """`form` is Peer or Machine. Clients are given the addresses of all three."""

    def __init__(self, form, binaries, directory, has_own_world):
        self.form, self.binaries, self.directory, self.has_own_world = form, binaries, directory, has_own_world
        self.context, self.stack, self.machines = (
            harness.Context(directory.name, binaries),
            contextlib.ExitStack(),
            None,
        )
        self.context.kept = directory
        directory.mkdir(parents=True)

    def start(self):
        self.machines = changing_members.Machines(self.context, form=self.form)

    @property
    def endpoint(self):
        return self.machines.registry.endpoint

    @property
    def endpoints(self):
        return [machine.addresses["registry"] for machine in self.machines.all]

    @property
    def processes(self):
        return self.context.servers

    def await_registries(self):
        for machine in self.machines.all:
            registry, deadline = machine.servers["registry"], time.monotonic() + START_SECONDS
            health.wait(machine.host, harness.port_of(registry.listen), deadline, registry.is_alive, "ready")

    def check_alive(self):
        """The oldest machine may be the one that is being replaced."""
        for machine in self.machines.all[1:]:
            for process in machine.servers.values():
                harness.check(process.is_alive(), f"{process.name} has ended, see {process.log}")

    def close(self):
        if not self.context.dir.exists():
            return
        self.kill()
        self.stack.close()
        self.context.close(keep=True)

    def kill(self):
        for process in self.processes:
            process.close()


class FullCluster(MachineCluster):
    """It has TLS, users, one name in DNS, and a log that is ten times as large as the disk of each broker."""

    def start(self):
        if not self.has_own_world:
            raise Skip("no right to have a network and mounts of its own")
        self.objects = self.stack.enter_context(storage(self.context))
        acl = server.write_config(self.context.dir / "acl.yaml", USERS)
        flags = [f"--security.acl={acl}", *changing_members.with_tls(self.context), *logs_beyond_disks.TIERED]
        flags.append(f"--broker.receive.min_invisible_duration={server.MIN_INVISIBLE}")
        self.port, self.disk_mib = free_port(), 2 * LOG_MIB  # Uploads may lag behind until it is filled.
        form = functools.partial(self.form, new_server=self.new_server, port=self.port)
        self.machines = changing_members.Machines(self.context, *flags, form=form)
        self.name = Name(f"machines-{self.port}.test", self.context.dir / "hosts")
        self.stack.callback(self.name.remove)
        self.publish()
        self.await_registries()
        self.fill()

    def new_server(self, context, *flags, role="standalone", data=None, **options):
        if role not in ("standalone", "broker"):
            return harness.Server(context, *flags, role=role, data=data, **options)
        options["environment"] = self.objects.environment
        return on_own_disk(self.disk_mib, context, *flags, role=role, **options)

    def publish(self):
        """Lets the name lead to the present machines."""
        self.name.lead_to(machine.host for machine in self.machines.all)

    @property
    def endpoints(self):
        return [f"{self.name.name}:{self.port}"]

    def brokers(self):
        return [machine.servers["broker"] for machine in self.machines.all]

    def fill(self):
        """Followers free their disks only every few seconds. To save minutes, the first disks shrink afterwards."""
        self.machines.registry.ctl("topic", "create", "old", "--queues", 1)
        self.old_bodies = logs_beyond_disks.fill(self.machines.registry, LOG_MIB)
        self.disk_mib = DISK_MIB
        for broker in self.brokers():
            harness.until(broker._serving, changing_members.SECONDS, "it has said its ports")
            for part in range(DISK_MIB, LOG_MIB + 1, DISK_MIB):  # each has a deadline of its own
                logs_beyond_disks.await_moved(broker, part - 4)
            shrink = ["mount", "-o", f"remount,size={DISK_MIB}m", broker.disk.folder]
            subprocess.run([*broker.disk.enter, *shrink], check=True)

    def check_log(self):
        logs_beyond_disks.check_old_messages(self.machines.registry, self.old_bodies)
        for process in self.processes:
            logs_beyond_disks.check_never_full(process)
