"""FileStore as a subscriber of a real PostgreSQL. Both sides of a test have a database of their own."""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import subprocess
import threading
import time
import unittest

import psycopg

import marks
import postgres
from cluster import FSCLUSTER, Cluster, free_ports
from source_server import PASSWORD, SourceServer

SIMPLE = "create table t (k int primary key, v text)"
# Both servers store it outside its row.
LARGE = "(select string_agg(md5(n::text), '') from generate_series(1, 12000) n)"
NUMBERS = itertools.count()


def start_cluster(add_cleanup, nodes=1, **environment):
    cluster = Cluster("subscriber", free_ports(nodes))
    add_cleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    cluster.settings = dict.fromkeys(range(1, nodes + 1), environment)
    cluster.start(*cluster.settings)
    cluster.wait_ready(*cluster.settings)
    return cluster


class Case(unittest.TestCase):
    nodes = 1

    @classmethod
    def setUpClass(cls):
        cls.server = SourceServer(cls.addClassCleanup, free_ports(1)[0])
        # A subscription must ignore libpq's variables.
        cls.cluster = start_cluster(
            cls.addClassCleanup, cls.nodes, FILESTORED_SUBSCRIPTION_FILES=str(cls.server.certificate.parent), PGPASSWORD=PASSWORD,
            PGSSLMODE="disable", PGDATESTYLE="SQL, DMY")

    def setUp(self):
        self.name = f"d{next(NUMBERS)}"
        for connection in (self.server.connect(), postgres.connect(self.cluster)):
            with connection:
                connection.execute(f"create database {self.name}")
        self.connection_string = self.server.connection_string(self.name)
        self.connect()

    def tearDown(self):
        self.target.execute("drop subscription if exists s")

    def connect(self, node=1):
        self.source = self.server.connect(self.name, prepare_threshold=None)
        self.target = postgres.connect(self.cluster, node, dbname=self.name, prepare_threshold=None)
        self.addCleanup(self.source.close)
        self.addCleanup(self.target.close)

    def both(self, script):
        self.source.execute(script)
        self.target.execute(script)

    def creation(self, options="copy_data", more=""):
        return f"create subscription s connection '{self.connection_string} {more}' publication p with ({options})"

    def subscribe(self, publication="for all tables", options="copy_data"):
        self.source.execute(f"create publication p {publication}")
        self.target.execute(self.creation(options))
        self.catch_up()

    def alter(self, *changes):
        for change in changes:
            self.target.execute(f"alter subscription s {change}")

    def rows(self, query):
        return self.target.execute(query).fetchall()

    def status(self):
        return self.target.cursor(row_factory=psycopg.rows.dict_row).execute("select * from fs_subscription_status").fetchone()

    def wait(self, condition):
        deadline = time.monotonic() + 60
        while not condition():
            if time.monotonic() > deadline:
                self.fail(f"timed out: {self.status()}")
            time.sleep(0.1)

    def catch_up(self):
        lsn, = self.source.execute("select pg_current_wal_flush_lsn()").fetchone()

        def has_arrived():
            (state, is_done), = self.rows(f"select state, applied_lsn >= '{lsn}' and tables = tables_ready from fs_subscription_status")
            if state == "stopped":
                self.fail(self.status())
            return is_done

        self.wait(has_arrived)

    def assert_equal(self, *tables, columns="*"):
        self.catch_up()
        for table in tables:
            query = f"select r::text from (select {columns} from {table}) r"
            ours, theirs = (sorted(side.execute(query).fetchall()) for side in (self.target, self.source))
            self.assertTrue(ours == theirs, f"{table}: {len(ours)} and {len(theirs)} rows: {str(set(ours) ^ set(theirs))[:500]}")

    def stops(self, code, pattern):
        self.wait(lambda: self.status()["state"] == "stopped")
        status = self.status()
        self.assertRegex("{error} {error_detail} {remedy}".format(**status).replace("\n", " "), pattern)
        self.assertEqual(status["error_code"], code)
        return status

    def fails(self, code, statement, connection=None):
        with self.assertRaises(psycopg.Error, msg=statement) as caught:
            (connection or self.target).execute(statement)
        self.assertEqual(caught.exception.sqlstate, code, caught.exception)
        self.assertNotIn(PASSWORD, str(caught.exception))

    def wait_for_source(self, query):
        self.wait(lambda: self.source.execute(query).fetchone())

    @contextlib.contextmanager
    def backlog(self):
        self.alter("disable")
        self.wait_for_source("select 1 from pg_replication_slots where slot_name = 's' and not active")
        yield
        self.alter("enable")


