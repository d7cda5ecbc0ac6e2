"""Gives processes and threads slow cores of their own, with the CPU controller of cgroups version 1 or 2. It needs root.

A slow core runs for `QUOTA_MICROSECONDS` in every `PERIOD_MICROSECONDS`. The kernel accepts no smaller quota.
"""

import contextlib
import os
from pathlib import Path

from .failures import Missing

PERIOD_MICROSECONDS = 10_000
QUOTA_MICROSECONDS = 1_000
SPEED = QUOTA_MICROSECONDS / PERIOD_MICROSECONDS


class Controller:
    """The hierarchy that has the CPU controller. `home` is this process's group, in which its children have started."""

    def __init__(self, root, home):
        self.root = root
        # In a container, the mount can show only a part of the hierarchy.
        self.home = root / home.lstrip("/") if (root / home.lstrip("/")).is_dir() else root

    @contextlib.contextmanager
    def limited(self, processes, threads, cores):
        """Limits the processes to `cores` slow cores together, and each of their `threads` to one of those."""
        group = self.root / f"filestore-benchmark-{processes[0]}"
        with contextlib.ExitStack() as stack:
            self.prepare_root()
            group.mkdir()
            stack.callback(group.rmdir)
            self.set_limit(group, cores)
            for thread in threads:
                (group / str(thread)).mkdir()
                stack.callback((group / str(thread)).rmdir)
                self.prepare_for_thread(group / str(thread))
                self.set_limit(group / str(thread), 1)
            stack.callback(self.release, group, processes)
            move(processes, group / "cgroup.procs")
            for thread in threads:
                move([thread], group / str(thread) / self.THREADS)
            yield

    def release(self, group, processes):
        """Moving a process moves all its threads. The group also has the children that were started meanwhile."""
        while processes:
            move(processes, self.home / "cgroup.procs")
            processes = (group / "cgroup.procs").read_text().split()


class Version1(Controller):
    THREADS = "tasks"

    def prepare_root(self):
        pass

    def prepare_for_thread(self, group):
        pass

    def set_limit(self, group, cores):
        (group / "cpu.cfs_period_us").write_text(str(PERIOD_MICROSECONDS))
        (group / "cpu.cfs_quota_us").write_text(str(QUOTA_MICROSECONDS * cores))
        # With a high weight, other load on the machine does not take the quota.
        (group / "cpu.shares").write_text("100000")


class Version2(Controller):
    THREADS = "cgroup.threads"

    def prepare_root(self):
        if "cpu" not in (self.root / "cgroup.subtree_control").read_text().split():
            raise Missing(f"the CPU controller is not enabled: echo +cpu > {self.root}/cgroup.subtree_control")

    def prepare_for_thread(self, group):
        """Only a threaded group can have a part of a process."""
        (group / "cgroup.type").write_text("threaded")
        (group.parent / "cgroup.subtree_control").write_text("+cpu")

    def set_limit(self, group, cores):
        (group / "cpu.max").write_text(f"{QUOTA_MICROSECONDS * cores} {PERIOD_MICROSECONDS}")
        (group / "cpu.weight").write_text("10000")


def move(members, path):
    for member in members:
        with contextlib.suppress(ProcessLookupError):
            path.write_text(str(member))


def find_controller(proc=Path("/proc/self")):
    """Returns the CPU controller, which only one version can have. Raises `Missing`."""
    homes = {}
    for line in (proc / "cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        homes.update(dict.fromkeys(controllers.split(","), path))
    for line in (proc / "mounts").read_text().splitlines():
        _, directory, kind, options, *_ = line.split()
        root = Path(directory)
        if kind == "cgroup" and "cpu" in options.split(","):
            controller = Version1(root, homes["cpu"])
        elif kind == "cgroup2" and "cpu" in (root / "cgroup.controllers").read_text().split():
            controller = Version2(root, homes[""])
        else:
            continue
        if not os.access(root, os.W_OK):
            raise Missing(f"{root} is not writable: run this as root, and not in an unprivileged container")
        controller.prepare_root()
        return controller
    raise Missing("no cgroup hierarchy has the CPU controller")
