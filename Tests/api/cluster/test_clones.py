"""Nodes that start on copies of data directories (Docs/Decisions/0319)."""

import json
import os
import pathlib
import shutil
import subprocess
import unittest

import constants
import marks
from cluster import FILESTORED, FSCLUSTER, Cluster, free_ports

NODES = (1, 2, 3)
TABLE = {"name": "t", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]}
REJECTED = "its data directory was rejected"


class Case(unittest.TestCase):
    SETTINGS = {}

    def setUp(self):
        self.cluster = cluster = Cluster("clones")
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.settings = dict.fromkeys(NODES, self.SETTINGS)
        cluster.start()
        cluster.wait_ready()
        cluster.wait(lambda: cluster.call("POST", "/v1/tables", TABLE).status in (200, 201, 409), "the table exists")
        self.write("first")

    def write(self, key):
        """Writes through every node, and waits until all replicas have the rows."""
        for node in NODES:
            self.cluster.wait(lambda: self.cluster.call("PUT", f"/v1/tables/t/rows/{key}", {}, node=node).status < 300, f"n{node} takes a write")
        self.cluster.wait_equal(1)

    def snapshot(self, *nodes):
        """Copies the folders of running nodes at the same time, and returns the copies."""
        copies = [pathlib.Path(self.cluster.path, f"copy{node}") for node in nodes]
        for node in NODES:
            self.cluster.pause(node)
        for node, copy in zip(nodes, copies):
            subprocess.run(["cp", "-a", "--sparse=always", f"{self.cluster.path}/n{node}", copy], check=True)
        for node in NODES:
            self.cluster.resume(node)
        return copies

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=60).stdout

    def findings(self):
        return json.loads(self.fscluster("doctor", "--json"))["findings"]


class Clones(Case):
    def start_clone(self, folder, port):
        """Starts a copy with an address of its own, and its `peers` unchanged."""
        variables = constants.environment(self.cluster.path, {"FILESTORED_ADDRESS": f"127.0.0.1:{port}", **self.SETTINGS})
        with open(folder / "out", "wb") as log:
            process = subprocess.Popen([FILESTORED, "--config", "config.yaml"], env=variables, cwd=folder, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

    def test_clones_of_all_nodes_are_rejected_and_disturb_nobody(self):
        cluster = self.cluster
        copies = self.snapshot(*NODES)
        self.write("second")
        ports = free_ports(3)
        for copy, port in zip(copies, ports):
            self.start_clone(copy, port)
        for copy in copies:
            cluster.wait(lambda: REJECTED in (copy / "out").read_text(), f"{copy.name} is rejected", seconds=30)
        self.write("third")
        for copy in copies:
            cluster.wait(lambda: (copy / "out").read_text().count("closing the link to a peer") >= 2, f"{copy.name} closes its links", seconds=30)
        for node in NODES:
            log = cluster.log_end(node, 10_000)
            self.assertNotIn(REJECTED, log)
            self.assertNotIn("another process has the peer's data directory", log, "no link has led to a clone")

        status = self.fscluster("status", "--verbose")
        for node in NODES:
            self.assertEqual(status.count(f"n{node} exists twice"), 1, status)
        self.assertNotIn("partitioned", status)
        self.assertEqual([finding["nodes"] for finding in self.findings() if finding["kind"] == "clone"], [["n1"], ["n2"], ["n3"]])


@marks.full
class ClonesWithLanes(Clones):
    SETTINGS = {"FILESTORED_CORES": "2", "FILESTORED_MEMORY": "1GiB"}


class OldCopy(Case):
    @marks.full
    def test_status_and_doctor_say_why_a_node_was_rejected(self):
        cluster = self.cluster
        (copy,) = self.snapshot(3)
        self.write("second")
        cluster.stop(3)
        data = pathlib.Path(cluster.path, "n3/data")
        original = data.rename(copy / "original")
        (copy / "data").rename(data)
        cluster.start(3)
        cluster.wait(lambda: REJECTED in cluster.log_end(3, 1000), "n3 is rejected")

        def assert_explained():
            status = self.fscluster("status", "--verbose")
            self.assertNotIn("partitioned", status)
            self.assertIn("n3 was rejected, because it runs on an old copy", status)
            findings = [finding for finding in self.findings() if finding["nodes"] == ["n3"] and finding["kind"].startswith("node-")]
            self.assertEqual([finding["kind"] for finding in findings], ["node-failed"])
            self.assertIn("fscluster join --name n3", findings[0]["remedy"])

        assert_explained()
        cluster.kill(3)
        assert_explained()

        shutil.rmtree(data)
        original.rename(data)
        cluster.start(3)
        cluster.wait(lambda: cluster.call("GET", "/v1/cluster").json["health"] == "ok", "the original directory ends the report")
