"""The consumers of the application's changes. `catch_up` may be called while the tables change, and `verify` only afterwards."""

import collections
import decimal
import json
import os
import re
import subprocess

import psycopg

import postgres
import pypi
from cluster import ROOT
from postgres_server import PostgresServer
from tpcc.server import Failure, sections

from . import application
from .site import log, require, require_equal

# It grows with every order.
PROGRESS = "select sum(d_next_o_id) from district"


def numbered(rows):
    """Returns a set in which a repeated row counts."""
    return {(row, number) for row, count in collections.Counter(rows).items() for number in range(count)}


class Subscriber:
    """A PostgreSQL server that has plain tables, and subscribes to a publication without options."""

    # A subscriber that reports one of these gets its changes again. Any other error means that it has got a wrong one.
    # After a lost connection, PostgreSQL may start the next worker before the last one has released the subscriber's own origin.
    LOST_CONNECTION = re.compile("could not (connect|receive|send|start WAL streaming)|terminating logical replication worker"
                                 r"|replication origin with ID \d+ is already active")

    def __init__(self, site, has_faults, add_cleanup):
        self._site = site
        self._has_faults = has_faults
        self._server = PostgresServer(add_cleanup, settings={
            "timezone": "UTC", "fsync": False, "jit": False, "wal_retrieve_retry_interval": "200ms", "wal_receiver_status_interval": "1s"})
        self._server.start()
        self._session = psycopg.connect(self._server.connection_string(), autocommit=True)
        add_cleanup(self._session.close)
        self._session.execute(re.sub(r" partition by range \(\w+\)", "", sections("schema.sql")["tables"]) + application.TABLES)
        site.sql(f"create publication everything for table {', '.join(application.KEYS)}")
        cluster = site.cluster
        # The subscriber runs as another user, who can read neither the CA of the cluster nor the home directory.
        source = psycopg.conninfo.make_conninfo(**postgres.settings(
            cluster, host=",".join([cluster.host] * 3), port=",".join(map(str, cluster.ports[:3])), sslmode="require", sslrootcert="absent",
            sslcert="absent", connect_timeout=10))
        self._session.execute(f"create subscription everything connection $${source}$$ publication everything")
        copying = "select srrelid::regclass::text from pg_subscription_rel where srsubstate <> 'r'"
        self._eventually("has copied the tables", lambda: require_equal("unfinished tables", set(self._rows(copying)), set()))

    def _rows(self, query):
        return self._session.execute(query).fetchall()

    def _require_no_errors(self):
        errors = re.findall(r"ERROR: .*(?:\n.*(?:DETAIL|CONTEXT): .*)*", self._server.log.read_text(errors="replace"))
        unexpected = [error for error in errors if not (self._has_faults and self.LOST_CONNECTION.search(error))]
        require(not unexpected, "the subscriber has failed:\n" + "\n".join(unexpected[:3]))

    def _eventually(self, what, check):
        def check_with_log():
            try:
                check()
            except Failure as failure:
                raise Failure(f"{failure}\nIts log ends with:\n{self._server.log.read_text(errors='replace')[-1500:]}") from None

        self._site.eventually(f"the subscriber {what}", check_with_log, self._require_no_errors)

    def catch_up(self):
        wanted = self._site.value(PROGRESS)
        self._eventually("has caught up", lambda: require(self._rows(PROGRESS)[0][0] >= wanted, f"it has {self._rows(PROGRESS)} of {wanted} orders"))

    def verify(self):
        lsn = self._site.value("select pg_current_wal_lsn()::text")
        confirmed = f"select slot_name from pg_replication_slots where slot_name = 'everything' and confirmed_flush_lsn >= '{lsn}'"
        self._eventually("has confirmed all changes", lambda: require(self._site.sql(confirmed), f"its slot is before {lsn}"))
        for table in application.KEYS:
            query = f"select t::text from {table} t"
            require_equal(f"the subscriber's rows of {table}", numbered(self._rows(query)), numbered(self._site.sql(query)))


class Watcher:
    """A process with a cache for each of three tables, whose rows are updated, deleted and expire."""

    COLUMNS = {"district": ("d_w_id", "d_id", "d_ytd", "d_next_o_id"), "new_order": ("no_w_id", "no_d_id", "no_o_id"), "reminder": ("w_id", "d_id", "o_id")}

    def __init__(self, site, add_cleanup):
        self._site = site
        cluster = site.cluster
        environment = {
            **os.environ, "PYTHONPATH": f"{ROOT}/Sources/Clients/Python:{ROOT}/Docs/examples/python", "FS_TOKEN": cluster.token,
            "FS_ENDPOINTS": ",".join(cluster.url(node, "") for node in cluster.processes), "FS_CA": f"{cluster.path}/ca/nodes.pem"}
        # With -P, the modules of this folder do not hide those of Python.
        command = [pypi.programs("python") / "python", "-B", "-P", os.path.join(os.path.dirname(__file__), "watcher.py"), *self.COLUMNS]
        self._process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=1, text=True)
        add_cleanup(self._process.wait)
        add_cleanup(self._process.kill)

    def _require_running(self):
        require(self._process.poll() is None, "the watcher has ended with the error above")

    def _caches(self):
        self._process.stdin.write("\n")
        line = self._process.stdout.readline()
        require(line, "the watcher has not replied")
        return json.loads(line)

    def catch_up(self):
        def check():
            cached = sum(row["d_next_o_id"] for row in self._caches()["district"]["rows"])
            require(cached >= wanted, f"it has {cached} of {wanted} orders")

        wanted = self._site.value(PROGRESS)
        self._site.eventually("the cache has caught up", check, self._require_running)

    def verify(self):
        def check():
            for table, cache in self._caches().items():
                columns = self.COLUMNS[table]
                cached = numbered(tuple(decimal.Decimal(row[column]) for column in columns) for row in cache["rows"])
                stored = numbered(self._site.sql(f"select {', '.join(columns)} from {table}"))
                require_equal(f"the cached rows of {table}", cached, stored)

        self._site.eventually("the caches equal the tables", check, self._require_running)
        log("snapshots of the caches: " + ", ".join(f"{table} {cache['snapshots']}" for table, cache in self._caches().items()))
