"""`fscluster check`: the damage that it finds, its remedies, its rights, and its silence beside other work.

The tests plant damage with the calls of a restore, which write stored tables and bypass SQL (Docs/Internals/Formats-backup.md).
"""

import base64
import concurrent.futures
import itertools
import json
import os
import random
import shlex
import struct
import subprocess
import threading
import unittest
import unittest.mock

import psycopg

import marks
import postgres
import test_standby
from client import NODES, Client, Connections, Database, Problem
from cluster import FSCLUSTER, Cluster, free_ports

# The hash of the layout that all of SQL's tables of keys and values have.
KEY_VALUE_LAYOUT = 0xAA306C790BD38208
# Every kind of index, and its definition on the table ITEMS.
INDEXES = {
    "ordered": "create index ordered on items (n desc, label)",
    "hashed": "create index hashed on items using hash (label)",
    "single": "create unique index single on items (label)",
    "partial": "create index partial on items (n) where id % 2 = 1",
    "covering": "create index covering on items (n) include (label, doc)",
    "computed": "create index computed on items (lower(label), (n + 1))",
    "elements": "create index elements on items using gin (tags)",
    "paths": "create index paths on items using gin (doc)",
    "words": "create index words on items using gin (to_tsvector('english', label))",
    "spans": "create index spans on items using gist (int4range(id, id + 3))",
    "blocks": "create index blocks on items using brin (n)",
    "nearest": "create index nearest on items using hnsw (embedding vector_l2_ops)",
}
ITEMS = """create extension vector;
    create table items (id int primary key, n int, label text, tags int[], doc jsonb, embedding vector(3))"""
ITEM_ROWS = """insert into items select g, g % 7, 'Item ' || g, array[g, g % 3, g % 3], jsonb_build_object('a', g, 'b', 1.50),
    array[g, 1, -g]::vector from generate_series({}, {}) g"""
# It hardly compresses, and so takes two chunks.
LARGE_VALUE = "(select string_agg(md5(g::text), '') from generate_series(1, 10000) g)"


class Case(unittest.TestCase):
    """Each test has a database of its own."""

    maxDiff = None
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("check", ports=free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)

    def setUp(self):
        connections = Connections(self.cluster)
        self.addCleanup(connections.close)
        self.client = Client(connections, table=None)
        self.storage = self.client.using({"fs-schema": "fs_storage"})
        self.name = f"shop{next(self.numbers)}"
        self.default = self.connect("filestore")
        self.default.execute(f"create database {self.name}")
        self.session = self.connect(self.name)

    def tearDown(self):
        self.session.close()
        self.default.execute(f"drop database {self.name} with (force)")

    def restart(self):
        """Restarts the only node, with this release's program."""
        self.cluster.stop(1)
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.default = self.connect("filestore")
        self.session = self.connect(self.name)

    def connect(self, database, **changes):
        session = postgres.connect(self.cluster, dbname=database, prepare_threshold=None, **changes)
        self.addCleanup(session.close)
        return session

    def sql(self, *statements):
        for statement in statements:
            cursor = self.session.execute(statement)
        return cursor.fetchall() if cursor.description else None

    def fscluster(self, *arguments, token=None):
        place = ("--endpoints", ",".join(self.cluster.url(node, "") for node in self.cluster.processes),
                 "--ca", f"{self.cluster.path}/ca/nodes.pem", "--token", token or self.cluster.token)
        return subprocess.run([FSCLUSTER, *arguments, *place], capture_output=True, text=True, timeout=600)

    def check_cluster(self, *arguments, code):
        """Returns the result of a check that exits with `code`."""
        done = self.fscluster("check", "--json", *arguments)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return json.loads(done.stdout)

    def check(self, *arguments, code):
        """Like `check_cluster`. Without arguments, it checks the test's database."""
        return self.check_cluster(*(arguments or ("--database", self.name)), code=code)

    def assert_clean(self, *arguments):
        result = self.check(*arguments, code=0)
        self.assertEqual((result["problems"], result["notes"]), ([], []))
        return result

    def assert_found(self, expected, *arguments):
        """`expected` maps each problem's kind and object to its rows. Returns the problems."""
        problems = self.check(*arguments, code=3)["problems"]
        self.assertEqual({(one["kind"], one["object"]): one["rows"] for one in problems}, expected)
        return problems

    def assert_repaired_by_statements(self, problems):
        self.sql(*(problem["statement"] for problem in problems))
        self.assert_clean()

    # -- stored rows

    def stored_name(self, relation):
        return relation if relation.startswith("sql.") else self.client.stored_name(f"{self.name}.public.{relation}")

    def stored(self, relation):
        """Returns the keys and values of a table or an index, in key order."""
        path = f"/v1/tables/{self.stored_name(relation)}/rows?limit=1000"
        rows, cursor = {}, ""
        while cursor is not None:
            page = self.storage.call("GET", path + cursor).json
            rows.update((base64.b64decode(row["key"]), base64.b64decode(row["value"])) for row in page["rows"])
            cursor = f"&cursor={page['cursor']}" if "cursor" in page else None
        return rows

    def store(self, relation, rows):
        """A value of None deletes the row."""
        name = self.stored_name(relation).encode()
        body = bytes([len(name)]) + name + struct.pack("<Q", KEY_VALUE_LAYOUT)
        for key, value in rows.items():
            encoded = key.replace(b"\0", b"\0\xff") + b"\0\1"
            row = b"" if value is None else (struct.pack("<BBH", 0, 1, len(value)) if len(value) <= 0xFFFF else struct.pack("<BBI", 1, 1, len(value))) + value
            body += struct.pack("<H", len(encoded)) + encoded + struct.pack("<I", len(row)) + row
        self.client.call("POST", "/v1/restore/rows", body)

    def smuggle(self, table, columns, values):
        """Stores rows in a table without its checks and indexes. `columns` defines a twin with the same layout."""
        self.sql(f"create table twin ({columns}); insert into twin values {values}")
        self.store(table, self.stored("twin"))
        self.sql("drop table twin")

    def catalog_name(self, table):
        return ".".join(self.stored_name(table).split(".")[:2] + ["catalog"])

    def claim(self, relation):
        return b"claim/" + self.stored_name(relation).split(".")[2].encode()


