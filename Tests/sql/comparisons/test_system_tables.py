"""Compares the system tables and psql's describing commands with PostgreSQL's."""

import re
import subprocess
import unittest
from pathlib import Path

import marks
import postgres
import psycopg
import reference
import system_tables
from client import Database
from connection import Connection

# The types of PostgreSQL's catalog for which FileStore has stand-ins: aclitem[], anyarray, pg_dependencies,
# pg_mcv_list, pg_ndistinct and pg_node_tree.
SUBSTITUTED_TYPES = {1034, 2277, 3402, 5017, 3361, 194}
ADDED_COLUMNS = {"pg_stat_activity": ("node",)}
REQUIRED = """pg_attribute pg_authid pg_class pg_constraint pg_database pg_db_role_setting pg_depend pg_index pg_sequences
    pg_shseclabel pg_tables check_constraints columns table_constraints tables triggers""".split()

SCHEMA = """
    create type mood as enum ('sad', 'fine');
    create table owner (id serial primary key, name text collate "C" unique, mood mood default 'fine');
    create table pet (id int generated always as identity primary key, owner int references owner, age int check (age > 0) no inherit);
    create index on pet (abs(age), owner desc);
    create view owners as select id from owner;
    comment on table pet is 'Animals'"""
# The output of these commands is the same as PostgreSQL's.
SAME_COMMANDS = [r"\d", r"\dt", r"\di", r"\ds", r"\dv", r"\dm", r"\dn+", r"\dp", r"\dT+", r"\dD+", r"\dE", r"\dd", r"\drds", r"\ddp",
                 r"\dy", r"\dX", r"\dRp", r"\dRs", r"\des+", r"\deu", r"\dew+", r"\det", r"\dl", r"\dP", r"\dO", r"\dF+ nothing",
                 r"\d owner", r"\d+ owner", r"\d pet", r"\d pet_abs_owner_idx", r"\d owner_id_seq", r"\d owners"]
SCRIPTS = Path(__file__).resolve().parents[2] / "Unit/SQLTests/Scripts"
# A scan of a table whose size depends on the number of relations, or of any view of information_schema.
LARGE_SCAN = r"Catalog Scan on (pg_(class|attribute|attrdef|index|constraint|depend|description|rewrite|sequence)\b|(?!pg_))"


def statements(script):
    return [line for line in script.splitlines() if not line.startswith((">", "--"))]


class Catalog(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = postgres.connection_string(Database(cls.addClassCleanup).cluster)
        cls.reference = reference.start(cls.addClassCleanup)
        for settings in (cls.server, cls.reference):
            Connection(settings).require(SCHEMA)

    def test_the_generated_names_are_those_of_postgresql(self):
        self.assertEqual(system_tables.GENERATED.read_text(), system_tables.generate(Connection(self.reference)))

    def test_each_system_table_has_all_columns_or_is_unsupported(self):
        server, original = Connection(self.server), Connection(self.reference)
        supported = []
        for schema, name in system_tables.tables(original):
            with self.subTest(name):
                found = server.run(f"select * from {schema}.{name}")
                if found.state == "0A000":
                    continue
                self.assertIsNone(found.state, found.message)
                supported.append(name)
                expected = original.require(f"select * from {schema}.{name} limit 0")
                self.assertEqual(found.names, expected.names + ADDED_COLUMNS.get(name, ()))
                for column, kind, wanted in zip(expected.names, found.types, expected.types):
                    if wanted not in SUBSTITUTED_TYPES and column != "stxdexpr":
                        self.assertEqual(kind, wanted, column)
        self.assertEqual([name for name in REQUIRED if name not in supported], [])

    def test_keywords(self):
        query = "select * from pg_get_keywords() order by word"
        self.assertEqual(Connection(self.server).require(query), Connection(self.reference).require(query))

    def psql(self, settings, command):
        done = subprocess.run(["psql", "-X", "--set=VERBOSITY=sqlstate", "-c", command, settings], capture_output=True, text=True)
        return done.stdout + done.stderr

    def test_psql_describes_objects_as_on_postgresql(self):
        for command in SAME_COMMANDS:
            with self.subTest(command):
                self.assertEqual(self.psql(self.server, command), self.psql(self.reference, command))

    def assert_uses_lookups(self, connection, query):
        with self.subTest(query):
            self.assertNotRegex("\n".join(line for line, in connection.require("explain " + query).rows), LARGE_SCAN)

    @marks.observes("plans")
    def test_psql_describes_one_relation_by_lookups(self):
        server = Connection(self.server)
        for name in ["owner", "public.pet", "pet_abs_owner_idx", "owner_id_seq", "owners"]:
            output = subprocess.check_output(["psql", "-X", "--echo-hidden", "-c", rf"\d+ {name}", self.server], text=True)
            queries = re.findall(r"\* QUERY \*+\n(.*?)\n\*{9}", output, re.DOTALL)
            self.assertGreater(len(queries), 2)
            for query in queries:
                self.assert_uses_lookups(server, query)

    @marks.observes("plans")
    def test_joins_and_subqueries_use_lookups(self):
        server = Connection(self.server)
        queries = statements("--" + (SCRIPTS / "catalog-lookups.sql").read_text().split("\n--")[1])
        self.assertGreater(len(queries), 10)
        for query in queries:
            self.assert_uses_lookups(server, query)

    def test_using_index_has_the_messages_of_postgresql(self):
        def messages(settings):
            found = []
            with psycopg.connect(settings, autocommit=True) as connection:
                connection.add_notice_handler(lambda notice: found.append(notice.message_primary))
                connection.execute("create schema promoted; set search_path = promoted")
                self.addCleanup(Connection(settings).require, "drop schema promoted cascade")
                for statement in statements((SCRIPTS / "using-index.sql").read_text()):
                    earlier = len(found)
                    try:
                        connection.execute(statement)
                    except psycopg.IntegrityError as error:
                        found.append(error.sqlstate)
                    except psycopg.Error as error:
                        found.append((error.diag.message_primary, error.diag.message_detail, error.diag.statement_position))
                    if "using index" not in statement or "cascade" in statement:
                        del found[earlier:]
            return found

        self.assertEqual(messages(self.server), messages(self.reference))
