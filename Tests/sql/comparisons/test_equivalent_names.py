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


# Each kind of object: how to create the one named {0}, what sets the first one apart, and queries about {0}.
INQUIRIES = {
    "database": ("create database {0}", "revoke connect on database {0} from public", [
        "has_database_privilege('asker', '{0}', 'connect')", "(select datacl is null from pg_database where datname = '{0}')"]),
    "schema": ("create schema {0}", "grant usage on schema {0} to asker", ["has_schema_privilege('asker', '{0}', 'usage')", "'{0}'::regnamespace"]),
    "table": ("create table {0} ()", "grant select on {0} to asker", ["has_table_privilege('asker', '{0}', 'select')", "to_regclass('{0}')"]),
    "column": ("alter table shared add {0} serial", "grant select ({0}) on shared to asker", [
        "has_column_privilege('asker', 'shared', '{0}', 'select')", "pg_get_serial_sequence('shared', '{0}')"]),
    "function": ("create function {0}() returns int return 1", "revoke all on function {0} from public", [
        "has_function_privilege('asker', '{0}()', 'execute')", "to_regproc('{0}')"]),
    "domain": ("create domain {0}_t as int", "revoke all on domain {0}_t from public", ["has_type_privilege('asker', '{0}_t', 'usage')"]),
}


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

    def connect(self, server=1):
        connection = Connection(self.servers[server])
        self.addCleanup(connection.close)
        return connection

    def test_inquiry_functions(self):
        names = SPELLINGS["a"], SPELLINGS["b"]
        connections = self.connect(0), self.connect(1)
        for connection in connections:
            connection.use_empty_schema("inquiries")
            connection.require("create role asker; create table shared ()")
        for kind, (creation, change, queries) in INQUIRIES.items():
            for connection, statement in itertools.product(connections, [*map(creation.format, names), change.format(names[0])]):
                connection.require(statement)
            for query, name in itertools.product(queries, names):
                with self.subTest(kind, query=query):
                    wanted, got = (connection.run("select " + query.format(name)) for connection in connections)
                    self.assertEqual((got.state, got.rows), (None, wanted.rows))

    def test_features_that_postgresql_15_lacks(self):
        """A query must give the same result as with names that are plainly different."""
        setup = """
            create table t ({a} int, {b} int); create table u (n int); create index {a} on t ({a}); create index {b} on t ({b});
            create statistics {a}s on {a}, {b} from t; create statistics {b}s on {a}, {b} from t; insert into t values (1, 1), (2, 1); analyze t"""
        explain = "explain (costs off) /*+ %s */ select from %s"
        steps = [
            "select pg_restore_attribute_stats('schemaname', current_schema::text, 'relname', 't', 'attname', '{b}', 'inherited', false, 'null_frac', 0.5::real)",
            "select null_frac from pg_stats where schemaname = current_schema and attname = '{b}'",
            "select pg_clear_extended_stats(current_schema, 't', current_schema, '{b}s', false)",
            "select statistics_name from pg_stats_ext where schemaname = current_schema",
            explain % ("IndexScan(t {b})", "t where {a} = 1 and {b} = 1"),
            explain % ("IndexScan(t {a})", "t where {a} = 1 and {b} = 1"),
            explain % ("IndexScan({a})", "t {a}, t {b} where {a}.{a} > 0 and {b}.{a} > 0"),
            explain % ("Leading(({b} {a})) HashJoin({a} {b})", "t {a} join u {b} on n = {a}.{a}"),
            "alter table u set (colocation = '{a}')", "alter table u set (colocation = '{b}')",
            "select colocation from fs_table_sharding where relid = 'u'::regclass",
            "comment on database filestore is '{a}'", "comment on database filestore is '{b}'",
            "select shobj_description(oid, 'pg_database') from pg_database where datname = 'filestore'"]
        connection = self.connect()
        connection.require("create extension pg_hint_plan")

        def results(schema, names):
            connection.use_empty_schema(schema)
            connection.require(setup.format(**names))
            for step in steps:
                result = connection.run(step.format(**names))
                self.assertIsNone(result.state, result.message)
                text = str(scripts.result_lines(result)).replace('"', "")
                yield text.replace(names["a"], "A").replace(names["b"], "B")

        expected = list(results("plain", {"a": "name_a", "b": "name_b"}))
        for step, wanted, got in zip(steps, expected, results("equivalent", SPELLINGS)):
            with self.subTest(step):
                self.assertEqual(got, wanted)

    def test_a_role_cannot_be_equivalent_to_another(self):
        connection = self.connect()
        states = [connection.run(f"create role {SPELLINGS[letter]}").state for letter in "aab"]
        self.assertEqual(states, [None, "42710", "0A000"])
