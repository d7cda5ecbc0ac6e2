"""Tests SQL on three nodes with psql, psycopg, asyncpg and HTTP. Tests/sql has the longer comparisons with PostgreSQL."""

import asyncio
import concurrent.futures
import contextlib
import datetime
import decimal
import json
import socket
import ssl
import struct
import subprocess
import unittest
import uuid

import asyncpg
import psycopg
from psycopg.types.json import Json, Jsonb

import marks
import postgres
from client import NODES, Database, Problem
from cluster import FSCLUSTER

VALUES = {
    "boolean": True, "smallint": -32768, "integer": 2**31 - 1, "bigint": -2**63, "real": 1.5, "double precision": 0.1,
    "numeric": decimal.Decimal("-12345678901234567890.120"), "text": "héllo\t'\\", "varchar(5)": "abc", "char(3)": "abc",
    "bytea": b"\x00\xff", "date": datetime.date(2020, 2, 29), "time": datetime.time(1, 2, 3, 4),
    "timestamp": datetime.datetime(1969, 12, 31, 23, 59, 59, 1),
    "timestamptz": datetime.datetime(2021, 1, 1, tzinfo=datetime.timezone.utc), "interval": datetime.timedelta(days=-3, seconds=5),
    "uuid": uuid.UUID(int=7), "json": {"b": [1, None]}, "jsonb": {"a": "x"}, "integer[]": [1, None, 3], "text[]": ["a b", "", '"'],
}
COLUMNS = ", ".join(f"c{position} {kind}" for position, kind in enumerate(VALUES))

database = cluster = None


def setUpModule():
    global database, cluster
    database = Database(unittest.addModuleCleanup)
    cluster = database.cluster


class SQLCase(unittest.TestCase):
    """Each test has connections `a` and `b` to different nodes, and an empty schema."""

    def setUp(self):
        self.schema = self.id().rsplit(".", 1)[1][5:60]
        self.a, self.b = self.connect(1), self.connect(2)
        self.a.execute(f"create schema {self.schema}")
        self.threads = concurrent.futures.ThreadPoolExecutor(4)
        self.addCleanup(self.threads.shutdown)

    def tearDown(self):
        self.a.close()
        self.b.close()
        for node, process in cluster.processes.items():
            self.assertIsNone(process.poll(), cluster.log_end(node))

    def connect(self, node):
        connection = postgres.connect(cluster, node, options=f"-c search_path={self.schema},public")
        self.addCleanup(connection.close)
        return connection

    def rows(self, connection, statement, *parameters):
        return connection.execute(statement, parameters or None).fetchall()

    def fails(self, state, call, *arguments):
        with self.assertRaises(psycopg.Error) as caught:
            call(*arguments)
        self.assertEqual(caught.exception.sqlstate, state, caught.exception)
        return caught.exception

    def blocked(self, connection, statement):
        """Starts a statement in a thread, and returns its future once it waits for a lock."""
        future = self.threads.submit(connection.execute, statement)
        database.wait(lambda: future.done() or database.lock_waits(), "the statement waits for a lock")
        self.assertFalse(future.done(), "the statement did not wait")
        return future

    def create_accounts(self):
        self.a.execute("create table accounts (id integer primary key, balance integer not null, name text unique)")
        self.a.execute("insert into accounts values (1, 100, 'one'), (2, 100, 'two')")


