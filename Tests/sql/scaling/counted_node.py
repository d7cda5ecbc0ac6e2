"""Runs one node under callgrind, which counts the instructions of all its threads."""

import contextlib
import os
import pathlib
import re
import socket
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    if done.returncode != 0:
        sys.exit(f"{' '.join(map(str, command))[:500]} failed: {done.stderr[-1500:]}")
    return done.stdout


class Node:
    """A cluster of one node under callgrind."""

    def __init__(self, directory):
        filestored, fscluster = (os.environ.get(name.upper(), ROOT / ".build/release" / name) for name in ("filestored", "fscluster"))
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        self.directory = directory
        cluster = directory / "cluster"
        # Debian 12's valgrind cannot read the debug information.
        run("objcopy", "--strip-debug", filestored, directory / "filestored")
        run(fscluster, "init", "--insecure", "--node", f"127.0.0.1:{port}", cluster)
        self.environment = {
            "PATH": os.environ["PATH"], "PGHOST": "127.0.0.1", "PGPORT": str(port), "PGUSER": "admin", "PGDATABASE": "filestore",
            "PGPASSWORD": run(fscluster, "token", "--user", "admin", "--directory", cluster).strip(),
            "PGOPTIONS": "-c enable_result_cache=off"}
        with (directory / "log").open("w") as log:
            self.process = subprocess.Popen(
                ["valgrind", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={directory}/profile", directory / "filestored",
                 "--config", "config.yaml", "--memory", "1GiB", "--cores", "1", "--busy-poll", "off", "--balance", "off",
                 "--auto-analyze", "off", "--history-retention", "168h"],
                cwd=cluster / "n1", env={"PATH": os.environ["PATH"], "FILESTORE_IO_URING": "off"}, stdout=log, stderr=log)

    def wait_until_ready(self):
        deadline = time.monotonic() + 600
        while subprocess.run(["psql", "-Xc", "select 1"], env=self.environment, capture_output=True, check=False).returncode != 0:
            if self.process.poll() is not None or time.monotonic() > deadline:
                sys.exit("the node did not start:\n" + (self.directory / "log").read_text()[-1500:])
            time.sleep(0.5)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def psql(self, schema, statements, data=""):
        commands = [f"--command={statement}" for statement in (f"set search_path = {schema}", *statements)]
        return run("psql", "-XqAt", "--set=ON_ERROR_STOP=1", *commands, env=self.environment, input=data).strip()

    def control(self, *command):
        """Sends one of callgrind's monitor commands."""
        # The node runs often enough to notice it. By default vgdb interrupts it with ptrace, which can leave it stopped.
        run("vgdb", "--max-invoke-ms=0", f"--pid={self.process.pid}", *command)

    def runnable_seconds(self):
        """Returns how long the node's threads have run or waited for a CPU."""
        nanoseconds = 0
        for path in pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/schedstat"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                nanoseconds += sum(map(int, path.read_text().split()[:2]))
        return nanoseconds / 1e9

    def wait_until_idle(self):
        """Waits for the work that follows a large commit, such as resolving its intents. A node that has some is nearly always runnable."""
        deadline = time.monotonic() + 600
        while time.monotonic() < deadline:
            before = self.runnable_seconds()
            time.sleep(1)
            if self.runnable_seconds() - before < 0.25:
                return
        sys.exit("the node did not become idle")

    def count(self, job):
        """Returns the job's result, the instructions while it ran, and the file with their profile."""
        self.control("zero")
        result = job()
        self.control("dump")
        profile = max(self.directory.glob("profile.*"), key=lambda path: int(path.suffix[1:]))
        return result, int(re.search(rb"^(?:totals|summary): (\d+)", profile.read_bytes(), re.M)[1]), profile
