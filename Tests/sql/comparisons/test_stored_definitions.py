"""Tests that a stored definition means the same to every session, also across an upgrade (see stored_definitions.py)."""

import os
import unittest

import marks
import postgres
import reference
import stored_definitions as definitions
import test_upgrade
from client import Database
from connection import Connection


class Comparison:
    """Defines the same cases in PostgreSQL and in a cluster, and compares what the readers get."""

    def __init__(self, test, site, cases, settings):
        self.test, self.site = test, site
        theirs = reference.start(test.addCleanup)
        for connection in (Connection(theirs), self.connect(1)):
            test.assertEqual(definitions.define(connection, cases, settings), [])
        self.cases = cases
        self.expected = definitions.read(Connection(theirs), cases)

    def connect(self, node):
        return Connection(postgres.connection_string(self.site.cluster, node))

    def check(self):
        self.test.assertEqual(definitions.differences(definitions.read(self.connect(2), self.cases), self.expected), [])


@marks.full
class StoredDefinitions(unittest.TestCase):
    def test_every_reader_gets_the_rows_of_postgresql(self):
        Comparison(self, Database(self.addCleanup), definitions.cases(), definitions.OTHER_SETTINGS).check()


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class DefinitionsInAnUpgradeFromPreviousRelease(test_upgrade.Case):
    def test_the_definitions_of_cluster_version_2_do_not_follow_the_reader(self):
        site = self.site_at_version_2()
        with self.previous_release():
            comparison = Comparison(self, site, definitions.cases(only_upgradable=True), definitions.DEFAULT_SETTINGS)
        self.finalize_under_previous_release(site)
        self.restart(site, test_upgrade.OLD)
        comparison.check()

    def test_the_definitions_of_the_previous_release_keep_their_meaning(self):
        with self.previous_release():
            site = self.site()
            comparison = Comparison(self, site, definitions.cases(), definitions.OTHER_SETTINGS)
        self.restart(site, test_upgrade.OLD)
        comparison.check()
        self.fscluster(0, "upgrade", "finalize", "--yes", site=site, release=test_upgrade.OLD)
        comparison.check()

    def test_definitions_from_before_the_finalization_survive_a_rollback(self):
        with self.previous_release():
            site = self.site()
        self.restart(site, test_upgrade.OLD)
        comparison = Comparison(self, site, definitions.cases(), definitions.OTHER_SETTINGS)
        comparison.check()
        with self.previous_release():
            self.restart(site, test_upgrade.OLD)
            comparison.check()
