"""Statements that read only a part of a large table's bytes: ANALYZE samples pages, and a count reads a narrow index."""

import os
import unittest

import constants
import marks
import postgres
import psycopg
from cluster import Cluster, free_ports

ROWS = 30000
# Each key grows with g, or is unrelated to it.
KEYS = {"ascending": "g", "skewed": "g::bigint * g * g", "text": "'customer-' || g", "uuid": "md5(g::text)::uuid"}
# The later rows are wider, so a sample that gave each leaf the same weight would have too many of them.
COLUMNS = f"""g, case when g <= {ROWS // 2} then 'early' else 'late' end as half, g / 5 as batch, g % 100 as code,
    nullif(g % 4, 0) as optional, repeat('x', case when g <= {ROWS // 2} then 10 else 150 + g % 100 end) as filler"""


class Case(unittest.TestCase):
    """ANALYZE samples the pages of a table that has more than 64."""

    def start(self, nodes=1, *more):
        self.cluster = cluster = Cluster("large-tables", free_ports(nodes))
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        chosen = ",".join(filter(None, [constants.chosen(), "analyzed-pages=64", *more]))
        settings = {constants.VARIABLE: chosen, "FILESTORED_AUTO_ANALYZE": "off", "FILESTORED_BALANCE": "off", "FILESTORED_CORES": "1",
                    "FILESTORED_MEMORY": "1GiB"}
        cluster.settings = dict.fromkeys(range(1, nodes + 1), settings)
        cluster.start(*cluster.settings)
        cluster.wait_ready(*cluster.settings)
        self.connect()

    def connect(self, node=1):
        self.sql = postgres.connect(self.cluster, node, prepare_threshold=None)
        self.addCleanup(self.sql.close)
        self.sql.execute("set enable_result_cache = off")

    def value(self, query):
        return self.sql.execute(query).fetchone()[0]

    def plan(self, query):
        return "\n".join(line for line, in self.sql.execute(f"explain {query}"))

    def estimate(self, query):
        return self.value(f"explain (format json) {query}")[0]["Plan"]["Plan Rows"]

    def create(self, table, key="g", options="", partitions=()):
        self.sql.execute(f"create temporary table if not exists shape_{table} as select {key} as k, {COLUMNS} from generate_series(1, 0) g")
        self.sql.execute(f"create table {table} (like shape_{table}, primary key (k)) {options}")
        for number, bounds in enumerate(partitions):
            self.sql.execute(f"create table {table}_{number} partition of {table} for values {bounds}")
        self.sql.execute(f"insert into {table} select {key}, {COLUMNS} from generate_series(1, {ROWS}) g")

    def analyze(self, table):
        self.sql.execute(f"analyze {table}")
        return self.estimate(f"select * from {table}")

    def analyze_by_sampling(self, table):
        """Only a sample can miss the number of rows. A table is read completely until its last load has been resolved."""
        rows = self.value(f"select count(*) from {table}")
        self.cluster.wait(lambda: self.analyze(table) != rows, f"ANALYZE samples the pages of {table}")

    def check_statistics(self, table):
        """Compares the estimates with the truth. Each tolerance is several times the error of a sample of 10,000 rows."""
        self.analyze_by_sampling(table)
        rows = self.value(f"select count(*) from {table}")
        conditions = ["true", "half = 'early'", "half = 'late'", "optional is null", f"g <= {ROWS // 10}", f"g > {ROWS * 2 // 3}"]
        for condition in conditions:
            query = f"select * from {table} where {condition}"
            self.assertAlmostEqual(self.estimate(query), self.value(f"select count(*) from ({query}) s"), delta=0.1 * rows, msg=query)
        for column in ("g", "batch", "code", "half"):
            query = f"select {column} from {table} group by 1"
            ratio = self.estimate(query) / self.value(f"select count(*) from ({query}) s")
            self.assertTrue(0.7 < ratio < 1.4, f"{query}: {ratio}")


