"""Tests `fscluster sizes` and the view `fs_sizes` (Docs/Operating/Sizes.md). test_old_storage.py tests the conversion of old data."""

import json
import os
import shlex
import subprocess
import unittest

import marks
import postgres
from client import Database
from cluster import FSCLUSTER

PAGE = 16_384
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("FS_")}


@marks.observes("storage")
class Sizes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster))

    def run_fscluster(self, *arguments, code=0, user=None):
        place = ["--directory", self.cluster.path]
        if user:
            place = ["--endpoints", self.cluster.url(1, ""), "--ca", f"{self.cluster.path}/ca/nodes.pem", "--token", self.cluster.make_token(user)]
        done = subprocess.run([FSCLUSTER, *arguments, *place], env=ENVIRONMENT, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout

    def report(self, table, user=None):
        """Returns the table and its indexes by name, and the advised rebuilds."""
        report = json.loads(self.run_fscluster("sizes", "--json", "--table", table, user=user))
        return {one["name"]: one for one in report["relations"]}, report["rebuilds"]

    def value(self, query):
        return self.sql.execute(query).fetchone()[0]

    def wait(self, condition, what):
        """The rows of a large transaction reach their pages shortly after its commit."""
        self.cluster.wait(condition, what, pause=0.2)

    def test_partitions_are_added_up_and_the_functions_agree(self):
        self.sql.execute("""
            create table parts (id int primary key, label text) partition by range (id);
            create table low partition of parts for values from (0) to (1000);
            create table high partition of parts default;
            create index by_label on parts (label);
            create index only_low on low (length(label));
            insert into parts select g, repeat('x', 200) || g from generate_series(1, 2000) g""")

        def agrees():
            relations, _ = self.report("parts")
            expected = {name: self.value(f"select sum(pg_relation_size(relid)) from pg_partition_tree('{name}')") for name in ("parts", "by_label")}
            expected["only_low"] = self.value("select pg_relation_size('only_low')")
            return {name: one["bytes"] for name, one in relations.items()} == expected and expected["parts"] > 2000 * 200 and all(expected.values())

        self.wait(agrees, "the command and the functions agree")
        relations, rebuilds = self.report("parts")
        self.assertEqual([(one["name"], one["kind"], one["partitions"]) for one in relations.values()],
                         [("parts", "table", 2), ("by_label", "index", 2), ("only_low", "index", 0)])
        self.assertLess(relations["parts"]["bytes"], 3 * 2000 * 250)
        self.assertEqual([one["bytes"] % PAGE for one in relations.values()], [0, 0, 0])
        self.assertEqual(([one["saving"] for one in relations.values()], rebuilds), ([0, 0, 0], []))

        text = self.run_fscluster("sizes")
        self.assertRegex(text, r"filestore +public\.parts +2 +[\d.]+ [KM]iB\nfilestore +by_label ")
        self.assertNotIn("sql.", text)
        self.run_fscluster("sizes", "--table", "low", code=4)
        self.run_fscluster("sizes", "--database", "missing", code=4)

    def test_the_advised_command_frees_a_dropped_column_and_the_advice_ends(self):
        self.sql.execute("""
            create table "it's; odd" (id int primary key, kept text, gone text);
            insert into "it's; odd" select g, repeat('k', 100), repeat('g', 900) from generate_series(1, 1000) g;
            alter table "it's; odd" drop gone""")
        self.wait(lambda: self.report("it's; odd")[0]["it's; odd"]["bytes"] > 1_000_000, "the rows are in their pages")
        relations, [rebuild] = self.report("it's; odd")
        before = relations["it's; odd"]
        self.assertTrue(0.7 < before["saving"] / before["bytes"] < 0.95, before)
        self.assertIn(rebuild["command"], self.run_fscluster("sizes"))

        self.run_fscluster(*shlex.split(rebuild["command"])[1:])
        self.wait(lambda: self.report("it's; odd")[0]["it's; odd"]["bytes"] > 100_000, "the copy is in its pages")
        relations, rebuilds = self.report("it's; odd")
        after = relations["it's; odd"]
        self.assertEqual((after["saving"], rebuilds), (0, []))
        self.assertLess(after["bytes"], 0.4 * before["bytes"])

    def test_a_hashed_table_gets_no_advice_to_move_its_medium_values(self):
        self.sql.execute("""create table hashed (id int primary key, body text) with (partition = hash, shards = 2);
                            insert into hashed select g, repeat('x', 8000) from generate_series(1, 300) g""")
        self.addCleanup(self.sql.execute, "drop table hashed")
        self.wait(lambda: self.report("hashed")[0]["hashed"]["bytes"] > 2_000_000, "the rows are in their pages")
        self.assertEqual(self.report("hashed")[1], [])

    def test_an_old_snapshot_sees_the_size_of_a_table_whose_type_has_become_wider(self):
        self.sql.execute("""create table widened (id int primary key, n int, pad text);
                            insert into widened select g, 1, repeat('p', 200) from generate_series(1, 2000) g""")
        self.addCleanup(self.sql.execute, "drop table widened")
        with postgres.connect(self.cluster) as reader:
            reader.execute("begin isolation level repeatable read; select count(*) from pg_class")
            self.sql.execute("alter table widened alter n type bigint")
            self.sql.execute("update widened set n = 5000000000")
            self.assertEqual(reader.execute("select count(saving) from fs_sizes where name = 'widened'").fetchone(), (1,))

    def test_only_a_maintainer_gets_a_saving_and_no_function_runs(self):
        self.sql.execute("""
            create role keeper login; create role stranger login;
            create table guarded (id int primary key, gone text);
            create function doubled(n int) returns int language plpgsql immutable as 'begin return 2 * n; end';
            create index by_doubled on guarded (doubled(id));
            insert into guarded select g, repeat('g', 500) from generate_series(1, 3000) g;
            alter table guarded drop gone;
            alter table guarded owner to keeper;
            create or replace function doubled(n int) returns int language plpgsql immutable as 'begin raise exception ''called''; end'""")
        self.addCleanup(self.sql.execute, "drop table guarded")
        self.wait(lambda: self.report("guarded")[1], "a rebuild is advised")
        self.assertGreater(self.report("guarded", user="keeper")[0]["guarded"]["saving"], 0)
        relations, rebuilds = self.report("guarded", user="stranger")
        self.assertGreater(relations["guarded"]["bytes"], 0)
        self.assertEqual(([one.get("saving") for one in relations.values()], rebuilds), ([None, None], []))
