"""Restarts all nodes and moves all leaders under clients that use psycopg's stock pool and never retry."""

import collections
import json
import subprocess
import threading
import unittest
from pathlib import Path

import psycopg

import postgres
import pypi
from client import NODES, Database, retrying

CLIENTS = 6
SCHEMA = """
    create table checking (id int primary key, balance int not null);
    create table savings (id int primary key, balance int not null);
    create table transfers (id serial primary key, name text not null unique);
    insert into checking select generate_series(0, 99), 0;
    insert into savings select generate_series(0, 99), 0"""


class RollingRestart(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.python = pypi.programs("sql") / "python"
        self.database = Database(self.addCleanup, {node: {"FILESTORED_CORES": "2"} for node in (1, 2)})
        self.cluster = self.database.cluster
        with postgres.connect(self.cluster) as connection:
            connection.execute(SCHEMA)
        (savings,) = (name for name in self.database.stored_tables() if name.endswith(".savings"))
        # Each transaction then has locks in two shards.
        self.database.detach(savings)
        self.shards = [self.database.shards(table)[0]["id"] for table in (savings, "sql.catalog")]
        self.results = []

    def all_hosts(self, first):
        ports = self.cluster.ports[first - 1:] + self.cluster.ports[:first - 1]
        settings = postgres.settings(self.cluster, host=",".join(["127.0.0.1"] * len(ports)), port=",".join(map(str, ports)))
        return psycopg.conninfo.make_conninfo(**settings)

    def collect(self, lines):
        for line in lines:
            self.results.append(json.loads(line))

    def wait_for_progress(self):
        start = len(self.results)
        self.cluster.wait(lambda: len({one["client"] for one in self.results[start:]}) == CLIENTS, "every client ends a transaction", 180)

    def test_no_transaction_fails(self):
        command = [self.python, Path(__file__).parent / "pooled_transfers.py", *map(self.all_hosts, NODES)]
        clients = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.addCleanup(clients.kill)
        reader = threading.Thread(target=self.collect, args=(clients.stdout,))
        reader.start()
        self.wait_for_progress()
        for node in NODES:
            for shard in (1, *self.shards):
                retrying(self.database.client.call, "POST", f"/v1/shards/{shard}/leader", {"to": f"n{node}"})
            self.wait_for_progress()
            self.cluster.stop(node)
            self.assertNotRegex(self.cluster.log_end(node, 1000), "still open|drain timed out")
            self.wait_for_progress()
            self.cluster.start(node)
            self.cluster.wait_ready()
        clients.stdin.close()
        self.assertEqual(clients.wait(180), 0)
        reader.join()

        self.assertEqual([one for one in self.results if "error" in one], [])
        ports = collections.defaultdict(set)
        for one in self.results:
            ports[one["client"]].add(one["port"])
        self.assertGreater(max(map(len, ports.values())), 1, "the pools have moved to other nodes")
        with postgres.connect(self.cluster) as connection:
            stored = [name for (name,) in connection.execute("select name from transfers")]
            totals = connection.execute("select (select -sum(balance) from checking), (select sum(balance) from savings)").fetchone()
        self.assertCountEqual(stored, [one["name"] for one in self.results])
        self.assertEqual(totals, (len(stored), len(stored)))
