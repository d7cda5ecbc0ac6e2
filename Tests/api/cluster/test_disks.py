"""Tests nodes with broken disks, full disks and data at disk-limit. They must acknowledge nothing that could be
lost, stay up to report the reason, and recover automatically.
"""

import os
import shutil
import sys
import time
import unittest

import disk
from cluster import Cluster
from ledger import Ledger

TABLE = {"name": "t", "columns": [{"name": "k", "type": "text"}, {"name": "r", "type": "int64"}], "primary_key": ["k"]}
LARGE = {"name": "f", "columns": [{"name": "k", "type": "text"}, {"name": "s", "type": "text"}], "primary_key": ["k"]}
NODES = (1, 2, 3)
LONG = bool(os.environ.get("FS_LONG"))
# Deleted rows occupy space until their history is garbage collected.
SOON = {"FILESTORED_HISTORY_RETENTION": "5s"}


class Full:
    """The behavior required of full nodes, regardless of what fills them."""

    def nothing_is_lost(self, cluster, ledger):
        cluster.wait_ready()
        # A node without a limit may have hundreds of megabytes of log to replay.
        cluster.wait_equal(1, 180)
        for node in NODES:
            self.assertEqual(ledger.missing(node), [], f"n{node} lacks acknowledged writes")
        print(f"[{len(ledger.acknowledged)} acknowledged] ", end="", file=sys.stderr)

    def put_large(self, cluster, number):
        """Writes almost a megabyte of rows. If only the leader is full, it transfers leadership, so the second
        response counts.
        """
        for attempt in range(3):
            rows = [
                {"op": "put", "table": "f", "key": f"{number}-{part}", "row": {"s": "x" * 110_000}} for part in range(8)]
            response = cluster.call("POST", "/v1/batch", {"operations": rows}, {"fs-timeout-ms": "5000"})
            if response.status < 300:
                return response
            time.sleep(0.5)
        return response

    def fill(self, cluster, megabytes):
        """Writes large rows until they are rejected. Returns the number of accepted writes and the rejection."""
        if cluster.call("GET", "/v1/tables/f", note=False).status != 200:
            self.assertEqual(cluster.call("POST", "/v1/tables", LARGE).status, 201)
        for number in range(megabytes):
            response = self.put_large(cluster, number)
            if response.status >= 300:
                return number, response
        return megabytes, None

    def check_rejects_and_recovers(self, cluster, ledger, full, megabytes, words):
        """Fills a majority of the nodes under load."""
        taken, rejected = self.fill(cluster, megabytes)
        self.assertIsNotNone(rejected, f"{megabytes} MB were accepted")
        self.assertEqual((rejected.status, rejected.code, rejected.json["retry"]), (503, "disk-full", "later"))
        limits = " ".join(cluster.call("GET", "/v1/cluster").json["limits"])
        self.assertTrue(any(f"n{node}: {words}" in limits for node in full), limits)
        self.assertTrue(any(cluster.metric(node, "filestore_log_full") == 1 for node in full))
        self.assertEqual(cluster.call("GET", "/v1/tables/f/rows/0-0").status, 200)
        self.assertEqual(cluster.call("POST", "/v1/tables", {**LARGE, "name": "g"}).code, "disk-full")
        # Only deletes free space here: first of one row, then of several in a batch.
        long_timeout = {"fs-timeout-ms": "20000"}
        self.assertEqual(cluster.call("DELETE", "/v1/tables/f/rows/0-0", headers=long_timeout).status, 204)
        for number in range(taken):
            some = [{"op": "delete", "table": "f", "key": f"{number}-{part}"} for part in range(8) if number + part > 0]
            response = cluster.call("POST", "/v1/batch", {"operations": some}, headers=long_timeout)
            if response.code == "outcome-unknown":
                # The first node with free space may have become leader. There is no other deleter, so a missing row was
                # deleted by this request.
                response = cluster.call("POST", "/v1/batch", {"operations": some}, headers=long_timeout)
                self.assertIn(response.status, (200, 404), response.body)
                continue
            self.assertEqual(response.status, 200, response.body)
        before = len(ledger.acknowledged)
        cluster.wait(lambda: len(ledger.acknowledged) >= before + 20, "writes resume")
        again, rejected = self.fill(cluster, 5)
        self.assertIsNone(rejected, rejected and rejected.body)


