"""Tests the retained history, and `fscluster restore --table` without a backup."""

import itertools
import json
import os
import re
import subprocess
import tempfile
import unittest

import psycopg

import marks
import postgres
from cluster import FSCLUSTER, Cluster, free_ports
from test_restore import ORDERS, SHOP

ROW = os.urandom(512 << 10)


class Site:
    """One node, which retains history as a new cluster does."""

    def __init__(self, add_cleanup, **settings):
        self.cluster = Cluster("undo", free_ports(1))
        add_cleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings = {1: {f"FILESTORED_{name.upper()}": value for name, value in {"history_retention": "15m", **settings}.items()}}
        self.sql = None
        add_cleanup(lambda: self.sql and self.sql.close())
        self.start()

    def start(self):
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.sql = postgres.connect(self.cluster)

    def restart(self):
        self.sql.close()
        self.cluster.kill(1)
        self.start()

    def run(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=300)

    def rows(self, query):
        return self.sql.execute(query).fetchall()

    def commit(self, script):
        """Returns a value for --to at which the script has run."""
        self.sql.execute(script)
        return str(self.rows("select fs_last_commit()")[0][0])

    def call(self, method, path, body=None):
        response = self.cluster.call(method, path, body)
        assert response.status < 300, response.body
        return response

    def stored(self, name):
        """Returns the number of SQL's stored tables for the tables and indexes with this name."""
        tables = self.cluster.call("GET", "/v1/tables", headers={"fs-schema": "fs_storage"}).json["tables"]
        return sum(table["name"].startswith("sql.") and table["name"].endswith("." + name) for table in tables)

    def finish_sweeping(self):
        """Returns once the sweeper has examined all that was dropped before. It never retains the storage of a rollback."""
        for _ in range(2):
            self.sql.execute("begin; create table probe (k int); rollback")
            self.cluster.wait(lambda: not self.stored("probe"), "the sweeper has run")

    def history_seconds(self):
        self.cluster.wait(lambda: "history_seconds" in self.call("GET", "/v1/warnings").json, "the reach of the history is known")
        return self.call("GET", "/v1/warnings").json["history_seconds"]


class Case(unittest.TestCase):
    def succeeds(self, site, *arguments):
        done = site.run(*arguments)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertNotRegex(done.stdout + done.stderr, r"sql\.\w+")
        return done.stdout

    def fails(self, message, site, *arguments):
        done = site.run(*arguments)
        self.assertNotEqual(done.returncode, 0)
        self.assertRegex(done.stderr, message)
        self.assertNotRegex(done.stderr, r"sql\.\w+")
        return done.stderr

    def assert_nothing_is_left(self, site):
        self.assertEqual(site.call("GET", "/v1/snapshots").json["snapshots"], [])
        tables = site.cluster.call("GET", "/v1/tables", headers={"fs-schema": "fs_storage"}).json["tables"]
        self.assertEqual([table["name"] for table in tables if table["name"].startswith("restore_incomplete")], [])


