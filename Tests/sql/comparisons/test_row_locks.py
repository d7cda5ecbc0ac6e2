"""Row lock modes, the order of locks, and transactions with many locks. The same tests run on FileStore and on PostgreSQL.

No test depends on timing. A wait is shown by pg_blocking_pids, and its absence by a statement that completes while the other transaction
is still open.
"""

import concurrent.futures
import contextlib
import itertools
import time
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
from client import Database
from elections import AssumesStableLeaders

DEADLINE_SECONDS = 120
# The columns are in the order of the lines.
CONFLICTS = {
    "key share":     "...X",
    "share":         "..XX",
    "no key update": ".XXX",
    "update":        "XXXX",
}
SCHEMA = """
    create table p (id int primary key, code int unique, partial int, n int);
    create unique index on p (partial) where partial > 0;
    create table c (p int references p on delete cascade, code int references p (code));
    create table filler (v text);
    alter table filler alter v set storage plain"""
RESET = "delete from c; delete from p; insert into p values (1, 1, 1, 0), (8, 8, 8, 0)"
# The mode that each statement takes on the first row of p.
STATEMENTS = {
    **{f"select from p where id = 1 for {mode}": mode for mode in CONFLICTS},
    "insert into c (p) values (1)": "key share",
    "insert into c (code) values (1)": "key share",
    "update p set n = n + 1 where id = 1": "no key update",
    "update p set code = 2 where id = 1": "update",
    "update p set id = 2 where id = 1": "update",
    "delete from p where id = 1": "update",
}
FURTHER_STATEMENTS = {
    "insert into c values (1, 8), (8, 8)": "key share",
    "update p set id = 1, code = 1, n = 5 where id = 1": "no key update",
    "update p set partial = 2 where code = 1": "no key update",
    "insert into p values (1) on conflict (id) do update set n = 1": "no key update",
    "insert into p values (2, 1) on conflict (code) do update set n = 1 where false": "no key update",
    "insert into p values (1, 1) on conflict (id) do update set code = excluded.code": "update",
    "update p set n = 1; select from p for update": "update",
    "update p set n = 1; delete from p": "update",
    "select from p for key share; savepoint s; delete from p; rollback to s": "key share",
    "update p set n = 1; savepoint s; update p set code = -code; rollback to s": "no key update",
}
# FileStore then stores the transaction's earlier writes as intents, which replace their locks.
FILL_BUFFER = "; ".join(["insert into filler select repeat('x', 7000) from generate_series(1, 100)"] * 3)


