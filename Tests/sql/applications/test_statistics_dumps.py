"""Runs the options for statistics of pg_dump 18 and vacuumdb 18."""

import json
import os
import re
import unittest
from unittest import mock

import postgres
import psycopg
import reference
from cluster import Cluster, free_ports
from test_tools import Server

SCHEMA = """
    create table item (id int primary key, kind text, tags int[], span int4range);
    create index on item (lower(kind));
    create statistics on (id % 3) from item;
    create statistics on id, kind from item;
    create table event (id int) partition by range (id);
    create table all_events partition of event default;
    insert into item select n, case when n % 10 > 0 then 'Common' else 'Rare' || n % 100 end, array[n % 2], int4range(n, n + 5)
    from generate_series(1, 3000) n;
    insert into event select generate_series(1, 200);
    create materialized view kinds as select distinct kind from item"""
COLUMNS = """select tablename, attname, inherited, null_frac, avg_width, n_distinct from pg_stats where schemaname = 'public' order by 1, 2;
    select relname, reltuples from pg_class where relnamespace = 'public'::regnamespace and relkind in ('r', 'p', 'm') order by 1"""


class StatisticsDumps(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        programs = reference.programs_of(18)
        cls.enterClassContext(mock.patch.dict(os.environ, PATH=f"{programs}:{os.environ['PATH']}"))
        cls.cluster = Cluster("statistics-dumps", ports=free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {1: {"FILESTORED_AUTO_ANALYZE": "off"}}
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)
        cls.home = Server(postgres.settings(cls.cluster))
        cls.original = Server(psycopg.conninfo.conninfo_to_dict(reference.start(cls.addClassCleanup, free_ports(1)[0], programs=programs)))

    def copy_without_rows(self, source, name):
        source.psql(SCHEMA + "; analyze")
        copy = self.home.create(name)
        copy.psql(source.run("pg_dump", "--no-data", "--statistics"))
        self.assertEqual(copy.psql(COLUMNS), source.psql(COLUMNS))
        return copy

    def test_a_dump_of_postgresql_gives_the_planner_its_statistics(self):
        copy = self.copy_without_rows(self.original, "planned")
        for condition, rows in {"true": 3000, "kind = 'Common'": 2700, "lower(kind) = 'rare10'": 30, "id < 600": 600, "tags = '{1}'": 1500}.items():
            plan = json.loads(copy.run("psql", "-XAtc", f"explain (format json) select from item where {condition}"))
            self.assertAlmostEqual(plan[0]["Plan"]["Plan Rows"] / rows, 1, delta=0.1, msg=condition)

    def test_a_dump_of_filestore_keeps_its_statistics(self):
        self.copy_without_rows(self.home.create("dumped"), "loaded")

    def test_vacuumdb_analyzes_only_the_tables_without_statistics(self):
        database = self.home.create("staged")
        database.psql(SCHEMA)

        def analyzed():
            output = database.run("vacuumdb", "--echo", "--analyze-in-stages", "--missing-stats-only")
            return set(re.findall(r"ANALYZE public\.(\w+)", output))

        self.assertEqual(analyzed(), {"item", "all_events", "kinds"})
        self.assertEqual(analyzed(), set())
        database.psql("select pg_clear_attribute_stats('public', 'item', 'kind', false)")
        self.assertEqual(analyzed(), {"item"})
