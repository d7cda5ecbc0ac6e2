"""The pages that checkpoints write for random and for ascending writes."""

import os
import unittest

import marks
import postgres
from cluster import Cluster, free_ports


@marks.observes("storage")
class WrittenPages(unittest.TestCase):
    """The node's page cache has 2,432 frames. New pages may take about 860 of them, and rewritten pages 1,530."""

    def setUp(self):
        self.cluster = Cluster("checkpoints", free_ports(1))
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings = {1: {"FILESTORED_MEMORY": "128MiB", "FILESTORED_CORES": "1", "FILESTORED_AUTO_ANALYZE": "off"}}
        self.start()

    def start(self):
        self.cluster.start(1)
        self.cluster.wait_for_sql()
        self.session = self.enterContext(postgres.connect(self.cluster))

    def metric(self, name):
        return self.cluster.metric(1, f"filestore_{name}")

    def load(self, statement):
        self.session.execute(statement)
        self.cluster.wait(lambda: self.metric("intent_bytes") == 0, "the intents are resolved")

    def test_writes_to_half_of_the_cache_share_their_checkpoints_and_survive_a_crash(self):
        rows, rounds = 32_000, 8
        self.session.execute("create table t (id int primary key, n int, padding text)")
        self.load(f"insert into t select g, 0, repeat('x', 480) from generate_series(1, {rows}) g")
        leaves = self.metric("store_pages_live")
        self.assertTrue(950 < leaves < 1_250, leaves)
        before = self.metric("pages_written_total")
        # A leaf has about 30 rows, so each round changes nearly every leaf.
        for remainder in range(rounds):
            for first in range(0, rows, 4_000):
                self.session.execute(f"update t set n = n + 1 where id > {first} and id <= {first + 4_000} and id % 30 = {remainder}")
        # With a checkpoint at three eighths of the cache, every round would write all leaves.
        self.assertLess(self.metric("pages_written_total") - before, rounds // 2 * leaves)

        self.session.close()
        self.cluster.kill(1)
        self.start()
        wrong = self.session.execute(f"select count(*), count(*) filter (where n <> (id % 30 < {rounds})::int) from t").fetchone()
        self.assertEqual(tuple(wrong), (rows, 0))

    def test_a_few_random_inserts_do_not_split_the_leaves_of_a_new_index(self):
        self.session.execute("create table t (id int primary key, token uuid)")
        self.load("insert into t select g, md5(g::text)::uuid from generate_series(1, 100000) g")
        self.load("create index on t (token)")
        before = self.metric("store_pages_live")
        for first in range(100_001, 101_001, 50):
            self.session.execute(f"insert into t select g, md5(g::text)::uuid from generate_series({first}, {first + 49}) g")
        # The index has over 100 leaves in any format, and nearly all of them have received an entry.
        self.assertLess(self.metric("store_pages_live") - before, 40)

    def test_ascending_rows_in_front_of_another_table_fill_their_leaves(self):
        for table in ("t", "later"):
            self.session.execute(f"create table {table} (id int primary key, padding text)")
        self.session.execute("insert into later select g, 'x' from generate_series(1, 20) g")
        before = self.metric("store_pages_live")
        for first in range(1, 6_001, 50):
            self.session.execute(f"insert into t select g, repeat('x', 480) from generate_series({first}, {first + 49}) g")
        # The rows fill 200 leaves, or twice as many halves.
        self.assertLess(self.metric("store_pages_live") - before, 260)
