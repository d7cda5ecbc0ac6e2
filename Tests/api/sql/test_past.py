"""Tests `filestore.as_of` and `fs_as_of` (Docs/SQL/Reading-the-past.md). security/test_past_rights.py has the rights."""

import base64
import itertools
import os
import random
import subprocess
import tempfile
import unittest
from dataclasses import dataclass

import marks
import postgres
import psycopg
from client import Database
from cluster import Cluster, encode, free_ports
from postgres_server import PostgresServer
from seeds import seed, seeds


def value(session, query):
    return session.execute(query).fetchone()[0]


def marked_time(cluster, session):
    """Returns a time that maps to the session's last commit or a later snapshot, once there is one."""
    commit = value(session, "select fs_last_commit()")
    times = []

    def is_marked():
        times.append(value(session, "select clock_timestamp()::text"))
        try:
            return value(session, f"select fs_snapshot_at('{times[-1]}')") >= commit
        except psycopg.errors.SnapshotTooOld:
            return False

    cluster.wait(is_marked, "a mark follows the last commit")
    return times[-1]


class OneNode(unittest.TestCase):
    RETENTION = "1m"

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("past", free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {1: {"FILESTORED_HISTORY_RETENTION": cls.RETENTION}}
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)

    def setUp(self):
        self.sql = postgres.connect(self.cluster)
        self.addCleanup(self.sql.close)

    def rows(self, query):
        return self.sql.execute(query).fetchall()

    def commit(self, statements):
        self.sql.execute(statements)
        return value(self.sql, "select fs_last_commit()")

    def fails(self, state, statement):
        with self.assertRaises(psycopg.Error) as caught:
            self.sql.execute(statement)
        self.assertEqual(caught.exception.sqlstate, state, f"{statement}: {caught.exception}")
        return str(caught.exception)


