"""ctid, xmin, xmax and the IDs of transactions (Docs/SQL/System-columns.md). The scenarios run on FileStore and on PostgreSQL.

`simulate --sql --focus handles` checks the same promises under faults.
"""

import concurrent.futures
import contextlib
import itertools
import time
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
from client import Database, retrying

SCHEMA = """
    create table plain (id int primary key, n int, body text);
    create table keyless (id int, n int, body text);
    create table whole (like plain including all) partition by range (id);
    create table part_low (body text, n int, id int not null);
    alter table whole attach partition part_low for values from (minvalue) to (3);
    create table part_high partition of whole for values from (3) to (maxvalue);
    create role clerk"""
TABLES = ("plain", "keyless", "whole")
OWN = "xmin = pg_current_xact_id()::xid"


class Scenarios:
    """Subclasses provide `connect(node)` and the tables. Session a is on a follower."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.a, self.b = (self.enterContext(contextlib.closing(self.connect(node))) for node in (2, 1))
        for table in TABLES:
            self.b.execute(f"delete from {table}; insert into {table} select g, 0 from generate_series(1, 4) g")

    def rows(self, statement, *parameters):
        return self.a.execute(statement, parameters or None).fetchall()

    def value(self, statement, *parameters):
        return self.rows(statement, *parameters)[0][0]

    def after_waiting(self, first, second):
        """Runs `second` in session a while b's transaction of `first` is open, and commits that once `second` waits for it."""
        pid = self.a.info.backend_pid
        with self.b.transaction():
            self.b.execute(first)
            future = self.threads.submit(self.a.execute, second)
            while not self.b.execute("select cardinality(pg_blocking_pids(%s::int))", [pid]).fetchone()[0]:
                if future.done():
                    self.fail(f"{second} did not wait: {future.exception()}")
                time.sleep(0.005)
        return future.result()

    def test_ranges_of_pages_divide_a_table(self):
        # PostgreSQL then has all rows in the first page.
        for table in TABLES:
            self.b.execute(f"truncate {table}; insert into {table} select g, 0 from generate_series(1, 4) g")
        for table, place in itertools.product(TABLES, ("ctid", "(select ctid offset 0)")):
            for pages in (0, 1), (0, 4294967295), (0, 1, 1000, 2000), (0, 1000, 4294967295):
                found = [row for first, end in itertools.pairwise(pages)
                         for row in self.rows(f"select id from {table} where {place} between '({first},0)'::tid and '({end},0)'::tid")]
                self.assertCountEqual(found, [(1,), (2,), (3,), (4,)], (table, place, pages))
        self.assertEqual(self.rows("select p.ctid < '(1,0)' from (values (1), (9)) v (id) left join plain p using (id) order by id"),
                         [(True,), (None,)])

    def test_a_ctid_fits_signed_integers_and_finds_its_row(self):
        self.a.execute("insert into keyless select generate_series(5, 35000)")
        for _ in range(2):
            with self.a.transaction():
                places = dict(self.rows("select id, ctid from keyless"))
                self.assertEqual(len(set(places.values())), 35000)
                blocks, offsets = zip(*(map(int, place.strip("()").split(",")) for place in places.values()))
                self.assertLess(max(blocks), 2**31)
                self.assertLessEqual(set(offsets), set(range(1, 292)))
                chosen = list(range(1, 35001, 127))
                self.assertCountEqual(self.rows("select id from keyless where ctid = any (%s::tid[])", [places[number] for number in chosen]),
                                      [(number,) for number in chosen])

    def test_identifiers_fit_signed_integers(self):
        """A young PostgreSQL has no larger ones, so clients get away with that assumption."""
        columns = self.rows("""select attrelid::regclass::text, attname from pg_attribute join pg_class c on c.oid = attrelid
            where relnamespace = 'pg_catalog'::regnamespace and relkind = 'r' and attnum > 0 and atttypid = 'oid'::regtype""")
        self.assertIn(("pg_attrdef", "oid"), columns)
        with self.a.transaction(force_rollback=True):
            self.a.execute("""create type mood as enum ('calm'); create table defaults (id serial primary key, m mood default 'calm');
                create temporary table scratch (id serial primary key); create role member in role clerk; create view shown as select 1""")
            for table, column in columns + [("pg_class", "xmin"), ("pg_stat_activity", "pid")]:
                self.assertLess(self.value(f"select coalesce(max({column}::text::bigint), 0) from {table}"), 2**31, (table, column))
        for number in range(24):
            self.a.execute(f"update plain set n = {number} where id = 1")
            self.assertLess(self.value("select xmin::text::bigint from plain where id = 1"), 2**31)

    def test_a_ctid_finds_its_row_until_that_changes(self):
        for table in TABLES:
            with self.subTest(table), self.a.transaction():
                leaf, first = self.rows(f"select tableoid::int8, ctid from {table} where id = 2")[0]
                row = f"tableoid = {leaf} and ctid = %s"
                second = self.value(f"update {table} set n = 5 where {row} returning ctid", first)
                self.assertEqual(self.rows(f"select id from {table} where {row}", first), [])
                self.assertEqual(self.rows(f"select id, n, ctid from {table} where {row}", second), [(2, 5, second)])
                self.assertEqual(self.rows(f"delete from {table} where {row} returning ctid", second), [(second,)])

    def test_returning_shows_the_ctid_of_each_written_row(self):
        for table in TABLES:
            for change in ("insert into {} select g, 1 from generate_series(9, -9, -1) g where g not between 1 and 4",
                           "update {} set id = 100 - id * 49", "update {} set body = repeat(md5(id::text), 9999)"):
                with self.subTest(change.format(table)), self.a.transaction(force_rollback=True):
                    written = self.rows(change.format(table) + " returning id, ctid")
                    self.assertEqual(sorted(written), self.rows(f"select id, ctid from {table} where {OWN} order by id"))

    def test_batches_and_duplicates_are_deleted_by_ctid(self):
        self.a.execute("insert into keyless select id, n from keyless, generate_series(1, 3)")
        for statement, count in [
                ("delete from keyless a using keyless b where a.id = 1 and b.id = 1 and a.ctid > b.ctid", 3),
                ("delete from keyless where id = 2 and ctid not in (select min(ctid) from keyless group by id)", 3),
                ("delete from keyless where ctid in (select ctid from keyless where id = 3 limit 3)", 3),
                ("delete from keyless where ctid = any (array(select ctid from keyless where id = 4 limit 2 for update skip locked))", 2),
                ("with d as (select ctid from keyless where id = 4 limit 1) delete from keyless using d where keyless.ctid = d.ctid", 1)]:
            self.assertEqual(self.a.execute(statement).rowcount, count, statement)
        self.assertEqual(self.rows("select id from keyless order by id"), [(1,), (2,), (3,), (4,)])

    def test_a_ctid_does_not_name_the_row_that_has_replaced_its_own(self):
        replacement = "delete from plain where id = 1; insert into plain values (1, {})"
        with self.a.transaction():
            handle = self.value("select ctid from plain where id = 1")
            self.b.execute(replacement.format(7))
            self.assertEqual(self.rows("update plain set n = 9 where ctid = %s returning id", handle), [])
            handle = self.value("select ctid from plain where id = 1")
            self.assertEqual(self.after_waiting(replacement.format(8), f"delete from plain where ctid = '{handle}'").rowcount, 0)

    def test_a_commit_changes_xmin_although_the_values_stay(self):
        statements = ("update {0} set n = 1 where id = 1 and xmin = '{1}'", "delete from {0} where id = 1 and xmin = '{1}'",
                      "select from {0} where id = 1 and xmin = '{1}' for update",
                      "merge into {0} t using (values (1)) v (k) on id = k and t.xmin = '{1}' when matched then delete")
        for table in TABLES:
            for statement in statements:
                with self.subTest(statement.format(table, "")):
                    version = self.value(f"select xmin from {table} where id = 1")
                    waited = self.after_waiting(f"update {table} set n = n where id = 1", statement.format(table, version))
                    self.assertEqual(waited.rowcount, 0)
                    with self.a.transaction(force_rollback=True):
                        version = self.value(f"select xmin from {table} where id = 1")
                        self.assertEqual(self.a.execute(statement.format(table, version)).rowcount, 1)

    def test_a_lock_leaves_xmin_and_own_writes_have_the_id(self):
        versions = "select id, xmin from plain order by id"
        before = self.rows(versions)
        self.assertEqual(self.rows(versions + " for update"), before)
        self.assertEqual(self.b.execute(versions).fetchall(), before)
        with self.a.transaction():
            self.a.execute("update plain set n = 1 where id = 2; insert into plain select generate_series(10, 5009)")
            self.assertEqual(self.rows(f"select min(id), count(*) from plain where {OWN}"), [(2, 5001)])
            self.assertEqual(self.rows("delete from plain where id = 1 returning id, xmin"), before[:1])

    def test_xmax_tells_an_insert_from_an_update(self):
        upsert = """insert into plain select g, 1 from generate_series(6, 3, -1) g on conflict (id) do update set n = 2 where plain.id <> 4
            returning id, xmax = 0, xmax = pg_current_xact_id()::xid"""
        self.assertEqual(self.rows(upsert), [(6, True, False), (5, True, False), (3, False, True)])
        self.assertEqual(self.rows("update plain set n = 3 where id = 1 returning xmax"), [("0",)])

    def test_the_insert_of_a_job_queue_reports_duplicates(self):
        """This is the shape of River's insert: arrays of values, a partial unique index, and a whole row beside the flag."""
        insert = """insert into job (kind, unique_key) select unnest(%s::text[]), nullif(unnest(%s::bytea[]), '')
            on conflict (unique_key) where unique_key is not null do update set kind = excluded.kind
            returning job.kind, job.*, (xmax != 0) as skipped"""
        with self.a.transaction(force_rollback=True):
            self.a.execute("""create table job (id bigserial primary key, kind text, unique_key bytea);
                create unique index on job (unique_key) where unique_key is not null""")
            for expected in [False, False], [True, False]:
                self.assertEqual([row[-1] for row in self.rows(insert, ["mail", "sms"], [b"k", b""])], expected)

    def test_system_columns_in_views_joins_and_catalogs(self):
        with self.a.transaction(force_rollback=True):
            self.a.execute("create view versioned as select p.ctid as place, xmin as version, id, n from plain p")
            definition = self.value("select pg_get_viewdef('versioned')")
            self.assertEqual(" ".join(definition.split()), "SELECT p.ctid AS place, p.xmin AS version, p.id, p.n FROM plain p;")
            written = self.rows("update versioned set n = 1 where id = 1 returning place, version")
            self.assertEqual(self.rows("select ctid, xmin from plain where id = 1"), written)
            joined = "select p.ctid, p.xmin, p.xmax, c.xmin from keyless k left join plain p on false left join pg_class c on false limit 1"
            self.assertEqual(self.rows(joined), [(None,) * 4])
        version = "select xmin from pg_class where oid = 'keyless'::regclass"
        before = self.value(version)
        self.assertEqual(self.b.execute(version).fetchone()[0], before)
        with self.a.transaction(force_rollback=True):
            self.a.execute("alter table keyless add column more int")
            self.assertNotEqual(self.value(version), before)
        for statement, error in [("select ctid from plain, keyless", errors.AmbiguousColumn), ("select xmin from pg_tables", errors.UndefinedColumn),
                                 ("select ctid from (table plain) s", errors.UndefinedColumn), ("select ctid from plain group by n", errors.GroupingError),
                                 ("select from plain order by xmin", errors.UndefinedFunction)]:
            self.assertRaises(error, self.a.execute, statement)

    def test_privileges_and_policies_apply(self):
        with self.a.transaction(force_rollback=True):
            self.a.execute("grant select (id), update, delete on plain to clerk")
            handles = [row[0] for row in self.rows("select ctid from plain order by id")]
            for statement in ("select ctid from plain", "select id from plain where xmin = '1'", "delete from plain where ctid = '(0,1)'",
                              "update plain set n = 1 returning xmax"):
                with self.assertRaises(errors.InsufficientPrivilege, msg=statement), self.a.transaction():
                    self.a.execute(f"set local role clerk; {statement}")
            self.a.execute("""grant select on plain to clerk; alter table plain enable row level security;
                create policy even on plain using (id % 2 = 0); set local role clerk""")
            self.assertEqual(self.rows("select id from plain where ctid = any (%s::tid[]) order by id", handles), [(2,), (4,)])
            self.assertEqual(self.rows("delete from plain where ctid = %s returning id", handles[0]), [])

    def test_snapshots_and_statuses_follow_the_transactions(self):
        visible = "select txid_visible_in_snapshot(%s, txid_current_snapshot()), txid_status(%s)"
        for end, status in ("commit", "committed"), ("rollback", "aborted"):
            self.b.execute("begin; update plain set n = n + 1 where id = 1")
            other = self.b.execute("select txid_current()").fetchone()[0]
            self.value("select txid_current()")
            self.assertEqual(self.rows(visible, other, other), [(False, "in progress")])
            self.assertLessEqual(int(self.value("select pg_snapshot_xmin(pg_current_snapshot())")), other)
            self.assertEqual(self.value("select backend_xid from pg_stat_activity where pid = %s", self.b.info.backend_pid), str(other))
            self.b.execute(end)
            self.assertEqual(self.rows(visible, other, other), [(True, status)])
        self.assertRaises(errors.InvalidParameterValue, self.rows, "select txid_status(txid_current() + 10000)")

    def test_a_commit_after_the_snapshot_is_not_visible_in_it(self):
        self.b.execute("begin; update plain set n = 1")
        other = self.b.execute("select txid_current()").fetchone()[0]
        self.a.execute("begin isolation level repeatable read; table plain")
        self.b.execute("commit")
        self.assertFalse(self.value("select txid_visible_in_snapshot(%s, txid_current_snapshot())", other))

    def test_a_system_column_has_the_privileges_of_its_table(self):
        with self.a.transaction(force_rollback=True):
            self.a.execute("revoke all on plain, keyless from clerk; grant select on plain to clerk; grant select (id) on keyless to clerk")
            for table, expected in ("plain", True), ("keyless", False):
                for column in "'xmin'", "-1::int2":
                    self.assertIs(self.value(f"select has_column_privilege('clerk', '{table}', {column}, 'select')"), expected)

    def test_a_trigger_keeps_a_version_that_survives_the_commit(self):
        self.a.execute("""create table versioned (id int primary key, version xid not null);
            create function stamp() returns trigger language plpgsql as $$ begin new.version := pg_current_xact_id()::xid; return new; end $$;
            create trigger stamp before insert or update on versioned for each row execute function stamp()""")
        version = self.value("insert into versioned values (1) returning version")
        for count in 1, 0:
            self.assertEqual(self.b.execute("update versioned set id = 1 where version = %s", [version]).rowcount, count)
        self.a.execute("drop table versioned; drop function stamp")

    def test_ages(self):
        own, frozen, special = self.rows("select age(pg_current_xact_id()::xid), age(datfrozenxid), age('2'::xid) from pg_database")[0]
        self.assertEqual((own, special), (0, 2**31 - 1))
        self.assertIn(frozen, range(1_000_000))

    def test_the_types_are_stored_and_sent_in_binary(self):
        values = "'(4294967295,7)'::tid a, '4294967295'::xid b, '-1'::xid8 c, '9'::cid d, '5:9:6,8'::pg_snapshot e, '5:5:'::txid_snapshot f"
        with self.a.transaction(force_rollback=True):
            self.a.execute(f"""create table kept as select {values}; create index on kept (a, c); create index on kept using hash (b);
                alter table kept add g xid8 default pg_current_xact_id()""")
            with self.a.cursor().copy("copy kept (a, b, c, d, e, f) to stdout (format binary)") as stream:
                data = b"".join(stream)
            self.assertIn(bytes.fromhex("00000006 ffffffff0007 00000004 ffffffff 00000008 ffffffffffffffff 00000004 00000009 00000024 00000002"), data)
            with self.a.cursor().copy("copy kept (a, b, c, d, e, f) from stdin (format binary)") as stream:
                stream.write(data)
            self.assertEqual(self.rows("select a, b, c, d, e, f from kept where b = '-1' and a > '(1,1)' and g = pg_current_xact_id()"),
                             self.rows(f"select {values}") * 2)


