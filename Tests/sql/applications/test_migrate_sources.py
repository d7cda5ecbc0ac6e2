"""Tests `fscluster migrate` with what real sources have: no superuser, unwanted objects, awkward rows, and other versions."""

import os
import pathlib
import subprocess
import tempfile
import threading
import unittest
import unittest.mock

import psycopg
import reference
from cluster import Cluster, free_ports
from migration import Migration, execute, start_source

long = unittest.skipUnless(os.environ.get("FS_LONG"), "other versions and locales of PostgreSQL run only with --long")


class Source(unittest.TestCase):
    """Each test has a database whose owner is no superuser, and migrates it as that role."""

    version = None

    @classmethod
    def setUpClass(cls):
        cls.server = start_source(cls.addClassCleanup, cls.version and reference.programs_of(cls.version))
        cls.cluster = Cluster("migrate-" + cls.__name__.lower(), free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)

    def create(self, name, statements, clauses=""):
        self.migration = Migration(self.server, self.cluster, name, owner=f"{name}_owner", clauses=clauses)
        self.step = self.migration.run
        self.source(statements)

    def source(self, statements):
        return execute(self.migration.source, statements)

    def superuser(self, statements):
        return execute(self.migration.superuser, statements)

    def target(self, statements):
        return execute(self.migration.target, statements)

    def assert_lines(self, report, *patterns):
        for pattern in patterns:
            self.assertRegex(report, "(?m)^ *" + pattern)

    def move_under_writes(self, *cutover):
        self.create("live", """
            create table items (id serial primary key, n int); insert into items (n) select generate_series(1, 500);
            create table log (n int); create table drawings (item int references items, shape path)""")
        if cutover:
            self.superuser("grant pg_create_subscription to live_owner")
        stopped = threading.Event()
        self.addCleanup(stopped.set)

        def write():
            with psycopg.connect(autocommit=True, **self.migration.source) as connection:
                while not stopped.wait(0.02):
                    try:
                        connection.execute("insert into items (n) values (0); update items set n = n + 1 where id = 1; insert into log values (1)")
                    except (psycopg.errors.ReadOnlySqlTransaction, psycopg.errors.AdminShutdown):
                        return

        writer = threading.Thread(target=write)
        writer.start()
        self.assert_lines(self.step("check", codes=(1,)), "problem  TABLE public.drawings")
        self.assert_lines(self.step("check", "--skip", "TABLE public.drawings"), "note     passwords: .*live_owner")
        self.step("start", "--skip", "TABLE public.drawings")
        self.step("verify")
        self.assertTrue(writer.is_alive())
        self.step("cutover", *cutover)
        writer.join(120)
        self.assertFalse(writer.is_alive())
        self.migration.check_equal(without=["public.drawings"])
        self.source("insert into drawings values (1, '(0, 0), (1, 1)')")
        self.target("insert into items (n) values (-1)")


class Privileges(Source):
    def test_the_owner_moves_a_database_under_writes(self):
        self.move_under_writes()
        self.migration.source = self.migration.superuser
        self.assertIn("belongs to the role live_owner", self.step("status", codes=(2,)))

    def test_check_names_each_missing_privilege(self):
        self.create("denied", "create table hidden (k int); alter table hidden enable row level security, force row level security")
        self.superuser("create table theirs (k serial); create sequence counter; alter role denied_owner noreplication")
        self.assert_lines(self.step("check", codes=(1,)), "problem  TABLE public.hidden: Its policies", "problem  TABLE public.theirs: Only its owner",
                          "problem  SEQUENCE public.counter: Run GRANT SELECT", "problem  the source's user: .*REPLICATION",
                          "note     the source's user: .*--replicate-back")
        self.superuser("alter role denied_owner replication bypassrls")
        self.step("start", "--table", "hidden", "--skip", "SEQUENCE *")
        self.assertIn("pg_create_subscription", self.step("cutover", "--replicate-back", codes=(1,)))
        self.step("abort")
        self.assertEqual(self.source("select 1 from pg_publication union all select 1 from pg_namespace where nspname ~ 'filestore'"), [])

    def test_a_cutover_fails_if_it_may_not_end_a_writer(self):
        self.create("waiting", "create table items (k int primary key)")
        self.step("start")
        # This installs the fence, which would wait for the writer.
        self.step("cutover", "--max-pause", "0.000001", codes=(1,))
        with psycopg.connect(**self.migration.superuser) as writer:
            writer.execute("insert into items values (1)")
            self.assertIn("accepts writes again", self.step("cutover", "--max-pause", "2", codes=(1,)))
        self.step("cutover")
        self.assertEqual(self.target("table items"), [(1,)])


