"""Transactions at repeatable read and serializable, beside the schema changes that commit after their snapshots.

The tests of writers run on FileStore and on PostgreSQL. Those of serializability run only on FileStore, because PostgreSQL makes most of
these changes wait for the reader. No statement waits here, so nothing depends on timing.
"""

import contextlib
import itertools
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
from client import NODES, Database, Problem
from elections import AssumesStableLeaders

TABLE = "create table t (id int primary key, v int, w int); insert into t values (1, 1, 1), (2, 2, 2), (3, 3, 3)"
INDEXED = TABLE + "; create index t_v on t (v)"
PARTITIONED = """
    create table t (id int primary key, v int, w int) partition by range (id); create index t_v on t (v);
    create table low partition of t for values from (0) to (3); create table high partition of t for values from (3) to (10);
    insert into t values (1, 1, 1), (2, 2, 2), (3, 3, 3)"""
NESTED = """
    create table t (id int, v int) partition by range (id);
    create table middle partition of t for values from (0) to (100) partition by range (id)"""
MATERIALIZED = TABLE + "; create materialized view m as table t; create unique index on m (id)"
REFERENCES = """
    create table p (id int primary key, code int unique, n int); insert into p values (1, 1, 0);
    create table c (p int references p deferrable, code int references p (code));
    create table whole (id int primary key) partition by hash (id); create table d (id int references whole);
    create table part partition of whole for values with (modulus 1, remainder 0)"""
COUNT = "select count(*) from t"
BY_INDEX = "set local enable_seqscan = off; select count(*) from t where v = 7"
ADD = "insert into t values (7, 7)"
NEW_PARTITION = "create table new partition of {} for values from (10) to (20); insert into t values (17, 7)"
ADD_OTHER = "insert into t values (17, 7)"
TWIN = "create table twin (id int, v int); insert into twin values (7, 7)"

# The objects, the first transaction's read, the maintenance that follows, and the write with which the second one changes the result.
SKEWS = {
    "truncate": (TABLE, COUNT, None, "truncate t"),
    "truncate after a read by key": (TABLE, "select v from t where id = 1", None, "truncate t"),
    "truncate before an insert": (TABLE, "select from t where id = 7", "truncate t", ADD),
    "truncate after a read of only an index": (INDEXED, BY_INDEX, "truncate t", ADD),
    "truncate after a savepoint": (TABLE, f"savepoint s; insert into t values (9); {COUNT}; rollback to s", None, "truncate t"),
    "a new type": (TABLE, COUNT, "alter table t alter v type text", ADD),
    "a volatile default": (TABLE, COUNT, "alter table t add r float default random()", ADD),
    "a new primary key": (TABLE, COUNT, "alter table t drop constraint t_pkey, add primary key (v)", ADD),
    "a new column": (TABLE, "select * from t", None, "alter table t add c int default 1"),
    "exchanged columns": (TABLE, "select v from t", None, "alter table t rename v to x; alter table t rename w to v"),
    "reindex": (INDEXED, BY_INDEX, "reindex index t_v", ADD),
    "reindex concurrently": (INDEXED, BY_INDEX, "reindex index concurrently t_v", ADD),
    "drop index": (INDEXED, BY_INDEX, "drop index t_v", ADD),
    "drop index concurrently": (INDEXED, BY_INDEX, "drop index concurrently t_v", ADD),
    "drop a unique constraint": (TABLE + "; alter table t add unique (v)", BY_INDEX, "alter table t drop constraint t_v_key", ADD),
    "reindex an inverted index": (
        "create table t (a int[]); create index on t using gin (a)", "set local enable_seqscan = off; select from t where a @> '{7}'",
        "reindex table t", "insert into t values ('{7}')"),
    "reindex before the reader's own write": (INDEXED, BY_INDEX, "reindex index t_v", ADD),
    "refresh": (MATERIALIZED, "table m", ADD, "refresh materialized view m"),
    "refresh concurrently": (MATERIALIZED, "table m", ADD, "refresh materialized view concurrently m"),
    "a new partition": (PARTITIONED, COUNT, None, NEW_PARTITION.format("t")),
    "a new partition where all were pruned": (PARTITIONED, COUNT + " where id = 17", None, NEW_PARTITION.format("t")),
    "a new partition on a lower level": (NESTED, COUNT, None, NEW_PARTITION.format("middle")),
    "a new partition behind a view": (PARTITIONED + "; create view x as table t", "table x", None, NEW_PARTITION.format("t")),
    "a new partition behind a function": (
        PARTITIONED + f"; create function f() returns bigint stable language plpgsql as 'begin return ({COUNT}); end'",
        "select f()", None, NEW_PARTITION.format("t")),
    "attach": (PARTITIONED + "; create table new (like t)", COUNT, "alter table t attach partition new for values from (10) to (20)", ADD_OTHER),
    "detach": (PARTITIONED, COUNT, None, "alter table t detach partition low"),
    "truncate a partition": (PARTITIONED, COUNT, None, "truncate low"),
    "reindex a partition": (PARTITIONED, BY_INDEX, "reindex table high", ADD),
    "drop and create": (TABLE, COUNT, None, "drop table t; create table t (id int)"),
    "exchanged tables": (f"{TABLE}; {TWIN}", COUNT, None, "alter table t rename to old; alter table twin rename to t"),
    "exchanged schemas": (TABLE, COUNT, None, "alter schema {s} rename to {s}_old; create schema {s}; create table t ()"),
    "a replaced view": (
        TABLE + "; create view x as select id from t; create view y as table x", "table y", None,
        "create or replace view x as select 7 as id"),
}
# The changes that leave the results of these reads as they are.
HARMLESS = {
    TABLE: (COUNT, "analyze t", "create index concurrently on t (v)", "comment on table t is ''", "alter table t add check (v > 0)"),
    INDEXED: ("select w from t where id = 1", "reindex index concurrently t_v", "drop index t_v"),
    PARTITIONED: ("select count(*) from low", "analyze t", NEW_PARTITION.format("t"), "truncate high"),
    MATERIALIZED: ("table m", "truncate t", "create table other (a int primary key)", "drop table other", "analyze"),
}


