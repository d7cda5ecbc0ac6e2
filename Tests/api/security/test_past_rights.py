"""The matrix of rights for reading the past (Docs/SQL/Reading-the-past.md).

A cell is a *change* that has happened since the snapshot, a *way* to the past, and a *role*. Before the change, every cell must show the secret.
So no cell passes because its statement never worked.
"""

import itertools
import os
import time
import unittest
from dataclasses import dataclass

import marks
import postgres
import psycopg
from client import Client, Connections, Database, Problem, retrying
from cluster import Cluster, free_ports

ROLES = READER, OWNER, SUPERUSER = "reader", "keeper", "admin"
SHOWN, ABSENT, DENIED, REPLACED = "shown", "absent", "42501", "55000"
TABLE = "create table t (id int primary key, word text); insert into t values (1, 'secret')"
PARTITIONED = """
    create table t (id int primary key, word text) partition by range (id); create table low partition of t for values from (0) to (9);
    insert into t values (1, 'secret')"""
FUNCTION = f"{TABLE}; create function f() returns text stable language sql as $$ select 'secret' $$"


@dataclass(frozen=True)
class Change:
    """`setting` and `function` have the outcome for each of `ROLES`. Without the latter, the cell concerns only `filestore.as_of`."""

    statement: str
    setting: tuple
    function: tuple = None
    before: str = TABLE
    query: str = "select t::text from t"


ALL, ONLY_SUPERUSER, NOT_READER, NOBODY = (SHOWN,) * 3, (DENIED, DENIED, SHOWN), (DENIED, SHOWN, SHOWN), (REPLACED,) * 3
CHANGES = {
    "deleted row": Change("delete from t", ALL, ALL),
    "renamed column": Change("alter table t rename word to other", ALL, ALL),
    "revoked privilege": Change("revoke select on t from reader", NOT_READER, NOT_READER),
    "revoked column": Change("revoke select on t from reader; grant select (id) on t to reader", NOT_READER, NOT_READER),
    "revoked schema": Change("revoke usage on schema {schema} from reader", NOT_READER, NOT_READER, query="select t::text from {schema}.t"),
    "name given to a readable table": Change(
        "revoke select on t from reader; alter table t rename to hidden; create table t (id int); grant select on t to reader, keeper", NOT_READER),
    "dropped column": Change("alter table t drop word", ONLY_SUPERUSER, (ABSENT,) * 3),
    "dropped column behind a view": Change(
        "drop view v; alter table t drop word", (DENIED, REPLACED, REPLACED), before=f"{TABLE}; create view v as table t", query="table v"),
    "dropped attribute": Change(
        "alter type pair drop attribute b", ONLY_SUPERUSER, (ABSENT,) * 3,
        "create type pair as (a int, b text); create table t (id int primary key, p pair); insert into t values (1, (1, 'secret'))"),
    "detached partition": Change("alter table t detach partition low", ONLY_SUPERUSER, ONLY_SUPERUSER, PARTITIONED),
    "other owner": Change("alter table t owner to admin", ONLY_SUPERUSER, (SHOWN, DENIED, SHOWN)),
    "row security now": Change("alter table t enable row level security, force row level security", ONLY_SUPERUSER, ONLY_SUPERUSER),
    "replaced view": Change(
        "create or replace view v as select 'none'::text word", NOBODY, before=f"{TABLE}; create view v as select word from t", query="table v"),
    "replaced inner view": Change(
        "create or replace view v as select 'none'::text word", NOBODY,
        before=f"{TABLE}; create view v as select word from t; create view w as table v", query="table w"),
    "replaced inlined function": Change(
        "create or replace function f() returns text stable language sql as $$ select 'none' $$", NOBODY, before=FUNCTION, query="select f()"),
    "dropped function": Change("drop function f", NOBODY, before=FUNCTION, query="select f()"),
    "replaced inner function": Change(
        "drop function f", NOBODY, before=f"{FUNCTION}; create function g() returns text language plpgsql as 'begin return f(); end'", query="select g()"),
    "changed domain": Change(
        "alter domain d drop constraint c", NOBODY, before=f"{TABLE}; create domain d as text constraint c check (value <> '')", query="select word::d from t"),
}

