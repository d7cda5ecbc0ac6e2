"""Exact nearest-neighbour searches, and embeddings in the row API, feeds and restores (Docs/Decisions/0232 and 0233).

Tests/Unit/SQLTests/Scripts/vector.sql has the statements, and Tests/sql/vectors the comparison with pgvector.
"""

import json
import unittest

from psycopg import errors

import marks
import postgres
from client import NODES, Database
from test_restore import RestoreCase

DIMENSIONS = 20
# There are ties, nulls and zero vectors, whose cosine distance is NaN.
ITEMS = f"""
    create extension vector;
    create table item (id int primary key, kind int, v vector({DIMENSIONS}), h halfvec, s sparsevec, b bit({DIMENSIONS})) partition by range (id);
    create table item_1 partition of item for values from (0) to (2000);
    create table item_2 partition of item default;
    insert into item select id, id % 7, v, v, v, binary_quantize(v) from generate_series(1, 3000) id, lateral (
        select array_agg(sin(id % 1400 * d) * sign(id % 1100))::vector as v from generate_series(1, {DIMENSIONS}) d where id % 900 <> 0) e"""
QUERY = str([round((n * 37 % 19 - 9) / 7, 3) for n in range(DIMENSIONS)])
SEARCHES = [
    "select id, v <=> %(q)s from item order by 2, id limit 10",
    "select id, 1 - cosine_distance(v, %(q)s) from item_1 where kind = 3 order by %(q)s <=> v, id limit 5 offset 20",
    "select id from item order by v <=> %(q)s desc nulls last, id limit 7",
    "select id from item where id %% 2 = 0 and md5(id::text) < '4' order by v <-> %(q)s, id limit 10",
    "select count(*), sum(id) from (select id from item order by h <#> %(q)s fetch first 3 rows with ties) first",
    "select id from item order by s <+> %(q)s::vector::sparsevec, id limit 10",
    "select id from item order by b <~> binary_quantize(%(q)s::vector), id limit 10",
    "select count(*), sum(id) from item where v <-> %(q)s < 4.5 and b <%%> binary_quantize(%(q)s::vector) < 0.7",
    "select a.id, n.id from item a, lateral (select id from item order by v <-> a.v, id limit 2) n where a.id in (5, 900) order by 1, 2",
    "select id from (select id, v from item_1 union all select -id, v from item_2) u order by v <+> %(q)s, id limit 10",
]


