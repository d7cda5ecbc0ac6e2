"""One role cannot take a node from the others: the shares of memory, temp_file_limit, transaction_timeout and connection limits."""

import concurrent.futures
import json
import subprocess

import psycopg

import marks
import postgres
import test_limits
from cluster import FSCLUSTER

SORT = "select count(t) from (select md5(g::text) t from generate_series(1, 100000) g order by 1 offset 0) s"


class ShareCase(test_limits.NodeCase):
    def setUp(self):
        self.start(FILESTORED_CORES="4", FILESTORED_MEMORY="768MiB")
        self.admin = self.connect()
        self.admin.execute("create user greedy; create user modest")
        self.admin.execute("create database shop")
        self.tokens = {user: self.cluster.make_token(user) for user in ("greedy", "modest")}

    def login(self, user, **changes):
        return self.connect(user=user, password=self.tokens[user], **changes)

    def post(self, user, statement, **members):
        """Returns the rows of a statement over HTTP, or its code and its SQLSTATE."""
        reply = self.cluster.call("POST", "/v1/sql", {"statement": statement, **members}, token=self.tokens[user])
        return reply.json["rows"] if reply.status == 200 else (reply.code, reply.json.get("sqlstate"))

    def wait_for_end(self, pid):
        query = f"select from pg_stat_activity where pid = {pid}"
        self.cluster.wait(lambda: not self.admin.execute(query).fetchall(), "the session ends")


class Memory(ShareCase):
    def fill(self, session, sizes=(4000, 200)):
        """Keeps cursors until not even a small one fits. Returns the last error."""
        for kilobytes in sizes:
            with self.assertRaises(psycopg.errors.OutOfMemory) as caught:
                for number in range(1000):
                    session.execute(f"declare c{kilobytes}_{number} cursor with hold for select {test_limits.large(number, kilobytes)}")
        return caught.exception

    def usage(self):
        (usage,) = (one for one in self.cluster.call("GET", "/v1/diagnostics").json["usage"] if one["limit"] == "sql-memory")
        return usage["used"] / usage["max"]

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=120).stdout

    def test_the_greedy_role_fails_and_is_named_while_another_sorts(self):
        sessions = [self.login("greedy", dbname=name) for name in ("filestore", "shop") * 4]
        errors = [self.fill(session) for session in sessions]
        self.assertIn('role "greedy" would exceed its share', errors[0].diag.message_primary)
        self.assertIn("close unused cursors", errors[0].diag.message_hint)
        self.assertTrue(0.75 < self.usage() < 0.85, self.usage())
        self.assertEqual(self.post("greedy", "select length(repeat('x', 5000000))"), ("too-large", "53200"))
        for name in ("filestore", "shop"):
            self.assertEqual(self.outcome(self.login("modest", dbname=name), SORT), [(100000,)])

        pid = sessions[0].info.backend_pid
        named = rf"User greedy holds \d+ MiB .* Session {pid} in database filestore holds \d+ MiB, and is idle.*pg_terminate_backend\({pid}\)"
        self.assertRegex(self.fscluster("status"), named)
        findings = json.loads(self.fscluster("doctor", "--json"))["findings"]
        self.assertRegex("\n".join(f"{one['cause']} {one['remedy']}" for one in findings if one["kind"] == "near-limit"), named)
        self.admin.execute(f"select pg_terminate_backend({pid})")
        self.cluster.wait(lambda: "greedy" not in self.fscluster("status"), "the warning ends")

    @marks.full
    def test_roles_that_compete_in_all_lanes_stay_within_the_limit(self):
        users = [f"user{number}" for number in range(8)]
        self.admin.execute("; ".join(f"create user {user}" for user in users))
        sessions = [self.connect(user=user, password=self.cluster.make_token(user), dbname=name)
                    for user in users for name in ("filestore", "shop")]
        with concurrent.futures.ThreadPoolExecutor(len(sessions)) as threads:
            running = [threads.submit(self.fill, session) for session in sessions]
            while not all(one.done() for one in running):
                self.assertLessEqual(self.usage(), 1)
            for one in running:
                one.result()
        self.assertTrue(0.9 < self.usage() <= 1, self.usage())
        for session in sessions:
            session.close()
        self.cluster.wait(lambda: self.usage() < 0.01, "the memory is returned")


