"""What a statement does after it has waited for another transaction: sequences, the owners of objects, ON CONFLICT DO NOTHING, locked
rows of joins, and deadlocks. The same tests run on FileStore and on PostgreSQL.

No test depends on timing. A wait is shown by pg_blocking_pids, and its absence by a statement that completes while the other transaction
is still open. An unrelated table is changed during every wait, which must make no difference.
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
from client import Database
from elections import AssumesStableLeaders

DEADLINE_SECONDS = 60
COMMENTS = itertools.count()
SCHEMA = """
    create table t (id serial primary key, code int unique, n int);
    create table other (id int primary key, v int);
    create table filler (v text);
    alter table filler alter v set storage plain;
    create table unrelated (v int)"""
RESET = """
    delete from t; delete from other;
    alter sequence t_id_seq increment 1 restart;
    insert into t (code, n) values (1, 1), (2, 2);
    insert into other values (1, 10), (2, 20)"""
# FileStore then stores the transaction's earlier writes as intents, which replace their locks.
FILL_BUFFER = "; ".join(["insert into filler select repeat('x', 7000) from generate_series(1, 100)"] * 3)
OBJECTS = """
    create schema {s}; set search_path = {s}; grant all on schema {s} to public;
    create table t (a serial); create table parted (a int) partition by list (a); create view v as select 1;
    create materialized view m as select 1; create sequence q; create type e as enum (); create type c as (a int);
    create domain d as int; create type r as range (subtype = text); create function f(int, int) returns int return 1;
    create procedure p() language sql as ''; create aggregate g(int) (sfunc = f, stype = int);
    create operator ## (function = f, leftarg = int, rightarg = int); create collation l from "C";
    create text search configuration x (copy = simple); create publication {s};
    create role {s}_old; create view reassigned as select 1; alter view reassigned owner to {s}_old"""
OWNED = ["table t", "table parted", "view v", "materialized view m", "sequence q", "type e", "type c", "domain d", "type r",
         "function f", "procedure p", "aggregate g(int)", "operator ## (int, int)", "collation l", "text search configuration x",
         "publication {s}", "schema {s}"]
CREATED = ["table new_t (a serial)", "view new_v as select 1", "sequence new_q", "type new_e as enum ()", "function new_f() returns int return 1"]
GIFTS = [
    *(f"alter {name} owner to {{r}}" for name in OWNED), *(f"set local role {{r}}; create {name}" for name in CREATED),
    "create schema {s}_new authorization {r}", "reassign owned by {s}_old to {r}"]


class Sessions:
    """Subclasses provide `connect(node, database)`, and the tables of `SCHEMA`."""

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.a, self.b, self.c = (self.session(node) for node in (1, 2, 3))
        self.a.execute(RESET)

    def session(self, node, **database):
        session = self.enterContext(contextlib.closing(self.connect(node, **database)))
        session.execute(f"set lock_timeout = '{DEADLINE_SECONDS}s'")
        return session

    @contextlib.contextmanager
    def holding(self, statement, end="rollback"):
        """Keeps a transaction of the session `a` open."""
        try:
            self.a.execute(f"begin; {statement}")
            yield
        finally:
            self.a.execute(end)

    def start_waiting(self, statement, session=None):
        """Runs a statement in the session `b`, and returns its future once it waits for `a`. The catalog changes during the wait."""
        session = session or self.b
        pids = [self.a.info.backend_pid, session.info.backend_pid]
        future = self.threads.submit(session.execute, statement)
        while not self.c.execute("select %s::int = any(pg_blocking_pids(%s::int))", pids).fetchone()[0]:
            if future.done():
                self.fail(f"{statement} did not wait: {future.exception()}")
            time.sleep(0.005)
        self.c.execute(f"comment on table unrelated is '{next(COMMENTS)}'")
        return future

    def after(self, held, statement, end="commit"):
        """Returns the cursor of a statement that has waited for a transaction."""
        with self.holding(held, end):
            future = self.start_waiting(statement)
        return future.result()

    def value(self, query):
        return self.b.execute(query).fetchone()[0]


class SequenceScenarios(Sessions):
    INSERT = "insert into t (n) values (0) returning id"

    def test_nextval_waits_for_a_restart_and_repeats_no_value(self):
        self.assertEqual(self.after("alter sequence t_id_seq restart with 3", self.INSERT).fetchall(), [(3,)])
        self.assertEqual(self.value(self.INSERT), 4)

    def test_nextval_continues_by_the_definition_that_it_waited_for(self):
        change = "alter sequence t_id_seq increment 10; select nextval('t_id_seq')"
        self.assertEqual(self.after(change, self.INSERT, "rollback").fetchall(), [(3,)])
        self.assertEqual(self.after(change, self.INSERT).fetchall(), [(23,)])

    def test_an_old_snapshot_uses_the_latest_definition(self):
        self.b.execute("begin isolation level repeatable read; select from t")
        self.a.execute("alter sequence t_id_seq increment 10")
        self.assertEqual(self.a.execute(self.INSERT).fetchall(), [(12,)])
        self.assertEqual(self.value("select last_value from t_id_seq"), 12)
        self.assertEqual(self.value(self.INSERT), 22)
        self.b.execute("commit")

    def test_a_change_beside_inserts_repeats_no_value(self):
        def insert(session):
            for _ in range(30):
                session.execute(self.INSERT)

        futures = [self.threads.submit(insert, session) for session in (self.b, self.c)]
        for increment in itertools.takewhile(lambda _: not all(future.done() for future in futures), itertools.cycle((1, 2, 3))):
            self.a.execute(f"alter sequence t_id_seq increment {increment}")
        for future in futures:
            future.result()
        self.assertEqual(self.value("select count(*) from t"), 62)


class ConflictScenarios(Sessions):
    def test_do_nothing_inserts_a_key_once_its_removal_has_committed(self):
        for removal, arbiter in itertools.product(
                ("delete from t where id = 1", "update t set id = 7, code = 7 where id = 1", "select from t for update; delete from t"),
                ("(id)", "(code)", "")):
            for end, count in (("rollback", 0), ("commit", 1)):
                with self.subTest(removal, arbiter=arbiter, end=end):
                    self.assertEqual(self.after(removal, f"insert into t values (1, 1) on conflict {arbiter} do nothing", end).rowcount, count)
            self.a.execute(RESET)

    def test_do_nothing_waits_for_the_deletion_of_a_large_transaction(self):
        inserted = self.after(f"delete from t where id = 2; {FILL_BUFFER}", "insert into t values (1), (2), (3) on conflict do nothing returning id")
        self.assertEqual(inserted.fetchall(), [(2,), (3,)])

    def test_do_nothing_inserts_a_removed_key_at_repeatable_read(self):
        self.b.execute("begin isolation level repeatable read; select from t")
        self.assertEqual(self.after("delete from t where id = 1", "insert into t values (1, 1) on conflict do nothing").rowcount, 1)
        self.b.execute("commit")

    def test_do_nothing_waits_for_no_locker_and_locks_no_existing_row(self):
        insert = "insert into t values (1, 1), (2, 2) on conflict do nothing"
        for mode in ("key share", "share", "no key update", "update"):
            with self.subTest(mode), self.holding(f"select from t for {mode}"):
                self.assertEqual(self.b.execute(insert).rowcount, 0)
        with self.holding(insert):
            self.assertEqual(self.b.execute("delete from t").rowcount, 2)

    def test_a_waiting_do_nothing_holds_none_of_its_other_keys(self):
        for arbiter in ("id", "code"):
            with self.subTest(arbiter):
                with self.holding("select from t where id = 1 for share; delete from t where id = 2", "commit"):
                    future = self.start_waiting(f"insert into t values (1, 1), (2, 2) on conflict ({arbiter}) do nothing returning id")
                    self.a.execute("delete from t where id = 1")
                self.assertEqual(future.result().fetchall(), [(2,)])
                self.a.execute(RESET)


class RepetitionScenarios(Sessions):
    """A statement that has written must not run again because the catalog has changed."""

    PARENT = "create table p (id int primary key, u int unique, n int); insert into p values (1, 1, 0)"
    # Each child refers to the row of p with {key}. Only the first has no reason to read at a snapshot of its own.
    CHILDREN = {
        "plain": "create table c (t int, r int {key}); insert into c values (0, 1)",
        "partitioned": """create table c (t int, r int {key}) partition by list (t); create table c0 partition of c default;
            create table c1 partition of c for values in (1); insert into c values (0, 1)""",
        "partitioned grandchild": """create table c (t int, r int unique {key}); insert into c values (0, 1);
            create table g (t int, r int references c (r) on delete cascade on update cascade) partition by list (t);
            create table g0 partition of g default; insert into g values (0, 1)""",
    }
    CHANGES = {"id": "delete from p where id = 1", "u": "update p set u = u + 1000, n = n + 1 where id = 1"}

    def use_new_schema(self, definitions):
        schema = f"repetition_{next(COMMENTS)}"
        self.a.execute(f"create schema {schema}")
        for session in self.a, self.b:
            session.execute(f"set search_path = {schema}")
        self.a.execute(definitions)

    def test_a_change_of_a_referenced_row_happens_once_and_keeps_its_foreign_key(self):
        for (child, definition), (column, change), action, form in itertools.product(
                self.CHILDREN.items(), self.CHANGES.items(), ("no action", "cascade"), ("{}", "do $$ begin {}; end $$")):
            with self.subTest(child=child, change=change, action=action, form=form):
                key = f"references p ({column}) on delete {action} on update {action}"
                self.use_new_schema(f"{self.PARENT}; {definition.format(key=key)}")
                if action == "cascade":
                    self.assertIn(self.after("select from p for share", form.format(change)).statusmessage, ("DELETE 1", "UPDATE 1", "DO"))
                    expected = [] if column == "id" else [(1001, 1, 1001)]
                else:
                    self.assertRaises(errors.ForeignKeyViolation, self.after, "select from p for share", form.format(change))
                    expected = [(1, 0, 1)]
                self.assertEqual(self.b.execute("select u, n, r from p full join c on r = u").fetchall(), expected)

    def test_a_change_of_a_key_without_references_happens_once(self):
        self.use_new_schema(f"{self.PARENT}; {self.CHILDREN['partitioned'].format(key='references p (u)')}; delete from c")
        self.after("select from p for share", self.CHANGES["u"])
        self.assertEqual(self.b.execute("select u, n from p").fetchall(), [(1001, 1)])

    def test_a_function_with_an_effect_is_called_once_by_a_session_with_an_old_catalog(self):
        self.use_new_schema(self.PARENT)
        self.b.execute("set app.calls = ''; select from p")
        self.a.execute("comment on table p is 'changed'")
        self.b.execute("select n from (select set_config('app.calls', current_setting('app.calls') || 'x', false) offset 0) s (v), "
                       "lateral (select n from p where n < length(v) offset 0) r")
        self.assertEqual(self.value("show app.calls"), "x")


class Scenarios(SequenceScenarios, ConflictScenarios, RepetitionScenarios):
    numbers = itertools.count()

    # -- sequences

    def test_every_change_of_a_sequence_blocks_nextval_and_setval(self):
        self.a.execute("create table ids (id int generated always as identity); insert into ids default values")
        for change in ("alter table ids alter id restart with 1", "truncate ids restart identity",
                       "alter table ids alter id set increment 1 restart", "alter sequence ids_id_seq restart"):
            with self.subTest(change):
                self.assertEqual(self.after(change, "select nextval('ids_id_seq')").fetchall(), [(1,)])
        self.after("alter sequence ids_id_seq increment 5", "select setval('ids_id_seq', 100)")
        self.assertEqual(self.value("insert into ids default values returning id"), 105)

    def test_a_change_of_a_sequence_waits_for_its_users_and_delays_no_other_writer(self):
        with self.holding("select nextval('t_id_seq')", "commit"):
            future = self.start_waiting("begin; alter sequence t_id_seq increment 10")
            self.assertEqual(self.a.execute(self.INSERT).fetchall(), [(4,)])
        future.result()
        self.a.execute("update t set n = 5; insert into t (id) values (100)")
        self.b.execute("commit")
        self.assertEqual(self.value(self.INSERT), 14)

    def test_nextval_locks_again_after_a_rollback_to_a_savepoint(self):
        with self.holding("savepoint s; select nextval('t_id_seq'); rollback to s; select nextval('t_id_seq')"):
            future = self.start_waiting("alter sequence t_id_seq restart")
        future.result()

    # -- owners

    def objects(self):
        """Returns the name of a new schema with `OBJECTS`, which is the search path of the sessions `a` and `b`."""
        schema = f"s{next(self.numbers)}"
        self.a.execute(OBJECTS.format(s=schema))
        self.b.execute(f"set search_path = {schema}")
        return schema

    def gifts(self, statements):
        """Yields a new role, and a statement that gives it an object."""
        schema = self.objects()
        for position, statement in enumerate(statements):
            role = f"{schema}_{position}"
            self.a.execute(f"create role {role}")
            yield role, statement.format(s=schema, r=role)

    def test_drop_role_waits_for_a_transaction_that_gives_it_an_object(self):
        for role, gift in self.gifts(GIFTS):
            with self.subTest(gift):
                self.assertRaises(errors.DependentObjectsStillExist, self.after, gift, f"drop role {role}")

    def check_gifts_to_dropped_roles(self, statements):
        for role, gift in self.gifts(statements):
            with self.subTest(gift):
                self.assertRaises(errors.UndefinedObject, self.after, f"drop role {role}", gift)

    def test_a_table_is_not_given_to_a_role_that_is_being_dropped(self):
        self.check_gifts_to_dropped_roles(GIFTS[:1])

    @marks.full
    def test_no_object_is_given_to_a_role_that_is_being_dropped(self):
        self.check_gifts_to_dropped_roles([*GIFTS, "create database {s} owner {r}"])

    @marks.full
    def test_a_rollback_lets_the_other_transaction_succeed(self):
        for role, gift in self.gifts(GIFTS[:1]):
            self.after(f"drop role {role}", f"begin; {gift}; rollback", "rollback")
            self.after(gift, f"drop role {role}", "rollback")

    @marks.full
    def test_drop_role_waits_for_objects_in_other_databases_and_for_databases(self):
        self.a.execute("create database elsewhere")
        self.a.execute("create role traveller; create role landlord")
        self.assertRaises(errors.DependentObjectsStillExist, self.after, "alter database elsewhere owner to landlord", "drop role landlord")
        self.a = self.session(1, dbname="elsewhere")
        self.assertRaises(errors.DependentObjectsStillExist, self.after, "create schema authorization traveller", "drop role traveller")

    @marks.full
    def test_privileges_are_not_granted_to_a_role_that_is_dropped(self):
        """PostgreSQL waits, and FileStore fails the later commit. Either way, one of the two transactions fails."""
        grants = ["grant select on t to {r}", "alter default privileges grant select on tables to {r}",
                  "alter default privileges for role {r} grant select on tables to public", "create policy {r} on t to {r} using (true)"]
        for (role, grant), order in zip(self.gifts(2 * grants), [1] * len(grants) + [-1] * len(grants)):
            first, second = [grant, f"drop role {role}"][::order]
            with self.subTest(first=first, second=second), self.assertRaises(
                    (errors.SerializationFailure, errors.UndefinedObject, errors.DependentObjectsStillExist)):
                self.a.execute(f"begin; {first}")
                future = self.threads.submit(self.b.execute, second)
                while not future.done() and not self.c.execute("select pg_blocking_pids(%s::int)", [self.b.info.backend_pid]).fetchone()[0]:
                    time.sleep(0.005)
                self.a.execute("commit")
                future.result()

    # -- joins

    def test_a_locked_row_is_joined_again_with_the_same_rows(self):
        for source, expected in (
                ("t left join other o on o.id = t.n", [(1, 2, None), (2, 2, 20)]),
                ("other o right join t on o.id <= t.n and o.id = t.id", [(1, 2, 10), (2, 2, 20)]),
                ("t left join other o on o.id = t.n + 1 and t.n = 2 or o.id = 2 * t.n - 2", [(1, 2, None), (2, 2, 20)]),
                ("t left join other m on m.id = t.n left join other o on o.id = m.id", [(1, 2, None), (2, 2, 20)]),
                ("t left join (select id, 5 v from other) o on o.id = t.n", [(1, 2, None), (2, 2, 5)]),
                ("t left join other o on o.id = (select id from other where id = t.n)", [(1, 2, None), (2, 2, 20)]),
                ("t left join other o on o.id = t.n where o.v > 0", [(2, 2, 20)]),
                ("t, lateral (select v from other where id = t.n) o", [(2, 2, 20)]),
                ("t, lateral (select v + t.n v from other where id = t.id) o", [(1, 2, 12), (2, 2, 22)]),
                ("t left join lateral (select v from other where id = t.n) o on true", [(1, 2, None), (2, 2, 20)]),
                ("t left join lateral (select t.n v from other where id = t.id - 1) o on true", [(1, 2, None), (2, 2, 2)]),
                ("t left join lateral (select v from other where id = t.n limit 1) o on true", [(1, 2, 10), (2, 2, 20)]),
                ("t, generate_series(t.n, t.n) o (v)", [(1, 2, 1), (2, 2, 2)])):
            with self.subTest(source):
                self.a.execute("update t set n = id")
                locked = self.after("update t set n = 2 where id = 1", f"select t.id, t.n, o.v from {source} order by t.id for update of t")
                self.assertEqual(locked.fetchall(), expected)

    def test_a_locked_subquery_is_joined_again(self):
        locked = self.after("update t set n = 2 where id = 1", """
            select s.id, o.v from (select id, n from t) s left join other o on o.id = s.n order by s.id for update of s""")
        self.assertEqual(locked.fetchall(), [(1, None), (2, 20)])

    def test_a_join_is_rechecked_with_the_latest_rows_of_all_locked_tables(self):
        locked = self.after("update t set n = 3 where id = 1; update other set v = 30 where id = 1",
                            "select t.n, o.v from t join other o on o.v = 10 * t.n order by t.id for update")
        self.assertEqual(locked.fetchall(), [(3, 30), (2, 20)])

    # -- deadlocks

    def check_recovery(self, attempt):
        """Each session changes its own row, and then runs `attempt` on the rows of `other` in opposite orders."""
        def finish(session, future):
            error = future.exception()
            if error:
                self.assertIsInstance(error, errors.DeadlockDetected)
                session.execute("rollback to s")
            session.execute("commit")
            return error is not None

        for row, session in enumerate((self.a, self.b), 1):
            session.execute(f"begin; update t set n = 7 where id = {row}; savepoint s; {attempt.format(row)}")
        futures = [self.start_waiting(attempt.format(1)), self.threads.submit(self.a.execute, attempt.format(2))]
        self.assertEqual(sum(self.threads.map(finish, (self.b, self.a), futures)), 1)
        self.assertEqual(self.value("select count(*) from t where n = 7"), 2)

    def test_a_savepoint_recovers_from_a_deadlock(self):
        for attempt in ("update other set v = v + 1 where id = {}", "select pg_advisory_xact_lock({})",
                        "insert into other values (10 + {}) on conflict do nothing"):
            with self.subTest(attempt):
                self.check_recovery(attempt)
                self.a.execute("update t set n = 0")
        self.assertEqual(self.value("select sum(v) from other"), 32)

    def test_an_exception_block_recovers_from_a_deadlock(self):
        block = """do $$ begin
            update t set n = 7 where id = {0};
            begin
              update other set v = v + 1 where id = {0};
              perform pg_advisory_xact_lock_shared(1);
              update other set v = v + 1 where id = 3 - {0};
            exception when deadlock_detected then update t set n = 8 where id = {0};
            end; end $$"""
        with self.holding("select pg_advisory_xact_lock(1)"):
            futures = [self.start_waiting(block.format(row), self.session(row)) for row in (1, 2)]
        for future in futures:
            future.result()
        self.assertEqual(self.b.execute("select n from t order by n").fetchall(), [(7,), (8,)])
        self.assertEqual(self.value("select sum(v) from other"), 32)

    def test_the_victim_of_a_deadlock_without_a_savepoint_releases_its_locks_at_once(self):
        for row, session in enumerate((self.a, self.b), 1):
            session.execute(f"begin; update other set v = 0 where id = {row}")
        futures = [self.start_waiting("update other set v = 0"), self.threads.submit(self.a.execute, "update other set v = 0")]
        self.assertCountEqual([type(future.exception()) for future in futures], [errors.DeadlockDetected, type(None)])


class WaitsOfPostgreSQL(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = reference.start(cls.addClassCleanup, options="-c deadlock_timeout=100ms")
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node, **database):
        return psycopg.connect(cls.address, autocommit=True, prepare_threshold=None, **database)


class OnFileStore(AssumesStableLeaders):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        with cls.connect(1) as session:
            session.execute(SCHEMA)

    @classmethod
    def connect(cls, node, **database):
        return postgres.connect(cls.database.cluster, node, prepare_threshold=None, **database)


class WaitsInOneShard(Scenarios, OnFileStore, unittest.TestCase):
    pass


@marks.full
class WaitsOfADetachedTable(SequenceScenarios, ConflictScenarios, OnFileStore, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.detach("t")
