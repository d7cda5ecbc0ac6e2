"""Tests colocated tables, and lookups in several tables."""

import json
import subprocess

from client import NODES, Database, TransactionCase, retrying
from cluster import FSCLUSTER


class Colocation(TransactionCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster

    def setUp(self):
        name = self.id().rsplit(".", 1)[1][5:40]
        self.orders, self.items = (self.database.create(f"{name}_{table}", colocation=name) for table in ("orders", "items"))

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True)

    def both(self, client, *keys):
        lookups = [{"table": table.table, "keys": keys, "columns": ["v"]} for table in (self.orders, self.items)]
        results = client.call("POST", "/v1/lookup", {"lookups": lookups}).json["results"]
        return [[row and row["v"] for row in result["rows"]] for result in results]

    def test_a_transaction_in_one_group_commits_in_one_phase(self):
        (first,), (second,) = (self.database.shards(table.table) for table in (self.orders, self.items))
        self.assertEqual((first["id"], first["colocation"]), (second["id"], second["colocation"]))
        before = self.database.metrics("two_phase_commits_total")
        transaction = self.orders.via(2).begin()
        transaction.put(1, 10)
        transaction.on(self.items.table).put(1, 11)
        self.assertEqual(self.both(transaction, 1, 2), [[10, None], [11, None]])
        self.assertEqual(self.both(self.orders, 1), [[None], [None]])
        transaction.commit()
        for node in NODES:
            self.assertEqual(self.both(self.orders.via(node), 1), [[10], [11]])
        self.assertEqual(self.database.metrics("two_phase_commits_total"), before)

    def test_fscluster_detaches_a_table(self):
        self.orders.batch(self.orders.operation("put", 1, row={"v": 10}), self.items.operation("put", 1, row={"v": 11}))
        self.assertIn("shared by group", self.fscluster("shards", self.orders.table).stdout)
        done = self.fscluster("detach", self.orders.table, "--json")
        self.assertEqual((done.returncode, json.loads(done.stdout)["kind"]), (0, "detach"), done.stderr)
        self.assertNotIn("colocation", self.database.shards(self.orders.table)[0])
        self.assertEqual(retrying(self.both, self.orders.via(3), 1), [[10], [11]])
        self.assertIn("already has a shard of its own", self.fscluster("detach", self.orders.table).stderr)

    def test_invalid_lookups_in_several_tables_are_rejected(self):
        one = {"table": self.orders.table, "keys": [1]}
        for body in ({"lookups": []}, {"lookups": [one] * 65}, {"lookups": one}, {"lookups": [one], "table": "t"}):
            self.fails("invalid-argument", self.orders.call, "POST", "/v1/lookup", body)
        self.fails("invalid-json", self.orders.call, "POST", "/v1/lookup", b'{"lookups":[{"table"')
        missing = self.fails("table-not-found", self.orders.call, "POST", "/v1/lookup", {"lookups": [one, {**one, "table": "absent"}]})
        self.assertIn("absent", str(missing))
        self.fails("invalid-argument", self.both, self.orders.using({"fs-read": "follower"}), 1)
