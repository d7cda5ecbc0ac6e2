"""Tests `fscluster recover` and the accuracy of its report after two of three nodes are permanently lost under
writes.
"""

import json
import os
import subprocess
import unittest

from cluster import FSCLUSTER, Cluster, retry
from ledger import Ledger


class Recovery(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = Cluster("recovery")
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.start()
        cluster.wait_ready()
        table = {"name": "t", "columns": [{"name": "k", "type": "text"}, {"name": "r", "type": "int64"}], "primary_key": ["k"]}
        self.assertEqual(cluster.call("POST", "/v1/tables", table).status, 201)

    def recover(self, code, *arguments):
        """A survivor rejects the command until it has noticed that its leaders are gone."""
        command = [FSCLUSTER, "recover", "--directory", self.cluster.path, *arguments]

        def attempt():
            done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
            return "was just in contact" not in done.stderr and done

        done = retry("see the survivors lose their leaders", attempt)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def test_the_lost_writes_match_the_report(self):
        cluster = self.cluster
        self.assertIn("all shards have a quorum", self.recover(2, "--lost", "n1,n2", "--yes").stderr)
        self.assertEqual(cluster.call("POST", "/v1/sql", {"statement": "create table orders (k int)"}, node=3).status, 200)
        with Ledger(cluster, (1, 2)) as ledger:
            ledger.wait_for(30, 30)
            cluster.kill(3)
            ledger.wait_for(15, 30)
            cluster.kill(1, 2)
        cluster.start(3)
        plan = self.recover(0, "--plan").stdout
        self.assertIn("lost: n1, n2", plan)
        self.assertIn("(tables of filestore)", plan)
        self.assertNotIn("fs_shared", plan)
        for unconfirmed in ((), ("--yes",), ("--lost", "n1", "--yes")):
            self.recover(2, *unconfirmed)
        report = json.loads(self.recover(0, "--lost", "n1,n2", "--yes", "--json").stdout)
        self.check_report(report, ledger)

        written = cluster.call("PUT", "/v1/tables/t/rows/after", {"r": 1}, node=3)
        self.assertEqual((written.status, written.headers["fs-generation"]), (201, "1"))
        self.assertGreater(int(written.headers["etag"].strip('"')), max(ledger.etags.values()))
        self.assertEqual(cluster.call("GET", "/v1/cluster", node=3).json["health"], "ok")
        self.check_lost_nodes_are_rejected()
        self.check_cluster_grows_again()

    def test_a_table_whose_shard_is_lost_can_be_dropped(self):
        cluster = self.cluster
        table = {"name": "single", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"], "replicas": 1}
        self.assertEqual(cluster.call("POST", "/v1/tables", table).status, 201)
        self.assertEqual(cluster.call("PUT", "/v1/tables/single/rows/a", {}).status, 201)
        holder = int(cluster.call("GET", "/v1/shards?table=single").json["shards"][0]["leader"][1:])
        other, survivor = (node for node in (1, 2, 3) if node != holder)
        cluster.kill(other)
        # The survivor is now part of each quorum, and so gets the whole catalog.
        cluster.wait(lambda: cluster.call("POST", "/v1/sql", {"statement": "comment on table t is 'c'"}, node=survivor).status == 200, "a commit")
        cluster.kill(holder)
        self.recover(0, "--lost", f"n{holder},n{other}", "--yes")
        dropped = cluster.call("DELETE", "/v1/tables/single?confirm=single", node=survivor, headers={"fs-timeout-ms": "60000"})
        self.assertEqual(dropped.status, 204, dropped.body)
        self.assertEqual(cluster.call("POST", "/v1/tables", table, node=survivor).status, 201)

    def check_report(self, report, ledger):
        """Checks that no write up to the reported etag is missing, and that later writes come only from the
        uncertain entries.
        """
        shard = next(one for one in report["shards"] if one.get("table") == "t")
        window = {key for key, etag in ledger.etags.items() if etag > int(shard["preserved_through"])}
        missing = set(ledger.missing(3))
        print(f"{len(ledger.etags)} acknowledged, {len(window)} in the window, {len(missing)} lost", end=" ", flush=True)
        self.assertTrue(missing)
        self.assertLessEqual(missing, window)
        # An entry contains at most one write from each of the two writers.
        self.assertLessEqual(len(window - missing), 2 * shard["uncertain_entries"])

    def check_lost_nodes_are_rejected(self):
        cluster = self.cluster
        cluster.kill(3)
        cluster.start(3)
        cluster.wait_ready(3)
        cluster.start(1, 2)
        for node in (1, 2):
            cluster.wait(lambda: b"recovered without this node" in cluster.call("GET", "/readyz", node=node).body, f"n{node} is out of service")
        cluster.kill(1, 2)

    def check_cluster_grows_again(self):
        cluster = self.cluster
        for _ in range(2):
            node = cluster.prepare()
            cluster.start(node)
            self.assertEqual(cluster.call("POST", "/v1/members", {"add": f"n{node}"}, node=3).status, 202)
            cluster.wait_settled(via=3)
        cluster.kill(3)
        cluster.wait(lambda: cluster.call("GET", "/v1/tables/t/rows/after", node=4).status == 200, "the new nodes serve")