class Clients(SQLCase):
    def test_psql(self):
        script = (f"set search_path = {self.schema};\ncreate table t (id serial primary key, name text);\n"
                  "\\copy t (name) from stdin csv\n\"a,b\"\n\n\\.\n\\dt\n\\d t\n\\l\n\\copy t to stdout\n")
        output = postgres.run(cluster, "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", node=3, data=script)
        for part in (f"{self.schema}|t|table|admin", "id|integer||not null|nextval('t_id_seq'::regclass)", "filestore|", "1\ta,b\n2\t\\N\n"):
            self.assertIn(part, output)

    def test_psycopg(self):
        self.a.execute(f"create table t ({COLUMNS})")
        values = [{"json": Json, "jsonb": Jsonb}.get(kind, lambda value: value)(value) for kind, value in VALUES.items()]
        for placeholder in ("%t", "%b"):
            self.a.execute(f"insert into t values ({', '.join([placeholder] * len(values))})", values, prepare=True)
        with self.a.transaction():
            with self.a.transaction(force_rollback=True):
                self.a.execute("delete from t")
            with self.a.cursor().copy("copy t from stdin") as copy:
                copy.write_row(values)
        for binary in (False, True):
            self.assertEqual(self.b.execute("select * from t", binary=binary).fetchall(), [tuple(VALUES.values())] * 3)
        with self.a.pipeline():
            cursors = [self.a.execute("select %s + 1", [number]) for number in range(3)]
        self.assertEqual([cursor.fetchone() for cursor in cursors], [(1,), (2,), (3,)])

    def test_asyncpg(self):
        values = tuple(json.dumps(value) if "json" in kind else value for kind, value in VALUES.items())

        async def run():
            connection = await asyncpg.connect(
                host="127.0.0.1", port=cluster.ports[2], user="admin", password=cluster.token, database="filestore",
                ssl=ssl.create_default_context(cafile=f"{cluster.path}/ca/nodes.pem"), server_settings={"search_path": self.schema})
            await connection.execute(f"create table t ({COLUMNS})")
            insert = await connection.prepare(f"insert into t values ({', '.join(f'${n + 1}' for n in range(len(values)))})")
            await insert.executemany([values, values])
            async with connection.transaction():
                with contextlib.suppress(asyncpg.DivisionByZeroError):
                    async with connection.transaction():
                        await connection.execute("delete from t; select 1 / 0")
                await connection.copy_records_to_table("t", records=[values])
                rows = [tuple(row) async for row in connection.cursor("select * from t", prefetch=2)]
            await connection.close()
            return rows

        self.assertEqual(asyncio.run(run()), [values] * 3)

    def test_errors_have_a_position_and_a_constraint(self):
        self.create_accounts()
        self.assertEqual(self.fails("42703", self.a.execute, "select 'é', nothing from accounts").diag.statement_position, "13")
        self.assertEqual(self.fails("23505", self.b.execute, "insert into accounts values (3, 0, 'one')").diag.constraint_name,
                         "accounts_name_key")
        self.assertIn("TRIGGER", str(self.fails("0A000", self.a.execute, "create event trigger t on sql_drop execute function f()")))

    def test_a_connection_needs_tls_and_credentials(self):
        for changes, text in (({"sslmode": "disable"}, "only connections with TLS"), ({"password": "wrong"}, "authentication failed"),
                              ({"user": "other"}, "authentication failed"), ({"dbname": "nothing"}, "does not exist")):
            with self.assertRaisesRegex(psycopg.OperationalError, text):
                postgres.connect(cluster, **changes)
        self.a.execute("create role carol login")
        certificate, key, _ = cluster.make_certificate("carol", user="carol")
        with postgres.connect(cluster, user="carol", password="", sslcert=certificate, sslkey=key) as connection:
            self.assertEqual(self.rows(connection, "select current_user"), [("carol",)])

    def test_a_malformed_startup_message_closes_the_connection(self):
        for message in (struct.pack("!ii", 8, 12345), struct.pack("!ii", 1 << 20, 3 << 16)):
            with socket.create_connection(("127.0.0.1", cluster.ports[0]), timeout=30) as connection:
                connection.sendall(message)
                with contextlib.suppress(ConnectionResetError):
                    while connection.recv(4096):
                        pass

    def test_limits_are_errors(self):
        self.fails("54001", self.a.execute, "select " + "1 + " * 5000 + "1")
        self.fails("54000", self.a.execute, "select repeat('x', 200000000)")
        self.fails("53200", self.a.execute, "select array_fill('x'::text, array[10000])::char(1000000)[]")
        self.fails("53200", self.a.execute, "select array_fill('1e130000'::text, array[100000])::numeric[]")
        self.fails("53200", self.a.execute, "select ('{' || repeat('1e130000,', 100000) || '0}')::numeric[]")
        self.fails("53200", self.a.execute, "select array_agg(repeat('x', 1000000) || g) from generate_series(1, 100000) g")
        self.a.execute("set statement_timeout = 50")
        self.fails("57014", self.a.execute, "select count(*) from generate_series(1, 10000000000)")


