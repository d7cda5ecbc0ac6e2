"""What a client gets before an error, and what a pipeline keeps. The same tests run on FileStore and on PostgreSQL."""

import contextlib
import itertools
import random
import unittest

import psycopg
from psycopg import errors, pq

import marks
import postgres
import reference
from client import Database

SCHEMA = """
    create table t (k int primary key);
    insert into t select generate_series(1, 1100);
    create table written (k int);
    create index old on written (k);
    create table parts (k int primary key) partition by range (k);
    create table part partition of parts for values from (0) to (9);
    create sequence calls;
    create function checked(k int, bad int) returns int immutable language plpgsql as $$
        begin if k = bad then raise division_by_zero; end if; return k; end $$"""
# Each is true or a number, and fails with 22012 where k is {bad}.
VALUES = ["1 / (k - {bad})", "(1 / (k - {bad}))::text || 'x'", "case when k % 2 = 0 then 1 / (k - {bad}) else 2 / (k - {bad}) end",
          "coalesce(nullif(k, {bad}), 1 / (k - {bad}))", "k > 0 and 1 / (k - {bad}) < 9", "checked(k, {bad})",
          "unnest(array[1 / (k - {bad})])"]
HARMLESS = ["k + 1", "k::text", "k > 3 or k < 2", "random()"]
SOURCES = ["generate_series(1, 1100) k", "(select k from t order by k) s", "generate_series(1, 1100) k where 1 / (k - {other}) < 9"]
OWN_TRANSACTION = ["vacuum written", "create index concurrently on written (k)", "reindex table concurrently written",
                   "drop index concurrently old", "reindex schema public", "reindex table parts", "create database piped",
                   "drop database if exists piped", "discard all", "alter table parts detach partition part concurrently"]


class Scenarios:
    """Subclasses provide `connect()` and the schema."""

    def setUp(self):
        self.session = self.enterContext(contextlib.closing(self.connect()))
        self.session.prepare_threshold = None

    def rows_before_error(self, query):
        """Returns the first value of each row. The query must end with 22012."""
        connection = self.session.pgconn
        connection.send_query(query.encode())
        connection.set_single_row_mode()
        *rows, last = iter(connection.get_result, None)
        self.assertEqual(last.error_field(pq.DiagnosticField.SQLSTATE), b"22012", query)
        return [int(row.get_value(0, 0)) for row in rows]

    def test_random_queries_send_the_rows_before_their_first_error(self):
        draw = random.Random(1)
        for _ in range(150):
            bad, other = draw.sample([1, 2, 4, 5, 6, 17, 300, 1000, 1001, 1002, 1100], 2)
            value, source = draw.choice(VALUES), draw.choice(SOURCES)
            items = [value, *draw.sample(HARMLESS, 2), *draw.sample(["2 / (k - {other})", "k"], 0 if "unnest" in value else 1)]
            draw.shuffle(items)
            template = f"select k, {', '.join(items)} from {source}"
            query = template.format(bad=bad, other=other)
            first = min(bad, other) if "{other}" in template else bad
            self.assertEqual(self.rows_before_error(query), list(range(1, first)), query)

    def test_a_lateral_item_sends_the_rows_before_its_error(self):
        query = "select k from generate_series(1, 9) k, lateral generate_series(1, 1 + 0 / (k - 4))"
        self.assertEqual(self.rows_before_error(query), [1, 2, 3])

    def test_a_volatile_function_runs_at_most_once_for_a_row(self):
        for items in ["nextval('calls'), 1 / (4 - k)", "nextval('calls') + 0 / (4 - k)", "k, 1 / (4 - k), nextval('calls')"]:
            self.session.execute("select setval('calls', 1, false)")
            rows = self.rows_before_error(f"select {items} from generate_series(1, 5) k")
            self.assertEqual(rows, [1, 2, 3][:len(rows)])
            self.assertLessEqual(self.session.execute("select currval('calls')").fetchone()[0], 5)

    def test_copy_sends_the_rows_before_an_error(self):
        rows = []
        with self.assertRaises(errors.DivisionByZero):
            with self.session.cursor().copy("copy (select k, 1 / (4 - k) from generate_series(1, 5) k) to stdout") as copy:
                rows.extend(copy.rows())
        self.assertEqual([row[0] for row in rows], ["1", "2", "3"])

    def test_a_cursor_fails_only_at_its_bad_row_after_another_statement(self):
        self.session.execute("begin; declare c cursor for select k, 1 / (4 - k) from generate_series(1, 5) k; set local work_mem = '9MB'")
        self.assertEqual([row[0] for row in self.session.execute("fetch 3 c")], [1, 2, 3])
        self.assertRaises(errors.DivisionByZero, self.session.execute, "fetch 1 c")

    def pipeline(self, *statements):
        """Sends the statements before one Sync, and returns the SQLSTATE of the error, if any."""
        connection = self.session.pgconn
        connection.enter_pipeline_mode()
        for statement in statements:
            connection.send_query_params(statement.encode(), None)
        connection.pipeline_sync()
        state = None
        while (result := connection.get_result()) is None or result.status != pq.ExecStatus.PIPELINE_SYNC:
            if result is not None and result.status == pq.ExecStatus.FATAL_ERROR:
                state = result.error_field(pq.DiagnosticField.SQLSTATE).decode()
        connection.exit_pipeline_mode()
        return state

    def test_a_statement_that_needs_its_own_transaction_is_refused_after_another(self):
        for earlier, statement in itertools.product(["insert into written values (1)", "show work_mem"], OWN_TRANSACTION):
            self.assertEqual(self.pipeline(earlier, statement), "25001", statement)
            self.assertRaises(errors.ActiveSqlTransaction, self.session.execute, f"{earlier}; {statement}")
        self.assertEqual(self.session.execute("select from written").fetchall(), [])

    def test_a_statement_that_needs_its_own_transaction_commits_at_once(self):
        self.session.execute("create table own (k int); create temp table kept (k int)")
        self.assertIsNone(self.pipeline("begin", "insert into own values (1)", "commit", "", "vacuum own"))
        self.assertEqual(self.pipeline("discard all", "insert into own values (2)", "select 1 / 0"), "22012")
        self.assertEqual(self.session.execute("select to_regclass('kept'), count(*) from own").fetchall(), [(None, 1)])


@marks.full
class StreamsInPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect() as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls):
        return psycopg.connect(cls.address, autocommit=True)


class StreamsInFileStore(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        with cls.connect() as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls):
        return postgres.connect(cls.database.cluster, 1)
