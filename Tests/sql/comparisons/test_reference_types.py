"""Foreign keys between columns of different types, compared with PostgreSQL for every pair of types, and beside other sessions.

Tests/Unit/SQLTests/Scripts/reference-types.sql has single examples.
"""

import concurrent.futures
import contextlib
import itertools
import json
import os
import subprocess
import time
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
from client import Database
from connection import Connection
from elections import AssumesStableLeaders

OBJECTS = """
    create extension citext;
    create collation loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
    create type mood as enum ('a', 'b');
    create type grade as enum ('a', 'b');
    create type pair as (n int, s text);
    create type couple as (m int, t text);
    create domain some_mood as mood;
    create domain amount as int;
    create domain code as char(3);
    create domain list as int[]"""
ICU_TEXT = 'text collate "und-x-icu"'
LONG = "x" * 63
STRINGS = ("a", "a  ", "A", " a", "", "ab", "a!", LONG, LONG + "y")
NUMBERS = ("0", "-0", "1", "1.0", "1.4", "-1", "0.1", "16777216", "16777217", "9007199254740993", "4294967295", "1e40", "NaN", "Infinity")
# Clocks in Berlin skip an hour on the first of these days, and repeat one on the second.
TIMES = ("2024-03-31", "2024-03-31 03:30", "2024-10-27 02:30+02", "2024-10-27 02:30+01", "2024-10-27", "2024-10-27 00:00+00", "infinity", "5000000-01-01")
CLOCKS = ("00:00", "01:30", "01:30+11", "24:00", "1 day", "-01:30")
ARRAYS = ("{}", "{1}", "{1,null}", "[0:0]={1}", "{{1},{2}}")
# Each column gets those of its values that its type accepts.
COMMON = {
    **dict.fromkeys(("text", "varchar(70)", "char(3)", "name", "citext"), STRINGS),
    **dict.fromkeys(("int", "bigint", "numeric", "real"), NUMBERS),
    **dict.fromkeys(("date", "timestamp", "timestamptz"), TIMES),
    "int[]": ARRAYS,
}
ALL = {
    **COMMON,
    **dict.fromkeys(("varchar(2)", "bpchar", "code", '"char"', ICU_TEXT), STRINGS),
    **dict.fromkeys(("smallint", "amount", "numeric(9, 0)", "float8", "oid"), NUMBERS),
    **dict.fromkeys(("time", "timetz", "interval"), CLOCKS),
    **dict.fromkeys(("bigint[]", "list", "amount[]", "text[]"), ARRAYS),
    **dict.fromkeys(("macaddr", "macaddr8"), ("01:02:03:04:05:06", "01:02:03:04:05:07", "01:02:03:04:05:06:07:08")),
    **dict.fromkeys(("inet", "cidr"), ("10.0.0.0/8", "10.0.0.1/8", "10.0.0.1")),
    **dict.fromkeys(("bit(2)", "varbit"), ("10", "11", "1")),
    **dict.fromkeys(("mood", "grade", "some_mood"), ("a", "b")),
    **dict.fromkeys(("pair", "couple"), ("(1,a)", "(1,)", "(2,a)")),
    **dict.fromkeys(("int4range", "int8range"), ("[1,2]", "[1,3)", "empty")),
    **dict.fromkeys(("bool", "bytea", "jsonb", "money"), ("0", "1")),
    "uuid": ("0" * 32, "1" * 32),
}
ACTIONS = ("", "on delete cascade on update cascade", "on delete set null on update restrict")