# What the condition of a policy can depend on, besides its row: definitions, the condition, and the statement that makes it false.
MEMBERS = "create table members (name text primary key); insert into members values ('reader'), ('outsider')"
IS_MEMBER = "exists (select from members where name = session_user)"
POLICY_INPUTS = {
    "table": (MEMBERS, IS_MEMBER, "delete from members"),
    "view": (f"{MEMBERS}; create view v as table members", "exists (table v)", "create or replace view v as select name from members where false"),
    "function": (
        "create function ok() returns bool stable language sql as 'select true'", "ok()",
        "create or replace function ok() returns bool stable language sql as 'select false'"),
    "definer": (
        f"{MEMBERS}; create function ok() returns bool stable security definer set search_path from current language sql as $$ select {IS_MEMBER} $$",
        "ok()", "delete from members"),
    "label": ("create type state as enum ('open')", "enum_first(null::state)::text = 'open'", "alter type state rename value 'open' to 'closed'"),
}


def setUpModule():
    global cluster, admin, client
    cluster = Cluster("past-rights", free_ports(1))
    unittest.addModuleCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    cluster.settings = {1: {"FILESTORED_HISTORY_RETENTION": "1m"}}
    cluster.start(1)
    cluster.wait_ready(1)
    connections = Connections(cluster)
    unittest.addModuleCleanup(connections.close)
    client = Client(connections, table=None)
    admin = postgres.connect(cluster)
    unittest.addModuleCleanup(admin.close)
    admin.execute("create role reader login; create role keeper login; create role outsider login")
    admin.execute("grant fs_history to reader, keeper")


def last_commit():
    return admin.execute("select fs_last_commit()").fetchone()[0]


def outcome(role, *statements):
    """Runs statements in a new session, and returns whether the last one shows the secret, or else the SQLSTATE."""
    with postgres.connect(cluster, user=role, password=cluster.make_token(role)) as session:
        try:
            for statement in statements:
                cursor = session.execute(statement)
        except psycopg.Error as error:
            return error.sqlstate
        return SHOWN if cursor.description and "secret" in str(cursor.fetchall()) else ABSENT


def create(schema, definitions):
    """Creates objects that `OWNER` owns and `READER` can read, and returns a snapshot that has them."""
    admin.execute(f"""
        create schema {schema} authorization keeper; grant usage on schema {schema} to reader, outsider; set search_path = {schema};
        set role keeper; {definitions}; grant select on all tables in schema {schema} to reader, outsider; reset role""")
    return last_commit()


class Matrix(unittest.TestCase):
    def outcomes(self, change, schema, snapshot):
        path = f"set search_path = {schema}"
        ways = {"setting": [path, f"set filestore.as_of = '@{snapshot}'", change.query.format(schema=schema)]}
        if change.function:
            ways["function"] = [f"select p::text from fs_as_of(null::{schema}.t, {snapshot}) p"]
        return {way: tuple(outcome(role, *statements) for role in ROLES) for way, statements in ways.items()}

    def check(self, name, change):
        schema = name.replace(" ", "_")
        snapshot = create(schema, change.before)
        expected = {"setting": change.setting, **({"function": change.function} if change.function else {})}
        self.assertEqual(self.outcomes(change, schema, snapshot), dict.fromkeys(expected, ALL), "before the change")
        admin.execute(change.statement.format(schema=schema))
        self.assertEqual(self.outcomes(change, schema, snapshot), expected)

    def test_each_change_by_each_way_and_role(self):
        for name, change in CHANGES.items():
            with self.subTest(name):
                self.check(name, change)

    def test_only_a_superuser_reads_a_table_that_was_dropped(self):
        """It needs the storage of dropped tables to be retained."""
        self.check("dropped table", Change("drop table t", ONLY_SUPERUSER))
        self.check("dropped partition", Change("drop table low", ONLY_SUPERUSER, ONLY_SUPERUSER, PARTITIONED))

    def test_row_security_of_that_time_refuses_a_role_that_is_now_unrestricted(self):
        snapshot = create("secured", f"{TABLE}; alter table t enable row level security; create policy p on t using (true)")
        ways = [[f"set filestore.as_of = '@{snapshot}'", "table secured.t"], [f"select * from fs_as_of(null::secured.t, {snapshot})"]]
        for change in ["select", "alter table t disable row level security"]:
            admin.execute(change)
            self.assertEqual([(outcome(READER, *way), outcome(SUPERUSER, *way)) for way in ways], [(DENIED, SHOWN)] * 2)

    def test_a_session_that_has_run_a_function_does_not_run_it_after_its_replacement(self):
        snapshot = create("warm", f"{FUNCTION}; create function g() returns text language plpgsql as 'begin return warm.f(); end'")
        with postgres.connect(cluster) as session:
            for time in ["", f"@{snapshot}"]:
                session.execute(f"set filestore.as_of = '{time}'")
                self.assertEqual(session.execute("select warm.g()").fetchall(), [("secret",)])
            admin.execute("create or replace function f() returns text stable language sql as $$ select 'none' $$")
            self.assertRaises(psycopg.errors.ObjectNotInPrerequisiteState, session.execute, "select warm.g()")

    def test_the_hint_names_the_setting(self):
        for schema, change in ("hint_column", "alter table t drop word"), ("hint_policy", "create policy p on t using (true)"):
            create(schema, TABLE)
            snapshot = last_commit()
            admin.execute(change)
            with self.subTest(change), postgres.connect(cluster, user=READER, password=cluster.make_token(READER)) as session:
                session.execute(f"set filestore.as_of = '@{snapshot}'")
                with self.assertRaises(psycopg.errors.InsufficientPrivilege) as caught:
                    session.execute(f"table {schema}.t")
                self.assertRegex(caught.exception.diag.message_hint, "^Set filestore.as_of to a time after")

    def test_only_a_superuser_reads_old_statistics(self):
        create("sampled", TABLE)
        admin.execute("analyze t")
        admin.execute("delete from t")
        way = [f"set filestore.as_of = '@{last_commit() - 1}'", "select 'secret', null_frac from pg_stats where schemaname = 'sampled'"]
        self.assertEqual(tuple(outcome(role, *way) for role in ROLES), ONLY_SUPERUSER)


