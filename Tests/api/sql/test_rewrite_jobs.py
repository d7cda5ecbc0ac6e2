"""Tests the jobs of online rewrites: their procedures, their commands, and how they pause and end (Docs/Operating/Rewrites.md)."""

import concurrent.futures
import contextlib
import json
import os
import subprocess
import tempfile
import unittest

import psycopg
from psycopg.rows import dict_row

import marks
import postgres
import test_standby
from client import NODES, Database, retrying
from cluster import FSCLUSTER, Cluster, free_ports

ROWS = 300
# Each holds a job in another phase, and has the rows that are copied by then.
HOLDS = [("pause_before => 'start'", "start", 0), ("pause_before => 'copy'", "copy", 0), ("pause_after_rows => 120", "copy", 120),
         ("pause_before => 'compare'", "compare", ROWS), ("pause_before => 'exchange'", "exchange", ROWS)]


def create(sql, table, rows=ROWS):
    sql.execute(f"""create table {table} (tenant int, id int, note text, primary key (tenant, id)); create index on {table} (note);
                    insert into {table} select n % 10, n, n::text from generate_series(1, {rows}) n""")


def widen(sql, table, options="wait => true"):
    """Starts a job that makes `id` a bigint, and returns its id."""
    return sql.execute(f"call fs_rewrite('{table}', 'alter id type bigint', {options})").fetchone()[0]


def record(sql, job):
    return sql.cursor(row_factory=dict_row).execute("select * from fs_rewrites where id = %s", [job]).fetchone()


def contents(sql, table):
    """Returns the type of `id`, the number of rows and the sum of their ids."""
    return sql.execute(f"select min(pg_typeof(id)::text), count(*), sum(id) from {table}").fetchone()


def expected(kind, rows=ROWS):
    return kind, rows, rows * (rows + 1) // 2


class Case(unittest.TestCase):
    """Each class has one cluster. It keeps no dropped tables, so that released storage disappears."""

    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys(NODES, {"FILESTORED_RETIRED_TABLES": "0", **cls.settings}))
        cls.cluster = cls.database.cluster

    def setUp(self):
        self.sql = self.connect()

    def connect(self, node=2, **changes):
        return self.enterContext(postgres.connect(self.cluster, node, **changes))

    def value(self, query):
        return self.sql.execute(query).fetchone()[0]

    def fails(self, code, statement, sql=None):
        with self.assertRaises(psycopg.Error, msg=statement) as caught:
            (sql or self.sql).execute(statement)
        self.assertEqual(caught.exception.sqlstate, code, f"{statement}: {caught.exception}")
        return caught.exception

    def fscluster(self, *arguments, status=0, cluster=None):
        """Returns the standard output, or with another status than 0 both outputs."""
        command = [FSCLUSTER, *map(str, arguments), "--directory", (cluster or self.cluster).path]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + (done.stderr if status else "")

    def wait_for(self, job, sql=None, **columns):
        def matches():
            row = record(sql or self.sql, job)
            return all(row[name] == value for name, value in columns.items())

        self.cluster.wait(matches, f"job {job} has {columns}", 120)

    def findings(self, job):
        warnings = self.cluster.call("GET", "/v1/warnings").json["warnings"]
        return " ".join(one["cause"] for one in warnings if one["kind"] == "rewrite" and f"/{job}," in one["cause"])

    def wait_for_finding(self, job, text):
        self.cluster.wait(lambda: text in self.findings(job), f"a finding has: {text}", pause=0.2)

    def storage(self):
        """Returns the stored tables for rows and indexes."""
        return {name for name in self.database.stored_tables() if name.count(".") > 2}

    def wait_until_nothing_is_left(self, before):
        self.cluster.wait(lambda: self.storage() <= before, "the job's storage is removed", 120, pause=0.2)


