"""Runs the random migrations of Tests/sql/migrate with fixed seeds, and shows that they notice faults of the command."""

import re
import unittest

from migrate import Failure
from migrate.scenario import Scenario
from migrate.servers import Servers, nodes_of


class RandomMigrations(unittest.TestCase):
    def run_seeds(self, *seeds):
        with Servers(nodes_of(seeds[0])) as servers:
            for seed in seeds:
                scenario = Scenario(servers, seed)
                try:
                    scenario.run()
                except Failure as failure:
                    self.fail("\n".join([*scenario.transcript, str(failure), f"Repeat with: Tests/sql/migrate/run --seed {seed}"]))

    def test_random_migrations_to_one_node(self):
        self.run_seeds(1, 2, 3, 4)

    def test_random_migrations_to_three_nodes(self):
        self.run_seeds(5)


class PlantedFaults(unittest.TestCase):
    """The relay rewrites the statements of the command."""

    def assert_finds(self, kinds, pattern, replacement, inconclusive=None):
        """A failure whose kind contains `inconclusive` has come before the check in question, so the search continues on new servers."""
        seeds = iter(range(1, 11))
        while True:
            with Servers(1) as servers, self.assertRaises(Failure) as caught:
                for seed in seeds:
                    Scenario(servers, seed, lambda statement: re.sub(pattern, replacement, statement, flags=re.DOTALL)).run()
            if inconclusive is None or inconclusive not in caught.exception.kind:
                break
        self.assertRegex(caught.exception.kind, kinds)

    def test_a_fence_that_stays_open(self):
        self.assert_finds("acknowledged write is lost|sequence is behind|PostgreSQL accepts writes", "RAISE EXCEPTION 'this database", r"RETURN NULL; \g<0>")

    def test_sequences_that_are_not_copied(self):
        self.assert_finds("sequence is behind", r"^SELECT setval\(.*", "SELECT")

    def test_an_index_that_is_not_copied(self):
        self.assert_finds("silent difference in (relations|indexes)", r"^CREATE INDEX .*", "SELECT")

    def test_rows_that_are_not_replicated(self):
        self.assert_finds("error without a cause: (found differences|the subscription is stopped)", "copy_data = true", "copy_data = false")

    def test_rows_that_are_neither_replicated_nor_compared(self):
        # Depending on timing, an insertion can meet a row that should be gone.
        self.assert_finds("silent difference in rows", r"^(COPY \(SELECT .*)(\) TO STDOUT)|^(CREATE PUBLICATION \w+)$",
                          lambda match: f"{match[3]} WITH (publish = 'insert')" if match[3] else f"{match[1]} LIMIT 0{match[2]}",
                          inconclusive="the subscription is stopped")

    def test_a_slot_that_is_left_behind(self):
        self.assert_finds("the migration has left objects", r"^(SELECT 1 FROM pg_replication_slots WHERE slot_name = '\w+')( LIMIT 1)", r"\1 AND false\2")