@marks.observes("plans")
class Samples(Case):
    @marks.full
    def test_the_statistics_are_good_for_each_kind_of_key(self):
        self.start()
        for name, key in KEYS.items():
            with self.subTest(name):
                self.create(f"by_{name}", key)
                self.check_statistics(f"by_{name}")

    def test_the_statistics_are_good_for_hashed_and_partitioned_tables(self):
        self.start()
        self.create("hashed", options="with (partition = hash, shards = 3)")
        self.check_statistics("hashed")
        bounds = ["from (0) to (100)", "from (100) to (20000)", "from (20000) to (90000)", "from (90000) to (maxvalue)"]
        self.create("parted", options="partition by range (k)", partitions=bounds)
        self.check_statistics("parted")
        self.assertEqual(self.estimate("select * from parted_0"), 99)

    @marks.full
    def test_deleted_rows_and_the_chunks_of_large_values_do_not_count(self):
        self.start()
        self.create("t")
        self.sql.execute("""update t set filler = (select string_agg(md5(g || '-' || n), '') from generate_series(1, 4000) n)
                            where g % 1000 = 1""")
        self.sql.execute("delete from t where g between 5000 and 10000")
        self.check_statistics("t")

    def test_values_outside_their_rows_do_not_sort_first(self):
        self.start()
        self.sql.execute("create table t (id int primary key, body text)")
        self.sql.execute("insert into t select g, chr(97 + g % 26) || repeat('x', 3000) from generate_series(1, 1000) g; analyze t")
        self.assertGreater(self.estimate("select * from t where body >= 'a'"), 300)

    def test_rows_that_are_not_committed_count_only_for_their_transaction(self):
        self.start()
        self.create("t")
        self.analyze_by_sampling("t")
        writer = self.sql
        writer.execute(f"begin; insert into t (k) select g from generate_series({ROWS + 1}, {ROWS + 500}) g")
        self.connect()
        self.assertAlmostEqual(self.analyze("t"), ROWS, delta=0.1 * ROWS)
        self.sql = writer
        self.assertEqual(self.analyze("t"), ROWS + 500)

    @marks.full
    def test_a_follower_samples_too(self):
        self.start(3)
        self.create("t")
        for node in (1, 2, 3):
            self.connect(node)
            self.check_statistics("t")