class DiskFaults(Full, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if reason := disk.missing():
            print(f"SKIPPED disks that break or fill: {reason}", file=sys.stderr)
            raise unittest.SkipTest(reason)

    def make(self, nodes, mebibytes):
        """Starts a cluster in which the given nodes store their data on dedicated disks."""
        cluster = Cluster("disks")
        cluster.settings = {node: dict(SOON) for node in NODES}
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        own = disk.Disk(os.path.join(cluster.directory, "disk"), mebibytes)
        self.addCleanup(own.destroy)
        self.addCleanup(cluster.kill_all)
        for node in nodes:
            shutil.move(f"{cluster.path}/n{node}/data", f"{own.path}/n{node}")
            os.symlink(f"{own.path}/n{node}", f"{cluster.path}/n{node}/data")
        cluster.start()
        cluster.wait_ready()
        self.assertEqual(cluster.call("POST", "/v1/tables", TABLE).status, 201)
        return cluster, own

    def has_failed(self, cluster, node, reason):
        """Checks that the node is alive but not ready, and reports the reason in probes, status, log and responses."""
        cluster.wait(lambda: cluster.metric(node, "filestore_failed") == 1, f"n{node} has failed")
        status, body = cluster.http1(node, "/readyz")
        self.assertEqual(status, 503)
        self.assertIn(reason, body.decode())
        self.assertEqual(cluster.http1(node, "/healthz")[0], 200)
        limits = " ".join(cluster.call("GET", "/v1/cluster", node=node).json["limits"])
        self.assertIn(f"n{node} is out of service", limits)
        self.assertIn(reason, limits)
        rejected = cluster.call("PUT", "/v1/tables/t/rows/refused", {"r": 1}, node=node)
        self.assertEqual((rejected.status, rejected.code), (503, "not-ready"))
        with open(f"{cluster.path}/n{node}/out") as log:
            lines = [line for line in log if "the node has failed and stopped serving" in line]
        self.assertEqual(len(lines), 1)
        self.assertIn(reason, lines[0])

    def test_a_leader_whose_disk_breaks(self):
        cluster, own = self.make([1], 400)
        self.assertEqual(cluster.call("POST", "/v1/shards/1/leader", {"to": "n1"}).status, 204)
        with Ledger(cluster, NODES) as ledger:
            ledger.wait_for(50)
            own.fail()
            self.has_failed(cluster, 1, "errno 5")
            ledger.wait_for(50)
            states = {one["id"]: one["state"] for one in cluster.call("GET", "/v1/nodes", node=2).json["nodes"]}
        self.assertEqual(states, {"n1": "failed", "n2": "up", "n3": "up"})
        self.assertNotEqual(cluster.leader(via=2), 1)
        cluster.stop(1)
        own.heal()
        cluster.start(1)
        self.nothing_is_lost(cluster, ledger)

    def test_all_disks_break_at_once(self):
        cluster, own = self.make(NODES, 1200)
        with Ledger(cluster, NODES) as ledger:
            ledger.wait_for(50)
            own.fail()
            # A node that receives no more entries writes nothing, so it does not notice the fault. It is still not
            # ready.
            for node in NODES:
                cluster.wait(lambda: cluster.metric(node, "filestore_ready") == 0, f"n{node} is not ready")
            failed = [node for node in NODES if cluster.metric(node, "filestore_failed") == 1]
            self.assertTrue(failed)
            for node in failed:
                self.has_failed(cluster, node, "errno 5")
            acknowledged = len(ledger.acknowledged)
            time.sleep(0.5)
        self.assertEqual(len(ledger.acknowledged), acknowledged)
        for node in NODES:
            cluster.stop(node)
        own.heal()
        cluster.start()
        self.nothing_is_lost(cluster, ledger)

    def test_full_disks_on_one_two_and_all_nodes(self):
        for full in ([1], [1, 2], NODES) if LONG else ([1], NODES):
            with self.subTest(full=full):
                self.check_full_disks(full)

    @unittest.skipUnless(LONG, "--long")
    def test_full_disks_while_a_node_is_down(self):
        """The others do not retain log for the missing node at the cost of their own service. It gets a snapshot."""
        self.check_full_disks([1, 2], away=3)

    def check_full_disks(self, full, away=None):
        cluster, own = self.make(full, 400 * len(full))
        with Ledger(cluster, NODES) as ledger:
            ledger.wait_for(20)
            for node in full:
                cluster.wait(lambda: self.has_reserves(own, node), f"n{node} has its reserves")
            if away:
                cluster.kill(away)
            own.fill()
            if len(full) > 1:
                self.check_rejects_and_recovers(cluster, ledger, full, 150, "the disk is full")
            else:
                self.assertIsNone(self.fill(cluster, 80)[1], "the other nodes continue")
                cluster.wait(lambda: cluster.metric(1, "filestore_log_full") == 1, "n1 is full")
                self.assertNotEqual(cluster.leader(via=2), 1)
                ledger.wait_for(20)
            own.empty()
            if away:
                cluster.start(away)
            ledger.wait_for(20)
        self.nothing_is_lost(cluster, ledger)
        cluster.kill(*NODES)
        cluster.start()
        self.nothing_is_lost(cluster, ledger)
        cluster.kill_all()

    def has_reserves(self, own, node):
        """Returns whether preallocation has finished: three full segments, two small boot segments and the first
        part of the page file.
        """
        log = f"{own.path}/n{node}/lane-0/log"
        sizes = sorted(os.path.getsize(f"{log}/{name}") >> 20 for name in os.listdir(log) if name.endswith(".log"))
        return sizes == [1, 1, 8, 8, 8] and os.path.getsize(f"{own.path}/n{node}/lane-0/pages") >= 33 << 20

    def test_a_start_on_a_full_disk(self):
        cluster, own = self.make(NODES, 1200)
        with Ledger(cluster, NODES) as ledger:
            ledger.wait_for(50)
        for node in NODES:
            cluster.wait(lambda: self.has_reserves(own, node), f"n{node} has its reserves")
        for node in NODES:
            cluster.stop(node)
        own.fill()
        cluster.start()
        self.nothing_is_lost(cluster, ledger)
        # Each boot needs its own file.
        for _ in range(4):
            cluster.kill(*NODES)
            cluster.start()
            self.nothing_is_lost(cluster, ledger)
        self.assertEqual(cluster.call("PUT", "/v1/tables/t/rows/again", {"r": 1}).status, 201)


class DiskLimit(Full, unittest.TestCase):
    """The same tests with the setting `disk-limit`, which needs no dedicated file system."""

    LIMIT = 256 << 20

    def make(self, limited):
        cluster = Cluster("limit")
        cluster.settings = {node: dict(SOON) for node in NODES}
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        for node in limited:
            cluster.settings[node].update({"FILESTORED_DISK_LIMIT": "256MiB"})
        cluster.start()
        cluster.wait_ready()
        self.assertEqual(cluster.call("POST", "/v1/tables", TABLE).status, 201)
        return cluster

    def stays_below(self, cluster, node):
        lane = f"{cluster.path}/n{node}/data/lane-0"
        names = [f"{lane}/log/{name}" for name in os.listdir(f"{lane}/log")] + [f"{lane}/pages"]
        self.assertLessEqual(sum(os.path.getsize(name) for name in names), self.LIMIT)
        self.assertEqual(cluster.metric(node, "filestore_disk_limit_bytes"), self.LIMIT)
        disk = next(one for one in cluster.call("GET", "/v1/nodes").json["nodes"] if one["id"] == f"n{node}")["disk"]
        self.assertEqual(disk["limit_bytes"], self.LIMIT)
        self.assertLessEqual(sum(disk[name] for name in ("data_bytes", "garbage_bytes", "free_bytes", "log_bytes")), self.LIMIT)

    def majority(self, limited):
        cluster = self.make(limited)
        with Ledger(cluster, NODES) as ledger:
            ledger.wait_for(20)
            self.check_rejects_and_recovers(cluster, ledger, limited, 250, "the data has reached disk-limit")
            for node in limited:
                self.stays_below(cluster, node)
        self.nothing_is_lost(cluster, ledger)
        cluster.kill(*NODES)
        cluster.start()
        self.nothing_is_lost(cluster, ledger)

    @unittest.skipUnless(LONG, "--long")
    def test_all_nodes_at_their_limit(self):
        self.majority(NODES)

    def test_two_nodes_at_their_limit(self):
        self.majority([1, 2])

    @unittest.skipUnless(LONG, "--long")
    def test_one_node_at_its_limit(self):
        cluster = self.make([1])
        with Ledger(cluster, NODES) as ledger:
            self.assertIsNone(self.fill(cluster, 210)[1], "the other nodes continue")
            cluster.wait(lambda: cluster.metric(1, "filestore_log_full") == 1, "n1 is full")
            self.stays_below(cluster, 1)
            self.assertNotEqual(cluster.leader(via=2), 1)
            ledger.wait_for(20)
            # The deletes are in the log after the entries that do not fit, so the node needs a higher limit to catch
            # up.
            cluster.stop(1)
            cluster.settings[1] = dict(SOON)
            cluster.start(1)
        self.nothing_is_lost(cluster, ledger)

    def test_a_limit_that_is_too_small_is_rejected(self):
        cluster = self.make([])
        cluster.stop(1)
        cluster.settings[1] = {"FILESTORED_DISK_LIMIT": "200MiB"}
        cluster.start(1)
        self.assertEqual(cluster.processes.pop(1).wait(timeout=10), 2)
        with open(f"{cluster.path}/n1/out") as log:
            self.assertIn("`disk-limit`: must be at least 256MiB", log.read())
