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

    def check(self, readers=definitions.READERS):
        self.test.assertEqual(definitions.differences(definitions.read(self.connect(2), self.cases, readers), self.expected), [])


@marks.full
class StoredDefinitions(unittest.TestCase):
    def test_every_reader_gets_the_rows_of_postgresql(self):
        Comparison(self, Database(self.addCleanup), definitions.cases(), definitions.OTHER_SETTINGS).check()


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class DefinitionsInAnUpgradeFromPreviousRelease(test_upgrade.Case):
    def test_old_definitions_no_longer_follow_the_reader(self):
        with self.previous_release():
            site = self.site()
            comparison = Comparison(self, site, definitions.cases(only_upgradable=True), definitions.DEFAULT_SETTINGS)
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
            # The previous release looks up the names in some constants with the reader's search path.
            comparison.check(readers=definitions.READERS[:1])
