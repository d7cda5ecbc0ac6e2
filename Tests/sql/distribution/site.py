"""A cluster that grows, shrinks and loses nodes."""

import os
import subprocess
import tempfile
import time

import psycopg

import postgres
from cluster import FSCLUSTER, Cluster
from tpcc import Failure

NODES_MAX = 6
# Replaced storage can stay for as long as its changes are retained.
SETTINGS = {"FILESTORED_MEMORY": "512MiB", "FILESTORED_BUSY_POLL": "off", "FILESTORED_CHANGE_RETENTION": "30s"}
WAIT_SECONDS = 180
REPORT_SECONDS = 15
START = time.monotonic()


def log(text):
    print(f"{time.monotonic() - START:5.0f} s  {text}", flush=True)


def require(condition, message):
    if not condition:
        raise Failure(message)


def require_equal(what, actual, expected):
    """Compares two sets, and names some of the items that only one has."""
    surplus, missing = (sorted(items, key=str) for items in (actual - expected, expected - actual))
    require(not surplus and not missing, f"{what}: {len(surplus)} are unexpected and {len(missing)} are missing\n"
                                         f"  unexpected: {surplus[:8]}\n  missing: {missing[:8]}")


class Site:
    """Statements and requests go to the running node with the lowest number."""

    def __init__(self, add_cleanup):
        self.cluster = Cluster("distribution")
        add_cleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings = dict.fromkeys(range(1, NODES_MAX + 1), SETTINGS)
        self.cluster.start()
        self.cluster.wait_ready()

    @property
    def node(self):
        return min(self.cluster.processes)

    def sql(self, statement, **settings):
        """Returns the rows of a statement, which runs in a new session. Raises `Failure`."""
        try:
            with postgres.connect(self.cluster, self.node, **settings) as session:
                session.execute(f"set statement_timeout = '{WAIT_SECONDS}s'")
                cursor = session.execute(statement)
                return cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            raise Failure(f"{error.sqlstate} {error}\n    in: {statement}") from None

    def value(self, query, **settings):
        return self.sql(query, **settings)[0][0]

    def call(self, method, path, body=None):
        response = self.cluster.call(method, path, body, {"fs-schema": "fs_storage"} if method == "GET" else {}, node=self.node)
        require(response.status < 400, f"{method} {path}: {response.body}")
        return response.json

    def fscluster(self, *arguments, progress=lambda: None):
        """Returns the output of a command that succeeds. The time limit starts again whenever `progress` returns another value."""
        access = ["--endpoints", self.cluster.url(self.node, ""), "--ca", f"{self.cluster.path}/ca/nodes.pem", "--token", self.cluster.token]
        command = f"fscluster {' '.join(arguments)}"
        # A slow command reports its progress on the standard error.
        with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as messages:
            process = subprocess.Popen([FSCLUSTER, *arguments, *access], stdin=subprocess.DEVNULL, stdout=output, stderr=messages)
            try:
                self.eventually(f"{command} ends", lambda: require(process.poll() is not None, progress() or "it is running"), progress=progress)
            finally:
                process.kill()
                process.wait()
            output.seek(0)
            messages.seek(0)
            text, errors = output.read(), messages.read()
        require(process.returncode == 0, f"{command} exited with {process.returncode}:\n{text}{errors}")
        return text

    def eventually(self, what, check, has_failed=lambda: None, progress=lambda: None):
        """Repeats `check` until it raises no `Failure`, and returns its result. `has_failed` may raise one to end the wait early.

        The time limit starts again whenever `progress` returns another value.
        """
        reached = progress()
        deadline = time.monotonic() + WAIT_SECONDS
        next_report = time.monotonic() + REPORT_SECONDS
        while True:
            self.require_running_nodes()
            has_failed()
            try:
                return check()
            except Failure as failure:
                if (latest := progress()) != reached:
                    reached = latest
                    deadline = time.monotonic() + WAIT_SECONDS
                require(time.monotonic() < deadline, f"timed out waiting until {what}: {failure}")
                if time.monotonic() > next_report:
                    next_report += REPORT_SECONDS
                    log(f"still waiting until {what}: {failure}")
            time.sleep(0.5)

    # -- nodes

    def require_running_nodes(self):
        for node, process in self.cluster.processes.items():
            if process.poll() is not None:
                raise Failure(f"n{node} exited with {process.returncode}:\n{self.cluster.log_end(node, 60)}")

    def start(self, node):
        self.cluster.start(node)
        self.cluster.wait_ready(node, seconds=WAIT_SECONDS)

    def add_node(self):
        node = self.cluster.prepare()
        self.cluster.start(node)
        self.eventually(f"n{node} is accepted", lambda: self.call("POST", "/v1/members", {"add": f"n{node}"}))
        self.cluster.wait(lambda: self.cluster.member(node) == "voter", f"n{node} is a voter", WAIT_SECONDS, pause=0.5)
        self.cluster.wait_ready(node, seconds=WAIT_SECONDS)
        return node

    def remove_node(self, node):
        self.fscluster("remove", f"n{node}", "--timeout", f"{WAIT_SECONDS}s")
        self.cluster.kill(node)

    # -- storage

    def shards(self, table=None):
        """Returns the shards of a table or of the cluster, by their IDs."""
        query = f"?table=filestore.public.{table}" if table else ""
        return {shard["id"]: shard for shard in self.call("GET", f"/v1/shards{query}")["shards"]}

    def leader_of(self, table):
        def leader():
            shard, = self.shards(table).values()
            require(shard.get("leader"), shard)
            return int(shard["leader"][1:])

        return self.eventually(f"{table} has a leader", leader)

    def stored_tables(self):
        """Returns the stored tables of SQL's tables and indexes. Those of the system, such as `sql.catalog`, have shorter names."""
        return {table["name"] for table in self.call("GET", "/v1/tables")["tables"] if table["name"].count(".") > 2}

    def leaves(self, table):
        """Returns the partitions that have a table's rows, or that table itself."""
        return [name for name, in self.sql(f"select relid::text from pg_partition_tree('{table}') where isleaf order by 1")] or [table]
