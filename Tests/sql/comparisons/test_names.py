"""Walks all names that a real PostgreSQL 15 has built in. Each must work in FileStore or give 0A000."""

import itertools
import unittest

import postgres
import reference
from client import Database
from connection import Connection

UNSUPPORTED = "0A000"
UNDEFINED_FUNCTION = "42883"

# An argument for each pseudo-type that has no values of its own.
EXAMPLES = {
    '"any"': "null::int", "anyelement": "null::int", "anynonarray": "null::int", "anycompatible": "null::int",
    "anyarray": "null::int[]", "anycompatiblearray": "null::int[]", "anyenum": "null::mood", "record": "row(1, 2)",
    "anyrange": "null::int4range", "anymultirange": "null::int4multirange"}


def argument(type_name):
    return EXAMPLES.get(type_name, f"null::{type_name}")


def with_untyped_arguments(arguments):
    """Yields the arguments, and each variant in which one of them has no type."""
    yield arguments
    for position in range(len(arguments)):
        yield [*arguments[:position], "null", *arguments[position + 1:]]


class Names(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster
        cls.settings = postgres.connection_string(cls.cluster)
        cls.server = Connection(cls.settings)
        cls.reference = Connection(reference.start(cls.addClassCleanup))
        for connection in (cls.server, cls.reference):
            connection.require("create type mood as enum ('sad', 'happy')")
            connection.require("create table author (id int)")

    def listed(self, query):
        rows = self.reference.require(query).rows
        self.assertTrue(rows, query)
        return rows

    def check_resolution(self, statements):
        """What PostgreSQL can prepare has the same result types or gives 0A000. Nothing is executed."""
        problems = []
        for statement in dict.fromkeys(statements):
            expected = self.reference.describe(statement)
            if expected.state:
                continue
            actual = self.server.describe(statement)
            if actual.state != UNSUPPORTED and (actual.state or self.built_in(actual.types) != self.built_in(expected.types)):
                problems.append(f"{statement}: {actual.state} {actual.message} {actual.types}, expected {expected.types}")
        self.assertEqual(problems, [])

    @staticmethod
    def built_in(types):
        """Only the OIDs below 10000 are the same in the two servers, and FileStore's access lists are arrays of text."""
        return [None if oid >= 10_000 else 1009 if oid == 1034 else oid for oid in types]

    def check_state(self, statements, *states):
        results = ((statement, self.server.run(statement)) for statement in statements)
        self.assertEqual([f"{statement}: {result.state} {result.message}" for statement, result in results if result.state not in states], [])

    def test_functions(self):
        def calls():
            for name, kind, direct, defaults, types in self.listed("""
                    select proname, prokind, case when aggkind <> 'n' then aggnumdirectargs end, pronargdefaults,
                      array_to_string(array(select format_type(case when n = pronargs and provariadic <> 0 then provariadic else t end, null)
                                            from unnest(proargtypes) with ordinality a(t, n) order by n), ',')
                    from pg_proc p left join pg_aggregate on aggfnoid = p.oid where pronamespace = 'pg_catalog'::regnamespace"""):
                declared = [argument(type_name) for type_name in types.split(",") if type_name]
                for omitted in range(int(defaults) + 1):
                    for arguments in with_untyped_arguments(declared[:len(declared) - omitted]):
                        if direct:
                            yield f'select "{name}"({", ".join(arguments[:int(direct)])}) within group (order by {arguments[-1]})'
                        else:
                            yield f'select "{name}"({", ".join(arguments) or "*" * (kind == "a")}){" over ()" * (kind == "w")}'

        self.check_resolution(calls())

    def test_functions_of_information_schema(self):
        rows = self.listed("select proname, oidvectortypes(proargtypes) from pg_proc where pronamespace = 'information_schema'::regnamespace")
        self.check_resolution(f"select information_schema.{name}({', '.join(map(argument, types.split(', ')))})" for name, types in rows)

    def test_operators(self):
        rows = self.listed("select oprname, format_type(nullif(oprleft, 0), null), format_type(oprright, null) from pg_operator")
        self.check_resolution(
            f"select {' '.join([*operands[:-1], f'operator(pg_catalog.{symbol})', operands[-1]])}"
            for symbol, *types in rows for operands in with_untyped_arguments([argument(name) for name in types if name]))

    def test_operators_that_postgresql_lacks_do_not_exist(self):
        operands = ["null", *(f"null::{name}" for name in ("int", "numeric", "text", "date", "interval", "jsonb", "int[]", "tsvector"))]
        statements = [f"select {left} {symbol} {right}" for (symbol,) in self.listed("select distinct oprname from pg_operator")
                      for left, right in itertools.product(operands, repeat=2)]
        self.check_resolution(statements)
        missing = [statement for statement in statements if self.reference.describe(statement).state == UNDEFINED_FUNCTION]
        self.check_state(missing, UNDEFINED_FUNCTION)

    def test_casts(self):
        types = [name for (name,) in self.server.require(
            "select oid::regtype from pg_type where typtype = 'b' and oid < 16384 and (typname !~ '^_' or typname in ('_int4', '_text'))").rows]
        pairs = [*itertools.product(types, repeat=2), *self.listed("select castsource::regtype, casttarget::regtype from pg_cast")]
        self.check_resolution(f"select null::{source}::{target}" for source, target in pairs)

    def test_types(self):
        names = [name for (name,) in self.listed("select format('%s.%I', typnamespace::regnamespace, typname) from pg_type")]
        self.check_state((f"select null::{name}" for name in names), None, UNSUPPORTED)
        self.check_state((f"select '{name}'::regtype" for name in names), None, UNSUPPORTED)
        # The row types of system tables have other OIDs than in PostgreSQL, so their names are compared.
        rows = {name for (name,) in self.listed("select format('%s.%I', typnamespace::regnamespace, typname) from pg_type where typtype = 'c'")}
        self.check_resolution(f"select null::{name}[]" for name in names if name not in rows)
        for query in (f"select pg_typeof(null::{name}[])" for name in sorted(rows)):
            if (actual := self.server.run(query)).state != UNSUPPORTED:
                self.assertEqual(actual.rows, self.listed(query), query)

    def test_collations(self):
        self.check_state((f"select 'a' collate {name}" for (name,) in self.listed("select quote_ident(collname) from pg_collation")),
                         None, UNSUPPORTED)

    def test_predefined_roles(self):
        roles = [name for (name,) in self.listed("select rolname from pg_roles where rolname ~ '^pg_'")]
        forms = ["select '{}'::regrole", "select pg_has_role('{}', 'member')", "grant select on author to {}", "set local role {}"]
        self.check_state((form.format(role) for role in roles for form in forms), None, UNSUPPORTED)

    def test_parameters(self):
        rows = self.listed("select name, context, current_setting(name) from pg_settings")
        names = [row[0] for row in rows] + ["default_with_oids", "is_superuser", "role", "seed", "session_authorization"]
        self.check_state((f'show "{name}"' for name in names), None)
        for name, context, value in rows:
            statements = [f"select set_config('{name}', $${value}$$, true)", f'reset "{name}"']
            if context in ("user", "superuser"):
                # The query that calls set_config is too late to change the kind of its transaction.
                self.check_state(statements, None, UNSUPPORTED, *["25001"] * (name == "transaction_deferrable"))
            else:
                self.check_state(statements, "55P02", UNSUPPORTED)

    def test_startup_options(self):
        self.assertEqual(Connection(self.settings + " options='-c array_nulls=on'").require("show array_nulls").rows, (("on",),))
        for option, message in (("trace_sort=on", "is not supported"), ("wal_level=logical", "cannot be changed"), ("nothing=1", "unrecognized")):
            with self.assertRaisesRegex(ConnectionError, message):
                Connection(f"{self.settings} options='-c {option}'")

    def test_system_tables_and_their_columns(self):
        rows = self.listed("""
            select format('%s.%I', relnamespace::regnamespace, relname), quote_ident(attname) from pg_class c join pg_attribute on attrelid = c.oid
            where relnamespace in ('pg_catalog'::regnamespace, 'information_schema'::regnamespace) and relkind in ('r', 'v') and attnum > 0""")
        results = ((table, column, self.server.describe(f"select {column} from {table}")) for table, column in rows)
        self.assertEqual([(table, column, result.message) for table, column, result in results if result.state not in (None, UNSUPPORTED)], [])

    def test_missing_features_give_0a000(self):
        self.check_state([
            "set default_with_oids = true",
            "set array_nulls = off", "set temp_tablespaces = a, b", "select circle('1,2,3')",
            "create text search dictionary d (template = ispell)", "select 'hashvarlena'::regproc",
            "select a.count from author a", "select row('a') ~~ row('b')", "grant pg_read_server_files to admin"], UNSUPPORTED)

    def test_messages_use_the_words_of_sql(self):
        for statement, words in {
                "alter table author disable rule r": "DISABLE RULE", "alter table author set tablespace other": "SET TABLESPACE",
                "checkpoint": "CHECKPOINT",
                "drop foreign table m": "DROP FOREIGN TABLE",
                "create foreign data wrapper w": "CREATE FOREIGN DATA WRAPPER", "drop text search parser p": "DROP TEXT SEARCH PARSER"}.items():
            self.assertIn(f"{words} is not supported", self.server.run(statement).message)

    def test_listed_objects_are_postgresqls(self):
        for query in (
                "select oid, proname, prokind, proretset, provolatile, pronargs, proargnames, proargmodes, oid::regproc from pg_proc "
                "where proname !~ '^fs_'",
                # FileStore stores expressions and access lists as text.
                "select oid, oid::regprocedure, replace(pg_get_function_arguments(oid), 'pg_node_tree', 'text'), "
                "pg_get_function_result(oid) from pg_proc "
                "where proname !~ '^fs_' and proname not in ('pg_get_expr', 'aclcontains', 'acldefault', 'aclexplode')",
                "select oid, oid::regoperator, oid::regoper, oprkind, oprresult, oprcode from pg_operator",
                "select * from pg_cast", "select oid, lanname, lanispl, lanpltrusted from pg_language",
                "select oid, typname, typlen, typbyval, typtype, typcategory, typispreferred, typelem, typinput, typoutput, typreceive, "
                "typsend, typmodin, typsubscript, typalign, typstorage from pg_type where oid < 10000"):
            rows = set(self.server.require(query).rows)
            self.assertTrue(rows, query)
            self.assertEqual(rows - set(self.listed(query)), set(), query)

    def test_listed_operators_and_their_functions_can_be_called(self):
        rows = self.server.require("""
            select proname, format_type(nullif(oprleft, 0), null), format_type(oprright, null)
            from pg_operator join pg_proc p on p.oid = oprcode where provariadic = 0""").rows
        self.assertGreater(len(rows), 400)
        self.check_state((f'select "{name}"({", ".join(argument(type_name) for type_name in types if type_name)})' for name, *types in rows), None)

    def test_psql_describes_functions_operators_and_parameters(self):
        for command, pattern in {
                r"\df jsonb_set": r"jsonb_set\|jsonb\|jsonb_in jsonb, path text\[\], replacement jsonb, create_if_missing boolean DEFAULT true\|func",
                r"\df+ upper": r"upper\|text\|text\|func\|immutable", r"\dfn upper": r"upper\|text", r"\df": r"\A\Z",
                r"\da bool_and": r"bool_and\|boolean\|boolean", r'\do "?|"': r"\?\|\|jsonb\|text\[\]\|boolean",
                r"\dC date": r"date\|timestamp without time zone\|timestamp\|yes", r"\sf md5(text)": r"FUNCTION pg_catalog.md5\(text\)\n RETURNS text",
                r"\dconfig work_mem": r"work_mem\|64MB"}.items():
            self.assertRegex(postgres.run(self.cluster, "psql", "-XAt", "-c", command), pattern, command)