class Limits(ShareCase):
    def test_temp_file_limit_applies_to_both_protocols(self):
        self.admin.execute("alter role greedy set temp_file_limit = '128kB'; alter role all set work_mem = '64kB'")
        sort = SORT.replace("100000", "10000")
        greedy = self.login("greedy")
        self.assertEqual(self.outcome(greedy, sort), "53400")
        self.assertEqual(self.outcome(greedy, "set temp_file_limit = -1"), "42501")
        with self.assertRaisesRegex(psycopg.OperationalError, "permission denied"):
            self.login("greedy", options="-c temp_file_limit=-1")
        self.assertEqual(self.post("greedy", sort), ("too-large", "53400"))
        self.assertEqual(self.post("modest", sort), [[10000]])

    def test_transaction_timeout_ends_a_session_whatever_it_does(self):
        self.admin.execute("""create table t (k int primary key, v int); insert into t select g, 0 from generate_series(0, 9) g;
            grant all on t to greedy; alter role greedy set transaction_timeout = '2s'""")
        holder = self.connect()
        holder.execute("begin; update t set v = 1 where k = 0; select pg_advisory_lock(1)")
        unused = self.login("greedy")
        unused.execute("select 1")
        failed = self.login("greedy")
        self.assertEqual(self.outcome(failed, "begin; select 1 / 0"), "22012")

        def idle(session):
            self.wait_for_end(session.info.backend_pid)
            session.execute("select 1")

        def copy(session):
            with session.cursor().copy("copy t from stdin"):
                self.wait_for_end(session.info.backend_pid)

        def busy(session):
            while True:
                session.execute("select 1")

        def stop_reading(session):
            session.pgconn.send_query(b"select repeat('x', 10000) from generate_series(1, 1000000)")
            self.wait_for_end(session.info.backend_pid)

        def run(key, action):
            session = self.login("greedy")
            # libpq passes an error that arrives between statements to this handler.
            states = []
            session.add_notice_handler(lambda notice: states.append(notice.sqlstate))
            session.execute(f"begin; update t set v = 1 where k = {key}")
            try:
                action(session) if callable(action) else session.execute(action)
            except psycopg.Error as error:
                states.append(error.sqlstate or ("25P04" if "transaction timeout" in str(error) else str(error)))
            return states

        actions = [idle, copy, busy, "select pg_sleep(600)", "do $$ begin loop end loop; end $$", "update t set v = 2 where k = 0",
                   "select pg_advisory_lock(1)", stop_reading]
        with concurrent.futures.ThreadPoolExecutor(len(actions)) as threads:
            outcomes = list(threads.map(run, range(1, 10), actions))
        for action, states in zip(actions[:-1], outcomes):
            self.assertIn("25P04", states, action)
        self.assertEqual(self.post("greedy", "update t set v = 2 where k = 0"), ("deadline-exceeded", "25P04"))
        holder.execute("rollback")
        self.assertEqual(self.outcome(self.admin, "select sum(v) from (select v from t for update) s"), [(0,)])
        self.assertEqual(self.outcome(unused, "select 1"), [(1,)])
        self.assertEqual(self.outcome(failed, "rollback"), [])

    def test_the_connection_limit_of_a_database(self):
        self.admin.execute("alter database shop connection limit 2")
        first = self.login("greedy", dbname="shop")
        self.login("modest", dbname="shop")
        with self.assertRaisesRegex(psycopg.OperationalError, 'too many connections for database "shop"'):
            self.login("modest", dbname="shop")
        self.assertEqual(self.post("modest", "select 1", database="shop"), ("overloaded", "53300"))
        self.assertEqual(self.post("modest", "select 1"), [[1]])
        self.assertIn("CONNECTION LIMIT = 2", postgres.run(self.cluster, "pg_dump", "--create", "--schema-only", "shop"))
        first.close()
        self.cluster.wait(lambda: self.post("modest", "select 1", database="shop") == [[1]], "a place is free")

        self.admin.execute("alter database filestore connection limit 0")
        self.cluster.stop(1)
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.connect()
        with self.assertRaisesRegex(psycopg.OperationalError, 'too many connections for database "filestore"'):
            self.login("modest")
