"""Tests what stays possible under each authority, and how a rejection is reported (Docs/Internals/Authority.md).

Tests/sql/comparisons/rights.py tries every place for code in every context.
"""

import test_expiry
from client import Problem
from test_expiry import COLUMNS, EXPIRING, PAST
from test_leases import Lease

NOTE = "returns trigger language plpgsql as $$ begin insert into public.{0} values (current_user); return old; end $$"


class Authors(test_expiry.Case):
    def warnings(self):
        return [one["cause"] for one in self.client.call("GET", "/v1/warnings").json["warnings"]]

    def wait_for_warning(self, text):
        self.cluster.wait(lambda: any(text in cause for cause in self.warnings()), f"a warning has: {text}", 120, pause=0.3)

    def add_user(self, name):
        self.sql.execute(f"create user {name}; create schema {name} authorization {name}")

    def test_expiry_tests_the_author_of_each_expression_that_a_trigger_reaches(self):
        self.add_user("ada")
        self.sql.execute("""
            create sequence hidden; create table secrets (value text); insert into secrets values ('secret');
            create function run(statement text) returns bool language plpgsql as 'begin execute statement; return true; end';
            create function insert_into() returns trigger language plpgsql as $$ begin execute tg_argv[0]; return old; end $$;
            set role ada;
            create function ada.plain() returns text stable language sql as 'select current_user::text';
            create function ada.definer(text) returns text security definer language sql as 'select current_user::text';
            create table ada.harmless (n serial, at timestamptz default clock_timestamp() check (n > 0), name text default ada.definer(''));
            create table ada.arguments (x bool default run('select 1'));
            create table ada.setting (x text default set_config('app.x', 'set', false));
            create table ada.numbers (x bigint default nextval('hidden'));
            create view ada.invoker with (security_invoker) as select ada.definer(value) from secrets;
            create operator ada.=== (function = pg_catalog.setval, leftarg = regclass, rightarg = bigint);
            reset role""")
        refused = {
            "by_arguments": "insert into ada.arguments default values", "by_setting": "insert into ada.setting default values",
            "by_sequence": "insert into ada.numbers default values", "by_invoker": "select * from ada.invoker",
            "by_inlining": "select ada.plain() from public.secrets", "by_operator": "select ''hidden''::regclass operator(ada.===) 5::bigint"}
        for table, statement in {**refused, "allowed": "insert into ada.harmless default values"}.items():
            # The client's own DELETE leaves a plan for the same statement in the cache.
            self.sql.execute(f"""
                create table {table} {COLUMNS} {EXPIRING}; insert into {table} values (0);
                create trigger t before delete on {table} for each row execute function insert_into('{statement}')""")
            self.sql.execute(f"delete from {table}")
            self.sql.execute(f"insert into {table} values (1, {PAST})")
        self.wait_for("allowed", [])
        self.assertEqual(self.column("select name from ada.harmless"), ["ada", "ada"])
        for table in sorted(refused):
            with self.subTest(table):
                self.cluster.wait(
                    lambda: not self.column(f"table {table}") or any(f"table {table} cannot be deleted: error 42501" in one for one in self.warnings()),
                    "the deletion has ended", 120, pause=0.3)
                self.assertEqual(self.column(f"select k from {table}"), [1])
                # The warnings name only a few tables at a time.
                self.sql.execute(f"drop table {table}")

    def test_an_audit_trigger_keeps_firing_after_its_creator_was_dropped(self):
        self.add_user("flo")
        self.sql.execute(f"""
            create role auditor; create role deployer in role flo; create role operator superuser;
            create table audit (name text, statement text default current_query(), id xid8 default pg_current_xact_id_if_assigned());
            alter table audit owner to auditor; grant insert on audit to flo;
            set role flo; create function flo.note() {NOTE.format('audit')}""")
        for creator in ["deployer", "operator"]:
            self.sql.execute(f"""
                set role flo; create table flo.by_{creator} {COLUMNS} {EXPIRING};
                set role {creator}; create trigger t after delete on flo.by_{creator} for each row execute function flo.note();
                reset role; drop role {creator}; insert into flo.by_{creator} values (1, {PAST})""")
            self.wait_for(f"flo.by_{creator}", [])
        self.assertEqual(self.column("select name from audit"), ["flo", "flo"])

    def test_expiry_pauses_until_the_new_owner_of_its_code_consents(self):
        self.add_user("bo")
        self.sql.execute(f"""
            create table deleters (name text); grant insert on deleters to public;
            create table unrelated {COLUMNS} {EXPIRING}; create table calling {COLUMNS} {EXPIRING};
            create function call_helper() returns trigger language plpgsql as 'begin perform bo.helper(); return old; end';
            create trigger t before delete on calling for each row execute function call_helper();
            set role bo;
            create function bo.helper() returns int language sql as 'select 1';
            create function bo.note() {NOTE.format('deleters')};
            create table bo.left_behind {COLUMNS} {EXPIRING};
            create trigger t before delete on bo.left_behind for each row execute function bo.note();
            reset role""")
        output = self.fscluster("users", "drop", "bo", "--reassign-to", "admin", "--yes")
        self.assertRegex(output, r"(?s)bo.left_behind .* no longer expire.*public.calling .* no longer expire|public.calling .* no longer expire.*bo.left_behind")
        self.sql.execute("; ".join(f"insert into {table} values (1, {PAST})" for table in ["bo.left_behind", "calling", "unrelated"]))
        self.wait_for("unrelated", [])
        self.wait_for_warning("table bo.left_behind is paused")
        self.wait_for_warning("table calling is paused")
        self.assertEqual(self.column("table deleters"), [])
        self.sql.execute("""
            create or replace trigger t before delete on bo.left_behind for each row execute function bo.note();
            set local filestore.expiry_delay = 0;
            alter table bo.left_behind set (expiry_column = 'ends'); alter table calling reset (expiry_column)""")
        self.wait_for("bo.left_behind", [])
        self.cluster.wait(lambda: not any("paused" in cause for cause in self.warnings()), "no table is paused", 120, pause=0.3)
        self.assertEqual((self.column("table deleters"), self.column("select k from calling")), (["admin"], [1]))

    def test_a_lease_runs_no_code_for_an_owner_whose_table_was_reassigned(self):
        self.add_user("cy")
        self.sql.execute("""
            create table enders (name text); grant insert on enders to public;
            create table held (k int primary key); alter table held owner to cy""")
        client = self.client.on("held").using({"authorization": f"Bearer {self.cluster.make_token('cy')}"})
        lease = Lease(client)
        lease.attaching(client).call("PUT", "/v1/tables/held/rows/1", {})
        self.sql.execute(f"""
            set role cy; create function cy.note() {NOTE.format('enders')} security definer;
            create trigger t before delete on held for each row execute function cy.note();
            reset role; reassign owned by cy to admin""")
        try:
            client.using({"fs-timeout-ms": "300"}).call("DELETE", lease.path)
        except Problem:
            pass
        self.cluster.wait(lambda: self.column("table enders") or any("from table held" in one for one in self.warnings()), "the lease is stuck", 120, pause=0.3)
        self.assertEqual(self.column("table enders"), [])
        self.sql.execute("drop trigger t on held")
        self.wait_for("held", [])

    def test_a_removed_row_finds_the_helpers_of_its_index_without_the_callers_path(self):
        self.add_user("dee")
        self.sql.execute("""
            create role deleter; create schema shop authorization dee; grant usage on schema shop to deleter;
            set role dee; set search_path = shop;
            create function helper(text) returns text immutable language sql as 'select lower($1)';
            create function folded(t text) returns text immutable language plpgsql as $$
            begin
              assert current_user = 'dee';
              return helper(t);
            end $$;
            create table names (k int primary key, name text); create unique index on names (folded(name));
            insert into names values (1, 'A'), (2, 'B'); grant select, delete on names to deleter;
            reset search_path; set role deleter; delete from shop.names where k = 1;
            reset role; delete from shop.names where k = 2;
            set role dee; set search_path = shop; insert into names values (3, 'a'), (4, 'b'); reset search_path; reset role""")

    def test_the_statement_of_a_tool_runs_no_function_of_a_user(self):
        self.sql.execute("create function one() returns int stable language sql as 'select 1'; create view ones as select one()")

        def run(statement, **members):
            return self.client.call("POST", "/v1/sql", {"statement": statement, **members}).json["rows"]

        for statement in ["select public.one()", "table public.ones"]:
            self.assertEqual(run(statement, search_path="pg_catalog"), [[1]])
            with self.assertRaises(Problem) as raised:
                run(statement, authority="system")
            self.assertIn("no role has requested this work", str(raised.exception))
        self.assertEqual(run("select current_setting('search_path'), pg_get_viewdef('public.ones') ~ 'one'", authority="system"), [["pg_catalog", True]])
