"""A user's function runs as the same role as in PostgreSQL, wherever it is stored and whatever statement makes it run."""

import unittest

import marks
import postgres
import reference
import rights
from client import Database


def is_basic(context, statement):
    """Selects the cases in which the server changes the role, or evaluates more than PostgreSQL."""
    if context == "directly":
        return statement.startswith("cascaded") or statement in ("select", "insert of defaults", "update", "delete", "reindex", "refresh")
    return context == "in SECURITY DEFINER" and statement == "delete"


class Rights(unittest.TestCase):
    def compare(self, layout=rights.Layout.PLAIN, places=rights.PLACES, **selection):
        server = rights.Server(postgres.connection_string(Database(self.addCleanup).cluster))
        expected = rights.Server(reference.start(self.addCleanup))
        for place in [name for name in places if layout.suits(rights.PLACES[name])]:
            with self.subTest(place):
                differences, calls = rights.compare(server, expected, place, layout=layout, **selection)
                self.assertEqual(differences, [])
                self.assertGreater(calls, 0)

    def test_a_stored_function_runs_as_in_postgresql_in_the_basic_statements(self):
        self.compare(selects=is_basic)

    @marks.full
    def test_a_stored_function_runs_as_the_same_role_as_in_postgresql(self):
        self.compare()

    @marks.full
    def test_generated_partitions_keep_the_policies_and_statement_triggers_of_their_table(self):
        for layout in (rights.Layout.DISTRIBUTED, rights.Layout.PARTITION):
            with self.subTest(layout.name):
                self.compare(layout, ["policy", "before statement trigger"], selects=is_basic)

    @marks.full
    def test_a_distributed_table_runs_functions_like_a_plain_one(self):
        self.compare(rights.Layout.DISTRIBUTED)

    @marks.full
    def test_a_generated_partition_runs_functions_like_its_table(self):
        self.compare(rights.Layout.PARTITION)
