"""Short SQL statements run on the event loop and long ones on worker threads, and neither kind holds up the other."""

import resource
import threading

import psycopg

from test_limits import NodeCase

ENDLESS = "select count(*) from generate_series(1, 1000000000000) g where g < 0"
LONG = "select count(*) from generate_series(1, 100000)"


class Fibers(NodeCase):
    def setUp(self):
        self.start(FILESTORED_CORES="1", FILESTORED_AUTO_ANALYZE="off", FILESTORED_MEMORY="1GiB")
        self.admin = self.connect()

    def value(self, statement, *parameters):
        return self.admin.execute(statement, parameters or None).fetchone()[0]

    def metric(self, name):
        return self.cluster.metric(1, "filestore_" + name)

    def moves(self, statement):
        """Returns the fewest moves to a worker in three tries, because the node's own sessions also move now and then."""
        counts = []
        for _ in range(3):
            before = self.metric("sql_worker_moves_total")
            self.admin.execute(statement)
            counts.append(self.metric("sql_worker_moves_total") - before)
        return min(counts)

    def begin(self, statement, count):
        """Starts a statement in each of `count` new sessions, and returns them once all are active."""
        sessions = [self.connect() for _ in range(count)]
        for session in sessions:
            session.pgconn.send_query(statement.encode())
        pids = [session.info.backend_pid for session in sessions]
        active = "select count(*) from pg_stat_activity where state = 'active' and pid = any(%s::int[])"
        self.cluster.wait(lambda: self.value(active, pids) == count, "the statements run")
        return sessions

    def cancel(self, session):
        session.cancel()
        self.assertEqual(session.pgconn.get_result().error_field(psycopg.pq.DiagnosticField.SQLSTATE), b"57014")
        self.assertIsNone(session.pgconn.get_result())
        self.assertEqual(session.execute("select 1").fetchall(), [(1,)])

    def test_only_long_or_unbounded_work_leaves_the_event_loop(self):
        self.admin.execute("create table t (id int primary key, name text); insert into t select g, md5(g::text) from generate_series(1, 9000) g")
        for statement in ("select name from t where id = 7", "select name from t where id between 1 and 100 order by name",
                          "update t set name = upper(name) where id = 7"):
            self.assertEqual(self.moves(statement), 0, statement)
        for statement in (LONG, "update t set name = name where id = 7 and name ~ 'a+'", "update t set name = name", "analyze t"):
            self.assertGreater(self.moves(statement), 0, statement)
        self.assertEqual(self.moves("select name from t where id = 8"), 0)

    def test_many_lookups_do_not_change_threads_each(self):
        self.admin.execute("create table t (id int primary key, parent int references t on delete cascade); create index on t (parent);"
                           "insert into t select g, nullif(g - 1, 0) from generate_series(1, 1000) g; analyze t")
        chain = "with recursive r as (select 1 as id union all select (select id from t where parent = r.id) from r where id < 500)"
        for statement in (f"{chain} select ({LONG}), max(id) from r",
                          "begin; delete from t where id = 500; rollback",
                          "do $$ begin perform 'a' ~ 'a+'; for i in 1..500 loop perform from t where parent = i; end loop; end $$",
                          "do $$ begin for i in 1..500 loop begin insert into t values (i); "
                          "exception when unique_violation then null; end; end loop; end $$"):
            self.assertLess(self.moves(statement), 100, statement)

    def test_endless_lookups_starve_no_others_and_can_be_cancelled(self):
        self.admin.execute("create table t (id int primary key, next int); insert into t values (1, 2), (2, 1)")
        endless = self.begin("do $$ declare i int := 1; begin loop select next into i from t where id = i; end loop; end $$", 1)
        endless += self.begin("with recursive r as (select 1::bigint as n union all select n + coalesce((select 1 from t where id = n), 1) "
                              "from r) select count(*) from r", 2)
        self.assertEqual(self.value("insert into t values (3, 3) returning id"), 3)
        for session in endless:
            self.cancel(session)

    def test_endless_statements_starve_no_others_and_can_be_cancelled(self):
        endless = self.begin(ENDLESS, 5)
        self.assertEqual(self.value(LONG), 100000)
        self.assertEqual(self.value("select 1"), 1)
        for session in endless:
            self.cancel(session)

    def test_a_waiting_statement_needs_no_thread_and_can_be_cancelled(self):
        self.admin.execute("create table t (id int primary key); insert into t values (1)")
        self.connect().execute("begin; delete from t")
        waiting = []
        for _ in range(8):
            waiting += self.begin(f"select pg_sleep(({LONG}))", 1) + self.begin(f"update t set id = ({LONG})", 1)
        self.cluster.wait(lambda: self.metric("sql_worker_threads") < 8, "the workers are idle")
        for session in waiting:
            self.cancel(session)

    def test_a_lost_connection_ends_its_statement_on_a_worker(self):
        [session] = self.begin(ENDLESS, 1)
        session.close()
        self.cluster.wait(lambda: self.metric("sql_sessions") == 1, "the session ends")

    def test_many_connections_need_no_threads_and_little_memory(self):
        def status(field):
            with open(f"/proc/{self.process.pid}/status", encoding="ascii") as file:
                return next(int(line.split()[1]) for line in file if line.startswith(field + ":"))

        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        threads, kilobytes = status("Threads"), status("VmRSS")
        sessions = [self.connect() for _ in range(300)]
        for number, session in enumerate(sessions):
            session.pgconn.send_query(f"select {number}, pg_sleep(0.05)".encode())
        self.assertEqual([int(session.pgconn.get_result().get_value(0, 0)) for session in sessions], list(range(300)))
        self.assertLess(status("Threads") - threads, 100)
        self.assertLess((status("VmRSS") - kilobytes) / len(sessions), 512)

    def test_a_result_that_is_written_in_pieces_arrives_whole(self):
        value = bytes(range(256)) * 12_000
        self.assertEqual(self.value("select %b::bytea", value), value)


class Pipelines(NodeCase):
    def test_a_flood_of_statements_is_answered_in_order_while_others_are_served(self):
        self.start(FILESTORED_CORES="1")
        other, flooder = self.connect(), self.connect()
        answers = []

        def flood():
            with flooder.pipeline():
                cursors = [flooder.execute("select %s::int", [number]) for number in range(5000)]
            answers.extend(cursor.fetchone()[0] for cursor in cursors)

        thread = threading.Thread(target=flood)
        thread.start()
        while thread.is_alive():
            self.assertEqual(other.execute("select 1").fetchall(), [(1,)])
        self.assertEqual(answers, list(range(5000)))
