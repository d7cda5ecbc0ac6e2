"""Functions as objects of a cluster: on other nodes, in the row API, in dumps and in restores.

Tests/Unit/SQLTests/Scripts/routine-*.sql have their statements.
"""

import psycopg

import marks
import postgres
from client import Problem
from test_restore import RestoreCase

PRICES = """
    create function rounded(n int, step int default 10) returns int immutable return n / step * step;
    create function rounded(text) returns text language plpgsql set search_path = public, pg_temp as 'begin return $1; end';
    create table prices (id int primary key, v int default rounded(42) check (rounded(v, step => 100) < 1000));
    create unique index on prices (rounded(v));
    insert into prices values (1, 15)"""


@marks.full
class RoutineObjects(RestoreCase):
    def test_other_nodes_call_the_current_definition(self):
        first, second = self.new_database("nodes", "select"), self.connect("nodes", node=2)
        for value in range(3):
            first.execute(f"create or replace function lower(int) returns int immutable return {value}")
            self.assertEqual(second.execute("select lower(1)", prepare=True).fetchone(), (value,))
        first.execute("drop function lower(int)")
        self.assertRaises(psycopg.errors.UndefinedFunction, second.execute, "select lower(1)", prepare=True)

    def test_an_old_snapshot_cannot_duplicate_a_signature_or_orphan_a_view(self):
        first, second = self.new_database("races", "create table t ()"), self.connect("races", node=2)
        create = "create function f() returns int return 1"
        for earlier, later in (create, create), ("create view v as select f()", "drop function f"):
            first.execute("begin isolation level repeatable read; table t")
            second.execute(earlier)
            self.assertRaises(psycopg.errors.SerializationFailure, first.execute, later + "; commit")
            first.execute("rollback")

    def test_the_row_api_evaluates_functions(self):
        session = self.new_database("rows", PRICES)
        prices = self.client.using({"fs-database": "rows"}).on("prices").via(2)
        prices.row("PUT", 2, {})
        self.assertEqual(prices.get(2), 40)
        self.assertRaisesRegex(Problem, "prices_rounded_idx", prices.put, 3, 19)
        self.assertRaisesRegex(Problem, "prices_v_check", prices.put, 3, 1000)
        session.execute("""create table calls (n serial);
            create function counted() returns int language sql as 'insert into calls default values returning 100 * n';
            alter table prices alter v set default counted()""")
        prices.row("PUT", 3, {})
        session.execute("create or replace function counted() returns int stable return (select 500 + count(*) from calls)")
        prices.row("PUT", 4, {})
        self.assertEqual([prices.get(3), prices.get(4)], [100, 501])

    def test_an_index_is_built_with_its_owners_rights(self):
        session = self.new_database("owners", """create role tenant; create table t as select 1 as a; alter table t owner to tenant;
            create function builder(int) returns int immutable return 1 / (current_user = 'tenant')::int""")
        for statement in "create index on t (builder(a))", "create index concurrently on t (builder(a))", "reindex table t", "analyze t":
            session.execute(statement)
        self.assertRaises(psycopg.errors.DivisionByZero, session.execute, "insert into t values (2)")

    def test_analyze_does_not_run_the_check_of_a_domain(self):
        session = self.new_database("measured", """create extension hstore; create sequence calls; create table t (k int);
            create function counted() returns bool language plpgsql as $$ begin return nextval('calls') > 0; end $$;
            create domain counting as int check (counted()); create type counting_row as (a counting);
            create function no_row(int) returns counting_row immutable strict language plpgsql as 'begin return null; end'""")
        session.execute("create index on t ((k + (no_row(null) #= 'a=>1'::hstore).a))")
        session.execute("analyze t")
        self.assertEqual(session.execute("select is_called from calls").fetchone(), (False,))

    def test_a_cursor_keeps_no_effects_of_a_failed_call(self):
        session = self.new_database("partial", """create table account as select 0 as n;
            create function pay(i int) returns int language plpgsql as 'begin update account set n = n + 100; return 1 / i; end';
            create function wrapped(i int) returns int stable language plpgsql as 'begin return pay(i); end';
            create function quiet(i int) returns int stable set session_replication_role = replica return 1 / i""")
        declare = "begin; declare c cursor for select {}(n) from account; select 1"
        self.assertRaises(psycopg.errors.DivisionByZero, session.execute, declare.format("wrapped"))
        session.execute("commit")
        self.assertEqual(session.execute("table account").fetchone(), (0,))
        session.execute(declare.format("quiet"))
        self.assertEqual(session.execute("show session_replication_role").fetchone(), ("origin",))
        self.assertRaises(psycopg.errors.DivisionByZero, session.execute, "fetch c")
        session.execute("rollback")

    def test_a_view_of_the_passwords_needs_its_owners_right(self):
        session = self.new_database("shadow", "create role curious")
        for table in "pg_authid", "pg_shadow":
            session.execute(f"create view of_{table} as table {table}; table of_{table}; alter view of_{table} owner to curious")
            self.assertRaises(psycopg.errors.InsufficientPrivilege, session.execute, f"table of_{table}")

    def test_a_restore_does_not_adopt_another_roles_code(self):
        session = self.new_database("squatted", """create role squatter; create domain amount as int;
            create function initial() returns int return 1; create table t (a amount default initial())""")
        self.create()
        session.execute("""drop table t;
            create or replace function initial() returns int return 2; alter function initial owner to squatter;
            alter domain amount add check (false) not valid; alter domain amount owner to squatter""")
        self.restore("--database squatted --table t")
        self.assertEqual(session.execute("insert into t default values returning a").fetchone(), (1,))

    def test_other_nodes_dumps_and_restores_have_operators_and_casts(self):
        session = self.new_database("symbols", """create type mood as enum ('sad', 'glad');
            create function score(mood) returns int immutable return ($1 = 'glad')::int;
            create function near(int, int) returns bool immutable return abs($1 - $2) < 2""")
        other = self.connect("symbols", node=2)
        self.assertRaises(psycopg.errors.UndefinedFunction, other.execute, "select 1 =~= 2")
        session.execute("""
            create operator =~= (function = near, leftarg = int, rightarg = int, commutator = =~=, restrict = eqsel);
            create cast (mood as int) with function score as implicit;
            create cast (varchar as mood) with inout;
            comment on operator =~= (int, int) is 'close'; comment on cast (mood as int) is 'for sums';
            create aggregate total(int) (stype = int, sfunc = int4pl, mstype = int, msfunc = int4pl, minvfunc = int4mi, sortop = >);
            create table diary (mood mood check (mood =~= 2)); insert into diary values ('glad');
            create view report as select total(mood) from diary where mood =~= any (select 1) group by rollup (mood)""")
        self.assertEqual(other.execute("select 1 =~= 2").fetchone(), (True,))
        definitions = self.definitions("symbols")
        self.new_database("symbols_loaded", "\n".join(definitions))
        self.create()
        self.restore("--database symbols --as symbols_restored")
        for name in "symbols_loaded", "symbols_restored":
            self.assertEqual(self.definitions(name), definitions)
        self.assertEqual(self.connect("symbols_restored").execute("table report").fetchall(), [(1,), (1,)])
        self.restore("--database symbols --table diary --as same")
        session.execute("drop operator =~= (int, int) cascade")
        self.restore("--database symbols --table diary --as older")
        self.assertRaises(psycopg.errors.CheckViolation, session.execute, "insert into older values ('sad')")

    def test_dumps_and_restores_keep_the_definitions(self):
        session = self.new_database("kept", PRICES + """;
            create procedure raise_by(amount int) begin atomic update prices set v = rounded(v + amount); end;
            create function cheap(variadic int[]) returns setof prices language sql as 'select * from public.prices';
            create aggregate coarse(int) (sfunc = int4pl, stype = int, initcond = 0);
            create view report as select coarse(rounded(v)) from cheap(1);
            comment on procedure raise_by is 'rounds'; revoke execute on procedure raise_by from public""")
        definitions = self.definitions("kept")
        self.new_database("loaded", "\n".join(definitions))
        self.create()
        self.restore("--database kept --as restored")
        for name in "loaded", "restored":
            self.assertEqual(self.definitions(name), definitions)
        restored = self.connect("restored")
        restored.execute("call raise_by(20)")
        self.assertEqual(restored.execute("table report").fetchone(), (30,))

        self.assertEqual(self.restore("--database kept --table prices --as same"), "")
        session.execute("create or replace function rounded(n int, step int default 10) returns int immutable return n")
        session.execute("reindex table prices; reindex table same")
        self.assertIn("restored as rounded1", self.restore("--database kept --table prices --as older"))
        self.assertRaises(psycopg.errors.UniqueViolation, session.execute, "insert into older values (2, 19)")