class Sessions:
    """Subclasses provide `connect(node)`."""

    numbers = itertools.count()

    def setUp(self):
        self.a, self.b = (self.enterContext(contextlib.closing(self.connect(node))) for node in (1, 2))
        for session in self.a, self.b:
            session.execute("set lock_timeout = '120s'")

    def create(self, objects):
        """Creates the objects and an empty table `u` in a new schema, and returns its name."""
        schema = f"s{next(self.numbers)}"
        for session in self.a, self.b:
            session.execute("rollback")
            session.execute(f"set search_path = {schema}")
        self.b.execute(f"create schema {schema}; create table u (id int); {objects}")
        return schema

    def rows(self, session, query):
        return session.execute(query).fetchall()


class Writers(Sessions):
    concurrently = "concurrently"

    def begin(self, objects, *changes, level="repeatable read"):
        """Gives the session `a` a snapshot that is older than the changes."""
        self.create(objects)
        self.a.execute(f"begin isolation level {level}; table u")
        for change in changes:
            self.b.execute(change)

    def by_index(self, session, condition):
        session.execute("set enable_seqscan = off")
        return [key for key, in self.rows(session, f"select id from t where {condition} order by id + 0")]

    def test_a_writer_maintains_a_new_index_and_still_reads_its_snapshot(self):
        cases = [(TABLE, "create index on t (v)"), (TABLE, f"create unique index {self.concurrently} on t (v)"), (INDEXED, "reindex table t"),
                 (INDEXED, "drop index t_v"), (PARTITIONED, "create index on t (v, w)"), (PARTITIONED, "reindex table low")]
        for objects, change in cases:
            with self.subTest(change):
                self.begin(objects, change, "insert into t values (8, 8)")
                self.a.execute("update t set v = 5 where v = 1; delete from t where id = 3; insert into t values (4, 4)")
                self.assertEqual(self.by_index(self.a, "v between 1 and 9"), [1, 2, 4])
                self.assertEqual(self.by_index(self.a, "v = 2"), [2])
                self.a.execute("commit")
                self.assertEqual([self.by_index(self.b, f"v = {v}") for v in (1, 2, 3, 4, 5, 8)], [[], [2], [], [4], [1], [8]])

    def test_a_load_maintains_a_new_index(self):
        self.begin(TABLE, "create unique index on t (v)")
        with self.a.cursor().copy("copy t (id, v) from stdin") as copy:
            copy.write("".join(f"{key}\t{key}\n" for key in range(10, 1000)))
        self.a.execute("commit")
        self.assertEqual(self.by_index(self.b, "v in (1, 999)"), [1, 999])

    def test_a_writer_sees_a_new_column(self):
        for objects in TABLE, PARTITIONED:
            with self.subTest(objects):
                self.begin(objects, "create type mood as enum ('calm', 'wild')", "alter table t add m mood not null default 'calm'")
                self.a.execute("insert into t values (4, 4); update t set m = 'wild' where id = 1; commit")
                self.assertEqual(self.rows(self.b, "select m::text from t order by id"), [("wild",), ("calm",), ("calm",), ("calm",)])

    def test_the_first_write_can_name_a_new_column(self):
        self.begin(TABLE, "alter table t add c int, drop w")
        self.assertEqual(self.rows(self.a, "update t set c = 9 where id = 1 returning *"), [(1, 1, 9)])

    def test_a_writer_obeys_a_new_constraint(self):
        cases = {
            "alter table t add check (v < 9)": errors.CheckViolation,
            "create function small(int) returns bool immutable return $1 < 9; alter table t add check (small(v)) not valid": errors.CheckViolation,
            "alter table t alter w set not null": errors.NotNullViolation,
            "insert into t values (8, 9); create unique index on t (v)": errors.UniqueViolation,
            "insert into t values (8, 9); alter table t add exclude (v with =)": errors.ExclusionViolation,
            "alter table t add foreign key (v) references t": errors.ForeignKeyViolation,
        }
        for change, error in cases.items():
            with self.subTest(change):
                self.begin(TABLE, change)
                self.a.execute("insert into t values (4, 4, 4)")
                self.assertRaises(error, self.a.execute, "insert into t values (5, 9)")

    def test_a_writer_still_finds_the_nulls_of_its_snapshot(self):
        self.begin(TABLE + "; update t set w = null where id = 1", "update t set w = 1", "alter table t alter w set not null")
        self.a.execute("insert into t values (4, 4, 4)")
        query = "select n from generate_series(1, 5) n left join t on id = n where w is null order by n"
        self.assertEqual(self.rows(self.a, query), [(1,), (5,)])

    def test_a_writer_uses_the_latest_definition_of_a_type(self):
        self.begin("create domain d as int; create type pair as (x d); create table t (v pair); insert into t values (row(1))",
                   "alter domain d set default 1", "alter table t add c d")
        self.assertEqual(self.rows(self.a, "insert into t (v) values (row(2)) returning c"), [(1,)])

    def test_a_new_foreign_key_protects_the_parent(self):
        for child in "create table c (id int references t); insert into c values (1)", "insert into u values (1); alter table u add foreign key (id) references t":
            with self.subTest(child):
                self.begin(TABLE, child)
                self.a.execute("delete from t where id = 2")
                self.assertRaises(errors.ForeignKeyViolation, self.a.execute, "delete from t where id = 1")

    def test_the_new_definition_outlasts_a_savepoint_and_a_function(self):
        function = "; create function f() returns void language plpgsql as 'begin insert into t values (4, 4); end'"
        self.begin(INDEXED + function, "drop index t_v")
        self.a.execute("create temporary table scratch (id int)")
        self.a.execute("savepoint s; select f(); rollback to s; select f()")
        self.assertEqual(self.by_index(self.a, "v = 4"), [4])
        self.a.execute("commit")
        self.assertEqual(self.by_index(self.a, "v > 0"), [1, 2, 3, 4])

    def test_a_row_that_has_changed_is_still_a_conflict(self):
        self.begin(TABLE, "create index on t (v)", "update t set w = 9 where id = 1")
        self.assertRaises(errors.SerializationFailure, self.a.execute, "update t set v = 5 where v = 1")

    def test_a_serializable_insert_succeeds_after_a_new_column_and_index(self):
        self.begin(TABLE, "alter table t add c int default 6", "create index on t (c)", level="serializable")
        self.a.execute("insert into t values (4, 4); commit")
        self.assertEqual(self.by_index(self.b, "c = 6"), [1, 2, 3, 4])

    def test_a_parent_that_is_newer_than_the_snapshot_is_missing(self):
        for level in "repeatable read", "serializable":
            self.create(REFERENCES)
            inserts = ("insert into c (p) values ({})", "insert into c (code) values ({})", "insert into c (p) values (1), ({})",
                       "set constraints all deferred; insert into c (p) values ({}); commit")
            for key, insert in enumerate(inserts, start=2):
                with self.subTest(level=level, insert=insert):
                    self.a.execute(f"rollback; begin isolation level {level}; insert into c values (1, 1)")
                    self.b.execute(f"insert into p values ({key}, {key})")
                    self.assertRaises(errors.ForeignKeyViolation, self.a.execute, insert.format(key))

    def test_a_newer_parent_is_found_in_a_partitioned_table(self):
        self.begin(REFERENCES, "insert into whole values (1)")
        self.a.execute("insert into d values (1); commit")

    def test_a_parent_that_has_been_removed_is_a_conflict(self):
        self.begin(REFERENCES, "delete from p")
        self.assertRaises(errors.SerializationFailure, self.a.execute, "insert into c values (1, 1)")

    def test_a_child_may_refer_to_an_own_or_changed_parent(self):
        self.begin(REFERENCES, "update p set n = 1", "create index on p (n)", "reindex table p")
        self.a.execute("insert into c values (1, 1); with new as (insert into p values (2, 2)) insert into c values (2, 2); commit")
        self.assertEqual(self.rows(self.b, "select count(*) from c"), [(2,)])