class Pairs(unittest.TestCase):
    """Each type has a parent table `pN` with all its values, a table `vN` with them too, and an empty child table `cN` with an index."""

    TYPES = COMMON
    PARTITIONING = ""

    @classmethod
    def setUpClass(cls):
        database = Database(cls.addClassCleanup)
        cls.sessions = [Connection(postgres.connection_string(database.cluster)), Connection(reference.start(cls.addClassCleanup))]
        for session in cls.sessions:
            cls.addClassCleanup(session.close)
            session.require(f"{OBJECTS}; set time zone 'Europe/Berlin'")
        # With a custom plan, PostgreSQL casts the new key of a cascade even if no row has the old one.
        cls.sessions[1].require("set plan_cache_mode = force_generic_plan")

    def run_both(self, statement, context):
        """Returns the result, which must be the same on both servers."""
        ours, theirs = (session.run(statement) for session in self.sessions)
        self.assertEqual((ours.state, ours.rows), (theirs.state, theirs.rows), f"{context}: {statement}\n{ours.message}\n{theirs.message}")
        return theirs

    def attempt(self, statement, context, keeps=False):
        """Runs statements in the open transaction, and undoes them if they fail or are not to be kept."""
        result = self.run_both(f"savepoint s; {statement}", context)
        if result.state or not keeps:
            self.run_both("rollback to s", context)
        return result

    def create_tables(self, types):
        self.run_both("drop schema if exists pairs cascade; create schema pairs; set search_path = pairs, public", "set up")
        for n, (name, values) in enumerate(types.items()):
            self.run_both(f"""
                create table p{n} (id int, k {name} primary key) {self.PARTITIONING};
                create table v{n} (id int, k {name}); create table c{n} (like v{n}); create index on c{n} (k)""", name)
            for remainder in range(2 if self.PARTITIONING else 0):
                self.run_both(f"create table p{n}_{remainder} partition of p{n} for values with (modulus 2, remainder {remainder})", name)
            for position, value in enumerate(values):
                self.run_both(f"insert into v{n} values ({position}, '{value}'); insert into p{n} values ({position}, '{value}') on conflict do nothing", name)

    def compare(self, child, parent, action, context):
        """Returns whether the key can be declared."""
        def ids(table):
            return [row[0] for row in self.run_both(f"select id from {table} order by id", context).rows]

        key = f"foreign key (k) references p{parent} {action}"
        children = f"select id, k::text from c{child} order by id"
        if self.attempt(f"alter table c{child} add {key}", context, keeps=True).state:
            return False
        for position in ids(f"v{child}"):
            self.attempt(f"insert into c{child} select * from v{child} where id = {position}", context, keeps=True)
        parents = ids(f"p{parent}")
        for position, other in zip(parents, parents[1:] + parents[:1]):
            self.attempt(f"delete from p{parent} where id = {position}; {children}", context)
            # The row takes the key of another one, which has first lost its children.
            self.attempt(f"""
                delete from c{child} where id = {other}; delete from p{parent} where id = {other};
                update p{parent} set k = (select k from v{parent} where id = {other}) where id = {position}; {children}""", context)
        self.attempt(f"delete from p{parent}; {children}", context)
        if not action:
            self.attempt(f"alter table c{child} add {key}", context)
            for position in ids(f"v{child}"):
                self.attempt(f"delete from v{child} where id <> {position}; alter table v{child} add {key}", context)
        return True

    def compare_pairs(self, types, is_wanted, actions=ACTIONS):
        self.create_tables(types)
        accepted = 0
        for (child, child_type), (parent, parent_type) in itertools.product(enumerate(types), repeat=2):
            for action in actions if is_wanted(child_type, parent_type) else ():
                context = f"{child_type} references {parent_type} {action}"
                is_accepted = False
                with self.subTest(context):
                    try:
                        self.run_both("begin", context)
                        is_accepted = self.compare(child, parent, action, context)
                    finally:
                        self.run_both("rollback", context)
                if not is_accepted:
                    break
                accepted += 1
        self.assertGreater(accepted, len(types))

    def test_all_pairs_of_types_behave_as_in_postgresql(self):
        # PostgreSQL cannot choose between the collation of a name and another one, and fails with 42P22.
        self.compare_pairs(self.TYPES, lambda child, parent: {child, parent} != {"name", ICU_TEXT})


@marks.full
class PairsOfAllTypes(Pairs):
    TYPES = ALL

    def test_a_nondeterministic_collation_of_the_parent_decides(self):
        types = dict.fromkeys(("text collate loose", "char(3) collate loose", "text", "char(3)", "citext"), STRINGS)
        # PostgreSQL 15 ignores that collation in ON UPDATE CASCADE, and leaves orphans.
        self.compare_pairs(types, lambda child, parent: "loose" in parent, ("", "on delete cascade on update set null"))


@marks.full
class PairsWithPartitionedParents(Pairs):
    PARTITIONING = "partition by hash (k)"