class Basics(Case):
    def test_a_backlog_is_applied_in_few_commits(self):
        self.both("create table t (k int primary key, u int unique, v text); create index on t (v); create table log (k int)")
        self.source.execute("insert into t select n, n, 'copied' from generate_series(10, 500) n")
        self.subscribe()
        before = self.cluster.metric(1, "filestore_sql_subscription_commits_total")
        generator = random.Random(1)
        with self.backlog():
            for _ in range(600):
                a, b = generator.choices(range(12), k=2)
                change = generator.choice([
                    f"insert into t values ({a}, {b})", f"delete from t where k = {a}", f"update t set k = {a} where k = {b}",
                    f"update t set u = {a} where k = {b}", f"update t set v = {a} where k < {b}"])
                with contextlib.suppress(psycopg.errors.UniqueViolation):
                    self.source.execute(f"{change}; insert into log values ({a})")
        self.assert_equal("t", "log", "t where u between 0 and 12", "t where v between '0' and '9'")
        self.assertLess(self.cluster.metric(1, "filestore_sql_subscription_commits_total") - before, 400)
        self.assertEqual(self.rows("select srsubstate from pg_subscription_rel"), [("r",), ("r",)])

    def test_a_conflict_stops_at_its_transaction_which_can_be_skipped(self):
        self.both(SIMPLE)
        self.subscribe()
        self.target.execute("insert into t values (3, 'local')")
        with self.backlog():
            for keys in ("(1)", "(2), (3), (4)", "(5)"):
                self.source.execute(f"insert into t values {keys}")
        status = self.stops("23505", r'INSERT on table "public"."t", key \(k\)=\(3\).*ENABLE.*SKIP')
        self.assertEqual(self.rows("select k from t order by k"), [(1,), (3,)])
        self.wait(lambda: self.cluster.metric(1, 'filestore_sql_subscriptions{state="stopped"}') == 1)
        self.assertIn(f"Subscription s in database {self.name} has stopped", str(self.cluster.call("GET", "/v1/warnings").json))
        self.assertEqual(self.rows("select apply_error_count > 0 from pg_stat_subscription_stats"), [(True,)])
        self.fails("22023", "alter subscription s skip (lsn = '0/1')")
        self.alter(f"skip (lsn = '{status['error_lsn']}')", "enable")
        self.catch_up()
        self.assertEqual(self.rows("select k from t order by k"), [(1,), (3,), (5,)])
        self.assertEqual(self.rows("select subskiplsn from pg_subscription"), [("0/0",)])

    def test_the_password_is_not_shown(self):
        self.target.execute("alter system set audit_log = on")
        self.target.execute("set log_min_duration_statement = 0; create role watcher login in role pg_monitor, pg_read_all_data")
        self.fails("42601", self.creation(more=PASSWORD))
        self.fails("42601", f"create subscription s connection 'postgresql://u:x@{PASSWORD}@host/d' publication p")
        self.fails("25001", f"do $$ begin {self.creation()}; end $$")
        self.subscribe()
        uri = f"postgresql://admin:{PASSWORD}@127.0.0.1:{self.server.port}/{self.name}"
        self.target.execute(f"""
            create procedure plain() language plpgsql as $b$ begin {self.creation()}; /* {PASSWORD} */ end $b$;
            create function quoted(a text default $$PASSWORD={PASSWORD}$$) returns text language sql as 'select ''{uri}''';
            create function harmless() returns text language sql as $$ select 'http://kept.example' $$;
            do $o$ begin create procedure built() language plpgsql as $$ begin
                execute format('alter role watcher password %L', '{PASSWORD}'); end $$; end $o$""")
        self.target.execute(f"do $$ begin alter subscription s connection '{uri}'; end $$")
        self.alter(f"connection '{uri}'")
        views = "pg_subscription pg_stat_activity fs_statement_statistics fs_slow_statements fs_events fs_subscription_status"
        texts = [self.rows(f"select * from {view}") for view in views.split()]
        self.wait(lambda: "alter subscription s connection ?" in str(self.cluster.call("GET", "/v1/audit").json))
        texts += [self.cluster.call("GET", path).json for path in ("/v1/audit", "/v1/diagnostics")]
        self.assertNotIn(PASSWORD, str(texts) + pathlib.Path(self.cluster.path, "n1/out").read_text())
        for code in "$b$begin create subscription s connection ? publication p", "execute format(?, ?); end$$", "kept.example":
            # An audit record is a JSON text, in which slashes are escaped.
            self.assertIn(code, str(texts).replace("\\", ""))
        token = self.cluster.make_token("watcher")
        with postgres.connect(self.cluster, dbname=self.name, user="watcher", password=token) as watcher:
            self.assertEqual(watcher.execute("select subname, subconninfo from pg_subscription").fetchall(), [("s", None)])
            self.fails("42501", "alter subscription s disable", watcher)
        stored = self.cluster.call("GET", "/v1/tables/sql.subscriptions/rows", headers={"fs-schema": "fs_storage"}, token=token)
        self.assertEqual(stored.status, 403)

    def test_a_connection_uses_only_the_files_that_the_operator_provides(self):
        for more in ("passfile=/etc/passwd", "sslkey=../password", "sslkey=engine:key", "service=x", "gssencmode=require"):
            self.fails("42501", self.creation(more=more))
        self.fails("22023", self.creation(more="host=/var/run/postgresql"))
        for more in ("password=wrong", "sslmode=verify-full", "sslrootcert=system", "sslmode=disable"):
            self.fails("08006", self.creation(more=more))
        self.fails("08006", self.creation().replace(f"password={PASSWORD}", ""))
        self.connection_string += " sslmode=verify-full sslrootcert=server.crt channel_binding=require"
        self.subscribe()