class Selections(Source):
    def test_dependents_are_left_out_with_a_skipped_object(self):
        self.create("pruned", """
            create unlogged table cache (k serial primary key); create index on cache ((k + 1)); comment on table cache is 'c';
            grant select on cache to public; alter table cache enable row level security; create policy mine on cache using (true);
            create view cached as table cache; create view twice as table cached; grant select on twice to public;
            create table places (k int primary key, at circle) partition by list (k); create table here partition of places default;
            create table visits (k int primary key, place int references places); insert into visits values (1, null);
            create schema old; create table old.t (x xml); create function old.f() returns int language sql as 'select 1';
            create table numbers (n int); create policy few on numbers as restrictive using (n < old.f()); select lo_create(0)""")
        self.superuser("""
            create extension pgstattuple; create extension pg_buffercache; create extension pg_stat_statements;
            grant select on pg_buffercache, pg_stat_statements_info to pruned_owner; create view buffers as table pg_buffercache;
            create extension fuzzystrmatch; revoke all on function soundex from public; grant pg_read_server_files to pruned_owner;
            alter role pruned_owner set log_lock_waits = on; alter role pruned_owner set log_statement = ddl;
            create role vendor; alter role vendor set work_mem = '1MB'; grant select on visits to vendor, public; grant vendor to pruned_owner""")
        labels = "TABLE public.cache", "TABLE public.places", "SCHEMA old", "EXTENSION fuzzy*", "large objects", "ROLE vendor"
        skip = [word for label in labels for word in ("--skip", label)]
        report = self.step("check", *skip, codes=(1,))
        self.assert_lines(report, "problem  POLICY public.numbers few: It depends on SCHEMA old", ".*found 1 problem,",
                          "note     VIEW public.twice: It is left out with TABLE public.cache", "note     FK CONSTRAINT public.visits",
                          "note     EXTENSION pgstattuple", "note     VIEW public.buffers", "note     SETTING log_lock_waits",
                          "note     MEMBERSHIP pruned_owner in pg_read_server_files")
        self.step("start", *skip, "--skip", "POLICY public.numbers few")
        self.assertEqual(self.target("select relname from pg_class where relnamespace = 'public'::regnamespace and relkind in ('r', 'S') order by 1"),
                         [("numbers",), ("visits",)])
        self.assertEqual(self.target("select has_table_privilege('public', 'visits', 'select')"), [(True,)])
        # Neither a change of what is left out nor a replacement in FileStore concerns the migration.
        self.source("create table old.more (k int); alter table cache add v text")
        self.target("create table cache (k bigserial primary key, v text)")
        self.step("cutover")
        self.source("insert into cache default values")
        self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, self.source, "delete from visits")

    def test_a_policy_with_a_semicolon_in_its_name_is_not_left_out_unasked(self):
        self.create("punctuated", """
            create schema old; create function old.f() returns int language sql as 'select 1';
            create table numbers (n int primary key); create policy "few; small" on numbers as restrictive using (n < old.f())""")
        skip = "--skip", "SCHEMA old"
        self.assert_lines(self.step("check", *skip, codes=(1,)), "problem  POLICY public.numbers few; small: It depends on SCHEMA old")
        self.step("check", *skip, "--skip", "POLICY public.numbers few; small")

    def test_check_names_a_parent_that_closes_for_a_partition_that_is_left_out(self):
        self.create("divided", """
            create table t (k int primary key) partition by list (k);
            create table moved partition of t for values in (1); create table kept partition of t default""")
        self.assert_lines(self.step("check", "--table", "moved", "--sample", "0"), "note     TABLE public.t: .*rejects all writes")

    def test_the_chosen_tables_can_change_during_the_move(self):
        self.create("chosen", """
            create table shop_a (k int primary key) partition by list (k); create table first partition of shop_a default;
            create table shop_b (k int unique); create table shop_c (k int references shop_b (k)); create table other (k int primary key);
            insert into shop_a values (1); insert into other values (2)""")
        self.assertIn("names no table", self.step("check", "--table", "public.nothing", codes=(2,)))
        self.step("start", "--table", "public.shop_*")
        self.migration.check_equal(without=["public.other"])
        self.assertIn("left out", self.step("start", "--copy-again", "other", codes=(2,)))
        self.assertIn("left out", self.step("verify", "--table", "shop_a", "--table", "other", codes=(2,)))
        self.target("create table other (k int primary key); insert into other values (2), (3)")
        self.assertIn('"shop_b" is no longer replicated', self.step("start", "--table", "other", "--skip", "TABLE public.shop_b"))
        self.target("begin; insert into shop_c values (1); rollback")
        self.source("insert into shop_b values (1); insert into other values (4)")
        self.step("cutover", "--accept-schema-changes")
        self.assertEqual((self.target("table other order by 1"), self.target("table shop_b")), ([(2,), (4,)], []))

    def test_a_chosen_table_that_is_renamed_stays_in_the_migration(self):
        self.create("renamed", "create table former (k serial primary key); create table other (k int primary key)")
        self.step("start", "--table", "former")
        for side in self.source, self.target:
            side("alter table former rename to latter")
        for step in ["verify"], ["start"], ["cutover", "--accept-schema-changes"]:
            self.assertIn("TABLE public.latter is being migrated", self.step(*step, codes=(1,)))
        self.step("start", "--table", "latter")
        self.source("insert into latter default values")
        self.step("cutover", "--accept-schema-changes")
        self.assertEqual(self.target("table latter"), [(1,)])

    def test_the_way_back_does_not_rewind_the_sequences_of_tables_that_have_stayed(self):
        self.create("numbered", """
            create sequence rising; create sequence falling increment -1; create table moved (k serial primary key);
            create table kept (k int primary key default nextval('rising'), n int default nextval('falling'))""")
        self.migration.source = self.migration.superuser
        self.step("start", "--table", "moved")
        self.step("cutover", "--replicate-back")
        self.source("insert into kept default values; insert into kept default values")
        self.target("insert into moved default values")
        self.step("abort", "--keep", "postgresql")
        self.assertEqual(self.source("select nextval('rising'), nextval('falling'), nextval('moved_k_seq')"), [(3, -3, 2)])

    def test_a_table_that_is_skipped_after_an_interrupted_copy_keeps_no_foreign_key(self):
        self.create("interrupted", """
            create table gone (k int primary key); create table to_gone (k int primary key references gone);
            create table kept (k int primary key); create table to_kept (k int primary key references kept);
            create table gone_too (k int primary key references kept);
            insert into gone values (1); insert into kept values (1); insert into to_gone values (1); insert into to_kept values (1)""")
        self.step("start")
        keys = "select conname from pg_constraint where contype = 'f'"
        # The tables are published again once FileStore has emptied them.
        self.superuser("""
            create function interrupt() returns event_trigger language plpgsql as $$ begin
                if current_query() like '%ADD TABLE%' then raise 'no further'; end if; end $$;
            create event trigger interrupt on ddl_command_start execute function interrupt()""")
        self.assertIn("no further", self.step("start", "--copy-again", "gone", "--copy-again", "kept", codes=(1,)))
        self.assertEqual(self.target(keys), [])
        self.superuser("drop function interrupt cascade")
        self.step("start", "--skip", "TABLE public.gone", "--skip", "TABLE public.gone_too")
        self.assertEqual(self.target(keys), [("to_kept_k_fkey",)])


