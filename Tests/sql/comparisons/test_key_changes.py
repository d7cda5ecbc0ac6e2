"""At read committed, a waiting statement follows a row whose primary key changes. The same tests run on FileStore and on PostgreSQL."""

import concurrent.futures
import contextlib
import time
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
from client import Database
from elections import AssumesStableLeaders

SCHEMA = """
    create table plain (id int primary key, name text, n int default 0, body text);
    create index on plain (name);
    create table watched (like plain including all);
    create function pass() returns trigger language plpgsql as 'begin return coalesce(new, old); end';
    create trigger pass before update or delete on watched for each row execute function pass();
    create table whole (like plain including all) partition by range (id);
    create table part_low partition of whole for values from (minvalue) to (10000);
    create table part_high partition of whole default"""
TABLES = ("plain", "watched", "whole")
MOVE = "update {0} set id = 7 where id = 1"
INCREMENT = "update {0} set n = n + 1 where name = 'a' returning id, n"


class Scenarios:
    """Subclasses provide `connect(node)` and the tables."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(3))
        self.a, self.b, self.c = (self.enterContext(contextlib.closing(self.connect(node))) for node in (1, 2, 3))

    def reset(self, table):
        self.a.execute(f"delete from {table}; insert into {table} values (1, 'a'), (2, 'b')")

    def after_waiting(self, first, second, meanwhile=()):
        """Runs `second` in a block, which the node cannot repeat. Once it waits for `first`, commits `meanwhile` and then `first`."""
        pid = self.b.info.backend_pid
        with self.b.transaction():
            with self.a.transaction():
                self.a.execute(first)
                future = self.threads.submit(self.b.execute, second)
                while not self.c.execute("select cardinality(pg_blocking_pids(%s::int))", [pid]).fetchone()[0]:
                    if future.done():
                        self.fail(f"{second} did not wait: {future.exception()}")
                    time.sleep(0.005)
                for statement in meanwhile:
                    self.c.execute(statement)
            return future.result()

    def check(self, first, second, expected, query=None):
        """Compares the rows of `second`, or those of a later query, for each kind of table."""
        for table in TABLES:
            with self.subTest(table, first=first, second=second):
                self.reset(table)
                result = self.after_waiting(first.format(table), second.format(table))
                self.assertCountEqual(self.a.execute(query.format(table)) if query else result, expected)

    def test_each_kind_of_statement_follows_the_row(self):
        rows = "select id, n from {0} where name = 'a'"
        self.check(MOVE, INCREMENT, [(7, 1)], rows)
        self.check(MOVE, "update {0} set id = id + 1 where name = 'a'", [(8, 0)], rows)
        self.check(MOVE, "delete from {0} where name = 'a'", [(2,)], "select id from {0}")
        self.check(MOVE, "merge into {0} using (select) v on name = 'a' when matched then update set n = id", [(7, 7)], rows)
        self.check(MOVE, "update {0} set n = n + 1 from generate_series(1, 3) returning id, n", [(2, 1), (7, 1)])
        for mode in ("update", "key share"):
            self.check(MOVE, f"{rows} for {mode}", [(7, 0)])

    @marks.full
    def test_a_row_that_no_longer_matches_is_skipped(self):
        self.check(MOVE, "delete from {0} where id < 5 returning id", [(2,)])
        self.check(MOVE, "select from {0} where id = 1 for update", [])
        self.check("update {0} set id = 7, name = 'c' where id = 1", INCREMENT, [])
        self.check(MOVE + "; delete from {0}", INCREMENT, [])

    @marks.full
    def test_earlier_changes_and_those_that_were_rolled_back_lead_nowhere(self):
        self.check(MOVE, INCREMENT, [(7, 1)])
        self.check("savepoint s; " + MOVE + "; rollback to s; delete from {0}; insert into {0} values (7, 'a')", INCREMENT, [])

    @marks.full
    def test_rows_that_take_each_others_keys_are_not_confused(self):
        swap = MOVE + "; update {0} set id = 1 where id = 2; update {0} set id = 2 where id = 7"
        both = "update {0} set n = n + 1 returning id, name, n"
        self.check(swap, INCREMENT, [(2, 1)])
        self.check(swap, both, [(1, "b", 1), (2, "a", 1)])
        # FileStore cannot distinguish the new row from the old one unless some column differs.
        self.check(MOVE + "; insert into {0} values (1, 'a', 5)", INCREMENT, [(7, 1)])
        self.check("delete from {0} where id = 2; update {0} set id = 2", both, [(2, "a", 1)])

    def test_a_row_is_followed_through_several_transactions(self):
        self.reset("plain")
        changes = [f"update plain set id = {key} where name = 'b'" for key in (7, 2, 8, 9)]
        changes += ["insert into plain values (2, 'c')", "update plain set id = 3 where id = 2"]
        result = self.after_waiting("select from plain where id = 1 for update", "select id, name from plain order by id for update", changes)
        self.assertEqual(result.fetchall(), [(1, "a"), (9, "b")])

    def test_a_statement_by_key_fails_only_if_it_is_blocked_by_a_move_to_another_partition(self):
        move = "update whole set id = 10000 where id = 1"
        for table in ("whole", "part_low"):
            for statement in (f"update {table} set n = 1 where id = 1", f"delete from {table} where id = 1", f"select from {table} where id = 1 for update"):
                with self.subTest(statement):
                    self.reset("whole")
                    self.assertRaises(errors.SerializationFailure, self.after_waiting, move, statement)
                    # The mark of that move must not affect later statements.
                    self.reset("whole")
                    self.assertEqual(self.after_waiting("delete from whole where id = 1", statement).rowcount, 0)
                    self.reset("whole")
                    self.assertEqual(self.after_waiting("update whole set n = 2 where id = 1", statement).rowcount, 1)
                    self.reset("whole")
                    with self.b.transaction():
                        self.b.execute("update whole set n = 1 where id = 2")
                        self.a.execute(move)
                        self.assertEqual(self.b.execute(statement).rowcount, 0)

    @marks.full
    def test_a_row_is_not_followed_to_another_partition_or_at_repeatable_read(self):
        for change, level in (("; update {0} set id = 10000 where id = 7", "read committed"), ("", "repeatable read")):
            self.reset("whole")
            self.b.execute(f"set default_transaction_isolation = '{level}'")
            self.assertRaises(errors.SerializationFailure, self.after_waiting, (MOVE + change).format("whole"), INCREMENT.format("whole"))

    @marks.full
    def test_large_values_are_read_at_the_new_key(self):
        change = "update {0} set id = 7, body = repeat('long', 100000) where id = 1"
        self.check(change, "select length(body) from {0} where name = 'a' for key share", [(400000,)])
        self.check(change, INCREMENT, [(400000,)], "select length(body) from {0} where n = 1")

    @marks.full
    def test_rows_that_move_ahead_of_a_long_scan_are_changed_once(self):
        for table in TABLES:
            with self.subTest(table):
                self.a.execute(f"delete from {table}; insert into {table} select generate_series(1, 3000)")
                self.after_waiting(f"update {table} set id = id + 5000 where id < 300", f"update {table} set n = n + 1")
                self.assertEqual(self.a.execute(f"select n, count(*) from {table} group by n").fetchall(), [(1, 3000)])

    def test_clients_that_never_retry_lose_no_update(self):
        def run(session):
            for _ in range(20):
                with session.transaction():
                    session.execute("update plain set id = id + 1, n = n + 1 where name = 'b'")

        self.reset("plain")
        list(self.threads.map(run, (self.a, self.b, self.c)))
        self.assertEqual(self.a.execute("select id, n from plain where name = 'b'").fetchall(), [(62, 60)])


@marks.full
class KeyChangesOfPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return psycopg.connect(cls.address, autocommit=True)


class KeyChangesInOneShard(Scenarios, AssumesStableLeaders, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return postgres.connect(cls.database.cluster, node)


@marks.full
class KeyChangesOfASplitTable(KeyChangesInOneShard):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.detach("plain")
        cls.database.split("plain", 0, 5)
        cls.database.spread_leaders("plain")
