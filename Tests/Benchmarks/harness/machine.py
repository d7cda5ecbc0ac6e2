"""Machine statistics (CPU steal, load, disk flushes), and child processes that exit with this one."""

import glob
import os
import subprocess
import time

from .failures import Failed

STEAL_MAX = 0.05
# Executes a program that is killed when this process exits for any reason.
DIES_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")


def ticks():
    """Returns the (total, stolen) CPU time since boot, in ticks."""
    with open("/proc/stat", encoding="ascii") as file:
        fields = [int(field) for field in file.readline().split()[1:9]]
    return sum(fields), fields[7]


def steal(before, after):
    return (after[1] - before[1]) / max(1, after[0] - before[0])


def cpu_seconds(children):
    """Returns the CPU time that these processes have used."""
    total = 0
    for child in children:
        with open(f"/proc/{child.pid}/stat", encoding="utf-8") as file:
            fields = file.read().rpartition(")")[2].split()
        total += int(fields[11]) + int(fields[12])
    return total / os.sysconf("SC_CLK_TCK")


def memory_peak(child):
    """Returns the peak resident memory of a process, in bytes."""
    with open(f"/proc/{child.pid}/status", encoding="utf-8") as file:
        peak = next(line for line in file if line.startswith("VmHWM:"))
    return int(peak.split()[1]) << 10


def load():
    with open("/proc/loadavg", encoding="ascii") as file:
        return file.read().split()[0]


def flushes():
    """Returns the flush count of all disks. io_uring's durable writes cannot be traced as system calls, but show here."""
    total = 0
    for path in glob.glob("/sys/block/*/stat"):
        with open(path, encoding="ascii") as file:
            fields = file.read().split()
        total += int(fields[15]) if len(fields) > 15 else 0
    return total


class Processes:
    """The servers of a comparison, none of which may exit by itself."""

    def __init__(self):
        self.children = []

    def start(self, name, arguments, log, cwd=None):
        with open(log, "ab") as output:
            child = subprocess.Popen([*DIES_WITH_PARENT, *arguments], cwd=cwd, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        return self.watch(name, child, log)

    def watch(self, name, child, log):
        """Adds a process that is already running, and returns it."""
        child.name, child.log = name, log
        self.children.append(child)
        return child

    def stop(self, children):
        """Sends SIGTERM, and SIGKILL to any child that has not exited after 10 s."""
        for child in children:
            if child.poll() is None:
                child.terminate()
        end = time.monotonic() + 10
        for child in children:
            try:
                child.wait(timeout=max(0.1, end - time.monotonic()))
            except subprocess.TimeoutExpired:
                child.kill()
                child.wait()
            self.children.remove(child)

    def stop_all(self):
        self.stop(list(self.children))

    def check(self):
        for child in self.children:
            if child.poll() is not None:
                raise Failed(f"{child.name} exited with {child.returncode}:\n{last_lines(child.log)}")

    def wait(self, condition, what, seconds=30):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.check()
            try:
                found = condition()
                if found:
                    return found
            except (OSError, ValueError):
                pass
            time.sleep(0.05)
        logs = "\n".join(f"{child.name}: {last_lines(child.log)}" for child in self.children)
        raise Failed(f"timed out after {seconds} s waiting until {what}\n{logs}")


def last_lines(path, count=5):
    if not os.path.exists(path):
        return ""
    with open(path, encoding="utf-8", errors="replace") as file:
        return "".join(file.readlines()[-count:])


def precise_cpu_seconds(pids):
    """Reads the CPU clocks of other processes, whose identifiers clock_getcpuclockid(3) computes like this."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)