class Restore(Case):
    @classmethod
    def setUpClass(cls):
        cls.site = Site(cls.addClassCleanup)

    def restore(self, table, point, *options):
        return self.succeeds(self.site, "restore", "--table", table, "--to", point, *options)

    def test_a_dropped_table_comes_back_with_its_definition(self):
        site = self.site
        point = site.commit(f"create role clerk; {SHOP}; grant select on orders to clerk")
        before = site.rows(ORDERS.format("orders"))
        site.sql.execute("update orders set amount = 0; drop table orders")
        site.finish_sweeping()
        site.restart()
        site.finish_sweeping()
        self.succeeds(site, "check")
        self.restore("orders", point)
        self.assertEqual(site.rows(ORDERS.format("orders")), before)
        self.assertEqual(site.rows("select count(*) from pg_indexes where tablename = 'orders'"), [(3,)])
        self.assertEqual(site.rows("select has_table_privilege('clerk', 'orders', 'select')"), [(True,)])
        self.assertGreater(site.rows("insert into orders (amount) values (1) returning id")[0][0], before[-1][0])
        self.assertRaises(psycopg.errors.CheckViolation, site.sql.execute, "insert into orders (amount) values (-1)")
        self.succeeds(site, "check")
        self.assert_nothing_is_left(site)

    def test_a_replaced_function_that_an_index_calls_indirectly_is_named(self):
        self.check_replaced_functions("indirect", lambda caller, place: (caller, place) == ("quoted body", "index"))

    @marks.full
    def test_a_function_that_was_replaced_is_restored_too_or_named(self):
        self.check_replaced_functions("replaced", lambda caller, place: True)

    def check_replaced_functions(self, prefix, is_chosen):
        callers = {
            "directly": ("", "g({})"),
            "quoted body": ("create function f(a int) returns int immutable language plpgsql as 'begin return SCHEMA.g(a); end'", "f({})"),
            "standard body": ("create function f(a int) returns int immutable return g(a)", "f({})"),
            "default": ("create function f(a int, b int default g(1)) returns int immutable return b", "f({})"),
            "operator": ("create operator ### (rightarg = int, function = g)", "(### {})")}
        places = {
            "index": "create table t (k int); create index on t (({k}))",
            "check": "create table t (k int check ({k} > 0))",
            "generated column": "create table t (k int, v int generated always as ({k}) stored)",
            "domain": "create domain d as int check ({value} > 0); create table t (k d)"}
        site, outputs = self.site, {}
        self.addCleanup(site.sql.execute, "reset search_path")
        for number, (caller, place) in enumerate(cell for cell in itertools.product(callers, places) if is_chosen(*cell)):
            schema, (definition, call) = f"{prefix}{number}", callers[caller]
            self.addCleanup(site.sql.execute, f"drop schema {schema} cascade")
            point = site.commit(f"""
                create schema {schema}; set search_path = {schema};
                create function g(a int) returns int immutable language sql as 'select a'; {definition.replace("SCHEMA", schema)};
                {places[place].format(k=call.format("k"), value=call.format("value"))}; insert into t values (1)""")
            site.sql.execute("drop table t; create or replace function g(a int) returns int immutable language sql as 'select -a'")
            done = site.run("restore", "--table", "t", "--schema", schema, "--to", point)
            self.assertEqual(done.returncode, 0, done.stderr)
            outputs[schema] = (caller, place, f"function {schema}.g has been replaced" in done.stdout + done.stderr)
        problems = site.run("check").stdout
        damaged = {schema for schema in outputs if re.search(rf"\b{schema}\b", problems)}
        self.assertTrue(damaged, problems)
        self.assertEqual([(caller, place, is_named) for schema, (caller, place, is_named) in outputs.items() if is_named != (schema in damaged)], [])

    def test_each_kind_of_change_is_undone_in_a_copy(self):
        changes = {"updated": "update {} set v = 0", "truncated": "truncate {}", "rewritten": "alter table {} alter v type text using 'x'"}
        points = {name: self.site.commit(f"""
            create table {name} (k int primary key, v int, unique (v, k)) partition by hash (k);
            create table {name}_0 partition of {name} for values with (modulus 2, remainder 0);
            create table {name}_1 partition of {name} for values with (modulus 2, remainder 1);
            insert into {name} select n, -n from generate_series(1, 3000) n""") for name in changes}
        for name, change in changes.items():
            self.site.sql.execute(change.format(name))
        self.site.finish_sweeping()
        for name, point in points.items():
            with self.subTest(name):
                error = self.fails("already exists.*--as", self.site, "restore", "--table", name, "--to", point)
                self.assertEqual(error.count("--as"), 1, error)
                self.restore(name, point, "--as", f"{name}_before")
                self.assertEqual(self.site.rows(f"select count(*) from {name}_before where v = -k"), [(3000,)])
        self.assert_nothing_is_left(self.site)

    def test_a_table_of_the_row_api_comes_back_although_its_name_was_taken_again(self):
        site = self.site
        description = {"name": "typed", "columns": [{"name": "k", "type": "int64"}, {"name": "v", "type": "text"}], "primary_key": ["k"]}
        site.call("POST", "/v1/tables", description)
        point = site.commit("insert into typed select n, repeat('x', 500) || n from generate_series(1, 3000) n")
        before = site.rows("select * from typed order by k")
        site.sql.execute("delete from typed where k > 1")
        site.call("DELETE", "/v1/tables/typed?confirm=typed")
        site.call("POST", "/v1/tables", description)
        self.restore("typed", point, "--as", "typed_before")
        self.assertEqual(site.rows("select * from typed_before order by k"), before)
        site.sql.execute("drop table typed")
        self.restore("typed", point)
        self.assertEqual(site.call("GET", "/v1/tables/typed/rows/3000").json["v"], before[-1][1])

    def test_a_time_names_the_point_in_another_database(self):
        self.site.sql.execute("create database shop")
        with postgres.connect(self.site.cluster, dbname="shop") as shop:
            shop.execute("create schema sales; create table sales.t (k int); insert into sales.t values (1)")
            written = shop.execute("select fs_last_commit()").fetchone()[0]

            def covering_time():
                now, snapshot = shop.execute("select to_json(now()), fs_snapshot_at(now())").fetchone()
                return snapshot >= written and now

            self.site.cluster.wait(covering_time, "the time of the insert is recorded")
            point = covering_time()
            shop.execute("drop table sales.t")
            self.restore("t", point, "--database", "shop", "--schema", "sales")
            self.assertEqual(shop.execute("table sales.t").fetchall(), [(1,)])

    def test_slots_survive_and_the_restored_rows_do_not_expire(self):
        site = self.site
        site.sql.execute("create table published (k int primary key); create publication news for table published")
        site.sql.execute("select pg_create_logical_replication_slot('news', 'pgoutput')")
        self.addCleanup(site.sql.execute, "select pg_drop_replication_slot('news')")
        point = site.commit("""create table brief (k int primary key, until timestamptz) with (expiry_column = 'until');
                               insert into brief values (1, now() + '1 day')""")
        site.sql.execute("drop table brief")
        done = site.run("restore", "--table", "brief", "--to", point)
        self.assertRegex(done.stderr, "the rows of table public.brief do not expire")
        site.sql.execute("insert into published values (1)")
        changes = site.rows("select data from pg_logical_slot_get_binary_changes('news', null, null, 'proto_version', '1', 'publication_names', 'news')")
        self.assertEqual([data[:1] for data, in changes].count(b"I"), 1)

    def test_errors_name_their_cause(self):
        point = self.site.commit("create table early (k int)")
        self.site.sql.execute("create table late (k int)")
        self.fails("has no table late at that time", self.site, "restore", "--table", "late", "--as", "copy", "--to", point)
        self.fails("oldest retained time is", self.site, "restore", "--table", "early", "--as", "copy", "--to", "-1 hour")
        self.fails("in the future", self.site, "restore", "--table", "early", "--as", "copy", "--to", "2999-01-01T00:00:00Z")
        self.fails("in the future", self.site, "restore", "--table", "early", "--as", "copy", "--to", "2999-01-01 00:00:00.647219+00")
        self.fails("needs --to, also for a dropped table", self.site, "restore", "--table", "early")
        self.fails("--table and --to", self.site, "restore", "--to", point)
        self.site.sql.execute("create role reader login; grant fs_history to reader")
        call = {"step": "hold", "id": 1, "marker": "m", "source": {"database": "d"}, "target": {"database": "d"}, "past": {"point": f"@{point}"}}
        self.assertEqual(self.site.cluster.call("POST", "/v1/restore", call, token=self.site.cluster.make_token("reader")).status, 403)
        self.assert_nothing_is_left(self.site)

    def test_status_says_how_far_back_the_history_reaches(self):
        self.site.commit("create table reach (k int)")
        self.assertLessEqual(self.site.history_seconds(), 900)
        self.assertRegex(self.succeeds(self.site, "status"), r"history reaches back \d")


