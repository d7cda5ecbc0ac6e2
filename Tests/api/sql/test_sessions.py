"""Tests the lifetime of SQL sessions: idle timeouts, paused clients, reserved capacity, and databases that are in use."""

import concurrent.futures
import contextlib
import json
import subprocess
import time
import unittest

import psycopg

import marks
import postgres
from client import Database
from cluster import FSCLUSTER

# A result of 40 MB, which does not fit in the buffers of the sockets.
LARGE_RESULT = "select repeat('x', 10000) from generate_series(1, 4000)"

database = cluster = None


def setUpModule():
    global database, cluster
    database = Database(unittest.addModuleCleanup, {
        2: {"FILESTORED_CONNECTIONS": "16", "FILESTORED_CORES": "1", "FILESTORED_AUTO_ANALYZE": "off"},
        3: {"FILESTORED_IDLE_SESSION_TIMEOUT": "2h", "FILESTORED_IDLE_IN_TRANSACTION_SESSION_TIMEOUT": "30m"}})
    cluster = database.cluster


class Case(unittest.TestCase):
    def setUp(self):
        self.admin = self.connect()

    def connect(self, node=1, **changes):
        connection = postgres.connect(cluster, node, **changes)
        self.addCleanup(connection.close)
        return connection

    def create_user(self, name, options=""):
        """Returns the connection parameters of a new user."""
        self.admin.execute(f"create user {name} {options}")
        return {"user": name, "password": cluster.make_token(name)}

    def value(self, statement, *parameters, connection=None):
        return (connection or self.admin).execute(statement, parameters or None).fetchone()[0]

    def wait_for_end(self, pid):
        cluster.wait(lambda: self.value("select count(*) from pg_stat_activity where pid = %s", pid) == 0, "the session ends")

    def last_error(self, connection):
        """Returns the SQLSTATE with which the server has ended an idle session."""
        states = []
        connection.add_notice_handler(lambda notice: states.append(notice.sqlstate))

        def has_arrived():
            connection.pgconn.consume_input()
            # This parses the input. An error that arrives between queries is passed to the notice handler.
            connection.pgconn.is_busy()
            return states

        cluster.wait(has_arrived, "the error arrives")
        return states[0]

    def fscluster(self, node, *arguments):
        where = ["--endpoints", cluster.url(node, ""), "--ca", f"{cluster.path}/ca/nodes.pem", "--token", cluster.token]
        done = subprocess.run([FSCLUSTER, *arguments, *where], capture_output=True, text=True, timeout=180)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout


class Credentials(Case):
    def test_a_session_learns_that_its_token_has_expired(self):
        session = self.connect(password=cluster.make_token("admin", seconds=8))
        with self.assertRaisesRegex(psycopg.OperationalError, "because its token is no longer valid"):
            session.execute("select pg_sleep(120)")


class IdleTimeouts(Case):
    def test_a_transaction_that_is_idle_for_too_long_is_rolled_back(self):
        self.admin.execute("create table forgotten (id integer primary key, v integer); insert into forgotten values (1, 0)")
        idle = self.connect(options="-c idle_in_transaction_session_timeout=100ms")
        # The limit applies neither outside a transaction nor to a running statement.
        time.sleep(0.3)
        idle.execute("begin; update forgotten set v = 10; select pg_sleep(0.3)")
        self.assertEqual(self.value("update forgotten set v = v + 1 returning v"), 1)
        self.assertEqual(self.last_error(idle), "25P03")

    def test_a_session_that_is_idle_for_too_long_ends(self):
        idle = self.connect()
        pid = idle.info.backend_pid
        idle.execute("begin; set idle_session_timeout = '100ms'")
        time.sleep(0.3)
        idle.execute("commit")
        self.wait_for_end(pid)
        self.assertEqual(self.last_error(idle), "57P05")

    def test_the_settings_of_a_node_are_the_defaults(self):
        show = "select current_setting('idle_session_timeout') || ' ' || current_setting('idle_in_transaction_session_timeout')"
        self.assertEqual(self.value(show), "0 0")
        self.assertEqual(self.value(show, connection=self.connect(3)), "2h 30min")
        self.assertEqual(self.value(show, connection=self.connect(3, options="-c idle_session_timeout=0")), "0 30min")


