"""Locks that a session takes on another node (Docs/Internals/Locks.md). n1 leads the database, so its own sessions are the reference."""

import concurrent.futures
import itertools
import unittest

import psycopg

import postgres
from client import Database, retrying

SCHEMA = """
    create table parents (k int primary key);
    create table items (k int primary key, parent int references parents, code text unique, v int);
    create index on items (v);
    create table counted (k int primary key, v int);
    create table changes (n serial primary key, k int references counted, v int unique);
    create sequence probe;
    insert into parents values (1);
    create function note() returns trigger language plpgsql as $$ begin
      insert into changes (k, v) values (new.k, new.v);
      return null;
    end $$;
    create trigger noting after update on counted for each row execute function note()"""
# After these, an INSERT of a function on another node leaves its locks pending.
PRELUDE = "insert into items values (101, 1);\ninsert into items values (102, 1);\n"
DUPLICATE = "insert into items values (1, 1);\n"
NAMES = (f"f{number}" for number in itertools.count())


class RemoteLocks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = database = Database(cls.addClassCleanup)
        cls.cluster = database.cluster
        cls.leader = cls.enterClassContext(postgres.connect(cls.cluster))
        cls.leader.execute(SCHEMA)
        retrying(database.client.call, "POST", f"/v1/shards/{database.shards('items')[0]['id']}/leader", {"to": "n1"})

    def setUp(self):
        self.leader.execute("""
            delete from items; delete from changes; delete from counted;
            insert into items values (1, 1, 'one', 0);
            insert into counted select g, g from generate_series(1, 300) g""")
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.follower = self.enterContext(postgres.connect(self.cluster, node=2))
        self.holder = self.enterContext(postgres.connect(self.cluster))

    def function(self, body, prelude=PRELUDE):
        """Returns the query that calls a new function, which returns its variable `r`."""
        name = next(NAMES)
        self.leader.execute(
            f"create function {name}() returns int language plpgsql as $$ declare r int := 0; begin\n{prelude}{body} return r; end $$")
        return f"select {name}()"

    def outcome(self, connection, query):
        """Returns all that a client can see of a statement, which is then rolled back to a savepoint."""
        notices = []
        handler = lambda notice: notices.append(notice.message_primary)
        connection.add_notice_handler(handler)
        connection.execute("begin; insert into parents values (2); savepoint s")
        try:
            cursor = connection.execute(query)
            result = cursor.fetchall() if cursor.description else cursor.rowcount
        except psycopg.Error as error:
            result = (error.sqlstate, error.diag.message_primary, error.diag.message_detail, error.diag.constraint_name, error.diag.context)
            connection.execute("rollback to s")
        rows = connection.execute("""
            select array(select k from items order by 1), array(select k from parents order by 1), (select count(*) from changes),
              (select count(*) from pg_locks where locktype = 'advisory'), (select last_value from probe)""").fetchone()
        connection.execute("rollback")
        connection.remove_notice_handler(handler)
        return result, notices, rows

    def assert_same_on_both_nodes(self, query, state=None):
        expected = self.outcome(self.leader, query)
        if state:
            self.assertEqual(expected[0][0], state)
        # The first run makes the plans.
        for _ in range(2):
            self.assertEqual(self.outcome(self.follower, query), expected)

    def start_waiting(self, query):
        waiting = self.pool.submit(lambda: self.follower.execute(query).fetchone())
        self.database.wait(lambda: waiting.done() or self.database.lock_waits(), "the statement waits")
        self.assertFalse(waiting.done())
        return waiting

    def test_a_pending_lock_fails_as_its_statement_would(self):
        for body, state in [
            (DUPLICATE, "23505"),
            ("insert into items values (2, 1, 'one');", "23505"),
            ("insert into items values (2, 1); insert into items values (2, 1);", "23505"),
            ("insert into items values (2, 1), (2, 1);", "23505"),
            ("insert into items values (2, 3);", "23503"),
            ("insert into parents values (4); insert into items values (2, 3); insert into parents values (3);", "23503"),
            ("insert into items values (2, 3);\n" + DUPLICATE, "23503"),
            ("execute 'insert into items values ($1, 1)' using 1;", "23505"),
            ("insert into items values (2, 2); insert into parents values (3); insert into items values (3, 3);", None),
            ("insert into items values (2, 1); delete from items where k = 2; insert into items values (2, 1);", None),
            ("delete from items where k = 1; insert into items values (3, 1); insert into items values (1, 1, 'one');", None),
            ("for i in 200..900 loop insert into items values (i, 1, i, i); end loop; select count(*) into r from items;", None),
        ]:
            with self.subTest(body):
                self.assert_same_on_both_nodes(self.function(body), state)

    def test_nothing_lasting_follows_a_statement_that_fails(self):
        for body in [
            "raise 'later';", "r := 1 / r;", "raise notice 'later';", "perform pg_advisory_lock(5);", "r := setval('probe', 50);",
            "begin r := 1; exception when unique_violation then r := 2; end;", "insert into items values (null, 1);",
        ]:
            with self.subTest(body):
                self.assert_same_on_both_nodes(self.function(DUPLICATE + body), "23505")

    def test_a_handler_sees_the_variables_as_of_the_error(self):
        self.assert_same_on_both_nodes(self.function(f"begin {DUPLICATE} r := 1; exception when unique_violation then null; end;"))

    def test_a_procedure_does_not_roll_back_past_an_error(self):
        with self.assertRaises(psycopg.errors.UniqueViolation):
            self.follower.execute(f"do $$ begin {PRELUDE} {DUPLICATE} rollback; end $$")

    def test_the_triggers_of_a_statement_fail_it(self):
        self.assert_same_on_both_nodes("update counted set v = v + 1")
        self.assert_same_on_both_nodes("update counted set v = least(v, 19) where k <= 20", "23505")

    def test_an_insert_is_a_mutex(self):
        for read in ["select sum(v) into r from counted where k < 2;", "select v into r from counted where k = 1;"]:
            with self.subTest(read):
                query = self.function(f"insert into items values (0, 1); {read} delete from items where k <> 1;")
                value = self.follower.execute(query).fetchone()[0]
                self.holder.execute("begin; insert into items values (0, 1)")
                waiting = self.start_waiting(query)
                self.holder.execute("update counted set v = v + 1000 where k = 1; delete from items where k = 0; commit")
                self.assertEqual(waiting.result(), (value + 1000,))

    def test_a_pending_lock_obeys_the_timeouts(self):
        query = self.function("insert into items values (0, 1);")
        self.holder.execute("begin; insert into items values (0, 1)")
        for setting, state in [("lock_timeout", "55P03"), ("statement_timeout", "57014")]:
            self.follower.execute(f"begin; insert into parents values (2); savepoint s; set local {setting} = 300")
            with self.assertRaises(psycopg.Error) as caught:
                self.follower.execute(query)
            self.assertEqual(caught.exception.sqlstate, state)
            self.follower.execute("rollback to s")
            self.assertEqual(self.follower.execute("select (select count(*) from items), count(*) from parents").fetchone(), (1, 2))
            self.follower.execute("rollback")

    def test_for_update_by_key_returns_the_latest_version(self):
        self.holder.execute("begin; update items set v = 5 where k = 1")
        self.follower.execute("begin; savepoint s")
        waiting = self.start_waiting("select v from items where k = 1 for update")
        self.holder.execute("commit")
        self.assertEqual(waiting.result(), (5,))
        # The rollback releases the lock, so the row that was kept must not be used.
        self.follower.execute("rollback to s")
        self.holder.execute("update items set v = 7 where k = 1")
        self.follower.execute("select from items where k = 1 for update")
        self.assertEqual(self.follower.execute("update items set v = v + 1 where k = 1 returning v").fetchone(), (8,))
        self.follower.execute("commit")

    def test_for_update_locks_no_row_that_fails_a_condition(self):
        self.follower.execute("begin; select from items where k = 1 and v > 0 for update")
        self.holder.execute("select from items where k = 1 for update nowait")
        self.follower.execute("rollback")
