"""Tests that the lanes of a node share `disk-limit`."""

import concurrent.futures
import os
import pathlib
import threading
import unittest

import marks
import postgres
import psycopg
from cluster import Cluster, free_ports

LONG = bool(os.environ.get("FS_LONG"))
ROW = os.urandom(512 << 10)


class SharedDisk:
    """Each node has `CORES` lanes, and each lane has one database."""

    NODES = (1,)

    def setUp(self):
        self.cluster = Cluster("shared", free_ports(len(self.NODES)))
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        settings = {"FILESTORED_CORES": str(self.CORES), "FILESTORED_DISK_LIMIT": f"{self.LIMIT >> 20}MiB", "FILESTORED_MEMORY": "1GiB",
                    "FILESTORED_BALANCE": "off", "FILESTORED_HISTORY_RETENTION": "1s"}
        self.cluster.settings = {node: settings for node in self.NODES}
        self.start()
        for lane in range(self.CORES):
            self.create_database(lane)
        self.peak = 0
        stop = threading.Event()
        watcher = threading.Thread(target=self.watch_files, args=(stop,))
        watcher.start()
        self.addCleanup(watcher.join)
        self.addCleanup(stop.set)

    def start(self):
        self.cluster.start(*self.NODES)
        self.cluster.wait_ready(*self.NODES)
        self.cluster.wait(lambda: [node["lanes"] for node in self.nodes()] == [self.CORES] * len(self.NODES), "all lanes are in use")

    def nodes(self):
        return self.cluster.call("GET", "/v1/nodes").json.get("nodes", [])

    def lanes_of_shards(self):
        """Returns the lane of each shard's replica, by shard and node."""
        return {(replica["shard"], node["id"]): replica["lane"] for node in self.nodes() for replica in node["replicas"]}

    def create_database(self, lane):
        before = self.lanes_of_shards()
        with postgres.connect(self.cluster) as session:
            session.execute(f"create database d{lane}")
        with self.connect(lane) as session:
            session.execute("create table big (padding bytea); create table more (padding bytea)")
        for (shard, node), own in self.lanes_of_shards().items():
            if (shard, node) not in before and own != lane:
                response = self.cluster.call("POST", f"/v1/shards/{shard}/move", {"from": node, "to": f"{node}.{lane}"})
                self.assertLess(response.status, 300, response.body)
                job = f"/v1/jobs/{response.json['id']}"
                self.cluster.wait(lambda job=job: self.cluster.call("GET", job).json["state"] == "done", "the replica has moved")

    def connect(self, lane):
        return postgres.connect(self.cluster, dbname=f"d{lane}")

    def file_sizes(self, node, *patterns):
        data = pathlib.Path(self.cluster.path, f"n{node}", "data")
        return {path: path.stat().st_size for pattern in patterns for path in sorted(data.glob(pattern))}

    def watch_files(self, stop):
        """Records the largest total. Two equal readings rule out that space has moved between files during one."""
        while not stop.wait(0.05):
            for node in self.NODES:
                try:
                    first, second = (self.file_sizes(node, "lane-*/pages", "lane-*/log/*.log") for _ in range(2))
                except FileNotFoundError:
                    continue
                if first == second:
                    self.peak = max(self.peak, sum(first.values()))

    def page_file_bytes(self, lane):
        return sum(self.file_sizes(1, f"lane-{lane}/pages").values())

    def fill(self, lane, table="big"):
        """Inserts rows until the data, and not the log, has reached the limit."""
        with self.connect(lane) as session:
            for _ in range(4 * self.LIMIT // len(ROW)):
                try:
                    session.execute(f"insert into {table} (padding) values (%b)", (ROW,))
                except psycopg.errors.DiskFull as error:
                    if "log is full" not in str(error):
                        return
        self.fail("the disk does not fill")

    def test_the_space_follows_the_load(self):
        last = self.CORES - 1
        self.fill(last)
        data = self.cluster.metric(1, "filestore_disk_data_bytes")
        print(f"one database has {data / self.LIMIT:.1%} of the limit", flush=True)
        self.assertGreaterEqual(min(data, self.page_file_bytes(last)), 0.6 * self.LIMIT)
        self.assertEqual(self.cluster.metric(1, "filestore_disk_limit_bytes"), self.LIMIT)
        self.assertLessEqual(self.cluster.metric_sum(1, "filestore_lane_disk_quota_bytes"), self.LIMIT)
        self.cluster.wait(lambda: self.cluster.metric(1, "filestore_disk_available_bytes") < self.LIMIT / 20, "the metric shows a full node")

        # After a crash, the other lanes still find the space taken.
        self.cluster.kill(*self.NODES)
        self.start()
        with concurrent.futures.ThreadPoolExecutor(self.CORES) as pool:
            list(pool.map(self.fill, range(self.CORES)))
        self.assertLess(self.page_file_bytes(0), self.LIMIT / 8)

        with self.connect(0) as session:
            session.execute("drop table big")
        with self.connect(last) as session:
            session.execute("drop table big")
        self.cluster.wait(lambda: self.page_file_bytes(last) < self.LIMIT / 8, "the space has been returned", seconds=300)

        # All lanes compete for it.
        self.cluster.wait(lambda: not self.cluster.metric(1, "filestore_log_full"), "writes resume")
        with concurrent.futures.ThreadPoolExecutor(self.CORES) as pool:
            list(pool.map(lambda lane: self.fill(lane, "more"), range(self.CORES)))
        self.assertGreater(self.cluster.metric(1, "filestore_disk_data_bytes"), 0.55 * self.LIMIT)
        for lane in range(self.CORES):
            with self.connect(lane) as session:
                session.execute("drop table more")
        self.assertTrue(0.6 * self.LIMIT < self.peak <= self.LIMIT, f"the files had {self.peak} bytes")


@marks.full
class TwoLanes(SharedDisk, unittest.TestCase):
    CORES, LIMIT = 2, 512 << 20


@marks.full
class EightLanes(SharedDisk, unittest.TestCase):
    CORES, LIMIT = 8, 2 << 30


@unittest.skipUnless(LONG, "--long")
class EightLanesWith8GiB(SharedDisk, unittest.TestCase):
    CORES, LIMIT = 8, 8 << 30


@unittest.skipUnless(LONG, "--long")
class ThreeNodes(SharedDisk, unittest.TestCase):
    NODES = (1, 2, 3)
    CORES, LIMIT = 2, 512 << 20