@dataclass(frozen=True)
class Hiding:
    """A change after which `READER` must not see the secret at an older snapshot."""

    statement: str
    before: str = TABLE


HIDINGS = {
    "column": Hiding("alter table t drop word"),
    "column with a successor": Hiding("alter table t drop word; alter table t add word text"),
    "attribute": Hiding("alter type pair drop attribute b", CHANGES["dropped attribute"].before),
    "table": Hiding("drop table t"),
    "row security": Hiding("alter table t enable row level security"),
    "owner": Hiding("alter table t owner to admin"),
    "schema": Hiding("create schema {schema}_private; alter table t set schema {schema}_private"),
}
LAYOUT_CHANGES = {
    "unchanged": "select", "undistributed": "call fs_undistribute('{t}')", "split": "call fs_split_group('t', 0)", "isolated": "call fs_isolate('t', '1')"}


class GeneratedPartition(unittest.TestCase):
    """The name of a generated partition shows no more than that of its table, also after a job has replaced the partition."""

    def begin(self, schema):
        session = self.enterContext(postgres.connect(cluster, user=READER, password=cluster.make_token(READER)))
        session.execute(f"set search_path = {schema}")
        session.execute("begin isolation level repeatable read; select from pg_class limit 1")
        return session

    def in_transaction(self, session, query):
        session.execute("savepoint attempt")
        try:
            return SHOWN if "secret" in str(session.execute(query).fetchall()) else ABSENT
        except psycopg.Error as error:
            return DENIED if error.sqlstate == "40001" else error.sqlstate
        finally:
            session.execute("rollback to attempt")

    def by_row_api(self, schema, snapshot, table):
        headers = {"authorization": f"Bearer {cluster.make_token(READER)}", "fs-schema": schema, "fs-read": f"snapshot={snapshot}"}
        try:
            return SHOWN if "secret" in str(client.using(headers).call("GET", f"/v1/tables/{table}/rows").json) else ABSENT
        except Problem as problem:
            return DENIED if problem.code == "forbidden" else problem.code

    def outcomes(self, schema, snapshot, session, query):
        past = [f"set search_path = {schema}", f"set filestore.as_of = '@{snapshot}'"]
        return {"setting": outcome(READER, *past, query), "transaction": self.in_transaction(session, query)}

    def distributed(self, schema, definitions, column="id"):
        """Returns a snapshot at which `t` has the one partition `t_0_of_1`, and a transaction of `READER` with the same catalog."""
        create(schema, definitions)
        admin.execute(f"call fs_distribute('{{t}}', '{column}', 1)")
        admin.execute("update t set id = id")
        return last_commit(), self.begin(schema)

    def hide(self, schema, statement):
        """Also changes a privilege. Until then, an open transaction may go on reading what it could read before."""
        admin.execute(f"{statement}; revoke usage on schema {schema} from outsider; grant usage on schema {schema} to outsider with grant option")

    def check(self, layout, name):
        schema, hiding = f"{layout}_{name.replace(' ', '_')}", HIDINGS[name]
        snapshot, session = self.distributed(schema, hiding.before)
        self.addCleanup(admin.execute, f"drop schema if exists {schema}, {schema}_private cascade")

        def outcomes():
            return {**self.outcomes(schema, snapshot, session, "select p::text from t_0_of_1 p"), "row API": self.by_row_api(schema, snapshot, "t_0_of_1")}

        admin.execute(LAYOUT_CHANGES[layout])
        before = outcomes()
        self.assertEqual(before, dict.fromkeys(before, SHOWN), "before the change")
        self.hide(schema, hiding.statement.format(schema=schema))
        self.assertEqual(outcomes(), dict.fromkeys(before, DENIED))

    def test_a_dropped_column_is_hidden_in_a_partition_that_is_gone(self):
        self.check("undistributed", "column")

    @marks.full
    def test_each_change_after_each_job(self):
        for layout, name in itertools.product(LAYOUT_CHANGES, HIDINGS):
            with self.subTest(layout=layout, change=name):
                self.check(layout, name)
            self.doCleanups()

    @marks.full
    def test_the_partition_of_a_row_does_not_reveal_a_dropped_distribution_column(self):
        self.distributed("tenants", "create table t (id int, word text); insert into t values (1, 'secret'), (2, 'other')", "word")
        admin.execute("call fs_isolate('t', 'secret')")
        admin.execute("update t set id = id")
        snapshot, session = last_commit(), self.begin("tenants")
        queries = ["select id, tableoid::regclass::text from t", "select 'secret' from t_word_secret where id = 1"]
        admin.execute("call fs_undistribute('{t}')")
        for change, expected in ("select", SHOWN), ("alter table t drop word", DENIED):
            self.hide("tenants", change)
            for query in queries:
                with self.subTest(change=change, query=query):
                    self.assertEqual(self.outcomes("tenants", snapshot, session, query), {"setting": expected, "transaction": expected})
        self.assertEqual(self.outcomes("tenants", snapshot, session, "select id from t"), {"setting": ABSENT, "transaction": ABSENT})


