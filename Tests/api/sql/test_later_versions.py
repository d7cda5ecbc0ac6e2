"""The features of PostgreSQL 16 to 18 that need COPY, the binary format or several roles, or in which FileStore differs.

The scripts newer-expressions.sql and newer-writes.sql in Tests/Unit/SQLTests/Scripts have the others.
"""

import unittest

from psycopg import errors

import postgres
from client import Database


class LaterVersions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster

    def setUp(self):
        self.sql = self.enterContext(postgres.connect(self.cluster))
        self.notices = []
        self.sql.add_notice_handler(lambda notice: self.notices.append(notice.message_primary))

    def rows(self, query):
        return self.sql.execute(query).fetchall()

    def copy(self, statement, data):
        cursor = self.sql.cursor()
        with cursor.copy(statement) as copy:
            copy.write(data)
        return cursor.rowcount

    def test_copy_skips_invalid_values_but_no_other_errors(self):
        self.sql.execute("create domain digit as int not null check (value < 10); create table lenient (k int primary key, v varchar(2), d digit)")
        data = "1\ta\t1\nx\n3\tabc\t1\n4\ta\t10\n5\ta\t\\N\n6\t\\N\t2\n"
        with self.assertRaisesRegex(errors.InvalidTextRepresentation, r"REJECT_LIMIT \(3\)"):
            self.copy("copy lenient from stdin (on_error ignore, reject_limit 3)", data)
        self.assertEqual(self.copy("copy lenient from stdin (on_error ignore, reject_limit 4, log_verbosity verbose)", data), 2)
        self.assertEqual(self.rows("select * from lenient order by k"), [(1, "a", 1), (6, None, 2)])
        self.assertEqual([notice.split(" at ")[-1] for notice in self.notices], [
            'line 2 for column "k": "x"', 'line 3 for column "v": "abc"', 'line 4 for column "d": "10"', 'line 5 for column "d": null input',
            "4 rows were skipped due to data type incompatibility"])
        for line, error in ("1\ta\t1", errors.UniqueViolation), ("7\ta", errors.BadCopyFileFormat), ("7\ta\t1\t1", errors.BadCopyFileFormat):
            with self.subTest(line), self.assertRaisesRegex(error, "line 2"):
                self.copy("copy lenient from stdin (on_error ignore)", f"x\ta\t1\n{line}\n")
        many = "".join(f"{k}\ta\t{k % 20}\n" for k in range(100, 5100))
        self.assertEqual(self.copy("copy lenient from stdin (on_error ignore) where k % 2 = 0", many), 1250)

    def test_copy_computes_a_default_only_where_it_is_marked(self):
        self.sql.execute("create table marked (k serial, v text default 'none', n int)")
        self.copy(r"copy marked from stdin (default '\D')", "\\D\t\\D\t1\n9\t\\\\D\t2\n\\D\t\\N\t3\n")
        self.copy(r"copy marked from stdin (format csv, default '\D', force_null *)", '\\D,"\\D",4\n8,"",5\n')
        self.assertEqual(self.rows("select k, v from marked order by n"), [(1, "none"), (9, "\\D"), (2, None), (3, "\\D"), (8, None)])
        with self.assertRaisesRegex(errors.BadCopyFileFormat, "unexpected default marker"):
            self.copy("copy marked from stdin (default 'D')", "1\ta\tD\n")

    def test_infinite_intervals_pass_through_the_binary_format_and_differ_from_finite_ones(self):
        smallest = "-178956970 years -8 mons -2147483648 days -2562047788:00:54.775808"
        self.sql.execute("create type lap as (i interval); create table laps (i interval primary key, a interval[], r lap);"
                         "insert into laps values ('-infinity', '{infinity,1 day}', '(infinity)')")
        with self.sql.cursor().copy("copy laps to stdout (format binary)") as copy:
            data = b"".join(bytes(part) for part in copy)
        self.assertIn(bytes.fromhex("00000010 8000000000000000 80000000 80000000"), data)
        self.sql.execute("delete from laps; insert into laps values ('-2147483648 months -2147483648 days -9223372036854775808 us')")
        self.copy("copy laps from stdin (format binary)", data)
        self.assertEqual(self.rows("select i::text, a::text, r::text from laps order by laps.i"),
                         [("-infinity", '{infinity,"1 day"}', "(infinity)"), (smallest, None, None)])

    def test_the_options_of_a_membership_separate_privileges_from_set_role(self):
        self.sql.execute("""create role holder; create role middle; create role ann login password 'secret'; create table held (k int);
            grant select on held to holder; grant holder to middle with set false; grant middle to ann""")
        ann = self.enterContext(postgres.connect(self.cluster, user="ann", password="secret"))
        self.assertEqual(ann.execute("select system_user").fetchone(), ("scram-sha-256:ann",))

        def rights():
            return ann.execute("select has_table_privilege('held', 'select'), pg_has_role('holder', 'set'), pg_has_role('holder', 'member')").fetchone()

        self.assertEqual(rights(), (True, False, True))
        self.assertRaises(errors.InsufficientPrivilege, ann.execute, "set role holder")
        self.sql.execute("grant holder to middle with inherit false, set true")
        self.assertEqual(rights(), (False, True, True))
        self.assertRaises(errors.InsufficientPrivilege, ann.execute, "table held")
        ann.execute("set role holder; table held")
        self.sql.execute("revoke set option for middle from ann")
        self.assertRaises(errors.InsufficientPrivilege, ann.execute, "table held")
        ann.execute("reset role")
        self.sql.execute("alter role ann noinherit; grant holder to ann with inherit true")
        ann.execute("table held")

    def test_the_admin_option_needs_a_membership_that_can_be_used(self):
        self.sql.execute("""create role inner_circle; create role wardens; create role bea; grant inner_circle to wardens with admin option;
            grant wardens to bea with inherit false, set false""")
        self.sql.execute("set role bea")
        self.assertRaises(errors.InsufficientPrivilege, self.sql.execute, "grant inner_circle to bea")
        self.assertRaises(errors.InsufficientPrivilege, self.sql.execute, "drop owned by wardens")
        self.sql.execute("reset role; grant wardens to bea with inherit true")
        self.sql.execute("set role bea; grant inner_circle to bea; drop owned by wardens")

    def test_maintain_does_not_run_the_owner_s_functions_with_the_caller_s_search_path(self):
        self.sql.execute("""create role janitor; create table swept (k int primary key, v int); create index on swept (v);
            create function path_in_use() returns text language plpgsql as 'begin return current_setting(''search_path''); end';
            create materialized view paths as select path_in_use(); grant maintain on paths, swept to janitor""")
        self.sql.execute("set role janitor; set search_path = public; refresh materialized view paths; reindex table swept; reset all; reset role")
        self.assertEqual(self.rows("table paths"), [('"$user", public, pg_temp',)])
        self.sql.execute("set role janitor; create temp view shadow as select 1")
        self.assertRaises(errors.InsufficientPrivilege, self.sql.execute, "refresh materialized view paths")
        self.sql.execute("discard temp; refresh materialized view paths; reset role")
        self.sql.execute("""create function twice(int) returns int immutable language plpgsql as 'begin return 2 * $1; end';
            create function checked(k int) returns int immutable language plpgsql as $$
            begin
              assert (current_user, current_setting('search_path')) = ('admin'::name, '"$user", public, pg_temp'::text);
              return twice(k);
            end $$;
            create index on swept (checked(v)); set search_path = "$user", public, pg_temp; insert into swept values (1, 1)""")
        self.sql.execute("set role janitor; set search_path = pg_catalog; reindex table public.swept")

    def test_the_old_row_needs_the_privilege_to_read_it(self):
        self.sql.execute("""create role writer; create table guarded (k int primary key, secret int); insert into guarded values (1, 7);
            grant insert, update, select (k) on guarded to writer; set role writer""")
        for statement in ("update guarded set secret = 0", "insert into guarded values (1) on conflict (k) do update set secret = 0",
                          "merge into guarded using (select) on true when matched then update set secret = 0"):
            self.assertEqual(self.rows(f"{statement} returning old.k"), [(1,)])
            for item in "old.secret", "old", "old.*", "new.secret", "(select old.secret)":
                self.assertRaises(errors.InsufficientPrivilege, self.sql.execute, f"{statement} returning {item}")

    def test_names_keep_the_meaning_that_they_have_in_version_15(self):
        self.sql.execute("""create function uuidv7() returns int return 7; create table noted (k int); create table notes (k int);
            create function note() returns trigger language plpgsql as $$
                begin insert into notes values (-new.k) returning new.k * 2 into new.k; return new; end $$;
            create trigger note before insert on noted for each row execute function note()""")
        self.assertEqual(self.rows("select uuidv7(), pg_typeof(pg_catalog.uuidv7())::text, pg_typeof(uuidv7('1 day'))::text"), [(7, "uuid", "uuid")])
        self.assertEqual(self.rows("insert into noted values (1) returning k"), [(2,)])