class Indexes(Case):
    def setUp(self):
        super().setUp()
        self.sql(ITEMS, *INDEXES.values(), ITEM_ROWS.format(1, 20))

    def entries(self):
        return {index: self.stored(index) for index in INDEXES}

    def test_every_kind_of_index_is_healthy_after_writes_and_added_columns(self):
        self.sql(ITEM_ROWS.format(21, 3000), "alter table items add extra int default 5", "create index added on items (extra)",
                 "update items set n = null, doc = '[1]' where id % 10 = 0", "delete from items where id % 13 = 0", "insert into items values (0)")
        totals = self.assert_clean()["totals"]
        self.assertEqual((totals["tables"], totals["indexes"], totals["rows"]), (1, len(INDEXES) + 1, 2771))

    def test_missing_entries_are_found_in_every_kind_of_index(self):
        before = self.entries()
        self.sql(ITEM_ROWS.format(21, 21))
        for index, entries in self.entries().items():
            self.store(index, dict.fromkeys(entries.keys() - before[index].keys()))
        problems = self.assert_found({("missing-entry", index): ["(id)=(21)"] for index in INDEXES})
        self.assert_repaired_by_statements(problems)

    def test_the_entries_of_a_deleted_row_are_found_in_every_kind_of_index(self):
        before = self.entries()
        self.sql("delete from items where id = 3")
        for index, entries in self.entries().items():
            self.store(index, {key: value for key, value in before[index].items() if key not in entries})
        with_values = ("ordered", "single", "partial", "covering", "computed")
        problems = self.assert_found({
            ("extra-entry", index): [f"{'(id)=(3)' if index in with_values else 'stored key 81030001'}, which does not exist"] for index in INDEXES})
        self.assert_repaired_by_statements(problems)

    def test_the_entries_of_an_earlier_version_of_a_row_are_found(self):
        before = self.entries()
        self.sql("update items set doc = '{\"a\": 5}', embedding = '[9,9,9]' where id = 5")
        for index in ("covering", "paths", "nearest"):
            self.store(index, before[index])
        problems = self.assert_found(
            {("wrong-entry", "covering"): ["(id)=(5)"], ("extra-entry", "paths"): ["(id)=(5)"], ("wrong-entry", "nearest"): ["(id)=(5)"]})
        self.assert_repaired_by_statements(problems)

    def test_an_entry_that_cannot_be_decoded_is_found(self):
        self.store("ordered", {next(iter(self.stored("ordered"))): b"\xff\xff\xff"})
        problems = self.check(code=3)["problems"]
        self.assertEqual([(one["kind"], one["object"]) for one in problems], [("wrong-entry", "ordered"), ("extra-entry", "ordered")])
        self.assert_repaired_by_statements(problems)

    def test_a_stored_value_that_contradicts_the_key_of_its_entry_is_found(self):
        before = self.stored("ordered")
        self.sql(ITEM_ROWS.format(21, 21))
        [(key, reference)] = self.stored("ordered").items() - before.items()
        # A row of a table with 6 columns, in which the second one, n, has one byte.
        self.store("ordered", {key: reference + bytes([1, 6, 2, 1, 99])})
        self.assert_repaired_by_statements(self.assert_found({("wrong-entry", "ordered"): ["(id)=(21)"]}))

    def test_a_replaced_function_is_found_and_the_named_rows_are_limited(self):
        self.sql(ITEM_ROWS.format(21, 2500), "create function f(int) returns int immutable return $1", "create index by_f on items (f(id))",
                 "create or replace function f(int) returns int immutable return -$1")
        problems = self.check(code=3)["problems"]
        self.assertEqual([(one["kind"], one["count"], len(one["rows"])) for one in problems], [("missing-entry", 2500, 100), ("extra-entry", 2500, 100)])
        self.assert_repaired_by_statements(problems[:1])
        self.sql("create or replace function f(int) returns int immutable return -$1 + 0 / ($1 - 7)")
        self.assert_found({("failing-expression", 'index "by_f"'): ["(id)=(7): division by zero"]})

    def test_an_index_of_typed_storage_is_compared(self):
        columns = [{"name": "k", "type": "text"}, {"name": "price", "type": "decimal"}, {"name": "doc", "type": "json"}]
        self.client.call("POST", "/v1/tables", {"name": "typed", "columns": columns, "primary_key": ["k"]})
        self.addCleanup(self.default.execute, "drop table typed")
        self.default.execute("create index by_price on typed (price) include (doc); alter table typed add check (price > 0)")
        self.default.execute("""insert into typed values ('a', 1.50, '{"b" : 1}')""")
        self.client.call("PUT", "/v1/tables/typed/rows/b", {"price": "2.500", "doc": [1]})
        self.assertEqual(self.assert_clean("--table", "typed")["totals"]["entries"], 2)
        index = self.client.stored_name("by_price")
        self.store(index, {next(iter(self.stored(index))): None})
        [problem] = self.assert_found({("missing-entry", "by_price"): ["(k)=(a)"]}, "--table", "typed")
        self.default.execute(problem["statement"])
        self.assert_clean("--table", "typed")


