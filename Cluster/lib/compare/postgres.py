"""Runs a PostgreSQL primary and two standbys on loopback. A commit is durable on the primary and on one standby."""

import os
import secrets
import shutil
import subprocess

from .failures import Failed, Missing
from .machine import free_ports

# The location of the programs in Debian's package.
PROGRAMS = "/usr/lib/postgresql/15/bin"
# PostgreSQL does not run as root, so root runs it as this user.
UNPRIVILEGED_USER = "nobody"
STANDBYS = ["standby1", "standby2"]


def programs(path):
    """Returns the absolute path of the directory with PostgreSQL's programs. Raises Missing if it lacks one."""
    for name in ["postgres", "initdb", "pg_basebackup", "pgbench", "psql"]:
        if not shutil.which(name, path=path):
            raise Missing(f"{os.path.join(path, name)} is missing: apt-get install postgresql-15")
    return os.path.abspath(path)


class Postgres:
    """A running cluster in the empty `directory`. Each server has `memory_mib` MiB of shared buffers, and
    admits `connections` clients.

    Clients connect to `url`, and need `environment` for the password and for the matching psql and pgbench.
    """

    def __init__(self, programs, directory, processes, memory_mib, connections=100):
        self.programs, self.directory, self.processes, self.memory_mib = programs, directory, processes, memory_mib
        self.connections = connections
        ports = free_ports(3, first=23600)
        self.url = f"postgresql://compare@127.0.0.1:{ports[0]}/postgres"
        password = secrets.token_hex(16)
        self.environment = {**os.environ, "PGPASSWORD": password, "PATH": os.pathsep.join([programs, *os.get_exec_path()])}
        self.launcher = []
        if os.geteuid() == 0:
            shutil.chown(directory, UNPRIVILEGED_USER)
            # Changing the user clears the parent-death signal, so setpriv sets it again.
            self.launcher = ["setpriv", "--reuid", UNPRIVILEGED_USER, "--regid", "nogroup", "--clear-groups",
                             "--pdeathsig", "KILL"]
        self.start_primary(ports[0], password)
        for name, port in zip(STANDBYS, ports[1:]):
            self.tool("pg_basebackup", "--dbname", self.url, "--pgdata", name, "--write-recovery-conf", "--checkpoint=fast")
            self.start(name, port)
        quorum = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'"
        processes.wait(lambda: self.query(quorum) == str(len(STANDBYS)), "PostgreSQL has two synchronous standbys")

    def start_primary(self, port, password):
        with open(os.path.join(self.directory, "password"), "w", encoding="ascii") as file:
            file.write(password)
            os.fchmod(file.fileno(), 0o644)
        # pgbench's time limit includes connecting, and SCRAM for 64 clients can take more than a second.
        self.tool("initdb", "--username=compare", "--auth=md5", "--pwfile=password", "--no-locale", "primary")
        self.start("primary", port, f"--synchronous_standby_names=ANY 1 ({', '.join(STANDBYS)})")
        self.processes.wait(lambda: self.query("SELECT 1") == "1", "PostgreSQL accepts connections")

    def start(self, name, port, *settings):
        """Starts a server. A standby reports `name` to the primary."""
        arguments = self.command(
            "postgres", "-D", name, f"--port={port}", f"--cluster_name={name}", "--listen_addresses=127.0.0.1",
            "--unix_socket_directories=", f"--shared_buffers={self.memory_mib}MB", f"--max_connections={self.connections}", *settings)
        self.processes.start(f"postgres {name}", arguments, os.path.join(self.directory, f"{name}.log"), self.directory)

    def command(self, program, *arguments):
        return [*self.launcher, os.path.join(self.programs, program), *arguments]

    def tool(self, program, *arguments):
        """Runs one of PostgreSQL's programs and returns its output. Raises Failed if the program fails."""
        done = subprocess.run(
            self.command(program, *arguments), cwd=self.directory, env=self.environment, capture_output=True, text=True,
            timeout=300, check=False)
        if done.returncode != 0:
            raise Failed(f"{program}: {done.stderr}{done.stdout}")
        return done.stdout.strip()

    def query(self, sql):
        """Returns the primary's result as text, or None if the query fails."""
        try:
            return self.tool("psql", "--no-psqlrc", "--tuples-only", "--no-align", "--command", sql, self.url)
        except Failed:
            return None
