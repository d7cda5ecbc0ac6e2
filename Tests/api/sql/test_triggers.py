"""Triggers under the row API, COPY, other roles and concurrency. Tests/Unit/SQLTests/Scripts/triggers.sql has their statements."""

import concurrent.futures
import unittest

import psycopg

import postgres
from client import Database, Problem

FUNCTIONS = """
    create table journal (n serial primary key, line text);
    create function note() returns trigger language plpgsql as $$ begin
      insert into journal (line) values (concat_ws(' ', tg_op, old.v, new.v));
      if new.v = 13 then raise 'unlucky'; end if;
      return new;
    end $$;
    create function adjust() returns trigger language plpgsql as $$ begin
      if new.v = 0 then return null; end if;
      if new.v = 99 then new.k = -new.k; end if;
      new.v = abs(new.v);
      return new;
    end $$"""


class Triggers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster))
        cls.sql.execute(FUNCTIONS)

    def table(self, name, more=""):
        self.sql.execute(f"delete from journal; create table {name} (k int primary key, v int{more})")
        return self.database.client.on(name)

    def audit(self, name):
        self.sql.execute(f"create trigger noting after insert or update or delete on {name} for each row execute function note()")

    def adjust(self, name):
        self.sql.execute(f"create trigger adjusting before insert or update on {name} for each row execute function adjust()")

    def journal(self):
        return [line for line, in self.sql.execute("select line from journal order by n")]

    def copy(self, target, data):
        cursor = self.sql.cursor()
        with cursor.copy(f"copy {target} from stdin csv") as copy:
            copy.write(data)
        return cursor.rowcount

    def test_every_write_of_the_row_api_fires_a_new_trigger(self):
        table = self.table("audited")
        for value in range(3):
            table.put(1, value)
        self.audit("audited")
        table.put(1, 3)
        table.row("PATCH", 1, {"v": 4})
        table.write({1: None, 2: 5})
        self.assertRaisesRegex(Problem, "unlucky", table.write, {3: 6, 4: 13})
        transaction = table.begin()
        transaction.put(2, 7)
        self.assertEqual(self.journal(), ["UPDATE 2 3", "UPDATE 3 4", "DELETE 4", "INSERT 5"])
        transaction.commit()
        self.assertEqual((table.scan(), self.journal()[4:]), ([(2, 7)], ["UPDATE 5 7"]))

    def test_the_row_api_stores_the_adjusted_row_under_the_given_key(self):
        table = self.table("adjusted", ", body text, size int generated always as (v + length(body)) stored")
        self.adjust("adjusted")
        self.sql.execute("insert into adjusted values (1, 1, repeat('x', 300000))")
        table.row("PATCH", 1, {"v": -5})
        table.row("PUT", 2, {"v": -2, "body": "abc", "size": 5})
        self.assertRaisesRegex(Problem, "cancelled", table.put, 3, 0)
        self.assertRaisesRegex(Problem, "changed the key", table.put, 3, 99)
        self.assertRaisesRegex(Problem, "generated", table.row, "PATCH", 2, {"size": 6})
        rows = self.sql.execute("select v, length(body), size from adjusted order by k").fetchall()
        self.assertEqual(rows, [(5, 300_000, 300_005), (2, 3, 5)])

    def test_a_setting_of_a_trigger_ends_with_the_call_of_the_row_api(self):
        table = self.table("marked")
        self.sql.execute("""
            create function mark() returns trigger language plpgsql as $$ begin
              new.v = current_setting('extra_float_digits'); set extra_float_digits = 3; return new; end $$;
            create trigger marking before insert on marked for each row execute function mark()""")
        for key in range(5):
            table.put(key, 0)
        self.assertEqual({value for _, value in table.scan()}, {1})

    def test_a_trigger_cannot_keep_a_lock_or_a_cursor_after_a_call_of_the_row_api(self):
        table = self.table("holding")
        self.sql.execute("""
            create function keep() returns trigger language plpgsql as $$ begin
              execute (array['select pg_advisory_lock(7)', 'declare kept cursor with hold for select 1',
                             'select pg_advisory_xact_lock(7); declare kept cursor for select 1'])[new.v];
              return new; end $$;
            create trigger keeping before insert on holding for each row execute function keep()""")
        self.assertRaisesRegex(Problem, "session lock", table.put, 1, 1)
        self.assertRaisesRegex(Problem, "WITH HOLD", table.put, 1, 2)
        for key in range(5):
            table.put(key, 3)
        self.sql.execute("set local lock_timeout = '30s'; select pg_advisory_xact_lock(7)")

    def test_copy_fires_triggers_and_leaves_out_generated_columns(self):
        self.table("loaded", ", ratio int generated always as (12 / (v - 7)) stored")
        self.audit("loaded")
        self.assertEqual(self.copy("loaded", "1,1\n2,3\n"), 2)
        self.assertRaisesRegex(psycopg.errors.DivisionByZero, "line 2", self.copy, "loaded", "8,1\n9,7\n")
        self.adjust("loaded")
        self.assertEqual(self.copy("loaded", "3,0\n4,-4\n"), 1)
        self.assertRaisesRegex(psycopg.errors.UniqueViolation, "line 2", self.copy, "loaded", "5,1\n1,1\n")
        self.assertRaises(psycopg.errors.InvalidColumnReference, self.copy, "loaded (k, ratio)", "")
        self.sql.execute("create view entry as select k, v from loaded")
        self.assertRaises(psycopg.errors.WrongObjectType, self.copy, "entry", "")
        self.sql.execute("create trigger noting instead of insert on entry for each row execute function note()")
        self.assertEqual(self.copy("entry", "6,6\n"), 1)
        self.assertEqual(self.journal(), ["INSERT 1", "INSERT 3", "INSERT 4", "INSERT 6"])
        self.assertEqual(self.sql.execute("select ratio from loaded order by k").fetchall(), [(-2,), (-3,), (-4,)])
        with self.sql.cursor().copy("copy loaded to stdout csv") as copy:
            self.assertEqual(b"".join(copy), b"1,1\n2,3\n4,4\n")

    def test_concurrent_updates_give_triggers_the_latest_row(self):
        self.table("counted").put(1, 100)
        self.audit("counted")
        self.adjust("counted")

        def increment(condition):
            with postgres.connect(self.cluster) as connection:
                for _ in range(10):
                    connection.execute(f"update counted set v = v + 1 where {condition}")

        with concurrent.futures.ThreadPoolExecutor() as threads:
            list(threads.map(increment, ["k = 1", "v > 0", "true"]))
        self.assertEqual(sorted(self.journal()), [f"UPDATE {value} {value + 1}" for value in range(100, 130)])

    def test_triggers_and_views_need_privileges(self):
        self.table("guarded", " references guarded")
        self.sql.execute("""
            create role clerk; create view front as select k, (select count(*) from journal) as secret from guarded;
            grant insert on front to clerk; revoke execute on function note from public""")
        clerk = self.enterContext(postgres.connect(self.cluster))
        clerk.execute("set role clerk")

        def denied(statement):
            self.assertRaises(psycopg.errors.InsufficientPrivilege, clerk.execute, statement)

        create = "create trigger own after insert on guarded for each row execute function {}()".format
        clerk.execute("insert into front values (1)")
        denied("insert into front values (2) returning secret")
        denied("delete from front")
        denied("set session_replication_role = replica")
        denied(create("adjust"))
        self.sql.execute("grant trigger on guarded to clerk")
        denied(create("note"))
        clerk.execute(create("adjust"))
        denied("drop trigger own on guarded")
        self.sql.execute("alter view front owner to clerk")
        denied("insert into front values (3)")
        self.sql.execute("alter table guarded owner to clerk")
        denied("alter table guarded disable trigger all")