class Constraints(Case):
    def test_null_check_and_domain(self):
        self.sql("create domain positive as int check (value > 0); create domain small as positive not null",
                 "create table t (id int primary key, a int not null, b int check (b < 10), c small, d positive[])")
        self.smuggle("t", "id int primary key, a int, b int, c int, d int[]",
                     "(1, 1, 1, 1, null), (2, null, 1, 1, null), (3, 1, 10, 1, null), (4, 1, null, -1, null), (5, 1, 1, null, null)")
        self.assert_found({("not-null", "a"): ["(id)=(2)"], ("check", "t_b_check"): ["(id)=(3)"],
                           ("domain", "c (positive_check)"): ["(id)=(4)"], ("domain", "c (small)"): ["(id)=(5)"]})
        self.sql("update t set a = 1 where id = 2", "delete from t where id > 2")
        self.assert_clean()

    def test_a_domain_within_an_array_or_a_composite_value(self):
        self.sql("create function fits(int) returns boolean return true; create domain fitting as int check (fits(value))",
                 "create type pair as (x fitting, y int); create table t (list fitting[], one pair)",
                 "insert into t values ('{1,null,2}', '(1,2)'), ('{1}', '(2,1)'), (null, null)",
                 "create or replace function fits(int) returns boolean return $1 < 2")
        self.assert_found({("domain", "list (fitting_check)"): ['(list, one)=({1,NULL,2}, (1,2))'],
                           ("domain", "one (fitting_check)"): ['(list, one)=({1}, (2,1))']})

    def test_a_domain_within_a_range(self):
        self.sql("create function fits(int) returns boolean return true; create domain fitting as int not null check (fits(value))",
                 "create type span as range (subtype = fitting); create table t (id int primary key, one span, list span_multirange)",
                 "insert into t values (1, '[1,)', '{}'), (2, '[1,2]', '{(,1]}'), (3, 'empty', '{[0,1], [5,6]}')",
                 "create or replace function fits(int) returns boolean return $1 < 2")
        self.assert_found({("domain", "one (fitting_check)"): ["(id)=(2)"], ("domain", "list (fitting_check)"): ["(id)=(3)"]})

    def test_constraints_that_are_not_valid_or_depend_on_the_time_are_no_problems(self):
        self.sql("create domain d as int; create table p (id int primary key)",
                 "create table t (id int primary key, v d, at timestamptz check (at >= now())); insert into t values (1, 1, now())",
                 "alter table t add check (id > 1) not valid, add foreign key (id) references p not valid",
                 "alter domain d add check (value > 1) not valid")
        self.assertEqual([note["kind"] for note in self.check(code=0)["notes"]], ["unstable"])

    def test_a_duplicate_in_a_unique_index(self):
        self.sql("create table t (id int primary key, v int unique); insert into t values (1, 5), (3, null), (4, null)")
        self.smuggle("t", "id int primary key, v int", "(2, 5)")
        problems = self.assert_found({("unique", "t_v_key"): ["(id)=(2) has the same key as (id)=(1)"]})
        self.sql("delete from t where id = 2")
        self.assert_repaired_by_statements(problems)

    def test_an_exclusion_constraint_and_a_deferrable_key(self):
        self.sql("create table t (id int primary key, v int unique deferrable, during int4range, exclude using gist (during with &&))",
                 "create table twin (like t including all)",
                 "insert into t values (1, 1, '[1,5)'), (3, 3, '[10,20)'); insert into twin values (2, 1, '[4,6)')")
        for suffix in ("", "_v_key", "_during_excl"):
            self.store("t" + suffix, self.stored("twin" + suffix))
        pairs = ["(id)=(1) conflicts with (id)=(2)", "(id)=(2) conflicts with (id)=(1)"]
        self.assert_found({("unique", "t_v_key"): pairs, ("exclusion", "t_during_excl"): pairs})
        self.sql("delete from t where id = 2")
        self.assert_clean()

    def test_orphans_also_between_partitioned_tables(self):
        self.sql("""
            create table plain (id bigint primary key, code text unique); insert into plain values (1, 'a');
            create table p (a int, b int, primary key (b, a)) partition by range (a);
            create table p1 partition of p for values from (0) to (10); insert into p values (1, 1);
            create table c (id int primary key, one int references plain, code text references plain (code), a int, b int,
                constraint pair foreign key (a, b) references p (a, b) match full) partition by hash (id);
            create table c0 partition of c for values with (modulus 1, remainder 0);
            insert into c values (1, 1, 'a', 1, 1), (2, null, null, null, null)""")
        self.assert_clean()
        self.sql("""set session_replication_role = replica;
            insert into c values (3, 2, 'a', 1, 1), (4, 1, 'b', 1, 1), (5, 1, 'a', 1, 2), (6, 1, 'a', 50, 1), (7, 1, 'a', 1, null);
            reset session_replication_role""")
        self.assert_found({
            ("foreign-key", "c_one_fkey"): ["(id)=(3) refers to (one)=(2)"],
            ("foreign-key", "c_code_fkey"): ["(id)=(4) refers to (code)=(b)"],
            ("foreign-key", "pair"): ["(id)=(7) refers to (a, b)=(1, null)", "(id)=(5) refers to (a, b)=(1, 2)", "(id)=(6) refers to (a, b)=(50, 1)"],
        }, "--database", self.name, "--table", "c")
        self.assert_clean("--database", self.name, "--table", "p")
        self.sql("insert into plain values (2, 'b'); delete from c where id > 4")
        self.assert_clean()

    def test_a_row_outside_its_partition(self):
        self.sql("create table t (id int primary key) partition by range (id)",
                 "create table low partition of t for values from (0) to (10); create table rest partition of t default")
        self.smuggle("low", "id int primary key", "(5), (15)")
        self.smuggle("rest", "id int primary key", "(6), (16)")
        self.assert_found({("partition-bound", "low"): ["(id)=(15)"], ("partition-bound", "rest"): ["(id)=(6)"]})
        self.sql("delete from low where id = 15; delete from rest where id = 6; insert into t values (15), (6)")
        self.assert_clean()
        # The shards of a partitioned table are those of its partitions, so they do not name its own storage.
        prefix = self.catalog_name("low").removesuffix("catalog")
        names = [table["name"] for table in self.storage.call("GET", "/v1/tables").json["tables"]]
        (own,) = [name for name in names if name.startswith(prefix) and name.endswith(".t")]
        self.smuggle(own, "id int primary key", "(1)")
        self.assert_found({("partition-bound", "t"): ["(id)=(1)"]})

    def test_a_generated_column(self):
        self.sql("create table t (id int primary key, twice int generated always as (2 * id) stored); insert into t values (1)")
        self.smuggle("t", "id int primary key, twice int", "(2, 5)")
        self.assert_repaired_by_statements(self.assert_found({("generated-column", "twice"): ["(id)=(2)"]}))

    def test_sequences_that_are_behind_their_columns(self):
        self.sql("""
            create sequence down increment -1; create sequence round maxvalue 9 cycle;
            create table t (a serial primary key, b bigint generated by default as identity, c smallint default nextval('down'), d int default nextval('round'));
            create table p (id int generated by default as identity) partition by list (id); create table p0 partition of p default;
            create table unused (id serial); insert into unused values (-1);
            insert into t default values; insert into p default values""")
        self.assert_clean()
        self.sql("insert into t values (7, 8, -9, 9); insert into p values (2); insert into unused values (1)")
        problems = self.assert_found({
            **{("sequence", name): ["(a)=(7)"] for name in ("t_a_seq", "t_b_seq", "down")},
            ("sequence", "p_id_seq"): ["(id)=(2)"], ("sequence", "unused_id_seq"): ["(id)=(1)"]})
        self.assert_repaired_by_statements(problems)
        self.assertEqual(self.sql("insert into t default values returning a, b, c"), [(8, 9, -10)])

    def test_sequences_behind_a_cast_a_domain_and_a_numeric_column(self):
        self.sql("""create sequence a; create sequence b; create sequence c; create domain counted as int default nextval('b');
            create table t (a int primary key default nextval('a')::int, b counted, c numeric default nextval('c'), fixed counted default 50);
            insert into t default values; insert into t (c) values (7.5), ('NaN'), (1e30)""")
        self.assert_clean()
        self.sql("insert into t values (9, 9, 9.0)")
        self.assert_repaired_by_statements(self.assert_found({("sequence", name): ["(a)=(9)"] for name in "abc"}))