class Procedures(Case):
    def test_a_call_waits_and_the_view_keeps_the_result(self):
        create(self.sql, "plain")
        job, plan = self.sql.execute("call fs_rewrite(%s, actions => %s)", ["plain", "alter id type bigint"]).fetchone()
        self.assertEqual(contents(self.sql, "plain"), expected("bigint"))
        self.assertEqual((plan["tables"], plan["obstacles"]), (["public.plain"], []))
        row = record(self.sql, job)
        self.assertEqual([row[name] for name in ("kind", "tables", "state", "rows_copied", "rows_compared", "error")],
                         ["rewrite", ["public.plain"], "done", ROWS, ROWS, None])
        self.assertLess(row["started_at"], row["finished_at"])
        self.cluster.wait(lambda: self.database.metrics("sql_rewrite_copied_rows_total")[0] >= ROWS, "the metric counts the rows")
        self.fails("55000", f"call fs_cancel_rewrite({job})")

    def test_a_dry_run_changes_nothing(self):
        create(self.sql, "untouched")
        before, jobs = self.storage(), self.value("select count(*) from fs_rewrites")
        job, plan = self.sql.execute("call fs_distribute('{untouched:tenant}', dry_run => true)").fetchone()
        self.assertIsNone(job)
        self.assertTrue(plan["steps"])
        self.assertGreater(plan["bytes"], 10 * ROWS)
        self.assertGreater(plan["free_bytes"], plan["bytes"])
        self.assertLessEqual(self.storage(), before)
        self.assertEqual(self.value("select count(*) from fs_rewrites"), jobs)

    def test_bad_calls_record_no_job(self):
        self.sql.execute("create table bad (tenant int, id int primary key); create view bad_view as table bad")
        for code, statement in (
            ("42P01", "call fs_rewrite('missing')"), ("42P01", "call fs_undistribute('{missing}')"), ("42809", "call fs_rewrite('bad_view')"),
            ("22004", "call fs_rewrite(null)"), ("22023", "call fs_rewrite('bad', pause_before => 'never')"),
            ("22023", "call fs_distribute('{}')"), ("22023", "call fs_distribute('{bad}')"), ("22023", "call fs_split_group('bad', 0)"),
            ("42704", "call fs_cancel_rewrite(1)"), ("42704", "call fs_resume_rewrite(-1)"),
            ("25001", "select 1; call fs_rewrite('bad')"), ("25001", "do 'begin call fs_cancel_rewrite(1); end'"),
        ):
            with self.subTest(statement):
                self.fails(code, statement)
        with self.sql.transaction(force_rollback=True):
            self.fails("25001", "call fs_rewrite('bad')")
        self.fails("25006", "call fs_rewrite('bad')", self.connect(options="-c default_transaction_read_only=on"))
        self.assertEqual(self.value("select count(*) from fs_rewrites where 'public.bad' = any (tables)"), 0)

    def test_a_job_can_be_cancelled_in_each_phase(self):
        create(self.sql, "kept")
        before = self.storage()
        for hold, phase, copied in HOLDS:
            with self.subTest(hold):
                job = widen(self.sql, "kept", hold)
                row = record(self.sql, job)
                self.assertEqual((row["state"], row["pause_reason"], row["phase"], row["rows_copied"]), ("paused", "request", phase, copied))
                self.fails("55006", "call fs_rewrite('kept')")
                self.assertTrue(phase == "start" or self.storage() - before, "the job has storage")
                self.sql.execute(f"call fs_cancel_rewrite({job})")
                row = record(self.sql, job)
                self.assertEqual((row["state"], row["error_code"]), ("cancelled", "57014"))
                self.assertEqual(contents(self.sql, "kept"), expected("integer"))
                self.sql.execute(f"comment on table kept is '{phase}'")
        self.wait_until_nothing_is_left(before)

    def test_a_job_continues_from_each_pause(self):
        create(self.sql, "stepped")
        job = widen(self.sql, "stepped", HOLDS[0][0])
        self.wait_for_finding(job, "is paused on request")
        for hold, phase, copied in HOLDS[1:]:
            self.sql.execute(f"call fs_resume_rewrite({job}, {hold})")
            row = record(self.sql, job)
            self.assertEqual((row["phase"], row["rows_copied"]), (phase, copied))
        self.sql.execute(f"call fs_resume_rewrite({job})")
        self.assertEqual(contents(self.sql, "stepped"), expected("bigint"))
        self.cluster.wait(lambda: not self.findings(job), "the finding is gone", pause=0.2)

    def test_a_bad_row_fails_the_call_and_leaves_nothing(self):
        create(self.sql, "spoiled")
        self.sql.execute("update spoiled set note = 'many' where id = 200")
        before = self.storage()
        error = self.fails("22P02", "call fs_rewrite('spoiled', 'alter note type int using note::int')")
        self.assertIn("many", str(error))
        job, state = self.sql.execute("select id, state from fs_rewrites where tables = '{public.spoiled}'").fetchone()
        self.assertEqual(state, "failed")
        self.wait_for_finding(job, "has failed with error 22P02")
        self.assertIn("many", self.fscluster("jobs", "explain", f"filestore/{job}"))
        self.sql.execute("insert into spoiled values (0, 0, 'more'); alter table spoiled add extra int")
        self.wait_until_nothing_is_left(before)

    def test_cancelling_the_statement_cancels_a_job_that_waits_for_a_lock(self):
        create(self.sql, "blocked")
        writer, caller = self.connect(), self.connect()
        query = "select state, waiting_for from fs_rewrites where tables = '{public.blocked}'"
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            with writer.transaction():
                writer.execute("update blocked set note = 'held' where id = 1")
                call = pool.submit(widen, caller, "blocked")
                try:
                    self.cluster.wait(lambda: self.sql.execute(query).fetchall() == [("queued", "a lock that another transaction holds")], "it waits")
                    self.sql.execute("update blocked set note = 'passes' where id = 2")
                finally:
                    caller.cancel()
                self.assertRaises(psycopg.errors.QueryCanceled, call.result)
        self.cluster.wait(lambda: self.sql.execute(query).fetchall() == [("cancelled", None)], "the job is cancelled")
        self.assertEqual(contents(self.sql, "blocked"), expected("integer"))

    def test_a_dropped_table_or_database_ends_the_job(self):
        before = self.storage()
        create(self.sql, "doomed")
        job = widen(self.sql, "doomed", "pause_before => 'compare'")
        self.sql.execute("drop table doomed")
        self.wait_for(job, state="cancelled")
        self.sql.execute("create database doomed")
        with postgres.connect(self.cluster, dbname="doomed") as sql:
            create(sql, "t")
            widen(sql, "t", "pause_before => 'compare'")
        listed = "select count(*) from fs_all_rewrites where database = 'doomed'"
        self.assertEqual(self.value(listed), 1)
        self.assertEqual(self.value(listed.replace("fs_all_", "fs_")), 0)
        self.sql.execute("drop database doomed with (force)")
        self.assertEqual(self.value(listed), 0)
        self.wait_until_nothing_is_left(before)


