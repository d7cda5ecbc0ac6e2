"""Runs psql and pg_dump of PostgreSQL 17 on databases that report that version, and compares their results with those on PostgreSQL 17."""

import os
import re
import unittest
from unittest import mock

import postgres
import psycopg
import reference
import system_tables
import test_tools
from cluster import Cluster, free_ports
from connection import Connection
from test_system_tables import ADDED_COLUMNS
from test_tools import OTHER_COMMANDS, PROBE, SAME_COMMANDS, Server

PRIVILEGES = """
    grant all on cache to staff; grant maintain on history to keeper; revoke delete on glossary from admin;
    alter default privileges grant all on tables to staff"""


class Version17(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        programs = reference.programs_of(17)
        cls.enterClassContext(mock.patch.dict(os.environ, PATH=f"{programs}:{os.environ['PATH']}"))
        cls.cluster = Cluster("version17", ports=free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)
        cls.home = Server(postgres.settings(cls.cluster))
        cls.home.psql("alter role all set filestore.postgres_version = 17")
        cls.reference = reference.start(cls.addClassCleanup, free_ports(1)[0], programs=programs)
        cls.server, cls.original = map(test_tools.Tools.populate, (cls.home, Server(psycopg.conninfo.conninfo_to_dict(cls.reference))))
        for server in cls.server, cls.original:
            server.psql(PRIVILEGES)

    def test_each_system_table_has_the_columns_of_17_or_is_unsupported(self):
        server, original = Connection(postgres.connection_string(self.cluster)), Connection(self.reference)
        for schema, name in system_tables.tables(original):
            with self.subTest(name):
                found = server.run(f"select * from {schema}.{name}")
                if found.state != "0A000":
                    expected = original.require(f"select * from {schema}.{name} limit 0")
                    self.assertEqual(found.names, expected.names + ADDED_COLUMNS.get(name, ()), found.message)

    def test_psql_describes_everything(self):
        # FileStore has one more default for all roles, which selects the version.
        for command in [*map(str.strip, SAME_COMMANDS.replace(r"\drds", r"\drds keeper").split(";")), r"\drg keeper", r"\dpS pet"]:
            with self.subTest(command):
                self.assertEqual(self.server.psql(command), self.original.psql(command))
        for command, pattern in OTHER_COMMANDS.items():
            with self.subTest(command):
                self.assertRegex(self.server.psql(command), pattern)

    def test_every_kind_of_object_makes_a_round_trip(self):
        loaded, returned = self.home.create("loaded"), self.original.create("returned")
        loaded.psql(self.original.run("pg_dump"))
        returned.psql(loaded.run("pg_dump"))
        self.assertEqual(returned.run("pg_dump", "--schema-only"), self.original.run("pg_dump", "--schema-only"))
        for copy in loaded, returned:
            self.assertEqual(copy.psql(PROBE), self.original.psql(PROBE))

    def test_roles_and_properties_of_databases_are_dumped(self):
        def statements(server):
            text = server.run("pg_dumpall", "-g") + server.run("pg_dump", "--create", "--schema-only")
            text = re.sub(r"SCRAM-SHA-256\$[^']+", "verifier", text)
            return re.findall(r"(?m)^(?:.* ROLE (?:keeper|staff)|GRANT staff|\w.* DATABASE tools).*$", text)

        for server in self.server, self.original:
            server.psql("create role chief superuser; create role helper; set role chief; grant staff to helper")
        self.assertEqual(statements(self.server), statements(self.original))

    def test_maintain_allows_maintenance_and_nothing_else(self):
        def outcomes(server):
            connection = Connection(psycopg.conninfo.make_conninfo(**server.create("maintained").settings))
            connection.require("create table t (a int unique); create materialized view m as table t")
            statements = "analyze t", "reindex table t", "refresh materialized view m", "do $$ begin lock t; end $$", "table t", "truncate t"
            found = []
            for change in "select", "grant maintain on t, m to staff", "revoke all on t, m from staff", "grant all on t, m to staff":
                connection.require(f"reset role; {change}; set role staff")
                found.append([connection.run(statement).state for statement in statements])
                found.append(connection.require("select has_table_privilege('t', 'maintain'), relacl from pg_class where relname = 't'").rows)
            return found

        self.assertEqual(outcomes(self.server), outcomes(self.original))

    def test_pg_dump_15_can_choose_its_version(self):
        dump = self.server.run("env", "PGOPTIONS=-c filestore.postgres_version=15", f"{reference.programs_of(15)}/pg_dump", "--schema-only")
        self.assertIn("CREATE TABLE public.pet", dump)