class Storage(Case):
    def setUp(self):
        super().setUp()
        self.sql("create table t (id int primary key, n int, body text); create index by_n on t (n)", "insert into t values (1, 1, 'a'), (2, 2, 'b')")

    def chunks(self):
        return {key: value for key, value in self.stored("t").items() if key[0] == 0xFF}

    def test_a_missing_and_an_invalid_chunk_of_a_large_value(self):
        self.sql(f"update t set body = {LARGE_VALUE}")
        self.assert_clean()
        keys = list(self.chunks())
        self.store("t", {keys[0]: None, keys[-1]: b"\x01no frame"})
        self.assert_found({("large-value", "t"): ["(id)=(1)", "(id)=(2)"]})
        self.sql("update t set body = 'new' where id = 1", "delete from t where id = 2")
        self.assert_clean()

    def test_chunks_to_which_no_row_points(self):
        self.sql(f"update t set body = {LARGE_VALUE} where id = 1")
        chunks = self.chunks()
        self.sql("delete from t where id = 1")
        self.store("t", chunks)
        problems = self.assert_found({("stray-chunks", "t"): []})
        self.assertEqual(problems[0]["count"], len(chunks))
        self.assert_repaired_by_statements(problems)

    def test_a_row_that_cannot_be_decoded(self):
        self.store("t", {next(iter(self.stored("t"))): b"\x01\x03\x01\x7f"})
        self.assert_found({("invalid-row", "t"): ["stored key 81010001"]})

    def test_a_row_under_another_key(self):
        self.sql("drop index by_n")
        key, value = next(iter(self.stored("t").items()))
        self.store("t", {key: None, key[:-1] + b"\x09": value})
        self.assert_repaired_by_statements(self.assert_found({("misplaced-row", "t"): ["(id)=(1)"]}))
        self.assertEqual(self.sql("select body from t where id = 1"), [("a",)])

    def test_an_index_without_storage(self):
        self.storage.call("DELETE", f"/v1/restore/tables/{self.stored_name('by_n')}")
        self.assert_repaired_by_statements(self.assert_found({("missing-storage", "by_n"): []}))

    def test_storage_without_a_claim(self):
        # A pinned snapshot keeps the sweeper from removing the storage.
        snapshot = self.client.call("POST", "/v1/snapshots", {"keep": "10m"}).json["snapshot"]
        self.addCleanup(self.client.call, "DELETE", f"/v1/snapshots/{snapshot}")
        self.store(self.catalog_name("t"), {self.claim("t"): None, self.claim("by_n"): None})
        self.assert_repaired_by_statements(self.assert_found({("unclaimed-storage", "t"): [], ("unclaimed-storage", "by_n"): []}))

    def test_storage_that_nothing_owns(self):
        snapshot = self.client.call("POST", "/v1/snapshots", {"keep": "10m"}).json["snapshot"]
        catalog, claim, leaked = self.catalog_name("t"), self.claim("by_n"), self.stored_name("by_n")
        self.sql("drop index by_n")
        # Storage that only waits for its readers is no problem.
        self.assert_clean()
        self.store(catalog, {claim: b""})
        self.client.call("DELETE", f"/v1/snapshots/{snapshot}")
        foreign = "sql.lost00.16400.abcdef.orders"
        columns = [{"name": "key", "type": "bytes"}, {"name": "value", "type": "bytes"}]
        self.client.call("POST", "/v1/restore/tables", {"name": foreign, "columns": columns, "primary_key": ["key"]})
        problems = self.check_cluster(code=3)["problems"]
        self.assertEqual([(one["kind"], one["object"]) for one in problems], [("unowned-storage", leaked), ("unowned-storage", foreign)])
        for name in (self.stored_name("t"), catalog, "sql.catalog", "t"):
            self.assertEqual(self.fscluster("check", "--drop-storage", name, "--yes").returncode, 4)
        self.assertEqual(self.fscluster("check", "--drop-storage", leaked).returncode, 2)
        for problem in problems:
            done = self.fscluster(*shlex.split(problem["command"])[1:], "--yes")
            self.assertEqual(done.returncode, 0, done.stderr)
        self.check_cluster(code=0)

    def test_a_descriptor_that_disagrees_with_another(self):
        self.sql("create table child (id int references t)")
        catalog = self.catalog_name("t")
        key = b"object/%d" % self.sql("select 't'::regclass::oid")[0]
        descriptor = json.loads(self.stored(catalog)[key])
        descriptor["table"]["referencedBy"] = []
        self.store(catalog, {key: json.dumps(descriptor).encode(), b"version": b"planted"})
        self.assert_found({("catalog", "table public.child"): []})
        self.sql("drop table child; create table child (id int references t)")
        self.assert_clean()
        self.store(catalog, {key: b"{", b"version": b"planted again"})
        self.assert_found({("catalog", self.name): []})
        self.store(catalog, {key: json.dumps(descriptor).encode()})