class Transactions(SQLCase):
    def test_a_cursor_reads_the_snapshot_of_its_declaration(self):
        self.create_accounts()
        for condition in ("id = 1", "id < 2"):
            before = self.rows(self.b, "select balance from accounts where id = 1")
            with self.a.transaction():
                self.a.execute("select count(*) from accounts")
                self.b.execute("update accounts set balance = balance + 1")
                self.a.execute(f"declare c cursor for select balance - 1 from accounts where {condition}")
                self.b.execute("update accounts set balance = balance + 1")
                self.assertEqual(self.rows(self.a, "fetch all c"), before)

    def test_read_committed_waits_and_sees_the_new_row(self):
        self.create_accounts()
        with self.a.transaction():
            self.a.execute("update accounts set balance = balance + 1 where id = 1")
            self.assertEqual(self.rows(self.b, "select sum(balance) from accounts"), [(200,)])
            waiting = self.blocked(self.b, "update accounts set balance = balance * 2 where name = 'one' returning balance")
        self.assertEqual(waiting.result().fetchall(), [(202,)])

    def test_repeatable_read_rejects_a_lost_update(self):
        self.create_accounts()
        self.a.execute("begin isolation level repeatable read; select * from accounts")
        self.b.execute("update accounts set balance = 0 where id = 1")
        self.assertEqual(self.rows(self.a, "select balance from accounts where id = 1"), [(100,)])
        self.fails("40001", self.a.execute, "update accounts set balance = 1 where id = 1")

    def test_serializable_rejects_write_skew(self):
        self.create_accounts()
        for key, connection in enumerate((self.a, self.b), 1):
            connection.execute(f"begin isolation level serializable; select sum(balance) from accounts; delete from accounts where id = {key}")
        self.a.execute("commit")
        self.fails("40001", self.b.execute, "commit")
        self.assertEqual(self.rows(self.b, "select id from accounts"), [(2,)])

    @marks.observes("plans")
    def test_serializable_notices_a_new_maximum(self):
        self.create_accounts()
        self.assertIn("min_max_by_index", str(self.rows(self.a, "explain (rules) select max(id) from accounts")))
        for key, connection in enumerate((self.a, self.b), 10):
            connection.execute(f"begin isolation level serializable; select max(id) from accounts; insert into accounts values ({key}, 0, '{key}')")
        self.a.execute("commit")
        self.fails("40001", self.b.execute, "commit")

    def test_a_unique_value_waits_for_its_first_writer(self):
        self.create_accounts()
        with self.a.transaction():
            self.a.execute("insert into accounts values (3, 0, 'three')")
            waiting = self.blocked(self.b, "insert into accounts values (4, 0, 'three')")
        self.fails("23505", waiting.result)

    def test_nowait_skip_locked_and_cancellation(self):
        self.create_accounts()
        with self.a.transaction():
            self.a.execute("select * from accounts where id = 1 for update")
            self.fails("55P03", self.b.execute, "select * from accounts for update nowait")
            self.assertEqual(self.rows(self.b, "select id from accounts order by id limit 1 for update skip locked"), [(2,)])
            waiting = self.blocked(self.b, "delete from accounts")
            self.b.cancel()
            self.fails("57014", waiting.result)
        self.assertEqual(self.rows(self.b, "select count(*) from accounts"), [(2,)])

    def test_a_locked_row_matches_its_outer_join(self):
        self.create_accounts()
        query = "select a.balance, b.id from accounts a left join (values (100)) b (id) on b.id = a.balance where a.id = 1 for update of a"
        with self.a.transaction():
            self.a.execute("update accounts set balance = 99 where id = 1")
            waiting = self.blocked(self.b, query)
        self.assertEqual(waiting.result().fetchall(), [(99, None)])

    def test_a_deadlock_aborts_one_transaction(self):
        self.create_accounts()
        for key, connection in enumerate((self.a, self.b), 1):
            connection.execute(f"begin; update accounts set balance = 0 where id = {key}")
        futures = [self.blocked(self.a, "delete from accounts where id = 2"), self.threads.submit(self.b.execute, "delete from accounts where id = 1")]
        self.assertCountEqual([future.exception() and future.exception().sqlstate for future in futures], [None, "40P01"])

    def test_a_lost_connection_rolls_back(self):
        self.create_accounts()
        self.a.execute("begin; delete from accounts")
        with socket.fromfd(self.a.fileno(), socket.AF_INET, socket.SOCK_STREAM) as duplicate:
            duplicate.shutdown(socket.SHUT_RDWR)
        self.assertEqual(self.b.execute("update accounts set balance = 1").rowcount, 2)

    @marks.observes("plans")
    def test_an_index_waits_for_writers_and_other_nodes_use_it(self):
        self.create_accounts()
        with self.a.transaction():
            self.a.execute("insert into accounts values (3, 7, null)", prepare=True)
            waiting = self.blocked(self.b, "create index on accounts (balance)")
        waiting.result()
        self.a.execute("insert into accounts values (4, 7, null)")
        third = self.connect(3)
        self.assertIn("accounts_balance_idx", str(self.rows(third, "explain select id from accounts where balance = 7")))
        self.assertEqual(self.rows(third, "select id from accounts where balance = 7 order by id"), [(3,), (4,)])

    def test_a_sequence_is_unique_across_nodes(self):
        self.a.execute("create sequence s")
        values = self.threads.map(lambda node: self.rows(self.connect(node), "select nextval('s') from generate_series(1, 50)"), NODES)
        self.assertEqual(len({value for some in values for value in some}), 150)

    def test_a_sequence_is_in_order_across_nodes_and_shows_no_reserved_values(self):
        self.a.execute("create sequence s")
        sessions = [self.a, self.b, self.connect(3)]
        self.assertEqual([self.rows(sessions[n % 3], "select nextval('s')")[0][0] for n in range(40)], list(range(1, 41)))
        self.assertEqual(self.rows(self.b, "select last_value, is_called from s"), [(40, True)])
        self.assertEqual(self.rows(self.a, "select last_value from pg_sequences where schemaname = %s", self.schema), [(40,)])
        for change, expected in (("alter sequence s increment 10", 50), ("select setval('s', 7)", 17), ("select setval('s', 7, false)", 7),
                                 ("alter sequence s increment -1", 6), ("alter sequence s restart with 3", 3)):
            self.a.execute(change)
            self.assertEqual(self.rows(self.b, "select nextval('s')"), [(expected,)], change)


