"""A cluster for the matrix."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import subprocess

import psycopg

import postgres
from client import NODES, Database, retrying
from cluster import FSCLUSTER
from connection import Connection

from .limits import ERROR, Outcome

# Scripts use `ann` and `bob`. The others take over the objects when the owner changes.
ROLES = "create role ann login; create role bob login; grant fs_changes to ann, bob; create role keeper; create role heir"
SETTINGS = {
    "FILESTORED_EXTENSION_DIRECTORY": str(pathlib.Path(__file__).with_name("extensions")),
    # The cursor of a watch must outlast a slow event.
    "FILESTORED_CHANGE_RETENTION": "1h",
}
THREADS = 8
SECONDS_MAX = 300


class Failure(Exception):
    """Ends the features that it concerns."""

    def __init__(self, kind, text, detail=""):
        super().__init__(f"{text}\n{detail}")
        self.outcome = Outcome(kind, text, detail)


def in_parallel(function, values):
    with concurrent.futures.ThreadPoolExecutor(THREADS) as threads:
        return list(threads.map(function, values))


class Session(Connection):
    """A connection that raises `Failure` for an error, and collects the payloads of notifications."""

    def __init__(self, settings):
        super().__init__(settings)
        self.payloads = []

    def rows(self, statement):
        try:
            result = self.run(statement)
        except ConnectionError:
            raise Failure(ERROR, "the connection was lost", statement) from None
        if result.state:
            raise Failure(ERROR, f"{result.state} {result.message}", statement)
        return result.rows

    def column(self, statement):
        return [row[0] for row in self.rows(statement)]

    def notifications(self):
        self.rows("select")
        self.payloads += [notification.extra.decode() for notification in iter(self.connection.notifies, None)]
        return self.payloads


class Site:
    """Three nodes whose leaders stay where they are put. New sessions and requests go to `node`."""

    def __init__(self, add_cleanup, settings=None):
        self._cleanups = contextlib.ExitStack()
        add_cleanup(self.destroy)
        self.database = Database(self._cleanups.callback, dict.fromkeys(NODES, SETTINGS | (settings or {})))
        self.cluster = self.database.cluster
        self.node = 1
        # Steps are not retried, so a busy machine must not cause an election.
        retrying(self.database.client.call, "PUT", "/v1/settings/election-timeout", {"value": "2s"})
        self._tokens = {role: self.cluster.make_token(role, seconds=4 * 3600) for role in ("admin", "ann", "bob")}

    def destroy(self):
        self._cleanups.close()

    def create_roles(self):
        self.execute(ROLES)

    # -- clients

    def connection_string(self, database, role="admin"):
        settings = postgres.settings(self.cluster, self.node, dbname=database, user=role, password=self._tokens[role])
        return psycopg.conninfo.make_conninfo(**settings)

    def connect(self, database, role="admin"):
        try:
            return Session(self.connection_string(database, role))
        except ConnectionError as error:
            raise Failure(ERROR, str(error).rpartition("FATAL:")[2].strip(), f"connecting as {role}") from None

    def execute(self, statement, database="filestore"):
        with contextlib.closing(self.connect(database)) as session:
            return session.rows(statement)

    def client(self, role="admin"):
        return self.database.client.via(self.node).using({"authorization": f"Bearer {self._tokens[role]}", "fs-timeout-ms": "120000"})

    def shell(self, command, data=None, **variables):
        """Runs a command in which `fscluster` uses this cluster, and returns its output."""
        environment = {**os.environ, "FS_DIRECTORY": self.cluster.path, **variables}
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-ec", f'fscluster() {{ "{FSCLUSTER}" "$@"; }}\n{command}'], env=environment, cwd=self.cluster.directory,
            input=data or "", capture_output=True, text=True, timeout=SECONDS_MAX)
        if done.returncode != 0:
            raise Failure(ERROR, " ".join((done.stderr + done.stdout).split())[:2000], f"{command} exited with {done.returncode}")
        return done.stdout

    def check(self):
        """Returns the problems that `fscluster check` finds, and the objects that it could not check.

        `Cluster.destroy` is not enough, because it skips a cluster that has a warning, such as a lost slot.
        """
        result = json.loads(self.shell("fscluster check --json 2> check.log || true").strip() or "null")
        assert result, pathlib.Path(self.cluster.directory, "check.log").read_text()
        return result["problems"] + [note for note in result["notes"] if note["kind"] == "unchecked"]

    # -- shards

    def storage(self):
        return self.client().using({"fs-schema": "fs_storage"})

    def shards(self):
        """Returns each shard once."""
        return list({shard["id"]: shard for shard in retrying(self.storage().call, "GET", "/v1/shards").json["shards"]}.values())

    def move_leaders(self, node):
        def move(shard):
            with contextlib.suppress(AssertionError):
                self.client().call("POST", f"/v1/shards/{shard['id']}/leader", {"to": f"n{node}"})

        def have_moved():
            elsewhere = [shard for shard in self.shards() if shard["leader"] != f"n{node}"]
            in_parallel(move, elsewhere)
            return not elsewhere

        self.cluster.wait(have_moved, f"n{node} leads all shards", SECONDS_MAX)

    def advance_timestamps(self):
        """Lets a new cluster pass the timestamps of an older one, as it would after some use. Each leader of the system shard skips ahead.

        Whether a cursor or an etag of the older cluster lies in the future would otherwise be a matter of chance.
        """
        for _ in range(2):
            self.shell(f"fscluster leader --to n{self.cluster.follower()}")
            retrying(self.client().begin).rollback()

    def wait_for_leaders(self):
        running = {f"n{node}" for node in self.cluster.processes}
        self.cluster.wait(lambda: all(shard["leader"] in running for shard in self.shards()), "all shards have leaders", SECONDS_MAX, pause=0.2)

    def start(self, *nodes):
        self.cluster.start(*nodes)
        self.cluster.wait_ready(*nodes, seconds=SECONDS_MAX)
        self.wait_for_leaders()
