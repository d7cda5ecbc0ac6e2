"""Linearizable reads that a follower serves from its own replica (Docs/Decisions/0196)."""

import unittest

import postgres
from client import Database, retrying

ROUNDS = 100


class ReplicaReads(unittest.TestCase):
    """n1 leads everything. n3 has several lanes, only one of which has each replica."""

    @classmethod
    def setUpClass(cls):
        lanes = {"FILESTORED_CORES": "3", "FILESTORED_MEMORY": "1GiB"}
        cls.database = Database(cls.addClassCleanup, {3: lanes})
        cls.cluster = cluster = cls.database.cluster
        cls.rows = cls.database.create("rows")
        cls.writer = cls.enterClassContext(postgres.connect(cluster))
        cls.writer.execute("""
            create table items (k int primary key, v int, tag int);
            create index on items (tag);
            insert into items select g, 0, g % 500 from generate_series(1, 5000) g;
            analyze""")
        shard = cls.rows.call("GET", "/v1/shards?table=items").json["shards"][0]["id"]
        retrying(cls.rows.call, "POST", f"/v1/shards/{shard}/leader", {"to": "n1"})

    def count(self, node, name):
        return self.cluster.metric(node, f"filestore_{name}_total")

    def reader(self, node):
        connection = self.enterContext(postgres.connect(self.cluster, node=node))
        connection.execute("set enable_result_cache = off")
        return connection

    def assert_served_by_replica(self, node, write_and_read, reads):
        """A busy machine can make a replica lag, so one of several series must be served almost wholly."""
        def served():
            return self.count(node, "replica_reads") + self.count(node, "leased_reads")

        def is_served():
            before = served()
            for value in range(ROUNDS):
                write_and_read(value)
            return served() - before >= 0.9 * reads * ROUNDS

        self.cluster.wait(is_served, f"n{node} reads its replica")

    def test_the_row_api_sees_each_acknowledged_write(self):
        for node in 2, 3:
            def write_and_read(value, follower=self.rows.via(node)):
                self.rows.put(1, value)
                self.assertEqual(follower.get(1), value)
                self.rows.put(1, -value)
                self.assertEqual(follower.scan(), [(1, -value)])
                self.rows.put(1, value)
                self.assertEqual(follower.lookup(1, 2), [value, None])

            self.assert_served_by_replica(node, write_and_read, reads=3)

    def test_sql_sees_each_acknowledged_write(self):
        for node in 2, 3:
            def write_and_read(value, reader=self.reader(node)):
                self.writer.execute("update items set v = %s where k = 7", [value])
                self.assertEqual(reader.execute("select v from items where k = 7").fetchone(), (value,))
                self.writer.execute("update items set v = %s where k = 7", [-value])
                self.assertEqual(reader.execute("select sum(v) from items where tag = 7").fetchone(), (-value,))

            self.assert_served_by_replica(node, write_and_read, reads=2)

    def test_a_query_asks_the_leader_once_however_much_it_reads(self):
        reader = self.reader(2)
        query = "select count(*) from items a join items b on b.tag = a.k where a.tag in (select generate_series(1, 400))"
        for isolation in "read committed", "repeatable read":
            def forwards_little(isolation=isolation):
                before = self.count(2, "forwarded")
                for _ in range(10):
                    reader.execute(f"begin isolation level {isolation}")
                    self.assertEqual(reader.execute(query).fetchone(), (4000,))
                    reader.execute("commit")
                # A snapshot of the whole transaction also takes a request to the oracle, and the catalog's lease is renewed.
                return self.count(2, "forwarded") - before <= (15 if isolation == "read committed" else 25)

            self.cluster.wait(forwards_little, f"a query at {isolation} takes one request")

    def test_a_follower_sees_a_new_column_at_once(self):
        reader = self.reader(2)
        self.writer.execute("create table shapes (k int primary key); insert into shapes values (1), (2)")
        for number in range(5):
            self.assertEqual(len(reader.execute("select * from shapes", prepare=False).fetchone()), 1 + number)
            self.writer.execute(f"alter table shapes add column c{number} int")

    def test_a_follower_that_was_paused_serves_no_stale_row(self):
        follower = self.rows.via(2)
        self.rows.put(1, 0)
        self.assertEqual(follower.get(1), 0)
        self.cluster.pause(2)
        try:
            for value in range(1, 50):
                retrying(self.rows.put, 1, value)
        finally:
            self.cluster.resume(2)
        self.assertEqual(retrying(follower.get, 1), 49)
        self.database.spread_leaders("rows")
