"""Commits across shards that take one replication round (Docs/Internals/Commits.md)."""

import concurrent.futures
import threading
import unittest

import psycopg

import postgres
from client import Database


class ParallelCommits(unittest.TestCase):
    """The tables `debits` and `credits` are in different shards, and the catalog is in a third."""

    def setUp(self):
        self.database = Database(self.addCleanup)
        self.cluster = self.database.cluster
        self.sql = self.connect(3)
        for table in ("debits", "credits"):
            self.sql.execute(f"create table {table} (id integer primary key, amount integer) with (colocation = '{table}')")
            self.sql.execute(f"insert into {table} select g, 0 from generate_series(1, 8) g")

    def connect(self, node):
        connection = postgres.connect(self.cluster, node)
        self.addCleanup(connection.close)
        return connection

    @staticmethod
    def transfer(connection, row, *others):
        with connection.transaction():
            for statement in others:
                connection.execute(statement)
            for table in ("debits", "credits"):
                connection.execute(f"update {table} set amount = amount + 1 where id = %s", [row])

    def amounts(self, row):
        return self.sql.execute("select d.amount, c.amount from debits d join credits c using (id) where id = %s", [row]).fetchone()

    def test_only_reads_without_locks_need_two_phases(self):
        counters = ("two_phase_commits_total", "parallel_commits_total")
        serializable = ("set transaction isolation level serializable", "select * from debits where id = 2")
        for statements, expected in (((), [1, 1]), (("select * from debits where id = 2 for share",), [1, 1]), (serializable, [1, 0])):
            before = self.database.metrics(*counters)
            self.transfer(self.sql, 1, *statements)
            self.assertEqual([after - earlier for earlier, after in zip(before, self.database.metrics(*counters))], expected, statements)
        self.assertEqual(self.amounts(1), (3, 3))

    def test_a_session_never_meets_the_locks_of_its_own_last_commit(self):
        locks = [f"select * from {table} where id in (1, 2) for update nowait" for table in ("debits", "credits")]
        for _ in range(100):
            self.transfer(self.sql, 1, *locks)
        self.assertEqual(self.amounts(1), (100, 100))

    def test_reported_commits_survive_their_coordinator(self):
        reported = [0] * 9
        stop = threading.Event()

        def work(row, connection):
            try:
                while not stop.is_set():
                    self.transfer(connection, row)
                    reported[row] += 1
            except psycopg.OperationalError:
                pass

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            workers = [pool.submit(work, row, self.connect(2)) for row in range(1, 9)]
            try:
                self.cluster.wait(lambda: min(reported[1:]) >= 20, "every client has committed")
                self.cluster.kill(2)
            finally:
                stop.set()
            for worker in workers:
                worker.result()
        for row in range(1, 9):
            debit, credit = self.amounts(row)
            self.assertEqual(debit, credit)
            self.assertIn(debit - reported[row], (0, 1))
