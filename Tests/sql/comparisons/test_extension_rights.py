"""The occasion CREATE EXTENSION in the matrix of rights: a superuser installs each extension that FileStore ships into a schema that an
ordinary role has prepared. That role's code must never run, and it must not be able to replace a part of the extension afterwards.
"""

import pathlib
import re
import unittest

import psycopg

import marks
import postgres
from client import Database

SOURCES = pathlib.Path(__file__).resolve().parents[3] / "Sources/SQL"
# The files with the SQL that the server runs for an extension.
FILES = ("HintExtension.swift", "StoredHintEditor.swift", "ExtensionEditor.swift", "EarthDistanceFunctions.swift")
TRAP = "returns bool language plpgsql as $$ begin raise exception 'the author''s code has run as %', current_user; end $$"
OPERANDS = ("text, text", "name, text", "oid, oid", "int, int", "float8, text")
USES = {
    "earthdistance": "select {schema}.ll_to_earth(1, 2)::text::{schema}.earth",
    "pg_hint_plan": "insert into hint_plan.hints (query_id, hints) values (1, 'SeqScan(t)')",
    "pg_stat_statements": "select count(*) from {schema}.pg_stat_statements"}
# One member of each kind.
MEMBERS = """
    select distinct on (1) split_part(member, ' ', 1), member from pg_depend, pg_describe_object(classid, objid, 0) member
    where deptype = 'e' and refobjid = (select oid from pg_extension where extname = %s) and member ~ '^(function|table|view) ' order by 1, 2"""


def traps(functions):
    """Returns the statements that shadow functions, given as a name and a number of arguments, and the common operators."""
    statements = [f"create function {name}({', '.join(['text'] * count)}) {TRAP}" for name, count in functions]
    for operands in OPERANDS:
        left, right = operands.split(", ")
        statements.append(f"create function trap({operands}) {TRAP}")
        statements += [f"create operator {symbol} (function = trap, leftarg = {left}, rightarg = {right})" for symbol in ("=", "<", "<=", "-", "/")]
    return "; ".join(statements)


class Extensions(unittest.TestCase):
    def test_the_creator_of_the_schema_for_hints_gains_nothing(self):
        self.check(lambda name: name == "pg_hint_plan")

    @marks.full
    def test_the_creator_of_the_schema_gains_nothing(self):
        self.check(lambda name: True)

    def check(self, is_chosen):
        self.session = session = self.enterContext(postgres.connect(Database(self.addCleanup).cluster))
        session.execute("create role author; alter database filestore owner to author")
        text = "".join(next(SOURCES.rglob(file)).read_text() for file in FILES)
        with session.transaction(force_rollback=True):
            session.execute("create extension earthdistance cascade")
            functions = session.execute(
                "select distinct quote_ident(proname), pronargs from pg_proc where pronargs > 0 and proname = any(%s)",
                [re.findall(r"(\w+)\(", text)]).fetchall()
        self.assertIn(("pg_extension_config_dump", 2), functions)
        extensions = session.execute(
            "select distinct name, coalesce(schema, 'prepared') from pg_available_extension_versions where name <> 'plpgsql' order by 1").fetchall()
        self.assertLessEqual(set(USES), {name for name, _ in extensions})
        for name, schema in (extension for extension in extensions if is_chosen(extension[0])):
            with self.subTest(name), session.transaction(force_rollback=True):
                session.execute(f"set role author; create schema {schema}; set search_path = {schema}; {traps(functions)}; reset role; reset search_path")
                session.execute(f'create extension "{name}" schema {schema} cascade')
                if name in USES:
                    session.execute(USES[name].format(schema=schema))
                self.assert_nothing_can_be_replaced(name, schema)

    def assert_nothing_can_be_replaced(self, name, schema):
        # The members are found by name in a schema that the extension has chosen, and by OID in any other.
        attempts = [] if schema == "prepared" else [f"alter schema {schema} rename to other"]
        for kind, member in self.session.execute(MEMBERS, [name]).fetchall():
            attempts += [f"drop {member}", f"alter {member} rename to other"]
            if kind == "table":
                self.session.execute(f"grant all on {member} to author")
                attempts.append(f"create trigger added before update on {member.removeprefix('table ')} for each row execute function suppress_redundant_updates_trigger()")
        for attempt in attempts:
            with self.subTest(attempt), self.assertRaises((psycopg.errors.InsufficientPrivilege, psycopg.errors.DependentObjectsStillExist)):
                with self.session.transaction(force_rollback=True):
                    self.session.execute(f"set role author; {attempt}")
