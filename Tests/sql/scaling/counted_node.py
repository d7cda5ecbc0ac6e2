"""Runs one node under callgrind, which counts the instructions of all its threads."""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.dont_write_bytecode = True
sys.path.append(str(ROOT / "Tests/api/lib"))

from cluster import FILESTORED, FSCLUSTER, LocalCluster, free_ports, without_retired_tables  # noqa: E402

SETTINGS = ["--memory", "1GiB", "--cores", "1", "--busy-poll", "off", "--balance", "off", "--auto-analyze", "off", "--history-retention", "168h"]


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    if done.returncode != 0:
        sys.exit(f"{' '.join(map(str, command))[:500]} failed: {done.stderr[-1500:]}")
    return done.stdout


class Node:
    """A cluster of one node under callgrind."""

    def __init__(self, directory):
        self.directory = directory
        # Debian 12's valgrind cannot read the debug information.
        run("objcopy", "--strip-debug", FILESTORED, directory / "filestored")
        # The variables of a test run, such as FS_TEST_VALIDATION, would change the counts.
        # The catalog must have the same size in each round, so dropped tables are removed at once.
        launcher = ["env", "--ignore-environment", f"PATH={os.environ['PATH']}", "FILESTORE_IO_URING=off",
                    *map("=".join, without_retired_tables(FILESTORED).items()),
                    "valgrind", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={directory}/profile", f"--vgdb-prefix={directory}/vgdb"]
        self.cluster = LocalCluster("counted", free_ports(1), launcher=launcher, is_secure=False, arguments=SETTINGS,
                                    programs=(directory / "filestored", FSCLUSTER), directory=directory)
        self.environment = {**self.cluster.sql_environment(), "PGOPTIONS": "-c enable_result_cache=off"}
        self.cluster.start()
        self.process = self.cluster.processes[1]

    def wait_until_ready(self):
        self.cluster.wait_for_sql(seconds=600)

    def stop(self):
        self.cluster.kill_all()

    def psql(self, schema, statements, data=""):
        commands = [f"--command={statement}" for statement in (f"set search_path = {schema}", *statements)]
        return run("psql", "-XqAt", "--set=ON_ERROR_STOP=1", *commands, env=self.environment, input=data).strip()

    def control(self, *command):
        """Sends one of callgrind's monitor commands."""
        # The node runs often enough to notice it. By default vgdb interrupts it with ptrace, which can leave it stopped.
        run("vgdb", "--max-invoke-ms=0", f"--vgdb-prefix={self.directory}/vgdb", f"--pid={self.process.pid}", *command)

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
