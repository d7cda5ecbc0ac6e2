"""pg_locks and pg_blocking_pids. The same tests run on PostgreSQL, and on FileStore with each session on another node."""

import concurrent.futures
import contextlib
import time
import unittest

import psycopg

import marks
import postgres
import reference
from client import Database

SCHEMA = "create table old (id int primary key, v int); insert into old values (1, 1), (9, 9); alter table old rename to t"
IDENTITY = "locktype database relation page tuple virtualxid transactionid classid objid objsubid".split()
# The usual way to find blockers: an awaited lock, and a granted one of another session on the same thing.
BLOCKERS = f"""
    select distinct waiter.pid, holder.pid, session.state
    from pg_locks waiter
    join pg_locks holder on {" and ".join(f"holder.{column} is not distinct from waiter.{column}" for column in IDENTITY)}
    join pg_stat_activity session on session.pid = holder.pid
    where not waiter.granted and holder.granted and holder.pid <> waiter.pid"""
TABLE_MODES = [
    "access share", "row share", "row exclusive", "share update exclusive", "share", "share row exclusive", "exclusive", "access exclusive"]
TUPLE_MODES = {"key share": "AccessShareLock", "share": "RowShareLock", "no key update": "ExclusiveLock", "update": "AccessExclusiveLock"}


class Scenarios:
    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.holder, self.waiter, self.observer = (self.enterContext(contextlib.closing(self.connect(node))) for node in (2, 3, 1))
        self.holder_pid, self.waiter_pid = self.holder.info.backend_pid, self.waiter.info.backend_pid

    def expect(self, query, rows):
        deadline = time.monotonic() + 30
        while (found := self.observer.execute(query).fetchall()) != rows and time.monotonic() < deadline:
            time.sleep(0.02)
        self.assertEqual(found, rows, query)

    def expect_locks(self, pid, columns, condition, rows):
        self.expect(f"select {columns} from pg_locks where pid = {pid} and {condition} order by {columns}", rows)

    @contextlib.contextmanager
    def blocked(self, held, awaited):
        self.holder.execute(f"begin; {held}")
        self.waiter.execute("begin")
        future = self.threads.submit(self.waiter.execute, awaited)
        try:
            self.expect(BLOCKERS, [(self.waiter_pid, self.holder_pid, "idle in transaction")])
            self.expect(
                "select pid, pg_blocking_pids(pid), wait_event_type from pg_stat_activity where cardinality(pg_blocking_pids(pid)) > 0",
                [(self.waiter_pid, [self.holder_pid], "Lock")])
            self.expect("select pid, granted from pg_locks where waitstart > now() - interval '5 min'", [(self.waiter_pid, False)])
            yield
        finally:
            self.holder.execute("rollback; select pg_advisory_unlock_all()")
            future.result(60)
            self.waiter.execute("rollback; select pg_advisory_unlock_all()")
        self.expect(f"select * from pg_locks where pid in ({self.holder_pid}, {self.waiter_pid})", [])

    def test_the_columns_and_the_own_transaction(self):
        cursor = self.observer.execute("select * from pg_locks where pid = pg_backend_pid() and virtualxid = virtualtransaction")
        self.assertEqual(
            [column.name for column in cursor.description], IDENTITY + "virtualtransaction pid mode granted fastpath waitstart".split())
        self.assertEqual([row[:3] + row[12:14] for row in cursor], [("virtualxid", None, None, "ExclusiveLock", True)])

    def test_table_locks(self):
        on_table = "relation = 't'::regclass and database = (select oid from pg_database where datname = current_database())"
        for mode in TABLE_MODES:
            with self.subTest(mode), self.blocked(f"lock t in {mode} mode", "lock t"):
                name = mode.title().replace(" ", "") + "Lock"
                self.expect_locks(self.holder_pid, "locktype, mode, granted", on_table, [("relation", name, True)])
                self.expect_locks(self.waiter_pid, "mode, granted", on_table, [("AccessExclusiveLock", False)])
                self.expect(f"select wait_event from pg_stat_activity where pid = {self.waiter_pid}", [("relation",)])

    def test_a_wait_for_a_row_is_one_for_its_holder(self):
        for mode, name in TUPLE_MODES.items():
            with self.subTest(mode), self.blocked("delete from t where id = 9", f"select from t where id = 9 for {mode}"):
                self.expect_locks(self.holder_pid, "locktype, mode", "(relation = 't'::regclass or locktype = 'transactionid')", [
                    ("relation", "RowExclusiveLock"), ("transactionid", "ExclusiveLock")])
                self.expect_locks(self.waiter_pid, "locktype, mode, granted", "(relation = 't'::regclass or not granted)", [
                    ("relation", "RowShareLock", True), ("transactionid", "ShareLock", False), ("tuple", name, True)])

    def test_a_wait_for_an_insert_of_the_same_key(self):
        with self.blocked("insert into t values (3, 3)", "insert into t values (3, 4)"):
            self.expect_locks(self.waiter_pid, "locktype, mode", "not granted", [("transactionid", "ShareLock")])

    def test_advisory_locks(self):
        columns = "classid, objid, objsubid, mode, granted"
        for key, identity in (("-2", (2**32 - 1, 2**32 - 2, 1)), ("7, -8", (7, 2**32 - 8, 2))):
            for held, awaited in (("", ""), ("", "xact_"), ("xact_", ""), ("xact_", "xact_")):
                calls = f"select pg_advisory_{held}lock_shared({key})", f"select pg_advisory_{awaited}lock({key})"
                with self.subTest(calls), self.blocked(*calls):
                    self.expect_locks(self.holder_pid, columns, "locktype = 'advisory'", [(*identity, "ShareLock", True)])
                    self.expect_locks(self.waiter_pid, columns, "locktype = 'advisory'", [(*identity, "ExclusiveLock", False)])
                    self.expect(f"select wait_event from pg_stat_activity where pid = {self.waiter_pid}", [("advisory",)])


@marks.full
class LockViewsOfPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return psycopg.connect(cls.address, autocommit=True)


class LockViewsInOneShard(Scenarios, unittest.TestCase):
    SETTINGS = {}

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys((1, 2, 3), cls.SETTINGS))
        with postgres.connect(cls.database.cluster) as session:
            session.execute("create database shop")
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return postgres.connect(cls.database.cluster, node, dbname="shop")


@marks.full
class LockViewsOfASplitTable(LockViewsInOneShard):
    SETTINGS = {"FILESTORED_CORES": "2"}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.detach("shop.public.t")
        cls.database.split("shop.public.t", 0, 5)
        cls.database.spread_leaders("shop.public.t")