class Role(unittest.TestCase):
    def test_every_way_needs_the_role(self):
        snapshot = create("guarded", f"{TABLE}; create view v as select * from fs_as_of(null::t, '-0 s')")
        for statement in [f"set filestore.as_of = '@{snapshot}'", f"select * from fs_as_of(null::guarded.t, {snapshot})", "table guarded.v",
                          "select fs_snapshot_at('-0 s')"]:
            self.assertEqual(outcome("outsider", statement), DENIED, statement)
        self.assertEqual(outcome(SUPERUSER, f"set filestore.as_of = '@{snapshot}'", "set role outsider", "table guarded.t"), DENIED)
        with self.assertRaisesRegex(psycopg.OperationalError, "fs_history"):
            postgres.connect(cluster, user="outsider", password=cluster.make_token("outsider"), options=f"-c filestore.as_of=@{snapshot}")

    def test_only_a_transaction_in_the_past_imports_a_past_snapshot(self):
        snapshot = create("exported", TABLE)
        admin.execute("delete from t")
        with postgres.connect(cluster, options=f"-c filestore.as_of=@{snapshot}") as exporter, exporter.transaction():
            identifier = exporter.execute("select pg_export_snapshot()").fetchone()[0]
            way = ["begin isolation level repeatable read", f"set transaction snapshot '{identifier}'", "table exported.t"]
            self.assertEqual(outcome("outsider", *way), "22023")
            self.assertEqual(outcome(READER, f"set filestore.as_of = '@{last_commit()}'", *way), SHOWN)

    def test_only_an_identifier_that_was_exported_can_be_imported(self):
        """Each of its three numbers is varied, beside every kind of open transaction."""
        create("forged", f"{TABLE}; delete from t")

        def imports(*numbers):
            identifier = "-".join(f"{number:X}" for number in numbers)
            return outcome("outsider", "begin isolation level repeatable read", f"set transaction snapshot '{identifier}'", "table forged.t")

        def export(session):
            return [int(part, 16) for part in session.execute("select pg_export_snapshot()").fetchone()[0].split("-")]

        admin.execute("create database elsewhere")
        with postgres.connect(cluster, dbname="elsewhere") as session:
            other_database = export(session)[2]
        for role, isolation in (SUPERUSER, "repeatable read"), ("outsider", "repeatable read"), (SUPERUSER, "read committed"):
            with self.subTest(role=role, isolation=isolation), postgres.connect(cluster, user=role, password=cluster.make_token(role)) as exporter:
                exporter.execute(f"begin isolation level {isolation}")
                snapshot, begin, database = export(exporter)
                admin.execute("insert into forged.t values (1, 'secret')")
                hidden = last_commit()
                admin.execute("delete from forged.t")
                self.assertEqual((imports(snapshot, begin, database), imports(hidden, begin, database)), (ABSENT, "22023"))
                with postgres.connect(cluster, dbname="elsewhere") as session, self.assertRaises(psycopg.errors.InvalidParameterValue):
                    session.execute(f"begin isolation level repeatable read; set transaction snapshot '{snapshot:X}-{begin:X}-{other_database:X}'")
                exporter.execute("commit")
                self.assertEqual(imports(snapshot, begin, database), "22023")

        with postgres.connect(cluster) as bystander:
            admin.execute("insert into forged.t values (1, 'secret')")
            bystander.execute("begin isolation level repeatable read; table forged.t")
            admin.execute("delete from forged.t")
            # The ID of a transaction starts with its begin.
            begin = int(admin.execute("select id from fs_transactions where pid = %s", [bystander.info.backend_pid]).fetchone()[0][:16], 16)
            self.assertEqual(imports(begin, begin, database), "22023")

    def test_the_setting_cannot_be_stored_or_set_by_code(self):
        snapshot = create("stored", TABLE)
        value = f"filestore.as_of = '@{snapshot}'"
        refused = {
            f"alter role reader set {value}": "55P02", f"alter database filestore set {value}": "55P02",
            f"create function stored.f() returns int language sql set {value} as 'select 1'": "55P02",
            f"do $$ begin set {value}; end $$": "25001", f"do $$ begin commit; set {value}; end $$": "25001",
            f"select set_config('filestore.as_of', '@{snapshot}', false)": "25001"}
        self.assertEqual({statement: outcome(SUPERUSER, statement) for statement in refused}, refused)