class Predictions(Source):
    def test_rows_that_precede_a_constraint_are_copied(self):
        self.create("legacy", """
            create domain amount int; create table t (id int primary key, n int, a amount) partition by list (id);
            create table rest partition of t default; insert into t values (1, -1, 1), (2, 1, -1);
            alter table t add constraint positive check (n >= 0) not valid; comment on constraint positive on t is 'since May';
            alter domain amount add check (value >= 0) not valid""")
        self.step("check")
        self.step("start")
        self.source("update t set n = 5 where id = 2")
        self.step("start", "--copy-again", "t")
        self.step("cutover")
        self.migration.check_equal()
        for row in "(3, -1, 1)", "(3, 1, -1)":
            self.assertRaises(psycopg.errors.CheckViolation, self.target, f"insert into t values {row}")
        self.assertEqual(self.target("select convalidated, obj_description(oid, 'pg_constraint') from pg_constraint where conrelid = 't'::regclass"
                                     " and contype = 'c'"), [(False, "since May")])

    def test_values_that_precede_a_check_of_their_domain_prevent_the_way_back(self):
        self.create("outdated", """
            create domain amount int; create table t (id int primary key, n int, a amount[]); insert into t values (1, 1, '{-1}');
            alter domain amount add constraint positive check (value >= 0) not valid""")
        self.step("start")
        self.assertIn('old rows of "public"."t" could not be replicated back', self.step("cutover", "--replicate-back", codes=(1,)))
        self.source("alter domain amount drop constraint positive")
        self.assertIn("no longer has this check", self.step("cutover", "--accept-schema-changes"))
        self.target("insert into t values (2, 1, '{-1}')")

    def test_check_finds_the_rows_that_would_stop_the_copy(self):
        self.create("rejected", """
            create table long_key (t text primary key); insert into long_key values (repeat('a', 5000));
            create function inner_part(int) returns int immutable language plpgsql as 'begin return $1; end';
            create function outer_part(int) returns int immutable language plpgsql as 'begin return inner_part($1); end';
            create table pathless (n int check (outer_part(n) > 0)); insert into pathless values (1);
            create table sound (n int); insert into sound values (1)""")
        self.assert_lines(self.step("check", codes=(1,)), "problem  TABLE public.long_key: .*index row size", "problem  TABLE public.pathless: .*search path",
                          ".*found 2 problems")
        self.assert_lines(self.step("check", "--sample", "0"), "note     the rows")
        self.source("delete from long_key; alter function outer_part set search_path = public; create materialized view m as select 1 / min(n) from sound")
        self.step("check", "--sample", "99.9")
        self.source("update sound set n = 0")
        self.assert_lines(self.step("check", codes=(1,)), "problem  MATERIALIZED VIEW public.m: .*division by zero")

    def test_check_reports_a_table_that_it_cannot_try(self):
        self.create("untried", "create table t (k int primary key, authors text default '{untried_owner}'::regrole[]::text)")
        self.assert_lines(self.step("check", codes=(1,)), "problem  TABLE public.t: It cannot be tried", ".*found 1 problem,")

    def test_check_finds_the_routines_that_would_fail(self):
        self.create("calling", """
            create extension pgcrypto; create table secrets (v text); create unlogged table cache (k int);
            create function seal() returns trigger language plpgsql as $$ begin
                new.v := pgp_sym_encrypt(new.v, 'key'); return new; end $$;
            create trigger sealed before insert on secrets for each row execute function seal();
            create function evict() returns trigger language plpgsql as 'begin delete from cache; return null; end';
            create trigger evicted after update on secrets execute function evict();
            create function shape() returns text language sql as 'select circle(point(1, 2), 3)::text';
            create function size() returns bigint language sql as 'select count(*) from cache';
            create function built() returns void language plpgsql as $$ begin execute 'select pgp_sym_decrypt(null, null)'; end $$;
            create function sound() returns int language plpgsql as $$ declare r record; begin
                for r in select v from secrets loop return length(r.v); end loop; return 0; end $$""")
        skip = "--skip", "TABLE public.cache"
        report = self.step("check", *skip, codes=(1,))
        self.assert_lines(report, r"problem  FUNCTION public.seal\(\): .*Line 2: .*pgp_sym_encrypt", r"problem  FUNCTION public.evict\(\): .*cache",
                          r"problem  FUNCTION public.shape\(\): .*0A000", r"note     FUNCTION public.size\(\)",
                          r"note     FUNCTION public.built\(\): .*pgp_sym_decrypt", ".*found 3 problems")
        self.assertNotIn("sound", report)
        self.step("start", *skip, codes=(1,))
        report = self.step("check", *skip, "--skip", "FUNCTION public.seal()", "--accept", "FUNCTION *")
        self.assert_lines(report, r"note     TRIGGER public.secrets sealed: It is left out with FUNCTION public.seal\(\)")

    def test_check_names_a_column_that_sorts_differently(self):
        self.create("western", "create table signs (s text, t text); insert into signs values ('€', 'a'), ('é', 'b')",
                    clauses="template template0 encoding win1252 locale 'C'")
        report = self.step("check")
        self.assert_lines(report, "note     COLUMN public.signs.s: PostgreSQL sorts '€' before 'é'")
        self.assertNotIn("signs.t", report)


