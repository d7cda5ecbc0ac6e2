"""A PostgreSQL server and a FileStore cluster, which many runs use one after another."""

import contextlib
import itertools
import json
import os
import re
import signal
import subprocess
import time

import postgres
from cluster import FSCLUSTER, Cluster, free_ports
from migration import Migration, start_source
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from schema import servers, steps

from . import Failure
from .relay import Relay

POSTGRES = "PostgreSQL"
FILESTORE = "FileStore"
# Only a hang takes this long.
TIMEOUT_SECONDS = 180
NODE_SETTINGS = {"FILESTORED_BUSY_POLL": "off", "FILESTORED_CORES": "1", "FILESTORED_MEMORY": "1GiB", "FS_TEST_VALIDATION": "on"}
SOURCE_SETTINGS = {"log_statement": "none", "autovacuum": "off", "full_page_writes": "off", "deadlock_timeout": "'100ms'", "log_line_prefix": "'%b: '"}


def nodes_of(seed):
    return 3 if seed % 5 == 0 else 1


def wait_until(condition, what):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    pause = 0.02
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting until {what}")
        time.sleep(pause)
        pause = min(2 * pause, 0.5)
    return result


class Database:
    """A superuser's session, which connects again after an interruption."""

    def __init__(self, side, settings):
        self.side = side
        self._settings = make_conninfo(**settings)
        self._session = None

    def connect(self):
        """Returns a new session, or None if the server accepts none."""
        with contextlib.suppress(ConnectionError):
            return servers.Session(self._settings, steps.for_postgres)

    def close(self):
        if self._session:
            self._session.close()
        self._session = None

    def run(self, statement):
        """Repeats the statement after a conflict or a lost connection."""
        return wait_until(lambda: self._attempt(statement), f"{self.side} runs a statement")

    def _attempt(self, statement):
        self._session = self._session or self.connect()
        try:
            result = self._session and self._session.run(statement)
        except ConnectionError:
            return self.close()
        if result and result.state == "XX000" and self.side == FILESTORE:
            raise Failure("internal error", f"{result.message}, in: {statement}")
        return None if result and (result.state or "").startswith(("40", "08", "57P")) else result

    def require(self, statement):
        result = self.run(statement)
        if result.state:
            raise Failure(f"{self.side} rejects a statement with {result.state}", f"{result.message}, in: {statement}")
        return result

    def rows(self, query):
        return self.require(query).rows

    def column(self, query):
        return [row[0] for row in self.rows(query)]


