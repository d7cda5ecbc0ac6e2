"""Tests index builds that store no intents (Docs/Decisions/0356), and that new indexes and tables reach backups, standbys and slots."""

import unittest

import psycopg

import marks
import postgres
import test_backup_accidents
import test_slots
import test_standby
from client import Database

ROWS = 1200
TABLE = f"""create table t (id integer primary key, a integer, b integer, c integer);
    insert into t select g, g * 7919 % {ROWS}, -g, g % 7 from generate_series(1, {ROWS}) g"""


def check_index(case, connection, table, column):
    """Compares the rows that an index finds with those of its table, and returns their number."""
    expected = connection.execute(f"select id, {column} from {table} order by id").fetchall()
    query = f"select id, {column} from {table} where {column} > -1000000 order by {column}"
    connection.execute("set enable_seqscan = off")
    case.assertIn(f"{table}_{column}_idx", str(connection.execute("explain " + query).fetchall()))
    case.assertEqual(sorted(connection.execute(query).fetchall()), expected)
    connection.execute("reset enable_seqscan")
    return len(expected)


@marks.observes("plans")
class Builds(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)

    def setUp(self):
        schema = self.id().rsplit(".", 1)[1][5:60]
        self.a, self.b = (self.enterContext(postgres.connect(self.database.cluster, node, options=f"-c search_path={schema}")) for node in (1, 2))
        self.a.execute(f"create schema {schema}")
        self.a.execute(TABLE)

    def intent_bytes(self):
        return self.database.cluster.metric(1, "filestore_intent_bytes")

    @marks.observes("execution")
    def test_a_build_stores_no_intents(self):
        self.a.execute("create table wide as select id, repeat(md5(id::text), 16) as name from t")
        self.database.wait(lambda: self.intent_bytes() < 5000, "the load is resolved")
        with self.a.transaction():
            self.a.execute("create index on wide (name)")
            # These intents show that the metric is newer than the build.
            self.a.execute("create table narrow as select id from t")
            self.database.wait(lambda: self.intent_bytes() > 20 * ROWS, "the metric counts the new table")
            self.assertLess(self.intent_bytes(), 256 * ROWS)
        self.b.execute("set enable_seqscan = off")
        self.assertEqual(self.b.execute("select count(*) from wide where name > ''").fetchone(), (ROWS,))

    def test_the_transaction_reads_and_changes_its_new_index(self):
        for level in ("read committed", "repeatable read", "serializable"):
            with self.subTest(level):
                self.a.execute(f"begin isolation level {level}; select count(*) from t")
                self.a.execute("create unique index on t (a); create index on t (c)")
                count = check_index(self, self.a, "t", "a")
                self.a.execute("savepoint s; delete from t where id % 2 = 0")
                check_index(self, self.a, "t", "c")
                self.assertRaises(psycopg.errors.UniqueViolation, self.a.execute, "insert into t select -id, a from t limit 1")
                self.a.execute("rollback to s")
                self.assertEqual(check_index(self, self.a, "t", "c"), count)
                self.a.execute(f"delete from t where id = (select min(id) from t); update t set a = a + {ROWS} * id, c = c + 1 where id % 400 = 0")
                self.a.execute("commit")
                for column in "ac":
                    self.assertEqual(check_index(self, self.b, "t", column), count - 1)
                self.a.execute("drop index t_a_idx, t_c_idx")

    def test_an_imported_snapshot_sees_the_new_index(self):
        with self.b.transaction():
            self.b.execute("set transaction isolation level repeatable read")
            snapshot, = self.b.execute("select pg_export_snapshot()").fetchone()
            self.a.execute(f"begin isolation level repeatable read; set transaction snapshot '{snapshot}'")
        self.a.execute("create index on t (a)")
        self.assertEqual(check_index(self, self.a, "t", "a"), ROWS)
        self.a.execute("commit")

    def test_a_build_that_is_rolled_back_leaves_no_entries_for_the_next(self):
        self.a.execute("begin; savepoint s; create index on t (a); rollback to s")
        self.a.execute("delete from t where id <= 100; create index on t (a); commit")
        self.assertEqual(check_index(self, self.b, "t", "a"), ROWS - 100)

    def test_a_duplicate_is_found_before_and_after_the_keys_leave_their_order(self):
        # The entries are large, so those of the first rows are sent before the last row is read.
        self.a.execute("create table u as select id, id as code, repeat(md5(id::text), 16) as pad from t order by id")
        for twin in (ROWS, 1):
            with self.subTest(twin):
                self.a.execute(f"insert into u select {ROWS + 1}, code, pad from u where id = {twin}")
                with self.assertRaises(psycopg.errors.UniqueViolation) as caught:
                    self.a.execute("create unique index on u (code) include (pad)")
                self.assertEqual(caught.exception.diag.message_detail, f"Key (code)=({twin}) is duplicated.")
                self.a.execute(f"delete from u where id > {ROWS}")

    def test_a_rewrite_fills_the_indexes(self):
        self.a.execute("create unique index on t (a); create index on t (c)")
        self.assertRaises(psycopg.errors.UniqueViolation, self.a.execute, "alter table t alter a type bigint using a / 2")
        self.a.execute("alter table t alter a type bigint using -a")
        for column in "ac":
            self.assertEqual(check_index(self, self.b, "t", column), ROWS)


