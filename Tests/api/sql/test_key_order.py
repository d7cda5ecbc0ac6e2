"""A large change of a table that exceeds the page cache reads each page about once (Decision 0283)."""

import marks
import test_limits

PAGE = 16 << 10
ROWS = 48_000
PAD_BYTES = 900


@marks.full
class PagesRead(test_limits.NodeCase):
    def setUp(self):
        self.start(FILESTORED_CORES="1", FILESTORED_MEMORY="128MiB", FILESTORED_AUTO_ANALYZE="off")
        self.sql = self.connect()
        # The included column makes the indexes as large as the table. The order of each is unrelated to that of the others.
        self.sql.execute(f"""
            create table t (id int primary key, a text, b text, pad text);
            insert into t select g, md5('a' || g), md5('b' || g), repeat('x', {PAD_BYTES}) from generate_series(1, {ROWS}) g""")
        self.sql.execute("create unique index on t (a) include (pad)")
        self.sql.execute("create unique index on t (b) include (pad)")
        self.await_resolution(self.sql.execute("select max(b) from t").fetchone()[0])
        self.pages = 3 * ROWS // (PAGE // (PAD_BYTES + 150))
        self.assertGreater(self.pages * PAGE, 3 * self.cluster.metric(1, 'filestore_memory_budget_part_bytes{part="pages"}'))

    def await_resolution(self, last_key):
        """A lock waits for its key's intent, and the last key of the last index is resolved last."""
        with self.sql.transaction(force_rollback=True):
            self.outcome(self.sql, f"insert into t values (0, '', '{last_key}')")

    def check(self, statement, condition):
        """Counts the pages that a statement and the resolution of its intents read."""
        last_key = self.sql.execute(f"select max(b) from t where {condition}").fetchone()[0]
        before = self.cluster.metric(1, "filestore_pages_read_total")
        count = self.sql.execute(f"{statement} where {condition}").rowcount
        self.await_resolution(last_key)
        pages = self.cluster.metric(1, "filestore_pages_read_total") - before
        counts = f"{statement} where {condition}: {count} rows, {pages:.0f} pages read, about {self.pages} pages of data"
        print(counts)
        self.assertGreater(count, ROWS // 5, counts)
        # The rows are read by the statement and by the resolution. So are the intents, and a new unique key is checked.
        self.assertLess(pages, 2 * self.pages, counts)

    def test_deletes_by_the_primary_key_and_through_an_index(self):
        with self.subTest("in the order of the table"):
            self.check("delete from t", f"id <= {ROWS // 3}")
        with self.subTest("in the order of an index"):
            self.sql.execute("set enable_seqscan = off")
            self.check("delete from t", "a < '8'")


@marks.full
class TemporaryFiles(test_limits.NodeCase):
    @marks.observes("plans", "execution")
    def test_entries_that_exceed_the_memory_are_spilled_or_sent_early(self):
        self.start(FILESTORED_CORES="1", FILESTORED_MEMORY="128MiB", FILESTORED_AUTO_ANALYZE="off")
        sql, rows = self.connect(), 6000
        sql.execute(f"""
            create table t (id int primary key, code int, pad text); create unique index on t (code) include (pad);
            insert into t select g, -g, repeat('x', 2 * {PAD_BYTES}) from generate_series(1, {rows}) g; set enable_seqscan = off""")
        for step, limit in enumerate(("-1", "64kB"), 1):
            with self.subTest(temp_file_limit=limit):
                sql.execute(f"set temp_file_limit = '{limit}'")
                # Each row takes the key that the previous one has released.
                plan = sql.execute("explain (analyze, buffers) update t set code = code + 1 where id > 0").fetchall()
                self.assertEqual("temp read" in str(plan), limit == "-1", plan)
                self.assertEqual(self.outcome(sql, f"update t set code = case id when {rows} then 9 + {step} else code + 10 end where id > 0"), "23505")
                found = sql.execute(f"select count(*), count(*) filter (where code = {step} - id) from t where code < 99").fetchone()
                self.assertEqual(found, (rows, rows))