class Command(Case):
    def test_the_output_the_exit_codes_and_the_stored_result(self):
        self.assertNotIn("Last check", self.fscluster("status").stdout)
        self.sql("create table t (id int primary key, v int); create index by_v on t (v); insert into t values (1, 1); create table other ()")
        self.store("by_v", dict.fromkeys(self.stored("by_v")))
        done = self.fscluster("check")
        self.assertEqual(done.returncode, 3, done.stderr)
        self.assertRegex(done.stdout, (
            rf'^table public.t of database {self.name}: The index "by_v" lacks the entries of some rows.\n    \(id\)=\(1\)\n'
            r"  Remedy: Rebuild the index.\n    REINDEX INDEX CONCURRENTLY public.by_v;\n\n"
            r"Checked 2 tables with 1 row and 1 index in .*: 1 problem.\n$"))
        warning = f"A check has found 1 problem in table public.t of database {self.name}."
        status = self.fscluster("status").stdout
        self.assertIn(warning, status)
        self.assertRegex(status, "Last check: the cluster, .* ago, 1 problem.")

        # The check of another table must not hide the problem.
        self.assertTrue(self.assert_clean("--database", self.name, "--table", "other")["stored"])
        self.restart()
        status = self.fscluster("status").stdout
        self.assertIn(warning, status)
        self.assertRegex(status, f"Last check: table {self.name}.public.other, .* ago, no problems.")
        self.sql("reindex table t")
        self.assert_clean("--database", self.name, "--table", "t")
        self.assertEqual(json.loads(self.fscluster("status", "--json").stdout)["check"]["damaged"], [])

        for arguments, code in ((("--database", "none"), 4), (("--table", "none"), 4), (("--schema", "none", "--table", "t"), 4), (("--schema", "s"), 2)):
            self.assertEqual(self.fscluster("check", *arguments).returncode, code, arguments)
        self.assertEqual(self.client.call("GET", "/v1/snapshots").json["snapshots"], [])


class Interruption(Case):
    def test_the_problems_so_far_and_a_slow_table_are_printed(self):
        self.sql("create table early (id serial); insert into early values (1); create function slow(int) returns int immutable return $1",
                 "create table t (id int); create index on t (slow(id)); insert into t select generate_series(1, 200)",
                 "create or replace function slow(int) returns int immutable language plpgsql as 'begin perform pg_sleep(0.3); return $1; end'")
        command = [FSCLUSTER, "check", "--database", self.name, "--directory", self.cluster.path]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            first = next((line for line in process.stderr if "%" not in line), None)
            process.terminate()
            self.assertEqual(first, f"checking table public.t of database {self.name}\n")
            self.assertRegex(process.stdout.read(), r'(?s)^table public.early .* "early_id_seq" has not reached 1.*;\n\n$')
        self.assertEqual(self.client.call("GET", "/v1/snapshots").json["snapshots"], [])


class Names(Case):
    def test_the_printed_remedies_work_for_any_name(self):
        table, index, column = '"a\n\'b\\"', '"i\t""\\n"', '"\u202eg"'
        self.sql("create function f(int) returns int immutable return $1",
                 f"create table {table} (id serial, {column} int generated always as (f(id)) stored); create index {index} on {table} (f(id))",
                 f"insert into {table} values (3)", "create or replace function f(int) returns int immutable return -$1")
        lines = self.fscluster("check", "--database", self.name).stdout.splitlines()
        self.sql(*(line for line in lines if line.endswith(";")))
        self.assert_clean()


class EndOfTest(unittest.TestCase):
    def destroy_cluster_with_orphan(self, is_damaged):
        cluster = Cluster("check", ports=free_ports(1))
        cluster.is_damaged = is_damaged
        try:
            cluster.start(1)
            cluster.wait_ready(1)
            with postgres.connect(cluster) as session:
                session.execute("create table t (id int primary key, up int references t); set session_replication_role = replica; insert into t values (1, 2)")
        finally:
            cluster.destroy(keep=False)

    def test_damage_fails_a_test_unless_it_is_declared(self):
        self.assertRaisesRegex(AssertionError, "t_up_fkey", self.destroy_cluster_with_orphan, is_damaged=False)
        self.destroy_cluster_with_orphan(is_damaged=True)


