"""Tests COPY, large inserts and index builds on three nodes. Tests/sql/scaling/large-load has a load that exceeds the nodes' memory."""

import concurrent.futures
import unittest

import psycopg

import postgres
from client import NODES, Database

ROWS = 20_000

database = cluster = None


def setUpModule():
    global database, cluster
    database = Database(unittest.addModuleCleanup, {node: {"FILESTORED_TRANSACTION_SIZE": "1MiB"} for node in NODES})
    cluster = database.cluster


def lines(numbers):
    return "".join(f"{number}\t{number * 7919 % ROWS}\t{number:0100}\n" for number in numbers)


class Loads(unittest.TestCase):
    def setUp(self):
        self.schema = self.id().rsplit(".", 1)[1][5:60]
        self.a, self.b = self.connect(1), self.connect(2)
        self.a.execute(f"create schema {self.schema}")
        self.a.execute("create table t (id integer primary key, code integer unique, name text)")

    def connect(self, node, **changes):
        connection = postgres.connect(cluster, node, options=f"-c search_path={self.schema}", **changes)
        self.addCleanup(connection.close)
        return connection

    def copy(self, connection, data):
        with connection.cursor().copy("copy t from stdin") as copy:
            copy.write(data)

    def row(self, connection, query):
        return connection.execute(query).fetchone()

    def test_loads_exceed_the_transaction_size(self):
        self.copy(self.b, lines(range(ROWS)))
        self.a.execute("create table u as select * from t")
        self.a.execute("alter table u add primary key (code), add foreign key (id) references t")
        self.a.execute("create index on u (name)")
        for table in ("t", "u"):
            self.assertEqual(self.row(self.b, f"select count(*), sum(id), sum(length(name)) from {table}"), (ROWS, sum(range(ROWS)), 100 * ROWS))
            self.assertEqual(self.row(self.b, f"select id from {table} where code = 7919"), (1,))
        self.assertEqual(self.row(self.b, f"select id from u where name = '{123:0100}'"), (123,))

    def test_a_failed_load_names_its_line_and_leaves_nothing(self):
        self.a.execute("insert into t values (1500, null, 'old')")
        with self.assertRaises(psycopg.errors.UniqueViolation) as caught:
            self.copy(self.b, lines(range(3000)) + "malformed\n")
        self.assertEqual(caught.exception.diag.context, "COPY t, line 1501")
        self.assertEqual(self.row(self.a, "select count(*), count(code) from t"), (1, 0))
        self.a.execute("delete from t")
        self.copy(self.b, lines(range(3000)))
        self.assertEqual(self.row(self.a, "select count(*) from t where code >= 0"), (3000,))

    def test_a_load_waits_for_a_writer_of_the_same_key(self):
        observer = self.connect(3)
        waiting = f"select count(*) from pg_stat_activity where pid = {self.b.info.backend_pid} and wait_event_type = 'Lock'"
        with concurrent.futures.ThreadPoolExecutor(1) as threads:
            with self.a.transaction():
                self.a.execute("insert into t values (500, null, 'first')")
                load = threads.submit(self.copy, self.b, lines(range(1000)))
                database.wait(lambda: self.row(observer, waiting) == (1,), "the load waits")
            self.assertRaises(psycopg.errors.UniqueViolation, load.result)
        self.assertEqual(self.row(self.a, "select count(*) from t"), (1,))

    def test_a_load_of_new_storage_commits_after_another_table_is_removed(self):
        self.copy(self.a, lines(range(300)))
        self.a.execute("create table emptied (id integer)")
        database.create("unrelated")
        loads = {load: self.connect(2) for load in [
            "create table u as table t", "create index on t (name)", "truncate emptied; insert into emptied select id from t",
            "savepoint s; create table undone as table t; rollback to s"]}
        for load, connection in loads.items():
            connection.execute(f"begin; {load}")
        database.client.call("DELETE", "/v1/tables/unrelated?confirm=unrelated")
        for load, connection in loads.items():
            with self.subTest(load):
                connection.execute("commit")
        self.assertEqual(self.row(self.a, "select count(*) from u join emptied using (id)"), (300,))

    def test_progress_is_shown_on_all_nodes(self):
        self.a.execute("create role load_watcher login password 'watching loads'")
        watcher = self.connect(3, user="load_watcher", password="watching loads")
        query = ("select datname, relid, command, type, bytes_processed, tuples_processed from pg_stat_progress_copy "
                 f"where pid = {self.a.info.backend_pid}")
        (table,) = self.row(self.b, "select 't'::regclass::oid")
        data = lines(range(10))
        with self.a.cursor().copy("copy t from stdin") as copy:
            copy.write(data)

            def has_progressed():
                self.a.pgconn.flush()
                return self.row(self.b, query) == ("filestore", table, "COPY FROM", "PIPE", len(data), 10)

            database.wait(has_progressed, "the rows are counted")
            self.assertEqual(self.row(watcher, query), ("filestore", None, None, None, None, None))
        self.assertIsNone(self.row(self.b, query))