@marks.full
class RowAPI(unittest.TestCase):
    def test_a_snapshot_beyond_ten_seconds_needs_the_role_unless_the_table_is_unchanged(self):
        columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}]
        for name in ["typed", "quiet"]:
            client.call("POST", "/v1/tables", {"name": name, "columns": columns, "primary_key": ["k"]})
        client.on("quiet").put(1, 1)
        reported = client.call("GET", "/v1/tables/quiet/rows").headers["fs-snapshot"]
        admin.execute("""
            reset search_path; create table plain (k bigint primary key, v bigint); create table emptied (like plain including all);
            create table divided (like plain including all) partition by range (k);
            insert into emptied values (1, 1); grant select on typed, plain, quiet, emptied, divided to reader, outsider""")
        admin.execute("insert into typed values (1, 1); insert into plain values (1, 1)")
        snapshot = last_commit()
        admin.execute("update typed set v = 2; update plain set v = 2; truncate emptied")

        def read(role, table, at=None):
            headers = {"authorization": f"Bearer {cluster.make_token(role)}", "fs-read": f"snapshot={at or snapshot}"}
            try:
                return client.on(table).using(headers).get(1)
            except Problem as problem:
                return problem.code

        for table in ["typed", "plain"]:
            cluster.wait(lambda: read("outsider", table) == "forbidden", "the snapshot is older than 10 s", pause=0.5)
            self.assertEqual(read("reader", table), 1)
        self.assertEqual((read("outsider", "quiet", at=reported), read("outsider", "emptied")), (1, "forbidden"))
        self.assertEqual(read("outsider", "divided"), "forbidden")
        snapshot = int(client.on("typed").put(1, 3).headers["etag"].strip('"')) - 1
        self.assertEqual(read("outsider", "typed"), 2)

    def test_a_snapshot_beyond_ten_seconds_is_refused_under_row_security(self):
        """The table of each cell stays unchanged. Only something on which its policy depends changes."""
        def read(name, role, at=None):
            headers = {"authorization": f"Bearer {cluster.make_token(role)}", "fs-schema": f"input_{name}"}
            try:
                rows = client.using(headers | ({"fs-read": f"snapshot={at}"} if at else {})).call("GET", "/v1/tables/t/rows").json["rows"]
            except Problem as problem:
                return problem.code
            return SHOWN if rows else ABSENT

        cells = [(name, role) for name in POLICY_INPUTS for role in ("outsider", READER)]
        for name, (definitions, condition, _) in POLICY_INPUTS.items():
            create(f"input_{name}", f"{TABLE}; {definitions}; alter table t enable row level security; create policy p on t using ({condition})")
        self.assertEqual({cell: read(*cell) for cell in cells}, dict.fromkeys(cells, SHOWN))
        snapshot = create("input_none", TABLE)
        admin.execute("delete from t")
        for name, (_, _, revocation) in POLICY_INPUTS.items():
            admin.execute(f"set search_path = input_{name}; {revocation}")
        cluster.wait(lambda: read("none", "outsider", snapshot) == "forbidden", "the snapshot is older than 10 s", pause=0.5)
        self.assertEqual({cell: read(*cell) for cell in cells}, dict.fromkeys(cells, ABSENT))
        self.assertEqual({cell: read(*cell, snapshot) for cell in cells}, dict.fromkeys(cells, "forbidden"))
        self.assertEqual({read(name, SUPERUSER, snapshot) for name in POLICY_INPUTS}, {SHOWN})


