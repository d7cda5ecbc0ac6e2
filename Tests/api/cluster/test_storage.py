"""Storage on real nodes: both checkpoints survive kills during splits and merges, and idle nodes return disk space."""

import json
import os
import subprocess
import sys
import threading
import time
import unittest

from cluster import FSCLUSTER, Cluster

NODES = (1, 2, 3)
MIB = 1 << 20
KILL_SECONDS = 180 if os.environ.get("FS_LONG") else 30


def table(name):
    return {"name": name, "columns": [{"name": "k", "type": "int64"}, {"name": "v", "type": "text"}], "primary_key": ["k"]}


def puts(name, keys, value):
    return {"operations": [{"op": "put", "table": name, "key": key, "row": {"k": key, "v": value(key)}} for key in keys]}


class StorageCase(unittest.TestCase):
    settings = {}

    def setUp(self):
        self.cluster = Cluster("storage")
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings = {node: {"FILESTORED_HISTORY_RETENTION": "1s", **self.settings} for node in NODES}
        self.cluster.start()
        self.cluster.wait_ready()

    def expect(self, status, method, path, body=None):
        self.cluster.wait(lambda: self.cluster.call(method, path, body).status == status, f"{method} {path} returns {status}")

    def verify(self):
        """Runs `fscluster verify` on every node. The nodes must be stopped."""
        for node in NODES:
            done = subprocess.run([FSCLUSTER, "verify", "--data", f"{self.cluster.path}/n{node}/data"], capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, f"n{node}: {done.stdout}{done.stderr}")


class SplitMergeKill(StorageCase):
    # A small limit makes log segments small, so that they are recycled many times.
    settings = {"FILESTORED_DISK_LIMIT": "256MiB"}

    def repeat(self, step):
        """Calls `step` in a thread until the test ends. Returns a list that grows by one for each success."""
        stop, successes = threading.Event(), []

        def loop():
            while not stop.is_set():
                try:
                    if step(len(successes)):
                        successes.append(None)
                        continue
                except (AssertionError, OSError):
                    pass  # The nodes were killed.
                time.sleep(0.05)

        thread = threading.Thread(target=loop)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(stop.set)
        return successes

    def write(self, count):
        keys = range(count % 20, 2000, 20)
        return self.cluster.call("POST", "/v1/batch", puts("t", [key for key in keys if (key < 1000) == (count // 20 % 2 == 0)],
                                                          lambda key: f"{count:08}" * 1000), note=False).status == 200

    def split_or_merge(self, _):
        listing = self.cluster.call("GET", "/v1/shards?table=t", note=False)
        if listing.status != 200:
            return False
        shards = listing.json["shards"]
        action, body = ("split", {"at": "1000"}) if len(shards) == 1 else ("merge", None)
        return self.cluster.call("POST", f"/v1/shards/{shards[0]['id']}/{action}", body, note=False).status == 202

    def test_both_checkpoints_verify_after_every_kill(self):
        # The fault that this test guards against appeared only on busy CPUs.
        for _ in range(2):
            busy = subprocess.Popen([sys.executable, "-c", f"import time\nend = time.time() + {KILL_SECONDS + 120}\nwhile time.time() < end: pass"])
            self.addCleanup(busy.wait)
            self.addCleanup(busy.kill)
        self.expect(201, "POST", "/v1/tables", table("t"))
        writes, jobs = self.repeat(self.write), self.repeat(self.split_or_merge)
        end, kills = time.monotonic() + KILL_SECONDS, 0
        while time.monotonic() < end or len(jobs) < 4:
            self.assertLess(time.monotonic(), end + 300, "splits and merges make no progress")
            time.sleep(3)
            self.cluster.kill_all()
            kills += 1
            self.verify()
            self.cluster.start()
            self.cluster.wait_ready()
        print(f"{kills} kills, {len(jobs)} splits and merges, {len(writes)} batches", end=" ", file=sys.stderr)
        self.assertGreater(len(writes), 0)


class IdleSpace(StorageCase):
    def page_file_bytes(self):
        return [os.path.getsize(f"{self.cluster.path}/n{node}/data/lane-0/pages") for node in NODES]

    def test_an_idle_cluster_returns_the_space_of_a_dropped_table(self):
        for name in ("dropped", "stays"):
            self.expect(201, "POST", "/v1/tables", table(name))
        for first in range(0, 15_000, 300):
            self.expect(200, "POST", "/v1/batch", puts("dropped", range(first, first + 300), lambda key: "x" * 10_000))
        # These rows are written last, so their pages are at the end of the file.
        rows = puts("stays", range(200), lambda key: str(key) * (10, 10_000)[key % 2])
        self.expect(200, "POST", "/v1/batch", rows)
        self.cluster.wait(lambda: min(self.page_file_bytes()) > 150 * MIB, "every node has stored the rows")
        self.expect(204, "DELETE", "/v1/tables/dropped?confirm=dropped")

        self.cluster.wait(lambda: max(self.page_file_bytes()) < 100 * MIB, "the page files shrink", seconds=180)
        for node in NODES:
            self.assertLess(self.cluster.metric(node, "filestore_disk_garbage_bytes"), 4 * MIB)
        self.cluster.kill_all()
        self.verify()
        self.cluster.start()
        self.cluster.wait_ready()
        scan = self.cluster.call("GET", "/v1/tables/stays/rows", headers={"accept": "application/x-ndjson"})
        self.assertEqual([json.loads(line) for line in scan.body.splitlines()], [put["row"] for put in rows["operations"]])