class PausedClients(Case):
    def start_large_result(self):
        paused = self.connect()
        paused.pgconn.send_query(LARGE_RESULT.encode())
        cluster.wait(lambda: self.value("select state from pg_stat_activity where pid = %s", paused.info.backend_pid) == "active",
                     "the query runs")
        return paused

    @marks.full
    def test_a_client_may_pause_for_longer_than_one_of_http(self):
        paused = self.start_large_result()
        time.sleep(70)
        result = paused.pgconn.get_result()
        self.assertEqual((result.error_message, result.ntuples), (b"", 4000))

    def test_a_session_whose_client_does_not_read_can_be_terminated(self):
        pid = self.start_large_result().info.backend_pid
        # The test passes without this pause too, but then the session has not yet filled its buffers.
        time.sleep(1)
        self.assertTrue(self.value("select pg_terminate_backend(%s)", pid))
        cluster.wait(lambda: self.value("select count(*) from pg_stat_activity where pid = %s", pid) == 0, "the session ends", 45)


class ReservedCapacity(Case):
    def fill(self, **user):
        """Opens sessions on n2 until one is rejected, and returns their number."""
        for count in range(100):
            try:
                self.connect(2, **user)
            except psycopg.OperationalError as error:
                self.assertIn("too many clients", str(error))
                return count
        self.fail("no session was rejected")

    def test_a_superuser_can_end_the_sessions_that_fill_a_node(self):
        greedy = self.create_user("greedy")
        self.fill(**greedy)
        self.assertEqual(self.fill(), 3)
        response = cluster.call("POST", "/v1/sql", {"statement": "select 1"}, node=2, token=greedy["password"])
        self.assertEqual(response.status, 429)
        self.fscluster(2, "transactions")
        self.fscluster(2, "sql", "-c", "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'greedy'")
        cluster.wait(lambda: self.value("select count(*) from pg_stat_activity where usename = 'greedy'") == 0, "the sessions end")

    def test_a_superuser_can_lock_out_a_user_whose_statements_fill_a_node(self):
        token = self.create_user("sleeper")["password"]
        statement = f"{cluster.directory}/sleep.json"
        with open(statement, "w") as file:
            json.dump({"statement": "select pg_sleep(110)"}, file)
        load = subprocess.Popen(
            ["h2load", "-n", "300", "-c", "3", "-m", "100", "-d", statement, "-H", f"authorization: Bearer {token}",
             "-H", "content-type: application/json", "-H", "fs-timeout-ms: 120000", cluster.url(2, "/v1/sql")], stdout=subprocess.DEVNULL)
        self.addCleanup(load.wait)
        self.addCleanup(load.kill)
        cluster.wait(lambda: cluster.metric(2, "filestore_sql_sessions") >= 192, "the statements run", 100)
        self.assertEqual(cluster.call("POST", "/v1/sql", {"statement": "select 1"}, node=2, token=token).status, 429)
        self.fscluster(2, "users", "alter", "sleeper", "--no-login")
        self.assertGreaterEqual(cluster.metric(2, "filestore_sql_sessions"), 192)


class TerminatedStatements(Case):
    def test_a_terminated_http_statement_is_not_retryable(self):
        token = self.create_user("runaway")["password"]
        end = "select count(pg_terminate_backend(pid)) from pg_stat_activity where usename = 'runaway' and state = 'active'"
        with concurrent.futures.ThreadPoolExecutor(1) as threads:
            call = threads.submit(cluster.call, "POST", "/v1/sql", {"statement": "select pg_sleep(50)"}, node=1, token=token)
            cluster.wait(lambda: self.value(end), "the statement runs")
            response = call.result()
        self.assertEqual((response.status, response.json["sqlstate"], response.json["retry"]), (409, "57P01", "never"))