class Differences(Source):
    def test_verify_names_rows_and_columns_and_a_new_copy_repairs_them(self):
        self.create("drifted", """
            create table items (a int, b text, v int, w text, primary key (a, b)); insert into items select g, 'k', g, E'x\\ty' from generate_series(1, 300) g;
            create table parts (a int, b text, foreign key (a, b) references items); insert into parts values (1, 'k'), (1, 'k'), (null, null)""")
        self.step("start")
        self.target("""
            update items set w = null where a = 7; delete from items where a = 8; insert into items values (0, 'new', 0, '');
            insert into parts values (1, 'k')""")
        self.assert_lines(self.step("verify", codes=(1,)), r"row \(a, b\)=\(7, k\) differs in w$", r"row \(a, b\)=\(8, k\) is only in PostgreSQL",
                          r"row \(a, b\)=\(0, new\) is only in FileStore", r"row \(a, b\)=\(1, k\) is 2 times in PostgreSQL, and 3 times in FileStore")
        self.assertIn("--copy-again", self.step("cutover", codes=(1,)))
        self.source("update items set v = 0 where a = 8")
        self.cluster.wait(lambda: "does not exist" in self.step("status", codes=(3,)), "the subscription stops", pause=0.5)
        self.step("start", "--copy-again", "public.items")
        self.step("verify", "--table", "items")
        self.step("verify", codes=(1,))
        self.step("start", "--copy-again", "public.parts")
        self.step("cutover")
        self.migration.check_equal()
        self.assertRaises(psycopg.errors.ForeignKeyViolation, self.target, "delete from items where a = 1")

    def test_no_schema_change_gets_different_rows_past_a_cutover(self):
        self.create("altered", "create table t (id int primary key, n int); insert into t values (1, 1); create table same as table t")
        self.step("start")
        self.step("verify")
        # The definition stays as it was.
        self.source("alter table t alter n type int using n + 1")
        report = self.step("cutover", "--trust-verify", codes=(1,))
        self.assertIn("differs in n", report)
        self.assertNotIn("same", report)
        for side in self.source, self.target:
            side("alter table t add uid uuid default gen_random_uuid()")
        self.step("start")
        self.assertIn("differs in n, uid", self.step("cutover", "--accept-schema-changes", codes=(1,)))
        self.source("insert into t values (2, 2)")
        self.step("start", "--copy-again", "t")
        self.step("cutover", "--accept-schema-changes")
        self.migration.check_equal()

    def test_a_materialized_view_is_refreshed_with_the_settings_of_the_database(self):
        self.create("dated", """
            alter database dated set datestyle = 'ISO, DMY'; set datestyle = 'ISO, DMY';
            create table forms (entered text primary key); insert into forms values ('01/02/2024');
            create materialized view parsed as select entered::date from forms""")
        self.step("start")
        self.migration.check_equal()

    def test_names_that_differ_only_in_their_normalization_are_rejected(self):
        self.create("accented", 'create table "\u00e9" (k int primary key); create table "e\u0301" (k int primary key)')
        self.assertIn("Unicode normalization", self.step("check", codes=(1,)))

    def test_a_generated_column_that_differs_must_be_accepted(self):
        self.create("computed", """
            create function server() returns bool immutable language sql as $$ select pg_catalog.version() like '%FileStore%' $$;
            create table t (id int primary key, same int generated always as (id + 1) stored, g bool generated always as (public.server()) stored);
            insert into t values (5)""")
        self.assert_lines(self.step("check"), r"note     COLUMN public.t.g: .*row \(id\)=\(5\)")
        self.step("start")
        report = self.step("cutover", codes=(1,))
        self.assert_lines(report, r"FileStore computes COLUMN public.t.g differently, as in row \(id\)=\(5\)")
        self.assertNotIn("t.same", report)
        self.step("cutover", "--accept", "COLUMN public.t.g")


