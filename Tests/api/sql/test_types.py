"""Composite types, domains and arrays in drivers, COPY, the row API, feeds, dumps and restores.

Tests/Unit/SQLTests/Scripts has their statements, in composite-types.sql, domains.sql and arrays.sql.
"""

import asyncio
import json
import unittest
from urllib.parse import urlencode

import asyncpg
from psycopg import errors
from psycopg.types.composite import CompositeInfo, register_composite

import marks
import postgres
from client import Database, Problem
from test_restore import RestoreCase

TYPES = """
    create type mood as enum ('low', 'high');
    create domain positive as int default 1 not null check (value > 0);
    create type part as (n positive, m mood, grid int[]);"""


class Interfaces(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster))
        cls.sql.execute(TYPES)

    def test_asyncpg_finds_the_types_and_uses_their_binary_forms(self):
        self.sql.execute("create table sent (k positive, v part[])")
        settings = postgres.settings(self.cluster)

        async def run():
            connection = await asyncpg.connect(f"postgresql://?{urlencode(settings)}")
            try:
                row = await connection.fetchval("insert into sent values ($1, $2) returning sent", 3, [(4, "high", [[1], [None]])])
                self.assertEqual((row["k"], dict(row["v"][0])), (3, {"n": 4, "m": "high", "grid": [[1], [None]]}))
                with self.assertRaises(asyncpg.CheckViolationError) as caught:
                    await connection.fetchval("select $1::part[]", [(0, None, None)])
                self.assertEqual((caught.exception.data_type_name, caught.exception.constraint_name), ("positive", "positive_check"))
                with self.assertRaises(asyncpg.NotNullViolationError):
                    await connection.fetchval("select $1::positive", None)
                with self.assertRaises(asyncpg.CheckViolationError):
                    await connection.copy_records_to_table("sent", records=[(1, [(-1, None, None)])])
            finally:
                await connection.close()

        asyncio.run(run())

    def test_psycopg_registers_a_composite_type(self):
        with postgres.connect(self.cluster) as session:
            info = CompositeInfo.fetch(session, "part")
            register_composite(info, session)
            parts, = session.execute("select %s", [[info.python_type(1, "low", [[1, 2]])]]).fetchone()
            self.assertEqual(parts[0].grid, [[1, 2]])

    def test_copy_checks_domains(self):
        def copy(last):
            with self.sql.cursor().copy("copy copied from stdin") as stream:
                stream.write("1\t(1,,)\n" * 100 + last)

        self.sql.execute("create table copied (k positive, v part)")
        self.assertRaises(errors.CheckViolation, copy, "0\t(1,,)\n")
        self.assertRaises(errors.NotNullViolation, copy, "\\N\t(1,,)\n")
        self.assertRaises(errors.NotNullViolation, copy, "1\t(,,)\n")
        copy("2\t\\N\n")
        self.assertEqual(self.sql.execute("select sum(k), count(v) from copied").fetchone(), (102, 100))

    def test_the_row_api_obeys_the_current_constraints(self):
        self.sql.execute("create domain level as positive; create table levels (k positive primary key, v level)")
        table = self.database.client.on("levels")
        table.row("PUT", 1, {})
        table.put(2, 9)
        for key, value in (0, 1), (3, 0), (3, None):
            self.assertRaisesRegex(Problem, "domain positive", table.put, key, value)
        self.sql.execute("alter domain level add check (value < 10)")
        self.assertRaisesRegex(Problem, "level_check", table.row, "PATCH", 1, {"v": 10})
        self.assertEqual(table.scan(), [(1, 1), (2, 9)])

    def test_a_feed_shows_objects_after_their_type_is_gone(self):
        self.sql.execute("create type box_of as (parts part[]); create table boxes (k int primary key, v box_of)")
        table = self.database.client.on("boxes")
        table.call("POST", "/v1/subscriptions", {"name": "packing", "table": "boxes"})
        value = {"parts": [{"n": 2, "m": "low", "grid": [[1], [2]]}]}
        table.put(1, value)
        self.assertEqual(table.get(1), value)
        self.assertRaisesRegex(Problem, "has no field", table.put, 2, {"pats": []})
        self.sql.execute("drop table boxes; drop type box_of")
        lines = map(json.loads, table.call("GET", "/v1/changes?follow=false&subscription=packing").body.splitlines())
        self.assertEqual([line["after"]["v"] for line in lines if "op" in line], [value])

    def test_a_sort_keeps_fields_and_dimensions_on_disk(self):
        query = "select row(n, 'low', '[0:0][-1:0]={{1,2}}')::part from generate_series(1, 2000) n order by 1 desc offset 1999"
        with self.sql.transaction():
            self.sql.execute("set local work_mem = '64kB'")
            self.assertEqual(self.sql.execute(query).fetchall(), [('(1,low,"[0:0][-1:0]={{1,2}}")',)])


@marks.full
class TypeObjects(RestoreCase):
    def test_a_writer_with_an_older_catalog_cannot_evade_a_constraint(self):
        first, second = self.new_database("racing", TYPES + "create table t (v positive)"), self.connect("racing", node=2)
        second.execute("insert into t values (%s)", ["1"], prepare=True)
        first.execute("alter domain positive add check (value <> 2)")
        self.assertRaises(errors.CheckViolation, second.execute, "insert into t values (%s)", ["2"], prepare=True)
        second.execute("begin isolation level repeatable read; table t")
        first.execute("alter domain positive add check (value <> 3)")
        self.assertRaises(errors.CheckViolation, second.execute, "insert into t values (3); commit")

    def test_dumps_and_restores_keep_the_definitions(self):
        session = self.new_database("kept", TYPES + """
            create table spot (x int); create domain parts as part[] default '{"(2,high,)"}' check (cardinality(value) > 0);
            create table kit (id positive primary key, v parts, s spot); create index on kit (((s).x));
            create view spots as select s, null::spot[] as others from kit;
            comment on column part.n is 'count'; comment on constraint parts_check on domain parts is 'some';
            revoke usage on type part from public; insert into kit (s.x) values (5)""")
        definitions, rows = self.definitions("kept"), session.execute("table kit").fetchall()
        self.new_database("loaded", "\n".join(definitions))
        self.create()
        self.restore("--database kept --as restored")
        for name in "loaded", "restored":
            self.assertEqual(self.definitions(name), definitions)
        self.assertEqual(self.connect("restored").execute("table kit").fetchall(), rows)
        session.execute("alter type part drop attribute m")
        self.assertIn("restored as part1", self.restore("--database kept --table kit --as older"))
        self.assertEqual(session.execute("table older").fetchall(), rows)
