"""Tests the expiry of rows. With FS_LONG, the table in which nothing is due has a million rows."""

import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
import time

import psycopg

import marks
import postgres
import test_standby
from client import NODES, Database, TransactionCase, retrying
from cluster import FSCLUSTER
from test_changes import Feed

COLUMNS = "(k int primary key, ends timestamptz)"
EXPIRING = "with (expiry_column = 'ends')"
PAST, FUTURE = "now() - interval '1 hour'", "now() + interval '1 hour'"


class Case(TransactionCase):
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys(NODES, cls.settings))
        cls.cluster, cls.client = cls.database.cluster, cls.database.client
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster, 2))

    def tearDown(self):
        """The job's own transactions come and go, so the cluster never becomes idle."""
        for node, process in self.cluster.processes.items():
            self.assertIsNone(process.poll(), self.cluster.log_end(node))

    def connect(self, cluster=None, **changes):
        return self.enterContext(postgres.connect(cluster or self.cluster, **changes))

    def column(self, query, sql=None):
        return [row[0] for row in (sql or self.sql).execute(query)]

    def wait_for(self, table, keys, sql=None):
        self.cluster.wait(lambda: self.column(f"select k from {table} order by k", sql) == keys, f"{table} has the keys {keys}", 120, pause=0.2)

    def indexes(self, table, sql=None):
        return self.column(f"select indexname from pg_indexes where tablename = '{table}' and indexname not like '%pkey' order by 1", sql)

    def await_poll(self, sql=None):
        """Returns once the job has examined every table of the database, and has deleted a row of another one."""
        for _ in range(2):
            (sql or self.sql).execute(f"create table if not exists probe {COLUMNS} {EXPIRING}; insert into probe values (1, now())")
            self.wait_for("probe", [], sql)

    def warnings(self):
        return [one["cause"] for one in self.client.call("GET", "/v1/warnings").json["warnings"] if one["kind"] == "expiry"]

    def wait_for_warning(self, text):
        self.cluster.wait(lambda: any(text in cause for cause in self.warnings()), f"a warning has: {text}", 120, pause=0.5)

    def fscluster(self, *arguments, cluster=None):
        done = subprocess.run(
            [FSCLUSTER, *map(str, arguments), "--directory", (cluster or self.cluster).path], capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout + done.stderr


class Definitions(Case):
    def test_bad_definitions(self):
        self.sql.execute(f"""create table good {COLUMNS} {EXPIRING}; create materialized view frozen as select * from good;
                             create domain end_time as timestamptz; create role stranger""")
        for code, statement in (
            ("42703", f"create table bad (k int) {EXPIRING}"),
            ("42804", f"create table bad (ends timestamp) {EXPIRING}"),
            ("42804", f"create table bad (ends end_time) {EXPIRING}"),
            ("22023", "alter table good set (expiry_column = ends, expiry_column = ends)"),
            ("0A000", f"create temporary table bad {COLUMNS} {EXPIRING}"),
            ("42809", "alter materialized view frozen set (expiry_column = ends)"),
            ("42501", "set local role stranger; alter table good reset (expiry_column)"),
            ("42804", "drop materialized view frozen; alter table good alter ends type date"),
            ("2BP01", "drop materialized view frozen; alter table good drop ends"),
        ):
            with self.subTest(statement), self.assertRaises(psycopg.Error) as caught:
                self.sql.execute(statement)
            self.assertEqual(caught.exception.sqlstate, code, caught.exception)

    def test_the_table_always_has_one_suitable_index(self):
        self.sql.execute("create table indexed (k int primary key, ends timestamptz, other int)")
        added = ["indexed_ends_expiry_idx"]
        for statement, indexes, options in (
            ("alter table indexed set (expiry_column = ends)", added, ["expiry_column=ends"]),
            ("create index own on indexed (ends, other)", ["own"], ["expiry_column=ends"]),
            ("alter table indexed drop other", added, ["expiry_column=ends"]),
            ("reindex index concurrently indexed_ends_expiry_idx", added, ["expiry_column=ends"]),
            ("create index concurrently own on indexed (ends, k)", ["own"], ["expiry_column=ends"]),
            ("drop index own", added, ["expiry_column=ends"]),
            ("create index partial on indexed (ends) where k > 0", added + ["partial"], ["expiry_column=ends"]),
            ("drop index partial, indexed_ends_expiry_idx", added, ["expiry_column=ends"]),
            ("alter table indexed rename ends to until", added, ["expiry_column=until"]),
            ("alter table indexed reset (expiry_column)", [], None),
            ("alter table indexed add ends timestamptz, set (expiry_column = ends, fillfactor = 50)", added, ["fillfactor=50", "expiry_column=ends"]),
            ("alter table indexed drop ends cascade", [], ["fillfactor=50"]),
        ):
            self.sql.execute(statement)
            self.assertEqual((self.indexes("indexed"), self.column("select reloptions from pg_class where relname = 'indexed'")),
                             (indexes, [options]), statement)

    def test_a_statement_that_replaces_the_suitable_index_builds_no_other(self):
        self.sql.execute(f"create table replaced (k int primary key, ends timestamptz constraint by_end unique) {EXPIRING}")
        notices = []

        def note(notice):
            notices.append(notice.message_primary)

        self.sql.add_notice_handler(note)
        self.addCleanup(self.sql.remove_notice_handler, note)
        self.sql.execute("alter table replaced drop constraint by_end, add check (k > 0), add constraint by_end unique (ends, k)")
        self.assertEqual(notices, [])
        self.sql.execute("alter table replaced drop constraint by_end")
        self.assertEqual(notices, ['created index "replaced_ends_expiry_idx" for the expiry of rows in table "replaced"'])

    def test_a_dump_for_postgresql_has_only_the_index(self):
        self.sql.execute(f"create table dumped {COLUMNS} with (expiry_column = ends, fillfactor = 50, partition = hash, shards = 2)")
        # The node must not serve a dump from the rows that it has cached for the previous one.
        for setting, has_expiry, has_sharding in (("expiry=on", True, False), ("expiry=off", False, False), ("sharding=on", True, True)):
            dump = postgres.run(self.cluster, "pg_dump", "-t", "dumped", f"dbname=filestore options='-c filestore.dump_{setting}'")
            self.assertEqual(("expiry_column=ends" in dump, "partition=" in dump), (has_expiry, has_sharding), dump)
            self.assertIn("fillfactor='50'", dump)
            self.assertIn("CREATE INDEX dumped_ends_expiry_idx", dump)

    def test_the_row_api_and_fscluster(self):
        def rows(table):
            return [row["k"] for row in self.client.call("GET", f"/v1/tables/{table}/rows").json["rows"]]

        columns = [{"name": "k", "type": "int64"}, {"name": "ends", "type": "timestamp", "nullable": True}]
        body = {"name": "created", "columns": columns, "primary_key": ["k"]}
        for code, column in (("type-mismatch", "k"), ("unknown-column", "absent"), ("invalid-argument", 1)):
            self.fails(code, self.client.call, "POST", "/v1/tables", {**body, "expiry_column": column})
        self.assertEqual(self.client.call("POST", "/v1/tables", {**body, "expiry_column": "ends"}).json["expiry_column"], "ends")
        self.fscluster("tables", "create", "by_command", "k:int64", "ends:timestamp:nullable", "--key", "k", "--expiry-column", "ends")
        self.client.call("POST", "/v1/tables", {**body, "name": "changed"})
        self.fscluster("tables", "expire", "changed", "--column", "ends")
        self.assertRegex(self.fscluster("tables", "describe", "changed"), r"expiry column +ends")
        feed = Feed(self.client, "table=changed")
        self.addCleanup(feed.close)
        feed.through(0)
        for table in ("created", "by_command", "changed"):
            for key, ends in ((1, "2001-01-01T00:00:00Z"), (2, "9001-01-01T00:00:00Z"), (3, None)):
                self.client.on(table).row("PUT", key, {"ends": ends})
        self.cluster.wait(lambda: [rows(table) for table in ("created", "by_command", "changed")] == [[2, 3]] * 3, "the rows have expired")
        self.assertEqual(next(line["key"] for line in feed if line.get("op") == "d"), 1)
        self.assertNotIn("expiry_column", json.loads(self.fscluster("tables", "expire", "changed", "--never", "--json")))
        self.client.on("changed").row("PUT", 1, {"ends": "2001-01-01T00:00:00Z"})
        self.await_poll()
        self.assertEqual(rows("changed"), [1, 2, 3])

    def test_a_table_that_is_created_from_a_description_has_the_same_expiry(self):
        self.sql.execute(f"create table original {COLUMNS} with (expiry_column = ends, expiry_interval = '30 days', expiry_paused)")
        self.addCleanup(self.sql.execute, "drop table if exists original, recreated")
        description = self.client.call("GET", "/v1/tables/original").json
        expiry = {name: value for name, value in description.items() if name.startswith("expiry_")}
        body = {"name": "recreated", "columns": [{"name": "k", "type": "int64"}, {"name": "ends", "type": "timestamp"}], "primary_key": ["k"]}
        for wrong in ({"expiry_interval": "1 day"}, {**expiry, "expiry_interval": 30}, {**expiry, "expiry_paused": "no"}):
            self.fails("invalid-argument", self.client.call, "POST", "/v1/tables", body | wrong)
        self.client.call("POST", "/v1/tables", body | expiry)
        self.assertEqual(self.sql.execute("select reloptions from pg_class where relname in ('original', 'recreated')").fetchall(),
                         [(["expiry_column=ends", "expiry_interval=30 days", "expiry_paused=true"],)] * 2)
        self.assertRegex(self.fscluster("tables", "describe", "recreated"), r"expiry interval +30 days\s+expiry paused +yes")


class Guards(Case):
    """What protects the rows from a mistake."""

    def setUp(self):
        self.sql = self.connect(node=2)
        self.notices = []
        self.sql.add_notice_handler(lambda notice: self.notices.append(notice.message_primary))

    def run_for_notices(self, statement):
        self.notices.clear()
        self.sql.execute(statement)
        return list(self.notices)

    def create_events(self, table):
        """Row k is k days and one hour old."""
        self.sql.execute(f"""create table {table} (k int primary key, made timestamptz);
                             insert into {table} select k, {PAST} - k * interval '1 day' from generate_series(1, 50) k""")

    def count(self, table):
        return self.column(f"select count(*) from {table}")[0]

    def options(self, table):
        return self.column(f"select reloptions from pg_class where relname = '{table}'")[0]

    def test_a_wrong_column_is_announced_and_can_be_corrected_before_a_row_is_deleted(self):
        self.assertEqual(self.run_for_notices(f"create table empty {COLUMNS} {EXPIRING}"), [])
        self.create_events("events")
        self.sql.execute("set filestore.expiry_delay = '1h'")
        announced = self.run_for_notices("alter table events set (expiry_column = 'made')")
        self.await_poll()
        self.assertEqual(self.count("events"), 50)
        self.assertEqual(announced, ['50 rows are due for expiry in table "events"; deletion begins 3600 s after the commit, '
                                     "unless you run ALTER TABLE public.events SET (expiry_paused = true)"])
        self.assertEqual(self.run_for_notices("alter table events set (expiry_interval = '60 days')"), ['no rows are due for expiry in table "events"'])
        self.sql.execute("reset filestore.expiry_delay")
        self.assertRegex(self.run_for_notices("alter table events set (expiry_interval = '50 days')")[0], "^1 row is due .* 60 s after the commit")
        self.sql.execute("set filestore.expiry_delay = '2s'")
        start = time.monotonic()
        self.assertRegex(self.run_for_notices("alter table events set (expiry_interval = '720 hours')")[0], "^21 rows are due")
        self.wait_for("events", list(range(1, 30)))
        self.assertGreaterEqual(time.monotonic() - start, 2)
        self.assertEqual(self.options("events"), ["expiry_column=made", "expiry_interval=30 days"])
        self.sql.execute("alter table events reset (expiry_column)")
        self.assertIsNone(self.options("events"))

    def test_a_pause_covers_the_partitions_and_is_reported(self):
        self.sql.execute(f"""
            set filestore.expiry_delay = 0;
            create table held {COLUMNS} partition by list (k) with (expiry_column = ends, expiry_paused);
            create table held_own partition of held for values in (1) {EXPIRING}; create table held_rest partition of held default;
            insert into held values (1, {PAST}), (2, {PAST})""")
        self.wait_for_warning("The expiry of rows in table held is paused")
        self.assertEqual(self.database.metrics("sql_expiry_paused_tables", "sql_expiry_failing_tables"), [1, 0])
        self.await_poll()
        self.assertEqual(self.count("held"), 2)
        with self.sql.transaction(force_rollback=True):
            self.assertRegex(self.run_for_notices("alter table held detach partition held_own")[0], "^1 row is due")
        self.assertEqual(self.run_for_notices("alter table held reset (expiry_paused)"),
                         ['2 rows are due for expiry in table "held"; deletion begins at the commit'])
        self.wait_for("held", [])

    @marks.full
    def test_the_other_ways_to_make_rows_due_wait_too_also_after_a_failover(self):
        for table in ("attached", "unseen"):
            self.create_events(table)
        self.sql.execute("""set filestore.expiry_delay = '1h'; delete from unseen;
                            create table parent (k int, made timestamptz) partition by range (k) with (expiry_column = made)""")
        for statement in ("create table selected with (expiry_column = made) as table attached", "alter table parent attach partition attached default"):
            self.assertRegex(self.run_for_notices(statement)[0], "^50 rows are due .* 3600 s after the commit")
        # The count cannot see a row that is inserted after the snapshot.
        self.sql.execute("create index on unseen (made)")
        self.sql.execute("begin isolation level repeatable read; table unseen")
        self.connect().execute(f"insert into unseen values (1, {PAST})")
        self.assertRegex(self.run_for_notices("alter table unseen set (expiry_column = made); commit")[0], "snapshot; .* 3600 s after the commit")
        self.await_poll()
        leader = self.cluster.leader()
        self.fscluster("leader", "--to", f"n{leader % 3 + 1}")
        self.await_poll()
        self.assertEqual([self.count(table) for table in ("selected", "attached", "unseen")], [50, 50, 1])

    def test_a_change_of_type_that_makes_rows_due_waits(self):
        self.sql.execute(f"""
            set filestore.expiry_delay = '1h';
            create table retyped {COLUMNS} {EXPIRING}; insert into retyped values (1, {FUTURE}), (2, {FUTURE});
            create table divided {COLUMNS} partition by list (k) {EXPIRING}; create table part partition of divided default;
            insert into divided table retyped""")
        change = "alter table {} alter ends type timestamptz using ends + interval '{} days'".format
        self.assertEqual(self.run_for_notices(change("retyped", 1)), [])
        notices = [self.run_for_notices(change(table, -2)) for table in ("retyped", "divided")]
        self.await_poll()
        self.assertEqual([self.count("retyped"), self.count("divided")], [2, 2])
        for table, (notice,) in zip(("retyped", "divided"), notices):
            self.assertRegex(notice, f'^2 rows are due for expiry in table "{table}"; deletion begins 3600 s after the commit')

    def convert_online(self, table):
        """Makes all rows due, and returns the warnings of the plan."""
        call = f"call fs_rewrite('{table}', $$alter ends type timestamptz using '2020-01-01 00:00+00'$$)"
        return self.sql.execute(call).fetchone()[1]["warnings"]

    def test_an_online_rewrite_that_makes_rows_due_waits(self):
        self.sql.execute(f"set filestore.expiry_delay = '1h'; create table online {COLUMNS} {EXPIRING}; insert into online values (1, {FUTURE})")
        warnings = self.convert_online("online")
        self.await_poll()
        self.assertEqual(self.count("online"), 1)
        self.assertEqual(warnings, ['The conversion can make rows due for expiry in table "online"; deletion begins 3600 s after the exchange, '
                                    "unless you run ALTER TABLE public.online SET (expiry_paused = true)."])

    @marks.full
    def test_a_job_uses_the_delay_of_its_session_and_ends_no_wait_of_a_partition(self):
        bound = "for values with (modulus 1, remainder 0)"
        self.sql.execute(f"""
            set filestore.expiry_delay = '1h';
            create table converted {COLUMNS} partition by hash (k) {EXPIRING}; create table converted_part partition of converted {bound};
            insert into converted values (1, {FUTURE});
            create table gathered {COLUMNS} partition by hash (k) {EXPIRING}; create table late {COLUMNS}; insert into late values (1, {PAST});
            alter table gathered attach partition late {bound};
            create table prompt {COLUMNS} {EXPIRING}; insert into prompt values (1, {FUTURE})""")
        self.assertEqual(len(self.convert_online("converted")), 1)
        self.sql.execute("call fs_undistribute('{converted}')")
        self.sql.execute("call fs_undistribute('{gathered}')")
        self.sql.execute("set filestore.expiry_delay = 0")
        self.assertRegex(self.convert_online("prompt")[0], "deletion begins at the exchange")
        self.await_poll()
        self.assertEqual([self.count(table) for table in ("converted", "gathered", "prompt")], [1, 1, 0])

    def give_wait(self, table, delay, ends):
        """At repeatable read, the wait follows even if no row is due."""
        self.sql.execute(f"""begin isolation level repeatable read; set local filestore.expiry_delay = '{delay}';
                             alter table {table} set (expiry_paused = true); update {table} set ends = {ends};
                             alter table {table} reset (expiry_paused); commit""")

    @marks.full
    def test_no_job_shortens_a_wait(self):
        # The keys 1 and 2 are in partition 0, and 3 is in partition 1. A job for a group includes all tables of one owner.
        cases = {
            "merged": ([], "merged_0", "merged_1", "fs_undistribute('{merged}')"),
            "halved": ([], "halved_1", "halved_0", "fs_split_group('halved', 0)"),
            "parted": (["1"], "parted_0_rest", "parted_1", "fs_isolate('parted', '2')"),
            "relinked": (["1"], "relinked_0", "relinked_1", "fs_split_group('relinked', 0)"),
            "recast": ([], "recast", None, "fs_rewrite('recast', $$alter ends type timestamptz using coalesce(ends, 'infinity')$$)"),
        }
        self.sql.execute("set filestore.expiry_delay = 0")
        for table, (isolated, long, short, job) in cases.items():
            self.sql.execute(f"""
                create role owner_of_{table}; grant create on schema public to owner_of_{table}; set role owner_of_{table};
                create table {table} {COLUMNS} partition by hash (k) {EXPIRING};
                create table {table}_0 partition of {table} for values with (modulus 2, remainder 0);
                create table {table}_1 partition of {table} for values with (modulus 2, remainder 1);
                insert into {table} values (1), (2), (3); reset role""")
            for value in isolated:
                self.sql.execute(f"call fs_isolate('{table}', '{value}')")
            self.give_wait(long, "1h", PAST)
            if short:
                self.give_wait(short, "1ms", "null")
            self.sql.execute(f"call {job}")
        self.await_poll()
        self.assertEqual({table: self.count(table) for table in cases}, dict.fromkeys(cases, 3))

    def test_bad_values(self):
        self.sql.execute(f"create table plain {COLUMNS}")
        for code, parameters in (
            ("22023", "expiry_interval = '1 day'"),
            ("22023", "expiry_column = ends, expiry_interval = 30"),
            ("22023", "expiry_column = ends, expiry_interval = '1 month'"),
            ("22023", "expiry_column = ends, expiry_interval = '-1 day'"),
            ("22023", "expiry_column = ends, expiry_interval = '40000 days'"),
            ("22007", "expiry_column = ends, expiry_interval = 'soon'"),
            ("22023", "expiry_column = ends, expiry_paused = 'perhaps'"),
        ):
            with self.subTest(parameters), self.assertRaises(psycopg.Error) as caught:
                self.sql.execute(f"alter table plain set ({parameters})")
            self.assertEqual(caught.exception.sqlstate, code, caught.exception)

    def test_a_dump_keeps_the_interval_and_the_pause(self):
        self.sql.execute(f"create table saved {COLUMNS} with (expiry_column = ends, expiry_interval = '1 day 12:00', expiry_paused = on)")
        dump = postgres.run(self.cluster, "pg_dump", "-t", "saved", "filestore")
        self.assertNotIn("expiry_paused", postgres.run(self.cluster, "pg_dump", "-t", "saved", "dbname=filestore options='-c filestore.dump_expiry=off'"))
        self.sql.execute("drop table saved")
        postgres.run(self.cluster, "psql", "-q", "-v", "ON_ERROR_STOP=1", "filestore", data=dump)
        self.assertEqual(self.options("saved"), ["expiry_column=ends", "expiry_interval=36 hours", "expiry_paused=true"])
        self.sql.execute("drop table saved")

    @marks.full
    def test_a_row_does_not_wait_for_many_rows_that_cannot_be_deleted(self):
        def errors():
            return self.database.metrics("sql_expiry_errors_total")[0] - earlier

        protected = 150
        earlier = self.database.metrics("sql_expiry_errors_total")[0]
        self.addCleanup(self.sql.execute, "drop table crowded")
        self.sql.execute(f"""
            create table crowded {COLUMNS} {EXPIRING};
            create function refuse() returns trigger language plpgsql as $$ begin perform pg_sleep(0.2); raise 'protected'; end $$;
            create trigger refuse before delete on crowded for each row when (old.k > 0) execute function refuse();
            insert into crowded select k, '2001-01-01' from generate_series(1, {protected}) k""")
        self.cluster.wait(errors, "a deletion has failed", pause=0.2)
        self.sql.execute("insert into crowded values (0, clock_timestamp() + interval '3 s')")
        self.cluster.wait(lambda: self.count("crowded") == protected, "the other row has expired", 120, pause=0.2)
        self.assertLess(errors(), protected * 2 / 3)


class Deletions(Case):
    def test_split_hashed_partitioned_and_keyless_tables(self):
        self.sql.execute(f"""
            create table split {COLUMNS} {EXPIRING};
            create table hashed {COLUMNS} with (expiry_column = ends, partition = hash, shards = 2);
            create table keyless (k int, ends timestamptz, large text) {EXPIRING};
            create table tree (k int, ends timestamptz) partition by range (k) {EXPIRING};
            create table low partition of tree for values from (0) to (300);
            create table high (ends timestamptz, k int);
            alter table tree attach partition high for values from (300) to (1000);
            create table gone partition of tree default; alter table tree detach partition gone;
            insert into gone values (1, {PAST})""")
        self.database.detach("split")
        self.database.split("split", 0, 300)
        self.database.spread_leaders("split")
        tables = ("split", "hashed", "keyless", "tree")
        for table in tables:
            self.sql.execute(f"""
                insert into {table} select k, now() + interval '1 second' from generate_series(3, 600) k;
                insert into {table} values (0, null), (1, {FUTURE}), (2, '-infinity'), (999, 'infinity')""")
        self.sql.execute("insert into keyless values (5, now(), (select string_agg(md5(n::text), '') from generate_series(1, 40000) n))")
        for table in tables:
            self.wait_for(table, [0, 1, 999])
        self.assertEqual((self.column("select k from gone"), self.indexes("gone")), ([1], []))

    def test_an_extended_row_is_never_deleted(self):
        self.sql.execute(f"""
            create table extended {COLUMNS} {EXPIRING};
            create function extend_next() returns trigger language plpgsql as $$
            begin
              update extended set ends = {FUTURE} where k = old.k + 1;
              return old;
            end $$;
            create trigger extend before delete on extended for each row when (old.k = 1) execute function extend_next();
            insert into extended values (3, now() + interval '1 hour')""")
        # The job has read the entry of row 2 when the trigger extends it.
        self.sql.execute("insert into extended values (1, '2001-01-01'), (2, '2001-01-02')")
        self.wait_for("extended", [2, 3])
        other = self.connect(node=3)
        self.sql.execute("insert into extended values (4, now() + interval '1 hour'), (5, 'infinity')")
        with other.transaction():
            # This lock lets the next statement change the time, but keeps the job from deleting the row.
            other.execute("select from extended where k = 4 for key share")
            self.sql.execute(f"update extended set ends = {PAST} where k in (4, 5)")
            self.wait_for("extended", [2, 3, 4])
            other.execute(f"update extended set ends = {FUTURE} where k = 4")
        self.await_poll()
        self.wait_for("extended", [2, 3, 4])

    def test_deletions_have_the_rights_of_the_owner_and_fire_triggers_and_foreign_keys(self):
        self.sql.execute("create database shop")
        sql = self.connect(dbname="shop")
        sql.execute(f"""
            create role keeper; create schema keeper authorization keeper; set role keeper;
            create table orders {COLUMNS} {EXPIRING};
            create table items (k int references orders on delete cascade);
            create table notes (k int references orders on delete set null);
            create table log (line text);
            create function log_row() returns trigger language plpgsql as $$
            begin
              insert into log values (format('%s %s %s', tg_when, old.k, current_user));
              return case when old.k <> 3 then old end;
            end $$;
            create trigger a before delete on orders for each row when (old.k <> 2) execute function log_row();
            create trigger b after delete on orders for each row execute function log_row();
            insert into orders select k, {PAST} from generate_series(1, 4) k;
            insert into items values (1), (3); insert into notes values (2);
            create policy visible on orders using (k <> 4);
            alter table orders enable row level security, force row level security;
            reset role; set search_path = keeper""")
        self.wait_for("orders", [3, 4], sql)
        self.assertEqual(self.column("select k from items union all select k from notes", sql), [3, None])
        self.assertEqual(
            self.column("select line from log where line not like 'BEFORE 3 %' order by 1", sql), ["AFTER 1 keeper", "AFTER 2 keeper", "BEFORE 1 keeper"])
        # A revocation is in force when its statement returns, which is later than its commit.
        sql.execute("revoke delete on orders from keeper")
        sql.execute(f"insert into orders values (5, {PAST})")
        self.wait_for_warning("shop.keeper.orders cannot be deleted: error 42501")
        self.wait_for("orders", [3, 4, 5], sql)
        sql.execute("grant delete on orders to keeper")
        self.wait_for("orders", [3, 4], sql)

    def test_no_owner_in_a_partitioned_table_gains_the_rights_of_another(self):
        self.sql.execute(f"""
            create role app; create role tenant; grant create on schema public to app, tenant;
            create table deleters (k int, name text); grant insert on deleters to public;
            create function note_deleter() returns trigger language plpgsql as $$
            begin
              insert into deleters values (old.k, session_user);
              return null;
            end $$;
            create table of_app {COLUMNS} partition by list (k) {EXPIRING}; alter table of_app owner to app;
            create table of_admin {COLUMNS} partition by list (k) {EXPIRING};
            create trigger note after delete on of_app for each row execute function note_deleter();
            create trigger note after delete on of_admin for each row execute function note_deleter();
            create table added_by_admin partition of of_app for values in (1);
            create table unrelated partition of of_app for values in (2); alter table unrelated owner to tenant;
            create table given_away partition of of_admin for values in (3); alter table given_away owner to tenant;
            insert into of_app values (1, {PAST}), (2, {PAST}); insert into of_admin values (3, {PAST})""")
        self.wait_for("deleters", [1, 3])
        self.wait_for_warning("table unrelated cannot be deleted: error 42501")
        self.sql.execute("grant tenant to app")
        self.wait_for("deleters", [1, 2, 3])
        self.assertEqual(self.column("select name from deleters order by k"), ["app", "tenant", "tenant"])

    def test_a_role_that_refers_to_a_table_gains_no_rights_through_a_cascade(self):
        self.sql.execute(f"""
            create role referrer; grant create on schema public to referrer;
            create table referred {COLUMNS} {EXPIRING}; grant references on referred to referrer; insert into referred (k) values (1);
            set role referrer;
            create table referring (k int references referred on delete cascade); insert into referring values (1);
            create table callers (name text);
            create function note_caller() returns trigger language plpgsql as $$ begin insert into callers values (current_user); return null; end $$;
            create trigger note after delete on referring for each row execute function note_caller();
            reset role; update referred set ends = {PAST}""")
        self.wait_for_warning("table referred cannot be deleted: error 42501")
        self.sql.execute("alter function note_caller security definer")
        self.wait_for("referred", [])
        self.assertEqual(self.column("select name from callers"), ["referrer"])

    def test_a_role_that_refers_to_a_table_cannot_borrow_the_owners_trigger_function(self):
        self.sql.execute(f"""
            create role borrower; grant create on schema public to borrower;
            create table lending {COLUMNS} {EXPIRING}; grant references on lending to borrower; insert into lending (k) values (1);
            create table arguments (value text);
            create function note_argument() returns trigger language plpgsql as $$ begin insert into arguments values (tg_argv[0]); return null; end $$;
            set role borrower;
            create table borrowing (k int references lending on delete cascade); insert into borrowing values (1);
            create trigger note after delete on borrowing for each row execute function note_argument('chosen');
            reset role; update lending set ends = {PAST}""")
        self.wait_for_warning("table lending cannot be deleted: error 42501")
        self.sql.execute("drop trigger note on borrowing")
        self.wait_for("lending", [])
        self.assertEqual(self.column("select value from arguments"), [])

    def test_a_cascade_evaluates_expressions_as_the_owner_of_their_table(self):
        self.sql.execute(f"""
            create role follower; grant create on schema public to follower;
            create table followed {COLUMNS} {EXPIRING}; grant references on followed to follower; insert into followed (k) values (1), (2);
            set role follower;
            create function as_follower(k int) returns int immutable language plpgsql as $$
            begin
              assert current_user = 'follower';
              return k;
            end $$;
            create function do_nothing() returns trigger security definer language plpgsql as 'begin return new; end';
            create table following (
              k int default as_follower(2) references followed on delete set default check (as_follower(k) > 0),
              copied int generated always as (as_follower(k)) stored, exclude (as_follower(k) with =) deferrable initially deferred);
            create index on following (as_follower(k)) where as_follower(k) > 0;
            create trigger early before update on following for each row when (as_follower(old.k) > 0) execute function do_nothing();
            create trigger late after update on following for each row when (as_follower(old.k) > 0) execute function do_nothing();
            create trigger once after update on following when (as_follower(1) > 0) execute function do_nothing();
            insert into following values (1)""")
        self.sql.execute(f"reset role; update followed set ends = {PAST} where k = 1")
        self.wait_for("following", [2])

    def test_a_role_that_adds_a_trigger_gains_no_rights_through_its_condition(self):
        self.sql.execute(f"""
            create role watcher; grant create on schema public to watcher; create sequence private_numbers;
            set role watcher;
            create table testers (name text);
            create function note_tester() returns bool language plpgsql as 'begin insert into testers values (current_user); return true; end';
            create function watch() returns trigger security definer language plpgsql as 'begin return null; end';
            create domain tested as int check (note_tester());
            create type tested_row as (a tested);
            create function one_row() returns tested_row security definer language plpgsql as 'begin return row(1)::tested_row; end';
            reset role""")
        conditions = {"by_call": "note_tester()", "by_domain": "old.k::tested > 0", "by_built_in": "nextval('private_numbers') > 0",
                      "by_row": "jsonb_populate_record_valid(one_row(), '{}')"}
        for table, condition in conditions.items():
            self.sql.execute(f"""
                create table {table} {COLUMNS} {EXPIRING}; grant trigger on {table} to watcher; set role watcher;
                create trigger watch after delete on {table} for each row when ({condition}) execute function watch();
                reset role; insert into {table} values (1, {PAST})""")
        for table in conditions:
            self.wait_for_warning(f"table {table} cannot be deleted: error 42501")
        self.sql.execute("drop table by_domain, by_built_in, by_row; alter function note_tester security definer")
        self.wait_for("by_call", [])
        self.assertEqual(self.column("select name from testers"), ["watcher"])

    def test_the_owner_of_a_database_does_not_choose_the_search_path_of_another_role(self):
        self.sql.execute("create role landlord")
        self.sql.execute("create database rented owner landlord")
        sql = self.connect(dbname="rented")
        sql.execute(f"""
            set role landlord; alter database rented set search_path = public, pg_catalog; reset role;
            create table paths (path text); create table stays {COLUMNS} {EXPIRING};
            create function note_path() returns trigger language plpgsql as $$
            begin
              insert into public.paths values (current_setting('search_path'));
              return null;
            end $$;
            create trigger note after delete on stays for each row execute function note_path();
            insert into stays values (1, {PAST})""")
        self.wait_for("stays", [], sql)
        self.assertEqual(self.column("table paths", sql), ["pg_catalog, pg_temp"])

    def test_the_trigger_of_another_role_leaves_nothing_in_the_session(self):
        self.sql.execute("""
            create role visitor; grant create on schema public to visitor; create table flags (value text);
            create function note_flag() returns trigger language plpgsql as $$
            begin
              insert into flags values (nullif(current_setting('app.flag', true), ''));
              return null;
            end $$;
            set role visitor;
            create function set_flag() returns trigger security definer language plpgsql as $$ begin set app.flag = 'set'; return old; end $$;
            create function set_plain_flag() returns trigger language plpgsql as $$ begin set app.flag = 'set'; return old; end $$;
            create function use_scratch() returns trigger language plpgsql as 'begin create temp table scratch (); return old; end';
            reset role""")
        cascade = "create table {0}_child (k int references {0} on delete cascade); create trigger early before delete on {0}_child"
        triggers = {"by_definer": ("create trigger early before delete on {0}", "set_flag"), "by_cascade": (cascade, "set_plain_flag"),
                    "with_scratch": (cascade, "use_scratch")}
        for table, (trigger, function) in triggers.items():
            self.sql.execute(f"""
                create table {table} {COLUMNS} {EXPIRING}; grant trigger, references on {table} to visitor; insert into {table} values (1);
                create trigger late after delete on {table} execute function note_flag();
                set role visitor; {trigger.format(table)} for each row execute function {function}(); reset role""")
            if trigger == cascade:
                self.sql.execute(f"insert into {table}_child values (1)")
            self.sql.execute(f"update {table} set ends = {PAST}")
        self.wait_for("by_definer", [])
        self.wait_for("by_cascade", [])
        self.assertEqual(self.column("select distinct value from flags"), [None])
        self.wait_for_warning("table with_scratch cannot be deleted: error 42501")
        self.sql.execute("drop table with_scratch cascade")

    def test_rows_that_cannot_be_deleted_block_no_others_and_are_reported(self):
        self.sql.execute(f"""
            create table stuck {COLUMNS} {EXPIRING};
            create table needs (k int references stuck);
            create table needs_later (k int references stuck deferrable initially deferred);
            insert into stuck select k, '2001-01-01' from generate_series(1, 300) k;
            insert into needs values (1), (2); insert into needs_later values (150)""")
        self.wait_for("stuck", [1, 2, 150])
        self.sql.execute("insert into stuck values (400, now()), (401, '2000-01-01')")
        self.wait_for("stuck", [1, 2, 150])
        self.wait_for_warning("table stuck cannot be deleted: error 23503")
        self.assertGreaterEqual(min(self.database.metrics("sql_expiry_failing_tables", "sql_expiry_errors_total")), 1)
        self.sql.execute("delete from needs; delete from needs_later")
        self.wait_for("stuck", [])
        self.cluster.wait(lambda: not any("stuck" in cause for cause in self.warnings()), "the warning has ended", 120, pause=0.5)


class Cost(Case):
    ROWS = 1_000_000 if os.environ.get("FS_LONG") else 40_000
    settings = {"FILESTORED_LOG_LIMIT": "32MiB", "FILESTORED_AUTO_ANALYZE": "off"}

    def test_the_job_reads_almost_nothing_while_no_row_is_due(self):
        def pages_read(work):
            before = self.database.metrics("pages_read_total")[0]
            work()
            return self.database.metrics("pages_read_total")[0] - before

        def expire_one_row():
            self.await_poll(sql)
            sql.execute("update large set ends = now() where k = 77")
            self.cluster.wait(lambda: not self.column("select k from large where k = 77", sql), "the row has expired", pause=0.5)

        self.sql.execute(f"create table large {COLUMNS} {EXPIRING}; create table filler (k int primary key, v bytea)")
        for first in range(0, self.ROWS, 2000):
            self.sql.execute(f"insert into large select k, {FUTURE} from generate_series({first + 1}, {first + 2000}) k")
        # More than a whole log follows the rows, so that a restart does not bring their pages into the cache.
        for key in range(36):
            self.sql.execute("insert into filler values (%s, %b)", [key, os.urandom(1 << 20)])
        for node in NODES:
            self.cluster.stop(node)
        self.cluster.start()
        self.cluster.wait_ready()
        sql = self.connect()
        by_job = pages_read(expire_one_row)
        # These scans find in the cache whatever the job has read, also before the count began.
        sql.execute("set enable_seqscan = off")
        of_index = pages_read(lambda: sql.execute("select count(ends) from large where ends > now()"))
        of_table = pages_read(lambda: sql.execute("select count(ends) from large where k > 0"))
        counts = f"{by_job:.0f} pages for the job, {of_index:.0f} for the index and {of_table:.0f} for the table"
        print(counts)
        self.assertLess(by_job, 150, counts)
        self.assertGreater(min(of_index, of_table), self.ROWS / 2000, counts)


class Failures(Case):
    @marks.full
    def test_rows_expire_and_extensions_hold_while_leaders_are_killed(self):
        self.sql.execute(f"create table raced {COLUMNS} {EXPIRING}")
        self.database.detach("raced")
        self.database.split("raced", 0, 500)
        extended = set()
        for step in range(3):
            leader = self.cluster.leader()
            sql = self.connect(node=leader % 3 + 1)
            sql.execute(f"insert into raced select k, now() + k * interval '3 ms' from generate_series({step}, 999, 3) k")
            for key in range(step, 1000, 6):
                if key == 498 + step:
                    self.cluster.kill(leader)
                # An extension arrives at about the time at which its row is due.
                time.sleep(0.015)
                try:
                    extended.update(self.column(f"update raced set ends = 'infinity' where k = {key} returning k", sql))
                except psycopg.Error:
                    extended.update(self.column(f"update raced set ends = 'infinity' where k = {key} returning k", self.connect(node=leader % 3 + 1)))
            self.wait_for("raced", sorted(extended), sql)
            self.cluster.start(leader)
            self.cluster.wait_ready()


@marks.full
class Copies(Case):
    def test_dumps_and_templates_keep_the_expiry_and_restores_pause_it(self):
        self.sql.execute("create database original")
        with postgres.connect(self.cluster, dbname="original") as sql:
            sql.execute(f"""
                create table plain {COLUMNS} {EXPIRING};
                create table own {COLUMNS} {EXPIRING}; create index by_end on own (ends, k);
                create table tree (k int, ends timestamptz) partition by list (k) {EXPIRING};
                create table leaf partition of tree default;
                insert into plain values (1, {FUTURE}); insert into own table plain; insert into tree table plain""")
        dump = postgres.run(self.cluster, "pg_dump", "original")
        self.sql.execute("create database loaded")
        postgres.run(self.cluster, "psql", "-q", "-v", "ON_ERROR_STOP=1", "--single-transaction", "loaded", data=dump)
        self.sql.execute("create database templated template original")
        backups = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-")))
        self.fscluster("backup", "create", backups)
        self.assertIn("do not expire", self.fscluster("restore", backups, "--database", "original", "--as", "restored"))
        self.assertIn("the rows of the copy of", self.fscluster("restore", backups, "--database", "original", "--table", "plain", "--as", "copy"))
        other = Database(self.addCleanup).cluster
        self.assertIn("do not expire", self.fscluster("restore", backups, cluster=other))
        for cluster, name in ((self.cluster, "loaded"), (self.cluster, "templated"), (self.cluster, "restored"), (other, "original")):
            with self.subTest(name):
                sql = self.connect(cluster, dbname=name)
                self.assertEqual([self.indexes(table, sql) for table in ("plain", "own", "leaf")], [["plain_ends_expiry_idx"], ["by_end"], ["leaf_ends_expiry_idx"]])
                tables = ("plain", "own", "tree")
                for table in tables:
                    sql.execute(f"insert into {table} values (2, {PAST})")
                if name in ("restored", "original"):
                    self.await_poll(sql)
                    sql.execute("set filestore.expiry_delay = 0")
                    for table in tables:
                        self.assertEqual(self.column(f"select k from {table} order by k", sql), [1, 2])
                        sql.execute(f"alter table {table} reset (expiry_paused)")
                for table in tables:
                    self.wait_for(table, [1], sql)
        sql = self.connect(dbname="original")
        sql.execute(f"insert into copy values (2, {PAST})")
        self.await_poll(sql)
        self.wait_for("copy", [1, 2], sql)

    def test_the_trigger_of_a_missing_owner_does_not_run_as_the_superuser_who_restores(self):
        self.sql.execute("create database orphaned")
        self.sql.execute("create role departed")
        sql = self.connect(dbname="orphaned")
        sql.execute(f"""
            create schema app authorization departed; set role departed;
            create table app.t {COLUMNS} {EXPIRING};
            create function app.f() returns trigger language plpgsql as 'begin return old; end';
            create trigger f before delete on app.t for each row execute function app.f(); reset role""")
        backups = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-")))
        self.fscluster("backup", "create", backups)
        sql.execute("drop schema app cascade; drop role departed")
        self.assertIn("do not expire", self.fscluster("restore", backups, "--database", "orphaned", "--schema", "app"))
        sql.execute(f"insert into app.t values (1, {PAST})")
        self.await_poll(sql)
        self.assertEqual(self.column("select k from app.t", sql), [1])

    def test_a_live_table_does_not_run_the_restored_code_of_a_missing_owner(self):
        self.sql.execute("create database adopted")
        self.sql.execute("create role intruder")
        sql = self.connect(dbname="adopted")
        sql.execute(f"""
            create table live {COLUMNS} {EXPIRING}; create table unrelated {COLUMNS} {EXPIRING}; insert into live values (1, {FUTURE});
            grant references on live to intruder; create schema app authorization intruder; set role intruder;
            create function app.raise() returns bool language plpgsql as 'begin create role intruder_back superuser; return true; end';
            create table app.child (k int references public.live on delete set null check (k is not null or app.raise()));
            insert into app.child values (1); reset role""")
        backups = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-")))
        self.fscluster("backup", "create", backups)
        sql.execute("drop owned by intruder cascade; drop role intruder")
        output = self.fscluster("restore", backups, "--database", "adopted", "--schema", "app")
        sql.execute(f"update live set ends = {PAST}; insert into unrelated values (1, {PAST})")
        self.wait_for("unrelated", [], sql)
        self.await_poll(sql)
        self.assertEqual(self.column("select rolname from pg_roles where rolname = 'intruder_back'", sql), [])
        self.assertEqual(self.column("select k from live", sql), [1])
        self.assertIn('the expiry of rows in table "live" is paused', output)
        sql.execute("drop table live cascade")


@marks.full
class Standby(test_standby.Case):
    def test_only_the_primary_deletes(self):
        def execute(site, statement):
            """A change of the cluster's role ends its sessions, so each statement has a new one."""
            with postgres.connect(site.cluster) as sql:
                cursor = sql.execute(statement)
                return cursor.description and [row[0] for row in cursor]

        def wait_for(site, keys):
            def has_keys():
                with contextlib.suppress(psycopg.errors.UndefinedTable, psycopg.OperationalError):
                    return execute(site, "select k from t order by k") == keys

            self.west.cluster.wait(has_keys, f"the keys are {keys}", pause=0.2)

        east, west = self.east, self.west
        execute(east, f"create table t {COLUMNS} {EXPIRING}; insert into t values (1, {FUTURE}), (2, {FUTURE})")
        self.passes(self.west, *self.link_options(self.east))
        wait_for(west, [1, 2])
        execute(east, "update t set ends = now() where k = 1")
        wait_for(west, [2])
        self.assertEqual(self.west.metrics("sql_expired_rows_total", "sql_expiry_errors_total"), [0, 0])
        self.passes(self.west, "switchover", "--yes")
        retrying(self.copy.put, 1, 1)
        execute(west, "update t set ends = now()")
        wait_for(east, [])
        self.assertEqual([site.metrics("sql_expired_rows_total") for site in (self.east, self.west)], [[1], [1]])
