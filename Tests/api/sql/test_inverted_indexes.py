"""Tests inverted indexes on values with very many terms."""

import marks
import test_limits


@marks.full
class ManyIndexEntries(test_limits.NodeCase):
    def test_one_row_can_have_more_entries_than_the_node_has_locks(self):
        # The node has 65 536 locks.
        self.start(FILESTORED_MEMORY="512MiB", FILESTORED_CORES="2")
        connection = self.connect()
        connection.execute("create extension pg_trgm; set enable_seqscan = off")
        series = "from generate_series({0} + 1, {0} + 80000) g"
        kinds = {
            "int[]": ("", f"(select array_agg(g) {series})", "v @> array[{0} + 7]"),
            "jsonb": ("", f"(select jsonb_agg(g) {series})", "v @> to_jsonb(array[{0} + 7])"),
            "tsvector": ("", f"(select array_to_tsvector(array_agg(g::text)) {series})", "v @@ ({0} + 7)::text::tsquery"),
            "text": ("gin_trgm_ops", f"(select string_agg(chr(19968 + g / 400) || chr(21000 + g % 400), '') {series})",
                     "v like '%' || chr(19968 + {0} / 400) || chr(21007) || chr(19968 + {0} / 400) || '%'"),
        }
        for type, (operators, value, condition) in kinds.items():
            with self.subTest(type):
                def matches():
                    return [self.outcome(connection, f"select count(*) from t where {condition.format(start)}")[0][0] for start in (0, 100000)]

                connection.execute(f"drop table if exists t; create table t (k int primary key, v {type}); create index on t using gin (v {operators})")
                connection.execute(f"insert into t values (1, {value.format(0)})")
                self.assertEqual(matches(), [1, 0])
                connection.execute(f"update t set v = {value.format(100000)}")
                self.assertEqual(matches(), [0, 1])
                connection.execute("begin; savepoint s; delete from t; rollback to s; commit")
                self.assertEqual(matches(), [0, 1])
                connection.execute("delete from t")
                self.assertEqual(matches(), [0, 0])
