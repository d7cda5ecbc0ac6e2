"""Tests that the wrong clock of one node deletes nothing early, and is reported (Docs/Operating/Clocks.md)."""

import json
import subprocess
import unittest

import marks
import postgres
from client import NODES, Database
from cluster import FSCLUSTER, Cluster, free_ports
from wall_clocks import WallClocks

HOUR = 3600


class Case(unittest.TestCase):
    def column(self, query):
        return [row[0] for row in self.sql.execute(query)]

    def fscluster(self, *arguments):
        """`status` and `doctor` may fail because of what they find."""
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=120).stdout

    def create_rows(self):
        """Row 1 is due in ten minutes."""
        self.sql.execute("""drop table if exists t; create table t (k int primary key, ends timestamptz) with (expiry_column = 'ends');
                            insert into t values (1, now() + interval '10 minutes')""")

    def await_job(self):
        """Returns once the job has run with the present clocks. It would delete row 1 together with row 2."""
        for _ in range(3):
            self.sql.execute("insert into t values (2, '2001-01-01')")
            self.cluster.wait(lambda: 2 not in self.column("select k from t"), "a row has expired", 120, pause=0.2)

    def issue_token(self, node, seconds):
        return json.loads(self.cluster.fetch("/v1/tokens", {"lifetime_seconds": seconds}, node))

    def token_serials(self, node):
        return [token["serial"] for token in json.loads(self.cluster.fetch("/v1/tokens", node=node))["tokens"]]

    def findings(self):
        return [(one["nodes"], one["cause"]) for one in json.loads(self.cluster.fetch("/v1/warnings"))["warnings"] if one["kind"] == "clock"]

    def difference(self, node):
        lines = self.cluster.fetch("/metrics", node=node).splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith("filestore_clock_difference_seconds"))


class ThreeNodes(Case):
    @classmethod
    def setUpClass(cls):
        cls.clocks = WallClocks(cls.addClassCleanup)
        cls.cluster = Database(cls.addClassCleanup, {node: cls.clocks.variables(node) for node in NODES}).cluster
        cls.cluster.token = cls.cluster.run_fscluster("token", "--user", "admin", "--expires", "30d").strip()
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster))

    def set_clock(self, node, seconds):
        self.clocks.set(node, seconds)
        self.addCleanup(self.clocks.set, node, 0)

    def test_no_row_expires_early_while_the_leader_is_ahead(self):
        self.create_rows()
        # This node also has a wrong clock in the other tests, so the wrong ones are never a majority.
        self.set_clock(self.cluster.leader(), HOUR)
        self.await_job()
        self.assertEqual(self.column("select k from t"), [1])

    def test_a_node_that_is_ahead_removes_no_valid_token_and_prolongs_none(self):
        wrong = self.cluster.leader()
        right = wrong % 3 + 1
        # Rows expire only once the leader knows the cluster's time.
        self.create_rows()
        self.await_job()
        valid = self.issue_token(right, 600)
        self.set_clock(wrong, HOUR)
        later = self.issue_token(wrong, 600)
        self.assertIn(valid["serial"], self.token_serials(right))
        self.assertLess(later["created"], valid["expires"])

    @marks.full
    def test_status_doctor_and_a_metric_name_the_node(self):
        wrong = self.cluster.leader()
        for seconds, text in ((3 * HOUR + 60, "3 h ahead of"), (-150, "2 min behind")):
            with self.subTest(text):
                self.set_clock(wrong, seconds)
                cause = f"The clock of n{wrong} is {text} the time that a majority of the nodes has reached."
                self.cluster.wait(lambda: self.findings() == [([f"n{wrong}"], cause)], cause, 60, pause=0.5)
                for command in ("status", "doctor"):
                    self.assertIn(f"The clock of n{wrong} is {text}", " ".join(self.fscluster(command).split()))
                self.assertAlmostEqual(self.difference(wrong), abs(seconds), delta=10)
                self.assertLess(self.difference(wrong % 3 + 1), 10)
        self.clocks.set(wrong, 0)
        self.cluster.wait(lambda: not self.findings(), "the finding has ended", 60, pause=0.5)


class OneNode(Case):
    def test_a_jump_is_reported_and_deletes_nothing_until_it_is_confirmed(self):
        clocks = WallClocks(self.addCleanup)
        self.cluster = Cluster(ports=free_ports(1))
        self.addCleanup(self.cluster.destroy, keep=False)
        self.cluster.token = self.cluster.run_fscluster("token", "--user", "admin", "--expires", "30d").strip()
        self.cluster.settings[1] = clocks.variables(1)
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.sql = self.enterContext(postgres.connect(self.cluster))
        self.create_rows()
        self.await_job()
        valid = self.issue_token(1, 600)

        clocks.set(1, HOUR + 30)
        self.await_job()
        self.issue_token(1, 600)
        self.assertEqual(self.column("select k from t"), [1])
        self.assertIn(valid["serial"], self.token_serials(1))
        self.cluster.wait(self.findings, "the jump is reported")
        self.assertIn("The clock of n1 has jumped ahead by 60 min", " ".join(self.fscluster("status").split()))

        self.assertIn("confirmed that the clock of n1 has jumped ahead", self.fscluster("clock", "confirm"))
        self.assertEqual(self.findings(), [])
        self.assertIn("no jump", self.fscluster("clock", "confirm"))
        self.cluster.wait(lambda: not self.column("select k from t"), "the row has expired", 120, pause=0.2)