class Consumer:
    """A consumer starts while a transaction has built some storage. That transaction and a later one then build more."""

    def build_around(self, connection, start):
        connection.execute(TABLE)
        with connection.transaction():
            connection.execute("create unique index on t (a); create table early as table t; create index on early (a)")
            connection.execute("alter table early replica identity full")
            start()
            connection.execute("create index on t (b); create table late as table t; delete from early where id = 1")
        connection.execute("create index on t (c); create index on late (a); create table last as table t")

    def check_copy(self, connection):
        for table, column, count in ("t", "a", ROWS), ("t", "b", ROWS), ("t", "c", ROWS), ("early", "a", ROWS - 1), ("late", "a", ROWS):
            self.assertEqual(check_index(self, connection, table, column), count)
        self.assertEqual(connection.execute("select count(*) from last").fetchone(), (ROWS,))


@marks.observes("plans")
class Backups(Consumer, test_backup_accidents.AccidentCase):
    def check_restore(self):
        target = test_backup_accidents.Site(self)
        target.fscluster("restore", self.backups)
        with postgres.connect(target.cluster) as connection:
            self.check_copy(connection)
        target.fscluster("check")

    def test_new_storage_reaches_an_incremental_and_a_full_backup(self):
        site = test_backup_accidents.Site(self)
        with postgres.connect(site.cluster) as connection:
            self.build_around(connection, lambda: self.back_up(site))
        self.back_up(site, "--incremental")
        self.check_restore()
        self.backups = self.directory / "later"
        self.back_up(site)
        self.check_restore()


@marks.full
@marks.observes("plans")
class Standbys(Consumer, test_standby.Case):
    def test_new_storage_reaches_a_standby(self):
        with postgres.connect(self.east.cluster) as primary:
            self.build_around(primary, lambda: self.passes(self.west, *self.link_options(self.east)))
        with postgres.connect(self.west.cluster) as standby:
            self.west.cluster.wait(lambda: standby.execute("select to_regclass('last')").fetchone()[0], "the standby has the last table")
            self.check_copy(standby)
        self.assertIn("Equal", self.passes(self.west, "verify"))


class Slots(Consumer, unittest.TestCase):
    def test_new_tables_reach_a_slot(self):
        cluster = test_backup_accidents.Site(self).cluster
        builder, reader = (self.enterContext(postgres.connect(cluster)) for _ in range(2))
        builder.execute("create publication p for all tables")
        self.build_around(builder, lambda: test_slots.create(reader))
        rows = {"early": set(), "late": set(), "last": set()}
        for transaction in test_slots.transactions(test_slots.messages(reader)):
            for kind, table, values in map(str.split, transaction):
                {"I": rows[table].add, "D": rows[table].remove}[kind](int(values.split(",")[0]))
        everything = set(range(1, ROWS + 1))
        self.assertEqual(rows, {"early": everything - {1}, "late": everything, "last": everything})