class Limits(Case):
    def test_retired_storage_is_bounded_by_its_count_and_its_age(self):
        site = Site(self.addCleanup, retired_tables="2")
        site.sql.execute("create database other")
        with postgres.connect(site.cluster, dbname="other") as other:
            other.execute("create table spared as select 1 as k")
            other.execute("drop table spared")
        site.sql.execute("create table t (k int primary key); create temporary table brief (k int)")
        points = []
        for number in range(4):
            points.append(site.commit(f"insert into t values ({number}); insert into brief values (1)"))
            site.sql.execute("truncate t, brief")
        site.cluster.wait(lambda: site.stored("t") == 3, "only the last two are kept")
        site.finish_sweeping()
        self.assertEqual((site.stored("t"), site.stored("spared")), (3, 1))
        read = site.cluster.call("GET", "/v1/tables/t/rows", headers={"fs-read": f"snapshot={points[1]}"})
        self.assertEqual((read.status, read.json["code"]), (410, "snapshot-too-old"))
        self.fails("no longer retained", site, "restore", "--table", "t", "--as", "copy", "--to", points[1])
        self.assert_nothing_is_left(site)
        site.call("PUT", "/v1/settings/history-retention", {"value": "1s"})
        site.cluster.wait(lambda: site.stored("t") == 1, "the others have expired")

    def test_a_role_displaces_only_its_own_tables_and_status_names_it(self):
        site = Site(self.addCleanup, retired_tables="4")
        site.sql.execute("create role tester login; grant create on schema public to tester")
        point = site.commit("create table precious as select 1 as k")
        site.sql.execute("drop table precious")
        site.finish_sweeping()
        self.assertNotIn("removed some tables early", self.succeeds(site, "status"))
        with postgres.connect(site.cluster, user="tester", password=site.cluster.make_token("tester")) as tester:
            for _ in range(8):
                tester.execute("create table scratch (k int)")
                tester.execute("drop table scratch")
        site.cluster.wait(lambda: site.stored("scratch") + site.stored("precious") == 4, "only four tables are kept")
        self.succeeds(site, "restore", "--table", "precious", "--to", point)
        self.assertEqual(site.rows("table precious"), [(1,)])
        self.assertIn("early that were dropped or replaced by role tester in database filestore.", " ".join(self.succeeds(site, "status").split()))

    def test_a_backup_leaves_out_retired_storage_and_its_restore_is_not_prevented_by_any(self):
        site = Site(self.addCleanup)
        backups = self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-"))
        site.sql.execute("create table kept as select 1 as k; create table gone as select generate_series(1, 5000) as k")
        site.sql.execute("drop table gone")
        self.succeeds(site, "backup", "create", backups)
        target = Site(self.addCleanup)
        target.sql.execute("create table own (k int primary key)")
        target.sql.execute("drop table own")
        self.assertEqual((site.stored("gone"), target.stored("own")), (1, 1))
        self.succeeds(target, "restore", backups)
        self.assertEqual([target.stored(name) for name in ("gone", "own", "kept")], [0, 0, 1])

    @marks.full
    def test_a_standby_leaves_out_retired_storage(self):
        primary, standby = Site(self.addCleanup), Site(self.addCleanup)
        for site in (primary, standby):
            site.sql.execute("create table gone as select generate_series(1, 5000) as k")
            site.sql.execute("drop table gone")
        primary.sql.execute("create table kept as select 1 as k")
        token = self.succeeds(primary, "dc", "token").strip()
        self.succeeds(standby, "dc", "link", "--yes", "--primary", f"127.0.0.1:{primary.cluster.ports[0]}", "--token", token)
        self.assertEqual((primary.stored("gone"), standby.stored("gone"), standby.stored("kept")), (1, 0, 1))
        self.succeeds(standby, "dc", "verify")
        primary.call("PUT", "/v1/settings/history-retention", {"value": "10s"})
        primary.cluster.wait(lambda: not primary.stored("gone"), "the primary has removed it", seconds=180)
        primary.sql.execute("create table later (k int)")
        standby.cluster.wait(lambda: standby.stored("later"), "the standby has passed that drop")


