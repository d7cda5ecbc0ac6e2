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
        for part in (f"{self.schema}|t|table|tester", "id|integer||not null|nextval('t_id_seq'::regclass)", "filestore|", "1\ta,b\n2\t\\N\n"):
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
                host="127.0.0.1", port=cluster.ports[2], user="tester", password=cluster.token, database="filestore",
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
        self.assertIn("TRIGGER", str(self.fails("0A000", self.a.execute, "create trigger t after insert on accounts execute function f()")))

    def test_a_connection_needs_tls_and_credentials(self):
        for changes, text in (({"sslmode": "disable"}, "only connections with TLS"), ({"password": "wrong"}, "authentication failed"),
                              ({"user": "other"}, "authentication failed"), ({"dbname": "nothing"}, "does not exist")):
            with self.assertRaisesRegex(psycopg.OperationalError, text):
                postgres.connect(cluster, **changes)
        certificate, key, _ = cluster.make_certificate("carol")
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
        self.fails("54000", self.a.execute, "select repeat('x', 100000000)")
        self.fails("54000", self.a.execute, "select array_fill('x'::text, array[1000])::char(1000000)[]")
        self.fails("54000", self.a.execute, "select array_fill('1e130000'::text, array[100000])::numeric[]")
        self.fails("54000", self.a.execute, "select ('{' || repeat('1e130000,', 100000) || '0}')::numeric[]")
        self.fails("53200", self.a.execute, "select repeat('x', 1000000) || g from generate_series(1, 100000) g order by 1")
        self.a.execute("set statement_timeout = 50")
        self.fails("57014", self.a.execute, "select count(*) from generate_series(1, 10000000000)")


class Transactions(SQLCase):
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


class Schemas(SQLCase):
    def storage(self):
        return [table["name"] for table in database.client.call("GET", "/v1/tables").json["tables"]]

    def test_the_storage_of_dropped_and_rolled_back_tables_is_removed(self):
        self.a.execute("create table doomed (id integer primary key); create table survivor (id integer primary key)")
        self.a.execute("begin; create table doomed_too (id integer primary key); rollback")
        self.assertTrue(any("doomed" in name for name in self.storage()))
        self.a.execute("drop table doomed")
        cluster.wait(lambda: not any("doomed" in name for name in self.storage()), "the storage is removed")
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
        self.assertNotIn("shared_rows", self.storage())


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

    def test_a_large_result_is_streamed(self):
        statement = "select g, repeat('x', 100) from generate_series(1, 20000) g"
        self.assertEqual([row[0] for row in self.call(statement).json["rows"]], list(range(1, 20001)))
        self.assertEqual(cluster.call("POST", "/v1/sql", {"statement": statement}).json["affected"], 20000)
        lines = [json.loads(line) for line in self.call(statement, accept="application/x-ndjson").body.splitlines()]
        self.assertEqual((len(lines), lines[1][0], lines[-1]), (20002, 1, {"affected": 20000}))
        with self.assertRaises(ConnectionError):
            self.call("select 1 / (g - 20000), repeat('x', 100) from generate_series(1, 20000) g")

    def test_invalid_requests(self):
        for statement, expected in (("selec", ("invalid-argument", "42601")), ("select $1", ("invalid-argument", "42601")),
                                    ("table nothing", ("table-not-found", "42P01")), ("begin", ("not-supported", "0A000")),
                                    ("copy (select 1) to stdout", ("not-supported", "0A000"))):
            self.assertEqual(self.problem(self.call, statement), expected, statement)
        self.assertEqual(self.problem(self.call, "select pg_sleep(60)", **{"fs-timeout-ms": "100"}), ("deadline-exceeded", "57014"))
        self.assertEqual(self.problem(self.call, "select 1", **{"idempotency-key": "k"}), ("invalid-argument", None))
        for body in ({}, [], {"statement": 1}, {"statement": "select 1", "other": 1}):
            self.assertEqual(self.problem(database.client.call, "POST", "/v1/sql", body), ("invalid-argument", None))

    def test_fscluster_sql(self):
        command = [FSCLUSTER, "sql", "--directory", cluster.path]
        done = subprocess.run(command, input="select 1 as n,\n null as x;\nselect 1 / 0;\n", capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stdout.split()), (1, ["n", "x", "1", "NULL", "(1", "row)"]), done.stderr)
        self.assertIn("22012", done.stderr)
        self.assertEqual(json.loads(subprocess.check_output([*command, "--json", "-c", "values (2)"]))["rows"], [[2]])
