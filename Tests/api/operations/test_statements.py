"""Tests the system tables that gather statements, sessions and events from three nodes, and the metrics of another node."""

import concurrent.futures
import pathlib
import unittest

import psycopg

import postgres
from cluster import Cluster


class Monitoring(unittest.TestCase):
    """The tests share a cluster. They run in the order of their names, and the last one kills nodes."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("statements")
        cls.addClassCleanup(cls.cluster.destroy, keep=False)
        # Events must not depend on the log's level.
        cls.cluster.settings = {1: {"FILESTORED_LOG": "error"}, 2: {"FILESTORED_SLOW_STATEMENT": "200ms"}}
        cls.cluster.start()
        cls.cluster.wait_ready()
        with postgres.connect(cls.cluster) as admin:
            admin.execute("create role tester login; create role other login; grant create on schema public to tester")

    def setUp(self):
        self.threads = concurrent.futures.ThreadPoolExecutor(2)
        self.addCleanup(self.threads.shutdown)
        self.admin, self.warnings = self.connect(1, "admin"), []
        self.admin.add_notice_handler(lambda notice: self.warnings.append(f"{notice.severity}: {notice.message_primary}"))

    def connect(self, node, user="tester"):
        connection = postgres.connect(self.cluster, node, user=user, password=self.cluster.make_token(user))
        self.addCleanup(connection.close)
        return connection

    def rows(self, statement, connection=None):
        return (connection or self.admin).execute(statement).fetchall()

    def wait_for(self, statement, expected):
        self.cluster.wait(lambda: self.rows(statement) == expected, f"{statement} returns {expected}", pause=0.2)

    def fails(self, state, call, *arguments):
        with self.assertRaises(psycopg.Error) as caught:
            call(*arguments)
        self.assertEqual(caught.exception.sqlstate, state, caught.exception)

    def test_1_statistics_come_from_all_nodes(self):
        two, three = self.connect(2), self.connect(3)
        for connection, value in ((two, 1), (two, 2), (three, 3)):
            connection.execute(f"select {value} as counted")
        query = "select node, user_name, calls, rows from fs_statement_statistics where query = 'select $1 as counted' order by 1"
        self.assertEqual(self.rows(query), [("n2", "tester", 2, 2), ("n3", "tester", 1, 1)])
        self.assertEqual(self.rows(query, self.connect(3, "other")), [])
        self.admin.execute("select fs_reset_statement_statistics()")
        self.assertEqual((self.rows(query), self.warnings), ([], []))

    def test_2_slow_statements_are_logged_without_constants(self):
        self.connect(2).execute("select pg_sleep(0.2), 'hunter2'")
        self.assertEqual(
            self.rows("select node, query, duration_ms >= 200, sqlstate from fs_slow_statements where query like '%pg_sleep%'"),
            [("n2", "select pg_sleep($1), $2", True, "00000")])
        log = pathlib.Path(f"{self.cluster.path}/n2/out")
        self.cluster.wait(lambda: 'query="select pg_sleep($1), $2"' in log.read_text(), "the statement is in the log")
        self.assertNotIn("hunter2", log.read_text())

    def test_3_sessions_are_cancelled_and_terminated_through_another_node(self):
        holder, waiter, other = self.connect(2), self.connect(3), self.connect(1, "other")
        holder_pid, waiter_pid = holder.info.backend_pid, waiter.info.backend_pid
        self.assertEqual((holder_pid // 10**6, waiter_pid // 10**6), (2, 3))
        holder.execute("create table stock (id integer primary key, amount integer); insert into stock values (1, 0)")
        holder.execute("begin; update stock set amount = 1 where id = 1")
        update = "update stock set amount = 2 where id = 1"
        waiting = self.threads.submit(waiter.execute, update)
        sessions = f"select node, state, wait_event, query from pg_stat_activity where pid in ({holder_pid}, {waiter_pid}) order by 1"
        normalized = "update stock set amount = $1 where id = $2"
        self.wait_for(sessions, [("n2", "idle in transaction", "ClientRead", normalized), ("n3", "active", "tuple", normalized)])
        self.assertEqual(self.rows("select pid, table_name, blocking_pids from fs_lock_waits"), [(waiter_pid, "stock", [holder_pid])])
        self.assertEqual(self.rows(f"select pg_blocking_pids({waiter_pid})"), [([holder_pid],)])
        self.assertEqual(self.rows(f"select node, state from fs_transactions where pid = {holder_pid}"), [("n2", "idle")])

        for query in (sessions, "select * from fs_lock_waits", "select * from fs_transactions where user_name <> 'other'",
                      "select * from fs_events"):
            self.assertEqual(self.rows(query, other), [], query)
        self.fails("42501", other.execute, f"select pg_cancel_backend({waiter_pid})")
        self.assertEqual(self.rows(f"select pg_cancel_backend({waiter_pid})", self.connect(1)), [(True,)])
        self.fails("57014", waiting.result, 60)

        # Cancelling an idle session does not affect its next statement.
        self.assertEqual(self.rows(f"select pg_cancel_backend({waiter_pid})"), [(True,)])
        self.assertEqual(waiter.execute("select pg_sleep(%s)::text", [0.01]).fetchall(), [("",)])

        waiting = self.threads.submit(waiter.execute, update)
        self.assertEqual(self.rows(f"select pg_terminate_backend({holder_pid})"), [(True,)])
        self.assertEqual(waiting.result(60).rowcount, 1)
        # If libpq meets the closed connection first, the error has the server's message but no SQLSTATE.
        with self.assertRaisesRegex(psycopg.OperationalError, "terminating connection due to administrator command"):
            holder.execute("commit")
        self.wait_for(f"select pg_terminate_backend({holder_pid})", [(False,)])

    def test_4_nodes_that_are_down_are_skipped(self):
        def metrics(node):
            return self.cluster.call("GET", f"/v1/nodes/{node}/metrics", headers={"fs-timeout-ms": "30000"})

        response = metrics("n3")
        self.assertEqual((response.status, response.headers["content-type"]), (200, "text/plain; charset=utf-8"))
        self.assertIn(b"# TYPE ", response.body)
        self.assertEqual((metrics("n9").code, metrics("x").code), ("node-not-found", "invalid-argument"))
        self.assertEqual(self.rows("select node from fs_events where message like 'listening%' order by 1"), [("n1",), ("n2",), ("n3",)])

        self.cluster.pause(3)
        self.assertEqual(self.rows("select distinct node from fs_events order by 1"), [("n1",), ("n2",)])
        self.assertRegex(self.warnings.pop(), "^WARNING: node n3 was skipped")
        self.cluster.kill(3)
        self.wait_for(
            "select distinct node, severity, kind from fs_events where message like 'lost the connection%peer=n3%' order by 1",
            [("n1", "warning", "peer"), ("n2", "warning", "peer")])
        self.assertEqual(metrics("n3").code, "not-ready")

        self.cluster.kill(2)
        self.assertEqual((metrics("n1").status, metrics("n2").code), (200, "not-ready"))
