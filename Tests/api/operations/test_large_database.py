"""Repairs, verifies and divides an SQL database whose shard is limited to 4 GiB. It needs 20 GiB of disk space, and prints its times."""

import contextlib
import os
import subprocess
import threading
import time
import unittest

import psycopg

import marks
import postgres
from cluster import FSCLUSTER, Cluster

ROW_BYTES = 2000
# An insert of this many rows commits with one command.
BATCH_ROWS = 250
NODES = (1, 2, 3)


@marks.alone
@unittest.skipUnless(os.environ.get("FS_LONG"), "only with --long")
class LargeDatabase(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster("large")
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings = {node: {"FILESTORED_HISTORY_RETENTION": "10s", "FILESTORED_DATABASE_SHARD_SIZE": "4GiB"} for node in NODES}
        self.cluster.start()
        self.cluster.wait_ready()
        self.rows = 0
        self.execute("create table large (id bigint primary key, filler text); create table counter (id int primary key, value int)")
        self.execute("insert into counter values (1, 0)")

    def execute(self, statement):
        with postgres.connect(self.cluster, node=self.cluster.leader_of("sql.catalog")) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchone() if cursor.description else None

    def fill(self, gibibytes):
        insert = f"insert into large select g, repeat('x', {ROW_BYTES}) from generate_series(%s::bigint, %s::bigint) g"
        with postgres.connect(self.cluster, node=self.cluster.leader_of("sql.catalog")) as connection:
            while self.rows * ROW_BYTES < gibibytes * 2**30:
                # A detach aborts the transactions that hold locks on the table.
                with contextlib.suppress(psycopg.errors.SerializationFailure):
                    connection.execute(insert, [self.rows, self.rows + BATCH_ROWS - 1])
                    self.rows += BATCH_ROWS

    def jobs(self, kind):
        ended = self.cluster.call("GET", "/v1/events", node=self.cluster.leader()).json["events"]
        return [job for job in ended if job["kind"] == kind and job["state"] == "done"]

    @contextlib.contextmanager
    def writing(self, what):
        """Updates a row 50 times a second while the body runs, and prints the longest wait."""
        is_over = threading.Event()
        waits = []

        def write(connection):
            while not is_over.wait(0.02):
                began = time.monotonic()
                with contextlib.suppress(psycopg.errors.SerializationFailure):
                    connection.execute("update counter set value = value + 1 where id = 1")
                waits.append(time.monotonic() - began)

        with postgres.connect(self.cluster, node=self.cluster.leader_of("sql.catalog")) as connection:
            writer = threading.Thread(target=write, args=[connection])
            writer.start()
            start = time.monotonic()
            try:
                yield
                self.assertTrue(writer.is_alive(), "a write has failed")
            finally:
                is_over.set()
                writer.join()
        print(f"{what}: {time.monotonic() - start:.0f} s; the slowest of {len(waits)} writes took {max(waits):.2f} s")

    def test_a_large_database_is_repaired_and_then_divided(self):
        cluster = self.cluster
        absent = cluster.follower("sql.catalog")
        cluster.stop(absent)
        self.fill(3.8)
        self.assertEqual(self.jobs("detach"), [])

        with self.writing("a snapshot of 3.8 GiB"):
            cluster.start(absent)
            cluster.wait_ready(absent, seconds=1800)
            cluster.wait(lambda: cluster.metric(absent, "filestore_snapshot_received_bytes_total") > self.rows * ROW_BYTES
                         and cluster.metric(absent, "filestore_snapshots_installed_total") > 0, "the snapshot is installed", 1800, pause=1)
        cluster.wait_equal(absent, 600)
        self.assertLess(cluster.metric(absent, "filestore_snapshot_received_bytes_total"), 2 * self.rows * ROW_BYTES)

        with self.writing("growing to 4 GiB, and the detach"):
            self.fill(4)
            cluster.wait(lambda: self.jobs("detach"), "the table is detached", 1800, pause=1)
        self.assertEqual([cluster.metric(node, "filestore_split_rows_read_total") for node in NODES], [0, 0, 0])
        with self.writing("the first splits"):
            cluster.wait(lambda: len(self.jobs("split")) >= 3, "the table is split", 1800, pause=1)
        self.assertEqual(self.execute("select count(*) from large"), (self.rows,))

        cluster.stop(absent)
        start = time.monotonic()
        subprocess.run([FSCLUSTER, "verify", "--data", f"{cluster.path}/n{absent}/data"], check=True, stdout=subprocess.DEVNULL)
        print(f"verify: {time.monotonic() - start:.0f} s")
