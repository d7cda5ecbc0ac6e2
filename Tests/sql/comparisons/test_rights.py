"""A user's function runs as the same role as in PostgreSQL, wherever it is stored and whatever makes it run."""

import unittest

import postgres
import reference
import rights
from client import Database


class Rights(unittest.TestCase):
    def test_a_stored_function_runs_as_the_same_role_as_in_postgresql(self):
        server = rights.Server(postgres.connection_string(Database(self.addCleanup).cluster))
        expected = rights.Server(reference.start(self.addCleanup))
        for place in rights.PLACES:
            with self.subTest(place):
                differences, calls = rights.compare(server, expected, place)
                self.assertEqual(differences, [])
                self.assertGreater(calls, 0)
