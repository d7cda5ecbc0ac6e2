"""`filestore.postgres_version`, and the views that monitoring tools read. Tests/sql/applications/test_version17.py runs the tools of 17."""

import unittest

import postgres
import psycopg
from client import Database


class ToolViews(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster

    def connect(self, version=None, node=1, **changes):
        options = {"options": f"-c filestore.postgres_version={version}"} if version else {}
        return self.enterContext(postgres.connect(self.cluster, node, **options, **changes))

    def test_a_session_keeps_the_version_with_which_it_has_started(self):
        self.connect().execute("create database newer")
        earlier = self.connect(dbname="newer")
        earlier.execute("alter database newer set filestore.postgres_version = 17")
        for session, version in (earlier, 15), (self.connect(node=2, dbname="newer"), 17), (self.connect(16, dbname="newer"), 16):
            session.execute("discard all")
            self.assertEqual(session.info.server_version, version * 10_000)
            self.assertEqual(session.execute("select current_setting('server_version_num'), left(version(), 15)").fetchone(),
                             (f"{version}0000", f"PostgreSQL {version}.0"))
        self.assertRaises(psycopg.errors.CantChangeRuntimeParam, earlier.execute, "set filestore.postgres_version = 17")
        self.assertRaises(psycopg.errors.InvalidParameterValue, earlier.execute, "alter database newer set filestore.postgres_version = 18")

    def test_sessions_of_different_versions_share_no_plan_or_rows(self):
        sessions = {version: self.connect(version) for version in (15, 16, 17)}
        for version, session in list(sessions.items()) * 2:
            selected = [column.name for column in session.execute("select * from pg_database").description]
            listed = session.execute("select attname from pg_attribute where attrelid = 1262 and attnum > 0 order by attnum").fetchall()
            self.assertEqual(selected, [name for name, in listed])
            self.assertEqual(("datlocale" in selected, "daticurules" in selected), (version >= 17, version >= 16))
            tables = {name for name, in session.execute("select relname from pg_class")}
            self.assertEqual(("pg_stat_checkpointer" in tables, "pg_stat_io" in tables), (version >= 17, version >= 16))

    def test_a_view_keeps_the_columns_of_its_version(self):
        sessions = self.connect(15), self.connect(17)
        query = "select attstattarget, a.* from (select distinct attname, attndims from pg_attribute) a join pg_attribute using (attname, attndims)"
        for session, name in zip(sessions, ("old", "new")):
            session.execute(f"create view {name} as {query} where attrelid = 1262 and attname = 'datname'")
        sessions[1].execute("create view checkpoints as select num_timed from pg_stat_checkpointer")
        for session in sessions:
            self.assertEqual(session.execute("select * from old, new, checkpoints").fetchall(), [(-1, "datname", 0, None, "datname", 0, 0)])
            self.assertIn("num_timed", session.execute("select pg_get_viewdef('checkpoints')").fetchone()[0])

    def test_connections_show_their_encryption(self):
        other = self.connect(node=2)
        ssl, version, bits, uses_gss = self.connect().execute(
            "select ssl, version, bits, gss_authenticated from pg_stat_ssl join pg_stat_gssapi using (pid) where pid = %s",
            [other.info.backend_pid]).fetchone()
        self.assertEqual((ssl, version, bits >= 128, uses_gss), (True, "TLSv1.3", True, False))

    def test_functions_return_the_values_of_the_statistics_views(self):
        session = self.connect()
        session.execute("create table counted (id int primary key); insert into counted values (1), (2)")
        session.execute("analyze counted")
        self.assertEqual(session.execute("""
            select pg_stat_get_tuples_inserted(relid), pg_stat_get_last_analyze_time(relid) = last_analyze, pg_stat_get_last_vacuum_time(relid)
            from pg_stat_user_tables where relname = 'counted'""").fetchall(), [(2, True, None)])
        self.assertEqual(session.execute("select * from pg_ls_waldir()").fetchall(), [])
        session.execute("create role watcher; set role watcher")
        self.assertRaises(psycopg.errors.InsufficientPrivilege, session.execute, "select pg_ls_waldir()")
