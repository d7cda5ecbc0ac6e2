"""Tests each step of `fscluster migrate` on one node. Tests/sql/applications/live-migration adds load and crashes.

test_migrate_sources.py has the sources that need more than that.

FS_POSTGRES selects another version of PostgreSQL as the source.
"""

import json
import os
import subprocess
import unittest

import postgres
import psycopg
from cluster import Cluster, free_ports
from migration import SECRET, Migration, environment, execute, start_source

SHOP = r"""
    create role readers;
    create user "Ann" password 'apple' connection limit 20 in role readers;
    alter role "Ann" set search_path = "Sa,les", public;
    alter database shop set statement_timeout = '10min';
    revoke temporary on database shop from public;
    create schema "Sa,les" authorization "Ann";
    create type mood as enum ('sad', 'glad');
    create table "Sa,les"."it's" (id int generated always as identity primary key, m mood, at timestamptz default now(), f float8,
                                  n numeric(8, 2), twice numeric generated always as (2 * n) stored, j jsonb, b bytea, a text[]);
    alter table "Sa,les"."it's" owner to "Ann";
    alter table "Sa,les"."it's" alter f set (n_distinct = 5);
    insert into "Sa,les"."it's" (m, f, n, j, b, a) values ('glad', 0.1, 1.5, '{"é": [1]}', '\x00ff', '{a,NULL}');
    grant all on items to readers;
    revoke truncate on items from readers;
    create table events (day int, item int references items, primary key (day, item)) partition by range (day);
    create table early partition of events for values from (0) to (10);
    create table late partition of events default;
    insert into events values (1, 1), (20, 2);
    create function note() returns trigger language plpgsql as $_$ begin
-- Name: x; Type: TABLE; Schema: -; Owner: -
        insert into public.log values ($$;'$$ || new.name); return null; end $_$;
    create trigger noted after insert on items for each row execute function note();
    create function sign_of(int) returns int begin atomic select 1; select case when $1 < 0 then -1 else 1 end; end;
    comment on table items is E'a;\n\\b';
    create view names as select name from items;
    create materialized view z_count as select count(*) from names;
    create materialized view a_double as select 2 * count as n from z_count;
    create materialized view unfilled as select 1 as n with no data;
    create sequence unused start 7;
"""


