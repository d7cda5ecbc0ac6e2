"""Runs pgvector's Python clients and the stores built on them, unmodified, and compares their output with that on pgvector."""

import unittest
from pathlib import Path

import postgres
import psycopg
import pypi
import reference
from client import Database
from test_tools import Server


class VectorClients(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        original = reference.start(cls.addClassCleanup, programs=reference.programs_of("pgvector"))
        cls.homes = Server(postgres.settings(Database(cls.addClassCleanup).cluster)), Server(psycopg.conninfo.conninfo_to_dict(original))

    def compare(self, packages, program, client):
        command = pypi.programs(packages) / "python", Path(__file__).with_name(program), client
        ours, theirs = (home.create(client).run(*command) for home in self.homes)
        self.assertTrue(theirs)
        self.assertEqual(ours.splitlines(), theirs.splitlines())

    def test_psycopg(self):
        self.compare("sql", "vector_drivers.py", "psycopg")

    def test_asyncpg(self):
        self.compare("sql", "vector_drivers.py", "asyncpg")

    def test_sqlalchemy(self):
        self.compare("sql", "vector_drivers.py", "sqlalchemy")

    def test_django(self):
        self.compare("sql", "vector_drivers.py", "django")

    def test_langchain_with_collections(self):
        self.compare("sql/vectors", "vector_stores.py", "langchain_collections")

    def test_langchain_with_a_table(self):
        self.compare("sql/vectors", "vector_stores.py", "langchain_table")

    def test_llama_index(self):
        self.compare("sql/vectors", "vector_stores.py", "llama_index")