@marks.full
class SmallDisk(Case):
    LIMIT = 256 << 20

    def setUp(self):
        self.site = Site(self.addCleanup, disk_limit=f"{self.LIMIT >> 20}MiB", cores="1")

    def accepts(self, statement, *parameters):
        try:
            self.site.sql.execute(statement, parameters)
            return True
        except psycopg.errors.DiskFull:
            return False

    def test_a_drop_frees_its_space_on_a_full_disk(self):
        site = self.site
        site.sql.execute("create table earlier (k int); create table big (padding bytea); drop table earlier")
        site.finish_sweeping()
        self.assertEqual(site.stored("earlier"), 1)

        def is_full():
            try:
                site.sql.execute("insert into big values (%b)", (ROW,))
            except psycopg.errors.DiskFull as error:
                return "disk-limit" in str(error)
            return False

        self.assertTrue(any(is_full() for _ in range(5000)))
        site.cluster.wait(lambda: not site.stored("earlier"), "retired storage gives way")
        site.sql.execute("drop table big")
        site.cluster.wait(lambda: not site.stored("big") and self.accepts("create table more (k int)"), "writes resume", seconds=180)

    def test_old_versions_stay_within_their_share(self):
        site = self.site
        site.sql.execute("create table t (padding bytea); insert into t values ('')")

        def retained():
            return site.call("GET", "/v1/snapshots").json["retained_bytes"]

        # Together, the rounds write more than the disk holds.
        for _ in range(8):
            for _ in range(80):
                site.cluster.wait(lambda: self.accepts("update t set padding = %b", os.urandom(len(ROW))), "the log has space")
            site.cluster.wait(lambda: retained() <= self.LIMIT // 10, "the history is within its share")

    def test_retired_storage_stays_within_its_share(self):
        site = self.site
        site.sql.execute("create table t (padding bytea)")
        for _ in range(8):
            for _ in range(50):
                site.cluster.wait(lambda: self.accepts("insert into t values (%b)", ROW), "the log has space")
            site.sql.execute("truncate t")
            # At most two copies of 25 MiB fit into a quarter of the disk.
            site.cluster.wait(lambda: site.stored("t") <= 3, "the retired storage is within its share")
        site.finish_sweeping()
        self.assertGreater(site.stored("t"), 1)


@marks.full
class LargeTable(Case):
    def test_a_million_rows_come_back(self):
        site = Site(self.addCleanup)
        point = site.commit("create table big (k int primary key, v text); insert into big select n, md5(n::text) from generate_series(1, 1000000) n")
        site.sql.execute("drop table big")
        summary = json.loads(self.succeeds(site, "restore", "--table", "big", "--to", point, "--json"))
        print(f"restored {summary['rows']} rows in {summary['seconds']:.1f} s")
        self.assertEqual(site.rows("select count(*) from big where v = md5(k::text)"), [(1000000,)])
