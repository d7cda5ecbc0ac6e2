"""Runs SwiftPM in the kept directory."""

import collections
import glob
import json
import os
import pathlib
import platform
import signal
import subprocess

SAMPLE_INTERVAL_SECONDS = 0.25


class BuildFailed(Exception):
    """SwiftPM has failed, and its log says why."""


def compiler_environment(selection):
    """Returns the environment for SwiftPM. Of the variables that Package.swift reads, it has only those in `selection`."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("FILESTORE_")}
    # The compiler is faster with jemalloc and huge pages (Docs/Decisions/0167).
    for library in glob.glob(f"/usr/lib/{platform.machine()}-linux-gnu/libjemalloc.so.2"):
        environment.setdefault("LD_PRELOAD", library)
        environment.setdefault("MALLOC_CONF", "thp:always")
    return environment | selection


class ModuleTimes:
    """Samples the compiler's processes in /proc, because SwiftPM reports no times. The last interval of each is missed."""

    def __init__(self, package):
        self.package = str(package)
        self.samples = {}

    def sample(self):
        """Returns the names of the modules that are being compiled."""
        running = set()
        for pid in filter(str.isdigit, os.listdir("/proc")):
            try:
                if os.readlink(f"/proc/{pid}/cwd") != self.package:
                    continue
                arguments = pathlib.Path(f"/proc/{pid}/cmdline").read_text(encoding="utf-8", errors="replace").split("\0")
                status = pathlib.Path(f"/proc/{pid}/stat").read_bytes()
            except OSError:  # The process has ended, or belongs to another user.
                continue
            if {"-frontend", "-module-name", "SWIFT_PACKAGE"} <= set(arguments):
                module = arguments[arguments.index("-module-name") + 1]
                user_ticks, system_ticks = status.rpartition(b")")[2].split()[11:13]
                self.samples[module, pid] = (int(user_ticks) + int(system_ticks)) / os.sysconf("SC_CLK_TCK")
                running.add(module)
        return running

    def cpu_seconds(self):
        totals = collections.Counter()
        for (module, _), seconds in self.samples.items():
            totals[module] += seconds
        return totals


class Compiler:
    """One selection of the package's targets. SwiftPM's output goes to the open file `log`."""

    def __init__(self, directory, selection, log):
        self.directory = directory
        self.options = {"cwd": directory.package, "env": compiler_environment(selection), "stdin": subprocess.DEVNULL, "stderr": log}
        self.log = log

    def source_bytes(self):
        """Returns the size of each selected Swift module, without generated data, which takes little time."""
        described = subprocess.run(["swift", "package", "dump-package"], stdout=subprocess.PIPE, check=False, **self.options)
        if described.returncode != 0:
            raise BuildFailed
        sizes = collections.Counter()
        for target in json.loads(described.stdout)["targets"]:
            for path in (self.directory.package / target["path"]).rglob("*.swift"):
                if path.parent.name != "Generated":
                    sizes[target["name"]] += path.stat().st_size
        return sizes

    def build(self, arguments, on_sample):
        """Returns the CPU seconds of each module that was compiled. Calls `on_sample` with the modules in progress."""
        times = ModuleTimes(self.directory.package)
        command = ["swift", "build", "-c", "release", *arguments]
        # SwiftPM inherits the lock, so that no other clone replaces the sources under it if this process is killed.
        with subprocess.Popen(command, stdout=self.log, pass_fds=[self.directory.lock.fileno()], **self.options) as process:
            try:
                while process.returncode is None:
                    try:
                        process.wait(SAMPLE_INTERVAL_SECONDS)
                    except subprocess.TimeoutExpired:
                        on_sample(times.sample())
            finally:
                # SwiftPM stops its compilers only after this signal. They must end before the lock is released.
                process.send_signal(signal.SIGINT)
                process.wait()
        if process.returncode != 0:
            raise BuildFailed
        return times.cpu_seconds()
