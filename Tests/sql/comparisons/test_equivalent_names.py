"""Runs scripts of the unit tests with names that differ only in Unicode normalization, and compares the results with PostgreSQL's.

Every word of one letter becomes a different spelling of the same accented letter, also in strings and in the bodies of functions. Swift's
strings take all of those for equal, so any comparison of names that is not by bytes changes a result.
"""

import itertools
import pathlib
import re
import string
import unittest

import marks
import postgres
import reference
import scripts
from client import Database
from connection import Connection

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "Unit/SQLTests/Scripts"
# These scripts create no role, and still agree with PostgreSQL when their letters are replaced by longer words.
SCRIPTS = """
    alter common-tables conflict-targets constraint-names cursors exclusion generated grouping-sets indexes match-full merge
    partition-definitions partition-rows plpgsql queries query-forms renamed-triggers routine-calls subqueries triggers updatable_views
    view-definitions whole-rows window-frames""".split()
# The marks have different combining classes, so all their orders are canonically equivalent.
SPELLINGS = dict(zip(string.ascii_lowercase, ("x" + "".join(order) for order in itertools.permutations("\u0334\u0327\u031b\u0323\u0301"))))
LETTER = re.compile(r"(?<![\w\\%$])[a-z](?![\w&]|'[^ ,)'])")


def differences(name, expected, actual):
    """Runs a script on two connections, and returns the statements whose results differ."""
    found = []
    for connection in expected, actual:
        connection.use_empty_schema("script")
    for line in (FOLDER / f"{name}.sql").read_text().splitlines():
        if line and not line.startswith((">", "--")):
            statement = LETTER.sub(lambda letter: SPELLINGS[letter[0]], line)
            wanted, got = (connection.run(statement) for connection in (expected, actual))
            if scripts.result_lines(wanted) != scripts.result_lines(got):
                found.append(f"{line}: {got.message or ascii(got.rows)}")
    for connection in expected, actual:
        connection.require("rollback; drop schema script cascade")
        connection.close()
    return found


@marks.full
class EquivalentNames(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.servers = reference.start(cls.addClassCleanup), postgres.connection_string(Database(cls.addClassCleanup).cluster)

    def test_scripts(self):
        for name in SCRIPTS:
            with self.subTest(name):
                self.assertEqual(differences(name, *map(Connection, self.servers)), [])

    def test_a_role_cannot_be_equivalent_to_another(self):
        connection = Connection(self.servers[1])
        self.addCleanup(connection.close)
        states = [connection.run(f"create role {SPELLINGS[letter]}").state for letter in "aab"]
        self.assertEqual(states, [None, "42710", "0A000"])