@marks.full
class SystemColumnsOfPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return psycopg.connect(cls.address, autocommit=True)


class SystemColumns(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = database = Database(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)
        cls.lead("plain", "n1")

    @classmethod
    def connect(cls, node):
        return postgres.connect(cls.database.cluster, node)

    @classmethod
    def lead(cls, table, node):
        for shard in cls.database.shards(table):
            retrying(cls.database.client.call, "POST", f"/v1/shards/{shard['id']}/leader", {"to": node})

    def test_a_stale_ctid_matches_nothing(self):
        stale = [row[0] for session in (self.a, self.b) for row in session.execute("select ctid from plain")]
        for node in 1, 2, 3:
            with self.connect(node) as new:
                for session in new, self.a:
                    with session.transaction():
                        self.assertFalse({row[0] for row in session.execute("select ctid from plain")} & set(stale))
                        self.assertEqual(session.execute("delete from plain where ctid = any (%s::tid[])", [stale]).rowcount, 0)

    @marks.observes("plans")
    def test_finding_rows_by_ctid_scans_no_table(self):
        self.a.execute("insert into keyless select generate_series(1, 3000); insert into whole select generate_series(5, 3000); analyze")
        for table in "keyless", "whole":
            for statement, scans in [("select from {0} where ctid = '(1,1)' or ctid = '(1,2)'", 0), ("update {0} set n = 1 where ctid = '(1,1)'", 0),
                                     ("delete from {0} where ctid in (select ctid from keyless limit 10)", 1),
                                     ("select from {0} where ctid in (select ctid from keyless limit 10)", 1),
                                     ("with d as (select ctid from keyless limit 10) delete from {0} t using d where t.ctid = d.ctid", 1)]:
                plan = "\n".join(row[0] for row in self.rows("explain " + statement.format(table)))
                self.assertEqual(plan.count("Seq Scan"), scans, plan)
                self.assertIn("Tid Scan", plan)

    def test_what_cannot_be_answered_is_rejected(self):
        for statement in ("select from plain where ctid between '(0,2)' and '(4294967295,0)'", "select from plain where ctid > '(1073741824,0)'",
                          "select from (select ctid as place from whole) s where (place, 1) > ('(0,1)', 1)",
                          "select from keyless where ctid < any ('{\"(0,9)\"}')", "select cmin from plain",
                          "update plain set n = 1 returning old.xmin", "select ctid from pg_class",
                          "create policy own on plain using (xmin = '1')", "create index on plain (ctid)",
                          "insert into plain values (1) on conflict (id) do update set n = 1 where plain.xmin = '1'",
                          "create temporary table scratch as select 1; select xmin from scratch", "select (plain).ctid from plain",
                          "do $$ declare r plain; begin select * into r from plain; perform r.xmin; end $$"):
            self.assertRaises(errors.FeatureNotSupported, self.a.execute, statement)

    def test_xmin_can_be_compared_with_an_integer_of_any_size(self):
        for number in range(8):
            version = int(self.value("select xmin from plain where id = 1"))
            signed = version - 2**32 * (version >= 2**31)
            self.assertEqual(self.a.execute(f"update plain set n = {number} where id = 1 and xmin = {version} and xmin = {signed}").rowcount, 1)

    def test_partitioned_tables_return_xmax(self):
        self.assertEqual(self.rows("insert into whole values (5), (1), (0), (3) on conflict (id) do update set n = 1 returning id, xmax = 0"),
                         [(5, True), (1, False), (0, True), (3, False)])

    def test_merge_returns_the_system_columns_of_each_action(self):
        merge = """merge into {} t using (values (1), (2), (9)) v (k) on id = k when matched and id = 2 then delete
            when matched then update set id = 7 when not matched then insert values (k) returning id, t.ctid, t.xmin, t.xmax = 0"""
        for table in TABLES:
            with self.subTest(table), self.a.transaction():
                deleted = self.rows(f"select id, ctid, xmin, false from {table} where id = 2")
                returned = sorted(self.rows(merge.format(table)))
                self.assertEqual(returned, deleted + self.rows(f"select id, ctid, xmin, true from {table} where {OWN} order by id"))

    def test_handles_and_versions_survive_a_split_and_new_leaders(self):
        self.b.execute("create table moving as table plain with no data; alter table moving add primary key (id); insert into moving table plain")
        with self.a.transaction():
            shown = self.rows("select ctid, xmin, id from moving order by id")
            self.database.detach("moving")
            self.database.split("moving", 0, 3)
            self.lead("moving", "n3")
            self.assertEqual(self.rows("select ctid, xmin, id from moving order by id"), shown)
            for handle, version, key in shown:
                self.assertEqual(self.rows("delete from moving where ctid = %s and xmin = %s returning id", handle, version), [(key,)])


@marks.full
class SystemColumnsInFailover(unittest.TestCase):
    def test_a_transaction_keeps_its_handles_and_a_snapshot_needs_all_nodes(self):
        database = Database(self.addCleanup)
        session = self.enterContext(postgres.connect(database.cluster, 2))
        session.execute("create table t (id int primary key); insert into t select generate_series(1, 9)")
        retrying(database.client.call, "POST", f"/v1/shards/{database.shards('t')[0]['id']}/leader", {"to": "n1"})
        listing = "select ctid, xmin, id from t order by id"
        with session.transaction():
            shown = session.execute(listing).fetchall()
            database.cluster.kill(1)
            self.assertEqual(session.execute(listing).fetchall(), shown)
            self.assertEqual(session.execute("delete from t where ctid = %s returning id", [shown[4][0]]).fetchall(), [(5,)])
        with postgres.connect(database.cluster, 3) as other:
            later = other.execute(listing).fetchall()
        self.assertEqual([row[1:] for row in later], [row[1:] for row in shown if row[2] != 5])
        self.assertFalse({row[0] for row in later} & {row[0] for row in shown})
        self.assertRaises(errors.ConnectionFailure, session.execute, "select pg_current_snapshot()")
