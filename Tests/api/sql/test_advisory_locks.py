"""Advisory locks that last as long as their sessions, and what idle sessions keep from garbage collection."""

import concurrent.futures
import unittest

import psycopg

import marks
import postgres
from client import NODES, Database, retrying


class Case(unittest.TestCase):
    """Each test has the connections `a`, `b` and `c`, to different nodes."""

    SETTINGS = {}

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, {node: cls.SETTINGS for node in NODES})
        cls.cluster = cls.database.cluster

    def setUp(self):
        self.threads = concurrent.futures.ThreadPoolExecutor(4)
        self.addCleanup(self.threads.shutdown)
        self.a, self.b, self.c = map(self.connect, NODES)

    def connect(self, node):
        connection = postgres.connect(self.cluster, node, options="-c statement_timeout=120s")
        self.addCleanup(connection.close)
        return connection

    def value(self, connection, expression):
        return connection.execute(f"select {expression}").fetchone()[0]

    def blocked(self, connection, statement):
        """Starts a statement in a thread, and returns its future once it waits for a lock."""
        before = len(self.database.lock_waits())
        future = self.threads.submit(connection.execute, statement)
        self.database.wait(lambda: future.done() or len(self.database.lock_waits()) > before, "the statement waits for a lock")
        self.assertFalse(future.done(), future.done() and future.exception())
        return future

    def lead_catalog(self, node):
        shard = self.database.shards("sql.catalog")[0]["id"]
        retrying(self.database.client.call, "POST", f"/v1/shards/{shard}/leader", {"to": f"n{node}"}, seconds=60)


class SessionLocks(Case):
    def test_modes_conflict_across_levels(self):
        kinds = ["lock", "lock_shared", "xact_lock", "xact_lock_shared"]
        for key, (held, wanted) in enumerate(((held, wanted) for held in kinds for wanted in kinds), 100):
            with self.subTest(held=held, wanted=wanted), self.a.transaction():
                self.a.execute(f"select pg_advisory_{held}({key})")
                self.assertEqual(self.value(self.b, f"pg_try_advisory_{wanted}({key})"), "shared" in held and "shared" in wanted)
                self.a.execute(f"select pg_advisory_{wanted}({key})")

    def test_waiters_are_served_in_order_but_after_a_holder(self):
        self.a.execute("select pg_advisory_lock_shared(1)")
        writer = self.blocked(self.b, "select pg_advisory_lock(1)")
        reader = self.blocked(self.c, "select pg_advisory_xact_lock_shared(1)")
        self.a.execute("select pg_advisory_lock(1); select pg_advisory_unlock_all()")
        writer.result()
        self.assertFalse(reader.done())
        self.b.execute("select pg_advisory_lock_shared(1); select pg_advisory_unlock(1)")
        reader.result()

    def test_a_wait_that_ends_leaves_nothing_behind(self):
        self.a.execute("select pg_advisory_lock(2)")
        waiting = self.blocked(self.b, "select pg_advisory_lock(2)")
        self.b.cancel()
        self.assertEqual(waiting.exception().sqlstate, "57014")
        with self.assertRaises(psycopg.errors.LockNotAvailable):
            self.b.execute("set local lock_timeout = 50; select pg_advisory_lock(2)")
        self.a.close()
        self.c.execute("select pg_advisory_lock(2)")

    def test_a_savepoint_releases_only_locks_of_the_transaction(self):
        self.a.execute("begin; savepoint s; select pg_advisory_lock(3), pg_advisory_xact_lock(3), pg_advisory_unlock(3), pg_advisory_lock(4)")
        self.assertFalse(self.value(self.b, "pg_try_advisory_lock(3)"))
        self.a.execute("rollback to s")
        self.b.execute("select pg_advisory_lock(3)")
        self.assertFalse(self.value(self.b, "pg_try_advisory_lock(4)"))

    def test_deadlocks_are_detected_by_session(self):
        self.a.execute("create table cycle (id integer primary key); insert into cycle values (1)")
        for other in "select pg_advisory_lock(6)", "select pg_advisory_xact_lock(6)", "select from cycle for update":
            with self.subTest(other):
                self.a.execute("select pg_advisory_lock(5)")
                self.b.execute(f"begin; {other}")
                waits = {self.blocked(self.a, other): self.a, self.threads.submit(self.b.execute, "select pg_advisory_lock(5)"): self.b}
                states = set()
                for ended in concurrent.futures.as_completed(waits):
                    states.add(ended.exception() and ended.exception().sqlstate)
                    waits[ended].execute("rollback; select pg_advisory_unlock_all()")
                self.assertEqual(states, {None, "40P01"})

    def test_many_locks_and_a_waiter_survive_transfers(self):
        self.a.execute("select pg_advisory_lock(7, key) from generate_series(1, 300) key")
        waiting = self.blocked(self.b, "select pg_advisory_lock(7, 1)")
        for node in NODES:
            self.lead_catalog(node)
        self.assertFalse(self.value(self.c, "bool_or(pg_try_advisory_lock(7, key)) from generate_series(1, 300) key"))
        self.a.close()
        waiting.result()
        self.c.execute("select pg_advisory_xact_lock(7, key) from generate_series(2, 300) key")


