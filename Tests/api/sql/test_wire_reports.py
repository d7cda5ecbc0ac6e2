"""Cancel requests and long errors in PostgreSQL's protocol."""

import psycopg

from test_limits import NodeCase


class CancelRequests(NodeCase):
    def setUp(self):
        self.start(FILESTORED_CORES="2")
        self.admin = self.connect()

    def test_a_request_for_an_idle_session_does_not_cancel_its_next_statement(self):
        for session in (self.admin, self.connect()):
            for beginning in ("select 1", "begin"):
                session.execute(beginning)
                # Without parameters, the statement is a simple query.
                for arguments in 5 * [("select pg_sleep(0.01)",), ("select pg_sleep(%s)", [0.01])]:
                    session.cancel()
                    session.execute(*arguments)

    def test_a_request_reaches_a_statement_of_either_protocol(self):
        session = self.connect()
        pid = session.info.backend_pid
        state = f"select state from pg_stat_activity where pid = {pid}"
        for send in (session.pgconn.send_query, lambda text: session.pgconn.send_query_params(text, None)):
            for cancel in (session.cancel, lambda: self.admin.execute(f"select pg_cancel_backend({pid})")):
                send(b"select pg_sleep(600)")
                self.cluster.wait(lambda: self.outcome(self.admin, state) == [("active",)], "the statement runs")
                cancel()
                self.assertEqual(session.pgconn.get_result().error_field(psycopg.pq.DiagnosticField.SQLSTATE), b"57014")
                self.assertIsNone(session.pgconn.get_result())


class LongReports(NodeCase):
    def error(self, session, statement):
        with self.assertRaises(psycopg.Error) as raised:
            session.execute(statement)
        return raised.exception.diag

    def test_errors_and_notices_arrive_whole(self):
        self.start()
        session = self.connect()
        notices = []
        session.add_notice_handler(lambda notice: notices.append((notice.message_primary, notice.message_detail, notice.message_hint)))
        for length in (9_000, 100_000, 700_000):
            texts = ("é" * length, "d" * length, "h" * length)
            fields = f"message = repeat('é', {length}), detail = repeat('d', {length}), hint = repeat('h', {length})"
            error = self.error(session, f"do $$ begin raise notice using {fields}; raise exception using {fields}; end $$")
            self.assertTrue((error.message_primary, error.message_detail, error.message_hint) == notices.pop() == texts, length)
        self.assertIn(f'"{"x" * 100_000}"', self.error(session, "select repeat('x', 100000)::int").message_primary)
        self.assertIn(f"{'x ' * 2000}'\"", self.error(session, "select (repeat('x ', 2000) || '''')::tsvector").message_primary)

    def test_an_error_for_which_the_node_has_no_memory_is_abbreviated(self):
        self.start(FILESTORED_MEMORY="128MiB")
        session = self.connect()
        session.execute("create function fail(t text) returns void language plpgsql as "
                        "$$ begin raise exception using message = t, detail = t, hint = t, table = t, schema = t; end $$")
        error = self.error(session, "select fail(repeat('x', 6000000))")
        self.assertEqual((error.sqlstate, error.message_primary), ("P0001", "x" * 2048 + "..."))
        self.assertEqual(self.outcome(session, "select 1"), [(1,)])