class Servers(contextlib.ExitStack):
    def __init__(self, nodes):
        super().__init__()
        self.nodes = list(range(1, nodes + 1))
        self._numbers = itertools.count(1)

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self._start_source(stack.callback)
            self._start_cluster(stack.callback)
            self.relays = {POSTGRES: Relay(stack.callback, POSTGRES, [self.source.port]), FILESTORE: Relay(stack.callback, FILESTORE, self.cluster.ports)}
            self.push(stack.pop_all())
        return self

    def _start_source(self, add_cleanup):
        self.source = start_source(add_cleanup)
        with self.source.connect() as connection:
            for name, value in SOURCE_SETTINGS.items():
                connection.execute(f"alter system set {name} = {value}")
            connection.execute("select pg_reload_conf()")
            connection.execute("create database fixtures")
        with self.source.connect("fixtures") as connection:
            for name in "fixtures.sql", "catalog.sql":
                connection.execute((servers.HERE / name).read_text())

    def _start_cluster(self, add_cleanup):
        self.cluster = Cluster("migrate", free_ports(len(self.nodes)))
        add_cleanup(self._destroy_cluster)
        self.cluster.token = self.cluster.make_token("admin", seconds=30 * 86400)
        self.cluster.settings = dict.fromkeys(self.nodes, NODE_SETTINGS)
        self.cluster.start(*self.nodes)
        self.cluster.wait_ready(*self.nodes, seconds=TIMEOUT_SECONDS)
        addresses = {"host": ",".join(self.cluster.host for _ in self.nodes), "port": ",".join(map(str, self.cluster.ports))}
        self.administration = Database(FILESTORE, postgres.settings(self.cluster, **addresses))
        add_cleanup(self.administration.close)

    def _destroy_cluster(self):
        # Each run has checked the data and the logs itself.
        self.cluster.is_damaged = True
        with contextlib.suppress(AssertionError):
            self.cluster.destroy(keep=bool(os.environ.get("FS_KEEP")))

    # -- databases

    def create_migration(self, has_superuser):
        """Returns the driver of the command, whose connections lead through the relays, and direct sessions in its two databases."""
        name = f"shop{next(self._numbers)}"
        migration = Migration(self.source, self.cluster, name, None if has_superuser else "keeper", "template fixtures strategy file_copy")
        source = Database(POSTGRES, conninfo_to_dict(self.source.connection_string(name)))
        if not has_superuser:
            source.require("alter role keeper bypassrls; grant admin, u1, u2 to keeper")
        target = Database(FILESTORE, {**migration.target, "user": "admin", "password": self.cluster.token})
        migration.source = {**migration.source, "port": self.relays[POSTGRES].port, "sslmode": "disable"}
        migration.target = {**migration.target, "host": self.cluster.host, "port": self.relays[FILESTORE].port, "sslmode": "disable"}
        return migration, source, target

    def direct_options(self, step):
        """Returns the options with which the servers connect to each other past the relays."""
        if step in ("check", "start"):
            return ["--source-for-nodes", f"port={self.source.port} sslmode=require"]
        if step != "cutover":
            return []
        addresses = f"host={','.join(self.cluster.host for _ in self.nodes)} port={','.join(map(str, self.cluster.ports))}"
        return ["--target-for-source", f"{addresses} sslmode=verify-full sslrootcert={self.source.directory}/nodes.pem"]

    def drop_target(self, name):
        self.administration.require(f"drop database if exists {name} with (force)")
        self.administration.require("drop role if exists u1, u2, keeper")

    def drop_source(self, name):
        with self.source.connect() as connection:
            connection.execute(f"drop database {name} with (force)")
            connection.execute("revoke u1 from u2; alter role u1 nobypassrls; alter role u2 inherit nobypassrls; drop role if exists keeper")

    # -- interruptions

    def restart_source(self, is_crash):
        self.source.stop("immediate" if is_crash else "fast")
        self.source.start()

    def cut_source_connections(self):
        with self.source.connect() as connection:
            connection.execute("select pg_terminate_backend(pid) from pg_stat_activity where datname ~ '^shop'")

    def stop_node(self, node, is_crash):
        self.cluster.stop(node, signal.SIGKILL if is_crash else signal.SIGTERM)

    def start_nodes(self):
        """Starts the nodes that are down, and waits for them."""
        for node in set(self.nodes) - set(self.cluster.processes):
            self.cluster.start(node)
            wait_until(lambda: self.cluster.http1(node, "/readyz")[0] == 200, "a restarted node is ready")

    # -- evidence

    def check_nodes(self):
        """Fails if a node has crashed or has contained a trap."""
        for node, process in self.cluster.processes.items():
            if process.poll() is not None or self.cluster.contained_traps(node):
                raise Failure("a node has trapped", "".join(self.cluster.contained_traps(node)) or self.cluster.log_end(node))

    def elections(self):
        """Returns a value that changes whenever a shard gets another leader, as it can on a busy machine."""
        if len(self.nodes) == 1:
            return None
        return {(shard, replica["term"]) for replicas in self.cluster.replicas(1).values() for shard, replica in replicas.items()}

    def damage(self):
        """Returns the problems that `fscluster check` finds, and the objects that it could not check for another reason than rights."""
        command = [FSCLUSTER, "check", "--json", "--directory", self.cluster.path]
        report = wait_until(lambda: subprocess.run(command, capture_output=True, timeout=TIMEOUT_SECONDS).stdout, "fscluster check has a result")
        result = json.loads(report)
        unchecked = [note for note in result["notes"] if note["kind"] == "unchecked"]
        return result["problems"] + [note for note in unchecked if not re.search("would give role|permission denied", note["message"])]

    @contextlib.contextmanager
    def restored(self, name):
        """Yields a database of PostgreSQL that has loaded a dump of the definitions of another."""
        programs = self.source.programs
        with self.source.connect() as connection, contextlib.closing(Database(POSTGRES, conninfo_to_dict(self.source.connection_string("restored")))) as copy:
            connection.execute("create database restored")
            script = subprocess.check_output([f"{programs}/pg_dump", "-s", "--no-publications", "--no-subscriptions", self.source.connection_string(name)])
            subprocess.run([f"{programs}/psql", "-X", self.source.connection_string("restored")], input=script, capture_output=True, check=True)
            yield copy
            connection.execute("drop database restored with (force)")

    def subscriber_error(self):
        """Returns the last error of PostgreSQL's subscription."""
        errors = re.findall(r"logical replication worker: ERROR: +(.*)", (self.source.directory / "log").read_text(errors="replace"))
        return errors[-1] if errors else ""
