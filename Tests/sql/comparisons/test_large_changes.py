"""Statements that change enough rows to sort their index entries (Decision 0283). The same tests run on FileStore and on PostgreSQL."""

import concurrent.futures
import contextlib
import time
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
from client import Database
from elections import AssumesStableLeaders

ROWS = 2600
SCHEMA = """
    create table plain (id int primary key, code int unique, kind int, name text, tags int[]);
    create index on plain (kind) include (name);
    create unique index by_name on plain (lower(name)) where kind >= 0;
    create index on plain using gin (tags);
    create table whole (id int primary key, code int, kind int, name text, tags int[]) partition by range (id);
    create table part_low partition of whole for values from (minvalue) to (2000);
    create table part_high partition of whole default;
    create index on whole (code);
    create index on whole (kind) include (name);
    create table child (id int primary key, parent int references plain on delete cascade on update cascade,
        code int references plain (code) on delete set null on update cascade);
    create index on child (parent);
    create index on child (code);
    create table archive (like plain);
    create function count_kind(wanted int) returns bigint language plpgsql volatile as
        'begin return (select count(*) from plain where kind = wanted); end'"""
# The codes are scattered, so the order of no index is that of its table.
FILL = f"insert into {{}} select g, g * 7 % {ROWS}, g % 5, 'n' || g, array[g % 3, 3 + g % 4] from generate_series(0, {ROWS - 1}) g"
# Each query can use an index, and has a twin that cannot.
SEARCHES = {
    "plain": [("id, code", "code >= -1", "code + 0 >= -1"), ("id, kind, name", "kind > -9", "kind + 0 > -9"),
              ("id, name", "lower(name) > '' and kind >= 0", "kind + 0 >= 0"), ("id", "tags && '{0, 9}'", "tags || 8 && '{0, 9}'")],
    "whole": [("id, code", "code >= -1", "code + 0 >= -1"), ("id, kind, name", "kind > -9", "kind + 0 > -9")],
    "child": [("id, parent", "parent >= 0", "parent + 0 >= 0"), ("id, code", "code >= 0", "code + 0 >= 0")],
}


