"""Materialized views and pg_stat_statements in a cluster. Tests/Unit/SQLTests/Scripts/view-*.sql have their statements."""

import psycopg

import marks
import postgres
from client import Problem
from test_restore import RestoreCase

TOTALS = """
    create table sales (k int, v int); insert into sales values (1, 10);
    create materialized view totals as select k, sum(v) from sales group by k; create unique index on totals (k)"""


@marks.full
class Views(RestoreCase):
    def test_readers_see_the_old_rows_until_a_refresh_commits(self):
        writer, reader, old = self.new_database("refreshed", TOTALS), self.connect("refreshed", node=2), self.connect("refreshed")
        old.execute("begin isolation level repeatable read; table sales")
        for total, mode in (10, ""), (11, "concurrently"):
            writer.execute(f"begin; insert into sales values (1, 1); refresh materialized view {mode} totals")
            self.assertEqual(reader.execute("table totals", prepare=True).fetchall(), [(1, total)])
            writer.execute("commit")
            self.assertEqual(reader.execute("table totals", prepare=True).fetchall(), [(1, total + 1)])
        self.assertEqual(old.execute("table totals").fetchall(), [(1, 10)])
        writer.execute("refresh materialized view totals with no data")
        self.assertRaises(psycopg.errors.ObjectNotInPrerequisiteState, reader.execute, "table totals", prepare=True)
        writer.execute("refresh materialized view totals")
        self.assertEqual(reader.execute("table totals", prepare=True).fetchall(), [(1, 12)])

    def test_the_row_api_does_not_see_a_materialized_view(self):
        self.new_database("hidden", TOTALS)
        client = self.client.using({"fs-database": "hidden"})
        for method, path in ("GET", "/rows"), ("DELETE", "/rows/1"), ("DELETE", "?confirm=totals"):
            self.assertRaisesRegex(Problem, "table-not-found", client.call, method, "/v1/tables/totals" + path)

    def test_dumps_and_restores_keep_the_definitions(self):
        self.new_database("kept", TOTALS + """;
            create extension citext; create extension pg_stat_statements;
            create type person as (name citext, age int); create table people of person (age with options not null);
            create view anns with (security_barrier) as select * from people where name = 'ann' with local check option;
            alter view anns alter age set default 7""")
        definitions = self.definitions("kept")
        self.assertIn("OPERATOR(public.=)", "".join(definitions))
        self.new_database("loaded", "\n".join(definitions))
        self.create()
        self.restore("--database kept --as restored")
        for name in "loaded", "restored":
            self.assertEqual(self.definitions(name), definitions)
        restored = self.connect("restored")
        self.assertEqual(restored.execute("table totals").fetchall(), [(1, 10)])
        restored.execute("update sales set v = 3; refresh materialized view totals")
        self.assertEqual(restored.execute("table totals").fetchall(), [(1, 3)])

    def test_pg_stat_statements_adds_up_all_nodes(self):
        first, second = self.new_database("counted", "create extension pg_stat_statements"), self.connect("counted", node=2)
        first.execute("select generate_series(1, 2) as probe")
        second.execute("select generate_series(1, 3) as probe")
        query = "select calls, rows, userid::regrole::text, total_exec_time > 0 from pg_stat_statements where query like '%as probe'"
        self.assertEqual(second.execute(query).fetchall(), [(2, 5, "admin", True)])
        first.execute("create role onlooker login")
        first = postgres.connect(self.database.cluster, dbname="counted", user="onlooker", password=self.database.cluster.make_token("onlooker"))
        self.addCleanup(first.close)
        self.assertEqual(first.execute(query).fetchall(), [])
        self.assertRaises(psycopg.errors.InsufficientPrivilege, first.execute, "select pg_stat_statements_reset()")
        second.execute("select pg_stat_statements_reset()")
        self.assertEqual(second.execute(query).fetchall(), [])
        self.assertRaises(psycopg.errors.DependentObjectsStillExist, second.execute, "drop view pg_stat_statements")
        second.execute("drop extension pg_stat_statements")
        self.assertRaises(psycopg.errors.UndefinedTable, second.execute, query)