class Rights(Case):
    def session(self, role):
        sql = self.connect()
        sql.execute(f"set session authorization {role}")
        return sql

    def test_only_the_owner_starts_sees_and_controls_a_job(self):
        self.sql.execute("alter system set audit_log = on")
        self.sql.execute("create role ann; create role bob; create schema ann authorization ann; grant usage on schema ann to bob")
        ann, bob = self.session("ann"), self.session("bob")
        create(ann, "owned")
        ann.execute("grant all on owned to bob")
        self.fails("42501", "call fs_rewrite('ann.owned')", bob)
        self.fails("42501", "call fs_rewrite('ann.owned', dry_run => true)", bob)
        job = widen(self.sql, "ann.owned", "pause_before => 'copy'")
        for view in ("fs_rewrites", "fs_all_rewrites"):
            self.assertEqual([sql.execute(f"select count(*) from {view} where id = {job}").fetchone()[0] for sql in (ann, bob)], [1, 0])
        for procedure in ("pause", "resume", "cancel"):
            self.fails("42501", f"call fs_{procedure}_rewrite({job})", bob)
        ann.execute(f"call fs_cancel_rewrite({job})")
        self.assertIn('role "ann"', record(ann, job)["error"])
        self.assertEqual(record(ann, widen(ann, "owned"))["owner"], "ann")
        self.cluster.wait(lambda: all(name in self.fscluster("audit", "list", "--json") for name in ("fs_rewrite", "fs_cancel_rewrite")), "it is audited")

    def test_a_role_that_has_lost_its_table_cannot_continue(self):
        self.sql.execute("create role cy; create role di; create schema cy authorization cy")
        cy = self.session("cy")
        create(cy, "given")
        job = widen(cy, "given", "pause_before => 'start'")
        self.sql.execute("alter table cy.given owner to di")
        self.assert_is_refused(job)
        self.assertEqual(contents(self.sql, "cy.given"), expected("integer"))

    def test_a_paused_job_ends_with_the_membership_of_its_role(self):
        self.sql.execute("create role team; create role temp_worker in role team; create schema team authorization team")
        create(self.session("team"), "shared")
        job = widen(self.session("temp_worker"), "team.shared", "pause_before => 'copy'")
        self.sql.execute("revoke team from temp_worker")
        self.assert_is_refused(job)
        self.sql.execute("alter table team.shared add more int")

    def assert_is_refused(self, job):
        self.cluster.wait(lambda: record(self.sql, job)["state"] == "failed", "the job has failed")
        self.assertEqual(record(self.sql, job)["error_code"], "42501")

    def test_a_failed_conversion_shows_a_writer_only_what_it_may_read(self):
        self.sql.execute("""create role blind; create table guarded (id int primary key, seen int, secret text);
                            insert into guarded values (1, 0, 'swordfish'); grant select (id), update (seen) on guarded to blind""")
        job = self.value("call fs_rewrite('guarded', 'alter secret type int using secret::int', pause_before => 'copy')")
        update = "update guarded set seen = 1 where id = 1"
        self.assertNotIn("swordfish", str(self.fails("22P02", update, self.session("blind"))))
        self.assertIn("swordfish", str(self.fails("22P02", update)))
        self.sql.execute(f"call fs_cancel_rewrite({job})")

    def test_a_check_runs_as_the_owner_without_the_search_path_of_the_job(self):
        self.sql.execute("""create role host; create role author; create schema host authorization host; create schema lure;
                            create schema author authorization author; grant usage on schema author, lure to host""")
        self.session("author").execute("""
            create function is_plain(bigint) returns bool language plpgsql as
                $$ begin return current_user = 'host' and current_setting('search_path') not like '%lure%'; end $$""")
        self.session("host").execute("create table checked (id int primary key check (author.is_plain(id))); insert into checked values (1)")
        self.sql.execute("set search_path = lure, public")
        widen(self.sql, "host.checked")
        self.assertEqual(contents(self.sql, "host.checked"), expected("bigint", 1))

    def test_the_jobs_of_a_role_and_the_records_of_a_database_are_bounded(self):
        self.sql.execute("create role eve")
        self.sql.execute("create database bounded owner eve")
        admin, eve = self.connect(dbname="bounded"), self.connect(dbname="bounded")
        eve.execute("set session authorization eve")
        eve.execute("".join(f"create table t{number} (id int primary key);" for number in range(9)))
        jobs = [widen(eve, f"t{number}", "pause_before => 'start'") for number in range(8)]
        self.fails("53400", "call fs_rewrite('t8')", eve)
        widen(admin, "t8")
        for job in jobs:
            eve.execute(f"call fs_cancel_rewrite({job})")
        for _ in range(45):
            last = widen(eve, "t0", "pause_before => 'start'")
            eve.execute(f"call fs_cancel_rewrite({last})")
        self.assertEqual(admin.execute("select count(*), max(id) from fs_rewrites").fetchone(), (51, last))


