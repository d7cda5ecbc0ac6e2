"""Ranges, exclusion constraints and deferrable keys in drivers, COPY, the row API, dumps and restores, and under concurrent writers.

Tests/Unit/SQLTests/Scripts has their statements, in ranges.sql and exclusion.sql.
"""

import base64
import collections
import concurrent.futures
import itertools
import random
import threading
import unittest

import psycopg
from psycopg import errors
from psycopg.types.multirange import Int4Multirange, Multirange
from psycopg.types.range import Int4Range, Int8Range, Range

import marks
import postgres
from client import NODES, Database, Problem
from test_restore import RestoreCase

LEVELS = "read committed", "repeatable read", "serializable"
NO_OVERLAP = "constraint no_overlap exclude using gist (room with =, during with &&)"
SCHEMA = f"""
    create extension btree_gist;
    create table bookings (k int primary key, room int, during int4range, seat int, {NO_OVERLAP},
      constraint one_each unique (room, seat) initially deferred)"""
BOOK = "insert into bookings values (%s, %s, %s, %s)"


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster))
        cls.sql.execute(SCHEMA)
        cls.table = cls.database.client.on("bookings")


class Constraints(Case):
    def setUp(self):
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.second, self.first = (self.enterContext(postgres.connect(self.cluster, node)) for node in (2, 3))
        self.sql.execute("delete from bookings")

    def blocked(self, *call):
        """Starts a call, and returns its future once it waits for a lock."""
        future = self.pool.submit(*call)
        self.database.wait(self.database.lock_waits, "the writer waits")
        return future

    def test_binary_forms(self):
        # psycopg sends a smaller bound as a smallint, which PostgreSQL rejects too.
        values = Range(70_000, None), Range(empty=True), Multirange([Range(None, 40_000, "()"), Range(50_000, 70_000)])
        query = "select %b::int4range, %b::int8range, %b::int4multirange"
        typed = [Int4Range(70_000, None), Int8Range(empty=True), Int4Multirange(values[2])]
        self.assertEqual(self.sql.execute(query, typed, binary=True).fetchone(), values)

    def test_copy_and_the_row_api_are_checked(self):
        def copy(last):
            with self.sql.cursor().copy("copy bookings from stdin") as stream:
                stream.write("".join(f"{n}\t1\t[{n},{n}]\t{n}\n" for n in range(150)) + last)

        self.assertRaises(errors.ExclusionViolation, copy, "900\t1\t[3,4)\t900\n")
        self.assertRaises(errors.UniqueViolation, copy, "900\t1\tempty\t3\n")
        copy("")
        self.assertRaisesRegex(Problem, "no_overlap", self.table.row, "PUT", 900, {"room": 1, "during": "(,1)"})
        self.assertRaisesRegex(Problem, "one_each", self.table.row, "PATCH", 1, {"seat": 2})
        self.table.row("PUT", 900, {"room": 1, "during": "(,-1]"})
        self.assertEqual(self.table.row("GET", 900).json["during"], "(,0)")

    def test_an_error_shows_the_other_row_only_to_a_reader(self):
        self.sql.execute("create role clerk; grant insert on bookings to clerk; insert into bookings values (1, 1, '[1,77)')")
        self.second.execute("set role clerk")
        for session in self.first, self.second:
            with self.assertRaises(errors.ExclusionViolation) as caught:
                session.execute(BOOK, [2, 1, "[2,3)", None])
            self.assertEqual("77" in str(caught.exception), session is self.first)

    def test_a_writer_waits_only_for_its_room(self):
        for room, level in enumerate(LEVELS):
            self.second.execute(f"begin isolation level {level}; select from pg_class limit 1")
            self.first.execute("begin")
            self.first.execute(BOOK, [room, room, "[1,5)", None])
            self.second.execute(BOOK, [10, 10, "[1,5)", None])
            waiter = self.blocked(self.second.execute, BOOK, [11, room, "[4,9)", None])
            self.first.execute("commit")
            self.assertRaises(errors.ExclusionViolation, waiter.result)
            self.second.execute("rollback")

    def test_a_check_does_not_move_or_invalidate_the_snapshot(self):
        self.first.execute("begin isolation level repeatable read; table bookings")
        self.second.execute("begin isolation level serializable; select from bookings where k = 9")
        self.sql.execute(BOOK, [1, 1, "[1,5)", 1])
        self.second.execute("insert into bookings values (2, 1, '[5,9)', 2); commit")
        self.first.execute(BOOK, [3, 1, "[0,1)", 3])
        self.assertEqual(self.first.execute("select k from bookings").fetchall(), [(3,)])
        self.assertRaises(errors.SerializationFailure, self.first.execute, BOOK + " on conflict on constraint no_overlap do nothing", [4, 1, "[2,3)", 4])

    def test_a_writer_waits_for_a_removal_without_holding_the_room(self):
        self.sql.execute(BOOK, [1, 1, "[1,5)", None])
        self.first.execute("begin; delete from bookings")
        waiter = self.blocked(self.second.execute, BOOK, [2, 1, "[1,5)", None])
        self.first.execute("insert into bookings values (3, 1, '[7,8)'); commit")
        self.assertEqual(waiter.result().rowcount, 1)

    def test_the_second_commit_of_a_deferred_key_fails(self):
        for key, session in enumerate([self.first, self.second]):
            session.execute(f"begin; insert into bookings values ({key}, 1, null, 7)")
        self.second.execute("commit")
        self.assertRaises(errors.UniqueViolation, self.first.execute, "commit")

    def test_a_new_constraint_sees_the_rows_of_open_transactions(self):
        self.sql.execute("create table live (r int4range); insert into live values ('[1,5)')")
        self.first.execute("begin; insert into live values ('[4,9)')")
        change = self.blocked(self.second.execute, "alter table live add exclude using gist (r with &&)")
        self.first.execute("commit")
        self.assertRaises(errors.ExclusionViolation, change.result)


