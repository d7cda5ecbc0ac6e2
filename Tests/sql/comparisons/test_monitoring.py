"""Compares the parameters and the statistics views with PostgreSQL's: a monitoring tool must get an answer wherever it gets one there."""

import os
import unittest

import marks
import postgres
import psycopg
import reference
from client import Database
from connection import Connection

WORKLOAD = """
    create extension pg_stat_statements;
    create table item (id serial primary key, kind int, note text, nothing text);
    create index on item (lower(note));
    create table plain (a int);
    create statistics together on kind, lower(note) from item;
    insert into item (kind, note) select n % 5, 'Note ' || n % 5 from generate_series(1, 300) n;
    update item set kind = 9 where id = 1;
    delete from item where id = 2;
    analyze item"""
# The planner does not keep these (Docs/SQL/SQL-tools.md), and PostgreSQL has nulls in them for other data.
UNKEPT = {"most_common_vals", "most_common_val_nulls", "most_common_freqs", "histogram_bounds", "correlation", "stxdmcv", "stxdexpr"}


class Monitoring(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        original = reference.start(cls.addClassCleanup, options="-c shared_preload_libraries=pg_stat_statements")
        cls.addresses = postgres.connection_string(cls.cluster), original
        for address in cls.addresses:
            Connection(address).require("create role watcher; create role reader in role pg_read_all_settings")

    def connect(self, node=1):
        return self.enterContext(postgres.connect(self.cluster, node))

    def test_each_role_reads_the_parameters_that_it_can_read_in_postgresql(self):
        server, original = map(Connection, self.addresses)
        listing = "select name, vartype, unit, context in ('user', 'superuser') from pg_settings where name !~ '[.]'"
        names = [row[0] for row in original.require(listing).rows]
        for role in "none", "watcher", "reader":
            for connection in server, original:
                connection.require(f"set role {role}")
            with self.subTest(role):
                self.assertEqual({row for row in server.require(listing).rows if row[0] in names}, set(original.require(listing).rows))
                shown = ({row[0] for row in connection.require("show all").rows} & set(names) for connection in (server, original))
                self.assertEqual(*shown)
                for form in 'show "{}"', "select current_setting('{}', true)":
                    self.assertEqual(*({name: connection.run(form.format(name)).state for name in names} for connection in (server, original)))

    def test_each_value_fits_its_type(self):
        misfits = self.connect().execute("""
            select name, setting from pg_settings where not coalesce(case
              when vartype in ('integer', 'real') then setting::float8 is not null
              when vartype = 'enum' then setting = any (enumvals)
              when vartype = 'bool' then setting in ('on', 'off') else setting is not null end, false)""").fetchall()
        self.assertEqual(misfits, [])

    def test_a_parameter_without_effect_keeps_its_value(self):
        session = self.connect()
        self.assertRaises(psycopg.errors.FeatureNotSupported, session.execute, "set log_lock_waits = on")
        self.assertRaises(psycopg.errors.CantChangeRuntimeParam, session.execute, "set shared_buffers = '1GB'")

    def test_parameters_describe_the_node(self):
        directory, cache, memory = self.connect(2).execute("""select current_setting('data_directory'),
            pg_size_bytes(current_setting('shared_buffers')), pg_size_bytes(current_setting('shared_memory_size'))""").fetchone()
        self.assertEqual(directory, os.path.realpath(f"{self.cluster.path}/n2/data"))
        self.assertTrue(0 < cache < memory)

    def test_no_statistic_is_null_that_postgresql_always_has(self):
        server, original = map(Connection, self.addresses)
        for connection in server, original:
            connection.require("create schema workload; set search_path = workload")
            connection.require(WORKLOAD)
            connection.require("select pg_stat_force_next_flush()")
        views = original.require("select relname from pg_class where relname like 'pg\\_stat%' and relkind in ('r', 'v')").rows
        self.assertGreater(len(views), 40)
        for (view,) in views:
            # FileStore's version of the extension lacks it (Docs/Operating/Statements.md).
            if view == "pg_stat_statements_info":
                continue
            with self.subTest(view):
                found, expected = (connection.require(f"select * from {view}") for connection in (server, original))
                always = [name for place, name in enumerate(expected.names)
                          if expected.rows and name not in UNKEPT and all(row[place] is not None for row in expected.rows)]
                nulls = [name for name in always if any(row[found.names.index(name)] is None for row in found.rows)]
                self.assertEqual(nulls, [])

    @marks.observes("plans", "execution")
    def test_reads_and_writes_are_counted(self):
        self.connect().execute("create database counted")
        session, other = (self.enterContext(postgres.connect(self.cluster, node, dbname="counted")) for node in (1, 2))
        session.execute("create table item (id int primary key, n int); insert into item select n, n from generate_series(1, 100) n")
        session.execute("analyze item")
        session.execute("select pg_stat_reset()")
        other.execute("select * from item")
        session.execute("select * from item where id between 1 and 5")
        table = "select seq_tup_read, idx_tup_fetch, n_mod_since_analyze from pg_stat_user_tables"
        self.assertEqual(session.execute(table).fetchall(), [(100, 5, 0)])
        with session.transaction():
            session.execute("insert into item values (101, 0), (102, 0); delete from item where id = 1")
            self.assertEqual(session.execute("select n_tup_ins, n_tup_upd, n_tup_del from pg_stat_xact_user_tables").fetchall(), [(2, 0, 1)])
        self.assertEqual(session.execute(table).fetchone()[2], 3)
        session.execute("analyze item")
        self.assertEqual(session.execute(table).fetchone()[2], 0)
        session.execute("select pg_stat_reset_single_table_counters('item'::regclass)")
        totals = "select tup_inserted, tup_updated, tup_deleted, tup_returned >= 105 from pg_stat_database where datname = 'counted'"
        self.assertEqual(other.execute(totals).fetchall(), [(2, 0, 1, True)])
        self.assertEqual(other.execute("select sum(blks_hit) > 0 from pg_stat_database").fetchone(), (True,))
        self.assertEqual(other.execute("select wal_bytes > 0, wal_records > 0 from pg_stat_wal").fetchone(), (True, True))

    def test_the_counts_tell_nothing_about_hidden_rows(self):
        session = self.connect()
        session.execute("""create table secret (id int primary key, owner text); insert into secret values (1, 'admin');
            alter table secret enable row level security; create policy own on secret using (owner = current_user);
            grant select on secret to watcher""")
        session.execute("set role watcher")
        self.assertEqual(session.execute("select * from secret where id < 5").fetchall(), [])
        read = "select seq_tup_read + idx_tup_fetch from pg_stat_user_tables where relname = 'secret'"
        self.assertEqual(session.execute(read).fetchone(), (0,))

    def test_temporary_files_are_listed_and_counted(self):
        session = self.connect()
        session.execute("set work_mem = '64kB'")
        with session.transaction():
            session.execute("declare sorted cursor for select md5(n::text) from generate_series(1, 50000) n order by 1; fetch sorted")
            self.assertEqual(session.execute("select sum(size) > 500000 from pg_ls_tmpdir()").fetchone(), (True,))
        counts = "select temp_files > 0, temp_bytes > 500000 from pg_stat_database where datname = current_database()"
        self.assertEqual(self.connect(2).execute(counts).fetchone(), (True, True))
        session.execute("set role watcher")
        self.assertRaises(psycopg.errors.InsufficientPrivilege, session.execute, "select pg_ls_tmpdir()")

    def test_a_deadlock_is_counted(self):
        self.connect().execute("create database locked")
        first, second = sessions = [Connection(self.addresses[0] + " dbname=locked") for _ in range(2)]
        first.require("create table pair as select generate_series(1, 2) as id")
        for number, session in enumerate(sessions, 1):
            self.addCleanup(session.close)
            session.require("begin")
            session.require(f"update pair set id = id where id = {number}")
        first.connection.send_query(b"update pair set id = id where id = 2")
        second.run("update pair set id = id where id = 1")
        self.assertTrue(first.wait_for_result(60))
        counts = "select deadlocks, sessions from pg_stat_database where datname = 'locked'"
        self.assertEqual(self.connect(3).execute(counts).fetchone(), (1, 2))
