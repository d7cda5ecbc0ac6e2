"""Nodes with several cores: how connections and replicas are spread, and what a changed `cores` does."""

import json
import os
import pathlib
import secrets
import subprocess
import threading
import unittest

import postgres
import psycopg
from client import NODES, Client, Connections, Database, Problem, retrying
from cluster import FILESTORED, FSCLUSTER

TABLES = [f"t{number}" for number in range(8)]


class Lanes(unittest.TestCase):
    def start(self, cores, **settings):
        variables = {"FILESTORED_CORES": str(cores), "FILESTORED_BALANCE": "on", **settings}
        self.database = Database(self.addCleanup, {node: variables for node in NODES})
        self.cluster, self.client = self.database.cluster, self.database.client
        self.wait_for_lanes(cores)

    def restart(self, cores):
        for node in NODES:
            self.cluster.stop(node)
            self.cluster.settings[node]["FILESTORED_CORES"] = str(cores)
            self.cluster.start(node)
            self.cluster.wait_ready(node)
        self.wait_for_lanes(cores)

    def nodes(self, via=1):
        return retrying(self.client.via(via).call, "GET", "/v1/nodes").json["nodes"]

    def wait_for_lanes(self, count):
        self.cluster.wait(lambda: [node["lanes"] for node in self.nodes()] == [count] * 3, f"each node uses {count} lanes")

    def is_balanced(self, lane_count):
        """The scheduler counts the shard of SQL's catalog, but not the system shard."""
        lanes = [[replica["lane"] for replica in node["replicas"] if replica["table"]] for node in self.nodes()]
        counts = [[own.count(lane) for lane in range(lane_count)] for own in lanes]
        return all(sum(own) >= len(TABLES) and max(own) - min(own) <= 1 for own in counts)

    def fill(self):
        for number, table in enumerate(TABLES):
            self.database.create(table).put(1, number)

    def check_rows(self, via=1):
        self.assertEqual([retrying(self.client.via(via).on(table).get, 1) for table in TABLES], list(range(len(TABLES))))

    def new_client(self, node=1):
        connections = Connections(self.cluster)
        self.addCleanup(connections.close)
        return Client(connections, TABLES[0], node)

    def metrics(self, node, prefix):
        lines = self.client.via(node).call("GET", "/metrics").body.decode().splitlines()
        return [float(line.rsplit(" ", 1)[1]) for line in lines if line.startswith(f"filestore_{prefix}")]

    def data(self, node):
        return pathlib.Path(self.cluster.path, f"n{node}", "data")

    def test_connections_and_replicas_use_all_lanes(self):
        self.start(4)
        self.fill()
        self.cluster.wait(lambda: self.is_balanced(4), "the replicas are balanced")
        clients = [self.new_client() for _ in range(12)]
        transactions = [client.begin() for client in clients]
        self.assertTrue(all(count >= 2 for count in self.metrics(1, "lane_connections{")), self.metrics(1, "lane_connections{"))
        # The background jobs of a new cluster have transactions too, for a short time.
        own = {transaction.id for transaction in transactions}
        self.assertLessEqual(own, set(self.database.transactions()))
        self.cluster.wait(
            lambda: (set(self.database.transactions()), self.metrics(1, "transactions_active")) == (own, [12]),
            "the node counts the transactions of all lanes")
        for number, transaction in enumerate(transactions):
            # Another connection, and so often another lane, continues the transaction.
            joined = clients[number - 1].join(transaction.id)
            joined.on(TABLES[number % 8]).put(100 + number, 1)
            joined.on(TABLES[(number + 1) % 8]).put(100 + number, 1)
            joined.commit()
        self.assertEqual(sum(len(self.client.on(table).scan()) for table in TABLES), 8 + 24)
        status = self.client.call("GET", "/v1/cluster").json
        self.assertEqual((status["health"], status["failures_tolerated"]), ("ok", 1))

    def test_a_changed_setting_moves_the_replicas_at_a_restart(self):
        self.start(1)
        self.fill()
        self.restart(4)
        self.cluster.wait(lambda: self.is_balanced(4), "the replicas use the new lanes")
        self.check_rows()
        self.restart(2)
        self.cluster.wait(lambda: all((self.data(node) / "lanes").read_text() == "2\n" for node in NODES), "two lanes are empty")
        self.cluster.kill_all()
        self.cluster.start()
        self.cluster.wait_ready()
        self.assertEqual(sorted(path.name for path in self.data(1).glob("lane-*")), ["lane-0", "lane-1"])
        self.cluster.wait(lambda: self.is_balanced(2), "the replicas are balanced")
        self.check_rows()

    def test_an_operator_moves_a_replica_between_lanes(self):
        self.start(2, FILESTORED_BALANCE="off")
        table = self.database.create("t0")
        table.put(1, 7)
        shard = self.database.shards("t0")[0]
        other = 1 - shard["replicas"][0].get("lane", 0)
        with self.assertRaises(Problem) as caught:
            self.client.call("POST", f"/v1/shards/{shard['id']}/move", {"from": "n1", "to": "n1.2"})
        self.assertEqual(caught.exception.code, "node-not-found")
        subprocess.run(
            [FSCLUSTER, "move", str(shard["id"]), "--from", "n1", "--to", f"n1.{other}", "--directory", self.cluster.path],
            check=True, stdout=subprocess.DEVNULL)
        self.cluster.wait(
            lambda: [(one["node"], one.get("lane", 0)) for one in self.database.shards("t0")[0]["replicas"]][:2]
            == [("n1", other), ("n2", 1 - other)], "the replica has moved")
        self.assertEqual(table.get(1), 7)

    def test_a_statement_may_use_the_memory_of_all_lanes(self):
        self.start(4)
        with postgres.connect(self.cluster) as session:
            # About 100 MB that cannot spill, of the node's 280 MB for SQL.
            query = """with recursive seen (text) as (
                select repeat('x', 1000) || i from generate_series(1, 100000) i union select text from seen where text = '')
                select count(*) from seen"""
            self.assertEqual(session.execute(query).fetchone(), (100_000,))

    def test_a_statement_is_cancelled_through_any_lane(self):
        self.start(4)
        sessions = [self.enterContext(postgres.connect(self.cluster)) for _ in range(8)]
        self.assertEqual(len({session.info.backend_pid for session in sessions}), 8)
        for session in sessions[1:]:
            def cancel(session=session):
                running = "select count(*) from pg_stat_activity where pid = %s and state = 'active'"
                self.cluster.wait(lambda: sessions[0].execute(running, [session.info.backend_pid]).fetchone()[0], "it runs")
                session.cancel()

            canceller = threading.Thread(target=cancel)
            canceller.start()
            self.assertRaises(psycopg.errors.QueryCanceled, session.execute, "select pg_sleep(100)")
            canceller.join()

    def test_quorum_recovery_keeps_the_rows_of_all_lanes(self):
        self.start(4)
        self.fill()
        self.cluster.wait(
            lambda: all(one["rows"] == 1 for one in self.nodes()[2]["replicas"] if one["table"] in TABLES), "n3 has the rows")
        self.cluster.kill(1, 2)
        command = [FSCLUSTER, "recover", "--directory", self.cluster.path, "--lost", "n1,n2", "--yes"]
        self.cluster.wait(lambda: subprocess.run(command, capture_output=True).returncode == 0, "the recovery succeeds", pause=1)
        self.check_rows(via=3)
        self.cluster.wait(lambda: self.client.via(3).call("GET", "/v1/cluster").json["health"] == "ok", "the cluster is healthy")
        (survivor,) = (node for node in self.nodes(via=3) if node["id"] == "n3")
        self.assertEqual((survivor["lanes"], {one["lane"] for one in survivor["replicas"]}), (4, {0, 1, 2, 3}))

    def test_a_node_does_not_start_without_one_of_its_lanes(self):
        self.start(2)
        self.cluster.stop(3)
        (self.data(3) / "lane-1").rename(self.data(3).parent / "elsewhere")
        done = subprocess.run([FILESTORED, "--config", "config.yaml"], cwd=self.data(3).parent, capture_output=True, text=True, timeout=60)
        self.assertEqual(done.returncode, 1)
        self.assertIn("lane-1 is missing", done.stderr)

    def test_each_lane_has_its_own_data_keys(self):
        self.start(2)
        self.fill()
        key_file, key = self.data(1).parent / "master.key", secrets.token_hex(32)
        key_file.touch(0o600)
        key_file.write_text(f"{key}\n")
        self.cluster.settings[1]["FILESTORED_ENCRYPTION_KEY_FILE"] = str(key_file)
        self.restart(2)
        listed = subprocess.check_output([FSCLUSTER, "keys", "list", "n1", "--json", "--directory", self.cluster.path])
        self.assertEqual(len(json.loads(listed)[0]["keys"]), 2)
        # A lane can also be added after encryption was turned off.
        key_file.write_text(f"plain\n{key}\n")
        self.restart(3)
        self.check_rows()

    def test_lanes_that_could_not_start_are_not_required(self):
        self.start(1)
        self.cluster.stop(3)
        done = subprocess.run(
            ["prlimit", "--nofile=200", FILESTORED, "--config", "config.yaml", "--cores", "32", "--memory", "4GiB"],
            cwd=self.data(3).parent, capture_output=True, text=True, timeout=60)
        self.assertEqual((done.returncode, (self.data(3) / "lane-31").exists()), (1, True), done.stderr)
        self.cluster.start(3)
        self.cluster.wait_ready(3)
        self.assertEqual([path.name for path in self.data(3).glob("lane-*")], ["lane-0"])

    def test_pin_binds_each_lane_to_one_cpu(self):
        allowed = sorted(os.sched_getaffinity(0))
        if len(allowed) < 2:
            self.skipTest("needs two CPUs")
        self.start(2, FILESTORED_PIN="on")
        threads = os.listdir(f"/proc/{self.cluster.processes[1].pid}/task")
        masks = []
        for thread in threads:
            try:
                masks.append(os.sched_getaffinity(int(thread)))
            except ProcessLookupError:
                pass
        self.assertIn({allowed[0]}, masks)
        self.assertIn({allowed[1]}, masks)
