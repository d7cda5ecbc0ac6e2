"""Tests the approximate indexes `hnsw` and `ivfflat`. Tests/Benchmarks/run pgvector measures their recall on real embeddings."""

import base64
import pathlib
import random
import runpy
import subprocess
import tempfile

import psycopg
from psycopg import errors

import marks
import postgres
import test_standby
from client import NODES, Database, TransactionCase
from cluster import FSCLUSTER

EXAMPLE = pathlib.Path(__file__).resolve().parents[3] / "Docs/examples/semantic_search.py"
DIMENSIONS = 12
COLUMNS = f"(id int primary key, kind int, v vector({DIMENSIONS}))"
# The taxicab distance has certain bounds, so its search omits rows and is still exact.
TAXICAB = "using hnsw (v vector_l1_ops)"
QUERY = str([1, -2, 3, 0] * (DIMENSIONS // 4))


def fill(sql, table, ids):
    """Every 50th row is null, and every 70th a zero vector."""
    numbers = random.Random(ids.start)
    with sql.cursor().copy(f"copy {table} (id, kind, v) from stdin") as copy:
        for id in ids:
            elements = [round(numbers.gauss(0, 2), 2) if id % 70 else 0 for _ in range(DIMENSIONS)]
            copy.write_row((id, id % 100, str(elements) if id % 50 else None))


class Searches:
    def plan(self, sql, query):
        return "\n".join(line for line, in sql.execute("explain " + query))

    def search(self, sql, source, distance=f"v <+> '{QUERY}'", rest="limit 10", columns="id"):
        """Returns the rows of a search through an index, and those of an exact one. Adding 0 hides the distance from the index."""
        query, exact = (f"select {columns} from {source} order by {key}, id {rest}" for key in (distance, f"({distance}) + 0"))
        sql.execute("set enable_seqscan = off")
        self.assertIn("Order By", self.plan(sql, query))
        found = sql.execute(query).fetchall()
        sql.execute("reset enable_seqscan")
        return found, sql.execute(exact).fetchall()

    def assert_exact(self, sql, source, *arguments, rows=10, **options):
        found, exact = self.search(sql, source, *arguments, **options)
        self.assertEqual(found, exact)
        self.assertEqual(len(found), rows)

    def cache_misses(self, cluster):
        return sum(cluster.metric(node, "filestore_sql_code_cache_misses_total") for node in NODES)

    def assert_cache_follows(self, cluster, reader, writer, table, await_write=lambda: None):
        """Checks that searches see a series of writes to a table with the ids 1 to 300, and read no whole index for that.

        Such a read is allowed after a change of leader, or when a follower has first passed a request on. So the series is repeated.
        """
        def is_followed():
            misses = self.cache_misses(cluster)
            (nearest,), (second,) = self.search(reader, table)[1][:2]
            for write in (f"update {table} set v = '{[9] * DIMENSIONS}' where id = {nearest}", f"delete from {table} where id = {second}",
                          f"insert into {table} values ({second}, 0, '{QUERY}')", f"update {table} set v = v + v where id % 7 = 0 and id < 300"):
                writer.execute(write)
                await_write()
                self.assert_exact(reader, table)
            return self.cache_misses(cluster) == misses

        self.assertTrue(any(is_followed() for _ in range(8)), "the searches keep reading the index")

    def rows_read(self, sql, query):
        node = sql.execute("explain (analyze, format json) " + query).fetchone()[0][0]["Plan"]
        while "Actual Rows" in node.get("Plans", [{}])[0]:
            node = node["Plans"][0]
        return node["Actual Rows"] + node.get("Rows Removed by Filter", 0)


class Case(Searches, TransactionCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster, cls.client = cls.database.cluster, cls.database.client
        with postgres.connect(cls.cluster) as sql:
            sql.execute("create extension vector")
        cls.leader = cls.cluster.leader_of("sql.catalog")
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster, cls.leader))

    def connect(self, node=None, cluster=None, **changes):
        return self.enterContext(postgres.connect(cluster or self.cluster, node or self.leader, **changes))

    def create(self, table, rows, index=TAXICAB):
        self.sql.execute(f"create table {table} {COLUMNS}; create index {table}_near on {table} {index}")
        fill(self.sql, table, range(1, rows + 1))


@marks.observes("plans")
class Indexes(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.sql.execute(f"create table items {COLUMNS}")
        fill(cls.sql, "items", range(1, 1_501))
        cls.sql.execute(f"create index items_near on items {TAXICAB}; create index items_angle on items using hnsw (v vector_cosine_ops)")
        cls.sql.execute("analyze items")

    @marks.observes("execution")
    def test_each_operator_class_finds_the_nearest_rows_without_reading_all(self):
        symbols = {"l2": "<->", "ip": "<#>", "cosine": "<=>", "l1": "<+>", "hamming": "<~>", "jaccard": "<%>"}
        classes = self.sql.execute("""select amname, opcname from pg_opclass join pg_am a on a.oid = opcmethod
                                      where amname in ('hnsw', 'ivfflat') order by 1, 2""").fetchall()
        self.assertEqual(len(classes), 21)
        self.sql.execute(f"create table classes as select id, v from items where id <= 300")
        for method, name in classes:
            with self.subTest(method=method, name=name):
                type, metric, _ = name.split("_")
                key = ("binary_quantize({})::bit" if type == "bit" else "{}::" + type) + f"({DIMENSIONS})"
                self.sql.execute(f"create index by_class on classes using {method} (({key.format('v')}) {name})")
                distance = f"{key.format('v')} {symbols[metric]} {key.format(repr(QUERY) + '::vector')}"
                found, exact = self.search(self.sql, "classes", distance)
                self.assertGreaterEqual(len(set(found) & set(exact)), 9)
                self.assertLess(self.rows_read(self.sql, f"select id from classes order by {distance} limit 10"), 150)
            self.sql.execute("drop index if exists by_class")

    def test_sparse_values_with_many_dimensions(self):
        numbers = random.Random(1)
        topics = [numbers.sample(range(1, 10**6), 12) for _ in range(20)]
        values = ["{" + ",".join(f"{index}:{numbers.random() + 0.1}" for index in numbers.sample(topics[id % 20], 8)) + "}/1000000" for id in range(301)]
        self.sql.execute("create table terms (id int primary key, v sparsevec(1000000))")
        self.sql.execute("insert into terms select id, v::sparsevec from unnest(%s::text[]) with ordinality u (v, id)", [values[1:]])
        for metric, symbol in (("l2", "<->"), ("ip", "<#>"), ("cosine", "<=>"), ("l1", "<+>")):
            self.sql.execute(f"create index on terms using hnsw (v sparsevec_{metric}_ops)")
            self.assert_exact(self.sql, "terms", f"v {symbol} '{values[0]}'")

    def test_the_limit_is_filled_on_every_node(self):
        for node in NODES:
            sql = self.connect(node)
            with self.subTest(node=node):
                self.assert_exact(sql, "items", rest="limit 10 offset 100")
                # The planner expects more rows from these conditions, so the search needs several passes.
                self.assert_exact(sql, "items where kind * kind < 2", rest="limit 25", rows=25)
                self.assert_exact(sql, "items where kind * kind < 1", rest="limit 20", rows=15)
                self.assert_exact(sql, "items", f"v <=> '{QUERY}'", rest="limit 2000", rows=1_500)

    def test_nulls_zero_vectors_and_extreme_values(self):
        self.create("odd", 200, "using hnsw (v vector_cosine_ops)")
        self.sql.execute("create index on odd using ivfflat (v)")
        for id, factor in ((201, 1e-30), (202, 1e30)):
            self.sql.execute("insert into odd values (%s, 0, %s)", [id, str([factor, -2 * factor, 3 * factor, 0] * 3)])
        for operand in (repr(QUERY), f"'{[0] * DIMENSIONS}'", f"'{[1e30] * DIMENSIONS}'", "(select null::vector)"):
            for symbol in ("<=>", "<->"):
                with self.subTest(operand=operand, symbol=symbol):
                    self.assert_exact(self.sql, "odd", f"v {symbol} {operand}", rest="limit 3", rows=3)
                    self.assert_exact(self.sql, "odd", f"v {symbol} {operand}", rest="limit 199", rows=199)
        self.assertRaises(errors.DataException, self.sql.execute, "select id from odd order by v <=> '[1,2]' limit 1")

    def test_equal_values_are_all_found(self):
        self.sql.execute(f"create table same {COLUMNS}; create index on same using hnsw (v vector_cosine_ops)")
        self.assert_exact(self.sql, "same", f"v <=> '{QUERY}'", rows=0)
        self.sql.execute(f"insert into same select -id, id, '{QUERY}' from generate_series(1, 1100) id")
        for node in (self.leader, self.leader % 3 + 1):
            self.assert_exact(self.connect(node), "same where kind * kind < 1000", f"v <=> '{QUERY}'")
        ties = f"select count(*) from (select from same order by v <=> '{QUERY}' fetch first 1 row with ties) nearest"
        self.assertEqual(self.sql.execute(ties).fetchall(), [(1_100,)])

    @marks.observes("execution")
    def test_the_forms_of_a_search(self):
        self.sql.execute("create table kinds as select kind, kind % 4 = 0 as is_shown from generate_series(0, 99) kind")
        self.sql.execute("alter table kinds add primary key (kind); analyze kinds")
        self.assert_exact(self.sql, "items", f"'{QUERY}' <+> v")
        self.assert_exact(self.sql, "items", "v <+> (select v from items where id = 7)")
        self.assert_exact(self.sql, "items join kinds using (kind) where is_shown")
        self.assert_exact(self.sql, "items left join kinds using (kind)", columns="id, is_shown")
        self.assert_exact(self.sql, "items where kind in (select kind from kinds where is_shown)")
        lateral = "select q.id, n.id from items q, lateral (select id from items order by ({}), id limit 3) n where q.id < 5 order by 1, 2"
        self.assertIn("items_near", self.plan(self.sql, lateral.format("v <+> q.v")))
        self.assertEqual(*(self.sql.execute(lateral.format(key)).fetchall() for key in ("v <+> q.v", "(v <+> q.v) + 0")))
        for query in (
            f"select id, v <+> '{QUERY}' as distance from items order by distance limit 5",
            "select id from items order by v <+> (select v from items where id = 7) limit 5",
            f"select id from items join kinds using (kind) order by v <+> '{QUERY}' limit 5",
            f"select id, v <+> '{QUERY}' as distance from items union all select -id, v <+> '{QUERY}' from items order by distance limit 5",
            f"select id, rank() over (order by v <+> '{QUERY}') from items limit 5",
        ):
            self.assertLess(self.rows_read(self.sql, query), 200, query)
        # A plan is used again with other values and limits.
        for id, limit in enumerate([1, 5, 0, 60, None, 3, 7, 2], 1):
            value, = self.sql.execute("select v::text from items where id = %s", [id]).fetchone()
            found, exact = (self.sql.execute(f"select id from items order by {key}, id limit %s", [value, limit], prepare=True).fetchall()
                            for key in ("v <+> %s", "(v <+> %s) + 0"))
            self.assertEqual(found, exact)

    def test_an_operand_that_is_computed_above_the_scan_gets_no_index(self):
        self.sql.execute("create extension pg_trgm; create table words (word text); create index on words using gist (word gist_trgm_ops)")
        self.sql.execute("insert into words select md5(n::text) from generate_series(1, 500) n; analyze words")
        sql = self.connect()
        sql.execute("set enable_seqscan = off")
        for table, column, values in (("items", "v", f"array['{QUERY}']::vector[]"), ("words", "word", "array['c4ca']")):
            for operand in (f"unnest({values})", f"({values})[1 + (random() < 0)::int]", f"(select x from unnest({values}) x where {column} is not null)"):
                with self.subTest(operand=operand):
                    distance = "v <+> q" if table == "items" else "word <-> q"
                    query, exact = (f"select {distance} from (select {column}, {operand} as q from {table}) s order by {key} limit 5"
                                    for key in (distance, f"({distance}) + 0"))
                    self.assertNotIn("Order By", self.plan(sql, query))
                    self.assertEqual(sql.execute(query).fetchall(), sql.execute(exact).fetchall())

    def test_a_new_type_chooses_other_overloads_in_indexes_and_checks(self):
        self.sql.execute(f"create table narrowed {COLUMNS}; alter table narrowed add check (vector_dims(v) = {DIMENSIONS})")
        key = f"binary_quantize(v)::bit({DIMENSIONS})"
        self.sql.execute(f"create index on narrowed using hnsw (({key}) bit_hamming_ops)")
        fill(self.sql, "narrowed", range(1, 31))
        self.sql.execute(f"alter table narrowed alter v type halfvec({DIMENSIONS})")
        fill(self.sql, "narrowed", range(31, 36))
        self.assert_exact(self.sql, "narrowed", f"{key} <~> '{'10' * (DIMENSIONS // 2)}'")
        with self.assertRaisesRegex(errors.UndefinedFunction, r"function (vector_dims|binary_quantize)\(integer\)"):
            self.sql.execute("alter table narrowed alter v type int using 1")
        self.sql.execute("""create function fits(int) returns bool immutable return true; create function fits(bigint) returns bool immutable return false;
                            alter table narrowed add check (fits(kind))""")
        self.assertRaises(errors.CheckViolation, self.sql.execute, "alter table narrowed alter kind type bigint")

    def test_a_selective_filter_gets_an_exact_search(self):
        nearest = f"order by v <=> '{QUERY}' limit 5"
        self.assertIn("Index Scan using items_angle", self.plan(self.sql, f"select id from items {nearest}"))
        for query in (f"select id from items where kind = 3 {nearest}", f"select id from items where id < 30 {nearest}",
                      f"select id from items order by v <=> '{QUERY}' desc limit 5", f"select id from items order by v <=> '{QUERY}'",
                      f"select id from items order by v <-> '{QUERY}' limit 5", f"select id from items where v = '{QUERY}'"):
            self.assertNotIn("Order By", self.plan(self.sql, query))
            self.assertNotIn("items_", self.plan(self.sql, query).replace("items_pkey", ""))

    @marks.observes("execution")
    def test_the_settings_change_the_effort(self):
        sql = self.connect()
        query = f"select id from items order by v <=> '{QUERY}' limit 5"
        reads = []
        for effort in (1, 40, 1000):
            sql.execute(f"set hnsw.ef_search = {effort}")
            reads.append(self.rows_read(sql, query))
        self.assertTrue(reads[0] < reads[1] < 1000 <= reads[2], reads)
        self.create("lists", 300, "using ivfflat (v) with (lists = 3)")
        query = f"select id from lists order by v <-> '{QUERY}' limit 5"
        reads = []
        for probes in (1, 2, 3):
            sql.execute(f"set ivfflat.probes = {probes}")
            reads.append(self.rows_read(sql, query))
        self.assertTrue(reads[0] < reads[1] < reads[2] == 300, reads)
        sql.execute("set hnsw.iterative_scan = strict_order; set ivfflat.max_probes = 100; set hnsw.scan_mem_multiplier = 2.5")
        for setting in ("hnsw.ef_search = 0", "hnsw.ef_search = 1001", "ivfflat.iterative_scan = strict_order"):
            self.assertRaises(errors.InvalidParameterValue, sql.execute, "set " + setting)

    def test_the_prefixes_of_the_settings_are_reserved(self):
        for prefix in "hnsw", "ivfflat", "pg_trgm", "plpgsql":
            name = prefix + ".typo"
            for statement in (f"set {name} = 1", f"select set_config('{name}', '1', true)", f"alter role all set {name} = 1",
                              f"create function misspelt() returns int language sql set {name} = 1 as 'select 1'"):
                with self.assertRaises(errors.InvalidName) as caught:
                    self.sql.execute(statement)
                self.assertEqual(caught.exception.diag.message_detail, f'"{prefix}" is a reserved prefix.')
        self.connect().execute("set hnsw_app.typo = 1; set hnsw.max_scan_tuples = 5; set ivfflat.iterative_scan = relaxed_order")

    def test_a_search_sees_its_snapshot_and_its_own_writes(self):
        self.create("changing", 200)
        for node in (self.leader, self.leader % 3 + 1):
            reader, writer = self.connect(node), self.connect(node)
            reader.execute("begin isolation level repeatable read")
            before, _ = self.search(reader, "changing")
            writer.execute("begin")
            writer.execute("delete from changing where id = %s", before[0])
            writer.execute(f"update changing set v = '{[9] * DIMENSIONS}' where id = %s", before[1])
            writer.execute(f"insert into changing values (-{node}, 0, '{QUERY}')")
            after, exact = self.search(writer, "changing")
            self.assertEqual(after, exact)
            self.assertIn((-node,), after)
            writer.execute("commit")
            self.assertEqual(self.search(reader, "changing"), (before, before))
            reader.execute("commit")
            self.assertEqual(self.search(reader, "changing"), (after, after))

    def test_cached_codes_are_charged_and_follow_the_changes(self):
        def used(node):
            return self.cluster.metric(node, "filestore_sql_memory_bytes")

        self.create("cached", 300)
        for node in (self.leader, self.leader % 3 + 1):
            sql, old = self.connect(node), self.connect(node)
            old.execute("begin isolation level repeatable read")
            before, _ = self.search(old, "cached")
            idle = used(node)
            self.cluster.wait(lambda: self.search(sql, "cached") and used(node) > idle, "the node has cached the codes")
            self.assert_exact(sql, "cached")
            sql.execute(f"insert into cached values (-{node}, 0, '{QUERY}')")
            for _ in range(5):
                self.assert_exact(sql, "cached")
            self.assertEqual(self.search(old, "cached"), (before, before))
            old.execute("commit")

    @marks.observes("execution")
    def test_a_write_does_not_make_the_next_search_read_the_index(self):
        self.create("followed", 300)

        def serves_three_snapshots(node, sql, old, other):
            misses = self.cache_misses(self.cluster)
            old.execute("begin isolation level repeatable read")
            before, _ = self.search(old, "followed")
            sql.execute("delete from followed where id = %s", before[0])
            other.execute("begin")
            other.execute("delete from followed where id = %s", before[1])
            other.execute(f"insert into followed values (-{node}, 0, '{QUERY}')")
            self.assert_exact(other, "followed")
            self.assert_exact(sql, "followed")
            self.assertEqual(self.search(old, "followed"), (before, before))
            other.execute("rollback")
            old.execute("commit")
            self.assert_exact(other, "followed")
            return self.cache_misses(self.cluster) == misses

        for node in (self.leader, self.leader % 3 + 1):
            sql, old, other = self.connect(node), self.connect(node), self.connect(node)
            self.assert_cache_follows(self.cluster, sql, self.sql, "followed")
            # As there, a follower that lags may pass a request on for the first time.
            self.assertTrue(any(serves_three_snapshots(node, sql, old, other) for _ in range(8)), "the searches keep reading the index")

    @marks.observes("execution")
    def test_cached_codes_after_loads_and_rebuilds(self):
        self.create("reloaded", 300)
        sql = self.connect(self.leader % 3 + 1)
        for change in (lambda: fill(self.sql, "reloaded", range(301, 1_500)), lambda: fill(self.sql, "reloaded", range(1_500, 7_000)),
                       lambda: self.sql.execute("reindex table reloaded"),
                       lambda: (self.sql.execute("truncate reloaded"), fill(self.sql, "reloaded", range(2, 301)))):
            self.assert_cache_follows(self.cluster, sql, self.sql, "reloaded")
            change()
            self.assert_exact(sql, "reloaded", rest="limit 250", rows=250)

    def test_serializable_notices_a_nearer_row(self):
        self.create("skewed", 100)
        for node in (self.leader, self.leader % 3 + 1):
            first, second = self.connect(node), self.connect(node)
            for sql in (first, second):
                sql.execute(f"begin isolation level serializable; select id from skewed order by v <+> '{QUERY}' limit 1")
            for id, sql in enumerate((first, second)):
                sql.execute(f"insert into skewed values ({-10 * node - id}, 0, '{QUERY}')")
            first.execute("commit")
            self.assertRaises(errors.SerializationFailure, second.execute, "commit")

    def test_policies_leave_enough_rows(self):
        self.create("owned", 600)
        sql = self.connect()
        sql.execute("""create role searcher; grant select on owned to searcher; alter table owned enable row level security;
                       create policy few on owned using (kind * kind < 10); set role searcher""")
        self.assert_exact(sql, "owned")
        self.assert_exact(sql, "owned where 10 / (4 - kind) > 0", rest="limit 100", rows=24)

    @marks.observes("execution")
    def test_partitioned_partial_temporary_and_keyless_tables(self):
        self.sql.execute(f"""
            create table tree {COLUMNS} partition by range (id); create index on tree {TAXICAB};
            create table low partition of tree for values from (0) to (200);
            create table high (v vector({DIMENSIONS}), kind int, id int not null); alter table tree attach partition high default;
            create table part {COLUMNS}; create index on part {TAXICAB} where kind < 50;
            create temporary table scratch {COLUMNS}; create index on scratch {TAXICAB};
            create table keyless (id int, kind int, v vector({DIMENSIONS}))""")
        for table in ("tree", "part", "scratch", "keyless"):
            fill(self.sql, table, range(1, 501))
        self.sql.execute(f"create index concurrently on keyless {TAXICAB}")
        self.sql.execute("update tree set id = id + 1000 where id < 100")
        for source in ("tree", "tree where id + 0 < 150", "part where kind < 50", "scratch", "keyless"):
            with self.subTest(source):
                self.assert_exact(self.sql, source)
        self.assertLess(self.rows_read(self.sql, f"select id from tree order by v <+> '{QUERY}' limit 5"), 200)
        self.assertNotIn("Order By", self.plan(self.sql, f"select id from part order by v <+> '{QUERY}' limit 5"))

    def test_definitions(self):
        self.sql.execute("create table defined (id int, v vector(3), free vector, b bit(64001), t text)")
        for definition, state in {
            "hnsw (v)": "42704", "hnsw (t vector_l2_ops)": "42804", "ivfflat (t)": "42704", "ivfflat (v vector_l1_ops)": "42704",
            "hnsw (free vector_l2_ops)": "22023", "hnsw (b bit_hamming_ops)": "54000", "ivfflat (v, v)": "0A000", "ivfflat (v desc)": "0A000",
            "ivfflat (v) include (id)": "0A000", "ivfflat (v) with (m = 16)": "22023", "hnsw (v vector_l2_ops) with (m = 1)": "22023",
            "hnsw (v vector_l2_ops) with (m = 33)": "22023",
        }.items():
            with self.subTest(definition):
                self.assertRaises(errors.lookup(state), self.sql.execute, "create index on defined using " + definition)
        definitions = [
            "CREATE INDEX first ON public.defined USING hnsw (v vector_cosine_ops) WITH (m='16', ef_construction='64')",
            "CREATE INDEX second ON public.defined USING ivfflat (v) WITH (lists='10')",
            "CREATE INDEX third ON public.defined USING hnsw (((free)::halfvec(3)) halfvec_ip_ops)",
        ]
        self.sql.execute(";".join(definitions) + "; insert into defined values (1, '[1,2,3]', '[1,2,3]'); reindex table defined")
        listed = self.sql.execute("select indexdef from pg_indexes where tablename = 'defined' order by indexname").fetchall()
        self.assertEqual([text for text, in listed], definitions)
        self.assertRaises(errors.InvalidParameterValue, self.sql.execute, "alter table defined alter v type vector")
        self.sql.execute("alter table defined alter v type vector(2) using subvector(v, 1, 2)")
        self.assert_exact(self.sql, "defined", "v <=> '[1,1]'", rows=1)

    def test_the_methods_belong_to_the_extension(self):
        self.sql.execute("create database bare")
        sql = self.connect(dbname="bare")
        create = "create index on bits using hnsw (b bit_hamming_ops)"
        sql.execute("create table bits (b bit(3))")
        self.assertRaisesRegex(errors.UndefinedObject, "access method", sql.execute, create)
        self.assertEqual(sql.execute("select from pg_am where amname = 'hnsw'").fetchall(), [])
        sql.execute("create extension vector; " + create)
        self.assertRaises(errors.DependentObjectsStillExist, sql.execute, "drop extension vector")
        sql.execute("drop extension vector cascade; insert into bits values ('101')")
        self.assertEqual(sql.execute("select from pg_indexes where tablename = 'bits'").fetchall(), [])

    def test_the_example_of_the_guide(self):
        def embed(texts):
            return [[sum(ord(letter) == code for letter in text) for code in range(256)] for text in texts]

        example = runpy.run_path(str(EXAMPLE))
        self.sql.execute(r"""create table packages (name text primary key, section text, description text);
            insert into packages values ('bash', 'shells', E'GNU shell\nMore.'), ('zsh', 'shells', 'shell with features'), ('vim', 'editors', 'editor')""")
        self.assertEqual(example["index"](self.sql, embed), 3)
        self.assertEqual([name for name, _ in example["search"](self.sql, embed, "GNU shell")], ["bash", "zsh", "vim"])
        self.assertEqual(example["search"](self.sql, embed, "GNU shell", "editors"), [("vim", "editor")])


@marks.full
class Copies(Case):
    def fscluster(self, *arguments):
        done = subprocess.run([FSCLUSTER, *map(str, arguments), "--directory", self.cluster.path], capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    @marks.observes("plans")
    def test_dumps_templates_and_backups_keep_the_index(self):
        self.sql.execute("create database original")
        with postgres.connect(self.cluster, dbname="original") as sql:
            sql.execute(f"create extension vector; create table items {COLUMNS}; create index on items {TAXICAB} with (m = 8)")
            sql.execute("create index on items using ivfflat (v)")
            fill(sql, "items", range(1, 201))
        dump = postgres.run(self.cluster, "pg_dump", "original")
        self.assertIn("USING hnsw (v public.vector_l1_ops) WITH (m='8')", dump)
        self.sql.execute("create database loaded")
        postgres.run(self.cluster, "psql", "-q", "-v", "ON_ERROR_STOP=1", "--single-transaction", "loaded", data=dump)
        self.sql.execute("create database templated template original")
        backups = self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-"))
        self.fscluster("backup", "create", backups)
        self.fscluster("restore", backups, "--database", "original", "--as", "restored")
        self.fscluster("restore", backups, "--database", "original", "--table", "items", "--as", "copy")
        for name, table in (("loaded", "items"), ("templated", "items"), ("restored", "items"), ("original", "copy")):
            with self.subTest(name):
                sql = self.connect(dbname=name)
                sql.execute(f"insert into {table} values (0, 0, '{QUERY}')")
                self.assert_exact(sql, table)

    @marks.observes("plans")
    def test_split_tables_and_a_failover(self):
        self.create("spread", 1_500)
        for sql in map(self.connect, NODES):
            self.assert_cache_follows(self.cluster, sql, self.sql, "spread")
        for name in ("spread", "spread_near"):
            stored, = (table for table in self.database.stored_tables() if table.endswith(f".{name}"))
            self.database.detach(stored)
            for position, key in enumerate((b"\x81\x50", b"\x82\x02")):
                self.database.split(stored, position, base64.urlsafe_b64encode(key).decode().rstrip("="))
            self.database.spread_leaders(stored)
        for sql in map(self.connect, NODES):
            self.assert_cache_follows(self.cluster, sql, self.sql, "spread")
        victim = self.leader % 3 + 1
        for nodes in (NODES, [node for node in NODES if node != victim]):
            for sql in map(self.connect, nodes):
                self.assert_exact(sql, "spread")
                self.assert_exact(sql, "spread where kind * kind < 2", rest="limit 25", rows=25)
            if victim in nodes:
                self.cluster.kill(victim)
        self.cluster.start(victim)
        self.cluster.wait_ready()


@marks.full
class Standby(Searches, test_standby.Case):
    @marks.observes("plans")
    def test_the_standby_searches_the_index(self):
        self.passes(self.west, *self.link_options(self.east))
        with postgres.connect(self.east.cluster) as sql:
            sql.execute(f"create extension vector; create table items {COLUMNS}; create index on items {TAXICAB}")
            fill(sql, "items", range(1, 301))

        def has_all_rows():
            try:
                with postgres.connect(self.west.cluster) as sql:
                    return sql.execute("select count(*) from items").fetchone() == (300,)
            except (errors.UndefinedTable, psycopg.OperationalError):
                return False

        self.west.cluster.wait(has_all_rows, "the standby has the rows")
        with postgres.connect(self.west.cluster) as sql, postgres.connect(self.east.cluster) as primary:
            def await_write():
                rows = "select id, v::text from items order by id"
                self.west.cluster.wait(lambda: sql.execute(rows).fetchall() == primary.execute(rows).fetchall(), "the standby has the write")

            self.assert_exact(sql, "items")
            self.assert_cache_follows(self.west.cluster, sql, primary, "items", await_write)