class Migrate(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = start_source(cls.addClassCleanup)
        cls.cluster = Cluster("migrate", free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)

    def create(self, name):
        self.migration = Migration(self.server, self.cluster, name)
        self.step = self.migration.run
        self.source("""
            create table items (id serial primary key, name text); insert into items (name) values ('a'), ('b');
            create table log (line text); insert into log values ('same'), ('same'), (null)""")

    def source(self, statements):
        return execute(self.migration.source, statements)

    def target(self, statements):
        return execute(self.migration.target, statements)

    def dump(self):
        text = subprocess.check_output([f"{self.server.programs}/pg_dump", "-s"], env=environment(self.migration.source), text=True)
        return [line for line in text.splitlines() if "restrict " not in line]

    def phase(self, codes=(0,)):
        return json.loads(self.step("status", "--json", codes=codes))["phase"]

    def test_a_database_moves_in_and_back(self):
        self.create("shop")
        self.source(SHOP)
        if int(self.source("show server_version_num")[0][0]) >= 180000:
            self.source("alter table items add size int generated always as (length(name)) virtual, add constraint named not null name")
        before = self.dump()
        self.step("start")
        self.migration.check_equal()
        self.source("""
            insert into items (name) values ('c'); update log set line = 'other' where line is null; update events set day = 11 where day = 1;
            refresh materialized view z_count; refresh materialized view a_double""")
        self.step("verify")
        self.assertEqual(self.phase(), "following")
        self.step("cutover", "--replicate-back")
        self.migration.check_equal()
        self.assertEqual((self.phase(), self.migration.slots()), ("complete", []))
        for write in ["insert into events values (2, 2)", "delete from late", "truncate log",
                      "set session_replication_role = replica; update items set name = ''"]:
            self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, self.source, write)

        ann = {**self.migration.target, "user": "Ann", "password": "apple"}
        self.assertEqual(execute(ann, """insert into "it's" (n) values (2) returning id, sign_of(-4)"""), [(2, -1)])
        self.assertEqual(execute(ann, "select count(*), current_setting('statement_timeout') from items"), [(3, "10min")])
        for denied in "table log", "create temporary table t ()":
            self.assertRaises(psycopg.errors.InsufficientPrivilege, execute, ann, denied)
        self.assertEqual(self.target("insert into items (name) values ('d') returning id, nextval('unused')"), [(4, 7)])
        self.target("delete from log where line = 'same'; truncate late; refresh materialized view z_count; refresh materialized view a_double")
        self.step("cutover", "--replicate-back")
        self.step("verify")

        self.assertIn("--keep", self.step("abort", codes=(2,)))
        self.step("abort", "--keep", "postgresql")
        self.step("abort", "--keep", "postgresql")
        self.migration.check_equal()
        self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, self.target, "delete from log")
        self.assertEqual(self.source("insert into items (name) values ('e') returning id"), [(5,)])
        self.assertEqual(self.dump(), before)
        self.assertEqual(self.target("select * from pg_replication_slots where database = 'shop'"), [])

    def test_check_reports_all_obstacles_and_changes_nothing(self):
        self.create("odd")
        self.source("""
            create role outsider; create unlogged table cache (k int primary key); create table deferred (k int primary key deferrable);
            create rule quiet as on delete to items do instead (select 1; select 2);
            create statistics both_columns on id, (name || current_user) from items;
            select lo_create(77)""")

        def state():
            names = execute(postgres.settings(self.cluster), "select datname from pg_database union select rolname from pg_roles order by 1")
            return names, self.dump(), self.migration.slots()

        before = state()
        report = self.step("check", "--source-for-nodes", f"port={free_ports(1)[0]}", codes=(1,))
        for line in ["problem  TABLE public.cache", "problem  RULE public.items quiet", "note     STATISTICS public.both_columns",
                     "problem  large objects", "problem  the nodes' connection", "note     TABLE public.log", "note     TABLE public.deferred",
                     "found 4 problems"]:
            self.assertIn(line, report)
        self.assertEqual(state(), before)

        self.source("alter table cache set logged; select lo_unlink(77)")
        before = state()
        self.assertIn("found 1 problem", self.step("start", codes=(1,)))
        self.step("check", "--skip", "RULE public.items quiet")
        self.assertRegex(self.step("check", "--pg-dump", "/bin/false", codes=(2,)), r"needs pg_dump 1\d")
        self.assertIn("contains a password", self.step("check", "--source", f"dbname=odd password={SECRET}", codes=(2,)))
        self.step("status", codes=(4,))
        self.assertEqual(state(), before)

    def test_abort_restores_the_source_even_without_the_target(self):
        self.create("undone")
        before = self.dump()
        self.step("start")
        self.target("update items set name = 'x' where id = 1")
        self.assertIn('differs  "public"."items"', self.step("verify", codes=(1,)))
        self.step("abort", "--target", f"host=127.0.0.1 port={free_ports(1)[0]} dbname=undone", codes=(1,))
        self.assertEqual((self.dump(), self.migration.slots()), (before, []))
        self.assertIn("not empty", self.step("start", codes=(1,)))
        self.step("abort")
        execute(postgres.settings(self.cluster), "drop database undone")

    def test_schema_changes_must_be_made_in_both_databases(self):
        self.create("changed")
        self.step("start")
        change = "alter table items add price int; create table extra (n int); create index by_name on items (name)"
        self.source(f"{change}; update items set price = 3; insert into extra values (1); update extra set n = 2")
        self.cluster.wait(lambda: "price" in self.step("status", codes=(3,)), "the subscription stops", pause=0.5)
        self.assertIn('"public"."extra", "public"."items"', self.step("cutover", codes=(1,)))
        self.target(change)
        self.step("start")
        self.assertIn("INDEX public.by_name", self.step("cutover", codes=(1,)))
        self.step("cutover", "--accept-schema-changes")
        self.migration.check_equal()
        self.assertIn("does not follow", self.step("abort", "--keep", "postgresql", codes=(2,)))
        self.step("abort", "--keep", "filestore")
        self.assertEqual(self.target("select 1 from pg_namespace where nspname = 'filestore_migration'"), [])
        self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, self.source, "delete from log")

    def test_a_schema_change_during_the_cutover_is_noticed(self):
        self.create("overtaken")
        self.step("start")
        program = self.server.directory / "pg_dump_and_change"
        for change, label, options in [("alter table items enable row level security", "ROW SECURITY public.items", []),
                                       ("grant select on log to public", "ACL public.TABLE log", ["--accept-schema-changes"])]:
            # The change follows the cutover's first dump. The last argument names the database.
            program.write_text(f"""#!/bin/sh
                {self.server.programs}/pg_dump "$@" || exit
                for last; do :; done
                {self.server.programs}/psql -X -c '{change}' "$last" >&2""")
            program.chmod(0o755)
            self.assertIn(f"during the cutover: {label}", self.step("cutover", "--pg-dump", program, *options, codes=(1,)))
            self.source("insert into log values ('still open')")
            self.target(change)
        self.step("cutover", "--accept-schema-changes")
        self.migration.check_equal()

    def test_a_fence_that_is_disabled_during_the_cutover_is_noticed(self):
        self.create("unfenced")
        self.step("start")
        program = self.server.directory / "pg_dump_and_disable"
        program.write_text(f"""#!/bin/sh
            {self.server.programs}/pg_dump "$@" || exit
            for last; do :; done
            {self.server.programs}/psql -X -c 'alter table log disable trigger user' "$last" >&2""")
        program.chmod(0o755)
        self.assertIn('"log" would still accept writes', self.step("cutover", "--pg-dump", program, codes=(1,)))
        self.step("cutover")
        self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, self.source, "delete from log")
        self.step("abort", "--keep", "filestore")

    def kill_at_the_record(self, *words):
        """Kills a step when it first changes the migration's record in PostgreSQL."""
        waiting = "from pg_stat_activity where wait_event = 'object'"
        with psycopg.connect(**self.migration.source) as blocker:
            blocker.execute("comment on schema filestore_migration is ''")
            with self.migration.spawn(*words) as step:
                try:
                    self.cluster.wait(lambda: self.source(f"select 1 {waiting}"), "the step changes its record", pause=0.2)
                finally:
                    step.kill()
            self.source(f"select pg_terminate_backend(pid) {waiting}")
            self.cluster.wait(lambda: not self.source(f"select 1 {waiting}"), "the step's session has ended", pause=0.2)
            blocker.rollback()

    def test_a_killed_return_is_reported_and_can_be_given_up(self):
        self.create("undecided")
        self.step("start")
        self.step("cutover", "--replicate-back")
        self.kill_at_the_record("abort", "--keep", "postgresql")
        self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, self.target, "delete from log")
        self.assertIn("the return to PostgreSQL has not finished", self.step("status", codes=(3,)))
        self.step("cutover")
        self.target("delete from log")
        self.step("abort", "--keep", "postgresql")
        self.migration.check_equal()

    def test_a_killed_start_skips_a_table_wholly_or_not_at_all(self):
        self.create("halved")
        self.source("create table orders (item int references items)")
        keys = "select conname from pg_constraint where contype = 'f'"
        skip = "start", "--skip", "TABLE public.items"
        self.step("start")
        self.kill_at_the_record(*skip)
        self.assertEqual(self.target(keys), [("orders_item_fkey",)])
        with psycopg.connect(**self.migration.target) as blocker:
            blocker.execute("lock table orders")
            with self.migration.spawn(*skip) as step:
                try:
                    self.cluster.wait(lambda: "has not finished leaving out" in self.step("status", codes=(3,)), "the selection is recorded", pause=0.5)
                finally:
                    step.kill()
        self.assertIn("has not finished leaving out", self.step("cutover", "--accept-schema-changes", codes=(1,)))
        self.step("start")
        self.assertEqual(self.target(keys), [])
        self.step("abort")

    def test_a_copy_of_the_source_is_not_taken_for_the_source(self):
        self.create("original")
        self.step("start")
        (name,), = self.migration.slots()
        original = self.migration.source
        server = {**original, "dbname": "postgres"}
        self.target(f"alter subscription {name} disable")
        self.cluster.wait(lambda: not execute(server, "select 1 from pg_stat_activity where datname = 'original'"),
                          "the source has no sessions", pause=0.2)
        execute(server, "create database cloned template original")
        self.migration.source = {**original, "dbname": "cloned"}
        for step in "abort", "check", "start", "status", "verify", "cutover":
            self.assertIn("the source is a copy", self.step(step, codes=(2,)))
        self.source(f"drop publication {name}; drop schema filestore_migration cascade")
        self.step("abort")
        self.migration.source = original
        self.assertEqual(self.migration.slots(), [(name,)])
        self.step("start")
        self.step("abort")

    def test_a_table_that_is_published_but_not_subscribed_prevents_the_way_back(self):
        self.create("ignored")
        self.step("start")
        self.step("cutover", "--replicate-back")
        # Neither the cutover's comparison nor one before a rewrite in FileStore is trusted.
        self.step("verify", "--table", "log")
        self.target("alter table log alter line type text using 'rewritten'")
        self.source("alter table items disable trigger filestore_migration_fence;"
                    "update items set name = 'x'; alter table items enable always trigger filestore_migration_fence")
        self.assertIn("differences in 2 tables", self.step("abort", "--keep", "postgresql", "--trust-verify", codes=(1,)))
        (publication,), = self.target("select pubname from pg_publication")
        for side in self.source, self.target:
            side("create table extra (n int primary key)")
        self.target(f"insert into extra values (1); alter publication {publication} add table extra")
        self.assertIn("does not follow all tables", self.step("abort", "--keep", "postgresql", codes=(2,)))
        self.step("abort", "--keep", "filestore")

    def test_a_view_that_takes_the_name_of_a_table_is_not_read(self):
        self.create("swapped")
        self.step("start")
        with psycopg.connect(**self.migration.source) as owner:
            owner.execute("lock table items")
            verify = self.migration.spawn("verify")
            self.addCleanup(verify.kill)
            self.cluster.wait(lambda: self.source("select 1 from pg_stat_activity where query like 'COPY%' and wait_event = 'relation'"),
                              "verify has listed the tables", pause=0.2)
            owner.execute("alter table log rename to former; create view log as table former")
        self.assertIn('view "log" is restricted', self.migration.finish(verify, codes=(1,)))
        self.step("abort")

    def test_a_truncation_cascades_to_a_partitioned_table(self):
        self.create("emptied")
        self.source("""
            create table events (item int primary key references items) partition by list (item);
            create table all_events partition of events default; create table remarks (item int references events) partition by list (item)""")
        refill = "truncate items cascade; insert into items default values; insert into events select id from items"
        self.step("start")
        self.source(refill)
        self.step("cutover", "--replicate-back")
        self.migration.check_equal()
        self.target(refill)
        # PostgreSQL's subscriber never cascades, and needs the remedy of Docs/SQL/Migrating.md.
        self.source("alter table events drop constraint events_item_fkey; alter table remarks drop constraint remarks_item_fkey")
        self.step("verify")
        self.source("alter table events add foreign key (item) references items; alter table remarks add foreign key (item) references events")
        self.step("abort", "--keep", "postgresql")
        self.migration.check_equal()

    def test_tables_that_cannot_be_replicated_back_are_named_early(self):
        self.create("oneway")
        self.source("create table documents (j json); create table derived (n int, k int generated always as (n + 1) stored primary key)")
        report = self.step("check", codes=(0, 1))
        self.assertRegex(report, 'documents.*--replicate-back.*type json')
        self.assertRegex(report, 'derived.*--replicate-back.*generated column')
        self.source("drop table derived")
        self.step("start")
        self.assertIn("could not be replicated back", self.step("cutover", "--replicate-back", codes=(1,)))
        self.step("abort")

    def test_the_way_back_waits_for_the_copy_of_a_new_table(self):
        self.create("grown")
        self.step("start")
        self.step("cutover", "--replicate-back")
        (name,), = self.target("select pubname from pg_publication")
        self.target(f"create table extra (n int primary key); insert into extra values (1); alter publication {name} add table extra")
        self.source("create table extra (n int primary key constraint obstacle check (n > 1))")
        self.source(f"alter subscription {name} refresh publication")
        self.assertIn("not finished copying", self.step("abort", "--keep", "postgresql", codes=(2,)))
        self.assertIn("not finished copying", self.step("status", codes=(3,)))
        self.source("alter table extra drop constraint obstacle")
        self.cluster.wait(self.phase, "PostgreSQL has copied the table", pause=0.5)
        self.step("abort", "--keep", "postgresql")
        self.migration.check_equal()

    def test_a_broken_way_back_is_reported(self):
        self.create("stuck")
        self.step("start")
        self.step("cutover", "--replicate-back")
        (name,), = self.target("select pubname from pg_publication")
        self.target("create table extra (n int)")
        self.assertIn("does not follow all tables", self.step("status", codes=(3,)))
        self.source("alter table items add check (name <> 'rejected')")
        self.target("drop table extra; insert into items (name) values ('rejected')")
        self.assertIn("Its log has the cause", self.step("verify", codes=(1,)))
        self.cluster.wait(lambda: "not following" in self.step("status", codes=(3,)), "status reports the errors")
        self.source(f"alter subscription {name} disable")
        self.assertIn("is disabled", self.step("abort", "--keep", "postgresql", codes=(1,)))
        self.step("abort", "--keep", "filestore")

    def test_a_dump_of_the_moved_database_stays_closed_to_the_public(self):
        self.create("closed")
        self.source("revoke connect on database closed from public")
        self.step("start")
        dump = subprocess.check_output([f"{self.server.programs}/pg_dump", "-sC"], env=environment(self.migration.target), text=True)
        self.step("abort")
        self.assertIn("REVOKE CONNECT,TEMPORARY ON DATABASE closed FROM PUBLIC;", dump)

    def test_a_cutover_that_fails_or_is_killed_loses_nothing(self):
        self.create("busy")
        self.step("start")
        self.assertIn("accepts writes again", self.step("cutover", "--replicate-back", "--max-pause", "0.000001", codes=(1,)))
        self.source("begin; insert into log values ('prepared'); prepare transaction 'p'")
        self.assertIn("prepared transaction", self.step("cutover", codes=(1,)))
        self.source("commit prepared 'p'")

        with psycopg.connect(**self.migration.source) as blocker:
            # The cutover reads this view only during its pause.
            blocker.execute("lock table pg_locks")
            with self.migration.spawn("cutover", "--replicate-back") as cutover:
                try:
                    self.cluster.wait(lambda: self.phase(codes=(3,)) == "draining", "writes pause", pause=0.5)
                finally:
                    cutover.kill()
        self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, self.source, "delete from log")
        self.step("cutover", "--max-pause", "0.000001", codes=(1,))

        self.source("set synchronous_commit = off; insert into items (name) values ('last')")
        writer = psycopg.connect(**self.migration.source)
        self.addCleanup(writer.close)
        writer.execute("insert into log values ('never committed')")
        self.step("cutover", "--replicate-back")
        self.assertRaises(psycopg.OperationalError, writer.commit)
        self.step("verify")
        self.migration.check_equal()
        self.step("abort", "--keep", "filestore")
        self.assertEqual(self.target("select * from pg_replication_slots where database = 'busy'"), [])

    def test_the_source_chooses_the_groups_of_the_copied_tables(self):
        self.create("grouped")
        self.source("""
            alter database grouped set filestore.shard_by = 'partition';
            create table parts (k int primary key) partition by list (k);
            create table one partition of parts for values in (1); create table two partition of parts for values in (2);
            insert into parts values (1), (2)""")
        self.step("start")
        groups = self.target("select colocation_group from fs_table_sharding where table_name in ('items', 'one', 'two') order by table_name")
        self.assertEqual(groups, [("grouped",), ("grouped (list 1)",), ("grouped (list 2)",)])
        self.source("delete from parts where k = 2; update parts set k = 2")
        self.step("verify")
        self.step("cutover")
        self.migration.check_equal()
        # FileStore remembers the cutover without PostgreSQL's record.
        self.source("drop schema filestore_migration cascade")
        self.assertIn("an earlier cutover", self.step("start", codes=(2,)))
        self.assertIn("--keep filestore", self.step("abort", codes=(2,)))
        self.step("abort", "--keep", "filestore")
        self.assertEqual(self.target("select 1 from pg_namespace where nspname = 'filestore_migration'"), [])

    def test_the_output_of_a_newer_pg_dump_is_adapted(self):
        self.create("newer")
        program = self.server.directory / "pg_dump"
        program.write_text(f"""#!/bin/sh
            {self.server.programs}/pg_dump "$@"
            echo '-- Name: items; Type: TABLE; Schema: public; Owner: -'
            echo 'ALTER TABLE ONLY public.items ALTER COLUMN id SET (pg_attver=1);
                  ALTER TABLE ONLY public.items ALTER COLUMN name SET (pg_attver=2, n_distinct=5);
                  GRANT MAINTAIN ON TABLE public.items TO PUBLIC; GRANT SELECT,MAINTAIN,UPDATE ON TABLE public.log TO PUBLIC;
                  CREATE TABLE public.sized (a text, n integer GENERATED ALWAYS AS (length(a)) NOT NULL);
                  GRANT UNHEARD ON TABLE public.sized TO PUBLIC;'""")
        program.chmod(0o755)
        # All these statements belong to one object, so the report names the first one that fails.
        self.assertIn('privilege type "unheard"', self.step("check", "--pg-dump", program, codes=(1,)))
