"""Tests automatic failover with a witness, on loopback and in network namespaces."""

import json
import os
import pathlib
import subprocess
import threading
import time
import unittest

import psycopg

import marks
import postgres
from cluster import FSCLUSTER, Cluster, free_ports
from namespaces import Sites


def query(cluster, statement):
    with postgres.connect(cluster) as connection:
        cursor = connection.execute(statement)
        return cursor.fetchall() if cursor.description else None


class Case(unittest.TestCase):
    """East is the primary, and west its standby."""

    def start(self, name, nodes=1, **place):
        cluster = Cluster(name, free_ports(nodes), **place)
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.settings = dict.fromkeys(range(1, nodes + 1), {"FILESTORED_FAULTS": "on"})
        self.restart(cluster)
        return cluster

    def restart(self, cluster):
        cluster.start(*cluster.settings)
        cluster.wait_ready(*cluster.settings)

    def dc(self, cluster, *arguments, codes=(0,)):
        done = subprocess.run(
            [FSCLUSTER, "dc", *arguments, "--directory", cluster.path], capture_output=True, text=True, timeout=180, cwd=cluster.directory)
        self.assertIn(done.returncode, codes, done.stdout + done.stderr + cluster.log_end(1))
        return done

    def status(self, cluster):
        return json.loads(self.dc(cluster, "status", "--json", codes=(0, 3)).stdout)

    def wait_for_state(self, cluster, state):
        cluster.wait(lambda: self.status(cluster)["state"] == state, f"the state is {state}", pause=0.5)

    def wait_for_failover(self, cluster, state):
        cluster.wait(lambda: self.status(cluster)["failover"]["state"] == state, f"failover is {state}", pause=0.5)

    def link(self, *options):
        token = self.dc(self.east, "token").stdout.strip()
        self.dc(self.west, "link", "--primary", f"{self.east.host}:{self.east.ports[0]}", "--token", token)
        self.dc(self.east, "witness", "--witness", self.witness.path, *options)

    def all_hosts(self):
        """Returns the connection string with which libpq finds the primary."""
        sites = (self.east, self.west)
        authorities = pathlib.Path(self.east.directory, "both.pem")
        authorities.write_text("".join(pathlib.Path(site.path, "ca/nodes.pem").read_text() for site in sites))
        # Alternating the sites costs one timeout instead of three.
        nodes = [(site.host, site.ports[number]) for number in range(len(self.east.ports)) for site in sites]
        return psycopg.conninfo.make_conninfo(**postgres.settings(
            self.east, host=",".join(host for host, _ in nodes), port=",".join(str(port) for _, port in nodes),
            sslrootcert=str(authorities), target_session_attrs="read-write", connect_timeout=2, tcp_user_timeout=2000,
            keepalives_idle=1, keepalives_interval=1))

    def write(self, statement):
        """Waits for a primary, and runs a statement there. Returns its port and the statement's first row."""
        found = []

        def succeeds():
            try:
                with psycopg.connect(self.all_hosts(), autocommit=True) as connection:
                    found.extend((connection.info.port, connection.execute(statement).fetchone()))
            except psycopg.OperationalError:
                pass
            return found

        self.east.wait(succeeds, "a cluster accepts writes", pause=0.3)
        return tuple(found)

    def assert_has_no_lease(self, cluster, table):
        for node in cluster.settings:
            self.assertEqual(cluster.metric(node, "filestore_failover_lease_missing"), 1)
            self.assertEqual(cluster.call("GET", f"/v1/tables/{table}/rows/1", node=node).code, "standby")
            self.assertEqual(cluster.call("DELETE", f"/v1/tables/{table}/rows/1", node=node).code, "standby")
            with postgres.connect(cluster, node) as connection:
                for statement in (f"delete from {table}", f"select * from {table}", f"select count(*) from {table}"):
                    self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, connection.execute, statement)