@marks.observes("plans")
class Counts(Case):
    """Every table that has statistics counts as large."""

    COUNT = "select count(*) from t"
    INDEXED = "Index Only Scan using by_customer"

    def start(self, nodes=1):
        super().start(nodes, "large-table-bytes=1")

    def fill(self, table):
        """Inserts 300 rows. Each customer from 1 to 9 has 30, and the others have none."""
        self.sql.execute(f"insert into {table} select g, nullif(g % 10, 0), repeat(chr(97 + g % 3), 180) from generate_series(1, 300) g")
        self.sql.execute(f"create index by_customer on {table} (customer)")
        self.sql.execute(f"analyze {table}")

    def create_indexed(self):
        self.sql.execute("create table t (id int primary key, customer int, note text)")
        self.fill("t")
        self.assertIn(self.INDEXED, self.plan(self.COUNT))

    def test_an_index_that_includes_large_values_is_not_counted(self):
        self.start()
        self.sql.execute("create table t (id int primary key, customer int, note text, body text)")
        self.sql.execute("insert into t select g, g, repeat('n', 300), repeat('b', 3000) from generate_series(1, 300) g")
        self.sql.execute("create index wide on t (customer) include (body); analyze t")
        self.assertIn("Seq Scan", self.plan(self.COUNT))

    def test_policies_hide_entries_as_they_hide_rows(self):
        self.start()
        self.create_indexed()
        self.sql.execute("create role reader; grant select on t to reader; alter table t enable row level security")
        self.sql.execute("create policy visible on t using (true)")
        for condition, scan, rows in ("customer % 2 = 0", self.INDEXED, 120), ("id % 2 = 0", self.INDEXED, 150), ("note < 'b'", "Seq Scan", 100):
            with self.subTest(condition):
                self.sql.execute(f"reset role; alter policy visible on t using ({condition})")
                self.sql.execute("set role reader")
                self.assertIn(scan, self.plan(self.COUNT))
                self.assertEqual(self.value(self.COUNT), rows)

    def test_each_partition_is_counted_in_its_part_of_the_index(self):
        self.start()
        self.sql.execute("""
            create table t (id int primary key, customer int, note text) partition by range (id);
            create table low partition of t for values from (1) to (101);
            create table others partition of t default;
            create table reordered (note text, customer int, id int not null);
            alter table t attach partition reordered for values from (101) to (151)""")
        self.fill("t")
        self.assertIn("Index Only Scan", self.plan(self.COUNT))
        self.assertNotIn("Seq Scan", self.plan(self.COUNT))
        self.sql.execute("update t set id = id + 1000 where id <= 20")
        self.assertEqual(self.sql.execute("select count(*), count(customer), sum(id) from t").fetchone(), (300, 270, 65150))

        reader = self.enterContext(postgres.connect(self.cluster, prepare_threshold=None))
        self.sql.execute("create table late (like t); insert into late (id) values (-1), (-2)")
        self.sql.execute("alter table t attach partition late for values from (-10) to (0)")
        self.sql.execute("alter table t detach partition reordered")
        self.assertEqual(reader.execute(self.COUNT).fetchone(), (252,))

    def test_the_past_is_counted_only_in_the_indexes_of_its_time(self):
        self.start()
        self.create_indexed()
        self.sql.execute("delete from t where id <= 10")
        commit = self.value("select fs_last_commit()")
        self.sql.execute("delete from t where id <= 50; update t set customer = 11 where id > 200")
        self.sql.execute("create index newer on t (id)")
        self.assertEqual(self.value(self.COUNT), 250)
        self.assertEqual(self.value(f"select count(*) from fs_as_of(null::t, {commit})"), 290)
        self.sql.execute(f"set filestore.as_of = '@{commit}'")
        selective = f"{self.COUNT} where customer = 1"
        self.assertIn(self.INDEXED, self.plan(selective))
        self.assertEqual(self.value(selective), 29)
        self.assertEqual(self.value(self.COUNT), 290)

    def test_a_count_of_the_past_needs_no_index(self):
        """The old storage of a rebuilt index can be removed while the table still has the rows of that time."""
        self.start()
        self.create_indexed()
        self.sql.execute("delete from t where id <= 10")
        commit = self.value("select fs_last_commit()")
        self.sql.execute("reindex index by_customer")
        self.sql.execute(f"set filestore.as_of = '@{commit}'")
        self.assertIn("Seq Scan", self.plan(self.COUNT))
        self.assertEqual(self.value(self.COUNT), 290)
        self.sql.execute("reset filestore.as_of")
        self.assertIn(self.INDEXED, self.plan(self.COUNT))

    def test_a_serializable_count_conflicts_with_insertions_and_deletions(self):
        self.start()
        self.create_indexed()
        other = self.enterContext(postgres.connect(self.cluster, prepare_threshold=None))
        for change in "insert into t (id) values (1000 + {})", "delete from t where id = {}":
            with self.subTest(change):
                for session in self.sql, other:
                    session.execute("begin isolation level serializable")
                    session.execute(self.COUNT)
                self.sql.execute(f"{change.format(1)}; commit")
                with self.assertRaises(psycopg.errors.SerializationFailure):
                    other.execute(f"{change.format(2)}; commit")
                other.execute("rollback")
        self.assertEqual(self.value(self.COUNT), 300)

    def test_each_node_counts_the_latest_entries(self):
        self.start(3)
        self.create_indexed()
        writer = self.sql
        for node in (1, 2, 3):
            self.connect(node)
            self.cluster.wait(lambda: self.INDEXED in self.plan(self.COUNT), "the node has the statistics")
            writer.execute(f"delete from t where id = {node}")
            self.assertEqual(self.value(self.COUNT), 300 - node)
            with self.sql.transaction(force_rollback=True):
                self.sql.execute("insert into t (id) values (0); update t set customer = 11 where id = 100")
                self.assertEqual(self.value(self.COUNT), 301 - node)