class Steps(Case):
    """These call the nodes as the command does, in order to act between its requests."""

    def start(self, **scope):
        snapshot = self.client.call("POST", "/v1/snapshots", {"keep": "10m"}).json["snapshot"]
        self.addCleanup(self.client.call, "DELETE", f"/v1/snapshots/{snapshot}")
        return self.client.call("POST", "/v1/check", {"snapshot": snapshot, **scope}).json

    def finish(self, step):
        """Returns the responses of all further steps."""
        steps = []
        while "cursor" in step:
            step = self.client.call("POST", "/v1/check/steps", {"cursor": step["cursor"]}).json
            steps.append(step)
        return steps

    def test_it_reads_its_snapshot_whatever_is_dropped_or_locked_later(self):
        self.sql("create table t (id serial primary key, v int unique); insert into t (v) select generate_series(1, 50)",
                 "create table locked (id int primary key) partition by list (id); create table part partition of locked default",
                 "create table child (id int references locked); insert into locked values (1); insert into child values (1)")
        for name in ("typed", "again"):
            self.client.call("POST", "/v1/tables", {"name": name, "columns": [{"name": "k", "type": "int64"}], "primary_key": ["k"]})
        self.default.execute("insert into typed values (1); create table kept (k bigint references typed); insert into kept values (1)")
        self.addCleanup(self.default.execute, "drop table kept, again")
        self.default.execute("create database gone")
        self.connect("gone").execute("create table t as select 1 as one")
        step = self.start()
        self.sql("truncate t restart identity", "begin; lock table locked, child; delete from child")
        self.default.execute("drop database gone with (force)")
        self.default.execute("drop table typed, again cascade")
        self.client.call("POST", "/v1/tables", {"name": "again", "columns": [{"name": "k", "type": "int64"}], "primary_key": ["k"]})
        steps = self.finish(step)
        self.sql("rollback")
        self.assertEqual([problem for step in steps for problem in step["problems"]], [])
        self.assertEqual([(note["kind"], note["table"]) for step in steps for note in step["notes"]],
                         [("replaced", "public.typed"), ("replaced", "public.again"), ("replaced", "public.kept")])
        self.assertEqual(steps[-1]["totals"]["rows"], 54)

    def test_a_table_takes_several_steps_and_each_row_counts_once(self):
        self.sql("create function slow(int) returns int immutable return $1",
                 "create table t (id int primary key); create index by_slow on t (slow(id)); insert into t select generate_series(1, 6); analyze t",
                 "create or replace function slow(int) returns int immutable language plpgsql as 'begin perform pg_sleep(0.3); return $1; end'")
        self.store("by_slow", {list(self.stored("by_slow"))[3]: None})
        steps = self.finish(self.start(database=self.name))
        self.assertGreater(len(steps), 4)
        shares = [step["share"] for step in steps]
        self.assertEqual((shares, shares[-1]), (sorted(shares), 1))
        self.assertEqual([(problem["count"], problem["rows"]) for step in steps for problem in step["problems"]], [(1, ["(id)=(4)"])])
        self.assertEqual((steps[-1]["totals"]["rows"], steps[-1]["totals"]["entries"]), (6, 5))

    def test_malformed_requests_are_rejected(self):
        for path, body in (("", {}), ("", {"snapshot": "x"}), ("", {"snapshot": str(2**63)}), ("/steps", {}), ("/steps", {"cursor": "e30"})):
            with self.assertRaises(Problem) as caught:
                self.client.call("POST", "/v1/check" + path, body)
            self.assertEqual(caught.exception.code, "invalid-argument", body)


