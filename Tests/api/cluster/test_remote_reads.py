"""Reads of many ranges and long scans on split tables, and batches of a sequence's values (Docs/Decisions/0193 and 0194)."""

import unittest
from concurrent.futures import ThreadPoolExecutor

import marks
import postgres
from client import Database

ROWS, TAGS = 12_000, 400
LEVELS = "read committed", "repeatable read", "serializable"


class RemoteReads(unittest.TestCase):
    """`items` and its index have three shards each, and every node leads one of them."""

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.enterClassContext(postgres.connect(cls.cluster)).execute(f"""
            create table items (k int primary key, tag int, v int);
            create index items_tag on items (tag);
            insert into items select g, g % {TAGS}, g * 7 % 1000 from generate_series(1, {ROWS}) g;
            create table log (id bigserial primary key, k int);
            create table tracked (k int primary key);
            create function note() returns trigger language plpgsql as $$ begin insert into log (k) values (new.k); return null; end $$;
            create trigger note after insert on tracked for each row execute function note();
            analyze""")
        for table, cuts in ("items", [4000, 8000]), ("items_tag", [100, 300]):
            cls.database.detach(table)
            for position, cut in enumerate(cuts):
                cls.database.split(table, position, cut)
            cls.database.spread_leaders(table)
        cls.rows = [(k, k % TAGS, k * 7 % 1000) for k in range(1, ROWS + 1)]

    def connect(self, node):
        connection = self.enterContext(postgres.connect(self.cluster, node=node))
        connection.execute("set enable_result_cache = off")
        return connection

    def check_reads(self, connection, rows):
        tags = list(range(0, TAGS, 7))
        wanted = sorted((tag, k) for k, tag, _ in rows if tag in tags)
        in_list = f"select tag, k from items where tag in ({', '.join(map(str, tags))}) order by "
        self.assertEqual(connection.execute(in_list + "tag, k").fetchall(), wanted)
        self.assertEqual(connection.execute(in_list + "tag desc, k desc limit 700").fetchall(), wanted[::-1][:700])
        self.assertEqual(connection.execute("select k, v from items order by k").fetchall(), [(k, v) for k, _, v in rows])
        self.assertEqual(connection.execute("select k from items where v > 100 order by v, k").fetchall(),
                         [(k,) for v, k in sorted((v, k) for k, _, v in rows if v > 100)])

    def test_every_node_reads_the_same_rows_at_every_level(self):
        for node, level in zip((1, 2, 3), LEVELS):
            with self.subTest(level):
                connection = self.connect(node)
                connection.execute(f"begin isolation level {level}")
                connection.execute("set local enable_seqscan = off")
                self.check_reads(connection, self.rows)
                connection.execute("delete from items where k % 50 = 0")
                connection.execute(f"insert into items values ({ROWS + 1}, 7, 500)")
                self.check_reads(connection, [row for row in self.rows if row[0] % 50] + [(ROWS + 1, 7, 500)])
                connection.execute("rollback")

    @marks.observes("plans", "execution")
    def test_a_limit_keeps_a_scan_from_reading_ahead(self):
        def blocks(query):
            plan = connection.execute(f"explain (analyze, buffers, format json) {query}").fetchone()[0][0]["Plan"]
            return plan["Shared Hit Blocks"]

        connection = self.connect(2)
        self.assertLess(4 * blocks("select k, v from items limit 1000"), blocks("select k, v from items"))

    def test_triggers_leave_no_gaps_alone_and_repeat_no_value_together(self):
        connections = [self.connect(node) for node in (1, 2, 3)]
        for number in range(6):
            connections[number % 3].execute(f"insert into tracked select generate_series({10 * number + 1}, {10 * number + 10})")
        self.assertEqual(connections[0].execute("select id, k from log order by id").fetchall(), [(k, k) for k in range(1, 61)])

        def insert(position):
            for first in range(1000 * (position + 1), 1000 * (position + 1) + 140, 7):
                connections[position].execute(f"insert into tracked select generate_series({first}, {first + 6})")

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(insert, range(3)))
        for position in range(1, 4):
            keys = connections[0].execute(f"select k from log where k / 1000 = {position} order by id").fetchall()
            self.assertEqual(keys, [(k,) for k in range(1000 * position, 1000 * position + 140)])