class Commands(Case):
    def groups(self, table):
        query = f"select count(distinct colocation_group) from fs_table_sharding s join pg_partition_tree('{table}') t on t.relid = s.relid"
        return self.value(query)

    def test_the_five_commands(self):
        self.sql.execute("create database shop")
        self.sql = self.connect(dbname="shop")
        for table in ("orders", "items", "later"):
            create(self.sql, table)

        def run(*arguments):
            return self.fscluster(*arguments, "--database", "shop")

        self.assertRegex(run("rewrite", "orders", "ALTER id TYPE bigint"), r"^job shop/\d+, rewrite public.orders: ALTER id TYPE bigint: done\n$")
        self.assertIn("over 12 groups", json.loads(run("distribute", "later:tenant", "--pause-before", "start", "--json"))["description"])
        self.sql.execute("call fs_cancel_rewrite(%s)", [self.value("select max(id) from fs_rewrites")])
        job = json.loads(run("distribute", "orders", "items:tenant", "--by", "tenant", "--groups", 2, "--json"))
        self.assertEqual((job["state"], job["rows_copied"], job["tables"]), ("done", 2 * ROWS, ["public.orders", "public.items"]))
        run("distribute", "later:tenant")
        self.assertEqual([self.groups(table) for table in ("orders", "items", "later")], [2, 2, 2])
        run("split-group", "orders", 1)
        run("split-group", "orders", "0/2")
        self.assertEqual(self.groups("items"), 4)
        run("isolate", "orders", 7)
        self.assertEqual(self.groups("items"), 5)
        run("undistribute", "orders", "items", "later")
        self.assertEqual(self.value("select count(*) from pg_class where relispartition"), 0)
        self.assertEqual([contents(self.sql, table) for table in ("orders", "items")], [expected("bigint"), expected("integer")])

    def test_a_dry_run_names_the_key_that_is_in_the_way(self):
        self.sql.execute('''create table "it's: odd" (tenant int not null, id int primary key)''')
        table = '''"it's: odd"'''
        output = self.fscluster("distribute", f"{table}:tenant", "--dry-run", status=1)
        self.assertRegex(output, r"(?s)The copy needs about .*In the way:.*fscluster rewrite")
        self.assertIn("cannot start the job", self.fscluster("distribute", table, "--by", "tenant", status=1))
        self.fscluster("rewrite", table, "ADD PRIMARY KEY (tenant, id)")
        plan = json.loads(self.fscluster("distribute", table, "--by", "tenant", "--dry-run", "--json"))
        self.assertEqual((plan["tables"], plan["obstacles"]), ([f"public.{table}"], []))

    def test_a_missing_table_exits_with_4(self):
        for arguments in (("rewrite", "nosuch"), ("distribute", "nosuch", "--by", "x"), ("undistribute", "nosuch"), ("split-group", "nosuch", 0),
                          ("isolate", "nosuch", 1), ("rewrite", "nosuch.t", "--dry-run"), ("rewrite", "t", "--database", "nosuch")):
            self.assertIn("nosuch", self.fscluster(*arguments, status=4))

    def test_a_failure_is_printed_in_sentences(self):
        self.sql.execute("create table narrow (id int primary key, note text); insert into narrow values (1, 'abc')")
        self.assertIn("varying(2). The existing row (id)=(1)", self.fscluster("rewrite", "narrow", "ALTER note TYPE varchar(2)", status=1))

    def test_jobs_lists_pauses_resumes_and_cancels(self):
        create(self.sql, "listed")

        def start():
            job = json.loads(self.fscluster("rewrite", "listed", "ALTER id TYPE bigint", "--no-wait", "--pause-before", "exchange", "--json"))
            return f"filestore/{job['id']}"

        name = start()
        self.assertIn(": paused", self.fscluster("jobs", "pause", name))
        self.assertRegex(self.fscluster("jobs"), rf"{name} +rewrite +paused +public.listed .*paused on request")
        self.assertIn(": cancelled", self.fscluster("jobs", "cancel", name))
        self.assertRegex(self.fscluster("jobs", "--ended"), rf"{name} +rewrite +cancelled")
        name = start()
        self.assertIn(": done", self.fscluster("jobs", "resume", name))
        self.assertEqual(json.loads(self.fscluster("jobs", "--json"))["rewrites"], [])
        self.fscluster("jobs", "cancel", name, status=1)
        self.fscluster("jobs", "explain", "filestore/1", status=4)