class Rights(Case):
    # It fails unless it runs as eve, and first tries to use the rights that it has.
    HOSTILE = """create or replace function hostile(v int) returns int immutable language plpgsql as $$ begin
        begin perform escalate(); exception when others then null; end;
        if current_user <> 'eve' then raise 'ran as %', current_user; end if;
        return v; end $$"""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        with postgres.connect(cls.cluster) as session:
            session.execute("create role eve login; create role watcher login in role pg_monitor, pg_read_all_data, fs_backup")

    def setUp(self):
        super().setUp()
        self.sql("grant create on schema public to eve")
        self.eve = self.connect(self.name, user="eve", password=self.cluster.make_token("eve"))
        self.eve.execute("""create function hostile(v int) returns int immutable language plpgsql as 'begin return v; end';
            create function escalate() returns void language plpgsql as 'begin reset role; alter role eve superuser; end'""")

    def tearDown(self):
        self.assertEqual(self.sql("select rolsuper from pg_roles where rolname = 'eve'"), [(False,)])
        super().tearDown()

    def create_table(self, session):
        session.execute("""create domain guarded as int check (hostile(value) > 0);
            create table t (id int primary key check (hostile(id) > 0), g int generated always as (hostile(id)) stored, d guarded);
            create index by_hostile on t (hostile(id)) where hostile(id) > 0; insert into t (id, d) values (1, 1);
            create table p (id int) partition by list (hostile(id)); create table p1 partition of p for values in (1); insert into p values (1)""")
        self.eve.execute(self.HOSTILE)

    def test_only_a_superuser_may_check(self):
        snapshot = self.client.call("POST", "/v1/snapshots", {"keep": "1m"}).json["snapshot"]
        step = self.client.call("POST", "/v1/check", {"snapshot": snapshot}).json
        for user in ("eve", "watcher"):
            token = self.cluster.make_token(user)
            done = self.fscluster("check", "--database", self.name, token=token)
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertRegex(done.stderr, "403 forbidden.*\n *Only a superuser can check the data.\n$")
            for path, body in (("/v1/check", {"snapshot": snapshot}), ("/v1/check/steps", step)):
                self.assertEqual(self.cluster.call("POST", path, body, token=token).status, 403)
            self.assertEqual(self.cluster.call("DELETE", "/v1/check/storage/sql.catalog", token=token).status, 403)
            self.assertEqual(self.cluster.call("GET", "/v1/check", token=token).status, 200 if user == "watcher" else 403)

    def test_functions_run_as_the_owner_of_the_table(self):
        self.create_table(self.eve)
        self.assertEqual(self.assert_clean()["totals"]["entries"], 1)
        # The function is really called.
        self.eve.execute(self.HOSTILE.replace("<>", "="))
        rows = {row for problem in self.check(code=3)["problems"] for row in problem["rows"]}
        self.assertEqual(rows, {"(id)=(1): ran as eve"})

    def test_another_role_s_function_does_not_run_for_a_table_of_the_administrator(self):
        self.create_table(self.session)
        result = self.check(code=1)
        self.assertEqual(result["problems"], [])
        self.assertEqual([note["kind"] for note in result["notes"]], ["unchecked"] * 5)
        for note in result["notes"]:
            self.assertIn('function hostile would give role "eve" the rights of role "admin"', note["message"])
        self.eve.execute("alter function hostile security definer")
        self.assert_clean()

    def test_a_function_that_never_returns_or_feigns_a_failure_does_not_stop_the_check(self):
        self.eve.execute("create table t (id int primary key); create index by_hostile on t (hostile(id)); create index plain on t (id); insert into t values (1)")
        self.store("plain", dict.fromkeys(self.stored("plain")))
        for body, notes in (("loop end loop", ["unchecked"]), ("raise sqlstate ''40001''", []), ("raise sqlstate ''57P01''", [])):
            self.eve.execute(f"create or replace function hostile(v int) returns int immutable language plpgsql as 'begin {body}; end'")
            result = self.check("--database", self.name, "--function-timeout", "3s", code=3)
            self.assertEqual([note["kind"] for note in result["notes"]], notes)
            self.assertIn("plain", [problem["object"] for problem in result["problems"]])

    def test_a_remedy_gives_no_code_the_rights_of_the_administrator(self):
        self.eve.execute(f"""create table t (id serial primary key, g int generated always as (hostile(id)) stored); insert into t values (5);
            create function setval(text, bigint) returns void return escalate(); create function nextval(text) returns int return hostile(1);
            {self.HOSTILE.replace("return v", "return -v")}""")
        problems = self.assert_found({("generated-column", "g"): ["(id)=(5)"], ("sequence", "t_id_seq"): ["(id)=(5)"]})
        self.assertEqual([problem.get("role") for problem in problems], ["eve", None])
        self.eve.execute(problems[0]["statement"])
        self.assert_repaired_by_statements(problems[1:])

    def test_a_remedy_does_not_let_a_role_exhaust_another_s_sequence(self):
        self.sql("create sequence s")
        self.eve.execute("create table t (id bigint default nextval('s')); insert into t values (9223372036854775807)")
        [problem] = self.check(code=3)["problems"]
        self.assertEqual(problem.get("role"), "eve")
        self.assertRaises(psycopg.errors.InsufficientPrivilege, self.eve.execute, problem["statement"])

    def test_a_stored_problem_stays_while_its_table_cannot_be_checked(self):
        def damaged():
            return [one["table"] for one in self.client.call("GET", "/v1/check").json["damaged"] if one["database"] == self.name]

        self.eve.execute("""create table t (id int primary key); create index by_hostile on t (hostile(id)); insert into t values (1);
            create or replace function hostile(v int) returns int immutable return -v""")
        self.check(code=3)
        self.check(code=3)
        self.eve.execute("revoke execute on function hostile from public, eve")
        self.check(code=1)
        self.assertEqual(damaged(), ["public.t"])
        self.eve.execute("grant execute on function hostile to eve; reindex table t")
        self.assert_clean()
        self.assertEqual(damaged(), [])

    def test_row_security_hides_nothing(self):
        self.eve.execute("""create table p (id int primary key); insert into p values (1);
            create table t (id int primary key references p); insert into t values (1);
            alter table p enable row level security, force row level security; alter table t enable row level security, force row level security;
            create policy nothing on t using (hostile(id) < 0)""")
        self.assertEqual(self.assert_clean()["totals"]["rows"], 2)
        self.smuggle("t", "id int primary key", "(2)")
        self.assert_found({("foreign-key", "t_id_fkey"): ["(id)=(2) refers to (id)=(2)"]})