# The types of the child and the parent, and how each spells a value that the key takes for equal. The last is another value of the parent.
SPELLINGS = (
    ("varchar(8)", "char(3)", "a    ", "a", "b"),
    ("char(5)", "text", "a", "a", "b"),
    ("citext", "text", "A", "A", "b"),
    ("int", "numeric", "1", "1.00", "2"),
    ("bigint", "real", "16777217", "16777216", "2"),
    ("date", "timestamptz", "2024-01-01", "2023-12-31 19:00-05", "2024-01-02"),
    ("timestamptz", "timestamp", "2024-01-01 01:00+01", "2024-01-01", "2024-01-02"),
    ("int[]", "int[]", "{1}", "{1}", "{2}"),
)


class Races:
    """Subclasses provide `connect(node)`. No test depends on timing: pg_blocking_pids shows each wait."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.a, self.b, self.c = (self.enterContext(contextlib.closing(self.connect(node))) for node in (1, 2, 3))
        self.a.execute("create extension if not exists citext")
        for session in (self.a, self.b):
            session.execute("set time zone 'UTC'")

    def after_waiting(self, first, second):
        """Commits `first` once `second` waits for it, and then `second`."""
        pid = self.b.info.backend_pid
        with self.b.transaction():
            with self.a.transaction():
                self.a.execute(first)
                future = self.threads.submit(self.b.execute, second)
                while not self.c.execute("select cardinality(pg_blocking_pids(%s::int))", [pid]).fetchone()[0]:
                    if future.done():
                        self.fail(f"{second} did not wait: {future.exception()}")
                    time.sleep(0.005)
            future.result()

    def test_an_insertion_and_a_removal_of_its_parent_exclude_each_other(self):
        for child_type, parent_type, spelled, key, other in SPELLINGS:
            self.a.execute(f"""
                drop table if exists plain, cascading, parent;
                create table parent (k {parent_type} primary key);
                create table plain (k {child_type} references parent);
                create table cascading (k {child_type} references parent on delete cascade on update cascade)""")
            reset = f"delete from plain; delete from parent; insert into parent values ('{key}')"
            for removal, remaining in (("delete from parent", []), (f"update parent set k = '{other}'", [(True,)])):
                with self.subTest(f"{child_type} references {parent_type}: {removal}"):
                    for order in (1, -1):
                        self.a.execute(reset)
                        statements = (f"insert into plain values ('{spelled}')", removal)[::order]
                        self.assertRaises(errors.ForeignKeyViolation, self.after_waiting, *statements)
                    self.a.execute(reset)
                    self.after_waiting(f"insert into cascading values ('{spelled}')", removal)
                    self.assertEqual(self.a.execute(f"select k = '{other}' from cascading").fetchall(), remaining)


@marks.full
class RacesOfPostgreSQL(Races, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)

    def connect(self, node):
        return psycopg.connect(self.address, autocommit=True)


class RacesOfFileStore(Races, AssumesStableLeaders, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)

    def connect(self, node):
        return postgres.connect(self.database.cluster, node)

    def check(self):
        """Returns the number of orphans by foreign key, and the kinds of the notes."""
        command = [os.environ["FSCLUSTER"], "check", "--json", "--directory", self.database.cluster.path]
        report = json.loads(subprocess.run(command, capture_output=True, text=True, timeout=300).stdout)
        return {problem["object"]: problem["count"] for problem in report["problems"]}, {note["kind"] for note in report["notes"]}

    def test_the_integrity_check_compares_as_the_key_does(self):
        self.a.execute("""
            create table word (k text primary key); create table words (k citext constraint by_word references word);
            create table tag (k char(3) primary key); create table tags (k text constraint by_tag references tag);
            create table start (k timestamptz primary key); create table starts (k date constraint by_start references start);
            insert into word values ('a'); insert into words values ('a');
            insert into tag values ('a'); insert into tags values ('a'), ('a    ');
            insert into start values ('2024-01-01'); insert into starts values ('2024-01-01')""")
        try:
            self.assertEqual(self.check(), ({}, set()))
            self.a.execute("set time zone 'Asia/Kathmandu'; insert into start values ('2024-02-01'); insert into starts values ('2024-02-01')")
            self.assertEqual(self.check(), ({}, {"unstable"}))
            self.a.execute("""
                set session_replication_role = replica;
                insert into words values ('A'); insert into tags values (' a'); insert into starts values ('2024-01-02')""")
            self.assertEqual(self.check()[0], {"by_word": 1, "by_tag": 1, "by_start": 1})
        finally:
            self.a.execute("drop table word, words, tag, tags, start, starts")
