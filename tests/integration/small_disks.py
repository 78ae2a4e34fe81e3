"""Small disks that outlive the servers on them. Each is a mount that only those servers see."""

import contextlib
import pathlib
import shutil
import subprocess

from harness import SMALL_SEGMENTS, Server, Skip, same


def need_mounts():
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
        raise Skip("no right to mount")


class SmallDisk:
    def __init__(self, folder, holder):
        self.folder = folder
        # This stands before a command that is to see the disk. Without --root it would leave a chroot.
        self.enter = ["nsenter", f"--target={holder.pid}", "--mount", "--root", "--wd"]
        self.seen = pathlib.Path(f"/proc/{holder.pid}/root{folder}")

    def free_bytes(self):
        return shutil.disk_usage(self.seen).free

    def fill(self):
        """Nothing is left, also of what the server frees meanwhile."""
        with open(self.seen / "filler", "ab", buffering=0) as file:  # a buffer would fail again at the close
            while free := self.free_bytes():
                with contextlib.suppress(OSError):
                    file.write(bytes(free))

    def leave(self, free):
        with open(self.seen / "filler", "ab") as file:
            file.write(bytes(self.free_bytes() - free))

    def free(self):
        (self.seen / "filler").unlink()


@contextlib.contextmanager
def small_disk(context, mebibytes, name="disk"):
    need_mounts()
    folder = context.dir / name
    folder.mkdir()
    script = f'mount -t tmpfs -o size={mebibytes}m none "$0" && echo mounted && exec cat'
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(["unshare", "--mount", "sh", "-c", script, folder], text=True, **pipes) as holder:
        same(holder.stdout.readline(), "mounted\n", "the small disk")
        yield SmallDisk(folder, holder)


class ServerOnDisk(Server):
    def __init__(self, context, disk, *flags, **options):
        super().__init__(context, *SMALL_SEGMENTS, *flags, data=disk.folder, **options)
        self.disk = disk

    def command(self):
        return [*self.disk.enter, *super().command()]


def on_own_disk(mebibytes, context, *flags, data=None, **options):
    """Takes the arguments of `Server` after the size. The new disk takes the place of `data`, until the case ends."""
    disk = context.stack.enter_context(small_disk(context, mebibytes, f"disk-{context.next_number()}"))
    return ServerOnDisk(context, disk, *flags, **options)