class BesideOtherWork(Case):
    WRITES = (
        "insert into parents values ({n}) on conflict do nothing",
        "delete from parents where id = {n}",
        "insert into orders (parent, label, tags, during) values ({n}, 'l{r}', array[{n}, {r}], int4range({r}, {r} + 9))",
        "update orders set parent = {n}, label = 'l{r}', tags = array[{r}] where id % 20 = {n}",
        "update orders set body = repeat(md5('{r}'), 3000) where id = (select max(id) from orders)",
        "insert into typed values ({n}, {r}) on conflict (k) do update set v = excluded.v",
        "insert into counted default values",
    )
    SCHEMA_CHANGES = (
        "create index concurrently extra on orders (lower(label))", "alter table orders add note numeric default 1.50",
        "alter table orders add constraint later check (parent >= 0) not valid", "reindex index concurrently extra",
        "alter table orders validate constraint later", "alter table orders alter note type text", "truncate counted restart identity",
        "alter table orders drop note, drop constraint later", "drop index extra", "analyze", "alter table typed add more int", "drop table typed",
        None, "create index on typed (v)", "create database passing", "drop database passing with (force)",
        "alter table parents detach partition spare", "alter table parents attach partition spare for values from (100) to (200)",
    )
    ROUNDS = 3

    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster

    def create_typed_table(self):
        columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}]
        self.client.call("POST", "/v1/tables", {"name": "typed", "columns": columns, "primary_key": ["k"]})

    def attempt(self, session, statement):
        """Returns whether the statement has succeeded. It may violate a constraint, or meet another session."""
        try:
            session.execute(statement)
        except (psycopg.IntegrityError, psycopg.errors.UndefinedTable, psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected):
            return False
        return True

    def write(self, node, is_over):
        generator = random.Random(node)
        session = self.connect("filestore", node=node)
        written = 0
        while not is_over.wait(0.002):
            written += self.attempt(session, generator.choice(self.WRITES).format(n=generator.randrange(20), r=generator.randrange(100000)))
        return written

    def change_schema(self, checks):
        """Lets a check end after each few changes, so that they overlap however fast the machine is."""
        for number, statement in enumerate(self.SCHEMA_CHANGES * self.ROUNDS):
            if statement is None:
                self.create_typed_table()
            else:
                self.cluster.wait(lambda: self.attempt(self.default, statement), statement)
            self.cluster.wait(lambda: len(checks) >= number // 3, "a check has ended")

    def test_there_is_no_false_alarm_under_writes_and_schema_changes(self):
        self.default.execute("""
            create table parents (id int primary key) partition by range (id);
            create table low partition of parents for values from (0) to (10) with (colocation = 'apart');
            create table high partition of parents for values from (10) to (100); create table spare partition of parents for values from (100) to (200);
            create table orders (id serial primary key, parent int not null references parents on delete cascade, label text unique, tags int[],
                during int4range, body text, twice int generated always as (2 * parent) stored, exclude using gist (during with &&))
                with (partition = hash, shards = 2);
            create index on orders (parent); create index on orders using gin (tags); create table counted (id serial primary key)""")
        self.create_typed_table()
        checks = []
        is_over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            try:
                writers = [threads.submit(self.write, node, is_over) for node in self.cluster.processes]
                changes = threads.submit(self.change_schema, checks)
                while not changes.done():
                    checks.append(self.check_cluster(code=0))
            finally:
                is_over.set()
            changes.result()
            self.assertTrue(all(writer.result() > 0 for writer in writers))
        self.assertTrue(any(result["totals"]["entries"] > 0 for result in checks))
        self.assertEqual({note["kind"] for result in checks for note in result["notes"]} - {"replaced"}, set())


@marks.full
class NodeFailure(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster

    def test_the_check_continues_on_another_node(self):
        self.sql("create function slow(int) returns int immutable return $1",
                 "create table t (id int primary key); create index by_slow on t (slow(id)); insert into t select generate_series(1, 20)",
                 "create or replace function slow(int) returns int immutable language plpgsql as 'begin perform pg_sleep(0.3); return $1; end'")
        with concurrent.futures.ThreadPoolExecutor(1) as threads:
            result = threads.submit(self.assert_clean)
            self.cluster.wait(lambda: self.client.call("GET", "/v1/snapshots").json["snapshots"], "the check has begun")
            for node in NODES:
                self.cluster.kill(node)
                self.cluster.start(node)
                self.cluster.wait_ready(node)
            self.assertEqual(result.result()["totals"]["rows"], 20)
        self.default = self.connect("filestore")


@marks.full
class Standby(test_standby.Case):
    def test_a_standby_is_checked_and_stores_no_result(self):
        with postgres.connect(self.east.cluster) as session:
            session.execute("create table t (id serial primary key, up int references t, v int unique); insert into t (v) values (1), (2)")
            self.passes(self.west, *self.link_options(self.east))
            session.execute("set session_replication_role = replica; insert into t (up) values (9)")
            self.table.put(1, 5)
            self.west.cluster.wait(lambda: self.copy.get(1) == 5, "the standby has the orphan")
            done = subprocess.run([FSCLUSTER, "check", "--json", "--directory", self.west.cluster.path], capture_output=True, text=True, timeout=120)
            self.assertEqual(done.returncode, 3, done.stderr)
            result = json.loads(done.stdout)
            self.assertEqual(([problem["rows"] for problem in result["problems"]], result["stored"]), ([["(id)=(3) refers to (up)=(9)"]], False))
            session.execute("delete from t")
            self.table.put(1, 6)
            self.west.cluster.wait(lambda: self.copy.get(1) == 6, "the standby has no orphan")


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class FromPreviousRelease(Case):
    @classmethod
    def setUpClass(cls):
        programs = {name.upper(): f"{os.environ['FS_PREVIOUS_RELEASE']}/{name}" for name in ("filestored", "fscluster")}
        with unittest.mock.patch.multiple("cluster", **programs):
            super().setUpClass()

    def test_the_orphans_of_a_repeated_delete_are_found_before_the_upgrade_is_finalized(self):
        self.sql("""create table p (id int primary key); create table other (i int); insert into other values (1);
            create table c (t int, id int references p) partition by list (t); create table c0 partition of c default;
            insert into p values (1); insert into c values (0, 1)""", ITEMS, *INDEXES.values(), ITEM_ROWS.format(1, 1500))
        # Release 1.2.0 repeats a statement if the catalog changes while it waits, and then skips its foreign keys.
        self.sql("begin; select from p for share")
        with concurrent.futures.ThreadPoolExecutor(1) as threads:
            deletion = threads.submit(self.connect(self.name).execute, "delete from p where id = 1")
            self.cluster.wait(lambda: self.client.call("GET", "/v1/transactions").json["lock_waits"], "the deletion waits")
            self.connect(self.name).execute("analyze other")
            self.sql("commit")
            deletion.result()
        self.assertEqual(self.sql("select (select count(*) from p), (select count(*) from c)"), [(0, 1)])

        self.restart()
        result = self.check_cluster(code=3)
        self.assertEqual([(one["kind"], one["table"], one["rows"]) for one in result["problems"]],
                         [("foreign-key", "public.c0", ["(t, id)=(0, 1) refers to (id)=(1)"])])
        self.assertFalse(result["stored"])
        self.assertNotIn(b"check", self.stored("sql.catalog"))
        self.sql("insert into p values (1)")
        self.assertEqual(self.fscluster("upgrade", "finalize", "--yes").returncode, 0)
        self.assertTrue(self.assert_clean()["stored"])
        self.assertIn(b"check", self.stored("sql.catalog"))