@marks.observes("plans", "storage")
class PagesRead(Case):
    def setUp(self):
        """Creates a table of about 2,700 leaves. With its 320 columns, the sample has 500 rows."""
        # Frequent checkpoints leave little log, whose replay would fill the cache.
        self.start(1, "checkpoint-log-bytes=1048576")
        spare = ", ".join(f"c{number} int" for number in range(316))
        self.sql.execute(f"create table t (id int primary key, customer int, token uuid, note text, {spare})")
        self.sql.execute("""insert into t (id, customer, token, note)
                            select g, nullif(g % 1000, 0), md5(g::text)::uuid, repeat('x', 1000 + g % 50) from generate_series(1, 40000) g""")
        self.sql.execute("create index by_token on t (token); create index by_customer on t (customer)")

    def take_checkpoint(self):
        """Resolving a load has little log, but its replay would read many pages. The first checkpoint to end may have begun before it."""
        wanted = self.cluster.metric(1, "filestore_checkpoints_total") + 2
        self.sql.execute("create table filler (note text)")

        def write_log():
            self.sql.execute("insert into filler select repeat('x', 1000) from generate_series(1, 100)")
            return self.cluster.metric(1, "filestore_checkpoints_total") >= wanted

        self.cluster.wait(write_log, "two checkpoints have ended")

    def pages_read(self, statement):
        """Runs a statement with an empty cache."""
        self.sql.close()
        self.cluster.stop(1)
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.connect()
        before = self.cluster.metric(1, "filestore_page_misses_total")
        self.sql.execute(statement)
        return self.cluster.metric(1, "filestore_page_misses_total") - before

    def test_analyze_and_a_count_read_a_small_part_of_the_pages(self):
        self.assertIn("Seq Scan", self.plan("select count(*) from t"), "nothing is known about the table yet")
        self.analyze_by_sampling("t")
        self.take_checkpoint()
        whole = self.pages_read("select count(note) from t")
        self.assertGreater(whole, 2000)
        self.assertLess(self.pages_read("analyze t"), whole / 3)
        self.assertLess(self.pages_read("select count(*) from t"), whole / 8)

        plan = self.plan("select count(*) from t")
        self.assertIn("Index Only Scan using by_customer", plan)
        self.assertIn("Shard Aggregate", plan)
        self.assertIn("Index Only Scan using by_token", self.plan("select count(distinct token) from t"))
        self.assertIn("Seq Scan", self.plan("select count(note) from t"))
        self.assertEqual(self.sql.execute("select count(*), count(customer) from t").fetchone(), (40000, 39960))
        with self.sql.transaction(force_rollback=True):
            self.sql.execute("delete from t where id <= 10; insert into t (id) values (0)")
            self.assertEqual(self.value("select count(*) from t"), 39991)
        self.check_unsuitable_indexes()

    def check_unsuitable_indexes(self):
        reader = postgres.connect(self.cluster, prepare_threshold=None)
        self.addCleanup(reader.close)
        self.sql.execute("drop index by_token, by_customer")
        self.sql.execute("create index on t (customer) where customer < 5; create index on t using hash (customer)")
        self.assertIn("Seq Scan", self.plan("select count(*) from t"))
        reader.execute("begin isolation level repeatable read; select from t where id = 1")
        self.sql.execute("delete from t where id <= 10")
        self.sql.execute("create index newer on t (customer)")
        self.assertEqual(reader.execute("select count(*) from t").fetchone(), (40000,), "the index is newer than the snapshot")
        self.assertIn("Index Only Scan using newer", self.plan("select count(*) from t"))
        self.assertEqual(self.value("select count(*) from t"), 39990)
