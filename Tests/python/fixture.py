"""A cluster for the tests of the Python client, and a relay that loses responses."""

import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import os
import pathlib
import random
import re
import selectors
import socket
import ssl
import threading
import time
import unittest

import filestore
from cluster import Cluster

ROOT = pathlib.Path(__file__).resolve().parents[2]
VECTORS = json.loads((ROOT / "Docs/API/client-vectors.json").read_text(encoding="utf-8"))
NODES = (1, 2, 3)
PAIR = [filestore.Column("k", "int64"), filestore.Column("v", "int64")]
# No test expects a call to reach this timeout.
WAIT_TIMEOUT = 120


def python_in(page):
    """Returns the Python code blocks of a page in Docs/API as one program."""
    return "\n".join(re.findall(r"^```python\n(.*?)^```", (ROOT / "Docs/API" / page).read_text(encoding="utf-8"), re.M | re.S))


class ClusterCase(unittest.TestCase):
    """Has three nodes, whose leaders stay where the tests put them."""

    maxDiff = None
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("python")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {node: {"FILESTORED_BALANCE": "off", **cls.settings.get(node, {})} for node in NODES}
        cls.cluster.start()
        cls.cluster.wait_ready()
        cls.configuration = filestore.Configuration(
            [cls.cluster.url(node, "") for node in NODES], filestore.Token(cls.cluster.token), f"{cls.cluster.path}/ca/nodes.pem",
            timeout=WAIT_TIMEOUT, connect_timeout=10)
        cls.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        cls.tls.load_verify_locations(cls.configuration.authority)

    def setUp(self):
        self.reports = []
        self.client = self.connect(on_call=self.reports.append)

    def configured(self, **changes):
        return dataclasses.replace(self.configuration, **changes)

    def connect(self, **changes):
        return self.enterContext(filestore.Client(self.configured(**changes)))

    def relayed(self, **changes):
        """Returns a relay, and a configuration that reaches the nodes only through it."""
        relay = self.enterContext(contextlib.closing(Relay(self.cluster.ports)))
        return relay, self.configured(endpoints=relay.endpoints, routes_to_leaders=False, **changes)

    def in_background(self, call, *arguments, **options):
        return self.enterContext(concurrent.futures.ThreadPoolExecutor(1)).submit(call, *arguments, **options)

    def create(self, name, columns=PAIR, key=("k",), **options):
        self.client.create_table(name, columns, key, auto_split=False, **options)
        return self.client.table(name)

    def administer(self, method, path, body=None):
        """Repeats a call on a running node until it succeeds, and returns the body of its response."""
        deadline = time.monotonic() + WAIT_TIMEOUT
        while True:
            node = min(self.cluster.processes)
            with contextlib.closing(http.client.HTTPSConnection(self.address(node), context=self.tls, timeout=WAIT_TIMEOUT)) as connection:
                connection.request(method, path, body and json.dumps(body), {"authorization": f"Bearer {self.cluster.token}"})
                response = connection.getresponse()
                result = json.loads(response.read() or "null")
            if response.status < 400:
                return result
            self.assertTrue(response.status != 400 and time.monotonic() < deadline, f"{method} {path}: {result}")
            time.sleep(0.2)

    def shards(self, table):
        return self.administer("GET", f"/v1/shards?table={table}")["shards"]

    def run_job(self, path, body):
        job = f"/v1/jobs/{self.administer('POST', path, body)['id']}"
        self.cluster.wait(lambda: "waits_for" not in self.administer("GET", job), f"{job} ends", WAIT_TIMEOUT, pause=0.2)
        self.assertEqual(self.administer("GET", job)["state"], "done", self.administer("GET", job))

    def split(self, table, at):
        """Splits the last shard of a table."""
        self.run_job(f"/v1/shards/{self.shards(table)[-1]['id']}/split", {"at": str(at)})

    def lead(self, table, position, node):
        self.administer("POST", f"/v1/shards/{self.shards(table)[position]['id']}/leader", {"to": f"n{node}"})

    def count(self, metric):
        return sum(self.cluster.metric(node, f"filestore_{metric}_total") for node in NODES)

    def go_straight(self, work, nodes):
        """Repeats `work` until all its calls have gone straight to exactly these nodes."""

        def is_routed():
            self.reports.clear()
            work()
            calls = [report for report in self.reports if report.table]
            return all(map(is_straight, calls)) and {report.node for report in calls} == set(map(self.address, nodes))

        self.cluster.wait(is_routed, f"all calls go straight to the nodes {nodes}", WAIT_TIMEOUT)

    def address(self, node):
        return f"127.0.0.1:{self.cluster.ports[node - 1]}"


def is_straight(report):
    """Returns whether the first node that a call tried has served it as the leader."""
    return report.attempts == 1 and report.is_direct


class Relay:
    """Passes TCP connections on to the nodes.

    While `is_muted`, it discards what the nodes send. With the probability `loss`, it closes a connection instead of passing on
    what the node has sent.
    """

    def __init__(self, ports):
        self.is_muted = False
        self.loss = 0
        self.losses = 0
        self._lock = threading.Lock()
        self._selector = selectors.DefaultSelector()
        self._listeners = {socket.create_server(("127.0.0.1", 0)): port for port in ports}
        self._peers = {}
        self._is_closed = False
        self.endpoints = [f"127.0.0.1:{listener.getsockname()[1]}" for listener in self._listeners]
        for listener in self._listeners:
            self._selector.register(listener, selectors.EVENT_READ, "listener")
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def cut(self):
        """Closes all connections, and passes on everything on new ones."""
        with self._lock:
            while self._peers:
                self._disconnect(next(iter(self._peers)))
            self.is_muted = False

    def close(self):
        self._is_closed = True
        self._thread.join()
        self.cut()
        for listener in self._listeners:
            listener.close()
        self._selector.close()

    def _run(self):
        while not self._is_closed:
            for key, _ in self._selector.select(timeout=0.05):
                with self._lock:
                    if key.data == "listener":
                        self._accept(key.fileobj)
                    elif key.fileobj in self._peers:
                        self._pass_on(key.fileobj, is_node=key.data == "node")

    def _accept(self, listener):
        client, _ = listener.accept()
        try:
            node = socket.create_connection(("127.0.0.1", self._listeners[listener]))
        except OSError:
            return client.close()
        for end, peer, role in ((client, node, "client"), (node, client, "node")):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._peers[end] = peer
            self._selector.register(end, selectors.EVENT_READ, role)

    def _pass_on(self, end, is_node):
        with contextlib.suppress(OSError):
            data = end.recv(1 << 16)
            if data and is_node and random.random() < self.loss:
                self.losses += 1
            elif data:
                return None if is_node and self.is_muted else self._peers[end].sendall(data)
        self._disconnect(end)

    def _disconnect(self, end):
        for one in (end, self._peers[end]):
            del self._peers[one]
            self._selector.unregister(one)
            one.close()