class References(SQLCase):
    def setUp(self):
        super().setUp()
        self.create_accounts()
        self.a.execute("create table cards (id integer primary key, account integer references accounts)")

    def test_a_deletion_waits_for_a_new_reference_but_an_update_does_not(self):
        with self.a.transaction():
            self.a.execute("insert into cards values (1, 1)")
            self.b.execute("update accounts set balance = 0 where id = 1")
            deletion = self.blocked(self.b, "delete from accounts where id = 1")
        self.fails("23503", deletion.result)

    def test_a_new_reference_waits_for_a_deletion(self):
        with self.a.transaction():
            self.a.execute("delete from accounts where id = 1")
            insertion = self.blocked(self.b, "insert into cards values (1, 1)")
        self.fails("23503", insertion.result)

    def test_a_cascade_finds_a_row_whose_key_is_being_changed(self):
        self.a.execute("create table notes (id integer primary key, account integer references accounts on delete cascade)")
        self.a.execute("insert into notes values (1, 1)")
        with self.a.transaction():
            self.a.execute("update notes set id = 2")
            deletion = self.blocked(self.b, "delete from accounts where id = 1")
        deletion.result()
        self.assertEqual(self.rows(self.a, "table notes"), [])


class AdvisoryLocks(SQLCase):
    def test_a_transaction_keeps_a_lock_that_its_session_releases(self):
        self.a.execute("select pg_advisory_lock(9)")
        with self.a.transaction():
            self.a.execute("select pg_advisory_xact_lock(9), pg_advisory_unlock(9)")
            waiting = self.blocked(self.b, "select pg_advisory_lock(9)")
        waiting.result()

    def test_a_lock_outlives_transactions_and_ends_with_its_session(self):
        self.a.execute("begin; select pg_advisory_lock(7); rollback")
        self.assertEqual(self.rows(self.b, "select pg_try_advisory_lock(7), pg_try_advisory_lock(8)"), [(False, True)])
        waiting = self.blocked(self.b, "select pg_advisory_lock(7)")
        self.a.close()
        waiting.result()


