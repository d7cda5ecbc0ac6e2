"""Compares the extensions ltree and intarray with PostgreSQL's. The scripts ltree.sql and intarray.sql have their special cases."""

import random
import unittest

import extension_forms as forms
import marks
import postgres
import psycopg
import reference
import seeds
import test_tools
from client import Database
from connection import Connection

EXTENSIONS = "create extension ltree; create extension intarray"
DUMPED = EXTENSIONS + """;
    create table topic (path ltree primary key check ('x' || path ~ '*{1,9}'), rule lquery default 'a.*', words ltxtquery, tags int[] check (tags <@ '{1,2}'));
    create index on topic using gist (path);
    create index on topic using gin (tags gin__int_ops) where tags @@ '1';
    create view tagged as select path, tags + 3 as more from topic where tags && '{2}' and path <@ 'a';
    insert into topic values ('a.b', default, 'a & !b*', '{2}')"""


class PathsAndSets(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster
        cls.reference = reference.start(cls.addClassCleanup)
        cls.ours, cls.theirs = Connection(postgres.connection_string(cls.cluster)), Connection(cls.reference)
        for server in cls.ours, cls.theirs:
            server.require(EXTENSIONS)

    def compare(self, statement):
        ours, theirs = (server.run(statement) for server in (self.ours, self.theirs))
        self.assertEqual((ours.state, ours.rows), (theirs.state, theirs.rows), statement)
        return theirs.rows

    def test_random_expressions(self):
        generator = random.Random(seeds.seed(1))
        for form in forms.forms(forms.EXPRESSIONS):
            for _ in range(20):
                self.compare(f"select {forms.fill(generator, form)}")

    @marks.observes("plans")
    def test_indexes_find_the_rows_that_postgresql_finds_without_them(self):
        generator = random.Random(seeds.seed(2))
        self.ours.require("set enable_seqscan = off")
        self.addCleanup(self.ours.require, "reset enable_seqscan")
        for type, index in ("ltree", "gist (v)"), ("ltree[]", "gist (v)"), ("int4[]", "gist (v)"), ("int4[]", "gin (v gin__int_ops)"):
            values = ", ".join(f"({number}, {forms.literal(generator, type)})" for number in range(150))
            for server in self.ours, self.theirs:
                server.require(f"drop table if exists t; create table t (k int, v {type}); insert into t values (-1, null), {values}")
            self.ours.require(f"create index searched on t using {index}")
            self.compare(f"update t set v = {forms.literal(generator, type)} where k % 50 = 0")
            for form in forms.forms(forms.CONDITIONS[type]):
                with self.subTest(type=type, index=index, form=form):
                    queries = [f"select k from t where {forms.fill(generator, form)} order by k" for _ in range(20)]
                    self.assertTrue(any([self.compare(query) for query in queries]), "no condition has matched a row")
                    self.assertIn("searched", str(self.ours.require(f"explain {queries[0]}").rows))

    @marks.observes("plans", "execution")
    def test_a_search_reads_only_the_rows_that_it_needs(self):
        self.ours.require("""
            create table reply (path ltree, tags int[]);
            insert into reply select ('0.' || n / 10 || '.r' || n)::ltree, array[0, n] from generate_series(1, 1000) n;
            create index on reply using gist (path); create index on reply using gin (tags gin__int_ops); analyze reply""")
        for condition in "path <@ '0.70'", "path @> '0.70.r700.1'", "path ~ '*.r70*'", "path @ 'R700@'", "tags @@ '0 & (7 | 8)'":
            plan = str(self.ours.require(f"explain (analyze, costs off, timing off) select from reply where {condition}").rows)
            self.assertRegex(plan, "reply_(path|tags)_idx")
            self.assertNotRegex(plan, r"Rows Removed by Filter: \d\d")

    def test_a_match_does_not_backtrack_and_can_be_cancelled(self):
        def match(labels, stars):
            return self.ours.run(f"select (repeat('a.', {labels}) || 'a')::ltree ~ (repeat('*.a.', {stars}) || 'b')::lquery")

        self.addCleanup(self.ours.require, "reset statement_timeout")
        self.assertEqual(match(200, 100).rows, (("f",),))
        self.ours.require("set statement_timeout = '500ms'")
        self.assertEqual(match(65000, 30000).state, "57014")

    def test_a_query_can_be_deeper_than_the_stack(self):
        self.assertEqual(self.ours.require("select '{1}'::int[] @@ (repeat('!(', 100001) || '2' || repeat(')', 100001))::query_int").rows, (("t",),))

    def test_dumps_pass_between_the_servers(self):
        theirs = test_tools.Server(psycopg.conninfo.conninfo_to_dict(self.reference))
        ours = test_tools.Server(postgres.settings(self.cluster))
        original, loaded, returned = theirs.create("original"), ours.create("loaded"), theirs.create("returned")
        original.psql(DUMPED)
        loaded.psql(original.run("pg_dump"))
        returned.psql(loaded.run("pg_dump"))
        self.assertEqual(returned.run("pg_dump"), original.run("pg_dump"))