@long
class Version13(Source):
    version = 13

    def test_the_owner_moves_a_database_under_writes(self):
        self.move_under_writes()
        self.assertEqual(self.target("select has_schema_privilege('public', 'public', 'create')"), [(True,)])

    def test_a_superuser_moves_a_database_in_and_back(self):
        migration = Migration(self.server, self.cluster, "returning_db")
        # This version's subscriber does not request exact floating-point values by itself.
        execute(migration.source, """
            alter database returning_db set extra_float_digits = 0;
            create table t (id serial primary key, g int generated always as (id + 1) stored, f float8 default 0.1::float8 + 0.2::float8);
            insert into t default values""")
        migration.run("start")
        # This version's libpq does not match the IP addresses in a certificate.
        migration.run("cutover", "--replicate-back", "--target-for-source", f"sslmode=verify-ca sslrootcert={migration.authority}")
        execute(migration.target, "insert into t default values")
        migration.run("status")
        migration.run("abort", "--keep", "postgresql")
        migration.check_equal()


@long
class Version18(Source):
    version = 18

    def test_the_owner_moves_a_database_in_and_back(self):
        self.move_under_writes("--replicate-back")
        self.step("abort", "--keep", "postgresql")
        self.assertEqual(self.source("select count(*) from items where n = -1"), [(1,)])

    def test_the_way_back_writes_to_a_table_whose_policies_apply_to_its_owner(self):
        self.create("forced", "create table t (k int primary key); alter table t enable row level security, force row level security")
        self.migration.source = self.migration.superuser
        self.step("start")
        self.step("cutover", "--replicate-back")
        self.target("insert into t values (1)")
        self.step("abort", "--keep", "postgresql")
        self.assertEqual(self.source("table t"), [(1,)])

    def test_check_names_what_is_computed_differently(self):
        self.create("newer", """
            create table doc (id int primary key, w tsvector, body text, r numeric,
                              g tsvector generated always as (to_tsvector('english', body)) stored, x numeric generated always as (r ^ 12) stored);
            insert into doc values (1, to_tsvector('english', 'added'), 'added', 2.5);
            create table ratio (a int primary key, v int generated always as (100 / a)); insert into ratio values (0)""")
        self.assert_lines(self.step("check", codes=(1,)), "note     COLUMN public.doc.w: .*stems", r"note     COLUMN public.doc.g: .*\(id\)=\(1\)",
                          r"note     COLUMN public.doc.x: .*\(id\)=\(1\)", "note     COLUMN public.ratio.v: It becomes a stored column",
                          "problem  TABLE public.ratio: .*division by zero")