@marks.full
class QuietTable(unittest.TestCase):
    """A role without `fs_history` reads at the snapshot that a scan has reported, which is older than 10 s."""

    def start(self, retention):
        database = Database(self.addCleanup, dict.fromkeys((1, 2, 3), {"FILESTORED_HISTORY_RETENTION": retention}))
        self.cluster = database.cluster
        self.table = database.create("quiet")
        self.sql = self.enterContext(postgres.connect(self.cluster))
        self.sql.execute("""create role outsider login; create table busy (k bigint primary key, v bigint); insert into busy values (1, 1);
                            grant select on quiet, busy to outsider""")
        self.outsider = database.client.using({"authorization": f"Bearer {self.cluster.make_token('outsider')}"})
        self.table.put(1, 1)

    def read(self, table, snapshot):
        try:
            return self.outsider.on(table).using({"fs-read": f"snapshot={snapshot}"}).get(1)
        except Problem as problem:
            return problem.code

    def reported_snapshot(self, once_busy_gets):
        """Returns the snapshot of a scan, after a later snapshot of the other table has begun to give an error."""
        self.sql.execute("update busy set v = v + 1")
        later = self.sql.execute("select fs_last_commit()").fetchone()[0]

        def is_old():
            self.sql.execute("update busy set v = v + 1")
            return self.read("busy", later) == once_busy_gets

        self.cluster.wait(is_old, f"a later snapshot gets {once_busy_gets}", seconds=120, pause=0.5)
        snapshot = int(self.outsider.call("GET", "/v1/tables/quiet/rows").headers["fs-snapshot"])
        self.assertLess(snapshot, later)
        return snapshot

    def test_it_outlasts_an_insertion_and_a_new_leader_and_ends_ten_seconds_after_an_update(self):
        self.start("15m")
        snapshot = self.reported_snapshot(once_busy_gets="forbidden")
        self.table.put(2, 2)
        self.assertEqual(self.read("quiet", snapshot), 1)
        (shard,) = self.table.call("GET", "/v1/shards?table=quiet").json["shards"]
        self.cluster.run_fscluster("leader", str(shard["id"]), "--to", f"n{int(shard['leader'][1:]) % 3 + 1}")
        self.assertEqual(self.read("quiet", snapshot), 1)

        updated_at = time.monotonic()
        retrying(self.table.put, 1, 3)
        self.cluster.wait(lambda: self.read("quiet", snapshot) == "forbidden", "the replaced row is hidden", pause=0.5)
        self.assertGreater(time.monotonic() - updated_at, 9)

    def test_it_outlasts_the_history_of_the_catalog(self):
        self.start("12s")
        # A lease on an unchanged catalog would spare the node the read at the snapshot.
        self.sql.execute("create table later ()")
        self.assertEqual(self.read("quiet", self.reported_snapshot(once_busy_gets="snapshot-too-old")), 1)