class Reading(OneNode):
    def test_one_statement_is_undone_exactly(self):
        self.commit("create table orders (id int primary key, total int); insert into orders values (1, 10), (2, 20), (3, 30)")
        self.commit("update orders set total = 11 where id = 1")
        mistake = self.commit("update orders set total = 0")
        self.commit("update orders set total = 33 where id = 3")
        self.sql.execute(f"""
            UPDATE orders o SET total = before.total
            FROM fs_as_of(NULL::orders, {mistake} - 1) before JOIN fs_as_of(NULL::orders, {mistake}) after USING (id)
            WHERE o.id = before.id AND before.total <> after.total AND o.total = after.total""")
        self.assertEqual(self.rows("table orders order by id"), [(1, 11), (2, 20), (3, 33)])

    def test_a_time_sees_earlier_commits_and_no_later_one(self):
        self.commit("create table timed (n int); insert into timed values (1)")
        time = marked_time(self.cluster, self.sql)
        self.commit("update timed set n = 2")
        self.assertEqual(self.rows(f"select * from fs_as_of(null::timed, '{time}')"), [(1,)])
        self.assertEqual(self.rows(f"select * from fs_as_of(null::timed, timestamptz '{time}')"), [(1,)])
        self.sql.execute(f"set filestore.as_of = '{time}'")
        self.assertRegex(value(self.sql, "show filestore.as_of"), r"^@\d+$")
        self.assertEqual(self.rows("table timed"), [(1,)])

    def test_a_value_of_type_interval_counts_from_the_statement(self):
        self.commit("create table spanned (n int); insert into spanned values (1)")
        time = marked_time(self.cluster, self.sql)
        self.commit("update spanned set n = 2")
        since = f"timestamptz '{time}' - statement_timestamp()"
        self.assertEqual(self.rows(f"select * from fs_as_of(null::spanned, {since})"), [(1,)])
        self.assertTrue(value(self.sql, f"select fs_snapshot_at({since}) < fs_last_commit()"))
        self.assertIn("in the future", self.fails("22023", "select * from fs_as_of(null::spanned, interval '10 minutes')"))
        self.fails("72000", "select * from fs_as_of(null::spanned, -interval '1 hour')")

    @marks.full
    def test_an_idle_node_marks_its_last_commit_without_another_request(self):
        self.commit("create table idle (n int)")
        marked_time(self.cluster, self.sql)
        self.commit("insert into idle values (1)")
        self.sql.execute("select pg_sleep(3)")
        self.assertEqual(self.rows("select * from fs_as_of(null::idle, '-0.1 s')"), [(1,)])

    def test_the_future_and_the_distant_past_fail(self):
        self.commit("create table bounded (n int)")
        for time in ["+1 minute", "2999-01-01", "infinity", f"@{2 ** 62}", "@x", "@0"]:
            self.fails("22023", f"set filestore.as_of = '{time}'")
            self.fails("22023", f"select * from fs_as_of(null::bounded, '{time}')")
        self.assertRegex(self.fails("72000", "set filestore.as_of = '-1 hour'"), r"oldest retained time is \d{4}-\d\d-\d\d \d\d:")
        self.fails("22004", "select * from fs_as_of(null::bounded, null::text)")
        self.fails("42809", "select * from fs_as_of(1, '-1 s')")

    def test_the_setting_applies_to_the_open_transaction_and_forbids_writes(self):
        snapshot = self.commit("create table fixed (id serial primary key); insert into fixed default values")
        self.commit("delete from fixed; create table later ()")
        self.sql.execute(f"begin; set local filestore.as_of = '@{snapshot}'")
        self.assertEqual(self.rows("select id, to_regclass('later') from fixed"), [(1, None)])
        self.fails("25001", "reset filestore.as_of")
        self.sql.execute("rollback")
        self.assertEqual(self.rows("table fixed"), [])
        self.sql.execute(f"set filestore.as_of = '@{snapshot}'")
        for statement in ["delete from fixed", "select from fixed for update", "select nextval('fixed_id_seq')", "create table other ()", "analyze fixed",
                          "create database other", "create role other", "notify channel", "set transaction read write"]:
            self.fails("25006", statement)
        self.sql.execute("select 1; unlisten *; reset all")
        self.assertEqual(self.rows("insert into fixed default values returning id"), [(2,)])

    def test_no_cache_mixes_the_past_with_the_present(self):
        snapshot = self.commit("create table cached (n int); insert into cached select generate_series(1, 100)")
        self.commit("delete from cached where n > 1")
        for time, count in [("", 1), (f"@{snapshot}", 100)] * 2:
            self.sql.execute(f"set filestore.as_of = '{time}'")
            self.assertEqual([self.sql.execute("select count(*) from cached", prepare=True).fetchone()[0] for _ in range(3)], [count] * 3)

    def test_the_function_has_todays_columns_and_none_of_the_transactions_writes(self):
        snapshot = self.commit("""
            create table mapped (id int primary key, gone int, large text);
            insert into mapped select 1, 1, string_agg(md5(n::text), '') from generate_series(1, 10000) n""")
        self.commit("alter table mapped drop gone, add added int default 7; alter table mapped rename large to body; create table young (n int)")
        with self.sql.transaction():
            self.sql.execute("update mapped set body = '', added = 8; insert into mapped values (2)")
            self.assertEqual(self.rows(f"select id, length(body), added from fs_as_of(null::mapped, {snapshot})"), [(1, 320000, 7)])
        self.fails("55000", f"select * from fs_as_of(null::young, {snapshot})")

    def test_no_value_escapes_a_check_that_its_domain_has_gained(self):
        self.check_changed_domains("checked", count=1)

    @marks.full
    def test_no_value_escapes_a_constraint_that_its_domain_has_gained(self):
        self.check_changed_domains("domains")

    def check_changed_domains(self, prefix, count=None):
        """Runs the first `count` cases, or all of them."""
        # The type of the column, and a value of it that contains -5.
        shapes = [("d", "-5"), ("outer_d", "-5"), ("d[]", "'{-5}'"), ("pair", "'(1,-5)'"), ("span", "'[-5,1)'")]
        # What precedes the snapshot, what follows it, and whether the past rows remain valid.
        changes = [
            ("", "alter domain d add check (value > 0)", False),
            ("", "alter domain d set not null", False),
            ("alter domain d add constraint c check (value > 0) not valid", "alter domain d validate constraint c", False),
            ("alter domain d add constraint c check (value < 0)", "alter domain d drop constraint c; alter domain d add constraint c check (value > 0)", False),
            ("", "alter table t add w other; alter domain other set not null", False),
            ("", "alter domain d add check (value > 0) not valid", True),
            ("", "alter table t add w other", True),
            ("alter domain d add constraint c check (value < 0)", "alter domain d rename constraint c to e; comment on domain d is 'x'", True)]
        for number, ((column, literal), (before, after, is_valid)) in enumerate(itertools.islice(itertools.product(shapes, changes), count)):
            with self.subTest(column=column, after=after):
                self.sql.execute(f"""
                    create schema {prefix}{number}; set search_path = {prefix}{number};
                    create domain d as int; create domain outer_d as d; create domain other as int;
                    create type pair as (a int, b d); create type span as range (subtype = d);
                    create table t (v {column}); insert into t values ({literal}), (null)""")
                try:
                    snapshot = self.commit(f"{before}; comment on table t is 'filled'")
                    self.sql.execute(f"delete from t; {after}")
                except psycopg.errors.FeatureNotSupported:
                    # A domain cannot be validated while a column has it within another type.
                    self.assertNotIn(column, ("d", "outer_d"))
                    continue
                undo = f"insert into t select * from fs_as_of(null::t, {snapshot})"
                if is_valid:
                    self.assertEqual(self.sql.execute(undo).rowcount, 2)
                else:
                    self.fails("55000", undo)

    def test_replaced_storage_gives_its_rows_or_an_error(self):
        for number, change in enumerate(["truncate {0}", "alter table {0} alter n type text", "drop table {0}; create table {0} (n int)"]):
            table = f"replaced{number}"
            snapshot = self.commit(f"create table {table} (n int); insert into {table} values (1)")
            self.commit(change.format(table))
            for time, query in [("", f"select * from fs_as_of(null::{table}, {snapshot})"), (f"@{snapshot}", f"table {table}")]:
                self.sql.execute(f"set filestore.as_of = '{time}'")
                try:
                    self.assertEqual(self.rows(query), [(1,)])
                except psycopg.Error as error:
                    self.assertIn(error.sqlstate, ["72000", "55000"], error)
            self.sql.execute("reset filestore.as_of")

    def test_the_truncated_rows_of_a_table_of_the_row_api_can_be_read(self):
        self.check_former_rows("truncated", count=1)

    @marks.full
    def test_the_former_rows_of_a_table_of_the_row_api_can_be_read(self):
        self.check_former_rows("typed")

    def check_former_rows(self, prefix, count=None):
        """Runs the first `count` cases, or all of them."""
        changes = ["truncate {}", "alter table {} alter v type text using v || '.'", "alter table {0} drop constraint {0}_pkey",
                   "call fs_rewrite('{}')", "call fs_distribute('{{{}}}', by => 'k', groups => 2)"]
        layouts = [{}, {"partition": "hash", "shards": 3}]
        columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "text"}]
        for number, (change, layout) in enumerate(itertools.islice(itertools.product(changes, layouts), count)):
            with self.subTest(change, **layout):
                table = f"{prefix}{number}"
                self.assertEqual(self.cluster.call("POST", "/v1/tables", {"name": table, "columns": columns, "primary_key": ["k"], **layout}).status, 201)
                # The rows need several pages.
                snapshot = self.commit(f"insert into {table} select k, repeat('x', 4000) || k from generate_series(1, 300) k")
                expected = self.rows(f"table {table} order by k")
                self.sql.execute(f"delete from {table} where k > 2")
                self.sql.execute(change.format(table))
                self.assertTrue(self.rows(f"select * from fs_as_of(null::{table}, {snapshot}) order by k") == expected)
                with postgres.connect(self.cluster, options=f"-c filestore.as_of=@{snapshot}") as reader:
                    try:
                        self.assertTrue(reader.execute(f"table {table} order by k").fetchall() == expected)
                    except psycopg.errors.SnapshotTooOld as error:
                        self.assertIn("fs_as_of", error.diag.message_hint)


