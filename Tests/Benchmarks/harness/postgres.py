"""Runs a PostgreSQL primary and two standbys on loopback. A commit is durable on the primary and on one standby."""

import os
import secrets

from cluster import free_ports
from postgres_server import PostgresServer

from .machine import DIES_WITH_PARENT
from .testbed import require

# The location of the programs in Debian's package.
PROGRAMS = "/usr/lib/postgresql/15/bin"
STANDBYS = 2


class Postgres:
    """A running cluster, whose `servers` start with the primary. All have the given `settings`.

    Clients connect to `url`, and need `environment` for the password and for the matching psql and pgbench.
    """

    def __init__(self, testbed, settings, programs=PROGRAMS, locale="C", launcher=DIES_WITH_PARENT):
        for name in ["postgres", "initdb", "pg_basebackup", "pgbench", "psql"]:
            require(os.path.join(programs, name), "apt-get install postgresql-15")
        programs = os.path.abspath(programs)
        self.password = secrets.token_hex(16)
        self.servers = []
        for port in free_ports(1 + STANDBYS):
            # pgbench's time limit includes connecting, and SCRAM for 64 clients can take more than a second.
            server = PostgresServer(
                testbed.callback, port, {**settings, "synchronous_standby_names": "ANY 1 (*)"}, programs, authentication="md5", password=self.password,
                locale=locale, primary=self.servers[0] if self.servers else None, launcher=launcher, directory=testbed.new_directory("postgres"))
            server.start()
            testbed.processes.watch(f"postgres at port {port}", server.process, server.log)
            self.servers.append(server)
        self.url = f"postgresql://admin@127.0.0.1:{self.servers[0].port}/postgres"
        self.environment = {**os.environ, "PGPASSWORD": self.password, "PATH": os.pathsep.join([programs, *os.get_exec_path()])}
        quorum = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'"
        testbed.processes.wait(lambda: self.query(quorum) == str(STANDBYS), "PostgreSQL has two synchronous standbys")

    def query(self, sql):
        """Returns the primary's result as text."""
        primary = self.servers[0]
        return primary.run("psql", "--no-psqlrc", "--tuples-only", "--no-align", "--command", sql, primary.connection_string()).strip()