class Schemas(SQLCase):
    def test_a_prepared_statement_notices_a_change_on_another_node(self):
        self.create_accounts()
        insert = "insert into accounts (id, balance) values (%s, 0)"
        self.b.execute(insert, [3], prepare=True)
        self.a.execute("alter table accounts add column opened boolean not null default false; alter table accounts alter opened set default true")
        self.b.execute(insert, [4], prepare=True)
        self.assertEqual(self.rows(self.a, "select id from accounts where opened"), [(4,)])

    def test_a_failed_change_names_a_row_and_changes_nothing(self):
        self.create_accounts()
        for state, statement, part in (("23505", "create unique index concurrently on accounts (balance)", "(balance)=(100)"),
                                       ("22P02", "alter table accounts alter name type integer using name::integer", "(1, 100, one)")):
            self.assertIn(part, self.fails(state, self.a.execute, statement).diag.message_detail)
        self.assertEqual(self.rows(self.b, "select count(*) from pg_index where indrelid = 'accounts'::regclass"), [(2,)])

    def test_a_concurrent_index_build_shows_progress_and_can_be_canceled(self):
        self.create_accounts()
        observer = self.connect(3)
        self.a.execute("insert into accounts select g, g from generate_series(3, 600) g")
        # This lock lets the build begin, and stops it at the last row.
        holder = database.client.begin()
        self.addCleanup(holder.rollback)
        holder.using({"fs-schema": self.schema}).locking("update").on("accounts").row("GET", 600)
        build = self.threads.submit(self.b.execute, "create index concurrently by_balance on accounts (balance)")
        database.wait(lambda: self.rows(observer, "select from pg_stat_progress_create_index where tuples_done >= 500"), "the build waits")
        observer.execute("update accounts set balance = 1 where id = 1")
        self.b.cancel()
        self.fails("57014", build.result)
        self.assertEqual(self.rows(observer, "select to_regclass('by_balance')"), [(None,)])

    def test_a_detached_table_commits_in_one_phase_and_excludes_schema_changes(self):
        self.a.execute("create table gauges (id integer primary key, level integer); insert into gauges values (1, 0)")
        database.detach(next(name for name in database.stored_tables() if name.endswith(".gauges")))

        def commits_in_one_phase():
            before = database.metrics("two_phase_commits_total")
            self.a.execute("update gauges set level = level + 1 where id = 1")
            return database.metrics("two_phase_commits_total") == before

        cluster.wait(commits_in_one_phase, "the session knows the schema epoch")
        with self.a.transaction():
            self.a.execute("update gauges set level = -1 where id = 1")
            waiting = self.blocked(self.b, "create unique index on gauges (level)")
        waiting.result()
        self.fails("23505", self.a.execute, "insert into gauges values (2, -1)")

    def test_the_storage_of_dropped_and_rolled_back_tables_is_removed(self):
        self.a.execute("create table doomed (id integer primary key); create table survivor (id integer primary key)")
        self.a.execute("begin; create table doomed_too (id integer primary key); rollback")
        self.assertTrue(any("doomed" in name for name in database.stored_tables()))
        self.a.execute("drop table doomed")
        cluster.wait(lambda: not any("doomed" in name for name in database.stored_tables()), "the storage is removed")
        self.b.execute("insert into survivor values (1)")

    def test_databases_are_separate(self):
        self.a.execute("create database other")
        with postgres.connect(cluster, 3, dbname="other") as other:
            other.execute("create table only_here (id integer)")
            self.assertEqual(self.rows(other, "select current_database(), count(*) from only_here"), [("other", 0)])
        self.fails("42P01", self.a.execute, "select * from only_here")
        self.b.execute("drop database other")
        with self.assertRaisesRegex(psycopg.OperationalError, "does not exist"):
            postgres.connect(cluster, 3, dbname="other")

    def test_sql_reads_and_writes_the_tables_of_the_row_api(self):
        table = database.create("shared_rows", cuts=(100,))
        table.put(1, 10)
        self.b.execute("insert into shared_rows select g, g from generate_series(99, 101) g")
        self.assertEqual(self.rows(self.a, "select k, v from shared_rows where k <> 100 order by k desc"), [(101, 101), (99, 99), (1, 10)])
        self.assertEqual(table.get(100), 100)
        self.a.execute("drop table shared_rows")
        self.assertNotIn("shared_rows", database.stored_tables())