class WritersOfPostgreSQL(Writers, unittest.TestCase):
    # A concurrent build would wait for the old snapshot.
    concurrently = ""

    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)

    @classmethod
    def connect(cls, node):
        return psycopg.connect(cls.address, autocommit=True, prepare_threshold=None)


class Serializability(Sessions):
    def skew(self, objects, read, maintenance, write):
        """Each transaction reads what the other one then writes. The second one commits."""
        schema = self.create(objects)
        self.a.execute(f"begin isolation level serializable; {read}")
        if maintenance:
            self.b.execute(maintenance)
        self.b.execute(f"begin isolation level serializable; table u; {write.replace('{s}', schema)}; commit")

    def test_a_write_to_replaced_or_added_storage_is_a_conflict(self):
        for name, case in SKEWS.items():
            with self.subTest(name):
                self.skew(*case)
                own = "insert into t values (8, 8); " if name.endswith("own write") else ""
                self.assertRaises(errors.SerializationFailure, self.a.execute, own + "insert into u values (1); commit")

    def test_the_conflict_names_the_table(self):
        self.skew(*SKEWS["truncate"])
        with self.assertRaisesRegex(errors.SerializationFailure, "depends on the definition of table t, which"):
            self.a.execute("insert into u values (1); commit")

    def test_a_transaction_without_writes_commits(self):
        for end in "commit", "select from u for update; commit":
            self.skew(*SKEWS["truncate"])
            self.assertEqual(self.rows(self.a, COUNT), [(3,)])
            self.a.execute(end)

    def test_statistics_and_unrelated_changes_are_no_conflict(self):
        for objects, (read, *changes) in HARMLESS.items():
            self.create(objects)
            for change in changes:
                with self.subTest(change):
                    self.a.execute(f"rollback; begin isolation level serializable; {read}")
                    self.b.execute(change)
                    self.a.execute("insert into u values (1); commit")

    def test_own_changes_are_no_conflict(self):
        self.create(INDEXED)
        for change in "savepoint s; truncate t; table t; rollback to s", "reindex table t", "truncate t", "drop table t":
            with self.subTest(change):
                self.a.execute(f"begin isolation level serializable; {BY_INDEX}; insert into u values (1); {change}; commit")

    def test_an_uncommitted_change_does_not_delay_the_commit(self):
        self.create(TABLE)
        self.a.execute(f"begin isolation level serializable; {COUNT}; insert into u values (1)")
        self.b.execute("begin isolation level serializable; table u; truncate t")
        self.a.execute("commit")
        self.assertRaises(errors.SerializationFailure, self.b.execute, "commit")

    def test_a_writer_fails_if_the_new_definition_does_not_describe_its_snapshot(self):
        trigger = "create trigger x before update on t for each row execute function suppress_redundant_updates_trigger()"
        for change in "truncate t", "alter table t alter v type text", "alter table t rename to x", "drop table t", trigger:
            with self.subTest(change):
                self.create(TABLE)
                self.a.execute("begin isolation level repeatable read; table u")
                self.b.execute(change)
                self.assertRaises(errors.SerializationFailure, self.a.execute, ADD)

    def test_a_writer_with_newer_definitions_cannot_change_the_schema(self):
        for first, second in itertools.permutations((ADD, "create table other ()")):
            self.create(TABLE)
            self.a.execute("begin isolation level repeatable read; table u")
            self.b.execute("create index on t (v)")
            self.a.execute(first)
            self.assertRaises(errors.SerializationFailure, self.a.execute, second)


