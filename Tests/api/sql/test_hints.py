"""Hints in a cluster. Tests/Unit/SQLTests/HintTests.swift has their rules."""

import marks
import postgres
from test_restore import RestoreCase

QUERY = "select id from jobs where state = 'new' order by at limit 1"
JOBS = """
    create extension pg_hint_plan;
    create table jobs (id int primary key, state text, at int); create index by_state on jobs (state); create index by_time on jobs (at);
    insert into jobs select g, case when g > 6000 then 'new' else 'done' end, g from generate_series(1, 6500) g; analyze jobs"""
STATISTICS = "from fs_statement_statistics where query like 'select id from jobs where%'"


@marks.full
class Hints(RestoreCase):
    def test_a_stored_hint_changes_the_cached_plans_of_other_nodes_and_is_dumped(self):
        def plan(session):
            return "\n".join(line for (line,) in session.execute(f"explain {QUERY}"))

        def run():
            self.assertEqual(reader.execute(QUERY, prepare=True).fetchall(), [(6001,)])
            return owner.execute(f"select plan_changes {STATISTICS}").fetchall()

        owner, reader = self.new_database("pinned", JOBS), self.connect("pinned", node=2)
        self.assertEqual(run(), [(0,)])
        self.assertIn("using by_time", plan(reader))
        owner.execute(f"insert into hint_plan.hints (query_id, hints) select fingerprint, 'IndexScan(jobs by_state)' {STATISTICS}")
        self.assertEqual(run(), [(1,)])
        self.assertIn("using by_state", plan(reader))

        dump = postgres.run(self.database.cluster, "pg_dump", "--rows-per-insert=10000", "pinned")
        loaded = self.new_database("pinned_copy", "\n".join(line for line in dump.splitlines() if not line.startswith("\\")))
        loaded.execute("reset search_path")
        self.assertIn("Hints Used: IndexScan(jobs by_state)", plan(loaded))

        owner.execute("delete from hint_plan.hints")
        self.assertEqual(run(), [(2,)])
