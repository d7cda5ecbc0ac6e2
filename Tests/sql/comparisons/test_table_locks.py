"""Table locks, schema changes beside writers, and savepoints. The same tests run on FileStore and on PostgreSQL.

No test depends on timing. A conflict is shown by NOWAIT or by pg_blocking_pids, and its absence by a statement that completes while
the other transaction is still open.
"""

import concurrent.futures
import contextlib
import time
import unittest

import psycopg

import marks
import postgres
import reference
from client import Database

DEADLINE_SECONDS = 60
# The columns are in the order of the lines.
CONFLICTS = {
    "access share":           ".......X",
    "row share":              "......XX",
    "row exclusive":          "....XXXX",
    "share update exclusive": "...XXXXX",
    "share":                  "..XX.XXX",
    "share row exclusive":    "..XXXXXX",
    "exclusive":              ".XXXXXXX",
    "access exclusive":       "XXXXXXXX",
}
SCHEMA = """
    create table parent (id int primary key);
    create table t (id int primary key, v int, p int);
    create table child (id int primary key, t int references t);
    create index by_p on t (p);
    insert into parent values (1), (2);
    insert into t values (1, 1, 1), (2, 2, 1), (8, 8, 1), (9, 9, 2)"""
RESET = """
    drop index if exists by_v;
    alter table t drop if exists extra, drop constraint if exists positive, drop constraint if exists up;
    alter table t add constraint positive check (v > 0) not valid;
    alter table t add constraint up foreign key (p) references parent on delete cascade not valid"""
# The mode that each statement takes on the table t.
STATEMENTS = {
    "access share": ["create view w as select id from t"],
    "row share": [
        "select from t where id = 1 for update", "select from t for no key update", "select from t for share",
        "select from t for key share", "insert into child values (1, 1)"],
    "row exclusive": [
        "insert into t values (3, 3, 1)", "update t set v = 5 where id = 8", "delete from t where v < 0", "delete from parent where id = 2",
        "select from t where id = 1 for update; update t set v = 5 where id = 1"],
    "share update exclusive": [
        "comment on table t is 'x'", "comment on column t.v is 'x'", "analyze t", "alter table t validate constraint positive",
        "alter table t validate constraint up"],
    "share row exclusive": [
        "alter table t add foreign key (v) references parent not valid", "alter table child add foreign key (id) references t",
        "create table u (t int references t)", "lock t in share mode; update t set v = 5 where id = 1"],
    "access exclusive": [
        "alter table t add extra int", "alter table t alter v set default 1", "alter table t add check (v < 10000) not valid",
        "alter table t validate constraint positive, alter v set not null", "alter table t rename v to w", "alter table t rename to u",
        "alter table t drop constraint up", "drop index by_p", "truncate t cascade", "drop table t cascade"],
}


