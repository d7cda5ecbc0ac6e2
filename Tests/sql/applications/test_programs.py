"""Runs JDBC, Rails, pgbench and sysbench, unmodified and over TLS."""

import os
import subprocess
import time
import unittest
from pathlib import Path

import postgres
from client import Database

SCALE = 10 if os.environ.get("FS_LONG") else 1


class Programs(unittest.TestCase):
    def setUp(self):
        self.database = Database(self.addCleanup)
        self.cluster = self.database.cluster

    def run_program(self, *command, node=1):
        output = postgres.run(self.cluster, *command, node=node)
        print(*(line.strip() for line in output.splitlines() if "tps" in line or "transactions:" in line), sep="\n")
        return output

    def test_jdbc(self):
        self.run_program("java", "-cp", "/usr/share/java/postgresql.jar", str(Path(__file__).with_name("JDBCTest.java")))

    def test_rails_migrates_and_queries(self):
        self.run_program("ruby", str(Path(__file__).with_name("rails_test.rb")))

    def test_ruby_type_map_decodes_values(self):
        self.run_program("ruby", str(Path(__file__).with_name("ruby_pg_test.rb")))

    def test_sysbench(self):
        command = ["sysbench", "oltp_read_write", "--db-driver=pgsql", "--pgsql-host=127.0.0.1", f"--pgsql-port={self.cluster.ports[1]}",
                   "--pgsql-user=admin", f"--pgsql-password={self.cluster.token}", "--pgsql-db=filestore", "--threads=4", "--time=5"]
        for step in ("prepare", "run", "cleanup"):
            self.run_program(*command, step)

    def test_pgbench_keeps_its_balances_when_leaders_are_killed(self):
        self.run_program("pgbench", "-i", "-s", str(SCALE))
        self.check_balances(at_least=0)
        for mode in ("simple", "extended", "prepared"):
            self.run_program("pgbench", "-n", "-b", "select-only", "-M", mode, "-c", "4", "-t", "200", node=2)
            self.run_program("pgbench", "-n", "-M", mode, "-c", "4", "-t", "50", node=3)
        self.check_balances(at_least=600)
        for _ in range(3):
            self.run_with_failover()
        self.check_balances(at_least=601)
        self.run_program("pgbench", "-b", "simple-update", "-c", "4", "-t", "50")

    def run_with_failover(self):
        victim = self.cluster.leader_of(next(name for name in self.database.stored_tables() if "pgbench_branches" in name))
        # A client stops if the outcome of its commit is unknown, so the exit code may be 2.
        with subprocess.Popen(["pgbench", "-n", "-M", "prepared", "-c", "8", "-T", "8", "--max-tries=0"],
                              env=postgres.environment(self.cluster, victim % 3 + 1)) as pgbench:
            time.sleep(3)
            self.cluster.kill(victim)
        self.assertIn(pgbench.returncode, (0, 2))
        self.cluster.start(victim)
        self.cluster.wait_ready()

    def check_balances(self, at_least):
        with postgres.connect(self.cluster) as connection:
            accounts, count, *sums = connection.execute(
                "select count(*), (select count(*) from pgbench_history), sum(abalance), (select sum(bbalance) from pgbench_branches), "
                "(select sum(tbalance) from pgbench_tellers), (select coalesce(sum(delta), 0) from pgbench_history) from pgbench_accounts").fetchone()
        self.assertEqual((accounts, len(set(sums))), (100_000 * SCALE, 1), sums)
        self.assertGreaterEqual(count, at_least)
