"""Tests concurrent index builds beside writers, and the OIDs that a session keeps (Docs/Decisions/0184)."""

import concurrent.futures
import itertools
import random
import unittest

import marks
import postgres
from client import Database

ROWS = 3000

database = None


def setUpModule():
    global database
    database = Database(unittest.addModuleCleanup)


class IndexBuilds(unittest.TestCase):
    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.builder, self.writer = (self.enterContext(postgres.connect(database.cluster, node)) for node in (1, 2))

    def create(self, table):
        self.builder.execute(f"create table {table} (id integer primary key, v integer)")
        self.builder.execute(f"insert into {table} select g, g from generate_series(1, {ROWS}) g")

    def check_index(self, table, key):
        expected = self.writer.execute(f"select id, v from {table} order by v + 0").fetchall()
        self.writer.execute("set enable_seqscan = off")
        query = f"select id, v from {table} where {key} > 0 order by {key}"
        self.assertIn(f"{table}_by_v", str(self.writer.execute("explain " + query).fetchall()))
        self.assertEqual(self.writer.execute(query).fetchall(), expected)

    @marks.observes("plans")
    def test_a_row_that_changes_after_a_step_has_read_it_gets_only_its_new_entry(self):
        self.create("held")
        self.builder.execute("""create function gate(v integer) returns integer immutable language plpgsql set lock_timeout = 0 as $$
            begin
              if v = 100 then perform pg_advisory_lock(1), pg_advisory_unlock(1); end if;
              return v;
            end $$""")
        self.writer.execute("select pg_advisory_lock(1)")
        build = self.threads.submit(self.builder.execute, "create index concurrently held_by_v on held (gate(v))")
        waits = "select 1 from pg_locks where locktype = 'advisory' and not granted"
        database.wait(lambda: self.writer.execute(waits).fetchall(), "the build waits")
        self.writer.execute("update held set v = 5000 where id = 50")
        self.writer.execute("select pg_advisory_unlock(1)")
        build.result()
        self.check_index("held", "gate(v)")

    @marks.observes("plans")
    def test_writers_continue_during_a_build(self):
        choice = random.Random(1)
        for table, kind in ("plain", "index"), ("keyed", "unique index"):
            self.create(table)
            build = self.threads.submit(self.builder.execute, f"create {kind} concurrently {table}_by_v on {table} (v)")
            value = ROWS
            while not build.done():
                value += 1
                with self.writer.transaction():
                    self.writer.execute(f"delete from {table} where id = {choice.randrange(ROWS)}")
                    self.writer.execute(f"insert into {table} values ({choice.randrange(ROWS)}, {value}) "
                                        "on conflict (id) do update set v = excluded.v")
            build.result()
            self.check_index(table, "v")

    @marks.observes("plans")
    def test_writers_continue_during_a_build_on_a_distributed_table(self):
        self.create("spread")
        self.builder.execute("call fs_distribute('{spread:id}', groups => 3)")
        self.builder.execute("""create function gated(v integer) returns integer immutable language plpgsql set lock_timeout = 0 as $$
            begin
              if v = current_setting('test.gate', true)::integer then perform pg_advisory_lock(2), pg_advisory_unlock(2); end if;
              return v;
            end $$""")
        # The build stops in the second of the partitions, so that one has been filled, and one has not been begun.
        leaves = self.builder.execute("select array_agg(id order by id) from spread group by tableoid order by tableoid").fetchall()
        self.builder.execute(f"set test.gate = {leaves[1][0][50]}")
        expected = {key: key for key in range(1, ROWS + 1)}
        values = itertools.count(2 * ROWS)

        def move(old, new):
            value = next(values)
            with self.writer.transaction():
                self.writer.execute(f"delete from spread where id = {new}")
                moved = self.writer.execute(f"update spread set id = {new}, v = {value} where id = {old}").rowcount
                self.writer.execute(f"insert into spread values ({old}, {value + 10**6})")
            expected.pop(new, None)
            expected.update({new: value} if moved else {})
            expected[old] = value + 10**6

        self.writer.execute("select pg_advisory_lock(2)")
        build = self.threads.submit(self.builder.execute, "create index concurrently spread_by_v on spread (gated(v))")
        waits = "select 1 from pg_locks where locktype = 'advisory' and not granted"
        database.wait(lambda: self.writer.execute(waits).fetchall(), "the build waits")
        for position, ((source,), (target,)) in enumerate(itertools.product(leaves, repeat=2)):
            move(source[position], target[20 + position])
        self.writer.execute("select pg_advisory_unlock(2)")
        choice = random.Random(1)
        while not build.done():
            move(*choice.sample(range(1, ROWS), 2))
        build.result()
        self.writer.execute("set enable_seqscan = off")
        query = "select id, v from spread where gated(v) > 0"
        self.assertEqual(str(self.writer.execute("explain " + query).fetchall()).count("gated_idx"), len(leaves))
        self.assertTrue(sorted(self.writer.execute(query).fetchall()) == sorted(expected.items()))

    def test_a_session_uses_its_remaining_oids_unless_another_has_taken_some(self):
        oids = []
        for number, session in enumerate([self.builder, self.builder, self.writer, self.builder]):
            session.execute(f"create schema s{number}")
            oids.append(session.execute(f"select 's{number}'::regnamespace::oid").fetchone()[0])
        self.assertEqual(oids[1], oids[0] + 1)
        self.assertEqual(oids, sorted(set(oids)))
