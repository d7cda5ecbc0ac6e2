"""Tests that `fscluster status` is right during faults, and that `doctor` and the probes agree with it."""

import json
import subprocess
import unittest

import marks
import postgres
from client import NODES, Database, retrying
from cluster import FSCLUSTER


class Case(unittest.TestCase):
    def setUp(self):
        self.database = Database(self.addCleanup, dict.fromkeys(NODES, {"FILESTORED_FAULTS": "on", "FILESTORED_CORES": "2"}))
        self.cluster = self.database.cluster

    def inject(self, node, **faults):
        self.database.client.via(node).call("PUT", "/v1/faults", faults)

    def fscluster(self, *arguments, via):
        place = ("--endpoints", self.cluster.url(via, ""), "--ca", f"{self.cluster.path}/ca/nodes.pem", "--token", self.cluster.token)
        return subprocess.run([FSCLUSTER, *arguments, *place], capture_output=True, text=True, timeout=120)

    def status(self, *phrases, via=1, code=3):
        """Waits until the status has all phrases, and returns it."""
        shown = []

        def has_phrases():
            done = self.fscluster("status", via=via)
            shown.append(done.stdout + done.stderr)
            return done.returncode == code and all(phrase in done.stdout for phrase in phrases)

        try:
            self.cluster.wait(has_phrases, f"the status has {phrases}", pause=0.3)
        except AssertionError as error:
            raise AssertionError(shown[-1]) from error
        return shown[-1]

    def assert_doctor_agrees(self, kind, status, via=1):
        findings = json.loads(self.fscluster("doctor", "--json", via=via).stdout)["findings"]
        causes = [one["cause"].lower().rstrip(".") for one in findings if one["kind"] == kind]
        self.assertTrue(any(cause in status for cause in causes), f"{findings}\n{status}")


class CutOffNode(Case):
    def test_the_view_of_the_majority_is_shown(self):
        self.inject(1, drop_from="n2,n3")
        for node in (2, 3):
            self.inject(node, drop_from="n1")
        self.cluster.wait(lambda: "leader" not in self.cluster.call("GET", "/v1/cluster").json, "n1 has no quorum")
        for node in (1, 2):
            status = self.status(f"n1 at 127.0.0.1:{self.cluster.ports[0]} is partitioned", "degraded, cannot tolerate", via=node)
            self.assertNotRegex(status, "unavailable|unresponsive|n[23] at")


@marks.full
class Faults(Case):
    def test_a_hanging_disk_is_a_failure_until_the_write_finishes(self):
        table = self.database.create("t")
        self.inject(3, disk_delay="20000ms")
        table.put(1, 1)
        status = self.status("n3: the disk hangs", "degraded, cannot tolerate a node failure", "stalled")
        # Each lane of the node may get the probe.
        for _ in range(4):
            self.assertIn("the disk hangs", self.cluster.call("GET", "/readyz", node=3).json["detail"])
        self.assert_doctor_agrees("slow-disk", status)
        self.inject(3, disk_delay="0ms")
        self.status("No problems detected.", "ok, tolerates 1 node failure", code=0)
        self.cluster.wait_ready()

    def test_a_cut_link_is_a_failure(self):
        self.inject(1, drop_from="n3")
        self.inject(3, drop_from="n1")
        self.status("n3 has no direct link with n1", "degraded, cannot tolerate a node failure", "relayed")
        [finding] = [one for one in json.loads(self.fscluster("doctor", "--json", via=2).stdout)["findings"] if one["kind"] == "partition"]
        self.assertEqual((sorted(finding["nodes"]), finding["severity"]), (["n1", "n3"], "warning"))
        for node in (1, 3):
            self.inject(node, drop_from="")
        self.status("No problems detected.", code=0)

    def test_a_database_without_a_quorum_is_unavailable_under_its_own_name(self):
        with postgres.connect(self.cluster) as session:
            session.execute("create database shop")
            session.execute("alter database shop replicas 1")
        with postgres.connect(self.cluster, dbname="shop") as session:
            session.execute("create table orders (id int primary key)")

        def holders():
            [shard] = retrying(self.database.client.using({"fs-database": "shop"}).call, "GET", "/v1/shards?table=orders").json["shards"]
            return [int(replica["node"][1:]) for replica in shard["replicas"]]

        self.cluster.wait(lambda: len(holders()) == 1 and not self.cluster.call("GET", "/v1/jobs").json["jobs"], "shop has one replica")
        [holder] = holders()
        self.cluster.kill(holder)
        survivor = holder % 3 + 1
        status = self.status("unavailable: no quorum for database shop", via=survivor)
        self.assertNotIn("sql.", status)
        self.assertEqual(self.cluster.call("GET", "/v1/cluster", node=survivor).json["unavailable"], ["database shop"])
        self.assert_doctor_agrees("no-quorum", status, via=survivor)

    @marks.full
    def test_a_group_without_a_quorum_is_named_instead_of_its_tables(self):
        with postgres.connect(self.cluster) as session:
            session.execute("set filestore.shard_by = 'partition'")
            for table in ("orders", "lines"):
                session.execute(f"create table {table} (id int unique) partition by list (id)")
                session.execute(f"create table {table}_7 partition of {table} for values in (7) with (replicas = 1)")
        self.cluster.wait(lambda: len(self.database.shards("orders_7")[0]["replicas"] or ()) == 1, "the group has one replica")
        holder = int(self.database.shards("orders_7")[0]["replicas"][0]["node"][1:])
        self.cluster.kill(holder)
        survivor = holder % 3 + 1
        subject = "database filestore (list 7, replicas: 1)"
        self.status(f"no quorum for {subject}", via=survivor)
        self.assertEqual(self.cluster.call("GET", "/v1/cluster", node=survivor).json["unavailable"], [subject])


class LeaderProbe(Case):
    def leaders(self, query=""):
        return [node for node in NODES if self.cluster.call("GET", f"/leaderz{query}", node=node, token=None).status == 200]

    def test_only_the_leader_of_a_database_succeeds(self):
        self.cluster.wait(lambda: self.leaders() == [self.cluster.leader()], "the system leader counts as the leader of an empty database")
        with postgres.connect(self.cluster) as session:
            session.execute("create table t (k int primary key)")
            session.execute('create database "my shop"')
        with postgres.connect(self.cluster, dbname="my shop") as session:
            session.execute("create table t (k int primary key)")
        for database, node in (("filestore", 2), ("my shop", 3)):
            client = self.database.client.using({"fs-database": database.replace(" ", "%20")})
            [shard] = client.call("GET", "/v1/shards?table=t").json["shards"]
            retrying(client.call, "POST", f"/v1/shards/{shard['id']}/leader", {"to": f"n{node}"})
        # Neither of the two nodes has had a session.
        self.cluster.wait(lambda: (self.leaders(), self.leaders("?database=my+shop")) == ([2], [3]), "each leader is found")
        self.assertEqual(self.leaders("?database=missing"), [])
        self.assertEqual(self.cluster.call("GET", "/leaderz?table=t", token=None).code, "invalid-argument")
