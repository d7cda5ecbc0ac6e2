"""Once a transaction has ended for its client, none of its locks is visible, although the shards may still be resolving its intents.

The cases are drawn from everything that changes how locks and writes are stored: the statement, its size, the table's layout, the way in
which the transaction ends, and the node.
"""

import random
import unittest

import psycopg

import marks
import postgres
import seeds
from client import Database, retrying

SEED = seeds.seed(1)
CASES = 24

# A few rows stay in the coordinator's buffer. More become intents or runs, and beyond 25,000 the locks are stored too.
SIZES = (3, 600, 9_000, 26_000)
LOAD = "insert into {table} select g, repeat('x', 150) from generate_series({first}, {last}) g"
WRITES = {
    "load": LOAD,
    "update": "update {table} set v = v || 'y'",
    "lock": "select count(*) from (select from {table} for update) locked",
    "delete": "delete from {table} where k % 2 = 0",
}
LAYOUTS = {
    "plain": [],
    "indexed": ["create index on {table} (v, k)"],
    "distributed": ["call fs_distribute('{{{table}:k}}', groups => 2)"],
}
ENDINGS = ("commit", "rollback", "select 1 / 0; rollback")
# Each returns the highest odd key, whose intent is among the last to be resolved.
PROBES = (
    "select k from {table} where k % 2 = 1 order by k desc limit 1 for update skip locked",
    "select k from {table} where k = {key} for update nowait",
    "select k from {table} where k = {key} for key share nowait",
    "select k from {table} where k in ({key}, -1) for share skip locked",
)


class EndedTransactions(unittest.TestCase):
    def setUp(self):
        self.database = database = Database(self.addCleanup)
        with postgres.connect(database.cluster) as session:
            session.execute("create table anchor (k int primary key)")
        retrying(database.client.call, "POST", f"/v1/shards/{database.shards('anchor')[0]['id']}/leader", {"to": "n1"})

    def test_the_rows_of_a_committed_load_are_not_skipped(self):
        with postgres.connect(self.database.cluster) as session:
            self.run_case(session, "t", size=9_000, write="load", layout="plain", ending="commit", probe=PROBES[0])

    @marks.full
    def test_a_lock_that_does_not_wait_ignores_them(self):
        generator = random.Random(SEED)
        for number in range(CASES):
            case = {
                "size": generator.choice(SIZES), "write": generator.choice(list(WRITES)), "layout": generator.choice(list(LAYOUTS)),
                "ending": generator.choice(ENDINGS), "probe": generator.choice(PROBES), "node": generator.choice((1, 2))}
            with self.subTest(seed=SEED, number=number, **case), postgres.connect(self.database.cluster, node=case.pop("node")) as session:
                self.run_case(session, f"t{number}", **case)

    def run_case(self, session, table, size, write, layout, ending, probe):
        session.execute(f"create table {table} (k int primary key, v text)")
        for statement in LAYOUTS[layout]:
            session.execute(statement.format(table=table))
        # A load adds the second half of the rows.
        loaded = size // 2 if write == "load" else size
        session.execute(LOAD.format(table=table, first=1, last=loaded))
        session.execute("begin")
        session.execute(WRITES[write].format(table=table, first=loaded + 1, last=size))
        for statement in ending.split("; "):
            try:
                session.execute(statement)
            except psycopg.errors.DivisionByZero:
                pass
        last = size if ending == "commit" else loaded
        key = last if last % 2 == 1 else last - 1
        self.assertEqual(session.execute(probe.format(table=table, key=key)).fetchall(), [(key,)])
        session.execute(f"drop table {table}")
