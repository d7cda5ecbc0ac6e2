"""Statements inside functions and exported snapshots, beside other sessions. The same tests run on FileStore and on PostgreSQL.

Tests/Unit/SQLTests/Scripts/nested.sql has what one session can show.
"""

import concurrent.futures
import contextlib
import threading
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
from client import Database

DEADLINE_SECONDS = 120
SCHEMA = """
    create table t (id int primary key, n int);
    create table filler (v text);
    alter table filler alter v set storage plain;
    create role visitor;
    create function total() returns int language sql as 'select sum(n) from t';
    create function steady() returns int stable language sql as 'select sum(n) from t';
    create function run(text) returns int language plpgsql as $$ begin execute $1; return 0; end $$;
    create function pause() returns int language plpgsql as $$
        begin raise notice 'paused'; perform pg_advisory_xact_lock(1); return 0; end $$"""
# FileStore then stores the transaction's earlier writes as intents.
FILL_BUFFER = "; ".join(["insert into filler select repeat('x', 7000) from generate_series(1, 100)"] * 3)


class Scenarios:
    """Subclasses provide `connect(node)` and the schema."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.a, self.b, self.c = (self.enterContext(contextlib.closing(self.connect(node))) for node in (1, 2, 3))
        self.a.execute("delete from t; insert into t values (1, 1), (2, 2)")

    def start_until_notice(self, statement):
        noticed = threading.Event()
        self.a.add_notice_handler(lambda notice: noticed.set())
        running = self.threads.submit(self.a.execute, statement)
        self.assertTrue(noticed.wait(DEADLINE_SECONDS))
        return running

    def run_around_an_update(self, statement):
        self.b.execute("begin; select pg_advisory_xact_lock(1)")
        running = self.start_until_notice(statement)
        self.b.execute("update t set n = 10 * n; commit")
        return running.result(DEADLINE_SECONDS)

    def test_only_a_volatile_function_takes_a_new_snapshot(self):
        query = "select pause(), total(), steady(), (select sum(n) from t)"
        self.assertEqual(self.run_around_an_update(query).fetchone(), (0, 30, 3, 3))
        self.a.execute("begin isolation level repeatable read")
        self.assertEqual(self.run_around_an_update(query).fetchone(), (0, 30, 30, 30))

    def test_a_statement_that_has_sent_a_notice_is_not_retried(self):
        self.a.execute("set default_transaction_isolation = 'repeatable read'")
        with self.assertRaises(errors.SerializationFailure):
            self.run_around_an_update("do $$ begin perform pause(); update t set n = 0; end $$")

    def test_a_statement_ignores_nested_writes_that_are_stored(self):
        for isolation in ["read committed", "serializable"]:
            self.b.execute(f"begin isolation level {isolation}; update t set n = 5 where id = 1")
            change = f"update t set n = n + 100; delete from t where id = 2; insert into t values (3, 1000); {FILL_BUFFER}"
            query = "select run(%s), total(), steady(), (select n from t where id = 1), array(select n from t order by id desc)"
            self.assertEqual(self.b.execute(query, [change]).fetchone(), (0, 1105, 7, 5, [2, 5]))
            self.b.execute("rollback")

    def test_an_exception_releases_the_locks_of_its_block(self):
        self.a.execute("""begin; do $$ begin update t set n = 0 where id = 1;
            begin update t set n = 0; raise 'undo'; exception when others then null; end; end $$""")
        self.b.execute("update t set n = n + 1 where id = 2")
        self.assertEqual(self.b.execute("select * from t for update skip locked").fetchall(), [(2, 3)])

    def test_an_endless_loop_can_be_cancelled_and_keeps_its_commits(self):
        running = self.start_until_notice("""do $$ begin delete from t where id = 1; commit; raise notice 'looping';
            loop begin perform total(); exception when others then null; end; end loop; end $$""")
        self.a.cancel()
        self.assertIsInstance(running.exception(DEADLINE_SECONDS), errors.QueryCanceled)
        self.assertEqual(self.b.execute("select total()").fetchone(), (2,))

    def test_the_rights_of_a_definer_end_with_the_call(self):
        self.a.execute("create function trusted(text) returns int security definer language sql as 'select run($1) + total()'")
        self.b.execute("set role visitor")
        self.assertEqual(self.b.execute("select trusted('select'), current_user").fetchone(), (3, "visitor"))
        for statement in ["select trusted('select'), total()", "select trusted('reset role')",
                          "do $$ begin perform trusted('select 1 / 0'); exception when others then perform total(); end $$"]:
            with self.assertRaises(errors.InsufficientPrivilege, msg=statement):
                self.b.execute(statement)

    def test_a_revoked_privilege_applies_to_a_compiled_body(self):
        self.a.execute("""create function inside() returns int language plpgsql as 'begin return 1; end';
            create function outside() returns int language plpgsql as 'begin return inside(); end'""")
        self.b.execute("set role visitor; select outside()")
        self.a.execute("create or replace function inside() returns int language plpgsql as 'begin return 2; end'")
        self.assertEqual(self.b.execute("select outside()").fetchone(), (2,))
        self.a.execute("revoke execute on function inside from public")
        with self.assertRaises(errors.InsufficientPrivilege) as caught:
            self.b.execute("select outside()")
        self.assertIn("outside()", caught.exception.diag.context)

    def test_a_procedure_takes_parameters(self):
        self.a.execute("create procedure add(inout k int) language plpgsql as 'begin k := k + total(); commit; end'")
        self.assertEqual(self.b.execute("call add(%s)", [4]).fetchall(), [(7,)])

    def test_another_node_imports_a_snapshot(self):
        for isolation in ["read committed", "repeatable read"]:
            self.a.execute(f"begin isolation level {isolation}")
            identifier, total = self.a.execute("select pg_export_snapshot(), sum(n) from t").fetchone()
            self.c.execute("update t set n = n + 1")
            self.b.execute(f"begin isolation level repeatable read; set transaction snapshot '{identifier}'")
            self.a.execute("commit")
            self.assertEqual(self.b.execute("select total()").fetchone(), (total,))
            with self.assertRaises(errors.SerializationFailure):
                self.b.execute("update t set n = 0")
            self.b.execute("rollback")
        for start, error in [("begin", errors.FeatureNotSupported),
                             ("begin isolation level repeatable read; select", errors.ActiveSqlTransaction),
                             ("begin isolation level repeatable read", errors.InvalidParameterValue)]:
            with self.assertRaises(error):
                self.a.execute(f"{start}; set transaction snapshot '{identifier}'")
            self.a.execute("rollback")


@marks.full
class NestedInPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return psycopg.connect(cls.address, autocommit=True)


class NestedInFileStore(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return postgres.connect(cls.database.cluster, node)
