"""Random constants for nodes: who may use them, how they are drawn, and that they take effect (Docs/Internals/Constants.md)."""

import os
import pathlib
import subprocess
import unittest

import constants
import postgres
import scripts
from cluster import FILESTORED, Cluster, free_ports
from connection import Connection

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / "Unit/SQLTests/Scripts"


def one_node(add_cleanup):
    cluster = Cluster("constants", ports=free_ports(1))
    add_cleanup(cluster.destroy, keep=False)
    return cluster


class Drawing(unittest.TestCase):
    def setUp(self):
        self.cluster = one_node(self.addCleanup)

    def drawn(self, text):
        return dict(item.split("=") for item in constants.drawn(self.cluster.path, text))

    def test_a_node_of_an_ordinary_cluster_refuses_to_start(self):
        for name, value in (constants.VARIABLE, "1"), ("FS_TEST_STALE_CATALOG", "unrelated:1"), ("FS_TEST_TRAFFIC_SECONDS", "2"):
            done = subprocess.run([FILESTORED, "--config", f"{self.cluster.path}/n1/config.yaml", "--faults", "on"],
                                  env={**os.environ, name: value}, capture_output=True, text=True, timeout=120)
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn(f"{name}: this variable is only for clusters of tests", done.stderr)

    def test_a_seed_gives_one_set_in_which_single_constants_can_be_changed(self):
        whole = self.drawn("3")
        self.assertLessEqual({"batch-rows", "skip_scan", "command-rows"}, set(whole))
        self.assertNotEqual(self.drawn("4"), whole)
        self.assertEqual(self.drawn(",".join(f"{name}={value}" for name, value in whole.items())), whole)
        self.assertEqual(self.drawn("3,batch-rows=11"), {**whole, "batch-rows": "11"})
        self.assertEqual(self.drawn("3,batch-rows=default"), {name: value for name, value in whole.items() if name != "batch-rows"})
        self.assertEqual(self.drawn("3," + ",".join(f"{group}=default" for group in constants.GROUPS)), {})

    def test_a_mistake_is_rejected(self):
        for text, reason in ("rows=1", "batch-rows, "), ("batch-rows=0", "at least 1"), ("plans=1", "only the value default"), ("x", "not a seed"):
            self.assertRaisesRegex(ValueError, reason, self.drawn, text)

    def test_narrowing_finds_the_constants_that_fail_together(self):
        self.assertEqual(constants.narrow(list(range(40)), lambda items: {7, 31} <= set(items)), [7, 31])


class Effects(unittest.TestCase):
    """One node has the smallest sizes, whatever the seed of the run is."""

    CONSTANTS = ("batch-rows=2,command-rows=1,inline-row-bytes=256,kernel-rows=1,load-rows=2,remove_left_join=0,slice-work=128,"
                 "sorted-change-rows=2,spill-bytes=1,stale-catalog-seed=1,write-buffer-bytes=0")

    @classmethod
    def setUpClass(cls):
        cls.cluster = one_node(cls.addClassCleanup)
        cls.cluster.settings = {1: {constants.VARIABLE: cls.CONSTANTS}}
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)
        cls.server = postgres.connection_string(cls.cluster)

    def test_the_log_has_the_constants(self):
        log = pathlib.Path(self.cluster.path, "n1/out").read_text()
        self.assertRegex(log, f"(?i)warn.*running with switches for tests.*constants=\"?{self.CONSTANTS}")

    def test_a_small_sort_spills_although_the_parameters_look_as_usual(self):
        session = Connection(self.server)
        self.assertEqual(session.require("show work_mem").rows, (("64MB",),))
        session.require("set work_mem = '1GB'; set temp_file_limit = 0")
        self.assertEqual(session.run("select i from generate_series(1, 9) i order by -i").state, "53400")

    def test_a_rule_stays_disabled(self):
        session = Connection(self.server)
        session.require("create temporary table t (k int primary key); set filestore.disabled_rules = ''")
        self.assertIn("Join", str(session.require("explain select a.k from t a left join t b using (k)").rows))

    def test_rows_come_in_small_batches(self):
        session = Connection(self.server)
        session.require("create function passes(i int) returns bool immutable language plpgsql as 'begin return 1 / (6 - i) >= 0; end'")
        connection = session.connection
        connection.send_query(b"select i from generate_series(1, 9) i where passes(i)")
        connection.set_single_row_mode()
        # The third batch fails as a whole, because a filter does not call a routine again to find the bad row.
        self.assertEqual(sum(result.ntuples for result in iter(connection.get_result, None)), 4)

    def test_some_scripts_keep_their_results(self):
        self.assertEqual(sum(scripts.run(self.server, SCRIPTS / f"{name}.sql", records=False) for name in ("grouping-sets", "upserts", "whole-rows", "window-frames")), 0)