@marks.full
class Holding(OneNode):
    RETENTION = "2s"

    def test_an_open_read_keeps_its_snapshot_beyond_the_retention(self):
        snapshot = self.commit("create table held (n int); insert into held values (0); create table churn (n int)")
        with postgres.connect(self.cluster, options=f"-c filestore.as_of=@{snapshot}") as reader:
            with reader.transaction():
                reader.execute("table churn")
                for _ in range(16):
                    self.sql.execute("update held set n = n + 1; select pg_sleep(0.5)")
                self.assertEqual(value(reader, "table held"), 0)

            def is_gone():
                self.sql.execute("update held set n = n + 1")
                try:
                    self.assertEqual(value(reader, "table held"), 0)
                except psycopg.errors.SnapshotTooOld:
                    return True

            self.cluster.wait(is_gone, "the versions are removed", pause=0.5)
        self.assertIn("oldest retained time", self.fails("72000", f"set filestore.as_of = '@{snapshot}'"))


# -- Generated histories

@dataclass
class TableState:
    """A table as one snapshot has seen it. `columns` has the names by their numbers."""

    name: str
    columns: dict
    rows: list


class History:
    """Makes random changes in three nodes, and records what a snapshot sees after each. No transaction stays open, so only the retention keeps the past."""

    def __init__(self, add_cleanup, number, replaces_storage):
        self.random = random.Random(number)
        self.database = Database(add_cleanup, {node: {"FILESTORED_HISTORY_RETENTION": "30m"} for node in (1, 2, 3)})
        self.cluster = self.database.cluster
        self.sql = postgres.connect(self.cluster)
        add_cleanup(lambda: self.sql.close())
        self.counter = 0
        self.detached = set()
        # By OID and column number: the value that the rows got when the column was added.
        self.added = {}
        # Pairs of a time or a snapshot, and a `TableState` for each OID.
        self.states = []
        self.changes = [self.add_column, self.drop_column, self.rename_column, self.rename_table, self.add_index, self.split, self.fail_over]
        if replaces_storage:
            self.changes += [self.truncate, self.rewrite, self.drop_table]

    def next(self):
        self.counter += 1
        return self.counter

    def run(self, statements):
        """Repeats statements that a change of leaders has aborted."""
        def attempt():
            try:
                return self.sql.execute(statements)
            except psycopg.errors.SerializationFailure:
                return None

        self.cluster.wait(attempt, statements)

    def create(self):
        self.database.create("typed", cuts=[20])
        columns = "(k bigint primary key, v bigint, padding text)"
        self.run(f"""
            create role reader login; create table shared {columns}; create table doomed {columns};
            set filestore.shard_by = 'partition'; create table apart {columns}; create table parted {columns} partition by hash (k);
            create table part0 partition of parted for values with (modulus 2, remainder 0);
            create table part1 partition of parted for values with (modulus 2, remainder 1);
            grant select on all tables in schema public to reader""")
        self.run("grant fs_history to reader")

    def tables(self):
        """Returns the names of the tables by OID, without the partitions."""
        return dict(self.sql.execute("""
            select oid::int8, relname from pg_class where relnamespace = 'public'::regnamespace and relkind in ('r', 'p') and not relispartition
            order by 1""").fetchall())

    def columns(self, oid):
        return dict(self.sql.execute(f"select attnum, attname from pg_attribute where attrelid = {oid} and attnum > 0 and not attisdropped order by 1"))

    def choose(self):
        """Returns a table whose schema may change."""
        return self.random.choice([(oid, name) for oid, name in self.tables().items() if name != "typed"])

    def write(self):
        """Changes all tables in one transaction."""
        statements = []
        for oid, name in self.tables().items():
            first = self.random.randrange(40)
            # Some values are too large for their rows.
            parts = self.random.choice([1, 1, 1, 3000 if name != "typed" else 1])
            column = self.random.choice([column for column in self.columns(oid).values() if column not in ("k", "padding")])
            statements += [
                f"""insert into {name} (k, v, padding) select k, {self.next()}, (select string_agg(md5(n::text), '') from generate_series(1, {parts}) n)
                    from generate_series({first}, {first + 5}) k on conflict do nothing""",
                f"update {name} set {column} = {self.next()} where k % 3 = {self.random.randrange(3)}",
                f"delete from {name} where k % 7 = {self.random.randrange(7)}"]
        self.run("; ".join(statements))

    def add_column(self):
        oid, name = self.choose()
        default = self.random.choice([None, self.next()])
        self.run(f"alter table {name} add c{self.next()} bigint default {default or 'null'}")
        self.added[oid, max(self.columns(oid))] = default

    def change_column(self, action):
        if not self.added:
            self.add_column()
        tables = self.tables()
        found = [(tables[oid], self.columns(oid).get(number)) for oid, number in self.added if oid in tables]
        for name, column in [(name, column) for name, column in found if column][-1:]:
            self.run(f"alter table {name} {action.format(column)}")

    def drop_column(self):
        self.change_column("drop {}")

    def rename_column(self):
        self.change_column(f"rename {{}} to c{self.next()}")

    def rename_table(self):
        self.run(f"alter table {self.choose()[1]} rename to t{self.next()}")

    def add_index(self):
        self.run(f"create index on {self.choose()[1]} (v)")

    def truncate(self):
        self.run(f"truncate {self.choose()[1]}")

    def rewrite(self):
        self.run(f"alter table {self.choose()[1]} alter v type bigint using v + 1")

    def drop_table(self):
        if len(self.tables()) > 3:
            self.run(f"drop table {self.choose()[1]}")

    def split(self):
        """Splits a table that has one shard, or merges the two shards of one."""
        name = self.random.choice([name for (name,) in self.sql.execute(
            "select relname from pg_class where relnamespace = 'public'::regnamespace and relkind = 'r' order by 1")])
        client = self.database.client
        stored = client.stored_name(name)
        if len(self.database.shards(stored)) > 1:
            return self.database.merge(stored, 0)
        if not stored.startswith("sql."):
            return self.database.split(stored, 0, 20)
        rows = client.using({"fs-schema": "fs_storage"}).call("GET", f"/v1/tables/{stored}/rows?columns=key&limit=5").json["rows"]
        if rows:
            if stored not in self.detached:
                self.database.detach(stored)
                self.detached.add(stored)
            self.database.split(stored, 0, encode(base64.b64decode(rows[-1]["key"])))
            self.database.spread_leaders(stored)

    def fail_over(self):
        """Kills the node that writes the marks."""
        leader = self.cluster.leader()
        self.sql.close()
        self.cluster.kill(leader)
        self.cluster.leader()
        self.cluster.start(leader)
        self.cluster.wait_ready()
        self.sql = postgres.connect(self.cluster)

    def record(self, time):
        with self.sql.transaction():
            self.sql.execute("set transaction isolation level repeatable read")
            tables = {oid: TableState(name, self.columns(oid), self.sql.execute(f"table {name} order by k", prepare=False).fetchall())
                      for oid, name in self.tables().items()}
        self.states.append((time, tables))

    def generate(self, rounds):
        self.create()
        changes = self.changes * rounds
        self.random.shuffle(changes)
        for number, change in enumerate(changes):
            self.write()
            self.record(marked_time(self.cluster, self.sql) if number % 3 == 0 else f"@{value(self.sql, 'select fs_last_commit()')}")
            change()
        self.write()