class Scenarios:
    """The tests for both systems. Subclasses provide `connect(node)` and the tables."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.a, self.b, self.c, self.observer = (self.enterContext(contextlib.closing(self.connect(node))) for node in (1, 2, 3, 1))
        for session in (self.a, self.b, self.c, self.observer):
            session.execute(f"set lock_timeout = '{DEADLINE_SECONDS}s'")
        self.a.execute(RESET)

    @contextlib.contextmanager
    def holding(self, session, statement):
        try:
            session.execute(f"begin; {statement}")
            yield
        finally:
            session.execute("rollback")

    def assert_free(self, statement):
        with self.holding(self.c, statement):
            pass

    def assert_locked(self, statement):
        with self.assertRaises(psycopg.errors.LockNotAvailable, msg=statement):
            self.assert_free(f"{statement} nowait")

    def assert_mode(self, held):
        for mode, mark in zip(CONFLICTS, CONFLICTS[held]):
            (self.assert_locked if mark == "X" else self.assert_free)(f"lock t in {mode} mode")

    def start(self, session, statement, must_wait=True):
        """Returns a statement's future once it waits for the session `a`, or has ended."""
        pids = [self.a.info.backend_pid, session.info.backend_pid]
        future = self.threads.submit(session.execute, statement)
        deadline = time.monotonic() + DEADLINE_SECONDS
        while not future.done() and not self.observer.execute("select %s::int = any(pg_blocking_pids(%s::int))", pids).fetchone()[0]:
            self.assertLess(time.monotonic(), deadline, statement)
            time.sleep(0.01)
        if future.done():
            future.result()
            self.assertFalse(must_wait, f"{statement} did not wait")
        return future

    def test_all_pairs_of_modes(self):
        for mode in CONFLICTS:
            with self.subTest(mode), self.holding(self.a, f"lock t in {mode} mode"):
                self.assert_mode(mode)

    def test_the_mode_of_each_statement(self):
        for mode, statements in [*STATEMENTS.items(), (self.INDEX_MODE, ["create index on t (v)"])]:
            for statement in statements:
                with self.subTest(statement), self.holding(self.a, statement):
                    self.assert_mode(mode)

    def test_statements_wait_only_for_conflicting_modes(self):
        for wanted, statement in (("row share", "select from t where id = 8 for update"), ("row exclusive", "update t set v = 8 where id = 8")):
            for mode, mark in zip(CONFLICTS, CONFLICTS[wanted]):
                with self.subTest(statement, mode=mode):
                    with self.holding(self.a, f"lock t in {mode} mode"):
                        future = self.start(self.b, statement, must_wait=False)
                        if mark == "X":
                            self.assertFalse(future.done())
                        else:
                            future.result()
                    future.result()

    def test_a_waiter_delays_only_the_modes_that_conflict_with_it(self):
        with self.holding(self.a, "update t set v = 1 where id = 1"):
            future = self.start(self.b, "begin; lock t in share mode; commit")
            self.assert_free("select from t where id = 8 for update")
            self.assert_locked("lock t in share update exclusive mode")
            self.a.execute("lock t in exclusive mode")
        future.result()

    def test_two_holders_of_share_commit(self):
        for statement in ("begin; lock t in share mode", "commit"):
            self.a.execute(statement)
            self.b.execute(statement)

    def test_a_locker_of_rows_outlasts_an_index_build_and_then_maintains_the_index(self):
        self.a.execute("update t set v = 1 where id = 1")
        self.a.execute("begin; select from t where id = 1 for update")
        self.c.execute("begin; select from t where id = 8 for update")
        self.b.execute("create unique index by_v on t (v)")
        self.a.execute("update t set v = 77 where id = 1; commit")
        self.c.execute("commit")
        self.assertRaises(psycopg.errors.UniqueViolation, self.b.execute, "insert into t values (77, 77)")

    def test_newer_writers_pass_a_concurrent_change(self):
        changes = ["create index concurrently by_v on t (v)", "reindex index concurrently by_v", "comment on table t is 'busy'",
                   "alter table t validate constraint positive", "alter table t validate constraint up", "drop index concurrently by_v"]
        for number, change in enumerate(changes):
            with self.subTest(change):
                keys = [100 + number, 200 + number, 300 + number]
                self.a.execute(f"begin; insert into t values ({keys[0]}, {keys[0]}, 1)")
                future = self.start(self.b, change, must_wait="concurrently" in change)
                self.c.execute(f"begin; insert into t values ({keys[1]}, {keys[1]}, 1)")
                self.a.execute("commit")
                self.a.execute(f"insert into t values ({keys[2]}, {keys[2]}, 1)")
                self.c.execute("commit")
                future.result()
                for key in keys:
                    self.assertEqual(self.a.execute(f"select id from t where v = {key}").fetchall(), [(key,)])

    def test_writers_continue_while_a_validation_is_uncommitted(self):
        self.a.execute("begin; alter table t validate constraint up; comment on table t is 'valid'")
        self.b.execute("insert into parent values (50); insert into t values (50, 50, 50)")
        self.b.execute("delete from parent where id = 50")
        self.a.execute("commit")
        query = "select convalidated, obj_description(conrelid, 'pg_class') from pg_constraint where conname = 'up'"
        self.assertEqual(self.b.execute(query).fetchall(), [(True, "valid")])

    def test_concurrent_changes_finish_under_load_and_fail_no_writer(self):
        def change():
            for statement in ("alter table t validate constraint up", "create index concurrently by_v on t (v)"):
                self.observer.execute(statement)

        def write(session, key):
            while not changes.done():
                session.execute(f"begin; insert into parent values ({key}); insert into t values ({key}, {key}, {key})")
                session.execute("select pg_sleep(0.03); commit")
                session.execute(f"delete from parent where id = {key}")

        changes = self.threads.submit(change)
        list(self.threads.map(write, (self.a, self.b, self.c), (61, 62, 63)))
        changes.result()
        self.assertEqual(self.a.execute("select v from t where v in (61, 62, 63)").fetchall(), [])

    def test_a_statement_waits_for_its_new_column(self):
        self.a.execute("begin; alter table t add extra int")
        future = self.start(self.b, "update t set extra = 1 where id = 1")
        self.a.execute("rollback")
        self.assertRaises(psycopg.errors.UndefinedColumn, future.result)
        self.a.execute("begin; alter table t add extra int")
        futures = [self.start(self.b, "update t set extra = 1 where id = 1"), self.start(self.c, "insert into t values (40, 40, 1, 1)")]
        self.a.execute("commit")
        self.assertEqual([future.result().rowcount for future in futures], [1, 1])

    def test_a_savepoint_releases_later_locks_and_keeps_earlier_ones(self):
        before = "select from t where id = 1 for share; select pg_advisory_xact_lock_shared(1)"
        after = "update t set v = 7 where id in (1, 8); lock t; select pg_advisory_xact_lock(1), pg_advisory_xact_lock(2)"
        for ending in ("rollback to s", "select 1 / 0"):
            with self.subTest(ending), self.holding(self.a, f"{before}; savepoint s; {after}"):
                self.assert_mode("access exclusive")
                with contextlib.suppress(psycopg.errors.DivisionByZero):
                    self.a.execute(ending)
                self.assert_mode("row share")
                self.assert_free("select from t where id = 1 for share; select from t where id = 8 for update")
                self.assert_locked("select from t where id = 1 for update")
                self.assert_free("select pg_advisory_xact_lock_shared(1), pg_advisory_xact_lock(2)")
                self.assertEqual(self.c.execute("select pg_try_advisory_xact_lock(1)").fetchone(), (False,))
                self.a.execute("rollback to s; update t set v = 1 where id = 1; release s")
                self.assert_mode("row exclusive")
                self.assert_locked("select from t where id = 1 for share")
                self.a.execute("commit")

    def test_a_cancelled_wait_in_a_savepoint_gets_no_lock(self):
        with self.holding(self.b, "savepoint s"):
            with self.holding(self.a, "update t set v = 1 where id = 1"):
                future = self.start(self.b, "lock t")
                self.b.cancel()
                self.assertRaises(psycopg.errors.QueryCanceled, future.result)
            self.assert_free("lock t")

    def test_a_concurrent_build_obeys_the_lock_timeout(self):
        self.b.execute("set lock_timeout = 200")
        with self.holding(self.a, "update t set v = 1 where id = 1"):
            self.assertRaises(psycopg.errors.LockNotAvailable, self.b.execute, "create index concurrently by_v on t (v)")


@marks.full
class TableLocksOfPostgreSQL(Scenarios, unittest.TestCase):
    INDEX_MODE = "share"

    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return psycopg.connect(cls.address, autocommit=True, prepare_threshold=None)


class TableLocksInOneShard(Scenarios, unittest.TestCase):
    # An index is a part of its table's descriptor, so two builds exclude each other.
    INDEX_MODE = "share row exclusive"

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return postgres.connect(cls.database.cluster, node, prepare_threshold=None)


@marks.full
class TableLocksOfASplitTable(TableLocksInOneShard):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.detach("t")
        cls.database.split("t", 0, 5)