class Loopback(Case):
    INSERT = "insert into t default values returning id"

    def setUp(self):
        self.east, self.west, self.witness = map(self.start, ("east", "west", "witness"))
        query(self.east, "create table t (id serial primary key); insert into t default values")

    def cut_link(self, state):
        for site in (self.east, self.west):
            self.assertLess(site.call("PUT", "/v1/faults", {"datacenter_cut": state}).status, 300)

    def record(self):
        (row,) = query(self.witness, "select primary_cluster, epoch, standby_behind from failover")
        return row

    def keep_writing(self, cluster):
        """Writes for longer than a lease lasts."""
        with postgres.connect(cluster) as connection:
            for _ in range(40):
                connection.execute(self.INSERT)
                time.sleep(0.2)

    def test_the_standby_takes_over_and_advances_the_sequences(self):
        query(self.east, "create sequence unused increment -2; create sequence small maxvalue 161")
        self.link("--sequence-margin", "1000", "--max-data-loss", "1m")
        self.assertEqual(self.record(), (self.east.id, 0, False))
        self.east.kill_all()
        self.assertEqual(self.write(self.INSERT + ", nextval('unused'), nextval('small')"), (self.west.ports[0], (1002, -2001, 11)))
        self.assertEqual(self.record(), (self.west.id, 1, True))

    @marks.full
    def test_writes_need_either_the_witness_or_a_standby_that_keeps_up(self):
        self.link("--max-data-loss", "5s")
        self.witness.kill_all()
        self.keep_writing(self.east)
        self.assertIn("witness is unavailable", self.status(self.east)["failover"]["problem"])
        self.dc(self.west, "pause")
        self.east.wait(lambda: self.status(self.east)["failover"]["lease_ms"] == 0, "the lease has expired", pause=0.5)
        self.assert_has_no_lease(self.east, "t")

        self.west.kill_all()
        self.restart(self.witness)
        self.write(self.INSERT)
        self.keep_writing(self.east)
        self.assertEqual(self.record(), (self.east.id, 0, True))

        self.east.kill_all()
        self.restart(self.west)
        time.sleep(9)
        self.assertEqual(self.status(self.west)["role"], "standby")
        self.assertIn("max-data-loss", self.status(self.west)["failover"]["problem"])

    @marks.full
    def test_manual_changes_go_through_the_witness(self):
        query(self.east, "create sequence unused")
        self.link()
        self.cut_link("on")
        self.dc(self.west, "promote", "--yes")
        self.assert_has_no_lease(self.east, "t")
        self.assertEqual(self.write(self.INSERT), (self.west.ports[0], (100_002,)))
        self.cut_link("off")
        self.wait_for_state(self.east, "deposed")
        self.dc(self.east, "link", "--yes")
        self.dc(self.east, "switchover", "--yes")
        self.assertEqual(self.record()[:2], (self.east.id, 2))
        self.assertEqual(self.write("select nextval('unused')"), (self.east.ports[0], (100_001,)))
        self.dc(self.west, "verify")

        self.witness.kill_all()
        self.assertIn("rolled back", self.dc(self.west, "switchover", "--yes", codes=(1,)).stderr)
        self.assertIn("--force", self.dc(self.west, "promote", "--yes", codes=(1,)).stderr)
        self.assertEqual(self.write(self.INSERT)[0], self.east.ports[0])
        self.east.kill_all()
        self.dc(self.west, "promote", "--yes", "--force")
        self.assertEqual(self.write(self.INSERT)[0], self.west.ports[0])

    @marks.full
    def test_failover_is_repaired_and_turned_off(self):
        query(self.east, "create role ada login in role pg_monitor, fs_backup")
        self.link()
        self.assertEqual(self.east.call("GET", "/v1/tables/fs_link/rows", token=self.east.make_token("ada")).code, "forbidden")
        self.assertEqual(self.east.call("POST", "/v1/replication/lease", b"").code, "forbidden")
        self.assertIn("third", self.dc(self.east, "witness", "--witness", self.west.path, codes=(2,)).stderr)
        self.assertIn("--off", self.dc(self.east, "unlink", "--yes", codes=(1, 2)).stderr)

        key = "-".join(sorted((self.east.id, self.west.id)))
        self.assertEqual(self.witness.call("DELETE", f"/v1/tables/failover/rows/{key}").status, 204)
        self.east.wait(lambda: "no record" in self.status(self.east)["failover"].get("problem", ""), "the record is missed", pause=0.5)
        self.dc(self.west, "witness", "--witness", self.witness.path, "--max-data-loss", "20s")
        self.assertEqual(self.status(self.east)["failover"]["max_data_loss_ms"], 20_000)

        self.witness.kill_all()
        self.dc(self.east, "witness", "--off")
        self.assertNotIn("failover", self.status(self.west))
        self.west.kill_all()
        self.keep_writing(self.east)


@marks.full
class Namespaces(Case):
    SUMS = """select (select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers),
              (select sum(bbalance) from pgbench_branches), (select sum(delta) from pgbench_history)"""

    def setUp(self):
        self.sites = Sites(self.addCleanup, ["east", "west", "witness"])
        self.east, self.west, self.witness = (
            self.start(name, nodes, host=self.sites.address(name), launcher=self.sites.launcher(name))
            for name, nodes in (("east", 3), ("west", 3), ("witness", 1)))

    def start_pgbench(self):
        """pgbench never reconnects, so it runs in a loop. Returns the function that stops it."""
        stopped = threading.Event()
        command = ["pgbench", "--no-vacuum", "--client=2", "--jobs=2", "--rate=50", "--time=6", "--max-tries=10", self.all_hosts()]

        def run():
            while not stopped.wait(0.1):
                subprocess.run(command, capture_output=True, timeout=120)

        def stop():
            stopped.set()
            thread.join()

        thread = threading.Thread(target=run)
        thread.start()
        self.addCleanup(stop)
        return stop

    def test_pgbench_continues_at_the_standby(self):
        postgres.run(self.east, "pgbench", "--initialize", "--quiet")
        self.link()
        stop_pgbench = self.start_pgbench()
        others = [self.west.host, self.witness.host]
        with postgres.connect(self.west) as west:
            def value(statement):
                return west.execute(statement).fetchone()[0]

            count = "select count(*) from pgbench_history"
            self.west.wait(lambda: value(count) > 100, "pgbench runs at the primary", pause=0.2)
            self.wait_for_failover(self.west, "ready")
            self.sites.drop("east", others + [self.sites.client_address])
            cut_at = time.monotonic()
            self.west.wait(lambda: not value("select pg_is_in_recovery()"), "the standby takes over")
            promoted_after = time.monotonic() - cut_at
            kept = value(count)
            self.west.wait(lambda: value(count) > kept, "pgbench finds the new primary")
            print(f"writes are accepted {promoted_after:.1f} s after the cut; pgbench resumes after {time.monotonic() - cut_at:.1f} s")

            self.sites.drop("east", others)
            self.assert_has_no_lease(self.east, "pgbench_branches")
            self.west.wait(lambda: value(count) > kept + 300, "pgbench continues", pause=0.2)
        stop_pgbench()
        (sums,) = query(self.west, self.SUMS)
        self.assertEqual(len(set(sums)), 1, sums)

        self.sites.drop("east", [])
        self.wait_for_state(self.east, "deposed")
        self.dc(self.east, "link", "--yes")
        self.dc(self.east, "switchover", "--yes")
        self.assertEqual(self.write(self.SUMS)[1], sums)
        self.assertEqual(self.status(self.east)["state"], "primary")
        self.wait_for_failover(self.west, "ready")
        self.dc(self.west, "verify")