class RowAPI(SQLCase):
    """The row API on tables that SQL has created."""

    def setUp(self):
        super().setUp()
        self.client = database.client.via(3).using({"fs-schema": self.schema}).on("t")
        self.a.execute("""create table owners (id integer primary key); insert into owners values (1);
                          create table t (k integer primary key, v integer check (v >= 0), name varchar(5) unique, n serial,
                                          owner integer references owners on delete cascade, tags text[])""")

    def problem(self, call, *arguments):
        with self.assertRaises(Problem) as caught:
            call(*arguments)
        return caught.exception.json

    def test_rows_have_defaults_etags_and_conditions(self):
        created = self.client.row("PUT", 1, {"v": 1, "name": "a", "tags": ["x", None]})
        row = self.client.row("GET", 1)
        self.assertEqual((created.status, row.headers["etag"]), (201, created.headers["etag"]))
        self.assertEqual(row.json, {"k": 1, "v": 1, "name": "a", "n": 1, "owner": None, "tags": ["x", None]})
        matching = self.client.using({"if-match": row.headers["etag"]})
        matching.row("PATCH", 1, {"v": 2})
        self.assertEqual(self.problem(matching.delete, 1)["code"], "condition-failed")
        self.assertEqual(self.rows(self.a, "select v from t where name = 'a'"), [(2,)])
        self.assertEqual((self.client.lookup(1, 2), self.client.using({"fs-read": "snapshot=" + row.headers["etag"].strip('"')}).get(1)), ([2, None], 1))
        self.client.delete(1)
        self.assertIsNone(self.client.get(1))

    def test_constraints_are_enforced(self):
        self.client.row("PUT", 1, {"name": "a", "owner": 1})
        for row, code in (({"v": -1}, "invalid-row"), ({"n": None}, "invalid-row"), ({"name": "a"}, "conflict"), ({"owner": 2}, "conflict"),
                          ({"name": "too long"}, "type-mismatch"), ({"v": 2**40}, "type-mismatch"), ({"x": 1}, "unknown-column"), ({"k": 3}, "invalid-key")):
            problem = self.problem(self.client.row, "PUT", 2, row)
            self.assertEqual((problem["code"], problem["retry"]), (code, "never"), problem)
        operations = [self.client.operation("put", key, row={"name": name}) for key, name in ((2, "b"), (3, "a"), (4, "c"))]
        self.assertEqual(self.problem(self.client.batch, *operations)["operation"], 1)
        self.client.on("owners").delete(1)
        self.assertEqual(self.rows(self.a, "table t"), [])

    def test_calls_follow_schema_changes_on_other_nodes(self):
        self.client.put(1, 1)
        self.assertEqual(self.client.get(1), 1)
        self.a.execute("alter table t alter v set default 7, add check (v < 10), drop tags")
        self.assertEqual(self.client.row("GET", 1).json, {"k": 1, "v": 1, "name": None, "n": 1, "owner": None})
        self.client.row("PUT", 2, {})
        self.assertEqual((self.client.get(2), self.problem(self.client.put, 2, 10)["code"]), (7, "invalid-row"))
        self.b.execute("truncate t")
        self.assertIsNone(self.client.get(2))
        self.a.execute("alter table t rename to u; create table t (k text primary key, v integer); insert into t values ('x', 5)")
        self.assertEqual(self.client.get("x"), 5)
        self.b.execute("drop table t")
        self.assertEqual(self.problem(self.client.get, "x")["code"], "table-not-found")

    def test_every_node_answers_alike_for_a_table_without_indexes(self):
        self.a.execute("create table plain (k integer primary key, v integer not null, note text default 'none')")
        for node in NODES:
            client = self.client.via(node).on("plain")
            self.assertIsNone(client.get(node))
            created, replaced = (client.row("PUT", node, {"v": v, "note": None}) for v in (1, 2))
            self.assertEqual((created.status, replaced.status), (201, 200))
            row = client.row("GET", node)
            self.assertEqual((row.json, row.headers["etag"]), ({"k": node, "v": 2, "note": None}, replaced.headers["etag"]))
            stale = self.problem(client.using({"if-match": created.headers["etag"]}).row, "PUT", node, {"v": 3, "note": ""})
            self.assertEqual((stale["code"], stale["table"]), ("condition-failed", "plain"))
            self.problem(client.row, "PUT", node, {"note": ""})
            client.put(node, 4)
            self.assertEqual(self.rows(self.b, "select v, note from plain where k = %s", node), [(4, "none")])

    def test_a_new_index_has_the_rows_of_concurrent_puts(self):
        self.a.execute("create table plain (k integer primary key, v integer)")

        def write(node):
            for key in range(node * 1000, node * 1000 + 60):
                self.client.via(node).on("plain").put(key, key)

        writers = [self.threads.submit(write, node) for node in NODES]
        while self.rows(self.a, "select count(*) from plain")[0][0] < 30 and not any(writer.done() for writer in writers):
            pass
        self.a.execute("create index by_v on plain (v)")
        for writer in writers:
            writer.result()
        self.assertEqual(sum(map(len, self.client.on("plain").pages("&index=by_v"))), 180)

    def test_a_row_must_be_one_valid_object(self):
        for body in (b"[]", b'{"v":1', b'{"v":1}x', b'{"v":1,"v":2}', b'{"x":1,"v":tru}', b'{"v":[1,}'):
            self.assertEqual(self.problem(self.client.row, "PUT", 1, body)["code"], "invalid-json", body)
        self.client.row("PUT", 1, b' {"name" : "\\"a", "\\u0076": 3, "k": 1} ')
        self.assertEqual(self.client.row("GET", "1?columns=name,v").json, {"name": '"a', "v": 3})

    def test_scans_by_key_and_by_index(self):
        self.a.execute("insert into t (k, v, name) select g, g, 'n' || 30 - g from generate_series(1, 25) g")

        def keys(query):
            return [key for key, _ in self.client.scan(f"&limit=2&{query}")]

        self.assertEqual(keys("start=3&end=8&order=desc"), [7, 6, 5, 4, 3])
        self.assertEqual(keys("index=t_name_key&prefix=n1"), list(range(20, 10, -1)))
        self.assertEqual(len(self.client.stream()), 25)

    def test_a_repeated_write_takes_effect_once(self):
        once = self.client.using({"idempotency-key": "a"})
        first = once.row("PUT", 1, {"name": "a"})
        self.a.execute("delete from t; insert into t (k, name) values (2, 'a')")
        again = once.row("PUT", 1, {"name": "a"})
        self.assertEqual((again.status, again.headers["etag"], again.headers["fs-replayed"]), (201, first.headers["etag"], "true"))
        self.assertEqual(self.problem(once.row, "PUT", 1, {})["code"], "idempotency-mismatch")
        self.assertEqual(self.problem(once.row, "PUT", 3, {"v": -1})["code"], "invalid-row")

    def test_a_transaction_spans_both_kinds_of_tables(self):
        native = database.create("beside_sql")
        self.a.execute("create table public.in_sql (k integer primary key, v integer check (v > 0))")
        transaction = native.begin()
        transaction.batch(native.operation("put", 1, row={"v": 1}), native.on("in_sql").operation("put", 1, row={"v": 2}))
        self.assertEqual(self.problem(transaction.on("in_sql").put, 2, 0)["code"], "invalid-row")
        self.assertEqual((transaction.on("in_sql").get(1), self.rows(self.a, "table in_sql")), (2, []))
        transaction.commit()
        self.assertEqual(self.rows(self.a, "select a.v, b.v from beside_sql a, in_sql b"), [(1, 2)])

    def test_a_table_is_created_changed_and_dropped(self):
        self.client.call("POST", "/v1/tables", {"name": "u", "sql": True, "primary_key": ["k"], "columns": [{"name": "k", "type": "text"}]})
        self.client.on("u").row("PUT", "abc", {})
        changes = [{"op": "add_column", "name": "day", "sql_type": "date", "default": "2020-01-02"},
                   {"op": "add_index", "name": "by_day", "columns": ["day"]}, {"op": "rename", "to": "w"}]
        self.assertEqual(self.problem(self.client.call, "PATCH", "/v1/tables/u", {"changes": [*changes, {"op": "drop_column", "name": "x"}]})["code"],
                         "unknown-column")
        described = self.client.call("PATCH", "/v1/tables/u", {"changes": changes}).json
        self.assertEqual((described["name"], described["indexes"][0]["columns"]), ("w", ["day"]))
        self.assertEqual(self.client.on("w").row("GET", "abc").json, {"k": "abc", "day": "2020-01-02"})
        self.client.call("PATCH", "/v1/tables/w", {"changes": [{"op": "alter_column", "name": "k", "sql_type": "char(3)"}]})
        self.assertEqual(self.rows(self.a, "select k from w"), [("abc",)])
        self.assertIn("belongs to table w", self.problem(self.client.call, "PATCH", "/v1/tables/t", {"changes": [{"op": "drop_index", "name": "by_day"}]})["detail"])
        self.client.call("DELETE", "/v1/tables/w?confirm=w")
        self.assertEqual([table["name"] for table in self.client.call("GET", "/v1/tables").json["tables"]], ["owners", "t"])
        self.assertEqual(self.problem(self.client.call, "DELETE", "/v1/tables/owners?confirm=owners")["code"], "conflict")

    def test_a_feed_has_rows_and_ends_at_the_drop(self):
        def feed(query):
            return [json.loads(line) for line in self.client.call("GET", f"/v1/changes?follow=false&{query}").body.splitlines()]

        self.client.put(1, 10)
        snapshot, after = feed("table=t&snapshot=true"), feed("")[-1]["resolved"]
        self.assertEqual([(line["op"], line["key"], line["after"]["v"]) for line in snapshot if "op" in line], [("r", 1, 10)])
        self.a.execute("update t set v = 11, name = 'a'")
        self.a.execute("drop table t")
        for query in ("table=t&", ""):
            lines = sorted((line for line in feed(f"{query}after={after}") if "table" in line), key=lambda line: int(line["timestamp"]))
            self.assertEqual([(line["table"], line.get("op") or line["schema"]) for line in lines], [("t", "u"), ("t", "drop")])

    def test_import_and_export(self):
        self.a.execute("create table public.imported (k integer primary key, name text unique, n serial)")
        command = [FSCLUSTER, "import", "imported", "-", "--directory", cluster.path, "--format", "csv"]
        subprocess.run(command, input="k,name\n1,a\n2,b\n", text=True, check=True, stdout=subprocess.DEVNULL)
        self.assertEqual(self.rows(self.a, "select k, n from imported where name = 'b'"), [(2, 2)])
        exported = subprocess.check_output([FSCLUSTER, "export", "imported", "-", "--directory", cluster.path, "--format", "csv"], text=True,
                                           stderr=subprocess.DEVNULL)
        self.assertEqual(exported.split(), ["k,name,n", "1,a,1", "2,b,2"])