class DatabasesInUse(Case):
    def test_a_database_with_sessions_is_dropped_only_by_force(self):
        self.admin.execute("create database busy")
        inside = self.connect(3, dbname="busy")
        inside.execute("create table t (id integer primary key)")
        inside.execute("begin; insert into t values (1)")
        with self.assertRaisesRegex(psycopg.errors.ObjectInUse, "There is 1 other session using the database"):
            self.admin.execute("drop database busy")
        inside.execute("commit")
        self.assertEqual(self.value("select count(*) from t", connection=inside), 1)

        inside.execute("begin; insert into t values (2)")
        self.admin.execute("drop database busy with (force)")
        self.assertEqual(self.last_error(inside), "57P01")
        with self.assertRaisesRegex(psycopg.OperationalError, "does not exist"):
            self.connect(3, dbname="busy")

    def test_force_needs_the_right_to_end_the_sessions(self):
        owner = self.connect(**self.create_user("keeper", "createdb"))
        owner.execute("create database kept")
        inside = self.connect(3, dbname="kept")
        self.assertRaises(psycopg.errors.InsufficientPrivilege, owner.execute, "drop database kept with (force)")
        self.assertEqual(self.value("select 1", connection=inside), 1)

    def test_no_session_gets_into_a_database_while_it_is_dropped(self):
        def visit(name):
            """Connects until the database is gone. It must exist for as long as each session does."""
            while True:
                try:
                    inside = postgres.connect(cluster, 3, dbname=name)
                except psycopg.OperationalError as error:
                    return self.assertIn("does not exist", str(error))
                with inside:
                    self.assertEqual(inside.execute("select count(*) from pg_database where datname = %s", [name]).fetchone(), (1,))

        with concurrent.futures.ThreadPoolExecutor(2) as threads:
            for name in ("racing_1", "racing_2", "racing_3"):
                self.admin.execute(f"create database {name}")
                visitors = [threads.submit(visit, name) for _ in range(2)]
                time.sleep(0.2)
                try:
                    self.admin.execute(f"drop database {name}")
                finally:
                    self.admin.execute(f"drop database if exists {name} with (force)")
                for visitor in visitors:
                    visitor.result()

    def test_a_session_on_a_node_that_missed_the_drop_cannot_write(self):
        self.admin.execute("create database missed")
        inside = self.connect(3, dbname="missed")
        inside.execute("create table t (id integer primary key); insert into t values (1)")
        cluster.pause(3)
        try:
            cluster.wait(lambda: self.try_to("drop database if exists missed"), "the database is dropped", 120)
        finally:
            cluster.resume(3)
        self.assertRaises(psycopg.Error, inside.execute, "insert into t values (2)")
        cluster.wait_ready(3)

    def try_to(self, statement):
        """Returns false if the statement has failed because leaders were moving."""
        with contextlib.suppress(psycopg.errors.SerializationFailure, psycopg.errors.StatementCompletionUnknown):
            return bool(self.admin.execute(statement))
        return False


class AutomaticStatistics(Case):
    def test_a_node_without_auto_analyze_leaves_statistics_alone(self):
        # `manual` is written first, so n2 has had at least as much time as n1.
        for node, table in ((2, "manual"), (1, "automatic")):
            self.connect(node).execute(f"create table {table} (id integer); insert into {table} select generate_series(1, 600)")
        rows = "select reltuples from pg_class where relname = %s"
        cluster.wait(lambda: self.value(rows, "automatic") == 600, "the table is analyzed")
        self.assertNotEqual(self.value(rows, "manual"), 600)
        self.connect(2).execute("analyze manual")
        self.assertEqual(self.value(rows, "manual"), 600)
