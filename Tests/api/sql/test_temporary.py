"""Temporary objects beside other sessions, and beyond memory. Tests/Unit/SQLTests/Scripts/temporary.sql has their statements."""

import random
import unittest

import psycopg

import postgres
from client import Database


class TemporaryObjects(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)

    def setUp(self):
        self.a, self.b = (self.enterContext(postgres.connect(self.database.cluster)) for _ in range(2))

    def state(self, connection, statement):
        with self.assertRaises(psycopg.Error) as caught:
            connection.execute(statement)
        return caught.exception.sqlstate

    def test_sessions_share_no_plan_result_or_definition(self):
        self.a.execute("create table same as select 1 as n")
        for connection, value in (self.a, 2), (self.b, 3):
            for _ in range(3):
                self.assertEqual(connection.execute("select sum(n) from same").fetchall(), [(1,)])
            self.assertEqual(connection.execute("select from pg_class where relpersistence = 't'").rowcount, 0)
            connection.execute(f"create temp table same as select {value} as n")
            connection.execute(f"create table other_{value} ()")
            for _ in range(3):
                self.assertEqual(connection.execute("select sum(n) from same").fetchall(), [(value,)])
        self.a.execute("discard all")
        self.assertEqual(self.a.execute("select n from same").fetchall(), [(1,)])

    def test_another_session_can_drop_what_a_temporary_object_uses(self):
        self.a.execute("create type tone as enum ('low'); create table base (a int, b int)")
        self.a.execute("create temp table tones as select 'low'::tone; create temp view on_base as select a from base")
        self.b.execute("drop type tone; alter table base alter a type text")
        self.assertEqual(self.state(self.a, "table tones"), "42P01")
        self.assertEqual(self.state(self.a, "table on_base"), "55000")
        self.b.execute("alter table base drop a")
        self.assertEqual(self.state(self.a, "table on_base"), "42703")
        self.a.execute("create temp table tones (); discard temp")

    def test_a_composite_value_is_not_read_as_another_type(self):
        self.a.execute("create type pair as (x int); create temp table pairs as select array[row(2)::pair] as list")
        self.b.execute("alter type pair add attribute y int")
        self.assertEqual(self.a.execute("select list[1].x, list[1].y from pairs").fetchall(), [(2, None)])
        self.b.execute("alter type pair alter attribute x type real")
        self.assertEqual(self.state(self.a, "table pairs"), "42P01")

    def test_nothing_shared_refers_to_a_temporary_object(self):
        self.a.execute("create temp sequence s; create temp table t (a int)")
        for statement in "create table p (a int default nextval('s'))", "create table p (a t)":
            self.assertEqual(self.state(self.a, statement), "0A000", statement)

    def test_a_grant_applies_only_to_the_table_of_its_session(self):
        self.a.execute("create role visitor")
        for connection in self.a, self.b:
            connection.execute("create temp table same ()")
        self.a.execute("grant select on same to visitor; set role visitor; table same")
        self.b.execute("set role visitor")
        self.assertEqual(self.state(self.b, "table same"), "42501")

    def test_creating_needs_the_privilege(self):
        self.a.execute("create role guest; create temp table private ()")
        self.a.execute("set role guest; create temp table own (a serial); insert into own default values")
        self.assertEqual(self.state(self.a, "table private"), "42501")
        self.b.execute("revoke temp on database filestore from public")
        self.assertEqual(self.state(self.a, "create temp table another ()"), "42501")

    def test_a_spilled_table_equals_its_model(self):
        run, generator, size = self.a.execute, random.Random(1), 3000
        run("set work_mem = '64kB'; create temp table big (id int primary key, n int, pad text); create index on big (n)")
        model = {key: 0 for key in generator.sample(range(size), size)}
        with self.a.cursor().copy("copy big from stdin") as copy:
            copy.write("".join(f"{key}\t0\t{'x' * 100}\n" for key in model))
        self.assertEqual(self.state(self.a, f"insert into big select generate_series({3 * size}, {size - 1}, -1)"), "23505")
        run("begin")
        for step in range(1, 10):
            before, low = dict(model), generator.randrange(size)
            run(f"savepoint s; delete from big where id % 7 = {step % 7}")
            run(f"insert into big select generate_series({low}, {low + 499}), {step} on conflict (id) do update set n = {step}")
            model = {key: n for key, n in model.items() if key % 7 != step % 7} | dict.fromkeys(range(low, low + 500), step)
            if step % 3 == 0:
                run("rollback to s")
                model = before
            rows = sorted(model.items())
            self.assertEqual(run("select id, n from big order by id").fetchall(), rows)
            self.assertEqual(run(f"select id, n from big where id < {low} order by id desc").fetchall(), [row for row in rows if row[0] < low][::-1])
            self.assertEqual(run("select id, n from big where n = 1 order by id").fetchall(), [row for row in rows if row[1] == 1])
        run("rollback")
        self.assertEqual(run("select count(*), sum(n) from big").fetchall(), [(size, 0)])

    def test_large_values(self):
        value = random.Random(1).randbytes(3 << 20)
        self.a.execute("create temp table blobs (id int primary key, data bytea)")
        self.a.execute("insert into blobs values (1, %s)", [value])
        self.a.execute("update blobs set data = data || 'x'")
        self.assertTrue(self.a.execute("select data from blobs", binary=True).fetchone()[0] == value + b"x")
