"""Tests that a shard continues after a recovery that elects a former member."""

import os
import subprocess
import unittest

import marks
from client import Client, Connections, retrying
from cluster import FSCLUSTER, Cluster, free_ports

NODES = (1, 2, 3, 4)
COLUMNS = [{"name": "k", "type": "int64"}, {"name": "v", "type": "text"}]
# The log then has a cap of 64 MiB, and segments of 4 MiB.
SETTINGS = {"FILESTORED_BALANCE": "off", "FILESTORED_DISK_LIMIT": "256MiB", "FILESTORED_HISTORY_RETENTION": "1s"}


@marks.full
class Donation(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster("donation", free_ports(len(NODES)))
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings = dict.fromkeys(NODES, SETTINGS)
        self.cluster.start(*NODES)
        self.cluster.wait_ready(*NODES)
        connections = Connections(self.cluster)
        self.addCleanup(connections.close)
        self.client = Client(connections, table="t")
        self.create("filler", replicas=9)

    def fscluster(self, *arguments):
        done = subprocess.run([FSCLUSTER, *map(str, arguments), "--directory", self.cluster.path], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    def create(self, name, replicas):
        """Returns the table's shard and the numbers of its nodes. The first of them leads it and the system shard."""
        self.client.call("POST", "/v1/tables", {"name": name, "columns": COLUMNS, "primary_key": ["k"], "replicas": replicas})
        (shard,) = retrying(self.client.call, "GET", f"/v1/shards?table={name}").json["shards"]
        nodes = [int(replica["node"][1:]) for replica in shard["replicas"]]
        for led in (1, shard["id"]):
            retrying(self.client.call, "POST", f"/v1/shards/{led}/leader", {"to": f"n{nodes[0]}"})
        return shard["id"], nodes

    def overrun_log(self, node):
        """Writes more than the cap of the log. With one node down, every other node has to accept it."""
        filler = self.client.via(node).on("filler")
        for _ in range(160):
            retrying(filler.put, 1, "x" * 500_000)

    def test_a_recovery_takes_the_rows_of_a_lagging_survivor(self):
        shard, (lost, former, lagging) = self.create("t", replicas=3)
        (spare,) = set(NODES) - {lost, former, lagging}
        retrying(self.client.put, 1, "kept")
        # A leader has applied every acknowledged write before it serves a read.
        retrying(self.client.call, "POST", f"/v1/shards/{shard}/leader", {"to": f"n{lagging}"})
        retrying(self.client.get, 1)
        self.cluster.stop(lagging)
        retrying(self.client.via(lost).put, 2, "lost")
        self.fscluster("move", shard, "--from", f"n{former}", "--to", f"n{spare}")
        self.overrun_log(lost)
        self.cluster.kill(lost, spare, former)
        self.cluster.start(former, lagging)

        def responding():
            return sum(node["state"] == "up" for node in retrying(self.client.via(former).call, "GET", "/v1/nodes").json["nodes"])

        self.cluster.wait(lambda: responding() == 2, "the survivors are linked")
        self.fscluster("recover", "--lost", f"n{lost},n{spare}", "--yes")
        client = self.client.via(lagging)
        retrying(client.put, 3, "new")
        for leader in (former, lagging):
            retrying(client.call, "POST", f"/v1/shards/{shard}/leader", {"to": f"n{leader}"})
            self.assertEqual([retrying(client.get, key) for key in (1, 2, 3)], ["kept", None, "new"])
