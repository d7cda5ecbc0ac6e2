"""A driver of `fscluster migrate` that checks every step for leaked passwords."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

import postgres
import psycopg
from cluster import FSCLUSTER, free_ports
from source_server import SourceServer

# Both passwords contain this, beside characters that need quoting.
SECRET = "s3cret"
SOURCE_PASSWORD = f"old {SECRET}'\\"
TARGET_PASSWORD = f"new {SECRET}'\\"


def start_source(add_cleanup, programs=None):
    """Returns a `SourceServer` with the superuser `postgres`, which logs all schema changes."""
    server = SourceServer(add_cleanup, free_ports(1)[0], programs=programs)
    with server.connect() as connection:
        connection.execute(f"create user postgres superuser password $${SOURCE_PASSWORD}$$")
        for setting in "log_statement = ddl", "max_prepared_transactions = 2", "wal_retrieve_retry_interval = 200":
            connection.execute(f"alter system set {setting}")
    server.stop("fast")
    server.start()
    return server


def environment(settings):
    """Returns the environment in which libpq's programs use these connection parameters."""
    return {**os.environ, **{"PG" + name.replace("dbname", "database").upper(): str(value) for name, value in settings.items()}}


def execute(settings, statements):
    """Returns the rows of the first statement, if it has any."""
    with psycopg.connect(autocommit=True, **settings) as connection:
        cursor = connection.execute(statements)
        return cursor.fetchall() if cursor.description else None


def contents(settings, without=()):
    """Returns the number of rows and a hash for each table and populated materialized view, independently of `migrate verify`."""
    found = {}
    with psycopg.connect(autocommit=True, options="-c TimeZone=UTC -c search_path=", **settings) as connection:
        for table, in connection.execute("""
                select c.oid::regclass::text from pg_class c join pg_namespace n on n.oid = relnamespace
                where relkind in ('r', 'm') and relispopulated and nspname !~ '^(pg_|information_schema|filestore_migration)'""").fetchall():
            if table in without:
                continue
            with connection.cursor().copy(f"copy (select * from {table}) to stdout") as copy:
                rows = sorted(bytes(row) for row in copy)
            found[table] = len(rows), hashlib.sha256(b"".join(rows)).hexdigest()
    return found


class Migration:
    """Creates the database `name` in PostgreSQL. `source` and `target` are the connection parameters of its two copies.

    With `owner`, that role owns the database and has REPLICATION, and `source` connects as it. `superuser` always connects as one.
    `clauses` are those of CREATE DATABASE.
    """

    def __init__(self, server, cluster, name, owner=None, clauses=""):
        self.server = server
        self.cluster = cluster
        self.source = {"host": "127.0.0.1", "port": server.port, "user": "postgres", "password": SOURCE_PASSWORD, "sslmode": "require",
                       "dbname": name}
        self.target = postgres.settings(cluster, host=",".join(cluster.host for _ in cluster.ports), port=",".join(map(str, cluster.ports)),
                                        user="mover", password=TARGET_PASSWORD, dbname=name)
        execute({**self.source, "dbname": "postgres"}, f"create database {name} {clauses}")
        self.superuser = self.source
        if owner:
            # The log must not have this password.
            execute({**self.superuser, "options": "-c log_statement=none"},
                    f"create user {owner} replication password $${SOURCE_PASSWORD}$$; alter database {name} owner to {owner}")
            self.source = {**self.superuser, "user": owner}
        if not execute(postgres.settings(cluster), "select 1 from pg_roles where rolname = 'mover'"):
            execute(postgres.settings(cluster), f"create user mover superuser password $${TARGET_PASSWORD}$$")
        self.authority = server.directory / "nodes.pem"
        shutil.copyfile(self.target["sslrootcert"], self.authority)

    def spawn(self, step, *arguments):
        command = [FSCLUSTER, "migrate", step]
        if step not in ("status", "verify"):
            command += ["--pg-dump", f"{self.server.programs}/pg_dump"]
        if step == "cutover":
            command += ["--target-for-source", f"sslrootcert={self.authority}"]
        if step in ("abort", "cutover", "verify"):
            command += ["--max-pause", "120"]
        variables = {"FS_MIGRATE_SOURCE": psycopg.conninfo.make_conninfo(**self.source),
                     "FS_MIGRATE_TARGET": psycopg.conninfo.make_conninfo(**self.target)}
        return subprocess.Popen([*command, *arguments], env={**os.environ, **variables}, text=True, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT)

    def finish(self, process, codes=(0,)):
        """Waits for a step, and returns its output."""
        try:
            output = process.communicate(timeout=1800)[0]
        finally:
            process.kill()
        assert process.returncode in codes, f"{process.args[2]} exited with {process.returncode}:\n{output}"
        assert SECRET not in output, output
        for log in [self.server.directory / "log", *Path(self.cluster.path).glob("n*/out")]:
            assert SECRET.encode() not in log.read_bytes(), f"{log} has a password"
        return output

    def run(self, step, *arguments, codes=(0,)):
        return self.finish(self.spawn(step, *arguments), codes)

    def check_equal(self, without=()):
        """`without` has the qualified names of the tables that were left out."""
        source = contents(self.superuser, without)
        target = contents(self.target, without)
        assert source and source == target, sorted(source.items() ^ target.items())

    def slots(self):
        return execute(self.source, "select slot_name from pg_replication_slots where database = current_database()")