@marks.full
class NodeFailures(Case):
    SETTINGS = {"FILESTORED_TRANSACTION_TIMEOUT": "5s"}

    def test_a_lock_outlasts_a_failover_and_the_lease_of_the_failed_node(self):
        self.a.execute("select pg_advisory_lock(1)")
        self.b.execute("select pg_advisory_lock(2)")
        self.lead_catalog(1)
        waiting = self.blocked(self.c, "select pg_advisory_lock(1)")
        self.cluster.kill(1)
        waiting.result()
        self.cluster.start(1)
        self.cluster.wait_ready()
        self.assertFalse(self.value(self.connect(1), "pg_try_advisory_lock(2)"))
        self.assertTrue(self.value(self.b, "pg_advisory_unlock(2)"))

    def test_a_paused_holder_commits_nothing_after_it_has_lost_its_lock(self):
        self.a.execute("create table guarded (id integer); select pg_advisory_lock(3)")
        self.cluster.pause(1)
        late = self.threads.submit(self.a.execute, "insert into guarded values (1)")
        try:
            self.b.execute("select pg_advisory_lock(3)")
        finally:
            self.cluster.resume(1)
        self.assertIsInstance(late.exception(), psycopg.OperationalError)
        self.assertEqual(self.value(self.b, "count(*) from guarded"), 0)
        self.cluster.wait_ready()

    def test_a_stop_releases_only_the_locks_of_its_own_sessions(self):
        self.a.execute("select pg_advisory_lock(4)")
        self.b.execute("select pg_advisory_lock(5)")
        self.lead_catalog(1)
        self.cluster.stop(1)
        self.assertEqual(self.c.execute("select pg_try_advisory_lock(4), pg_try_advisory_lock(5)").fetchone(), (True, False))
        self.cluster.start(1)
        self.cluster.wait_ready()


@marks.full
class IdleTransactions(Case):
    SETTINGS = {"FILESTORED_HISTORY_RETENTION": "1s"}

    def copies(self, table):
        return sum(name.endswith(f".{table}") for name in self.database.stored_tables())

    def test_read_committed_keeps_versions_and_tables_only_for_a_cursor(self):
        self.database.create("versions").put(1, 1)
        self.c.execute("create table kept (id integer primary key); create table emptied as select generate_series(1, 20000) id")
        self.a.execute("select pg_advisory_lock(1); begin; insert into kept values (1); select count(*) from emptied")
        snapshot = self.cluster.call("GET", "/v1/tables/versions/rows").headers["fs-snapshot"]
        self.database.client.on("versions").put(1, 2)
        self.c.execute("truncate emptied; insert into emptied select generate_series(1, 30000)")
        self.cluster.wait(lambda: self.copies("emptied") == 1, "the truncated table is removed")
        self.cluster.wait(
            lambda: self.cluster.call("GET", "/v1/tables/versions/rows", headers={"fs-read": f"snapshot={snapshot}"}).status == 410,
            "the old version is collected", pause=0.5)

        self.a.execute("declare rest no scroll cursor for select id from emptied; fetch rest")
        self.c.execute("truncate emptied")
        # The sweeper runs every second.
        self.c.execute("select pg_sleep(4)")
        self.assertEqual(self.copies("emptied"), 2)
        self.assertEqual(len(self.a.execute("fetch all rest").fetchall()), 29999)
        self.cluster.wait(lambda: self.copies("emptied") == 1, "the table is removed after the cursor's last row")
        self.a.execute("commit")
        self.assertEqual(self.value(self.b, "count(*) from kept"), 1)
