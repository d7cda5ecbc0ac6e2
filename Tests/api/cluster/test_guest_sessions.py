"""Sessions whose connection is in one lane, and whose transactions are in another (Docs/Decisions/0186)."""

import concurrent.futures
import os
import unittest

import marks
import postgres
import psycopg
from client import Client, Connections, retrying
from cluster import Cluster, free_ports

LANES = 4


class GuestSessions(unittest.TestCase):
    """One node with `session-lanes: spread`, so that every session becomes a guest of the lane that leads its database."""

    def setUp(self):
        self.cluster = cluster = Cluster("guests", free_ports(1))
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.settings = {1: {
            "FILESTORED_CORES": str(LANES), "FILESTORED_SESSION_LANES": "spread", "FILESTORED_MEMORY": "1GiB", "FILESTORED_FAULTS": "on",
            "FILESTORED_BALANCE": "off", "FILESTORED_AUTO_ANALYZE": "off", "SWIFT_BACKTRACE": "enable=no"}}
        cluster.start(1)
        cluster.wait_ready(1)
        connections = Connections(cluster)
        self.addCleanup(connections.close)
        self.api = Client(connections, table=None).via(1)
        cluster.wait(lambda: retrying(self.api.call, "GET", "/v1/nodes").json["nodes"][0]["lanes"] == LANES, "the node uses its lanes")
        self.admin = self.enterContext(postgres.connect(cluster))
        self.admin.execute("""
            create table items (k int primary key, v int, tag text);
            create index on items (tag);
            insert into items select g, 0, 'tag ' || g from generate_series(0, 8) g;
            create role ada login password 'secret';
            grant select, update on items to ada""")
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())

    def metric(self, name):
        return self.cluster.metric(1, "filestore_" + name)

    def wait_for_guests(self):
        self.cluster.wait(lambda: self.metric("sql_guest_sessions") == self.metric("sql_sessions"), "all sessions are guests")

    def guests(self, count):
        sessions = [self.enterContext(postgres.connect(self.cluster, user="ada", password="secret")) for _ in range(count)]
        for session in sessions:
            session.execute("set enable_result_cache = off")
        self.wait_for_guests()
        return sessions

    def blocked(self, session, statement):
        """Starts a statement, and returns its future once it waits for a lock."""
        result = self.pool.submit(session.execute, statement)
        waiting = "select from pg_locks where pid = %s and not granted"
        self.cluster.wait(lambda: self.admin.execute(waiting, [session.info.backend_pid]).rowcount, "it waits")
        return result

    def create_groups(self):
        self.admin.execute("set filestore.shard_by = 'partition'")
        self.admin.execute("create table accounts (k int primary key, v int) partition by hash (k)")
        for remainder in range(LANES):
            self.admin.execute(f"create table accounts_{remainder} partition of accounts for values with (modulus {LANES}, remainder {remainder})")
        self.admin.execute("insert into accounts select g, 0 from generate_series(0, 8) g")
        self.admin.execute("grant select, update on accounts to ada")

    def use_until(self, table, sessions, condition, what):
        def use():
            for session in sessions:
                for key in range(8):
                    self.assertEqual(session.execute(f"select v from {table} where k = %s", [key]).fetchone(), (0,))
            return condition()

        self.cluster.wait(use, what)

    def test_only_the_sessions_that_use_the_shard_of_the_catalog_are_guests(self):
        sessions = self.guests(LANES)
        self.create_groups()
        self.admin.close()
        self.use_until("accounts", sessions, lambda: self.metric("sql_guest_sessions") == 0, "the guests return home")
        for _ in range(LANES):
            session = self.enterContext(postgres.connect(self.cluster))
            session.execute("set enable_result_cache = off")
            session.execute("select v from accounts where k = 1")
            self.assertEqual(self.metric("sql_guest_sessions"), 0)
        self.use_until("items", [session], lambda: self.metric("sql_guest_sessions") == 1, "one session becomes a guest")

    def test_sessions_that_use_other_groups_spread_over_all_lanes(self):
        def fewest():
            return min(self.metric(f'lane_connections{{lane="{lane}"}}') for lane in range(LANES))

        # These have left the lane of the catalog, where only the test's own connections for HTTP can remain.
        sessions = self.guests(8 * LANES)
        self.create_groups()
        self.use_until("accounts", sessions, lambda: fewest() >= 6, "every lane has about a quarter of the connections")

    def test_a_guest_that_uses_a_detached_table_returns_home(self):
        self.admin.execute("create table notes as select k, v from items; grant select on notes to ada")
        sessions = self.guests(2)

        def run_job(kind, body):
            shard = retrying(self.api.call, "GET", "/v1/shards?table=notes").json["shards"][0]["id"]
            job = retrying(self.api.call, "POST", f"/v1/shards/{shard}/{kind}", body).json["id"]
            self.cluster.wait(lambda: self.api.call("GET", f"/v1/jobs/{job}").json["state"] == "done", f"the {kind} is done")

        run_job("detach", {"table": "notes"})
        run_job("move", {"from": "n1", "to": "n1.1"})
        self.use_until("notes", sessions, lambda: self.metric("sql_guest_sessions") == 1, "only the idle session is still a guest")

    def test_a_statement_goes_to_its_shard_once_and_sends_no_message(self):
        (session,) = self.guests(1)
        statements = ["select v from items where k = 1", "select v from items where tag = 'tag 2'", "select count(*) from items",
                      "begin", "update items set v = v + 1 where k = 3", "update items set v = v + 1 where tag = 'tag 4'", "commit"]
        for statement in statements:
            session.execute(statement)
        moves, forwards = self.metric("sql_lane_moves_total"), self.metric("lane_forwarded_total")
        for statement in statements * 100:
            session.execute(statement)
        # BEGIN needs no shard. Each of the others goes there and back, and the update by key postpones its write.
        # One more visit for any of them would add 200 moves.
        self.assertAlmostEqual(self.metric("sql_lane_moves_total") - moves, 2 * 600, delta=150)
        self.assertLess(self.metric("lane_forwarded_total") - forwards, 90)

    def test_reading_back_a_postponed_write_needs_no_visit(self):
        self.admin.execute("grant delete on items to ada")
        (session,) = self.guests(1)
        session.execute("begin")
        moves = self.metric("sql_lane_moves_total")
        for number in range(1, 201):
            session.execute("update items set v = %s where k = 3", [number])
            self.assertEqual(session.execute("select v from items where k = 3").fetchone(), (number,))
        self.assertAlmostEqual(self.metric("sql_lane_moves_total") - moves, 2 * 200, delta=150)
        self.assertEqual(session.execute("select v from items where k = 4").fetchone(), (0,))
        session.execute("delete from items where k = 3")
        self.assertIsNone(session.execute("select v from items where k = 3").fetchone())
        session.execute("rollback")

    def test_postponed_calls_are_not_overtaken(self):
        self.admin.execute("create table orders (id int primary key, k int references items); grant all on orders to ada")
        session, other = self.guests(2)
        for number in range(3):
            session.execute("begin; savepoint first")
            session.execute("update items set v = v + 1 where k = 1")
            self.assertEqual(session.execute("select v from items where k = 1").fetchone(), (1,))
            session.execute("update items set v = v + 1 where k = 2")
            session.execute("savepoint second")
            session.execute("update items set v = v + 1 where k = 2")
            self.assertEqual(session.execute("select sum(v) from items").fetchone(), (3,))
            session.execute("update items set v = v + 1 where k = 3")
            session.execute("rollback to second")
            self.assertEqual(session.execute("select sum(v) from items").fetchone(), (2,))
            session.execute("rollback to first")
            session.execute("insert into orders values (%s, 5)", [number])
            self.assertRaises(psycopg.errors.LockNotAvailable, other.execute, "select from items where k = 5 for update nowait")
            self.assertRaises(psycopg.errors.LockNotAvailable, self.admin.execute, "do $$ begin lock table orders nowait; end $$")
            session.execute("commit")
            self.assertRaises(psycopg.errors.ForeignKeyViolation, session.execute, "insert into orders values (%s, 99)", [number + 10])
        self.assertEqual(other.execute("select count(*) from orders").fetchone(), (3,))
        self.admin.execute("alter table items add check (v < 1)")
        self.assertRaises(psycopg.errors.CheckViolation, session.execute, "update items set v = v + 1 where k = 1")

    def test_an_idle_guest_holds_no_snapshot(self):
        update, scan = "update items set v = v + 1 where k = {}", "select count(*) from items"
        for key, (session, statements) in enumerate(zip(self.guests(3), [[update], [scan, update], [update, scan]])):
            for statement in ["begin", *statements]:
                session.execute(statement.format(key))

        def causes():
            warnings = self.api.call("GET", "/v1/warnings?snapshot_age=1").json["warnings"]
            found = [one["cause"] for one in warnings if "idle in a transaction" in one["cause"]]
            return found if len(found) == 3 else []

        self.cluster.wait(causes, "the transactions are reported")
        self.assertEqual([cause for cause in causes() if "old row versions" in cause], [])

    def test_a_guest_that_waits_for_a_lock_can_be_cancelled_and_terminated(self):
        holder, cancelled, terminated, patient = self.guests(4)
        holder.execute("begin; update items set v = 1 where k = 1")
        update = "update items set v = v + 1 where k = 1"
        result = self.blocked(cancelled, update)
        cancelled.cancel()
        self.assertRaises(psycopg.errors.QueryCanceled, result.result, 60)
        result = self.blocked(terminated, update)
        self.admin.execute("select pg_terminate_backend(%s)", [terminated.info.backend_pid])
        self.assertRaises(psycopg.OperationalError, result.result, 60)
        result = self.blocked(patient, update)
        blockers = self.admin.execute("select pg_blocking_pids(%s)", [patient.info.backend_pid]).fetchone()
        self.assertEqual(blockers, ([holder.info.backend_pid],))
        holder.close()
        result.result(60)
        self.assertEqual(cancelled.execute("select v from items where k = 1").fetchone(), (1,))
        self.cluster.wait(lambda: self.metric("sql_guest_sessions") == 3, "the storage lane forgets the ended sessions")

    def test_a_guest_has_notifications_advisory_locks_and_long_statements(self):
        listener, other = self.guests(2)
        listener.execute("listen news; select pg_advisory_lock(7)")
        other.execute("notify news")
        # The notification has to reach a session that sends nothing.
        self.cluster.wait(lambda: listener.pgconn.consume_input() or listener.pgconn.notifies(), "the notification arrives")
        self.assertEqual(other.execute("select pg_try_advisory_lock(7)").fetchone(), (False,))
        listener.close()
        other.execute("select pg_advisory_lock(7)")
        self.admin.execute("insert into items select g, 1, md5(g::text) from generate_series(9, 20008) g")
        self.assertEqual(other.execute("select sum(v), count(distinct tag) from items").fetchone(), (20000, 20009))
        self.assertEqual([row[0] for row in other.execute("select k, tag from items order by k")], list(range(20009)))

    def test_a_trap_in_either_lane_ends_only_its_session(self):
        self.admin.execute("create table big as select g from generate_series(1, 20000) g; grant select on big to ada")
        statements = {"planner": "select 1 as first", "operator": "select v + 1 from items where k < 5",
                      "scan-helper": "select sum(g), max(g) from big"}
        for site, statement in statements.items():
            (session,) = self.guests(1)
            session.execute("select pg_advisory_lock(7); begin; update items set v = 5 where k = 1")
            self.api.call("PUT", "/v1/faults", {"trap": site, "trap_kind": "precondition", "trap_after": "0", "trap_user": "ada"})
            self.assertRaises(psycopg.Error, session.execute, statement)
            self.admin.execute("select pg_advisory_xact_lock(7)")
            self.assertEqual(self.admin.execute("select v from items where k = 1 for update").fetchone(), (0,))
        self.assertEqual(self.metric("sql_contained_traps_total"), len(statements))
        self.cluster.wait(lambda: (self.metric("sql_sessions"), self.metric("sql_guest_sessions")) == (1, 1), "only one session is left")

    def test_a_node_stops_after_the_transactions_of_its_guests(self):
        writer, _ = self.guests(2)
        writer.execute("begin; update items set v = 7 where k = 1")
        self.cluster.processes[1].terminate()
        self.cluster.wait(lambda: self.is_closed(self.admin), "idle sessions end")
        writer.execute("update items set v = 7 where k = 2; commit")
        self.assertEqual(self.cluster.processes[1].wait(60), 0)
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        with postgres.connect(self.cluster) as session:
            self.assertEqual(session.execute("select sum(v) from items").fetchone(), (14,))

    @staticmethod
    def is_closed(session):
        try:
            session.execute("select 1")
        except psycopg.OperationalError:
            return True
        return False

    @marks.full
    def test_busy_guests_lose_no_statement_when_their_shard_changes_its_lane(self):
        is_running = True

        def increment(key, session):
            count = 0
            while is_running:
                count += 1
                self.assertEqual(session.execute("update items set v = v + 1 where k = %s returning v", [key]).fetchone(), (count,))

        def shard():
            return retrying(self.api.call, "GET", "/v1/shards?table=items").json["shards"][0]

        workers = [self.pool.submit(increment, key, session) for key, session in enumerate(self.guests(LANES))]
        try:
            for _ in range(3):
                moved = self.metric('lane_connections_moved_total{protocol="sql"}')
                lane = (shard()["leader_lane"] + 1) % LANES
                retrying(self.api.call, "POST", f"/v1/shards/{shard()['id']}/move", {"from": "n1", "to": f"n1.{lane}"})
                self.cluster.wait(lambda: shard().get("leader_lane") == lane, "the shard has moved")
                self.cluster.wait(lambda: self.metric('lane_connections_moved_total{protocol="sql"}') > moved, "connections leave its lane")
                self.wait_for_guests()
        finally:
            is_running = False
        for worker in workers:
            worker.result()