@marks.full
class Messages(Case):
    def test_unchanged_large_values(self):
        self.both("""create table t (k int primary key, n int, v text); create table whole (n int, v text);
                     create table wide (k text primary key, n int, filler char(3000) default '')""")
        self.source.execute("alter table whole replica identity full; alter table wide alter k set storage external, alter filler set storage plain")
        self.subscribe()
        self.source.execute(f"""
            insert into t values (1, 0, {LARGE}); insert into whole values (0, {LARGE}); insert into wide values (left({LARGE}, 200), 0);
            update t set n = 1; update t set k = 2; update t set v = v || 'x'; update t set n = 2; update whole set n = 1""")
        self.catch_up()
        self.source.execute("update t set n = 3; update whole set n = 2; update wide set n = 1")
        self.assert_equal("t", "whole", "wide")

    def test_identities(self):
        tables = ("by_key", "by_index", "keyless", "indexed", "deferring")
        self.both("""
            create table by_key (k int primary key, v int); create table by_index (k int not null unique, v int);
            create table keyless (k int, v numeric); create table indexed (k int, v int); create index on indexed (v desc, k);
            create table deferring (k int primary key deferrable, v int)""")
        self.source.execute("alter table by_index replica identity using index by_index_k_key")
        for table in tables[2:]:
            self.source.execute(f"alter table {table} replica identity full")
        self.subscribe()
        for table in tables:
            self.source.execute(f"""insert into {table} values (1, null), (2, 2), (3, 3), (4, null); update {table} set k = 9 where k = 1;
                                    update {table} set v = 7 where k = 9; delete from {table} where k = 2""")
        self.source.execute("""
            update deferring set k = k + 1; insert into keyless values (5, 1.0), (5, 1.00), (5, 1.00);
            delete from keyless where ctid = (select max(ctid) from keyless)""")
        self.assert_equal(*tables)

    def test_row_filters_and_column_lists(self):
        self.both("create table t (k int primary key, v text, own text default 'default')")
        self.source.execute("insert into t select n, n, 'hidden' from generate_series(-3, 3) n")
        self.subscribe("for table t (k, v) where (k > 0)")
        self.source.execute("update t set k = 10 where k = -1; update t set k = -10 where k = 1; update t set v = 'new'")
        self.catch_up()
        self.assertEqual(self.rows("select * from t order by k"), [(k, "new", "default") for k in (2, 3, 10)])
        self.source.execute(f"insert into t values (-20, {LARGE})")
        self.source.execute("update t set k = 20 where k = -20")
        self.stops("55000", r'not sent the value of column "v".*\(k\)=\(20\).*FULL')

    def test_generated_columns(self):
        self.both("""create table t (k int generated always as identity primary key, twice int generated always as (2 * v) stored, v int);
                     create table odd (v int, k int generated always as (-v) stored primary key)""")
        self.source.execute("insert into t (v) values (1)")
        self.subscribe()
        self.source.execute("insert into t (v) values (2); update t set v = v + 5; insert into odd values (1), (2)")
        self.assert_equal("t", "odd")
        if self.source.info.server_version < 180000:
            self.source.execute("delete from odd where v = 2")
            self.stops("55000", "not sent the key.*FULL")

    def check_types(self, options):
        self.both("""
            create type mood as enum ('sad', 'glad'); create domain code as varchar(5) check (value <> '');
            create table t (k int primary key, m mood, ms mood[], c code, d date, z timestamptz, i interval, b bytea, f float8,
                            n numeric(6, 2), j jsonb, a int[], p char(4))""")
        self.source.execute("alter table t replica identity full; alter table t add acl aclitem default '=r/admin'")
        self.target.execute("alter table t add acl text")
        for setting in ("datestyle = 'SQL, DMY'", "intervalstyle = sql_standard", "extra_float_digits = -9", "timezone = 'Asia/Kolkata'"):
            self.source.execute(f"alter database {self.name} set {setting}")
        row = r"""'sad', '{glad,NULL}', 'é\', '2020-03-04', now(), '-1 day -2 hours', '\x00ff', pi(), 1.5, '{"a": [1]}', '{{1},{2}}', 'x'"""
        self.source.execute(f"insert into t values (1, {row})")
        self.subscribe(options=options)
        self.source.execute(f"insert into t values (2, {row}), (3, {row}); insert into t values (4); update t set k = 5 where k = 3")
        self.assert_equal("t")

    def test_types_as_text(self):
        self.check_types("binary = false")
        rename = "alter type mood rename value 'sad' to 'blue'"
        self.source.execute(f"{rename}; insert into t values (6, 'blue')")
        self.stops("22P02", "blue")
        self.target.execute(rename)
        self.alter("enable")
        self.assert_equal("t")

    def test_types_in_binary(self):
        self.check_types("binary")
        self.target.execute("alter table t add x real")
        self.source.execute("alter table t add x int; update t set x = 1")
        self.stops("42804", "binary = false")
        self.alter("set (binary = false)", "enable")
        self.assert_equal("t")

    def test_schema_changes(self):
        self.both(SIMPLE)
        self.subscribe()
        for key, (change, code, cause) in enumerate([
                ("add n int default 1", "55000", 'lacks the replicated column "n"'),
                ("alter n type bigint using n + 1", "55000", '"n".*changed its type'),
                ("drop v", "55000", '"v".*no longer published'), ("rename to u", "42P01", "public.u")]):
            table = "u" if "rename" in change else "t"
            self.source.execute(f"alter table t {change}; insert into {table} values ({key})")
            self.stops(code, cause)
            self.target.execute(f"alter table t {change}")
            self.alter("enable")
            self.assert_equal(table)
        self.target.execute("alter table u add w int")
        self.source.execute("update u set n = 5; alter table u add w int; update u set w = k")
        self.assert_equal("u")
        self.source.execute("drop table u; create table u as select 1 as k")
        self.stops("55000", "replaced at the source")
        self.target.execute("drop table u; create table u (k int)")
        self.alter("refresh publication", "enable")
        self.assert_equal("u")

    def check_partitions(self, publication):
        self.source.execute("insert into t values (1, 'a'), (11, 'b')")
        self.subscribe(publication)
        self.source.execute("""insert into t values (2, 'c'), (3, 'd'), (12, 'e'); update t set k = 13 where k = 1;
                               update t set k = 4 where k = 3; update t set v = 'z' where k in (2, 11); delete from t where k = 12""")
        self.assert_equal("t")

    PARTITIONS = f"""{SIMPLE} partition by range (k); create table low partition of t for values from (0) to (10);
                     create table high (v text, k int not null); alter table t attach partition high default"""

    def test_partitions_under_their_own_names(self):
        self.both(self.PARTITIONS)
        self.check_partitions("for table t")

    def test_partitions_through_a_root_with_false_nulls(self):
        self.source.execute(f"{self.PARTITIONS}; alter table t replica identity full")
        self.target.execute(self.PARTITIONS.replace("(10)", "(4)"))
        self.check_partitions("for table t with (publish_via_partition_root)")
        self.assertEqual(self.rows("select k from low"), [(2,)])

    def test_a_target_that_is_partitioned_by_another_column(self):
        self.source.execute(SIMPLE)
        self.target.execute("""create table t (k int, v text) partition by range (v); create table a partition of t for values from ('a') to ('c');
                               create table c partition of t for values from ('c') to (maxvalue)""")
        self.check_partitions("for table t")

    def test_truncate_sequences_and_empty_transactions(self):
        self.both("create table t (k serial primary key); create table child (k int references t); create sequence q")
        self.target.execute("select setval('t_k_seq', 50)")
        self.subscribe()
        self.source.execute("""insert into t values (1); insert into child values (1); truncate t restart identity cascade;
                               insert into t values (1), (2)""")
        self.source.execute("select setval('q', 9), txid_current()")
        self.assert_equal("t", "child")
        self.assertEqual(self.rows("select nextval('t_k_seq'), nextval('q')"), [(1, 1)])
        self.wait_for_source("select 1 from pg_replication_slots where confirmed_flush_lsn = pg_current_wal_flush_lsn()")

    def test_only_replica_triggers_fire_and_they_see_the_changes_in_order(self):
        self.both(f"{SIMPLE}; create table other (k int)")
        self.target.execute("""
            create table seen (n serial primary key, event text); alter table other add foreign key (k) references t;
            create function note() returns trigger language plpgsql as $$ begin
                insert into public.seen (event) select concat_ws(' ', tg_name, tg_op, count(*)) from public.other;
                new.v = upper(new.v); return new; end $$;
            create trigger plain before insert on t for each row execute function note();
            create trigger early before insert or update on t for each row execute function note();
            create trigger late after delete on t for each row execute function note();
            create trigger whole after update on t execute function note();
            alter table t enable replica trigger early, enable always trigger late, enable always trigger whole""")
        self.subscribe()
        self.source.execute("""insert into other values (7); insert into t values (1, 'a'), (2, 'b'); insert into other values (8);
                               delete from t where k = 1; update t set v = 'c'; insert into other values (9)""")
        self.catch_up()
        self.assertEqual([event for event, in self.rows("select event from seen order by n")],
                         ["early INSERT 1", "early INSERT 1", "late DELETE 2", "early UPDATE 2"])
        # A subscriber does not check foreign keys, so the final check of the cluster would find the orphans.
        self.target.execute("alter table other drop constraint other_k_fkey")
        self.assertEqual(self.rows("table t"), [(2, "C")])


