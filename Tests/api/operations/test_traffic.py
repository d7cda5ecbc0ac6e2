"""The history of the cluster's traffic on three real nodes, with short intervals. TrafficHistoryTests has its arithmetic."""

import pathlib
import unittest

import marks
from cluster import Cluster

NODES = (1, 2, 3)


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("traffic")
        cls.addClassCleanup(cls.cluster.destroy, keep=False)
        cls.cluster.settings = {node: {"FS_TEST_TRAFFIC_SECONDS": "3", "FILESTORED_CORES": "2"} for node in NODES}
        cls.cluster.start()
        cls.cluster.wait_ready()
        cls.sql("create table t (k int primary key, v int)")

    @classmethod
    def sql(cls, statement, node=1):
        return cls.cluster.call("POST", "/v1/sql", {"statement": statement}, {"fs-timeout-ms": "50000"}, node=node)

    def samples(self, node):
        """A node that has just started may not know the cluster version yet."""
        response = self.cluster.call("GET", f"/v1/nodes/n{node}/traffic", node=node, note=False)
        return response.json["samples"] if response.status == 200 else []

    def wait_for_sample(self, node, what, matches, work=lambda: None):
        """Repeats `work` until a node has a matching sample, and returns that sample. A busy node may miss intervals."""
        found = []

        def has_sample():
            work()
            found.extend(filter(matches, self.samples(node)))
            return found

        self.cluster.wait(has_sample, f"n{node} has a sample with {what}", 120)
        return found[0]

    def work_on_n3(self):
        self.sql("select 1", node=3)
        self.sql("update t set v = 1", node=3)
        self.cluster.call("PUT", "/v1/tables/t/rows/1", {"v": 2}, node=3)
        self.cluster.call("GET", "/v1/tables/t/rows/1", node=3)


class Traffic(Case):
    def test_every_node_records_the_requests_to_the_others(self):
        def has_all_kinds(sample):
            return sample["sql_statements"] > sample["sql_writes"] > 0 and sample["row_reads"] and sample["row_writes"]

        for node in 1, 2:
            sample = self.wait_for_sample(node, "all kinds of requests", has_all_kinds, self.work_on_n3)
            self.assertEqual(sample["nodes"] + sample["missing_nodes"], 3)
            self.assertGreater(min(sample["sql_p99_us"], sample["row_read_p99_us"], sample["row_write_p99_us"]), 0)

    def test_only_statements_that_write_count_as_writes(self):
        before = self.cluster.metric(1, "filestore_sql_write_statements_total")
        for statement in ("insert into t values (2, 1)", "select * from t", "update t set v = 2", "show work_mem", "delete from t"):
            self.assertEqual(self.sql(statement).status, 200)
        self.assertEqual(self.cluster.metric(1, "filestore_sql_write_statements_total") - before, 3)


@marks.full
class Failures(Case):
    def test_the_history_survives_the_loss_of_a_node_and_a_restart(self):
        cluster = self.cluster
        busy = self.wait_for_sample(1, "the writes of n3", lambda sample: sample["sql_writes"], self.work_on_n3)
        cluster.kill(2, 3)
        # A node without a quorum continues to record, and says what it has not counted.
        self.wait_for_sample(1, "two missing nodes", lambda sample: sample["start"] > busy["start"] and sample["missing_nodes"] == 2)
        file = pathlib.Path(cluster.path, "n1/data/traffic")
        cluster.wait(file.exists, "the file exists")
        # The write that is in progress may have older samples, but the one after it has this sample.
        for _ in range(2):
            saved = file.read_bytes()
            cluster.wait(lambda: file.read_bytes() != saved, "the file is written again")
        cluster.kill(1)
        pathlib.Path(cluster.path, "n2/data/traffic").write_bytes(b"damaged")
        cluster.start(1, 2)
        cluster.wait_ready(1, 2)
        self.wait_for_sample(1, "the same writes", lambda sample: sample == busy)
        self.assertIn("discarding the saved traffic history", cluster.log_end(2, 1000))
        self.wait_for_sample(2, "one missing node", lambda sample: sample["missing_nodes"] == 1)
