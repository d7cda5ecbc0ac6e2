"""Small dedicated file systems for node data, which tests can fill or break."""

import contextlib
import ctypes
import fcntl
import functools
import os
import shutil
import struct
import subprocess
import tempfile
import time

# EXT4_IOC_SHUTDOWN makes every later read and write of the file system fail with EIO, as if the disk were gone.
# Anything that the ext4 journal has not written yet is lost.
SHUTDOWN = 0x8004587D
WITHOUT_FLUSH = struct.pack("I", 2)
CLONE_NEWNS = 0x20000


@functools.cache
def use_private_mounts():
    """Hides later mounts from all but this process and its later children.

    A concurrent test that creates a mount namespace would otherwise get copies of them, which keep a broken file system in use.
    """
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a mount namespace")
    run("mount", "--make-rprivate", "/")


class Disk:
    """An ext4 file system in a file, mounted at `path`. Processes that were started earlier may not see it."""

    def __init__(self, path, mebibytes):
        use_private_mounts()
        self.path, self.image = path, path + ".img"
        with open(self.image, "wb") as file:
            file.truncate(mebibytes << 20)
        run("mkfs.ext4", "-q", "-F", "-m", "0", self.image)
        os.makedirs(path)
        self._mount()

    def _mount(self):
        run("mount", "-o", "loop", self.image, self.path)

    def _unmount(self):
        for _ in range(50):
            if subprocess.run(["umount", self.path], capture_output=True).returncode == 0:
                return
            time.sleep(0.1)
        run("umount", self.path)

    def fail(self):
        """Makes all further I/O fail."""
        folder = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(folder, SHUTDOWN, WITHOUT_FLUSH)
        os.close(folder)

    def heal(self):
        """Remounts the file system with its durable contents. It must not be in use."""
        self._unmount()
        self._mount()

    def fill(self):
        """Allocates all free space, down to the last block."""
        with open(self.path + "/ballast", "wb", buffering=0) as file:
            stats = os.statvfs(self.path)
            # Other writers may allocate concurrently, so take the remainder block by block.
            with contextlib.suppress(OSError):
                os.posix_fallocate(file.fileno(), 0, stats.f_bavail * stats.f_frsize - (1 << 20))
            file.seek(0, os.SEEK_END)
            with contextlib.suppress(OSError):
                while file.write(bytes(4096)):
                    pass

    def empty(self):
        os.unlink(self.path + "/ballast")

    def destroy(self):
        self._unmount()
        os.rmdir(self.path)
        os.unlink(self.image)


def run(*arguments):
    done = subprocess.run(arguments, capture_output=True, text=True)
    if done.returncode != 0:
        raise OSError(f"{' '.join(arguments)}: {done.stderr.strip()}")


@functools.cache
def missing():
    """Returns why such a file system cannot be created here, or None if it can."""
    directory = tempfile.mkdtemp(prefix="filestore-disk-")
    try:
        disk = Disk(directory + "/disk", 8)
        try:
            disk.fail()
        finally:
            disk.destroy()
        return None
    except OSError as error:
        return f"cannot create a test file system (needs root, loop devices and mkfs.ext4): {error}"
    finally:
        shutil.rmtree(directory)