@marks.full
class Failures(Case):
    def test_a_job_continues_after_the_loss_of_its_node_in_each_phase(self):
        rows = 20_000
        create(self.sql, "t", rows)
        job = widen(self.sql, "t", "pause_before => 'start'")
        for hold in ("pause_before => 'copy'", f"pause_after_rows => {rows // 2}", "pause_before => 'compare'", "pause_before => 'exchange'", ""):
            leader = self.cluster.leader()
            sql = self.connect(leader % 3 + 1)
            sql.execute(f"call fs_resume_rewrite({job}, wait => false{hold and ', '}{hold})")
            self.cluster.kill(leader)

            def has_arrived(sql=sql, hold=hold):
                with contextlib.suppress(psycopg.errors.SerializationFailure):
                    return record(sql, job)["state"] == ("paused" if hold else "done")

            self.cluster.wait(has_arrived, f"the job has reached: {hold}", 120)
            self.cluster.start(leader)
            self.cluster.wait_ready()
        self.assertEqual(contents(sql, "t"), expected("bigint", rows))
        self.assertEqual([record(sql, job)[name] for name in ("rows_copied", "rows_compared")], [rows, rows])


@marks.full
class Restore(Case):
    def test_a_restored_cluster_continues_the_job(self):
        create(self.sql, "t")
        job = widen(self.sql, "t", "pause_after_rows => 120")
        backups = self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-"))
        self.fscluster("backup", "create", backups)
        other = Database(self.addCleanup).cluster
        self.fscluster("restore", backups, cluster=other)
        with postgres.connect(other) as sql:
            self.assertEqual(record(sql, job)["rows_copied"], 120)
            sql.execute(f"call fs_resume_rewrite({job})")
            self.assertEqual(contents(sql, "t"), expected("bigint"))