@marks.full
class Faults(Case):
    ROOMS = 4

    def split(self):
        # The entries by which a GiST index finds conflicts start with 7E and a hash.
        for name, key in ("bookings", b"\x82\x01"), ("no_overlap", b"\x7e\x80"), ("one_each", b"\x81\x02"):
            stored, = (table for table in self.database.stored_tables() if table.endswith(f".{name}"))
            self.database.detach(stored)
            self.database.split(stored, 0, base64.urlsafe_b64encode(key).decode().rstrip("="))
            self.database.spread_leaders(stored)
            yield stored

    def book(self, level, node, key):
        """Writes near the other writers' rows. Without a level, it uses the row API."""
        start = key // 12 * 8 + random.randrange(8)
        row = {"room": random.randrange(self.ROOMS), "during": f"[{start},{start + 3})", "seat": key // 12 * 3 + random.randrange(3)}
        if level is None:
            return self.table.via(node).row("PUT", key, row)
        with postgres.connect(self.cluster, node) as session:
            session.execute(f"begin isolation level {level}")
            session.execute(BOOK, [key, *row.values()])
            session.execute("select pg_sleep(random() / 50); commit")

    def test_the_constraints_hold_while_leaders_are_killed(self):
        tables, keys, stop = list(self.split()), itertools.count(), threading.Event()
        committed, rejected = [], collections.defaultdict(set)

        def write(level):
            while not stop.wait(0.02):
                key = next(keys)
                try:
                    self.book(level, random.choice(NODES), key)
                    committed.append(key)
                except (psycopg.IntegrityError, psycopg.OperationalError, Problem, ConnectionError) as error:
                    for name in "no_overlap", "one_each":
                        if "violates" in str(error) and name in str(error):
                            rejected[name].add(key)

        def progress():
            goal = len(committed) + 25
            self.cluster.wait(lambda: len(committed) >= goal and len(rejected) == 2, "writers succeed and collide", 120)

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            writers = [pool.submit(write, level) for level in (*LEVELS, None) * 2]
            try:
                for table in tables:
                    progress()
                    leader = self.cluster.leader_of(table)
                    self.cluster.kill(leader)
                    progress()
                    self.cluster.start(leader)
                    self.cluster.wait_ready()
            finally:
                stop.set()
        for writer in writers:
            writer.result()

        with postgres.connect(self.cluster) as session:
            rows = session.execute("select k, room, during, seat from bookings").fetchall()
        slots = [(room, slot) for _, room, during, _ in rows for slot in range(during.lower, during.upper)]
        self.assertEqual(len(slots), len(set(slots)))
        self.assertEqual(len(rows), len({(room, seat) for _, room, _, seat in rows}))
        stored = {row[0] for row in rows}
        self.assertLessEqual(set(committed), stored)
        self.assertFalse(stored & set().union(*rejected.values()))


@marks.full
class RangeObjects(RestoreCase):
    def test_dumps_and_restores_keep_the_definitions(self):
        session = self.new_database("kept", SCHEMA + """;
            create function gap(time, time) returns float8 language sql immutable as 'select 1';
            create type hours as range (subtype = time, subtype_diff = gap, multirange_type_name = plan);
            create table shifts (n int primary key deferrable, h hours default hours('09:00', null), p plan default '{}',
              exclude using gist (h with &&) where (n > 0));
            create index on shifts using brin (n); insert into shifts values (1)""")
        definitions = self.definitions("kept")
        self.new_database("loaded", "\n".join(definitions))
        self.create()
        self.restore("--database kept --as restored")
        for name in "loaded", "restored":
            self.assertEqual(self.definitions(name), definitions)
        session.execute("drop table shifts; drop function gap cascade")
        self.restore("--database kept --table shifts")
        self.assertEqual(self.definitions("kept"), definitions)
        for database in session, self.connect("restored"):
            self.assertRaises(errors.ExclusionViolation, database.execute, "insert into shifts values (2, default, plan(hours(null, null, '()')))")
