"""An immutable expression keeps the result that it had in the previous release, wherever stored data depends on it (Docs/Decisions/0394).

The expressions come from the scripts of the unit tests, where each correction of a result leaves its example, and from the functions and
types that the previous release lacks.
"""

import contextlib
import json
import os
import pathlib
import re
import unittest

import psycopg

import postgres
from test_upgrade import OLD, Case

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / "Unit/SQLTests/Scripts"
# The scripts show these only with tables.
EXPRESSIONS = ["""('[1,2]'::jsonb #>> '{" 1"}')""", """('[1,2]'::json #>> '{" 1"}')""",
               """('A'::citext = 'a' collate "C")""", """('a'::char(2) = ('a ') collate "C")"""]
EXAMPLES = {"anyenum": "int", "anyarray": "int[]", "anyelement": "int", "anyrange": "int4range", "anymultirange": "int4multirange"}


def result(session, expressions):
    """Returns a hash of the values, or None after an error."""
    with contextlib.suppress(psycopg.Error):
        return session.execute(f"select md5(row({expressions})::text) limit 1").fetchone()


def succeeds(session, statement):
    with contextlib.suppress(psycopg.Error), session.transaction(force_rollback=True):
        return bool(session.execute(statement))
    return False


def differences(session, results, known):
    """Returns the expressions that have another result in this session, and are `known` to be immutable or accepted by an index."""
    return [text for text, value in results.items()
            if result(session, text) != value and (text in known or succeeds(session, f"create index on probe ((num_nulls({text}) + id))"))]


def namesakes(old, new):
    """Returns definitions for the previous release with the names of the new built-in functions and types, and an expression for each."""
    found = []
    known = {name for name, in old.execute("select proname from pg_proc")}
    for name, types in new.execute("select proname, min(oidvectortypes(proargtypes)) from pg_proc where prokind = 'f' group by 1 order by 1").fetchall():
        types = [EXAMPLES.get(type, type) for type in types.split(", ") if type]
        call = f"{name}({', '.join(f'null::{type}' for type in types)})"
        if name not in known and succeeds(new, f"select {call}"):
            found.append((f"create function {name}({', '.join(types)}) returns text immutable language sql as $$ select 'own' $$", call))
    for name, in new.execute("select typname from pg_type where typtype = 'b' and typnamespace = 11 and typname !~ '^_'").fetchall():
        if succeeds(new, f"select null::{name}") and not succeeds(old, f"select null::{name}"):
            found.append((f"create type {name} as (x int, y int)", f"to_jsonb('(1,2)'::{name})"))
    return [(definition, expression) for definition, expression in found if succeeds(old, definition)]


@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class ResultsFromPreviousRelease(Case):
    maxDiff = None

    def test_no_index_becomes_stale_before_or_after_the_upgrade_is_finalized(self):
        with self.previous_release():
            site = self.site()
        old, finalized = (self.enterContext(postgres.connect(one.cluster, 1)) for one in (site, self.site()))
        definitions, expressions = map(list, zip(*namesakes(old, finalized)))
        for session in (old, finalized):
            session.execute("; ".join(["create extension citext", "create table probe (id int)", *definitions]))
        lines = (line for script in sorted(SCRIPTS.glob("*.sql")) for line in script.read_text().splitlines())
        lists = (line[7:] for line in lines if line.startswith("select ") and not re.search(r"\b(from|repeat|pg_\w+|setval|set_config)\b|;", line))
        results = {text: value for text in dict.fromkeys([*EXPRESSIONS, *expressions, *lists]) if (value := result(old, text))}
        self.assertGreater(len(results), 400)

        indexed = differences(finalized, results, expressions)
        old.execute("; ".join(
            f"""create function f{number}(int) returns text immutable language plpgsql as $body$ begin return row({text})::text; end $body$;
                create index i{number} on probe (f{number}(id))""" for number, text in enumerate(indexed)))
        old.execute("insert into probe values (1)")

        self.restart(site, OLD)
        with self.subTest("both releases agree during the upgrade"), postgres.connect(site.cluster, 1) as session:
            self.assertEqual(differences(session, results, expressions), [])
        self.fscluster(0, "upgrade", "finalize", "--yes", site=site, release=OLD)
        site.wait(lambda: site.metrics("cluster_version") == [12], "all nodes know the version")
        self.assertEqual(json.loads(self.fscluster(0, "check", "--json", site=site, release=OLD))["problems"], [])
        listed = {name for name, in self.execute(site, 1, "select object from pg_catalog.fs_old_patterns()")}
        self.assertEqual([text for number, text in enumerate(indexed) if f"public.i{number}" not in listed], [])
