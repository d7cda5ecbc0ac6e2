"""Runs Django, SQLAlchemy, Alembic, pg_dump and TPC-H, unmodified and over TLS, and compares their results with PostgreSQL's."""

import json
import os
import subprocess
import unittest
from pathlib import Path

import postgres
import pypi
import reference
from client import Database


class Applications(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.python = pypi.programs("sql") / "python"
        cls.database = Database(cls.addClassCleanup)
        cls.server = postgres.connection_string(cls.database.cluster)
        cls.reference = reference.start(cls.addClassCleanup)

    def run_scenario(self, program, *arguments):
        command = [self.python, Path(__file__).parent / program, "--server", self.server, "--reference", self.reference, *arguments]
        self.assertEqual(subprocess.run(command).returncode, 0, f"{program} failed")

    def test_django(self):
        self.run_scenario("django_site.py")

    def test_sqlalchemy_alembic_and_pools(self):
        self.run_scenario("sqlalchemy_schema.py")

    def test_dump_and_restore(self):
        self.run_scenario("dump.py")

    @unittest.skipUnless(os.environ.get("FS_LONG"), "TPC-H runs only with --long")
    def test_tpch_on_unsplit_and_split_tables(self):
        before = self.database.stored_tables()
        self.run_scenario("tpch.py")
        created = self.database.stored_tables() - before
        self.assertTrue(created)
        for table in sorted(created):
            self.split(table)
        self.run_scenario("tpch.py", "--no-load")

    def split(self, table):
        """Spreads a table or an index evenly over two shards with different leaders."""
        (key,) = self.database.client.call("GET", f"/v1/tables/{table}").json["primary_key"]
        streaming = self.database.client.using({"accept": "application/x-ndjson"})
        rows = streaming.call("GET", f"/v1/tables/{table}/rows?columns={key}").body.splitlines()
        self.database.detach(table)
        self.database.split(table, 0, json.loads(rows[len(rows) // 2])[key].replace("+", "-").replace("/", "_").rstrip("="))
        self.database.spread_leaders(table)