@long
class LibraryLocale(Source):
    @classmethod
    def setUpClass(cls):
        directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        directory.chmod(0o755)
        for name in "C", "de_DE", "en_US", "ja_JP":
            subprocess.run(["localedef", "-i", name, "-f", "UTF-8", directory / f"{name}.UTF-8"], check=True)
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, LOCPATH=str(directory)))
        super().setUpClass()

    def test_check_rejects_money_with_other_decimals(self):
        self.create("yen", """
            create table prices (k int primary key, amounts money[]); create table plain (k int primary key);
            alter database yen set lc_monetary = 'ja_JP.UTF-8'""")
        report = self.step("check", codes=(1,))
        self.assert_lines(report, "problem  TABLE public.prices: Its money has 0 decimals")
        self.assertNotIn("public.plain", report)

    def test_money_in_another_notation_prevents_the_way_back(self):
        self.create("euro", """
            create type price as (amount money); create table prices (k int primary key, p price);
            alter database euro set lc_monetary = 'de_DE.UTF-8'""")
        self.assert_lines(self.step("start", "--skip", "SETTING lc_monetary *"), "note     TABLE public.prices: .*lc_monetary")
        self.assertIn("does not read $1.00", self.step("cutover", "--replicate-back", codes=(1,)))
        self.step("abort")

    def test_check_names_the_effects_of_another_order(self):
        self.create("american", """
            create table names (n text primary key); insert into names values ('Dean'), ('de la Cruz');
            create table notes (t text); create index on notes (t); insert into notes values (repeat('Ab', 1000));
            create table files (n text) partition by range (n); create table early partition of files for values from (minvalue) to ('m');
            create table late partition of files for values from ('m') to (maxvalue); insert into files values ('_tmp')""",
                    clauses="template template0 locale 'en_US.UTF-8'")
        self.assert_lines(self.step("check", codes=(1,)), "note     the locale en_US.UTF-8", "note     TABLE public.files: Its partitions",
                          "note     COLUMN public.names.n: PostgreSQL sorts 'Dean' before 'de la Cruz'",
                          "problem  TABLE public.notes: .*index row size", "problem  TABLE public.late: .*partition constraint")
