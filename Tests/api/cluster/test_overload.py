"""Tests that requests are shed when the event loop cannot reach them in time, and that stalls are reported."""

import json
import os
import subprocess
import unittest

import frames
import marks
from cluster import FSCLUSTER, Cluster

ROW = "/v1/tables/t/rows/a"
JSON = ("content-type", "application/json")
LONG_TIMEOUT = {"fs-timeout-ms": "30000"}


@marks.alone
class Overload(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster = Cluster("overload")
        cls.addClassCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        # The tests need connections that share one event loop.
        cluster.settings = dict.fromkeys((1, 2, 3), {"FILESTORED_FAULTS": "on", "FILESTORED_CORES": "1"})
        cluster.start()
        cluster.wait_ready()
        columns = [{"name": "k", "type": "text"}, {"name": "v", "type": "text"}]
        assert cluster.call("POST", "/v1/tables", {"name": "t", "columns": columns, "primary_key": ["k"]}, LONG_TIMEOUT).status == 201
        assert cluster.call("PUT", ROW, {"v": "x"}, LONG_TIMEOUT).status == 201

    def connect(self, node, probes):
        """Returns a connection whose last input was a number of probes. The fewer they were, the sooner its next input is served."""
        connection = frames.Connection(self.cluster.ports[node - 1], f"{self.cluster.path}/ca/nodes.pem", self.cluster.token)
        self.addCleanup(connection.close)
        connection.send(*(connection.headers(1 + 2 * number, "GET", "/healthz") for number in range(probes)))
        for _ in range(probes):
            connection.read_until(frames.DATA, seconds=60)
        return connection

    @staticmethod
    def request(connection, stream, method, path, body=None, timeout=30000):
        extra = [("fs-timeout-ms", str(timeout))] + ([JSON] if body else [])
        head = connection.headers(stream, method, path, extra, end=not body)
        return head + (frames.frame(frames.DATA, frames.END_STREAM, stream, json.dumps(body).encode()) if body else b"")

    def queue_behind_a_stall(self, node, requests):
        """Makes the requests arrive in the same turn as one that stalls the node, and returns the bodies of their responses."""
        staller, waiter = self.connect(node, probes=1), self.connect(node, probes=10)
        self.cluster.pause(node)
        try:
            staller.send(self.request(staller, 3, "PUT", "/v1/faults", {"loop_sleep": "200ms"}))
            waiter.send(*(self.request(waiter, 101 + 2 * number, *request) for number, request in enumerate(requests)))
        finally:
            self.cluster.resume(node)
        bodies = {}
        while len(bodies) < len(requests):
            _, _, stream, payload = waiter.read_until(frames.DATA, seconds=60)
            bodies.setdefault(stream, payload)
        return [bodies[stream] for stream in sorted(bodies)]

    def test_a_request_that_has_waited_too_long_is_shed_unless_it_is_essential(self):
        cluster, node = self.cluster, self.cluster.follower()
        requests = [
            ("GET", ROW, None, 100), ("POST", "/v1/sql", {"statement": "select 1"}, 100), ("POST", "/v1/transactions", None, 100),
            ("GET", ROW), ("GET", "/healthz", None, 100), ("GET", "/v1/cluster", None, 100)]
        # The node may read the first connection's input before the signal stops it.
        for _ in range(5):
            bodies = self.queue_behind_a_stall(node, requests)
            if b"overloaded" in bodies[0]:
                break
        for problem in map(json.loads, bodies[:3]):
            self.assertEqual((problem["status"], problem["code"], problem["retry"]), (429, "overloaded", "later"))
            self.assertIn("deadline", problem["detail"])
            self.assertRegex(problem["request_id"], rf"^n{node}-\d+-\d+$")
        self.assertEqual((json.loads(bodies[3]), bodies[4]), ({"k": "a", "v": "x"}, b"ok\n"))
        self.assertNotIn(b"urn:filestore:overloaded", bodies[5])
        self.assertGreaterEqual(cluster.metric(node, 'filestore_requests_shed_total{reason="deadline"}'), 3)

    def test_a_stall_is_named_in_the_log_the_metrics_and_the_diagnosis(self):
        cluster = self.cluster
        node = next(node for node in (3, 2, 1) if node != cluster.leader())
        # A restart forgets earlier stalls, which would suppress the log line.
        cluster.stop(node)
        cluster.start(node)
        cluster.wait_ready(node)

        def stall(**fault):
            self.assertEqual(cluster.call("PUT", "/v1/faults", fault, LONG_TIMEOUT, node=node).status, 204)
            stalls = cluster.call("GET", "/v1/diagnostics", node=node).json["stalls"]
            return max((one for one in stalls if one["activity"] == "client-input"), key=lambda one: one["duration_ms"])

        spin = stall(loop_spin="1000ms")
        self.assertGreaterEqual(spin["cpu_ms"], 999)

        def is_logged():
            lines = cluster.log_end(node, 1000).splitlines()
            return any("the event loop stalled activity=client-input" in line and "spin" in line for line in lines)

        cluster.wait(is_logged, "the stall is logged with its stack")
        sleep = stall(loop_sleep=f"{max(2200, spin['duration_ms'] + 100)}ms")
        self.assertEqual(sleep["cause"], "off-cpu")
        self.assertGreaterEqual(cluster.metric(node, 'filestore_loop_stalls_total{activity="client-input",cause="off-cpu"}'), 1)

        done = subprocess.run([FSCLUSTER, "doctor", "--json", "--directory", cluster.path], capture_output=True, text=True, timeout=120)
        [finding] = [one for one in json.loads(done.stdout)["findings"] if (one["kind"], one["nodes"]) == ("stall", [f"n{node}"])]
        self.assertIn("in client-input, mostly blocked", finding["cause"])
