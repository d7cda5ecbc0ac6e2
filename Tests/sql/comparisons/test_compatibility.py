"""Compares the results of FileStore with those of PostgreSQL."""

import collections
import os
import unittest
from pathlib import Path

import constants
import definitions
import differential
import literals
import marks
import mutations
import postgres
import reference
import rules
import scripts
import seeds
import sqllogictest
from client import Database
from connection import Connection

SCRIPTS = sorted((Path(__file__).resolve().parents[2] / "Unit/SQLTests/Scripts").glob(os.environ.get("FS_SCRIPTS", "*") + ".sql"))
assert SCRIPTS, "the scripts of the unit tests are missing, or none matches FS_SCRIPTS"


class Scripts(unittest.TestCase):
    """The scripts query the catalog, so they need servers without the tables of other tests."""

    def check(self, settings, paths):
        self.assertTrue(paths)
        self.assertEqual(sum(scripts.run(settings, path, records=False) for path in paths), 0)

    def test_scripts_on_real_nodes(self):
        cluster = Database(self.addCleanup).cluster
        node = 1
        if constants.chosen():
            # Only a session on the leader has all the fast paths that constants can turn off. The first change creates the catalog.
            with postgres.connect(cluster) as session:
                session.execute("create table first (); drop table first")
            node = cluster.leader_of("sql.catalog")
        self.check(postgres.connection_string(cluster, node), SCRIPTS)

    def check_with_stale_catalogs(self, change):
        """The session is on a follower, where each check of the catalog travels with a request (Docs/Internals/Testing.md)."""
        switch = {"FS_TEST_STALE_CATALOG": f"{change}:{seeds.seed(1)}"}
        settings = postgres.connection_string(Database(self.addCleanup, dict.fromkeys((1, 2, 3), switch)).cluster, 2)
        self.assertEqual(sum(scripts.run(settings, path, False, allows_schema_conflicts=change == "related") for path in SCRIPTS), 0)

    @marks.full
    def test_scripts_beside_unrelated_schema_changes(self):
        self.check_with_stale_catalogs("unrelated")

    @marks.full
    def test_scripts_beside_related_schema_changes(self):
        self.check_with_stale_catalogs("related")

    @marks.full
    def test_scripts_on_postgresql(self):
        self.check(reference.start(self.addCleanup), list(filter(scripts.matches_postgresql, SCRIPTS)))


class Compatibility(unittest.TestCase):
    """Each test has its own servers, so that the tests can run side by side."""

    def setUp(self):
        self.database = Database(self.addCleanup)
        self.server = postgres.connection_string(self.database.cluster)
        self.reference = reference.start(self.addCleanup)

    def compare(self, seed, count, kernels=False):
        return differential.compare(self.server, self.reference, seed, count, [("split", self.split)], kernels)

    def test_a_thousand_random_statements(self):
        self.assertEqual(len(self.compare(seed=seeds.seed(0), count=1000)), 0)

    @marks.full
    @unittest.skipUnless(os.environ.get("SQLLOGICTEST"), "SQLLOGICTEST is not set")
    def test_sqllogictest(self):
        counts = collections.Counter()
        for path in sorted(Path(os.environ["SQLLOGICTEST"]).glob("*.test*")):
            sqllogictest.run_file(path, Connection(self.server), Connection(self.reference), counts)
        self.assertTrue(sqllogictest.is_acceptable(counts), counts)

    @marks.full
    @unittest.skipUnless(os.environ.get("POSTGRES_18"), "POSTGRES_18 is not set to the connection string of such a server")
    def test_random_statements_of_later_versions(self):
        self.assertEqual(len(differential.compare(self.server, os.environ["POSTGRES_18"], seed=seeds.seed(0), count=3000, newer=True)), 0)

    @marks.full
    def test_random_statements(self):
        problems = []
        for seed in seeds.seeds(1, 11 if os.environ.get("FS_LONG") else 2):
            problems += self.compare(seed, 10_000)
        self.assertEqual(len(problems), 0)

    @marks.full
    def test_random_statements_on_colocation_groups(self):
        """A serializable transaction reads only by requests, so every scan of several partitions reads ahead."""
        Connection(self.server).require("alter database filestore set filestore.shard_by = 'partition';"
                                        "alter database filestore set default_transaction_isolation = 'serializable'")
        self.assertEqual(len(differential.compare(self.server, self.reference, seed=seeds.seed(0), count=1000)), 0)

    @marks.full
    def test_random_statements_with_and_without_kernels(self):
        problems = []
        for seed in seeds.seeds(1, 11 if os.environ.get("FS_LONG") else 2):
            problems += self.compare(seed, 2_000, kernels=True)
        self.assertEqual(len(problems), 0)

    def test_the_optimizers_rules(self):
        self.assertEqual(len(rules.compare(self.server, self.reference, seed=seeds.seed(0), count=600, reaches_all=False)), 0)

    @marks.full
    @marks.observes("plans")
    def test_every_rule_of_the_optimizer(self):
        count = 40_000 if os.environ.get("FS_LONG") else 8_000
        self.assertEqual(len(rules.compare(self.server, self.reference, seed=seeds.seed(1), count=count)), 0)

    @marks.full
    def test_the_optimizers_rules_on_split_tables(self):
        self.assertEqual(len(rules.compare(self.server, self.reference, seed=seeds.seed(2), count=2_000, reaches_all=False, layout=self.split)), 0)

    @marks.full
    def test_printed_definitions_keep_their_meaning(self):
        problems, compared = definitions.compare(self.server, self.reference, seed=seeds.seed(1), count=3000)
        self.assertEqual(problems, [])
        self.assertGreater(compared, 1500)

    @marks.full
    def test_statements_with_other_literals(self):
        count = 5000 if os.environ.get("FS_LONG") else 400
        self.assertEqual(len(literals.compare(self.server, self.reference, seed=seeds.seed(1), count=count)), 0)

    @marks.full
    def test_damaged_statements_get_ordinary_errors(self):
        self.assertEqual(mutations.run(self.server, seed=seeds.seed(1), count=100_000 if os.environ.get("FS_LONG") else 10_000), [])

    def split(self, fill):
        """Creates the tables and indexes, and spreads each one that has rows over two shards with different leaders."""
        before = self.database.stored_tables()
        connection = fill()
        split_count = 0
        for table in self.database.stored_tables() - before:
            (key,) = self.database.client.call("GET", f"/v1/tables/{table}").json["primary_key"]
            rows = self.database.client.call("GET", f"/v1/tables/{table}/rows?columns={key}").json["rows"]
            self.database.detach(table)
            if not rows:
                continue
            self.database.split(table, 0, rows[len(rows) // 2][key].replace("+", "-").replace("/", "_").rstrip("="))
            self.database.spread_leaders(table)
            split_count += 1
        self.assertGreater(split_count, 0)
        return connection
