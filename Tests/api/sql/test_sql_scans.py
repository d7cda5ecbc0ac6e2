"""Scans of one large table by several threads."""

import os
import unittest

import postgres
from cluster import Cluster

ROWS = 30_000
cluster = None


def setUpModule():
    global cluster
    cluster = Cluster("scans")
    unittest.addModuleCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    cluster.start()
    cluster.wait_ready()
    with postgres.connect(cluster) as connection:
        connection.execute("create table t (id integer primary key, kind integer, ratio float8, name text)")
        connection.execute(f"insert into t select n, n % 7, 1.0 / n, md5(n::text) from generate_series(1, {ROWS}) n")


def connect():
    """Only a session on the leader of the table's shard has helpers."""
    connection = postgres.connect(cluster, node=cluster.leader_of("sql.catalog"))
    connection.execute("set enable_result_cache = off")
    return connection


class ParallelScans(unittest.TestCase):
    def test_the_number_of_helpers_changes_no_result(self):
        queries = [
            "select kind, count(*), sum(id), max(id) from t where id % 10 < 5 group by kind",
            "select sum(ratio), md5(string_agg(name, '')) from t where name like '%a%'",
            "select id from t where kind = 3 order by id desc limit 3000",
        ]
        with connect() as connection:
            for query in queries:
                connection.execute("set max_parallel_workers_per_gather = 0")
                expected = connection.execute(query).fetchall()
                for helpers in (1, 4):
                    with self.subTest(query=query, helpers=helpers):
                        connection.execute(f"set max_parallel_workers_per_gather = {helpers}")
                        self.assertEqual(connection.execute(query).fetchall(), expected)

    def test_a_scan_keeps_its_snapshot_while_rows_change(self):
        query = "select count(*), sum(kind) from t where id % 2 = 0"
        with connect() as reader, connect() as writer:
            reader.execute("begin isolation level repeatable read")
            expected = reader.execute(query).fetchall()
            writer.execute("delete from t where id % 500 = 0")
            writer.execute("update t set kind = kind + 1 where id % 300 = 0")
            self.assertEqual(reader.execute(query).fetchall(), expected)
            reader.execute("commit")
            self.assertNotEqual(reader.execute(query).fetchall(), expected)


if __name__ == "__main__":
    unittest.main()
