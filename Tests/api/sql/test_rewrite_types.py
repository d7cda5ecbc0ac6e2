"""Changes a type while an online rewrite waits for its exchange (Docs/Internals/Schema-changes.md#the-graph-of-dependencies).

A cell is a type, a way in which a column contains it, a job that uses the column, and a change of the type. The change may be rejected
with 55006, and must then work once the job has been cancelled. Otherwise the job must finish, and every row must be found by its key.
"""

import itertools
import unittest

import psycopg

import marks
import postgres
from cluster import Cluster, free_ports

# For each kind of type `base`: its definition, its value for the number g, and its changes.
TYPES = {
    "composite": ("create type base as (a int, b int)", "row(g % 2, g)::base", [
        "alter type base add attribute c int", "alter type base drop attribute b", "alter type base rename attribute b to c"]),
    "table": ("create table base (a int, b int)", "row(g % 2, g)::base", ["alter table base add c int", "alter table base drop b"]),
    "view": ("create view base as select 1 as a", "row(g)::base", ["create or replace view base as select 1 as a, 2 as b"]),
    "cascade": ("create domain part as int; create type base as (a int, b part)", "row(g % 2, g)::base", ["drop domain part cascade"]),
    "enum": ("create type base as enum ('1', '2', '3', '4', '5', '6')", "g::text::base", [
        "alter type base add value '0' before '2'", "alter type base rename value '1' to 'one'"]),
    "domain": ("create domain base as int", "g::base", ["alter domain base set default 1", "alter domain base add check (value > 1) not valid"]),
}
# For each way to contain it: further definitions, the type of the column, and its value.
CONTAINERS = {
    "itself": ("", "base", "{}"),
    "array": ("", "base[]", "array[{}]"),
    "domain": ("create domain whole as base", "whole", "{}"),
    "composite": ("create type whole as (inside base)", "whole", "row({})::whole"),
}
JOBS = {
    "distribution": "fs_distribute('{t}', by => 'k', groups => 3",
    "key": "fs_rewrite('t', 'add primary key (k)'",
}
ROWS = 6


class ChangedTypes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("types", free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=False)
        cls.cluster.start(1)
        cls.cluster.wait_for_sql()
        cls.schemas = (f"cell{number}" for number in itertools.count())

    def start(self, definitions, procedure):
        """Returns a session in a new schema, and a job that is held before its exchange."""
        session = self.enterContext(postgres.connect(self.cluster, prepare_threshold=None))
        schema = next(self.schemas)
        session.execute(f"create schema {schema}; set search_path = {schema}; {definitions}")
        return session, session.execute(f"call {procedure}, pause_before => 'exchange')").fetchone()[0]

    def check(self, kind, container, procedure, change):
        definition, value, _ = TYPES[kind]
        further, column, wrapped = CONTAINERS[container]
        session, job = self.start(f"""
            {definition}; {further}; create table t (id int, k {column});
            insert into t select g, {wrapped.format(value)} from generate_series(1, {ROWS}) g""", procedure)
        try:
            session.execute(change)
        except psycopg.errors.ObjectInUse:
            self.assertNotIn(kind, ["enum", "domain"], "these changes affect no stored key")
            session.execute(f"call fs_cancel_rewrite({job})")
            session.execute(change)
        else:
            session.execute(f"call fs_resume_rewrite({job})")
        # The domain no longer accepts the first row.
        rows = session.execute("select id, k::text from t where id > 1").fetchall()
        self.assertEqual(len(rows), ROWS - 1)
        for number, key in rows:
            self.assertIn((number,), session.execute(f"select id from t where k = $${key}$$::{column}").fetchall())
        session.close()

    def test_a_new_attribute_does_not_misplace_rows(self):
        self.check("composite", "itself", JOBS["distribution"], "alter type base add attribute c int")

    def test_only_the_fields_of_used_types_are_frozen(self):
        session, job = self.start("create type base as (a int, b int); create type other as (a int); create table t (id int, k base)", JOBS["key"])
        session.execute("alter type other add attribute b int; comment on column base.a is 'x'; alter type base rename to renamed")
        self.assertRaises(psycopg.errors.DependentObjectsStillExist, session.execute, "drop type renamed")
        for change in "drop type renamed cascade", "alter type renamed drop attribute b":
            self.assertRaisesRegex(psycopg.errors.ObjectInUse, f"job {job}", session.execute, change)
        session.execute(f"call fs_resume_rewrite({job})")
        session.execute("alter type renamed add attribute c int")

    def test_a_type_can_be_dropped_with_the_table(self):
        session, _ = self.start("create type base as (a int); create table t (id int, k base)", JOBS["key"])
        session.execute(f"drop schema {session.execute('select current_schema').fetchone()[0]} cascade")

    @marks.full
    def test_all_cells(self):
        for kind, container, job in itertools.product(TYPES, CONTAINERS, JOBS):
            for change in TYPES[kind][2]:
                with self.subTest(change, container=container, job=job):
                    self.check(kind, container, JOBS[job], change)
