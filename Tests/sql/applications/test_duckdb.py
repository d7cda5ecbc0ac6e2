"""Changes tables with DuckDB's extension `postgres`, which finds rows by their `ctid`, on FileStore and on PostgreSQL."""

import json
import os
import subprocess
import unittest

import postgres
import psycopg
import pypi
import reference
from cluster import Cluster, free_ports

# Runs in the virtualenv. It attaches the database as `p`, and prints the result of each statement.
CLIENT = """
import importlib.resources, json, sys, duckdb
session = duckdb.connect()
folder = importlib.resources.files("duckdb_extension_postgres_scanner")
session.execute(f"load '{next(folder.rglob('*.duckdb_extension'))}'")
session.execute("set enable_progress_bar = false; attach '' as p (type postgres)")
print(json.dumps([session.execute(statement).fetchall() for statement in sys.argv[1:]]))
"""
# More rows than fit 16 bits, twice.
ROWS = 140_000
CHANGES = [
    "update p.t set v = v + id",
    "delete from p.t where id % 100000 = 0",
    f"""merge into p.t using (select range id from range(1, {ROWS + 10}, 3)) s on t.id = s.id
        when matched and t.id % 2 = 0 then delete when matched then update set v = -t.v when not matched then insert (id, v) values (s.id, 7)""",
    "update p.t set v = 0 where id between 500 and 999",
    "select count(*), sum(v) from p.t",
]


class DuckDB(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster("duckdb", ports=free_ports(1))
        cls.addClassCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.start(1)
        cluster.wait_ready(1)
        cls.servers = [postgres.settings(cluster), psycopg.conninfo.conninfo_to_dict(reference.start(cls.addClassCleanup, free_ports(1)[0]))]

    def outcome(self, settings, setup, statements):
        """Returns DuckDB's results, and a checksum of the table `t`."""
        with psycopg.connect(**settings, autocommit=True) as session:
            session.execute(f"drop table if exists t; {setup}")
            variables = {"PG" + name.replace("dbname", "database").upper(): str(value) for name, value in settings.items()}
            done = subprocess.run([pypi.programs("sql") / "python", "-c", CLIENT, *statements], env={**os.environ, **variables},
                                  capture_output=True, text=True, timeout=1800)
            self.assertEqual(done.returncode, 0, done.stderr[-2000:])
            return json.loads(done.stdout), session.execute("select md5(string_agg(id || ':' || v, ' ' order by id)) from t").fetchall()

    def assert_same_outcome(self, setup, statements):
        self.assertEqual(*(self.outcome(settings, setup, statements) for settings in self.servers))

    def test_update_delete_and_merge_change_the_right_rows(self):
        self.assert_same_outcome(f"create table t (id int primary key, v int); insert into t select g, 0 from generate_series(1, {ROWS}) g", CHANGES)

    def test_a_table_that_duckdb_has_just_loaded_can_be_read_and_changed(self):
        """DuckDB then estimates the table's pages itself, and reads ranges of them."""
        load = f"create table p.t as select range id, 0::bigint v, [range] l from range(1, {ROWS + 1})"
        self.assert_same_outcome("", [load, "select count(*) from p.t", "set pg_pages_per_task = 50", "select count(*) from p.t", *CHANGES])