class RowAPI(Sessions):
    """Subclasses also provide `database`."""

    def table(self, typed=False):
        """Returns the client of a new table in the schema public. It has the row 1."""
        name = f"rows{next(self.numbers)}"
        if typed:
            client = self.database.create(name)
        else:
            self.b.execute(f"create table {name} (k bigint primary key, v bigint)")
            client = self.database.client.on(name)
        client.put(1, 1)
        return client

    def assert_conflict(self, transaction, written):
        with self.assertRaises(Problem) as caught:
            transaction.on(written.table).put(2, 2)
            transaction.commit()
        self.assertEqual(caught.exception.code, "serialization-failure")

    def test_a_transaction_of_the_row_api_notices_replaced_storage(self):
        written = self.table(typed=True)
        for read in lambda rows: rows.get(1), lambda rows: rows.get(7), lambda rows: rows.scan():
            transaction = self.table().begin()
            read(transaction)
            self.b.execute(f"truncate {transaction.table}; insert into {transaction.table} values (7, 7)")
            self.assert_conflict(transaction, written)

    def test_a_transaction_of_the_row_api_ignores_statistics_and_other_tables(self):
        written, transaction = self.table(), self.table().begin()
        transaction.get(1)
        self.b.execute(f"analyze {transaction.table}; create table {transaction.table}_other ()")
        transaction.on(written.table).put(2, 2)
        transaction.commit()

    def test_a_write_after_a_change_of_typed_storage_is_a_conflict(self):
        written = self.table()
        for change in "create index on {} (v)", "alter table {} add w int":
            for read in "table {}", "select from {} where k = 7":
                typed = self.table(typed=True)
                transaction = typed.begin()
                transaction.get(7)
                self.a.execute("begin isolation level serializable; " + read.format(typed.table))
                self.b.execute(f"{change.format(typed.table)}; insert into {typed.table} values (7, 7)")
                self.assertRaises(errors.SerializationFailure, self.a.execute, f"insert into {written.table} values (3, 3); commit")
                self.assert_conflict(transaction, written)

    def test_a_transaction_of_the_row_api_maintains_a_new_index(self):
        transaction = self.table().begin("repeatable-read")
        transaction.get(1)
        self.b.execute(f"create unique index on {transaction.table} (v)")
        transaction.put(1, 5)
        transaction.put(2, 1)
        transaction.commit()
        self.assertRaises(errors.UniqueViolation, self.b.execute, f"insert into {transaction.table} values (3, 5)")


class OneShard(Writers, Serializability, RowAPI, AssumesStableLeaders, unittest.TestCase):
    settings = None

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, cls.settings)

    @classmethod
    def connect(cls, node):
        return postgres.connect(cls.database.cluster, node, prepare_threshold=None)


@marks.full
class SplitTablesOnSeveralLanes(OneShard):
    settings = {node: {"FILESTORED_CORES": "2"} for node in NODES}

    def create(self, objects):
        before = self.database.stored_tables()
        schema = super().create(objects)
        for stored in sorted(self.database.stored_tables() - before):
            if stored.endswith((".t", ".t_v", ".u", ".p")):
                self.database.detach(stored)
                self.database.split(stored, 0, "gQI")
                self.database.spread_leaders(stored)
        return schema
