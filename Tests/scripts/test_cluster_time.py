"""Checks that work which cannot be undone gets its time only from the cluster (Docs/Decisions/0317)."""

import pathlib
import re
import unittest

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "Sources"
# The code that deletes by the time of day.
DELETING = ["SQL/Engine/Expiry/*.swift", "SQL/Session/Audit/AuditLog.swift", "SQL/Definitions/Maintenance/StorageSweeper.swift"]


class ClusterTime(unittest.TestCase):
    def test_code_that_deletes_reads_no_clock_of_its_own_node(self):
        for pattern in DELETING:
            paths = list(SOURCES.glob(pattern))
            self.assertTrue(paths, pattern)
            for path in paths:
                self.assertEqual(re.findall(r"\b(?:wallTime|clockTime|bestKnownTime)\b", path.read_text()), [], path)

    def test_only_the_cluster_clock_creates_an_estimate(self):
        shipped = [path for path in SOURCES.rglob("*.swift") if not path.is_relative_to(SOURCES / "Testing")]
        self.assertEqual([path.name for path in shipped if "ClusterTimeEstimate(" in path.read_text()], ["ClusterClock.swift"])
