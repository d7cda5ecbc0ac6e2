"""Tests that a client that floods the node with large reads or writes does not cause rejections for other clients."""

import collections
import http.client
import json
import os
import ssl
import subprocess
import time
import unittest

import marks
from cluster import Cluster

ROWS = "/v1/tables/t/rows"
LARGE = json.dumps({"v": "x" * 1_000_000})
# The minimum time for which small requests run concurrently with the load.
SECONDS = float(os.environ.get("FS_FAIRNESS_SECONDS", 1))


@marks.alone
class Fairness(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster = Cluster("fairness")
        cls.addClassCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.start()
        cluster.wait_ready()
        columns = [{"name": "k", "type": "text"}, {"name": "v", "type": "text"}]
        assert cluster.call("POST", "/v1/tables", {"name": "t", "columns": columns, "primary_key": ["k"]}).status == 201
        for key, row in (("large", LARGE), ("small", {"v": "x"})):
            assert cluster.call("PUT", f"{ROWS}/{key}", row).status == 201
        cls.large_row = os.path.join(cluster.directory, "large.json")
        with open(cls.large_row, "w") as file:
            file.write(LARGE)

    def small_requests(self, node, method, load_path, *load_options):
        """Sends small requests to a node beside `h2load -c 4 -m 128`, and checks that none is rejected."""
        cluster = self.cluster
        traffic = "filestore_received_bytes_total" if load_options else "filestore_sent_bytes_total"
        before = cluster.metric(node, traffic)
        terms = self.terms()
        load = subprocess.Popen(
            ["h2load", "-c", "4", "-m", "128", "-D", "120", "-H", f"authorization: Bearer {cluster.token}",
             "-H", "fs-timeout-ms: 120000", *load_options, cluster.url(node, load_path)], stdout=subprocess.DEVNULL)
        context = ssl.create_default_context(cafile=f"{cluster.path}/ca/nodes.pem")
        connection = http.client.HTTPSConnection("127.0.0.1", cluster.ports[node - 1], context=context, timeout=60)
        statuses, latencies = collections.Counter(), []
        try:
            cluster.wait(lambda: cluster.metric(node, traffic) > before + 3_000_000, "the load has begun")
            end = time.monotonic() + SECONDS
            while time.monotonic() < end or len(latencies) < 20:
                began = time.monotonic()
                connection.request(
                    method, f"{ROWS}/small", '{"v":"x"}' if method == "PUT" else None,
                    {"authorization": f"Bearer {cluster.token}", "fs-timeout-ms": "50000", "idempotency-key": os.urandom(8).hex()}
                    if method == "PUT" else {"authorization": f"Bearer {cluster.token}", "fs-timeout-ms": "50000"})
                response = connection.getresponse()
                response.read()
                statuses[response.status] += 1
                latencies.append(time.monotonic() - began)
            self.assertIsNone(load.poll(), "the load ran all the time")
        finally:
            connection.close()
            load.kill()
            load.wait()
        # Latencies and elections depend on the machine, so they are only printed.
        latencies.sort()
        print(f"[{dict(statuses)}, median {latencies[len(latencies) // 2] * 1000:.1f} ms, max {latencies[-1] * 1000:.0f} ms, "
              f"{self.terms() - terms} new terms] ", end="", flush=True)
        self.assertEqual(set(statuses), {200})
        for gauge in ("http_requests_pending", "http_reads_queued", "http_buffered_bytes"):
            cluster.wait(lambda: cluster.metric(node, f"filestore_{gauge}") == 0, f"{gauge} returns to 0")

    def terms(self):
        """The sum of the Raft terms of all shards."""
        nodes = self.cluster.replicas(1).values()
        return sum(max(replicas[shard]["term"] for replicas in nodes) for shard in next(iter(nodes)))

    def test_large_gets_at_the_leader(self):
        self.small_requests(self.cluster.leader_of("t"), "GET", f"{ROWS}/large")

    def test_large_gets_at_a_follower(self):
        self.small_requests(self.cluster.follower("t"), "GET", f"{ROWS}/large")

    def test_large_scans_at_a_follower(self):
        self.small_requests(self.cluster.follower("t"), "GET", ROWS)

    def test_large_puts_at_a_follower(self):
        self.small_requests(self.cluster.follower("t"), "PUT", f"{ROWS}/large", "-d", self.large_row, "-H", ":method: PUT")

    def test_all_queued_large_reads_get_a_response(self):
        cluster = self.cluster
        report = subprocess.check_output(
            ["h2load", "-c", "2", "-m", "32", "-n", "64", "-H", f"authorization: Bearer {cluster.token}",
             "-H", "fs-timeout-ms: 120000", cluster.url(cluster.follower("t"), f"{ROWS}/large")], text=True, timeout=150)
        self.assertIn("64 2xx", report)