class Scenarios:
    """Subclasses provide `connect(node)` and the tables."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(2))
        self.a, self.b, self.c = (self.enterContext(contextlib.closing(self.connect(node))) for node in (1, 2, 3))
        self.a.execute("delete from child; delete from plain; delete from archive; " + FILL.format("plain"))

    def value(self, query):
        return self.a.execute(query).fetchone()[0]

    def check_indexes(self, table="plain"):
        self.a.execute("set enable_seqscan = off")
        for columns, indexed, unindexed in SEARCHES[table]:
            found, expected = (sorted(self.a.execute(f"select {columns} from {table} where {condition}")) for condition in (indexed, unindexed))
            self.assertTrue(found == expected, f"{table} where {indexed}: {sorted(set(found) ^ set(expected))[:5]}")
        self.a.execute("reset enable_seqscan")

    def run_blocked(self, session, statement):
        """Starts a statement, and returns its future once it waits for another transaction."""
        pid = session.info.backend_pid
        future = self.threads.submit(session.execute, statement)
        while not self.c.execute("select cardinality(pg_blocking_pids(%s::int))", [pid]).fetchone()[0]:
            if future.done():
                self.fail(f"{statement} did not wait: {future.exception()}")
            time.sleep(0.005)
        return future

    def test_unique_keys_move_down_in_the_order_of_their_index(self):
        with self.a.transaction(force_rollback=True):
            self.a.execute("""
                create table ranked (id uuid primary key, position int unique);
                insert into ranked select md5(g::text)::uuid, g from generate_series(1, 3000) g;
                set local enable_seqscan = off""")
            self.assertEqual(self.a.execute("update ranked set position = position - 1 where position <= 2500").rowcount, 2500)

    def test_a_volatile_function_behind_a_stable_one_finds_the_changed_entries(self):
        with self.a.transaction(force_rollback=True):
            self.a.execute("""
                create function found_by_index() returns bigint language plpgsql volatile set enable_seqscan = off as
                    'begin return (select count(*) from plain where code = 10000 + 1200 * 7 % 2600); end';
                create function late(id int) returns bigint language plpgsql stable as
                    'begin return case id when 2599 then found_by_index() else 0 end; end';
                update plain set code = code + 10000, kind = late(id)""")
            self.assertEqual(self.value("select kind from plain where id = 2599"), 1)

    def test_the_indexes_follow_each_kind_of_change(self):
        self.a.execute("delete from whole; " + FILL.format("whole"))
        changes = {
            "update {} set code = code + 10000, tags = array[id % 3, 9]": ROWS,
            "update {} set name = upper(name) where kind < 4": ROWS * 4 // 5,
            "update {} set id = id + 5000, kind = kind - 1, code = nullif(code, 10007) where id < 1500": 1500,
            """merge into {} using generate_series(1000, 7000) g on id = g when matched and id % 2 = 0 then delete
               when matched then update set code = id, kind = 7
               when not matched and g < 1500 then insert values (g, g, 1, 'm' || g, '{{0}}')""": ROWS + 500,
            "delete from {} where code >= 1200": ROWS // 2 + 300,
        }
        for table in ("plain", "whole"):
            for statement, count in changes.items():
                with self.subTest(statement.format(table)):
                    self.assertEqual(self.a.execute(statement.format(table)).rowcount, count)
                    self.check_indexes(table)

    @marks.full
    def test_a_unique_key_is_free_for_the_rows_after_the_one_that_gives_it_up(self):
        self.a.execute("delete from plain; insert into plain select g, g from generate_series(1, 2500) g")
        # Only an index scan gives PostgreSQL's rows a certain order.
        self.a.execute("set enable_seqscan = off; set enable_bitmapscan = off; update plain set code = code - 1 where id > 0")
        self.assertEqual(self.value("select count(*) from plain where code between 0 and 2499 and code = id - 1"), 2500)
        self.check_indexes()

    def test_a_duplicate_fails_the_statement(self):
        last = ROWS - 1
        self.a.execute("insert into plain values (9000, 9000, 0, 'Kept')")
        cases = {
            f"code = case id when {last} then 9000 else code + 10000 end": ("plain_code_key", "(code)=(9000)"),
            f"code = case when id >= {last - 1} then 8000 else code + 10000 end": ("plain_code_key", "(code)=(8000)"),
            # The last row gives this key up too late.
            f"code = case id when {last - 1} then {last * 7 % ROWS} else code + 10000 end": ("plain_code_key", f"(code)=({last * 7 % ROWS})"),
            f"name = case id when {last} then 'KEPT' else name || 'x' end": ("by_name", "(lower(name))=(kept)"),
        }
        for assignment, (constraint, key) in cases.items():
            with self.subTest(assignment):
                # Only an index scan gives PostgreSQL's rows a certain order.
                self.a.execute("set enable_seqscan = off; set enable_bitmapscan = off")
                with self.assertRaises(errors.UniqueViolation) as caught:
                    self.a.execute(f"update plain set {assignment} where id between 0 and {last}")
                self.assertEqual((caught.exception.diag.constraint_name, caught.exception.diag.message_detail),
                                 (constraint, f"Key {key} already exists."))
        self.check_indexes()

    @marks.full
    def test_later_statements_and_savepoints_of_the_transaction_see_the_entries(self):
        for level in ("read committed", "repeatable read", "serializable"):
            with self.subTest(level), self.a.transaction(force_rollback=level != "serializable"):
                self.a.execute(f"set transaction isolation level {level}")
                self.a.execute("update plain set code = 5000 where id = 1; update plain set code = code + 10000")
                with self.a.transaction(force_rollback=True):
                    self.a.execute("delete from plain where id > 10")
                    self.a.execute("insert into plain values (9000, 10700)")
                self.a.execute("insert into plain values (9000, 700); update plain set code = 5000 where id = 2")
                with self.assertRaises(errors.UniqueViolation), self.a.transaction():
                    self.a.execute("insert into plain values (9001, 10700)")
                self.check_indexes()
        self.check_indexes()

    @marks.full
    def test_many_medium_statements_in_one_transaction(self):
        with self.a.transaction():
            for step in range(60):
                self.a.execute(f"update plain set code = code + 10000, kind = {step} where id % 26 = {step % 26}")
            self.check_indexes()
        self.check_indexes()

    @marks.full
    def test_cascades(self):
        self.a.execute(f"insert into child select g, g * 11 % {ROWS}, g from generate_series(0, {ROWS - 1}) g")
        self.a.execute("update plain set id = id + 5000, code = code + 5000")
        self.assertEqual(self.value("select count(*) from child where parent >= 5000 and code = id + 5000"), ROWS)
        self.check_indexes("child")
        self.a.execute("delete from plain where id % 2 = 0")
        self.assertEqual(self.a.execute("select count(*), count(code) from child").fetchone(), (ROWS // 2, ROWS // 2))
        self.a.execute("update child set parent = null; delete from plain")
        self.assertEqual(self.a.execute("select count(*), count(code) from child").fetchone(), (ROWS // 2, 0))
        self.check_indexes("child")

    @marks.full
    def test_modifications_in_with(self):
        self.a.execute("with moved as (delete from plain where id >= 1300 returning *) insert into archive table moved")
        self.assertEqual(self.value("select count(*) from archive"), ROWS - 1300)
        self.a.execute("with moved as (delete from plain returning *) insert into plain table moved")
        self.assertEqual(self.value("select count(*) from plain where code >= 0"), 1300)
        self.check_indexes()

    @marks.full
    def test_functions_and_triggers_find_the_changed_rows_through_an_index(self):
        self.a.execute("set enable_seqscan = off")
        seen = self.a.execute("update plain set kind = 9 where id < 1200 returning case when id % 400 = 399 then count_kind(9) end")
        self.assertEqual(max(count or 0 for count, in seen) // 400, 3)
        with self.a.transaction(force_rollback=True):
            self.a.execute("""
                create function note_count() returns trigger language plpgsql as
                    'begin insert into archive (id, code) values (count_kind(8), (select count(*) from plain where kind + 0 = 8)); return new; end';
                create trigger early before update on plain for each row when (old.id = 2000) execute function note_count();
                create trigger late after update on plain execute function note_count();
                update plain set kind = 8""")
            counts = self.a.execute("select id, code from archive order by id").fetchall()
            self.assertEqual(counts, [(counts[0][1],) * 2, (ROWS, ROWS)])

    def test_other_transactions_wait_for_the_keys_that_a_statement_has_changed(self):
        cases = [
            ("insert into plain values (9000, 700)", None),
            ("insert into plain values (9001, 10700)", errors.UniqueViolation),
            ("insert into plain values (9002, 700) on conflict do nothing", None),
            ("insert into child values (1, null, 700)", errors.ForeignKeyViolation),
        ]
        for statement, error in cases:
            with self.subTest(statement):
                self.a.execute("delete from plain where id >= 9000")
                self.a.execute("update plain set code = code - 10000 where code >= 10000")
                with self.a.transaction():
                    self.a.execute("update plain set code = code + 10000")
                    future = self.run_blocked(self.b, statement)
                if error:
                    self.assertRaises(error, future.result)
                else:
                    self.assertEqual(future.result().rowcount, 1)

    @marks.full
    def test_a_statement_waits_for_a_key_that_another_transaction_has_inserted(self):
        for commits in (True, False):
            with self.subTest(commits=commits):
                with self.b.transaction(force_rollback=not commits):
                    self.b.execute(f"insert into plain values (9000, {10000 + (ROWS - 1) * 7 % ROWS})")
                    future = self.run_blocked(self.a, f"update plain set code = code + 10000 where id < {ROWS}")
                if commits:
                    self.assertRaises(errors.UniqueViolation, future.result)
                    self.a.execute("delete from plain where id = 9000")
                else:
                    self.assertEqual(future.result().rowcount, ROWS)
        self.check_indexes()


@marks.full
class LargeChangesOfPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return psycopg.connect(cls.address, autocommit=True)


class LargeChangesInOneShard(Scenarios, AssumesStableLeaders, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node):
        return postgres.connect(cls.database.cluster, node)

    def test_a_volatile_function_behind_an_immutable_one_cannot_change_the_table(self):
        with self.assertRaisesRegex(errors.FeatureNotSupported, "a large UPDATE"), self.a.transaction():
            self.a.execute("""
                create function hidden() returns int language plpgsql volatile as 'begin update plain set kind = 7 where id = 1500; return 0; end';
                create function shown(id int) returns int language plpgsql immutable as 'begin return case id when 2500 then hidden() else 0 end; end';
                update plain set kind = 8 + shown(id)""")
        self.a.execute("update plain set kind = 7 where id = 1500")
        self.check_indexes()


@marks.full
class LargeChangesOfASplitTable(LargeChangesInOneShard):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.detach("plain")
        cls.database.split("plain", 0, 1700)
        cls.database.spread_leaders("plain")