class Histories(unittest.TestCase):
    def check_setting(self, history, time, tables, node):
        present = {oid: history.columns(oid) for oid in history.tables()}
        for role in ["admin", "reader"]:
            with postgres.connect(history.cluster, node, user=role, password=history.cluster.make_token(role)) as session:
                session.execute(f"set filestore.as_of = '{time}'")
                for oid, table in tables.items():
                    query = f"table {table.name} order by k"
                    if role == "reader" and not table.columns.keys() <= present.get(oid, {}).keys():
                        self.assertRaises(psycopg.errors.InsufficientPrivilege, session.execute, query)
                        continue
                    cursor = session.execute(query)
                    self.assertEqual(([column.name for column in cursor.description], cursor.fetchall()), (list(table.columns.values()), table.rows), query)

    def check_function(self, history, time, tables, node, replaces_storage):
        with postgres.connect(history.cluster, node, user="reader", password=history.cluster.make_token("reader")) as session:
            for oid, name in history.tables().items():
                numbers = list(history.columns(oid))
                past = [dict(zip(tables[oid].columns, row)) for row in tables[oid].rows]
                expected = [tuple(row[number] if number in row else history.added[oid, number] for number in numbers) for row in past]
                try:
                    self.assertEqual(session.execute(f"select * from fs_as_of(null::{name}, '{time}') order by k").fetchall(), expected, name)
                except psycopg.errors.ObjectNotInPrerequisiteState:
                    self.assertTrue(replaces_storage and not set(numbers) <= tables[oid].columns.keys(), f"{name} has no new column")

    def check_dump(self, history, time, tables):
        server = PostgresServer(self.addCleanup, settings={"fsync": False})
        server.start()
        escaped = time.replace(" ", "T")
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        dump = f"{directory.name}/dump"
        postgres.run(history.cluster, "pg_dump", "--format=directory", "--jobs=2", f"--file={dump}", f"options='-c filestore.as_of={escaped}'")
        subprocess.run(["pg_restore", "--no-acl", "--exit-on-error", f"--dbname={server.connection_string()}", dump], check=True)
        with psycopg.connect(server.connection_string()) as loaded:
            names = loaded.execute("select relname from pg_class where relnamespace = 'public'::regnamespace and relkind in ('r', 'p') and not relispartition")
            found = {name: loaded.execute(f"table {name} order by k").fetchall() for (name,) in names.fetchall()}
        self.assertEqual(found, {table.name: table.rows for table in tables.values()})

    def check(self, number, rounds, replaces_storage=False):
        history = History(self.addCleanup, number, replaces_storage)
        history.generate(rounds)
        for position, (time, tables) in enumerate(history.states):
            with self.subTest(seed=number, state=position, time=time):
                self.check_setting(history, time, tables, node=position % 3 + 1)
                self.check_function(history, time, tables, (position + 1) % 3 + 1, replaces_storage)
        self.check_dump(history, *history.states[0])
        self.doCleanups()

    @marks.full
    def test_the_past_equals_what_a_snapshot_saw(self):
        for number in seeds(0, 2):
            self.check(number, rounds=3)

    @marks.full
    def test_the_past_of_truncated_rewritten_and_dropped_tables_equals_what_a_snapshot_saw(self):
        """It needs the storage of such tables to be retained."""
        self.check(seed(0), rounds=2, replaces_storage=True)
