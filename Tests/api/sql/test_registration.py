"""Tests how tables with typed storage are created, registered and dropped. test_conversion.py has their rewrites."""

import concurrent.futures
import unittest

import psycopg

import postgres
from client import A, B, C, CUTS, NODES, Database, Problem

COLUMNS = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}]
FIRST_IMPLICIT_OID = 0x7000_0000
STORAGE = {"fs-schema": "fs_storage"}

database = None


def setUpModule():
    global database
    database = Database(unittest.addModuleCleanup)


def create(client, name, **options):
    client.call("POST", "/v1/tables", {"name": name, "columns": COLUMNS, "primary_key": ["k"], **options})
    return client.on(name)


def drop(table):
    return table.call("DELETE", f"/v1/tables/{table.table}?confirm={table.table}")


class TypedStorage(unittest.TestCase):
    def setUp(self):
        self.sql = self.enterContext(postgres.connect(database.cluster, 2))

    def tearDown(self):
        for node, process in database.cluster.processes.items():
            self.assertIsNone(process.poll(), database.cluster.log_end(node))

    def rows(self, query):
        return self.sql.execute(query).fetchall()

    def described(self, pattern):
        """Counts the matching tables that have a descriptor."""
        return self.rows(f"select count(*) from pg_class where relname ~ '{pattern}' and relkind = 'r' and oid < {FIRST_IMPLICIT_OID}")[0][0]

    def code(self, call, *arguments):
        with self.assertRaises(Problem) as caught:
            call(*arguments)
        return caught.exception.code

    def test_a_table_without_a_descriptor_gets_one_in_the_background(self):
        """This test runs first, so the registration also creates the catalog."""
        for number in range(70):
            create(database.client.using(STORAGE), f"bare{number}", colocation="bare")
        table = database.client.on("bare0")
        etag = table.put(1, 1).headers["etag"]
        database.wait(lambda: self.described("^bare") == 70, "all tables are registered")
        table.using({"if-match": etag}).put(1, 2)

    def test_changes_register_a_table_on_demand(self):
        for number, change in enumerate(("create unique index on {} (v)", "begin; lock {0}; alter table {0} add unique (v); commit")):
            create(database.client.using(STORAGE), f"early{number}").put(1, 1)
            self.sql.execute(change.format(f"early{number}"))
            self.assertEqual(self.code(database.client.on(f"early{number}").put, 2, 1), "conflict")
            self.assertIn(f"early{number}", database.stored_tables())

    def test_concurrent_creations_of_a_name_have_one_winner(self):
        def attempt(number):
            try:
                create(database.client.via(NODES[number % 3]), f"raced{number // 3}")
                return "created"
            except Problem as problem:
                return problem.code

        with concurrent.futures.ThreadPoolExecutor(6) as threads:
            self.assertCountEqual(threads.map(attempt, range(12)), ["created", "table-exists", "table-exists"] * 4)
        self.assertEqual(self.described("^raced"), 4)

    def test_the_name_is_free_as_soon_as_a_drop_has_returned(self):
        for turn in range(6):
            table = create(database.client.via(NODES[turn % 3]), "again")
            self.assertEqual((self.described("^again$"), self.rows("table again")), (1, []))
            self.assertIn("again", database.stored_tables())
            table.put(1, turn)
            if turn % 2:
                self.sql.execute("drop table again")
            else:
                drop(table)
        self.assertEqual(self.code(drop, table), "table-not-found")

    def test_an_old_snapshot_does_not_read_a_new_table_with_the_same_name(self):
        table = create(database.client, "reborn")
        table.put(1, 1)
        self.sql.execute("begin isolation level repeatable read")
        self.assertEqual(self.rows("table reborn"), [(1, 1)])
        drop(table)
        create(database.client.via(2), "reborn")
        self.assertRaises(psycopg.errors.SerializationFailure, self.rows, "table reborn")
        self.sql.execute("rollback")

    def test_privileges_on_a_new_table_do_not_open_the_indexes_of_its_predecessor(self):
        table = create(database.client, "secret")
        table.put(1, 7)
        self.sql.execute("""
            create role heir; create index on secret (v);
            create function peek(n int) returns bigint stable language plpgsql
            as 'begin if n < 3000 then return 0; end if; return (select v from secret where v = 7); end'""")
        repeatable, cursor = (self.enterContext(postgres.connect(database.cluster, 2)) for _ in range(2))
        for session in (repeatable, cursor):
            session.execute("set role heir; set enable_seqscan = off")
        repeatable.execute("begin isolation level repeatable read; select count(*) from pg_class")
        cursor.execute("begin; declare late cursor for select peek(g) from generate_series(1, 3000) g; fetch late")
        drop(table)
        create(database.client, "secret")
        self.sql.execute("grant select on secret to heir")
        self.assertRaises(psycopg.errors.SerializationFailure, repeatable.execute, "select v from secret where v = 7")
        self.assertRaises(psycopg.errors.SerializationFailure, cursor.execute, "fetch all late")

    def test_privileges_on_a_dropped_table_do_not_open_its_successor(self):
        table = create(database.client, "reused")
        table.put(1, 1)
        self.sql.execute("create role former login; grant select on reused to former")
        former = database.client.using({"authorization": f"Bearer {database.cluster.make_token('former')}"}).on("reused")
        self.assertEqual([former.via(node).get(1) for node in NODES], [1] * 3)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            dropping = pool.submit(self.sql.execute, "drop table reused")
            while "reused" in database.stored_tables() and not dropping.done():
                pass
            create(database.client, "reused").put(1, 2)
            self.assertEqual([self.code(former.via(node).get, 1) for node in NODES], ["forbidden"] * 3)
            dropping.result()

    def test_checks_and_copies_concern_the_stored_values(self):
        columns = [COLUMNS[0], {"name": "n", "type": "decimal"}, {"name": "t", "type": "text", "nullable": True}]
        table = create(database.client, "prices", columns=columns)
        self.sql.execute("alter table prices add check (scale(n) = 2); insert into prices values (1, 1.250)")
        for rows in ("values (2, 1.50)", "select g, case g when 2900 then 1.50 else 1.25 end from generate_series(2, 3000) g"):
            self.assertRaises(psycopg.errors.CheckViolation, self.sql.execute, f"insert into prices {rows}")
        table.call("PATCH", "/v1/tables/prices/rows/1", {"t": "a\0b"})
        with self.assertRaises(psycopg.errors.CharacterNotInRepertoire), self.sql.cursor().copy("copy prices to stdout") as copy:
            list(copy)

    def test_a_table_with_the_old_name_of_another_gets_the_same_types(self):
        columns = [COLUMNS[0], {"name": "v", "type": "json", "nullable": True, "default": "none"}]
        for name in ("first_notes", "second_notes"):
            create(database.client, "notes", columns=columns)
            self.sql.execute(f"insert into notes values (1); alter table notes rename to {name}")
            self.assertEqual(self.rows(f"select pg_typeof(v)::text, v from {name}"), [("json", "none")])

    def test_drops_are_transactional(self):
        table = database.create("swapped", CUTS)
        table.write({A: 1, C: 1})
        self.sql.execute("begin; drop table swapped; rollback; begin; savepoint s; drop table swapped; rollback to s; commit")
        table.put(B, 1)
        self.sql.execute("create view sums as select sum(v) from swapped")
        self.assertEqual((self.code(drop, table), self.rows("table sums")), ("conflict", [(3,)]))
        self.sql.execute("""
            begin; update swapped set v = 2; drop table swapped cascade;
            create table swapped (k bigint primary key, v bigint); insert into swapped values (7, 7); commit""")
        self.assertEqual([dict(table.via(node).scan()) for node in NODES], [{7: 7}] * 3)
        self.assertNotIn("swapped", database.stored_tables())

    def test_privileges_stay_with_a_renamed_table(self):
        self.sql.execute("create role ann login; create role bob login; grant create on schema public to ann, bob")
        ann, bob = (database.client.using({"authorization": f"Bearer {database.cluster.make_token(name)}"}) for name in ("ann", "bob"))
        create(ann, "mine").put(1, 1)
        ann.call("PATCH", "/v1/tables/mine", {"changes": [{"op": "rename", "to": "hers"}]})
        create(bob, "mine", partition="hash", shards=2).put(1, 2)
        self.assertEqual(bob.call("GET", "/v1/tables/mine").json["partition"], "hash")
        self.assertEqual((ann.on("hers").get(1), bob.on("mine").get(1)), (1, 2))
        for table in (ann.on("mine"), bob.on("hers")):
            self.assertEqual([self.code(table.get, 1), self.code(table.put, 1, 0), self.code(drop, table)], ["forbidden"] * 3)
        self.assertEqual(self.rows("select tableowner from pg_tables where tablename in ('hers', 'mine') order by tablename"), [("ann",), ("bob",)])
        drop(ann.on("hers"))
        self.assertEqual(bob.on("mine").get(1), 2)

    def test_indexes_and_truncation_work_across_shards(self):
        table = create(database.client, "spread", partition="hash", shards=3)
        self.sql.execute("insert into spread select g, g % 100 from generate_series(0, 199) g; create index on spread (v)")
        self.sql.execute("create unique index concurrently on spread (v, k)")
        self.sql.execute("set enable_seqscan = off")
        table.put(5000, 7)
        self.assertEqual(self.rows("select count(*), max(k) from spread where v between 7 and 8"), [(5, 5000)])
        self.sql.execute("begin isolation level repeatable read; select 1")
        table.put(5001, 7)
        self.assertRaises(psycopg.errors.SerializationFailure, self.sql.execute, "truncate spread; commit")
        self.sql.execute("rollback; truncate spread")
        table.put(7, 7)
        self.assertEqual((self.rows("select k from spread where v = 7"), dict(table.scan())), ([(7,)], {7: 7}))
        self.assertIn("spread", database.stored_tables())
