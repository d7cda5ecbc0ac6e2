"""MERGE and partitioned tables with concurrent sessions, COPY and EXPLAIN. The same tests run on FileStore and on PostgreSQL.

The scripts merge.sql and partition-rows.sql in Tests/Unit/SQLTests/Scripts have what plain statements of one session can show.
"""

import concurrent.futures
import contextlib
import re
import time
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
from client import Database, Problem

SCHEMA = """
    create table plain (id int primary key, n int default 7, body text);
    create table whole (like plain including all) partition by range (id);
    create table part_low (body text, n int, id int not null);
    alter table whole attach partition part_low for values from (0) to (10000);
    create table part_high partition of whole for values from (10000) to (20000)"""
MERGE = """merge into {} using (values (1)) v (k) on id = k and n < 100
    when matched and n > 10 then delete when matched then update set n = n + 1 when not matched then insert values (2, 0)"""


class Scenarios:
    """Subclasses provide `connect()` and the tables."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.a, self.b = (self.enterContext(contextlib.closing(self.connect())) for _ in range(2))
        self.reset()

    def reset(self):
        self.a.execute("delete from plain; delete from whole; insert into plain values (1, 0); insert into whole values (1, 0)")

    def after_waiting(self, first, second):
        """Runs `second` while the transaction of `first` is open, and commits that once `second` waits for it."""
        pid = self.b.info.backend_pid
        with self.a.transaction():
            self.a.execute(first)
            future = self.threads.submit(self.b.execute, second)
            while not self.a.execute("select cardinality(pg_blocking_pids(%s::int))", [pid]).fetchone()[0]:
                if future.done():
                    self.fail(f"{second} did not wait: {future.exception()}")
                time.sleep(0.005)
        return future.result()

    def rows(self, table):
        return self.a.execute(f"select id, n from {table} order by id").fetchall()

    def copy(self, statement, ids):
        cursor = self.a.cursor()
        with cursor.copy(statement) as copy:
            copy.write("".join(f"{number}\n" for number in ids))
        return cursor.rowcount

    def test_merge_chooses_again_after_a_concurrent_change(self):
        cases = {"update {} set n = 5": [(1, 6)], "update {} set n = 50": [], "update {} set n = 500": [(1, 500), (2, 0)],
                 "delete from {}": [(2, 0)]}
        for table in ("plain", "whole"):
            for change, expected in cases.items():
                with self.subTest(change.format(table)):
                    self.reset()
                    self.after_waiting(change.format(table), MERGE.format(table))
                    self.assertEqual(self.rows(table), expected)

    def test_merge_fails_after_a_concurrent_change_at_repeatable_read(self):
        self.b.execute("begin isolation level repeatable read; select from plain")
        with self.assertRaises(errors.SerializationFailure):
            self.after_waiting("update plain set n = 5", MERGE.format("plain"))

    def test_a_waiting_statement_gets_the_new_version_of_a_partitions_row(self):
        self.assertEqual(self.after_waiting("update part_low set n = 5", "select id, n from whole for update").fetchall(), [(1, 5)])
        self.assertEqual(self.after_waiting("update part_low set n = 6", "delete from whole where n = 5").rowcount, 0)
        self.after_waiting("update part_low set n = 7", "update whole set id = 10000 + n")
        self.assertEqual(self.rows("part_high"), [(10007, 7)])

    def test_a_waiting_statement_fails_if_its_row_has_moved_but_skips_a_deleted_one(self):
        for statement in ("update whole set n = n + 1", "delete from whole where id = 1", "select from whole for update",
                          "select from whole for key share", "merge into whole using (select) v on n < 9 when matched then delete"):
            with self.subTest(statement):
                self.reset()
                with self.assertRaises(errors.SerializationFailure), self.b.transaction():
                    self.after_waiting("update whole set id = 10000", statement)
                # Neither that earlier move of the key counts, nor one that is rolled back, nor that of another row.
                self.reset()
                deletion = """savepoint s; update whole set id = 10000; rollback to s;
                    delete from whole; insert into whole values (2); update whole set id = 10000"""
                with self.b.transaction():
                    self.assertEqual(self.after_waiting(deletion, statement).rowcount, 0)

    def test_a_writer_locks_only_its_partitions_and_sees_their_new_indexes(self):
        with self.a.transaction():
            self.a.execute("lock part_high in share mode")
            self.b.execute("insert into whole values (2, 2); update whole set n = 3 where id = 2")
        with self.assertRaises(errors.UniqueViolation):
            self.after_waiting("create unique index by_n on part_low (n)", "insert into whole values (3, 3)")
        self.a.execute("drop index by_n")

    def test_a_prepared_lookup_finds_a_new_partition(self):
        def find():
            return self.b.execute("select n from whole where id = %s", [-1], prepare=True).fetchall()

        self.assertEqual(find(), [])
        self.a.execute("create table part_rest partition of whole default; insert into whole values (-1)")
        self.assertEqual(find(), [(7,)])
        self.a.execute("drop table part_rest")
        self.assertEqual(find(), [])

    def test_a_large_value_moves_with_its_row(self):
        self.a.execute("update whole set body = repeat('long', 100000); update whole set n = 1; update whole set id = 10000")
        self.assertEqual(self.a.execute("select body = repeat('long', 100000) from part_high").fetchall(), [(True,)])

    def test_policies_and_conflicts_see_the_partition_of_a_row(self):
        upsert = "insert into whole values (1) on conflict (id) do update set body = whole.tableoid::regclass returning body"
        self.assertEqual(self.a.execute(upsert).fetchall(), [("part_low",)])
        self.a.execute("create role clerk; grant all on whole to clerk")
        with self.a.transaction(force_rollback=True):
            self.a.execute("""alter table whole enable row level security;
                create policy low on whole using ((select tableoid) = 'part_low'::regclass); set local role clerk""")
            self.assertEqual(self.a.execute(MERGE.format("whole")).rowcount, 1)
            self.a.execute("insert into whole values (5)")
            for statement in ("insert into whole values (10000)", "update whole set id = id + 10000"):
                with self.assertRaises(errors.InsufficientPrivilege), self.a.transaction():
                    self.a.execute(statement)

    @marks.observes("plans")
    def test_explain_lists_the_remaining_partitions(self):
        cases = {"id = 5": ["low"], "id >= 10000": ["high"], "id in (1, 10001)": ["low", "high"], "id < 0 or id > 15000": ["high"],
                 "id is null": [], "n = 5": ["low", "high"]}
        for condition, expected in cases.items():
            plan = self.a.execute(f"explain select * from whole where {condition}").fetchall()
            self.assertEqual(re.findall(r"on part_(low|high)\b", str(plan)), expected, condition)

    def test_copy_routes_rows_and_names_the_failing_line(self):
        self.assertEqual(self.copy("copy whole (id) from stdin", [*range(6000, 14000), 2, 14000, 3]), 8003)
        self.assertEqual([len(self.rows(table)) for table in ("part_low", "part_high")], [4003, 4001])
        for table, ids, error in [("whole", [4, 15000, -1], errors.CheckViolation), ("whole", [4, 15000, 4, 15001], errors.UniqueViolation),
                                  ("part_low", [4, 5, 15000], errors.CheckViolation)]:
            with self.assertRaisesRegex(error, "line 3"):
                self.copy(f"copy {table} (id) from stdin", ids)

    def test_the_condition_of_copy_sees_defaults_and_keeps_lines(self):
        for table in ("plain", "whole"):
            self.assertEqual(self.copy(f"copy {table} (id) from stdin where id > n", [-1, 1, 8, 7, 9]), 2)
            self.assertEqual(self.rows(table), [(1, 0), (8, 7), (9, 7)])
            with self.assertRaisesRegex(errors.UniqueViolation, "line 4"):
                self.copy(f"copy {table} (id) from stdin where id > n", [1, 10, 2, 9])


@marks.full
class RoutedWritesOfPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect() as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls):
        return psycopg.connect(cls.address, autocommit=True)


class RoutedWrites(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        with cls.connect() as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls):
        return postgres.connect(cls.database.cluster, 1)

    def test_both_sides_get_an_action_if_a_concurrent_change_breaks_their_match(self):
        merge = """merge into {} using (values (1)) v (k) on id = k and n < 100 when matched then update set n = n + 1
            when not matched then insert values (2, 0) when not matched by source then update set n = -n
            returning merge_action(), old.n, new.n"""
        cases = {"update {} set n = 5": [("UPDATE", 5, 6)], "update {} set n = 500": [("UPDATE", 500, -500), ("INSERT", None, 0)],
                 "delete from {}": [("INSERT", None, 0)]}
        for table in ("plain", "whole"):
            for change, expected in cases.items():
                with self.subTest(change.format(table)):
                    self.reset()
                    self.assertEqual(self.after_waiting(change.format(table), merge.format(table)).fetchall(), expected)

    def test_the_old_row_is_the_one_that_a_concurrent_change_has_left(self):
        for table in ("plain", "whole"):
            returned = self.after_waiting(f"update {table} set n = 5", f"update {table} set n = n + 1 where n >= 0 returning old.n, new.n")
            self.assertEqual(returned.fetchall(), [(5, 6)])

    def test_a_statement_outside_a_block_is_repeated_if_its_row_has_moved(self):
        self.after_waiting("update whole set id = 10000", "update whole set n = n + 1")
        self.assertEqual(self.rows("whole"), [(10000, 1)])

    def test_the_row_api_obeys_the_bounds_of_a_partition(self):
        call = self.database.client.call
        call("PUT", "/v1/tables/part_low/rows/5", {"n": 5})
        with self.assertRaisesRegex(Problem, "partition constraint"):
            call("PUT", "/v1/tables/part_low/rows/15000", {"n": 5})
        call("PUT", "/v1/tables/whole/rows/6", {"n": 6})
        self.assertEqual(call("GET", "/v1/tables/part_low/rows/6").json["n"], 6)
        self.assertEqual(call("GET", "/v1/tables/whole/rows/5").json["n"], 5)
        self.assertEqual(self.rows("whole"), [(1, 0), (5, 5), (6, 6)])
