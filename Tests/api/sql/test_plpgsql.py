"""The messages and limits of PL/pgSQL. Tests/Unit/SQLTests/Scripts/plpgsql.sql has its statements."""

import unittest

from psycopg import errors

import marks
import postgres
from client import Database


@marks.full
class Language(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster

    def setUp(self):
        self.session = self.enterContext(postgres.connect(self.cluster))

    def test_messages_have_their_levels_fields_and_context(self):
        notices = []
        self.session.add_notice_handler(lambda notice: notices.append((notice.severity, notice.sqlstate, notice.message_primary)))
        self.session.execute("set client_min_messages = warning")
        with self.assertRaises(errors.CheckViolation) as raised:
            self.session.execute("""do $$ begin
                raise log 'hidden'; raise notice 'hidden'; raise info 'always'; raise warning 'row %', (1, 'a b');
                raise check_violation using hint = 'h', table = 't', datatype = 'd'; end $$""")
        self.assertEqual(notices, [("INFO", "00000", "always"), ("WARNING", "01000", 'row (1,"a b")')])
        error = raised.exception.diag
        self.assertEqual((error.message_primary, error.message_hint, error.table_name, error.datatype_name, error.context),
                         ("check_violation", "h", "t", "d", "PL/pgSQL function inline_code_block line 3 at RAISE"))

    def test_a_check_binds_every_statement_and_runs_none(self):
        self.session.execute("""
            create table checked (k int primary key);
            create function flawed(n int) returns int language plpgsql as $$ declare r record; c cursor for table checked; begin
                insert into checked values (n);
                for r in select k as m from checked loop perform r.m; perform r.k; end loop;
                case n when 1 then perform absent(n); else return point(1, 2) * point(n, n); end case;
                open c; fetch c into r; execute 'select ' || r.k;
                exception when others then delete from missing;
                end $$;
            create function watch() returns trigger language plpgsql as $$ begin
                perform new.k, (select count(k) from added);
                perform new.other; return null; end $$;
            create trigger watched after insert on checked referencing new table as added for each row execute function watch()""")

        def findings(arguments):
            return self.session.execute(f"select line, sqlstate from fs_check_routine({arguments})").fetchall()

        self.assertEqual(findings("'flawed(int)'::regprocedure"), [(3, "42703"), (4, "42883"), (4, "0A000"), (5, "01000"), (6, "42P01")])
        self.assertEqual(findings("'watch()'::regprocedure, 'checked'::regclass"), [(3, "42703")])
        self.assertEqual(self.session.execute("table checked").fetchall(), [])
        self.assertRaises(errors.InvalidParameterValue, findings, "'watch()'::regprocedure")
        self.assertRaises(errors.UndefinedFunction, findings, "0")
        self.session.execute("create role outsider; set role outsider")
        self.assertRaises(errors.InsufficientPrivilege, findings, "'flawed(int)'::regprocedure")

    def test_no_handler_escapes_the_timeout(self):
        self.session.execute("set statement_timeout = 100")
        for body in "", "begin loop end loop; exception when others or query_canceled then end;":
            self.assertRaises(errors.QueryCanceled, self.session.execute, f"do $$ begin loop {body} end loop; end $$")

    def test_nesting_and_recursion_are_bounded(self):
        self.session.execute("create function endless(n int) returns int language plpgsql as 'begin return endless(n + 1); end'")
        deep_record = "do $$ declare r record; begin loop r := row(r); end loop; end $$"
        for statement in "select endless(0)", f"do $$ {'begin ' * 2000} {'end; ' * 2000} $$", deep_record:
            self.assertRaises(errors.StatementTooComplex, self.session.execute, statement)

    def test_variables_count_against_the_memory_for_statements(self):
        block = "do $$ declare t text := repeat('x', 1000000); a text[]; begin for i in 1..{} loop a[i] := t; end loop; end $$"
        self.assertRaises(errors.OutOfMemory, self.session.execute, block.format(2000))
        self.session.execute(block.format(2))

    def test_a_statement_follows_the_types_of_a_record(self):
        self.session.execute("""create function doubled(literals text[]) returns setof text language plpgsql as $$
            declare r record; literal text;
            begin foreach literal in array literals loop
                execute 'select ' || literal || ' as v' into r;
                return next r.v * 2;
                return query select (r.v * 2)::text;
            end loop; end $$""")
        rows = self.session.execute("select doubled(%s)", [["1", "0, 1.5", "interval '1 day'"]]).fetchall()
        self.assertEqual([text for (text,) in rows], ["2", "2", "3.0", "3.0", "2 days", "2 days"])