class OverHTTP(SQLCase):
    def call(self, statement, *parameters, **headers):
        return database.client.via(3).using(headers).call("POST", "/v1/sql", {"statement": statement, "parameters": parameters})

    def problem(self, call, *arguments, **headers):
        with self.assertRaises(Problem) as caught:
            call(*arguments, **headers)
        return caught.exception.code, caught.exception.json.get("sqlstate")

    def test_a_statement_with_parameters(self):
        self.call(f"create table {self.schema}.t (id integer primary key, tags text[], data jsonb, day date)")
        insert = f"insert into {self.schema}.t values ($1, $2, $3, $4)"
        self.assertEqual(self.call(insert, 1, ['a"', None], "x", None).json, {"columns": [], "rows": [], "affected": 1})
        result = self.call(f"select * from {self.schema}.t where id = $1", "1").json
        self.assertEqual(([column["type"] for column in result["columns"]], result["rows"]),
                         (["integer", "text[]", "jsonb", "date"], [[1, ['a"', None], "x", None]]))
        self.assertEqual(self.problem(self.call, insert, 1, None, None, None), ("conflict", "23505"))

    @marks.alone
    def test_a_large_result_is_streamed(self):
        statement = "select g, repeat('x', 100) from generate_series(1, 20000) g"
        self.assertEqual([row[0] for row in self.call(statement).json["rows"]], list(range(1, 20001)))
        self.assertEqual(cluster.call("POST", "/v1/sql", {"statement": statement}).json["affected"], 20000)
        lines = [json.loads(line) for line in self.call(statement, accept="application/x-ndjson").body.splitlines()]
        self.assertEqual((len(lines), lines[1][0], lines[-1]), (20002, 1, {"affected": 20000}))
        with self.assertRaises(ConnectionError):
            self.call("select 1 / (g - 20000), repeat('x', 100) from generate_series(1, 20000) g")

    def test_a_request_can_choose_its_search_path(self):
        def call(path):
            return database.client.call("POST", "/v1/sql", {"statement": "select current_schema::text", "search_path": path})

        self.assertEqual(call(f"missing, {self.schema}").json["rows"], [[self.schema]])
        self.assertEqual(self.problem(call, "a b"), ("invalid-argument", "22023"))
        for path in (1, "a" * 5000):
            self.assertEqual(self.problem(call, path), ("invalid-argument", None))

    def test_invalid_requests(self):
        for statement, expected in (("selec", ("invalid-argument", "42601")), ("select $1", ("invalid-argument", "42601")),
                                    ("table nothing", ("table-not-found", "42P01")), ("begin", ("not-supported", "0A000")),
                                    ("copy (select 1) to stdout", ("not-supported", "0A000"))):
            self.assertEqual(self.problem(self.call, statement), expected, statement)
        self.assertEqual(self.problem(self.call, "select pg_sleep(60)", **{"fs-timeout-ms": "100"}), ("deadline-exceeded", "57014"))
        self.assertEqual(self.problem(self.call, "select 1", **{"fs-read": "follower"}), ("invalid-argument", None))
        for body in ({}, [], {"statement": 1}, {"statement": "select 1", "other": 1}):
            self.assertEqual(self.problem(database.client.call, "POST", "/v1/sql", body), ("invalid-argument", None))

    def test_fscluster_sql(self):
        command = [FSCLUSTER, "sql", "--directory", cluster.path]
        done = subprocess.run(command, input="select 1 as n,\n null as x;\nselect 1 / 0;\n", capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stdout.split()), (1, ["n", "x", "1", "NULL", "(1", "row)"]), done.stderr)
        self.assertIn("22012", done.stderr)
        self.assertEqual(json.loads(subprocess.check_output([*command, "--json", "-c", "values (2)"]))["rows"], [[2]])