@marks.full
class Standby(test_standby.Case):
    def test_only_the_primary_runs_a_job(self):
        self.passes(self.west, *self.link_options(self.east))
        with postgres.connect(self.east.cluster) as sql:
            create(sql, "t")
            job = widen(sql, "t", "pause_after_rows => 120")

        def is_replicated():
            with contextlib.suppress(psycopg.Error), postgres.connect(self.west.cluster) as sql:
                return (record(sql, job) or {}).get("rows_copied") == 120

        self.west.cluster.wait(is_replicated, "the standby has the record", pause=0.2)
        with postgres.connect(self.west.cluster) as sql:
            self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, sql.execute, f"call fs_resume_rewrite({job})")
        self.passes(self.west, "switchover", "--yes")
        retrying(self.copy.put, 1, 1)
        with postgres.connect(self.west.cluster) as sql:
            sql.execute(f"call fs_resume_rewrite({job})")
            self.assertEqual(contents(sql, "t"), expected("bigint"))
        self.west.cluster.wait(lambda: self.west.metrics("sql_rewrite_copied_rows_total") == [ROWS - 120], "the new primary has copied the rest")


@marks.full
class Retention(Case):
    settings = {"FILESTORED_CHANGE_RETENTION_SIZE": "1MiB"}

    def test_the_copy_waits_for_a_slot_instead_of_losing_it(self):
        rows = 3000
        self.sql.execute("create table large (id int primary key, padding bytea)")
        with self.sql.cursor().copy("copy large from stdin") as copy:
            for number in range(1, rows + 1):
                copy.write_row((number, os.urandom(1000)))
        self.sql.execute("select pg_create_logical_replication_slot('slow', 'test_decoding')")
        job = widen(self.sql, "large", "wait => false")
        self.wait_for(job, state="paused", pause_reason="retention")
        self.assertIn("replication slot slow", record(self.sql, job)["waiting_for"])
        self.assertLess(record(self.sql, job)["rows_copied"], rows // 3)
        self.wait_for_finding(job, "replication slot slow")
        changes = []

        def consume():
            changes.extend(row[0] for row in self.sql.execute("select data from pg_logical_slot_get_changes('slow', null, null)"))
            return record(self.sql, job)["state"] == "done"

        self.cluster.wait(consume, "the job is done", 300, pause=0.2)
        self.sql.execute("delete from large where id = 1")
        consume()
        self.assertEqual([change for change in changes if change.startswith("table")], ["table public.large: DELETE: id[bigint]:1"])


@marks.full
class Space(Case):
    MIB = 1 << 20

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("rewrite-space", free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {1: {"FILESTORED_DISK_LIMIT": "256MiB"}}
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)

    def setUp(self):
        self.sql = self.connect(1)

    def free_bytes(self):
        return self.sql.execute("call fs_rewrite('filler', dry_run => true)").fetchone()[1]["free_bytes"]

    def add_row(self):
        """Raises an error if the application has run out of space."""
        self.sql.execute("insert into filler (padding) values (%b)", [os.urandom(self.MIB // 8)])

    def test_a_job_stops_before_the_application(self):
        self.sql.execute("create table filler (id serial primary key, padding bytea)")
        create(self.sql, "t")
        job = widen(self.sql, "t", "pause_before => 'copy'")
        while self.free_bytes() > 0:
            self.add_row()
        # A checkpoint can free some pages.
        for _ in range(16):
            self.add_row()
        self.fails("53100", "call fs_rewrite('filler')")
        self.sql.execute(f"call fs_resume_rewrite({job}, wait => false)")
        self.wait_for(job, pause_reason="space")
        self.wait_for_finding(job, "free space on node n1")
        self.cluster.wait(lambda: record(self.sql, job)["state"] == "failed" or self.add_row(), "the job has failed", 300, pause=0.2)
        self.assertEqual(record(self.sql, job)["error_code"], "53100")
        self.sql.execute("insert into t values (0, 0, 'more')")
