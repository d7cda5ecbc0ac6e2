"""Random changes of a table's layout, between which a client repeats all its idempotent writes and ends its leases.

No retry may take effect. The end of a lease must delete the attached rows, and no row that a later write has detached.
"""

import itertools
import random
import re
import unittest
import uuid

from psycopg import errors

import marks
import postgres
import seeds
from client import Database

COLUMNS = "k int default 1, id serial, v bigint, primary key (k, id)"
SHAPES = {
    "plain": "create table {t} ({columns})",
    "hash": "create table {t} ({columns}) partition by hash (k); create table {t}_a partition of {t} for values with (modulus 1, remainder 0)",
    "range": "create table {t} ({columns}) partition by range (k); create table {t}_a partition of {t} default",
}
# The values of `k`. Each has a row with the `id` 0.
TENANTS = range(1, 4)
# The rows of a lease, by what happens to them before or after an event. Each write keeps the values, and a deleted row is inserted again.
ROWS = ("attached", "written before", "written after", "deleted before")
PROGRAMS = 8
EVENTS = 6


class Program:
    def __init__(self, case, name, shape, seed=0):
        self.case = case
        self.name = name
        self.shape = shape
        self.random = random.Random(seed)
        self.client = case.database.client.via(2)
        self.transcript = []
        # A write cannot name a generated partition.
        self.has_own_partitions = shape != "plain"
        self.is_attached = False
        self.isolated = []
        self.ids = itertools.count(-1, -1)
        # Each has the OID of the named table, the request, and the body of its response.
        self.writes = []
        self.run(SHAPES[shape].format(t=name, columns=COLUMNS))
        self.run(f"insert into {name} values {', '.join(f'({k}, 0, 0)' for k in TENANTS)}")

    def run(self, statement):
        self.transcript.append(statement)
        return self.case.admin.execute(statement)

    def query(self, text):
        return self.case.admin.execute(text).fetchall()

    def expect(self, found, expected):
        self.case.assertEqual(found, expected, "\n".join(["", *self.transcript]))

    def leaf(self, k):
        return self.query(f"select tableoid::regclass::text from {self.name} where (k, id) = ({k}, 0)")[0][0]

    # Each event returns its statement.

    def rewrite(self):
        return f"call fs_rewrite('{self.name}{'_parent' * self.is_attached}')"

    def widen(self):
        return f"call fs_rewrite('{self.name}', 'alter id type bigint')"

    def distribute(self):
        self.shape = "hash"
        return f"call fs_distribute('{{{self.name}:k}}', groups => 2)"

    def undistribute(self):
        self.shape, self.has_own_partitions, self.isolated = "plain", False, []
        return f"call fs_undistribute('{{{self.name}}}')"

    def split(self):
        bounds = self.query(f"select pg_get_expr(relpartbound, oid) from pg_class join pg_inherits on oid = inhrelid where inhparent = '{self.name}'::regclass")
        modulus, remainder = re.findall(r"\d+", self.random.choice(sorted(bounds))[0])
        return f"call fs_split_group('{self.name}', {remainder}, {modulus})"

    def isolate(self):
        self.isolated.append(self.random.choice([k for k in TENANTS if k not in self.isolated]))
        return f"call fs_isolate('{self.name}', '{self.isolated[-1]}')"

    def attach(self):
        self.is_attached = True
        parent = f"{self.name}_parent"
        return f"create table {parent} (like {self.name} including all) partition by range (k); alter table {parent} attach partition {self.name} default"

    def detach(self):
        self.is_attached = False
        return f"alter table {self.name}_parent detach partition {self.name}; drop table {self.name}_parent"

    def possible_events(self):
        if self.is_attached:
            return [self.rewrite, self.detach]
        by_shape = {"plain": [self.distribute], "range": [], "hash": [self.undistribute, self.split, self.split]}
        isolations = [self.isolate] * 2 if self.shape == "hash" and len(self.isolated) < len(TENANTS) else []
        return [self.rewrite, self.widen, self.attach] + by_shape[self.shape] + isolations

    def send(self, table, key, path, body):
        return self.client.using({"idempotency-key": key}).call("POST", f"/v1/tables/{table}/rows{path}", body).body

    def write(self):
        requests = []
        for k in TENANTS:
            for table in [self.name] + [self.leaf(k)] * self.has_own_partitions:
                requests += [(table, f"/{k},0/increment", {"v": 1}), (table, "", {"k": k, "v": 1})]
        # The idempotency key decides where these are recorded.
        requests += [(self.name, "", {"v": 1})] * 6
        for table, path, body in requests:
            request = (table, str(uuid.uuid4()), path, body)
            self.writes.append((self.query(f"select '{table}'::regclass::oid")[0][0], request, self.send(*request)))

    def check_retries(self):
        existing = {oid for oid, in self.query(f"select oid from pg_class where relname ~ '^{self.name}'")}
        for oid, request, response in self.writes:
            if oid in existing:
                self.expect((request, self.send(*request)), (request, response))
        self.expect(self.query(f"select sum(v) from {self.name}"), [(len(self.writes),)])

    def attach_rows(self, names_partition):
        """Returns a lease, and the key of each of its `ROWS`."""
        k = self.random.choice(TENANTS)
        table = self.client.on(self.leaf(k) if names_partition else self.name)
        lease = table.call("POST", "/v1/leases", {"ttl": "1h"}).json["id"]
        keys = {row: f"{k},{next(self.ids)}" for row in ROWS}
        for key in keys.values():
            table.using({"fs-lease": lease}).put(key, 0)
        table.put(keys["written before"], 0)
        table.delete(keys["deleted before"])
        self.transcript.append(f"-- Lease {lease} has a row in {table.table} with k = {k}.")
        return lease, keys

    def end(self, lease, keys):
        for row in ("written after", "deleted before"):
            self.client.on(self.name).put(keys[row], 0)
        self.client.call("DELETE", f"/v1/leases/{lease}")
        self.expect([row for row in ROWS if self.client.on(self.name).get(keys[row]) is None], ["attached"])

    def perform(self, event, names_partition=False):
        """With `names_partition`, the rows are attached under the name of their partition."""
        self.write()
        attachment = self.attach_rows(names_partition)
        statement = event()
        try:
            self.run(statement)
        except errors.ObjectInUse:
            self.expect(event == self.widen or names_partition and event in (self.undistribute, self.split, self.isolate), True)
            self.end(*attachment)
            self.run(statement)
        else:
            self.end(*attachment)
        self.check_retries()