class Scenarios:
    """The tests for both systems. Subclasses provide `connect(node)` and the tables."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(6))
        self.a, self.b, self.c = (self.session(node) for node in (1, 2, 3))
        self.a.execute(RESET)

    def session(self, node):
        session = self.enterContext(contextlib.closing(self.connect(node)))
        session.execute(f"set lock_timeout = '{DEADLINE_SECONDS}s'")
        return session

    @contextlib.contextmanager
    def holding(self, session, statement):
        try:
            session.execute(f"begin; {statement}")
            yield
        finally:
            session.execute("rollback")

    def start_waiting(self, statement):
        """Runs a statement in the session `b`, and returns its future once it waits for `a`."""
        pids = [self.a.info.backend_pid, self.b.info.backend_pid]
        future = self.threads.submit(self.b.execute, statement)
        while not self.c.execute("select %s::int = any(pg_blocking_pids(%s::int))", pids).fetchone()[0]:
            if future.done():
                self.fail(f"{statement} did not wait: {future.exception()}")
            time.sleep(0.005)
        return future

    def assert_mode(self, held, row="p where id = 1"):
        for mode, mark in zip(CONFLICTS, CONFLICTS[held]):
            if mark == "X":
                # PostgreSQL waits despite NOWAIT if the conflicting lock is on a newer version of the row.
                with self.holding(self.b, "set local lock_timeout = '1s'"):
                    self.assertRaises(errors.LockNotAvailable, self.b.execute, f"select from {row} for {mode} nowait")
            else:
                self.assertEqual(self.b.execute(f"select from {row} for {mode}").rowcount, 1)

    def count(self, rows):
        return self.c.execute(f"select count(*) from {rows}").fetchone()[0]

    def check_all_pairs(self, level):
        for session in (self.a, self.b):
            session.execute(f"set default_transaction_isolation = '{level}'")
        for (first, held), (second, wanted) in itertools.product(STATEMENTS.items(), repeat=2):
            with self.subTest(first=first, second=second), self.holding(self.b, ""):
                with self.holding(self.a, first):
                    if dict(zip(CONFLICTS, CONFLICTS[held]))[wanted] == "X":
                        future = self.start_waiting(second)
                    else:
                        future = self.threads.submit(self.b.execute, second)
                        future.result()
                self.assertEqual(future.result().rowcount, 1)

    def test_all_pairs_wait_as_their_modes_conflict(self):
        self.check_all_pairs("read committed")

    @marks.full
    def test_all_pairs_at_the_higher_isolation_levels(self):
        self.check_all_pairs("repeatable read")
        self.check_all_pairs("serializable")

    def test_a_queue_locks_only_the_rows_that_it_takes(self):
        first = "from p order by id limit 1 for update skip locked"
        for statement in (f"update p set n = 1 where id = (select id {first}) returning id",
                          f"delete from p where id in (select id {first}) returning id",
                          f"update p set n = 1 where (id, code) in (select id, code {first}) returning id",
                          "select id from p where code in (select id from p) order by id limit 1 for update skip locked",
                          "select id from p where not exists (select from c where c.p = id) order by id limit 1 for update skip locked"):
            with self.subTest(statement), self.holding(self.a, statement), self.holding(self.b, ""):
                self.assertEqual(self.b.execute(statement).fetchall(), [(8,)])

    def test_a_changed_row_is_rechecked_against_its_subquery(self):
        tests = ("partial in (select id from p where code < 5)", "partial in (select id from p order by id limit 1)",
                 "exists (select from p q where q.id = p.partial and q.code < 5)")
        statements = ("update p set n = 7 where {}", "delete from p where {}", "select from p where {} for update")
        for test, statement, (change, count) in itertools.product(tests, statements, (("n = 1", 1), ("partial = 2", 0))):
            with self.subTest(test=test, statement=statement, change=change):
                self.a.execute(RESET)
                self.a.execute(f"begin; update p set {change} where id = 1")
                future = self.start_waiting(statement.format(test))
                self.a.execute("commit")
                self.assertEqual(future.result().rowcount, count)

    def test_a_lock_through_a_subquery_takes_only_the_returned_rows(self):
        for query in ("(select id + 1 as k from p) s order by k limit 1 for update", "(select * from p for update) s where id = 1",
                      "(select * from (table p) t) s join (values (1)) v(k) on k = id for update"):
            with self.subTest(query), self.holding(self.a, f"select from {query}"):
                self.assertEqual(self.b.execute("select id from p for update skip locked").fetchall(), [(8,)])

    def test_a_lock_through_a_subquery_returns_the_latest_rows_that_match(self):
        self.a.execute("begin; update p set n = id")
        waiting = self.start_waiting("select * from (select n, n * 2 as twice from p) s where twice < 10 order by n for update")
        self.a.execute("commit")
        self.assertEqual(waiting.result().fetchall(), [(1, 2)])

    def test_the_modes_of_further_statements(self):
        for statement, mode in FURTHER_STATEMENTS.items():
            with self.subTest(statement), self.holding(self.a, statement):
                self.assert_mode(mode)

    def test_a_large_transaction_keeps_the_modes_of_its_writes(self):
        with self.holding(self.a, f"update p set n = 1 where id = 1; update p set code = 9 where id = 8; {FILL_BUFFER}"):
            self.assert_mode("no key update")
            self.assert_mode("update", "p where id = 8")
            self.b.execute("begin; insert into c (p) values (1)")
            upgrade = self.start_waiting("update p set n = n + 10 where id = 1; commit")
            self.a.execute("update p set n = 2 where id = 1")
        upgrade.result()
        self.assertEqual(self.count("p where n = 10"), 1)

    def test_for_update_waits_for_a_new_child_and_then_sees_it(self):
        self.a.execute("begin; insert into c (p) values (1)")
        future = self.start_waiting("begin; select from p for update")
        self.a.execute("commit")
        future.result()
        self.b.execute("delete from p where not exists (select from c where c.p = p.id); commit")
        self.assertEqual((self.count("p"), self.count("c")), (1, 1))

    def test_a_child_commits_although_its_parent_was_updated(self):
        for level in ("read committed", "repeatable read", "serializable"):
            self.a.execute(f"begin isolation level {level}; insert into c values (1, 1)")
            self.b.execute("update p set n = n + 1")
            self.a.execute("insert into c values (1, 1), (8, 8); commit")

    def test_an_upgrade_of_key_share_loses_no_update(self):
        for session, other in itertools.permutations((self.a, self.b, self.c), 2):
            session.execute("begin; insert into c (p) values (1)")
            other.execute("update p set n = n + 1 where id = 1")
            session.execute("update p set n = n + 1 where id = 1; commit")
        self.assertEqual(self.count("p where n = 12"), 1)

    def test_key_share_at_repeatable_read_ignores_only_changes_of_other_columns(self):
        for change in ("update p set code = 9", "delete from p"):
            self.a.execute(RESET)
            with self.holding(self.a, "set transaction isolation level repeatable read; select from p"):
                self.b.execute(f"update p set n = 5 where id = 1; {change} where id = 8")
                self.assertEqual(self.a.execute("select n from p where id = 1 for key share").fetchall(), [(0,)])
                self.assertRaises(errors.SerializationFailure, self.a.execute, "select from p where id = 8 for key share")

    def test_key_share_allows_no_write_skew_at_serializable(self):
        for session, row in ((self.a, 1), (self.b, 8)):
            session.execute(f"begin isolation level serializable; select n from p where id = {row} for key share")
        self.a.execute("update p set n = 1 where id = 8; commit")
        self.assertRaises(errors.SerializationFailure, self.b.execute, "update p set n = 1 where id = 1; commit")

    def test_a_child_fails_once_the_key_that_it_waited_for_is_gone(self):
        self.a.execute("begin; update p set code = 2 where id = 1")
        future = self.start_waiting("insert into c (code) values (1)")
        self.a.execute("commit")
        self.assertRaises(errors.ForeignKeyViolation, future.result)

    def test_a_new_foreign_key_sees_the_deletion_that_it_waited_for(self):
        self.a.execute("create table later as select 1 as p")
        self.a.execute("begin; delete from p where id = 1")
        future = self.start_waiting("alter table later add foreign key (p) references p")
        self.a.execute("commit")
        self.assertRaises(errors.ForeignKeyViolation, future.result)

    def test_violations_are_reported_without_a_wait(self):
        with self.holding(self.a, "insert into c values (1, 1); insert into p values (2, 2)"):
            self.assertRaises(errors.UniqueViolation, self.b.execute, "insert into p values (1)")
            self.assertRaises(errors.ForeignKeyViolation, self.b.execute, "insert into c (p) values (2)")
            self.assertRaises(errors.ForeignKeyViolation, self.b.execute, "insert into c (code) values (2)")

    def test_a_waiting_delete_delays_neither_children_nor_updates(self):
        with self.holding(self.a, "insert into c (p) values (1)"):
            future = self.start_waiting("delete from p where id = 1")
            self.c.execute("insert into c (p) values (1)")
            self.c.execute("update p set n = 1 where id = 1")
        future.result()
        self.assertEqual(self.count("c"), 0)

    def test_an_upsert_waits_for_a_row_without_its_index_entry(self):
        self.a.execute("begin; update p set n = 1 where code = 1")
        future = self.start_waiting("insert into p (id, code, n) values (2, 1, 7) on conflict (code) do update set n = p.n + 1 returning id, n")
        self.a.execute("delete from p where code = 1; commit")
        self.assertEqual(future.result().fetchall(), [(2, 7)])

    def test_do_nothing_inserts_a_key_that_its_own_statement_has_removed(self):
        for removal in ("delete from p", "update p set id = 2, code = 2"):
            with self.subTest(removal), self.a.transaction(force_rollback=True):
                inserted = self.a.execute(f"""
                    with removed as ({removal} where id = 1 returning n)
                    insert into p (id, code) select i, i from removed, unnest(array[1, 8, 1]) i on conflict do nothing returning id""")
                self.assertEqual(inserted.fetchall(), [(1,)])

    def test_upserts_and_deletes_of_one_value_never_deadlock(self):
        ids = itertools.count(100)
        upsert = "insert into p (id, code, n) values ({}, 5, 1) on conflict (code) do update set n = p.n + 1 returning 0"

        def run(session, statement):
            deleted = 0
            for _ in range(50):
                with session.transaction():
                    deleted += sum(n for n, in session.execute(statement.format(next(ids))))
            return deleted

        delete = "delete from p where code = 5 returning n"
        futures = [self.threads.submit(run, self.session(node), statement) for node in (1, 2, 3) for statement in (upsert, delete)]
        deleted = sum(future.result() for future in futures)
        self.assertEqual(deleted + self.a.execute("select sum(n) from p").fetchone()[0], 150)

    @marks.full
    @marks.alone
    def test_a_load_of_children_locks_only_their_parents(self):
        self.a.execute("create table owners (id int primary key, n int); create table pets (owner int references owners on delete cascade)")
        self.a.execute("create index on pets (owner); insert into owners select generate_series(0, 30000), 0")
        for session in (self.a, self.c):
            session.execute("begin; insert into pets select generate_series(1, 30000)")
        self.b.execute("insert into owners values (-1); update owners set n = 1 where id < 9; delete from owners where id = 0")
        self.b.execute("insert into pets values (1), (-1)")
        self.c.execute("rollback")
        for row in (1, 30000):
            self.assert_mode("key share", f"owners where id = {row}")
        future = self.start_waiting("delete from owners where id = 1")
        self.a.execute("commit")
        future.result()
        self.assertEqual(self.count("pets"), 30000)
        self.a.execute("delete from owners")
        self.assertEqual(self.count("pets"), 0)

    @marks.full
    @marks.alone
    def test_a_transaction_locks_any_number_of_rows(self):
        self.a.execute("create table synced (id int primary key, v int); insert into synced select generate_series(0, 120000), 0")
        self.a.execute("begin")
        changed = self.a.execute("""
            insert into synced select id, (id % 500 = 0)::int from generate_series(1, 120000) id
            on conflict (id) do update set v = excluded.v where synced.v <> excluded.v""")
        self.assertEqual(changed.rowcount, 240)
        for row in (1, 500, 60001, 119999):
            self.assert_mode("no key update", f"synced where id = {row}")
        self.b.execute("delete from synced where id = 0")
        future = self.start_waiting("update synced set v = v + 1 where id = 1 returning v")
        self.a.execute("update synced set v = 10 where id = 1; commit")
        self.assertEqual(future.result().fetchall(), [(11,)])
        self.assertEqual(self.count("synced where v = 1"), 240)


class RowLocksOfPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return psycopg.connect(cls.address, autocommit=True, prepare_threshold=None)


class RowLocksInOneShard(Scenarios, AssumesStableLeaders, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return postgres.connect(cls.database.cluster, node, prepare_threshold=None)


@marks.full
class RowLocksOfASplitTable(RowLocksInOneShard):
    # These have tables of their own.
    test_a_load_of_children_locks_only_their_parents = None
    test_a_transaction_locks_any_number_of_rows = None

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.detach("p")
        cls.database.split("p", 0, 5)


@marks.full
class StoredLocks(unittest.TestCase):
    def test_they_are_replicated_and_end_after_a_crash_of_their_coordinator(self):
        database = Database(self.addCleanup)
        cluster = database.cluster
        holder = self.enterContext(contextlib.closing(postgres.connect(cluster, 1)))
        holder.execute("create table t (id int primary key); insert into t select generate_series(1, 30000)")
        holder.execute("begin; select from t for update")
        self.assertLess(sum(cluster.metric(node, "filestore_row_locks") for node in (1, 2, 3)), 25000)
        cluster.wait_equal(1)
        cluster.kill(1, 2, 3)
        cluster.start()
        cluster.wait_ready()
        with postgres.connect(cluster, 2) as other:
            self.assertEqual(other.execute("delete from t where id = 1").rowcount, 1)
            database.detach("t")
            self.assertEqual(other.execute("select count(*) from t").fetchone(), (29999,))
        cluster.wait_equal(1)