class ExactSearch(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster
        with postgres.connect(cls.cluster) as connection:
            connection.execute(ITEMS)

    def connect(self, node=1):
        return self.enterContext(postgres.connect(self.cluster, node, options="-c enable_result_cache=off"))

    def test_every_node_finds_what_a_plain_sort_finds(self):
        plain = self.connect()
        plain.execute("set enable_kernels = off")
        sessions = [self.connect(node) for node in NODES]
        for search in SEARCHES:
            expected = plain.execute(search, {"q": QUERY}).fetchall()
            self.assertTrue(expected[0][0], search)
            for session in sessions:
                self.assertEqual(session.execute(search, {"q": QUERY}).fetchall(), expected, search)

    def test_only_the_nearest_rows_leave_a_scan(self):
        """The query is computed once for the scan, and at most once for each row that the session ranks."""
        self.connect().execute(f"""
            create function probe() returns vector stable language plpgsql as $$ begin raise notice 'computed'; return '{QUERY}'; end $$""")
        for node in NODES:
            session = self.connect(node)
            notices = []
            session.add_notice_handler(notices.append)
            session.execute("set filestore.disabled_rules = 'evaluate_stable_once'")
            for kernels, calls in ("on", range(3, 200)), ("off", range(1900, 2001)):
                notices.clear()
                session.execute(f"set enable_kernels = {kernels}; select id from item_1 order by v <-> probe() limit 3")
                self.assertIn(len(notices), calls)

    def test_a_search_of_wide_rows_keeps_its_snapshot(self):
        """The rows lie in their leaves, in one overflow page, or with the vector in a second one. Later rows are mostly worse."""
        writer = self.connect()
        writer.execute("""
            create table page (id int primary key, body text, v vector);
            alter table page alter body set storage plain;
            insert into page select n, repeat('x', case when n % 97 = 0 then 20000 when n % 31 = 0 then 6000 else 1100 end),
                                    array[n % 485 * 7 + n / 1000.0] from generate_series(1, 1500) n""")
        search = "select id, length(body) from page where id <> 485 order by v <-> '[0]' limit 4"
        readers = [self.connect(node) for node in NODES]
        for reader in readers:
            reader.execute("begin isolation level repeatable read; select from page limit 1")
        writer.execute("update page set v = '[9999]' where id = 1455; delete from page where id = 970; update page set v = '[0]' where id = 1209")
        for reader in readers:
            self.assertEqual(reader.execute(search).fetchall(), [(970, 20000), (1455, 20000), (1, 1100), (486, 1100)])
            reader.execute("commit")
            self.assertEqual(reader.execute(search).fetchall(), [(1209, 6000), (1, 1100), (486, 1100), (971, 1100)])

    def test_a_row_that_is_dropped_hides_no_error(self):
        self.connect().execute("""
            create table mixed (id int primary key, v vector);
            insert into mixed select n, case n when 1700 then '[9]' else array[n, n]::vector end from generate_series(1, 2000) n""")
        for node in NODES:
            session = self.connect(node)
            self.assertRaises(errors.DataException, session.execute, "select id from mixed order by v <-> '[0,0]' limit 1")
            self.assertEqual(session.execute("select id from mixed where id <> 1700 order by v <-> '[0,0]' limit 1").fetchall(), [(1,)])
            self.assertRaises(errors.DivisionByZero, session.execute,
                              "select id from mixed where id <> 1700 and 1 / (id - 1900) < 5 order by v <-> '[0,0]' limit 1")

    def test_the_largest_values_and_the_writes_of_a_transaction_are_found(self):
        self.connect().execute("""
            create table wide (id int primary key, v vector, s sparsevec);
            insert into wide select n, v, v from generate_series(1, 6) n, cast(array_fill(n, '{16000}') as vector) v""")
        for node in NODES:
            session = self.connect(node)
            for column, type in ("v", "vector"), ("s", "sparsevec"):
                search = f"select id from wide order by {column} <+> array_fill(4.2, '{{16000}}')::{type} limit 2"
                self.assertEqual(session.execute(search).fetchall(), [(4,), (5,)])
                with session.transaction(force_rollback=True):
                    session.execute("update wide set id = 9 where id = 4")
                    self.assertEqual(session.execute(search).fetchall(), [(9,), (5,)])


@marks.full
class Interfaces(RestoreCase):
    TABLE = """
        create extension vector;
        create table point (k text primary key, v vector(2), h halfvec default '[0.1]', s sparsevec default '{2:1}/9',
                            a vector[] default '{"[1]"}', check (v::halfvec(2) <-> '[0,0]' < 9))"""
    ROW = {"k": "a", "v": [1.5, -2], "h": [0.099975586], "s": "{2:1}/9", "a": ["[1]"]}

    def test_values_pass_through_the_row_api_a_feed_and_copy(self):
        session = self.connect()
        session.execute(self.TABLE)
        table = self.client.on("point")
        table.call("POST", "/v1/subscriptions", {"name": "points", "table": "point"})
        table.put("a", [1.5, -2])
        self.assertEqual(table.get("a"), self.ROW["v"])
        lines = map(json.loads, table.call("GET", "/v1/changes?follow=false&subscription=points").body.splitlines())
        self.assertEqual([line["after"] for line in lines if "op" in line], [self.ROW])
        expected = session.execute("table point").fetchall()
        for format in "text", "csv", "binary":
            with session.cursor().copy(f"copy point to stdout (format {format})") as stream:
                data = b"".join(stream)
            session.execute("delete from point")
            with session.cursor().copy(f"copy point from stdin (format {format})") as stream:
                stream.write(data)
            self.assertEqual(session.execute("table point").fetchall(), expected)
            session.execute("create temporary table other (k text, v vector(3), h halfvec, s sparsevec, a vector[])")
            with self.assertRaises(errors.DataException), session.cursor().copy(f"copy other from stdin (format {format})") as stream:
                stream.write(data)
            session.execute("drop table other")

    def test_a_restore_keeps_the_definitions_and_the_values(self):
        session = self.new_database("points", self.TABLE + "; insert into point values ('a', '[1.5,-2]')")
        self.create()
        self.restore("--database points --as restored")
        self.assertEqual(self.definitions("restored"), self.definitions("points"))
        self.assertEqual(self.connect("restored").execute("table point").fetchall(), session.execute("table point").fetchall())
