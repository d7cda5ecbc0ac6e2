"""Catches up with a shard that is twenty times as large as the log. It needs 6 GiB of disk space, and prints what was sent."""

import os
import random
import subprocess
import threading
import time
import unittest

import marks
from client import Client, Connections, retrying
from cluster import FSCLUSTER, Cluster

MIB = 2**20
ROW_BYTES = 2048
BATCH_ROWS = 64
SENT = "filestore_snapshot_sent_bytes_total"
RECEIVED = "filestore_snapshot_received_bytes_total"


@marks.alone
@unittest.skipUnless(os.environ.get("FS_LONG"), "only with --long")
class LargeShard(unittest.TestCase):
    SHARD_BYTES = 640 * MIB
    LOG_BYTES = 32 * MIB
    # During a whole copy, the clients write more than a quarter of the shard. The later rounds still outpace them.
    CATCH_UP_RATE = "8MiB/s"
    WRITE_RATE = 2.5 * MIB

    def setUp(self):
        self.cluster = cluster = Cluster("catching-up")
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        settings = {
            "FILESTORED_LOG_LIMIT": f"{self.LOG_BYTES // MIB}MiB", "FILESTORED_CATCH_UP_RATE": self.CATCH_UP_RATE,
            "FILESTORED_HISTORY_RETENTION": "1s", "FILESTORED_BALANCE": "off", "FILESTORED_CORES": "1",
            "FILESTORED_MEMORY": "512MiB"}
        cluster.settings = {node: settings for node in (1, 2, 3, 4)}
        cluster.start()
        cluster.wait_ready()
        connections = Connections(cluster)
        self.addCleanup(connections.close)
        self.client = Client(connections, "t")
        columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}, {"name": "padding", "type": "text"}]
        self.client.call("POST", "/v1/tables", {"name": "t", "columns": columns, "primary_key": ["k"], "replicas": 9, "auto_split": False})
        self.shard = self.client.call("GET", "/v1/shards?table=t").json["shards"][0]["id"]
        self.rows = self.SHARD_BYTES // ROW_BYTES
        self.written = 0
        self.write(range(self.rows))
        cluster.wait_equal(1, 600)

    def write(self, keys):
        for start in range(0, len(keys), BATCH_ROWS):
            values = {key: self.written for key in keys[start:start + BATCH_ROWS]}
            retrying(lambda: self.client.via(random.choice([n for n in (1, 2, 3) if n in self.cluster.processes])).write(values, ROW_BYTES),
                     seconds=300)
            self.written += len(values) * ROW_BYTES

    def states(self):
        replicas = [of_node.get(self.shard) for of_node in self.cluster.replicas(self.cluster.leader()).values()]
        return [(replica["applied_index"], replica["state_hash"]) for replica in replicas if replica and replica["state_hash"]]

    def assert_caught_up(self, node):
        def equal():
            states = self.states()
            return len(states) == len(self.cluster.processes) and len(set(states)) == 1

        self.cluster.wait(equal, "all replicas are equal", 600, pause=0.5)
        self.assertEqual(self.cluster.metric(node, "filestore_snapshots_rejected_total"), 0)
        self.assertEqual(self.cluster.metric(node, "filestore_log_bytes_max"), self.LOG_BYTES)
        self.cluster.stop(node)
        subprocess.run([FSCLUSTER, "verify", "--data", f"{self.cluster.path}/n{node}/data"], check=True, stdout=subprocess.DEVNULL)

    def join_under_load(self, faults):
        """Adds n4 while clients rewrite random rows, until n4 is a voter. Each fault occurs once n4 has received its part of the shard."""
        cluster, is_over, began = self.cluster, threading.Event(), time.monotonic()
        self.received_before_restart = 0

        def load():
            start = time.monotonic()
            while not is_over.is_set():
                self.write(random.sample(range(self.rows), BATCH_ROWS))
                # The time that the writes take counts towards the pause, so a slower machine writes as much.
                is_over.wait(max(0, start + self.written / self.WRITE_RATE - time.monotonic()))

        def received():
            return self.received_before_restart + cluster.metric(4, RECEIVED)

        cluster.start(cluster.prepare())
        retrying(self.client.call, "POST", "/v1/members", {"add": "n4"})
        self.written = 0
        writer = threading.Thread(target=load)
        writer.start()
        try:
            for part, fault in faults:
                cluster.wait(lambda: received() > part * self.SHARD_BYTES, "n4 has received its part", 900, pause=0.2)
                fault()
            cluster.wait(lambda: received() > self.SHARD_BYTES and len(self.states()) == 4, "n4 has installed the shard", 1800, pause=0.5)
            written = self.written
            cluster.wait_settled(cluster.leader(), 600)
            self.assertTrue(writer.is_alive(), "a write has failed")
        finally:
            is_over.set()
            writer.join()
        rounds = sum(cluster.metric(node, "filestore_snapshot_rounds_total") for node in (1, 2, 3))
        print(f"joined in {time.monotonic() - began:.0f} s: {received() / MIB:.0f} MiB received, {rounds:.0f} further rounds, "
              f"{written / MIB:.0f} MiB written meanwhile")
        self.assertEqual(cluster.member(4, via=cluster.leader()), "voter")
        self.assertGreater(rounds, 0)
        self.assertGreaterEqual(written, self.SHARD_BYTES / 4, "the clients have not outrun the log; lower CATCH_UP_RATE")
        # A changed row is sent again with its old version, or with the neighbour that shares its digest.
        self.assertLess(received(), 1.15 * self.SHARD_BYTES + 2 * written)
        self.assert_caught_up(4)

    def test_a_replica_joins_while_clients_outrun_the_log(self):
        self.join_under_load([])

    def test_a_replica_joins_although_the_sender_and_the_receiver_are_killed(self):
        def restart(node):
            self.cluster.kill(node)
            self.cluster.start(node)

        def matched():
            return sum(self.cluster.metric(node, "filestore_snapshot_matched_bytes_total") for node in (1, 2, 3))

        def restart_sender():
            restart(self.cluster.leader_of("t"))
            self.cluster.wait(lambda: matched() > 0.2 * self.SHARD_BYTES, "half of what n4 has is not sent again", 300, pause=0.2)

        def restart_receiver():
            self.received_before_restart, before = self.cluster.metric(4, RECEIVED), matched()
            restart(4)
            self.cluster.wait(lambda: matched() > before + 0.35 * self.SHARD_BYTES, "half of what n4 has is not sent again", 300, pause=0.2)

        self.join_under_load([(0.4, restart_sender), (0.85, restart_receiver)])

    def test_a_returning_replica_gets_only_what_has_changed_from_any_leader(self):
        cluster = self.cluster
        absent = cluster.follower("t")
        cluster.kill(absent)
        self.written = 0
        while self.written < 2 * self.LOG_BYTES:
            self.write(range(self.rows // 2, self.rows // 2 + self.rows // 100))
        for node in list(cluster.processes):
            cluster.kill(node)
            cluster.start(node)
            cluster.wait_ready(node)
        # The replaced versions are part of the shard until they are collected.
        cluster.wait(lambda: all(cluster.metric(node, "filestore_history_versions") == 0 for node in cluster.processes),
                     "the old versions are collected", 300, pause=0.5)
        began = time.monotonic()
        cluster.start(absent)
        cluster.wait(lambda: cluster.metric(absent, RECEIVED) > self.SHARD_BYTES / 200 and len(set(self.states())) == 1
                     and len(self.states()) == 3, "the replica has caught up", 900, pause=0.5)
        traffic = cluster.metric(absent, RECEIVED) + cluster.metric(absent, "filestore_snapshot_digest_bytes_total")
        print(f"returned in {time.monotonic() - began:.0f} s: {traffic / MIB:.1f} MiB of rows and digests")
        self.assertLessEqual(traffic, self.SHARD_BYTES / 20)
        self.assertGreaterEqual(sum(cluster.metric(node, SENT) for node in cluster.processes), cluster.metric(absent, RECEIVED))
        self.assert_caught_up(absent)