class RetriesAcrossLayouts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.admin = cls.enterClassContext(postgres.connect(cls.database.cluster, prepare_threshold=None))

    def test_partitions_that_were_created_by_hand_are_replaced(self):
        program = Program(self, "by_hand", "hash")
        program.perform(program.split)
        program.perform(program.undistribute, names_partition=True)

    @marks.full
    def test_records_that_are_not_in_a_leaf_of_the_root(self):
        for number, (shape, *events) in enumerate([("range", "widen"), ("hash", "isolate", "split"), ("plain", "rewrite", "attach", "rewrite", "detach")]):
            with self.subTest(shape):
                program = Program(self, f"listed{number}", shape)
                for event in events:
                    program.perform(getattr(program, event))

    @marks.full
    def test_random_changes_of_layout(self):
        for seed in seeds.seeds(0, PROGRAMS):
            with self.subTest(seed=seed):
                program = Program(self, f"random{seed}x", sorted(SHAPES)[seed % len(SHAPES)], seed)
                try:
                    for _ in range(EVENTS):
                        program.perform(program.random.choice(program.possible_events()), program.has_own_partitions and program.random.random() < 0.5)
                finally:
                    # A split would also divide the tables of earlier programs.
                    program.run(f"drop table if exists {program.name}_parent, {program.name}")