@marks.full
class Operations(Case):
    def test_statements(self):
        for options, code in [("nonsense", "42601"), ("binary = 7", "42601"), ("binary, binary", "42601"), ("slot_name = none", "42601"),
                              ("connect = false, enabled", "42601"), ("slot_name = 'A'", "42602"), ("two_phase", "0A000"),
                              ("streaming", "0A000"), ("synchronous_commit = x", "22023")]:
            self.fails(code, self.creation(options))
        self.source.execute(f"{SIMPLE}; create publication p for table t")
        self.fails("42P01", self.creation())
        with self.target.transaction(force_rollback=True):
            self.target.execute(self.creation("connect = false"))
            self.assertEqual(self.status()["state"], "disabled")
        self.fails("42704", "alter subscription s enable")
        self.target.execute(self.creation("connect = false, slot_name = none"))
        self.fails("42710", self.creation())
        self.target.execute("create role boss superuser; create role clerk; comment on subscription s is 'why'")
        for change, code in [("enable", "55000"), ("refresh publication", "55000"), ("add publication p", "42710"),
                             ("drop publication p", "42P17"), ("owner to clerk", "42501"), ("set (connect)", "42601")]:
            self.fails(code, f"alter subscription s {change}")
        self.alter("owner to boss", "add publication q with (refresh = false)", "rename to r")
        self.fails("2BP01", "drop role boss")
        with postgres.connect(self.cluster) as other:
            self.fails("55006", f"drop database {self.name}", other)
        dump = postgres.run(self.cluster, "pg_dump", self.name)
        self.assertNotIn(PASSWORD, dump)
        self.assertRegex(dump, r"(?s)CREATE SUBSCRIPTION r CONNECTION .* PUBLICATION p, q .*OWNER TO boss.*IS 'why'")
        self.assertIn("{p,q}", postgres.run(self.cluster, "psql", self.name, "-c", r"\dRs+"))
        self.target.execute("reassign owned by boss to admin; drop role boss; drop subscription r")
        self.assertEqual(self.source.execute("table pg_replication_slots").fetchall(), [])

    def test_a_refresh_copies_a_new_table_without_repeating_its_changes(self):
        self.both(f"{SIMPLE}; create table log (k int)")
        self.subscribe("for table t")
        self.source.execute("alter publication p add table log")
        self.source.execute("insert into log values (1); insert into t values (1)")
        self.catch_up()
        self.assertIn("REFRESH PUBLICATION", self.status()["remedy"])
        self.target.execute("delete from t")
        self.source.execute("update t set v = 'x'; insert into log values (2)")
        self.stops("P0002", r"UPDATE on .*\(k\)=\(1\).*Insert a row")
        self.target.execute("insert into t values (1)")
        self.alter("refresh publication", "enable")
        self.assert_equal("t", "log")
        self.assertIsNone(self.status()["remedy"])

    def test_a_failed_copy_keeps_the_finished_tables(self):
        self.both(f"create table log (k int); {SIMPLE}; insert into t values (1)")
        self.source.execute("insert into log values (1); create publication p for all tables")
        self.target.execute(self.creation())
        self.assertEqual(self.stops("23505", "COPY t")["tables_ready"], 1)
        self.source.execute("insert into log values (2); insert into t values (2)")
        self.alter("set (disable_on_error = false)", "enable")
        self.wait(lambda: self.status()["state"] == "retrying")
        self.target.execute("delete from t")
        self.assert_equal("t", "log")

    def change_as_the_copy_begins(self, change):
        self.both(f"create table a (k int); {SIMPLE}")
        self.source.execute("insert into t values (1); create publication p for all tables")
        self.target.execute(self.creation("enabled = false"))
        # The copy reads this view after it has taken its snapshot, and before it locks the tables.
        self.source.execute("""
            alter view pg_publication_tables rename to published; set allow_system_table_mods = on;
            create view pg_catalog.pg_publication_tables as select * from published where pg_advisory_lock_shared(1)::text = '';
            select pg_advisory_lock(1)""")
        self.alter("enable")
        self.wait_for_source("select 1 from pg_locks where locktype = 'advisory' and not granted")
        self.source.execute(change)
        self.source.execute("select pg_advisory_unlock(1)")

    def test_a_table_that_is_rewritten_as_its_copy_begins(self):
        self.change_as_the_copy_begins("alter table t alter v type text using 'rewritten'")
        self.assert_equal("t")

    def test_a_view_that_takes_the_name_of_a_table_is_not_copied(self):
        self.source.execute("create view other as select 2 as k, 'view' as v")
        self.change_as_the_copy_begins("alter table t rename to former; alter view other rename to t")
        self.stops("42P01", '"t" is no longer published')
        self.assertEqual(self.rows("table t"), [])

    def test_a_row_that_can_never_fit_in_memory_stops_until_the_node_has_more(self):
        self.cluster = start_cluster(self.addCleanup, FILESTORED_MEMORY="128MiB")
        self.setUp()
        self.both(f"{SIMPLE}; create table copied (v text)")
        self.subscribe("for table t")
        huge = "repeat('x', 24 << 20)"
        with self.backlog():
            self.source.execute("insert into t values (1)")
            self.source.execute(f"insert into t values (2, {huge}); insert into copied values ({huge})")
        self.stops("53200", r'INSERT of \d+ bytes on table "public"."t".*setting memory.*ENABLE.*SKIP')
        self.assertEqual(self.rows("select k from t"), [(1,)])
        self.alter("set (disable_on_error = false)", "enable")
        self.wait(lambda: self.status()["state"] == "retrying")
        (errors,), = self.rows("select apply_error_count from pg_stat_subscription_stats")

        def has_failed_again():
            self.assertEqual(self.status()["error_code"], "53200")
            return self.rows(f"select 1 from pg_stat_subscription_stats where apply_error_count > {errors + 2}")

        self.wait(has_failed_again)
        self.alter("set (disable_on_error)")
        self.stops("53200", "INSERT")
        self.source.execute("alter publication p add table copied")
        self.alter("refresh publication", "enable")
        self.stops("53200", "COPY copied.*setting memory")
        self.cluster.kill(1)
        self.cluster.settings[1] = {"FILESTORED_MEMORY": "2GiB"}
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.connect()
        self.alter("enable")
        self.assert_equal("t", "copied", columns="length(v)")

    def test_a_lost_slot(self):
        self.both(SIMPLE)
        self.subscribe()
        with self.backlog():
            self.source.execute("select pg_drop_replication_slot('s'); insert into t values (1)")
        self.stops("42704", "does not exist at the source.*create the slot again")
        lsn, = self.source.execute("select lsn from pg_create_logical_replication_slot('s', 'pgoutput')").fetchone()
        self.source.execute("insert into t values (2)")
        self.alter("enable")
        self.stops("55000", f"ahead of the subscription.*SKIP \\(lsn = '{lsn}'")
        self.alter(f"skip (lsn = '{lsn}')", "enable")
        self.catch_up()
        self.assertEqual(self.rows("select k from t"), [(2,)])

    def test_a_worker_cannot_commit_after_a_change_of_its_subscription(self):
        self.both(SIMPLE)
        self.subscribe()
        with self.target.transaction():
            self.alter("disable")
            self.source.execute("insert into t values (1)")
            self.wait(lambda: self.rows("select 1 from fs_lock_waits"))
        self.wait_for_source("select 1 from pg_replication_slots where not active")
        self.assertEqual(self.rows("table t"), [])

    def fscluster(self, cluster, *arguments):
        done = subprocess.run([FSCLUSTER, *arguments, "--directory", cluster.path], capture_output=True, text=True, cwd=cluster.directory)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout.strip()

    def test_a_restored_cluster_and_a_standby_leave_the_slot_alone(self):
        self.cluster, restored, standby = (start_cluster(self.addCleanup) for _ in range(3))
        self.setUp()
        self.both("create table t (k int)")
        self.subscribe()
        for other in (restored, standby):
            shutil.copy(f"{self.cluster.path}/ca/secret-keys", f"{other.path}/ca")
        backup = f"{self.cluster.directory}/backup"
        self.fscluster(self.cluster, "backup", "create", backup)
        self.fscluster(restored, "restore", backup)
        self.source.execute("insert into t values (1)")
        self.catch_up()
        self.target = self.enterContext(postgres.connect(restored, dbname=self.name))
        self.stops("55000", "another cluster")
        self.fails("55000", "drop subscription s")
        self.alter("enable")
        self.stops("55000", "ahead of the subscription")

        token = self.fscluster(self.cluster, "dc", "token")
        self.fscluster(standby, "dc", "link", "--yes", "--primary", f"127.0.0.1:{self.cluster.ports[0]}", "--token", token)
        self.target = self.enterContext(postgres.connect(standby, dbname=self.name))
        self.assertEqual(self.status()["state"], "standby")
        self.fails("25006", "alter subscription s disable")
        self.fscluster(self.cluster, "dc", "switchover", "--yes")
        self.source.execute("insert into t values (2)")
        self.stops("55000", "another cluster")
        self.alter("enable")
        self.assert_equal("t")


