"""Tests the schema changes that copy typed storage to the key-value format."""

import concurrent.futures
import itertools
import threading
import unittest

import psycopg

import postgres
from client import A, B, C, CUTS, NODES, REPEATABLE_READ, Database, Problem, retrying

ADD_COLUMN = {"changes": [{"op": "add_column", "name": "note", "type": "text", "nullable": True}]}

database = cluster = None


def patch(table):
    return table.call("PATCH", f"/v1/tables/{table.table}", ADD_COLUMN).json


class Writers:
    """One thread per node increments its own rows in three shards, and reads them back through another node."""

    def __init__(self, table):
        self.table, self.acknowledged, self.stop = table, {}, threading.Event()
        self.rounds = dict.fromkeys(NODES, 0)
        self.threads = concurrent.futures.ThreadPoolExecutor(len(NODES))
        self.futures = [self.threads.submit(self._run, node) for node in NODES]

    def _run(self, node):
        writer, reader, keys = self.table.via(node), self.table.via(node % 3 + 1), [key + node for key in (A, B, C)]
        for value in itertools.count(1):
            # Each round also leaves a new row, so that a later write cannot hide a lost one.
            values = {**dict.fromkeys(keys, value), 1000 * value + node: value}
            if value % 2:
                writer.write(values)
            else:
                for key in values:
                    writer.put(key, value)
            self.acknowledged.update(values)
            assert (reader.get(keys[0]), reader.lookup(*keys)) == (value, [value] * 3), "a read is stale"
            self.rounds[node] = value
            if self.stop.is_set():
                return

    def wait_for_progress(self):
        before = dict(self.rounds)
        self.table.connections.cluster.wait(
            lambda: any(future.done() for future in self.futures) or all(self.rounds[node] > before[node] + 1 for node in NODES),
            "all writers make progress")

    def __enter__(self):
        self.wait_for_progress()
        return self

    def __exit__(self, *_):
        try:
            self.wait_for_progress()
        finally:
            self.stop.set()
            self.threads.shutdown()
        for future in self.futures:
            future.result()


class Rewrite(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        global database, cluster
        database = Database(cls.addClassCleanup)
        cluster = database.cluster

    def setUp(self):
        self.sql = self.enterContext(postgres.connect(cluster, 2))

    def tearDown(self):
        for node, process in cluster.processes.items():
            self.assertIsNone(process.poll(), cluster.log_end(node))

    def code(self, call, *arguments):
        with self.assertRaises(Problem) as caught:
            call(*arguments)
        return caught.exception.code

    def assert_converted(self, table, rows):
        self.assertEqual(dict(table.scan()), rows)
        self.assertEqual(dict(self.sql.execute(f"select k, v from {table.table}").fetchall()), rows)
        self.assertNotIn(table.table, database.stored_tables())

    def test_a_patch_loses_no_write_and_fails_no_request(self):
        """This test runs first, so a conversion also creates SQL's catalog."""
        table = database.create("patched", CUTS)
        with Writers(table) as writers:
            self.assertEqual(patch(table.via(3))["columns"][-1]["name"], "note")
        self.assert_converted(table, writers.acknowledged)

    def test_a_retry_is_replayed_and_an_old_etag_does_not_match(self):
        table = database.create("retried", CUTS)
        once, slot = table.using({"idempotency-key": "a"}), table.using({"idempotency-key": "s", "fs-sequence": "5"})
        first, batch = once.put(B, 1), slot.write({A: 1, C: 1})
        patch(table)
        self.assertEqual(self.code(table.using({"if-match": first.headers["etag"]}).put, B, 3), "condition-failed")
        table.write({A: 2, B: 2})
        again = once.via(2).put(B, 1)
        self.assertEqual((again.status, again.headers["etag"], again.headers["fs-replayed"]), (201, first.headers["etag"], "true"))
        self.assertEqual(slot.write({A: 1, C: 1}).json, batch.json)
        self.assertRaises(Problem, slot.using({"fs-sequence": "4"}).put, A, 0)
        once.put(7, 7)
        slot.using({"fs-sequence": "6"}).put(C, 6)
        self.assert_converted(table, {A: 2, B: 2, C: 6, 7: 7})

    def test_a_row_that_sql_cannot_store_is_named(self):
        table = database.create("nul")
        table.row("PUT", 7, {"v": 1, "padding": "a\0b"})
        with self.assertRaisesRegex(psycopg.errors.CharacterNotInRepertoire, r"\(7, 1, a"):
            self.sql.execute("alter table nul add note text")
        table.put(7, 2)
        self.assertIn("nul", database.stored_tables())

    def test_older_transactions_and_cursors_fail(self):
        table = database.create("older")
        table.write({1: 1, 2: 2})
        cursor = table.call("GET", "/v1/tables/older/rows?limit=1").json["cursor"]
        writer, reader = table.begin(), table.begin(REPEATABLE_READ)
        writer.put(1, 5)
        self.sql.execute("begin isolation level repeatable read; select 1")
        patch(table)
        self.assertEqual(self.code(writer.commit), "serialization-failure")
        self.assertEqual(self.code(reader.get, 1), "serialization-failure")
        self.assertRaises(psycopg.errors.SerializationFailure, self.sql.execute, "table older")
        self.sql.execute("rollback")
        self.assertRaises(Problem, table.scan, f"&cursor={cursor}")
        self.assert_converted(table, {1: 1, 2: 2})

    def test_writers_continue_after_the_converting_node_has_died(self):
        table = database.create("abandoned", CUTS)
        table.write({A: 1, B: 1})
        self.sql.execute("begin; alter table abandoned drop column v")
        cluster.kill(2)
        self.sql.close()
        retrying(table.put, A, 2)
        cluster.start(2)
        cluster.wait_ready()
        self.assertEqual(dict(retrying(table.scan)), {A: 2, B: 1})

    def test_alter_table_loses_no_write_and_fails_no_request(self):
        for name, options in (("hashed", {"partition": "hash", "shards": 3}), ("colocated", {"colocation": "group"})):
            table = database.create(name, **options)
            with Writers(table) as writers:
                self.sql.execute(f"begin; alter table {name} drop column v; rollback")
                self.assertIn(name, database.stored_tables())
                writers.wait_for_progress()
                self.sql.execute(f"create index on {name} (v); alter table {name} alter v drop not null")
            self.assert_converted(table, writers.acknowledged)
            self.assertLessEqual(options.items(), table.call("GET", f"/v1/tables/{name}").json.items())

    def test_a_waiting_drop_removes_the_rewritten_table(self):
        table = database.create("dropped")
        self.sql.execute("begin; alter table dropped add note text")
        with concurrent.futures.ThreadPoolExecutor(1) as threads:
            drop = threads.submit(table.call, "DELETE", "/v1/tables/dropped?confirm=dropped")
            database.wait(database.lock_waits, "the drop waits")
            self.sql.execute("commit")
            self.assertEqual(drop.result().status, 204)
        self.assertEqual(self.code(table.get, 1), "table-not-found")