@marks.full
class Faults(Case):
    nodes = 3

    def write(self, done):
        while not done.wait(0.1):
            with contextlib.suppress(psycopg.OperationalError), self.server.connect(self.name) as connection:
                while not done.wait(0.05):
                    connection.execute("insert into log values (txid_current()); update total set n = n + 1")

    def wait_for_progress(self):
        counts = set()

        def has_grown():
            with contextlib.suppress(psycopg.errors.SerializationFailure):
                (total, count), = self.rows("select n, (select count(*) from log) from total")
                self.assertEqual(total, count)
                counts.add(count)
            return len(counts) > 2

        self.wait(has_grown)

    def test_no_transaction_is_lost_or_repeated(self):
        self.both("create table log (id bigint); create table total (k int primary key, n int)")
        self.source.execute(f"insert into total values (1, 0); alter database {self.name} set wal_sender_timeout = '5s'")
        done = threading.Event()
        writer = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(self.write, done)
        self.addCleanup(done.set)
        self.subscribe()
        for fail, recover in ((self.cluster.kill, self.cluster.start), (self.cluster.pause, self.cluster.resume)):
            node = int(self.status()["node"][1:])
            self.connect(node % 3 + 1)
            fail(node)
            self.wait_for_progress()
            recover(node)
            self.cluster.wait_ready()
        for mode in ("fast", "immediate"):
            self.server.stop(mode)
            self.server.start()
            self.connect()
            self.wait_for_progress()
        done.set()
        writer.result()
        self.assert_equal("log", "total")


@marks.full
class IntoTypedStorage(Case):
    def test_a_table_that_the_row_api_has_created_follows_its_source(self):
        columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "text"}]
        self.cluster.call("POST", "/v1/tables", {"name": "t", "columns": columns, "primary_key": ["k"], "partition": "hash"})
        self.target = self.enterContext(postgres.connect(self.cluster, prepare_threshold=None))
        self.source.execute(SIMPLE + "; insert into t values (1, 'a'), (2, 'b')")
        self.subscribe()
        self.target.execute("create unique index on t (v)")
        for change in ("update t set k = 3 where k = 1; delete from t where k = 2", "truncate t; insert into t values (4, 'a')"):
            self.source.execute(change)
            self.assert_equal("t")
        self.assertEqual(self.rows("select k from t where v = 'a'"), [(4,)])
